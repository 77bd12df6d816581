/*
 * acceptor.c - the two rules of an acceptor (Paxos Made Simple 2.2).
 *
 * An acceptor remembers two things about a slot: the highest ballot that it has promised, and the
 * last proposal that it has accepted. It promises no lower ballot, and accepts nothing under one.
 *
 * Each promise reports the accepted proposal. So whatever this acceptor will ever accept under a
 * lower ballot, it has accepted before the promise, and the proposer (proposer.c) can rely on the
 * report. That has to hold after a crash too, so both rules write to the disk, and the answers
 * (acceptor_messages.c) wait for that write. An acceptor may always promise more than it was asked
 * to, so one write can also cover many promises in advance.
 */
#include "consensus/roles/acceptor.h"

#include "base/assert.h"
#include "base/mem.h"

/* The ballot below which nothing may be accepted in this slot. */
uint64_t acceptor_promised(const struct acceptor *a, const struct log *l, uint64_t index)
{
    uint64_t promised = a->promised_all;
    const struct slot *s = log_slot(l, index);
    if (s == NULL) {
        return promised;
    }
    promised = u64_max(promised, s->promised);
    /* Accepting a ballot promises it (P4); after a restart the entry alone is the proof. */
    return s->state == SLOT_EMPTY ? promised : u64_max(promised, s->epoch);
}

static bool slot_chosen(const struct log *l, uint64_t index)
{
    const struct slot *s = log_slot(l, index);
    return index <= log_commit(l) || (s != NULL && s->state == SLOT_CHOSEN);
}

/* P14: decides whether a promise has to wait for the disk. A reported value may not be durable yet,
 * so only the promise of an empty slot can leave at once. */
static enum acceptor_result grant(struct acceptor *a, const struct log *l,
                                  struct slot_promise promise)
{
    const struct slot *s = log_slot(l, promise.index);
    if (s != NULL && s->state != SLOT_EMPTY) {
        return ACCEPTOR_YES;
    }
    /* P4: a promise must not overtake a lower one for its slot that still waits. */
    if (promise.ballot < a->covered && promise.index > a->waited_slot) {
        return ACCEPTOR_COVERED;
    }
    a->waited_slot = u64_max(a->waited_slot, promise.index);
    return ACCEPTOR_YES;
}

/* Phase 1b: the acceptor promises a ballot, unless it has promised a higher one. */
enum acceptor_result acceptor_promise_slot(struct acceptor *a, struct engine *e,
                                           struct slot_promise promise)
{
    ASSERT(promise.ballot != 0);
    ASSERT(promise.index != 0);
    if (slot_chosen(e->log, promise.index)) {
        return ACCEPTOR_CHOSEN;
    }
    /* P1a. An equal ballot is the same request come again: the answer is the same. */
    uint64_t promised = acceptor_promised(a, e->log, promise.index);
    if (promise.ballot < promised) {
        engine_mark(e, MARK_PAXOS_PREPARE_REFUSED);
        return ACCEPTOR_HIGHER;
    }
    if (promise.ballot == promised) {
        return grant(a, e->log, promise);
    }
    if (!log_has_room(e->log, promise.index) || log_promise(e->log, promise) != OK) {
        return ACCEPTOR_FULL;
    }
    const enum acceptor_result result = grant(a, e->log, promise);
    if (result == ACCEPTOR_COVERED) {
        engine_mark(e, MARK_PAXOS_PROMISE_RESERVED);
    } else {
        engine_write_promise(e, promise);
    }
    engine_trace(e, (struct trace_event){.kind = TRACE_PROMISE,
                                         .epoch = promise.ballot,
                                         .index = promise.index,
                                         .to = ballot_node(promise.ballot),
                                         .note = result == ACCEPTOR_COVERED ? "reserved" : NULL});
    return result;
}

/* Phase 2b: the acceptor accepts a proposal, unless it has promised a higher ballot. */
enum acceptor_result acceptor_accept(struct acceptor *a, struct engine *e,
                                     const struct entry *entry)
{
    ASSERT(entry->index != 0);
    ASSERT(entry->epoch != 0);
    struct log *l = e->log;
    const struct slot *s = log_slot(l, entry->index);
    uint64_t promised = acceptor_promised(a, l, entry->index);
    bool same = s != NULL && s->state != SLOT_EMPTY && s->epoch == entry->epoch;
    if (slot_chosen(l, entry->index)) {
        engine_mark(e, MARK_ACCEPT_OF_CHOSEN);
        return same && entry->epoch >= promised ? ACCEPTOR_YES : ACCEPTOR_CHOSEN;
    }
    /* P1a: accept unless a higher number was promised. */
    if (entry->epoch < promised) {
        engine_mark(e, MARK_ACCEPT_REFUSED);
        return ACCEPTOR_HIGHER;
    }
    if (same) {
        /* The same proposal come again: our write holds it. P5: a slot has one value per ballot, so
         * a second one is a mistake of the proposer, and gets no answer. */
        return s->value->crc == entry->value->crc ? ACCEPTOR_YES : ACCEPTOR_FULL;
    }
    if (!log_has_room(l, entry->index) || log_accept(l, entry) != OK) {
        return ACCEPTOR_FULL;
    }
    if (a->all_slots) {
        /* A promise may be raised at any time; one ballot for all slots keeps the answers to the
         * slots above this one in step with it. */
        ERR_IGNORE((int) acceptor_promise_all(a, e, entry->epoch)); /* not lower: checked above */
        ASSERT(a->promised_all >= entry->epoch);
    }
    engine_write_entry(e, entry);
    engine_trace(e, (struct trace_event){.kind = TRACE_ACCEPT,
                                         .epoch = entry->epoch,
                                         .index = entry->index,
                                         .hash = entry->value->crc});
    return ACCEPTOR_YES;
}

/* Phase 1b in Multi-Paxos, where one promise covers all slots (Paxos Made Simple 3). */
enum acceptor_result acceptor_promise_all(struct acceptor *a, struct engine *e, uint64_t ballot)
{
    ASSERT(ballot != 0);
    if (ballot < a->promised_all) {
        if (a->promised_all == a->recovered) {
            engine_mark(e, MARK_MULTIPAXOS_RECOVERED_REFUSES);
        }
        return ACCEPTOR_HIGHER;
    }
    if (ballot > a->promised_all) {
        a->promised_all = ballot;
        const struct hard_state hard = {.epoch = ballot, .commit = log_commit(e->log)};
        engine_write_hard(e, &hard);
    }
    return ACCEPTOR_YES;
}

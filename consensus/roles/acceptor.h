/*
 * acceptor.h - the acceptor of Paxos Made Simple 2.2, shared by the two Paxos engines.
 *
 * P1a: "An acceptor can accept a proposal numbered n iff it has not responded to a prepare request
 * having a number greater than n." The promise is either per slot (Basic Paxos) or one for all
 * slots (Multi-Paxos); the effective promise of a slot is the higher of the two, so both may be
 * used on one log. State lives in the log's slots and in `promised_all`; every change is put into
 * the engine's write before the answer is sent after it (P4, P14). The exception is a promise that
 * the disk covers already, by a reserved block of ballots (paxos/ballots.h).
 *
 * An engine needs only this header, which brings the message handlers of acceptor_messages.h along.
 */
#ifndef SYNOD_CONSENSUS_ROLES_ACCEPTOR_H
#define SYNOD_CONSENSUS_ROLES_ACCEPTOR_H

#include "consensus/engine.h"
#include "consensus/roles/acceptor_messages.h"

struct acceptor {
    uint64_t promised_all; /* ballot promised for every slot; durable as hard_state.epoch */
    uint64_t recovered;    /* what promised_all was when this life began */
    bool all_slots;        /* multipaxos: accepting raises promised_all too */
    /* Basic Paxos: after a restart, promised_all will be at least this ballot. The owner sets it,
     * or leaves it 0 so that every promise is written. */
    uint64_t covered;
    uint64_t waited_slot; /* the highest empty slot whose promise has had to wait for the disk */
};

enum acceptor_result {
    ACCEPTOR_YES = 0,
    ACCEPTOR_COVERED, /* yes, and the promise may leave at once */
    ACCEPTOR_HIGHER, /* a higher ballot is promised: nack */
    ACCEPTOR_CHOSEN, /* the slot's value is chosen: say so */
    ACCEPTOR_FULL,   /* beyond the log's window: no answer; the asker tries again later */
};

/* Returns the highest ballot that is promised for this slot, or 0. */
uint64_t acceptor_promised(const struct acceptor *a, const struct log *l, uint64_t index);

/* Phase 1b for one slot. Repeating a promise writes nothing. */
MUST_USE enum acceptor_result acceptor_promise_slot(struct acceptor *a, struct engine *e,
                                                    struct slot_promise promise);

/* Phase 1b for all slots at once; raises promised_all and writes it. */
MUST_USE enum acceptor_result acceptor_promise_all(struct acceptor *a, struct engine *e,
                                                   uint64_t ballot);

/* Phase 2b: entry.epoch is the ballot. Accepting what is accepted already is YES and writes
 * nothing. */
MUST_USE enum acceptor_result acceptor_accept(struct acceptor *a, struct engine *e,
                                              const struct entry *entry);

#endif

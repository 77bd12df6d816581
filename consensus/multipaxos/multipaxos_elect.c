/*
 * multipaxos_elect.c - phase 1 for all slots at once. Paxos Made Simple 2.2, 2.5 and 3: "a newly
 * chosen leader executes phase 1 for infinitely many instances of the consensus algorithm".
 *
 *   idle --time-out--> asking --a quorum would promise--> preparing --quorum--> leader
 *    ^                   |  ^                                 |
 *    +-- leader speaks --+  +--- time-out, higher ballot -----+
 *
 * Asking (pre-prepare) promises nothing and raises no ballot; it keeps a node that cannot win, or
 * that merely cannot hear the leader, from deposing anybody. See engine_multipaxos.c on partial
 * partitions.
 */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "consensus/multipaxos/multipaxos.h"
#include "consensus/roles/proposer.h"
#include "consensus/timer_policy.h"

static uint64_t bit_of(int rank)
{
    ASSERT(rank >= 0);
    return UINT64_C(1) << rank;
}

static void found_clear(struct mp_candidate *c)
{
    for (uint32_t i = 0; i < c->found_count; i++) {
        value_unref(c->found[i].value);
    }
    free(c->found);
    c->found = NULL;
    c->found_count = 0;
    c->found_capacity = 0;
}

void mp_candidate_clear(struct multipaxos *mp)
{
    struct mp_candidate *c = &mp->candidate;
    found_clear(c);
    c->stage = MP_IDLE;
    c->yes = 0;
}

/* Where the slot is among what was found, or belongs. */
static uint32_t found_at(const struct mp_candidate *c, uint64_t index)
{
    uint32_t at;
    LOWER_BOUND(at, c->found_count, c->found[at].index < index);
    return at;
}

/* P6 (Paxos Made Simple 2.2, P2c): per slot, the value of the highest-numbered proposal. */
static void found_put(struct multipaxos *mp, const struct entry *entry)
{
    struct mp_candidate *c = &mp->candidate;
    uint32_t at = found_at(c, entry->index);
    if (at < c->found_count && c->found[at].index == entry->index) {
        if (proposer_keep_highest(&c->found[at], entry)) {
            engine_mark(&mp->e, MARK_MULTIPAXOS_VALUE_OF_HIGHER_BALLOT);
        }
        return;
    }
    ARRAY_GROW(c->found, c->found_count, c->found_capacity);
    memmove(&c->found[at + 1], &c->found[at], (c->found_count - at) * sizeof *c->found);
    c->found[at] = *entry;
    (void) value_ref(entry->value);
    c->found_count++;
}

/* All up to here is chosen: it is learned, not proposed. */
static void found_drop(struct mp_candidate *c, uint64_t chosen_to)
{
    uint32_t count = found_at(c, chosen_to + 1);
    if (count == 0) {
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        value_unref(c->found[i].value);
    }
    c->found_count -= count;
    memmove(c->found, c->found + count, c->found_count * sizeof *c->found);
}

static void note_round(struct multipaxos *mp, uint64_t ballot)
{
    mp->candidate.round_seen = u64_max(mp->candidate.round_seen, ballot_round(ballot));
}

/* May this node stand? Only one that is in touch with a quorum can lead (the lesson of Omni-Paxos
 * and of the 2020 Cloudflare outage), and none whose disk does not move. */
static bool eligible(const struct multipaxos *mp)
{
    const struct consensus_options *o = &mp->e.options;
    return (!o->quorum_connected || reach_quorum(&mp->reach, &mp->e)) &&
           !engine_stands_aside(&mp->e);
}

/* How long this candidate waits: a draw from `usual`, unless the options say otherwise. */
static uint64_t candidate_wait(struct multipaxos *mp, struct timer_range usual)
{
    struct engine *e = &mp->e;
    uint32_t failed = mp->candidate.tries == 0 ? 0 : mp->candidate.tries - 1; /* 0: a transfer */
    return timer_candidate(&e->options, &e->rng, usual, failed);
}

void mp_stand(struct multipaxos *mp)
{
    struct engine *e = &mp->e;
    struct mp_candidate *c = &mp->candidate;
    if (!eligible(mp)) {
        engine_mark(e, MARK_MULTIPAXOS_MAY_NOT_STAND);
        mp_step_down(mp, "hears no quorum"); /* nobody need wait for a leader that is silent */
        mp->election_us = e->now_us + timer_retry(&e->options, &e->rng);
        return;
    }
    ASSERT(mp->role != ROLE_LEADER);
    mp_candidate_clear(mp);
    if (mp->role != ROLE_CANDIDATE) {
        mp->role = ROLE_CANDIDATE;
        engine_trace(e, (struct trace_event){.kind = TRACE_BECAME_CANDIDATE,
                                             .epoch = mp->acceptor.promised_all});
    }
    mp->view.leader = 0;
    leader_reads_fail(&mp->reads, e);
    c->stage = MP_ASKING;
    c->attempt++;
    c->asked_us[c->attempt % ARRAY_SIZE(c->asked_us)] = e->now_us;
    c->tries++;
    c->yes = bit_of(e->self_rank);
    c->give_up_us = e->now_us + candidate_wait(mp, timer_retry_range(&e->options));
    c->give_up_us = failover_retry_at(&mp->failover, c->tries, e, c->give_up_us);
    if (!e->options.pre_vote || quorum_reached(&e->options.members, c->yes)) {
        mp_prepare(mp);
        return;
    }
    struct message *m = message_new(MSG_PAXOS_PREPREPARE, e->options.self);
    m->epoch = mp->acceptor.promised_all;
    m->ctx = c->attempt;
    m->commit = log_commit(e->log);
    engine_broadcast_now(e, m);
    message_free(m);
}

/* Has a quorum promised, so that its promises are probably on their way over slow links? */
static bool awaits_pages(const struct multipaxos *mp)
{
    const struct engine *e = &mp->e;
    const struct mp_candidate *c = &mp->candidate;
    uint64_t promised = c->yes | (c->promised & engine_heard(e, e->options.election_us));
    return c->stage == MP_PREPARING && (c->yes & bit_of(e->self_rank)) != 0 &&
           quorum_reached(&e->options.members, promised) && reach_quorum(&mp->reach, e) &&
           e->now_us - c->moved_us < engine_payload_timeout(e);
}

/* Is our phase 1 past its first page, or waiting for it? It moves, or it is given up soon. */
static bool paging(const struct multipaxos *mp)
{
    const struct mp_candidate *c = &mp->candidate;
    for (uint32_t r = 0; c->stage == MP_PREPARING && r < mp->e.options.members.count; r++) {
        if (c->next[r] > c->first) {
            return true;
        }
    }
    return awaits_pages(mp);
}

/* Such a candidate would hold up everybody until it has a snapshot. */
static bool far_behind(const struct multipaxos *mp, const struct message *m)
{
    return m->commit < log_trimmed(mp->e.log).index;
}

void mp_on_preprepare(struct multipaxos *mp, const struct message *m)
{
    struct engine *e = &mp->e;
    struct message *reply = message_new(MSG_PAXOS_PREPREPARE_REPLY, m->from);
    /* Stickiness: who has a leader in touch with a quorum does not help to depose it. */
    reply->reject = mp_leader_lives(mp, m->from) || paging(mp) || far_behind(mp, m);
    if (reply->reject) {
        engine_mark(e, MARK_MULTIPAXOS_PREPREPARE_REFUSED);
    } else if (failover_active(&mp->failover, e) && mp->view.leader == 0) {
        mp->election_us = e->now_us + timer_retry(&e->options, &e->rng); /* it gets time to win */
    }
    reply->ctx = m->ctx;
    reply->hint.epoch = mp->acceptor.promised_all;
    reply->commit = log_commit(e->log);
    engine_send_now(e, reply);
}

void mp_on_preprepare_reply(struct multipaxos *mp, const struct message *m)
{
    struct mp_candidate *c = &mp->candidate;
    note_round(mp, m->hint.epoch);
    /* Where a round trip takes longer than a question is kept up, the answers to the ones before
     * are what comes; they are no older than about a time-out, and promise as little. */
    if (c->stage != MP_ASKING || m->ctx > c->attempt || m->ctx + MP_ASKED_BEFORE < c->attempt ||
        m->reject) {
        return;
    }
    c->round_us = mp->e.now_us - c->asked_us[m->ctx % ARRAY_SIZE(c->asked_us)];
    c->yes |= bit_of(mp_rank(mp, m->from));
    if (quorum_reached(&mp->e.options.members, c->yes)) {
        mp_prepare(mp);
    }
}

/* A probe (acceptor_messages.h) has hint.index 1 if this candidate only waits for pages. */
static void send_prepare(struct multipaxos *mp, uint32_t rank, bool probe)
{
    struct mp_candidate *c = &mp->candidate;
    struct message *m = message_new(MSG_PAXOS_PREPARE, mp->e.options.members.ids[rank]);
    m->epoch = c->ballot;
    m->pos.index = c->next[rank];
    m->ctx = probe ? c->request[rank] : ++c->request[rank];
    m->reject = probe;
    m->hint.index = probe && awaits_pages(mp) ? 1 : 0;
    m->commit = log_commit(mp->e.log);
    engine_send_after_write(&mp->e, m);
}

/*
 * Phase 1a. P7: the ballot is above all we promised or heard of, and our own promise of it is
 * written first: the prepare leaves after that write, so no later life can use the number again.
 * The promise to ourselves comes back through step like any other, and is required.
 */
void mp_prepare(struct multipaxos *mp)
{
    struct engine *e = &mp->e;
    struct mp_candidate *c = &mp->candidate;
    note_round(mp, mp->acceptor.promised_all);
    mp_candidate_clear(mp);
    mp->role = ROLE_CANDIDATE;
    mp->elections++;
    c->stage = MP_PREPARING;
    c->promised = 0;
    c->prepared_us = e->now_us;
    c->moved_us = e->now_us;
    c->ballot = ballot_make(c->round_seen + 1, e->options.self);
    ASSERT(c->ballot > mp->acceptor.promised_all);
    c->first = log_commit(e->log) + 1;
    c->chosen_to = log_commit(e->log);
    c->resend_us = e->now_us + e->options.resend_us;
    uint64_t half_us = e->options.election_us / 2;
    const struct timer_range usual = {half_us, e->options.election_us - half_us + 1};
    c->give_up_us = e->now_us + candidate_wait(mp, usual);
    if (!timer_candidate_own(&e->options)) {
        /* A successor that was told to take over has measured nothing, and has no rival. */
        uint64_t least_us = c->tries == 0 ? e->options.election_us : 2 * c->round_us;
        c->give_up_us =
            u64_max(c->give_up_us, e->now_us + u64_min(least_us, 2 * e->options.election_us));
    }
    for (uint32_t r = 0; r < e->options.members.count; r++) {
        c->next[r] = c->first;
        send_prepare(mp, r, false);
    }
    /* Promise now, so that nothing lower is accepted between here and the message to ourselves. */
    enum acceptor_result result = acceptor_promise_all(&mp->acceptor, e, c->ballot);
    ASSERT(result == ACCEPTOR_YES);
    mp->view = (struct mp_view){.leader = 0, .ballot = c->ballot};
    leader_reads_fail(&mp->reads, e); /* told to take over, a follower comes here directly */
    engine_trace(e, (struct trace_event){.kind = TRACE_PROMISE,
                                         .epoch = c->ballot,
                                         .index = c->first,
                                         .to = e->options.self});
}

void mp_on_prepare(struct multipaxos *mp, const struct message *m)
{
    struct engine *e = &mp->e;
    note_round(mp, m->epoch);
    if (m->epoch > mp->acceptor.promised_all) {
        if (far_behind(mp, m)) {
            return;
        }
        /* Not answering is always safe. It keeps a late prepare from deposing a leader that a
         * quorum has meanwhile confirmed; the candidate asks again before it tries again. Without
         * check-quorum a leader might never fall: nobody may be held back. */
        if (e->options.check_quorum && mp->view.confirmed && mp_leader_lives(mp, m->from)) {
            engine_mark(e, MARK_MULTIPAXOS_PREPARE_REFUSED_LEADER);
            acceptor_nack_all(&mp->acceptor, e, m);
            return;
        }
        mp_follow(mp, m->from, m->epoch, false);
    }
    struct mp_view *v = &mp->view;
    if (m->from == v->leader && m->epoch == v->ballot && !v->confirmed &&
        (m->pos.index > v->asked || m->hint.index != 0)) {
        bool pages = v->asked != 0; /* rivals would interrupt a long phase 1 forever */
        v->asked = m->pos.index; /* it got a page, perhaps from us, or waits for one */
        v->heard_us = e->now_us;
        if (pages || mp_gives_time(mp)) {
            mp_election_reset(mp);
        }
    }
    acceptor_on_prepare_all(&mp->acceptor, e, m);
}

/* Everything that our own acceptor has accepted belongs to its promise. It may be much: slots that
 * nobody else had are put between those found in one pass. */
static void add_own_promise(struct multipaxos *mp)
{
    const struct log *l = mp->e.log;
    struct mp_candidate *c = &mp->candidate;
    struct entry *found = c->found;
    uint32_t count = c->found_count;
    uint64_t most = count + (log_last(l) + 1 - u64_min(c->first, log_last(l) + 1));
    uint32_t k = 0;
    c->found_capacity = (uint32_t) u64_max(most, 1);
    c->found = xcalloc(c->found_capacity, sizeof *c->found);
    c->found_count = 0;
    for (uint64_t i = c->first; i <= log_last(l); i++) {
        struct entry entry;
        while (k < count && found[k].index <= i) {
            c->found[c->found_count++] = found[k++]; /* its reference moves along */
        }
        if (log_entry(l, i, &entry) == OK) {
            found_put(mp, &entry);
        }
    }
    while (k < count) {
        c->found[c->found_count++] = found[k++];
    }
    free(found);
}

void mp_on_promise(struct multipaxos *mp, const struct message *m)
{
    struct engine *e = &mp->e;
    struct mp_candidate *c = &mp->candidate;
    int rank = mp_rank(mp, m->from);
    learner_note_commit(&mp->learner, e, m);
    if (c->stage != MP_PREPARING && mp->role != ROLE_LEADER && m->epoch == c->ballot) {
        c->round_us = e->now_us - c->prepared_us; /* too late: the next attempt waits longer */
    }
    if (c->stage != MP_PREPARING || m->epoch != c->ballot || m->pos.index != c->next[rank] ||
        (c->yes & bit_of(rank)) != 0) {
        return; /* of another ballot, or a page that we have */
    }
    for (uint32_t k = 0; k < m->entries_count; k++) {
        const struct entry *entry = &m->entries[k];
        if (entry->index >= c->first) {
            found_put(mp, entry);
        }
    }
    if (m->commit > c->chosen_to) {
        c->chosen_to = m->commit;
        found_drop(c, m->commit);
    }
    if (m->hint.index > m->pos.index || !timer_candidate_own(&e->options)) {
        c->give_up_us = u64_max(c->give_up_us, e->now_us + e->options.election_us / 2);
    }
    if (m->hint.index > m->pos.index) {
        c->next[rank] = m->hint.index; /* a promise counts only when it is complete */
        c->moved_us = e->now_us;
        send_prepare(mp, (uint32_t) rank, false);
        return;
    }
    c->yes |= bit_of(rank);
    /* P5 over restarts: our own promise of this ballot must be durable before any accept. */
    if (quorum_reached(&e->options.members, c->yes) && (c->yes & bit_of(e->self_rank)) != 0) {
        add_own_promise(mp);
        mp_lead(mp);
    }
}

/* The answer to a probe. It follows the page that it stands for, so that page is lost. */
void mp_on_withheld(struct multipaxos *mp, const struct message *m)
{
    const struct mp_candidate *c = &mp->candidate;
    int rank = mp_rank(mp, m->from);
    if (c->stage == MP_PREPARING && m->epoch == c->ballot && m->ctx == c->request[rank] &&
        (c->yes & bit_of(rank)) == 0) {
        send_prepare(mp, (uint32_t) rank, false);
    }
}

/* Somebody promised a higher ballot than ours. */
void mp_on_higher(struct multipaxos *mp, uint64_t ballot, const char *why)
{
    note_round(mp, ballot);
    if (mp->role == ROLE_LEADER && ballot > mp->lead.ballot) {
        /* Not deposed yet: perhaps one node promised to a candidate that got nowhere. Ask again
         * soon, above that ballot; who follows us will agree. */
        engine_mark(&mp->e, MARK_MULTIPAXOS_LEADER_NACKED);
        mp_step_down(mp, why);
        mp_election_in(mp, 0, mp->e.options.heartbeat_us);
    } else if (mp->candidate.stage == MP_PREPARING && ballot > mp->candidate.ballot) {
        mp_step_down(mp, why);
        mp->election_us = mp->e.now_us + candidate_wait(mp, timer_retry_range(&mp->e.options));
    }
}

void mp_candidate_tick(struct multipaxos *mp)
{
    struct engine *e = &mp->e;
    struct mp_candidate *c = &mp->candidate;
    uint64_t t = e->options.election_us;
    if (c->stage == MP_ASKING && e->now_us >= c->give_up_us) {
        mp_stand(mp); /* costs nothing and raises no ballot: again at once */
    } else if (c->stage == MP_PREPARING && e->now_us >= c->give_up_us &&
               (engine_awaits_election(e) || awaits_pages(mp))) {
        c->give_up_us = e->now_us + t / 2;
    } else if (c->stage == MP_PREPARING && e->now_us >= c->give_up_us) {
        mp_step_down(mp, "no quorum of promises");
        if (timer_candidate_own(&e->options)) {
            mp_stand(mp); /* it has waited as long as it was told to */
            return;
        }
        mp->election_us = e->now_us + candidate_wait(mp, timer_retry_range(&e->options));
    } else if (c->stage == MP_PREPARING && e->now_us >= c->resend_us) {
        c->resend_us = e->now_us + e->options.resend_us;
        for (uint32_t r = 0; r < e->options.members.count; r++) {
            /* Those whose promise is complete must know that the wait is not in vain. */
            if ((c->yes & bit_of((int) r)) == 0 || ((int) r != e->self_rank && awaits_pages(mp))) {
                send_prepare(mp, r, true);
            }
        }
    }
}

uint64_t mp_candidate_deadline(const struct multipaxos *mp)
{
    const struct mp_candidate *c = &mp->candidate;
    if (c->stage == MP_IDLE) {
        return UINT64_MAX;
    }
    return c->stage == MP_ASKING ? c->give_up_us : u64_min(c->give_up_us, c->resend_us);
}

/*
 * play_timer.c - see play_timer.h.
 *
 * No rule of safety rests on when a timer runs out, so a session may choose the moment. The engine
 * itself decides what follows.
 */
#include "lab/play/play_timer.h"

#include "base/mem.h"
#include "consensus/facade/consensus_internal.h"
#include "consensus/multipaxos/multipaxos.h"
#include "consensus/paxos/paxos.h"
#include "consensus/raft/raft.h"

enum { TIMERS_MAX = 72 };

/* The engine of a node that runs; NULL between two configurations. */
static struct engine *engine_of(const struct consensus *c)
{
    return c->phase == PHASE_RUNNING ? c->engine : NULL;
}

/* A proposer of Basic Paxos waits after each lost duel, and before it finishes another's slot. */
static uint32_t timers_of_paxos(struct paxos *px, uint64_t *timers[TIMERS_MAX])
{
    uint32_t count = 0;
    if (px->picker.pause_us > px->e.now_us) {
        timers[count++] = &px->picker.pause_us;
    }
    for (uint32_t i = 0; i < px->proposals.count && count < TIMERS_MAX - 1; i++) {
        if (px->proposals.attempts[i].proposer.phase == PROPOSER_IDLE) {
            timers[count++] = &px->proposals.attempts[i].timer.due_us;
        }
    }
    if (px->gaps.slot != 0) {
        timers[count++] = &px->gaps.due_us;
    }
    return count;
}

static uint32_t timers_of(const struct consensus *c, uint64_t *timers[TIMERS_MAX])
{
    struct engine *e = engine_of(c);
    struct consensus_status status;
    consensus_status(c, &status);
    if (e == NULL || status.role == ROLE_LEADER) {
        return 0;
    }
    if (e->ops == &engine_raft_ops) {
        timers[0] = &raft_of(e)->election_at_us;
        return 1;
    }
    if (e->ops == &engine_multipaxos_ops) {
        struct multipaxos *mp = container_of(e, struct multipaxos, e);
        timers[0] = mp->candidate.stage == MP_IDLE ? &mp->election_us : &mp->candidate.give_up_us;
        return 1;
    }
    return e->ops == &engine_paxos_ops ? timers_of_paxos(container_of(e, struct paxos, e), timers)
                                       : 0;
}

uint64_t play_timer(const struct consensus *c)
{
    uint64_t *timers[TIMERS_MAX];
    uint64_t at_us = UINT64_MAX;
    for (uint32_t i = timers_of(c, timers); i > 0; i--) {
        at_us = u64_min(at_us, *timers[i - 1]);
    }
    return at_us;
}

bool play_timer_set(struct consensus *c, uint64_t at_us)
{
    uint64_t *timers[TIMERS_MAX];
    uint32_t count = timers_of(c, timers);
    for (uint32_t i = 0; i < count; i++) {
        *timers[i] = at_us;
    }
    return count > 0;
}

bool play_only_asks(const struct consensus *c)
{
    struct engine *e = engine_of(c);
    if (e != NULL && e->ops == &engine_raft_ops) {
        return raft_of(e)->pre;
    }
    return e != NULL && e->ops == &engine_multipaxos_ops &&
           container_of(e, struct multipaxos, e)->candidate.stage == MP_ASKING;
}

uint32_t play_vote(const struct consensus *c)
{
    struct engine *e = engine_of(c);
    return e != NULL && e->ops == &engine_raft_ops ? raft_of(e)->vote : 0;
}

bool play_progress_of(const struct consensus *c, uint32_t follower,
                      struct play_progress *ret_progress)
{
    struct engine *e = engine_of(c);
    if (e == NULL || e->ops != &engine_raft_ops || raft_of(e)->role != ROLE_LEADER ||
        follower == e->options.self) {
        return false;
    }
    const struct raft_peer *peer = &raft_of(e)->peers[raft_rank(raft_of(e), follower)];
    *ret_progress = (struct play_progress) {.next = peer->next, .match = peer->match};
    return true;
}

void play_abandon(struct consensus *c)
{
    c->busy = false;
}

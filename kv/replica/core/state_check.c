/* state_check.c - compares this node's state hashes with those of its peers. */
#include "kv/replica/core/state_check.h"

#include <inttypes.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/state/auth/auth.h"

enum { HASH_MASK = HASH_RING_SIZE - 1 };

static uint64_t agreed_to(const struct state_check *sc, const struct peer *peer)
{
    return peer->id == sc->ctx->self ? UINT64_MAX : sc->comparisons[peer->slot].agreed;
}

/* Whether a majority of the voters had this node's state at this index. */
static bool confirmed(const struct state_check *sc, uint64_t index)
{
    const struct members *ms = sc->members;
    if (sc->vouched >= index) {
        return true;
    }
    uint64_t set = 0;
    for (uint32_t i = 0; i < ms->count; i++) {
        set |= agreed_to(sc, &ms->peers[i]) >= index ? ms->peers[i].vote : 0;
    }
    return quorum_reached(&ms->voters, set);
}

/* Returns the highest index at which a majority is known to have had this node's state. */
static uint64_t confirmed_to(const struct state_check *sc)
{
    const struct members *ms = sc->members;
    uint64_t to = sc->vouched;
    for (uint32_t i = 0; i < ms->count; i++) {
        uint64_t agreed = u64_min(agreed_to(sc, &ms->peers[i]), state_applied(sc->ctx->state));
        to = agreed > to && confirmed(sc, agreed) ? agreed : to;
    }
    return to;
}

void state_check_reset(struct state_check *sc)
{
    uint64_t applied = state_applied(sc->ctx->state);
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        sc->comparisons[i].agreed = 0;
    }
    sc->hash_first = applied;
    sc->found = applied;
    sc->hashes[applied & HASH_MASK] = state_hash(sc->ctx->state);
}

void state_check_require(struct state_check *sc, uint64_t index)
{
    sc->replay_to = u64_max(sc->replay_to, index);
}

void state_check_forget(struct state_check *sc, const struct peer *peer)
{
    sc->comparisons[peer->slot] = (struct comparison) {0};
}

void state_check_vouch(struct state_check *sc)
{
    sc->vouched = sc->ctx->started ? confirmed_to(sc) : 0;
}

bool state_check_tick(struct state_check *sc)
{
    sc->contested += sc->contested != 0 ? 1 : 0;
    return sc->contested == CONTEST_ROUNDS_MAX;
}

uint64_t state_check_hash(const struct state_check *sc)
{
    return sc->hashes[state_applied(sc->ctx->state) & HASH_MASK];
}

/* The report has the newest hash that the peer can compare at once. */
struct state_report state_check_report(const struct state_check *sc, const struct peer *peer)
{
    uint64_t applied = state_applied(sc->ctx->state);
    bool known = peer->gossip_incarnation != 0 && peer->applied >= sc->hash_first;
    uint64_t index = known ? u64_min(peer->applied, applied) : applied;
    return (struct state_report) {.index = index,
                                  .hash = sc->hashes[index & HASH_MASK],
                                  .confirmed = confirmed_to(sc),
                                  .auth_index = auth_enabled(sc->ctx->state) ? applied : 0};
}

static void compare(struct state_check *sc, struct peer *peer, uint64_t index, uint64_t hash)
{
    struct comparison *c = &sc->comparisons[peer->slot];
    ASSERT(index >= sc->hash_first);
    if (sc->hashes[index & HASH_MASK] == hash) {
        context_mark(sc->ctx, MARK_REPLICA_HASH_COMPARED);
        c->agreed = u64_max(c->agreed, index);
        if (peer->gossip_incarnation == peer->incarnation) {
            sc->vouched = u64_max(sc->vouched, u64_min(index, c->confirmed));
        }
        peer->differs = 0;
    } else {
        peer->differs = peer->differs == 0 ? index : u64_min(peer->differs, index);
        c->differs_incarnation = peer->incarnation;
    }
}

/* Applies the rules in state_check.h to all comparisons so far. */
static int judge(struct state_check *sc)
{
    struct context *ctx = sc->ctx;
    const struct members *ms = sc->members;
    uint64_t others = 0;
    bool contested = false;
    for (uint32_t i = 0; i < ms->count; i++) {
        const struct peer *peer = &ms->peers[i];
        if (peer->differs != 0) {
            /* A peer that has restarted since the mismatch may have rebuilt its state. */
            bool same_run = sc->comparisons[peer->slot].differs_incarnation == peer->incarnation;
            others |= same_run ? peer->vote : 0;
            contested = contested || !confirmed(sc, peer->differs);
        }
    }
    if (quorum_reached(&ms->voters, others)) {
        for (uint32_t i = 0; i < ms->count; i++) {
            if (ms->peers[i].differs != 0) {
                DIAG_ERROR("node %u: node %u has another state at index %" PRIu64,
                           (unsigned) ctx->self, (unsigned) ms->peers[i].id, ms->peers[i].differs);
            }
        }
        ctx->fatal = ERR_DIVERGED;
        return ERR_DIVERGED;
    }
    if (contested != (sc->contested != 0)) {
        sc->contested = contested ? 1 : 0;
        context_gossip_now(ctx); /* other nodes may be waiting for this node's report */
        ctx->dirty = true;
    }
    return OK;
}

void state_check_compare(struct state_check *sc, struct peer *peer, uint64_t index, uint64_t hash)
{
    struct comparison *c = &sc->comparisons[peer->slot];
    uint64_t applied = state_applied(sc->ctx->state);
    if (index > applied) {
        if (c->pending_index <= applied) { /* an older hash is kept until this node gets there */
            c->pending_index = index;
            c->pending_hash = hash;
        }
    } else if (index >= sc->hash_first && index + HASH_RING_SIZE > applied) {
        compare(sc, peer, index, hash);
    }
}

int state_check_hear(struct state_check *sc, struct peer *peer, struct state_report report)
{
    sc->auth_index = u64_max(sc->auth_index, report.auth_index);
    sc->comparisons[peer->slot].confirmed = report.confirmed;
    state_check_compare(sc, peer, report.index, report.hash);
    return judge(sc);
}

int state_check_applied(struct state_check *sc, uint64_t index)
{
    ASSERT(index > sc->found);
    sc->hashes[index & HASH_MASK] = state_hash(sc->ctx->state);
    sc->hash_first = u64_max(sc->hash_first, index < HASH_MASK ? 0 : index - HASH_MASK);
    bool compared = false;
    for (uint32_t i = 0; i < sc->members->count; i++) {
        struct peer *peer = &sc->members->peers[i];
        const struct comparison *c = &sc->comparisons[peer->slot];
        if (c->pending_index == index) {
            compare(sc, peer, index, c->pending_hash);
            compared = true;
        }
    }
    return compared ? judge(sc) : OK;
}

bool state_check_confirmed(const struct state_check *sc)
{
    return !sc->ctx->stateless && confirmed(sc, sc->found);
}

bool state_check_level_with_peers(const struct state_check *sc)
{
    const struct members *ms = sc->members;
    uint64_t applied = state_applied(sc->ctx->state);
    bool told = ms->voters.count == 1 && ms->voters.ids[0] == sc->ctx->self;
    for (uint32_t i = 0; i < ms->count; i++) {
        if (ms->peers[i].applied > applied) {
            return false;
        }
        told = told || ms->peers[i].gossip_incarnation != 0;
    }
    return told && applied >= sc->replay_to && state_check_confirmed(sc);
}

bool state_check_lacks_auth(const struct state_check *sc)
{
    return state_applied(sc->ctx->state) < sc->auth_index && !auth_enabled(sc->ctx->state);
}

bool state_check_may_lack_auth(const struct state_check *sc)
{
    uint64_t had = u64_max(sc->replay_to, sc->members->newest.number > 0 ? 1 : 0);
    return state_applied(sc->ctx->state) < had && !auth_enabled(sc->ctx->state);
}

bool state_check_too_old(const struct state_check *sc)
{
    return state_applied(sc->ctx->state) < sc->replay_to || state_check_lacks_auth(sc);
}

/*
 * replica_lease.c - proposes renewals for keep-alives, and expiries for timers that ran out.
 *
 * Any node may propose an expiry as soon as its timer has run out: the state machine ignores it if
 * the lease was renewed meanwhile (K6). So the rules here only save work and spare leases whose
 * holders could not get through. docs/leases.md explains them.
 */
#include "base/mem.h"
#include "kv/replica/replica_internal.h"
#include "kv/state/auth/auth.h"
#include "kv/state/lease/lease.h"

enum {
    RENEW_IDS_MAX = 2048,
    COLLECT_MIN_US = 5000,   /* after a renewal of n leases, the next waits n * n times this, */
    COLLECT_MAX_US = 100000, /* up to this */
    EXPIRE_PAUSE_US = 10000,
    TTL_MIN = 2, /* seconds; what etcd grants with its default election time-out */
};

struct blob *replica_grant_new(const struct replica *r, struct bytes request)
{
    uint64_t election_ttl = (r->options.consensus.election_us * 3 / 2 + 999999) / 1000000;
    const struct lease_terms terms = {
        .ttl_min = (uint32_t) u64_max(election_ttl, TTL_MIN),
        .leases_max = r->options.leases_max,
        /* C9: the lost nodes have given out the ids that the old seed makes next. */
        .id_seed = (r->formation.table.cluster_id ^ r->roster.newest.repair << 1) | 1,
    };
    return lease_grant_new(request, terms);
}

/* Renewals. */

/* Proposes the collected keep-alives of one caller, and returns their number. They ride on the call
 * of the command. */
static uint32_t renew_for(struct replica *r, struct caller caller)
{
    int64_t ids[RENEW_IDS_MAX];
    uint32_t count = 0;
    struct call *call = replica_call_own(r, r->lessor.collected_deadline_us);
    call->caller = caller;
    LIST_FOR_EACH_SAFE(&r->lessor.collected, node, after) {
        const struct call *rider = list_entry(node, struct call, node);
        if (caller_same(rider->caller, caller)) {
            ids[count++] = rider->lease;
            list_remove(node);
            list_push_back(&call->riders, node);
        }
    }
    replica_propose_take(r, call, TAG_LEASE_RENEW, lease_renew_new(ids, count));
    return count;
}

static void renew(struct replica *r)
{
    struct lessor *l = &r->lessor;
    uint32_t count = 0;
    while (!list_empty(&l->collected)) {
        count += renew_for(r, list_entry(list_first(&l->collected), struct call, node)->caller);
    }
    l->collected_count = 0;
    l->collected_deadline_us = 0;
    l->renew_at_us = r->now_us + u64_min((uint64_t) count * count * COLLECT_MIN_US, COLLECT_MAX_US);
}

int replica_keep_alive(struct replica *r, const struct replica_keep_alive_args *args)
{
    struct lessor *l = &r->lessor;
    int err = replica_keep_alive_admit(r, args->call);
    if (err != OK) {
        return err;
    }
    struct call *call = replica_call_open(r, args->call, args->deadline_us);
    call->kind = CALL_KEEP_ALIVE;
    call->lease = args->lease;
    call->caller = args->caller;
    list_push_back(&l->collected, &call->node);
    l->collected_deadline_us = u64_max(l->collected_deadline_us, args->deadline_us);
    if (++l->collected_count == RENEW_IDS_MAX) {
        renew(r);
    }
    return OK;
}

void replica_lease_done(struct replica *r, struct call *call, int err)
{
    struct lessor *l = &r->lessor;
    if (call == l->expiry) {
        l->expiry = NULL;
        l->expiries += err == OK ? 1 : 0;
        l->expire_at_us = u64_max(l->expire_at_us, r->now_us + EXPIRE_PAUSE_US);
    }
    /* With OK the state is the one right behind the command. */
    LIST_FOR_EACH_SAFE(&call->riders, node, after) {
        struct call *rider = list_entry(node, struct call, node);
        int64_t ttl = leases_ttl(r->state, rider->lease);
        int own_err = err != OK ? err : auth_check_lease(r->state, rider->caller, rider->lease);
        struct replica_reply *reply = replica_reply(r, rider, own_err, NULL);
        reply->renewed.ttl = ttl;
        reply->renewed.revision = state_revision(r->state);
    }
}

/* Expiries. */

static bool heard(const struct replica *r, const struct peer *peer)
{
    return peer->id == r->self || (peer->heard_us != 0 && !replica_silent(r, peer));
}

static bool quorum_heard(const struct replica *r)
{
    uint64_t votes = 0;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        votes |= heard(r, &r->peers[i]) ? r->peers[i].vote : 0;
    }
    return quorum_reached(&r->roster.voters, votes);
}

bool replica_connected(const struct replica *r)
{
    if (r->leader != r->self) {
        const struct peer *leader = replica_peer(r, r->leader);
        return leader != NULL && heard(r, leader);
    }
    return quorum_heard(r);
}

bool replica_may_propose(const struct replica *r)
{
    return !r->stopping && r->role != ROLE_OBSERVER && replica_connected(r);
}

/* To the leader, then to voters with lower ids. */
uint64_t replica_deference_us(const struct replica *r)
{
    uint32_t before = 0;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        before += peer->vote != 0 && peer->id < r->self && heard(r, peer) ? 1 : 0;
    }
    bool first = engine_has_leader(r->engine) ? r->role == ROLE_LEADER : before == 0;
    return first ? 0 : replica_patience_us(r) + before * r->options.gossip_us;
}

/* UINT64_MAX: there is nothing that this node may propose. */
static uint64_t expire_at_us(const struct replica *r)
{
    const struct lessor *l = &r->lessor;
    uint64_t due_us = leases_due_us(r->state);
    if (due_us == UINT64_MAX || l->expiry != NULL || l->grace_us > 0 || r->leader != l->leader ||
        !replica_may_propose(r)) {
        return UINT64_MAX;
    }
    return u64_max(due_us + l->stopped_us + replica_deference_us(r), l->expire_at_us);
}

/* Whether no renewal could get through since the last tick, as far as this node knows. An election
 * among a quorum is no outage unless it drags on, and a pause of this process is one. */
static bool in_outage(const struct replica *r, uint64_t passed_us)
{
    const struct lessor *l = &r->lessor;
    uint64_t patience_us = replica_patience_us(r);
    if (passed_us > patience_us) {
        return true;
    }
    return !replica_connected(r) &&
           (l->outage || !quorum_heard(r) || r->now_us - l->connected_us > 2 * patience_us);
}

/* After a disruption, the renewals that it held up go first. Only undisturbed time uses up the
 * grace, and leases that are due get it once: so a flapping cluster keeps none alive forever. */
static void grace_tick(struct replica *r, uint64_t passed_us)
{
    struct lessor *l = &r->lessor;
    if (!l->outage && replica_connected(r) && r->leader == l->leader) {
        l->grace_us -= u64_min(l->grace_us, passed_us);
    } else if (leases_due_us(r->state) > l->graced_us) {
        l->grace_us = 2 * replica_patience_us(r);
        l->graced_us = r->now_us - l->stopped_us;
    }
}

void replica_leases_tick(struct replica *r)
{
    struct lessor *l = &r->lessor;
    uint64_t passed_us = r->now_us - l->tick_us;
    l->outage = in_outage(r, passed_us);
    if (l->outage) {
        l->stopped_us += passed_us;
        /* Gossip from before the outage may still arrive, unless the node has only just started. */
        leases_outage(r->state, l->connected_us == 0 ? 0 : replica_patience_us(r));
    }
    leases_tick(r->state, r->now_us - l->stopped_us);
    grace_tick(r, passed_us);
    l->tick_us = r->now_us;
    l->leader = r->leader;
    l->connected_us = replica_connected(r) ? r->now_us : l->connected_us;
    r->dirty = r->dirty || replica_leases_deadline(r) <= r->now_us;
}

/* Timers that run out need no deadline: the next round of gossip is soon enough to notice them. */
uint64_t replica_leases_deadline(const struct replica *r)
{
    const struct lessor *l = &r->lessor;
    return u64_min(expire_at_us(r), l->collected_count > 0 ? l->renew_at_us : UINT64_MAX);
}

void replica_leases_run(struct replica *r)
{
    struct lessor *l = &r->lessor;
    if (l->expiries != leases_expiries(r->state)) { /* another node is at work */
        l->expiries = leases_expiries(r->state);
        l->expire_at_us = u64_max(l->expire_at_us, r->now_us + replica_deference_us(r));
    }
    bool expire = expire_at_us(r) <= r->now_us;
    if (l->collected_count > 0 && (expire || r->stopping || l->renew_at_us <= r->now_us)) {
        renew(r);
    }
    if (expire) {
        /* Without a deadline, so a node that is cut off has one such command at most. */
        l->expiry = replica_call_own(r, UINT64_MAX);
        replica_propose_take(r, l->expiry, TAG_LEASE_EXPIRE, lease_expire_new(r->state));
    }
}

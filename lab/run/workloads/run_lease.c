/*
 * run_lease.c - clients that hold leases, and how long their keys must live (K6, K11, K12).
 *
 * A holder has one lease at a time, and two keys of its own. It attaches them, renews the lease,
 * also at the last moment, and then revokes or abandons it. The first sign of the lease's end must
 * not come before the TTL is over, counted from when the last acknowledged renewal was sent.
 *
 * A call without an answer may take effect at any later time. So a holder uses an id again only if
 * it knows the outcome of each grant and revoke.
 */
#include <inttypes.h>

#include "kv/state/request.h"
#include "lab/run/core/run_outage.h"
#include "lab/run/workloads/lease_caller.h"
#include "lab/run/workloads/workload.h"
#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    ROUNDING_US = 1000, /* of the nodes' clocks */
    EXPIRY_ELECTIONS = 15, /* election timeouts that grace, deference and the expiry may take */
};

/* Its times are those of the fastest clock. */
struct run_lease {
    int64_t id;  /* 0: a node will choose one */
    int64_t ttl; /* seconds; 0: it is not granted */
    bool abandoned;
    int64_t attached[HOLDER_KEYS]; /* at these revisions; 0: not for certain */
    uint64_t promised_us;          /* it lives until then */
    uint64_t spared_us;            /* and until then, because of an outage (K11) */
    uint64_t renewed_well_us;      /* run_well_us when its last renewal was answered (K12) */
    bool in_doubt;                 /* a renewal had no answer, and may be applied at any time */
    uint64_t ended_us;             /* when its end showed first; 0: not yet */
    struct witness renewed_by, ended_by;
};

struct run_holder {
    struct lease_holders *all;
    struct lease_caller caller;
    struct rng rng;
    struct run_lease lease;
    uint64_t sent_us;      /* by the fastest clock */
    uint64_t sent_well_us; /* run_well_us at that moment */
    bool overdue;          /* the call began when all leases had to be gone */
    bool none_listed;      /* PHASE_DRAIN: it has seen that no lease is left, */
    bool done;             /* and then that no key is */
};

struct lease_holders {
    struct workload workload;
    struct run_holder at[SCENARIO_HOLDERS_MAX];
    int64_t ppm[SCENARIO_NODES_MAX + 1]; /* by node: the drift of its clock */
    uint64_t fastest_us, fastest_at_us;  /* what the fastest clock showed, and when */
};

/* A clock that no node's outruns: it has the highest rate, and makes the jumps of all. */
static uint64_t fastest_us(const struct lease_holders *all)
{
    const struct run *r = all->workload.run;
    int64_t ppm = 0;
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        ppm = all->ppm[i] > ppm ? all->ppm[i] : ppm;
    }
    return all->fastest_us +
           (run_now(r) - all->fastest_at_us) * (uint64_t) (1000000 + ppm) / 1000000;
}

static bool step(struct workload *w, uint32_t node, const struct scenario_step *fault)
{
    struct lease_holders *all = (struct lease_holders *) w;
    if (fault->kind == STEP_CLOCK_JUMP || fault->kind == STEP_CLOCK_DRIFT) {
        all->fastest_us = fastest_us(all);
        all->fastest_at_us = run_now(w->run);
    }
    if (fault->kind == STEP_CLOCK_JUMP) {
        all->fastest_us += (uint64_t) fault->amount;
    } else if (fault->kind == STEP_CLOCK_DRIFT) {
        all->ppm[node] = fault->amount;
    }
    return false;
}

/* What must hold. */

/* Fails the run because something contradicts the last renewal of the lease. */
#define BREAKS_RENEWAL(r, l, property, what, ...)                                                  \
    run_violate(r, VIOLATION(property, what, said_renewal(l), observed(__VA_ARGS__)))

static struct observation said_renewal(const struct run_lease *l)
{
    return observed(l->renewed_by, "lease %" PRId64 " is granted or renewed for %" PRId64 " s",
                    l->id, l->ttl);
}

static void judge(struct run *r, const struct run_lease *l)
{
    if (l->ended_us != 0 && l->ended_us + ROUNDING_US < l->promised_us) {
        BREAKS_RENEWAL(r, l, "K6", "A lease ended before its TTL had passed", l->ended_by,
                       "the lease or its key is gone, %s early even by the fastest clock",
                       run_time(l->promised_us - l->ended_us).text);
    } else if (l->ended_us != 0 && l->promised_us != 0 &&
               l->ended_us + ROUNDING_US < l->spared_us) {
        BREAKS_RENEWAL(r, l, "K11", "A lease did not get a whole TTL after the quorum was back",
                       l->ended_by, "the lease or its key is gone, %s early",
                       run_time(l->spared_us - l->ended_us).text);
    }
}

static void on_outage_end(void *ctx, uint64_t noticed_us)
{
    struct lease_holders *all = ctx;
    uint64_t now = fastest_us(all);
    for (uint32_t i = 0; i < all->workload.run->scenario->holders; i++) {
        struct run_lease *l = &all->at[i].lease;
        if (l->promised_us + noticed_us > now && l->ended_us == 0) {
            l->spared_us = now + (uint64_t) l->ttl * SECOND_US;
        }
    }
}

/* The answer to a read says that the lease is still there. */
static void judge_survival(struct run *r, const struct run_holder *h)
{
    const struct run_lease *l = &h->lease;
    uint64_t bound_us = 2 * (uint64_t) l->ttl * SECOND_US + run_elections(r, EXPIRY_ELECTIONS);
    if (!l->in_doubt && h->sent_well_us > l->renewed_well_us + bound_us) {
        BREAKS_RENEWAL(r, l, "K12", "A lease that nobody renews does not expire", h->caller.heard,
                       "the lease still exists, although the cluster was healthy for %s in between",
                       run_time(h->sent_well_us - l->renewed_well_us).text);
    }
}

static void ended(struct run *r, struct run_holder *h, struct witness who)
{
    struct run_lease *l = &h->lease;
    if (l->ended_us == 0) {
        l->ended_us = fastest_us(h->all);
        l->ended_by = who;
        r->result->counts[COUNT_EXPIRED] += l->promised_us != 0 ? 1 : 0;
        judge(r, l);
    }
}

static void on_key_missing(void *ctx, struct run_key key, int64_t revision, struct witness who)
{
    struct lease_holders *all = ctx;
    struct run_holder *h = &all->at[key.number / HOLDER_KEYS];
    int64_t attached = h->lease.attached[key.number % HOLDER_KEYS];
    if (attached != 0 && revision > attached) {
        ended(all->workload.run, h, who);
    }
}

/* The answer says that the lease is there with this TTL; 0: that it is not. */
static void take_ttl(struct run *r, struct run_holder *h, int64_t ttl)
{
    struct run_lease *l = &h->lease;
    if (ttl == 0) {
        ended(r, h, h->caller.heard);
        *l = (struct run_lease){.id = l->id};
    } else if (ttl != l->ttl) {
        BREAKS_RENEWAL(r, l, "K6", "A lease has a different TTL than was granted", h->caller.heard,
                       "its TTL is %" PRId64 " s", ttl);
    } else if (l->ended_us != 0 && l->ended_us < h->sent_us) {
        run_violate(r, VIOLATION("K6", "A key was deleted although its lease lives",
                                 observed(l->ended_by, "a key of lease %" PRId64 " is gone", l->id),
                                 observed(h->caller.heard, "the lease still exists")));
    } else if (h->caller.tag != TAG_LEASE_TTL) {
        l->promised_us = h->sent_us + (uint64_t) ttl * SECOND_US;
        l->renewed_by = h->caller.heard;
        l->renewed_well_us = run_well_us(r);
        run_count(r, COUNT_RENEWED);
        judge(r, l);
    } else {
        judge_survival(r, h);
    }
}

uint64_t run_leases_bound_us(const struct run *r)
{
    /* Nodes raise a TTL to 1.5 election time-outs, and a clock may run at half speed. */
    uint64_t ttl_us = u64_max(TTL_MAX * SECOND_US, run_elections(r, 2));
    return 2 * ttl_us + run_elections(r, r->world->strict) + r->world->slack_us;
}

/* At the end no lease is left, and then no key that had one. */
static void take_remains(struct run *r, struct run_holder *h, size_t count)
{
    if (count == 0) {
        h->done = h->caller.tag == TAG_RANGE;
        h->none_listed = true;
    } else if (h->overdue) {
        run_violate(
            r,
            VIOLATION("K6", "A lease that nobody renews does not expire with its keys",
                      observed((struct witness) {0},
                               "Since %.6f s, the cluster was healthy and nobody renewed a lease",
                               (double) r->phase_us / 1e6),
                      observed(h->caller.heard, "%zu %s are still there", count,
                               h->caller.tag == TAG_RANGE ? "leased keys" : "leases")));
    }
}

/* Answers. */

static void take_attach(struct run *r, struct run_holder *h, const ProtobufCMessage *response)
{
    int64_t revision = lease_caller_attached(r, &h->caller, response, h->lease.attached);
    if (h->caller.mods[h->caller.key.number % HOLDER_KEYS] == 0) {
        on_key_missing(h->all, h->caller.key, revision, h->caller.heard);
    }
}

static void take_time_to_live(struct run *r, struct run_holder *h,
                              const Api__LeaseTimeToLiveResponse *response)
{
    size_t attached = 0;
    for (uint32_t k = 0; k < HOLDER_KEYS; k++) {
        attached += h->lease.attached[k] != 0 ? 1 : 0;
    }
    /* Its seconds are rounded down. */
    uint64_t end_us = fastest_us(h->all) + (uint64_t) (response->ttl + 1) * SECOND_US;
    bool too_little = end_us + ROUNDING_US < h->lease.promised_us || response->n_keys < attached;
    if (response->ttl > response->grantedttl || (response->ttl >= 0 && too_little)) {
        BREAKS_RENEWAL(r, &h->lease, "K6", "A lease shows a wrong remaining time, or lacks a key",
                       h->caller.heard,
                       "it has %" PRId64 " of %" PRId64 " s left, and %zu of its %zu keys",
                       response->ttl, response->grantedttl, response->n_keys, attached);
    }
    take_ttl(r, h, response->grantedttl);
}

static void take_response(struct run *r, struct run_holder *h, const void *response)
{
    switch (h->caller.tag) {
    case TAG_LEASE_GRANT:
        h->lease.id = ((const Api__LeaseGrantResponse *) response)->id;
        h->lease.ttl = ((const Api__LeaseGrantResponse *) response)->ttl;
        take_ttl(r, h, h->lease.ttl);
        break;
    case TAG_LEASE_RENEW:
        take_ttl(r, h, ((const Api__LeaseKeepAliveResponse *) response)->ttl);
        break;
    case TAG_LEASE_REVOKE:
        take_ttl(r, h, 0);
        break;
    case TAG_LEASE_TTL:
        take_time_to_live(r, h, response);
        break;
    case TAG_TXN:
        take_attach(r, h, response);
        break;
    case TAG_LEASE_LIST:
        take_remains(r, h, ((const Api__LeaseLeasesResponse *) response)->n_leases);
        break;
    default:
        take_remains(r, h, ((const Api__RangeResponse *) response)->n_kvs);
        break;
    }
}

/* `expect renewals`: once the cluster is up, it answers each renewal, and in time. */
static void judge_renewal(struct run *r, const struct run_holder *h, int err)
{
    const struct scenario *s = r->scenario;
    uint64_t took_us = fastest_us(h->all) - h->sent_us;
    bool leaderless = s->leaderless_us != 0 && !engine_has_leader(run_engine(r));
    uint64_t limit_us = leaderless ? s->leaderless_us : s->renewal_us;
    if (limit_us != 0 && h->caller.tag == TAG_LEASE_RENEW && h->sent_us >= s->answers_us &&
        (took_us > limit_us || run_unavailable(err))) {
        run_miss(r, leaderless ? "leaderless-renewals" : "renewals", "R11",
                 "a renewal of lease %" PRId64 " ended with %s after %s", h->lease.id,
                 err_name(err), run_time(took_us).text);
    }
}

static void answered(struct workload *w, uint32_t index, const struct run_answer *answer)
{
    struct run *r = w->run;
    struct run_holder *h = &((struct lease_holders *) w)->at[index];
    h->caller.heard = run_witness(WITNESS_LEASE, r, answer->node);
    judge_renewal(r, h, answer->err);
    if (answer->err == OK) {
        take_response(r, h, answer->response);
    } else if (answer->err == ERR_LEASE_NOT_FOUND) {
        take_ttl(r, h, 0);
    } else if (!run_unavailable(answer->err) && answer->err != ERR_SESSION_EXPIRED &&
               (answer->err != ERR_NO_SPACE_QUOTA ||
                (h->caller.tag != TAG_LEASE_GRANT && h->caller.tag != TAG_TXN))) {
        run_violate(r, VIOLATION("K6", VIOLATION_UNFIT,
                                 observed(h->caller.heard,
                                          "%s %s; no fault justifies that error for lease %" PRId64,
                                          err_name(answer->err),
                                          answer->text == NULL ? "" : answer->text, h->lease.id)));
    } else if (h->caller.tag == TAG_LEASE_GRANT || h->caller.tag == TAG_LEASE_REVOKE) {
        h->lease = (struct run_lease){0};
    } else if (h->caller.tag == TAG_LEASE_RENEW) {
        h->lease.in_doubt = true;
    }
    uint64_t pause_us = rng_between(&h->rng, 1, SECOND_US / 4);
    uint64_t now = fastest_us(h->all);
    if (now + pause_us < h->lease.promised_us && rng_chance(&h->rng, 1, 12)) {
        pause_us = h->lease.promised_us - now - pause_us / 2; /* a race with the expiry */
    } else if (rng_chance(&h->rng, 3, 4)) {
        pause_us = BEAT_US - run_now(r) % BEAT_US;
    }
    h->caller.tag = 0;
    h->caller.wake_us = run_now(r) + pause_us;
    run_wake(r, h->caller.wake_us);
}

/* Calls. */

static void call(struct run *r, struct run_holder *h, uint8_t tag, const void *request)
{
    h->sent_us = fastest_us(h->all);
    h->sent_well_us = run_well_us(r);
    lease_caller_send(r, &h->caller, tag, request);
}

static void act(struct run *r, struct run_holder *h)
{
    struct run_lease *l = &h->lease;
    uint64_t percent = rng_below(&h->rng, 100);
    if (l->ttl == 0 || percent < 2) { /* the keys of a lease that is left behind will move */
        *l = (struct run_lease){.id = l->ttl == 0 ? l->id : 0};
        call(r, h, TAG_LEASE_GRANT,
             API_NEW(LeaseGrantRequest, lease_grant_request, .id = l->id,
                     .ttl = (int64_t) rng_between(&h->rng, 1, TTL_MAX)));
    } else if (percent < 30) {
        lease_caller_attach(r, &h->caller, (uint32_t) rng_below(&h->rng, HOLDER_KEYS), l->id);
    } else if (percent < 45 || l->abandoned) {
        l->abandoned = l->abandoned || percent < 34;
        call(r, h, TAG_LEASE_TTL,
             API_NEW(LeaseTimeToLiveRequest, lease_time_to_live_request, .id = l->id,
                     .keys = true));
    } else if (percent < 50) {
        l->promised_us = 0;
        call(r, h, TAG_LEASE_REVOKE,
             API_NEW(LeaseRevokeRequest, lease_revoke_request, .id = l->id));
    } else {
        call(r, h, TAG_LEASE_RENEW,
             API_NEW(LeaseKeepAliveRequest, lease_keep_alive_request, .id = l->id));
    }
}

static void run_holder_turn(struct workload *all, uint32_t index)
{
    struct run *r = all->run;
    struct run_holder *h = &((struct lease_holders *) all)->at[index];
    h->overdue = r->phase == PHASE_DRAIN && run_now(r) > r->phase_us + run_leases_bound_us(r);
    if (h->caller.tag != 0) {
        r->world->ops->cancel(r->world, RUN_HOLDERS_FIRST + h->caller.number);
        answered(&h->all->workload, h->caller.number, &(struct run_answer){.err = ERR_TIMEOUT});
    } else if (!r->stopping) {
        act(r, h);
    } else if (r->phase != PHASE_DRAIN || h->done) {
        h->caller.wake_us = run_now(r) + SECOND_US / 4;
    } else if (h->none_listed) {
        call(r, h, TAG_RANGE, API_RANGE("e", API_TO("f")));
    } else {
        call(r, h, TAG_LEASE_LIST, API_NEW(LeaseLeasesRequest, lease_leases_request));
    }
}

static bool drained(struct workload *w, bool late)
{
    bool done = true;
    for (uint32_t i = 0; i < w->run->scenario->holders; i++) {
        done = done && ((struct lease_holders *) w)->at[i].done;
    }
    if (late && !done) {
        run_fail(w->run, "R11", "the cluster does not list the remaining leases");
    }
    return done;
}

static const struct workload_ops OPS = {
    .name = "lease holders",
    .first_client = RUN_HOLDERS_FIRST,
    .clients_max = SCENARIO_HOLDERS_MAX,
    .due = workload_timers_due,
    .turn = workload_timers_turn,
    .wake = run_holder_turn,
    .answered = answered,
    .step = step,
    .drained = drained,
};

struct workload *lease_holders_new(struct run *r)
{
    if (r->scenario->holders == 0 || r->world->unmanaged) {
        return NULL;
    }
    struct lease_holders *all = workload_new(r, &OPS, sizeof *all);
    for (uint32_t i = 0; i < r->scenario->holders; i++) {
        all->at[i].all = all;
        all->at[i].caller.number = i;
        workload_add_timer(&all->workload, &all->at[i].caller.wake_us);
        workload_seed(r, &all->at[i].rng, 0x6c65617365, i);
    }
    r->ledger->on_leased_delete = on_key_missing;
    r->ledger->ctx = all;
    r->outages->on_end = on_outage_end;
    r->outages->ctx = all;
    return &all->workload;
}

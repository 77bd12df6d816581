/*
 * run_lease.c - clients that hold leases, and how long their keys must live (K6, K11, K12).
 *
 * A holder has one lease at a time, and two keys of its own. It attaches them, renews the lease,
 * also at the last moment, and then revokes or abandons it. The first sign of the lease's end must
 * not come before the TTL is over, counted from when the last acknowledged renewal was sent.
 *
 * A call without an answer may take effect at any later time. So a holder uses an id again only if
 * it knows the outcome of each grant and revoke, and it puts a key only if that is as last seen.
 *
 * An unmanaged store has unknown clocks, and leases of others. There, a holder only grants a lease,
 * attaches its keys and revokes it, so that the ledger can check that the keys go together.
 */
#include <inttypes.h>

#include "base/assert.h"
#include "kv/state/request.h"
#include "lab/run/run_internal.h"
#include "lab/support/api_make.h"
#include "lab/support/ask.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    SECOND_US = 1000000,
    TTL_MAX = 3,        /* seconds that a holder asks for */
    BEAT_US = 200000,   /* holders often call together, at one node, so renewals share a command */
    ROUNDING_US = 1000, /* of the nodes' clocks */
    EXPIRY_ELECTIONS = 15, /* election timeouts that grace, deference and the expiry may take */
    REST_OPERATIONS = 50, /* an unmanaged holder rests while the clients start this many */
};

/* A clock that no node's outruns: it has the highest rate, and makes the jumps of all. */
static uint64_t fastest_us(const struct run *r)
{
    int64_t ppm = 0;
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        ppm = r->ppm[i] > ppm ? r->ppm[i] : ppm;
    }
    return r->fastest_us + (run_now(r) - r->fastest_at_us) * (uint64_t) (1000000 + ppm) / 1000000;
}

void run_clock_fault(struct run *r, uint32_t node, const struct scenario_step *step)
{
    r->fastest_us = fastest_us(r);
    r->fastest_at_us = run_now(r);
    if (step->kind == STEP_CLOCK_JUMP) {
        r->fastest_us += (uint64_t) step->amount;
    } else {
        r->ppm[node] = step->amount;
    }
}

/* What must hold. */

static void judge(struct run *r, const struct run_lease *l)
{
    if (l->ended_us != 0 && l->ended_us + ROUNDING_US < l->promised_us) {
        run_fail(r, "K6",
                 "lease %" PRId64 " of %" PRId64 " s or its key ended %" PRIu64 " us early", l->id,
                 l->ttl, l->promised_us - l->ended_us);
    } else if (l->ended_us != 0 && l->promised_us != 0 &&
               l->ended_us + ROUNDING_US < l->spared_us) {
        run_fail(r, "K11",
                 "lease %" PRId64 " of %" PRId64 " s or its key ended %" PRIu64
                 " us before its TTL had passed since an outage",
                 l->id, l->ttl, l->spared_us - l->ended_us);
    }
}

void run_holders_spare(struct run *r, uint64_t noticed_us)
{
    uint64_t now = fastest_us(r);
    for (uint32_t i = 0; i < r->scenario->holders; i++) {
        struct run_lease *l = &r->holders[i].lease;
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
        run_fail(r, "K12",
                 "lease %" PRId64 " of %" PRId64 " s still exists although the cluster has been "
                 "healthy for %" PRIu64 " us since its renewal",
                 l->id, l->ttl, h->sent_well_us - l->renewed_well_us);
    }
}

static void ended(struct run *r, struct run_lease *l)
{
    if (l->ended_us == 0) {
        l->ended_us = fastest_us(r);
        r->result->counts[COUNT_EXPIRED] += l->promised_us != 0 ? 1 : 0;
        judge(r, l);
    }
}

void run_holder_misses(struct run *r, struct run_key key, int64_t revision)
{
    struct run_lease *l = &r->holders[key.number / HOLDER_KEYS].lease;
    int64_t attached = l->attached[key.number % HOLDER_KEYS];
    if (attached != 0 && revision > attached) {
        ended(r, l);
    }
}

/* The answer says that the lease is there with this TTL; 0: that it is not. */
static void take_ttl(struct run *r, struct run_holder *h, int64_t ttl)
{
    struct run_lease *l = &h->lease;
    if (ttl == 0) {
        ended(r, l);
        *l = (struct run_lease){.id = l->id};
    } else if (ttl != l->ttl || (l->ended_us != 0 && l->ended_us < h->sent_us)) {
        run_fail(r, "K6", "lease %" PRId64 " %s", l->id,
                 ttl != l->ttl ? "has a different TTL than was granted" : "outlives its key");
    } else if (h->tag != TAG_LEASE_TTL) {
        l->promised_us = h->sent_us + (uint64_t) ttl * SECOND_US;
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
        h->done = h->tag == TAG_RANGE;
        h->none_listed = true;
    } else if (h->overdue) {
        run_fail(r, "K6", "%zu %s still there although the cluster has been healthy for "
                          "%" PRIu64 " us",
                 count, h->tag == TAG_RANGE ? "leased keys are" : "leases are",
                 run_leases_bound_us(r));
    }
}

/* Answers. */

static void take_attach(struct run *r, struct run_holder *h, const ProtobufCMessage *response)
{
    const struct ledger_witness who = {"the answer to a lease holder", "K4"};
    uint32_t k = h->key.number % HOLDER_KEYS;
    struct told told;
    told_of(response, &told);
    const struct ledger_cell at = {told.revision, run_ledger_key(r, h->key)};
    if (!run_ledger_has(r, at.revision, who.name)) {
        return;
    }
    h->mods[k] = told.succeeded ? at.revision : told.keys[0].mod;
    if (told.succeeded) {
        h->lease.attached[k] = at.revision;
        ledger_acknowledge(r->ledger.checker, at, h->put, who);
        return;
    }
    if (!told.keys[0].there) {
        run_holder_misses(r, h->key, at.revision);
    }
    if (r->world->unmanaged) { /* A script may evict a node's session, which is K2's exception. */
        ledger_refuse_put(r->ledger.checker, h->put);
    }
    run_ledger_show(r, at, told.keys[0].kv, who);
}

static void take_revoke(struct run *r, struct run_holder *h,
                        const Api__LeaseRevokeResponse *response)
{
    const struct ledger_witness who = {"the answer to a revoke", "K6"};
    int64_t revision = response->header == NULL ? 0 : response->header->revision;
    h->has_revoked = true;
    for (uint32_t k = 0; k < HOLDER_KEYS; k++) {
        const struct run_key key = {KEY_LEASED, h->number * HOLDER_KEYS + k};
        if (h->lease.attached[k] != 0 && run_ledger_has(r, revision, who.name)) {
            run_ledger_show(r, (struct ledger_cell){revision, run_ledger_key(r, key)}, NULL, who);
            h->mods[k] = 0;
        }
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
    uint64_t end_us = fastest_us(r) + (uint64_t) (response->ttl + 1) * SECOND_US;
    bool too_little = end_us + ROUNDING_US < h->lease.promised_us || response->n_keys < attached;
    if (response->ttl > response->grantedttl || (response->ttl >= 0 && too_little)) {
        run_fail(r, "K6", "lease %" PRId64 " has %" PRId64 " of %" PRId64 " s, and %zu of %zu keys",
                 h->lease.id, response->ttl, response->grantedttl, response->n_keys, attached);
    }
    take_ttl(r, h, response->grantedttl);
}

static void take_response(struct run *r, struct run_holder *h, const void *response)
{
    switch (h->tag) {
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
    uint64_t took_us = fastest_us(r) - h->sent_us;
    bool leaderless = s->leaderless_us != 0 && !engine_has_leader(run_engine(r));
    uint64_t limit_us = leaderless ? s->leaderless_us : s->renewal_us;
    if (limit_us != 0 && h->tag == TAG_LEASE_RENEW && h->sent_us >= s->answers_us &&
        (took_us > limit_us || run_unavailable(err))) {
        run_fail(r, "R11",
                 "a renewal of lease %" PRId64 " ended with %s after %" PRIu64 " us, but the "
                 "script expects an answer within %" PRIu64 " us",
                 h->lease.id, err_name(err), took_us, limit_us);
    }
}

/* Every second holder rests with its keys attached, so that its lease expires. */
static void take_unmanaged(struct run *r, struct run_holder *h, const struct run_answer *answer)
{
    const void *response = answer->response;
    uint64_t rest_us = 0;
    if (answer->err == OK && h->tag == TAG_LEASE_GRANT) {
        h->lease.id = ((const Api__LeaseGrantResponse *) response)->id;
    } else if (answer->err == OK && h->tag == TAG_TXN) {
        take_attach(r, h, response);
        bool expires = h->number % 2 == 1 && h->lease.attached[HOLDER_KEYS - 1] != 0;
        rest_us = expires ? (TTL_MAX + 1) * SECOND_US : 0;
    } else {
        if (answer->err == OK) {
            take_revoke(r, h, response);
        }
        h->lease = (struct run_lease){0};
    }
    if (h->lease.id == 0) {
        rest_us = (uint64_t) REST_OPERATIONS * SECOND_US / r->scenario->rate;
    }
    h->tag = 0;
    h->wake_us = run_now(r);
    h->rest_us = h->wake_us + rest_us;
    run_wake(r, h->wake_us);
}

void run_holder_answered(struct run *r, struct run_holder *h, const struct run_answer *answer)
{
    if (r->world->unmanaged) {
        take_unmanaged(r, h, answer);
        return;
    }
    judge_renewal(r, h, answer->err);
    if (answer->err == OK) {
        take_response(r, h, answer->response);
    } else if (answer->err == ERR_LEASE_NOT_FOUND) {
        take_ttl(r, h, 0);
    } else if (!run_unavailable(answer->err) && answer->err != ERR_SESSION_EXPIRED &&
               (answer->err != ERR_NO_SPACE_QUOTA ||
                (h->tag != TAG_LEASE_GRANT && h->tag != TAG_TXN))) {
        run_fail(r, "K6", "node %u answers a call about lease %" PRId64 " with %s %s", answer->node,
                 h->lease.id, err_name(answer->err), answer->text == NULL ? "" : answer->text);
    } else if (h->tag == TAG_LEASE_GRANT || h->tag == TAG_LEASE_REVOKE) {
        h->lease = (struct run_lease){0};
    } else if (h->tag == TAG_LEASE_RENEW) {
        h->lease.in_doubt = true;
    }
    uint64_t pause_us = rng_between(&h->rng, 1, SECOND_US / 4);
    uint64_t now = fastest_us(r);
    if (now + pause_us < h->lease.promised_us && rng_chance(&h->rng, 1, 12)) {
        pause_us = h->lease.promised_us - now - pause_us / 2; /* a race with the expiry */
    } else if (rng_chance(&h->rng, 3, 4)) {
        pause_us = BEAT_US - run_now(r) % BEAT_US;
    }
    h->tag = 0;
    h->wake_us = run_now(r) + pause_us;
    run_wake(r, h->wake_us);
}

/* Calls. */

static void call(struct run *r, struct run_holder *h, uint8_t tag, const void *request)
{
    struct rng beat;
    rng_init(&beat, r->scenario->seed ^ run_now(r) / BEAT_US);
    buf_clear(&r->request);
    int err = pb_pack(request, &r->request);
    ASSERT(err == OK);
    h->tag = tag;
    h->sent_us = fastest_us(r);
    h->sent_well_us = run_well_us(r);
    h->wake_us = run_now(r) + r->scenario->timeout_us + PATIENCE_US;
    run_count(r, COUNT_CALLS);
    r->world->ops->call(r->world, &(struct run_call){.client = RUN_HOLDERS_FIRST + h->number,
                                                     .node = run_any_node(r, &beat),
                                                     .bound = true,
                                                     .writes = request_is_command(tag),
                                                     .current = true,
                                                     .caller = run_root(r),
                                                     .tag = tag,
                                                     .request = buf_bytes(&r->request),
                                                     .timeout_us = r->scenario->timeout_us});
}

static void attach(struct run *r, struct run_holder *h, uint32_t k)
{
    char text[STORED_KEY_SIZE];
    h->key = (struct run_key){KEY_LEASED, h->number * HOLDER_KEYS + k};
    h->put = ++r->value_number;
    struct bytes key = run_stored_key(r, text, h->key);
    struct bytes value = run_value_text(r, &r->values[0], h->key, h->put);
    const struct ledger_request put = {.key = run_ledger_key(r, h->key), .lease = h->lease.id};
    ledger_send_put(r->ledger.checker, h->put, &put);
    call(r, h, TAG_TXN,
         API_TXN(API_IF(API_COMPARE(key, MOD, EQUAL, h->mods[k])),
                 API_THEN(API_OP(API_PUT(key, value, .lease = h->lease.id))),
                 API_ELSE(API_OP(API_RANGE(key)))));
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
        attach(r, h, (uint32_t) rng_below(&h->rng, HOLDER_KEYS));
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

static void act_unmanaged(struct run *r, struct run_holder *h)
{
    const struct run_lease *l = &h->lease;
    h->done = r->stopping && l->id == 0;
    if (h->done) {
        h->wake_us = UINT64_MAX;
    } else if (!r->stopping && run_now(r) < h->rest_us) {
        h->wake_us = u64_min(h->rest_us, run_now(r) + SECOND_US / 20);
    } else if (l->id == 0) {
        call(r, h, TAG_LEASE_GRANT, API_GRANT(0, TTL_MAX));
    } else if (r->stopping || l->attached[HOLDER_KEYS - 1] != 0) {
        call(r, h, TAG_LEASE_REVOKE, API_REVOKE(l->id));
    } else {
        attach(r, h, l->attached[0] == 0 ? 0 : 1);
    }
}

void run_holder_turn(struct run *r, struct run_holder *h)
{
    h->overdue = r->phase == PHASE_DRAIN && run_now(r) > r->well_us + run_leases_bound_us(r);
    if (h->tag != 0) {
        r->world->ops->cancel(r->world, RUN_HOLDERS_FIRST + h->number);
        run_holder_answered(r, h, &(struct run_answer){.err = ERR_TIMEOUT});
    } else if (r->world->unmanaged) {
        act_unmanaged(r, h);
    } else if (!r->stopping) {
        act(r, h);
    } else if (r->phase != PHASE_DRAIN || h->done) {
        h->wake_us = run_now(r) + SECOND_US / 4;
    } else if (h->none_listed) {
        call(r, h, TAG_RANGE, API_RANGE("e", API_TO("f")));
    } else {
        call(r, h, TAG_LEASE_LIST, API_NEW(LeaseLeasesRequest, lease_leases_request));
    }
}

/*
 * lease.c - the leases as a part of the state: their requests and their keys.
 */

#include "kv/state/lease/lease.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/state/auth/auth_internal.h"
#include "kv/state/lease/key_listing.h"
#include "kv/state/lease/lease_internal.h"
#include "kv/state/mvcc/mvcc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    AGES_HEARD_SIZE_MAX = 16 * 1024,
    LEASE_UNITS = 4, /* of work, to renew or remove a lease */
};

uint64_t leases_count(const struct state *s)
{
    return map_size(&s->leases->by_id);
}

int64_t leases_ttl(const struct state *s, int64_t id)
{
    const struct lease *lease = lease_find(s->leases, id);
    return lease == NULL ? 0 : lease->ttl;
}

uint64_t leases_expiries(const struct state *s)
{
    return s->leases->expiries;
}

/* Protobuf merges two messages in a row, and the later field wins: a client cannot set terms. */
struct blob *lease_grant_new(struct bytes request, struct lease_terms terms)
{
    Api__LeaseGrantRequest tail = API__LEASE_GRANT_REQUEST__INIT;
    tail.ttl_min = terms.ttl_min;
    tail.leases_max = terms.leases_max;
    tail.id_seed = terms.id_seed;
    size_t size = request.size + protobuf_c_message_get_packed_size(&tail.base);
    struct blob *payload = blob_resize(blob_copy(request), size);
    (void) protobuf_c_message_pack(&tail.base, payload->data + request.size);
    return payload;
}

struct blob *lease_renew_new(int64_t *ids, uint32_t count)
{
    Api__LeaseBatch batch = API__LEASE_BATCH__INIT;
    batch.ids = ids;
    batch.n_ids = count;
    return pb_blob(&batch.base);
}

struct lease *lease_add(struct leases *t, int64_t id)
{
    struct lease *lease = xcalloc(1, sizeof *lease);
    lease->id = id;
    lease->serial = ++t->serial;
    list_push_back(&t->all, &lease->all);
    int err = map_put(&t->by_id, (uint64_t) id, lease);
    ASSERT(err == OK);
    return lease;
}

/* ---- listings ---- */

/* The lease that the listing comes to next; NULL: it is at its end. */
static const struct lease *listing_next(const struct listing *l)
{
    const struct lease *lease = l->next == NULL ? NULL : list_entry(l->next, struct lease, all);
    return lease != NULL && lease->serial <= l->last ? lease : NULL;
}

bool leases_list_next(struct leases *t, struct result *res)
{
    const struct lease *lease = listing_next(&res->listing);
    if (lease != NULL) {
        res->listing.next = list_next(&t->all, &lease->all);
        result_offer_lease(res, lease);
    }
    return lease != NULL;
}

/* K1: the lease was there when these listings began, so they get it before it goes. */
static void listings_tell(struct leases *t, const struct lease *lease)
{
    LIST_FOR_EACH(&t->listings, node) {
        struct result *res = list_entry(node, struct result, listing.node);
        const struct lease *next = listing_next(&res->listing);
        if (next != NULL && next->serial <= lease->serial && lease->serial <= res->listing.last) {
            result_offer_lease(res, lease);
        }
        if (res->listing.next == &lease->all) {
            res->listing.next = list_next(&t->all, &lease->all);
        }
    }
}

/* ---- keys ---- */

void lease_attach(struct state *s, int64_t id, struct bytes key)
{
    if (id != 0) {
        struct lease *lease = lease_find(s->leases, id);
        lease_keys_add(&lease->keys, key);
        key_listings_tell(s, id, key);
        s->leases->keys_count++;
        s->leases->peak_count = u64_max(s->leases->peak_count, lease->keys.count);
        s->leases->peak_bytes = u64_max(s->leases->peak_bytes, lease->keys.bytes);
        lease->writer = lease->writer == auth_writer(s) ? lease->writer : 0;
    }
}

void lease_detach(struct state *s, int64_t id, struct bytes key)
{
    if (id != 0) {
        lease_keys_remove(&lease_find(s->leases, id)->keys, key);
        key_listings_tell(s, id, key);
        s->leases->keys_count--;
    }
}

/* ---- commands ---- */

/* Gives the lease the newest renewal number. */
static void lease_renew(struct state *s, struct lease *lease)
{
    lease->renewal = s->leases->renewal;
    lease_timer_restart(s->leases, lease);
    state_mix(s, (uint64_t) lease->id);
    state_mix(s, (uint64_t) lease->ttl);
    state_mix(s, lease->renewal);
}

/* Deletes its keys in key order, in a revision of their own, and then the lease. If the step is
 * used up first, it pauses the command, which calls it again for the same lease. */
static void lease_remove(struct run *command, struct lease *lease)
{
    struct state *s = command->state;
    struct lease_removal *removal = &s->leases->removal;
    if (removal->lease == NULL) {
        removal->lease = lease;
        removal->run = (struct run){.state = s, .next = {state_revision(s) + 1, 0}};
    }
    ASSERT(removal->lease == lease);
    while (lease->keys.count > 0) {
        if (task_budget(&s->task) == 0) {
            mvcc_pause(&removal->run);
            command->paused = true;
            return;
        }
        (void) mvcc_delete_key(&removal->run, lease_keys_from(&lease->keys, bytes_of(NULL, 0)));
        s->counts.deletes++;
    }
    removal->lease = NULL;
    s->task.work += LEASE_UNITS;
    state_mix(s, (uint64_t) lease->id);
    listings_tell(s->leases, lease);
    list_remove(&lease->all);
    lease_timer_stop(s->leases, lease);
    (void) map_remove(&s->leases->by_id, (uint64_t) lease->id);
    lease_row_delete(s->leases, lease->id);
    free(lease);
    s->counts.revoked++;
}

static int check_grant(struct request *request, uint32_t txn_ops_max)
{
    (void) txn_ops_max;
    const Api__LeaseGrantRequest *r = (const Api__LeaseGrantRequest *) request->message;
    return r->ttl > LEASE_TTL_MAX ? ERR_LEASE_TTL : OK;
}

static int plan_grant(struct state *s, const ProtobufCMessage *message, bool in_txn)
{
    (void) in_txn;
    const Api__LeaseGrantRequest *r = (const Api__LeaseGrantRequest *) message;
    if (lease_find(s->leases, r->id) != NULL) {
        return ERR_LEASE_EXISTS;
    }
    return r->leases_max != 0 && leases_count(s) >= r->leases_max ? ERR_LIMIT : OK;
}

static ProtobufCMessage *apply_grant(struct run *run, const ProtobufCMessage *message)
{
    const Api__LeaseGrantRequest *r = (const Api__LeaseGrantRequest *) message;
    struct leases *t = run->state->leases;
    t->renewal++;
    int64_t id = r->id;
    for (uint64_t seed = r->id_seed; id == 0 || lease_find(t, id) != NULL; seed++) {
        id = (int64_t) (hash64_mix(seed, t->renewal) >> 1);
    }
    struct lease *lease = lease_add(t, id);
    int64_t ttl_min = (int64_t) u64_max(r->ttl_min, 1);
    lease->ttl = r->ttl > ttl_min ? r->ttl : ttl_min;
    lease_renew(run->state, lease);
    lease_row_put(t, lease);
    run->state->counts.granted++;
    Api__LeaseGrantResponse *response = run_response(run, &api__lease_grant_response__descriptor);
    if (response == NULL) {
        return NULL;
    }
    response->id = id;
    response->ttl = lease->ttl;
    return &response->base;
}

static int plan_revoke(struct state *s, const ProtobufCMessage *message, bool in_txn)
{
    (void) in_txn;
    const Api__LeaseRevokeRequest *r = (const Api__LeaseRevokeRequest *) message;
    return lease_find(s->leases, r->id) == NULL ? ERR_LEASE_NOT_FOUND : OK;
}

static ProtobufCMessage *apply_revoke(struct run *run, const ProtobufCMessage *message)
{
    const Api__LeaseRevokeRequest *r = (const Api__LeaseRevokeRequest *) message;
    lease_remove(run, lease_find(run->state->leases, r->id));
    return run->paused ? NULL : run_response(run, &api__lease_revoke_response__descriptor);
}

static ProtobufCMessage *apply_renew(struct run *run, const ProtobufCMessage *message)
{
    const Api__LeaseBatch *r = (const Api__LeaseBatch *) message;
    struct leases *t = run->state->leases;
    size_t count = 0;
    int64_t *ids = xcalloc(r->n_ids, sizeof *ids);
    for (size_t i = 0; i < r->n_ids; i++) {
        ids[count] = r->ids[i];
        count += auth_check_lease(run->state, run->state->caller, r->ids[i]) == OK;
    }
    if (count > 0) {
        t->renewal++;
        for (size_t i = 0; i < count; i++) {
            struct lease *lease = lease_find(t, ids[i]);
            if (lease != NULL) {
                lease_renew(run->state, lease);
                run->state->counts.renewed++;
            }
        }
        lease_journal_add(t, ids, count);
    }
    free(ids);
    run->state->task.work += LEASE_UNITS * r->n_ids;
    return run_response(run, &api__lease_batch_response__descriptor);
}

static ProtobufCMessage *apply_expire(struct run *run, const ProtobufCMessage *message)
{
    const Api__LeaseBatch *r = (const Api__LeaseBatch *) message;
    struct leases *t = run->state->leases;
    for (size_t i = t->removal.done; i < r->n_ids; i++) {
        struct lease *lease = lease_find(t, r->ids[i]);
        /* K6: the proposer's timer says nothing about a renewal that it had not seen. */
        if (lease != NULL && lease->renewal <= r->renewal) {
            lease_remove(run, lease);
            if (run->paused) {
                t->removal.done = i;
                return NULL;
            }
            run->state->counts.expired++;
        }
    }
    t->removal.done = 0;
    t->expiries++;
    return run_response(run, &api__lease_batch_response__descriptor);
}

/* ---- reads ---- */

static ProtobufCMessage *read_ttl(struct run *run, const ProtobufCMessage *message)
{
    const Api__LeaseTimeToLiveRequest *r = (const Api__LeaseTimeToLiveRequest *) message;
    const struct lease *lease = lease_find(run->state->leases, r->id);
    Api__LeaseTimeToLiveResponse *response =
        run_response(run, &api__lease_time_to_live_response__descriptor);
    if (response == NULL) {
        return NULL;
    }
    response->id = r->id;
    response->ttl = -1;
    if (lease == NULL) {
        return &response->base;
    }
    int64_t left_us = lease->ttl * LEASE_SECOND_US - lease_age_us(run->state->leases, lease);
    response->ttl = left_us > 0 ? (left_us - 1) / LEASE_SECOND_US : 0;
    response->grantedttl = lease->ttl;
    if (r->keys && lease->keys.count > 0) {
        struct span *span = result_span(run->res, &response->base, run->next);
        key_listing_begin(run->state, run->res, span, lease);
    }
    return &response->base;
}

static ProtobufCMessage *read_list(struct run *run, const ProtobufCMessage *message)
{
    (void) message;
    Api__LeaseLeasesResponse *response = run_response(run, &api__lease_leases_response__descriptor);
    if (response == NULL) {
        return NULL;
    }
    struct leases *t = run->state->leases;
    struct span *span = result_span(run->res, &response->base, (struct revision){INT64_MAX, 0});
    span->source = SOURCE_LEASES;
    span->found = leases_count(run->state);
    span->shape.target = TARGET_MOD; /* stands for their end: etcd's order */
    span->keys_only = true;
    run->res->listing = (struct listing){.next = list_first(&t->all), .last = t->serial};
    list_push_back(&t->listings, &run->res->listing.node);
    return &response->base;
}

/* ---- the part ---- */

static void leases_open(struct state *s)
{
    struct leases *t = xcalloc(1, sizeof *t);
    map_init(&t->by_id, SIZE_MAX / 64); /* bounded by the terms of the grants */
    list_init(&t->all);
    list_init(&t->listings);
    list_init(&t->journal);
    list_init(&t->timed);
    list_init(&t->fresh);
    list_init(&t->due);
    t->correcting = &t->timed.head;
    timer_wheel_init(&t->wheel);
    t->resumed_us = INT64_MAX;
    buf_init(&t->ages_heard, AGES_HEARD_SIZE_MAX);
    s->leases = t;
}

static bool leases_shed(struct state *s, uint64_t units)
{
    struct leases *t = s->leases;
    for (; units > 0 && !list_empty(&t->all); units--) {
        struct lease *lease = list_entry(list_first(&t->all), struct lease, all);
        if (lease->keys.count > 0) {
            lease_keys_shed(&lease->keys);
        } else {
            (void) list_pop_front(&t->all);
            free(lease);
        }
    }
    for (; units > 0 && !list_empty(&t->journal); units--) {
        free(list_pop_front(&t->journal));
    }
    return units > 0;
}

static void leases_close(struct state *s)
{
    struct leases *t = s->leases;
    while (list_pop_front(&t->listings) != NULL) { /* results are their holders' */
    }
    (void) leases_shed(s, UINT64_MAX);
    map_release(&t->by_id);
    rows_release(&t->unwritten);
    buf_release(&t->ages_heard);
    free(t);
}

static const struct request_type requests[] = {
    {TAG_LEASE_GRANT, false, &api__lease_grant_request__descriptor,
     &api__lease_grant_response__descriptor, check_grant, plan_grant, apply_grant},
    {TAG_LEASE_REVOKE, false, &api__lease_revoke_request__descriptor,
     &api__lease_revoke_response__descriptor, NULL, plan_revoke, apply_revoke},
    {TAG_LEASE_TTL, true, &api__lease_time_to_live_request__descriptor,
     &api__lease_time_to_live_response__descriptor, NULL, NULL, read_ttl},
    {TAG_LEASE_LIST, true, &api__lease_leases_request__descriptor,
     &api__lease_leases_response__descriptor, NULL, NULL, read_list},
    {TAG_LEASE_RENEW, false, &api__lease_batch__descriptor, &api__lease_batch_response__descriptor,
     NULL, NULL, apply_renew},
    {TAG_LEASE_EXPIRE, false, &api__lease_batch__descriptor, &api__lease_batch_response__descriptor,
     NULL, NULL, apply_expire},
};

const struct part leases_part = {
    .letter = ROW_LEASE,
    .requests = requests,
    .requests_count = ARRAY_SIZE(requests),
    .open = leases_open,
    .shed = leases_shed,
    .close = leases_close,
    .restore = leases_restore,
    .restore_done = leases_restore_done,
    .pending = leases_pending,
    .rows = leases_rows,
};

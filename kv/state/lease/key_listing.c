/*
 * key_listing.c - see key_listing.h.
 */
#include "kv/state/lease/key_listing.h"

#include "base/assert.h"
#include "base/mem.h"
#include "kv/state/lease/lease_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    KEY_UNITS = 4, /* This is the work to find and copy a key, beside one unit for UNIT_BYTES. */
    UNIT_BYTES = 64,
    KEY_WIRE = 10,     /* A key counts this much for the size of an answer, beside its own bytes. */
    CHANGE_BYTES = 48, /* A key takes this much memory among the changes. */
    CHUNK_MAX = 64 * 1024,
};

void key_listing_begin(struct state *s, struct result *res, struct span *span,
                       const struct lease *lease)
{
    const struct lease_keys *keys = &lease->keys;
    Api__LeaseTimeToLiveResponse *response = (Api__LeaseTimeToLiveResponse *) span->response;
    span->source = SOURCE_LEASE_KEYS;
    span->shape.lease = lease->id;
    span->found = keys->count;
    res->pub.size = keys->bytes + (size_t) keys->count * KEY_WIRE;
    res->listing.keys = arena_alloc(&res->arena, sizeof *res->listing.keys);
    *res->listing.keys = (struct key_listing) {0};
    list_push_back(&s->leases->listings, &res->listing.node);
    response->keys = arena_alloc(&res->arena, keys->count * sizeof *response->keys);
    arena_widen(&res->arena, u64_min(res->pub.size, CHUNK_MAX));
}

bool key_listing_step(const struct state *s, struct result *res, uint64_t until)
{
    const struct span *span = &res->spans[0];
    Api__LeaseTimeToLiveResponse *response = (Api__LeaseTimeToLiveResponse *) span->response;
    struct key_listing *l = res->listing.keys;
    const struct lease *lease = lease_find(s->leases, span->shape.lease);
    struct bytes batch[LEASE_KEYS_BATCH];
    const uint32_t count = lease == NULL ? 0 : lease_keys_after(&lease->keys, l->cursor, batch);
    uint32_t at = 0;
    while (at < LEASE_KEYS_BATCH && response->n_keys < span->found && res->pub.work < until) {
        const struct bytes change = lease_keys_from(&l->changes, bytes_of(NULL, 0));
        const bool in_lease =
            at < count && (bytes_empty(change) || bytes_compare(batch[at], change) <= 0);
        l->cursor = in_lease ? batch[at] : change;
        ASSERT(!bytes_empty(l->cursor));
        const bool changed = l->cursor.data == change.data;
        if (in_lease) {
            at++;
        }
        if (changed) {
            lease_keys_shed(&l->changes);
        }
        if (in_lease != changed) {
            const struct bytes key = arena_copy(&res->arena, l->cursor);
            response->keys[response->n_keys++] = PB_DATA(key);
        }
        res->pub.work += KEY_UNITS + l->cursor.size / UNIT_BYTES;
    }
    res->held = (size_t) l->changes.count * CHANGE_BYTES;
    return response->n_keys < span->found;
}

void key_listings_tell(struct state *s, int64_t lease, struct bytes key)
{
    LIST_FOR_EACH(&s->leases->listings, node) {
        const struct result *res = list_entry(node, struct result, listing.node);
        struct key_listing *l = res->listing.keys;
        if (res->spans[0].shape.lease != lease || bytes_compare(key, l->cursor) <= 0) {
            continue;
        }
        if (bytes_equal(lease_keys_from(&l->changes, key), key)) {
            lease_keys_remove(&l->changes, key);
        } else {
            lease_keys_add(&l->changes, key);
        }
        s->task.work += KEY_UNITS + key.size / UNIT_BYTES;
    }
}

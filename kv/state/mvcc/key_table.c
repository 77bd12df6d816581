/*
 * key_table.c - see key_table.h.
 */
#include "kv/state/mvcc/key_table.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/secret.h"
#include "base/map.h"
#include "base/mem.h"
#include "kv/state/lease/lease_internal.h"
#include "kv/state/mvcc/mvcc.h"

enum { ARENA_CHUNK = 64 * 1024 };

/* The numbers of a deleted key are 0. */
struct key_entry {
    int64_t create;
    int64_t lease;
    uint64_t version : 48; /* The index keeps this many bits, too. */
    uint32_t size;
    uint8_t key[];
};

struct key_table {
    struct map by_hash; /* A key whose hash is taken by another has the next free number. */
    struct arena entries;
    uint64_t live;
};

struct state *state_new_for_check(uint32_t sessions_max)
{
    struct state *s = state_new(&(struct state_options) {.sessions_max = sessions_max});
    struct key_table *t = xcalloc(1, sizeof *t);
    map_init(&t->by_hash, SIZE_MAX / 64);
    arena_init(&t->entries, ARENA_CHUNK, SIZE_MAX);
    s->mvcc->key_table = t;
    return s;
}

void key_table_free(struct key_table *t)
{
    if (t != NULL) {
        map_release(&t->by_hash);
        arena_release(&t->entries);
        free(t);
    }
}

/* Returns the key's entry. A new key gets that of a deleted one. */
static struct key_entry *entry_of(struct key_table *t, struct bytes key)
{
    uint64_t hash = secret_hash(key);
    struct key_entry *e;
    for (; (e = map_get(&t->by_hash, hash)) != NULL; hash++) {
        if (bytes_equal(bytes_of(e->key, e->size), key)) {
            return e;
        }
    }
    e = arena_alloc(&t->entries, sizeof *e + key.size);
    *e = (struct key_entry) {.size = (uint32_t) key.size};
    memcpy(e->key, key.data, key.size);
    const int err = map_put(&t->by_hash, hash, e);
    ASSERT(err == OK);
    return e;
}

void key_table_restore(struct key_table *t, struct bytes key, const struct index_state *state,
                       struct index_old *ret_old)
{
    struct key_entry *e = entry_of(t, key);
    *ret_old = (struct index_old) {.live = e->create > 0,
                                   .create = e->create,
                                   .version = (int64_t) e->version,
                                   .lease = e->lease};
    t->live += state->create > 0 ? 1 : 0;
    t->live -= ret_old->live ? 1 : 0;
    e->create = state->create;
    e->version = (uint64_t) state->version & ((UINT64_C(1) << 48) - 1);
    e->lease = state->lease;
}

uint64_t key_table_live(const struct key_table *t)
{
    return t->live;
}

bool key_table_leases_exist(const struct state *s)
{
    const struct map *by_hash = &s->mvcc->key_table->by_hash;
    void *value = NULL;
    for (size_t cursor = 0;
         s->mvcc->restore_leased > 0 && map_next(by_hash, &cursor, NULL, &value);) {
        const struct key_entry *e = value;
        if (e->lease != 0 && lease_find(s->leases, e->lease) == NULL) {
            return false;
        }
    }
    return true;
}

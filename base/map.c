/*
 * map.c - the hash map from uint64_t to pointers.
 *
 * An entry lives at or after its home slot, with no empty slot between. At most three quarters of
 * the slots are in use, so a probe always meets an empty one.
 *
 * A large table is resized in steps. Until the old table is empty, each change moves a few of its
 * entries to the new one, and a search looks in both.
 */

#include "base/map.h"

#include <stdint.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash/secret.h"
#include "base/mem.h"

struct map_slot {
    uint64_t key;
    void *value; /* NULL marks an empty slot */
};

/* The allocation that map.slots points into. */
struct map_table {
    struct map_table *old; /* the table that is being emptied into this one, or NULL */
    size_t slot_count;
    size_t moved; /* of an old table: the slots before this one have been emptied */
    struct map_slot slots[];
};

/* Slots of the old table that one change empties. The next resize is at least slot_count / 32
 * changes away, so the old table is gone by then. */
#define MAP_MOVE_SLOTS ((size_t) 256)
#define MAP_SLOTS_MIN ((size_t) 16)
#define MAP_SLOTS_KEEP ((size_t) 256) /* a larger table shrinks when it is nearly empty */

/* Spreads keys that are small or in sequence over all bits, since the home slot uses the low ones
 * (the finalizer of splitmix64). Without the secret, anybody could run it backwards. */
static size_t map_home(uint64_t key, size_t slot_count)
{
    key ^= process_secret;
    key = (key ^ (key >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    key = (key ^ (key >> 27)) * UINT64_C(0x94d049bb133111eb);
    key ^= key >> 31;
    return (size_t) (key & (slot_count - 1));
}

void map_init(struct map *m, size_t capacity_max)
{
    ASSERT(capacity_max <= SIZE_MAX / sizeof(struct map_slot) / 4);
    m->slots = NULL;
    m->slot_count = 0;
    m->size = 0;
    m->capacity_max = capacity_max;
}

static struct map_table *map_table(const struct map *m)
{
    return container_of(m->slots, struct map_table, slots);
}

void map_release(struct map *m)
{
    if (m->slots != NULL) {
        free(map_table(m)->old);
        free(map_table(m));
    }
    map_init(m, m->capacity_max);
}

/* The slot that holds `key`, or the empty one where it belongs. There are slots. */
static inline struct map_slot *map_probe(struct map_slot *slots, size_t slot_count, uint64_t key)
{
    size_t i = map_home(key, slot_count);
    while (slots[i].value != NULL && slots[i].key != key) {
        i = (i + 1) & (slot_count - 1);
    }
    return &slots[i];
}

/* Empties a slot, and moves back the entries that have probed past it. */
static void slot_clear(struct map_table *t, struct map_slot *slot)
{
    size_t mask = t->slot_count - 1;
    size_t hole = (size_t) (slot - t->slots);
    for (size_t i = (hole + 1) & mask; t->slots[i].value != NULL; i = (i + 1) & mask) {
        /* An entry may move back into the hole unless its home lies after the hole: compare how far
         * each is from the home, going round the end of the table. */
        size_t home = map_home(t->slots[i].key, t->slot_count);
        if (((i - home) & mask) >= ((i - hole) & mask)) {
            t->slots[hole] = t->slots[i];
            hole = i;
        }
    }
    t->slots[hole] = (struct map_slot){0};
}

/* Moves some entries of the old table. It stops only at an empty slot, so the entries that stay
 * still have no empty slot between them and their homes. */
static void map_move(struct map_table *t)
{
    struct map_table *old = t->old;
    size_t i = old->moved;
    for (; i < old->slot_count && (i < old->moved + MAP_MOVE_SLOTS || old->slots[i].value != NULL);
         i++) {
        if (old->slots[i].value != NULL) {
            *map_probe(t->slots, t->slot_count, old->slots[i].key) = old->slots[i];
            old->slots[i].value = NULL;
        }
    }
    old->moved = i;
    if (i == old->slot_count) {
        free(old);
        t->old = NULL;
    }
}

static void map_resize(struct map *m, size_t slot_count)
{
    struct map_table *t = xcalloc(1, sizeof *t + slot_count * sizeof t->slots[0]);
    t->slot_count = slot_count;
    if (m->slots != NULL) {
        t->old = map_table(m);
        ASSERT(t->old->old == NULL);
        map_move(t);
    }
    m->slots = t->slots;
    m->slot_count = slot_count;
}

/* The slot of the old table that holds `key`, or NULL. There are slots. */
static inline struct map_slot *map_find_old(const struct map *m, uint64_t key)
{
    struct map_table *old = map_table(m)->old;
    struct map_slot *slot = old == NULL ? NULL : map_probe(old->slots, old->slot_count, key);
    return slot != NULL && slot->value != NULL ? slot : NULL;
}

int map_put(struct map *m, uint64_t key, void *value)
{
    ASSERT(value != NULL);
    struct map_slot *slot = m->slots == NULL ? NULL : map_probe(m->slots, m->slot_count, key);
    if (slot != NULL && (slot->value != NULL || map_find_old(m, key) != NULL)) {
        return ERR_EXISTS;
    }
    if (m->size >= m->capacity_max) {
        return ERR_LIMIT;
    }
    if (slot == NULL || m->size + 1 > m->slot_count / 4 * 3) {
        map_resize(m, m->slot_count == 0 ? MAP_SLOTS_MIN : m->slot_count * 2);
        slot = map_probe(m->slots, m->slot_count, key);
    }
    ASSERT(slot->value == NULL);
    slot->key = key;
    slot->value = value;
    m->size++;
    if (map_table(m)->old != NULL) {
        map_move(map_table(m));
    }
    return OK;
}

void *map_get(const struct map *m, uint64_t key)
{
    if (m->size == 0) {
        return NULL;
    }
    const struct map_slot *slot = map_probe(m->slots, m->slot_count, key);
    slot = slot->value != NULL ? slot : map_find_old(m, key);
    return slot == NULL ? NULL : slot->value;
}

void *map_remove(struct map *m, uint64_t key)
{
    if (m->size == 0) {
        return NULL;
    }
    struct map_table *t = map_table(m);
    struct map_slot *slot = map_probe(m->slots, m->slot_count, key);
    bool in_old = slot->value == NULL;
    slot = in_old ? map_find_old(m, key) : slot;
    if (slot == NULL) {
        return NULL;
    }
    void *value = slot->value;
    slot_clear(in_old ? t->old : t, slot);
    m->size--;
    if (t->old != NULL) {
        map_move(t);
    } else if (m->slot_count > MAP_SLOTS_KEEP && m->size < m->slot_count / 16) {
        map_resize(m, m->slot_count / 2);
    }
    return value;
}

size_t map_size(const struct map *m)
{
    return m->size;
}

bool map_next(const struct map *m, size_t *cursor, uint64_t *ret_key, void **ret_value)
{
    const struct map_table *old = m->slots == NULL ? NULL : map_table(m)->old;
    const size_t end = m->slot_count + (old == NULL ? 0 : old->slot_count);
    for (size_t i = *cursor; i < end; i++) {
        const struct map_slot *slot =
            i < m->slot_count ? &m->slots[i] : &old->slots[i - m->slot_count];
        if (slot->value != NULL) {
            if (ret_key != NULL) {
                *ret_key = slot->key;
            }
            if (ret_value != NULL) {
                *ret_value = slot->value;
            }
            *cursor = i + 1;
            return true;
        }
    }
    *cursor = end;
    return false;
}

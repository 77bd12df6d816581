/*
 * explore_intern.c - equal byte strings get equal numbers. Open addressing; the table doubles at
 * two thirds.
 */
#include "lab/explore/explore_intern.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/mem.h"

enum { TABLE_MIN = 1024, ROOM_MIN = 65536 };

#define HIGH (~UINT64_C(0xffffffff))

void *row_grow(void *at, uint64_t count, size_t size)
{
    bool full = (count & (count - 1)) == 0; /* there is room up to the next power of two */
    return full ? xrealloc(at, u64_max(2 * count, 1) * size) : at;
}

void intern_init(struct intern *t)
{
    *t = (struct intern){.mask = TABLE_MIN - 1, .room = ROOM_MIN};
    t->bytes = xmalloc(t->room); /* so that no bytes, too, are somewhere */
    t->table = xcalloc(TABLE_MIN, sizeof *t->table);
}

void intern_release(struct intern *t)
{
    free(t->items);
    free(t->bytes);
    free(t->table);
}

static void place(struct intern *t, uint32_t number)
{
    uint64_t at = t->items[number].hash & t->mask;
    while (t->table[at] != 0) {
        at = (at + 1) & t->mask;
    }
    t->table[at] = (t->items[number].hash & HIGH) | (number + 1);
}

static void add(struct intern *t, struct bytes bytes, uint64_t hash)
{
    uint64_t size = (bytes.size + 7) / 8 * 8;
    if (t->used + size > t->room) {
        t->room = u64_max(t->room * 2, t->used + size);
        t->bytes = xrealloc(t->bytes, t->room);
    }
    if (bytes.size > 0) {
        memcpy(t->bytes + t->used, bytes.data, bytes.size);
    }
    t->items = row_grow(t->items, t->count, sizeof *t->items);
    t->items[t->count++] = (struct intern_item){hash, t->used, (uint32_t) bytes.size};
    t->used += size;
    if ((uint64_t) t->count * 3 <= t->mask * 2) {
        place(t, t->count - 1);
        return;
    }
    free(t->table);
    t->mask = t->mask * 2 + 1;
    t->table = xcalloc(t->mask + 1, sizeof *t->table);
    for (uint32_t i = 0; i < t->count; i++) {
        place(t, i);
    }
}

uint32_t intern_put(struct intern *t, struct bytes bytes, bool *ret_fresh)
{
    uint64_t hash = hash64_bytes(0, bytes);
    bool found = false;
    uint32_t number = t->count;
    for (uint64_t at = hash & t->mask; t->table[at] != 0 && !found; at = (at + 1) & t->mask) {
        if (((t->table[at] ^ hash) & HIGH) == 0) {
            const struct intern_item *item = &t->items[(uint32_t) t->table[at] - 1];
            found = bytes_equal(bytes, bytes_of(t->bytes + item->offset, item->size));
            number = found ? (uint32_t) t->table[at] - 1 : number;
        }
    }
    if (!found) {
        add(t, bytes, hash);
    }
    if (ret_fresh != NULL) {
        *ret_fresh = !found;
    }
    return number;
}

struct bytes intern_get(const struct intern *t, uint32_t number)
{
    ASSERT(number < t->count);
    return bytes_of(t->bytes + t->items[number].offset, t->items[number].size);
}

uint64_t intern_hash(const struct intern *t, uint32_t number)
{
    ASSERT(number < t->count);
    return t->items[number].hash;
}

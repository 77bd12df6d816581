/*
 * chunk_ring.c - see chunk_ring.h.
 */
#include "kv/replica/storage/chunk_ring.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

static bool in_range(const struct chunk_ring *ring, uint64_t number)
{
    return number >= ring->first && number - ring->first < CHUNK_RING_SIZE;
}

void chunk_ring_release(struct chunk_ring *ring)
{
    for (uint32_t i = 0; ring->slots != NULL && i < CHUNK_RING_SIZE; i++) {
        message_free(ring->slots[i]);
    }
    free((void *) ring->slots);
    *ring = (struct chunk_ring) {0};
}

void chunk_ring_put(struct chunk_ring *ring, uint64_t number, const struct message *chunk)
{
    if (!in_range(ring, number) || chunk_ring_get(ring, number) != NULL) {
        return;
    }
    if (ring->slots == NULL) {
        ring->slots = (struct message **) xcalloc(CHUNK_RING_SIZE, sizeof *ring->slots);
    }
    ring->slots[number % CHUNK_RING_SIZE] = message_copy(chunk);
    ring->bytes += chunk->bytes;
}

const struct message *chunk_ring_get(const struct chunk_ring *ring, uint64_t number)
{
    bool held = ring->slots != NULL && in_range(ring, number);
    return held ? ring->slots[number % CHUNK_RING_SIZE] : NULL;
}

void chunk_ring_pop(struct chunk_ring *ring)
{
    ASSERT(chunk_ring_get(ring, ring->first) != NULL);
    struct message **slot = &ring->slots[ring->first++ % CHUNK_RING_SIZE];
    ring->bytes -= (*slot)->bytes;
    message_free(*slot);
    *slot = NULL;
}

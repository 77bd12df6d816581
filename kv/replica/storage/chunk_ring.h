/*
 * chunk_ring.h - the chunks of a snapshot that one end of a transfer holds, by their numbers.
 *
 * The sender keeps each chunk until the receiver has written it, in case it is lost. The receiver
 * keeps each chunk until its disk is ready for it and all earlier chunks have arrived.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_CHUNK_RING_H
#define SYNOD_KV_REPLICA_STORAGE_CHUNK_RING_H

#include <stdint.h>

#include "consensus/message.h"

enum { CHUNK_RING_SIZE = 256 };

/* A ring that is all zero is empty and begins at chunk 0. The struct may be moved. */
struct chunk_ring {
    struct message **slots; /* NULL until the first chunk is put */
    uint64_t first;         /* the lowest number that the ring can hold */
    uint64_t bytes;         /* the payload of all chunks that it holds */
};

/* Frees all chunks and leaves the ring all zero. */
void chunk_ring_release(struct chunk_ring *ring);

/* Stores a copy of a chunk under this number. Does nothing if the ring has that chunk already, or
 * if the number is not among the CHUNK_RING_SIZE numbers from `first` on. */
void chunk_ring_put(struct chunk_ring *ring, uint64_t number, const struct message *chunk);

/* Returns the chunk with this number, or NULL. The ring still owns it. */
const struct message *chunk_ring_get(const struct chunk_ring *ring, uint64_t number);

/* Frees the chunk with the number `first`, which must be there, and advances `first`. */
void chunk_ring_pop(struct chunk_ring *ring);

#endif

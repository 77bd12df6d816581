/*
 * store_fetch.h - reading many rows of a store in one call, so that the store can overlap its disk
 * reads and share its lookups. The rows need not all be from the same moment.
 */
#ifndef SYNOD_KV_DISK_STORE_FETCH_H
#define SYNOD_KV_DISK_STORE_FETCH_H

#include "base/blob.h"
#include "kv/disk/store.h"

enum { STORE_FETCH_BYTES = 1 << 20 }; /* Optional rows are read only up to this many bytes. */

struct store_key {
    struct bytes bytes;
    bool follows; /* This is a hint that no row lies between the previous key and this one. */
    bool distant; /* This is a hint that many rows do. */
};

/* Set the first six fields, and leave the others zero. */
struct store_fetch {
    const struct store_key *keys;
    struct blob **rows; /* They are NULL at first, and stay so for keys that have no row. */
    uint32_t count;
    uint32_t optional; /* The store may leave out this many keys at the end. */
    /* If this is not NULL, value files stay unread, and it makes their rows from the heads. */
    struct blob *(*from_head)(struct bytes key, struct bytes head);
    /* If this is not NULL, it grows with each read. Other threads may only read it. */
    _Atomic uint32_t *steps;

    uint32_t done; /* This many keys are answered. After an error, the next one has caused it. */
    uint64_t bytes;
    /* A store that will replace some rows sets this. It returns the size that a row will have. */
    size_t (*final_size)(struct bytes key, struct bytes row);
};

/* Fills the first `done` rows, which the caller owns even after an error.
 * Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int store_fetch(struct store *s, struct store_fetch *f);

/* The rest is for implementations. */

/* Returns whether the key at `done` is still to be read. */
bool store_fetch_wants(const struct store_fetch *f);
/* Counts a read that has ended. store_fetch_add does that itself. */
void store_fetch_step(const struct store_fetch *f);
/* Answers the key at `done` with a copy of `row`. */
void store_fetch_add(struct store_fetch *f, struct bytes row);
/* Works like store_fetch, with one store_get for each key. */
MUST_USE int store_fetch_singly(struct store *s, struct store_fetch *f);

#endif

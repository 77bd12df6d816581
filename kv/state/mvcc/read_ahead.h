/*
 * read_ahead.h - fetches the values that the next requests will need, in the same trip to the disk
 * as those of the request that is waiting.
 *
 * A request waits for a value if it compares it, or keeps it with ignore_value, and the whole node
 * waits with it. The guess may be wrong, but changes no result: a revision's row never changes, and
 * a request still asks for whatever it lacks. The value cache may refuse the rows, so they stay
 * here until the next guess replaces them.
 */
#ifndef SYNOD_KV_STATE_MVCC_READ_AHEAD_H
#define SYNOD_KV_STATE_MVCC_READ_AHEAD_H

#include "kv/state/state.h"

enum {
    READ_AHEAD_MAX = 128,           /* One guess covers at most this many requests, and rows. */
    READ_AHEAD_BYTES_MAX = 1 << 20, /* Its rows take at most this much memory. */
};

/* It is empty if it is all zero. */
struct read_ahead {
    struct revision revisions[READ_AHEAD_MAX];
    struct blob *rows[READ_AHEAD_MAX]; /* Each is a reference, or NULL until the row has come. */
    uint32_t count;
    uint64_t bytes;
};

/* After ERR_AGAIN, this adds to state_wanted what these commands or reads, which come next, are
 * likely to want. Their bytes need not be valid. */
void read_ahead_plan(struct state *s, const struct command *next, uint32_t count);

/* Returns the place for this revision's row, or NULL if it is not part of the guess. */
struct blob **read_ahead_find(struct read_ahead *a, struct revision revision);

void read_ahead_clear(struct read_ahead *a);

#endif

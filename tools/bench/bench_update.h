/*
 * bench_update.h - the calls of `synod-bench update`, which are those of Kubernetes' API server.
 *
 * A client gets a key. Then it sends a transaction that puts the key if its revision is still the
 * same, and gets it otherwise. Now and then it lists a page of keys instead.
 */
#ifndef SYNOD_TOOLS_BENCH_BENCH_UPDATE_H
#define SYNOD_TOOLS_BENCH_BENCH_UPDATE_H

#include "base/arena.h"
#include "tools/bench/bench_load.h"

struct client_request;
struct client_result;

/* Where one client is. It begins with all zero. */
struct bench_update {
    enum { UPDATE_IDLE, UPDATE_GETTING, UPDATE_READ } stage;
    uint64_t key;     /* its number */
    int64_t revision; /* in UPDATE_READ: the key's mod revision, or 0 if it does not exist */
};

struct bench_turn {
    const struct bench_options *options;
    uint64_t call; /* how many calls all clients have begun */
    uint64_t key;  /* the number of the key to take, if the client needs a new one */
    struct bytes value;
};

/* Sets the path and the message of the client's next call. The caller owns the message. */
void bench_update_next(struct bench_update *u, const struct bench_turn *turn,
                       struct client_request *request);

/* That call has ended. It resets the arena, and decodes into it. */
void bench_update_answered(struct bench_update *u, const struct client_result *result,
                           struct arena *arena);

#endif

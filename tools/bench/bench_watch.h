/*
 * bench_watch.h - the watchers of `synod-bench watch`: `watchers` on each key, dealt out to the
 * streams in turn, as the streams are to the connections. A stream that breaks is a failure.
 */
#ifndef SYNOD_TOOLS_BENCH_BENCH_WATCH_H
#define SYNOD_TOOLS_BENCH_BENCH_WATCH_H

#include "base/arena.h"
#include "tools/bench/bench_load.h"

struct client;

struct bench_watch {
    const struct bench_options *options;
    struct bench_stream *streams;
    struct arena arena;
    uint64_t created;
    uint64_t events;
    char failure[200];       /* "": none */
    const char *unreachable; /* NULL, or the endpoint; then `failure` is the bare reason */
};

/* Opens the streams and asks for the watchers; the counts grow as the clients' loop runs. */
void bench_watch_init(struct bench_watch *w, const struct bench_options *options,
                      struct client *const *connections);

/* Ends the streams. Before the clients are closed. */
void bench_watch_release(struct bench_watch *w);

#endif

/*
 * bench_load.h - load on a cluster: connections, clients, and what came of it. One loop, one
 * thread.
 *
 * Closed loop: each of `clients` has one call under way and begins the next when it is answered.
 * Open loop (rate > 0): calls begin at fixed moments whatever the answers do, and latency counts
 * from the moment a call was due, so a stall is not hidden; a call that cannot begin because
 * `clients` calls are under way counts as late, and is not dropped: it begins later, also after
 * the duration is over, or it times out.
 *
 * No server sees a call twice. Every endpoint must answer at the start. While one is away later,
 * its connections use the next. SIGINT ends the load after the calls that are under way.
 *
 * BENCH_LEASE first grants a lease for each key (BENCH_GRANT) and puts the key. Its calls are then
 * keep-alives for the leases in turn, on one stream for each connection.
 *
 * BENCH_UPDATE makes the calls of bench_update.h.
 */
#ifndef SYNOD_TOOLS_BENCH_BENCH_LOAD_H
#define SYNOD_TOOLS_BENCH_BENCH_LOAD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "tools/bench/bench_histogram.h"
#include "net/tls/tls_channel.h"

enum bench_kind { BENCH_PUT, BENCH_GET, BENCH_WATCH, BENCH_LEASE, BENCH_UPDATE, BENCH_GRANT };
enum { BENCH_KEY_SIZE_MAX = 1024 };

struct bench_progress {
    uint64_t elapsed_us; /* with the warm-up, as the next two */
    uint64_t answered;   /* OK */
    uint32_t percent;
    uint64_t failed;
    bool measuring;
};

struct bench_options {
    uint8_t kind;                 /* enum bench_kind */
    const char *const *endpoints; /* host:port */
    uint32_t endpoints_count;
    const char *user; /* NULL: none; each connection logs in */
    const char *password;
    struct tls_files tls;
    uint32_t connections; /* spread over the endpoints in turn */
    uint32_t clients;     /* calls under way at most, spread over the connections in turn */
    uint32_t value_size;
    uint32_t key_size; /* 2 to 1024 */
    uint64_t key_space;
    uint32_t watchers;   /* BENCH_WATCH: of each key that is put */
    uint32_t streams;    /* that carry them; not more than there are watchers */
    int64_t lease_first; /* key n has the lease with this id + n; 0: keys have none */
    int64_t ttl;         /* of each, in seconds */
    bool sequential;     /* keys in order instead of at random */
    bool serializable;   /* gets */
    uint64_t total;      /* calls; 0: by duration */
    uint64_t duration_us;
    uint64_t warmup_us; /* calls that end within it are not measured */
    uint64_t rate;      /* calls a second, 0: closed loop */
    uint64_t timeout_ms;
    uint64_t seed;
    /* The measured part begins. */
    void (*on_measure)(void *ctx);
    /* About ten times a second. */
    void (*on_progress)(void *ctx, const struct bench_progress *progress);
    void *ctx;
};

struct bench_result {
    uint64_t done; /* measured, answered OK */
    uint64_t failed;
    uint64_t timed_out; /* of failed */
    uint64_t moved;     /* of done: answered by another endpoint than the connection's own */
    uint64_t gets;      /* This many of `done` were gets. */
    uint64_t missing;   /* This many of `gets` have found no key. */
    uint64_t late;      /* open loop: begun after their moment for want of a free client */
    uint64_t elapsed_us;
    struct histogram latency_us; /* of failed calls, too */
    char first_error[256];
};

/* Writes the key_size bytes of the key with this number. */
void bench_key(const struct bench_options *options, uint64_t number, uint8_t *ret_key);

/* Runs the load; *ret_result is zero before. `error` gets a line. Errors: ERR_UNREACHABLE (an
 * endpoint does not answer), ERR_INVALID (an endpoint does not parse, or the login fails), ERR_IO.
 */
MUST_USE int bench_run(const struct bench_options *options, struct bench_result *ret_result,
                       struct buf *error);

#endif

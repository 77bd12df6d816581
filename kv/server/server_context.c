/*
 * server_context.c - see server_context.h.
 */
#include "kv/server/server_context.h"

#include <stdarg.h>
#include <stdio.h>
#include <uv.h>

#include "base/version.h"
#include "kv/disk/remedy.h"

enum { SLEPT_US = 10 * 1000 };

uint64_t server_now_us(void)
{
    return uv_hrtime() / 1000;
}

uint64_t server_wall_us(void)
{
    uv_timeval64_t now = {0};
    ERR_IGNORE(uv_gettimeofday(&now)); /* cannot fail */
    return (uint64_t) now.tv_sec * 1000000 + (uint64_t) now.tv_usec;
}

void server_wake(struct server_context *c)
{
    uint64_t now = server_now_us();
    if (now - c->tick_us > SLEPT_US && c->error.code == OK) {
        c->tick_us = now;
        replica_tick(c->replica, now);
    }
}

struct error *server_fail(struct server_context *c, int err, const char *format, ...)
{
    va_list args;
    if (c->error.code != OK) {
        return NULL;
    }
    va_start(args, format);
    (void) vsnprintf(c->error.cause, sizeof c->error.cause, format, args); /* the rest is cut off */
    va_end(args);
    c->error.code = err;
    return &c->error;
}

void server_fail_replica(struct server_context *c, int err)
{
    struct replica_status status;
    replica_status(c->replica, &status);
    if (err == ERR_DIVERGED) {
        error_set_default_advice(server_fail(c, err,
                                             "state database in %s: a majority of the members has "
                                             "a different state",
                                             c->dir->path),
                                 REMEDY);
    } else if (err == ERR_CORRUPT) {
        server_fail(c, ERR_STATE_DAMAGED, "state database in %s: a row is damaged", c->dir->path);
    } else if (err == ERR_VERSION && status.format > FORMAT_NEWEST) {
        server_fail(c, err, "data directory %s: " FORMAT_LACKED, c->dir->path, status.format,
                    FORMAT_NEWEST);
    } else if (err == ERR_FORKED) {
        error_advise(server_fail(c, err,
                                 "data directory %s: another member has a different configuration "
                                 "with the same number, so the cluster has two histories",
                                 c->dir->path),
                     "this happens when nodes run from old copies of their data; keep all "
                     "directories, and start only the nodes of one history: their logs show each "
                     "configuration");
    } else {
        error_advise(server_fail(c, err,
                                 "the log holds an entry that this version of synod cannot "
                                 "apply: %s",
                                 err_text(err)),
                     "run the version that wrote it");
    }
}

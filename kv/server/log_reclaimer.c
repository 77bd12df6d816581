/*
 * log_reclaimer.c - see log_reclaimer.h.
 */
#include "kv/server/log_reclaimer.h"

#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"

enum {
    ROUND_PARTS = 8,
    ROOM_PARTS = 5,
    SETTLE_LOOKS = 1000,
    SETTLE_LOOK_MS = 5,
    PACE_US = 1000 * 1000,
    LARGE_WRITE = 256 << 10,
    CROWDED_WAIT_US = 250 * 1000,
    STUCK_PARTS = 8,
};

static void round_run(void *state, struct list *jobs)
{
    struct log_pace *pace = state;
    struct reclaim_round *round = list_entry(list_first(jobs), struct reclaim_round, job.node);
    ASSERT(pace->began_us != 0);
    round->err = logstore_reclaim(pace->log, pace->margin / ROUND_PARTS / 2);
    /* Nothing tells when the store has settled, and after a failed write it never does. */
    for (uint32_t i = 0; i < SETTLE_LOOKS && !logstore_settled(pace->log); i++) {
        uv_sleep(SETTLE_LOOK_MS);
    }
    pace->began_us = 0;
}

static void round_done(void *ctx, struct job *job)
{
    struct log_reclaimer *r = ctx;
    ASSERT(job == &r->round.job);
    if (r->round.err != OK) {
        store_advise(server_fail(r->context, r->round.err,
                                 "log database in %s: read failed: %s: %s", r->context->dir->path,
                                 err_text(r->round.err), logstore_last_error(r->pace.log)),
                     logstore_last_errno(r->pace.log), store_remedy(r->round.err));
    }
}

int log_reclaimer_start(struct log_reclaimer *r, struct server_context *context,
                        struct error *error)
{
    const struct worker_options options = {"synod-space", 1, round_run, round_done, r, &r->pace};
    r->context = context;
    r->pace.log = context->dir->data.log;
    r->pace.margin = context->dir->plan.log_margin;
    /* Rather too much on the disk than a node that seems dead. */
    r->pace.delay_max_us = context->options->replica.consensus.election_us / 2;
    /* The node cannot tell this wait from a wait for the disk, so it must be far from a hang. */
    r->pace.crowded_max_us =
        u64_min(CROWDED_WAIT_US, context->options->replica.consensus.disk_stuck_us / STUCK_PARTS);
    return worker_new(context->loop, &options, &r->worker, error);
}

void log_reclaimer_begin(struct log_reclaimer *r)
{
    if (worker_pending(r->worker) == 0) {
        ASSERT(r->pace.began_us == 0);
        r->ever = true;
        r->pace.written = 0;
        r->pace.began_us = server_now_us();
        int err = worker_submit(r->worker, &r->round.job);
        ASSERT(err == OK);
    }
}

void log_reclaimer_consider(struct log_reclaimer *r, bool trimming)
{
    /* A node that restarts often may never write enough for a round. */
    if (r->pace.written >= r->pace.margin / ROUND_PARTS || (trimming && !r->ever)) {
        log_reclaimer_begin(r);
    }
}

/* Steady writes leave less than twice a round's share of the margin, so they get no extra round. */
enum log_leftovers log_pace_leftovers(const struct log_pace *pace)
{
    return logstore_leftovers(pace->log, 2 * pace->margin / ROUND_PARTS);
}

/* Half of the room is free at once. Nobody knows how long the round will take, so the other half
 * comes ever more slowly. */
static bool too_fast(const struct log_pace *pace)
{
    uint64_t room = pace->margin / ROOM_PARTS;
    uint64_t began_us = pace->began_us;
    return began_us != 0 &&
           pace->written > room - room / 2 * PACE_US / (PACE_US + server_now_us() - began_us);
}

void log_await_memory(struct logstore *log, uint64_t until_us)
{
    while (logstore_crowded(log) && server_now_us() < until_us) {
        uv_sleep(1);
    }
}

void log_pace_wait(struct log_pace *pace, const struct log_write *const *writes, uint32_t count,
                   uint64_t taken_us)
{
    uint64_t until_us = server_now_us() + pace->delay_max_us;
    while (count > 0 && too_fast(pace) && server_now_us() < until_us) {
        uv_sleep(1);
    }
    bool large = false;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t rows = 1 + (uint64_t) writes[i]->entries_count + writes[i]->promises_count;
        pace->written += writes[i]->bytes + rows * LOG_RULER_ENTRY_SIZE;
        large = large || writes[i]->bytes > LARGE_WRITE;
    }
    if (large) {
        log_await_memory(pace->log, taken_us + pace->crowded_max_us);
    }
}

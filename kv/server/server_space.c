/*
 * server_space.c - keeps what LevelDB takes on top of the log within a margin, which is as large as
 * limits.log_keep_bytes. Segments keep within it by themselves; a round over them ends at once.
 *
 * A worker gives the space of trimmed entries back, in a round for every eighth of the margin that
 * is written. What is written during a round counts three times: as many old bytes die and stay,
 * the next round copies it, and as much may come during that one. So there is room for a fifth of
 * the margin. If a round is slower than that, the log writer is paced.
 */
#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/disk/remedy.h"
#include "kv/server/server_internal.h"

enum {
    ROUND_PARTS = 8,
    ROOM_PARTS = 5,
    BUFFER_PARTS = 4, /* not full before the next round empties it */
    SETTLE_LOOKS = 1000,
    SETTLE_LOOK_MS = 5,
    PACE_US = 1000 * 1000,
    COPY_BUFFERS = 12,    /* LevelDB merges so many write buffers at once, at most, */
    COPY_MORE = 64 << 20, /* and with them files of the next level */
};

static uint64_t margin(const struct server *s)
{
    return s->space.plan.log_margin;
}

static uint64_t round_size(const struct server *s)
{
    return margin(s) / ROUND_PARTS;
}

void server_space_run(void *ctx, struct list *jobs)
{
    struct server *s = ctx;
    (void) jobs; /* there is only one */
    s->space.err = logstore_reclaim(s->data.log, round_size(s) / 2);
    /* Nothing tells when the store has settled, and after a failed write it never does. */
    for (uint32_t i = 0; i < SETTLE_LOOKS && !logstore_settled(s->data.log); i++) {
        uv_sleep(SETTLE_LOOK_MS);
    }
    s->space.began_us = 0;
}

void server_space_done(void *ctx, struct job *job)
{
    struct server *s = ctx;
    (void) job;
    if (s->space.err != OK) {
        server_fail(s, s->space.err, "log database in %s: read failed: %s: %s; " REMEDY,
                    s->options->data_dir, err_text(s->space.err), logstore_last_error(s->data.log));
    }
}

size_t server_space_write_buffer(const struct server *s)
{
    return u64_min(s->options->log_write_buffer, margin(s) / BUFFER_PARTS);
}

struct space_options server_space_options(const struct server *s)
{
    const struct server_options *o = s->options;
    bool reserve = o->reserve && store_persists(store_by_name(o->state_store));
    const uint64_t *limits = s->space.plan.limits;
    return (struct space_options){
        .quota_bytes = o->replica.space.quota_bytes,
        .log_bytes = reserve ? limits[SPACE_LOG_KEEP] + margin(s) : 0,
        .buffer_bytes = 2 * limits[SPACE_STATE_BUFFER], /* of two databases */
        .copy_bytes = COPY_BUFFERS * limits[SPACE_STATE_BUFFER] + COPY_MORE,
        .neighbours = s->space.plan.neighbours,
    };
}

void server_space_consider(struct server *s, bool trimming)
{
    struct server_space *space = &s->space;
    /* A node that restarts often may never write enough for a round. */
    bool due = space->written >= round_size(s) || (trimming && !space->ever);
    if (due && worker_pending(s->space_worker) == 0) {
        space->ever = true;
        space->written = 0;
        space->began_us = server_now_us();
        int err = worker_submit(s->space_worker, &space->job);
        ASSERT(err == OK);
    }
}

/* Half of the room is free at once. Nobody knows how long the round will take, so the other half
 * comes ever more slowly. */
static bool too_fast(const struct server *s)
{
    uint64_t room = margin(s) / ROOM_PARTS;
    uint64_t began_us = s->space.began_us;
    return began_us != 0 &&
           s->space.written > room - room / 2 * PACE_US / (PACE_US + server_now_us() - began_us);
}

void server_space_pace(struct server *s, const struct log_write *const *writes, uint32_t count)
{
    /* Rather too much on the disk than a node that seems dead. */
    uint64_t until_us = server_now_us() + s->options->replica.consensus.election_us / 2;
    while (count > 0 && too_fast(s) && server_now_us() < until_us) {
        uv_sleep(1);
    }
    for (uint32_t i = 0; i < count; i++) {
        uint64_t rows = 1 + (uint64_t) writes[i]->entries_count + writes[i]->promises_count;
        s->space.written += writes[i]->bytes + rows * LOG_RULER_ENTRY_SIZE;
    }
}

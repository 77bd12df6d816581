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
    SETTLE_LOOKS = 1000,
    SETTLE_LOOK_MS = 5,
    PACE_US = 1000 * 1000,
};

static uint64_t margin(const struct server *s)
{
    return s->dir.plan.log_margin;
}

static uint64_t round_size(const struct server *s)
{
    return margin(s) / ROUND_PARTS;
}

void server_space_run(void *ctx, struct list *jobs)
{
    struct server *s = ctx;
    (void) jobs; /* there is only one */
    s->space.err = logstore_reclaim(s->dir.data.log, round_size(s) / 2);
    /* Nothing tells when the store has settled, and after a failed write it never does. */
    for (uint32_t i = 0; i < SETTLE_LOOKS && !logstore_settled(s->dir.data.log); i++) {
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
                    s->dir.path, err_text(s->space.err), logstore_last_error(s->dir.data.log));
    }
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

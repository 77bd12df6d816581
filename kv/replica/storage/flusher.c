/* flusher.c - writes the state to the disk in batches of entries. */
#include "kv/replica/storage/flusher.h"

#include "base/assert.h"
#include "base/mem.h"

enum { OVERDUE_FACTOR = 4 }; /* times what makes a flush due, until applying pauses for it */

/* A stream of writes is flushed in batches as large as the store's write buffers, because each
 * flush costs several syncs. Such a batch may take only a share of
 * limits.state_unwritten_bytes_max, and a few times storage.flush_operations. */
enum { STREAM_FLUSH_BYTES = 1 << 20, STREAM_SHARE = 8, STREAM_OPERATIONS_FACTOR = 4 };

/* Whether the last flush was large and recent. */
static bool streams(const struct flusher *f)
{
    return f->flushing_bytes >= STREAM_FLUSH_BYTES &&
           f->ctx->now_us < f->since_us + 2 * f->ctx->options.flush_us;
}

/* How many operations make a flush due. */
static uint64_t operations_due(const struct flusher *f)
{
    const uint64_t usual = f->ctx->options.flush_operations;
    return streams(f) ? STREAM_OPERATIONS_FACTOR * usual : usual;
}

/* How many bytes make a flush due. */
static size_t bytes_due(const struct flusher *f)
{
    const struct replica_options *o = &f->ctx->options;
    uint64_t bulk = u64_min(o->space.buffer_bytes, o->unwritten_max / STREAM_SHARE);
    return u64_max(o->flush_bytes, streams(f) ? bulk : 0);
}

void flusher_reset(struct flusher *f, struct log_pos pos)
{
    ASSERT(!f->flushing);
    f->pos = pos;
    f->durable = state_durable(f->ctx->state);
    f->due_us = UINT64_MAX;
}

void flusher_release(struct flusher *f)
{
    if (f->output->flush != NULL) {
        state_flush_done(f->ctx->state, f->output->flush);
    }
}

bool flusher_is_due(const struct flusher *f)
{
    const struct state_pending pending = state_pending(f->ctx->state);
    return f->ctx->now_us >= f->due_us || pending.operations >= operations_due(f) ||
           pending.bytes >= bytes_due(f);
}

void flusher_run(struct flusher *f, struct flush_facts facts)
{
    const struct context *ctx = f->ctx;
    const struct replica_options *o = &ctx->options;
    const struct state_pending pending = state_pending(ctx->state);
    uint64_t applied = state_applied(ctx->state);
    ASSERT(f->pos.index <= applied);
    if (applied == f->pos.index && pending.operations == 0) {
        return;
    }
    if (f->due_us == UINT64_MAX) {
        f->due_us = ctx->now_us + o->flush_us;
    }
    bool due = facts.awaited || flusher_is_due(f);
    /* A view that is being opened is labelled with `pos`, so the database must stay there. */
    bool frozen = f->output->opens_in_flight > 0 || context_switching(ctx);
    if (!due || frozen || f->flushing || facts.entry_open || applied > log_stable(ctx->log)) {
        return;
    }
    f->due_us = UINT64_MAX;
    f->flushing_bytes = pending.bytes;
    f->output->flush = state_flush_begin(ctx->state);
    if (f->output->flush != NULL) {
        f->flushing = true;
        f->since_us = ctx->now_us;
        f->pos =
            (struct log_pos) {.index = state_flush_index(f->output->flush), .epoch = facts.epoch};
        ASSERT(f->durable <= f->pos.index);
    }
}

void flusher_done(struct flusher *f, struct state_flush *flush, int err)
{
    struct context *ctx = f->ctx;
    ASSERT(f->flushing);
    ASSERT(state_flush_index(flush) == f->pos.index);
    f->flushing = false;
    state_flush_done(ctx->state, flush);
    if (err != OK) {
        ctx->fatal = err; /* D6: nothing of the flush counts, and the node stops */
        return;
    }
    f->durable = f->pos.index;
    f->took_us = ctx->now_us - f->since_us;
    f->flushed_bytes += f->flushing_bytes;
    ctx->dirty = true;
}

bool flusher_starves(const struct flusher *f)
{
    const struct context *ctx = f->ctx;
    const struct replica_options *o = &ctx->options;
    if (f->flushing || state_applied(ctx->state) <= log_stable(ctx->log)) {
        return false;
    }
    const struct state_pending pending = state_pending(ctx->state);
    return (f->due_us != UINT64_MAX && ctx->now_us >= f->due_us + OVERDUE_FACTOR * o->flush_us) ||
           pending.operations / OVERDUE_FACTOR >= operations_due(f) ||
           pending.bytes / OVERDUE_FACTOR >= bytes_due(f);
}

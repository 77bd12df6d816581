/* defragmenter.c - runs of defragmentation, and the calls that wait for them. */
#include "kv/replica/storage/defragmenter.h"

void defragmenter_init(struct defragmenter *d)
{
    list_init(&d->waiting);
    list_init(&d->waiting_next);
}

void defragmenter_ask(struct defragmenter *d, struct call *call)
{
    if (call != NULL) {
        list_push_back(&d->waiting_next, &call->node);
    }
    d->thorough = true;
    defragmenter_ask_quick(d, false);
}

void defragmenter_ask_quick(struct defragmenter *d, bool lazy)
{
    d->lazy = lazy;
    d->wanted = true;
    d->ctx->dirty = true;
}

static void run_end(struct defragmenter *d, int err)
{
    ASSERT(d->running);
    d->running = false;
    d->err = err;
    while (!list_empty(&d->waiting)) {
        call_table_reply(d->calls, list_entry(list_first(&d->waiting), struct call, node), err,
                         NULL);
    }
}

/* Returns the most that a rewrite can keep. Any view keeps deleted rows alive. */
static uint64_t bytes_kept(const struct defragmenter *d)
{
    bool viewed = view_table_in_use(d->views);
    for (uint32_t i = 0; i < d->members->count; i++) {
        viewed = viewed || snapshot_sender_open(d->sender, &d->members->peers[i]);
    }
    return viewed ? UINT64_MAX : state_size_in_use(d->ctx->state);
}

void defragmenter_run(struct defragmenter *d)
{
    struct context *ctx = d->ctx;
    if (d->wanted && !d->running) {
        ASSERT(list_empty(&d->waiting));
        d->wanted = false;
        d->running = true;
        d->compact = state_compact_revision(ctx->state);
        d->place = (struct store_place) {.quick = !d->thorough, .lazy = d->lazy};
        d->thorough = false;
        list_splice_back(&d->waiting, &d->waiting_next);
    }
    if (!d->running || d->busy) {
        return;
    }
    if (ctx->stopping) {
        run_end(d, ERR_STOPPED);
        ctx->dirty |= d->wanted;
    } else if (context_switching(ctx)) {
        d->place = (struct store_place) {.quick = d->place.quick, .lazy = d->place.lazy};
    } else if (state_released(ctx->state, d->compact)) {
        struct snapshot_job *job = output_add_job(d->output, SNAPSHOT_DEFRAGMENT);
        job->place = d->place;
        job->bytes_kept = bytes_kept(d);
        d->busy = true;
    }
}

void defragmenter_job_done(struct defragmenter *d, const struct snapshot_job *job)
{
    ASSERT(d->busy);
    d->busy = false;
    d->place = job->place;
    if (job->err != OK || job->last) {
        run_end(d, job->err);
    }
}

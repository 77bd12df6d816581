/*
 * replica_defragment.c - gives the space of deleted rows back to the disk (docs/maintenance.md).
 *
 * A run is a series of short jobs. So a switch of the state, or a stop, waits for one job at most.
 * A call waits for a run that begins after it, because an earlier one may have missed a compaction.
 */
#include "kv/replica/replica_internal.h"

int replica_defragment(struct replica *r, uint64_t id)
{
    int err = replica_call_admit(r, id, 0);
    if (err == OK) {
        struct call *call = replica_call_open(r, id, UINT64_MAX);
        call->kind = CALL_DEFRAGMENT;
        list_push_back(&r->defragment.next_calls, &call->node);
        replica_defragment_ask(r);
    }
    return err;
}

void replica_defragment_ask(struct replica *r)
{
    r->defragment.wanted = true;
    r->dirty = true;
}

static void run_end(struct replica *r, int err)
{
    struct defragment *d = &r->defragment;
    d->running = false;
    d->err = err;
    while (!list_empty(&d->calls)) {
        replica_reply(r, list_entry(list_first(&d->calls), struct call, node), err, NULL);
    }
}

/* A view keeps deleted rows alive. */
static uint64_t bytes_kept(const struct replica *r)
{
    for (uint32_t i = 0; i < r->peers_count; i++) {
        if (r->peers[i].source.open) {
            return UINT64_MAX;
        }
    }
    for (uint32_t i = 0; i < VIEWS_MAX; i++) {
        if (r->views[i].stage != VIEW_FREE) {
            return UINT64_MAX;
        }
    }
    return state_size_in_use(r->state);
}

void replica_defragment_run(struct replica *r)
{
    struct defragment *d = &r->defragment;
    if (d->busy) {
        return;
    }
    if (d->wanted && !d->running) {
        d->wanted = false;
        d->running = true;
        d->compact = state_compact_revision(r->state);
        d->place = (struct store_place){0};
        list_splice_back(&d->calls, &d->next_calls);
    }
    if (!d->running) {
        return;
    }
    if (r->stopping) {
        run_end(r, ERR_STOPPED);
        r->dirty |= d->wanted;
    } else if (replica_switching(r)) {
        d->place = (struct store_place){0};
    } else if (state_released(r->state, d->compact)) {
        struct snapshot_job *job = replica_push_job(r, SNAPSHOT_DEFRAGMENT, 0);
        job->place = d->place;
        job->bytes_kept = bytes_kept(r);
        d->busy = true;
    }
}

void replica_defragment_done(struct replica *r, const struct snapshot_job *job)
{
    r->defragment.busy = false;
    r->defragment.place = job->place;
    if (job->err != OK || job->last) {
        run_end(r, job->err);
    }
}

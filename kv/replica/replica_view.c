/*
 * replica_view.c - views of the state database for clients: hashes and snapshots
 * (docs/maintenance.md).
 *
 *     FREE -> WAITING -> SCANNING -> FREE             a hash
 *     FREE -> WAITING -> SCANNING -> READING -> FREE  a snapshot; the scan finds its size
 *
 * A call begins as a read. Then it waits until the disk has all that is applied, and the worker of
 * state transfers reads the rows in short jobs. Hashes take turns at the first view.
 */
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

enum {
    SCAN_BYTES = 1024 * 1024, /* a chunk of a state transfer may wait behind so much */
    READ_BYTES = 256 * 1024,
    READER_PATIENCE = 60, /* election time-outs, for each chunk */
};

int replica_scan(struct replica *r, const struct replica_scan_args *args)
{
    int err = replica_call_admit(r, args->call, 0);
    if (err == OK) {
        struct call *call = replica_call_open(r, args->call, args->deadline_us);
        call->kind = args->snapshot ? CALL_SNAPSHOT : CALL_HASH;
        call->revision = args->revision;
        list_push_back(args->snapshot ? &r->reads_new : &r->reads_ready, &call->node);
    }
    return err;
}

static void view_take(struct replica *r, struct view *v, const struct call *call)
{
    v->stage = VIEW_WAITING;
    v->call = call->id;
    v->index = state_applied(r->state) + (r->entry_open ? 1 : 0);
    v->scan = scan_begin(r->state, call->revision);
    v->bytes = 0;
}

void replica_scan_read(struct replica *r, struct call *call)
{
    struct view *v = &r->views[1];
    list_remove(&call->node);
    timer_clear(&r->wheel, &call->timer);
    r->dirty = true;
    if (call->revision > state_revision(r->state)) {
        replica_reply(r, call, ERR_FUTURE_REVISION, NULL);
        return;
    }
    if (call->kind == CALL_HASH) {
        list_push_back(&r->hash_calls, &call->node);
        return;
    }
    while (v < r->views + VIEWS_MAX && v->stage != VIEW_FREE) {
        v++;
    }
    if (v == r->views + VIEWS_MAX) {
        replica_reply(r, call, ERR_TOO_MANY_REQUESTS, NULL);
    } else {
        view_take(r, v, call);
    }
}

static struct snapshot_job *job_push(struct replica *r, struct view *v, enum snapshot_job_kind kind)
{
    struct snapshot_job *job = replica_push_job(r, kind, 0);
    job->view = (uint8_t) (v - r->views + 1);
    job->scan = v->scan;
    job->bytes_max = kind == SNAPSHOT_SCAN ? SCAN_BYTES : READ_BYTES;
    v->busy = kind != SNAPSHOT_CLOSE; /* jobs keep their order, so the next OPEN may follow */
    return job;
}

static void view_close(struct replica *r, struct view *v)
{
    if (v->stage != VIEW_WAITING) {
        (void) job_push(r, v, SNAPSHOT_CLOSE);
    }
    v->stage = VIEW_FREE;
}

static struct view *view_to_read(struct replica *r, uint64_t id)
{
    for (struct view *v = r->views; v < r->views + VIEWS_MAX; v++) {
        if (v->stage == VIEW_READING && v->call == id) {
            return v;
        }
    }
    return NULL;
}

int replica_snapshot_read(struct replica *r, uint64_t id)
{
    struct view *v = view_to_read(r, id);
    if (v == NULL) {
        return ERR_VIEW_LOST;
    }
    /* Not replica_call_admit: a moment of lag must not end a long download. */
    if (map_size(&r->calls) >= r->options.calls_max) {
        return ERR_TOO_MANY_REQUESTS;
    }
    ASSERT(!v->busy);
    replica_call_open(r, id, UINT64_MAX)->kind = CALL_SNAPSHOT;
    (void) job_push(r, v, SNAPSHOT_READ);
    return OK;
}

void replica_snapshot_close(struct replica *r, uint64_t id)
{
    struct view *v = view_to_read(r, id);
    if (v != NULL) {
        v->until_us = 0;
        r->dirty = true;
    }
}

/* Which rows are garbage depends on how far a node has swept, so a hash waits for the sweep. */
static bool may_open(const struct replica *r, const struct view *v)
{
    return !r->flushing && r->flush_index >= v->index &&
           (v != r->views || state_flushed_all_garbage(r->state));
}

static void view_run(struct replica *r, struct view *v)
{
    struct call *call = map_get(&r->calls, v->call);
    bool abandoned = v->stage == VIEW_READING ? r->now_us >= v->until_us : call == NULL;
    if (abandoned || replica_switching(r)) {
        view_close(r, v);
        if (call != NULL) {
            replica_reply(r, call, ERR_VIEW_LOST, NULL);
        }
    } else if (v->stage == VIEW_SCANNING) {
        (void) job_push(r, v, SNAPSHOT_SCAN);
    } else if (v->stage == VIEW_WAITING && may_open(r, v)) {
        (void) job_push(r, v, SNAPSHOT_OPEN);
        r->sources_opening++;
        v->stage = VIEW_SCANNING;
    }
}

void replica_views_run(struct replica *r)
{
    for (struct view *v = r->views; v < r->views + VIEWS_MAX; v++) {
        if (v->stage != VIEW_FREE && !v->busy) {
            view_run(r, v);
        }
    }
    if (r->views->stage == VIEW_FREE && !list_empty(&r->hash_calls) && !replica_switching(r)) {
        view_take(r, r->views, list_entry(list_pop_front(&r->hash_calls), struct call, node));
        r->dirty = true;
    }
}

bool replica_views_wait(const struct replica *r)
{
    for (const struct view *v = r->views; v < r->views + VIEWS_MAX; v++) {
        if (v->stage == VIEW_WAITING) {
            return true;
        }
    }
    return false;
}

static void answer(struct replica *r, struct view *v, struct call *call, bool more)
{
    struct replica_reply *reply = replica_reply(r, call, OK, NULL);
    reply->view = &v->answer;
    v->answer = (struct replica_view){
        .scan = v->scan,
        .bytes = v->bytes,
        .sessions_max = r->options.state.sessions_max,
        .rows = v->chunk == NULL ? bytes_of(NULL, 0) : v->chunk->bytes,
    };
    if (more) {
        v->stage = VIEW_READING;
        v->until_us = r->now_us + READER_PATIENCE * r->options.consensus.election_us;
    } else {
        view_close(r, v);
    }
}

void replica_view_done(struct replica *r, struct snapshot_job *job)
{
    struct view *v = &r->views[job->view - 1];
    struct call *call = map_get(&r->calls, v->call);
    value_unref(v->chunk);
    v->chunk = job->chunk;
    job->chunk = NULL;
    if (job->kind == SNAPSHOT_CLOSE) {
        return;
    }
    r->sources_opening -= job->kind == SNAPSHOT_OPEN ? 1 : 0;
    v->busy = false;
    v->scan = job->scan;
    v->bytes += job->bytes;
    if (call == NULL) {
        view_close(r, v);
    } else if (v->scan.up_to > 0 && v->scan.up_to < v->scan.compact_revision) {
        replica_reply(r, call, ERR_COMPACTED, NULL);
        view_close(r, v);
    } else if (job->kind == SNAPSHOT_READ) {
        answer(r, v, call, !job->last);
    } else if (job->last) {
        answer(r, v, call, call->kind == CALL_SNAPSHOT && v->bytes > 0);
    }
}

/* view_table.c - hashes and snapshots for clients. */
#include "kv/replica/storage/view_table.h"

enum {
    SCAN_BYTES = 1024 * 1024, /* a chunk of a state transfer may have to wait for this much */
    READ_BYTES = 256 * 1024,
    READER_TIMEOUT = 60, /* election timeouts in which a client must ask for the next chunk */
};

void view_table_init(struct view_table *t)
{
    list_init(&t->hashes);
}

void view_table_release(struct view_table *t)
{
    for (uint32_t i = 0; i < VIEWS_MAX; i++) {
        value_unref(t->views[i].chunk);
    }
}

static void view_take(const struct view_table *t, struct view *v, const struct call *call)
{
    ASSERT(v->stage == VIEW_FREE);
    v->stage = VIEW_WAITING;
    v->call = call->id;
    v->index = state_applied(t->ctx->state) + (applier_entry_open(t->applier) ? 1 : 0);
    v->skims = call->kind == CALL_SNAPSHOT && call->revision == VIEW_SKIMS;
    v->scan = scan_begin(t->ctx->state, v->skims ? 0 : call->revision);
    v->scan.hash_only = call->kind == CALL_HASH;
    v->bytes = v->bytes_read = 0;
}

static void on_readable(void *owner, struct call *call)
{
    struct view_table *t = owner;
    struct view *v = &t->views[1];
    list_remove(&call->node);
    timer_clear(&t->ctx->wheel, &call->timer);
    t->ctx->dirty = true;
    if (call->revision > state_revision(t->ctx->state)) {
        call_table_reply(t->calls, call, ERR_FUTURE_REVISION, NULL);
        return;
    }
    if (call->kind == CALL_HASH) {
        list_push_back(&t->hashes, &call->node);
        return;
    }
    while (v < t->views + VIEWS_MAX && v->stage != VIEW_FREE) {
        v++;
    }
    if (v == t->views + VIEWS_MAX) {
        call_table_reply(t->calls, call, ERR_TOO_MANY_REQUESTS, NULL);
    } else {
        view_take(t, v, call);
    }
}

void view_table_add(struct view_table *t, struct call *call, int64_t revision)
{
    call->revision = revision;
    call->owner = t;
    call->on_readable = on_readable;
    read_queue_await(t->reads, call, call->kind == CALL_SNAPSHOT);
}

static void job_add(struct view_table *t, struct view *v, enum snapshot_job_kind kind)
{
    ASSERT(!v->busy);
    struct snapshot_job *job = output_add_job(t->output, kind);
    job->view = (uint8_t) (v - t->views + 1);
    job->scan = v->scan;
    job->skims = v->skims;
    job->bytes_max = kind == SNAPSHOT_SCAN ? SCAN_BYTES : READ_BYTES;
    v->busy = kind != SNAPSHOT_CLOSE; /* jobs keep their order, so the next OPEN may follow */
}

static void view_close(struct view_table *t, struct view *v)
{
    if (v->stage != VIEW_WAITING) {
        job_add(t, v, SNAPSHOT_CLOSE);
    }
    v->stage = VIEW_FREE;
}

static struct view *view_to_read(struct view_table *t, uint64_t id)
{
    for (struct view *v = t->views; v < t->views + VIEWS_MAX; v++) {
        if (v->stage == VIEW_READING && v->call == id) {
            return v;
        }
    }
    return NULL;
}

int view_table_read(struct view_table *t, uint64_t id)
{
    struct view *v = view_to_read(t, id);
    if (v == NULL) {
        return ERR_VIEW_LOST;
    }
    /* call_table_admit is too strict here: a moment of lag must not end a long download. */
    if (map_size(&t->calls->open) >= t->ctx->options.calls_max) {
        return ERR_TOO_MANY_REQUESTS;
    }
    (void) call_table_open(t->calls, id, CALL_SNAPSHOT, UINT64_MAX);
    job_add(t, v, SNAPSHOT_READ);
    return OK;
}

void view_table_close(struct view_table *t, uint64_t id)
{
    struct view *v = view_to_read(t, id);
    if (v != NULL) {
        v->until_us = 0;
        t->ctx->dirty = true;
    }
}

/* Which rows are garbage depends on how far a node has swept, so a hash waits for the sweep. */
static bool may_open(const struct view_table *t, const struct view *v)
{
    return !t->flusher->flushing && t->flusher->pos.index >= v->index &&
           (v != t->views || state_flushed_all_garbage(t->ctx->state));
}

static void view_run(struct view_table *t, struct view *v)
{
    struct call *call = call_table_find(t->calls, v->call);
    bool abandoned = v->stage == VIEW_READING ? t->ctx->now_us >= v->until_us : call == NULL;
    if (abandoned || context_switching(t->ctx)) {
        view_close(t, v);
        if (call != NULL) {
            call_table_reply(t->calls, call, ERR_VIEW_LOST, NULL);
        }
    } else if (v->stage == VIEW_SCANNING) {
        job_add(t, v, SNAPSHOT_SCAN);
    } else if (v->stage == VIEW_WAITING && may_open(t, v)) {
        v->bytes = v->skims ? state_size_of_stored_records(t->ctx->state) : 0;
        v->skims = v->bytes > 0;
        job_add(t, v, SNAPSHOT_OPEN);
        v->stage = VIEW_SCANNING;
    }
}

void view_table_run(struct view_table *t)
{
    for (struct view *v = t->views; v < t->views + VIEWS_MAX; v++) {
        if (v->stage != VIEW_FREE && !v->busy) {
            view_run(t, v);
        }
    }
    if (t->views->stage == VIEW_FREE && !list_empty(&t->hashes) && !context_switching(t->ctx)) {
        view_take(t, t->views, list_entry(list_pop_front(&t->hashes), struct call, node));
        t->ctx->dirty = true;
    }
}

static void answer(struct view_table *t, struct view *v, struct call *call, bool more)
{
    const struct context *ctx = t->ctx;
    call_table_reply(t->calls, call, OK, NULL)->view = &v->answer;
    v->answer = (struct replica_view) {
        .scan = v->scan,
        .bytes = v->bytes,
        .sessions_max = ctx->options.state.sessions_max,
        .rows = v->chunk == NULL ? NULL : v->chunk->owner,
    };
    if (more) {
        v->stage = VIEW_READING;
        v->until_us = ctx->now_us + READER_TIMEOUT * ctx->options.consensus.election_us;
    } else {
        view_close(t, v);
    }
}

void view_table_job_done(struct view_table *t, struct snapshot_job *job)
{
    struct view *v = &t->views[job->view - 1];
    struct call *call = call_table_find(t->calls, v->call);
    value_unref(v->chunk);
    v->chunk = job->chunk;
    job->chunk = NULL;
    if (job->kind == SNAPSHOT_CLOSE) {
        return;
    }
    ASSERT(v->busy);
    v->busy = false;
    v->scan = job->scan;
    v->bytes += job->bytes;
    v->bytes_read += v->chunk != NULL ? v->chunk->bytes.size : 0;
    if (v->bytes_read > v->bytes) {
        t->ctx->fatal = ERR_CORRUPT; /* the database has records that the index does not know */
    } else if (call == NULL) {
        view_close(t, v);
    } else if (job->err != OK || (v->scan.up_to > 0 && v->scan.up_to < v->scan.compact_revision)) {
        call_table_reply(t->calls, call, job->err != OK ? job->err : ERR_COMPACTED, NULL);
        view_close(t, v);
    } else if (job->kind == SNAPSHOT_READ) {
        answer(t, v, call, !job->last);
    } else if (job->last) {
        answer(t, v, call, call->kind == CALL_SNAPSHOT && v->bytes > 0);
    }
}

bool view_table_awaits_flush(const struct view_table *t)
{
    bool waits = false;
    for (uint32_t i = 0; i < VIEWS_MAX; i++) {
        waits |= t->views[i].stage == VIEW_WAITING;
    }
    return waits;
}

bool view_table_in_use(const struct view_table *t)
{
    bool used = false;
    for (uint32_t i = 0; i < VIEWS_MAX; i++) {
        used |= t->views[i].stage != VIEW_FREE;
    }
    return used;
}

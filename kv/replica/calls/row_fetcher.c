/* row_fetcher.c - the reads of the state database that are in flight. */
#include "kv/replica/calls/row_fetcher.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"

static void fetch_free(struct fetch *f)
{
    state_result_free(f->result);
    free(f->revisions);
    free(f);
}

void row_fetcher_init(struct row_fetcher *rf)
{
    map_init(&rf->fetches, SIZE_MAX / 64); /* call_table_admit limits their number */
}

void row_fetcher_release(struct row_fetcher *rf)
{
    size_t cursor = 0;
    void *fetch;
    while (map_next(&rf->fetches, &cursor, NULL, &fetch)) {
        fetch_free(fetch);
    }
    map_release(&rf->fetches);
}

struct fetch *row_fetcher_new(struct row_fetcher *rf)
{
    struct fetch *f = xcalloc(1, sizeof *f);
    f->id = ++rf->last_id;
    int err = map_put(&rf->fetches, f->id, f);
    ASSERT(err == OK);
    return f;
}

void row_fetcher_list_missing(struct fetch *f, const struct state_result *result)
{
    f->count = result->missing;
    f->heads_only = result->heads_only;
    f->revisions = xrealloc(f->revisions, f->count * sizeof *f->revisions);
    for (uint32_t i = 0; i < f->count; i++) {
        f->revisions[i] = state_result_missing(result, i);
    }
}

void row_fetcher_start(struct row_fetcher *rf, const struct fetch *f)
{
    output_add_fetch(rf->output, (struct replica_fetch) {.id = f->id,
                                                         .revisions = f->revisions,
                                                         .count = f->count,
                                                         .optional = f->optional,
                                                         .heads_only = f->heads_only});
}

struct fetch *row_fetcher_answered(const struct row_fetcher *rf, uint64_t id, uint32_t count)
{
    struct fetch *f = map_get(&rf->fetches, id);
    ASSERT(f != NULL);
    ASSERT(f->count - count <= f->optional);
    return f;
}

void row_fetcher_free(struct row_fetcher *rf, struct fetch *f)
{
    ASSERT(!list_node_linked(&f->node));
    void *removed = map_remove(&rf->fetches, f->id);
    ASSERT(removed == f);
    fetch_free(f);
}

void row_fetcher_want(struct row_fetcher *rf, enum wanted_by by)
{
    const struct revision *revisions;
    struct fetch *f = row_fetcher_new(rf);
    f->count = state_wanted(rf->ctx->state, &revisions);
    ASSERT(rf->wanted_by == WANTED_NONE);
    ASSERT(f->count > 0);
    f->revisions = xmemdup(revisions, f->count * sizeof *revisions);
    rf->wanted_by = by;
    rf->wanted_us = rf->ctx->now_us;
    row_fetcher_start(rf, f);
}

int row_fetcher_provide(struct row_fetcher *rf, struct fetch *f, struct blob *const *rows)
{
    int err = OK;
    ASSERT(rf->wanted_by != WANTED_NONE);
    rf->wanted_by = WANTED_NONE;
    for (uint32_t i = 0; i < f->count && err == OK; i++) {
        err = state_provide(rf->ctx->state, f->revisions[i], rows[i]);
        if (err != OK) {
            DIAG_ERROR("node %u: the state database lacks the row of revision %lld/%lld",
                       (unsigned) rf->ctx->self, (long long) f->revisions[i].main,
                       (long long) f->revisions[i].sub);
        }
    }
    row_fetcher_free(rf, f);
    return err;
}

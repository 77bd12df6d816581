/*
 * replica_result.c - results that are not done: their steps, their rows, their memory, their end.
 *
 * A small result goes on as soon as its rows are here. Large ones share a budget in each turn, step
 * by step and in turn, so nobody waits for the end of another. Only when they hold more than
 * results_bytes_max, one of them goes on alone: else none might end. A result looks small until it
 * has its rows, and that of a write cannot be refused. So far beyond the limit small ones wait too.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

enum {
    TURN_STEPS = 2,
    TURN_SHED_BYTES = 4 * 1024 * 1024, /* more than a turn collects */
    SMALL_BYTES = 256 * 1024,
    REFUSE_FACTOR = 4, /* times results_bytes_max */
};

static bool is_large(const struct replica *r, const struct state_result *result)
{
    return r->options.state.step > 0 && result->work >= r->options.state.step;
}

static bool over(const struct replica *r, uint64_t factor)
{
    size_t first = r->result_first == NULL ? 0 : r->result_first->result->bytes;
    return r->results_bytes - first > factor * r->options.results_bytes_max;
}

/* Whether it may take no more memory for now. One row more is what any get takes. */
static bool lacks_memory(const struct replica *r, const struct fetch *f)
{
    return f != r->result_first &&
           (is_large(r, f->result) ? over(r, 1)
                                   : f->result->missing != 1 && over(r, REFUSE_FACTOR));
}

void replica_discard(struct replica *r, struct state_result *result)
{
    if (result != NULL && result->bytes > SMALL_BYTES) {
        list_push_back(&r->discarded, &result->node);
    } else {
        state_result_free(result);
    }
}

static void reply(struct replica *r, struct call *call, struct state_result *result)
{
    if (result->err == OK) {
        replica_reply(r, call, OK, result);
        return;
    }
    struct replica_reply *refusal = replica_reply(r, call, result->err, NULL);
    if (refusal != NULL) {
        refusal->size = result->size;
    }
    replica_discard(r, result);
}

/* The rows that are under way are in memory all at once, and a client that goes away does not stop
 * those that are on their way to the store: so there are not many, however many reads wait. */
static void fetches_push(struct replica *r)
{
    while (!list_empty(&r->fetches_waiting)) {
        struct fetch *f = container_of(list_first(&r->fetches_waiting), struct fetch, node);
        if (r->fetch_rows > 0 && r->fetch_rows + f->count > r->options.fetch_rows_max) {
            return;
        }
        list_remove(&f->node);
        r->fetch_rows_waiting -= f->count;
        if (lacks_memory(r, f)) {
            f->count = 0; /* its next step asks again */
            list_push_back(&r->results, &f->node);
        } else {
            r->fetch_rows += f->count;
            replica_push_fetch(r, f);
        }
    }
}

static void wait_for_step(struct replica *r, struct fetch *f)
{
    f->count = f->result->missing;
    replica_stage(r, &f->call->stages, f->count > 0 ? STAGE_DISK : STAGE_APPLY);
    if (f->count == 0) {
        list_push_back(&r->results, &f->node);
        return;
    }
    f->optional = f->count - 1;
    f->revisions = xrealloc(f->revisions, f->count * sizeof *f->revisions);
    for (uint32_t i = 0; i < f->count; i++) {
        f->revisions[i] = state_result_missing(f->result, i);
    }
    list_push_back(&r->fetches_waiting, &f->node);
    r->fetch_rows_waiting += f->count;
    fetches_push(r);
}

/* Gives the result back. It is in no list, and no rows are under way for it. */
static struct state_result *fetch_end(struct replica *r, struct fetch *f)
{
    struct state_result *result = f->result;
    r->results_bytes -= result->bytes;
    r->result_first = r->result_first == f ? NULL : r->result_first;
    list_splice_back(&r->results, &r->results_parked);
    f->result = NULL;
    r->dirty = true; /* a snapshot may wait for this */
    replica_fetch_free(r, f);
    return result;
}

/* Errors: ERR_CORRUPT. */
static int step(struct replica *r, struct fetch *f)
{
    struct state_result *result = f->result;
    struct call *call = f->call;
    r->results_bytes -= result->bytes;
    r->results_work -= result->work;
    state_result_step(r->state, result);
    r->results_work += result->work;
    r->results_bytes += result->bytes;
    if (!result->done) {
        wait_for_step(r, f);
        return OK;
    }
    int err = result->err == ERR_CORRUPT ? ERR_CORRUPT : OK;
    call->fetch = NULL;
    reply(r, call, fetch_end(r, f));
    return err;
}

void replica_result(struct replica *r, struct call *call, struct state_result *result)
{
    if (!result->done && call->kind == CALL_READ && is_large(r, result) && over(r, REFUSE_FACTOR)) {
        r->refused++;
        replica_reply(r, call, ERR_TOO_MANY_REQUESTS, NULL);
        replica_discard(r, result);
    } else if (!result->done) {
        call->fetch = replica_fetch_new(r, NULL, 0);
        call->fetch->result = result;
        call->fetch->call = call;
        r->results_bytes += result->bytes;
        wait_for_step(r, call->fetch);
    } else {
        reply(r, call, result);
    }
}

void replica_result_forget(struct replica *r, struct fetch *f)
{
    f->call = NULL;
    if (list_node_linked(&f->node)) {
        list_remove(&f->node);
        r->fetch_rows_waiting -= f->count;
        replica_discard(r, fetch_end(r, f));
    }
}

int replica_result_fetched(struct replica *r, struct fetch *f, struct blob *const *rows,
                           uint32_t count)
{
    int err = OK;
    r->fetch_rows -= f->count;
    f->count = 0;
    r->results_bytes -= f->result->bytes;
    for (uint32_t i = 0; i < count; i++) {
        state_result_provide(f->result, i, rows[i]);
    }
    r->results_bytes += f->result->bytes;
    if (f->call == NULL) {
        replica_discard(r, fetch_end(r, f));
    } else if (is_large(r, f->result)) {
        list_push_back(&r->results, &f->node);
    } else {
        err = step(r, f);
    }
    fetches_push(r);
    return err;
}

int replica_results_run(struct replica *r)
{
    struct list_node *node;
    size_t bytes = TURN_SHED_BYTES;
    while (bytes > 0 && (node = list_pop_front(&r->discarded)) != NULL) {
        if (!state_result_shed(list_entry(node, struct state_result, node), &bytes)) {
            list_push_front(&r->discarded, node);
        }
    }
    int err = OK;
    r->results_work = 0;
    while (err == OK && r->results_work < (uint64_t) TURN_STEPS * r->options.state.step &&
           (node = list_pop_front(&r->results)) != NULL) {
        struct fetch *f = list_entry(node, struct fetch, node);
        if (r->result_first == NULL && lacks_memory(r, f)) {
            r->result_first = f;
        }
        if (lacks_memory(r, f)) {
            list_push_back(&r->results_parked, node);
            continue;
        }
        /* The time-out is for a call that is stuck, and this one is not. */
        uint64_t soon_us = r->now_us + r->options.retry_us;
        if (timer_is_set(&f->call->timer) && f->call->timer.tick < soon_us >> TIMER_TICK_SHIFT) {
            timer_set(&r->wheel, &f->call->timer, soon_us);
        }
        err = step(r, f);
    }
    return err;
}

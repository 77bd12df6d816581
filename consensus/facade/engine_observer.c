/*
 * engine_observer.c - the engine of a node that is no voter (docs/internals/membership.md).
 *
 * It sends nothing, and only writes down what the facade pulls. So its log holds chosen entries
 * alone. It keeps the giver's epoch, because a voter may pull from it in turn (C11).
 */
#include <stdlib.h>

#include "base/mem.h"
#include "consensus/facade/consensus_internal.h"
#include "consensus/facade/pull_messages.h"

static struct engine *create(void)
{
    return xcalloc(1, sizeof(struct engine));
}

static void start(struct engine *e, const struct hard_state *hard)
{
    engine_trace(e, (struct trace_event){.kind = TRACE_START,
                                         .epoch = hard->epoch,
                                         .index = log_last(e->log)});
}

static void destroy(struct engine *e)
{
    free(e);
}

static void rest(struct engine *e)
{
    e->deadline_us = UINT64_MAX;
}

static void step(struct engine *e, const struct message *m)
{
    struct hard_state hard = e->out->hard;
    uint64_t commit = log_commit(e->log);
    ASSERT(m->type == MSG_PULL_REPLY);
    const struct pull_reply pulled = pull_reply_of(m);
    for (uint32_t i = 0; i < pulled.entries.count; i++) {
        const struct entry *entry = &pulled.entries.items[i];
        if (entry->index == log_commit(e->log) + 1 && log_choose(e->log, entry) == OK) {
            engine_write_entry(e, entry);
        }
    }
    if (pulled.epoch > hard.epoch) {
        hard = (struct hard_state){.epoch = pulled.epoch};
    }
    hard.commit = log_commit(e->log);
    engine_write_hard(e, &hard);
    if (hard.commit > commit) {
        engine_trace(e, (struct trace_event){.kind = TRACE_COMMIT, .index = hard.commit});
    }
}

static int propose(struct engine *e, struct value *value)
{
    (void) e;
    (void) value;
    return ERR_NOT_LEADER;
}

static bool can_propose(const struct engine *e)
{
    (void) e;
    return false;
}

static int read_index(struct engine *e, uint64_t ctx)
{
    (void) e;
    (void) ctx;
    return ERR_NO_LEADER;
}

static void status(const struct engine *e, struct consensus_status *ret_status)
{
    ret_status->role = ROLE_OBSERVER;
    ret_status->proposer = 0;
    ret_status->epoch = e->out->hard.epoch;
}

const struct engine_ops engine_observer_ops = {
    .name = "observer",
    .create = create,
    .start = start,
    .destroy = destroy,
    .tick = rest,
    .step = step,
    .propose = propose,
    .can_propose = can_propose,
    .read = read_index,
    .status = status,
    .settle = rest,
};

/*
 * run_trace.c - hashes the events of a run, and learns from them who leads and who catches up.
 */
#include <inttypes.h>

#include "base/hash/hash.h"
#include "lab/run/core/run_context.h"

/* Cheap, as it is paid for every event; each step depends on all before it. */
static uint64_t fold(uint64_t hash, uint64_t value)
{
    hash = (hash ^ value) * UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ hash >> 29;
}

static uint64_t hash_event(uint64_t hash, const struct trace_event *e)
{
    const uint64_t fields[] = {e->time_us,
                               (uint64_t) e->node << 32 | e->kind,
                               (uint64_t) e->message << 56 | (uint64_t) e->from << 32 | e->to,
                               e->epoch,
                               e->index,
                               e->last,
                               e->ctx,
                               e->hash};
    for (uint32_t i = 0; i < ARRAY_SIZE(fields); i++) {
        hash = fold(hash, fields[i]);
    }
    return e->note == NULL ? hash : hash64_bytes(hash, bytes_str(e->note));
}

static void take_leader(struct run *r, const struct trace_event *event)
{
    if (event->epoch > r->epoch) {
        r->epoch = event->epoch;
        r->leader = event->node;
        if (r->applied == 0) {
            r->early_leaders = r->leaders;
        }
        r->leaders++;
    } else if (event->epoch == r->epoch && event->node != r->leader) {
        run_fail(r, "R1", "nodes %u and %u lead in epoch %" PRIu64, r->leader, event->node,
                 event->epoch);
    }
}

/* A node that dies in the write of C2 may start in a configuration that it never began. */
static void take_configuration(struct run *r, const struct trace_event *event)
{
    const struct run_configuration told = {.number = event->configuration,
                                           .engine = event->engine,
                                           .index = event->kind == TRACE_BEGIN ? event->index : 0};
    r->nodes[event->node].configuration = event->configuration;
    run_configuration(r, event->node, &told);
}

/* After the faults, a node that gets further than before extends the phase. */
static void take_progress(struct run *r, const struct trace_event *event)
{
    bool applies = event->kind == TRACE_APPLY || event->kind == TRACE_RESTORED;
    if (applies) {
        r->applied = u64_max(r->applied, event->index);
    }
    if (r->phase != PHASE_SETTLE && (r->phase != PHASE_GRACE || !r->scenario->core[event->node])) {
        return;
    }
    struct run_node *n = &r->nodes[event->node];
    if (applies && r->applied - event->index < n->lag_min) {
        n->lag_min = r->applied - event->index;
        n->chunk_max = 0;
        run_progress(r);
    } else if (event->kind == TRACE_SEND && event->message == MSG_REPLICA_CHUNK_ASK &&
               event->last > n->chunk_max) {
        n->chunk_max = event->last;
        run_progress(r);
    }
}

void run_take_event(struct run *r, const struct trace_event *event)
{
    uint32_t pending = r->trigger.pending_count;
    r->result->trace_hash = hash_event(r->result->trace_hash, event);
    if (event->kind == TRACE_MARK && event->index < MARKS) {
        r->result->marks[event->index]++;
    } else if (event->kind == TRACE_BECAME_LEADER) {
        take_leader(r, event);
    } else if (event->kind == TRACE_BEGIN || event->kind == TRACE_START) {
        take_configuration(r, event);
    } else if (event->kind == TRACE_RESTORED) {
        run_count(r, COUNT_SNAPSHOTS);
    }
    take_progress(r, event);
    trigger_event(&r->trigger, event);
    if (r->trigger.pending_count != pending) {
        run_wake(r, trigger_due(&r->trigger));
    }
    if (r->hooks->trace.emit != NULL) {
        r->hooks->trace.emit(r->hooks->trace.ctx, event);
    }
}

void run_note(struct run *r, uint32_t node, const char *note)
{
    run_take_event(r, &(struct trace_event) {.time_us = run_now(r),
                                             .node = node,
                                             .engine = engine_number(run_engine(r)),
                                             .kind = TRACE_FAULT,
                                             .note = note});
}

/*
 * context.h - what every module of a replica sees: the options, the log, the engine, the state
 * machine, the time, and the condition of the node as a whole.
 *
 * A field belongs here only if many modules read it. Everything else belongs to one module.
 */
#ifndef SYNOD_KV_REPLICA_CORE_CONTEXT_H
#define SYNOD_KV_REPLICA_CORE_CONTEXT_H

#include "base/timer_wheel.h"
#include "consensus/mark.h"
#include "consensus/flow.h"
#include "kv/replica/replica.h"

/* Says which module a timer in the wheel belongs to. */
enum timer_kind { TIMER_CALL = 1, TIMER_BATCH = 2, TIMER_ROUND = 3, TIMER_FORWARD = 4 };

enum transfer_phase {
    TRANSFER_NONE,
    TRANSFER_RECEIVING, /* a new state is being written, and the old one is still in use */
    TRANSFER_SWITCHING, /* the old state is about to go or is unloaded, so no work on it begins */
};

struct context {
    /* Only replica.c sets the fields of this group. */
    struct replica_options options;
    uint32_t self;
    struct log *log;
    struct consensus *consensus;
    uint64_t now_us;
    uint64_t started_us;
    uint64_t gossiped_us; /* when the last round of gossip ran */
    uint64_t round_us;    /* the time since the round before that; a long pause counts little */
    bool started;    /* the cluster is bootstrapped and the first tick has come: the engine runs */
    bool stopping;   /* a graceful stop has begun */
    uint64_t stored; /* the id of the last write of the log that is durable */
    struct flow unstored; /* the writes after that one; only their bytes are of interest */

    struct memory_plan pools; /* the pool sizer sets this, and lowers `options` to match */

    /* The engine's status, which replica.c refreshes whenever it may have changed. */
    uint32_t configuration;
    const struct engine_ops *engine;
    enum consensus_role role;
    uint32_t leader; /* consensus_status.proposer; with a leaderless engine, usually this node */
    uint64_t epoch;

    /* The snapshot receiver changes these, so no module may keep a pointer to the state. */
    struct state *state;
    bool stateless; /* the state is empty, because it is lost or unloaded; the log cannot fill it */
    bool caught_up; /* see replica_status */
    enum transfer_phase transfer;

    bool degraded; /* the disk monitor has found that a disk hangs, and others can do better */

    /* Any module may set these. */
    bool dirty;            /* something has happened since the last replica_take */
    bool busy;             /* work is left over, because the last turn reached a limit */
    int fatal;             /* the error that replica_take returns from now on */
    uint64_t gossip_at_us; /* when the next round of gossip is due */
    struct timer_wheel wheel;
};

/* Adds the time, the node, the configuration and the engine to the event, and emits it. */
static inline void context_emit(const struct context *ctx, struct trace_event *event)
{
    const struct trace_sink *sink = &ctx->options.consensus.trace;
    if (sink->emit != NULL) {
        event->time_us = ctx->now_us;
        event->node = ctx->self;
        event->configuration = ctx->configuration;
        event->engine = engine_number(ctx->engine);
        sink->emit(sink->ctx, event);
    }
}

static inline void context_trace(const struct context *ctx, struct trace_event event)
{
    context_emit(ctx, &event);
}

/* Reports that a rare branch was taken. */
static inline void context_mark(const struct context *ctx, enum mark mark)
{
    if (ctx->options.consensus.trace.emit != NULL) {
        context_trace(ctx, mark_event(mark));
    }
}

/* Reports a wait or an eviction, but only if a memory plan has set the bound. */
static inline void context_mark_planned(const struct context *ctx, enum mark mark)
{
    if (ctx->options.memory.limit != 0) {
        context_mark(ctx, mark);
    }
}

/* A peer that has said nothing for this long counts as silent. */
static inline uint64_t context_peer_timeout_us(const struct context *ctx)
{
    return ctx->options.gossip_us + ctx->options.consensus.election_us;
}

/* Whether so many rows wait for the state's disk that only urgent batches may be proposed. */
static inline bool context_overloaded(const struct context *ctx)
{
    return state_backlog(ctx->state) > ctx->options.unwritten_max;
}

/* Whether so many entries wait for the log's disk that only urgent batches may be proposed. */
static inline bool context_log_full(const struct context *ctx)
{
    return ctx->unstored.bytes > ctx->pools.unstored;
}

static inline bool context_switching(const struct context *ctx)
{
    return ctx->transfer == TRANSFER_SWITCHING;
}

/* Makes the next tick begin a round of gossip. */
static inline void context_gossip_now(struct context *ctx)
{
    ctx->gossip_at_us = ctx->now_us;
}

#endif

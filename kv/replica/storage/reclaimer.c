/* reclaimer.c - decides whether a snapshot fits, and which old state may go. */
#include "kv/replica/storage/reclaimer.h"

#include "base/mem.h"

enum {
    HEADROOM_BUFFERS = 4,  /* times the write buffers of the state, which a transfer leaves free */
    OVERFLOW_TIMEOUT = 20, /* peer timeouts until a failed attempt is forgotten */
    QUORUM_TIMEOUT = 4,    /* peer timeouts for which a node that lacks memory waits for voters */
    /* A chunk is written whole, so even a tiny disk keeps space for two of the largest. */
    HEADROOM_MIN = 512 * 1024,
};

/* Returns what a state up to this index must wait for before it may be deleted. Peers are asked to
 * scrub only when nothing else is missing, so that their answers are fresh. */
static enum snapshot_wait ask_to_drop(const struct reclaimer *c, uint64_t index)
{
    if (!others_hold(c->others, index, false)) {
        return SNAPSHOT_WAIT_QUORUM;
    }
    verifier_ask(c->verifier);
    return others_hold(c->others, index, true) ? SNAPSHOT_WAIT_NONE : SNAPSHOT_WAIT_SCRUB;
}

static enum snapshot_wait ask_to_drop_state(const struct reclaimer *c)
{
    return ask_to_drop(c, log_commit(c->ctx->log) + 1);
}

bool reclaimer_may_drop_state(const struct reclaimer *c)
{
    return ask_to_drop_state(c) == SNAPSHOT_WAIT_NONE;
}

bool reclaimer_may_unload_state(const struct reclaimer *c)
{
    return state_durable(c->ctx->state) == log_commit(c->ctx->log);
}

/* With storage.reserve off, nothing has scaled the write buffers to a tiny disk. */
static uint64_t headroom_wanted(const struct reclaimer *c)
{
    const struct disk_measure *disk = &c->space->disk;
    uint64_t bytes = HEADROOM_BUFFERS * c->ctx->options.space.buffer_bytes;
    uint64_t share = u64_max((disk->free + disk->state) / 8, HEADROOM_MIN);
    return c->space->measured ? u64_min(bytes, share) : bytes;
}

/* Whether the index of the snapshot may not fit into memory next to the old one. */
static bool memory_lacks(const struct reclaimer *c, const struct peer *sender)
{
    const struct memory_monitor *memory = c->space->memory;
    if (state_applied(c->ctx->state) == 0) {
        return false;
    }
    uint64_t own_bytes = u64_max(space_monitor_snapshot_size(c->space), 1);
    return !memory_monitor_fits_second_state(memory, sender->state_bytes * 100 / own_bytes) ||
           !memory_monitor_fits_beside(memory, c->footprint);
}

/* A node that has just returned has not heard all voters yet. If too many stay away, the cluster
 * needs this node, which must then keep the files of its state. */
static bool quorum_expected(struct reclaimer *c)
{
    if (c->quorum_until_us == 0 || ask_to_drop_state(c) != SNAPSHOT_WAIT_QUORUM) {
        c->quorum_until_us = c->ctx->now_us + QUORUM_TIMEOUT * context_peer_timeout_us(c->ctx);
    }
    return c->ctx->now_us < c->quorum_until_us;
}

/* Returns the plan for a node whose disk can hold both states. */
static enum snapshot_plan plan_memory(struct reclaimer *c, const struct peer *sender)
{
    if (!memory_lacks(c, sender)) {
        return PLAN_RECEIVE;
    }
    if (!quorum_expected(c)) {
        return reclaimer_may_unload_state(c) ? PLAN_UNLOAD_STATE : PLAN_WAIT;
    }
    if (!reclaimer_may_drop_state(c)) {
        const bool asked = ask_to_drop_state(c) == SNAPSHOT_WAIT_SCRUB;
        c->wait = asked ? SNAPSHOT_WAIT_SCRUB : SNAPSHOT_WAIT_VOTERS;
        return PLAN_WAIT;
    }
    context_mark(c->ctx, MARK_MEMORY_STATE_DROPPED);
    return PLAN_DROP_STATE;
}

enum snapshot_plan reclaimer_plan(struct reclaimer *c, const struct peer *sender)
{
    const struct space_monitor *s = c->space;
    const struct disk_measure *disk = &s->disk;
    ASSERT(c->ctx->transfer == TRANSFER_NONE);
    if (s->outdated || s->discarding || s->deleting_evidence) {
        return PLAN_WAIT;
    }
    uint64_t learned = c->ctx->now_us < c->overflow_until_us ? c->free_before : 0;
    uint64_t old_state = state_applied(c->ctx->state) > 0 ? disk->state : 0;
    c->headroom = headroom_wanted(c);
    c->needed = u64_max(sender->state_bytes, learned) + c->headroom;
    c->wait = SNAPSHOT_WAIT_NONE;
    if (!s->measured || c->needed <= disk->free) {
        const enum snapshot_plan plan = plan_memory(c, sender);
        if (plan == PLAN_RECEIVE || plan == PLAN_UNLOAD_STATE) {
            c->free_before = disk->free;
            c->overflow_until_us = 0;
        }
        return plan;
    }
    if (disk->evidence > 0 && others_hold(c->others, c->evidence_index, false)) {
        c->wait = ask_to_drop(c, c->evidence_index);
        return PLAN_WAIT; /* reclaimer_run deletes the evidence first */
    }
    if (c->needed <= disk->free + old_state) {
        c->wait = ask_to_drop_state(c);
        return c->wait == SNAPSHOT_WAIT_NONE ? PLAN_DROP_STATE : PLAN_WAIT;
    }
    bool fits = c->needed <= disk->free + old_state + disk->evidence;
    c->wait = fits ? SNAPSHOT_WAIT_QUORUM : SNAPSHOT_WAIT_SPACE;
    return PLAN_WAIT;
}

void reclaimer_unneeded(struct reclaimer *c)
{
    c->wait = SNAPSHOT_WAIT_NONE;
    c->needed = 0;
    c->quorum_until_us = 0;
}

bool reclaimer_paused(const struct reclaimer *c)
{
    return c->space->measured && c->space->disk.free < c->headroom + c->space->received_bytes;
}

bool reclaimer_overflows(struct reclaimer *c)
{
    const struct space_monitor *s = c->space;
    if (!s->measured || s->disk.free >= c->headroom || s->deleting_evidence || s->outdated) {
        return false;
    }
    c->overflow_until_us = c->ctx->now_us + OVERFLOW_TIMEOUT * context_peer_timeout_us(c->ctx);
    return true;
}

bool reclaimer_outgrows_memory(struct reclaimer *c, uint64_t footprint)
{
    const bool has_state = state_applied(c->ctx->state) > 0;
    c->footprint = u64_max(c->footprint, footprint);
    return has_state && !memory_monitor_fits_beside(c->space->memory, footprint);
}

void reclaimer_forget_footprint(struct reclaimer *c)
{
    c->footprint = 0;
}

void reclaimer_run(struct reclaimer *c, uint64_t received)
{
    if (c->space->disk.evidence > 0 && !c->space->deleting_evidence && !c->space->outdated &&
        space_monitor_tight(c->space, c->needed - u64_min(c->needed, received)) &&
        ask_to_drop(c, c->evidence_index) == SNAPSHOT_WAIT_NONE) {
        space_monitor_delete(c->space, SNAPSHOT_DROP_EVIDENCE);
    }
}

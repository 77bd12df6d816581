/*
 * observer_read.c - checks the value of each read index, and the reads that rely on it (R9, C5).
 *
 * The floor of a read is the highest slot that any node knew to be chosen when the read began,
 * provided that all earlier slots were chosen. A read index below it is a violation, even if the
 * node happens to have applied more by the time it answers.
 */
#include "base/mem.h"
#include "lab/check/observer_internal.h"
#include "lab/support/own_engine.h"

/* What was true when a node asked its engine for a read index. */
struct obs_read {
    uint64_t floor;
    uint64_t sends; /* how many messages all engines had sent */
};

uint64_t observer_invoked(struct observer *o)
{
    const struct obs_era *era = o->founders;
    while (era->end <= o->committed) {
        era = era->next;
    }
    for (uint64_t i = u64_min(era->chosen_prefix, era->end); i > o->committed; i--) {
        if (era->places[i - era->base].known) {
            return i;
        }
    }
    return o->committed;
}

void observer_read_asked(struct observer *o, struct obs_node *n, uint64_t ctx)
{
    struct obs_read *read = map_get(&n->reads, ctx); /* an earlier incarnation may have used ctx */
    if (read == NULL) {
        read = arena_alloc(&o->arena, sizeof *read);
        ERR_IGNORE(map_put(&n->reads, ctx, read)); /* a read that finds no room is not checked */
    }
    *read = (struct obs_read) {.floor = observer_invoked(o), .sends = o->sends};
}

/* Only a quorum can rule out that slots were chosen elsewhere. Without this check, an engine that
 * skips the quorum would be caught only if that has just happened. A user's engine is exempt,
 * and so is one that declares that it trusts clocks. */
static bool check_confirmed(struct observer *o, const struct obs_node *n,
                            const struct obs_read *read, struct log_pos where)
{
    uint32_t senders = 0;
    for (uint32_t i = 0; i < n->era->voters.count; i++) {
        const struct obs_node *voter = observer_node(o, n->era->voters.ids[i]);
        senders |= voter == n || voter->last_send > read->sends ? 1U << i : 0;
    }
    const struct engine_ops *engine =
        n->era == o->founders ? o->options.engine : engine_by_id(n->era->configuration.engine);
    return is_quorum(o, senders) || own_engine_is(o->options.engine) || engine->trusts_clocks ||
           observer_fail_quorum(o, "R9", n, where, "may serve an unconfirmed read", senders,
                                "been heard from since the read began");
}

void observer_read_ready(struct observer *o, struct obs_node *n, const struct trace_event *e)
{
    const struct obs_read *read = map_get(&n->reads, e->ctx);
    const struct log_pos where = at(e->index, 0);
    /* C5: an index at the end of the configuration is high enough, because it serves no read. */
    if (read == NULL || (RULE(o, e->index >= u64_min(read->floor, n->era->end), "R9", n, where,
                              "may serve a read; before the read, a node knew the chosen value at",
                              at(read->floor, 0)) &&
                         check_confirmed(o, n, read, where))) {
        observer_read_point(n, e);
    }
}

void observer_read_point(struct obs_node *n, const struct trace_event *e)
{
    n->heard_us = e->time_us;
    observer_mark(n, u64_min(e->index, OBSERVER_INDEX_MAX))->read_us = e->time_us;
}

void observer_void_read_points(struct obs_node *n)
{
    for (uint64_t i = n->era->end; i < n->marks_size; i++) {
        n->marks[i].read_us = 0;
    }
}

void observer_read(struct observer *o, uint32_t node, struct observer_call call)
{
    struct obs_node *n = observer_enter(o, node);
    uint64_t index = call.floor;
    while (index <= n->applied && observer_mark(n, index)->read_us < call.asked_us) {
        index++;
    }
    (void) RULE(o, index <= n->applied, o->founders->next == NULL ? "R9" : "C5", n,
                at(n->applied, 0), "answered a read without having applied a valid read index",
                at(0, 0));
}

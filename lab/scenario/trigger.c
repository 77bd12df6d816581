/*
 * trigger.c - decides when the steps of a scenario are due, for both back ends.
 */
#include "lab/scenario/trigger.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "consensus/mark.h"

/* Goes on to the next step at a time. */
static void skip_conditions(struct trigger *t)
{
    const struct scenario *s = t->scenario;
    while (t->next < s->steps_count && s->steps[t->next].when.kind != WHEN_TIME) {
        t->next++;
    }
}

void trigger_init(struct trigger *t, const struct scenario *scenario)
{
    *t = (struct trigger){.scenario = scenario};
    t->fired = xcalloc(u64_max(scenario->steps_count, 1), sizeof *t->fired);
    for (uint32_t i = 0; i < scenario->steps_count; i++) {
        t->conditions[scenario->steps[i].when.kind]++;
    }
    for (uint32_t i = 0; i < scenario->requirements_count; i++) {
        t->conditions[scenario->requirements[i].when.kind]++;
    }
    skip_conditions(t);
}

void trigger_release(struct trigger *t)
{
    free(t->pending);
    free(t->fired);
    t->pending = NULL;
    t->fired = NULL;
}

/* Of equal times, the end of a fault goes before other steps, which it would otherwise undo. */
static bool goes_before(const struct trigger_due *a, const struct trigger_due *b)
{
    if (a->at_us != b->at_us) {
        return a->at_us < b->at_us;
    }
    return a->origin == TRIGGER_END && b->origin != TRIGGER_END;
}

/* Adds a step after all that it does not go before. */
static void add(struct trigger *t, const struct trigger_due *due)
{
    if (t->pending_count == TRIGGER_PENDING_MAX) {
        t->dropped++;
        return;
    }
    if (t->pending == NULL) {
        t->pending = xcalloc(TRIGGER_PENDING_MAX, sizeof *t->pending);
    }
    uint32_t at = t->pending_count++;
    for (; at > 0 && !goes_before(due, &t->pending[at - 1]); at--) {
        t->pending[at] = t->pending[at - 1];
    }
    t->pending[at] = *due;
}

static uint64_t step_due(const struct trigger *t)
{
    return t->next < t->scenario->steps_count ? t->scenario->steps[t->next].at_us : UINT64_MAX;
}

uint64_t trigger_due(const struct trigger *t)
{
    return t->pending_count > 0 ? u64_min(t->pending[t->pending_count - 1].at_us, step_due(t))
                                : step_due(t);
}

bool trigger_next(struct trigger *t, uint64_t now_us, struct trigger_due *ret_due)
{
    uint64_t at_us = trigger_due(t);
    if (at_us == UINT64_MAX || at_us > now_us) {
        return false;
    }
    const struct trigger_due timed = {.at_us = step_due(t), .origin = t->next};
    if (t->pending_count > 0 && goes_before(&t->pending[t->pending_count - 1], &timed)) {
        *ret_due = t->pending[--t->pending_count];
        return true;
    }
    *ret_due = (struct trigger_due) {at_us, t->scenario->steps[t->next], t->next};
    t->next++;
    skip_conditions(t);
    return true;
}

/* Conditions. */

/* What just happened; what is not said of it is 0. */
struct happened {
    uint64_t now_us;
    uint32_t node;
    uint64_t count;
    uint64_t count_before; /* of the commits or writes */
};

static bool holds(const struct scenario_when *when, const struct happened *h, uint64_t fired)
{
    switch (when->kind) {
    case WHEN_LEADER_IS:
    case WHEN_STOPS:
        return when->node == h->node;
    case WHEN_CONFIGURATION_IS:
        return when->count == h->count;
    case WHEN_COMMIT:
    case WHEN_WRITES:
        /* the next multiple; without an overflow */
        return h->count / when->count > fired;
    default:
        return true;
    }
}

/* For `never`, only a multiple that is reached just now counts. One from before the span does not,
 * nor does a node that learns of an old commit. */
static bool breaks_never(const struct trigger *t, const struct scenario_when *when,
                         const struct happened *h)
{
    bool counts = when->kind == WHEN_COMMIT || when->kind == WHEN_WRITES;
    uint64_t multiples = counts ? h->count_before / when->count : 0;
    return h->now_us < t->scenario->length_us && holds(when, h, multiples);
}

static void see(struct trigger *t, uint32_t requirement, uint64_t now_us)
{
    const struct scenario_requirement *q = &t->scenario->requirements[requirement];
    struct trigger_seen *seen = &t->seen[requirement];
    if (now_us >= q->from_us && (q->to_us == 0 || now_us <= q->to_us) && seen->times++ == 0) {
        seen->first_us = now_us;
    }
}

/* A span that begins at 0 begins with the first leader. */
static void set_leader(struct trigger *t, uint32_t node, uint64_t now_us)
{
    for (uint32_t i = 0; i < t->scenario->requirements_count; i++) {
        const struct scenario_requirement *q = &t->scenario->requirements[i];
        if (now_us < q->from_us || (q->from_us == 0 && t->last_leader == 0)) {
            t->seen[i].leader = node;
        } else if (q->kind == REQUIRE_LEADER_STAYS) {
            see(t, i, now_us);
        }
    }
    t->leader = node;
    t->last_leader = node != 0 ? node : t->last_leader;
}

static void fire(struct trigger *t, uint8_t kind, const struct happened *h)
{
    const struct scenario *s = t->scenario;
    if (t->conditions[kind] == 0) {
        return;
    }
    for (uint32_t i = 0; i < s->steps_count && s->steps[i].at_us <= h->now_us; i++) {
        const struct scenario_step *step = &s->steps[i];
        if (step->when.kind == kind && t->fired[i] < u64_max(step->when.times, 1) &&
            holds(&step->when, h, t->fired[i])) {
            struct trigger_due due = {h->now_us + step->when.after_us, *step, i};
            due.step.a = step->a == SCENARIO_NODE_IT ? h->node : step->a;
            t->fired[i]++;
            add(t, &due);
        }
    }
    for (uint32_t i = 0; i < s->requirements_count; i++) {
        const struct scenario_requirement *q = &s->requirements[i];
        if (q->when.kind != kind) {
            continue;
        }
        if (q->never ? breaks_never(t, &q->when, h) : holds(&q->when, h, t->seen[i].times)) {
            see(t, i, h->now_us);
        }
    }
}

static void stop_standing(struct trigger *t, uint32_t node)
{
    if (node <= SCENARIO_NODES_MAX) {
        t->standing[node] = false;
    }
}

static void on_candidate(struct trigger *t, const struct trace_event *e)
{
    if (e->node > SCENARIO_NODES_MAX ||
        (t->standing[e->node] && t->stands_for[e->node] == e->epoch)) {
        return;
    }
    t->standing[e->node] = true;
    t->stands_for[e->node] = e->epoch;
    fire(t, WHEN_ELECTION, &(struct happened){.now_us = e->time_us, .node = e->node});
}

/* Reports an event that `never` forbids, although steps and other requirements ignore it. */
static void fire_for_never(struct trigger *t, uint8_t kind, const struct happened *h)
{
    for (uint32_t i = 0; i < t->scenario->requirements_count; i++) {
        const struct scenario_requirement *q = &t->scenario->requirements[i];
        if (q->never && q->when.kind == kind && breaks_never(t, &q->when, h)) {
            see(t, i, h->now_us);
        }
    }
}

static void on_leader(struct trigger *t, const struct trace_event *e)
{
    const struct happened h = {.now_us = e->time_us, .node = e->node};
    bool first = t->epoch == 0;
    stop_standing(t, e->node);
    if (e->epoch <= t->epoch) {
        fire_for_never(t, WHEN_LEADER_IS, &h); /* Its votes came late. */
        fire_for_never(t, WHEN_LEADER_ELECTED, &h);
        return; /* of the past: another leads already */
    }
    t->epoch = e->epoch;
    set_leader(t, e->node, e->time_us);
    if (!first) {
        fire(t, WHEN_LEADER_CHANGES, &h);
    }
    fire(t, WHEN_LEADER_IS, &h);
    fire(t, WHEN_LEADER_ELECTED, &h);
}

static void leads_no_more(struct trigger *t, uint32_t node, uint64_t now_us)
{
    stop_standing(t, node);
    if (t->leader != 0 && t->leader == node) {
        set_leader(t, 0, now_us);
        fire(t, WHEN_NO_LEADER, &(struct happened){.now_us = now_us, .node = node});
    }
}

void trigger_event(struct trigger *t, const struct trace_event *event)
{
    struct happened h = {.now_us = event->time_us, .node = event->node};
    if (epoch_first(event->configuration) > t->epoch) { /* the old leader may not know yet */
        t->epoch = epoch_first(event->configuration);
        leads_no_more(t, t->leader, event->time_us);
    }
    switch (event->kind) {
    case TRACE_END:
        leads_no_more(t, event->node, event->time_us);
        fire(t, WHEN_ENDS, &h);
        break;
    case TRACE_BEGIN:
        fire(t, WHEN_BEGINS, &h);
        h.count = event->configuration;
        fire(t, WHEN_CONFIGURATION_IS, &h);
        break;
    case TRACE_SEND:
    case TRACE_RECEIVE:
        if (event->message == MSG_REPLICA_CHUNK) {
            fire(t, event->kind == TRACE_SEND ? WHEN_CHUNK_LEAVES : WHEN_CHUNK_ARRIVES, &h);
        } else if (event->message == MSG_REPLICA_READ && event->kind == TRACE_SEND) {
            fire(t, WHEN_OBSERVER_READS, &h);
        }
        break;
    case TRACE_INSTALL:
        leads_no_more(t, event->node, event->time_us);
        fire(t, WHEN_INSTALLS, &h);
        break;
    case TRACE_BECAME_LEADER:
        on_leader(t, event);
        break;
    case TRACE_BECAME_CANDIDATE:
        on_candidate(t, event);
        break;
    case TRACE_MARK:
        if (event->index == MARK_MULTIPAXOS_TRANSFER) { /* It prepares, and traces no candidacy. */
            fire_for_never(t, WHEN_ELECTION, &h);
        }
        break;
    case TRACE_BECAME_FOLLOWER:
        leads_no_more(t, event->node, event->time_us);
        break;
    case TRACE_STEP_DOWN:
        if (event->to == 0) { /* else it asks another to take over, and leads until then */
            leads_no_more(t, event->node, event->time_us);
        }
        break;
    case TRACE_COMMIT:
        h.count_before = t->commit;
        if (event->index > t->commit) {
            t->commit = event->index;
        }
        h.count = t->commit;
        fire(t, WHEN_COMMIT, &h);
        break;
    default:
        break;
    }
}

void trigger_write(struct trigger *t, uint64_t now_us)
{
    struct happened h = {.now_us = now_us, .count_before = t->writes};
    h.count = ++t->writes;
    fire(t, WHEN_WRITES, &h);
}

void trigger_down(struct trigger *t, uint32_t node, uint64_t now_us)
{
    leads_no_more(t, node, now_us);
    fire(t, WHEN_STOPS, &(struct happened){.now_us = now_us, .node = node});
}

uint64_t trigger_end_us(const struct trigger *t, const struct scenario_step *step, uint64_t now_us)
{
    const struct scenario *s = t->scenario;
    uint64_t end_us = now_us + step->for_us;
    if (step->when.kind != WHEN_TIME) {
        return end_us;
    }
    for (uint32_t i = t->next; i < s->steps_count && s->steps[i].at_us < end_us; i++) {
        if (s->steps[i].when.kind == WHEN_TIME && s->steps[i].at_us >= step->at_us + step->for_us) {
            return s->steps[i].at_us;
        }
    }
    return end_us;
}

void trigger_undo(struct trigger *t, const struct scenario_step *step, uint32_t node,
                  uint64_t now_us)
{
    struct scenario_step end;
    if (scenario_undo(step, node, &end)) {
        end.at_us = trigger_end_us(t, step, now_us);
        trigger_end(t, &end);
    }
}

void trigger_end(struct trigger *t, const struct scenario_step *end)
{
    add(t, &(struct trigger_due) {end->at_us, *end, TRIGGER_END});
}

uint32_t trigger_leader(const struct trigger *t)
{
    return t->leader;
}

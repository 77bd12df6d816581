/*
 * run.c - a run: its verdict, its trace, its time, and what is known of its nodes.
 */
#include "lab/run/run.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "lab/run/run_internal.h"

enum {
    SEEN_MAX = 1 << 22,  /* values at revisions that clients are told about, in one run */
    RESTART_US = 100000, /* when the faults are over: until a node that stopped is up again */
    STRETCH_MAX = 20,    /* progress makes a phase at most this many times as long */
};

const char *run_count_text(uint32_t count)
{
    static const char *const texts[] = {
#define X(name, text) text,
        RUN_COUNT_MAP(X)
#undef X
    };
    return count < ARRAY_SIZE(texts) ? texts[count] : "unknown";
}

bool run_as_expected(const struct scenario *scenario, const struct run_result *result)
{
    if (!scenario->expect_red || !result->red) {
        return scenario->expect_red == result->red && !run_is_void(result);
    }
    return scenario->expect_property[0] == '\0' ||
           strcmp(scenario->expect_property, result->property) == 0;
}

/* Time. */

uint64_t run_now(const struct run *r)
{
    return r->world->ops->now(r->world);
}

void run_wake(struct run *r, uint64_t at_us)
{
    if (at_us < r->due_us) {
        r->due_us = at_us;
        r->world->ops->wake(r->world, at_us);
    }
}

void run_phase(struct run *r, enum run_phase phase, uint64_t patience_us)
{
    r->phase = (uint8_t) phase;
    r->phase_us = run_now(r);
    r->patience_us = patience_us;
    r->deadline_us = r->phase_us + patience_us;
}

void run_progress(struct run *r)
{
    uint64_t latest_us = r->phase_us + STRETCH_MAX * r->patience_us;
    r->deadline_us = u64_max(r->deadline_us, u64_min(run_now(r) + r->patience_us / 2, latest_us));
}

const char *run_phase_name(const struct run *r)
{
    static const char *const names[PHASES] = {"nodes start",  "faults",      "settling",
                                              "reading back", "no majority", "core heals",
                                              "watching",     "draining",    "over"};
    return names[r->phase];
}

static void restart_nodes(struct run *r, uint64_t now)
{
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        if (r->nodes[i].restart_us <= now) {
            r->nodes[i].restart_us = UINT64_MAX;
            run_start_node(r, i);
        }
    }
}

static uint64_t next_due(const struct run *r)
{
    uint64_t due_us = u64_min(u64_min(run_clients_due(r), run_operators_due(r)), r->deadline_us);
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        due_us = u64_min(due_us, r->nodes[i].restart_us);
    }
    if (r->phase == PHASE_FAULTS) {
        due_us = u64_min(due_us, trigger_due(&r->trigger));
    }
    bool asks = r->phase == PHASE_SETTLE && run_clients_idle(r);
    return asks ? u64_min(due_us, r->ask_us) : due_us;
}

void run_turn(struct run *r)
{
    uint64_t now = run_now(r);
    r->due_us = UINT64_MAX;
    if (r->phase == PHASE_FAULTS) {
        run_take_steps(r, u64_min(now, r->length_us));
        if (r->hooks->steer != NULL && r->hooks->steer(r->hooks->steer_ctx, r, now)) {
            r->length_us = u64_min(r->length_us, now);
            r->deadline_us = r->length_us;
        }
        run_stall_update(r);
    }
    restart_nodes(r, now);
    run_operators_turn(r, now);
    if (!run_over(r)) {
        run_clients_turn(r, now);
    }
    if (!run_over(r)) {
        run_end_turn(r, now);
    }
    run_wake(r, next_due(r));
}

/* Verdict. */

bool run_over(const struct run *r)
{
    return (r->result->red && !r->world->unmanaged) || r->phase == PHASE_OVER;
}

void run_fail(struct run *r, const char *property, const char *format, ...)
{
    struct run_result *result = r->result;
    va_list args;
    if (result->red) {
        return;
    }
    result->red = true;
    result->unmet[0] = '\0';
    result->at_us = run_now(r);
    (void) snprintf(result->property, sizeof result->property, "%s", property);
    va_start(args, format);
    (void) vsnprintf(result->text, sizeof result->text, format, args); /* a longer line is cut */
    va_end(args);
}

/* Trace. */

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
    run_end_event(r, event);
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
    run_take_event(r, &(struct trace_event){.time_us = run_now(r),
                                            .node = node,
                                            .engine = engine_number(run_engine(r)),
                                            .kind = TRACE_FAULT,
                                            .note = note});
}

/* Nodes. */

uint32_t run_leader(const struct run *r)
{
    if (engine_has_leader(run_engine(r))) {
        return trigger_leader(&r->trigger);
    }
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        if (r->nodes[i].up && run_is_member(r, i)) {
            return i;
        }
    }
    return 0;
}

void run_begun(struct run *r)
{
    r->begun = true;
}

void run_node_up(struct run *r, uint32_t node)
{
    r->nodes[node].up = true;
    r->nodes[node].life++;
    run_effects_update(r);
    run_outages_update(r);
}

void run_node_down(struct run *r, uint32_t node)
{
    r->nodes[node].up = false;
    r->nodes[node].known = false;
    run_outages_update(r);
    run_stall_update(r);
    trigger_down(&r->trigger, node, run_now(r));
    run_wake(r, trigger_due(&r->trigger));
}

enum run_reason run_node_ended(struct run *r, uint32_t node, uint32_t reasons)
{
    struct run_node *n = &r->nodes[node];
    uint32_t had = n->reasons & reasons;
    if ((had & REASON_DISK_FAILS) != 0) {
        run_count(r, COUNT_STOPS);
        n->reasons &= (uint8_t) ~REASON_DISK_FAILS;
        if (r->phase > PHASE_FAULTS) {
            run_restart_soon(r, node);
        }
        return REASON_DISK_FAILS;
    }
    if ((had & REASON_OLD_IMAGE) != 0) {
        run_count(r, COUNT_STALE);
        n->out = true;
        return REASON_OLD_IMAGE;
    }
    if (had != 0) {
        run_count(r, COUNT_REFUSALS);
        n->out = (had & REASON_DAMAGED) != 0; /* a wiped one may try again */
    }
    return (enum run_reason) had;
}

void run_restart_soon(struct run *r, uint32_t node)
{
    r->nodes[node].restart_us = run_now(r) + RESTART_US;
    run_wake(r, r->nodes[node].restart_us);
}

void run_node_wiped(struct run *r, uint32_t node)
{
    run_note(r, node, scenario_step_note(STEP_DISK_WIPE));
    run_count(r, COUNT_WIPES);
    r->nodes[node].reasons |= REASON_WIPED;
    r->nodes[node].out = false;
}

void run_reason_gone(struct run *r, uint32_t node, enum run_reason reason)
{
    r->nodes[node].reasons &= (uint8_t) ~reason;
}

void run_status(struct run *r, uint32_t node, const struct run_status *status)
{
    r->nodes[node].status = *status;
    r->nodes[node].known = r->nodes[node].up;
    run_wake(r, run_now(r));
}

/* Life. */

struct run *run_new(const struct scenario *scenario, struct world *world,
                    const struct run_hooks *hooks, struct run_result *ret_result)
{
    static const struct run_hooks none;
    struct run *r = xcalloc(1, sizeof *r);
    ASSERT(scenario->engine != NULL);
    *ret_result = (struct run_result){0};
    r->scenario = scenario;
    r->world = world;
    r->hooks = hooks == NULL ? &none : hooks;
    r->result = ret_result;
    r->due_us = UINT64_MAX;
    r->deadline_us = UINT64_MAX;
    r->length_us = scenario->length_us;
    r->configurations = xcalloc(1, sizeof *r->configurations);
    r->configurations[0].engine = engine_number(scenario->engine);
    r->configurations[0].listed = true;
    run_keys_init(&r->keys, scenario);
    run_ledger_begin(r);
    rights_init(&r->rights);
    trigger_init(&r->trigger, scenario);
    r->steps.done = xcalloc(u64_max(scenario->steps_count, 1), sizeof *r->steps.done);
    rng_init(&r->rate_rng, scenario->seed ^ UINT64_C(0x72617465));
    map_init(&r->seen, SEEN_MAX);
    buf_init(&r->request, SIZE_MAX / 4);
    for (uint32_t i = 0; i < ARRAY_SIZE(r->values); i++) {
        buf_init(&r->values[i], SIZE_MAX / 4);
    }
    r->history_owned = r->hooks->history == NULL;
    r->history = r->history_owned ? history_new() : r->hooks->history;
    for (uint32_t a = 1; a <= scenario->nodes; a++) {
        r->nodes[a].restart_us = UINT64_MAX;
        r->nodes[a].out = a > scenario_founders(scenario);
        r->nodes[a].id = r->nodes[a].out ? 0 : a;
        r->configurations[0].members[a].id = r->nodes[a].id;
        for (uint32_t b = 1; b <= scenario->nodes; b++) {
            r->links[a][b] = world->link;
        }
    }
    return r;
}

void run_begin(struct run *r)
{
    r->phase = PHASE_FAULTS;
    r->deadline_us = r->length_us;
    run_clients_begin(r);
    run_wake(r, next_due(r));
}

void run_count_world(struct run *r, uint64_t counts[RUN_COUNTS])
{
    memmove(counts, r->result->counts, sizeof r->result->counts);
    counts[COUNT_LEADERS] = r->leaders;
    counts[COUNT_CHANGES] = r->newest;
    if (!r->world->unmanaged) {
        r->world->ops->count(r->world, counts);
    }
}

void run_free(struct run *r)
{
    if (r == NULL) {
        return;
    }
    if (r->phase == PHASE_FAULTS) { /* red or stopped meanwhile */
        run_count_world(r, r->result->length_counts);
    }
    run_count_world(r, r->result->counts);
    r->result->virtual_us = run_now(r);
    r->result->engine = engine_number(run_engine(r));
    free(r->configurations);
    ledger_free(r->ledger.checker);
    rights_release(&r->rights);
    run_clients_release(r);
    run_keys_release(&r->keys);
    trigger_release(&r->trigger);
    free(r->steps.done);
    free(r->steps.pending);
    map_release(&r->seen);
    buf_release(&r->request);
    for (uint32_t i = 0; i < ARRAY_SIZE(r->values); i++) {
        buf_release(&r->values[i]);
    }
    if (r->history_owned) {
        history_free(r->history);
    }
    free(r);
}

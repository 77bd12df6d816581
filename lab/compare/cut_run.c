/*
 * cut_run.c - a run of figure E10. See cut_run.h.
 */
#include "lab/compare/cut_run.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "lab/sim/sim.h"

enum {
    CLIENTS = 8,
    KEYS = 3,
    T = CUT_ELECTION_US,
};

static void shorten_times(struct scenario *s)
{
    s->options[OPTION_ELECTION] = T;
    s->options[OPTION_HEARTBEAT] = T / 4;
    s->options[OPTION_RESEND] = 2 * T / 5;
    s->options[OPTION_BACKOFF_MIN] = T / 100;
    s->options[OPTION_BACKOFF_MAX] = T;
    s->options[OPTION_RETRY] = T;
    s->options[OPTION_READ_RETRY] = 2 * T / 5;
    s->options[OPTION_GOSSIP] = T;
    s->options[OPTION_FLUSH] = T;
    s->delay = (struct scenario_span){100, 2000};
    s->log_disk = (struct scenario_span){100, 1500};
}

static void add(struct scenario *s, uint64_t elections, struct scenario_step step)
{
    step.at_us = elections * T;
    scenario_add(s, &step);
}

static bool make_scenario(const void *input, const struct outcome *o, struct scenario *s)
{
    const struct cut_run *run = input;
    if (run->engine == NULL) {
        return false;
    }
    scenario_init(s, run->engine, o->seed);
    (void) snprintf(s->about, sizeof s->about, "cuts 0x%x of %u nodes", (unsigned) run->class.cuts,
                    (unsigned) run->nodes);
    s->nodes = run->nodes;
    s->length_us = (uint64_t) CUT_END * T;
    shorten_times(s);
    s->clients = CLIENTS;
    s->keys = KEYS;
    s->think = (struct scenario_span){T / 5, 3 * T / 5};
    s->timeout_us = 3 * T / 4;
    s->retry_percent = 30;
    memset(s->mix, 0, sizeof s->mix);
    s->mix[SCENARIO_OP_PUT] = 3;
    s->mix[SCENARIO_OP_GET] = 2;
    s->mix[SCENARIO_OP_APPEND] = 1;
    if (engine_has_leader(run->engine)) {
        add(s, 3, (struct scenario_step){.kind = STEP_TRANSFER, .a = 1});
        add(s, 4, (struct scenario_step){.kind = STEP_TRANSFER, .a = 1});
    }
    for (uint32_t a = 1; a <= run->nodes; a++) {
        for (uint32_t b = 1; b <= run->nodes; b++) {
            if (a != b && (run->class.cuts >> cut_space_bit(run->nodes, a, b) & 1) != 0) {
                add(s, CUT_AT, (struct scenario_step){.kind = STEP_CUT, .a = a, .b = b});
            }
        }
    }
    add(s, HEAL_AT, (struct scenario_step){.kind = STEP_HEAL});
    return true;
}

struct watch {
    double *values;
    uint64_t epoch;
    uint32_t leader;   /* of the newest epoch before the cut */
    uint32_t answered; /* bit n - 1: node n answered a call that was made while cut */
    struct {
        uint64_t ctx;
        bool during; /* it was made while cut */
    } calls[SCENARIO_CLIENTS_MAX];
};

static void on_event(void *ctx, const struct trace_event *event)
{
    struct watch *w = ctx;
    uint64_t client = event->ctx >> 40;
    bool before = event->time_us < (uint64_t) CUT_AT * T;
    bool cut = !before && event->time_us < (uint64_t) HEAL_AT * T;
    switch (event->kind) {
    case TRACE_BECAME_LEADER:
        w->values[CUT_LEADERS] += cut ? 1 : 0;
        if (before && event->epoch >= w->epoch) {
            w->epoch = event->epoch;
            w->leader = event->node;
        }
        break;
    case TRACE_REQUEST:
        if (client < SCENARIO_CLIENTS_MAX) {
            w->calls[client].ctx = event->ctx;
            w->calls[client].during = cut;
        }
        break;
    case TRACE_REPLY:
        if (cut && client < SCENARIO_CLIENTS_MAX && w->calls[client].ctx == event->ctx &&
            w->calls[client].during && strcmp(event->note, err_name(OK)) == 0) {
            w->answered |= 1u << (event->node - 1);
        }
        break;
    default:
        break;
    }
}

/* From `from` to the first answer before `to` of a write that was called after it; NAN: none. */
static double first_write(const struct history *h, uint64_t from_us, uint64_t to_us)
{
    uint64_t first = UINT64_MAX;
    for (uint32_t i = 0; i < history_count(h); i++) {
        const struct history_op *op = history_get(h, i);
        uint64_t at = op->return_ns / 1000;
        bool write = op->kind == HIST_PUT || op->kind == HIST_APPEND;
        if (write && op->result == HIST_OK && op->call_ns / 1000 >= from_us && at < to_us) {
            first = u64_min(first, at - from_us);
        }
    }
    return first == UINT64_MAX ? NAN : (double) first;
}

/* What the answers mean, by what the cuts leave. */
static void judge(const struct cut_run *run, const struct watch *w, double first_us)
{
    double *v = w->values;
    const uint32_t nodes = run->nodes;
    const uint32_t cuts = run->class.cuts;
    bool leads = engine_has_leader(run->engine);
    uint32_t core = cut_space_core(nodes, cuts);
    uint32_t others = w->answered & ~(leads ? 1u : 0u);
    v[CUT_UP] = isnan(first_us) ? 0 : 1;
    v[cut_space_has_hub(nodes, cuts) ? CUT_HUB_DOWN : CUT_WONDER] =
        cut_space_has_hub(nodes, cuts) ? 1 - v[CUT_UP] : v[CUT_UP];
    if (cut_space_has_core(nodes, cuts)) {
        v[CUT_CORE_FIRST] = first_us;
        v[CUT_CORE_DOWN] = first_us <= CUT_AVAILABLE_ELECTIONS * T ? 0 : 1; /* NAN: down */
        v[CUT_CORE_PART] = (w->answered & core) != core ? 1 : 0;
    }
    v[CUT_LEADER_UP] = leads ? (double) (w->answered & 1) : NAN;
    v[CUT_OTHER_UP] = (double) __builtin_popcount(others) / (nodes - (leads ? 1 : 0));
}

static void run_cluster(const struct cut_run *run, struct outcome *o)
{
    struct scenario s;
    struct run_result sim;
    struct watch w = {.values = o->values};
    struct run_hooks hooks = {.trace = {on_event, &w}, .history = history_new()};
    o->values[CUT_LEADERS] = 0;
    (void) make_scenario(run, o, &s);
    sim_execute(&s, &hooks, &sim);
    o->misplaced = engine_has_leader(run->engine) && w.leader != 1;
    judge(run, &w, first_write(hooks.history, (uint64_t) CUT_AT * T, (uint64_t) HEAL_AT * T));
    o->values[CUT_HEAL] = first_write(hooks.history, (uint64_t) HEAL_AT * T, s.length_us);
    o->values[CUT_UNDECIDED] = sim.counts[COUNT_UNDECIDED] > 0 ? 1 : 0;
    o->values[CUT_UNRECOVERED] = sim.red || isnan(o->values[CUT_HEAL]) ? 1 : 0;
    if (sim.red) {
        (void) snprintf(o->failure, sizeof o->failure, "%s: %.100s", sim.property, sim.text);
    }
    history_free(hooks.history);
    scenario_release(&s);
}

static void run(const void *input, struct outcome *o)
{
    const struct cut_run *r = input;
    if (r->engine != NULL) {
        run_cluster(r, o);
    } else {
        bool up = r->core ? cut_space_has_core(r->nodes, r->class.cuts)
                          : cut_space_has_hub(r->nodes, r->class.cuts);
        o->values[CUT_UP] = up ? 1 : 0;
    }
    o->weight = r->class.size;
    o->values[CUT_UP_AT + __builtin_popcount(r->class.cuts)] = o->values[CUT_UP];
}

static const struct measure_of measures[] = {
    [CUT_UP] = {"available", UNIT_SHARE},
    [CUT_UNRECOVERED] = {"not recovered", UNIT_SHARE},
    [CUT_UNDECIDED] = {"undecided", UNIT_SHARE},
    [CUT_CORE_DOWN] = {"down with a majority", UNIT_SHARE},
    [CUT_CORE_FIRST] = {"slowest write with a majority", UNIT_TIME},
    [CUT_CORE_PART] = {"a node of a majority does not answer", UNIT_SHARE},
    [CUT_HUB_DOWN] = {"down with a hub", UNIT_SHARE},
    [CUT_WONDER] = {"up without a hub", UNIT_SHARE},
    [CUT_LEADER_UP] = {"the leader's node answers", UNIT_SHARE},
    [CUT_OTHER_UP] = {"another node answers", UNIT_SHARE},
    [CUT_HEAL] = {"slowest write after the heal", UNIT_TIME},
    [CUT_LEADERS] = {"leader changes", UNIT_COUNT},
    [CUT_UP_AT] = {"available", UNIT_SHARE},
};

const struct experiment_kind cut_kind = {
    .measures = measures,
    .measures_count = ARRAY_SIZE(measures),
    .values = CUT_VALUES,
    .input_size = sizeof(struct cut_run),
    .inputs = true,
    .run = run,
    .scenario = make_scenario,
};

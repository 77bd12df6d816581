/*
 * scenario_check.c - is a scenario a possible one? Each number is within its bounds
 * (scenario_field.c); here is what depends on several of them, and on the steps before.
 */
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/parse.h"
#include "consensus/timer_policy.h"
#include "kv/replica/replica.h"
#include "lab/scenario/scenario_hint.h"
#include "lab/scenario/scenario_require.h"
#include "lab/scenario/scenario_version.h"
#include "lab/scenario/site.h"

static int check_mode(const struct scenario *s, struct buf *error)
{
    uint32_t core = 0;
    if (s->mode == SCENARIO_SAFETY) {
        return OK;
    }
    for (uint32_t i = 0; i <= SCENARIO_NODES_MAX; i++) {
        if (s->core[i] && (i == 0 || i > s->nodes)) {
            return scenario_error(error,
                                  "mode: node %u of the core does not exist; the nodes are 1 to %u",
                                  i,
                                  s->nodes);
        }
        core += s->core[i] ? 1 : 0;
    }
    if (s->hub != 0 && !s->core[s->hub]) {
        return scenario_error(error, "mode: node %u, the hub, is not in the core", s->hub);
    }
    return 2 * core > s->nodes
               ? OK
               : scenario_error(error,
                                "mode: a core of %u of %u nodes is not a majority, which needs %u",
                                core, s->nodes, s->nodes / 2 + 1);
}

/* Is there a property of this name? */
static bool is_known_property(const char *name)
{
    static const struct {
        char family;
        uint64_t last;
    } families[] = {{'R', 12}, {'P', 14}, {'K', 13}, {'D', 19}, {'C', 12}, {'N', 1}, {'A', 4}};
    struct bytes digits = bytes_str(name + 1);
    uint64_t number = 0;
    for (uint32_t i = 0; i < ARRAY_SIZE(families); i++) {
        if (name[0] == families[i].family) {
            return parse_digits(digits, &number) == OK && number >= 1 && number <= families[i].last;
        }
    }
    return false;
}

/* Reports that a number does not stand in this relation to an option. */
static int refuse_pair(const struct scenario *s, const char *what, uint64_t number,
                       const char *relation, enum scenario_option other, struct buf *error)
{
    const char *word = scenario_option_words[other];
    const struct field *f = field_find(scenario_fields, "option", bytes_str(word));
    char has[FIELD_TEXT_MAX];
    char limit[FIELD_TEXT_MAX];
    field_number_text(f->unit, number, has);
    field_text(f, s, limit);
    if (s->options[other] == 0) {
        return scenario_error(error, "%s: %s is not %s option %s", what, has, relation, word);
    }
    return scenario_error(error, "%s: %s is not %s option %s, %s", what, has, relation, word,
                          limit);
}

/* Numbers that an option bounds. The engines say which of their timers go together. */
static int check_limits(const struct scenario *s, struct buf *error)
{
    static const enum scenario_option sizes[] = {OPTION_MESSAGE_BYTES, OPTION_CALL_BYTES};
    struct replica_options o = {0};
    scenario_replica_options(s, &o);
    const struct timer_conflict c = timer_policy_conflict(&o.consensus);
    if (c.setting != NULL) {
        char what[FIELD_TEXT_MAX];
        (void) snprintf(what, sizeof what, "option %s",
                        scenario_option_words[scenario_option_at(&o, c.setting)]);
        return refuse_pair(s, what, *c.setting, c.relation, scenario_option_at(&o, c.other), error);
    }
    for (uint32_t i = 0; i < ARRAY_SIZE(sizes); i++) {
        if (s->value.max > s->options[sizes[i]]) {
            return refuse_pair(s, "value", s->value.max, "at most", sizes[i], error);
        }
    }
    return OK;
}

/* What contradicts what, and why. */
static int check_pairs(const struct scenario *s, struct buf *error)
{
    const uint64_t *o = s->options;
    uint64_t weights = 0;
    for (uint32_t i = 0; i < SCENARIO_OPS; i++) {
        weights += s->mix[i];
    }
    uint32_t surplus = 0;
    for (uint32_t i = s->nodes + 1; i <= SCENARIO_NODES_MAX; i++) {
        surplus += s->priorities[i];
    }
    const struct {
        bool wrong;
        const char *why;
    } pairs[] = {
        {s->spare >= s->nodes, "nodes: all are spare; at least one must be an initial member"},
        {s->voters != 0 && s->mode != SCENARIO_SAFETY, "expect voters: requires `mode safety`"},
        {s->settled_us != 0 && s->mode != SCENARIO_SAFETY,
         "expect settled: requires `mode safety`"},
        {s->last_leader > s->nodes, "expect leader: there is no such node"},
        {surplus != 0, "priorities: there are more of them than nodes"},
        {s->renewal_us + s->leaderless_us != 0 && s->holders == 0,
         "expect renewals: there are no lease holders"},
        {s->loss_permyriad == 10000 && s->nodes > 1 && !s->expect_red,
         "network loss: the nodes could never meet; write `at 4s link all<->all loss 100% for 5s`"},
        {s->rate != 0 && s->clients == 0, "rate: there are no clients to make calls"},
        {s->preload_us != 0 && s->clients == 0, "preload: there are no clients to put the keys"},
        {s->preload_us >= s->length_us, "preload: the time must be before `length`"},
        {s->keys > SCENARIO_FEW_KEYS && scenario_coordinates(s),
         "keys: with streams, holders or users there are at most 64"},
        {o[OPTION_GRPC] != 0 && scenario_coordinates(s),
         "option grpc: it does not go with streams, holders or users"},
        {o[OPTION_GRPC] == 0 && (o[OPTION_FLOOD] | o[OPTION_FLOOD_LEASE] | o[OPTION_LISTERS] |
                                 o[OPTION_HEALTH_CHECK] | o[OPTION_PIPE_FAULTS]) != 0,
         "option: floods, listers, health checks and pipe faults require `option grpc on`"},
        {o[OPTION_DISK_SIZE] != 0 && (o[OPTION_DISK_FILL] | o[OPTION_DISK_FREE]) != 0,
         "option disk-size: it does not go with disk-fill or disk-free"},
        {s->progress == SWITCH_ON && s->streams == 0, "progress on: there are no streams to watch"},
        {s->reads_local && s->clients == 0, "reads local: there are no clients to read"},
        {s->reads_local && s->mix[SCENARIO_OP_GET] == 0,
         "reads local: there are no gets in the mix"},
        {weights == 0 && s->clients > 0,
         "mix: the clients have nothing to do; at least one weight must be above 0"},
        {s->expect_red && (scenario_available_us(s) != 0 || s->answers_us != 0),
         "expect red: a run cannot be expected to be both red and available"},
        {s->answers_us >= s->length_us, "expect answers: the time must be before `length`"},
        {s->warm_up_us >= s->length_us, "warm-up: it must end before `length`"},
        {!s->expect_red && s->expect_property[0] != '\0',
         "expect: a property can only follow `expect red`"},
        {s->expect_property[0] != '\0' && !is_known_property(s->expect_property),
         "expect red: no such property; R1 to R12, P1 to P14, K1 to K13, D1 to D19, C1 to C12, "
         "N1, A1 to A4"},
    };
    for (uint32_t i = 0; i < ARRAY_SIZE(pairs); i++) {
        if (pairs[i].wrong) {
            return scenario_error(error, "%s", pairs[i].why);
        }
    }
    return OK;
}

/* ---- Steps ---- */

/* What the steps so far did, as far as it can be known without running them. */
struct progress {
    uint64_t down_until_us[SCENARIO_NODES_MAX + 1]; /* certainly; 0: up or unknown */
    bool saved[SCENARIO_NODES_MAX + 1];
};

/* At the time of the step, or when its condition becomes true. */
static bool is_down(const struct scenario_step *step, const struct progress *g)
{
    if (step->when.kind != WHEN_TIME) {
        return step->when.kind == WHEN_STOPS && step->when.node == step->a;
    }
    return step->at_us < g->down_until_us[step->a];
}

static int check_damage(const struct scenario *s, const struct scenario_step *step,
                        const struct progress *g, struct buf *error)
{
    if (!is_down(step, g)) {
        return scenario_error(error,
                              "node %u must be down at this point: put `power-loss %u` or `crash "
                              "%u` before it, with no restart in between",
                              step->a, step->a, step->a);
    }
    if (step->kind == STEP_DISK_RESTORE && !g->saved[step->a]) {
        return scenario_error(error, "there is nothing to restore: put `disk %u save` before it",
                              step->a);
    }
    return s->mode == SCENARIO_LIVENESS && s->core[step->a]
               ? scenario_error(error, "node %u is in the core, so it must not lose its disk",
                                step->a)
               : OK;
}

static void progress_step(const struct scenario *s, struct progress *g,
                          const struct scenario_step *step)
{
    bool down = step->kind == STEP_POWER_LOSS || step->kind == STEP_CRASH;
    uint64_t until = step->for_us == 0 ? UINT64_MAX : step->at_us + step->for_us;
    if (step->when.kind != WHEN_TIME) {
        return; /* it may never be */
    }
    for (uint32_t i = 1; i <= SCENARIO_NODES_MAX; i++) {
        if (step->a != i && step->a != SCENARIO_NODE_ALL) {
            continue;
        }
        if (down && step->at_us < g->down_until_us[i]) { /* It was down already. */
            g->down_until_us[i] = scenario_rules(s)->faults_add_up
                                      ? u64_max(g->down_until_us[i], until)
                                      : u64_min(g->down_until_us[i], until);
        } else if (down || step->kind == STEP_RESTART) {
            g->down_until_us[i] = down ? until : 0;
        }
    }
    if (step->kind == STEP_DISK_SAVE) {
        g->saved[step->a] = true;
    }
}

static int check_step(const struct scenario *s, const struct scenario_step *step,
                      const struct progress *g, struct buf *error)
{
    int err = scenario_check_step(s, step, error);
    if (err == OK && step->at_us > s->length_us) {
        char length[FIELD_TEXT_MAX];
        field_number_text(UNIT_TIME, s->length_us, length);
        err = scenario_error(error, "it is after the end of the run (length %s)", length);
    }
    if (err == OK && step->when.kind == WHEN_WRITES && s->clients == 0) {
        err = scenario_error(error, "there are no clients to write");
    }
    if (err == OK && step->kind == STEP_DISK_FILL && s->options[OPTION_DISK_SIZE] == 0) {
        err = scenario_error(error, "the disks are endless; add `option disk-size 4GiB`");
    }
    if (err == OK && scenario_step_needs_down(step->kind)) {
        err = check_damage(s, step, g, error);
    }
    return err;
}

static int check_steps(const struct scenario *s, struct buf *error)
{
    struct progress g = {0};
    for (uint32_t i = 0; i < s->steps_count; i++) {
        const struct scenario_step *step = &s->steps[i];
        struct buf why;
        struct buf text;
        buf_init(&why, SCENARIO_ERROR_MAX / 2);
        buf_init(&text, SCENARIO_ERROR_MAX / 4);
        int err = check_step(s, step, &g, &why);
        if (err != OK) {
            scenario_print_step(step, &text);
            err = scenario_error(error, "`%.*s`: %.*s", (int) text.size, (char *) text.data,
                                 (int) why.size, (char *) why.data);
        }
        buf_release(&text);
        buf_release(&why);
        if (err != OK) {
            return err;
        }
        progress_step(s, &g, step);
    }
    return OK;
}

int scenario_check(const struct scenario *s, struct buf *error)
{
    int err = OK;
    for (const struct field *f = scenario_fields; f->line != NULL && err == OK; f++) {
        err = field_check(f, s, error);
    }
    if (err == OK) {
        err = check_mode(s, error);
    }
    if (err == OK) {
        err = check_limits(s, error);
    }
    if (err == OK) {
        err = check_pairs(s, error);
    }
    if (err == OK) {
        err = sites_check(s, error);
    }
    if (err == OK) {
        err = check_steps(s, error);
    }
    return err != OK ? err : scenario_check_requirements(s, error);
}

/*
 * shrink.c - a smaller scenario that is still red. Each pass makes candidates out of the best one
 * so far; a candidate that is not possible (a disk that is damaged while its node is up) is not
 * tried.
 */
#include "lab/cmd/shrink.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/scenario/scenario_field.h"

enum { PASSES_MAX = 20, MILLISECOND = 1000 };

static const uint64_t UNITS_US[] = {1000000, 100000, 10000, 1000};

struct shrinker {
    const struct shrink_options *options;
    struct scenario best;
    uint32_t tries;
    bool smaller; /* since the round began */
    const char *what;
};

/* Reordering is the one fault that a script can gain by saying less, such as no `reorder off`. */
static bool reorders(const struct scenario *s)
{
    bool any = scenario_reorders(s, NULL);
    for (uint32_t i = 0; i < s->steps_count; i++) {
        any = any || (s->steps[i].kind == STEP_QUALITY && scenario_reorders(s, &s->steps[i]));
    }
    return any;
}

/* Takes the candidate; true: it is the best one now. */
static bool try_take(struct shrinker *sh, struct scenario *candidate)
{
    bool red = false;
    /* Without clients, the scenario would be void instead of green once its bug is fixed. */
    bool loses_clients = scenario_has_clients(&sh->best) && !scenario_has_clients(candidate);
    bool adds_fault = !reorders(&sh->best) && reorders(candidate);
    if (sh->tries < sh->options->tries_max && !loses_clients && !adds_fault &&
        scenario_check(candidate, NULL) == OK) {
        sh->tries++;
        red = sh->options->red(sh->options->ctx, candidate);
        if (red) {
            struct scenario old = sh->best;
            sh->best = *candidate;
            *candidate = old;
            sh->smaller = true;
        }
        if (sh->options->progress != NULL) {
            const struct shrink_progress progress = {sh->what, &sh->best, sh->tries, red};
            sh->options->progress(sh->options->ctx, &progress);
        }
    }
    scenario_release(candidate);
    return red;
}

/* Steps. */

/* A copy without the steps that are marked. */
static void copy_without(const struct scenario *from, const bool *drop, struct scenario *ret)
{
    scenario_copy(ret, from);
    ret->steps_count = 0;
    for (uint32_t i = 0; i < from->steps_count; i++) {
        if (!drop[i]) {
            ret->steps[ret->steps_count++] = from->steps[i];
        }
    }
}

static bool drop_range(struct shrinker *sh, uint32_t first, uint32_t count)
{
    bool drop[SCENARIO_STEPS_MAX] = {false};
    struct scenario candidate;
    for (uint32_t i = first; i < first + count && i < sh->best.steps_count; i++) {
        drop[i] = true;
    }
    copy_without(&sh->best, drop, &candidate);
    return try_take(sh, &candidate);
}

static void drop_kinds(struct shrinker *sh)
{
    for (uint32_t kind = 0; kind < STEP_KINDS; kind++) {
        bool drop[SCENARIO_STEPS_MAX] = {false};
        struct scenario candidate;
        uint32_t count = 0;
        for (uint32_t i = 0; i < sh->best.steps_count; i++) {
            drop[i] = sh->best.steps[i].kind == kind;
            count += drop[i] ? 1 : 0;
        }
        if (count > 1 && count < sh->best.steps_count) {
            copy_without(&sh->best, drop, &candidate);
            (void) try_take(sh, &candidate); /* red or not, the next kind is next */
        }
    }
}

static void shrink_steps(struct shrinker *sh)
{
    sh->what = "steps";
    drop_kinds(sh);
    for (uint32_t size = sh->best.steps_count; size > 0; size /= 2) {
        /* From the end: what restores goes before what breaks. */
        for (uint32_t end = sh->best.steps_count; end > 0;) {
            uint32_t first = end > size ? end - size : 0;
            (void) drop_range(sh, first, end - first); /* red or not, the next ones are next */
            end = first;
        }
    }
}

/* Length. What happens at the very end goes on happening there. */
static bool try_length(struct shrinker *sh, uint64_t length_us)
{
    bool drop[SCENARIO_STEPS_MAX] = {false};
    struct scenario candidate;
    if (length_us >= sh->best.length_us) {
        return false;
    }
    for (uint32_t i = 0; i < sh->best.steps_count; i++) {
        uint64_t at = sh->best.steps[i].at_us;
        drop[i] = at > length_us && at != sh->best.length_us;
    }
    copy_without(&sh->best, drop, &candidate);
    candidate.length_us = length_us;
    for (uint32_t i = 0; i < candidate.steps_count; i++) {
        candidate.steps[i].at_us = u64_min(candidate.steps[i].at_us, length_us);
    }
    return try_take(sh, &candidate);
}

static void cut_behind_red(struct shrinker *sh)
{
    uint64_t at = 0;
    if (sh->options->red_at_us != NULL) {
        at = sh->options->red_at_us(sh->options->ctx);
    }
    if (at != 0) {
        (void) try_length(sh, (at / MILLISECOND + 1) * MILLISECOND); /* a try */
    }
}

static void shrink_length(struct shrinker *sh)
{
    sh->what = "length";
    for (uint64_t part = 2; part <= 16; part *= 2) {
        for (uint32_t i = 0; i < PASSES_MAX; i++) {
            uint64_t length = sh->best.length_us - sh->best.length_us / part;
            if (length < 20 * MILLISECOND || !try_length(sh, length)) {
                break;
            }
        }
    }
    for (uint32_t i = 0; i < ARRAY_SIZE(UNITS_US); i++) {
        if (sh->best.length_us % UNITS_US[i] != 0 &&
            try_length(sh, sh->best.length_us / UNITS_US[i] * UNITS_US[i])) {
            break;
        }
    }
}

/* Nodes. */

static uint32_t renumbered(uint32_t node, uint32_t gone)
{
    return node > gone && node <= SCENARIO_NODES_MAX ? node - 1 : node;
}

/* Without the node, and with groups numbered one after another; false: nobody is left in it. */
static bool shrink_groups(struct scenario_step *step, uint32_t gone)
{
    uint8_t old[SCENARIO_NODES_MAX + 2] = {0};
    uint8_t number[SCENARIO_NODES_MAX + 2] = {0};
    memcpy(old, step->group, sizeof step->group);
    memset(step->group, 0, sizeof step->group);
    for (uint32_t i = gone; i <= SCENARIO_NODES_MAX; i++) {
        old[i] = old[i + 1];
    }
    uint8_t count = 0;
    for (uint8_t group = 1; group <= SCENARIO_NODES_MAX; group++) {
        for (uint32_t i = 1; i <= SCENARIO_NODES_MAX; i++) {
            if (old[i] == group) {
                number[group] = number[group] == 0 ? ++count : number[group];
                step->group[i] = number[group];
            }
        }
    }
    return count > 0;
}

static bool drop_node(struct shrinker *sh, uint32_t gone)
{
    bool drop[SCENARIO_STEPS_MAX] = {false};
    struct scenario candidate;
    for (uint32_t i = 0; i < sh->best.steps_count; i++) {
        const struct scenario_step *step = &sh->best.steps[i];
        struct scenario_step groups = *step;
        drop[i] = step->kind == STEP_PARTITION ? !shrink_groups(&groups, gone)
                                               : step->a == gone || step->b == gone;
        drop[i] = drop[i] || step->when.node == gone;
    }
    copy_without(&sh->best, drop, &candidate);
    candidate.spare -= gone > scenario_founders(&candidate) ? 1 : 0;
    candidate.nodes--;
    for (uint32_t i = gone; i <= SCENARIO_NODES_MAX; i++) {
        candidate.core[i] = i < SCENARIO_NODES_MAX && candidate.core[i + 1];
        candidate.priorities[i] = i < SCENARIO_NODES_MAX ? candidate.priorities[i + 1] : 0;
        candidate.sites.of_node[i] = i < SCENARIO_NODES_MAX ? candidate.sites.of_node[i + 1] : 0;
    }
    candidate.hub = renumbered(candidate.hub, gone);
    for (uint32_t i = 0; i < candidate.steps_count; i++) {
        struct scenario_step *step = &candidate.steps[i];
        if (step->kind == STEP_PARTITION) {
            (void) shrink_groups(step, gone); /* those that would be empty are gone */
        }
        step->a = renumbered(step->a, gone);
        step->b = renumbered(step->b, gone);
        step->when.node = renumbered(step->when.node, gone);
    }
    return try_take(sh, &candidate);
}

static void shrink_nodes(struct shrinker *sh)
{
    sh->what = "nodes";
    if (sh->best.sites.count > 0) {
        struct scenario candidate;
        scenario_copy(&candidate, &sh->best);
        candidate.sites = (struct scenario_sites){.count = 0};
        (void) try_take(sh, &candidate); /* red or not, the nodes are next */
    }
    for (uint32_t node = sh->best.nodes; node > 0; node--) {
        if (sh->best.nodes > 1) {
            (void) drop_node(sh, node); /* red or not, the next one is next */
        }
    }
}

/* Fields. */

/* Is less of it a smaller scenario? Of the others the usual value is the simplest. */
static bool is_amount(const struct field *f)
{
    return f->unit != UNIT_TIME && f->unit != UNIT_BYTES &&
           f->size != sizeof(struct scenario_span) && strcmp(f->line, "option") != 0;
}

/* The fields from `from` to `to` as simple as they can be; true: they are now. */
static bool try_simple(struct shrinker *sh, const struct field *from, const struct field *to)
{
    struct scenario candidate;
    struct scenario usual;
    bool differs = false;
    scenario_copy(&candidate, &sh->best);
    scenario_init(&usual, sh->best.engine, sh->best.seed);
    for (const struct field *f = from; f < to; f++) {
        uint8_t *at = (uint8_t *) &usual + f->offset;
        if (is_amount(f)) {
            field_set_number(at, f->size, f->optional ? 0 : f->min);
        }
        differs = differs || memcmp((uint8_t *) &candidate + f->offset, at, f->size) != 0;
        memcpy((uint8_t *) &candidate + f->offset, at, f->size);
    }
    if (!differs) {
        scenario_release(&candidate);
    }
    return !differs || try_take(sh, &candidate);
}

/* Halves, then one less. */
static void lessen(struct shrinker *sh, const struct field *f)
{
    const uint8_t *at = (const uint8_t *) &sh->best + f->offset;
    for (uint32_t part = 2; part > 0; part--) {
        for (bool red = true; red && field_number(at, f->size) > f->min + 1;) {
            uint64_t number = field_number(at, f->size);
            struct scenario candidate;
            scenario_copy(&candidate, &sh->best);
            field_set_number((uint8_t *) &candidate + f->offset, f->size,
                             part == 2 ? number / 2 : number - 1);
            red = try_take(sh, &candidate);
        }
    }
}

/* A line at once, else what of it can be simpler. */
static void shrink_fields(struct shrinker *sh)
{
    const struct field *to;
    for (const struct field *from = scenario_fields; from->line != NULL; from = to) {
        for (to = from + 1; to->line != NULL && strcmp(to->line, from->line) == 0;) {
            to++;
        }
        if (strstr("nodes seed length expect", from->line) != NULL) {
            continue;
        }
        sh->what = from->line;
        for (const struct field *f = try_simple(sh, from, to) ? to : from; f < to; f++) {
            if (!try_simple(sh, f, f + 1) && is_amount(f)) {
                lessen(sh, f);
            }
        }
    }
}

/* Steps by themselves. */

static uint64_t rounded(uint64_t us, uint64_t unit)
{
    return us % unit == 0 || us < unit ? us : us / unit * unit;
}

/* All steps at once, or one. They stay in order: each time goes down to the same grid. */
static bool round_times(struct shrinker *sh, uint32_t first, uint32_t count, uint64_t unit)
{
    struct scenario candidate;
    bool differs = false;
    scenario_copy(&candidate, &sh->best);
    for (uint32_t i = first; i < first + count; i++) {
        struct scenario_step *step = &candidate.steps[i];
        uint64_t *const times[] = {&step->at_us, &step->for_us, &step->when.after_us,
                                   &step->delay.min, &step->delay.max};
        for (uint32_t k = 0; k < ARRAY_SIZE(times); k++) {
            uint64_t least = k == 0 && i > 0 ? step[-1].at_us : 0;
            uint64_t us = u64_max(rounded(*times[k], unit), least);
            differs = differs || us != *times[k];
            *times[k] = us;
        }
    }
    if (!differs) {
        scenario_release(&candidate);
        return false;
    }
    return try_take(sh, &candidate);
}

enum { SIMPLER = 6 };

/* One thing less; false: it was not there. */
static bool simplify_step(struct scenario_step *step, uint32_t what)
{
    const struct scenario_step old = *step;
    switch (what) {
    case 0:
        step->loss_permyriad = 0;
        step->duplicate_permyriad = 0;
        return old.loss_permyriad != 0 || old.duplicate_permyriad != 0;
    case 1:
        step->both = false;
        return old.both;
    case 2:
        step->rate = 0;
        return old.rate != 0;
    case 3:
        step->when.times = 0;
        return old.when.times > 1;
    case 4:
        step->when.after_us = 0;
        return old.when.after_us != 0;
    case 5:
        step->reorder = REORDER_UNSAID;
        return old.reorder != REORDER_UNSAID;
    default: /* one node instead of all */
        step->a = what - SIMPLER + 1;
        return old.a == SCENARIO_NODE_ALL;
    }
}

static void shrink_details(struct shrinker *sh)
{
    sh->what = "details";
    for (uint32_t k = 0; k < ARRAY_SIZE(UNITS_US); k++) {
        if (round_times(sh, 0, sh->best.steps_count, UNITS_US[k])) {
            break;
        }
    }
    for (uint32_t i = 0; i < sh->best.steps_count; i++) {
        for (uint32_t k = 0; k < ARRAY_SIZE(UNITS_US) && !round_times(sh, i, 1, UNITS_US[k]); k++) {
        }
        for (uint32_t what = 0; what < SIMPLER + sh->best.nodes; what++) {
            struct scenario_step step = sh->best.steps[i];
            if (simplify_step(&step, what)) {
                struct scenario candidate;
                scenario_copy(&candidate, &sh->best);
                candidate.steps[i] = step;
                (void) try_take(sh, &candidate); /* red or not, the next one is next */
            }
        }
    }
}

uint32_t shrink_scenario(const struct scenario *from, const struct shrink_options *options,
                         struct scenario *ret_scenario)
{
    struct shrinker sh = {.options = options};
    ASSERT(scenario_check(from, NULL) == OK);
    scenario_copy(&sh.best, from);
    sh.best.requirements_count = 0; /* they are about steps that may go */
    sh.what = "length";
    cut_behind_red(&sh);
    do {
        sh.smaller = false;
        shrink_steps(&sh);
        shrink_length(&sh);
        shrink_nodes(&sh);
        shrink_fields(&sh);
        shrink_details(&sh);
    } while (sh.smaller && sh.tries < options->tries_max);
    *ret_scenario = sh.best;
    return sh.tries;
}

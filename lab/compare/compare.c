/*
 * compare.c - runs the trials of a comparison and judges each cell. ranking.c says which engine
 * wins, and compare_show.c and compare_data.c print it all.
 */
#include "lab/compare/compare.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/shell.h"
#include "base/text/text.h"
#include "lab/compare/baseline.h"
#include "lab/compare/cost_run.h"
#include "lab/compare/situation.h"

/* ---- Trials ---- */

struct input {
    const struct compare_options *options;
    const struct compare_script *script;
    const struct engine_ops *engine;
};

static uint64_t seed_of(const struct input *i, uint32_t trial)
{
    return compare_first_seed(i->options, i->script) + trial;
}

/* What plots need of the buckets. */
static void set_values(const struct measured *m, double *values)
{
    enum { EACH = MEASURED_BUCKETS / COMPARE_RATES_COUNT };
    uint64_t total = 0, below = 0;
    for (uint32_t i = 0; i < MEASURES; i++) {
        values[i] = measured_or_bound(m, i);
    }
    memcpy(values + COMPARE_SITES, m->sites, sizeof m->sites);
    for (uint32_t i = 0; i < m->buckets / EACH; i++) {
        values[COMPARE_RATES + i] = 0;
        for (uint32_t k = 0; k < EACH; k++) {
            values[COMPARE_RATES + i] += m->ok[i * EACH + k] * 1e6 / ((double) m->bucket_us * EACH);
        }
    }
    for (uint32_t i = 0; i < MEASURED_LATENCIES; i++) {
        total += m->latencies[i];
    }
    for (uint32_t i = 0, share = 0; i < MEASURED_LATENCIES && total > 0; i++) {
        below += m->latencies[i];
        for (; share < COMPARE_LATENCIES_COUNT && below * COMPARE_LATENCIES_COUNT > share * total;
             share++) {
            values[COMPARE_LATENCIES + share] = measured_latency_us(i);
        }
    }
}

static void run(const void *input, struct outcome *o)
{
    const struct input *i = input;
    struct measured *m = o->more;
    const struct engine_ops *only = i->script->scenario.engine;
    struct scenario scenario;
    if (only != NULL && only != i->engine && i->engine != &baseline_engine) {
        m->outcome = OUTCOME_SKIPPED;
        (void) snprintf(m->text, sizeof m->text, "the script is for %s", engine_name(only));
        return;
    }
    scenario_copy(&scenario, &i->script->scenario);
    scenario.engine = i->engine;
    scenario.seed = seed_of(i, o->number);
    if (i->engine == &etcd_engine) {
        etcd_drop_expectations(&scenario);
    }
    if (i->engine == &baseline_engine) {
        baseline_trial(i->options, i->script, o->number, m);
    } else if (i->options->run.real) {
        compare_trial_real(&scenario, i->options, i->script->name, m);
    } else {
        compare_trial_sim(&scenario, m);
    }
    if (i->options->baseline != NULL) {
        baseline_round(m);
    }
    /* Such a trial has nothing to compare, except that an outage is a classic engine's result. */
    if (m->outcome == OUTCOME_GREEN && m->unanswered && !i->options->classic) {
        m->outcome = OUTCOME_VOID;
        m->missing = false;
        (void) snprintf(m->text, sizeof m->text, RUN_UNANSWERED_TEXT);
    }
    if (outcome_is_measured(m->outcome)) {
        set_values(m, o->values);
        o->unfinished = m->unfinished;
    }
    scenario_release(&scenario);
}

static char *command(const void *input, const struct outcome *o)
{
    const struct input *i = input;
    return compare_trial_command(i->options, i->script, i->engine, seed_of(i, o->number));
}

static const struct measure_of measures[] = {
    COMPARE_TITLES{"latency", UNIT_TIME},
};

static const struct experiment_kind kind = {
    .measures = measures,
    .measures_count = ARRAY_SIZE(measures),
    .values = COMPARE_VALUES,
    .input_size = sizeof(struct input),
    .more_size = sizeof(struct measured),
    .real = true,
    .run = run,
    .command = command,
};
STATIC_ASSERT(sizeof(struct measured) % sizeof(double) == 0, "outcomes lie one after another");

/* Returns whether a trial was not the run that its script is about. */
static bool lacks_its_script(const struct measured *m)
{
    return m->outcome == OUTCOME_VOID || m->missing;
}

static void count_trial(struct compare_cell *cell, const struct measured *m)
{
    cell->count++;
    cell->unfinished |= m->outcome == OUTCOME_VOID ? 0 : m->unfinished;
    cell->red += outcome_is_red(m->outcome);
    cell->undecided += m->undecided;
    cell->missed += m->outcome == OUTCOME_MISSED && !m->undecided;
    cell->estimated += m->estimated;
    cell->probed += m->probed;
    cell->stranded += m->stranded;
    cell->lacked_quorum |= m->lacked_quorum;
    cell->elected_late |= m->elected_late;
    cell->first_outage_us = u64_max(cell->first_outage_us, gap_length_us(&m->first_outage.longest));
    cell->overloaded += m->overloaded;
    cell->voids += m->outcome == OUTCOME_VOID;
    cell->unmet += m->outcome == OUTCOME_VOID && !m->unanswered;
    cell->never_began += m->unanswered && lacks_its_script(m);
    cell->missing += m->missing;
    cell->holders.stand_in |= m->course.holders.stand_in;
    for (uint32_t i = 0; i < SCENARIO_ROLES; i++) {
        cell->holders.nodes[i] |= m->course.holders.nodes[i];
    }
    if (m->missing && cell->first_missing == NULL) {
        cell->first_missing = m;
    }
    if (m->unchecked[0] != '\0') {
        cell->unchecked = m->unchecked;
    }
    if (outcome_is_measured(m->outcome) && !isnan(m->values[MEASURE_UNSENT])) {
        cell->unsent += m->values[MEASURE_UNSENT];
        cell->offered += m->values[MEASURE_UNSENT] + m->values[MEASURE_OK] +
                         m->values[MEASURE_FAILED] + m->values[MEASURE_UNKNOWN];
    }
}

/* A role may fall on a node that is away already, depending on the engine and the seed. Trials that
 * ended early or missed a step are reported for that, and are left out here. */
static bool lost_unequally(const struct comparison *c, uint32_t script)
{
    uint32_t seen = 0;
    for (uint32_t e = 0; e < c->options->engines_count; e++) {
        for (uint32_t i = 0; i < c->options->run.trials; i++) {
            const struct measured *m = compare_trial(c, compare_cell(c, script, e), i);
            if ((m->outcome == OUTCOME_GREEN || m->outcome == OUTCOME_MISSED) && !m->missing) {
                seen |= 1U << m->away_max;
            }
        }
    }
    return __builtin_popcount(seen) > 1;
}

static void survey(struct comparison *c, struct compare_cell *cell)
{
    const struct scenario *scenario = &cell->script->scenario;
    const struct input input = {c->options, cell->script, cell->engine};
    for (uint32_t i = 0; i < c->options->run.trials; i++) {
        const struct outcome *trial = experiment_outcome(&c->e, cell->first + i);
        struct measured *m = trial->more;
        m->seed = seed_of(&input, i); /* also where the process died before it could say */
        if (!trial->done && c->stopped) {
            m->outcome = OUTCOME_SKIPPED;
        } else if (!trial->done) {
            m->outcome = pool_end_is_crash(&trial->end) ? OUTCOME_CRASHED : OUTCOME_UNFINISHED;
            pool_end_text(&trial->end, m->text, sizeof m->text);
        }
        cell->cut_short += m->outcome == OUTCOME_UNFINISHED;
        if (m->outcome == OUTCOME_SKIPPED) {
            cell->skipped++;
            cell->why_skipped = trial->done ? m->text : "interrupted";
            continue;
        }
        if (outcome_has_died(m->outcome)) {
            cell->broken++;
        } else {
            count_trial(cell, m);
            c->runs++;
            c->overloaded += m->overloaded;
        }
        if (!outcome_is_expected(scenario, m->outcome, m->property)) {
            cell->wrong++;
            if (cell->first_wrong == NULL || m->outcome > cell->first_wrong->outcome) {
                cell->first_wrong = m;
            }
        }
    }
}

/* The counts of a call do not depend on the seed or the world, so one simulated run gives them. */
static int count_costs(struct comparison *c)
{
    const struct compare_options *o = c->options;
    c->cost_options =
        (struct experiment_options) {.seed = 1, .workers = o->run.workers, .chunk = 1};
    experiment_init(&c->costs, &cost_kind, &c->cost_options);
    for (uint32_t e = 0; e < compare_engines_run(o); e++) {
        const struct engine_ops *engine = o->engines[e];
        for (const struct situation_call *call = situation_calls;
             call->title != NULL && engine != &etcd_engine; call++) {
            const struct cost cost = {.engine = engine,
                                      .nodes = call->nodes,
                                      .gets = call->is_get,
                                      .leader = call->at_leader && engine_has_leader(engine)};
            experiment_add(&c->costs, &cost, 1, engine_name(engine), "%s", call->title);
        }
    }
    return c->costs.count > 0 ? experiment_run(&c->costs) : OK;
}

int compare_run(struct comparison *c, const struct compare_options *o, struct buf *error)
{
    ASSERT(o->engines_count > 0 && o->engines_count <= COMPARE_ENGINES_MAX);
    ASSERT(o->run.trials > 0);
    *c = (struct comparison){.options = o};
    c->cells = xcalloc((size_t) o->scripts_count * o->engines_count, sizeof *c->cells);
    experiment_init(&c->e, &kind, &o->run);
    for (uint32_t i = 0; i < o->scripts_count * o->engines_count; i++) {
        const struct input input = {.options = o,
                                    .script = &o->scripts[i / o->engines_count],
                                    .engine = o->engines[i % o->engines_count]};
        c->cells[i] = (struct compare_cell){.script = input.script,
                                            .engine = input.engine,
                                            .first = c->e.trials};
        experiment_add(&c->e, &input, o->run.trials, engine_name(input.engine), "%s",
                       input.script->name);
    }
    int err = situation_is_standard(o) ? count_costs(c) : OK;
    if (err == OK) {
        err = experiment_run(&c->e);
    }
    if (err == ERR_LIMIT) {
        ERR_IGNORE(buf_printf(error,
                              "not enough memory for the results of %" PRIu64 " trials; ask for "
                              "fewer (--trials)",
                              c->e.trials));
        return err;
    }
    c->stopped = err == ERR_CANCELED;
    for (uint32_t i = 0; i < o->scripts_count * o->engines_count; i++) {
        survey(c, &c->cells[i]);
        c->cells[i].unequal = lost_unequally(c, i / o->engines_count);
        if (c->cells[i].engine == &baseline_engine) {
            continue; /* The saved runs neither pass nor fail now. */
        }
        c->wrong += c->cells[i].wrong > 0 ? 1 : 0;
        uint32_t without_verdict = c->cells[i].voids + c->cells[i].cut_short;
        c->voids += c->cells[i].wrong > 0 && c->cells[i].wrong == without_verdict ? 1 : 0;
        c->skipped += c->cells[i].count + c->cells[i].broken == 0;
    }
    return OK;
}

void compare_release(struct comparison *c)
{
    experiment_release(&c->e);
    if (c->costs.kind != NULL) {
        experiment_release(&c->costs);
    }
    free(c->cells);
    *c = (struct comparison){0};
}

/* ---- What they amount to ---- */

const struct compare_cell *compare_cell(const struct comparison *c, uint32_t script,
                                        uint32_t engine)
{
    ASSERT(script < c->options->scripts_count && engine < c->options->engines_count);
    return &c->cells[script * c->options->engines_count + engine];
}

const struct measured *compare_trial(const struct comparison *c, const struct compare_cell *cell,
                                     uint32_t trial)
{
    return experiment_outcome(&c->e, cell->first + trial)->more;
}

double compare_mean(const struct comparison *c, const struct compare_cell *cell, uint32_t measure)
{
    double sum = 0;
    uint32_t count = 0;
    for (uint32_t i = 0; i < cell->count; i++) {
        const struct measured *m = compare_trial(c, cell, i);
        if (cell->never_began == 0 || !lacks_its_script(m)) {
            sum += measured_or_bound(m, measure);
            count++;
        }
    }
    return sum / count;
}

const char *compare_measure_title(const struct comparison *c, uint32_t script, uint32_t measure)
{
    for (uint32_t e = 0; e < c->options->engines_count && measure == MEASURE_DOWN; e++) {
        if (compare_cell(c, script, e)->estimated > 0) {
            return "downtime (estimate)";
        }
    }
    return measure_title(measure);
}

const char *compare_outcome_word(enum run_outcome outcome)
{
    static const char *const words[RUN_OUTCOMES] = {
        [OUTCOME_SKIPPED] = "skipped",     [OUTCOME_GREEN] = "green",
        [OUTCOME_VOID] = "void",           [OUTCOME_MISSED] = "red",
        [OUTCOME_UNDECIDED] = "undecided", [OUTCOME_STUCK] = "red",
        [OUTCOME_VIOLATED] = "red",        [OUTCOME_CRASHED] = "died",
        [OUTCOME_UNFINISHED] = "died",
    };
    return words[outcome];
}

void compare_verdict(const struct compare_cell *cell, char text[COMPARE_VERDICT_MAX],
                     uint8_t *ret_tone)
{
    uint32_t trials = cell->count + cell->broken;
    bool control = cell->script->scenario.expect_red;
    const struct measured *wrong = cell->first_wrong;
    *ret_tone = TONE_GOOD;
    if (trials == 0) {
        *ret_tone = TONE_QUIET;
        (void) snprintf(text, COMPARE_VERDICT_MAX, "skipped: %.150s", cell->why_skipped);
    } else if (cell->engine == &baseline_engine) {
        (void) snprintf(text, COMPARE_VERDICT_MAX, "saved");
    } else if (cell->wrong == 0) {
        int used = snprintf(text, COMPARE_VERDICT_MAX, "%s %u/%u",
                            control ? "red as expected" : "green", trials, trials);
        if (cell->missing > 0) {
            *ret_tone = TONE_WARN;
            (void) snprintf(text + used, COMPARE_VERDICT_MAX - (size_t) used, "; in %u%s %s",
                            cell->missing, cell->first_missing->refused ? "," : " never:",
                            cell->first_missing->missing_step);
        }
    } else {
        uint32_t also_void = wrong->outcome == OUTCOME_VOID ? 0 : cell->voids;
        uint32_t also_cut = wrong->outcome == OUTCOME_UNFINISHED ? 0 : cell->cut_short;
        const char *word = compare_outcome_word(wrong->outcome);
        if (wrong->outcome == OUTCOME_GREEN || outcome_is_red(wrong->outcome)) {
            word = control ? "not red as expected" : "RED";
        }
        *ret_tone = TONE_BAD;
        (void) snprintf(text, COMPARE_VERDICT_MAX, "%s %u/%u (%s%sseed %" PRIu64 ")", word,
                        cell->wrong - also_void - also_cut, trials, wrong->property,
                        wrong->property[0] == '\0' ? "" : ", ", wrong->seed);
        if (also_void > 0) {
            size_t used = strlen(text);
            (void) snprintf(text + used, COMPARE_VERDICT_MAX - used, ", %u void", also_void);
        }
        if (also_cut > 0) {
            size_t used = strlen(text);
            (void) snprintf(text + used, COMPARE_VERDICT_MAX - used, ", %u died", also_cut);
        }
    }
}

/* ---- Commands ---- */

/* Returns the command `verb` for a script on an engine. `more` follows its seed. */
static char *replay(const char *verb, struct input i, uint64_t seed, const char *more)
{
    const struct compare_options *o = i.options;
    if (i.engine == &baseline_engine) { /* This program cannot make those runs again. */
        return process_text("%s page %s --html baseline.html", o->run.program,
                            shell_word(o->baseline_path).text);
    }
    struct buf text;
    buf_init(&text, SIZE_MAX / 2);
    text_add(&text, "%s %s%s", o->run.program, o->run.real ? "compare --real" : verb,
             o->netns ? " --netns" : "");
    if (o->store != NULL) {
        text_add(&text, " --store %s", o->store);
    }
    text_add(&text, " %s", shell_word(i.script->path).text);
    if (i.script->resized) {
        text_add(&text, " --nodes %u", i.script->scenario.nodes);
    }
    text_add(&text, "%s --engine %s --seed %" PRIu64 "%s", o->classic ? " --classic" : "",
             engine_name(i.engine), seed, more);
    if (i.engine == &etcd_engine) {
        text_add(&text, " --etcd %s", shell_word(o->etcd).text);
    }
    char *line = process_text("%.*s", (int) text.size, (const char *) text.data);
    buf_release(&text);
    return line;
}

char *compare_cell_command(const struct comparison *c, const struct compare_cell *cell)
{
    const struct input input = {c->options, cell->script, cell->engine};
    char more[64];
    (void) snprintf(more, sizeof more, " --trials %u --no-output", c->options->run.trials);
    return replay("compare", input, seed_of(&input, 0), more);
}

char *compare_trial_command(const struct compare_options *o, const struct compare_script *script,
                            const struct engine_ops *engine, uint64_t seed)
{
    const struct input input = {o, script, engine};
    return replay("run --scenario", input, seed, o->run.real ? " --trials 1" : "");
}

/*
 * experiment.c - runs the trials of an experiment and takes statistics of them. What they look like
 * is in experiment_show.c.
 */
#include "lab/compare/experiment.h"

#include <fnmatch.h>
#include <math.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/support/stats.h"

enum {
    PLACINGS_MAX = 4,       /* seeds tried until the leader is in its place */
    NEXT_SEED = 1 << 24,    /* seeds of the trials of one setting are closer together */
    COMMAND_MAX = 4096,     /* what a line of a shell bears to be read */
    SCENARIO_MAX = 1 << 20, /* as text */
    PATTERN_MAX = 256,
};

const struct measure_of *experiment_measure(const struct experiment *e, uint32_t measure)
{
    uint32_t last = e->kind->measures_count - 1;
    return &e->kind->measures[measure < last ? measure : last];
}

void experiment_init(struct experiment *e, const struct experiment_kind *kind,
                     const struct experiment_options *options)
{
    *e = (struct experiment){.kind = kind, .options = options};
}

static size_t slot_size(const struct experiment *e)
{
    return sizeof(struct outcome) + e->kind->values * sizeof(double) + e->kind->more_size;
}

void experiment_release(struct experiment *e)
{
    pool_slots_free(e->slots, e->trials, slot_size(e));
    for (uint32_t i = 0; i < e->count; i++) {
        free(e->settings[i].input);
        free(e->settings[i].row);
        free(e->settings[i].column);
    }
    free(e->settings);
    *e = (struct experiment){0};
}

uint32_t experiment_trials(const struct experiment *e, uint32_t usual, uint32_t quick)
{
    return e->options->quick ? quick : usual;
}

static struct setting *add(struct experiment *e, uint32_t trials, const char *row,
                           const char *column, va_list args)
{
    ASSERT(e->slots == NULL);
    e->settings = xrealloc(e->settings, (e->count + 1) * sizeof *e->settings);
    struct setting *s = &e->settings[e->count++];
    *s = (struct setting){.row = xstrdup(row), .trials = trials, .first = e->trials};
    int size = vasprintf(&s->column, column, args);
    ASSERT(size >= 0);
    e->trials += trials;
    return s;
}

void experiment_add(struct experiment *e, const void *input, uint32_t trials, const char *row,
                    const char *column, ...)
{
    va_list args;
    va_start(args, column);
    bool other = e->options->trials != 0 && trials != 0 && !e->kind->inputs;
    struct setting *s = add(e, other ? e->options->trials : trials, row, column, args);
    va_end(args);
    size_t size = e->kind->input_size * (e->kind->inputs ? trials : 1);
    s->input = xmalloc(size);
    memcpy(s->input, input, size);
}

static const void *input_of(const struct experiment *e, const struct setting *s, uint32_t trial)
{
    return (const char *) s->input + (e->kind->inputs ? trial * e->kind->input_size : 0);
}

void experiment_publish(struct experiment *e, uint32_t measure, double value, const char *row,
                        const char *column, ...)
{
    va_list args;
    va_start(args, column);
    struct setting *s = add(e, 1, row, column, args);
    va_end(args);
    s->measure = measure;
    s->published = value;
}

struct outcome *experiment_outcome(const struct experiment *e, uint64_t i)
{
    struct outcome *o = (void *) ((char *) e->slots + i * slot_size(e));
    o->values = (double *) (o + 1);
    o->more = o->values + e->kind->values;
    return o;
}

static void run_trial(void *ctx, uint64_t i, void *slot)
{
    const struct experiment *e = ctx;
    struct outcome *o = experiment_outcome(e, i);
    (void) slot;
    const struct setting *s = e->settings;
    while (i >= s->first + s->trials) {
        s++;
    }
    uint32_t number = (uint32_t) (i - s->first);
    for (uint32_t k = 0; k < PLACINGS_MAX && (k == 0 || o->misplaced); k++) {
        *o = (struct outcome){.number = number,
                              .seed = e->options->seed + number + (uint64_t) k * NEXT_SEED,
                              .weight = 1,
                              .values = o->values,
                              .more = o->more};
        for (uint32_t v = 0; v < e->kind->values; v++) {
            o->values[v] = NAN;
        }
        if (s->input == NULL) {
            o->values[s->measure] = s->published;
        } else {
            e->kind->run(input_of(e, s, number), o);
        }
    }
    o->done = true;
}

static void note_end(void *ctx, const struct pool_end *end)
{
    experiment_outcome(ctx, end->job)->end = *end;
}

static bool report_progress(void *ctx, uint64_t done, uint64_t total)
{
    const struct experiment *e = ctx;
    return e->options->progress == NULL || e->options->progress(e->options->ctx, done, total);
}

int experiment_run(struct experiment *e)
{
    bool alone = e->kind->real && e->options->real;
    const struct pool_options pool = {.workers = alone ? 1 : e->options->workers,
                                      .chunk = e->options->chunk,
                                      .limit_s = e->options->limit_s,
                                      .ended = note_end,
                                      .progress = report_progress,
                                      .ctx = e};
    e->slots = pool_slots(e->trials, slot_size(e));
    if (e->slots == NULL) {
        return ERR_LIMIT;
    }
    return pool_run(&pool, e->trials, slot_size(e), e->slots, run_trial, e) ? OK : ERR_CANCELED;
}

struct experiment_health experiment_health(const struct experiment *e)
{
    struct experiment_health h = {0};
    for (uint32_t i = 0; i < e->count; i++) {
        const struct setting *s = &e->settings[i];
        for (uint32_t k = 0; k < s->trials && s->input != NULL; k++) {
            const struct outcome *o = experiment_outcome(e, s->first + k);
            h.run++;
            h.died += o->done ? 0 : 1;
            h.misplaced += o->misplaced ? 1 : 0;
            h.violations += o->failure[0] != '\0' ? 1 : 0;
            if (o->failure[0] != '\0' && h.setting == NULL) {
                h.setting = s;
                h.outcome = o;
            }
        }
    }
    return h;
}

/* ---- Numbers ---- */

static bool matches(const char *patterns, const char *name)
{
    if (strpbrk(patterns, "*?[|") == NULL || strcmp(patterns, name) == 0) {
        return strcmp(patterns, name) == 0;
    }
    for (const char *at = patterns;;) {
        char pattern[PATTERN_MAX];
        size_t size = strcspn(at, "|");
        ASSERT(size < sizeof pattern);
        memcpy(pattern, at, size);
        pattern[size] = '\0';
        if (fnmatch(pattern, name, 0) == 0) {
            return true;
        }
        if (at[size] == '\0') {
            return false;
        }
        at += size + 1;
    }
}

const struct setting *experiment_next(const struct experiment *e, const char *rows,
                                      const char *columns, const struct setting *after)
{
    const struct setting *s = after == NULL ? e->settings : after + 1;
    while (s < e->settings + e->count && !(matches(rows, s->row) && matches(columns, s->column))) {
        s++;
    }
    return s < e->settings + e->count ? s : NULL;
}

struct names experiment_names(const struct experiment *e, const char *rows, const char *columns,
                              bool of_rows)
{
    struct names n = {.count = 0};
    const struct setting *s = NULL;
    while ((s = experiment_next(e, rows, columns, s)) != NULL) {
        const char *name = of_rows ? s->row : s->column;
        uint32_t i = 0;
        while (i < n.count && strcmp(n.at[i], name) != 0) {
            i++;
        }
        if (i == n.count) {
            ASSERT(n.count < EXPERIMENT_NAMES_MAX);
            n.at[n.count++] = name;
        }
    }
    return n;
}

struct samples experiment_samples(const struct experiment *e, const char *rows, const char *columns,
                                  uint32_t measure)
{
    struct samples n = {.values = xmalloc((e->trials + 1) * sizeof *n.values)};
    const struct setting *s = NULL;
    while ((s = experiment_next(e, rows, columns, s)) != NULL) {
        for (uint32_t i = 0; i < s->trials; i++) {
            const struct outcome *o = experiment_outcome(e, s->first + i);
            if (!o->done || o->misplaced) {
                continue;
            }
            double value = o->values[measure];
            n.trials++;
            if (isnan(value)) {
                continue;
            }
            if (n.most == NULL || value > n.most->values[measure]) {
                n.most = o;
                n.most_setting = s;
            }
            n.values[n.count++] = value;
            n.unfinished += measure < 64 && (o->unfinished >> measure & 1) != 0;
            n.weight += o->weight;
            n.sum += o->weight * value;
        }
    }
    return n;
}

double samples_value(const struct samples *s, const struct number *n)
{
    struct stats_summary summary;
    double sum = 0;
    uint32_t within = 0;
    for (size_t i = 0; i < s->count; i++) {
        sum += s->values[i];
        within += s->values[i] <= n->limit ? 1 : 0;
    }
    switch (n->stat) {
    case STAT_MEAN:
        return s->count == 0 ? NAN : s->sum / s->weight;
    case STAT_SUM:
        return s->count == 0 ? NAN : sum;
    case STAT_COUNT:
        return (double) s->count;
    case STAT_MISSING:
        return s->trials == 0 ? NAN : s->trials - (double) s->count;
    case STAT_WITHIN:
        return s->trials == 0 ? NAN : (double) within / s->trials;
    default:
        break;
    }
    stats_summary(s->values, s->count, &summary);
    const double values[] = {[STAT_MEDIAN] = summary.median,
                             [STAT_P95] = summary.p95,
                             [STAT_P99] = summary.p99,
                             [STAT_MIN] = summary.min,
                             [STAT_MAX] = summary.max};
    return values[n->stat];
}

double experiment_value(const struct experiment *e, const char *rows, const char *columns,
                        struct number n)
{
    struct samples s = experiment_samples(e, rows, columns, n.measure);
    double value = samples_value(&s, &n);
    free(s.values);
    return value;
}

/* A line for a shell that writes the scenario to run.fault and runs it. */
static void scenario_command(const struct experiment *e, const struct scenario *scenario,
                             struct buf *out)
{
    struct buf text;
    buf_init(&text, SCENARIO_MAX);
    int err = scenario_print(scenario, &text);
    ERR_IGNORE(buf_printf(out, "printf '"));
    for (size_t i = 0; err == OK && i < text.size; i++) {
        char c = (char) text.data[i];
        const char *escaped = c == '\n' ? "\\n" : c == '%' ? "%%" : c == '\'' ? "'\\''" : NULL;
        ERR_IGNORE(escaped != NULL ? buf_append(out, escaped, strlen(escaped))
                                   : buf_append(out, &c, 1));
    }
    ERR_IGNORE(buf_printf(out, "' > run.fault; %s run --scenario run.fault", e->options->program));
    buf_release(&text);
}

char *experiment_command(const struct experiment *e, const struct setting *s,
                         const struct outcome *o)
{
    struct scenario scenario;
    struct buf command;
    if (o != NULL && s->input != NULL && e->kind->command != NULL) {
        return e->kind->command(input_of(e, s, o->number), o);
    }
    buf_init(&command, SCENARIO_MAX);
    if (o != NULL && s->input != NULL && e->kind->scenario != NULL &&
        e->kind->scenario(input_of(e, s, o->number), o, &scenario)) {
        scenario_command(e, &scenario, &command);
        scenario_release(&scenario);
    }
    ERR_IGNORE(buf_append(&command, "", 1));
    bool shown = command.size > 1 && command.size < COMMAND_MAX;
    char *text = xstrdup(shown ? (const char *) command.data : e->again);
    buf_release(&command);
    return text;
}

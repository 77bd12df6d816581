/*
 * baseline.c - see baseline.h. compare_data.c writes what this file reads.
 */
#include "lab/compare/baseline.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <jansson.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "consensus/engine.h"
#include "lab/compare/situation.h"
#include "lab/real/process.h"
#include "lab/scenario/scenario_hint.h"
#include "lab/scenario/series/series.h"
#include "lab/scenario/timing/timing.h"

#define SAMPLE_MAX 1e15

const struct engine_ops baseline_engine = {.name = "baseline"};

static const char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static double number_of(const json_t *object, const char *key)
{
    return json_number_value(json_object_get(object, key));
}

static const json_t *find(const json_t *array, const char *key, const char *text)
{
    for (size_t i = 0; i < json_array_size(array); i++) {
        if (strcmp(text_of(json_array_get(array, i), key), text) == 0) {
            return json_array_get(array, i);
        }
    }
    return NULL;
}

static const json_t *find_script(const struct compare_options *o, const struct compare_script *s)
{
    return find(json_object_get(o->baseline, "scripts"), "name", s->name);
}

/* Returns the script's only saved engine, or else the only one that is also run now, or NULL. */
static const json_t *find_cell(const struct compare_options *o, const struct compare_script *s)
{
    const json_t *cells = json_object_get(find_script(o, s), "engines");
    const json_t *found = NULL;
    uint32_t count = 0;
    if (json_array_size(cells) == 1) {
        return json_array_get(cells, 0);
    }
    for (uint32_t e = 0; e < o->engines_count && o->engines[e] != &baseline_engine; e++) {
        const json_t *cell = find(cells, "engine", engine_name(o->engines[e]));
        found = cell != NULL ? cell : found;
        count += cell != NULL;
    }
    return count == 1 ? found : NULL;
}

static const json_t *series_of(const json_t *cell, uint32_t measure, const char *key)
{
    const json_t *saved = json_object_get(json_object_get(cell, "measures"), measure_word(measure));
    return json_object_get(saved, key);
}

/* Returns NAN for a sample that is null or missing, and INFINITY for one that no run gives. */
static double sample_of(const json_t *samples, uint32_t trial)
{
    const json_t *sample = json_array_get(samples, trial);
    if (sample == NULL || json_is_null(sample)) {
        return NAN;
    }
    bool is_sound = json_is_number(sample) && fabs(json_number_value(sample)) < SAMPLE_MAX;
    return is_sound ? json_number_value(sample) : INFINITY;
}

static bool has_obstacle(const json_t *cell)
{
    return json_object_get(cell, "obstacle") != NULL;
}

/* ---- Other options ---- */

/* Returns whether the file has a readable script of this name. Release `saved` in any case. */
static bool parse_saved(const struct compare_options *o, const struct compare_script *s,
                        struct scenario *saved)
{
    return scenario_parse(bytes_str(text_of(find_script(o, s), "script")), saved, NULL) == OK;
}

static bool is_timed_alike(const struct scenario *a, const struct scenario *b)
{
    const struct scenario_timing x = timing_of(a);
    const struct scenario_timing y = timing_of(b);
    return memcmp(&x, &y, sizeof x) == 0;
}

static bool is_pipe(const char *word)
{
    struct stat status;
    char *file = series_file(word);
    const bool is_fifo = stat(file, &status) == 0 && S_ISFIFO(status.st_mode);
    free(file);
    return is_fifo;
}

int baseline_keep_timing(const struct compare_options *o, struct compare_script *s,
                         struct buf *error)
{
    struct scenario saved;
    int err = OK;
    const bool differs = parse_saved(o, s, &saved) && !is_timed_alike(&saved, &s->scenario) &&
                         !scenario_has_timing(&s->scenario);
    if (differs && is_pipe(s->path)) {
        err = TEXT_FAIL(error, ERR_INVALID, "%s: to change its timeouts, give a file, not a pipe",
                        s->path);
    } else if (differs) {
        struct buf line;
        buf_init(&line, SIZE_MAX / 2);
        timing_print(&saved, &line);
        char *path = process_text("%s+%.*s", s->path, (int) line.size, line.data);
        buf_release(&line);
        free(s->path);
        s->path = path;
        scenario_release(&s->scenario);
        err = scenario_load(path, &s->scenario, error);
    }
    scenario_release(&saved);
    return err;
}

static void add_change(const struct scenario *saved, const struct scenario *now,
                       enum scenario_option option, struct buf *out)
{
    text_add(out, "`%s` from ", scenario_option_words[option]);
    scenario_print_option(saved, option, out);
    text_add(out, " to ");
    scenario_print_option(now, option, out);
}

/* Fills an empty buffer with the options that differ from the saved ones, with both values. */
static void list_changes(const struct compare_options *o, const struct compare_script *s,
                         struct buf *out)
{
    struct scenario saved;
    const bool is_sound = parse_saved(o, s, &saved);
    ASSERT(is_sound);
    for (uint32_t i = 0; i < SCENARIO_OPTIONS; i++) {
        if (saved.options[i] != s->scenario.options[i]) {
            text_add(out, "%s", out->size > 0 ? ", " : "");
            add_change(&saved, &s->scenario, i, out);
        }
    }
    scenario_release(&saved);
}

/* ---- Does the file fit? ---- */

static int check_options(const struct compare_options *o, const struct compare_script *s,
                         struct buf *error)
{
    static const enum scenario_option load_and_faults[] = {
        OPTION_GRPC,         OPTION_FLOOD,        OPTION_FLOOD_CONNECTIONS, OPTION_FLOOD_VALUE,
        OPTION_FLOOD_EVERY,  OPTION_FLOOD_LEASE,  OPTION_LISTERS,           OPTION_LIST_EVERY,
        OPTION_HEALTH_CHECK, OPTION_PIPE_FAULTS,  OPTION_DISK_FILL,         OPTION_DISK_FREE,
        OPTION_DISK_SIZE,    OPTION_MEMORY_POOLS, OPTION_MIXED_LIMITS,
    };
    struct scenario saved;
    int err = OK;
    if (!parse_saved(o, s, &saved)) {
        err = TEXT_FAIL(error, ERR_INVALID, "its text of %s is missing or damaged", s->name);
    } else if (!is_timed_alike(&saved, &s->scenario)) {
        err = TEXT_FAIL(error, ERR_INVALID, "it ran %s with another `timing`", s->name);
    }
    for (size_t i = 0; i < ARRAY_SIZE(load_and_faults) && err == OK; i++) {
        if (saved.options[load_and_faults[i]] != s->scenario.options[load_and_faults[i]]) {
            text_add(error, "your %s changes ", s->name);
            add_change(&saved, &s->scenario, load_and_faults[i], error);
            err = TEXT_FAIL(error, ERR_INVALID, ", which is part of the load or the faults");
        }
    }
    scenario_release(&saved);
    return err;
}

static bool begins(const char *line, const char *word)
{
    return strncmp(line, word, strlen(word)) == 0;
}

/* Takes the next line off a printed script, or returns an empty one at its end. Comments change no
 * run, and the seed, the options and the timing have checks of their own, so this skips them. */
static struct bytes next_line(const char **text)
{
    while (**text != '\0') {
        const char *line = *text;
        size_t size = strcspn(line, "\n");
        *text += size + strspn(line + size, "\n");
        const bool is_checked_apart =
            begins(line, "seed ") || begins(line, "option ") || begins(line, "timing ");
        if (size > 0 && line[0] != '#' && !is_checked_apart) {
            return bytes_of(line, size);
        }
    }
    return bytes_str("");
}

static int check_lines(const struct compare_script *s, const char *saved, struct buf *error)
{
    struct buf text;
    buf_init(&text, SIZE_MAX / 2);
    ERR_IGNORE(scenario_print(&s->scenario, &text)); /* The buffer has no limit. */
    text_add(&text, "%c", '\0');
    const char *own = (const char *) text.data;
    struct bytes now;
    struct bytes then;
    do {
        now = next_line(&own);
        then = next_line(&saved);
    } while (now.size > 0 && bytes_equal(now, then));
    int err = OK;
    if (!bytes_equal(now, then)) {
        err = TEXT_FAIL(error, ERR_INVALID, "its %s has `%.*s` where yours has `%.*s`", s->name,
                        (int) then.size, (const char *) then.data, (int) now.size,
                        (const char *) now.data);
    }
    buf_release(&text);
    return err;
}

static int check_samples(const struct compare_options *o, const json_t *cell, struct buf *error)
{
    for (uint32_t i = 0; i < MEASURES && !has_obstacle(cell); i++) {
        bool is_sound = json_array_size(series_of(cell, i, "samples")) == o->run.trials;
        for (uint32_t trial = 0; trial < o->run.trials && is_sound; trial++) {
            is_sound = !isinf(sample_of(series_of(cell, i, "samples"), trial)) &&
                       !isinf(sample_of(series_of(cell, i, "bounds"), trial));
        }
        if (!is_sound) {
            return TEXT_FAIL(error, ERR_INVALID, "its samples of %s are missing or damaged",
                             measure_word(i));
        }
    }
    return OK;
}

static int check_script(const struct compare_options *o, const struct compare_script *s,
                        struct buf *error)
{
    const json_t *saved = find_script(o, s);
    char seed[TABLE_NUMBER_MAX];
    (void) snprintf(seed, sizeof seed, "%" PRIu64, compare_first_seed(o, s));
    if (saved == NULL) {
        return TEXT_FAIL(error, ERR_INVALID, "it has no script called %s", s->name);
    }
    if (strcmp(text_of(saved, "first_seed"), seed) != 0 ||
        number_of(o->baseline, "trials") != o->run.trials) {
        return TEXT_FAIL(error, ERR_INVALID, "it ran %s on other seeds: --seed %.20s --trials %.6g",
                         s->name, text_of(saved, "first_seed"), number_of(o->baseline, "trials"));
    }
    if (find_cell(o, s) == NULL) {
        return TEXT_FAIL(error, ERR_INVALID, "it has several engines; give --engine one of them");
    }
    int err = check_options(o, s, error);
    if (err == OK) {
        err = check_lines(s, text_of(saved, "script"), error);
    }
    return err != OK ? err : check_samples(o, find_cell(o, s), error);
}

static int check_modes(const struct compare_options *o, struct buf *error)
{
    const json_t *file = o->baseline;
    const struct {
        const char *flag;
        bool then, now;
    } modes[] = {
        {"--real", strcmp(text_of(file, "back_end"), "processes") == 0, o->run.real},
        {"--classic", json_is_true(json_object_get(file, "classic")), o->classic},
        {"--netns", json_is_true(json_object_get(file, "netns")), o->netns},
    };
    for (size_t i = 0; i < ARRAY_SIZE(modes); i++) {
        if (modes[i].then != modes[i].now) {
            return TEXT_FAIL(error, ERR_INVALID, "it was run %s %s",
                             modes[i].then ? "with" : "without", modes[i].flag);
        }
    }
    if (strcmp(text_of(file, "store"), o->store != NULL ? o->store : "") != 0) {
        return TEXT_FAIL(error, ERR_INVALID, "it was run with another --store");
    }
    return OK;
}

int baseline_add(struct compare_options *o, struct buf *error)
{
    const json_t *file = o->baseline;
    if (json_array_size(json_object_get(file, "scripts")) == 0 ||
        text_of(file, "back_end")[0] == 0) {
        return TEXT_FAIL(error, ERR_INVALID, "it is not the result of a comparison");
    }
    if (number_of(file, "rules") != BASELINE_RULES) {
        return TEXT_FAIL(error, ERR_INVALID,
                         "it was measured by %s rules; undo your change, and save it again",
                         number_of(file, "rules") < BASELINE_RULES ? "older" : "newer");
    }
    if (json_is_true(json_object_get(file, "interrupted"))) {
        return TEXT_FAIL(error, ERR_INVALID, "that comparison was interrupted");
    }
    if (o->engines_count == COMPARE_ENGINES_MAX) {
        return TEXT_FAIL(error, ERR_INVALID, "there is no column left for it; run fewer engines");
    }
    int err = check_modes(o, error);
    for (uint32_t i = 0; i < o->scripts_count && err == OK; i++) {
        err = check_script(o, &o->scripts[i], error);
    }
    if (err == OK) {
        o->engines[o->engines_count++] = &baseline_engine;
    }
    return err;
}

/* ---- The saved engine ---- */

void baseline_trial(const struct compare_options *o, const struct compare_script *script,
                    uint32_t trial, struct measured *m)
{
    const json_t *cell = find_cell(o, script);
    (void) snprintf(m->text, sizeof m->text, "saved as %.100s", text_of(cell, "verdict"));
    /* Only the number of trials with each outcome or flag matters. */
    m->outcome = trial < number_of(cell, "missed") ? OUTCOME_MISSED : OUTCOME_GREEN;
    if (has_obstacle(cell)) {
        m->outcome = OUTCOME_SKIPPED;
    }
    m->estimated = trial < number_of(cell, "down_estimated");
    m->overloaded = trial < number_of(cell, "overloaded");
    m->lacked_quorum = json_is_true(json_object_get(cell, "lacked_quorum"));
    m->elected_late = json_is_true(json_object_get(cell, "elected_late"));
    m->first_outage.longest.to_us =
        (uint64_t) fmin(fabs(number_of(cell, "first_outage_us")), (double) INT64_MAX);
    m->away_max = (uint32_t) fmin(fabs(number_of(cell, "away_max")), SCENARIO_NODES_MAX);
    m->course.holders.stand_in = json_is_true(json_object_get(cell, "stand_in"));
    for (uint32_t i = 0; i < SCENARIO_ROLES; i++) {
        const json_t *nodes = json_array_get(json_object_get(cell, "role_holders"), i);
        m->course.holders.nodes[i] = (uint8_t) fmin(fabs(json_number_value(nodes)), UINT8_MAX);
    }
    for (uint32_t i = 0; i < MEASURES; i++) {
        m->values[i] = sample_of(series_of(cell, i, "samples"), trial);
        double bound = sample_of(series_of(cell, i, "bounds"), trial);
        if (!isnan(bound)) {
            m->bounds[i] = bound;
            m->unfinished |= MEASURE_BIT(i);
        }
    }
    for (uint32_t i = 0; i < SITE_VALUES; i++) {
        m->sites[i] = NAN;
    }
}

void baseline_round(struct measured *m)
{
    for (uint32_t i = 0; i < MEASURES; i++) {
        char text[TABLE_NUMBER_MAX];
        (void) snprintf(text, sizeof text, "%.9g", m->values[i]);
        m->values[i] = strtod(text, NULL);
    }
}

void baseline_note_options(const struct compare_options *o, struct buf *out)
{
    struct buf first;
    struct buf own;
    bool is_common = true;
    buf_init(&first, SIZE_MAX / 2);
    buf_init(&own, SIZE_MAX / 2);
    list_changes(o, o->scripts, &first);
    for (const struct compare_script *s = o->scripts; s < o->scripts + o->scripts_count; s++) {
        buf_clear(&own);
        list_changes(o, s, &own);
        is_common = is_common && bytes_equal(buf_bytes(&own), buf_bytes(&first));
        if (own.size > 0) {
            text_add(out, "%sOptions changed in %s: %.*s.", out->size > 0 ? " " : "", s->name,
                     (int) own.size, own.data);
        }
    }
    if (is_common && first.size > 0) {
        buf_clear(out);
        text_add(out, "Options changed: %.*s.", (int) first.size, first.data);
    }
    buf_release(&own);
    buf_release(&first);
}

void baseline_note(const struct compare_options *o, struct buf *out)
{
    const json_t *scripts = json_object_get(o->baseline, "scripts");
    const char *before = ". Left out: ";
    text_add(out, "The baseline is %.40s in %s", text_of(find_cell(o, o->scripts), "engine"),
             o->baseline_path);
    for (size_t i = 0; i < json_array_size(scripts); i++) {
        const char *name = text_of(json_array_get(scripts, i), "name");
        uint32_t s = situation_find(o, name);
        const json_t *cell = s < o->scripts_count ? find_cell(o, &o->scripts[s]) : NULL;
        if (cell == NULL || has_obstacle(cell)) {
            text_add(out, "%s%.100s (%.40s%s)", before, name,
                     cell == NULL ? "not run now" : text_of(cell, "obstacle"),
                     cell == NULL ? "" : " in the baseline");
            before = ", ";
        }
    }
    text_add(out, ".");
}

/*
 * series.c - loads the points of a script. lists.c writes the text of each.
 */
#include "lab/scenario/series/series.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/text/shell.h"
#include "base/text/unicode.h"
#include "lab/scenario/scenario_field.h"
#include "lab/scenario/series/lists.h"

char *series_file(const char *word)
{
    char *file = xstrdup(word);
    char *at = strrchr(file, '@');
    if (at != NULL && strchr(at, '/') == NULL && access(word, F_OK) != 0) {
        *at = '\0';
    }
    return file;
}

static int add_point(struct series *s, struct bytes text, const struct scenario_point *point,
                     struct buf *error)
{
    s->points = xrealloc(s->points, (s->count + 1) * sizeof *s->points);
    struct scenario *added = &s->points[s->count++];
    int err = scenario_parse(text, added, error);
    added->point = *point;
    if (err == OK) {
        err = scenario_check(added, error);
    }
    if (err != OK && scenario_is_point(added)) {
        return scenario_error(error, " (where the list in line %u is %s)", point->line,
                              point->value);
    }
    return err;
}

int series_parse(struct bytes text, struct series *ret_series, struct buf *error)
{
    struct buf storage;
    struct buf expanded;
    struct bytes decoded;
    struct scenario_point point = {.count = 1};
    int err = OK;
    *ret_series = (struct series) {0};
    buf_init(&storage, SIZE_MAX / 2);
    buf_init(&expanded, SIZE_MAX / 2);
    if (unicode_decode(text, &storage, &decoded) != OK) {
        err = scenario_error(error, UNICODE_MALFORMED);
    }
    for (uint32_t i = 0; i < point.count && err == OK; i++) {
        err = lists_expand(decoded, i, &expanded, &point, error);
        if (err == OK) {
            err =
                add_point(ret_series, point.count > 0 ? buf_bytes(&expanded) : text, &point, error);
        }
    }
    for (uint32_t i = 0; i < ret_series->count && point.count > 0; i++) {
        for (uint32_t k = 0; k < ret_series->count; k++) {
            ret_series->points[i].point.has_faults |= scenario_has_faults(&ret_series->points[k]);
        }
    }
    buf_release(&expanded);
    buf_release(&storage);
    return err;
}

static int name_points(const struct series *s, const char *file, struct buf *error)
{
    for (uint32_t i = 0; i < s->count; i++) {
        ERR_IGNORE(scenario_error(error, "%s@%s", i == 0 ? shell_word(file).text : ", ",
                                  s->points[i].point.value));
    }
    return ERR_INVALID;
}

/* Drops all points but the one with this value. */
static int pick(const char *file, struct series *s, const char *value, struct buf *error)
{
    if (!scenario_is_point(&s->points[0])) {
        return scenario_error(error, "it has no list of values, so leave out @%.40s", value);
    }
    for (uint32_t i = 0; i < s->count; i++) {
        if (strcmp(s->points[i].point.value, value) == 0) {
            struct scenario *only = xmalloc(sizeof *only);
            scenario_copy(only, &s->points[i]);
            series_release(s);
            *s = (struct series) {only, 1};
            return OK;
        }
    }
    ERR_IGNORE(scenario_error(error, "it has no point @%.40s; its points are ", value));
    return name_points(s, file, error);
}

int series_load(const char *word, struct series *ret_series, struct buf *error)
{
    char *file = series_file(word);
    const char *suffix = word + strlen(file);
    size_t before = error == NULL ? 0 : error->size;
    struct buf text;
    *ret_series = (struct series) {0};
    buf_init(&text, SCENARIO_TEXT_MAX);
    ERR_IGNORE(scenario_error(error, "%s: ", file));
    int err = scenario_read_file(file, &text, error);
    if (err == OK) {
        err = series_parse(buf_bytes(&text), ret_series, error);
    }
    if (err == OK && suffix[0] == '@') {
        err = pick(file, ret_series, suffix + 1, error);
    }
    if (err == OK && error != NULL) {
        buf_truncate(error, before);
    }
    buf_release(&text);
    free(file);
    return err;
}

void series_release(struct series *s)
{
    for (uint32_t i = 0; i < s->count; i++) {
        scenario_release(&s->points[i]);
    }
    free(s->points);
    *s = (struct series) {0};
}

int series_check_resize(const char *path, const struct scenario *s, struct buf *error)
{
    if (s->point.nodes_line == 0) {
        return OK;
    }
    return scenario_error(error, "%s: line %u: this list sets the nodes, so leave out --nodes",
                          path, s->point.nodes_line);
}

int scenario_load(const char *path, struct scenario *ret_scenario, struct buf *error)
{
    struct series s;
    scenario_init(ret_scenario, NULL, 1);
    int err = series_load(path, &s, error);
    if (err == OK && s.count > 1) {
        ERR_IGNORE(scenario_error(error, "this needs a single run, so name one point: "));
        err = name_points(&s, path, error);
    } else if (err == OK) {
        scenario_copy(ret_scenario, &s.points[0]);
    }
    series_release(&s);
    return err;
}

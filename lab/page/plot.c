/*
 * plot.c - see plot.h. What its JSON holds is described in plot.js, which draws it.
 */
#include "lab/page/plot.h"

#include <math.h>

#include "base/assert.h"

/* JSON has no infinity. */
static void put_value(struct json *j, const char *key, double value)
{
    if (isinf(value)) {
        json_text(j, key, bytes_str("Infinity"));
    } else {
        json_double(j, key, value);
    }
}

struct axis {
    const char *title;
    enum plot_scale scale;
    bool time;
    double min, max, zero_at;
};

static void put_axis(struct json *j, const char *key, const struct axis *a)
{
    json_begin_object(j, key);
    json_text(j, "title", bytes_str(a->title == NULL ? "" : a->title));
    json_bool(j, "log", a->scale == PLOT_LOG);
    json_bool(j, "time", a->time);
    if (!isnan(a->min)) {
        json_double(j, "min", a->min);
    }
    if (!isnan(a->max)) {
        json_double(j, "max", a->max);
    }
    if (a->zero_at > 0) {
        json_double(j, "zero_at", a->zero_at);
    }
    json_end_object(j);
}

static void put_series(struct json *j, const struct plot_series *s)
{
    ASSERT(s->colour < PLOT_COLOURS);
    json_begin_object(j, NULL);
    json_text(j, "name", bytes_str(s->name));
    json_u64(j, "colour", s->colour);
    json_bool(j, "dashed", s->dashed);
    json_begin_array(j, "points");
    for (uint32_t i = 0; i < s->count; i++) {
        const struct plot_point *p = &s->points[i];
        json_begin_array(j, NULL);
        json_double(j, NULL, p->x);
        put_value(j, NULL, p->y);
        if (!isnan(p->low) && !isnan(p->high)) {
            put_value(j, NULL, p->low);
            put_value(j, NULL, p->high);
        }
        json_end_array(j);
    }
    json_end_array(j);
    json_end_object(j);
}

void plot_json(const struct plot *p, struct json *j)
{
    static const char *const kinds[] = {
        [PLOT_LINE] = "line", [PLOT_STEP] = "steps", [PLOT_BARS] = "bars"};
    const struct axis x = {p->x_title, p->x_scale, p->x_time, p->x_min, p->x_max, p->zero_at};
    const struct axis y = {p->y_title, p->y_scale, p->y_time, p->y_min, p->y_max, p->zero_at};
    json_begin_object(j, NULL);
    json_text(j, "title", bytes_str(p->title));
    json_text(j, "about", bytes_str(p->about == NULL ? "" : p->about));
    json_text(j, "kind", bytes_str(kinds[p->kind]));
    put_axis(j, "x", &x);
    put_axis(j, "y", &y);
    json_begin_array(j, "groups");
    for (uint32_t i = 0; i < p->groups_count; i++) {
        json_text(j, NULL, bytes_str(p->groups[i]));
    }
    json_end_array(j);
    json_begin_array(j, "series");
    for (uint32_t i = 0; i < p->series_count; i++) {
        put_series(j, &p->series[i]);
    }
    json_end_array(j);
    json_begin_array(j, "marks");
    for (uint32_t i = 0; i < p->marks_count; i++) {
        json_begin_array(j, NULL);
        json_double(j, NULL, p->marks[i].from);
        json_double(j, NULL, p->marks[i].to);
        json_text(j, NULL, bytes_str(p->marks[i].text));
        json_end_array(j);
    }
    json_end_array(j);
    json_end_object(j);
}

uint32_t plot_cdf(const double *sorted, size_t count, struct plot_point *ret_points, uint32_t max)
{
    size_t ended = count;
    uint32_t used = 0;
    ASSERT(max >= 2);
    while (ended > 0 && isinf(sorted[ended - 1])) {
        ended--;
    }
    if (ended == 0) {
        return 0;
    }
    ret_points[used++] = (struct plot_point){.x = sorted[0], .y = 0, .low = NAN, .high = NAN};
    for (uint32_t k = 1; k < max; k++) {
        /* The last sample of the k-th of equal parts. */
        size_t i = (size_t) (((uint64_t) k * ended + max - 2) / (max - 1)) - 1;

        while (i + 1 < ended && sorted[i + 1] == sorted[i]) {
            i++;
        }
        double share = (double) (i + 1) / (double) count;
        if (ret_points[used - 1].y < share) {
            ret_points[used++] =
                (struct plot_point){.x = sorted[i], .y = share, .low = NAN, .high = NAN};
        }
    }
    return used;
}

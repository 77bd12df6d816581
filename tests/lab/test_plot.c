/*
 * test_plot.c - what a plot gives to the script of its page. What that draws: tests/pages.
 */
#include "lab/page/plot.h"

#include <math.h>
#include <stdlib.h>

#include "base/mem.h"
#include "tests/support/test.h"

enum { POINTS = 20000 };

TEST(test_plot_cdf_ends_at_the_share_that_ended)
{
    static const double sorted[] = {1, 2, 2, 5};
    static const double never[] = {1, 2, INFINITY, INFINITY};
    struct plot_point points[8];
    assert_int_equal(plot_cdf(sorted, 4, points, 8), 4);
    assert_true(points[0].x == 1 && points[0].y == 0);
    assert_true(points[1].x == 1 && points[1].y == 0.25);
    assert_true(points[2].x == 2 && points[2].y == 0.75);
    assert_true(points[3].x == 5 && points[3].y == 1 && isnan(points[3].low));
    assert_int_equal(plot_cdf(sorted, 0, points, 8), 0);
    /* What never ended has no place: the line ends below 1. */
    assert_int_equal(plot_cdf(never, 4, points, 8), 3);
    assert_true(points[2].x == 2 && points[2].y == 0.5);
    assert_int_equal(plot_cdf(&never[2], 2, points, 8), 0);
}

TEST(test_plot_cdf_is_thinned_and_keeps_its_ends)
{
    double *sorted = xcalloc(POINTS, sizeof *sorted);
    struct plot_point points[100];
    for (uint32_t i = 0; i < POINTS; i++) {
        sorted[i] = i + 1;
    }
    uint32_t count = plot_cdf(sorted, POINTS, points, 100);
    assert_int_equal(count, 100);
    assert_true(points[0].x == 1 && points[0].y == 0);
    assert_true(points[99].x == POINTS && points[99].y == 1);
    for (uint32_t i = 1; i < count; i++) {
        /* Exact where it has a point. */
        assert_true(points[i].y == points[i].x / POINTS);
        assert_true(points[i].y > points[i - 1].y);
    }
    assert_int_equal(plot_cdf(sorted, POINTS, points, 2), 2);
    assert_true(points[1].y == 1);
    free(sorted);
}

TEST(test_plot_is_data_for_the_script)
{
    static const struct plot_point points[] = {{1, 2, 1.5, 2.5},
                                               {2, NAN, NAN, NAN},
                                               {3, INFINITY, NAN, NAN}};
    static const struct plot_series series = {.name = "raft",
                                              .colour = 3,
                                              .points = points,
                                              .count = 3};
    static const struct plot_mark mark = {5, 6, "cut"};
    const struct plot p = {.title = "A title",
                           .x_title = "to the right",
                           .kind = PLOT_STEP,
                           .y_scale = PLOT_LOG,
                           .x_time = true,
                           .series = &series,
                           .series_count = 1,
                           .marks = &mark,
                           .marks_count = 1,
                           .x_min = NAN,
                           .x_max = NAN,
                           .y_min = 0.5,
                           .y_max = NAN};
    struct buf text;
    buf_init(&text, SIZE_MAX);
    plot_json(&p, &(struct json){.out = &text});
    assert_int_equal(buf_append(&text, "", 1), OK);
    /* What is missing is null, and JSON has no infinity. */
    assert_string_equal(
        (const char *) text.data,
        "{\"title\":\"A title\",\"about\":\"\","
        "\"kind\":\"steps\",\"x\":{\"title\":\"to the right\",\"log\":false,\"time\":true},"
        "\"y\":{\"title\":\"\",\"log\":true,\"time\":false,\"min\":0.5},\"groups\":[],"
        "\"series\":[{\"name\":\"raft\",\"colour\":3,\"dashed\":false,"
        "\"points\":[[1,2,1.5,2.5],[2,null],[3,\"Infinity\"]]}],"
        "\"marks\":[[5,6,\"cut\"]]}");
    buf_release(&text);
}

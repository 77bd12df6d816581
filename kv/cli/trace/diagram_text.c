/*
 * diagram_text.c - a diagram for the terminal: a column for each node, a line for each event. See
 * diagram_view.h.
 *
 *     seconds  1                    2                    3
 *    1.234567  # >2 append 7..9     |                    |
 *    1.235001  #                    | <1 append 7..9     |
 *
 * `#` leads, `|` is up, blank is down.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/cli/trace/diagram_view.h"

#define PRINT(out, ...) ERR_IGNORE(buf_printf(out, __VA_ARGS__)) /* The buffer has no limit. */

/* A line: an event, or the arrival of a message. */
struct line {
    uint64_t time_us;
    const struct diagram_event *event;
    size_t number; /* keeps the order of one time */
    bool arrival;
};

static int compare_lines(const void *a, const void *b)
{
    const struct line *x = a;
    const struct line *y = b;
    if (x->time_us != y->time_us) {
        return x->time_us < y->time_us ? -1 : 1;
    }
    return x->number < y->number ? -1 : x->number > y->number;
}

static size_t make_lines(const struct diagram_view *v, struct line *lines)
{
    size_t n = 0;
    for (size_t i = 0; i < v->count; i++) {
        const struct diagram_event *e = v->events[i];
        lines[n] = (struct line) {e->time_us, e, n, false};
        n++;
        if (e->kind == DIAGRAM_MESSAGE && diagram_arrives(v, e) && e->end_us <= v->to_us) {
            lines[n] = (struct line) {e->end_us, e, n, true};
            n++;
        }
    }
    qsort(lines, n, sizeof *lines, compare_lines);
    return n;
}

static char lane_sign(const struct diagram_view *v, uint32_t node, uint64_t time_us)
{
    char sign = '|';
    for (uint32_t i = 0; i < v->spans_count; i++) {
        const struct diagram_span *s = &v->spans[i];

        /* A span that ends with the window goes on. */
        if (s->cause->node != node || time_us < s->from_us ||
            (time_us >= s->to_us && s->to_us != v->to_us)) {
            continue;
        }
        if (s->kind == SPAN_DOWN) {
            return ' ';
        }
        if (s->kind == SPAN_LEADER) {
            sign = '#';
        }
    }
    return sign;
}

/* What the line says in its column. */
static void line_text(const struct diagram_view *v, const struct diagram_layout *layout,
                      const struct line *l, char *text, size_t size)
{
    const struct diagram_event *e = l->event;
    char label[DIAGRAM_TEXT_MAX];
    layout->label(layout->ctx, e, label);
    if (e->kind == DIAGRAM_MESSAGE && l->arrival) {
        (void) snprintf(text, size, "<%u %s", e->node, label);
    } else if (e->kind == TRACE_RECEIVE) {
        (void) snprintf(text, size, "<%u %s", e->to, label);
    } else if (e->kind == DIAGRAM_MESSAGE) {
        (void) snprintf(text, size, ">%u %s%s", e->to, label,
                        e->end_us == 0           ? " (lost)"
                        : !diagram_arrives(v, e) ? " (nobody)"
                                                 : "");
    } else if (e->kind == TRACE_FAULT) {
        (void) snprintf(text, size, "! %s", label);
    } else if (e->kind == TRACE_BECAME_LEADER) {
        (void) snprintf(text, size, "* %s", label);
    } else if (e->kind == TRACE_REQUEST) {
        (void) snprintf(text, size, "<- %s", label);
    } else if (e->kind == TRACE_REPLY) {
        (void) snprintf(text, size, "-> %s", label);
    } else {
        (void) snprintf(text, size, "  %s", label);
    }
}

static void print_time(uint64_t time_us, struct buf *out)
{
    PRINT(out, "%*.6f  ", DIAGRAM_TIME_WIDTH - 2, (double) time_us / 1e6);
}

static void print_line(const struct diagram_view *v, const struct diagram_layout *layout,
                       const struct line *l, struct buf *out)
{
    const struct diagram_lane *lanes = layout->lanes;
    const uint32_t node = l->arrival ? l->event->to : l->event->node;
    const uint32_t last = layout->lanes_drawn - 1;
    const int column = layout->column;
    char text[DIAGRAM_TEXT_MAX + 32];
    line_text(v, layout, l, text, sizeof text);
    print_time(l->time_us - layout->origin_us, out);
    if (node == 0) {
        PRINT(out, "---- %s\n", text);
        return;
    }
    uint32_t lane = 0;
    for (; lanes[lane].node != node; lane++) {
        ASSERT(lane + 1 < layout->lanes_count);
        PRINT(out, "%-*c", column, lane_sign(v, lanes[lane].node, l->time_us));
    }
    PRINT(out, "%c ", lane_sign(v, node, l->time_us));
    if (lane >= last || strlen(text) >= (size_t) column - 2) {
        /* No room for the columns behind it: a line that says all is better. */
        PRINT(out, "%s\n", text);
        return;
    }
    PRINT(out, "%-*s", column - 2, text);
    for (lane++; lane <= last; lane++) {
        PRINT(out, "%-*c", lane == last ? 1 : column, lane_sign(v, lanes[lane].node, l->time_us));
    }
    PRINT(out, "\n");
}

static void print_heading(const struct diagram_layout *layout, struct buf *out)
{
    PRINT(out, "%*s  ", DIAGRAM_TIME_WIDTH - 2, "seconds");
    for (uint32_t i = 0; i < layout->lanes_drawn; i++) {
        const struct diagram_lane *lane = &layout->lanes[i];
        char text[DIAGRAM_TEXT_MAX];
        if (lane->name == NULL) {
            (void) snprintf(text, sizeof text, "%u", lane->node);
        } else {
            (void) snprintf(text, sizeof text, "%u (%.40s)", lane->node, lane->name);
        }
        if (i + 1 < layout->lanes_drawn) {
            PRINT(out, "%-*.*s", layout->column, layout->column - 1, text);
        } else {
            PRINT(out, "%s\n", text);
        }
    }
}

void diagram_print(const struct diagram_view *v, const struct diagram_layout *layout,
                   struct buf *out)
{
    ASSERT(layout->lanes_drawn > 0);
    struct line *lines = xmalloc((2 * v->count + 1) * sizeof *lines);
    const size_t count = make_lines(v, lines);
    const uint64_t verdict_us = layout->verdict_us == 0 ? UINT64_MAX : layout->verdict_us;
    size_t i = 0;
    print_heading(layout, out);
    for (; i < count && lines[i].time_us <= verdict_us; i++) {
        print_line(v, layout, &lines[i], out);
    }
    if (layout->verdict != NULL) {
        print_time(layout->verdict_us - layout->origin_us, out);
        PRINT(out, "==== %s\n", layout->verdict);
    }
    for (; i < count; i++) {
        print_line(v, layout, &lines[i], out);
    }
    free(lines);
}

/*
 * diagram_text.c - a diagram for the terminal: a column for each node, a line for each event. See
 * diagram_view.h.
 *
 *     seconds  1   2   3
 *    1.234567  @-->|--x|  1>all append t2 slots 7..9 (lost to 3)
 *    1.235001  #   o   |  2<1 append t2 slots 7..9
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "tools/cli/trace/diagram_view.h"

#define PRINT(out, ...) ERR_IGNORE(buf_printf(out, __VA_ARGS__)) /* The buffer has no limit. */

enum { TIME_WIDTH = 14, LANE_WIDTH = 4, WIDTH_MIN = 80, TEXT_WIDTH_MIN = 30 };

/* A line: an event, or the arrival of a message. */
struct line {
    uint64_t time_us;
    const struct diagram_event *event;
    size_t number; /* keeps the order of one time */
    bool arrival;
    bool merged; /* An earlier line has drawn this message as part of a broadcast. */
};

/* The copies of a message that one line draws. */
struct broadcast {
    const struct diagram_event *copies[NODES_MAX];
    uint32_t count;
};

struct printer {
    const struct diagram_view *view;
    const struct diagram_layout *layout;
    uint32_t lanes; /* This many of the layout's lanes are drawn. */
    struct buf *out;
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
        lines[n] = (struct line) {e->time_us, e, n, false, false};
        n++;
        if (e->kind == DIAGRAM_MESSAGE && diagram_arrives(v, e) && e->end_us <= v->to_us) {
            lines[n] = (struct line) {e->end_us, e, n, true, false};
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

static uint32_t node_of(const struct line *l)
{
    return l->arrival ? l->event->to : l->event->node;
}

static bool is_send(const struct line *l)
{
    return l->event->kind == DIAGRAM_MESSAGE && !l->arrival;
}

/* Returns -1 if the node has no lane. */
static int lane_of(const struct diagram_layout *layout, uint32_t node)
{
    for (uint32_t i = 0; i < layout->lanes_count; i++) {
        if (layout->lanes[i].node == node) {
            return (int) i;
        }
    }
    return -1;
}

static bool is_further_copy(const struct broadcast *b, const struct diagram_event *e)
{
    const struct diagram_event *last = b->copies[b->count - 1];
    const bool same_slots = e->index == last->index && e->last == last->last;
    const bool same_kind = e->message == last->message && e->epoch == last->epoch;
    return same_kind && same_slots && e->note == last->note && e->to > last->to;
}

/* Collects the copies of a message that its node sends before it does anything else. */
static struct broadcast merge_copies(const struct printer *p, struct line *first,
                                     const struct line *end)
{
    struct broadcast b = {.copies = {first->event}, .count = 1};
    const uint64_t until_us = first->time_us + p->layout->broadcast_us;
    for (struct line *l = first + 1; l < end && l->time_us <= until_us; l++) {
        if (node_of(l) != node_of(first)) {
            continue;
        }
        if (b.count == NODES_MAX || !is_send(l) || !is_further_copy(&b, l->event)) {
            break;
        }
        b.copies[b.count++] = l->event;
        l->merged = true;
    }
    return b;
}

static void say_broadcast(const struct printer *p, const struct broadcast *b, const char *label,
                          struct buf *text)
{
    const bool to_all = b->count > 1 && b->count == p->lanes - 1;
    text_add(text, ">%s", to_all ? "all" : "");
    for (uint32_t i = 0; i < b->count && !to_all; i++) {
        text_add(text, "%s%u", i == 0 ? "" : ",", b->copies[i]->to);
    }
    text_add(text, " %s", label);
    uint32_t lost = 0;
    for (uint32_t i = 0; i < b->count; i++) {
        if (!diagram_arrives(p->view, b->copies[i])) {
            text_add(text, "%s%u", lost == 0 ? " (lost to " : ",", b->copies[i]->to);
            lost++;
        }
    }
    text_add(text, "%s", lost > 0 ? ")" : "");
}

/* Writes what stands to the right of the lanes. */
static void say_line(const struct printer *p, const struct line *l, const struct broadcast *b,
                     struct buf *text)
{
    static const char *const signs[UINT8_MAX + 1] = {[TRACE_FAULT] = "! ",
                                                     [TRACE_BECAME_LEADER] = "* ",
                                                     [TRACE_REQUEST] = "<- ",
                                                     [TRACE_REPLY] = "-> "};
    const struct diagram_event *e = l->event;
    char label[DIAGRAM_TEXT_MAX];
    p->layout->label(p->layout->ctx, e, label);
    if (node_of(l) == 0) {
        text_add(text, "----");
    } else {
        text_add(text, "%u", node_of(l));
    }
    if (l->arrival || e->kind == TRACE_RECEIVE) {
        text_add(text, "<%u %s", l->arrival ? e->node : e->to, label);
    } else if (is_send(l)) {
        say_broadcast(p, b, label, text);
    } else {
        text_add(text, " %s%s", signs[e->kind] == NULL ? "" : signs[e->kind], label);
    }
}

/* Draws an arrow from the sender's lane to each receiver's. It passes behind the lanes. */
static void draw_arrows(const struct printer *p, const struct broadcast *b, char *row)
{
    for (uint32_t i = 0; i < b->count; i++) {
        const struct diagram_event *e = b->copies[i];
        const int from = LANE_WIDTH * lane_of(p->layout, e->node);
        const int to = LANE_WIDTH * lane_of(p->layout, e->to);
        if (to < 0 || to == from) {
            continue;
        }
        const int step = to > from ? 1 : -1;
        for (int x = from + step; x != to; x += step) {
            if (row[x] == ' ') {
                row[x] = '-';
            }
        }
        row[to - step] = to > from ? '>' : '<';
        if (!diagram_arrives(p->view, e)) {
            row[to - step] = 'x';
        }
    }
}

/* Prints the text and a newline. What does not fit continues below, after `margin`. */
static void print_wrapped(const struct printer *p, struct bytes text, const char *margin)
{
    const size_t width = u64_max(p->layout->width, WIDTH_MIN);
    const size_t room = u64_max(width, strlen(margin) + TEXT_WIDTH_MIN) - strlen(margin);
    const char *rest = (const char *) text.data;
    const char *end = rest + text.size;
    while ((size_t) (end - rest) > room) {
        const char *space = memrchr(rest, ' ', room + 1);
        if (space == NULL) {
            break;
        }
        PRINT(p->out, "%.*s\n%s", (int) (space - rest), rest, margin);
        rest = space + 1;
    }
    PRINT(p->out, "%.*s\n", (int) (end - rest), rest);
}

static void print_time(const struct printer *p, uint64_t time_us)
{
    PRINT(p->out, "%*.6f  ", TIME_WIDTH - 2, (double) (time_us - p->layout->origin_us) / 1e6);
}

static void print_line(const struct printer *p, struct line *l, const struct line *end)
{
    if (l->merged) {
        return;
    }
    char margin[TIME_WIDTH + LANE_WIDTH * NODES_MAX] = {0};
    char row[LANE_WIDTH * NODES_MAX];
    memset(margin, ' ', TIME_WIDTH + LANE_WIDTH * p->lanes - 1);
    for (uint32_t i = 0; i < p->lanes; i++) {
        margin[TIME_WIDTH + LANE_WIDTH * i] =
            lane_sign(p->view, p->layout->lanes[i].node, l->time_us);
    }
    memcpy(row, margin + TIME_WIDTH, sizeof row);
    const int own = LANE_WIDTH * lane_of(p->layout, node_of(l));
    struct broadcast b = {0};
    if (own >= 0) {
        row[own] = row[own] == '#' ? '@' : 'o';
    }
    if (is_send(l)) {
        ASSERT(own >= 0);
        b = merge_copies(p, l, end);
        draw_arrows(p, &b, row);
    }
    struct buf text;
    buf_init(&text, SIZE_MAX / 2);
    say_line(p, l, &b, &text);
    print_time(p, l->time_us);
    PRINT(p->out, "%s", row);
    print_wrapped(p, buf_bytes(&text), margin);
    buf_release(&text);
}

static void print_heading(const struct printer *p)
{
    const struct diagram_lane *lanes = p->layout->lanes;
    struct buf names;
    buf_init(&names, SIZE_MAX / 2);
    for (uint32_t i = 0; i < p->lanes && lanes[i].name != NULL; i++) {
        text_add(&names, "%s %u is %s", i == 0 ? "node" : ",", lanes[i].node, lanes[i].name);
    }
    PRINT(p->out, "| up, blank down, # leads, o acts, @ leads and acts, x lost, ! fault\n"
                  "1>2: 1 sends to 2; 2<1: 2 receives from 1; <- a client's call; -> its answer\n"
                  "t3: term 3; b3.1: ballot with round 3 of node 1; slot: a position in the log\n");
    if (names.size > 0) {
        print_wrapped(p, buf_bytes(&names), "");
    }
    buf_release(&names);
    PRINT(p->out, "%*s ", TIME_WIDTH - 2, "seconds");
    for (uint32_t i = 0; i < p->lanes; i++) {
        PRINT(p->out, " %-*u", i + 1 < p->lanes ? LANE_WIDTH - 1 : 0, lanes[i].node);
    }
    PRINT(p->out, "\n");
}

void diagram_print(const struct diagram_view *v, const struct diagram_layout *layout,
                   struct buf *out)
{
    ASSERT(layout->lanes_drawn > 0);
    ASSERT(layout->lanes_count <= NODES_MAX);
    struct printer p = {.view = v, .layout = layout, .lanes = layout->lanes_drawn, .out = out};
    struct line *lines = xmalloc((2 * v->count + 1) * sizeof *lines);
    const struct line *end = lines + make_lines(v, lines);
    for (const struct line *l = lines; l < end; l++) {
        const int own = lane_of(layout, node_of(l));
        const int receiver = is_send(l) ? lane_of(layout, l->event->to) : -1;
        while ((int) p.lanes <= own || (int) p.lanes <= receiver) {
            p.lanes++;
        }
    }
    const uint64_t verdict_us = layout->verdict_us == 0 ? UINT64_MAX : layout->verdict_us;
    struct line *l = lines;
    print_heading(&p);
    for (; l < end && l->time_us <= verdict_us; l++) {
        print_line(&p, l, end);
    }
    if (layout->verdict != NULL) {
        print_time(&p, layout->verdict_us);
        PRINT(out, "==== %s\n", layout->verdict);
    }
    for (; l < end; l++) {
        print_line(&p, l, end);
    }
    free(lines);
}

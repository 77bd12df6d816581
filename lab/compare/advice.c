/*
 * advice.c - see advice.h.
 */
#include "lab/compare/advice.h"

#include "base/text/text.h"

struct advice {
    const struct advice_row *rows, *end;
    uint32_t side;
    struct buf *out;
    size_t start; /* the size of `out` before the first reason */
};

static const struct advice_row NONE;

static bool is_down(const struct advice_row *row)
{
    return row->situation.measure == MEASURE_DOWN;
}

/* Returns the last row of a kind. Of a script's two rows, that is the latency. */
static const struct advice_row *find(const struct advice *a, enum situation_kind kind)
{
    const struct advice_row *found = &NONE;
    for (const struct advice_row *row = a->rows; row < a->end; row++) {
        found = row->situation.kind == kind ? row : found;
    }
    return found;
}

/* Returns whether the other side wins the other measure of the same script. */
static bool has_a_price(const struct advice *a, const struct advice_row *won)
{
    for (const struct advice_row *row = a->rows; row < a->end; row++) {
        if (row->situation.script == won->situation.script && row->wins[1 - a->side]) {
            return true;
        }
    }
    return false;
}

static double ratio(const struct advice_row *row, uint32_t side)
{
    return row->means[side] / row->means[1 - side];
}

static const char *joint(const struct advice *a)
{
    return a->out->size > a->start ? ", and for " : "";
}

/* Names the faults in which the side wins one measure. A win at a price names that price. The side
 * with the faster puts leaves such a fault out, because the other's sentence has both halves. */
static void say_faults(const struct advice *a, bool down)
{
    const struct advice_row *hasty = find(a, SITUATION_SHORT_TIMEOUT);
    bool faster = find(a, SITUATION_HEALTHY)->wins[a->side];
    bool slower = find(a, SITUATION_HEALTHY)->wins[1 - a->side]; /* That has been said. */
    bool first = true;
    for (const struct advice_row *row = a->rows; row < a->end; row++) {
        if (row->situation.noun == NULL || is_down(row) != down || !row->wins[a->side] ||
            (faster && (!down || has_a_price(a, row)))) {
            continue;
        }
        if (first) {
            text_add(a->out, "%s%s with ", joint(a), down ? "less downtime" : "faster puts");
        }
        text_add(a->out, "%s%s", first ? "" : " or ", row->situation.noun);
        first = false;
        if (has_a_price(a, row) && !(down && slower)) {
            text_add(a->out, " (but %s)", down ? "slower puts" : "more downtime");
        }
        if (down && row->situation.kind == SITUATION_ELECTION && hasty->judged) {
            text_add(a->out, " (%s a 150 ms election timeout)",
                     hasty->wins[a->side] ? "even at" : "no clear gain at");
        }
    }
}

void advice_reasons(uint32_t side, const struct advice_row *rows, uint32_t count, struct buf *out)
{
    const struct advice a = {rows, rows + count, side, out, out->size};
    const struct advice_row *busy = find(&a, SITUATION_BUSY);
    const struct advice_row *healthy = find(&a, SITUATION_HEALTHY);
    const struct advice_row *direct = find(&a, SITUATION_AT_LEADER);
    if (busy->wins[side]) {
        text_add(out, "%.1f times the throughput", ratio(busy, side));
    }
    if (healthy->wins[side]) {
        text_add(out, "%sputs %.1f times as fast", busy->wins[side] ? " and " : "",
                 ratio(healthy, 1 - side));
        if (direct->judged) {
            text_add(out, " (%.1f if clients call the leader)", ratio(direct, 1 - side));
        }
    }
    say_faults(&a, true);
    say_faults(&a, false);
}

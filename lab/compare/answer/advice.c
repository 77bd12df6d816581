/*
 * advice.c - see advice.h.
 */
#include "lab/compare/answer/advice.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/text/text.h"

enum { SIDES = 2, GAINS_SIZE = 192 };

/* What the two sides have won in one script. */
struct finding {
    const struct situation *situation;
    char gains[SIDES][GAINS_SIZE]; /* Each completes "This side has ...", or is empty. */
    bool said;
};

struct findings {
    struct finding *at;
    uint32_t count;
};

bool advice_leads(const struct advice_row *row, uint32_t side)
{
    double gain = row->means[1 - side] - row->means[side];
    double least = fmax(row->means[0], row->means[1]) * ADVICE_PERCENT / 100;
    if (row->situation.measure == MEASURE_THROUGHPUT) {
        gain = -gain;
    } else if (row->situation.measure == MEASURE_PAUSE) {
        least = fmax(least, ADVICE_PAUSE_US);
    } else if (row->situation.measure == MEASURE_MAJORITY_FAILED) {
        least = fmax(least, ADVICE_FAILED_POINTS);
    }
    return gain > 0 && gain >= least;
}

/* Returns the words before item i of a list. */
static const char *joint(uint32_t i, uint32_t count, const char *last)
{
    if (i == 0) {
        return "";
    }
    return i + 1 == count ? last : ", ";
}

static void put_gain(const struct advice_row *row, uint32_t side, struct buf *out)
{
    if (row->situation.measure == MEASURE_PAUSE) {
        text_add(out, "shorter pauses");
    } else if (row->situation.measure == MEASURE_MAJORITY_FAILED) {
        text_add(out, "fewer failed calls");
    } else if (row->situation.measure == MEASURE_MAJORITY_PUT) {
        text_add(out, "faster puts");
    } else if (row->situation.measure == MEASURE_MAJORITY_CALL) {
        text_add(out, "faster calls");
    } else {
        text_add(out, "%.1f times as many answered calls", row->means[side] / row->means[1 - side]);
    }
}

/* At a fixed rate of calls, more answers only repeat that fewer calls failed. */
static bool only_repeats(const struct advice_row *row, uint32_t side)
{
    return row->situation.measure == MEASURE_THROUGHPUT &&
           row->means[side] < 2 * row->means[1 - side];
}

/* Names the measures that a side wins, or unless they must be `proven`, those in which it leads. */
static void describe(const struct advice_row *rows, uint32_t count, bool proven, uint32_t side,
                     char gains[GAINS_SIZE])
{
    const struct advice_row *won[SITUATION_MEASURES];
    uint32_t wins = 0;
    struct buf text;
    ASSERT(count <= SITUATION_MEASURES);
    for (const struct advice_row *row = rows; row < rows + count; row++) {
        bool better = proven ? advice_wins(row, side) : advice_leads(row, side);
        if (better && (wins == 0 || !only_repeats(row, side))) {
            won[wins++] = row;
        }
    }
    buf_init(&text, GAINS_SIZE - 1);
    if (wins > 0 && !proven) {
        text_add(&text, "perhaps ");
    }
    for (uint32_t i = 0; i < wins; i++) {
        text_add(&text, "%s", joint(i, wins, " and "));
        put_gain(won[i], side, &text);
    }
    (void) snprintf(gains, GAINS_SIZE, "%.*s", (int) text.size,
                    text.size > 0 ? (const char *) text.data : "");
    buf_release(&text);
}

/* Judges the rows of one script. */
static void find(const struct advice_row *rows, uint32_t count, struct finding *f)
{
    f->situation = &rows[0].situation;
    for (uint32_t side = 0; side < SIDES; side++) {
        describe(rows, count, true, side, f->gains[side]);
    }
    /* Even a lead that the trials do not prove is a reason to recommend neither side. */
    for (uint32_t side = 0; side < SIDES; side++) {
        if (f->gains[side][0] == '\0' && f->gains[1 - side][0] != '\0') {
            describe(rows, count, false, side, f->gains[side]);
        }
    }
}

static struct findings find_all(const struct advice_row *rows, uint32_t count)
{
    struct findings all = {xcalloc(count + 1, sizeof *all.at), 0};
    for (uint32_t from = 0, to = 1; from < count; from = to++) {
        const struct situation *first = &rows[from].situation;
        while (to < count && rows[to].situation.script == first->script &&
               rows[to].situation.noun == first->noun) {
            to++;
        }
        if (first->noun != NULL) {
            find(rows + from, to - from, &all.at[all.count++]);
        }
    }
    return all;
}

static bool are_alike(const struct finding *a, const struct finding *b)
{
    return strcmp(a->gains[0], b->gains[0]) == 0 && strcmp(a->gains[1], b->gains[1]) == 0;
}

/* Names the scripts whose findings are like this one, and marks them as said. */
static void put_scripts(struct findings all, const struct finding *like, bool begins_sentence,
                        struct buf *out)
{
    static const char *const prepositions[][2] = {[SITUATION_PLAIN] = {"with", "With"},
                                                  [SITUATION_BUSY] = {"with", "With"},
                                                  [SITUATION_OWN] = {"in", "In"},
                                                  [SITUATION_POINT] = {"at", "At"}};
    const char *quote = like->situation->kind == SITUATION_OWN ? "\"" : "";
    uint32_t count = 0;
    uint32_t said = 0;
    for (const struct finding *f = all.at; f < all.at + all.count; f++) {
        count += are_alike(f, like);
    }
    text_add(out, "%s ", prepositions[like->situation->kind][begins_sentence]);
    for (struct finding *f = all.at; f < all.at + all.count; f++) {
        if (are_alike(f, like)) {
            text_add(out, "%s%s%.100s%s", joint(said++, count, " or "), quote, f->situation->noun,
                     quote);
            f->said = true;
        }
    }
}

static void recommend(struct findings all, uint32_t side, const char *const titles[SIDES],
                      struct buf *out)
{
    bool begun = false;
    for (const struct finding *f = all.at; f < all.at + all.count; f++) {
        if (f->said || f->gains[side][0] == '\0' || f->gains[1 - side][0] != '\0') {
            continue;
        }
        if (begun) {
            text_add(out, ", and");
        } else {
            text_add(out, "%sChoose %s over %s", out->size > 0 ? " " : "", titles[side],
                     titles[1 - side]);
        }
        begun = true;
        text_add(out, " for %s ", f->gains[side]);
        put_scripts(all, f, false, out);
    }
    text_add(out, "%s", begun ? "." : "");
}

void advice_text(const struct advice_row *rows, uint32_t count, const char *const titles[2],
                 struct buf *out)
{
    const struct findings all = find_all(rows, count);
    recommend(all, 1, titles, out);
    recommend(all, 0, titles, out);
    for (const struct finding *f = all.at; f < all.at + all.count; f++) {
        if (!f->said && f->gains[0][0] != '\0' && f->gains[1][0] != '\0') {
            text_add(out, "%s", out->size > 0 ? " " : "");
            put_scripts(all, f, true, out);
            text_add(out, ", %s has %s, but %s has %s.", titles[0], f->gains[0], titles[1],
                     f->gains[1]);
        }
    }
    free(all.at);
}

/*
 * lincheck.c - which keys belong together, and when all orders end: the first return that none
 * explains. See lincheck.h; lincheck_internal.h has the parts.
 */
#include "lab/check/lincheck.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/check/lincheck_internal.h"

/* For one question whether there is an order up to some return. */
enum { PROBE_STEPS = 200000 };

struct check {
    const struct history *h;
    struct lin_budget budget;
    uint32_t *group; /* by key: a key that stands for all that transactions join with it */
    uint32_t *slot;  /* by key: within its group */
    struct lin_part *parts;
    uint32_t parts_count;
    uint32_t wrong;    /* the first return that no order explains, so far; LIN_NONE: all is well */
    bool exact;        /* it is that one, and not one after it */
    struct u32s order; /* before it */
};

void u32s_push(struct u32s *a, uint32_t value)
{
    if (a->count == a->capacity) {
        a->capacity = 2 * a->capacity + 64;
        a->at = xrealloc(a->at, a->capacity * sizeof a->at[0]);
    }
    a->at[a->count++] = value;
}

/* ---- Parts ---- */

static uint32_t group_of(const struct check *c, uint32_t key)
{
    while (c->group[key] != key) {
        c->group[key] = c->group[c->group[key]];
        key = c->group[key];
    }
    return key;
}

static void join(const struct check *c, const struct history_pair *pairs, uint32_t count,
                 uint32_t with)
{
    for (uint32_t i = 0; i < count; i++) {
        c->group[group_of(c, pairs[i].key)] = group_of(c, with);
    }
}

/* A key that the operation touches; LIN_NONE: it says nothing. */
static uint32_t key_of(const struct history_op *op)
{
    if (op->result == HIST_FAIL || (op->result == HIST_UNKNOWN && op->kind == HIST_GET)) {
        return LIN_NONE;
    }
    if (op->kind != HIST_TXN) {
        return op->key;
    }
    return op->reads_count > 0    ? op->reads[0].key
           : op->writes_count > 0 ? op->writes[0].key
                                  : LIN_NONE;
}

static int compare_ops(const void *a, const void *b, void *ctx)
{
    const struct check *c = ctx;
    uint32_t x = *(const uint32_t *) a;
    uint32_t y = *(const uint32_t *) b;
    const struct history_op *p = history_get(c->h, x);
    const struct history_op *q = history_get(c->h, y);
    uint32_t x_group = group_of(c, key_of(p));
    uint32_t y_group = group_of(c, key_of(q));
    if (x_group != y_group) {
        return x_group < y_group ? -1 : 1;
    }
    if (p->call_ns != q->call_ns) {
        return p->call_ns < q->call_ns ? -1 : 1;
    }
    return x < y ? -1 : x > y;
}

static int compare_parts(const void *a, const void *b)
{
    const struct lin_part *x = a;
    const struct lin_part *y = b;
    if (x->count != y->count) {
        return x->count < y->count ? -1 : 1;
    }
    return x->numbers < y->numbers ? -1 : x->numbers > y->numbers;
}

/* Parts in the order of their size: what is easy is done before a hard one uses up the limit.
 * `numbers` gets the operations, part by part, ascending by call. */
static void make_parts(struct check *c, uint32_t *numbers)
{
    uint32_t keys = history_keys(c->h);
    uint32_t count = 0;
    uint32_t *slots = xcalloc((size_t) keys + 1, sizeof *slots); /* by group */
    for (uint32_t i = 0; i < keys; i++) {
        c->group[i] = i;
    }
    for (uint32_t i = 0; i < history_count(c->h); i++) {
        const struct history_op *op = history_get(c->h, i);
        uint32_t key = key_of(op);
        if (key != LIN_NONE) {
            numbers[count++] = i;
        }
        if (key != LIN_NONE && op->kind == HIST_TXN) {
            join(c, op->reads, op->reads_count, key);
            join(c, op->writes, op->writes_count, key);
        }
    }
    for (uint32_t i = 0; i < keys; i++) {
        c->slot[i] = slots[group_of(c, i)]++;
    }
    qsort_r(numbers, count, sizeof *numbers, compare_ops, c);
    uint32_t last = LIN_NONE;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t group = group_of(c, key_of(history_get(c->h, numbers[i])));
        if (group != last) {
            c->parts[c->parts_count++] =
                (struct lin_part){c->h, numbers + i, 0, slots[group], c->slot};
        }
        c->parts[c->parts_count - 1].count++;
        last = group;
    }
    qsort(c->parts, c->parts_count, sizeof c->parts[0], compare_parts);
    free(slots);
}

/* ---- The first return that no order explains ---- */

static enum lincheck_verdict solve(struct check *c, const struct lin_part *part, uint32_t horizon,
                                   struct u32s *order)
{
    struct lin_problem p;
    lin_problem_init(&p, part, horizon);
    enum lincheck_verdict verdict = lin_search(&p, &c->budget, order);
    lin_problem_release(&p);
    return verdict;
}

static int compare_returns(const void *a, const void *b, void *ctx)
{
    uint32_t x = *(const uint32_t *) a;
    uint32_t y = *(const uint32_t *) b;
    return x == y ? 0 : lin_returns_by(ctx, x, y) ? -1 : 1;
}

/* This part has no order up to c->wrong, which is a return of any part, or LIN_NONE: by halves, the
 * first return up to which there is none. An order is found in few steps where there is one; where
 * the search gives up, there may be one. */
static void find_first(struct check *c, const struct lin_part *part)
{
    uint32_t *returns = xcalloc(part->count, sizeof *returns);
    uint32_t low = 0; /* before this return there is an order */
    uint32_t high = 0;
    for (uint32_t i = 0; i < part->count; i++) {
        uint32_t number = part->numbers[i];
        if (history_get(c->h, number)->result == HIST_OK &&
            (c->wrong == LIN_NONE || lin_returns_by(c->h, number, c->wrong))) {
            returns[high++] = number;
        }
    }
    ASSERT(high > 0); /* what has no returns has an order */
    qsort_r(returns, high, sizeof *returns, compare_returns, (void *) (uintptr_t) c->h);
    high--;
    c->exact = true;
    c->order.count = 0;
    while (low < high && !c->budget.over) {
        uint32_t middle = low + (high - low) / 2;
        c->budget.probe_end = c->budget.steps + PROBE_STEPS + 4 * (uint64_t) part->count;
        enum lincheck_verdict verdict = solve(c, part, returns[middle], &c->order);
        if (verdict == LINCHECK_OK) {
            low = middle + 1;
        } else {
            high = middle;
            c->exact = verdict == LINCHECK_WRONG;
        }
    }
    c->exact = c->exact && low == high;
    c->budget.probe_end = 0;
    c->wrong = returns[low];
    free(returns);
}

/* ---- All of it ---- */

static enum lincheck_verdict check_all(struct check *c, struct buf *text)
{
    struct u32s order = {NULL, 0, 0};
    bool complete = true;
    for (uint32_t i = 0; i < c->parts_count && complete; i++) {
        /* After the first wrong return only what comes before it matters. */
        enum lincheck_verdict verdict = solve(c, &c->parts[i], c->wrong, &order);
        if (verdict == LINCHECK_WRONG) {
            find_first(c, &c->parts[i]);
        }
        complete = !c->budget.over;
    }
    free(order.at);
    if (c->wrong != LIN_NONE) {
        lin_text_wrong(c->h, c->wrong, &c->order, c->exact, text);
        ERR_IGNORE(
            buf_printf(text, "%s", complete ? "" : "; gave up before all keys were checked"));
        return LINCHECK_WRONG;
    }
    if (!complete) {
        ERR_IGNORE(buf_printf(text,
                              "gave up after %" PRIu64 " steps%s: linearizability was neither "
                              "proved nor disproved",
                              c->budget.steps,
                              c->budget.memory ? ", out of memory for search states" : ""));
        return LINCHECK_GAVE_UP;
    }
    ERR_IGNORE(buf_printf(text, "linearizable"));
    return LINCHECK_OK;
}

/* One line, cut when it is too long. */
static void copy_text(char *to, size_t size_max, const struct buf *text)
{
    size_t size = u64_min(text->size, size_max - 1);
    for (size_t i = 0; i < size; i++) {
        uint8_t c = text->data[i];
        to[i] = c < 0x20 || c == 0x7f ? '?' : (char) c;
    }
    to[size] = '\0';
}

enum lincheck_verdict lincheck_run(const struct history *h, const struct lincheck_options *options,
                                   struct lincheck_report *ret_report)
{
    static const struct lincheck_options no_limits = {0, NULL, NULL};
    const struct lincheck_options *o = options == NULL ? &no_limits : options;
    struct check c = {.h = h,
                      .budget = {.steps_max = o->steps_max, .give_up = o->give_up, .ctx = o->ctx},
                      .wrong = LIN_NONE};
    enum lincheck_verdict verdict = LINCHECK_INVALID;
    struct buf text;
    buf_init(&text, SIZE_MAX / 2);
    if (history_validate(h, &text) == OK) {
        uint32_t *numbers = xcalloc((size_t) history_count(h) + 1, sizeof *numbers);
        c.group = xcalloc((size_t) history_keys(h) + 1, sizeof c.group[0]);
        c.slot = xcalloc((size_t) history_keys(h) + 1, sizeof c.slot[0]);
        c.parts = xcalloc((size_t) history_keys(h) + 1, sizeof c.parts[0]);
        make_parts(&c, numbers);
        verdict = check_all(&c, &text);
        free(numbers);
        free(c.group);
        free(c.slot);
        free(c.parts);
        free(c.order.at);
    }
    *ret_report = (struct lincheck_report) {.operations = history_count(h),
                                            .partitions = c.parts_count,
                                            .steps = c.budget.steps,
                                            .op = c.wrong,
                                            .exact = c.exact};
    copy_text(ret_report->text, sizeof ret_report->text, &text);
    buf_release(&text);
    return verdict;
}

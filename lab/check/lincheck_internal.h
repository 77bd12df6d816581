/*
 * lincheck_internal.h - the parts of the linearizability checker, private to lincheck*.c.
 *
 *     lincheck.c          which keys belong together; the first return that no order explains
 *     lincheck_problem.c  what operations need and do, as numbers; which values are still needed
 *     lincheck_search.c   the search for an order
 *     lincheck_text.c     the verdict in words
 *
 * Words: a *slot* is a key of the problem. A *required* operation must have its place in the order,
 * an *optional* one may have one: its outcome is unknown, or it is answered later than the part of
 * the history that is looked at.
 */
#ifndef SYNOD_LAB_CHECK_LINCHECK_INTERNAL_H
#define SYNOD_LAB_CHECK_LINCHECK_INTERNAL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/map.h"
#include "lab/check/history.h"
#include "lab/check/lincheck.h"

#define LIN_NONE UINT32_MAX

struct u32s {
    uint32_t *at;
    uint32_t count;
    uint32_t capacity;
};

void u32s_push(struct u32s *a, uint32_t value);

/* The value that nobody must find. All such values are one, as no operation can tell them apart;
 * what is appended to it gives it again. */
enum { LIN_OTHER = 0 };

/*
 * A value that some operation must find, or the beginning of one: appending leads from a value to
 * one of its children, piece by piece. A piece is what stands between two commas. Values and pieces
 * are known by their 64-bit hash.
 *
 * The counts are of operations that have no place in the order yet.
 */
struct lin_value {
    uint64_t hash;
    uint32_t slot;
    uint32_t parent; /* LIN_NONE: this is absence */
    uint32_t depth;
    uint32_t same_end; /* the next value of this slot with the same last piece, or LIN_NONE */
    bool set;          /* some operation writes it as a whole */
    int32_t readers;   /* required operations that must find it */
    int32_t wanted;    /* those, and wanted children that only appending makes */
    int32_t makers;    /* operations that may leave it */
};

enum lin_need { NEED_ANY, NEED_SAME, NEED_DIFFERENT, NEED_PRESENT };
enum lin_act { ACT_KEEP, ACT_SET, ACT_APPEND };

/* What an operation asks of one slot and does to it. */
struct lin_effect {
    uint32_t slot;
    uint8_t need; /* enum lin_need */
    uint8_t act;  /* enum lin_act */
    uint32_t need_value;
    uint32_t act_value;        /* SET */
    struct history_value text; /* SET, APPEND */
    uint32_t makes; /* the value it may leave; APPEND: and those of same_end; LIN_NONE: none */
};

struct lin_op {
    uint32_t number; /* in the history */
    uint32_t effects;
    uint32_t effects_count;
    uint64_t call_ns;
    uint64_t return_ns;
    uint64_t slots; /* a bit for each, modulo 64 */
    uint32_t twin;  /* optional: the one before it that does the same, or LIN_NONE */
    bool required;
    bool pure;   /* changes nothing */
    bool unseen; /* leaves LIN_OTHER in one slot, where nobody notices */
};

struct lin_problem {
    uint32_t slots;
    struct lin_op
        *ops; /* first the required ones, then the optional ones; each ascending by call */
    uint32_t required;
    uint32_t ops_count;
    struct lin_effect *effects;
    uint32_t effects_count;
    uint32_t effects_capacity;
    struct lin_value *values;
    uint32_t values_count;
    uint32_t values_capacity;
    struct map by_hash; /* values */
    struct map by_end;  /* by slot and last piece: the newest value */
    bool *sensitive;    /* by slot: somebody asks for more than one very value */
};

/* Some keys and what was done to them. */
struct lin_part {
    const struct history *h;
    const uint32_t *numbers; /* of operations, ascending by call; none failed */
    uint32_t count;
    uint32_t slots;
    const uint32_t *slot_of_key; /* by key of the history */
};

/* The part of a history up to and including the return of this operation: what is answered later
 * is optional, what is called later is not there. LIN_NONE: all of it. */
void lin_problem_init(struct lin_problem *p, const struct lin_part *part, uint32_t horizon);
void lin_problem_release(struct lin_problem *p);

/* Does `a` return no later than `b`? A total order of answered operations. */
bool lin_returns_by(const struct history *h, uint32_t a, uint32_t b);

/* Absence at a slot. */
static inline uint32_t lin_absent(uint32_t slot)
{
    return 1 + slot;
}

/* What an effect makes of this value. */
uint32_t lin_result(const struct lin_problem *p, const struct lin_effect *e, uint32_t value);

/* The operation gets its place (by -1), or loses it again (by 1). */
void lin_count(struct lin_problem *p, const struct lin_op *op, int32_t by);

/* A slot went from one value to the other by this effect of an operation that has its place. Is
 * there a value that somebody to come must find, and nobody to come can make? */
bool lin_is_hopeless(const struct lin_problem *p, const struct lin_effect *e, uint32_t before,
                     uint32_t after);
/* The same at the start. */
bool lin_is_hopeless_at_start(const struct lin_problem *p);

/* What is left to spend, for all problems together. */
struct lin_budget {
    uint64_t steps;
    uint64_t steps_max; /* 0: no limit */
    uint64_t probe_end; /* this search ends at so many steps; 0: no limit */
    bool (*give_up)(void *ctx);
    void *ctx;
    bool over;
    bool memory; /* that is why */
};

/* OK, WRONG or GAVE_UP. OK: ret_order gets the numbers of the operations in an order that explains
 * the history. */
enum lincheck_verdict lin_search(struct lin_problem *p, struct lin_budget *budget,
                                 struct u32s *ret_order);

/* One line about the first return that no order explains, after this order. Not exact: it may be a
 * later one. */
void lin_text_wrong(const struct history *h, uint32_t number, const struct u32s *order, bool exact,
                    struct buf *text);

#endif

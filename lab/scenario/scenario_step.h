/*
 * scenario_step.h - the lines of a scenario that say what happens when: read, printed, checked.
 */
#ifndef SYNOD_LAB_SCENARIO_SCENARIO_STEP_H
#define SYNOD_LAB_SCENARIO_SCENARIO_STEP_H

#include "lab/scenario/scenario_field.h"

/* Reads the rest of a line that began with `at`, or with `when`, and adds its steps. Errors:
 * ERR_INVALID, described in r->error. */
MUST_USE int scenario_read_step(struct reader *r, struct scenario *s, bool when);

/* Are the operands possible ones in this cluster? Errors: ERR_INVALID, described in `error`. */
MUST_USE int scenario_check_step(const struct scenario *s, const struct scenario_step *step,
                                 struct buf *error);

/* Reads a condition other than a time. Errors: ERR_INVALID, described in r->error. */
MUST_USE int scenario_read_condition(struct reader *r, struct scenario_when *ret_when);

/* Returns whether some fault or action begins with this word. */
bool scenario_word_begins_step(struct bytes word);

/* Is it a fault of a disk whose node must be down? */
bool scenario_step_needs_down(uint8_t kind);

/* A writer that stops at the first thing that does not fit. */
struct printer {
    struct buf *out;
    int err;
};

void printer_put(struct printer *p, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* The fields of a line, each with its word; optional ones only if they say something. */
void printer_fields(struct printer *p, const struct field *table, const char *line,
                    const void *base);
void scenario_put_step(struct printer *p, const struct scenario_step *step);
/* Prints a space and the step, without its time or condition. */
void scenario_put_action(struct printer *p, const struct scenario_step *step);
void scenario_put_condition(struct printer *p, const struct scenario_when *when);

#endif

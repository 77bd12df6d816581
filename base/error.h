/*
 * error.h - a failure as a person reads it: what went wrong, and what to do about it.
 *
 * The parts are separate fields, so a caller that knows better advice than the function that failed
 * can replace it without taking a text apart. Only error_line joins them:
 *
 *     cause; advice; default advice
 *
 * A struct error that is all zero is empty. It owns no memory, so it may be copied by assignment.
 * Text that does not fit is cut off. Each function that changes an error accepts NULL, for callers
 * that want only the code, and leaves errno alone.
 */
#ifndef SYNOD_BASE_ERROR_H
#define SYNOD_BASE_ERROR_H

#include "base/err.h"

enum { ERROR_TEXT_SIZE = 4096 };

struct error {
    /* The enum err of the cause, or OK if there is none. A caller further up may return another. */
    int code;
    int number; /* The errno of the cause, or 0 if nobody has recorded one. */
    char cause[ERROR_TEXT_SIZE];
    /* What this particular failure means for the user, and what to do about it. */
    char advice[ERROR_TEXT_SIZE];
    /* What to do about any failure of this kind, unless a caller can be more precise. It is in
     * static storage, and may be NULL. */
    const char *default_advice;
};

struct error_line {
    char text[ERROR_TEXT_SIZE];
};

/* Sets the code and appends to the cause. Returns `e`. */
struct error *error_add(struct error *e, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Appends a clause to the advice. Default advice that was set earlier stays in front of it. */
struct error *error_advise(struct error *e, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Sets the default advice, or removes it if `text` is NULL. */
void error_set_default_advice(struct error *e, const char *text);

/* Removes both kinds of advice, and keeps the code and the cause. */
void error_drop_advice(struct error *e);

void error_clear(struct error *e);

/* Returns the whole message, without a newline. */
struct error_line error_line(const struct error *e);

/* Adds a cause to `error`, and evaluates to `err`: return FAIL(error, ERR_IO, "%s is gone", path);
 */
#define FAIL(error, err, ...) (error_add((error), (err), __VA_ARGS__), (err))

/* Like FAIL, with advice: FAIL_ADVISE(error, err, CAUSE("%s is gone", path), ADVICE("mount it")) */
#define FAIL_ADVISE(error, err, cause, advice)                                                     \
    (error_advise(error_add((error), (err), cause), advice), (err))
#define CAUSE(...) __VA_ARGS__
#define ADVICE(...) __VA_ARGS__

#endif

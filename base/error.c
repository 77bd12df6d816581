/*
 * error.c - see error.h.
 */
#include "base/error.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

__attribute__((format(printf, 2, 0))) static void append(char text[ERROR_TEXT_SIZE],
                                                         const char *format, va_list args)
{
    const int number = errno;
    const size_t size = strlen(text);
    (void) vsnprintf(text + size, ERROR_TEXT_SIZE - size, format, args); /* the rest is cut off */
    errno = number;
}

static void append_plain(char text[ERROR_TEXT_SIZE], const char *more)
{
    const size_t size = strlen(text);
    const size_t count = strnlen(more, ERROR_TEXT_SIZE - 1 - size);
    memcpy(text + size, more, count);
    text[size + count] = '\0';
}

/* Appends `clause`, after a semicolon unless it is the first. An empty one or NULL adds nothing. */
static void join(char text[ERROR_TEXT_SIZE], const char *clause)
{
    if (clause != NULL && clause[0] != '\0') {
        append_plain(text, text[0] == '\0' ? "" : "; ");
        append_plain(text, clause);
    }
}

struct error *error_add(struct error *e, int code, const char *format, ...)
{
    if (e != NULL) {
        va_list args;
        va_start(args, format);
        append(e->cause, format, args);
        va_end(args);
        e->code = code;
    }
    return e;
}

struct error *error_advise(struct error *e, const char *format, ...)
{
    if (e != NULL) {
        char clause[ERROR_TEXT_SIZE] = "";
        va_list args;
        va_start(args, format);
        append(clause, format, args);
        va_end(args);
        join(e->advice, e->default_advice);
        join(e->advice, clause);
        e->default_advice = NULL;
    }
    return e;
}

void error_set_default_advice(struct error *e, const char *text)
{
    if (e != NULL) {
        e->default_advice = text;
    }
}

void error_drop_advice(struct error *e)
{
    if (e != NULL) {
        e->advice[0] = '\0';
        e->default_advice = NULL;
    }
}

void error_clear(struct error *e)
{
    if (e != NULL) {
        e->code = OK;
        e->number = 0;
        e->cause[0] = '\0';
        error_drop_advice(e);
    }
}

struct error_line error_line(const struct error *e)
{
    struct error_line line = {""};
    join(line.text, e->cause);
    join(line.text, e->advice);
    join(line.text, e->default_advice);
    return line;
}

/*
 * diag.h - the log for people: lines with a level, given to a sink.
 *
 * There is no sink at first, so library code is silent. It is not the trace: tests never compare
 * these lines. Sink, level and format are globals of the whole process. Set the sink
 * before the first thread starts; the other two may change at any time. DIAG_x may be called by any
 * thread, so a sink must stand that.
 */
#ifndef SYNOD_BASE_DIAG_H
#define SYNOD_BASE_DIAG_H

#include <stdbool.h>
#include <stddef.h>

enum diag_level {
    DIAG_LEVEL_ERROR = 0,
    DIAG_LEVEL_WARN = 1,
    DIAG_LEVEL_INFO = 2,
    DIAG_LEVEL_DEBUG = 3, /* calls that fail */
};

/* The longest text of a line, with its terminator; what is longer is cut. */
#define DIAG_TEXT_MAX 1024
#define DIAG_FATAL_MAX 4224 /* the same of diag_fatal */

/* Receives one line: `text` is borrowed for the call and has no newline of its own at the end. */
typedef void (*diag_sink_fn)(enum diag_level level, const char *text, void *ctx);

/* Sends lines to `fn` with `ctx` from now on; NULL drops them. `ctx` stays the caller's. */
void diag_set_sink(diag_sink_fn fn, void *ctx);

/* Stands in for stderr, for diag_stderr_sink and diag_fatal. Any thread may call the functions. */
struct diag_output {
    void (*write)(const char *line, size_t size); /* the line ends with its newline */
    void (*ending)(void);                         /* this thread writes the last lines next */
    void (*flush)(void);                          /* the process is about to end */
};

/* Set it before the threads that log start; `output` stays the caller's. It is NULL at first. */
void diag_set_output(const struct diag_output *output);
const struct diag_output *diag_output(void);

/* Drops lines that are more detailed than `level` from now on; DIAG_LEVEL_INFO at first. */
void diag_set_level(enum diag_level level);

/* Whether diag_stderr_sink writes JSON; false at first. */
void diag_set_json(bool json);
bool diag_json(void);

/* Declares whether stderr leads to systemd's journal. Call it before the first thread starts. */
void diag_use_journal(bool journal);

/* Returns the prefix from which the journal takes a line's priority, such as "<4>" (sd-daemon(3)).
 * It is empty unless stderr leads to the journal. */
const char *diag_priority(enum diag_level level);

/* Whether a line of `level` would reach a sink. */
bool diag_enabled(enum diag_level level);

/* "ERROR", "WARN", "INFO" or "DEBUG". */
const char *diag_level_name(enum diag_level level);

/* Formats one line and gives it to the sink. Call it through the macros below, which skip the
 * formatting when nobody listens. */
void diag_write(enum diag_level level, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Says why the program fails: as a bare line on stderr, or as an error to the sink if the log is
 * JSON. Allocates nothing. Any thread. */
void diag_fatal(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* A sink that writes "2026-01-02T03:04:05.123Z INFO  text" to stderr in one write, or
 * {"level":"info","ts":"2026-01-02T03:04:05.123Z","msg":"text"}; `ctx` is not used. It reads the
 * clock, so it is for mains only. Allocates nothing. Any thread. */
void diag_stderr_sink(enum diag_level level, const char *text, void *ctx);

/* Works like diag_stderr_sink, and gives a line of JSON the field "status" unless that is NULL. */
void diag_stderr_status(const char *status, enum diag_level level, const char *text);

#define DIAG_AT(level, ...)                                                                        \
    do {                                                                                           \
        if (diag_enabled(level)) {                                                                 \
            diag_write((level), __VA_ARGS__);                                                      \
        }                                                                                          \
    } while (0)

#define DIAG_ERROR(...) DIAG_AT(DIAG_LEVEL_ERROR, __VA_ARGS__)
#define DIAG_WARN(...) DIAG_AT(DIAG_LEVEL_WARN, __VA_ARGS__)
#define DIAG_INFO(...) DIAG_AT(DIAG_LEVEL_INFO, __VA_ARGS__)

#endif

/*
 * trace_read.c - see trace_read.h. Written by hand for these lines, as a busy node writes a hundred
 * thousand of them a second.
 */
#include "lab/real/trace_read.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "consensus/consensus.h"
#include "consensus/mark.h"
#include "consensus/message.h"

enum {
    CHUNK = 256 * 1024,
    LINE_MAX = 64 * 1024,
    NOTES_MAX = 512, /* the program has some dozens */
    TEXT_MAX = 128,
};

struct trace_read {
    char *path;
    int fd; /* -1: not there yet */
    uint64_t lines;
    uint32_t cuts; /* lines that may be unfinished */
    struct buf buf;
};

/* Notes are compared and kept by their address, also after the reader is gone: so they stay for as
 * long as the program runs. */
static const char *intern(const char *text)
{
    static char notes[NOTES_MAX][TEXT_MAX];
    static uint32_t count;
    uint32_t i = 0;
    while (i < count && strcmp(notes[i], text) != 0) {
        i++;
    }
    if (i == NOTES_MAX) {
        return NULL;
    }
    if (i == count) {
        (void) snprintf(notes[count++], TEXT_MAX, "%s", text);
    }
    return notes[i];
}

/* A line, from left to right. */
struct cursor {
    const char *at;
    const char *end;
};

static bool take(struct cursor *c, char expected)
{
    bool there = c->at < c->end && *c->at == expected;
    c->at += there ? 1 : 0;
    return there;
}

/* "text"; there are no quotes or escapes in it. */
static bool take_text(struct cursor *c, char ret_text[TEXT_MAX])
{
    size_t size = 0;
    if (!take(c, '"')) {
        return false;
    }
    while (c->at < c->end && *c->at != '"' && *c->at != '\\' && size < TEXT_MAX - 1) {
        ret_text[size++] = *c->at++;
    }
    ret_text[size] = '\0';
    return take(c, '"');
}

static bool take_number(struct cursor *c, uint64_t max, uint64_t *ret_number)
{
    uint64_t number = 0;
    const char *from = c->at;
    for (; c->at < c->end && *c->at >= '0' && *c->at <= '9'; c->at++) {
        uint64_t digit = (uint64_t) (*c->at - '0');
        if (number > (max - digit) / 10) {
            return false;
        }
        number = number * 10 + digit;
    }
    *ret_number = number;
    return c->at > from;
}

/* Raft and Paxos have some names in common: the engine tells which one it is. */
static bool message_of(const char *name, uint8_t engine, uint8_t *ret_type)
{
    static const uint8_t types[] = {
#define X(number, id, text) number,
        MESSAGE_MAP(X)
#undef X
    };
    for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
        bool raft = types[i] < MSG_PAXOS_PREPARE;
        bool possible = engine == 0 || types[i] >= MSG_STOP_SIGN || raft == (engine == ENGINE_RAFT);
        if (possible && strcmp(message_name(types[i]), name) == 0) {
            *ret_type = types[i];
            return true;
        }
    }
    return false;
}

static bool set_text(struct trace_event *e, const char *field, const char *text)
{
    if (strcmp(field, "engine") == 0) {
        const struct engine_ops *engine = engine_by_name(text);
        e->engine = engine == NULL ? 0 : engine_number(engine);
        return engine != NULL || text[0] == '\0';
    }
    if (strcmp(field, "event") == 0) {
        for (e->kind = 0; e->kind < TRACE_KINDS; e->kind++) {
            if (strcmp(trace_kind_name(e->kind), text) == 0) {
                return true;
            }
        }
        return false;
    }
    if (strcmp(field, "message") == 0) {
        /* The engine stands before. Around a change, a node also gets messages of another one. */
        return message_of(text, e->engine, &e->message) || message_of(text, 0, &e->message);
    }
    if (strcmp(field, "hash") == 0) {
        char *end;
        e->hash = strtoull(text, &end, 16);
        return end == text + 16;
    }
    e->note = intern(text);
    return strcmp(field, "note") == 0 && e->note != NULL;
}

static bool take_number_field(struct cursor *c, const char *field, struct trace_event *e)
{
    uint64_t number = 0;
    const struct {
        const char *name;
        uint64_t *wide;
        uint32_t *narrow;
    } fields[] = {
        {"t", &e->time_us, NULL},
        {"node", NULL, &e->node},
        {"epoch", &e->epoch, NULL},
        {"index", &e->index, NULL},
        {"last", &e->last, NULL},
        {"from", NULL, &e->from},
        {"to", NULL, &e->to},
        {"ctx", &e->ctx, NULL},
        {"configuration", NULL, &e->configuration},
    };
    size_t i = 0;
    while (i < ARRAY_SIZE(fields) && strcmp(fields[i].name, field) != 0) {
        i++;
    }
    if (i == ARRAY_SIZE(fields) ||
        !take_number(c, fields[i].wide != NULL ? UINT64_MAX : UINT32_MAX, &number)) {
        return false;
    }
    if (fields[i].wide != NULL) {
        *fields[i].wide = number;
    } else {
        *fields[i].narrow = (uint32_t) number;
    }
    return true;
}

/* The number of a mark is not written: its name says it. */
static bool complete_mark(struct trace_event *e)
{
    while (e->kind == TRACE_MARK && e->index < MARKS &&
           (e->note == NULL || strcmp(mark_name((uint32_t) e->index), e->note) != 0)) {
        e->index++;
    }
    return e->kind != TRACE_MARK || e->index < MARKS;
}

int trace_read_line(struct bytes line, struct trace_event *ret_event)
{
    const char *text = (const char *) line.data;
    struct cursor c = {text, text + line.size};
    struct trace_event e = {.kind = TRACE_KINDS};
    char separator = '{';
    while (!take(&c, '}')) {
        char field[TEXT_MAX];
        char value[TEXT_MAX];
        if (!take(&c, separator) || !take_text(&c, field) || !take(&c, ':')) {
            return ERR_MALFORMED;
        }
        bool is_text = c.at < c.end && *c.at == '"';
        if (is_text ? !take_text(&c, value) || !set_text(&e, field, value)
                    : !take_number_field(&c, field, &e)) {
            return ERR_MALFORMED;
        }
        separator = ',';
    }
    if (c.at != c.end || e.time_us == 0 || e.kind == TRACE_KINDS || !complete_mark(&e)) {
        return ERR_MALFORMED;
    }
    *ret_event = e;
    return OK;
}

struct trace_read *trace_read_new(const char *path)
{
    struct trace_read *t = xcalloc(1, sizeof *t);
    t->path = xstrdup(path);
    t->fd = -1;
    buf_init(&t->buf, CHUNK + LINE_MAX);
    return t;
}

void trace_read_free(struct trace_read *t)
{
    if (t == NULL) {
        return;
    }
    if (t->fd >= 0) {
        ERR_IGNORE(close(t->fd)); /* was only read */
    }
    buf_release(&t->buf);
    free(t->path);
    free(t);
}

void trace_read_cut(struct trace_read *t)
{
    t->cuts++;
}

/* A line that begins with an unfinished one: what the next life wrote behind it. */
static bool after_cut(struct trace_read *t, struct bytes line, struct bytes *ret_rest)
{
    static const char begin[] = "{\"t\":";
    const size_t size = sizeof begin - 1;
    if (t->cuts == 0 || line.size < size) {
        return false;
    }
    for (size_t at = line.size - size; at > 0; at--) {
        if (memcmp(line.data + at, begin, size) == 0) {
            *ret_rest = bytes_of(line.data + at, line.size - at);
            t->cuts--;
            return true;
        }
    }
    return false;
}

static int give_line(struct trace_read *t, struct bytes line, const struct trace_sink *sink,
                     struct buf *error)
{
    struct trace_event event;
    struct bytes rest;
    t->lines++;
    int err = trace_read_line(line, &event);
    if (err != OK && after_cut(t, line, &rest)) {
        err = trace_read_line(rest, &event);
    }
    if (err == OK) {
        sink->emit(sink->ctx, &event);
    } else {
        ERR_IGNORE(buf_printf(error, "%s, line %" PRIu64 ": not a trace event: %.*s", t->path,
                              t->lines, (int) u64_min(line.size, 200),
                              (const char *) line.data)); /* a text */
    }
    return err;
}

/* All whole lines of the buffer. */
static int give_lines(struct trace_read *t, const struct trace_sink *sink, struct buf *error)
{
    int err = OK;
    const uint8_t *newline;
    while (err == OK && t->buf.size > 0 &&
           (newline = memchr(t->buf.data, '\n', t->buf.size)) != NULL) {
        size_t size = (size_t) (newline - t->buf.data);
        err = give_line(t, bytes_of(t->buf.data, size), sink, error);
        buf_consume(&t->buf, size + 1);
    }
    if (err == OK && t->buf.size > LINE_MAX) {
        ERR_IGNORE(buf_printf(error, "%s, line %" PRIu64 ": longer than %d bytes", t->path,
                              t->lines + 1, (int) LINE_MAX)); /* only a text */
        return ERR_MALFORMED;
    }
    return err;
}

int trace_read_poll(struct trace_read *t, const struct trace_sink *sink, struct buf *error)
{
    if (t->fd < 0) {
        t->fd = open(t->path, O_RDONLY | O_CLOEXEC);
    }
    if (t->fd < 0 && errno == ENOENT) {
        return OK;
    }
    for (;;) {
        ssize_t n = -1;
        if (t->fd >= 0) {
            int err = buf_reserve(&t->buf, CHUNK);
            ASSERT(err == OK); /* what is left of a line is below LINE_MAX */
            n = read(t->fd, t->buf.data + t->buf.size, CHUNK);
        }
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0) {
            ERR_IGNORE(buf_printf(error, "%s: %s", t->path, strerror(errno))); /* only a text */
            return ERR_IO;
        }
        if (n == 0) {
            return OK;
        }
        buf_advance(&t->buf, (size_t) n);
        int err = give_lines(t, sink, error);
        if (err != OK) {
            return err;
        }
    }
}

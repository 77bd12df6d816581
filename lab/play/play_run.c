/*
 * play_run.c - see play_run.h.
 */
#include "lab/play/play_run.h"

#include <setjmp.h>
#include <stdio.h>
#include <string.h>

#include "base/diag.h"
#include "base/text/unicode.h"
#include "consensus/mark.h"
#include "lab/play/play_internal.h"

struct guard {
    void (*failed)(void *ctx, const char *text);
    void *ctx;
    jmp_buf back;
};

static void on_fatal(enum diag_level level, const char *text, void *ctx)
{
    struct guard *guard = ctx;
    (void) level; /* the engines log nothing else */
    guard->failed(guard->ctx, text);
    longjmp(guard->back, 1);
}

void play_guard(void (*body)(void *ctx), void (*failed)(void *ctx, const char *text), void *ctx)
{
    struct guard guard = {.failed = failed, .ctx = ctx};
    diag_set_json(true); /* so diag_fatal uses the sink */
    diag_set_sink(on_fatal, &guard);
    if (setjmp(guard.back) == 0) {
        body(ctx);
    }
    diag_set_sink(NULL, NULL);
    diag_set_json(false);
}

struct line_call {
    struct play *play;
    struct bytes line;
    uint32_t number;
    struct buf *error;
    int err;
};

static void call_line(void *ctx)
{
    struct line_call *call = ctx;
    call->err = play_line(call->play, call->line, call->number, call->error);
}

static void halt_line(void *ctx, const char *text)
{
    const struct line_call *call = ctx;
    play_halt(call->play, text);
}

int play_run_line(struct play *p, struct bytes line, uint32_t number, struct buf *error)
{
    struct line_call call = {p, line, number, error, OK};
    play_guard(call_line, halt_line, &call);
    return call.err;
}

bool play_next_line(struct bytes *script, struct bytes *ret_line)
{
    if (bytes_empty(*script)) {
        return false;
    }
    *ret_line = unicode_next_line(script);
    return true;
}

static void tell(struct buf *out, uint64_t us, const char *head, const char *text)
{
    ERR_IGNORE(buf_printf(out, "%9.1f ms  %s%s%s\n", (double) us / 1000, head,
                          head[0] == '\0' ? "" : ": ", text)); /* the rest is left out */
}

/* What somebody who tells the run would mention. */
static bool is_notable(const struct trace_event *e)
{
    switch (e->kind) {
    case TRACE_SEND:
    case TRACE_RECEIVE:
    case TRACE_DROP:
    case TRACE_WRITE:
    case TRACE_DURABLE:
    case TRACE_COMMIT:
    case TRACE_READ_READY:
    case TRACE_BECAME_FOLLOWER:
    case TRACE_START:
        return false;
    case TRACE_MARK:
        return e->index != MARK_PAXOS_PROMISE_WITH_VALUE; /* The promise itself says more. */
    default:
        return true;
    }
}

void play_story(struct play *p, bool all, struct buf *out)
{
    const struct test_cluster *t = p->cluster;
    uint32_t first = p->events_count > p->events_max ? p->events_count - p->events_max : 0;
    bool violated = t != NULL && t->failure_text != NULL && !p->told_violation;
    if (first > 0) {
        ERR_IGNORE(buf_printf(out, "%14s(%u events are left out)\n", "", first));
    }
    for (uint32_t i = first; i <= p->events_count; i++) {
        const struct play_event *e = i < p->events_count ? &p->events[i % p->events_max] : NULL;
        if (violated && (e == NULL || e->violated)) {
            char text[sizeof t->failure];
            (void) snprintf(text, sizeof text, "%s: %s", t->failure_property, t->failure_text);
            tell(out, t->failure_us, "BROKEN", text);
            p->told_violation = true;
            violated = false;
        }
        if (e != NULL && e->text[0] != '\0' && (all || e->reports || is_notable(&e->trace))) {
            tell(out, e->trace.time_us, "", e->text);
        }
    }
    if (p->harm > p->told_harm) {
        tell(out, p->harm_us, "HARM", p->harm_text);
        p->told_harm = p->harm;
    }
    if (p->halted[0] != '\0' && !p->told_halt) {
        tell(out, t->now_us, "STOP", p->halted);
        p->told_halt = true;
    }
    if (p->skipped_count > 0 &&
        p->skipped[(p->skipped_count - 1) % PLAY_SKIPPED_MAX].line == p->line) {
        tell(out, t->now_us, "skipped", p->skipped[(p->skipped_count - 1) % PLAY_SKIPPED_MAX].text);
    }
    p->events_count = 0;
}

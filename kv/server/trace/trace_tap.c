/*
 * trace_tap.c - see trace_tap.h.
 */
#include "kv/server/trace/trace_tap.h"

#include <stdlib.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/replica/message_trace.h"
#include "kv/server/trace_json.h"

int trace_tap_open(struct trace_tap *t, struct server_context *context, struct error *error)
{
    const char *path = context->options->trace_path;
    *t = (struct trace_tap) {.context = context};
    return path == NULL ? OK : trace_json_new(path, &t->file, error);
}

void trace_tap_release(struct trace_tap *t)
{
    trace_json_free(t->file);
    free(t->recording.ring);
}

static void emit(void *tap, const struct trace_event *event)
{
    struct trace_tap *t = tap;
    struct trace_event stamped = *event;
    stamped.time_us = server_now_us();
    if (t->file != NULL) {
        const struct trace_sink file = trace_json_sink(t->file);
        file.emit(file.ctx, &stamped);
    }
    if (event->kind == TRACE_SEND || event->kind == TRACE_RECEIVE) {
        const struct message *m = ((const struct message_trace *) event)->message;
        const struct message_slots slots = message_slots(m);
        stamped.index = slots.first;
        stamped.last = slots.last;
        stamped.note = message_remark(m);
    }
    if (t->recording.ring != NULL) {
        t->recording.ring[t->recording.count++ % API_RECORDING_SIZE] = stamped;
    }
}

struct trace_sink trace_tap_sink(struct trace_tap *t)
{
    const bool wanted = t->file != NULL || t->recording.ring != NULL;
    return (struct trace_sink) {.emit = wanted ? emit : NULL, .ctx = t};
}

const struct api_recording *trace_tap_record(struct trace_tap *t, uint64_t keep_us)
{
    struct api_recording *r = &t->recording;
    r->clock_us = server_now_us();
    t->until_us = u64_max(t->until_us, r->clock_us + keep_us);
    if (r->ring == NULL) {
        DIAG_INFO("a client has started a trace");
        r->ring = xmalloc(API_RECORDING_SIZE * sizeof *r->ring);
        r->id = r->clock_us;
        replica_set_trace(t->context->replica, trace_tap_sink(t));
    }
    return r;
}

void trace_tap_turn(struct trace_tap *t, uint64_t now_us)
{
    if (t->file != NULL) {
        trace_json_flush(t->file);
    }
    if (t->recording.ring != NULL && now_us >= t->until_us) {
        DIAG_INFO("the trace has ended, because no client reads it");
        free(t->recording.ring);
        t->recording = (struct api_recording) {0};
        replica_set_trace(t->context->replica, trace_tap_sink(t));
    }
}

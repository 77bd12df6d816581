/*
 * diagram_view.c - which events a diagram shows, who led and who was down. Drawing is in
 * diagram_text.c, and the words are in diagram_words.c.
 */
#include "tools/cli/trace/diagram_view.h"

#include <stdlib.h>

#include "base/mem.h"
#include "tools/cli/trace/beats.h"

enum { ALL_SPANS = 0xff, WRITE_LOOK_BACK = 4096 };

void diagram_view_release(struct diagram_view *v)
{
    free(v->events);
    free(v->spans);
}

bool diagram_shows(const struct diagram_event *e)
{
    switch (e->kind) {
    case DIAGRAM_MESSAGE:
        return !message_is_beat(e->message);
    case TRACE_WRITE: /* seen by the bar that ends in DURABLE */
    case TRACE_APPLY:
    case TRACE_CHOSEN: /* COMMIT follows, the messages say the rest */
    case TRACE_PROPOSE:
    case TRACE_READ_ASKED:
    case TRACE_READ_READY:
    case TRACE_MARK:
    case TRACE_DROP:
        return false;
    default:
        return true;
    }
}

void diagram_find_write(const struct diagram_event *earlier, size_t count,
                        struct diagram_event *durable)
{
    size_t end = count > WRITE_LOOK_BACK ? count - WRITE_LOOK_BACK : 0;
    for (size_t i = count; i > end; i--) {
        const struct diagram_event *e = &earlier[i - 1];
        if (e->kind == TRACE_WRITE && e->node == durable->node && e->ctx == durable->ctx) {
            durable->end_us = e->time_us;
            durable->index = e->index;
            durable->last = e->last;
            return;
        }
    }
}

/* Ends the spans of the event's node whose kinds have a bit in `kinds`. */
static void end_spans(struct diagram_view *v, const struct diagram_event *e, uint32_t kinds)
{
    for (uint32_t i = 0; i < v->spans_count; i++) {
        struct diagram_span *s = &v->spans[i];
        if (s->cause->node == e->node && (kinds & 1U << s->kind) != 0) {
            s->to_us = u64_min(s->to_us, e->time_us);
        }
    }
}

void diagram_add_span(struct diagram_view *v, const struct diagram_event *e,
                      enum diagram_span_kind kind, uint64_t lasts_us)
{
    if (kind == SPAN_DOWN) {
        end_spans(v, e, ALL_SPANS);
    }
    ARRAY_GROW(v->spans, v->spans_count, v->spans_capacity);
    v->spans[v->spans_count++] = (struct diagram_span) {
        .from_us = e->time_us,
        .to_us = lasts_us == 0 ? UINT64_MAX : e->time_us + lasts_us,
        .cause = e,
        .kind = (uint8_t) kind,
    };
}

void diagram_follow(struct diagram_view *v, const struct diagram_event *e)
{
    switch (e->kind) {
    case TRACE_BECAME_LEADER:
        end_spans(v, e, 1U << SPAN_LEADER);
        diagram_add_span(v, e, SPAN_LEADER, 0);
        break;
    case TRACE_END:
    case TRACE_STEP_DOWN:
    case TRACE_BECAME_FOLLOWER:
    case TRACE_BECAME_CANDIDATE:
        end_spans(v, e, 1U << SPAN_LEADER);
        break;
    case TRACE_START:
        end_spans(v, e, 1U << SPAN_DOWN);
        break;
    default:
        break;
    }
}

void diagram_clip(struct diagram_view *v)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < v->spans_count; i++) {
        struct diagram_span s = v->spans[i];
        if (s.to_us >= v->from_us) {
            s.from_us = u64_max(s.from_us, v->from_us);
            s.to_us = u64_min(s.to_us, v->to_us);
            v->spans[kept++] = s;
        }
    }
    v->spans_count = kept;
}

bool diagram_arrives(const struct diagram_view *v, const struct diagram_event *e)
{
    if (e->end_us == 0) {
        return false;
    }
    for (uint32_t i = 0; i < v->spans_count; i++) {
        const struct diagram_span *s = &v->spans[i];

        /* A span that ends with the window ends for no other reason. */
        if (s->kind == SPAN_DOWN && s->cause->node == e->to && e->end_us >= s->from_us &&
            (e->end_us < s->to_us || (e->end_us == s->to_us && s->to_us == v->to_us))) {
            return false;
        }
    }
    return true;
}

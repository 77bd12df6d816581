/*
 * diagram_view.h - a space-time diagram, with a lane for each node and time downwards. Both `synod
 * cluster trace` and the simulator draw with it.
 *
 * The owner records the events, chooses those to show, and adds the spans that its faults cause.
 * Then it gives all events up to the window's end to diagram_follow, and calls diagram_clip.
 */
#ifndef SYNOD_TOOLS_CLI_TRACE_DIAGRAM_VIEW_H
#define SYNOD_TOOLS_CLI_TRACE_DIAGRAM_VIEW_H

#include "base/buf.h"
#include "consensus/message.h"
#include "consensus/trace.h"

#define DIAGRAM_EVENTS_DEFAULT 200
#define DIAGRAM_EVENTS_MAX 5000 /* A diagram shows at most this many events. */

enum {
    DIAGRAM_MESSAGE = 255,  /* The kind of a message. Other events have an enum trace_kind. */
    DIAGRAM_TEXT_MAX = 160, /* The size of a label. */
};

/* Plain data, so that it may lie in shared memory. `note` is borrowed. */
struct diagram_event {
    uint64_t time_us; /* MESSAGE: when it was sent */
    uint64_t end_us;  /* MESSAGE: arrival, 0: lost; DURABLE: when the write began, 0: not known */
    uint64_t epoch;
    uint64_t index; /* For a MESSAGE, these two are its message_slots. */
    uint64_t last;
    uint64_t commit;
    uint64_t ctx;
    const char *note;
    uint32_t node;          /* MESSAGE: sender; 0: the event concerns no single node */
    uint32_t to;            /* MESSAGE: receiver; RECEIVE, whose message was not recorded: sender */
    uint32_t configuration; /* of the node; not of a MESSAGE */
    uint8_t engine;
    uint8_t kind;
    uint8_t message; /* enum message_type */
    bool reject;
};

enum diagram_span_kind : uint8_t { SPAN_LEADER, SPAN_DOWN, SPAN_PAUSED, SPAN_DISK };

/* A stretch of time in the lane of the node that `cause` has happened to. */
struct diagram_span {
    uint64_t from_us;
    uint64_t to_us;
    const struct diagram_event *cause;
    enum diagram_span_kind kind;
};

struct diagram_view {
    uint64_t from_us; /* The window includes both of its ends. */
    uint64_t to_us;
    const struct diagram_event **events; /* An owned list of the shown events, oldest first. */
    size_t count;
    struct diagram_span *spans; /* owned */
    uint32_t spans_count;
    uint32_t spans_capacity;
};

void diagram_view_release(struct diagram_view *v);

/* Whether a diagram shows the event by default. Heartbeats and gossip are hidden, and so are the
 * events that follow from others. */
bool diagram_shows(const struct diagram_event *e);

/* Copies into a DURABLE event what its write held, and when that began, from the earlier events. */
void diagram_find_write(const struct diagram_event *earlier, size_t count,
                        struct diagram_event *durable);

/* Begins a span at the event. If lasts_us is 0, a later event ends it. SPAN_DOWN ends the node's
 * other spans. */
void diagram_add_span(struct diagram_view *v, const struct diagram_event *e,
                      enum diagram_span_kind kind, uint64_t lasts_us);

/* Begins or ends the spans that follow from the event: who leads, and who is up again. */
void diagram_follow(struct diagram_view *v, const struct diagram_event *e);

/* Cuts all spans to the window. */
void diagram_clip(struct diagram_view *v);

/* Whether the receiver has seen this message: it was not lost, and the node was up then. */
bool diagram_arrives(const struct diagram_view *v, const struct diagram_event *e);

/* Describes an event in a few words. */
void diagram_words(const struct diagram_event *e, char text[DIAGRAM_TEXT_MAX]);

/* The event's term "7" or ballot "3.2" (round and node); in configuration 1 "1/7" or "1/3.2". */
void diagram_epoch(const struct diagram_event *e, char text[32]);

struct diagram_lane {
    uint32_t node;
    const char *name; /* The legend shows it. It may be NULL. */
};

struct diagram_layout {
    const struct diagram_lane *lanes; /* Every node that has an event needs one. */
    uint32_t lanes_count;
    uint32_t lanes_drawn;  /* The lanes after this many appear only if they have events. */
    uint64_t origin_us;    /* The printed times count from here. */
    uint32_t width;        /* Lines wrap at this width, but never before column 80. */
    uint64_t broadcast_us; /* A node needs at most this long to send a message to all others. */
    /* Describes an event, usually by diagram_words. */
    void (*label)(const void *ctx, const struct diagram_event *e, char text[DIAGRAM_TEXT_MAX]);
    const void *ctx;
    const char *verdict; /* A line across all lanes, or NULL. */
    uint64_t verdict_us; /* The time of that line; 0 puts it last. */
};

/* Appends a legend, a heading and the lines of the diagram to `out`, which has no limit. */
void diagram_print(const struct diagram_view *v, const struct diagram_layout *layout,
                   struct buf *out);

#endif

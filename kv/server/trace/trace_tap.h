/*
 * trace_tap.h - stamps a node's trace events with the real clock, and passes them to its trace file
 * and to the recording that `synod cluster trace` reads. Only the loop's thread may use it.
 *
 * The core knows only the time of its last tick, by which a message could arrive before it leaves.
 * While there is neither a file nor a recording, the replica has no sink.
 */
#ifndef SYNOD_KV_SERVER_TRACE_TRACE_TAP_H
#define SYNOD_KV_SERVER_TRACE_TRACE_TAP_H

#include "kv/server/server_context.h"

struct trace_json;

struct trace_tap {
    struct server_context *context;
    struct trace_json *file;        /* NULL if the node has no trace file */
    struct api_recording recording; /* Its ring is NULL while nobody reads it. */
    uint64_t until_us;              /* The recording ends then, unless it is read again. */
};

/* Opens the trace file, if the options name one. Errors: ERR_INVALID. */
MUST_USE int trace_tap_open(struct trace_tap *t, struct server_context *context,
                            struct error *error);

/* The tap may also be all zero. */
void trace_tap_release(struct trace_tap *t);

/* Returns the sink that the replica should have now. */
struct trace_sink trace_tap_sink(struct trace_tap *t);

/* Begins a recording if there is none, and keeps it for at least keep_us from now. */
const struct api_recording *trace_tap_record(struct trace_tap *t, uint64_t keep_us);

/* Writes to the file, and ends a recording that nobody reads. Call it once in each turn. */
void trace_tap_turn(struct trace_tap *t, uint64_t now_us);

#endif

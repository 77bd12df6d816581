/*
 * trace_reader.h - collects the trace events of a local cluster's members, and turns them into a
 * diagram. All nodes run on this machine, so their events have the times of one clock.
 */
#ifndef SYNOD_TOOLS_CLI_TRACE_TRACE_READER_H
#define SYNOD_TOOLS_CLI_TRACE_TRACE_READER_H

#include "tools/cli/cli_internal.h"
#include "tools/cli/trace/diagram_view.h"

/* What the reader knows about one member. */
struct traced_node {
    struct trace_reader *reader;
    uint32_t id;
    const char *name;
    int32_t endpoint;

    uint64_t recording; /* These three are from its last response. */
    uint64_t next;
    uint64_t log_syncs;
    uint64_t known_us;  /* The reader knows what the node has done until this time. */
    uint64_t asked_at;  /* The reader's `changes` when it made the last call. */
    uint64_t answer_at; /* The `asked_at` of the last call that has ended. */
    bool asking;
    bool down;
    bool refused;      /* It will not be asked again. */
    const char *gap;   /* Why a part of its trace is missing, or NULL. */
    uint64_t dropped;  /* The events that the node had overwritten before they were read. */
    int64_t in_flight; /* The messages to it and its writes that have not ended, without beats. */

    struct diagram_event *events; /* Its first events, oldest first. */
    uint32_t count;
    uint32_t capacity;
    uint32_t merged; /* How many of them trace_reader_view has taken. */
};

struct trace_reader {
    struct cli *cli;
    bool all; /* The diagram hides nothing. */
    struct traced_node nodes[CLIENT_ENDPOINTS_MAX];
    uint32_t count;
    uint64_t begin_us; /* From this time on, all nodes that respond are recording. */
    uint64_t changes;  /* It grows with each event that is not hidden by default. */

    /* These count everything that was read, even if it is not kept. */
    uint64_t shown;
    uint64_t messages;
    uint64_t beats;
    uint64_t syncs;      /* Each log write that has become durable is drawn as a sync. */
    uint64_t disk_syncs; /* A node combines the syncs of writes that wait together. */
    bool hides_reads;    /* A leader has confirmed a read, which it does by heartbeats. */
};

/* Finds the members, and makes them record. The caller has set `cli` and `all`, and releases the
 * reader in any case. Returns an exit code, and has explained any failure. */
int trace_reader_start(struct trace_reader *r);
void trace_reader_release(struct trace_reader *r);

/* Asks each member for its new events, and takes in responses for a few milliseconds. */
void trace_reader_poll(struct trace_reader *r);

/* Polls until each member has responded again, or for at most wait_ms. With `until_quiet`, it also
 * waits until none has anything in flight or anything new to tell. */
void trace_reader_finish(struct trace_reader *r, uint64_t wait_ms, bool until_quiet);

/* Makes a diagram of at most the first `max` events. Call it once, after the last poll. The view
 * borrows the reader's events. */
struct diagram_view trace_reader_view(struct trace_reader *r, uint32_t max);

#endif

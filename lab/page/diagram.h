/*
 * diagram.h - a run as a space-time diagram: a lane for each node and one for the clients, messages
 * as arrows between them, time downwards.
 *
 *     log = diagram_log_new(max);           in memory that a child of fork shares
 *     hooks = diagram_hooks(log);           sim_execute fills it; it survives a crash there
 *     d = diagram_new(log, &options);       what is to be seen, and in which window of time
 *     diagram_json(d, j) or diagram_text(d, file)
 *
 * Not here: running (cmd_show.c), and what a real trace needs too (tools/cli/trace/diagram_view.h).
 * Lane 0 is that of the clients, lane n that of node n.
 */
#ifndef SYNOD_LAB_PAGE_DIAGRAM_H
#define SYNOD_LAB_PAGE_DIAGRAM_H

#include <stdio.h>

#include "base/text/json.h"
#include "tools/cli/trace/diagram_view.h"
#include "lab/sim/sim.h"

/* What happened, as recorded. */
struct diagram_log {
    uint64_t max;
    uint64_t count;
    uint64_t dropped; /* did not fit */
    struct diagram_event events[];
};

/* Memory for at most `max` events, shared with children. NULL: there is not so much. */
struct diagram_log *diagram_log_new(uint64_t max);
void diagram_log_free(struct diagram_log *log); /* NULL is legal */

/* Records into the log, which must outlive the run. */
struct run_hooks diagram_hooks(struct diagram_log *log);

struct diagram_options {
    const char *name; /* of the run: "raft:42" */
    const struct scenario *scenario;
    const struct run_result *result;
    uint64_t from_us;
    uint64_t to_us; /* both 0: the window that tells most */
    bool opening;   /* of a green run, that is the first election, and not a fault */
    uint32_t max;   /* events shown at most */
    bool all;       /* heartbeats, gossip, and what follows from other events, too */
};

/* Built once, then only read. Events are in the order of their time. */
struct diagram {
    const struct diagram_options *options;
    struct diagram_view view;
    const char *why; /* this window */
    size_t total;    /* events of the run that are not hidden */
    uint64_t beyond; /* of the log: more than could be recorded */
    bool red;        /* the violation lies in the window */
};

/* log, options and what they point to are borrowed until diagram_free. */
struct diagram *diagram_new(const struct diagram_log *log, const struct diagram_options *options);
void diagram_free(struct diagram *d);

/* Describes an event in a few words. `diagram` is a struct diagram. */
void diagram_label(const void *diagram, const struct diagram_event *e, char text[DIAGRAM_TEXT_MAX]);

/* As the member "diagram" of an object. run.js describes it, and draws it. */
void diagram_json(const struct diagram *d, struct json *j);

/* A scenario in words, as the member "script" of an object; none if it has more than 1 MiB. */
void diagram_script_json(const struct scenario *s, struct json *j);

/* Writes it for a terminal. Errors: ERR_IO. */
MUST_USE int diagram_text(const struct diagram *d, FILE *out);

#endif

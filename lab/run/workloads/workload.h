/*
 * workload.h - one kind of client in a run.
 *
 * Each workload has a private struct that begins with struct workload. It uses only core/, and
 * never another workload. A new one is a file here, and a row in run_workloads.c.
 */
#ifndef SYNOD_LAB_RUN_WORKLOADS_WORKLOAD_H
#define SYNOD_LAB_RUN_WORKLOADS_WORKLOAD_H

#include "lab/run/core/run_context.h"

enum { PATIENCE_US = 200000 }; /* This long after a call's deadline, its node counts as gone. */

enum { WORKLOAD_TIMERS_MAX = SCENARIO_STREAMS_MAX + SCENARIO_HOLDERS_MAX + SCENARIO_USERS_MAX };

struct workload {
    const struct workload_ops *ops;
    struct run *run;
    const uint64_t *timers_us[WORKLOAD_TIMERS_MAX]; /* These point into the private struct. */
    uint32_t timers_count;
};

/* Only `due` and `turn` are required. */
struct workload_ops {
    const char *name;
    /* Its calls use the client numbers from first_client on (run.h). */
    uint32_t first_client, clients_max;

    /* Returns when it wants its next turn, or UINT64_MAX. Turns come at other times, too. */
    uint64_t (*due)(const struct workload *w);
    void (*turn)(struct workload *w, uint64_t now);
    /* workload_timers_turn calls this for each timer that is due. */
    void (*wake)(struct workload *w, uint32_t index);
    /* `index` counts from first_client. */
    void (*answered)(struct workload *w, uint32_t index, const struct run_answer *answer);
    /* A workload with Watch streams gets the reports of run_watched and run_stream_ended. */
    void (*watched)(struct workload *w, uint32_t stream, const struct Api__WatchResponse *response,
                    int refusal);
    void (*stream_ended)(struct workload *w, uint32_t stream);
    /* Sees a fault that has hit the node, or a step that waits for somebody to carry it out.
     * Returns whether the workload takes the step on. */
    bool (*step)(struct workload *w, uint32_t node, const struct scenario_step *step);

    /* run.phase has just begun, or has run its course. A lost majority skips the latter. */
    void (*phase_begins)(struct workload *w);
    void (*phase_ends)(struct workload *w);
    /* Returns whether it has operations that PHASE_SETTLE and PHASE_READ_BACK must wait for. */
    bool (*busy)(const struct workload *w);
    /* Returns whether PHASE_DRAIN may end. If not, and it is `late`, this fails the run. */
    bool (*drained)(struct workload *w, bool late);
    /* Frees what the struct owns. The run frees the struct itself. */
    void (*release)(struct workload *w);
};

/* Returns a zeroed private struct of `size` bytes. */
void *workload_new(struct run *r, const struct workload_ops *ops, size_t size);

/* A workload whose clients each sleep until a time of their own adds those times in the clients'
 * order, and uses the other two functions as its `due` and `turn`. */
void workload_add_timer(struct workload *w, const uint64_t *wake_us);
uint64_t workload_timers_due(const struct workload *w);
void workload_timers_turn(struct workload *w, uint64_t now);

/* Gives one client a random generator of its own. `salt` differs between the workloads. */
void workload_seed(const struct run *r, struct rng *rng, uint64_t salt, uint32_t index);

/* Returns err_name, except that an engine without a leader is not said to lack one. */
const char *run_error_name(const struct run *r, int err);

/* Returns a static text that says why a call was refused. `text` is the answer's, or NULL. */
const char *run_refusal_cause(const struct run *r, int err, const char *text);

/* Returns whether any call may end with this error while something is broken. */
bool run_unavailable(int err);

/* Each of these returns NULL if the run has no such clients. */
struct workload *operators_new(struct run *r);
struct workload *key_clients_new(struct run *r);
struct workload *watch_streams_new(struct run *r);
struct workload *lease_holders_new(struct run *r);
struct workload *auth_users_new(struct run *r);
struct workload *probes_new(struct run *r);
struct workload *health_probes_new(struct run *r);

/* Returns the time within which all leases of the holders end, in a cluster that is well. */
uint64_t run_leases_bound_us(const struct run *r);

#endif

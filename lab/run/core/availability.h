/*
 * availability.h - tells the cluster's outages from the waits that a script forces on its clients.
 *
 * `expect available` limits the gap between answered writes. But clients may be idle, or may all
 * wait at a node that the script has cut off. So an answered probe ends a gap too, unless a node
 * that can reach a majority owes a client an answer:
 *
 *   - a write waits there, or a read has waited there for a quarter of the limit; or
 *   - a call has failed there since a client's last answered write. Calls do fail in a failover, so
 *     one that began at most the limit after such nodes changed is forgiven once its node has
 *     answered a probe.
 *
 * A write from before a fault does not end an outage either (old_writes.h).
 *
 * A client's answered delete ends a gap, even while a full quota refuses puts.
 *
 * Who can reach a majority follows from the script's faults, never from what a node believes. A
 * node cannot while it is down or paused, or its disk hangs. A node that is stopping counts towards
 * its peers' majorities, but owes no answers itself. A link does not count while it is cut or
 * clogged, or loses everything. A round trip, turn or sync that the script delays by the limit or
 * more counts as a cut, too.
 *
 * Sets of nodes have the bit 1 << node.
 */
#ifndef SYNOD_LAB_RUN_CORE_AVAILABILITY_H
#define SYNOD_LAB_RUN_CORE_AVAILABILITY_H

#include "lab/run/call_log.h"
#include "lab/run/core/old_writes.h"
#include "lab/run/core/run_context.h"

struct awaited_call {
    uint32_t node; /* 0: the client has no call open that needs a quorum */
    bool writes;
    bool shows_service; /* See call_shows_service. */
    bool repeated;      /* This and age_us are as in struct logged_call. */
    uint64_t sent_us, age_us;
};

/* A link delivers in order, so a delay lasts until what was sent under it has arrived. */
struct link_backlog {
    uint64_t delay_us;
    uint64_t until_us;
};

struct availability {
    struct run *run;
    struct awaited_call calls[SCENARIO_CLIENTS_MAX];
    /* Until then, one turn or one sync of each node takes turn_us or sync_us. */
    uint64_t slow_until_us[SCENARIO_NODES_MAX + 1], slow_disk_until_us[SCENARIO_NODES_MAX + 1];
    uint64_t turn_us[SCENARIO_NODES_MAX + 1], sync_us[SCENARIO_NODES_MAX + 1];
    struct link_backlog backlogs[SCENARIO_NODES_MAX + 1][SCENARIO_NODES_MAX + 1]; /* from, to */
    uint32_t connected;   /* the nodes that can reach a majority */
    uint32_t reaching;    /* `connected` for the measures, which no `expect` line may change */
    uint64_t changed_us;  /* when `connected` last changed */
    uint64_t stranded_us; /* how long all clients together have waited at other nodes since then */
    uint32_t failed;      /* the connected nodes at which a call has failed */
    uint32_t doubted;     /* the nodes whose failed calls an answered probe would forgive */
    uint64_t served_us;   /* when the last gap ended; 0: none has */
    uint64_t longest_us, longest_from_us; /* the longest gap so far, and when it began */
    /* A node that owed an answer before the limit had passed, in this gap and in the longest. */
    uint32_t debtor, longest_debtor;
    bool lacks_quorum; /* Some node reaches a majority, but not an own engine's larger quorum. */
    uint64_t quorum_checked_us; /* A lack counts only if it outlasts the steps of this moment. */
    struct old_writes old_writes;
    bool longest_has_old; /* Old writes were answered in the longest gap. */
    bool tried, answered; /* Some call that needs a quorum was made, and some was answered. */
    /* A fault that only sets the stage counts as the first one until another begins. */
    struct {
        bool happened, sets_stage;
        uint64_t at_us;
        bool write_answered; /* A write that began at at_us or later was answered. */
    } first_fault;
    /* Unless NULL, this is told of each answered call that shows service. */
    void (*on_write)(void *ctx, uint32_t node, uint64_t sent_us);
    void *ctx;
};

/* Prepares a zeroed struct, which must not move. */
void availability_init(struct availability *a, struct run *r);

/* The run reports each fault of a node and each link that is about to change, and calls the update
 * after it has taken steps. */
void availability_link_changes(struct availability *a, uint32_t from, uint32_t to);
void availability_fault(struct availability *a, uint32_t node, const struct scenario_step *step);
void availability_update(struct availability *a);

/* Notes that a step has done harm. For `sets_stage`, see fault_log.h. */
void availability_fault_begins(struct availability *a, bool sets_stage);

/* Returns whether the node can reach a majority, as the measures count it. */
static inline bool availability_reaches(const struct availability *a, uint32_t node)
{
    return a->run->phase != PHASE_FAULTS || (a->reaching & 1U << node) != 0;
}

/* The end of the faults does not hasten a slow sync that has begun, so its node may refuse calls
 * for a while. Returns whether the node is in that time, with one election timeout to spare. */
bool availability_in_last_sync(const struct availability *a, uint32_t node);

/* A client's call that needs a quorum begins, and any call ends at `node`. The call must already be
 * in the run's call log, where this notes whether it is stranded. */
void availability_call(struct availability *a, uint32_t client, struct awaited_call call);
void availability_call_ends(struct availability *a, uint32_t client, uint32_t node,
                            enum call_outcome outcome);

/* Returns whether the cluster owes an answer that no probe can make up for. */
bool availability_is_owed(struct availability *a);
void availability_probe_answered(struct availability *a, uint32_t node, uint64_t sent_us);

/* Judges `expect available` and notes the clients' waits in the result, when the faults end. */
void availability_conclude(struct availability *a);

#endif

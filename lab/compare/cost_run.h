/*
 * cost_run.h - what one write costs, counted in a simulated cluster without faults; and
 * throughput of processes.
 *
 * One client writes, one call at a time, with so much time between that everything a call caused is
 * over before the next one. Every message takes exactly COST_HOP_US and every durable write exactly
 * COST_SYNC_US, which divide each other with a rest, so that the latency alone says how many of
 * each lie one after another on its way.
 */
#ifndef SYNOD_LAB_COMPARE_COST_RUN_H
#define SYNOD_LAB_COMPARE_COST_RUN_H

#include "lab/compare/experiment.h"

enum { COST_HOP_US = 10000, COST_SYNC_US = 700 };

struct cost {
    const struct engine_ops *engine;
    uint32_t nodes;
    bool leader; /* counted are the writes for which the leader was asked; else the others */
    bool gets;   /* The client reads instead, and only trips and syncs are meaningful. */
    bool writes_promises; /* As in the paper, Basic Paxos reserves no promises. */
    /* Processes under load; the values are of so many bytes. 0: the simulator. */
    uint32_t load_clients;
    uint32_t load_bytes;
    const char *evidence; /* as in struct experiment_options */
};

/* Means of a write, except as said. */
enum cost_measure {
    COST_TRIPS,    /* round trips, by latency */
    COST_REQUESTS, /* to a quorum: prepare, accept, append */
    COST_SYNCS,    /* durable writes one after another, by latency */
    COST_WRITTEN,  /* durable writes of all logs */
    COST_MESSAGES, /* between nodes, without heartbeats and gossip */
    COST_BYTES,    /* of those, as frames */
    COST_LATENCY,
    COST_DIFFERS, /* share of writes whose trips and requests differ, or whose latency is no sum */
    COST_RATE,    /* under load: writes a second */
    COST_KB,      /* under load: 1000 bytes a second */
    COST_P99,     /* under load: latency */
    COST_MEASURES,
};

/* Trials of a struct cost. */
extern const struct experiment_kind cost_kind;

#endif

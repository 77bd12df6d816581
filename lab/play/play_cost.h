/*
 * play_cost.h - the messages and round trips of each call of a live session.
 *
 * Costs follow causes. A node works for a call when the call, one of its messages or one of its
 * writes has just arrived, and what the node then sends or writes belongs to that call too. An
 * election begins with a timer, so it belongs to no call. A message that serves several calls
 * counts for each of them.
 */
#ifndef SYNOD_LAB_PLAY_PLAY_COST_H
#define SYNOD_LAB_PLAY_PLAY_COST_H

#include "consensus/trace.h"
#include "lab/play/play_tally.h"

struct play;
struct test_packet;

/* Only this many of the newest calls have a cost. In a set of calls, each has one bit. */
enum { PLAY_COSTS_KEPT = 64 };

struct play_cost_node {
    uint64_t calls; /* The node works for these calls while the time is `at_us`. */
    uint64_t at_us;
    uint64_t writes[PLAY_COSTS_KEPT]; /* The calls of its newest writes, by id. */
};

struct play_costs {
    struct play_cost_node nodes[PLAY_NODES_MAX + 1];
    struct play_tally tallies[PLAY_COSTS_KEPT];
};

/* Returns what one of the newest calls has cost so far. */
const struct play_tally *play_cost_of(const struct play *p, uint32_t call);

/* A new call begins, and has cost nothing yet. */
void play_cost_begin(struct play *p, uint32_t call);

/* The node takes up the call, for the first time or again. */
void play_cost_try(struct play *p, uint32_t node, uint32_t call);

/* Follows the calls through the writes among the trace events. */
void play_cost_trace(struct play *p, const struct trace_event *event);

/* These count a packet that is not idle. The first notes its calls in the packet's tag. */
void play_cost_sent(struct play *p, struct test_packet *packet);
void play_cost_arrived(struct play *p, const struct test_packet *packet);

#endif

/*
 * play_timer.h - all that live sessions and films know of the insides of the engines: their timers,
 * above all. Times are those of the node's own clock.
 */
#ifndef SYNOD_LAB_PLAY_PLAY_TIMER_H
#define SYNOD_LAB_PLAY_PLAY_TIMER_H

#include "consensus/consensus.h"

/* When the election timer of a node, or its back-off, runs out; UINT64_MAX: never. */
uint64_t play_timer(const struct consensus *c);

/* Sets that time; the engine notices at its next tick. False: the node has no such timer now. */
bool play_timer_set(struct consensus *c, uint64_t at_us);

/* Whether a candidate only asks if it would win, and has raised no epoch yet. */
bool play_only_asks(const struct consensus *c);

/* Raft: for whom it has voted in its term, durably or not. */
uint32_t play_vote(const struct consensus *c);

/* The nextIndex and matchIndex that a Raft leader keeps for a follower. */
struct play_progress {
    uint64_t next;
    uint64_t match;
};

/* `follower` is a voter. False: the instance is not a Raft leader, or is that node itself. */
bool play_progress_of(const struct consensus *c, uint32_t follower,
                      struct play_progress *ret_progress);

/* After a failed ASSERT: the call that it has left is over, so that one may look at the node. */
void play_abandon(struct consensus *c);

#endif

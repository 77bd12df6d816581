/*
 * play_tally.h - counts messages and round trips, for live sessions and for films. play.h says what
 * the counts mean.
 */
#ifndef SYNOD_LAB_PLAY_PLAY_TALLY_H
#define SYNOD_LAB_PLAY_PLAY_TALLY_H

#include "consensus/message.h"

enum { PLAY_NODES_MAX = 7 };

struct play_tally_node {
    uint64_t round[PLAY_NODES_MAX + 1];    /* by peer: the read round of the last heartbeat to it */
    uint64_t echo[PLAY_NODES_MAX + 1];     /* and of the last answer to one of the peer's */
    uint8_t answered[MSG_REPLICA_FORWARD]; /* by type of answer: who gave one in this round trip */
    bool accepting;                        /* Paxos: its last request was of phase 2 */
};

/* All zero at first. */
struct play_tally {
    uint64_t messages;
    uint64_t idle;
    uint64_t round_trips;
    struct play_tally_node nodes[PLAY_NODES_MAX + 1];
};

struct play_way {
    uint32_t from;
    uint32_t to;
};

/* Do nodes send this type of message all the time, without any client? */
bool play_is_beat(uint8_t type);

/* Counts a message to another node, and returns whether it is idle. reads: a client waits for one.
 */
bool play_tally_sent(struct play_tally *t, const struct message *m, bool reads);

/* A message of this type has arrived, and was not idle. */
void play_tally_arrived(struct play_tally *t, struct play_way way, uint8_t type);

#endif

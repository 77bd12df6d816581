/*
 * play_tally.h - counts messages and round trips, for live sessions and for films. play.h says what
 * the counts mean.
 */
#ifndef SYNOD_LAB_PLAY_PLAY_TALLY_H
#define SYNOD_LAB_PLAY_PLAY_TALLY_H

#include "consensus/message.h"

enum { PLAY_NODES_MAX = 7, PLAY_OPEN_MAX = 128 };

/* What a request is about, or which requests a message answers. */
struct play_topic {
    uint64_t first; /* The range holds slots, or the numbers of reads. */
    uint64_t last;
    uint32_t asker; /* It is 0 if the message is no request, or no answer. */
    uint8_t type;   /* This is the type of the request, or MSG_PAXOS_NACK for either phase. */
};

struct play_tally_node {
    uint64_t round[PLAY_NODES_MAX + 1]; /* by peer: the read round of the last heartbeat to it */
    uint64_t echo[PLAY_NODES_MAX + 1];  /* and of the last answer to one of the peer's */
};

/* All zero at first. */
struct play_tally {
    uint64_t messages;
    uint64_t idle;
    uint64_t round_trips;
    struct play_tally_node nodes[PLAY_NODES_MAX + 1];
    struct play_topic open[PLAY_OPEN_MAX]; /* The newest requests without any answer, in order. */
    uint32_t open_count;
};

/* Do nodes send this type of message all the time, without any client? */
bool play_is_beat(uint8_t type);

/* Counts a message to another node, and returns whether it is idle. reads: a client waits for one.
 */
bool play_tally_sent(struct play_tally *t, const struct message *m, bool reads);

/* If the message is a request, notes that it waits for an answer. play_tally_sent does this too. */
void play_tally_asked(struct play_tally *t, const struct message *m);

/* Returns which requests the message answers. */
struct play_topic play_answer_topic(const struct message *m);

/* A message with this play_answer_topic has arrived, and was not idle. */
void play_tally_arrived(struct play_tally *t, struct play_topic answer);

#endif

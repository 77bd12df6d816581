/* random_recorder.h - writes a run's steps onto a tape, and names the messages that it sends. */
#ifndef SYNOD_LAB_RANDOM_RANDOM_RECORDER_H
#define SYNOD_LAB_RANDOM_RANDOM_RECORDER_H

#include "lab/random/random_tape.h"

struct random_packet {
    struct message *message;
    uint32_t incarnation;     /* The sender's, when the message left. */
    struct tape_message name; /* It is only set in a run with a recorder. */
    bool delivered;           /* The player sets it in the recorder's copy. */
};

/* The caller sets `tape` and `names_only`, and leaves the rest zero. */
struct recorder {
    struct tape *tape;
    bool names_only;            /* The caller appends the steps itself, as the player does. */
    struct random_packet *sent; /* A copy of each message, oldest first. */
    uint32_t sent_count;
    uint32_t sent_capacity;
};

void recorder_release(struct recorder *r);

/* Names a message that leaves in the newest step, and keeps a copy of it. */
void recorder_sent(struct recorder *r, struct random_packet *packet);

/* The following functions do nothing if `r` is NULL. */

/* Appends an input, whose output is not carried out yet. */
void recorder_input(struct recorder *r, uint32_t node, struct tape_step step);

/* Notes that the newest step, which is a wait, has made its node a candidate. */
void recorder_timed_out(struct recorder *r);

/* Notes that the node carries out its output. */
void recorder_output(struct recorder *r, uint32_t node, enum tape_output output);

#endif

/*
 * random_tape.h - the inputs that the nodes of a random run got, in a form that can be edited.
 *
 * A tape has no faults of links: a message that no step delivers is lost, and one that two steps
 * deliver is duplicated. A step names its message and does not contain it, so no edit can make a
 * node get something that no node has sent. Only waits move a clock.
 *
 * random_recorder.h writes a tape, random_player.h plays it, random_shrink.h shortens it, and
 * random_story.h puts it into words.
 */
#ifndef SYNOD_LAB_RANDOM_RANDOM_TAPE_H
#define SYNOD_LAB_RANDOM_RANDOM_TAPE_H

#include "base/rng.h"
#include "lab/random/random_run.h"
#include "lab/small_cluster/test_engine.h"

/* These limits are so high that a story need not mention them. */
enum { TAPE_NO_LIMIT_BYTES = 1 << 20, TAPE_NO_LIMIT_SLOTS = 4096, TAPE_NO_LIMIT_INFLIGHT = 64 };

#define TAPE_UNTIL_TIMER UINT64_MAX /* The wait lasts until the node's next timer. */

enum tape_verb {
    TAPE_WAIT,     /* The node's clock advances. */
    TAPE_TIME_OUT, /* The node waits, and goes on waiting until it is a candidate. */
    TAPE_DELIVER,
    TAPE_SYNC,   /* The node's disk completes a write. */
    TAPE_LOAD,   /* The node's disk completes a read. */
    TAPE_OUTPUT, /* There is no input: the node only catches up with its output. */
    TAPE_RESTART,
    TAPE_PUT,
    TAPE_READ,
    TAPE_WITHDRAW,
    TAPE_PEER_DOWN,
    TAPE_LINK_LOST,
    TAPE_TRANSFER,
    TAPE_PULL,
    TAPE_GOSSIP,
    TAPE_RECONFIGURE,
    TAPE_SAVE_STATE,
    TAPE_TRIM,
    TAPE_FETCH_SNAPSHOT,
    TAPE_INSTALL_SNAPSHOT,
    TAPE_VERBS,
};

/* How much of its output the node carries out before the next step. */
enum tape_output {
    TAPE_OUTPUT_ALL,       /* It sends and applies, and its disk completes everything. */
    TAPE_OUTPUT_UNSYNCED,  /* It sends and applies, but its disk completes nothing. */
    TAPE_OUTPUT_UNAPPLIED, /* It only sends. */
    TAPE_OUTPUT_NONE,
};

/* Names a message among those that one node has sent to another. */
struct tape_message {
    uint32_t sent_in; /* The id of the step in which it was sent. */
    uint32_t rank;    /* How many of its type that step had sent to the receiver before. */
    uint8_t type;
};

struct tape_step {
    uint32_t id; /* The step's position when it was recorded or last played. Edits keep it. */
    enum tape_verb verb;
    enum tape_output output;
    uint32_t node;
    uint32_t peer;               /* The other node that the verb speaks of, or 0. */
    struct tape_message message; /* What TAPE_DELIVER delivers. */
    uint64_t wait_us;            /* How long a wait lasts, or TAPE_UNTIL_TIMER. */
    uint64_t waited_us;          /* How long the wait lasted when it was last played. */
    bool large;                  /* Whether TAPE_PUT has a large value. */
    uint32_t put_id;             /* The id of the step whose value TAPE_WITHDRAW withdraws. */
    struct rng rng;              /* TAPE_RESTART and TAPE_RECONFIGURE draw from this generator. */
};

struct tape_setup {
    struct test_engine model; /* As for random_world_start. */
    uint32_t nodes;
    uint32_t message_bytes; /* The limit of all nodes. With 0, each start draws its own. */
    struct rng rng;         /* The nodes' first starts draw from this generator. */
    bool demands_progress;  /* After the last step, all faults end, and R11 is checked. */
    bool own_clocks;        /* A clock has jumped in the run. Otherwise the nodes share one. */
};

/* The faults that the deliveries of a tape imply, as bits. */
enum tape_fault {
    TAPE_FAULT_GAP = 1, /* A message arrives although an earlier one of its lane has not. */
    TAPE_FAULT_REORDER = 2,
    TAPE_FAULT_DUPLICATE = 4,
};

/* All zero is an empty tape. */
struct tape {
    struct tape_setup setup;
    struct tape_step *steps;
    uint32_t count;
    uint32_t capacity;
    struct random_result result; /* What the run that wrote this tape has found. */
    bool asserted;               /* The result's violation is a failed assertion. */
    uint32_t faults;             /* The tape_fault bits of that run. Only the player sets them. */
};

void tape_release(struct tape *t);
void tape_copy(struct tape *to, const struct tape *from);

/* Appends a copy of the step, and returns that copy. It is valid until the next append. */
struct tape_step *tape_append(struct tape *t, const struct tape_step *step);

static inline bool tape_red(const struct tape *t)
{
    return t->result.violation[0] != '\0';
}

#endif

/*
 * proposer.h - the proposer of one slot, as in section 2.2 of Lamport's Paxos Made Simple.
 *
 *     IDLE --prepare--> PREPARING --a majority promises--> PREPARED
 *                                                              | propose
 *                          CHOSEN <--a majority accepts-- ACCEPTING
 *
 * A ballot is the paper's proposal number. The caller sends the requests, and passes on the answers
 * of the acceptors (acceptor.h), which may be lost, late or repeated. It may abandon a ballot or
 * prepare a higher one at any time, as it will after a refusal. Its only duty is that no ballot is
 * used twice for one slot, neither by another node nor after a restart (paxos/ballots.h).
 */
#ifndef SYNOD_CONSENSUS_ROLES_PROPOSER_H
#define SYNOD_CONSENSUS_ROLES_PROPOSER_H

#include "consensus/quorum.h"

enum proposer_phase {
    PROPOSER_IDLE,
    PROPOSER_PREPARING,
    PROPOSER_PREPARED,
    PROPOSER_ACCEPTING,
    PROPOSER_CHOSEN,
};

/* Starts as all zero. The caller may read the fields. */
struct proposer {
    enum proposer_phase phase;
    uint64_t ballot;
    /* The acceptors that have granted this phase's request, with one bit for each. */
    uint64_t agreed;
    /* The highest-numbered proposal that a promise has reported. Its value is NULL if there is
     * none. */
    struct entry highest;
    struct value *value; /* What phase 2 asks the acceptors to accept. */
};

/* An acceptor's answer to a request. */
struct proposer_answer {
    uint32_t acceptor; /* Its node id. */
    uint64_t ballot;   /* The ballot of the request. */
    /* In a promise, the proposal that the acceptor has accepted last, or NULL. */
    const struct entry *accepted;
};

/* Begins phase 1 with a ballot above the previous one. The caller sends the prepare request. */
void proposer_prepare(struct proposer *p, uint64_t ballot);

/* Counts a promise. Returns true if it completes a majority, so that a value may be proposed. */
bool proposer_on_promise(struct proposer *p, const struct membership *acceptors,
                         struct proposer_answer promise);

/* Begins phase 2, with `wanted` only if the promises leave the choice free. The caller sends the
 * accept request for p->value, to which the proposer holds a reference. */
void proposer_propose(struct proposer *p, struct value *wanted);

/* Counts an acceptance. Returns true if it completes a majority, so that p->value is chosen. */
bool proposer_on_accepted(struct proposer *p, const struct membership *acceptors,
                          struct proposer_answer accepted);

/* Gives up the ballot, and releases the values. Answers no longer count. */
void proposer_abandon(struct proposer *p);

/* Replaces `highest` if the reported proposal has a higher ballot, and returns whether it did. A
 * leader of Multi-Paxos applies this rule to each slot of its single phase 1. */
bool proposer_keep_highest(struct entry *highest, const struct entry *reported);

#endif

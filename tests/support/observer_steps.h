/*
 * observer_steps.h - an observer driven by steps in words: what nodes write, say and trace.
 *
 * Steps are separated by ';'. Each is a verb, the nodes that do it ("12": nodes 1 and 2, one after
 * the other), and words in any order:
 *
 *     3             index 3
 *     3@2           index 3 of epoch 2; a ballot is written as round.node: 3@1.2
 *     3@2=7         an entry there with value 7; 0 is the no-op, 99 one that no client submitted
 *     3@1:2         index 3 of epoch 2 of configuration 1
 *     3@2=raft1     a stop-sign: configuration 1 runs raft, node 1 leads first, the change has id 1
 *     3@2=raft1/v-vs  the same with other members, by id: voter, standby, learner, invited, or
 * none. The change has the configuration's number as its id. A member's key is its id; `V` is a
 * voter with another key epoch=2       a number by its name, see the table in observer_steps.c
 *     transfer      a note, or the type of a message
 *
 * Verbs that do one thing:
 *
 *     hand          a write: epoch and vote (hard state), cut, entries, indexes as promises;
 *                   with `sign`, its last entry begins a configuration (also for restart),
 *                   signed by node 1 or `by`;
 *                   with `snapshot`, the first word is a label, and the others are stop-signs
 *     sync          the oldest write handed out becomes durable
 *     write         both
 *     restart       a crash, and a start from what the words say
 *     lose          the disk is gone for good
 *     trim          the log up to an index is dropped
 *     answer        a client gets its answer: applied, floor, write=1
 *     read          a read that came at `time` is answered: floor
 *     input, output  a turn with several inputs begins, or ends
 *     changed       a change of configuration `from` is answered
 *     asks          an operator asks to `add`, `remove` or `promote` this node: id, force=1
 *     claims        the node's key asks to join, by the key of node `from` or without a proof
 *     believes      the node knows of the configuration of this stop-sign; maybe with another `key`
 *     removed       the node says that it is no longer needed
 *     flush         the state up to an index is written, and durable
 *     send          a message: type, to, epoch, index, last, next, commit, ctx, entries
 *     receive       a message: type, from, index, time, ctx (the sender's life)
 *     TRACE         any kind of trace event by its name: "commit 1 3" is node 1 committing index 3
 *     expect        the highest index that the observer has seen `committed`
 *
 * Verbs that do all that is right:
 *
 *     elect         Raft: term and votes of the nodes `by`, and became_leader
 *     accepts       Paxos: an entry is accepted, durable and said to the proposer
 *     duel          Paxos: a value is accepted under the ballots of rounds 1 to `last`
 *     promises      Paxos: index@ballot is promised durably and said, maybe with an entry; for
 *                   Multi-Paxos all slots from the index on
 */
#ifndef SYNOD_TESTS_SUPPORT_OBSERVER_STEPS_H
#define SYNOD_TESTS_SUPPORT_OBSERVER_STEPS_H

#include <stdint.h>

struct observer_case {
    const char *name;
    const char *engine;
    uint32_t nodes;
    const char *property; /* that the last step of `bad` violates; NULL: there is no `bad` */
    const char *good;
    const char *bad;
};

/* All nodes start from empty disks; the good steps violate nothing, the bad ones the property.
 * Fails the test otherwise. */
void observer_case_run(const struct observer_case *c);

/* Like observer_case_run, but the text of the violation also has to contain `words`. */
void observer_case_says(const struct observer_case *c, const char *words);

#endif

/*
 * cut_run.h - one set of directed cuts, tried on one engine: the trial of figure E10.
 *
 * A short script: the cluster comes up, node 1 is made the leader where there is one, clients write
 * and read through any node; the links are cut, and the clients go on; they heal, and the clients
 * go on; then every key is read, and the whole history is judged. In election time-outs: cut at
 * CUT_AT, heal at HEAL_AT, end at CUT_END.
 */
#ifndef SYNOD_LAB_COMPARE_CUT_RUN_H
#define SYNOD_LAB_COMPARE_CUT_RUN_H

#include "lab/compare/cut_space.h"
#include "lab/compare/experiment.h"

enum {
    CUT_AT = 5,
    HEAL_AT = 13,
    CUT_END = 19, /* an election that splits its votes twice is over by then */
    CUT_ELECTION_US = 100000,
    CUT_AVAILABLE_ELECTIONS = 6, /* a majority must answer a write within so many */
    CUT_LINKS_MAX = CUT_NODES_MAX * (CUT_NODES_MAX - 1),
};

struct cut_run {
    const struct engine_ops *engine; /* NULL: nothing runs, only a bound is taken: */
    bool core;                       /* is a majority fully connected? Else: is there a hub? */
    uint32_t nodes;
    struct cut_class class; /* node 1 leads */
};

/* NAN where the words before the colon do not hold. */
enum cut_measure {
    CUT_UP,          /* a write that was called while cut was answered before the heal */
    CUT_UNRECOVERED, /* after the heal nodes did not agree, or no write was answered */
    CUT_UNDECIDED,   /* the history took the checker too long */
    CUT_CORE_DOWN,   /* with a connected majority: no write was answered in time */
    CUT_CORE_FIRST,  /* the same: cut to the first answer of a write called after it */
    CUT_CORE_PART,   /* the same: a node of it answered nothing while cut */
    CUT_HUB_DOWN,    /* with a hub: no write was answered while cut */
    CUT_WONDER,      /* without a hub: a write was answered while cut */
    CUT_LEADER_UP,   /* with leaders: node 1 answered a linearizable call that was made while cut */
    CUT_OTHER_UP,    /* the share of the other nodes that did; leaderless: of all nodes */
    CUT_HEAL,        /* heal to the first answer of a write called after it */
    CUT_LEADERS,     /* leader changes while cut */
    CUT_UP_AT,       /* with so many cuts: CUT_UP; a value for each number */
    CUT_VALUES = CUT_UP_AT + CUT_LINKS_MAX + 1,
};

/* Trials of as many struct cut_run; the weight is the number of sets that the class has. */
extern const struct experiment_kind cut_kind;

#endif

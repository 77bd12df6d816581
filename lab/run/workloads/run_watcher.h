/*
 * run_watcher.h - one watcher, and what its responses must be (K5).
 *
 * A watcher is a position in the ledger: a response moves it forwards, and so says that the cells
 * in between hold nothing for it.
 *
 * On a foreign store, only events move a watcher. etcd's headers may be ahead of its events, its
 * gRPC proxy ignores progress requests, and it may leave out a previous value. With
 * `progress on`, such a store is asked for progress, and a notification moves a watcher forwards.
 */
#ifndef SYNOD_LAB_RUN_WORKLOADS_RUN_WATCHER_H
#define SYNOD_LAB_RUN_WORKLOADS_RUN_WATCHER_H

#include "lab/run/core/run_ledger.h"

enum watcher_state : uint8_t { WATCHER_FREE, WATCHER_WANTED, WATCHER_ASKED, WATCHER_CREATED };

struct run_watcher {
    enum watcher_state state;
    bool cancels;
    int64_t id;
    struct witness name; /* Its owner sets the node, the stream and the number. */
    struct bytes key, end;
    bool covers[LEDGER_KEYS_MAX];
    uint8_t deeds; /* that pass its filter */
    bool prev_kv, fragment;
    uint64_t since; /* its node had applied so much when it was asked for */
    int64_t start;  /* the revision that it has asked for last */
    /* It knows all before this cell. With revision 0, it starts where its node is. */
    struct ledger_cell next;
    /* These serve only the verdict: what has moved it last and to where, and what it takes now. */
    struct witness moved_by;
    struct ledger_cell moved_to;
    const struct Api__WatchResponse *response;
    const struct Api__Event *event;
};

/* Asks for the watcher on an open stream, from where it is now. */
void run_watcher_create(struct run *r, struct run_watcher *w, uint32_t stream,
                        bool progress_notify);

/* Checks a response that is meant for this watcher, and moves the watcher on. */
void run_watcher_take(struct run *r, struct run_watcher *w,
                      const struct Api__WatchResponse *response);

/* Returns a cell whose event the watcher has yet to get, or one of revision 0. */
struct ledger_cell run_watcher_owed(const struct run *r, const struct run_watcher *w);

/* Returns the watcher as the witness of what it gets now. */
struct witness run_watcher_witness(const struct run *r, const struct run_watcher *w,
                                   enum witness_kind kind);

/* Fails the run unless the condition holds. Returns false once the run is red. */
bool run_watcher_require(struct run *r, const struct run_watcher *w, bool holds,
                         const char *otherwise);

#endif

/*
 * run_keys.h - what a run keeps about its keys: which are still to be preloaded, and which the last
 * reads must visit.
 *
 * In a key space of up to SCENARIO_FEW_KEYS keys, each client remembers the values that it saw, and
 * one client reads every key at the end. In a larger one the clients share that memory, or they
 * would hardly ever know what a compare-and-swap must expect. They also share the last reads, which
 * visit only the keys that somebody has called.
 */
#ifndef SYNOD_LAB_RUN_RUN_KEYS_H
#define SYNOD_LAB_RUN_RUN_KEYS_H

#include "lab/run/core/run_values.h"

struct run_keys {
    bool many;              /* there are more than SCENARIO_FEW_KEYS */
    uint64_t *known;        /* see run_keys_known */
    struct run_key *called; /* with many keys: those of the history, by their number there */
    uint32_t called_count;
    uint32_t called_capacity;
    uint32_t unread;    /* the keys below this index of `called` still need their last read */
    uint32_t unclaimed; /* no client has begun to preload the registers below this number */
    uint32_t unloaded;  /* how many registers are still to be preloaded, claimed or not */
};

void run_keys_init(struct run_keys *k, const struct scenario *s);
void run_keys_release(struct run_keys *k);

/* Returns the number of the value that the client saw last in each register; 0 means absent. */
uint64_t *run_keys_known(const struct run_keys *k, uint32_t client);

/* Notes that the history knows `key` under `number`. It numbers new keys in ascending order. */
void run_keys_called(struct run_keys *k, struct run_key key, uint32_t number);

#endif

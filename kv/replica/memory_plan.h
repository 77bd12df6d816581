/*
 * memory_plan.h - adds up what a node holds, and finds the sizes at which that fits its limit.
 *
 * The state may grow up to a mark, where the alarm stops it. Caches and buffers share whatever it
 * leaves free: their defaults shrink together, down to minimums that still admit the largest
 * request. A size that the user has set never changes. docs/guide/memory.md lists what is outside
 * the sum.
 */
#ifndef SYNOD_KV_REPLICA_MEMORY_PLAN_H
#define SYNOD_KV_REPLICA_MEMORY_PLAN_H

#include "kv/disk/store.h"

enum memory_size {
    /* These cannot change while the node runs, so they are planned for a full state. */
    MEMORY_LOG_BUFFER,
    MEMORY_STATE_BUFFER,
    MEMORY_STATE_CACHE,
    MEMORY_LOG_CACHE,
    /* These follow the state. */
    MEMORY_CLIENTS,
    MEMORY_CALLS,
    MEMORY_WINDOW, /* of each flow to a peer (consensus/flow.h); it has no setting */
    MEMORY_PEER_QUEUE,
    MEMORY_VALUES,
    MEMORY_UNWRITTEN,
    MEMORY_LOG_ENTRIES,
    MEMORY_LOG_BYTES,
    MEMORY_SIZES,
};

struct memory_range {
    uint64_t min;   /* the least that the other settings allow, or 0 */
    uint64_t usual; /* the default with ample memory */
    uint64_t given; /* what the user has set, if `set` */
    bool set;
};

struct memory_request {
    uint64_t limit;         /* 0: nothing is planned */
    uint64_t request_bytes; /* limits.request_bytes_max */
    uint64_t members;
    uint64_t entries_needed; /* the log keeps this many for a lagging voter, as far as they fit */
    struct store_costs log;
    struct store_costs state;
    struct memory_range sizes[MEMORY_SIZES];
};

struct memory_plan {
    uint64_t sizes[MEMORY_SIZES];
    uint64_t results;  /* see struct budget */
    uint64_t events;   /* see struct budget */
    uint64_t forwards; /* the batches of other nodes that wait at this one */
    uint64_t unstored; /* the entries that wait for the log's disk */
    uint64_t backlog;  /* the changes that wait for the state's disk, at which applying waits */
    uint64_t total;    /* all consumers at their bounds, with the state; it may exceed the limit */
};

/* Returns how much a full node has left for the tombstones of one entry. */
uint64_t memory_plan_changes_max(uint64_t limit);

/* Returns the size of the state at which memory is full. Lowering it would make a node refuse puts
 * after an upgrade. */
uint64_t memory_plan_state_max(uint64_t limit);

/* Returns how much the state and the tombstones of one entry may take together. */
uint64_t memory_plan_state_and_changes_max(uint64_t limit);

/* Returns the largest sizes that fit beside a state of this size, or else the smallest ones. */
struct memory_plan memory_plan_make(const struct memory_request *request, uint64_t state_bytes);

/* Returns how large the value cache may be while a node restores rows of this size, and so does not
 * know the size of its state yet. */
uint64_t memory_plan_values_at_start(const struct memory_request *request, uint64_t rows_bytes);

#endif

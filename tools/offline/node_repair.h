/*
 * node_repair.h - a repair (kv/membership/repair.h) on the directories of stopped nodes.
 *
 * All functions block, and put one line into `error` when they fail.
 */
#ifndef SYNOD_TOOLS_OFFLINE_NODE_REPAIR_H
#define SYNOD_TOOLS_OFFLINE_NODE_REPAIR_H

#include "base/error.h"
#include "kv/datadir/node_dir.h"
#include "kv/membership/repair.h"

struct tls_identity;

struct node_repair {
    /* Set by the caller, who leaves the rest zero. */
    const char *dirs[NODES_MAX]; /* the heir's first */
    uint32_t count;
    uint64_t random;
    uint64_t clock_us; /* since 1970 */
    uint64_t plan;     /* the id of the plan that is to be applied, or 0 */
    uint64_t revision; /* of the heir, as far as its state or its founders' table tells */

    struct survivor survivors[NODES_MAX];
    /* A copy whose log and state are both damaged had applied up to here. For others it is 0. */
    uint64_t lost_states[NODES_MAX];
    struct node_card card; /* the heir's, as the key */
    struct tls_identity *key;
    struct logstore *salvaged; /* what is left of the heir's log, if that is damaged; else NULL */
    struct repair repair;
};

/* Reads the directories, and changes nothing. The heir needs its key and a sound state, the others
 * only a log. Of a damaged log it takes what is left. Errors: those of node_data_open;
 * ERR_MEMBER_UNKNOWN (the heir's directory is marked as removed). */
MUST_USE int node_repair_read(struct node_repair *n, struct error *error);

/* After that: whether the heir has been through the repair with this id. */
bool node_repair_done(const struct node_repair *n, uint64_t id);

/* After that: fills n->repair, and waits up to 2 s for an answer from the members' addresses.
 * Errors: those of repair_plan; ERR_LOCKED (a node of the cluster answers), ERR_IO. */
MUST_USE int node_repair_plan(struct node_repair *n, struct error *error);

/* Where node_repair_apply keeps the heir's log as it was. */
struct node_path node_repair_kept(const struct node_repair *n);

/* After that, and under node_dir_lock since before the reading: copies the heir's log, and then
 * changes it by one atomic write, or replaces it if it is damaged. Errors: ERR_NO_SPACE, ERR_IO,
 * and those of logstore_open. */
MUST_USE int node_repair_apply(const struct node_repair *n, struct error *error);

void node_repair_release(struct node_repair *n);

#endif

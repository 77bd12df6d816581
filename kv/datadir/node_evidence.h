/*
 * node_evidence.h - the old states in DIR/damaged-DATE that a node may delete to make space.
 *
 * An old state is expendable only if the cluster's present state continues it. So the node puts an
 * empty file `expendable` beside a state that it sets aside by itself, and the start that follows
 * writes its `struct evidence_owner` into that file. After a restore, a repair or another join, the
 * node no longer matches the file, and keeps the state. The replica decides when to delete.
 *
 * All functions block. If one fails, the evidence stays.
 */
#ifndef SYNOD_KV_DATADIR_NODE_EVIDENCE_H
#define SYNOD_KV_DATADIR_NODE_EVIDENCE_H

#include <stdint.h>

#include "consensus/configuration.h"

struct evidence_owner {
    struct node_key key;
    uint64_t repair; /* of the node's newest configuration */
};

/* Marks DIR/joining/old, which is about to become a damaged-DATE, unless the directory `holder`
 * has a state that does not belong to the node in DIR/members. */
void node_evidence_mark(const char *dir, const char *holder);

/* Returns the bytes of all states that are expendable for this owner, or for any if that is NULL.
 */
uint64_t node_evidence_size(const char *dir, const struct evidence_owner *owner);

/* Deletes those states, and logs it. The rest of each damaged-DATE stays. */
void node_evidence_drop(const char *dir, const struct evidence_owner *owner);

/* Whether the node has set data aside within the last hour. If its new files cannot be read either,
 * the trouble is no bad block, and healing again would only spend ids and space. */
bool node_evidence_is_recent(const char *dir, uint64_t wall_us);

#endif

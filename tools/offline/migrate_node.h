/*
 * migrate_node.h - reads the data directory of one stopped node of Synod 0.1.0. It changes no file.
 *
 * Such a directory has two LevelDB databases, log/ and state/. Their rows are those of today
 * (docs/internals/storage-format.md), except for the identity of the log:
 *
 *     crc u32 | "SYNODLOG" | version 1 u32 | cluster id u64 | node u32 | engine u8 |
 *     number of members u32 | their ids, u32 each
 *
 * All functions block. Those that can fail put one line into `error`.
 */
#ifndef SYNOD_TOOLS_OFFLINE_MIGRATE_NODE_H
#define SYNOD_TOOLS_OFFLINE_MIGRATE_NODE_H

#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"
#include "consensus/quorum.h"
#include "kv/disk/store.h"
#include "tools/offline/migrate_slot.h"
#include "kv/state/rows.h"

struct migrate_node {
    const char *dir; /* borrowed */
    uint64_t cluster;
    uint32_t id;
    uint8_t engine;
    struct membership members;

    struct row_meta meta; /* of the state; all zero if it is empty */
    uint64_t trimmed;     /* the log has no entries up to this index */
    uint64_t committed;   /* the node knew that the log is committed up to this index */
    struct log_pos last;  /* of the last entry */

    struct store *log; /* its lock keeps the node from starting */
    struct store_iter *entries;
};

/*
 * Opens the directory and checks that its log and its state fit together. Close the node after an
 * error, too.
 * Errors: ERR_NOT_FOUND (no data directory), ERR_LOCKED (the node runs), ERR_VERSION (another
 * release wrote it), ERR_CORRUPT (damaged, or marked as stale), ERR_IO.
 */
MUST_USE int migrate_node_open(struct migrate_node *node, const char *dir, struct error *error);
void migrate_node_close(struct migrate_node *node);

/* Reads one slot of the log. The caller owns the value. Ask for each index after `trimmed` once, in
 * ascending order. Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int migrate_node_read(struct migrate_node *node, uint64_t index,
                               struct migrate_copy *ret_copy, struct error *error);

/* Opens the state for reading; the caller closes it. Errors: ERR_CORRUPT, ERR_LOCKED, ERR_IO. */
MUST_USE int migrate_node_open_state(const struct migrate_node *node, struct store **ret_state,
                                     struct error *error);

/* Completes the line of an error with the advice to do without this directory. The line has the
 * cause so far, perhaps followed by a store's advice for running nodes. Returns `err`. */
int migrate_node_unusable(const struct migrate_node *node, int err, struct error *error);

/* Reports that a row of `store`, which is the node's "log" or "state", is missing or cannot be read
 * or decoded. Returns ERR_IO if that is `err`, and otherwise ERR_CORRUPT. */
int migrate_node_damaged(const struct migrate_node *node, const char *name, struct store *store,
                         int err, struct error *error);

#endif

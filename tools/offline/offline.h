/*
 * offline.h - the tools that make or judge a data directory without running a node. They block.
 */
#ifndef SYNOD_TOOLS_OFFLINE_OFFLINE_H
#define SYNOD_TOOLS_OFFLINE_OFFLINE_H

#include "base/error.h"
#include "kv/datadir/datadir.h"

struct snapshot_file;

/* The files in which a restore tells the first start who the members are. */
#define RESTORED_ALONE "alone"
#define RESTORED_MEMBERS "initial-cluster"

struct restore_plan {
    const struct snapshot_file *file; /* snapshot_file_check has passed it */
    uint64_t first_revision;          /* what this founder proposes, above the file's; 0: none */
    const char *note_name;            /* one of the two names above, or NULL */
    const char *note;                 /* the content of that file */
    bool guarded;                     /* The directory is a DIR/member, which must keep etcd out. */
};

/*
 * Makes options->path the directory of a founder of a new cluster, with the state of the plan's
 * file (docs/guide/backup.md). A directory that a crash or a failure leaves does not serve, and the
 * next call may use it. `error` gets one line. Errors: ERR_EXISTS (the directory is not empty),
 * ERR_INVALID (a store keeps nothing), ERR_LOCKED, ERR_CORRUPT (the file has changed),
 * ERR_NO_SPACE, ERR_IO.
 */
MUST_USE int offline_restore(const struct datadir_options *options,
                             const struct replica_options *replica, const struct restore_plan *plan,
                             struct error *error);

/*
 * Reads all that a start and the scrubber would read in a stopped node's directory, and changes no
 * file. `report` gets a few lines for a person.
 * Errors: ERR_CORRUPT (the report says what is wrong, and what to do). With a line in `error` and
 * no report: ERR_NOT_FOUND, ERR_LOCKED, ERR_VERSION, ERR_IO, ERR_AGAIN (a start must come first).
 */
MUST_USE int offline_check(const char *dir, struct buf *report, struct error *error);

/* Works like offline_check without the scrubber, and `report` tells all that the directory holds.
 * The node may run; then ERR_AGAIN stands for all errors but ERR_VERSION. */
MUST_USE int offline_inspect(const char *dir, struct buf *report, struct error *error);

/* Whether users are on in the data of a node, which may be running. If the data cannot be read, it
 * goes by NODE_USERS_FILE, as a start does. */
bool offline_has_users(const char *dir);

/* Appends what an open directory holds: a few lines, or `all`, for which it reads the stores.
 * Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int offline_describe(const struct datadir *dir, bool all, struct buf *report);

/* Whether a node makes a file or folder of this name in its data directory. */
bool offline_is_node_file(const char *name);

#endif

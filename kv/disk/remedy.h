/*
 * remedy.h - what can be done about a node whose data is damaged, lost or too old.
 *
 * Every message about such data ends with this advice, and no message gives another: a node that
 * comes back under its id, empty or with an older copy, has forgotten votes, promises and
 * acknowledged writes. A server knows more than a store, so it puts the very command in the place
 * of REMEDY, or heals itself (docs/guide/operations.md).
 */
#ifndef SYNOD_KV_DISK_REMEDY_H
#define SYNOD_KV_DISK_REMEDY_H

#define REMEDY_COPY "restore a copy of its data directory made after it last ran"
#define REMEDY "give the node a new id with 'synod member replace', or " REMEDY_COPY

/* For a node with a damaged log that no quorum can give a new id. */
#define REMEDY_REPAIR                                                                              \
    "stop all nodes, and run 'synod repair plan' with every data directory that is left: a "       \
    "repair keeps an intact state and what is left of a damaged log"

/* For the only voter of a cluster. */
#define REMEDY_ALONE                                                                               \
    REMEDY_COPY "; without one, " REMEDY_REPAIR "; if it refuses, restore a backup with "          \
                "'synod snapshot restore'"

/* For a node that has run out of file descriptors, which is no damage. */
#define REMEDY_OPEN_FILES "raise the open file limit (ulimit -n, or LimitNOFILE under systemd)"

/* For a node that has stopped after a failed write. */
#define REMEDY_DISK "repair the disk and start the node again"

#endif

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

#include <errno.h>
#include <stdbool.h>

#include "base/err.h"

#define REMEDY_COPY "restore a copy of its data directory made after it last ran"
#define REMEDY "give the node a new id with 'synod member replace', or " REMEDY_COPY

/* For a node with a damaged log that no quorum can give a new id. */
#define REMEDY_REPAIR                                                                              \
    "stop all nodes, and run 'synod repair plan' with every data directory that is left: a "       \
    "repair keeps an intact state and what is left of a damaged log"

/* For a state that no start and no repair accepts. */
#define REMEDY_SAVE "synod snapshot save FILE --data-dir DIR --accept-loss"
#define REMEDY_STATE "'" REMEDY_SAVE "' makes a backup from a state alone"

/* For a node that has set its state aside, and waits for that of a peer. */
#define REMEDY_NO_STATE                                                                            \
    "if no node has a state, restore a backup; to make one from a state that was set aside, give " \
    "its folder damaged-DATE to: " REMEDY_SAVE

/* For a state of which not even a backup can be made. */
#define REMEDY_DUMP "'synod dump state --data-dir DIR' prints the keys that are still readable"

/* For the only voter of a cluster. */
#define REMEDY_ALONE                                                                               \
    REMEDY_COPY "; without one, " REMEDY_REPAIR "; if it refuses, restore a backup with "          \
                "'synod snapshot restore'"

/* For a file that could not be read. The advice for damage follows it. */
#define REMEDY_UNREADABLE                                                                          \
    "the error may pass, so check the disk and start the node again, and take other steps only "   \
    "if it stays"

/* For a node that has run out of file descriptors, which is no damage. */
#define REMEDY_OPEN_FILES "raise the open file limit (ulimit -n, or LimitNOFILE under systemd)"

#define REMEDY_SPACE "free space on that file system, then start the node again"

/* After failed writes, ext4 and XFS may refuse all calls until they are mounted again. A unit that
 * restarts meanwhile would mount the volume itself, or create a store on the bare mount point. */
#define REMEDY_REMOUNT                                                                             \
    "if the file system has given up, stop the unit first, then unmount, check and mount the "     \
    "file system, or in Kubernetes delete the pod"
#define REMEDY_DISK "check the disk and the kernel log; " REMEDY_REMOUNT

/* Whether a file system that has given up fails with this errno. */
static inline bool errno_needs_remount(int number)
{
    return number == EIO || number == EROFS;
}

/* Returns the advice for a call on a file that has failed with this errno. */
static inline const char *remedy_for_file(int number)
{
    return errno_needs_remount(number) ? REMEDY_DISK : "check the permissions and the disk";
}

/* Returns the advice for a node that has stopped, because a write has failed with this error. */
static inline const char *remedy_after_write(int err)
{
    return err == ERR_NO_SPACE ? REMEDY_SPACE
                               : "repair the disk and start the node again; " REMEDY_REMOUNT;
}

#endif

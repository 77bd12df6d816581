/*
 * missing_log.h - what a node does after its log has gone missing (docs/guide/disks.md).
 *
 * A folder that is shared with a host may vanish for a moment, for example during a rename there.
 * The node refuses writes meanwhile. Once returned_log_check accepts the files, it ends its run and
 * opens them again, because it has dropped writes, and a store whose write has failed is finished.
 * A node whose flush has failed over a passing read error takes the same way.
 */
#ifndef SYNOD_KV_SERVER_DISK_MISSING_LOG_H
#define SYNOD_KV_SERVER_DISK_MISSING_LOG_H

#include "kv/datadir/returned_log.h"
#include "kv/server/server_context.h"

/* This is one look at the data directory, which a disk thread takes. */
struct log_look {
    struct returned_log log;
    bool checks; /* The loop asks for returned_log_check, if there is a log again. */

    bool log_gone;
    bool all_gone;
    bool unlinked; /* The files have been deleted for certain. */
    bool checked;
    int err; /* This and the next two are the result of the check. */
    struct error error;
    uint64_t took_us;
};

struct missing_log {
    uint64_t since_us;     /* The log went missing at this time. 0: it has not. */
    bool unlinked;         /* It has been deleted for certain, so waiting is of no use. */
    uint64_t check_due_us; /* The next check begins no earlier. */
    uint32_t refusal;      /* This is a hash of the refusal that was logged last. */
    bool returned;         /* The run ends, so that the next one can open the log again. */
};

/* Runs on the thread that replaces the state database. */
void log_look_run(struct log_look *look);

/* Notes that the log is missing, unless that is known. */
void missing_log_begin(struct missing_log *m, uint64_t now_us);

/* Whether the next look may check files that have come back. */
bool missing_log_check_due(const struct missing_log *m, uint64_t now_us);

/* Whether the log may still come back, so that the node should neither heal nor exit yet. */
bool missing_log_awaited(const struct missing_log *m, uint64_t now_us);

/* Takes the result of a look. It ends the run if the log is back, or if a node of a local cluster
 * has lost its directory. */
void missing_log_looked(struct missing_log *m, struct server_context *context,
                        const struct log_look *look);

#endif

/*
 * damage_report.h - looks for lost files, passes all findings to the replica, and words them for
 * people (docs/internals/disk-trouble.md).
 */
#ifndef SYNOD_KV_SERVER_DISK_DAMAGE_REPORT_H
#define SYNOD_KV_SERVER_DISK_DAMAGE_REPORT_H

#include "kv/datadir/returned_log.h"
#include "kv/server/server_context.h"

/* What store_check_files says of the log and of the state. */
struct files_check {
    bool log_missing; /* The log is left alone, because its files may be on their way back. */
    int err[2];
    struct error error[2];
};

/* This is one look at the data directory, which a disk thread takes. */
struct log_look {
    struct returned_log log;
    bool checks; /* The loop asks for returned_log_check, if there is a log again. */
    struct files_check files;
    bool log_gone;
    bool all_gone;
    bool unlinked; /* The files have been deleted for certain. */
    bool checked;
    int err; /* This and the next two are the result of the check. */
    struct error error;
    uint64_t took_us;
};

struct damage_cause {
    char text[REASON_SIZE]; /* It is empty while the store has no trouble. */
    int number;             /* The trouble rests on this errno, unless it is 0. */
};

struct damage_report {
    struct server_context *context;
    struct damage_cause log;
    struct damage_cause state;
    uint64_t check_due_us; /* The next returned_log_check begins no earlier. */
    uint32_t refusal;      /* This is a hash of the refusal that was logged last. */
    bool returned;         /* The run ends, so that the next one can open the log again. */
};

/* Both save what they can of a lost file, and run on the thread that replaces the state. */
void files_check_run(struct files_check *check, const struct node_data *data);
void log_look_run(struct log_look *look);

/* Reports a finding, as FOUND_ERRNO if `number` is an errno. `cause` is empty for good news. */
void damage_report_found(struct damage_report *d, struct disk_finding finding, const char *cause,
                         int number);
void damage_report_log_gone(struct damage_report *d, bool for_good);
/* Ends the run if the files are back, or if a node of a local cluster has lost its directory. */
void damage_report_looked(struct damage_report *d, const struct log_look *look);

/* Returns the cause of the log's trouble, or else that of the state's. */
const struct damage_cause *damage_report_cause(const struct damage_report *d);
/* Ends this run with that cause, so that the node can heal. */
void damage_report_fail(const struct damage_report *d);

#endif

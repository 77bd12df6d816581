/*
 * server_alarm.c - what the log says about space, alarms and a disk that hangs.
 */
#include <inttypes.h>

#include "base/diag.h"
#include "kv/server/server_internal.h"

enum { MB = 1000 * 1000, CALM_PERCENT = 70 };

/* Whether to warn now: once, until the figure has clearly fallen. */
static bool warning_due(bool *warned, uint64_t percent)
{
    bool before = *warned;
    *warned = percent >= (before ? CALM_PERCENT : SPACE_WARNING_PERCENT);
    return *warned && !before;
}

static void log_alarm(const struct alarm *a)
{
    const char *why = (a->causes & ALARM_BY_DISK) != 0 ? "has only its reserve left on the disk"
                                                       : "has reached limits.quota_bytes";
    if ((a->causes & ALARM_BY_MEMBER) != 0) {
        DIAG_WARN("alarm NOSPACE: node %" PRIu64 " %s; the cluster refuses puts until there is "
                  "room; 'synod alarm list' says what to do",
                  a->member, why);
    } else if (a->type == ALARM_NOSPACE || a->type == ALARM_CORRUPT) {
        DIAG_WARN("alarm %s: a client has raised it; the cluster refuses %s until 'synod alarm "
                  "disarm'",
                  a->type == ALARM_NOSPACE ? "NOSPACE" : "CORRUPT",
                  a->type == ALARM_NOSPACE ? "puts" : "writes");
    }
}

static void log_hang(struct server *s, const struct disk_status *disk)
{
    if (disk->hangs != NULL && !s->alarm.hangs) {
        DIAG_WARN("the disk of the %s in %s hangs: a job has waited for more than "
                  "timing.disk_stuck_ms; if another voter has a better disk, this node does not "
                  "lead; check the disk and the kernel log",
                  disk->hangs, s->dir.path);
    } else if (disk->hangs == NULL && s->alarm.hangs) {
        DIAG_INFO("the disk answers again");
    }
    s->alarm.hangs = disk->hangs != NULL;
}

/* Returns the first thing to try when the data directory's disk is short of space. */
static const char *space_advice(const struct server *s)
{
    return node_dir_count(s->dir.path, "damaged-") > 0
               ? "delete its damaged-*, or free other space there"
               : "free space there";
}

static void log_catching_up(struct server *s, const struct space_status *space)
{
    const char *dir = s->dir.path;
    if (space->states_dropped != s->alarm.states_dropped) {
        DIAG_WARN("the disk of %s cannot hold a snapshot beside the old state, so this node has "
                  "dropped that state; a quorum of other voters holds a newer one",
                  dir);
    }
    if (space->snapshot_wait != s->alarm.snapshot_wait &&
        space->snapshot_wait != SNAPSHOT_WAIT_NONE) {
        DIAG_WARN("this node waits for a snapshot, for which the disk of %s lacks %" PRIu64
                  " MB; %s%s",
                  dir, (space->snapshot_missing + MB - 1) / MB,
                  space->snapshot_wait == SNAPSHOT_WAIT_QUORUM
                      ? "it drops its old state only while a quorum of other voters holds one that "
                        "is at least as new: start those voters, or "
                      : "",
                  space_advice(s));
    }
    if (space->declines_vote && !s->alarm.declines_vote) {
        DIAG_WARN("this node stays an observer while the disk of %s%s has less than its reserve of "
                  "%" PRIu64 " MB free, because a voter would stop the cluster's puts; %s",
                  dir, space->of_log_disk ? "/log" : "", space->disk_reserve / MB,
                  space->of_log_disk ? "free space there" : space_advice(s));
    }
    s->alarm.states_dropped = space->states_dropped;
    s->alarm.snapshot_wait = (uint8_t) space->snapshot_wait;
    s->alarm.declines_vote = space->declines_vote;
}

void server_alarm_note(struct server *s, const struct replica_status *status)
{
    const struct space_status *space = &status->space;
    log_hang(s, &status->disk);
    log_catching_up(s, space);
    if (warning_due(&s->alarm.quota_warned, space->quota_percent)) {
        DIAG_WARN("keys and history take %" PRIu64 " %% of limits.quota_bytes; at 100 %% the "
                  "cluster refuses puts; drop old revisions with 'synod compact REV', or raise "
                  "the quota",
                  space->quota_percent);
    }
    if (warning_due(&s->alarm.disk_warned, space->disk_percent)) {
        bool log = space->of_log_disk;
        DIAG_WARN("the disk of %s%s is filling up: %" PRIu64 " MB are free, and below %" PRIu64
                  " MB the cluster refuses puts; %s, or %s",
                  s->dir.path, log ? "/log" : "", space->disk_free / MB, space->disk_reserve / MB,
                  log ? "free space there" : space_advice(s),
                  log ? "lower limits.log_keep_bytes and restart this node"
                      : "drop old revisions with 'synod compact REV'");
    }
    for (uint32_t i = s->alarm.count; i < status->alarms_count; i++) { /* new ones stand last */
        log_alarm(&status->alarms[i]);
    }
    if (s->alarm.count > 0 && status->alarms_count == 0) {
        DIAG_INFO("no alarm stands any more");
    }
    s->alarm.count = status->alarms_count;
}

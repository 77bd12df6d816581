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
                  disk->hangs, s->options->data_dir);
    } else if (disk->hangs == NULL && s->alarm.hangs) {
        DIAG_INFO("the disk answers again");
    }
    s->alarm.hangs = disk->hangs != NULL;
}

void server_alarm_note(struct server *s, const struct replica_status *status)
{
    const struct space_status *space = &status->space;
    log_hang(s, &status->disk);
    if (warning_due(&s->alarm.quota_warned, space->quota_percent)) {
        DIAG_WARN("keys and history take %" PRIu64 " %% of limits.quota_bytes; at 100 %% the "
                  "cluster refuses puts; drop old revisions with 'synod compact REV', or raise "
                  "the quota",
                  space->quota_percent);
    }
    if (warning_due(&s->alarm.disk_warned, space->disk_percent)) {
        DIAG_WARN("the disk of %s is filling up: %" PRIu64 " MB are free, and below %" PRIu64
                  " MB the cluster refuses puts; free space there, or drop old revisions with "
                  "'synod compact REV'",
                  s->options->data_dir, space->disk_free / MB, space->disk_reserve / MB);
    }
    for (uint32_t i = s->alarm.count; i < status->alarms_count; i++) { /* new ones stand last */
        log_alarm(&status->alarms[i]);
    }
    if (s->alarm.count > 0 && status->alarms_count == 0) {
        DIAG_INFO("no alarm stands any more");
    }
    s->alarm.count = status->alarms_count;
}

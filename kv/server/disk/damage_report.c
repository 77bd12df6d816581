/* damage_report.c - see damage_report.h. */
#include "kv/server/disk/damage_report.h"

#include <stdio.h>

#include "base/diag.h"
#include "base/durable.h"
#include "base/hash/crc32c.h"
#include "kv/disk/remedy.h"
#include "kv/disk/store_guard.h"
#include "kv/disk/store_kind.h"
#include "proto/refusal.h"

void files_check_run(struct files_check *check, const struct node_data *data)
{
    check->err[0] = check->log_missing ? OK : logstore_check_files(data->log, &check->error[0]);
    check->err[1] = store_check_files(data->state, &check->error[1]);
}

void log_look_run(struct log_look *look)
{
    files_check_run(&look->files, look->log.data);
    look->log_gone = deletion_watch_log_gone(look->log.watch);
    look->all_gone = deletion_watch_all_gone(look->log.watch);
    look->unlinked = deletion_watch_unlinked(look->log.watch);
    if (look->checks && store_found_at(node_dir_path(look->log.dir, "log").text) != NULL) {
        const uint64_t began_us = server_now_us();
        look->checked = true;
        look->err = returned_log_check(&look->log, &look->error);
        look->took_us = server_now_us() - began_us;
    }
}

void damage_report_found(struct damage_report *d, struct disk_finding finding, const char *cause,
                         int number)
{
    finding.what = number != 0 ? FOUND_ERRNO : finding.what;
    server_wake(d->context);
    if (!replica_disk_found(d->context->replica, finding)) {
        return;
    }
    const bool log = finding.store == DAMAGE_LOG;
    struct damage_cause *known = log ? &d->log : &d->state;
    const char *finder = finding.scrub_us != 0 ? "the scrubber" : "this node";
    const bool was_unreadable = errno_is_medium(known->number);
    const bool is_new = known->text[0] == '\0' || (was_unreadable && number == 0);
    if (log && finding.what == FOUND_BROKEN) {
        DIAG_ERROR("%s/log was deleted or moved, so this node neither votes nor acknowledges "
                   "writes until the same files are back; unless the other nodes are sound, do not "
                   "restart it, and try to take a backup: synod snapshot save FILE --endpoints "
                   "THIS_NODE; if that fails, save the output of: synod get --prefix '' "
                   "--consistency s -w json --endpoints THIS_NODE",
                   d->context->dir->path);
    } else if (errno_is_medium(number) && is_new) {
        DIAG_ERROR("%s cannot read a file: %s; this node tries again, and heals only if the error "
                   "lasts while the others are sound; " REMEDY_DISK,
                   finder, cause);
    } else if (cause[0] == '\0' && was_unreadable) {
        DIAG_INFO("the %s can be read again", log ? "log" : "state");
    } else if (cause[0] != '\0' && is_new) {
        DIAG_ERROR("%s has found damage: %s; this node keeps serving until the others "
                   "can do without its data; if 'synod status' keeps showing it, do not restart "
                   "this node, and take a backup at a node whose state is intact, or else try this "
                   "one: synod snapshot save FILE --endpoints THAT_NODE",
                   finder, cause);
    } else if (cause[0] == '\0' && known->text[0] != '\0') {
        DIAG_INFO("the damaged file is no longer in use");
    }
    known->number = number;
    (void) snprintf(known->text, REASON_SIZE, "%s%.*s",
                    log && cause[0] != '\0' ? REFUSAL_LOG_DAMAGED : "",
                    (int) (REASON_SIZE - sizeof REFUSAL_LOG_DAMAGED), cause);
}

void damage_report_log_gone(struct damage_report *d, bool for_good)
{
    const struct disk_finding finding = {DAMAGE_LOG, FOUND_BROKEN, .for_good = for_good};
    struct error error = {0};
    error_add(&error, ERR_CORRUPT, "%s/log was deleted", d->context->dir->path);
    damage_report_found(d, finding, error.cause, 0);
}

static void refuse(struct damage_report *d, const struct log_look *look, bool was_gone)
{
    enum { PAUSE_FACTOR = 4 }; /* Checks leave most of their thread's time to backups. */
    const struct bytes cause = bytes_str(look->error.cause);
    const uint32_t refusal = crc32c(0, cause.data, cause.size);
    if (refusal != d->refusal) {
        DIAG_WARN("%s%s again, but this node keeps refusing writes: %s; do not restart "
                  "it before you have a backup, because a start may take an old copy for its data",
                  look->log.dir, was_gone ? "/log is there" : " can be read", look->error.cause);
    }
    d->refusal = refusal;
    d->check_due_us = server_now_us() + PAUSE_FACTOR * look->took_us;
}

void damage_report_looked(struct damage_report *d, const struct log_look *look)
{
    struct server_context *context = d->context;
    const struct damage_status *damage = replica_damage(context->replica);
    const char *dir = look->log.dir;
    if (look->log_gone && context->error.code == OK) {
        damage_report_log_gone(d, look->unlinked);
    }
    const bool was_gone = damage_log_is_gone(damage);
    const bool awaited = was_gone && server_now_us() < damage->log.wait_until_us;
    /* `synod cluster down` finds a node by its directory, so nothing could stop one without it. */
    if (look->all_gone && context->options->local_cluster != NULL && !awaited) {
        server_fail(context, ERR_IO, "data directory %s was deleted", dir);
    } else if (look->checked && look->err != OK) {
        refuse(d, look, was_gone);
    } else if (look->checked && context->error.code == OK) {
        DIAG_INFO("%s%s is back with all of its writes, so this node opens it again", dir,
                  was_gone ? "/log" : "");
        server_fail(context, ERR_CLOSED, "%s is back", dir);
        d->returned = true;
    }
    for (size_t i = 0; i < ARRAY_SIZE(look->files.err); i++) {
        const bool lost = look->files.err[i] == ERR_CORRUPT;
        const struct disk_finding finding = {.store = i == 0 ? DAMAGE_LOG : DAMAGE_STATE,
                                             .what = lost ? FOUND_FILE_LOST : FOUND_ALL_FILES};
        if (lost || look->files.err[i] == OK) {
            damage_report_found(d, finding, lost ? look->files.error[i].cause : "", 0);
        }
    }
}

const struct damage_cause *damage_report_cause(const struct damage_report *d)
{
    return d->log.text[0] != '\0' ? &d->log : &d->state;
}

void damage_report_fail(const struct damage_report *d)
{
    const struct damage_cause *cause = damage_report_cause(d);
    const bool log = cause == &d->log;
    store_advise(server_fail(d->context, log ? ERR_CORRUPT : ERR_STATE_DAMAGED, "%s", cause->text),
                 cause->number, log ? REMEDY : NULL);
}

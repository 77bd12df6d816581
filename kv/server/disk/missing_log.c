/*
 * missing_log.c - see missing_log.h.
 */
#include "kv/server/disk/missing_log.h"

#include "base/diag.h"
#include "base/hash/crc32c.h"
#include "kv/disk/store_kind.h"

enum {
    AWAIT_US = 30 * 1000 * 1000,
    CHECK_PAUSE_FACTOR = 4, /* Checks leave most of their thread's time to backups. */
};

void log_look_run(struct log_look *look)
{
    const struct deletion_watch *watch = look->log.watch;
    look->log_gone = deletion_watch_log_gone(watch);
    look->all_gone = deletion_watch_all_gone(watch);
    look->unlinked = deletion_watch_unlinked(watch);
    if (look->checks && store_found_at(node_dir_path(look->log.dir, "log").text) != NULL) {
        const uint64_t began_us = server_now_us();
        look->checked = true;
        look->err = returned_log_check(&look->log, &look->error);
        look->took_us = server_now_us() - began_us;
    }
}

void missing_log_begin(struct missing_log *m, uint64_t now_us)
{
    if (m->since_us == 0) {
        m->since_us = now_us;
    }
}

bool missing_log_check_due(const struct missing_log *m, uint64_t now_us)
{
    return now_us >= m->check_due_us;
}

bool missing_log_awaited(const struct missing_log *m, uint64_t now_us)
{
    return m->since_us != 0 && !m->unlinked && now_us < m->since_us + AWAIT_US;
}

static void refuse(struct missing_log *m, const struct log_look *look)
{
    const struct bytes cause = bytes_str(look->error.cause);
    const uint32_t refusal = crc32c(0, cause.data, cause.size);
    if (refusal != m->refusal) {
        DIAG_WARN("%s%s again, but this node keeps refusing writes: %s; do not restart "
                  "it before you have a backup, because a start may take an old copy for its data",
                  look->log.dir, m->since_us != 0 ? "/log is there" : " can be read",
                  look->error.cause);
    }
    m->refusal = refusal;
    m->check_due_us = server_now_us() + CHECK_PAUSE_FACTOR * look->took_us;
}

void missing_log_looked(struct missing_log *m, struct server_context *context,
                        const struct log_look *look)
{
    const char *dir = look->log.dir;
    m->unlinked = look->unlinked;
    if (look->log_gone) {
        missing_log_begin(m, server_now_us());
    }
    /* `synod cluster down` finds a node by its directory, so nothing could stop one without it. */
    if (look->all_gone && context->options->local_cluster != NULL &&
        !missing_log_awaited(m, server_now_us())) {
        server_fail(context, ERR_IO, "data directory %s was deleted", dir);
    } else if (look->checked && look->err != OK) {
        refuse(m, look);
    } else if (look->checked && context->error.code == OK) {
        DIAG_INFO("%s%s is back with all of its writes, so this node opens it again", dir,
                  m->since_us != 0 ? "/log" : "");
        server_fail(context, ERR_CLOSED, "%s is back", dir);
        m->returned = true;
    }
}

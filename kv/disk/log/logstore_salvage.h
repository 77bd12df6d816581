/*
 * logstore_salvage.h - what is left of a damaged log, for a repair (docs/guide/repair.md).
 *
 * The rows that can still be read become a log in memory. Any write of the original may be missing
 * from it, so an entry may be missing or be one that was replaced later, and votes and promises may
 * be old. No node may serve from it until a repair has made that node the whole cluster.
 *
 * All functions block, and put one line into `error` when they fail.
 */
#ifndef SYNOD_KV_DISK_LOG_LOGSTORE_SALVAGE_H
#define SYNOD_KV_DISK_LOG_LOGSTORE_SALVAGE_H

#include "base/error.h"
#include "kv/disk/log/logstore.h"

struct logstore_salvage_options {
    /* Logs of other members. They supply the rows that all members have in common, if the damaged
     * log has lost them: the table of the initial members, the stop-signs, and the first engine. */
    const char *const *donors;
    uint32_t donors_count;
    const struct identity *identity; /* without the engine, in case its row is lost; may be NULL */
};

/* Reads the log at `path` and changes no file. logstore_recover allows holes in the result, which
 * the caller closes. Errors: ERR_CORRUPT (a row is lost that no log can do without), and those of
 * logstore_open. */
MUST_USE int logstore_salvage(const char *path, const struct logstore_salvage_options *options,
                              struct logstore **ret_log, struct error *error);

/* Takes from the donors what the log has lost, including later stop-signs up to the index that its
 * node's state has applied. Errors: those of store_write. */
MUST_USE int logstore_salvage_borrow(struct logstore *log,
                                     const struct logstore_salvage_options *options,
                                     uint64_t applied);

/* Trims a salvaged log up to the index that its node's state has applied, which may be after its
 * last entry. Errors: those of logstore_recover. */
MUST_USE int logstore_salvage_trim(struct logstore *log, uint64_t applied, struct error *error);

/* Creates a log of the kind `rows` at `path`, with the contents of a salvaged one. After a crash it
 * is complete or not there. Errors: those of store_open. */
MUST_USE int logstore_salvage_save(struct logstore *log, const struct store_ops *rows,
                                   const char *path, struct error *error);

#endif

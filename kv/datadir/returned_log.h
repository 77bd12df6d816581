/*
 * returned_log.h - decides whether a node whose log was missing may close its files and open them
 * again (docs/internals/disk-trouble.md).
 *
 * Until it closes them, the node may hold the last good copy of its data. A start cannot recognize
 * an old copy of a whole directory, so the running node has to, and any doubt counts as a no.
 */
#ifndef SYNOD_KV_DATADIR_RETURNED_LOG_H
#define SYNOD_KV_DATADIR_RETURNED_LOG_H

#include "kv/datadir/deletion_watch.h"
#include "kv/datadir/node_data.h"

struct returned_log {
    const char *dir;
    const struct deletion_watch *watch;
    const struct node_data *data; /* These are the open stores. Nothing may be writing the log. */
    uint64_t written;             /* The log has made this many writes durable. */
};

/*
 * Succeeds if the files in `dir` are the ones that this process holds open, the log has all of its
 * writes, and the state and the key fit it. It reads the whole log, and changes no file. Call it on
 * the thread that replaces the state database.
 * Errors: ERR_MISMATCH (other files), ERR_STALE (older contents), and those of opening a store.
 * `error` gets the cause.
 */
MUST_USE int returned_log_check(const struct returned_log *r, struct error *error);

#endif

/*
 * replay.h - applies entries of the log to a snapshot, with the state machine of a node.
 *
 * To stop at a revision, it must see the command that leaves that revision. So from the moment at
 * which the revision is reached, it saves the rows before each command. If the command raises the
 * revision, its rows are never saved. For this, each command counts as an entry of its own; no rule
 * of the state depends on the index.
 *
 * It needs the memory of a node's index of keys. Blocking. Thread: the caller's. Each function may
 * fail with the errors of record_file.h, and puts one line into `error`.
 */
#ifndef SYNOD_TOOLS_OFFLINE_ARCHIVE_REPLAY_H
#define SYNOD_TOOLS_OFFLINE_ARCHIVE_REPLAY_H

#include "tools/offline/archive/record_file.h"
#include "kv/state/rows.h"
#include "kv/state/state.h"

struct replay {
    struct state *state; /* it is one command ahead of the saved rows if `passed` */
    struct record_file *records;
    struct store *others; /* all saved rows but the records, in memory */
    int64_t target;       /* the revision to stop at, or 0 */
    bool passed;          /* a command has raised the revision above the target */

    /* What the saved rows reflect. */
    struct row_meta meta;
    uint64_t keys;
    uint64_t format; /* the format of the cluster */
};

struct replay_options {
    const char *temporary_dir; /* borrowed for the replay's life */
    uint64_t first_revision;   /* of the cluster, or 0 */
    int64_t target;
};

/* Reads the whole file. Release the replay after an error, too.
 * More errors: ERR_CORRUPT, ERR_VERSION. */
MUST_USE int replay_begin(struct replay *r, const struct snapshot_file *base,
                          const struct replay_options *options, struct error *error);
void replay_release(struct replay *r);

/* Applies the next entry, or stops in it and sets `passed`. More errors: ERR_CORRUPT, ERR_VERSION.
 */
MUST_USE int replay_apply(struct replay *r, const struct value *value, struct error *error);

/* Saves the rest. Only reads may follow. */
MUST_USE int replay_end(struct replay *r, struct error *error);

/* Equal for two replays only if a restore makes the same state of them. */
uint64_t replay_fingerprint(const struct replay *r);

/* Calls fn for each saved row, in key order. More errors: those of fn. */
MUST_USE int replay_rows(struct replay *r, snapshot_row_fn *fn, void *ctx, struct error *error);

#endif

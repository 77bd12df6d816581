/*
 * survivor_files.h - what the directory of a stopped node proves about its state and its log.
 *
 * A log that has lost its end looks like one after a crash. Only the file `written`, or the node's
 * own state, can show the loss. A state that is marked as another node's proves nothing.
 *
 * All functions block, and change no file.
 */
#ifndef SYNOD_TOOLS_OFFLINE_SURVIVOR_FILES_H
#define SYNOD_TOOLS_OFFLINE_SURVIVOR_FILES_H

#include "kv/datadir/node_dir.h"
#include "kv/disk/log/logstore.h"

struct survivor_state {
    struct node_path path;
    bool switched;    /* The log has lost the write that put this state in the place of another. */
    uint64_t applied; /* This is 0 if the state cannot be opened, or is another node's. */
};

/* Finds the state that belongs to `log`, which is the directory's log or what is left of it. */
struct survivor_state survivor_state_find(const char *dir, struct logstore *log);

/* Adds to the advice how far the states in `dir` and in its damaged-DATE folders reach. */
void survivor_tell_states(const char *dir, struct error *error);

/* Whether a repair must salvage the log, because a start or the scrubber would find damage in it,
 * or because it may lack entries that the node's own state has applied. */
bool survivor_log_is_damaged(const char *dir);

#endif

/*
 * base_keeper.h - adds bases to an archive when they are due, and prunes it.
 *
 * The slow work runs in a child process, so the log is followed meanwhile: `synod snapshot save`
 * makes a base, and `synod snapshot status` checks one before older files are deleted in its
 * favour. Loop thread only.
 */
#ifndef SYNOD_KV_CLI_ARCHIVE_BASE_KEEPER_H
#define SYNOD_KV_CLI_ARCHIVE_BASE_KEEPER_H

#include "kv/cli/archive/log_follower.h"

enum keeper_stage {
    KEEPER_IDLE,
    KEEPER_SAVING,
    KEEPER_SAVED, /* the file waits until the log has reached it */
    KEEPER_CHECKING,
};

struct base_keeper {
    struct cli *cli;
    const struct log_follower *follower;
    struct archive_writer *writer;
    uint64_t every_ms; /* between two bases */
    uint64_t keep_ms;  /* 0: nothing is pruned */

    enum keeper_stage stage;
    struct uv_process_s *child; /* NULL unless one runs */
    struct node_path file;      /* that the child saves or checks */
    uint64_t began_ms;
    uint64_t saved_ms;
    uint64_t save_at_ms; /* no base begins before this time */
    uint64_t pause_ms;   /* after the last failure; it doubles */
    uint64_t prune_at_ms;
    struct base_name checked; /* the base of the last check */
    bool damaged;             /* that check has failed */
    uint64_t failures;        /* since the start */
};

/* Set the first five fields, and zero the rest. Call it every few milliseconds. */
void base_keeper_tick(struct base_keeper *k);

/* Ends the child. The loop must run on until that is done. */
void base_keeper_stop(struct base_keeper *k);

#endif

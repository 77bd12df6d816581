/*
 * base_keeper.h - keeps an archive restorable: it verifies it, adds bases and prunes it.
 *
 * The slow work runs in one child process at a time, so the log is followed meanwhile. `synod
 * archive check` proves the newest state, `synod snapshot save` makes a base, and `synod snapshot
 * status` checks one before older files are deleted in its favor.
 *
 * Pruning needs a newer base, for which a full disk has no room. So once all of such an archive has
 * expired, the keeper stages a base in the temporary directory, and starts over with it.
 *
 * Loop thread only.
 */
#ifndef SYNOD_TOOLS_CLI_ARCHIVE_BASE_KEEPER_H
#define SYNOD_TOOLS_CLI_ARCHIVE_BASE_KEEPER_H

#include "tools/cli/archive/log_follower.h"
#include "tools/offline/archive/retention.h"

enum keeper_stage {
    KEEPER_IDLE,
    KEEPER_SAVING,
    KEEPER_SAVED,    /* the file waits until the log has reached it */
    KEEPER_CHECKING, /* the child checks the base that a pruning would keep */
    KEEPER_PROVING,
};

struct base_keeper {
    struct cli *cli;
    const struct log_follower *follower;
    struct archive_writer *writer;
    struct retention retention;

    enum keeper_stage stage;
    struct uv_process_s *child; /* NULL unless one runs */
    struct node_path file;      /* that the child saves or checks */
    uint64_t began_ms;
    uint64_t saved_ms;
    uint64_t save_at_ms; /* no base begins before this time */
    uint64_t pause_ms;   /* after the last failure; it doubles */
    uint64_t prune_at_ms;
    struct base_name checked; /* the base of the last check */
    bool check_failed;
    uint64_t failures; /* since the start */

    /* The proof of the newest state. If it has reached no verdict, both flags are false. */
    bool verified;
    bool damaged;
    bool replay_skipped;  /* The last proof had no room for a replay. */
    bool clears_base;     /* The last proof began when the next base was already due. */
    uint64_t resumptions; /* the follower's count when the last proof began */
    uint64_t prove_at_ms;
    uint64_t look_at_ms;      /* when to look whether the newest base still exists */
    uint64_t repair_pause_ms; /* It doubles with each new base that does not cure the damage. */

    /* A full disk. */
    uint64_t advanced_ms; /* when the archive last gained a moment that it can restore */
    uint64_t advanced_last;
    bool staging; /* The last download went to the temporary directory. */
    struct staged_base staged;
    uint64_t gaps; /* how often it has started over */
};

/* Set the first three fields and the periods of `retention`, and zero the rest. */
void base_keeper_start(struct base_keeper *k);

static inline bool base_keeper_restorable(const struct base_keeper *k)
{
    return k->writer->base_follows && k->verified;
}

/* Call it every few milliseconds. */
void base_keeper_tick(struct base_keeper *k);

/* Ends the child. The loop must run on until that is done. */
void base_keeper_stop(struct base_keeper *k);

#endif

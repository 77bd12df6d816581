/*
 * log_follower.h - copies a cluster's committed entries into an archive.
 *
 * Ten times a second it asks one node for all that follows the archive's last entry. The answer is
 * linearizable, so once it is on the disk, the archive has every write that was acknowledged before
 * the question. After any failure it asks the next node, and it draws conclusions only when a whole
 * round of nodes has failed. Loop thread only.
 */
#ifndef SYNOD_TOOLS_CLI_ARCHIVE_LOG_FOLLOWER_H
#define SYNOD_TOOLS_CLI_ARCHIVE_LOG_FOLLOWER_H

#include "tools/cli/archive/node_ring.h"
#include "tools/offline/archive/archive_writer.h"

/* One question and its answer. */
struct log_poll {
    uint64_t call; /* 0: none is in flight */
    uint64_t asked_ms;
    uint64_t heard_ms; /* the last sign of life from the node */
    uint64_t first;    /* the first entry that it has asked for */
    bool overlaps;     /* the next entry to arrive is the archive's last one, for a comparison */
    bool positioned;   /* the first message has come, with the rest of this group */
    uint64_t index;
    int64_t revision;
    uint64_t state_hash;
    uint32_t configuration;
    uint32_t member;
    uint32_t members;
    struct buf run; /* what has come of the current run of entries */
};

/* What the failures since the last success or the last whole round have shown. */
struct poll_round {
    uint32_t failures;
    uint32_t refusals; /* those among them that no retry will change */
    bool trimmed;      /* a node no longer has the next entry */
    bool unreadable;   /* A node has the next entry in its log, but has failed to send it. */
    bool foreign;      /* a node that the user has named has another history */
};

/* The members of one configuration that have trimmed one entry, or found wrong bytes in it. They
 * count by id, because an endpoint may lead to any member, and a member may have no endpoint. */
struct lost_entry {
    uint64_t index;
    uint32_t configuration;
    uint32_t members[NODES_MAX];
    uint32_t count;
};

struct log_follower {
    struct cli *cli;
    struct node_ring *ring;
    struct archive_writer *writer;
    uint64_t segment_ms; /* a segment is finished this long after its first entry */

    struct log_poll poll;
    struct poll_round round;
    struct lost_entry lost;
    uint64_t due_ms;      /* of the next question */
    uint64_t patience_ms; /* with a node that is silent */
    bool compared;        /* since the last failure, a node had the archive's last entry */
    bool may_skip;        /* no node has the next entry, so the archive gets a gap */
    bool following;       /* the last question has succeeded */
    uint64_t finish_ms;   /* when the segment is due to be finished, or 0 */
    uint64_t warned_ms;
    int exit_code; /* not CLI_OK: it has given up, and cli_fail_error says why */
    bool foreign;  /* it has given up because the cluster has proven to have another history */

    struct archive_history history; /* as the last node that was accepted has reported it */
    uint64_t accepted_ms; /* when the last question was asked whose answer was fit to be written */
    uint64_t resumptions; /* how often it has gone on after a start, a failure or a pause */
    bool disk_full;       /* a write has failed for lack of space since the last success */

    uint64_t current_ms; /* the archive has all that was acknowledged before; 0: not yet */
    int64_t revision;    /* of the cluster at that time */
    uint64_t gaps;       /* this and the next two count since the start */
    uint64_t failures;
    uint64_t bytes;
};

/* Set the first four fields, and zero the rest. */
void log_follower_init(struct log_follower *f);
/* Ends the question in flight. */
void log_follower_release(struct log_follower *f);

/* Asks if that is due, and gives up on a silent node. Call it every few milliseconds. */
void log_follower_tick(struct log_follower *f);

#endif

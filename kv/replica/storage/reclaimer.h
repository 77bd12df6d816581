/*
 * reclaimer.h - makes space for a new state if the disk or the memory cannot hold two of them
 * (docs/internals/state-transfer.md).
 *
 * A node has two kinds of old state: the one that a snapshot is about to replace, and the evidence,
 * which it has set aside when it healed. D11: it deletes either one only while a quorum of other
 * voters holds a durable state that is at least as new, and has just verified it (D15).
 *
 * Two nodes may decide at the same moment, each by gossip that the other is about to make untrue.
 * So a node that drops its own state counts only peers whose state is newer than its commit index.
 * Then no two nodes count each other. If a peer that was counted drops its state too, it has
 * counted a quorum with even newer states, and the node with the newest state counts nobody who
 * drops. Evidence needs no such care, because nobody counts it.
 *
 * Without that quorum, a node that lacks only memory unloads its state: the files stay.
 *
 * The first plan guesses the new state's memory from its size on the sender's disk. The transfer
 * then measures it, and ends as soon as both states no longer fit. Later plans use that
 * measurement. A restart forgets it, which only costs one more attempt.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_RECLAIMER_H
#define SYNOD_KV_REPLICA_STORAGE_RECLAIMER_H

#include "kv/replica/storage/space_monitor.h"

struct reclaimer {
    const struct context *ctx;
    const struct members *members;
    struct verifier *verifier;
    const struct others *others;
    struct space_monitor *space;
    uint64_t evidence_index; /* no state that this node has set aside is newer than this */

    enum snapshot_wait wait;
    uint64_t needed;            /* the free bytes that the wanted snapshot needs, or 0 */
    uint64_t headroom;          /* the bytes that a transfer leaves free */
    uint64_t free_before;       /* the free bytes when the last transfer began */
    uint64_t overflow_until_us; /* until then, free_before is known to be too little */
    uint64_t quorum_until_us;   /* a node that lacks memory waits for a quorum until then, or 0 */
    uint64_t footprint;         /* the memory that the new state was seen to need at least, or 0 */
};

enum snapshot_plan {
    PLAN_RECEIVE,      /* both states fit */
    PLAN_UNLOAD_STATE, /* the old state leaves the memory, and stays on the disk */
    PLAN_DROP_STATE,   /* the old state is deleted first */
    PLAN_WAIT,
};

/* Decides what a node does that needs this peer's snapshot, and notes why it waits. */
enum snapshot_plan reclaimer_plan(struct reclaimer *c, const struct peer *sender);
/* The node no longer needs a snapshot. */
void reclaimer_unneeded(struct reclaimer *c);
/* Whether the transfer must pause until the disk has been measured again. */
bool reclaimer_paused(const struct reclaimer *c);
/* Whether the transfer must end for lack of space. The next plan then takes that into account. */
bool reclaimer_overflows(struct reclaimer *c);
/* Notes that the rows received so far take this much memory. Returns whether the transfer must end,
 * so that the next plan can free the old state. */
bool reclaimer_outgrows_memory(struct reclaimer *c, uint64_t footprint);
/* The node has caught up, so a later snapshot has to be measured again. */
void reclaimer_forget_footprint(struct reclaimer *c);
bool reclaimer_may_drop_state(const struct reclaimer *c);
/* Whether the disk has the whole state, so that a reload would bring the same one back. */
bool reclaimer_may_unload_state(const struct reclaimer *c);

/* Deletes the evidence if that is due. `received` bytes of the wanted snapshot are on the disk. */
void reclaimer_run(struct reclaimer *c, uint64_t received);

#endif

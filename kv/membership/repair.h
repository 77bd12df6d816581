/*
 * repair.h - C9: from the disks that have survived the loss of a quorum to one node that goes on
 * alone (docs/guide/repair.md). It only computes, on the thread that owns the values.
 *
 *     1 ...... heir's chosen | ... chosen | ...... held | raise | rivals | forced stop-sign
 *                 untouched     copied       merged
 *
 * If the merged part has holes, the raise stands in the first of them.
 *
 * The heir first gets the chosen entries that it lacks. Above them, Raft takes the newest log that
 * agrees with the chosen entries, and Paxos takes the highest ballot of each slot. A new leader
 * does the same, but the survivors are not a quorum, so the value that loses a slot may be the
 * chosen one (Raft's figure 8). It therefore follows as a rival, and sessions keep it from taking
 * effect twice. An entry that lost its slot to one that is known to be chosen is dropped. Merged
 * entries precede the raise because a transaction among them may compare their revisions.
 *
 * The forced stop-sign has the heir as its only member, and random bits that all later
 * configurations inherit, so no stop-sign of the old history fits into the new one. An old node
 * believes it only from a member of its own newest configuration. Otherwise any disk that was ever
 * removed could stop a cluster.
 */
#ifndef SYNOD_KV_MEMBERSHIP_REPAIR_H
#define SYNOD_KV_MEMBERSHIP_REPAIR_H

#include "kv/disk/log/logstore.h"
#include "kv/state/request.h"

/* What the disk of a stopped node holds. The first survivor is the heir: it goes on. */
struct survivor {
    struct identity identity;
    uint64_t applied;             /* by its state; 0 if that is lost */
    struct logstore_recovery log; /* with the entries from the heir's `applied` on, at least */
    /* The log is what was left of a damaged one, and is trimmed up to `applied`. Each entry after
     * that may be missing, or be one that was replaced. Such a node is no part of a quorum. */
    bool damaged;
    /* Nothing shows whether the log has lost its end, so it cannot prove that a quorum is left. */
    bool unverified;
};

/* Its id in the cluster, and up to where it knows its entries to be chosen. */
uint32_t survivor_id(const struct survivor *s);
uint64_t survivor_chosen(const struct survivor *s);

struct repair_options {
    struct member_attributes heir; /* name and addresses; without a name, those in the log count */
    struct signer signer;          /* with the heir's key */
    uint64_t random;
    uint64_t revision; /* that the heir's state has */
    uint64_t clock;    /* the revision at which a restore would begin now */
    uint64_t leap_to;  /* the next revision of a TAG_RAISE, unless RAISE_REVISIONS leads further */
};

struct repair {
    uint64_t id;               /* differs whenever a log does; the forced `change` */
    struct configuration last; /* the newest that a survivor runs; its texts are borrowed there */
    uint32_t voters_left;      /* survivors that vote in it */
    uint64_t chosen;           /* up to here a survivor knows the entries to be chosen */
    uint64_t held;             /* up to here survivors hold entries */
    uint64_t holes;            /* slots in between for which none has one */
    uint64_t rivals;           /* other values above `chosen`; they follow behind `held` */
    uint64_t clock_awaited;    /* The heir must not start before the clock has passed this, or 0. */
    uint32_t culprit;          /* after an error: the survivor that it is about, by position */
    struct log_write **writes; /* for the heir's log, as one atom; the last has the stop-sign */
    uint32_t writes_count;
    uint32_t writes_capacity;
};

/*
 * Fills the repair, which the caller releases, after an error too. `count` is 1 to NODES_MAX.
 * Errors: ERR_EMPTY (the culprit's cluster has not begun), ERR_EXISTS (it is given twice),
 * ERR_MISMATCH (it is of another cluster or history than the rest), ERR_ROOM (the survivors are a
 * quorum with a state), ERR_MEMBER_BEHIND (the heir lacks its state, or has not caught up with its
 * own joining), ERR_COMPACTED (all have trimmed entries that the heir lacks; the culprit lacks
 * none), ERR_LIMIT (the numbers of configurations are used up), ERR_CORRUPT (the heir's damaged log
 * lacks an entry between its state and its newest stop-sign).
 */
MUST_USE int repair_plan(const struct survivor *survivors, uint32_t count,
                         const struct repair_options *options, struct repair *ret_repair);
void repair_release(struct repair *r);

/* For a node that was left behind, with its own entries from forced->shared + 1 on: the first index
 * at which they may differ from the repaired log. */
uint64_t repair_parted_at(const struct configuration *forced, const struct entry_list *own);

#endif

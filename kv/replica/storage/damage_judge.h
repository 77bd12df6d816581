/*
 * damage_judge.h - decides what a node does about damage in its log or its state
 * (docs/internals/disk-trouble.md). It implements replica_damage.h.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_DAMAGE_JUDGE_H
#define SYNOD_KV_REPLICA_STORAGE_DAMAGE_JUDGE_H

#include "kv/replica/storage/others.h"
#include "kv/replica/storage/trimmer.h"

struct damage_judge {
    struct context *ctx;
    const struct members *members;
    const struct trimmer *trimmer;
    struct verifier *verifier;
    const struct others *others;

    struct damage_status status;
    bool asks; /* This and the next are those of the last disk_measure. */
    bool just_healed;
    uint8_t flaws;         /* What this node would give up, as gossip tells it: enum disk_damage. */
    uint64_t flaws_us;     /* When that last changed. */
    uint64_t waited_us;    /* For this long since then, a replacement has been in sight. */
    bool replaceable;      /* It is this node's turn, and the cluster can do without all that. */
    bool flush_failed;     /* This blocks the node until its run ends. */
    uint64_t job_errno_us; /* When a job on the state last failed with an errno. */
    uint64_t clean_us;     /* When the last pass over the state ended, if it was clean. */
    uint64_t lost_bytes;   /* The writes to a log that is gone hold about this much memory. */
};

/* Updates `replaceable`. Call it once in each round of gossip. */
void damage_judge_tick(struct damage_judge *j);
bool damage_judge_found(struct damage_judge *j, struct disk_finding finding);
enum disk_order damage_judge_order(const struct damage_judge *j);
/* Takes all changes to a log that is gone out of the output, because its path may lead to a copy.
 */
void damage_judge_spare_log(struct damage_judge *j, struct replica_output *output);

#endif

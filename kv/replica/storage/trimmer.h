/*
 * trimmer.h - decides how much of the log is dropped.
 *
 * The log is trimmed by its size, and only up to the node's own durable state (R10, P10). A peer
 * that needs what is gone gets a snapshot. For that peer the log may exceed its number of entries,
 * because otherwise each snapshot might be too old when it is installed. It may exceed its bytes
 * too, but only while the disk has room (K8).
 *
 * Later writes delete what a trim has dropped. But there may be none, for example because NOSPACE
 * forbids them. So if the driver finds leftovers, the log is swept until they are gone. It takes
 * one step at a time, so that no write waits for more than one.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_TRIMMER_H
#define SYNOD_KV_REPLICA_STORAGE_TRIMMER_H

#include "kv/replica/storage/flusher.h"

struct trimmer {
    struct context *ctx;
    struct output *output;
    const struct flusher *flusher;

    struct log_ruler ruler; /* the sizes of the applied entries; the applier adds to it */
    uint64_t in_flight;     /* the index up to which the driver is trimming, or 0 */
    bool leftovers;         /* The driver has reported some since the last step of a sweep. */
    bool sweeping;          /* The driver is taking such a step. */
};

void trimmer_init(struct trimmer *t, const struct logstore_recovery *recovery);
/* A snapshot that ends at this entry has been installed. */
void trimmer_state_replaced(struct trimmer *t, struct log_pos pos);

/* Asks for a trim if one is due. Receivers of snapshots need the entries after `needed_after`,
 * which is UINT64_MAX if there are none. `may_grow` says whether the disk has room for those
 * entries. */
void trimmer_run(struct trimmer *t, uint64_t needed_after, bool may_grow);
/* Implements replica_log_trimmed. */
void trimmer_done(struct trimmer *t, struct log_pos pos);

/* Implements replica_log_has_leftovers. */
void trimmer_note_leftovers(struct trimmer *t);
/* Asks for the next step of a sweep if one is due. */
void trimmer_sweep(struct trimmer *t);
/* Implements replica_log_swept. */
void trimmer_swept(struct trimmer *t, bool more);

#endif

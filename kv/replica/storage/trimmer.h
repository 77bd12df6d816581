/*
 * trimmer.h - decides how much of the log is dropped.
 *
 * The log is trimmed by its size, and only up to the node's own durable state (R10, P10). A peer
 * that needs what is gone gets a snapshot. For that peer the log may exceed its number of entries,
 * because otherwise each snapshot might be too old when it is installed. It may exceed its bytes
 * too, but only while the disk has room (K8).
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

#endif

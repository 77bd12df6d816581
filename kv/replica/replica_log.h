/*
 * replica_log.h - gives a client the entries that a node has applied, for an archive, and
 * loads old entries for `synod log`.
 *
 * A reader has no effect on the node: the log is trimmed as if nobody read it. Entries travel, and
 * are archived, in runs. Each entry of a run is, little-endian:
 *
 *     kind u8 | count u32 | crc u32 | size u32 | the value's bytes (consensus/value.h)
 */
#ifndef SYNOD_KV_REPLICA_REPLICA_LOG_H
#define SYNOD_KV_REPLICA_REPLICA_LOG_H

#include "consensus/value.h"

struct configuration;
struct entry_list;
struct replica;

enum {
    LOG_RUN_ENTRY_HEAD = 1 + 4 + 4 + 4,
    LOG_RUN_BYTES = 256 << 10, /* a run ends with the entry that takes it to this size */
};

/* LogPosition in proto/archive.proto describes the fields. */
struct replica_log_position {
    uint64_t cluster;
    uint64_t repair;
    uint64_t first_revision;
    uint32_t configuration;
    uint64_t first_index;
    uint64_t index;
    int64_t revision;
    uint64_t state_hash;
    uint32_t member;
    uint32_t members;
};

struct replica_log_position replica_log_position(const struct replica *r);

/* Finds the configuration with this number, and returns false if the node has not reached it. The
 * members of configuration 0 have no names or addresses. */
bool replica_log_configuration(const struct replica *r, uint32_t number,
                               struct configuration *ret_configuration);

/* Both ends are included, and `last` is not above the index of a position. */
struct log_span {
    uint64_t first;
    uint64_t last;
};

/* Appends a run that begins the span to `run`, which has no limit.
 * Errors: ERR_AGAIN (call replica_log_load first), ERR_COMPACTED (the first entry is trimmed). */
MUST_USE int replica_log_read(struct replica *r, struct log_span span, struct buf *run,
                              uint32_t *ret_count);

/* Opens a call that is answered, without a result, when replica_log_read is worth another try.
 * Errors: those that replica.h lists for all client calls. */
MUST_USE int replica_log_load(struct replica *r, uint64_t call, struct log_span span);

/* Whether the last load has failed because this entry has wrong bytes, and not over an errno. */
bool replica_log_entry_damaged(const struct replica *r, uint64_t index);

/* Takes the entries of the last load, if they begin at `first`. Otherwise the list is empty. The
 * caller releases it. */
struct entry_list replica_log_take(struct replica *r, uint64_t first);

/* Appends one entry to a run. */
void log_run_add(struct buf *run, const struct value *value);

/* Takes the first entry from `rest`, which lies in `owner`. The caller gets a reference.
 * Errors: ERR_MALFORMED, ERR_CORRUPT. */
MUST_USE int log_run_next(struct bytes *rest, struct blob *owner, struct value **ret_value);

#endif

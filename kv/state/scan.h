/*
 * scan.h - one pass over the rows of a state database: checks each, and hashes the history of keys.
 *
 * It needs no state machine, so any thread may do it. The hash is CRC-32C over "key" and then, for
 * each record, its revision and its mvccpb.KeyValue as etcd stores them
 * (docs/guide/space.md).
 */
#ifndef SYNOD_KV_STATE_SCAN_H
#define SYNOD_KV_STATE_SCAN_H

#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"
#include "kv/state/etcd/etcd_export.h"

struct state;

struct scan {
    int64_t up_to; /* the last revision in the hash; 0: the newest */
    uint32_t hash; /* equal on all nodes with one compact revision, if they have swept it */
    bool hash_only; /* Nobody needs `etcd`, so it is not counted. */
    /* What the rows reflect; known after the first. */
    uint64_t applied;
    int64_t revision;
    int64_t compact_revision;
    uint64_t state_hash;
    struct etcd_size etcd; /* what the rows so far would take in a snapshot of etcd's format */
};

/* If the database has no rows, its revisions are those of this state. The state's thread. */
struct scan scan_begin(const struct state *state, int64_t up_to);

/* Takes the next row in key order. Errors: ERR_CORRUPT, ERR_VERSION. */
MUST_USE int scan_row(struct scan *s, struct bytes key, struct bytes value);

#endif

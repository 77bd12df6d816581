/*
 * etcd_rows.h - the rows of etcd's database, and how its keys and leases map to the rows of rows.h.
 *
 *     bucket      key                                      value
 *     key         main be64, '_', sub be64; 't' if deleted  mvccpb.KeyValue; only the key if
 * deleted meta        ETCD_SCHEDULED, ETCD_FINISHED            a revision as above: that of a
 * compaction ETCD_INDEX                               be64: the last entry that is applied lease id
 * be64                                  protobuf: 1 id, 2 TTL auth        ETCD_AUTH_ENABLED,
 * ETCD_AUTH_REVISION    one byte; be64 authUsers   name                                     see
 * etcd_auth.c authRoles   name                                     see etcd_auth.c
 *
 * The other buckets describe members and alarms, which a restore does not keep.
 */
#ifndef SYNOD_KV_STATE_ETCD_ETCD_ROWS_H
#define SYNOD_KV_STATE_ETCD_ETCD_ROWS_H

#include "kv/state/rows.h"

#define ETCD_SCHEDULED "scheduledCompactRev"
#define ETCD_FINISHED "finishedCompactRev"
#define ETCD_INDEX "consistent_index"
#define ETCD_AUTH_ENABLED "authEnabled"
#define ETCD_AUTH_REVISION "authRevision"

enum { ETCD_REVISION_SIZE = 8 + 1 + 8 };

/* ---- Protobuf. etcd's files have a few flat messages, so they are read without a schema. */

enum { ETCD_FIELDS = 7 };

/* One field. A varint has `number`, and a string or message has `bytes`. */
struct etcd_field {
    uint64_t id;
    uint64_t number;
    struct bytes bytes; /* borrowed from the message */
};

/* Reads the next field. Returns false at the end, and after an error, which sets in->failed. */
bool etcd_field_next(struct reader *in, struct etcd_field *ret_field);

/* Gives the last field of each id below ETCD_FIELDS; the others are zero. Returns false if the
 * message is malformed. */
MUST_USE bool etcd_fields_parse(struct bytes message, struct etcd_field ret_fields[ETCD_FIELDS]);

/* These append a field to a buffer without a limit, unless it is zero or empty. */
void etcd_put_number(struct buf *out, uint8_t id, int64_t number);
void etcd_put_bytes(struct buf *out, uint8_t id, struct bytes bytes);

/* ---- Keys */

struct etcd_key {
    uint8_t data[ETCD_REVISION_SIZE + 1];
    size_t size;
};

struct etcd_key etcd_revision_key(struct revision revision, bool tombstone);

/* Returns false if the key is no revision that a row of Synod can have. */
MUST_USE bool etcd_revision_parse(struct bytes key, struct revision *ret_revision);

/* Appends the value of a row in the bucket `key`. etcd_record_size gives its size. */
void etcd_record_encode(struct revision revision, const struct row_record *record, struct buf *out);
size_t etcd_record_size(struct revision revision, const struct row_record *record);

/* Parses a row of the bucket `key`, and returns false if it is malformed. A record without a key
 * changes nothing; it only holds the revision up. */
MUST_USE bool etcd_record_parse(struct bytes key, struct bytes value, struct revision *ret_revision,
                                struct row_record *ret_record);

/* ---- Leases */

struct etcd_lease {
    int64_t id;
    int64_t ttl;
};

/* Parses a row of the bucket `lease`, and returns false if it is malformed. */
MUST_USE bool etcd_lease_parse(struct bytes key, struct bytes value, struct etcd_lease *ret_lease);
void etcd_lease_encode(struct etcd_lease lease, struct buf *out);
size_t etcd_lease_size(struct etcd_lease lease);

/* Whether a sound row of Synod is that of one lease. */
bool etcd_lease_from_row(struct bytes key, struct bytes row, struct etcd_lease *ret_lease);

/* These add a row of Synod: the head of this many leases, which comes first, or one lease. */
void etcd_lease_head_row(uint64_t count, struct rows *rows);
void etcd_lease_row(struct etcd_lease lease, struct rows *rows);

#endif

/*
 * etcd_export.h - turns the rows of a state database into a database of etcd, as a stream.
 *
 * The file begins with its size, so the rows pass twice, in the order of their keys: first through
 * struct etcd_size, then through struct etcd_export. Neither does I/O, or holds more than a few
 * nodes of the tree and the users.
 */
#ifndef SYNOD_KV_STATE_ETCD_ETCD_EXPORT_H
#define SYNOD_KV_STATE_ETCD_ETCD_EXPORT_H

#include "kv/disk/bolt/bolt_writer.h"

/* It begins as all zero, and may be copied. */
struct etcd_size {
    struct bolt_size keys;
    struct bolt_size leases;
    uint64_t auth_pages; /* 0: there was no row of users */
    int64_t last_revision;
};

/* Counts the next row. It does not report a damaged one, which the export will. */
void etcd_size_add(struct etcd_size *size, struct bytes key, struct bytes row);

struct etcd_export_options {
    struct etcd_size size; /* of all rows */
    int64_t revision;
    int64_t compact_revision;
};

struct etcd_export;

/* Begins a file. It appends to `out`, which has no limit, and which the caller may drain. */
struct etcd_export *etcd_export_new(const struct etcd_export_options *options, struct buf *out);
void etcd_export_free(struct etcd_export *e); /* may be NULL */

/* Returns the size of the whole file in bytes. */
uint64_t etcd_export_size(const struct etcd_export *e);

/* Takes the next row, or ends the file.
 * Errors: ERR_CORRUPT (the rows are damaged, or not those that were counted), ERR_VERSION. */
MUST_USE int etcd_export_row(struct etcd_export *e, struct bytes key, struct bytes row);
MUST_USE int etcd_export_finish(struct etcd_export *e);

#endif

/*
 * etcd_file.h - reads a snapshot of etcd, or the database of a stopped member, as rows of Synod.
 *
 * A snapshot is a database followed by its SHA-256. The same file always gives the same rows, so
 * the members of a new cluster can each import it. Memory grows with the number of leases and of
 * keys that ever had a lease which is now gone, but not with the size of values.
 *
 * Blocking. Thread: the caller's.
 */
#ifndef SYNOD_TOOLS_OFFLINE_ETCD_ETCD_FILE_H
#define SYNOD_TOOLS_OFFLINE_ETCD_ETCD_FILE_H

#include "tools/offline/snapshot_file.h"

struct bolt_reader;

enum { ETCD_FILE_EXAMPLES = 10, ETCD_FILE_EXAMPLE_SIZE = 100 };

#define ETCD_FILE_MAY_LAG                                                                          \
    "is the database of one of several etcd members, and may lack writes that the others have "    \
    "acknowledged"
#define ETCD_FILE_CORRUPT                                                                          \
    "etcd had raised its CORRUPT alarm, so this data may differ from that of"                      \
    " the other members; compare 'etcdctl endpoint hashkv --cluster', and "                        \
    "use a member of the majority"

/* What a file holds, and what the import changes. */
struct etcd_summary {
    uint64_t leases;
    uint64_t users;
    uint64_t roles;
    uint64_t largest;  /* the bytes of the largest key with its value, also in the history */
    uint64_t dropped;  /* permissions that allow nothing */
    uint64_t detached; /* keys whose lease is not in the file */
    bool corrupt;      /* the CORRUPT alarm is active for some member */
    bool may_lag;      /* etcd has run on this database, which is that of one of several voters. */
    struct etcd_example {
        char key[ETCD_FILE_EXAMPLE_SIZE]; /* its start, with '?' for what is not printable */
        int64_t lease;
    } examples[ETCD_FILE_EXAMPLES]; /* the first of the detached keys */
};

/*
 * Takes the stream, name, size and progress of `file`, and fills in its other fields. `name` must
 * be the path of a member's database, because the WAL is found from there. That database stays
 * locked against etcd until the stream is closed.
 * Errors: ERR_CORRUPT, ERR_MALFORMED (a bbolt file of another program), ERR_VERSION, ERR_LOCKED
 * (etcd runs), ERR_MISMATCH (the WAL may hold more), ERR_AUTH_FULL, ERR_IO.
 */
MUST_USE int etcd_file_open(struct snapshot_file *file, struct error *error);
void etcd_file_free(struct etcd_file *e); /* may be NULL */

const struct etcd_summary *etcd_file_summary(const struct etcd_file *e);

/* Whether a member's database lists several voters, and is not as etcdutl has restored it. */
bool etcd_file_may_lag(const struct bolt_reader *db, const char *wal_dir);

/* Works like snapshot_file_rows. `activity` names the pass in reports of progress. */
MUST_USE int etcd_file_rows(const struct etcd_file *e, const char *activity, snapshot_row_fn *fn,
                            void *ctx, struct error *error);

#endif

/*
 * snapshot_file.h - reads the file that Maintenance.Snapshot sends
 * (kv/api/services/api_snapshot.c), and completes one that is made offline.
 * docs/internals/storage-format.md has its format. A file of etcd is read through the same
 * functions (etcd/etcd_file.h).
 *
 * Blocking. Thread: the caller's.
 */
#ifndef SYNOD_TOOLS_OFFLINE_SNAPSHOT_FILE_H
#define SYNOD_TOOLS_OFFLINE_SNAPSHOT_FILE_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#include "base/buf.h"
#include "base/error.h"
#include "tools/offline/progress.h"

struct etcd_file;

enum { SNAPSHOT_FILE_SUM_SIZE = 32, SNAPSHOT_FILE_PIECE = 1 << 20 };

/* Key and value are borrowed for the call. */
typedef int snapshot_row_fn(void *ctx, struct bytes key, struct bytes value);

/* Gives the rows of a snapshot that no file holds, such as a moment of an archive. */
struct snapshot_source {
    int (*rows)(void *self, snapshot_row_fn *fn, void *ctx, struct error *error);
    void (*free)(void *self);
    void *self;
};

struct snapshot_file {
    FILE *stream;     /* borrowed, as the next */
    const char *name; /* for messages */
    uint64_t size;
    uint8_t sum[SNAPSHOT_FILE_SUM_SIZE]; /* SHA-256 of all before it */
    uint64_t keys;
    bool checked; /* snapshot_file_check has passed the file, */
    uint32_t crc; /* and has found this CRC of the bytes that the SHA-256 covers. */
    struct progress_sink progress; /* of each pass over the rows */
    struct etcd_file *etcd;        /* owned; NULL unless the file has etcd's format */
    struct snapshot_source source; /* owned; all zero unless it stands in for `stream` */
    /* If the file is a database that etcdutl has restored, this is the directory of its WAL. Such
     * files differ from member to member, so `sum` then covers only the rows. May be NULL. */
    const char *restored_wal;
    /* The head. */
    uint64_t format;
    uint64_t cluster;
    uint64_t cluster_format; /* 0: FORMAT_FIRST */
    uint64_t index;
    uint64_t revision;
    uint64_t state_hash;
    uint64_t sessions_max;
    uint64_t rows_size;
    bool may_lack_writes; /* It was made from a state alone, so clients may know later revisions. */
};

/*
 * Reads the whole stream from its beginning, and checks it as a node checks its state at a start.
 * So it needs memory for each of the keys. `error` gets one line.
 * Errors: ERR_MALFORMED (not a snapshot), ERR_VERSION (of a newer one), ERR_CORRUPT (cut or
 * damaged), ERR_IO, and those of etcd_file_open.
 */
MUST_USE int snapshot_file_check(FILE *stream, const char *name, struct progress_sink progress,
                                 struct snapshot_file *ret_file, struct error *error);

/* Works like snapshot_file_check, with the stream, name, progress and restored_wal of `f`. */
MUST_USE int snapshot_file_check_as(struct snapshot_file f, struct snapshot_file *ret_file,
                                    struct error *error);

/* Works like snapshot_file_check, but checks only the head and the size, and counts no keys. */
MUST_USE int snapshot_file_open(FILE *stream, const char *name, struct snapshot_file *ret_file,
                                struct error *error);

/* Reads a file in pieces, at an `offset` that is a multiple of their size. It fills `*piece`, or
 * points it to memory that it lends until the next call. The result is as from pread. */
struct snapshot_reader {
    ssize_t (*read)(void *self, uint8_t **piece, uint64_t offset);
    void *self;
};

/* Like snapshot_file_check, for a file of Synod that is still being written and will have this
 * size. It reads from front to back. The file may end in a CRC (SnapshotRequest.synod_crc);
 * ret_file->sum is its SHA-256 in any case. ret_file has no stream, and needs no release. */
MUST_USE int snapshot_file_follow(struct snapshot_reader reader, uint64_t size,
                                  struct snapshot_file *ret_file);

/* Frees what a successful check has made. The stream stays open. */
void snapshot_file_release(struct snapshot_file *file);

/*
 * Calls fn for each row. Only OK at the end says that the rows were those of the checksum.
 * Errors: ERR_CORRUPT, ERR_IO, with one line in `error`; and those of fn, without one.
 */
MUST_USE int snapshot_file_rows(const struct snapshot_file *file, snapshot_row_fn *fn, void *ctx,
                                struct error *error);

/* Appends a row to the stream, and counts it in file->rows_size. If it fails, errno says why. */
MUST_USE bool snapshot_file_put_row(struct snapshot_file *file, struct bytes key,
                                    struct bytes value);

/* Completes a stream that has file->rows_size bytes of rows after the room for its head: writes the
 * head, the padding and the checksum, and flushes. If it returns false, errno says why. */
MUST_USE bool snapshot_file_seal(const struct snapshot_file *file, uint32_t member,
                                 int64_t compact_revision);

#endif

/*
 * leveldb_check.h - what LevelDB's own recovery lets pass, looked at before it runs.
 *
 * Even with paranoid_checks, LevelDB 1.23 drops acknowledged records of its write-ahead file or its
 * MANIFEST without a word when
 *
 *  - a damaged length points beyond the end of the file: everything from that record on is taken
 *    for the torn end of a crash,
 *  - a record header was zeroed: the rest of its 32 KiB block is skipped as preallocated space,
 *  - the whole write-ahead file is missing.
 *
 * It also takes a write-ahead file or a table of another database for its own. So each database
 * begins at a random sequence number, and those in a file show where it belongs.
 *
 * Each of these shortens a log whose entries were promised to others (D5, D8). A torn end is legal
 * in one place only: at the end of the newest write-ahead file and of the MANIFEST, as an
 * incomplete record or as zeros up to the end of the file. The zeros begin with the last record, or
 * at a sector boundary inside it (D13). LevelDB refuses the second kind, so it is cut off first.
 * With store_options.holes_are_torn, the last write-ahead record may also have data after zeros.
 *
 * What no look at the files can show: a file cut or zeroed exactly as a crash would have left it.
 */
#ifndef SYNOD_KV_DISK_LEVELDB_LEVELDB_CHECK_H
#define SYNOD_KV_DISK_LEVELDB_LEVELDB_CHECK_H

#include "base/buf.h"
#include "base/error.h"
#include "base/map.h"
#include "kv/disk/leveldb/leveldb_table.h"
#include "kv/disk/store.h"

struct store_dir;

enum { LEVELDB_PATH_SIZE = 4096 };

/* Tags of the fields of a version edit. */
enum edit_tag {
    EDIT_COMPARATOR = 1,
    EDIT_LOG_NUMBER = 2,
    EDIT_NEXT_FILE = 3,
    EDIT_LAST_SEQUENCE = 4,
    EDIT_COMPACT_POINTER = 5,
    EDIT_DELETED_FILE = 6,
    EDIT_NEW_FILE = 7,
    EDIT_PREV_LOG_NUMBER = 9,
};

/* A field has what its tag needs of a table. A name or a single key is in `first`. */
struct leveldb_field {
    uint64_t tag;
    struct leveldb_table of;
};

/* Reads the next field of an edit, and borrows from it. False: the end, or edit->failed. */
bool leveldb_edit_next(struct reader *edit, struct leveldb_field *ret_field);

/* The same for the rows of a batch, behind its sequence number (u64) and their count (u32). */
bool leveldb_batch_next(struct reader *batch, struct bytes *ret_key, struct bytes *ret_value,
                        bool *ret_delete);

/* Who else wants to see the records. Each function may be NULL, and borrows for the call. */
struct leveldb_visitor {
    void (*edit)(void *ctx, const char *file, uint64_t offset, struct bytes edit);
    void (*batch)(void *ctx, const char *file, uint64_t offset, struct bytes batch);
    void *ctx;
    struct store_salvage salvage; /* with it, damage to a record is no error */
    bool holes_are_torn;          /* See store_options. */
};

/* A write-ahead file that a power loss or a failed write has left with zeros in its last record. */
struct leveldb_zeroed_log {
    uint64_t number;
    uint64_t size; /* up to the end of its last whole record */
};

/* What the MANIFEST says, as far as it is sound. */
struct leveldb_version {
    struct leveldb_visitor visitor;
    char file[LEVELDB_PATH_SIZE];
    uint64_t size; /* up to the end of its last sound edit */
    bool known;    /* the edits could be read */
    bool zeroed;   /* a power loss has left zeros at the end of the MANIFEST */
    uint64_t log_number;
    uint64_t prev_log_number;
    uint64_t next_file;
    uint64_t last_sequence;
    uint64_t in_tables; /* a sequence number that a table has had */
    struct map tables;  /* number -> struct leveldb_table */

    struct leveldb_zeroed_log *zeroed_logs; /* leveldb_logs_read adds to this list */
    uint32_t zeroed_logs_count;
    uint32_t zeroed_logs_capacity;
};

/*
 * These three only read. Each fills `error` with a line, and fails with ERR_CORRUPT or ERR_IO.
 * `visitor` may be NULL. Release `v` after an error, too.
 */

/* Reads CURRENT and the MANIFEST. */
MUST_USE int leveldb_version_read(const char *path, const struct leveldb_visitor *visitor,
                                  struct leveldb_version *v, struct error *error);
/* Reads the write-ahead files of that version. */
MUST_USE int leveldb_logs_read(const char *path, struct leveldb_version *v, struct error *error);
/* Both, with the verdict of leveldb_check. ret_cut: the MANIFEST counts only up to v->size. */
MUST_USE int leveldb_look(const char *path, const struct leveldb_visitor *visitor,
                          struct leveldb_version *v, bool *ret_cut, struct error *error);

void leveldb_version_release(struct leveldb_version *v);

/* Its tables by level and first key, map_size(&v->tables) of them; for free(). They borrow their
 * keys from `v`. */
struct leveldb_table *leveldb_version_tables_new(const struct leveldb_version *v);

/* PATH/NUMBER.SUFFIX, for a path whose version could be read. */
void leveldb_path(char ret_file[LEVELDB_PATH_SIZE], const char *path, uint64_t number,
                  const char *suffix);

/*
 * Reads the CURRENT, MANIFEST and live write-ahead files in the directory `path`, which nobody has
 * open, and the first key of each table. Assumes that all writes of the database were synced.
 *
 * After a failed write to its MANIFEST, LevelDB may write on behind the torn record, but it deletes
 * no more files. So this cuts a MANIFEST at its first damage if the edits before it lose no row.
 * It also cuts a last record that is torn by zeros off its file, and deletes the empty write-ahead
 * files that failed opens have left. store_options explains `holes_are_torn`.
 * Errors: ERR_CORRUPT, ERR_IO; `error` receives a line with file and offset.
 */
MUST_USE int leveldb_check(const char *path, bool holes_are_torn, struct error *error);

/* LevelDB does not say in which table a checksum differs. This reads the tables at `path`, also of
 * an open database. Returns whether one is damaged, or the MANIFEST is unreadable; `error` then
 * names the file and the offset. */
bool leveldb_find_damage(const char *path, struct error *error);

/* Finds the path of the MANIFEST that CURRENT names. Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int leveldb_read_current(const char *path, char ret_file[LEVELDB_PATH_SIZE],
                                  struct error *error);

/* A pass of store_scrub. All zero: at its beginning. */
struct leveldb_scrub {
    uint64_t *tables; /* numbers of those that are left; for free() */
    size_t count;
};

/* store_scrub for the open database in `dir`: first all files but the tables, then one table each
 * time. It changes no file. */
MUST_USE int leveldb_scrub(const struct store_dir *dir, struct leveldb_scrub *pass, uint64_t *bytes,
                           struct error *error);

/* Writes an empty database into the empty directory `dir`, without a sync. False: see errno. */
MUST_USE bool leveldb_found(int dir);

/* The store and its reader share these values of store_ops.marker and store_ops.files. */
#define LEVELDB_MARKER "CURRENT"
extern const char *const leveldb_files[];

#endif

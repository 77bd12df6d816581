/*
 * logstore.h - the durable log of a node: hard state, entries, promises for slots, identity.
 *
 * A log is not a map: append a batch, cut a suffix, drop a prefix, read a range, recover. It is
 * kept as rows of any store (store.h), so the same rules run on segments, on LevelDB, in memory
 * and in the simulator. Rows: docs/internals/storage-format.md.
 *
 * Every write is one atomic synced batch (group commit: several log_writes in a call). Threads:
 * open, recover, write, trim, sweep and close on the writer's; read, leftovers, reclaim, settled,
 * scrub, disk_size and last_error on any other at the same time.
 *
 * Fatal errors (err_is_fatal): the log is finished and the process must stop without answering for
 * that write. After a failed write, every later one gives the same error and does not touch the
 * disk (D6).
 */
#ifndef SYNOD_KV_DISK_LOG_LOGSTORE_H
#define SYNOD_KV_DISK_LOG_LOGSTORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"
#include "consensus/configuration.h"
#include "consensus/message.h"
#include "consensus/stop_sign.h"
#include "kv/disk/log/log_ruler.h"
#include "kv/disk/store.h"

struct logstore;

/* Who this data directory belongs to; written once, when the node is created. */
struct identity {
    uint32_t node;  /* the machine, as --node names it; also its id, unless it has a welcome */
    uint8_t engine; /* enum engine_id, of configuration 0 */
    char name[CLUSTER_NAME_SIZE]; /* of the cluster */
};

/* What a node that is no founder gets from its cluster before it has any data
 * (docs/internals/membership.md). */
struct welcome {
    uint32_t id;           /* of this node; 0: there is no welcome */
    struct stop_sign sign; /* of a configuration with that id in it; the holder owns its value */
};

struct logstore_options {
    size_t write_buffer_size;      /* as in store_options; 0: 64 MB */
    const struct identity *create; /* not NULL: make a new one with this identity; the path must not
                                      hold one. Atomic: complete or not there after a crash */
    const struct welcome *welcome; /* not NULL: it is created with this and the next */
    const struct configuration *founders;
    bool condemned;      /* open it although it is condemned: for logstore_release */
    bool read_only;      /* as in store_options: only the functions that read are legal, and
                            logstore_witness */
    bool unlocked;       /* as in store_options */
    void *device;        /* as in store_options; NULL legal */
    uint16_t format_max; /* refuse the log of a cluster with a newer format; 0: FORMAT_NEWEST */
    uint64_t sweep_step; /* A trim or a sweep deletes this many indexes at once; 0: 1,024. */
};

/* What recovery finds. Owned by the caller: logstore_recovery_release. */
struct logstore_recovery {
    struct configuration configuration; /* as logstore_configure left it; of a new log empty */
    struct stop_sign *signs;            /* signs[n] ended configuration n */
    uint32_t signs_count;
    struct welcome welcome;
    uint32_t forgotten; /* the highest configuration that logstore_condemn was given, or 0 */
    struct hard_state hard;
    struct log_pos trimmed; /* last position dropped by trim; {0,0} when none */
    uint64_t written;       /* log_writes made durable, over all lives: only rises (D9) */
    bool condemned;         /* and others have `seen` so many writes of it */
    uint64_t seen;
    uint64_t last;         /* highest index with an entry; trimmed.index when none */
    struct entry *entries; /* from `from` asked for up to last, ascending; holes left out */
    uint32_t entries_count;
    struct slot_promise *promises; /* from `from` on, ascending */
    uint32_t promises_count;
    struct log_ruler ruler; /* has seen the entries below `from` */
    uint64_t applied_epoch; /* of the entry `applied` of logstore_resume, if below `from`; or 0 */
};

/* The key that the cluster knows this node by, if `id` is its own; none if it has not agreed on
 * one. */
struct node_key logstore_own_key(const struct logstore_recovery *r, uint32_t id);

/* Entries read back. Owned by the reader; entry_list_release drops the references. */
struct entry_list {
    struct entry *entries;
    uint32_t count;
    uint32_t capacity;
    uint64_t bytes; /* payload bytes of all entries */
};

/* Both leave an empty object, for which calling them again is legal. */
void entry_list_release(struct entry_list *l);
void logstore_recovery_release(struct logstore_recovery *r);

/*
 * Opens or creates the log whose rows are in the store `rows` at `path`. `error` (NULL is legal)
 * receives one line: path, cause, remedy.
 * Errors: ERR_NOT_FOUND, ERR_EXISTS, ERR_LOCKED, ERR_VERSION (another format than this program's),
 * ERR_STALE (logstore_condemn), ERR_CORRUPT, ERR_NO_SPACE, ERR_IO.
 */
MUST_USE int logstore_open(const struct store_ops *rows, const char *path,
                           const struct logstore_options *options, struct logstore **ret_store,
                           struct error *error);

/* Works like logstore_open, on whatever store the directory holds. */
MUST_USE int logstore_open_existing(const char *path, const struct logstore_options *options,
                                    struct logstore **ret_store, struct error *error);

/* Closes and frees. NULL is legal. */
void logstore_close(struct logstore *s);

/* The identity it was created with; borrowed until close. */
const struct identity *logstore_identity(const struct logstore *s);

/* How many writes with a snapshot it has made, over all lives. That says which state database
 * counts (node_data.h). */
uint64_t logstore_snapshots(const struct logstore *s);

/* Returns the newest format that the durable rows name. A program that lacks it refuses this log,
 * so the node may write other files in that format. Any thread may call this. */
uint16_t logstore_format(const struct logstore *s);

/*
 * A log whose last file was cut, or replaced by an older copy, looks like one after a crash. So
 * from now on the file at `path` gets the counts of writes and starts, after each has become
 * durable and without a sync of its own. It may lag, but is never ahead of a sound log. A file that
 * is missing, damaged or of another `key` says nothing. Call it once, before the first write.
 * A log that is read_only is only compared with the file.
 * Errors: ERR_STALE (the log lacks writes that the file has counted; it counts as condemned until
 * it is closed, but no file changes), ERR_CORRUPT, ERR_NO_SPACE, ERR_IO. `error` receives one line.
 */
MUST_USE int logstore_witness(struct logstore *s, const char *path, const struct node_key *key,
                              struct error *error);

/* Whether logstore_witness has found a valid file, and the log has every write that it counts. */
bool logstore_end_verified(const struct logstore *s);

/* Works like logstore_own_key, without a recovery. After an error, it returns no key. */
struct node_key logstore_read_own_key(struct logstore *s);

/* Counts this start of the node, durably, and returns the count (from 1). Messages to an earlier
 * life are recognised by it. Errors: ERR_NO_SPACE, ERR_IO (fatal both). */
MUST_USE int logstore_bump_incarnation(struct logstore *s, uint64_t *ret_incarnation);

/*
 * Reads everything needed to go on; entries from max(from, trimmed + 1). Checks the checksums of
 * all entries and promises that are kept, also of those below `from`, and under raft that no
 * entry is missing. `error` (NULL is legal) names directory, index and what is wrong. Errors:
 * ERR_CORRUPT, ERR_IO.
 */
MUST_USE int logstore_recover(struct logstore *s, uint64_t from,
                              struct logstore_recovery *ret_recovery, struct error *error);

/* Works like logstore_recover, for a state that has applied this much. `from` is the last entry
 * that is known to be committed, because all unapplied ones might not fit into memory (M1). A hole
 * among those is damage under every engine. */
MUST_USE int logstore_resume(struct logstore *s, uint64_t applied,
                             struct logstore_recovery *ret_recovery, struct error *error);

/* Whether `r`, which an earlier open of this log has recovered, still describes it. A write whose
 * sync had failed may have left the page cache since. It reads no entry. */
bool logstore_unchanged(struct logstore *s, const struct logstore_recovery *r);

/*
 * Makes `count` writes durable, in order, as one atom, and with them that `written` rose by
 * `count`. Entries and promises at or below the trimmed
 * position are left out: what they are about is chosen, applied and durable elsewhere.
 * Errors: ERR_NO_SPACE, ERR_IO, ERR_CORRUPT (fatal all).
 */
MUST_USE int logstore_write(struct logstore *s, const struct log_write *const *writes,
                            uint32_t count);

/*
 * Drops all entries and promises at or below pos.index and remembers pos; nothing to do when that
 * much is dropped already. pos.index may be above the last entry (a snapshot was installed): the
 * log goes on after it. Durable on return; the rows are deleted in bounded steps with later
 * writes, or by logstore_sweep.
 * Errors: as logstore_write; ERR_CORRUPT or ERR_IO if it cannot read those rows.
 */
MUST_USE int logstore_trim(struct logstore *s, struct log_pos pos);

/* What it takes next to get back the space of trimmed entries. */
enum log_leftovers { LEFTOVERS_NONE, LEFTOVERS_TO_SWEEP, LEFTOVERS_TO_RECLAIM };

/* Less than size_min bytes, which is not 0, are not worth a logstore_reclaim. */
enum log_leftovers logstore_leftovers(struct logstore *s, uint64_t size_min);

/* Takes one bounded step to delete the rows and files that trims have left. It writes nothing if
 * there are none. Errors: as logstore_write. */
MUST_USE int logstore_sweep(struct logstore *s);

/* Gives back the space of the rows that trims have deleted, if that is about size_min or more. In
 * any case the store merges the latest writes, lest it copy many at once later. Thread and time:
 * see store_reclaim. Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int logstore_reclaim(struct logstore *s, uint64_t size_min);

/* As store_settled. */
bool logstore_settled(struct logstore *s);

/* Whether reads and large writes should wait, to save memory. Any thread may call this. */
bool logstore_crowded(struct logstore *s);

/* Replaces the founders' table. Durable on return. Errors: as logstore_write. */
MUST_USE int logstore_configure(struct logstore *s, const struct configuration *configuration);

/*
 * Others have seen `seen` writes of this log, which has fewer (D9): it is not opened again, however
 * many writes it would make until then. The lost writes may reach into `configuration`. Durable on
 * return. Errors: as logstore_write.
 */
MUST_USE int logstore_condemn(struct logstore *s, uint64_t seen, uint32_t configuration);

/*
 * Takes logstore_condemn back, for an operator who knows what may be lost: the writes between
 * `written` and `seen` of the recovery. From then on the log counts its writes, starts and epochs
 * from above all that anybody can have seen, so that nobody finds it out again, no client session
 * of a start that it forgot is taken for a new one, and it does not vote twice in one epoch, up to
 * the configuration `forgotten`. Durable on return. Errors: as logstore_write.
 */
MUST_USE int logstore_release(struct logstore *s);

/*
 * Entries in [first, last], ascending, holes left out, the end of the log cuts it short; at most
 * bytes_max payload bytes but at least one entry if there is one. ret_entries is overwritten on
 * success; its entries belong to the caller.
 * Errors: ERR_COMPACTED (first at or below trimmed), ERR_CORRUPT, ERR_IO.
 */
MUST_USE int logstore_read(struct logstore *s, uint64_t first, uint64_t last, uint64_t bytes_max,
                           struct entry_list *ret_entries);

/* As store_scrub. */
MUST_USE int logstore_scrub(struct logstore *s, uint64_t *bytes, struct error *error);

/* Works like store_check_files. */
MUST_USE int logstore_check_files(struct logstore *s, struct error *error);

/* Approximate bytes on disk. */
uint64_t logstore_disk_size(struct logstore *s);

/* What the first fatal failure was, in words; "" when there was none. Valid until close. */
const char *logstore_last_error(struct logstore *s);
/* Returns the errno of the first fatal failure, or 0 if it has none. */
int logstore_last_errno(struct logstore *s);

#endif

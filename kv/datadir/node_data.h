/*
 * node_data.h - a node's data directory: opening, creating, checking whose it is, and reading it
 * back at start.
 *
 *     <data_dir>/state   state store: key-value rows
 *     <data_dir>/log     log store: identity, configuration, hard state, entries
 *     <data_dir>/key     the node's key pair, by which the others know it
 *
 * They are made in this order, each complete or not there after a crash. So a key, or a state
 * with rows, without a log means that the log was lost, and with it what the node promised. A log
 * without a key is either new or has lost it: as long as it holds no configuration nobody knows the
 * old key, and a new one does. An empty directory, such as a mount point, counts as a missing one.
 *
 * Two small files show what is out of place, and may be missing: `written` is the log's witness
 * (logstore_witness), and `owner` in each database of the state has the node's public key.
 *
 * The state changes its folder with each snapshot, as state_folder.h describes.
 *
 * A start judges the directory before it changes a data file, because the recovery of a damaged
 * database would delete whatever its lost rows had named.
 *
 * Blocking. Thread: the caller's.
 */
#ifndef SYNOD_KV_DATADIR_NODE_DATA_H
#define SYNOD_KV_DATADIR_NODE_DATA_H

#include "base/buf.h"
#include "base/error.h"
#include "kv/disk/log/logstore.h"
#include "kv/disk/store.h"
#include "kv/replica/replica.h"
#include "kv/state/state.h"

struct node_data_options {
    const char *dir;
    const struct store_ops *log_store;
    const struct store_ops *state_store;
    size_t log_write_buffer;
    uint64_t log_sweep_step; /* See logstore_options. The simulator lowers it to reach sweeps. */
    size_t state_write_buffer;
    size_t state_cache;
    uint32_t state_filter_bits;
    const struct identity *identity;  /* what is zero in it fits any directory */
    const struct membership *members; /* as the file lists them */
    const struct state_options *machine;
    /* If the state fits into the value cache that this allows, a start fills the cache. Without it,
     * or with read_only, the cache stays empty. */
    const struct memory_request *memory;
    uint16_t format_max; /* as in logstore_options */
    /* Make the directory if there is none. In a cluster of several it may stay set for ever: a node
     * that lost its data is refused by the others (formation.h). One that is alone would come
     * back empty, and nobody would notice. */
    bool create;

    /* Opens the key pair at this path, or makes one there, complete or not there after a crash, and
     * gives its public half. `error` gets one line. */
    int (*open_key)(void *ctx, const char *path, bool create, struct node_key *ret_key,
                    struct error *error);

    /* Moves the closed database at this path out of the way, durably. Then an empty state takes
     * its place, which the replica fills. NULL: a damaged state is an error. Unless the move is
     * atomic, state_damaged must be set until it has finished. */
    int (*set_aside)(void *ctx, const char *path, struct error *error);
    bool state_damaged; /* whatever it looks like now */
    bool *log_is_whole; /* Unless it is NULL, it learns if the log can rebuild a damaged state. */

    /* Only judge the directory: no file changes, and the start is not counted. Without `create` and
     * `set_aside`; `members` may be NULL. */
    bool read_only;
    bool reads_values; /* Check the values in value files too, which a start leaves out. */
    /* With read_only: judge the directory as if this were its log; may be NULL. It stays the
     * caller's, who sets node_data.log to NULL before node_data_close. */
    struct logstore *log;
    bool unlocked; /* as in store_options. `written` is not read, because it would be ahead */

    /* Given to both stores as their device. With it nothing here touches the file system: `exists`
     * says whether something is at a path. NULL: directories and files. */
    void *device;
    bool (*exists)(void *ctx, const char *path);
    void *ctx; /* of the functions */
};

/* The rows of a snapshot that goes to a peer or a client. */
struct node_view {
    uint32_t peer; /* 0: none */
    struct store_iter *rows;
    struct blob *next_key; /* NULL: the first */
    uint64_t records_left; /* that its meta row announces, and no chunk has had yet */
};

/* A snapshot that comes to this node. */
struct node_spare {
    struct store *store;
    struct store_batch *rows;        /* that are not written yet */
    uint64_t written;                /* bytes */
    struct state *machine;           /* until the last chunk is durable */
    uint8_t key[STATE_ROW_KEY_SIZE]; /* of the last row; no key is longer */
    size_t key_size;
};

struct node_data {
    struct logstore *log;
    struct store *state;
    struct state *machine; /* restored from state */
    struct logstore_recovery recovery; /* by logstore_resume, so it may lack unapplied entries */
    struct node_key key;
    uint32_t id; /* of this node in its cluster */
    uint64_t incarnation;
    bool created;  /* the directory was made now */
    uint64_t rows; /* of the state store, read at start */
    char *damage;  /* why the state was made anew at this start; NULL: it was not */
    int damage_errno; /* That verdict rests on this errno, unless it is 0. */
    /* During node_data_open, a store on hold is open read-only until the directory has passed. */
    bool log_on_hold;
    bool state_on_hold;

    const struct store_ops *state_store;
    struct store_options state_options;
    struct state_options machine_options;
    char *state_path;
    char *spare_path;
    struct node_spare spare;
    struct node_view views[NODES_MAX + VIEWS_MAX]; /* those of peers first */
};

/*
 * Creates the directory for a new node, or opens an existing one, and counts this start. `error`
 * gets one line. Errors: ERR_NOT_FOUND (there is none and !create), ERR_MISMATCH (data of another
 * cluster or node, of one that began with other members, or an unused directory of another engine),
 * ERR_LOCKED, ERR_CORRUPT (also: the log or the key is missing, or the log is older than the
 * state), ERR_STALE, ERR_STATE_DAMAGED (the log is sound, but there is no set_aside), ERR_COMPACTED
 * (the same, but the log is trimmed and the node has no peer), ERR_VERSION, ERR_NO_SPACE, ERR_IO,
 * and those of open_key.
 */
MUST_USE int node_data_open(const struct node_data_options *options, struct node_data *ret_data,
                            struct error *error);

/* Creates both stores of a node that a cluster has welcomed (kv/membership/join.h), in a directory
 * without a log. The caller then puts the key in place and calls node_data_open. Errors: as there.
 */
MUST_USE int node_data_join(const struct node_data_options *options,
                            const struct configuration *founders, const struct welcome *welcome,
                            struct error *error);

/* Tells the state or the spare store which format the log allows by now. Call it before a write or
 * a defragmentation, on any thread. */
void node_data_follow_format(const struct node_data *data, struct store *state);

/* Does a whole pass of the scrubber over the log and the state. `error` gets one line.
 * Errors: ERR_CORRUPT (the log is damaged), ERR_STATE_DAMAGED, ERR_IO. */
MUST_USE int node_data_scrub(const struct node_data *data, struct error *error);

/* Restores a new state machine from the open state database, whose last flush has reached the index
 * `applied`. Changes no file. `error` gets one line. Errors: ERR_STATE_DAMAGED, ERR_IO. */
MUST_USE int node_data_reload(const struct node_data *data, uint64_t applied,
                              struct state **ret_machine, struct error *error);

/* Marks the state at this path as this node's, if it is on files. Errors: ERR_NO_SPACE, ERR_IO. */
MUST_USE int node_data_own(const struct node_data *data, const char *path, struct error *error);

/* Whether any node has marked the state at this path. A snapshot is marked once it is complete. */
bool node_data_has_owner(const char *path);

/* Whether the state at this path is marked as that of a node with another key. */
bool node_data_is_foreign(const char *path, const struct node_key *key);

/* Reads the whole state at this path, changes no file, and returns whether it has met damage. */
bool node_data_is_damaged(const char *path);

/* Makes a directory and its missing parents, durably. `error` gets one line. Errors: ERR_NO_SPACE,
 * ERR_IO. */
MUST_USE int node_data_make_dirs(const char *dir, struct error *error);

/* Closes what is still there; members that were handed on and set to NULL are left alone. */
void node_data_close(struct node_data *data);

/* node_snapshot.c. One thread at a time, and another for SNAPSHOT_DEFRAGMENT. */

/* Does the job and sets job->err; with a fatal one or ERR_UNREADABLE, `error` gets one line.
 * SNAPSHOT_SWITCH replaces data->state, so no other thread may use that meanwhile. */
void node_snapshot_run(struct node_data *data, struct snapshot_job *job, struct error *error);

/* Appends a row to a chunk, whose buffer has no limit. Any thread. */
void node_snapshot_put_row(struct buf *chunk, struct bytes key, struct bytes value);

/* The node stops: deletes a snapshot that is not complete. If it has filled the disk, the next
 * start needs the room. A complete one stays, because the log may name it. */
void node_snapshot_abandon(struct node_data *data);

/* Part of node_data_close. Deletes nothing. */
void node_snapshot_close(struct node_data *data);

/* Reads the rows of a fetch from the state database into `rows`, which are NULL at first and stay
 * so where there is none. The references are the caller's, also after an error. Lowers the fetch's
 * count if optional rows would take much memory, and after an error so that the failed row is the
 * last. Any thread. Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int node_fetch_rows(struct store *state, struct replica_fetch *fetch, struct blob **rows);

#endif

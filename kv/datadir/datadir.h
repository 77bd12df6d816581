/*
 * datadir.h - a data directory as a node or an offline tool holds it: the member file, the key, the
 * open stores, and the limits that fit its disks.
 *
 * node_dir.h describes the small files, and node_data.h the stores. All functions block, and one
 * that fails puts a line into `error`.
 */
#ifndef SYNOD_KV_SERVER_DATADIR_H
#define SYNOD_KV_SERVER_DATADIR_H

#include "base/error.h"
#include "kv/datadir/node_data.h"
#include "kv/datadir/node_dir.h"
#include "kv/membership/heal.h"
#include "kv/replica/space_plan.h"

#define REMEDY_REMOVED                                                                             \
    "to bring it back, run the command that 'synod member add' or 'replace' prints, "              \
    "with this --data-dir"

struct tls_identity;

struct datadir_options {
    const char *path;
    struct identity identity; /* what is zero here is taken from the directory */
    bool create;              /* the cluster is new: make the directory if there is none */
    bool heal;                /* node.heal is auto */
    const char *log_store;    /* names in the table of store.h */
    const char *state_store;
    size_t log_write_buffer;
    size_t state_write_buffer;
    size_t state_cache;
    uint32_t state_filter_bits;
    bool reserve;            /* storage.reserve */
    uint32_t space_defaults; /* as space_request.defaults: the limits that a small disk lowers */
    uint64_t request_bytes;  /* the largest write, which the lowered limits must still admit */
};

struct datadir {
    const char *path;
    const struct datadir_options *options;
    const struct replica_options *replica; /* the configured members and limits */
    struct node_card found;                /* the member file as it was loaded */
    struct node_card card;                 /* the member file as it should be now */
    bool card_due;                         /* `card` has yet to be written */
    struct identity identity;              /* that of the options, completed from `found` */
    struct state_options machine;          /* those of `replica`, completed from `found` */
    struct tls_identity *key;              /* who this node is to its peers; may be NULL */
    struct space_request request;          /* what `plan` was made from */
    struct space_plan plan;                /* the limits that count in place of configured ones */
    struct node_data data;
    /* The log has made this many writes durable. Whoever writes to it counts on. A count that is
     * set before datadir_open comes from an earlier run, and the log must still have as many. */
    uint64_t written;
    bool log_is_whole; /* datadir_open has found a damaged state, which the log can rebuild. */
};

/* Touches no file. Both options are borrowed until datadir_release, which closes the stores. */
void datadir_init(struct datadir *d, const struct datadir_options *options,
                  const struct replica_options *replica);
void datadir_release(struct datadir *d);

/* Locks the directory, unless *lock_fd is already a descriptor. The caller closes it, so the lock
 * may outlast `d`. Errors: those of node_dir_lock. */
MUST_USE int datadir_lock(const struct datadir *d, int *lock_fd, struct error *error);

/* Finishes an interrupted join, and loads the member file. With `own_only` it ignores a member file
 * that names another key. Errors: ERR_VERSION, ERR_INVALID (a restore has not finished), and those
 * of datadir_lock. */
MUST_USE int datadir_prepare(struct datadir *d, bool own_only, int *lock_fd, struct error *error);

/* Completes `identity` and `machine` from the member file. `name` is the member's name in the
 * command, or "". */
void datadir_identify(struct datadir *d, const char *name);

/* Plans the limits, opens the stores and the key, and counts this start. If DIR/rebuild exists, it
 * sets the state aside. Errors: ERR_MEMBER_UNKNOWN (removed), ERR_STALE (the log has fewer writes
 * than `written`), and those of node_data_open. */
MUST_USE int datadir_open(struct datadir *d, struct error *error);

/* Loads the member file and opens the stores as a start would, but changes no file. `running` says
 * that a node uses the directory. Errors: ERR_AGAIN (a start must first finish a join), and those
 * of datadir_prepare and datadir_open. */
MUST_USE int datadir_open_read_only(struct datadir *d, bool running, struct error *error);

/* Whether `card` lacks this configuration, of which the node is a member. */
bool datadir_card_outdated(const struct datadir *d, const struct configuration *now);

/* Puts an outdated card right, and sets `card_due` unless the file is as it should be. */
void datadir_update_card(struct datadir *d, const struct configuration *now);

/* Returns options for node_data_open or node_data_join, with which the key goes into d->key. */
struct node_data_options datadir_data_options(struct datadir *d);

/* Does logstore_recover for the log of a stopped node. The log also counts as condemned if
 * DIR/written shows that it has lost its end. A copy of a directory may lack that file and its key.
 */
MUST_USE int datadir_recover_log(const char *dir, struct logstore *log, uint64_t from,
                                 struct logstore_recovery *ret_recovery, struct error *error);

/* An open_key of node_data.h that changes no file. `ctx` is a struct tls_identity **. */
MUST_USE int datadir_peek_key(void *ctx, const char *path, bool create, struct node_key *ret_key,
                              struct error *error);

/* Returns a signer that borrows the key. */
struct signer datadir_signer(struct tls_identity *key);

/* C9: the cluster was repaired without this node. Marks the directory as removed, with the index at
 * which the histories parted. `last` is the node's last entry. Errors: ERR_NO_SPACE, ERR_IO. */
MUST_USE int datadir_give_up(const struct datadir *d, const struct configuration *forced,
                             uint64_t last, struct error *error);

/* Says that the directory is that of a removed member. Returns ERR_MEMBER_UNKNOWN. */
MUST_USE int datadir_was_removed(const struct datadir *d, struct error *error);

/* Says that the directory belongs to another member than the command's. Returns ERR_MISMATCH. */
MUST_USE int datadir_not_ours(const struct datadir *d, const char *name, const char *cluster,
                              struct error *error);

/* ---- datadir_space.c */

/* Fits the limits to the disks, before the stores are opened. `members` may be NULL. */
void datadir_plan(struct datadir *d, const struct configuration *members);

/* Returns the replica's options as they are now, with the planned limits in place. */
struct replica_options datadir_replica_options(struct datadir *d);

/* Logs the planned limits if they differ from the configured ones. */
void datadir_log_plan(const struct datadir *d);

/* ---- datadir_heal.c: the facts for heal_decide */

/* Whether the log or the state is kept only in memory. */
bool datadir_is_volatile(const struct datadir *d);

/* Decides about a damaged state beside a sound log. `automatic` is node.heal. Any thread. */
struct heal_decision datadir_decide_rebuild(const char *path, bool automatic);

/* Collects the facts about any other cause. Unless they say that the key or the member file is
 * lost, d->key is then the node's old key. */
struct heal_facts datadir_heal_facts(struct datadir *d, int cause);

/* Returns the advice to give the member a new disk, with the exact command. `name` counts if the
 * member file is lost, and may be "". `tls` says that the cluster's clients speak TLS. */
struct error_line datadir_replace_advice(const struct datadir *d, const char *name, bool tls);

#endif

/*
 * migrate_node.c - see migrate_node.h.
 */
#include "tools/offline/migrate_node.h"

#include <inttypes.h>

#include "base/enc.h"
#include "base/mem.h"
#include "base/text/shell.h"
#include "consensus/consensus.h"
#include "kv/datadir/node_data.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/log/logrow.h"
#include "tools/offline/migrate.h"

enum { SMALL_ROW_MAX = 4096 }; /* more than any row needs that is not an entry or a record */

int migrate_node_unusable(const struct migrate_node *node, int err, struct error *error)
{
    error_drop_advice(error);
    error_advise(error,
                 "leave out %s if the cluster has other nodes, or give a copy of it that was "
                 "made after it last ran",
                 node->dir);
    return err;
}

int migrate_node_damaged(const struct migrate_node *node, const char *name, struct store *store,
                         int err, struct error *error)
{
    const char *cause = store_last_error(store);
    error_add(error, err, "%s/%s: %s", node->dir, name,
              cause[0] != '\0' ? cause : "a row is damaged or missing");
    return migrate_node_unusable(node, err == ERR_IO ? ERR_IO : ERR_CORRUPT, error);
}

static int open_store(const struct migrate_node *node, const char *name, struct store **ret_store,
                      struct error *error)
{
    const struct store_options options = {.read_only = true};
    int err = store_open(store_by_name("leveldb"), node_dir_path(node->dir, name).text, &options,
                         ret_store, error);
    if (err == ERR_LOCKED) {
        error_clear(error);
        return FAIL_ADVISE(error, err, CAUSE("the node that uses %s is running", node->dir),
                           ADVICE("stop all nodes of the cluster first"));
    }
    if (err == ERR_NOT_FOUND || err == ERR_CORRUPT) {
        return migrate_node_unusable(node, ERR_CORRUPT, error);
    }
    return err;
}

int migrate_node_open_state(const struct migrate_node *node, struct store **ret_state,
                            struct error *error)
{
    return open_store(node, "state", ret_state, error);
}

/* ---- The log ---- */

static int get_row(const struct migrate_node *node, enum logrow_tag tag, struct buf *row)
{
    const struct logrow_key key = logrow_key(tag, 0);
    return store_get(node->log, logrow_key_bytes(&key), row);
}

/* Errors: ERR_VERSION (the row is sound, but not of 0.1.0), ERR_CORRUPT. */
static int parse_identity(struct migrate_node *node, struct bytes row)
{
    struct identity present;
    struct reader in;
    uint32_t ids[NODES_MAX];
    if (logrow_get_identity(row, &present) == ERR_CORRUPT) {
        return ERR_CORRUPT;
    }
    reader_init(&in, bytes_after(row, LOGROW_VERSION_AT));
    if (reader_u32(&in) != LOGROW_VERSION_0_1_0) {
        return ERR_VERSION;
    }
    node->cluster = reader_u64(&in);
    node->id = reader_u32(&in);
    node->engine = reader_u8(&in);
    const uint32_t count = reader_u32(&in);
    for (uint32_t i = 0; i < count && i < NODES_MAX; i++) {
        ids[i] = reader_u32(&in);
    }
    bool sound = !in.failed && reader_left(&in) == 0 && count <= NODES_MAX &&
                 membership_init(&node->members, ids, count) == OK &&
                 membership_rank(&node->members, node->id) >= 0 &&
                 engine_by_id(node->engine) != NULL;
    return sound ? OK : ERR_CORRUPT;
}

/* Errors: ERR_VERSION, ERR_STALE, and those of a store. */
static int read_head(struct migrate_node *node, struct buf *row)
{
    struct hard_state hard = {0};
    struct logrow_trimmed trimmed = {0};
    int err = get_row(node, LOGROW_IDENTITY, row);
    err = err != OK ? err : parse_identity(node, buf_bytes(row));
    err = err != OK ? err : get_row(node, LOGROW_HARD, row);
    err = err != OK ? err : logrow_get_hard(buf_bytes(row), &hard);
    err = err != OK ? err : get_row(node, LOGROW_TRIMMED, row);
    err = err != OK ? err : logrow_get_trimmed(buf_bytes(row), &trimmed);
    if (err != OK) {
        return err;
    }
    node->committed = hard.commit;
    node->trimmed = trimmed.pos.index;
    node->last = trimmed.pos;
    err = get_row(node, LOGROW_STALE, row);
    if (err == OK) {
        return ERR_STALE;
    }
    return err == ERR_NOT_FOUND ? OK : err;
}

static void rewind_entries(const struct migrate_node *node)
{
    const struct logrow_key key = logrow_key(LOGROW_ENTRY, node->trimmed + 1);
    store_iter_seek(node->entries, logrow_key_bytes(&key));
}

/* Returns the index of the entry at the iterator, or 0 after the last one. */
static uint64_t next_index(const struct migrate_node *node)
{
    if (!store_iter_valid(node->entries)) {
        return 0;
    }
    const struct bytes key = store_iter_key(node->entries);
    return key.size == LOGROW_KEY_SIZE_MAX && key.data[0] == LOGROW_ENTRY
               ? enc_get_be64(key.data + 1)
               : 0;
}

static int find_last(struct migrate_node *node)
{
    int err = store_iter_new(node->log, &node->entries);
    if (err != OK) {
        return err;
    }
    for (rewind_entries(node); next_index(node) != 0; store_iter_next(node->entries)) {
        struct logrow_entry entry;
        err = logrow_get_entry(next_index(node), store_iter_value(node->entries), &entry);
        if (err != OK) {
            return err;
        }
        node->last = (struct log_pos) {.index = next_index(node), .epoch = entry.epoch};
    }
    err = store_iter_error(node->entries);
    rewind_entries(node);
    return err;
}

static int open_log(struct migrate_node *node, struct buf *row, struct error *error)
{
    int err = open_store(node, "log", &node->log, error);
    if (err != OK) {
        return err;
    }
    err = read_head(node, row);
    if (err == ERR_VERSION) {
        return FAIL_ADVISE(error, err, CAUSE("%s is not from synod 0.1.0", node->dir),
                           ADVICE("a directory of 1.0.0 or later needs no migration, and 'synod "
                                  "check --data-dir %s' says whether it opens",
                                  shell_word(node->dir).text));
    }
    if (err == ERR_STALE) {
        error_add(error, err, "%s is an old copy, which the other nodes have refused", node->dir);
        return migrate_node_unusable(node, ERR_CORRUPT, error);
    }
    err = err != OK ? err : find_last(node);
    return err == OK ? OK : migrate_node_damaged(node, "log", node->log, err, error);
}

/* ---- The whole directory ---- */

static int read_meta(struct migrate_node *node, struct buf *row, struct error *error)
{
    struct store *state = NULL;
    int err = migrate_node_open_state(node, &state, error);
    if (err != OK) {
        return err;
    }
    err = store_get(state, bytes_of((uint8_t[]) {ROW_META}, 1), row);
    err = err != OK ? err : row_meta_parse(buf_bytes(row), &node->meta);
    if (err == ERR_NOT_FOUND) {
        err = OK; /* the node has not written its state yet */
    } else if (err != OK) {
        err = migrate_node_damaged(node, "state", state, err, error);
    }
    store_close(state);
    return err;
}

int migrate_node_open(struct migrate_node *node, const char *dir, struct error *error)
{
    struct buf row;
    *node = (struct migrate_node) {.dir = dir};
    int err = node_dir_stopped(dir, error);
    if (err == ERR_NOT_FOUND) {
        error_drop_advice(error);
        error_advise(error, "give the data directory of each node, and make sure that its disk is "
                            "mounted");
    }
    buf_init(&row, SMALL_ROW_MAX);
    err = err != OK ? err : open_log(node, &row, error);
    err = err != OK ? err : read_meta(node, &row, error);
    buf_release(&row);
    if (err != OK) {
        return err;
    }
    const uint64_t applied = node->meta.applied;
    if (applied < node->trimmed || applied > node->last.index) {
        error_add(error, ERR_CORRUPT,
                  "%s is damaged: its state is at entry %" PRIu64
                  ", but its log goes from entry %" PRIu64 " to %" PRIu64,
                  dir, applied, node->trimmed + 1, node->last.index);
        return migrate_node_unusable(node, ERR_CORRUPT, error);
    }
    node->committed = u64_max(applied, u64_min(node->committed, node->last.index));
    return OK;
}

void migrate_node_close(struct migrate_node *node)
{
    store_iter_free(node->entries);
    store_close(node->log);
    *node = (struct migrate_node) {0};
}

static int take_entry(struct migrate_node *node, uint64_t index, struct migrate_copy *copy)
{
    struct logrow_entry entry;
    int err = logrow_get_entry(index, store_iter_value(node->entries), &entry);
    if (err != OK) {
        return err;
    }
    struct blob *owner = bytes_empty(entry.bytes) ? NULL : blob_copy(entry.bytes);
    err = value_new_adopt(&entry.head, blob_bytes(owner), owner, &copy->value);
    if (err != OK) {
        blob_unref(owner);
        return err;
    }
    copy->epoch = entry.epoch;
    store_iter_next(node->entries);
    return OK;
}

int migrate_node_read(struct migrate_node *node, uint64_t index, struct migrate_copy *ret_copy,
                      struct error *error)
{
    struct migrate_copy copy = {.committed = index <= node->committed};
    /* The Paxos engines may leave a slot empty until it is committed. Raft never does. */
    const uint64_t no_gaps_to = node->engine == ENGINE_RAFT ? node->last.index : node->committed;
    int err = store_iter_error(node->entries);
    if (err == OK && next_index(node) == index) {
        err = take_entry(node, index, &copy);
    } else if (err == OK && index > node->trimmed && index <= no_gaps_to) {
        err = ERR_CORRUPT;
    }
    if (err != OK) {
        return migrate_node_damaged(node, "log", node->log, err, error);
    }
    *ret_copy = copy;
    return OK;
}

bool migrate_is_needed(const char *dir)
{
    struct migrate_node node = {.dir = dir};
    const struct store_options options = {.read_only = true, .unlocked = true};
    struct buf row;
    if (node_dir_has(dir, "key")) {
        return false; /* 0.1.0 had no keys; this saves reading the log */
    }
    buf_init(&row, SMALL_ROW_MAX);
    bool needed = store_open(store_by_name("leveldb"), node_dir_path(dir, "log").text, &options,
                             &node.log, NULL) == OK &&
                  get_row(&node, LOGROW_IDENTITY, &row) == OK &&
                  parse_identity(&node, buf_bytes(&row)) == OK;
    migrate_node_close(&node);
    buf_release(&row);
    return needed;
}

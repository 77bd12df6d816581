/*
 * survivor_files.c - see survivor_files.h.
 */
#include "kv/offline/survivor_files.h"

#include "base/mem.h"
#include "kv/datadir/datadir.h"
#include "kv/disk/store_kind.h"
#include "kv/state/rows.h"

static const char *const states[] = {"state", "state2"};

/* Returns the index up to which this state has applied the log, or 0 if it cannot be read. */
static uint64_t applied_by(const char *path)
{
    static const uint8_t key[] = {ROW_META};
    const struct store_options options = {.series = ROW_RECORD, .read_only = true};
    struct store *state = NULL;
    struct row_meta meta;
    struct buf row;
    buf_init(&row, ROW_META_SIZE);
    bool known = store_open(store_of_states(), path, &options, &state, NULL) == OK &&
                 store_get(state, bytes_of(key, sizeof key), &row) == OK &&
                 row_meta_parse(buf_bytes(&row), &meta) == OK;
    buf_release(&row);
    store_close(state);
    return known ? meta.applied : 0;
}

/* A log that was cut before the bootstrap names no key, and then any state may be its own. */
static bool is_foreign(const char *path, struct logstore *log)
{
    const struct node_key key = logstore_read_own_key(log);
    return !node_key_none(&key) && node_data_is_foreign(path, &key);
}

struct survivor_state survivor_state_find(const char *dir, struct logstore *log)
{
    const char *named = states[logstore_snapshots(log) % 2];
    const char *other = states[(logstore_snapshots(log) + 1) % 2];
    struct survivor_state s = {.switched = !node_dir_has(dir, named) && node_dir_has(dir, other)};
    s.path = node_dir_path(dir, s.switched ? other : named);
    s.applied = is_foreign(s.path.text, log) ? 0 : applied_by(s.path.text);
    return s;
}

uint64_t survivor_state_reach(const char *dir)
{
    return u64_max(applied_by(node_dir_path(dir, states[0]).text),
                   applied_by(node_dir_path(dir, states[1]).text));
}

/* In a log that has lost writes, an entry after the commit index may be one that they replaced. */
static bool ends_before_state(const char *dir, struct logstore *log,
                              const struct logstore_recovery *r)
{
    const struct survivor_state state = survivor_state_find(dir, log);
    return state.applied > r->last || (state.switched && state.applied > 0) ||
           (r->condemned && state.applied > u64_max(r->hard.commit, r->trimmed.index));
}

bool survivor_log_is_damaged(const char *dir)
{
    const struct logstore_options options = {.condemned = true, .read_only = true};
    uint64_t bytes = 0;
    struct error ignored = {0};
    struct logstore *log = NULL;
    struct logstore_recovery recovery = {0};
    int err = logstore_open_existing(node_dir_path(dir, "log").text, &options, &log, NULL);
    err = err != OK ? err : datadir_recover_log(dir, log, UINT64_MAX, &recovery, &ignored);
    if (err == OK && ends_before_state(dir, log, &recovery)) {
        err = ERR_CORRUPT;
    }
    for (bool more = err == OK; more; more = err == ERR_AGAIN) {
        err = logstore_scrub(log, &bytes, &ignored);
    }
    logstore_recovery_release(&recovery);
    logstore_close(log);
    return err == ERR_CORRUPT;
}

/*
 * survivor_files.c - see survivor_files.h.
 */
#include "tools/offline/survivor_files.h"

#include <dirent.h>
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "kv/datadir/datadir.h"
#include "kv/datadir/state_folder.h"
#include "kv/disk/store_kind.h"
#include "kv/state/rows.h"

/* Returns the index up to which this state has applied the log, or 0 if it cannot be read. */
static uint64_t applied_by(const char *path, bool lost_end)
{
    static const uint8_t key[] = {ROW_META};
    const struct store_options options = {.series = ROW_RECORD,
                                          .read_only = true,
                                          .salvage.lost_end = lost_end};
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
    const char *name = state_folder_find(dir, log);
    struct survivor_state s = {.switched = strcmp(name, state_folder_current(log)) != 0,
                               .path = node_dir_path(dir, name)};
    s.applied = is_foreign(s.path.text, log) ? 0 : applied_by(s.path.text, false);
    return s;
}

static void tell_state(const char *dir, struct error *error)
{
    const uint64_t applied = u64_max(applied_by(node_dir_path(dir, STATE_FIRST).text, true),
                                     applied_by(node_dir_path(dir, STATE_SECOND).text, true));
    if (applied > 0) {
        error_advise(error, "the state in %s reaches index %" PRIu64, dir, applied);
    }
}

void survivor_tell_states(const char *dir, struct error *error)
{
    tell_state(dir, error);
    DIR *list = opendir(dir);
    if (list == NULL) {
        return;
    }
    for (const struct dirent *e = readdir(list); e != NULL; e = readdir(list)) {
        if (bytes_has_prefix(bytes_str(e->d_name), bytes_str("damaged-"))) {
            tell_state(node_dir_path(dir, e->d_name).text, error);
        }
    }
    (void) closedir(list); /* Nothing was written. */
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

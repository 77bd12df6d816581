/*
 * offline_restore.c - a founder's data directory from a snapshot file (docs/guide/backup.md).
 *
 * It makes a new directory, and installs the rows as a state transfer does (node_snapshot.c). They
 * count as entry 1 of a log that is trimmed behind it. So a member that lacks them cannot replay
 * the log from an empty state, and takes a snapshot from its peers.
 *
 * The file `restoring` is the first thing in the directory, and its deletion completes the restore.
 */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/durable.h"
#include "base/enc.h"
#include "base/mem.h"
#include "base/version.h"
#include "kv/datadir/layout.h"
#include "kv/datadir/state_folder.h"
#include "kv/disk/store_dir.h"
#include "kv/disk/store_kind.h"
#include "tools/offline/offline.h"
#include "tools/offline/snapshot_file.h"
#include "kv/state/rows.h"
#include "kv/state/session/session.h"

enum { CHUNK_BYTES = 4 << 20 }; /* each costs a few syncs */

/* No node can lead in this epoch, because all founders begin in it. */
static const struct log_pos origin = {.index = 1, .epoch = 1};

struct restore {
    struct node_data *data;
    const struct snapshot_file *file;
    struct buf chunk;
    uint64_t evicted_use; /* for the row that replaces the sessions; 0 if none is due */
    struct error *error;
};

static int write_chunk(struct restore *r, bool last)
{
    /* If the file has changed since its check, snapshot_file_rows fails before the last chunk. */
    struct snapshot_job job = {.kind = SNAPSHOT_WRITE,
                               .checked = r->file->checked,
                               .chunk = value_new_chunk(buf_bytes(&r->chunk)),
                               .last = last};
    node_snapshot_run(r->data, &job, r->error);
    value_unref(job.chunk);
    state_free(job.state);
    buf_clear(&r->chunk);
    return job.err;
}

/* The hash lets founders see that they have the same file (handshake.c). */
static void add_meta(struct restore *r, struct row_meta meta)
{
    uint8_t row[ROW_META_SIZE];
    meta.applied = origin.index;
    meta.hash = enc_get_be64(r->file->sum);
    if (r->file->cluster_format < FORMAT_DATED_SESSIONS) {
        meta.session_clock = 0;
    }
    r->evicted_use = meta.session_clock;
    meta.sessions = r->evicted_use != 0;
    row_meta_encode(&meta, row);
    node_snapshot_put_row(&r->chunk, bytes_of((uint8_t[]){ROW_META}, 1), bytes_of(row, sizeof row));
}

/* The sessions count as evicted, so that no copy of a dated write in the file is applied again. */
static void add_evicted(struct restore *r)
{
    if (r->evicted_use == 0) {
        return;
    }
    uint8_t key[ROW_SESSION_KEY_SIZE];
    struct blob *row = session_evicted_row_new(r->evicted_use);
    row_session_key(0, key);
    node_snapshot_put_row(&r->chunk, bytes_of(key, sizeof key), blob_bytes(row));
    blob_unref(row);
    r->evicted_use = 0;
}

static int add_row(void *ctx, struct bytes key, struct bytes value)
{
    struct restore *r = ctx;
    struct row_meta meta = {0};
    int err = r->chunk.size >= CHUNK_BYTES ? write_chunk(r, false) : OK;
    switch (key.data[0]) {
    case ROW_META:
        err = err != OK ? err : row_meta_parse(value, &meta);
        add_meta(r, meta);
        break;
    case ROW_SESSION: /* the first writes of new nodes would pass for repetitions */
        add_evicted(r);
        break;
    case ROW_ALARMS:   /* they are about the old members and their disks */
    case ROW_TIMELINE: /* it has not counted the time since */
        break;
    default:
        node_snapshot_put_row(&r->chunk, key, value);
    }
    return err;
}

static int write_state(struct node_data *data, const struct snapshot_file *file,
                       struct error *error)
{
    struct restore r = {.data = data, .file = file, .error = error};
    buf_init(&r.chunk, SIZE_MAX / 2);
    if (file->rows_size == 0) { /* of a cluster that had applied nothing */
        int64_t compacted = file->revision > 1 ? (int64_t) file->revision : -1;
        add_meta(&r, (struct row_meta){.revision = (int64_t) file->revision,
                                       .compact_revision = compacted,
                                       .swept_revision = compacted});
    }
    int err = snapshot_file_rows(file, add_row, &r, error);
    err = err != OK ? err : write_chunk(&r, true);
    buf_release(&r.chunk);
    if (err != OK && error->code == OK) {
        return FAIL(error, ERR_CORRUPT, "%s has changed since it was checked", file->name);
    }
    return err;
}

/* A table without members holds what this founder proposes (formation.h). It also has the format in
 * which the state is then written. */
static int configure_log(struct node_data *data, const struct restore_plan *plan,
                         struct error *error)
{
    const struct configuration table = {.format = (uint16_t) plan->file->cluster_format,
                                        .first_revision = plan->first_revision};
    int err = logstore_configure(data->log, &table);
    return err == OK ? OK
                     : FAIL(error, err, "cannot write the log: %s", logstore_last_error(data->log));
}

static int begin_log(struct node_data *data, struct error *error)
{
    struct snapshot_label label = {.pos = origin};
    const struct log_write write = {.hard_set = true,
                                    .hard = {.epoch = origin.epoch, .commit = origin.index},
                                    .snapshot = &label};
    const struct log_write *const writes[] = {&write};
    int err = logstore_write(data->log, writes, 1);
    if (err != OK) {
        return FAIL(error, err, "cannot write the log: %s", logstore_last_error(data->log));
    }
    struct snapshot_job job = {.kind = SNAPSHOT_SWITCH};
    node_snapshot_run(data, &job, error);
    return job.err;
}

static int fill(const struct datadir_options *o, const struct replica_options *replica,
                const struct restore_plan *plan, struct error *error)
{
    struct datadir d;
    datadir_init(&d, o, replica);
    datadir_plan(&d, replica->file);
    struct node_data_options options = datadir_data_options(&d);
    options.create = true;
    int err = node_data_open(&options, &d.data, error);
    err = err != OK ? err : configure_log(&d.data, plan, error);
    err = err != OK ? err : write_state(&d.data, plan->file, error);
    err = err != OK ? err : begin_log(&d.data, error);
    err = err != OK ? err : node_data_scrub(&d.data, error); /* It reads from the disk. */
    if (err == OK && plan->note_name != NULL) {
        err = node_dir_write(o->path, plan->note_name, bytes_str(plan->note), error);
    }
    datadir_release(&d);
    return err;
}

/* Deletes all that `fill` makes, durably. */
static int clear(const struct datadir_options *o, struct error *error)
{
    static const char *const stores[] = {"log", STATE_FOLDERS};
    static const char *const files[] = {"key", "written", RESTORED_ALONE, RESTORED_MEMBERS};
    const char *dir = o->path;
    int err = OK;
    for (size_t i = 0; i < ARRAY_SIZE(stores) && err == OK; i++) {
        err = store_destroy(store_by_name(i == 0 ? o->log_store : o->state_store),
                            node_dir_path(dir, stores[i]).text, NULL, error);
    }
    for (size_t i = 0; i < ARRAY_SIZE(files) && err == OK; i++) {
        err = node_dir_has(dir, files[i]) ? node_dir_delete(dir, files[i], error) : OK;
    }
    return err != OK ? err : node_dir_sync(dir, error);
}

static int check_unused(const char *dir, struct error *error)
{
    static const char *const harmless[] = {"lock", "file.tmp", "lost+found"};
    uint32_t count = node_dir_count(dir, "");
    if (errno != 0 && !errno_is_missing(errno)) {
        return FAIL(error, ERR_IO, "cannot list %s: %s", dir, strerror(errno));
    }
    for (size_t i = 0; i < ARRAY_SIZE(harmless) && count > 0; i++) {
        count -= node_dir_has(dir, harmless[i]) ? 1 : 0;
    }
    count -= store_dir_is_vacant(node_dir_path(dir, "log").text) ? 1 : 0;
    count -= layout_has_guard(dir) ? 1 : 0;
    /* After a failed restore, somebody may have given the log a disk that is in use. */
    if (node_dir_has(dir, "restoring") && store_has_other_files(node_dir_path(dir, "log").text)) {
        return FAIL_ADVISE(error, ERR_EXISTS, CAUSE("%s/log holds files that are not a log", dir),
                           ADVICE("give the log an empty directory of its own"));
    }
    if (count == 0 || node_dir_has(dir, "restoring")) {
        return OK;
    }
    return FAIL_ADVISE(error, ERR_EXISTS,
                       CAUSE("%s is not empty, and a restore never overwrites data", dir),
                       ADVICE("give another one (--data-dir), or move that directory aside if no "
                              "node runs from it"));
}

/* The directory is locked and unused. After a failure the mark stays: else `serve --init` would
 * take the directory for that of a new, empty store. */
static int restore(const struct datadir_options *o, const struct replica_options *replica,
                   const struct restore_plan *plan, struct error *error)
{
    const char *dir = o->path;
    int err = node_dir_write(dir, "restoring", bytes_str("A restore has not finished.\n"), error);
    err = err != OK || !plan->guarded ? err : layout_make_guard(dir, error);
    err = err != OK ? err : clear(o, error);
    err = err != OK ? err : fill(o, replica, plan, error);
    err = err != OK ? err : node_dir_sync(dir, error);
    if (err == OK) {
        return node_dir_delete(dir, "restoring", error);
    }
    error_drop_advice(error); /* it is meant for a node */
    error_advise(error, "nothing was restored; fix the cause, and repeat the command");
    ERR_IGNORE(clear(o, NULL)); /* the next try does the rest */
    return err;
}

int offline_restore(const struct datadir_options *o, const struct replica_options *replica,
                    const struct restore_plan *plan, struct error *error)
{
    int lock = -1;
    if (!store_persists(store_by_name(o->log_store)) ||
        !store_persists(store_by_name(o->state_store))) {
        return FAIL_ADVISE(error, ERR_INVALID,
                           CAUSE("a store in memory would not keep what is restored"),
                           ADVICE("leave storage.log and storage.state at their defaults"));
    }
    int err = check_unused(o->path, error); /* before the lock makes a file there */
    err = err != OK ? err : node_data_make_dirs(o->path, error);
    err = err != OK ? err : node_dir_lock(o->path, &lock, error);
    if (err != OK) {
        return err;
    }
    err = check_unused(o->path, error);
    err = err != OK ? err : restore(o, replica, plan, error);
    (void) close(lock); /* nothing was written */
    return err;
}

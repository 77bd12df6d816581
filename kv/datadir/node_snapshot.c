/*
 * node_snapshot.c - the jobs of kv/replica/snapshot_job.h on a node's databases.
 *
 * A chunk is rows of the state database in the order of their keys, each as
 *
 *     key size varint | key | value size varint | value
 */
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "kv/datadir/node_data.h"
#include "kv/disk/remedy.h"
#include "kv/state/footprint.h"
#include "kv/state/put.h"
#include "kv/state/rows.h"

/* Rows that come in order make tables that do not overlap. LevelDB's work for each new table grows
 * with the number of tables, so a large state gathers its chunks for large ones. They stay a small
 * share of what is written, because the syncs of a log on the same disk wait behind a table. */
enum { GATHER_SHARE = 16, GATHER_BUFFERS = 3 };

/* The sender. */

static struct node_view *view_of(struct node_data *data, uint32_t peer, uint8_t view)
{
    if (view != 0) {
        return &data->views[NODES_MAX + view - 1];
    }
    uint32_t i = 0;
    while (data->views[i].peer != peer) {
        i++;
        ASSERT(i < NODES_MAX);
    }
    return &data->views[i];
}

static int read_failed(const struct node_data *data, int err, struct error *error)
{
    error_add(error, err, "state database %s: read failed: %s: %s", data->state_path, err_text(err),
              store_last_error(data->state));
    store_advise(error, store_last_errno(data->state), store_remedy(err));
    return err == ERR_CORRUPT ? ERR_STATE_DAMAGED : err;
}

static int view_open(struct node_data *data, const struct snapshot_job *job, struct error *error)
{
    struct node_view *view = view_of(data, 0, job->view);
    view->peer = job->peer;
    int err = store_iter_new(data->state, &view->rows);
    return err == OK ? OK : read_failed(data, err, error);
}

static void view_close(struct node_view *view)
{
    store_iter_free(view->rows);
    blob_unref(view->next_key);
    *view = (struct node_view){0};
}

void node_snapshot_put_row(struct buf *chunk, struct bytes key, struct bytes value)
{
    put_sized(chunk, key);
    put_sized(chunk, value);
}

static size_t field_size(struct bytes field)
{
    return enc_varint_size(field.size) + field.size;
}

/* A scan that skims goes on behind the records. */
static void skip_records(struct store_iter *it, const struct snapshot_job *job)
{
    static const uint8_t behind[] = {ROW_RECORD + 1};
    if (job->kind == SNAPSHOT_SCAN && job->skims && store_iter_valid(it) &&
        bytes_has_prefix(store_iter_key(it), bytes_of((const uint8_t[]) {ROW_RECORD}, 1))) {
        store_iter_seek(it, bytes_of(behind, sizeof behind));
    }
}

/* The database may have gained records through damage since the start, and every receiver would
 * refuse a wrong number. So the sender has to notice it. */
static int count_row(struct node_view *view, struct bytes key, struct bytes value)
{
    struct row_meta meta = {0};
    int err = OK;
    if (key.size == ROW_META_KEY_SIZE && key.data[0] == ROW_META) {
        err = row_meta_parse(value, &meta);
        view->records_left = meta.records;
    } else if (key.size > 0 && key.data[0] == ROW_RECORD) {
        err = view->records_left-- > 0 ? OK : ERR_CORRUPT;
    }
    return err;
}

/* The next rows go into the chunk, or (NULL) into the job's scan. */
static int view_walk(struct node_view *view, struct snapshot_job *job, struct buf *chunk)
{
    struct store_iter *it = view->rows;
    uint64_t bytes = 0;
    int err = OK;
    for (store_iter_seek(it, blob_bytes(view->next_key)); err == OK && store_iter_valid(it);
         store_iter_next(it), skip_records(it, job)) {
        struct bytes key = store_iter_key(it);
        struct bytes value = store_iter_value(it);
        size_t size = field_size(key) + field_size(value);
        if (bytes > 0 && bytes + size > job->bytes_max) {
            break;
        }
        bytes += size;
        if (chunk != NULL) {
            struct bytes rest;
            node_snapshot_put_row(chunk, key, value);
            err = job->skims ? row_open(key, value, &rest) : OK;
            err = err != OK ? err : count_row(view, key, value);
        } else {
            err = scan_row(&job->scan, key, value);
            job->bytes = bytes;
        }
    }
    job->last = !store_iter_valid(it);
    blob_unref(view->next_key);
    view->next_key = job->last ? NULL : blob_copy(store_iter_key(it));
    err = err != OK ? ERR_CORRUPT : store_iter_error(it); /* the start has read every version */
    err = err == OK && job->last && view->records_left > 0 ? ERR_CORRUPT : err;
    store_iter_pause(it);
    return err;
}

static int view_read(struct node_data *data, struct snapshot_job *job, struct error *error)
{
    struct buf chunk;
    buf_init(&chunk, SIZE_MAX / 2);
    bool read = job->kind == SNAPSHOT_READ;
    ERR_IGNORE(buf_reserve(&chunk, read ? job->bytes_max : 0)); /* it has no limit */
    struct node_view *view = view_of(data, job->peer, job->view);
    int err = view_walk(view, job, read ? &chunk : NULL);
    if (err == OK && read && chunk.size == 0) {
        err = ERR_CORRUPT; /* every flush leaves a row */
    }
    job->chunk = err == OK && read ? value_new_chunk(buf_bytes(&chunk)) : NULL;
    buf_release(&chunk);
    err = err == OK ? OK : read_failed(data, err, error);
    if (err != OK && store_iter_error(view->rows) == OK) {
        store_advise(error, 0, REMEDY); /* The rows are wrong, and the store's errno is older. */
    }
    /* Whatever the cause, a peer's snapshot or a client's backup or hash fails alone. */
    return err == ERR_STATE_DAMAGED || err == ERR_IO ? ERR_UNREADABLE : err;
}

/* The receiver. */

static void spare_close(struct node_spare *spare)
{
    store_close(spare->store);
    store_batch_free(spare->rows);
    state_free(spare->machine);
    *spare = (struct node_spare){0};
}

static int spare_delete(struct node_data *data, struct error *error)
{
    spare_close(&data->spare);
    return store_destroy(data->state_store, data->spare_path, data->state_options.device, error);
}

static int spare_create(struct node_data *data, struct error *error)
{
    struct store_options options = data->state_options;
    options.create = true;
    data->spare.rows = store_batch_new();
    data->spare.machine = state_new(&data->machine_options);
    return store_open(data->state_store, data->spare_path, &options, &data->spare.store, error);
}

/* Gives the chunk's rows to the new state, which checks them, and to the batch. Keys must ascend:
 * else the next start would read other rows than these, or in another order. */
static bool restore_chunk(struct node_spare *spare, const struct snapshot_job *job,
                          struct store_batch *batch)
{
    struct reader r;
    reader_init(&r, job->kind == SNAPSHOT_EMPTY ? bytes_str("") : job->chunk->bytes);
    while (reader_left(&r) > 0) {
        struct bytes key = reader_bytes(&r, reader_varint(&r));
        struct bytes value = reader_bytes(&r, reader_varint(&r));
        if (r.failed || key.size > sizeof spare->key ||
            bytes_compare(key, bytes_of(spare->key, spare->key_size)) <= 0 ||
            (!job->checked && state_restore_row(spare->machine, key, value) != OK)) {
            return false;
        }
        memcpy(spare->key, key.data, key.size);
        spare->key_size = key.size;
        store_batch_put(batch, key, value);
    }
    return !job->last || state_restore_done(spare->machine) == OK;
}

/* Every write is synced: a later sync does not cover an earlier write (store_write). */
static int spare_add(struct node_data *data, const struct snapshot_job *job, struct error *error)
{
    struct node_spare *spare = &data->spare;
    const uint64_t enough = u64_min(spare->written / GATHER_SHARE,
                                    GATHER_BUFFERS * data->state_options.write_buffer_size);
    int err = restore_chunk(spare, job, spare->rows) ? OK : ERR_MALFORMED;
    if (err == OK && (job->last || store_batch_size(spare->rows) >= enough)) {
        node_data_follow_format(data, spare->store);
        err = store_write(spare->store, spare->rows, true);
        spare->written += store_batch_size(spare->rows);
        store_batch_clear(spare->rows);
    }
    /* A last record that rots passes for a torn one, and no log could replace the rows of a
     * snapshot. So an empty batch follows them. */
    if (err == OK && job->last) {
        err = store_write(spare->store, spare->rows, true);
    }
    if (err_is_fatal(err)) {
        error_add(error, err, "snapshot in %s: write failed: %s: %s", data->spare_path,
                  err_text(err), store_last_error(spare->store));
        error_advise(error, "nothing is lost");
        store_advise(error, store_last_errno(spare->store),
                     err == ERR_NO_SPACE ? "make room for a peer's state next to this "
                                           "node's own and start the node again"
                                         : remedy_after_write(err));
    }
    return err;
}

static int spare_write(struct node_data *data, struct snapshot_job *job, struct error *error)
{
    struct node_spare *spare = &data->spare;
    int err = spare->store == NULL ? spare_create(data, error) : OK;
    if (err == OK) {
        err = spare_add(data, job, error);
    }
    if (err == OK && !job->last) {
        job->footprint = footprint_of_restored_rows(spare->machine);
    }
    if (err == OK && job->last) {
        err = node_data_own(data, data->spare_path, error);
    }
    if (err == OK && job->last) {
        job->state = spare->machine;
        spare->machine = NULL;
        store_batch_free(spare->rows);
        spare->rows = NULL;
    }
    return err;
}

static int spare_switch(struct node_data *data, struct error *error)
{
    struct store *old = data->state;
    char *old_path = data->state_path;
    ASSERT(data->spare.store != NULL);
    ASSERT(data->spare.machine == NULL);
    data->state = data->spare.store;
    data->state_path = data->spare_path;
    data->spare.store = old;
    data->spare_path = old_path;
    return spare_delete(data, error);
}

STATIC_ASSERT((int) STATE_ROW_KEY_SIZE < (int) STORE_PLACE_SIZE, "store_defragment deletes places");

static int defragment(struct node_data *data, struct snapshot_job *job, struct error *error)
{
    node_data_follow_format(data, data->state);
    int err = store_defragment(data->state, &job->place, job->bytes_kept);
    job->last = err == OK;
    if (err_is_fatal(err)) {
        error_add(error, err, "state database %s: cannot defragment: %s: %s", data->state_path,
                  err_text(err), store_last_error(data->state));
        store_advise(error, store_last_errno(data->state), remedy_after_write(err));
    }
    return err == ERR_AGAIN ? OK : err == ERR_CORRUPT ? ERR_UNREADABLE : err;
}

void node_snapshot_run(struct node_data *data, struct snapshot_job *job, struct error *error)
{
    int err = OK;
    switch ((enum snapshot_job_kind) job->kind) {
    case SNAPSHOT_OPEN:
        err = view_open(data, job, error);
        break;
    case SNAPSHOT_READ:
    case SNAPSHOT_SCAN:
        err = view_read(data, job, error);
        break;
    case SNAPSHOT_CLOSE:
        view_close(view_of(data, job->peer, job->view));
        break;
    case SNAPSHOT_WRITE:
    case SNAPSHOT_EMPTY:
        err = spare_write(data, job, error);
        break;
    case SNAPSHOT_DISCARD:
        err = spare_delete(data, error);
        break;
    case SNAPSHOT_SWITCH:
        err = spare_switch(data, error);
        break;
    case SNAPSHOT_UNLOAD:
        job->state = state_new(&data->machine_options);
        break;
    case SNAPSHOT_RELOAD:
        err = node_data_reload(data, job->applied, &job->state, error);
        break;
    case SNAPSHOT_DEFRAGMENT:
        job->err = defragment(data, job, error);
        return;
    case SNAPSHOT_DROP_EVIDENCE:
        break; /* it lies outside the databases, so the caller deletes it */
    }
    /* Else somebody has locked, made, removed or damaged the spare database. */
    const bool expected = err == OK || err == ERR_MALFORMED || err == ERR_UNREADABLE;
    job->err = expected || (err_is_fatal(err) && err != ERR_CORRUPT) ? err : ERR_IO;
}

void node_snapshot_abandon(struct node_data *data)
{
    if (data->spare.machine != NULL) {
        ERR_IGNORE(spare_delete(data, NULL)); /* the next start tries again */
    }
}

void node_snapshot_close(struct node_data *data)
{
    for (uint32_t i = 0; i < NODES_MAX + VIEWS_MAX; i++) {
        view_close(&data->views[i]);
    }
    spare_close(&data->spare);
}

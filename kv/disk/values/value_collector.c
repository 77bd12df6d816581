/*
 * value_collector.c - see value_collector.h.
 */
#include "kv/disk/values/value_collector.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"

enum {
    STEP_DELETES_MAX = 16, /* One step deletes at most this many files. */
    GARBAGE_SHARE = 4,     /* A quick run rewrites a file if over a quarter of it is garbage. */
    LAZY_SHARE = 2,        /* A lazy run rewrites a file if over half of it is garbage. */
    SMALL_FILE_SHARE = 16, /* Any run merges the files below a sixteenth of the usual size. */
    FREE_MIN = 1 << 20,
    COMPACTION_SIZE = 48 << 20, /* LevelDB may copy this much beside the rows of a step. */
};

/* A source is a file, or with the id 0 the large values that are in the database itself. */
struct collector_source {
    struct value_file file;
    uint64_t live;              /* This is an upper bound, because deletes go on. */
    struct collector_key first; /* All live values have keys from `first` to `last`. */
    struct collector_key last;
    bool retired;
};

/* The state of one step's walk through the series. */
struct walk {
    struct collector_source *source; /* The walk moves this source's values. NULL is a survey. */
    struct collector_key *next;
    bool finished;
    uint64_t bytes;
    struct value_reader reader;
    struct store_batch *old_rows; /* It has the rows of the moved values, as the walk saw them. */
    struct store_batch
        *new_rows; /* It has their new references in the same order, and file rows. */
};

static struct bytes key_bytes(const struct collector_key *key)
{
    return bytes_of(key->data, key->size);
}

static struct collector_key key_of(struct bytes bytes)
{
    struct collector_key key = {.size = (uint8_t) bytes.size};
    memcpy(key.data, bytes.data, bytes.size);
    return key;
}

void value_collector_release(struct value_collector *c)
{
    value_writer_release(&c->writer);
    free(c->sources);
    *c = (struct value_collector) {.log = c->log};
}

static void run_begin(struct value_collector *c)
{
    struct value_log *v = c->log;
    struct value_file file = {0};
    value_collector_release(c);
    c->writer.dir = v->catalog.dir;
    c->surveyed = key_of(bytes_of(&v->options.series, 1));
    pthread_mutex_lock(&v->base.write_lock);
    value_writer_seal(&v->writer);
    do {
        ARRAY_GROW(c->sources, c->count, c->capacity);
        c->sources[c->count++] = (struct collector_source) {.file = file};
    } while (value_catalog_next(&v->catalog, &file));
    pthread_mutex_unlock(&v->base.write_lock);
    c->phase = c->count > 1 || v->separating ? COLLECTOR_SURVEY : COLLECTOR_DATABASE;
}

/* ---- walking ---- */

static void count_value(struct value_collector *c, struct bytes key, struct value_address address)
{
    uint32_t at = 0;
    LOWER_BOUND(at, c->count, c->sources[at].file.id < address.file);
    if (at < c->count && c->sources[at].file.id == address.file) {
        struct collector_source *source = &c->sources[at];
        source->last = key_of(key);
        source->first = source->live == 0 ? source->last : source->first;
        source->live += value_entry_size(key, address.size);
    }
}

static int visit_row(struct value_collector *c, struct walk *w, struct bytes key, struct bytes row,
                     struct error *error)
{
    struct value_reference reference = {.address.size = (uint32_t) row.size};
    struct bytes value = row;
    int rc = OK;
    w->bytes += key.size + row.size;
    if (value_row_is_reference(row)) {
        rc = value_log_resolve(c->log, key, row, &reference, error);
    } else if (!value_log_wants(c->log, key, row)) {
        return OK;
    }
    if (rc == OK && w->source == NULL) {
        count_value(c, key, reference.address);
    }
    if (rc != OK || w->source == NULL || w->source->file.id != reference.address.file) {
        return rc;
    }
    if (reference.address.file != 0) {
        rc = value_reader_scan(&w->reader, key, reference.address, &value, error);
        w->bytes += value.size;
    }
    /* Only the end of the walk may declare the source empty. */
    w->source->live -= u64_min(w->source->live - 1, value_entry_size(key, value.size));
    store_batch_put(w->old_rows, key, row);
    return rc != OK ? rc : value_log_append(c->log, &c->writer, key, value, w->new_rows, error);
}

/* Visits about a file's worth of bytes from w->next on, and advances w->next. Only the collector
 * retires files, so it needs no pin. */
static int walk(struct value_collector *c, struct walk *w, struct error *error)
{
    struct store_iter *it = NULL;
    int rc = store_iter_new(c->log->rows, &it);
    if (rc != OK) {
        return rc;
    }
    for (store_iter_seek(it, key_bytes(w->next)); rc == OK; store_iter_next(it)) {
        if (!it->valid || !value_log_in_series(c->log, it->key) ||
            (w->source != NULL && bytes_compare(it->key, key_bytes(&w->source->last)) > 0)) {
            w->finished = true;
            rc = it->error;
            break;
        }
        if (it->key.size >= STORE_PLACE_SIZE) {
            rc = FAIL(error, ERR_CORRUPT, "%s: a key is too long", store_dir_path(c->writer.dir));
            break;
        }
        *w->next = key_of(it->key);
        if (w->bytes >= c->log->file_size) {
            break;
        }
        rc = visit_row(c, w, it->key, it->value, error);
    }
    store_iter_free(it);
    return rc;
}

/* ---- writing ---- */

/* Writes to the database, and makes a failure final (D6). The caller holds the write_lock. */
static int write_locked(struct value_log *v, const struct store_batch *batch)
{
    if (v->base.fatal == OK) {
        v->base.fatal = value_log_result(v, store_write(v->rows, batch, true), NULL);
    }
    return v->base.fatal;
}

/* Writes the new references, except for rows that were deleted or replaced since the walk. */
static int commit_moves(struct value_log *v, const struct walk *w)
{
    struct store_batch *batch = store_batch_new();
    struct buf now;
    struct bytes key;
    struct bytes row;
    struct bytes old;
    bool is_delete = false;
    size_t old_at = 0;
    int rc = OK;
    buf_init(&now, SIZE_MAX / 2);
    pthread_mutex_lock(&v->base.write_lock);
    for (size_t at = 0; rc == OK && store_batch_next(w->new_rows, &at, &key, &row, &is_delete);) {
        bool current = value_row_is_file(key);
        if (!current && store_batch_next(w->old_rows, &old_at, &key, &old, &is_delete)) {
            rc = store_get(v->rows, key, &now);
            current = rc == OK && bytes_equal(buf_bytes(&now), old);
            rc = rc == ERR_NOT_FOUND ? OK : rc;
        }
        if (current) {
            store_batch_lend(batch, key, row);
        }
    }
    rc = rc != OK || store_batch_count(batch) == 0 ? rc : write_locked(v, batch);
    pthread_mutex_unlock(&v->base.write_lock);
    buf_release(&now);
    store_batch_free(batch);
    return rc;
}

static int move_values(struct value_collector *c, struct collector_source *source,
                       struct error *error)
{
    struct value_log *v = c->log;
    const struct collector_key from = source->first;
    struct walk w = {.source = source,
                     .next = &source->first,
                     .reader.dir = v->catalog.dir,
                     .old_rows = store_batch_new(),
                     .new_rows = store_batch_new()};
    int rc = walk(c, &w, error);
    rc = rc != OK ? rc : value_log_sync(v, &c->writer, w.new_rows, error);
    rc = rc != OK ? rc : commit_moves(v, &w);
    if (rc == OK && source->file.id == 0 && store_batch_count(w.old_rows) > 0) {
        /* Otherwise a conversion would need the space of all large values twice. */
        (void) store_reclaim(v->rows, key_bytes(&from), key_bytes(&source->first), 0);
    }
    source->live = rc == OK && w.finished ? 0 : source->live;
    value_reader_release(&w.reader);
    store_batch_free(w.old_rows);
    store_batch_free(w.new_rows);
    return rc;
}

/* Retires some files without live values. Errors: ERR_NOT_FOUND (there is none), and fatal ones. */
static int retire_dead_files(struct value_collector *c)
{
    struct value_log *v = c->log;
    struct store_batch *batch = store_batch_new();
    uint64_t ids[STEP_DELETES_MAX];
    uint32_t count = 0;
    for (uint32_t i = 1; i < c->count && count < STEP_DELETES_MAX; i++) {
        struct collector_source *source = &c->sources[i];
        if (source->live == 0 && !source->retired) {
            source->retired = true;
            ids[count++] = source->file.id;
            value_row_delete_file(batch, source->file.id);
        }
    }
    pthread_mutex_lock(&v->base.write_lock);
    const int rc = count == 0 && v->base.fatal == OK ? ERR_NOT_FOUND : write_locked(v, batch);
    pthread_mutex_unlock(&v->base.write_lock);
    for (uint32_t i = 0; rc == OK && i < count; i++) {
        value_catalog_retire(&v->catalog, ids[i]);
    }
    store_batch_free(batch);
    return rc;
}

/* ---- choosing ---- */

static bool is_wasteful(const struct value_collector *c, const struct collector_source *source,
                        const struct store_place *place)
{
    const uint64_t size = source->file.size;
    const uint64_t share = place->lazy ? LAZY_SHARE : GARBAGE_SHARE;
    const uint64_t tolerated = VALUE_FILE_HEADER_SIZE + (place->quick ? size / share : 0);
    return size < c->log->file_size / SMALL_FILE_SHARE || source->live + tolerated < size;
}

/* Returns the wasteful source with the lowest key among those that the disk has space to move, or
 * NULL. That order keeps neighbouring keys together. */
static struct collector_source *choose_source(struct value_collector *c,
                                              const struct store_place *place, uint64_t bytes_kept)
{
    struct value_log *v = c->log;
    const uint64_t available = store_dir_free(store_dir_path(v->catalog.dir));
    /* While a reader keeps the old copies, moving only takes space. So there must be plenty. */
    const uint64_t spare = FREE_MIN + (bytes_kept == UINT64_MAX ? store_disk_size(&v->base) : 0);
    struct collector_source *best = NULL;
    c->lacked_space = false;
    for (struct collector_source *s = c->sources; s < c->sources + c->count; s++) {
        if (s->live == 0 || !is_wasteful(c, s, place)) {
            continue;
        }
        /* The new references go to the ledger and to the series, with a head in each. */
        uint64_t needed = s->live + (s->live / 2);
        if (s->file.id == 0) {
            needed = u64_min(needed, 2 * v->file_size) +
                     u64_min(store_disk_size(v->rows), v->file_size + COMPACTION_SIZE);
        }
        if (available < needed + spare) {
            c->lacked_space = true;
        } else if (best == NULL ||
                   bytes_compare(key_bytes(&s->first), key_bytes(&best->first)) < 0) {
            best = s;
        }
    }
    return best;
}

/* Takes one step of the phases before COLLECTOR_DATABASE. */
static int collect(struct value_collector *c, const struct store_place *place, uint64_t bytes_kept,
                   struct error *error)
{
    if (c->phase == COLLECTOR_SURVEY) {
        struct walk w = {.next = &c->surveyed};
        const int rc = walk(c, &w, error);
        c->phase = w.finished ? COLLECTOR_FILES : COLLECTOR_SURVEY;
        return rc;
    }
    /* A file gives its space back only when all of it has moved, so no other one comes between. */
    if (c->moving == NULL || c->moving->live == 0 || c->moving->file.id == 0) {
        const int rc = retire_dead_files(c);
        if (rc != ERR_NOT_FOUND) {
            return rc;
        }
        c->moving = choose_source(c, place, bytes_kept);
    }
    if (c->moving == NULL) {
        c->phase = COLLECTOR_DATABASE;
        return OK;
    }
    return move_values(c, c->moving, error);
}

int value_collector_step(struct value_collector *c, struct store_place *place, uint64_t bytes_kept)
{
    struct value_log *v = c->log;
    struct error error = {0};
    int rc = OK;
    if (!place->begun || c->phase == COLLECTOR_IDLE) {
        place->begun = true;
        run_begin(c);
    }
    if (c->phase == COLLECTOR_DATABASE) {
        rc = store_defragment(v->rows, place, bytes_kept);
        rc = rc == OK && c->lacked_space ? ERR_DISK_FULL : rc;
    } else {
        rc = collect(c, place, bytes_kept, &error);
        rc = rc == OK ? ERR_AGAIN : rc;
    }
    rc = value_log_result(v, rc, &error);
    if (rc != ERR_AGAIN) {
        value_collector_release(c);
    }
    return rc;
}

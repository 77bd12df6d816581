/*
 * store_series.c - a store with a series (store_options.series), on two databases of LevelDB.
 *
 * LevelDB never rewrites a table that overlaps no other. Rows in ascending order make such tables,
 * unless a single row of another kind comes with them. So the series has a database of its own, in
 * a directory inside that of the main one.
 *
 * A batch stays one atom. It takes up to three synced writes, and the second decides:
 *
 *     1. series: the rows that prolong it. They do not count yet, so they need not be an atom
 *     2. main:   all rows outside the series, and the ledger: where the series ends now, and
 *     3. series: what the ledger lists: deletes, and whatever follows them in the batch
 *
 * An open repeats 3 and deletes the rows behind the end. docs/internals/storage-format.md has the
 * ledger.
 */

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "base/mem.h"
#include "base/version.h"
#include "kv/disk/store_fetch.h"
#include "kv/disk/store_guard.h"
#include "kv/disk/store_internal.h"

#define LEDGER_KEY "~"

enum { MAIN, SERIES, PARTS };
/* LevelDB copies a batch twice, so the rows of write 1 go in pieces of about this size. */
enum { PIECE_ROWS = 32768, PIECE_BUFFERS = 2 };
enum { LEDGER_FORMAT = 1, LEDGER_FRAME = 1 + 4 };

struct store_series {
    struct store base;
    struct store *parts[PARTS];
    bool read_only;
    uint8_t letter;
    uint8_t scrubbed; /* the part whose turn it is */
    struct buf begin; /* rows up to here were in the main database before there was a ledger */

    /* The writer's. */
    size_t piece_bytes;
    struct buf end;
    struct buf ledger;
    struct store_batch *batches[PARTS];
    struct store_batch *listed;
};

struct iter_series {
    struct store_iter base;
    struct store_iter *parts[PARTS];
    struct store_iter *at; /* the one with the lower key */
};

static const struct store_ops store_series_ops;

static struct store_series *series_of(struct store *base)
{
    return container_of(base, struct store_series, base);
}

static bool in_series(const struct store_series *s, struct bytes key)
{
    return key.size > 0 && key.data[0] == s->letter && bytes_compare(key, buf_bytes(&s->begin)) > 0;
}

/* A read-only store hides the rows after the end, because their deletes would stay in memory. */
static bool is_hidden(const struct store_series *s, struct bytes key)
{
    return s->read_only && in_series(s, key) && bytes_compare(key, buf_bytes(&s->end)) > 0;
}

/* Passes on the result of a part, with its words. */
static int result_of(struct store_series *s, struct store *part, int rc)
{
    if (err_is_fatal(rc)) {
        store_base_note_errno(&s->base, store_last_errno(part), store_last_error(part));
    }
    return rc;
}

static void key_set(struct buf *b, struct bytes key)
{
    buf_clear(b);
    ERR_IGNORE(buf_append_bytes(b, key)); /* no buffer here has a limit of its own */
}

/* ---- writing ---- */

static void batch_add(struct store_batch *b, struct bytes key, struct bytes value, bool is_delete)
{
    if (is_delete) {
        store_batch_delete(b, key);
    } else {
        store_batch_lend(b, key, value);
    }
}

/* Writes the batch, unless it is empty, and empties it. */
static int part_write(struct store_series *s, struct store *part, struct store_batch *batch)
{
    int rc = store_batch_count(batch) == 0 ? OK : store_write(part, batch, true);
    store_batch_clear(batch);
    return result_of(s, part, rc);
}

static void put_field(struct buf *b, struct bytes field)
{
    ERR_IGNORE(buf_put_varint(b, field.size));
    ERR_IGNORE(buf_append_bytes(b, field));
}

static struct bytes get_field(struct reader *r)
{
    return reader_bytes(r, (size_t) reader_varint(r));
}

/* The frame is that of a row of the state, so a program without ledgers says that it is too old. */
static uint32_t ledger_crc(struct bytes row)
{
    uint32_t crc = crc32c(crc32c_bytes(0, bytes_str(LEDGER_KEY)), row.data, 1);
    return crc32c(crc, row.data + LEDGER_FRAME, row.size - LEDGER_FRAME);
}

static struct bytes ledger_encode(struct store_series *s)
{
    static const uint8_t frame[LEDGER_FRAME] = {LEDGER_FORMAT};
    struct bytes key;
    struct bytes value;
    bool is_delete;
    key_set(&s->ledger, bytes_of(frame, sizeof frame));
    put_field(&s->ledger, buf_bytes(&s->begin));
    put_field(&s->ledger, buf_bytes(&s->end));
    for (size_t cursor = 0; store_batch_next(s->listed, &cursor, &key, &value, &is_delete);) {
        ERR_IGNORE(buf_put_u8(&s->ledger, is_delete));
        put_field(&s->ledger, key);
        put_field(&s->ledger, value);
    }
    enc_put_u32(s->ledger.data + 1, ledger_crc(buf_bytes(&s->ledger)));
    return buf_bytes(&s->ledger);
}

/* Writes 2 and 3. */
static int commit(struct store_series *s)
{
    store_batch_lend(s->batches[MAIN], bytes_str(LEDGER_KEY), ledger_encode(s));
    int rc = part_write(s, s->parts[MAIN], s->batches[MAIN]);
    return rc == OK ? part_write(s, s->parts[SERIES], s->listed) : rc;
}

static int store_series_write(struct store *base, const struct store_batch *batch, bool sync)
{
    struct store_series *s = series_of(base);
    struct bytes key;
    struct bytes value;
    bool is_delete;
    (void) sync; /* only syncs keep the three writes in order */
    for (size_t cursor = 0; store_batch_next(batch, &cursor, &key, &value, &is_delete);) {
        struct store_batch *to = s->batches[MAIN];
        ASSERT(!bytes_equal(key, bytes_str(LEDGER_KEY)));
        if (in_series(s, key)) {
            bool prolongs = !is_delete && bytes_compare(key, buf_bytes(&s->end)) > 0;
            to = prolongs && store_batch_count(s->listed) == 0 ? s->batches[SERIES] : s->listed;
            if (prolongs) {
                key_set(&s->end, key);
            }
        }
        batch_add(to, key, value, is_delete);
        if (to == s->batches[SERIES] &&
            (store_batch_count(to) >= PIECE_ROWS || store_batch_size(to) >= s->piece_bytes)) {
            int rc = part_write(s, s->parts[SERIES], to);
            if (rc != OK) {
                return rc;
            }
        }
    }
    int rc = part_write(s, s->parts[SERIES], s->batches[SERIES]);
    return rc == OK ? commit(s) : rc;
}

/* ---- opening ---- */

/* A killed write can leave any number of rows, so their deletes go in pieces. */
static int drop_leftover(struct store_series *s, struct bytes key)
{
    enum { DELETES_MAX = 16384 };
    s->base.leftovers = true;
    if (s->read_only) {
        return OK;
    }
    store_batch_delete(s->listed, key);
    const bool full = store_batch_count(s->listed) >= DELETES_MAX;
    return full ? part_write(s, s->parts[SERIES], s->listed) : OK;
}

/* Walks the rows of a part from the end of the series on. Those of the main database move the end;
 * the others get deletes. */
static int walk_behind_end(struct store_series *s, struct store *part)
{
    struct store_iter *it = NULL;
    int rc = store_iter_new(part, &it);
    if (rc != OK) {
        return rc;
    }
    store_iter_seek(it, buf_bytes(&s->end));
    for (; rc == OK && it->valid && in_series(s, store_iter_key(it)); store_iter_next(it)) {
        if (part == s->parts[MAIN]) {
            key_set(&s->end, store_iter_key(it));
        } else if (!bytes_equal(store_iter_key(it), buf_bytes(&s->end))) {
            rc = drop_leftover(s, store_iter_key(it));
        }
    }
    rc = rc != OK ? rc : store_iter_error(it);
    store_iter_free(it);
    return result_of(s, part, rc);
}

/* A new database, or one from before there were ledgers: its rows stay where they are. */
static int ledger_begin(struct store_series *s)
{
    key_set(&s->end, bytes_of(&s->letter, 1));
    int rc = walk_behind_end(s, s->parts[MAIN]);
    key_set(&s->begin, buf_bytes(&s->end));
    return rc == OK ? commit(s) : rc;
}

static int ledger_read(struct store_series *s, const char *path)
{
    struct reader r;
    int rc = store_get(s->parts[MAIN], bytes_str(LEDGER_KEY), &s->ledger);
    /* The first ledger is durable before the series gets its directory. */
    s->base.leftovers = rc == ERR_NOT_FOUND && access(store_series_path(path).text, F_OK) == 0;
    if (rc != OK) {
        return rc == ERR_NOT_FOUND ? ledger_begin(s) : result_of(s, s->parts[MAIN], rc);
    }
    reader_init(&r, buf_bytes(&s->ledger));
    uint8_t format = reader_u8(&r);
    uint32_t crc = reader_u32(&r);
    if (r.failed || crc != ledger_crc(buf_bytes(&s->ledger))) {
        return ERR_CORRUPT;
    }
    if (format != LEDGER_FORMAT) {
        char line[STORE_ERROR_MAX];
        (void) snprintf(line, sizeof line, "(its ledger has " VERSION_LACKED ")", format,
                        LEDGER_FORMAT); /* it fits */
        store_base_note(&s->base, line);
        return ERR_VERSION;
    }
    key_set(&s->begin, get_field(&r));
    key_set(&s->end, get_field(&r));
    while (!r.failed && reader_left(&r) > 0) {
        bool is_delete = reader_u8(&r) != 0;
        struct bytes key = get_field(&r);
        batch_add(s->listed, key, get_field(&r), is_delete);
        r.failed = r.failed || !in_series(s, key);
    }
    return r.failed ? ERR_CORRUPT : OK;
}

/* Notes rows in a series that should have none. Damage there is no error. Errors: ERR_IO. */
static int find_leftovers(struct store_series *s, const char *path, struct store_options options,
                          struct error *error)
{
    struct store *part = NULL;
    struct store_iter *it = NULL;
    struct error failure = {0};
    options.create = false;
    options.salvage.damage = NULL;
    const int rc = store_leveldb_ops.open(path, &options, &part, &failure);
    if (rc == OK && store_iter_new(part, &it) == OK) {
        store_iter_seek(it, bytes_str(""));
        s->base.leftovers = s->base.leftovers || store_iter_valid(it);
    }
    store_iter_free(it);
    store_close(part);
    return rc == ERR_IO ? STORE_FAIL_ERRNO(error, rc, failure.number, "%s", failure.cause) : OK;
}

/* While no row of it counts, a crash may have left anything of its creation. */
static int series_open(struct store_series *s, const char *path, struct store_options options,
                       struct error *error)
{
    struct store_series_path inner = store_series_path(path);
    options.create = bytes_equal(buf_bytes(&s->begin), buf_bytes(&s->end));
    options.initial = NULL;
    if (options.create && options.read_only) {
        if (find_leftovers(s, inner.text, options, error) != OK) {
            return ERR_IO;
        }
        options.read_only = false;
        return store_memory_ops.open(inner.text, &options, &s->parts[SERIES], error);
    }
    int rc = options.create ? store_destroy(&store_leveldb_ops, inner.text, NULL, error) : OK;
    if (rc == OK) {
        rc = store_leveldb_ops.open(inner.text, &options, &s->parts[SERIES], error);
    }
    return rc == ERR_NOT_FOUND ? ERR_CORRUPT : rc;
}

static int recover(struct store_series *s)
{
    int rc = walk_behind_end(s, s->parts[SERIES]);
    return rc == OK ? part_write(s, s->parts[SERIES], s->listed) : rc;
}

static int explained(struct store_series *s, const char *path, int rc, struct error *error)
{
    if (rc != OK) {
        error_add(error, rc, "cannot open %s: %s %s", path, err_text(rc),
                  store_last_error(&s->base));
        store_advise(error, store_last_errno(&s->base), store_remedy(rc));
    }
    return rc;
}

static void store_series_close(struct store *base)
{
    struct store_series *s = series_of(base);
    for (uint32_t i = PARTS; i-- > 0;) {
        store_close(s->parts[i]);
        store_batch_free(s->batches[i]);
    }
    store_batch_free(s->listed);
    buf_release(&s->begin);
    buf_release(&s->end);
    buf_release(&s->ledger);
    store_base_release(base);
    free(s);
}

int store_series_open(const char *path, const struct store_options *options,
                      struct store **ret_store, struct error *error)
{
    struct store_series *s = xcalloc(1, sizeof *s);
    struct store_options plain = *options;
    plain.series = 0;
    plain.holes_are_torn = true;
    s->read_only = options->read_only;
    store_base_init(&s->base, &store_series_ops);
    s->letter = options->series;
    s->piece_bytes = PIECE_BUFFERS * u64_max(options->write_buffer_size, 1 << 19);
    buf_init(&s->begin, SIZE_MAX / 2);
    buf_init(&s->end, SIZE_MAX / 2);
    buf_init(&s->ledger, SIZE_MAX / 2);
    s->batches[MAIN] = store_batch_new();
    s->batches[SERIES] = store_batch_new();
    s->listed = store_batch_new();
    int rc = store_leveldb_ops.open(path, &plain, &s->parts[MAIN], error);
    rc = rc == OK ? explained(s, path, ledger_read(s, path), error) : rc;
    rc = rc == OK ? series_open(s, path, plain, error) : rc;
    rc = rc == OK ? explained(s, path, recover(s), error) : rc;
    if (rc != OK) {
        store_series_close(&s->base);
        return rc;
    }
    *ret_store = &s->base;
    return OK;
}

/* ---- reading ---- */

static int store_series_get(struct store *base, struct bytes key, struct buf *ret_value)
{
    struct store_series *s = series_of(base);
    struct store *part = s->parts[in_series(s, key) ? SERIES : MAIN];
    return is_hidden(s, key) ? ERR_NOT_FOUND : result_of(s, part, store_get(part, key, ret_value));
}

static int store_series_fetch(struct store *base, struct store_fetch *f)
{
    struct store_series *s = series_of(base);
    for (uint32_t i = 0; i < f->count; i++) {
        if (!in_series(s, f->keys[i].bytes) || is_hidden(s, f->keys[i].bytes)) {
            return store_fetch_singly(base, f);
        }
    }
    return result_of(s, s->parts[SERIES], store_fetch(s->parts[SERIES], f));
}

static void iter_series_free(struct store_iter *base)
{
    struct iter_series *it = container_of(base, struct iter_series, base);
    store_iter_free(it->parts[MAIN]);
    store_iter_free(it->parts[SERIES]);
    free(it);
}

static int iter_series_new(struct store *base, struct store_iter **ret_iter)
{
    struct iter_series *it = xcalloc(1, sizeof *it);
    int rc = OK;
    pthread_mutex_lock(&base->write_lock); /* between two batches */
    for (uint32_t i = 0; i < PARTS && rc == OK; i++) {
        rc = store_iter_new(series_of(base)->parts[i], &it->parts[i]);
    }
    pthread_mutex_unlock(&base->write_lock);
    if (rc != OK) {
        iter_series_free(&it->base);
        return rc;
    }
    *ret_iter = &it->base;
    return OK;
}

static void iter_series_moved(struct iter_series *it)
{
    struct store_iter *main = it->parts[MAIN];
    struct store_iter *series = it->parts[SERIES];
    if (main->valid && bytes_equal(main->key, bytes_str(LEDGER_KEY))) {
        store_iter_next(main);
    }
    if (series->valid && is_hidden(series_of(it->base.store), series->key)) {
        store_iter_pause(series);
    }
    const struct store_iter *failed = main->error != OK ? main : series;
    bool main_first = main->valid && (!series->valid || bytes_compare(main->key, series->key) < 0);
    it->at = main_first ? main : series;
    it->base.error = result_of(series_of(it->base.store), failed->store, failed->error);
    it->base.valid = it->base.error == OK && it->at->valid;
    it->base.key = it->at->key;
    it->base.value = it->at->value;
}

static void iter_series_seek(struct store_iter *base, struct bytes key)
{
    struct iter_series *it = container_of(base, struct iter_series, base);
    store_iter_seek(it->parts[MAIN], key);
    store_iter_seek(it->parts[SERIES], key);
    iter_series_moved(it);
}

static void iter_series_next(struct store_iter *base)
{
    struct iter_series *it = container_of(base, struct iter_series, base);
    store_iter_next(it->at);
    iter_series_moved(it);
}

static void iter_series_pause(struct store_iter *base)
{
    struct iter_series *it = container_of(base, struct iter_series, base);
    store_iter_pause(it->parts[MAIN]);
    store_iter_pause(it->parts[SERIES]);
}

/* ---- space ---- */

static uint64_t store_series_disk_size(struct store *base)
{
    struct store_series *s = series_of(base);
    return store_disk_size(s->parts[MAIN]) + store_disk_size(s->parts[SERIES]);
}

static bool store_series_reclaim(struct store *base, struct bytes first, struct bytes last,
                                 uint64_t size_min)
{
    struct store_series *s = series_of(base);
    bool worth = !in_series(s, first) && store_reclaim(s->parts[MAIN], first, last, size_min);
    return store_reclaim(s->parts[SERIES], first, last, size_min) || worth;
}

/* The series first: its garbage is what makes room. */
static int store_series_defragment(struct store *base, struct store_place *place,
                                   uint64_t bytes_kept)
{
    struct store_series *s = series_of(base);
    struct store *part = s->parts[place->second ? MAIN : SERIES];
    int rc = result_of(s, part, store_defragment(part, place, bytes_kept));
    if (rc == OK && !place->second) {
        *place = (struct store_place){.second = true, .begun = true};
        return ERR_AGAIN;
    }
    return rc;
}

static int store_series_scrub(struct store *base, uint64_t *bytes, struct error *error)
{
    struct store_series *s = series_of(base);
    int rc = store_scrub(s->parts[s->scrubbed], bytes, error);
    if (rc != ERR_AGAIN) {
        s->scrubbed = rc == OK && s->scrubbed == MAIN ? SERIES : MAIN;
    }
    return rc == OK && s->scrubbed == SERIES ? ERR_AGAIN : rc;
}

/* The series goes first, as in a write. The main database is saved even if the series is not. */
static int store_series_guard(struct store *base, enum store_guard_level level, struct error *error)
{
    struct store_series *s = series_of(base);
    const int first = store_guard(s->parts[SERIES], level, error);
    const int second = store_guard(s->parts[MAIN], level, first == ERR_CORRUPT ? NULL : error);
    return first == ERR_CORRUPT || second == OK ? first : second;
}

static const struct store_ops store_series_ops = {
    .name = "leveldb",
    .close = store_series_close,
    .get = store_series_get,
    .fetch = store_series_fetch,
    .write = store_series_write,
    .disk_size = store_series_disk_size,
    .reclaim = store_series_reclaim,
    .defragment = store_series_defragment,
    .scrub = store_series_scrub,
    .guard = store_series_guard,
    .iter_new = iter_series_new,
    .iter_free = iter_series_free,
    .iter_seek = iter_series_seek,
    .iter_next = iter_series_next,
    .iter_pause = iter_series_pause,
};

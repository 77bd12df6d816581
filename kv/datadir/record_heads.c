/*
 * record_heads.c - see record_heads.h.
 *
 *     key              value
 *     "!"              the state's file `owner`, and the last letter of its directory's name
 *     a record's key   the size of its row u32, and the row up to where the value begins
 */
#include "kv/datadir/record_heads.h"

#include <stdlib.h>
#include <string.h>

#include "base/enc.h"
#include "base/mem.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/store_kind.h"
#include "kv/state/rows.h"

#define OWNER_KEY "!"

enum {
    STATE_SIZE_MIN = 256 << 20, /* a smaller state is read, and so checked, in under a second */
    RECORD_SIZE_MIN = 2048,     /* on average; with smaller records the cache would save little */
    JUDGE_AFTER = 32 << 20,     /* bytes of flushes */
    COPY_SIZE = 16 << 20,       /* bytes by which one flush lets the cache catch up */
    WRITE_BUFFER = 1 << 20,
    BLOCK_CACHE = 64 << 10,
    OWNER_SIZE_MAX = 64,
};

static bool is_record(struct bytes key)
{
    return key.size == ROW_RECORD_KEY_SIZE && key.data[0] == ROW_RECORD;
}

/* ---- the database ---- */

static struct bytes owner_of(struct heads_source state, uint8_t room[OWNER_SIZE_MAX])
{
    memset(room, 0, OWNER_SIZE_MAX);
    (void) node_dir_read(state.path, "owner", room + 1, OWNER_SIZE_MAX - 1); /* else zeros */
    room[0] = (uint8_t) state.path[strlen(state.path) - 1];
    return bytes_of(room, OWNER_SIZE_MAX);
}

/* `initial`: the rows of a new one, or NULL. */
static int open_store(struct record_heads *h, const struct store_batch *initial)
{
    const struct store_options options = {.write_buffer_size = WRITE_BUFFER,
                                          .cache_size = BLOCK_CACHE,
                                          .create = initial != NULL,
                                          .initial = initial};
    h->current = false;
    memset(h->last, 0, sizeof h->last);
    h->last[0] = ROW_RECORD;
    return store_open(store_of_states(), h->path, &options, &h->store, NULL);
}

static void create(struct record_heads *h, struct heads_source state)
{
    uint8_t owner[OWNER_SIZE_MAX];
    struct store_batch *initial = store_batch_new();
    store_batch_put(initial, bytes_str(OWNER_KEY), owner_of(state, owner));
    if (open_store(h, initial) != OK) {
        record_heads_drop(h);
    }
    store_batch_free(initial);
}

void record_heads_open(struct record_heads *h, const char *dir, struct heads_source state)
{
    uint8_t owner[OWNER_SIZE_MAX];
    struct buf found;
    buf_init(&found, OWNER_SIZE_MAX);
    *h = (struct record_heads) {.path = xstrdup(node_dir_path(dir, "heads").text),
                                .flushed = JUDGE_AFTER};
    if (open_store(h, NULL) != OK || store_get(h->store, bytes_str(OWNER_KEY), &found) != OK ||
        !bytes_equal(buf_bytes(&found), owner_of(state, owner))) {
        record_heads_drop(h);
    }
    buf_release(&found);
}

void record_heads_release(struct record_heads *h)
{
    store_close(h->store);
    free(h->path);
    *h = (struct record_heads) {0};
}

void record_heads_drop(struct record_heads *h)
{
    store_close(h->store);
    h->store = NULL;
    h->flushed = JUDGE_AFTER;
    if (h->path != NULL) {
        /* What is left fails the checks of the next start. */
        ERR_IGNORE(store_destroy(store_of_states(), h->path, NULL, NULL));
    }
}

/* ---- a start ---- */

/* The head has the checksum of the whole row, so this shows that both tell of the same history. */
static bool is_head_of(struct bytes head, const struct store_iter *rows, struct bytes key)
{
    return store_iter_valid(rows) && bytes_equal(store_iter_key(rows), key) &&
           bytes_has_prefix(store_iter_value(rows), head);
}

int record_heads_restore(struct record_heads *h, struct store_iter *rows, struct state *machine,
                         uint64_t *ret_count)
{
    const struct bytes last = bytes_of(h->last, sizeof h->last);
    struct store_iter *it = NULL;
    struct buf head;
    uint64_t count = 0;
    int err = store_iter_new(h->store, &it);
    if (err != OK) {
        return err;
    }
    buf_init(&head, SIZE_MAX / 2);
    for (store_iter_seek(it, last); err == OK && store_iter_valid(it); store_iter_next(it)) {
        struct reader r;
        reader_init(&r, store_iter_value(it));
        const uint32_t size = reader_u32(&r);
        buf_clear(&head);
        ERR_IGNORE(buf_append_bytes(&head, reader_bytes(&r, reader_left(&r)))); /* no limit */
        err = state_restore_head(machine, store_iter_key(it), buf_bytes(&head), size);
        if (err == OK) {
            memcpy(h->last, store_iter_key(it).data, sizeof h->last);
            count++;
        }
    }
    err = err != OK ? err : store_iter_error(it);
    if (err == OK && count > 0) {
        store_iter_seek(rows, last);
        err = is_head_of(buf_bytes(&head), rows, last) ? OK : ERR_CORRUPT;
        if (err == OK) {
            store_iter_next(rows);
        }
    }
    buf_release(&head);
    store_iter_free(it);
    *ret_count = count;
    return err;
}

/* ---- flushes ---- */

static int add_head(struct store_batch *heads, struct bytes key, struct bytes row)
{
    struct row_record record;
    uint8_t size[4];
    const int err = row_record_parse(row, &record);
    if (err == OK) {
        enc_put_u32(size, (uint32_t) row.size);
        store_batch_put_parts(heads, key, bytes_of(size, sizeof size),
                              bytes_of(row.data, row.size - record.value.size));
    }
    return err;
}

static int add_flush(const struct record_heads *h, const struct store_batch *flush,
                     struct store_batch *heads)
{
    struct bytes key;
    struct bytes row;
    bool is_delete = false;
    int err = OK;
    for (size_t at = 0; err == OK && store_batch_next(flush, &at, &key, &row, &is_delete);) {
        if (is_record(key) && is_delete) {
            store_batch_delete(heads, key);
        } else if (is_record(key) && h->current) {
            err = add_head(heads, key, row);
        }
    }
    return err;
}

/* Adds the next records that the cache lacks, from `size` bytes of the state. */
static int catch_up(struct record_heads *h, struct store *state, uint64_t size,
                    struct store_batch *heads)
{
    struct store_iter *it = NULL;
    int err = store_iter_new(state, &it);
    if (err != OK) {
        return err;
    }
    store_iter_seek(it, bytes_of(h->last, sizeof h->last));
    for (uint64_t done = 0; err == OK && !h->current && done < size;) {
        h->current = !store_iter_valid(it) || !is_record(store_iter_key(it));
        if (!h->current) {
            struct bytes rest;
            err = row_open(store_iter_key(it), store_iter_value(it), &rest);
            err = err != OK ? err : add_head(heads, store_iter_key(it), store_iter_value(it));
            /* The row at the old `last` comes again, and must not use up the step. */
            const bool again = memcmp(h->last, store_iter_key(it).data, sizeof h->last) == 0;
            done += again ? 0 : store_iter_value(it).size;
            memcpy(h->last, store_iter_key(it).data, sizeof h->last);
            store_iter_next(it);
        }
    }
    err = err != OK ? err : store_iter_error(it);
    store_iter_free(it);
    return err;
}

/* Makes or drops the cache, by the size of the state and of its records. */
static void judge(struct record_heads *h, struct heads_source state,
                  const struct store_batch *flush)
{
    struct bytes key;
    struct bytes row;
    struct row_meta meta = {0};
    bool is_delete = false;
    size_t at = 0;
    if (!store_batch_next(flush, &at, &key, &row, &is_delete) || row_meta_parse(row, &meta) != OK) {
        return; /* every flush begins with the meta row */
    }
    /* If a defragmentation deletes value files between these two lines, the size is too low. */
    const uint64_t in_files = store_value_files_size(state.store);
    const uint64_t size = u64_max(store_disk_size(state.store), in_files) - in_files;
    const uint64_t needed = u64_max(STATE_SIZE_MIN, meta.records * RECORD_SIZE_MIN);
    if (h->store == NULL && size >= needed) {
        create(h, state);
    } else if (h->store != NULL && size < needed / 2) {
        record_heads_drop(h);
    }
}

void record_heads_flushed(struct record_heads *h, struct heads_source state,
                          const struct store_batch *flush, bool defragmented)
{
    h->flushed += store_batch_size(flush);
    if (h->path != NULL && (defragmented || h->flushed >= JUDGE_AFTER)) {
        judge(h, state, flush);
        h->flushed = 0;
    }
    if (h->store == NULL) {
        return;
    }
    struct store_batch *heads = store_batch_new();
    int err = add_flush(h, flush, heads);
    if (err == OK && !h->current) {
        err = catch_up(h, state.store, store_batch_size(flush) + COPY_SIZE, heads);
    }
    if (err == OK && store_batch_count(heads) > 0) {
        err = store_write(h->store, heads, true); /* synced, so that a crash leaves no hole */
    }
    if (err != OK) {
        record_heads_drop(h);
        h->flushed = 0; /* the next try can wait */
    }
    store_batch_free(heads);
}

/*
 * fuzz_ledger.c - any bytes as the ledger of a store with a series, under a right checksum.
 *
 * The store is refused. Or it shows each row once and in order, and keeps what is written next.
 *
 * run-tests: 300 inputs
 */
#include "tests/fuzz/fuzz.h"

#include "base/assert.h"
#include "kv/datadir/node_dir.h"
#include "kv/state/rows.h"
#include "tests/support/tempdir.h"

static int open_store(const char *path, uint8_t series, bool create, struct store **ret_store)
{
    const struct store_options options = {.series = series, .create = create};
    return store_open(store_by_name("leveldb"), path, &options, ret_store, NULL);
}

static void put(struct store *s, const char *key, struct bytes value)
{
    struct store_batch *batch = store_batch_new();
    store_batch_put(batch, bytes_str(key), value);
    ASSERT(store_write(s, batch, true) == OK);
    store_batch_free(batch);
}

static void expect_order(struct store *s)
{
    struct store_iter *it = NULL;
    struct buf last;
    struct buf value;
    buf_init(&last, SIZE_MAX);
    buf_init(&value, SIZE_MAX);
    ASSERT(store_iter_new(s, &it) == OK);
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        ASSERT(bytes_compare(buf_bytes(&last), store_iter_key(it)) < 0);
        buf_clear(&last);
        ERR_IGNORE(buf_append_bytes(&last, store_iter_key(it)));
    }
    ASSERT(store_get(s, bytes_str("r9"), &value) == OK);
    store_iter_free(it);
    buf_release(&last);
    buf_release(&value);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char dir[TEMPDIR_PATH_MAX];
    tempdir_make_in_memory(dir);
    const struct node_path path = node_dir_path(dir, "state");
    struct blob *ledger = blob_new(ROW_CHECK_SIZE + size);
    memcpy(ledger->data + ROW_CHECK_SIZE, data, size);
    row_seal(bytes_str("~"), ledger->data, ledger->size);
    struct store *s = NULL;
    ASSERT(open_store(path.text, 'r', true, &s) == OK);
    put(s, "r1", bytes_str("one"));
    put(s, "r2", bytes_str("two"));
    put(s, "s", bytes_str("other"));
    store_close(s);
    ASSERT(open_store(path.text, 0, false, &s) == OK);
    put(s, "~", blob_bytes(ledger));
    store_close(s);
    const int err = open_store(path.text, 'r', false, &s);
    ASSERT(err == OK || err == ERR_CORRUPT);
    if (err == OK) {
        put(s, "r9", bytes_str("nine"));
        expect_order(s);
        store_close(s);
    }
    blob_unref(ledger);
    tempdir_remove(dir);
    return 0;
}

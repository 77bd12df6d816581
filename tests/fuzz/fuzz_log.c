/*
 * fuzz_log.c - the start of a node on log rows with anything in them, under right checksums.
 *
 * The log is refused with a reason, or what it recovers is in order and stays so after a write. A
 * dump of the rows comes to its end.
 */
#include "tests/fuzz/fuzz.h"

#include "base/assert.h"
#include "base/hash/crc32c.h"
#include "base/enc.h"
#include "consensus/consensus.h"
#include "kv/disk/log/logrow.h"
#include "kv/disk/log/logstore_internal.h"
#include "kv/disk/store_internal.h"
#include "kv/datadir/node_dir.h"
#include "tests/support/damaged_rows.h"
#include "lab/support/entries.h"
#include "tests/support/tempdir.h"
#include "tests/support/dumped.h"
#include "tests/support/write_entry.h"

static void seal(struct bytes key, uint8_t *row, size_t size)
{
    if (key.size > 0 && key.data[0] == LOGROW_ENTRY && size >= LOGROW_ENTRY_HEAD_SIZE) {
        const struct bytes value =
            bytes_of(row + LOGROW_ENTRY_HEAD_SIZE, size - LOGROW_ENTRY_HEAD_SIZE);
        enc_put_u32(row + 17, value_crc(row[12], enc_get_u32(row + 13), value));
        size = LOGROW_ENTRY_HEAD_SIZE;
    }
    if (size >= LOGROW_CRC_SIZE) {
        enc_put_u32(row, crc32c(crc32c_bytes(0, key), row + 4, size - 4));
    }
}

static void write_and_free(struct logstore *log, struct log_write *w)
{
    ASSERT(logstore_write(log, (const struct log_write *[]){w}, 1) == OK);
    log_write_free(w);
}

/* It has a row of each kind. */
static struct logstore *sound_log(void)
{
    const struct configuration founders = {.cluster_id = 7, .members = {2, {1, 2}}, .begun = true};
    struct configuration next = founders;
    next.number = 1;
    next.engine = ENGINE_RAFT;
    next.attributes[1] = (struct member_attributes){
        "b", "b:1", "b:2", .suffrage = SUFFRAGE_LEARNER};
    uint8_t bytes[LOGROW_STOP_SIGN_SIZE_MAX];
    struct value *value = value_new_config(bytes_of(bytes, configuration_encode(&next, bytes)));
    const struct welcome welcome = {2, {.index = 2, .epoch = 1, .value = value, .signer = 1}};
    const struct logstore_options options = {.create = &(struct identity){2, ENGINE_PAXOS, "name"},
                                             .welcome = &welcome,
                                             .founders = &founders};
    struct logstore *log = NULL;
    ASSERT(logstore_open(store_by_name("memory"), "rows", &options, &log, NULL) == OK);
    struct log_write *w = log_write_new();
    for (uint64_t i = 1; i <= 5; i++) {
        write_entry(w, (struct log_pos){.index = i, .epoch = 1 + i / 3}, i % 4, 8);
    }
    write_and_free(log, w);
    ASSERT(logstore_trim(log, (struct log_pos){.index = 1, .epoch = 1}) == OK);
    ASSERT(logstore_condemn(log, 9, 1) == OK);

    struct store_batch *batch = store_batch_new();
    struct logrow_key key = logrow_key(LOGROW_STOP_SIGN, 1);
    store_batch_put(batch, logrow_key_bytes(&key),
                    bytes_of(bytes, logrow_put_stop_sign(bytes, 1, &welcome.sign)));
    for (const char *tag = "dp"; *tag != '\0'; tag++) {
        key = logrow_key((enum logrow_tag)(*tag), 6);
        logrow_put_number(bytes, (enum logrow_tag)(*tag), 6, 1);
        store_batch_put(batch, logrow_key_bytes(&key), bytes_of(bytes, LOGROW_NUMBER_SIZE));
    }
    ASSERT(store_write(log->store, batch, true) == OK);
    store_batch_free(batch);
    value_unref(value);
    return log;
}

static struct store_ops device_ops; /* those of a store in memory, which exists already */

static int open_device(const char *path, const struct store_options *options,
                       struct store **ret_store, struct error *error)
{
    (void) path;
    (void) error;
    *ret_store = options->device;
    (*ret_store)->ops = &device_ops;
    return OK;
}

static void use(struct logstore *log, const struct logstore_recovery *r)
{
    uint64_t index = r->trimmed.index;
    for (uint32_t i = 0; i < r->entries_count; i++) {
        struct command command;
        ASSERT(r->entries[i].index > index);
        index = r->entries[i].index;
        for (size_t cursor = 0; value_next(r->entries[i].value, &cursor, &command);) {
        }
    }
    ASSERT(index <= r->last);
    ASSERT(r->last <= LOG_INDEX_MAX);
    (void) logstore_own_key(r, 2);
    struct log_write *w = log_write_new();
    write_entry(w, (struct log_pos){.index = r->last + 1, .epoch = 9}, 77, 8);
    write_and_free(log, w);
    struct entry_list list = {0};
    ASSERT(logstore_read(log, r->trimmed.index + 1, r->last + 1, UINT64_MAX, &list) == OK);
    ASSERT(list.count > r->entries_count);
    ASSERT(value_number(list.entries[list.count - 1].value) == 77);
    entry_list_release(&list);
    ASSERT(logstore_trim(log, (struct log_pos){.index = r->last, .epoch = 9}) == OK);
}

static void dump_copy(struct store *rows)
{
    char dir[TEMPDIR_PATH_MAX];
    struct store_batch *batch = store_batch_new();
    const struct store_options options = {.create = true, .initial = batch, .write_buffer_size = 1};
    struct store_iter *it = NULL;
    struct store *copy = NULL;
    ASSERT(store_iter_new(rows, &it) == OK);
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        store_batch_put(batch, store_iter_key(it), store_iter_value(it));
    }
    store_iter_free(it);
    tempdir_make_in_memory(dir);
    ASSERT(store_open(&store_segments_ops, node_dir_path(dir, "log").text, &options, &copy, NULL) ==
           OK);
    store_close(copy);
    store_batch_free(batch);
    int err = dumped(dir, DUMP_LOG, UINT32_MAX);
    ASSERT(err == OK || err == ERR_CORRUPT || err == ERR_VERSION);
    tempdir_remove(dir);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct logstore *sound;
    sound = sound != NULL ? sound : sound_log();
    device_ops = store_memory_ops;
    device_ops.open = open_device;
    struct fuzz_input in = {data, size};
    const uint8_t from = fuzz_next(&in);
    const struct logstore_options options = {.condemned = from < 250,
                                             .device = damaged_rows(sound->store, &in, seal)};
    struct logstore *log = NULL;
    struct logstore_recovery r = {0};
    struct error error = {0};
    if (from % 16 == 0) { /* files are slow */
        dump_copy(options.device);
    }
    int err = logstore_open(&device_ops, "log", &options, &log, &error);
    err = err == OK ? logstore_recover(log, from % 8, &r, &error) : err;
    ASSERT(err == OK || err == ERR_STALE ||
           (size > 1 && (err == ERR_CORRUPT || err == ERR_VERSION)));
    ASSERT((err == OK) == (error.code == OK));
    if (err == OK) {
        use(log, &r);
    }
    logstore_recovery_release(&r);
    logstore_close(log);
    return 0;
}

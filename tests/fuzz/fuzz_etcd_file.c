/*
 * fuzz_etcd_file.c - the files of etcd that an import reads. What is refused gets one line.
 *
 * An input of even size changes a snapshot, under a right checksum. The sound file comes from the
 * exporter. Each four bytes change one byte: they name a page, an offset in its first 512 bytes,
 * and a mask.
 *
 * An input of odd size writes a WAL, and may then damage one place. The check must pass a
 * sound WAL exactly if the database has all its changes, and no damage may hide a change.
 */
#include "tests/fuzz/fuzz.h"

#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/bolt/bolt.h"
#include "tools/offline/etcd/etcd_wal.h"
#include "tools/offline/snapshot_file.h"
#include "kv/state/etcd/etcd_rows.h"
#include "kv/state/scan.h"
#include "tests/support/damaged_rows.h"

static void assert_one_line(int err, const struct error *error)
{
    ASSERT(err == OK || (error->code != OK && strchr(error_line(error).text, '\n') == NULL));
}

/* ---- A snapshot */

static void export_rows(struct store *store, struct buf *file)
{
    struct store_iter *it = NULL;
    struct scan scan = {0};
    ASSERT(store_iter_new(store, &it) == OK);
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        ASSERT(scan_row(&scan, store_iter_key(it), store_iter_value(it)) == OK);
    }
    const struct etcd_export_options options = {scan.etcd, scan.revision, scan.compact_revision};
    struct etcd_export *e = etcd_export_new(&options, file);
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        ASSERT(etcd_export_row(e, store_iter_key(it), store_iter_value(it)) == OK);
    }
    ASSERT(etcd_export_finish(e) == OK);
    ASSERT(etcd_export_size(e) == file->size);
    etcd_export_free(e);
    store_iter_free(it);
}

static void fuzz_snapshot(const uint8_t *data, size_t size)
{
    uint8_t sum[SHA256_DIGEST_LENGTH];
    struct snapshot_file checked = {0};
    struct error error = {0};
    struct buf file;
    buf_init(&file, SIZE_MAX / 4);
    struct store *rows = damaged_state_rows(&(struct fuzz_input) {data, 0});
    export_rows(rows, &file);
    for (size_t i = 0; i + 4 <= size; i += 4) {
        const size_t page = data[i] % (file.size / BOLT_PAGE_SIZE);
        file.data[page * BOLT_PAGE_SIZE + enc_get_u16(data + i + 1) % 512] ^= data[i + 3];
    }
    for (size_t i = 0; i < BOLT_META_PAGES; i++) {
        uint8_t *page = file.data + i * BOLT_PAGE_SIZE;
        enc_put_u64(page + BOLT_AT_CHECKSUM, bolt_meta_checksum(page));
    }
    ASSERT(buf_append(&file, SHA256(file.data, file.size, sum), sizeof sum) == OK);
    FILE *stream = fmemopen(file.data, file.size, "r");
    int err = snapshot_file_check(stream, "file", (struct progress_sink) {0}, &checked, &error);
    ASSERT(err == OK || size >= 4);
    assert_one_line(err, &error);
    snapshot_file_release(&checked);
    (void) fclose(stream);
    store_close(rows);
    buf_release(&file);
}

/* ---- A WAL. etcd_wal.c describes the format. */

enum { TYPE_ENTRY = 2, TYPE_STATE, TYPE_CRC };
enum { STEP_PUT, STEP_EMPTY, STEP_STATE, STEP_NEXT_FILE, STEP_ANY };
enum { FILES_MAX = 3, STEPS_MAX = 32, PREALLOCATED = 64 };
enum { ZEROING = 255 }; /* this mask clears eight bytes, as a lost sector would */

struct test_wal {
    struct buf files[FILES_MAX];
    uint32_t count;
    uint32_t crc;
    uint8_t last;     /* the index of the last entry */
    uint8_t last_put; /* the index of the last entry that changes a key */
    bool arbitrary;   /* a record has bytes of the input, so the right verdict is unknown */
};

static void add_record(struct test_wal *w, uint8_t type, struct bytes data)
{
    static const uint8_t zeros[8];
    struct buf record;
    uint8_t frame[8];
    buf_init(&record, SIZE_MAX / 4);
    w->crc = crc32c_bytes(w->crc, data);
    etcd_put_number(&record, 1, type);
    etcd_put_number(&record, 2, w->crc);
    etcd_put_bytes(&record, 3, data);
    const uint64_t padding = -record.size % 8;
    enc_put_u64(frame, record.size | (padding > 0 ? (0x80 | padding) << 56 : 0));
    struct buf *file = &w->files[w->count - 1];
    ASSERT(buf_append(file, frame, sizeof frame) == OK);
    ASSERT(buf_append_bytes(file, buf_bytes(&record)) == OK);
    ASSERT(buf_append(file, zeros, padding) == OK);
    buf_release(&record);
}

static void take_step(struct test_wal *w, uint8_t step, struct fuzz_input *in)
{
    if (step == STEP_PUT || step == STEP_EMPTY) {
        /* The term, the index, and a request that is an empty put. */
        const uint8_t entry[] = {2 << 3, 1, 3 << 3, ++w->last, 4 << 3 | 2, 2, 4 << 3 | 2, 0};
        w->last_put = step == STEP_PUT ? w->last : w->last_put;
        add_record(w, TYPE_ENTRY, bytes_of(entry, step == STEP_PUT ? sizeof entry : 4));
    } else if (step == STEP_STATE) {
        add_record(w, TYPE_STATE, bytes_of((uint8_t[]) {1 << 3, 1, 3 << 3, w->last}, 4));
    } else if (step == STEP_NEXT_FILE && w->count < FILES_MAX) {
        buf_init(&w->files[w->count++], SIZE_MAX / 4);
        add_record(w, TYPE_CRC, bytes_str(""));
    } else if (step == STEP_ANY) {
        const uint8_t type = fuzz_next(in) % 8;
        add_record(w, type, fuzz_bytes(in, fuzz_next(in)));
        w->arbitrary = true;
    }
}

static int check_wal(const struct test_wal *w, uint64_t applied)
{
    char in_memory[] = "/dev/shm/fuzz-wal.XXXXXX";
    char on_disk[] = "/tmp/fuzz-wal.XXXXXX";
    const char *dir = mkdtemp(in_memory) != NULL ? in_memory : mkdtemp(on_disk);
    char name[] = "0000000000000000-0000000000000000.wal";
    struct error error = {0};
    ASSERT(dir != NULL);
    for (uint32_t i = 0; i < w->count; i++) {
        name[15] = (char) ('0' + i);
        FILE *stream = fopen(node_dir_path(dir, name).text, "we");
        ASSERT(stream != NULL && fwrite(w->files[i].data, w->files[i].size, 1, stream) == 1);
        ASSERT(fclose(stream) == 0);
    }
    int err = etcd_wal_check(dir, applied, &error);
    assert_one_line(err, &error);
    for (uint32_t i = 0; i < w->count; i++) {
        name[15] = (char) ('0' + i);
        ASSERT(unlink(node_dir_path(dir, name).text) == 0);
    }
    ASSERT(rmdir(dir) == 0);
    return err;
}

/* The first four bytes give the index of the database, and the file, the offset and the mask of the
 * damage. The others are steps. */
static void fuzz_wal(struct fuzz_input *in)
{
    static const uint8_t zeros[PREALLOCATED];
    struct test_wal w = {0};
    const uint8_t index = fuzz_next(in);
    const uint8_t number = fuzz_next(in);
    const uint8_t offset = fuzz_next(in);
    const uint8_t mask = number < 128 ? fuzz_next(in) : 0;
    take_step(&w, STEP_NEXT_FILE, in);
    for (uint32_t i = 0; i < STEPS_MAX && in->left > 0; i++) {
        /* Arbitrary records are rare, so that most runs know the right verdict. */
        const uint8_t step = fuzz_next(in);
        take_step(&w, step < 224 ? step % STEP_ANY : STEP_ANY, in);
    }
    ASSERT(buf_append(&w.files[w.count - 1], zeros, sizeof zeros) == OK);
    struct buf *damaged = &w.files[number % w.count];
    damaged->data[offset % damaged->size] ^= mask;
    if (mask == ZEROING) {
        enc_put_u64(damaged->data + offset % damaged->size / 8 * 8, 0);
    }
    const uint8_t applied = (uint8_t) (index % (w.last + 2));
    const bool complete = applied >= w.last_put && applied <= w.last;
    const bool passed = check_wal(&w, applied) == OK;
    ASSERT(w.arbitrary || !passed || complete);
    ASSERT(w.arbitrary || mask != 0 || passed == complete);
    for (uint32_t i = 0; i < w.count; i++) {
        buf_release(&w.files[i]);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size % 2 == 0) {
        fuzz_snapshot(data, size);
    } else {
        fuzz_wal(&(struct fuzz_input) {data, size});
    }
    return 0;
}

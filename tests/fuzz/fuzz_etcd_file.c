/*
 * fuzz_etcd_file.c - a snapshot in etcd's format with any bytes changed, under a right checksum.
 *
 * The sound file comes from the exporter. Each four bytes of the input change one byte: they name a
 * page, an offset in its first 512 bytes, and a mask. A file that is refused gets one line.
 */
#include "tests/fuzz/fuzz.h"

#include <openssl/sha.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "kv/disk/bolt/bolt.h"
#include "kv/offline/snapshot_file.h"
#include "kv/state/scan.h"
#include "tests/support/damaged_rows.h"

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

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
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
    ASSERT(err == OK || (error.code != OK && strchr(error_line(&error).text, '\n') == NULL));
    snapshot_file_release(&checked);
    (void) fclose(stream);
    store_close(rows);
    buf_release(&file);
    return 0;
}

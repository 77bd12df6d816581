/*
 * fuzz_snapshot_file.c - a snapshot file with any head and any rows, under a right checksum.
 *
 * Bytes 0 to 2 change one byte of the file, byte 3 cuts it, and the rest changes the rows. A file
 * that is refused gets one line.
 */
#include "tests/fuzz/fuzz.h"

#include <inttypes.h>
#include <openssl/sha.h>
#include <string.h>

#include "base/assert.h"
#include "kv/datadir/node_data.h"
#include "tools/offline/snapshot_file.h"
#include "tests/support/damaged_rows.h"

/* Without the checksum. */
static void write_file(struct store *store, struct buf *file)
{
    static const uint8_t zeros[512];
    struct store_iter *it = NULL;
    struct scan scan = {0};
    ASSERT(buf_append(file, zeros, sizeof zeros) == OK);
    ASSERT(store_iter_new(store, &it) == OK);
    for (store_iter_seek(it, bytes_of(NULL, 0)); store_iter_valid(it); store_iter_next(it)) {
        node_snapshot_put_row(file, store_iter_key(it), store_iter_value(it));
        ERR_IGNORE(scan_row(&scan, store_iter_key(it), store_iter_value(it)));
    }
    store_iter_free(it);
    (void) snprintf((char *) file->data, sizeof zeros,
                    "Synod snapshot, format 1.\ncluster: 1\nindex: %" PRIu64 "\nrevision: %" PRId64
                    "\nstate hash: %" PRIx64 "\nsessions max: 4\nbytes of rows: %zu\n\n",
                    scan.applied, scan.revision, scan.state_hash, file->size - sizeof zeros);
    ASSERT(buf_append(file, zeros, -file->size % sizeof zeros) == OK);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = {data, size};
    const struct bytes how = fuzz_bytes(&in, 4);
    if (how.size < 4) {
        return 0;
    }
    uint8_t sum[SHA256_DIGEST_LENGTH];
    struct snapshot_file checked;
    struct buf file;
    struct error error = {0};
    buf_init(&file, SIZE_MAX / 4);
    struct store *rows = damaged_state_rows(&in);
    write_file(rows, &file);
    file.data[(how.data[0] + 256U * how.data[1]) % file.size] ^= how.data[2];
    ASSERT(buf_append(&file, SHA256(file.data, file.size, sum), sizeof sum) == OK);
    FILE *stream = fmemopen(file.data, file.size - how.data[3], "r");
    int err = snapshot_file_check(stream, "file", (struct progress_sink){0}, &checked, &error);
    ASSERT(err == OK || size > how.size || how.data[2] != 0 || how.data[3] != 0);
    ASSERT(err != OK || how.data[3] == 0);
    ASSERT(err == OK || (error.code != OK && strchr(error_line(&error).text, '\n') == NULL));
    (void) fclose(stream);
    store_close(rows);
    buf_release(&file);
    return 0;
}

/*
 * fuzz_segments.c - opening and reading segments with any bytes in them.
 *
 * The input is a program of five bytes a step: it writes rows, then changes bytes of the files. A
 * changed sector mostly gets a checksum that fits, or nothing behind that check would be reached.
 * The store is refused as damaged, or can be read and written.
 *
 * run-tests: 3000 inputs
 */

#include "tests/fuzz/fuzz.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/hash/crc32c.h"
#include "base/enc.h"
#include "base/mem.h"
#include "kv/disk/segments/segments.h"
#include "tests/support/tempdir.h"
#include "tests/support/dumped.h"

enum { STEPS_MAX = 24, FILE_SECTORS = 16, MARKER_ID_AT = 16 };

static void write_row(struct store *s, uint8_t key, size_t size)
{
    static const uint8_t value[16 * UINT8_MAX];
    struct store_batch *batch = store_batch_new();
    store_batch_put(batch, bytes_of(&key, 1), bytes_of(value, size));
    int rc = store_write(s, batch, true);
    ASSERT(rc == OK);
    store_batch_free(batch);
}

static void change(const char *dir, const uint8_t step[5])
{
    char path[TEMPDIR_PATH_MAX];
    uint8_t id[4];
    uint8_t sector[SECTOR_SIZE];
    ASSERT(tempdir_find(dir, SEGMENTS_MARKER, NULL, 0, path));
    int fd = open(path, O_RDONLY);
    ASSERT(pread(fd, id, sizeof id, MARKER_ID_AT) == sizeof id);
    close(fd);
    if (!tempdir_find(dir, NULL, ".seg", step[1] / FILE_SECTORS % 4, path)) {
        return;
    }
    off_t at = step[1] % FILE_SECTORS * SECTOR_SIZE;
    fd = open(path, O_RDWR);
    if (pread(fd, sector, sizeof sector, at) == sizeof sector) {
        sector[step[2] % 64] ^= step[3]; /* the heads of sector, record and first row */
        if (step[4] != 0) {
            enc_put_u32(sector, crc32c(enc_get_u32(id), sector + 4, sizeof sector - 4));
        }
        ASSERT(pwrite(fd, sector, sizeof sector, at) == sizeof sector);
    }
    close(fd);
}

/* NULL: it is refused. */
static struct store *open_and_read(const char *dir, bool create)
{
    const struct store_options options = {.create = create, .write_buffer_size = 1};
    struct store *s = NULL;
    struct store_iter *it = NULL;
    int rc = store_open(store_by_name("segments"), dir, &options, &s, NULL);
    ASSERT(rc == OK || rc == ERR_CORRUPT);
    if (rc == OK) {
        ASSERT(store_iter_new(s, &it) == OK);
        for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        }
        ASSERT(store_iter_error(it) == OK);
        store_iter_free(it);
    }
    return s;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char root[TEMPDIR_PATH_MAX];
    char dir[TEMPDIR_PATH_MAX + 8];
    tempdir_make_in_memory(root);
    (void) snprintf(dir, sizeof dir, "%s/log", root);
    struct store *s = open_and_read(dir, true);
    size = u64_min(size - size % 5, 5 * STEPS_MAX);
    for (size_t at = 0; at < size; at += 5) {
        if (data[at] % 4 != 0) {
            write_row(s, data[at + 1] % 8, 16 * (size_t) data[at + 2]);
        }
    }
    store_close(s);
    for (size_t at = 0; at < size; at += 5) {
        if (data[at] % 4 == 0) {
            change(dir, data + at);
        }
    }
    int rc = dumped(root, DUMP_LOG, UINT32_MAX);
    ASSERT(rc == OK || rc == ERR_CORRUPT);
    s = open_and_read(dir, false);
    if (s != NULL) {
        write_row(s, 0, FILE_SECTORS * SECTOR_SIZE / 4);
    }
    store_close(s);
    tempdir_remove(root);
    return 0;
}

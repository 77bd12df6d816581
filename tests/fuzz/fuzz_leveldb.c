/*
 * fuzz_leveldb.c - leveldb_check on files with any records in them, mostly under right checksums.
 *
 * A step is `how | size | bytes`, and appends to one file. The files are refused with a reason. Or
 * they pass, and still pass when a crash cuts the newest write-ahead file. A dump and a reader
 * who salvages come to their end on all of them.
 *
 * run-tests: 2000 inputs
 */
#include "tests/fuzz/fuzz.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/crc32c.h"
#include "base/enc.h"
#include "base/mem.h"
#include "kv/disk/leveldb/leveldb_check.h"
#include "kv/disk/leveldb/leveldb_table.h"
#include "kv/datadir/node_dir.h"
#include "tests/support/tempdir.h"
#include "tests/support/dumped.h"

enum { STEPS_MAX = 24, BLOCK_SIZE = 32768, HEADER_SIZE = 7 };
enum { STEP_RAW = 32, STEP_FILL = 64, STEP_TABLE = 128 };

static const char *const names[] = {"MANIFEST-2", "000003.log", "000004.log", "CURRENT",
                                    "000005.ldb"};
enum { NEWEST = 2, CURRENT, TABLE };

static void step(struct fuzz_input *in, struct buf *files)
{
    static const uint8_t zeros[BLOCK_SIZE];
    const uint8_t how = fuzz_next(in);
    struct buf *file = &files[how & STEP_TABLE ? TABLE : how % TABLE];
    struct bytes data = fuzz_bytes(in, fuzz_next(in));
    if (how & STEP_FILL) { /* to the end of the block, or nearly */
        data = bytes_of(zeros, (0 - file->size - HEADER_SIZE - data.size) % BLOCK_SIZE);
    }
    if ((how & (STEP_RAW | STEP_TABLE)) == 0) {
        uint8_t header[HEADER_SIZE] = {[6] = how / 4 % 8};
        enc_put_u32(header, leveldb_crc_mask(crc32c_bytes(crc32c(0, header + 6, 1), data)));
        header[4] = (uint8_t) data.size;
        header[5] = (uint8_t) (data.size >> 8);
        ERR_IGNORE(buf_append(file, header, sizeof header));
    }
    ERR_IGNORE(buf_append_bytes(file, data));
    if ((how & (STEP_RAW | STEP_TABLE)) == STEP_TABLE) {
        uint8_t crc[4];
        enc_put_u32(crc, leveldb_crc_mask(crc32c_bytes(0, data)));
        ERR_IGNORE(buf_append(file, crc, sizeof crc));
    }
}

static void drop_damage(void *ctx, const char *cause)
{
    (void) ctx;
    ASSERT(cause[0] != '\0');
}

static void look(const char *dir, enum dump_part drawing, struct error *error)
{
    const struct store_options options = {.read_only = true, .salvage.damage = drop_damage};
    struct store *s = NULL;
    struct store_iter *it = NULL;
    int err = dumped(dir, DUMP_LEVELDB, 300); /* a block of zeros has 16,000 keys */
    ASSERT(err == OK || err == ERR_CORRUPT);
    err = dumped(dir, drawing, 300);
    ASSERT(err == OK || err == ERR_CORRUPT || (err == ERR_NOT_FOUND && drawing == DUMP_TABLE));
    if (store_open(store_by_name("leveldb"), dir, &options, &s, error) == OK) {
        ASSERT(store_iter_new(s, &it) == OK);
        for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        }
        ASSERT(store_iter_error(it) == OK);
    }
    store_iter_free(it);
    store_close(s);
    error_clear(error);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = {data, size};
    struct buf files[ARRAY_SIZE(names)];
    struct error error = {0};
    char dir[TEMPDIR_PATH_MAX];
    tempdir_make_in_memory(dir);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        buf_init(&files[i], SIZE_MAX);
    }
    const uint8_t cut = fuzz_next(&in);
    for (uint32_t i = 0; i < STEPS_MAX && in.left > 0; i++) {
        step(&in, files);
    }
    if (files[CURRENT].size == 0) {
        ERR_IGNORE(buf_printf(&files[CURRENT], "%s\n", names[0]));
    }
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        ASSERT(node_dir_write(dir, names[i], buf_bytes(&files[i]), NULL) == OK);
    }
    struct error flaw = {0};
    if (leveldb_table_verify(node_dir_path(dir, names[TABLE]).text, &flaw) == ERR_CORRUPT) {
        ASSERT(strtoull(strrchr(flaw.cause, ' '), NULL, 10) <= files[TABLE].size); /* the offset */
    }
    look(dir, (enum dump_part)(DUMP_VERSIONS + cut % 3), &error);
    const bool holes_are_torn = cut % 2 == 1;
    const int err = leveldb_check(dir, holes_are_torn, &error);
    ASSERT(err == (error.code == OK ? OK : ERR_CORRUPT));
    if (err == OK) {
        if (node_dir_has(dir, names[NEWEST])) { /* The check deletes an empty, unused one. */
            file_cut(node_dir_path(dir, names[NEWEST]).text, files[NEWEST].size * cut / 256);
        }
        ASSERT(leveldb_check(dir, holes_are_torn, &error) == OK);
    }
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        buf_release(&files[i]);
    }
    tempdir_remove(dir);
    return 0;
}

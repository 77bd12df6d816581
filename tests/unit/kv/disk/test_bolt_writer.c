/*
 * test_bolt_writer.c - trees of every shape have the predicted size, and read back.
 */
#include "kv/disk/bolt/bolt_writer.h"

#include "base/enc.h"
#include "base/mem.h"
#include "kv/disk/bolt/bolt.h"
#include "kv/disk/bolt/bolt_reader.h"
#include "tests/support/test.h"

enum { VALUE_SIZE = 17000, KEY_SIZE = 8 }; /* two such rows do not share a leaf */

static void write_file(uint32_t leaves, struct buf *file)
{
    static const uint8_t value[VALUE_SIZE];
    struct bolt_size size = {0};
    struct bolt_writer w;
    for (uint32_t i = 0; i < leaves; i++) {
        bolt_size_add(&size, KEY_SIZE + VALUE_SIZE);
    }
    const uint64_t pages = BOLT_META_PAGES + bolt_size_pages(&size) + 1;
    buf_init(file, SIZE_MAX / 2);
    bolt_writer_init(&w, file, pages);
    for (uint32_t i = 0; i < leaves; i++) {
        uint8_t key[KEY_SIZE];
        enc_put_be64(key, i);
        bolt_writer_add(&w, bytes_of(key, sizeof key), bytes_of(value, sizeof value));
    }
    bolt_writer_add_bucket(&w, bytes_str("b"), bolt_writer_end_tree(&w));
    assert_int_equal(bolt_writer_end_tree(&w), pages - 1);
    bolt_writer_release(&w);
}

static int count_row(void *ctx, struct bytes key, struct bytes value)
{
    uint64_t *count = ctx;
    return enc_get_be64(key.data) == (*count)++ && value.size == VALUE_SIZE ? OK : ERR_MISMATCH;
}

static int read_file(const struct buf *file, uint64_t *count)
{
    struct bolt_reader r;
    FILE *stream = fmemopen(file->data, file->size, "r");
    int err = bolt_reader_open(stream, "file", file->size, &r, NULL);
    err = err != OK ? err : bolt_reader_walk(&r, "b", count_row, count, NULL);
    (void) fclose(stream);
    return err;
}

/* bbolt panics on a branch with one child. */
TEST(test_bolt_writer_at_the_edges_of_branches_leaves_no_only_child)
{
    static const uint32_t shapes[] = {0, 1, 2, 118, 119, 120, 121, 236, 237, 238};
    for (size_t i = 0; i < ARRAY_SIZE(shapes); i++) {
        struct buf file;
        uint64_t count = 0;
        write_file(shapes[i], &file);
        assert_ok(read_file(&file, &count));
        assert_int_equal(count, shapes[i]);
        for (size_t at = 0; at < file.size; at += BOLT_PAGE_SIZE) {
            assert_int_not_equal(enc_get_u32(file.data + at + BOLT_AT_TYPE), BOLT_BRANCH | 1 << 16);
        }
        buf_release(&file);
    }
}

TEST(test_bolt_reader_branch_that_is_its_own_child_is_damage)
{
    struct buf file;
    uint64_t count = 0;
    write_file(2, &file);
    const uint64_t branch = file.size / BOLT_PAGE_SIZE - 2;
    enc_put_u64(file.data + branch * BOLT_PAGE_SIZE + BOLT_HEADER_SIZE + 8, branch);
    assert_int_equal(read_file(&file, &count), ERR_CORRUPT);
    buf_release(&file);
}

/*
 * test_direct_io.c - transfers that the file system refuses as direct I/O.
 */
#include "kv/disk/direct_io.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/assert.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"

/* A few bytes at an odd offset are refused just like a block that is smaller than a sector. */
TEST(test_direct_io_unaligned_transfers_use_the_page_cache)
{
    char dir[TEMPDIR_PATH_MAX];
    uint8_t found[8];
    tempdir_make(dir);
    int parent = open(dir, O_RDONLY | O_DIRECTORY);
    ASSERT(parent >= 0);
    int fd = openat(parent, "file", O_RDWR | O_CREAT, 0600);
    ASSERT(fd >= 0);
    direct_io_enable(fd);
    assert_int_equal(direct_io_write(fd, bytes_str("hello"), 3), 5);
    assert_int_equal(direct_io_read(fd, found, sizeof found, 4), 4);
    assert_memory_equal(found, "ello", 4);
    close(fd);
    close(parent);
    tempdir_remove(dir);
}

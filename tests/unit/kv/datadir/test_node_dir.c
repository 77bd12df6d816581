/*
 * test_node_dir.c - the small files of a data directory.
 */
#include "kv/datadir/node_dir.h"

#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>

#include "tests/support/tempdir.h"
#include "tests/support/test.h"

/* A limit on the size of files ends the write at its first byte, and shows the file as it began. */
TEST(test_node_dir_nobody_else_may_open_the_key_while_it_is_written)
{
    char dir[TEMPDIR_PATH_MAX];
    tempdir_make(dir);
    const struct node_path temporary = node_dir_path(dir, "file.tmp");
    (void) umask(0);
    file_write(temporary.text, "a crash has left this, and everybody may read it");

    struct rlimit limit;
    struct error error = {0};
    assert_true(signal(SIGXFSZ, SIG_IGN) != SIG_ERR && getrlimit(RLIMIT_FSIZE, &limit) == 0);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){1, limit.rlim_max}), 0);
    int err = node_dir_write(dir, "key", bytes_str("secret"), &error);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
    assert_int_not_equal(err, OK);

    struct stat st;
    assert_int_equal(stat(temporary.text, &st), 0);
    assert_int_equal(st.st_mode & 07777, 0600);
    tempdir_remove(dir);
}

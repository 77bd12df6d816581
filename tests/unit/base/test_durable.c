/*
 * test_durable.c - a file is replaced as a whole, or not at all.
 */
#include "base/durable.h"

#include <errno.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "kv/datadir/node_dir.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"

static bool chmod_refused;

int mount_fchmod(int fd, mode_t mode) __asm__("fchmod");
int mount_fchmod(int fd, mode_t mode)
{
    errno = EPERM;
    return chmod_refused ? -1 : (int) syscall(SYS_fchmod, fd, mode);
}

static void assert_only_file_holds(const char *dir, const char *text)
{
    char found[16] = "";
    (void) node_dir_read(dir, "file", (uint8_t *) found, sizeof found - 1);
    assert_string_equal(found, text);
    assert_int_equal(node_dir_count(dir, ""), 1);
}

TEST(test_durable_failed_write_keeps_the_old_file_and_names_the_cause)
{
    char dir[TEMPDIR_PATH_MAX];
    tempdir_make_in_memory(dir);
    const struct node_path path = node_dir_path(dir, "file");
    struct durable_file file = {.path = path.text, .mode = 0644, .exclusive = true};
    assert_true(durable_write(file, bytes_str("old")));
    assert_false(durable_write(file, bytes_str("new")));
    assert_int_equal(errno, EEXIST);
    assert_only_file_holds(dir, "old");

    struct rlimit limit;
    file.exclusive = false;
    assert_true(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit) {1, limit.rlim_max}), 0);
    const int number = durable_write(file, bytes_str("new")) ? 0 : errno;
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
    assert_int_equal(number, EFBIG);
    assert_only_file_holds(dir, "old");

    assert_true(durable_write(file, bytes_str("new")));
    assert_only_file_holds(dir, "new");
    tempdir_remove(dir);
}

TEST(test_durable_copy_needs_no_fchmod_and_a_failed_one_leaves_nothing)
{
    static uint8_t content[200000];
    static uint8_t found[sizeof content + 1];
    char dir[TEMPDIR_PATH_MAX];
    struct stat st;
    for (size_t i = 0; i < sizeof content; i++) {
        content[i] = (uint8_t) (i % 251);
    }
    tempdir_make_in_memory(dir);
    const struct node_path copy = node_dir_path(dir, "copy");
    assert_ok(node_dir_write(dir, "key", bytes_of(content, sizeof content), NULL));
    assert_ok(node_dir_write(dir, "copy", bytes_str("a leftover that all may read"), NULL));
    chmod_refused = true;
    const bool copied = durable_copy(node_dir_path(dir, "key").text, copy.text);
    chmod_refused = false;
    assert_true(copied);
    assert_int_equal(node_dir_read(dir, "copy", found, sizeof found), sizeof content);
    assert_memory_equal(found, content, sizeof content);
    assert_int_equal(stat(copy.text, &st), 0);
    assert_int_equal(st.st_mode & 0777, 0600);

    assert_false(durable_copy(dir, copy.text));
    assert_int_equal(errno, EISDIR);
    assert_false(node_dir_has(dir, "copy"));
    tempdir_remove(dir);
}

/*
 * test_loop_disk.c - disks that lose their power: what was synced is there, what was not is gone.
 * Needs root, a loop device and mkfs.ext4; is skipped without.
 */
#include "lab/real/loop_disk.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"

#define DISK_BYTES (UINT64_C(64) << 20)
#define LIMIT_MS 120000

struct fixture {
    char dir[TEMPDIR_PATH_MAX];
    struct buf error;
    struct loop_disk *disk;
};

static int teardown(void **state)
{
    struct fixture *f = *state;
    loop_disk_free(f->disk);
    buf_release(&f->error);
    tempdir_remove(f->dir);
    free(f);
    return 0;
}

static int setup(void **state)
{
    struct fixture *f = xcalloc(1, sizeof *f);
    buf_init(&f->error, 4096);
    tempdir_make(f->dir);
    *state = f;
    return 0;
}

static struct fixture *fixture_of(void **state)
{
    struct fixture *f = *state;
    if (loop_disk_available(&f->error) != OK) {
        skip();
    }
    int rc = loop_disk_new(f->dir, DISK_BYTES, &f->disk, &f->error);
    if (rc != OK) {
        fail_msg("%s: %.*s", err_name(rc), (int) f->error.size, (const char *) f->error.data);
    }
    return f;
}

static char *path_of(const struct fixture *f, const char *name)
{
    char *path = xmalloc(TEMPDIR_PATH_MAX);
    (void) snprintf(path, TEMPDIR_PATH_MAX, "%s/%s", loop_disk_path(f->disk), name);
    return path;
}

static void append(const struct fixture *f, const char *name, const char *text, bool sync)
{
    char *path = path_of(f, name);
    int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    if (sync) {
        int folder = open(loop_disk_path(f->disk), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        assert_int_equal(fsync(fd), 0);
        assert_int_equal(fsync(folder), 0);
        (void) close(folder);
    }
    (void) close(fd);
    free(path);
}

static void expect(const struct fixture *f, const char *name, const char *text)
{
    char read_back[256] = "";
    char *path = path_of(f, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (text == NULL) {
        assert_true(fd < 0);
    } else {
        assert_true(fd >= 0);
        assert_true(read(fd, read_back, sizeof read_back - 1) >= 0);
        assert_string_equal(read_back, text);
        (void) close(fd);
    }
    free(path);
}

static void lose_power(struct fixture *f)
{
    int rc = loop_disk_power_loss(f->disk, &f->error);
    if (rc != OK) {
        fail_msg("%s: %.*s", err_name(rc), (int) f->error.size, (const char *) f->error.data);
    }
}

TEST_FIXTURE(setup, teardown)

TEST(test_loop_disk_power_loss_takes_what_is_not_synced)
{
    struct fixture *f = fixture_of(state);
    append(f, "kept", "synced", true);
    append(f, "kept", " and not", false);
    append(f, "gone", "never synced", false);
    expect(f, "kept", "synced and not");
    expect(f, "gone", "never synced");
    lose_power(f);
    expect(f, "kept", "synced");
    expect(f, "gone", NULL);
    append(f, "kept", " again", true); /* and it is a good disk */
    lose_power(f);
    expect(f, "kept", "synced again");
}

/* Is anything mounted or attached below a folder? */
static bool is_used(const char *folder)
{
    char line[4096];
    bool used = false;
    FILE *file = fopen("/proc/self/mounts", "re");
    while (file != NULL && fgets(line, sizeof line, file) != NULL) {
        used = used || strstr(line, folder) != NULL;
    }
    (void) fclose(file);
    DIR *all = opendir("/sys/block");
    for (struct dirent *e = readdir(all); e != NULL; e = readdir(all)) {
        char path[512];
        (void) snprintf(path, sizeof path, "/sys/block/%s/loop/backing_file", e->d_name);
        file = strncmp(e->d_name, "loop", 4) == 0 ? fopen(path, "re") : NULL;
        if (file != NULL) {
            used = used || (fgets(line, sizeof line, file) != NULL && strstr(line, folder) != NULL);
            (void) fclose(file);
        }
    }
    (void) closedir(all);
    return used;
}

static void wait_unused(const char *folder)
{
    const struct timespec slice = {.tv_nsec = 1000000};
    for (uint32_t i = 0; is_used(folder); i++) {
        assert_true(i < LIMIT_MS);
        (void) nanosleep(&slice, NULL);
    }
}

TEST(test_loop_disk_leaves_nothing_behind)
{
    struct fixture *f = fixture_of(state);
    assert_true(is_used(f->dir));
    lose_power(f);
    loop_disk_free(f->disk);
    f->disk = NULL;
    wait_unused(f->dir);
}

/* Nor when its process is killed. */
TEST(test_loop_disk_is_unmounted_when_its_process_dies)
{
    struct fixture *f = *state;
    if (loop_disk_available(&f->error) != OK) {
        skip();
    }
    int ends[2];
    char byte = 0;
    assert_int_equal(pipe(ends), 0);
    pid_t owner = fork();
    if (owner == 0) {
        int rc = loop_disk_new(f->dir, DISK_BYTES, &f->disk, &f->error);
        byte = rc == OK;
        if (write(ends[1], &byte, 1) == 1) {
            (void) pause();
        }
        _exit(1);
    }
    assert_int_equal(read(ends[0], &byte, 1), 1);
    assert_int_equal(byte, 1);
    assert_true(is_used(f->dir));
    assert_int_equal(kill(owner, SIGKILL), 0);
    assert_int_equal(waitpid(owner, NULL, 0), owner);
    wait_unused(f->dir);
    (void) close(ends[0]);
    (void) close(ends[1]);
}

TEST(test_loop_disk_failed_new_says_why)
{
    struct fixture *f = *state;
    if (loop_disk_available(&f->error) != OK) {
        skip();
    }
    struct loop_disk *none = NULL;
    assert_int_equal(loop_disk_new("/nonexistent", DISK_BYTES, &none, &f->error), ERR_IO);
    assert_null(none);
    assert_true(f->error.size > 0);
    buf_clear(&f->error);
    assert_int_equal(loop_disk_new(f->dir, 4096, &none, &f->error), ERR_IO); /* no ext4 so small */
    assert_true(f->error.size > 0);
    assert_false(is_used(f->dir));
}

/*
 * test_datadir_reopen.c - a run that follows a missing log takes nothing less than that log.
 */
#include <unistd.h>

#include "kv/datadir/datadir.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

static char path[TEMPDIR_PATH_MAX];

static int setup(void **state)
{
    tempdir_make(path);
    return node_setup(state);
}

static int teardown(void **state)
{
    tempdir_remove(path);
    return node_teardown(state);
}

TEST_FIXTURE(setup, teardown)

/* Opens the directory as a node with --init does, whose last run had made this many writes. */
static int open_after(uint64_t written)
{
    const struct datadir_options options = {.path = path,
                                            .identity = {NODE_SELF, ENGINE_RAFT, NODE_CLUSTER},
                                            .create = true,
                                            .log_store = "segments",
                                            .state_store = "leveldb"};
    struct datadir dir;
    struct error error = {0};
    datadir_init(&dir, &options, &node.options);
    dir.written = written;
    const int err = datadir_open(&dir, &error);
    datadir_release(&dir);
    return err;
}

TEST(test_datadir_reopen_refuses_a_log_with_fewer_writes)
{
    assert_ok(open_after(0));
    assert_int_equal(open_after(1), ERR_STALE);
    assert_ok(open_after(0));
}

TEST(test_datadir_reopen_creates_nothing_in_place_of_a_vanished_directory)
{
    tempdir_remove(path);
    assert_int_equal(open_after(1), ERR_NOT_FOUND);
    assert_int_not_equal(access(path, F_OK), 0);
}

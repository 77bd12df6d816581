/*
 * test_node_data.c - which parts of a data directory may be missing, and what is said of the
 * others; over the model disk.
 */
#include <string.h>

#include "base/assert.h"
#include "consensus/consensus.h"
#include "kv/server/node_data.h"
#include "tests/lab/sim/disk.h"
#include "tests/support/test.h"

/* A directory: which parts are there. The two stores share a device. */
struct directory {
    struct sim_disk *disk;
    bool log, state, key;
    uint8_t keys; /* made so far */
    char error[1024];
};

static struct directory dir;

static bool exists(void *ctx, const char *path)
{
    (void) ctx;
    return strcmp(path, "d/log") == 0 ? dir.log : strcmp(path, "d/key") == 0 ? dir.key : dir.state;
}

static int open_key(void *ctx, const char *path, bool create, struct node_key *ret_key,
                    struct buf *error)
{
    (void) ctx;
    (void) error;
    ASSERT(strcmp(path, "d/key") == 0 && create != dir.key);
    dir.keys = (uint8_t) (dir.keys + (create ? 1 : 0));
    dir.key = true;
    *ret_key = (struct node_key){{dir.keys}};
    return OK;
}

static int open_with(const struct membership *members, const struct identity *identity,
                     const struct configuration *configure, bool create)
{
    const struct state_options machine = {.sessions_max = 16};
    const struct node_data_options options = {
        .dir = "d",
        .log_store = &sim_store_ops,
        .state_store = &sim_store_ops,
        .identity = identity,
        .members = members,
        .machine = &machine,
        .create = create,
        .open_key = open_key,
        .device = dir.disk,
        .exists = exists,
    };
    struct node_data data;
    struct buf error;
    buf_init(&error, sizeof dir.error - 1);
    int err = node_data_open(&options, &data, &error);
    memcpy(dir.error, error.data == NULL ? (uint8_t *) "" : error.data, error.size);
    dir.error[error.size] = '\0';
    buf_release(&error);
    if (err != OK) {
        return err;
    }
    dir.log = dir.state = true;
    ASSERT(data.key.bytes[0] == dir.keys);
    if (configure != NULL) {
        err = logstore_configure(data.log, configure);
    }
    node_data_close(&data);
    return err;
}

static const struct membership three = {3, {1, 2, 3}};
static const struct identity second = {.node = 2, .engine = ENGINE_RAFT, .name = "c"};

static int open_dir(bool create)
{
    return open_with(&three, &second, NULL, create);
}

static int setup(void **state)
{
    (void) state;
    dir = (struct directory){.disk = sim_disk_new(&(struct sim_disk_options){.seed = 1})};
    return 0;
}

static int teardown(void **state)
{
    (void) state;
    sim_disk_free(dir.disk);
    return 0;
}

TEST_FIXTURE(setup, teardown)

TEST(test_node_data_is_made_only_when_told)
{
    assert_int_equal(open_dir(false), ERR_NOT_FOUND);
    assert_non_null(strstr(dir.error, "--init"));
    assert_int_equal(open_dir(true), OK);
    assert_int_equal(open_dir(true), OK); /* which may be said every time */
    assert_int_equal(open_dir(false), OK);
    assert_int_equal(dir.keys, 1);
}

/* The key is made last, so it says that there was a log. */
TEST(test_node_data_with_a_key_and_no_log_has_lost_it)
{
    dir.key = true;
    assert_int_equal(open_dir(true), ERR_CORRUPT);
    assert_non_null(strstr(dir.error, "has no log: it was lost"));
    assert_false(dir.log || dir.state);
    dir.key = false;
    dir.state = true;
    assert_int_equal(open_dir(false), ERR_CORRUPT);
    assert_non_null(strstr(dir.error, "has no log: it was lost"));
}

TEST(test_node_data_without_a_key_gets_one_until_it_is_known)
{
    struct configuration table = {.members = three, .keys = {{{9}}, {{2}}, {{9}}}};
    assert_int_equal(open_dir(true), OK);
    dir.key = false; /* the node died before it was made */
    assert_int_equal(open_with(&three, &second, &table, false), OK);
    assert_int_equal(dir.keys, 2);
    assert_int_equal(open_dir(false), OK);
    dir.key = false;
    assert_int_equal(open_dir(true), ERR_CORRUPT);
    assert_non_null(strstr(dir.error, "d/key is missing"));
    assert_non_null(strstr(dir.error, "restore d/key"));
    assert_int_equal(dir.keys, 2);
    dir.key = true;
    dir.keys = 3;
    assert_int_equal(open_dir(true), ERR_CORRUPT);
    assert_non_null(strstr(dir.error, "d/key is not the key that this node had"));
}

TEST(test_node_data_of_another_node_or_cluster_is_refused)
{
    const struct membership five = {5, {1, 2, 3, 4, 5}};
    const struct configuration table = {.members = three, .keys = {{{9}}, {{1}}, {{9}}}};
    struct identity other = second;
    assert_int_equal(open_dir(true), OK);
    assert_int_equal(open_with(&five, &second, NULL, false), OK); /* nobody has agreed yet */
    assert_int_equal(open_with(&three, &second, &table, false), OK);
    assert_int_equal(open_with(&five, &second, NULL, false), ERR_MISMATCH);
    assert_non_null(strstr(dir.error, "members 1 2 3, the configuration lists 1 2 3 4 5"));
    other.node = 3;
    assert_int_equal(open_with(&three, &other, NULL, false), ERR_MISMATCH);
    other = second;
    other.name[0] = 'b';
    assert_int_equal(open_with(&three, &other, NULL, false), ERR_MISMATCH);
    assert_non_null(strstr(dir.error, "cluster 'c'"));
    other = second;
    other.engine = ENGINE_PAXOS;
    assert_int_equal(open_with(&three, &other, NULL, false), OK); /* others may have begun */
    assert_int_equal(open_dir(false), OK);
}

/*
 * test_node_data.c - which parts of a data directory may be missing, and what is said of the
 * others; over the model disk.
 */
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/hash/crc32c.h"
#include "consensus/consensus.h"
#include "kv/datadir/node_data.h"
#include "lab/sim/disk.h"
#include "tests/support/test.h"

/* A directory: which parts are there. The two stores share a device. */
struct directory {
    struct sim_disk *disk;
    bool log, state, key;
    uint8_t keys; /* made so far */
    bool heals, found_damage;
    uint32_t moves, moves_max; /* of databases; then the process dies */
    char error[ERROR_TEXT_SIZE];
};

static struct directory dir;

static bool exists(void *ctx, const char *path)
{
    (void) ctx;
    if (dir.log && strstr(path, "state") != NULL) {
        return sim_disk_has(dir.disk, path);
    }
    return strcmp(path, "d/log") == 0 ? dir.log : strcmp(path, "d/key") == 0 ? dir.key : dir.state;
}

static int open_key(void *ctx, const char *path, bool create, struct node_key *ret_key,
                    struct error *error)
{
    (void) ctx;
    (void) error;
    ASSERT(strcmp(path, "d/key") == 0 && create != dir.key);
    dir.keys = (uint8_t) (dir.keys + (create ? 1 : 0));
    dir.key = true;
    *ret_key = (struct node_key){{dir.keys}};
    return OK;
}

static int set_aside(void *ctx, const char *path, struct error *error)
{
    (void) ctx;
    (void) error;
    sim_disk_set_aside(dir.disk, path);
    return ++dir.moves == dir.moves_max ? ERR_IO : OK;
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
        .set_aside = dir.heals ? set_aside : NULL,
        .state_damaged = dir.found_damage,
    };
    struct node_data data;
    struct error error = {0};
    int err = node_data_open(&options, &data, &error);
    strcpy(dir.error, error_line(&error).text);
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

/* A directory of a node that heals, whose log ends at entry 5 and is trimmed that far. */
static void make_trimmed(const struct membership *members)
{
    const struct configuration table = {.members = *members, .keys = {{{1}}, {{1}}, {{1}}}};
    struct logstore *log;
    assert_ok(open_with(members, &second, &table, true));
    assert_ok(logstore_open(&sim_store_ops, "d/log", &(struct logstore_options){.device = dir.disk},
                            &log, NULL));
    assert_ok(logstore_trim(log, (struct log_pos){5, 1}));
    logstore_close(log);
    dir.heals = true;
}

static void make_state(const char *path, uint64_t applied)
{
    struct state *machine = state_new(&(struct state_options){.sessions_max = 16});
    struct store_batch *rows = store_batch_new();
    struct store *store;
    for (uint64_t index = 1; index <= applied; index++) {
        state_apply_done(machine, index);
    }
    struct state_flush *flush = state_flush_begin(machine);
    state_flush_fill(flush, rows);
    sim_disk_set_aside(dir.disk, path);
    const struct store_options options = {.create = true, .initial = rows, .device = dir.disk};
    assert_ok(store_open(&sim_store_ops, path, &options, &store, NULL));
    store_close(store);
    state_free(machine);
    store_batch_free(rows);
}

TEST(test_node_data_state_behind_the_log_is_set_aside_whenever_the_process_dies)
{
    make_trimmed(&three);
    for (dir.moves_max = 1; dir.moves_max <= 3; dir.moves_max++) {
        make_state("d/state", 4);
        make_state("d/state2", 9);
        dir.moves = 0;
        dir.heals = false;
        assert_int_equal(open_dir(false), ERR_STATE_DAMAGED);
        dir.heals = true;
        assert_int_equal(open_dir(false), dir.moves_max < 3 ? ERR_IO : OK);
        sim_disk_crash(dir.disk);
        assert_ok(open_dir(false));
        assert_int_equal(dir.moves, 2);
    }
}

TEST(test_node_data_state_that_failed_at_work_is_set_aside)
{
    make_trimmed(&three);
    make_state("d/state", 5);
    assert_ok(open_dir(false));
    assert_int_equal(dir.moves, 0);
    dir.found_damage = true;
    assert_ok(open_dir(false));
    assert_int_equal(dir.moves, 1);
}

TEST(test_node_data_state_of_a_newer_format_is_no_damage)
{
    struct store *store;
    struct store_batch *batch = store_batch_new();
    uint8_t row[5] = {2};
    assert_ok(open_dir(true));
    enc_put_u32(row + 1, crc32c(0, "m\2", 2));
    store_batch_put(batch, bytes_str("m"), bytes_of(row, sizeof row));
    assert_ok(store_open(&sim_store_ops, "d/state", &(struct store_options){.device = dir.disk},
                         &store, NULL));
    assert_ok(store_write(store, batch, true));
    store_close(store);
    store_batch_free(batch);
    assert_int_equal(open_dir(false), ERR_VERSION);
    assert_string_equal(dir.error,
                        "d/state, row 1: it has version 2, and this program reads version 1; run "
                        "the version of synod that wrote it");
}

TEST(test_node_data_old_log_is_no_damage_of_the_state)
{
    make_trimmed(&three);
    make_state("d/state", 6);
    dir.found_damage = true;
    assert_int_equal(open_dir(false), ERR_CORRUPT);
    sim_disk_set_aside(dir.disk, "d/state"); /* by a snapshot that this log has not seen */
    make_state("d/state2", 9);
    assert_int_equal(open_dir(false), ERR_CORRUPT);
    assert_int_equal(dir.moves, 0);
}

TEST(test_node_data_alone_with_a_trimmed_log_moves_nothing)
{
    const struct membership one = {1, {2}};
    make_trimmed(&one);
    assert_int_equal(open_with(&one, &second, NULL, false), ERR_COMPACTED);
    assert_true(sim_disk_lose(dir.disk, SCENARIO_FILE_STATE));
    assert_int_equal(open_with(&one, &second, NULL, false), ERR_COMPACTED);
    assert_non_null(strstr(dir.error, "restore d/state from a copy that reaches entry 5"));
    assert_int_equal(dir.moves, 0);
}

/*
 * test_prepared_log.c - a log directory that is a link to another disk, with crashes while a store
 * is created there, and while a join exchanges its files.
 */
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/store_dir.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"

static char top[TEMPDIR_PATH_MAX];

static struct node_path at(const char *name)
{
    return node_dir_path(top, name);
}

static void make_dir(const char *name)
{
    assert_int_equal(mkdir(at(name).text, 0755), 0);
}

static void prepare(void)
{
    tempdir_make_in_memory(top);
    make_dir("disk");
    make_dir("disk/lost+found");
    assert_int_equal(symlink("disk", at("log").text), 0);
}

static void assert_holds(const char *dir, const char *name, const char *text)
{
    char found[16] = "";
    (void) node_dir_read(dir, name, (uint8_t *) found, sizeof found - 1);
    assert_string_equal(found, text);
}

TEST(test_prepared_log_has_no_store_until_its_creation_is_committed)
{
    struct store_dir *d = NULL;
    struct store_dir *second = NULL;
    prepare();
    const struct node_path log = at("log");
    assert_ok(store_dir_create(log.text, &d, NULL));
    assert_int_equal(store_dir_create(log.text, &second, NULL), ERR_LOCKED);
    file_write(at("disk/marker").text, "first");
    file_write(at("disk/half").text, "first");
    store_dir_close(d); /* as at a crash */
    assert_true(store_dir_is_vacant(log.text));
    assert_int_equal(store_dir_open(log.text, "marker", &d, NULL), ERR_NOT_FOUND);

    assert_ok(store_dir_create(log.text, &d, NULL));
    assert_false(node_dir_has(top, "disk/half"));
    file_write(at("disk/marker").text, "second");
    assert_ok(store_dir_commit(d, NULL));
    store_dir_close(d);
    assert_int_equal(store_dir_create(log.text, &d, NULL), ERR_EXISTS);
    assert_ok(store_dir_open(log.text, "marker", &d, NULL));
    store_dir_close(d);

    assert_ok(store_dir_destroy(log.text, NULL, NULL));
    assert_true(store_dir_is_vacant(log.text));
    assert_true(node_dir_has(top, "log/lost+found"));
    tempdir_remove(top);
}

/* Leaves the directory as after a crash that let so many steps of the exchange happen. */
static void crash_in_exchange(size_t steps)
{
    static const char *const moves[][2] = {
        {"disk/a", "joining/old/log/a"},    {"disk/b", "joining/old/log/b"},
        {"joining/log", "joining/log.new"}, {"joining/log.new/a", "disk/a"},
        {"joining/log.new/c", "disk/c"},
    };
    make_dir("joining");
    make_dir("joining/log");
    make_dir("joining/old");
    make_dir("joining/old/log");
    file_write(at("disk/a").text, "old");
    file_write(at("disk/b").text, "old");
    file_write(at("joining/log/a").text, "new");
    file_write(at("joining/log/c").text, "new");
    file_write(at("joining/members").text, "new");
    for (size_t i = 0; i < steps; i++) {
        assert_int_equal(rename(at(moves[i][0]).text, at(moves[i][1]).text), 0);
    }
    if (steps < ARRAY_SIZE(moves) && steps != 2) {
        file_write(at(moves[steps][1]).text, "half a copy");
    }
}

TEST(test_prepared_log_gets_the_new_files_wherever_a_crash_stops_the_exchange)
{
    for (size_t steps = 0; steps <= 5; steps++) {
        char kept[TEMPDIR_PATH_MAX];
        prepare();
        crash_in_exchange(steps);
        assert_ok(node_dir_settle(top, NULL));
        assert_holds(top, "disk/a", "new");
        assert_holds(top, "log/c", "new");
        assert_int_equal(node_dir_count(at("disk").text, ""), 3); /* with lost+found */
        assert_false(node_dir_has(top, "joining"));
        assert_true(tempdir_find(top, "damaged-", NULL, 0, kept));
        assert_holds(kept, "log/a", "old");
        assert_holds(kept, "log/b", "old");
        tempdir_remove(top);
    }
}

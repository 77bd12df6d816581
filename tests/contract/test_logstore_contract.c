/*
 * test_logstore_contract.c - what every log store promises (logstore.h), for each in the table
 * and for the model disk of the simulator. What they say of damage is in test_logstore_damage.c.
 *
 * run-tests: also in tsan-test and long and soak
 */

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rng.h"
#include "consensus/consensus.h"
#include "kv/disk/log/logrow.h"
#include "kv/disk/log/logstore.h"
#include "kv/disk/store.h"
#include "lab/support/entries.h"
#include "tests/support/seed.h"
#include "tests/support/test.h"
#include "tests/support/test_logstore.h"
#include "tests/support/write_entry.h"

/* ---- life ---- */

TEST_FIXTURE(test_logstore_setup, test_logstore_teardown)
TEST_VARIANTS(test_logstore_choose)

TEST(test_logstore_missing_is_not_found)
{
    struct test_logstore *t = *state;
    const struct logstore_options options = {.device = t->rows->disk};
    struct logstore *second = NULL;
    assert_int_equal(test_logstore_try_open(t, false), ERR_NOT_FOUND);
    assert_true(test_logstore_says(t, t->rows->path));
    test_logstore_open(t, true);
    assert_int_equal(test_logstore_try_open(t, true), ERR_EXISTS);
    assert_null(t->log);
    test_logstore_open(t, false);
    assert_int_equal(logstore_open(t->rows->ops, t->rows->path, &options, &second, NULL),
                     ERR_LOCKED);
    assert_null(second);
    logstore_close(NULL);
}

/* D6: the log writer has more in its queue when a write fails. */
TEST(test_logstore_write_behind_a_failed_one_fails_too)
{
    struct test_logstore *t = *state;
    if (t->rows->ops != &sim_store_ops) {
        return; /* only the model disk fails on demand */
    }
    test_logstore_open(t, true);
    sim_disk_fail(t->rows->disk, SCENARIO_CALL_SYNC, ERR_IO);
    for (uint64_t index = 1; index <= 2; index++) {
        struct log_write *w = log_write_new();
        write_entry(w, pos_of(index, 1), index, 50);
        assert_int_equal(test_logstore_write(t, w), ERR_IO);
    }
}

TEST(test_logstore_identity_comes_back)
{
    struct test_logstore *t = *state;
    const struct identity want = test_logstore_identity(t);
    test_logstore_open(t, true);
    test_logstore_open(t, false);
    assert_int_equal(logstore_identity(t->log)->node, want.node);
    assert_int_equal(logstore_identity(t->log)->engine, want.engine);
    assert_string_equal(logstore_identity(t->log)->name, want.name);
}

TEST(test_logstore_incarnation_counts_starts)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    for (uint64_t want = 1; want <= 5; want++) {
        uint64_t got = 0;
        assert_int_equal(logstore_bump_incarnation(t->log, &got), OK);
        assert_int_equal(got, want);
        if (want % 2 == 0) {
            sim_disk_crash(t->rows->disk); /* It was durable when it was told. */
        }
        test_logstore_open(t, false);
    }
}

TEST(test_logstore_new_recovers_empty)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_recover(t, 0);
    assert_int_equal(t->found.configuration.members.count, 0);
    assert_false(t->found.configuration.begun);
    assert_int_equal(t->found.last, 0);
    assert_int_equal(t->found.trimmed.index, 0);
    assert_int_equal(t->found.hard.epoch, 0);
    assert_int_equal(t->found.hard.vote, 0);
    assert_int_equal(t->found.hard.commit, 0);
    assert_int_equal(t->found.entries_count, 0);
    assert_int_equal(t->found.promises_count, 0);
    assert_string_equal(test_logstore_read(t, 1, 10, 1000), "");
}

TEST(test_logstore_recovery_measures_what_it_does_not_give)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 3, 1, 9);
    test_logstore_recover(t, 8);
    const uint64_t bytes = t->found.ruler.end.bytes;
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 8), "8@3 9@3");
    assert_int_equal(t->found.ruler.end.pos.index, 7);
    assert_int_equal(t->found.ruler.end.pos.epoch, 3);
    assert_int_equal(t->found.ruler.end.bytes, bytes);
}

/* ---- writing ---- */

/* Closes the log; the rows of entries and promises that are really there. */
static uint32_t rows_on_disk(struct test_logstore *t)
{
    struct store_iter *it = NULL;
    uint32_t count = 0;
    test_logstore_close(t);
    test_store_open(t->rows, false);
    int rc = store_iter_new(t->rows->store, &it);
    ASSERT(rc == OK);
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        uint8_t tag = store_iter_key(it).data[0];
        count += tag == LOGROW_ENTRY || tag == LOGROW_PROMISE ? 1 : 0;
    }
    store_iter_free(it);
    test_store_close(t->rows);
    return count;
}

TEST(test_logstore_write_is_recovered)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    struct log_write *w = log_write_new();
    write_entry(w, pos_of(1, 5), 0, 0); /* a no-op */
    write_entry(w, pos_of(2, 5), 77, 8);
    write_entry(w, pos_of(3, 6), 78, 300000);
    w->hard_set = true;
    w->hard = (struct hard_state){.epoch = 6, .vote = 65535, .commit = 2};
    assert_int_equal(test_logstore_write(t, w), OK);
    sim_disk_crash(t->rows->disk); /* D2: nothing un-synced is needed. */
    test_logstore_open(t, false);
    test_logstore_recover(t, 2);
    assert_int_equal(t->found.hard.epoch, 6);
    assert_int_equal(t->found.hard.vote, 65535);
    assert_int_equal(t->found.hard.commit, 2);
    assert_int_equal(t->found.last, 3);
    assert_int_equal(t->found.entries_count, 2);
    assert_int_equal(t->found.entries[0].index, 2);
    assert_int_equal(t->found.entries[0].epoch, 5);
    assert_int_equal(value_number(t->found.entries[0].value), 77);
    assert_int_equal(t->found.entries[1].epoch, 6);
    assert_int_equal(value_number(t->found.entries[1].value), 78);
    test_logstore_recover(t, 4);
    assert_int_equal(t->found.entries_count, 0);
    assert_int_equal(t->found.last, 3);
    test_logstore_recover(t, 0);
    assert_int_equal(t->found.entries_count, 3);
    assert_int_equal(value_number(t->found.entries[0].value), 0);
}

static uint64_t written(struct test_logstore *t)
{
    test_logstore_recover(t, 0);
    return t->found.written;
}

/* D9: the count of writes is durable with each of them and never falls. */
TEST(test_logstore_written_counts_writes)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    uint64_t incarnation = 0;
    assert_int_equal(written(t), 0);
    test_logstore_append(t, 1, 1, 3);
    test_logstore_append(t, 1, 4, 4);
    sim_disk_crash(t->rows->disk);
    test_logstore_open(t, false);
    assert_int_equal(written(t), 2);
    assert_int_equal(logstore_bump_incarnation(t->log, &incarnation), OK);
    assert_int_equal(written(t), 2);
    struct log_write *w = log_write_new();
    write_entry(w, pos_of(5, 2), 5, 10);
    const struct log_write *const group[] = {w, w, w};
    assert_int_equal(logstore_write(t->log, group, ARRAY_SIZE(group)), OK);
    log_write_free(w);
    assert_int_equal(written(t), 5);
    assert_int_equal(logstore_trim(t->log, pos_of(4, 1)), OK); /* forgets no promise */
    assert_int_equal(logstore_write(t->log, NULL, 0), OK);
    assert_int_equal(written(t), 5);
    sim_disk_crash(t->rows->disk);
    test_logstore_open(t, false);
    assert_int_equal(written(t), 5);
}

TEST(test_logstore_condemned_is_not_opened_again)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 3);
    assert_int_equal(logstore_condemn(t->log, 1234, 0), OK);
    sim_disk_crash(t->rows->disk);
    test_logstore_close(t);
    assert_int_equal(test_logstore_try_open(t, false), ERR_STALE);
    assert_true(test_logstore_says(t, t->rows->path));
    assert_true(test_logstore_says(t, "write 1234"));
    assert_int_equal(test_logstore_try_open(t, false), ERR_STALE);
}

TEST(test_logstore_configuration_comes_back)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    struct configuration want = {.cluster_id = 0x1122334455667788u, .members.count = NODES_MAX};
    for (uint32_t i = 0; i < NODES_MAX; i++) {
        want.members.ids[i] = i == 0 ? 1 : NODE_ID_MAX - NODES_MAX + 1 + i;
        memset(want.keys[i].bytes, (int) i + 1, NODE_KEY_SIZE);
    }
    for (uint32_t i = 0; i < 2; i++) {
        want.begun = i == 1;
        assert_int_equal(logstore_configure(t->log, &want), OK);
        test_logstore_append(t, 1, i + 1, i + 1);
        sim_disk_crash(t->rows->disk); /* It was durable when it was told. */
        test_logstore_open(t, false);
        test_logstore_recover(t, 0);
        assert_int_equal(t->found.configuration.cluster_id, want.cluster_id);
        assert_int_equal(t->found.configuration.begun, want.begun);
        assert_true(configuration_equal(&t->found.configuration, &want));
    }
}

TEST(test_logstore_released_counts_from_above_what_was_seen)
{
    struct test_logstore *t = *state;
    const struct logstore_options options = {.condemned = true, .device = t->rows->disk};
    test_logstore_open(t, true);
    uint64_t starts = 0;
    test_logstore_append(t, 1, 1, 3);
    assert_int_equal(logstore_bump_incarnation(t->log, &starts), OK);
    assert_int_equal(logstore_condemn(t->log, 1234, 5), OK);
    test_logstore_close(t);
    assert_int_equal(logstore_open(t->rows->ops, t->rows->path, &options, &t->log, NULL), OK);
    test_logstore_recover(t, 0);
    assert_true(t->found.condemned);
    assert_int_equal(t->found.seen, 1234);
    assert_int_equal(t->found.written, 1);
    assert_int_equal(t->found.last, 3);
    assert_int_equal(logstore_release(t->log), OK);
    sim_disk_crash(t->rows->disk);
    test_logstore_open(t, false);
    test_logstore_recover(t, 0);
    assert_false(t->found.condemned);
    assert_int_equal(t->found.forgotten, 5);
    assert_true(t->found.written > 1234 + UINT32_MAX);
    assert_int_equal(t->found.last, 3);
    assert_int_equal(logstore_bump_incarnation(t->log, &starts), OK);
    assert_true(starts > 1000);
    /* R1: stale again before it is back in configuration 5, it may still have voted there. */
    assert_int_equal(logstore_condemn(t->log, UINT64_MAX / 2, 3), OK);
    test_logstore_recover(t, 0);
    assert_int_equal(t->found.forgotten, 5);
}

TEST(test_logstore_write_without_hard_keeps_it)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    for (uint32_t i = 1; i <= 2; i++) {
        struct log_write *w = log_write_new();
        w->hard_set = i == 1;
        w->hard = (struct hard_state){.epoch = i, .vote = i, .commit = 0};
        write_entry(w, pos_of(i, 1), i, 8);
        assert_int_equal(test_logstore_write(t, w), OK);
    }
    struct log_write *empty = log_write_new();
    assert_int_equal(test_logstore_write(t, empty), OK);
    test_logstore_open(t, false);
    test_logstore_recover(t, 0);
    assert_int_equal(t->found.hard.epoch, 1);
    assert_int_equal(t->found.hard.vote, 1);
}

TEST(test_logstore_truncate_cuts_suffix)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 6);
    struct log_write *w = log_write_new();
    w->truncate_from = 4;
    assert_int_equal(test_logstore_write(t, w), OK);
    assert_string_equal(test_logstore_contents(t, 0), "1@1 2@1 3@1");
    w = log_write_new();
    w->truncate_from = 3;
    write_entry(w, pos_of(3, 2), 2000003, 60);
    assert_int_equal(test_logstore_write(t, w), OK);
    assert_string_equal(test_logstore_contents(t, 0), "1@1 2@1 3@2");
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), "1@1 2@1 3@2");
    w = log_write_new();
    w->truncate_from = 9; /* Nothing is there. */
    assert_int_equal(test_logstore_write(t, w), OK);
    test_logstore_append(t, 3, 4, 4);
    assert_string_equal(test_logstore_contents(t, 0), "1@1 2@1 3@2 4@3");
    w = log_write_new();
    w->truncate_from = 1;
    assert_int_equal(test_logstore_write(t, w), OK);
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), "");
}

TEST(test_logstore_group_applies_writes_in_order)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    struct log_write *w[4];
    test_logstore_append(t, 1, 1, 3);
    for (uint32_t i = 0; i < 4; i++) {
        w[i] = log_write_new();
        w[i]->hard_set = i < 3;
        w[i]->hard = (struct hard_state){.epoch = i + 1, .vote = 0, .commit = 0};
    }
    for (uint64_t i = 4; i <= 9; i++) {
        write_entry(w[0], pos_of(i, 2), 2000000 + i, 60); /* 1..3@1 4..9@2 */
    }
    w[1]->truncate_from = 3; /* cuts entries on disk and entries of the same call */
    write_entry(w[1], pos_of(3, 3), 3000003, 60);
    write_entry(w[1], pos_of(4, 3), 3000004, 60);
    w[2]->truncate_from = 4;
    write_entry(w[3], pos_of(4, 4), 4000004, 60);
    write_entry(w[3], pos_of(5, 4), 4000005, 60);
    const struct log_write *const writes[] = {w[0], w[1], w[2], w[3]};
    assert_int_equal(logstore_write(t->log, writes, 4), OK);
    for (uint32_t i = 0; i < 4; i++) {
        log_write_free(w[i]);
    }
    assert_string_equal(test_logstore_contents(t, 0), "1@1 2@1 3@3 4@4 5@4");
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), "1@1 2@1 3@3 4@4 5@4");
    test_logstore_recover(t, 0);
    assert_int_equal(t->found.hard.epoch, 3);
    assert_int_equal(t->found.last, 5);
}

TEST(test_logstore_entry_replaces_slot)
{
    struct test_logstore *t = *state;
    t->engine = ENGINE_MULTIPAXOS;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 3);
    test_logstore_append(t, 5, 2, 2);
    assert_string_equal(test_logstore_contents(t, 0), "1@1 2@5 3@1");
}

TEST(test_logstore_paxos_holes_are_reported_as_they_are)
{
    struct test_logstore *t = *state;
    t->engine = ENGINE_PAXOS;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 2, 2);
    test_logstore_append(t, 1, 7, 8);
    test_logstore_append(t, 1, 1000000, 1000000);
    test_logstore_append(t, 1, 5, 5);
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), "2@1 5@1 7@1 8@1 1000000@1");
    assert_string_equal(test_logstore_contents(t, 6), "7@1 8@1 1000000@1");
    assert_string_equal(test_logstore_read(t, 1, 7, 100000), "2@1 5@1 7@1");
    assert_string_equal(test_logstore_read(t, 3, 4, 100000), "");
}

TEST(test_logstore_resume_leaves_the_backlog_on_disk_and_finds_holes_in_it)
{
    struct test_logstore *t = *state;
    struct logstore_recovery found;
    t->engine = ENGINE_PAXOS;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 2);
    test_logstore_append(t, 2, 4, 4);
    test_logstore_append(t, 3, 5, 8);
    test_logstore_append(t, 3, 10, 10);
    struct log_write *w = log_write_new();
    w->hard_set = true;
    w->hard = (struct hard_state) {.epoch = 3, .commit = 8};
    assert_ok(test_logstore_write(t, w));
    test_logstore_open(t, false);
    assert_int_equal(logstore_resume(t->log, 2, &found, NULL), ERR_CORRUPT);
    test_logstore_open(t, false);
    assert_ok(logstore_resume(t->log, 4, &found, NULL));
    assert_int_equal(found.entries_count, 2);
    assert_int_equal(found.entries[0].index, 8);
    assert_int_equal(found.applied_epoch, 2);
    logstore_recovery_release(&found);
}

TEST(test_logstore_promises_come_back)
{
    struct test_logstore *t = *state;
    t->engine = ENGINE_PAXOS;
    test_logstore_open(t, true);
    for (uint64_t ballot = 10; ballot <= 11; ballot++) {
        struct log_write *w = log_write_new();
        log_write_promise(w, (struct slot_promise){.index = 3, .ballot = ballot});
        log_write_promise(w, (struct slot_promise){.index = ballot, .ballot = ballot << 20});
        assert_int_equal(test_logstore_write(t, w), OK);
    }
    test_logstore_append(t, 4, 1, 1);
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), "1@4 |p3=11 |p10=10485760 |p11=11534336");
    assert_string_equal(test_logstore_contents(t, 11), " |p11=11534336");
    struct log_write *w = log_write_new();
    w->truncate_from = 10;
    log_write_promise(w, (struct slot_promise){.index = 11, .ballot = 7});
    assert_int_equal(test_logstore_write(t, w), OK);
    assert_string_equal(test_logstore_contents(t, 0), "1@4 |p3=11 |p11=7");
    test_logstore_append(t, 4, 1, 12);
    assert_int_equal(logstore_trim(t->log, pos_of(10, 4)), OK);
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), "11@4 12@4 |p11=7");
    assert_int_equal(rows_on_disk(t), 3);
}

/* ---- trimming ---- */

TEST(test_logstore_trim_drops_prefix)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 10);
    assert_int_equal(logstore_trim(t->log, pos_of(4, 1)), OK);
    sim_disk_crash(t->rows->disk);
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), "5@1 6@1 7@1 8@1 9@1 10@1");
    assert_int_equal(logstore_trim(t->log, pos_of(3, 9)),
                     OK); /* Less than is trimmed: nothing to do. */
    assert_int_equal(logstore_trim(t->log, pos_of(4, 9)), OK);
    test_logstore_recover(t, 0);
    assert_int_equal(t->found.trimmed.index, 4);
    assert_int_equal(t->found.trimmed.epoch, 1);
    assert_int_equal(t->found.last, 10);
    assert_int_equal(logstore_trim(t->log, pos_of(10, 1)), OK);
    test_logstore_open(t, false);
    test_logstore_recover(t, 0);
    assert_int_equal(t->found.trimmed.index, 10);
    assert_int_equal(t->found.last, 10);
    assert_int_equal(t->found.entries_count, 0);
    test_logstore_append(t, 2, 11, 12);
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), "11@2 12@2");
}

/* Else the rows of large entries would wait behind those of small ones, and fill the disk. */
TEST(test_logstore_large_entry_deletes_many_small_ones)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 3000);
    assert_int_equal(logstore_trim(t->log, pos_of(3000, 1)), OK);
    struct log_write *w = log_write_new();
    write_entry(w, pos_of(3001, 1), 1, 100000);
    assert_int_equal(test_logstore_write(t, w), OK);
    assert_int_equal(logstore_reclaim(t->log, 0), OK);
    assert_int_equal(rows_on_disk(t), 1);
}

TEST(test_logstore_trim_above_last_moves_log)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 5);
    assert_int_equal(logstore_trim(t->log, pos_of(1000000000, 7)),
                     OK); /* A snapshot was installed. */
    assert_int_equal(logstore_trim(t->log, pos_of(2000000000, 8)), OK);
    test_logstore_append(t, 9, 2000000001, 2000000002);
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), "2000000001@9 2000000002@9");
    test_logstore_recover(t, 0);
    assert_int_equal(t->found.trimmed.index, 2000000000);
    assert_int_equal(t->found.trimmed.epoch, 8);
    struct log_write *w = log_write_new();
    w->truncate_from = 2000000001;
    assert_int_equal(test_logstore_write(t, w), OK);
    assert_int_equal(logstore_trim(t->log, pos_of(2000000005, 9)), OK);
    test_logstore_append(t, 9, 2000000006, 2000000006);
    assert_string_equal(test_logstore_contents(t, 0), "2000000006@9");
}

TEST(test_logstore_write_below_trimmed_is_left_out)
{
    struct test_logstore *t = *state;
    t->engine = ENGINE_PAXOS;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 6);
    assert_int_equal(logstore_trim(t->log, pos_of(4, 1)), OK);
    struct log_write *w = log_write_new();
    write_entry(w, pos_of(3, 9), 9000003, 60);
    write_entry(w, pos_of(5, 9), 9000005, 60);
    log_write_promise(w, (struct slot_promise){.index = 4, .ballot = 99});
    assert_int_equal(test_logstore_write(t, w), OK);
    w = log_write_new();
    w->truncate_from = 2; /* cuts what is above the trimmed position */
    write_entry(w, pos_of(2, 9), 9000002, 60);
    log_write_promise(w, (struct slot_promise){.index = 5, .ballot = 99});
    assert_int_equal(test_logstore_write(t, w), OK);
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), " |p5=99");
    assert_int_equal(rows_on_disk(t), 1); /* Not just hidden: nobody would ever delete them. */
}

TEST(test_logstore_raft_truncate_below_trimmed_keeps_position)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 6);
    assert_int_equal(logstore_trim(t->log, pos_of(4, 1)), OK);
    struct log_write *w = log_write_new();
    w->truncate_from = 2;
    write_entry(w, pos_of(5, 2), 2000005, 60);
    assert_int_equal(test_logstore_write(t, w), OK);
    test_logstore_open(t, false);
    assert_string_equal(test_logstore_contents(t, 0), "5@2");
}

/* Two snapshots in a row, while rows of the log before them still wait to be deleted. */
TEST(test_logstore_trim_jumps_delete_only_what_was_there)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    for (uint64_t i = 0; i < 50; i++) {
        test_logstore_append(t, 1, i * 100 + 1, i * 100 + 100);
    }
    assert_int_equal(logstore_trim(t->log, pos_of(UINT64_C(1) << 40, 7)), OK);
    assert_int_equal(logstore_trim(t->log, pos_of(UINT64_C(1) << 50, 8)), OK);
    test_logstore_append(t, 9, (UINT64_C(1) << 50) + 1, (UINT64_C(1) << 50) + 2);
    assert_int_equal(rows_on_disk(t), 2);
}

static void write_snapshot(struct test_logstore *t, struct log_pos pos)
{
    struct log_write *w = log_write_new();
    w->snapshot = xcalloc(1, sizeof *w->snapshot);
    w->snapshot->pos = pos;
    assert_int_equal(test_logstore_write(t, w), OK);
}

TEST(test_logstore_snapshots_are_counted_and_keep_what_is_above)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 5000);
    assert_int_equal(logstore_snapshots(t->log), 0);
    write_snapshot(t, pos_of(4998, 1));
    assert_string_equal(test_logstore_contents(t, 1), "4999@1 5000@1");
    write_snapshot(t, pos_of(UINT64_C(1) << 40, 7));
    test_logstore_open(t, false);
    write_snapshot(t, pos_of(UINT64_C(1) << 50, 8));
    assert_int_equal(logstore_snapshots(t->log), 3);
    test_logstore_append(t, 9, (UINT64_C(1) << 50) + 1, (UINT64_C(1) << 50) + 2);
    assert_int_equal(rows_on_disk(t), 2);
}

TEST(test_logstore_trimmed_rows_go_with_later_writes)
{
    struct test_logstore *t = *state;
    t->engine = ENGINE_PAXOS;
    test_logstore_open(t, true);
    for (uint64_t i = 0; i < 50; i++) {
        test_logstore_append(t, 1, i * 100 + 1, i * 100 + 100);
    }
    struct log_write *w = log_write_new();
    log_write_promise(w, (struct slot_promise){.index = 4500, .ballot = 99});
    log_write_promise(w, (struct slot_promise){.index = 4999, .ballot = 99});
    assert_int_equal(test_logstore_write(t, w), OK);
    test_logstore_open(t, false); /* What is there is known again. */
    assert_int_equal(logstore_trim(t->log, pos_of(4980, 1)), OK);
    assert_string_equal(test_logstore_read(t, 4980, 5000, 1), "ERR_COMPACTED");
    test_logstore_open(t, false);
    test_logstore_append(t, 2, 5001, 5001);
    assert_string_equal(test_logstore_contents(t, 4999), "4999@1 5000@1 5001@2 |p4999=99");
    for (uint64_t i = 5002; i <= 5400; i++) {
        test_logstore_append(t, 2, i, i);
        if (i % 100 == 0) {
            test_logstore_open(t, false);
        }
    }
    assert_int_equal(rows_on_disk(t), 5400 - 4980 + 1);
}

/* Returns the number of steps. */
static uint32_t sweep_to_the_end(struct test_logstore *t)
{
    uint32_t steps = 0;
    for (; logstore_leftovers(t->log, 1) == LEFTOVERS_TO_SWEEP; steps++) {
        assert_in_range(steps, 0, 100);
        assert_ok(logstore_sweep(t->log));
    }
    return steps;
}

TEST(test_logstore_trimmed_rows_go_with_sweeps_and_without_writes)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    assert_int_equal(logstore_leftovers(t->log, 1), LEFTOVERS_NONE);
    for (uint64_t i = 0; i < 50; i++) {
        test_logstore_append(t, 1, i * 100 + 1, i * 100 + 100);
    }
    assert_ok(logstore_trim(t->log, pos_of(4998, 1)));
    test_logstore_open(t, false);
    assert_true(sweep_to_the_end(t) >= 4);
    if (t->rows->ops->reclaim != NULL) {
        assert_int_equal(logstore_leftovers(t->log, UINT64_MAX), LEFTOVERS_NONE);
        assert_int_equal(logstore_leftovers(t->log, 1), LEFTOVERS_TO_RECLAIM);
        assert_ok(logstore_reclaim(t->log, 1));
    }
    assert_int_equal(logstore_leftovers(t->log, 1), LEFTOVERS_NONE);

    const uint64_t size = logstore_disk_size(t->log);
    for (uint32_t i = 0; i < 100; i++) {
        assert_ok(logstore_sweep(t->log));
    }
    assert_int_equal(logstore_disk_size(t->log), size);
    assert_string_equal(test_logstore_contents(t, 1), "4999@1 5000@1");
    assert_int_equal(rows_on_disk(t), 2);
}

/* ---- reading ---- */

TEST(test_logstore_read_gives_range)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    test_logstore_append(t, 1, 1, 8);
    assert_string_equal(test_logstore_read(t, 3, 5, 1000000), "3@1 4@1 5@1");
    assert_string_equal(test_logstore_read(t, 7, 100, 1000000), "7@1 8@1");
    assert_string_equal(test_logstore_read(t, 8, UINT64_MAX, 1000000), "8@1");
    assert_string_equal(test_logstore_read(t, 9, 100, 1000000), "");
    assert_int_equal(logstore_trim(t->log, pos_of(3, 1)), OK);
    assert_string_equal(test_logstore_read(t, 3, 5, 1000000), "ERR_COMPACTED");
    assert_string_equal(test_logstore_read(t, 1, 1, 1000000), "ERR_COMPACTED");
    assert_string_equal(test_logstore_read(t, 4, 5, 1000000), "4@1 5@1");
    assert_string_equal(logstore_last_error(t->log), "");
    assert_true(logstore_disk_size(t->log) > 8 * 50);
}

TEST(test_logstore_read_stops_at_bytes)
{
    struct test_logstore *t = *state;
    test_logstore_open(t, true);
    struct log_write *w = log_write_new();
    for (uint64_t i = 1; i <= 5; i++) {
        write_entry(w, pos_of(i, 1), 1000000 + i, 100 - VALUE_COMMAND_HEADER_SIZE);
    }
    assert_int_equal(test_logstore_write(t, w), OK);
    assert_string_equal(test_logstore_read(t, 1, 5, 0), "1@1");
    assert_string_equal(test_logstore_read(t, 1, 5, 99), "1@1");
    assert_string_equal(test_logstore_read(t, 2, 5, 199), "2@1");
    assert_string_equal(test_logstore_read(t, 2, 5, 200), "2@1 3@1");
    assert_string_equal(test_logstore_read(t, 2, 5, 399), "2@1 3@1 4@1");
    assert_string_equal(test_logstore_read(t, 1, 5, 500), "1@1 2@1 3@1 4@1 5@1");
}

struct reading {
    struct logstore *store;
    atomic_uint_fast64_t low; /* a first index to ask for, roughly */
    atomic_bool stop;
    atomic_uint rounds;
    uint32_t wrong;
};

/* Whatever the writer does, a range read is without holes and from one moment, or compacted. */
static void *read_along(void *arg)
{
    struct reading *r = arg;
    while (!atomic_load(&r->stop)) {
        struct entry_list list;
        uint64_t first = atomic_load(&r->low) + r->rounds % 20 + 1;
        int rc = logstore_read(r->store, first, first + 50, 5000, &list);
        r->rounds++;
        if (rc == ERR_COMPACTED) {
            continue;
        }
        if (rc != OK) {
            r->wrong++;
            continue;
        }
        for (uint32_t i = 0; i < list.count; i++) {
            const struct entry *e = &list.entries[i];
            r->wrong += e->index != first + i ? 1 : 0;
            r->wrong += i > 0 && e->epoch < list.entries[i - 1].epoch ? 1 : 0;
            r->wrong += value_number(e->value) != e->epoch * 1000000 + e->index ? 1 : 0;
        }
        entry_list_release(&list);
        (void) logstore_disk_size(r->store);
    }
    return NULL;
}

TEST(test_logstore_reader_beside_writer_sees_whole_log)
{
    struct test_logstore *t = *state;
    if (t->rows->ops == &sim_store_ops) {
        return; /* the model disk is for one thread */
    }
    test_logstore_open(t, true);
    struct reading reading = {.store = t->log};
    struct rng rng;
    pthread_t thread;
    uint64_t last = 0;
    uint64_t trimmed = 0;
    rng_init(&rng, 3 + seed_offset());
    assert_int_equal(pthread_create(&thread, NULL, read_along, &reading), 0);
    /* As long as it takes the reader, on a busy machine, to read along. */
    for (uint64_t epoch = 1; epoch <= 600 || atomic_load(&reading.rounds) <= 10; epoch++) {
        struct log_write *w = log_write_new();
        uint64_t first = rng_between(&rng, trimmed + 1, last + 1);
        w->truncate_from = first;
        last = first + 20;
        for (uint64_t i = first; i <= last; i++) {
            write_entry(w, pos_of(i, epoch), epoch * 1000000 + i, 40);
        }
        assert_int_equal(test_logstore_write(t, w), OK);
        if (epoch % 10 == 0) {
            trimmed = rng_between(&rng, trimmed, last);
            assert_int_equal(logstore_trim(t->log, pos_of(trimmed, epoch)), OK);
            atomic_store(&reading.low, trimmed);
        }
    }
    atomic_store(&reading.stop, true);
    pthread_join(thread, NULL);
    assert_int_equal(reading.wrong, 0);
}

/* ---- against a model ---- */

enum { MODEL_SLOTS = 4000 };

struct model {
    uint64_t epochs[MODEL_SLOTS]; /* 0: no entry */
    uint64_t ballots[MODEL_SLOTS];
    uint64_t trimmed;
    uint64_t last;
    struct hard_state hard;
};

static void model_check(struct test_logstore *t, const struct model *m)
{
    uint32_t entry = 0;
    uint32_t promise = 0;
    uint64_t last = m->trimmed;
    test_logstore_recover(t, 0);
    assert_int_equal(t->found.trimmed.index, m->trimmed);
    assert_int_equal(t->found.hard.epoch, m->hard.epoch);
    for (uint64_t i = m->trimmed + 1; i < MODEL_SLOTS; i++) {
        if (m->epochs[i] != 0) {
            assert_true(entry < t->found.entries_count);
            assert_int_equal(t->found.entries[entry].index, i);
            assert_int_equal(t->found.entries[entry].epoch, m->epochs[i]);
            assert_int_equal(value_number(t->found.entries[entry].value),
                             m->epochs[i] * 1000000 + i);
            last = i;
            entry++;
        }
        if (m->ballots[i] != 0) {
            assert_true(promise < t->found.promises_count);
            assert_int_equal(t->found.promises[promise].index, i);
            assert_int_equal(t->found.promises[promise].ballot, m->ballots[i]);
            promise++;
        }
    }
    assert_int_equal(t->found.entries_count, entry);
    assert_int_equal(t->found.promises_count, promise);
    assert_int_equal(t->found.last, last);
}

/* One write of a raft-like or paxos-like engine, to the model as well. */
static struct log_write *model_write(struct rng *rng, struct model *m, bool raft, uint64_t epoch)
{
    struct log_write *w = log_write_new();
    uint64_t first = m->last + 1;
    uint64_t count = rng_below(rng, 6);
    if (raft && rng_chance(rng, 1, 6)) {
        first = rng_between(rng, m->trimmed + 1, m->last + 1);
        w->truncate_from = first;
        memset(m->epochs + first, 0, (MODEL_SLOTS - first) * sizeof m->epochs[0]);
        m->last = first - 1;
    }
    for (uint64_t i = 0; i < count && first + i < MODEL_SLOTS; i++) {
        uint64_t index = raft ? first + i : m->trimmed + 1 + rng_below(rng, 40);
        if (index >= MODEL_SLOTS) {
            continue;
        }
        write_entry(w, pos_of(index, epoch), epoch * 1000000 + index, 8 + rng_below(rng, 200));
        m->epochs[index] = epoch;
        m->last = u64_max(m->last, index);
        if (!raft && index + 1 < MODEL_SLOTS) {
            log_write_promise(w, (struct slot_promise){.index = index + 1, .ballot = epoch});
            m->ballots[index + 1] = epoch;
        }
    }
    w->hard_set = rng_chance(rng, 1, 4);
    w->hard.epoch = epoch;
    if (w->hard_set) {
        m->hard = w->hard;
    }
    return w;
}

static void run_model(struct test_logstore *t, bool raft, uint64_t seed)
{
    struct rng rng;
    struct model *m = xcalloc(1, sizeof *m);
    rng_init(&rng, seed + seed_offset());
    t->engine = raft ? ENGINE_RAFT : ENGINE_PAXOS;
    test_logstore_open(t, true);
    uint64_t epoch = 0;
    for (int step = 0; step < 600; step++) {
        struct log_write *writes[4] = {NULL};
        uint32_t count = (uint32_t) rng_between(&rng, 1, 4);
        for (uint32_t i = 0; i < count; i++) {
            epoch++;
            writes[i] = model_write(&rng, m, raft, epoch);
        }
        assert_int_equal(logstore_write(t->log, (const struct log_write *const *) writes, count),
                         OK);
        for (uint32_t i = 0; i < count; i++) {
            log_write_free(writes[i]);
        }
        if (rng_chance(&rng, 1, 15) && m->last > m->trimmed) {
            m->trimmed = rng_between(&rng, m->trimmed, m->last);
            assert_int_equal(logstore_trim(t->log, pos_of(m->trimmed, epoch)), OK);
        }
        if (rng_chance(&rng, 1, 20)) {
            sim_disk_crash(t->rows->disk);
            test_logstore_open(t, false);
        }
        if (step % 20 == 0) {
            model_check(t, m);
        }
    }
    model_check(t, m);
    assert_true(m->trimmed > 0);
    test_logstore_close(t);
    free(m);
}

TEST(test_logstore_random_raft_writes_equal_model)
{
    run_model(*state, true, 11);
}

TEST(test_logstore_random_paxos_writes_equal_model)
{
    run_model(*state, false, 12);
}

TEST(test_logstore_unchanged_notices_a_write_a_trim_and_a_condemnation)
{
    struct test_logstore *t = *state;
    const struct configuration table = {.members = {.count = 1, .ids = {2}}, .begun = true};
    const struct log_write *const writes[] = {&(struct log_write) {.hard_set = true}};
    test_logstore_open(t, true);
    assert_ok(logstore_configure(t->log, &table));
    for (int change = 0; change < 3; change++) {
        logstore_recovery_release(&t->found);
        assert_ok(logstore_recover(t->log, 1, &t->found, NULL));
        test_logstore_open(t, false);
        assert_true(logstore_unchanged(t->log, &t->found));
        assert_ok(change == 0   ? logstore_write(t->log, writes, 1)
                  : change == 1 ? logstore_trim(t->log, (struct log_pos) {1, 1})
                                : logstore_condemn(t->log, 9, 1));
        assert_false(logstore_unchanged(t->log, &t->found));
    }
}

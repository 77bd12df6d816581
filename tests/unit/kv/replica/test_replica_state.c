/*
 * test_replica_state.c - the replica over a scripted engine: reads, applying, flushing, restarts.
 */
#include <string.h>

#include "kv/replica/replica_damage.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

enum { TICK_US = 4096, MS = 1000 };

/* It is taken, proposed and chosen. */
static void choose_call(uint64_t call, const void *message)
{
    assert_ok(node_write((struct replica_write_args){.call = call}, message));
    node_turn();
    node_choose_next();
}

/* Changes the value "1" of the key "a". */
#define SWAP                                                                                       \
    API_TXN(API_IF(API_COMPARE_VALUE("a", EQUAL, "1")), API_THEN(API_OP(API_PUT("a", "2"))))

/* Reads. */

TEST_FIXTURE(node_setup, node_teardown)

TEST(test_replica_reads_of_a_turn_share_one_read_point)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    for (uint64_t i = 10; i < 15; i++) {
        assert_ok(node_get(i, "a", false));
    }
    node_turn();
    assert_int_equal(node.engine.reads_count, 1);
    assert_null(node_answer(10));
    node_read_done((struct read_state){.ctx = node.engine.reads[0], .index = 1});
    for (uint64_t i = 10; i < 15; i++) {
        assert_string_equal(node_answer(i), "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=2");
    }
}

/* R9, K1: not before the index is applied, and then as of that moment. */
TEST(test_replica_read_waits_until_its_index_is_applied)
{
    node_start_leading();
    node_put_now(1, "a", "old");
    assert_ok(node_get(10, "a", false));
    node_turn();
    node_read_done((struct read_state){.ctx = node.engine.reads[0], .index = 2});
    assert_null(node_answer(10));
    node_put_now(2, "a", "new");
    assert_string_equal(node_answer(10), "range count=1 more=0 [a=new c=2 m=3 v=2 l=0] rev=3");
}

/* R9: a read that came after the question was asked needs an answer of its own. */
TEST(test_replica_later_read_is_not_served_by_an_earlier_round)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_ok(node_get(10, "a", false));
    node_turn();
    assert_ok(node_get(11, "a", false));
    node_turn();
    assert_int_equal(node.engine.reads_count, 2);
    node_read_done((struct read_state){.ctx = node.engine.reads[0], .index = 1});
    assert_string_equal(node_answer(10), "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=2");
    assert_null(node_answer(11));
    node_read_done((struct read_state){.ctx = node.engine.reads[1], .index = 1});
    assert_string_equal(node_answer(11), "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=2");
}

TEST(test_replica_read_rounds_are_bounded_and_then_shared)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    for (uint64_t i = 0; i < 30; i++) {
        assert_ok(node_get(10 + i, "a", false));
        node_turn();
    }
    assert_int_equal(node.engine.reads_count, 8);
    node_read_done((struct read_state){.ctx = node.engine.reads[0], .index = 1});
    assert_int_equal(node.engine.reads_count, 9); /* with all the others */
    node_read_done((struct read_state){.ctx = node.engine.reads[8], .index = 1});
    for (uint64_t i = 8; i < 30; i++) {
        assert_string_equal(node_answer(10 + i),
                            "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=2");
    }
}

/* An index that never comes takes the reads along that waited for it, and none after them. */
TEST(test_replica_read_point_beyond_the_log_ends_with_its_reads)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    for (uint64_t i = 0; i < 8; i++) {
        assert_ok(node_get(10 + i, "a", false));
        node_turn();
        node_read_done((struct read_state){.ctx = node.engine.reads[i], .index = 1u << 30});
    }
    node_pass(60000 * MS + TICK_US);
    assert_string_equal(node_answer(10), "ERR_TIMEOUT");
    assert_ok(node_get(20, "a", false));
    node_turn();
    assert_int_equal(node.engine.reads_count, 9);
    node_read_done((struct read_state){.ctx = node.engine.reads[8], .index = 1});
    assert_string_equal(node_answer(20), "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=2");
}

TEST(test_replica_failed_read_round_is_asked_again)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_ok(node_get(10, "a", false));
    node_turn();
    node_read_done((struct read_state){.ctx = node.engine.reads[0], .err = ERR_NOT_LEADER});
    assert_null(node_answer(10));
    node_pass(3 * node.options.read_retry_us);
    assert_int_equal(node.engine.reads_count, 2);
    node_pass(3 * node.options.read_retry_us); /* no answer at all */
    assert_int_equal(node.engine.reads_count, 3);
    node_read_done((struct read_state){.ctx = node.engine.reads[1], .index = 1}); /* late */
    assert_null(node_answer(10));
    node_read_done((struct read_state){.ctx = node.engine.reads[2], .index = 1});
    assert_string_equal(node_answer(10), "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=2");
}

TEST(test_replica_read_without_leader_fails_at_its_deadline)
{
    node_start();
    node.engine.read_err = ERR_NO_LEADER;
    assert_ok(node_get(10, "a", false));
    node_turn();
    node_pass(59000 * MS);
    assert_null(node_answer(10));
    node_pass(1000 * MS + TICK_US);
    assert_string_equal(node_answer(10), "ERR_NO_LEADER");
    assert_true(replica_idle(node.replica));
}

TEST(test_replica_serializable_read_is_answered_here_and_now)
{
    node_start();
    node.engine.read_err = ERR_NO_LEADER;
    assert_ok(node_get(10, "a", true));
    node_turn();
    assert_string_equal(node_answer(10), "range count=0 more=0 rev=1");
}

TEST(test_replica_that_hears_of_auth_shows_no_older_state)
{
    node_start_leading();
    const uint64_t next = node_status().applied + 1;
    assert_ok(node_hear(2, REPLICA_GOSSIP, .applied = next, .commit = next, .hash_index = 99));
    assert_ok(node_get(10, "a", true));
    node_turn();
    assert_null(node_answer(10));
    node_choose_noops(1);
    assert_non_null(node_answer(10));
}

/* Values that are not in memory. */

/* Values on disk only, nothing cached. */
static void start_with_values_on_disk(void)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    node_put_now(2, "b", "2");
    node_pass(2 * node.options.flush_us);
    node_settle();
    assert_ok(node_restart());
    node_lead(NODE_SELF);
    node_turn();
}

TEST(test_replica_read_of_a_value_on_disk_is_fetched)
{
    start_with_values_on_disk();
    assert_ok(node_get(10, "a", true));
    node_turn();
    assert_null(node_answer(10));
    assert_int_equal(node.fetches_count, 1);
    node_fetch_done();
    assert_string_equal(node_answer(10), "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=3");
    assert_ok(node_get(11, "b", true));
    node_turn();
    replica_cancel(node.replica, 11); /* gone while the row is on its way */
    node_fetch_done();
    assert_null(node_answer(11));
}

/* However many reads wait, few rows are in memory at once; who is gone costs no read at all. */
TEST(test_replica_fetches_of_reads_wait_for_their_turn)
{
    node.options.fetch_rows_max = 2;
    start_with_values_on_disk();
    for (uint64_t call = 10; call < 15; call++) {
        assert_ok(node_get(call, "a", true));
    }
    node_turn();
    assert_int_equal(node.fetches_count, 2);
    replica_cancel(node.replica, 12); /* has not begun */
    replica_cancel(node.replica, 10); /* has */
    node_turn();
    assert_int_equal(node.fetches_count, 2);
    node_fetch_done(); /* of 10 */
    assert_int_equal(node.fetches_count, 2);
    node_fetch_done(); /* of 11 */
    assert_string_equal(node_answer(11), "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=3");
    assert_int_equal(node.fetches_count, 2);
    node_fetch_done();
    node_fetch_done();
    assert_int_equal(node.fetches_count, 0);
    assert_string_equal(node_answer(13), "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=3");
    assert_string_equal(node_answer(14), "range count=1 more=0 [a=1 c=2 m=2 v=1 l=0] rev=3");
    assert_null(node_answer(10));
    assert_null(node_answer(12));
    assert_true(replica_idle(node.replica));
}

/* Nor are all of them evaluated: what is known of their rows would fill the memory too. */
TEST(test_replica_reads_are_not_evaluated_far_ahead_of_their_rows)
{
    node.options.fetch_rows_max = 1;
    start_with_values_on_disk();
    for (uint64_t call = 100; call < 200; call++) {
        assert_ok(node_get(call, "a", true));
    }
    assert_ok(node_get(10, "nothing", true)); /* needs no row */
    node_turn();
    uint32_t fetched = 0;
    while (node_answer(10) == NULL) {
        node_fetch_done();
        fetched++;
        assert_true(fetched < 100);
    }
    assert_true(fetched > 20);
    while (node.fetches_count > 0) {
        node_fetch_done();
    }
    assert_true(replica_idle(node.replica));
}

/* Others get their turn between the large ones. */
TEST(test_replica_large_reads_take_several_turns)
{
    static char value[100 * 1024 + 1];
    node_start_leading();
    memset(value, 'x', sizeof value - 1);
    node_put_now(1, "a", value);
    uint32_t before = node.replies_count;
    for (uint64_t call = 10; call < 40; call++) {
        assert_ok(node_get(call, "a", true));
    }
    node_turn();
    assert_in_range(node.replies_count - before, 8, 12);
    assert_true(replica_busy(node.replica));
    node_settle();
    assert_int_equal(node.replies_count - before, 30);
}

/* A compare that needs a value stops everything behind it. */
TEST(test_replica_applying_waits_for_values)
{
    start_with_values_on_disk();
    uint64_t applied = node_status().applied;
    choose_call(10, SWAP);
    assert_int_equal(node.fetches_count, 1);
    node_put_now(11, "c", "3");
    assert_ok(node_get(12, "c", true));
    node_turn();
    assert_null(node_answer(10));
    assert_null(node_answer(11));
    assert_null(node_answer(12));
    assert_int_equal(node_status().applied, applied);
    node_fetch_done();
    assert_int_equal(node_status().applied, applied + 2);
    assert_string_equal(node_answer(10), "txn then {\nput rev=4\n} rev=4");
    assert_string_equal(node_answer(11), "put rev=5");
    assert_string_equal(node_answer(12), "range count=1 more=0 [c=3 c=5 m=5 v=1 l=0] rev=5");
}

#define SWAP_OF(key, from)                                                                         \
    API_TXN(API_IF(API_COMPARE_VALUE(key, EQUAL, from)), API_THEN(API_OP(API_PUT(key, "new"))))

/* The last swap must see the change before it, and not the row that was fetched for it. */
TEST(test_replica_compares_of_several_commands_share_a_fetch_even_without_a_cache)
{
    node.options.state.cache_bytes_max = 0;
    start_with_values_on_disk();
    assert_ok(node_write((struct replica_write_args) {.call = 10}, SWAP));
    assert_ok(node_write((struct replica_write_args) {.call = 11}, SWAP_OF("b", "2")));
    choose_call(12, SWAP_OF("b", "2"));
    node_fetch_done();
    assert_int_equal(node.fetches_count, 0);
    assert_non_null(strstr(node_answer(11), "txn then"));
    assert_non_null(strstr(node_answer(12), "txn else"));
}

TEST(test_replica_compares_of_later_entries_share_a_fetch_up_to_its_size_limit)
{
    static char value[400 * 1024];
    static const char *const keys[] = {"b", "c", "d", "e", "f"};
    memset(value, 'v', sizeof value - 1);
    node.options.state.cache_bytes_max = 0;
    start_with_values_on_disk();
    for (uint32_t i = 0; i < 5; i++) {
        node_put_now(20 + i, keys[i], value);
    }
    node_settle();
    node_pass(2 * node.options.flush_us);
    node_settle();
    choose_call(9, SWAP);
    for (uint32_t i = 0; i < 5; i++) {
        choose_call(10 + i, SWAP_OF(keys[i], "other"));
    }
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(node_answer(12) != NULL, i == 2);
        assert_null(node_answer(13));
        node_fetch_done();
        node_turn();
    }
    assert_non_null(node_answer(14));
}

TEST(test_replica_compares_of_reads_share_a_fetch)
{
    start_with_values_on_disk();
    for (uint64_t call = 10; call < 12; call++) {
        const char *key = call == 10 ? "a" : "b";
        const void *txn = API_TXN(API_IF(API_COMPARE_VALUE(key, EQUAL, "2")));
        const struct replica_read_args args = {.call = call,
                                               .deadline_us = node.now_us + 1000 * MS,
                                               .tag = TAG_TXN,
                                               .serializable = true,
                                               .request = api_bytes(txn, &node.arena)};
        assert_ok(replica_read(node.replica, &args));
    }
    node_turn();
    node_fetch_done();
    assert_int_equal(node.fetches_count, 0);
    assert_non_null(strstr(node_answer(11), "txn then"));
}

/* Or a peer that started at that index would take this state for another one. */
TEST(test_replica_half_an_entry_is_not_in_the_hash)
{
    struct peer_hello hello;
    start_with_values_on_disk();
    uint64_t hash = node_status().hash;
    assert_ok(node_put(10, "c", "3"));
    choose_call(11, SWAP);
    assert_int_equal(node.fetches_count, 1);
    assert_non_null(node_answer(10));
    replica_hello(node.replica, 2, &hello);
    assert_true(hello.hash == hash);
    assert_true(node_status().hash == hash);
    node_fetch_done();
    assert_true(node_status().hash != hash);
}

/* Flushing. */

TEST(test_replica_state_is_flushed_after_a_while)
{
    node.options.flush_us = 20 * MS;
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_true(node_store_write() != 0);
    assert_null(node.flush);
    assert_true(replica_deadline(node.replica) <= node.now_us + 20 * MS);
    node_pass(20 * MS);
    assert_non_null(node.flush);
    assert_int_equal(node_status().durable_applied, 0);
    node_flush_done();
    assert_int_equal(node_status().durable_applied, 1);
    node_pass(100 * MS);
    assert_null(node.flush); /* nothing new */
}

TEST(test_replica_state_is_flushed_when_there_is_much)
{
    node.options.flush_operations = 10;
    node_start_leading();
    uint32_t puts = 0;
    while (node.flush == NULL && puts < 20) {
        node_put_now(puts, "a", "1");
        assert_true(node_store_write() != 0);
        puts++;
    }
    assert_non_null(node.flush);
    assert_in_range(puts, 8, 10); /* the session's row counts too */
}

/* Returns how many puts of this value it takes until a flush begins, and ends that flush. */
static uint32_t puts_until_flush(const char *value)
{
    static uint32_t call;
    uint32_t puts = 0;
    for (; node.flush == NULL && puts < 100; puts++) {
        node_put_now(++call, "a", value);
        assert_true(node_store_write() != 0);
    }
    node_flush_done();
    return puts;
}

TEST(test_replica_stream_of_writes_is_flushed_in_larger_batches)
{
    static char large[600 * 1000];
    memset(large, 'v', sizeof large - 1);
    node.options.flush_operations = 10;
    node_start_leading();
    assert_int_equal(puts_until_flush(large), 2);
    assert_in_range(puts_until_flush("1"), 38, 40);
    assert_in_range(puts_until_flush("1"), 8, 10); /* that flush was too small for a stream */
}

TEST(test_replica_stream_of_large_writes_gathers_more_bytes)
{
    static char large[600 * 1000];
    memset(large, 'v', sizeof large - 1);
    node.options.space.buffer_bytes = 2 << 20;
    node_start_leading();
    assert_int_equal(puts_until_flush(large), 2);
    assert_int_equal(puts_until_flush(large), 4);
}

/* A state ahead of its own log would be a contradiction after a power cut. */
TEST(test_replica_flush_waits_for_our_own_log)
{
    node.options.flush_us = 20 * MS;
    node_start_leading();
    node_put_now(1, "a", "1"); /* chosen by the others; our write is under way */
    node_pass(30 * MS);
    assert_null(node.flush);
    node_pass(100 * MS);
    node_put_now(2, "b", "2"); /* by now applying waits too, or the flush might starve */
    assert_int_equal(node_status().applied, 1);
    assert_true(node_store_write() != 0);
    assert_non_null(node.flush);
    assert_int_equal(state_flush_index(node.flush), 1);
    assert_int_equal(node_status().applied, 2);
    node_flush_done();
    assert_int_equal(node_status().durable_applied, 1);
}

TEST(test_replica_failed_flush_is_final)
{
    node.options.flush_us = 20 * MS;
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_true(node_store_write() != 0);
    node_pass(30 * MS);
    assert_non_null(node.flush);
    replica_state_flushed(node.replica, node.flush, ERR_IO); /* D6 */
    node.flush = NULL;
    node_turn();
    assert_int_equal(node.take_err, ERR_IO);
    assert_int_equal(node_status().durable_applied, 0);
    assert_int_equal(node_put(2, "a", "1"), ERR_STOPPED);
}

/* While rows pile up, new commands wait; what is in the log goes on. */
TEST(test_replica_unwritten_rows_hold_new_commands_back)
{
    node.options.unwritten_max = 1;
    node_start_leading();
    node_put_now(1, "a", "1");
    assert_ok(node_put(2, "b", "2"));
    node_turn();
    assert_int_equal(node.engine.proposed_count, 1);
    assert_true(node_store_write() != 0);
    node_pass(2 * node.options.flush_us);
    assert_non_null(node.flush);
    node_flush_done();
    assert_int_equal(node.engine.proposed_count, 2);
}

TEST(test_replica_apply_lag_refuses_calls_once_caught_up)
{
    node.options.apply_lag_max = 2;
    start_with_values_on_disk();
    choose_call(10, SWAP); /* stalls */
    node_choose_noops(2);
    assert_false(node_status().caught_up);
    assert_ok(node_put(12, "c", "1"));
    assert_ok(node_hear(2, REPLICA_GOSSIP, .hash_index = UINT32_MAX)); /* it is not ahead */
    node_turn();
    assert_int_equal(node_put(11, "c", "1"), ERR_TOO_MANY_REQUESTS);
    const struct replica_keep_alive_args renewal = {.call = 13, .deadline_us = UINT64_MAX};
    assert_ok(replica_keep_alive(node.replica, &renewal)); /* the lag must cost no lease */
    node_fetch_done();
    assert_ok(node_put(11, "c", "1"));
}

TEST(test_replica_physical_compaction_is_answered_when_done)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    node_put_now(2, "a", "2");
    const struct replica_write_args args = {.call = 10, .deadline_us = node.now_us + 1000};
    assert_ok(node_write(args, API_COMPACT(3, .physical = true)));
    node_turn();
    node_choose_next();
    node_pass(100000); /* once it is applied, it waits beyond its deadline */
    assert_null(node_answer(10));
    node_settle();
    assert_string_equal(node_answer(10), "compact rev=3");
    node_put_now(3, "a", "3");
    choose_call(11, API_COMPACT(4));
    assert_non_null(node_answer(11)); /* logical: at once */
    choose_call(12, API_COMPACT(4, .physical = true));
    assert_string_equal(node_answer(12), "ERR_COMPACTED");
}

/* Restarts. */

/* D2, K4: what was flushed comes from the state, what was not from the log. */
TEST(test_replica_restart_replays_the_log_behind_the_state)
{
    node_start_leading();
    node_put_now(1, "a", "1");
    node_pass(2 * node.options.flush_us);
    node_settle();
    node_put_now(2, "b", "2");
    node_put_now(3, "c", "3");
    node_choose_noops(1);
    while (node_store_write() != 0) {
    }
    struct replica_status before = node_status();
    assert_int_equal(before.durable_applied, 1);
    assert_ok(node_restart());
    struct replica_status after = node_status();
    assert_int_equal(after.applied, 4);
    assert_int_equal(after.durable_applied, 1);
    assert_true(after.hash == before.hash);
    assert_int_equal(after.revision, before.revision);
    assert_int_equal(after.keys, 3);
    assert_true(after.incarnation > before.incarnation);
}

/* The log need not fit into memory: what was not given at the start is loaded. */
TEST(test_replica_restart_loads_entries_that_are_not_in_memory)
{
    node_start_leading();
    for (uint64_t i = 1; i <= 5; i++) {
        node_put_now(i, "a", "1");
    }
    while (node_store_write() != 0) {
    }
    uint64_t hash = node_status().hash;
    node.recover_from = 4;
    assert_ok(node_restart());
    assert_int_equal(node_status().applied, 0);
    assert_int_equal(node.loads_count, 1);
    assert_int_equal(node.loads[0].first, 1);
    assert_int_equal(node.loads[0].last, 3);
    node.loads[0].bytes_max = 1; /* it may come in pieces */
    assert_ok(node_load_done());
    assert_int_equal(node_status().applied, 1);
    assert_ok(node_load_done());
    assert_int_equal(node_status().applied, 5);
    assert_true(node_status().hash == hash);
    assert_ok(node_restart());
    struct entry_list none = {0};
    assert_int_equal(replica_log_loaded(node.replica, node.loads[0].id, ERR_COMPACTED, &none),
                     ERR_CORRUPT);
    node_turn();
    assert_int_equal(node.take_err, ERR_CORRUPT);
}

TEST(test_replica_failed_load_from_a_deleted_log_stays_open)
{
    node_start_leading();
    for (uint64_t i = 1; i <= 5; i++) {
        node_put_now(i, "a", "1");
    }
    while (node_store_write() != 0) {
    }
    node.recover_from = 4;
    assert_ok(node_restart());
    replica_disk_found(node.replica,
                       (struct disk_finding) {.store = DAMAGE_LOG, .what = FOUND_BROKEN});
    struct entry_list none = {0};
    assert_ok(replica_log_loaded(node.replica, node.loads[0].id, ERR_CORRUPT, &none));
    node_turn();
    assert_ok(node.take_err);
    assert_int_equal(node.loads_count, 1); /* It has not asked again. */
    assert_int_equal(node_status().applied, 0);
}

TEST(test_replica_new_refuses_state_ahead_of_its_log)
{
    struct state *machine = state_new(&node.options.state);
    struct logstore_recovery recovery = {.last = 0};
    struct replica *r = NULL;
    node_start();
    assert_ok(state_restore_done(machine));
    state_apply_done(machine, 1);
    assert_int_equal(replica_new(&node.options, &recovery, machine, &r), ERR_CORRUPT);
    recovery.trimmed = (struct log_pos){.index = 5, .epoch = 1};
    recovery.last = 5;
    assert_int_equal(replica_new(&node.options, &recovery, machine, &r), ERR_CORRUPT);
    recovery.trimmed = (struct log_pos){0};
    assert_int_equal(replica_new(&node.options, &recovery, machine, &r), ERR_INVALID);
    struct replica_options bad = node.options;
    bad.calls_max = 0;
    assert_int_equal(replica_new(&bad, &recovery, machine, &r), ERR_INVALID);
    assert_null(r);
    state_free(machine);
}

/*
 * test_replica_install.c - when a node asks for a snapshot, whom, and how fast. The simulator
 * judges what it installs.
 */
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

enum { FAR = 1000, CHUNK = 500 };

static void start(void)
{
    node.options.gossip_us = 200000;
    node_start();
}

/* Rounds of gossip in which this peer says where its log begins. */
static void gossip(uint32_t peer, uint64_t trimmed, uint32_t rounds)
{
    for (uint32_t i = 0; i < rounds; i++) {
        node_forget_sent();
        assert_ok(node_hear(peer, REPLICA_GOSSIP, .pos.index = trimmed, .applied = FAR,
                            .hash_index = FAR));
        node_pass(node.options.gossip_us);
    }
}

/* Node 3 was asked for a chunk, and answers. */
static void chunk_comes(struct log_pos pos)
{
    static const uint8_t rows[CHUNK];
    const struct message *ask = node_sent(MSG_REPLICA_CHUNK_ASK);
    assert_non_null(ask);
    struct entry chunk = {.index = 1, .value = value_new_chunk(bytes_of(rows, sizeof rows))};
    assert_ok(node_hear(3, REPLICA_CHUNK, .ctx = ask->ctx, .last = ask->last, .pos = pos,
                        .entries = &chunk, .entries_count = 1));
    value_unref(chunk.value);
    node_turn();
}

static void start_writing(void)
{
    node.options.snapshot_rate = CHUNK;
    start();
    assert_ok(node_hear(2, REPLICA_GOSSIP, .pos.index = FAR, .applied = FAR, .hash_index = FAR));
    node_lead(2); /* so node 3 sends, and the two are a quorum */
    gossip(3, FAR, 1);
    chunk_comes((struct log_pos){FAR + 100, 1});
}

static void written(int err)
{
    struct snapshot_job *job = list_entry(list_pop_front(&node.jobs), struct snapshot_job, node);
    job->err = err;
    replica_snapshot_done(node.replica, job);
    node_turn();
}

TEST(test_replica_install_waits_for_a_peer_with_a_longer_log)
{
    start();
    gossip(2, 0, 1);
    gossip(3, FAR, 1);
    assert_non_null(node_sent(MSG_PULL));
    assert_null(node_sent(MSG_REPLICA_CHUNK_ASK));
}

TEST(test_replica_install_keeps_to_its_rate)
{
    start_writing();
    written(OK);
    node_pass(999999);
    assert_null(node_sent(MSG_REPLICA_CHUNK_ASK));
    node_pass(1);
    assert_non_null(node_sent(MSG_REPLICA_CHUNK_ASK));
}

TEST(test_replica_install_hurries_when_the_log_of_its_sender_nears_the_snapshot)
{
    start_writing();
    written(OK);
    for (uint64_t trimmed = 50; trimmed <= 51; trimmed++) {
        node_pass(1000000);
        assert_ok(node_hear(3, REPLICA_GOSSIP, .pos.index = FAR + trimmed, .applied = FAR + 200,
                            .hash_index = FAR));
        chunk_comes((struct log_pos){FAR + 100, 1});
        written(OK);
        node_pass(1000000 / 16);
        assert_int_equal(node_sent(MSG_REPLICA_CHUNK_ASK) != NULL, trimmed > 50);
    }
}

TEST(test_replica_install_with_an_absurd_epoch_is_given_up)
{
    start();
    gossip(3, FAR, 1);
    chunk_comes((struct log_pos){FAR, epoch_first(1) + (UINT64_C(1) << 46)});
    assert_int_equal(node_status().snapshot_from, 0);
}

TEST(test_replica_install_outlasts_a_cut_but_not_a_dead_sender)
{
    start_writing();
    written(OK);
    node_pass(20 * node.options.consensus.election_us);
    gossip(2, FAR, 2);
    assert_int_equal(node_status().snapshot_from, 3);
    assert_int_equal(node_status().snapshot_bytes, CHUNK);
    gossip(2, FAR, 10);
    assert_int_equal(node_status().snapshot_from, 2);
}

TEST(test_replica_install_of_wrong_rows_is_given_up)
{
    start_writing();
    written(ERR_MALFORMED);
    assert_int_equal(node_status().snapshot_from, 0);
    assert_int_equal(list_entry(list_first(&node.jobs), struct snapshot_job, node)->kind,
                     SNAPSHOT_DISCARD);
}

TEST(test_replica_install_asks_for_no_copy_of_a_chunk_on_a_slow_link)
{
    start_writing();
    written(OK);
    node_pass(1000000);
    uint64_t id = node_sent(MSG_REPLICA_CHUNK_ASK)->ctx;
    node_pass(1000000);
    assert_null(node_sent(MSG_REPLICA_CHUNK_ASK));
    assert_true(replica_deadline(node.replica) > node.now_us);
    assert_ok(node_hear(3, REPLICA_CHUNK, .ctx = id)); /* a copy of the first was in its way */
    node_pass(1000000);
    assert_null(node_sent(MSG_REPLICA_CHUNK_ASK));
    gossip(3, FAR, 1); /* this would have waited behind the chunk */
    assert_non_null(node_sent(MSG_REPLICA_CHUNK_ASK));
}

/* Else its clients' writes would wait for the dead sender. */
TEST(test_replica_install_is_given_up_by_a_node_that_caught_up_while_it_wrote)
{
    start_writing();
    node_lead(2);
    node_choose_noops(10);
    gossip(3, 10, 1);
    written(OK);
    gossip(2, 0, 10);
    assert_int_equal(node_status().snapshot_from, 0);
}

/* Starts with an empty state, and a log that is trimmed to entry 10. */
static void start_stateless(void)
{
    node.options.log_slots_max = 64;
    start();
    assert_ok(logstore_trim(node.log, (struct log_pos){10, 1}));
    assert_ok(node_restart());
    node_lead(NODE_SELF);
    assert_true(node_status().stateless);
}

TEST(test_replica_install_stateless_node_serves_nobody_and_follows_the_log)
{
    start_stateless();
    assert_ok(node_get(1, "a", true));
    assert_ok(node_put(2, "a", "1"));
    assert_ok(node_hear(2, REPLICA_CHUNK_ASK, .ctx = 1));
    for (uint32_t i = 0; i < 4; i++) { /* beyond its window */
        node_choose_noops(50);
        node_settle();
    }
    assert_int_equal(node_status().consensus.commit, 210);
    assert_null(node_answer(1));
    assert_int_equal(node.engine.proposed_count, 0);
    assert_true(list_empty(&node.jobs));
}

TEST(test_replica_install_stateless_node_votes_only_while_a_peer_has_a_state)
{
    start_stateless();
    for (uint64_t applied = 9; applied <= 10; applied++) {
        assert_ok(node_hear(3, REPLICA_GOSSIP, .applied = applied, .hash_index = applied));
        node_turn();
        node_forget_sent();
        node_engine_send(2, 1, true, false);
        node_turn();
        assert_int_equal(list_empty(&node.sent), applied == 9);
    }
}

TEST(test_replica_install_stateless_node_takes_what_its_log_can_follow)
{
    start_stateless();
    node_choose_noops(5);
    for (uint64_t index = 9; index <= 10; index++) {
        gossip(3, 0, 1);
        chunk_comes((struct log_pos){index, 1});
        assert_int_equal(list_empty(&node.jobs), index == 9);
    }
}

/* Ends the oldest job of this kind, which must be there. */
static void job_done(enum snapshot_job_kind kind, struct state *state)
{
    LIST_FOR_EACH(&node.jobs, at) {
        struct snapshot_job *job = list_entry(at, struct snapshot_job, node);
        if (job->kind == kind) {
            list_remove(at);
            job->state = state;
            job->last = state != NULL;
            replica_snapshot_done(node.replica, job);
            node_turn();
            return;
        }
    }
    fail();
}

static struct state *state_of_snapshot(void)
{
    struct state *next = state_new(&node.options.state);
    for (uint64_t i = 1; i <= FAR + 100; i++) {
        state_apply_done(next, i);
    }
    return next;
}

TEST(test_replica_install_switches_when_maintenance_has_left_the_old_state)
{
    start_writing();
    assert_ok(replica_defragment(node.replica, 1));
    const struct replica_scan_args hash = {.call = 2, .deadline_us = UINT64_MAX};
    assert_ok(replica_scan(node.replica, &hash));
    while (replica_has_output(node.replica)) {
        node_turn();
    }
    job_done(SNAPSHOT_WRITE, state_of_snapshot());
    job_done(SNAPSHOT_OPEN, NULL);
    assert_string_equal(node_answer(2), "ERR_VIEW_LOST");
    job_done(SNAPSHOT_CLOSE, NULL);
    assert_true(list_empty(&node.writes));
    job_done(SNAPSHOT_DEFRAGMENT, NULL);
    assert_true(list_empty(&node.jobs));
    node_settle();
    job_done(SNAPSHOT_SWITCH, NULL);
    job_done(SNAPSHOT_DEFRAGMENT, NULL); /* of the new state */
}

TEST(test_replica_install_switches_when_answers_have_left_the_old_state)
{
    const void *range = API_RANGE("a", API_TO("z"), .keys_only = true, .serializable = true);
    node.options.state.step = 1;
    node.options.gossip_us = 200000;
    node_start_leading();
    node_put_now(1, "a", "1");
    node_put_now(2, "b", "2");
    node_settle();
    gossip(3, FAR, 2);
    chunk_comes((struct log_pos){FAR + 100, 1});
    for (uint64_t call = 3; call <= 4; call++) {
        const struct replica_read_args args = {.call = call,
                                               .deadline_us = UINT64_MAX,
                                               .tag = TAG_RANGE,
                                               .serializable = true,
                                               .request = api_bytes(range, &node.arena)};
        assert_ok(replica_read(node.replica, &args));
    }
    node_turn();
    job_done(SNAPSHOT_WRITE, state_of_snapshot());
    (void) replica_cancel(node.replica, 4);
    while (node.replies_count < 3) {
        assert_true(list_empty(&node.writes));
        node_turn();
    }
    assert_true(replica_has_output(node.replica)); /* the switch waits for no further event */
    node_settle();
    job_done(SNAPSHOT_SWITCH, NULL);
    assert_string_equal(node_answer(3),
                        "range count=2 more=0 [a= c=2 m=2 v=1 l=0] [b= c=3 m=3 v=1 l=0] rev=3");
    assert_null(node_answer(4));
}

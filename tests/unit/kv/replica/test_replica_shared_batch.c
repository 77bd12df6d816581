/* test_replica_shared_batch.c - a batch is not blanked while any of its callers still waits. */
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

enum { CALLS = 3, DEADLINE_US = 100 * 1000 };

static uint64_t waiting; /* This call stays, while the others time out or are canceled. */

static const char *choose_waiting(uint32_t i)
{
    waiting = i + 1;
    return i < CALLS ? (const char *[]) {"first", "middle", "last"}[i] : NULL;
}
TEST_VARIANTS(choose_waiting)

static void send_batch_and_lose_callers(uint32_t leader)
{
    node_start();
    node_lead(leader);
    node_turn();
    for (uint64_t call = 1; call <= CALLS; call++) {
        assert_ok(call == waiting ? node_put(call, "a", "v")
                                  : node_put_until(call, "b", node.now_us + DEADLINE_US));
    }
    node_turn();
    replica_cancel(node.replica, waiting % CALLS + 1);
    node_pass(2 * DEADLINE_US);
}

static void expect_put_applied(struct value *value)
{
    node_choose(value);
    assert_non_null(node_answer(waiting));
    assert_string_equal(node_answer(waiting),
                        ((const char *[]) {"put rev=2", "put rev=3", "put rev=4"})[waiting - 1]);
    assert_int_equal(node_status().keys, 2);
}

static void expect_put_reaches_next_leader(void)
{
    node_forget_sent();
    node_lead(3);
    node_turn();
    const struct message *m = node_sent(MSG_REPLICA_FORWARD);
    assert_non_null(m);
    expect_put_applied(m->entries[0].value);
}

TEST(test_shared_batch_of_a_follower_reaches_the_next_leader)
{
    send_batch_and_lose_callers(2);
    expect_put_reaches_next_leader();
}

TEST(test_shared_batch_of_a_deposed_leader_reaches_the_next_one)
{
    send_batch_and_lose_callers(NODE_SELF);
    expect_put_reaches_next_leader();
}

TEST(test_shared_batch_stays_in_a_leaderless_engine)
{
    node.options.engine = &scripted_leaderless_ops;
    send_batch_and_lose_callers(0);
    assert_int_equal(node.engine.withdrawn, 0);
    assert_int_equal(node.engine.proposed_count, 1);
    expect_put_applied(node.engine.proposed[0]);
}

/*
 * test_result_gate.c - which writes that may return data go on, and who gives way.
 */
#include "kv/admission/result_gate.h"

#include "tests/support/test.h"

enum { FLOWS = 40, CALLS = 200, POOL = 1 << 20, RESULT = POOL / 32, REQUEST = 40 };

static struct budget budget;
static struct fair_share share;
static struct result_gate gate;
static struct fair_account flows[FLOWS]; /* the first is a party of its own */
static struct result_account accounts[FLOWS];
static struct result_ticket tickets[FLOWS][CALLS];
static const struct result_account *unread;

static bool backed_up(struct result_account *account)
{
    return account == unread;
}

static int setup(void **)
{
    budget = budget_plan(4 * POOL);
    fair_share_init(&share);
    gate = (struct result_gate) {.budget = &budget,
                                 .share = &share,
                                 .backed_up = backed_up,
                                 .stalled_s_max = 30};
    unread = NULL;
    for (uint32_t i = 0; i < FLOWS; i++) {
        fair_share_join(&share, &flows[i], i > 0);
        accounts[i] = (struct result_account) {.turn.flow = &flows[i]};
        list_init(&accounts[i].held);
    }
    return 0;
}

static void close_flow(uint32_t flow)
{
    for (struct result_ticket *t = tickets[flow]; t < tickets[flow] + CALLS; t++) {
        if (t->account != NULL) {
            result_gate_leave(&gate, t);
        }
    }
}

static int teardown(void **)
{
    for (uint32_t i = 0; i < FLOWS; i++) {
        close_flow(i);
        fair_share_leave(&share, &flows[i]);
    }
    assert_int_equal(gate.reserved | gate.held_bytes | gate.count, 0);
    assert_false(result_gate_due(&gate));
    fair_share_release(&share);
    return 0;
}

TEST_FIXTURE(setup, teardown)

/* Returns how many of the flow's writes go on at once. */
static uint32_t burst(uint32_t flow, size_t result_bytes)
{
    uint32_t passed = 0;
    for (struct result_ticket *t = tickets[flow]; t < tickets[flow] + CALLS; t++) {
        *t = (struct result_ticket) {.request_bytes = REQUEST, .result_bytes = result_bytes};
        passed += result_gate_enter(&gate, &accounts[flow], t);
    }
    return passed;
}

static struct result_ticket *next(void)
{
    struct result_ticket *t = NULL;
    while (t == NULL && result_gate_due(&gate)) {
        t = result_gate_next(&gate);
    }
    return t;
}

TEST(test_result_gate_one_connection_leaves_room_and_keeps_its_order)
{
    const uint32_t passed = burst(1, RESULT);
    assert_int_equal(passed, POOL / 5 / RESULT + 1);
    assert_null(next());
    assert_int_equal(burst(2, 100), CALLS);
    for (uint32_t i = passed; i < CALLS; i++) {
        result_gate_leave(&gate, &tickets[1][i - passed]);
        result_gate_offer(&gate, &accounts[1]);
        assert_ptr_equal(next(), &tickets[1][i]);
        assert_null(next());
    }
}

TEST(test_result_gate_huge_result_blocks_no_other_connection)
{
    assert_in_range(burst(1, 100 * POOL), 1, 2);
    assert_int_equal(burst(2, 100), CALLS);
}

TEST(test_result_gate_unread_responses_hold_only_their_own_connection)
{
    unread = &accounts[1];
    assert_int_equal(burst(1, 100), 0);
    assert_int_equal(burst(2, 100), CALLS);
    assert_null(next());
    unread = NULL;
    result_gate_offer(&gate, &accounts[1]);
    assert_ptr_equal(next(), &tickets[1][0]);
}

TEST(test_result_gate_many_connections_stay_in_the_pool_and_parties_take_turns)
{
    for (uint32_t i = 1; i < FLOWS; i++) {
        burst(i, RESULT);
    }
    assert_int_equal(burst(0, RESULT), 0);
    assert_in_range(gate.reserved, POOL, 2 * POOL);
    assert_null(next());
    for (uint32_t i = 1; gate.reserved > POOL - 2 * RESULT; i++) {
        close_flow(i);
    }
    next();
    next();
    assert_int_equal(accounts[0].reserved, RESULT);
    assert_int_equal(accounts[FLOWS - 1].reserved, 0);
}

TEST(test_result_gate_small_results_overdraw_a_full_pool_without_a_turn)
{
    enum { SMALL = 3000 };
    for (uint32_t i = 1; i < FLOWS; i++) {
        burst(i, RESULT);
    }
    const uint32_t passed = burst(0, SMALL);
    assert_in_range(passed, 5, POOL / 16 / SMALL);
    for (uint32_t i = passed; i < CALLS; i++) {
        assert_null(result_gate_overdraw(&gate, &accounts[0]));
        result_gate_leave(&gate, &tickets[0][i - passed]);
        assert_ptr_equal(result_gate_overdraw(&gate, &accounts[0]), &tickets[0][i]);
    }
    close_flow(0);
    assert_int_equal(burst(0, 3 * SMALL), 0);
}

TEST(test_result_gate_evicts_only_stalled_connections_and_only_if_memory_is_scarce)
{
    burst(1, RESULT);
    accounts[1].stalled_s = 1000;
    assert_false(result_gate_evicts(&gate, &accounts[1]));
    for (uint32_t i = 2; i < FLOWS; i++) {
        burst(i, RESULT);
    }
    accounts[2].stalled_s = 29;
    accounts[0].stalled_s = 1000; /* it has no writes */
    assert_true(result_gate_evicts(&gate, &accounts[1]));
    assert_false(result_gate_evicts(&gate, &accounts[2]));
    assert_false(result_gate_evicts(&gate, &accounts[0]));
}

TEST(test_result_gate_evicts_a_stalled_connection_whose_held_writes_crowd_the_node)
{
    accounts[1].stalled_s = 30;
    for (uint32_t i = 1; i <= 3; i++) {
        assert_false(result_gate_evicts(&gate, &accounts[1]));
        burst(i, RESULT);
    }
    assert_in_range(gate.reserved, 1, POOL / 4 * 3);
    assert_true(result_gate_evicts(&gate, &accounts[1]));
}

TEST(test_result_gate_large_requests_take_half_of_the_overdraft)
{
    struct result_ticket *t = tickets[0];
    do {
        *t = (struct result_ticket) {.request_bytes = RESULT, .result_bytes = RESULT};
    } while (result_gate_enter(&gate, &accounts[0], t++));
    assert_int_equal(gate.reserved, POOL + POOL / 2);
}

TEST(test_result_gate_held_writes_have_room_for_the_windows_of_many_connections)
{
    enum { WINDOW = 1 << 20 };
    const struct budget small = budget_plan(24 << 20);
    const struct budget ample = budget_plan(256 << 20);
    size_t windows = 0;
    for (uint64_t count = 1; count <= 32; count++) {
        windows += budget_window(&small, WINDOW, count);
    }
    assert_in_range(windows, 1, small.held / 4 * 3);
    assert_int_equal(budget_window(&small, WINDOW, 1), WINDOW);
    assert_int_equal(budget_window(&ample, WINDOW, 4096), WINDOW);
    assert_int_equal(budget_window(&small, 2 * WINDOW, 4096), 2 * WINDOW);
}

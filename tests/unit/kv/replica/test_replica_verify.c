/*
 * test_replica_verify.c - a node gives up damaged data only for a replacement that was read (D15).
 */
#include "kv/replica/replica_damage.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

enum { CAPABLE = 1, FAR = 1000 };

struct told {
    uint32_t request;
    uint32_t answer;
    uint8_t damage;
    uint64_t behind; /* Node 2 has applied this many entries fewer than FAR. */
    uint64_t trimmed;
};

/* Node 2 repeats its gossip for more than a peer timeout. Returns what it hears in the end. */
static struct told exchange(struct told told)
{
    for (uint32_t round = 0; round < 8; round++) {
        assert_ok(node_hear(2, REPLICA_GOSSIP, .seen = told.damage, .applied = FAR - told.behind,
                            .hash_index = FAR, .pos.index = told.trimmed,
                            .epoch = (uint64_t) told.answer << 32 | told.request << 1 | CAPABLE));
        node_forget_sent();
        node_pass(node.options.gossip_us);
    }
    LIST_FOR_EACH(&node.sent, at) {
        const struct message *m = list_entry(at, struct message, node);
        if (m->type == MSG_REPLICA_GOSSIP && m->to == 2) {
            return (struct told) {.request = (uint32_t) m->epoch >> 1,
                                  .answer = (uint32_t) (m->epoch >> 32),
                                  .damage = (uint8_t) m->seen};
        }
    }
    fail();
    return told;
}

static bool may_mend_after(struct told told)
{
    (void) exchange(told);
    return node_heals();
}

static void start_damaged_with_a_trimmed_log(void)
{
    node_start_leading();
    node_choose_noops(20);
    node_pass(2 * node.options.flush_us);
    node_settle();
    assert_int_not_equal(node.trim.index, 0);
    node_damage(DAMAGE_STATE);
}

/* The driver may hold back its healing for an hour, and the log must not fill the disk meanwhile.
 */
TEST(test_replica_verify_damaged_node_trims_only_what_a_verified_peer_has_applied)
{
    node_start_leading();
    node_damage(DAMAGE_STATE);
    const uint32_t request = exchange((struct told) {0}).request;
    replica_scrubbed(node.replica, replica_scrub_wanted(node.replica));
    assert_true(may_mend_after((struct told) {0}));
    node_choose_noops(20);
    node_pass(2 * node.options.flush_us);
    node_settle();

    const struct told too_little[] = {{0}, {.answer = request, .damage = DAMAGE_STATE}};
    for (size_t i = 0; i < ARRAY_SIZE(too_little); i++) {
        assert_true(may_mend_after(too_little[i]));
        assert_int_equal(node.trim.index, 0);
    }
    assert_true(may_mend_after((struct told) {.answer = request}));
    assert_int_not_equal(node.trim.index, 0);
}

TEST(test_replica_verify_state_goes_only_after_a_clean_answer)
{
    start_damaged_with_a_trimmed_log();
    const uint32_t request = exchange((struct told) {0}).request;
    assert_int_not_equal(request, 0);
    assert_false(may_mend_after((struct told) {0}));
    assert_false(may_mend_after((struct told) {.answer = request, .damage = DAMAGE_STATE}));
    assert_true(may_mend_after((struct told) {.answer = request}));
}

/* A node asks for a verification only if some peer could give it a state. */
TEST(test_replica_verify_peer_whose_state_is_older_than_either_log_is_no_source)
{
    start_damaged_with_a_trimmed_log();
    const uint64_t at_our_trim = FAR - node.trim.index;
    assert_int_equal(exchange((struct told) {.behind = at_our_trim + 1}).request, 0);
    assert_int_equal(exchange((struct told) {.behind = 1, .trimmed = FAR}).request, 0);
    assert_int_not_equal(exchange((struct told) {.trimmed = FAR}).request, 0);
}

static bool heals_once_peer_is_at(uint64_t applied, uint32_t answer)
{
    assert_ok(node_hear(2, REPLICA_GOSSIP, .applied = applied, .hash_index = FAR,
                        .epoch = (uint64_t) answer << 32 | CAPABLE));
    node_pass(node.options.gossip_us);
    return node_heals();
}

TEST(test_replica_verify_peer_whose_state_is_older_than_a_running_trim_is_no_source)
{
    node.options.flush_us = 1000;
    start_damaged_with_a_trimmed_log();
    const uint32_t request = exchange((struct told) {0}).request;
    node_choose_noops(20);
    node_pass(2 * node.options.flush_us);
    node_settle();
    node_trim_done(); /* The next one begins at once. */
    assert_in_range(node.trim.index, 22, 40);
    assert_false(heals_once_peer_is_at(node.trim.index - 1, request));
    assert_true(heals_once_peer_is_at(node.trim.index, request));
}

TEST(test_replica_verify_answer_of_long_ago_does_not_count)
{
    start_damaged_with_a_trimmed_log();
    const uint32_t old = exchange((struct told) {0}).request;
    node_pass(1000 * node.options.gossip_us);
    assert_false(may_mend_after((struct told) {.answer = old}));
    assert_true(may_mend_after((struct told) {.answer = exchange((struct told) {0}).request}));
}

TEST(test_replica_verify_blocked_node_goes_unless_it_is_the_last_holder)
{
    start_damaged_with_a_trimmed_log();
    replica_flush_failed(node.replica);
    assert_false(may_mend_after((struct told) {.damage = DAMAGE_STATE}));
    assert_true(may_mend_after((struct told) {0}));
}

TEST(test_replica_verify_whole_log_is_a_source_only_after_a_scrub)
{
    node_start();
    node_damage(DAMAGE_STATE);
    assert_false(may_mend_after((struct told) {0}));
    replica_scrubbed(node.replica, replica_scrub_wanted(node.replica));
    assert_true(may_mend_after((struct told) {0}));
}

TEST(test_replica_verify_scrub_answers_only_requests_from_before_its_start)
{
    node_start();
    assert_int_equal(exchange((struct told) {0}).request, 0);
    assert_int_equal(replica_scrub_wanted(node.replica), 0);
    assert_int_equal(exchange((struct told) {.request = 7}).answer, 0);
    const uint64_t early = replica_scrub_wanted(node.replica);
    (void) exchange((struct told) {.request = 8});
    replica_scrubbed(node.replica, early);
    assert_int_equal(exchange((struct told) {.request = 8}).answer, 0);
    replica_scrubbed(node.replica, replica_scrub_wanted(node.replica));
    assert_int_equal(exchange((struct told) {.request = 8}).answer, 8);
    assert_int_equal(replica_scrub_wanted(node.replica), 0);
}

TEST(test_replica_verify_scrub_that_found_damage_does_not_vouch_for_the_next_state)
{
    const struct told asks = {.request = 7};
    node_start();
    (void) exchange(asks);
    node_damage(DAMAGE_STATE);
    replica_scrubbed(node.replica, replica_scrub_wanted(node.replica));
    assert_int_equal(exchange(asks).answer, 7);
    node_damage(0);
    assert_int_equal(exchange(asks).answer, 0);
    replica_scrubbed(node.replica, replica_scrub_wanted(node.replica));
    assert_int_equal(exchange(asks).answer, 7);
}

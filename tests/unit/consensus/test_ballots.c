/* test_ballots.c - whatever a policy asks for, no ballot is used twice for a slot. */
#include "consensus/paxos/ballots.h"

#include "base/rng.h"
#include "base/version.h"
#include "tests/support/test.h"

enum { SELF = 3, SLOTS = 12 };

static uint16_t format;

static const char *choose_format(uint32_t i)
{
    static const char *const names[] = {"own block", "shared block", NULL};
    format = (uint16_t) (FORMAT_RESERVED_PROMISES - 1 + i);
    return names[i];
}
TEST_VARIANTS(choose_format)

static struct hard_state store(struct ballots *b)
{
    const struct log_write write = {.hard_set = true, .hard.epoch = b->reserved};
    ballots_stored(b, &write);
    return write.hard;
}

TEST(test_ballots_rise_in_each_slot_for_any_wishes_and_restarts)
{
    struct rng rng;
    rng_init(&rng, 1);
    for (uint32_t run = 0; run < 1000; run++) {
        uint64_t used[SLOTS + 1] = {0};
        struct ballots b;
        ballots_init(&b, SELF, &(struct hard_state) {0}, format);
        for (uint32_t step = 0; step < 30; step++) {
            uint64_t slot = rng_between(&rng, 1, SLOTS);
            uint64_t round = rng_below(&rng, 8);
            uint64_t ballot = ballots_take(&b, slot, round);
            assert_true(ballot > used[slot]);
            assert_true(ballot_round(ballot) >= round);
            assert_int_equal(ballot_node(ballot), SELF);
            used[slot] = ballot;
            if (rng_chance(&rng, 1, 20)) {
                const struct hard_state hard = store(&b);
                ballots_init(&b, SELF, &hard, format);
            }
        }
    }
}

TEST(test_ballots_are_shared_by_ascending_slots_and_fall_for_a_new_one)
{
    struct ballots b;
    ballots_init(&b, SELF, &(struct hard_state) {0}, format);
    for (uint64_t round = 1; round <= 2; round++) {
        assert_int_equal(ballots_take(&b, 1, 1), ballot_make(round, SELF));
        assert_int_equal(ballots_take(&b, 2, 1), ballot_make(round, SELF));
    }
    assert_int_equal(ballots_take(&b, 3, 1), ballot_make(1, SELF));
}

TEST(test_ballots_wait_for_one_write_per_block)
{
    struct ballots b;
    ballots_init(&b, SELF, &(struct hard_state) {0}, format);
    assert_false(ballots_durable(&b, ballots_take(&b, 1, 1)));
    (void) store(&b);
    assert_true(ballots_durable(&b, ballots_take(&b, 1, 100)));
    assert_false(ballots_durable(&b, ballots_take(&b, 1, 100000)));
}

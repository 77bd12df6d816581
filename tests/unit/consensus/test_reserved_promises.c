/* test_reserved_promises.c - Basic Paxos promises without a write, and forgets no promise. */
#include "base/version.h"
#include "tests/support/one_engine.h"

enum { BLOCK_END = 129 }; /* The round at which the first block ends. */

static void start_reserving(uint16_t format, bool reserves)
{
    make("paxos", 3);
    e.format = format;
    e.reserves = reserves;
    begin();
}

static void prepare(uint64_t round, uint64_t slot)
{
    hear(2, PAXOS_PREPARE, .epoch = ballot_make(round, 2), .pos.index = slot, .last = slot);
}

static void accept(uint64_t round, uint64_t slot)
{
    const uint64_t ballot = ballot_make(round, 3);
    hear(3, PAXOS_ACCEPT, .epoch = ballot, .pos.index = slot, .last = slot,
         WITH({slot, ballot, command(7)}));
}

/* The first prepare reserves a block. From then on, the disk completes nothing. */
static void start_with_block(uint16_t format, bool reserves)
{
    start_reserving(format, reserves);
    prepare(1, 1);
    assert_non_null(sent(PAXOS_PROMISE, 2));
    e.held = true;
}

static void promise_without_a_write(uint64_t round, uint64_t slot)
{
    const uint32_t writes = test_engine_writes(&e);
    prepare(round, slot);
    assert_non_null(sent(PAXOS_PROMISE, 2));
    assert_int_equal(test_engine_writes(&e), writes);
}

static void promise_after_the_write(uint64_t round, uint64_t slot)
{
    prepare(round, slot);
    assert_null(sent(PAXOS_PROMISE, 2));
    make_durable();
    assert_non_null(sent(PAXOS_PROMISE, 2));
}

static void expect_refusal(uint64_t round, uint64_t slot)
{
    accept(round, slot);
    assert_non_null(sent(PAXOS_NACK, 3));
    assert_int_equal(command_at(slot), UINT64_MAX);
}

TEST(test_reserved_promise_leaves_at_once_and_binds)
{
    start_with_block(FORMAT_NEWEST, true);
    promise_without_a_write(5, 2);
    promise_without_a_write(5, 2);
    expect_refusal(4, 2);
}

TEST(test_reserved_promise_needs_the_format_and_the_setting)
{
    start_with_block(FORMAT_RESERVED_PROMISES - 1, true);
    promise_after_the_write(5, 2);
    assert_int_equal(e.hard.epoch, 0);
    start_with_block(FORMAT_NEWEST, false);
    promise_after_the_write(5, 2);
    assert_int_equal(e.hard.epoch, 0);
}

TEST(test_reserved_promise_needs_a_durable_block_that_covers_it)
{
    start_reserving(FORMAT_NEWEST, true);
    e.held = true;
    prepare(1, 1);
    promise_after_the_write(1, 2);
    forget_sent();
    assert_int_equal(ballot_round(e.hard.epoch), BLOCK_END);
    promise_after_the_write(BLOCK_END, 3);
}

TEST(test_reserved_block_is_extended_before_it_ends)
{
    start_with_block(FORMAT_NEWEST, true);
    prepare(BLOCK_END - 1, 2);
    assert_non_null(sent(PAXOS_PROMISE, 2));
    make_durable();
    promise_without_a_write(BLOCK_END, 3);
}

TEST(test_reserved_promise_that_reports_a_value_waits_for_it)
{
    start_with_block(FORMAT_NEWEST, true);
    accept(1, 2);
    promise_after_the_write(5, 2);
}

TEST(test_reserved_promise_overtakes_no_lower_one)
{
    start_reserving(FORMAT_NEWEST, true);
    e.held = true;
    prepare(1, 1);
    prepare(1, 2);
    e.held = false;
    test_engine_disk_done(&e); /* The block is durable, and the promise for slot 2 is not. */
    e.held = true;
    assert_non_null(sent(PAXOS_PROMISE, 2));
    prepare(2, 2);
    assert_null(sent(PAXOS_PROMISE, 2));
    promise_without_a_write(2, 3);
}

TEST(test_reserved_promise_survives_restarts_with_any_setting)
{
    start_with_block(FORMAT_NEWEST, true);
    promise_without_a_write(5, 2);
    for (uint32_t i = 0; i < 4; i++) {
        e.reserves = i % 2 == 1;
        restart();
        expect_refusal(4, 2);
        expect_refusal(BLOCK_END - 1, 9);
    }
}

TEST(test_reserved_promise_survives_a_snapshot_and_the_next_restart)
{
    start_with_block(FORMAT_NEWEST, true);
    promise_without_a_write(5, 9);
    const uint64_t ballot = ballot_make(1, 2);
    assert_ok(consensus_install(e.consensus,
                                &(struct snapshot_label) {.pos = {4, ballot}, .epoch = ballot}));
    make_durable();
    expect_refusal(4, 9);
    restart();
    expect_refusal(4, 9);
}

/* Before the format has risen, a block holds only this node's own ballots. */
TEST(test_reserved_block_of_an_older_format_promises_nothing)
{
    make("paxos", 3);
    e.format = FORMAT_RESERVED_PROMISES - 1;
    e.hard.epoch = ballot_make(1025, 1);
    begin();
    accept(1, 1);
    assert_non_null(sent(PAXOS_ACCEPTED, 3));
}

/* D9: only a prepare that gets past the last block uses up rounds. */
TEST(test_reserved_block_stays_without_a_new_prepare)
{
    start_with_block(FORMAT_NEWEST, true);
    for (uint64_t slot = 1; slot <= 3; slot++) {
        restart();
        pass(e.options.election_us);
        prepare(BLOCK_END - 1, 9);
        const uint64_t senders_block = ballot_make(1000, 2);
        hear(2, PULL_REPLY, .epoch = senders_block, .pos.index = slot - 1,
             WITH({slot, ballot_make(1, 2), command(slot)}));
        assert_int_equal(status().commit, slot);
        assert_int_equal(ballot_round(e.hard.epoch), BLOCK_END);
        assert_int_equal(ballot_round(status().epoch), BLOCK_END);
    }
}

/* D9: after each start, this node proposes, and so needs a new block. */
TEST(test_reserved_blocks_of_450_starts_fit_into_the_leap)
{
    make("paxos", 1);
    e.format = FORMAT_NEWEST;
    e.reserves = true;
    for (uint64_t start = 1; start <= 450; start++) {
        restart();
        assert_ok(propose(start));
        pass(e.options.election_us);
        assert_int_equal(status().commit, start);
    }
    assert_true(e.hard.epoch < EPOCH_FORGOTTEN);
}

TEST(test_reserved_block_of_a_peer_makes_a_proposer_retry_in_its_slot)
{
    make("paxos", 3);
    e.options.quorum_connected = false;
    begin();
    assert_ok(propose(1));
    const struct message *first = sent(PAXOS_PREPARE, 2);
    const uint64_t block_end = ballot_make(BLOCK_END, 1) - 1;
    hear(2, PAXOS_NACK, .epoch = first->epoch, .pos.index = 1, .last = 1, .hint.epoch = block_end);
    const struct message *second = sent(PAXOS_PREPARE, 2);
    assert_non_null(second);
    assert_int_equal(second->pos.index, 1);
    assert_true(second->epoch > block_end);
    assert_int_equal(status().displaced, 0);
}

/* The peer that has the values may be the next one to restart. */
TEST(test_reserved_block_makes_a_restarted_node_ask_for_missed_values_at_once)
{
    start_with_block(FORMAT_NEWEST, true);
    restart();
    hear(2, PAXOS_HEARTBEAT, .commit = 3, .seen = UINT64_MAX);
    assert_non_null(sent(PAXOS_LEARN, 2));
}

TEST(test_reserved_block_does_not_split_the_answer_to_a_takeover)
{
    start_with_block(FORMAT_NEWEST, true);
    accept(1, 3);
    hear(2, PAXOS_PREPARE, .epoch = ballot_make(5, 2), .pos.index = 2, .last = 4);
    assert_int_equal(sent_count(PAXOS_PROMISE), 0);
    make_durable();
    assert_int_equal(sent_count(PAXOS_PROMISE), 1);
}

TEST(test_reserved_promises_leave_a_lone_voter_its_reads_while_the_disk_hangs)
{
    make("paxos", 1);
    e.format = FORMAT_NEWEST;
    e.reserves = true;
    begin();
    assert_ok(propose(1));
    e.held = true;
    assert_ok(propose(2));
    assert_ok(ask_read(1));
    assert_int_equal(e.read.index, 1);
}

/* Returns whether node 1 begins phase 2 in slot 1, after it has seen this prepare of node 2. */
static bool proposes_after_prepare(bool reserves, uint64_t round, uint64_t slot)
{
    make("paxos", 3);
    e.format = FORMAT_NEWEST;
    e.reserves = reserves;
    e.options.quorum_connected = false;
    begin();
    assert_ok(propose(1));
    const uint64_t own = sent(PAXOS_PREPARE, 2)->epoch;
    prepare(round, slot);
    hear(3, PAXOS_PROMISE, .epoch = own, .pos.index = 1, .last = 1);
    return sent(PAXOS_ACCEPT, 3) != NULL;
}

TEST(test_reserved_promise_to_a_higher_ballot_ends_the_own_phase_1)
{
    assert_false(proposes_after_prepare(true, 5, 1));
    assert_int_equal(status().displaced, 1);
    assert_true(proposes_after_prepare(true, 0, 1));
    assert_true(proposes_after_prepare(true, 5, 2));
    assert_true(proposes_after_prepare(false, 5, 1));
}

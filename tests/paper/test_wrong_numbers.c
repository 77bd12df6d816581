/*
 * test_wrong_numbers.c - a member says what cannot be, and then stops: the others go on.
 *
 * Node 1 runs from the start. What comes in the names of others is written here; then they run
 * themselves and the group must serve. tests/fuzz/fuzz_consensus.c does the same with anything.
 */

#include "tests/support/one_cluster.h"

enum { WINDOW = 4096 };

static void start_alone(const char *engine)
{
    choose(engine, 3, 1);
    o.slots_max = WINDOW;
    make();
    test_cluster_start_node(t, 1);
}

/* Node 2 says this, with `noops` entries of this epoch behind pos.index. */
static void say(const struct message *fields, uint64_t noops, uint64_t epoch)
{
    struct message *m = message_copy(fields);
    struct value *noop = value_new_noop();
    m->from = 2;
    m->to = 1;
    m->seen = 7;
    for (uint64_t i = 1; i <= noops; i++) {
        message_add_entry(m, &(struct entry){m->pos.index + i, epoch, noop});
    }
    value_unref(noop);
    test_cluster_inject(t, m);
    run(5000);
}

/* The node and one other member are a quorum, and serve within this time. */
static bool serves(uint64_t us)
{
    uint64_t end_us = t->now_us + us;
    uint64_t command = 0;
    test_cluster_start_node(t, 3);
    do {
        command++;
        if (test_cluster_submit(t, ELECTION_US, command) == OK && applied(command, 2)) {
            return true;
        }
    } while (t->now_us < end_us);
    return false;
}

/* An epoch that was taken over stays, and above the last one of all nobody could be elected. Node 2
 * says everything the engine knows with an absurd one, in each place where one can stand. */
TEST(test_engine_absurd_epoch_is_not_taken_over)
{
    static const uint64_t absurd[] = {0, 1, UINT64_C(1) << 60, UINT64_C(1) << 63,
                                      UINT64_MAX - 65533};
    for (uint32_t i = 0; engine_at(i) != NULL; i++) {
        bool raft = engine_number(engine_at(i)) == ENGINE_RAFT;
        uint8_t last = raft ? MSG_RAFT_COMMIT : MSG_PAXOS_TIMEOUT_NOW;
        start_alone(engine_name(engine_at(i)));
        for (size_t k = 0; k < ARRAY_SIZE(absurd); k++) {
            for (uint8_t type = raft ? MSG_RAFT_PREVOTE : MSG_PAXOS_PREPARE; type <= last; type++) {
                say(&(struct message){.type = type, .epoch = absurd[k]}, 0, 0);
                say(&(struct message){.type = type, .reject = true, .hint.epoch = absurd[k]}, 0, 0);
                say(&(struct message){.type = type}, 1, absurd[k]);
            }
        }
        assert_true(status(1).epoch < UINT64_C(1) << 50);
        assert_true(serves(20 * ELECTION_US));
    }
}

/* A node that was away while the others used up very many epochs gets there, step by step. */
TEST(test_engine_epochs_far_ahead_are_caught_up_with)
{
    for (uint32_t i = 0; engine_at(i) != NULL; i++) {
        start_alone(engine_name(engine_at(i)));
        t->nodes[3].engine.hard.epoch = ballot_make(UINT64_C(20) << 24, 3);
        assert_true(serves(40 * ELECTION_US));
    }
}

/* Raft 5.4.2: what fills the window is committed by a later entry only, so there must be room for
 * that one. */
TEST(test_raft_window_full_of_one_dead_leader_is_committed)
{
    start_alone("raft");
    say(&(struct message){.type = MSG_RAFT_APPEND, .epoch = 5}, WINDOW, 5);
    assert_int_equal(status(1).last, WINDOW);
    assert_true(serves(20 * ELECTION_US));
}

/* Slots that are promised and never used keep nobody out for ever. */
TEST(test_paxos_window_promised_in_vain_is_used)
{
    start_alone("paxos");
    say(&(struct message){.type = MSG_PAXOS_PREPARE,
                          .epoch = ballot_make(9, 2),
                          .pos.index = 1,
                          .last = LOG_INDEX_MAX},
        0, 0);
    assert_true(serves(3 * ELECTION_US));
}

/* Whoever spoke of it is not heard any more, or speaks the truth again. */
TEST(test_paxos_wrong_commit_index_is_forgotten)
{
    for (uint32_t again = 0; again < 2; again++) {
        start_alone("paxos");
        say(&(struct message){.type = MSG_PAXOS_HEARTBEAT, .commit = LOG_INDEX_MAX}, 0, 0);
        if (again == 1) {
            test_cluster_start_node(t, 2);
        }
        assert_true(serves(3 * ELECTION_US));
    }
}

static bool note_read(void *ctx, const struct message *m)
{
    *(uint64_t *) ctx = m->type == MSG_PAXOS_READ ? m->ctx : *(uint64_t *) ctx;
    return true;
}

/* A slot that a read point names and that nobody used is not worked towards for ever. */
TEST(test_paxos_wrong_read_point_is_forgotten)
{
    uint64_t asked = 0;
    uint64_t ctx;
    start_alone("paxos");
    filter(note_read, &asked);
    assert_ok(test_cluster_read(t, 1, &ctx));
    say(&(struct message){.type = MSG_PAXOS_READ_REPLY, .ctx = asked, .pos.index = LOG_INDEX_MAX},
        0, 0);
    test_cluster_start_node(t, 3);
    run(20 * ELECTION_US);
    assert_int_equal(t->committed, 0);
}

/* test_message_trace.c - what traces, diagrams and the playground say about a message. */
#include "kv/replica/message_trace.h"

#include "consensus/roles/paxos_messages.h"
#include "tests/support/test.h"

/* Each of these types sets the wire's flag `reject` for something that is not a refusal. */
TEST(test_message_trace_probes_pulls_and_reports_are_not_refusals)
{
    static const uint8_t types[] = {
        MSG_PAXOS_PREPARE, MSG_PAXOS_LEARN,      MSG_PAXOS_LEARN_REPLY,
        MSG_RAFT_FETCH,    MSG_RAFT_FETCH_REPLY, MSG_PULL,
        MSG_PULL_REPLY,    MSG_REPLICA_GOSSIP,   MSG_REPLICA_CHUNK_ASK,
    };
    for (size_t i = 0; i < sizeof types; i++) {
        const struct message m = {.type = types[i], .reject = true};
        assert_false(message_refuses(&m));
        assert_null(message_remark(&m));
    }
}

TEST(test_message_trace_an_answer_that_says_no_is_a_refusal)
{
    static const uint8_t types[] = {
        MSG_RAFT_PREVOTE_REPLY,    MSG_RAFT_VOTE_REPLY,        MSG_RAFT_APPEND_REPLY,
        MSG_RAFT_HEARTBEAT_REPLY,  MSG_PAXOS_ACCEPTED,         MSG_PAXOS_READ_REPLY,
        MSG_PAXOS_HEARTBEAT_REPLY, MSG_PAXOS_PREPREPARE_REPLY, MSG_REPLICA_FORWARD_REPLY,
        MSG_REPLICA_CHUNK,
    };
    for (size_t i = 0; i < sizeof types; i++) {
        assert_false(message_refuses(&(struct message) {.type = types[i]}));
        const struct message no = {.type = types[i], .reject = true};
        assert_true(message_refuses(&no));
        assert_string_equal(message_remark(&no), "refused");
    }
}

TEST(test_message_trace_a_nack_refuses_unless_it_only_withholds_values)
{
    struct message *nack = nack_pack(1, (struct nack) {.ballot = 1, .promised = 2});
    struct message *withheld = withheld_pack(1, (struct withheld) {.ballot = 1});
    assert_true(message_refuses(nack));
    assert_null(message_remark(nack));
    assert_false(message_refuses(withheld));
    assert_string_equal(message_remark(withheld), "values withheld");
    message_free(nack);
    message_free(withheld);
}

static struct entry_run slot_7(void)
{
    struct entry_run run = {0};
    const struct entry entry = {7, 1, value_new_noop()};
    entry_run_add(&run, &entry);
    value_unref(entry.value);
    return run;
}

static void assert_chosen_take(struct message *m, enum chosen_form form, struct message_slots slots)
{
    assert_int_equal(chosen_form_of(m), form);
    assert_int_equal(message_slots(m).first, slots.first);
    assert_int_equal(message_slots(m).last, slots.last);
    message_free(m);
}

TEST(test_message_trace_each_form_of_chosen_is_recognized_with_its_slots)
{
    const struct chosen_slots slots = {.ballot = 1, .first_slot = 6, .last_slot = 7, .commit = 5};
    const struct chosen_prefix prefix = {.ballot = 1, .commit = 5};
    const struct chosen_values values = {.values = slot_7(), .commit = 5};
    const struct already_chosen with_value = {.ballot = 1,
                                              .first_slot = 7,
                                              .last_slot = 7,
                                              .values = slot_7()};
    const struct already_chosen without_value = {.last_slot = 4, .commit = 5};
    assert_chosen_take(chosen_slots_pack(1, slots), FORM_CHOSEN_SLOTS,
                       (struct message_slots) {6, 7});
    assert_chosen_take(chosen_prefix_pack(1, prefix), FORM_CHOSEN_PREFIX,
                       (struct message_slots) {0, 5});
    assert_chosen_take(chosen_values_pack(1, values), FORM_CHOSEN_VALUES,
                       (struct message_slots) {7, 7});
    assert_chosen_take(already_chosen_pack(1, with_value), FORM_ALREADY_CHOSEN,
                       (struct message_slots) {7, 7});
    assert_chosen_take(already_chosen_pack(1, without_value), FORM_ALREADY_CHOSEN,
                       (struct message_slots) {0, 5});
}

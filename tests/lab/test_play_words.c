/*
 * test_play_words.c - the words for a message tell it from others of its type.
 */
#include "consensus/engine.h"
#include "consensus/roles/paxos_messages.h"
#include "lab/play/play_words.h"
#include "tests/support/test.h"

static void expect(uint8_t engine, struct message *m_take, const char *words)
{
    char text[PLAY_TEXT_SIZE];
    m_take->engine = engine;
    play_message_text(m_take, (struct play_labels) {0}, text);
    message_free(m_take);
    assert_string_equal(text, words);
}

TEST(test_play_words_of_a_reply_name_its_heartbeat_or_read)
{
    struct message *beat = message_new(MSG_RAFT_HEARTBEAT_REPLY, 1);
    beat->epoch = 3;
    beat->ctx = 8;
    expect(ENGINE_RAFT, beat, "heartbeat_reply (term 3, read round 8)");
    struct message *index = message_new(MSG_RAFT_READ_INDEX_REPLY, 1);
    index->ctx = 5;
    expect(ENGINE_RAFT, index, "read_index_reply (id 5)");

    const struct multi_heartbeat_reply multi = {.leader_ballot = ballot_make(2, 1)};
    expect(ENGINE_MULTIPAXOS, multi_heartbeat_reply_pack(1, multi), "heartbeat_reply (ballot 2.1)");
    const struct leader_read_reply led = {.id = 6, .read_index = 4};
    expect(ENGINE_MULTIPAXOS, leader_read_reply_pack(1, led), "read_reply (id 6): up to 4");
    const struct quorum_read_reply basic = {.id = 7, .highest_slot = 2};
    expect(ENGINE_PAXOS, quorum_read_reply_pack(1, basic), "read_reply (id 7): up to 2");
}

TEST(test_play_words_call_an_accept_without_a_value_a_probe)
{
    const uint64_t ballot = ballot_make(1, 3);
    expect(ENGINE_PAXOS, accept_pack(2, (struct accept) {.ballot = ballot}), "probe (ballot 1.3)");
    expect(ENGINE_PAXOS, accepted_pack(3, (struct accepted) {.ballot = ballot}),
           "probe_reply (ballot 1.3)");
}

/*
 * test_conditions.c - what the probes and Status say of each trouble of a node. Programs compare
 * these words, so they are part of the released interface.
 */
#include <string.h>

#include "base/text/text.h"
#include "kv/api/api_call.h"
#include "kv/replica/replica_internal.h"
#include "proto/condition.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_api.h"

enum ailment {
    DELETED = 1 << 0,
    HANGS = 1 << 1,
    SNAPSHOT = 1 << 2,
    SPACE = 1 << 3,
    SPACE_OR_QUORUM = 1 << 4,
    LOST = 1 << 5,
    STUCK = 1 << 6,
    RETRYING = 1 << 7,
    LEADERLESS = 1 << 8,
    BLOCKED = 1 << 9,
    VOTERS = 1 << 10,
    SCRUB = 1 << 11,
};

#define NO_SPACE "this node needs a snapshot, and its disk lacks the space"
#define NO_STATE "this node has lost its state, and waits for a peer that has one"
#define BY_SNAPSHOT "this node is catching up by a snapshot"

static const struct {
    uint32_t troubles;
    const char *probe; /* This is empty if the node is ready. */
    const char *status;
} cases[] = {
    {0, "", ""},
    {DELETED, "the log of this node was deleted", ""},
    {DELETED | HANGS, "the log of this node was deleted", ""},
    {HANGS, "the disk of this node hangs", "[the disk of the log hangs (3 s)]"},
    {SNAPSHOT, BY_SNAPSHOT, "[catching up: 7 MB of a snapshot from node 2]"},
    {SNAPSHOT | LOST, BY_SNAPSHOT, "[catching up: 7 MB of a snapshot from node 2]"},
    {SPACE, NO_SPACE, "[a snapshot needs 5 MB more disk space]"},
    {SPACE | LOST, NO_SPACE, "[a snapshot needs 5 MB more disk space]"},
    {SPACE_OR_QUORUM, NO_SPACE,
     "[a snapshot needs 5 MB more disk space, or a quorum of other voters with a newer state]"},
    {BLOCKED | HANGS, "damage in its state blocks this node",
     "[damage in its state blocks this node]"},
    {VOTERS, "this node needs a snapshot, lacks the memory for two states, and waits for voters",
     "[catching up: two states do not fit into memory, so it waits for the other voters]"},
    {SCRUB, "this node needs a snapshot, and the other voters verify their states first",
     "[catching up: the other voters verify their states first]"},
    {LOST, NO_STATE, "[state lost: waiting for a peer that has one]"},
    {STUCK, "writes are stuck", "[writes are stuck (9 s)]"},
    {STUCK | RETRYING, "writes are stuck",
     "[catching up: retrying the writes that waited for a quorum]"},
    {LEADERLESS, "RAFT NO LEADER", "[etcdserver: no leader]"},
    {LEADERLESS | STUCK, "RAFT NO LEADER", "[etcdserver: no leader][writes are stuck (9 s)]"},
    {LEADERLESS | HANGS | STUCK | LOST, "the disk of this node hangs",
     "[etcdserver: no leader][the disk of the log hangs (3 s)][writes are stuck (9 s)]"
     "[state lost: waiting for a peer that has one]"},
};

/* Sets the modules' verdicts directly, so no turn may follow. */
static void cause(uint32_t troubles)
{
    struct replica *r = node.replica;
    if ((troubles & LEADERLESS) != 0) {
        node_lead(0);
        node_turn();
    }
    r->ctx.caught_up = true;
    r->ctx.stateless = (troubles & LOST) != 0;
    r->judge.status.log.kind = (troubles & DELETED) != 0 ? TROUBLE_BROKEN : TROUBLE_NONE;
    r->judge.status.blocked = (troubles & BLOCKED) != 0;
    r->judge.status.state.kind = r->judge.status.blocked ? TROUBLE_BROKEN : TROUBLE_NONE;
    r->disk.status.hangs = (troubles & HANGS) != 0 ? "log" : NULL;
    r->disk.status.log_wait_us = 3000000;
    r->monitor.stuck_us = (troubles & STUCK) != 0 ? 9000000 : 0;
    r->monitor.recover_us = (troubles & RETRYING) != 0 ? UINT64_MAX : 0;
    r->reclaimer.needed = 4000001;
    if ((troubles & SPACE) != 0) {
        r->reclaimer.wait = SNAPSHOT_WAIT_SPACE;
    } else if ((troubles & SPACE_OR_QUORUM) != 0) {
        r->reclaimer.wait = SNAPSHOT_WAIT_QUORUM;
    } else if ((troubles & VOTERS) != 0) {
        r->reclaimer.wait = SNAPSHOT_WAIT_VOTERS;
    } else if ((troubles & SCRUB) != 0) {
        r->reclaimer.wait = SNAPSHOT_WAIT_SCRUB;
    }
    if ((troubles & SNAPSHOT) != 0) {
        r->receiver.install.stage = INSTALL_IDLE + 1;
        r->receiver.install.from = 2;
        r->receiver.bytes = 7000000;
    }
}

static const char *status_errors(void)
{
    const Api__StatusResponse *status = api_status_response(&(struct api_call) {.api = front.api});
    const char *text = "";
    for (size_t i = 0; i < status->n_errors; i++) {
        text = text_in(&node.arena, "%s[%s]", text, status->errors[i]);
    }
    return text;
}

TEST(test_conditions_keep_their_released_words)
{
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const char *probe = cases[i].probe;
        const char *verdict = probe[0] == '\0' ? "HTTP/1.1 200" : "HTTP/1.1 503";
        front_make(3);
        front_start();
        cause(cases[i].troubles);
        assert_string_equal(status_errors(), cases[i].status);
        assert_string_equal(strstr(front_http("/health", NULL), "\"reason\""),
                            text_in(&node.arena, "\"reason\":\"%s\"}", probe));
        assert_non_null(strstr(front_http("/health", NULL), verdict));
        assert_non_null(strstr(front_http("/readyz", NULL), verdict));
        assert_non_null(strstr(front_http("/readyz", NULL), probe));
        assert_int_equal(strstr(front_http("/metrics", NULL), "\nsynod_disk_hangs 1") != NULL,
                         strstr(cases[i].status, "hangs") != NULL);
        assert_non_null(strstr(front_http("/livez", NULL), "HTTP/1.1 200"));
        front_end();
    }
}

TEST(test_conditions_all_have_words_and_are_read_back)
{
    for (enum condition c = 0; c < CONDITIONS; c++) {
        const char *status = condition_status_words(c);
        assert_true(status != NULL || conditions_manager_words(CONDITION_BIT(c)) != NULL);
        if (status != NULL) {
            assert_int_equal(condition_in(status), c);
            /* The tools of older releases go by this beginning. */
            assert_int_equal(strstr(status, "catching up") == status,
                             conditions_have(CONDITIONS_CATCHING_UP, c));
        }
    }
    assert_int_equal(condition_in("memberID:1 alarm:NOSPACE"), CONDITIONS);
}

TEST(test_conditions_service_manager_hears_the_cause_before_its_symptoms)
{
    static const struct {
        enum condition condition;
        const char *words;
    } rising[] = {
        {CONDITION_STATE_LOST, NO_STATE},
        {CONDITION_BEHIND, "catching up"},
        {CONDITION_STUCK, "writes are stuck"},
        {CONDITION_NOT_SERVING, "waiting for a quorum"},
        {CONDITION_SNAPSHOT, "catching up from a snapshot"},
        {CONDITION_STATE_MISMATCH, "the state of this node differs from that of another"},
        {CONDITION_DISK_HANGS, "the disk of this node hangs"},
        {CONDITION_LOG_DELETED, "the log of this node was deleted"},
        {CONDITION_AWAITS_MEMBERS, "waiting for the other members: bootstrap needs all of them"},
    };
    uint32_t set = CONDITION_BIT(CONDITION_MEMORY_FULL);
    assert_null(conditions_manager_words(set));
    for (size_t i = 0; i < ARRAY_SIZE(rising); i++) {
        set |= CONDITION_BIT(rising[i].condition);
        assert_string_equal(conditions_manager_words(set), rising[i].words);
    }
}

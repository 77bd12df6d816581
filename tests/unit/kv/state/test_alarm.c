/*
 * test_alarm.c - the alarms in the state machine: what they refuse, and how long they stand.
 */
#include "kv/state/alarm.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_state.h"

TEST_FIXTURE(test_state_setup, test_state_teardown)

#define CAUSES(id, bits) API_NEW(AlarmCauses, alarm_causes, .member = (id), .causes = (bits))

TEST(test_alarm_calls_answer_as_etcd)
{
    assert_string_equal(answer(API_ALARM(ACTIVATE, NONE, 1)), "alarms rev=1\n");
    assert_string_equal(answer(API_ALARM(ACTIVATE, NOSPACE, 7)), "alarms 7:1 rev=1\n");
    assert_string_equal(answer(API_ALARM(ACTIVATE, NOSPACE, 7)), "alarms 7:1 rev=1\n");
    assert_string_equal(answer(API_ALARM(ACTIVATE, CORRUPT, 0)), "alarms 0:2 rev=1\n");
    assert_string_equal(answer(API_ALARM(DEACTIVATE, NOSPACE, 0)), "alarms rev=1\n");
    assert_string_equal(found(API_ALARM(GET, NONE, 0)), "alarms 7:1 0:2 rev=1\n");
    assert_string_equal(found(API_ALARM(GET, CORRUPT, 7)), "alarms 0:2 rev=1\n");
    assert_string_equal(answer(API_ALARM(DEACTIVATE, NOSPACE, 7)), "alarms 7:1 rev=1\n");
    assert_string_equal(found(API_ALARM(GET, NONE, 0)), "alarms 0:2 rev=1\n");
}

TEST(test_alarm_nospace_refuses_only_what_grows)
{
    put("a", "1");
    answer(API_GRANT(5, 10));
    answer(API_ALARM(ACTIVATE, NOSPACE, 1));
    assert_string_equal(answer(API_PUT("a", "2")), "ERR_NO_SPACE_QUOTA");
    assert_string_equal(answer(API_GRANT(6, 10)), "ERR_NO_SPACE_QUOTA");
    assert_string_equal(answer(
                            API_TXN(API_ELSE(API_OP(API_TXN(API_THEN(API_OP(API_PUT("b", "")))))))),
                        "ERR_NO_SPACE_QUOTA");
    assert_string_equal(answer(API_TXN(API_THEN(API_OP(API_DELETE("a"))))),
                        "txn then {\ndelete deleted=1 rev=3\n} rev=3\n");
    assert_string_equal(answer(API_REVOKE(5)), "revoke rev=3\n");
    assert_ok(compact(3));
}

TEST(test_alarm_corrupt_refuses_writes_and_no_reads)
{
    answer(API_ALARM(ACTIVATE, NOSPACE, 1));
    answer(API_ALARM(ACTIVATE, CORRUPT, 1));
    const void *writes[] = {API_PUT("a", "2"), API_DELETE("a"),
                            API_COMPACT(1),    API_GRANT(6, 10),
                            API_REVOKE(6),     API_TXN(API_THEN(API_OP(API_DELETE("a"))))};
    for (size_t i = 0; i < ARRAY_SIZE(writes); i++) {
        assert_string_equal(answer(writes[i]), "ERR_ALARM_CORRUPT");
    }
    assert_string_equal(found(API_TXN(.n_compare = 0)), "txn then {\n} rev=1\n");
}

TEST(test_alarm_of_a_client_outlasts_that_of_the_member_and_a_restart)
{
    uint64_t hash = state_hash(test.s);
    answer(CAUSES(1, ALARM_BY_DISK));
    assert_int_not_equal(state_hash(test.s), hash);
    answer(CAUSES(2, ALARM_BY_QUOTA));
    answer(API_ALARM(ACTIVATE, NOSPACE, 1));
    settle();
    restart();
    answer(CAUSES(1, 0));
    answer(CAUSES(2, 0));
    assert_string_equal(found(API_ALARM(GET, NONE, 0)), "alarms 1:1 rev=1\n");
    answer(API_ALARM(DEACTIVATE, NOSPACE, 1));
    settle();
    restart();
    assert_int_equal(put("a", "1"), 2);
}

TEST(test_alarm_clients_cannot_take_the_place_of_a_member)
{
    for (uint64_t i = 0; i < ALARMS_BY_CLIENTS_MAX; i++) {
        answer(API_ALARM(ACTIVATE, CORRUPT, i));
    }
    assert_string_equal(answer(API_ALARM(ACTIVATE, NOSPACE, 1)), "ERR_LIMIT");
    answer(CAUSES(1, ALARM_BY_DISK));
    assert_string_equal(found(API_ALARM(GET, NOSPACE, 0)), "alarms 1:1 rev=1\n");
}

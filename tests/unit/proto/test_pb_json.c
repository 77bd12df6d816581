/*
 * test_pb_json.c - messages as JSON: exact texts, as etcdctl prints them.
 */
#include "proto/pb_json.h"

#include "base/buf.h"
#include "base/text/json.h"
#include "proto/health.pb-c.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"

static void assert_json(const void *message, const char *want)
{
    struct buf text;
    struct json j = {.out = &text};
    buf_init(&text, 4096);
    pb_json_write(&j, NULL, message);
    assert_int_equal(buf_append(&text, "", 1), OK);
    assert_string_equal((const char *) text.data, want);
    buf_release(&text);
}

#define DATA(text) PB_DATA(bytes_str(text))

TEST(test_pb_json_answer_as_etcdctl)
{
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    header.cluster_id = UINT64_MAX;
    header.revision = -7;
    Api__ResponseHeader nested = API__RESPONSE_HEADER__INIT;
    Api__KeyValue kv = API__KEY_VALUE__INIT;
    kv.key = DATA("k");
    kv.version = 2;
    kv.value = DATA("\xff\xfe!");
    Api__KeyValue *kvs[] = {&kv, &kv};
    Api__RangeResponse range = API__RANGE_RESPONSE__INIT;
    range.header = &nested;
    range.n_kvs = 2;
    range.kvs = kvs;
    range.more = true;
    Api__DeleteRangeResponse deleted = API__DELETE_RANGE_RESPONSE__INIT;
    Api__ResponseOp ops[] = {API__RESPONSE_OP__INIT, API__RESPONSE_OP__INIT};
    ops[0].response_case = API__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
    ops[0].response_range = &range;
    ops[1].response_case = API__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE;
    ops[1].response_delete_range = &deleted;
    Api__ResponseOp *responses[] = {&ops[0], &ops[1]};
    Api__TxnResponse txn = API__TXN_RESPONSE__INIT;
    txn.header = &header;
    txn.n_responses = 2;
    txn.responses = responses;
    assert_json(&txn,
                "{\"header\":{\"cluster_id\":18446744073709551615,\"revision\":-7},\"responses\":["
                "{\"Response\":{\"ResponseRange\":{\"header\":{},\"kvs\":["
                "{\"key\":\"aw==\",\"version\":2,\"value\":\"//4h\"},"
                "{\"key\":\"aw==\",\"version\":2,\"value\":\"//4h\"}],\"more\":true}}},"
                "{\"Response\":{\"ResponseDeleteRange\":{}}}]}");
}

TEST(test_pb_json_status_as_etcdctl)
{
    char *errors[] = {"a \"b\"", ""};
    Api__StatusResponse status = API__STATUS_RESPONSE__INIT;
    status.version = "3.7.0";
    status.raftindex = 9;
    status.n_errors = 2;
    status.errors = errors;
    status.synod_state_hash = 0xabc;
    assert_json(&status, "{\"version\":\"3.7.0\",\"raftIndex\":9,\"errors\":[\"a \\\"b\\\"\",\"\"],"
                         "\"synod_state_hash\":\"0000000000000abc\"}");
    Api__HealthCheckResponse health = API__HEALTH_CHECK_RESPONSE__INIT;
    health.status = API__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING;
    assert_json(&health, "{\"status\":1}");
}

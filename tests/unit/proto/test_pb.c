/*
 * test_pb.c - messages in and out: the bytes of each field as etcd writes them, both ways; what is
 * malformed, unknown, too deep or too large.
 */

#include "proto/pb.h"

#include <stdio.h>

#include "base/enc.h"
#include "proto/health.pb-c.h"
#include "proto/rpc.pb-c.h"
#include "lab/support/api_make.h"
#include "tests/support/hex.h"
#include "tests/support/wire_fixture.h"
#include "tests/support/test.h"

/* The message has these bytes, and they are that message. */
static void expect_bytes(struct wire_fixture *f, const void *message, const char *hex)
{
    const ProtobufCMessage *m = message;
    ProtobufCMessage *got;
    struct bytes in = wire_fixture_place(f, hex);
    buf_clear(&f->out);
    assert_int_equal(pb_pack(m, &f->out), OK);
    assert_encoded_as_in(f);
    assert_int_equal(pb_unpack(m->descriptor, in, &f->arena, &got), OK);
    (void) guard_place(&f->guard, bytes_of(NULL, 0)); /* the input may go */
    buf_clear(&f->out);
    assert_int_equal(pb_pack(got, &f->out), OK);
    assert_encoded_as_in(f);
}

/* ---- the bytes of etcd ---- */

static const char RANGE[] = "0a 01 61  12 01 62  18 03  20 04  28 02  30 03  38 01  40 01  48 01"
                            "50 0a  58 0b  60 0c  68 0d";

/* What a Kubernetes API server sends to create a key: MOD("k") == 0 ? put k=v : get k. The 0 of the
 * comparison is written, since it is a member of a oneof. */
static const char TXN[] = "0a 07 10 02 1a 01 6b 30 00"
                          "12 08 12 06 0a 01 6b 12 01 76"
                          "1a 05 0a 03 0a 01 6b";

TEST_FIXTURE(wire_fixture_setup, wire_fixture_teardown)

TEST(test_pb_requests_have_etcds_fields)
{
    struct wire_fixture *f = *state;
    expect_bytes(f,
                 API_RANGE("a", API_TO("b"), .limit = 3, .revision = 4,
                           .sort_order = API__RANGE_REQUEST__SORT_ORDER__DESCEND,
                           .sort_target = API__RANGE_REQUEST__SORT_TARGET__MOD,
                           .serializable = true, .keys_only = true, .count_only = true,
                           .min_mod_revision = 10, .max_mod_revision = 11,
                           .min_create_revision = 12, .max_create_revision = 13),
                 RANGE);
    expect_bytes(f, API_RANGE("", .serializable = true), "38 01");
    expect_bytes(f, API_RANGE("", .keys_only = true), "40 01");
    expect_bytes(f, API_RANGE("", .count_only = true), "48 01");
    expect_bytes(f, API_PUT("foo", "bar", .lease = 5), "0a 03 666f6f  12 03 626172  18 05");
    expect_bytes(f, API_PUT("", "", .prev_kv = true), "20 01");
    expect_bytes(f, API_PUT("", "", .ignore_value = true), "28 01");
    expect_bytes(f, API_PUT("", "", .ignore_lease = true), "30 01");
    expect_bytes(f, API_PUT("", "", .lease = INT64_MIN), "18 80 80 80 80 80 80 80 80 80 01");
    expect_bytes(f, API_PUT("", "", .lease = INT64_MAX), "18 ff ff ff ff ff ff ff ff 7f");
    expect_bytes(f, API_PUT("", ""), "");
    expect_bytes(f, API_DELETE("a", API_TO_LAST, .prev_kv = true), "0a 01 61  12 01 00  18 01");
    expect_bytes(f, API_COMPACT(150, .physical = true), "08 96 01  10 01");
    expect_bytes(f, API_NEW(MemberListRequest, member_list_request, .linearizable = true), "08 01");
    expect_bytes(f, API_NEW(AlarmRequest, alarm_request, .action = 2), "08 02");
    expect_bytes(f, API_NEW(HealthCheckRequest, health_check_request, .service = "KV"),
                 "0a 02 4b 56");
}

TEST(test_pb_transactions_have_etcds_fields)
{
    struct wire_fixture *f = *state;
    Api__RequestOp *get = API_OP(API_RANGE("k"));
    Api__RequestOp *put = API_OP(API_PUT("k", "v"));
    expect_bytes(f, API_TXN(API_IF(API_COMPARE("k", MOD, EQUAL, 0)), API_THEN(put), API_ELSE(get)),
                 TXN);
    expect_bytes(
        f,
        API_TXN(API_IF(API_COMPARE("a", VERSION, GREATER, 1), API_COMPARE("a", CREATE, LESS, 2),
                       API_COMPARE("a", MOD, NOT_EQUAL, 3), API_COMPARE_VALUE("a", EQUAL, "vw"),
                       API_COMPARE("a", LEASE, EQUAL, 5, API_TO("b")))),
        "0a 07 08 01 1a 01 61 20 01"
        "0a 09 08 02 10 01 1a 01 61 28 02"
        "0a 09 08 03 10 02 1a 01 61 30 03"
        "0a 09 10 03 1a 01 61 3a 02 76 77"
        "0a 0b 10 04 1a 01 61 40 05 82 04 01 62");
    expect_bytes(f,
                 API_TXN(API_THEN(get, API_OP(API_DELETE("c", .prev_kv = true)),
                                  API_OP(API_TXN(API_THEN(put))), API_NEW(RequestOp, request_op))),
                 "12 05 0a 03 0a 01 6b"
                 "12 07 1a 05 0a 01 63 18 01"
                 "12 0c 22 0a 12 08 12 06 0a 01 6b 12 01 76"
                 "12 00");
}

#define HEADER "0a 08 08 01 10 02 18 03 20 04"
#define RECORD "0e 0a 01 6b 10 05 18 06 20 07 2a 01 76 30 08"

TEST(test_pb_responses_have_etcds_fields)
{
    struct wire_fixture *f = *state;
    Api__ResponseHeader *header = API_NEW(ResponseHeader, response_header, .cluster_id = 1,
                                          .member_id = 2, .revision = 3, .raft_term = 4);
    Api__KeyValue *kv = API_NEW(KeyValue, key_value, .key = API_DATA("k"), .value = API_DATA("v"),
                                .create_revision = 5, .mod_revision = 6, .version = 7, .lease = 8);
    Api__KeyValue *kvs[] = {kv, kv};
    Api__RangeResponse *range = API_NEW(RangeResponse, range_response, .header = header, .kvs = kvs,
                                        .n_kvs = 2, .more = true, .count = 10);
    Api__PutResponse *put = API_NEW(PutResponse, put_response, .header = header, .prev_kv = kv);
    Api__DeleteRangeResponse *del =
        API_NEW(DeleteRangeResponse, delete_range_response, .header = header, .deleted = 1,
                .prev_kvs = kvs, .n_prev_kvs = 1);
    Api__TxnResponse *txn = API_NEW(TxnResponse, txn_response, .succeeded = true);
    Api__ResponseOp *ops[] = {
        API_NEW(ResponseOp, response_op, .response_case = 1, .response_range = range),
        API_NEW(ResponseOp, response_op, .response_case = 2, .response_put = put),
        API_NEW(ResponseOp, response_op, .response_case = 3, .response_delete_range = del),
        API_NEW(ResponseOp, response_op, .response_case = 4, .response_txn = txn),
    };
    expect_bytes(f, range, HEADER "12" RECORD "12" RECORD "18 01 20 0a");
    expect_bytes(f, put, HEADER "12" RECORD);
    expect_bytes(f, del, HEADER "10 01 1a" RECORD);
    expect_bytes(f, API_NEW(CompactionResponse, compaction_response, .header = header), HEADER);
    expect_bytes(f, API_NEW(AlarmResponse, alarm_response, .header = header), HEADER);
    expect_bytes(f, API_NEW(HealthCheckResponse, health_check_response, .status = 2), "08 02");
    expect_bytes(f,
                 API_NEW(TxnResponse, txn_response, .header = header, .responses = ops,
                         .n_responses = 4),
                 HEADER "1a 30 0a 2e" HEADER "12" RECORD "12" RECORD "18 01 20 0a"
                        "1a 1c 12 1a" HEADER "12" RECORD "1a 1e 1a 1c" HEADER "10 01 1a" RECORD
                        "1a 04 22 02 10 01");
}

TEST(test_pb_status_has_etcds_fields_and_ours_from_1000)
{
    struct wire_fixture *f = *state;
    char *errors[] = {"e", "ef"};
    char *urls[] = {"p", "q"};
    Api__Member *members[] = {API_NEW(Member, member, .id = 7, .name = "n", .peerurls = urls,
                                      .n_peerurls = 2, .clienturls = urls, .n_clienturls = 1,
                                      .islearner = true),
                              API_NEW(Member, member, .id = 8)};
    expect_bytes(f,
                 API_NEW(StatusResponse, status_response, .version = "v", .dbsize = 3, .leader = 4,
                         .raftindex = 5, .raftterm = 6, .raftappliedindex = 7, .errors = errors,
                         .n_errors = 2, .dbsizeinuse = 9, .islearner = true, .storageversion = "s",
                         .dbsizequota = 12, .synod_engine = "raft", .synod_role = "L",
                         .synod_state_hash = 0x0807060504030201, .synod_last_index = 11,
                         .synod_durable_index = 12, .synod_incarnation = 13),
                 "12 01 76  18 03  20 04  28 05  30 06  38 07"
                 "42 01 65  42 02 65 66  48 09  50 01  5a 01 73  60 0c"
                 "c2 3e 04 72 61 66 74  ca 3e 01 4c  d1 3e 01 02 03 04 05 06 07 08"
                 "d8 3e 0b  e0 3e 0c  e8 3e 0d");
    expect_bytes(f,
                 API_NEW(MemberListResponse, member_list_response, .members = members,
                         .n_members = 2),
                 "12 10 08 07 12 01 6e 1a 01 70 1a 01 71 22 01 70 28 01"
                 "12 02 08 08");
}

/* ---- what is not right ---- */

static const ProtobufCMessageDescriptor *const types[] = {
    &api__range_request__descriptor,         &api__put_request__descriptor,
    &api__delete_range_request__descriptor,  &api__txn_request__descriptor,
    &api__compaction_request__descriptor,    &api__health_check_request__descriptor,
    &api__range_response__descriptor,        &api__put_response__descriptor,
    &api__delete_range_response__descriptor, &api__txn_response__descriptor,
    &api__status_response__descriptor,       &api__member_list_response__descriptor,
};

/* The input as each of the types; what it is not stays untouched. */
static int unpack(struct wire_fixture *f, const ProtobufCMessageDescriptor *type, struct bytes in)
{
    ProtobufCMessage untouched;
    ProtobufCMessage *got = &untouched;
    arena_reset(&f->arena);
    int err = pb_unpack(type, guard_place(&f->guard, in), &f->arena, &got);
    assert_int_equal(got != &untouched, err == OK);
    return err;
}

TEST(test_pb_malformed_input_is_refused)
{
    struct wire_fixture *f = *state;
    static const char *const bad[] = {
        "0a",                                  /* a key without a size */
        "0a 05 61",                            /* fewer bytes than the size says */
        "0a ff ff ff ff 0f",                   /* a size of 4 GB */
        "0a ff ff ff ff ff ff ff ff ff 01",    /* a size of 2^64 - 1 */
        "80",                                  /* half a key */
        "80 80 80 80 80 80 80 80 80 80 80 01", /* a key without an end */
        "f8 07",                               /* field 127, a number, no bytes */
        "f8 07 ff ff ff ff ff ff ff ff ff ff", /* a number without an end */
        "fd 07 01 02 03",                      /* 4 bytes, one missing */
        "f9 07 01 02 03 04 05 06 07",          /* 8 bytes, one missing */
        "fb 07 fc 07",                         /* a group: not in proto3 */
        "ff 07",                               /* no wire type at all */
    };
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        for (size_t t = 0; t < ARRAY_SIZE(types); t++) {
            assert_int_equal(unpack(f, types[t], hex_parse(bad[i], &f->in)), ERR_MALFORMED);
        }
    }
    /* A number as a key, a key as a number; an inner size that reaches past its message; a number
     * whose bytes are outside. */
    const ProtobufCMessageDescriptor *txn = &api__txn_request__descriptor;
    assert_int_equal(unpack(f, types[1], hex_parse("08 01", &f->in)), ERR_MALFORMED);
    assert_int_equal(unpack(f, types[1], hex_parse("1a 01 01", &f->in)), ERR_MALFORMED);
    assert_int_equal(unpack(f, txn, hex_parse("10 01", &f->in)), ERR_MALFORMED);
    assert_int_equal(unpack(f, txn, hex_parse("12 04 22 05 12 00 12 00 12 00", &f->in)),
                     ERR_MALFORMED);
    assert_int_equal(unpack(f, txn, hex_parse("12 03 22 01 18 00 12 00", &f->in)), ERR_MALFORMED);
}

/* A number may be longer than 64 bits, in an operation of a transaction too: earlier versions let
 * such commands into the log, so they must stay what they are. */
TEST(test_pb_number_that_is_too_long_is_cut)
{
    struct wire_fixture *f = *state;
    struct bytes in = hex_parse("12 10 12 0e  0a 01 61  20 ff ff ff ff ff ff ff ff ff 11", &f->in);
    assert_int_equal(unpack(f, &api__txn_request__descriptor, in), OK);
}

TEST(test_pb_truncated_input_never_reads_past_its_end)
{
    struct wire_fixture *f = *state;
    static const char *const messages[] = {RANGE, HEADER "12" RECORD, TXN};
    for (size_t i = 0; i < ARRAY_SIZE(messages); i++) {
        struct bytes whole = hex_parse(messages[i], &f->in);
        for (size_t size = 0; size <= whole.size; size++) {
            for (size_t t = 0; t < ARRAY_SIZE(types); t++) {
                int err = unpack(f, types[t], bytes_of(whole.data, size));
                assert_true(err == OK || err == ERR_MALFORMED);
            }
        }
    }
}

/* Field 127: number, sized, 4 and 8 bytes. Of a oneof the last member counts. */
TEST(test_pb_fields_that_do_not_count)
{
    struct wire_fixture *f = *state;
    const char unknown[] =
        "f8 07 01  fa 07 02 aa bb  fd 07 01 02 03 04  f9 07 01 02 03 04 05 06 07 08";
    for (size_t t = 0; t < ARRAY_SIZE(types); t++) {
        assert_int_equal(unpack(f, types[t], hex_parse(unknown, &f->in)), OK);
    }
    ProtobufCMessage *got;
    assert_int_equal(pb_unpack(&api__txn_request__descriptor,
                               wire_fixture_place(f, "12 0a 12 03 0a 01 61 1a 03 0a 01 62"),
                               &f->arena, &got),
                     OK);
    const Api__RequestOp *op = ((const Api__TxnRequest *) got)->success[0];
    assert_int_equal(op->request_case, API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE);
    assert_bytes(PB_BYTES(op->request_delete_range->key), "b");
}

/* The log means the same whichever of the two reads it. */
static void assert_view_agrees(struct wire_fixture *f, const ProtobufCMessageDescriptor *type,
                               struct bytes in)
{
    ProtobufCMessage *copied;
    ProtobufCMessage *viewed;
    arena_reset(&f->arena);
    int err = pb_unpack(type, in, &f->arena, &copied);
    assert_int_equal(pb_view(type, in, &f->arena, &viewed), err);
    if (err == OK) {
        buf_clear(&f->in);
        buf_clear(&f->out);
        assert_int_equal(pb_pack(copied, &f->in), OK);
        assert_int_equal(pb_pack(viewed, &f->out), OK);
        assert_encoded_as_in(f);
    }
}

TEST(test_pb_view_agrees_with_unpack)
{
    struct wire_fixture *f = *state;
    static const char *const fields[] = {"0a 01 61",
                                         "0a 00",
                                         "12 02 62 63",
                                         "12 81 80 80 80 00 61",
                                         "12 81 80 80 80 80 00 61",
                                         "18 07",
                                         "18 ff ff ff ff ff ff ff ff ff 01",
                                         "18 ff ff ff ff ff ff ff ff ff 11",
                                         "20 80 80 80 80 10",
                                         "20 00",
                                         "28 02",
                                         "38 01",
                                         "68 0d",
                                         "70 01",
                                         "00 00",
                                         "08 01",
                                         "1a 01 01",
                                         "8a 00 01 61",
                                         "80 01 01",
                                         "0a 05",
                                         "18",
                                         ""};
    const size_t count = ARRAY_SIZE(fields);
    for (size_t i = 0; i < count * count * ARRAY_SIZE(types); i++) {
        const ProtobufCMessageDescriptor *type = types[i / count / count];
        char hex[128];
        (void) snprintf(hex, sizeof hex, "%s %s", fields[i % count], fields[i / count % count]);
        assert_view_agrees(f, type, wire_fixture_place(f, hex));
    }
}

TEST(test_pb_view_agrees_on_transactions_with_any_byte_changed)
{
    struct wire_fixture *f = *state;
    static const char *const transactions[] = {
        TXN,
        "12 0a 12 03 0a 01 61 12 03 12 01 62",    /* an operation that names its put twice */
        "0a 05 3a 01 76 30 07",                   /* two members of a oneof */
        "0a 0b 10 ff ff ff ff ff ff ff ff ff 01", /* a negative enum */
        "12 09 22 07 12 05 12 03 0a 01 61",       /* a nested transaction */
        "12 82 80 80 80 00 12 00",                /* a size with padding */
    };
    for (size_t t = 0; t < ARRAY_SIZE(transactions); t++) {
        uint8_t bytes[32];
        const size_t size = hex_parse(transactions[t], &f->in).size;
        for (size_t i = 0; i < size * 256; i++) {
            memcpy(bytes, hex_parse(transactions[t], &f->in).data, size);
            bytes[i / 256] = (uint8_t) i;
            assert_view_agrees(f, &api__txn_request__descriptor, bytes_of(bytes, size));
        }
    }
}

TEST(test_pb_view_of_a_compare_and_swap_copies_nothing)
{
    struct wire_fixture *f = *state;
    ProtobufCMessage *got;
    struct bytes in = wire_fixture_place(f, TXN);
    assert_int_equal(pb_view(&api__txn_request__descriptor, in, &f->arena, &got), OK);
    assert_ptr_equal(((Api__TxnRequest *) got)->success[0]->request_put->value.data, in.data + 18);
}

TEST(test_pb_view_of_a_put_copies_nothing)
{
    struct wire_fixture *f = *state;
    ProtobufCMessage *got;
    struct bytes in = wire_fixture_place(f, "0a 01 61  12 01 62  18 05  20 01");
    assert_int_equal(pb_view(&api__put_request__descriptor, in, &f->arena, &got), OK);
    assert_ptr_equal(((Api__PutRequest *) got)->value.data, in.data + 5);
}

/* ---- limits ---- */

/* Makes f->in bytes in which `depth` messages are in each other, by the fields that
 * hold ops and a transaction in an op, which have the same numbers in requests and answers. */
static struct bytes nested(struct wire_fixture *f, size_t depth)
{
    struct buf reversed;
    buf_init(&reversed, SIZE_MAX / 2);
    for (size_t i = 1; i < depth; i++) {
        uint8_t size[ENC_VARINT_MAX];
        size_t n = enc_put_varint(size, reversed.size);
        while (n-- > 0) {
            assert_int_equal(buf_append(&reversed, &size[n], 1), OK);
        }
        assert_int_equal(buf_append(&reversed, (depth - i) % 2 == 0 ? "\x22" : "\x1a", 1), OK);
    }
    buf_clear(&f->in);
    for (size_t i = reversed.size; i-- > 0;) {
        assert_int_equal(buf_append(&f->in, &reversed.data[i], 1), OK);
    }
    buf_release(&reversed);
    return buf_bytes(&f->in);
}

TEST(test_pb_nesting_is_limited)
{
    struct wire_fixture *f = *state;
    const ProtobufCMessageDescriptor *const deep[] = {&api__txn_request__descriptor,
                                                      &api__txn_response__descriptor};
    for (size_t i = 0; i < ARRAY_SIZE(deep); i++) {
        ProtobufCMessage *got;
        assert_int_equal(pb_unpack(deep[i], nested(f, PB_DEPTH_MAX), &f->arena, &got), OK);
        buf_clear(&f->out);
        assert_int_equal(pb_pack(got, &f->out), OK);
        assert_encoded_as_in(f);
        assert_int_equal(pb_unpack(deep[i], nested(f, PB_DEPTH_MAX + 1), &f->arena, &got),
                         ERR_LIMIT);
        /* Far more than a stack has room for. */
        assert_int_equal(pb_unpack(deep[i], nested(f, 400000), &f->arena, &got), ERR_LIMIT);
    }
}

TEST(test_pb_arena_limit_is_told_as_such)
{
    struct wire_fixture *f = *state;
    Api__RequestOp *ops[3000];
    Api__RequestOp *put = API_OP(API_PUT("key", "value"));
    for (size_t i = 0; i < ARRAY_SIZE(ops); i++) {
        ops[i] = put;
    }
    assert_int_equal(pb_pack(&API_TXN(.success = ops, .n_success = ARRAY_SIZE(ops))->base, &f->out),
                     OK);
    int err = ERR_LIMIT;
    size_t size_max = 0;
    for (; err == ERR_LIMIT; size_max += 4096) {
        ProtobufCMessage *got;
        struct arena small;
        arena_init(&small, 4096, size_max);
        err = pb_unpack(&api__txn_request__descriptor, buf_bytes(&f->out), &small, &got);
        assert_true(err != OK || ((Api__TxnRequest *) got)->n_success == ARRAY_SIZE(ops));
        arena_release(&small);
    }
    assert_int_equal(err, OK);
    assert_true(size_max > f->out.size);
    ProtobufCMessage *got;
    struct bytes large = bytes_of(f->out.data, (size_t) INT32_MAX + 1); /* is not looked at */
    assert_int_equal(pb_unpack(&api__put_request__descriptor, large, &f->arena, &got), ERR_LIMIT);
}

TEST(test_pb_buffer_limit_leaves_the_buffer_alone)
{
    struct buf small;
    buf_init(&small, 5);
    assert_int_equal(buf_append(&small, "ab", 2), OK);
    assert_int_equal(pb_pack(&API_PUT("k", "v")->base, &small), ERR_LIMIT);
    assert_bytes(buf_bytes(&small), "ab");
    buf_release(&small);
}

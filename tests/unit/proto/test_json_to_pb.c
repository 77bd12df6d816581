/*
 * test_json_to_pb.c - JSON into protobuf and, by pb_to_json, back; cut at every place.
 */
#include "proto/json_to_pb.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/blob.h"
#include "base/mem.h"
#include "proto/pb_to_json.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/json_pieces.h"
#include "tests/support/test.h"

#define RANGE (&api__range_request__descriptor)
#define TXN (&api__txn_request__descriptor)
#define STATUS (&api__status_response__descriptor)
#define BAD(field, why) "invalid value for field " field ": " why
#define NO_INTEGER(field) BAD(field, "no integer, or out of range")

/* Here ' stands for ". */
static char *quoted(const char *text)
{
    char *copy = xstrdup(text);
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    return copy;
}

/* expected: the JSON of the message, or how the error begins. */
static void expect(const ProtobufCMessageDescriptor *type, const char *text, const char *expected)
{
    char *in = quoted(text);
    char *want = quoted(expected == NULL ? text : expected);
    for (size_t piece = 1; piece <= strlen(in); piece++) {
        struct buf out;
        buf_init(&out, SIZE_MAX);
        int err = json_in_pieces(type, bytes_str(in), piece, &out);
        buf_truncate(&out, err == OK ? out.size : u64_min(out.size, strlen(want)));
        assert_int_equal(buf_append(&out, "", 1), OK);
        assert_string_equal((const char *) out.data, want);
        buf_release(&out);
    }
    free(in);
    free(want);
}

TEST(test_json_to_pb_every_type_comes_back)
{
    expect(RANGE,
           "{'key':'AP8=','range_end':'YWJj','limit':'-9223372036854775808',"
           "'revision':'9223372036854775807','sort_order':'DESCEND','sort_target':-7,"
           "'keys_only':true}",
           NULL);
    expect(STATUS,
           "{'header':{},'version':'\\'\\\\\\u0001\xc3\xa4','leader':'18446744073709551615',"
           "'errors':['','b'],'synod_state_hash':'1','synod_configuration':4294967295}",
           NULL);
    expect(TXN,
           "{'compare':[{'version':'0'},{'value':''},{}],'success':[{'request_txn':{"
           "'failure':[{'request_put':{'key':'YQ=='}}]}}],'failure':[{}]}",
           NULL);
}

TEST(test_json_to_pb_enum_name_has_any_case_and_an_unknown_one_is_refused)
{
    expect(TXN, "{'compare':[{'result':'not_equal','target':'Mod'}]}",
           "{'compare':[{'result':'NOT_EQUAL','target':'MOD'}]}");
    expect(TXN, "{'compare':[{'result':'!='}]}", BAD("result", "unknown enum name"));
    expect(TXN, "{'compare':[{'result':'3'}]}", BAD("result", "unknown enum name"));
    expect(RANGE, "{'sort_order':''}", BAD("sort_order", "unknown enum name"));
}

TEST(test_json_to_pb_other_spellings_are_accepted)
{
    expect(RANGE,
           " {\t'rangeEnd' :\r\n'-_8' , 'limit':12, 'sortOrder':1, 'key':'Y\\nQ=\\u003d' } x",
           "{'key':'YQ==','range_end':'+/8=','limit':'12','sort_order':'ASCEND'}");
    expect(RANGE, "{'limit':1.50e1,'revision':'-100E-2','minModRevision':0e999999999999999999999}",
           "{'limit':'15','revision':'-1'}");
    expect(RANGE,
           "{'key':null,'limit':0,'keys_only':false,'sort_order':'none','Key':1,'key\\u0000':1,"
           "'new':[{'key':'!','limit':[null,1.5,[]]},'\\/']}",
           "{}");
    expect(STATUS, "{'version':'\\u00e4\\u20AC\\ud83d\\ude00\\t','leader':18446744073709551615}",
           "{'version':'\xc3\xa4\xe2\x82\xac\xf0\x9f\x98\x80\\t',"
           "'leader':'18446744073709551615'}");
    expect(TXN, "{'compare':[{'version':null,'lease':1}],'success':[],'failure':null}",
           "{'compare':[{'lease':'1'}]}");
}

TEST(test_json_to_pb_bad_values_name_their_field)
{
    expect(RANGE, "{'key':'YQ!='}", BAD("key", "illegal base64 data at input byte 2"));
    expect(RANGE, "{'key':'YWJjZ'}", BAD("key", "illegal base64 data at input byte 4"));
    expect(RANGE, "{'key':'YQ='}", BAD("key", "illegal base64"));
    expect(RANGE, "{'key':'YQ==YQ=='}", BAD("key", "illegal base64 data at input byte 4"));
    expect(RANGE, "{'key':1}", BAD("key", "wrong type"));
    expect(RANGE, "{'key':['YQ==']}", BAD("key", "wrong type"));
    expect(RANGE, "{'limit':{}}", BAD("limit", "wrong type"));
    expect(RANGE, "{'limit':true}", BAD("limit", "wrong type"));
    expect(RANGE, "{'keys_only':'true'}", BAD("keys_only", "wrong type"));
    expect(RANGE, "{'limit':9223372036854775808}", NO_INTEGER("limit"));
    expect(RANGE, "{'limit':-9223372036854775809}", NO_INTEGER("limit"));
    expect(RANGE, "{'limit':1.5}", NO_INTEGER("limit"));
    expect(RANGE, "{'limit':1e64}", NO_INTEGER("limit"));
    expect(RANGE, "{'limit':''}", NO_INTEGER("limit"));
    expect(RANGE, "{'limit':'1 '}", NO_INTEGER("limit"));
    expect(RANGE, "{'sort_order':2147483648}", NO_INTEGER("sort_order"));
    expect(STATUS, "{'leader':18446744073709551616}", NO_INTEGER("leader"));
    expect(STATUS, "{'leader':-1}", NO_INTEGER("leader"));
    expect(STATUS, "{'version':'\xff'}", BAD("version", "invalid UTF-8"));
    expect(STATUS, "{'version':'\\udc00'}", BAD("version", "invalid UTF-8"));
    expect(STATUS, "{'version':'a\\u0000b'}", BAD("version", "a zero byte"));
    expect(STATUS, "{'errors':['','\\u0000']}", BAD("errors", "a zero byte"));
    expect(TXN, "{'compare':{}}", BAD("compare", "wrong type"));
    expect(TXN, "{'compare':[[]]}", BAD("compare", "wrong type"));
    expect(TXN, "{'compare':[null]}", BAD("compare", "null"));
    expect(TXN, "{'compare':[{'version':1,'lease':1}]}", BAD("lease", "another field"));
    expect(RANGE, "{'range_end':'','rangeEnd':''}", "duplicate field 'rangeEnd'");
}

TEST(test_json_to_pb_what_is_no_json_is_refused)
{
    static const char *const bad[] = {
        "[]",        "null",       "{x",
        "{,}",       "{'a'}",      "{'a':}",
        "{'a':1,}",  "{'a':1]",    "{'a':[1,]}",
        "{'a':[}}",  "{'a':1 2}",  "{'a':01}",
        "{'a':1.}",  "{'a':1e}",   "{'a':+1}",
        "{'a':nul}", "{'a':'\n'}", "{'a':'\\x'}",
        "{'\\u12g",  "{'\\ud800'", "{'\\ud800\\u0041",
    };
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        expect(RANGE, bad[i], "invalid ");
    }
    char deep[200] = "{'a':";
    memset(deep + 5, '[', sizeof deep - 6);
    expect(RANGE, deep, "exceeded max depth");
}

/* The word may be a password. */
TEST(test_json_to_pb_an_error_does_not_repeat_a_bare_word)
{
    struct buf out;
    buf_init(&out, SIZE_MAX);
    assert_int_not_equal(json_in_pieces(RANGE, bytes_str("{\"key\":s3cret}"), 1, &out), OK);
    assert_int_equal(buf_append(&out, "", 1), OK);
    assert_string_equal((const char *) out.data, "invalid literal: a text needs quotes");
    buf_release(&out);
}

/* The sizes at which a length prefix grows, and the limit. */
TEST(test_json_to_pb_large_values_have_their_exact_size)
{
    static const size_t sizes[] = {126, 129, 16383, 16386, 2097150, 2097153};
    for (size_t i = 0; i < 2 * ARRAY_SIZE(sizes); i++) {
        Api__RangeRequest range = API__RANGE_REQUEST__INIT;
        struct blob *key = blob_new(sizes[i / 2]);
        memset(key->data, (int) i, key->size);
        range.key = PB_DATA(blob_bytes(key));
        range.limit = 1;
        struct blob *packed = pb_blob(&range.base);
        struct buf text;
        struct json j = {.out = &text};
        buf_init(&text, SIZE_MAX);
        json_begin_object(&j, NULL);
        json_base64(&j, "key", blob_bytes(key));
        json_u64(&j, "limit", 1);
        json_end_object(&j);

        struct bytes in = buf_bytes(&text);
        struct blob *message = NULL;
        struct json_to_pb *r = json_to_pb_new(RANGE, i % 2 == 0 ? packed->size : 100);
        assert_int_equal(json_to_pb_feed(r, &in, &message), i % 2 == 0 ? OK : ERR_TOO_LARGE);
        if (i % 2 == 0) {
            assert_true(bytes_equal(blob_bytes(message), blob_bytes(packed)));
        } else {
            char error[80];
            (void) snprintf(error, sizeof error,
                            "grpc: received message larger than max (%zu vs. 100)", packed->size);
            assert_string_equal(json_to_pb_error(r), error);
            assert_true(json_to_pb_memory(r) < 4096);
        }
        json_to_pb_free(r);
        buf_release(&text);
        blob_unref(message);
        blob_unref(packed);
        blob_unref(key);
    }
}

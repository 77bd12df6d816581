/*
 * api_make.h - messages of the client API, each in one expression:
 *
 *     API_PUT("a", "1", .prev_kv = true)
 *     API_RANGE("a", API_TO("z"), .limit = 2)
 *     API_TXN(API_IF(API_COMPARE("a", MOD, EQUAL, 0)), API_THEN(API_OP(API_PUT("a", "1"))))
 *
 * A pointer to a generated struct, which lives as long as the block that it is written in. Keys and
 * values are C strings or struct bytes, and borrowed. What else a message has is written as in an
 * initializer. For files that include "proto/rpc.pb-c.h".
 */
#ifndef SYNOD_LAB_SUPPORT_API_MAKE_H
#define SYNOD_LAB_SUPPORT_API_MAKE_H

#include <stdint.h>

#include "base/arena.h"
#include "base/bytes.h"
#include "base/mem.h"

struct Api__RequestOp;
struct ProtobufCBinaryData;

/* Any message: API_NEW(PutResponse, put_response, .prev_kv = kv). */
#define API_NEW(Type, type, ...)                                                                   \
    (&(Api__##Type){.base = PROTOBUF_C_MESSAGE_INIT(&api__##type##__descriptor), __VA_ARGS__})

/* A field of type bytes. */
#define API_DATA(data) _Generic((data), struct bytes : api_data, default : api_data_text)(data)
struct ProtobufCBinaryData api_data(struct bytes data);
struct ProtobufCBinaryData api_data_text(const char *text);

/* Fields of what has a range: up to a key; all there are. */
#define API_TO(end) .range_end = API_DATA(end)
#define API_TO_LAST .range_end = API_DATA(bytes_of("", 1))

#define API_RANGE(from, ...)                                                                       \
    API_NEW(RangeRequest, range_request, .key = API_DATA(from), __VA_ARGS__)
#define API_PUT(to, what, ...)                                                                     \
    API_NEW(PutRequest, put_request, .key = API_DATA(to), .value = API_DATA(what), __VA_ARGS__)
#define API_DELETE(from, ...)                                                                      \
    API_NEW(DeleteRangeRequest, delete_range_request, .key = API_DATA(from), __VA_ARGS__)
#define API_COMPACT(at, ...)                                                                       \
    API_NEW(CompactionRequest, compaction_request, .revision = (at), __VA_ARGS__)

#define API_GRANT(lease, seconds, ...)                                                             \
    API_NEW(LeaseGrantRequest, lease_grant_request, .id = (lease), .ttl = (seconds), __VA_ARGS__)
#define API_REVOKE(lease) API_NEW(LeaseRevokeRequest, lease_revoke_request, .id = (lease))
#define API_TTL(lease, ...)                                                                        \
    API_NEW(LeaseTimeToLiveRequest, lease_time_to_live_request, .id = (lease), __VA_ARGS__)

/* As in API_ALARM(ACTIVATE, NOSPACE, 7). */
#define API_ALARM(what, type, member)                                                              \
    API_NEW(AlarmRequest, alarm_request, .action = API__ALARM_REQUEST__ALARM_ACTION__##what,       \
            .alarm = API__ALARM_TYPE__##type, .memberid = (member))

#define API_TXN(...) API_NEW(TxnRequest, txn_request, __VA_ARGS__)
#define API_IF(...) API_LIST(compare, Api__Compare, __VA_ARGS__)
#define API_THEN(...) API_LIST(success, Api__RequestOp, __VA_ARGS__)
#define API_ELSE(...) API_LIST(failure, Api__RequestOp, __VA_ARGS__)
#define API_LIST(field, Type, ...)                                                                 \
    .n_##field = ARRAY_SIZE(((Type *[]){__VA_ARGS__})), .field = ((Type *[]){__VA_ARGS__})

/* A request as an operation of a transaction. */
#define API_OP(message) api_op(API_NEW(RequestOp, request_op), (message))
struct Api__RequestOp *api_op(struct Api__RequestOp *op, void *message);

/* As in API_COMPARE("a", MOD, GREATER, 7) and API_COMPARE_VALUE("a", EQUAL, "1"). */
#define API_COMPARE(of, what, how, number, ...)                                                    \
    API_COMPARE_WITH(of, what, how, .version = (number), __VA_ARGS__)
#define API_COMPARE_VALUE(of, how, data, ...)                                                      \
    API_COMPARE_WITH(of, VALUE, how, .value = API_DATA(data), __VA_ARGS__)
/* The number of the union's member is that of the target and 4. */
#define API_COMPARE_WITH(of, what, how, ...)                                                       \
    API_NEW(Compare, compare, .key = API_DATA(of), .target = API__COMPARE__COMPARE_TARGET__##what, \
            .result = API__COMPARE__COMPARE_RESULT__##how,                                         \
            .target_union_case = 4 + API__COMPARE__COMPARE_TARGET__##what, __VA_ARGS__)

/* A copy that lives as long as the arena; not of what it points to. */
void *api_keep(const void *message, struct arena *a);

/* The tag of a request (any of the above but an operation), and its bytes. */
uint8_t api_tag(const void *message);
struct bytes api_bytes(const void *message, struct arena *a);

#endif

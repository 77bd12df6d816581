/*
 * api_gateway.c - see api_gateway.h.
 *
 * All work happens when the connection is asked for output. A client that does not read is not
 * asked, so its answer stays unconverted, and its further requests unread.
 */
#include "kv/api/http/api_gateway.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "kv/api/api_internal.h"
#include "kv/api/http/json_size.h"
#include "net/http/grpc_text.h"
#include "proto/election.pb-c.h"
#include "proto/json_to_pb.h"
#include "proto/live.pb-c.h"
#include "proto/lock.pb-c.h"
#include "proto/rpc.pb-c.h"

#define JSON "application/json"
#define LINE_END "}\n" /* follows each message of a stream */

enum {
    PULL_MAX = 8 * 1024, /* bytes at a time */
    MEASURE_PIECES = 4, /* so many times the size of an output is measured at a time */
    READ_MAX = 64,       /* requests of a stream at a time */
};

enum answers {
    ONE,
    MANY,
    EACH, /* one for each request: the call ends with the body */
};

/* Below /v3/. The `rpc` line of the method in its .proto file tells the types of the messages. */
static const struct gateway_route {
    const char *path;
    const char *method;
    enum answers answers;
} routes[] = {
    {"kv/range", "/etcdserverpb.KV/Range", ONE},
    {"kv/put", "/etcdserverpb.KV/Put", ONE},
    {"kv/deleterange", "/etcdserverpb.KV/DeleteRange", ONE},
    {"kv/txn", "/etcdserverpb.KV/Txn", ONE},
    {"kv/compaction", "/etcdserverpb.KV/Compact", ONE},
    {"watch", "/etcdserverpb.Watch/Watch", MANY},
    {"lease/grant", "/etcdserverpb.Lease/LeaseGrant", ONE},
    {"lease/keepalive", "/etcdserverpb.Lease/LeaseKeepAlive", EACH},
    {"lease/revoke", "/etcdserverpb.Lease/LeaseRevoke", ONE},
    {"lease/timetolive", "/etcdserverpb.Lease/LeaseTimeToLive", ONE},
    {"lease/leases", "/etcdserverpb.Lease/LeaseLeases", ONE},
    {"kv/lease/revoke", "/etcdserverpb.Lease/LeaseRevoke", ONE},
    {"kv/lease/timetolive", "/etcdserverpb.Lease/LeaseTimeToLive", ONE},
    {"kv/lease/leases", "/etcdserverpb.Lease/LeaseLeases", ONE},
    {"lock/lock", "/v3lockpb.Lock/Lock", ONE},
    {"lock/unlock", "/v3lockpb.Lock/Unlock", ONE},
    {"election/campaign", "/v3electionpb.Election/Campaign", ONE},
    {"election/proclaim", "/v3electionpb.Election/Proclaim", ONE},
    {"election/leader", "/v3electionpb.Election/Leader", ONE},
    {"election/observe", "/v3electionpb.Election/Observe", MANY},
    {"election/resign", "/v3electionpb.Election/Resign", ONE},
    {"cluster/member/add", "/etcdserverpb.Cluster/MemberAdd", ONE},
    {"cluster/member/remove", "/etcdserverpb.Cluster/MemberRemove", ONE},
    {"cluster/member/update", "/etcdserverpb.Cluster/MemberUpdate", ONE},
    {"cluster/member/list", "/etcdserverpb.Cluster/MemberList", ONE},
    {"cluster/member/promote", "/etcdserverpb.Cluster/MemberPromote", ONE},
    {"maintenance/alarm", "/etcdserverpb.Maintenance/Alarm", ONE},
    {"maintenance/status", "/etcdserverpb.Maintenance/Status", ONE},
    {"maintenance/defragment", "/etcdserverpb.Maintenance/Defragment", ONE},
    {"maintenance/hash", "/etcdserverpb.Maintenance/Hash", ONE},
    {"maintenance/hashkv", "/etcdserverpb.Maintenance/HashKV", ONE},
    {"maintenance/snapshot", "/etcdserverpb.Maintenance/Snapshot", MANY},
    {"maintenance/transfer-leadership", "/etcdserverpb.Maintenance/MoveLeader", ONE},
    {"maintenance/downgrade", "/etcdserverpb.Maintenance/Downgrade", ONE},
    {"auth/enable", "/etcdserverpb.Auth/AuthEnable", ONE},
    {"auth/disable", "/etcdserverpb.Auth/AuthDisable", ONE},
    {"auth/status", "/etcdserverpb.Auth/AuthStatus", ONE},
    {"auth/authenticate", "/etcdserverpb.Auth/Authenticate", ONE},
    {"auth/user/add", "/etcdserverpb.Auth/UserAdd", ONE},
    {"auth/user/get", "/etcdserverpb.Auth/UserGet", ONE},
    {"auth/user/list", "/etcdserverpb.Auth/UserList", ONE},
    {"auth/user/delete", "/etcdserverpb.Auth/UserDelete", ONE},
    {"auth/user/changepw", "/etcdserverpb.Auth/UserChangePassword", ONE},
    {"auth/user/grant", "/etcdserverpb.Auth/UserGrantRole", ONE},
    {"auth/user/revoke", "/etcdserverpb.Auth/UserRevokeRole", ONE},
    {"auth/role/add", "/etcdserverpb.Auth/RoleAdd", ONE},
    {"auth/role/get", "/etcdserverpb.Auth/RoleGet", ONE},
    {"auth/role/list", "/etcdserverpb.Auth/RoleList", ONE},
    {"auth/role/delete", "/etcdserverpb.Auth/RoleDelete", ONE},
    {"auth/role/grant", "/etcdserverpb.Auth/RoleGrantPermission", ONE},
    {"auth/role/revoke", "/etcdserverpb.Auth/RoleRevokePermission", ONE},
    {"live/look", "/synod.Live/Look", ONE},
    {"live/why", "/synod.Live/Why", ONE},
    {"live/watchers", "/synod.Live/Watchers", ONE},
    {"live/log", "/synod.Live/Log", ONE},
    {"live/process", "/synod.Live/Process", ONE},
};

/* All that the live page may call. None of it writes to the cluster. */
static bool sender_may(enum api_sender sender, const char *path)
{
    static const char *const paths[] = {
        "live/look",    "live/why",         "live/watchers",     "live/log",      "kv/range",
        "lease/leases", "lease/timetolive", "auth/authenticate", "auth/user/get", "auth/role/get",
    };
    bool may = sender >= (strcmp(path, "live/process") == 0 ? API_LOCAL_PAGE : API_PROGRAM);
    for (size_t i = 0; i < ARRAY_SIZE(paths) && !may; i++) {
        may = sender >= API_PAGE && strcmp(path, paths[i]) == 0;
    }
    return may;
}

static const ProtobufCServiceDescriptor *const services[] = {
    &api__kv__descriptor,          &api__watch__descriptor,    &api__lease__descriptor,
    &api__lock__descriptor,        &api__election__descriptor, &api__cluster__descriptor,
    &api__maintenance__descriptor, &api__auth__descriptor,     &api__live__descriptor,
};

/* Of "/etcdserverpb.KV/Range"; NULL: it has no `rpc` line. */
static const ProtobufCMethodDescriptor *types_of(const char *method)
{
    const char *name = strrchr(method, '/') + 1;
    const struct bytes service = bytes_of(method + 1, (size_t) (name - method) - 2);
    for (size_t i = 0; i < ARRAY_SIZE(services); i++) {
        if (bytes_equal(service, bytes_str(services[i]->name))) {
            return protobuf_c_service_descriptor_get_method_by_name(services[i], name);
        }
    }
    return NULL;
}

/* ---- Errors */

static int http_status(int status)
{
    static const int statuses[] = {200, 499, 500, 400, 504, 404, 409, 403, 429,
                                   400, 409, 400, 501, 500, 503, 500, 401};
    ASSERT((size_t) status < ARRAY_SIZE(statuses));
    return statuses[status];
}

/* With the fields of all versions of etcd: APISIX and Patroni read those that 3.6 dropped. */
static void error_write(struct buf *out, bool stream, int status, const char *text)
{
    struct json j = {.out = out};
    json_begin_object(&j, NULL);
    if (stream) {
        json_begin_object(&j, "error");
        json_i64(&j, "grpc_code", status);
        json_i64(&j, "http_code", http_status(status));
        json_text(&j, "http_status", bytes_str(http1_reason(http_status(status))));
    } else {
        json_text(&j, "error", bytes_str(text));
    }
    json_i64(&j, "code", status);
    json_text(&j, "message", bytes_str(text));
    json_end_object(&j);
    if (stream) {
        ERR_IGNORE(buf_append(out, "}\n", 2)); /* it has no limit */
    }
}

/* Answers a request that becomes no call. */
static void refuse(struct api_exchange *e, int status, const char *text)
{
    struct buf out;
    buf_init(&out, SIZE_MAX);
    error_write(&out, false, status, text);
    http_answer(&e->http, http_status(status), JSON, buf_bytes(&out));
    buf_release(&out);
}

/* ---- The head of a request */

/* Fills in time-out and metadata, from the arena. False: it has refused the request. */
static bool headers_read(struct api_exchange *e, struct bytes headers, struct grpc_begin *begin)
{
    static const char prefix[] = "grpc-metadata-";
    struct arena *arena = &e->connection->api->arena;
    struct grpc_metadata h = {0};
    arena_reset(arena);
    struct grpc_metadata *metadata =
        arena_alloc(arena, headers.size / strlen("authorization:") * sizeof *metadata);
    begin->metadata = metadata;
    while (http1_header_next(&headers, &h.name, &h.value)) {
        uint8_t *lower = arena_alloc(arena, h.name.size);
        for (size_t i = 0; i < h.name.size; i++) {
            lower[i] = (uint8_t) tolower(h.name.data[i]);
        }
        h.name.data = lower;
        if (bytes_has_prefix(h.name, bytes_str(prefix))) {
            h.name = bytes_after(h.name, strlen(prefix));
            metadata[begin->metadata_count++] = h;
        } else if (bytes_equal(h.name, bytes_str("authorization"))) {
            metadata[begin->metadata_count++] = h;
        } else if (bytes_equal(h.name, bytes_str("grpc-timeout")) &&
                   grpc_timeout_parse(h.value, &begin->timeout_us) != OK) {
            char text[64];
            (void) snprintf(text, sizeof text, "invalid grpc-timeout: %.*s", (int) h.value.size,
                            (const char *) h.value.data); /* a longer one is cut */
            refuse(e, GRPC_INVALID_ARGUMENT, text);
            return false;
        }
    }
    return true;
}

static void call_begin(struct api_exchange *e, const struct gateway_route *route,
                       struct bytes headers)
{
    struct grpc_begin begin = {
        .call = e->call_id,
        .path = bytes_str(route->method),
        .timeout_us = UINT64_MAX,
    };
    if (!headers_read(e, headers, &begin)) {
        return;
    }
    if (e->gateway == NULL) {
        e->gateway = xmalloc(sizeof *e->gateway);
    }
    struct api_gateway *g = e->gateway;
    *g = (struct api_gateway){.route = route, .types = types_of(route->method)};
    buf_init(&g->pulled, SIZE_MAX);
    buf_init(&g->text, SIZE_MAX);
    api_callbacks(e->connection).on_begin(e->connection, NULL, &begin);
    if (g->call != NULL && g->types == NULL) {
        api_refuse(g->call, GRPC_UNIMPLEMENTED, "%s is not available in JSON", route->method);
    }
}

bool api_gateway_begin(struct api_exchange *e, const struct http1_request *request)
{
    const struct bytes beta = bytes_str("/v3beta/");
    const struct bytes prefix = bytes_has_prefix(request->path, beta) ? beta : bytes_str("/v3/");
    if (!bytes_has_prefix(request->path, prefix)) {
        return false;
    }
    const struct bytes path = bytes_after(request->path, prefix.size);
    size_t i = 0;
    while (i < ARRAY_SIZE(routes) && !bytes_equal(path, bytes_str(routes[i].path))) {
        i++;
    }
    const enum api_sender sender = api_page_sender(e->connection->api, request, &e->http);
    const bool options = bytes_equal(request->method, bytes_str("OPTIONS"));
    if (options && sender == API_PROGRAM) {
        return false;
    }
    if (i == ARRAY_SIZE(routes)) {
        refuse(e, GRPC_NOT_FOUND, "Not Found");
    } else if (!sender_may(sender, routes[i].path)) {
        refuse(e, GRPC_PERMISSION_DENIED,
               sender == API_FOREIGN_PAGE
                   ? "synod: the gateway refuses the Origin of this request, so that no other "
                     "web page can use it; open the live page by a member's client address, "
                     "or by an IP address"
                   : "synod: a web page from that origin may not make this call; use the synod "
                     "command");
    } else if (options) {
        /* A browser asks this before it sends a token to another member than the page's own. */
        http_answer_header(&e->http, "Access-Control-Allow-Headers", bytes_str("authorization"));
        http_answer_header(&e->http, "Access-Control-Max-Age", bytes_str("600"));
        http_answer(&e->http, 200, JSON, bytes_str("{}"));
    } else if (!bytes_equal(request->method, bytes_str("POST"))) {
        refuse(e, GRPC_UNIMPLEMENTED, "Method Not Allowed");
    } else {
        call_begin(e, &routes[i], request->headers);
    }
    return true;
}

/* ---- The body of a request */

static void reader_free(struct api_exchange *e)
{
    read_gate_json(&e->connection->gate, json_to_pb_memory(e->gateway->reader), 0);
    json_to_pb_free(e->gateway->reader);
    e->gateway->reader = NULL;
}

/* Takes text up to the end of a message. Errors: ERR_AGAIN, and those that have ended the call. */
static int request_read(struct api_exchange *e, struct bytes *in)
{
    struct api_gateway *g = e->gateway;
    struct blob *message;
    const size_t before = json_to_pb_memory(g->reader);
    if (g->reader == NULL) {
        g->reader = json_to_pb_new(g->types->input, e->connection->api->options.grpc.message_max);
    }
    int err = json_to_pb_feed(g->reader, in, &message);
    read_gate_json(&e->connection->gate, before, json_to_pb_memory(g->reader));
    if (err == OK) {
        reader_free(e);
        g->requests++;
        api_callbacks(e->connection).on_message(e->connection, NULL, e->call_id, message);
        blob_unref(message);
    } else if (err != ERR_AGAIN) {
        e->connection->api->refused.wire.messages += err == ERR_TOO_LARGE;
        api_finish(g->call, err == ERR_TOO_LARGE ? GRPC_RESOURCE_EXHAUSTED : GRPC_INVALID_ARGUMENT,
                   json_to_pb_error(g->reader));
    }
    return err;
}

/* A call with one request is executed only now, so a body that breaks off changes nothing. */
static void body_end(struct api_exchange *e)
{
    struct api_gateway *g = e->gateway;
    struct bytes empty = bytes_str("{}");
    if (g->reader != NULL && json_to_pb_begun(g->reader)) {
        api_finish(g->call, GRPC_INVALID_ARGUMENT, "unexpected EOF");
        return;
    }
    reader_free(e); /* of white space behind the last request; a watch may last */
    if (g->requests > 0 || api_takes_many(g->call) || request_read(e, &empty) == OK) {
        api_callbacks(e->connection).on_half_close(e->connection, NULL, e->call_id);
    }
}

void api_gateway_read(struct api_exchange *e)
{
    struct api_gateway *g = e == NULL ? NULL : e->gateway;
    if (g == NULL) {
        return;
    }
    const uint64_t before = g->requests;
    int err = OK;
    while (err == OK && g->call != NULL && !g->call->half_closed && !g->held &&
           g->requests - before < READ_MAX) {
        struct bytes in;
        err = http_body(&e->http, &in);
        if (err == OK) {
            const size_t size = in.size;
            if (g->requests > 0 && !api_takes_many(g->call)) {
                in.size = 0; /* as in etcd, what follows the one request is ignored */
            } else {
                ERR_IGNORE(request_read(e, &in)); /* the loop sees that the call has ended */
            }
            http_body_taken(&e->http, size - in.size);
        } else if (err == ERR_CLOSED) {
            body_end(e);
        } else if (err != ERR_AGAIN) {
            api_finish(g->call, GRPC_INVALID_ARGUMENT,
                       "synod: the request body is truncated, or its chunks are malformed");
        }
    }
    if (g->call != NULL && g->requests > before && api_takes_many(g->call)) {
        api_wake(g->call); /* for another turn: this one is nearly over */
    }
}

/* ---- The answer */

/* Whether the call gave more bytes, or may. */
static bool pull(struct api_exchange *e)
{
    struct api_gateway *g = e->gateway;
    if (!g->more || g->call == NULL) {
        return false;
    }
    g->more = false; /* first, because the call may set it again */
    int err = buf_reserve(&g->pulled, PULL_MAX);
    ASSERT(err == OK); /* it has no limit */
    size_t size =
        api_callbacks(e->connection)
            .on_pull(e->connection, NULL, e->call_id, g->pulled.data + g->pulled.size, PULL_MAX);
    buf_advance(&g->pulled, size);
    g->more = g->more || size == PULL_MAX;
    return size > 0 || g->more;
}

static void answer_begin(struct api_exchange *e)
{
    if (!e->gateway->begun) {
        http_answer_begin(&e->http, JSON);
        e->gateway->begun = true;
    }
}

static void text_send(struct api_exchange *e)
{
    struct api_gateway *g = e->gateway;
    answer_begin(e);
    http_answer_add(&e->http, buf_bytes(&g->text));
    buf_clear(&g->text);
}

/* Goes on with the current message, or begins the next. Errors: those of pb_to_json_feed. */
static int convert(struct api_gateway *g, size_t size_max)
{
    struct bytes in = g->reply != NULL ? bytes_after(blob_bytes(g->reply), g->reply_taken)
                                       : buf_bytes(&g->pulled);
    const size_t size = in.size;
    if (!pb_to_json_open(&g->writer)) {
        if (g->reply == NULL && in.size < GRPC_PREFIX_SIZE) {
            return ERR_AGAIN;
        }
        if (g->route->answers != ONE) {
            ERR_IGNORE(buf_append_bytes(&g->text, bytes_str("{\"result\":"))); /* no limit */
        }
        pb_to_json_begin(&g->writer, g->types->output,
                         g->reply != NULL ? size : enc_get_be32(in.data + 1), &g->text);
        in = bytes_after(in, g->reply != NULL ? 0 : GRPC_PREFIX_SIZE);
    }
    int err = pb_to_json_feed(&g->writer, &in, size_max);
    if (g->reply == NULL) {
        buf_consume(&g->pulled, size - in.size);
    } else if (err == OK) {
        blob_unref(g->reply);
        g->reply = NULL;
    } else {
        g->reply_taken += size - in.size;
    }
    return err;
}

/* Frees what the call has left, and ends it if it is still open. */
static void call_release(struct api_exchange *e)
{
    struct api_gateway *g = e->gateway;
    if (g->call != NULL) {
        api_callbacks(e->connection)
            .on_end(e->connection, NULL, e->call_id, GRPC_CANCELED, bytes_str(NULL), false);
    }
    blob_unref(g->reply);
    free(g->error);
    json_size_free(g->measure);
    reader_free(e);
    buf_release(&g->pulled);
    buf_release(&g->text);
    *g = (struct api_gateway){.lasting = g->lasting};
}

/* The client sees that the answer is not complete. */
static void answer_break(struct api_exchange *e)
{
    http_break(&e->http);
    call_release(e);
}

/* The call has ended, and all that it gave is converted. */
static void answer_end(struct api_exchange *e)
{
    struct api_gateway *g = e->gateway;
    const bool stream = g->route->answers != ONE;
    if (g->status != GRPC_OK) {
        if (g->begun && (!stream || pb_to_json_open(&g->writer))) {
            answer_break(e); /* there is no place for the error */
            return;
        }
        buf_clear(&g->text);
        error_write(&g->text, stream, g->status, g->error);
    }
    if (g->begun) {
        text_send(e);
        http_answer_end(&e->http);
    } else {
        http_answer(&e->http, http_status(g->status), JSON, buf_bytes(&g->text));
    }
    call_release(e);
}

/* The text of the current message has outgrown one piece. Begins a chunk for all of it, and returns
 * ERR_LIMIT as convert did. Errors: those of json_size_step. */
static int chunk_begin(struct api_exchange *e, size_t size_max)
{
    struct api_gateway *g = e->gateway;
    size_t rest = 0;
    if (g->measure == NULL) {
        g->measure = json_size_new(&g->writer, buf_bytes(&g->pulled),
                                   g->call != NULL ? api_stream_rest(g->call)
                                                   : (struct api_message_rest){0});
    }
    const int err = json_size_step(g->measure, g->call == NULL, MEASURE_PIECES * size_max, &rest);
    if (err != OK) {
        return err;
    }
    json_size_free(g->measure);
    g->measure = NULL;
    answer_begin(e);
    http1_answer_chunk(e->http.http1, g->text.size + rest + strlen(LINE_END));
    return ERR_LIMIT;
}

/* A message of a stream is one line, and one chunk: some clients decode each chunk by itself. */
static void answer_write(struct api_exchange *e, size_t size_max)
{
    struct api_gateway *g = e->gateway;
    const bool stream = g->route->answers != ONE;
    int err = g->measure == NULL ? OK : ERR_LIMIT;
    while ((err == OK && http_output(&e->http).size < size_max) || (err == ERR_AGAIN && pull(e))) {
        err = convert(g, size_max);
        if (err == OK && stream) {
            ERR_IGNORE(buf_append_bytes(&g->text, bytes_str(LINE_END))); /* it has no limit */
            text_send(e);
        }
    }
    if (err == ERR_LIMIT && stream && e->http.http1 != NULL &&
        http1_between_chunks(e->http.http1)) {
        err = chunk_begin(e, size_max);
    }
    if (err == ERR_MALFORMED) {
        answer_break(e);
    } else if (g->measure != NULL) {
        api_wake(g->call); /* for another turn, although there is no output */
    } else if (err == ERR_LIMIT) {
        text_send(e);
    } else if (err == ERR_AGAIN && g->call == NULL) {
        answer_end(e);
    } else if (g->pulled.size == 0 && g->text.size == 0) {
        buf_release(&g->pulled); /* most streams are idle */
        buf_release(&g->text);
    }
}

void api_gateway_write(struct api_exchange *e, size_t size_max)
{
    struct api_gateway *g = e == NULL ? NULL : e->gateway;
    if (g == NULL || g->route == NULL) {
        return;
    }
    /* A client that has closed its side may be gone: it must not wait for a lock. The pump sees
     * that only as long as it reads, so what is sent far ahead of such a call is dropped. */
    struct http1 *h = e->http.http1;
    if (h != NULL && g->call != NULL && g->lasting && g->route->answers != EACH) {
        if (http1_client_closed(h)) {
            answer_break(e);
            return;
        }
        if (g->call->half_closed && http1_full(h)) {
            http1_end(h);
        }
    }
    answer_write(e, size_max);
}

void api_gateway_release(struct api_exchange *e)
{
    if (e->gateway != NULL) {
        call_release(e);
        free(e->gateway);
    }
}

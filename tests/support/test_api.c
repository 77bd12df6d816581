/*
 * test_api.c - see test_api.h.
 */
#include "tests/support/test_api.h"

#include <stdio.h>

#include "kv/replica/replica_defaults.h"
#include "kv/watch/watch.h"
#include "base/text/text.h"
#include "proto/pb.h"

struct test_api front;

struct answer {
    struct list_node node;
    struct bytes bytes;
};

static void on_message(void *ctx, struct grpc *g, uint32_t id, struct blob *message)
{
    struct front_call *call = grpc_call_user(g, id);
    struct answer *answer = arena_alloc(ctx, sizeof *answer);
    *answer = (struct answer){.bytes = arena_copy(ctx, blob_bytes(message))};
    list_push_back(&call->answers, &answer->node);
    call->count++;
}

static void on_end(void *ctx, struct grpc *g, uint32_t id, int status, struct bytes text,
                   bool refused)
{
    struct front_call *call = grpc_call_user(g, id);
    (void) ctx;
    (void) refused;
    call->status = status;
    if (text.size > 0) {
        (void) snprintf(call->text, sizeof call->text, "%.*s", (int) text.size, text.data);
    }
}

static void on_reply(const struct replica_reply *reply)
{
    api_reply(front.api, reply);
}

static void hash(void *ctx, struct api_password *job)
{
    (void) ctx;
    front.hashing = job;
}

static uint64_t wall_us(void)
{
    return node.now_us;
}

static void figures(void *ctx, struct api_figures *ret_figures)
{
    static const struct metric_bounds bounds = {1, {1000}};
    (void) ctx;
    *ret_figures =
        (struct api_figures){.cluster = "test", .settings = "", .log_sync_bounds = &bounds};
}

static void no_metrics(void *ctx, struct buf *out)
{
    (void) ctx;
    (void) out;
}

void front_make(uint32_t nodes)
{
    node_make(&scripted_leader_ops, nodes);
    front = (struct test_api){.timeout_us = UINT64_MAX};
    front.options = (struct api_options){
        .txn_ops_max = 128,
        .request_bytes_max = 1 << 21,
        .response_bytes_max = 1 << 22,
        .bytes_max = 1 << 24,
        .request_timeout_us = 5000000,
        .streams_max = 1000,
        .waiting_max = 1000,
        .waiting_bytes_max = 1 << 22,
        .watchers_max = DEFAULT_WATCHERS,
        .renewals_max = 16384,
        .election_us = 500000,
        .figures = figures,
        .metrics = no_metrics,
        .hash = hash,
        .wall_us = wall_us,
    };
    grpc_limits_init(&front.options.grpc);
}

void front_start(void)
{
    node_start_leading();
    front_connect();
}

void front_connect(void)
{
    const struct grpc_callbacks callbacks = {
        .on_message = on_message,
        .on_end = on_end,
        .ctx = &node.arena,
    };
    struct grpc_limits limits;
    grpc_limits_init(&limits);
    limits.window = 65535;
    node.on_reply = on_reply;
    front.api = api_new(&front.options, node.replica);
    api_connection_init(front.api, &front.connection);
    ASSERT(grpc_new_client(&callbacks, &limits, "test", &front.client) == OK);
    front_settle();
}

void front_end(void)
{
    grpc_free(front.client);
    api_connection_release(&front.connection);
    ASSERT(front.connection.requests == 0);
    ASSERT(watch_hub_figures(replica_watch_hub(node.replica)).streams == 0);
    api_free(front.api);
    node_end();
}

int front_teardown(void **state)
{
    (void) state;
    front_end();
    return 0;
}

struct front_call *front_open(const char *path)
{
    struct front_call *call = arena_alloc(&node.arena, sizeof *call);
    *call = (struct front_call){.status = FRONT_OPEN};
    list_init(&call->answers);
    if (grpc_call(front.client, path, front.timeout_us, &front.metadata,
                  front.metadata.name.size > 0, call, &call->id) != OK) {
        call->status = GRPC_UNAVAILABLE;
    }
    return call;
}

void front_send(struct front_call *call, const void *request)
{
    struct blob *message = request == NULL ? NULL : pb_blob(request);
    ASSERT(grpc_call_send(front.client, call->id, message, request == NULL) != ERR_LIMIT);
    blob_unref(message);
}

struct front_call *front_unary(const char *path, const void *request)
{
    struct front_call *call = front_open(path);
    front_send(call, request);
    front_send(call, NULL);
    return call;
}

const char *front_http(const char *path, const char *body)
{
    const char *content = body == NULL ? "" : body;
    const char *request = text_in(&node.arena, "%s %s HTTP/1.1\r\nHost: localhost\r\n"
                                  "Content-Length: %zu\r\n\r\n%s",
                                  body == NULL ? "GET" : "POST", path, strlen(content), content);
    const char *response = "";
    struct api_connection connection;
    api_connection_init(front.api, &connection);
    ASSERT(api_connection_feed(&connection, bytes_str(request)) == OK);
    if (body != NULL) {
        front_settle();
    }
    for (struct bytes out; (out = api_connection_output(&connection)).size > 0;) {
        response =
            text_in(&node.arena, "%s%.*s", response, (int) out.size, (const char *) out.data);
        api_connection_sent(&connection, out.size);
    }
    api_connection_release(&connection);
    return response;
}

bool front_turn(void)
{
    struct bytes bytes = grpc_output(front.client);
    bool moved = bytes.size > 0;
    if (moved) {
        ASSERT(api_connection_feed(&front.connection, bytes) == OK);
        grpc_sent(front.client, bytes.size);
    }
    api_tick(front.api, node.now_us);
    node_settle();
    while (!front.stalled && node.engine.chosen < node.engine.proposed_count) {
        node_choose_next();
        moved = true;
    }
    while (!front.reads_stalled && node.engine.reads_count > 0) {
        struct replica_status status;
        replica_status(node.replica, &status);
        node_read_done((struct read_state){.ctx = node.engine.reads[--node.engine.reads_count],
                                           .index = status.applied});
        moved = true;
    }
    if (front.hashing != NULL && !front.hashes_stalled) {
        api_password_hash(front.hashing);
        front.hashing = NULL;
        api_password_done(front.api);
        moved = true;
    }
    api_work(front.api);
    while (api_next_dirty(front.api) != NULL) {
        while ((bytes = api_connection_output(&front.connection)).size > 0) {
            ASSERT(grpc_feed(front.client, bytes) == OK);
            api_connection_sent(&front.connection, bytes.size);
            moved = true;
        }
    }
    return moved || replica_has_output(node.replica) || api_deadline(front.api) <= node.now_us;
}

void front_settle(void)
{
    for (uint32_t turns = 0; front_turn(); turns++) {
        ASSERT(turns < 100000); /* a server would spin */
    }
}

void front_pass(uint64_t us)
{
    front_settle();
    node.now_us += us;
    front_settle();
}

const void *front_take(struct front_call *call, const struct ProtobufCMessageDescriptor *type)
{
    struct list_node *first = list_pop_front(&call->answers);
    struct ProtobufCMessage *message = NULL;
    if (first != NULL) {
        struct bytes bytes = container_of(first, struct answer, node)->bytes;
        ASSERT(pb_unpack(type, bytes, &node.arena, &message) == OK);
    }
    return message;
}

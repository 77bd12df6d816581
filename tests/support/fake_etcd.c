/*
 * fake_etcd.c - see fake_etcd.h.
 */
#include "tests/support/fake_etcd.h"

#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/mem.h"
#include "net/http/grpc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { READ_SIZE = 64 * 1024, SCRIPT_MAX = 64, BACKLOG = 16 };

#define WATCH_PATH "/etcdserverpb.Watch/Watch"
#define LOGIN_PATH "/etcdserverpb.Auth/Authenticate"
#define STATUS_PATH "/etcdserverpb.Maintenance/Status"

struct connection {
    union uv_any_handle socket;
    struct list_node node;
    struct fake_etcd *fake;
    struct grpc *grpc;
    uv_write_t write;
    size_t writing;
    bool drop; /* close when the callbacks of gRPC have returned */
    char buffer[READ_SIZE];
};

struct fake_etcd {
    uv_loop_t *loop;
    union uv_any_handle listener;
    uv_prepare_t prepare;
    struct list connections;
    char endpoint[128];
    bool synod;
    bool drops_unread;
    bool status_hangs;
    uint64_t date;
    bool date_is_old;
    bool holds;
    bool frozen;
    uint32_t handles;
    struct fake_answer script[SCRIPT_MAX];
    uint32_t script_count;
    uint32_t script_at;
    struct fake_call calls[FAKE_CALLS_MAX];
    struct {
        struct connection *connection; /* NULL once the call has ended */
        uint32_t id;
    } places[FAKE_CALLS_MAX];
    uint32_t calls_count;
    uint32_t accepted;
};

static void handle_gone(struct fake_etcd *f)
{
    f->handles--;
    if (f->handles == 0) {
        free(f);
    }
}

static void on_handle_closed(uv_handle_t *handle)
{
    handle_gone(handle->data);
}

static void on_connection_closed(uv_handle_t *handle)
{
    struct connection *c = handle->data;
    struct fake_etcd *f = c->fake;
    list_remove(&c->node);
    grpc_free(c->grpc);
    free(c);
    handle_gone(f);
}

static void connection_close(struct connection *c)
{
    if (!uv_is_closing(&c->socket.handle)) {
        uv_close(&c->socket.handle, on_connection_closed);
    }
}

/* ---- Calls ---- */

static void reply(struct grpc *g, uint32_t call, const struct ProtobufCMessage *message)
{
    struct blob *blob = pb_blob(message);
    ERR_IGNORE(grpc_reply(g, call, blob)); /* the client may be gone */
    blob_unref(blob);
}

static void answer_status(struct fake_etcd *f, struct grpc *g, uint32_t call)
{
    struct Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    struct Api__StatusResponse status = API__STATUS_RESPONSE__INIT;
    header.cluster_id = 1;
    status.header = &header;
    status.version = "3.7.0";
    status.synod_engine = f->synod ? "raft" : "";
    status.synod_date = f->date;
    status.synod_date_is_old = f->date_is_old;
    reply(g, call, &status.base);
}

static void answer_login(const struct fake_etcd *f, struct grpc *g, uint32_t call)
{
    struct Api__AuthenticateResponse login = API__AUTHENTICATE_RESPONSE__INIT;
    char token[16];
    (void) snprintf(token, sizeof token, "%u", f->calls_count); /* it fits */
    login.token = token;
    reply(g, call, &login.base);
}

static uint64_t parse_u64(struct bytes text)
{
    uint64_t n = 0;
    for (size_t i = 0; i < text.size; i++) {
        n = n * 10 + (uint64_t) (text.data[i] - '0');
    }
    return n;
}

static void on_begin(void *ctx, struct grpc *g, const struct grpc_begin *begin)
{
    struct connection *c = ctx;
    struct fake_etcd *f = c->fake;
    struct fake_call *call;
    if (bytes_equal(begin->path, bytes_str(STATUS_PATH))) {
        grpc_call_set_user(g, begin->call, f); /* marks it */
        return;
    }
    ASSERT(f->calls_count < FAKE_CALLS_MAX);
    f->places[f->calls_count].connection = c;
    f->places[f->calls_count].id = begin->call;
    call = &f->calls[f->calls_count++];
    if (bytes_equal(begin->path, bytes_str(WATCH_PATH))) {
        grpc_call_set_user(g, begin->call, c); /* marks it */
    }
    call->login = bytes_equal(begin->path, bytes_str(LOGIN_PATH));
    for (uint32_t i = 0; i < begin->metadata_count; i++) {
        if (bytes_equal(begin->metadata[i].name, bytes_str("token"))) {
            call->token = parse_u64(begin->metadata[i].value);
        }
        if (bytes_equal(begin->metadata[i].name, bytes_str("synod-session"))) {
            call->session = parse_u64(begin->metadata[i].value);
        }
        call->dated |= bytes_equal(begin->metadata[i].name, bytes_str("synod-dated"));
        if (bytes_equal(begin->metadata[i].name, bytes_str("synod-sequence"))) {
            call->sequence = parse_u64(begin->metadata[i].value);
        }
    }
}

/* Returns the index of an open call, or -1 for a Status. */
static int index_of(const struct connection *c, uint32_t id)
{
    for (int i = (int) c->fake->calls_count - 1; i >= 0; i--) {
        if (c->fake->places[i].connection == c && c->fake->places[i].id == id) {
            return i;
        }
    }
    return -1;
}

static void on_message(void *ctx, struct grpc *g, uint32_t id, struct blob *message)
{
    const struct connection *c = ctx;
    const int i = index_of(c, id);
    if (i >= 0) {
        c->fake->calls[i].size = message->size;
    }
    if (grpc_call_user(g, id) == ctx) {
        ERR_IGNORE(grpc_send(g, id, message)); /* the client may be gone */
    }
}

static void on_end(void *ctx, struct grpc *g, uint32_t id, int status, struct bytes text,
                   bool refused)
{
    const struct connection *c = ctx;
    const int i = index_of(c, id);
    (void) g;
    (void) status;
    (void) text;
    (void) refused;
    if (i >= 0) {
        c->fake->calls[i].held = false;
        c->fake->places[i].connection = NULL;
    }
}

static void on_half_close(void *ctx, struct grpc *g, uint32_t id)
{
    struct connection *c = ctx;
    struct fake_etcd *f = c->fake;
    struct fake_answer answer = {.action = f->holds ? FAKE_SILENCE : FAKE_OK};
    if (grpc_call_user(g, id) == f) {
        if (!f->status_hangs) {
            answer_status(f, g, id);
        }
        return;
    }
    if (f->script_at < f->script_count) {
        answer = f->script[f->script_at++];
    }
    const uint32_t i = (uint32_t) index_of(c, id);
    ASSERT(i < f->calls_count);
    f->calls[i].held = true;
    fake_etcd_answer(f, i, answer);
}

void fake_etcd_answer(struct fake_etcd *f, uint32_t i, struct fake_answer answer)
{
    ASSERT(i < f->calls_count && f->calls[i].held);
    const struct Api__PutResponse empty = API__PUT_RESPONSE__INIT;
    struct connection *c = f->places[i].connection;
    struct grpc *g = c->grpc;
    const uint32_t id = f->places[i].id;
    f->calls[i].held = answer.action == FAKE_SILENCE;
    if (answer.action == FAKE_OK && f->calls[i].login) {
        answer_login(f, g, id);
        return;
    }
    switch (answer.action) {
    case FAKE_STATUS:
        ERR_IGNORE(grpc_finish(g, id, answer.status, answer.text)); /* the client may be gone */
        break;
    case FAKE_DROP:
        c->drop = true;
        connection_close(c);
        break;
    case FAKE_SILENCE:
        break;
    case FAKE_GOAWAY:
        reply(g, id, &empty.base);
        grpc_shutdown(g);
        break;
    default:
        reply(g, id, &empty.base);
    }
}

/* ---- Bytes ---- */

static void connection_flush(struct connection *c);

static void on_written(uv_write_t *write, int status)
{
    struct connection *c = write->data;
    if (status == 0) {
        grpc_sent(c->grpc, c->writing);
        c->writing = 0;
        connection_flush(c);
    }
}

static void connection_flush(struct connection *c)
{
    uv_buf_t b;
    if (c->drop || c->fake->frozen || c->writing > 0 || uv_is_closing(&c->socket.handle)) {
        return;
    }
    struct bytes out = grpc_output(c->grpc);
    if (out.size > 0) {
        b = uv_buf_init((char *) (uintptr_t) out.data, (unsigned) out.size);
        c->write.data = c;
        c->writing = out.size;
        if (uv_write(&c->write, &c->socket.stream, &b, 1, on_written) != 0) {
            connection_close(c);
        }
    } else if (grpc_finished(c->grpc)) {
        connection_close(c);
    }
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    struct connection *c = handle->data;
    (void) suggested;
    *ret_buf = uv_buf_init(c->buffer, sizeof c->buffer);
}

static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *read)
{
    struct connection *c = stream->data;
    if (size < 0 || (size > 0 && grpc_feed(c->grpc, bytes_of(read->base, (size_t) size)) != OK) ||
        c->drop) {
        connection_close(c);
    }
}

static void on_prepare(uv_prepare_t *prepare)
{
    struct fake_etcd *f = prepare->data;
    LIST_FOR_EACH(&f->connections, node) {
        connection_flush(list_entry(node, struct connection, node));
    }
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct fake_etcd *f = listener->data;
    struct connection *c = xcalloc(1, sizeof *c);
    const struct grpc_callbacks callbacks = {
        .on_begin = on_begin,
        .on_message = on_message,
        .on_half_close = on_half_close,
        .on_end = on_end,
        .ctx = c,
    };
    struct grpc_limits limits;

    ASSERT(status == 0);
    grpc_limits_init(&limits);
    int err = grpc_new_server(&callbacks, &limits, &c->grpc);
    ASSERT(err == OK);
    err = listener->type == UV_TCP ? uv_tcp_init(f->loop, &c->socket.tcp)
                                   : uv_pipe_init(f->loop, &c->socket.pipe, 0);
    ASSERT(err == 0);
    c->fake = f;
    c->drop = f->drops_unread;
    c->socket.handle.data = c;
    list_push_back(&f->connections, &c->node);
    f->handles++;
    f->accepted++;
    if (uv_accept(listener, &c->socket.stream) != 0 ||
        uv_read_start(&c->socket.stream, on_alloc, on_read) != 0) {
        connection_close(c);
    }
}

/* ---- For tests ---- */

void fake_etcd_drop_unread(struct fake_etcd *f)
{
    f->drops_unread = true;
}

void fake_etcd_hold(struct fake_etcd *f)
{
    f->holds = true;
}

void fake_etcd_freeze(struct fake_etcd *f, bool frozen)
{
    f->frozen = frozen;
}

void fake_etcd_date(struct fake_etcd *f, uint64_t date, bool is_old)
{
    f->date = date;
    f->date_is_old = is_old;
}

void fake_etcd_hang_status(struct fake_etcd *f)
{
    f->status_hangs = true;
}

/* Starts a server whose listener is bound. */
static void start(struct fake_etcd *f, uv_loop_t *loop, bool synod)
{
    f->loop = loop;
    f->synod = synod;
    f->handles = 2;
    list_init(&f->connections);
    int err = uv_prepare_init(loop, &f->prepare);
    ASSERT(err == 0);
    f->listener.handle.data = f;
    f->prepare.data = f;
    err = uv_listen(&f->listener.stream, BACKLOG, on_connection);
    ASSERT(err == 0);
    err = uv_prepare_start(&f->prepare, on_prepare);
    ASSERT(err == 0);
}

struct fake_etcd *fake_etcd_new(struct uv_loop_s *loop, bool synod)
{
    struct fake_etcd *f = xcalloc(1, sizeof *f);
    struct sockaddr_in address;
    int size = sizeof address;
    int err = uv_ip4_addr("127.0.0.1", 0, &address);
    ASSERT(err == 0);
    err = uv_tcp_init(loop, &f->listener.tcp);
    ASSERT(err == 0);
    err = uv_tcp_bind(&f->listener.tcp, (const struct sockaddr *) &address, 0);
    ASSERT(err == 0);
    start(f, loop, synod);
    err = uv_tcp_getsockname(&f->listener.tcp, (struct sockaddr *) &address, &size);
    ASSERT(err == 0);
    (void) snprintf(f->endpoint, sizeof f->endpoint, "127.0.0.1:%u",
                    ntohs(address.sin_port)); /* it fits */
    return f;
}

struct fake_etcd *fake_etcd_new_unix(struct uv_loop_s *loop, bool synod, const char *path)
{
    struct fake_etcd *f = xcalloc(1, sizeof *f);
    const int size = snprintf(f->endpoint, sizeof f->endpoint, "unix://%s", path);
    ASSERT(size < (int) sizeof f->endpoint);
    int err = uv_pipe_init(loop, &f->listener.pipe, 0);
    ASSERT(err == 0);
    err = uv_pipe_bind(&f->listener.pipe, path);
    ASSERT(err == 0);
    start(f, loop, synod);
    return f;
}

void fake_etcd_close(struct fake_etcd *f)
{
    LIST_FOR_EACH(&f->connections, node) {
        connection_close(list_entry(node, struct connection, node));
    }
    uv_close(&f->listener.handle, on_handle_closed);
    uv_close((uv_handle_t *) &f->prepare, on_handle_closed);
}

const char *fake_etcd_endpoint(const struct fake_etcd *f)
{
    return f->endpoint;
}

void fake_etcd_then(struct fake_etcd *f, struct fake_answer answer)
{
    ASSERT(f->script_count < SCRIPT_MAX);
    f->script[f->script_count++] = answer;
}

uint32_t fake_etcd_calls(const struct fake_etcd *f)
{
    return f->calls_count;
}

struct fake_call fake_etcd_call(const struct fake_etcd *f, uint32_t i)
{
    ASSERT(i < f->calls_count);
    return f->calls[i];
}

uint32_t fake_etcd_accepted(const struct fake_etcd *f)
{
    return f->accepted;
}

uint32_t fake_etcd_open(const struct fake_etcd *f)
{
    uint32_t count = 0;
    LIST_FOR_EACH(&f->connections, node) {
        count++;
    }
    return count;
}

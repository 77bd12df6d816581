/*
 * client_conn.c - see client_conn.h.
 *
 * A socket owns its gRPC state and lives from connect to its close callback; the connection points
 * to the one that takes new calls. So an old socket that finishes its calls after a GOAWAY, or is
 * closing, cannot be mixed up with the next.
 */
#include "tools/client/client_conn.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <uv.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/text/parse.h"
#include "base/text/text.h"
#include "base/text/url.h"
#include "tools/client/client_tls.h"
#include "net/port.h"
#include "net/resolver.h"
#include "net/tls/tls_channel.h"

enum { READ_SIZE = 64 * 1024, REASON_MAX = 256 };

enum conn_state { CONN_IDLE, CONN_RESOLVING, CONN_CONNECTING, CONN_UP };

struct conn_socket {
    union {
        uv_handle_t handle;
        uv_stream_t stream;
        uv_tcp_t tcp;
        uv_pipe_t pipe;
    };
    uv_connect_t connect;
    uv_write_t write;
    struct list_node node; /* in conn->sockets */
    struct client_conn *conn;
    struct grpc *grpc; /* NULL until connected */
    struct tls_channel *tls;
    struct buf plain; /* what `tls` has made of one read */
    size_t writing;   /* bytes of the write under way */
    bool held;        /* calls stay here until the server has said something */
    bool closing;
    char buffer[READ_SIZE];
};

struct client_conn {
    struct client_conn_options options;
    char *name; /* host:port as written, or the whole URL of a unix socket */
    char *host; /* for which the server's certificate must be */
    uint16_t port;
    struct url url;
    uint8_t state; /* enum conn_state */
    bool closing;
    bool rejected;
    uint32_t handles; /* that keep this alive: sockets, timer */
    uv_timer_t timer;
    struct resolver *resolver;
    struct addresses addresses;
    uint32_t tried;              /* of the addresses */
    struct conn_socket *current; /* being connected, or up */
    struct list sockets;
};

static void try_address(struct client_conn *c, enum client_failure failure, const char *reason);
static void on_resolved(void *ctx, const struct addresses *addresses);

/* ---- Names ---- */

static int parse_endpoint(struct client_conn *c, const char *endpoint, struct buf *error)
{
    const char *cause;
    if (url_parse(bytes_str(endpoint), &c->url, &cause) != OK) {
        return TEXT_FAIL(error, ERR_INVALID, "endpoint '%s': %s", endpoint, cause);
    }
    /* As in etcd's client, a socket that is named like HOST:PORT stands for that host. */
    const char *slash = strrchr(c->url.address, '/');
    struct bytes host = bytes_str("localhost");
    ERR_IGNORE(parse_address(bytes_str(slash == NULL ? c->url.address : slash + 1), &host, &c->port,
                             &cause));
    c->name = xstrdup(c->url.is_path ? endpoint : c->url.address);
    c->host = xcalloc(1, host.size + 1);
    memcpy(c->host, host.data, host.size);
    return OK;
}

/* ---- Life and death ---- */

static void conn_free(struct client_conn *c)
{
    free(c->name);
    free(c->host);
    free(c);
}

/* A handle is gone; with the last one of a closing connection, so is it. */
static void handle_gone(struct client_conn *c)
{
    void (*on_closed)(void *ctx) = c->options.on_closed;
    void *ctx = c->options.ctx;
    ASSERT(c->handles > 0);
    c->handles--;
    if (c->closing && c->handles == 0) {
        conn_free(c);
        on_closed(ctx);
    }
}

static void on_timer_closed(uv_handle_t *handle)
{
    handle_gone(handle->data);
}

static void on_socket_closed(uv_handle_t *handle)
{
    struct conn_socket *s = handle->data;
    struct client_conn *c = s->conn;
    c->options.on_event(c->options.ctx);
    list_remove(&s->node);
    grpc_free(s->grpc); /* ends its calls */
    tls_channel_free(s->tls);
    buf_release(&s->plain);
    free(s);
    handle_gone(c);
}

static void socket_close(struct conn_socket *s)
{
    if (s->closing) {
        return;
    }
    s->closing = true;
    if (s->conn->current == s) {
        s->conn->current = NULL;
    }
    uv_close(&s->handle, on_socket_closed);
}

int client_conn_new(const struct client_conn_options *options, struct client_conn **ret_conn,
                    struct buf *error)
{
    struct client_conn *c = xcalloc(1, sizeof *c);
    c->options = *options;
    list_init(&c->sockets);
    int err = parse_endpoint(c, options->endpoint, error);
    if (err != OK) {
        conn_free(c);
        return err;
    }
    c->options.endpoint = c->name;
    ERR_IGNORE(uv_timer_init(options->loop, &c->timer)); /* cannot fail */
    c->timer.data = c;
    c->handles = 1;
    c->resolver = resolver_new(options->loop, &(struct resolver_options){.host = c->host,
                                                                         .port = c->port,
                                                                         .on_done = on_resolved,
                                                                         .ctx = c});
    *ret_conn = c;
    return OK;
}

void client_conn_close(struct client_conn *c)
{
    if (c->closing) {
        return;
    }
    c->closing = true;
    LIST_FOR_EACH(&c->sockets, node) {
        socket_close(list_entry(node, struct conn_socket, node));
    }
    resolver_close(c->resolver);
    uv_close((uv_handle_t *) &c->timer, on_timer_closed);
}

/* The attempt or the connection ended. */
static void go_down(struct client_conn *c, enum client_failure failure, const char *format,
                    const char *detail)
{
    char reason[REASON_MAX];
    bool was_up = c->state == CONN_UP && !c->rejected;
    if (c->closing || c->state == CONN_IDLE) {
        return;
    }
    (void) snprintf(reason, sizeof reason, format, detail); /* a longer text is cut */
    ERR_IGNORE(uv_timer_stop(&c->timer));
    if (c->current != NULL) {
        socket_close(c->current);
    }
    c->state = CONN_IDLE;
    c->options.on_event(c->options.ctx);
    c->options.on_down(c->options.ctx, was_up, failure, reason);
}

/* ---- Bytes ---- */

static void socket_flush(struct conn_socket *s);

/* The socket broke: the connection is down if it was its current one. */
static void socket_broke(struct conn_socket *s, enum client_failure failure, const char *format,
                         const char *detail)
{
    struct client_conn *c = s->conn;
    if (c->current == s) {
        go_down(c, failure, format, detail);
    } else {
        socket_close(s);
    }
}

static enum client_failure failure_of(int uv_status)
{
    return uv_status == UV_ETIMEDOUT ? CLIENT_FAILURE_TIMEOUT : CLIENT_FAILURE_OTHER;
}

static void socket_lost(struct conn_socket *s, int uv_status)
{
    socket_broke(s, failure_of(uv_status), "connection lost: %s", uv_strerror(uv_status));
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    struct conn_socket *s = handle->data;
    (void) suggested;
    *ret_buf = uv_buf_init(s->buffer, sizeof s->buffer);
}

/* Turns what was read into what the server says. False: the socket broke. */
static bool socket_open_bytes(struct conn_socket *s, struct bytes *in)
{
    const char *reason = NULL;
    if (s->tls != NULL) {
        buf_clear(&s->plain);
        if (tls_channel_feed(s->tls, *in, &s->plain) == ERR_MALFORMED) {
            reason = tls_channel_reason(s->tls);
            socket_flush(s); /* the alert, for the server's log */
        }
        *in = buf_bytes(&s->plain);
    } else if (s->held && memmem(in->data, in->size, TLS_ONLY, strlen(TLS_ONLY)) != NULL) {
        reason = "it speaks TLS; use https:// and --cacert";
    }
    if (reason != NULL) {
        s->conn->rejected = s->held;
        socket_broke(s, CLIENT_FAILURE_TLS, "%s", reason);
    }
    return reason == NULL;
}

static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *read)
{
    struct conn_socket *s = stream->data;
    if (s->closing || size == 0) {
        return;
    }
    if (size == UV_EOF) {
        socket_broke(s, CLIENT_FAILURE_OTHER, "the server closed the connection%s",
                     s->held ? " immediately, as a node's peer port does" : "");
        return;
    }
    if (size < 0) {
        socket_lost(s, (int) size);
        return;
    }
    struct bytes in = bytes_of(read->base, (size_t) size);
    if (!socket_open_bytes(s, &in)) {
        return;
    }
    const bool greets = s->held && in.size > 0;
    if (in.size > 0) {
        s->held = false;
        s->conn->rejected = false;
    }
    s->conn->options.on_event(s->conn->options.ctx);
    int err = grpc_feed(s->grpc, in);
    if (err != OK) {
        socket_flush(s); /* what the server should hear about it */
        socket_broke(s, CLIENT_FAILURE_NOT_GRPC, "%s",
                     "the server there does not speak gRPC (HTTP/2)");
    } else if (greets) {
        s->conn->options.on_greeted(s->conn->options.ctx);
    }
}

static void on_written(uv_write_t *write, int status)
{
    struct conn_socket *s = write->data;
    size_t size = s->writing;
    s->writing = 0;
    if (s->closing) {
        return;
    }
    if (status < 0) {
        socket_lost(s, status);
        return;
    }
    if (s->tls == NULL) {
        grpc_sent(s->grpc, size);
    }
    s->conn->options.on_event(s->conn->options.ctx);
    socket_flush(s);
}

/* The channel has a copy of what it encrypts, so to gRPC that is sent. */
static struct bytes socket_output(struct conn_socket *s)
{
    struct bytes plain = s->held ? bytes_of(NULL, 0) : grpc_output(s->grpc);
    if (s->tls == NULL) {
        return plain;
    }
    struct bytes out = tls_channel_output(s->tls, plain);
    if (plain.size > 0) {
        grpc_sent(s->grpc, plain.size);
    }
    return out;
}

/* Writes at once what the socket takes, and leaves the rest to libuv. */
static void socket_flush(struct conn_socket *s)
{
    while (!s->closing && s->grpc != NULL && s->writing == 0) {
        struct bytes out = socket_output(s);
        uv_buf_t b = uv_buf_init((char *) (uintptr_t) out.data, (unsigned) out.size);
        if (out.size == 0) {
            return;
        }
        int n = uv_try_write(&s->stream, &b, 1);
        if (n > 0 && s->tls == NULL) {
            grpc_sent(s->grpc, (size_t) n);
            continue;
        }
        b = n > 0 ? uv_buf_init(b.base + n, (unsigned) out.size - (unsigned) n) : b;
        if (b.len == 0) {
            continue;
        }
        s->write.data = s;
        n = uv_write(&s->write, &s->stream, &b, 1, on_written);
        if (n < 0) {
            socket_lost(s, n);
            return;
        }
        s->writing = out.size;
    }
}

void client_conn_flush(struct client_conn *c)
{
    /* A socket that breaks meanwhile stays in the list until its close callback. */
    LIST_FOR_EACH(&c->sockets, node) {
        struct conn_socket *s = list_entry(node, struct conn_socket, node);
        socket_flush(s);
        if (!s->closing && s->grpc != NULL && grpc_finished(s->grpc)) {
            socket_broke(s, CLIENT_FAILURE_NOT_GRPC, "%s",
                         "the server ended the connection, or does not speak gRPC");
        } else if (s != c->current && s->grpc != NULL && s->writing == 0 &&
                   grpc_calls(s->grpc) == 0) {
            socket_close(s); /* sent away, and its calls have ended */
        }
    }
}

struct grpc *client_conn_grpc(const struct client_conn *c)
{
    return c->state == CONN_UP && c->current != NULL ? c->current->grpc : NULL;
}

bool client_conn_greeted(const struct client_conn *c)
{
    return client_conn_grpc(c) != NULL && !c->current->held;
}

size_t client_conn_backlog(const struct client_conn *c, const struct grpc *g)
{
    size_t size = grpc_queued(g);
    LIST_FOR_EACH(&c->sockets, node) {
        const struct conn_socket *s = list_entry(node, struct conn_socket, node);
        uv_os_fd_t fd;
        int in_kernel = 0;
        if (s->grpc == g && uv_fileno(&s->handle, &fd) == 0 &&
            ioctl(fd, TIOCOUTQ, &in_kernel) == 0) {
            size -= s->tls == NULL ? s->writing : 0; /* gRPC still counts the whole write. */
            size += uv_stream_get_write_queue_size(&s->stream) + (size_t) in_kernel;
        }
    }
    return size;
}

bool client_conn_rejected(const struct client_conn *c)
{
    return c->rejected;
}

const char *client_conn_name(const struct client_conn *c)
{
    return c->name;
}

/* ---- Connecting ---- */

/* The server goes away: calls on this socket end there, new ones want a new socket. */
static void on_goaway(void *ctx, struct grpc *g)
{
    struct client_conn *c = ctx;
    if (c->current != NULL && c->current->grpc == g && c->state == CONN_UP) {
        c->current = NULL;
        c->state = CONN_IDLE;
    }
}

static void relay_message(void *ctx, struct grpc *g, uint32_t call, struct blob *message)
{
    const struct client_conn *c = ctx;
    c->options.grpc.on_message(c->options.grpc.ctx, g, call, message);
}

static void relay_end(void *ctx, struct grpc *g, uint32_t call, int status, struct bytes text,
                      bool refused)
{
    const struct client_conn *c = ctx;
    c->options.grpc.on_end(c->options.grpc.ctx, g, call, status, text, refused);
}

static void connected(struct conn_socket *s)
{
    struct client_conn *c = s->conn;
    const struct grpc_callbacks callbacks = {
        .on_message = relay_message,
        .on_end = relay_end,
        .on_goaway = on_goaway,
        .ctx = c,
    };
    int err = grpc_new_client(&callbacks, &c->options.limits, c->url.is_path ? c->host : c->name,
                              &s->grpc);

    if (err != OK) {
        go_down(c, CLIENT_FAILURE_OTHER, "%s", err_text(err));
        return;
    }
    if (!c->url.is_path) {
        ERR_IGNORE(uv_tcp_nodelay(&s->tcp, 1)); /* only slower without */
    }
    err = uv_read_start(&s->stream, on_alloc, on_read);
    if (err < 0) {
        go_down(c, CLIENT_FAILURE_OTHER, "cannot read: %s", uv_strerror(err));
        return;
    }
    if (c->options.tls != NULL) {
        s->tls = tls_channel_new(client_tls_refresh(c->options.tls), c->host);
        buf_init(&s->plain, SIZE_MAX);
    }
    /* Only the preface leaves. So far just the kernel has accepted the connection: a server that
     * stops now resets it, and nobody could tell what became of a write. */
    socket_flush(s);
    if (s->closing) {
        return;
    }
    s->held = true;
    ERR_IGNORE(uv_timer_stop(&c->timer));
    c->state = CONN_UP;
    c->options.on_event(c->options.ctx);
    c->options.on_up(c->options.ctx);
}

static void on_connect(uv_connect_t *connect, int status)
{
    struct conn_socket *s = connect->data;
    struct client_conn *c = s->conn;
    if (s->closing) {
        return;
    }
    ASSERT(c->current == s && c->state == CONN_CONNECTING);
    if (status == 0) {
        connected(s);
        return;
    }
    socket_close(s);
    try_address(c, failure_of(status), uv_strerror(status));
}

static void on_timeout(uv_timer_t *timer)
{
    struct client_conn *c = timer->data;
    if (c->state == CONN_RESOLVING) {
        /* The state stays, so that no second lookup begins; a late answer still counts. */
        ERR_IGNORE(uv_timer_start(timer, on_timeout, c->options.connect_ms, 0));
        c->options.on_event(c->options.ctx);
        c->options.on_down(c->options.ctx, false, CLIENT_FAILURE_TIMEOUT,
                           "name resolution takes too long");
        return;
    }
    socket_close(c->current);
    try_address(c, CLIENT_FAILURE_TIMEOUT, "connecting timed out");
}

/* The new socket becomes the current one. This makes no system call. */
static struct conn_socket *socket_new(struct client_conn *c)
{
    struct conn_socket *s = xcalloc(1, sizeof *s);
    ERR_IGNORE(c->url.is_path ? uv_pipe_init(c->options.loop, &s->pipe, 0)
                              : uv_tcp_init(c->options.loop, &s->tcp));
    s->conn = c;
    s->handle.data = s;
    s->connect.data = s;
    list_push_back(&c->sockets, &s->node);
    c->handles++;
    c->current = s;
    return s;
}

/* Tries the addresses that are left; `reason` is why the one before did not do. */
static void try_address(struct client_conn *c, enum client_failure failure, const char *reason)
{
    while (c->tried < c->addresses.count) {
        const struct sockaddr *address = (const struct sockaddr *) &c->addresses.at[c->tried++];
        struct conn_socket *s = socket_new(c);
        int rv = port_connect(&s->connect, &s->tcp, address, on_connect);
        if (rv == 0) {
            ERR_IGNORE(uv_timer_start(&c->timer, on_timeout, c->options.connect_ms, 0));
            return;
        }
        socket_close(s);
        failure = failure_of(rv);
        reason = uv_strerror(rv);
    }
    go_down(c, failure, "%s", reason);
}

static void on_resolved(void *ctx, const struct addresses *addresses)
{
    struct client_conn *c = ctx;
    c->addresses = *addresses;
    c->tried = 0;
    c->state = CONN_CONNECTING;
    try_address(c, addresses->timed_out ? CLIENT_FAILURE_TIMEOUT : CLIENT_FAILURE_OTHER,
                addresses->why);
}

void client_conn_connect(struct client_conn *c)
{
    if (c->closing || c->state != CONN_IDLE) {
        return;
    }
    c->state = c->url.is_path ? CONN_CONNECTING : CONN_RESOLVING;
    uv_update_time(c->options.loop); /* it stood still while the caller read files or waited */
    ERR_IGNORE(uv_timer_start(&c->timer, on_timeout, c->options.connect_ms, 0)); /* not closing */
    if (c->url.is_path) {
        struct conn_socket *s = socket_new(c);
        uv_pipe_connect(&s->connect, &s->pipe, c->url.address, on_connect);
    } else {
        resolver_ask(c->resolver);
    }
}

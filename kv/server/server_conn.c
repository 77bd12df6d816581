/*
 * server_conn.c - the sockets of clients: bytes between libuv and the API, one write per loop turn
 * and connection; and who has to go when there are too many, or they cost too much.
 */
#include <netinet/tcp.h>
#include <stdlib.h>
#include <uv.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/server/server_internal.h"

enum {
    READ_BUFFER_SIZE = 64 * 1024,
    LISTEN_BACKLOG = 1024,
    TURN_CONNECTIONS = 64, /* accepted in a turn of the loop; each costs 10 to 20 us */
    KEEPALIVE_S = 30,      /* of silence before a probe, and between probes */
    KEEPALIVE_PROBES = 3,
};

struct server_clients {
    struct server *server;
    uv_tcp_t listener;
    bool listening;
    uint32_t taken; /* connections in this turn */
    bool more;      /* libuv holds one back until the next turn */
    uint8_t
        read_buffer[READ_BUFFER_SIZE]; /* one for all: bytes are consumed in the read callback */
};

struct client {
    struct api_connection api;
    struct server_clients *clients;
    uv_tcp_t tcp;
    uv_write_t write;
    uv_shutdown_t shutdown;
    size_t writing; /* bytes of the output that `write` has to bring away; 0: none under way */
    bool paused;    /* the last read has filled the buffer */
    bool full;      /* reading has stopped until the API has room */
    bool ended;     /* the client has closed its side */
    bool lingering; /* all is written; the client has yet to close */
    bool closing;
};

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

static void client_close(struct client *c)
{
    if (c->closing) {
        return;
    }
    c->closing = true;
    c->clients->server->clients_count--;
    api_connection_release(&c->api);
    uv_close((uv_handle_t *) &c->tcp, on_closed);
}

/* All is written. A closed socket would answer the client's next frame with a reset, which destroys
 * answers that are still on their way. So a node that stops lets the client close first. */
static void client_finish(struct client *c)
{
    if (c->lingering) {
        return;
    }
    c->lingering = true;
    if (c->clients->listening || c->ended ||
        uv_shutdown(&c->shutdown, (uv_stream_t *) &c->tcp, NULL) != 0) {
        client_close(c);
    }
}

static void client_flush(struct client *c);
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf);
static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf);

static void on_written(uv_write_t *request, int status)
{
    struct client *c = request->data;
    if (c->closing) {
        return; /* freed by on_closed */
    }
    if (status < 0) {
        client_close(c);
        return;
    }
    api_connection_sent(&c->api, c->writing);
    c->writing = 0;
    api_clock(c->clients->server->api, server_now_us());
    client_flush(c);
}

/* Writes what is ready. What the socket does not take stays where it is and goes when it is
 * writable; until then nothing more is asked for. So is it with a second output: libuv says in the
 * next turn that it is gone, else a client that has sent thousands of requests ahead, and reads
 * fast, would hold up the loop until all are answered. */
static void client_flush(struct client *c)
{
    bool second = false;
    if (api_connection_broken(&c->api)) {
        client_close(c);
        return;
    }
    while (c->writing == 0) {
        struct bytes out = api_connection_output(&c->api);
        uv_buf_t buf = uv_buf_init((char *) (uintptr_t) out.data, (unsigned) out.size);
        int n = 0;
        if (c->full && !api_connection_full(&c->api)) {
            c->full = false;
            ERR_IGNORE(uv_read_start((uv_stream_t *) &c->tcp, on_alloc, on_read)); /* it is open */
        }
        if (out.size == 0) {
            if (api_connection_finished(&c->api)) {
                client_finish(c);
            }
            return;
        }
        if (!second) {
            n = uv_try_write((uv_stream_t *) &c->tcp, &buf, 1);
        }
        second = true;
        if (n < 0 && n != UV_EAGAIN) {
            client_close(c);
            return;
        }
        n = n < 0 ? 0 : n;
        if ((size_t) n == out.size) {
            api_connection_sent(&c->api, out.size);
            continue;
        }
        buf.base += n;
        buf.len -= (size_t) n;
        c->write.data = c;
        c->writing = out.size;
        if (uv_write(&c->write, (uv_stream_t *) &c->tcp, &buf, 1, on_written) != 0) {
            client_close(c);
        }
    }
}

void server_clients_bound(struct server *s)
{
    struct api_connection *c;
    while ((c = api_greediest(s->api)) != NULL) {
        if (s->clients_greedy++ == 0) {
            DIAG_WARN("half-sent requests and unread answers of all clients exceed "
                      "limits.clients_bytes_max (%zu bytes): this node disconnects the client with "
                      "most of them, now and whenever it happens again",
                      s->options->api.bytes_max);
        }
        client_close(container_of(c, struct client, api));
    }
}

/* One read a turn. After a full one libuv would read on, 32 times, and the small frames of HTTP/2
 * that are in so much take a second. Without a buffer it calls on_read and goes on in the next
 * turn. */
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf)
{
    struct client *c = handle->data;
    (void) suggested;
    *ret_buf = uv_buf_init((char *) c->clients->read_buffer, c->paused ? 0 : READ_BUFFER_SIZE);
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct client *c = stream->data;
    c->paused = n == READ_BUFFER_SIZE;
    if (n == 0 || n == UV_ENOBUFS) {
        return;
    }
    api_clock(c->clients->server->api, server_now_us());
    if (n < 0) {
        c->ended = n == UV_EOF && !c->lingering && api_connection_feed_end(&c->api);
        if (!c->ended) {
            client_close(c);
        }
        return;
    }
    int err = c->lingering ? OK : api_connection_feed(&c->api, bytes_of(buf->base, (size_t) n));
    c->full = err == OK && api_connection_full(&c->api);
    if (err != OK || c->full) {
        ERR_IGNORE(uv_read_stop(stream));
    }
    server_clients_bound(c->clients->server);
}

/* Closes after a GOAWAY that tells which calls were seen: the client may send the others again. */
static void client_dismiss(struct client *c)
{
    api_connection_goodbye(&c->api);
    client_flush(c);
    client_close(c);
}

/* Makes room for one more connection; false when every one has a call under way. */
static bool make_room(struct server *s)
{
    struct api_connection *idle = api_longest_idle(s->api);
    if ((idle == NULL ? s->clients_refused : s->clients_idle) == 0) {
        DIAG_WARN("%u clients are connected: %s; raise %s", s->clients_count,
                  idle == NULL ? "all have open requests, so this node refuses new ones"
                               : "for each new one this node disconnects the longest idle one",
                  s->clients_count >= s->options->connections_max
                      ? "limits.connections_max"
                      : "the limit of open files (ulimit -n)");
    }
    if (idle == NULL) {
        s->clients_refused++;
        return false;
    }
    s->clients_idle++;
    client_dismiss(container_of(idle, struct client, api));
    return true;
}

/* Else the streams of a client whose machine is gone would stay for ever. A client that merely does
 * not read still answers the probes. Without them the connection works too, so errors pass. */
static void keep_alive(uv_tcp_t *tcp)
{
    const int interval = KEEPALIVE_S;
    const int probes = KEEPALIVE_PROBES;
    uv_os_fd_t fd;
    if (uv_tcp_keepalive(tcp, 1, KEEPALIVE_S) == 0 && uv_fileno((uv_handle_t *) tcp, &fd) == 0) {
        ERR_IGNORE(setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof interval));
        ERR_IGNORE(setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes));
    }
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct server_clients *clients = listener->data;
    struct server *s = clients->server;
    struct client *c;
    if (status < 0) {
        DIAG_WARN("cannot accept a client: %s", uv_strerror(status));
        return;
    }
    clients->more = clients->taken == TURN_CONNECTIONS;
    if (clients->more) {
        return; /* else libuv would go on for as long as new ones come */
    }
    clients->taken++;
    c = xcalloc(1, sizeof *c);
    c->clients = clients;
    c->tcp.data = c;
    ERR_IGNORE(uv_tcp_init(s->loop, &c->tcp)); /* makes no system call */
    if (uv_accept(listener, (uv_stream_t *) &c->tcp) != 0 ||
        (s->clients_count >= s->clients_max && !make_room(s)) ||
        uv_read_start((uv_stream_t *) &c->tcp, on_alloc, on_read) != 0) {
        c->closing = true;
        uv_close((uv_handle_t *) &c->tcp, on_closed);
        return;
    }
    ERR_IGNORE(uv_tcp_nodelay(&c->tcp, 1)); /* slower without, not wrong */
    keep_alive(&c->tcp);
    api_connection_init(s->api, &c->api);
    s->clients_count++;
}

static int bind_listener(struct server *s, struct server_clients *clients, struct buf *error)
{
    const char *host = s->client_place.host.text;
    uint16_t port = s->client_place.port;
    struct sockaddr_storage address;
    int rc = address_parse(host, port, &address) == OK
                 ? uv_tcp_bind(&clients->listener, (const struct sockaddr *) &address, 0)
                 : UV_EINVAL;
    if (rc == 0) {
        rc = uv_listen((uv_stream_t *) &clients->listener, LISTEN_BACKLOG, on_connection);
    }
    if (rc == UV_EADDRINUSE) {
        ERR_IGNORE(buf_printf(error,
                              "client address %s is in use: another node or etcd runs there; "
                              "end it or choose another port",
                              address_text(host, port).text));
        return ERR_ADDRESS_IN_USE;
    }
    if (rc != 0) {
        ERR_IGNORE(buf_printf(error, "client address %s: %s", address_text(host, port).text,
                              uv_strerror(rc)));
        return ERR_IO;
    }
    return OK;
}

int server_clients_start(struct server *s, struct buf *error)
{
    struct server_clients *clients = xcalloc(1, sizeof *clients);
    clients->server = s;
    ERR_IGNORE(uv_tcp_init(s->loop, &clients->listener)); /* makes no system call */
    clients->listener.data = clients;
    clients->listening = true;
    s->clients = clients;
    return bind_listener(s, clients, error);
}

void server_clients_flush(struct server *s)
{
    struct api_connection *c;
    while ((c = api_next_dirty(s->api)) != NULL) {
        client_flush(container_of(c, struct client, api));
    }
    s->clients->taken = 0;
    if (s->clients->more && s->clients->listening) {
        on_connection((uv_stream_t *) &s->clients->listener, 0);
    }
}

static void stop_listening(struct server_clients *clients)
{
    if (clients->listening) {
        clients->listening = false;
        uv_close((uv_handle_t *) &clients->listener, NULL);
    }
}

void server_clients_shutdown(struct server *s)
{
    stop_listening(s->clients);
    api_shutdown(s->api);
}

void server_clients_dismiss(struct server *s)
{
    struct api_connection *c;
    while ((c = api_first_connection(s->api)) != NULL) {
        client_dismiss(container_of(c, struct client, api));
    }
}

void server_clients_close(struct server *s)
{
    struct api_connection *c;
    if (s->clients == NULL) {
        return;
    }
    stop_listening(s->clients);
    while ((c = api_first_connection(s->api)) != NULL) {
        client_close(container_of(c, struct client, api));
    }
}

bool server_clients_gone(const struct server *s)
{
    return s->clients_count == 0;
}

void server_clients_free(struct server *s)
{
    free(s->clients);
    s->clients = NULL;
}

/*
 * client_port.c - see client_port.h.
 *
 * At a port with TLS, a connection is a stranger until its handshake has succeeded. Strangers are
 * limited in number, by address, in time, and in their share of each turn. One that is refused
 * stays until it closes, because a reset would destroy the alert that tells it why.
 *
 * After a reload of the TLS files, the certificates of all other connections are checked again.
 * That also has a share of each turn, because thousands of checks would hold up the heartbeats.
 */
#include "kv/server/client_port.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/hash/hash.h"
#include "base/hash/secret.h"
#include "base/mem.h"
#include "kv/replica/replica_backlog.h"
#include "kv/server/access/owner_check.h"
#include "net/listener.h"

enum {
    READ_BUFFER_SIZE = 64 * 1024,
    LISTEN_BACKLOG = 1024,
    TURN_CONNECTIONS = 64, /* accepted in a turn of the loop; each costs 10 to 20 us */
    KEEPALIVE_S = 30,      /* of silence before a probe, and between probes */
    KEEPALIVE_PROBES = 3,
    TURN_HANDSHAKES_US = 2000, /* then the other strangers wait for the next turn */
    /* So long no newer one displaces it. With much less, a crowd of busy clients that connect at
       once would only displace each other. */
    STRANGER_SAFE_MS = 2000,
    STRANGERS_TICK_MS = 50,
};

#define RAISE "; raise limits.handshakes_max, unless this is an attack"

union client_socket {
    uv_handle_t handle;
    uv_stream_t stream;
    uv_tcp_t tcp;
    uv_pipe_t pipe;
};

struct client_listener {
    union client_socket socket;
    struct client_sockets *clients;
    const struct client_address *address;
    struct owner_check owner;
    uint32_t taken; /* connections in this turn */
    bool more;      /* a connection waits for the next turn */
};

/* Listeners whose connections share their places. */
struct client_sockets {
    struct client_port *port;
    struct client_listener listeners[URLS_MAX];
    uint32_t listeners_count;
    bool listening;
    bool probes_only;
    bool loopback;         /* other machines reach none of the listeners */
    uint32_t probes_count; /* of connections, if probes_only; otherwise the port counts them */
    struct list strangers; /* the oldest first */
    uint32_t strangers_count;
    struct list secured;   /* those past their handshake; the one checked longest ago first */
    uint64_t flood;        /* the address that crowds them, and whose handshakes fail; 0: none */
    uint64_t strangers_us; /* spent on them in this turn */
    uv_timer_t timer;      /* runs while there are any */
    struct buf plain;      /* what TLS makes of the read buffer */
    uint8_t read_buffer[READ_BUFFER_SIZE]; /* one for all: on_read consumes its bytes */
};

struct client {
    struct api_connection api;
    struct client_sockets *clients;
    union client_socket socket;
    uv_write_t write;
    uv_shutdown_t shutdown;
    struct tls_channel *tls;   /* NULL: plain text */
    struct list_node stranger; /* linked while it is one */
    struct list_node secured;  /* linked after its handshake */
    uint64_t reloads;          /* of the TLS files, when its certificate was last checked */
    uint64_t accepted_ms;
    struct sockaddr_in6 address; /* or one of IPv4; all zero at a unix socket */
    size_t output;               /* bytes of the API's output that `write` has to bring away */
    bool writing;
    bool heard;     /* a byte has come */
    bool refused;   /* its TLS has failed */
    bool paused;    /* the last read has filled the buffer */
    bool full;      /* reading has stopped until the API has room */
    bool ended;     /* the client has closed its side */
    bool lingering; /* all is written; the client has yet to close */
    bool closing;
};

static void on_closed(uv_handle_t *handle)
{
    struct client *c = handle->data;
    tls_channel_free(c->tls);
    free(c);
}

static uint32_t *count_of(struct client_sockets *clients)
{
    return clients->probes_only ? &clients->probes_count : &clients->port->count;
}

static void stranger_leave(struct client *c)
{
    if (list_node_linked(&c->stranger)) {
        list_remove(&c->stranger);
        c->clients->strangers_count--;
    }
}

/* Counts and logs, once for each connection; what its channel knows goes before `reason`. A probe
 * that only connects is no failure. */
static void client_blame(struct client *c, const char *reason)
{
    char host[NI_MAXHOST] = "without an IP address";
    if (c->tls != NULL && tls_channel_reason(c->tls)[0] != '\0') {
        reason = tls_channel_reason(c->tls);
    }
    if (c->heard && !c->refused) {
        ERR_IGNORE(getnameinfo((struct sockaddr *) &c->address, sizeof c->address, host,
                               sizeof host, NULL, 0, NI_NUMERICHOST));
        server_tls_failed(c->clients->port->tls, host, reason);
    }
    c->refused = c->tls != NULL;
}

/* Whether this address has three quarters of the places of strangers. */
static bool address_crowds(struct client_sockets *clients, uint64_t address)
{
    uint32_t max = clients->port->context->options->handshakes_max;
    uint32_t own = 0;
    LIST_FOR_EACH(&clients->strangers, node) {
        own += list_entry(node, struct client, stranger)->api.address == address;
    }
    return own >= max - max / 4;
}

static void client_close(struct client *c)
{
    if (c->closing) {
        return;
    }
    if (list_node_linked(&c->stranger) && address_crowds(c->clients, c->api.address)) {
        c->clients->flood = c->api.address;
    }
    c->closing = true;
    ASSERT(*count_of(c->clients) > 0);
    (*count_of(c->clients))--;
    stranger_leave(c);
    if (list_node_linked(&c->secured)) {
        list_remove(&c->secured);
    }
    api_connection_release(&c->api);
    uv_close(&c->socket.handle, on_closed);
}

/* All is written. A closed socket would answer the client's next frame with a reset, which destroys
 * answers that are still on their way. So a node that stops lets the client close first. */
static void client_finish(struct client *c)
{
    if (c->lingering) {
        return;
    }
    c->lingering = true;
    bool told = c->refused && list_node_linked(&c->stranger);
    if ((c->clients->listening && !told) || c->ended ||
        uv_shutdown(&c->shutdown, &c->socket.stream, NULL) != 0) {
        client_close(c);
    }
}

static void client_flush(struct client *c);
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buf);
static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf);

static void client_sent(struct client *c)
{
    if (c->output > 0) { /* else it was only TLS that spoke */
        api_connection_sent(&c->api, c->output);
    }
}

/* The next bytes for the socket. The API counts its output until the encrypted copy is gone. */
static struct bytes client_output(struct client *c)
{
    struct bytes out = c->refused ? bytes_of(NULL, 0) : api_connection_output(&c->api);
    c->output = out.size;
    if (c->tls == NULL) {
        return out;
    }
    if (out.size == 0 && api_connection_finished(&c->api)) {
        tls_channel_end(c->tls);
    }
    return tls_channel_output(c->tls, out);
}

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
    client_sent(c);
    c->writing = false;
    api_clock(c->clients->port->api, server_now_us());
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
    while (!c->writing) {
        struct bytes out = client_output(c);
        uv_buf_t buf = uv_buf_init((char *) (uintptr_t) out.data, (unsigned) out.size);
        int n = 0;
        if (c->full && !api_connection_full(&c->api)) {
            c->full = false;
            ERR_IGNORE(uv_read_start(&c->socket.stream, on_alloc, on_read)); /* it is open */
        }
        if (out.size == 0) {
            if (c->refused || api_connection_finished(&c->api)) {
                client_finish(c);
            }
            return;
        }
        if (!second) {
            n = uv_try_write(&c->socket.stream, &buf, 1);
        }
        second = true;
        if (n < 0 && n != UV_EAGAIN) {
            client_close(c);
            return;
        }
        n = n < 0 ? 0 : n;
        if ((size_t) n == out.size) {
            client_sent(c);
            continue;
        }
        buf.base += n;
        buf.len -= (size_t) n;
        c->write.data = c;
        c->writing = true;
        if (uv_write(&c->write, &c->socket.stream, &buf, 1, on_written) != 0) {
            client_close(c);
        }
    }
}

void client_port_bound(struct client_port *port)
{
    struct api_connection *c;
    while ((c = api_greediest(port->api)) != NULL) {
        if (port->greedy++ == 0) {
            DIAG_WARN("partial requests and unread responses of all clients exceed "
                      "limits.clients_bytes_max (%zu bytes) or their share of it: this node "
                      "disconnects the client that holds the most or has stopped reading, now and "
                      "whenever it happens again",
                      (size_t) u64_min(port->context->options->api.bytes_max,
                                       replica_clients_bytes_max(port->context->replica)));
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
    bool wait = c->paused ||
                (c->clients->strangers_us >= TURN_HANDSHAKES_US && list_node_linked(&c->stranger));
    const size_t size = wait ? 0 : api_connection_read_size(&c->api, READ_BUFFER_SIZE);
    *ret_buf = uv_buf_init((char *) c->clients->read_buffer, (unsigned) size);
}

/* Checks the certificate again if the TLS files have changed, and puts the client last among the
 * secured ones. Returns false if the client has lost its access. */
static bool client_recheck(struct client *c)
{
    struct server_tls *tls = c->clients->port->tls;
    const uint64_t reloads = server_tls_reloads(tls);
    if (reloads != c->reloads && server_tls_client_withdrawn(tls, c->tls)) {
        client_blame(c, "its certificate is now revoked or no longer trusted");
        return false;
    }
    c->reloads = reloads;
    list_push_back(&c->clients->secured, &c->secured);
    return true;
}

/* Turns *in into what the client says. False: that is its last word. */
static bool client_decrypt(struct client *c, struct bytes *in)
{
    struct client_sockets *clients = c->clients;
    bool stranger = list_node_linked(&c->stranger);
    uint64_t began_us = stranger ? server_now_us() : 0;
    buf_clear(&clients->plain);
    int err = tls_channel_feed(c->tls, *in, &clients->plain);
    if (err == ERR_MALFORMED) {
        client_blame(c, "its TLS failed");
        buf_clear(&clients->plain);
    } else if (stranger && tls_channel_secured(c->tls)) {
        stranger_leave(c);
        if (clients->port->context->options->cert_users) {
            api_connection_certify(&c->api, tls_channel_name(c->tls));
        }
        c->api.maybe_browser = tls_channel_offers_http1(c->tls);
        if (!client_recheck(c)) { /* The files have changed during its handshake. */
            buf_clear(&clients->plain);
            err = ERR_EOF;
        }
    }
    clients->strangers_us += stranger ? server_now_us() - began_us : 0;
    *in = buf_bytes(&clients->plain);
    return err != ERR_EOF;
}

/* Errors: those of api_connection_feed, ERR_EOF. */
static int client_feed(struct client *c, struct bytes in)
{
    if (!c->heard && c->tls == NULL && tls_is_hello(in)) {
        c->heard = true;
        client_blame(c,
                     "it speaks TLS, and this node does not; its endpoint must start with http://, "
                     "or this node needs a certificate (--tls-dir)");
    }
    c->heard = true;
    bool more = c->tls == NULL || client_decrypt(c, &in);
    int err = api_connection_feed(&c->api, in);
    return err != OK || more ? err : ERR_EOF;
}

/* `orderly`: the client has only closed its side, and may wait for answers. */
static void client_end(struct client *c, bool orderly)
{
    if (list_node_linked(&c->stranger)) {
        client_blame(c, "it disconnected during the TLS handshake; perhaps it does not accept this "
                        "node's certificate, or its host name");
    }
    c->ended = orderly && !c->lingering && api_connection_feed_end(&c->api);
    if (!c->ended && c->tls != NULL && orderly) {
        tls_channel_end(c->tls);
        client_flush(c);
    }
    if (!c->ended) {
        client_close(c);
    }
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct client *c = stream->data;
    c->paused = n > 0 && (size_t) n == buf->len;
    if (n == 0 || n == UV_ENOBUFS) {
        return;
    }
    api_clock(c->clients->port->api, server_now_us());
    if (n < 0) {
        client_end(c, n == UV_EOF);
        return;
    }
    int err = c->lingering ? OK : client_feed(c, bytes_of(buf->base, (size_t) n));
    c->full = err == OK && api_connection_full(&c->api);
    if (err != OK || c->full) {
        ERR_IGNORE(uv_read_stop(stream));
    }
    if (err == ERR_EOF) {
        client_end(c, true);
    }
    client_port_bound(c->clients->port);
}

/* Closes after a GOAWAY that tells which calls were seen: the client may send the others again. */
static void client_dismiss(struct client *c)
{
    api_connection_goodbye(&c->api);
    client_flush(c);
    client_close(c);
}

/* Makes room for one more connection if all places are taken. */
static void make_room(struct client_sockets *clients)
{
    struct client_port *port = clients->port;
    struct api_connection *old = NULL;
    if (!clients->probes_only) {
        old = api_connection_to_close(port->api, port->max);
    } else if (clients->probes_count >= CLIENT_PORT_PROBES_MAX) {
        old = api_oldest_probe(port->api);
    }
    if (old == NULL) {
        return;
    }
    const bool idle = api_connection_use(old) == API_CONNECTION_IDLE;
    if (!clients->probes_only && (*(idle ? &port->idle : &port->refused))++ == 0) {
        DIAG_WARN("%u clients are connected: for each new one this node disconnects %s; raise %s",
                  port->count,
                  idle ? "the longest idle one" : "a busy one of the client that has the most",
                  port->max >= port->context->options->connections_max
                      ? "limits.connections_max"
                      : "the limit of open files (ulimit -n)");
    }
    client_dismiss(container_of(old, struct client, api));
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

/* Linux lets megabytes wait in each direction of a socket, and cgroup v2 charges them to the node.
 * The limit for sending leaves out the bytes in flight, so a long link stays full. The one for
 * receiving cannot, so only a small node sets it, and spares its first few connections. */
static void limit_buffers(const struct client_port *port, uv_tcp_t *tcp)
{
    enum { SHARE = 8192, UNSENT_MIN = 16 << 10, UNSENT_MAX = 1 << 20, UNREAD_FACTOR = 4 };
    enum { SMALL_BELOW = 1 << 30, BYTES_PER_SPARED = 32 << 20 };
    const uint64_t limit = port->context->options->memory_limit;
    const int unsent = (int) u64_min(u64_max(limit / SHARE, UNSENT_MIN), UNSENT_MAX);
    const int unread = UNREAD_FACTOR * unsent; /* the kernel doubles it */
    uv_os_fd_t fd = -1;
    ERR_IGNORE(uv_fileno((uv_handle_t *) tcp, &fd)); /* the connection works without limits too */
    ERR_IGNORE(setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof unsent));
    if (limit < SMALL_BELOW && port->count >= limit / BYTES_PER_SPARED) {
        ERR_IGNORE(setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &unread, sizeof unread));
        /* A fixed buffer ends the kernel's tuning, which would also have widened the window. */
        ERR_IGNORE(setsockopt(fd, IPPROTO_TCP, TCP_WINDOW_CLAMP, &unread, sizeof unread));
    }
}

/* Closes the oldest stranger if it has had so much time. */
static bool stranger_expire(struct client_sockets *clients, uint64_t ms, const char *reason)
{
    struct list_node *node = list_first(&clients->strangers);
    struct client *c = node == NULL ? NULL : list_entry(node, struct client, stranger);
    if (c == NULL || uv_now(clients->port->context->loop) - c->accepted_ms < ms) {
        return false;
    }
    client_blame(c, reason);
    client_close(c);
    return true;
}

/* The turn behind it also takes a connection that was held back. */
static void on_strangers_tick(uv_timer_t *timer)
{
    struct client_sockets *clients = timer->data;
    while (stranger_expire(clients, clients->port->context->options->transport.handshake_timeout_ms,
                           "its TLS handshake took longer than timing.handshake_timeout_ms")) {
    }
    if (list_empty(&clients->strangers)) {
        clients->flood = 0;
        ERR_IGNORE(uv_timer_stop(timer));
    }
}

static void stranger_join(struct client *c)
{
    struct client_sockets *clients = c->clients;
    c->accepted_ms = uv_now(clients->port->context->loop);
    list_push_back(&clients->strangers, &c->stranger);
    clients->strangers_count++;
    if (!uv_is_active((uv_handle_t *) &clients->timer)) {
        ERR_IGNORE(uv_timer_start(&clients->timer, on_strangers_tick, STRANGERS_TICK_MS,
                                  STRANGERS_TICK_MS)); /* not closing */
    }
}

/* Learns the client's address, and gives its hash. A client that is gone has none any more. */
static uint64_t client_locate(struct client *c)
{
    int size = sizeof c->address;
    if (c->socket.handle.type == UV_TCP) {
        ERR_IGNORE(uv_tcp_getpeername(&c->socket.tcp, (struct sockaddr *) &c->address, &size));
    }
    listener_unmap(&c->address);
    c->address.sin6_port = 0; /* that of IPv4 lies there, too */
    return hash64_bytes(process_secret, bytes_of(&c->address, sizeof c->address));
}

/* A node that also listens elsewhere serves a real machine, so none of its clients counts. */
static bool client_is_local(const struct client *c)
{
    char host[INET6_ADDRSTRLEN] = "";
    const struct client_port *port = c->clients->port;
    return port->context->options->api.process != NULL && port->sockets->loopback &&
           uv_ip_name((const struct sockaddr *) &c->address, host, sizeof host) == 0 &&
           address_is_loopback(host);
}

/* If those of a flood waited in the kernel's queue, all other clients would wait behind them. */
static bool client_floods(struct client *c, uint64_t address)
{
    if (address != c->clients->flood || !address_crowds(c->clients, address)) {
        return false;
    }
    c->heard = true;
    client_blame(c, "its address has too many TLS handshakes in progress" RAISE);
    return true;
}

/* Makes no system call. */
static void socket_init(union client_socket *socket, uv_loop_t *loop, bool is_path, void *data)
{
    ERR_IGNORE(is_path ? uv_pipe_init(loop, &socket->pipe, 0) : uv_tcp_init(loop, &socket->tcp));
    socket->handle.data = data;
}

/* Whether a connection may begin its TLS handshake now. An old stranger gives way to it. */
static bool handshake_may_begin(struct client_sockets *clients)
{
    return clients->strangers_count < clients->port->context->options->handshakes_max ||
           stranger_expire(clients, STRANGER_SAFE_MS,
                           "its TLS handshake was displaced by a newer one" RAISE);
}

/* Accepts the next connection, or sets `more` if that must wait for a later turn. */
static void client_accept(struct client_listener *l)
{
    struct client_sockets *clients = l->clients;
    struct client_port *port = clients->port;
    l->more = l->taken == TURN_CONNECTIONS || (l->address->tls && !handshake_may_begin(clients));
    if (l->more) {
        return; /* else libuv would go on for as long as new ones come */
    }
    /* A search in the table takes milliseconds, so one uses up the turn. */
    l->taken = l->owner.kernel.source == SOCKET_OWNER_TABLE ? TURN_CONNECTIONS : l->taken + 1;
    struct client *c = xcalloc(1, sizeof *c);
    c->clients = clients;
    socket_init(&c->socket, port->context->loop, l->address->is_path, c);
    bool accepted = listener_accept(&l->socket.stream, &c->socket.stream) == 0;
    uint64_t address = client_locate(c);
    if (!accepted || (l->address->tls && client_floods(c, address)) ||
        uv_read_start(&c->socket.stream, on_alloc, on_read) != 0) {
        c->closing = true;
        uv_close(&c->socket.handle, on_closed);
        return;
    }
    if (!l->address->is_path) {
        ERR_IGNORE(uv_tcp_nodelay(&c->socket.tcp, 1)); /* slower without, not wrong */
        keep_alive(&c->socket.tcp);
        limit_buffers(port, &c->socket.tcp);
    }
    make_room(clients);
    api_connection_init(port->api, &c->api);
    uv_os_fd_t fd = -1;
    ERR_IGNORE(uv_fileno(&c->socket.handle, &fd)); /* it is open */
    c->api.account = owner_check_account(&l->owner, fd);
    c->api.loopback = client_is_local(c);
    c->api.probes_only = clients->probes_only;
    char host[INET6_ADDRSTRLEN] = "a unix socket";
    ERR_IGNORE(uv_ip_name((const struct sockaddr *) &c->address, host, sizeof host)); /* or that */
    api_connection_locate(&c->api, address, host);
    (*count_of(clients))++;
    c->reloads = server_tls_reloads(port->tls); /* first, so that it misses no reload */
    c->tls = l->address->tls ? server_tls_accept(port->tls) : NULL;
    if (c->tls != NULL) {
        stranger_join(c);
    }
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct client_listener *l = listener->data;
    if (status < 0) {
        DIAG_WARN("cannot accept a client: %s", uv_strerror(status));
        return;
    }
    do {
        client_accept(l);
    } while (!l->more && listener_has_more(listener));
}

struct address_text client_address_text(const struct client_address *address)
{
    const struct server_place *place = &address->place;
    const char *scheme = address->is_path ? (address->tls ? "unixs://" : "unix://")
                                          : (address->tls ? "https://" : "");
    struct address_text t;
    (void) snprintf(t.text, sizeof t.text, "%s%.200s", scheme, /* numeric hosts and paths fit */
                    address->is_path ? place->host.text
                                     : address_text(place->host.text, place->port).text);
    return t;
}

static int bind_listener(struct client_listener *l, struct error *error)
{
    const struct server_place *place = &l->address->place;
    const char *whose = l->clients->probes_only ? "metrics" : "client";
    struct sockaddr_storage address;
    int rc = UV_EINVAL;
    if (l->address->is_path) {
        rc = listener_bind_path(&l->socket.pipe, place->host.text);
    } else if (address_parse(place->host.text, place->port, &address) == OK) {
        rc = uv_tcp_bind(&l->socket.tcp, (const struct sockaddr *) &address, 0);
    }
    rc = rc != 0 ? rc : uv_listen(&l->socket.stream, LISTEN_BACKLOG, on_connection);
    if (rc == 0) {
        const enum exposure exposure = l->address->exposure;
        if (exposure == EXPOSURE_OWNER || exposure == EXPOSURE_OWNER_HIDDEN) {
            owner_check_start(&l->owner, l->clients->port->context->options, place->host.text);
        }
        return OK;
    }
    const struct address_text name =
        l->address->is_path ? place->host : address_text(place->host.text, place->port);
    if (rc == UV_EADDRINUSE) {
        return FAIL_ADVISE(error, ERR_ADDRESS_IN_USE,
                           CAUSE("%s address %s is in use: another node or etcd is running there",
                                 whose, name.text),
                           ADVICE("stop it or choose another %s",
                                  l->address->is_path ? "path" : "port"));
    }
    const bool may_pass = rc == UV_EMFILE || rc == UV_ENFILE || rc == UV_ENOSPC;
    return FAIL(error, may_pass ? ERR_IO : ERR_INVALID, "%s address %s: %s", whose, name.text,
                rc == UV_EEXIST ? "this file is not a socket" : uv_strerror(rc));
}

static struct client_sockets *sockets_new(struct client_port *port,
                                          const struct client_addresses *addresses)
{
    struct client_sockets *clients = xcalloc(1, sizeof *clients);
    clients->port = port;
    clients->probes_only = addresses == &port->probe_addresses;
    clients->loopback = true;
    for (uint32_t i = 0; i < addresses->count; i++) {
        struct client_listener *l = &clients->listeners[clients->listeners_count++];
        l->clients = clients;
        l->address = &addresses->at[i];
        socket_init(&l->socket, port->context->loop, l->address->is_path, l);
        clients->loopback &=
            l->address->is_path || address_is_loopback(l->address->place.host.text);
    }
    ERR_IGNORE(uv_timer_init(port->context->loop, &clients->timer));
    clients->timer.data = clients;
    list_init(&clients->strangers);
    list_init(&clients->secured);
    buf_init(&clients->plain, SIZE_MAX);
    clients->listening = true;
    return clients;
}

/* This function and the next three do nothing if `clients` is NULL. */
static int sockets_bind(struct client_sockets *clients, struct error *error)
{
    int err = OK;
    for (uint32_t i = 0; err == OK && clients != NULL && i < clients->listeners_count; i++) {
        err = bind_listener(&clients->listeners[i], error);
    }
    return err;
}

static void sockets_end_turn(struct client_sockets *clients)
{
    if (clients == NULL) {
        return;
    }
    clients->strangers_us = 0;
    for (uint32_t i = 0; i < clients->listeners_count; i++) {
        struct client_listener *l = &clients->listeners[i];
        l->taken = 0;
        if (l->more && clients->listening) {
            on_connection(&l->socket.stream, 0);
        }
    }
}

static void sockets_stop_listening(struct client_sockets *clients)
{
    if (clients == NULL || !clients->listening) {
        return;
    }
    clients->listening = false;
    for (uint32_t i = 0; i < clients->listeners_count; i++) {
        uv_close(&clients->listeners[i].socket.handle, NULL); /* this deletes a unix socket */
        owner_check_stop(&clients->listeners[i].owner);
    }
    uv_close((uv_handle_t *) &clients->timer, NULL);
}

static void sockets_free(struct client_sockets *clients)
{
    if (clients != NULL) {
        ASSERT(*count_of(clients) == 0);
        buf_release(&clients->plain);
        free(clients);
    }
}

int client_port_start(struct client_port *port, struct server_context *context, struct api *api,
                      struct server_tls *tls, struct error *error)
{
    port->context = context;
    port->api = api;
    port->tls = tls;
    port->sockets = sockets_new(port, &port->addresses);
    if (port->probe_addresses.count > 0) {
        port->probes = sockets_new(port, &port->probe_addresses);
    }
    int err = sockets_bind(port->sockets, error);
    return err != OK ? err : sockets_bind(port->probes, error);
}

/* Works like client_port_recheck. `clients` may be NULL. */
static bool sockets_recheck(struct client_sockets *clients)
{
    if (clients == NULL || list_empty(&clients->secured)) {
        return false;
    }
    const uint64_t reloads = server_tls_reloads(clients->port->tls);
    const uint64_t end_us = server_now_us() + TURN_HANDSHAKES_US;
    for (struct list_node *node; (node = list_first(&clients->secured)) != NULL;) {
        struct client *c = list_entry(node, struct client, secured);
        if (c->reloads >= reloads) {
            return false;
        }
        list_remove(node);
        if (!client_recheck(c)) {
            client_close(c);
        }
        if (server_now_us() >= end_us) {
            return true;
        }
    }
    return false;
}

bool client_port_recheck(struct client_port *port)
{
    return sockets_recheck(port->sockets) || sockets_recheck(port->probes);
}

void client_port_flush_lone(struct client_port *port)
{
    if (api_one_dirty(port->api)) {
        client_flush(container_of(api_next_dirty(port->api), struct client, api));
    }
}

void client_port_flush(struct client_port *port)
{
    memory_gauge_run(&port->gauge, port->context);
    struct api_connection *c;
    client_port_bound(port); /* for the requests that this turn has inflated */
    while ((c = api_next_dirty(port->api)) != NULL) {
        client_flush(container_of(c, struct client, api));
    }
    sockets_end_turn(port->sockets);
    sockets_end_turn(port->probes);
}

void client_port_shutdown(struct client_port *port)
{
    sockets_stop_listening(port->sockets);
    sockets_stop_listening(port->probes);
    api_shutdown(port->api);
}

void client_port_dismiss(struct client_port *port)
{
    struct api_connection *c;
    while ((c = api_first_connection(port->api)) != NULL) {
        client_dismiss(container_of(c, struct client, api));
    }
}

void client_port_close(struct client_port *port)
{
    struct api_connection *c;
    if (port->sockets == NULL) {
        return;
    }
    sockets_stop_listening(port->sockets);
    sockets_stop_listening(port->probes);
    while ((c = api_first_connection(port->api)) != NULL) {
        client_close(container_of(c, struct client, api));
    }
}

void client_port_release(struct client_port *port)
{
    sockets_free(port->sockets);
    sockets_free(port->probes);
}

/*
 * transport.c - the interface: listening, and the table of links.
 */

#include "net/peer/transport.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/peer/send_limit.h"
#include "net/peer/transport_internal.h"

/* A node that finds the queue full tries again after a second. */
#define LISTEN_BACKLOG 1024

struct transport {
    struct transport_shared shared;
    uv_tcp_t listeners[TRANSPORT_LISTENERS_MAX];
    uint32_t listeners_count;
    uv_timer_t poll; /* runs while a connection waits for room (send_limit.h) */
    uint16_t port;
    struct list links; /* struct link */
    void (*on_closed)(void *ctx);
    void *on_closed_ctx;
};

/* ---- Lifetime */

void transport_hold(struct transport_shared *shared)
{
    shared->pending++;
}

void transport_drop(struct transport_shared *shared)
{
    ASSERT(shared->pending > 0);
    shared->pending--;
    if (shared->pending == 0) {
        ASSERT(shared->closing);
        shared->on_idle(shared);
    }
}

static void transport_idle(struct transport_shared *shared)
{
    struct transport *t = container_of(shared, struct transport, shared);
    void (*on_closed)(void *ctx) = t->on_closed;
    void *ctx = t->on_closed_ctx;
    ASSERT(list_empty(&t->links));
    buf_release(&shared->out);
    free(t);
    if (on_closed != NULL) {
        on_closed(ctx);
    }
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct transport *t = handle->data;
    transport_drop(&t->shared);
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct transport *t = listener->data;
    if (status == 0 && !t->shared.closing) {
        porter_connection(t->shared.porter, (uv_tcp_t *) listener);
    }
}

/* ---- Creation */

static int listen_failed(struct error *error, const char *host, uint16_t port, const char *why,
                         int err)
{
    if (host != NULL) {
        error_add(error, err, "cannot listen for peers on %s: %s", address_text(host, port).text,
                  why);
    }
    if (err == ERR_ADDRESS_IN_USE) {
        error_advise(error, "stop it or choose another port");
    }
    return err;
}

static bool options_valid(const struct transport_options *o)
{
    return o->identity != NULL && o->make_hello != NULL && o->on_hello != NULL &&
           (o->on_frame != NULL || o->listen_host == NULL) && o->queue_bytes_max > 0 &&
           o->queue_frames_max > 0 && o->frame_size_max > 0 && o->reconnect_min_ms > 0 &&
           o->reconnect_max_ms >= o->reconnect_min_ms;
}

static int listen_error(int rv)
{
    if (rv == UV_EADDRINUSE) {
        return ERR_ADDRESS_IN_USE;
    }
    return rv == UV_EMFILE || rv == UV_ENFILE ? ERR_IO : ERR_INVALID;
}

int transport_listen(struct transport *t, const char *host, uint16_t port, struct error *error)
{
    struct sockaddr_storage address;
    ASSERT(t->listeners_count < TRANSPORT_LISTENERS_MAX);
    if (address_parse(host, port, &address) != OK) {
        return listen_failed(error, host, port, "not a numeric address", ERR_INVALID);
    }
    uv_tcp_t *listener = &t->listeners[t->listeners_count++];
    (void) uv_tcp_init(t->shared.loop, listener); /* It opens no socket, so it cannot fail. */
    listener->data = t;
    transport_hold(&t->shared);
    int size = sizeof address;
    int rv = uv_tcp_bind(listener, (const struct sockaddr *) &address, 0);
    if (rv == 0) {
        rv = uv_listen((uv_stream_t *) listener, LISTEN_BACKLOG, on_connection);
    }
    if (rv == 0) {
        rv = uv_tcp_getsockname(listener, (struct sockaddr *) &address, &size);
    }
    if (rv < 0) {
        const char *why = rv == UV_EADDRINUSE
                              ? "address already in use: another node is running there"
                              : uv_strerror(rv);
        return listen_failed(error, host, port, why, listen_error(rv));
    }
    t->port =
        ntohs(address.ss_family == AF_INET6 ? ((const struct sockaddr_in6 *) &address)->sin6_port
                                            : ((const struct sockaddr_in *) &address)->sin_port);
    return OK;
}

int transport_new(struct uv_loop_s *loop, const struct transport_options *options,
                  struct transport **ret_transport, struct error *error)
{
    const char *host = options->listen_host;
    if (!options_valid(options)) {
        return listen_failed(error, host, options->listen_port, "the options contradict each other",
                             ERR_INVALID);
    }
    struct transport *t = xcalloc(1, sizeof *t);
    t->shared.loop = loop;
    t->shared.options = *options;
    t->shared.options.listen_host = NULL;
    t->shared.on_idle = transport_idle;
    rng_init(&t->shared.rng, options->seed);
    list_init(&t->links);
    buf_init(&t->shared.out, SIZE_MAX);
    (void) uv_timer_init(loop, &t->poll); /* it cannot fail */
    t->poll.data = t;
    transport_hold(&t->shared);
    t->shared.porter = porter_new(&t->shared);
    int err = host == NULL ? OK : transport_listen(t, host, options->listen_port, error);
    if (err != OK) {
        transport_close(t, NULL, NULL);
        return err;
    }
    *ret_transport = t;
    return OK;
}

uint16_t transport_port(const struct transport *t)
{
    return t->port;
}

/* ---- Peers */

/* A handful of peers: a walk is faster than any table. */
static struct link *find_link(const struct transport *t, uint32_t peer)
{
    LIST_FOR_EACH(&t->links, node) {
        struct link *link = list_entry(node, struct link, node);
        if (link->peer == peer) {
            return link;
        }
    }
    return NULL;
}

int transport_add_peer(struct transport *t, const struct transport_peer *peer)
{
    if (t->shared.closing) {
        return ERR_CLOSED;
    }
    if (peer->id == t->shared.options.self) {
        return ERR_INVALID;
    }
    if (find_link(t, peer->id) != NULL) {
        return ERR_EXISTS;
    }
    struct link *link = link_new(&t->shared, peer);
    list_push_back(&t->links, &link->node);
    return OK;
}

void transport_remove_peer(struct transport *t, uint32_t peer)
{
    struct link *link = find_link(t, peer);
    if (link != NULL) {
        list_remove(&link->node);
        link_close(link);
    }
    porter_close_peer(t->shared.porter, peer);
}

int transport_send(struct transport *t, uint32_t peer, enum transport_lane lane, struct bytes head,
                   const struct bytes *parts, struct blob *const *owners, uint32_t count)
{
    struct link *link = find_link(t, peer);
    if (link == NULL) {
        return ERR_NOT_FOUND;
    }
    return link_send(link, lane, head, parts, owners, count);
}

void transport_flush(struct transport *t)
{
    LIST_FOR_EACH(&t->links, node) {
        link_flush(list_entry(node, struct link, node));
        if (t->shared.closing) {
            return; /* by on_link or on_loss */
        }
    }
}

static void on_poll(uv_timer_t *timer)
{
    transport_flush(timer->data);
}

void transport_flush_soon(struct transport_shared *shared)
{
    struct transport *t = container_of(shared, struct transport, shared);
    if (!uv_is_active((const uv_handle_t *) &t->poll)) {
        (void) uv_timer_start(&t->poll, on_poll, SEND_LIMIT_POLL_MS, 0); /* fails once closed */
    }
}

void transport_redial(struct transport *t)
{
    LIST_FOR_EACH(&t->links, node) {
        link_redial(list_entry(node, struct link, node));
    }
}

void transport_probe(struct transport *t, uint32_t peer)
{
    if (transport_connected(t, peer)) {
        link_probe(find_link(t, peer));
    }
}

void transport_disconnect(struct transport *t, uint32_t peer, const char *reason)
{
    if (transport_connected(t, peer)) {
        link_disconnect(find_link(t, peer), reason);
    }
}

void transport_hurry(struct transport *t, uint32_t peer)
{
    struct link *link = find_link(t, peer);
    if (link != NULL) {
        link_hurry(link);
    }
}

bool transport_connected(const struct transport *t, uint32_t peer)
{
    const struct link *link = find_link(t, peer);
    return link != NULL && link_connected(link);
}

bool transport_has_urgent_lane(const struct transport *t, uint32_t peer)
{
    const struct link *link = find_link(t, peer);
    return link != NULL && link_has_urgent_lane(link);
}

void transport_stats(const struct transport *t, struct transport_stats *ret_stats)
{
    *ret_stats = t->shared.stats;
}

/* ---- The end */

void transport_close(struct transport *t, void (*on_closed)(void *ctx), void *ctx)
{
    ASSERT(!t->shared.closing);
    t->shared.closing = true;
    t->on_closed = on_closed;
    t->on_closed_ctx = ctx;
    for (struct list_node *n = list_pop_front(&t->links); n != NULL;
         n = list_pop_front(&t->links)) {
        link_close(list_entry(n, struct link, node));
    }
    porter_close(t->shared.porter);
    uv_close((uv_handle_t *) &t->poll, on_handle_closed);
    for (uint32_t i = 0; i < t->listeners_count; i++) {
        uv_close((uv_handle_t *) &t->listeners[i], on_handle_closed);
    }
}

/*
 * transport_accept.c - connections that others dialled.
 *
 *     QUIET --first bytes--> KNOCKING --its turn--> GREETING --good hello--> PEER
 *
 * All but peers are strangers; transport.h says how they are kept from doing harm. A quiet or
 * knocking connection has cost a file and a few hundred bytes, no TLS yet. A peer has at most one
 * connection for each lane, and an urgent lane is accepted only beside a bulk lane of the same key.
 */

#include "net/peer/transport_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/listener.h"

enum {
    REASON_SIZE = 1024,
    ADDRESS_SIZE = 64,
    TICK_MS = 10,          /* while there are strangers */
    TICK_CONNECTIONS = 64, /* taken in that time; each costs some 25 us */
    HANDSHAKE_MS = 1000 / TRANSPORT_HANDSHAKES_MAX,
    HOME_STRANGERS = 4, /* of a peer's address that go before all others */
};

enum visitor_state { VISITOR_QUIET, VISITOR_KNOCKING, VISITOR_GREETING, VISITOR_PEER };

struct visitor {
    struct list_node node;
    struct porter *porter;
    struct conn *conn;
    enum visitor_state state;
    uint32_t peer;       /* once it is one */
    bool urgent;         /* it is the peer's urgent lane */
    bool silent;         /* it has brought no frame; for a bulk lane: neither lane has */
    uint64_t origin;     /* the address, or its network: equal for those of one host */
    uint64_t expires_ms; /* unless it is a peer then */
    char address[ADDRESS_SIZE];
};

struct porter {
    struct transport_shared *shared;
    /* At each of these listeners, libuv holds a connection back until the next tick. */
    uv_tcp_t *held[TRANSPORT_LISTENERS_MAX];
    uint32_t held_count;
    uv_timer_t timer;     /* runs while there are strangers */
    struct list visitors; /* in the order in which they were accepted */
    uint32_t strangers;
    uint32_t taken;        /* connections in this tick */
    uint64_t handshake_ms; /* as many handshakes were begun as had been one each HANDSHAKE_MS until
                              then */
};

/* ---- Coming and going */

static void visitor_close(struct visitor *v)
{
    list_remove(&v->node);
    v->porter->strangers -= v->state == VISITOR_PEER ? 0 : 1;
    conn_close(v->conn);
    free(v);
}

/* Closes a stranger, and says why. The callback comes last: it may close the transport. */
static void visitor_refuse(struct visitor *v, const char *reason)
{
    struct transport_shared *shared = v->porter->shared;
    const struct transport_options *o = &shared->options;
    char address[ADDRESS_SIZE];
    memcpy(address, v->address, sizeof address);
    visitor_close(v);
    shared->stats.refused++;
    if (o->on_refused != NULL) {
        o->on_refused(o->ctx, address, reason);
    }
}

bool porter_has_peer(const struct porter *p, uint32_t peer)
{
    LIST_FOR_EACH(&p->visitors, node) {
        const struct visitor *v = list_entry(node, struct visitor, node);
        if (v->state == VISITOR_PEER && v->peer == peer) {
            return true;
        }
    }
    return false;
}

void porter_close_peer(struct porter *p, uint32_t peer)
{
    LIST_FOR_EACH_SAFE(&p->visitors, node, after) {
        struct visitor *v = list_entry(node, struct visitor, node);
        if (v->state == VISITOR_PEER && v->peer == peer) {
            visitor_close(v);
        }
    }
}

/* Whether this peer has a connection for the lane of `v` that was accepted after `v`. */
static bool has_newer(const struct visitor *v, uint32_t peer)
{
    const struct list *all = &v->porter->visitors;
    for (struct list_node *n = list_next(all, &v->node); n != NULL; n = list_next(all, n)) {
        const struct visitor *other = list_entry(n, struct visitor, node);
        if (other->state == VISITOR_PEER && other->peer == peer && other->urgent == v->urgent) {
            return true;
        }
    }
    return false;
}

/* Returns the connection for one lane of the peer that has the same key as `v`, or NULL. */
static struct visitor *find_lane(const struct visitor *v, bool urgent)
{
    LIST_FOR_EACH(&v->porter->visitors, node) {
        struct visitor *other = list_entry(node, struct visitor, node);
        if (other->state == VISITOR_PEER && other->urgent == urgent &&
            memcmp(conn_key(other->conn), conn_key(v->conn), TLS_KEY_SIZE) == 0) {
            return other;
        }
    }
    return NULL;
}

/* ---- Who is next */

/* How many strangers come from its address; 0: few, from one where a peer lives. So a flood from
 * many addresses keeps no peer out either, and one from a peer's own address keeps out no other
 * peer. */
static uint32_t rivals(const struct visitor *v)
{
    const struct transport_shared *shared = v->porter->shared;
    uint32_t count = 0;
    LIST_FOR_EACH(&v->porter->visitors, node) {
        const struct visitor *other = list_entry(node, struct visitor, node);
        count += other->state != VISITOR_PEER && other->origin == v->origin ? 1 : 0;
    }
    for (uint32_t i = 0; i < HOMES_COUNT && count <= HOME_STRANGERS; i++) {
        if (shared->homes[i] == v->origin) {
            return 0;
        }
    }
    return count;
}

/* The oldest stranger of the address that has most of them. There is one. */
static struct visitor *who_leaves(const struct porter *p)
{
    struct visitor *found = NULL;
    uint32_t most = 0;
    LIST_FOR_EACH(&p->visitors, node) {
        struct visitor *v = list_entry(node, struct visitor, node);
        uint32_t count = v->state == VISITOR_PEER ? 0 : 1 + rivals(v);
        if (count > most) {
            found = v;
            most = count;
        }
    }
    return found;
}

/* The oldest that knocks of the address that has fewest strangers, or NULL. */
static struct visitor *who_enters(const struct porter *p)
{
    struct visitor *found = NULL;
    uint32_t fewest = UINT32_MAX;
    LIST_FOR_EACH(&p->visitors, node) {
        struct visitor *v = list_entry(node, struct visitor, node);
        uint32_t count = v->state == VISITOR_KNOCKING ? rivals(v) : UINT32_MAX;
        if (count < fewest) {
            found = v;
            fewest = count;
        }
    }
    return found;
}

/* Begins the handshakes whose time has come. After a quiet while as many at once as may wait. */
static void let_in(struct porter *p)
{
    uint64_t now = uv_now(p->shared->loop);
    uint64_t ahead = (uint64_t) HANDSHAKE_MS * TRANSPORT_STRANGERS_MAX;
    struct visitor *v = who_enters(p);
    while (v != NULL && p->handshake_ms < now + ahead && !p->shared->closing) {
        p->handshake_ms = u64_max(p->handshake_ms, now) + HANDSHAKE_MS;
        v->state = VISITOR_GREETING;
        conn_begin(v->conn);
        v = who_enters(p);
    }
}

/* ---- What a connection tells */

static void on_ready(void *owner)
{
    struct visitor *v = owner;
    v->state = VISITOR_KNOCKING;
    let_in(v->porter);
}

static void on_secured(void *owner)
{
    (void) owner; /* the other end speaks first */
}

static void admit(struct visitor *v, uint32_t peer)
{
    v->state = VISITOR_PEER;
    v->peer = peer;
    v->silent = true;
    v->porter->strangers--;
    conn_trust(v->conn);
}

/* A peer that dials again may leave an urgent lane behind, so a refusal is not worth a report. */
static void greet_urgent(struct visitor *v)
{
    const struct visitor *bulk = find_lane(v, false);
    struct visitor *older = find_lane(v, true);
    v->urgent = true;
    if (bulk == NULL || has_newer(v, bulk->peer)) {
        visitor_close(v);
        return;
    }
    if (older != NULL) {
        visitor_close(older);
    }
    admit(v, bulk->peer);
    conn_say_urgent_hello(v->conn);
}

static void greet(struct visitor *v, const struct blob *body)
{
    struct porter *p = v->porter;
    struct conn *c = v->conn;
    struct buf why;
    uint32_t peer = 0;
    buf_init(&why, REASON_SIZE);
    int err = conn_hear_hello(c, body, 0, &peer, &why);
    if (conn_closed(c)) {
        goto out;
    }
    if (err == OK && has_newer(v, peer)) {
        visitor_close(v); /* the peer has given it up */
        goto out;
    }
    int said = conn_say_hello(c, 0, err == OK);
    if (conn_closed(c)) {
        goto out;
    }
    if (err == OK && said == OK) {
        porter_close_peer(p, peer);
        admit(v, peer);
    } else if (err == ERR_AGAIN || err == ERR_CLOSED) { /* a question, or a probe */
        visitor_close(v);
    } else {
        char reason[REASON_SIZE];
        (void) snprintf(reason, sizeof reason, "%.*s", (int) why.size, (const char *) why.data);
        visitor_refuse(v, err == OK ? err_text(said) : reason);
    }
out:
    buf_release(&why);
}

/* The peer has lost what it sent before it connected again. Only its first frame proves that it has
 * heard this node's hello, and so that it will not drop its answers to what is repeated. */
static void report_loss(struct visitor *v)
{
    const struct transport_options *o = &v->porter->shared->options;
    struct visitor *bulk = v->urgent ? find_lane(v, false) : v;
    bool due = bulk != NULL && bulk->silent;
    v->silent = false;
    if (due) {
        bulk->silent = false;
    }
    if (due && o->on_loss != NULL) {
        o->on_loss(o->ctx, v->peer);
    }
}

static void on_frame(void *owner, struct blob *body)
{
    struct visitor *v = owner;
    const struct transport_options *o = &v->porter->shared->options;
    struct conn *c = v->conn;
    if (v->state != VISITOR_PEER && conn_is_urgent_hello(body)) {
        greet_urgent(v);
        return;
    }
    if (v->state != VISITOR_PEER) {
        greet(v, body);
        return;
    }
    if (body->size == 0) {
        return; /* conn_keep_alive */
    }
    if (v->silent) {
        report_loss(v);
    }
    if (conn_closed(c)) {
        return;
    }
    int err = o->on_frame(o->ctx, v->peer, conn_key(c), body);
    if (err < 0 && !conn_closed(c)) {
        v->porter->shared->stats.bad_frames++;
        visitor_close(v);
    }
}

static void on_lost(void *owner, const char *reason)
{
    struct visitor *v = owner;
    if (v->state == VISITOR_PEER || reason == NULL) {
        visitor_close(v);
    } else {
        visitor_refuse(v, reason);
    }
}

static void on_fragment(void *owner)
{
    const struct visitor *v = owner;
    const struct transport_options *o = &v->porter->shared->options;
    if (v->state == VISITOR_PEER && !v->urgent && o->on_fragment != NULL) {
        o->on_fragment(o->ctx, v->peer);
    }
}

static bool is_member(void *owner)
{
    const struct visitor *v = owner;
    const struct transport_options *o = &v->porter->shared->options;
    return v->state == VISITOR_PEER && o->is_member != NULL &&
           o->is_member(o->ctx, v->peer, conn_key(v->conn));
}

static const struct conn_events events = {
    .on_ready = on_ready,
    .on_secured = on_secured,
    .on_frame = on_frame,
    .on_lost = on_lost,
    .on_fragment = on_fragment,
    .is_member = is_member,
};

/* ---- Accepting */

/* Where it comes from, as a number and for people. */
static void set_address(struct visitor *v)
{
    struct sockaddr_storage address;
    const struct sockaddr_in *v4 = (const struct sockaddr_in *) &address;
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *) &address;
    char host[INET6_ADDRSTRLEN] = "?";
    uint16_t port = 0;
    if (!conn_address(v->conn, &address)) {
        address.ss_family = AF_UNSPEC;
    }
    listener_unmap((struct sockaddr_in6 *) &address);
    v->origin = transport_origin((const struct sockaddr *) &address);
    if (address.ss_family == AF_INET) {
        port = v4->sin_port;
        (void) uv_ip4_name(v4, host, sizeof host); /* it has room */
    } else if (address.ss_family == AF_INET6) {
        port = v6->sin6_port;
        (void) uv_ip6_name(v6, host, sizeof host); /* it has room */
    }
    (void) snprintf(v->address, sizeof v->address, "%.*s", ADDRESS_SIZE - 1,
                    address_text(host, ntohs(port)).text); /* it fits */
}

static void visitor_accept(struct porter *p, uv_tcp_t *listener)
{
    struct visitor *v = xcalloc(1, sizeof *v);
    v->porter = p;
    v->conn = conn_new(p->shared, &events, v);
    if (v->conn == NULL) {
        free(v);
        return;
    }
    list_push_back(&p->visitors, &v->node);
    p->strangers++;
    v->expires_ms = uv_now(p->shared->loop) + p->shared->options.handshake_timeout_ms;
    if (conn_accept(v->conn, listener) < 0) {
        visitor_close(v);
        return;
    }
    set_address(v);
    if (p->strangers > TRANSPORT_STRANGERS_MAX) {
        visitor_refuse(who_leaves(p), "too many connections have not completed the handshake yet");
    }
}

/* All wait equally long, so the list is in the order of their ends. */
static void expire(struct porter *p)
{
    uint64_t now = uv_now(p->shared->loop);
    struct list_node *n = list_first(&p->visitors);
    while (n != NULL && !p->shared->closing) {
        struct visitor *v = list_entry(n, struct visitor, node);
        if (v->state == VISITOR_PEER) {
            n = list_next(&p->visitors, n);
        } else if (v->expires_ms <= now) {
            visitor_refuse(v, "it did not complete the handshake in time");
            n = list_first(&p->visitors); /* the callback may have closed others */
        } else {
            return;
        }
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct porter *p = timer->data;
    expire(p);
    if (!p->shared->closing) {
        let_in(p);
    }
    p->taken = 0;
    while (p->held_count > 0 && !p->shared->closing) {
        p->taken++;
        visitor_accept(p, p->held[--p->held_count]);
    }
    if (p->strangers == 0 && !p->shared->closing) {
        (void) uv_timer_stop(timer); /* never fails */
    }
}

void porter_connection(struct porter *p, struct uv_tcp_s *listener)
{
    /* A connection that is not taken keeps libuv from accepting more: the loop is not held up. */
    bool waiting = p->taken < TICK_CONNECTIONS;
    if (!waiting) {
        ASSERT(p->held_count < TRANSPORT_LISTENERS_MAX);
        p->held[p->held_count++] = listener;
    }
    while (waiting) {
        p->taken++;
        visitor_accept(p, listener);
        waiting = p->taken < TICK_CONNECTIONS && !p->shared->closing &&
                  listener_has_more((const uv_stream_t *) listener);
    }
    if (!p->shared->closing && uv_is_active((const uv_handle_t *) &p->timer) == 0) {
        /* Cannot fail: the handle is initialised and not closing, the callback is not NULL. */
        (void) uv_timer_start(&p->timer, on_tick, TICK_MS, TICK_MS);
    }
}

/* ---- Beginning and end */

struct porter *porter_new(struct transport_shared *shared)
{
    struct porter *p = xcalloc(1, sizeof *p);
    p->shared = shared;
    p->timer.data = p;
    list_init(&p->visitors);
    (void) uv_timer_init(shared->loop, &p->timer); /* never fails */
    transport_hold(shared);
    return p;
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct porter *p = handle->data;
    struct transport_shared *shared = p->shared;
    free(p);
    transport_drop(shared);
}

void porter_close(struct porter *p)
{
    while (!list_empty(&p->visitors)) {
        visitor_close(list_entry(list_first(&p->visitors), struct visitor, node));
    }
    uv_close((uv_handle_t *) &p->timer, on_timer_closed);
}

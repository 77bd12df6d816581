/*
 * transport_link.c - the connections that this node dials to one peer.
 *
 *     WAITING --timer--> RESOLVING --> CONNECTING --> GREETING --> UP
 *        ^                   |     next address |         |        |
 *        +-------------------+------------------+---------+--------+   with a back-off that doubles
 *
 * CONNECTING lasts until the TLS handshake is over; then this node says hello, and the peer's
 * answer decides. A connection is an object of its own, so that a new attempt can start while libuv
 * still closes the old one. A link lives until its timer is gone.
 *
 * These are the states of the bulk lane. Once it is UP, the link dials the same address again for
 * the urgent lane. If that attempt fails, the link stays up with one lane and tries again later.
 *
 * A probe (transport_probe) is a second link to the peer, which ends after one attempt. Its hello
 * says that the peer is not welcome, so the peer answers, but keeps the older connections.
 */

#include "net/peer/transport_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/resolver.h"

enum {
    REASON_SIZE = 1024,
    /* The bulk lane may be idle for long, and sends an empty frame this often, in multiples of
     * reconnect_max_ms but at least every KEEP_ALIVE_MAX_MS. Otherwise proxies and firewalls would
     * close it, and so would the loss of a single one of TCP's own keep-alive probes. */
    KEEP_ALIVE_FACTOR = 5,
    KEEP_ALIVE_MAX_MS = 5000,
    CHECKS_PER_TIMEOUT = 4, /* how often the bulk lane is checked within connect_timeout_ms */
    /* A link that breaks is dialled again at once, to learn whether the peer's process has ended.
     * That may take a few attempts, because a dying process closes its sockets one by one. */
    QUICK_DIALS = 5,
};

enum link_state {
    LINK_WAITING,
    LINK_RESOLVING,
    LINK_CONNECTING,
    LINK_GREETING,
    LINK_UP,
    LINK_CLOSED
};

struct outgoing {
    struct link link;
    struct transport_shared *shared;
    char *host;
    uint16_t port;
    enum link_state state;
    uv_timer_t timer;              /* back-off, the time-out of an attempt, or check_bulk_lane */
    struct resolver *resolver;
    struct addresses addresses;
    uint32_t tried;            /* of the addresses */
    char refusal[REASON_SIZE]; /* of a hello at one of them: says more than the silence of the next
                                */
    struct conn *conn;         /* from CONNECTING to UP */
    struct conn *urgent;       /* only while UP */
    bool urgent_up;            /* the peer has answered the hello of the urgent lane */
    uint64_t backoff_ms;       /* the next one */
    uint64_t up_since_ms;
    uint64_t keep_alive_ms;  /* when the bulk lane's next empty frame is due */
    uint32_t quick_dials;    /* how many more attempts skip the back-off */
    uint64_t quick_after_ms; /* a link that breaks again before this time gets none of them */
    bool was_up;             /* the link has been up since on_down was last called */
    uint32_t refused;        /* how many addresses have refused in this attempt */
    uint32_t answered;       /* how many have accepted the connection */
    bool reported_up; /* what on_link was called with last */
    char reported[REASON_SIZE];
    struct sockaddr_storage dialled; /* the address of `conn` */
    struct outgoing *probe;          /* only while UP */
    struct outgoing *probed;         /* of a probe: the link that owns it */
};

static void connect_next(struct outgoing *o, const char *reason);

static struct outgoing *outgoing_of(struct link *link)
{
    return container_of(link, struct outgoing, link);
}

uint64_t transport_origin(const struct sockaddr *address)
{
    static const uint8_t mapped[12] = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};
    uint64_t origin = 0;
    if (address->sa_family == AF_INET) {
        origin = ((const struct sockaddr_in *) address)->sin_addr.s_addr;
    } else if (address->sa_family == AF_INET6) {
        const uint8_t *bytes = ((const struct sockaddr_in6 *) address)->sin6_addr.s6_addr;
        if (memcmp(bytes, mapped, sizeof mapped) == 0) {
            memcpy(&origin, bytes + sizeof mapped, sizeof(uint32_t));
        } else {
            memcpy(&origin, bytes, sizeof origin);
        }
    }
    return u64_max(origin, 1); /* the network of ::1 is 0 */
}

/* ---- Down */

static void drop_urgent(struct outgoing *o)
{
    if (o->urgent != NULL) {
        conn_close(o->urgent);
        o->urgent = NULL;
        o->urgent_up = false;
    }
}

static void drop_probe(struct outgoing *o)
{
    if (o->probe != NULL) {
        link_close(&o->probe->link);
        o->probe = NULL;
    }
}

/* Gives up both connections; their frames are lost. */
static void drop_conn(struct outgoing *o)
{
    drop_probe(o);
    drop_urgent(o);
    if (o->conn != NULL) {
        conn_close(o->conn);
        o->conn = NULL;
    }
}

static void on_timer(uv_timer_t *timer);

static void timer_start(struct outgoing *o, uint64_t wait_ms)
{
    /* Cannot fail: the handle is initialised and not closing, the callback is not NULL. */
    (void) uv_timer_start(&o->timer, on_timer, wait_ms, 0);
}

/* The wait before the next attempt: half of the back-off, and a random part of the other half, so
 * that nodes that lost each other together do not all return together. */
static void backoff_start(struct outgoing *o)
{
    if (o->quick_dials > 0) {
        o->state = LINK_WAITING;
        timer_start(o, UINT64_C(1) << (QUICK_DIALS - o->quick_dials--));
        return;
    }
    uint64_t wait = o->backoff_ms / 2 + rng_below(&o->shared->rng, o->backoff_ms / 2 + 1);
    o->backoff_ms = u64_min(o->backoff_ms * 2, o->shared->options.reconnect_max_ms);
    o->state = LINK_WAITING;
    timer_start(o, u64_max(wait, 1));
}

/* Reports a change to the owner. Comes last, because the callback may close the link. */
static void report(struct outgoing *o, bool up, const char *reason)
{
    const struct transport_options *options = &o->shared->options;
    if (up == o->reported_up && (up || strcmp(o->reported, reason) == 0)) {
        return;
    }
    o->reported_up = up;
    (void) snprintf(o->reported, sizeof o->reported, "%s", reason); /* cut: only compared */
    if (options->on_link != NULL) {
        options->on_link(options->ctx, o->link.peer, up, reason);
    }
}

/* No connection (any more): waits for the next attempt. */
static void link_failed(struct outgoing *o, const char *reason)
{
    struct transport_shared *shared = o->shared;
    if (o->probed != NULL) {
        drop_probe(o->probed);
        return;
    }
    /* A peer that accepts and then closes is no reason to hurry. */
    if (o->state == LINK_UP &&
        uv_now(shared->loop) - o->up_since_ms >= shared->options.reconnect_max_ms) {
        o->backoff_ms = shared->options.reconnect_min_ms;
    }
    if (o->state == LINK_UP && shared->options.on_down != NULL &&
        uv_now(shared->loop) >= o->quick_after_ms) {
        o->quick_dials = QUICK_DIALS;
        o->quick_after_ms = uv_now(shared->loop) + shared->options.reconnect_max_ms;
    }
    bool down = o->was_up && o->refused > 0 && o->answered == 0 &&
                !porter_has_peer(shared->porter, o->link.peer);
    if (down) {
        o->was_up = false;
        o->quick_dials = 0;
    }
    o->refused = 0;
    o->answered = 0;
    drop_conn(o);
    backoff_start(o);
    report(o, false, reason);
    if (down && o->state != LINK_CLOSED && shared->options.on_down != NULL) {
        shared->options.on_down(shared->options.ctx, o->link.peer);
    }
}

static void report_loss(const struct outgoing *o)
{
    const struct transport_options *options = &o->shared->options;
    if (options->on_loss != NULL) {
        options->on_loss(options->ctx, o->link.peer);
    }
}

static void on_lost(void *owner, const char *reason);
static void on_frame(void *owner, struct blob *body);

/* ---- The urgent lane */

static void urgent_failed(struct outgoing *o)
{
    drop_urgent(o);
    timer_start(o, o->shared->options.reconnect_max_ms);
}

static uint64_t keep_alive_period_ms(const struct outgoing *o)
{
    return u64_min(KEEP_ALIVE_FACTOR * o->shared->options.reconnect_max_ms, KEEP_ALIVE_MAX_MS);
}

static void check_start(struct outgoing *o)
{
    const uint64_t wait_ms = o->shared->options.connect_timeout_ms / CHECKS_PER_TIMEOUT + 1;
    timer_start(o, u64_min(wait_ms, keep_alive_period_ms(o)));
}

/* A slow reader, such as a proxy before a thin link, keeps its window closed for seconds. That is
 * no silence, and the urgent lane notices meanwhile if the peer is gone. */
static void check_bulk_lane(struct outgoing *o)
{
    const uint64_t now_ms = uv_now(o->shared->loop);
    conn_limit_silence(o->conn, !conn_path(o->conn).window_closed);
    check_start(o);
    if (now_ms >= o->keep_alive_ms) {
        o->keep_alive_ms = now_ms + keep_alive_period_ms(o);
        conn_keep_alive(o->conn);
    }
}

static void on_urgent_ready(void *owner)
{
    const struct outgoing *o = owner;
    conn_begin(o->urgent);
}

static void on_urgent_secured(void *owner)
{
    struct outgoing *o = owner;
    if (memcmp(conn_key(o->urgent), conn_key(o->conn), TLS_KEY_SIZE) == 0) {
        conn_say_urgent_hello(o->urgent);
    } else {
        urgent_failed(o);
    }
}

static void on_urgent_frame(void *owner, struct blob *body)
{
    struct outgoing *o = owner;
    if (o->urgent_up) {
        on_frame(o, body);
    } else if (conn_is_urgent_hello(body)) {
        o->urgent_up = true;
        o->keep_alive_ms = uv_now(o->shared->loop) + keep_alive_period_ms(o);
        check_start(o);
    } else {
        urgent_failed(o);
    }
}

/* A large message fills the queue of a thin link, which may then drop the urgent lane's packets
 * again and again. A bulk lane that is sending has its own timeout, so its message is spared. */
static void on_urgent_lost(void *owner, const char *reason)
{
    struct outgoing *o = owner;
    const struct tcp_path bulk = conn_path(o->conn);
    const bool sending = bulk.unacknowledged >= TLS_RECORD_SIZE && !bulk.window_closed;
    if (!o->urgent_up) {
        urgent_failed(o);
    } else if (sending && conn_timed_out(o->urgent)) {
        conn_limit_silence(o->conn, true);
        urgent_failed(o);
        report_loss(o);
    } else {
        on_lost(o, reason);
    }
}

static const struct conn_events urgent_events = {
    .on_ready = on_urgent_ready,
    .on_secured = on_urgent_secured,
    .on_frame = on_urgent_frame,
    .on_lost = on_urgent_lost,
};

/* The timer of a link that is UP runs only with options.urgent_lane. */
static void on_urgent_timer(struct outgoing *o)
{
    const struct transport_options *options = &o->shared->options;
    if (o->urgent_up) {
        check_bulk_lane(o);
    } else if (o->urgent != NULL) {
        urgent_failed(o);
    } else {
        const struct sockaddr *address = (const struct sockaddr *) &o->dialled;
        timer_start(o, options->connect_timeout_ms + options->handshake_timeout_ms);
        o->urgent = conn_new(o->shared, &urgent_events, o);
        if (o->urgent == NULL || conn_dial(o->urgent, address) < 0) {
            urgent_failed(o);
        }
    }
}

/* ---- Greeting, and up */

static void on_ready(void *owner)
{
    struct outgoing *o = owner;
    o->answered++;
    timer_start(o, o->shared->options.handshake_timeout_ms);
    conn_begin(o->conn);
}

static void on_secured(void *owner)
{
    struct outgoing *o = owner;
    const struct conn *c = o->conn;
    o->state = LINK_GREETING;
    int err = conn_say_hello(o->conn, o->link.peer, o->probed == NULL);
    if (err != OK && !conn_closed(c)) {
        link_failed(o, err_text(err));
    }
}

static void link_up(struct outgoing *o)
{
    struct transport_shared *shared = o->shared;
    (void) uv_timer_stop(&o->timer); /* never fails */
    if (shared->options.urgent_lane) {
        timer_start(o, 0);
    }
    o->state = LINK_UP;
    o->was_up = true;
    o->quick_dials = 0;
    o->up_since_ms = uv_now(shared->loop);
    report(o, true, "connected");
    if (o->state == LINK_UP) {
        report_loss(o);
    }
}

/* The only frame that a peer sends on a connection that this node dialled is its hello. */
static void on_frame(void *owner, struct blob *body)
{
    struct outgoing *o = owner;
    const struct conn *c = o->conn;
    if (o->state != LINK_GREETING) {
        link_failed(o, "it sent a message on the connection that this node sends on");
        return;
    }
    struct buf why;
    uint32_t peer = 0;
    buf_init(&why, REASON_SIZE);
    int err = conn_hear_hello(o->conn, body, o->link.peer, &peer, &why);
    if (!conn_closed(c) && err == OK && o->probed == NULL) {
        link_up(o);
    } else if (!conn_closed(c)) {
        (void) snprintf(o->refusal, sizeof o->refusal, "%.*s", (int) why.size,
                        (const char *) why.data);
        connect_next(o, o->refusal);
    }
    buf_release(&why);
}

static void on_lost(void *owner, const char *reason)
{
    struct outgoing *o = owner;
    if (o->state == LINK_UP) {
        link_failed(o, reason == NULL ? "it closed the connection" : reason);
    } else {
        o->refused += conn_refused(o->conn);
        connect_next(o, reason == NULL ? "it closed the connection before the handshake; its log "
                                         "may say why"
                                       : reason);
    }
}

static const struct conn_events events = {
    .on_ready = on_ready,
    .on_secured = on_secured,
    .on_frame = on_frame,
    .on_lost = on_lost,
};

/* ---- Connecting */

/* Starts to connect to one address. Returns a libuv error. */
static int dial(struct outgoing *o, const struct sockaddr_storage *to)
{
    const struct sockaddr *address = (const struct sockaddr *) to;
    o->dialled = *to;
    o->conn = conn_new(o->shared, &events, o);
    if (o->conn == NULL) {
        return UV_EMFILE;
    }
    o->state = LINK_CONNECTING;
    o->shared->homes[o->link.peer % HOMES_COUNT] = transport_origin(address);
    timer_start(o, o->shared->options.connect_timeout_ms);
    return conn_dial(o->conn, address);
}

/* Tries the addresses that are left; `reason` is why the one before did not do. */
static void connect_next(struct outgoing *o, const char *reason)
{
    drop_conn(o);
    while (o->tried < o->addresses.count) {
        int rv = dial(o, &o->addresses.at[o->tried++]);
        if (rv == 0) {
            return;
        }
        reason = uv_strerror(rv);
        drop_conn(o);
    }
    char both[REASON_SIZE];
    reason = o->refusal[0] != '\0' ? o->refusal : reason;
    if (o->addresses.count > 0 && o->addresses.why[0] != '\0') {
        (void) snprintf(both, sizeof both, "%s; at its last known address: %.800s",
                        o->addresses.why, reason);
        reason = both;
    }
    link_failed(o, reason);
}

static void on_lookup(void *ctx, const struct addresses *addresses)
{
    struct outgoing *owner = ctx;
    struct outgoing *o = owner->probe != NULL ? owner->probe : owner;
    if (o->state != LINK_RESOLVING) {
        return; /* The probe that asked has been dropped. */
    }
    o->addresses = *addresses;
    o->tried = 0;
    o->refusal[0] = '\0';
    connect_next(o, addresses->why);
}

static void on_timer(uv_timer_t *timer)
{
    struct outgoing *o = timer->data;
    if (o->state == LINK_UP) {
        on_urgent_timer(o);
        return;
    }
    if (o->state != LINK_WAITING) {
        connect_next(o, "it did not respond in time");
        return;
    }
    o->state = LINK_RESOLVING;
    /* Only the resolver of the probed link has the last good addresses. */
    resolver_ask(o->probed != NULL ? o->probed->resolver : o->resolver);
}

/* ---- The interface */

struct link *link_new(struct transport_shared *shared, const struct transport_peer *peer)
{
    struct outgoing *o = xcalloc(1, sizeof *o);
    o->link.peer = peer->id;
    o->shared = shared;
    o->host = xstrdup(peer->host);
    o->port = peer->port;
    o->resolver = resolver_new(shared->loop, &(struct resolver_options){.host = o->host,
                                                                        .port = peer->port,
                                                                        .keeps_deleted_name = true,
                                                                        .on_done = on_lookup,
                                                                        .ctx = o});
    o->backoff_ms = shared->options.reconnect_min_ms;
    o->state = LINK_WAITING;
    o->timer.data = o;
    /* Never fails: it only fills the handle. */
    (void) uv_timer_init(shared->loop, &o->timer);
    transport_hold(shared);
    timer_start(o, 0);
    return &o->link;
}

int link_send(struct link *link, enum transport_lane lane, struct bytes head,
              const struct bytes *parts, struct blob *const *owners, uint32_t count)
{
    struct outgoing *o = outgoing_of(link);
    if (o->state != LINK_UP) {
        return ERR_CLOSED;
    }
    struct conn *c = lane == TRANSPORT_URGENT && o->urgent_up ? o->urgent : o->conn;
    return conn_send(c, head, parts, owners, count);
}

/* A write that fails takes the link down, and with it both connections. */
static void lane_flush(struct outgoing *o, struct conn *c)
{
    conn_flush(c);
    if (o->state == LINK_UP && conn_take_loss(c)) {
        report_loss(o);
    }
}

void link_flush(struct link *link)
{
    struct outgoing *o = outgoing_of(link);
    if (o->urgent_up) {
        lane_flush(o, o->urgent);
    }
    if (o->state == LINK_UP) {
        lane_flush(o, o->conn);
    }
}

void link_redial(struct link *link)
{
    struct outgoing *o = outgoing_of(link);
    o->backoff_ms = o->shared->options.reconnect_min_ms;
    if (o->state == LINK_RESOLVING || o->state == LINK_CONNECTING) {
        return;
    }
    drop_conn(o);
    o->state = LINK_WAITING;
    timer_start(o, 0);
}

void link_probe(struct link *link)
{
    struct outgoing *o = outgoing_of(link);
    ASSERT(o->state == LINK_UP);
    if (o->probe == NULL) {
        const struct transport_peer peer = {.id = link->peer, .host = o->host, .port = o->port};
        o->probe = outgoing_of(link_new(o->shared, &peer));
        o->probe->probed = o;
    }
}

void link_disconnect(struct link *link, const char *reason)
{
    ASSERT(link_connected(link));
    link_failed(outgoing_of(link), reason);
}

void link_hurry(struct link *link)
{
    struct outgoing *o = outgoing_of(link);
    if (o->state == LINK_WAITING) {
        timer_start(o,
                    u64_min(uv_timer_get_due_in(&o->timer), o->shared->options.reconnect_min_ms));
    }
}

bool link_connected(const struct link *link)
{
    return ((const struct outgoing *) (const void *) link)->state == LINK_UP;
}

bool link_has_urgent_lane(const struct link *link)
{
    return ((const struct outgoing *) (const void *) link)->urgent_up;
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct outgoing *o = handle->data;
    struct transport_shared *shared = o->shared;
    free(o->host);
    free(o);
    transport_drop(shared);
}

void link_close(struct link *link)
{
    struct outgoing *o = outgoing_of(link);
    ASSERT(o->state != LINK_CLOSED);
    resolver_close(o->resolver);
    o->state = LINK_CLOSED;
    drop_conn(o);
    uv_close((uv_handle_t *) &o->timer, on_timer_closed);
}

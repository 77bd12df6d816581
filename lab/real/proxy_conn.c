/*
 * proxy_conn.c - one connection through the proxy, as two ways: what is read at one end waits as
 * the link wants it and is written to the other.
 *
 * A chunk is what one read gave. It first waits for the line (rate), then for its time (delay,
 * stalls of lost packets) and for those before it. On a link without faults there are no chunks:
 * what was read is written at once, and only what the other socket does not take becomes one.
 *
 *     accepted --dial--> connecting --> connected --either side ends--> closed
 *
 * While the link is cut nothing moves here, not even a dial or an end; when the cut is over,
 * proxy.c resets the connection.
 */
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/real/proxy_internal.h"
#include "lab/run/tcp_loss.h"
#include "net/port.h"

/* A socket that takes no more is tried again after this: what libuv is given to write could not be
 * taken back when the link is cut. */
#define FULL_AGAIN_US 200
/* A connection does not live through more timeouts in a row. */
#define STALLS_MAX 5
/* With a rate, a chunk is at most what the line sends in 1/50 s. */
#define RATE_CHUNKS 50
#define RATE_CHUNK_MIN 1448

struct chunk {
    struct chunk *next;
    size_t size;
    size_t offset;   /* bytes that are gone */
    uint64_t due_us; /* once it was sent */
    bool end;        /* not bytes: the end that it was read from has closed */
    uint64_t left_us;
    struct tcp_fate fate; /* If it `breaks`, the connection does when the chunk is due. */
    uint8_t data[];
};

/* Both ways are alike: proxy_internal.h names them. */
struct way {
    struct proxy_conn *conn;
    struct proxy_line *line;
    uv_tcp_t tcp;        /* the end that it is read from */
    uv_tcp_t *to;        /* the other */
    struct chunk *first; /* all that wait */
    struct chunk *last;
    struct chunk *unsent; /* the first of them that the line has not sent */
    struct chunk *lost_tail; /* This chunk was lost, and no later one has shown that; or NULL. */
    struct tcp_sender sender;
    bool reading, ended;
};

struct proxy_conn {
    struct list_node node;
    struct proxy_link *link;
    struct way ways[PROXY_WAYS];
    uv_connect_t connect;
    uint32_t to;  /* This node is dialled. */
    bool at_gate; /* The first bytes have yet to say which link this is on. */
    bool dialled, connected, closing;
    uint32_t handles;
};

struct proxy_conn *proxy_conn_of(struct list_node *node)
{
    return list_entry(node, struct proxy_conn, node);
}

/* ---- Chunks */

static void release_held(struct way *w, uint64_t bytes)
{
    struct proxy_line *line = w->line;
    bool above = line->held > PROXY_HELD_MAX / 2;
    ASSERT(line->held >= bytes);
    line->held -= bytes;
    if (above && line->held <= PROXY_HELD_MAX / 2) {
        LIST_FOR_EACH(&w->conn->link->conns, node) {
            proxy_conn_update(proxy_conn_of(node));
        }
    }
}

static void push(struct way *w, const uint8_t *data, size_t size)
{
    struct chunk *k = xmalloc(sizeof *k + size);
    *k = (struct chunk){.size = size, .end = size == 0};
    if (size > 0) {
        memcpy(k->data, data, size);
    }
    if (w->last == NULL) {
        w->first = k;
    } else {
        w->last->next = k;
    }
    w->last = k;
    if (w->unsent == NULL) {
        w->unsent = k;
    }
    w->line->held += size;
}

static void pop(struct way *w)
{
    struct chunk *k = w->first;
    w->first = k->next;
    w->last = w->first == NULL ? NULL : w->last;
    w->unsent = w->unsent == k ? w->first : w->unsent;
    w->lost_tail = w->lost_tail == k ? NULL : w->lost_tail;
    uint64_t left = k->size - k->offset;
    free(k);
    release_held(w, left);
}

/* ---- The end */

static void on_handle_closed(uv_handle_t *handle)
{
    struct proxy_conn *c = ((struct way *) handle->data)->conn;
    struct proxy *p = c->link->proxy;
    c->handles--;
    if (c->handles == 0) {
        free(c);
    }
    proxy_drop(p);
}

static void leave(struct proxy_conn *c)
{
    ASSERT(!c->closing);
    c->closing = true;
    for (uint32_t i = 0; i < PROXY_WAYS; i++) {
        while (c->ways[i].first != NULL) { /* what waits never arrives */
            pop(&c->ways[i]);
        }
    }
    list_remove(&c->node);
    c->link->conns_count--;
}

static void conn_close(struct proxy_conn *c)
{
    leave(c);
    for (uint32_t i = 0; i < PROXY_WAYS; i++) {
        uv_close((uv_handle_t *) &c->ways[i].tcp, on_handle_closed);
    }
}

static void reset(uv_tcp_t *tcp)
{
    uv_os_fd_t fd = -1;
    /* A socket that is not there yet, or not any more, has nothing to be reset. */
    if (uv_fileno((const uv_handle_t *) tcp, &fd) != 0 ||
        uv_tcp_close_reset(tcp, on_handle_closed) != 0) {
        uv_close((uv_handle_t *) tcp, on_handle_closed);
    }
}

void proxy_conn_reset(struct proxy_conn *c)
{
    leave(c);
    for (uint32_t i = 0; i < PROXY_WAYS; i++) {
        reset(&c->ways[i].tcp);
    }
}

/* ---- Passing on */

/* Writes what the other end takes. If it is gone all is lost; its read has told that, or will. */
static size_t write_some(struct way *w, const uint8_t *data, size_t size)
{
    uv_buf_t b = uv_buf_init((char *) (uintptr_t) data, (unsigned int) size);
    int rv = uv_try_write((uv_stream_t *) w->to, &b, 1);
    if (rv < 0) {
        return rv == UV_EAGAIN ? 0 : size;
    }
    w->conn->link->stats.bytes += (uint64_t) rv;
    return (size_t) rv;
}

static uint64_t draw(struct rng *rng, struct scenario_span span)
{
    return span.max == 0 ? 0 : rng_between(rng, span.min, span.max);
}

/* Draws the fate of a chunk, which may reveal an earlier loss. */
static void draw_repair(struct way *w, struct chunk *k)
{
    struct proxy_link *link = w->conn->link;
    const struct scenario_span delay = link->state.delay;
    const struct tcp_packet packet = {.left_us = k->left_us,
                                      .round_trip_us = delay.min + delay.max,
                                      .loss_permyriad = link->state.loss_permyriad};
    const struct tcp_fate fate = tcp_send(&w->sender, proxy_rng(link->proxy), packet);
    if (fate.saved_us != 0 && w->lost_tail != NULL) {
        w->lost_tail->due_us -= fate.saved_us;
        w->lost_tail = NULL;
    }
    if (fate.is_tail) {
        w->lost_tail = k;
    }
    k->fate = fate;
}

/* Without fast retransmit, each loss costs a timeout. That is as if the first retransmission had
 * left at once, and had been lost, too. */
static struct tcp_fate draw_stalls(struct rng *rng, uint32_t loss_permyriad)
{
    struct tcp_fate fate = {.losses = 1};
    while (!fate.breaks && loss_permyriad > 0 && rng_chance(rng, loss_permyriad, 10000)) {
        fate.breaks = fate.losses > STALLS_MAX;
        fate.delay_us += fate.breaks ? 0 : (uint64_t) TCP_TIMEOUT_US << (fate.losses - 1);
        fate.losses++;
    }
    return fate;
}

/* The line sends a chunk: when does it arrive? */
static void send_chunk(struct way *w, struct chunk *k, uint64_t now_us)
{
    struct proxy_link *link = w->conn->link;
    struct rng *rng = proxy_rng(link->proxy);
    k->left_us = now_us;
    if (link->state.rate > 0) {
        w->line->free_us = now_us + k->size * 1000000 / link->state.rate;
        k->left_us = w->line->free_us;
    }
    if (link->state.fast_retransmit) {
        draw_repair(w, k);
    } else {
        k->fate = draw_stalls(rng, link->state.loss_permyriad);
    }
    k->due_us = k->left_us + k->fate.delay_us + draw(rng, link->state.delay);
}

void proxy_conn_loss_ends(struct proxy_conn *c, uint64_t now_us)
{
    for (struct way *w = c->ways; w < c->ways + PROXY_WAYS; w++) {
        for (struct chunk *k = w->first; k != w->unsent; k = k->next) {
            k->due_us -= tcp_loss_ends(&w->sender, &k->fate, k->left_us, now_us);
        }
    }
}

static void dial(struct proxy_conn *c);

/* Lets the line send what it can; gives when it can send more. */
static uint64_t run_line(struct way *w, uint64_t now_us)
{
    while (w->unsent != NULL) {
        if (w->conn->link->state.rate > 0 && w->line->free_us > now_us) {
            return w->line->free_us;
        }
        send_chunk(w, w->unsent, now_us);
        w->unsent = w->unsent->next;
    }
    return UINT64_MAX;
}

static uint64_t run_way(struct way *w, uint64_t now_us)
{
    struct proxy_conn *c = w->conn;
    uint64_t again_us = run_line(w, now_us);
    while (w->first != NULL && w->first != w->unsent && w->first->due_us <= now_us) {
        struct chunk *k = w->first;
        if (k->fate.breaks) {
            proxy_conn_reset(c);
            return UINT64_MAX;
        }
        if (k->end) {
            conn_close(c);
            return UINT64_MAX;
        }
        size_t n = write_some(w, k->data + k->offset, k->size - k->offset);
        k->offset += n;
        release_held(w, n);
        if (k->offset < k->size) {
            return now_us + FULL_AGAIN_US;
        }
        pop(w);
    }
    if (w->first != NULL && w->first != w->unsent) {
        again_us = u64_min(again_us, w->first->due_us);
    }
    return again_us;
}

uint64_t proxy_conn_run(struct proxy_conn *c, uint64_t now_us)
{
    const struct link_state *state = &c->link->state;
    if (c->closing || c->at_gate || state->cut) {
        return UINT64_MAX;
    }
    if (state->clog_until_us > now_us) {
        return state->clog_until_us;
    }
    if (!c->dialled) {
        dial(c);
    }
    uint64_t again_us = UINT64_MAX;
    for (uint32_t i = 0; i < PROXY_WAYS && c->connected && !c->closing; i++) {
        again_us = u64_min(again_us, run_way(&c->ways[i], now_us));
    }
    return again_us;
}

static void run(struct proxy_conn *c)
{
    struct proxy *p = c->link->proxy;
    uint64_t again_us = proxy_conn_run(c, proxy_now(p));
    if (again_us != UINT64_MAX) {
        proxy_wake(p, again_us);
    }
}

/* ---- Reading */

static bool link_is_clean(const struct proxy_link *link, uint64_t now_us)
{
    const struct link_state *s = &link->state;
    return !s->cut && s->delay.max == 0 && s->loss_permyriad == 0 && s->rate == 0 &&
           s->clog_until_us <= now_us;
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *b)
{
    const struct proxy_link *link = ((const struct way *) handle->data)->conn->link;
    uint64_t size = PROXY_READ_MAX;
    uint64_t rate = link->state.rate;
    (void) suggested;
    if (rate > 0) {
        size = u64_min(size, u64_max(RATE_CHUNK_MIN, rate / RATE_CHUNKS));
    }
    *b = uv_buf_init((char *) proxy_scratch(link->proxy), (unsigned int) size);
}

/* Moves a connection from its gate to its link. Returns false if it has none. */
static bool pass_gate(struct proxy_conn *c, struct bytes first)
{
    struct proxy_link *link = proxy_identify(c->link, first);
    if (link == NULL || link->conns_count >= PROXY_CONNS_MAX) {
        return false;
    }
    list_remove(&c->node);
    c->link->conns_count--;
    list_push_back(&link->conns, &c->node);
    link->conns_count++;
    c->link = link;
    c->at_gate = false;
    for (uint32_t i = 0; i < PROXY_WAYS; i++) {
        c->ways[i].line = &link->lines[link->to == c->to ? i : PROXY_WAYS - 1 - i];
    }
    return true;
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *b)
{
    struct way *w = stream->data;
    struct proxy_conn *c = w->conn;
    const uint8_t *data = (const uint8_t *) b->base;
    if (c->closing || n == 0) {
        return;
    }
    if (n < 0 && n != UV_EOF) {
        proxy_conn_reset(c); /* as it was at the other side */
        return;
    }
    size_t size = n == UV_EOF ? 0 : (size_t) n;
    if (c->at_gate) {
        if (size == 0 || !pass_gate(c, bytes_of(data, size))) {
            proxy_conn_reset(c);
            return;
        }
    } else if (n == UV_EOF) {
        w->ended = true;
    } else if (w->first == NULL && link_is_clean(c->link, proxy_now(c->link->proxy))) {
        size_t written = write_some(w, data, size);
        if (written == size) {
            return;
        }
        data += written;
        size -= written;
    }
    push(w, data, size);
    run(c);
    if (!c->closing) {
        proxy_conn_update(c);
    }
}

static void update(struct way *w)
{
    const struct proxy_conn *c = w->conn;
    uint64_t limit = w->reading ? PROXY_HELD_MAX : PROXY_HELD_MAX / 2 + 1;
    bool open = c->connected || (c->at_gate && w == &c->ways[PROXY_MESSAGES]);
    bool want = !c->closing && open && !w->ended && !c->link->state.cut && w->line->held < limit;
    if (want == w->reading) {
        return;
    }
    w->reading = want;
    if (!want) {
        (void) uv_read_stop((uv_stream_t *) &w->tcp); /* never fails */
    } else {
        int rv = uv_read_start((uv_stream_t *) &w->tcp, on_alloc, on_read);
        ASSERT(rv == 0); /* connected, not closing, not reading */
    }
}

void proxy_conn_update(struct proxy_conn *c)
{
    for (uint32_t i = 0; i < PROXY_WAYS; i++) {
        update(&c->ways[i]);
    }
}

/* ---- Its beginning */

static void on_connect(uv_connect_t *request, int status)
{
    struct proxy_conn *c = request->data;
    if (c->closing) {
        return;
    }
    if (status < 0) {
        proxy_conn_reset(c);
        return;
    }
    for (uint32_t i = 0; i < PROXY_WAYS; i++) {
        (void) uv_tcp_nodelay(&c->ways[i].tcp, 1); /* without it is slower, not broken */
    }
    c->connected = true;
    proxy_conn_update(c);
    run(c);
}

static void dial(struct proxy_conn *c)
{
    struct sockaddr_in address;
    struct proxy_link *link = c->link;
    c->dialled = true;
    (void) uv_ip4_addr("127.0.0.1", proxy_peer_port(link->proxy, c->to), &address);
    if (port_connect(&c->connect, &c->ways[PROXY_ANSWERS].tcp, (const struct sockaddr *) &address,
                     on_connect) != 0) {
        proxy_conn_reset(c);
    }
}

void proxy_conn_accept(struct proxy_link *link, struct uv_stream_s *listener)
{
    struct proxy_conn *c = xcalloc(1, sizeof *c);
    uv_loop_t *loop = proxy_loop(link->proxy);
    c->link = link;
    c->to = link->to;
    c->at_gate = link->gate;
    c->connect.data = c;
    list_push_back(&link->conns, &c->node);
    link->conns_count++;
    for (uint32_t i = 0; i < PROXY_WAYS; i++) {
        struct way *w = &c->ways[i];
        int rv = uv_tcp_init(loop, &w->tcp);
        ASSERT(rv == 0); /* makes no socket yet */
        w->tcp.data = w;
        w->to = &c->ways[PROXY_WAYS - 1 - i].tcp;
        w->conn = c;
        w->line = &link->lines[i];
        c->handles++;
        proxy_hold(link->proxy);
    }
    uv_stream_t *near = (uv_stream_t *) &c->ways[PROXY_MESSAGES].tcp;
    if (uv_accept(listener, near) != 0 || link->conns_count > PROXY_CONNS_MAX) {
        proxy_conn_reset(c);
        return;
    }
    proxy_conn_update(c);
    run(c);
}

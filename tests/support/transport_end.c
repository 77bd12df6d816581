/*
 * transport_end.c - see transport_end.h.
 */
#include "tests/support/transport_end.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "net/peer/frame.h"

enum {
    NODES_AT_ONCE = 4,
    PATIENCE_MS = 600 * 1000, /* longer than any test may take */
    POLL_MS = 5,              /* the strangers' sockets are not libuv's */
};

struct tls_identity *transport_keys[KEYS_COUNT];
struct stranger strangers[STRANGERS_MAX];

static uv_loop_t loop;
static uv_timer_t heartbeat;
static struct end nodes[NODES_AT_ONCE];
static uint32_t nodes_count;

/* ---- Callbacks of a node ---- */

/* All that a hello says is who it is from. */
static int make_hello(void *ctx, uint32_t to, struct buf *out)
{
    struct end *n = ctx;
    uint8_t hello[4];
    n->hellos++;
    n->last_to = to;
    enc_put_u32(hello, n->options.self);
    return buf_append(out, hello, sizeof hello);
}

static int on_hello(void *ctx, const struct transport_greeting *g, uint32_t *ret_peer,
                    struct buf *why)
{
    struct end *n = ctx;
    uint32_t from = g->body.size == 4 ? enc_get_u32(g->body.data) : NOBODY;
    n->answers += g->dialled != 0;
    if (from == NOBODY || (g->dialled != 0 && g->dialled != from)) {
        return buf_printf(why, "answers as node %u", from) == OK ? ERR_MISMATCH : ERR_LIMIT;
    }
    memcpy(n->last_key, g->key, TLS_KEY_SIZE);
    *ret_peer = from;
    return OK;
}

static void on_closed(void *ctx)
{
    ((struct end *) ctx)->t = NULL;
}

static int on_frame(void *ctx, uint32_t peer, const uint8_t *key, struct blob *body)
{
    struct end *n = ctx;
    memcpy(n->last_key, key, TLS_KEY_SIZE);
    n->frames++;
    n->body_bytes += body->size;
    n->last_peer = peer;
    buf_clear(&n->last);
    int err = buf_append_bytes(&n->last, blob_bytes(body));
    ASSERT(err == OK);
    if (n->close_in_frame) {
        transport_close(n->t, on_closed, n);
    }
    return n->refuse_frames ? ERR_MALFORMED : OK;
}

static void on_link(void *ctx, uint32_t peer, bool up, const char *reason)
{
    struct end *n = ctx;
    (void) peer;
    n->ups += up;
    n->downs += !up;
    (void) snprintf(n->reason, sizeof n->reason, "%s", reason);
}

static void on_loss(void *ctx, uint32_t peer)
{
    struct end *n = ctx;
    (void) peer;
    n->losses++;
    n->frames_before_loss = n->frames;
}

static void on_refused(void *ctx, const char *address, const char *reason)
{
    struct end *n = ctx;
    n->refused++;
    (void) snprintf(n->refused_reason, sizeof n->refused_reason, "%s %s", address, reason);
}

/* ---- Nodes ---- */

struct uv_loop_s *transport_loop(void)
{
    return &loop;
}

struct end *end_new(uint32_t id)
{
    ASSERT(nodes_count < NODES_AT_ONCE);
    struct end *n = &nodes[nodes_count++];
    *n = (struct end){0};
    buf_init(&n->last, FRAME_MAX);
    n->options = (struct transport_options){
        .listen_host = "127.0.0.1",
        .self = id,
        .queue_bytes_max = 8 * 1024 * 1024,
        .queue_frames_max = 10000,
        .frame_size_max = FRAME_MAX,
        .reconnect_min_ms = 1,
        .reconnect_max_ms = 20,
        .connect_timeout_ms = PATIENCE_MS,
        .handshake_timeout_ms = PATIENCE_MS,
        .seed = id,
        .identity = transport_keys[id % KEYS_COUNT],
        .make_hello = make_hello,
        .on_hello = on_hello,
        .on_frame = on_frame,
        .on_link = on_link,
        .on_loss = on_loss,
        .on_refused = on_refused,
        .ctx = n,
    };
    return n;
}

void end_open(struct end *n)
{
    int err = transport_new(&loop, &n->options, &n->t, NULL);
    ASSERT(err == OK);
}

struct end *end_start(uint32_t id)
{
    struct end *n = end_new(id);
    end_open(n);
    return n;
}

void end_stop(struct end *n)
{
    if (n->t != NULL && !n->close_in_frame) {
        transport_close(n->t, on_closed, n);
    }
    run_until(n->t == NULL);
}

void end_dial(struct end *from, uint32_t id, const char *host, uint16_t port)
{
    const struct transport_peer peer = {id, host, port};
    int err = transport_add_peer(from->t, &peer);
    ASSERT(err == OK);
}

void start_two(struct end **ret_a, struct end **ret_b)
{
    struct end *a = end_start(1);
    struct end *b = end_start(2);
    end_dial(a, 2, "127.0.0.1", transport_port(b->t));
    end_dial(b, 1, "127.0.0.1", transport_port(a->t));
    run_until(transport_connected(a->t, 2) && transport_connected(b->t, 1));
    *ret_a = a;
    *ret_b = b;
}

int send_to(struct end *n, uint32_t peer, const char *text)
{
    return transport_send(n->t, peer, TRANSPORT_BULK, bytes_str(text), NULL, NULL, 0);
}

struct transport_stats stats_of(const struct end *n)
{
    struct transport_stats s;
    transport_stats(n->t, &s);
    return s;
}

/* ---- Strangers ---- */

static struct stranger *stranger_of(int fd)
{
    struct stranger *s = strangers;
    while (s->fd != 0) {
        s++;
        ASSERT(s < strangers + STRANGERS_MAX);
    }
    ASSERT(fd > 0);
    *s = (struct stranger){.fd = fd};
    buf_init(&s->out, SIZE_MAX);
    buf_init(&s->heard, SIZE_MAX);
    return s;
}

void stranger_free(struct stranger *s)
{
    if (s->speaks_tls) {
        tls_release(&s->tls);
    }
    buf_release(&s->out);
    buf_release(&s->heard);
    (void) close(s->fd);
    s->fd = 0;
}

static void stranger_hear(struct stranger *s, struct bytes in)
{
    uint8_t plain[TLS_RECORD_SIZE];
    size_t n = 0;
    while (s->speaks_tls && tls_receive(&s->tls, &in, plain, sizeof plain, &n) == OK) {
        int err = buf_append(&s->heard, plain, n);
        ASSERT(err == OK);
    }
}

static void stranger_turn(struct stranger *s)
{
    uint8_t in[65536];
    ssize_t n = s->out.size == 0 ? 0 : send(s->fd, s->out.data, s->out.size, MSG_DONTWAIT);
    buf_consume(&s->out, n > 0 ? (size_t) n : 0);
    if (s->deaf) {
        return;
    }
    n = recv(s->fd, in, sizeof in, MSG_DONTWAIT);
    s->closed = s->closed || n == 0 || (n < 0 && errno == ECONNRESET);
    if (n > 0) {
        stranger_hear(s, bytes_of(in, (size_t) n));
    }
}

static struct sockaddr_in loopback(uint8_t host, uint16_t port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    address.sin_addr.s_addr = htonl(0x7f000000 + host);
    return address;
}

struct stranger *stranger_dial(const struct end *n, uint8_t host)
{
    struct sockaddr_in from = loopback(host, 0);
    struct sockaddr_in to = loopback(1, transport_port(n->t));
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    bool good = bind(fd, (const struct sockaddr *) &from, sizeof from) == 0 &&
                connect(fd, (const struct sockaddr *) &to, sizeof to) == 0;
    ASSERT(good);
    return stranger_of(fd);
}

int listen_raw(uint16_t *ret_port)
{
    struct sockaddr_in address = loopback(1, 0);
    socklen_t size = sizeof address;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    bool good = bind(fd, (const struct sockaddr *) &address, size) == 0 && listen(fd, 8) == 0 &&
                getsockname(fd, (struct sockaddr *) &address, &size) == 0;
    ASSERT(good);
    *ret_port = ntohs(address.sin_port);
    return fd;
}

struct stranger *stranger_accept(int listener)
{
    struct pollfd queue = {.fd = listener, .events = POLLIN};
    run_until(poll(&queue, 1, 0) == 1); /* the node dials */
    return stranger_of(accept(listener, NULL, NULL));
}

void listen_end(int listener)
{
    (void) close(listener);
}

void stranger_begin_tls(struct stranger *s, const struct tls_identity *key, bool accepted)
{
    s->speaks_tls = true;
    tls_init(&s->tls, key, accepted, &s->out);
    if (!accepted) {
        stranger_hear(s, bytes_of(NULL, 0));
    }
}

void stranger_say(struct stranger *s, struct bytes body)
{
    uint8_t header[FRAME_HEADER_SIZE];
    enc_put_u32(header, (uint32_t) body.size);
    bool good =
        tls_send(&s->tls, bytes_of(header, sizeof header)) == OK && tls_send(&s->tls, body) == OK;
    ASSERT(good);
}

bool stranger_say_hello(struct stranger *s, uint32_t id)
{
    uint8_t hello[5] = {1};
    enc_put_u32(hello + 1, id);
    run_until(s->closed || tls_key(&s->tls) != NULL);
    if (!s->closed) {
        stranger_say(s, bytes_of(hello, sizeof hello));
    }
    return !s->closed;
}

struct stranger *stranger_greet(const struct end *n, uint32_t id)
{
    struct stranger *s = stranger_dial(n, 1);
    stranger_begin_tls(s, transport_keys[0], false);
    (void) stranger_say_hello(s, id); /* what the node makes of it is the test's */
    return s;
}

struct stranger *start_deaf_peer(struct end *a)
{
    uint16_t port = 0;
    int listener = listen_raw(&port);
    end_dial(a, 2, "127.0.0.1", port);
    struct stranger *s = stranger_accept(listener);
    listen_end(listener);
    stranger_begin_tls(s, transport_keys[2], true);
    (void) stranger_say_hello(s, 2); /* the next line waits for it */
    run_until(transport_connected(a->t, 2));
    s->deaf = true;
    return s;
}

/* ---- The loop ---- */

void turn(void)
{
    for (struct stranger *s = strangers; s < strangers + STRANGERS_MAX; s++) {
        if (s->fd != 0) {
            stranger_turn(s);
        }
    }
    (void) uv_run(&loop, UV_RUN_ONCE); /* says only whether something is left */
}

static void on_heartbeat(uv_timer_t *timer)
{
    (void) timer; /* wakes the loop */
}

int transport_setup(void **state)
{
    (void) state;
    nodes_count = 0;
    (void) alarm(300); /* ends a test whose condition never holds */
    return uv_loop_init(&loop) != 0 || uv_timer_init(&loop, &heartbeat) != 0 ||
           uv_timer_start(&heartbeat, on_heartbeat, POLL_MS, POLL_MS) != 0;
}

int transport_teardown(void **state)
{
    (void) state;
    for (uint32_t i = 0; i < nodes_count; i++) {
        end_stop(&nodes[i]);
        buf_release(&nodes[i].last);
    }
    for (struct stranger *s = strangers; s < strangers + STRANGERS_MAX; s++) {
        if (s->fd != 0) {
            stranger_free(s);
        }
    }
    uv_close((uv_handle_t *) &heartbeat, NULL);
    (void) uv_run(&loop, UV_RUN_NOWAIT); /* closes the timer, and nothing else */
    return uv_loop_close(&loop);
}

int transport_group_setup(void **state)
{
    char path[] = "/tmp/test-transport.XXXXXX";
    int fd = mkstemp(path);
    (void) state;
    for (size_t i = 0; i < KEYS_COUNT; i++) {
        if (fd < 0 || unlink(path) != 0 || tls_identity_create(path, NULL) != OK ||
            tls_identity_open(path, &transport_keys[i], NULL) != OK) {
            return -1;
        }
    }
    (void) close(fd);
    return unlink(path);
}

int transport_group_teardown(void **state)
{
    (void) state;
    for (size_t i = 0; i < KEYS_COUNT; i++) {
        tls_identity_free(transport_keys[i]);
    }
    return 0;
}

/* ---- Lanes ---- */

struct dialler start_dialler(struct end *n)
{
    struct dialler d = {.node = n};
    n->options.urgent_lane = true;
    end_open(n);
    uint16_t port = 0;
    d.listener = listen_raw(&port);
    end_dial(d.node, 2, "127.0.0.1", port);
    d.bulk = stranger_accept(d.listener);
    stranger_begin_tls(d.bulk, transport_keys[2], true);
    const bool greeted = stranger_say_hello(d.bulk, 2);
    ASSERT(greeted);
    run_until(transport_connected(d.node->t, 2));
    return d;
}

struct stranger *say_urgent_hello(struct stranger *s)
{
    static const uint8_t urgent_hello[] = {2};
    run_until(s->closed || tls_key(&s->tls) != NULL);
    if (!s->closed) {
        stranger_say(s, bytes_of(urgent_hello, sizeof urgent_hello));
    }
    return s;
}

struct stranger *accept_urgent_lane(const struct dialler *d, uint32_t key)
{
    struct stranger *s = stranger_accept(d->listener);
    stranger_begin_tls(s, transport_keys[key], true);
    say_urgent_hello(s);
    run_until(s->closed || transport_has_urgent_lane(d->node->t, 2));
    return s;
}

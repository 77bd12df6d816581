/*
 * bench_transport.c - what a frame costs between two nodes: both ends, system calls and TLS.
 *
 *     bench_transport [FRAMES]
 *
 * Two transports in one loop. One sends a few frames in a turn, the other answers with one; for
 * some sizes and numbers, the CPU time for each frame. For instructions: valgrind --tool=callgrind.
 */

#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/peer/transport.h"
#include "net/tls/tls.h"

struct node {
    struct transport *t;
    uint64_t frames;
};

static int make_hello(void *ctx, uint32_t to, struct buf *out)
{
    (void) ctx;
    /* Whoever dials this bench is the other node. */
    const uint8_t self = to == 2 ? 1 : 2;
    return buf_append(out, &self, 1);
}

static int on_hello(void *ctx, const struct transport_greeting *g, uint32_t *ret_peer,
                    struct buf *why)
{
    (void) ctx;
    (void) why;
    *ret_peer = g->body.data[0];
    return OK;
}

static int on_frame(void *ctx, uint32_t peer, const uint8_t *key, struct blob *body)
{
    struct node *n = ctx;
    (void) peer;
    (void) key;
    (void) body;
    n->frames++;
    return OK;
}

static struct tls_identity *make_identity(void)
{
    char path[] = "/tmp/bench-transport.XXXXXX";
    struct tls_identity *identity = NULL;
    int fd = mkstemp(path);
    ASSERT(fd >= 0);
    (void) close(fd);
    (void) unlink(path);
    int err = tls_identity_create(path, NULL);
    ASSERT(err == OK);
    err = tls_identity_open(path, &identity, NULL);
    ASSERT(err == OK);
    (void) unlink(path);
    return identity;
}

static void start(uv_loop_t *loop, struct node *n, uint32_t id, const struct tls_identity *identity)
{
    const struct transport_options o = {
        .listen_host = "127.0.0.1",
        .self = id,
        .queue_bytes_max = 64 << 20,
        .queue_frames_max = 65536,
        .frame_size_max = 8 << 20,
        .reconnect_min_ms = 1,
        .reconnect_max_ms = 10,
        .connect_timeout_ms = 5000,
        .handshake_timeout_ms = 5000,
        .identity = identity,
        .make_hello = make_hello,
        .on_hello = on_hello,
        .on_frame = on_frame,
        .ctx = n,
    };
    int err = transport_new(loop, &o, &n->t, NULL);
    ASSERT(err == OK);
}

static void connect_to(const struct node *from, uint32_t id, const struct node *to)
{
    const struct transport_peer peer = {id, "127.0.0.1", transport_port(to->t)};
    int err = transport_add_peer(from->t, &peer);
    ASSERT(err == OK);
}

static void send_frames(struct node *from, uint32_t to, uint32_t count, struct blob *payload)
{
    static const uint8_t head[60];
    const struct bytes part = blob_bytes(payload);
    for (uint32_t i = 0; i < count; i++) {
        int err = transport_send(from->t, to, TRANSPORT_BULK, bytes_of(head, sizeof head),
                                 &part, &payload, 1);
        ASSERT(err == OK);
    }
    transport_flush(from->t);
}

static double cpu_us(void)
{
    struct timespec ts;
    int rc = clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &ts);
    ASSERT(rc == 0);
    return (double) ts.tv_sec * 1e6 + (double) ts.tv_nsec / 1e3;
}

int main(int argc, char **argv)
{
    static const struct {
        uint32_t together;
        size_t size;
    } cases[] = {{1, 0}, {1, 300}, {8, 300}, {1, 10000}, {1, 100000}, {1, 1000000}};
    uint64_t frames = argc > 1 ? strtoull(argv[1], NULL, 10) : 100000;
    struct tls_identity *identity = make_identity();
    uv_loop_t loop;
    struct node a = {0};
    struct node b = {0};
    int rv = uv_loop_init(&loop);
    ASSERT(rv == 0);
    start(&loop, &a, 1, identity);
    start(&loop, &b, 2, identity);
    connect_to(&a, 2, &b);
    connect_to(&b, 1, &a);
    while (!transport_connected(a.t, 2) || !transport_connected(b.t, 1)) {
        (void) uv_run(&loop, UV_RUN_ONCE);
    }
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        uint32_t together = cases[i].together;
        struct blob *payload = blob_new(cases[i].size);
        struct blob *nothing = blob_new(0);
        uint64_t turns = u64_max(frames / together / (1 + cases[i].size / 10000), 100);
        double before = cpu_us();
        for (uint64_t turn = 0; turn < turns; turn++) {
            uint64_t got = b.frames + together;
            send_frames(&a, 2, together, payload);
            while (b.frames < got) {
                (void) uv_run(&loop, UV_RUN_ONCE);
            }
            got = a.frames + 1;
            send_frames(&b, 1, 1, nothing);
            while (a.frames < got) {
                (void) uv_run(&loop, UV_RUN_ONCE);
            }
        }
        printf("%u of %zu bytes and an answer: %.2f us of CPU\n", together, cases[i].size + 60,
               (cpu_us() - before) / (double) turns);
        blob_unref(payload);
        blob_unref(nothing);
    }
    transport_close(a.t, NULL, NULL);
    transport_close(b.t, NULL, NULL);
    (void) uv_run(&loop, UV_RUN_DEFAULT);
    tls_identity_free(identity);
    return uv_loop_close(&loop);
}

/*
 * test_proxy.c - what the links of the proxy do to bytes, between two ends that the test holds.
 *
 * Nothing sleeps: the loop runs until a condition holds. That something does not arrive is seen by
 * what was sent later, on a slower way, and did.
 */
#include "tests/lab/real/proxy.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <uv.h>

#include "base/mem.h"
#include "base/rng.h"
#include "tests/lab/real/process.h"
#include "tests/support/test.h"

#define LIMIT_US UINT64_C(120000000) /* only ends a hang */
#define HOUR_US UINT64_C(3600000000)
#define POLL_MS 1

struct fixture {
    uv_loop_t loop;
    uv_timer_t poll;
    uint16_t ports[2];
    int listeners[2]; /* of the nodes; -1: the node is down */
    struct link_layer *l;
    bool closed;
    struct buf got; /* by the last pull */
};

static struct fixture *now;

static uint64_t now_us(void)
{
    return uv_hrtime() / 1000;
}

static void on_poll(uv_timer_t *timer)
{
    uv_stop(timer->loop);
}

static void turn(struct fixture *f)
{
    (void) uv_run(&f->loop, UV_RUN_DEFAULT); /* until the timer stops it */
}

static void set_nonblocking(int fd)
{
    assert_int_equal(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
}

static int listen_at(uint16_t port)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons(port)};
    int on = 1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    a.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on), 0);
    assert_int_equal(bind(fd, (const struct sockaddr *) &a, sizeof a), 0);
    assert_int_equal(listen(fd, 128), 0);
    set_nonblocking(fd);
    return fd;
}

static struct fixture *fixture_new(void)
{
    struct fixture *f = xcalloc(1, sizeof *f);
    struct buf error;
    now = f;
    buf_init(&error, 1024);
    buf_init(&f->got, 256 << 20);
    assert_int_equal(uv_loop_init(&f->loop), 0);
    assert_int_equal(uv_timer_init(&f->loop, &f->poll), 0);
    assert_int_equal(uv_timer_start(&f->poll, on_poll, POLL_MS, POLL_MS), 0);
    assert_int_equal(processes_ports(2, f->ports, &error), OK);
    for (uint32_t i = 0; i < 2; i++) {
        f->listeners[i] = listen_at(f->ports[i]);
    }
    const struct proxy_options options = {.nodes = 2, .peer_ports = f->ports, .seed = 7};
    assert_int_equal(proxy_new(&f->loop, &options, &f->l, &error), OK);
    buf_release(&error);
    return f;
}

static void on_closed(void *ctx)
{
    struct fixture *f = ctx;
    f->closed = true;
}

static int teardown(void **state)
{
    struct fixture *f = now;
    (void) state;
    if (f == NULL) {
        return 0;
    }
    f->l->ops->close(f->l, on_closed, f);
    uv_close((uv_handle_t *) &f->poll, NULL);
    (void) uv_run(&f->loop, UV_RUN_DEFAULT);
    assert_true(f->closed);
    assert_int_equal(uv_loop_close(&f->loop), 0);
    for (uint32_t i = 0; i < 2; i++) {
        if (f->listeners[i] >= 0) {
            (void) close(f->listeners[i]);
        }
    }
    buf_release(&f->got);
    free(f);
    now = NULL;
    return 0;
}

static void set(struct fixture *f, uint32_t from, struct link_state state)
{
    assert_int_equal(f->l->ops->set(f->l, from, 3 - from, &state), OK);
}

static struct link_stats stats_of(struct fixture *f, uint32_t from)
{
    struct link_stats stats;
    f->l->ops->stats(f->l, from, 3 - from, &stats);
    return stats;
}

/* Dials as node `from`; the other end comes by far_end. */
static int dial(struct fixture *f, uint32_t from)
{
    struct sockaddr_in a = {.sin_family = AF_INET};
    char host[64];
    uint16_t port = 0;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    f->l->ops->address(f->l, from, 3 - from, host, &port);
    assert_string_equal(host, "127.0.0.1");
    a.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    a.sin_port = htons(port);
    assert_int_equal(connect(fd, (const struct sockaddr *) &a, sizeof a), 0);
    set_nonblocking(fd);
    return fd;
}

/* The connection that arrived at node `to`. */
static int far_end(struct fixture *f, uint32_t to)
{
    uint64_t end = now_us() + LIMIT_US;
    for (;;) {
        int fd = accept(f->listeners[to - 1], NULL, NULL);
        if (fd >= 0) {
            set_nonblocking(fd);
            return fd;
        }
        assert_true(now_us() < end);
        turn(f);
    }
}

/* Takes what has arrived; false when the stream has ended, with its reason. */
static bool pull(struct fixture *f, int fd, int *ret_end)
{
    for (;;) {
        assert_int_equal(buf_reserve(&f->got, 1 << 16), OK);
        ssize_t n = recv(fd, f->got.data + f->got.size, 1 << 16, 0);
        if (n > 0) {
            buf_advance(&f->got, (size_t) n);
        } else if (n < 0 && errno == EAGAIN) {
            return true;
        } else {
            *ret_end = n == 0 ? 0 : errno;
            return false;
        }
    }
}

static void pull_until(struct fixture *f, int fd, size_t size)
{
    uint64_t end = now_us() + LIMIT_US;
    int why = 0;
    while (f->got.size < size) {
        assert_true(now_us() < end);
        assert_true(pull(f, fd, &why));
        if (f->got.size < size) {
            turn(f);
        }
    }
}

/* Runs until the stream ends; 0 or its errno. */
static int wait_end(struct fixture *f, int fd)
{
    uint64_t end = now_us() + LIMIT_US;
    int why = 0;
    while (pull(f, fd, &why)) {
        assert_true(now_us() < end);
        turn(f);
    }
    return why;
}

/* Writes all of it, as the socket takes it, pulling at the other end meanwhile. */
static void push_all(struct fixture *f, int fd, int other, struct bytes data)
{
    uint64_t end = now_us() + LIMIT_US;
    int why = 0;
    while (data.size > 0) {
        ssize_t n = send(fd, data.data, data.size, MSG_NOSIGNAL);
        if (n > 0) {
            data = bytes_of(data.data + n, data.size - (size_t) n);
            continue;
        }
        assert_int_equal(errno, EAGAIN);
        assert_true(now_us() < end);
        assert_true(pull(f, other, &why));
        turn(f);
    }
}

static void close_reset(int fd)
{
    const struct linger at_once = {.l_onoff = 1};
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once), 0);
    (void) close(fd);
}

static void say(int fd, const char *text)
{
    assert_int_equal(send(fd, text, strlen(text), MSG_NOSIGNAL), strlen(text));
}

static void expect(struct fixture *f, int fd, const char *text)
{
    pull_until(f, fd, strlen(text));
    assert_int_equal(f->got.size, strlen(text));
    assert_memory_equal(f->got.data, text, strlen(text));
    buf_clear(&f->got);
}

static void make_bytes(struct buf *out, size_t size)
{
    struct rng rng;
    rng_init(&rng, 3);
    buf_init(out, size);
    assert_int_equal(buf_reserve(out, size), OK);
    for (size_t i = 0; i < size; i++) {
        out->data[i] = (uint8_t) rng_below(&rng, 256);
    }
    buf_advance(out, size);
}

TEST_FIXTURE(NULL, teardown)

TEST(test_proxy_clean_link_passes_bytes_both_ways)
{
    struct fixture *f = fixture_new();
    struct buf bytes;
    make_bytes(&bytes, 5 << 20);
    int near = dial(f, 1);
    int far = far_end(f, 2);
    const int ends[] = {near, far};
    for (size_t i = 0; i < 2; i++) {
        push_all(f, ends[i], ends[1 - i], buf_bytes(&bytes));
        pull_until(f, ends[1 - i], bytes.size);
        assert_int_equal(f->got.size, bytes.size);
        assert_memory_equal(f->got.data, bytes.data, bytes.size);
        buf_clear(&f->got);
    }
    struct link_stats stats = stats_of(f, 1);
    assert_int_equal(stats.bytes, 2 * bytes.size);
    assert_int_equal(stats.resets + stats.stalls + stats.refused, 0);
    assert_int_equal(stats_of(f, 2).bytes, 0); /* the other direction has its own */
    buf_release(&bytes);
    (void) close(near);
    (void) close(far);
}

static void delay_and_order(struct fixture *f, int from, int to)
{
    set(f, 1, (struct link_state){.delay = {40000, 60000}});
    uint64_t since = now_us();
    say(from, "x");
    expect(f, to, "x");
    assert_true(now_us() - since >= 40000);
    set(f, 1, (struct link_state){.delay = {300, 9000}});
    uint8_t sent[200];
    for (uint32_t i = 0; i < sizeof sent; i++) { /* a chunk each */
        sent[i] = (uint8_t) i;
        assert_int_equal(send(from, &sent[i], 1, MSG_NOSIGNAL), 1);
        turn(f);
    }
    pull_until(f, to, sizeof sent);
    assert_memory_equal(f->got.data, sent, sizeof sent);
    buf_clear(&f->got);
    set(f, 1, (struct link_state){.delay = {100000, 100000}});
    say(from, "first,");
    for (uint32_t i = 0; i < 5; i++) {
        turn(f);
    }
    set(f, 1, (struct link_state){0}); /* what comes now overtakes nothing */
    say(from, "second");
    expect(f, to, "first,second");
}

TEST(test_proxy_delay_is_kept_and_order_too)
{
    struct fixture *f = fixture_new();
    int near = dial(f, 1);
    int far = far_end(f, 2);
    delay_and_order(f, near, far);
    delay_and_order(f, far, near);
    (void) close(near);
    (void) close(far);
}

/* As a handshake does; what the other link is like does not matter. */
TEST(test_proxy_round_trip_takes_the_delay_twice)
{
    enum { TRIPS = 5, DELAY_US = 10000 };
    struct fixture *f = fixture_new();
    set(f, 1, (struct link_state){.delay = {DELAY_US, DELAY_US}});
    set(f, 2, (struct link_state){.cut = true});
    int near = dial(f, 1);
    int far = far_end(f, 2);
    uint64_t since = now_us();
    for (uint32_t i = 0; i < TRIPS; i++) {
        say(near, "question");
        expect(f, far, "question");
        say(far, "answer");
        expect(f, near, "answer");
    }
    assert_true(now_us() - since >= 2 * TRIPS * DELAY_US);
    (void) close(near);
    (void) close(far);
}

/* What is due late on one link holds up nothing on another. */
TEST(test_proxy_links_wait_each_for_itself)
{
    struct fixture *f = fixture_new();
    int near = dial(f, 1);
    int far = far_end(f, 2);
    int back_near = dial(f, 2);
    int back_far = far_end(f, 1);
    int why = 0;
    set(f, 1, (struct link_state){.delay = {20000, 20000}});
    set(f, 2, (struct link_state){.delay = {HOUR_US, HOUR_US}});
    say(near, "soon");
    turn(f);
    say(back_near, "late");
    expect(f, far, "soon");
    assert_true(pull(f, back_far, &why));
    assert_int_equal(f->got.size, 0);
    const int all[] = {near, far, back_near, back_far};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
        (void) close(all[i]);
    }
}

/* A cut of one direction, and the other goes on, with its answers. */
TEST(test_proxy_cut_direction_loses_what_is_sent)
{
    struct fixture *f = fixture_new();
    int near = dial(f, 1);
    int far = far_end(f, 2);
    int back_near = dial(f, 2);
    int back_far = far_end(f, 1);
    int why = -1;
    say(near, "before");
    expect(f, far, "before");
    int gone = dial(f, 1);
    int gone_far = far_end(f, 2);
    set(f, 1, (struct link_state){.cut = true});
    set(f, 2, (struct link_state){.delay = {30000, 30000}});
    say(near, "lost");
    say(far, "lost answer");
    close_reset(gone);     /* nobody hears of that either */
    int late = dial(f, 1); /* accepted, but nobody hears of it */
    say(late, "lost too");
    say(back_near, "back");
    expect(f, back_far, "back");
    say(back_far, "answer");
    expect(f, back_near, "answer");
    assert_true(pull(f, near, &why)); /* still open */
    assert_true(pull(f, far, &why));
    assert_true(pull(f, gone_far, &why));
    assert_int_equal(f->got.size, 0);
    assert_true(accept(f->listeners[1], NULL, NULL) < 0);
    assert_true(pull(f, late, &why));
    set(f, 1, (struct link_state){0});
    assert_int_equal(wait_end(f, near), ECONNRESET);
    assert_int_equal(wait_end(f, late), ECONNRESET);
    assert_int_equal(wait_end(f, far), ECONNRESET);
    assert_int_equal(f->got.size, 0);
    assert_int_equal(wait_end(f, gone_far), ECONNRESET);
    assert_int_equal(stats_of(f, 1).resets, 3);
    int again = dial(f, 1);
    int again_far = far_end(f, 2);
    say(again, "after");
    expect(f, again_far, "after");
    say(back_near, "on"); /* that one was never broken */
    expect(f, back_far, "on");
    const int all[] = {near, far, back_near, back_far, gone_far, late, again, again_far};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
        (void) close(all[i]);
    }
}

/* What waits in the proxy when a cut begins is lost; who ends during it is not heard of. */
TEST(test_proxy_cut_takes_what_is_under_way)
{
    struct fixture *f = fixture_new();
    int near = dial(f, 1);
    int far = far_end(f, 2);
    int why = -1;
    set(f, 1, (struct link_state){.delay = {30000, 30000}});
    uint64_t passed;
    do { /* on a busy machine the turns may outlast the delay */
        passed = stats_of(f, 1).bytes;
        say(near, "under way");
        for (uint32_t i = 0; i < 5; i++) {
            turn(f);
        }
    } while (stats_of(f, 1).bytes != passed);
    set(f, 1, (struct link_state){.cut = true});
    set(f, 2, (struct link_state){.delay = {60000, 60000}});
    (void) close(far);
    int back_near = dial(f, 2);
    int back_far = far_end(f, 1);
    say(back_near, "later");
    expect(f, back_far, "later");
    assert_true(pull(f, near, &why)); /* not told of the end */
    set(f, 1, (struct link_state){0});
    assert_int_equal(wait_end(f, near), ECONNRESET);
    assert_int_equal(stats_of(f, 1).bytes, passed);
    (void) close(near);
    (void) close(back_near);
    (void) close(back_far);
}

TEST(test_proxy_clogged_link_passes_all_on_later)
{
    struct fixture *f = fixture_new();
    int near = dial(f, 1);
    int far = far_end(f, 2);
    uint64_t until = now_us() + 80000;
    set(f, 1, (struct link_state){.clog_until_us = until});
    say(near, "held");
    int late = dial(f, 1); /* its dial is held too */
    say(late, "dialled");
    expect(f, far, "held");
    assert_true(now_us() >= until);
    int late_far = far_end(f, 2);
    expect(f, late_far, "dialled");
    until = now_us() + HOUR_US;
    set(f, 1, (struct link_state){.clog_until_us = until});
    say(near, "on");
    turn(f);
    set(f, 1, (struct link_state){0}); /* ends early */
    expect(f, far, "on");
    const int all[] = {near, far, late, late_far};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
        (void) close(all[i]);
    }
}

TEST(test_proxy_rate_bounds_bytes_a_second)
{
    struct fixture *f = fixture_new();
    static const uint8_t data[300000];
    int near = dial(f, 1);
    int far = far_end(f, 2);
    set(f, 1, (struct link_state){.rate = 100000});
    uint64_t since = now_us();
    push_all(f, near, far, bytes_of(data, 30000));
    pull_until(f, far, 30000);
    assert_true(now_us() - since >= 300000);
    buf_clear(&f->got);
    /* A rate that is lifted does not hold back what waited for the line: at most one chunk.
     * At the old rate, all of it would take longer than LIMIT_US. */
    set(f, 1, (struct link_state){.rate = 2000});
    push_all(f, near, far, bytes_of(data, sizeof data));
    for (uint32_t i = 0; i < 5; i++) {
        turn(f);
    }
    set(f, 1, (struct link_state){.rate = 10000000});
    pull_until(f, far, sizeof data);
    buf_clear(&f->got);
    /* Nor does the line hold back others for it, and it never does answers. */
    int other = dial(f, 1);
    int other_far = far_end(f, 2);
    set(f, 1, (struct link_state){.rate = 1});
    assert_int_equal(send(near, data, 1400, MSG_NOSIGNAL), 1400); /* longer than LIMIT_US */
    for (uint32_t i = 0; i < 5; i++) {
        turn(f);
    }
    say(far, "y");
    expect(f, near, "y");
    set(f, 1, (struct link_state){.rate = 10000000});
    say(other, "x");
    expect(f, other_far, "x");
    const int all[] = {near, far, other, other_far};
    for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
        (void) close(all[i]);
    }
}

TEST(test_proxy_lost_chunk_is_a_stall)
{
    struct fixture *f = fixture_new();
    int near = dial(f, 1);
    int far = far_end(f, 2);
    uint64_t slowest_us = 0;
    uint32_t sent = 0;
    set(f, 1, (struct link_state){.loss_permyriad = 2000});
    while (stats_of(f, 1).stalls == 0) {
        uint64_t since = now_us();
        say(near, "x");
        expect(f, far, "x");
        slowest_us = u64_max(slowest_us, now_us() - since);
        sent++;
        assert_true(sent < 1000);
    }
    assert_true(slowest_us >= 200000);
    assert_int_equal(stats_of(f, 1).bytes, sent);
    (void) close(near);
    (void) close(far);
}

TEST(test_proxy_chunk_lost_again_and_again_is_a_reset)
{
    struct fixture *f = fixture_new();
    int near = dial(f, 1);
    int far = far_end(f, 2);
    int other = dial(f, 1);
    int other_far = far_end(f, 2);
    const int all[] = {near, far, other, other_far};
    set(f, 1, (struct link_state){.loss_permyriad = 10000});
    uint64_t since = now_us();
    say(near, "x");
    say(other_far, "answer");
    for (size_t i = 0; i < ARRAY_SIZE(all); i++) {
        assert_int_equal(wait_end(f, all[i]), ECONNRESET);
        assert_true(now_us() - since >= (200 + 400 + 800 + 1600 + 3200) * 1000);
        (void) close(all[i]);
    }
    assert_int_equal(stats_of(f, 1).stalls, 10);
    assert_int_equal(stats_of(f, 1).resets, 2);
    assert_int_equal(stats_of(f, 1).bytes, 0);
}

/* Sends until nothing more is taken for some turns; gives how much was. */
static size_t fill(struct fixture *f, int fd, struct bytes data)
{
    size_t taken = 0;
    uint32_t still = 0;
    while (still < 50 && taken < data.size) {
        ssize_t n = send(fd, data.data + taken, data.size - taken, MSG_NOSIGNAL);
        still = n > 0 ? 0 : still + 1;
        taken += n > 0 ? (size_t) n : 0;
        turn(f);
    }
    return taken;
}

/* Bytes that wait are bounded, and none is lost. */
TEST(test_proxy_held_bytes_are_bounded)
{
    struct fixture *f = fixture_new();
    struct buf bytes;
    make_bytes(&bytes, 30 << 20);
    int near = dial(f, 1);
    int far = far_end(f, 2);
    const int ends[] = {near, far};
    for (size_t i = 0; i < 2; i++) {
        set(f, 1, (struct link_state){.clog_until_us = now_us() + HOUR_US});
        size_t taken = fill(f, ends[i], buf_bytes(&bytes));
        assert_true(taken >= PROXY_HELD_MAX);
        assert_true(taken < PROXY_HELD_MAX + (12 << 20)); /* and what two sockets have */
        set(f, 1, (struct link_state){0});
        push_all(f, ends[i], ends[1 - i], bytes_of(bytes.data + taken, bytes.size - taken));
        pull_until(f, ends[1 - i], bytes.size);
        assert_memory_equal(f->got.data, bytes.data, bytes.size);
        buf_clear(&f->got);
    }
    buf_release(&bytes);
    (void) close(near);
    (void) close(far);
}

/* Who reads nothing is answered all the same; who is gone holds up nobody with what it asked. */
TEST(test_proxy_full_way_holds_up_no_answer)
{
    struct fixture *f = fixture_new();
    struct buf bytes;
    make_bytes(&bytes, 30 << 20);
    int near = dial(f, 1);
    int far = far_end(f, 2);
    assert_true(fill(f, near, buf_bytes(&bytes)) < bytes.size);
    say(far, "answer");
    expect(f, near, "answer");
    (void) close(near);
    assert_int_equal(fill(f, far, buf_bytes(&bytes)), bytes.size);
    buf_release(&bytes);
    (void) close(far);
}

TEST(test_proxy_node_that_is_down_resets_the_dialler)
{
    struct fixture *f = fixture_new();
    (void) close(f->listeners[1]);
    f->listeners[1] = -1;
    int near = dial(f, 1);
    assert_int_equal(wait_end(f, near), ECONNRESET);
    assert_int_equal(stats_of(f, 1).refused, 1);
    (void) close(near);
    f->listeners[1] = listen_at(f->ports[1]);
    near = dial(f, 1);
    int far = far_end(f, 2);
    say(near, "up again");
    expect(f, far, "up again");
    (void) close(near);
    (void) close(far);
}

TEST(test_proxy_end_of_either_side_reaches_the_other)
{
    struct fixture *f = fixture_new();
    set(f, 1, (struct link_state){.delay = {20000, 20000}});
    for (size_t i = 0; i < 4; i++) {
        int near = dial(f, 1);
        int far = far_end(f, 2);
        int from = i % 2 == 0 ? near : far;
        int to = i % 2 == 0 ? far : near;
        if (i < 2) {
            say(from, "last words");
            (void) close(from);
            assert_int_equal(wait_end(f, to), 0); /* after them */
            expect(f, to, "last words");
        } else {
            close_reset(from);
            assert_int_equal(wait_end(f, to), ECONNRESET);
        }
        (void) close(to);
    }
}

TEST(test_proxy_connections_of_a_link_are_bounded)
{
    enum { MORE = 70 };
    struct fixture *f = fixture_new();
    int ends[MORE];
    int why = 0;
    set(f, 1, (struct link_state){.cut = true}); /* none of them ends by itself */
    for (uint32_t i = 0; i < MORE; i++) {
        ends[i] = dial(f, 1);
        turn(f);
    }
    while (stats_of(f, 1).refused < MORE - 64) {
        turn(f);
    }
    assert_true(pull(f, ends[0], &why));
    assert_int_equal(wait_end(f, ends[MORE - 1]), ECONNRESET);
    for (uint32_t i = 0; i < MORE; i++) {
        (void) close(ends[i]);
    }
}

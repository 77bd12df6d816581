/*
 * test_send_limit.c - the bytes that one TCP connection may have in flight.
 */
#include "net/peer/send_limit.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "tests/support/test.h"

enum { MS = 1000, SECOND = 1000000 };

struct link {
    uint64_t rate; /* bytes a second */
    uint64_t round_trip_us;
};

/* Fills the limit for 12 round trips. The router queues one round trip of data, which must never be
 * exceeded, and in the end the link must be full. */
static void saturate(struct link link)
{
    const uint64_t pipe_bytes = link.rate * link.round_trip_us / SECOND;
    struct send_limit limit = {0};
    struct tcp_path path = {.shortest_us = link.round_trip_us, .smoothed_us = link.round_trip_us};
    for (uint64_t round = 0; round < 12; round++) {
        uint64_t bytes = send_limit_room(&limit, path, round * link.round_trip_us / MS);
        assert_in_range(bytes, 1, 2 * pipe_bytes);
        path.smoothed_us = u64_max(link.round_trip_us, bytes * SECOND / link.rate);
        path.rate = bytes * SECOND / path.smoothed_us;
    }
    assert_true(path.rate >= link.rate * 99 / 100);
    assert_true(path.smoothed_us <= (link.round_trip_us * 3 / 2) + (UINT64_C(10) * MS));
}

TEST(test_send_limit_fills_each_long_link_and_never_overfills_its_queue)
{
    static const uint64_t round_trips_us[] = {40000, 100000, 300000};
    for (uint64_t rate = 1250000; rate <= 125000000; rate *= 10) {
        for (size_t i = 0; i < ARRAY_SIZE(round_trips_us); i++) {
            saturate((struct link) {.rate = rate, .round_trip_us = round_trips_us[i]});
        }
    }
}

/* A sender that always has more to write, and whose kernel never forgets the first round trip. */
struct sender {
    struct send_limit limit;
    struct tcp_path path;
    uint64_t now_us;
    uint64_t longest_us; /* The longest round trip in the last call of send_for. */
};

/* Returns how many percent of the link's rate the sender has used. */
static uint64_t send_for(struct sender *s, struct link link, uint64_t seconds)
{
    const uint64_t began_us = s->now_us;
    uint64_t sent = 0;
    s->longest_us = 0;
    while (s->now_us < began_us + (seconds * SECOND)) {
        s->path.unacknowledged = 0;
        const uint64_t bytes = send_limit_room(&s->limit, s->path, s->now_us / MS);
        s->path.unacknowledged = bytes;
        assert_int_equal(send_limit_room(&s->limit, s->path, s->now_us / MS), 0);
        s->path.smoothed_us = u64_max(link.round_trip_us, bytes * SECOND / link.rate);
        s->path.rate = bytes * SECOND / s->path.smoothed_us;
        s->longest_us = u64_max(s->longest_us, s->path.smoothed_us);
        s->now_us += s->path.smoothed_us;
        sent += bytes;
    }
    return sent * 100 * SECOND / u64_max(s->now_us - began_us, 1) / link.rate;
}

static void assert_full_with_a_short_queue(struct sender *s, struct link link)
{
    assert_in_range(send_for(s, link, 120), 95, 100);
    assert_in_range(s->longest_us, link.round_trip_us, 2 * link.round_trip_us);
}

TEST(test_send_limit_follows_a_route_that_gets_longer_and_shorter_again)
{
    for (uint64_t rate = 1250000; rate <= 125000000; rate *= 10) {
        for (uint64_t longer_us = 50000; longer_us <= 300000; longer_us += 10000) {
            const struct link first = {.rate = rate, .round_trip_us = 44000};
            const struct link longer = {.rate = rate, .round_trip_us = longer_us};
            struct sender s = {.path = {.shortest_us = 44000, .smoothed_us = 44000}};
            assert_full_with_a_short_queue(&s, first);
            (void) send_for(&s, longer, 12);
            assert_full_with_a_short_queue(&s, longer);
            (void) send_for(&s, first, 90);
            assert_full_with_a_short_queue(&s, first);
        }
    }
}

TEST(test_send_limit_does_not_take_a_slower_link_for_a_longer_route)
{
    const struct link slow = {.rate = 2500000, .round_trip_us = 100000};
    for (uint64_t seconds = 10; seconds < 15; seconds++) {
        struct sender s = {.path = {.shortest_us = 100000, .smoothed_us = 100000}};
        (void) send_for(&s, (struct link) {.rate = 12500000, .round_trip_us = 100000}, seconds);
        (void) send_for(&s, slow, 20);
        assert_full_with_a_short_queue(&s, slow);
    }
}

TEST(test_send_limit_counts_unacknowledged_bytes_only_on_a_long_path)
{
    struct send_limit limit = {0};
    struct tcp_path path = {.shortest_us = 200000};
    uint64_t room = send_limit_room(&limit, path, 0);
    path.unacknowledged = room / 2;
    assert_int_equal(send_limit_room(&limit, path, 0), room - (room / 2));
    path.unacknowledged = 2 * room;
    assert_int_equal(send_limit_room(&limit, path, 0), 0);
    path.shortest_us = 20000;
    assert_true(send_limit_room(&limit, path, 0) > room);
}

TEST(test_send_limit_outlasts_a_dip_of_the_rate_and_follows_a_lasting_fall)
{
    struct send_limit limit = {0};
    struct tcp_path path = {.rate = 12500000, .shortest_us = 200000};
    uint64_t room = send_limit_room(&limit, path, 0);
    path.rate /= 10;
    assert_int_equal(send_limit_room(&limit, path, 1000), room);
    assert_int_equal(send_limit_room(&limit, path, 6000), room);
    assert_int_equal(send_limit_room(&limit, path, 12000), room / 10);
}

TEST(test_send_limit_reads_the_kernel_figures_of_a_connection)
{
    static const uint8_t bytes[1 << 16];
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ASSERT(listener >= 0);
    ASSERT(fd >= 0);
    assert_int_equal(bind(listener, (struct sockaddr *) &address, size), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *) &address, &size), 0);
    assert_int_equal(tcp_path_of(fd).shortest_us, 0);
    assert_int_equal(connect(fd, (struct sockaddr *) &address, size), 0);
    uint64_t written = 0;
    for (ssize_t n = 0; n >= 0; n = send(fd, bytes, sizeof bytes, MSG_DONTWAIT)) {
        written += (uint64_t) n; /* nobody reads, so the buffers fill up */
    }
    const struct tcp_path path = tcp_path_of(fd);
    assert_in_range(path.unacknowledged, 1, written);
    assert_in_range(path.shortest_us, 1, path.smoothed_us);
    assert_int_equal(close(fd), 0);
    assert_int_equal(close(listener), 0);
}

/*
 * test_transport.c - what nodes send each other, and what becomes of it when a connection is slow,
 * lost or closed. Strangers are in test_transport_strangers.c.
 *
 * run-tests: also in tsan-test
 */

#include "net/peer/transport.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "base/mem.h"
#include "tests/support/test.h"
#include "tests/support/transport_end.h"

TEST_GROUP(transport_group_setup, transport_group_teardown)
TEST_FIXTURE(transport_setup, transport_teardown)

/* ---- Frames ---- */

TEST(test_transport_frames_arrive_in_order_from_the_right_peer)
{
    struct end *a;
    struct end *b;
    start_two(&a, &b);
    assert_int_equal(a->ups, 1);
    for (int i = 0; i < 100; i++) {
        char text[16];
        (void) snprintf(text, sizeof text, "m%d", i);
        assert_int_equal(send_to(a, 2, text), OK);
    }
    struct transport_stats before = stats_of(a);
    assert_int_equal(before.frames_sent, 2); /* hellos */
    transport_flush(a->t);
    assert_int_equal(stats_of(a).frames_sent, 102);
    /* All of a turn in one system call, and small ones in one record. */
    assert_int_equal(stats_of(a).writes, before.writes + 1);
    assert_true(stats_of(a).bytes_sent - before.bytes_sent < 800);
    run_until(b->frames == 100);
    assert_int_equal(b->last_peer, 1);
    assert_true(bytes_equal(buf_bytes(&b->last), bytes_str("m99")));
    assert_int_equal(send_to(b, 1, "back"), OK);
    transport_flush(b->t);
    run_until(a->frames == 1);
    assert_int_equal(a->last_peer, 2);
}

TEST(test_transport_parts_are_put_together_and_owners_let_go)
{
    static const uint8_t fixed[1000] = {1, 2, 3};
    struct end *a;
    struct end *b;
    start_two(&a, &b);
    struct blob *big = blob_new(3000000);
    for (size_t i = 0; i < big->size; i++) {
        big->data[i] = (uint8_t) (i * 7 + i / 1000);
    }
    const struct bytes parts[] = {bytes_str("small"), blob_bytes(big),   bytes_str("x"),
                                  bytes_str("y"),     bytes_of(NULL, 0), bytes_of(fixed, 1000)};
    struct blob *const owners[] = {NULL, big, NULL, NULL, NULL, NULL};
    struct buf expected;
    buf_init(&expected, FRAME_MAX);
    assert_int_equal(buf_append(&expected, "head", 4), OK);
    for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
        assert_int_equal(buf_append_bytes(&expected, parts[i]), OK);
    }
    assert_int_equal(
        transport_send(a->t, 2, TRANSPORT_BULK, bytes_str("head"), parts, owners, 6), OK);
    assert_int_equal(big->refs, 2);
    transport_flush(a->t);
    run_until(b->frames == 1);
    assert_true(bytes_equal(buf_bytes(&b->last), buf_bytes(&expected)));
    run_until(big->refs == 1);
    blob_unref(big);
    buf_release(&expected);
}

TEST(test_transport_more_parts_than_one_writev_takes)
{
    enum { PARTS = 1500 };
    struct end *a;
    struct end *b;
    start_two(&a, &b);
    struct blob *piece = blob_new(600);
    struct bytes parts[PARTS];
    struct blob *owners[PARTS];
    memset(piece->data, 'p', piece->size);
    for (size_t i = 0; i < PARTS; i++) {
        parts[i] = blob_bytes(piece);
        owners[i] = piece;
    }
    assert_int_equal(
        transport_send(a->t, 2, TRANSPORT_BULK, bytes_of(NULL, 0), parts, owners, PARTS), OK);
    assert_int_equal(send_to(a, 2, "after"), OK);
    transport_flush(a->t);
    run_until(b->frames == 2);
    assert_int_equal(b->body_bytes, PARTS * 600 + 5);
    run_until(piece->refs == 1);
    blob_unref(piece);
}

TEST(test_transport_ipv6_and_names)
{
    const struct sockaddr_in6 own = {.sin6_family = AF_INET6, .sin6_addr = in6addr_loopback};
    int fd = socket(AF_INET6, SOCK_STREAM, 0);
    bool has_ipv6 = bind(fd, (const struct sockaddr *) &own, sizeof own) == 0;
    (void) close(fd);
    if (!has_ipv6 || gethostbyname("localhost") == NULL) {
        skip(); /* as in many containers, and in a root without /etc/hosts */
    }
    struct end *a = end_new(1);
    struct end *b = end_new(2);
    a->options.listen_host = "::1";
    end_open(a);
    end_open(b);
    end_dial(a, 2, "localhost", transport_port(b->t));
    end_dial(b, 1, "::1", transport_port(a->t));
    run_until(transport_connected(a->t, 2) && transport_connected(b->t, 1));
}

TEST(test_transport_one_peer_does_not_hold_the_loop)
{
    static const uint8_t block[10000];
    const struct bytes part = bytes_of(block, sizeof block);
    struct blob *const owner = NULL;
    struct end *a;
    struct end *b;
    start_two(&a, &b);
    for (int i = 0; i < 500; i++) {
        assert_int_equal(
            transport_send(a->t, 2, TRANSPORT_BULK, bytes_of(NULL, 0), &part, &owner, 1), OK);
    }
    transport_flush(a->t);
    uint64_t most = 0;
    while (b->frames < 500) {
        uint64_t before = b->body_bytes;
        turn();
        most = u64_max(most, b->body_bytes - before);
    }
    assert_true(most > 0 && most <= 400000);
}

TEST(test_transport_refused_frame_closes_its_connection)
{
    struct end *a;
    struct end *b;
    start_two(&a, &b);
    b->refuse_frames = true;
    assert_int_equal(send_to(a, 2, "x"), OK);
    assert_int_equal(send_to(a, 2, "y"), OK);
    transport_flush(a->t);
    run_until(a->downs == 1);
    assert_int_equal(b->frames, 1);
    assert_int_equal(stats_of(b).bad_frames, 1);
    assert_true(transport_connected(b->t, 1));
}

TEST(test_transport_removed_peer_loses_both_connections)
{
    struct end *a, *b;
    start_two(&a, &b);
    transport_remove_peer(a->t, 2);
    assert_int_equal(send_to(a, 2, "x"), ERR_NOT_FOUND);
    run_until(b->downs == 1);
    assert_int_equal(a->downs, 0);
    end_dial(a, 2, "127.0.0.1", transport_port(b->t));
    run_until(transport_connected(a->t, 2));
}

/* ---- Limits and errors ---- */

TEST(test_transport_send_errors)
{
    const struct transport_peer again = {2, "127.0.0.1", 1};
    const struct transport_peer self = {1, "127.0.0.1", 1};
    struct end *a = end_start(1);
    struct end *b = end_start(2);
    assert_int_equal(send_to(a, 2, "x"), ERR_NOT_FOUND);
    end_dial(a, 2, "127.0.0.1", transport_port(b->t));
    assert_int_equal(transport_add_peer(a->t, &again), ERR_EXISTS);
    assert_int_equal(transport_add_peer(a->t, &self), ERR_INVALID);
    assert_int_equal(send_to(a, 2, "x"), ERR_CLOSED);
    run_until(transport_connected(a->t, 2));
    enum { PARTS = TRANSPORT_FRAME_MAX / FRAME_MAX };
    struct blob *huge = blob_new(FRAME_MAX);
    struct bytes parts[PARTS];
    struct blob *owners[PARTS];
    for (uint32_t i = 0; i < PARTS; i++) {
        parts[i] = blob_bytes(huge);
        owners[i] = huge;
    }
    assert_int_equal(transport_send(a->t, 2, TRANSPORT_BULK, bytes_str("x"), parts, owners, PARTS),
                     ERR_TOO_LARGE);
    assert_int_equal(huge->refs, 1);
    blob_unref(huge);
}

static bool is_member_after_one_frame(void *ctx, uint32_t peer, const uint8_t *key)
{
    const struct end *n = ctx;
    (void) key;
    return peer == 1 && n->frames > 0;
}

TEST(test_transport_frame_above_the_limits_of_both_ends_needs_a_member)
{
    const char *large = "a frame of more than sixteen bytes";
    struct end *a = end_new(1);
    struct end *b = end_new(2);
    a->options.queue_bytes_max = a->options.frame_size_max = b->options.frame_size_max = 16;
    b->options.is_member = is_member_after_one_frame;
    end_open(a);
    end_open(b);
    end_dial(a, 2, "127.0.0.1", transport_port(b->t));
    run_until(transport_connected(a->t, 2));
    assert_int_equal(send_to(a, 2, large), OK);
    assert_int_equal(send_to(a, 2, large), ERR_LIMIT);
    transport_flush(a->t);
    run_until(a->ups == 2);
    assert_int_equal(b->frames, 0);

    assert_int_equal(send_to(a, 2, "x"), OK);
    transport_flush(a->t);
    run_until(b->frames == 1);
    assert_int_equal(send_to(a, 2, large), OK);
    transport_flush(a->t);
    run_until(b->frames == 2);
    assert_int_equal(stats_of(b).bad_frames, 1);
}

TEST(test_transport_full_queue_drops_and_counts)
{
    struct end *a = end_new(1);
    a->options.queue_bytes_max = 10 * 1000 * 1000;
    a->options.queue_frames_max = 50;
    end_open(a);
    (void) start_deaf_peer(a);
    struct blob *b = blob_new(1000000);
    struct bytes part = blob_bytes(b);
    int err = OK;
    memset(b->data, 0, b->size);
    /* The socket takes a few megabytes before the queue holds any. */
    for (int sent = 0; err == OK && sent < 1000; sent++) {
        err = transport_send(a->t, 2, TRANSPORT_BULK, bytes_of(NULL, 0), &part, &b, 1);
        transport_flush(a->t);
    }
    assert_int_equal(err, ERR_LIMIT);
    assert_int_equal(stats_of(a).dropped_full, 1);
    assert_in_range(b->refs, 10, 12);
    /* Small frames still go in until their number is too large. */
    int small = 0;
    while (send_to(a, 2, "x") == OK) {
        small++;
    }
    assert_in_range(small, 30, 50);
    assert_int_equal(stats_of(a).dropped_full, 2);
    end_stop(a);
    assert_int_equal(b->refs, 1); /* closing lets go of what was queued and half written */
    blob_unref(b);
}

TEST(test_transport_address_in_use_is_said)
{
    struct end *a = end_start(1);
    struct transport_options o = a->options;
    struct transport *t = NULL;
    struct error error = {0};
    o.listen_port = transport_port(a->t);
    assert_int_equal(transport_new(transport_loop(), &o, &t, &error), ERR_ADDRESS_IN_USE);
    assert_non_null(strstr(error_line(&error).text, "address already in use"));
    o.listen_host = "no such host.invalid";
    assert_int_equal(transport_new(transport_loop(), &o, &t, NULL), ERR_INVALID);
    o.listen_host = "192.0.2.1"; /* TEST-NET-1: nobody's */
    assert_int_equal(transport_new(transport_loop(), &o, &t, NULL), ERR_INVALID);
    o.listen_host = "127.0.0.1";
    o.reconnect_min_ms = 0;
    assert_int_equal(transport_new(transport_loop(), &o, &t, NULL), ERR_INVALID);
    assert_null(t);
}

/* ---- Connecting again ---- */

TEST(test_transport_reconnects_after_the_peer_restarts)
{
    struct end *a;
    struct end *b;
    start_two(&a, &b);
    uint16_t port = transport_port(b->t);
    end_stop(b);
    run_until(!transport_connected(a->t, 2));
    assert_int_equal(a->downs, 1);
    assert_true(a->reason[0] != '\0');
    assert_int_equal(send_to(a, 2, "lost"), ERR_CLOSED);
    b = end_new(2);
    b->options.listen_port = port;
    end_open(b);
    run_until(transport_connected(a->t, 2));
    assert_int_equal(a->ups, 2);
    assert_int_equal(send_to(a, 2, "again"), OK);
    transport_flush(a->t);
    run_until(b->frames == 1);
}

static uint32_t ended_peers;
static uint32_t fragments;

static void count_ended(void *ctx, uint32_t peer)
{
    (void) ctx;
    ended_peers += peer == 2;
}

static void count_fragment(void *ctx, uint32_t peer)
{
    (void) ctx;
    fragments += peer == 1;
}

TEST(test_transport_peer_is_down_after_a_refusal_but_not_after_a_reset)
{
    struct end *a = end_new(1);
    struct end *b = end_start(2);
    a->options.on_down = count_ended;
    end_open(a);
    end_dial(a, 2, "127.0.0.1", transport_port(b->t));
    run_until(a->ups == 1);
    b->refuse_frames = true;
    assert_int_equal(send_to(a, 2, "x"), OK);
    transport_flush(a->t);
    run_until(a->ups == 2);
    assert_int_equal(ended_peers, 0);
    end_stop(b);
    run_until(ended_peers == 1);
}

TEST(test_transport_reports_the_parts_of_a_large_frame)
{
    static const uint8_t block[300000];
    const struct bytes part = bytes_of(block, sizeof block);
    struct blob *const owner = NULL;
    struct end *a = end_start(1);
    struct end *b = end_new(2);
    b->options.on_fragment = count_fragment;
    end_open(b);
    end_dial(a, 2, "127.0.0.1", transport_port(b->t));
    run_until(a->ups == 1);
    assert_ok(transport_send(a->t, 2, TRANSPORT_BULK, bytes_of(NULL, 0), &part, &owner, 1));
    transport_flush(a->t);
    run_until(b->frames == 1);
    assert_true(fragments > 0);
}

TEST(test_transport_says_once_what_is_wrong_with_a_peer)
{
    struct end *a = end_start(1);
    uint16_t port = 0;
    int listener = listen_raw(&port);
    end_dial(a, 2, "127.0.0.1", port);
    for (int attempt = 0; attempt < 3; attempt++) {
        struct stranger *s = stranger_accept(listener);
        assert_int_equal(buf_append(&s->out, "220 mail ready", 14), OK);
        run_until(s->closed);
        assert_int_equal(a->downs, 1);
        assert_non_null(strstr(a->reason, "does not speak TLS"));
        stranger_free(s);
    }
    listen_end(listener);
    run_until(strcmp(a->reason, "connection refused") == 0);
    struct end *b = end_start(3);
    end_dial(a, 4, "127.0.0.1", transport_port(b->t));
    run_until(strcmp(a->reason, "answers as node 3") == 0);
}

TEST(test_transport_redial_says_hello_anew)
{
    struct end *a;
    struct end *b;
    start_two(&a, &b);
    assert_int_equal(a->hellos, 2); /* one on its own connection, one as an answer */
    transport_redial(a->t);
    assert_false(transport_connected(a->t, 2));
    run_until(transport_connected(a->t, 2));
    assert_int_equal(a->hellos, 3);
    assert_int_equal(a->last_to, 2);
    assert_int_equal(a->ups, 1); /* nothing that the owner has to know */
    assert_int_equal(a->downs, 0);
    assert_true(transport_connected(b->t, 1));
    assert_int_equal(send_to(a, 2, "x"), OK);
    transport_flush(a->t);
    run_until(b->frames == 1);
}

TEST(test_transport_probe_leaves_the_connection_alone)
{
    struct end *a;
    struct end *b;
    start_two(&a, &b);
    for (uint32_t round = 1; round <= 2; round++) {
        transport_probe(a->t, 2);
        run_until(a->answers == 1 + round);
        assert_int_equal(send_to(a, 2, "x"), OK);
        transport_flush(a->t);
        run_until(b->frames == round || a->downs > 0);
        assert_int_equal(a->downs + b->refused, 0);
    }
    transport_probe(a->t, 2); /* The disconnect has to close this probe. */
    transport_disconnect(a->t, 2, "stalled");
    assert_string_equal(a->reason, "stalled");
    run_until(a->ups == 2);
}

/* Left alone, the back-off would take hours for so many attempts. */
TEST(test_transport_hurry_cuts_the_back_off_short)
{
    struct end *a = end_new(NOBODY);
    struct end *b = end_start(2);
    a->options.reconnect_max_ms = UINT32_MAX;
    end_open(a);
    end_dial(a, 2, "127.0.0.1", transport_port(b->t));
    while (b->refused < 25) {
        transport_hurry(a->t, 2);
        turn();
    }
}

/* ---- Closing ---- */

TEST(test_transport_close_in_every_state)
{
    /* No name server is asked for a name with an empty label. Nobody accepts, so the queue of the
     * listener is soon full, and the last attempts to connect get no answer. */
    static const char *const hosts[] = {"127.0.0.1", "localhost", "no-such..name"};
    uint16_t port = 0;
    int listener = listen_raw(&port);
    assert_int_equal(listen(listener, 2), 0);
    /* Turns 0: before the first attempt; 1 and more: resolving, connecting, connected. */
    for (int turns = 0; turns < 6; turns++) {
        for (size_t h = 0; h < ARRAY_SIZE(hosts); h++) {
            struct end *a = end_start(1);
            end_dial(a, 2, hosts[h], port);
            for (int i = 0; i < turns; i++) {
                (void) uv_run(transport_loop(), UV_RUN_NOWAIT);
            }
            assert_int_equal(transport_teardown(NULL), 0);
            assert_int_equal(transport_setup(NULL), 0);
        }
    }
    listen_end(listener);
}

TEST(test_transport_close_inside_a_callback)
{
    struct end *a;
    struct end *b;
    start_two(&a, &b);
    b->close_in_frame = true;
    for (int i = 0; i < 10; i++) {
        assert_int_equal(send_to(a, 2, "x"), OK);
    }
    transport_flush(a->t);
    run_until(b->t == NULL);
    assert_int_equal(b->frames, 1); /* nothing after the close */
}

/*
 * test_transport_lanes.c - the two lanes of a link, and the reports of lost frames.
 */

#include "net/peer/transport.h"

#include <string.h>
#include <sys/socket.h>

#include "tests/support/test.h"
#include "tests/support/transport_end.h"

TEST_GROUP(transport_group_setup, transport_group_teardown)
TEST_FIXTURE(transport_setup, transport_teardown)

static int send_urgent(struct end *n, uint32_t peer, const char *text)
{
    return transport_send(n->t, peer, TRANSPORT_URGENT, bytes_str(text), NULL, NULL, 0);
}

/* Queues a frame of three million bytes for node 2. */
static int send_large(struct end *n)
{
    static uint8_t value[3 * 1000 * 1000];
    const struct bytes part = bytes_of(value, sizeof value);
    struct blob *const owner = NULL;
    return transport_send(n->t, 2, TRANSPORT_BULK, bytes_of(NULL, 0), &part, &owner, 1);
}

static bool heard(const struct stranger *s, const char *text)
{
    return s->heard.size > 0 && memmem(s->heard.data, s->heard.size, text, strlen(text)) != NULL;
}

static struct end *start_with_urgent_lane(uint32_t id)
{
    struct end *n = end_new(id);
    n->options.urgent_lane = true;
    end_open(n);
    return n;
}

/* Returns when the node has answered the hello or closed the connection. */
static struct stranger *dial_urgent_lane(const struct end *n, uint32_t key)
{
    struct stranger *s = stranger_dial(n, 1);
    stranger_begin_tls(s, transport_keys[key], false);
    say_urgent_hello(s);
    run_until(s->closed || s->heard.size > 0);
    return s;
}

static struct stranger *dial_bulk_lane(const struct end *n, uint32_t id)
{
    struct stranger *s = stranger_greet(n, id);
    run_until(s->heard.size > 0);
    return s;
}

/* ---- Lanes ---- */

TEST(test_lanes_urgent_frame_overtakes_a_large_one)
{
    struct end *a = start_with_urgent_lane(1);
    struct end *b = end_start(2);
    end_dial(a, 2, "127.0.0.1", transport_port(b->t));
    run_until(transport_has_urgent_lane(a->t, 2));
    assert_int_equal(send_large(a), OK);
    transport_flush(a->t);
    assert_int_equal(send_urgent(a, 2, "heartbeat"), OK);
    transport_flush(a->t);
    run_until(b->frames > 0);
    assert_int_equal(b->body_bytes, strlen("heartbeat"));
    assert_int_equal(b->last_peer, 1);
    run_until(b->frames == 2);
    assert_int_equal(a->hellos + b->hellos, 2);
}

TEST(test_lanes_urgent_frame_passes_a_full_bulk_lane)
{
    const struct dialler d = start_dialler(end_new(1));
    struct stranger *urgent = accept_urgent_lane(&d, 2);
    d.bulk->deaf = true;
    while (send_large(d.node) == OK) {
        transport_flush(d.node->t);
    }
    assert_int_equal(send_urgent(d.node, 2, "heartbeat"), OK);
    transport_flush(d.node->t);
    run_until(heard(urgent, "heartbeat"));
    listen_end(d.listener);
}

TEST(test_lanes_link_without_the_option_has_one_connection_in_order)
{
    struct end *a = NULL;
    struct end *b = NULL;
    start_two(&a, &b);
    assert_int_equal(send_large(a), OK);
    assert_int_equal(send_urgent(a, 2, "heartbeat"), OK);
    transport_flush(a->t);
    run_until(b->frames == 2);
    assert_true(bytes_equal(buf_bytes(&b->last), bytes_str("heartbeat")));
    assert_false(transport_has_urgent_lane(a->t, 2));
}

TEST(test_lanes_failed_urgent_lane_leaves_the_link_up_and_is_dialled_again)
{
    const struct dialler d = start_dialler(end_new(1));
    stranger_free(stranger_accept(d.listener));
    assert_true(accept_urgent_lane(&d, 3)->closed); /* another key than that of the bulk lane */
    assert_int_equal(send_urgent(d.node, 2, "heartbeat"), OK);
    transport_flush(d.node->t);
    run_until(heard(d.bulk, "heartbeat"));
    assert_false(accept_urgent_lane(&d, 2)->closed);
    assert_int_equal(d.node->downs, 0);
    listen_end(d.listener);
}

TEST(test_lanes_break_together)
{
    for (int broken = 0; broken < 2; broken++) {
        const struct dialler d = start_dialler(end_new(1));
        struct stranger *lanes[] = {d.bulk, accept_urgent_lane(&d, 2)};
        stranger_free(lanes[broken]);
        run_until(lanes[1 - broken]->closed);
        assert_int_equal(d.node->downs, 1);
        assert_false(transport_has_urgent_lane(d.node->t, 2));
        end_stop(d.node);
        listen_end(d.listener);
    }
}

TEST(test_lanes_urgent_lane_needs_a_bulk_lane_with_its_key)
{
    struct end *b = end_start(2);
    assert_true(dial_urgent_lane(b, 0)->closed);
    (void) dial_bulk_lane(b, 1); /* with key 0 */
    assert_true(dial_urgent_lane(b, 1)->closed);
    struct stranger *urgent = dial_urgent_lane(b, 0);
    stranger_say(urgent, bytes_str("vote"));
    run_until(b->frames == 1);
    assert_int_equal(b->last_peer, 1);
}

TEST(test_lanes_peer_has_one_connection_for_each)
{
    struct end *b = end_start(2);
    const struct stranger *bulk = dial_bulk_lane(b, 1);
    const struct stranger *older = dial_urgent_lane(b, 0);
    const struct stranger *newer = dial_urgent_lane(b, 0);
    run_until(older->closed);
    assert_false(bulk->closed || newer->closed);
    (void) dial_bulk_lane(b, 1);
    run_until(bulk->closed && newer->closed);
}

TEST(test_lanes_empty_frame_is_not_delivered)
{
    struct end *b = end_start(2);
    struct stranger *bulk = dial_bulk_lane(b, 1);
    stranger_say(bulk, bytes_of(NULL, 0));
    stranger_say(bulk, bytes_str("x"));
    run_until(b->body_bytes == 1);
    assert_int_equal(b->frames, 1);
}

TEST(test_lanes_idle_bulk_lane_sends_empty_frames)
{
    struct end *a = end_new(1);
    struct end *b = end_start(2);
    a->options.reconnect_max_ms = 1;
    a->options.urgent_lane = true;
    end_open(a);
    end_dial(a, 2, "127.0.0.1", transport_port(b->t));
    run_until(stats_of(b).frames_received > 4); /* two of them are hellos */
    assert_int_equal(b->frames, 0);
    assert_int_equal(a->downs, 0);
}

TEST(test_lanes_handshake_that_the_dialler_resets_is_not_reported)
{
    const struct linger reset = {.l_onoff = 1};
    struct end *b = end_start(2);
    struct stranger *s = stranger_dial(b, 1);
    stranger_begin_tls(s, transport_keys[0], false);
    run_until(tls_key(&s->tls) != NULL);
    assert_int_equal(setsockopt(s->fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset), 0);
    stranger_free(s);
    (void) dial_bulk_lane(b, 1);
    assert_int_equal(b->refused, 0);
}

/* ---- Reports of loss ---- */

TEST(test_loss_is_reported_whenever_the_link_comes_up)
{
    struct end *a = end_start(1);
    struct end *b = end_start(2);
    end_dial(a, 2, "127.0.0.1", transport_port(b->t));
    run_until(transport_connected(a->t, 2));
    assert_int_equal(a->losses, 1);
    transport_redial(a->t);
    assert_int_equal(a->losses, 1);
    run_until(transport_connected(a->t, 2));
    assert_int_equal(a->losses, 2);
}

TEST(test_loss_is_reported_once_before_the_first_frame_of_a_new_link)
{
    struct end *b = end_start(2);
    for (uint32_t first = 0; first < 2; first++) {
        struct stranger *lanes[2];
        lanes[0] = dial_bulk_lane(b, 1);
        lanes[1] = dial_urgent_lane(b, 0);
        assert_int_equal(b->losses, first);
        for (uint32_t i = 0; i < 2; i++) {
            stranger_say(lanes[first ^ i], bytes_str("x"));
            run_until(b->frames == 2 * first + i + 1);
            assert_int_equal(b->losses, first + 1);
            assert_int_equal(b->frames_before_loss, 2 * first);
        }
    }
}

TEST(test_loss_in_a_full_queue_is_reported_once_when_it_has_room)
{
    struct end *a = end_start(1);
    struct stranger *peer = start_deaf_peer(a);
    while (send_large(a) == OK) {
        transport_flush(a->t);
    }
    transport_flush(a->t);
    assert_int_equal(a->losses, 1); /* the link came up */
    peer->deaf = false;
    while (a->losses == 1) {
        turn();
        transport_flush(a->t);
    }
    assert_int_equal(send_large(a), OK);
    transport_flush(a->t);
    assert_int_equal(a->losses, 2);
}

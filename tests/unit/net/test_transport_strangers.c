/*
 * test_transport_strangers.c - strangers who reach the peer port: who is let in, who is refused and
 * why, and that no number of strangers keeps a peer out.
 */

#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "base/enc.h"
#include "base/mem.h"
#include "net/peer/frame.h"
#include "tests/support/test.h"
#include "tests/support/transport_end.h"

TEST_GROUP(transport_group_setup, transport_group_teardown)
TEST_FIXTURE(transport_setup, transport_teardown)

/* ---- One ---- */

TEST(test_transport_garbage_costs_its_connection_and_nothing_else)
{
    static const uint8_t garbage[] = "GET / HTTP/1.1\r\n\r\n";
    static const uint8_t large[FRAME_HEADER_SIZE] = {0, 0, 1, 0};
    struct end *a;
    struct end *b;
    start_two(&a, &b);
    /* Instead of TLS. */
    struct stranger *s = stranger_dial(b, 1);
    assert_int_equal(buf_append(&s->out, garbage, sizeof garbage), OK);
    run_until(s->closed);
    assert_non_null(strstr(b->refused_reason, "does not speak TLS"));
    assert_non_null(strstr(b->refused_reason, "127.0.0.1:"));
    /* Instead of a hello: a frame that is too large for one, though not for a peer. */
    s = stranger_dial(b, 1);
    stranger_begin_tls(s, transport_keys[0], false);
    run_until(tls_key(&s->tls) != NULL);
    assert_int_equal(tls_send(&s->tls, bytes_of(large, sizeof large)), OK);
    run_until(s->closed);
    assert_int_equal(b->refused, 2);
    /* Behind a good hello: bytes that are no TLS, and a frame that is too large for a peer. */
    for (int i = 0; i < 2; i++) {
        s = stranger_greet(b, 3);
        run_until(s->heard.size > 0);
        assert_int_equal(i == 0 ? buf_append(&s->out, garbage, sizeof garbage)
                                : tls_send(&s->tls, bytes_of(garbage, sizeof garbage)),
                         OK);
        run_until(s->closed);
    }
    assert_int_equal(b->frames, 0);
    assert_int_equal(b->refused, 2);
    assert_int_equal(send_to(a, 2, "fine"), OK);
    transport_flush(a->t);
    run_until(b->frames == 1);
    assert_int_equal(a->downs, 0);
}

TEST(test_transport_refused_hello_is_answered)
{
    static const uint8_t answer[] = {5, 0, 0, 0, 0, 1, 0, 0, 0}; /* node 1; not welcome */
    struct end *a = end_start(1);
    struct stranger *s = stranger_greet(a, NOBODY);
    stranger_say(s, bytes_str("never looked at"));
    run_until(s->closed);
    assert_int_equal(stats_of(a).refused, 1);
    assert_non_null(strstr(a->refused_reason, "answers as node"));
    assert_int_equal(a->frames, 0);
    assert_true(bytes_equal(buf_bytes(&s->heard), bytes_of(answer, sizeof answer)));
}

/* Starts a node with the shortest timeout in which this machine manages a handshake. */
static struct end *start_impatient(struct stranger **ret_greeted)
{
    for (uint32_t timeout_ms = 50;; timeout_ms *= 2) {
        struct end *a = end_new(1);
        a->options.handshake_timeout_ms = timeout_ms;
        end_open(a);
        struct stranger *s = stranger_greet(a, 2);
        run_until(s->closed || s->heard.size > 0);
        if (!s->closed) {
            *ret_greeted = s;
            return a;
        }
        assert_true(timeout_ms < 60000);
        assert_int_equal(transport_teardown(NULL), 0);
        assert_int_equal(transport_setup(NULL), 0);
    }
}

TEST(test_transport_stranger_that_is_slow_is_closed_in_time)
{
    enum how { SAYS_NOTHING, CRAWLS, SAYS_NO_HELLO, HOWS };
    struct stranger *greeted = NULL;
    struct end *a = start_impatient(&greeted);
    for (enum how how = SAYS_NOTHING; how < HOWS; how++) {
        struct stranger *s = stranger_dial(a, 1);
        struct buf hello = s->out;
        uint32_t refused = a->refused;
        if (how != SAYS_NOTHING) {
            stranger_begin_tls(s, transport_keys[0], false);
        }
        if (how == CRAWLS) {
            hello = s->out;
            buf_init(&s->out, SIZE_MAX);
        }
        for (size_t at = 0; !s->closed; at++) {
            if (how == CRAWLS && at < hello.size - 1) {
                assert_int_equal(buf_append(&s->out, hello.data + at, 1), OK);
            }
            turn();
        }
        if (how == CRAWLS) {
            buf_release(&hello);
        }
        assert_int_equal(a->refused, refused + 1);
        assert_non_null(strstr(a->refused_reason, "in time"));
    }
    assert_false(greeted->closed);
}

TEST(test_transport_newest_connection_of_a_peer_counts)
{
    struct end *a = end_start(1);
    struct stranger *older = stranger_greet(a, 2);
    stranger_say(older, bytes_str("one"));
    run_until(a->frames == 1);
    assert_memory_equal(a->last_key, tls_identity_key(transport_keys[0]), TLS_KEY_SIZE);
    struct stranger *other = stranger_greet(a, 3);
    stranger_say(other, bytes_str("two"));
    run_until(a->frames == 2);
    /* Dialled before the next one, greets after it. */
    struct stranger *late = stranger_dial(a, 1);
    stranger_begin_tls(late, transport_keys[3], false);
    run_until(tls_key(&late->tls) != NULL);
    struct stranger *newer = stranger_greet(a, 2);
    run_until(older->closed);
    assert_true(stranger_say_hello(late, 2));
    stranger_say(late, bytes_str("of no interest"));
    run_until(late->closed);
    stranger_say(newer, bytes_str("three"));
    run_until(a->frames == 3);
    assert_int_equal(a->last_peer, 2);
    assert_memory_equal(a->last_key, tls_identity_key(transport_keys[0]), TLS_KEY_SIZE);
    assert_false(other->closed);
}

/* ---- By the dozen ---- */

static uint32_t closed_of(uint32_t first, uint32_t end)
{
    uint32_t count = 0;
    for (uint32_t i = first; i < end; i++) {
        count += strangers[i].closed;
    }
    return count;
}

TEST(test_transport_strangers_give_way_to_newer_ones)
{
    enum { MORE = 8, ALL = TRANSPORT_STRANGERS_MAX + MORE };
    struct end *a = end_start(1);
    /* The first is alone at its address; the others compete. */
    for (uint8_t i = 0; i < ALL; i++) {
        (void) stranger_dial(a, i == 0 ? 3 : 2);
        turn();
    }
    run_until(closed_of(0, ALL) == MORE);
    assert_int_equal(closed_of(1, 1 + MORE), MORE);
    assert_int_equal(a->refused, MORE);
}

/* The first burst exceeds what one tick takes, so the other listeners are held back together. */
TEST(test_transport_bursts_at_several_listeners_are_all_taken)
{
    enum { BURST = 70, ALL = 3 * BURST };
    int fds[ALL];
    struct end *a = end_start(1);
    for (int i = 0; i < ALL; i++) {
        if (i % BURST == 0) {
            assert_int_equal(transport_listen(a->t, "127.0.0.1", 0, NULL), OK);
        }
        struct stranger *s = stranger_dial(a, 2);
        fds[i] = dup(s->fd);
        stranger_free(s);
    }
    run_until(a->refused >= ALL - TRANSPORT_STRANGERS_MAX);
    assert_int_equal(transport_listen(a->t, "127.0.0.1", transport_port(a->t), NULL),
                     ERR_ADDRESS_IN_USE);
    for (int i = 0; i < ALL; i++) {
        assert_int_equal(close(fds[i]), 0);
    }
}

TEST(test_transport_handshakes_have_a_rate)
{
    enum { TOGETHER = 20, ROUNDS = 5 };
    struct end *a = end_start(1);
    uint64_t start = uv_now(transport_loop());
    for (uint32_t round = 1; round <= ROUNDS; round++) {
        for (int i = 0; i < TOGETHER; i++) {
            stranger_begin_tls(stranger_dial(a, 1), transport_keys[0], false);
        }
        for (int i = 0; i < TOGETHER; i++) {
            run_until(tls_key(&strangers[i].tls) != NULL);
        }
        /* The loop's clock is the one that the transport counts by. */
        uint64_t passed = uv_now(transport_loop()) - start;
        assert_true(round * TOGETHER <=
                    TRANSPORT_STRANGERS_MAX + 2 + passed * TRANSPORT_HANDSHAKES_MAX / 1000);
        for (int i = 0; i < TOGETHER; i++) {
            stranger_free(&strangers[i]);
        }
    }
}

/* From so many addresses come ever more that begin TLS and go no further. */
static void connect_through_a_flood(uint32_t addresses)
{
    struct end *a = end_start(1);
    struct end *b = end_start(2);
    if (addresses > 1) {
        end_dial(a, 2, "127.0.0.1", transport_port(b->t));
    }
    struct stranger *first = stranger_dial(a, 2);
    stranger_begin_tls(first, transport_keys[0], false);
    struct buf hello = first->out;
    buf_init(&first->out, SIZE_MAX);
    uint32_t dialled = 0;
    for (uint32_t connected = 0; connected < 10 && b->downs == 0;) {
        for (int i = 0; i < 10; i++, dialled++) {
            struct stranger *s = &strangers[dialled % STRANGERS_MAX];
            if (s->fd != 0) {
                stranger_free(s);
            }
            s = stranger_dial(a, (uint8_t) (2 + dialled % addresses));
            s->deaf = true;
            assert_int_equal(buf_append_bytes(&s->out, buf_bytes(&hello)), OK);
        }
        turn();
        if (dialled == 1000) {
            end_dial(b, 1, "127.0.0.1", transport_port(a->t));
        } else if (transport_connected(b->t, 1)) {
            connected++;
            transport_redial(b->t);
        }
    }
    assert_int_equal(b->downs, 0); /* each attempt was good */
    buf_release(&hello);
}

TEST(test_transport_peer_connects_through_a_flood)
{
    connect_through_a_flood(1);
}

TEST(test_transport_peer_connects_through_a_flood_from_everywhere)
{
    connect_through_a_flood(200);
}

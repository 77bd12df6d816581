/*
 * test_transport_timing.c - which waits make TCP give up a link. The kernel keeps these times, so
 * the tests have to let them pass.
 */
#include <linux/filter.h>
#include <poll.h>
#include <sys/socket.h>

#include <uv.h>

#include "net/peer/transport.h"
#include "tests/support/test.h"
#include "tests/support/transport_end.h"

TEST_GROUP(transport_group_setup, transport_group_teardown)
TEST_FIXTURE(transport_setup, transport_teardown)

enum { TIMEOUT_MS = 1000, LARGE_BYTES = 3000000 };

static struct dialler dialler;
static struct stranger *urgent;

static void start(void)
{
    struct end *n = end_new(1);
    n->options.connect_timeout_ms = TIMEOUT_MS;
    dialler = start_dialler(n);
    urgent = accept_urgent_lane(&dialler, 2);
    listen_end(dialler.listener);
}

static void send_bytes(enum transport_lane lane, size_t size)
{
    static uint8_t value[LARGE_BYTES];
    const struct bytes part = bytes_of(value, size);
    struct blob *const owner = NULL;
    assert_ok(transport_send(dialler.node->t, 2, lane, bytes_of(NULL, 0), &part, &owner, 1));
    transport_flush(dialler.node->t);
}

/* From now on, the kernel drops the packets that arrive for this connection. */
static void lose_packets(const struct stranger *s)
{
    struct sock_filter drop = BPF_STMT(BPF_RET | BPF_K, 0);
    const struct sock_fprog filter = {.len = 1, .filter = &drop};
    if (setsockopt(s->fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) != 0) {
        skip();
    }
}

TEST(test_transport_closed_window_is_no_silence_but_lost_packets_are)
{
    start();
    dialler.bulk->deaf = true;
    send_bytes(TRANSPORT_BULK, LARGE_BYTES);
    const uint64_t end_ms = uv_now(transport_loop()) + UINT64_C(2) * TIMEOUT_MS;
    run_until(uv_now(transport_loop()) > end_ms);
    dialler.bulk->deaf = false;
    run_until(dialler.bulk->heard.size > LARGE_BYTES || dialler.node->downs > 0);
    assert_int_equal(dialler.node->downs, 0);

    lose_packets(dialler.bulk);
    send_bytes(TRANSPORT_BULK, LARGE_BYTES);
    run_until(dialler.node->downs > 0);
    assert_string_equal(dialler.node->reason, "connection timed out");
}

TEST(test_transport_silent_urgent_lane_spares_only_a_bulk_lane_that_is_sending)
{
    for (uint32_t sending = 0; sending < 2; sending++) {
        start();
        lose_packets(urgent);
        send_bytes(TRANSPORT_URGENT, 1);
        /* The loop stands still until TCP has given the urgent lane up. */
        (void) uv_run(transport_loop(), UV_RUN_NOWAIT);
        struct pollfd loop = {.fd = uv_backend_fd(transport_loop()), .events = POLLIN};
        assert_int_equal(poll(&loop, 1, -1), 1);
        if (sending) {
            lose_packets(dialler.bulk);
            send_bytes(TRANSPORT_BULK, LARGE_BYTES);
        }
        run_until(!transport_has_urgent_lane(dialler.node->t, 2));
        assert_int_equal(transport_connected(dialler.node->t, 2), sending);
        assert_int_equal(dialler.node->losses, 1 + sending);
        run_until(dialler.node->downs > 0);
        end_stop(dialler.node);
    }
}

/*
 * test_grpc.c - a gRPC client and a server back to back in memory. What the bytes on the wire are,
 * and what a decent client does not send, is in test_grpc_wire.c.
 */

#include "net/http/grpc.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/mem.h"
#include "base/rng.h"
#include "tests/support/grpc_end.h"
#include "tests/support/test.h"

static struct end server;
static struct end client;
static struct rng rng;
static size_t piece_max; /* input is cut into random pieces up to this; 0: not at all */

static void connect_ends(const struct grpc_limits *limits)
{
    struct grpc_callbacks callbacks = end_init(&server);
    struct grpc_limits defaults;
    grpc_limits_init(&defaults);
    assert_int_equal(grpc_new_server(&callbacks, limits == NULL ? &defaults : limits, &server.g),
                     OK);
    callbacks = end_init(&client);
    assert_int_equal(grpc_new_client(&callbacks, &defaults, "localhost:2379", &client.g), OK);
    piece_max = 0;
}

static void reconnect(const struct grpc_limits *limits)
{
    end_release(&client);
    end_release(&server);
    connect_ends(limits);
}

static int setup(void **state)
{
    (void) state;
    rng_init(&rng, 1);
    connect_ends(NULL);
    return 0;
}

static int teardown(void **state)
{
    (void) state;
    end_release(&client);
    end_release(&server);
    return 0;
}

TEST_FIXTURE(setup, teardown)

/* Moves what `from` has to say to its wire; whether there was something. */
static bool drain(struct end *from)
{
    bool any = false;
    for (;;) {
        struct bytes out = grpc_output(from->g);
        if (out.size == 0) {
            return any;
        }
        any = true;
        assert_int_equal(buf_append_bytes(&from->out, out), OK);
        grpc_sent(from->g, out.size);
    }
}

/* Feeds the wire of `from` to `to`, in random pieces when the test wants them. */
static int deliver(struct end *from, struct end *to)
{
    int err = OK;
    while (from->out.size > 0 && err == OK) {
        size_t n = from->out.size;
        if (piece_max > 0) {
            n = (size_t) rng_between(&rng, 1, u64_min(n, piece_max));
        }
        /* An exact copy, so that the sanitizer sees a read past the end. */
        uint8_t *copy = xmemdup(from->out.data, n);
        err = grpc_feed(to->g, bytes_of(copy, n));
        free(copy);
        buf_consume(&from->out, n);
    }
    return err;
}

/* Both ends talk until they have nothing to say. */
static void run(void)
{
    bool any = true;
    while (any) {
        any = drain(&client);
        assert_int_equal(deliver(&client, &server), OK);
        any = drain(&server) || any;
        assert_int_equal(deliver(&server, &client), OK);
    }
}

static uint32_t begin_call(const char *path)
{
    uint32_t call = 0;
    assert_int_equal(grpc_call(client.g, path, UINT64_MAX, NULL, 0, NULL, &call), OK);
    return call;
}

static void send_text(uint32_t call, const char *text, bool last)
{
    struct blob *b = blob_copy(bytes_str(text));
    assert_int_equal(grpc_call_send(client.g, call, b, last), OK);
    blob_unref(b);
}

static void reply_text(uint32_t call, const char *text, int expected)
{
    struct blob *b = blob_copy(bytes_str(text));
    assert_int_equal(grpc_reply(server.g, call, b), expected);
    blob_unref(b);
}

static struct blob *pattern(size_t size, uint32_t seed)
{
    struct blob *b = blob_new(size);
    for (size_t i = 0; i < size; i++) {
        b->data[i] = (uint8_t) (i * 13 + i / 251 + seed);
    }
    return b;
}

/* ---- Calls */

TEST(test_grpc_unary_call_carries_path_message_and_reply)
{
    uint32_t call = begin_call("/etcdserverpb.KV/Range");
    send_text(call, "question", true);
    run();
    assert_events(&server, "begin 1 /etcdserverpb.KV/Range\nmessage 1 question\nhalf_close 1\n");
    assert_events(&client, "");
    assert_int_equal(grpc_calls(server.g), 1);
    reply_text(1, "answer", OK);
    run();
    assert_events(&client, "message 1 answer\nend 1 OK \"\" user=\n");
    assert_events(&server, "");
    assert_int_equal(grpc_calls(server.g), 0);
    assert_int_equal(grpc_calls(client.g), 0);
    reply_text(1, "again", ERR_NOT_FOUND);
    assert_int_equal(grpc_queued(server.g), 0);
}

TEST(test_grpc_call_carries_deadline_and_metadata)
{
    struct grpc_metadata metadata[] = {
        {bytes_str("token"), bytes_str("secret"), true},
        {bytes_str("hasleader"), bytes_str("true"), false},
        {bytes_str("a"), bytes_str("1"), false},
        {bytes_str("b"), bytes_str("2"), false},
        {bytes_str("c"), bytes_str("3"), false},
    };
    uint32_t call = 0;
    assert_int_equal(grpc_call(client.g, "/a/b", 2500000, metadata, 5, "user", &call), OK);
    assert_string_equal(grpc_call_user(client.g, call), "user");
    run();
    assert_events(&server,
                  "begin 1 /a/b timeout=2500000 token=secret hasleader=true a=1 b=2 c=3\n");
    grpc_call_set_user(server.g, 1, "mine");
    assert_string_equal(grpc_call_user(server.g, 1), "mine");
    assert_int_equal(grpc_finish(server.g, 1, GRPC_OK, NULL), OK);
    assert_null(grpc_call_user(server.g, 1));
    run();
    assert_events(&client, "end 1 OK \"\" user=user\n");
}

TEST(test_grpc_error_status_carries_its_text)
{
    uint32_t call = begin_call("/a/b");
    send_text(call, "x", true);
    run();
    const char *text = "50% of \"\xc3\xa9\"\n\x7f";
    assert_int_equal(grpc_finish(server.g, 1, GRPC_OUT_OF_RANGE, text), OK);
    assert_int_equal(grpc_finish(server.g, 1, GRPC_OUT_OF_RANGE, text), ERR_NOT_FOUND);
    run();
    assert_events(&client, "end 1 OutOfRange \"50% of \"\xc3\xa9\"\n\x7f\" user=\n");
}

TEST(test_grpc_error_after_messages_arrives_behind_them)
{
    uint32_t call = begin_call("/a/b");
    send_text(call, "x", true);
    run();
    buf_clear(&server.events);
    struct blob *b = blob_copy(bytes_str("part"));
    assert_int_equal(grpc_send(server.g, 1, b), OK);
    run();
    assert_events(&client, "message 1 part\n");
    assert_int_equal(grpc_send(server.g, 1, b), OK);
    assert_int_equal(grpc_send(server.g, 1, b), OK);
    assert_int_equal(grpc_finish(server.g, 1, GRPC_DATA_LOSS, "gone"), OK);
    run();
    assert_events(&client, "message 1 part\nmessage 1 part\nend 1 DataLoss \"gone\" user=\n");
    blob_unref(b);
}

TEST(test_grpc_bidirectional_stream)
{
    server.mode = MODE_ECHO_STREAM;
    uint32_t call = begin_call("/etcdserverpb.Watch/Watch");
    send_text(call, "one", false);
    run();
    assert_events(&client, "message 1 one\n");
    send_text(call, "two", false);
    send_text(call, "", false);
    run();
    assert_events(&client, "message 1 two\nmessage 1 \n");
    assert_int_equal(grpc_call_send(client.g, call, NULL, true), OK);
    assert_int_equal(grpc_call_send(client.g, call, NULL, true), ERR_CLOSED);
    run();
    assert_events(&client, "end 1 OK \"\" user=\n");
    assert_int_equal(grpc_calls(server.g), 0);
}

TEST(test_grpc_unknown_method_is_answered_in_on_begin)
{
    server.mode = MODE_UNIMPLEMENTED;
    uint32_t call = begin_call("/no/such");
    send_text(call, "x", true);
    run();
    /* Neither the message nor the half-close reaches an owner that is done. */
    assert_events(&server, "begin 1 /no/such\nfinish 0\n");
    assert_events(&client, "end 1 Unimplemented \"unknown method\" user=\n");
}

TEST(test_grpc_status_while_client_still_sends_resets_the_stream)
{
    uint32_t call = begin_call("/a/b");
    send_text(call, "x", false);
    run();
    assert_int_equal(grpc_finish(server.g, 1, GRPC_UNAVAILABLE, "no leader"), OK);
    run();
    assert_events(&client, "end 1 Unavailable \"no leader\" user=\n");
    /* Without a RST_STREAM of either end the stream would stay half open. */
    assert_int_equal(grpc_calls(server.g), 0);
    assert_int_equal(grpc_calls(client.g), 0);
}

TEST(test_grpc_cancel_by_client_ends_the_call_at_the_server)
{
    uint32_t call = begin_call("/a/b");
    send_text(call, "x", true);
    run();
    buf_clear(&server.events);
    grpc_call_set_user(server.g, 1, "watch");
    grpc_cancel(client.g, call);
    grpc_cancel(client.g, call);
    run();
    assert_events(&client, "");
    assert_events(&server, "end 1 Canceled \"\" user=watch\n");
    reply_text(1, "late", ERR_NOT_FOUND);
    assert_int_equal(grpc_finish(server.g, 1, GRPC_OK, NULL), ERR_NOT_FOUND);
    assert_null(grpc_call_user(server.g, 1));
}

TEST(test_grpc_cancel_before_anything_is_sent)
{
    uint32_t call = begin_call("/a/b");
    send_text(call, "x", true);
    grpc_cancel(client.g, call);
    run();
    assert_events(&client, "");
    assert_events(&server, "");
    assert_int_equal(grpc_calls(client.g), 0);
    assert_int_equal(grpc_queued(client.g), 0);
}

TEST(test_grpc_cancel_by_server_ends_the_call_at_the_client)
{
    uint32_t call = begin_call("/a/b");
    send_text(call, "x", true);
    run();
    buf_clear(&server.events);
    grpc_cancel(server.g, 1);
    run();
    assert_events(&client, "end 1 Canceled \"CANCEL\" user=\n");
    assert_events(&server, "");
}

TEST(test_grpc_lost_connection_ends_all_calls)
{
    uint32_t call = begin_call("/a/b");
    send_text(call, "x", true);
    run();
    buf_clear(&server.events);
    (void) begin_call("/never/sent");
    grpc_free(client.g);
    client.g = NULL;
    grpc_free(server.g);
    server.g = NULL;
    assert_events(&server, "end 1 Canceled \"\" user=\n");
    assert_int_equal(buf_append(&client.events, "", 1), OK);
    const char *events = (const char *) client.events.data;
    assert_non_null(strstr(events, "end 1 Unavailable \"the connection is lost\" user=\n"));
    assert_non_null(strstr(events, "end 3 Unavailable refused \"the connection is lost\" user=\n"));
}

/* ---- Messages and frames */

static void echo_sizes(size_t pieces)
{
    static const size_t sizes[] = {0, 1, 4, 5, 6, 16379, 16380, 16384, 16385, 100000, 1500000};
    reconnect(NULL);
    piece_max = pieces;
    server.mode = MODE_ECHO_STREAM;
    uint32_t call = begin_call("/a/b");
    for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
        struct blob *b = pattern(sizes[i], (uint32_t) i);
        client.quiet = true;
        server.quiet = true;
        assert_int_equal(grpc_call_send(client.g, call, b, false), OK);
        blob_unref(b);
    }
    assert_int_equal(grpc_call_send(client.g, call, NULL, true), OK);
    run();
    assert_int_equal(buf_append(&server.events, "", 1), OK);
    assert_int_equal(buf_append(&client.events, "", 1), OK);
    /* The client saw what the server saw, between the first line and the last. */
    char *sent = strchr((char *) server.events.data, '\n') + 1;
    char *half_close = strstr(sent, "half_close");
    char *end = strstr((char *) client.events.data, "end 1 OK");
    assert_non_null(half_close);
    assert_non_null(end);
    *half_close = '\0';
    *end = '\0';
    assert_string_equal((char *) client.events.data, sent);
    struct blob *b = pattern(1500000, 10);
    uint64_t sum = end_sum(b);
    blob_unref(b);
    char last[64];
    (void) snprintf(last, sizeof last, "message 1 size=1500000 sum=%llx\n",
                    (unsigned long long) sum);
    assert_non_null(strstr(sent, last));
}

TEST(test_grpc_messages_span_frames_and_share_them)
{
    echo_sizes(0);
}

TEST(test_grpc_input_in_random_pieces_gives_the_same)
{
    for (int round = 0; round < 10; round++) {
        echo_sizes(round % 2 == 0 ? 300 : 20000);
    }
    echo_sizes(1);
}

TEST(test_grpc_many_calls_at_once_in_random_order)
{
    piece_max = 1000;
    uint32_t calls[90];
    for (size_t i = 0; i < ARRAY_SIZE(calls); i++) {
        calls[i] = begin_call("/a/b");
        send_text(calls[i], "x", true);
    }
    run();
    assert_int_equal(grpc_calls(server.g), ARRAY_SIZE(calls));
    for (size_t i = ARRAY_SIZE(calls); i > 0; i--) {
        size_t k = (size_t) rng_below(&rng, i);
        uint32_t call = calls[k];
        calls[k] = calls[i - 1];
        reply_text(call, "y", OK);
        char expected[100];
        (void) snprintf(expected, sizeof expected, "message %u y\nend %u OK \"\" user=\n", call,
                        call);
        run();
        assert_events(&client, expected);
    }
}

TEST(test_grpc_oversize_message_is_resource_exhausted_with_etcds_text)
{
    uint32_t call = begin_call("/a/b");
    struct blob *b = blob_new(2 * 1024 * 1024 + 1);
    memset(b->data, 0, b->size);
    assert_int_equal(grpc_call_send(client.g, call, b, true), OK);
    blob_unref(b);
    run();
    assert_events(&client, "end 1 ResourceExhausted \"grpc: received message larger than max "
                           "(2097153 vs. 2097152)\" user=\n");
    assert_events(&server, "begin 1 /a/b\nend 1 ResourceExhausted \"grpc: received message "
                           "larger than max (2097153 vs. 2097152)\" user=\n");
    assert_int_equal(grpc_calls(server.g), 0);
    /* The connection is none the worse. */
    server.mode = MODE_ECHO;
    send_text(begin_call("/a/b"), "next", true);
    run();
    assert_events(&client, "message 3 next\nend 3 OK \"\" user=\n");
}

TEST(test_grpc_largest_message_is_accepted)
{
    server.mode = MODE_ECHO;
    uint32_t call = begin_call("/a/b");
    struct blob *b = pattern(2 * 1024 * 1024, 3);
    assert_int_equal(grpc_call_send(client.g, call, b, true), OK);
    blob_unref(b);
    run();
    assert_int_equal(buf_append(&client.events, "", 1), OK);
    assert_non_null(strstr((char *) client.events.data, "end 1 OK"));
}

TEST(test_grpc_long_reply_does_not_hold_up_a_short_one)
{
    server.mode = MODE_MANUAL;
    uint32_t a = begin_call("/long");
    uint32_t b = begin_call("/short");
    send_text(a, "x", true);
    send_text(b, "x", true);
    run();
    struct blob *big = pattern(500000, 1);
    assert_int_equal(grpc_reply(server.g, a, big), OK);
    blob_unref(big);
    reply_text(b, "short", OK);
    /* The first 64 KiB of output must hold all of the short answer. */
    struct bytes out = grpc_output(server.g);
    assert_true(out.size > 65536);
    assert_int_equal(grpc_feed(client.g, bytes_of(out.data, 65536)), OK);
    assert_events(&client, "message 3 short\nend 3 OK \"\" user=\n");
}

TEST(test_grpc_output_keeps_still_while_input_and_answers_come)
{
    uint32_t a = begin_call("/a");
    uint32_t b = begin_call("/b");
    send_text(a, "x", true);
    run();
    reply_text(a, "small", OK);
    struct bytes out = grpc_output(server.g);
    uint8_t *copy = xmemdup(out.data, out.size);
    struct blob *big = pattern(1000000, 1);
    assert_int_equal(grpc_send(server.g, b, big), OK);
    send_text(b, "y", true);
    (void) drain(&client);
    assert_int_equal(deliver(&client, &server), OK);
    assert_int_equal(grpc_reply(server.g, b, big), OK);
    assert_memory_equal(out.data, copy, out.size);
    /* Partial writes: what is left comes first. */
    grpc_sent(server.g, 3);
    struct bytes rest = grpc_output(server.g);
    assert_true(rest.size > 100000);
    assert_memory_equal(rest.data, copy + 3, out.size - 3);
    free(copy);
    blob_unref(big);
}

/* By default, nghttp2 1.71 takes more than 5,000 queued frames for a flood. */
TEST(test_grpc_thousands_of_queued_answers_are_no_flood)
{
    enum { CALLS = 6000 };
    static uint32_t calls[CALLS];
    struct grpc_limits limits;
    grpc_limits_init(&limits);
    limits.streams_max = 2 * CALLS;
    reconnect(&limits);
    end_release(&client);
    const struct grpc_callbacks callbacks = end_init(&client);
    assert_int_equal(grpc_new_client(&callbacks, &limits, "localhost:2379", &client.g), OK);
    run();
    for (size_t i = 0; i < CALLS; i++) {
        calls[i] = begin_call("/a");
        send_text(calls[i], "x", true);
        run();
        buf_clear(&server.events);
    }
    for (size_t i = 0; i < CALLS; i++) {
        reply_text(calls[i], "y", OK);
    }
    send_text(begin_call("/b"), "x", true); /* nghttp2 looks for a flood when input arrives. */
    run();
    assert_int_equal(grpc_calls(client.g), 1);
    assert_int_equal(grpc_calls(server.g), 1);
}

/* ---- Limits */

TEST(test_grpc_memory_follows_what_came_and_what_is_not_gone)
{
    const size_t size = 1000000;
    run();
    struct blob *b = pattern(size, 1);
    assert_int_equal(grpc_call_send(client.g, begin_call("/a"), b, true), OK);
    (void) drain(&client);
    struct bytes all = buf_bytes(&client.out);
    assert_true(all.size > size);
    /* What was announced costs the other end nothing, so it must cost nothing here. */
    assert_int_equal(grpc_feed(server.g, bytes_of(all.data, 1000)), OK);
    assert_in_range(grpc_memory(server.g), 500, 10000);
    assert_int_equal(grpc_feed(server.g, bytes_of(all.data + 1000, size / 2)), OK);
    assert_in_range(grpc_memory(server.g), size / 2, size + 10000);
    buf_consume(&client.out, 1000 + size / 2);
    run();
    assert_in_range(grpc_memory(server.g), 0, 70000); /* the message is the owner's */
    /* A message stays as a whole until its last byte is gone. */
    assert_int_equal(grpc_reply(server.g, 1, b), OK);
    grpc_sent(server.g, grpc_output(server.g).size);
    assert_true(grpc_queued(server.g) < size);
    assert_true(grpc_memory(server.g) > size);
    grpc_cancel(client.g, 1);
    run();
    assert_in_range(grpc_memory(server.g), 0, 70000);
    blob_unref(b);
}

TEST(test_grpc_client_that_never_reads_loses_the_connection)
{
    struct grpc_limits limits;
    grpc_limits_init(&limits);
    limits.output_max = 1000000;
    reconnect(&limits);
    uint32_t call = begin_call("/a/b");
    send_text(call, "x", true);
    run();
    buf_clear(&server.events);
    struct blob *b = pattern(100000, 1);
    int err = OK;
    int sent = 0;
    grpc_call_set_user(server.g, 1, b);
    assert_false(grpc_broken(server.g));
    while (err == OK) {
        err = grpc_send(server.g, 1, b);
        sent += err == OK ? 1 : 0;
        (void) grpc_output(server.g); /* written to a socket that takes nothing */
        assert_true(sent < 100);
    }
    assert_int_equal(err, ERR_LIMIT);
    assert_int_equal(sent, 10);
    assert_true(grpc_finished(server.g));
    assert_true(grpc_broken(server.g));
    /* on_end is still to come: an owner that has freed what the pointer names must be able to say
     * so. */
    assert_ptr_equal(grpc_call_user(server.g, 1), b);
    grpc_call_set_user(server.g, 1, NULL);
    assert_null(grpc_call_user(server.g, 1));
    assert_int_equal(grpc_output(server.g).size, 0);
    assert_int_equal(grpc_send(server.g, 1, b), ERR_NOT_FOUND);
    assert_int_equal(grpc_feed(server.g, bytes_str("x")), ERR_CLOSED);
    blob_unref(b);
}

TEST(test_grpc_concurrent_calls_are_limited)
{
    struct grpc_limits limits;
    grpc_limits_init(&limits);
    limits.streams_max = 3;
    reconnect(&limits);
    run(); /* the settings arrive */
    for (int i = 0; i < 3; i++) {
        (void) begin_call("/a");
    }
    uint32_t call = 0;
    assert_int_equal(grpc_call(client.g, "/a", UINT64_MAX, NULL, 0, NULL, &call), ERR_LIMIT);
    run();
    assert_int_equal(grpc_calls(server.g), 3);
    assert_int_equal(grpc_finish(server.g, 1, GRPC_OK, NULL), OK);
    run();
    assert_int_equal(grpc_call(client.g, "/a", UINT64_MAX, NULL, 0, NULL, &call), OK);
}

TEST(test_grpc_call_beyond_the_servers_limit_is_refused)
{
    struct grpc_limits limits;
    grpc_limits_init(&limits);
    limits.streams_max = 1;
    reconnect(&limits);
    /* The settings are not there yet, so the client believes it may. */
    (void) begin_call("/a");
    (void) begin_call("/b");
    run();
    assert_events(&server, "begin 1 /a\n");
    assert_events(&client, "end 3 Unavailable refused \"REFUSED_STREAM\" user=\n");
}

TEST(test_grpc_too_large_headers_are_resource_exhausted)
{
    char value[9000];
    memset(value, 'v', sizeof value);
    struct grpc_metadata metadata[2] = {
        {bytes_str("a"), bytes_of(value, sizeof value), false},
        {bytes_str("b"), bytes_of(value, sizeof value), false},
    };
    uint32_t call = 0;
    assert_int_equal(grpc_call(client.g, "/a", UINT64_MAX, metadata, 2, NULL, &call), OK);
    run();
    assert_events(&server, "");
    assert_events(&client, "end 1 ResourceExhausted \"the header list is too large\" user=\n");
    assert_int_equal(grpc_call(client.g, "/a", UINT64_MAX, metadata, 1, NULL, &call), OK);
    run();
    assert_int_equal(memcmp(server.events.data, "begin 3 /a a=vvv", 16), 0);
}

TEST(test_grpc_bad_limits_are_refused)
{
    struct grpc_callbacks callbacks = {0};
    struct grpc_limits limits;
    struct grpc *g = NULL;
    grpc_limits_init(&limits);
    limits.window = 1000;
    assert_int_equal(grpc_new_server(&callbacks, &limits, &g), ERR_INVALID);
    grpc_limits_init(&limits);
    limits.message_max = 0;
    assert_int_equal(grpc_new_server(&callbacks, &limits, &g), ERR_INVALID);
    assert_null(g);
}

/* ---- Shutdown */

TEST(test_grpc_shutdown_lets_calls_end_and_refuses_new_ones)
{
    uint32_t call = begin_call("/a");
    send_text(call, "x", true);
    run();
    buf_clear(&server.events);
    grpc_shutdown(server.g);
    grpc_shutdown(server.g);
    /* A call that crosses the first GOAWAY on the wire is still served. */
    send_text(begin_call("/crossing"), "y", true);
    run();
    assert_events(&server, "begin 3 /crossing\nmessage 3 y\nhalf_close 3\n");
    assert_events(&client, "goaway\ngoaway\n");
    uint32_t late = 0;
    assert_int_equal(grpc_call(client.g, "/late", UINT64_MAX, NULL, 0, NULL, &late), ERR_CLOSED);
    assert_false(grpc_finished(server.g));
    reply_text(1, "a", OK);
    reply_text(3, "c", OK);
    assert_false(grpc_finished(server.g));
    run();
    assert_true(grpc_finished(server.g));
    assert_true(grpc_finished(client.g));
    assert_events(&client, "message 1 a\nend 1 OK \"\" user=\nmessage 3 c\n"
                           "end 3 OK \"\" user=\n");
}

TEST(test_grpc_shutdown_waits_for_the_ping_before_the_real_goaway)
{
    (void) begin_call("/open");
    run();
    grpc_shutdown(server.g);
    (void) drain(&server);
    assert_int_equal(deliver(&server, &client), OK);
    assert_events(&client, "goaway\n");
    assert_false(drain(&server)); /* nothing more without the answer to the PING */
    (void) drain(&client);
    assert_int_equal(deliver(&client, &server), OK);
    assert_true(drain(&server));
    assert_int_equal(deliver(&server, &client), OK);
    assert_events(&client, "goaway\n");
}

TEST(test_grpc_unsent_call_is_refused_by_a_goaway)
{
    run();
    grpc_shutdown(server.g);
    (void) drain(&server);
    send_text(begin_call("/unsent"), "x", true);
    assert_int_equal(deliver(&server, &client), OK);
    run();
    assert_events(&server, "");
    assert_events(&client, "goaway\nend 1 Unavailable refused \"the connection is going away\" "
                           "user=\n");
    /* A client without calls has nothing to wait for, and closes. */
    assert_true(grpc_finished(client.g));
}

/* A client may send again what the server has not seen, and must know. */
TEST(test_grpc_goodbye_tells_which_calls_were_seen)
{
    send_text(begin_call("/seen"), "x", true);
    run();
    send_text(begin_call("/on-its-way"), "y", true);
    (void) drain(&client);
    assert_false(grpc_finished(server.g));
    grpc_goodbye(server.g);
    (void) drain(&server);
    assert_true(grpc_finished(server.g));
    assert_int_equal(deliver(&server, &client), OK);
    assert_events(&client, "goaway\nend 3 Unavailable refused \"REFUSED_STREAM\" user=\n");
    grpc_free(client.g);
    client.g = NULL;
    assert_events(&client, "end 1 Unavailable \"the connection is lost\" user=\n");
}

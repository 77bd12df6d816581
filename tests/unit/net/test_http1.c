/*
 * test_http1.c - requests of HTTP/1.1 are cut out of any split of the stream, answered in order,
 * and what is no request ends the connection.
 */

#include "net/http/http1.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "tests/support/guard.h"
#include "tests/support/test.h"

#define HEAD_MAX 200
#define HOST "Host: x\r\n"
#define POST "POST /a HTTP/1.1\r\n" HOST
#define CHUNKED "Transfer-Encoding: chunked\r\n"
#define CLOSE "Connection: close\r\n"
#define ANSWER(headers) "HTTP/1.1 200 OK\r\nContent-Type: t\r\n" headers "\r\n"
#define SIZED(size) "Content-Length: " #size "\r\n"

struct fixture {
    struct http1 http;
    struct buf seen; /* what was sent */
    struct buf told; /* the answer under way */
    bool open;       /* there is one */
    bool echo;
    struct guard guard;
};

static int setup(void **state)
{
    struct fixture *f = xcalloc(1, sizeof *f);
    http1_init(&f->http, HEAD_MAX);
    buf_init(&f->seen, SIZE_MAX);
    buf_init(&f->told, SIZE_MAX);
    guard_init(&f->guard, 4096);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    http1_release(&f->http);
    buf_release(&f->seen);
    buf_release(&f->told);
    guard_release(&f->guard);
    free(f);
    return 0;
}

/* Goes on with the current request or the next. The answer tells the request and its body; "!" is
 * a body that broke off. The path /early is answered at once, the path /echo in pieces. */
static void serve(struct fixture *f)
{
    struct http1_request r;
    struct bytes piece;
    int err;
    if (http1_next(&f->http, &r) == OK) {
        assert_false(f->open); /* one at a time */
        buf_clear(&f->told);
        assert_int_equal(buf_printf(&f->told, "%.*s|%.*s|", (int) r.method.size, r.method.data,
                                    (int) r.path.size, r.path.data),
                         OK);
        assert_int_equal(buf_append_bytes(&f->told, r.query), OK);
        f->open = !bytes_equal(r.path, bytes_str("/early"));
        f->echo = bytes_equal(r.path, bytes_str("/echo"));
        if (!f->open) {
            http1_answer(&f->http, 200, "t", bytes_str(""));
        } else if (f->echo) {
            http1_answer_begin(&f->http, "t");
        }
    }
    while (f->open && (err = http1_body(&f->http, &piece)) != ERR_AGAIN) {
        f->open = err == OK;
        if (err == OK) {
            assert_int_equal(buf_append(&f->told, piece.data, 1), OK);
            http1_body_taken(&f->http, 1);
        } else if (f->echo) {
            http1_answer_add(&f->http, bytes_str(""));
            http1_answer_add(&f->http, buf_bytes(&f->told));
            http1_answer_end(&f->http);
        } else {
            http1_answer(&f->http, 200, "t",
                         err == ERR_CLOSED ? buf_bytes(&f->told) : bytes_str("!"));
        }
    }
}

/* As the pump does: answers and sends until there is nothing to do. */
static void settle(struct fixture *f)
{
    for (serve(f); http1_output(&f->http).size > 0; serve(f)) {
        assert_int_equal(buf_append_bytes(&f->seen, http1_output(&f->http)), OK);
        http1_sent(&f->http);
    }
}

/* Sends `text` in pieces and compares everything that comes back. At "$" the client closes, at "#"
 * the server stops. */
static void expect(struct fixture *f, const char *text, size_t piece, const char *answers,
                   bool finished)
{
    struct bytes in = bytes_str(text);
    http1_release(&f->http);
    http1_init(&f->http, HEAD_MAX);
    buf_clear(&f->seen);
    f->open = false;
    while (in.size > 0) {
        size_t n = u64_min(piece, strcspn((const char *) in.data, "$#"));
        if (n == 0) {
            (in.data[0] == '$' ? http1_feed_end : http1_end)(&f->http);
            in = bytes_after(in, 1);
        }
        /* http1 copies what it gets; that copy is what test_http1_reads_no_byte_too_far is about.
         */
        assert_int_equal(http1_feed(&f->http, bytes_of(in.data, n)), OK);
        settle(f);
        in = bytes_of(in.data + n, in.size - n);
    }
    assert_int_equal(buf_append(&f->seen, "", 1), OK);
    assert_string_equal((const char *) f->seen.data, answers);
    assert_int_equal(http1_finished(&f->http), finished);
}

TEST_FIXTURE(setup, teardown)

TEST(test_http1_requests_are_answered_in_order_in_any_pieces)
{
    struct fixture *f = *state;
    static const char requests[] =
        "GET /a HTTP/1.1\r\n" HOST "\r\n"
        "HEAD /b?c=d&e HTTP/1.1\r\nhOST:\t x \r\nX-Any: \xc3\xa4\r\n\r\n"
        "POST http://x:1/c HTTP/1.1\r\n" HOST "Content-Length: 0\r\n\r\n"
        "GET http://x? HTTP/1.1\r\n" HOST "Connection: keep-alive\r\n\r\n"
        "GET /e HTTP/1.1\r\n" HOST "Connection: x,\tClose\r\n\r\n"
        "GET /not-read HTTP/1.1\r\n" HOST "\r\n";
    static const char answers[] =
        "HTTP/1.1 200 OK\r\nContent-Type: t\r\nContent-Length: 7\r\n\r\nGET|/a|"
        "HTTP/1.1 200 OK\r\nContent-Type: t\r\nContent-Length: 13\r\n\r\n"
        "HTTP/1.1 200 OK\r\nContent-Type: t\r\nContent-Length: 8\r\n\r\nPOST|/c|"
        "HTTP/1.1 200 OK\r\nContent-Type: t\r\nContent-Length: 6\r\n\r\nGET|/|"
        "HTTP/1.1 200 OK\r\nContent-Type: t\r\nContent-Length: 7\r\nConnection: close\r\n"
        "\r\nGET|/e|";
    for (size_t piece = 1; piece < sizeof requests; piece++) {
        expect(f, requests, piece, answers, true);
    }
}

TEST(test_http1_the_connection_ends_when_no_request_can_follow)
{
    struct fixture *f = *state;
    static const char answer[] = "HTTP/1.1 200 OK\r\nContent-Type: t\r\nContent-Length: 7\r\n"
                                 "Connection: close\r\n\r\nGET|/a|";
    expect(f, "GET /a HTTP/1.0\r\n\r\n", SIZE_MAX, answer, true);
    expect(f, "GET /a HTTP/1.1\r\nHost: x\n\r\n", SIZE_MAX, answer, true); /* mixed ends of lines */
    expect(f, "POST /echo HTTP/1.0\r\nConnection: keep-alive\r\n\r\n", 1,
           ANSWER(CLOSE) "POST|/echo|", true);
    expect(f, "GET /a HTT#P/1.1\r\n" HOST "\r\n", SIZE_MAX, answer, true);
    expect(f, "GET /a HTTP/1.1\r\n" HOST "\r\n#", SIZE_MAX, ANSWER(SIZED(7)) "GET|/a|", true);
    expect(f, "GET /a HTTP/1.1\r\n" HOST "\r\nGE$", SIZE_MAX, ANSWER(SIZED(7)) "GET|/a|", true);
    expect(f, POST SIZED(2) "\r\nx#y" POST "\r\n", 1, ANSWER(SIZED(10) CLOSE) "POST|/a|xy", true);
    expect(f, "POST /early HTTP/1.0\r\n" SIZED(2) "\r\nx", 1, ANSWER(SIZED(0) CLOSE), false);
    expect(f, "POST /early HTTP/1.0\r\n" SIZED(2) "\r\nxy", 1, ANSWER(SIZED(0) CLOSE), true);
    expect(f, "POST /early HTTP/1.1\r\n" HOST CHUNKED "\r\n#", 1, ANSWER(SIZED(0)), true);
}

TEST(test_http1_takes_what_etcd_takes)
{
    static const char *const requests[] = {
        "\r\n\r\nGET /a HTTP/1.1\r\n" HOST "\r\n",
        "GET /a HTTP/1.2\r\n" HOST "\r\n",
        "GET /a HTTP/1.1\nHost: x\n\n",
        "GET /a HTTP/1.1\r\n" HOST "A: b\r\n Content-Length: 1\r\n\r\n",
        "GET /a HTTP/1.1\r\n" HOST CHUNKED "\r\n0 \r\n\r\n",
    };
    for (size_t i = 0; i < ARRAY_SIZE(requests); i++) {
        expect(*state, requests[i], SIZE_MAX, ANSWER(SIZED(7)) "GET|/a|", false);
        expect(*state, requests[i], 1, ANSWER(SIZED(7)) "GET|/a|", false);
    }
    expect(*state, "GET /a HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n", 1,
           ANSWER(SIZED(7) "Connection: keep-alive\r\n") "GET|/a|", false);
}

TEST(test_http1_bodies_come_and_go_in_any_pieces)
{
    static const char requests[] =
        POST SIZED(3) "Expect: 100-Continue\r\n\r\nGET" POST CHUNKED
                      "\r\n1\r\na\r\n00A ;x=y\r\n0\r\n\r\n56789\r\n0\r\nA: b\r\n\r\n"
                      "POST /early HTTP/1.1\r\n" HOST CHUNKED "\r\n5\r\nGET /\r\n0\r\n\r\n"
                      "POST /echo HTTP/1.1\r\n" HOST SIZED(
                          1) "\r\nx"
                             "POST /echo HTTP/1.0\r\nExpect: 100-continue\r\n" SIZED(1) "\r\ny";
    static const char answers[] = "HTTP/1.1 100 Continue\r\n\r\n" ANSWER(
        SIZED(11)) "POST|/a|GET" ANSWER(SIZED(19)) "POST|/a|a0\r\n\r\n56789" ANSWER(SIZED(0))
        ANSWER(CHUNKED) "c\r\nPOST|/echo|x\r\n0\r\n\r\n" ANSWER(CLOSE) "POST|/echo|y";
    for (size_t piece = 1; piece < sizeof requests; piece++) {
        expect(*state, requests, piece, answers, true);
    }
}

/* No output tells the pump to ask again, and the client waits for the close. */
TEST(test_http1_pieces_for_an_old_client_end_with_the_connection)
{
    struct fixture *f = *state;
    struct http1_request r;
    assert_int_equal(http1_feed(&f->http, bytes_str("POST /a HTTP/1.0\r\n\r\n")), OK);
    assert_int_equal(http1_next(&f->http, &r), OK);
    http1_answer_begin(&f->http, "t");
    http1_sent(&f->http);
    http1_answer_end(&f->http);
    assert_true(http1_finished(&f->http));
}

TEST(test_http1_a_broken_body_ends_the_connection)
{
    static const char *const bad[] = {
        "1\nx",
        "x\r\n",
        "\r\n",
        "-1\r\n",
        "0x1\r\n",
        "1 1\r\n",
        " 1\r\n",
        "1;\n",
        "1\r\nxy\r\n",
        "1\r\nx\n",
        "10000000000000001\r\n",
        "0\r\nA: b\n\n",
        "1\r\nx\r\n$",
    };
    char text[2 * HEAD_MAX];
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        (void) snprintf(text, sizeof text, POST CHUNKED "\r\n%s", bad[i]);
        expect(*state, text, SIZE_MAX, ANSWER(SIZED(1) CLOSE) "!", true);
        expect(*state, text, 1, ANSWER(SIZED(1) CLOSE) "!", true);
    }
    (void) snprintf(text, sizeof text, POST CHUNKED "\r\n1;%0*d", HEAD_MAX, 0);
    expect(*state, text, 1, ANSWER(SIZED(1) CLOSE) "!", true);
    expect(*state, POST SIZED(2) "\r\nx$", 1, ANSWER(SIZED(1) CLOSE) "!", true);
}

TEST(test_http1_what_is_no_request_is_refused_at_once)
{
    struct fixture *f = *state;
    static const char answer[] =
        "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\n"
        "Content-Length: 32\r\nConnection: close\r\n\r\nthis is not an HTTP/1.1 request\n";
    static const char *const bad[] = {
        "\x16\x03\x01", /* TLS */
        "\r\n\r\n\r\n",
        "GET /a HTTP/1.1\rX",
        "GET /a\x7f",
        "GET /a HTTP/1.1\r\n" HOST "A: \x01",
        "GET /a HTTP/1.1\r\n\r\n",              /* no Host */
        "GET /a HTTP/1.1\r\n" HOST HOST "\r\n", /* two */
        "GET /a HTTP/1.0\r\n" HOST HOST "\r\n",
        "GET /a HTTP/1.1\r\n folded: 1\r\n" HOST "\r\n",
        "GET /a HTTP/1.1\r\n" HOST "A : 1\r\n\r\n",
        "GET /a HTTP/1.1\r\n" HOST "nothing\r\n\r\n",
        "GET /a HTTP/1.1\r\n" HOST ": 1\r\n\r\n",
        "GET /a HTTP/2.0\r\n" HOST "\r\n",
        "GET /a b HTTP/1.1\r\n" HOST "\r\n",
        "GET  HTTP/1.1\r\n" HOST "\r\n",
        "GET /a\r\n" HOST "\r\n",
        " GET /a HTTP/1.1\r\n" HOST "\r\n",
        "G(T /a HTTP/1.1\r\n" HOST "\r\n",
        /* A proxy might see the body end elsewhere. */
        POST SIZED(1) SIZED(1) "\r\n",
        POST SIZED(1) CHUNKED "\r\n",
        POST "Transfer-Encoding:\r\n chunked\r\n\r\n",
        POST CHUNKED CHUNKED "\r\n",
        POST "Transfer-Encoding: gzip, chunked\r\n\r\n",
        POST "Transfer-Encoding: identity\r\n\r\n",
        "POST /a HTTP/1.0\r\n" CHUNKED "\r\n",
        POST SIZED(+1) "\r\n",
        POST SIZED(1a) "\r\n",
        POST SIZED() "\r\n",
        POST SIZED(18446744073709551617) "\r\n",
    };
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        expect(f, bad[i], SIZE_MAX, answer, true);
        expect(f, bad[i], 1, answer, true);
    }
}

TEST(test_http1_too_large_a_head_is_refused)
{
    struct fixture *f = *state;
    static const char answer[] =
        "HTTP/1.1 431 Request Header Fields Too Large\r\nContent-Type: text/plain; "
        "charset=utf-8\r\nContent-Length: 41\r\nConnection: close\r\n\r\nthe headers of the "
        "request are too large\n";
    char text[HEAD_MAX + 2];
    struct http1_request r;
    for (int size = HEAD_MAX; size <= HEAD_MAX + 1; size++) {
        int n = snprintf(text, sizeof text, "GET /%0*d HTTP/1.1\r\n" HOST "\r\n", size - 27, 0);
        assert_int_equal(n, size);
        assert_int_equal(http1_parse(bytes_str(text), HEAD_MAX, &r),
                         size == HEAD_MAX ? OK : ERR_TOO_LARGE);
    }
    expect(f, text, SIZE_MAX, answer, true);
    expect(f, text, 1, answer, true);
}

/* A client that reads nothing costs one answer and what it sent ahead, up to a limit. */
TEST(test_http1_requests_wait_until_the_answer_is_sent)
{
    struct fixture *f = *state;
    struct http1_request r;
    const struct bytes in = bytes_str("GET /a HTTP/1.1\r\n" HOST "\r\n");
    size_t fed = 0;
    assert_int_equal(http1_feed(&f->http, in), OK);
    assert_int_equal(http1_next(&f->http, &r), OK);
    http1_answer(&f->http, 200, "t", bytes_str("1"));
    while (!http1_full(&f->http)) {
        assert_int_equal(http1_feed(&f->http, in), OK);
        assert_int_equal(http1_next(&f->http, &r), ERR_AGAIN);
        fed += in.size;
    }
    assert_in_range(fed, 64 * 1024, 65 * 1024);
    http1_sent(&f->http);
    assert_int_equal(http1_next(&f->http, &r), OK);
}

/* TLS adds what it has kept of a record to a read of 64 KiB. */
TEST(test_http1_nearly_full_takes_a_read_through_tls)
{
    static const uint8_t zeros[HEAD_MAX + 80 * 1024];
    struct fixture *f = *state;
    assert_int_equal(http1_feed(&f->http, bytes_of(zeros, HEAD_MAX + 64 * 1024)), OK);
    assert_false(http1_full(&f->http));
    assert_int_equal(http1_feed(&f->http, bytes_of(zeros, 80 * 1024)), OK);
}

TEST(test_http1_reads_no_byte_too_far)
{
    struct fixture *f = *state;
    const struct bytes in = bytes_str("GET http://x HTTP/1.1\r\n" HOST "Connection: close\r\n\r\n");
    struct http1_request r;
    for (size_t size = 0; size < in.size; size++) {
        struct bytes part = guard_place(&f->guard, bytes_of(in.data, size));
        assert_int_equal(http1_parse(part, HEAD_MAX, &r), ERR_AGAIN);
    }
    assert_int_equal(http1_parse(guard_place(&f->guard, in), HEAD_MAX, &r), OK);
    assert_int_equal(r.size, in.size);
    assert_true(r.last);
}

/*
 * test_http2.c - plain HTTP requests on a connection that also serves gRPC.
 */
#include "net/http/grpc.h"
#include "net/http/http2.h"
#include "tests/support/test.h"

static size_t received;

static void on_request(void *, struct http2_stream *s, const struct http1_request *)
{
    (void) http2_set_user(s, s);
}

static void on_body(void *user)
{
    struct bytes piece;
    while (http2_body(user, &piece) == OK) {
        received += piece.size;
        http2_body_taken(user, piece.size);
    }
}

static void ignore(void *)
{
}

static uint32_t questions;

static bool defers(const void *)
{
    questions++;
    return true;
}

TEST(test_http2_user_of_a_plain_request_is_never_taken_for_that_of_a_call)
{
    static const char input[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                                "\0\0\0\4\0\0\0\0\0"             /* SETTINGS */
                                "\0\0\6\1\4\0\0\0\1\x83\x86\x84" /* HEADERS: POST, http, "/" */
                                "\1\1x"                          /* the authority */
                                "\0\0\2\0\0\0\0\0\1{}";          /* DATA */
    static const struct http2_callbacks callbacks = {on_request, on_body, ignore, ignore};
    struct grpc_limits limits;
    struct grpc *g = NULL;
    grpc_limits_init(&limits);
    assert_ok(grpc_new_server(&(struct grpc_callbacks) {}, &limits, &g));
    http2_serve(g, &callbacks);
    assert_true(grpc_defer(g, defers));
    assert_ok(grpc_feed(g, bytes_of(input, sizeof input - 1)));
    grpc_free(g);
    assert_int_equal(received, 2);
    assert_int_equal(questions, 0);
}

/*
 * fuzz_grpc.c - a gRPC connection on any bytes, in any pieces.
 *
 * Byte 0: how the rest is cut up. Byte 1: bit 0 a client instead of a server, bit 1 no connection
 * preface is put in front, bits 2-3 how the owner answers, bit 4 a server also echoes requests that
 * are not gRPC, bit 5 the input is the DATA of a call with gzip. The rest is the input. Checked:
 * callbacks name only calls that have begun and not ended, each call ends once, and a finished
 * connection says nothing more.
 */

#include "tests/fuzz/fuzz.h"

#include <string.h>

#include "base/assert.h"
#include "base/err.h"
#include "base/map.h"
#include "base/mem.h"
#include "net/http/grpc.h"
#include "net/http/http2.h"

#define CALLS_MAX 4096

enum answer { ANSWER_REPLY, ANSWER_STREAM, ANSWER_ERROR, ANSWER_CANCEL };

struct owner {
    struct map open; /* calls that have begun and not ended, to an address that is not NULL */
    enum answer answer;
    bool server;
    struct blob *reply;
};

static void call_opened(struct owner *o, uint32_t call)
{
    ASSERT(map_put(&o->open, call, o) == OK);
}

static void call_over(struct owner *o, uint32_t call)
{
    ASSERT(map_remove(&o->open, call) != NULL);
}

/* The owner's end of a call: every function answers that it is gone. */
static void call_finish(struct owner *o, struct grpc *g, uint32_t call)
{
    if (o->answer == ANSWER_CANCEL) {
        grpc_cancel(g, call);
    } else if (o->answer == ANSWER_REPLY) {
        ASSERT(grpc_reply(g, call, o->reply) == OK);
    } else {
        ASSERT(grpc_finish(g, call, GRPC_NOT_FOUND, "100% gone") == OK);
    }
    call_over(o, call);
    ASSERT(grpc_call_user(g, call) == NULL);
    ASSERT(grpc_finish(g, call, GRPC_OK, NULL) == ERR_NOT_FOUND);
}

static void on_begin(void *ctx, struct grpc *g, const struct grpc_begin *begin)
{
    struct owner *o = ctx;
    call_opened(o, begin->call);
    ASSERT(begin->path.size > 0);
    grpc_call_set_user(g, begin->call, o);
    if (o->answer == ANSWER_ERROR && begin->call % 4 == 1) {
        call_finish(o, g, begin->call);
    }
}

static void on_message(void *ctx, struct grpc *g, uint32_t call, struct blob *message)
{
    struct owner *o = ctx;
    ASSERT(map_get(&o->open, call) != NULL);
    ASSERT(message->size <= 2 * 1024 * 1024);
    if (o->server && o->answer == ANSWER_STREAM) {
        ASSERT(grpc_send(g, call, message) == OK);
    } else if (o->server && o->answer == ANSWER_CANCEL) {
        call_finish(o, g, call);
    }
}

static void on_half_close(void *ctx, struct grpc *g, uint32_t call)
{
    struct owner *o = ctx;
    ASSERT(o->server);
    ASSERT(map_get(&o->open, call) != NULL);
    ASSERT(grpc_call_user(g, call) == o);
    call_finish(o, g, call);
}

static void on_end(void *ctx, struct grpc *g, uint32_t call, int status, struct bytes text,
                   bool refused)
{
    (void) g;
    (void) text;
    struct owner *o = ctx;
    ASSERT(!o->server || status != GRPC_OK);
    ASSERT(!refused || status == GRPC_UNAVAILABLE);
    call_over(o, call);
}

static void on_goaway(void *ctx, struct grpc *g)
{
    (void) g;
    const struct owner *o = ctx;
    ASSERT(!o->server);
}

static void on_request(void *ctx, struct http2_stream *s, const struct http1_request *request)
{
    (void) ctx;
    (void) http2_set_user(s, s);
    if (bytes_equal(request->method, bytes_str("POST"))) {
        http2_answer_begin(s, "text/plain");
    } else {
        http2_answer(s, 200, "text/plain", request->headers);
    }
}

static void on_body(void *user)
{
    struct bytes piece;
    int err = OK;
    while ((err = http2_body(user, &piece)) == OK) {
        http2_answer_add(user, piece);
        http2_body_taken(user, piece.size);
    }
    if (err != ERR_AGAIN) {
        http2_answer_end(user);
    }
}

static void on_nothing(void *user)
{
    (void) user;
}

static const struct http2_callbacks echo = {on_request, on_body, on_nothing, on_nothing};

static void drain(struct grpc *g)
{
    struct bytes out = grpc_output(g);
    while (out.size > 0) {
        grpc_sent(g, out.size);
        out = grpc_output(g);
    }
}

static size_t inflate_budget; /* each step uses it up, so messages have to wait */

static void feed(struct grpc *g, const uint8_t *data, size_t size, size_t piece)
{
    int err = OK;
    while (size > 0 && err == OK) {
        size_t n = size < piece ? size : piece;
        err = grpc_feed(g, bytes_of(data, n));
        data += n;
        size -= n;
        drain(g);
        for (bool done; err == OK && grpc_inflating(g); drain(g)) {
            inflate_budget = 1;
            err = grpc_inflate(g, &done);
        }
    }
    if (err != OK) {
        ASSERT(grpc_finished(g));
        ASSERT(grpc_feed(g, bytes_of("x", 1)) == ERR_CLOSED);
    }
}

/* Opens a call with gzip, and sends each piece of the input as a DATA frame of it. */
static void feed_as_gzip(struct grpc *g, struct bytes in, size_t piece)
{
    static const uint8_t headers[] = "\0\0\52\1\4\0\0\0\1\203\206\204\17\20\20application/grpc"
                                     "\0\15grpc-encoding\4gzip";
    feed(g, headers, sizeof headers - 1, SIZE_MAX);
    while (in.size > 0 && !grpc_finished(g)) {
        const size_t size = u64_min(in.size, piece);
        const uint8_t head[] = {0, (uint8_t) (size >> 8), (uint8_t) size, 0, 0, 0, 0, 0, 1};
        feed(g, head, sizeof head, SIZE_MAX);
        feed(g, in.data, size, SIZE_MAX);
        in = bytes_after(in, size);
    }
}

static void client_calls(struct owner *o, struct grpc *g)
{
    for (int i = 0; i < 3; i++) {
        uint32_t call = 0;
        ASSERT(grpc_call(g, "/s/m", 1000000, NULL, 0, o, &call) == OK);
        call_opened(o, call);
        ASSERT(grpc_call_send(g, call, o->reply, i < 2) == OK);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0";
    if (size < 2) {
        return 0;
    }
    struct owner o = {.answer = (enum answer)((data[1] >> 2) & 3), .server = (data[1] & 1) == 0};
    map_init(&o.open, CALLS_MAX);
    o.reply = blob_copy(bytes_str("the answer"));
    struct grpc_callbacks callbacks = {on_begin, on_message, on_half_close, on_end, on_goaway,
                                       NULL,     &o};
    struct grpc_limits limits;
    struct grpc *g = NULL;
    grpc_limits_init(&limits);
    inflate_budget = 0;
    limits.inflate_budget = &inflate_budget;
    if (o.server) {
        ASSERT(grpc_new_server(&callbacks, &limits, &g) == OK);
        http2_serve(g, (data[1] & 16) != 0 ? &echo : NULL);
    } else {
        ASSERT(grpc_new_client(&callbacks, &limits, "host:1", &g) == OK);
        client_calls(&o, g);
    }
    drain(g);
    if ((data[1] & 2) == 0) {
        /* A server's preface is the SETTINGS frame without the magic (RFC 9113, 3.4). */
        size_t skip = o.server ? 0 : 24;
        feed(g, (const uint8_t *) preface + skip, sizeof preface - 1 - skip, SIZE_MAX);
    }
    if (o.server && (data[1] & 34) == 32) {
        feed_as_gzip(g, bytes_of(data + 2, size - 2), (size_t) data[0] + 1);
    } else if (!grpc_finished(g)) {
        feed(g, data + 2, size - 2, (size_t) data[0] + 1);
    }
    grpc_free(g);
    ASSERT(map_size(&o.open) == 0);
    map_release(&o.open);
    blob_unref(o.reply);
    return 0;
}

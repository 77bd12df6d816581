/*
 * fuzz_http1.c - an HTTP/1.1 connection on any bytes, in any pieces.
 *
 * The first byte chooses how the rest is cut up. What is sent in pieces and what is sent at once
 * must get the same answers.
 */

#include "tests/fuzz/fuzz.h"

#include "base/assert.h"
#include "base/buf.h"
#include "net/http/http1.h"

#define HEAD_MAX 1000

/* The answer to a request is its path and its body. */
static void answer_all(struct http1 *h, struct buf *told, struct buf *seen)
{
    struct http1_request r;
    struct bytes piece;
    do {
        if (http1_next(h, &r) == OK) {
            ASSERT(r.size <= HEAD_MAX);
            ASSERT(r.method.size + r.path.size + r.query.size < r.size);
            ASSERT(buf_append(told, ">", 1) == OK);
            ASSERT(buf_append_bytes(told, r.path) == OK);
        }
        int err = ERR_AGAIN;
        while (told->size > 0 && (err = http1_body(h, &piece)) == OK) {
            ASSERT(buf_append_bytes(told, piece) == OK);
            http1_body_taken(h, piece.size);
        }
        if (err != ERR_AGAIN) {
            http1_answer(h, err == ERR_CLOSED ? 200 : 400, "t", buf_bytes(told));
            buf_clear(told);
        }
        struct bytes out = http1_output(h);
        ASSERT(buf_append_bytes(seen, out) == OK);
        if (out.size == 0) {
            return;
        }
        http1_sent(h);
    } while (true);
}

static void read_all(const uint8_t *data, size_t size, size_t piece, struct buf *seen)
{
    struct http1 h;
    struct buf told;
    buf_init(&told, SIZE_MAX);
    buf_init(seen, SIZE_MAX);
    http1_init(&h, HEAD_MAX);
    while (size > 0) {
        size_t n = size < piece ? size : piece;
        ASSERT(http1_feed(&h, bytes_of(data, n)) == OK);
        answer_all(&h, &told, seen);
        data += n;
        size -= n;
    }
    http1_feed_end(&h);
    answer_all(&h, &told, seen);
    ASSERT(http1_finished(&h));
    http1_release(&h);
    buf_release(&told);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct http1_request r;
    struct buf whole;
    struct buf pieces;
    int err = http1_parse(bytes_of(data + 1, size - 1), HEAD_MAX, &r); /* at the guard page */
    read_all(data + 1, size - 1, SIZE_MAX, &whole);
    read_all(data + 1, size - 1, (size_t) data[0] + 1, &pieces);
    ASSERT(bytes_equal(buf_bytes(&whole), buf_bytes(&pieces)));
    const bool skipped = size > 1 && (data[1] == '\r' || data[1] == '\n'); /* by http1_next only */
    ASSERT(skipped || (err == ERR_AGAIN) == (whole.size == 0));
    buf_release(&whole);
    buf_release(&pieces);
    return 0;
}

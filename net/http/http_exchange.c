/*
 * http_exchange.c - see http_exchange.h.
 */
#include "net/http/http_exchange.h"

#include <string.h>

int http_body(const struct http_exchange *x, struct bytes *ret_piece)
{
    return x->http2 != NULL ? http2_body(x->http2, ret_piece) : http1_body(x->http1, ret_piece);
}

void http_body_taken(const struct http_exchange *x, size_t size)
{
    if (x->http2 != NULL) {
        http2_body_taken(x->http2, size);
    } else {
        http1_body_taken(x->http1, size);
    }
}

void http_answer_header(const struct http_exchange *x, const char *name, struct bytes value)
{
    if (x->http2 != NULL) {
        http2_answer_header(x->http2, name, value);
    } else {
        http1_answer_header(x->http1, name, value);
    }
}

void http_answer(const struct http_exchange *x, int status, const char *type, struct bytes body)
{
    if (x->http2 != NULL) {
        http2_answer(x->http2, status, type, body);
    } else {
        http1_answer(x->http1, status, type, body);
    }
}

void http_answer_begin(const struct http_exchange *x, const char *type)
{
    if (x->http2 != NULL) {
        http2_answer_begin(x->http2, type);
    } else {
        http1_answer_begin(x->http1, type);
    }
}

void http_answer_add(const struct http_exchange *x, struct bytes piece)
{
    if (x->http2 != NULL) {
        http2_answer_add(x->http2, piece);
    } else {
        http1_answer_add(x->http1, piece);
    }
}

void http_answer_end(const struct http_exchange *x)
{
    if (x->http2 != NULL) {
        http2_answer_end(x->http2);
    } else {
        http1_answer_end(x->http1);
    }
}

void http_break(const struct http_exchange *x)
{
    if (x->http2 != NULL) {
        http2_break(x->http2);
    } else {
        http1_break(x->http1);
    }
}

struct bytes http_output(const struct http_exchange *x)
{
    return x->http2 != NULL ? http2_output(x->http2) : http1_output(x->http1);
}

void http_path_clean(struct buf *out, struct bytes path)
{
    const size_t root = out->size;
    const bool folder = path.data[path.size - 1] == '/';
    while (path.size > 0) {
        const uint8_t *next = memchr(path.data + 1, '/', path.size - 1);
        const struct bytes segment =
            bytes_of(path.data, next == NULL ? path.size : (size_t) (next - path.data));
        path = bytes_after(path, segment.size);
        if (bytes_equal(segment, bytes_str("/.."))) {
            size_t size = out->size;
            while (size > root && out->data[size - 1] != '/') {
                size--;
            }
            size -= size > root; /* the slash goes, too */
            buf_truncate(out, size);
        } else if (segment.size > 1 && !bytes_equal(segment, bytes_str("/."))) {
            ERR_IGNORE(buf_append_bytes(out, segment)); /* it has no limit */
        }
    }
    if (folder || out->size == root) {
        ERR_IGNORE(buf_append(out, "/", 1));
    }
}

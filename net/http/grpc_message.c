/*
 * grpc_message.c - length-prefixed messages inside DATA frames, both ways.
 *
 * A message may span frames and a frame may hold many messages (gRPC over HTTP2, "Requests").
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <nghttp2/nghttp2.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "base/spare.h"
#include "net/http/grpc_gzip.h"
#include "net/http/grpc_internal.h"

#define TEXT_MAX 128

static void message_fail(struct grpc *g, struct grpc_call *call, int status, const char *text)
{
    if (g->server) {
        grpc_server_fail(g, call, status, text);
    } else {
        grpc_client_fail(g, call, status, text);
    }
}

/* The size that a complete prefix announces. */
static uint32_t message_announced(const struct grpc_call *call)
{
    return enc_get_be32(call->prefix + 1);
}

/* Looks at a complete prefix; false when the call failed. */
static bool message_begin(struct grpc *g, struct grpc_call *call)
{
    uint32_t size = message_announced(call);
    if (call->prefix[0] > (call->may_gzip ? 1 : 0)) {
        message_fail(g, call, GRPC_INTERNAL,
                     call->prefix[0] == 1
                         ? "grpc: compressed flag set with identity or empty encoding"
                         : "grpc: received unexpected payload format");
        return false;
    }
    if (size > g->limits.message_max) {
        char text[TEXT_MAX];
        int n =
            snprintf(text, sizeof text, "grpc: %s larger than max (%u vs. %u)",
                     g->server ? "received message" : "the answer is", size, g->limits.message_max);
        ASSERT(n > 0);
        GRPC_REFUSED(g, messages);
        message_fail(g, call, GRPC_RESOURCE_EXHAUSTED, text);
        return false;
    }
    call->message_size = 0;
    if (size >= GRPC_RATION && g->server) {
        list_push_back(&g->ungranted, &call->ungranted);
        grpc_window_fit(g, size);
    }
    return true;
}

/* Room for what is there, `more` bytes with it, not for what was announced: that costs the other
 * end nothing. */
static void message_reserve(struct grpc *g, struct grpc_call *call, size_t more)
{
    size_t old = call->message == NULL ? 0 : call->message->size;
    size_t need = call->message_size + more;
    if (call->message == NULL || need > old) {
        size_t size = u64_min(message_announced(call), u64_max(need, old * 2));
        call->message = blob_resize(call->message, size);
        g->received += size - old;
    }
}

/* Moves up to `want` bytes of *in to `to`; returns how many. */
static size_t take(uint8_t *to, size_t want, struct bytes *in)
{
    size_t n = want < in->size ? want : in->size;
    if (n > 0) {
        memcpy(to, in->data, n);
        *in = bytes_of(in->data + n, in->size - n);
    }
    return n;
}

/* Takes from *in what belongs to the message. Returns it once it is complete. */
static struct blob *plain_receive(struct grpc *g, struct grpc_call *call, struct bytes *in)
{
    size_t rest = message_announced(call) - call->message_size;
    message_reserve(g, call, u64_min(rest, in->size));
    struct blob *message = call->message;
    call->message_size += take(message->data + call->message_size, rest, in);
    if (call->message_size < message_announced(call)) {
        return NULL;
    }
    g->received -= message->size;
    call->message = NULL;
    if (message->size >= GRPC_RATION) {
        grpc_window_message_end(g, call);
    }
    return message;
}

/* Goes on with g->gzip. Returns the message once it is inflated. A bad one fails the call. */
static struct blob *gzip_run(struct grpc *g, struct grpc_call *call)
{
    struct blob *message = NULL;
    size_t unlimited = SIZE_MAX;
    size_t *budget = g->limits.inflate_budget != NULL ? g->limits.inflate_budget : &unlimited;
    const int err = grpc_gzip_run(g->gzip, budget, &message);
    if (err == ERR_AGAIN) {
        return NULL;
    }
    grpc_gzip_free(g->gzip);
    g->gzip = NULL;
    if (err == ERR_TOO_LARGE) {
        char text[TEXT_MAX];
        (void) snprintf(text, sizeof text, /* it fits */
                        "grpc: received message after decompression larger than max %u",
                        g->limits.message_max);
        GRPC_REFUSED(g, messages);
        message_fail(g, call, GRPC_RESOURCE_EXHAUSTED, text);
    } else if (err != OK) {
        message_fail(g, call, GRPC_INTERNAL,
                     "grpc: failed to decompress the message: its gzip is damaged or cut off");
    }
    return message;
}

static void deliver_take(struct grpc *g, struct grpc_call *call, struct blob *message)
{
    if (message != NULL && g->callbacks.on_message != NULL) {
        g->callbacks.on_message(g->callbacks.ctx, g, call->id, message);
    }
    blob_unref(message);
}

void grpc_message_receive(struct grpc *g, struct grpc_call *call, struct bytes in)
{
    while (in.size > 0 && !call->ended && !g->broken && g->gzip == NULL) {
        if (call->prefix_size < GRPC_PREFIX_SIZE) {
            size_t n = take(call->prefix + call->prefix_size,
                            (size_t) (GRPC_PREFIX_SIZE - call->prefix_size), &in);
            call->prefix_size = (uint8_t) (call->prefix_size + n);
            if (call->prefix_size < GRPC_PREFIX_SIZE) {
                return;
            }
            if (!message_begin(g, call)) {
                return;
            }
        }
        struct blob *message = plain_receive(g, call, &in);
        if (message == NULL) {
            return;
        }
        call->prefix_size = 0;
        if (call->prefix[0] == 1) {
            g->gzip = grpc_gzip_new(message, g->limits.message_max);
            g->gzip_call = call->id;
            blob_unref(message);
            message = gzip_run(g, call);
        }
        deliver_take(g, call, message);
    }
    if (g->gzip != NULL) {
        g->gzip_rest = blob_copy(in);
    }
}

bool grpc_message_inflate(struct grpc *g)
{
    struct grpc_call *call = grpc_find_open(g, g->gzip_call);
    struct blob *message = NULL;
    if (call != NULL) {
        message = gzip_run(g, call);
    } else {
        grpc_gzip_free(g->gzip);
        g->gzip = NULL;
    }
    if (g->gzip != NULL) {
        return false;
    }
    struct blob *rest = g->gzip_rest;
    g->gzip_rest = NULL;
    if (message != NULL) {
        deliver_take(g, call, message);
        grpc_message_receive(g, call, blob_bytes(rest));
    }
    blob_unref(rest);
    return true;
}

bool grpc_message_partial(const struct grpc_call *call)
{
    return call->prefix_size > 0;
}

struct grpc_progress grpc_receiving(struct grpc *g, uint32_t id)
{
    const struct grpc_call *call = grpc_find_open(g, id);
    if (call == NULL || call->prefix_size < GRPC_PREFIX_SIZE) {
        return (struct grpc_progress) {0};
    }
    return (struct grpc_progress) {.done = call->message_size,
                                   .left = message_announced(call) - call->message_size};
}

int grpc_message_queue(struct grpc *g, struct grpc_call *call, struct blob *message)
{
    ASSERT(message != NULL);
    ASSERT(message->size <= UINT32_MAX);
    if (g->queued + g->out.size >= g->limits.output_max) {
        return ERR_LIMIT;
    }
    struct grpc_out *out = spare_alloc(sizeof *out);
    out->next = NULL;
    out->blob = blob_ref(message);
    if (call->out_first == NULL) {
        call->out_first = out;
    } else {
        call->out_last->next = out;
    }
    call->out_last = out;
    call->out_size += GRPC_PREFIX_SIZE + message->size;
    g->queued += GRPC_PREFIX_SIZE + message->size;
    g->kept += message->size;
    return OK;
}

int grpc_message_pack(struct grpc_call *call, size_t max, size_t *ret_size, bool *ret_last)
{
    if (call->out_size == 0 && !call->last) {
        call->deferred = true;
        return ERR_AGAIN;
    }
    size_t size = call->out_size < max ? call->out_size : max;
    *ret_size = size;
    *ret_last = call->last && size == call->out_size;
    return OK;
}

void grpc_message_resume(struct grpc *g, struct grpc_call *call)
{
    if (call->deferred) {
        call->deferred = false;
        grpc_expect(g, nghttp2_session_resume_data(g->session, (int32_t) call->id));
    }
}

static void out_pop(struct grpc *g, struct grpc_call *call)
{
    struct grpc_out *out = call->out_first;
    call->out_first = out->next;
    if (call->out_first == NULL) {
        call->out_last = NULL;
    }
    call->out_offset = 0;
    g->kept -= out->blob->size;
    blob_unref(out->blob);
    spare_free(out);
}

int grpc_message_write(struct grpc *g, struct grpc_call *call, size_t size)
{
    ASSERT(size <= call->out_size);
    int err = buf_reserve(&g->out, size);
    if (err != OK) {
        return err;
    }
    uint8_t *to = g->out.data + g->out.size;
    buf_advance(&g->out, size);
    call->out_size -= size;
    g->queued -= size;
    while (size > 0) {
        const struct blob *blob = call->out_first->blob;
        uint8_t prefix[GRPC_PREFIX_SIZE] = {0};
        enc_put_be32(prefix + 1, (uint32_t) blob->size);
        struct bytes part;
        if (call->out_offset < GRPC_PREFIX_SIZE) {
            part = bytes_of(prefix + call->out_offset, GRPC_PREFIX_SIZE - call->out_offset);
        } else {
            size_t offset = call->out_offset - GRPC_PREFIX_SIZE;
            part = bytes_of(blob->data + offset, blob->size - offset);
        }
        size_t n = part.size < size ? part.size : size;
        memcpy(to, part.data, n);
        to += n;
        size -= n;
        call->out_offset += n;
        if (call->out_offset == GRPC_PREFIX_SIZE + blob->size) {
            out_pop(g, call);
        }
    }
    return OK;
}

void grpc_message_clear(struct grpc *g, struct grpc_call *call)
{
    while (call->out_first != NULL) {
        out_pop(g, call);
    }
    g->queued -= call->out_size;
    call->out_size = 0;
    if (call->message != NULL) {
        g->received -= call->message->size;
        blob_unref(call->message);
        grpc_window_message_end(g, call);
        call->message = NULL;
    }
    call->prefix_size = 0;
}

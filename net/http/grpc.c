/*
 * grpc.c - the life of a connection: its calls, nghttp2's callbacks, input and output.
 *
 * nghttp2 decides what is sent when. DATA bypasses its buffers (NGHTTP2_DATA_FLAG_NO_COPY): a
 * message is copied once, from its blob to the output. Only what on_pull writes goes through them.
 */

#include "net/http/grpc.h"

#include <stdlib.h>
#include <string.h>

#include <nghttp2/nghttp2.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/spare.h"
#include "net/http/grpc_gzip.h"
#include "net/http/grpc_internal.h"
#include "net/http/grpc_text.h"

/* The largest grpc.chunk; a message that waits costs no second copy. */
#define OUT_CHUNK ((size_t) 256 * 1024)
/* One frame more than the chunk: DATA is 16 KiB at most, a header block 64 KiB. */
#define OUT_MAX (OUT_CHUNK + (size_t) 256 * 1024)
/* An output buffer larger than this is given back when there is nothing to send: most connections
 * are idle. So is one that base/spare.h keeps: the next connection then finds it in the cache. */
#define OUT_KEEP ((size_t) 64 * 1024)

/* What a call costs here, in nghttp2 and at the owner. */
#define CALL_MEMORY ((size_t) 1024)
/* What nghttp2 keeps for a frame that waits, and at most for the name and value of one header. */
#define FRAME_MEMORY ((size_t) 256)
#define HEADER_MEMORY ((size_t) 128 * 1024)

#define BLOCK_ARENA_CHUNK ((size_t) 512)
#define FRAME_HEADER 9
/* A connection floods if it has more rapid resets than this, and 15 of its 16 streams ended so. */
#define RAPID_RESETS_MAX 65536
#define RATE_UNLIMITED UINT32_MAX
#define WINDOW_MIN 65535
#define WINDOW_MAX INT32_MAX
#define MESSAGE_MAX ((uint32_t) INT32_MAX)

/* ---- Calls */

/* The call with this stream id, ended or not; or NULL. */
static struct grpc_call *find(struct grpc *g, uint32_t id)
{
    if (g->last_call == NULL || g->last_call->id != id) {
        g->last_call = map_get(&g->calls, id);
    }
    return g->last_call;
}

struct grpc_call *grpc_find_open(struct grpc *g, uint32_t id)
{
    struct grpc_call *call = g->broken || g->closing ? NULL : find(g, id);
    return call == NULL || call->ended || !call->begun ? NULL : call;
}

struct grpc_call *grpc_call_add(struct grpc *g, uint32_t id)
{
    struct grpc_call *call = spare_zalloc(sizeof *call);
    call->id = id;
    if (map_put(&g->calls, id, call) != OK) {
        spare_free(call);
        return NULL;
    }
    g->last_call = call;
    return call;
}

static void call_remove(struct grpc *g, struct grpc_call *call)
{
    if (g->last_call == call) {
        g->last_call = NULL;
    }
    ASSERT(map_remove(&g->calls, call->id) == call);
    g->pulled -= call->pulled ? 1 : 0;
    g->out_ends_call = g->out_ends_call || !call->pulled;
    grpc_message_clear(g, call);
    free(call->text);
    spare_free(call);
}

void grpc_call_end(struct grpc *g, struct grpc_call *call, int status, struct bytes text,
                   bool refused)
{
    if (call->ended) {
        return;
    }
    call->ended = true;
    if (call->http != NULL) {
        http2_close(call->http);
    } else if (call->begun && g->callbacks.on_end != NULL) {
        g->callbacks.on_end(g->callbacks.ctx, g, call->id, status, text, refused);
    }
    call->user = NULL;
}

void grpc_break(struct grpc *g)
{
    g->broken = true;
}

void grpc_expect(struct grpc *g, int rv)
{
    if (rv < 0) {
        grpc_break(g);
    }
}

void grpc_reset(struct grpc *g, struct grpc_call *call, uint32_t error_code)
{
    grpc_expect(g, nghttp2_submit_rst_stream(g->session, NGHTTP2_FLAG_NONE, (int32_t) call->id,
                                             error_code));
}

/* ---- nghttp2's callbacks */

static void block_reset(struct grpc_block *b, uint32_t call)
{
    arena_reset(&b->arena);
    *b = (struct grpc_block){.call = call, .arena = b->arena, .timeout_us = UINT64_MAX};
}

/* nghttp2 also decodes the header blocks that it ignores, and tells of those only here. */
static int on_begin_frame(nghttp2_session *session, const nghttp2_frame_hd *head, void *user)
{
    (void) session;
    struct grpc *g = user;
    g->in_headers = head->type == NGHTTP2_HEADERS || head->type == NGHTTP2_CONTINUATION;
    return 0;
}

static int on_invalid_frame(nghttp2_session *session, const nghttp2_frame *frame, int error,
                            void *user)
{
    (void) session;
    (void) error;
    struct grpc *g = user;
    if (frame->hd.type == NGHTTP2_HEADERS && map_size(&g->calls) >= g->limits.streams_max) {
        GRPC_REFUSED(g, streams);
    }
    return 0;
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    (void) session;
    struct grpc *g = user;
    uint32_t id = (uint32_t) frame->hd.stream_id;
    if (g->broken) {
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    block_reset(&g->block, id);
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0;
    }
    g->streams_begun++;
    return grpc_call_add(g, id) == NULL ? NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE : 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_size, const uint8_t *value, size_t value_size, uint8_t flags,
                     void *user)
{
    (void) session;
    (void) flags;
    struct grpc *g = user;
    struct grpc_block *b = &g->block;
    b->size += name_size + value_size + GRPC_HEADER_OVERHEAD;
    if (b->size > g->limits.headers_max) {
        if (!b->too_large) {
            GRPC_REFUSED(g, headers);
        }
        b->too_large = true;
        return 0;
    }
    if (!g->server) {
        grpc_client_header(g, bytes_of(name, name_size), bytes_of(value, value_size));
    } else if (frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
        grpc_server_header(g, bytes_of(name, name_size), bytes_of(value, value_size));
    }
    return 0;
}

static int on_data_chunk(nghttp2_session *session, uint8_t flags, int32_t stream,
                         const uint8_t *data, size_t size, void *user)
{
    (void) flags;
    struct grpc *g = user;
    struct grpc_call *call = find(g, (uint32_t) stream);
    /* What comes with another :status than 200 is some proxy's page. */
    if (call != NULL && call->begun && (g->server || call->http_status == 200)) {
        grpc_message_receive(g, call, bytes_of(data, size));
    }
    if (call != NULL && call->http != NULL) {
        http2_receive(call->http, bytes_of(data, size));
        grpc_window_used(g, call, size);
    } else if (call != NULL && (call->held || call->unconsumed > 0 || grpc_is_narrow(g))) {
        grpc_window_used(g, call, size);
    } else {
        grpc_expect(g, nghttp2_session_consume(session, stream, size));
    }
    if (g->broken) {
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    return g->gzip != NULL ? NGHTTP2_ERR_PAUSE : 0;
}

static void goaway_received(struct grpc *g)
{
    g->going_away = true;
    if (!g->server && g->callbacks.on_goaway != NULL) {
        g->callbacks.on_goaway(g->callbacks.ctx, g);
    }
}

static void headers_received(struct grpc *g, struct grpc_call *call, const nghttp2_frame *frame)
{
    if (!g->server) {
        grpc_client_headers_done(g, call);
    } else if (frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
        grpc_server_headers_done(g, call);
    }
    arena_release(&g->block.arena);
}

/* A reset is the normal end of a watch, and of a call that has timed out, so a client may send
 * thousands at once. It floods (CVE-2023-44487) only if it hardly ever waits for an answer. */
static void reset_received(struct grpc *g, int32_t stream)
{
    if (g->server && stream > g->stream_before_feed && ++g->rapid_resets > RAPID_RESETS_MAX &&
        g->rapid_resets > g->streams_begun - g->streams_begun / 16) {
        grpc_expect(g, nghttp2_session_terminate_session(g->session, NGHTTP2_ENHANCE_YOUR_CALM));
    }
}

static int on_frame_recv(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    (void) session;
    struct grpc *g = user;
    g->in_headers = false;
    if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0) {
        grpc_server_shutdown_acked(g);
        return 0;
    }
    if (frame->hd.type == NGHTTP2_GOAWAY) {
        goaway_received(g);
        return 0;
    }
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) {
        if (frame->hd.type == NGHTTP2_RST_STREAM) {
            reset_received(g, frame->hd.stream_id);
        } else if (frame->hd.type == NGHTTP2_SETTINGS &&
                   (frame->hd.flags & NGHTTP2_FLAG_ACK) != 0) {
            grpc_window_settled(g);
        }
        return 0;
    }
    struct grpc_call *call = find(g, (uint32_t) frame->hd.stream_id);
    if (call == NULL) {
        return 0;
    }
    bool last = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
    call->remote_closed = call->remote_closed || last;
    if (frame->hd.type == NGHTTP2_HEADERS) {
        headers_received(g, call, frame);
    }
    if (last && g->server) {
        grpc_server_half_close(g, call);
    } else if (last) {
        grpc_client_end_stream(g, call);
    }
    return 0;
}

static int on_stream_close(nghttp2_session *session, int32_t stream, uint32_t error_code,
                           void *user)
{
    (void) session;
    struct grpc *g = user;
    struct grpc_call *call = find(g, (uint32_t) stream);
    if (call == NULL) {
        return 0;
    }
    if (g->server) {
        grpc_call_end(g, call, GRPC_CANCELED, bytes_of(NULL, 0), false);
    } else {
        const char *text = nghttp2_http2_strerror(error_code);
        grpc_call_end(g, call, grpc_status_of_reset(error_code), bytes_str(text),
                      error_code == NGHTTP2_REFUSED_STREAM);
    }
    call_remove(g, call);
    return 0;
}

/* "If a server sends a final status while the client may still send, it resets the stream with
 * NO_ERROR" (RFC 9113, 8.1); a client that has its answer does the same to free the stream. */
static int on_frame_send(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    (void) session;
    struct grpc *g = user;
    if (frame->hd.type == NGHTTP2_GOAWAY && frame->goaway.last_stream_id == INT32_MAX &&
        g->shutting_down) {
        /* Only now, because nghttp2 lets a PING overtake. Its answer must show that the client has
         * read this GOAWAY (RFC 9113, 6.8). */
        grpc_expect(g, nghttp2_submit_ping(g->session, NGHTTP2_FLAG_NONE, NULL));
    }
    if (frame->hd.type == NGHTTP2_GOAWAY &&
        (frame->goaway.error_code == NGHTTP2_INTERNAL_ERROR ||
         frame->goaway.error_code == NGHTTP2_ENHANCE_YOUR_CALM)) {
        GRPC_REFUSED(g, floods); /* that is the answer to too many resets or settings */
    }
    if (frame->hd.type != NGHTTP2_HEADERS) {
        g->data_sent = g->data_sent || frame->hd.type == NGHTTP2_DATA;
        return 0;
    }
    struct grpc_call *call = find(g, (uint32_t) frame->hd.stream_id);
    if (call == NULL) {
        return 0;
    }
    call->sent = true;
    if (g->server && (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0 && !call->remote_closed) {
        grpc_reset(g, call, NGHTTP2_NO_ERROR);
    }
    return 0;
}

/* A request that could not be sent, because of a GOAWAY or a protocol error, has no stream that
 * could be closed. */
static int on_frame_not_send(nghttp2_session *session, const nghttp2_frame *frame, int error,
                             void *user)
{
    (void) session;
    (void) error;
    struct grpc *g = user;
    if (g->server || frame->hd.type != NGHTTP2_HEADERS) {
        return 0;
    }
    struct grpc_call *call = find(g, (uint32_t) frame->hd.stream_id);
    if (call != NULL && !call->sent) {
        g->foreign = !g->going_away;
        const char *text = g->going_away ? "the connection is going away"
                                         : "the server there does not speak gRPC (HTTP/2)";
        grpc_call_end(g, call, GRPC_UNAVAILABLE, bytes_str(text), true);
        call_remove(g, call);
    }
    return 0;
}

/* nghttp2 sends one DATA frame: header and data go straight to the output. */
static int on_send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *header,
                        size_t size, nghttp2_data_source *source, void *user)
{
    (void) session;
    struct grpc *g = user;
    if (g->out.size >= g->chunk) {
        return NGHTTP2_ERR_WOULDBLOCK;
    }
    ASSERT(frame->data.padlen == 0); /* no select_padding callback is set */
    int err = buf_append(&g->out, header, FRAME_HEADER);
    if (err == OK) {
        err = grpc_message_write(g, source->ptr, size);
    }
    return err == OK ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE;
}

/* nghttp2 allocates for each stream, each frame that it sends and most headers that it reads. */
static void *on_malloc(size_t size, void *user)
{
    (void) user;
    return spare_alloc(size);
}

static void on_free(void *block, void *user)
{
    (void) user;
    spare_free(block);
}

static void *on_calloc(size_t count, size_t size, void *user)
{
    (void) user;
    return calloc(count, size);
}

static void *on_realloc(void *block, size_t size, void *user)
{
    (void) user;
    return realloc(block, size);
}

/* ---- Construction */

void grpc_limits_init(struct grpc_limits *l)
{
    l->message_max = 2 * 1024 * 1024;
    l->streams_max = 1024;
    l->headers_max = 16 * 1024;
    l->output_max = (size_t) 64 * 1024 * 1024;
    l->window = 1024 * 1024;
    l->window_cut = 0;
    l->refusals = NULL;
    l->inflate_budget = NULL;
}

static bool limits_valid(const struct grpc_limits *l)
{
    return l->message_max > 0 && l->message_max <= MESSAGE_MAX && l->streams_max > 0 &&
           l->headers_max > 0 && l->output_max > 0 && l->window >= WINDOW_MIN &&
           l->window <= WINDOW_MAX && l->window_cut <= l->window;
}

static int session_callbacks(nghttp2_session_callbacks **ret_callbacks)
{
    nghttp2_session_callbacks *c = NULL;
    if (nghttp2_session_callbacks_new(&c) != 0) {
        return ERR_LIMIT;
    }
    nghttp2_session_callbacks_set_on_begin_frame_callback(c, on_begin_frame);
    nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(c, on_invalid_frame);
    nghttp2_session_callbacks_set_on_begin_headers_callback(c, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(c, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(c, on_data_chunk);
    nghttp2_session_callbacks_set_on_frame_recv_callback(c, on_frame_recv);
    nghttp2_session_callbacks_set_on_stream_close_callback(c, on_stream_close);
    nghttp2_session_callbacks_set_on_frame_send_callback(c, on_frame_send);
    nghttp2_session_callbacks_set_on_frame_not_send_callback(c, on_frame_not_send);
    nghttp2_session_callbacks_set_send_data_callback(c, on_send_data);
    *ret_callbacks = c;
    return OK;
}

static int session_settings(struct grpc *g)
{
    nghttp2_settings_entry entries[] = {
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, g->limits.window},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, g->limits.headers_max},
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, g->limits.streams_max},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
    };
    if (!g->server) {
        entries[2].settings_id = NGHTTP2_SETTINGS_ENABLE_PUSH;
        entries[2].value = 0;
    }
    size_t count = ARRAY_SIZE(entries) - (g->server ? 0 : 1);
    int rv = nghttp2_submit_settings(g->session, NGHTTP2_FLAG_NONE, entries, count);
    if (rv == 0) {
        const uint64_t shared = u64_max(g->limits.window - g->limits.window_cut, WINDOW_MIN);
        rv = nghttp2_session_set_local_window_size(g->session, NGHTTP2_FLAG_NONE, 0,
                                                   (int32_t) shared);
    }
    return rv == 0 ? OK : ERR_LIMIT;
}

/* Only nghttp2 1.67 and later have this, and the program may run with a newer one than it was built
 * with. So the symbol is weak, and NULL if it is missing. */
__attribute__((weak)) void nghttp2_option_set_glitch_rate_limit(nghttp2_option *option,
                                                                uint64_t burst, uint64_t rate);
/* This symbol is weak because only nghttp2 1.71 and later have it. */
__attribute__((weak)) void nghttp2_option_set_max_outbound_queue_size(nghttp2_option *option,
                                                                      size_t val);

static int session_new(struct grpc *g)
{
    int err = ERR_LIMIT;
    nghttp2_option *option = NULL;
    nghttp2_session_callbacks *callbacks = NULL;
    if (nghttp2_option_new(&option) != 0) {
        goto out;
    }
    err = session_callbacks(&callbacks);
    if (err != OK) {
        goto out;
    }
    /* Closed streams are of use to the priority tree of RFC 7540 only. */
    nghttp2_option_set_no_closed_streams(option, 1);
    nghttp2_option_set_no_auto_window_update(option, 1); /* see grpc_window.c */
    /* No rate tells an attack from a busy client, so reset_received judges the resets. */
    nghttp2_option_set_stream_reset_rate_limit(option, RATE_UNLIMITED, RATE_UNLIMITED);
    /* Each call that ends early leaves DATA in flight, which nghttp2 would count as suspicious. */
    if (nghttp2_option_set_glitch_rate_limit != NULL) {
        nghttp2_option_set_glitch_rate_limit(option, RATE_UNLIMITED, RATE_UNLIMITED);
    }
    /* Each answer queues a frame, and thousands are no flood. The queue is bounded anyway, because
     * it counts toward the connection's memory. */
    if (nghttp2_option_set_max_outbound_queue_size != NULL) {
        nghttp2_option_set_max_outbound_queue_size(option, SIZE_MAX);
    }
    /* Go's clients send the endpoint as :authority as the user wrote it, "http://127.0.0.1:2379"
     * with a scheme too, which nghttp2 takes for a malformed request: grpc_server.c checks what we
     * need. */
    nghttp2_option_set_no_http_messaging(option, g->server);
    nghttp2_mem mem = {NULL, on_malloc, on_free, on_calloc, on_realloc};
    int rv = g->server ? nghttp2_session_server_new3(&g->session, callbacks, g, option, &mem)
                       : nghttp2_session_client_new3(&g->session, callbacks, g, option, &mem);
    err = rv == 0 ? session_settings(g) : ERR_LIMIT;
out:
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_option_del(option);
    return err;
}

static int grpc_new(const struct grpc_callbacks *callbacks, const struct grpc_limits *limits,
                    const char *authority, struct grpc **ret_grpc)
{
    if (!limits_valid(limits)) {
        return ERR_INVALID;
    }
    struct grpc *g = xcalloc(1, sizeof *g);
    g->callbacks = *callbacks;
    g->limits = *limits;
    g->server = authority == NULL;
    g->authority = authority == NULL ? NULL : xstrdup(authority);
    /* nghttp2 holds the streams at the announced maximum, except that it counts only those whose
     * settings the client has acknowledged; twice is a limit that only nonsense reaches. */
    map_init(&g->calls, (size_t) limits->streams_max * 2);
    buf_init(&g->out, OUT_MAX);
    buf_init(&g->backlog, SIZE_MAX);
    list_init(&g->ungranted);
    g->chunk = OUT_CHUNK;
    arena_init(&g->block.arena, BLOCK_ARENA_CHUNK, limits->headers_max * (size_t) 2);
    int err = session_new(g);
    if (err != OK) {
        grpc_free(g);
        return err;
    }
    *ret_grpc = g;
    return OK;
}

int grpc_new_server(const struct grpc_callbacks *callbacks, const struct grpc_limits *limits,
                    struct grpc **ret_grpc)
{
    return grpc_new(callbacks, limits, NULL, ret_grpc);
}

int grpc_new_client(const struct grpc_callbacks *callbacks, const struct grpc_limits *limits,
                    const char *authority, struct grpc **ret_grpc)
{
    ASSERT(authority != NULL);
    return grpc_new(callbacks, limits, authority, ret_grpc);
}

static void calls_end_all(struct grpc *g)
{
    size_t cursor = 0;
    void *value = NULL;
    while (map_next(&g->calls, &cursor, NULL, &value)) {
        struct grpc_call *call = value;
        if (g->server) {
            grpc_call_end(g, call, GRPC_CANCELED, bytes_of(NULL, 0), false);
        } else {
            grpc_call_end(g, call, GRPC_UNAVAILABLE, bytes_str("the connection is lost"),
                          !call->sent);
        }
    }
    cursor = 0;
    while (map_next(&g->calls, &cursor, NULL, &value)) {
        struct grpc_call *call = value;
        grpc_message_clear(g, call);
        free(call->text);
        spare_free(call);
    }
    map_release(&g->calls);
}

void grpc_free(struct grpc *g)
{
    if (g == NULL) {
        return;
    }
    ASSERT(!g->inside);
    g->closing = true;
    calls_end_all(g);
    nghttp2_session_del(g->session);
    arena_release(&g->block.arena);
    buf_release(&g->out);
    grpc_gzip_free(g->gzip);
    blob_unref(g->gzip_rest);
    buf_release(&g->backlog);
    free(g->authority);
    free(g);
}

/* ---- Input and output */

/* nghttp2 answers most protocol errors by itself: it ignores all further input, and stops reading
 * when its GOAWAY is in the output. */
static bool input_lost(const struct grpc *g)
{
    return !g->shutting_down && !g->going_away && nghttp2_session_want_read(g->session) == 0;
}

/* After a call into nghttp2. A refused stream is no call, but its reset waits there until the
 * client reads. */
static void session_leave(struct grpc *g)
{
    g->inside = false;
    g->in_session = nghttp2_session_get_outbound_queue_size(g->session) * FRAME_MEMORY +
                    (g->in_headers ? HEADER_MEMORY + g->block.arena.used : 0);
}

/* Gives nghttp2 the input, and keeps what a message that is not inflated yet holds up. */
static int session_receive(struct grpc *g, struct bytes in)
{
    g->inside = true;
    const ssize_t n = g->gzip != NULL ? 0 : nghttp2_session_mem_recv(g->session, in.data, in.size);
    session_leave(g);
    if (g->gzip != NULL && n >= 0) {
        grpc_expect(g, buf_append_bytes(&g->backlog, bytes_after(in, (size_t) n)));
    }
    if (n == NGHTTP2_ERR_FLOODED) {
        GRPC_REFUSED(g, floods);
        grpc_break(g);
    } else if (n == NGHTTP2_ERR_TOO_MANY_CONTINUATIONS) {
        GRPC_REFUSED(g, floods);
    }
    g->lost = n < 0;
    if (g->broken) {
        return ERR_LIMIT;
    }
    return g->lost ? ERR_MALFORMED : OK;
}

int grpc_feed(struct grpc *g, struct bytes in)
{
    ASSERT(!g->inside);
    ASSERT(!g->closing);
    if (g->broken || g->lost) {
        return ERR_CLOSED;
    }
    if (in.size == 0) {
        return OK;
    }
    g->stream_before_feed = nghttp2_session_get_last_proc_stream_id(g->session);
    return session_receive(g, in);
}

bool grpc_inflating(const struct grpc *g)
{
    return g->gzip != NULL && !g->broken && !g->lost;
}

int grpc_inflate(struct grpc *g, bool *ret_done)
{
    ASSERT(!g->inside);
    *ret_done = true;
    if (!grpc_inflating(g)) {
        return OK;
    }
    g->inside = true;
    *ret_done = grpc_message_inflate(g);
    session_leave(g);
    if (g->gzip != NULL) {
        return OK;
    }
    struct buf backlog = g->backlog;
    buf_init(&g->backlog, SIZE_MAX);
    /* Even without input, nghttp2 has yet to end the frame. */
    const int err = session_receive(g, backlog.size > 0 ? buf_bytes(&backlog) : bytes_str(""));
    buf_release(&backlog);
    return err;
}

struct bytes grpc_output(struct grpc *g)
{
    ASSERT(!g->inside);
    ASSERT(!g->closing);
    if (g->broken) {
        return bytes_of(NULL, 0);
    }
    g->inside = true;
    while (g->out.size < g->chunk) {
        const uint8_t *data = NULL;
        ssize_t n = nghttp2_session_mem_send(g->session, &data);
        if (n < 0 || (n > 0 && buf_append(&g->out, data, (size_t) n) != OK)) {
            grpc_break(g);
        }
        if (n <= 0 || g->broken) {
            break;
        }
    }
    session_leave(g);
    g->lost = g->lost || input_lost(g);
    if (g->out.size == 0 &&
        (g->out.cap <= SPARE_BLOCK_MAX || g->out.cap > u64_min(g->chunk, OUT_KEEP))) {
        buf_release(&g->out);
    }
    return g->broken ? bytes_of(NULL, 0) : buf_bytes(&g->out);
}

void grpc_set_chunk(struct grpc *g, size_t size)
{
    ASSERT(size > 0);
    g->chunk = u64_min(size, OUT_CHUNK);
}

void grpc_sent(struct grpc *g, size_t n)
{
    ASSERT(!g->inside);
    ASSERT(n <= g->out.size);
    buf_consume(&g->out, n);
    g->out_ends_call = g->out_ends_call && g->out.size > 0;
}

bool grpc_broken(const struct grpc *g)
{
    return g->broken;
}

bool grpc_is_foreign(const struct grpc *g)
{
    return g->foreign;
}

bool grpc_finished(const struct grpc *g)
{
    if (g->broken) {
        return true;
    }
    if (g->out.size > 0 || nghttp2_session_want_write(g->session) != 0) {
        return false;
    }
    return g->lost || nghttp2_session_want_read(g->session) == 0;
}

/* ---- What both sides offer */

void grpc_cancel(struct grpc *g, uint32_t id)
{
    struct grpc_call *call = grpc_find_open(g, id);
    if (call != NULL) {
        call->ended = true;
        call->user = NULL;
        grpc_reset(g, call, NGHTTP2_CANCEL);
    }
}

void grpc_call_set_user(struct grpc *g, uint32_t id, void *user)
{
    /* Also on a broken connection: the on_end of its calls is still to come and reads the pointer.
     */
    struct grpc_call *call = find(g, id);
    if (call != NULL && call->begun && !call->ended) {
        call->user = user;
    }
}

void *grpc_call_user(struct grpc *g, uint32_t id)
{
    const struct grpc_call *call = find(g, id);
    return call == NULL ? NULL : call->user;
}

uint32_t grpc_calls(const struct grpc *g)
{
    return (uint32_t) map_size(&g->calls);
}

bool grpc_busy(const struct grpc *g)
{
    return map_size(&g->calls) > g->pulled || (g->out_ends_call && g->out.size > 0);
}

bool grpc_progressed(struct grpc *g)
{
    const bool sent = g->data_sent;
    g->data_sent = false;
    return sent;
}

size_t grpc_queued(const struct grpc *g)
{
    return g->queued + g->out.size;
}

size_t grpc_memory(const struct grpc *g)
{
    size_t held_up = 0;
    if (g->gzip != NULL) {
        held_up = grpc_gzip_memory(g->gzip) + blob_bytes(g->gzip_rest).size + g->backlog.cap;
    }
    return g->kept + g->received + g->out.cap + map_size(&g->calls) * CALL_MEMORY + g->in_session +
           held_up;
}

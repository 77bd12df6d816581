/*
 * api_connection.c - a client's connection without its socket: which protocol it speaks, and its
 * input and output.
 *
 * Both protocols come to one port. A client of gRPC begins with the preface of HTTP/2 (RFC 9113,
 * 3.4), which no request of HTTP/1.1 does; until a byte tells, nothing is said and nothing is kept.
 */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/api/api_internal.h"
#include "kv/api/http/api_gateway.h"
#include "kv/replica/replica_backlog.h"

/* An output that brings away so much shows a client that reads a large answer. */
#define PROGRESS_BYTES ((size_t) 32 * 1024)
#define HALF_CLOSE_US (UINT64_C(250) * 1000)
#define CHUNK_MIN ((size_t) 8 * 1024)
#define JSON_CHUNK ((size_t) 16 * 1024) /* libuv may ask for 16 outputs between two polls */

static const char preface[] = "PRI * HTTP/2.0";

enum protocol { NOT_KNOWN = 0, HTTP_1, HTTP_2 };

void api_connection_init(struct api *a, struct api_connection *c)
{
    *c = (struct api_connection){.api = a, .reads_max = 1};
    http1_init(&c->http1, a->options.grpc.headers_max);
    list_init(&c->reads_waiting);
    list_init(&c->feeds.waiting);
    list_init(&c->exchanges_woken);
    list_push_back(&a->connections, &c->node);
    api_share_connect(c);
}

void api_connection_release(struct api_connection *c)
{
    grpc_free(c->grpc); /* ends its calls */
    api_exchange_free(c->exchange);
    http1_release(&c->http1);
    blob_unref(c->common_name);
    read_gate_remove(&c->api->share.gate, &c->gate);
    api_share_disconnect(c);
    c->api->bytes -= c->bytes;
    list_remove(&c->node);
    if (list_node_linked(&c->dirty)) {
        list_remove(&c->dirty);
    }
}

void api_connection_certify(struct api_connection *c, struct bytes common_name)
{
    c->common_name = bytes_empty(common_name) ? NULL : blob_copy(common_name);
}

struct api_connection *api_first_connection(const struct api *a)
{
    struct list_node *node = list_first(&a->connections);
    return node == NULL ? NULL : container_of(node, struct api_connection, node);
}

struct api_connection *api_oldest_probe(const struct api *a)
{
    LIST_FOR_EACH(&a->connections, node) {
        struct api_connection *c = container_of(node, struct api_connection, node);
        if (c->probes_only) {
            return c;
        }
    }
    return NULL;
}

/* ---- Bytes */

static enum protocol preface_look(struct api_connection *c, struct bytes in)
{
    for (size_t i = 0; i < in.size; i++) {
        if (in.data[i] != (uint8_t) preface[c->preface_size]) {
            return HTTP_1;
        }
        c->preface_size++;
        if (c->preface_size == sizeof preface - 1) {
            return HTTP_2;
        }
    }
    return NOT_KNOWN;
}

static int feed(struct api_connection *c, struct bytes in)
{
    return c->protocol == HTTP_2 ? grpc_feed(c->grpc, in) : http1_feed(&c->http1, in);
}

/* A browser speaks HTTP/2 over TLS, so a page could write gRPC and pass the gateway's guard. */
static void begin_unless_page(void *ctx, struct grpc *g, const struct grpc_begin *call)
{
    for (uint32_t i = 0; i < call->metadata_count; i++) {
        if (bytes_equal(call->metadata[i].name, bytes_str("origin"))) {
            api_wire_finish(ctx, call->call, GRPC_PERMISSION_DENIED,
                            "synod: web pages may not call gRPC, and this request has an Origin "
                            "header");
            return;
        }
    }
    api_callbacks(ctx).on_begin(ctx, g, call);
}

static void refuse_call(void *ctx, struct grpc *g, const struct grpc_begin *call)
{
    (void) g;
    api_wire_finish(ctx, call->call, GRPC_UNIMPLEMENTED,
                    "synod: this port serves only probes and metrics; use the client port");
}

/* The first bytes, perhaps one by one. */
static int begin(struct api_connection *c, struct bytes in)
{
    const struct bytes before = bytes_of(preface, c->preface_size);
    const enum protocol protocol = preface_look(c, in);
    int err;
    if (protocol == NOT_KNOWN) {
        return OK;
    }
    if (protocol == HTTP_2) {
        struct grpc_callbacks callbacks = api_callbacks(c);
        callbacks.on_begin = c->maybe_browser ? begin_unless_page : callbacks.on_begin;
        callbacks.on_begin = c->probes_only ? refuse_call : callbacks.on_begin;
        const struct api_share *share = &c->api->share;
        struct grpc_limits limits = c->api->options.grpc;
        limits.window_cut =
            limits.window - budget_window(&share->budget, limits.window,
                                          share->accounts.root.held[FAIR_CONNECTIONS]);
        err = grpc_new_server(&callbacks, &limits, &c->grpc);
        if (err != OK) {
            return err;
        }
        c->gate.grpc = c->grpc;
        http2_serve(c->grpc, &api_exchange_callbacks);
    }
    c->protocol = (uint8_t) protocol;
    err = feed(c, before);
    return err == OK ? feed(c, in) : err;
}

void api_connection_took(struct api_connection *c, int err)
{
    c->failed = c->failed || err != OK;
    read_gate_count(&c->api->share.gate, &c->gate, c->api->node.clock_us);
    api_connection_count(c);
    api_mark_dirty(c);
}

int api_connection_feed(struct api_connection *c, struct bytes in)
{
    int err = c->protocol == NOT_KNOWN ? begin(c, in) : feed(c, in);
    c->heard_us = c->api->node.clock_us;
    api_connection_took(c, err);
    if (read_gate_closed(&c->api->share.gate, &c->gate)) {
        replica_mark_planned(c->api->replica, MARK_MEMORY_CLIENT_PAUSED);
    }
    return err;
}

bool api_connection_full(const struct api_connection *c)
{
    return http1_full(&c->http1) || read_gate_closed(&c->api->share.gate, &c->gate);
}

size_t api_connection_read_size(const struct api_connection *c, size_t size)
{
    return read_gate_size(&c->api->share.gate, &c->gate, size);
}

/* A client that only closes its side does so right after its request, and waits for the answer. */
bool api_connection_feed_end(struct api_connection *c)
{
    c->abandoned = c->api->node.clock_us - c->heard_us > HALF_CLOSE_US;
    http1_feed_end(&c->http1);
    api_mark_dirty(c);
    return c->protocol == HTTP_1 && !c->failed;
}

/* One event may fill the output buffers of all connections with streams at once. So they share a
 * small part of bytes_max, which also bounds the time that a turn spends on them. */
static size_t chunk_size(const struct api_connection *c)
{
    const struct api *a = c->api;
    return c->streams == 0
               ? SIZE_MAX
               : u64_max(CHUNK_MIN, a->share.budget.output / a->streams.connections_count);
}

struct bytes api_connection_output(struct api_connection *c)
{
    struct http1_request request;
    struct bytes out;
    api_reads_resume(c);
    api_results_resume(c);
    if (c->protocol == HTTP_2) {
        grpc_set_chunk(c->grpc, chunk_size(c));
        do {
            if (!list_empty(&c->exchanges_woken)) {
                api_exchanges_work(c, u64_min(chunk_size(c), JSON_CHUNK));
            }
            out = grpc_output(c->grpc);
        } while (out.size == 0 && !list_empty(&c->exchanges_woken) && !grpc_broken(c->grpc));
    } else {
        const int err = http1_next(&c->http1, &request);
        c->api->refused.wire.headers += err == ERR_TOO_LARGE;
        if (err == OK) {
            api_exchange_http1(c, &request);
            api_connection_refresh(c);
        }
        api_gateway_read(c->exchange);
        api_gateway_write(c->exchange, u64_min(chunk_size(c), JSON_CHUNK));
        out = http1_output(&c->http1);
    }
    read_gate_count(&c->api->share.gate, &c->gate, c->api->node.clock_us);
    api_connection_count(c);
    return out;
}

void api_connection_sent(struct api_connection *c, size_t size)
{
    if (c->protocol == HTTP_2) {
        grpc_sent(c->grpc, size);
    } else {
        http1_sent(&c->http1);
        api_results_progress(c);
    }
    if (size >= PROGRESS_BYTES) {
        api_connection_refresh(c);
    }
    api_connection_count(c);
}

bool api_connection_broken(const struct api_connection *c)
{
    return c->protocol == HTTP_2 && grpc_broken(c->grpc);
}

bool api_connection_finished(const struct api_connection *c)
{
    return c->failed ||
           (c->protocol == HTTP_2 ? grpc_finished(c->grpc) : http1_finished(&c->http1));
}

void api_connection_goodbye(struct api_connection *c)
{
    if (c->protocol == HTTP_2) {
        grpc_goodbye(c->grpc);
    }
}

bool api_calls_open(const struct api *a)
{
    LIST_FOR_EACH(&a->connections, node) {
        const struct api_connection *c = container_of(node, struct api_connection, node);
        const struct api_gateway *g = c->exchange == NULL ? NULL : c->exchange->gateway;
        if (c->protocol == HTTP_2
                ? !grpc_finished(c->grpc) && grpc_busy(c->grpc)
                : http1_busy(&c->http1) && (g == NULL || !g->lasting)) {
            return true;
        }
    }
    return a->streams.finite_count > 0;
}

void api_shutdown(struct api *a)
{
    a->stopping = true;
    stream_set_wake_all(&a->streams);
    LIST_FOR_EACH(&a->connections, node) {
        struct api_connection *c = container_of(node, struct api_connection, node);
        if (c->protocol == HTTP_2) {
            grpc_shutdown(c->grpc);
        } else {
            http1_end(&c->http1);
        }
        api_mark_dirty(c);
    }
}

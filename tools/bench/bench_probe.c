/*
 * bench_probe.c - see bench_probe.h. It reads the member list, which needs no permission for a key.
 */
#include "tools/bench/bench_probe.h"

#include "tools/client/client.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { STRAGGLER_MS = 2000 };

struct probe {
    struct client_blocking *client;
    uint32_t open;
    uint32_t serving;
};

static void on_done(void *ctx, const struct client_result *result)
{
    struct probe *p = ctx;
    const bool first = result->outcome == CLIENT_OK && p->serving == 0;
    p->serving |= result->outcome == CLIENT_OK ? UINT32_C(1) << result->endpoint : 0;
    if (--p->open == 0 || first) {
        client_blocking_wake(p->client);
    }
}

uint32_t bench_probe(const struct bench_options *options)
{
    struct probe p = {.open = options->endpoints_count};
    struct client_options o;
    client_options_init(&o);
    o.endpoints = options->endpoints;
    o.endpoints_count = options->endpoints_count;
    o.tls = options->tls;
    o.user = options->user;
    o.password = options->password;
    if (client_blocking_new(&o, &p.client, NULL) != OK) {
        return 0;
    }
    Api__MemberListRequest read = API__MEMBER_LIST_REQUEST__INIT;
    read.linearizable = options->kind != BENCH_GET || !options->serializable;
    struct client_request call = {.path = CLIENT_MEMBER_LIST,
                                  .message = pb_blob(&read.base),
                                  .timeout_ms = options->timeout_ms,
                                  .on_done = on_done,
                                  .ctx = &p};
    for (; call.endpoint < (int32_t) o.endpoints_count; call.endpoint++) {
        (void) client_call(client_blocking_client(p.client), &call); /* The free ends it. */
    }
    client_blocking_wait(p.client, options->timeout_ms, -1);
    if (p.open > 0) {
        client_blocking_wait(p.client, STRAGGLER_MS, -1);
    }
    client_blocking_free(p.client);
    blob_unref(call.message);
    return p.serving;
}

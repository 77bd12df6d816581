/*
 * api_memory.c - what a connection costs, and how many of its reads are evaluated at a time.
 *
 * Clients that ask for much and read little share bytes_max. A connection whose answers wait takes
 * a quarter of what is free at most (Choudhury and Hahne, Dynamic Queue Length Thresholds, 1998):
 * many such clients leave room for others, and one alone is hardly held up. Its further reads wait
 * as requests. How large an answer will be is not known before, so a connection begins with
 * one read at a time and gets one more for each answer that leaves it below that share, as TCP
 * begins. Writes have a rule of their own (share_results.c), and bytes_max holds for all. A
 * large answer is made only as its client reads (api_large.c), so it closes no connection.
 */
#include "kv/api/api_internal.h"
#include "kv/api/http/api_gateway.h"
#include "kv/api/http/json_size.h"
#include "proto/json_to_pb.h"

void api_retain(struct api_call *call, struct blob **slot, struct blob *take)
{
    call->connection->requests += blob_bytes(take).size - blob_bytes(*slot).size;
    blob_unref(*slot);
    *slot = take;
}

size_t api_gateway_memory(const struct api_exchange *e)
{
    const struct api_gateway *g = e == NULL ? NULL : e->gateway;
    return g == NULL ? 0
                     : sizeof *g + blob_bytes(g->reply).size + json_to_pb_memory(g->reader) +
                           g->pulled.cap + g->text.cap + json_size_memory(g->measure);
}

/* An unconverted answer counts among the answers, so that it holds back the connection's reads. */
void api_exchange_count(struct api_exchange *e)
{
    const size_t answers = e->gateway == NULL ? 0 : blob_bytes(e->gateway->reply).size;
    const size_t requests = api_gateway_memory(e) - answers + blob_bytes(e->waiting).size;
    e->connection->requests += requests - e->requests;
    e->connection->answers += answers - e->answers;
    e->requests = requests;
    e->answers = answers;
}

void api_connection_count(struct api_connection *c)
{
    size_t bytes = c->requests + c->answers +
                   (c->grpc != NULL ? grpc_memory(c->grpc)
                                    : http1_memory(&c->http1) + api_gateway_memory(c->exchange));

    c->api->bytes += bytes - c->bytes;
    c->bytes = bytes;
}

void api_connection_refresh(struct api_connection *c)
{
    list_remove(&c->node);
    list_push_back(&c->api->connections, &c->node);
}

uint64_t api_bytes_max(const struct api *a)
{
    /* An idle stream costs 1 KiB for its call, and keeps an output buffer of up to 1 KiB. */
    enum { STREAM_BYTES = 2048, LIMIT_SHARE = 4 };
    const struct memory_request *memory = &replica_current_options(a->replica)->memory;
    const struct memory_range *clients = &memory->sizes[MEMORY_CLIENTS];
    const uint64_t pool = a->share.budget.total;
    const uint64_t ceiling = u64_min(clients->usual, memory->limit / LIMIT_SHARE);
    if (clients->set || pool >= ceiling) {
        return pool;
    }
    const uint64_t streams = a->streams.count - a->large_count;
    return u64_min(ceiling, pool + streams * STREAM_BYTES);
}

bool api_connection_has_room(const struct api_connection *c)
{
    uint64_t max = api_bytes_max(c->api);
    uint64_t used = c->api->bytes + c->api->large_bytes;
    return c->grpc == NULL || /* one answer at a time */
           grpc_queued(c->grpc) + c->answers + c->large_bytes <= (max - u64_min(max, used)) / 4;
}

void api_answered(struct api_connection *c)
{
    api_connection_count(c);
    api_connection_refresh(c);
    if (!api_connection_has_room(c)) {
        c->reads_max = 1;
    } else if (c->reads_max < c->api->options.grpc.streams_max) {
        c->reads_max++;
    }
    api_mark_dirty(c);
}

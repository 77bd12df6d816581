/*
 * api_large.c - the answer of a unary call that is too large for one turn.
 *
 * The call becomes a stream of one message and keeps its result. That is measured, and then encoded
 * piece by piece as the client reads, so there is never a second copy of it. All such calls share
 * what one turn may spend on them.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/mem.h"
#include "kv/api/api_internal.h"
#include "proto/pb_packer.h"

enum {
    PIECE_BYTES = 16 * 1024,
    PIECE_RECORDS = 256, /* measured in about the same time */
    TURN_PIECES = 16,
};

struct large {
    struct state_result *result;
    struct pb_packer packer;
    size_t cost;     /* to its connection */
    uint32_t pieces; /* left of its share in this turn */
    bool measured;
    bool written;
};

void api_refuse_size(struct api_call *call, uint64_t size)
{
    char text[320];
    call->api->refused.answers++;
    (void) snprintf(text, sizeof text,
                    "grpc: trying to send message larger than max (%" PRIu64
                    " vs. %zu): the answer would have about so many bytes; "
                    "read it in pages or by RangeStream, or raise limits.response_bytes_max",
                    size, call->api->options.response_bytes_max);
    api_finish(call, GRPC_RESOURCE_EXHAUSTED, text);
}

static int large_work(struct api_call *call)
{
    struct large *l = call->state;
    l->pieces = (uint32_t) u64_max(1, TURN_PIECES / call->api->large_count);
    if (l->measured && l->packer.size > call->api->options.response_bytes_max) {
        api_refuse_size(call, l->packer.size);
    }
    return OK;
}

static int large_pull(struct api_call *call)
{
    struct large *l = call->state;
    struct buf *out = &call->api->out;
    if (l->written) {
        return ERR_CLOSED;
    }
    if (!l->measured && l->pieces > 0) {
        l->measured = pb_packer_measure(&l->packer, (size_t) l->pieces * PIECE_RECORDS);
        l->pieces = 0;
    }
    if (l->pieces == 0) {
        api_wake(call);
        return ERR_AGAIN;
    }
    buf_clear(out);
    l->written = pb_packer_write(&l->packer, out, PIECE_BYTES);
    l->pieces -= (uint32_t) u64_min(l->pieces, out->size / PIECE_BYTES);
    return out->size == 0 ? OK : api_send_part(call, buf_bytes(out), l->packer.size);
}

static void large_release(struct api_call *call)
{
    struct large *l = call->state;
    call->connection->answers -= l->cost;
    call->api->large_count--;
    pb_packer_release(&l->packer);
    replica_discard(call->api->replica, l->result);
}

static const struct api_stream_ops large_ops = {
    .state_size = sizeof(struct large),
    .finite = true,
    .work = large_work,
    .pull = large_pull,
    .release = large_release,
};

void api_answer_large_take(struct api_call *call, struct state_result *result)
{
    struct api *a = call->api;
    call->needs_leader = false; /* it has its answer */
    api_stream_open(call, &large_ops);
    struct large *l = call->state;
    l->result = result;
    /* An answer within the limit must not cost its client the connection. */
    l->cost = u64_min(result->bytes, a->options.response_bytes_max);
    api_header(a, result->header);
    pb_packer_init(&l->packer, result->response);
    call->connection->answers += l->cost;
    a->large_count++;
    api_answered(call->connection);
}

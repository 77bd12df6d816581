/*
 * api_large.c - answers that are too large to be encoded at once.
 *
 * A unary call becomes a stream of one message. The message is measured, and then encoded piece by
 * piece as the client reads. If the result is streamed, its records come from the replica in the
 * meantime (kv/replica/answer_feed.h). All such calls share what one turn may spend on them.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "kv/api/api_internal.h"
#include "kv/state/state_stream.h"
#include "proto/pb_packer.h"
#include "proto/refusal.h"

enum {
    PIECE_BYTES = 16 * 1024,
    PIECE_RECORDS = 256, /* measured in about the same time */
    TURN_PIECES = 16,
    /* Larger answers are sent from here. The second size holds while memory is short. */
    LARGE_BYTES = 128 * 1024,
    LARGE_SHORT_BYTES = 2 * 1024,
};

struct api_large {
    struct api_call *call;
    struct answer_feed *feed;
    struct pb_packer packer;
    size_t cost;     /* to its connection */
    uint32_t pieces; /* left of its share in this turn */
    bool needs_leader; /* what the call had before */
    bool measured;
    bool written;
};

/* Ends the call, even inside its message. */
static int give_up(struct api_call *call, int err)
{
    const char *cause = "the history that it is read from has been compacted";
    if (err == ERR_COMPACTED) {
        cause = "it was read too slowly, and a compaction had to proceed";
    } else if (err == ERR_LIMIT) {
        cause = "it was read too slowly, and other clients need its memory";
    } else if (err == ERR_STOPPED) {
        cause = "this node is replacing its state with that of a peer";
    } else if (err == ERR_UNREADABLE || err == ERR_CORRUPT) {
        cause = api_unreadable_text(call->api) + sizeof REFUSAL_OWN - 1;
    }
    char text[160];
    (void) snprintf(text, sizeof text, REFUSAL_OWN "the response was cut short: %s", cause);
    api_drop_response(call, GRPC_UNAVAILABLE, text);
    return OK;
}

int api_large_work(struct api_large *l)
{
    struct api_call *call = l->call;
    if (answer_feed_error(l->feed) != OK) {
        return give_up(call, answer_feed_error(l->feed));
    }
    l->pieces = (uint32_t) u64_max(1, TURN_PIECES / call->api->large_count);
    if (l->measured && l->packer.size > call->api->options.response_bytes_max) {
        api_refuse_size(call, l->packer.size);
    }
    return OK;
}

/* Encodes about one piece. Errors: ERR_AGAIN (the next records have not been fetched yet). */
static int piece_write(struct api_large *l, struct buf *out)
{
    while (out->size < PIECE_BYTES && !l->written) {
        const size_t before = out->size;
        if (l->packer.gap_left == 0) {
            l->written = pb_packer_write(&l->packer, out, PIECE_BYTES);
        } else if (answer_feed_read(l->feed, out,
                                    u64_min(l->packer.gap_left, PIECE_BYTES - before)) == OK) {
            l->packer.gap_left -= out->size - before;
        } else {
            return out->size > 0 ? OK : ERR_AGAIN;
        }
    }
    return OK;
}

int api_large_pull(struct api_large *l)
{
    struct api_call *call = l->call;
    struct buf *out = &call->api->out;
    if (l->written) {
        return ERR_CLOSED;
    }
    if (answer_feed_error(l->feed) != OK) {
        l->pieces = 0; /* api_large_work ends the call */
    }
    if (!l->measured && l->pieces > 0) {
        l->measured = pb_packer_measure(&l->packer, (size_t) l->pieces * PIECE_RECORDS);
        l->pieces = 0;
    }
    answer_feed_touch(l->feed);
    if (l->pieces == 0) {
        api_wake(call);
        return ERR_AGAIN;
    }
    buf_clear(out);
    int err = piece_write(l, out);
    l->pieces -= (uint32_t) u64_min(l->pieces, out->size / PIECE_BYTES);
    return out->size == 0 ? err : api_send_part(call, buf_bytes(out), l->packer.size);
}

struct api_large *api_large_new_take(struct api_call *call, struct state_result *result,
                                     const struct ProtobufCMessage *message)
{
    struct api *a = call->api;
    struct api_large *l = xcalloc(1, sizeof *l);
    const struct pb_gap *gaps = NULL;
    const uint32_t gaps_count = state_stream_gaps(result, &gaps);
    l->call = call;
    l->cost = result->bytes;
    l->needs_leader = call->needs_leader;
    call->needs_leader = false; /* it has its answer */
    api_header(a, result->header);
    pb_packer_init(&l->packer, message);
    pb_packer_leave_gaps(&l->packer, gaps, gaps_count);
    l->feed = answer_feed_new_take(replica_answer_feeder(a->replica), result,
                                   &call->connection->feeds, call);
    call->connection->large_bytes += l->cost;
    a->large_bytes += l->cost;
    a->large_count++;
    api_answered(call->connection);
    return l;
}

void api_large_free(struct api_large *l)
{
    if (l == NULL) {
        return;
    }
    struct api_call *call = l->call;
    call->needs_leader = l->needs_leader;
    call->connection->large_bytes -= l->cost;
    call->api->large_bytes -= l->cost;
    call->api->large_count--;
    pb_packer_release(&l->packer);
    answer_feed_free(l->feed);
    free(l);
}

/* A unary call, as a stream. */

struct unary {
    struct api_large *large;
};

static int unary_work(struct api_call *call)
{
    return api_large_work(((struct unary *) call->state)->large);
}

static int unary_pull(struct api_call *call)
{
    return api_large_pull(((struct unary *) call->state)->large);
}

static void unary_release(struct api_call *call)
{
    api_large_free(((struct unary *) call->state)->large);
}

static const struct api_stream_ops unary_ops = {
    .state_size = sizeof(struct unary),
    .finite = true,
    .work = unary_work,
    .pull = unary_pull,
    .release = unary_release,
};

/* The size from which an answer is large. An encoded answer waits in memory for its client, and a
 * streamed one does not. Writes reserve no memory for values, so they share the pool. */
static size_t large_size(const struct api *a)
{
    const size_t pool = a->share.budget.answers;
    const size_t share = pool / u64_max(4, a->share.results.count);
    return a->bytes > pool ? LARGE_SHORT_BYTES
                           : u64_min(LARGE_BYTES, u64_max(share, LARGE_SHORT_BYTES));
}

bool api_is_large(const struct api *a, const struct state_result *result)
{
    return result->streamed || result->size > large_size(a) || result->bytes > 4 * LARGE_BYTES;
}

void api_answer_large_take(struct api_call *call, struct state_result *result)
{
    if (!call->read) {
        call->timeout_us = UINT64_MAX; /* Its client would repeat a write that the deadline ends. */
    }
    api_stream_open(call, &unary_ops);
    ((struct unary *) call->state)->large = api_large_new_take(call, result, result->response);
}

void api_large_wake(struct api *a)
{
    struct answer_feeder *feeder = replica_answer_feeder(a->replica);
    answer_feeder_stream_above(feeder, large_size(a));
    for (void *call; (call = answer_feeder_next_ready(feeder)) != NULL;) {
        api_wake(call);
    }
}

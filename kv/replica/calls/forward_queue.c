/* forward_queue.c - the leader's side of forwarding. */
#include "kv/replica/calls/forward_queue.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/replica/core/replica_messages.h"
#include "kv/state/session/session.h"

enum { FORWARDS_MAX = 1024 }; /* urgent batches may fill the queue to twice this */

struct forward {
    struct list_node node;
    struct timer timer; /* fires when the batch expires */
    struct value *value;
    uint64_t id; /* the sender's name for the batch */
    uint32_t from;
    bool proposed;
};

static void drop(struct forward_queue *q, struct forward *f)
{
    uint64_t bytes = f->proposed ? 0 : f->value->bytes.size;
    ASSERT(q->count > 0);
    ASSERT(q->bytes >= bytes);
    timer_clear(&q->ctx->wheel, &f->timer);
    list_remove(&f->node);
    q->count--;
    q->bytes -= bytes;
    value_unref(f->value);
    free(f);
}

void forward_queue_init(struct forward_queue *q)
{
    list_init(&q->lists[0]);
    list_init(&q->lists[1]);
    list_init(&q->proposed);
}

void forward_queue_release(struct forward_queue *q)
{
    list_splice_back(&q->proposed, &q->lists[0]);
    list_splice_back(&q->proposed, &q->lists[1]);
    LIST_FOR_EACH_SAFE(&q->proposed, node, after) {
        drop(q, list_entry(node, struct forward, node));
    }
}

static void reject(struct forward_queue *q, uint32_t to, uint64_t id)
{
    const struct context *ctx = q->ctx;
    context_mark(ctx, MARK_REPLICA_FORWARD_REFUSED);
    struct message *m = mailbox_message(q->mailbox, MSG_REPLICA_FORWARD_REPLY, to);
    const struct forward_reply reply = {.id = id,
                                        .refused = true,
                                        .leader = ctx->leader,
                                        .epoch = ctx->epoch};
    forward_reply_pack(reply, m);
    mailbox_send(q->mailbox, m);
}

static bool leading(const struct context *ctx)
{
    return engine_has_leader(ctx->engine) ? ctx->role == ROLE_LEADER : ctx->leader == ctx->self;
}

/* Each command must be in the session of a client or of the sender's incarnation. A session of a
 * later incarnation of another node would make that node's commands count as old forever. And a
 * command that the format lacks would stop nodes. */
static bool commands_are_valid(const struct forward_queue *q, const struct value *value,
                               const struct peer *peer)
{
    uint64_t session = session_of_node(peer->id, peer->incarnation);
    struct command command;
    size_t cursor = 0;
    while (value_next(value, &cursor, &command)) {
        if ((command.session != session && (command.session & SESSION_CLIENT_BIT) == 0) ||
            !members_format_allows(q->members, command.tag)) {
            return false;
        }
    }
    return true;
}

static void add(struct forward_queue *q, uint32_t from, struct forwarded_batch batch)
{
    struct value *value = batch.value;
    /* One batch always fits, because its sender may have a higher limit and would retry forever. */
    bool urgent = batch.urgent && value->bytes.size <= URGENT_BYTES_MAX;
    uint64_t max = u64_max(q->ctx->options.call_bytes_max, q->ctx->pools.forwards);
    bool full = !urgent && q->bytes > 0 && q->bytes + value->bytes.size > max;
    if (full) {
        context_mark_planned(q->ctx, MARK_MEMORY_FORWARD_REFUSED);
    }
    if (!leading(q->ctx) || q->count >= (urgent ? 2 : 1) * FORWARDS_MAX || full) {
        reject(q, from, batch.id);
        return;
    }
    struct forward *f = xcalloc(1, sizeof *f);
    f->value = value_ref(value);
    f->id = batch.id;
    f->from = from;
    f->timer.kind = TIMER_FORWARD;
    timer_set(&q->ctx->wheel, &f->timer,
              q->ctx->now_us + FORWARD_TIMEOUTS * q->ctx->options.consensus.election_us);
    list_push_back(&q->lists[urgent], &f->node);
    q->count++;
    q->bytes += value->bytes.size;
}

void forward_queue_receive(struct forward_queue *q, const struct peer *peer,
                           const struct message *m)
{
    const struct forwarded_batch batch = forwarded_batch_of(m);
    if (batch.value == NULL || batch.value->kind != VALUE_COMMANDS) {
        mailbox_drop(q->mailbox, m, "not one batch");
    } else if (!commands_are_valid(q, batch.value, peer)) {
        mailbox_drop(q->mailbox, m, "commands that are unknown or in the name of another node");
    } else {
        add(q, peer->id, batch);
    }
}

void forward_queue_salvage(struct forward_queue *q, const struct peer *peer,
                           const struct message *m)
{
    const struct context *ctx = q->ctx;
    if (m->type != MSG_PAXOS_ACCEPT || peer->proposer != ctx->self) {
        return;
    }
    for (const struct entry *e = m->entries; e < m->entries + m->entries_count; e++) {
        const struct slot *slot = log_slot(ctx->log, e->index);
        const bool closed_meanwhile = m->commit < e->index && e->index <= log_commit(ctx->log);
        if (closed_meanwhile && accept_stands_for_forward(ctx, e->value) &&
            (slot == NULL || !value_same(slot->value, e->value)) &&
            commands_are_valid(q, e->value, peer)) {
            context_mark(ctx, MARK_PAXOS_ACCEPT_SALVAGED);
            add(q, peer->id, (struct forwarded_batch) {.value = e->value});
        }
    }
}

bool forward_queue_propose(struct forward_queue *q, bool urgent)
{
    const struct context *ctx = q->ctx;
    struct list_node *node = list_first(&q->lists[urgent]);
    if (node == NULL) {
        return false;
    }
    struct forward *f = list_entry(node, struct forward, node);
    if (!leading(ctx)) {
        reject(q, f->from, f->id);
    } else if (!urgent && context_log_full(ctx)) {
        context_mark(ctx, MARK_MEMORY_FORWARD_WAITS);
        return false;
    } else if ((!urgent && context_overloaded(ctx)) || !consensus_can_propose(ctx->consensus) ||
               consensus_propose(ctx->consensus, f->value) != OK) {
        return false;
    } else if (!engine_has_leader(ctx->engine)) {
        f->proposed = true;
        q->bytes -= f->value->bytes.size;
        list_remove(&f->node);
        list_push_back(&q->proposed, &f->node);
        return true;
    }
    drop(q, f);
    return true;
}

void forward_queue_timer(struct forward_queue *q, struct timer *timer)
{
    struct forward *f = container_of(timer, struct forward, timer);
    if (f->proposed) {
        /* N1: the value may yet be chosen, so it is left to the origin's probe to find a loss. */
        (void) consensus_withdraw(q->ctx->consensus, f->value);
    } else {
        reject(q, f->from, f->id);
    }
    drop(q, f);
}

void forward_queue_applying(struct forward_queue *q, const struct value *value)
{
    LIST_FOR_EACH(&q->proposed, node) {
        struct forward *f = list_entry(node, struct forward, node);
        if (value_same(f->value, value)) {
            (void) consensus_withdraw(q->ctx->consensus, f->value); /* another copy may have won */
            drop(q, f);
            return;
        }
    }
}

/* mailbox.c - messages to and from peers. */
#include "kv/replica/core/mailbox.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/replica/core/replica_messages.h"
#include "kv/replica/message_trace.h"

void mailbox_init(struct mailbox *mb, uint64_t written)
{
    list_init(&mb->out);
    list_init(&mb->loop);
    list_init(&mb->held);
    mb->written = written;
}

void mailbox_release(struct mailbox *mb)
{
    message_list_free(&mb->out);
    message_list_free(&mb->held);
    message_list_free(&mb->loop);
    free(mb->holds);
}

static void trace_message(const struct context *ctx, uint8_t kind, const struct message *m,
                          uint64_t incarnation, const char *note)
{
    if (ctx->options.consensus.trace.emit != NULL) {
        uint32_t count = m->entries_count;
        uint64_t chunk = m->type == MSG_REPLICA_CHUNK_ASK ? chunk_ask_of(m).written : 0;
        uint64_t last = count > 0 ? m->entries[count - 1].index : chunk;
        struct message_trace traced = {.event = {.kind = kind,
                                                 .message = m->type,
                                                 .from = m->from,
                                                 .to = m->to,
                                                 .epoch = m->epoch,
                                                 .index = m->pos.index,
                                                 .last = last,
                                                 .ctx = incarnation,
                                                 .note = note},
                                       .message = m};
        context_emit(ctx, &traced.event);
    }
}

/* Outgoing messages. */

struct message *mailbox_message(const struct mailbox *mb, enum message_type type, uint32_t to)
{
    struct message *m = message_new(type, to);
    consensus_stamp(mb->ctx->consensus, m);
    return m;
}

/* Returns why the message must not leave, or NULL. */
static const char *withheld(const struct mailbox *mb, const struct message *m)
{
    /* D9: a peer that this incarnation has not heard yet may know of a vote, promise or sequence
     * that this node's disk has forgotten. Gossip contradicts none of these, and makes it speak. */
    const struct peer *peer = members_peer(mb->members, m->to);
    if (m->type != MSG_REPLICA_GOSSIP && (peer == NULL || peer->heard_us == 0)) {
        return "the receiver was not heard yet";
    }
    /* The engine would tell the others that slots are chosen whose values nobody can give them.
     * Without its messages, they find those values among themselves. */
    if (m->type < MSG_STOP_SIGN && members_stranded(mb->members)) {
        return "no peer has a state for this node";
    }
    return NULL;
}

void mailbox_send(struct mailbox *mb, struct message *m)
{
    if (m->to == mb->ctx->self) {
        list_push_back(&mb->loop, &m->node);
        return;
    }
    const char *why = withheld(mb, m);
    trace_message(mb->ctx, why == NULL ? TRACE_SEND : TRACE_DROP, m, 0, why);
    if (why == NULL) {
        list_push_back(&mb->out, &m->node);
    } else {
        message_free(m);
    }
}

static void send_all(struct mailbox *mb, struct list *messages)
{
    struct list_node *node;
    while ((node = list_pop_front(messages)) != NULL) {
        mailbox_send(mb, list_entry(node, struct message, node));
    }
}

/* R6, P14: a message that promises something waits for the write that makes the promise true. */
static void hold(struct mailbox *mb, struct list *messages, uint64_t write)
{
    uint64_t count = 0;
    struct list_node *node;
    while ((node = list_pop_front(messages)) != NULL) {
        list_push_back(&mb->held, node);
        count++;
    }
    if (count > 0) {
        ARRAY_GROW(mb->holds, mb->holds_count, mb->holds_capacity);
        mb->holds[mb->holds_count++] = (struct hold) {.write = write, .count = count};
    }
}

void mailbox_send_ready(struct mailbox *mb, struct ready *ready)
{
    if (ready->ended != 0) {
        message_list_free(&mb->held);
        mb->holds_count = 0;
    }
    send_all(mb, &ready->now);
    if (ready->after_write <= mb->ctx->stored) {
        ASSERT(mb->holds_count == 0); /* older messages cannot wait for a newer write */
        send_all(mb, &ready->after);
    } else {
        hold(mb, &ready->after, ready->after_write);
    }
}

void mailbox_stored(struct mailbox *mb)
{
    uint32_t done = 0;
    for (; done < mb->holds_count && mb->holds[done].write <= mb->ctx->stored; done++) {
        for (uint64_t i = 0; i < mb->holds[done].count; i++) {
            struct list_node *node = list_pop_front(&mb->held);
            mailbox_send(mb, list_entry(node, struct message, node));
        }
    }
    if (done > 0) {
        mb->holds_count -= done;
        memmove(mb->holds, mb->holds + done, mb->holds_count * sizeof *mb->holds);
    }
    ASSERT((mb->holds_count == 0) == list_empty(&mb->held));
}

bool mailbox_deliver_own(struct mailbox *mb)
{
    bool any = !list_empty(&mb->loop);
    struct list_node *node;
    while ((node = list_pop_front(&mb->loop)) != NULL) {
        struct message *m = list_entry(node, struct message, node);
        int err = consensus_step(mb->ctx->consensus, m);
        ASSERT(err == OK); /* the engine made the message itself */
        message_free(m);
    }
    return any;
}

/* Returns how many durable writes this node reports to the peer (R6). Until the peer is heard, only
 * those of earlier incarnations count, so that its first report cannot be about this one. */
static uint64_t told(const struct mailbox *mb, const struct peer *peer)
{
    return peer->heard_us == 0 ? mb->written : mb->written + mb->ctx->stored;
}

struct envelope mailbox_envelope(const struct mailbox *mb, uint32_t to)
{
    const struct peer *peer = members_peer(mb->members, to);
    struct envelope envelope = {.from_incarnation = mb->ctx->options.incarnation};
    if (peer != NULL) {
        envelope.to_incarnation = peer->incarnation;
        envelope.from_written = told(mb, peer);
        envelope.to_seen = peer->seen;
    }
    return envelope;
}

/* Incoming messages. */

/* Returns why the message is not for this node at all, or NULL. `peer` may be NULL. */
static const char *foreign(const struct context *ctx, const struct peer *peer,
                           const struct message *m, const struct envelope *envelope)
{
    if (!ctx->started) {
        return "the cluster has not begun";
    }
    /* Only a member may say what this node has promised, or that it has forgotten something. */
    if (peer == NULL || !node_key_equal(peer->key, &envelope->from_key)) {
        context_mark(ctx, MARK_REPLICA_STRAY_KEY);
        return "not the key of the sender";
    }
    if (m->from == ctx->self) {
        return "not a peer";
    }
    if (m->to != ctx->self) {
        return "another receiver";
    }
    if (m->stamp.number == 0 && m->engine != engine_number(ctx->options.engine)) {
        return "another engine";
    }
    return NULL;
}

/* Returns why the message belongs to an earlier incarnation of either end, or NULL. */
static const char *outlived(const struct context *ctx, const struct peer *peer,
                            const struct envelope *envelope)
{
    if (envelope->to_incarnation != 0 && envelope->to_incarnation != ctx->options.incarnation) {
        context_mark(ctx, MARK_REPLICA_STRAY_FOR_EARLIER_LIFE);
        return "for another life of this node";
    }
    if (envelope->from_incarnation < peer->incarnation) {
        context_mark(ctx, MARK_REPLICA_STRAY_OF_EARLIER_LIFE);
        return "from an earlier life of the sender";
    }
    return NULL;
}

/* D9: whether the sender has seen writes or a start of this node that its disk no longer has. A
 * node reports only what is durable, so the disk is an older copy, or it has lied about a sync. */
static bool stale(const struct mailbox *mb, const struct peer *peer,
                  const struct envelope *envelope)
{
    return envelope->to_seen > told(mb, peer) ||
           envelope->to_incarnation > mb->ctx->options.incarnation;
}

struct peer *mailbox_accept(struct mailbox *mb, const struct message *m,
                            const struct envelope *envelope)
{
    struct context *ctx = mb->ctx;
    struct peer *peer = members_peer(mb->members, m->from);
    const char *why = foreign(ctx, peer, m, envelope);
    if (why != NULL) {
        mailbox_drop(mb, m, why);
        return NULL;
    }
    if (stale(mb, peer, envelope)) {
        context_mark(ctx, MARK_REPLICA_STALE);
        ctx->fatal = ERR_STALE;
        return NULL;
    }
    peer->seen = u64_max(peer->seen, envelope->from_written);
    why = outlived(ctx, peer, envelope);
    if (why != NULL) {
        mailbox_drop(mb, m, why);
        return NULL;
    }
    trace_message(ctx, TRACE_RECEIVE, m, envelope->from_incarnation, NULL);
    peer->incarnation = envelope->from_incarnation;
    peer->heard_us = u64_max(ctx->now_us, 1);
    peer->configuration = (uint32_t) u64_max(peer->configuration, m->stamp.number);
    ctx->dirty = true;
    return peer;
}

void mailbox_drop(struct mailbox *mb, const struct message *m, const char *why)
{
    mb->strays++;
    trace_message(mb->ctx, TRACE_DROP, m, 0, why);
}

/*
 * replica_message.c - messages out, held until what they promise is durable, and messages in.
 *
 * Not here: bytes (proto/wire_peer) and what the engine's messages mean.
 */
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/replica/replica_internal.h"
#include "kv/replica/replica_link.h"

void replica_trace(const struct replica *r, struct trace_event event)
{
    const struct trace_sink *sink = &r->options.consensus.trace;
    if (sink->emit == NULL) {
        return;
    }
    event.time_us = r->now_us;
    event.node = r->self;
    event.configuration = r->configuration;
    event.engine = engine_number(r->engine);
    sink->emit(sink->ctx, &event);
}

void replica_mark(const struct replica *r, enum mark mark)
{
    if (r->options.consensus.trace.emit != NULL) {
        replica_trace(r, mark_event(mark));
    }
}

static void trace_message(const struct replica *r, uint8_t kind, const struct message *m,
                          uint64_t life, const char *note)
{
    if (r->options.consensus.trace.emit != NULL) {
        uint32_t count = m->entries_count;
        uint64_t chunk = m->type == MSG_REPLICA_CHUNK_ASK ? m->last : 0;
        uint64_t last = count > 0 ? m->entries[count - 1].index : chunk;
        replica_trace(r, (struct trace_event){.kind = kind,
                                              .message = m->type,
                                              .from = m->from,
                                              .to = m->to,
                                              .epoch = m->epoch,
                                              .index = m->pos.index,
                                              .last = last,
                                              .ctx = life,
                                              .note = note});
    }
}

struct message *replica_message(const struct replica *r, enum message_type type, uint32_t to)
{
    struct message *m = message_new(type, to);
    consensus_stamp(r->consensus, m);
    return m;
}

struct peer *replica_peer(const struct replica *r, uint32_t id)
{
    for (uint32_t i = 0; i < r->peers_count; i++) {
        if (r->peers[i].id == id) {
            return (struct peer *) &r->peers[i];
        }
    }
    return NULL;
}

/* D9: before a peer was heard in this life it may know of a vote, promise or name that this node's
 * disk has forgotten, so nothing that could contradict it goes there. Gossip makes it speak. */
static bool acquainted(const struct replica *r, uint32_t id)
{
    const struct peer *peer = replica_peer(r, id);
    return peer != NULL && peer->heard_us != 0;
}

void replica_send(struct replica *r, struct message *m)
{
    if (m->to == r->self) {
        list_push_back(&r->loop, &m->node);
        return;
    }
    if (m->type != MSG_REPLICA_GOSSIP && !acquainted(r, m->to)) {
        trace_message(r, TRACE_DROP, m, 0, "the receiver was not heard yet");
        message_free(m);
        return;
    }
    /* It would tell the others that slots are chosen whose values nobody can give them. Without it
     * they find those values among themselves. */
    if (m->type < MSG_STOP_SIGN && replica_stranded(r)) {
        trace_message(r, TRACE_DROP, m, 0, "no peer has a state for this node");
        message_free(m);
        return;
    }
    trace_message(r, TRACE_SEND, m, 0, NULL);
    list_push_back(&r->out_messages, &m->node);
}

/* R6, P14: what promises something waits until the write that makes it true is durable. */
void replica_hold(struct replica *r, struct list *messages, uint64_t write)
{
    uint64_t count = 0;
    struct list_node *node;
    while ((node = list_pop_front(messages)) != NULL) {
        list_push_back(&r->held, node);
        count++;
    }
    if (count == 0) {
        return;
    }
    ARRAY_GROW(r->holds, r->holds_count, r->holds_capacity);
    r->holds[r->holds_count++] = (struct hold){.write = write, .count = count};
}

void replica_hold_release(struct replica *r)
{
    uint32_t done = 0;
    for (; done < r->holds_count && r->holds[done].write <= r->stored; done++) {
        for (uint64_t i = 0; i < r->holds[done].count; i++) {
            struct list_node *node = list_pop_front(&r->held);
            replica_send(r, list_entry(node, struct message, node));
        }
    }
    if (done > 0) {
        r->holds_count -= done;
        memmove(r->holds, r->holds + done, r->holds_count * sizeof *r->holds);
    }
}

/* Why a message is not for this node at all, or NULL. */
static const char *foreign(const struct replica *r, const struct message *m,
                           const struct envelope *envelope)
{
    const struct peer *peer = replica_peer(r, m->from);
    if (!r->started) {
        return "the cluster has not begun";
    }
    /* Nobody else may say what this node has promised, or that it forgot something. */
    if (peer == NULL || !node_key_equal(peer->key, &envelope->from_key)) {
        replica_mark(r, MARK_REPLICA_STRAY_KEY);
        return "not the key of the sender";
    }
    if (m->from == r->self) {
        return "not a peer";
    }
    if (m->to != r->self) {
        return "another receiver";
    }
    if (m->stamp.number == 0 && m->engine != engine_number(r->options.engine)) {
        return "another engine";
    }
    return NULL;
}

/* Why a message is not for this life, or not of the sender's newest one, or NULL. */
static const char *outlived(const struct replica *r, const struct peer *peer,
                            const struct envelope *envelope)
{
    if (envelope->to_incarnation != 0 && envelope->to_incarnation != r->options.incarnation) {
        replica_mark(r, MARK_REPLICA_STRAY_FOR_EARLIER_LIFE);
        return "for another life of this node";
    }
    if (envelope->from_incarnation < peer->incarnation) {
        replica_mark(r, MARK_REPLICA_STRAY_OF_EARLIER_LIFE);
        return "from an earlier life of the sender";
    }
    return NULL;
}

/* How many writes are durable here, as far as this peer is told (R6). Before it was heard, only
 * those of earlier lives, so that what it then says it has seen cannot be of this one. */
static uint64_t told(const struct replica *r, const struct peer *peer)
{
    return peer->heard_us == 0 ? r->written : r->written + r->stored;
}

/* D9: has the sender seen writes, or a start, of this node that its disk no longer has? A node only
 * reports what is durable, so the disk is an older copy, or it lied about a sync. */
static bool stale(const struct replica *r, const struct peer *peer, const struct envelope *envelope)
{
    return envelope->to_seen > told(r, peer) || envelope->to_incarnation > r->options.incarnation;
}

void replica_stray(struct replica *r, const struct message *m, const char *why)
{
    r->strays++;
    trace_message(r, TRACE_DROP, m, 0, why);
}

/* A message of the peer's replica. Errors: the fatal ones of replica_receive. */
static int dispatch(struct replica *r, struct peer *peer, const struct message *m)
{
    int err = consensus_hear(r->consensus, m);
    if (err_is_fatal(err)) {
        return err;
    }
    if (m->type == MSG_REPLICA_GOSSIP) {
        return replica_gossip_receive(r, peer, m); /* the state is one over all configurations */
    }
    if (m->type == MSG_REPLICA_CHUNK_ASK) {
        replica_chunk_ask_receive(r, peer, m);
    } else if (m->type == MSG_REPLICA_CHUNK) {
        replica_chunk_receive(r, m);
    } else if (err != OK) {
        return OK; /* the sender asks again under the next configuration */
    } else if (m->type == MSG_REPLICA_FORWARD) {
        replica_forward_receive(r, m, session_of_node(m->from, peer->incarnation));
    } else if (m->type == MSG_REPLICA_FORWARD_REPLY) {
        replica_forward_reply_receive(r, m);
    } else if (m->type == MSG_REPLICA_CHANGE || m->type == MSG_REPLICA_LEAD) {
        replica_change_receive(r, m);
    } else {
        replica_read_receive(r, peer, m);
    }
    return OK;
}

int replica_receive(struct replica *r, const struct message *m, const struct envelope *envelope)
{
    if (r->fatal != OK) {
        return r->fatal;
    }
    const char *why = foreign(r, m, envelope);
    if (why != NULL) {
        replica_stray(r, m, why);
        return OK;
    }
    struct peer *peer = replica_peer(r, m->from);
    if (stale(r, peer, envelope)) {
        replica_mark(r, MARK_REPLICA_STALE);
        r->fatal = ERR_STALE;
        return ERR_STALE;
    }
    peer->seen = u64_max(peer->seen, envelope->from_written);
    why = outlived(r, peer, envelope);
    if (why != NULL) {
        replica_stray(r, m, why);
        return OK;
    }
    trace_message(r, TRACE_RECEIVE, m, envelope->from_incarnation, NULL);
    peer->incarnation = envelope->from_incarnation;
    peer->heard_us = u64_max(r->now_us, 1);
    peer->configuration = (uint32_t) u64_max(peer->configuration, m->stamp.number);
    r->dirty = true;
    int err =
        m->type < MSG_REPLICA_FORWARD ? consensus_step(r->consensus, m) : dispatch(r, peer, m);
    if (err_is_fatal(err)) {
        r->fatal = err;
    } else if (err != OK) {
        replica_stray(r, m, "refused by the engine");
    }
    return r->fatal;
}

void replica_link_lost(struct replica *r, uint32_t peer)
{
    if (r->started && r->fatal == OK) {
        r->dirty = true;
        consensus_link_lost(r->consensus, peer);
        replica_install_link_lost(r, peer);
        replica_forwards_link_lost(r, peer);
    }
}

struct envelope replica_envelope(const struct replica *r, uint32_t to)
{
    const struct peer *peer = replica_peer(r, to);
    struct envelope envelope = {
        .from_incarnation = r->options.incarnation,
    };
    if (peer != NULL) {
        envelope.to_incarnation = peer->incarnation;
        envelope.from_written = told(r, peer);
        envelope.to_seen = peer->seen;
    }
    return envelope;
}

/*
 * server_peer.c - between the transport and the replica: hellos, frames in, messages out, and what
 * the log says about other nodes.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "base/diag.h"
#include "base/mem.h"
#include "kv/disk/remedy.h"
#include "kv/replica/replica_link.h"
#include "kv/server/server_internal.h"
#include "net/tls/tls.h"
#include "proto/refusal.h"
#include "proto/wire_peer.h"

enum { PEER_ARENA_CHUNK = 64 * 1024, PEER_ARENA_MAX = 64 * 1024 * 1024, PEER_PARTS = 64 };

STATIC_ASSERT((int) NODE_KEY_SIZE == (int) TLS_KEY_SIZE, "a node is known by its TLS key");

/* ---- What the log says */

enum {
    REPEAT_MS = 60 * 1000, /* the log repeats what lasts after this */
    AWAIT_MS = 3000,       /* members that are started together have met by then */
    STRANGERS_MS = 1000,   /* strangers decide how often they are refused */
};

/* The log does not repeat itself within a minute. */
static bool was_said(const struct server *s, const struct server_news *news, const char *reason)
{
    return strcmp(news->reason, reason) == 0 && uv_now(s->loop) - news->logged_ms < REPEAT_MS;
}

static void note_said(const struct server *s, struct server_news *news, const char *reason)
{
    (void) snprintf(news->reason, REASON_SIZE, "%s", reason); /* cut */
    news->logged_ms = uv_now(s->loop);
}

static void on_link(void *ctx, uint32_t peer, bool up, const char *reason)
{
    struct server *s = ctx;
    struct server_peer *p = server_peer(s, peer);
    if (up) {
        p->news.reason[0] = '\0';
        DIAG_INFO("connected to node %u (%s, %s)", peer, p->name, p->address.text);
    } else if (s->fatal == OK && !p->leaving && !was_said(s, &p->news, reason)) {
        note_said(s, &p->news, reason);
        DIAG_WARN("%s node %u (%s, %s): %s; trying again",
                  p->linked ? "lost the connection to" : "cannot reach", peer, p->name,
                  p->address.text, reason);
    }
    p->disconnects += p->linked && !up;
    p->linked = up;
}

/* A stranger may claim to be a peer, so the line has its address. It may also connect as often as
 * it likes, so one line a second is enough. A refused peer is refused on the connections of both
 * sides, for one reason. */
static void on_refused(void *ctx, const char *address, const char *reason)
{
    struct server *s = ctx;
    bool said = uv_now(s->loop) - s->refused_ms < STRANGERS_MS;
    for (size_t i = 0; i < ARRAY_SIZE(s->peers) && !said; i++) {
        said = was_said(s, &s->peers[i].news, reason);
    }
    for (size_t i = 0; i < ARRAY_SIZE(s->strangers) && !said; i++) {
        said = was_said(s, &s->strangers[i], reason);
    }
    if (!said) {
        s->refused_ms = uv_now(s->loop);
        note_said(s, &s->strangers[s->refused_next++ % SERVER_NEWS_STRANGERS], reason);
        DIAG_WARN("refused a connection to the peer port from %s: %s", address, reason);
    }
}

/* Says what holds a founder back, apart from the other founders. */
static void log_gate(const struct server *s)
{
    if (replica_phase(s->replica) == FORMATION_WAITING) {
        DIAG_WARN("data directory %s: " REFUSAL_WAITING, s->dir.path);
    } else if (replica_phase(s->replica) == FORMATION_LISTENING) {
        DIAG_INFO("this node has no data; before it begins a new cluster, it listens for %" PRIu64
                  " ms for members of one that exists",
                  s->options->replica.gate.listen_us / 1000);
    }
}

void server_peer_await(struct server *s, const struct replica_status *status)
{
    uint32_t voters = configuration_votes(replica_members(s->replica), s->dir.data.id);
    uint32_t here = voters;
    uint64_t now = uv_now(s->loop);
    for (uint32_t i = 0; i < status->peers_count; i++) {
        if (status->peers[i].voter && !status->peers[i].leaving) {
            voters++;
            here += transport_connected(s->transport, status->peers[i].id);
        }
    }
    if (status->begun && here > voters / 2) {
        s->await_ms = now + AWAIT_MS;
        return;
    }
    if (now < s->await_ms) {
        return;
    }
    s->await_ms = now + REPEAT_MS;
    if (status->begun) {
        DIAG_WARN("no quorum: %u of %u nodes here; reads and writes wait for %u more; if they are "
                  "lost for good, see 'synod help repair plan'",
                  here, voters, voters / 2 + 1 - here);
        return;
    }
    log_gate(s);
    bool waits = replica_phase(s->replica) == FORMATION_WAITING;
    for (uint32_t i = 0; i < status->peers_count; i++) {
        const struct server_peer *p = server_peer(s, status->peers[i].id);
        const char *reason = transport_connected(s->transport, p->id)
                                 ? "it waits for other members; its log says for which"
                                 : p->news.reason;

        if (status->peers[i].awaited && !(waits && transport_connected(s->transport, p->id))) {
            DIAG_WARN("the cluster has not begun: waiting for node %u (%s, %s): %s", p->id, p->name,
                      p->address.text, reason[0] == '\0' ? "no answer yet" : reason);
        }
    }
}

/* ---- Hellos */

static int make_hello(void *ctx, uint32_t to, struct buf *out)
{
    const struct server *s = ctx;
    struct peer_hello hello;
    replica_hello(s->replica, to, &hello);
    server_limits_tell(s->options, &hello);
    hello.urgent_lane = true;
    return wire_hello_encode(&hello, out);
}

static int on_hello(void *ctx, const struct transport_greeting *g, uint32_t *ret_peer,
                    struct buf *why)
{
    struct server *s = ctx;
    struct peer_hello hello;
    struct node_key key;
    arena_reset(&s->peer_arena);
    int err = wire_hello_decode(g->body, &s->peer_arena, &hello);
    if (err != OK) {
        return err;
    }
    memcpy(key.bytes, g->key, NODE_KEY_SIZE);
    err = replica_greet(s->replica, &key, &hello, g->dialled,
                        transport_connected(s->transport, hello.from), why);
    if (err_is_fatal(err)) {
        server_fail(s, err, "data directory %s: %.*s", s->dir.path, (int) why->size,
                    (const char *) why->data);
    }
    if (err == OK) {
        transport_hurry(s->transport, hello.from); /* it counts only once this node reaches it */
    }
    struct server_peer *dialled = g->dialled == 0 ? NULL : server_peer(s, g->dialled);
    if (dialled != NULL) {
        dialled->urgent_lane = hello.urgent_lane;
    }
    *ret_peer = hello.from;
    return err;
}

static bool has_urgent_lane(void *ctx, uint32_t peer)
{
    return server_peer(ctx, peer)->urgent_lane;
}

/* ---- Round trips. They ride on gossip, which all nodes send each other in every engine. */

static void ping_send(struct server_peer *p, struct envelope *envelope)
{
    envelope->ping_us = server_now_us();
    envelope->echo_us = p->ping_us == 0 ? 0 : p->ping_us + (envelope->ping_us - p->ping_came_us);
    p->ping_us = 0;
}

static void ping_receive(struct server_peer *p, const struct envelope *envelope)
{
    uint64_t now_us = server_now_us();
    if (envelope->echo_us != 0 && envelope->echo_us <= now_us) {
        uint64_t us = now_us - envelope->echo_us;
        metric_observe(&p->round_trips, &server_round_trip_bounds, us);
        /* The first ping may have waited for the peer's start, so the estimate begins with two. */
        p->round_trip_us = u64_min(us, p->round_trip_us == 0 ? p->last_sample_us
                                                             : (7 * p->round_trip_us + us) / 8);
        p->last_sample_us = us;
    }
    /* Only one ping is echoed, so keep the one that took longest to get here. */
    if (p->ping_us == 0 || (envelope->ping_us > p->ping_us &&
                            now_us - p->ping_came_us > envelope->ping_us - p->ping_us)) {
        p->ping_us = envelope->ping_us;
        p->ping_came_us = now_us;
    }
}

/* ---- Frames */

/* While this node cannot send to the peer, the replica could repeat nothing. The transport reports
 * the loss again when the link comes up. */
static void on_loss(void *ctx, uint32_t peer)
{
    struct server *s = ctx;
    if (s->fatal == OK && transport_connected(s->transport, peer)) {
        server_wake(s);
        replica_link_lost(s->replica, peer);
    }
}

/* Losing messages is legal, a queue without end is not: returns false while the log's disk is too
 * far behind. The first message that is taken after that reports the loss. */
static bool takes_frame(struct server *s, struct server_peer *p)
{
    bool behind = server_disk_behind(s);
    if (behind && s->peer_frames_refused++ == 0) {
        DIAG_WARN("the disk of the log is too slow: this node drops messages of other nodes "
                  "until it catches up, now and whenever it happens again");
    }
    if (p != NULL && p->dropped != behind) {
        p->dropped = behind;
        if (!behind) {
            on_loss(s, p->id);
        }
    }
    return !behind;
}

/* D9. */
static void fail_stale(struct server *s, const struct message *m, const struct envelope *envelope)
{
    uint32_t peer = m->from;
    const struct envelope ours = replica_envelope(s->replica, peer);
    if (s->fatal != OK) {
        return; /* this peer may have seen less than the one that showed it */
    }
    s->stale_seen = envelope->to_seen;
    s->stale_configuration = m->stamp.number;
    server_fail(s, ERR_STALE,
                "data directory %s is stale: node %u has seen start %" PRIu64 " and write %" PRIu64
                " of this node, and the directory ends at start %" PRIu64 " and write %" PRIu64
                "; somebody restored an old copy, or the disk lost synced writes; this node has "
                "forgotten votes and promises, and would break them; " REMEDY,
                s->dir.path, peer, envelope->to_incarnation, envelope->to_seen,
                ours.from_incarnation, ours.from_written);
}

static int on_frame(void *ctx, uint32_t peer, const uint8_t *key, struct blob *body)
{
    struct server *s = ctx;
    struct message *m;
    struct envelope envelope;
    struct server_peer *p = server_peer(s, peer);
    if (p != NULL) {
        p->received_bytes += body->size;
    }
    if (!takes_frame(s, p)) {
        return OK;
    }
    arena_reset(&s->peer_arena);
    int err = wire_peer_decode(body, &s->peer_arena, &m, &envelope);
    if (err != OK) {
        DIAG_WARN("closed a connection of node %u: it sent a message that does not decode (%s)",
                  peer, err_name(err));
        return err;
    }
    if (m->from != peer) {
        DIAG_WARN("closed a connection of node %u: it sent a message in the name of node %u", peer,
                  m->from);
        message_free(m);
        return ERR_MALFORMED;
    }
    if (!replica_resides(s->replica, peer, envelope.from_incarnation)) {
        message_free(m); /* it has just started, and is dialled soon, or it is a copy */
        return OK;
    }
    if (p != NULL && envelope.ping_us != 0) {
        ping_receive(p, &envelope);
    }
    memcpy(envelope.from_key.bytes, key, NODE_KEY_SIZE);
    server_wake(s);
    err = replica_receive(s->replica, m, &envelope);
    if (err == ERR_STALE) {
        fail_stale(s, m, &envelope);
    } else if (err_is_fatal(err)) {
        server_fail_replica(s, err);
    }
    message_free(m);
    return OK;
}

int server_peer_start(struct server *s, struct buf *error)
{
    struct transport_options options = s->options->transport;
    arena_init(&s->peer_arena, PEER_ARENA_CHUNK, PEER_ARENA_MAX);
    buf_init(&s->peer_head, SIZE_MAX);
    s->await_ms = uv_now(s->loop) + AWAIT_MS;
    options.listen_host = s->peer_place.host.text;
    options.listen_port = s->peer_place.port;
    options.self = s->dir.data.id;
    options.identity = s->dir.key;
    options.make_hello = make_hello;
    options.on_hello = on_hello;
    options.has_urgent_lane = has_urgent_lane;
    options.on_frame = on_frame;
    options.on_loss = on_loss;
    options.on_link = on_link;
    options.on_refused = on_refused;
    options.ctx = s;
    int err = transport_new(s->loop, &options, &s->transport, error);
    if (err == OK) {
        server_members_dial(s);
        log_gate(s);
    }
    return err;
}

/* The message's head is copied, the values are referred to. */
static void send_one(struct server *s, struct server_peer *p, const struct message *m)
{
    struct envelope envelope = replica_envelope(s->replica, m->to);
    struct bytes parts_small[PEER_PARTS];
    struct blob *owners_small[PEER_PARTS];
    struct bytes *parts = parts_small;
    struct blob **owners = owners_small;
    if (m->entries_count > PEER_PARTS) {
        parts = xcalloc(m->entries_count, sizeof *parts);
        owners = xcalloc(m->entries_count, sizeof *owners);
    }
    for (uint32_t i = 0; i < m->entries_count; i++) {
        parts[i] = m->entries[i].value->bytes;
        owners[i] = m->entries[i].value->owner;
    }
    if (m->type == MSG_REPLICA_GOSSIP) {
        ping_send(p, &envelope);
    }
    buf_clear(&s->peer_head);
    int err = wire_peer_encode(m, &envelope, &s->peer_head);
    if (err == OK) {
        enum transport_lane lane =
            message_lane(m) == LANE_URGENT ? TRANSPORT_URGENT : TRANSPORT_BULK;
        err = transport_send(s->transport, m->to, lane, buf_bytes(&s->peer_head), parts, owners,
                             m->entries_count);
    }
    if (parts != parts_small) {
        free(parts);
        free(owners);
    }
    p->sent_bytes += err == OK ? s->peer_head.size + m->bytes : 0;
    p->send_failures += err != OK; /* on_loss reports a drop */
}

void server_peer_send(struct server *s, struct list *messages)
{
    while (!list_empty(messages)) {
        struct message *m = container_of(list_pop_front(messages), struct message, node);
        struct server_peer *p = server_peer(s, m->to);
        if (p != NULL) {
            send_one(s, p, m);
        }
        message_free(m);
    }
}

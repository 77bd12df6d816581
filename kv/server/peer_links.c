/*
 * peer_links.c - see peer_links.h.
 */
#include "kv/server/peer_links.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "base/text/text.h"
#include "consensus/member_urls.h"
#include "kv/disk/remedy.h"
#include "kv/replica/replica_link.h"
#include "kv/server/server_tls.h"
#include "net/peer/fault_filter.h"
#include "net/tls/tls.h"
#include "proto/wire_peer.h"

enum { PEER_ARENA_CHUNK = 64 * 1024, PEER_ARENA_MAX = 64 * 1024 * 1024, PEER_PARTS = 64 };

STATIC_ASSERT((int) NODE_KEY_SIZE == (int) TLS_KEY_SIZE, "a node is known by its TLS key");
STATIC_ASSERT(TLS_PROOF_MAX + 8 <= (int) TRANSPORT_PROOF_MAX, "a hello has room for both fields");

const struct metric_bounds peer_round_trip_bounds = {
    16,
    {100, 200, 400, 800, 1600, 3200, 6400, 12800, 25600, 51200, 102400, 204800, 409600, 819200,
     1638400, 3276800},
};

/* ---- Peers */

struct peer_link *peer_links_find(struct peer_links *l, uint32_t id)
{
    for (size_t i = 0; i < ARRAY_SIZE(l->peers); i++) {
        if (l->peers[i].id == id) {
            return &l->peers[i];
        }
    }
    return NULL;
}

const char *peer_links_name(struct peer_links *l, uint32_t id)
{
    const struct peer_link *p = peer_links_find(l, id);
    return id == l->context->dir->data.id ? l->context->name : p != NULL ? p->name : "removed";
}

const char *peer_links_client_urls(struct peer_links *l, uint32_t id)
{
    const char *own = l->context->options->replica.own_client;
    const struct peer_link *p = peer_links_find(l, id);
    if (id == l->context->dir->data.id) {
        return own == NULL ? "" : member_urls_of(own).clients;
    }
    return p == NULL ? "" : p->client_urls;
}

void peer_dial(struct transport *t, uint32_t id, const char *address)
{
    struct address_text host;
    struct transport_peer peer = {.id = id, .host = host.text};
    if (address_split(address, &host, &peer.port) == OK) {
        ERR_IGNORE(transport_add_peer(t, &peer)); /* it is new */
    } else {
        DIAG_WARN("no address is known for node %u; list it in the configuration file", id);
    }
}

static bool stays(const struct peer_link *p, const struct replica_status *status)
{
    for (uint32_t i = 0; i < status->peers_count; i++) {
        if (status->peers[i].id == p->id) {
            return strcmp(status->peers[i].address, p->address.text) == 0;
        }
    }
    return false;
}

static void forget_proofs(struct peer_link *p)
{
    peer_proofs_clear(&p->answered);
    peer_proofs_clear(&p->dialled_in);
}

void peer_links_recheck(struct peer_links *l)
{
    const uint64_t reloads = server_tls_reloads(l->context->peer_tls);
    if (reloads == l->reloads) {
        return;
    }
    l->reloads = reloads;
    for (struct peer_link *p = l->peers; p < l->peers + ARRAY_SIZE(l->peers); p++) {
        if (peer_proofs_withdrawn(&p->answered, l->context) ||
            peer_proofs_withdrawn(&p->dialled_in, l->context)) {
            DIAG_WARN("disconnected node %u (%s): its certificate is revoked or no longer trusted",
                      p->id, p->name);
            forget_proofs(p);
            transport_remove_peer(l->transport, p->id);
            peer_dial(l->transport, p->id, p->address.text); /* It may have a new certificate. */
        }
    }
}

void peer_links_repair(struct peer_links *l, const struct replica_output *output)
{
    if (output->probe != 0) {
        /* A local cluster's faults drop no hellos, so a probe would let hellos cross a cut. */
        const bool injected = l->faults != NULL && fault_filter_refresh(l->faults)->count > 0;
        if (!injected) {
            transport_probe(l->transport, output->probe);
        }
    }
    if (output->redial != 0) {
        transport_disconnect(l->transport, output->redial, "messages have stopped getting through");
    }
}

void peer_links_update(struct peer_links *l)
{
    struct replica_status status;
    replica_status(l->context->replica, &status);
    for (struct peer_link *p = l->peers; p < l->peers + ARRAY_SIZE(l->peers); p++) {
        if (p->id != 0 && !stays(p, &status)) {
            transport_remove_peer(l->transport, p->id);
            forget_proofs(p);
            *p = (struct peer_link) {0};
        }
    }
    for (uint32_t i = 0; i < status.peers_count; i++) {
        const struct replica_peer_status *now = &status.peers[i];
        struct peer_link *p = peer_links_find(l, now->id);
        if (p == NULL) {
            p = peer_links_find(l, 0);
            ASSERT(p != NULL);
            p->id = now->id;
            (void) snprintf(p->address.text, ADDRESS_TEXT_SIZE, "%s", now->address); /* it fits */
            if (!now->leaving || now->address[0] != '\0') {
                peer_dial(l->transport, p->id, now->address);
            }
        }
        (void) snprintf(p->name, sizeof p->name, "%s", now->name); /* it fits */
        p->leaving = now->leaving;
    }
}

/* ---- What the log says */

enum { REFUSAL_LOG_MS = 1000 }; /* anybody can have a connection refused as often as they like */

/* The log does not repeat itself within a minute. */
static bool was_said(const struct peer_links *l, const struct logged_reason *news,
                     const char *reason)
{
    return strcmp(news->reason, reason) == 0 &&
           uv_now(l->context->loop) - news->logged_ms < PEER_REPEAT_MS;
}

static void note_said(const struct peer_links *l, struct logged_reason *news, const char *reason)
{
    (void) snprintf(news->reason, REASON_SIZE, "%s", reason); /* cut */
    news->logged_ms = uv_now(l->context->loop);
}

static void on_link(void *ctx, uint32_t peer, bool up, const char *reason)
{
    struct peer_links *l = ctx;
    struct peer_link *p = peer_links_find(l, peer);
    ASSERT(p != NULL); /* the transport dials only the nodes in `peers` */
    if (up) {
        p->news.reason[0] = '\0';
        DIAG_INFO("connected to node %u (%s, %s)", peer, p->name, p->address.text);
        /* Bitnami's script takes etcd's line as proof that this node is still a member. */
        const struct server_context *c = l->context;
        if (c->options->as_etcd &&
            configuration_member(replica_members(c->replica), c->dir->data.id) != NULL) {
            DIAG_INFO("established TCP streaming connection with remote peer %s", p->name);
        }
    } else if (l->context->error.code == OK && !p->leaving && !was_said(l, &p->news, reason)) {
        note_said(l, &p->news, reason);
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
    struct peer_links *l = ctx;
    bool said = uv_now(l->context->loop) - l->refused_ms < REFUSAL_LOG_MS;
    for (size_t i = 0; i < ARRAY_SIZE(l->peers) && !said; i++) {
        said = was_said(l, &l->peers[i].news, reason);
    }
    for (size_t i = 0; i < ARRAY_SIZE(l->refusals) && !said; i++) {
        said = was_said(l, &l->refusals[i], reason);
    }
    if (!said) {
        l->refused_ms = uv_now(l->context->loop);
        note_said(l, &l->refusals[l->refused_next++ % PEER_REFUSALS_KEPT], reason);
        DIAG_WARN("refused a connection to the peer port from %s: %s", address, reason);
    }
}

/* ---- Hellos */

/* A node that requires certificates is cut off until its peers have them, so the order matters. */
static const char *certificate_steps(const struct server_options *o)
{
    return o->as_etcd ? "give every member --peer-cert-file and --peer-key-file; until all have "
                        "them, run each without --peer-trusted-ca-file and --peer-client-cert-auth"
                      : "set tls.peer_cert and tls.peer_key on every node; until all members have "
                        "them, run each without tls.peer_ca";
}

int peer_check_certificate(const struct server_context *context, const uint8_t *key,
                           const struct peer_hello *hello, const char *dialled, struct buf *why)
{
    const struct server_options *o = context->options;
    if (hello->certificate_refused && o->peer_tls.cert != NULL) {
        return TEXT_FAIL(why, ERR_INVALID, "it refuses this node's certificate; its log says why");
    }
    if (hello->certificate_refused && !o->as_etcd && o->tls.cert != NULL) {
        return TEXT_FAIL(why, ERR_INVALID,
                         "it refuses tls.cert, which this node shows because it has no "
                         "tls.peer_cert; its log says why");
    }
    if (hello->certificate_refused && context->replica == NULL) { /* This node is joining. */
        return TEXT_FAIL(why, ERR_INVALID, "it requires a peer certificate; set %s on this node",
                         o->as_etcd ? "--peer-cert-file and --peer-key-file"
                                    : "tls.peer_cert and tls.peer_key");
    }
    if (hello->certificate_refused) {
        return TEXT_FAIL(why, ERR_INVALID, "it requires a peer certificate; %s",
                         certificate_steps(o));
    }
    if (o->peer_tls.ca == NULL) {
        return OK;
    }
    struct address_text host = {""};
    uint16_t port;
    /* A join request may name the node's address. Without one, any host will do until the node is
     * dialled. */
    ERR_IGNORE(address_split(dialled != NULL ? dialled : hello->claim.peer, &host, &port));
    /* Every node is a server to its peers, and a certificate that is only for a client must not
     * make its owner a member. So a client certificate never replaces the other one. */
    const struct tls_demands server = {.host = host.text,
                                       .names = o->peer_names,
                                       .hosts = o->peer_hosts};
    const struct tls_demands client = {.names = o->peer_names,
                                       .hosts = o->peer_hosts,
                                       .client = true};
    const int err = server_tls_check(context->peer_tls, key, hello->certificate, &server, why);
    /* A stranger or a joiner is no reason to advise weaker settings. */
    if (hello->certificate.size == 0 && dialled != NULL) {
        text_add(why, "; %s", certificate_steps(o));
    }
    return err != OK || hello->client_certificate.size == 0
               ? err
               : server_tls_check(context->peer_tls, key, hello->client_certificate, &client, why);
}

static int make_hello(void *ctx, uint32_t to, struct buf *out)
{
    struct peer_links *l = ctx;
    struct peer_hello hello;
    replica_hello(l->context->replica, to, &hello);
    server_limits_tell(l->context->options, &hello);
    hello.damage = to == 0 ? damage_bits(replica_damage(l->context->replica)) : 0;
    hello.client_urls = peer_links_client_urls(l, l->context->dir->data.id);
    peer_trust_prove(l->context, tls_identity_key(l->context->dir->key), to != 0, &hello);
    if (to == 0 && l->uncertified) { /* the replica's answer is to an earlier hello */
        hello.certificate_refused = true;
        hello.verdict = CLAIM_PENDING;
        hello.chain_size = 0;
    }
    return wire_hello_encode(&hello, out);
}

static int on_hello(void *ctx, const struct transport_greeting *g, uint32_t *ret_peer,
                    struct buf *why)
{
    struct peer_links *l = ctx;
    struct peer_hello hello;
    struct node_key key;
    arena_reset(&l->arena);
    struct peer_link *dialled = g->dialled == 0 ? NULL : peer_links_find(l, g->dialled);
    int err = wire_hello_decode(g->body, &l->arena, &hello);
    if (err == OK) {
        err = peer_check_certificate(l->context, g->key, &hello,
                                     dialled == NULL ? NULL : dialled->address.text, why);
    }
    l->uncertified = err != OK && l->context->options->peer_tls.ca != NULL;
    if (err == OK) {
        err = peer_trust_check_newcomer(l->context, g->key, &hello, why);
        l->uncertified = err != OK;
    }
    if (err != OK) {
        return err;
    }
    memcpy(key.bytes, g->key, NODE_KEY_SIZE);
    const bool reached = transport_connected(l->transport, hello.from);
    err = replica_greet(l->context->replica, &key, &hello, g->dialled, reached, why);
    if (err_is_fatal(err)) {
        struct error *error =
            server_fail(l->context, err, "data directory %s: %.*s", l->context->dir->path,
                        (int) why->size, (const char *) why->data);
        if (err == ERR_EMPTY) {
            error_set_default_advice(error, REMEDY);
            text_add(why, "; " REMEDY); /* for the log of the peer */
        }
    }
    if (err == OK) {
        transport_hurry(l->transport, hello.from); /* it counts only once this node reaches it */
    }
    const char *urls = hello.client_urls;
    struct peer_link *member = err == OK ? peer_links_find(l, hello.from) : NULL;
    if (member != NULL && urls != NULL && urls[strspn(urls, MEMBER_URL_CHARACTERS ",")] == '\0') {
        (void) snprintf(member->client_urls, MEMBER_TEXT_SIZE, "%s", urls); /* a node's own fit */
    }
    if (member != NULL && l->context->options->peer_tls.ca != NULL) {
        peer_proofs_keep(dialled != NULL ? &member->answered : &member->dialled_in, &hello);
    }
    *ret_peer = hello.from;
    return err;
}

static bool is_member(void *ctx, uint32_t peer, const uint8_t *key)
{
    const struct peer_links *l = ctx;
    struct node_key shown;
    memcpy(shown.bytes, key, NODE_KEY_SIZE);
    return replica_knows_key(l->context->replica, peer, &shown);
}

/* ---- Round trips. They ride on gossip, which all nodes send each other in every engine. */

static void ping_send(struct peer_link *p, struct envelope *envelope)
{
    envelope->ping_us = server_now_us();
    envelope->echo_us = p->ping_us == 0 ? 0 : p->ping_us + (envelope->ping_us - p->ping_came_us);
    p->ping_us = 0;
}

static void ping_receive(struct peer_link *p, const struct envelope *envelope)
{
    uint64_t now_us = server_now_us();
    if (envelope->echo_us != 0 && envelope->echo_us <= now_us) {
        uint64_t us = now_us - envelope->echo_us;
        metric_observe(&p->round_trips, &peer_round_trip_bounds, us);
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
    struct peer_links *l = ctx;
    if (l->context->error.code == OK && transport_connected(l->transport, peer)) {
        server_wake(l->context);
        replica_link_lost(l->context->replica, peer);
    }
}

static void on_down(void *ctx, uint32_t peer)
{
    struct peer_links *l = ctx;
    if (l->context->error.code == OK && !fault_filter_affects(l->faults, peer)) {
        server_wake(l->context);
        replica_peer_down(l->context->replica, peer);
    }
}

static void on_fragment(void *ctx, uint32_t peer)
{
    const struct peer_links *l = ctx;
    if (!fault_filter_affects(l->faults, peer)) {
        replica_fragment_arrived(l->context->replica, peer);
    }
}

/* Losing messages is legal, a queue without end is not: returns false while the log's disk is too
 * far behind. The first message that is taken after that reports the loss. */
static bool takes_frame(struct peer_links *l, struct peer_link *p)
{
    bool behind = disk_workers_behind(l->disk);
    if (behind && l->frames_refused++ == 0) {
        DIAG_WARN("the disk of the log is too slow: this node drops messages of other nodes "
                  "until it catches up, now and whenever it happens again");
    }
    if (p != NULL && p->dropped != behind) {
        p->dropped = behind;
        if (!behind) {
            on_loss(l, p->id);
        }
    }
    return !behind;
}

/* D9. */
static void fail_stale(struct peer_links *l, const struct message *m,
                       const struct envelope *envelope)
{
    uint32_t peer = m->from;
    const struct envelope ours = replica_envelope(l->context->replica, peer);
    if (l->context->error.code != OK) {
        return; /* this peer may have seen less than the one that showed it */
    }
    l->stale_seen = envelope->to_seen;
    l->stale_configuration = m->stamp.number;
    struct error *error = server_fail(l->context, ERR_STALE,
                                      "data directory %s is stale: node %u has seen start %" PRIu64
                                      " and write %" PRIu64 " of this node, and the directory "
                                      "ends at start %" PRIu64 " and write %" PRIu64,
                                      l->context->dir->path, peer, envelope->to_incarnation,
                                      envelope->to_seen, ours.from_incarnation, ours.from_written);
    error_advise(error, "an old copy was restored, or the disk lost synced writes; this node has "
                        "forgotten votes and promises, and would break them");
    error_set_default_advice(error, REMEDY);
}

static int deliver(void *ctx, uint32_t peer, const uint8_t *key, struct blob *body)
{
    struct peer_links *l = ctx;
    struct message *m;
    struct envelope envelope;
    struct peer_link *p = peer_links_find(l, peer);
    if (p != NULL) {
        p->received_bytes += body->size;
    }
    if (!takes_frame(l, p)) {
        return OK;
    }
    arena_reset(&l->arena);
    int err = wire_peer_decode(body, &l->arena, &m, &envelope);
    if (err != OK) {
        DIAG_WARN("closed a connection of node %u: it sent a malformed message (%s)", peer,
                  err_name(err));
        return err;
    }
    if (m->from != peer) {
        DIAG_WARN("closed a connection of node %u: it sent a message in the name of node %u", peer,
                  m->from);
        message_free(m);
        return ERR_MALFORMED;
    }
    if (!replica_resides(l->context->replica, peer, envelope.from_incarnation)) {
        message_free(m); /* it has just started, and is dialled soon, or it is a copy */
        return OK;
    }
    if (p != NULL && envelope.ping_us != 0) {
        ping_receive(p, &envelope);
    }
    memcpy(envelope.from_key.bytes, key, NODE_KEY_SIZE);
    server_wake(l->context);
    err = replica_receive(l->context->replica, m, &envelope);
    if (err == ERR_STALE) {
        fail_stale(l, m, &envelope);
    } else if (err_is_fatal(err)) {
        server_fail_replica(l->context, err);
    }
    message_free(m);
    return OK;
}

static int on_frame(void *ctx, uint32_t peer, const uint8_t *key, struct blob *body)
{
    struct peer_links *l = ctx;
    if (!fault_filter_affects(l->faults, peer)) {
        return deliver(l, peer, key, body);
    }
    fault_filter_add(l->faults, peer, key, body);
    return OK;
}

static void on_fault_loss(void *ctx)
{
    struct peer_links *l = ctx;
    for (size_t i = 0; i < ARRAY_SIZE(l->peers); i++) {
        if (l->peers[i].id != 0) {
            on_loss(l, l->peers[i].id);
        }
    }
}

int peer_links_start(struct peer_links *l, struct server_context *context,
                     const struct disk_workers *disk, const struct server_place *place,
                     struct error *error)
{
    struct transport_options options = context->options->transport;
    l->context = context;
    l->disk = disk;
    arena_init(&l->arena, PEER_ARENA_CHUNK, PEER_ARENA_MAX);
    buf_init(&l->head, SIZE_MAX);
    options.listen_host = place->host.text;
    options.listen_port = place->port;
    options.self = l->context->dir->data.id;
    options.identity = l->context->dir->key;
    options.make_hello = make_hello;
    options.on_hello = on_hello;
    options.urgent_lane = true;
    options.is_member = is_member;
    options.on_frame = on_frame;
    options.on_loss = on_loss;
    options.on_down = on_down;
    options.on_fragment = on_fragment;
    options.on_link = on_link;
    options.on_refused = on_refused;
    options.ctx = l;
    int err = transport_new(l->context->loop, &options, &l->transport, error);
    if (err == OK) {
        peer_links_update(l);
    }
    if (err == OK && context->options->local_cluster != NULL) {
        const struct fault_filter_options faults = {context->options->local_cluster, options.self,
                                                    deliver, on_fault_loss, l};
        l->faults = fault_filter_new(context->loop, &faults);
    }
    return err;
}

void peer_links_close(struct peer_links *l)
{
    fault_filter_close(l->faults);
    l->faults = NULL;
    if (l->transport != NULL) {
        transport_close(l->transport, NULL, NULL);
        l->transport = NULL;
    }
}

void peer_links_release(struct peer_links *l)
{
    ASSERT(l->transport == NULL);
    for (size_t i = 0; i < ARRAY_SIZE(l->peers); i++) {
        forget_proofs(&l->peers[i]);
    }
    arena_release(&l->arena);
    buf_release(&l->head);
}

/* The message's head is copied, the values are referred to. */
static void send_one(struct peer_links *l, struct peer_link *p, const struct message *m)
{
    struct envelope envelope = replica_envelope(l->context->replica, m->to);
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
    if (m->type == MSG_REPLICA_GOSSIP && message_lane(m) == LANE_URGENT) {
        ping_send(p, &envelope);
    }
    buf_clear(&l->head);
    int err = wire_peer_encode(m, &envelope, &l->head);
    if (err == OK) {
        enum transport_lane lane =
            message_lane(m) == LANE_URGENT ? TRANSPORT_URGENT : TRANSPORT_BULK;
        err = transport_send(l->transport, m->to, lane, buf_bytes(&l->head), parts, owners,
                             m->entries_count);
    }
    if (parts != parts_small) {
        free(parts);
        free(owners);
    }
    p->sent_bytes += err == OK ? l->head.size + m->bytes : 0;
    p->send_failures += err != OK; /* on_loss reports a drop */
}

void peer_links_send(struct peer_links *l, struct list *messages)
{
    while (!list_empty(messages)) {
        struct message *m = container_of(list_pop_front(messages), struct message, node);
        struct peer_link *p = peer_links_find(l, m->to);
        if (p != NULL) {
            send_one(l, p, m);
        }
        message_free(m);
    }
}

/*
 * bench_calls.c - puts and linearizable gets through three nodes, without I/O, threads or clock, so
 * that every run executes the same instructions. test_instructions.py counts them:
 *
 *     valgrind --tool=callgrind --toggle-collect=counted_work bench_calls ENGINE put|get
 *
 * That is what a node computes from the bytes of a request to those of its answer: gRPC, API,
 * replica, engine, messages to and from peers, state, and the batch for the state database. It
 * leaves out sockets, TLS, the stores and the clients.
 *
 * 256 clients on 16 connections first put KEYS keys, which does not count, and then make CALLS
 * calls. A turn takes TURN_US. A message or a write to the log takes one turn.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/rng.h"
#include "base/spare.h"
#include "kv/api/api.h"
#include "tools/client/client.h"
#include "lab/support/api_make.h"
#include "lab/support/test_signer.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test_replica.h"

enum { NODES = 3, CONNECTIONS = 16, CLIENTS_EACH = 16, KEYS = 512, CALLS = 2048, VALUE_SIZE = 256 };
enum { TURN_US = 500, IDLE_TURN_US = 10000, TURNS_MAX = 100000, FRAMES_MAX = 1024 };

enum load_kind { FILL, PUT, GET };

struct connection {
    struct api_connection server;
    struct grpc *client;
    struct buf requests;
    struct buf answers;
};

struct node {
    struct replica_options options;
    struct replica *replica;
    struct api *api;
    struct blob *frames[FRAMES_MAX]; /* from peers */
    uint32_t frames_count;
    struct list writes; /* on their way to the disk, like the next one */
    struct state_flush *flush;
};

static struct node nodes[NODES];
static struct connection connections[CONNECTIONS]; /* number i ends at node i % NODES */
static struct arena arena;
static struct buf head;
static struct rng rng;
static uint64_t now_us = 1000000;
static uint32_t answered;

static void send_messages(struct node *n, struct list *messages)
{
    LIST_FOR_EACH(messages, at) {
        const struct message *m = list_entry(at, struct message, node);
        const struct envelope envelope = replica_envelope(n->replica, m->to);
        struct node *to = &nodes[m->to - 1];
        buf_clear(&head);
        ASSERT(wire_peer_encode(m, &envelope, &head) == OK);
        for (uint32_t i = 0; i < m->entries_count; i++) {
            ASSERT(buf_append_bytes(&head, m->entries[i].value->bytes) == OK);
        }
        ASSERT(to->frames_count < FRAMES_MAX);
        to->frames[to->frames_count++] = blob_copy(buf_bytes(&head));
    }
    message_list_free(messages);
}

static void receive_messages(struct node *n)
{
    for (uint32_t i = 0; i < n->frames_count; i++) {
        struct message *m;
        struct envelope envelope;
        arena_reset(&arena);
        ASSERT(wire_peer_decode(n->frames[i], &arena, &m, &envelope) == OK);
        envelope.from_key = nodes[m->from - 1].options.key;
        ASSERT(replica_receive(n->replica, m, &envelope) == OK);
        message_free(m);
        blob_unref(n->frames[i]);
    }
    n->frames_count = 0;
}

static void finish_writes(struct node *n)
{
    while (!list_empty(&n->writes)) {
        struct log_write *w = list_entry(list_pop_front(&n->writes), struct log_write, node);
        replica_log_stored(n->replica, w->id);
        log_write_free(w);
    }
    if (n->flush != NULL) {
        struct store_batch *batch = store_batch_new();
        state_flush_fill(n->flush, batch);
        store_batch_free(batch);
        replica_state_flushed(n->replica, n->flush, OK);
        n->flush = NULL;
    }
}

static void carry_out(struct node *n)
{
    struct replica_output out;
    ASSERT(replica_take(n->replica, &out) == OK);
    ASSERT(out.fetches_count == 0); /* all rows fit into memory */
    list_splice_back(&n->writes, &out.writes);
    n->flush = out.flush != NULL ? out.flush : n->flush;
    for (uint32_t i = 0; i < out.replies_count; i++) {
        api_reply(n->api, &out.replies[i]);
    }
    send_messages(n, &out.messages);
    api_work(n->api);
}

static void work(struct node *n)
{
    for (size_t i = (size_t) (n - nodes); i < CONNECTIONS; i += NODES) {
        struct connection *c = &connections[i];
        if (c->requests.size > 0) {
            ASSERT(api_connection_feed(&c->server, buf_bytes(&c->requests)) == OK);
            buf_clear(&c->requests);
        }
    }
    receive_messages(n);
    finish_writes(n);
    replica_tick(n->replica, now_us);
    api_tick(n->api, now_us);
    do {
        carry_out(n);
    } while (replica_has_output(n->replica) && !replica_busy(n->replica));
    for (struct api_connection *c; (c = api_next_dirty(n->api)) != NULL;) {
        for (struct bytes b; (b = api_connection_output(c)).size > 0;) {
            ASSERT(buf_append_bytes(&container_of(c, struct connection, server)->answers, b) == OK);
            api_connection_sent(c, b.size);
        }
    }
}

/* Callgrind knows it by its name. */
__attribute__((noinline)) void counted_work(struct node *n);
void counted_work(struct node *n)
{
    work(n);
    __asm__ volatile(""); /* no tail call */
}

static void turn(enum load_kind kind, uint64_t us)
{
    now_us += us;
    for (struct connection *c = connections; c < connections + CONNECTIONS; c++) {
        for (struct bytes b; (b = grpc_output(c->client)).size > 0;) {
            ASSERT(buf_append_bytes(&c->requests, b) == OK);
            grpc_sent(c->client, b.size);
        }
    }
    for (size_t i = 0; i < NODES; i++) {
        (kind == FILL ? work : counted_work)(&nodes[i]);
    }
    for (struct connection *c = connections; c < connections + CONNECTIONS; c++) {
        ASSERT(c->answers.size == 0 || grpc_feed(c->client, buf_bytes(&c->answers)) == OK);
        buf_clear(&c->answers);
    }
}

static void on_end(void *ctx, struct grpc *g, uint32_t id, int status, struct bytes text,
                   bool refused)
{
    (void) ctx, (void) g, (void) id, (void) text, (void) refused;
    ASSERT(status == GRPC_OK);
    answered++;
}

static void call(struct connection *c, enum load_kind kind, uint32_t number)
{
    static const uint8_t value[VALUE_SIZE];
    char key[32];
    uint32_t id;
    (void) snprintf(key, sizeof key, "k%015u", number);
    struct blob *request = kind == GET ? pb_blob(&API_RANGE(key)->base)
                                       : pb_blob(&API_PUT(key, bytes_of(value, VALUE_SIZE))->base);
    const char *path = kind == GET ? CLIENT_RANGE : CLIENT_PUT;
    ASSERT(grpc_call(c->client, path, 10000000, NULL, 0, NULL, &id) == OK);
    ASSERT(grpc_call_send(c->client, id, request, true) == OK);
    blob_unref(request);
}

static bool flushed(void)
{
    struct replica_status status;
    bool all = true;
    for (size_t i = 0; i < NODES; i++) {
        replica_status(nodes[i].replica, &status);
        all = all && status.durable_applied == status.applied;
    }
    return all;
}

/* A quarter of the connections send in each turn. In step, all clients would share one value. */
static void load(enum load_kind kind, uint32_t calls)
{
    uint32_t begun = 0;
    answered = 0;
    for (uint32_t turns = 0; answered < calls || !flushed(); turns++) {
        ASSERT(turns < TURNS_MAX);
        for (uint32_t i = turns % 4; i < CONNECTIONS; i += 4) {
            for (; begun < calls && grpc_calls(connections[i].client) < CLIENTS_EACH; begun++) {
                call(&connections[i], kind,
                     kind == FILL ? begun : (uint32_t) rng_below(&rng, KEYS));
            }
        }
        turn(kind, answered < calls ? TURN_US : IDLE_TURN_US);
    }
}

/* A member of a cluster that has begun, with the default settings. */
static void start(struct node *n, uint32_t id, const struct engine_ops *engine)
{
    static const uint32_t ids[NODES] = {1, 2, 3};
    struct replica_options *o = &n->options;
    struct logstore_recovery log = {.configuration.begun = true};
    struct api_options api = {.txn_ops_max = 128,
                              .request_bytes_max = 1 << 20,
                              .response_bytes_max = 1 << 27,
                              .bytes_max = 1 << 28,
                              .request_timeout_us = 6000000,
                              .election_us = 500000,
                              .slow_us = 300000};
    replica_options_init(o);
    o->engine = engine;
    o->name = NODE_CLUSTER;
    o->key = node_key_of(id);
    o->incarnation = 1;
    o->consensus.self = id;
    o->consensus.seed = id;
    o->consensus.signer = test_signer(&o->key);
    ASSERT(membership_init(&o->consensus.members, ids, NODES) == OK);
    log.configuration.members = o->consensus.members;
    for (uint32_t i = 0; i < NODES; i++) {
        log.configuration.keys[i] = node_key_of(ids[i]);
    }
    log.configuration.cluster_id = configuration_id(&log.configuration, NODE_CLUSTER);
    struct state *state = state_new(&o->state);
    ASSERT(state_restore_done(state) == OK);
    ASSERT(replica_new(o, &log, state, &n->replica) == OK);
    replica_tick(n->replica, now_us);
    grpc_limits_init(&api.grpc);
    n->api = api_new(&api, n->replica);
    api_tick(n->api, now_us);
    list_init(&n->writes);
}

int main(int argc, char **argv)
{
    const struct engine_ops *engine = argc == 3 ? engine_by_name(argv[1]) : NULL;
    struct grpc_limits limits;
    if (engine == NULL || (strcmp(argv[2], "put") != 0 && strcmp(argv[2], "get") != 0)) {
        (void) fprintf(stderr, "usage: bench_calls raft|multipaxos|paxos put|get\n");
        return 2;
    }
    spare_start();
    rng_init(&rng, 1);
    arena_init(&arena, 65536, SIZE_MAX);
    buf_init(&head, SIZE_MAX);
    grpc_limits_init(&limits);
    for (uint32_t i = 0; i < NODES; i++) {
        start(&nodes[i], i + 1, engine);
    }
    for (uint32_t i = 0; i < CONNECTIONS; i++) {
        struct connection *c = &connections[i];
        api_connection_init(nodes[i % NODES].api, &c->server);
        ASSERT(grpc_new_client(&(struct grpc_callbacks){.on_end = on_end}, &limits, "bench",
                               &c->client) == OK);
        buf_init(&c->requests, SIZE_MAX);
        buf_init(&c->answers, SIZE_MAX);
    }
    load(FILL, KEYS);
    load(strcmp(argv[2], "put") == 0 ? PUT : GET, CALLS);
    printf("%d calls\n", CALLS);
    return 0;
}

/*
 * test_replica.c - see test_replica.h.
 */
#include "tests/support/test_replica.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/replica/replica_damage.h"
#include "lab/support/test_signer.h"
#include "kv/disk/store.h"
#include "lab/sim/disk.h"
#include "kv/datadir/node_data.h"
#include "proto/rpc.pb-c.h"
#include "lab/support/api_make.h"
#include "tests/support/api_text.h"

struct test_replica node;

/* The scripted engine, which is always node.engine. */

static void engine_destroy(struct engine *e)
{
    (void) e;
    while (node.engine.proposed_count > 0) {
        value_unref(node.engine.proposed[--node.engine.proposed_count]);
    }
}

static struct engine *engine_create(void)
{
    engine_destroy(NULL); /* the facade makes the next engine before it ends the last */
    /* The facade copies the options from the last engine, which is this same object. */
    node.engine = (struct scripted_engine){.engine.options = node.engine.engine.options};
    return &node.engine.engine;
}

static void engine_start(struct engine *e, const struct hard_state *hard)
{
    (void) hard;
    e->deadline_us = UINT64_MAX;
}

static void engine_tick(struct engine *e)
{
    (void) e; /* settle is the same: nothing happens by itself */
}

static void engine_step(struct engine *e, const struct message *m)
{
    (void) e;
    ASSERT(node.engine.stepped_count < NODE_MAX);
    node.engine.stepped[node.engine.stepped_count++] = m->ctx;
}

static bool engine_can_propose(const struct engine *e)
{
    bool leaders = e->ops->leader;
    return !node.engine.full && node.engine.leader == (leaders ? NODE_SELF : 0);
}

static int engine_propose(struct engine *e, struct value *value)
{
    ASSERT(engine_can_propose(e));
    ASSERT(node.engine.proposed_count < NODE_MAX);
    node.engine.proposed[node.engine.proposed_count++] = value_ref(value);
    return OK;
}

static bool engine_withdraw(struct engine *e, const struct value *value)
{
    for (uint32_t i = node.engine.chosen; !e->ops->leader && i < node.engine.proposed_count; i++) {
        if (node.engine.proposed[i] == value) {
            node.engine.withdrawn++;
            return true;
        }
    }
    return false;
}

static int engine_read(struct engine *e, uint64_t ctx)
{
    (void) e;
    if (node.engine.read_err == OK) {
        ASSERT(node.engine.reads_count < NODE_MAX);
        node.engine.reads[node.engine.reads_count++] = ctx;
    }
    return node.engine.read_err;
}

static int engine_transfer(struct engine *e, uint32_t to)
{
    (void) e;
    node.engine.transfer_to = to;
    return OK;
}

static void engine_status(const struct engine *e, struct consensus_status *status)
{
    uint32_t leader = node.engine.leader;
    if (e->ops->leader) {
        status->role = leader == NODE_SELF ? ROLE_LEADER : ROLE_FOLLOWER;
        status->leader = leader;
    } else {
        status->role = ROLE_PROPOSER;
        status->proposer = leader != 0 || node.engine.cut_off ? leader : status->proposer;
    }
    status->epoch = node.engine.epoch;
    status->heard = 7;
    status->match[2] = 1;
}

#define SCRIPTED_ENGINE(text, number, leads)                                                       \
    {                                                                                              \
        .name = (text), .id = (number), .leader = (leads), .create = engine_create,                \
        .start = engine_start, .destroy = engine_destroy, .tick = engine_tick,                     \
        .step = engine_step, .propose = engine_propose, .can_propose = engine_can_propose,         \
        .read = engine_read, .settle = engine_tick, .transfer = engine_transfer,                   \
        .status = engine_status, .withdraw = engine_withdraw,                                      \
    }

const struct engine_ops scripted_leader_ops = SCRIPTED_ENGINE("scripted", ENGINE_RAFT, true);
const struct engine_ops scripted_leaderless_ops =
    SCRIPTED_ENGINE("scripted-leaderless", ENGINE_PAXOS, false);

/* Life. */

struct node_key node_key_of(uint32_t id)
{
    struct node_key key;
    memset(key.bytes, (int) id, sizeof key.bytes);
    return key;
}

struct configuration node_table(bool begun)
{
    struct configuration c = {.members = node.options.consensus.members, .begun = begun};
    for (uint32_t i = 0; i < c.members.count; i++) {
        c.keys[i] = node_key_of(c.members.ids[i]);
    }
    c.cluster_id = configuration_id(&c, NODE_CLUSTER);
    return c;
}

void node_make(const struct engine_ops *ops, uint32_t nodes)
{
    static const uint32_t ids[] = {1, 2, 3, 4, 5};
    node_end();
    node = (struct test_replica){.now_us = 1000000};
    list_init(&node.writes);
    list_init(&node.jobs);
    list_init(&node.sent);
    list_init(&node.seen);
    arena_init(&node.arena, 65536, SIZE_MAX);
    replica_options_init(&node.options);
    node.options.consensus.signer = test_signer(&node.options.key);
    struct replica_options *o = &node.options;
    o->engine = ops;
    o->name = NODE_CLUSTER;
    o->key = node_key_of(NODE_SELF);
    o->consensus.self = NODE_SELF;
    o->consensus.seed = 1;
    int err = membership_init(&o->consensus.members, ids, nodes);
    ASSERT(err == OK);
    o->gossip_us = 1000000000;
    o->flush_us = 1000000000;
    o->trim_keep = 10;
    o->state.cache_bytes_max = 0;
    node.disk = sim_disk_new(&(struct sim_disk_options){.seed = 1});
}

static int open_state(bool create, struct state **ret_machine)
{
    const struct store_options options = {.create = create, .device = node.disk};
    struct error error = {0};
    struct store_iter *it = NULL;
    int err = store_open(&sim_store_ops, "state", &options, &node.state, &error);
    ASSERT(err == OK);
    err = store_iter_new(node.state, &it);
    ASSERT(err == OK);
    *ret_machine = state_new(&node.options.state);
    for (store_iter_seek(it, (struct bytes){0}); err == OK && store_iter_valid(it);
         store_iter_next(it)) {
        err = state_restore_row(*ret_machine, store_iter_key(it), store_iter_value(it));
    }
    store_iter_free(it);
    return err == OK ? state_restore_done(*ret_machine) : err;
}

static int open_log(bool create, uint64_t from, struct logstore_recovery *ret)
{
    const struct identity identity = {.node = node.options.consensus.self,
                                      .engine = engine_number(node.options.engine),
                                      .name = NODE_CLUSTER};
    const struct logstore_options options = {.create = create ? &identity : NULL,
                                             .device = node.disk};
    struct error error = {0};
    int err = logstore_open(&sim_store_ops, "log", &options, &node.log, &error);
    ASSERT(err == OK);
    if (create && !node.new_cluster) {
        const struct configuration table = node_table(true);
        err = logstore_configure(node.log, &table);
        ASSERT(err == OK);
    }
    err = logstore_recover(node.log, u64_max(from, 1), ret, &error);
    return err;
}

static int open_all(bool create)
{
    struct state *machine;
    struct logstore_recovery recovery = {0};
    int err = open_state(create, &machine);
    ASSERT(err == OK);
    err = open_log(create, node.recover_from != 0 ? node.recover_from : state_applied(machine),
                   &recovery);
    ASSERT(err == OK);
    node.options.incarnation = NODE_INCARNATION + (create ? 0 : node.options.incarnation);
    err = replica_new(&node.options, &recovery, machine, &node.replica);
    logstore_recovery_release(&recovery);
    if (err != OK) {
        state_free(machine);
    }
    return err;
}

/* A word from each peer, without which nothing is sent to it: that it has the same state. */
static void peers_speak(void)
{
    const struct replica_status status = node_status();
    for (uint32_t i = 0; !node.peers_silent && i < status.peers_count; i++) {
        int err = node_hear_in((struct envelope){0}, &(struct message){.type = MSG_REPLICA_GOSSIP,
                                                                       .from = status.peers[i].id,
                                                                       .hash_index = status.applied,
                                                                       .hash = status.hash});
        ASSERT(err == OK);
    }
}

void node_start(void)
{
    int err = open_all(true);
    ASSERT(err == OK);
    node_turn();
    peers_speak();
}

void node_start_leading(void)
{
    node_start();
    node_lead(NODE_SELF);
    node_turn();
}

void node_damage(uint8_t stores)
{
    for (enum disk_damage store = DAMAGE_LOG; store <= DAMAGE_STATE; store++) {
        const enum disk_found what = (stores & store) != 0 ? FOUND_BAD_BYTES : FOUND_CLEAN_PASS;
        const struct disk_finding finding = {store, what, .scrub_us = node.now_us};
        const bool counts = replica_disk_found(node.replica, finding);
        ASSERT(counts);
    }
}

bool node_heals(void)
{
    return replica_disk_order(node.replica) == DISK_HEAL;
}

static void close_all(void)
{
    struct list_node *write;
    while (!list_empty(&node.jobs)) {
        snapshot_job_free(list_entry(list_pop_front(&node.jobs), struct snapshot_job, node));
    }
    while ((write = list_pop_front(&node.writes)) != NULL) {
        log_write_free(list_entry(write, struct log_write, node));
    }
    message_list_free(&node.sent);
    message_list_free(&node.seen);
    for (uint32_t i = 0; i < node.replies_count; i++) {
        state_result_free(node.replies[i].result);
    }
    node.replies_count = 0;
    node.fetches_count = 0;
    node.loads_count = 0;
    if (node.flush != NULL) {
        replica_state_flushed(node.replica, node.flush, ERR_IO);
        node.flush = NULL;
    }
    replica_free(node.replica);
    node.replica = NULL;
    sim_disk_crash(node.disk);
    logstore_close(node.log);
    store_close(node.state);
}

int node_restart(void)
{
    close_all();
    int err = open_all(false);
    if (err == OK) {
        node_turn();
        peers_speak();
    }
    return err;
}

void node_end(void)
{
    if (node.disk != NULL) {
        close_all();
        sim_disk_free(node.disk);
        arena_release(&node.arena);
        node.disk = NULL;
    }
}

int node_setup(void **state)
{
    (void) state;
    node_make(&scripted_leader_ops, 3);
    return 0;
}

int node_teardown(void **state)
{
    (void) state;
    node_end();
    return 0;
}

void node_lead(uint32_t leader)
{
    node.engine.leader = leader;
    node.engine.epoch++;
}

/* Turns. */

static void collect(struct replica_output *out)
{
    list_splice_back(&node.writes, &out->writes);
    list_splice_back(&node.jobs, &out->snapshot_jobs);
    list_splice_back(&node.sent, &out->messages);
    for (uint32_t i = 0; i < out->replies_count; i++) {
        if (node.on_reply != NULL) {
            node.on_reply(&out->replies[i]);
            continue;
        }
        ASSERT(node.replies_count < NODE_MAX);
        ASSERT((out->replies[i].err == OK) == (out->replies[i].result != NULL) ||
               out->replies[i].configuration.engine != 0 || out->replies[i].renewed.revision != 0);
        node.replies[node.replies_count++] = out->replies[i];
    }
    for (uint32_t i = 0; i < out->loads_count; i++) {
        ASSERT(node.loads_count < NODE_MAX);
        node.loads[node.loads_count++] = out->loads[i];
    }
    for (uint32_t i = 0; i < out->fetches_count; i++) {
        const struct replica_fetch *f = &out->fetches[i];
        ASSERT(node.fetches_count < NODE_MAX);
        node.fetches[node.fetches_count++] = *f;
    }
    if (out->flush != NULL) {
        ASSERT(node.flush == NULL);
        node.flush = out->flush;
    }
    node.trim = out->trim.index != 0 ? out->trim : node.trim;
    node.sweeps += out->sweep;
    if (out->configuration != NULL) {
        node.configuration = *out->configuration;
    }
    node.greeted = node.greeted || out->greet;
    ASSERT(out->probe <= NODES_MAX && out->redial <= NODES_MAX);
    node.probes[out->probe]++;
    node.redials[out->redial]++;
}

void node_turn(void)
{
    struct replica_output out;
    replica_tick(node.replica, node.now_us);
    node.take_err = replica_take(node.replica, &out);
    if (node.take_err == OK) {
        collect(&out);
    }
}

void node_pass(uint64_t us)
{
    node.now_us += us;
    node_turn();
}

void node_settle(void)
{
    do {
        node_turn();
        while (node_store_write() != 0) {
        }
        while (node.fetches_count > 0) {
            node_fetch_done();
        }
        if (node.flush != NULL) {
            node_flush_done();
        }
    } while (!list_empty(&node.writes) || node.flush != NULL || node.fetches_count > 0);
}

/* Calls. */

int node_write(struct replica_write_args args, const void *message)
{
    args.deadline_us = args.deadline_us == 0 ? UINT64_MAX : args.deadline_us;
    args.tag = api_tag(message);
    args.request = api_bytes(message, &node.arena);
    return replica_write(node.replica, &args);
}

int node_put_until(uint64_t call, const char *key, uint64_t deadline_us)
{
    return node_write((struct replica_write_args){.call = call, .deadline_us = deadline_us},
                      API_PUT(key, "v"));
}

int node_put(uint64_t call, const char *key, const char *value)
{
    return node_write((struct replica_write_args){.call = call}, API_PUT(key, value));
}

int node_get(uint64_t call, const char *key, bool serializable)
{
    const Api__RangeRequest *message = API_RANGE(key, .serializable = serializable);
    return replica_read(node.replica,
                        &(struct replica_read_args){.call = call,
                                                    .deadline_us = node.now_us + 60000000,
                                                    .tag = api_tag(message),
                                                    .serializable = serializable,
                                                    .request = api_bytes(message, &node.arena)});
}

const char *node_answer(uint64_t call)
{
    for (uint32_t i = 0; i < node.replies_count; i++) {
        const struct replica_reply *reply = &node.replies[i];
        if (reply->call == call && reply->err != OK) {
            return err_name(reply->err);
        }
        if (reply->call == call) {
            char *text = (char *) (uintptr_t) api_text(reply->result->response, &node.arena);
            text[strlen(text) - 1] = '\0';
            return text;
        }
    }
    return NULL;
}

/* The engine. */

void node_choose(struct value *value)
{
    struct engine *e = &node.engine.engine;
    const struct entry entry = {log_last(e->log) + 1, node.engine.epoch, value};
    int err = log_append(e->log, &entry);
    ASSERT(err == OK);
    engine_write_entry(e, &entry);
    log_commit_to(e->log, entry.index);
    engine_write_hard(e, &(struct hard_state){.epoch = 1, .commit = entry.index});
    node_turn();
}

void node_choose_next(void)
{
    ASSERT(node.engine.chosen < node.engine.proposed_count);
    node_choose(node.engine.proposed[node.engine.chosen++]);
}

void node_choose_noops(uint32_t count)
{
    struct value *noop = value_new_noop();
    for (uint32_t i = 0; i < count; i++) {
        node_choose(noop);
    }
    value_unref(noop);
}

void node_put_now(uint64_t call, const char *key, const char *value)
{
    int err = node_put(call, key, value);
    ASSERT(err == OK);
    node_turn();
    node_choose_next();
}

void node_engine_send(uint32_t to, uint64_t ctx, bool now, bool write)
{
    struct engine *e = &node.engine.engine;
    struct message *m = message_new(MSG_RAFT_ALIVE, to);
    m->ctx = ctx;
    if (write) {
        struct value *noop = value_new_noop();
        const struct entry entry = {log_last(e->log) + 1, node.engine.epoch, noop};
        int err = log_append(e->log, &entry);
        ASSERT(err == OK);
        engine_write_entry(e, &entry);
        value_unref(noop);
    }
    if (now) {
        engine_send_now(e, m);
    } else {
        engine_send_after_write(e, m);
    }
    node_turn();
}

void node_read_done(struct read_state state)
{
    engine_read_done(&node.engine.engine, state);
    node_turn();
}

/* Disk. */

uint64_t node_store_write(void)
{
    struct list_node *first = list_pop_front(&node.writes);
    if (first == NULL) {
        return 0;
    }
    struct log_write *w = list_entry(first, struct log_write, node);
    const struct log_write *one = w;
    int err = logstore_write(node.log, &one, 1);
    ASSERT(err == OK);
    uint64_t id = w->id;
    replica_log_stored(node.replica, id);
    log_write_free(w);
    node_turn();
    return id;
}

void node_flush_done(void)
{
    struct store_batch *batch = store_batch_new();
    struct state_flush *flush = node.flush;
    ASSERT(flush != NULL);
    state_flush_fill(flush, batch);
    int err = store_write(node.state, batch, true);
    ASSERT(err == OK);
    store_batch_free(batch);
    node.flush = NULL;
    replica_state_flushed(node.replica, flush, OK);
    node_turn();
}

void node_fetch_done(void)
{
    ASSERT(node.fetches_count > 0);
    struct replica_fetch f = node.fetches[0];
    struct blob **rows = xcalloc(f.count, sizeof *rows);
    node.fetches_count--;
    memmove(node.fetches, node.fetches + 1, node.fetches_count * sizeof node.fetches[0]);
    if (node.fetches_fail) {
        (void) replica_fetch_failed(node.replica, f.id);
        free(rows);
        node_turn();
        return;
    }
    int err = node_fetch_rows(node.state, &f, rows);
    ASSERT(err == OK);
    err = replica_rows_fetched(node.replica, f.id, rows, f.count);
    ASSERT(err == OK);
    for (uint32_t i = 0; i < f.count; i++) {
        blob_unref(rows[i]);
    }
    free(rows);
    node_turn();
}

void node_trim_done(void)
{
    struct log_pos pos = node.trim;
    ASSERT(pos.index != 0);
    int err = logstore_trim(node.log, pos);
    ASSERT(err == OK);
    node.trim = (struct log_pos){0};
    replica_log_trimmed(node.replica, pos);
    node_turn();
}

void node_configured(void)
{
    ASSERT(node.configuration.members.count > 0);
    int err = logstore_configure(node.log, &node.configuration);
    ASSERT(err == OK);
    node.configuration = (struct configuration){0};
    replica_configured(node.replica);
    node_turn();
}

int node_load_done(void)
{
    struct entry_list entries = {0};
    ASSERT(node.loads_count > 0);
    struct load load = node.loads[0];
    node.loads_count--;
    memmove(node.loads, node.loads + 1, node.loads_count * sizeof node.loads[0]);
    int err = logstore_read(node.log, load.first, load.last, load.bytes_max, &entries);
    err = replica_log_loaded(node.replica, load.id, err, &entries);
    ASSERT(entries.count == 0); /* emptied */
    if (err == OK) {
        node_turn();
    }
    return err;
}

/* Messages. */

int node_hear_in(struct envelope envelope, const struct message *m)
{
    struct message *copy = message_copy(m);
    copy->to = copy->to == 0 ? node.options.consensus.self : copy->to;
    copy->engine = copy->engine == 0 ? engine_number(node.options.engine) : copy->engine;
    if (node_key_none(&envelope.from_key)) {
        envelope.from_key = node_key_of(m->from);
    }
    int err = replica_receive(node.replica, copy, &envelope);
    message_free(copy);
    return err;
}

const struct message *node_sent(enum message_type type)
{
    LIST_FOR_EACH(&node.sent, at) {
        struct message *m = list_entry(at, struct message, node);
        if (m->type == type) {
            list_remove(at);
            list_push_back(&node.seen, at);
            return m;
        }
    }
    return NULL;
}

void node_forget_sent(void)
{
    message_list_free(&node.sent);
}

struct peer_hello node_hello(uint32_t from)
{
    struct peer_hello hello;
    replica_hello(node.replica, 0, &hello);
    hello.from = from;
    hello.incarnation = 1;
    hello.start = from;
    return hello;
}

struct peer_hello node_hello_of_heir(uint32_t founder, struct node_key signed_with)
{
    const struct change change = {.kind = CHANGE_JOIN,
                                  .rules = RULES_FORCE,
                                  .member = founder,
                                  .key = node_key_of(4)};
    const struct signer signer = test_signer(&signed_with);
    struct peer_hello hello = node_hello(4);
    struct configuration next;
    struct change_report report;
    uint8_t bytes[CONFIGURATION_SIZE_MAX];
    int err = change_plan(replica_members(node.replica), &change, 0, &next, &report);
    ASSERT(err == OK);
    next.first_leader = 2;
    struct stop_sign sign = {.index = 9,
                             .signer = 2,
                             .value = value_new_config(
                                 bytes_of(bytes, configuration_encode(&next, bytes)))};
    stop_sign_sign(&sign, &signer);
    hello.known = 1;
    bool added = wire_chain_add(&hello, &sign);
    ASSERT(added);
    value_unref(sign.value);
    return hello;
}

int node_greet(const struct peer_hello *hello, uint32_t dialled)
{
    const struct node_key key = node_key_of(hello->from);
    struct buf why;
    buf_init(&why, sizeof node.why - 1);
    int err = replica_greet(node.replica, &key, hello, dialled, node.reached, &why);
    (void) snprintf(node.why, sizeof node.why, "%.*s", (int) why.size, (const char *) why.data);
    buf_release(&why);
    return err;
}

struct replica_status node_status(void)
{
    struct replica_status status;
    replica_status(node.replica, &status);
    return status;
}

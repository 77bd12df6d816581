/*
 * test_cluster.c - see test_cluster.h.
 *
 * One loop: the earliest of {message delivery, disk completion, link, deadline} happens, then the
 * node concerned is pumped. Ties go by order of creation, so a run is a function of its seed.
 */
#include "lab/small_cluster/test_cluster.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/version.h"
#include "lab/support/entries.h"
#include "lab/small_cluster/test_cluster_internal.h"

static struct test_node *node_of(const struct test_cluster *t, uint32_t node)
{
    ASSERT(node >= 1);
    ASSERT(node <= t->options.nodes);
    return (struct test_node *) &t->nodes[node];
}

/* What the engines cannot tell the trace: that a node has crashed, or gets this message. */
static void trace(const struct test_cluster *t, uint32_t node, const struct message *m)
{
    const struct trace_sink *sink = &t->options.consensus.trace;
    struct trace_event event = {.time_us = t->now_us, .node = node, .kind = TRACE_STOP};
    if (m != NULL) {
        event.kind = TRACE_RECEIVE;
        event.engine = m->engine;
        event.message = m->type;
        event.from = m->from;
        event.to = m->to;
        event.epoch = m->epoch;
        event.index = m->entries_count > 0 ? m->entries[0].index : m->pos.index;
    }
    if (sink->emit != NULL) {
        sink->emit(sink->ctx, &event);
    }
}

/* Life. */

void test_cluster_options_init(struct test_cluster_options *o, const struct engine_ops *engine,
                               uint32_t nodes, uint64_t seed)
{
    struct test_engine e;
    test_engine_init(&e, engine, 1, 1);
    *o = (struct test_cluster_options){
        .engine = engine,
        .nodes = nodes,
        .seed = seed,
        .consensus = e.options,
        .delay_min_us = 3000,
        .delay_max_us = 3000,
        .disk_us = 1000,
        .load_us = 1000,
        .memory_max = e.memory_max,
        .slots_max = e.slots_max,
    };
}

struct test_cluster *test_cluster_new(const struct test_cluster_options *options)
{
    ASSERT(options->nodes >= 1);
    ASSERT(options->nodes <= TEST_NODES_MAX);
    struct test_cluster *t = xcalloc(1, sizeof *t);
    t->options = *options;
    rng_init(&t->rng, options->seed);
    list_init(&t->packets);
    for (uint32_t i = 1; i <= options->nodes; i++) {
        struct test_engine *e = &t->nodes[i].engine;
        test_engine_init(e, options->engine, i, options->nodes);
        e->memory_max = options->memory_max;
        e->slots_max = options->slots_max;
        e->disk_us = options->disk_us;
        e->disk_rate = options->disk_rate;
        e->load_us = options->load_us;
        e->format = options->reserves ? FORMAT_NEWEST : 0;
        e->reserves = options->reserves;
        for (uint32_t k = 0; k <= TEST_NODES_MAX; k++) {
            list_init(&t->nodes[i].out[k]);
        }
    }
    return t;
}

static void packet_free(struct test_packet *p)
{
    message_free(p->message);
    free(p);
}

static void packets_free(struct list *packets)
{
    struct list_node *node;
    while ((node = list_pop_front(packets)) != NULL) {
        packet_free(list_entry(node, struct test_packet, node));
    }
}

void test_cluster_crash(struct test_cluster *t, uint32_t node)
{
    struct test_node *n = node_of(t, node);
    if (n->engine.consensus == NULL) {
        return;
    }
    trace(t, node, NULL);
    test_engine_crash(&n->engine);
    n->life += t->options.last_words ? 0 : 1;
    n->applied = 0;
    for (uint32_t i = 0; i <= TEST_NODES_MAX; i++) {
        packets_free(&n->out[i]);
    }
    n->out_count = 0;
    n->out_free_us = 0;
    n->in_free_us = 0;
    for (uint64_t i = 0; i < t->reads_count; i++) {
        if (t->reads[i].node == node && t->reads[i].err == ERR_AGAIN) {
            t->reads[i].err = ERR_CLOSED;
        }
    }
}

void test_cluster_free(struct test_cluster *t)
{
    for (uint32_t i = 1; i <= t->options.nodes; i++) {
        test_cluster_crash(t, i);
        test_engine_release(&t->nodes[i].engine);
    }
    packets_free(&t->packets);
    free(t->reads);
    free(t->chosen);
    free(t->leaders);
    free(t);
}

void test_cluster_preload(struct test_cluster *t, uint32_t node, const struct hard_state *hard,
                          const uint64_t *epochs, uint32_t count)
{
    struct test_engine *e = &node_of(t, node)->engine;
    e->hard = *hard;
    for (uint32_t i = 0; i < count; i++) {
        struct value *v = value_numbered((i + 1) * 1000 + epochs[i], 8);
        test_engine_put(e, &(struct entry){i + 1, epochs[i], v});
        value_unref(v);
    }
}

/*
 * Links with a rate. Out: a queue for each destination, served in turn, one message at a time, as a
 * network card serves connections that share it fairly. In: one message at a time, in the order in
 * which they left.
 */

uint64_t test_cluster_message_size(const struct message *m)
{
    enum { FRAME = 44, ENTRY = 20 }; /* test_election holds them against proto/wire_peer */
    return FRAME + (uint64_t) m->entries_count * ENTRY + m->bytes;
}

static void link_turn(struct test_cluster *t, struct test_node *n)
{
    while (n->out_count > 0 && n->out_free_us <= t->now_us) {
        do {
            n->out_last = (n->out_last + 1) % (TEST_NODES_MAX + 1);
        } while (list_empty(&n->out[n->out_last]));
        struct test_packet *p =
            list_entry(list_pop_front(&n->out[n->out_last]), struct test_packet, node);
        struct test_node *receiver = &t->nodes[n->out_last];
        uint64_t takes_us = test_cluster_message_size(p->message) * 1000000 / t->options.link_rate;
        n->out_count--;
        n->out_free_us = t->now_us + takes_us;
        /* It begins to arrive when it has begun to leave, and the link is free. */
        receiver->in_free_us = u64_max(t->now_us + p->delay_us, receiver->in_free_us) + takes_us;
        p->at_us = receiver->in_free_us;
        list_push_back(&t->packets, &p->node);
    }
}

/* Messages. */

static void transmit(struct test_cluster *t, struct message *m, uint64_t delay_us)
{
    struct test_node *from = &t->nodes[m->from];
    struct test_node *to = &t->nodes[m->to];
    struct test_packet *p = xcalloc(1, sizeof *p);
    *p = (struct test_packet){.message = m,
                              .sent_us = t->now_us,
                              .delay_us = delay_us,
                              .at_us = t->now_us + delay_us,
                              .from_life = from->life,
                              .to_life = to->life};
    if (from != to && t->hooks.sent != NULL && !t->hooks.sent(t->hooks.ctx, p)) {
        packet_free(p);
    } else if (t->options.link_rate != 0 && from != to && to->engine.consensus != NULL) {
        list_push_back(&from->out[m->to], &p->node);
        from->out_count++;
        link_turn(t, from);
    } else {
        list_push_back(&t->packets, &p->node);
    }
}

static uint64_t delay_of(struct test_cluster *t, const struct message *m)
{
    const struct test_cluster_options *o = &t->options;
    return o->delay != NULL ? o->delay(o->ctx, m, &t->rng)
                            : rng_between(&t->rng, o->delay_min_us, o->delay_max_us);
}

/* Puts a message on its way. */
static void post(struct test_cluster *t, struct message *m)
{
    if (m->to == m->from) {
        transmit(t, m, 0);
        return;
    }
    t->traffic[m->type].sent++;
    t->traffic[m->type].bytes += test_cluster_message_size(m);
    if (t->filter != NULL && !t->filter(t->filter_ctx, m)) {
        message_free(m);
        return;
    }
    if (rng_chance(&t->rng, t->options.duplicate, 100)) {
        transmit(t, message_copy(m), delay_of(t, m));
    }
    if (rng_chance(&t->rng, t->options.loss, 100)) {
        message_free(m);
        return;
    }
    transmit(t, m, delay_of(t, m));
}

static void post_all(struct test_cluster *t, struct test_node *n)
{
    struct list_node *node;
    while ((node = list_pop_front(&n->engine.sent)) != NULL) {
        struct message *m = list_entry(node, struct message, node);
        test_cluster_check_send(t, n, m);
        post(t, m);
    }
}

/* Fetches and acts on all output of a node. */
static void pump(struct test_cluster *t, struct test_node *n)
{
    struct test_engine *e = &n->engine;
    n->turn_us = 0;
    post_all(t, n);
    for (uint32_t rounds = 0; consensus_has_ready(e->consensus); rounds++) {
        struct ready ready;
        ASSERT(rounds < 1000);
        test_engine_take(e, &ready);
        test_cluster_take_reads(t, &ready);
        if (ready.ended != 0 && t->hooks.ended != NULL) {
            t->hooks.ended(t->hooks.ctx, e->options.self, ready.ended);
        }
        post_all(t, n);
        if (ready.commit != n->applied) {
            test_cluster_apply(t, n, ready.commit);
            consensus_applied(e->consensus, n->applied);
        }
    }
    struct consensus_status status;
    consensus_status(e->consensus, &status);
    test_cluster_check_leader(t, &status);
    if (t->hooks.settled != NULL) {
        t->hooks.settled(t->hooks.ctx, &status);
    }
}

/* The node has had an input. Its output follows at once, or at the end of its turn. */
static void after_input(struct test_cluster *t, struct test_node *n)
{
    if (t->options.group_us == 0) {
        pump(t, n);
    } else if (n->turn_us == 0) {
        n->turn_us = t->now_us + rng_between(&t->rng, 1, t->options.group_us);
    }
}

/* Moves time; this node notices, the others with their next event. */
static void advance(struct test_cluster *t, uint64_t at_us, struct test_node *n)
{
    t->now_us = u64_max(t->now_us, at_us);
    n->engine.now_us = t->now_us;
    if (n->engine.consensus != NULL) {
        consensus_tick(n->engine.consensus, t->now_us);
    }
}

bool test_cluster_doomed(const struct test_cluster *t, const struct test_packet *p)
{
    const struct message *m = p->message;
    return p->lost || t->nodes[m->to].engine.consensus == NULL || t->cut[m->from][m->to] ||
           p->to_life != t->nodes[m->to].life || p->from_life != t->nodes[m->from].life;
}

static void deliver(struct test_cluster *t, struct test_packet *p)
{
    struct message *m = p->message;
    struct test_node *n = &t->nodes[m->to];
    bool lost = test_cluster_doomed(t, p);
    bool hooked = t->hooks.arrives != NULL && m->from != m->to;
    list_remove(&p->node);
    advance(t, p->at_us, n);
    if (n->engine.consensus != NULL) {
        after_input(t, n);
    }
    if ((!hooked || t->hooks.arrives(t->hooks.ctx, p, lost)) && !lost) {
        t->traffic[m->type].delivered += m->from != m->to ? 1 : 0;
        trace(t, m->to, m);
        int err = consensus_step(n->engine.consensus, m);
        if (err != OK && err != ERR_INVALID) {
            test_cluster_fail(t, "consensus_step", "step of %s at node %u: %s",
                              message_name(m->type), m->to, err_name(err));
        }
        after_input(t, n);
    }
    packet_free(p);
}

void test_cluster_deliver(struct test_cluster *t, struct test_packet *p)
{
    p->at_us = t->now_us;
    deliver(t, p);
}

void test_cluster_drop(struct test_packet *p)
{
    list_remove(&p->node);
    packet_free(p);
}

/* The loop. */

enum event_kind { EVENT_DISK, EVENT_LINK, EVENT_TICK };

struct event {
    uint64_t at_us;
    struct test_packet *packet; /* NULL: what follows */
    struct test_node *node;
    enum event_kind kind;
};

static struct event next_event(struct test_cluster *t)
{
    struct event next = {.at_us = UINT64_MAX};
    LIST_FOR_EACH(&t->packets, node) {
        struct test_packet *p = list_entry(node, struct test_packet, node);
        if (!p->held && p->at_us < next.at_us) {
            next = (struct event){.at_us = p->at_us, .packet = p};
        }
    }
    for (uint32_t i = 1; i <= t->options.nodes; i++) {
        struct test_node *n = &t->nodes[i];
        if (n->engine.consensus == NULL) {
            continue;
        }
        const uint64_t due_us[] = {
            [EVENT_DISK] = test_engine_disk_due(&n->engine),
            [EVENT_LINK] = n->out_count == 0 ? UINT64_MAX : n->out_free_us,
            [EVENT_TICK] = n->turn_us != 0 ? n->turn_us : consensus_deadline(n->engine.consensus),
        };
        for (uint32_t kind = EVENT_DISK; kind <= EVENT_TICK; kind++) {
            if (due_us[kind] < next.at_us) {
                next = (struct event){due_us[kind], NULL, n, (enum event_kind) kind};
            }
        }
    }
    return next;
}

/* A tick may ask for another at once, as when two timers run out together. That one may not. */
static void tick_again(struct test_cluster *t, struct test_node *n)
{
    if (t->now_us < n->again_until_us) {
        test_cluster_fail(t, "consensus_deadline", "node %u: the deadline does not advance",
                          n->engine.options.self);
        t->now_us++;
    }
    n->again_until_us = t->now_us + 1;
}

static void happen(struct test_cluster *t, const struct event *e)
{
    if (e->packet != NULL) {
        deliver(t, e->packet);
    } else if (e->kind == EVENT_LINK) {
        t->now_us = u64_max(t->now_us, e->at_us);
        link_turn(t, e->node);
    } else if (e->kind == EVENT_DISK) {
        advance(t, e->at_us, e->node);
        test_engine_disk_done(&e->node->engine);
        post_all(t, e->node); /* before a later write can change what these messages speak of */
        after_input(t, e->node);
    } else {
        advance(t, e->at_us, e->node);
        pump(t, e->node);
        if (consensus_deadline(e->node->engine.consensus) <= t->now_us) {
            tick_again(t, e->node);
        }
    }
}

bool test_cluster_step(struct test_cluster *t, uint64_t end_us)
{
    struct event e = next_event(t);
    if (e.at_us > end_us) {
        t->now_us = end_us;
        return false;
    }
    happen(t, &e);
    return true;
}

uint64_t test_cluster_next_us(struct test_cluster *t)
{
    return u64_max(next_event(t).at_us, t->now_us);
}

bool test_cluster_run_until(struct test_cluster *t, uint64_t us,
                            bool (*condition)(struct test_cluster *t, void *ctx), void *ctx)
{
    uint64_t end_us = t->now_us + us;
    while (condition == NULL || !condition(t, ctx)) {
        if (!test_cluster_step(t, end_us)) {
            return false;
        }
    }
    return true;
}

void test_cluster_run(struct test_cluster *t, uint64_t us)
{
    (void) test_cluster_run_until(t, us, NULL, NULL);
}

static bool has_leader(struct test_cluster *t, void *ctx)
{
    (void) ctx;
    return test_cluster_leader(t) != 0;
}

bool test_cluster_run_to_leader(struct test_cluster *t, uint64_t us)
{
    return test_cluster_run_until(t, us, has_leader, NULL);
}

struct goal {
    uint64_t command;
    uint32_t nodes;
};

static bool is_applied(struct test_cluster *t, void *ctx)
{
    const struct goal *goal = ctx;
    return test_cluster_applied_on(t, goal->command) >= goal->nodes;
}

bool test_cluster_run_to_applied(struct test_cluster *t, uint64_t us, uint64_t command,
                                 uint32_t nodes)
{
    return test_cluster_run_until(t, us, is_applied, &(struct goal){command, nodes});
}

void test_cluster_start_node(struct test_cluster *t, uint32_t node)
{
    struct test_node *n = node_of(t, node);
    struct consensus_options *o = &n->engine.options;
    const struct membership members = o->members;
    n->life++;
    *o = t->options.consensus;
    o->members = members;
    o->self = node;
    o->seed = rng_u64(&t->rng);
    if (t->options.tune != NULL) {
        t->options.tune(t->options.ctx, node, o);
    }
    n->engine.now_us = t->now_us;
    test_engine_start(&n->engine);
    pump(t, n);
}

void test_cluster_start(struct test_cluster *t)
{
    for (uint32_t i = 1; i <= t->options.nodes; i++) {
        if (t->nodes[i].engine.consensus == NULL) {
            test_cluster_start_node(t, i);
        }
    }
}

void test_cluster_restart(struct test_cluster *t, uint32_t node)
{
    test_cluster_crash(t, node);
    test_cluster_start_node(t, node);
}

/* Looking. */

struct consensus_status test_cluster_status(const struct test_cluster *t, uint32_t node)
{
    struct consensus_status status = {0};
    if (node_of(t, node)->engine.consensus != NULL) {
        consensus_status(node_of(t, node)->engine.consensus, &status);
    }
    return status;
}

uint32_t test_cluster_leader(const struct test_cluster *t)
{
    uint32_t leader = 0;
    uint64_t epoch = 0;
    for (uint32_t i = 1; i <= t->options.nodes; i++) {
        struct consensus_status status = test_cluster_status(t, i);
        if (status.role == ROLE_PROPOSER &&
            (leader == 0 || epoch_first(status.configuration) > epoch)) {
            leader = i;
            epoch = epoch_first(status.configuration);
        } else if (status.role == ROLE_LEADER && status.epoch >= epoch) {
            leader = i;
            epoch = status.epoch;
        }
    }
    return leader;
}

uint32_t test_cluster_applied_times(const struct test_cluster *t, uint32_t node, uint64_t command)
{
    uint32_t times = 0;
    for (uint64_t i = 1; i <= node_of(t, node)->applied; i++) {
        times += t->chosen[i].command == command ? 1 : 0;
    }
    return times;
}

uint32_t test_cluster_applied_on(const struct test_cluster *t, uint64_t command)
{
    uint32_t on = 0;
    for (uint32_t i = 1; i <= t->options.nodes; i++) {
        on += test_cluster_applied_times(t, i, command) > 0 ? 1 : 0;
    }
    return on;
}

struct test_written test_cluster_written(const struct test_cluster *t)
{
    struct test_written all = {0};
    for (uint32_t i = 1; i <= t->options.nodes; i++) {
        const struct test_written *one = &t->nodes[i].engine.written;
        all.writes += one->writes;
        all.entries += one->entries;
        all.rewritten += one->rewritten;
    }
    return all;
}

/* Inputs. */

/* The node, with its clock set; NULL: it is down. */
static struct test_node *awake(struct test_cluster *t, uint32_t node)
{
    struct test_node *n = node_of(t, node);
    advance(t, t->now_us, n);
    return n->engine.consensus == NULL ? NULL : n;
}

void test_cluster_wake(struct test_cluster *t, uint32_t node)
{
    struct test_node *n = awake(t, node);
    ASSERT(n != NULL);
    after_input(t, n);
}

int test_cluster_propose(struct test_cluster *t, uint32_t node, uint64_t command)
{
    struct test_node *n = awake(t, node);
    if (n == NULL) {
        return ERR_CLOSED;
    }
    struct value *v = value_numbered(command, 8);
    int err = consensus_propose(n->engine.consensus, v);
    value_unref(v);
    after_input(t, n);
    return err;
}

int test_cluster_submit(struct test_cluster *t, uint64_t us, uint64_t command)
{
    uint64_t end_us = t->now_us + us;
    for (;;) {
        uint32_t leader = test_cluster_leader(t);
        int err = leader == 0 ? ERR_NO_LEADER : test_cluster_propose(t, leader, command);
        uint32_t proxy = err == ERR_NOT_LEADER ? test_cluster_status(t, leader).proposer : 0;
        if (proxy != 0) {
            err = test_cluster_propose(t, proxy, command);
        }
        if (err == OK || t->now_us >= end_us) {
            return err;
        }
        test_cluster_run(t, 1000);
    }
}

int test_cluster_read(struct test_cluster *t, uint32_t node, uint64_t *ret_ctx)
{
    struct test_node *n = awake(t, node);
    if (n == NULL) {
        return ERR_CLOSED;
    }
    t->reads = xrealloc(t->reads, (t->reads_count + 1) * sizeof *t->reads);
    t->reads[t->reads_count++] = (struct test_read){node, test_cluster_floor(t), ERR_AGAIN, 0};
    int err = consensus_read(n->engine.consensus, t->reads_count);
    if (err == OK) {
        *ret_ctx = t->reads_count;
    } else {
        t->reads[t->reads_count - 1].err = err;
    }
    after_input(t, n);
    return err;
}

int test_cluster_read_result(const struct test_cluster *t, uint64_t ctx, uint64_t *ret_index)
{
    ASSERT(ctx >= 1);
    ASSERT(ctx <= t->reads_count);
    *ret_index = t->reads[ctx - 1].index;
    return t->reads[ctx - 1].err;
}

int test_cluster_change(struct test_cluster *t, uint32_t node, const struct change *change)
{
    struct test_node *n = awake(t, node);
    if (n == NULL) {
        return ERR_CLOSED;
    }
    struct consensus_status status;
    struct configuration now;
    struct configuration next;
    struct change_report report;
    consensus_status(n->engine.consensus, &status);
    (void) consensus_configuration(n->engine.consensus, status.configuration, &now);
    now.number = change->from;
    int err = change_plan(&now, change, UINT64_MAX, &next, &report);
    if (err == OK) {
        err = consensus_propose_change(n->engine.consensus, &next);
    }
    after_input(t, n);
    return err;
}

int test_cluster_transfer(struct test_cluster *t, uint32_t node, uint32_t to)
{
    struct test_node *n = awake(t, node);
    if (n == NULL) {
        return ERR_CLOSED;
    }
    int err = consensus_transfer(n->engine.consensus, to);
    after_input(t, n);
    return err;
}

void test_cluster_inject(struct test_cluster *t, struct message *m_take)
{
    m_take->engine = engine_number(t->options.engine);
    ASSERT(node_of(t, m_take->from)->engine.consensus == NULL); /* who runs speaks for itself */
    post(t, m_take);
}

void test_cluster_send(struct test_cluster *t, uint32_t from, struct message *m_take)
{
    consensus_stamp(node_of(t, from)->engine.consensus, m_take);
    post(t, m_take);
}

/* Faults. */

void test_cluster_cut(struct test_cluster *t, uint32_t a, uint32_t b)
{
    t->cut[a][b] = true;
    t->cut[b][a] = true;
}

void test_cluster_isolate(struct test_cluster *t, uint32_t node)
{
    for (uint32_t i = 1; i <= t->options.nodes; i++) {
        if (i != node) {
            test_cluster_cut(t, node, i);
        }
    }
}

void test_cluster_heal(struct test_cluster *t)
{
    memset(t->cut, 0, sizeof t->cut);
}

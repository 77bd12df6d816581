/*
 * cost_run.c - what one write costs. See cost_run.h.
 */
#include "lab/compare/cost_run.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/map.h"
#include "base/mem.h"
#include "lab/compare/compare.h"
#include "lab/play/play_tally.h"
#include "lab/sim/sim.h"
#include "net/peer/frame.h"
#include "proto/wire_peer.h"

enum {
    BEGIN_US = 4000000,
    WRITES = 60,
    EACH_US = 400000, /* far more than a call and what follows from it take */
    ELECTION_US = 1000000,
    REQUESTS_MAX = 4096,
    LOAD_US = 5000000, /* of a run on processes */
};

static bool make_scenario(const void *input, const struct outcome *o, struct scenario *s)
{
    const struct cost *c = input;
    scenario_init(s, c->engine, o->seed);
    memset(s->mix, 0, sizeof s->mix);
    s->mix[c->gets ? SCENARIO_OP_GET : SCENARIO_OP_PUT] = 1;
    s->nodes = c->nodes;
    s->options[OPTION_RESERVE_PROMISES] = !c->writes_promises;
    if (c->load_clients > 0) {
        s->length_us = LOAD_US;
        s->clients = c->load_clients;
        s->keys = 8;
        s->think = (struct scenario_span){0, 0};
        s->value = (struct scenario_span){c->load_bytes, c->load_bytes};
        return true;
    }
    (void) snprintf(s->about, sizeof s->about, "one client, one write at a time, %u nodes",
                    (unsigned) c->nodes);
    s->length_us = BEGIN_US + (uint64_t) WRITES * EACH_US;
    s->options[OPTION_ELECTION] = ELECTION_US;
    s->options[OPTION_HEARTBEAT] = ELECTION_US / 4;
    s->options[OPTION_RESEND] = ELECTION_US / 2;
    s->options[OPTION_BACKOFF_MAX] = ELECTION_US;
    s->options[OPTION_GOSSIP] = ELECTION_US;
    s->clients = 1;
    s->keys = 1;
    s->think = (struct scenario_span){EACH_US, EACH_US};
    s->timeout_us = ELECTION_US;
    s->retry_percent = 0;
    s->delay = (struct scenario_span){COST_HOP_US, COST_HOP_US};
    s->link_rate = SCENARIO_TERA; /* every message takes exactly one hop */
    s->log_disk = (struct scenario_span){COST_SYNC_US, COST_SYNC_US};
    s->state_disk = (struct scenario_span){COST_SYNC_US, COST_SYNC_US};
    return true;
}

struct meter {
    const struct cost *cost;
    uint32_t leader; /* of the newest epoch */
    uint64_t epoch;
    uint64_t request_us; /* of the write under way */
    bool counts;         /* what happens now is of a write that was asked as the cost says */
    bool answered;
    double now[COST_MEASURES]; /* since the last request */
    struct map requests;       /* to a quorum, seen since then */
    struct buf head;
    uint32_t writes;
    double *sums;
};

/* What was counted since the last request belongs to it, if it was answered. */
static void close_write(struct meter *m)
{
    if (m->counts && m->answered) {
        double latency = m->now[COST_LATENCY];
        double hops = floor(latency / COST_HOP_US);
        double rest = latency - hops * COST_HOP_US;
        m->now[COST_TRIPS] = hops / 2;
        m->now[COST_SYNCS] = floor(rest / COST_SYNC_US);
        bool differs =
            hops != 2 * m->now[COST_REQUESTS] || rest != m->now[COST_SYNCS] * COST_SYNC_US;
        m->now[COST_DIFFERS] = differs ? 1 : 0;
        m->writes++;
        for (uint32_t i = 0; i < COST_RATE; i++) {
            m->sums[i] += m->now[i];
        }
    }
    memset(m->now, 0, sizeof m->now);
    m->counts = false;
    m->answered = false;
    map_release(&m->requests);
    map_init(&m->requests, REQUESTS_MAX);
}

static void on_request(struct meter *m, const struct trace_event *e)
{
    bool leads = engine_has_leader(m->cost->engine);
    close_write(m);
    m->counts = e->time_us >= BEGIN_US && (!leads || m->leader != 0) &&
                m->cost->leader == (leads && e->node == m->leader);
    m->request_us = e->time_us;
}

static bool asks_a_quorum(const struct trace_event *e)
{
    bool entries = e->last != 0;
    return e->message == MSG_PAXOS_PREPARE || (e->message == MSG_PAXOS_ACCEPT && entries) ||
           (e->message == MSG_RAFT_APPEND && entries);
}

static void on_send(struct meter *m, const struct trace_event *e)
{
    if (asks_a_quorum(e)) {
        uint64_t key = hash64_mix((uint64_t) e->from << 8 | e->message, e->epoch);
        key = hash64_mix(hash64_mix(key, e->index), e->last);
        if (map_get(&m->requests, key) == NULL && map_put(&m->requests, key, m) == OK) {
            m->now[COST_REQUESTS]++;
        }
    }
}

static void on_event(void *ctx, const struct trace_event *e)
{
    struct meter *m = ctx;
    switch (e->kind) {
    case TRACE_BECAME_LEADER:
        if (e->epoch >= m->epoch) {
            m->epoch = e->epoch;
            m->leader = e->node;
        }
        m->counts = false; /* no calm now */
        break;
    case TRACE_REQUEST:
        on_request(m, e);
        break;
    case TRACE_REPLY:
        m->answered = strcmp(e->note, err_name(OK)) == 0;
        m->now[COST_LATENCY] = (double) (e->time_us - m->request_us);
        break;
    case TRACE_SEND:
        on_send(m, e);
        break;
    case TRACE_DURABLE:
        m->now[COST_WRITTEN]++;
        break;
    default:
        break;
    }
}

static void on_message(void *ctx, const struct message *message, uint64_t send_us,
                       uint64_t arrive_us)
{
    static const struct envelope envelope = {.from_incarnation = 1, .to_incarnation = 1};
    struct meter *m = ctx;
    (void) send_us;
    (void) arrive_us;
    if (play_is_beat(message->type)) {
        return;
    }
    buf_clear(&m->head);
    int err = wire_peer_encode(message, &envelope, &m->head);
    ASSERT(err == OK);
    m->now[COST_MESSAGES]++;
    m->now[COST_BYTES] += (double) (FRAME_HEADER_SIZE + m->head.size + message->bytes);
}

static void run_load(const struct cost *c, const struct scenario *s, struct outcome *o)
{
    struct measured *m = xcalloc(1, sizeof *m);
    compare_trial_real(s, &(struct compare_options){.run.evidence = c->evidence}, "load", m);
    if (m->evidence[0] != '\0') {
        (void) fprintf(stderr, "evidence: %s\n", m->evidence);
    }
    if (outcome_is_red(m->outcome) || !outcome_is_measured(m->outcome)) {
        (void) snprintf(o->failure, sizeof o->failure, "%s %.120s", m->property, m->text);
    }
    o->values[COST_RATE] = m->values[MEASURE_THROUGHPUT];
    o->values[COST_KB] = m->values[MEASURE_THROUGHPUT] * c->load_bytes / 1000;
    o->values[COST_P99] = m->values[MEASURE_LATENCY_P99];
    free(m);
}

static void run_calm(const struct cost *c, const struct scenario *s, struct outcome *o)
{
    struct run_result sim;
    struct meter m = {.cost = c, .sums = o->values};
    struct run_hooks hooks = {.trace = {on_event, &m},
                              .message = on_message,
                              .message_ctx = &m,
                              .stop_us = s->length_us - 1};
    map_init(&m.requests, REQUESTS_MAX);
    buf_init(&m.head, SIZE_MAX / 4);
    for (uint32_t i = 0; i < COST_RATE; i++) {
        o->values[i] = 0;
    }
    sim_execute(s, &hooks, &sim);
    close_write(&m);
    for (uint32_t i = 0; i < COST_RATE; i++) {
        o->values[i] /= m.writes; /* NAN: there was none */
    }
    if (c->gets) { /* A leader confirms a get with heartbeats, which the count leaves out. */
        o->values[COST_MESSAGES] = NAN;
    }
    if (sim.red) {
        (void) snprintf(o->failure, sizeof o->failure, "%s: %.120s", sim.property, sim.text);
    }
    map_release(&m.requests);
    buf_release(&m.head);
}

static void run(const void *input, struct outcome *o)
{
    const struct cost *c = input;
    struct scenario s;
    (void) make_scenario(c, o, &s);
    if (c->load_clients > 0) {
        run_load(c, &s, o);
    } else {
        run_calm(c, &s, o);
    }
    scenario_release(&s);
}

static const struct measure_of measures[] = {
    [COST_TRIPS] = {"round trips", UNIT_COUNT},
    [COST_REQUESTS] = {"requests to a quorum", UNIT_COUNT},
    [COST_SYNCS] = {"durable writes in turn", UNIT_COUNT},
    [COST_WRITTEN] = {"durable writes in all", UNIT_COUNT},
    [COST_MESSAGES] = {"messages", UNIT_COUNT},
    [COST_BYTES] = {"bytes", UNIT_COUNT},
    [COST_LATENCY] = {"latency", UNIT_TIME},
    [COST_DIFFERS] = {"round trips by latency and by count differ", UNIT_SHARE},
    [COST_RATE] = {"writes a second", UNIT_COUNT},
    [COST_KB] = {"KB/s", UNIT_COUNT},
    [COST_P99] = {"latency p99", UNIT_TIME},
};

const struct experiment_kind cost_kind = {
    .measures = measures,
    .measures_count = ARRAY_SIZE(measures),
    .values = COST_MEASURES,
    .input_size = sizeof(struct cost),
    .real = true,
    .run = run,
    .scenario = make_scenario,
};

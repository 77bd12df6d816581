/*
 * play.c - the cluster of a live session: its loop, its events and its counts.
 */
#include "lab/play/play.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lab/play/play_internal.h"
#include "lab/support/own_engine.h"

enum { LINK_MAX = 64, LINK_HELD_IDLE_MAX = 2 };

struct play *play_new(void)
{
    struct play *p = xcalloc(1, sizeof *p);
    struct test_cluster_options *o = &p->options;
    test_cluster_options_init(o, engine_by_id(ENGINE_RAFT), 3, 1);
    o->last_words = true;
    o->delay_min_us = 10000;
    o->disk_us = 4000;
    o->consensus.election_us = 300000;
    o->consensus.heartbeat_us = 50000;
    o->consensus.resend_us = 100000;
    o->consensus.backoff_min_us = 40000;
    p->patience_us = 2000000;
    p->until_max_us = 5000000;
    p->timers = true;
    p->events_max = 200;
    return p;
}

void play_free(struct play *p)
{
    if (p->cluster != NULL) {
        test_cluster_free(p->cluster);
    }
    free(p->calls);
    free(p->first);
    free(p->events);
    free(p);
}

bool play_runs(const struct play *p, uint32_t node)
{
    return p->cluster->nodes[node].engine.consensus != NULL;
}

void play_halt(struct play *p, const char *text)
{
    (void) snprintf(p->halted, sizeof p->halted, "%s", text);
    for (uint32_t node = 1; node <= p->options.nodes; node++) {
        if (play_runs(p, node)) {
            play_abandon(p->cluster->nodes[node].engine.consensus);
        }
    }
}

/* Events. */

/* NULL: the session keeps no events. */
static struct play_event *record(struct play *p, const struct trace_event *event)
{
    p->eventful = p->eventful || event->kind != TRACE_MARK;
    if (p->events_max == 0) {
        return NULL;
    }
    struct play_event *e = &p->events[p->events_count++ % p->events_max];
    *e = (struct play_event){.trace = *event, .violated = p->cluster->failure[0] != '\0'};
    e->leads = event->kind == TRACE_BECAME_LEADER || p->nodes[event->node].leads;
    p->nodes[event->node].leads =
        e->leads && event->kind != TRACE_STEP_DOWN && event->kind != TRACE_END;
    return e;
}

/* A promise that a node gives itself crosses no link, so its sentence says what it reports. */
static void add_own_report(const struct play *p, const struct trace_event *promise, char *text)
{
    const struct log *log = p->cluster->nodes[promise->node].engine.log;
    bool all_slots = own_engine_kin(promise->engine) == ENGINE_MULTIPAXOS;
    for (uint64_t i = promise->index; i <= (all_slots ? log_last(log) : promise->index); i++) {
        const struct slot *s = log_slot(log, i);
        char label[PLAY_LABEL_SIZE];
        char ballot[PLAY_EPOCH_SIZE];
        char report[PLAY_TEXT_SIZE];
        if (s == NULL || s->state == SLOT_EMPTY) {
            continue;
        }
        play_label(p, s->value, label);
        play_epoch_text(promise->engine, s->epoch, ballot);
        (void) snprintf(report, sizeof report,
                        " Its slot %" PRIu64 " has %s, accepted in ballot %s.", i, label, ballot);
        if (strlen(text) + strlen(report) < PLAY_TEXT_SIZE) {
            memcpy(text + strlen(text), report, strlen(report) + 1);
        }
    }
}

static void on_trace(void *play, const struct trace_event *event)
{
    struct play *p = play;
    play_cost_trace(p, event);
    if (event->kind == TRACE_RECEIVE || event->kind == TRACE_STOP ||
        event->kind == TRACE_READ_ASKED) {
        return; /* the session tells these itself */
    }
    struct play_event *e = record(p, event);
    if (event->kind == TRACE_BEGIN && event->configuration < ARRAY_SIZE(p->engines)) {
        p->engines[event->configuration] = event->engine;
        p->configuration = (uint32_t) u64_max(p->configuration, event->configuration);
    }
    if (e != NULL) {
        char label[PLAY_LABEL_SIZE];
        play_label_crc(p, (uint32_t) event->hash, label);
        play_event_text(event, label, e->text);
        if (event->kind == TRACE_PROMISE && event->to == event->node) {
            add_own_report(p, event, e->text);
        }
    }
}

void play_say(struct play *p, struct trace_event event, uint32_t id, const char *format, ...)
{
    uint8_t engine = event.engine != 0 ? event.engine : p->nodes[event.node].status.engine;
    event.time_us = p->cluster->now_us;
    event.engine = engine != 0 ? engine : p->engines[p->configuration];
    struct play_event *e = record(p, &event);
    if (e != NULL) {
        va_list args;
        va_start(args, format);
        (void) vsnprintf(e->text, sizeof e->text, format, args); /* a longer text is cut */
        va_end(args);
        e->id = id;
    }
}

void play_say_packet(struct play *p, const struct test_packet *packet, enum trace_kind kind,
                     const char *why)
{
    const struct message *m = packet->message;
    const struct trace_event event = {.kind = (uint8_t) kind,
                                      .node = kind == TRACE_SEND ? m->from : m->to,
                                      .engine = m->engine,
                                      .message = m->type,
                                      .from = m->from,
                                      .to = m->to,
                                      .epoch = m->epoch,
                                      .index = m->pos.index,
                                      .last = m->last,
                                      .note = why};
    char words[PLAY_TEXT_SIZE] = "";
    char text[PLAY_TEXT_SIZE] = "";
    if (p->events_max > 0) {
        play_message_text(m, play_labels_of(p), words);
        play_travel_text(&event, words, text);
    }
    play_say(p, event, packet->id, "%s", text);
    if (p->events_max > 0 && kind == TRACE_SEND && m->type == MSG_PAXOS_PROMISE) {
        p->events[(p->events_count - 1) % p->events_max].reports = m->entries_count > 0;
    }
}

/* Messages. */

static bool fits(const struct play_pattern *pattern, uint32_t from, uint32_t to)
{
    return (pattern->from == PLAY_ANY || pattern->from == from) &&
           (pattern->to == PLAY_ANY || pattern->to == to);
}

bool play_matches(const struct play_pattern *pattern, const struct test_packet *packet)
{
    const struct message *m = packet->message;
    return m->from != m->to && (pattern->id == 0 || pattern->id == packet->id) &&
           fits(pattern, m->from, m->to) &&
           (pattern->type == NULL || strcmp(pattern->type, message_name(m->type)) == 0);
}

bool play_ruled(const struct play *p, const struct test_packet *packet, bool blocks)
{
    for (uint32_t i = 0; i < p->rules_count; i++) {
        if (p->rules[i].blocks == blocks && play_matches(&p->rules[i].pattern, packet)) {
            return true;
        }
    }
    return false;
}

static bool a_get_waits(const struct play *p)
{
    for (uint32_t i = p->calls_open; i < p->calls_count; i++) {
        if (p->calls[i].op == PLAY_GET && p->calls[i].state == PLAY_WAITING) {
            return true;
        }
    }
    return false;
}

static bool link_is_full(const struct play *p, const struct test_packet *packet)
{
    const struct play_pattern link = {.from = packet->message->from, .to = packet->message->to};
    uint32_t all = 0;
    uint32_t held_idle = 0;
    LIST_FOR_EACH(&p->cluster->packets, node) {
        const struct test_packet *other = list_entry(node, struct test_packet, node);
        if (play_matches(&link, other)) {
            all++;
            held_idle += other->held && other->idle ? 1 : 0;
        }
    }
    return all >= LINK_MAX || (packet->held && packet->idle && held_idle >= LINK_HELD_IDLE_MAX);
}

static bool on_sent(void *play, struct test_packet *packet)
{
    struct play *p = play;
    const struct message *m = packet->message;
    packet->id = ++p->packets;
    packet->idle = play_tally_sent(&p->tally, m, a_get_waits(p));
    packet->held = play_ruled(p, packet, false);
    packet->lost = play_ruled(p, packet, true);
    bool full = link_is_full(p, packet);
    if (!packet->idle) {
        play_cost_sent(p, packet);
        play_say_packet(p, packet, full ? TRACE_DROP : TRACE_SEND,
                        full ? "the link is full" : NULL);
    }
    return !full;
}

static const char *why_lost(const struct play *p, const struct test_packet *packet)
{
    const struct message *m = packet->message;
    if (!play_runs(p, m->to)) {
        return "it is down";
    }
    if (packet->lost || p->cluster->cut[m->from][m->to]) {
        return packet->lost ? "such messages are blocked" : "the link is cut";
    }
    return "one of them has restarted";
}

static bool on_arrival(void *play, const struct test_packet *packet, bool lost)
{
    struct play *p = play;
    const struct message *m = packet->message;
    if (packet->idle) {
        return true;
    }
    play_say_packet(p, packet, lost ? TRACE_DROP : TRACE_RECEIVE,
                    lost ? why_lost(p, packet) : NULL);
    if (lost) {
        return false;
    }
    play_cost_arrived(p, packet);
    if (m->type >= MSG_REPLICA_FORWARD) {
        play_forwarded(p, m);
        return false;
    }
    play_tally_arrived(&p->tally, play_answer_topic(m));
    return true;
}

/* The loop. */

static void on_settled(void *play, const struct consensus_status *status)
{
    struct play *p = play;
    uint32_t node = status->self;
    p->nodes[node].status = *status;
    p->nodes[node].leads = p->nodes[node].status.role == ROLE_LEADER;
    if (!p->timers) {
        (void) play_timer_set(p->cluster->nodes[node].engine.consensus,
                              UINT64_MAX); /* a leader has none */
    }
}

void play_start(struct play *p)
{
    struct test_cluster_options *o = &p->options;
    if (p->cluster != NULL) {
        return;
    }
    o->delay_max_us = o->delay_min_us + p->jitter_us;
    o->load_us = o->disk_us;
    o->consensus.backoff_max_us = 16 * o->consensus.backoff_min_us;
    o->consensus.disk_stuck_us = 4 * o->consensus.election_us;
    o->consensus.trace = (struct trace_sink){on_trace, p};
    p->engines[0] = engine_number(o->engine);
    p->events = xcalloc(p->events_max + 1, sizeof *p->events);
    p->cluster = test_cluster_new(o);
    /* A frame starts the nodes even if their heartbeat is so slow that each command is refused. */
    p->cluster->options.consensus.heartbeat_us =
        u64_min(o->consensus.heartbeat_us, o->consensus.election_us - 1);
    p->cluster->hooks =
        (struct test_hooks){on_sent, on_arrival, play_ended, play_applied, on_settled, p};
    test_cluster_start(p->cluster);
}

/* Whether the link loses every message, at least one way. */
static bool is_severed(const struct play *p, uint32_t a, uint32_t b)
{
    for (const struct play_rule *r = p->rules; r < p->rules + p->rules_count; r++) {
        if (r->blocks && r->pattern.type == NULL && a != b &&
            (fits(&r->pattern, a, b) || fits(&r->pattern, b, a))) {
            return true;
        }
    }
    return p->cluster->cut[a][b];
}

/* Does a node lead that a majority follows and can reach? */
static bool is_led(const struct play *p)
{
    uint32_t followers[PLAY_NODES_MAX + 1] = {0};
    for (uint32_t node = 1; node <= p->options.nodes; node++) {
        uint32_t leader = p->nodes[node].status.leader;
        if (leader != 0 && p->nodes[leader].status.role == ROLE_LEADER &&
            !is_severed(p, node, leader) && ++followers[leader] > p->options.nodes / 2) {
            return true;
        }
    }
    return false;
}

bool play_advance(struct play *p, uint64_t end_us)
{
    struct test_cluster *t = p->cluster;
    uint64_t before_us = t->now_us;
    uint64_t serve_us = play_serve_us(p);
    bool leaderless = engine_has_leader(engine_by_id(p->engines[p->configuration])) && !is_led(p);
    p->eventful = false;
    bool happened = test_cluster_step(t, u64_min(end_us, serve_us)) || serve_us <= end_us;
    p->leaderless_us += leaderless ? t->now_us - before_us : 0;
    if (happened) {
        play_serve(p);
    }
    p->steps += p->eventful ? 1 : 0;
    return happened;
}

uint64_t play_next_us(const struct play *p)
{
    return u64_min(test_cluster_next_us(p->cluster), play_serve_us(p));
}

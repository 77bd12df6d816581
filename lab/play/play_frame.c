/*
 * play_frame.c - the frame of a live session, as play.h describes it.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/json.h"
#include "kv/replica/message_trace.h"
#include "lab/play/play_internal.h"
#include "lab/support/own_engine.h"

enum { SLOTS_SHOWN = 24, CALLS_SHOWN = 32, MESSAGES_SHOWN = 300 };

static void text(struct json *j, const char *key, const char *value)
{
    json_text(j, key, bytes_str(value));
}

static void time_or_null(struct json *j, const char *key, uint64_t us)
{
    if (us == UINT64_MAX) {
        json_none(j, key);
    } else {
        json_u64(j, key, us);
    }
}

/* An epoch is a term or a ballot by the engine of its own configuration. */
static void epoch_text(const struct play *p, uint64_t epoch, char words[PLAY_EPOCH_SIZE])
{
    play_epoch_text(p->engines[u64_min(epoch_configuration(epoch), p->configuration)], epoch,
                    words);
}

static void epoch(struct json *j, const struct play *p, const char *key, uint64_t number)
{
    char words[PLAY_EPOCH_SIZE];
    epoch_text(p, number, words);
    text(j, key, words);
}

static void label(struct json *j, const struct play *p, const char *key, const struct value *value)
{
    char words[PLAY_LABEL_SIZE];
    play_label(p, value, words);
    text(j, key, words);
}

/* Nodes. */

static void slot(struct json *j, const struct play *p, const struct test_node *n, uint64_t index)
{
    static const char *const states[] = {"empty", "accepted", "chosen"};
    static const char *const kinds[] = {"noop", "put", "switch"};
    const struct test_engine *e = &n->engine;
    const struct test_slot disk = test_engine_slot(e, index);
    const struct slot *memory = e->log == NULL ? NULL : log_slot(e->log, index);
    struct slot s = {0};
    if (memory != NULL) {
        s = *memory;
    } else if (e->log == NULL || index <= n->applied) {
        bool chosen = index <= u64_max(e->hard.commit, n->applied);
        s = (struct slot){.epoch = disk.entry.epoch,
                          .promised = disk.promised,
                          .value = disk.entry.value};
        s.state = s.value == NULL ? SLOT_EMPTY : chosen ? SLOT_CHOSEN : SLOT_ACCEPTED;
    }
    /* To accept a ballot is to promise it. */
    bool durable = (s.value == NULL ? disk.entry.value == NULL
                                    : disk.entry.value != NULL && s.epoch == disk.entry.epoch &&
                                          value_same(s.value, disk.entry.value)) &&
                   s.promised <= u64_max(disk.promised, disk.entry.epoch);
    json_begin_object(j, NULL);
    json_u64(j, "index", index);
    epoch(j, p, "epoch", s.value == NULL ? 0 : s.epoch);
    label(j, p, "value", s.value);
    text(j, "kind", s.value == NULL ? "" : kinds[s.value->kind]);
    text(j, "state", index <= n->applied ? "applied" : states[s.state]);
    json_bool(j, "durable", durable);
    if (!durable) {
        json_begin_object(j, "disk");
        epoch(j, p, "epoch", disk.entry.epoch);
        label(j, p, "value", disk.entry.value);
        epoch(j, p, "promised", disk.promised);
        json_end_object(j);
    }
    epoch(j, p, "promised", s.promised);
    json_end_object(j);
}

/* The highest slot with a value or a promise, at any node, in memory or on disk. */
static uint64_t highest_slot(const struct play *p)
{
    uint64_t highest = 0;
    for (uint32_t id = 1; id <= p->options.nodes; id++) {
        const struct test_engine *e = &p->cluster->nodes[id].engine;
        highest = u64_max(highest, u64_max(e->last, e->log == NULL ? 0 : log_last(e->log)));
        for (uint64_t i = highest + 1; i <= highest + SLOTS_SHOWN; i++) {
            const struct slot *s = e->log == NULL ? NULL : log_slot(e->log, i);
            if (test_engine_slot(e, i).promised != 0 || (s != NULL && s->promised != 0)) {
                highest = i;
            }
        }
    }
    return highest;
}

static void followers(struct json *j, const struct play *p, uint32_t leader)
{
    json_begin_array(j, "followers");
    for (uint32_t id = 1; play_runs(p, leader) && id <= p->options.nodes; id++) {
        struct play_progress progress;
        if (play_progress_of(p->cluster->nodes[leader].engine.consensus, id, &progress)) {
            json_begin_object(j, NULL);
            json_u64(j, "id", id);
            json_u64(j, "next", progress.next);
            json_u64(j, "match", progress.match);
            json_end_object(j);
        }
    }
    json_end_array(j);
}

static void node(struct json *j, const struct play *p, uint32_t id, uint64_t highest)
{
    const struct test_node *n = &p->cluster->nodes[id];
    const struct test_engine *e = &n->engine;
    const struct consensus_status *s = &p->nodes[id].status;
    bool up = play_runs(p, id);
    uint8_t engine = p->engines[u64_min(e->signs_count, p->configuration)];
    bool asks = s->role == ROLE_CANDIDATE && play_only_asks(e->consensus);
    json_begin_object(j, NULL);
    json_u64(j, "id", id);
    json_bool(j, "up", up);
    text(j, "engine", engine_name(engine_by_id(engine)));
    json_u64(j, "configuration", e->signs_count);
    text(j, "role", !up ? "down" : asks ? "precandidate" : consensus_role_name(s->role));
    epoch(j, p, "epoch", up || own_engine_kin(engine) == ENGINE_PAXOS ? s->epoch : e->hard.epoch);
    json_u64(j, "vote", up ? play_vote(e->consensus) : e->hard.vote);
    json_u64(j, "leader", s->leader);
    json_u64(j, "commit", up ? s->commit : e->hard.commit);
    json_u64(j, "applied", n->applied);
    json_u64(j, "last", up ? s->last : e->last);
    followers(j, p, id);
    time_or_null(j, "timeout", up ? play_timer(e->consensus) : UINT64_MAX);
    json_bool(j, "held", e->held);
    json_u64(j, "writes", test_engine_writes(e));
    json_begin_object(j, "disk");
    epoch(j, p, "epoch", own_engine_kin(engine) == ENGINE_PAXOS ? 0 : e->hard.epoch);
    json_u64(j, "vote", e->hard.vote);
    json_u64(j, "last", e->last);
    json_end_object(j);
    json_begin_array(j, "slots");
    for (uint64_t i = highest - u64_min(highest, SLOTS_SHOWN) + 1; i <= highest; i++) {
        slot(j, p, n, i);
    }
    json_end_array(j);
    json_begin_object(j, "data");
    for (uint32_t key = 0; key < p->keys_count; key++) {
        if (p->nodes[id].data[key] != 0) {
            text(j, p->keys[key], p->calls[p->nodes[id].data[key] - 1].value);
        }
    }
    json_end_object(j);
    json_end_object(j);
}

/* The network. */

static void message(struct json *j, const struct play *p, const struct test_packet *packet)
{
    const struct message *m = packet->message;
    char words[PLAY_TEXT_SIZE];
    play_message_text(m, play_labels_of(p), words);
    json_begin_object(j, NULL);
    json_u64(j, "id", packet->id);
    json_u64(j, "from", m->from);
    json_u64(j, "to", m->to);
    text(j, "type", message_name(m->type));
    epoch(j, p, "epoch", m->epoch);
    text(j, "words", words);
    json_bool(j, "reject", message_refuses(m));
    json_u64(j, "sent", packet->sent_us);
    json_u64(j, "due", packet->at_us);
    json_u64(j, "index", play_span_of(m).first);
    json_u64(j, "last", play_span_of(m).last);
    json_begin_array(j, "values");
    for (uint32_t i = 0; i < m->entries_count && i < PLAY_VALUES_SHOWN; i++) {
        label(j, p, NULL, m->entries[i].value);
    }
    json_end_array(j);
    json_bool(j, "idle", packet->idle);
    json_bool(j, "held", packet->held);
    json_bool(j, "doomed", test_cluster_doomed(p->cluster, packet));
    json_end_object(j);
}

static void network(struct json *j, const struct play *p)
{
    json_begin_array(j, "cuts");
    for (uint32_t a = 1; a <= p->options.nodes; a++) {
        for (uint32_t b = a + 1; b <= p->options.nodes; b++) {
            if (p->cluster->cut[a][b]) {
                json_begin_array(j, NULL);
                json_u64(j, NULL, a);
                json_u64(j, NULL, b);
                json_end_array(j);
            }
        }
    }
    json_end_array(j);
    json_begin_array(j, "rules");
    for (const struct play_rule *r = p->rules; r < p->rules + p->rules_count; r++) {
        json_begin_object(j, NULL);
        text(j, "kind", r->blocks ? "block" : "hold");
        json_u64(j, "from", r->pattern.from);
        json_u64(j, "to", r->pattern.to);
        text(j, "type", r->pattern.type);
        json_end_object(j);
    }
    json_end_array(j);
    json_begin_array(j, "messages");
    for (uint32_t idle = 0, shown = 0; idle < 2; idle++) {
        LIST_FOR_EACH(&p->cluster->packets, at) {
            const struct test_packet *packet = list_entry(at, struct test_packet, node);
            if (packet->id != 0 && packet->idle == (idle == 1) && shown++ < MESSAGES_SHOWN) {
                message(j, p, packet);
            }
        }
    }
    json_end_array(j);
}

/* What has happened. */

static void call(struct json *j, const struct play *p, uint32_t id)
{
    static const char *const states[] = {"waiting", "ok", "unknown", "refused"};
    const struct play_call *c = &p->calls[id - 1];
    json_begin_object(j, NULL);
    json_u64(j, "id", id);
    text(j, "op", c->op == PLAY_PUT ? "put" : c->op == PLAY_GET ? "get" : "switch");
    json_u64(j, "node", c->node);
    text(j, "key", c->op == PLAY_SWITCH ? "" : p->keys[c->key]);
    if (c->value[0] == '\0') {
        json_none(j, "value");
    } else {
        text(j, "value", c->value);
    }
    text(j, "state", states[c->state]);
    json_u64(j, "index", c->index);
    json_u64(j, "begun", c->begun_us);
    time_or_null(j, "ended", c->state == PLAY_WAITING ? UINT64_MAX : c->ended_us);
    text(j, "why", c->why);
    json_u64(j, "messages", play_cost_of(p, id)->messages);
    json_u64(j, "round_trips", play_cost_of(p, id)->round_trips);
    json_end_object(j);
}

static void event(struct json *j, const struct play *p, const struct play_event *e)
{
    const struct trace_event *t = &e->trace;
    json_begin_object(j, NULL);
    json_u64(j, "time", t->time_us);
    json_u64(j, "node", t->node);
    text(j, "engine", engine_name(engine_by_id(t->engine)));
    text(j, "kind", trace_kind_name(t->kind));
    epoch(j, p, "epoch", t->epoch);
    json_u64(j, "index", t->index);
    json_u64(j, "last", t->last);
    json_u64(j, "from", t->from);
    json_u64(j, "to", t->to);
    text(j, "message", t->message == 0 ? "" : message_name(t->message));
    text(j, "note", t->note);
    text(j, "role", e->leads ? "leader" : "");
    json_u64(j, "id", e->id);
    text(j, "text", e->text);
    json_end_object(j);
}

/* The first position of the newest `shown` among `count`. */
static uint32_t newest(uint32_t count, uint32_t shown)
{
    return count > shown ? count - shown : 0;
}

static void history(struct json *j, const struct play *p)
{
    json_begin_array(j, "calls");
    for (uint32_t i = newest(p->calls_count, CALLS_SHOWN); i < p->calls_count; i++) {
        call(j, p, i + 1);
    }
    json_end_array(j);
    json_begin_array(j, "events");
    for (uint32_t i = newest(p->events_count, p->events_max); i < p->events_count; i++) {
        event(j, p, &p->events[i % p->events_max]);
    }
    json_end_array(j);
    json_begin_array(j, "skipped");
    for (uint32_t i = newest(p->skipped_count, PLAY_SKIPPED_MAX); i < p->skipped_count; i++) {
        json_begin_object(j, NULL);
        json_u64(j, "line", p->skipped[i % PLAY_SKIPPED_MAX].line);
        text(j, "text", p->skipped[i % PLAY_SKIPPED_MAX].text);
        json_end_object(j);
    }
    json_end_array(j);
    json_begin_object(j, "counts");
    json_u64(j, "messages", p->tally.messages);
    json_u64(j, "idle", p->tally.idle);
    json_u64(j, "round_trips", p->tally.round_trips);
    json_u64(j, "writes", test_cluster_written(p->cluster).writes);
    bool led = engine_has_leader(engine_by_id(p->engines[p->configuration]));
    time_or_null(j, "leaderless", led ? p->leaderless_us : UINT64_MAX);
    json_end_object(j);
}

/* {time, KEY: name, text}, or null if the text is empty. */
static void verdict(struct json *j, const char *const keys[2], uint64_t us, const char *name,
                    const char *words)
{
    if (words == NULL || words[0] == '\0') {
        json_none(j, keys[0]);
        return;
    }
    json_begin_object(j, keys[0]);
    json_u64(j, "time", us);
    text(j, keys[1], name);
    text(j, "text", words);
    json_end_object(j);
}

void play_frame(struct play *p, struct buf *out)
{
    static const char *const harms[] = {"", "split", "stale", "lost", "lost"};
    static const char *const violation[] = {"violation", "property"};
    static const char *const harm[] = {"harm", "kind"};
    play_start(p);
    const struct test_cluster *t = p->cluster;
    struct json *j = &(struct json){.out = out};
    bool halted = p->halted[0] != '\0';
    uint32_t leader = test_cluster_leader(t);
    uint64_t highest = highest_slot(p);
    json_begin_object(j, NULL);
    json_u64(j, "time", t->now_us);
    time_or_null(j, "next", halted ? UINT64_MAX : play_next_us(p));
    json_u64(j, "steps", p->steps);
    text(j, "engine", engine_name(engine_by_id(p->engines[p->configuration])));
    text(j, "broken", play_mutant);
    json_bool(j, "timers", p->timers);
    json_u64(j, "leader", p->nodes[leader].status.role == ROLE_LEADER ? leader : 0);
    json_begin_array(j, "nodes");
    for (uint32_t id = 1; id <= p->options.nodes; id++) {
        node(j, p, id, highest);
    }
    json_end_array(j);
    network(j, p);
    history(j, p);
    if (halted) {
        verdict(j, violation, t->now_us, "ASSERT", p->halted);
    } else {
        verdict(j, violation, t->failure_us, t->failure_property, t->failure_text);
    }
    verdict(j, harm, p->harm_us, harms[p->harm], p->harm_text);
    json_end_object(j);
    p->events_count = 0;
}

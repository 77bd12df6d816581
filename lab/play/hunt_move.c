/*
 * hunt_move.c - what a hunt does next, and how it judges where that has led.
 *
 * Nothing here knows which rule is broken.
 */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/hash/hash.h"
#include "base/mem.h"
#include "consensus/raft/raft.h"
#include "lab/play/hunt_internal.h"
#include "lab/play/play_run.h"

enum { UNTIL_HASTY_US = 120000, PUTS_MAX = sizeof HUNT_KEYS - 1 };

void hunt_begin(struct hunt_run *r, bool hasty)
{
    r->play = play_new();
    r->play->events_max = 0;
    r->play->until_max_us = hasty ? UNTIL_HASTY_US : r->play->until_max_us;
    r->script.count = 0;
}

bool hunt_line(struct hunt_run *r, const char *format, ...)
{
    uint32_t skipped = r->play->skipped_count;
    struct buf nowhere;
    va_list args;
    if (r->script.count == HUNT_LINES_MAX || r->play->halted[0] != '\0') {
        return false;
    }
    char *line = r->script.lines[r->script.count];
    va_start(args, format);
    (void) vsnprintf(line, HUNT_LINE_SIZE, format, args); /* all lines here are short */
    va_end(args);
    buf_init(&nowhere, 0);
    int err = play_run_line(r->play, bytes_str(line), r->script.count + 1, &nowhere);
    bool done = err == OK && r->play->skipped_count == skipped;
    if (done) {
        r->script.count++;
    } else if (err == OK && strncmp(line, "run", 3) == 0) { /* it has waited in vain */
        (void) snprintf(r->script.lines[r->script.count++], HUNT_LINE_SIZE, "run %ums",
                        (uint32_t) (r->play->until_max_us / 1000));
    }
    return done;
}

/* Moves. Whether a line finds something to do does not matter. */

#define LINE(...) (void) hunt_line(r, __VA_ARGS__)

static uint32_t below(struct rng *rng, uint32_t count)
{
    return (uint32_t) rng_below(rng, count);
}

struct hunt_style hunt_style(uint32_t round)
{
    static const struct hunt_style styles[] = {
        {3, .small = true},
        {3, .crashes = true, .disks = true},
        {3, .small = true, .crashes = true, .messages = true},
        {3, .crashes = true, .disks = true, .messages = true},
        {4, .crashes = false},
        {5, .small = true, .messages = true},
        {3, .crashes = true, .disks = true, .messages = true, .switches = true},
    };
    return styles[round % ARRAY_SIZE(styles)];
}

void hunt_set_up(struct hunt_run *r, const struct engine_ops *engine, struct hunt_style style)
{
    LINE("engine %s", engine_name(engine));
    LINE("nodes %u", style.nodes);
    /* These three make elections rarer, but no rule of safety may need them. */
    LINE("set pre_vote off");
    LINE("set check_quorum off");
    LINE("set quorum_connected off");
    if (style.small) {
        LINE("set entries one");
    }
    LINE("timers off");
}

static void pass_time(struct hunt_run *r, struct rng *rng, const char *fitting)
{
    static const uint32_t times_ms[] = {5, 10, 15, 20, 25, 30, 40, 50, 60, 110};
    uint32_t choice = below(rng, 10);
    if (choice < 4) {
        LINE("run until %s", fitting);
    } else if (choice < 7) {
        LINE("run until quiet");
    } else if (choice < 9) {
        LINE("run %ums", times_ms[below(rng, ARRAY_SIZE(times_ms))]);
    }
}

/* A node that may propose, if chance finds one. */
static uint32_t proposer(const struct play *p, struct rng *rng)
{
    uint32_t node = 1 + below(rng, p->options.nodes);
    for (uint32_t i = 0; i < 8 && p->nodes[node].status.proposer != node; i++) {
        node = 1 + below(rng, p->options.nodes);
    }
    return node;
}

/* Each put has a key of its own, so that no other one hides its loss. */
static void call(struct hunt_run *r, struct rng *rng, bool put, uint32_t any)
{
    const struct play *p = r->play;
    uint32_t keys = p->keys_count;
    if (put && keys < PUTS_MAX) {
        LINE("put %u %c %u", proposer(p, rng), HUNT_KEYS[keys], keys + 1);
    } else if (keys > 0) {
        LINE("get %u %s", rng_chance(rng, 1, 2) ? any : proposer(p, rng),
             p->keys[below(rng, keys)]);
    }
    pass_time(r, rng, "answered");
}

static void touch_message(struct hunt_run *r, struct rng *rng)
{
    static const char *const verbs[] = {"hold", "hold", "block", "drop", "drop", "deliver"};
    const struct message *m = NULL;
    uint32_t seen = 0;
    LIST_FOR_EACH(&r->play->cluster->packets, node) {
        const struct test_packet *packet = list_entry(node, struct test_packet, node);
        if (packet->id != 0 && !packet->idle && below(rng, ++seen) == 0) {
            m = packet->message;
        }
    }
    const char *verb = verbs[below(rng, ARRAY_SIZE(verbs))];
    if (r->play->rules_count > 0 && rng_chance(rng, 1, 3)) {
        LINE("release *>*");
    } else if (m != NULL && rng_chance(rng, 1, 2)) {
        LINE("%s %u>%u %s", verb, m->from, m->to, message_name(m->type));
    } else if (m != NULL) {
        LINE("%s %u>* %s", verb, m->from, message_name(m->type));
    }
}

static void change_links(struct hunt_run *r, struct rng *rng, uint32_t a)
{
    uint32_t b = 1 + below(rng, r->play->options.nodes);
    uint32_t choice = below(rng, 6);
    if (choice < 3) {
        LINE("heal");
    }
    if (choice == 0 || choice == 3) {
        LINE("isolate %u", a);
    } else if (choice != 1) {
        LINE("%s %u %u", r->play->cluster->cut[a][b] ? "heal" : "cut", a, b);
    }
}

/* The node tries to take over; often with a bare majority, which is all that it needs. */
static void take_over(struct hunt_run *r, struct rng *rng, uint32_t node)
{
    uint32_t nodes = r->play->options.nodes;
    char leads[16];
    if (rng_chance(rng, 1, 2)) {
        LINE("heal");
        for (uint32_t i = 0; i < (nodes - 1) / 2; i++) {
            LINE("isolate %u", 1 + (node + below(rng, nodes - 1)) % nodes);
        }
    }
    if (r->play->nodes[node].status.role == ROLE_LEADER) {
        LINE("run 70ms"); /* the answers to its heartbeat may depose it */
    }
    (void) snprintf(leads, sizeof leads, "leader %u", node);
    if (!hunt_line(r, "timeout %u", node)) {
        return;
    }
    if (!engine_has_leader(r->play->options.engine) || rng_chance(rng, 1, 2)) {
        pass_time(r, rng, "answered");
    } else if (!hunt_line(r, "run until %s", leads) && hunt_line(r, "timeout %u", node)) {
        LINE("run until %s", leads); /* its first epoch was too low, perhaps */
    }
}

static void restart(struct hunt_run *r, struct rng *rng, uint32_t node)
{
    LINE("%s %u", play_runs(r->play, node) && rng_chance(rng, 1, 6) ? "crash" : "restart", node);
    if (rng_chance(rng, 5, 6)) {
        LINE("release %u", node);
    }
}

/* The node takes part in something, and forgets all of it that it need not have on disk. */
static void forget(struct hunt_run *r, struct rng *rng, uint32_t node)
{
    LINE("hold %u", node);
    if (rng_chance(rng, 1, 2)) {
        take_over(r, rng, 1 + below(rng, r->play->options.nodes));
    } else {
        call(r, rng, true, node);
    }
    restart(r, rng, node);
}

void hunt_move(struct hunt_run *r, struct hunt_style style, struct rng *rng)
{
    const struct play *p = r->play;
    uint32_t node = 1 + below(rng, p->options.nodes);
    uint32_t choice = below(rng, 100);
    if (p->harm != PLAY_HARMLESS && rng_chance(rng, 1, 2)) {
        call(r, rng, false, node);
    } else if (choice < 12 && style.crashes) {
        restart(r, rng, node);
    } else if (choice >= 85 && style.disks) {
        forget(r, rng, node);
    } else if (choice >= 12 && choice < 18 && style.disks) {
        LINE("%s %u", p->cluster->nodes[node].engine.held ? "release" : "hold", node);
    } else if (choice >= 20 && choice < 32 && style.messages) {
        touch_message(r, rng);
    } else if (choice >= 32 && choice < 36 && style.switches && p->switches < 2) {
        LINE("switch %s", engine_name(p->options.engine));
        pass_time(r, rng, "answered");
    } else if ((choice = below(rng, 20)) < 6) {
        take_over(r, rng, node);
    } else if (choice < 14) {
        call(r, rng, choice < 12, node);
    } else if (choice < 18) {
        change_links(r, rng, node);
    } else {
        pass_time(r, rng, "quiet");
    }
}

/* Judging. */

/* What the node has in memory; what its disk has. */
static struct entry held_by(const struct play *p, uint32_t node, uint64_t index)
{
    const struct log *log = p->cluster->nodes[node].engine.log;
    const struct slot *s = log == NULL ? NULL : log_slot(log, index);
    return s == NULL ? (struct entry){0} : (struct entry){index, s->epoch, s->value};
}

static struct entry stored_by(const struct play *p, uint32_t node, uint64_t index)
{
    return test_engine_slot(&p->cluster->nodes[node].engine, index).entry;
}

static bool is_value(struct entry entry, uint32_t crc)
{
    return entry.value != NULL && entry.value->crc == crc;
}

enum {
    DANGER_ACKNOWLEDGED = 1, /* there is a write to lose */
    DANGER_VIOLATION = 2,
    DANGER_TWINS = 4,    /* two leaders of one epoch */
    DANGER_MINORITY = 8, /* no majority has a chosen value on its disks */
    DANGER_RIVAL = 16,   /* a node that lacks a chosen value could prevail */
    DANGER_HARM = 32,
};

static struct log_pos last_stored(const struct play *p, uint32_t node)
{
    uint64_t last = p->cluster->nodes[node].engine.last;
    return (struct log_pos){last, stored_by(p, node, last).epoch};
}

/* Raft: how many logs are no newer than this node's. */
static uint32_t outranks(const struct play *p, uint32_t node)
{
    uint32_t count = 0;
    for (uint32_t other = 1; other <= p->options.nodes; other++) {
        count += raft_pos_newer(last_stored(p, other), last_stored(p, node)) ? 0 : 1;
    }
    return count;
}

static uint32_t danger_of_slot(const struct play *p, uint64_t index)
{
    bool raft = p->options.engine == &engine_raft_ops;
    uint32_t crc = p->first[index - 1];
    uint32_t disks = 0;
    uint64_t epoch = 0;
    uint64_t rival = 0;
    for (uint32_t node = 1; node <= p->options.nodes; node++) {
        struct entry held = held_by(p, node, index);
        const struct consensus_status *s = &p->nodes[node].status;
        disks += is_value(stored_by(p, node, index), crc) ? 1 : 0;
        if (is_value(held, crc)) {
            epoch = u64_max(epoch, held.epoch);
        } else if (!raft) {
            rival = u64_max(rival, held.value == NULL ? 0 : held.epoch);
        } else if (outranks(p, node) > p->options.nodes / 2) {
            rival = UINT64_MAX;
        } else if (s->role == ROLE_LEADER && node == test_cluster_leader(p->cluster)) {
            rival = u64_max(rival, s->epoch);
        }
    }
    return (disks <= p->options.nodes / 2 ? DANGER_MINORITY : 0) |
           (rival != 0 && rival >= epoch ? DANGER_RIVAL : 0);
}

uint32_t hunt_danger(const struct play *p)
{
    uint32_t danger = (p->cluster->failure[0] != '\0' ? DANGER_VIOLATION : 0) |
                      (p->harm != PLAY_HARMLESS ? DANGER_HARM : 0);
    for (uint32_t i = 0; i < p->calls_count; i++) {
        danger |=
            p->calls[i].op == PLAY_PUT && p->calls[i].state == PLAY_OK ? DANGER_ACKNOWLEDGED : 0;
    }
    for (uint32_t a = 1; a <= p->options.nodes; a++) {
        for (uint32_t b = 1; b < a; b++) {
            const struct consensus_status *x = &p->nodes[a].status;
            const struct consensus_status *y = &p->nodes[b].status;
            bool twins = x->role == ROLE_LEADER && y->role == ROLE_LEADER && x->epoch == y->epoch;
            danger |= twins ? DANGER_TWINS : 0;
        }
    }
    for (uint64_t index = 1; index <= p->first_count; index++) {
        danger |= danger_of_slot(p, index);
    }
    return danger;
}

/* The first three slots that not all nodes have applied count, each by how it ranks. */
static uint64_t state_of_node(const struct play *p, uint32_t node, uint64_t first)
{
    const struct test_engine *e = &p->cluster->nodes[node].engine;
    const struct consensus_status *s = &p->nodes[node].status;
    uint64_t hash = hash64_mix(s->role, s->epoch > e->hard.epoch && s->role != ROLE_PROPOSER);
    bool behind = false;
    for (uint32_t other = 1; other <= p->options.nodes; other++) {
        behind = behind || p->nodes[other].status.epoch > s->epoch;
    }
    for (uint64_t index = first; index < first + 3; index++) {
        struct entry own = play_runs(p, node) ? held_by(p, node, index) : stored_by(p, node, index);
        uint64_t rank =
            own.value == NULL ? 0 : (index <= s->commit ? 1 : 2) + 16 * (uint64_t) own.value->kind;
        for (uint32_t other = 1; other <= p->options.nodes && own.value != NULL; other++) {
            struct entry theirs = stored_by(p, other, index);
            if (theirs.value != NULL && !is_value(theirs, own.value->crc)) {
                rank |= theirs.epoch > own.epoch ? 4 : 8;
            }
        }
        hash = hash64_mix(hash, rank);
    }
    return hash64_mix(hash, s->engine == ENGINE_RAFT ? 2 * outranks(p, node) + behind : behind);
}

uint64_t hunt_state(const struct play *p)
{
    uint64_t sum = p->configuration;
    uint64_t first = 1;
    for (bool equal = true; equal && first <= p->first_count; first += equal ? 1 : 0) {
        for (uint32_t node = 1; node <= p->options.nodes; node++) {
            equal = equal && is_value(stored_by(p, node, first), p->first[first - 1]);
        }
    }
    for (uint32_t node = 1; node <= p->options.nodes; node++) {
        sum += state_of_node(p, node, first);
    }
    return hash64_mix(sum, hunt_danger(p));
}

/*
 * play_command.c - does what a line of the script says.
 *
 * Each function returns NULL, or why it has found nothing to do.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "lab/play/play_internal.h"

enum { STEP_MAX_US = 1000000 };

#define FAULT(p, id, ...)                                                                          \
    play_say((p), (struct trace_event){.kind = TRACE_FAULT, .node = (id)}, 0, __VA_ARGS__)

static struct test_packet *packet_of(struct list_node *node)
{
    return list_entry(node, struct test_packet, node);
}

/* The oldest packet that fits and has an id in (after, last], or NULL. */
static struct test_packet *find(const struct play *p, const struct play_pattern *pattern,
                                uint32_t after, uint32_t last)
{
    LIST_FOR_EACH(&p->cluster->packets, node) {
        struct test_packet *packet = packet_of(node);
        if (packet->id > after && packet->id <= last && play_matches(pattern, packet)) {
            return packet;
        }
    }
    return NULL;
}

/* The first node that runs and is not this one; 0: there is none. */
static uint32_t first_but(const struct play *p, uint32_t other)
{
    for (uint32_t node = 1; node <= p->options.nodes; node++) {
        if (node != other && play_runs(p, node)) {
            return node;
        }
    }
    return 0;
}

/* Turns `leader` and `follower` into an id. False: there is no such node. */
static bool resolve(const struct play *p, uint32_t *node)
{
    if (*node <= PLAY_NODES_MAX) {
        return true;
    }
    uint32_t leader = test_cluster_leader(p->cluster);
    *node = *node == PLAY_LEADER ? leader : first_but(p, leader);
    return *node != 0;
}

/* Time. */

static bool is_quiet(const struct play *p)
{
    LIST_FOR_EACH(&p->cluster->packets, node) {
        if (!packet_of(node)->idle && !packet_of(node)->held) {
            return false;
        }
    }
    for (uint32_t node = 1; node <= p->options.nodes; node++) {
        if (test_engine_disk_due(&p->cluster->nodes[node].engine) != UINT64_MAX) {
            return false;
        }
    }
    return true;
}

static bool is_reached(const struct play *p, const struct play_command *c)
{
    switch (c->verb) {
    case PLAY_UNTIL_LEADER: {
        uint32_t node = c->at.from != PLAY_ANY ? c->at.from : test_cluster_leader(p->cluster);
        const struct consensus_status *s = &p->nodes[node].status;
        return s->role == ROLE_PROPOSER ||
               (s->role == ROLE_LEADER && (c->at.from != PLAY_ANY || s->applied == s->last));
    }
    case PLAY_UNTIL_ANSWERED:
        return p->calls_open == p->calls_count;
    case PLAY_UNTIL_QUIET:
        return is_quiet(p);
    case PLAY_UNTIL_SENT:
        return find(p, &c->at, 0, UINT32_MAX) != NULL;
    case PLAY_STEP: /* one, to this count */
        return p->steps >= c->number;
    default:
        return false;
    }
}

static bool run_until(struct play *p, const struct play_command *c, uint64_t us)
{
    uint64_t end_us = u64_min(p->cluster->now_us + us, PLAY_TIME_MAX_US);
    while (!is_reached(p, c)) {
        if (!play_advance(p, end_us)) {
            return false;
        }
    }
    return true;
}

static const char *run(struct play *p, const struct play_command *c)
{
    if (c->verb == PLAY_RUN) {
        (void) run_until(p, c, c->number); /* time alone ends it */
    } else if (c->verb == PLAY_STEP) {
        for (uint64_t i = 0; i < c->number; i++) {
            const struct play_command next = {.verb = PLAY_STEP, .number = p->steps + 1};
            (void) run_until(p, &next, STEP_MAX_US); /* an idle second is a step, too */
        }
    } else if (!run_until(p, c, p->until_max_us)) {
        return "the event it waits for never happens";
    }
    return NULL;
}

static const char *timers(struct play *p, bool on)
{
    uint64_t election_us = p->options.consensus.election_us;
    if (p->timers == on) {
        return NULL;
    }
    p->timers = on;
    for (uint32_t node = 1; node <= p->options.nodes; node++) {
        uint64_t in_us = election_us + rng_below(&p->cluster->rng, election_us);
        if (play_runs(p, node) && play_timer_set(p->cluster->nodes[node].engine.consensus,
                                                 on ? p->cluster->now_us + in_us : UINT64_MAX)) {
            test_cluster_wake(p->cluster, node);
        }
    }
    return NULL;
}

/* Nodes. */

static const char *crash(struct play *p, uint32_t node)
{
    uint32_t writes = test_engine_writes(&p->cluster->nodes[node].engine);
    if (!play_runs(p, node)) {
        return "the node is already down";
    }
    FAULT(p, node, "Node %u crashes%s.", node,
          writes == 0 ? "" : ", and loses what it has not yet written to disk");
    test_cluster_crash(p->cluster, node);
    play_crashed(p, node);
    return NULL;
}

static const char *at_node(struct play *p, enum play_verb verb, uint32_t node)
{
    struct test_engine *e = &p->cluster->nodes[node].engine;
    switch (verb) {
    case PLAY_CRASH:
        return crash(p, node);
    case PLAY_RESTART_DOWN:
    case PLAY_RESTART:
        if (verb == PLAY_RESTART_DOWN && play_runs(p, node)) {
            return "no node is down";
        }
        (void) crash(p, node); /* it may be down */
        FAULT(p, node, "Node %u restarts from its disk.", node);
        test_cluster_start_node(p->cluster, node);
        return NULL;
    case PLAY_ISOLATE:
        FAULT(p, node, "Node %u is cut off from all others.", node);
        test_cluster_isolate(p->cluster, node);
        return NULL;
    case PLAY_TIMEOUT:
        if (!play_runs(p, node) ||
            !play_timer_set(p->cluster->nodes[node].engine.consensus, p->cluster->now_us)) {
            return "the node has no running timer";
        }
        FAULT(p, node, "The timer of node %u fires.", node);
        test_cluster_wake(p->cluster, node);
        return NULL;
    default:
        if (e->held == (verb == PLAY_HOLD_DISK)) {
            return e->held ? "the disk is already held" : "the disk is not held";
        }
        e->held = !e->held;
        FAULT(p, node, "The disk of node %u %s.", node, e->held ? "stalls" : "resumes");
        return NULL;
    }
}

static const char *at_nodes(struct play *p, const struct play_command *c)
{
    const char *why = NULL;
    bool done = false;
    for (uint32_t node = 1; node <= p->options.nodes; node++) {
        if (c->at.from == PLAY_ANY || c->at.from == node) {
            why = at_node(p, c->verb, node);
            done = done || why == NULL;
        }
    }
    return done ? NULL : why;
}

/* Links and messages. */

static bool covers(const struct play_pattern *wide, const struct play_pattern *narrow)
{
    return (wide->id == 0 || wide->id == narrow->id) &&
           (wide->from == PLAY_ANY || wide->from == narrow->from) &&
           (wide->to == PLAY_ANY || wide->to == narrow->to) &&
           (wide->type == NULL || wide->type == narrow->type);
}

/* Ends the rules of this kind that the pattern covers; whether there were any. */
static bool end_rules(struct play *p, const struct play_pattern *pattern, bool blocks)
{
    uint32_t before = p->rules_count;
    p->rules_count = 0;
    for (uint32_t i = 0; i < before; i++) {
        if (p->rules[i].blocks != blocks || !covers(pattern, &p->rules[i].pattern)) {
            p->rules[p->rules_count++] = p->rules[i];
        }
    }
    return p->rules_count < before;
}

static void say_rule(struct play *p, const struct play_pattern *at, const char *what)
{
    char from[24] = "";
    char to[24] = "";
    if (at->id != 0) {
        FAULT(p, 0, "Message m%u is %s.", at->id, what);
        return;
    }
    if (at->from != PLAY_ANY) {
        (void) snprintf(from, sizeof from, " from node %u", at->from);
    }
    if (at->to != PLAY_ANY) {
        (void) snprintf(to, sizeof to, " to node %u", at->to);
    }
    FAULT(p, 0, "Each %s%s%s is %s.", at->type == NULL ? "message" : at->type, from, to, what);
}

static const char *add_rule(struct play *p, const struct play_pattern *at, bool blocks)
{
    if (at->id != 0 && find(p, at, 0, UINT32_MAX) == NULL) {
        return "no such message is in flight";
    }
    if (at->id == 0) {
        (void) end_rules(p, at, blocks); /* the new one stands for them */
        p->rules[p->rules_count++] = (struct play_rule){blocks, *at};
    }
    LIST_FOR_EACH(&p->cluster->packets, node) {
        if (play_matches(at, packet_of(node))) {
            *(blocks ? &packet_of(node)->lost : &packet_of(node)->held) = true;
        }
    }
    say_rule(p, at, blocks ? "blocked" : "held");
    return NULL;
}

static const char *release(struct play *p, const struct play_pattern *at)
{
    bool any = end_rules(p, at, false);
    LIST_FOR_EACH(&p->cluster->packets, node) {
        struct test_packet *packet = packet_of(node);
        if (packet->held && play_matches(at, packet)) {
            packet->held = false;
            packet->at_us = u64_max(packet->at_us, p->cluster->now_us);
            any = true;
        }
    }
    if (any) {
        say_rule(p, at, "released");
    }
    return any ? NULL : "no such message is held";
}

static const char *deliver_or_drop(struct play *p, const struct play_command *c)
{
    uint32_t last = p->packets; /* what these cause is not meant */
    uint32_t after = 0;
    for (struct test_packet *packet; (packet = find(p, &c->at, after, last)) != NULL;) {
        bool idle = packet->idle;
        after = packet->id;
        if (c->verb == PLAY_DROP) {
            play_say_packet(p, packet, TRACE_DROP, "the network drops it");
            test_cluster_drop(packet);
            continue;
        }
        if (idle && !test_cluster_doomed(p->cluster, packet)) {
            play_say_packet(p, packet, TRACE_RECEIVE, NULL); /* it was asked for, so it is told */
        }
        test_cluster_deliver(p->cluster, packet);
    }
    return after == 0 ? "no such message is in flight" : NULL;
}

static const char *heal(struct play *p, const struct play_pattern *at)
{
    const struct play_pattern back = {.from = at->to, .to = at->from};
    for (uint32_t a = 1; a <= p->options.nodes; a++) {
        for (uint32_t b = 1; b <= p->options.nodes; b++) {
            if (covers(at, &(struct play_pattern){.from = a, .to = b})) {
                p->cluster->cut[a][b] = p->cluster->cut[b][a] = false;
            }
        }
    }
    (void) end_rules(p, at, true); /* there need be none */
    (void) end_rules(p, &back, true);
    LIST_FOR_EACH(&p->cluster->packets, node) {
        struct test_packet *packet = packet_of(node);
        if (play_matches(at, packet) || play_matches(&back, packet)) {
            packet->lost = play_ruled(p, packet, true);
        }
    }
    if (at->from == PLAY_ANY) {
        FAULT(p, 0, "All links work again.");
    } else if (at->to == PLAY_ANY) {
        FAULT(p, at->from, "The links of node %u work again.", at->from);
    } else {
        FAULT(p, 0, "The link between nodes %u and %u works again.", at->from, at->to);
    }
    return NULL;
}

static const char *cut(struct play *p, const struct play_pattern *at)
{
    if (at->from == at->to) {
        return "both ends are the same node";
    }
    FAULT(p, 0, "The link between nodes %u and %u is cut.", at->from, at->to);
    test_cluster_cut(p->cluster, at->from, at->to);
    return NULL;
}

static const char *act(struct play *p, const struct play_command *c)
{
    switch (c->verb) {
    case PLAY_CUT:
        return cut(p, &c->at);
    case PLAY_HEAL:
        return heal(p, &c->at);
    case PLAY_HOLD:
    case PLAY_BLOCK:
        return add_rule(p, &c->at, c->verb == PLAY_BLOCK);
    case PLAY_RELEASE:
        return release(p, &c->at);
    case PLAY_DELIVER:
    case PLAY_DROP:
        return deliver_or_drop(p, c);
    case PLAY_TIMERS:
        return timers(p, c->number != 0);
    default:
        return c->verb <= PLAY_STEP ? run(p, c) : at_nodes(p, c);
    }
}

int play_do(struct play *p, const struct play_command *command, struct buf *error)
{
    struct play_command c = *command;
    const char *why = NULL;
    if (c.verb <= PLAY_STEP && p->cluster->now_us == PLAY_TIME_MAX_US) {
        return play_refuse(error, ERR_LIMIT, "a session lasts 10 minutes; go back, or start over");
    }
    if ((c.verb == PLAY_HOLD || c.verb == PLAY_BLOCK) && p->rules_count == PLAY_RULES_MAX) {
        return play_refuse(error, ERR_LIMIT,
                           "at most %u holds and blocks can be active; clear them with \"release "
                           "*>*\" and \"heal\"",
                           PLAY_RULES_MAX);
    }
    bool found = resolve(p, &c.at.from) && resolve(p, &c.at.to);
    if (c.verb == PLAY_PUT || c.verb == PLAY_GET || c.verb == PLAY_SWITCH) {
        /* A client that finds no leader asks any node. */
        int err =
            play_call(p, found ? c.at.from : (uint32_t) u64_max(first_but(p, 0), 1), &c, error);
        if (err != OK) {
            return err;
        }
    } else {
        why = found ? act(p, &c) : "no node has that role now";
    }
    if (why != NULL) {
        p->skipped[p->skipped_count++ % PLAY_SKIPPED_MAX] = (struct play_skipped){p->line, why};
    } else if (c.verb > PLAY_STEP) {
        play_serve(p);
    }
    return OK;
}

/*
 * test_cluster_check.c - the rules that a test cluster checks at every step (test_cluster.h).
 */
#include <stdarg.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/small_cluster/test_cluster_internal.h"

void test_cluster_fail(struct test_cluster *t, const char *property, const char *format, ...)
{
    if (t->failure[0] != '\0') {
        return;
    }
    va_list args;
    va_start(args, format);
    int used = snprintf(t->failure, sizeof t->failure,
                        "t=%llu us: %s: ", (unsigned long long) t->now_us, property);
    ASSERT(used > 0);
    t->failure_us = t->now_us;
    t->failure_property = property;
    t->failure_text = t->failure + used;
    (void) vsnprintf(t->failure + used, sizeof t->failure - (size_t) used, format, args);
    va_end(args);
}

static unsigned long long llu(uint64_t v)
{
    return v;
}

/* Whether the reserved block stands for this promise of Basic Paxos, which reports no value. */
static bool block_covers(const struct test_engine *e, const struct message *m)
{
    return e->reserves && m->entries_count == 0 &&
           ballot_round(m->epoch) < ballot_round(e->hard.epoch);
}

void test_cluster_check_send(struct test_cluster *t, const struct test_node *n,
                             const struct message *m)
{
    const struct test_engine *e = &n->engine;
    const struct test_slot slot = test_engine_slot(e, m->pos.index);
    bool good = true;
    switch (m->reject ? 0 : m->type) {
    case MSG_RAFT_VOTE_REPLY:
        good = e->hard.epoch > m->epoch || (e->hard.epoch == m->epoch && e->hard.vote == m->to);
        break;
    case MSG_RAFT_APPEND_REPLY:
    case MSG_RAFT_HEARTBEAT_REPLY: /* `last`: the match that a lost append reply would have told */
        good = m->last <= e->whole;
        break;
    case MSG_PAXOS_PROMISE:
        good = engine_has_leader(engine_by_id(m->engine))
                   ? e->hard.epoch >= m->epoch
                   : slot.promised >= m->epoch || slot.entry.epoch >= m->epoch ||
                         block_covers(e, m);
        good = good || m->pos.index <= n->applied; /* chosen: nothing is promised */
        break;
    case MSG_PAXOS_ACCEPTED:
        for (uint64_t i = m->pos.index; i <= m->last && good; i++) {
            const struct entry entry = test_engine_slot(e, i).entry;
            good = entry.value != NULL && (entry.epoch >= m->epoch || i <= n->applied);
        }
        break;
    default:
        break;
    }
    if (!good) {
        test_cluster_fail(t, m->type < MSG_PAXOS_PREPARE ? "R6" : "P14",
                          "node %u sends its %s to node %u before its disk has what that promises",
                          m->from, message_name(m->type), m->to);
    }
}

void test_cluster_check_leader(struct test_cluster *t, const struct consensus_status *status)
{
    uint32_t node = status->self;
    if (status->role != ROLE_LEADER) {
        return;
    }
    for (uint32_t i = 0; i < t->leaders_count; i++) {
        if (t->leaders[i].epoch == status->epoch) {
            if (t->leaders[i].index != node) {
                test_cluster_fail(t, "R1", "nodes %llu and %u both lead epoch %llu",
                                  llu(t->leaders[i].index), node, llu(epoch_local(status->epoch)));
            }
            return;
        }
    }
    t->leaders = xrealloc(t->leaders, (t->leaders_count + 1) * sizeof *t->leaders);
    t->leaders[t->leaders_count++] = (struct log_pos){node, status->epoch};
}

void test_cluster_apply(struct test_cluster *t, struct test_node *n, uint64_t commit)
{
    uint32_t id = n->engine.options.self;
    if (commit < n->applied) {
        test_cluster_fail(t, "R7/P8", "node %u moves its commit index back from %llu to %llu", id,
                          llu(n->applied), llu(commit));
    }
    while (n->applied < commit) {
        uint64_t index = n->applied + 1;
        struct entry entry;
        struct command command = {0};
        size_t cursor = 0;
        if (log_entry(n->engine.log, index, &entry) != OK) {
            test_cluster_fail(t, "R5/P3", "node %u: committed entry %llu is missing", id,
                              llu(index));
            return;
        }
        (void) value_next(entry.value, &cursor, &command); /* false: a no-op is command 0 */
        if (index > t->committed) {
            t->committed = index;
            t->stop_signs += entry.value->kind == VALUE_CONFIG ? 1 : 0;
            if (index >= t->chosen_count) {
                t->chosen_count = 2 * index + 64;
                t->chosen = xrealloc(t->chosen, t->chosen_count * sizeof *t->chosen);
            }
        } else if (t->chosen[index].crc != entry.value->crc) {
            test_cluster_fail(t, test_cluster_status(t, id).engine == ENGINE_RAFT ? "R5" : "P1",
                              "node %u commits a second value for slot %llu", id, llu(index));
        }
        /* The newest word counts: an earlier one may have been of a node that was lied to. */
        t->chosen[index] = (struct test_chosen){entry.value->crc, command.sequence};
        if (t->watched != 0 && t->watched_us == 0 && command.sequence == t->watched) {
            t->watched_us = t->now_us;
        }
        n->applied = index;
        if (t->hooks.applied != NULL) {
            t->hooks.applied(t->hooks.ctx, id, &entry);
        }
    }
}

/* Returns the value that a running node knows to be chosen for this slot, or NULL. Values after
 * the end of a configuration are void. */
static const struct value *known_value(const struct test_cluster *t, uint64_t index)
{
    for (uint32_t i = 1; i <= t->options.nodes; i++) {
        const struct test_engine *e = &t->nodes[i].engine;
        const struct slot *s = e->consensus == NULL ? NULL : log_slot(e->log, index);
        if (s != NULL && s->state == SLOT_CHOSEN &&
            epoch_configuration(s->epoch) == t->stop_signs) {
            return s->value;
        }
    }
    return NULL;
}

uint64_t test_cluster_floor(const struct test_cluster *t)
{
    uint64_t floor = t->committed;
    const struct value *next;
    while ((next = known_value(t, floor + 1)) != NULL && next->kind != VALUE_CONFIG) {
        floor++;
    }
    return next == NULL ? floor : floor + 1;
}

void test_cluster_take_reads(struct test_cluster *t, const struct ready *ready)
{
    for (uint32_t i = 0; i < ready->reads_count; i++) {
        const struct read_state *r = &ready->reads[i];
        if (r->ctx == 0 || r->ctx > t->reads_count) {
            test_cluster_fail(t, "consensus_read",
                              "an answer to a read that nobody asked for: %llu", llu(r->ctx));
            continue;
        }
        struct test_read *read = &t->reads[r->ctx - 1];
        if (read->err != ERR_AGAIN) {
            test_cluster_fail(t, "consensus_read", "read %llu answered twice", llu(r->ctx));
        }
        read->err = r->err;
        read->index = r->index;
        if (r->err == OK && r->index < read->floor) {
            test_cluster_fail(
                t, "R9", "node %u reads at slot %llu, but slot %llu was committed before the read",
                read->node, llu(r->index), llu(read->floor));
        }
    }
}

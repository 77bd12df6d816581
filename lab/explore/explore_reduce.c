/*
 * explore_reduce.c - the states that the search keeps, and why it may leave out the others.
 *
 * The verdict on a step depends on the node's state, its input and the monitor. Three reductions
 * keep every verdict, and a shortest path to it. test_explore.c compares with options.unreduced.
 *
 * Silent steps. A step is silent if it sends nothing, and changes neither the monitor nor a commit.
 * No other node can notice or prevent it. So in any run it can wait until just before the next step
 * of its node. The search takes only such runs: after a silent step it is that node's turn again.
 *
 * Covered states. A state covers another if both have the same core (nodes, monitor, budgets), and
 * losing messages turns the first into the second. Nothing forces a delivery. So the first can take
 * every step of the second, and the results cover each other again.
 * A state behind silent steps also covers one in which it is anybody's turn: all runs from there
 * are runs from the state before the silent steps, which the search has expanded. The reverse does
 * not count, because the two would then rely on each other.
 *
 * Spent messages. A node that has ended its configuration ignores stop-signs and pull replies until
 * it crashes, and a crash takes them along. To a message of the old configuration it at most
 * answers with those two (border_pull.c). That is in vain if the sender has ended for good. And
 * unless the message is a pull, the node needs a time-out before it answers again. The search drops
 * such a message, but only after the real node has taken it without a change. All this holds
 * only between two nodes that always vote: an observer pulls under both configurations.
 */
#include <string.h>

#include "base/hash/hash.h"
#include "base/mem.h"
#include "lab/explore/explore_internal.h"

enum { CORE_SIZE = offsetof(struct ex_state, net.at) };

static bool always_votes(const struct explorer *x, uint32_t node)
{
    return ex_votes(x, 0, node) && ex_votes(x, 1, node);
}

static bool spent(struct explorer *x, const struct ex_state *s, uint32_t message)
{
    const struct message *m = x->messages[message].message;
    uint32_t local = s->local[m->to - 1];
    const struct ex_local *sender = &x->locals[s->local[m->from - 1]];
    bool ignored = m->type == MSG_STOP_SIGN || m->type == MSG_PULL_REPLY;
    bool in_vain = sender->end != 0 || (sender->ended && s->crashes == 0);
    bool unanswered = m->type != MSG_PULL && s->timeouts == 0;
    return x->locals[local].ended && always_votes(x, m->from) && always_votes(x, m->to) &&
           (ignored || (m->stamp.number == 0 && (in_vain || unanswered))) &&
           ex_outcome_of(x, local, EX_INPUT(EX_DELIVER, m->to, message))->to == local;
}

void ex_reduce(struct explorer *x, const struct ex_state *before, const struct ex_outcome *o,
               struct ex_state *s)
{
    uint32_t kind = EX_INPUT_KIND(o->input);
    uint32_t node = EX_INPUT_NODE(o->input);
    if (x->options.unreduced || kind == EX_START) {
        return;
    }
    /* Others can notice the rest: commands and reads are numbered, and a crash loses messages. */
    bool silent = (kind == EX_DELIVER || kind == EX_STORE || kind == EX_TIMEOUT) &&
                  intern_get(&x->tables[EX_ROWS], o->sent).size == 0 &&
                  s->monitor == before->monitor &&
                  x->locals[o->to].commit == x->locals[before->local[node - 1]].commit;
    s->turn = silent ? node : 0;
    uint32_t kept = 0;
    for (uint32_t k = 0; k < s->net.count; k++) {
        if (!spent(x, s, s->net.at[k])) {
            s->net.at[kept++] = s->net.at[k];
        }
    }
    s->net.count = kept;
}

static void count_views(struct explorer *x, const struct ex_state *s)
{
    uint64_t shared = intern_hash(&x->tables[EX_ROWS], s->monitor);
    for (uint32_t k = 0; k < x->options.nodes; k++) {
        shared = hash64_mix(shared, x->locals[s->local[k]].commit);
    }
    for (uint32_t k = 0; k < x->options.nodes; k++) {
        const struct ex_local *l = &x->locals[s->local[k]];
        uint64_t hash = hash64_mix(shared, intern_hash(&x->tables[EX_ROWS], l->view));
        hash = hash64_mix(hash, intern_hash(&x->tables[EX_ROWS], l->disk));
        hash = hash64_mix(hash, l->epoch);
        hash = hash64_mix(hash, (uint64_t) l->role << 16 | (uint64_t) l->life << 8 | l->node);
        bool fresh;
        (void) intern_put(&x->tables[EX_SEEN], bytes_of(&hash, sizeof hash), &fresh);
        if (fresh) {
            x->result->views++;
            x->result->views_hash += hash;
        }
    }
}

/* Has the node committed a command under its present configuration? */
static bool has_served(const struct explorer *x, const struct ex_local *l)
{
    const struct ex_view *view = (const void *) intern_get(&x->tables[EX_ROWS], l->view).data;
    uint32_t slot = l->commit;
    while (slot > l->end && view[slot - 1].value == EX_VALUE_NOOP) {
        slot--;
    }
    return slot > l->end;
}

/* `fresh`: no state before had this core. */
static void count(struct explorer *x, const struct ex_state *s, bool fresh)
{
    struct explore_result *r = x->result;
    bool changed = true;
    bool served = true;
    for (uint32_t k = 0; k < x->options.nodes; k++) {
        changed = changed && x->locals[s->local[k]].end != 0;
        served =
            served && changed && (!ex_votes(x, 1, k + 1) || has_served(x, &x->locals[s->local[k]]));
    }
    r->changed += changed ? 1 : 0;
    r->served += served ? 1 : 0;
    r->states++;
    r->crashed += s->crashes < x->options.crashes ? 1 : 0;
    if (!fresh) {
        return;
    }
    r->chosen_max = u64_max(r->chosen_max, ex_monitor_chosen(x, s->monitor));
    r->led_max = u64_max(r->led_max, ex_monitor_led(x, s->monitor));
    if (x->options.count_views) {
        count_views(x, s);
    }
}

/* Do the messages of `less` stand in `more`, in the same order? */
static bool covers(struct bytes more, struct bytes less)
{
    const size_t step = sizeof(uint32_t);
    size_t found = 0;
    for (size_t at = 0; found < less.size && more.size - at >= less.size - found; at += step) {
        found += memcmp(more.data + at, less.data + found, step) == 0 ? step : 0;
    }
    return found == less.size;
}

void ex_visit(struct explorer *x, const struct ex_state *s, struct ex_edge edge)
{
    const struct bytes net = bytes_of(s->net.at, s->net.count * sizeof s->net.at[0]);
    bool fresh;
    /* Unreduced, the messages count as part of the core. Then a state covers only itself. */
    size_t size = CORE_SIZE + (x->options.unreduced ? net.size : 0);
    uint32_t core = intern_put(&x->tables[EX_CORES], bytes_of(s, size), &fresh);
    if (fresh) {
        x->newest = row_grow(x->newest, core, sizeof *x->newest);
        x->newest[core] = EX_NONE;
    }
    if (s->turn != 0 && core == x->visits[edge.parent].core) {
        return; /* the step has only lost a message */
    }
    /* No sibling covers another. So if this state covers one of them, none covers this state. */
    for (uint32_t *link = &x->newest[core]; *link != EX_NONE;) {
        struct ex_visit *v = &x->visits[*link];
        const struct bytes other = intern_get(&x->tables[EX_NETS], v->net);
        if ((s->turn == 0 || v->turn == s->turn) && covers(other, net)) {
            return;
        }
        if ((v->turn == 0 || s->turn == v->turn) && covers(net, other)) {
            v->covered = *link >= x->level;
            *link = v->sibling;
        } else {
            link = &v->sibling;
        }
    }
    uint32_t number = (uint32_t) x->result->states;
    x->visits = row_grow(x->visits, number, sizeof *x->visits);
    x->visits[number] = (struct ex_visit){.edge = edge,
                                          .core = core,
                                          .turn = (uint8_t) s->turn,
                                          .net = intern_put(&x->tables[EX_NETS], net, NULL),
                                          .sibling = x->newest[core]};
    x->newest[core] = number;
    count(x, s, fresh);
}

struct ex_state ex_state_at(const struct explorer *x, uint32_t number)
{
    struct ex_state s;
    memcpy(&s, intern_get(&x->tables[EX_CORES], x->visits[number].core).data, CORE_SIZE);
    ex_net_fill(&s.net, intern_get(&x->tables[EX_NETS], x->visits[number].net));
    s.turn = x->visits[number].turn;
    return s;
}

void ex_net_fill(struct ex_net *n, struct bytes row)
{
    n->count = (uint32_t) (row.size / sizeof n->at[0]);
    memcpy(n->at, row.data, row.size);
}

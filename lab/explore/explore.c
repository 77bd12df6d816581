/*
 * explore.c - states of the cluster and the search through them. See explore.h.
 *
 * A state is: the state of each node, the messages in flight, what the properties remember, and
 * what is left of the budgets. It is stored whole (by the numbers of its parts), so equal
 * means equal: nothing rests on a hash of it.
 *
 * Some choices are left out because others cover them:
 * - Losing a message. Nothing forces a delivery, so a message that stays in flight for ever is one
 *   that was lost, and no property speaks of messages in flight.
 * - Being down for a while. A node that starts at once and is given nothing does what one that is
 *   down does; what is sent to it meanwhile may stay in flight.
 * - A crash that leaves a write that was not yet reported durable: it is STORE and then CRASH,
 *   with what STORE let go staying in flight.
 * - Delivering equal messages in different orders.
 * In each case the states left out differ from visited ones in messages in flight only, of which
 * the visited one has more. explore_reduce.c leaves out more.
 *
 * A crash takes along what is in flight to the node, as its connections end; what it sent stays
 * until the receiver has heard of the new life (kv/replica/core/mailbox.c).
 */
#include "lab/explore/explore.h"

#include <setjmp.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/explore/explore_internal.h"

enum {
    TEXT_MAX = 1 << 20,
    STOP_EVERY = 1024, /* states between two questions whether to stop */
    SPLIT_MAX = 4,
    CALM_MAX = 1000, /* steps to a start */
};

static const char *const start_names[] = {
#define X(name, word) [EXPLORE_##name] = word,
    EXPLORE_START_MAP(X)
#undef X
};

const char *explore_start_name(uint8_t start)
{
    return start < EXPLORE_STARTS ? start_names[start] : NULL;
}

void explore_options_init(struct explore_options *o, const struct engine_ops *engine)
{
    *o = (struct explore_options) {
        .engine = engine,
        .nodes = EXPLORE_DEFAULT_NODES,
        .callers = EXPLORE_DEFAULT_CALLERS,
        .commands = EXPLORE_DEFAULT_COMMANDS,
        .timeouts = EXPLORE_DEFAULT_TIMEOUTS,
        .crashes = EXPLORE_DEFAULT_CRASHES,
        .start = EXPLORE_LED,
        .states_max = EXPLORE_DEFAULT_STATES_MAX,
        .observe = EXPLORE_DEFAULT_OBSERVE,
    };
}

/* Messages in flight. */

static uint64_t link_of(const struct explorer *x, uint32_t message)
{
    const struct message *m = x->messages[message].message;
    return (uint64_t) m->to << 8 | m->from;
}

/* Does a stand behind b, which was sent later? */
static bool net_behind(const struct explorer *x, uint32_t a, uint32_t b)
{
    if (x->options.fifo) {
        return link_of(x, a) > link_of(x, b);
    }
    uint64_t hash_a = intern_hash(&x->tables[EX_MESSAGES], a);
    uint64_t hash_b = intern_hash(&x->tables[EX_MESSAGES], b);
    return hash_a > hash_b || (hash_a == hash_b && a > b);
}

static bool net_add(const struct explorer *x, struct ex_net *n, uint32_t message)
{
    if (n->count == EX_NET_MAX) {
        return false;
    }
    uint32_t at = n->count;
    while (at > 0 && net_behind(x, n->at[at - 1], message)) {
        at--;
    }
    memmove(&n->at[at + 1], &n->at[at], (n->count - at) * sizeof n->at[0]);
    n->at[at] = message;
    n->count++;
    return true;
}

/* With options.fifo what was sent before it on its link is lost. */
static void net_take(const struct explorer *x, struct ex_net *n, uint32_t message)
{
    uint32_t at = 0;
    while (n->at[at] != message) {
        at++;
        ASSERT(at < n->count);
    }
    uint32_t first = at;
    while (x->options.fifo && first > 0 && link_of(x, n->at[first - 1]) == link_of(x, message)) {
        first--;
    }
    n->count -= at + 1 - first;
    memmove(&n->at[first], &n->at[at + 1], (n->count - first) * sizeof n->at[0]);
}

/* What will never be taken: for an earlier life of a node that crashed, from an earlier life of a
 * peer that the node has heard of since. */
static void net_purge(const struct explorer *x, struct ex_net *n, uint32_t node, bool crashed,
                      const uint8_t *known)
{
    uint32_t kept = 0;
    for (uint32_t k = 0; k < n->count; k++) {
        const struct ex_message *m = &x->messages[n->at[k]];
        if (m->message->to != node || (!crashed && m->life >= known[m->message->from])) {
            n->at[kept++] = n->at[k];
        }
    }
    n->count = kept;
}

/* Transitions. */

/* False: too many messages. */
static bool net_after(struct explorer *x, const struct ex_outcome *o, struct ex_net *n)
{
    struct ex_net sent;
    uint32_t kind = EX_INPUT_KIND(o->input);
    uint32_t node = EX_INPUT_NODE(o->input);
    if (kind == EX_CRASH || o->new_life) {
        net_purge(x, n, node, kind == EX_CRASH, x->locals[o->to].known);
    }
    ex_net_fill(&sent, intern_get(&x->tables[EX_ROWS], o->sent));
    for (uint32_t k = 0; k < sent.count; k++) {
        if (!net_add(x, n, sent.at[k])) {
            return false;
        }
    }
    return true;
}

static enum ex_next ex_next(struct explorer *x, const struct ex_state *s, uint32_t input,
                            struct ex_state *ret_next)
{
    uint32_t node = EX_INPUT_NODE(input);
    uint32_t kind = EX_INPUT_KIND(input);
    uint32_t local = s->local[node - 1];
    bool again = kind == EX_AGAIN;
    /* A copy: what comes next may look for other outcomes. */
    const struct ex_outcome o =
        *ex_outcome_of(x, local, again ? EX_INPUT(EX_DELIVER, node, EX_INPUT_ARG(input)) : input);
    if (o.bad != 0) {
        memcpy(&x->bad, intern_get(&x->tables[EX_ROWS], o.bad - 1).data, sizeof x->bad);
        return EX_NEXT_BAD;
    }
    if (o.beyond) {
        return EX_NEXT_BEYOND;
    }
    struct ex_state next = *s;
    next.local[node - 1] = o.to;
    if (kind == EX_DELIVER) {
        net_take(x, &next.net, EX_INPUT_ARG(input));
    }
    if (!net_after(x, &o, &next.net)) {
        return EX_NEXT_BEYOND;
    }
    next.timeouts = (uint8_t) (next.timeouts - (kind == EX_TIMEOUT ? 1 : 0));
    next.crashes = (uint8_t) (next.crashes - (kind == EX_CRASH ? 1 : 0));
    next.duplicates = (uint8_t) (next.duplicates - (again ? 1 : 0));
    next.callers = (uint8_t) (next.callers - (kind == EX_CHANGE ? 1 : 0));
    next.commands = (uint8_t) (next.commands + (kind == EX_PROPOSE ? 1 : 0));
    next.reads = (uint8_t) (next.reads + (kind == EX_READ ? 1 : 0));
    enum ex_next result = ex_rules_outcome(x, local, input, &o, &next.monitor);
    if (result == EX_NEXT_OK) {
        ex_reduce(x, s, &o, &next);
        *ret_next = next;
    }
    return result;
}

/* What may happen in a state, in an order that is the same in every run. */
static uint32_t choices_of(struct explorer *x, const struct ex_state *s, uint32_t *choices)
{
    const struct explore_options *o = &x->options;
    uint32_t count = 0;
    uint32_t commands = s->commands;
    uint32_t reads = s->reads;
    const struct ex_net *n = &s->net;
    for (uint32_t node = 1; node <= o->nodes; node++) {
        const struct ex_local *l = &x->locals[s->local[node - 1]];
        bool proposes = l->proposes && (o->proposers == 0 || node <= o->proposers);
        if (l->writes) {
            choices[count++] = EX_INPUT(EX_STORE, node, 0);
        }
        if (proposes && commands < o->commands) {
            choices[count++] = EX_INPUT(EX_PROPOSE, node, commands + 1);
        }
        if (proposes && l->end == 0 && s->callers > 0) {
            choices[count++] = EX_INPUT(EX_CHANGE, node, 0);
        }
        if (reads < o->reads) {
            choices[count++] = EX_INPUT(EX_READ, node, reads + 1);
        }
        if (l->deadline_us != UINT64_MAX && s->timeouts > 0) {
            choices[count++] = EX_INPUT(EX_TIMEOUT, node, 0);
        }
        if (s->crashes > 0) {
            choices[count++] = EX_INPUT(EX_CRASH, node, 0);
        }
    }
    for (uint32_t k = 0; k < n->count; k++) {
        uint32_t first = 0; /* of equal ones: with options.fifo the one that loses least */
        while (n->at[first] != n->at[k]) {
            first++;
        }
        if (first < k) {
            continue;
        }
        uint32_t to = x->messages[n->at[k]].message->to;
        choices[count++] = EX_INPUT(EX_DELIVER, to, n->at[k]);
        if (s->duplicates > 0) {
            choices[count++] = EX_INPUT(EX_AGAIN, to, n->at[k]);
        }
    }
    ASSERT(count <= EX_CHOICES_MAX);
    return count;
}

/* ---- Starts: not counted against any budget; nothing moves any more after x->bad ---- */

static void move(struct explorer *x, struct ex_state *s, uint32_t input)
{
    const struct ex_state budgets = *s;
    if (x->bad.text[0] != '\0') {
        return;
    }
    s->timeouts = 1;
    if (x->start_count == EX_START_MAX || ex_next(x, s, input, s) != EX_NEXT_OK) {
        ex_bad(x, "", "the initial state does not fit into the tables");
        return;
    }
    x->start_inputs[x->start_count++] = input;
    s->timeouts = budgets.timeouts;
    s->turn = 0;
    s->commands = budgets.commands;
}

/* Delivers and stores until there is nothing left. */
static void calm(struct explorer *x, struct ex_state *s)
{
    uint32_t choices[EX_CHOICES_MAX];
    for (uint32_t steps = 0; steps < CALM_MAX && x->bad.text[0] == '\0'; steps++) {
        uint32_t count = choices_of(x, s, choices);
        uint32_t at = 0;
        while (at < count && EX_INPUT_KIND(choices[at]) != EX_STORE &&
               EX_INPUT_KIND(choices[at]) != EX_DELIVER) {
            at++;
        }
        if (at == count) {
            return;
        }
        move(x, s, choices[at]);
    }
    ex_bad(x, "", "the initial state does not settle");
}

static uint32_t node_with(const struct explorer *x, const struct ex_state *s, uint8_t role)
{
    uint32_t node = x->options.nodes;
    while (node > 0 && x->locals[s->local[node - 1]].role != role) {
        node--;
    }
    return node;
}

static uint32_t node_due(const struct explorer *x, const struct ex_state *s)
{
    uint32_t due = 1;
    for (uint32_t node = 2; node <= x->options.nodes; node++) {
        if (x->locals[s->local[node - 1]].deadline_us < x->locals[s->local[due - 1]].deadline_us) {
            due = node;
        }
    }
    return due;
}

/* Lets time pass until a node has this role: with options.product on all clocks alike, as
 * eligibility wants it (each must have heard the others of late); else on that of node 1 only. */
static void until_role(struct explorer *x, struct ex_state *s, uint8_t role)
{
    bool all = x->options.product;
    for (uint32_t k = 0; k < CALM_MAX && x->bad.text[0] == '\0'; k++) {
        move(x, s, EX_INPUT(EX_TIMEOUT, all ? node_due(x, s) : 1, 0));
        if (node_with(x, s, role) == 0 && (all || role == ROLE_LEADER)) {
            calm(x, s);
        }
        if (node_with(x, s, role) != 0) {
            return;
        }
    }
    ex_bad(x, "", "no node becomes %s", consensus_role_name(role));
}

/* Two nodes stand, or propose for the same slot, and nothing of it is delivered. */
static void split(struct explorer *x, struct ex_state *s, bool leaders)
{
    if (leaders) {
        until_role(x, s, ROLE_CANDIDATE);
        uint32_t node = node_with(x, s, ROLE_CANDIDATE) % x->voters[0].count + 1;
        for (uint32_t k = 0; k < SPLIT_MAX; k++) {
            if (x->locals[s->local[node - 1]].role != ROLE_CANDIDATE) {
                move(x, s, EX_INPUT(EX_TIMEOUT, node, 0)); /* if it may */
            }
        }
        return;
    }
    for (uint32_t node = 1; node <= u64_min(2, x->options.commands); node++) {
        move(x, s, EX_INPUT(EX_PROPOSE, u64_min(node, x->options.nodes), node));
        s->commands++;
    }
}

/* The first state, after the start asked for; or x->bad. */
static struct ex_state begin(struct explorer *x)
{
    const struct explore_options *o = &x->options;
    bool leaders = engine_has_leader(o->engine);
    struct ex_state s = {
        .monitor = ex_monitor_new(x),
        .timeouts = (uint8_t) o->timeouts,
        .crashes = (uint8_t) o->crashes,
        .duplicates = (uint8_t) o->duplicates,
        .callers = (uint8_t) (o->next == NULL ? 0 : o->callers),
    };
    memset(s.local, 0xff, sizeof s.local); /* EX_NONE */
    for (uint32_t node = 1; node <= o->nodes; node++) {
        move(x, &s, EX_INPUT(EX_START, node, 0));
    }
    if (x->bad.text[0] != '\0' || o->start == EXPLORE_EMPTY) {
        return s;
    }
    calm(x, &s);
    if (o->start == EXPLORE_LED) {
        if (leaders) {
            until_role(x, &s, ROLE_LEADER);
        } else {
            move(x, &s, EX_INPUT(EX_PROPOSE, 1, o->commands + 1));
        }
        calm(x, &s);
    } else if (o->start == EXPLORE_SPLIT) {
        split(x, &s, leaders);
    }
    return s;
}

/* The search. */

/* The inputs that lead to a state. */
static uint32_t path_to(const struct explorer *x, uint32_t state, uint32_t path[EX_PATH_MAX])
{
    uint32_t length = 0;
    for (uint32_t at = state; at != 0; at = x->visits[at].edge.parent) {
        length++;
    }
    ASSERT(length < EX_PATH_MAX);
    uint32_t left = length;
    for (uint32_t at = state; at != 0; at = x->visits[at].edge.parent) {
        path[--left] = x->visits[at].edge.input;
    }
    return length;
}

/* x->bad ends the search. */
static void red(struct explorer *x)
{
    struct explore_result *r = x->result;
    r->red = true;
    r->bound = "a violation";
    memcpy(r->property, x->bad.property, sizeof r->property);
    memcpy(r->text, x->bad.text, sizeof r->text);
    x->bad.text[0] = '\0';
}

/* It happened when this state got this input: tells the way there. */
static void red_at(struct explorer *x, uint32_t state, uint32_t input)
{
    struct explore_result *r = x->result;
    uint32_t path[EX_PATH_MAX];
    uint32_t choices[EX_CHOICES_MAX];
    uint32_t length = path_to(x, state, path);
    struct ex_state s = ex_state_at(x, 0);
    red(x);
    path[length++] = input;
    for (uint32_t k = 0; k < length; k++) {
        uint32_t count = choices_of(x, &s, choices);
        uint32_t at = 0;
        while (at < count && choices[at] != path[k]) {
            at++;
        }
        ASSERT(at < count);
        ERR_IGNORE(buf_printf(&r->code, ".%u", at)); /* a long one is cut off */
        ex_text_input(x, path[k], &r->path);
        if (k + 1 < length) {
            enum ex_next next = ex_next(x, &s, path[k], &s);
            ASSERT(next == EX_NEXT_OK);
        }
    }
    ex_text_state(x, &s, &r->path);
}

/* False: a violation. */
static bool expand(struct explorer *x, uint32_t number)
{
    uint32_t choices[EX_CHOICES_MAX];
    const struct ex_state s = ex_state_at(x, number);
    uint32_t count = choices_of(x, &s, choices);
    x->trying = number;
    for (uint32_t k = 0; k < count; k++) {
        struct ex_state next;
        if (s.turn != 0 && s.turn != EX_INPUT_NODE(choices[k])) {
            continue;
        }
        x->trying_input = choices[k];
        enum ex_next result = ex_next(x, &s, choices[k], &next);
        if (result == EX_NEXT_BAD) {
            red_at(x, number, choices[k]);
            return false;
        }
        if (result == EX_NEXT_BEYOND) {
            x->result->beyond++;
        } else {
            x->result->transitions++;
            ex_visit(x, &next, (struct ex_edge){number, choices[k]});
        }
    }
    return true;
}

static const char *bound_of(struct explorer *x, uint64_t at)
{
    const struct explore_options *o = &x->options;
    if (x->result->states >= u64_min(o->states_max, UINT32_MAX - EX_CHOICES_MAX)) {
        return "the state limit";
    }
    if (o->depth != 0 && x->result->depth_complete == o->depth) {
        return "the depth limit";
    }
    return at % STOP_EVERY == 0 && o->stop != NULL && o->stop(o->ctx) ? "time" : NULL;
}

/* Runs some of the ways to states again. */
static void observe(struct explorer *x)
{
    struct explore_result *r = x->result;
    uint64_t stride = r->states / u64_max(x->options.observe, 1) + 1;
    for (uint64_t at = 0; at < r->states && x->options.observe > 0 && !r->red; at += stride) {
        uint32_t state = (uint32_t) (r->states - 1 - at);
        uint32_t path[EX_PATH_MAX];
        r->observed++;
        if (ex_observe(x, path, path_to(x, state, path))) {
            continue;
        }
        if (state == 0) {
            red(x);
        } else {
            red_at(x, x->visits[state].edge.parent, x->visits[state].edge.input);
        }
    }
}

static void search(struct explorer *x, const struct ex_state *first)
{
    struct explore_result *r = x->result;
    ex_visit(x, first, (struct ex_edge){0, 0});
    x->level = 1;
    const char *bound = NULL;
    for (uint64_t at = 0; at < r->states && bound == NULL; at++) {
        if (at == x->level) {
            r->depth_complete++;
            x->level = r->states;
        }
        bound = bound_of(x, at);
        if (bound == NULL && !x->visits[at].covered && !expand(x, (uint32_t) at)) {
            bound = r->bound;
        }
    }
    if (!r->red) {
        observe(x);
    }
    r->depth_reached = r->depth_complete + (r->states > x->level || r->red ? 1 : 0);
    r->complete = bound == NULL && r->beyond == 0 && !r->red;
    r->bound = r->red          ? r->bound
               : bound != NULL ? bound
               : r->complete   ? "nothing: the space is exhausted"
                               : "the size of the explorer's tables";
}

/* ---- Replay ---- */

/* The next choice of the code; EX_NONE: there is no such choice. */
static uint32_t next_choice(struct explorer *x, const struct ex_state *s, const char **at,
                            struct buf *error)
{
    uint32_t choices[EX_CHOICES_MAX];
    char *end;
    uint32_t count = choices_of(x, s, choices);
    bool number = **at == '.' && (*at)[1] >= '0' && (*at)[1] <= '9';
    unsigned long choice = number ? strtoul(*at + 1, &end, 10) : count;
    if (choice >= count) {
        ERR_IGNORE(buf_printf(error,
                              "`%.12s`: not one of the %u choices; the path is truncated or from "
                              "another version",
                              *at, count));
        return EX_NONE;
    }
    *at = end;
    return choices[choice];
}

/* Errors: ERR_INVALID. */
static int replay(struct explorer *x, struct ex_state *s, const char *at, struct buf *error)
{
    struct explore_result *r = x->result;
    uint32_t path[EX_PATH_MAX];
    ex_text_state(x, s, &r->path);
    while (*at != '\0' && !r->red) {
        uint32_t input = r->depth_reached < EX_PATH_MAX ? next_choice(x, s, &at, error) : EX_NONE;
        if (input == EX_NONE) {
            return ERR_INVALID;
        }
        path[r->depth_reached++] = input;
        ex_text_input(x, input, &r->path);
        if (ex_next(x, s, input, s) == EX_NEXT_BAD) {
            red(x);
        }
        ex_text_state(x, s, &r->path);
    }
    if (!r->red && !ex_observe(x, path, r->depth_reached)) {
        red(x);
    }
    return OK;
}

/* ---- Runs ---- */

/* An assertion that fails inside an engine ends the search, not the program: it is a violation like
 * others, and its path is wanted. A signal handler gets no context, so this cannot be passed on. */
static sigjmp_buf escape;

static void on_abort(int number)
{
    (void) number;
    siglongjmp(escape, 1);
}

/* Searches, or follows `choices` if it is not NULL. Errors: ERR_INVALID (such a choice does not
 * exist). */
static int run(const struct explore_options *o, const char *choices,
               struct explore_result *ret_result, struct buf *error)
{
    const struct sigaction action = {.sa_handler = on_abort};
    struct sigaction before;
    struct explorer *x = xcalloc(1, sizeof *x);
    volatile int err = OK;
    ASSERT(o->nodes >= 1 && o->nodes <= EXPLORE_NODES_MAX);
    ASSERT(o->commands <= EXPLORE_COMMANDS_MAX && o->reads <= EXPLORE_READS_MAX);
    ASSERT(u64_max(o->timeouts, u64_max(o->crashes, o->duplicates)) <= EXPLORE_BUDGET_MAX);
    *ret_result = (struct explore_result){.bound = ""};
    buf_init(&ret_result->path, TEXT_MAX);
    buf_init(&ret_result->code, TEXT_MAX);
    x->options = *o;
    x->options.unreduced = o->unreduced || o->histories;
    x->result = ret_result;
    x->trying = EX_NONE;
    ex_nodes_init(x);
    ex_text_code(&x->options, &ret_result->code);
    ERR_IGNORE(buf_printf(&ret_result->path, "start %s\n", explore_start_name(o->start)));
    (void) sigaction(SIGABRT, &action, &before); /* the signal exists */
    if (sigsetjmp(escape, 1) != 0) {
        /* What the assertion said is on stderr. */
        x->bad = (struct ex_violation){.property = "", .text = "an assertion failed in the engine"};
        x->repeating = false;
        if (x->trying == EX_NONE) {
            red(x);
        } else {
            red_at(x, x->trying, x->trying_input);
            ret_result->depth_reached = ret_result->depth_complete + 1;
        }
    } else {
        struct ex_state first = begin(x);
        if (x->bad.text[0] != '\0') {
            red(x);
        } else if (choices != NULL) {
            err = replay(x, &first, choices, error);
        } else {
            search(x, &first);
        }
    }
    (void) sigaction(SIGABRT, &before, NULL);
    ret_result->local_states = x->tables[EX_LOCALS].count;
    ret_result->messages = x->tables[EX_MESSAGES].count;
    ex_nodes_release(x);
    free(x->visits);
    free(x->newest);
    free(x);
    return err;
}

void explore_run(const struct explore_options *options, struct explore_result *ret_result)
{
    int err = run(options, NULL, ret_result, NULL);
    ASSERT(err == OK);
}

int explore_replay(const char *code, struct explore_result *ret_result, struct buf *error)
{
    struct explore_options o;
    const char *choices;
    int err = ex_text_parse(code, &o, &choices, error);
    if (err != OK) {
        return err;
    }
    err = run(&o, choices, ret_result, error);
    if (err != OK) {
        explore_result_release(ret_result);
    }
    return err;
}

void explore_result_release(struct explore_result *r)
{
    buf_release(&r->path);
    buf_release(&r->code);
}

/*
 * run_change.c - operators, who change the configuration, and what they may be told (C8).
 *
 * An operator does what `synod cluster` does. It reads which configuration runs, and asks to end
 * that one. Without an answer it repeats its call at the next node, and it never gives up. At last
 * it asks one more node, which must give the same answer.
 *
 * A change of the members begins anew when another one came first, because the cluster makes
 * changes by itself. After a refusal that time may cure, the operator waits and tries a few times
 * more.
 */
#include <inttypes.h>

#include "base/assert.h"
#include "base/version.h"
#include "lab/run/workloads/workload.h"
#include "lab/scenario/timing/timing.h"

enum {
    TIMEOUT_ELECTIONS = 4,
    REPEAT_US = 20000,
    REFUSALS_MAX = 4,
};

enum operator_state {
    OPERATOR_FREE,
    OPERATOR_READS,
    OPERATOR_CHANGES,
    OPERATOR_ACTS,
    OPERATOR_CONFIRMS
};

struct run_operator {
    struct operators *all;
    uint8_t state; /* enum operator_state */
    struct scenario_step step;
    uint32_t subject; /* the node that the step names */
    uint32_t refusals;
    bool waits;     /* a call is open */
    bool won;       /* CONFIRMS: the first answer was OK */
    uint32_t node;  /* that it asks */
    uint32_t floor; /* operators.told when the call began */
    uint64_t wake_us;
    struct change change; /* READS: zero */
};

struct operators {
    struct workload workload;
    struct run_operator at[RUN_OPERATORS_MAX];
    uint32_t told;    /* the newest configuration that an operator was told of */
    uint64_t changes; /* the last id given to a change */
};

/* Machines. */

static void switch_off(struct run *r, uint32_t node)
{
    if (r->nodes[node].up) {
        run_note(r, node, scenario_step_note(STEP_CRASH));
        r->world->ops->stop(r->world, node, false);
    }
    r->nodes[node].out = true;
}

/* The answer may be late: another operator may have given the machine a new task meanwhile. */
static void member_changed(struct run *r, const struct run_operator *o)
{
    struct run_node *n = &r->nodes[o->subject];
    if (n->invitation > o->change.from ||
        (n->id != o->change.member && run_is_member(r, o->subject))) {
        return;
    }
    if (o->step.kind == STEP_RETIRE) {
        switch_off(r, o->subject);
    } else if (o->step.kind == STEP_ADD || o->step.kind == STEP_REPLACE) {
        switch_off(r, o->subject);
        *n = (struct run_node){.reasons = n->reasons & REASON_DISK_FAILS,
                               .life = n->life,
                               .restart_us = UINT64_MAX,
                               .invitation = o->change.from + 1};
        r->world->ops->invite(r->world, o->subject, &o->change);
        run_start_node(r, o->subject);
    }
}

/* Calls. */

static void sleep_us(struct run *r, struct run_operator *o, uint64_t us)
{
    o->wake_us = run_now(r) + us;
    run_wake(r, o->wake_us);
}

static uint32_t client_of(const struct run_operator *o)
{
    return SCENARIO_CLIENTS_MAX + (uint32_t) (o - o->all->at);
}

static void call(struct run *r, struct run_operator *o)
{
    const struct run_call call = {.client = client_of(o),
                                  .node = o->node,
                                  .bound = true,
                                  .change = &o->change,
                                  .newcomer = o->subject,
                                  .timeout_us = TIMEOUT_ELECTIONS * timing_of(r->scenario).wait_us};
    o->waits = true;
    o->floor = o->all->told;
    sleep_us(r, o, call.timeout_us + PATIENCE_US);
    r->world->ops->call(r->world, &call);
}

/* When the faults are over, only nodes that heal have to answer. */
static void ask_next_node(struct run *r, struct run_operator *o)
{
    const struct scenario *s = r->scenario;
    do {
        o->node = o->node % s->nodes + 1;
    } while (r->phase > PHASE_FAULTS && s->mode == SCENARIO_LIVENESS && !s->core[o->node]);
    sleep_us(r, o, REPEAT_US);
}

/* Returns false if all operators are busy. */
static bool step(struct workload *w, uint32_t node, const struct scenario_step *asked)
{
    struct operators *all = (struct operators *) w;
    for (uint32_t i = 0; i < RUN_OPERATORS_MAX && scenario_step_reconfigures(asked->kind); i++) {
        struct run_operator *o = &all->at[i];
        if (o->state == OPERATOR_FREE) {
            *o = (struct run_operator){.all = all,
                                       .state = OPERATOR_READS,
                                       .step = *asked,
                                       .subject = node,
                                       .node = asked->b != 0 ? asked->b : node};
            sleep_us(w->run, o, 0);
            return true;
        }
    }
    return false;
}

static void turn(struct workload *w, uint64_t now)
{
    struct operators *all = (struct operators *) w;
    struct run *r = w->run;
    for (uint32_t i = 0; i < RUN_OPERATORS_MAX && !run_over(r); i++) {
        struct run_operator *o = &all->at[i];
        if (o->state == OPERATOR_FREE || o->wake_us > now) {
            continue;
        }
        if (o->waits) {
            r->world->ops->cancel(r->world, client_of(o));
            o->waits = false;
            ask_next_node(r, o);
        } else if (o->state == OPERATOR_ACTS) {
            o->state = OPERATOR_CONFIRMS;
            ask_next_node(r, o);
            member_changed(r, o);
        } else {
            call(r, o);
        }
    }
}

static uint64_t due(const struct workload *w)
{
    const struct operators *all = (const struct operators *) w;
    uint64_t due_us = UINT64_MAX;
    for (uint32_t i = 0; i < RUN_OPERATORS_MAX; i++) {
        if (all->at[i].state != OPERATOR_FREE) {
            due_us = u64_min(due_us, all->at[i].wake_us);
        }
    }
    return due_us;
}

static bool busy(const struct workload *w)
{
    return due(w) != UINT64_MAX;
}

static void phase_ends(struct workload *w)
{
    if (w->run->phase == PHASE_STRICT && busy(w)) {
        run_fail(w->run, "R11", "the core does not answer a reconfiguration request");
    }
}

/* Answers. */

static void go_home(struct run *r, struct run_operator *o)
{
    o->state = OPERATOR_FREE;
    run_wake(r, run_now(r)); /* the end of the run may wait for it */
}

/* For a node that is no member the operator names an id that nobody has. */
static struct change change_of(const struct run_operator *o, const struct run_configuration *now)
{
    static const uint8_t kinds[STEP_KINDS] = {
        [STEP_ADD] = CHANGE_ADD,         [STEP_REMOVE] = CHANGE_REMOVE,
        [STEP_RETIRE] = CHANGE_REMOVE,   [STEP_REPLACE] = CHANGE_REPLACE,
        [STEP_PROMOTE] = CHANGE_PROMOTE, [STEP_RAISE] = CHANGE_FORMAT,
        [STEP_PRIORITIZE] = CHANGE_UPDATE};
    struct change change = {.from = now->number,
                            .kind = kinds[o->step.kind],
                            .rules = o->step.rules};
    uint8_t what = o->step.what;
    uint8_t next = (uint8_t) (now->engine % (SCENARIO_ENGINE_NEXT - 1) + 1);
    uint32_t member = now->members[o->subject].id;
    if (change.kind == CHANGE_ENGINE) {
        change.engine = what == SCENARIO_ENGINE_SAME   ? now->engine
                        : what == SCENARIO_ENGINE_NEXT ? next
                                                       : what;
    } else if (change.kind == CHANGE_FORMAT) {
        change.format = FORMAT_NEWEST;
    } else if (change.kind == CHANGE_ADD) {
        change.attributes.suffrage = what;
    } else {
        change.member = member != 0 ? member : NODE_ID_MAX;
    }
    if (change.kind == CHANGE_UPDATE) {
        change.sets_priority = true;
        change.attributes = (struct member_attributes){.has_priority = true, .priority = what};
    }
    return change;
}

/* False: it is no refusal, or none that this change can get. */
static bool take_refusal(struct run *r, struct run_operator *o, int err)
{
    const struct run_member *m = &r->configurations[o->change.from].members[o->subject];
    bool passes = err == (o->change.kind == CHANGE_FORMAT ? ERR_MEMBER_OLD : ERR_MEMBER_BEHIND) ||
                  (err == ERR_ROOM && o->change.rules != RULES_FORCE) ||
                  ((err == ERR_TOO_MANY_LEARNERS || err == ERR_TOO_FEW_STARTED) &&
                   o->change.rules == RULES_ETCD);
    bool stays =
        m->id == 0 ? err == ERR_MEMBER_UNKNOWN
        : o->change.kind == CHANGE_ADD
            ? err == ERR_MEMBER_NAME || err == ERR_MEMBER_ADDRESS || err == ERR_TOO_MANY_MEMBERS
            : m->suffrage == SUFFRAGE_VOTER && (err == ERR_MEMBER_VOTES || err == ERR_LAST_VOTER);
    if (o->state != OPERATOR_CHANGES || o->change.kind == CHANGE_ENGINE || !(passes || stays)) {
        return false;
    }
    run_count(r, COUNT_REFUSED);
    if (passes && ++o->refusals < REFUSALS_MAX && r->phase == PHASE_FAULTS) {
        sleep_us(r, o, timing_of(r->scenario).wait_us);
    } else {
        run_refused(r, &o->step,
                    err == ERR_ROOM
                        ? "the cluster would survive fewer failures (`rules force` allows that)"
                        : err_text(err));
        go_home(r, o);
    }
    return true;
}

static void take_read(struct run *r, struct run_operator *o, const struct run_configuration *told)
{
    run_configuration(r, o->node, told);
    if (told->number < o->floor) {
        run_fail(r, "R9", "node %u says that configuration %u runs; before the call, %u was known",
                 o->node, told->number, o->floor);
    }
    o->change = change_of(o, &r->configurations[told->number]);
    o->change.id = ++o->all->changes;
    o->state = OPERATOR_CHANGES;
    sleep_us(r, o, 0);
}

static void take_outcome(struct run *r, struct run_operator *o, const struct run_answer *answer)
{
    struct run_configuration told = answer->configuration;
    bool won = answer->err == OK;
    told.change = won ? o->change.id : 0;
    run_configuration(r, o->node, &told);
    const char *wrong =
        told.number != o->change.from + 1 ? "that is not the next number"
        : won && o->change.engine != 0 && told.engine != o->change.engine
            ? "it asked for another engine"
        : !won && r->configurations[told.number].change == o->change.id ? "it has won"
        : o->state == OPERATOR_CONFIRMS && won != o->won ? "it got a different answer earlier"
                                                         : NULL;
    if (wrong != NULL) {
        run_fail(r, "C8",
                 "node %u answers change %" PRIu64
                 " of configuration %u with %s and configuration %u, but %s",
                 o->node, o->change.id, o->change.from, err_name(answer->err), told.number, wrong);
    } else if (o->state == OPERATOR_CHANGES) {
        r->result->counts[COUNT_SUPERSEDED] += won ? 0 : 1;
        o->won = won;
        o->state = won ? OPERATOR_ACTS : OPERATOR_CONFIRMS;
        if (won) {
            sleep_us(r, o, 0); /* the node that answers is still in its turn */
        } else {
            ask_next_node(r, o);
        }
    } else if (!won && o->change.kind != CHANGE_ENGINE && r->phase <= PHASE_SETTLE) {
        o->state = OPERATOR_READS;
        o->change = (struct change){0};
        sleep_us(r, o, 0);
    } else {
        go_home(r, o);
    }
}

static void answered(struct workload *w, uint32_t index, const struct run_answer *answer)
{
    struct run *r = w->run;
    struct run_operator *o = &((struct operators *) w)->at[index];
    const struct run_configuration *told = &answer->configuration;
    bool reads = o->state == OPERATOR_READS;
    ASSERT(o->waits);
    o->waits = false;
    if (run_unavailable(answer->err)) {
        ask_next_node(r, o);
        return;
    }
    if (take_refusal(r, o, answer->err)) {
        return;
    }
    if ((answer->err != OK && (reads || answer->err != ERR_SUPERSEDED)) ||
        engine_by_id(told->engine) == NULL || told->number > CONFIGURATION_NUMBER_MAX) {
        run_fail(r, "C8", "node %u answers an operator with %s and names no configuration. %s",
                 o->node, err_name(answer->err), answer->text == NULL ? "" : answer->text);
        return;
    }
    o->all->told = (uint32_t) u64_max(o->all->told, told->number);
    if (reads) {
        take_read(r, o, told);
    } else {
        take_outcome(r, o, answer);
    }
}

static const struct workload_ops OPS = {
    .name = "operators",
    .first_client = SCENARIO_CLIENTS_MAX,
    .clients_max = RUN_OPERATORS_MAX,
    .due = due,
    .turn = turn,
    .answered = answered,
    .step = step,
    .phase_ends = phase_ends,
    .busy = busy,
};

struct workload *operators_new(struct run *r)
{
    return workload_new(r, &OPS, sizeof(struct operators));
}

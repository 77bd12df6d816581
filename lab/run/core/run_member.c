/*
 * run_member.c - who is a member, what an operator does to the machines, and what that makes due at
 * the end of a run.
 */
#include "lab/run/run_internal.h"

const struct run_member *run_members(const struct run *r, uint32_t number)
{
    while (!r->configurations[number].listed) {
        number--;
    }
    return r->configurations[number].members;
}

const struct run_member *run_member(const struct run *r, uint32_t node)
{
    return &run_members(r, r->newest)[node];
}

bool run_votes(const struct run_member *m)
{
    return m->id != 0 && m->suffrage == SUFFRAGE_VOTER;
}

bool run_is_member(const struct run *r, uint32_t node)
{
    return r->nodes[node].id != 0 && r->nodes[node].id == run_member(r, node)->id;
}

/* Reports of the world. */

void run_node_is(struct run *r, uint32_t node, uint32_t id)
{
    if (r->nodes[node].id != id) {
        run_count(r, COUNT_JOINS);
        r->nodes[node].lag_min = UINT64_MAX;
        r->nodes[node].chunk_max = 0;
        r->nodes[node].reasons &= REASON_DISK_FAILS; /* the others were of its old data */
    }
    r->nodes[node].id = id;
}

void run_node_removed(struct run *r, uint32_t node)
{
    run_note(r, node, "removed");
    run_count(r, COUNT_REMOVED);
    r->nodes[node].out = true;
}

void run_node_heals(struct run *r, uint32_t node)
{
    struct run_node *n = &r->nodes[node];
    if ((n->reasons & (REASON_DAMAGED | REASON_OLD_IMAGE)) == 0) {
        run_fail(r, "D4", "node %u gives up its data without a reason", node);
    }
    run_note(r, node, "asks for a new id");
    run_count(r, COUNT_HEALED);
    n->out = false;
    n->id = 0;
    n->configuration = 0;
}

/* Operators. */

static void switch_off(struct run *r, uint32_t node)
{
    if (r->nodes[node].up) {
        run_note(r, node, scenario_step_note(STEP_CRASH));
        r->world->ops->stop(r->world, node, false);
    }
    r->nodes[node].out = true;
}

/* The answer may be late: another operator may have given the machine a new task meanwhile. */
void run_member_changed(struct run *r, const struct run_operator *o)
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

/* The end. */

/* A node that lost its disk does not count: it waits to be refused. Nor does one without a state.
 */
static bool counts(const struct run *r, uint32_t node)
{
    const struct run_node *n = &r->nodes[node];
    bool empty = r->begun && (n->reasons & REASON_WIPED) != 0;
    bool heals = r->scenario->mode == SCENARIO_SAFETY || r->scenario->core[node];
    bool stateless =
        (n->reasons & REASON_DAMAGED) != 0 && n->status.applied == 0 && n->status.commit > 0;
    return (n->up || n->restart_us != UINT64_MAX) && heals && !empty && !stateless;
}

/* A leader moves for a voter that cannot reach it (consensus/reach.h), but not for an observer. */
bool run_serves(const struct run *r, uint32_t node)
{
    bool apart = engine_has_leader(run_engine(r)) &&
                 (r->links[node][r->leader].cut || r->links[r->leader][node].cut);
    return r->nodes[node].up && run_is_member(r, node) &&
           (run_votes(run_member(r, node)) || !apart);
}

bool run_majority(const struct run *r)
{
    uint32_t hub = r->scenario->hub;
    uint32_t number = 0;
    uint32_t voters = 0;
    uint32_t there = 0;
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        number = (uint32_t) u64_max(number, counts(r, i) ? r->nodes[i].configuration : 0);
    }
    const struct run_member *members = run_members(r, number);
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        bool good = run_votes(&members[i]) && members[i].id == r->nodes[i].id && counts(r, i);
        if (i == hub && !good) {
            return false;
        }
        voters += run_votes(&members[i]) ? 1 : 0;
        there += good ? 1 : 0;
    }
    return there > voters / 2;
}

const char *run_members_owed(const struct run *r)
{
    uint32_t running[SUFFRAGE_LEARNER + 1] = {0};
    uint32_t voters = 0;
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        const struct run_node *n = &r->nodes[i];
        voters += run_votes(run_member(r, i)) ? 1 : 0;
        if (n->up && run_is_member(r, i)) {
            running[run_member(r, i)->suffrage]++;
        } else if (n->up && !(n->known && n->status.stranded)) {
            return n->id == 0 ? "a node waits for its id" : "a removed node is still running";
        }
    }
    if (running[SUFFRAGE_STAGING] > 0 || running[SUFFRAGE_STANDBY] > voters % 2) {
        return "an observer is still waiting to be promoted";
    }
    uint32_t expected = r->scenario->voters;
    return expected != 0 && (voters != expected || running[SUFFRAGE_VOTER] != expected)
               ? "the script expects a different number of voters"
               : NULL;
}

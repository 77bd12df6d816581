/*
 * run_end.c - how a run ends, and what must be true then.
 *
 * Safety mode: everything heals, all nodes that are not out start, the clients finish what they
 * began, and in bounded time all nodes have applied the same (P9, R11); then every key is read once
 * more. Liveness mode: the core heals, everything else stays as broken as it is; after some time
 * every call to a core node is answered, without a new leader every other moment (R11). Both: the
 * history of the clients is linearizable (K1, K2, K3, D1), every operator has its answer, and the
 * nodes that healed run the newest configuration. run_member.c says what is due about the members.
 * Last, every watcher catches up (K5) and every lease ends (K6).
 *
 * How long it takes to catch up depends on the backlog and on the limits of the nodes. So a phase
 * that waits for a node, the last reads or a watcher goes on until half of its time has passed
 * without progress, but not forever (run_progress). Activity alone is not progress: a node must get
 * further than it has been before. So leaders that commit no-ops in turn, and a transfer that
 * starts again and again, still run into the deadline.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "lab/check/lincheck.h"
#include "lab/check/waste.h"
#include "lab/run/run_internal.h"
#include "lab/support/own_engine.h"

enum {
    LEADERS_MAX = 2, /* changes of leader in PHASE_STRICT, besides those by appointment (C4) */
    LINCHECK_STEPS_MAX = 2 * 1000 * 1000,
};

uint64_t run_elections(const struct run *r, uint64_t count)
{
    static const enum scenario_option waits[] = {OPTION_RETRY, OPTION_ELECTION_SPREAD,
                                                 OPTION_CANDIDATE, OPTION_CANDIDATE_SPREAD};
    uint64_t longest = r->scenario->options[OPTION_ELECTION];
    for (uint32_t i = 0; i < ARRAY_SIZE(waits); i++) {
        longest = u64_max(longest, r->scenario->options[waits[i]]);
    }
    return count * longest;
}

static uint64_t patience(const struct run *r)
{
    return run_elections(r, r->world->settle) + 4 * r->scenario->timeout_us + r->world->slack_us;
}

static bool must_serve(const struct run *r)
{
    return r->scenario->voters != 0 || run_majority(r);
}

/* What a script expects of the whole run. */
static void check_totals(struct run *r)
{
    const struct scenario *s = r->scenario;
    uint64_t counts[RUN_COUNTS];
    run_count_world(r, counts);
    uint64_t writes = r->result->length_counts[COUNT_WRITES_OK];
    if (writes < s->writes_min) {
        run_fail(r, "R11", "%" PRIu64 " writes were answered, but the script expects %u", writes,
                 s->writes_min);
    }
    if (s->leaders_max != 0 && r->leaders > s->leaders_max) {
        run_fail(r, "R11", "the cluster had %" PRIu64 " leaders, but the script allows %u",
                 r->leaders, s->leaders_max);
    }
    if (s->settled_us != 0 && (r->result->settle_us == 0 || r->result->settle_us > s->settled_us)) {
        run_fail(r, "R11",
                 "the nodes agreed %" PRIu64 " us after the faults (0: never), but the script "
                 "allows %" PRIu64 " us",
                 r->result->settle_us, s->settled_us);
    }
    if (s->overhead_percent != 0 &&
        counts[COUNT_BYTES] * 100 > counts[COUNT_PAYLOAD] * (100 + s->overhead_percent)) {
        run_fail(r, "N1",
                 "nodes sent %" PRIu64 " bytes for a payload of %" PRIu64 ", but the script allows "
                 "an overhead of %u %%",
                 counts[COUNT_BYTES], counts[COUNT_PAYLOAD], s->overhead_percent);
    }
    if (s->overhead_percent == 0 && s->options[OPTION_WASTE_CHECK] != 0 &&
        !own_engine_is(s->engine) &&
        waste_exceeds_bound(counts[COUNT_WASTED], counts[COUNT_PAYLOAD])) {
        run_fail(r, "N1", "nodes sent %" PRIu64 " bytes again without a loss, for a payload of "
                          "%" PRIu64, counts[COUNT_WASTED], counts[COUNT_PAYLOAD]);
    }
}

static void finish(struct run *r)
{
    const struct lincheck_options options = {.steps_max = LINCHECK_STEPS_MAX};
    struct lincheck_report report;
    enum lincheck_verdict verdict = lincheck_run(r->history, &options, &report);
    r->phase = PHASE_OVER;
    if (verdict == LINCHECK_WRONG) {
        if (!r->result->red) {
            r->result->seen_us = history_get(r->history, report.op)->return_ns / 1000;
        }
        run_fail(r, "K1", "%s", report.text);
    } else if (verdict == LINCHECK_INVALID) {
        run_fail(r, "", "the history is malformed: %s", report.text);
    } else if (verdict == LINCHECK_GAVE_UP) {
        run_count(r, COUNT_UNDECIDED);
    }
    if (r->ledger.checker != NULL) {
        (void) ledger_audit(r->ledger.checker);
    }
    check_totals(r);
    if (!r->result->red) {
        run_check_requirements(r);
    }
}

struct run_coverage run_conclude(struct run *r)
{
    struct run_coverage coverage = {.read_back = r->phase >= PHASE_DRAIN,
                                    .totals = ledger_audit(r->ledger.checker)};
    run_streams_cover(r, &coverage);
    for (uint32_t i = 0; i < r->scenario->holders; i++) {
        coverage.revoked = coverage.revoked || r->holders[i].has_revoked;
    }
    return coverage;
}

static void drain(struct run *r, bool late)
{
    bool done = run_streams_done(r, late);
    for (uint32_t i = 0; i < r->scenario->holders; i++) {
        done = done && r->holders[i].done;
    }
    if (done) {
        finish(r);
    } else if (late) {
        run_fail(r, "R11", "the cluster does not list the remaining leases");
    }
}

static void begin_drain(struct run *r)
{
    r->well_us = run_now(r);
    run_phase(r, PHASE_DRAIN, run_leases_bound_us(r) + patience(r));
    run_clients_stop(r);
    drain(r, false);
}

/* The faults are over. */

static void check_gap(struct run *r)
{
    const struct scenario *s = r->scenario;
    uint64_t limit = s->gap_elections * s->options[OPTION_ELECTION];
    if (r->write_us != 0 && r->write_us < r->length_us) {
        r->result->gap_us = u64_max(r->result->gap_us, r->length_us - r->write_us);
    }
    uint64_t gap = r->write_us == 0 ? r->length_us : r->result->gap_us;
    if (s->gap_elections != 0 && gap > limit) {
        run_fail(r, "R11",
                 "no write was answered for %" PRIu64 " us; the limit is %u election timeouts", gap,
                 s->gap_elections);
    }
}

static void check_leader(struct run *r)
{
    uint32_t wanted = r->scenario->last_leader;
    if (wanted != 0 && run_leader(r) != wanted) {
        run_fail(r, "R11", "node %u leads (0: none does), but the script expects node %u",
                 run_leader(r), wanted);
    }
}

/* Calls that have failed, or are still open, count as slow. */
static void check_median(struct run *r)
{
    uint64_t limit_us = r->scenario->median_us;
    uint32_t calls = history_count(r->history);
    uint32_t fast = 0;
    if (limit_us == 0) {
        return;
    }
    for (uint32_t i = 0; i < calls; i++) {
        const struct history_op *op = history_get(r->history, i);
        fast += op->result == HIST_OK && op->return_ns - op->call_ns <= limit_us * 1000;
    }
    if (2 * fast <= calls) {
        run_fail(r, "R11", "only %u of %u calls were answered within %" PRIu64 " us", fast, calls,
                 limit_us);
    }
}

static void heal(struct run *r)
{
    check_gap(r);
    if (engine_has_leader(run_engine(r))) { /* both depend on where the leader runs */
        check_leader(r);
        check_median(r);
    }
    if (run_over(r)) {
        return;
    }
    run_count_world(r, r->result->length_counts);
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        r->nodes[i].lag_min = UINT64_MAX;
    }
    if (r->world->unmanaged) {
        run_phase(r, PHASE_SETTLE, patience(r));
        run_clients_stop(r);
    } else if (r->scenario->mode == SCENARIO_LIVENESS) {
        run_phase(r, PHASE_GRACE, run_elections(r, r->world->grace));
        run_clients_think(r);
        run_note(r, 0, "core heals");
        run_heal(r, false);
    } else {
        run_phase(r, PHASE_SETTLE, patience(r));
        run_clients_stop(r);
        run_note(r, 0, scenario_step_note(STEP_HEAL));
        run_count(r, COUNT_HEALS);
        run_heal(r, true);
    }
}

void run_end_event(struct run *r, const struct trace_event *event)
{
    bool applies = event->kind == TRACE_APPLY || event->kind == TRACE_RESTORED;
    if (applies) {
        r->applied = u64_max(r->applied, event->index);
    }
    if (r->phase != PHASE_SETTLE && (r->phase != PHASE_GRACE || !r->scenario->core[event->node])) {
        return;
    }
    struct run_node *n = &r->nodes[event->node];
    if (applies && r->applied - event->index < n->lag_min) {
        n->lag_min = r->applied - event->index;
        n->chunk_max = 0;
        run_progress(r);
    } else if (event->kind == TRACE_SEND && event->message == MSG_REPLICA_CHUNK_ASK &&
               event->last > n->chunk_max) {
        n->chunk_max = event->last;
        run_progress(r);
    }
}

/* Safety. */

static bool agree(const struct run *r)
{
    const struct run_status *first = NULL;
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        const struct run_status *s = &r->nodes[i].status;
        if (!r->nodes[i].up || !run_is_member(r, i)) {
            continue;
        }
        first = first == NULL ? s : first;
        if (!r->nodes[i].known || s->busy || s->applied != s->commit || s->durable != s->applied ||
            s->applied != first->applied || s->hash != first->hash ||
            r->nodes[i].configuration != r->newest) {
            return false;
        }
    }
    return true;
}

static void ask_all(struct run *r, uint64_t now)
{
    r->ask_us = now + r->world->ask_us;
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        r->nodes[i].known = false;
        if (r->nodes[i].up && !r->world->unmanaged) {
            r->world->ops->ask(r->world, i);
        }
    }
}

static void fail_unsettled(struct run *r, const char *what)
{
    char text[512] = "";
    size_t used = 0;
    for (uint32_t i = 1; i <= r->scenario->nodes && used < sizeof text; i++) {
        const struct run_node *n = &r->nodes[i];
        const struct run_status *s = &n->status;
        if (!n->known) {
            used += (size_t) snprintf(text + used, sizeof text - used, " %u:%s", i,
                                      n->up    ? "silent"
                                      : n->out ? "out"
                                               : "down");
        } else {
            used +=
                (size_t) snprintf(text + used, sizeof text - used,
                                  " %u:%" PRIu64 "/%" PRIu64 "/%" PRIu64 " %016" PRIx64 " #%u%s", i,
                                  s->durable, s->applied, s->commit, s->hash, n->configuration,
                                  s->busy ? " busy" : "");
        }
    }
    run_fail(r, "R11",
             "%s; durable/applied/commit, state and configuration:%s; newest #%u; "
             "clients idle %d, operators %d",
             what, text, r->newest, run_clients_idle(r), run_operators_idle(r));
}

static void settle(struct run *r, uint64_t now)
{
    bool idle = run_clients_idle(r);
    if (idle ? now >= r->ask_us : now >= r->deadline_us) { /* a state may be lost for good */
        ask_all(r, now);
    }
    const char *owed = run_members_owed(r);
    if (idle && owed == NULL && (r->world->unmanaged || agree(r))) {
        r->result->settle_us = u64_max(now - r->length_us, 1); /* 0: it never did */
        run_phase(r, PHASE_READ_BACK, patience(r));
        run_clients_final(r);
    } else if (now >= r->deadline_us && must_serve(r)) {
        fail_unsettled(r, owed != NULL ? owed : "not settled");
    }
}

/* If every write was answered, each revision but the first belongs to one of them. That shows a
 * lost or doubled write even if nobody read its key before the next one. Leases, users and floods
 * make revisions that nobody counts. */
static void check_revisions(struct run *r)
{
    if (r->scenario->answers_us != 0 && r->scenario->holders + r->scenario->users == 0 &&
        r->scenario->options[OPTION_FLOOD] == 0 && r->revisions > 0 &&
        r->revision_floor != r->revisions + 1) {
        run_fail(r, "K2", "%" PRId64 " writes made %" PRId64 " revisions", r->revisions,
                 r->revision_floor - 1);
    }
}

static void read_back(struct run *r, uint64_t now)
{
    if (run_clients_idle(r)) {
        check_revisions(r);
        begin_drain(r);
    } else if (now >= r->deadline_us) {
        fail_unsettled(r, "the keys could not be read back");
    }
}

/* Liveness. */

static void watch(struct run *r)
{
    r->strict_timeout_us =
        u64_max(run_elections(r, r->world->strict) / 2, r->world->strict_timeout_min_us);
    run_clients_leave(r); /* those of nodes that nobody promises anything of */
    run_phase(r, PHASE_STRICT, run_elections(r, r->world->strict) + r->strict_timeout_us);
    r->strict_leaders = r->leaders;
    r->strict_newest = r->newest;
    for (uint32_t i = 0; i < r->scenario->clients; i++) {
        r->clients[i].strict_base = r->clients[i].answered;
    }
}

static void end_watch(struct run *r, uint64_t now)
{
    uint64_t leaders = r->leaders - r->strict_leaders;
    r->result->settle_us = now - r->length_us;
    for (uint32_t i = 0; i < r->scenario->clients; i++) {
        const struct run_client *c = &r->clients[i];
        if (c->answered == c->strict_base) {
            run_fail(r, "R11",
                     "client %u had no call answered for %" PRIu64
                     " us; the last one, to node %u: %s",
                     i, run_elections(r, r->world->strict), c->node, c->last);
        }
    }
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        if (r->scenario->core[i] && run_is_member(r, i) &&
            r->nodes[i].configuration < r->strict_newest) {
            run_fail(r, "R11", "node %u stays in configuration %u; the newest is %u", i,
                     r->nodes[i].configuration, r->newest);
        }
    }
    if (!run_operators_idle(r)) {
        run_fail(r, "R11", "the core does not answer a reconfiguration request");
    }
    if (leaders > LEADERS_MAX + r->newest - r->strict_newest) {
        run_fail(r, "R11", "the leader changed %" PRIu64 " times in %u election timeouts", leaders,
                 r->world->strict);
    }
    if (!run_over(r)) {
        begin_drain(r);
    }
}

void run_end_turn(struct run *r, uint64_t now)
{
    bool late = now >= r->deadline_us;
    bool due = r->phase == PHASE_SETTLE || r->phase == PHASE_READ_BACK ||
               r->phase == PHASE_STRICT || r->phase == PHASE_DRAIN;
    if (due && !must_serve(r)) {
        run_phase(r, PHASE_QUIET, run_elections(r, r->world->quiet));
    } else if (r->phase == PHASE_SETTLE) {
        settle(r, now);
    } else if (r->phase == PHASE_READ_BACK) {
        read_back(r, now);
    } else if (r->phase == PHASE_DRAIN) {
        drain(r, late);
    } else if (r->phase == PHASE_FAULTS && late) {
        heal(r);
    } else if (r->phase == PHASE_GRACE && late && r->begun) {
        watch(r);
    } else if (r->phase == PHASE_STRICT && late) {
        end_watch(r, now);
    } else if (late) { /* PHASE_QUIET; or its members have not all met yet: nobody promises anything
                        */
        finish(r);
    }
}

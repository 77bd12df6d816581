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
#include <string.h>

#include "base/assert.h"
#include "kv/membership/heal.h"
#include "lab/check/lincheck.h"
#include "lab/check/waste.h"
#include "lab/run/run_internal.h"
#include "lab/support/own_engine.h"

enum {
    LEADERS_MAX = 2, /* changes of leader in PHASE_STRICT, besides those by appointment (C4) */
    LINCHECK_STEPS_MAX = 2 * 1000 * 1000,
};

static void run_phase(struct run *r, enum run_phase phase, uint64_t patience_us)
{
    r->phase = (uint8_t) phase;
    r->phase_us = run_now(r);
    r->patience_us = patience_us;
    r->deadline_us = r->phase_us + patience_us;
    r->stopping = r->stopping || phase == PHASE_SETTLE || phase == PHASE_DRAIN;
    run_workloads_phase_begins(r);
}

static uint64_t patience(const struct run *r)
{
    return run_elections(r, r->world->settle) + 4 * r->scenario->timeout_us + r->world->slack_us;
}

static bool must_serve(const struct run *r)
{
    return director_of(r)->awaits_voters || run_majority(r);
}

/* In Basic Paxos, a value that loses its slot to a rival has to travel again. Chance decides how
 * often, so a script may give those bytes their own limit, and keep a tight one for the rest. */
static void check_overhead(struct run *r, const uint64_t *counts)
{
    const struct scenario *s = r->scenario;
    uint64_t payload = counts[COUNT_PAYLOAD];
    uint64_t duel_bytes = 0;
    if (s->duel_percent != 0 && !engine_has_leader(run_engine(r))) {
        duel_bytes = counts[COUNT_REPEATED] - counts[COUNT_WASTED];
    }
    uint64_t bytes = counts[COUNT_BYTES] - u64_min(duel_bytes, counts[COUNT_BYTES]);
    if (s->overhead_percent != 0 && bytes * 100 > payload * (100 + s->overhead_percent)) {
        run_miss(r, "overhead", "N1",
                 "nodes sent %" PRIu64 " bytes for a payload of %" PRIu64 ", which is %.1f%% more",
                 bytes, payload, 100.0 * (double) (bytes - payload) / (double) u64_max(payload, 1));
    }
    if (duel_bytes * 100 > payload * s->duel_percent) {
        run_miss(r, "duel-overhead", "N1",
                 "nodes sent %" PRIu64 " bytes again for a payload of %" PRIu64 ", which is %.1f%%",
                 duel_bytes, payload, 100.0 * (double) duel_bytes / (double) u64_max(payload, 1));
    }
}

/* What a script expects of the whole run. */
static void check_totals(struct run *r)
{
    const struct scenario *s = r->scenario;
    uint64_t counts[RUN_COUNTS];
    run_count_world(r, counts);
    uint64_t writes = r->result->length_counts[COUNT_WRITES_OK];
    if (writes < s->writes_min) {
        run_miss(r, "writes", "R11", "%" PRIu64 " writes were answered", writes);
    }
    uint64_t leaders = r->leaders - r->early_leaders;
    if (s->leaders_max != 0 && leaders > s->leaders_max) {
        run_miss(r, "leaders", "R11", "the cluster had %" PRIu64 " leaders", leaders);
    }
    if (s->settled_us != 0 && r->result->settle_us == 0) {
        run_miss(r, "settled", "R11", "the nodes never agreed");
    } else if (s->settled_us != 0 && r->result->settle_us > s->settled_us) {
        run_miss(r, "settled", "R11", "the nodes agreed %s after the faults",
                 run_time(r->result->settle_us).text);
    }
    check_overhead(r, counts);
    if (s->overhead_percent == 0 && s->options[OPTION_WASTE_CHECK] != 0 &&
        !own_engine_is(s->engine) &&
        waste_exceeds_bound(counts[COUNT_WASTED], counts[COUNT_PAYLOAD])) {
        run_fail(r, "N1", "nodes sent %" PRIu64 " bytes again without a loss, for a payload of "
                          "%" PRIu64, counts[COUNT_WASTED], counts[COUNT_PAYLOAD]);
    }
}

static void check_history(struct run *r)
{
    const struct lincheck_options options = {.steps_max = LINCHECK_STEPS_MAX};
    struct lincheck_report report;
    enum lincheck_verdict verdict = lincheck_run(r->history, &options, &report);
    if (verdict == LINCHECK_WRONG) {
        const struct violation v = lincheck_violation(r->history, &report);
        /* The first violation counts, and the ledger's revisions may reveal the cause. */
        if (strcmp(v.what, LINCHECK_NO_ORDER) == 0 && r->ledger->checker != NULL) {
            (void) ledger_audit(r->ledger->checker);
        }
        run_violate(r, &v);
    } else if (verdict == LINCHECK_INVALID) {
        run_fail(r, "", "the history is malformed: %s", report.text);
    } else if (verdict == LINCHECK_GAVE_UP) {
        run_count(r, COUNT_UNDECIDED);
    }
    if (r->ledger->checker != NULL) {
        (void) ledger_audit(r->ledger->checker);
    }
}

/* For a classic engine, an outage is a result. */
static bool is_excused(const struct run *r)
{
    return r->result->missed[0] != '\0' && r->scenario->classic && !r->scenario->expect_red;
}

/* A missed expectation fails a run last, so that every violation outranks it. */
static void fail_if_missed(struct run *r)
{
    struct run_result *result = r->result;
    bool missed = !result->red && result->missed[0] != '\0';
    if (missed && is_excused(r)) {
        result->missed[0] = '\0';
        result->property[0] = '\0';
    } else if (missed) {
        result->red = true;
        result->only_missed = true;
        size_t used =
            (size_t) snprintf(result->text, sizeof result->text, "missed %s", result->missed);
        if (run_is_void(result)) {
            (void) snprintf(result->text + used, sizeof result->text - used,
                            ". A requirement was not met either: %s", result->unmet);
        }
        result->unmet[0] = '\0';
    }
}

static void finish(struct run *r)
{
    r->phase = PHASE_OVER;
    run_workloads_phase_begins(r);
    check_history(r);
    check_totals(r);
    if (is_excused(r)) {
        r->result->unmet[0] = '\0';
    }
    if (!r->result->red) {
        run_check_requirements(r, is_excused(r));
    }
    fail_if_missed(r);
}

/* A wrong answer also outranks the lack of progress that has ended a run. */
void run_end_early(struct run *r)
{
    struct run_result *result = r->result;
    if (result->red && strcmp(result->property, "R11") == 0) {
        result->red = false;
        check_history(r);
        result->only_stuck = !result->red;
        result->red = true;
    }
}

static void drain(struct run *r, bool late)
{
    if (run_workloads_drained(r, late)) {
        finish(r);
    }
}

static void begin_drain(struct run *r)
{
    run_phase(r, PHASE_DRAIN, run_leases_bound_us(r) + patience(r));
    drain(r, false);
}

/* The faults are over. */

static void check_gap(struct run *r)
{
    uint64_t write_us = r->outages->stall.write_us;
    uint64_t since_us = write_us != 0 ? write_us : scenario_workload_us(r->scenario);
    if (since_us < r->length_us) {
        r->result->gap_us = u64_max(r->result->gap_us, r->length_us - since_us);
    }
    availability_conclude(r->availability);
}

static void check_leader(struct run *r)
{
    uint32_t wanted = r->scenario->last_leader;
    if (wanted != 0 && run_leader(r) == 0) {
        run_miss(r, "leader", "R11", "no node leads");
    } else if (wanted != 0 && run_leader(r) != wanted) {
        run_miss(r, "leader", "R11", "node %u leads", run_leader(r));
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
        run_miss(r, "median", "R11", "only %u of %u calls were answered that fast", fast, calls);
    }
}

/* A graceful stop cannot be called off. This returns how long those in progress may still take,
 * with a margin for a slow clock. */
static uint64_t stops_left_us(const struct run *r)
{
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        if (run_is_stopping(r, i)) {
            return 2 * r->scenario->options[OPTION_GRACE];
        }
    }
    return 0;
}

static void heal(struct run *r)
{
    run_workloads_phase_ends(r);
    check_gap(r);
    if (engine_has_leader(run_engine(r))) { /* both depend on where the leader runs */
        check_leader(r);
        check_median(r);
    } else if (!r->scenario->classic) {
        scenario_list_expectation(r->scenario, "leader", r->result->unchecked);
        scenario_list_expectation(r->scenario, "median", r->result->unchecked);
    }
    run_count_world(r, r->result->length_counts);
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        r->nodes[i].lag_min = UINT64_MAX;
    }
    if (r->world->unmanaged) {
        run_phase(r, PHASE_SETTLE, patience(r));
    } else if (r->scenario->mode == SCENARIO_LIVENESS) {
        run_phase(r, PHASE_GRACE, run_elections(r, r->world->grace) + stops_left_us(r));
        run_note(r, 0, "core heals");
        run_heal(r, false);
    } else {
        run_phase(r, PHASE_SETTLE, patience(r) + stops_left_us(r));
        if (scenario_troubles_disks(r->scenario)) {
            /* It can take two scrubs until a node trusts its files again. */
            r->deadline_us += 2 * (uint64_t) HEAL_PAUSE_MAX_US;
        }
        run_note(r, 0, scenario_step_note(STEP_HEAL));
        run_count(r, COUNT_HEALS);
        run_heal(r, true);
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
    director_of(r)->ask_us = now + r->world->ask_us;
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
    const char *busy = run_workloads_busy(r);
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
             "%s; durable/applied/commit, state and configuration:%s; newest #%u; busy: %s",
             what, text, r->newest, busy != NULL ? busy : "nobody");
}

/* The run waits for `expect voters` until its deadline, and then settles without them. */
static bool awaits_voters(struct run *r, uint64_t now)
{
    uint32_t voters = 0;
    uint32_t running = 0;
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        voters += run_votes(run_member(r, i));
        running += run_votes(run_member(r, i)) && r->nodes[i].up && run_is_member(r, i);
    }
    if (!director_of(r)->awaits_voters || (voters == r->scenario->voters && running == voters)) {
        return false;
    }
    if (now >= r->deadline_us) {
        run_miss(r, "voters", "R11", "the cluster has %u voters, of which %u run", voters, running);
        director_of(r)->awaits_voters = false;
        r->deadline_us = now + r->patience_us;
    }
    return true;
}

static void settle(struct run *r, uint64_t now)
{
    bool idle = run_workloads_busy(r) == NULL;
    /* Real nodes could not answer before the verdict, which would then call them all silent. */
    bool too_late = r->world->real && !r->world->unmanaged && now >= r->deadline_us;
    /* a state may be lost for good */
    if (idle ? now >= director_of(r)->ask_us && !too_late : now >= r->deadline_us) {
        ask_all(r, now);
    }
    const char *owed = run_members_owed(r);
    bool settled = idle && owed == NULL && (r->world->unmanaged || agree(r));
    bool awaits = awaits_voters(r, now);
    /* The wait for voters counts only if they come. */
    if (settled && (r->result->settle_us == 0 || (director_of(r)->awaits_voters && !awaits))) {
        r->result->settle_us = u64_max(now - r->length_us, 1); /* 0: it never did */
    }
    if (settled && !awaits) {
        run_phase(r, PHASE_READ_BACK, patience(r));
    } else if (now >= r->deadline_us && must_serve(r)) {
        fail_unsettled(r, owed != NULL ? owed : "not settled");
    }
}

static void read_back(struct run *r, uint64_t now)
{
    if (run_workloads_busy(r) == NULL) {
        run_workloads_phase_ends(r);
        begin_drain(r);
    } else if (now >= r->deadline_us) {
        fail_unsettled(r, "the keys could not be read back");
    }
}

/* Liveness. */

static void watch(struct run *r)
{
    run_workloads_phase_ends(r);
    run_phase(r, PHASE_STRICT, run_elections(r, r->world->strict) + run_strict_timeout_us(r));
    director_of(r)->strict_leaders = r->leaders;
    director_of(r)->strict_newest = r->newest;
}

static void end_watch(struct run *r, uint64_t now)
{
    uint64_t leaders = r->leaders - director_of(r)->strict_leaders;
    r->result->settle_us = now - r->length_us;
    run_workloads_phase_ends(r);
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        if (r->scenario->core[i] && run_is_member(r, i) &&
            r->nodes[i].configuration < director_of(r)->strict_newest) {
            run_fail(r, "R11", "node %u stays in configuration %u; the newest is %u", i,
                     r->nodes[i].configuration, r->newest);
        }
    }
    if (leaders > LEADERS_MAX + r->newest - director_of(r)->strict_newest) {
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

/*
 * run_require.c - has the run done what its script requires?
 *
 * A run that misses a requirement is void: it has broken no property, but it was not the run that
 * the script is about. Basic Paxos has no leader, so if it ran at any time, nothing is required of
 * leaders and elections. A requirement that the run cannot check is listed as unchecked. So is
 * `reached` if an engine without that path ran, and a counter that needs the simulator on real
 * processes. A condition or a path that such a run does see still counts.
 *
 * `never` forbids events. A repeated pre-vote starts no new election, but a node that wins an epoch
 * which is no longer the highest counts as elected.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "lab/run/run_internal.h"
#include "lab/scenario/scenario_require.h"
#include "lab/scenario/scenario_version.h"

static const struct {
    enum run_counter counter;
    bool simulated;
} COUNTS[] = {
#define X(name, word, simulated) {COUNT_##name, simulated},
    REQUIRED_COUNT_MAP(X)
#undef X
};

/* The engines that have run, as a bitmap of 1 << enum engine_id. */
static uint32_t engines_of(const struct run *r)
{
    uint32_t engines = 0;
    for (uint32_t i = 0; i <= r->newest; i++) {
        uint8_t engine = r->configurations[i].engine;
        engines |= engine != 0 && engine < 32 ? 1U << engine : 0;
    }
    return engines;
}

static bool always_had_leaders(const struct run *r)
{
    for (uint32_t i = 0; i <= r->newest; i++) {
        const struct engine_ops *engine = engine_by_id(r->configurations[i].engine);
        if (engine != NULL && !engine_has_leader(engine)) {
            return false;
        }
    }
    return true;
}

static bool can_become_true(const struct run *r, const struct scenario_when *when)
{
    bool of_leaders = when->kind == WHEN_LEADER_CHANGES || when->kind == WHEN_LEADER_IS ||
                      when->kind == WHEN_NO_LEADER || when->kind == WHEN_ELECTION ||
                      when->kind == WHEN_LEADER_ELECTED;
    return !of_leaders || always_had_leaders(r);
}

/* A foreign store has no trace, so the run sees only its processes and its answers. */
static bool can_observe(const struct run *r, const struct scenario_requirement *q)
{
    if (r->world->foreign) {
        return q->when.kind == WHEN_STOPS || (q->never && q->when.kind == WHEN_WRITES);
    }
    return can_become_true(r, &q->when);
}

static bool step_is_done(const struct run *r, uint32_t index)
{
    return director_of(r)->steps.done[index] >= u64_max(r->scenario->steps[index].when.times, 1);
}

static bool has_impossible_step(const struct run *r)
{
    for (uint32_t i = 0; i < r->scenario->steps_count; i++) {
        if (!step_is_done(r, i) && !can_become_true(r, &r->scenario->steps[i].when)) {
            return true;
        }
    }
    return false;
}

/* What a run has seen before it lost sight of a condition, as by a switch of engines, counts. */
static bool can_check(const struct run *r, uint32_t index)
{
    const struct scenario_requirement *q = &r->scenario->requirements[index];
    uint64_t times = u64_max(q->when.times, 1);
    switch (q->kind) {
    case REQUIRE_FAULTS:
        return !has_impossible_step(r);
    case REQUIRE_CONDITION:
        return can_observe(r, q) || r->trigger.seen[index].times >= times;
    case REQUIRE_COUNT:
        return !COUNTS[q->what].simulated || !r->world->real;
    case REQUIRE_MARK:
        return (engines_of(r) & ~mark_engines(q->what)) == 0 || r->result->marks[q->what] >= times;
    default:
        return always_had_leaders(r);
    }
}

/* Each function below returns whether the run has met a requirement, and otherwise prints why not.
 */

static bool often_enough(uint64_t times, const struct scenario_when *when, struct printer *why)
{
    if (times == 0) {
        printer_put(why, "never happened");
    } else if (times < when->times) {
        printer_put(why, "happened only %" PRIu64 " of %" PRIu32 " times", times, when->times);
    }
    return times >= u64_max(when->times, 1);
}

static uint64_t disk_errors_hit(const uint64_t *counts)
{
    return counts[COUNT_EIO_WRITES] + counts[COUNT_EIO_SYNCS] + counts[COUNT_ENOSPC];
}

static bool faults_happened(const struct run *r, const uint64_t *counts, struct printer *why)
{
    uint64_t failed = disk_errors_hit(counts);
    for (uint32_t i = 0; i < r->scenario->steps_count; i++) {
        const struct scenario_step *step = &r->scenario->steps[i];
        if (!step_is_done(r, i) && can_become_true(r, &step->when)) {
            printer_put(why, "`");
            scenario_put_step(why, step);
            printer_put(why, "` ");
            return often_enough(director_of(r)->steps.done[i], &step->when, why);
        }
    }
    if (failed < director_of(r)->steps.disk_errors) {
        printer_put(why, "only %" PRIu64 " of %" PRIu32 " disk errors hit a write", failed,
                    director_of(r)->steps.disk_errors);
    }
    return failed >= director_of(r)->steps.disk_errors;
}

static bool leader_was_in_place(const struct scenario_requirement *q,
                                const struct trigger_seen *seen, struct printer *why)
{
    if (seen->leader == 0) {
        printer_put(why, "there was no leader at that time");
    } else if (q->kind == REQUIRE_LEADER_AT && seen->leader != q->when.node) {
        printer_put(why, "node %" PRIu32 " led", seen->leader);
    } else if (q->kind == REQUIRE_LEADER_STAYS && seen->times > 0) {
        printer_put(why, "node %" PRIu32 " lost leadership at %.3f s", seen->leader,
                    (double) seen->first_us / 1e6);
    } else {
        return true;
    }
    return false;
}

static bool is_met(const struct run *r, uint32_t index, const uint64_t *counts, struct printer *why)
{
    const struct scenario_requirement *q = &r->scenario->requirements[index];
    const struct trigger_seen *seen = &r->trigger.seen[index];
    switch (q->kind) {
    case REQUIRE_FAULTS:
        return faults_happened(r, counts, why);
    case REQUIRE_CONDITION:
        if (q->never) {
            printer_put(why, "it happened at %.3f s", (double) seen->first_us / 1e6);
            return seen->times == 0;
        }
        return often_enough(seen->times, &q->when, why);
    case REQUIRE_COUNT:
        return often_enough(counts[COUNTS[q->what].counter], &q->when, why);
    case REQUIRE_MARK:
        return often_enough(r->result->marks[q->what], &q->when, why);
    default:
        return leader_was_in_place(q, seen, why);
    }
}

/* Unlike `require faults`, this excuses no step, because a comparison needs equal faults. */
static void name_skipped_steps(struct run *r, const uint64_t *counts)
{
    uint64_t errors_hit = disk_errors_hit(counts);
    uint32_t skipped = 0;
    struct buf first;
    buf_init(&first, sizeof r->result->skipped - sizeof ", and 4294967295 more");
    for (uint32_t i = 0; i < r->scenario->steps_count; i++) {
        const struct scenario_step *step = &r->scenario->steps[i];
        bool fails = step->kind == STEP_DISK_EIO || step->kind == STEP_DISK_ENOSPC;
        bool missed = !step_is_done(r, i);
        if (!missed && fails && errors_hit < director_of(r)->steps.disk_errors) {
            errors_hit++; /* Each error that has met no write accounts for one step. */
            missed = true;
        }
        if (missed && skipped++ == 0) {
            scenario_print_step(step, &first); /* It is cut when the buffer is full. */
        }
    }
    if (skipped > 0) {
        (void) snprintf(r->result->skipped, sizeof r->result->skipped,
                        skipped == 1 ? "%.*s" : "%.*s, and %u more", (int) first.size,
                        (const char *) first.data, skipped - 1);
    }
    buf_release(&first);
}

static void count_further_refusals(struct run *r)
{
    size_t size = strlen(r->result->refused);
    if (r->refusals > 1) {
        (void) snprintf(r->result->refused + size, sizeof r->result->refused - size,
                        "; %" PRIu32 " more refused", r->refusals - 1);
    }
}

void run_check_requirements(struct run *r, bool is_excused)
{
    const struct scenario *s = r->scenario;
    uint64_t counts[RUN_COUNTS];
    struct buf line;
    run_count_world(r, counts);
    name_skipped_steps(r, counts);
    count_further_refusals(r);
    for (uint32_t i = 0; i < s->requirements_count; i++) {
        if (!can_check(r, i)) {
            scenario_list_requirement(&s->requirements[i], r->result->unchecked);
        }
    }
    buf_init(&line, sizeof r->result->unmet - 1);
    for (uint32_t i = 0; i < s->requirements_count && !run_is_void(r->result); i++) {
        struct printer why = {.out = &line};
        /* An unchecked `require faults` still requires the steps that are possible. */
        bool is_judged = can_check(r, i) || s->requirements[i].kind == REQUIRE_FAULTS;
        if (!is_judged || (is_excused && !s->requirements[i].never)) {
            continue;
        }
        buf_clear(&line);
        scenario_put_requirement(&why, &s->requirements[i]);
        printer_put(&why, ": ");
        if (!is_met(r, i, counts, &why)) {
            (void) snprintf(r->result->unmet, sizeof r->result->unmet, "%.*s", (int) line.size,
                            (const char *) line.data);
        }
    }
    buf_release(&line);
    bool needs_an_answer = scenario_rules(s)->needs_an_answer && !is_excused;
    if (r->result->unanswered && needs_an_answer && !run_is_void(r->result)) {
        (void) snprintf(r->result->unmet, sizeof r->result->unmet, RUN_UNANSWERED_TEXT);
    }
    if (!scenario_has_clients(s) && !run_is_void(r->result)) {
        (void) snprintf(r->result->unmet, sizeof r->result->unmet,
                        "there is no client, so no answer was checked; write `clients 1` or more");
    }
}

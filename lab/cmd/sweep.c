/*
 * sweep.c - see sweep.h.
 */
#include "lab/cmd/sweep.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "lab/cmd/cmd.h"
#include "lab/run/outcome.h"

enum {
    SAVE_US = 1000000, /* how often the file is written */
    AHEAD_MAX = 4096,  /* how far the newest run may be ahead of the oldest one under way */
};

/* A run, until it is added: job j has place j % AHEAD_MAX. */
struct sweep_slot {
    bool done;
    uint64_t job;
    uint64_t cpu_us;
    struct run_result result;
};

struct runner {
    struct sweep *sweep;
    struct sweep_slot *slots; /* shared with the runs */
    bool red;                 /* A run was red or void, even if it is not added yet. */
    uint64_t saved_us;
    int err;
    struct buf *error;
};

uint64_t sweep_jobs(const struct sweep_options *options)
{
    return options->seeds > UINT64_MAX / options->engines_count
               ? UINT64_MAX
               : options->seeds * options->engines_count;
}

uint64_t sweep_elapsed(const struct sweep *s)
{
    return s->before_us + cmd_now_us() - s->start_us;
}

/* ---- What is done ---- */

static void add_result(struct sweep *s, const struct sweep_slot *slot)
{
    const struct run_result *r = &slot->result;
    uint64_t *t = s->totals[slot->job % s->options->engines_count];
    const bool is_red = outcome_is_red(run_outcome(r));
    const bool is_void = r->unfinished || run_is_undecided(r);
    t[TOTAL_RUNS]++;
    t[TOTAL_RED] += is_red;
    t[TOTAL_VOID] += is_void;
    t[TOTAL_VIRTUAL_US] += r->virtual_us;
    t[TOTAL_CPU_US] += slot->cpu_us;
    t[TOTAL_GAP_US] = u64_max(t[TOTAL_GAP_US], r->stall_us);
    t[TOTAL_SETTLE_US] = u64_max(t[TOTAL_SETTLE_US], r->settle_us);
    t[TOTAL_HASH] += hash64_mix(sweep_seed(s, slot->job), r->trace_hash);
    for (uint32_t i = 0; i < RUN_COUNTS; i++) {
        t[TOTAL_COUNTS + i] += r->counts[i];
    }
    for (uint32_t i = 0; i < MARKS; i++) {
        t[TOTAL_MARKS + i] += r->marks[i];
    }
    if ((is_red || is_void) && sweep_not_green(s) < SWEEP_REDS_MAX) {
        struct sweep_red *red = &s->reds[sweep_not_green(s)];
        const char *text = run_is_undecided(r) ? RUN_UNDECIDED_TEXT : r->text;
        *red = (struct sweep_red) {.is_void = is_void, .job = slot->job, .at_us = r->at_us};
        memcpy(red->property, r->property, sizeof red->property);
        /* It becomes a line of a file. */
        (void) snprintf(red->text, sizeof red->text, "%.*s", (int) strcspn(text, "\n"), text);
    }
    s->red += is_red;
    s->voids += is_void;
    s->runs++;
}

/* ---- Running ---- */

/* In the child, so that drawing a scenario is part of the run. The pool counts its jobs from the
 * first one that was not resumed. */
static void execute(void *ctx, uint64_t i, void *unused)
{
    const struct runner *r = ctx;
    uint64_t job = r->sweep->resumed + i;
    struct run_result *result = &r->slots[job % AHEAD_MAX].result;
    struct scenario scenario;
    (void) unused;
    memset(result, 0, sizeof *result);
    swarm_scenario(sweep_engine(r->sweep, job), sweep_seed(r->sweep, job),
                   &r->sweep->options->swarm, &scenario);
    sim_execute(&scenario, NULL, result);
    scenario_release(&scenario);
}

static bool may_start(void *ctx, uint64_t i)
{
    const struct runner *r = ctx;
    const struct sweep *s = r->sweep;
    const struct sweep_options *o = s->options;
    uint64_t job = s->resumed + i;
    return r->err == OK && job < sweep_jobs(o) && job < s->runs + AHEAD_MAX &&
           cmd_now_us() - s->start_us < o->time_us && !(o->until_red && r->red);
}

/* Notes how a run ended, and adds the runs that are next in order. */
static void ended(void *ctx, const struct pool_end *end)
{
    struct runner *r = ctx;
    struct sweep *s = r->sweep;
    struct sweep_slot *slot = &r->slots[(s->resumed + end->job) % AHEAD_MAX];
    if (end->start_errno != 0) {
        r->err = cmd_wrong(r->error, "cannot start a run: %s", strerror(end->start_errno));
        return;
    }
    trial_judge(end, &slot->result);
    if (slot->result.unfinished) {
        char *text = slot->result.text;
        (void) snprintf(text + strlen(text), sizeof slot->result.text - strlen(text),
                        "; this is no verdict on the engine, so %s",
                        end->late ? "raise --run-limit unless it hangs" : "try fewer --jobs");
    }
    slot->done = true;
    slot->job = s->resumed + end->job;
    slot->cpu_us = end->cpu_us;
    r->red = r->red || slot->result.red || run_is_undecided(&slot->result);
    while ((slot = &r->slots[s->runs % AHEAD_MAX])->done) {
        slot->done = false;
        add_result(s, slot);
    }
}

static bool progress(void *ctx, uint64_t done, uint64_t total)
{
    struct runner *r = ctx;
    struct sweep *s = r->sweep;
    const struct sweep_options *o = s->options;
    (void) done;
    (void) total;
    s->interrupted = !o->progress(o->ctx, s);
    if (r->err == OK && o->resume != NULL && cmd_now_us() - r->saved_us > SAVE_US) {
        r->saved_us = cmd_now_us();
        r->err = sweep_save(s, r->error);
    }
    return r->err == OK && !s->interrupted;
}

int sweep_run(struct sweep *s, const struct sweep_options *options, struct buf *error)
{
    struct runner r = {.sweep = s, .error = error};
    const struct pool_options pool = {.workers = options->jobs,
                                      .chunk = 1,
                                      .limit_s = options->run_limit_s,
                                      .isolated = true,
                                      .may_start = may_start,
                                      .ended = ended,
                                      .progress = progress,
                                      .ctx = &r};
    int err = OK;
    ASSERT(options->engines_count > 0);
    *s = (struct sweep) {.options = options, .start_us = cmd_now_us()};
    if (options->resume != NULL) {
        err = sweep_load(s, error);
        if (err == OK) { /* that it cannot be written is known before the first run */
            err = sweep_save(s, error);
        }
    }
    if (err != OK) {
        return err;
    }
    s->resumed = s->runs;
    r.red = sweep_not_green(s) > 0;
    r.saved_us = cmd_now_us();
    r.slots = pool_slots(AHEAD_MAX, sizeof *r.slots);
    if (r.slots == NULL) {
        return cmd_wrong(error, "cannot start a run: %s", strerror(errno));
    }
    (void) pool_run(&pool, UINT64_MAX, 0, NULL, execute, &r); /* progress has noted a stop */
    for (uint32_t i = 0; i < AHEAD_MAX && s->interrupted && options->resume == NULL; i++) {
        if (r.slots[i].done) {
            add_result(s, &r.slots[i]); /* interrupted: nobody continues, so the order is free */
        }
    }
    pool_slots_free(r.slots, AHEAD_MAX, sizeof *r.slots);
    return r.err == OK && options->resume != NULL ? sweep_save(s, error) : r.err;
}

/*
 * crash_model.c - the workloads of crash_points.h over the model disk.
 */

#include "tests/crash/crash_model.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/sim/disk.h"

enum { GO_ON = 4 }; /* one of so many judged stores must also take a write */

/* How a life ends. */
struct ending {
    const char *words;
    uint32_t held; /* the power goes while the last so many operations are under way */
    bool kill;     /* the process dies instead, after the last operation */
    int call;      /* the last operation has a call of this kind fail; 0: not */
    int err;
};

static const struct ending endings[] = {
    {.words = "power loss after the last operation"},
    {.words = "kill after the last operation", .kill = true},
    {.words = "power loss during the last operation", .held = 1},
    {.words = "power loss during the last two operations", .held = 2},
    {.words = "EIO of a write, power loss", .call = SCENARIO_CALL_WRITE, .err = ERR_IO},
    {.words = "EIO of a write, kill", .call = SCENARIO_CALL_WRITE, .err = ERR_IO, .kill = true},
    {.words = "ENOSPC of a write, power loss", .call = SCENARIO_CALL_WRITE, .err = ERR_NO_SPACE},
    {.words = "ENOSPC of a write, kill",
     .call = SCENARIO_CALL_WRITE,
     .err = ERR_NO_SPACE,
     .kill = true},
    {.words = "EIO of a sync, power loss", .call = SCENARIO_CALL_SYNC, .err = ERR_IO},
    {.words = "EIO of a sync, kill", .call = SCENARIO_CALL_SYNC, .err = ERR_IO, .kill = true},
};

/* Makes one step. A power loss comes after a part of a write reached the disk. */
static int run_step(const struct crash_expected *e, const struct ending *ending, uint32_t step,
                    const char *path, struct crash_store *s)
{
    struct sim_disk *disk = e->target.device;
    if (step > 0 && e->workload.ops[step - 1] == CRASH_OP_POWER) {
        sim_disk_fail(disk, SCENARIO_CALL_WRITE, ERR_NO_SPACE);
        int rc = crash_write(e, step - 1, s);
        ASSERT(rc == ERR_NO_SPACE);
        sim_disk_crash(disk);
        crash_store_close(s);
    }
    if (ending->call != 0 && step == e->workload.count) {
        sim_disk_fail(disk, (enum scenario_disk_call) ending->call, ending->err);
    }
    return crash_step(e, step, path, s);
}

/* Runs the workload up to its end; what is wrong, or NULL. A failed call must be told, and so must
 * it be by what follows (D6). */
static const char *run(const struct crash_expected *e, const struct ending *ending,
                       const char *path, struct crash_store *s)
{
    const uint32_t last = e->workload.count;
    int rc = OK;
    for (uint32_t step = 0; step <= last && rc == OK; step++) {
        if (ending->held > 0 && step + ending->held == last + 1) {
            sim_disk_hold_syncs(e->target.device);
        }
        rc = run_step(e, ending, step, path, s);
        if (rc != OK && (step < last || ending->call == 0)) {
            return err_name(rc);
        }
    }
    bool open = s->log != NULL || s->state != NULL;
    if (ending->call != 0 && rc == OK) {
        return "a call failed, and the operation did not";
    }
    if (rc != OK && open && !err_is_fatal(rc)) {
        return "a failed write is not fatal";
    }
    if (rc != OK && open && !crash_repeats(e, last - 1, s, rc)) {
        return "a write after a failed one does not repeat its error";
    }
    return NULL;
}

/* One life on a disk of its own, and its end. */
static uint32_t explore_one(struct crash_expected *e, const struct ending *ending, uint64_t seed,
                            struct crash_tally *tally)
{
    const char *path = e->target.is_log ? "node/log" : "node/state";
    const uint32_t last = e->workload.count;
    const uint32_t under_way = ending->call != 0 ? 1 : ending->held;
    const struct crash_allowed allowed = {
        .first = last < under_way ? 0 : last - under_way,
        .last = last,
        .absent = last < under_way,
    };
    struct crash_store s = {.log = NULL};
    struct sim_disk *disk = sim_disk_new(&(struct sim_disk_options){.seed = seed});
    struct buf why;
    uint32_t outcome = 0;
    buf_init(&why, 8192);
    e->target.device = disk;
    const char *wrong = run(e, ending, path, &s);
    if (ending->kill) {
        sim_disk_kill(disk);
    } else {
        sim_disk_crash(disk);
    }
    crash_store_close(&s);
    if (wrong != NULL) {
        ERR_IGNORE(buf_printf(&why, "%s", wrong));
    } else {
        outcome = crash_check(e, path, &allowed, (seed + last) % GO_ON == 0, &why);
    }
    if (outcome == 0) {
        char where[128];
        (void) snprintf(where, sizeof where, "disk %llu, %s", (unsigned long long) seed,
                        ending->words);
        crash_red(tally, &e->workload, where, buf_bytes(&why));
    }
    tally->crashes++;
    tally->faults += ending->call != 0 ? 1 : 0;
    sim_disk_free(disk);
    buf_release(&why);
    return ending->call == 0 ? outcome : outcome << CRASH_FAULT_SHIFT;
}

uint32_t crash_model_explore(const struct crash_target *target, const struct crash_workload *w,
                             uint64_t seed, uint32_t seeds, struct crash_tally *tally)
{
    struct crash_expected *e = crash_expected_new(target, w);
    uint32_t outcomes = 0;
    e->target.rows = &sim_store_ops;
    for (size_t i = 0; i < ARRAY_SIZE(endings); i++) {
        const struct ending *end = &endings[i];
        bool fits = end->held <= w->count + 1 &&
                    (w->count == 0 || end->held < 2 || w->ops[w->count - 1] != CRASH_OP_POWER);
        for (uint32_t n = 0; n < seeds && fits && !tally->red; n++) {
            uint32_t outcome = explore_one(e, end, seed + n, tally);
            outcomes |= end->held == 1 || end->call != 0 ? outcome : 0;
        }
    }
    crash_expected_free(e);
    tally->workloads++;
    return outcomes;
}

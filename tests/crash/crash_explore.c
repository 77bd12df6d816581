/*
 * crash_explore.c - runs workloads over a store on real files and looks at what crashes leave.
 *
 * A run is creation, step 0, and then one step for each operation. POWER ends a run's journal and
 * goes on with the torn image under a new one, in which everything before is durable.
 */

#include "tests/crash/crash_explore.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/map.h"
#include "base/mem.h"
#include "tests/support/tempdir.h"

enum {
    FAULTS_MAX = 100000,
    FAULT_POINTS = 6,
    BLOCKS_MAX = 6, /* as in file_state_losses, of a whole life */
    GO_ON = 8,      /* one of so many images must also take a write */
    SEEN_MAX = 1 << 24,
};

struct crash_explorer {
    const struct crash_target *target;
    const struct crash_scope *scope;
    struct crash_tally *tally;
    char recorded[TEMPDIR_PATH_MAX]; /* where the workload runs */
    char image[TEMPDIR_PATH_MAX];    /* where an image is made */
    struct map seen;                 /* images already looked at */
};

/* One run of a workload. */
struct run {
    struct crash_explorer *x;
    const struct crash_expected *expected;
    struct file_fault fault; /* calls 0: none */
    struct file_journal *journal;
    struct crash_store store;
    bool struck;                        /* the fault, in an earlier journal */
    uint32_t outcomes;                  /* seen */
    uint32_t steps;                     /* begun so far */
    uint32_t failed_step;               /* CRASH_STEPS_MAX: none */
    uint32_t begun_at[CRASH_STEPS_MAX]; /* events when a step began, in the current journal */
    uint32_t done_at[CRASH_STEPS_MAX];  /* and when it returned; UINT32_MAX: not (yet) */
};

/* Notes what is wrong. */
static void red(struct run *r, const char *where, struct bytes what)
{
    char text[512];
    (void) snprintf(text, sizeof text, "%s", where);
    if (r->fault.calls != 0) {
        (void) snprintf(text, sizeof text, "with errno %d at call %u of kinds %u, %.300s",
                        r->fault.number, (unsigned) r->fault.before, (unsigned) r->fault.calls,
                        where);
    }
    crash_red(r->x->tally, &r->expected->workload, text, what);
}

/* ---- images ---- */

/* What may be in the store after a crash at this point, and a number for it. */
static uint64_t allowed_at(const struct run *r, uint32_t point, struct crash_allowed *ret_allowed)
{
    uint32_t done = 0;
    while (done < r->steps && r->done_at[done] <= point) {
        done++;
    }
    bool under_way = done < r->steps && r->begun_at[done] <= point;
    const struct crash_allowed a = {
        .first = done == 0 ? 0 : done - 1,
        .last = under_way ? done : done - 1,
        .absent = done == 0,
    };
    uint64_t key = a.absent ? 1 : 0;
    for (uint32_t step = a.first; step <= a.last; step++) {
        key = hash64_mix(key, r->expected->hash[step]);
    }
    *ret_allowed = a;
    return key;
}

/* Makes an image and looks at it. */
static void check_image(struct run *r, const struct file_image *image,
                        const struct crash_allowed *allowed, bool go_on, const char *where)
{
    struct crash_explorer *x = r->x;
    char path[TEMPDIR_PATH_MAX + 16];
    struct buf why;
    buf_init(&why, 8192);
    (void) snprintf(path, sizeof path, "%s/%s", x->image, crash_target_name(x->target));
    file_image_make(image, x->image);
    uint32_t outcome = crash_check(r->expected, path, allowed, go_on, &why);
    if (outcome == 0) {
        red(r, where, buf_bytes(&why));
    }
    if (allowed->absent || allowed->last > allowed->first) {
        r->outcomes |= r->fault.calls == 0 ? outcome : outcome << CRASH_FAULT_SHIFT;
    }
    tempdir_remove(x->image);
    buf_release(&why);
}

/* Looks at what one crash leaves, unless that was seen before. */
static void check_loss(struct run *r, uint32_t point, const struct file_state *state,
                       const struct file_loss *loss)
{
    struct crash_explorer *x = r->x;
    const struct crash_scope *scope = x->scope;
    struct crash_allowed allowed;
    struct file_image image;
    uint64_t key = allowed_at(r, point, &allowed);
    file_image_build(state, loss, &image);
    key = hash64_mix(key, file_image_hash(&image));
    key += scope->apart && r->fault.calls != 0 ? 1 : 0;
    x->tally->crashes++;
    if (map_put(&x->seen, key, x) == OK) {
        x->tally->images++;
        if (key % scope->sample == scope->part) {
            char text[FILE_LOSS_TEXT_MAX];
            char where[FILE_LOSS_TEXT_MAX + 64];
            bool go_on = (key >> 32) % GO_ON == 0;
            file_loss_text(loss, text);
            (void) snprintf(where, sizeof where, "crash after file event %u, %s", (unsigned) point,
                            text);
            check_image(r, &image, &allowed, go_on, where);
            x->tally->checked++;
        }
    }
    file_image_release(&image);
}

/* Looks at all crashes at the points [from, to] of the journal. */
static void check_points(struct run *r, uint32_t from, uint32_t to)
{
    struct crash_explorer *x = r->x;
    for (uint32_t point = from; point <= to && !x->tally->red; point++) {
        uint32_t count = 0;
        struct file_state *state = file_state_new(r->journal, point);
        struct file_loss *losses =
            file_state_losses(state, x->scope->whole ? BLOCKS_MAX : 0, &count);
        for (uint32_t i = 0; i < count && !x->tally->red; i++) {
            check_loss(r, point, state, &losses[i]);
        }
        free(losses);
        file_state_free(state);
        x->tally->points++;
    }
}

/* ---- steps ---- */

/* The image of a power loss that tears the first write of data behind the first `begun` events. */
static void tear(struct run *r, uint32_t begun, struct file_image *ret_image)
{
    const uint32_t count = file_journal_count(r->journal);
    struct file_loss loss = {.data_kept = true};
    uint32_t point = begun;
    while (point < count && file_journal_event(r->journal, point)->kind != FILE_WRITE) {
        point++;
    }
    if (point < count) {
        const struct file_event *e = file_journal_event(r->journal, point);
        point++;
        loss.torn = true;
        loss.torn_node = e->node;
        loss.torn_size = e->offset + e->size / 2;
        loss.parts_lost = ~UINT64_C(1); /* an append has more than one sector */
    }
    struct file_state *state = file_state_new(r->journal, point);
    file_image_build(state, &loss, ret_image);
    file_state_free(state);
}

/* Whether the fault of this run struck; ret_from: since which event of the current journal. */
static bool was_struck(struct run *r, uint32_t *ret_from)
{
    if (file_journal_struck(r->journal, ret_from)) {
        return true;
    }
    *ret_from = r->begun_at[0];
    return r->struck;
}

/* Looks at what was recorded so far, which is about to go. */
static void check_before_loss(struct run *r, uint32_t to)
{
    uint32_t from = r->begun_at[0];
    if (r->x->scope->whole && (r->fault.calls == 0 || was_struck(r, &from))) {
        check_points(r, from, to);
    }
}

/* The power goes while a write is under way. Everything before is durable in a new journal. */
static void power_loss(struct run *r, uint32_t step)
{
    struct crash_explorer *x = r->x;
    struct file_image image;
    struct file_fault left;
    uint32_t events = 0;
    uint32_t begun = file_journal_count(r->journal);
    int rc = crash_write(r->expected, step - 1, &r->store);
    bool armed = file_journal_disarm(r->journal, &left);
    file_journal_stop(r->journal);
    crash_store_close(&r->store);
    if (rc != OK && !was_struck(r, &events)) {
        red(r, err_name(rc), bytes_str("no call failed, but the operation did"));
    }
    check_before_loss(r, begun);
    r->struck = was_struck(r, &events);
    tear(r, begun, &image);
    file_journal_free(r->journal);
    tempdir_remove(x->recorded);
    file_image_make(&image, x->recorded);
    file_image_release(&image);
    r->journal = file_journal_start(x->recorded);
    uint32_t settled = file_journal_count(r->journal);
    for (uint32_t i = 0; i < step; i++) {
        r->begun_at[i] = settled;
        r->done_at[i] = settled;
    }
    if (armed) {
        file_journal_fail(r->journal, left);
    }
}

/* Makes a step and notes the events that belong to it. */
static int run_step(struct run *r, uint32_t step)
{
    char path[TEMPDIR_PATH_MAX + 16];
    if (step > 0 && r->expected->workload.ops[step - 1] == CRASH_OP_POWER) {
        power_loss(r, step);
    }
    r->begun_at[step] = file_journal_count(r->journal);
    r->done_at[step] = UINT32_MAX;
    r->steps = step + 1;
    if (r->fault.calls != 0 && step == (r->x->scope->whole ? 0 : r->expected->workload.count)) {
        file_journal_fail(r->journal, r->fault);
    }
    (void) snprintf(path, sizeof path, "%s/%s", r->x->recorded, crash_target_name(r->x->target));
    int rc = crash_step(r->expected, step, path, &r->store);
    if (rc == OK) {
        r->done_at[step] = file_journal_count(r->journal);
    }
    return rc;
}

/* A failed write is fatal, and every later one fails in the same way and touches nothing (D6). */
static void check_failed(struct run *r, uint32_t step, int rc)
{
    uint32_t events = 0;
    if (!was_struck(r, &events)) {
        red(r, err_name(rc), bytes_str("no call failed, but the operation did"));
        return;
    }
    if (r->store.log == NULL && r->store.state == NULL) {
        return; /* A start that failed: there is nothing to go on with. */
    }
    if (!err_is_fatal(rc)) {
        red(r, err_name(rc), bytes_str("a failed write is not fatal"));
    }
    uint32_t count = file_journal_count(r->journal);
    if (!crash_repeats(r->expected, step - 1, &r->store, rc)) {
        red(r, err_name(rc), bytes_str("a write after a failed one does not repeat its error"));
    }
    if (!file_journal_quiet_since(r->journal, count)) {
        red(r, err_name(rc), bytes_str("a write after a failed one touched the disk"));
    }
}

/* Runs the workload up to its end or the first failure, then closes; the journal is stopped. */
static void run_all(struct run *r)
{
    struct crash_explorer *x = r->x;
    int made = mkdir(x->recorded, 0700);
    ASSERT(made == 0);
    r->failed_step = CRASH_STEPS_MAX;
    r->journal = file_journal_start(x->recorded);
    for (uint32_t step = 0;
         step <= r->expected->workload.count && r->failed_step == CRASH_STEPS_MAX; step++) {
        int rc = run_step(r, step);
        if (rc != OK) {
            r->failed_step = step;
            check_failed(r, step, rc);
        }
    }
    crash_store_close(&r->store);
    file_journal_stop(r->journal);
}

/* ---- exploring ---- */

/* The moments just after a failed call, and a few up to the end: in a long life most of the others
 * are those of the run without a fault. */
static void check_failed_points(struct run *r, uint32_t from, uint32_t to)
{
    uint32_t stride = r->x->scope->whole ? (to - from) / FAULT_POINTS + 1 : 1;
    for (uint32_t point = from; point < to; point += point < from + 2 ? 1 : stride) {
        check_points(r, point, point);
    }
    check_points(r, to, to);
}

/* Runs the workload and looks at what crashes leave: at any point, or with a fault after it struck.
 * False when the call that should fail was not made. */
static bool explore_run(struct crash_explorer *x, const struct crash_expected *e,
                        struct file_fault fault, uint32_t *outcomes)
{
    struct run *r = xcalloc(1, sizeof *r);
    uint32_t from = 0;
    r->x = x;
    r->expected = e;
    r->fault = fault;
    run_all(r);
    bool struck = was_struck(r, &from);
    uint32_t to = file_journal_count(r->journal);
    if (fault.calls == 0) {
        check_points(r, r->begun_at[x->scope->whole ? 0 : e->workload.count], to);
    } else if (struck) {
        x->tally->faults++;
        x->tally->refused += r->failed_step < CRASH_STEPS_MAX ? 1 : 0;
        check_failed_points(r, from, to);
    }
    *outcomes |= r->outcomes;
    file_journal_free(r->journal);
    tempdir_remove(x->recorded);
    free(r);
    return struck;
}

static void explore_faults(struct crash_explorer *x, const struct crash_expected *e,
                           uint32_t *outcomes)
{
    static const struct file_fault faults[] = {
        {.calls = FILE_CALL_WRITE, .number = ENOSPC},
        {.calls = FILE_CALL_WRITE | FILE_CALL_SYNC | FILE_CALL_RENAME, .number = EIO},
        {.calls = FILE_CALL_CREATE, .number = ENOSPC},
    };
    for (size_t i = 0; i < ARRAY_SIZE(faults); i++) {
        struct file_fault fault = faults[i];
        bool struck = true;
        for (fault.before = x->scope->part; fault.before < FAULTS_MAX && struck && !x->tally->red;
             fault.before += x->scope->sample) {
            struck = explore_run(x, e, fault, outcomes);
        }
    }
}

uint32_t crash_explore(struct crash_explorer *x, const struct crash_workload *w)
{
    uint32_t outcomes = 0;
    if (x->tally->red) {
        return 0;
    }
    struct crash_expected *e = crash_expected_new(x->target, w);
    (void) explore_run(x, e, (struct file_fault){.calls = 0}, &outcomes);
    explore_faults(x, e, &outcomes);
    crash_expected_free(e);
    x->tally->workloads++;
    return outcomes;
}

struct crash_explorer *crash_explorer_new(const struct crash_target *target,
                                          const struct crash_scope *scope, const char *dir,
                                          struct crash_tally *tally)
{
    struct crash_explorer *x = xcalloc(1, sizeof *x);
    x->target = target;
    x->scope = scope;
    x->tally = tally;
    int a = snprintf(x->recorded, sizeof x->recorded, "%s/recorded", dir);
    int b = snprintf(x->image, sizeof x->image, "%s/image", dir);
    ASSERT(a > 0 && (size_t) a < sizeof x->recorded && b > 0 && (size_t) b < sizeof x->image);
    map_init(&x->seen, SEEN_MAX);
    return x;
}

void crash_explorer_free(struct crash_explorer *x)
{
    if (x != NULL) {
        map_release(&x->seen);
        free(x);
    }
}

/*
 * test_crash_points_model.c - every short life of the log and of the state database on the model
 * disk: what a crash or a failed call leaves opens again, and holds what was acknowledged (D2, D4,
 * D6, D7).
 *
 * That the model leaves what real files leave, and nothing else, is in test_crash_points_files.c.
 *
 * run-tests: also in long and soak
 */

#include "base/mem.h"
#include "consensus/consensus.h"
#include "tests/crash/crash_model.h"
#include "tests/support/seed.h"
#include "tests/support/test.h"

enum { SEEDS = 4 }; /* disks for each crash */

/* Some writes of a short life fill this buffer. */
static const struct crash_target raft = {
    .is_log = true,
    .engine = ENGINE_RAFT,
    .write_buffer_size = 4096,
};

static bool is_green(const char *what, const struct crash_tally *t)
{
    printf("# %s: %llu workloads, %llu crashes, %llu failed calls\n", what,
           (unsigned long long) t->workloads, (unsigned long long) t->crashes,
           (unsigned long long) t->faults);
    if (t->red) {
        printf("# RED: %s\n", t->text);
    }
    return !t->red;
}

/* All workloads of up to `length` operations. */
static bool all_are_green(const struct crash_target *target, uint32_t length, const char *what)
{
    const uint32_t count = crash_workloads(target, length);
    struct crash_tally tally = {.workloads = 0};
    for (uint32_t i = 0; i < count && !tally.red; i++) {
        struct crash_workload w;
        crash_workload_at(target, i, &w);
        (void) crash_model_explore(target, &w, 1000 * seed_offset() + i, SEEDS, &tally);
    }
    return is_green(what, &tally) && tally.workloads == count;
}

TEST(test_crash_points_of_raft_logs_on_the_model_leave_what_was_acknowledged)
{
    assert_true(all_are_green(&raft, 3, "raft logs, up to three operations"));
}

TEST(test_crash_points_of_paxos_logs_on_the_model_leave_what_was_acknowledged)
{
    struct crash_target paxos = raft;
    paxos.engine = ENGINE_PAXOS;
    assert_true(all_are_green(&paxos, 2, "paxos logs, up to two operations"));
}

TEST(test_crash_points_of_states_on_the_model_leave_what_was_flushed)
{
    const struct crash_target flushes = {.write_buffer_size = raft.write_buffer_size};
    assert_true(all_are_green(&flushes, 3, "states, up to three flushes"));
}

/* Each beginning of a longer workload is one. */
TEST(test_crash_points_of_long_logs_on_the_model_leave_what_was_acknowledged)
{
    static const char *const workloads[] = {
        "bulk bulk trim bulk bulk truncate bulk reopen bulk trimmost append",
        "many trimmost append hard many trim jump append promises reopen bump",
        "bulk bulk bulk power append bulk bulk bulk power bulk group bulk bulk",
        "bulk bulk jump bulk bulk trim power bump append group bulk power power",
    };
    struct crash_target target = raft;
    struct crash_tally tally = {.workloads = 0};
    target.write_buffer_size = 65536; /* as LevelDB's least */
    for (size_t i = 0; i < ARRAY_SIZE(workloads); i++) {
        struct crash_workload w;
        assert_true(crash_workload_parse(&target, workloads[i], &w));
        for (; w.count > 0; w.count--) {
            (void) crash_model_explore(&target, &w, 1000 * seed_offset() + i, SEEDS, &tally);
        }
    }
    assert_true(is_green("long logs", &tally));
}

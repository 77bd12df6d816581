/*
 * test_damage_report.c - the error with which a damaged node ends its run.
 */
#include <errno.h>
#include <string.h>

#include "kv/server/disk/damage_report.h"
#include "tests/support/test.h"
#include "tests/support/test_replica.h"

TEST_FIXTURE(node_setup, node_teardown)

enum { SOUND = -1 };

/* A scrub meets these errnos, where 0 stands for wrong bytes. Returns the error of the run. */
static struct error run_ends_after(int log_number, int state_number)
{
    node_make(node.options.engine, 3);
    node_start();
    struct server_context context = {.replica = node.replica};
    struct damage_report report = {.context = &context};
    if (state_number != SOUND) {
        const struct disk_finding finding = {DAMAGE_STATE, FOUND_BAD_BYTES, .scrub_us = 1};
        damage_report_found(&report, finding, "1.val is bad", state_number);
    }
    if (log_number != SOUND) {
        const struct disk_finding finding = {DAMAGE_LOG, FOUND_BAD_BYTES, .scrub_us = 1};
        damage_report_found(&report, finding, "1.seg is bad", log_number);
    }
    damage_report_fail(&report);
    return context.error;
}

/* Without its errno, the next run would take an unreadable store for proven damage. */
TEST(test_damage_report_run_ends_with_the_cause_and_errno_of_the_store_that_goes)
{
    const struct {
        int log, state, code, number;
        const char *file;
    } cases[] = {
        {SOUND, EIO, ERR_STATE_DAMAGED, EIO, "1.val"},
        {SOUND, 0, ERR_STATE_DAMAGED, 0, "1.val"},
        {EIO, 0, ERR_CORRUPT, EIO, "1.seg"},
        {0, EIO, ERR_CORRUPT, 0, "1.seg"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct error error = run_ends_after(cases[i].log, cases[i].state);
        assert_int_equal(error.code, cases[i].code);
        assert_int_equal(error.number, cases[i].number);
        assert_non_null(strstr(error.cause, cases[i].file));
    }
}

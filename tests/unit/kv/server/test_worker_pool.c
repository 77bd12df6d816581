/*
 * test_worker_pool.c - how many threads a pool uses.
 */
#include <uv.h>

#include "kv/server/threads/worker_pool.h"
#include "tests/support/test.h"

enum { JOBS = 32 };

/* Teaches a new pool how long a job takes, and returns how many threads it uses for JOBS of
 * them. */
static uint32_t threads_for(uint64_t job_us)
{
    const struct worker_options options = {.name = "test", .queue_max = JOBS};
    struct worker_pool pool = {0};
    struct error error = {0};
    struct pool_ticket ticket;
    uv_loop_t loop;
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(worker_pool_start(&pool, &loop, &options, &error), OK);
    for (int i = 0; i < 500; i++) {
        assert_non_null(worker_pool_choose(&pool, 1, &ticket));
        worker_pool_done(&pool, ticket, 1, job_us);
    }
    assert_int_equal(pool.count, 1); /* one job at a time needs no second thread */
    for (int i = 0; i < JOBS; i++) {
        assert_non_null(worker_pool_choose(&pool, 1, &ticket));
    }
    const uint32_t count = pool.count;
    assert_true(pool.backlog[0] <= JOBS / count + 1);
    worker_pool_stop(&pool);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
    return count;
}

TEST(test_worker_pool_short_jobs_share_one_thread)
{
    assert_int_equal(threads_for(10), 1);
}

TEST(test_worker_pool_slow_jobs_are_spread_over_all_threads)
{
    assert_int_equal(threads_for(5000), POOL_WORKERS_MAX);
}

TEST(test_worker_pool_idle_threads_share_a_large_job_and_leave_one_free)
{
    const struct worker_options options = {.name = "test", .queue_max = JOBS};
    struct worker_pool pool = {0};
    struct pool_ticket tickets[POOL_PARTS_MAX];
    struct pool_ticket small;
    uv_loop_t loop;
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_ok(worker_pool_start(&pool, &loop, &options, NULL));
    pool.cores = 1;
    assert_int_equal(worker_pool_split(&pool, 1000), 1);
    pool.cores = 64;
    assert_int_equal(worker_pool_split(&pool, 2 * POOL_PART_UNITS - 1), 1);
    assert_int_equal(pool.count, 1);

    assert_int_equal(worker_pool_split(&pool, 1000), POOL_PARTS_MAX);
    for (uint32_t i = 0; i < POOL_PARTS_MAX; i++) {
        assert_non_null(worker_pool_choose_part(&pool, i, 250, &tickets[i]));
        assert_int_equal(pool.backlog[tickets[i].worker], 250);
    }
    assert_non_null(worker_pool_choose(&pool, 1, &small));
    assert_int_equal(pool.backlog[small.worker], 1);
    for (uint32_t i = 0; i < POOL_PARTS_MAX; i++) {
        worker_pool_done(&pool, tickets[i], 250, 1000);
    }
    assert_int_equal(worker_pool_split(&pool, 1000), 1); /* The small job is still running. */

    worker_pool_stop(&pool);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
}

TEST(test_worker_pool_only_the_progress_of_slow_jobs_ends_a_stall)
{
    enum { MS = 1000 };
    struct worker_pool pool = {.count = 2, .backlog = {1, 100}};
    assert_int_equal(worker_pool_stalled_us(&pool, 1000 * MS), 0);
    for (uint64_t ms = 10; ms <= 500; ms += 10) {
        pool.progress[1].steps++;
        worker_pool_done(&pool, (struct pool_ticket) {.worker = 1, .units = 1}, 1, 1);
        assert_int_equal(worker_pool_stalled_us(&pool, (1000 + ms) * MS), ms * MS);
    }
    pool.progress[1].steps++;
    assert_int_equal(worker_pool_stalled_us(&pool, 3000 * MS), 0);
    assert_int_equal(worker_pool_stalled_us(&pool, 4000 * MS), 1000 * MS);
    worker_pool_done(&pool, (struct pool_ticket) {.worker = 0, .units = 1}, 1, 1);
    worker_pool_done(&pool, (struct pool_ticket) {.worker = 1, .units = 50}, 1, 1);
    assert_int_equal(worker_pool_stalled_us(&pool, 5000 * MS), 0);
    assert_int_equal(worker_pool_stalled_us(&pool, 9000 * MS), 0);
}

/*
 * test_space_plan.c - how a node scales its default limits to the size of its disk.
 */
#include "kv/replica/space_plan.h"

#include "base/rng.h"
#include "tests/support/test.h"

#define MIB (UINT64_C(1) << 20)

enum { ALL_DEFAULTS = (1 << SPACE_LIMITS) - 1, RANDOM_REQUESTS = 20000 };

/* The request of a node with the default settings, on a disk of its own. */
static struct space_request by_default(uint32_t members, uint64_t capacity)
{
    return (struct space_request) {
        .limits = {256 * MIB, 64 * MIB, 64 * MIB, 4 * MIB},
        .defaults = ALL_DEFAULTS,
        .request_bytes = 3 * MIB / 2,
        .flush_bytes = MIB,
        .members = members,
        .local_members = 1,
        .capacity = capacity,
        .log_capacity = UINT64_MAX,
    };
}

/* The free space that a node demands before its first put (docs/internals/disk-trouble.md). */
static uint64_t demand(const struct space_request *request)
{
    const struct space_plan plan = space_plan_make(request);
    return (1 + plan.neighbours) *
           (plan.limits[SPACE_LOG_KEEP] + plan.log_margin +
            (request->members * plan.limits[SPACE_CALLS]) + (2 * plan.limits[SPACE_STATE_BUFFER]));
}

TEST(test_space_plan_on_a_large_disk_changes_nothing)
{
    struct space_request request = by_default(3, 1424 * MIB);
    request.local_members = 3;
    assert_false(space_plan_make(&request).scaled);
    assert_int_equal(demand(&request), 712 * MIB);
    request.capacity--;
    assert_true(space_plan_make(&request).scaled);
}

TEST(test_space_plan_on_256_mib_has_the_documented_reserves)
{
    struct space_request request = by_default(1, 256 * MIB);
    assert_int_equal(demand(&request), 74 * MIB);
    request.members = 3;
    assert_int_equal(demand(&request), 90 * MIB);
    request.local_members = 3;
    assert_int_equal(demand(&request), 96 * MIB);
    assert_int_equal(space_plan_make(&request).neighbours, 2);
}

TEST(test_space_plan_fits_the_log_to_its_own_disk)
{
    struct space_request request = by_default(3, 100000 * MIB);
    request.log_capacity = 1024 * MIB;
    assert_false(space_plan_make(&request).scaled);
    request.log_capacity = 256 * MIB;
    assert_int_equal(space_plan_make(&request).limits[SPACE_LOG_KEEP], 64 * MIB);
}

TEST(test_space_plan_keeps_the_margin_of_a_log_on_leveldb)
{
    struct space_request request = by_default(1, 256 * MIB);
    request.log_compacts = true;
    assert_int_equal(space_plan_make(&request).log_margin, 64 * MIB);
    assert_true(demand(&request) <= 128 * MIB);
}

TEST(test_space_plan_of_any_request_honours_settings_and_never_demands_more)
{
    struct rng rng;
    rng_init(&rng, 1);
    for (uint32_t n = 0; n < RANDOM_REQUESTS; n++) {
        struct space_request request =
            by_default(1 + (uint32_t) rng_below(&rng, 9), rng_below(&rng, 4096 * MIB));
        request.local_members += (uint32_t) rng_below(&rng, request.members);
        request.request_bytes = rng_below(&rng, 8 * MIB);
        request.flush_bytes = rng_below(&rng, 8 * MIB);
        request.defaults = (uint32_t) rng_below(&rng, ALL_DEFAULTS + 1);
        for (uint32_t i = 0; i < SPACE_LIMITS; i++) {
            if ((request.defaults & (1U << i)) == 0) {
                request.limits[i] = (8 * MIB) << rng_below(&rng, 8);
            }
        }
        const struct space_plan plan = space_plan_make(&request);
        for (uint32_t i = 0; i < SPACE_LIMITS; i++) {
            bool is_default = (request.defaults & (1U << i)) != 0;
            assert_in_range(plan.limits[i], is_default ? MIB : request.limits[i],
                            request.limits[i]);
        }
        assert_true(plan.limits[SPACE_CALLS] >= request.request_bytes);
        assert_true(plan.limits[SPACE_UNWRITTEN] >= request.flush_bytes);
        assert_true(plan.neighbours < request.local_members);
        const uint64_t scaled = demand(&request);
        request.defaults = 0;
        assert_true(scaled <= demand(&request));
    }
}

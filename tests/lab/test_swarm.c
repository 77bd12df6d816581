/*
 * test_swarm.c - scenarios from seeds: equal seeds give equal ones (S1), all are possible ones, the
 * domains are independent, and damage stays within what a cluster must survive (D3, D5, D9).
 *
 * run-tests: quick
 */
#include "lab/scenario/swarm.h"

#include <string.h>

#include "base/mem.h"
#include "consensus/engine.h"
#include "kv/replica/calls/forward_queue.h"
#include "tests/support/test.h"

enum { SEEDS = 2000, TEXT_MAX = 1 << 20 };

static const char *const STEP_NAMES[] = {
#define X(name, ...) #name,
    SCENARIO_STEP_MAP(X)
#undef X
};

static const struct swarm_options ANY = {.mode = -1};
static const struct swarm_options BEYOND = {.mode = -1, .beyond = true};

static const struct engine_ops *raft(void)
{
    return engine_by_name("raft");
}

static bool is_damage(const struct scenario_step *step)
{
    return step->kind == STEP_DISK_FLIP || step->kind == STEP_DISK_LOSE ||
           step->kind == STEP_DISK_WIPE || step->kind == STEP_DISK_RESTORE;
}

static uint32_t victims(const struct scenario *s)
{
    bool victim[SCENARIO_NODES_MAX + 1] = {false};
    uint32_t count = 0;
    for (uint32_t i = 0; i < s->steps_count; i++) {
        if (is_damage(&s->steps[i]) && !victim[s->steps[i].a]) {
            victim[s->steps[i].a] = true;
            count++;
        }
    }
    return count;
}

static void print(const struct scenario *s, struct buf *text)
{
    buf_clear(text);
    assert_int_equal(scenario_print(s, text), OK);
}

/* S1, S3: the same seed is the same run, for each engine. */
TEST(test_swarm_equal_seeds_give_equal_scenarios)
{
    struct buf first;
    struct buf second;
    struct buf last;
    buf_init(&first, TEXT_MAX);
    buf_init(&second, TEXT_MAX);
    buf_init(&last, TEXT_MAX);
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct scenario a;
        struct scenario b;
        swarm_scenario(raft(), seed, &ANY, &a);
        swarm_scenario(engine_by_name("paxos"), seed, &ANY, &b);
        b.engine = a.engine;
        print(&a, &first);
        print(&b, &second);
        assert_true(bytes_equal(buf_bytes(&first), buf_bytes(&second)));
        assert_false(bytes_equal(buf_bytes(&first), buf_bytes(&last)));
        print(&a, &last);
        scenario_release(&a);
        scenario_release(&b);
    }
    buf_release(&first);
    buf_release(&second);
    buf_release(&last);
}

/* S5: what a seed draws is kept as text, so the text must be the whole of it. */
TEST(test_swarm_scenarios_are_possible_and_can_be_kept)
{
    struct buf text;
    struct buf again;
    struct buf error;
    buf_init(&text, TEXT_MAX);
    buf_init(&again, TEXT_MAX);
    buf_init(&error, 1024);
    for (uint64_t seed = 1; seed <= SEEDS / 4; seed++) {
        const struct swarm_options options = {.nodes = (uint32_t) (seed % (SCENARIO_NODES_MAX + 1)),
                                              .mode = (int) (seed % 3) - 1,
                                              .beyond = seed % 5 == 0};
        struct scenario s;
        struct scenario parsed;
        swarm_scenario(raft(), seed, &options, &s);
        if (scenario_check(&s, &error) != OK) {
            fail_msg("seed %llu: %.*s", (unsigned long long) seed, (int) error.size,
                     (char *) error.data);
        }
        assert_true(options.nodes == 0 || s.nodes == options.nodes);
        assert_true(options.mode < 0 || s.mode == options.mode);
        assert_true(s.steps_count <= SCENARIO_STEPS_MAX / 2);
        print(&s, &text);
        assert_int_equal(scenario_parse(buf_bytes(&text), &parsed, &error), OK);
        print(&parsed, &again);
        assert_true(bytes_equal(buf_bytes(&text), buf_bytes(&again)));
        scenario_release(&parsed);
        scenario_release(&s);
    }
    buf_release(&text);
    buf_release(&again);
    buf_release(&error);
}

/* D3: a minority loses its disk at most, unless it is asked for more; the core loses nothing. */
TEST(test_swarm_atlas_damages_a_minority_at_most)
{
    uint32_t runs = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct scenario s;
        swarm_scenario(raft(), seed, &ANY, &s);
        uint32_t count = victims(&s);
        assert_true(count <= (s.nodes - 1) / 2);
        runs += count > 0 ? 1 : 0;
        scenario_release(&s);
        swarm_scenario(raft(), seed, &BEYOND, &s);
        assert_true(s.mode == SCENARIO_LIVENESS ? victims(&s) <= (s.nodes - 1) / 2
                                                : victims(&s) > (s.nodes - 1) / 2);
        scenario_release(&s);
    }
    assert_in_range(runs, SEEDS / 5, SEEDS / 2);
}

/* Does the step break anything between the two moments, but for putting the image back? */
static bool disturbs(const struct scenario_step *step, struct scenario_span calm, uint32_t victim)
{
    struct scenario_step lasting = *step;
    struct scenario_step end;
    bool back = step->a == victim && (step->kind == STEP_POWER_LOSS || step->kind == STEP_CRASH ||
                                      step->kind == STEP_DISK_RESTORE);
    lasting.for_us = u64_max(step->for_us, 1);
    uint64_t until = step->at_us + step->for_us;
    if (step->for_us == 0 && scenario_undo(&lasting, 1, &end) && step->kind != STEP_CLOCK_DRIFT) {
        until = UINT64_MAX; /* for good */
    }
    return scenario_step_harms(step->kind) && !back && step->at_us <= calm.max && until >= calm.min;
}

/* D9: 2 s or 20 heartbeats of calm before the crash and until behind the start. */
TEST(test_swarm_old_image_is_put_back_in_calm)
{
    uint32_t found = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct scenario s;
        uint32_t at = 0;
        bool saved = false;
        swarm_scenario(raft(), seed, seed % 7 == 0 ? &BEYOND : &ANY, &s);
        while (at < s.steps_count && s.steps[at].kind != STEP_DISK_RESTORE) {
            at++;
        }
        for (uint32_t i = 0; i < s.steps_count && at < s.steps_count; i++) {
            const struct scenario_step *put = &s.steps[at];
            uint64_t before = u64_max(2000000, 20 * s.options[OPTION_HEARTBEAT]);
            const struct scenario_span calm = {put->at_us - before, put->at_us + put[-1].for_us};
            assert_true(put[-1].a == put->a && put[-1].for_us > 0 && s.loss_permyriad == 0);
            assert_false(disturbs(&s.steps[i], calm, put->a));
            saved = saved || (s.steps[i].kind == STEP_DISK_SAVE && s.steps[i].a == put->a &&
                              s.steps[i].at_us < calm.min);
        }
        assert_true(saved == (at < s.steps_count));
        found += saved ? 1 : 0;
        scenario_release(&s);
    }
    assert_true(found > SEEDS / 100);
}

/* Another number of nodes is another run, but the same limits and the same workload. */
TEST(test_swarm_domains_are_independent)
{
    for (uint64_t seed = 1; seed <= 100; seed++) {
        const struct swarm_options three = {.nodes = 3, .mode = SCENARIO_SAFETY};
        const struct swarm_options five = {.nodes = 5, .mode = SCENARIO_SAFETY, .beyond = true};
        struct scenario a;
        struct scenario b;
        swarm_scenario(raft(), seed, &three, &a);
        swarm_scenario(raft(), seed, &five, &b);
        assert_memory_equal(a.options, b.options, sizeof a.options);
        assert_memory_equal(a.mix, b.mix, sizeof a.mix);
        assert_int_equal(a.clients, b.clients);
        assert_int_equal(a.timeout_us, b.timeout_us);
        assert_int_equal(a.log_disk.max, b.log_disk.max);
        scenario_release(&a);
        scenario_release(&b);
    }
}

/* Not drawn: what scripts alone do. A disk is slow by a factor; one that lies may lose what was
 * acknowledged, and no run could be judged. A node that keeps low limits may not settle in time. */
static bool is_drawn(uint32_t kind)
{
    return kind != STEP_DISK_DELAY && kind != STEP_DISK_LIE && kind != STEP_RELOAD &&
           kind != STEP_DEFRAG;
}

/* S4: every kind of step comes up, every engine-wide flag in both positions, and what makes the
 * rare situations: stars, times that do not vary, take-overs one after another. */
TEST(test_swarm_draws_every_kind_of_fault)
{
    uint32_t kinds[STEP_KINDS] = {0};
    uint32_t nodes[SCENARIO_NODES_MAX + 1] = {0};
    uint32_t off[SCENARIO_OPTIONS] = {0};
    uint32_t calm = 0;
    uint32_t stars = 0;
    uint32_t even = 0;
    uint32_t take_overs = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        bool seen[STEP_KINDS] = {false};
        struct scenario s;
        swarm_scenario(raft(), seed, &ANY, &s);
        nodes[s.nodes]++;
        stars += s.hub != 0 ? 1 : 0;
        even += s.delay.min == s.delay.max ? 1 : 0;
        bool taken_over = false;
        for (uint32_t i = 0; i < s.steps_count; i++) {
            struct scenario_step end;
            taken_over = taken_over || s.steps[i].when.kind == WHEN_LEADER_CHANGES;
            seen[s.steps[i].kind] = true;
            if (scenario_undo(&s.steps[i], 1, &end)) {
                seen[end.kind] = true;
            }
        }
        take_overs += taken_over ? 1 : 0;
        bool any = false;
        for (uint32_t i = 0; i < STEP_KINDS; i++) {
            kinds[i] += seen[i] ? 1 : 0;
            any = any || (seen[i] && i != STEP_CLOCK_DRIFT && i != STEP_HEAL && i != STEP_RESTART);
        }
        calm += any ? 0 : 1;
        for (uint32_t i = OPTION_PRE_VOTE; i <= OPTION_QUORUM_CONNECTED; i++) {
            off[i] += s.options[i] == 0 ? 1 : 0;
            assert_true(s.mode == SCENARIO_SAFETY || s.options[i] == 1);
        }
        scenario_release(&s);
    }
    for (uint32_t i = 0; i < STEP_KINDS; i++) {
        if (kinds[i] < SEEDS / 50 && is_drawn(i)) {
            fail_msg("only %u seeds draw STEP_%s; lab/scenario/scenario.h says how to let them",
                     kinds[i], STEP_NAMES[i]);
        }
    }
    for (uint32_t i = 1; i <= SCENARIO_NODES_MAX; i++) {
        assert_true(nodes[i] >= SEEDS / 50);
    }
    for (uint32_t i = OPTION_PRE_VOTE; i <= OPTION_QUORUM_CONNECTED; i++) {
        assert_true(off[i] >= SEEDS / 50);
    }
    assert_in_range(kinds[STEP_CHANGE], SEEDS / 4, SEEDS / 2); /* most keep their engine */
    assert_in_range(calm, SEEDS / 50, SEEDS);
    assert_true(stars >= SEEDS / 50);
    assert_true(even >= SEEDS / 50);
    assert_true(take_overs >= SEEDS / 50);
    assert_true(nodes[3] + nodes[5] > SEEDS / 2);
}

/* Most seeds run on TCP, as production does, and many on datagrams, as the library does. */
TEST(test_swarm_draws_slow_long_and_unreliable_links)
{
    uint32_t reordering = 0;
    uint32_t losing = 0;
    uint32_t doubling = 0;
    uint32_t slowest = 0;
    uint32_t longest = 0;
    uint32_t bursts = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct scenario s;
        swarm_scenario(raft(), seed, &ANY, &s);
        assert_in_range(s.link_rate, 1250000, 1250000000);
        assert_in_range(s.delay.max, 1, 150000);
        reordering += scenario_reorders(&s, NULL);
        losing += s.loss_permyriad != 0;
        doubling += s.duplicate_permyriad != 0;
        slowest += s.link_rate == 1250000;
        longest += s.delay.max == 150000;
        bursts += s.value.max != 0;
        scenario_release(&s);
    }
    assert_in_range(reordering, SEEDS / 3, SEEDS / 2);
    assert_true(losing >= SEEDS / 6 && doubling >= SEEDS / 6 && slowest >= SEEDS / 6);
    assert_true(longest >= SEEDS / 100 && bursts >= SEEDS / 30);
}

/* With one slot at a time, this seed's 15 callers would queue for longer than their calls last. */
TEST(test_swarm_does_not_ask_an_overloaded_node_for_liveness)
{
    struct scenario s;
    swarm_scenario(raft(), 1798582396484, &ANY, &s);
    assert_int_equal(s.mode, SCENARIO_LIVENESS);
    assert_int_equal(s.clients + s.holders, 15);
    assert_int_equal(s.options[OPTION_INFLIGHT], 6);
    scenario_release(&s);
}

/* With two slots, the writes that this seed's nodes forward to the hub would expire there. */
TEST(test_swarm_leaves_room_for_forwarded_writes)
{
    struct scenario s;
    assert_int_equal(SWARM_FORWARD_TIMEOUTS, FORWARD_TIMEOUTS);
    swarm_scenario(raft(), 1798702666542, &ANY, &s);
    assert_int_equal(s.mode, SCENARIO_LIVENESS);
    assert_int_equal(s.options[OPTION_INFLIGHT], 5);
    scenario_release(&s);
}

/* This seed's load fits into one slot only without its packet loss. */
TEST(test_swarm_gives_one_slot_to_safety_seeds_alone)
{
    struct scenario s;
    swarm_scenario(raft(), 1798772479085, &ANY, &s);
    assert_int_equal(s.mode, SCENARIO_LIVENESS);
    assert_int_equal(s.options[OPTION_INFLIGHT], 2);
    scenario_release(&s);

    int narrow = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        swarm_scenario(raft(), seed, &ANY, &s);
        if (s.options[OPTION_INFLIGHT] == 1) {
            assert_int_not_equal(s.mode, SCENARIO_LIVENESS);
            narrow++;
        }
        scenario_release(&s);
    }
    assert_true(narrow > 0);
}

static uint32_t clock_steps(const struct engine_ops *engine, uint64_t seed, bool clock_faults)
{
    struct scenario s;
    uint32_t count = 0;
    swarm_scenario(engine, seed, &(struct swarm_options) {.mode = -1, .clock_faults = clock_faults},
                   &s);
    for (uint32_t i = 0; i < s.steps_count; i++) {
        count += scenario_step_family(s.steps[i].kind) == FAMILY_CLOCK ? 1 : 0;
    }
    scenario_release(&s);
    return count;
}

TEST(test_swarm_trusted_clocks_have_faults_only_on_request)
{
    struct engine_ops trusting = *raft();
    uint32_t total = 0;
    trusting.trusts_clocks = true;
    for (uint64_t seed = 1; seed <= SEEDS / 4; seed++) {
        const uint32_t usual = clock_steps(raft(), seed, false);
        assert_int_equal(clock_steps(&trusting, seed, false), 0);
        assert_int_equal(clock_steps(&trusting, seed, true), usual);
        total += usual;
    }
    assert_true(total > 0);
}

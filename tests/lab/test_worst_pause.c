/*
 * test_worst_pause.c - after the loss of a node, no seed pauses for longer than the timers explain.
 * A mean would hide a needless wait that only some seeds meet.
 *
 * run-tests: long, also in soak
 */
#include <inttypes.h>
#include <stdio.h>

#include "lab/run/downtime.h"
#include "lab/sim/sim.h"
#include "tests/support/seed.h"
#include "tests/support/test.h"

enum {
    SEEDS = 40,
    FAULT_US = 400000,
    ELECTION_US = 500000,
    RESEND_US = 150000,
    FAILOVER_US = 2 * ELECTION_US / 50, /* A refused successor asks again after this time. */
    ROUND_US = 7500,                    /* No round trip with a sync takes longer. */
};

struct loss {
    const char *engine;
    const char *fault;
    uint32_t rate;     /* Only a busy node leaves slots open. */
    uint32_t bound_us; /* This is what the timers allow, and the round trips after them. */
    uint32_t splits;   /* Up to this many split votes may each cost the bound once more. */
};

/* Returns how many of Raft's terms after the fault had no leader. */
static uint64_t split_votes(const struct record *r)
{
    uint64_t term = 0;
    for (const struct trace_event *e = r->events; e < r->events + r->events_count; e++) {
        if (e->kind == TRACE_BECAME_LEADER && e->time_us > FAULT_US) {
            return e->epoch - term - 1;
        }
        if (e->kind == TRACE_BECAME_LEADER) {
            term = e->epoch;
        }
    }
    return 0;
}

static void expect_bound(struct loss loss)
{
    for (uint32_t i = 0; i < 2 * SEEDS; i++) {
        char text[512];
        struct scenario s;
        struct record r;
        (void) snprintf(text, sizeof text,
                        "engine %s\nnodes %d\nseed %" PRIu64 "\nlength %uus warm-up %dus\n"
                        "clients 200 keys 1000 rate %u timeout 500ms sticky on probes on\n"
                        "mix put 1\nat %dus %s leader\n",
                        loss.engine, i < SEEDS ? 3 : 5, (seed_offset() * SEEDS) + (i % SEEDS),
                        FAULT_US + ((1 + loss.splits) * loss.bound_us) + (4 * ROUND_US), FAULT_US,
                        loss.rate, FAULT_US, loss.fault);
        assert_ok(scenario_parse(bytes_str(text), &s, NULL));
        record_init(&r, &s, false);
        struct run_hooks hooks = record_hooks(&r);
        hooks.stop_us = s.length_us - 1;
        sim_execute(&s, &hooks, &r.result);
        assert_false(r.result.red);
        assert_int_equal(r.faults.count, 1);
        uint64_t waits = loss.splits > 0 ? 1 + split_votes(&r) : 1;
        uint64_t pause_us = downtime_measure(&r).longest_gap_us;
        record_release(&r);
        scenario_release(&s);
        if (pause_us > waits * loss.bound_us) {
            fail_msg("a pause of %" PRIu64 " us in:\n%s", pause_us, text);
        }
    }
}

/* The survivors run both phases for the open slots at once, and one of them may lose a duel. */
TEST(test_worst_pause_of_paxos_after_a_kill_has_no_wait)
{
    expect_bound((struct loss) {"paxos", "crash", 500, 6 * ROUND_US, 0});
}

TEST(test_worst_pause_of_paxos_after_a_cut_is_one_wait_for_the_gaps)
{
    expect_bound((struct loss) {"paxos", "isolate", 500, (2 * RESEND_US) + (3 * ROUND_US), 0});
}

/* The rounds are the news, the pre-vote, the election, catching up, forwarding and the write. */
TEST(test_worst_pause_after_a_killed_leader_is_one_failover)
{
    expect_bound((struct loss) {"multipaxos", "crash", 500, FAILOVER_US + (6 * ROUND_US), 0});
    expect_bound((struct loss) {"raft", "crash", 500, FAILOVER_US + (6 * ROUND_US), 0});
}

/* At this rate, the last answer may precede the fault by half a heartbeat interval. In Raft, two
 * followers whose timers fire within a round trip split the vote, and wait again (Raft 5.2). */
TEST(test_worst_pause_after_a_cut_off_leader_is_one_timer_for_each_election)
{
    enum { BOUND_US = (2 * ELECTION_US) + (ELECTION_US / 10) + (6 * ROUND_US) };
    expect_bound((struct loss) {"multipaxos", "isolate", 40, BOUND_US, 0});
    expect_bound((struct loss) {"raft", "isolate", 40, BOUND_US, 2});
}

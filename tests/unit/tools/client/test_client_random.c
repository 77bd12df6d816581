/*
 * test_client_random.c - K2 and K3 from the client's side: under any order of answers, a write is
 * applied at most once, and its reported outcome is true.
 *
 * Each seed draws a cluster of Synod or etcd, and then steps at random: time passes, a server
 * freezes or thaws, or a copy of a write is applied, refused or lost. A copy that was not refused
 * may still be applied after its connection has broken, or its call has ended. The size of a
 * message says which write it is.
 */
#include "base/mem.h"
#include "base/rng.h"
#include "tests/support/held_calls.h"
#include "tests/support/test.h"

enum { SEEDS = 1000, WRITES = 4, SESSIONS_MAX = 64 };

enum copy_state { COPY_PENDING, COPY_APPLIED, COPY_DUPLICATE, COPY_EXPIRED, COPY_REFUSED };

static struct {
    uint64_t seed;
    struct rng rng;
    bool synod;
    uint8_t copies[SERVERS][FAKE_CALLS_MAX]; /* enum copy_state */
    struct {
        uint64_t id;
        uint64_t sequences; /* a bit for each one that was applied */
    } sessions[SESSIONS_MAX];
    uint32_t sessions_count;
    uint32_t applied[WRITES];
} world;

/* These count how often the seeds have reached each situation that the test is about. */
static struct {
    uint32_t side_by_side, won_by_earlier, duplicates, renamed, unknown_applied, not_applied;
} seen;

static void expect(bool condition, const char *what)
{
    if (!condition) {
        fail_msg("seed %llu: %s", (unsigned long long) world.seed, what);
    }
}

static uint64_t draw(uint64_t count)
{
    return rng_between(&world.rng, 0, count - 1);
}

/* The rules of kv/state/session/session.h. etcd has none, and applies every copy. */
static enum copy_state judge(struct fake_call call)
{
    if (!world.synod) {
        return COPY_APPLIED;
    }
    uint32_t i = 0;
    while (i < world.sessions_count && world.sessions[i].id != call.session) {
        i++;
    }
    if (i == world.sessions_count) {
        if (call.sequence > 1) {
            return COPY_EXPIRED;
        }
        ASSERT(i < SESSIONS_MAX);
        world.sessions[world.sessions_count++].id = call.session;
        world.sessions[i].sequences = 0;
    }
    const bool known = (world.sessions[i].sequences >> call.sequence & 1) != 0;
    world.sessions[i].sequences |= UINT64_C(1) << call.sequence;
    return known ? COPY_DUPLICATE : COPY_APPLIED;
}

/* Takes a pending copy through the log. */
static void commit(uint32_t server, uint32_t i)
{
    const struct fake_call call = fake_etcd_call(rig.servers[server], i);
    if (!call.login && world.copies[server][i] == COPY_PENDING) {
        world.copies[server][i] = (uint8_t) judge(call);
        world.applied[call.size] += world.copies[server][i] == COPY_APPLIED;
        seen.duplicates += world.copies[server][i] == COPY_DUPLICATE;
    }
}

static void commit_all(void)
{
    for (uint32_t server = 0; server < SERVERS; server++) {
        for (uint32_t i = 0; i < fake_etcd_calls(rig.servers[server]); i++) {
            commit(server, i);
        }
    }
}

/* Returns an answer that is true of this copy. */
static struct fake_answer draw_answer(uint32_t server, uint32_t i)
{
    const struct fake_answer doubts[] = {
        drop,
        timed_out,
        world.synod ? timed_out : no_leader,
        {FAKE_STATUS, GRPC_DEADLINE_EXCEEDED, "context deadline exceeded"},
        {FAKE_STATUS, GRPC_INTERNAL, "stream terminated by RST_STREAM"},
    };
    const struct fake_answer refusals[] = {
        no_leader,
        no_leader,
        bad_token,
        bad_token,
        invalid,
        {FAKE_STATUS, GRPC_UNAVAILABLE, REFUSAL_OWN "the disk hangs"},
        {FAKE_STATUS, GRPC_FAILED_PRECONDITION, REFUSAL_LEARNER},
    };
    uint8_t *state = &world.copies[server][i];
    if (draw(4) == 0) {
        return doubts[draw(ARRAY_SIZE(doubts))];
    }
    if (*state == COPY_PENDING && draw(2) == 0) {
        *state = COPY_REFUSED;
        return refusals[draw(ARRAY_SIZE(refusals))];
    }
    commit(server, i);
    const bool answer_not_kept = *state == COPY_DUPLICATE && draw(4) == 0;
    return *state == COPY_EXPIRED || answer_not_kept ? expired : fine;
}

static void answer_latest(uint32_t server)
{
    struct fake_etcd *f = rig.servers[server];
    for (uint32_t i = fake_etcd_calls(f); i-- > 0;) {
        const struct fake_call call = fake_etcd_call(f, i);
        if (call.held) {
            fake_etcd_answer(f, i, call.login && draw(4) > 0 ? fine : draw_answer(server, i));
            return;
        }
    }
}

/* Several things may happen before the client sees any of them. */
static void step(void)
{
    const uint64_t pauses_ms[] = {TICK_MS, 50, GREETING_MS, ATTEMPT_MS, ATTEMPT_MS};
    do {
        const uint32_t server = (uint32_t) draw(SERVERS);
        const uint32_t count = fake_etcd_calls(rig.servers[server]);
        const uint64_t kind = draw(10);
        if (kind < 5) {
            answer_latest(server);
        } else if (kind < 7) {
            rig.now_us += (pauses_ms[draw(ARRAY_SIZE(pauses_ms))] + TICK_MS) * 1000;
        } else if (kind < 8) {
            fake_etcd_freeze(rig.servers[server], draw(3) == 0);
        } else if (count > 0) {
            commit(server, (uint32_t) draw(count));
        }
    } while (draw(3) == 0);
    rig_settle();
}

static uint32_t held_in_all(void)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < SERVERS; i++) {
        expect(held(i) <= 1, "an endpoint has two open attempts");
        count += held(i);
    }
    return count;
}

/* Whether the copies of a write have more than one name. */
static bool was_renamed(size_t write)
{
    uint64_t session = 0;
    for (uint32_t server = 0; server < SERVERS; server++) {
        for (uint32_t i = 0; i < fake_etcd_calls(rig.servers[server]); i++) {
            const struct fake_call call = fake_etcd_call(rig.servers[server], i);
            if (call.login || call.size != write) {
                continue;
            }
            if (session != 0 && session != call.session) {
                return true;
            }
            session = call.session;
        }
    }
    return false;
}

static struct client_result run_write(size_t write)
{
    int32_t latest = -1;
    begin_write(write);
    while (!rig.done) {
        seen.side_by_side += held_in_all() > 1;
        latest = client_call_endpoint(rig.client, rig.call);
        step();
    }
    expect(held_in_all() == 0, "an attempt was not canceled");
    seen.won_by_earlier += rig.result.outcome == CLIENT_OK && rig.result.endpoint != latest;
    seen.renamed += was_renamed(write);
    return rig.result;
}

static void run_seed(uint64_t seed)
{
    struct client_result results[WRITES];
    memset(&world, 0, sizeof world);
    world.seed = seed;
    rng_init(&world.rng, seed);
    world.synod = draw(4) > 0;
    rig_start(world.synod, draw(2) == 0 ? "ada" : NULL, seed);
    for (uint32_t i = 0; i < SERVERS; i++) {
        fake_etcd_freeze(rig.servers[i], draw(5) == 0);
        if (draw(5) == 0) {
            fake_etcd_hang_status(rig.servers[i]);
        }
    }
    for (size_t write = 0; write < WRITES; write++) {
        results[write] = run_write(write);
        if (draw(3) == 0) {
            commit_all(); /* A copy that outlives its session is the exception of K2. */
            world.sessions_count = 0;
        }
    }
    commit_all();
    rig_stop();
    for (size_t write = 0; write < WRITES; write++) {
        const uint32_t applied = world.applied[write];
        expect(applied <= 1, "a write was applied twice");
        if (results[write].outcome == CLIENT_OK) {
            expect(applied == 1, "an acknowledged write was not applied");
        } else if (results[write].unknown) {
            seen.unknown_applied += applied;
        } else {
            expect(applied == 0, "a write was applied after the report that nothing was done");
            seen.not_applied++;
        }
    }
}

TEST(test_client_write_applies_at_most_once_and_its_outcome_is_true)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        run_seed(seed);
    }
    assert_true(seen.side_by_side > 0);
    assert_true(seen.won_by_earlier > 0);
    assert_true(seen.duplicates > 0);
    assert_true(seen.renamed > 0);
    assert_true(seen.unknown_applied > 0);
    assert_true(seen.not_applied > 0);
}

/*
 * test_run.c - a run in a world that the test scripts: what ends of calls mean for the history
 * (K3), which answers cannot be (K4, P2), which faults reach the world, and how a run ends.
 */
#include "lab/run/run.h"

#include <stdio.h>
#include <string.h>

#include "kv/state/request.h"
#include "lab/run/core/run_verdict.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"

enum { SILENCE = 1, SCRIPT_MAX = 8 };

struct fake_world {
    struct world world; /* first */
    struct scenario scenario;
    struct run_result result;
    struct history *history;
    struct run *run;
    uint64_t now_us;
    uint64_t wake_us;
    int script[SCRIPT_MAX]; /* ends of the first calls; then OK */
    uint32_t calls;
    int64_t revision;              /* of the next answer to a write */
    bool stuck;                    /* the revision does not rise */
    const struct run_answer *told; /* to the next call of an operator */
    char faults[256];              /* what the world was told to break */
};

static struct fake_world *of(struct world *w)
{
    return (struct fake_world *) w;
}

static uint64_t now(const struct world *w)
{
    return ((const struct fake_world *) w)->now_us;
}

static void wake(struct world *w, uint64_t at_us)
{
    of(w)->wake_us = at_us;
}

static void call(struct world *w, const struct run_call *call)
{
    struct fake_world *f = of(w);
    if (call->change != NULL) {
        run_answered(f->run, call->client, f->told++);
        return;
    }
    int err = f->calls < SCRIPT_MAX ? f->script[f->calls] : OK;
    f->calls++;
    f->now_us++;
    if (err == SILENCE) {
        return;
    }
    f->revision += call->writes && !f->stuck ? 1 : 0;
    Api__ResponseHeader *header = API_NEW(ResponseHeader, response_header, .revision = f->revision);
    const void *put = API_NEW(PutResponse, put_response, .header = header);
    const void *range = API_NEW(RangeResponse, range_response, .header = header);
    run_answered(f->run, call->client,
                 &(struct run_answer){.node = call->node,
                                      .err = err,
                                      .response = call->tag == TAG_PUT ? put : range});
}

static void cancel(struct world *w, uint32_t client)
{
    (void) w;
    (void) client;
}

static void ask(struct world *w, uint32_t node)
{
    run_status(of(w)->run, node, &(struct run_status){.applied = 1, .commit = 1, .durable = 1});
}

static void say(struct world *w, const char *what, uint32_t a, uint32_t b)
{
    struct fake_world *f = of(w);
    size_t size = strlen(f->faults);
    (void) snprintf(f->faults + size, sizeof f->faults - size, "%s%u%u ", what, a, b);
}

static void start(struct world *w, uint32_t node)
{
    say(w, "start", node, 0);
    run_node_up(of(w)->run, node);
}

static void stop(struct world *w, uint32_t node, bool power)
{
    say(w, power ? "power" : "kill", node, 0);
    run_node_down(of(w)->run, node);
}

static bool fault(struct world *w, uint32_t node, const struct scenario_step *step,
                  uint64_t until_us)
{
    say(w, scenario_step_note(step->kind), node, (uint32_t) (until_us / 1000000));
    return true;
}

static void mend(struct world *w, uint32_t node)
{
    (void) w;
    (void) node;
}

static void set_link(struct world *w, uint32_t from, uint32_t to, const struct link_state *state)
{
    say(w, state->cut ? "cut" : "join", from, to);
}

static void count(struct world *w, uint64_t counts[RUN_COUNTS])
{
    (void) w;
    (void) counts;
}

/* One client that does nothing but `kind`, and these lines. */
static void begin(struct fake_world *f, uint32_t kind, const char *lines)
{
    static const struct world_ops ops = {now,  wake,  call, cancel, ask,   NULL, NULL,     NULL,
                                         NULL, NULL, NULL, start, stop, NULL, fault, mend,
                                         set_link, count, NULL};
    char text[512];
    (void) snprintf(text, sizeof text,
                    "scenario 2\nengine raft\nnodes 3\nlength 10s\n"
                    "clients 1 keys 1 think 10ms timeout 1s retry 0%%\n%s",
                    lines);
    assert_int_equal(scenario_parse(bytes_str(text), &f->scenario, NULL), OK);
    memset(f->scenario.mix, 0, sizeof f->scenario.mix);
    f->scenario.mix[kind] = 1;
    f->world = (struct world){.ops = &ops, .settle = 10, .quiet = 1, .ask_us = 1000};
    f->history = history_new();
    const struct run_hooks hooks = {.history = f->history};
    static struct run_hooks kept;
    kept = hooks;
    f->run = run_new(&f->scenario, &f->world, &kept, &f->result);
    for (uint32_t i = 1; i <= 3; i++) {
        run_node_up(f->run, i);
    }
    run_begun(f->run);
    run_begin(f->run);
}

/* Until so many calls were made, or the end. */
static void run_calls(struct fake_world *f, uint32_t calls)
{
    while (!run_over(f->run) && f->calls < calls) {
        f->now_us = f->wake_us > f->now_us ? f->wake_us : f->now_us;
        run_turn(f->run);
    }
}

static void end(struct fake_world *f)
{
    run_free(f->run);
    history_free(f->history);
    scenario_release(&f->scenario);
}

/* K3: what certainly was not applied, and what may have been; after the latter the client comes
 * back under another name. */
TEST(test_run_end_of_a_call_is_failed_or_unknown)
{
    static const struct {
        int err;
        uint32_t kind;
        uint8_t result;
        bool name_stays;
    } cases[] = {
        {ERR_NO_LEADER, SCENARIO_OP_PUT, HIST_FAIL, true},
        {ERR_TOO_MANY_REQUESTS, SCENARIO_OP_PUT, HIST_FAIL, true},
        {ERR_UNREACHABLE, SCENARIO_OP_PUT, HIST_FAIL, true},
        {ERR_TIMEOUT, SCENARIO_OP_PUT, HIST_UNKNOWN, false},
        {ERR_SESSION_EXPIRED, SCENARIO_OP_PUT, HIST_UNKNOWN, false},
        {SILENCE, SCENARIO_OP_PUT, HIST_UNKNOWN, false},
        {SILENCE, SCENARIO_OP_GET, HIST_FAIL, true}, /* a read has no effect */
        {OK, SCENARIO_OP_PUT, HIST_OK, true},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct fake_world f = {.script = {cases[i].err}};
        begin(&f, cases[i].kind, "");
        run_calls(&f, 2);
        const struct history_op *first = history_get(f.history, 0);
        const struct history_op *second = history_get(f.history, 1);
        if (f.result.red || first->result != cases[i].result) {
            fail_msg("case %zu: %s %s", i, history_result_name(first->result), f.result.text);
        }
        assert_true(first->return_ns > first->call_ns);
        assert_true(second->call_ns > first->return_ns);
        assert_int_equal(first->client == second->client, cases[i].name_stays);
        end(&f);
    }
}

TEST(test_run_answer_that_cannot_be_is_red)
{
    struct fake_world nonsense = {.script = {ERR_INVALID}};
    begin(&nonsense, SCENARIO_OP_PUT, "");
    run_calls(&nonsense, 2);
    assert_true(nonsense.result.red);
    assert_string_equal(nonsense.result.property, "");
    end(&nonsense);

    struct fake_world stuck = {.stuck = true}; /* K4: a write raises the revision */
    begin(&stuck, SCENARIO_OP_PUT, "");
    run_calls(&stuck, 2);
    assert_true(stuck.result.red);
    assert_string_equal(stuck.result.property, "K4");
    end(&stuck);
}

TEST(test_run_violation_names_the_last_fault_that_acted_before_it)
{
    struct fake_world f = {.revision = 1};
    begin(&f, SCENARIO_OP_PUT,
          "at 1ms isolate 3\nat 1s crash 2\nat 1100ms crash 2\nat 1200ms heal\n");
    run_calls(&f, 200);
    const struct scenario_step pause = {.kind = STEP_PAUSE, .a = 1, .for_us = 1000};
    f.now_us++;
    assert_true(run_step(f.run, &pause));
    f.stuck = true;
    run_calls(&f, 201);
    assert_non_null(strstr(f.result.text, "a write: revision 201 puts value 200 into key r0. At"));
    assert_non_null(strstr(f.result.text, "value 201 into key r0. Last fault: `pause 1 for 1ms`"));
    assert_non_null(strstr(f.result.text, "between the two; before both, `crash 2` at 1.000 s."));
    assert_null(strstr(f.result.text, "Last fault of node"));
    end(&f);
}

TEST(test_run_verdict_names_the_last_fault_of_the_node_that_answered_wrongly)
{
    struct fake_world f = {.revision = 1};
    begin(&f, SCENARIO_OP_PUT,
          "at 1ms clock 1 jump 1ms\nat 1s clock 2 jump 2ms\nat 2s clock 3 jump 3ms\n");
    run_calls(&f, 200);
    run_violate(f.run, VIOLATION("K1", "A read is stale",
                                 observed((struct witness) {1, WITNESS_WRITE, .node = 2}, "new"),
                                 observed(run_witness(WITNESS_READ, f.run, 1), "old")));
    assert_non_null(strstr(f.result.text, "Last fault: `clock 3 jump 3ms` at 2.000 s"));
    assert_non_null(strstr(f.result.text, "Last fault of node 1: `clock 1 jump 1ms` at 0.001 s."));
    end(&f);
}

TEST(test_run_missed_expectation_does_not_hide_an_unmet_requirement)
{
    struct fake_world f = {.revision = 1, .script = {OK, SILENCE}};
    begin(&f, SCENARIO_OP_GET, "expect answers from 1s\nrequire count joins 1\n");
    run_calls(&f, UINT32_MAX);
    assert_true(f.result.only_missed);
    assert_non_null(strstr(f.result.text, "require count joins 1: never happened"));
    end(&f);
}

/* What is open when the run is stopped stays unknown. */
TEST(test_run_stopped_leaves_open_calls_unknown)
{
    struct fake_world f = {.script = {SILENCE}};
    begin(&f, SCENARIO_OP_PUT, "");
    run_calls(&f, 1);
    assert_int_equal(history_count(f.history), 1);
    assert_int_equal(history_get(f.history, 0)->result, HIST_UNKNOWN);
    end(&f);
}

/* The reads of the end are all keys there are: r0, l0, t0a, t0b. */
TEST(test_run_reads_every_key_at_the_end)
{
    struct fake_world f = {0};
    uint32_t found = 0;
    begin(&f, SCENARIO_OP_GET, "");
    run_calls(&f, UINT32_MAX);
    assert_false(f.result.red);
    uint32_t ops = history_count(f.history);
    for (uint32_t i = ops - 4; i < ops; i++) {
        const struct history_op *op = history_get(f.history, i);
        assert_true(op->call_ns >= UINT64_C(10000000000));
        assert_int_equal(op->kind, HIST_GET);
        assert_int_equal(op->result, HIST_OK);
        found |= 1U << op->key;
    }
    assert_int_equal(__builtin_popcount(found), 4);
    end(&f);
}

/* S4: each fault reaches the world, in its time, and is ended. */
TEST(test_run_faults_reach_the_world)
{
    static const struct {
        const char *lines;
        const char *faults;
    } cases[] = {
        {"at 1s crash 2 for 1s\n", "kill20 start20 "},
        {"at 1s power-loss 1\n", "power10 start10 "},
        {"at 1s cut 1->2\nat 2s join 1->2\n", "cut12 join12 "},
        {"at 1s isolate 3 for 1s\n", "cut13 cut23 cut31 cut32 join13 join23 join31 join32 "},
        {"at 1s partition 1 2 | 3\n", "cut13 cut23 cut31 cut32 join13 join23 join31 join32 "},
        {"at 1s pause 2 for 3s\n", "pause24 "},
        {"at 1s disk 2 wipe\n", ""}, /* it is in use */
        {"at 1s crash 2\nat 2s disk 2 wipe\nat 3s restart 2\n", "kill20 wipe22 start20 "},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct fake_world f = {0};
        begin(&f, SCENARIO_OP_GET, cases[i].lines);
        run_calls(&f, UINT32_MAX);
        assert_false(f.result.red);
        assert_string_equal(f.faults, cases[i].faults);
        end(&f);
    }
}

/* A node that ends by itself must have been given a reason; one whose disk failed comes back. */
TEST(test_run_node_that_ends_needs_a_reason)
{
    struct fake_world f = {0};
    begin(&f, SCENARIO_OP_GET, "at 1s disk 2 eio\n");
    assert_int_equal(run_node_ended(f.run, 2, REASON_DISK_FAILS), 0);
    run_calls(&f, 200);
    assert_true(f.now_us > 1000000);
    assert_int_equal(run_node_ended(f.run, 2, REASON_DAMAGED), 0);
    assert_int_equal(run_node_ended(f.run, 2, REASON_DISK_FAILS), REASON_DISK_FAILS);
    assert_int_equal(run_node_ended(f.run, 2, REASON_DISK_FAILS), 0);
    end(&f);
}

TEST(test_run_failed_call_is_red_if_answers_are_expected)
{
    for (uint32_t fails = 0; fails < 2; fails++) {
        struct fake_world f = {.script = {OK, fails == 1 ? ERR_NO_LEADER : OK}};
        begin(&f, SCENARIO_OP_GET, "expect answers from 15ms\n");
        run_calls(&f, UINT32_MAX);
        assert_string_equal(f.result.property, fails == 1 ? "R11" : "");
        assert_int_equal(history_get(f.history, 0)->call_ns, 15000000);
        end(&f);
    }
}

TEST(test_run_revision_without_a_write_is_red_if_answers_are_expected)
{
    struct fake_world f = {.revision = 1};
    begin(&f, SCENARIO_OP_PUT, "expect answers from 1s\n");
    run_calls(&f, 10);
    f.revision++;
    run_calls(&f, UINT32_MAX);
    assert_string_equal(f.result.property, "K2");
    end(&f);
}

TEST(test_run_violation_outranks_a_missed_expectation)
{
    /* The write that timed out may explain one more revision, but not two. This world keeps no
     * values, so with the right revision, its last read is what is wrong. */
    for (int64_t more = 1; more <= 2; more++) {
        struct fake_world f = {.revision = 1, .script = {OK, SILENCE}};
        begin(&f, SCENARIO_OP_PUT, "expect answers from 1s\n");
        run_calls(&f, 10);
        assert_false(f.result.red);
        f.revision += more;
        run_calls(&f, UINT32_MAX);
        assert_string_equal(f.result.property, more == 2 ? "K2" : "K1");
        assert_false(f.result.only_missed);
        assert_non_null(strstr(f.result.missed, "`expect answers from 1s`"));
        end(&f);
    }
}

TEST(test_run_without_progress_still_has_its_history_checked)
{
    for (uint32_t puts = 0; puts <= 1; puts++) {
        struct fake_world f = {0};
        begin(&f, SCENARIO_OP_GET, "");
        f.scenario.mix[SCENARIO_OP_PUT] = puts; /* No get finds what was put. */
        run_calls(&f, 50);
        run_fail(f.run, "R11", "nothing moves");
        end(&f);
        assert_true(f.result.red);
        assert_string_equal(f.result.property, puts == 1 ? "K1" : "R11");
        assert_int_equal(f.result.only_stuck, puts == 0);
    }
}

#define TOLD(how, n, name, at)                                                                     \
    {                                                                                              \
        .err = (how), .configuration = {.number = (n), .engine = ENGINE_##name, .index = (at) }    \
    }
#define READ TOLD(OK, 0, RAFT, 0)
#define WON TOLD(OK, 1, PAXOS, 7)
#define LOST TOLD(ERR_SUPERSEDED, 1, PAXOS, 7)

/* C8. An operator reads, changes, and asks again. In truth paxos begins behind slot 7. */
TEST(test_run_answers_to_a_change_must_be_true)
{
    static const char one[] = "at 1s change 1 to next\n";
    static const char two[] = "at 1s change 1 2 to paxos\n";
    static const struct {
        const char *lines;
        uint32_t begun; /* nodes */
        const char *property;
        struct run_answer told[SCRIPT_MAX];
    } cases[] = {
        {one, 3, "", {READ, {.err = ERR_TIMEOUT}, WON, WON}},
        {two, 3, "", {READ, READ, LOST, WON, LOST, WON}},
        {two, 3, "C8", {READ, READ, WON, WON, WON, WON}},
        {one, 3, "C8", {READ, WON, LOST}},
        {one, 3, "C8", {READ, LOST, WON}},
        {one, 3, "C8", {READ, TOLD(OK, 1, PAXOS, 8), WON}},
        {one, 3, "C8", {READ, TOLD(OK, 2, PAXOS, 7), WON}},
        {one, 3, "C8", {READ, TOLD(ERR_SUPERSEDED, 1, RAFT, 7), LOST}},
        {"at 1s change 1 to same\n", 3, "C8", {READ, WON, WON}},
        {"at 1s change 1 to next\nat 2s change 1 to next\n", 3, "R9", {READ, WON, WON, READ}},
        {one, 2, "R11", {READ, WON, WON}},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct fake_world f = {.told = cases[i].told};
        struct trace_event e = {.kind = TRACE_BEGIN,
                                .configuration = 1,
                                .engine = ENGINE_PAXOS,
                                .index = 7};
        begin(&f, SCENARIO_OP_GET, cases[i].lines);
        for (e.node = 1; e.node <= cases[i].begun; e.node++) {
            run_take_event(f.run, &e);
        }
        assert_int_equal(run_leader(f.run), 1); /* as paxos has it */
        run_calls(&f, UINT32_MAX);
        if (strcmp(f.result.property, cases[i].property) != 0) {
            fail_msg("case %zu: %s %s", i, f.result.property, f.result.text);
        }
        end(&f);
    }
}

/* R11. Nodes 1 and 2 vote in configuration 1. Node 3 runs on, whatever has become of it. */
TEST(test_run_end_waits_for_what_is_due_about_members)
{
    static const struct {
        struct run_member third;
        const char *lines;
        const char *text;
    } cases[] = {
        {{3, SUFFRAGE_LEARNER, false}, "expect voters 2\n", NULL},
        {{3, SUFFRAGE_LEARNER, false}, "expect voters 3\n",
         "missed `expect voters 3`: the cluster has 2 voters"},
        {{3, SUFFRAGE_STANDBY, false}, "", "an observer is still waiting to be promoted"},
        {{0}, "", "a removed node is still running"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct run_configuration next = {
            .number = 1,
            .engine = ENGINE_RAFT,
            .listed = true,
            .members = {{0}, {.id = 1}, {.id = 2}, cases[i].third}};
        struct trace_event e = {.kind = TRACE_BEGIN, .configuration = 1, .engine = ENGINE_RAFT};
        struct fake_world f = {0};
        begin(&f, SCENARIO_OP_GET, cases[i].lines);
        run_configuration(f.run, 1, &next);
        for (e.node = 1; e.node <= 3; e.node++) {
            run_take_event(f.run, &e);
        }
        run_calls(&f, UINT32_MAX);
        assert_true(cases[i].text == NULL ? !f.result.red
                                          : strstr(f.result.text, cases[i].text) != NULL);
        end(&f);
    }
}

/* R11. Node 3 never enters configuration 1, but it is busy in one way or another. The run has 14 s
 * of patience, and only a node that gets further than before can prolong that. */
TEST(test_run_end_waits_for_progress_only_and_not_forever)
{
    enum { LENGTH_S = 10, PATIENCE_S = 14, SECOND_US = 1000000, BACKLOG = 1000 };
    static const struct {
        uint8_t kind;    /* node 3 applies an entry, or asks for a chunk, once a second */
        uint64_t period; /* after this many, it starts again */
        uint64_t growth; /* entries that node 1 applies in a second */
        uint64_t red_s;  /* after the faults */
    } cases[] = {
        {TRACE_APPLY, 20, 0, 19 + PATIENCE_S / 2},
        {TRACE_SEND, 20, 0, 19 + PATIENCE_S / 2},
        {TRACE_SEND, 3, 0, PATIENCE_S},
        {TRACE_APPLY, BACKLOG, 1, PATIENCE_S},
        {TRACE_SEND, BACKLOG, 0, 20 * PATIENCE_S},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct fake_world f = {0};
        begin(&f, SCENARIO_OP_GET, "");
        run_take_event(f.run, &(struct trace_event){.node = 1,
                                                    .kind = TRACE_BEGIN,
                                                    .configuration = 1,
                                                    .engine = ENGINE_RAFT});
        for (uint64_t s = 0; !run_over(f.run); s++) {
            f.now_us = (LENGTH_S + s) * SECOND_US;
            run_turn(f.run);
            run_take_event(f.run, &(struct trace_event){.node = 1,
                                                        .kind = TRACE_APPLY,
                                                        .index = BACKLOG + s * cases[i].growth});
            run_take_event(f.run, &(struct trace_event){.node = 3,
                                                        .kind = cases[i].kind,
                                                        .message = MSG_REPLICA_CHUNK_ASK,
                                                        .index = s % cases[i].period,
                                                        .last = s % cases[i].period});
        }
        assert_string_equal(f.result.property, "R11");
        assert_in_range(f.result.at_us / SECOND_US - LENGTH_S, cases[i].red_s, cases[i].red_s + 1);
        end(&f);
    }
}

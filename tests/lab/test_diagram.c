/*
 * test_diagram.c - what of a run a diagram shows, and what it gives to its page. The recorded
 * events are made here; no run is needed.
 */
#include "lab/page/diagram.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "tests/support/test.h"

enum { MS = 1000, EVENTS = 10000 };

/* A run that each test makes up, and the diagram of it. */
static struct scenario scenario;
static struct run_result result;
static struct diagram_options options;
static struct diagram_log *history;
static struct diagram *d;

static int setup(void **state)
{
    (void) state;
    scenario_init(&scenario, engine_by_name("raft"), 7);
    scenario.nodes = 3;
    result = (struct run_result){.red = false};
    options = (struct diagram_options){.name = "raft:7",
                                       .scenario = &scenario,
                                       .result = &result,
                                       .max = DIAGRAM_EVENTS_DEFAULT};
    history = diagram_log_new(EVENTS);
    return history == NULL;
}

static int teardown(void **state)
{
    (void) state;
    diagram_free(d);
    d = NULL;
    diagram_log_free(history);
    scenario_release(&scenario);
    return 0;
}

TEST_FIXTURE(setup, teardown)

static void show(void)
{
    diagram_free(d);
    d = diagram_new(history, &options);
}

static void happens(struct trace_event event)
{
    struct run_hooks hooks = diagram_hooks(history);
    event.engine = ENGINE_RAFT;
    hooks.trace.emit(hooks.trace.ctx, &event);
}

#define HAPPENS(at_ms, at_node, what, ...)                                                         \
    happens((struct trace_event){                                                                  \
        .time_us = MS * (at_ms), .node = (at_node), .kind = (what), __VA_ARGS__})

static void sends(enum message_type type, uint32_t from, uint32_t to, uint64_t send_us,
                  uint64_t arrive_us)
{
    struct run_hooks hooks = diagram_hooks(history);
    struct message *m = message_new(type, to);
    m->from = from;
    m->engine = ENGINE_RAFT;
    m->epoch = 1;
    m->pos.index = 7;
    hooks.message(hooks.message_ctx, m, send_us, arrive_us);
    message_free(m);
}

/* A leader of epoch 1 at 1 ms, commits every ms until 400 ms, a crash of the leader at 500 ms, a
 * new leader at 600 ms, commits until 999 ms. */
static void change_of_leader(void)
{
    HAPPENS(1, 1, TRACE_BECAME_LEADER, .epoch = 1);
    for (uint64_t i = 2; i <= 400; i++) {
        HAPPENS(i, 1, TRACE_COMMIT, .index = i);
    }
    HAPPENS(500, 1, TRACE_FAULT, .note = "crash");
    HAPPENS(600, 2, TRACE_BECAME_LEADER, .epoch = 2);
    for (uint64_t i = 601; i <= 999; i++) {
        HAPPENS(i, 2, TRACE_COMMIT, .index = i);
    }
}

/* The whole output of a writer as a string to be freed. */
static int as_json(const struct diagram *of, FILE *out)
{
    struct buf text;
    buf_init(&text, SIZE_MAX);
    diagram_json(of, &(struct json){.out = &text});
    size_t missing = text.size - fwrite(text.data, 1, text.size, out);
    buf_release(&text);
    return missing == 0 ? OK : ERR_IO;
}

static char *written(int (*write)(const struct diagram *d, FILE *out))
{
    char *text = NULL;
    size_t size = 0;
    FILE *f = open_memstream(&text, &size);
    assert_non_null(f);
    assert_int_equal(write(d, f), OK);
    assert_int_equal(fclose(f), 0);
    return text;
}

/* ---- The window ---- */

/* The first change of leader after a fault is too long for the window, the next one is shown. */
TEST(test_diagram_window_has_a_whole_change_of_leader)
{
    happens((struct trace_event){.time_us = 1, .node = 3, .kind = TRACE_BECAME_LEADER});
    happens((struct trace_event){.time_us = 2, .node = 3, .kind = TRACE_COMMIT});
    for (uint64_t i = 0; i < 100; i++) {
        happens(
            (struct trace_event){.time_us = 3 + i, .node = 3, .kind = TRACE_FAULT, .note = "flip"});
    }
    change_of_leader();
    options.max = 40;
    show();
    assert_int_equal(d->count, 40);
    assert_int_equal(d->from_us, 395 * MS); /* commits, the crash, the new leader, commits */
    assert_true(d->to_us > 600 * MS);
}

TEST(test_diagram_green_run_shows_change_of_leader_after_fault)
{
    change_of_leader();
    show();
    assert_int_equal(d->count, DIAGRAM_EVENTS_DEFAULT);
    assert_int_equal(d->total, 1 + 399 + 1 + 1 + 399);
    assert_true(d->from_us < 500 * MS && d->to_us > 600 * MS);
    assert_false(d->red);
}

TEST(test_diagram_opening_is_the_election_that_succeeds)
{
    happens((struct trace_event){.time_us = 1, .node = 1, .kind = TRACE_BECAME_CANDIDATE});
    happens((struct trace_event){.time_us = 2, .node = 3, .kind = TRACE_FAULT, .note = "crash"});
    happens((struct trace_event){.time_us = 3, .node = 2, .kind = TRACE_BECAME_CANDIDATE});
    happens((struct trace_event){.time_us = 4, .node = 1, .kind = TRACE_BECAME_CANDIDATE});
    happens((struct trace_event){.time_us = 5, .node = 1, .kind = TRACE_BECAME_CANDIDATE});
    change_of_leader();
    options.opening = true;
    show();
    assert_int_equal(d->from_us, 4);
    assert_int_equal(d->count, DIAGRAM_EVENTS_DEFAULT);
}

TEST(test_diagram_red_run_ends_with_violation)
{
    change_of_leader();
    result.red = true;
    result.at_us = 300 * MS;
    options.max = 50;
    show();
    assert_int_equal(d->count, 50);
    assert_int_equal(d->to_us, 300 * MS);
    assert_int_equal(d->from_us, 251 * MS);
    assert_true(d->red);
}

TEST(test_diagram_asked_window_is_shown)
{
    change_of_leader();
    options.from_us = 450 * MS;
    options.to_us = 605 * MS;
    show();
    assert_int_equal(d->count, 7);
    assert_int_equal(d->events[0]->time_us, 500 * MS);

    options.from_us = 2000 * MS; /* nothing there */
    options.to_us = 0;
    show();
    assert_int_equal(d->count, 0);
    free(written(as_json));
    free(written(diagram_text));
}

TEST(test_diagram_of_nothing_can_be_drawn)
{
    show();
    assert_int_equal(d->count, 0);
    free(written(as_json));
    free(written(diagram_text));
}

/* A process that died has no time of a violation: its last events are shown. */
TEST(test_diagram_crashed_run_shows_its_end)
{
    change_of_leader();
    result.red = true;
    options.max = 10;
    show();
    assert_int_equal(d->to_us, 999 * MS);
    assert_int_equal(d->count, 10);
}

/* ---- What is shown ---- */

TEST(test_diagram_heartbeats_are_hidden_unless_all)
{
    sends(MSG_RAFT_HEARTBEAT, 1, 2, 1 * MS, 2 * MS);
    sends(MSG_REPLICA_GOSSIP, 1, 2, 1 * MS, 2 * MS);
    sends(MSG_RAFT_VOTE, 1, 2, 1 * MS, 2 * MS);
    sends(MSG_RAFT_VOTE, 1, 1, 1 * MS, 2 * MS); /* to itself: no arrow */
    show();
    assert_int_equal(d->count, 1);
    options.all = true;
    show();
    assert_int_equal(d->count, 3);
}

TEST(test_diagram_spans_follow_leader_and_crash)
{
    static const struct diagram_span expected[] = {
        {.kind = SPAN_LEADER, .lane = 1, .from_us = 1 * MS, .to_us = 500 * MS},
        {.kind = SPAN_DOWN, .lane = 1, .from_us = 500 * MS, .to_us = 1000 * MS},
        {.kind = SPAN_LEADER, .lane = 2, .from_us = 600 * MS, .to_us = 1000 * MS}};
    change_of_leader();
    HAPPENS(1000, 1, TRACE_START);
    options.max = EVENTS / 2;
    show();
    assert_int_equal(d->spans_count, ARRAY_SIZE(expected));
    for (size_t i = 0; i < d->spans_count; i++) {
        assert_int_equal(d->spans[i].kind, expected[i].kind);
        assert_int_equal(d->spans[i].lane, expected[i].lane);
        /* Node n leads in epoch n. */
        assert_int_equal(d->spans[i].cause->epoch,
                         expected[i].kind == SPAN_LEADER ? expected[i].lane : 0);
        assert_int_equal(d->spans[i].from_us, expected[i].from_us);
        assert_int_equal(d->spans[i].to_us, expected[i].to_us);
    }
}

/* A step whose time nobody wrote down is shown as long as it lasts, in its own words. */
TEST(test_diagram_step_with_a_condition_has_span_and_words)
{
    static const struct scenario_step step = {
        .when = {.kind = WHEN_LEADER_CHANGES, .times = 1},
        .kind = STEP_PAUSE,
        .a = SCENARIO_NODE_ALL,
        .for_us = 70 * MS,
    };
    static const struct scenario_step cut = {.when = {.kind = WHEN_NO_LEADER},
                                             .kind = STEP_CUT,
                                             .a = 1,
                                             .b = 3};
    char text[DIAGRAM_TEXT_MAX];
    uint32_t paused = 0;
    bool said = false;

    scenario_add(&scenario, &step);
    scenario_add(&scenario, &cut);
    change_of_leader();
    HAPPENS(1000, 1, TRACE_FAULT, .note = "cut");
    HAPPENS(1010, 1, TRACE_FAULT, .note = "pause");
    HAPPENS(1200, 1, TRACE_START);
    options.max = EVENTS / 2;
    show();
    for (size_t i = 0; i < d->spans_count; i++) {
        if (d->spans[i].kind == SPAN_PAUSED) {
            assert_int_equal(d->spans[i].to_us - d->spans[i].from_us, 70 * MS);
            paused++;
        }
    }
    for (size_t i = 0; i < d->count; i++) {
        diagram_label(d, d->events[i], text);
        said = said || strstr(text, "no leader cut 1->3") != NULL;
    }
    assert_int_equal(paused, 1);
    assert_true(said);
}

TEST(test_diagram_message_to_a_node_that_is_down_does_not_arrive)
{
    bool arrives[3];
    size_t n = 0;
    HAPPENS(10, 1, TRACE_FAULT, .note = "power loss");
    sends(MSG_RAFT_VOTE, 2, 1, 11 * MS, 12 * MS); /* finds it down */
    sends(MSG_RAFT_VOTE, 2, 3, 11 * MS, 0);       /* lost */
    sends(MSG_RAFT_VOTE, 2, 1, 12 * MS, 30 * MS); /* finds it up again */
    HAPPENS(20, 1, TRACE_START);
    HAPPENS(40, 1, TRACE_COMMIT);
    show();
    for (size_t i = 0; i < d->count; i++) {
        if (d->events[i]->kind == DIAGRAM_MESSAGE) {
            assert_true(n < ARRAY_SIZE(arrives));
            arrives[n++] = diagram_arrives(d, d->events[i]);
        }
    }
    assert_int_equal(n, 3);
    assert_false(arrives[0]);
    assert_false(arrives[1]);
    assert_true(arrives[2]);
}

/* Both ends of each link tell of it, and the network is cut once. */
TEST(test_diagram_fault_of_links_is_one_event)
{
    for (uint32_t node = 1; node <= 3; node++) {
        HAPPENS(10, node, TRACE_FAULT, .note = "cut");
    }
    HAPPENS(10, 2, TRACE_FAULT, .note = "crash");
    HAPPENS(11, 1, TRACE_FAULT, .note = "cut");
    show();
    assert_int_equal(d->count, 3);
    assert_int_equal(diagram_lane(d->events[0]), 0);
    assert_int_equal(diagram_lane(d->events[1]), 2);
}

TEST(test_diagram_full_log_is_told)
{
    diagram_log_free(history);
    history = diagram_log_new(3);
    assert_non_null(history);
    change_of_leader();
    show();
    assert_int_equal(d->count, 3);
    assert_true(d->beyond > 0);
    char *json = written(as_json);
    assert_non_null(strstr(json, "\"unrecorded\":"));
    assert_null(strstr(json, "\"unrecorded\":0"));
    free(json);
}

/* ---- Labels ---- */

TEST(test_diagram_epochs_are_terms_or_ballots)
{
    char text[32];
    struct diagram_event e = {.engine = ENGINE_RAFT, .epoch = 7};
    diagram_epoch(&e, text);
    assert_string_equal(text, "7");
    e = (struct diagram_event){.engine = ENGINE_PAXOS, .epoch = ballot_make(3, 2)};
    diagram_epoch(&e, text);
    assert_string_equal(text, "3.2");
    e.epoch += epoch_first(4);
    diagram_epoch(&e, text);
    assert_string_equal(text, "4/3.2");
}

TEST(test_diagram_durable_tells_what_was_written)
{
    char text[DIAGRAM_TEXT_MAX];
    HAPPENS(1, 1, TRACE_WRITE, .ctx = 5, .index = 7, .last = 9);
    HAPPENS(1, 2, TRACE_WRITE, .ctx = 5, .index = 3);
    HAPPENS(4, 1, TRACE_DURABLE, .ctx = 5);
    show();
    assert_int_equal(d->count, 1);
    assert_int_equal(d->events[0]->end_us, 1 * MS);
    diagram_label(d, d->events[0], text);
    assert_string_equal(text, "durable 7..9");
}

/* ---- Output ---- */

TEST(test_diagram_json_has_all_that_is_drawn)
{
    change_of_leader();
    sends(MSG_RAFT_APPEND, 2, 3, 1000 * MS, 1001 * MS);
    sends(MSG_RAFT_APPEND, 2, 3, 1001 * MS, 0);
    sends(MSG_RAFT_APPEND, 3, 1, 1001 * MS, 1002 * MS); /* node 1 is down */
    options.max = EVENTS / 2;
    result.red = true;
    result.at_us = 1002 * MS;
    (void) snprintf(result.property, sizeof result.property, "R6");
    show();
    char *json = written(as_json);
    assert_non_null(strstr(json, "\"violation\":{\"at\":1002000,\"label\":\"R6 violated here\"}"));
    assert_non_null(strstr(json, "{\"at\":1000000,\"node\":2,\"end\":1001000,\"to\":3,"
                                 "\"epoch\":\"1\",\"kind\":\"log\",\"label\":\"append 7\"}"));
    assert_non_null(strstr(json, "{\"at\":1001000,\"node\":2,\"to\":3,\"epoch\""));
    assert_non_null(strstr(json, "{\"at\":1001000,\"node\":3,\"end\":1002000,\"to\":1,"
                                 "\"missed\":true,"));
    assert_non_null(strstr(json, "{\"node\":1,\"from\":1000,\"to\":500000,\"kind\":\"leader\","
                                 "\"text\":\"node 1: leader of 1\"}"));
    free(json);
}

TEST(test_diagram_text_has_a_column_for_each_node)
{
    HAPPENS(1, 2, TRACE_BECAME_LEADER, .epoch = 1);
    sends(MSG_RAFT_VOTE, 2, 1, 2 * MS, 3 * MS);
    sends(MSG_RAFT_VOTE, 2, 3, 2 * MS, 0);
    HAPPENS(4, 3, TRACE_FAULT, .note = "crash");
    HAPPENS(5, 1, TRACE_COMMIT, .index = 9);
    show();
    char *text = written(diagram_text);
    assert_non_null(
        strstr(text, "    0.002000  |                             # >1 vote_request 7"));
    assert_non_null(strstr(text, ">3 vote_request 7 (lost)"));
    assert_non_null(strstr(text, "    0.003000  | <2 vote_request 7           #"));
    assert_non_null(strstr(text, "! crash"));
    assert_non_null(strstr(text, "    0.005000  |   commit 9                  #"));
    free(text);
}

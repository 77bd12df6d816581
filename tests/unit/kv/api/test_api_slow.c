/*
 * test_api_slow.c - the line of a slow request, and the stages that the replica gives it.
 */
#include <stdio.h>
#include <string.h>

#include "base/diag.h"
#include "tools/client/client.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_api.h"

enum { MS = 1000 };

static char line[DIAG_TEXT_MAX];
static uint32_t lines;

static void on_line(enum diag_level level, const char *text, void *ctx)
{
    (void) level;
    (void) ctx;
    (void) snprintf(line, sizeof line, "%s", text);
    lines++;
}

static int setup(void **state)
{
    (void) state;
    front_make(3);
    front.options.slow_us = 100 * MS;
    front_start();
    front_pass(MS);
    front.stalled = true;
    front.reads_stalled = true;
    lines = 0;
    diag_set_sink(on_line, NULL);
    return 0;
}

static int teardown(void **state)
{
    (void) state;
    diag_set_sink(NULL, NULL);
    front_end();
    return 0;
}

/* A turn after so long, in which the disk does nothing. */
static void pass_ms(uint64_t ms)
{
    api_tick(front.api, node.now_us + ms * MS);
    node_pass(ms * MS);
}

/* The request comes so long after the last turn, and the next turn follows at once. */
static struct front_call *come(uint64_t ms, const char *path, const void *request)
{
    struct front_call *call = front_unary(path, request);
    struct bytes bytes = grpc_output(front.client);
    api_clock(front.api, node.now_us + ms * MS);
    assert_ok(api_connection_feed(&front.connection, bytes));
    grpc_sent(front.client, bytes.size);
    pass_ms(ms);
    return call;
}

static void assert_line_has(const char *part)
{
    if (strstr(line, part) == NULL) {
        fail_msg("no '%s' in '%s'", part, line);
    }
}

/* The log takes the first value that was proposed, which is not chosen yet. */
static void accept_first(void)
{
    const struct entry entry = {log_last(node.engine.engine.log) + 1, node.engine.epoch,
                                node.engine.proposed[0]};
    assert_ok(log_append(node.engine.engine.log, &entry));
    engine_write_entry(&node.engine.engine, &entry);
    node_turn();
}

static void commit_all(void)
{
    log_commit_to(node.engine.engine.log, log_last(node.engine.engine.log));
    node_turn();
}

TEST_FIXTURE(setup, teardown)

TEST(test_api_slow_write_has_each_wait_in_its_stage)
{
    node.engine.full = true;
    come(30, CLIENT_PUT, API_PUT("a", "secret"));
    node.engine.full = false;
    pass_ms(10);
    accept_first();
    pass_ms(20);
    assert_int_not_equal(node_store_write(), 0);
    node_engine_send(2, 1, false, true); /* a write that it does not depend on */
    pass_ms(0);
    pass_ms(70);
    api_clock(front.api, node.now_us + 5 * MS); /* the turn is long */
    commit_all();
    assert_string_equal(line, "slow request: Put key=\"a\" bytes=11 total=105ms queue=10ms "
                              "disk=20ms quorum=70ms apply=5ms last=apply result=\"OK\"");
}

TEST(test_api_slow_write_that_times_out_says_where)
{
    front.timeout_us = 200 * MS;
    come(0, CLIENT_PUT, API_PUT("a", "1"));
    accept_first();
    pass_ms(300);
    assert_line_has("total=300ms queue=0ms disk=300ms quorum=0ms apply=0ms last=disk "
                    "result=\"etcdserver: request timed out\"");
}

/* The later ones join the batch of the first, and have waited less. */
TEST(test_api_timeout_counts_from_the_request_and_not_from_the_last_turn)
{
    front.timeout_us = 30 * MS;
    struct front_call *call = come(40, CLIENT_PUT, API_PUT("a", "1"));
    front_pass(29 * MS);
    assert_int_equal(call->status, FRONT_OPEN);
    front_pass(5 * MS);
    assert_int_not_equal(call->status, FRONT_OPEN);
}

TEST(test_api_slow_time_without_a_leader_is_the_quorums)
{
    node_lead(0);
    pass_ms(1);
    come(0, CLIENT_PUT, API_PUT("a", "1"));
    struct front_call *second = come(50, CLIENT_PUT, API_PUT("b", "1"));
    pass_ms(120);
    grpc_cancel(front.client, second->id);
    front_settle();
    assert_line_has("key=\"b\" bytes=6 total=120ms queue=0ms disk=0ms quorum=120ms apply=0ms "
                    "last=quorum result=\"the client gave up\"");
    come(0, CLIENT_PUT, API_PUT("c", "1"));
    node_lead(NODE_SELF);
    pass_ms(100);
    accept_first();
    pass_ms(20);
    commit_all();
    assert_line_has("key=\"c\" bytes=6 total=120ms queue=0ms disk=20ms quorum=100ms apply=0ms");
}

TEST(test_api_slow_read_waits_for_the_quorum_until_its_point_is_committed)
{
    come(30, CLIENT_RANGE, API_RANGE("a"));
    struct front_call *behind = come(0, CLIENT_RANGE, API_RANGE("b"));
    pass_ms(60);
    node_read_done((struct read_state){node.engine.reads[0], node_status().applied + 1, OK});
    pass_ms(50);
    grpc_cancel(front.client, behind->id);
    front_settle();
    assert_line_has("total=110ms queue=110ms disk=0ms quorum=0ms apply=0ms last=queue");
    api_clock(front.api, node.now_us + 5 * MS);
    node_choose_noops(1);
    assert_line_has(
        "Range key=\"a\" bytes=3 total=115ms queue=0ms disk=0ms quorum=110ms apply=5ms");
}

/* The transaction compares a value that is only on the disk, and holds up the write behind it. */
TEST(test_api_slow_state_machine_that_waits_for_rows_is_the_disk)
{
    come(0, CLIENT_PUT, API_PUT("a", "1"));
    node_choose_next();
    front_pass(node.options.flush_us);
    come(0, CLIENT_RANGE, API_RANGE("a", .serializable = true));
    pass_ms(110);
    node_fetch_done();
    assert_line_has("Range key=\"a\" bytes=5 total=110ms queue=0ms disk=110ms quorum=0ms");

    come(0, CLIENT_TXN,
         API_TXN(API_IF(API_COMPARE_VALUE("a", EQUAL, "1")), API_THEN(API_OP(API_PUT("c", "2")))));
    come(0, CLIENT_PUT, API_PUT("b", "1"));
    pass_ms(10);
    node_choose_next();
    node_choose_next();
    while (node_store_write() != 0) {
    }
    pass_ms(120);
    node_fetch_done();
    assert_int_equal(lines, 3);
    assert_line_has("key=\"b\" bytes=6 total=130ms queue=0ms disk=120ms quorum=10ms apply=0ms");
}

TEST(test_api_slow_key_is_escaped_and_cut)
{
    char key[200] = "\"\\ \n\xff";
    memset(key + 5, 'k', sizeof key - 6);
    come(0, CLIENT_TXN, API_TXN(API_THEN(API_OP(API_PUT(key, "1")))));
    pass_ms(100);
    node_choose_next();
    assert_line_has("Txn key=\"\\x22\\x5c\\x20\\x0a\\xffkkk");
    assert_line_has("kkk\"... bytes=");
}

TEST(test_api_slow_lines_are_few_and_the_rest_is_counted)
{
    come(0, CLIENT_PUT, API_PUT("fast", "1"));
    pass_ms(99);
    node_choose_next();
    assert_int_equal(lines, 0);
    for (uint64_t i = 0; i < 14; i++) {
        come(0, CLIENT_PUT, API_PUT("a", "1"));
        pass_ms(i == 11 ? 400 : 100);
        node_choose_next();
    }
    assert_int_equal(lines, 10);
    pass_ms(10000);
    assert_string_equal(line,
                        "4 more slow requests within 10 s were not logged; "
                        "the slowest took 400 ms");
    come(0, CLIENT_PUT, API_PUT("a", "1"));
    pass_ms(100);
    node_choose_next();
    assert_int_equal(lines, 12);
}

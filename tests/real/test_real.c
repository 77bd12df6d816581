/*
 * test_real.c - scenarios on real processes: the three engines live through kill -9 and pauses,
 * and what must be red is red, by the right property. K1, R11, D6.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "tests/lab/real/real.h"
#include "tests/lab/run/record.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"

#define OPTIONS "option election 800ms\noption heartbeat 100ms\n"
#define CLIENTS "clients 6 keys 4 think 0..20ms timeout 2s retry 50%\n"

enum { ERROR_MAX = 1024 };

struct bench {
    char dir[TEMPDIR_PATH_MAX]; /* TMPDIR meanwhile */
    struct scenario scenario;
    struct real_options options;
    struct record record;
    char error[ERROR_MAX];
    int err;
};

static void bench_init(struct bench *b, const char *engine, const char *text)
{
    char whole[4096];
    struct buf error;
    memset(b, 0, sizeof *b);
    real_options_init(&b->options);
    if (b->options.synod == NULL || b->options.shim == NULL) {
        skip();
    }
    tempdir_make(b->dir);
    assert_int_equal(setenv("TMPDIR", b->dir, 1), 0);
    (void) snprintf(whole, sizeof whole, "scenario 2\nengine %s\n" OPTIONS "%s%s%s", engine,
                    strstr(text, "nodes") == NULL ? "nodes 3\n" : "",
                    strstr(text, "clients") == NULL ? CLIENTS : "", text);
    buf_init(&error, ERROR_MAX);
    if (scenario_parse(bytes_str(whole), &b->scenario, &error) != OK ||
        scenario_check(&b->scenario, &error) != OK) {
        print_error("%.*s\n", (int) error.size, (const char *) error.data);
        fail();
    }
    buf_release(&error);
    record_init(&b->record, &b->scenario, true);
}

static void execute(struct bench *b)
{
    struct buf error;
    buf_init(&error, ERROR_MAX - 1);
    const struct run_hooks hooks = {.trace = record_sink(&b->record), .history = b->record.history};
    b->err = real_execute(&b->scenario, &b->options, &hooks, &b->record.result, &error);
    if (error.size > 0) {
        memcpy(b->error, error.data, error.size);
    }
    b->error[error.size] = '\0';
    buf_release(&error);
    if (b->err != OK || b->record.result.red) {
        print_message("%s %s: %s %s\n", err_name(b->err), b->error, b->record.result.property,
                      b->record.result.text);
    }
}

/* Nothing stays: no child, no file. */
static void bench_release(struct bench *b)
{
    record_release(&b->record);
    scenario_release(&b->scenario);
    assert_int_equal(waitpid(-1, NULL, WNOHANG), -1);
    assert_int_equal(unsetenv("TMPDIR"), 0);
    assert_int_equal(rmdir(b->dir), 0);
}

static uint32_t events(const struct bench *b, uint8_t kind, const char *note)
{
    uint32_t count = 0;
    for (size_t i = 0; i < b->record.events_count; i++) {
        const struct trace_event *e = &b->record.events[i];
        count += e->kind == kind && (note == NULL || strcmp(e->note, note) == 0) ? 1 : 0;
    }
    return count;
}

static uint32_t answered(const struct bench *b, uint64_t from_us)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < history_count(b->record.history); i++) {
        const struct history_op *op = history_get(b->record.history, i);
        count += op->result == HIST_OK && op->call_ns >= from_us * 1000 ? 1 : 0;
    }
    return count;
}

static void assert_green(const struct bench *b)
{
    assert_int_equal(b->err, OK);
    assert_false(b->record.result.red);
    assert_int_equal(b->record.result.counts[COUNT_UNDECIDED], 0);
    for (size_t i = 1; i < b->record.events_count; i++) {
        assert_true(b->record.events[i - 1].time_us <= b->record.events[i].time_us);
    }
}

/* kill -9 of a minority with the leader, and writes go on (R11); kill -9 of all; a leader that
 * stands still while others write, with reads that wait for it (R9). Afterwards every acknowledged
 * write is there, once, on all nodes that agree: D1, D2, K1-K4, P9, R1, R5. */
static void keeps_every_write(const char *engine, uint32_t nodes)
{
    struct bench b;
    char text[512];
    bool leaders = strcmp(engine, "paxos") != 0;
    (void) snprintf(text, sizeof text,
                    "nodes %u\nlength 9s\nclients 24 keys 6 think 0..10ms timeout 4s retry 50%%\n"
                    "at 1s crash leader for 1500ms\n%s"
                    "at 4s crash all for 100ms\n%s pause leader for 2s\nexpect gap 4\n",
                    nodes, nodes == 5 ? "at 1s crash 5 for 1500ms\n" : "",
                    leaders ? "when leader changes from 4s after 500ms" : "at 6s");
    bench_init(&b, engine, text);
    execute(&b);
    assert_green(&b);
    assert_true(events(&b, TRACE_FAULT, scenario_step_note(STEP_CRASH)) > nodes);
    assert_true(events(&b, TRACE_FAULT, scenario_step_note(STEP_RESTART)) > nodes);
    assert_int_equal(events(&b, TRACE_FAULT, scenario_step_note(STEP_PAUSE)), 1);
    assert_true(events(&b, TRACE_START, NULL) > nodes);
    if (leaders) {
        assert_true(events(&b, TRACE_BECAME_LEADER, NULL) >= 3);
        assert_true(b.record.result.cpu_leader_us > 0);
    }
    assert_true(b.record.result.counts[COUNT_WRITES_OK] > 500);
    assert_true(answered(&b, 8500000) > 5);
    assert_true(b.record.messages > 100);
    assert_true(b.record.rounds > 10);
    assert_true(b.record.result.length_counts[COUNT_BYTES] > 10000);
    assert_true(b.record.result.length_counts[COUNT_LOG_SYNCS] > 50);
    assert_true(b.record.commits > 20);
    assert_true(b.record.result.cpu_us > b.record.result.cpu_leader_us);
    bench_release(&b);
}

#define KEEPS_EVERY_WRITE(engine, nodes)                                                           \
    TEST(test_real_##engine##_##nodes##_nodes_keep_every_acknowledged_write)                       \
    {                                                                                              \
        keeps_every_write(#engine, nodes);                                                         \
    }
KEEPS_EVERY_WRITE(raft, 3)
KEEPS_EVERY_WRITE(raft, 5)
KEEPS_EVERY_WRITE(multipaxos, 3)
KEEPS_EVERY_WRITE(multipaxos, 5)
KEEPS_EVERY_WRITE(paxos, 3)
KEEPS_EVERY_WRITE(paxos, 5)

/* The script itself checks that no call fails and no pause lasts an election time-out. That is a
 * long one here, because a busy machine stops processes, too. */
TEST(test_real_switch_engine_fails_no_call)
{
    struct bench b;
    bench_init(&b, "paxos", "");
    scenario_release(&b.scenario);
    assert_int_equal(scenario_load("tests/fault/switch-engine.fault", &b.scenario, NULL), OK);
    b.scenario.engine = engine_by_name("paxos");
    b.scenario.options[OPTION_ELECTION] = 2000000;
    execute(&b);
    assert_green(&b);
    assert_int_equal(b.record.result.length_counts[COUNT_CHANGES], 2);
    assert_int_equal(b.record.result.engine, ENGINE_RAFT);
    assert_int_equal(events(&b, TRACE_BECAME_CANDIDATE, NULL), 0); /* C4 */
    assert_true(b.record.result.counts[COUNT_WRITES_OK] > 100);
    bench_release(&b);
}

/* When the node began configuration 2, which a join has made; 0: never. */
static uint64_t joined_us(const struct bench *b, uint32_t node)
{
    for (size_t i = 0; i < b->record.events_count; i++) {
        const struct trace_event *e = &b->record.events[i];
        if (e->node == node && e->kind == TRACE_BEGIN && e->configuration == 2) {
            return e->time_us;
        }
    }
    return 0;
}

/* Machine 5 gets id 4, and stands in no file. It joins when it is heard, catches up when it hears,
 * and steps in for a founder. tests/process/test_real_members.py runs the fault scripts. */
TEST(test_real_new_member_obeys_its_links)
{
    struct bench b;
    bench_init(&b, "multipaxos",
               "nodes 5 spare 2\nlength 10s\nat 0 isolate 5 for 4s\nat 0 add 5 as standby via 1\n"
               "at 1s promote 1\nat 1s remove 4 via 1\nat 2s join 5->1\n"
               "when configuration is 1 from 4s after 1s remove 1\nexpect voters 3\n");
    execute(&b);
    assert_green(&b);
    assert_true(joined_us(&b, 1) >= 2000000);
    assert_true(joined_us(&b, 5) >= 4000000);
    assert_true(events(&b, TRACE_START, NULL) > events(&b, TRACE_BEGIN, NULL)); /* observers, too */
    assert_true(b.record.result.counts[COUNT_REFUSED] >= 2);
    assert_int_equal(b.record.result.counts[COUNT_JOINS], 1);
    assert_int_equal(b.record.result.counts[COUNT_REMOVED], 1);
    assert_true(b.record.result.settle_us > 0);
    bench_release(&b);
}

/* K1: the old leader is cut off, and nobody reads from it what is old by then. */
TEST(test_real_isolated_leader_serves_nothing_old)
{
    struct bench b;
    bench_init(&b, "raft", "length 4s\nat 1s isolate leader for 2s\n");
    execute(&b);
    assert_green(&b);
    assert_int_equal(events(&b, TRACE_FAULT, scenario_step_note(STEP_ISOLATE)), 1);
    assert_int_equal(events(&b, TRACE_FAULT, scenario_step_note(STEP_REJOIN)), 1);
    assert_true(events(&b, TRACE_BECAME_LEADER, NULL) >= 2);
    bench_release(&b);
}

/* K1, a control: whoever reads from one node alone reads what is old, and the checker sees it. */
TEST(test_real_local_reads_of_an_isolated_leader_are_red)
{
    struct bench b;
    bench_init(&b, "raft",
               "clients 6 keys 2 think 0..20ms timeout 500ms reads local\nmix put 2 get 4\n"
               "length 4s\nat 1s isolate leader for 2500ms\n");
    execute(&b);
    assert_int_equal(b.err, OK);
    assert_true(b.record.result.red);
    assert_string_equal(b.record.result.property, "K1");
    bench_release(&b);
}

/* What all children that ended have used. */
static uint64_t children_cpu_us(void)
{
    struct rusage u;
    assert_int_equal(getrusage(RUSAGE_CHILDREN, &u), 0);
    return (uint64_t) (u.ru_utime.tv_sec + u.ru_stime.tv_sec) * 1000000 +
           (uint64_t) (u.ru_utime.tv_usec + u.ru_stime.tv_usec);
}

/* R11: three nodes of which two are down answer nothing, and the scenario expected otherwise. What
 * it cost until then is counted once. */
TEST(test_real_longer_gap_than_expected_is_red)
{
    struct bench b;
    bench_init(&b, "multipaxos", "length 5s\nat 3s crash 1 2\nexpect gap 2\n");
    uint64_t before_us = children_cpu_us();
    execute(&b);
    assert_int_equal(b.err, OK);
    assert_true(b.record.result.red);
    assert_string_equal(b.record.result.property, "R11");
    assert_true(b.record.result.cpu_us > 0);
    assert_true(b.record.result.cpu_us <= children_cpu_us() - before_us);
    bench_release(&b);
}

/* D6: a node whose disk fails stops, and that is no fault of it; after a restart it is as new. */
TEST(test_real_failed_disk_stops_its_node)
{
    struct bench b;
    bench_init(&b, "raft",
               "length 4s\nat 1s disk 2 eio\nwhen stops 2 after 500ms restart 2\n"
               "at 2500ms disk 3 hang for 300ms\nat 2s disk 1 delay 5ms\n");
    execute(&b);
    assert_green(&b);
    assert_int_equal(events(&b, TRACE_STOP, NULL), 1);
    assert_true(events(&b, TRACE_START, NULL) >= 1);
    bench_release(&b);
}

/* A shell script in the place of the program, which it knows as $synod. */
static void execute_script(struct bench *b, const char *script)
{
    char path[TEMPDIR_PATH_MAX + 16];
    char text[8192];
    const char *synod = b->options.synod;
    (void) snprintf(path, sizeof path, "%s/synod", b->dir);
    (void) snprintf(text, sizeof text, "#!/bin/sh\nsynod=%s\n%s\n", synod, script);
    file_write(path, text);
    assert_int_equal(chmod(path, 0755), 0);
    b->options.synod = path;
    execute(b);
    b->options.synod = synod;
    assert_int_equal(unlink(path), 0);
}

/* Node 2's disk fails; where its process was, a shell does this when it has stopped. */
static void failed_disk_and(const char *afterwards, const char *property)
{
    struct bench b;
    char script[256];
    bench_init(&b, "raft", "length 3s\nat 1s disk 2 eio\n");
    (void) snprintf(script, sizeof script,
                    "case \"$*\" in *'--node 2'*) timeout 60 $synod \"$@\"; %s ;; esac\n"
                    "exec $synod \"$@\"",
                    afterwards);
    execute_script(&b, script);
    assert_int_equal(b.err, OK);
    assert_true(b.record.result.red);
    assert_string_equal(b.record.result.property, property);
    bench_release(&b);
}

/* D6: a node that outlives its disk is red. */
TEST(test_real_node_that_outlives_its_disk_is_red)
{
    failed_disk_and("exec sleep 30", "D6");
}

/* Whatever the disk did: a crash has no excuse. */
TEST(test_real_crash_over_a_failed_disk_is_red)
{
    failed_disk_and("kill -SEGV $$", "");
}

/* D9: an old image, a wiped disk: such a node is never believed again; the others go on. */
TEST(test_real_old_image_is_found_out)
{
    struct bench b;
    bench_init(&b, "raft",
               "length 4s\nat 800ms disk 3 save\nat 1800ms crash 3\nat 1900ms disk 3 restore\n"
               "at 2s restart 3\n");
    execute(&b);
    assert_green(&b);
    assert_int_equal(events(&b, TRACE_FAULT, scenario_step_note(STEP_DISK_RESTORE)), 1);
    assert_int_equal(events(&b, TRACE_STOP, NULL), 1);
    bench_release(&b);
}

TEST(test_real_supports_names_the_step_that_cannot_be)
{
    struct bench b;
    struct buf error;
    bench_init(&b, "raft", "at 1s crash 1\nat 2s clock 2 jump 5s\n");
    buf_init(&error, ERROR_MAX);
    assert_int_equal(real_supports(&b.scenario, &b.options, &error), ERR_UNSUPPORTED);
    assert_non_null(memmem(error.data, error.size, "clock 2 jump 5s", 15));
    buf_release(&error);
    bench_release(&b);
}

/* A run that is stopped leaves nothing behind. */
static bool stop_at_once(void *ctx, uint64_t now_us, const char *what)
{
    (void) ctx;
    (void) what;
    return now_us == 0;
}

TEST(test_real_stopped_run_has_no_verdict)
{
    struct bench b;
    bench_init(&b, "paxos", "length 20s\n");
    b.options.progress = stop_at_once;
    execute(&b);
    assert_int_equal(b.err, ERR_CANCELED);
    bench_release(&b);
}

/* A port that somebody else took between two lives is no fault of the node: no verdict. */
TEST(test_real_taken_port_has_no_verdict)
{
    struct bench b;
    bench_init(&b, "raft", "length 3s\nat 1s crash 3 for 300ms\n");
    execute_script(&b,
                   "case \"$*\" in *--init*) exec $synod \"$@\" ;; esac\n"
                   "echo 'client address 127.0.0.1:1 is in use: another node or etcd runs there'\n"
                   "exit 6");
    assert_int_equal(b.err, ERR_IO);
    assert_false(b.record.result.red);
    assert_non_null(strstr(b.error, "in use"));
    bench_release(&b);
}

/*
 * test_process.c - real nodes behind the proxy: how they start, end, stop for a while, lose their
 * power, and what is known of them.
 *
 * Nothing sleeps: the loop runs until a condition holds, and a test fails when it does not within
 * LIMIT_MS, which is far from what any condition needs.
 */
#include "lab/real/process.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <uv.h>

#include "base/mem.h"
#include "kv/config/config.h"
#include "lab/real/loop_disk.h"
#include "lab/real/netns.h"
#include "lab/real/proxy.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"

#define LIMIT_MS 120000
#define POLL_MS 5
#define NODES_MOST 3

struct fixture {
    uv_loop_t loop;
    uv_timer_t poll;
    char dir[TEMPDIR_PATH_MAX];
    char synod[PROCESS_PATH_MAX];
    char shim[PROCESS_PATH_MAX];
    struct scenario scenario;
    struct real_options real;
    uint16_t peers[NODES_MOST];
    uint16_t clients[NODES_MOST];
    int reserved[2 * NODES_MOST]; /* keep other tests off the ports until the nodes listen */
    uint32_t reserved_count;
    struct link_layer *links;
    struct processes *p;
    struct buf error;
    uint32_t exits;
    uint32_t last_node;
    int last_status;
    char last_said[1024];
    uint32_t closed;
};

static void on_poll(uv_timer_t *timer)
{
    uv_stop(timer->loop);
}

/* Runs the loop until condition(r) holds. */
static void wait_until(struct fixture *f, bool (*condition)(struct fixture *f), const char *what)
{
    uint64_t end = uv_hrtime() / 1000000 + LIMIT_MS;
    while (!condition(f)) {
        if (uv_hrtime() / 1000000 > end) {
            fail_msg("waited in vain: %s", what);
        }
        (void) uv_run(&f->loop, UV_RUN_DEFAULT);
    }
}

static void on_exit_of_node(void *ctx, uint32_t node, int status, const char *said)
{
    struct fixture *f = ctx;
    f->exits++;
    f->last_node = node;
    f->last_status = status;
    (void) snprintf(f->last_said, sizeof f->last_said, "%s", said);
}

static const char *error_text(const struct fixture *f)
{
    static char text[1024];
    (void) snprintf(text, sizeof text, "%.*s", (int) f->error.size, (const char *) f->error.data);
    return text;
}

#define CHECK_OK(f, call)                                                                          \
    do {                                                                                           \
        int check_err = (call);                                                                    \
        if (check_err != OK) {                                                                     \
            fail_msg("%s: %s", err_name(check_err), error_text(f));                                \
        }                                                                                          \
    } while (0)

static struct fixture *fixture_new(uint32_t nodes)
{
    struct fixture *f = xcalloc(1, sizeof *f);
    buf_init(&f->error, 4096);
    assert_int_equal(uv_loop_init(&f->loop), 0);
    assert_int_equal(uv_timer_init(&f->loop, &f->poll), 0);
    assert_int_equal(uv_timer_start(&f->poll, on_poll, POLL_MS, POLL_MS), 0);
    tempdir_make(f->dir);
    CHECK_OK(f, process_find("synod", f->synod, &f->error));
    CHECK_OK(f, process_find("shim_preload.so", f->shim, &f->error));
    scenario_init(&f->scenario, engine_by_name("raft"), 1);
    f->scenario.nodes = nodes;
    f->real = (struct real_options){.synod = f->synod, .shim = f->shim};
    uint16_t all[2 * NODES_MOST];
    CHECK_OK(f, processes_ports(2 * nodes, all, &f->error));
    for (; f->reserved_count < 2 * nodes; f->reserved_count++) {
        f->reserved[f->reserved_count] = processes_port_reserve(all[f->reserved_count]);
    }
    memcpy(f->peers, all, nodes * sizeof *all);
    memcpy(f->clients, all + nodes, nodes * sizeof *all);
    return f;
}

static void fixture_open(struct fixture *f, bool loop_disks)
{
    const struct proxy_options links = {.nodes = f->scenario.nodes,
                                        .peer_ports = f->peers,
                                        .seed = 1};
    if (!f->real.netns) {
        CHECK_OK(f, proxy_new(&f->loop, &links, &f->links, &f->error));
    }
    const struct processes_options options = {
        .scenario = &f->scenario,
        .real = &f->real,
        .folder = f->dir,
        .loop_disks = loop_disks,
        .links = f->links,
        .peer_ports = f->peers,
        .client_ports = f->clients,
        .on_exit = on_exit_of_node,
        .ctx = f,
    };
    CHECK_OK(f, processes_new(&f->loop, &options, &f->p, &f->error));
}

static void on_closed(void *ctx)
{
    struct fixture *f = ctx;
    f->closed++;
}

static void fixture_free(struct fixture *f)
{
    uint32_t want = 0;
    if (f->p != NULL) {
        processes_close(f->p, on_closed, f);
        want++;
        while (f->closed < want) { /* before the links: namespaces must be empty */
            (void) uv_run(&f->loop, UV_RUN_DEFAULT);
        }
    }
    if (f->links != NULL) {
        f->links->ops->close(f->links, on_closed, f);
        want++;
    }
    uv_close((uv_handle_t *) &f->poll, NULL);
    (void) uv_run(&f->loop, UV_RUN_DEFAULT);
    assert_int_equal(f->closed, want);
    assert_int_equal(uv_loop_close(&f->loop), 0);
    for (uint32_t i = 0; i < f->reserved_count; i++) {
        (void) close(f->reserved[i]); /* -1 does no harm */
    }
    scenario_release(&f->scenario);
    buf_release(&f->error);
    tempdir_remove(f->dir);
    free(f);
}

/* A failed test leaves through longjmp: what it had is closed by the teardown. */
static struct fixture *now;

static struct fixture *fixture_start(uint32_t nodes)
{
    now = fixture_new(nodes);
    fixture_open(now, false);
    for (uint32_t i = 1; i <= nodes; i++) {
        CHECK_OK(now, processes_start(now->p, i, &now->error));
    }
    return now;
}

static int teardown(void **state)
{
    (void) state;
    if (now != NULL) {
        fixture_free(now);
        now = NULL;
    }
    return 0;
}

static char *read_text(const char *path)
{
    FILE *file = fopen(path, "re");
    char *text = xcalloc(1, 1 << 20);
    if (file != NULL) {
        (void) !fread(text, 1, (1 << 20) - 1, file);
        (void) fclose(file);
    }
    return text;
}

static uint32_t count_in(const char *path, const char *words)
{
    char *text = read_text(path);
    uint32_t count = 0;
    for (const char *at = strstr(text, words); at != NULL; at = strstr(at + 1, words)) {
        count++;
    }
    free(text);
    return count;
}

static uint32_t count_all(struct fixture *f, const char *words)
{
    uint32_t count = 0;
    for (uint32_t i = 1; i <= f->scenario.nodes; i++) {
        count += count_in(processes_trace(f->p, i), words);
    }
    return count;
}

static bool has_leader(struct fixture *f)
{
    return count_all(f, "became_leader") > 0;
}

static bool has_commit(struct fixture *f)
{
    return count_all(f, "\"commit\"") >= f->scenario.nodes;
}

static bool has_exit(struct fixture *f)
{
    return f->exits > 0;
}

static bool first_started_twice(struct fixture *f)
{
    return count_in(processes_trace(f->p, 1), "\"start\"") == 2;
}

static uint32_t leader(struct fixture *f)
{
    for (uint32_t i = 1; i <= f->scenario.nodes; i++) {
        if (count_in(processes_trace(f->p, i), "became_leader") > 0) {
            return i;
        }
    }
    return 0;
}

TEST_FIXTURE(NULL, teardown)

/* A configuration in which nodes find each other through the links, and a cluster of it. */
TEST(test_process_cluster_elects_through_the_proxy)
{
    struct fixture *f = fixture_start(3);
    struct link_stats stats;
    wait_until(f, has_commit, "a commit on each node");
    uint32_t first = leader(f);
    uint32_t other = first % 3 + 1;
    f->links->ops->stats(f->links, first, other, &stats);
    assert_true(stats.bytes > 0);
    assert_int_equal(f->exits, 0);
    assert_true(processes_cpu_us(f->p, first) > 0);
    /* one of a term that was voted for, and one of an entry */
    assert_true(atomic_load(&processes_shim(f->p, first)->log_syncs) >= 2);
    assert_true(atomic_load(&processes_shim(f->p, first)->bytes) > 0);
}

TEST(test_process_config_says_what_the_scenario_does)
{
    struct fixture *f = now = fixture_new(3);
    f->scenario.options[OPTION_ELECTION] = 7000000; /* above the default of requests */
    f->scenario.options[OPTION_CALLS] = 6;
    f->scenario.options[OPTION_CALL_BYTES] = 65536; /* below the default of one request */
    f->scenario.options[OPTION_PRE_VOTE] = 0;
    f->scenario.timeout_us = 9000000;
    fixture_open(f, false);
    char path[TEMPDIR_PATH_MAX + 16];
    struct config *c = NULL;
    (void) snprintf(path, sizeof path, "%s/cluster.yaml", f->dir);
    CHECK_OK(f, config_load(path, &c, &f->error));
    assert_int_equal(c->timing.election_ms, 7000);
    assert_int_equal(c->timing.request_timeout_ms, 9000);
    assert_int_equal(c->limits.calls_max, 6);
    assert_int_equal(c->limits.call_bytes_max, 65536);
    assert_false(c->consensus.pre_vote);
    assert_true(c->consensus.check_quorum);
    assert_int_equal(c->timing.reconnect_max_ms, 100);
    assert_int_equal(c->cluster.members[1].peer.port, f->peers[1]);
    assert_int_equal(c->cluster.members[2].client.port, f->clients[2]);
    config_free(c);
}

static uint32_t key_differs(const char *key, uint64_t value, uint64_t usual)
{
    if (value != usual) {
        print_message("%s differs from the server's default\n", key);
    }
    return value != usual ? 1 : 0;
}

#define COUNT_DIFFERENT(section, key, ...)                                                         \
    different += key_differs(#key, c->section.key, defaults->section.key);
#define SKIP_TEXT(...)

/* The processes are configured from the same options that the simulator's replicas get. */
TEST(test_process_default_scenario_has_the_defaults_of_the_server)
{
    struct fixture *f = now = fixture_new(3);
    fixture_open(f, false);
    char path[TEMPDIR_PATH_MAX + 16];
    struct config *c = NULL;
    struct config *defaults = NULL;
    (void) snprintf(path, sizeof path, "%s/cluster.yaml", f->dir);
    CHECK_OK(f, config_load(path, &c, &f->error));
    CHECK_OK(f, config_load_joined(NULL, &defaults, &f->error));
    /* The server derives its heartbeat interval, and a script has no quota unless it sets one. */
    defaults->timing.heartbeat_ms = defaults->timing.election_ms / DEFAULT_HEARTBEATS_PER_ELECTION;
    defaults->limits.quota_bytes = 0;
    /* These are not options of a script: see put_consequences. */
    defaults->timing.reconnect_min_ms = c->timing.reconnect_min_ms;
    defaults->timing.reconnect_max_ms = c->timing.reconnect_max_ms;
    defaults->storage.reserve = c->storage.reserve;
    uint32_t different = 0;
    CONFIG_TIMING_KEYS(COUNT_DIFFERENT, COUNT_DIFFERENT, SKIP_TEXT)
    CONFIG_CONSENSUS_KEYS(COUNT_DIFFERENT, COUNT_DIFFERENT, SKIP_TEXT)
    CONFIG_LIMITS_KEYS(COUNT_DIFFERENT, COUNT_DIFFERENT, SKIP_TEXT)
    CONFIG_STORAGE_KEYS(COUNT_DIFFERENT, COUNT_DIFFERENT, SKIP_TEXT)
    config_free(c);
    config_free(defaults);
    assert_int_equal(different, 0);
}

static void expect_unsupported(enum scenario_option option, uint64_t value, const char *word)
{
    struct scenario s;
    struct buf error;
    scenario_init(&s, engine_by_name("paxos"), 1);
    buf_init(&error, 1024);
    assert_int_equal(processes_supported(&s, &error), OK);
    s.options[option] = value;
    assert_int_equal(processes_supported(&s, &error), ERR_UNSUPPORTED);
    assert_int_equal(buf_append(&error, "", 1), OK);
    assert_non_null(strstr((const char *) error.data, word));
    buf_release(&error);
    scenario_release(&s);
}

TEST(test_process_options_that_no_configuration_has_are_refused)
{
    expect_unsupported(OPTION_HEARTBEAT, 2500, "heartbeat");      /* half a millisecond */
    expect_unsupported(OPTION_LOG_MEMORY, 1, "log-memory");       /* below the range */
    expect_unsupported(OPTION_HEARTBEAT, 400000, "heartbeat_ms"); /* of 500 ms: two keys disagree */
}

TEST(test_process_that_ends_is_told_with_its_last_words)
{
    struct fixture *f = fixture_start(1);
    wait_until(f, has_leader, "a leader");
    assert_int_equal(kill(processes_pid(f->p, 1), SIGTERM), 0);
    wait_until(f, has_exit, "the end of node 1");
    assert_int_equal(f->last_node, 1);
    assert_true(WIFEXITED(f->last_status));
    assert_int_equal(WEXITSTATUS(f->last_status), 0);
    assert_non_null(strstr(f->last_said, "stop"));
    assert_null(strchr(f->last_said, '\n'));
    assert_false(processes_up(f->p, 1));
}

/* D6: a node does not go on after a sync that failed. */
TEST(test_process_failed_sync_ends_the_node)
{
    struct fixture *f = fixture_start(1);
    wait_until(f, has_leader, "a leader");
    processes_kill(f->p, 1);
    atomic_store(&processes_shim(f->p, 1)->fail_sync_errno, EIO);
    CHECK_OK(f, processes_start(f->p, 1, &f->error)); /* it counts its starts, durably */
    wait_until(f, has_exit, "the end of node 1");
    assert_true(WIFEXITED(f->last_status));
    assert_int_not_equal(WEXITSTATUS(f->last_status), 0);
    assert_int_equal(atomic_load(&processes_shim(f->p, 1)->failed), 1);
}

TEST(test_process_paused_node_makes_no_step)
{
    struct fixture *f = fixture_start(1);
    char path[64];
    wait_until(f, has_leader, "a leader");
    processes_pause(f->p, 1, true);
    assert_true(processes_paused(f->p, 1));
    assert_true(processes_up(f->p, 1));
    (void) snprintf(path, sizeof path, "/proc/%d/stat", processes_pid(f->p, 1));
    assert_int_equal(count_in(path, ") T "), 1);
    processes_pause(f->p, 1, false);
    assert_false(processes_paused(f->p, 1));
    assert_int_equal(count_in(path, ") T "), 0);
    processes_pause(f->p, 1, true);
    processes_kill(f->p, 1); /* also while it is paused */
    assert_false(processes_paused(f->p, 1));
    assert_false(processes_up(f->p, 1));
}

TEST(test_process_missing_program_is_told)
{
    struct fixture *f = now = fixture_new(1);
    const struct processes_options options = {.scenario = &f->scenario,
                                              .real = &f->real,
                                              .folder = f->dir,
                                              .peer_ports = f->peers,
                                              .client_ports = f->clients};
    f->real.synod = "/nonexistent/synod";
    assert_int_equal(processes_new(&f->loop, &options, &f->p, &f->error), ERR_NOT_FOUND);
    assert_non_null(strstr(error_text(f), "/nonexistent/synod"));
    f->real.synod = f->synod;
    f->real.shim = "/nonexistent/shim.so";
    assert_int_equal(processes_new(&f->loop, &options, &f->p, &f->error), ERR_NOT_FOUND);
    char none[PROCESS_PATH_MAX];
    assert_int_equal(process_find("no-such-thing", none, &f->error), ERR_NOT_FOUND);
}

/* D3: a node whose data is gone does not begin anew. */
TEST(test_process_wiped_node_does_not_start_again)
{
    struct fixture *f = fixture_start(1);
    wait_until(f, has_leader, "a leader");
    processes_kill(f->p, 1);
    tempdir_remove(processes_data(f->p, 1));
    CHECK_OK(f, processes_start(f->p, 1, &f->error));
    wait_until(f, has_exit, "the end of node 1");
    assert_true(WIFEXITED(f->last_status));
    assert_int_not_equal(WEXITSTATUS(f->last_status), 0);
}

/* Is the process gone? A dead one that nobody has waited for yet is. */
static pid_t watched;

static bool is_gone(struct fixture *f)
{
    char path[64];
    (void) f;
    (void) snprintf(path, sizeof path, "/proc/%d/stat", watched);
    return access(path, F_OK) != 0 || count_in(path, ") Z ") == 1;
}

TEST(test_process_dies_with_the_harness)
{
    struct fixture *f = now = fixture_new(1);
    int ends[2];
    assert_int_equal(pipe(ends), 0);
    pid_t harness = fork();
    if (harness == 0) {
        struct fixture *mine = fixture_new(1);
        fixture_open(mine, false);
        CHECK_OK(mine, processes_start(mine->p, 1, &mine->error));
        pid_t pid = processes_pid(mine->p, 1);
        /* the folder is the parent's to remove */
        if (write(ends[1], &pid, sizeof pid) == sizeof pid &&
            write(ends[1], mine->dir, sizeof mine->dir) == sizeof mine->dir) {
            (void) pause();
        }
        _exit(1);
    }
    char dir[TEMPDIR_PATH_MAX];
    assert_int_equal(read(ends[0], &watched, sizeof watched), sizeof watched);
    assert_int_equal(read(ends[0], dir, sizeof dir), sizeof dir);
    assert_false(is_gone(f));
    assert_int_equal(kill(harness, SIGKILL), 0);
    assert_int_equal(waitpid(harness, NULL, 0), harness);
    wait_until(f, is_gone, "the end of the node");
    tempdir_remove(dir);
    (void) close(ends[0]);
    (void) close(ends[1]);
}

TEST(test_process_power_loss_keeps_what_was_synced)
{
    struct fixture *f = now = fixture_new(1);
    if (loop_disk_available(&f->error) != OK) {
        skip();
    }
    fixture_open(f, true);
    CHECK_OK(f, processes_start(f->p, 1, &f->error));
    wait_until(f, has_leader, "a leader"); /* its term is synced, and its folders */
    char path[PROCESS_PATH_MAX];
    (void) snprintf(path, sizeof path, "%s/not-synced", processes_data(f->p, 1));
    processes_kill(f->p, 1); /* any sync of the node would make this durable too */
    file_write(path, "words");
    CHECK_OK(f, processes_power_loss(f->p, 1, &f->error));
    assert_false(processes_up(f->p, 1));
    assert_int_equal(access(path, F_OK), -1);
    CHECK_OK(f, processes_start(f->p, 1, &f->error)); /* not with --init */
    wait_until(f, first_started_twice, "a second life");
    assert_true(processes_up(f->p, 1));
    assert_int_equal(f->exits, 0);
}

/* Devices of disks below a folder. */
static uint32_t count_devices(const char *folder)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < 256; i++) {
        char path[64];
        (void) snprintf(path, sizeof path, "/sys/block/loop%u/loop/backing_file", i);
        count += count_in(path, folder);
    }
    return count;
}

/* The kernel detaches an unused device in its own time. */
static bool has_two_devices(struct fixture *f)
{
    return count_devices(f->dir) == 2;
}

/* The processes of other nodes do not keep a disk that lost its power alive. */
TEST(test_process_power_loss_in_namespaces_leaves_one_disk)
{
    struct fixture *f = now = fixture_new(2);
    if (loop_disk_available(&f->error) != OK || netns_available(&f->error) != OK) {
        skip();
    }
    f->real.netns = true;
    CHECK_OK(f, netns_new(2, f->peers, &f->links, &f->error));
    fixture_open(f, true);
    CHECK_OK(f, processes_start(f->p, 1, &f->error));
    CHECK_OK(f, processes_start(f->p, 2, &f->error));
    wait_until(f, has_commit, "a commit on each node");
    CHECK_OK(f, processes_power_loss(f->p, 1, &f->error));
    wait_until(f, has_two_devices, "one device for each node");
    CHECK_OK(f, processes_start(f->p, 1, &f->error));
    wait_until(f, first_started_twice, "a second life");
    assert_int_equal(f->exits, 0);
}

/* The same nodes in namespaces of their own. */
TEST(test_process_cluster_elects_in_namespaces)
{
    struct fixture *f = now = fixture_new(3);
    if (netns_available(&f->error) != OK) {
        skip();
    }
    f->real.netns = true;
    CHECK_OK(f, netns_new(3, f->peers, &f->links, &f->error));
    fixture_open(f, false);
    for (uint32_t i = 1; i <= 3; i++) {
        CHECK_OK(f, processes_start(f->p, i, &f->error));
    }
    wait_until(f, has_commit, "a commit on each node");
    assert_int_equal(f->exits, 0);
}

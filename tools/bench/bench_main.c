/*
 * bench_main.c - synod-bench: load over the project's own gRPC client, against synod or against
 * etcd.
 */
#include <inttypes.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/libc.h"
#include "base/mem.h"
#include "base/spare.h"
#include "tools/bench/bench_cpu.h"
#include "tools/bench/bench_load.h"
#include "tools/bench/bench_probe.h"
#include "tools/bench/bench_show.h"
#include "tools/cli/cluster/resolver.h"
#include "tools/cli/frame/command.h"
#include "tools/client/cli_login.h"
#include "tools/client/client.h"

enum { EXIT_USAGE = 2, EXIT_UNREACHABLE = 3, ERROR_MAX = 4096, HELP_MAX = 16384 };

static const char description[] =
    "Generates load on a Synod or etcd cluster and reports throughput, latency and server CPU "
    "time.\n"
    "Without --rate, each client waits for its response, so a stall delays few calls (closed "
    "loop).\n"
    "With --rate, calls follow a fixed schedule, and latency counts from the scheduled time (open\n"
    "loop). Latencies include failed calls. Calls are never retried, and a write that counts as\n"
    "failed may have been applied. All endpoints must be up at the start; if one goes down later,\n"
    "its calls go to the next one. Progress goes to stderr. Ctrl-C stops early and prints the "
    "report.\n\n"
    "Unless you name endpoints, it leaves out the local nodes that cannot serve at the start.\n\n"
    "get never writes, so run put first. The report says what share of the gets found no key.\n"
    "watch puts keys that have watchers, and fails unless the expected number of events arrives.\n"
    "lease gives each key its own lease, then measures keep-alives for them in turn.\n"
    "update acts like Kubernetes: it gets a key, then puts it unless it has changed. One call in\n"
    "1000 lists a page of 500 keys.\n";

enum {
    ENDPOINTS,
    CLUSTER_DIR,
    USER,
    PASSWORD,
    CACERT,
    CERT,
    KEY,
    CONNECTIONS,
    CLIENTS,
    VALUE_SIZE,
    KEY_SIZE,
    KEY_SPACE,
    WATCHERS,
    STREAMS,
    TTL,
    SEQUENTIAL,
    TOTAL,
    DURATION,
    WARMUP,
    RATE,
    CONSISTENCY,
    TIMEOUT,
    SEED,
    SERVER_PIDS,
    WRITE_OUT,
    MAN,
    HELP,
};

static const char *const kinds[] = {
    [BENCH_PUT] = "put",     [BENCH_GET] = "get",       [BENCH_WATCH] = "watch",
    [BENCH_LEASE] = "lease", [BENCH_UPDATE] = "update",
};
static const char *const consistencies[] = {"l", "s", NULL};
static const char *const formats[] = {"simple", "json", NULL};

#define CONNECTIONS_DEFAULT 8
#define CLIENTS_DEFAULT 256
#define VALUE_SIZE_DEFAULT 256
#define KEY_SIZE_DEFAULT 16
#define WATCHERS_DEFAULT 1000
#define STREAMS_DEFAULT 100
#define TTL_DEFAULT 60
#define SEED_DEFAULT 1
#define KEY_SPACE_DEFAULT 100000
#define WATCH_KEY_SPACE_DEFAULT 100
#define DURATION_DEFAULT_S 10
#define WARMUP_DEFAULT_S 1
#define TIMEOUT_DEFAULT_S 10

static const struct cli_flag flags[] = {
    [ENDPOINTS] = {"endpoints", 0, FLAG_TEXT, "LIST", RESOLVER_ENDPOINTS_HELP, NULL},
    [CLUSTER_DIR] = RESOLVER_FLAG_DIR,
    [USER] = {"user", 0, FLAG_TEXT, "NAME", CLI_USER_HELP, NULL},
    [PASSWORD] = {"password", 0, FLAG_TEXT, "TEXT", CLI_PASSWORD_HELP, NULL},
    [CACERT] = CLI_FLAG_CACERT,
    [CERT] = CLI_FLAG_CERT,
    [KEY] = CLI_FLAG_KEY,
    [CONNECTIONS] = {"connections", 0, FLAG_NUMBER, "N",
                     "connections, spread over the endpoints (" HELP_NUMBER(
                         CONNECTIONS_DEFAULT) ")",
                     NULL},
    [CLIENTS] = {"clients", 0, FLAG_NUMBER, "N",
                 "maximum calls in flight, spread over the connections (" HELP_NUMBER(
                     CLIENTS_DEFAULT) ")",
                 NULL},
    [VALUE_SIZE] = {"value-size", 0, FLAG_SIZE, "BYTES",
                    "size of each value (" HELP_NUMBER(VALUE_SIZE_DEFAULT) ")", NULL},
    [KEY_SIZE] = {"key-size", 0, FLAG_SIZE, "BYTES",
                  "size of each key (" HELP_NUMBER(KEY_SIZE_DEFAULT) ")", NULL},
    [KEY_SPACE] = {"key-space", 0, FLAG_NUMBER, "N",
                   "number of different keys (" HELP_NUMBER(
                       KEY_SPACE_DEFAULT) "; watch: " HELP_NUMBER(WATCH_KEY_SPACE_DEFAULT) ")",
                   NULL},
    [WATCHERS] = {"watchers", 0, FLAG_NUMBER, "N",
                  "watch: watchers per key (" HELP_NUMBER(WATCHERS_DEFAULT) ")", NULL},
    [STREAMS] = {"streams", 0, FLAG_NUMBER, "N",
                 "watch: streams to spread each key's watchers over (" HELP_NUMBER(
                     STREAMS_DEFAULT) ")",
                 NULL},
    [TTL] = {"ttl", 0, FLAG_SECONDS, "SECONDS",
             "lease: TTL of each lease (" HELP_NUMBER(TTL_DEFAULT) ")", NULL},
    [SEQUENTIAL] = {"sequential", 0, FLAG_SWITCH, NULL, "use keys in order instead of at random",
                    NULL},
    [TOTAL] = {"total", 0, FLAG_NUMBER, "N", "stop after N calls and measure all of them", NULL},
    [DURATION] = {"duration", 0, FLAG_DURATION, "TIME",
                  "measure for this long (" HELP_NUMBER(DURATION_DEFAULT_S) "s)", NULL},
    [WARMUP] = {"warmup", 0, FLAG_DELAY, "TIME",
                "warm up for this long before measuring (" HELP_NUMBER(WARMUP_DEFAULT_S) "s)",
                NULL},
    [RATE] = {"rate", 0, FLAG_NUMBER, "N", "calls per second; 0: as fast as responses arrive (0)",
              NULL},
    [CONSISTENCY] = {"consistency", 0, FLAG_CHOICE, "l|s",
                     "gets are linearizable (l, default) or serializable (s)", consistencies},
    [TIMEOUT] = {"timeout", 0, FLAG_DURATION, "TIME",
                 "timeout for each call (" HELP_NUMBER(TIMEOUT_DEFAULT_S) "s)", NULL},
    [SEED] = {"seed", 0, FLAG_NUMBER, "N",
              "seed for the random keys and values (" HELP_NUMBER(SEED_DEFAULT) ")", NULL},
    [SERVER_PIDS] = {"server-pids", 0, FLAG_TEXT, "LIST",
                     "measure the CPU time of these processes (default: local ones that listen on "
                     "the endpoints' ports)",
                     NULL},
    [WRITE_OUT] = {"write-out", 'w', FLAG_CHOICE, "FORMAT", "simple or json", formats},
    [MAN] = {"man", 0, FLAG_SWITCH, NULL, "print the manual page in roff", NULL},
    [HELP] = {"help", 'h', FLAG_SWITCH, NULL, "show this help", NULL},
};

struct bench_setup {
    struct bench_options options;
    const char *endpoints[CLIENT_ENDPOINTS_MAX];
    struct arena arena;
    struct cli_login login;
    struct bench_pids pids;
    bool named; /* The user has chosen the endpoints. */
    bool json;
    struct bench_progress shown;
    uint64_t servers_us; /* CPU when measuring began */
    uint64_t self_us;
};

static int wrong(const char *text)
{
    (void) fprintf(stderr, "synod-bench: %s; see 'synod-bench --help'\n", text);
    return EXIT_USAGE;
}

static int wrong_for(const struct buf *error)
{
    char text[ERROR_MAX];
    (void) snprintf(text, sizeof text, "%.*s", (int) error->size, (const char *) error->data);
    return wrong(text);
}

static void show_help(bool as_manual)
{
    static const struct cli_command loads = {
        .group = "Workloads",
        .name = "put|get|watch|lease|update",
        .summary = "measure a cluster under this workload",
        .description = description,
        CLI_FLAGS(flags),
        .notes = "Exit codes: 0 all calls succeeded; 1 some failed, or no key was read or\n"
                 "changed; 2 usage error; 3 endpoint unreachable.\n",
        .examples =
            "  synod-bench put --clients 256 --duration 10s\n"
            "  synod-bench get --consistency s --endpoints 127.0.0.1:2379,127.0.0.1:22379\n",
    };
    const struct cli_program bench = {"synod-bench", "load for a cluster of Synod or etcd",
                                      .commands = (const struct cli_command *[]) {&loads, NULL}};
    struct buf out;
    buf_init(&out, HELP_MAX);
    if (as_manual) {
        cli_man_program(&bench, &out);
    } else {
        cli_help_command(&bench, &loads, &out);
    }
    (void) printf("%.*s", (int) out.size, (const char *) out.data);
    buf_release(&out);
}

/* The number of a flag, or what it is without. */
static uint64_t number(const struct cli_value *v, uint64_t without)
{
    return v->set ? (uint64_t) v->number : without;
}

/* Finds the endpoints and their processes. Gives an exit code, 0: go on. */
static int find_servers(struct bench_setup *b, const struct cli_value *v, struct buf *error)
{
    const struct resolver r = {
        .who = "synod-bench",
        .variables = environ,
        .arena = &b->arena,
        .endpoints = v[ENDPOINTS].text,
        .dir = v[CLUSTER_DIR].text,
        .tls = {.ca = v[CACERT].text, .cert = v[CERT].text, .key = v[KEY].text},
        .running_only = true,
    };
    char *pids = (char *) (uintptr_t) v[SERVER_PIDS].text;
    int64_t pid;
    b->named = r.endpoints != NULL ||
               (r.dir == NULL && resolver_variable(environ, "SYNOD_ENDPOINTS") != NULL);
    arena_init(&b->arena, ERROR_MAX, SIZE_MAX / 2);
    int err = resolver_find(&r, b->endpoints, &b->options.endpoints_count, &b->options.tls, error);
    if (err != OK) {
        const int code = wrong_for(error);
        return err == ERR_NOT_FOUND ? EXIT_UNREACHABLE : code;
    }
    for (uint32_t i = 0; i < b->options.endpoints_count; i++) {
        const char *colon = strrchr(b->endpoints[i], ':');
        if (pids == NULL && colon != NULL) {
            bench_pids_add_listener(&b->pids, (uint16_t) strtoul(colon + 1, NULL, 10));
        }
    }
    for (char *p = strsep(&pids, ","); p != NULL; p = strsep(&pids, ",")) {
        if (cli_parse_number(p, &pid) != OK || pid < 1 || pid > INT32_MAX) {
            return wrong("--server-pids: give process ids, like 4711,4712");
        }
        bench_pids_add(&b->pids, (int32_t) pid);
    }
    return 0;
}

/* Gives an exit code, 0: go on. */
static int check_ranges(const struct cli_value *values)
{
    static const struct {
        uint8_t flag;
        int64_t min;
        int64_t max;
    } ranges[] = {
        {CONNECTIONS, 1, 10000},     {CLIENTS, 1, 1000000},     {VALUE_SIZE, 0, 64 << 20},
        {KEY_SIZE, 2, 1024},         {KEY_SPACE, 1, INT64_MAX}, {TOTAL, 1, INT64_MAX},
        {RATE, 0, 10 * 1000 * 1000}, {WATCHERS, 1, 1000000},    {STREAMS, 1, 1000000},
        {TTL, 1, INT64_MAX},
    };
    for (size_t i = 0; i < ARRAY_SIZE(ranges); i++) {
        const struct cli_value *v = &values[ranges[i].flag];
        if (v->set && (v->number < ranges[i].min || v->number > ranges[i].max)) {
            char text[128];
            (void) snprintf(text, sizeof text, "--%s: give a number from %" PRId64 " to %" PRId64,
                            flags[ranges[i].flag].name, ranges[i].min, ranges[i].max); /* it fits */
            return wrong(text);
        }
    }
    return 0;
}

/* Gives an exit code, 0: go on. */
static int set_options(struct bench_setup *b, const struct cli_args *args, struct buf *error)
{
    const struct cli_value *v = args->values;
    const char *word = args->words_count == 1 ? args->words[0] : "";
    uint8_t kind = 0;
    while (kind < ARRAY_SIZE(kinds) && strcmp(word, kinds[kind]) != 0) {
        kind++;
    }
    if (kind == ARRAY_SIZE(kinds)) {
        return wrong("choose a workload: put, get, watch, lease or update");
    }
    if (check_ranges(v) != 0) {
        return EXIT_USAGE;
    }
    b->options = (struct bench_options) {
        .kind = kind,
        .endpoints = b->endpoints,
        .clients = (uint32_t) number(&v[CLIENTS], CLIENTS_DEFAULT),
        .value_size = (uint32_t) number(&v[VALUE_SIZE], VALUE_SIZE_DEFAULT),
        .key_size = (uint32_t) number(&v[KEY_SIZE], KEY_SIZE_DEFAULT),
        .key_space = number(&v[KEY_SPACE],
                            kind == BENCH_WATCH ? WATCH_KEY_SPACE_DEFAULT : KEY_SPACE_DEFAULT),
        .watchers = (uint32_t) number(&v[WATCHERS], WATCHERS_DEFAULT),
        .ttl = (int64_t) number(&v[TTL], TTL_DEFAULT),
        .sequential = v[SEQUENTIAL].set,
        .serializable = v[CONSISTENCY].number == 1,
        .total = number(&v[TOTAL], 0),
        .duration_us = number(&v[DURATION], DURATION_DEFAULT_S * 1000) * 1000,
        .warmup_us = number(&v[WARMUP], v[TOTAL].set ? 0 : WARMUP_DEFAULT_S * 1000) * 1000,
        .rate = number(&v[RATE], 0),
        .timeout_ms = number(&v[TIMEOUT], TIMEOUT_DEFAULT_S * 1000),
        .seed = number(&v[SEED], SEED_DEFAULT),
    };
    struct bench_options *o = &b->options;
    if (snprintf(NULL, 0, "%" PRIu64, o->key_space - 1) > (int) o->key_size) {
        return wrong("--key-size is too small for this many distinct keys; lower --key-space");
    }
    if (kind == BENCH_WATCH) {
        o->streams =
            (uint32_t) u64_min(number(&v[STREAMS], STREAMS_DEFAULT), o->key_space * o->watchers);
    }
    o->connections = (uint32_t) u64_min(number(&v[CONNECTIONS], CONNECTIONS_DEFAULT),
                                        u64_max(o->clients, o->streams));
    b->json = v[WRITE_OUT].number == 1;
    return find_servers(b, v, error);
}

/* If no node serves, all stay, so that the load reports why. */
static void keep_serving_nodes(struct bench_setup *b)
{
    const uint32_t count = b->options.endpoints_count;
    const uint32_t serving = b->named || count == 1 ? 0 : bench_probe(&b->options);
    b->options.endpoints_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (serving == 0 || (serving >> i & 1) != 0) {
            b->endpoints[b->options.endpoints_count++] = b->endpoints[i];
        } else {
            (void) fprintf(stderr, "synod-bench: note: leaving out %s, which cannot serve now\n",
                           b->endpoints[i]);
        }
    }
}

static void on_measure(void *ctx)
{
    struct bench_setup *b = ctx;
    b->servers_us = bench_cpu_us(&b->pids);
    b->self_us = bench_cpu_self_us();
}

static void on_progress(void *ctx, const struct bench_progress *progress)
{
    bench_show_progress(&((struct bench_setup *) ctx)->shown, progress);
}

static double per_op(uint64_t us, uint64_t ops)
{
    return ops == 0 ? 0 : (double) us / (double) ops;
}

static void print_json(const struct bench_setup *b, const struct bench_result *r, double rate)
{
    const struct histogram *h = &r->latency_us;
    const struct {
        const char *name;
        uint64_t value;
    } counts[] = {
        {"done", r->done},
        {"failed", r->failed},
        {"timed_out", r->timed_out},
        {"moved", r->moved},
        {"late", r->late},
        {"gets", r->gets},
        {"missing", r->missing},
        {"mean_us", histogram_mean(h)},
        {"p50_us", histogram_quantile(h, 500000)},
        {"p99_us", histogram_quantile(h, 990000)},
        {"p999_us", histogram_quantile(h, 999000)},
        {"max_us", h->max},
        {"server_processes", b->pids.count},
    };
    json_t *out = json_pack("{s:s, s:f, s:f, s:f, s:f}", "op", kinds[b->options.kind], "seconds",
                            (double) r->elapsed_us / 1e6, "ops_per_second", rate,
                            "server_cpu_us_per_op", per_op(b->servers_us, r->done),
                            "client_cpu_us_per_op", per_op(b->self_us, r->done));
    for (size_t i = 0; i < ARRAY_SIZE(counts); i++) {
        (void) json_object_set_new(out, counts[i].name, json_integer((json_int_t) counts[i].value));
    }
    if (r->failed > 0) {
        (void) json_object_set_new(out, "first_failure", json_string(r->first_error));
    }
    (void) json_dumpf(out, stdout, JSON_COMPACT | JSON_REAL_PRECISION(8));
    (void) putchar('\n');
    json_decref(out);
}

static void print_simple(const struct bench_setup *b, const struct bench_result *r, double rate)
{
    const struct histogram *h = &r->latency_us;
    (void) printf("%s: %" PRIu64 " done, %" PRIu64 " failed in %.2f s: %.0f/s\n",
                  kinds[b->options.kind], r->done, r->failed, (double) r->elapsed_us / 1e6, rate);
    (void) printf("latency: mean %.2f ms, p50 %.2f, p99 %.2f, p99.9 %.2f, max %.2f\n",
                  (double) histogram_mean(h) / 1e3, (double) histogram_quantile(h, 500000) / 1e3,
                  (double) histogram_quantile(h, 990000) / 1e3,
                  (double) histogram_quantile(h, 999000) / 1e3, (double) h->max / 1e3);
    bench_show_histogram(h);
    if (b->pids.count > 0) {
        (void) printf("CPU per operation: %.1f us in %u server %s, %.1f us in this client\n",
                      per_op(b->servers_us, r->done), b->pids.count,
                      b->pids.count == 1 ? "process" : "processes", per_op(b->self_us, r->done));
    } else {
        (void) printf("CPU per operation: %.1f us in this client%s\n", per_op(b->self_us, r->done),
                      r->moved > 0 ? "" : "; no server process found here");
    }
    if (b->pids.count > 0 && b->options.kind == BENCH_WATCH) {
        (void) printf("CPU per event: %.2f us in the servers, with its share of the put\n",
                      per_op(b->servers_us, r->done * b->options.watchers));
    }
    if (r->missing > 0) {
        (void) printf("%" PRIu64 " of %" PRIu64 " gets (%.1f %%) found no key\n", r->missing,
                      r->gets, 100 * per_op(r->missing, r->gets));
    }
    if (r->moved > 0) {
        (void) printf("%" PRIu64 " calls went to another endpoint while theirs was down\n",
                      r->moved);
    }
    if (r->late > 0) {
        (void) printf("%" PRIu64 " calls had to wait for a free client; try more --clients\n",
                      r->late);
    }
    if (r->failed > 0) {
        (void) printf("%" PRIu64 " calls timed out; first failure: %s\n", r->timed_out,
                      r->first_error);
    }
}

int main(int argc, char **argv)
{
    static struct bench_setup setup;
    static struct bench_result result;
    struct cli_args args;
    static struct buf error;
    (void) signal(SIGPIPE, SIG_IGN); /* fails only for a bad signal */
    spare_start();
    libc_keep_memory();
    buf_init(&error, ERROR_MAX);
    if (cli_parse("synod-bench", flags, ARRAY_SIZE(flags), argc, argv, &args, &error) != OK) {
        (void) fprintf(stderr, "%.*s\n", (int) error.size, (const char *) error.data);
        return EXIT_USAGE;
    }
    if (args.values[HELP].set || args.values[MAN].set) {
        show_help(args.values[MAN].set);
        return 0;
    }
    const int code = set_options(&setup, &args, &error);
    if (code != 0) {
        return code;
    }
    setup.options.on_measure = on_measure;
    setup.options.on_progress = on_progress;
    setup.options.ctx = &setup;
    int err =
        cli_login_read((struct cli_login_texts){args.values[USER].text, args.values[PASSWORD].text},
                       (struct cli_login_texts){getenv("SYNOD_USER"), getenv("SYNOD_PASSWORD")},
                       &setup.login, &error);
    setup.options.user = setup.login.user[0] != '\0' ? setup.login.user : NULL;
    setup.options.password = setup.login.password;
    if (err == OK) {
        keep_serving_nodes(&setup);
        err = bench_run(&setup.options, &result, &error);
    }
    bench_show_progress_end();
    if (err != OK) {
        (void) fprintf(stderr, "synod-bench: %.*s\n", (int) error.size, (const char *) error.data);
        return err == ERR_INVALID ? EXIT_USAGE : EXIT_UNREACHABLE;
    }
    setup.servers_us = bench_cpu_us(&setup.pids) - setup.servers_us;
    if (result.moved > 0) { /* a process that has ended took its CPU time with it */
        setup.pids.count = 0;
        setup.servers_us = 0;
    }
    setup.self_us = bench_cpu_self_us() - setup.self_us;
    double rate =
        result.elapsed_us == 0 ? 0 : (double) result.done * 1e6 / (double) result.elapsed_us;
    if (setup.json) {
        print_json(&setup, &result, rate);
    } else {
        print_simple(&setup, &result, rate);
    }
    if (result.done > 0 && result.missing == result.done) {
        const struct bench_options *o = &setup.options;
        (void) fprintf(stderr,
                       "synod-bench: all keys were missing, so nothing was read or changed; first "
                       "run 'synod-bench put --sequential --total %" PRIu64 " --key-space %" PRIu64
                       " --key-size %u' on the same cluster\n",
                       o->key_space, o->key_space, o->key_size);
        return 1;
    }
    return result.failed == 0 && result.done > 0 ? 0 : 1;
}

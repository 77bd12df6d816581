/*
 * cmd_verify.c - synod-sim verify: checks a running cluster, of Synod or of anything else with
 * etcd's API.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "base/mem.h"
#include "tools/cli/cluster/resolver.h"
#include "tools/client/cli_login.h"
#include "lab/cmd/cmd.h"
#include "lab/page/table.h"
#include "lab/verify/verify_show.h"

#define RATE 100
#define BUDGET_MIB 32
#define QUOTA_GIB 2
#define TIMEOUT_S 2
#define WAIT_S 30
#define PREFIX "/synod-verify/"
#define OUTPUT "synod-verify"
#define SECOND_US UINT64_C(1000000)

enum { PREFIX_MAX = 200 };

static const char *const consistencies[] = {"l", "s", NULL};

static const struct cmd_flag flags[] = {
    {"endpoints", 0, FLAG_TEXT, "LIST", .help = "up to 7 nodes: " RESOLVER_ENDPOINTS_HELP},
    RESOLVER_FLAG_DIR,
    {"duration", 0, FLAG_DURATION, "T", .help = "stop after this time (default: at Ctrl-C)",
     .least = SECOND_US, .most = VERIFY_DURATION_MAX_US},
    CMD_NUMBER("rate", 0, 1, 10000, "operations per second (" HELP_NUMBER(RATE) ")"),
    {"budget", 0, FLAG_SIZE, "SIZE",
     .help = "stop after writing this much (" HELP_NUMBER(BUDGET_MIB) "MiB)"},
    {"quota", 0, FLAG_SIZE, "SIZE",
     .help = "the quota of a store that reports none (" HELP_NUMBER(QUOTA_GIB) "GiB)"},
    {"prefix", 0, FLAG_TEXT, "KEY", .help = "put the fresh prefix below this one (" PREFIX ")"},
    {"consistency", 0, FLAG_CHOICE, "l|s", .choices = consistencies,
     .help = "s makes reads serializable, so that a partition turns the verdict red (l)"},
    {"timeout", 0, FLAG_DURATION, "T", .help = "time limit of a call (" HELP_NUMBER(TIMEOUT_S) "s)",
     .least = 1000, .most = SCENARIO_HOUR_US},
    {"wait", 0, FLAG_DURATION, "T",
     .help = "time limit for reading the keys back (" HELP_NUMBER(WAIT_S) "s)", .least = SECOND_US,
     .most = SCENARIO_HOUR_US},
    {"cacert", 0, FLAG_TEXT, "FILE", .help = "use TLS and trust this CA ($SYNOD_CACERT)"},
    {"cert", 0, FLAG_TEXT, "FILE", .help = "client certificate ($SYNOD_CERT)"},
    {"key", 0, FLAG_TEXT, "FILE", .help = "private key of that certificate ($SYNOD_KEY)"},
    {"user", 0, FLAG_TEXT, "NAME", .help = CLI_USER_HELP},
    {"password", 0, FLAG_TEXT, "TEXT", .help = CLI_PASSWORD_HELP},
    {"output", 'o', FLAG_TEXT, "PATH", .help = "write PATH.html and PATH.json (" OUTPUT ")"},
    {"history", 0, FLAG_TEXT, "FILE", .help = "write the client history, for synod-sim check"},
    {0},
};

struct setup {
    struct target_options target;
    struct cli_login login;
    struct arena arena;
    uint64_t seed;
};

static const char *text_or(const struct cmd_args *args, const char *flag, const char *otherwise)
{
    if (cmd_given(args, flag)) {
        return cmd_text(args, flag);
    }
    return otherwise != NULL && otherwise[0] != '\0' ? otherwise : NULL;
}

static int read_credentials(const struct cmd_args *args, struct setup *s, struct buf *error)
{
    const struct cli_login_texts given = {cmd_text(args, "user"), cmd_text(args, "password")};
    const struct cli_login_texts exported = {getenv("SYNOD_USER"), getenv("SYNOD_PASSWORD")};
    int err = cli_login_read(given, exported, &s->login, error);
    s->target.user = s->login.user[0] == '\0' ? NULL : s->login.user;
    s->target.password = s->login.password;
    return err;
}

static int read_setup(const struct cmd_args *args, struct setup *s, struct buf *error)
{
    struct target_options *t = &s->target;
    const char *prefix = text_or(args, "prefix", PREFIX);
    const struct resolver r = {
        .who = "synod-sim verify",
        .variables = environ,
        .arena = &s->arena,
        .endpoints = cmd_text(args, "endpoints"),
        .dir = cmd_text(args, "dir"),
        .tls.ca = cmd_text(args, "cacert"),
        .tls.cert = cmd_text(args, "cert"),
        .tls.key = cmd_text(args, "key"),
        .running_only = true,
    };
    if (resolver_find(&r, t->endpoints, &t->count, &t->tls, error) != OK) {
        return ERR_INVALID;
    }
    if (t->count > SCENARIO_NODES_MAX) {
        return cmd_wrong(error, "--endpoints: name at most %d nodes", SCENARIO_NODES_MAX);
    }
    if (strlen(prefix) > PREFIX_MAX) {
        return cmd_wrong(error, "--prefix may have at most %d bytes", PREFIX_MAX);
    }
    if (cmd_number(args, "budget", 1) == 0 || cmd_number(args, "quota", 1) == 0) {
        return cmd_wrong(error, "--budget and --quota must be above 0");
    }
    if (uv_random(NULL, NULL, &s->seed, sizeof s->seed, 0, NULL) != 0) {
        return cmd_wrong(error, "the system gives no random bytes for a fresh prefix");
    }
    (void) snprintf(t->prefix, sizeof t->prefix, "%s%016" PRIx64 "/", prefix, s->seed);
    t->quota = cmd_number(args, "quota", (uint64_t) QUOTA_GIB << 30);
    t->timeout_us = cmd_number(args, "timeout", TIMEOUT_S * SECOND_US);
    return read_credentials(args, s, error);
}

static void print_start(const struct target *t, const struct verify_options *o)
{
    (void) printf("Checking %s under the prefix %s\n",
                  t->product[0] == '\0' ? "the store" : t->product, t->options->prefix);
    for (uint32_t i = 0; i < t->options->count; i++) {
        (void) printf("  node %u is %s\n", i + 1, client_endpoint(t->client, i));
    }
    if (t->product[0] == '\0') {
        (void) puts("The store does not show its status, so only --budget protects its quota.");
    }
    char budget[TABLE_NUMBER_MAX];
    table_number((double) o->budget / (1 << 20), budget);
    (void) printf("Running %u operations per second, with a budget of %s MiB. Ctrl-C gives the "
                  "verdict.\n\n  time  writes   reads  failed  slowest ms  leader\n",
                  o->rate, budget);
    (void) fflush(stdout);
}

static bool print_sample(const struct verify_sample *s, const char *error)
{
    (void) printf("%5" PRIu64 "s %7u %7u %7u %11.1f %7c%s%s\n", s->end_us / SECOND_US, s->writes,
                  s->reads, s->failed, (double) s->slowest_us / 1000,
                  s->leader == 0 ? '-' : '0' + (int) s->leader, error[0] == '\0' ? "" : "  ",
                  error);
    return fflush(stdout) == 0;
}

static void print_stop(const char *reason)
{
    (void) printf("\nStopped: %s. Reading every key back; Ctrl-C skips that.\n", reason);
    (void) fflush(stdout);
}

static void print_leftovers(const struct target *t, const struct verify_result *r)
{
    if (r->cleared == t->options->count || (r->cleared > 0 && r->run.counts[COUNT_UNKNOWN] == 0)) {
        (void) puts("The keys are removed.");
        return;
    }
    (void) printf("%s With the same credentials, later run: synod del --prefix ",
                  r->cleared == 0 ? "The keys could NOT be removed."
                                  : "The keys are removed, but a silent node may still deliver "
                                    "late writes.");
    cmd_print_word(t->options->prefix, stdout);
    (void) fputs(" --endpoints ", stdout);
    for (uint32_t i = 0; i < t->options->count; i++) {
        (void) fputs(i == 0 ? "" : ",", stdout);
        cmd_print_word(t->options->endpoints[i], stdout);
    }
    (void) putchar('\n');
}

static int write_history(const char *path, const struct history *h, struct buf *error)
{
    FILE *file = fopen(path, "w");
    if (file == NULL) {
        return cmd_unwritten(error, path);
    }
    bool written = history_write(h, file) == OK;
    return fclose(file) == 0 && written ? OK : cmd_unwritten(error, path);
}

static int report(const struct cmd_args *args, const struct target *t,
                  const struct verify_result *r, const struct cmd_files *files, struct buf *error)
{
    static const int codes[] = {[VERIFY_GREEN] = CMD_GREEN,
                                [VERIFY_RED] = CMD_RED,
                                [VERIFY_UNDECIDED] = CMD_UNDECIDED};
    struct cmd_result page;
    print_leftovers(t, r);
    (void) putchar('\n');
    verify_show_text(r, t, stdout);
    cmd_result_begin(&page, args, "Synod: the check of a running cluster", "", "--output " OUTPUT);
    verify_show_json(r, t, &page.json);
    int err = cmd_result_end(&page, files, error);
    if (err == OK) {
        (void) printf("Timeline: %s\n", files->html);
    }
    if (err == OK && cmd_given(args, "history")) {
        err = write_history(cmd_text(args, "history"), r->history, error);
    }
    return err != OK ? err : codes[r->verdict];
}

static int check(const struct cmd_args *args, struct target *t, uint64_t seed, struct buf *error)
{
    const struct verify_options options = {.seed = seed,
                                           .duration_us =
                                               cmd_number(args, "duration", VERIFY_DURATION_MAX_US),
                                           .wait_us = cmd_number(args, "wait", WAIT_S * SECOND_US),
                                           .budget = verify_budget(t, cmd_number(args, "budget",
                                                                                 BUDGET_MIB << 20)),
                                           .rate = (uint32_t) cmd_number(args, "rate", RATE),
                                           .serializable = cmd_number(args, "consistency", 0) == 1,
                                           .interrupts = cmd_interrupts,
                                           .on_sample = print_sample,
                                           .on_stop = print_stop};
    struct verify_result result;
    struct cmd_files files;
    if (cmd_try_file(cmd_text(args, "history"), error) != OK ||
        cmd_files_named(text_or(args, "output", OUTPUT), &files, error) != OK) {
        return ERR_INVALID;
    }
    cmd_catch_interrupts();
    print_start(t, &options);
    int code = verify_execute(t, &options, &result, error);
    if (code == OK) {
        code = report(args, t, &result, &files, error);
        verify_result_release(&result);
    }
    return code;
}

static int run(const struct cmd_args *args, struct buf *error)
{
    struct setup setup = {0};
    arena_init(&setup.arena, PATH_MAX, SIZE_MAX / 2);
    int code = read_setup(args, &setup, error);
    if (code == OK) {
        struct target target;
        code = target_open(&target, &setup.target, error);
        code = code != OK ? code : check(args, &target, setup.seed, error);
        target_close(&target);
    }
    arena_release(&setup.arena);
    return code;
}

const struct cmd cmd_verify = {
    .name = "verify",
    .about = "check a running cluster of Synod or etcd while you break it",
    .usage = "[--endpoints LIST | --dir DIR] [--duration T]",
    .description =
        "Reads, writes and watches a running store with etcd's API, and prints a line\n"
        "each second. At the end it says whether all answers and events fit one\n"
        "linearizable history, whether an acknowledged write was lost, and what it could\n"
        "not check. It also writes a page with the timeline.\n"
        "\n"
        "It injects no faults. It touches only a fresh prefix, never compacts, stops\n"
        "well below the store's quota, and removes its keys.\n",
    .notes = "  synod-sim verify --endpoints 127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379\n"
             "\n"
             "Exit codes, also after Ctrl-C: 0 green; 1 red; 2 usage error, unwritable output\n"
             "or a store that is unusable at the start; 3 no verdict.\n",
    .flags = {flags},
    .run = run,
};

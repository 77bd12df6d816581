/*
 * cluster_nodes.c - cluster start, stop, restart, logs and status: the nodes of a local cluster.
 */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/text/json.h"
#include "tools/cli/cluster/cluster_access.h"
#include "tools/cli/cluster/cluster_targets.h"
#include "tools/cli/commands.h"
#include "tools/cli/node/cli_review.h"
#include "tools/cli/node/start_check.h"
#include "net/peer/fault_list.h"

#define LINES_DEFAULT 20

enum { NODES_DIR, STOP_KILL };
enum { LOGS_LINES = 1, LOGS_FOLLOW };
enum { STATUS_WRITE_OUT = 1 };

static const struct cli_flag stop_flags[] = {
    [NODES_DIR] = CLUSTER_FLAG_DIR,
    [STOP_KILL] = {"kill", 0, FLAG_SWITCH, NULL, "kill it immediately, as a crash would (SIGKILL)",
                   NULL},
};

static const struct cli_flag logs_flags[] = {
    [NODES_DIR] = CLUSTER_FLAG_DIR,
    [LOGS_LINES] = {"lines", 'n', FLAG_NUMBER, "N",
                    "lines of each log (default " HELP_NUMBER(LINES_DEFAULT) ")", NULL},
    [LOGS_FOLLOW] = {"follow", 'f', FLAG_SWITCH, NULL, "keep printing new lines", NULL},
};

static const char *const formats[] = {"simple", "json", "table", NULL};

static const struct cli_flag status_flags[] = {
    [NODES_DIR] = CLUSTER_FLAG_DIR,
    [STATUS_WRITE_OUT] = {"write-out", 'w', FLAG_CHOICE, "FORMAT",
                          "simple (default), json or table", formats},
};

static void print_processes(const struct targets *t)
{
    const struct cluster *c = t->cluster;
    for (uint32_t i = 0; i < t->count; i++) {
        const char *name = t->members[i].name;
        int64_t pid = cluster_pid(c, name);
        if (pid > 0) {
            cli_print(c->cli, "%s runs as process %" PRId64 "\n", name, pid);
        } else if (pid == CLUSTER_PID_UNKNOWN) {
            cli_print(c->cli, "the process of %s is unknown\n", name);
        } else if (pid < 0) {
            cli_print(c->cli, "%s runs in another container or on another machine\n", name);
        } else {
            cli_print(c->cli, "%s is not running; the last line of its log: %.1000s\n", name,
                      cluster_last_log(c, name));
        }
    }
}

static void print_json(const struct targets *t, const struct cli_node_status *rows,
                       const struct fault_list *faults)
{
    struct cli *cli = t->cluster->cli;
    struct json j = {.out = &cli->out};
    json_begin_object(&j, NULL);
    json_begin_array(&j, "Nodes");
    for (uint32_t i = 0; i < t->count; i++) {
        int64_t pid = cluster_pid(t->cluster, t->members[i].name);
        json_begin_object(&j, NULL);
        json_text(&j, "Name", bytes_str(t->members[i].name));
        if (pid > 0) {
            json_u64(&j, "Pid", (uint64_t) pid);
        }
        cli_write_status(&j, cli->endpoints[i], &rows[i]);
        json_end_object(&j);
    }
    json_end_array(&j);
    json_begin_array(&j, "Faults");
    for (uint32_t i = 0; i < faults->count; i++) {
        json_text(&j, NULL, bytes_str(faults->at[i].text));
    }
    json_end_array(&j);
    json_end_object(&j);
    cli_print(cli, "\n");
}

/* Clusters in different directories have the same ports by default. */
static void warn_of_other_servers(const struct targets *t, const struct cli_node_status *rows)
{
    for (uint32_t i = 0; i < t->count; i++) {
        if (rows[i].outcome == CLIENT_OK && cluster_pid(t->cluster, t->members[i].name) == 0) {
            cli_note("warning: %s of %s is not running, but another server responds at %s; if you "
                     "mean that server's cluster, give its --dir",
                     t->members[i].name, t->cluster->dir, t->cluster->cli->endpoints[i]);
            return;
        }
    }
}

static int show_status(const struct targets *t, const struct cli_value *format)
{
    struct cli *cli = t->cluster->cli;
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    struct fault_list faults;
    int code = cluster_load_faults(t->cluster, &faults);
    if (code == CLI_OK) { /* cli_ask_members asks again after it has waited for a paused node */
        code = faults.count > 0 ? cli_ask_members(cli, rows) : cli_ask_status(cli, rows);
    }
    /* A timed fault can end during that wait. */
    code = code != CLI_OK ? code : cluster_load_faults(t->cluster, &faults);
    if (code != CLI_OK) {
        return code;
    }
    const char *denied = cluster_access_denied(t->cluster);
    if (denied != NULL) {
        cli_note("warning: %s", denied);
    }
    warn_of_other_servers(t, rows);
    cli->json = format->set && strcmp(formats[format->number], "json") == 0;
    cli->table = format->set && strcmp(formats[format->number], "table") == 0;
    if (cli->json) {
        print_json(t, rows, &faults);
        code = cli_print_quorum(cli, rows);
    } else {
        cli_print_status(cli, rows);
        code = cli_print_quorum(cli, rows);
        cli_print(cli, "\n");
        print_processes(t);
        cluster_print_faults(t->cluster, &faults);
    }
    code = code != CLI_OK ? code : cli_status_exit(rows, cli->endpoints_count);
    const bool is_down = code == CLI_UNREACHABLE || code == CLI_TIMED_OUT;
    if (cluster_check_members(t->cluster, t->all) != CLI_OK && !is_down) {
        return CLI_LOCAL;
    }
    return code;
}

/* Replaces this process by tail(1), and returns only if that fails. */
static int show_logs(const struct targets *t, uint32_t set, const struct cli_value *v)
{
    struct cli *cli = t->cluster->cli;
    const int64_t lines = v[LOGS_LINES].set ? v[LOGS_LINES].number : LINES_DEFAULT;
    char *args[CLIENT_ENDPOINTS_MAX + 4] = {cli_format(cli, "tail"),
                                            cli_format(cli, "-%sn%" PRId64,
                                                       v[LOGS_FOLLOW].set ? "F" : "", lines),
                                            cli_format(cli, "--")};
    uint32_t count = 3;
    for (uint32_t i = 0; i < t->count; i++) {
        if (targets_has(set, i)) {
            args[count++] =
                cli_format(cli, "%s", cluster_path(t->cluster, t->members[i].name, ".log"));
        }
    }
    (void) signal(SIGPIPE, SIG_DFL); /* the signal exists */
    (void) execvp(args[0], args);    /* errno has the cause */
    return cli_fail(cli, CLI_LOCAL, "cannot run tail: %s; the logs are in %s", strerror(errno),
                    t->cluster->dir);
}

/* A restart ends at the first failure, so that what no check foresaw costs only one node. */
static int start_each(const struct targets *t, uint32_t set, const struct cli_value *v)
{
    struct cluster *c = t->cluster;
    const bool restarts = c->cli->command == &cli_cluster_restart;
    int result = cluster_check_members(c, set);
    for (uint32_t i = 0; i < t->count && restarts && result == CLI_OK; i++) {
        const char *name = t->members[i].name;
        result = targets_has(set, i) ? start_check_member(c, name) : CLI_OK;
        if (result != CLI_OK) {
            cli_note("no node was stopped, because %s could not start again", name);
        }
    }
    if (result != CLI_OK) {
        return result;
    }
    for (const struct config_warning *w = c->config->warnings; w != NULL; w = w->next) {
        cli_note("warning: %s: %s", w->place, w->text);
    }
    for (uint32_t i = 0; i < t->count && !c->interrupted && (result == CLI_OK || !restarts); i++) {
        if (targets_has(set, i)) {
            int code = restarts ? cluster_stop_some(c, 1U << i, v[STOP_KILL].set) : CLI_OK;
            code = code != CLI_OK ? code : cluster_start_one(c, i);
            const char *dir = cluster_path(c, t->members[i].name, "");
            const char *warning = review_log_store(c->cli, c->config, dir);
            if (warning != NULL) {
                cli_note("warning: %s", warning);
            }
            result = result != CLI_OK ? result : code;
        }
    }
    return result;
}

static int act(struct targets *t, const struct cli_args *args)
{
    const struct cli_command *command = t->cluster->cli->command;
    uint32_t set = t->all;
    int code =
        args->words_count == 0 ? CLI_OK : targets_parse(t, args->words, args->words_count, &set);
    const bool stops = command == &cli_cluster_stop || command == &cli_cluster_restart;
    if (code == CLI_OK && stops && t->named_all && targets_may_miss_member(t->cluster)) {
        code = targets_look(t);
        code = code != CLI_OK ? code : targets_check_complete(t);
    }
    if (code != CLI_OK) {
        return code;
    }
    if (command == &cli_cluster_status) {
        return show_status(t, &args->values[STATUS_WRITE_OUT]);
    }
    if (command == &cli_cluster_stop) {
        return cluster_stop_some(t->cluster, set, args->values[STOP_KILL].set);
    }
    return command == &cli_cluster_logs ? show_logs(t, set, args->values)
                                        : start_each(t, set, args->values);
}

static int run_nodes(struct cli *cli, const struct cli_args *args)
{
    struct cluster c = {.cli = cli};
    struct targets t;
    int code = cluster_open(&c, &args->values[NODES_DIR]);
    code = code != CLI_OK ? code : targets_init(&t, &c);
    code = code != CLI_OK ? code : act(&t, args);
    config_free(c.config);
    return code;
}

const struct cli_command cli_cluster_start = {
    .group = "Nodes and clusters",
    .name = "cluster start",
    .local = LOCAL_CHANGES | LOCAL_STARTS,
    CLI_WORDS("NODE...", 1, WORDS_ANY, WORD_NODES),
    .summary = "start nodes of a local cluster",
    .description = "Returns once the nodes respond, with or without a quorum. A node that is down\n"
                   "has no role.\n\n" CLUSTER_NODE_HELP,
    .examples = "  synod cluster start n2\n  synod cluster start all\n",
    .flags = stop_flags,
    .flags_count = 1,
    .run = run_nodes,
};

const struct cli_command cli_cluster_stop = {
    .group = "Nodes and clusters",
    .name = "cluster stop",
    .local = LOCAL_CHANGES,
    CLI_WORDS("NODE...", 1, WORDS_ANY, WORD_NODES),
    .summary = "stop nodes of a local cluster",
    .description =
        "A leader first transfers leadership, unless you give --kill.\n"
        "\n"
        "After 'stop all --kill', a 'cluster up' in the foreground waits for you to start the\n"
        "nodes again. After a plain 'stop all', it waits only at a terminal, and exits otherwise.\n"
        "\n" CLUSTER_NODE_HELP,
    .examples = "  synod cluster stop n2 n3\n  synod cluster stop leader --kill --dir /tmp/five\n",
    CLI_FLAGS(stop_flags),
    .run = run_nodes,
};

const struct cli_command cli_cluster_restart = {
    .group = "Nodes and clusters",
    .name = "cluster restart",
    .local = LOCAL_CHANGES | LOCAL_STARTS,
    CLI_WORDS("[NODE...]", 0, WORDS_ANY, WORD_NODES),
    .summary = "restart nodes of a local cluster",
    .description =
        "Stops and starts one node at a time. Without NODE, it restarts all.\n\n" CLUSTER_NODE_HELP,
    .examples = "  synod cluster restart\n  synod cluster restart leader --kill\n",
    CLI_FLAGS(stop_flags),
    .run = run_nodes,
};

const struct cli_command cli_cluster_logs = {
    .group = "Nodes and clusters",
    .name = "cluster logs",
    .local = LOCAL_HARMLESS | LOCAL_READS,
    CLI_WORDS("[NODE...]", 0, WORDS_ANY, WORD_NODES),
    .summary = "print the logs of a local cluster",
    .description =
        "Prints the end of DIR/NAME.log for each NODE, or for all nodes.\n\n" CLUSTER_NODE_HELP,
    .examples = "  synod cluster logs\n  synod cluster logs leader --follow\n",
    CLI_FLAGS(logs_flags),
    .run = run_nodes,
};

const struct cli_command cli_cluster_status = {
    .group = "Nodes and clusters",
    .name = "cluster status",
    .local = LOCAL_HARMLESS | LOCAL_READS | LOCAL_WARNS,
    .summary = "show a local cluster's nodes, processes and faults",
    .description =
        "Prints the table of 'synod status', and for each node its process, or the last\n"
        "line of its log if it is not running. The active faults follow. The exit code\n"
        "is 0 if all nodes respond and 'synod status' would exit with 0.\n",
    .examples = "  synod cluster status\n  synod cluster status -w json | jq .Faults\n",
    CLI_FLAGS(status_flags),
    .run = run_nodes,
};

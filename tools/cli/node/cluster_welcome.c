/*
 * cluster_welcome.c - what `cluster up` prints once the nodes are ready. The commands in it can be
 * pasted into a shell in any directory. For three nodes, it has at most 15 lines.
 */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/text/shell.h"
#include "base/version.h"
#include "tools/cli/cluster/cluster.h"
#include "tools/cli/node/cli_review.h"
#include "proto/configuration.pb-c.h"
#include "proto/rpc.pb-c.h"

static const char *quote(struct cli *cli, const char *word)
{
    return arena_strdup(&cli->arena, shell_word(word).text);
}

static char *absolute(struct cli *cli, const char *path)
{
    char *whole = realpath(path, NULL);
    char *copy = arena_strdup(&cli->arena, whole != NULL ? whole : path);
    free(whole);
    return copy;
}

/* Returns the engine of the newest configuration that a node shows. */
static const char *running_engine(const struct cli *cli, const struct cli_node_status *rows)
{
    const char *engine = "unknown";
    uint32_t newest = 0;
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        if (rows[i].outcome == CLIENT_OK && rows[i].status->synod_configuration >= newest) {
            newest = rows[i].status->synod_configuration;
            engine = rows[i].status->synod_engine;
        }
    }
    return engine;
}

/* Names the stores of the first node, and those of each node that differs from it. */
static void print_stores(const struct cluster *c, const struct cli_node_status *rows)
{
    const char *first = NULL;
    for (uint32_t i = 0; i < c->cli->endpoints_count; i++) {
        const Api__ConfigurationResponse *known = rows[i].known;
        const char *name = c->config->cluster.members[i].name;
        const char *warning = review_log_store(c->cli, c->config, cluster_path(c, name, ""));
        if (warning != NULL) {
            cli_note("warning: %s", warning);
        }
        if (known == NULL || known->log_store[0] == '\0') {
            continue;
        }
        const char *text = cli_format(c->cli, "the log on %.60s, the state on %.60s",
                                      known->log_store, known->state_store);
        if (first == NULL) {
            first = text;
            cli_print(c->cli, "Stores: %s\n", text);
        } else if (strcmp(text, first) != 0) {
            cli_print(c->cli, "Stores of %s: %s\n", name, text);
        }
    }
}

/* Nodes that were already running keep the program that started them. */
static void note_other_versions(const struct cluster *c, const struct cli_node_status *rows)
{
    struct cli *cli = c->cli;
    bool restart_helps = false;
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        const Api__StatusResponse *status = rows[i].status;
        if (rows[i].outcome == CLIENT_OK && strcmp(status->synod_version, SYNOD_VERSION) != 0) {
            cli_note("note: %s runs synod %.20s, but this program is " SYNOD_VERSION,
                     c->config->cluster.members[i].name, status->synod_version);
            restart_helps = status->synod_format <= FORMAT_NEWEST;
        }
    }
    if (restart_helps) {
        cli_note("To restart the nodes with this program: %s cluster restart%s",
                 quote(cli, cli->env->name), cluster_dir_flag(c));
    }
}

static void assign_path(struct cli *cli, const char *variable, const char *path)
{
    if (path != NULL) {
        cli_print(cli, " %s=%.3000s", variable, quote(cli, absolute(cli, path)));
    }
}

static void print_exports(const struct cluster *c, const char *bin)
{
    struct cli *cli = c->cli;
    cli_print(cli, "Next, in any terminal:\n  export SYNOD_ENDPOINTS=");
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        cli_print(cli, "%s%s", cli->endpoints[i], i + 1 < cli->endpoints_count ? "," : "\n");
    }
    cli_print(cli, "  export");
    assign_path(cli, CLUSTER_DIR_VARIABLE, c->dir);
    assign_path(cli, "SYNOD_CACERT", cli->tls.ca);
    assign_path(cli, "SYNOD_CERT", cli->tls.cert);
    assign_path(cli, "SYNOD_KEY", cli->tls.key);
    cli_print(cli, "\n");
    if (strchr(cli->env->name, '/') != NULL) {
        cli_print(cli, "  export PATH=%.3000s:\"$PATH\"\n", quote(cli, bin));
    }
}

static void suggest(struct cli *cli, const char *program, const char *words, const char *purpose)
{
    cli_print(cli, "  %-56s # %s\n", cli_format(cli, "%s %.3000s", program, words), purpose);
}

/* `other_engine` is NULL, or an engine that was asked for and does not run. */
static void print_commands(const struct cluster *c, const char *other_engine)
{
    struct cli *cli = c->cli;
    char *bin = absolute(cli, cli->env->program);
    char *slash = strrchr(bin, '/');
    ASSERT(slash != NULL);
    *slash = '\0';
    const char *program =
        quote(cli, strchr(cli->env->name, '/') != NULL ? slash + 1 : cli->env->name);
    const char *name = c->config->cluster.members[0].name;
    print_exports(c, bin);
    cli_print(cli, "  %s put greeting hello && %s get greeting\n", program, program);
    if (other_engine == NULL) {
        if (cli->endpoints_count > 1) {
            suggest(cli, program, cli_format(cli, "cluster isolate %s --for 10s", name),
                    "watch the live page");
        }
        suggest(cli, "synod-bench", "put --rate 200 --key-space 10 --duration 5m",
                "fills the charts");
    }
    if (c->supervises) {
        cli_print(cli, "Ctrl-C stops the nodes that were started here.\n");
    } else {
        suggest(cli, program, "cluster down", "stops all nodes");
    }
    if (other_engine != NULL) {
        cli_print(cli,
                  "The engine is not %s: this cluster has kept its own. To switch it:\n"
                  "  %s cluster engine %s --dir %.3000s\n",
                  other_engine, quote(cli, cli->env->name), other_engine,
                  quote(cli, absolute(cli, c->dir)));
    }
}

static int switch_engine(struct cli *cli, const char *engine)
{
    const Api__AuthStatusRequest probe = API__AUTH_STATUS_REQUEST__INIT;
    struct client_request call = {.path = CLIENT_AUTH_STATUS, .timeout_ms = cli->timeout_ms};
    Api__ChangeRequest request = API__CHANGE_REQUEST__INIT;
    const Api__ConfigurationResponse *known = NULL;
    cli->timeout_ms = CLUSTER_WAIT_S * UINT64_C(1000);
    int code = cli_read_configuration(cli, false, &known);
    if (code == CLI_OK) {
        request.from = known->number;
        request.engine = arena_strdup(&cli->arena, engine);
        code = cli_change(cli, &request, "'synod cluster engine' shows which engine runs", &known);
    }
    cli->timeout_ms = call.timeout_ms;
    /* After a linearizable read, a node shows the new engine and its leader. */
    for (; code == CLI_OK && call.endpoint < (int32_t) cli->endpoints_count; call.endpoint++) {
        (void) cli_try(cli, call, &probe.base); /* The table shows a node that fails. */
    }
    return code;
}

int cluster_welcome(const struct cluster *c, uint32_t running)
{
    struct cli *cli = c->cli;
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    int code = CLI_OK;
    int asked = cli_ask_status(cli, rows);
    if (asked == CLI_OK && c->switches && strcmp(c->engine, running_engine(cli, rows)) != 0) {
        code = switch_engine(cli, c->engine);
        asked = cli_ask_status(cli, rows);
    }
    ASSERT(asked == CLI_OK); /* the client is already connected */
    const char *engine = running_engine(cli, rows);
    cluster_note_engine(c, engine);
    cli_print(cli, "%u node%s ready, engine %.60s; data and logs are in %s\n", running,
              running == 1 ? " is" : "s are", engine, c->dir);
    print_stores(c, rows);
    cli_print_status(cli, rows);
    cli_print(cli, "The live page, for a browser: %s%s/\n",
              strstr(cli->endpoints[0], "://") == NULL ? "http://" : "", cli->endpoints[0]);
    print_commands(c, c->engine != NULL && strcmp(c->engine, engine) != 0 ? c->engine : NULL);
    note_other_versions(c, rows);
    return code;
}

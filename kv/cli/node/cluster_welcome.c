/*
 * cluster_welcome.c - what `cluster up` prints once the nodes are ready. The commands in it can be
 * pasted into a shell in any directory.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/text/shell.h"
#include "kv/cli/cluster/cluster.h"
#include "kv/cli/node/cli_review.h"
#include "kv/datadir/node_dir.h"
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

static void export_path(struct cli *cli, const char *variable, const char *path)
{
    if (path != NULL) {
        cli_print(cli, "  export %s=%.3000s\n", variable, quote(cli, absolute(cli, path)));
    }
}

static void print_exports(const struct cluster *c, const char *bin)
{
    struct cli *cli = c->cli;
    cli_print(cli, "\nNext, in any terminal:\n  export SYNOD_ENDPOINTS=");
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        cli_print(cli, "%s%s", cli->endpoints[i], i + 1 < cli->endpoints_count ? "," : "\n");
    }
    export_path(cli, CLUSTER_DIR_VARIABLE, c->dir);
    export_path(cli, "SYNOD_CACERT", cli->tls.ca);
    export_path(cli, "SYNOD_CERT", cli->tls.cert);
    export_path(cli, "SYNOD_KEY", cli->tls.key);
    if (strchr(cli->env->name, '/') != NULL) {
        cli_print(cli, "  export PATH=%.3000s:\"$PATH\"\n", quote(cli, bin));
    }
}

static void suggest(struct cli *cli, const char *program, const char *words, const char *purpose)
{
    cli_print(cli, "  %-40s # %s\n", cli_format(cli, "%s %.3000s", program, words), purpose);
}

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
    const int64_t pid = cluster_pid(c, name);
    print_exports(c, bin);
    cli_print(cli,
              "  %s put greeting hello\n  %s get greeting\n  %s status\n"
              "  etcdctl --endpoints $SYNOD_ENDPOINTS%s%s get greeting\n",
              program, program, program, cli->tls.ca == NULL ? "" : " --cacert \"$SYNOD_CACERT\"",
              cli->tls.cert == NULL ? "" : " --cert \"$SYNOD_CERT\" --key \"$SYNOD_KEY\"");
    suggest(cli, program, cli_format(cli, "cluster engine %s", other_engine),
            "changes the engine while it serves");
    if (pid > 0) {
        suggest(cli, "kill -9", cli_format(cli, "%" PRId64, pid),
                cli_format(cli, "%s dies; try put and get again", name));
        suggest(cli, program, cli_format(cli, "cluster start %s", name), "starts it again");
    }
    if (cli->endpoints_count > 1) {
        suggest(cli, program, cli_format(cli, "cluster isolate %s", name),
                "cuts its links; see the live page");
        suggest(cli, program, "cluster heal", "restores them");
    }
    suggest(cli, "synod-bench", "put --rate 200 --duration 5m", "fills the page's charts");
    suggest(cli, program, "cluster down", "stops all nodes");
    cli_print(cli, "\nTo watch the engines reach consensus in a browser:\n");
    const char *tree = cli_format(cli, node_dir_has(bin, "../mk") ? "%s/.." : "%s/../..", bin);
    if (node_dir_has(tree, "mk/playground.mk")) {
        suggest(cli, "make playground -C", quote(cli, absolute(cli, tree)),
                "writes build/playground.html");
    } else {
        cli_print(cli, "  synod-sim play\n");
    }
}

void cluster_welcome(const struct cluster *c, uint32_t running)
{
    struct cli *cli = c->cli;
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    int code = cli_ask_status(cli, rows);
    ASSERT(code == CLI_OK); /* the client is already connected */
    const char *engine = running_engine(cli, rows);
    const char *other = strcmp(engine, "raft") == 0 ? "multipaxos" : "raft";
    cli_print(cli, "\n%u node%s ready, engine %.60s; data and logs are in %s\n", running,
              running == 1 ? " is" : "s are", engine, c->dir);
    print_stores(c, rows);
    cli_print(cli, "\n");
    cli_print_status(cli, rows);
    if (c->engine != NULL && strcmp(c->engine, engine) != 0) {
        other = c->engine;
        cli_print(cli,
                  "\nThe engine is not %s: a cluster that has data keeps the one it ran last.\n",
                  other);
    }
    cli_print(cli, "\nThe live page, for a browser: %s%s/\n",
              strstr(cli->endpoints[0], "://") == NULL ? "http://" : "", cli->endpoints[0]);
    print_commands(c, other);
}

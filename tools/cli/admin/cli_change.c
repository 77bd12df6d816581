/*
 * cli_change.c - cluster engine, renew and format: the log goes on under the next configuration.
 *
 * All read which configuration runs, and then ask to end exactly that one. So a request that comes
 * late or twice cannot undo what another caller did meanwhile (C8).
 */
#include <inttypes.h>
#include <string.h>

#include "consensus/configuration.h"
#include "tools/cli/cli_internal.h"
#include "proto/configuration.pb-c.h"

#define NEEDS_MAJORITY "a majority of the voters must be running and able to reach each other"
#define UNCHANGED "nothing was changed; " NEEDS_MAJORITY ": see 'synod status'"

enum { TRIES_MAX = 2 * MEMBERS_MAX }; /* each member may join and be promoted meanwhile */

int cli_read_configuration(struct cli *cli, bool local,
                           const Api__ConfigurationResponse **ret_running)
{
    Api__ConfigurationRequest request = API__CONFIGURATION_REQUEST__INIT;
    const struct cli_question question = {
        .path = CLIENT_CONFIGURATION,
        .request = &request.base,
        .answer = &api__configuration_response__descriptor,
        .before_write = !local,
        .public = local,
        .if_timed_out = local ? NULL : UNCHANGED,
    };
    struct ProtobufCMessage *answer;

    request.local = local;
    int code = cli_ask(cli, &question, &answer);
    if (code == CLI_OK) {
        *ret_running = (const Api__ConfigurationResponse *) answer;
    }
    return code;
}

int cli_change(struct cli *cli, Api__ChangeRequest *request, const char *if_unknown,
               const Api__ConfigurationResponse **ret_next)
{
    const struct cli_question question = {
        .path = CLIENT_CHANGE,
        .write = !request->dry_run,
        .request = &request->base,
        .answer = &api__configuration_response__descriptor,
        .if_timed_out = UNCHANGED,
        .if_unknown = if_unknown,
    };

    request->id = cli->env->seed | 1;
    for (uint32_t tries = 1;; tries++) {
        struct ProtobufCMessage *answer;
        int code = cli_ask(cli, &question, &answer);
        if (code != CLI_OK) {
            return code;
        }
        const Api__ConfigurationResponse *next = (const Api__ConfigurationResponse *) answer;
        if (!next->unasked || tries == TRIES_MAX) {
            *ret_next = next;
            return CLI_OK;
        }
        request->from = next->number;
    }
}

/* A caller whose change lost has what it wanted if the winner asked for the same engine. */
static int tell_next(struct cli *cli, const Api__ConfigurationResponse *next, const char *wanted)
{
    if (cli->json) {
        cli_print_json(cli, &next->base);
    }
    if (strcmp(next->engine, wanted) != 0) {
        return cli_fail(cli, CLI_REFUSED,
                        "another change came first: configuration %u runs %.60s; this command "
                        "changed nothing; repeat it if you still want it",
                        next->number, next->engine);
    }
    if (!cli->json) {
        cli_print(cli, "%sconfiguration %u runs %.60s, starting at log entry %" PRIu64 "\n",
                  next->superseded ? "an identical change came first: " : "", next->number,
                  next->engine, next->index + 1);
    }
    return CLI_OK;
}

static int change(struct cli *cli, uint32_t from, char *engine)
{
    Api__ChangeRequest request = API__CHANGE_REQUEST__INIT;
    const Api__ConfigurationResponse *next = NULL;
    request.from = from;
    request.engine = engine;
    int code = cli_change(cli, &request,
                          "the cluster may have changed, or may still do so; " NEEDS_MAJORITY "; "
                          "then 'synod cluster engine' shows the current engine, and you can "
                          "safely repeat this command",
                          &next);
    return code == CLI_OK ? tell_next(cli, next, engine) : code;
}

static int run_engine(struct cli *cli, const struct cli_args *args)
{
    char *wanted =
        args->words_count > 0 ? arena_strdup(&cli->arena, cli_engine_name(args->words[0])) : NULL;
    const Api__ConfigurationResponse *running = NULL;
    int code = wanted == NULL ? CLI_OK : cli_check_engine(cli, wanted);
    if (code == CLI_OK) {
        code = cli_read_configuration(cli, false, &running);
    }
    if (code != CLI_OK) {
        return code;
    }
    if (wanted != NULL && strcmp(running->engine, wanted) != 0) {
        return change(cli, running->number, wanted);
    }
    if (cli->json) {
        cli_print_json(cli, &running->base);
    } else {
        cli_print(cli, "configuration %u runs %.60s%s\n", running->number, running->engine,
                  wanted == NULL ? "" : " already; nothing was changed");
    }
    return CLI_OK;
}

const struct cli_command cli_cluster_engine = {
    .group = "Nodes and clusters",
    .name = "cluster engine",
    CLI_WORDS("[raft|multipaxos|paxos]", 0, 1, WORD_ENGINE),
    .summary = "show the engine, or switch a running cluster to another one",
    .description =
        "The cluster moves to its next configuration, which uses this engine. Requests pause\n"
        "briefly but do not fail. A majority of the nodes must be running; the others follow when\n"
        "they are back. The nodes store the engine on disk, so you don't have to edit their\n"
        "configuration files. If two changes race, one wins, and the other command reports the\n"
        "winner. Without an argument, the command shows the current configuration and engine.\n",
    .examples = "  synod cluster engine multipaxos\n"
                "  synod cluster engine raft --endpoints 10.0.0.1:2379,10.0.0.2:2379\n"
                "  synod cluster engine\n",
    .client = true,
    .run = run_engine,
};

static int run_renew(struct cli *cli, const struct cli_args *args)
{
    const Api__ConfigurationResponse *running = NULL;
    int code = cli_read_configuration(cli, false, &running);
    (void) args;
    return code == CLI_OK ? change(cli, running->number, running->engine) : code;
}

const struct cli_command cli_cluster_renew = {
    .group = "Nodes and clusters",
    .name = "cluster renew",
    .summary = "move to the next configuration, with the same engine",
    .description =
        "Takes the same steps as 'synod cluster engine', but keeps the members and the engine.\n"
        "Terms and ballots start over. Use it to rehearse a change; a cluster that runs out of\n"
        "terms or ballots renews itself.\n",
    .examples = "  synod cluster renew\n",
    .client = true,
    .run = run_renew,
};

void cli_print_formats(struct cli *cli, const Api__ConfigurationResponse *c)
{
    cli_print(cli, "the cluster runs format %u; its members know up to:", c->format);
    for (size_t i = 0; i < c->n_members; i++) {
        const Api__ConfigurationMember *m = c->members[i];
        cli_print(cli, "%s %.255s ", i == 0 ? "" : ",", m->name);
        cli_print(cli, m->answers && m->format_max != 0 ? "%u" : "?", m->format_max);
    }
    cli_print(cli, "\n");
}

static int run_format(struct cli *cli, const struct cli_args *args)
{
    Api__ChangeRequest request = API__CHANGE_REQUEST__INIT;
    const Api__ConfigurationResponse *c = NULL;
    int64_t wanted = 0;
    if (args->words_count > 0 &&
        (cli_parse_number(args->words[0], &wanted) != OK || wanted < 1 || wanted > UINT16_MAX)) {
        return cli_fail(cli, CLI_USAGE,
                        "'%.64s' is not a format; 'synod cluster format' shows the numbers",
                        args->words[0]);
    }
    int code = cli_read_configuration(cli, false, &c);
    if (code == CLI_OK && wanted > c->format) {
        request.from = c->number;
        request.kind = API__CHANGE_REQUEST__KIND__FORMAT;
        request.format = (uint32_t) wanted;
        code = cli_change(cli, &request,
                          "the format may have been raised, or may still be; " NEEDS_MAJORITY "; "
                          "you can safely repeat this command",
                          &c);
    }
    if (code != CLI_OK) {
        return code;
    }
    if (wanted != 0 && wanted != c->format) {
        return cli_fail(cli, CLI_REFUSED, "the cluster runs format %u, and %s", c->format,
                        wanted < c->format ? "the format cannot be lowered"
                                           : "another change came first; repeat this command");
    }
    if (cli->json) {
        cli_print_json(cli, &c->base);
    } else {
        cli_print_formats(cli, c);
    }
    return CLI_OK;
}

const struct cli_command cli_cluster_format = {
    .group = "Nodes and clusters",
    .name = "cluster format",
    CLI_WORDS("[NUMBER]", 0, 1, WORD_TEXT),
    .summary = "show the cluster's format, or raise it to finish an upgrade",
    .description =
        "The format covers everything that nodes write to disk and send to each other. A newer\n"
        "synod keeps using its cluster's format, so you can roll back to the older release.\n"
        "Raising the format rules out a rollback for good, and enables the features that need the\n"
        "new format. Every member must be reachable and support it. Without a number, the command\n"
        "shows the current format and the newest that each member supports.\n",
    .examples = "  synod cluster format\n"
                "  synod cluster format 7\n",
    .client = true,
    .run = run_format,
};

/*
 * cli_why.c - `synod why`: asks the nodes, and prints what kv/why makes of their answers.
 */
#include "tools/cli/cli_internal.h"
#include "tools/cli/one_cluster.h"
#include "kv/why/why.h"
#include "proto/live.pb-c.h"
#include "proto/pb.h"

static void print_words(struct cli *cli, const Api__WhyResponse *why)
{
    cli_advise(cli, why->verdict);
    for (size_t i = 0; i < why->n_findings; i++) {
        const Api__Finding *f = why->findings[i];
        cli_advise(cli, cli_format(cli, "%s: %s: %s", f->problem ? "problem" : "warning", f->who,
                                   f->text));
    }
    cli_print(cli, "%s", why->serves && why->n_findings == 0 ? "nothing is wrong\n" : "");
}

/* A fault that was set by hand looks like a broken network or a hung process, so it is named. Every
 * node of a local cluster knows all of its faults. */
static void note_faults(struct cli *cli, const struct cli_node_status *rows)
{
    uint32_t node = 0;
    while (node + 1 < cli->endpoints_count && rows[node].outcome != CLIENT_OK) {
        node++;
    }
    if (cli_connect(cli) != CLI_OK) {
        return;
    }
    struct blob *empty = blob_new(0);
    struct client_result result;
    const struct client_request request = {.path = CLIENT_LOOK,
                                           .message = empty,
                                           .timeout_ms = cli->timeout_ms,
                                           .endpoint = (int32_t) node,
                                           .public = true};
    client_blocking_call(cli->client, &request, 1, &result);
    const Api__NodeView *view = cli_unpack(cli, &result, &api__node_view__descriptor);
    for (size_t i = 0; view != NULL && i < view->n_faults; i++) {
        cli_note("note: the fault '%.300s' is active; %s ends it", view->faults[i],
                 cli_aimed(cli, "'synod cluster heal'"));
    }
    blob_unref(empty);
}

static void print_why(struct cli *cli, const Api__WhyResponse *why)
{
    if (cli->json) {
        cli_print_json(cli, &why->base);
    } else {
        print_words(cli, why);
    }
}

static void print_separate(struct cli *cli, const char *text)
{
    Api__Finding finding = API__FINDING__INIT;
    Api__Finding *findings[] = {&finding};
    Api__WhyResponse why = API__WHY_RESPONSE__INIT;
    finding.problem = true;
    finding.who = PB_TEXT("endpoints");
    finding.text = PB_TEXT(text);
    why.verdict = PB_TEXT(ONE_CLUSTER_VERDICT);
    why.findings = findings;
    why.n_findings = 1;
    print_why(cli, &why);
}

static int run_why(struct cli *cli, const struct cli_args *args)
{
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    const uint32_t given = cli->endpoints_count;
    int code = cli_ask_members(cli, rows);
    (void) args;
    if (code != CLI_OK) {
        return code;
    }
    const char *separate = one_cluster_compare(cli, rows, given);
    if (separate != NULL) {
        print_separate(cli, separate);
        return CLI_REFUSED;
    }
    const struct why_views views = cli_views(cli, rows);
    const Api__WhyResponse *why = why_explain(&views, &cli->arena);
    if (why == NULL) {
        for (uint32_t i = 0; i < cli->endpoints_count; i++) {
            cli_note("%s: %s", cli->endpoints[i],
                     rows[i].outcome == CLIENT_OK          ? "this is not a Synod node"
                     : rows[i].outcome == CLIENT_TIMED_OUT ? "no response in time"
                                                           : rows[i].error);
        }
        code = cli_status_exit(rows, cli->endpoints_count);
        return cli_fail(cli, code == CLI_OK ? CLI_REFUSED : code,
                        "no node responds; " CLI_START_THE_NODES);
    }
    if (why->n_findings > 0) {
        note_faults(cli, rows);
    }
    print_why(cli, why);
    return why->serves && (why->n_findings == 0 || !why->findings[0]->problem) ? CLI_OK
                                                                               : CLI_REFUSED;
}

const struct cli_command cli_why = {
    .group = "Nodes and clusters",
    .name = "why",
    .summary = "explain what is wrong with the cluster and what to do",
    .description =
        "Queries --endpoints, then the other members. It needs only one responsive node, and\n"
        "neither a quorum nor a login. The first line is the summary from 'synod status'.\n"
        "Problems and warnings follow: unreachable nodes, broken links, disks, alarms, and\n"
        "clients that cause overload (with auth on, only root sees their names). The live page,\n"
        "which each node serves at / on its client port, shows the same diagnosis.\n\n"
        "The exit code is 0 if the cluster is serving and has no problem. Otherwise it is 1, or 3\n"
        "or 4 if no endpoint responds.\n",
    .examples = "  synod why\n"
                "  synod why --endpoints 10.0.0.2:2379 -w json | jq -r '.findings[].text'\n",
    .client = true,
    .run = run_why,
};

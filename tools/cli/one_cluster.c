/*
 * one_cluster.c - see one_cluster.h.
 */
#include "tools/cli/one_cluster.h"

#include <inttypes.h>

#include "kv/why/why.h"
#include "proto/rpc.pb-c.h"

static uint64_t id_of(const struct cli_node_status *row)
{
    return row->status == NULL ? 0 : row->status->header->cluster_id;
}

bool one_cluster_differs(uint64_t a, uint64_t b)
{
    return a != 0 && b != 0 && a != b;
}

/* Returns the endpoints that share the cluster of row `first`, or NULL if an earlier row has it. */
static const char *group_of(struct cli *cli, const struct cli_node_status *rows, uint32_t given,
                            uint32_t first)
{
    const char *endpoints[CLIENT_ENDPOINTS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < given; i++) {
        if (id_of(&rows[i]) == id_of(&rows[first])) {
            if (i < first) {
                return NULL;
            }
            endpoints[count++] = cli->endpoints[i];
        }
    }
    return cli_join(cli, endpoints, count, ",");
}

/* Returns a text that names the given endpoints which wait to bootstrap another cluster, or NULL.
 */
static const char *tell_outsiders(struct cli *cli, const struct cli_node_status *rows,
                                  uint32_t given)
{
    struct why_views views = {.count = given};
    for (uint32_t i = 0; i < given; i++) {
        views.at[i] = (struct why_view) {rows[i].status, rows[i].known};
    }
    const struct why_view *witness = why_quorum(&views).witness;
    const char *endpoints[CLIENT_ENDPOINTS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; witness != NULL && i < given; i++) {
        if (why_is_outsider(&views.at[i], witness)) {
            endpoints[count++] = cli->endpoints[i];
        }
    }
    if (count == 0) {
        return NULL;
    }
    return cli_format(
        cli,
        "a cluster that is not bootstrapped waits at %s and cannot serve, and another one runs at "
        "%s; to make them one, move the data directories of the waiting nodes aside, and add those "
        "nodes as 'synod help member add' describes",
        cli_join(cli, endpoints, count, ","), cli->endpoints[witness - views.at]);
}

const char *one_cluster_compare(struct cli *cli, struct cli_node_status *rows, uint32_t given)
{
    const char *groups[CLIENT_ENDPOINTS_MAX];
    uint32_t count = 0;
    uint64_t id = 0;
    for (uint32_t i = 0; i < given; i++) {
        const char *group = id_of(&rows[i]) == 0 ? NULL : group_of(cli, rows, given, i);
        if (group != NULL) {
            id = id_of(&rows[i]);
            groups[count++] = cli_format(cli, "%016" PRIx64 " at %s", id, group);
        }
    }
    if (count > 1) {
        return cli_format(
            cli,
            "%u clusters respond, and each has its own keys: %s; give the endpoints of only one; "
            "to make them one, export the keys of the others, move their data directories aside, "
            "and add their nodes as 'synod help member add' describes",
            count, cli_join(cli, groups, count, ", "));
    }
    for (uint32_t i = given; i < cli->endpoints_count; i++) {
        if (one_cluster_differs(id_of(&rows[i]), id)) {
            const uint64_t missing = rows[i].missing;
            rows[i] = ONE_CLUSTER_FOREIGN_ROW;
            rows[i].missing = missing;
        }
    }
    return tell_outsiders(cli, rows, given);
}

int one_cluster_check(struct cli *cli, struct cli_node_status *rows, uint32_t given)
{
    const char *separate = one_cluster_compare(cli, rows, given);
    return separate == NULL ? CLI_OK : cli_fail(cli, CLI_REFUSED, "%s", separate);
}

/* Another cluster has other revisions and leases, but its refusal has no header. So this asks the
 * node that has refused for its id. Returns 0 for other results. */
static uint64_t id_behind_refusal(struct cli *cli, struct client_result *result)
{
    if (result->cause != ERR_FUTURE_REVISION && result->cause != ERR_COMPACTED &&
        result->cause != ERR_LEASE_NOT_FOUND) {
        return 0;
    }
    const Api__StatusRequest request = API__STATUS_REQUEST__INIT;
    const struct client_request call = {.path = CLIENT_STATUS,
                                        .timeout_ms = cli->timeout_ms,
                                        .endpoint = result->endpoint};
    result->text = arena_strdup(&cli->arena, result->text); /* The next call frees the original. */
    const struct client_result answer = cli_try(cli, call, &request.base);
    const Api__StatusResponse *status = cli_decode(cli, &answer, &api__status_response__descriptor);
    return status == NULL || status->header == NULL ? 0 : status->header->cluster_id;
}

bool one_cluster_stays(struct cli *cli, const Api__ResponseHeader *header, bool wrote,
                       struct client_result *result)
{
    if (cli->cluster_id == 0) {
        cli->cluster_id = header == NULL ? 0 : header->cluster_id;
        return true;
    }
    const uint64_t id = header != NULL ? header->cluster_id : id_behind_refusal(cli, result);
    if (!one_cluster_differs(id, cli->cluster_id)) {
        return true;
    }
    *result = (struct client_result) {
        .outcome = CLIENT_REFUSED,
        .unknown = wrote && (header != NULL || result->unknown),
        .cause = ERR_MISMATCH,
        .text = cli_format(cli,
                           "this command began with cluster %016" PRIx64 ", but cluster %016" PRIx64
                           " has now responded at %s; give the endpoints of only one cluster, "
                           "which 'synod status' checks",
                           cli->cluster_id, id, cli->endpoints[result->endpoint]),
        .endpoint = result->endpoint,
    };
    return false;
}

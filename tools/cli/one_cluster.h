/*
 * one_cluster.h - keeps separate clusters from passing for one.
 *
 * Nothing stops a user from listing nodes of different clusters as endpoints, and a client then
 * fails over from one set of keys to another. Each response names its cluster. An id of 0 says
 * nothing, because a node has no id before the bootstrap. Such a node is judged by its members.
 */
#ifndef SYNOD_TOOLS_CLI_ONE_CLUSTER_H
#define SYNOD_TOOLS_CLI_ONE_CLUSTER_H

#include "tools/cli/cli_internal.h"

struct Api__ResponseHeader;

#define ONE_CLUSTER_VERDICT "the endpoints belong to different clusters"
#define ONE_CLUSTER_FOREIGN_ROW                                                                    \
    ((struct cli_node_status) {.outcome = CLIENT_REFUSED,                                          \
                               .responder = RESPONDER_OTHER_CLUSTER,                               \
                               .error = "another cluster responds at this address"})

/* Whether both ids are known, and are not the same. */
bool one_cluster_differs(uint64_t a, uint64_t b);

/* Compares the rows of the first `given` endpoints. If they are from several clusters, it returns a
 * text that names the groups and the way out. Otherwise it returns NULL, and turns the row of any
 * further endpoint at which another cluster has responded into a failure. */
const char *one_cluster_compare(struct cli *cli, struct cli_node_status *rows, uint32_t given);

/* As one_cluster_compare, but it fails with that text, and returns an exit code. */
int one_cluster_check(struct cli *cli, struct cli_node_status *rows, uint32_t given);

/* A command whose calls only make sense together passes each result here, with the header of its
 * message or NULL. If another cluster has responded than before, this returns false, and makes the
 * result a failure for cli_fail_result with the cause ERR_MISMATCH. The result is then `unknown` if
 * that cluster has applied the call and `wrote` is set. The result's message may be freed. */
bool one_cluster_stays(struct cli *cli, const struct Api__ResponseHeader *header, bool wrote,
                       struct client_result *result);

#endif

/*
 * member_finder.c - see member_finder.h.
 */
#include "tools/cli/member_finder.h"

#include <inttypes.h>
#include <string.h>

#include "tools/cli/one_cluster.h"
#include "proto/configuration.pb-c.h"
#include "proto/rpc.pb-c.h"

#define LIST_IT "add this member's own address to --endpoints"

static bool is_of_cluster(const struct cli_node_status *row, struct sought_member m)
{
    return row->status != NULL && row->status->header->cluster_id == m.cluster;
}

static bool is_member(const struct cli_node_status *row, struct sought_member m)
{
    return is_of_cluster(row, m) && row->status->header->member_id == m.id;
}

static struct cli_node_status answered_by(struct cli *cli, uint64_t other)
{
    return (struct cli_node_status) {
        .outcome = CLIENT_UNREACHABLE,
        .responder = RESPONDER_OTHER_NODE,
        .error =
            cli_format(cli, "another node (%" PRIu64 ") responds at its address; " LIST_IT, other),
    };
}

int member_finder_add(struct cli *cli, const struct cli_node_status *rows, uint32_t given,
                      struct sought_member m)
{
    if (m.address[0] == '\0' || cli->endpoints_count == CLIENT_ENDPOINTS_MAX) {
        return CLI_OK;
    }
    if (cli->client != NULL &&
        client_add_endpoint(client_blocking_client(cli->client), m.address, &cli->error) != OK) {
        return cli_fail_error(cli, CLI_USAGE);
    }
    cli->guests |= (uint32_t) !cli_trusts(cli, rows, given, m.id, m.address)
                   << cli->endpoints_count;
    cli->endpoints[cli->endpoints_count++] = m.address;
    return CLI_OK;
}

struct found_member member_finder_find(struct cli *cli, const struct cli_node_status *rows,
                                       struct sought_member m)
{
    enum { ADVERTISED = 1, PREFERRED = 1, RESPONDS_AS_GUEST = 2, RESPONDS = 4 };
    struct found_member found = {-1,
                                 {.outcome = CLIENT_UNREACHABLE,
                                  .error = "its client address is unknown; " LIST_IT}};
    uint32_t best = ADVERTISED;
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        const bool advertised = cli_same_address(cli->endpoints[i], m.address);
        uint32_t rank = advertised ? ADVERTISED : 0;
        if (is_member(&rows[i], m)) {
            const bool preferred = m.shares_address ? !advertised : advertised;
            rank = (cli->guests >> i & 1) != 0 ? RESPONDS_AS_GUEST : RESPONDS;
            rank += preferred ? PREFERRED : 0;
        }
        if (rank >= best) {
            best = rank;
            found = (struct found_member) {(int32_t) i, rows[i]};
        }
    }
    if (found.is.status != NULL) {
        member_finder_verify(cli, found.is.status->header, m, &found.is);
    }
    return found;
}

void member_finder_verify(struct cli *cli, const Api__ResponseHeader *header,
                          struct sought_member m, struct cli_node_status *row)
{
    if (one_cluster_differs(header->cluster_id, m.cluster)) {
        *row = ONE_CLUSTER_FOREIGN_ROW;
    } else if (header->cluster_id != m.cluster) {
        *row = (struct cli_node_status) {.outcome = CLIENT_REFUSED,
                                         .error = "the node at its address is not bootstrapped"};
    } else if (header->member_id != m.id) {
        *row = answered_by(cli, header->member_id);
    }
}

/* Returns whether the member has a row. One that has not responded takes a free row with its
 * address, unless another member responds there. */
static bool take_row(struct cli *cli, struct cli_node_status *rows, struct sought_member m)
{
    if (member_finder_find(cli, rows, m).is.outcome == CLIENT_OK) {
        return true;
    }
    for (uint32_t i = 0; i < cli->endpoints_count; i++) {
        const bool is_free = rows[i].missing == 0 || rows[i].missing == m.id;
        if (is_free && cli_same_address(cli->endpoints[i], m.address) &&
            !is_of_cluster(&rows[i], m)) {
            rows[i].missing = m.id;
            return true;
        }
    }
    return false;
}

static struct sought_member listed(const struct cli_node_status *witness, size_t index)
{
    const Api__ConfigurationMember *m = witness->known->members[index];
    return (struct sought_member) {witness->status->header->cluster_id, m->id, m->client, false};
}

int member_finder_add_missing(struct cli *cli, struct cli_node_status *rows, uint32_t witness)
{
    const uint32_t given = cli->endpoints_count;
    const Api__ConfigurationResponse *known = rows[witness].known;
    int code = CLI_OK;
    for (size_t k = 0; code == CLI_OK && k < known->n_members; k++) {
        struct sought_member m = listed(&rows[witness], k);
        m.address = cli_member_endpoint(cli, known->members[k], cli->endpoints[witness]);
        if (m.address != NULL && cli->endpoints_count < CLIENT_ENDPOINTS_MAX &&
            !take_row(cli, rows, m)) {
            rows[cli->endpoints_count] =
                (struct cli_node_status) {.outcome = CLIENT_UNREACHABLE, .missing = m.id};
            code = member_finder_add(cli, rows, given, m);
        }
    }
    return code;
}

void member_finder_name_missing(struct cli *cli, struct cli_node_status *rows, uint32_t given,
                                struct cli_node_status witness)
{
    for (size_t k = 0; k < witness.known->n_members; k++) {
        const struct sought_member m = listed(&witness, k);
        int32_t kept = member_finder_find(cli, rows, m).endpoint;
        for (uint32_t i = 0; i < cli->endpoints_count; i++) {
            if (is_member(&rows[i], m) && i < given) {
                kept = (int32_t) i;
            } else if (is_member(&rows[i], m) && (int32_t) i != kept) {
                rows[i] = answered_by(cli, m.id);
            }
        }
    }
    for (size_t k = 0; k < witness.known->n_members; k++) {
        if (!witness.known->members[k]->invited) {
            (void) take_row(cli, rows, listed(&witness, k)); /* It may have no address. */
        }
    }
}

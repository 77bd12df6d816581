/*
 * member_finder.h - finds the endpoint at which a command reaches a member.
 *
 * An address proves nothing: members may all advertise the same one, or one that only their own
 * network knows. So a command asks the given endpoints and the advertised ones for their status,
 * and a member is reached only where a response has its id and that of its cluster.
 *
 * `rows` always has the result of cli_ask_status for each of the command's endpoints.
 */
#ifndef SYNOD_TOOLS_CLI_MEMBER_FINDER_H
#define SYNOD_TOOLS_CLI_MEMBER_FINDER_H

#include "tools/cli/cli_internal.h"

struct Api__ResponseHeader;

struct sought_member {
    uint64_t cluster;
    uint64_t id;
    const char *address; /* The member advertises this endpoint, or "". */
    bool shares_address; /* Another member is known to advertise it, too. */
};

struct found_member {
    int32_t endpoint;          /* where it has responded, or else should have; -1 if unknown */
    struct cli_node_status is; /* Its outcome is CLIENT_OK only if the member has responded. */
};

/* Appends the member's address to the endpoints if there is room, and to cli->client if that
 * exists. The first `given` rows decide whether it gets the password. Returns an exit code. */
int member_finder_add(struct cli *cli, const struct cli_node_status *rows, uint32_t given,
                      struct sought_member m);

/* Finds the member among the rows. Its advertised address is preferred, because a given one may be
 * a load balancer. If it shares that address with other members, any other one is preferred. */
struct found_member member_finder_find(struct cli *cli, const struct cli_node_status *rows,
                                       struct sought_member m);

/* Turns the row into a failure unless the header is the member's. */
void member_finder_verify(struct cli *cli, const struct Api__ResponseHeader *header,
                          struct sought_member m, struct cli_node_status *row);

/* Adds an endpoint for each member that the witness lists and that has no row yet. Returns an exit
 * code. */
int member_finder_add_missing(struct cli *cli, struct cli_node_status *rows, uint32_t witness);

/* Once the added endpoints have been asked, this turns each that repeats a member into a failure,
 * and assigns the failed rows to the members that were not reached. */
void member_finder_name_missing(struct cli *cli, struct cli_node_status *rows, uint32_t given,
                                struct cli_node_status witness);

#endif

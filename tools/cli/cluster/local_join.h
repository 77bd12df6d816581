/*
 * local_join.h - completes a join command, so that `synod cluster` can manage the new member.
 */
#ifndef SYNOD_TOOLS_CLI_CLUSTER_LOCAL_JOIN_H
#define SYNOD_TOOLS_CLI_CLUSTER_LOCAL_JOIN_H

#include "tools/cli/cli_internal.h"

struct local_join {
    const char *flags; /* further flags of `synod serve`, each after a space */
    const char *steps; /* the instructions that precede the command */
};

/* Both texts are NULL unless the endpoints are a local cluster's, and the member has an address of
 * this machine. */
struct local_join local_join_of(struct cli *cli, const struct Api__ConfigurationMember *m);

#endif

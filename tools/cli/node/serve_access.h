/*
 * serve_access.h - whom a node may serve: the variables SYNOD_ALLOW_*, a local cluster's record of
 * them, and what kv/server/access/exposure.h will say at the start. All functions return an exit
 * code.
 */
#ifndef SYNOD_TOOLS_CLI_NODE_SERVE_ACCESS_H
#define SYNOD_TOOLS_CLI_NODE_SERVE_ACCESS_H

#include "tools/cli/node/serve_options.h"

/* Sets the options allow_open, allow_local and sudo_uid. */
int serve_access_read(struct cli *cli, const struct cli_args *args, struct serve *s);

/* For a node that is starting: refuses what its settings already show, before any file changes,
 * and records the variables in a local cluster. It leaves host names and users to the server. */
int serve_access_start(struct cli *cli, const struct cli_args *args, const struct serve *s);

/* Fails if the member that `s` is mapped for would be refused. It resolves host names and reads the
 * node's data. If that data is elsewhere, give `ret_needs_users`: it becomes true if the verdict
 * depends on the data. */
int serve_access_predict(struct cli *cli, const struct serve *s, bool *ret_needs_users);

#endif

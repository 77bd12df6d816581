/*
 * other_data.h - for one configuration file, `serve` keeps a node in node.data_dir, and
 * `cluster up` in DIR/NAME. A command that finds no data points to that of the other.
 */
#ifndef SYNOD_TOOLS_CLI_NODE_OTHER_DATA_H
#define SYNOD_TOOLS_CLI_NODE_OTHER_DATA_H

#include "tools/cli/cluster/cluster.h"

/* Warns if the local cluster is new, although `serve` has left data of one of its members. */
void other_data_warn_of_serve(const struct cluster *c);

/* Returns advice if `data_dir` has no data, but a local cluster has that of config->self.
 * Otherwise it returns NULL. */
const char *other_data_of_cluster(struct cli *cli, const struct config *config,
                                  const char *data_dir);

#endif

/*
 * cli_etcd_restore.h - restores a member of a cluster that is started from etcd's flags.
 *
 * etcdutl takes the members of the new cluster at the restore, and etcd then ignores the flags
 * --initial-* with which it is started. Deployments rely on that: kubeadm's first machine lists
 * only itself, and the others say 'existing'. So the restore writes its flags into
 * DIR/initial-cluster, and they count until the cluster has been bootstrapped.
 */
#ifndef SYNOD_TOOLS_CLI_NODE_CLI_ETCD_RESTORE_H
#define SYNOD_TOOLS_CLI_NODE_CLI_ETCD_RESTORE_H

#include "kv/config/etcd/etcd_node.h"

struct cli;
struct config;

/* The values of the flags that `synod snapshot restore` shares with etcdutl; NULL: not given. */
struct etcd_restore_flags {
    const char *name;
    const char *data_dir;
    const char *cluster;
    const char *token;
    const char *peer_url;
};

/* The texts live in the arena of the command. */
struct etcd_restore {
    const char *name;
    const char *data_dir;
    const char *initial; /* the content of DIR/initial-cluster */
};

/* Checks the flags, and makes the new cluster's configuration, which the caller frees. Returns an
 * exit code. */
int etcd_restore_plan(struct cli *cli, const struct etcd_restore_flags *flags,
                      struct etcd_restore *ret_restore, struct config **ret_config);

/* If the node's folder `dir` has that file, its values replace those of the flags --initial-*.
 * Returns an exit code. */
int etcd_restore_recall(struct cli *cli, struct etcd_input *in, const char *dir);

#endif

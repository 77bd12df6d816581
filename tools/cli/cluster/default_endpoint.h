/*
 * default_endpoint.h - decides where a client goes if no flag and no $SYNOD_ENDPOINTS say so.
 *
 * $SYNOD_CLUSTER_DIR, or else ./synod-data, may hold a cluster, and then the user means that one.
 * Its locks show which of its nodes run, also from another mount namespace. The default endpoint is
 * used only if one of them is there, or if nothing listens there.
 */
#ifndef SYNOD_TOOLS_CLI_CLUSTER_DEFAULT_ENDPOINT_H
#define SYNOD_TOOLS_CLI_CLUSTER_DEFAULT_ENDPOINT_H

#include "tools/cli/cluster/resolver.h"

/* These are the values of two variables, or NULL for one that is not set. */
struct default_variables {
    const char *cluster_dir;
    const char *etcdctl_endpoints;
};

struct default_endpoint {
    const char *endpoints[CLIENT_ENDPOINTS_MAX];
    uint32_t count;
    const char *dir; /* This is that directory if it has a cluster.yaml, and otherwise NULL. */
};

/* Errors: ERR_INVALID, with a line, if that directory or $ETCDCTL_ENDPOINTS names another cluster.
 */
MUST_USE int default_endpoint_find(const struct resolver *r, struct default_variables variables,
                                   struct default_endpoint *ret_found, struct buf *error);

#endif

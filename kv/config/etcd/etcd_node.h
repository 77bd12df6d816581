/*
 * etcd_node.h - translates the values of etcd's flags into what `synod serve` takes: the text of a
 * configuration file, and the few things that only its flags can say. It does no I/O.
 */
#ifndef SYNOD_KV_CONFIG_ETCD_ETCD_NODE_H
#define SYNOD_KV_CONFIG_ETCD_ETCD_NODE_H

#include "kv/config/etcd/etcd_input.h"

struct configuration;

enum { ETCD_CLIENT_URLS_MAX = 256 }; /* characters of the advertised URLs */

/* What the data directory holds. As in etcd, the flags --initial-* count only without a member. */
enum etcd_data {
    ETCD_DATA_NONE,   /* nothing, or a cluster that has not been bootstrapped yet */
    ETCD_DATA_ALONE,  /* a one-node store that was restored, and has never run */
    ETCD_DATA_MEMBER, /* a member, which knows its cluster */
};

/* The texts live as long as those of the input. */
struct etcd_node {
    const char *settings; /* YAML; it lists members only if the node bootstraps a cluster */
    const char *name;
    const char *data_dir;
    const char *listen_peer; /* HOST:PORT,... */
    const char *client;      /* the URLs that the node announces to the other members */
    const char *join;        /* the peer addresses of the other members, or NULL */
    const char *peer;        /* with `join`: the address that the cluster has invited */
    bool peer_https;         /* its peer URL begins with https */
    bool bootstraps;         /* without data, it begins a cluster */
    bool local;              /* It is for tests, so it does not wait for an older cluster. */
    bool no_sync;            /* --unsafe-no-fsync */
    const char *log_file;    /* NULL: stderr, unless log_to_stdout is set */
    bool log_to_stdout;
    const char *wal_dir;       /* where the replicated log belongs; NULL: in the data directory */
    uint32_t self_signed_days; /* not 0: the node makes tls.cert and tls.key if they are missing */
};

/* Returns the path of the data directory. */
const char *etcd_data_dir(const struct etcd_input *in);

/* May add notes to the input. Errors: ERR_INVALID, with a line in in->error. */
MUST_USE int etcd_node_make(struct etcd_input *in, enum etcd_data data, struct etcd_node *ret_node);

/* Adds a note if --initial-cluster names other members than those that the node's data has. */
void etcd_note_other_members(struct etcd_input *in, const struct configuration *members);

#endif

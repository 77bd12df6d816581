/*
 * serve_options.h - starts a node for `synod serve` and `synod etcd`, or prepares its directory for
 * a restore. node_start.c chooses and runs the node, and serve_options.c makes the server's
 * options.
 */
#ifndef SYNOD_TOOLS_CLI_NODE_SERVE_OPTIONS_H
#define SYNOD_TOOLS_CLI_NODE_SERVE_OPTIONS_H

#include "tools/cli/cli_internal.h"
#include "tools/cli/cluster/cluster.h"
#include "kv/config/config.h"
#include "kv/config/etcd/etcd_node.h"
#include "kv/server/server.h"

/* The flags, as indexes into cli_args.values. */
enum {
    SERVE_CONFIG,
    SERVE_NODE,
    SERVE_DATA_DIR,
    SERVE_JOIN,
    SERVE_NAME,
    SERVE_PEER,
    SERVE_CLIENT,
    SERVE_LISTEN_PEER,
    SERVE_LISTEN_CLIENT,
    SERVE_LISTEN_METRICS,
    SERVE_TLS_DIR,
    SERVE_TRACE,
    SERVE_LOG_LEVEL,
    SERVE_LOG_FORMAT,
    SERVE_CHECK,
    SERVE_INIT,
    SERVE_WAIT_FOR_INIT,
    SERVE_INIT_DELAY,
    SERVE_FIRST_REVISION,
    SERVE_LOCAL_CLUSTER,
    SERVE_RELOAD,
    SERVE_HELP_CONFIG,
};

/* What the options point to. */
struct serve {
    struct cli *cli;
    const struct cli_args *args;
    uint32_t changes; /* that the last reload has found */
    struct config *config;
    struct server_options options;
    struct configuration file;
    struct ticket ticket;
    struct cluster_buttons buttons;
    const struct etcd_node *etcd; /* NULL unless etcd's flags describe the node */
};

static inline const char *text_or(const struct cli_args *args, uint32_t flag, const char *otherwise)
{
    return args->values[flag].set ? args->values[flag].text : otherwise;
}

/* Whether the command may make a founder's directory. */
static inline bool may_found(const struct cli_args *args)
{
    return args->values[SERVE_INIT].set || args->values[SERVE_WAIT_FOR_INIT].set;
}

extern const char *const serve_log_levels[];

/* Reads the file, or finds what stands in for it, and completes the flags. Returns an exit code. */
int serve_load(struct cli *cli, struct cli_args *args, struct serve *s);

/* Sets c->self by a name or id, or if `node` is NULL, as the file says. Returns an exit code. */
int serve_choose_node(struct cli *cli, struct config *c, const char *node);

/* Sets c->self for a node that joins or has a directory, and so need not be in the file. Returns an
 * exit code. */
int serve_choose_joined(struct cli *cli, struct config *c, const struct cli_args *args);

/* Runs the node until it stops. Returns an exit code. */
int serve_run(struct cli *cli, const struct cli_args *args, struct serve *s);

/* Checks --first-revision; if it is given, it replaces *revision. Gives an exit code. */
int cli_first_revision(struct cli *cli, const struct cli_value *flag, uint64_t *revision);

/* Restores the data directory of the member `node` of `c`, or (NULL) of a one-node store, and says
 * so. Where `node` or `dir` is NULL, it chooses as `serve` does. `initial` is NULL, or the members
 * for `synod etcd` (cli_etcd_restore.h). The rest is as for offline_restore. Gives an exit code. */
int cli_serve_restore(struct cli *cli, struct config *c, const char *node, const char *dir,
                      const char *initial, const struct snapshot_file *file,
                      uint64_t first_revision);

/* Whether the data directory itself says which member of which cluster it is. */
bool cli_has_member_file(const char *dir);

/* Fails if the disk cannot tell which files the data directory has, so that it does not pass for an
 * empty one. Returns an exit code. */
MUST_USE int cli_check_data_dir(struct cli *cli, const char *dir);

/* Prints cli->failure. Returns SYNOD_DISK_EXIT_CODE if the error may pass, or CLI_LOCAL. */
MUST_USE int cli_fail_on_files(struct cli *cli, int err);

/* Logs the notes of the input, and runs the node that etcd's flags describe. `c` is made from its
 * settings. Returns an exit code. */
int cli_serve_etcd(struct cli *cli, struct config *c, const struct etcd_node *node,
                   const struct etcd_input *in);

/* Fills s->options for the member s->config->self. Returns an exit code. */
int serve_map_options(struct cli *cli, const struct cli_args *args, struct serve *s);

/* Fills only the options that a restore needs to make a data directory. Returns an exit code. */
int serve_map_directory(struct cli *cli, const struct cli_args *args, struct serve *s);

/* Completes the TLS options that config_apply has set. The addresses in `o` must be set. */
void serve_map_tls(struct cli *cli, const struct config *c, const struct cli_args *args,
                   struct server_options *o);

/* Returns the `client` of a member that has URLs. `client_urls` may be NULL. */
const char *serve_urls_text(struct cli *cli, bool peer_https, const char *client_urls);

#endif

/*
 * cli_etcd.c - `synod etcd`, and the program under the name etcd: runs the node of `synod serve`
 * from etcd's flags. kv/config/etcd reads and translates them.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "base/text/shell.h"
#include "base/text/url.h"
#include "base/version.h"
#include "consensus/member_urls.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/commands.h"
#include "tools/cli/node/cli_etcd_restore.h"
#include "tools/cli/node/etcd_import.h"
#include "tools/cli/node/etcd_member.h"
#include "tools/cli/node/etcd_wal_dir.h"
#include "tools/cli/node/serve_options.h"
#include "kv/config/config.h"
#include "kv/config/etcd/etcd_node.h"
#include "kv/config/etcd/etcd_ports.h"
#include "kv/datadir/layout.h"
#include "kv/datadir/node_data.h"
#include "kv/datadir/node_dir.h"
#include "tools/offline/offline.h"
#include "net/address.h"
#include "net/listener.h"
#include "net/tls/tls_issue.h"

STATIC_ASSERT(sizeof MEMBER_URLS_HTTPS + ETCD_CLIENT_URLS_MAX <= MEMBER_TEXT_SIZE,
              "a member's client text has room for the advertised URLs");

/* The journal's priorities stay only if `fd` leads to the same place as stderr. */
static void replace_stderr(int fd)
{
    struct stat before;
    struct stat after;
    if (fstat(STDERR_FILENO, &before) != 0 || fstat(fd, &after) != 0 ||
        before.st_dev != after.st_dev || before.st_ino != after.st_ino) {
        diag_use_journal(false);
    }
    (void) dup2(fd, STDERR_FILENO); /* Both are open. */
}

/* The log is written to stderr, so this puts the target in its place. Returns an exit code. */
static int redirect_log(struct cli *cli, const struct etcd_node *node)
{
    if (node->log_to_stdout) {
        replace_stderr(STDOUT_FILENO);
    }
    if (node->log_file == NULL) {
        return CLI_OK;
    }
    int fd = open(node->log_file, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (fd < 0) {
        return cli_fail(cli, CLI_LOCAL, "cannot open %s for --log-outputs: %s", node->log_file,
                        strerror(errno));
    }
    replace_stderr(fd);
    (void) close(fd); /* nothing was written */
    return CLI_OK;
}

static enum etcd_data data_in(const char *dir)
{
    if (cli_has_member_file(dir)) {
        return ETCD_DATA_MEMBER;
    }
    return node_dir_has(dir, RESTORED_ALONE) ? ETCD_DATA_ALONE : ETCD_DATA_NONE;
}

/* Makes the certificate of --auto-tls, for all hosts in the client URLs. Returns an exit code. */
static int sign_own_certificate(struct cli *cli, const struct config *c,
                                const struct etcd_node *node)
{
    const char *const lists[] = {c->node.listen_client, c->node.listen_metrics, node->client};
    const char *hosts[1 + (ARRAY_SIZE(lists) * URLS_MAX)] = {"localhost"};
    struct tls_order order = {.cert = c->tls.cert,
                              .key = c->tls.key,
                              .name = cli_format(cli, "%.64s", node->name), /* X.509's limit */
                              .hosts = hosts,
                              .hosts_count = 1,
                              .days = node->self_signed_days};
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
        const struct url_list urls = url_list_of(lists[i]);
        for (const struct url *url = urls.at; url < urls.at + urls.count; url++) {
            struct address_text host;
            uint16_t port;
            if (!url->is_path && address_split(url->address, &host, &port) == OK) {
                hosts[order.hosts_count++] =
                    cli_format(cli, "%.*s", (int) strcspn(host.text, "%"), host.text);
            }
        }
    }
    const char *dir =
        cli_format(cli, "%.*s", (int) (strrchr(order.cert, '/') - order.cert), order.cert);
    bool made = node_data_make_dirs(dir, &cli->failure) == OK &&
                tls_issue_self_signed(&order, &cli->error) == OK;
    return made ? CLI_OK : cli_fail_error(cli, CLI_LOCAL);
}

/* Makes what the flags ask for in the data directory. Returns an exit code. */
static int prepare_directory(struct cli *cli, const struct config *c, const struct etcd_node *node,
                             bool in_member)
{
    const struct etcd_wal_dir link = {.folder = node->data_dir,
                                      .wal_dir = node->wal_dir,
                                      .may_be_used =
                                          node->join != NULL || layout_has_node(node->data_dir)};
    int code = etcd_member_refuse(cli, node->data_dir, node->name);
    code = code != CLI_OK || node->wal_dir == NULL ? code : etcd_wal_dir_link(cli, link);
    if (code == CLI_OK && in_member && layout_make_guard(node->data_dir, &cli->failure) != OK) {
        return cli_fail_error(cli, CLI_LOCAL);
    }
    return code != CLI_OK || node->self_signed_days == 0 ? code
                                                         : sign_own_certificate(cli, c, node);
}

static int run_node(struct cli *cli, struct etcd_input *in)
{
    struct etcd_node node;
    struct config *config = NULL;
    const char *dir = etcd_data_dir(in);
    const char *folder = layout_find_as_etcd(&cli->arena, dir);
    struct etcd_input trial = *in; /* A wrong flag must end the command before an import. */
    if (etcd_node_make(&trial, ETCD_DATA_MEMBER, &node) != OK) {
        return cli_fail_error(cli, CLI_USAGE);
    }
    int code = cli_check_data_dir(cli, folder);
    code = code == CLI_OK && folder != dir ? etcd_member_refuse_nested(cli, folder) : code;
    code = code == CLI_OK && folder != dir ? etcd_import_run(cli, in, folder) : code;
    const enum etcd_data data = data_in(folder);
    code = code == CLI_OK && data == ETCD_DATA_NONE ? etcd_restore_recall(cli, in, folder) : code;
    if (code != CLI_OK) {
        return code;
    }
    if (etcd_node_make(in, data, &node) != OK ||
        config_parse_translated(bytes_str(node.settings), "the settings from etcd's flags", &config,
                                &cli->error) != OK) {
        return cli_fail_error(cli, CLI_USAGE);
    }
    node.data_dir = folder;
    struct node_card card;
    node_card_load(&card, folder);
    if (card.id != 0) {
        etcd_note_other_members(in, &card.members);
    }
    if (node.no_sync) {
        cli->env->stop_syncing();
        etcd_input_note(in, "--unsafe-no-fsync: this node does not sync its files, so a crash of "
                            "its machine can lose acknowledged writes");
    }
    const bool has_peers =
        card.members.members.count > 1 || config->cluster.members_count > 1 || node.join != NULL;
    if (in->peer_socket && has_peers) {
        code = cli_fail(cli, CLI_USAGE,
                        "%s is refused: the member in %s has peers, and they need a host and a "
                        "port, not a unix socket",
                        etcd_input_value(in, "listen-peer-urls")->origin, dir);
    }
    code = code != CLI_OK ? code : prepare_directory(cli, config, &node, folder != dir);
    code = code != CLI_OK ? code : redirect_log(cli, &node);
    code = code != CLI_OK ? code : cli_serve_etcd(cli, config, &node, in);
    config_free(config);
    return code;
}

static int refuse_forced(struct cli *cli, const struct etcd_input *in)
{
    const struct shell_word dir = shell_word(etcd_data_dir(in));
    return cli_fail(cli, CLI_USAGE,
                    "%s is refused: if it stayed set, a later start would split the cluster; a "
                    "restored directory does not need it; after a lost quorum, stop all members, "
                    "run 'synod repair plan --data-dir %s' and, with the ID that it prints, "
                    "'synod repair apply --plan ID --data-dir %s', and start without the flag",
                    in->refused->origin, dir.text, dir.text);
}

static int run_etcd(struct cli *cli, char *const *arguments)
{
    struct etcd_input in = {.arena = &cli->arena, .error = &cli->error};
    if (etcd_input_read(&in, arguments, cli->env->variables) != OK) {
        return in.refused == etcd_input_value(&in, "force-new-cluster")
                   ? refuse_forced(cli, &in)
                   : cli_fail_error(cli, CLI_USAGE);
    }
    if (in.help) {
        cli_print_help(cli, cli->command, NULL);
        return CLI_OK;
    }
    if (in.version) { /* scripts take the third word of the first line */
        cli_print(cli, "etcd Version: %s\n", SYNOD_API_VERSION);
        return cli_version.run(cli, NULL);
    }
    return etcd_ports_choose(&in, listener_reserve_port) == OK ? run_node(cli, &in)
                                                               : cli_fail_error(cli, CLI_LOCAL);
}

const struct cli_command cli_etcd = {
    .group = "Nodes and clusters",
    .name = "etcd",
    .summary = "run one node from etcd's flags, variables or file",
    .description =
        "Runs the same node as 'synod serve', with the command line and defaults of etcd 3.4 to\n"
        "3.7. The program does the same when it is started through a link named etcd.\n\n"
        "Each flag has an environment variable, such as ETCD_DATA_DIR for --data-dir. Set only\n"
        "one of the two. --config-file overrides all other flags and variables.\n\n"
        "On a node without data, --initial-cluster-state new (the default) bootstraps a new\n"
        "cluster. If all disks are unmounted, the nodes then serve an empty store, so change it\n"
        "to 'existing' after the first start. 'synod etcd --help' describes each flag.\n\n"
        "Like etcd, such a node serves everybody who reaches it, also the other accounts of\n"
        "its machine, unless it requires certificates or has users on.\n",
    .examples = "  synod etcd --data-dir /var/lib/etcd\n"
                "  synod etcd --config-file /etc/etcd/etcd.conf.yml\n",
    .more_help = etcd_flags_describe,
    .run_unparsed = run_etcd,
};

/*
 * local_join.c - see local_join.h.
 */
#include "tools/cli/cluster/local_join.h"

#include <string.h>

#include "base/text/shell.h"
#include "tools/cli/cluster/local_nodes.h"
#include "kv/datadir/node_dir.h"
#include "net/address.h"
#include "proto/configuration.pb-c.h"

struct local_join local_join_of(struct cli *cli, const Api__ConfigurationMember *m)
{
    struct address_text host;
    uint16_t port;
    const bool here = address_split(m->client, &host, &port) == OK &&
                      (address_try(host.text, 0) == 0 || strcmp(host.text, "localhost") == 0);
    const char *path = local_nodes_owner(&cli->arena, cli->endpoints, cli->endpoints_count);
    if (path == NULL || !here || m->name[0] == '\0') {
        return (struct local_join) {0};
    }
    const struct shell_word dir = shell_word(path);
    const struct shell_word name = shell_word(m->name);
    const char *data = cli_format(cli, "%s/%s", dir.text, name.text);
    struct local_join j = {
        .flags = cli_format(
            cli, " --listen-client %s --config %s/cluster.yaml --data-dir %s --local-cluster %s",
            shell_word(m->client).text, dir.text, data, dir.text),
        .steps =
            cli_format(cli, "Run this, and add 2>>%s.log & to keep it in the background.\n", data),
    };
    if (node_dir_has(path, CLI_CERT_DIR "/ca.crt")) {
        j.flags = cli_format(cli, "%s --tls-dir %s/" CLI_CERT_DIR, j.flags, dir.text);
        j.steps = cli_format(cli,
                             "Issue its certificate: synod cert --dir %s/" CLI_CERT_DIR
                             " --node %s --hosts %s\n%s",
                             dir.text, name.text, shell_word(host.text).text, j.steps);
    }
    if (node_dir_has(path, m->name)) {
        j.steps = cli_format(cli, "Move the old data in %s aside.\n%s", data, j.steps);
    }
    return j;
}

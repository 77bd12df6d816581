/*
 * cli_etcd_restore.c - see cli_etcd_restore.h.
 *
 * DIR/initial-cluster has the value of --initial-cluster, a newline, the token, and a newline.
 */
#include "tools/cli/node/cli_etcd_restore.h"

#include <string.h>

#include "base/mem.h"
#include "tools/cli/cli_internal.h"
#include "kv/config/config.h"
#include "kv/datadir/node_dir.h"
#include "tools/offline/offline.h"

enum { FILE_SIZE_MAX = 16 * 1024 };

int etcd_restore_plan(struct cli *cli, const struct etcd_restore_flags *flags,
                      struct etcd_restore *ret_restore, struct config **ret_config)
{
    const char *const given[][2] = {{"name", flags->name},
                                    {"data-dir", flags->data_dir},
                                    {"initial-cluster", flags->cluster},
                                    {"initial-cluster-token", flags->token},
                                    {"initial-advertise-peer-urls", flags->peer_url}};
    char *arguments[ARRAY_SIZE(given) + 1] = {NULL};
    for (size_t i = 0, count = 0; i < ARRAY_SIZE(given); i++) {
        if (given[i][1] != NULL) {
            arguments[count++] = cli_format(cli, "--%s=%s", given[i][0], given[i][1]);
        }
    }
    if (flags->cluster == NULL || flags->cluster[0] == '\0') {
        return cli_fail(cli, CLI_USAGE,
                        "etcd's flags need --initial-cluster NAME=URL,...: the members of the new "
                        "cluster");
    }
    struct etcd_input in = {.arena = &cli->arena, .error = &cli->error};
    struct etcd_node node;
    if (etcd_input_read(&in, arguments, NULL) != OK ||
        etcd_node_make(&in, ETCD_DATA_NONE, &node) != OK) {
        return cli_fail_error(cli, CLI_USAGE);
    }
    const char *initial = cli_format(cli, "%s\n%s\n", flags->cluster,
                                     etcd_input_value(&in, "initial-cluster-token")->text);
    if (strlen(initial) >= FILE_SIZE_MAX || strchr(flags->cluster, '\n') != NULL) {
        return cli_fail(cli, CLI_USAGE,
                        "--initial-cluster must be one line, and shorter than %d bytes together "
                        "with its token",
                        FILE_SIZE_MAX);
    }
    if (config_parse_translated(bytes_str(node.settings), "the settings from etcd's flags",
                                ret_config, &cli->error) != OK) {
        return cli_fail_error(cli, CLI_USAGE);
    }
    for (uint32_t i = 0; flags->peer_url != NULL && i < in.notes_count; i++) {
        cli_note("synod %s: warning: %s", cli->command->name, in.notes[i]);
    }
    *ret_restore = (struct etcd_restore) {node.name, node.data_dir, initial};
    return CLI_OK;
}

static void replace(struct etcd_input *in, const char *flag, struct etcd_value value)
{
    in->values[etcd_flag_find(bytes_str(flag))] = value;
}

int etcd_restore_recall(struct cli *cli, struct etcd_input *in, const char *dir)
{
    if (!node_dir_has(dir, RESTORED_MEMBERS)) {
        return CLI_OK;
    }
    const char *path = cli_format(cli, "%s/" RESTORED_MEMBERS, dir);
    char *text = arena_alloc(&cli->arena, FILE_SIZE_MAX);
    const size_t size = node_dir_read(dir, RESTORED_MEMBERS, (uint8_t *) text, FILE_SIZE_MAX);
    char *line_end = memchr(text, '\n', size);
    if (line_end == NULL || line_end == text + size - 1 || text[size - 1] != '\n') {
        return cli_fail(cli, CLI_LOCAL,
                        "%s cannot be read, or is damaged; restore this member again", path);
    }
    *line_end = '\0';
    text[size - 1] = '\0';
    replace(in, "initial-cluster", (struct etcd_value) {true, text, 0, path});
    replace(in, "initial-cluster-token", (struct etcd_value) {true, line_end + 1, 0, path});
    replace(in, "initial-cluster-state", (struct etcd_value) {true, "new", 0, path});
    return CLI_OK;
}

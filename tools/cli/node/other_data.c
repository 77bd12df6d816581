/*
 * other_data.c - see other_data.h.
 */
#include "tools/cli/node/other_data.h"

#include <libgen.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/shell.h"
#include "kv/datadir/node_dir.h"

void other_data_warn_of_serve(const struct cluster *c)
{
    const uint32_t count = cluster_is_new(c) ? c->config->cluster.members_count : 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct config_member *m = &c->config->cluster.members[i];
        if (config_set_node(c->config, m->id, NULL) == OK &&
            node_dir_has(c->config->data_dir, "key")) {
            cli_note("warning: this starts an empty cluster in %s, although %s has data in %s; to "
                     "use that data, start each node with 'synod serve'",
                     c->dir, m->name, c->config->data_dir);
            return;
        }
    }
}

const char *other_data_of_cluster(struct cli *cli, const struct config *config,
                                  const char *data_dir)
{
    if (config->self->id == 0 || node_dir_has(data_dir, "key")) {
        return NULL;
    }
    const char *const dirs[] = {dirname(arena_strdup(&cli->arena, config->file)),
                                cluster_default_dir(cli), CLUSTER_DIR_DEFAULT};
    for (size_t i = 0; i < ARRAY_SIZE(dirs); i++) {
        struct cluster c = {.arena = &cli->arena, .dir = dirs[i]};
        const char *other = cluster_path(&c, config->self->name, "");
        const bool same =
            node_dir_has(other, "key") &&
            config_load(cluster_path(&c, "cluster", ".yaml"), &c.config, NULL) == OK &&
            strcmp(c.config->cluster.name, config->cluster.name) == 0;
        config_free(c.config);
        if (same) {
            return cli_format(cli,
                              "a local cluster has this node's data in %s; to use it, add "
                              "--data-dir %s, or run 'synod cluster up --dir %s'",
                              other, shell_word(other).text, shell_word(c.dir).text);
        }
    }
    return NULL;
}

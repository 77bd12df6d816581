/*
 * etcd_wal_dir.c - see etcd_wal_dir.h.
 */
#include "tools/cli/node/etcd_wal_dir.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/durable.h"
#include "tools/cli/cli_internal.h"
#include "kv/datadir/node_data.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/store_dir.h"
#include "tools/offline/etcd/etcd_wal.h"

int etcd_wal_dir_link(struct cli *cli, struct etcd_wal_dir link)
{
    const struct node_path log = node_dir_path(link.folder, "log");
    const bool below =
        link.imports ? etcd_wal_exists(link.wal_dir) : node_dir_has(link.wal_dir, "synod/.");
    const char *wal_dir = below ? cli_format(cli, "%s/synod", link.wal_dir) : link.wal_dir;
    struct stat here;
    struct stat there;
    if (!node_dir_has(wal_dir, ".") && !errno_is_missing(errno)) {
        return cli_fail(cli, cli->env->disk_exit_code, "cannot look at --wal-dir %s: %s", wal_dir,
                        strerror(errno));
    }
    if (etcd_wal_exists(wal_dir)) {
        return cli_fail(cli, CLI_LOCAL,
                        "--wal-dir %s holds the WAL of etcd; keep it with etcd's data, and give "
                        "another directory or leave the flag out",
                        wal_dir);
    }
    if (lstat(log.text, &here) == 0) {
        bool same = stat(log.text, &here) == 0 && stat(wal_dir, &there) == 0 &&
                    here.st_dev == there.st_dev && here.st_ino == there.st_ino;
        return same ? CLI_OK
                    : cli_fail(cli, CLI_LOCAL,
                               "the log is in %s, which does not link to --wal-dir %s; mount that "
                               "disk, or move the log's files there and make %s a link to it",
                               log.text, wal_dir, log.text);
    }
    if (!link.may_be_used && node_dir_has(wal_dir, ".") && !store_dir_is_vacant(wal_dir)) {
        return cli_fail(cli, CLI_LOCAL,
                        "--wal-dir %s is not empty, but %s has no data that belongs to it; mount "
                        "the data's disk, or move those files away to discard the old member",
                        wal_dir, link.folder);
    }
    if (node_data_make_dirs(wal_dir, &cli->failure) != OK ||
        node_data_make_dirs(link.folder, &cli->failure) != OK) {
        return cli_fail_error(cli, CLI_LOCAL);
    }
    char *target = realpath(wal_dir, NULL);
    int number = target != NULL && symlink(target, log.text) == 0 ? 0 : errno;
    free(target);
    if (number != 0) {
        return cli_fail(cli, CLI_LOCAL, "cannot make %s a link to --wal-dir %s: %s", log.text,
                        wal_dir, strerror(number));
    }
    return node_dir_sync(link.folder, &cli->failure) == OK ? CLI_OK
                                                           : cli_fail_error(cli, CLI_LOCAL);
}

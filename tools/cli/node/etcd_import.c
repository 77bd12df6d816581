/*
 * etcd_import.c - see etcd_import.h.
 */
#include "tools/cli/node/etcd_import.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/durable.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/node/cli_etcd_restore.h"
#include "tools/cli/node/etcd_member.h"
#include "tools/cli/node/etcd_wal_dir.h"
#include "tools/cli/node/serve_options.h"
#include "kv/config/config.h"
#include "kv/datadir/layout.h"
#include "kv/datadir/node_data.h"
#include "kv/datadir/node_move.h"
#include "kv/datadir/state_folder.h"
#include "kv/disk/store_kind.h"
#include "tools/offline/etcd/etcd_wal.h"
#include "tools/offline/snapshot_file.h"

#define MARKER "importing"
#define KEPT "etcd/member"

struct import {
    struct cli *cli;
    struct etcd_input *in;
    const char *member;
    const char *name;
    const char *wal_flag; /* The value of --wal-dir, or NULL. */
    const char *wal;      /* The directory in which etcdutl has put its WAL. */
};

/* Gives --initial-cluster for the restore. A single member takes the name that it is started with,
 * as in etcd, because a restore without --name calls it "default". Returns an exit code. */
static int list_members(const struct import *im, const char **ret_list)
{
    struct cli *cli = im->cli;
    const struct etcd_members members = etcd_member_restored(cli, im->wal);
    if (members.count == 0) {
        return etcd_member_refuse(cli, etcd_data_dir(im->in), im->name);
    }
    const struct etcd_value *flag = etcd_input_value(im->in, "initial-cluster");
    if (members.count == 1 && strchr(flag->text, ',') != NULL) {
        etcd_input_note(im->in,
                        "%s was restored with one member, so the others in %s are ignored and this "
                        "node is a cluster of its own",
                        im->member, flag->origin);
    }
    if (members.count > 1 &&
        strstr(cli_format(cli, ",%s", members.list), cli_format(cli, ",%s=", im->name)) == NULL) {
        return cli_fail(cli, CLI_LOCAL,
                        "%s was restored without a member named %s; correct --name, or restore it "
                        "again; its members: %s",
                        im->member, im->name, members.list);
    }
    *ret_list = members.count > 1 ? members.list
                                  : cli_format(cli, "%s%s", im->name, strchr(members.list, '='));
    return CLI_OK;
}

/* Marks the folder, so that a restore may use it although it is not empty. Returns an exit code. */
static int prepare(const struct import *im)
{
    struct cli *cli = im->cli;
    const struct bytes text = bytes_str("The import of etcd's files has not finished.\n");
    const struct etcd_wal_dir link = {.folder = im->member,
                                      .wal_dir = im->wal_flag,
                                      .imports = true};
    int code = im->wal_flag == NULL ? CLI_OK : etcd_wal_dir_link(cli, link);
    if (code == CLI_OK && (node_dir_write(im->member, MARKER, text, &cli->failure) != OK ||
                           node_dir_write(im->member, "restoring", text, &cli->failure) != OK)) {
        return cli_fail_error(cli, CLI_LOCAL);
    }
    return code;
}

static int keep(struct cli *cli, const char *member, const char *name)
{
    const struct node_path from = node_dir_path(member, name);
    const struct node_path kept = node_dir_path(member, KEPT);
    if (!node_dir_has(from.text, ".")) {
        return OK;
    }
    int err = node_data_make_dirs(kept.text, &cli->failure);
    if (err == OK && !(node_move(from.text, node_dir_path(kept.text, name).text) &&
                       durable_sync(kept.text) && durable_sync(member))) {
        return FAIL(&cli->failure, ERR_IO, "cannot move %s to %s: %s", from.text, kept.text,
                    strerror(errno));
    }
    return err;
}

/* Does steps 3 and 4, or what a crash has left of them. Returns an exit code. */
static int commit(const struct import *im)
{
    struct error *error = &im->cli->failure;
    int err = keep(im->cli, im->member, "snap");
    err = err != OK ? err : layout_make_guard(im->member, error);
    if (err == OK && !node_dir_has(im->member, "wal/synod")) {
        err = keep(im->cli, im->member, "wal");
    }
    err = err != OK ? err : node_dir_delete(im->member, MARKER, error);
    return err == OK ? CLI_OK : cli_fail_error(im->cli, CLI_LOCAL);
}

/* The revisions stay as etcdutl has left them, with or without its --bump-revision. */
static int import(const struct import *im)
{
    struct cli *cli = im->cli;
    struct etcd_restore_flags flags = {.name = im->name, .data_dir = im->member};
    struct snapshot_file file = {.name = cli_format(cli, "%s/snap/db", im->member),
                                 .restored_wal = im->wal};
    struct etcd_restore plan = {0};
    struct config *config = NULL;
    int code = list_members(im, &flags.cluster);
    code = code != CLI_OK ? code : etcd_restore_plan(cli, &flags, &plan, &config);
    code = code != CLI_OK ? code : cli_snapshot_open_restored(cli, &file);
    if (code == CLI_OK) {
        code = prepare(im);
        code = code != CLI_OK
                   ? code
                   : cli_serve_restore(cli, config, plan.name, im->member, plan.initial, &file, 0);
        buf_clear(&cli->out); /* A node reports to its log. */
        code = code != CLI_OK ? code : commit(im);
        snapshot_file_release(&file);
        (void) fclose(file.stream); /* Nothing was written. Its lock has kept etcd out. */
    }
    if (code == CLI_OK) {
        etcd_input_note(im->in,
                        "imported the restored %s/ with %" PRIu64 " keys at revision %" PRIu64
                        "; the original is now in %s/etcd, which you may delete; members: %s",
                        im->member, file.keys, file.revision, im->member, flags.cluster);
    }
    config_free(config);
    return code;
}

static int run_locked(const struct import *im)
{
    const char *member = im->member;
    const bool begun = node_dir_has(member, MARKER);
    if (begun && node_dir_has(member, KEPT "/snap/db") && !node_dir_has(member, "snap/db")) {
        return commit(im);
    }
    if (!etcd_member_present(member)) {
        return CLI_OK;
    }
    /* The import must not delete the files of a node that etcd's were copied among. */
    const bool used = layout_has_node(member) || node_dir_has(member, STATE_FIRST) ||
                      node_dir_has(member, STATE_SECOND) || node_dir_has(member, KEPT) ||
                      store_found_at(node_dir_path(member, "log").text) != NULL;
    if (begun ? node_dir_has(member, "members") : used) {
        return etcd_member_refuse_mixed(im->cli, member);
    }
    return import(im);
}

int etcd_import_run(struct cli *cli, struct etcd_input *in, const char *member)
{
    if (!etcd_member_present(member) && !node_dir_has(member, MARKER)) {
        return CLI_OK;
    }
    const struct etcd_value *wal = etcd_input_value(in, "wal-dir");
    const struct import im = {
        .cli = cli,
        .in = in,
        .member = member,
        .name = etcd_input_value(in, "name")->text,
        .wal_flag = wal->given ? wal->text : NULL,
        .wal = wal->given && etcd_wal_exists(wal->text) ? wal->text
                                                        : cli_format(cli, "%s/wal", member),
    };
    const int fd = open(member, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return cli_fail(cli, CLI_LOCAL, "cannot read %s: %s", member, strerror(errno));
    }
    const int code = flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK
                         ? cli_fail(cli, CLI_LOCAL, "another process is importing %s", member)
                         : run_locked(&im);
    (void) close(fd); /* Nothing was written. */
    return code;
}

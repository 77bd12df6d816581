/*
 * cli_release.c - `synod release`: lets a node that condemned its own log (D9) take part again.
 */
#include <inttypes.h>

#include "tools/cli/cli_internal.h"
#include "kv/datadir/datadir.h"
#include "kv/datadir/layout.h"
#include "kv/datadir/node_dir.h"
#include "kv/disk/log/logstore.h"
#include "tools/offline/survivor_files.h"

enum { RELEASE_DATA_DIR, RELEASE_ACCEPT_LOSS };

static const struct cli_flag release_flags[] = {
    [RELEASE_DATA_DIR] = {"data-dir", 0, FLAG_TEXT | FLAG_REQUIRED, "DIR",
                          "data directory of the stopped node", NULL},
    [RELEASE_ACCEPT_LOSS] = {"accept-loss", 0, FLAG_SWITCH, NULL,
                             "release the node; without it, only show what could be lost", NULL},
};

/* Two that forgot the same are a majority of three, and would go on without what the third has. */
#define ONE_BY_ONE                                                                                 \
    "First start all other nodes that can run. If several are kept out, release one, start\n"      \
    "it, and wait until 'synod status' shows that it has caught up before you release the\n"       \
    "next.\n"

/* What is missing, and what can come of it. */
static void tell(struct cli *cli, const char *dir, const struct identity *identity,
                 const struct logstore_recovery *recovery)
{
    cli_print(cli, "node %u of cluster %s is kept out: the others have seen ", identity->node,
              identity->name);
    cli_print(cli, "%" PRIu64 " writes of its log, and %" PRIu64 " are in ", recovery->seen,
              recovery->written);
    cli_print_bytes(cli, bytes_str(dir));
    cli_print(
        cli,
        ".\n"
        "In the missing writes it may have voted, promised, or stored what was acknowledged "
        "to clients. If it\n"
        "rejoins, acknowledged writes can be lost, and nodes can diverge permanently.\n"
        "As long as a majority of the other nodes is running, leave this one stopped: that "
        "loses nothing.\n"
        "A copy of the directory made after the node last ran loses nothing either.\n" ONE_BY_ONE);
}

static int release(struct cli *cli, const char *dir, struct logstore *log, bool accepted)
{
    const struct identity *identity = logstore_identity(log);
    struct logstore_recovery recovery = {0};
    int code = CLI_OK;
    if (datadir_recover_log(dir, log, UINT64_MAX, &recovery, &cli->failure) != OK) {
        code = cli_fail(cli, CLI_LOCAL, "%s: the log cannot be read: %s", dir,
                        error_line(&cli->failure).text);
    } else if (!recovery.condemned) {
        cli_print(cli, "node %u is not kept out by its log; nothing to release\n", identity->node);
    } else if (!accepted) {
        tell(cli, dir, identity, &recovery);
        code = cli_fail(cli, CLI_REFUSED,
                        "nothing was changed; --accept-loss releases the node anyway");
    } else if (logstore_release(log) != OK) {
        code = cli_fail(cli, CLI_LOCAL, "%s: the log cannot be written: %s", dir,
                        logstore_last_error(log));
    } else {
        cli_print(cli, "node %u is released: start it as usual\n", identity->node);
    }
    if (code != CLI_LOCAL && survivor_state_find(dir, log).applied > recovery.last) {
        cli_print(cli,
                  "But its state has writes that its log lacks, so it can only heal from a quorum\n"
                  "of the other nodes. If they have none, do not start this node or release any\n"
                  "other: 'synod repair plan' keeps these writes.\n");
    }
    logstore_recovery_release(&recovery);
    return code;
}

static int run_release(struct cli *cli, const struct cli_args *args)
{
    const char *dir = layout_find(&cli->arena, args->values[RELEASE_DATA_DIR].text);
    const bool accepted = args->values[RELEASE_ACCEPT_LOSS].set;
    const struct logstore_options options = {.condemned = true, .read_only = !accepted};
    struct logstore *log = NULL;
    if (node_dir_stopped(dir, &cli->failure) != OK ||
        logstore_open_existing(node_dir_path(dir, "log").text, &options, &log, &cli->failure) !=
            OK) {
        return cli_fail_error(cli, CLI_LOCAL);
    }
    int code = release(cli, dir, log, accepted);
    logstore_close(log);
    return code;
}

const struct cli_command cli_release = {
    .group = "Nodes and clusters",
    .name = "release",
    .summary = "let a node rejoin although its log has lost writes",
    .description =
        "A node refuses to run when other nodes have seen writes that its log lacks, because an\n"
        "old copy was restored or the disk lost synced writes. This command shows what is\n"
        "missing. With --accept-loss it lets the node start again. Use that only if the cluster\n"
        "cannot continue without the node: the missing writes may include acknowledged\n"
        "ones.\n" ONE_BY_ONE,
    .examples = "  synod release --data-dir /var/lib/synod\n",
    CLI_FLAGS(release_flags),
    .run = run_release,
};

/*
 * cli_revert.c - synod revert: puts keys back as they were at an earlier revision.
 */
#include <inttypes.h>

#include "base/mem.h"
#include "tools/cli/archive/cli_archive.h"
#include "tools/cli/cli_range.h"
#include "tools/cli/revert/event_reader.h"
#include "tools/cli/revert/revert_apply.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { PREFIX, RANGE, ALL, REVISION, TIME, FROM, ARCHIVE_ID, OTHER_CLUSTER, CORRUPT, DETACH, YES };

static const struct cli_flag flags[] = {
    [PREFIX] = REVERT_FLAG_PREFIX,
    [RANGE] = CLI_FLAG_RANGE,
    [ALL] = CLI_FLAG_ALL,
    [REVISION] = {"revision", 0, FLAG_NUMBER, "N", "go back to this revision", NULL},
    [TIME] = {"time", 0, FLAG_TEXT, "WHEN", "go back to this time; needs --from ARCHIVE", NULL},
    [FROM] = {"from", 0, FLAG_TEXT, "PATH", "read the old keys from this backup or archive", NULL},
    [ARCHIVE_ID] = CLI_ARCHIVE_ID_FLAG,
    [OTHER_CLUSTER] = {"other-cluster", 0, FLAG_SWITCH, NULL,
                       "accept a backup of another cluster, or from before a restore", NULL},
    [CORRUPT] = CLI_ACCEPT_CORRUPT_FLAG,
    [DETACH] = REVERT_FLAG_DETACH,
    [YES] = REVERT_FLAG_YES,
};

/* A restore gives the same data a new cluster id, so only the user can tell that from a mistake. */
static int check_origin(struct cli *cli, const char *path, const struct revert_request *request)
{
    const uint64_t origin = past_moment(request->past).cluster;
    if (origin == cli->cluster_id) {
        return CLI_OK;
    }
    const char *doubt = "does not name its cluster";
    if (origin != 0) {
        doubt = cli_format(cli,
                           "is from another cluster (%016" PRIx64 ", and this is %016" PRIx64
                           "), or from before a restore",
                           origin, cli->cluster_id);
    }
    if (!request->write) {
        cli_note("synod revert: note: %s %s, so --yes needs --other-cluster", path, doubt);
        return CLI_OK;
    }
    return cli_fail(cli, CLI_REFUSED,
                    "nothing was changed: %s %s; to use it anyway, and delete the keys that it "
                    "lacks, add --other-cluster",
                    path, doubt);
}

/* A state from before the wanted time would delete the keys that were created in between. */
static int check_time(struct cli *cli, struct archive_target target, const struct past *past,
                      int64_t now)
{
    const struct past_moment m = past_moment(past);
    const char *doubt = cli_time_doubt(cli, target, past);
    const bool unchanged =
        m.bounds.to.revision == 0 && m.cluster == cli->cluster_id && m.revision == now;
    if (doubt == NULL || unchanged) {
        return CLI_OK;
    }
    return cli_fail(cli, CLI_LOCAL,
                    "nothing was changed: %s; the cluster is now at revision %" PRId64
                    "; give --revision instead of --time",
                    doubt, now);
}

static int run_revert(struct cli *cli, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    Api__RangeRequest range = API__RANGE_REQUEST__INIT;
    struct revert_request request = {.range = &range, .write = v[YES].set, .detach = v[DETACH].set};
    struct archive_target target = {0};
    if (!v[FROM].set && (v[TIME].set || !v[REVISION].set)) {
        return cli_fail(cli, CLI_USAGE,
                        v[TIME].set ? "--time needs --from ARCHIVE; a cluster knows only revisions"
                                    : "give --revision N, or --from a backup or an archive");
    }
    int code = cli_archive_target(cli, &v[REVISION], &v[TIME], &v[ARCHIVE_ID], &target);
    if (code == CLI_OK) {
        code = cli_confirm_range(cli, args, 0);
    }
    if (code == CLI_OK) {
        code = cli_make_range(cli, args, v[PREFIX].set, false, &range.key, &range.range_end);
    }
    /* Opening an archive takes long, and a key that changes meanwhile must be left alone too. */
    if (code == CLI_OK) {
        code =
            event_reader_begin(cli, PB_BYTES(range.key), PB_BYTES(range.range_end), &request.now);
    }
    if (code == CLI_OK && v[FROM].set) {
        code = cli_past_open(cli, v[FROM].text, target, &request.past);
    }
    if (request.past != NULL) {
        code = check_time(cli, target, request.past, request.now);
    }
    if (code == CLI_OK && request.past != NULL && !v[OTHER_CLUSTER].set) {
        code = check_origin(cli, v[FROM].text, &request);
    }
    const bool corrupt = request.past != NULL && past_moment(request.past).corrupt;
    if (code == CLI_OK && corrupt && request.write && !v[CORRUPT].set) {
        code = cli_fail(cli, CLI_USAGE,
                        "nothing was changed, because %s has the alarm CORRUPT; if its member is "
                        "one of the majority, add --accept-corrupt",
                        v[FROM].text);
    }
    if (code == CLI_OK) {
        range.revision =
            request.past != NULL ? past_moment(request.past).revision : target.revision;
        code = revert_apply(cli, &request);
    }
    past_free(request.past);
    return code;
}

const struct cli_command cli_revert = {
    .group = "Keys and values",
    .name = "revert",
    CLI_WORDS("KEY [RANGE_END]", 1, 2, WORD_TEXT),
    .summary = "roll keys back to an earlier revision",
    .description =
        "Creates, updates and deletes keys until the range is as it was. Without --yes, it only\n"
        "shows what it would do. The old keys come from the cluster's history, or --from a backup\n"
        "or an archive, whose newest revision is the default.\n"
        "\n"
        "It writes new revisions of up to 100 keys each, so watchers see the changes. A key gets\n"
        "its old lease back. If that lease has ended, the key is skipped and the exit code is 8,\n"
        "unless you give --detach. A key that changes while it runs, or that you may not write,\n"
        "is skipped with exit code 1.\n"
        "If the command is interrupted, run it again. It keeps the old values in $TMPDIR.\n",
    .examples =
        "  synod revert --prefix app/ --revision 1200\n"
        "  synod revert --prefix app/ --revision 1200 --yes\n"
        "  synod revert app/config --from backup.snap --yes\n"
        "  synod revert --prefix app/ --from /mnt/archive --time '2026-03-14 10:26' --yes\n",
    CLI_FLAGS(flags),
    .client = true,
    .run = run_revert,
};

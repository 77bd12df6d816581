/*
 * cli_revert.c - synod revert: puts keys back as they were at an earlier revision.
 */
#include <inttypes.h>

#include "base/mem.h"
#include "kv/cli/archive/cli_archive.h"
#include "kv/cli/cli_range.h"
#include "kv/cli/revert/revert_apply.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { PREFIX, RANGE, ALL, REVISION, TIME, FROM, ARCHIVE_ID, DETACH, YES };

static const struct cli_flag flags[] = {
    [PREFIX] = {"prefix", 0, FLAG_SWITCH, NULL, "all keys that start with KEY", NULL},
    [RANGE] = CLI_FLAG_RANGE,
    [ALL] = CLI_FLAG_ALL,
    [REVISION] = {"revision", 0, FLAG_NUMBER, "N", "go back to this revision", NULL},
    [TIME] = {"time", 0, FLAG_TEXT, "WHEN", "go back to this time; needs --from ARCHIVE", NULL},
    [FROM] = {"from", 0, FLAG_TEXT, "PATH", "read the old keys from this backup or archive", NULL},
    [ARCHIVE_ID] = CLI_ARCHIVE_ID_FLAG,
    [DETACH] = {"detach", 0, FLAG_SWITCH, NULL,
                "restore keys whose lease has ended, without a lease", NULL},
    [YES] = {"yes", 0, FLAG_SWITCH, NULL, "write the changes instead of only showing them", NULL},
};

/* This read also shows early whether the user may read the range. */
static int read_header(struct cli *cli, Api__RangeRequest range, Api__ResponseHeader *ret_header)
{
    struct ProtobufCMessage *answer = NULL;
    range.count_only = true;
    const struct cli_question question = {.path = CLIENT_RANGE,
                                          .before_write = true,
                                          .request = &range.base,
                                          .answer = &api__range_response__descriptor};
    const int code = cli_ask(cli, &question, &answer);
    if (code == CLI_OK && ((Api__RangeResponse *) answer)->header != NULL) {
        *ret_header = *((Api__RangeResponse *) answer)->header;
    }
    return code;
}

/* This is no reason to refuse, because a restore gives the same data a new cluster id. */
static void warn_of_origin(const char *path, struct past_moment from,
                           const Api__ResponseHeader *header)
{
    if (from.cluster == 0) {
        cli_note("synod revert: warning: %s does not name its cluster, so it may be from "
                 "another one; keys that it lacks are deleted",
                 path);
    } else if (from.cluster != header->cluster_id) {
        cli_note("synod revert: warning: %s is from another cluster (%016" PRIx64
                 ", and this is %016" PRIx64
                 "), or from before a restore; keys that it lacks are deleted",
                 path, from.cluster, header->cluster_id);
    }
}

/* A state from before the wanted time would delete the keys that were created in between. */
static int check_time(struct cli *cli, struct archive_target target, const struct past *past,
                      const Api__ResponseHeader *header)
{
    const struct past_moment m = past_moment(past);
    const char *doubt = cli_time_doubt(cli, target, past);
    const bool unchanged = m.bounds.to.revision == 0 && m.cluster == header->cluster_id &&
                           m.revision == header->revision;
    if (doubt == NULL || unchanged) {
        return CLI_OK;
    }
    return cli_fail(cli, CLI_LOCAL,
                    "nothing was changed: %s; the cluster is now at revision %" PRId64
                    "; give --revision instead of --time",
                    doubt, header->revision);
}

static int run_revert(struct cli *cli, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    Api__RangeRequest range = API__RANGE_REQUEST__INIT;
    struct revert_request request = {.range = &range};
    struct archive_target target = {0};
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    struct record_file *plan = NULL;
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
    code = code != CLI_OK ? code : read_header(cli, range, &header);
    request.now = header.revision;
    cli->cluster_id = header.cluster_id;
    if (code == CLI_OK && v[FROM].set) {
        code = cli_past_open(cli, v[FROM].text, target, &request.past);
    }
    if (request.past != NULL) {
        warn_of_origin(v[FROM].text, past_moment(request.past), &header);
        code = check_time(cli, target, request.past, &header);
    }
    if (code == CLI_OK && record_file_new(cli_temporary_dir(cli), &plan, &cli->failure) != OK) {
        code = cli_fail_error(cli, CLI_LOCAL);
    }
    range.revision = request.past != NULL ? past_moment(request.past).revision : target.revision;
    code = code != CLI_OK ? code : revert_plan_make(cli, &request, plan);
    past_free(request.past);
    if (code == CLI_OK) {
        struct deletions deletions;
        deletions_init(&deletions, cli, PB_BYTES(range.key), PB_BYTES(range.range_end),
                       request.now);
        code = revert_apply(cli, plan, &deletions,
                            (struct revert_options) {.revision = range.revision,
                                                     .write = v[YES].set,
                                                     .detach = v[DETACH].set,
                                                     .one_key = range.range_end.len == 0});
        deletions_release(&deletions);
    }
    record_file_free(plan);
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
        "It writes new revisions of up to 100 keys each, so watchers see the changes. A key that\n"
        "changes while it runs is skipped, and the exit code is then 1. A key gets its old lease\n"
        "back. If that lease has ended, the key is skipped, unless you give --detach.\n"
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

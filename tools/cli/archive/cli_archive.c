/*
 * cli_archive.c - archive list and check, and the choice of a moment (docs/guide/backup.md).
 */
#include "tools/cli/archive/cli_archive.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/text/json.h"
#include "base/text/parse_time.h"
#include "base/text/shell.h"
#include "base/text/unicode.h"
#include "tools/offline/archive/proof.h"
#include "tools/offline/archive/rotated.h"
#include "tools/offline/etcd/etcd_file.h"

static struct archive_target target_of(const struct cli_value *id)
{
    return (struct archive_target) {.has_id = id->set, .id = id->set ? (uint64_t) id->number : 0};
}

/* Returns a local time that the user has typed, with the zone that it has at the moment `us`. */
static const char *with_zone(struct cli *cli, const char *typed, uint64_t us)
{
    const int minutes = cli->env->utc_offset_at((int64_t) (us / 1000000)) / 60;
    const struct bytes text = unicode_trim(bytes_str(typed));
    return cli_format(cli, "%.*s%c%02d:%02d", (int) text.size, (const char *) text.data,
                      minutes < 0 ? '-' : '+', abs(minutes) / 60, abs(minutes) % 60);
}

int cli_archive_target(struct cli *cli, const struct cli_value *revision,
                       const struct cli_value *when, const struct cli_value *id,
                       struct archive_target *ret_target)
{
    struct archive_target target = target_of(id);
    target.revision = revision->set ? revision->number : 0;
    if (revision->set && when->set) {
        return cli_fail(cli, CLI_USAGE, "give --revision or --time, not both");
    }
    if (revision->set && revision->number == 0) {
        return cli_fail(cli, CLI_USAGE, "--revision: the first revision is 1");
    }
    struct parsed_time time = {0};
    if (when->set && parse_time(bytes_str(when->text), cli->env->utc_offset_at, &time) != OK) {
        const char *midnight = cli_format(cli, "%s 00:00", when->text);
        if (parse_time(bytes_str(midnight), cli->env->utc_offset_at, &time) == OK) {
            return cli_fail(cli, CLI_USAGE, "--time: '%s' lacks the time of day, as in '%s'",
                            when->text, midnight);
        }
        return cli_fail(cli, CLI_USAGE,
                        "--time: '%s' is not a valid time after 1970; write 2026-03-14T09:26:53Z, "
                        "2026-03-14T10:26+01:00, '2026-03-14 10:26' for local time, or @1773480413",
                        when->text);
    }
    if (time.again_us != 0) {
        return cli_fail(cli, CLI_USAGE,
                        "--time: '%s' happens twice, because the clocks go back; write '%s' for "
                        "the first time, or '%s' for the second",
                        when->text, with_zone(cli, when->text, time.us),
                        with_zone(cli, when->text, time.again_us));
    }
    target.time_us = time.us;
    *ret_target = target;
    return CLI_OK;
}

/* /tmp comes last, because it is often in memory. */
const char *cli_temporary_dir(const struct cli *cli)
{
    const char *dir = cli_getenv(cli, "TMPDIR");
    if (dir != NULL) {
        return dir;
    }
    return access("/var/tmp", W_OK) == 0 ? "/var/tmp" : "/tmp";
}

static void show_replay(void *ctx, const struct progress *p)
{
    const struct cli *cli = ctx;
    cli_note("synod %s: %s: %" PRIu64 " %%", cli->command->name, p->activity,
             100 * p->done / u64_max(p->total, p->done));
}

static void note_earlier(const struct cli *cli, const char *dir)
{
    const struct rotated earlier = rotated_find(dir);
    for (uint32_t i = 0; i < earlier.count; i++) {
        cli_note("synod %s: warning: the data of an earlier cluster is in another archive, %s, "
                 "beside the archiver's directory",
                 cli->command->name, shell_word(earlier.names[i]).text);
    }
}

int cli_past_open(struct cli *cli, const char *path, struct archive_target target,
                  struct past **ret_past)
{
    const struct past_options options = {path, cli_temporary_dir(cli), target, {show_replay, cli}};
    const char *command = cli->command->name;
    note_earlier(cli, path);
    if (past_open(&options, ret_past, &cli->failure) != OK) {
        return cli_fail_error(cli, CLI_LOCAL);
    }
    const struct past_moment m = past_moment(*ret_past);
    if (m.time_us != 0 && target.revision == 0) {
        cli_note("synod %s: %s has revision %" PRId64 " as of %s", command, path, m.revision,
                 archive_time(m.time_us).text);
    }
    if (m.archives_count > 1 && !target.has_id) {
        cli_note("synod %s: warning: %s holds %" PRIu32 " archives, and this is %" PRIu64
                 ", of cluster %016" PRIx64 "; --archive-id selects another one",
                 command, path, m.archives_count, m.archive_id, m.cluster);
    }
    if (m.corrupt) {
        cli_note("synod %s: warning: " ETCD_FILE_CORRUPT, command);
    }
    if (m.may_lag) {
        cli_note("synod %s: warning: %s " ETCD_FILE_MAY_LAG, command, path);
    }
    return CLI_OK;
}

const char *cli_time_doubt(struct cli *cli, struct archive_target target, const struct past *past)
{
    const struct past_moment m = past_moment(past);
    const struct archive_period *p = &m.bounds;
    if (m.ambiguous) {
        return "the archiver's clock stepped back, and passed that time more than once";
    }
    if (target.time_us == 0 || (p->to.revision != 0 && p->from.revision == p->to.revision)) {
        return NULL;
    }
    if (p->to.revision == 0) {
        return cli_format(
            cli,
            "the archive has nothing from revision %" PRId64
            " until %s; the archiver was not following the cluster, or this copy lacks newer files",
            m.revision, archive_time(target.time_us).text);
    }
    return cli_format(cli,
                      "the archiver was not following the cluster at that time, or its clock "
                      "jumped, so the state was somewhere between revision %" PRId64
                      " (%s) and revision %" PRId64 " (%s)",
                      p->from.revision, archive_time(p->from.time_us).text, p->to.revision,
                      archive_time(p->to.time_us).text);
}

/* ---- list ---- */

static const char *const end_names[] = {
    [RANGE_END_NEWEST] = "newest",
    [RANGE_END_GAP] = "gap",
    [RANGE_END_MISSING] = "missing",
    [RANGE_END_DAMAGE] = "damage",
};

static void period_json(struct json *j, struct archive_period p)
{
    json_i64(j, "first_revision", p.from.revision);
    json_i64(j, "last_revision", p.to.revision);
    json_text(j, "first_time", bytes_str(archive_time(p.from.time_us).text));
    json_text(j, "last_time", bytes_str(archive_time(p.to.time_us).text));
}

static void print_period(struct cli *cli, const char *label, struct archive_period p)
{
    cli_print(cli, "%-10srevisions %" PRId64 " to %" PRId64 ", from %s to %s\n", label,
              p.from.revision, p.to.revision, archive_time(p.from.time_us).text,
              archive_time(p.to.time_us).text);
}

static void print_proof(struct cli *cli, const struct archive_block *matched)
{
    if (matched->revision == 0) {
        cli_print(cli, "verified  the base loads; no state hash follows it yet\n");
    } else {
        cli_print(cli,
                  "verified  the replay has the cluster's state hash %016" PRIx64
                  " at revision %" PRId64 "\n",
                  matched->state_hash, matched->revision);
    }
}

/* `matched` is NULL unless a replay has succeeded. */
static void print_json(struct cli *cli, const struct survey *s, const struct archive_block *matched)
{
    struct json j = {.out = &cli->out};
    json_begin_object(&j, NULL);
    json_text(&j, "cluster", bytes_str(cli_format(cli, "%016" PRIx64, s->history.cluster)));
    json_u64(&j, "bases", s->files.bases_count);
    json_u64(&j, "segments", s->files.segments_count);
    json_u64(&j, "size", s->size);
    json_begin_array(&j, "ranges");
    for (const struct archive_range *r = s->ranges; r != s->ranges + s->ranges_count; r++) {
        json_begin_object(&j, NULL);
        period_json(&j, (struct archive_period) {r->from, r->to});
        json_text(&j, "end", bytes_str(end_names[r->end]));
        json_end_object(&j);
    }
    json_end_array(&j);
    json_begin_array(&j, "untimed");
    for (uint32_t i = 0; i < s->times.periods_count; i++) {
        json_begin_object(&j, NULL);
        period_json(&j, s->times.periods[i]);
        json_end_object(&j);
    }
    json_end_array(&j);
    json_u64(&j, "id", s->archive.id);
    json_begin_array(&j, "ids");
    for (uint32_t i = 0; i < s->files.archives_count; i++) {
        json_u64(&j, NULL, s->files.archives[i].id);
    }
    json_end_array(&j);
    const struct rotated earlier = rotated_find(s->archive.dir);
    json_begin_array(&j, "earlier");
    for (uint32_t i = 0; i < earlier.count; i++) {
        json_text(&j, NULL, bytes_str(earlier.names[i]));
    }
    json_end_array(&j);
    json_bool(&j, "verified", matched != NULL);
    json_begin_array(&j, "problems");
    for (uint32_t i = 0; i < u64_min(s->problems_count, SURVEY_PROBLEMS_MAX); i++) {
        json_text(&j, NULL, bytes_str(s->problems[i]));
    }
    json_end_array(&j);
    json_end_object(&j);
    cli_print(cli, "\n");
}

static void print_text(struct cli *cli, const struct survey *s, const struct archive_block *matched)
{
    cli_print(cli, "cluster   %016" PRIx64 "\nbases     %" PRIu32 "\nsegments  %" PRIu32 "\n",
              s->history.cluster, s->files.bases_count, s->files.segments_count);
    cli_print(cli, "size      %s\nid        %" PRIu64 "\n", cli_size(cli, (int64_t) s->size),
              s->archive.id);
    for (uint32_t i = 0; i < s->ranges_count; i++) {
        const struct archive_range *r = &s->ranges[i];
        print_period(cli, "range", (struct archive_period) {r->from, r->to});
        if (r->end != RANGE_END_NEWEST) {
            cli_print(cli, "gap       %s\n", range_end_text(r->end));
        }
    }
    for (uint32_t i = 0; i < u64_min(s->problems_count, SURVEY_PROBLEMS_MAX); i++) {
        cli_print(cli, "problem   %s\n", s->problems[i]);
    }
    for (uint32_t i = 0; i < s->times.periods_count; i++) {
        print_period(cli, "untimed", s->times.periods[i]);
    }
    if (matched != NULL) {
        print_proof(cli, matched);
    }
    for (uint32_t i = 0; i < s->files.archives_count; i++) {
        const struct archive_entry *other = &s->files.archives[i];
        if (other->id != s->archive.id) {
            cli_print(cli,
                      "other     an archive of %s was not read; see --archive-id %" PRIu64 "\n",
                      archive_time(other->base.time_us).text, other->id);
        }
    }
    const struct rotated earlier = rotated_find(s->archive.dir);
    for (uint32_t i = 0; i < earlier.count; i++) {
        cli_print(cli, "earlier   %s, beside the archiver's directory\n",
                  shell_word(earlier.names[i]).text);
    }
}

enum { LIST_VERIFY, LIST_ID, LIST_WRITE_OUT };

static const char *const formats[] = {"simple", "json", NULL};

static const struct cli_flag list_flags[] = {
    [LIST_VERIFY] = {"verify", 0, FLAG_SWITCH, NULL,
                     "also replay every range, and compare the state hashes", NULL},
    [LIST_ID] = CLI_ARCHIVE_ID_FLAG,
    [LIST_WRITE_OUT] = {"write-out", 'w', FLAG_CHOICE, "FORMAT", "simple (default) or json",
                        formats},
};

static int run_list(struct cli *cli, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    const char *dir = args->words[0];
    const struct past_options options = {dir, cli_temporary_dir(cli), {0}, {show_replay, cli}};
    struct archive_block matched = {0};
    struct survey s;
    int err = survey_run(&s, dir, target_of(&v[LIST_ID]), true, &cli->failure);
    if (err == OK) {
        err = v[LIST_VERIFY].set ? proof_of_all(&options, &s, &matched, &cli->failure) : OK;
        const bool proven = v[LIST_VERIFY].set && err == OK;
        (v[LIST_WRITE_OUT].number == 1 ? print_json : print_text)(cli, &s,
                                                                  proven ? &matched : NULL);
        cli_flush(cli);
    } else {
        note_earlier(cli, dir);
    }
    int code = err == OK ? CLI_OK : cli_fail_error(cli, CLI_LOCAL);
    if (code == CLI_OK && s.problems_count > 0) {
        code = cli_fail(cli, CLI_LOCAL,
                        "damaged or missing files: %" PRIu32 "; restore them from another copy",
                        s.problems_count);
    } else if (code == CLI_OK && s.ranges_count == 0) {
        code = cli_fail(cli, CLI_LOCAL, "%s has no base yet, so nothing can be restored", dir);
    }
    survey_release(&s);
    return code;
}

const struct cli_command cli_archive_list = {
    .group = "Backups",
    .name = "archive list",
    CLI_WORDS("DIR", 1, 1, WORD_DIR),
    .summary = "verify an archive, and show what it can restore",
    .description =
        "Verifies the checksums of every file, and needs no cluster. An archiver may be running.\n"
        "The archive has every revision within a listed range. Within an 'untimed' period, it\n"
        "cannot tell when they were written. --verify proves a restore, and needs as much memory\n"
        "and room in $TMPDIR as one.\n\n"
        "The command exits with 5 if a file is damaged or missing, if there is no range, or if\n"
        "the proof fails. It cannot tell whether a copy lacks the newest files.\n",
    .examples = "  synod archive list /var/lib/synod-archive --verify\n"
                "  synod archive list /var/lib/synod-archive -w json\n",
    CLI_FLAGS(list_flags),
    .run = run_list,
};

/* ---- check ---- */

enum { CHECK_ID, CHECK_THROUGH, CHECK_NO_REPLAY };

static const struct cli_flag check_flags[] = {
    [CHECK_ID] = CLI_ARCHIVE_ID_FLAG,
    [CHECK_THROUGH] = {"through", 0, FLAG_NUMBER, "INDEX",
                       "check up to this log index, and fail if the archive ends earlier", NULL},
    [CHECK_NO_REPLAY] = {"no-replay", 0, FLAG_SWITCH, NULL,
                         "verify only the checksums, which needs no room in $TMPDIR", NULL},
};

static int run_check(struct cli *cli, const struct cli_args *args)
{
    const struct cli_value *v = args->values;
    const bool replays = !v[CHECK_NO_REPLAY].set;
    const struct past_options options = {.path = args->words[0],
                                         .temporary_dir = replays ? cli_temporary_dir(cli) : NULL};
    struct archive_block matched = {0};
    struct survey s;
    int err = survey_run(&s, options.path, target_of(&v[CHECK_ID]), false, &cli->failure);
    bool needs_base = err == ERR_NOT_FOUND;
    if (err == OK) {
        err = proof_of_newest(&options, &s, (uint64_t) v[CHECK_THROUGH].number, &matched,
                              &cli->failure);
        needs_base = err != ERR_NO_SPACE && err != ERR_VERSION;
    }
    survey_release(&s);
    if (err == ERR_MISMATCH && needs_base) {
        error_drop_advice(&cli->failure);
        error_advise(&cli->failure,
                     "the cluster's history is no longer the archived one: its disks were "
                     "rolled back, or a node's state differs");
    }
    if (err != OK) {
        return cli_fail_error(cli, needs_base ? CLI_LOCAL : CLI_REFUSED);
    }
    if (replays) {
        print_proof(cli, &matched);
    } else {
        cli_print(cli, "verified  the checksums of the newest base and the log after it\n");
    }
    return CLI_OK;
}

const struct cli_command cli_archive_check = {
    .group = "Backups",
    .name = "archive check",
    CLI_WORDS("DIR", 1, 1, WORD_DIR),
    .summary = "prove that an archive restores its newest state",
    .description =
        "Replays the log after the newest base, and compares the state hashes. The archiver runs\n"
        "this by itself. It exits with 5 if the archive needs a new base, and with 1 if a new\n"
        "base would not help. 'synod archive list --verify' also covers the older files.\n",
    .examples = "  synod archive check /var/lib/synod-archive\n",
    CLI_FLAGS(check_flags),
    .run = run_check,
};

/*
 * cli_repair.c - `synod repair plan` and `apply` (docs/guide/repair.md).
 *
 * A plan is no file: its id is a hash of the survivors' logs, and `apply` works it out again.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "base/mem.h"
#include "base/text/shell.h"
#include "consensus/consensus.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/commands.h"
#include "kv/datadir/layout.h"
#include "tools/offline/node_repair.h"
#include "tools/offline/revision_leap.h"
#include "kv/server/server.h"

enum { REPAIR_DATA_DIR, REPAIR_PLAN, REPAIR_YES };

static const struct cli_flag repair_flags[] = {
    [REPAIR_DATA_DIR] = {"data-dir", 0, FLAG_TEXT | FLAG_REQUIRED, "DIR",
                         "data directory of the survivor that will continue", NULL},
    [REPAIR_PLAN] = {"plan", 0, FLAG_TEXT | FLAG_REQUIRED, "ID",
                     "the plan id that 'synod repair plan' printed", NULL},
    [REPAIR_YES] = {"yes", 0, FLAG_SWITCH, NULL, "accept the loss without a prompt", NULL},
};

static void tell_members(struct cli *cli, const struct node_repair *n)
{
    const struct configuration *last = &n->repair.last;
    struct membership voters;
    configuration_voters(last, &voters);
    cli_print(cli, "cluster %s, configuration %u (%s): %u of %u voters survive, %u are needed\n",
              n->survivors[0].identity.name, last->number, engine_name(engine_by_id(last->engine)),
              n->repair.voters_left, voters.count, voters.count / 2 + 1);
    uint64_t lost = membership_set(&last->members);
    for (uint32_t i = 0; i < n->count; i++) {
        const struct survivor *s = &n->survivors[i];
        int rank = membership_rank(&last->members, survivor_id(s));
        lost &= rank < 0 ? lost : ~(UINT64_C(1) << rank);
        cli_print(cli, "member %u %s: entries up to %" PRIu64 ", chosen up to %" PRIu64 "%s\n",
                  survivor_id(s), i == 0 ? "goes on alone" : "gives its log", s->log.last,
                  survivor_chosen(s), s->damaged ? "; its log is damaged" : "");
        if (n->lost_states[i] > 0) {
            cli_print(cli, "  its state had reached index %" PRIu64 ", but is damaged too\n",
                      n->lost_states[i]);
        } else if (s->unverified && !s->damaged) {
            cli_print(cli,
                      "  no file 'written' vouches for its log, which may have lost its end\n");
        }
    }
    if (n->repair.voters_left > voters.count / 2) {
        cli_print(cli,
                  "The survivors may still be a quorum. Try to start them before you repair.\n");
    }
    for (uint64_t rest = lost; rest != 0; rest &= rest - 1) {
        cli_print(cli, "member %u is given up\n", last->members.ids[__builtin_ctzll(rest)]);
    }
    if (lost != 0) {
        cli_print(
            cli,
            "Such a member may hold later writes. If its directory still exists, add it to\n"
            "this command, even if the node does not start because its log is damaged. Leave\n"
            "it out only if this command has refused it.\n");
    }
}

static void tell(struct cli *cli, const struct node_repair *n)
{
    const struct repair *r = &n->repair;
    tell_members(cli, n);
    cli_print(cli, "An archive may hold more than the survivors. If you keep one, first compare\n"
                   "its last revision ('synod archive list') with theirs ('synod inspect').\n");
    cli_print(cli, "kept:        all entries up to index %" PRIu64 "\n", r->chosen);
    if (r->held > r->chosen) {
        cli_print(cli,
                  "in doubt:    %" PRIu64 " to %" PRIu64 "; what survivors hold there takes "
                  "effect, but the lost members may have given those revisions to other writes\n",
                  r->chosen + 1, r->held);
    }
    if (r->holes > 0) {
        cli_print(cli, "             of these, no survivor holds %" PRIu64 "\n", r->holes);
    }
    if (r->rivals > 0) {
        cli_print(cli,
                  "rivals:      %" PRIu64
                  " other entries for those indexes take effect afterwards, and may overwrite "
                  "later writes\n",
                  r->rivals);
    }
    cli_print(cli,
              "may be lost: every index from %" PRIu64 " on, with writes that were acknowledged\n"
              "revisions:   leap ahead by the clock, at least by a %s; the history is compacted\n",
              r->held + 1, r->clock_awaited != 0 ? "million" : "billion");
}

static int fail(struct cli *cli, int err)
{
    bool local = err == ERR_NOT_FOUND || (err_is_fatal(err) && err != ERR_EMPTY);
    return cli_fail_error(cli, local ? CLI_LOCAL : CLI_REFUSED);
}

static int plan(struct cli *cli, const struct cli_args *args, struct node_repair *n)
{
    int err = node_repair_read(n, &cli->failure);
    err = err != OK ? err : node_repair_plan(n, &cli->failure);
    if (err != OK) {
        return fail(cli, err);
    }
    tell(cli, n);
    cli_print(cli,
              "Nothing was changed. If no other member can be brought back, run:\n"
              "synod repair apply --plan %016" PRIx64 " --data-dir %s",
              n->repair.id, shell_word(args->values[REPAIR_DATA_DIR].text).text);
    for (uint32_t i = 0; i < args->words_count; i++) {
        cli_print(cli, " %s", shell_word(args->words[i]).text);
    }
    cli_print(cli, "\n");
    return CLI_OK;
}

static int confirm(struct cli *cli)
{
    char answer[8];
    cli_flush(cli);
    if (!isatty(STDIN_FILENO)) {
        return cli_fail(cli, CLI_REFUSED,
                        "nothing was changed, because there is no terminal to prompt on; --yes "
                        "accepts the loss");
    }
    (void) fputs("Type yes to accept the loss: ", stderr);
    bool yes = fgets(answer, sizeof answer, stdin) != NULL && strcmp(answer, "yes\n") == 0;
    return yes ? CLI_OK : cli_fail(cli, CLI_REFUSED, "nothing was changed");
}

/* A later restore begins at the clock, which must be above the repair's revisions by then. The wait
 * comes before the change, so that an interrupted command cannot skip it. */
static void await_clock(const struct node_repair *n)
{
    const uint64_t clock = revision_clock(u64_max(server_wall_us(), n->clock_us));
    if (clock > n->repair.clock_awaited || n->repair.clock_awaited == 0) {
        return;
    }
    const uint64_t ms = (n->repair.clock_awaited - clock) * REVISION_TICK_US / 1000 + 1;
    cli_note("waiting %.1f s, until the clock has passed the new revision", (double) ms / 1000);
    uv_sleep((unsigned) ms);
}

static int apply_locked(struct cli *cli, const struct cli_args *args, struct node_repair *n)
{
    uint64_t id = strtoull(args->values[REPAIR_PLAN].text, NULL, 16);
    n->plan = id;
    int err = node_repair_read(n, &cli->failure);
    if (n->key != NULL && node_repair_done(n, id)) {
        cli_print(cli, "this plan is applied already: start the node as usual\n");
        return CLI_OK;
    }
    err = err != OK ? err : node_repair_plan(n, &cli->failure);
    if (err != OK) {
        return fail(cli, err);
    }
    if (n->repair.id != id) {
        return cli_fail(cli, CLI_REFUSED,
                        "the plan was made for other directories, or one has changed since; "
                        "nothing was changed; run 'synod repair plan' again");
    }
    tell(cli, n);
    int code = args->values[REPAIR_YES].set ? CLI_OK : confirm(cli);
    if (code != CLI_OK) {
        return code;
    }
    await_clock(n);
    if (node_repair_apply(n, &cli->failure) != OK) {
        error_advise(&cli->failure, "fix that, and run this command again");
        return cli_fail_error(cli, CLI_LOCAL);
    }
    cli_print(cli,
              "member %u is the only one of the forced configuration %u; its old log is in %s\n"
              "Start it as usual. Then 'synod member add' adds others, including the survivors.\n",
              survivor_id(n->survivors), n->repair.last.number + 1, node_repair_kept(n).text);
    return CLI_OK;
}

static int apply(struct cli *cli, const struct cli_args *args, struct node_repair *n)
{
    const char *id = args->values[REPAIR_PLAN].text;
    struct stat dir;
    int lock = -1;
    if (strlen(id) != 16 || strspn(id, "0123456789abcdef") < 16) {
        return cli_fail(cli, CLI_USAGE,
                        "--plan ID is required, with all 16 digits that 'synod repair plan' "
                        "prints");
    }
    if (stat(n->dirs[0], &dir) == 0 && dir.st_uid != geteuid() && geteuid() == 0) {
        return cli_fail(cli, CLI_LOCAL,
                        "the node could not use files that root creates in %s; run this command as "
                        "the owner: sudo -u '#%u' synod repair apply ...",
                        n->dirs[0], (unsigned) dir.st_uid);
    }
    int err = node_dir_lock(n->dirs[0], &lock, &cli->failure);
    if (err != OK) {
        return fail(cli, err);
    }
    int code = apply_locked(cli, args, n);
    (void) close(lock); /* nothing was written */
    return code;
}

static int run_repair(struct cli *cli, const struct cli_args *args)
{
    if (args->words_count >= NODES_MAX) {
        return cli_fail(cli, CLI_USAGE, "give at most %d copies", NODES_MAX - 1);
    }
    const char *dir = layout_find(&cli->arena, args->values[REPAIR_DATA_DIR].text);
    int err = node_dir_stopped(dir, &cli->failure);
    if (err == ERR_LOCKED) {
        return cli_fail(cli, CLI_REFUSED,
                        "the node that uses %s is still running; stop it only if 'synod status' "
                        "shows that no quorum is left",
                        dir);
    }
    if (err != OK) {
        return fail(cli, err);
    }
    struct node_repair *n = xcalloc(1, sizeof *n);
    n->random = cli->env->seed;
    n->clock_us = server_wall_us();
    n->dirs[n->count++] = dir;
    for (uint32_t i = 0; i < args->words_count; i++) {
        n->dirs[n->count++] = layout_find(&cli->arena, args->words[i]);
    }
    int code = cli->command == &cli_repair_plan ? plan(cli, args, n) : apply(cli, args, n);
    node_repair_release(n);
    free(n);
    return code;
}

const struct cli_command cli_repair_plan = {
    .group = "Data directories",
    .name = "repair plan",
    CLI_WORDS("[COPY...]", 0, WORDS_ANY, WORD_DIR),
    .summary = "plan the recovery from a permanently lost quorum, and show what may be lost",
    .description =
        "Stop all remaining nodes. Choose one to continue, and copy the data directories of the\n"
        "others to its machine. This command merges their logs, shows which indexes may be\n"
        "lost, and prints the command that applies the plan. It changes nothing. It refuses if\n"
        "the survivors form a quorum or a member is still running.\n\n"
        "If a lost member can be brought back, do that instead: it loses nothing. A node with a\n"
        "damaged log also counts as a survivor: it contributes its state and the rest of its\n"
        "log.\n",
    .examples = "  synod repair plan --data-dir /var/lib/synod\n"
                "  synod repair plan --data-dir /var/lib/synod /tmp/n2\n",
    .flags = repair_flags,
    .flags_count = REPAIR_PLAN,
    .run = run_repair,
};

const struct cli_command cli_repair_apply = {
    .group = "Data directories",
    .name = "repair apply",
    CLI_WORDS("[COPY...]", 0, WORDS_ANY, WORD_DIR),
    .summary = "apply a repair plan, making one survivor the whole cluster",
    .description =
        "Shows the plan again and asks for confirmation, because acknowledged writes may be lost.\n"
        "It then copies the log in --data-dir and changes it in one atomic write, or replaces it\n"
        "if it is damaged. After a crash, run the same command again. It refuses if a log has\n"
        "changed since 'synod repair plan'.\n",
    .examples = "  synod repair apply --plan 5f0e1c9a7b3d2e48 --data-dir /var/lib/synod /tmp/n2\n",
    CLI_FLAGS(repair_flags),
    .run = run_repair,
};

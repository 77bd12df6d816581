/*
 * cmd_show.c - synod-sim show: draws a run.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lab/cmd/cmd.h"
#include "lab/cmd/trial.h"
#include "lab/page/diagram.h"

enum { RECORDED_MAX = 4 * 1000 * 1000 };

static const struct cmd_flag flags[] = {
    {"html", 0, FLAG_TEXT, "FILE", .help = "write the diagram as a single HTML file"},
    {"json", 0, FLAG_TEXT, "FILE", .help = "write the diagram's data as JSON"},
    {"text", .help = "print one line per event (the default without a file)"},
    {"from", 0, FLAG_DURATION, "T", .help = "start at this virtual time, such as 1.5s or 300ms",
     .most = CMD_TIME_MAX_US},
    {"to", 0, FLAG_DURATION, "T", .help = "stop at this virtual time", .most = CMD_TIME_MAX_US},
    CMD_NUMBER("max", 0, 1, DIAGRAM_EVENTS_MAX,
               "maximum number of events (" HELP_NUMBER(DIAGRAM_EVENTS_DEFAULT) "; up to "
               HELP_NUMBER(DIAGRAM_EVENTS_MAX) ")"),
    {"all", .help = "include heartbeats, gossip and events implied by others"},
    CMD_CLASSIC,
    {0},
};

struct work {
    const struct scenario *scenario;
    struct diagram_log *log;
};

static void execute(void *ctx, struct run_result *ret)
{
    const struct work *w = ctx;
    struct run_hooks hooks = diagram_hooks(w->log);
    sim_execute(w->scenario, &hooks, ret);
}

/* Copies the path of a flag, if it is given. */
static int path_of(const struct cmd_args *args, const char *flag, char path[PATH_MAX],
                   struct buf *error)
{
    const char *given = cmd_text(args, flag);
    (void) snprintf(path, PATH_MAX, "%s",
                    given == NULL ? "" : given); /* a longer one fails here: */
    return cmd_try_file(given, error);
}

static int write_files(const struct cmd_args *args, const struct diagram *d, struct buf *error)
{
    const struct diagram_options *o = d->options;
    struct cmd_files files;
    struct cmd_result r;
    char seed[24];
    if (path_of(args, "html", files.html, error) != OK ||
        path_of(args, "json", files.json, error) != OK) {
        return ERR_INVALID;
    }
    (void) snprintf(seed, sizeof seed, "%" PRIu64, o->scenario->seed);
    cmd_result_begin(&r, args, o->name, seed, "--html run.html");
    json_text(&r.json, "mode", bytes_str(cmd_modes[o->scenario->mode]));
    if (o->result->red) {
        json_begin_object(&r.json, "red");
        json_text(&r.json, "property", bytes_str(o->result->property));
        json_text(&r.json, "text", bytes_str(o->result->text));
        json_u64(&r.json, "at", o->result->at_us);
        json_end_object(&r.json);
    }
    diagram_script_json(o->scenario, &r.json);
    diagram_json(d, &r.json);
    int err = cmd_result_end(&r, &files, error);
    if (err == OK) {
        (void) fprintf(stderr, "%s: %zu of %zu events, %.3f s to %.3f s (%s)\n",
                       files.html[0] != '\0' ? files.html : files.json, d->view.count, d->total,
                       (double) d->view.from_us / 1e6, (double) d->view.to_us / 1e6, d->why);
    }
    return err;
}

static int draw(const struct cmd_args *args, const struct diagram_log *log,
                const struct diagram_options *o, struct buf *error)
{
    bool files = cmd_given(args, "html") || cmd_given(args, "json");
    if (o->result->virtual_us > 0 && o->from_us > o->result->virtual_us) {
        return cmd_wrong(error, "--from %s: the run ends at %.3f s", cmd_text(args, "from"),
                         (double) o->result->virtual_us / 1e6);
    }
    struct diagram *d = diagram_new(log, o);
    if (d->view.count == 0) {
        (void) fprintf(stderr, "synod-sim show: nothing happens in this window\n");
    }
    if (cmd_given(args, "text") || !files) {
        ERR_IGNORE(diagram_text(d, stdout)); /* a pipe that was closed is no error of ours */
    }
    int err = files ? write_files(args, d, error) : OK;
    diagram_free(d);
    return err;
}

static int run(const struct cmd_args *args, struct buf *error)
{
    char name[CMD_NAME_MAX];
    struct cmd_target target;
    struct scenario scenario;
    struct run_result result;
    struct diagram_options o = {
        .name = name,
        .scenario = &scenario,
        .result = &result,
        .from_us = cmd_number(args, "from", 0),
        .to_us = cmd_number(args, "to", 0),
        .max = (uint32_t) cmd_number(args, "max", DIAGRAM_EVENTS_DEFAULT),
        .all = cmd_given(args, "all"),
    };
    int err = cmd_check_window(args, error);
    if (err == OK) {
        err = cmd_target_parse(args, &target, error);
    }
    if (err == OK) {
        target.classic = cmd_given(args, "classic");
        err = cmd_target_scenario(&target, &scenario, error);
    }
    if (err != OK) {
        return err;
    }
    cmd_target_name(&target, name);
    o.opening = target.path == NULL; /* a script is about its faults; a seed has hundreds */
    struct work work = {&scenario, diagram_log_new(RECORDED_MAX)};
    struct trial trial = {.execute = execute, .ctx = &work, .scenario = &scenario, .echo = true};
    err = work.log == NULL
              ? cmd_wrong(error, "no memory for the events of a run: %s", strerror(errno))
              : trial_run(&trial, &result, error);
    if (err == OK) {
        result.at_us = run_shown_us(&result);
        err = draw(args, work.log, &o, error);
    }
    diagram_log_free(work.log);
    scenario_release(&scenario);
    return err;
}

const struct cmd cmd_show = {
    .name = "show",
    .about = "draw a run: who sent what when, as text or HTML",
    .usage = "SEED | --scenario FILE",
    .description =
        "Runs a scenario and draws a space-time diagram with a lane for each node,\n"
        "showing messages, faults, leaders, commits and writes. Without --from and --to,\n"
        "it shows the events before the violation; for a green seed, the first election\n"
        "and writes; and for a green script, a leader change after a fault.\n",
    .notes = "  Start with one election and one put:\n"
             "  synod-sim show --scenario docs/learn/one-put.fault -e raft --to 0.6s\n"
             "  synod-sim show raft:42\n"
             "  synod-sim show --scenario red.txt --html red.html\n"
             "  synod-sim show raft:42 --from 2s --to 2.3s --max 1000 --html run.html\n"
             "\n"
             "Exit codes: 0 drawn, whether the run was green or red; 2 usage error or bad\n"
             "input.\n",
    .flags = {cmd_target_flags, cmd_swarm_flags, flags},
    .words_max = 1,
    .words = WORD_SCRIPT,
    .run = run,
};

/*
 * cmd_frames.c - synod-sim frames: runs a script of the playground without a browser.
 */
#include "lab/cmd/cmd.h"
#include "lab/play/play_internal.h"
#include "lab/play/play_run.h"

enum { SCRIPT_MAX = 1 << 20, EVENTS_TOLD_MAX = 20000 };

static const struct cmd_flag flags[] = {
    {"text", 0, FLAG_SWITCH, .help = "describe the run in words instead of JSON"},
    {"all", 0, FLAG_SWITCH, .help = "with --text: include every message and disk write"},
    {0},
};

static int run(const struct cmd_args *args, struct buf *error)
{
    if (args->cli.words_count == 0) {
        return cmd_wrong(error, "name a script; /dev/stdin reads it from a pipe");
    }
    const char *path = args->cli.words[0];
    bool words = cmd_given(args, "text");
    struct play *p = play_new();
    struct buf file;
    struct buf out;
    struct bytes line;
    buf_init(&file, SCRIPT_MAX);
    buf_init(&out, SIZE_MAX / 2);
    p->events_max = words ? EVENTS_TOLD_MAX : p->events_max;
    int err = cmd_read(path, &file, error);
    struct bytes script = buf_bytes(&file);
    for (uint32_t number = 1; err == OK && play_next_line(&script, &line); number++) {
        buf_clear(&out);
        err = play_run_line(p, line, number, &out);
        if (err == OK && bytes_empty(script)) { /* The script may have had no command. */
            err = play_check_setup(p, &out);
        }
        if (err != OK) {
            err = cmd_wrong(error, "%s:%u: %.*s", path, number, (int) out.size, (char *) out.data);
        } else if (words) {
            play_story(p, cmd_given(args, "all"), &out);
            (void) printf("%.*s\n%.*s", (int) line.size, (const char *) line.data, (int) out.size,
                          out.size == 0 ? "" : (char *) out.data);
        } else if (p->cluster != NULL || bytes_empty(script)) {
            play_frame(p, &out);
            (void) printf("%.*s\n", (int) out.size, (char *) out.data);
        }
    }
    bool red = p->cluster != NULL &&
               (p->cluster->failure[0] != '\0' || p->halted[0] != '\0' || p->harm != PLAY_HARMLESS);
    play_free(p);
    buf_release(&file);
    buf_release(&out);
    return err != OK ? err : red ? CMD_RED : CMD_GREEN;
}

const struct cmd cmd_frames = {
    .name = "frames",
    .about = "run a playground script and print it as JSON or text",
    .usage = "FILE.play [--text [--all]]",
    .description =
        "Runs a playground script without a browser. After each line that follows the\n"
        "setup, it prints what the page would draw as one line of JSON. The script is\n"
        "described in docs/learn/playground.md, and the JSON in\n"
        "lab/play/play.h.\n",
    .notes = "Exit codes: 0 no rule was broken; 1 one was; 2 usage error or invalid line.\n",
    .flags = {flags},
    .words_max = 1,
    .run = run,
};

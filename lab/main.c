/*
 * main.c - synod-sim: whole clusters under one seed. Here is the table of commands and what only a
 * main may do; the commands are in cmd_*.c.
 */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/text/shell.h"
#include "base/text/suggest.h"
#include "base/version.h"
#include "lab/cmd/cmd.h"
#include "lab/compare/library.h"

static int run_completion(const struct cmd_args *args, struct buf *error);

static const struct cmd cmd_completion = {
    .name = "completion",
    .about = "print a shell completion script",
    .usage = "bash|zsh|fish [-- WORD...]",
    .description = "Prints the script for a shell. Given WORDs, it prints the completions of the\n"
                   "last one; the scripts call it that way.\n",
    .notes = "  source <(synod-sim completion bash)\n",
    .words_max = WORDS_ANY,
    .words = WORD_SHELL,
    .run = run_completion,
};

#define GROUP_COMPARE "Compare Paxos and Raft"
#define GROUP_LEARN "See how the protocols work"
#define GROUP_CHECK "Check Synod or etcd on real processes"
#define GROUP_DEVELOP "For developers of engines and of the simulator"
#define GROUP_SHELL "For your shell"

/* The overview lists the commands in this order. */
static const struct {
    const char *group;
    const struct cmd *cmd;
} commands[] = {
    {GROUP_COMPARE, &cmd_compare},
    {GROUP_COMPARE, &cmd_figures},
    {GROUP_COMPARE, &cmd_page},
    {GROUP_LEARN, &cmd_play},
    {GROUP_LEARN, &cmd_break},
    {GROUP_LEARN, &cmd_run},
    {GROUP_LEARN, &cmd_show},
    {GROUP_CHECK, &cmd_verify},
    {GROUP_CHECK, &cmd_suite},
    {GROUP_CHECK, &cmd_check},
    {GROUP_DEVELOP, &cmd_sweep},
    {GROUP_DEVELOP, &cmd_shrink},
    {GROUP_DEVELOP, &cmd_explore},
    {GROUP_DEVELOP, &cmd_hunt},
    {GROUP_DEVELOP, &cmd_frames},
    {GROUP_DEVELOP, &cmd_bench},
    {GROUP_SHELL, &cmd_completion},
};

/* These are all that a newcomer needs. */
#define FIRST_COMMANDS                                                                             \
    "  synod-sim compare                   compare the engines, on one screen\n"                   \
    "  synod-sim compare isolate-leader    compare them under one fault\n"                         \
    "  synod-sim compare --list            list the built-in faults\n"                             \
    "  synod-sim play crash-leader         replay a fault on every engine\n"

static struct cmd_view views[ARRAY_SIZE(commands)];
static const struct cli_command *listed[ARRAY_SIZE(commands) + 1];

static const struct cli_program sim = {
    .name = "synod-sim",
    .summary = "compares Paxos and Raft under the same faults, in a simulator or on real "
               "processes, and checks every run for lost writes and stale reads",
    .commands = listed,
    .name_width = 11,
    .first_steps =
        FIRST_COMMANDS "  synod-sim run raft:42               run the faults that a seed draws\n"
                       "  synod-sim --version                 print the version\n"
                       "  synod-sim --man | man -l -          read the manual page\n",
    .exit_codes = "Exit codes: 0 green (passed); 1 red (failed); 2 usage error, bad input or\n"
                  "unwritable output; 3 no verdict; 130 interrupted.\n",
};

/* ---- What only a main may do ---- */

static const char *program = "synod-sim";
static struct shell_word program_word = {"synod-sim"};
static volatile sig_atomic_t interrupts;

const char *cmd_program(void)
{
    return program_word.text;
}

const char *cmd_program_path(void)
{
    return program;
}

const char *cmd_commit(void)
{
#ifdef SYNOD_COMMIT /* from the Makefile */
    return SYNOD_COMMIT;
#else
    return "";
#endif
}

uint64_t cmd_now_us(void)
{
    struct timespec now;
    (void) clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail for this clock */
    return (uint64_t) now.tv_sec * 1000000 + (uint64_t) now.tv_nsec / 1000;
}

static void count_interrupt(int number)
{
    (void) number;
    interrupts = interrupts + 1;
}

void cmd_catch_interrupts(void)
{
    struct sigaction action = {.sa_handler = count_interrupt}; /* no SA_RESTART: poll returns */

    (void) sigaction(SIGINT, &action, NULL); /* fails only for a bad signal */
    (void) sigaction(SIGTERM, &action, NULL);
}

uint32_t cmd_interrupts(void)
{
    return (uint32_t) interrupts;
}

uint32_t cmd_columns(void)
{
    struct winsize size;
    return ioctl(STDERR_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : 80;
}

/* The other end of the pipe was closed, as by head: it has what it wanted. */
static bool reader_is_gone(void)
{
    struct pollfd out = {.fd = STDOUT_FILENO, .events = POLLOUT};
    return poll(&out, 1, 0) == 1 && (out.revents & POLLERR) != 0;
}

/* A result that nobody can read is none. */
static int end_output(int result)
{
    errno = 0; /* an earlier error is known by ferror only */
    if ((fflush(stdout) == 0 && ferror(stdout) == 0) || reader_is_gone()) {
        return result;
    }
    (void) fprintf(stderr, "synod-sim: cannot write to standard output%s%s\n",
                   errno == 0 ? "" : ": ", errno == 0 ? "" : strerror(errno));
    return CMD_USAGE;
}

/* ---- Which command ---- */

static void offer_scripts(const struct cli_line *l, enum cli_word kind)
{
    struct compare_script *scripts = NULL;
    uint32_t count = 0;
    const int err = library_load(NULL, 0, &scripts, &count, l->ctx);
    for (uint32_t i = 0; kind == WORD_SCRIPT && err == OK && i < count; i++) {
        cli_offer(l, "", scripts[i].name, "");
    }
    library_release(scripts, count);
}

static int run_completion(const struct cmd_args *args, struct buf *error)
{
    struct buf out;
    struct cli_line line = {&sim, &out, .offer_own = offer_scripts, .ctx = error};
    buf_init(&out, SIZE_MAX / 2);
    if (args->cli.words_count == 0 ||
        !cli_complete(&line, args->cli.words, args->cli.words_count)) {
        return cmd_wrong(error, "name a shell: bash, zsh or fish");
    }
    cmd_print_take(&out, false);
    return CMD_GREEN;
}

static int unknown_command(const char *word)
{
    const char *names[ARRAY_SIZE(commands)];

    for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
        names[i] = commands[i].cmd->name;
    }
    const char *meant = suggest(word, names, ARRAY_SIZE(commands));
    if (meant != NULL) {
        (void) fprintf(stderr, "synod-sim: unknown command \"%s\"; did you mean \"%s\"?\n", word,
                       meant);
    } else {
        (void) fprintf(stderr, "synod-sim: unknown command \"%s\"; see synod-sim --help\n", word);
    }
    return CMD_USAGE;
}

static int run_command(int argc, char **argv)
{
    for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
        if (strcmp(argv[0], commands[i].cmd->name) == 0) {
            return cmd_main(commands[i].cmd, argc, argv);
        }
    }
    return unknown_command(argv[0]);
}

static int dispatch(int argc, char **argv)
{
    struct buf out;
    buf_init(&out, SIZE_MAX / 2);
    for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
        cmd_view_init(&views[i], commands[i].cmd, commands[i].group);
        listed[i] = &views[i].command;
    }
    if (argc < 2) {
        (void) fputs("synod-sim: no command given; start with one of these:\n\n" FIRST_COMMANDS
                     "  synod-sim --help                    list all commands\n",
                     stderr);
        return CMD_USAGE;
    }
    if (strcmp(argv[1], "help") == 0 && argc > 2) {
        char flag[] = "--help";
        char *of_command[] = {argv[2], flag, NULL};
        return run_command(2, of_command);
    }
    if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-h") == 0 ||
        strcmp(argv[1], "help") == 0) {
        cli_help_overview(&sim, NULL, &out);
        cmd_print_take(&out, true);
        return CMD_GREEN;
    }
    if (strcmp(argv[1], "--man") == 0) {
        cli_man_program(&sim, &out);
        cmd_print_take(&out, false);
        return CMD_GREEN;
    }
    if (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "version") == 0) {
        char build[CMD_BUILD_MAX];
        cmd_build(build);
        (void) printf("synod-sim %s\n", build);
        return CMD_GREEN;
    }
    return run_command(argc - 1, argv + 1);
}

int main(int argc, char **argv)
{
    if (argc > 0) {
        program = argv[0];
        program_word = shell_word(program);
    }
    (void) signal(SIGPIPE, SIG_IGN); /* a reader that is gone is an error code */
    return end_output(dispatch(argc, argv));
}

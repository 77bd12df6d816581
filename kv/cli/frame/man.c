/*
 * man.c - the manual pages, in roff: synod(1) from the table of commands, and synod.yaml(5)
 * from that of the settings.
 */
#include <string.h>

#include "base/assert.h"
#include "base/version.h"
#include "kv/cli/cli_internal.h"
#include "kv/config/config.h"

/* Text in which no character means anything to roff. `fill`: an empty line begins a paragraph. */
static void escape(struct cli *cli, struct bytes text, bool fill)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        bool first = i == 0 || text.data[i - 1] == '\n';
        const char *other = c == '\\'                    ? "\\e"
                            : c == '-'                   ? "\\-"
                            : c == '\''                  ? "\\(aq"
                            : c == '`'                   ? "\\(ga"
                            : c == '^'                   ? "\\(ha"
                            : c == '~'                   ? "\\(ti"
                            : c == '.' && first          ? "\\&."
                            : c == '\n' && first && fill ? ".PP\n"
                                                         : NULL;
        cli_print_bytes(cli, other != NULL ? bytes_str(other) : bytes_of(text.data + i, 1));
    }
}

/* `before` and `after` are roff. */
static void put(struct cli *cli, const char *before, const char *text, const char *after)
{
    cli_print(cli, "%s", before);
    escape(cli, bytes_str(text), strstr(before, ".nf") == NULL);
    cli_print(cli, "%s", after);
}

static void head(struct cli *cli, const char *title, const char *name)
{
    cli_print(cli, ".TH %s \"\" \"Synod %s\"\n.nh\n.ad l\n.SH NAME\n%s\n", title, SYNOD_VERSION,
              name);
}

static void put_flags(struct cli *cli, const struct cli_flag *flags, uint32_t count)
{
    for (const struct cli_flag *f = flags; count-- > 0; f++) {
        cli_print(cli, ".TP\n");
        if (f->letter != 0) {
            cli_print(cli, "\\fB\\-%c\\fR, ", f->letter);
        }
        put(cli, "\\fB\\-\\-", f->name, "\\fR");
        if (f->argument != NULL) {
            put(cli, " \\fI", f->argument, "\\fR");
        }
        put(cli, "\n", f->help, "\n");
    }
}

static void put_command(struct cli *cli, const struct cli_command *c)
{
    put(cli, ".SS synod ", c->name, c->arguments[0] == '\0' ? "" : " ");
    put(cli, "", c->arguments, "\n");
    put(cli, "", c->summary, c->client ? " (takes the client flags)\n" : "\n");
    if (c->description != NULL) {
        put(cli, ".PP\n", c->description, "");
    }
    put_flags(cli, c->flags, c->flags_count);
    if (c->examples[0] != '\0') {
        put(cli, ".PP\nExamples:\n.nf\n", c->examples, ".fi\n");
    }
}

void cli_man_commands(struct cli *cli, const char *exit_codes)
{
    const char *group = "";
    head(cli, "SYNOD 1", "synod \\- a replicated key\\-value store");
    cli_print(cli, ".SH SYNOPSIS\n"
                   "\\fBsynod\\fR \\fICOMMAND\\fR [\\fIARGUMENT\\fR...] [\\fIFLAG\\fR...]\n"
                   ".SH CLIENT FLAGS\n");
    put_flags(cli, cli_common_flags, COMMON_COUNT);
    for (uint32_t i = 0; cli_command_at(i) != NULL; i++) {
        const struct cli_command *c = cli_command_at(i);
        if (strcmp(group, c->group) != 0) {
            group = c->group;
            put(cli, ".SH ", group, "\n");
        }
        put_command(cli, c);
    }
    put(cli, ".SH EXIT STATUS\n", exit_codes, ".SH SEE ALSO\n.BR synod.yaml (5)\n");
}

/* Each line of the help is a comment, a section, or a setting and its comment. */
void cli_man_settings(struct cli *cli)
{
    struct buf help;
    char *rest = NULL;
    buf_init(&help, SIZE_MAX);
    ASSERT(config_print_help(&help) == OK && buf_append(&help, "", 1) == OK); /* it has no limit */
    head(cli, "SYNOD.YAML 5", "synod.yaml \\- the configuration of a cluster and its nodes");
    cli_print(cli, ".SH DESCRIPTION\n");
    for (char *line = strtok_r((char *) help.data, "\n", &rest); line != NULL;
         line = strtok_r(NULL, "\n", &rest)) {
        char *comment = strstr(line, " # ");
        if (line[0] == '#') {
            put(cli, "", line + 2, "\n");
        } else if (line[0] != ' ') {
            put(cli, ".SS ", line, "\n");
        } else if (comment == NULL) {
            put(cli, ".br\n", line + strspn(line, " "), "\n");
        } else {
            char *end = comment;
            while (end[-1] == ' ') {
                end--;
            }
            *end = '\0';
            put(cli, ".TP\n\\fB", line + 2, "\\fR\n");
            put(cli, "", comment + 3, "\n");
        }
    }
    cli_print(cli, ".SH SEE ALSO\n.BR synod (1)\n");
    buf_release(&help);
}

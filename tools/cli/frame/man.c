/*
 * man.c - manual pages in roff, from a program's commands and from the settings.
 */
#include <string.h>

#include "base/text/text.h"
#include "base/version.h"
#include "tools/cli/frame/command.h"

/* Text in which no character means anything to roff. `fill`: an empty line begins a paragraph. */
static void escape(struct buf *out, struct bytes text, bool fill)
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
        text_add(out, "%s", other != NULL ? other : (const char[]) {(char) c, '\0'});
    }
}

/* `before` and `after` are roff. If the text is NULL, nothing is appended. */
static void put(struct buf *out, const char *before, const char *text, const char *after)
{
    if (text != NULL) {
        text_add(out, "%s", before);
        escape(out, bytes_str(text), strstr(before, ".nf") == NULL);
        text_add(out, "%s", after);
    }
}

static void head(struct buf *out, const char *name, int section, const char *summary)
{
    put(out, ".TH ", name, "");
    text_add(out, " %d \"\" \"Synod %s\"\n.nh\n.ad l\n", section, SYNOD_VERSION);
    put(out, ".SH NAME\n", name, " \\- ");
    put(out, "", summary, "\n");
}

static void put_flags(struct buf *out, const struct cli_flag *flags, uint32_t count)
{
    for (const struct cli_flag *f = flags; count-- > 0; f++) {
        text_add(out, ".TP\n\\fB");
        if (f->letter != 0) {
            text_add(out, "\\-%c, ", f->letter);
        }
        put(out, "\\-\\-", f->name, "\\fR");
        put(out, " \\fI", f->argument, "\\fR");
        put(out, "\n", f->help, f->kind & FLAG_REQUIRED ? " (required)\n" : "\n");
    }
}

static void put_command(struct buf *out, const struct cli_program *p, const struct cli_command *c)
{
    put(out, ".SS ", p->name, " ");
    put(out, "", c->name, "");
    put(out, " ", c->arguments, "");
    put(out, "\n", c->summary, c->client ? " (takes the client flags)\n" : "\n");
    put(out, ".PP\n", c->description, "");
    put_flags(out, c->flags, c->flags_count);
    put(out, ".PP\n", c->notes, "");
    if (c->more_help != NULL) {
        put(out, ".PP\n", "With --help, the command prints the full list.", "\n");
    }
    put(out, ".PP\nExamples:\n.nf\n", c->examples, ".fi\n");
}

void cli_man_program(const struct cli_program *p, struct buf *out)
{
    const char *group = "";
    head(out, p->name, 1, p->summary);
    put(out, ".SH SYNOPSIS\n\\fB", p->name,
        "\\fR \\fICOMMAND\\fR [\\fIARGUMENT\\fR...] [\\fIFLAG\\fR...]\n");
    put(out, ".SH ", p->common_count > 1 ? "CLIENT FLAGS" : NULL, "\n");
    put_flags(out, p->common, p->common_count);
    for (const struct cli_command *const *c = p->commands; *c != NULL; c++) {
        put(out, ".SH ", strcmp(group, (*c)->group) != 0 ? (*c)->group : NULL, "\n");
        group = (*c)->group;
        put_command(out, p, *c);
    }
    put(out, ".SH EXIT STATUS\n", p->exit_codes, "");
    text_add(out, ".SH SEE ALSO\n.BR synod (1),\n.BR synod.yaml (5)\n");
}

/* Each line of the help is a comment, a section, or a setting and its comment. */
void cli_man_settings(char *help, struct buf *out)
{
    head(out, "synod.yaml", 5, "the configuration of a cluster and its nodes");
    text_add(out, ".SH DESCRIPTION\n");
    for (char *line; (line = strtok_r(help, "\n", &help)) != NULL;) {
        char *comment = strstr(line, " # ");
        if (line[0] == '#') {
            put(out, "", line + 2, "\n");
        } else if (line[0] != ' ') {
            put(out, ".SS ", line, "\n");
        } else if (comment == NULL) {
            put(out, ".br\n", line + strspn(line, " "), "\n");
        } else {
            char *end = comment;
            while (end[-1] == ' ') {
                end--;
            }
            *end = '\0';
            put(out, ".TP\n\\fB", line + 2, "\\fR\n");
            put(out, "", comment + 3, "\n");
        }
    }
    text_add(out, ".SH SEE ALSO\n.BR synod (1)\n");
}

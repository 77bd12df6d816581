/*
 * stray_words.c - see stray_words.h.
 */
#include "tools/cli/stray_words.h"

/* The error shows no flag's value, because it may be a password. */
static int check_command(struct cli *cli, const struct cli_args *args)
{
    const struct cli_command *c = cli->command;
    const uint32_t own_words = c->words_min + (c->takes_value ? 1 : 0);
    const char *taken = NULL;
    if (args->has_dashes && args->words_count > own_words + args->literal_count) {
        taken = "--";
    }
    const struct cli_flag *f;
    for (uint32_t i = 0; (f = cli_flag_at(cli->program, c, i)) != NULL; i++) {
        if (args->values[i].words_before > own_words) {
            taken = args->values[i].by_letter ? cli_format(cli, "-%c", f->letter)
                                              : cli_format(cli, "--%s", f->name);
        }
    }
    if (taken == NULL) {
        return CLI_OK;
    }
    return cli_fail(cli, CLI_USAGE,
                    "nothing was run, because %s would be taken as synod's; " STRAY_COMMAND_ADVICE,
                    taken);
}

int stray_words_check(struct cli *cli, const struct cli_args *args)
{
    const struct cli_command *c = cli->command;
    const struct cli_value *help = &args->values[c->flags_count + COMMON_HELP];
    const bool needs_none = cli_flag_is_set(cli, args, "value") ||
                            cli_flag_is_set(cli, args, "ignore-value") ||
                            cli_flag_is_set(cli, args, "listen");
    const bool follows_key = help->by_letter && help->words_before == 1;
    if (c->takes_value && follows_key && !needs_none) {
        return cli_fail(cli, CLI_USAGE,
                        "nothing was done, because -h is in the place of VALUE; put -- before it "
                        "if it is the value, or see 'synod %s --help'",
                        c->name);
    }
    return c->runs_command ? check_command(cli, args) : CLI_OK;
}

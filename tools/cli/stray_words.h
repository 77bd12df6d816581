/*
 * stray_words.h - notices a word that the parser has probably not taken as the user meant it.
 *
 * Flags may stand anywhere before "--". So a value, or a flag of the command that synod is to run,
 * can pass for a flag of synod.
 */
#ifndef SYNOD_TOOLS_CLI_STRAY_WORDS_H
#define SYNOD_TOOLS_CLI_STRAY_WORDS_H

#include "tools/cli/cli_internal.h"

#define STRAY_COMMAND_ADVICE "put -- before the command, so that it keeps its flags"

/* Refuses such a line. Returns an exit code. */
int stray_words_check(struct cli *cli, const struct cli_args *args);

#endif

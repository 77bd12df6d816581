/*
 * cli_archive.h - the commands for archives, and how other commands read one.
 */
#ifndef SYNOD_TOOLS_CLI_ARCHIVE_CLI_ARCHIVE_H
#define SYNOD_TOOLS_CLI_ARCHIVE_CLI_ARCHIVE_H

#include "tools/cli/cli_internal.h"
#include "tools/offline/archive/past.h"

#define CLI_ARCHIVE_ID_FLAG                                                                        \
    {"archive-id", 0, FLAG_NUMBER, "ID", "which archive to read, if the directory holds several",  \
     NULL}

/* Returns the directory for temporary files that may be as large as the store. */
const char *cli_temporary_dir(const struct cli *cli);

/* Reads the flags --revision, a FLAG_NUMBER, --time, a FLAG_TEXT, and --archive-id. Returns an exit
 * code. */
int cli_archive_target(struct cli *cli, const struct cli_value *revision,
                       const struct cli_value *when, const struct cli_value *id,
                       struct archive_target *ret_target);

/* Opens a moment of an archive or a backup, and says on stderr which one it is, if the user may
 * have expected another. Returns an exit code. */
int cli_past_open(struct cli *cli, const char *path, struct archive_target target,
                  struct past **ret_past);

/* Returns why the archive cannot tell the cluster's state at the target's time, or NULL if it can.
 */
const char *cli_time_doubt(struct cli *cli, struct archive_target target, const struct past *past);

#endif

/*
 * snapshot_pipe.h - carries a snapshot through stdin or stdout.
 *
 * A snapshot is verified before it is used or passed on, so it waits in a temporary file without a
 * name. Each function prints its own failure, and returns an exit code.
 */
#ifndef SYNOD_TOOLS_CLI_NODE_SNAPSHOT_PIPE_H
#define SYNOD_TOOLS_CLI_NODE_SNAPSHOT_PIPE_H

#include <stdio.h>

#include "tools/cli/cli_internal.h"

/* Returns whether the argument stands for stdin or stdout. */
bool snapshot_pipe_is_meant(const char *path);

/* Makes the empty temporary file for a snapshot on `fd`, which must not be a terminal. The caller
 * closes the stream. */
int snapshot_pipe_open(struct cli *cli, int fd, FILE **ret_stream);

/* Copies all of stdin into a temporary file. The caller closes the stream. */
int snapshot_pipe_receive(struct cli *cli, FILE **ret_stream);

/* Copies the whole stream to stdout, and syncs stdout if it is a file. */
int snapshot_pipe_send(struct cli *cli, FILE *stream);

#endif

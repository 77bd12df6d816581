/*
 * snapshot_pipe.c - see snapshot_pipe.h.
 */
#include "tools/cli/node/snapshot_pipe.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/archive/cli_archive.h"
#include "tools/offline/archive/record_file.h"

static bool copy(FILE *from, FILE *to)
{
    char piece[64 * 1024];
    while (!feof(from)) {
        const size_t size = fread(piece, 1, sizeof piece, from);
        if (ferror(from) || fwrite(piece, 1, size, to) != size) {
            return false;
        }
    }
    return fflush(to) == 0;
}

bool snapshot_pipe_is_meant(const char *path)
{
    return strcmp(path, "-") == 0;
}

int snapshot_pipe_open(struct cli *cli, int fd, FILE **ret_stream)
{
    if (isatty(fd)) {
        return cli_fail(cli, CLI_USAGE, "%s is a terminal; use a pipe, or give the name of a file",
                        fd == STDIN_FILENO ? "stdin" : "stdout");
    }
    return temporary_file_new(cli_temporary_dir(cli), ret_stream, &cli->failure) == OK
               ? CLI_OK
               : cli_fail_error(cli, CLI_LOCAL);
}

int snapshot_pipe_receive(struct cli *cli, FILE **ret_stream)
{
    FILE *stream = NULL;
    int code = snapshot_pipe_open(cli, STDIN_FILENO, &stream);
    if (stream == NULL) {
        return code;
    }
    if (!copy(stdin, stream)) {
        code = cli_fail(cli, CLI_LOCAL, "cannot copy stdin to a temporary file in %s ($TMPDIR): %s",
                        cli_temporary_dir(cli), strerror(errno));
        (void) fclose(stream); /* Its contents are of no use. */
        return code;
    }
    *ret_stream = stream;
    return CLI_OK;
}

int snapshot_pipe_send(struct cli *cli, FILE *stream)
{
    if (fseeko(stream, 0, SEEK_SET) != 0 || !copy(stream, stdout) ||
        (fsync(STDOUT_FILENO) != 0 && errno != EINVAL)) {
        return cli_fail(cli, CLI_LOCAL,
                        "cannot write the snapshot to stdout: %s; what was written is incomplete",
                        strerror(errno));
    }
    return CLI_OK;
}

/*
 * real_files.c - what a run does to directories: removes them, copies them, damages files in them.
 */
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lab/real/keeper.h"
#include "lab/real/real_internal.h"

static int change(const char *const *command, const char *what, const char *path, struct buf *error)
{
    int err = keeper_run(command);
    if (err != OK) {
        ERR_IGNORE(buf_printf(error, "cannot %s %s", what, path)); /* only a text */
    }
    return err;
}

int real_files_remove(const char *path, struct buf *error)
{
    const char *const rm[] = {"rm", "-rf", "--one-file-system", "--", path, NULL};
    return change(rm, "remove", path, error);
}

int real_files_copy(const char *from, const char *to, struct buf *error)
{
    const char *const cp[] = {"cp", "-a", "--", from, to, NULL};
    return change(cp, "copy", from, error);
}

/* LOCK and the texts of LevelDB are no data. */
static int is_data(const struct dirent *e)
{
    return strcmp(e->d_name, "LOCK") != 0 && strncmp(e->d_name, "LOG", 3) != 0;
}

/* A file that is not empty. */
static bool choose(const char *folder, struct rng *rng, char path[PROCESS_PATH_MAX])
{
    struct dirent **files = NULL;
    struct stat status;
    int count = scandir(folder, &files, is_data, alphasort);
    uint64_t seen = 0;
    for (int i = 0; i < count; i++) {
        char name[PROCESS_PATH_MAX];
        (void) snprintf(name, sizeof name, "%.3000s/%s", folder, files[i]->d_name);
        bool full = stat(name, &status) == 0 && S_ISREG(status.st_mode) && status.st_size > 0;
        if (full && rng_below(rng, ++seen) == 0) { /* each with the same chance */
            memcpy(path, name, sizeof name);
        }
        free(files[i]);
    }
    free(files);
    return seen > 0;
}

bool real_files_lose(const char *folder, struct rng *rng)
{
    char path[PROCESS_PATH_MAX];
    return choose(folder, rng, path) && unlink(path) == 0;
}

bool real_files_flip(const char *folder, struct rng *rng)
{
    char path[PROCESS_PATH_MAX];
    struct stat status;
    uint8_t byte = 0;
    if (!choose(folder, rng, path)) {
        return false;
    }
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    bool done = fstat(fd, &status) == 0 && status.st_size > 0;
    if (done) {
        int64_t at = (int64_t) rng_below(rng, (uint64_t) status.st_size);
        done = pread(fd, &byte, 1, at) == 1;
        byte ^= (uint8_t) (1U << rng_below(rng, 8));
        done = done && pwrite(fd, &byte, 1, at) == 1;
    }
    return close(fd) == 0 && done;
}

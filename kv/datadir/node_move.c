/*
 * node_move.c - see node_move.h.
 */
#include "kv/datadir/node_move.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <uv.h>

#include "base/durable.h"
#include "kv/datadir/node_dir.h"

/* Deletes the original only when the copy and its name are durable. */
static bool move_by_copy(const char *from, const char *to)
{
    return durable_copy_damaged(from, to) && durable_sync_parent(to) && unlink(from) == 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): the depth is that of the directory, at most PATH_MAX / 2. */
bool node_move(const char *from, const char *to)
{
    struct stat st;
    if (rename(from, to) == 0) {
        return true;
    }
    /* An interrupted move has left a directory at `to` that is not empty. */
    if ((errno != EXDEV && errno != ENOTEMPTY && errno != EEXIST) || lstat(from, &st) != 0) {
        return false;
    }
    if (!S_ISDIR(st.st_mode)) {
        return move_by_copy(from, to);
    }
    return node_move_contents(from, to) && rmdir(from) == 0;
}

/* NOLINTNEXTLINE(misc-no-recursion): see node_move. */
bool node_move_contents(const char *from, const char *to)
{
    uv_fs_t list = {0};
    uv_dirent_t entry;
    int rv = uv_fs_scandir(NULL, &list, from, 0, NULL);
    bool good = rv >= 0;
    bool made = false;
    errno = good ? 0 : -rv;
    while (good && uv_fs_scandir_next(&list, &entry) == 0) {
        if (strcmp(entry.name, "lost+found") == 0) {
            continue;
        }
        made = made || ((mkdir(to, 0700) == 0 || errno == EEXIST) &&
                        durable_sync(node_dir_path(to, "..").text));
        good = made &&
               node_move(node_dir_path(from, entry.name).text, node_dir_path(to, entry.name).text);
    }
    int number = errno;
    uv_fs_req_cleanup(&list);
    errno = number;
    return good && (!made || durable_sync(to)) && durable_sync(from);
}

bool node_move_is_elsewhere(const char *path)
{
#ifdef STATX_ATTR_MOUNT_ROOT
    struct statx st;
    return statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, STATX_TYPE, &st) == 0 &&
           (S_ISLNK(st.stx_mode) || (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0);
#else
    /* Without statx, a bind mount of the parent's own file system goes unnoticed. */
    struct stat st;
    struct stat parent;
    return lstat(path, &st) == 0 &&
           (S_ISLNK(st.st_mode) ||
            (stat(node_dir_path(path, "..").text, &parent) == 0 && parent.st_dev != st.st_dev));
#endif
}

/*
 * returned_log.c - see returned_log.h.
 */
#include "kv/datadir/returned_log.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "kv/datadir/datadir.h"
#include "kv/datadir/state_folder.h"
#include "kv/state/rows.h"
#include "net/tls/tls.h"

/* Whether the data directory has files of this name, and none of them is the open file `held`. A
 * file that is missing altogether is left to the stores, which know whether they need it. */
static bool is_replaced(const char *dir, const char *name, const struct stat *held)
{
    static const char *const folders[] = {".", "log", STATE_DATABASES};
    bool found = false;
    for (size_t i = 0; i < ARRAY_SIZE(folders); i++) {
        struct stat named;
        if (stat(node_dir_path(node_dir_path(dir, folders[i]).text, name).text, &named) != 0) {
            continue;
        }
        if (named.st_dev == held->st_dev && named.st_ino == held->st_ino) {
            return false;
        }
        found = found || S_ISREG(named.st_mode);
    }
    return found;
}

/* Checks one entry of /proc/self/fd. */
static int check_descriptor(const char *dir, const char *number, struct error *error)
{
    static const char deleted[] = " (deleted)";
    const int fd = (int) strtol(number, NULL, 10);
    struct stat held;
    if (fd <= STDERR_FILENO || fstat(fd, &held) != 0 || !S_ISREG(held.st_mode) ||
        (fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDONLY) {
        return OK;
    }
    char path[PATH_MAX] = "";
    const struct node_path link = node_dir_path("/proc/self/fd", number);
    if (readlink(link.text, path, sizeof path - 1) <= 0 || path[0] != '/') {
        return OK; /* Another thread has just closed it. */
    }
    char *name = strrchr(path, '/') + 1;
    char *suffix = strstr(name, deleted);
    if (suffix != NULL) {
        *suffix = '\0';
    }
    if (is_replaced(dir, name, &held)) {
        return FAIL(error, ERR_MISMATCH, "its open file %s is missing or was replaced", name);
    }
    return OK;
}

/* Checks every file that is open for writing. LevelDB hides its descriptors, so only the kernel
 * can list them. */
static int check_open_files(const char *dir, struct error *error)
{
    DIR *list = opendir("/proc/self/fd");
    if (list == NULL) {
        return FAIL(error, ERR_IO, "cannot list /proc/self/fd: %s", strerror(errno));
    }
    int err = OK;
    for (const struct dirent *entry; err == OK && (entry = readdir(list)) != NULL;) {
        err = check_descriptor(dir, entry->d_name, error);
    }
    closedir(list);
    return err;
}

static int check_small_files(const struct returned_log *r, struct error *error)
{
    if (!node_dir_has(r->dir, "lock")) {
        return FAIL(error, ERR_NOT_FOUND, "%s/lock is missing", r->dir);
    }
    struct tls_identity *file = NULL;
    struct node_key key;
    int err =
        datadir_peek_key((void *) &file, node_dir_path(r->dir, "key").text, false, &key, error);
    tls_identity_free(file);
    if (err == OK && !node_key_equal(&key, &r->data->key)) {
        return FAIL(error, ERR_MISMATCH, "%s/key is not this node's key", r->dir);
    }
    return err;
}

/* Finds out up to which index the state at `path` has applied the log. It builds no index of the
 * keys, because a second one might not fit into memory. */
static int read_applied(const struct node_data *data, const char *path, uint64_t *ret_applied,
                        struct error *error)
{
    struct store_options options = data->state_options;
    options.read_only = true;
    options.unlocked = true;
    struct store *state = NULL;
    int err = store_open(data->state_store, path, &options, &state, error);
    if (err != OK) {
        return err;
    }
    struct row_meta meta = {0};
    struct buf row;
    buf_init(&row, ROW_META_SIZE);
    err = store_get(state, bytes_of((const uint8_t[]) {ROW_META}, ROW_META_KEY_SIZE), &row);
    if (err == OK) {
        err = row_meta_parse(buf_bytes(&row), &meta);
    }
    buf_release(&row);
    store_close(state);
    if (err != OK && err != ERR_NOT_FOUND) { /* A state has no rows until its first flush. */
        return FAIL(error, err, "cannot read %s: %s", path, err_text(err));
    }
    *ret_applied = meta.applied;
    return OK;
}

/* A start replays the log from where the state ends, so there must be no gap between the two. */
static int check_state(const struct returned_log *r, const struct logstore *log, uint64_t trimmed,
                       struct error *error)
{
    const struct node_path path = node_dir_path(r->dir, state_folder_current(log));
    uint64_t applied = 0;
    int err = read_applied(r->data, path.text, &applied, error);
    if (err == OK && applied < trimmed) {
        return FAIL(error, ERR_STALE, "%s is older than the log", path.text);
    }
    return err;
}

/* Somebody may have copied older or incomplete contents into the very same files. */
static int check_contents(const struct returned_log *r, struct error *error)
{
    const struct logstore_options options = {.read_only = true, .unlocked = true};
    struct logstore *log = NULL;
    struct logstore_recovery found = {0};
    int err = logstore_open_existing(node_dir_path(r->dir, "log").text, &options, &log, error);
    if (err == OK) {
        err = logstore_recover(log, UINT64_MAX, &found, error);
    }
    if (err == OK && found.written < r->written) {
        err = FAIL(error, ERR_STALE, "it has only %" PRIu64 " of this node's %" PRIu64 " writes",
                   found.written, r->written);
    }
    if (err == OK) {
        err = check_state(r, log, found.trimmed.index, error);
    }
    logstore_recovery_release(&found);
    logstore_close(log);
    return err;
}

int returned_log_check(const struct returned_log *r, struct error *error)
{
    if (!deletion_watch_is_at(r->watch, r->dir)) {
        return FAIL(error, ERR_MISMATCH, "its files are not the ones that this node has open");
    }
    int err = check_small_files(r, error);
    if (err == OK) {
        err = check_contents(r, error);
    }
    if (err == OK) {
        err = check_open_files(r->dir, error);
    }
    return err;
}

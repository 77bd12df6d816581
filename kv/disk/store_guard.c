/*
 * store_guard.c - see store_guard.h.
 */
#include "kv/disk/store_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/enc.h"
#include "kv/disk/store_dir.h"
#include "kv/disk/store_internal.h"

int store_check_files(struct store *s, struct error *error)
{
    if (store_guard(s, STORE_GUARD_GLANCE, NULL) == OK) {
        return OK;
    }
    return store_guard(s, STORE_GUARD_RESCUE, error);
}

void store_flush(struct store *s)
{
    ERR_IGNORE(store_guard(s, STORE_GUARD_FLUSH, NULL)); /* The next open judges the files. */
}

int store_guard(struct store *s, enum store_guard_level level, struct error *error)
{
    if (s->ops->guard == NULL) {
        return OK;
    }
    if (level == STORE_GUARD_GLANCE) {
        return s->ops->guard(s, level, error);
    }
    pthread_mutex_lock(&s->write_lock);
    const bool may_write = s->fatal == OK; /* D6 */
    const int err = s->ops->guard(s, may_write ? level : STORE_GUARD_GLANCE, error);
    pthread_mutex_unlock(&s->write_lock);
    return err;
}

bool store_file_lost(const struct store_dir *dir, const char *name)
{
    enum { STAT_BLOCK_SIZE = 512 };
    struct stat st;
    if (fstatat(store_dir_fd(dir), name, &st, 0) != 0) {
        return errno == ENOENT && stat(store_dir_path(dir), &st) == 0;
    }
    /* A writer goes on at its old offset, so an emptied file is soon as large as ever. But it then
     * begins with a hole. */
    const bool sparse = st.st_blocks * STAT_BLOCK_SIZE < st.st_size;
    return st.st_size == 0 || ((sparse || st.st_size == 1) && store_file_blank(dir, name));
}

bool store_file_blank(const struct store_dir *dir, const char *name)
{
    const int fd = openat(store_dir_fd(dir), name, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    uint8_t head[8] = {0};
    const ssize_t size = read(fd, head, sizeof head);
    close(fd);
    return size >= 0 && (enc_get_u64(head) == 0 || enc_get_u64(head) == '\n');
}

int store_fail_lost(const struct store_dir *dir, const char *name, struct error *error)
{
    return FAIL(error, ERR_CORRUPT, "%s/%s was deleted or emptied", store_dir_path(dir), name);
}

/*
 * owner_check.c - see owner_check.h.
 */
#include "kv/server/access/owner_check.h"

#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "kv/server/server.h"

void owner_check_start(struct owner_check *check, const struct server_options *o, const char *host)
{
    ASSERT(!check->active);
    struct stat directory;
    const bool found =
        stat(o->local_cluster != NULL ? o->local_cluster : o->dir.path, &directory) == 0;
    check->directory_uid = found ? directory.st_uid : 0;
    check->sudo_uid = o->sudo_uid;
    check->kernel = socket_owner_open(host);
    check->active = true;
}

void owner_check_stop(struct owner_check *check)
{
    socket_owner_close(&check->kernel);
    check->active = false;
}

enum api_account owner_check_account(const struct owner_check *check, int fd)
{
    uint32_t uid;
    if (!check->active) {
        return API_ACCOUNT_OWNER;
    }
    if (socket_owner_find(&check->kernel, fd, &uid) != OK) {
        return API_ACCOUNT_UNKNOWN;
    }
    const bool has_started = uid == geteuid() || uid == check->sudo_uid;
    return has_started || uid == check->directory_uid || uid == 0 ? API_ACCOUNT_OWNER
                                                                  : API_ACCOUNT_OTHER;
}

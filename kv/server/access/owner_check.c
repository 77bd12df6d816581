/*
 * owner_check.c - see owner_check.h.
 */
#include "kv/server/access/owner_check.h"

#include <unistd.h>

#include "base/assert.h"
#include "base/diag.h"
#include "kv/server/access/exposure.h"
#include "kv/server/server.h"
#include "net/address.h"
#include "net/socket_owner.h"

void owner_check_start(struct owner_check *check, const struct server_options *o, const char *host,
                       bool tls)
{
    ASSERT(!check->active);
    if (!o->personal || !address_is_loopback(host) || (tls && exposure_demands_certificates(o))) {
        return;
    }
    check->sudo_uid = o->sudo_uid;
    check->active = socket_owner_open(host, &check->channel) == OK;
    if (!check->active) {
        DIAG_WARN("the kernel does not tell who connects to %s, so every account of this machine "
                  "can use this node until 'synod auth enable'",
                  host);
    }
}

void owner_check_stop(struct owner_check *check)
{
    if (check->active) {
        (void) close(check->channel); /* Nothing waits to be sent. */
    }
    check->active = false;
}

bool owner_check_passes(const struct owner_check *check, int fd)
{
    uint32_t uid;
    if (!check->active) {
        return true;
    }
    return socket_owner_find(check->channel, fd, &uid) == OK &&
           (uid == geteuid() || uid == 0 || uid == check->sudo_uid);
}

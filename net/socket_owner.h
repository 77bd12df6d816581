/*
 * socket_owner.h - asks Linux which account is at the other end of a TCP connection over loopback.
 * The kernel finds that socket by its addresses (sock_diag(7)), so the cost is constant.
 * Some sandboxes, such as gVisor, lack sock_diag. There, the socket is searched in tcp_table.h.
 */
#ifndef SYNOD_NET_SOCKET_OWNER_H
#define SYNOD_NET_SOCKET_OWNER_H

#include <stdint.h>

#include "base/err.h"

/* A way to ask the kernel. One that is all zero finds nobody. */
struct socket_owner {
    enum : uint8_t { SOCKET_OWNER_NONE, SOCKET_OWNER_DIAG, SOCKET_OWNER_TABLE } source;
    int channel; /* the netlink socket of SOCKET_OWNER_DIAG */
};

/* Returns the first source that names the owner of a trial connection to the numeric loopback
 * `host`. That is SOCKET_OWNER_NONE if the kernel does not tell. */
struct socket_owner socket_owner_open(const char *host);
void socket_owner_close(struct socket_owner *owner);

/* Finds the owner of the other end of the connection `fd`, without blocking. Errors: ERR_NOT_FOUND
 * (that end is closed, is not in this network namespace, or there is no source). */
MUST_USE int socket_owner_find(const struct socket_owner *owner, int fd, uint32_t *ret_uid);

#endif

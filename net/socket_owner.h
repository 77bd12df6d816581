/*
 * socket_owner.h - asks Linux which account is at the other end of a TCP connection over loopback.
 * The kernel finds that socket by its addresses (sock_diag(7)), so the cost is constant.
 */
#ifndef SYNOD_NET_SOCKET_OWNER_H
#define SYNOD_NET_SOCKET_OWNER_H

#include <stdint.h>

#include "base/err.h"

/* Opens a channel to the kernel, and tries it on a connection of its own to the numeric loopback
 * `host`. The caller closes the descriptor. Errors: ERR_IO (the kernel cannot tell, as in some
 * sandboxes). */
MUST_USE int socket_owner_open(const char *host, int *ret_channel);

/* Finds the owner of the other end of the connection `fd`, without blocking. Errors: ERR_NOT_FOUND
 * (that end is closed, or is not in this network namespace). */
MUST_USE int socket_owner_find(int channel, int fd, uint32_t *ret_uid);

#endif

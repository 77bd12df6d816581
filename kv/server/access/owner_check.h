/*
 * owner_check.h - tells the owner of a personal node from the other accounts of its machine, which
 * loopback does not keep out. Root and the caller of sudo count as the owner.
 */
#ifndef SYNOD_KV_SERVER_ACCESS_OWNER_CHECK_H
#define SYNOD_KV_SERVER_ACCESS_OWNER_CHECK_H

#include <stdbool.h>
#include <stdint.h>

struct server_options;

/* The check at one listener. One that is all zero takes everybody for the owner. */
struct owner_check {
    bool active;
    int channel; /* from socket_owner_open */
    uint32_t sudo_uid;
};

/* Activates the check if the node is personal, the numeric `host` is on loopback, clients need no
 * certificate there, and the kernel can tell who connects. `tls` says that the listener has it. */
void owner_check_start(struct owner_check *check, const struct server_options *o, const char *host,
                       bool tls);
void owner_check_stop(struct owner_check *check);

/* Whether the accepted connection is the owner's. One that is already closed is not. */
bool owner_check_passes(const struct owner_check *check, int fd);

#endif

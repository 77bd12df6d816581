/*
 * socket_owner.c - see socket_owner.h.
 */
#include "net/socket_owner.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/time.h>
#include <unistd.h>

#include "net/address.h"
#include "net/listener.h"
#include "net/port.h"

enum { LOOPBACK_INTERFACE = 1 }; /* It has this index in every network namespace. */

/* Writes one end of a connection as sock_diag wants it, and returns its address family. */
static uint8_t write_end(struct sockaddr_in6 end, uint16_t *port, uint32_t host[4])
{
    listener_unmap(&end);
    *port = end.sin6_port; /* The port of IPv4 lies there, too. */
    if (end.sin6_family == AF_INET) {
        struct sockaddr_in four;
        memcpy(&four, &end, sizeof four);
        host[0] = four.sin_addr.s_addr;
    } else {
        memcpy(host, &end.sin6_addr, sizeof end.sin6_addr);
    }
    return (uint8_t) end.sin6_family;
}

/* Finds the owner of the socket at `local` that is connected to `remote`. */
static int ask(int channel, struct sockaddr_in6 local, struct sockaddr_in6 remote,
               uint32_t *ret_uid)
{
    struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 body;
    } request = {
        .head = {.nlmsg_len = sizeof request,
                 .nlmsg_type = SOCK_DIAG_BY_FAMILY,
                 .nlmsg_flags = NLM_F_REQUEST},
        .body = {.sdiag_protocol = IPPROTO_TCP,
                 .id = {.idiag_if = LOOPBACK_INTERFACE,
                        .idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}}},
    };
    struct {
        struct nlmsghdr head;
        struct inet_diag_msg body;
    } answer;
    struct inet_diag_sockid *id = &request.body.id;
    request.body.sdiag_family = write_end(local, &id->idiag_sport, id->idiag_src);
    (void) write_end(remote, &id->idiag_dport, id->idiag_dst); /* The family is the same. */
    /* The kernel has answered when send returns. */
    if (send(channel, &request, sizeof request, 0) < 0 ||
        recv(channel, &answer, sizeof answer, MSG_DONTWAIT) != (ssize_t) sizeof answer ||
        answer.head.nlmsg_type != SOCK_DIAG_BY_FAMILY) {
        return ERR_NOT_FOUND;
    }
    /* In other states, this is a listener or a later socket that has taken over the port. */
    const uint8_t state = answer.body.idiag_state;
    const bool connected =
        state == TCP_ESTABLISHED || state == TCP_FIN_WAIT1 || state == TCP_FIN_WAIT2;
    /* A socket that its process has closed has no inode, and may show root as its owner. */
    if (!connected || answer.body.idiag_inode == 0) {
        return ERR_NOT_FOUND;
    }
    *ret_uid = answer.body.idiag_uid;
    return OK;
}

static bool get_name(int fd, struct sockaddr_in6 *ret_name)
{
    return getsockname(fd, (struct sockaddr *) ret_name, &(socklen_t) {sizeof *ret_name}) == 0;
}

/* Connects `client` to `listener`, and returns whether the kernel names us as its owner. */
static bool knows_connection(int channel, int listener, int client)
{
    const struct timeval timeout = {.tv_sec = 1}; /* A firewall may drop the connection. */
    struct sockaddr_in6 to = {0};
    struct sockaddr_in6 from = {0};
    uint32_t uid;
    port_share(client);
    (void) setsockopt(client, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout); /* Optional. */
    if (!get_name(listener, &to) || connect(client, (struct sockaddr *) &to, sizeof to) != 0) {
        return false;
    }
    return get_name(client, &from) && ask(channel, from, to, &uid) == OK && uid == geteuid();
}

static bool passes_test(int channel, const struct sockaddr_storage *address)
{
    const int listener = socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int client = socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool passes = false;
    if (listener >= 0 && client >= 0 &&
        bind(listener, (const struct sockaddr *) address, sizeof *address) == 0) {
        passes = listen(listener, 1) == 0 && knows_connection(channel, listener, client);
    }
    if (listener >= 0) {
        (void) close(listener); /* This resets the connection, so no port stays taken. */
    }
    if (client >= 0) {
        (void) close(client); /* Nothing waits to be sent. */
    }
    return passes;
}

int socket_owner_open(const char *host, int *ret_channel)
{
    struct sockaddr_storage address;
    const int channel = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
    if (channel < 0) {
        return ERR_IO;
    }
    if (address_parse(host, 0, &address) != OK || !passes_test(channel, &address)) {
        (void) close(channel); /* Nothing waits to be sent. */
        return ERR_IO;
    }
    *ret_channel = channel;
    return OK;
}

int socket_owner_find(int channel, int fd, uint32_t *ret_uid)
{
    struct sockaddr_in6 ours = {0};
    struct sockaddr_in6 theirs = {0};
    if (!get_name(fd, &ours) ||
        getpeername(fd, (struct sockaddr *) &theirs, &(socklen_t) {sizeof theirs}) != 0) {
        return ERR_NOT_FOUND;
    }
    return ask(channel, theirs, ours, ret_uid);
}

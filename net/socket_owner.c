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
#include "net/tcp_table.h"

enum { LOOPBACK_INTERFACE = 1 }; /* It has this index in every network namespace. */

/* The socket at `local` that is connected to `remote`. */
struct search {
    struct sockaddr_in6 local;
    struct sockaddr_in6 remote;
    uint32_t uid; /* the result */
};

/* In other states, a socket is a listener, or a later one that has taken over the port. A socket
 * that its process has closed may show root as its owner. */
static bool is_connected(uint8_t state, bool closed)
{
    return !closed &&
           (state == TCP_ESTABLISHED || state == TCP_FIN_WAIT1 || state == TCP_FIN_WAIT2);
}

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

static bool ask_diag(int channel, struct search *search)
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
    request.body.sdiag_family = write_end(search->local, &id->idiag_sport, id->idiag_src);
    (void) write_end(search->remote, &id->idiag_dport, id->idiag_dst); /* The family is the same. */
    /* The kernel has answered when send returns. */
    if (send(channel, &request, sizeof request, 0) < 0 ||
        recv(channel, &answer, sizeof answer, MSG_DONTWAIT) != (ssize_t) sizeof answer ||
        answer.head.nlmsg_type != SOCK_DIAG_BY_FAMILY) {
        return false;
    }
    search->uid = answer.body.idiag_uid;
    return is_connected(answer.body.idiag_state, answer.body.idiag_inode == 0);
}

static bool is_end(const struct tcp_end *end, struct sockaddr_in6 address)
{
    const struct tcp_end other = tcp_end_of(address);
    return end->port == other.port && strcmp(end->host, other.host) == 0;
}

static bool row_matches(const struct tcp_row *row, void *ctx)
{
    struct search *search = ctx;
    search->uid = row->uid;
    return is_end(&row->local, search->local) && is_end(&row->remote, search->remote) &&
           is_connected(row->state, row->closed);
}

static bool ask(const struct socket_owner *owner, struct search *search)
{
    if (owner->source != SOCKET_OWNER_TABLE) {
        return owner->source == SOCKET_OWNER_DIAG && ask_diag(owner->channel, search);
    }
    /* Linux may skip a row if another socket goes away during the read, so a miss is repeated. */
    bool found = false;
    for (int pass = 0; !found && pass < 2; pass++) {
        found = tcp_table_find(ntohs(search->local.sin6_port), row_matches, search);
    }
    return found;
}

static bool get_name(int fd, struct sockaddr_in6 *ret_name)
{
    return getsockname(fd, (struct sockaddr *) ret_name, &(socklen_t) {sizeof *ret_name}) == 0;
}

/* Connects `client` to `listener`, and returns whether the kernel names us as its owner. */
static bool knows_connection(const struct socket_owner *owner, int listener, int client)
{
    const struct timeval timeout = {.tv_sec = 1}; /* A firewall may drop the connection. */
    struct search search = {0};
    port_share(client);
    (void) setsockopt(client, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout); /* Optional. */
    if (!get_name(listener, &search.remote) ||
        connect(client, (struct sockaddr *) &search.remote, sizeof search.remote) != 0) {
        return false;
    }
    return get_name(client, &search.local) && ask(owner, &search) && search.uid == geteuid();
}

static bool passes_test(const struct socket_owner *owner, const struct sockaddr_storage *address)
{
    const int listener = socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int client = socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool passes = false;
    if (listener >= 0 && client >= 0 &&
        bind(listener, (const struct sockaddr *) address, sizeof *address) == 0) {
        passes = listen(listener, 1) == 0 && knows_connection(owner, listener, client);
    }
    if (listener >= 0) {
        (void) close(listener); /* This resets the connection, so no port stays taken. */
    }
    if (client >= 0) {
        (void) close(client); /* Nothing waits to be sent. */
    }
    return passes;
}

struct socket_owner socket_owner_open(const char *host)
{
    struct sockaddr_storage address;
    if (address_parse(host, 0, &address) != OK) {
        return (struct socket_owner) {0};
    }
    struct socket_owner diag = {SOCKET_OWNER_DIAG,
                                socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG)};
    if (diag.channel >= 0) {
        if (passes_test(&diag, &address)) {
            return diag;
        }
        socket_owner_close(&diag);
    }
    const struct socket_owner table = {.source = SOCKET_OWNER_TABLE};
    return passes_test(&table, &address) ? table : (struct socket_owner) {0};
}

void socket_owner_close(struct socket_owner *owner)
{
    if (owner->source == SOCKET_OWNER_DIAG) {
        (void) close(owner->channel); /* Nothing waits to be sent. */
    }
    *owner = (struct socket_owner) {0};
}

int socket_owner_find(const struct socket_owner *owner, int fd, uint32_t *ret_uid)
{
    struct search search = {0};
    socklen_t size = sizeof search.local;
    if (!get_name(fd, &search.remote) ||
        getpeername(fd, (struct sockaddr *) &search.local, &size) != 0 || !ask(owner, &search)) {
        return ERR_NOT_FOUND;
    }
    *ret_uid = search.uid;
    return OK;
}

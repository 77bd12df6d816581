/*
 * tcp_table.h - reads /proc/net/tcp and tcp6, the kernel's lists of the TCP sockets in this network
 * namespace. On a machine with much memory, Linux needs several milliseconds for each list.
 */
#ifndef SYNOD_NET_TCP_TABLE_H
#define SYNOD_NET_TCP_TABLE_H

#include <netinet/in.h>
#include <stdint.h>

/* One end of a connection. An IPv4 address has its own form, even in a socket of IPv6. */
struct tcp_end {
    char host[INET6_ADDRSTRLEN];
    uint16_t port;
};

struct tcp_row {
    struct tcp_end local;
    struct tcp_end remote;
    uint8_t state; /* such as TCP_LISTEN */
    uint32_t uid;
    bool closed; /* No process has the socket any more. */
};

/* `address` may also hold an IPv4 address. */
struct tcp_end tcp_end_of(struct sockaddr_in6 address);

/* Calls `matches` for the sockets at this local port, and returns whether it has accepted one. */
bool tcp_table_find(uint16_t port, bool (*matches)(const struct tcp_row *row, void *ctx),
                    void *ctx);

#endif

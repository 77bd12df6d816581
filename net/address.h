/*
 * address.h - from a host, which is a name or a numeric address, to socket addresses, and to text.
 *
 * Nothing is cached. A lookup has a thread of its own, which nobody waits for. In libuv's pool two
 * names without an answer would hold up all others, and the end of the process.
 */
#ifndef SYNOD_NET_ADDRESS_H
#define SYNOD_NET_ADDRESS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/err.h"

enum { ADDRESSES_MAX = 16, ADDRESS_TEXT_SIZE = 272 };

struct uv_loop_s;
struct address_lookup;

struct address_text {
    char text[ADDRESS_TEXT_SIZE];
};

/* What a host stands for, in the order to try. */
struct addresses {
    struct sockaddr_storage at[ADDRESSES_MAX];
    uint32_t count;
    char why[128]; /* if there is none: "cannot resolve the name: ..." */
    bool temporary; /* The lookup has failed without saying that the name does not exist. */
    bool timed_out; /* The lookup has failed because the name service was silent. */
};

/* "host:port", or "[host]:port" for an IPv6 address. */
struct address_text address_text(const char *host, uint16_t port);

/* The reverse. Errors: ERR_INVALID (no host, no port from 1 to 65535, IPv6 without brackets). */
MUST_USE int address_split(const char *text, struct address_text *ret_host, uint16_t *ret_port);

/* Makes an address of a numeric host. Errors: ERR_INVALID (a name, or nothing of an address). */
MUST_USE int address_parse(const char *host, uint16_t port, struct sockaddr_storage *ret_address);

/* Whether only this machine can reach the numeric host. False for a name. */
bool address_is_loopback(const char *host);

/* Whether a listener on this host takes the connections to all addresses of the machine. */
bool address_is_wildcard(const char *host);

/* Returns where a client on this machine reaches a listener at HOST:PORT, so a wildcard becomes
 * 127.0.0.1. Our listeners on "::" also accept IPv4. Any other text stays as it is. */
struct address_text address_as_local(const char *text);

/* Tries whether a listener could take this numeric address now. Gives 0, or the errno. */
int address_try(const char *host, uint16_t port);

/* Finds the addresses of a host. It blocks for a name, so a loop uses address_lookup_start. */
void address_resolve(const char *host, uint16_t port, struct addresses *ret_addresses);

/* Chooses the address to listen on, as a numeric host: the first one that this machine has, IPv4
 * before IPv6. False if it has none of them. */
bool addresses_own(const struct addresses *addresses, struct address_text *ret_host);

/* As address_resolve, without blocking. The loop calls on_done once, with borrowed addresses; the
 * lookup is gone then. Each may cost a thread, so wait for one before you repeat it. */
struct address_lookup *address_lookup_start(struct uv_loop_s *loop, const char *host, uint16_t port,
                                            void (*on_done)(void *ctx, const struct addresses *),
                                            void *ctx);

/* Ends a lookup (NULL legal) without on_done. The next turn of the loop closes its handle. */
void address_lookup_cancel(struct address_lookup *lookup);

#endif

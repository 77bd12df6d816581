/*
 * port.c - see port.h.
 */
#include "net/port.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "base/mem.h"
#include "net/address.h"
#include "net/listener.h"

/* The columns of /proc/net/tcp, which proc(5) describes. */
enum { COLUMN_LOCAL = 1, COLUMN_REMOTE, COLUMN_STATE, COLUMN_INODE = 9, COLUMNS };
enum { WORD_DIGITS = 8 };

struct socket_end {
    char host[INET6_ADDRSTRLEN];
    uint16_t port;
};

void port_share(int fd)
{
    const int on = 1;
    (void) setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on); /* It cannot fail. */
}

int port_connect(struct uv_connect_s *request, struct uv_tcp_s *tcp, const struct sockaddr *to,
                 void (*on_connect)(struct uv_connect_s *request, int status))
{
    uv_os_fd_t fd;
    const int rv = uv_tcp_connect(request, tcp, to, on_connect);
    if (rv == 0 && uv_fileno((const uv_handle_t *) tcp, &fd) == 0) {
        port_share(fd);
    }
    return rv;
}

/* Reads "0100007F:094B", whose host is one or four words in this machine's byte order. */
static struct socket_end read_end(const char *text)
{
    const size_t digits = strcspn(text, ":");
    struct socket_end end = {.port = (uint16_t) strtoul(text + strlen(text) - 4, NULL, 16)};
    struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_addr.s6_addr[10] = 0xff};
    address.sin6_addr.s6_addr[11] = 0xff; /* A single word completes ::ffff:A. */
    for (size_t i = digits == WORD_DIGITS ? 3 : 0; i < 4; i++, text += WORD_DIGITS) {
        char word[WORD_DIGITS + 1] = "";
        memcpy(word, text, WORD_DIGITS);
        address.sin6_addr.s6_addr32[i] = (uint32_t) strtoul(word, NULL, 16);
    }
    listener_unmap(&address);
    ERR_IGNORE(uv_ip_name((const struct sockaddr *) &address, end.host, sizeof end.host));
    return end;
}

/* Returns whether the row shows a listener at the address. A connection there goes into `holder`.
 */
static bool read_row(char *row, const char *host, uint16_t port, struct port_holder *holder)
{
    const char *columns[COLUMNS];
    for (size_t i = 0; i < COLUMNS; i++) {
        columns[i] = strtok_r(row, " ", &row);
        if (columns[i] == NULL || strcmp(columns[0], "sl") == 0) {
            return false;
        }
    }
    const struct socket_end local = read_end(columns[COLUMN_LOCAL]);
    if (local.port != port || (strcmp(local.host, host) != 0 && !address_is_wildcard(local.host) &&
                               !address_is_wildcard(host))) {
        return false;
    }
    const struct socket_end remote = read_end(columns[COLUMN_REMOTE]);
    const struct address_text to = address_text(remote.host, remote.port);
    if (strcmp(columns[COLUMN_INODE], "0") != 0) {
        (void) snprintf(holder->text, sizeof holder->text,
                        "an open connection to %.60s holds the port ('ss -tp sport = %u' names its "
                        "program)",
                        to.text, port);
    } else if (holder->text[0] == '\0') {
        (void) snprintf(holder->text, sizeof holder->text,
                        "a closed connection to %.60s holds the port for up to a minute", to.text);
    }
    return strtoul(columns[COLUMN_STATE], NULL, 16) == TCP_LISTEN;
}

bool port_is_held(const char *host, uint16_t port, struct port_holder *ret_holder)
{
    static const char *const tables[] = {"/proc/net/tcp", "/proc/net/tcp6"};
    bool listens = false;
    if (address_try(host, port) != EADDRINUSE) {
        return false;
    }
    ret_holder->text[0] = '\0';
    for (size_t i = 0; i < ARRAY_SIZE(tables); i++) {
        char row[512];
        FILE *table = fopen(tables[i], "re");
        if (table == NULL) {
            continue;
        }
        while (!listens && fgets(row, sizeof row, table) != NULL) {
            listens = read_row(row, host, port, ret_holder);
        }
        (void) fclose(table); /* Nothing was written. */
    }
    return !listens && ret_holder->text[0] != '\0';
}

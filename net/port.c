/*
 * port.c - see port.h.
 */
#include "net/port.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include <uv.h>

#include "net/address.h"
#include "net/tcp_table.h"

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

struct holder_search {
    const char *host;
    struct port_holder *holder;
};

/* Returns whether the row shows a listener at the host. A connection there goes into `holder`. */
static bool is_listener(const struct tcp_row *row, void *ctx)
{
    const struct holder_search *search = ctx;
    struct port_holder *holder = search->holder;
    if (strcmp(row->local.host, search->host) != 0 && !address_is_wildcard(row->local.host) &&
        !address_is_wildcard(search->host)) {
        return false;
    }
    const struct address_text to = address_text(row->remote.host, row->remote.port);
    if (!row->closed) {
        (void) snprintf(holder->text, sizeof holder->text,
                        "an open connection to %.60s holds the port ('ss -tp sport = %u' names its "
                        "program)",
                        to.text, row->local.port);
    } else if (holder->text[0] == '\0') {
        (void) snprintf(holder->text, sizeof holder->text,
                        "a closed connection to %.60s holds the port for up to a minute", to.text);
    }
    return row->state == TCP_LISTEN;
}

bool port_is_held(const char *host, uint16_t port, struct port_holder *ret_holder)
{
    if (address_try(host, port) != EADDRINUSE) {
        return false;
    }
    ret_holder->text[0] = '\0';
    return !tcp_table_find(port, is_listener, &(struct holder_search) {host, ret_holder}) &&
           ret_holder->text[0] != '\0';
}

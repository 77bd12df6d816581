/*
 * cluster_ports.c - see cluster_ports.h.
 */
#include "tools/cli/cluster/cluster_ports.h"

#include <errno.h>

#include "base/mem.h"
#include "net/address.h"
#include "net/port.h"

enum {
    LISTENER_POLL_NS = 50 * 1000 * 1000,
    CONNECTION_POLL_NS = 500 * 1000 * 1000,
    FREE_POLLS = 20,      /* a node that was killed lets go of its lock a moment before its ports */
    PORT_WAIT_MS = 75000, /* Linux keeps the port of a closed connection for about 60 s. */
};

struct cluster_listeners cluster_listeners_of(const struct cluster *c)
{
    const struct config *config = c->config;
    const char *const lists[] = {
        config->node.listen_client[0] != '\0' ? config->node.listen_client
                                              : cli_address(c->cli, "", &config->listen_client),
        cli_address(c->cli, "", &config->listen_peer),
        config->node.listen_metrics,
    };
    struct cluster_listeners listeners = {0};
    for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
        struct url_list urls = {0};
        const char *cause;
        ERR_IGNORE(url_list_parse(lists[i], &urls, &cause)); /* The node says what is wrong. */
        for (uint32_t k = 0; k < urls.count; k++) {
            listeners.at[listeners.count++] = urls.at[k];
        }
    }
    return listeners;
}

#define OTHER_PORTS                                                                                \
    "choose other ports in your --config file, or with --base-port PORT (for make: BASE_PORT=PORT)"

static int await_address(struct cluster *c, const struct config_address *a, const sigset_t *signals)
{
    const uint64_t end_ms = cli_now_ms() + (c->port_wait_ms > 0 ? c->port_wait_ms : PORT_WAIT_MS);
    const char *what = cli_format(c->cli, "%s cannot listen on %s", c->config->self->name,
                                  cli_address(c->cli, "", a));
    struct addresses found;
    struct address_text own;
    address_resolve(a->host, a->port, &found);
    /* Of other trouble the node says what is wrong. */
    for (uint32_t polls = 0;
         addresses_own(&found, &own) && address_try(own.text, a->port) == EADDRINUSE; polls++) {
        struct port_holder holder;
        const bool held = polls >= FREE_POLLS && port_is_held(own.text, a->port, &holder);
        if (polls >= FREE_POLLS && !held && address_try(own.text, a->port) == EADDRINUSE) {
            return cli_fail(c->cli, CLI_PORT_IN_USE,
                            "%s: the address is in use, perhaps by another cluster; " OTHER_PORTS
                            ", or stop that cluster with 'synod cluster down --dir ITS_DIRECTORY'",
                            what);
        }
        if (held && cli_now_ms() >= end_ms) {
            return cli_fail(c->cli, CLI_PORT_IN_USE, "%s: %s; try again later, or " OTHER_PORTS,
                            what, holder.text);
        }
        if (held && polls == FREE_POLLS) {
            cli_note("%s yet: %s; waiting", what, holder.text);
        }
        const struct timespec pause = {.tv_nsec = held ? CONNECTION_POLL_NS : LISTENER_POLL_NS};
        const int number = sigtimedwait(signals, NULL, &pause);
        if (number > 0 && number != SIGCHLD) {
            c->interrupted = true;
            return cli_fail(c->cli, CLI_PORT_IN_USE, "%s: the address is still in use", what);
        }
    }
    return CLI_OK;
}

int cluster_await_ports(struct cluster *c, const sigset_t *signals)
{
    const struct cluster_listeners listeners = cluster_listeners_of(c);
    int code = CLI_OK;
    for (uint32_t i = 0; code == CLI_OK && i < listeners.count; i++) {
        struct address_text host;
        struct config_address a = {.host = host.text};
        const struct url *url = &listeners.at[i];
        if (!url->is_path && address_split(url->address, &host, &a.port) == OK) {
            code = await_address(c, &a, signals);
        }
    }
    return code;
}

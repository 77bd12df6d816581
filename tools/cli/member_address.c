/*
 * member_address.c - a member's advertised address as an endpoint, and whether it gets a password.
 */
#include <stdio.h>
#include <string.h>

#include "tools/cli/cli_internal.h"
#include "kv/config/config.h"
#include "kv/why/why.h"
#include "net/address.h"
#include "proto/configuration.pb-c.h"

const char *cli_without_scheme(const char *endpoint)
{
    const char *mark = strstr(endpoint, "://");
    return mark == NULL ? endpoint : mark + 3;
}

bool cli_same_address(const char *first, const char *second)
{
    return strcmp(address_as_local(cli_without_scheme(first)).text,
                  address_as_local(cli_without_scheme(second)).text) == 0;
}

const char *cli_member_endpoint(struct cli *cli, const Api__ConfigurationMember *m,
                                const char *like)
{
    struct address_text host;
    struct config_address a = {.host = host.text};
    /* A unix socket says nothing about the TLS of the members' ports. */
    const char *scheme = strstr(like, "://") == NULL || strncmp(like, "http", 4) != 0 ? ""
                         : client_speaks_tls(&cli->tls, like)                         ? "https://"
                                                                                      : "http://";
    bool has = !m->invited && address_split(m->client, &host, &a.port) == OK;
    return has ? cli_address(cli, scheme, &a) : NULL;
}

bool cli_hears_at(const Api__ConfigurationResponse *known, uint64_t member, const char *endpoint)
{
    const Api__ConfigurationMember *m = why_member(known, (uint32_t) member);
    const char *at = cli_without_scheme(endpoint);
    char loopback[sizeof "127.0.0.1:65535"] = "-";
    if (strncmp(at, "localhost:", strlen("localhost:")) == 0) {
        (void) snprintf(loopback, sizeof loopback, "127.0.0.1%s",
                        strchr(at, ':')); /* a port fits */
    }
    return m != NULL && why_hears(m) &&
           (cli_same_address(m->client, at) || cli_same_address(m->client, loopback));
}

bool cli_trusts(const struct cli *cli, const struct cli_node_status *rows, uint32_t given,
                uint64_t member, const char *endpoint)
{
    bool trusted = cli->login.user[0] == '\0' || client_speaks_tls(&cli->tls, endpoint);
    for (uint32_t i = 0; i < given; i++) {
        const Api__ConfigurationResponse *known = rows[i].known;
        trusted = trusted || cli_same_address(cli->endpoints[i], endpoint) ||
                  (known != NULL && cli_hears_at(known, known->node, cli->endpoints[i]) &&
                   cli_hears_at(known, member, endpoint));
    }
    return trusted;
}

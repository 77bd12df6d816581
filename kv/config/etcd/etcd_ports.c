/* etcd_ports.c - see etcd_ports.h. */
#include "kv/config/etcd/etcd_ports.h"

#include <errno.h>
#include <string.h>

#include "base/text/url.h"
#include "consensus/configuration.h"
#include "kv/config/etcd/etcd_translation.h"

/* How to replace the ports of one flag, and what was found there. */
struct ports {
    uint16_t (*reserve)(void); /* If this is NULL, each port 0 becomes `first`. */
    const char *first;         /* The flag's first port, or NULL if it has none. */
    bool fixed;                /* The flag had a port that was not 0. */
};

/* Rewrites the elements of a flag's list that have `prefix` before an http or https URL. */
static int replace(struct etcd_input *in, const char *flag, struct ports *ports, const char *prefix)
{
    struct etcd_translation t = {.in = in};
    struct etcd_value *v = &in->values[etcd_flag_find(bytes_str(flag))];
    const struct bytes head = bytes_str(text_in(in->arena, "%shttp", prefix));
    const char *rest = v->text;
    const char *list = "";
    for (uint32_t i = 0; i < MEMBERS_MAX && rest[0] != '\0'; i++) { /* No valid list is longer. */
        const char *url = etcd_list_next(&t, &rest);
        const char *colon = bytes_has_prefix(bytes_str(url), head) ? strrchr(url, ':') : NULL;
        const char *port = colon == NULL ? NULL : colon + 1;
        const bool any = port != NULL && (strcmp(port, "0") == 0 || strcmp(port, "0/") == 0);
        if (any && ports->reserve != NULL) {
            const uint16_t number = ports->reserve();
            if (number == 0) {
                return TEXT_FAIL(in->error, ERR_IO, "cannot find a free port for %s: %s", v->origin,
                                 strerror(errno));
            }
            port = text_in(in->arena, "%u", number);
        } else if (any && ports->first != NULL) {
            port = ports->first;
        }
        ports->first = ports->first != NULL ? ports->first : port;
        ports->fixed |= !any;
        url = any ? text_in(in->arena, "%.*s:%s", (int) (colon - url), url, port) : url;
        list = text_in(in->arena, "%s%s%s", list, url, rest[0] == '\0' ? "" : ",");
        v->text = any ? text_in(in->arena, "%s%s", list, rest) : v->text;
    }
    return OK;
}

/* If a flag's only element is `prefix` and a unix URL, this puts port 0 on loopback in the place of
 * that URL, and returns true. */
static bool replace_socket(struct etcd_input *in, const char *flag, const char *prefix)
{
    struct etcd_translation t = {.in = in};
    struct etcd_value *v = &in->values[etcd_flag_find(bytes_str(flag))];
    const char *rest = v->text;
    const char *first = etcd_list_next(&t, &rest);
    const char *cause;
    struct url url;
    if (first == NULL || rest[0] != '\0' || strncmp(first, prefix, strlen(prefix)) != 0) {
        return false;
    }
    if (url_parse(bytes_str(first + strlen(prefix)), &url, &cause) != OK || !url.is_path) {
        return false;
    }
    v->text =
        text_in(in->arena, "%shttp%s://127.0.0.1:0", prefix, url.security == URL_TLS ? "s" : "");
    etcd_input_note(in, "%s: a port on 127.0.0.1 takes the place of the unix socket", v->origin);
    return true;
}

int etcd_ports_choose(struct etcd_input *in, uint16_t (*reserve)(void))
{
    const char *own = text_in(in->arena, "%s=", etcd_input_value(in, "name")->text);
    const char *members = etcd_input_value(in, "initial-cluster")->text;
    if (strchr(members, '=') == strrchr(members, '=')) { /* It lists at most one member. */
        replace_socket(in, "initial-cluster", own);
        replace_socket(in, "initial-advertise-peer-urls", "");
        in->peer_socket = replace_socket(in, "listen-peer-urls", "");
    }
    struct ports peers = {.reserve = reserve};
    struct ports clients = peers;
    struct ports others = peers;
    int err = replace(in, "listen-peer-urls", &peers, "");
    err = err != OK ? err : replace(in, "listen-client-urls", &clients, "");
    err = err != OK ? err : replace(in, "listen-client-http-urls", &others, "");
    err = err != OK ? err : replace(in, "listen-metrics-urls", &others, "");
    in->any_peer_port = !peers.fixed;
    peers.reserve = clients.reserve = NULL;
    err = err != OK ? err : replace(in, "advertise-client-urls", &clients, "");
    err = err != OK ? err : replace(in, "initial-advertise-peer-urls", &peers, "");
    return err != OK ? err : replace(in, "initial-cluster", &peers, own);
}

/*
 * exposure.c - see exposure.h.
 */
#include "kv/server/access/exposure.h"

#include "kv/server/server.h"
#include "net/address.h"
#include "net/socket_owner.h"

enum exposure exposure_of(const struct server_options *o, const struct url *url, const char *host)
{
    const bool tls = url_speaks_tls(url, o->tls.cert != NULL);
    const bool demands_certificates = tls && o->tls.ca != NULL && o->tls_role == TLS_SERVER_STRICT;
    if (url->is_path || demands_certificates) {
        return EXPOSURE_NONE;
    }
    if (address_is_loopback(host)) {
        return o->allow_local || o->allow_open || o->as_etcd ? EXPOSURE_NONE : EXPOSURE_OWNER;
    }
    if (o->allow_open || o->as_etcd) {
        return EXPOSURE_INTENDED;
    }
    if (tls) {
        return o->tls_role == TLS_SERVER ? EXPOSURE_INTENDED : EXPOSURE_NEEDS_USERS;
    }
    return url->security == URL_PLAIN ? EXPOSURE_INTENDED : EXPOSURE_REFUSED;
}

enum exposure exposure_settle(enum exposure exposure, const char *host, bool node_is_open)
{
    if (exposure != EXPOSURE_OWNER) {
        return exposure;
    }
    if (node_is_open) { /* Other accounts would just take the open address. */
        return EXPOSURE_NONE;
    }
    struct socket_owner kernel = socket_owner_open(host);
    const bool tells = kernel.source != SOCKET_OWNER_NONE;
    socket_owner_close(&kernel);
    /* An address that the machine lacks has a refusal of its own. */
    return tells || address_try(host, 0) != 0 ? EXPOSURE_OWNER : EXPOSURE_OWNER_HIDDEN;
}

int exposure_check(const struct server_options *o, enum exposure exposure, const char *address,
                   bool users, struct error *error)
{
    if (exposure == EXPOSURE_OWNER_HIDDEN && !users) {
        return FAIL_ADVISE(error, ERR_INVALID,
                           CAUSE("the kernel does not tell who connects to %s, so this node cannot "
                                 "keep other accounts out while users are off",
                                 address),
                           ADVICE("to serve every account of this machine, set "
                                  "SYNOD_ALLOW_LOCAL=1"));
    }
    if (exposure == EXPOSURE_NEEDS_USERS && !users) {
        error_add(error, ERR_INVALID,
                  "anybody who reaches %s could read and change all keys, because clients need no "
                  "certificate and this node's data does not have users on",
                  address);
        error_advise(error, "set tls.ca to require certificates; if clients log in with passwords, "
                            "set tls.client_certs to optional, and run 'synod auth enable'");
    } else if (exposure == EXPOSURE_REFUSED) {
        error_add(error, ERR_INVALID,
                  "%s has no TLS, so others on the network could read and change the keys",
                  address);
        error_advise(error, "%s, but clients without a certificate are then cut off",
                     o->local_cluster != NULL
                         ? "the safe way is 'synod cluster down' and 'synod cluster up --tls'"
                         : "the safe way is 'synod cert' and --tls-dir (docs/guide/tls.md)");
    } else {
        return OK;
    }
    error_advise(error, "to serve everybody, set SYNOD_ALLOW_OPEN=1%s",
                 o->notify_socket != NULL ? " in /etc/default/synod" : "");
    return ERR_INVALID;
}

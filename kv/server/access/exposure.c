/*
 * exposure.c - see exposure.h.
 */
#include "kv/server/access/exposure.h"

#include "kv/server/server.h"
#include "net/address.h"

bool exposure_demands_certificates(const struct server_options *o)
{
    return o->tls.ca != NULL && o->tls_role == TLS_SERVER_STRICT;
}

enum exposure exposure_of(const struct server_options *o, const struct url *url, const char *host)
{
    const bool tls = url_speaks_tls(url, o->tls.cert != NULL);
    if (url->is_path || address_is_loopback(host) || (tls && exposure_demands_certificates(o))) {
        return EXPOSURE_NONE;
    }
    if (o->allow_open || o->as_etcd) {
        return EXPOSURE_INTENDED;
    }
    if (tls) {
        return o->tls_role == TLS_SERVER ? EXPOSURE_INTENDED : EXPOSURE_NEEDS_USERS;
    }
    return url->security == URL_PLAIN ? EXPOSURE_INTENDED : EXPOSURE_REFUSED;
}

int exposure_check(const struct server_options *o, enum exposure exposure, const char *address,
                   bool users, struct error *error)
{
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

/*
 * exposure.h - the rule that keeps a node closed: beyond loopback, it serves clients without a
 * certificate only if it is told to, or if it has TLS and its data has users on.
 *
 * A start, `serve --check` and `cluster restart` all ask here.
 */
#ifndef SYNOD_KV_SERVER_ACCESS_EXPOSURE_H
#define SYNOD_KV_SERVER_ACCESS_EXPOSURE_H

#include "base/error.h"
#include "base/text/url.h"

struct server_options;

/* What a client address means for other machines. */
enum exposure {
    EXPOSURE_NONE,        /* They cannot reach it, or they need a certificate. */
    EXPOSURE_INTENDED,    /* They need no certificate, and the settings say that this is meant. */
    EXPOSURE_NEEDS_USERS, /* It has TLS without a CA, so the node starts only with users on. */
    EXPOSURE_REFUSED,     /* It speaks plain text, so the node does not start. */
};

/* Whether the addresses that speak TLS admit only clients with a certificate. */
bool exposure_demands_certificates(const struct server_options *o);

/* Judges a client address of the node. `host` is the numeric host to which the URL leads. */
enum exposure exposure_of(const struct server_options *o, const struct url *url, const char *host);

/* Checks that the node may listen at `address`, which has this exposure. `users` says that they
 * are on in the node's data. Errors: ERR_INVALID. */
MUST_USE int exposure_check(const struct server_options *o, enum exposure exposure,
                            const char *address, bool users, struct error *error);

#endif

/*
 * exposure.h - the rule that keeps a node private until its owner says otherwise. Beyond loopback,
 * it serves clients without a certificate only if it is told to, or if it has TLS and its data has
 * users on. On loopback, it serves other accounts without a certificate only if it is told to, or
 * while users are on.
 *
 * A start, `serve --check` and `cluster restart` all ask here.
 */
#ifndef SYNOD_KV_SERVER_ACCESS_EXPOSURE_H
#define SYNOD_KV_SERVER_ACCESS_EXPOSURE_H

#include "base/error.h"
#include "base/text/url.h"

struct server_options;

/* Whom a client address lets in. */
enum exposure : uint8_t {
    EXPOSURE_NONE,         /* Other machines cannot reach it, or they need a certificate. */
    EXPOSURE_OWNER,        /* Like EXPOSURE_NONE, but other accounts need users (owner_check.h). */
    EXPOSURE_OWNER_HIDDEN, /* Like EXPOSURE_OWNER, but the kernel does not tell who connects. */
    EXPOSURE_INTENDED,     /* Other machines need no certificate, and the settings mean that. */
    EXPOSURE_NEEDS_USERS,  /* Other machines reach it with TLS, but need no certificate. */
    EXPOSURE_REFUSED,      /* Other machines reach it in plain text, so the node does not start. */
};

/* Whether a node with such an address starts only with users on, and keeps them on. */
static inline bool exposure_needs_users(enum exposure exposure)
{
    return exposure == EXPOSURE_NEEDS_USERS || exposure == EXPOSURE_OWNER_HIDDEN;
}

/* Judges a client address by itself. `host` is the numeric host to which the URL leads. */
enum exposure exposure_of(const struct server_options *o, const struct url *url, const char *host);

/* Completes the result of exposure_of, and asks the kernel if that matters. `node_is_open` says
 * that some client address of the node has EXPOSURE_INTENDED. */
enum exposure exposure_settle(enum exposure exposure, const char *host, bool node_is_open);

/* Checks that the node may listen at `address`, which has this exposure. `users` says that they
 * are on in the node's data. Errors: ERR_INVALID. */
MUST_USE int exposure_check(const struct server_options *o, enum exposure exposure,
                            const char *address, bool users, struct error *error);

#endif

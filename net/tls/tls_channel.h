/*
 * tls_channel.h - TLS between a client and a node: certificates of an authority, TLS 1.2 and 1.3.
 *
 * A context is what one end shows and whom it trusts. A channel is one end of one connection,
 * without its socket. No session is resumed, so each connection has its certificates checked, and
 * none is renegotiated. Any thread, one at a time for each object. `error` may be NULL.
 *
 * Not here: peers, which know each other by key (net/tls/tls.h); making certificates (tls_issue.h).
 */
#ifndef SYNOD_NET_TLS_TLS_CHANNEL_H
#define SYNOD_NET_TLS_TLS_CHANNEL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "base/err.h"

/* What a node answers, in plain text, to a client that does not speak TLS. */
#define TLS_ONLY "this port speaks TLS: use https://"

/* ---- Files */

/* Paths of PEM files. NULL: none. */
struct tls_files {
    const char *cert; /* the end's own, then those between it and the authority */
    const char *key;  /* without a password */
    const char *ca;   /* authorities of the other end. None: a node asks for no certificate, and a
                         client trusts those of the system */
    const char *crl;  /* revocation lists, which may also be in DER; they count only with `ca` */
    /* A node shows this second certificate to the peers that it dials (tls_proof.h). */
    const char *client_cert;
    const char *client_key;
};

/* Their contents. */
struct tls_texts {
    struct tls_files files;
    struct buf cert;
    struct buf key;
    struct buf ca;
    struct buf crl;
    struct buf client_cert;
    struct buf client_key;
};

/* Reads the files. Blocks. The caller releases `t`, also after a failure.
 * Errors, with a line in `error`: ERR_INVALID (a file cannot be read, or has more than 1 MiB; a
 * revocation list may have 16 MiB). */
int tls_texts_read(struct tls_texts *t, const struct tls_files *files, struct buf *error) MUST_USE;
void tls_texts_release(struct tls_texts *t);

/* ---- Context */

struct tls_context;

enum tls_role {
    TLS_CLIENT,
    TLS_SERVER,        /* a client may come without a certificate, but not with a bad one */
    TLS_SERVER_STRICT, /* with `ca`, it must have a good one */
};

/* The caller frees the context; its channels may outlive it. Only a client without `ca` blocks.
 * Errors, with a line in `error`: ERR_INVALID (a file is damaged or cut off, a key is weak, or it
 * does not belong to the certificate). */
int tls_context_new(const struct tls_texts *texts, enum tls_role role,
                    struct tls_context **ret_context, struct buf *error) MUST_USE;

/* Reads the files, and does the same. Blocks. */
int tls_context_open(const struct tls_files *files, enum tls_role role,
                     struct tls_context **ret_context, struct buf *error) MUST_USE;

/* One more of the same, for the caller to free; far cheaper. NULL gives NULL. */
struct tls_context *tls_context_copy(const struct tls_context *c);

void tls_context_free(struct tls_context *c); /* NULL legal */

struct tls_date {
    int64_t s;     /* since 1970 */
    char text[24]; /* "2031-01-02 03:04 UTC" */
};

/* Of a node's context: when the first of the certificates that the other end needs expires. */
struct tls_date tls_context_expiry(const struct tls_context *c);

/* Whether all of them are valid then. Errors, with a line in `error`: ERR_INVALID. */
int tls_context_check_dates(const struct tls_context *c, int64_t now_s, struct buf *error) MUST_USE;

/* Like tls_context_check_dates for `next`. But if `current` has expired too, keeping it would help
 * nobody, so a valid leaf with an expired issuer passes. */
int tls_context_check_renewal(const struct tls_context *next, int64_t now_s,
                              const struct tls_context *current, struct buf *error) MUST_USE;

/* Returns when the first CA that the context depends on expires, since 1970; 0 without a file. */
int64_t tls_context_ca_expiry_s(const struct tls_context *c);

/* Whether its certificate is for this name or numeric address. */
bool tls_context_covers(const struct tls_context *c, const char *host);

/* ---- Channel */

struct tls_channel;

/* `host`: the name or numeric address that a client has dialled; NULL at a node. */
struct tls_channel *tls_channel_new(const struct tls_context *context, const char *host);
void tls_channel_free(struct tls_channel *c); /* NULL legal */

/*
 * Takes bytes of the other end, and appends what they say to `plain`, which has no limit: at most
 * one record (16 KiB) more than `in` has. There may be output afterwards, also after an error.
 * Errors: ERR_EOF (the other end has said that it ends; `plain` still counts), ERR_MALFORMED
 * (tls_channel_reason says why; so it stays).
 */
int tls_channel_feed(struct tls_channel *c, struct bytes in, struct buf *plain) MUST_USE;

/* Takes all of `plain`, and gives all that is to be sent now; valid until the next such call. What
 * is given before the handshake is over waits for its end. */
struct bytes tls_channel_output(struct tls_channel *c, struct bytes plain);

/* Tells the other end that no more comes, with the next output. */
void tls_channel_end(struct tls_channel *c);

/* Whether the handshake is over. A client may still hear that its certificate is refused. */
bool tls_channel_secured(const struct tls_channel *c);

/* The common name in the other end's verified certificate, as UTF-8; borrowed. Empty if it showed
 * none, or one that has no common name, several, or a NUL in it. */
struct bytes tls_channel_name(const struct tls_channel *c);

/* Whether this newer context has revoked the certificate of a node's client, or no longer trusts
 * its CA. An expiry is nobody's decision, so it does not count. The handshake must be over. */
bool tls_channel_withdrawn(const struct tls_channel *c, const struct tls_context *context);

/* Whether the client has offered HTTP/1.1 in its handshake, whatever was chosen. */
bool tls_channel_offers_http1(const struct tls_channel *c);

/* Why the channel broke or is bound to, and what to do; else "". "It" is the other end. */
const char *tls_channel_reason(const struct tls_channel *c);

/* Whether the first bytes of a connection begin a handshake. */
bool tls_is_hello(struct bytes first);

#endif

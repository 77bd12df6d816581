/*
 * tls_proof.h - ties a node's own key to a certificate of an authority.
 *
 * Peers secure their connections with their own keys (tls.h). A proof is a certificate chain, and a
 * signature over such a key by the certificate's private key. The handshake has shown who holds the
 * node's key, so a copy of the proof is useless to anybody else.
 *
 *     size of the signature u32 | signature | certificates in DER, the node's own first
 */
#ifndef SYNOD_NET_TLS_TLS_PROOF_H
#define SYNOD_NET_TLS_TLS_PROOF_H

#include "net/tls/tls.h"
#include "net/tls/tls_channel.h"

enum { TLS_PROOF_MAX = 8 * 1024 };

/* What a certificate must say, besides coming from an authority. In each text, NULL and "" demand
 * nothing. */
struct tls_demands {
    const char *host;  /* it is for this name or numeric address, or for one in such a list */
    const char *names; /* its common name is in this list with commas */
    const char *hosts; /* it is for one of the hosts in this list */
    bool client;       /* it is valid for a client, rather than for a server */
    /* The other end has chosen this host itself. It can replace `host`, but only in a certificate
     * with key usages, because one without them may be a user's. */
    const char *claimed_host;
    const char *ca_setting; /* names the authorities in messages; NULL means tls.peer_ca */
};

/* Replaces the contents of `out` with the proof of the context's certificate for `key`. Errors,
 * with a line in `error`: ERR_INVALID (it exceeds TLS_PROOF_MAX, or the key cannot sign). */
MUST_USE int tls_proof_make(const struct tls_context *c, const uint8_t key[TLS_KEY_SIZE],
                            struct buf *out, struct buf *error);

/* Works like tls_proof_make for tls_files.client_cert. Without that file, the proof is empty. */
MUST_USE int tls_proof_make_client(const struct tls_context *c, const uint8_t key[TLS_KEY_SIZE],
                                   struct buf *out, struct buf *error);

/* Checks a proof for `key` against the context's authorities. Errors: ERR_INVALID; `why` then gets
 * a line in which "it" is the other end. */
MUST_USE int tls_proof_check(const struct tls_context *c, const uint8_t key[TLS_KEY_SIZE],
                             struct bytes proof, const struct tls_demands *demands,
                             struct buf *why);

/* Whether the context's authorities have issued the proof's certificate to a server at one of these
 * hosts. It may have expired, or be revoked. */
bool tls_proof_would_pass(const struct tls_context *c, struct bytes proof, const char *hosts);

/* Works like tls_channel_withdrawn for a proof that has passed an earlier check. */
bool tls_proof_withdrawn(const struct tls_context *c, struct bytes proof, bool client);

#endif

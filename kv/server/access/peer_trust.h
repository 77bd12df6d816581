/*
 * peer_trust.h - what certificates decide about peers, besides the check of tls.peer_ca in a hello.
 *
 * A member gets all data, so becoming one must not be easier than becoming a client. Without
 * tls.peer_ca, tls.ca therefore judges newcomers: the initial members until the bootstrap, and
 * nodes that join without a token. A member's key or a token needs no certificate, so an expired
 * one cuts no link.
 *
 * A cluster may have different CAs for servers and clients, and then no node could pass. So a node
 * demands a certificate only if its own would pass. The dates and the revocation of its own do not
 * count for that, because neither may open the cluster to others.
 */
#ifndef SYNOD_KV_SERVER_ACCESS_PEER_TRUST_H
#define SYNOD_KV_SERVER_ACCESS_PEER_TRUST_H

#include "kv/server/server_context.h"
#include "proto/wire_peer.h"

/* Whether tls.ca stands in for tls.peer_ca. It never does for a node with etcd's flags. */
bool peer_trust_uses_client_ca(const struct server_options *o);

/* Works like server_tls_prove, with tls.peer_cert or else with tls.cert. */
void peer_trust_prove(const struct server_context *context, const uint8_t *key, bool dials,
                      struct peer_hello *hello);

/* Checks the certificate in a newcomer's hello, and lets all other hellos pass. The node must have
 * a replica. Errors, with a line in `why`: ERR_INVALID. */
MUST_USE int peer_trust_check_newcomer(const struct server_context *context, const uint8_t *key,
                                       const struct peer_hello *hello, struct buf *why);

/* Copies of the certificates with which a peer has opened one connection. Zero means none. */
struct peer_proofs {
    struct blob *server;
    struct blob *client;
};

/* Replaces the copies with those of a hello that tls.peer_ca has accepted. */
void peer_proofs_keep(struct peer_proofs *p, const struct peer_hello *hello);
void peer_proofs_clear(struct peer_proofs *p);

/* Whether the newest files have revoked one of the certificates, or no longer trust its CA. */
bool peer_proofs_withdrawn(const struct peer_proofs *p, const struct server_context *context);

#endif

/*
 * server_tls.h - the certificates of a node, kept up to date: one object for its clients and one
 * for its peers. Also what the log and the metrics say about them, and about clients whose TLS
 * fails. Loop thread.
 *
 * A thread of its own reads the files, so a disk that hangs holds up nothing, not even the stop.
 */
#ifndef SYNOD_KV_SERVER_SERVER_TLS_H
#define SYNOD_KV_SERVER_SERVER_TLS_H

#include <stdint.h>

#include "base/buf.h"
#include "base/error.h"
#include "net/tls/tls_policy.h"
#include "net/tls/tls_proof.h"

enum { SERVER_TLS_WARN_S = 14 * 24 * 3600 }; /* before the certificate expires */

struct peer_hello;
struct server_tls;

struct server_tls_options {
    struct tls_files files;
    enum tls_role role;
    struct tls_policy policy; /* its names and hosts stay borrowed until server_tls_free */
    bool for_peers;
};

/* Reads the files, and follows them from then on; it copies the texts. Without files.cert there is
 * no TLS. Errors, with a line in `error`: ERR_INVALID (the files), ERR_IO (no thread). */
MUST_USE int server_tls_new(const struct server_tls_options *options, struct server_tls **ret_tls,
                            struct error *error);
void server_tls_free(struct server_tls *t); /* NULL legal */

/* Follows the files at these paths from now on; it copies them. Those that were NULL still are,
 * except for `crl`. The node keeps the old certificate until the new files are of use. */
void server_tls_move(struct server_tls *t, const struct tls_files *files);

struct server_tls_state {
    bool pending; /* The files of the last server_tls_move have not been judged yet. */
    bool refused; /* The files are unusable, and the node serves with earlier ones. */
};

struct server_tls_state server_tls_state(struct server_tls *t);

/* For a new connection, with the newest files. NULL without TLS. */
struct tls_channel *server_tls_accept(struct server_tls *t);

/* Counts a failed handshake. Logs it, unless the same was said in the last minute, or much else. */
void server_tls_failed(struct server_tls *t, const char *host, const char *reason);

/* Puts the proofs of the newest certificates for this key of the node into the hello. They are
 * empty without TLS, and valid until the next call. */
void server_tls_prove(struct server_tls *t, const uint8_t key[TLS_KEY_SIZE], bool dials,
                      struct peer_hello *hello);

/* Works like tls_proof_check with the newest authorities, of which there must be some. */
MUST_USE int server_tls_check(struct server_tls *t, const uint8_t key[TLS_KEY_SIZE],
                              struct bytes proof, const struct tls_demands *demands,
                              struct buf *why);

/* Works like tls_proof_would_pass with the newest authorities. */
bool server_tls_would_pass(struct server_tls *t, struct bytes proof, const char *hosts);

/* Counts how often new files have taken effect. After a change, the caller checks its connections
 * with the next two, which work like tls_channel_withdrawn and tls_proof_withdrawn. */
uint64_t server_tls_reloads(struct server_tls *t);
bool server_tls_client_withdrawn(struct server_tls *t, const struct tls_channel *channel);
bool server_tls_peer_withdrawn(struct server_tls *t, struct bytes proof, bool client);

/* When the certificate in use expires, since 1970; 0 without TLS. */
int64_t server_tls_expiry_s(struct server_tls *t);

/* Returns tls_context_ca_expiry_s of the files in use, or 0 without TLS. */
int64_t server_tls_ca_expiry_s(struct server_tls *t);

void server_tls_metrics(struct server_tls *t, struct buf *out);

#endif

/*
 * tls_internal.h - what the files of net/tls/ share.
 */
#ifndef SYNOD_NET_TLS_TLS_INTERNAL_H
#define SYNOD_NET_TLS_TLS_INTERNAL_H

#include "net/tls/tls.h"
#include "net/tls/tls_channel.h"

struct X509_VERIFY_PARAM_st;
struct asn1_string_st;
struct bio_st;
struct evp_pkey_st;
struct ssl_ctx_st;
struct stack_st_X509;
struct tls_policy;
struct x509_st;
struct x509_store_ctx_st;
struct x509_store_st;

struct tls_identity {
    struct ssl_ctx_st *context; /* of both roles */
    uint8_t key[TLS_KEY_SIZE];
};

struct tls_context {
    struct ssl_ctx_st *context;
    struct tls_date begin; /* of the time in which the certificates that it needs are valid */
    struct tls_date end;
    int64_t ca_expiry_s;
    struct ssl_ctx_st *outgoing; /* shows tls_files.client_cert; NULL if there is none */
};

/* ---- tls.c */

/* As tls_init, for any context. */
void tls_attach(struct tls *s, struct ssl_ctx_st *context, bool accepted, struct buf *out);

/* For each message of TLS itself between peers; ctx: the struct tls. */
void tls_on_message(int writing, int version, int type, const void *data, size_t size,
                    struct ssl_st *ssl, void *ctx);

/* ---- tls_revocations.c */

/* Adds the revocation lists in the text of a file to a store that has none yet. Errors, with a line
 * in `error`: ERR_INVALID. */
int tls_revocations_add(struct x509_store_st *store, const char *path, const struct buf *text,
                        struct buf *error) MUST_USE;

/* Returns a certificate of `shown` that one of the store's lists revokes, or NULL. */
struct x509_st *tls_first_revoked(struct x509_store_st *store,
                                  const struct stack_st_X509 *shown);

/* ---- tls_access.c */

/* Whether the certificate is for one of these hosts, or has one of these common names. The lists
 * have commas, and one that is NULL or empty accepts any certificate. */
bool tls_covers_any(struct x509_st *x, const char *hosts);
bool tls_has_any_name(const struct x509_st *x, const char *names);

/* ---- tls_chain.c */

/* Makes the context also demand the policy's names and hosts. The policy is borrowed. */
void tls_chain_restrict(struct ssl_ctx_st *context, const struct tls_policy *policy);

/* Makes the context accept the certificate chains that Go accepts, and tell clients the names of
 * its authorities. `trusted`, which is borrowed, holds the certificates of the context's store. */
void tls_chain_setup(struct ssl_ctx_st *context, struct stack_st_X509 *trusted);

/* Whether the chain in `store` is valid for this extended key usage. Otherwise the store's error
 * says why not. */
bool tls_chain_verify(struct x509_store_ctx_st *store, uint32_t purpose);

enum tls_dates { TLS_CHECK_DATES, TLS_IGNORE_DATES };

/* Works like tls_chain_verify outside a handshake, for a client's or a server's certificates, of
 * which the leaf is the first. Returns X509_V_OK, or the reason. */
int tls_chain_check(const struct tls_context *c, struct stack_st_X509 *shown, bool client,
                    enum tls_dates dates);

/* ---- tls_channel.c */

/* Appends the certificate's common name as UTF-8, unless it has none, several, or a NUL in it.
 * `x` may be NULL. */
void tls_common_name(const struct x509_st *x, struct buf *out);

/* The ALPN callback of a node's channels. */
int tls_choose_protocol(struct ssl_st *ssl, const uint8_t **ret_name, uint8_t *ret_size,
                        const uint8_t *offered, unsigned size, void *ctx);

/* ---- tls_expiry.c */

/* An invalid date counts as expired. */
bool tls_has_expired(const struct x509_st *x);

/* Whether two certificates have the same subject and key. */
bool tls_same_authority(const struct x509_st *a, const struct x509_st *b);

/* Narrows c->begin and c->end to the dates of those certificates of `shown` that the other end
 * needs. The context has its CAs already. */
void tls_dates_narrow(struct tls_context *c, struct ssl_ctx_st *shown);

/* Returns when the first of these CAs that matters expires, in seconds since 1970. The context has
 * its own certificates already. */
int64_t tls_trust_expiry_s(struct ssl_ctx_st *context, struct stack_st_X509 *trusted);

/* ---- tls_judge.c */

struct tls_verdict {
    int reason;              /* X509_V_OK, or why the chain is refused */
    struct x509_st *culprit; /* the certificate that the reason is about; borrowed */
};

/* Judges a chain that begins with the leaf and ends with a trusted certificate. `wanted` has the
 * security level and the host, and `purpose` is an extended key usage. */
struct tls_verdict tls_judge(struct stack_st_X509 *chain, const struct X509_VERIFY_PARAM_st *wanted,
                             uint32_t purpose);

/* ---- tls_identity.c */

/* Makes a file of what was written to `text`, a BIO in memory: durable, and whole or not at all.
 * A secret one is for its owner alone, and never replaces another. False: errno says why. */
bool tls_file_write(const char *path, struct bio_st *text, bool secret);

/* Without this OpenSSL asks at the terminal for the password of a key that has one. */
int tls_no_password(char *to, int size, int writing, void *ctx);

/* ---- tls_context.c. What gives a pointer gives NULL after a failure, and a line in `error`. */

/* Keeps OpenSSL from reading openssl.cnf, so that a program behaves alike on every machine. */
void tls_ignore_openssl_cnf(void);

/* `text` gets the file; the caller releases it. Errors: as tls_texts_read. NULL: an empty one. */
int tls_file_read(const char *path, struct buf *text, struct buf *error) MUST_USE;

/* Returns a BIO from which OpenSSL can read the PEM in the text of a file. The caller frees it. */
struct bio_st *tls_pem_reader_new(const struct buf *text);

/* All certificates in the text of a file, at least one; or its key. The caller frees them. */
struct stack_st_X509 *tls_parse_certificates(const char *path, const struct buf *text,
                                             struct buf *error);
struct evp_pkey_st *tls_parse_key(const char *path, const struct buf *text, struct buf *error);

struct tls_date tls_date_of(const struct asn1_string_st *moment);

/* Whether the certificate is for this name or numeric address. */
bool tls_certificate_covers(struct x509_st *x, const char *host);

/* Cuts the first element off a list with commas, and returns it without the spaces around it. */
struct bytes tls_list_next(struct bytes *list);

/* Appends a line, forgets OpenSSL's errors, and returns ERR_INVALID. */
int tls_fail(struct buf *error, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* What OpenSSL has found first. */
const char *tls_error_text(void);

#endif

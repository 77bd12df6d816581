/* tls_proof.c - see tls_proof.h. */
#include "net/tls/tls_proof.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "net/tls/tls_internal.h"

/* TLS signs only texts that are longer, so neither kind of signature can pass for the other. */
#define LABEL "synod peer key"

enum { SIGNATURE_SIZE_MAX = 2048 };

struct statement {
    uint8_t bytes[sizeof LABEL + TLS_KEY_SIZE];
};

static struct statement statement_of(const uint8_t key[TLS_KEY_SIZE])
{
    struct statement s = {LABEL};
    memcpy(s.bytes + sizeof LABEL, key, TLS_KEY_SIZE);
    return s;
}

/* Ed25519 and Ed448 bring their own hash. */
static const EVP_MD *digest_for(const EVP_PKEY *key)
{
    return EVP_PKEY_is_a(key, "ED25519") == 1 || EVP_PKEY_is_a(key, "ED448") == 1 ? NULL
                                                                                  : EVP_sha256();
}

static bool certificate_append(const X509 *x, struct buf *out)
{
    uint8_t *der = NULL;
    const int size = i2d_X509(x, &der);
    const bool good = size > 0 && buf_append(out, der, (size_t) size) == OK;
    OPENSSL_free(der);
    return good;
}

static int prove(SSL_CTX *context, const uint8_t key[TLS_KEY_SIZE], struct buf *out,
                 struct buf *error)
{
    const struct statement statement = statement_of(key);
    EVP_PKEY *signer = SSL_CTX_get0_privatekey(context);
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    uint8_t head[4 + SIGNATURE_SIZE_MAX];
    size_t size = SIGNATURE_SIZE_MAX;
    bool good = EVP_DigestSignInit(md, NULL, digest_for(signer), NULL, signer) == 1 &&
                EVP_DigestSign(md, head + 4, &size, statement.bytes, sizeof statement.bytes) == 1;
    EVP_MD_CTX_free(md);
    buf_clear(out);
    if (!good) {
        return tls_fail(error, "the key of the peer certificate cannot sign: %s", tls_error_text());
    }
    STACK_OF(X509) *chain = NULL;
    (void) SSL_CTX_get0_chain_certs(context, &chain); /* never fails */
    enc_put_u32(head, (uint32_t) size);
    good = buf_append(out, head, 4 + size) == OK &&
           certificate_append(SSL_CTX_get0_certificate(context), out);
    for (int i = 0; good && i < sk_X509_num(chain); i++) {
        good = certificate_append(sk_X509_value(chain, i), out);
    }
    if (!good || out->size > TLS_PROOF_MAX) {
        buf_clear(out);
        return tls_fail(error,
                        "the peer certificate and its chain have more than %d bytes; leave out the "
                        "CA's own certificate",
                        TLS_PROOF_MAX);
    }
    return OK;
}

int tls_proof_make(const struct tls_context *c, const uint8_t key[TLS_KEY_SIZE], struct buf *out,
                   struct buf *error)
{
    return prove(c->context, key, out, error);
}

int tls_proof_make_client(const struct tls_context *c, const uint8_t key[TLS_KEY_SIZE],
                          struct buf *out, struct buf *error)
{
    buf_clear(out);
    return c->outgoing == NULL ? OK : prove(c->outgoing, key, out, error);
}

/* Returns all certificates, for the caller to free, or NULL if the bytes are anything else. */
static STACK_OF(X509) * certificates_read(struct bytes der)
{
    STACK_OF(X509) *all = sk_X509_new_null();
    const uint8_t *at = der.data;
    do {
        X509 *x = d2i_X509(NULL, &at, der.data + der.size - at);
        if (x == NULL) {
            sk_X509_pop_free(all, X509_free);
            return NULL;
        }
        const int count = sk_X509_push(all, x);
        ASSERT(count > 0); /* only memory can lack */
    } while (at < der.data + der.size);
    return all;
}

/* Works like certificates_read for a whole proof. The signature is borrowed. */
static STACK_OF(X509) * proof_read(struct bytes proof, struct bytes *ret_signature)
{
    struct reader in;
    reader_init(&in, proof);
    *ret_signature = reader_bytes(&in, reader_u32(&in));
    if (in.failed || proof.size > TLS_PROOF_MAX) {
        return NULL;
    }
    return certificates_read(reader_bytes(&in, reader_left(&in)));
}

static bool covers_claimed_host(X509 *x, const char *host)
{
    const bool has_usages = (X509_get_extension_flags(x) & EXFLAG_XKUSAGE) != 0;
    return has_usages && host != NULL && host[0] != '\0' && tls_covers_any(x, host);
}

static bool has_signed(const X509 *x, const uint8_t key[TLS_KEY_SIZE], struct bytes signature)
{
    const struct statement statement = statement_of(key);
    EVP_PKEY *signer = X509_get0_pubkey(x);
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    const bool good = EVP_DigestVerifyInit(md, NULL, digest_for(signer), NULL, signer) == 1 &&
                      EVP_DigestVerify(md, signature.data, signature.size, statement.bytes,
                                       sizeof statement.bytes) == 1;
    EVP_MD_CTX_free(md);
    return good;
}

int tls_proof_check(const struct tls_context *c, const uint8_t key[TLS_KEY_SIZE],
                    struct bytes proof, const struct tls_demands *demands, struct buf *why)
{
    const char *ca = demands->ca_setting != NULL ? demands->ca_setting : "tls.peer_ca";
    if (proof.size == 0) {
        return tls_fail(why,
                        "it presents no certificate, and this node requires one from a CA in %s",
                        ca);
    }
    struct bytes signature;
    STACK_OF(X509) *shown = proof_read(proof, &signature);
    if (shown == NULL) {
        return tls_fail(why, "its certificate is malformed");
    }
    X509 *x = sk_X509_value(shown, 0);
    char who[80] = "";
    (void) X509_NAME_oneline(X509_get_subject_name(x), who, sizeof who); /* cuts and escapes */
    const int reason = tls_chain_check(c, shown, demands->client, TLS_CHECK_DATES);
    int err = OK;
    if (reason != X509_V_OK) {
        err = tls_fail(why, "its certificate (%s) is not valid for a %s under %s: %s", who,
                       demands->client ? "client" : "server", ca,
                       X509_verify_cert_error_string(reason));
    } else if (!has_signed(x, key, signature)) {
        err = tls_fail(why, "it does not hold the key of its certificate (%s)", who);
    } else if (!tls_covers_any(x, demands->host) &&
               !covers_claimed_host(x, demands->claimed_host)) {
        err = tls_fail(why, "its certificate (%s) is not valid for %s", who, demands->host);
    } else if (!tls_has_any_name(x, demands->names)) {
        err = tls_fail(why, "the name in its certificate (%s) is not in tls.peer_names", who);
    } else if (!tls_covers_any(x, demands->hosts)) {
        err = tls_fail(why, "its certificate (%s) matches no host in tls.peer_hosts", who);
    }
    sk_X509_pop_free(shown, X509_free);
    ERR_clear_error(); /* otherwise the next stream would take them for its own */
    return err;
}

bool tls_proof_would_pass(const struct tls_context *c, struct bytes proof, const char *hosts)
{
    struct bytes signature;
    STACK_OF(X509) *shown = proof_read(proof, &signature);
    bool passes = false;
    if (shown != NULL) {
        const int reason = tls_chain_check(c, shown, false, TLS_IGNORE_DATES);
        passes = (reason == X509_V_OK || reason == X509_V_ERR_CERT_REVOKED) &&
                 tls_covers_any(sk_X509_value(shown, 0), hosts);
    }
    sk_X509_pop_free(shown, X509_free);
    ERR_clear_error();
    return passes;
}

bool tls_proof_withdrawn(const struct tls_context *c, struct bytes proof, bool client)
{
    struct bytes signature;
    STACK_OF(X509) *shown = proof_read(proof, &signature);
    ASSERT(shown != NULL);
    const int reason = tls_chain_check(c, shown, client, TLS_IGNORE_DATES);
    sk_X509_pop_free(shown, X509_free);
    return reason != X509_V_OK;
}

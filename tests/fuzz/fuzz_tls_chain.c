/*
 * fuzz_tls_chain.c - a client shows any web of certificates, whose names and keys repeat.
 *
 * Each byte describes a certificate. The node trusts the first, the second is the client's own, and
 * the client shows the others with it. It must get in exactly if a path of valid signatures by
 * unexpired authorities leads to its own.
 *
 * run-tests: 150 inputs
 */
#include "tests/fuzz/fuzz.h"

#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/tls/tls_internal.h"

enum { NAME = 1, KEY = 2, ISSUER_NAME = 4, ISSUER_KEY = 8, NOT_CA = 0x30, EXPIRED = 0xc0 };
enum { CERTIFICATES_MAX = 5 };

static EVP_PKEY *keys[2];

static bool has(uint8_t kind, unsigned bits)
{
    return (kind & bits) == bits;
}

static void name_set(X509 *x, int (*set)(X509 *, const X509_NAME *), bool second)
{
    const uint8_t *text = (const uint8_t *) (second ? "b" : "a");
    X509_NAME *name = X509_NAME_new();
    ASSERT(X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, text, -1, -1, 0) == 1);
    ASSERT(set(x, name) == 1);
    X509_NAME_free(name);
}

static X509 *certificate_new(uint8_t kind, size_t serial)
{
    X509 *x = X509_new();
    BASIC_CONSTRAINTS constraints = {.ca = has(kind, NOT_CA) ? 0 : 0xff};
    name_set(x, X509_set_subject_name, has(kind, NAME));
    name_set(x, X509_set_issuer_name, has(kind, ISSUER_NAME));
    const char *end = has(kind, EXPIRED) ? "700102000000Z" : "99991231235959Z";
    const bool good = X509_set_version(x, X509_VERSION_3) == 1 &&
                      ASN1_INTEGER_set(X509_get_serialNumber(x), (long) serial + 1) == 1 &&
                      ASN1_TIME_set_string(X509_getm_notBefore(x), "700101000000Z") == 1 &&
                      ASN1_TIME_set_string(X509_getm_notAfter(x), end) == 1 &&
                      X509_add1_ext_i2d(x, NID_basic_constraints, &constraints, 1, 0) == 1 &&
                      X509_set_pubkey(x, keys[has(kind, KEY)]) == 1 &&
                      X509_sign(x, keys[has(kind, ISSUER_KEY)], EVP_sha256()) > 0;
    ASSERT(good);
    return x;
}

static bool model_accepts(const uint8_t *kinds, size_t count)
{
    bool valid[CERTIFICATES_MAX] = {!has(kinds[0], EXPIRED)};
    for (size_t step = 0; step < count * count * count; step++) {
        const size_t issuer = step % count;
        const size_t i = step / count % count;
        valid[i] =
            valid[i] || (valid[issuer] && !has(kinds[issuer], NOT_CA) && !has(kinds[i], EXPIRED) &&
                         (kinds[i] >> 2 & (NAME | KEY)) == (kinds[issuer] & (NAME | KEY)));
    }
    return valid[1];
}

/* Frees both ends. */
static bool shake_hands(SSL *node, SSL *client)
{
    BIO *one = NULL;
    BIO *other = NULL;
    int done = 0;
    ASSERT(BIO_new_bio_pair(&one, 0, &other, 0) == 1);
    SSL_set_bio(node, one, one);
    SSL_set_bio(client, other, other);
    for (int round = 0; round < 2; round++) {
        (void) SSL_connect(client); /* the node's verdict counts */
        done = SSL_accept(node);
    }
    SSL_free(node);
    SSL_free(client);
    return done == 1;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (keys[0] == NULL) {
        keys[0] = EVP_EC_gen("P-256");
        keys[1] = EVP_EC_gen("P-256");
    }
    const size_t count = u64_min(size, CERTIFICATES_MAX);
    if (count < 2) {
        return 0;
    }
    SSL_CTX *node = SSL_CTX_new(TLS_method());
    SSL_CTX *client = SSL_CTX_new(TLS_method());
    STACK_OF(X509) *trusted = sk_X509_new_null();
    X509 *root = certificate_new(data[0], 0);
    X509 *own = certificate_new(data[1], 1);
    ASSERT(sk_X509_push(trusted, root) == 1);
    ASSERT(X509_STORE_add_cert(SSL_CTX_get_cert_store(node), root) == 1);
    ASSERT(SSL_CTX_use_cert_and_key(node, root, keys[has(data[0], KEY)], NULL, 1) == 1);
    ASSERT(SSL_CTX_use_cert_and_key(client, own, keys[has(data[1], KEY)], NULL, 1) == 1);
    for (size_t i = 2; i < count; i++) {
        ASSERT(SSL_CTX_add0_chain_cert(client, certificate_new(data[i], i)) == 1);
    }
    SSL_CTX_set_verify(node, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    tls_chain_setup(node, trusted);
    ASSERT(shake_hands(SSL_new(node), SSL_new(client)) == model_accepts(data, count));
    sk_X509_pop_free(trusted, X509_free);
    X509_free(own);
    SSL_CTX_free(node);
    SSL_CTX_free(client);
    return 0;
}

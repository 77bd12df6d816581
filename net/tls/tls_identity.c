/*
 * tls_identity.c - the key pair of a node: its file, and what OpenSSL wants made of it.
 *
 * The file has the private key and, behind it, the public one, both as PEM. A private key is 32
 * bytes of which any value is good, so only the second half shows that the first one is not
 * damaged.
 */

#include "net/tls/tls_internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#include "base/assert.h"
#include "base/durable.h"
#include "base/mem.h"

/* More than any certificate around one key; OpenSSL's own limit is 100 kB. */
enum { CERTIFICATE_SIZE_MAX = 2048 };

/* ---- The file */

#define RESTORE_KEY "restore it from a copy of the data directory"

/* `advice` may be empty. */
static int key_error(struct error *error, const char *path, int err, const char *cause,
                     const char *advice)
{
    return FAIL_ADVISE(error, err, CAUSE("key file %s: %s", path, cause), ADVICE("%s", advice));
}

static int system_error(struct error *error, const char *path)
{
    int number = errno;
    if (error != NULL) {
        error->number = number;
    }
    return key_error(error, path, number == ENOSPC ? ERR_NO_SPACE : ERR_IO, strerror(number), "");
}

bool tls_file_write(const char *path, BIO *text, bool secret)
{
    char *data = NULL;
    size_t size = (size_t) BIO_get_mem_data(text, &data);
    const struct durable_file file = {
        .path = path, .mode = secret ? 0600 : 0644, .exclusive = secret};
    return durable_write(file, bytes_of(data, size));
}

int tls_identity_create(const char *path, struct error *error)
{
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
    BIO *text = BIO_new(BIO_s_mem());
    bool good = PEM_write_bio_PKCS8PrivateKey(text, key, NULL, NULL, 0, NULL, NULL) == 1 &&
                PEM_write_bio_PUBKEY(text, key) == 1;
    ASSERT(good); /* only without memory or entropy */
    int err = OK;
    if (!tls_file_write(path, text, true)) {
        err = errno == EEXIST ? key_error(error, path, ERR_EXISTS, "it already exists", "")
                              : system_error(error, path);
    }
    BIO_free(text);
    EVP_PKEY_free(key);
    return err;
}

int tls_no_password(char *to, int size, int writing, void *ctx)
{
    (void) to;
    (void) size;
    (void) writing;
    (void) ctx;
    return -1;
}

/* Both halves of the file, if they belong together; NULL if not. `ret_number` gets the errno of a
 * failed read, or 0. */
static EVP_PKEY *key_read(FILE *file, int *ret_number)
{
    char text[DURABLE_BLOCK_SIZE] = "";
    const ssize_t size = durable_read(fileno(file), text, sizeof text, 0);
    *ret_number = size < 0 ? errno : 0;
    BIO *in = BIO_new_mem_buf(text, size < 0 ? 0 : (int) size);
    ASSERT(in != NULL);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(in, NULL, tls_no_password, NULL);
    EVP_PKEY *public_key = PEM_read_bio_PUBKEY(in, NULL, tls_no_password, NULL);
    BIO_free(in);
    OPENSSL_cleanse(text, sizeof text);
    bool good = key != NULL && public_key != NULL && EVP_PKEY_is_a(key, "ED25519") == 1 &&
                EVP_PKEY_eq(key, public_key) == 1;
    EVP_PKEY_free(public_key);
    if (!good) {
        EVP_PKEY_free(key);
        return NULL;
    }
    return key;
}

static int key_open(const char *path, bool mends, EVP_PKEY **ret_key, struct error *error)
{
    struct stat st;
    int err = OK;
    FILE *file = fopen(path, "re");
    if (file == NULL && errno == ENOENT) {
        return key_error(error, path, ERR_NOT_FOUND,
                         "it is missing, and the other nodes know this one by it", RESTORE_KEY);
    }
    if (file == NULL) {
        return system_error(error, path);
    }
    if (fstat(fileno(file), &st) != 0) {
        err = system_error(error, path);
    } else if ((st.st_mode & S_IRWXO) != 0 || (mends && (st.st_mode & S_IRWXG) != 0 &&
                                               fchmod(fileno(file), S_IRUSR | S_IWUSR) != 0)) {
        err = key_error(error, path, ERR_INVALID,
                        "other users may read or change it, and could pose as this node with it",
                        "run chmod 600 on it; if its file system ignores modes, as a Windows drive "
                        "does, move the data directory to another");
    } else {
        int number = 0;
        *ret_key = key_read(file, &number);
        if (number != 0) {
            errno = number;
            err = system_error(error, path);
            err = errno_is_medium(number) ? ERR_CORRUPT : err;
        } else if (*ret_key == NULL) {
            err = key_error(
                error, path, ERR_CORRUPT,
                "it is damaged (no Ed25519 key pair), and the other nodes know this one by it",
                RESTORE_KEY);
        }
    }
    (void) fclose(file); /* nothing was written */
    return err;
}

/* ---- What OpenSSL wants */

/* A certificate that says nothing but the key. */
static X509 *certificate_new(EVP_PKEY *key)
{
    X509 *x = X509_new();
    /* These fail only without memory. */
    bool good = x != NULL && ASN1_TIME_set_string(X509_getm_notBefore(x), "19700101000000Z") == 1 &&
                ASN1_TIME_set_string(X509_getm_notAfter(x), "99991231235959Z") == 1 &&
                X509_set_pubkey(x, key) == 1 && X509_sign(x, key, NULL) > 0;
    ASSERT(good);
    return x;
}

/* Accepts every certificate: the handshake proves that the other end has the key, and the owner of
 * the stream decides who is welcome. */
static int any_certificate(X509_STORE_CTX *store, void *ctx)
{
    (void) store;
    (void) ctx;
    return 1;
}

static SSL_CTX *context_new(EVP_PKEY *key)
{
    tls_ignore_openssl_cnf(); /* the call also links that constructor into the program */
    SSL_CTX *ctx = SSL_CTX_new(TLS_method());
    ASSERT(ctx != NULL);
    X509 *certificate = certificate_new(key);
    bool good = SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION) == 1 &&
                SSL_CTX_set_ciphersuites(ctx, "TLS_AES_128_GCM_SHA256") == 1 &&
                SSL_CTX_set1_groups_list(ctx, "X25519") == 1 &&
                SSL_CTX_set1_sigalgs_list(ctx, "ed25519") == 1 &&
                SSL_CTX_use_certificate(ctx, certificate) == 1 &&
                SSL_CTX_use_PrivateKey(ctx, key) == 1 && SSL_CTX_set_num_tickets(ctx, 0) == 1;
    ASSERT(good);
    X509_free(certificate);
    SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_cert_verify_callback(ctx, any_certificate, NULL);
    SSL_CTX_set_msg_callback(ctx, tls_on_message);
    SSL_CTX_set_max_cert_list(ctx, CERTIFICATE_SIZE_MAX);
    (void) SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF); /* returns the mode before */
    (void) SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS);         /* returns the modes */
    return ctx;
}

static struct tls_identity *identity_take(EVP_PKEY *key)
{
    struct tls_identity *identity = xcalloc(1, sizeof *identity);
    size_t size = sizeof identity->key;
    int good = EVP_PKEY_get_raw_public_key(key, identity->key, &size);
    ASSERT(good == 1);
    ASSERT(size == TLS_KEY_SIZE);
    identity->context = context_new(key);
    EVP_PKEY_free(key);
    return identity;
}

static int identity_open(const char *path, bool mends, struct tls_identity **ret_identity,
                         struct error *error)
{
    EVP_PKEY *key = NULL;
    int err = key_open(path, mends, &key, error);
    if (err == OK) {
        *ret_identity = identity_take(key);
    }
    return err;
}

int tls_identity_open(const char *path, struct tls_identity **ret_identity, struct error *error)
{
    return identity_open(path, true, ret_identity, error);
}

int tls_identity_peek(const char *path, struct tls_identity **ret_identity, struct error *error)
{
    return identity_open(path, false, ret_identity, error);
}

void tls_secret_draw(uint8_t ret_secret[TLS_SECRET_SIZE])
{
    int good = RAND_priv_bytes(ret_secret, TLS_SECRET_SIZE);
    ASSERT(good == 1); /* only without entropy */
}

struct tls_identity *tls_identity_derive(const uint8_t secret[TLS_SECRET_SIZE])
{
    uint8_t seed[TLS_KEY_SIZE] = {0}; /* Ed25519 hashes it, so the zeros do no harm */
    memcpy(seed, secret, TLS_SECRET_SIZE);
    EVP_PKEY *key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, sizeof seed);
    ASSERT(key != NULL); /* only without memory */
    return identity_take(key);
}

void tls_identity_free(struct tls_identity *identity)
{
    if (identity == NULL) {
        return;
    }
    SSL_CTX_free(identity->context);
    free(identity);
}

const uint8_t *tls_identity_key(const struct tls_identity *identity)
{
    return identity->key;
}

/* ---- Signatures */

void tls_identity_sign(const struct tls_identity *identity, struct bytes text,
                       uint8_t ret_signature[TLS_SIGNATURE_SIZE])
{
    EVP_PKEY *key = SSL_CTX_get0_privatekey(identity->context);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    size_t size = TLS_SIGNATURE_SIZE;
    bool good = ctx != NULL && EVP_DigestSignInit(ctx, NULL, NULL, NULL, key) == 1 &&
                EVP_DigestSign(ctx, ret_signature, &size, text.data, text.size) == 1;
    ASSERT(good); /* these fail only without memory */
    EVP_MD_CTX_free(ctx);
}

bool tls_verify(const uint8_t key[TLS_KEY_SIZE], struct bytes text,
                const uint8_t signature[TLS_SIGNATURE_SIZE])
{
    EVP_PKEY *owner = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, key, TLS_KEY_SIZE);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool good = owner != NULL && ctx != NULL &&
                EVP_DigestVerifyInit(ctx, NULL, NULL, NULL, owner) == 1 &&
                EVP_DigestVerify(ctx, signature, TLS_SIGNATURE_SIZE, text.data, text.size) == 1;
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(owner);
    ERR_clear_error(); /* else the next stream would take it for its own */
    return good;
}

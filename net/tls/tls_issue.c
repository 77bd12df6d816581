/*
 * tls_issue.c - see tls_issue.h. The profile is that of RFC 5280; what is asserted here fails only
 * without memory or entropy.
 */
#include "net/tls/tls_issue.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "base/assert.h"
#include "net/tls/tls_internal.h"

enum { CLOCK_SLACK_S = 3600, SERIAL_BITS = 127 };

/* ---- Files. What gives a pointer gives NULL after a failure. */

/* Takes `text` over. */
static int save(const char *path, BIO *text, bool secret, struct buf *error)
{
    int err = tls_file_write(path, text, secret)
                  ? OK
                  : tls_fail(error, "cannot write %s: %s", path, strerror(errno));
    BIO_free(text);
    return err;
}

static X509 *certificate_load(const char *path, struct buf *error)
{
    struct buf text;
    STACK_OF(X509) *all =
        tls_file_read(path, &text, error) == OK ? tls_parse_certificates(path, &text, error) : NULL;
    X509 *first = sk_X509_shift(all);
    sk_X509_pop_free(all, X509_free);
    buf_release(&text);
    return first;
}

static EVP_PKEY *key_load(const char *path, struct buf *error)
{
    struct buf text;
    EVP_PKEY *key =
        tls_file_read(path, &text, error) == OK ? tls_parse_key(path, &text, error) : NULL;
    buf_release(&text);
    return key;
}

/* Gives the certificate the key of that file, which is made if it is not there. */
static int key_use(X509 *x, const char *path, struct buf *error)
{
    int err = OK;
    if (access(path, F_OK) != 0) {
        EVP_PKEY *made = EVP_EC_gen("P-256");
        BIO *text = BIO_new(BIO_s_mem());
        int good = PEM_write_bio_PKCS8PrivateKey(text, made, NULL, NULL, 0, NULL, NULL);
        ASSERT(good == 1);
        EVP_PKEY_free(made);
        err = save(path, text, true, error);
    }
    EVP_PKEY *key = err == OK ? key_load(path, error) : NULL;
    err = key != NULL && X509_set_pubkey(x, key) == 1 ? OK : ERR_INVALID;
    EVP_PKEY_free(key);
    return err;
}

/* ---- Certificates */

static void extend(X509 *x, X509 *issuer, int nid, const char *value)
{
    X509V3_CTX ctx;
    X509V3_set_ctx(&ctx, issuer, x, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &ctx, nid, value);
    bool good = extension != NULL && X509_add_ext(x, extension, -1) == 1;
    ASSERT(good);
    X509_EXTENSION_free(extension);
}

static int name_set(X509 *x, const char *name, struct buf *error)
{
    X509_NAME *subject = X509_NAME_new();
    ASSERT(subject != NULL);
    const bool good = X509_NAME_add_entry_by_NID(subject, NID_commonName, MBSTRING_UTF8,
                                                 (const uint8_t *) name, -1, -1, 0) == 1 &&
                      X509_set_subject_name(x, subject) == 1;
    X509_NAME_free(subject);
    if (!good) {
        return tls_fail(error, "the name '%.80s' is not 1 to 64 characters of UTF-8", name);
    }
    return OK;
}

static int hosts_set(X509 *x, const struct tls_order *o, struct buf *error)
{
    static const char legal[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_*";
    GENERAL_NAMES *names = GENERAL_NAMES_new();
    int err = OK;
    for (uint32_t i = 0; i < o->hosts_count && err == OK; i++) {
        const char *host = o->hosts[i];
        GENERAL_NAME *name = a2i_GENERAL_NAME(NULL, NULL, NULL, GEN_IPADD, host, 0);
        if (name == NULL && host[0] != '\0' && host[strspn(host, legal)] == '\0') {
            name = a2i_GENERAL_NAME(NULL, NULL, NULL, GEN_DNS, host, 0);
        }
        if (name == NULL || sk_GENERAL_NAME_push(names, name) == 0) {
            err = tls_fail(error, "'%.80s' is not a host name or address; give it without a port",
                           host);
        }
    }
    if (err == OK && o->hosts_count > 0) {
        int good = X509_add1_ext_i2d(x, NID_subject_alt_name, names, 0, X509V3_ADD_DEFAULT);
        ASSERT(good == 1);
    }
    GENERAL_NAMES_free(names);
    return err;
}

/* Sets number and dates, signs, and writes the file. */
static int sign(X509 *x, X509 *issuer, EVP_PKEY *key, const struct tls_order *o,
                struct tls_date *ret_end, struct buf *error)
{
    BIGNUM *serial = BN_new();
    bool good = BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
                BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(x)) != NULL &&
                X509_set_version(x, X509_VERSION_3) == 1 &&
                X509_set_issuer_name(x, X509_get_subject_name(issuer)) == 1 &&
                X509_gmtime_adj(X509_getm_notBefore(x), -CLOCK_SLACK_S) != NULL &&
                X509_time_adj_ex(X509_getm_notAfter(x), (int) o->days, 0, NULL) != NULL &&
                (ASN1_TIME_compare(X509_get0_notAfter(x), X509_get0_notAfter(issuer)) <= 0 ||
                 X509_set1_notAfter(x, X509_get0_notAfter(issuer)) == 1);
    ASSERT(good);
    BN_free(serial);
    if (X509_sign(x, key, NULL) <= 0) {
        return tls_fail(error, "cannot sign %s: %s", o->cert, tls_error_text());
    }
    BIO *text = BIO_new(BIO_s_mem());
    good = PEM_write_bio_X509(text, x) == 1;
    ASSERT(good);
    *ret_end = tls_date_of(X509_get0_notAfter(x));
    return save(o->cert, text, false, error);
}

int tls_issue_authority(const struct tls_order *order, struct tls_date *ret_end, struct buf *error)
{
    if (access(order->cert, F_OK) == 0) {
        return tls_fail(error, "%s already exists", order->cert);
    }
    X509 *x = X509_new();
    int err = key_use(x, order->key, error);
    EVP_PKEY *key = err == OK ? key_load(order->key, error) : NULL;
    err = ERR_INVALID;
    if (key != NULL) {
        uint8_t digest[EVP_MAX_MD_SIZE];
        char name[64];
        int good = X509_pubkey_digest(x, EVP_sha256(), digest, NULL);
        ASSERT(good == 1);
        (void) snprintf(name, sizeof name, "%.40s %02x%02x%02x%02x", order->name, digest[0],
                        digest[1], digest[2], digest[3]); /* it fits */
        extend(x, x, NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
        extend(x, x, NID_key_usage, "critical,keyCertSign,cRLSign");
        extend(x, x, NID_subject_key_identifier, "hash");
        err = name_set(x, name, error);
    }
    err = err != OK ? err : sign(x, x, key, order, ret_end, error);
    EVP_PKEY_free(key);
    X509_free(x);
    return err;
}

/* A node's certificate is not for clients, or a node named root would be that user. */
static int fill(X509 *x, X509 *issuer, const struct tls_order *o, struct buf *error)
{
    int err = name_set(x, o->name, error);
    err = err != OK ? err : hosts_set(x, o, error);
    err = err != OK ? err : key_use(x, o->key, error);
    if (err == OK) {
        extend(x, issuer, NID_basic_constraints, "critical,CA:FALSE");
        extend(x, issuer, NID_key_usage, "critical,digitalSignature");
        extend(x, issuer, NID_ext_key_usage, o->hosts_count > 0 ? "serverAuth" : "clientAuth");
        extend(x, issuer, NID_subject_key_identifier, "hash");
    }
    if (err == OK && issuer != x) {
        extend(x, issuer, NID_authority_key_identifier, "keyid,issuer");
    }
    return err;
}

int tls_issue_self_signed(const struct tls_order *order, struct buf *error)
{
    if (access(order->cert, F_OK) == 0) {
        return OK;
    }
    struct tls_date end;
    X509 *x = X509_new();
    EVP_PKEY *key = fill(x, x, order, error) == OK ? key_load(order->key, error) : NULL;
    int err = key == NULL ? ERR_INVALID : sign(x, x, key, order, &end, error);
    EVP_PKEY_free(key);
    X509_free(x);
    return err;
}

int tls_issue(const struct tls_files *authority, const struct tls_order *order,
              struct tls_date *ret_end, struct buf *error)
{
    X509 *issuer = certificate_load(authority->cert, error);
    EVP_PKEY *key = issuer == NULL ? NULL : key_load(authority->key, error);
    X509 *x = NULL;
    int err = ERR_INVALID;
    if (key == NULL) {
        goto out;
    }
    if (X509_check_private_key(issuer, key) != 1) {
        err = tls_fail(error, "%s is not the key of %s", authority->key, authority->cert);
    } else if (tls_has_expired(issuer)) {
        err = tls_fail(error, "the CA %s has expired; create a new one in another directory",
                       authority->cert);
    } else if (order->name != NULL) {
        x = X509_new();
        err = fill(x, issuer, order, error);
    } else if ((x = certificate_load(order->cert, error)) != NULL) {
        err = X509_verify(x, key) == 1
                  ? OK
                  : tls_fail(error, "%s was not issued by the CA %s; move it away", order->cert,
                             authority->cert);
    }
    err = err != OK ? err : sign(x, issuer, key, order, ret_end, error);
out:
    X509_free(x);
    EVP_PKEY_free(key);
    X509_free(issuer);
    return err;
}

/*
 * test_tls_channel.c - a node's end of a channel, against clients that no library lets one write.
 */
#include <string.h>

#include <openssl/ssl.h>
#include <openssl/x509.h>

#include "base/mem.h"
#include "net/tls/tls_internal.h"
#include "tests/support/test.h"

static EVP_PKEY *key; /* of both ends */
static SSL *client;
static struct tls_channel *node;
static struct buf plain;

/* Signed by itself, with these common names. */
static X509 *certificate_new(const struct bytes *names, size_t count)
{
    X509 *x = X509_new();
    X509_NAME *subject = X509_NAME_new();
    X509_NAME_add_entry_by_txt(subject, "O", MBSTRING_ASC, (const uint8_t *) "test", -1, -1, 0);
    for (size_t i = 0; i < count; i++) {
        X509_NAME_add_entry_by_NID(subject, NID_commonName, V_ASN1_UTF8STRING, names[i].data,
                                   (int) names[i].size, -1, 0);
    }
    X509_set_subject_name(x, subject);
    X509_set_issuer_name(x, subject);
    X509_NAME_free(subject);
    ASN1_TIME_set_string(X509_getm_notBefore(x), "19700101000000Z");
    ASN1_TIME_set_string(X509_getm_notAfter(x), "99991231235959Z");
    X509_set_pubkey(x, key);
    assert_true(X509_sign(x, key, EVP_sha256()) > 0);
    return x;
}

static void pem_take(BIO *bio, struct buf *text)
{
    char *data = NULL;
    size_t size = (size_t) BIO_get_mem_data(bio, &data);
    buf_init(text, SIZE_MAX);
    assert_ok(buf_append(text, data, size));
    (void) BIO_reset(bio);
}

static int close_both(void **state)
{
    (void) state;
    SSL_free(client);
    tls_channel_free(node);
    EVP_PKEY_free(key);
    buf_release(&plain);
    client = NULL;
    node = NULL;
    key = NULL;
    return 0;
}

/* Gives the node all that the client has written, in pieces, and the client the node's answer. */
static int carry(size_t piece)
{
    uint8_t data[8192];
    int err = OK;
    int size;
    while (err == OK && (size = BIO_read(SSL_get_wbio(client), data, (int) piece)) > 0) {
        err = tls_channel_feed(node, bytes_of(data, (size_t) size), &plain);
    }
    struct bytes out = tls_channel_output(node, bytes_of(NULL, 0));
    BIO_write(SSL_get_rbio(client), out.data, (int) out.size);
    return err;
}

/* The handshake, byte by byte. Both show the one certificate that the node trusts. */
static int shake(int version, const struct bytes *names, size_t count)
{
    struct tls_texts texts = {.files = {.cert = "cert", .key = "key", .ca = "ca"}};
    struct tls_context *context = NULL;
    close_both(NULL);
    key = EVP_EC_gen("P-256");
    X509 *x = certificate_new(names, count);
    BIO *bio = BIO_new(BIO_s_mem());
    PEM_write_bio_X509(bio, x);
    pem_take(bio, &texts.cert);
    PEM_write_bio_X509(bio, x);
    pem_take(bio, &texts.ca);
    PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL);
    pem_take(bio, &texts.key);
    assert_ok(tls_context_new(&texts, TLS_SERVER_STRICT, &context, NULL));
    node = tls_channel_new(context, NULL);
    tls_context_free(context);
    tls_texts_release(&texts);
    buf_init(&plain, SIZE_MAX);

    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    SSL_CTX_set_security_level(ctx, 0);
    SSL_CTX_set_max_proto_version(ctx, version);
    SSL_CTX_use_cert_and_key(ctx, x, key, NULL, 1);
    client = SSL_new(ctx);
    SSL_CTX_free(ctx);
    X509_free(x);
    SSL_set_bio(client, bio, BIO_new(BIO_s_mem()));
    int err = OK;
    for (int round = 0; round < 3 && err == OK; round++) {
        SSL_connect(client);
        err = carry(1);
    }
    return err;
}

TEST(test_channel_name_counts_only_if_it_is_beyond_doubt)
{
    const struct bytes names[] = {bytes_str("root"), bytes_str("eve"), bytes_of("root\0.eve", 9)};
    const struct {
        size_t first, count;
        const char *name;
    } cases[] = {{0, 1, "root"}, {0, 0, ""}, {0, 2, ""}, {2, 1, ""}};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        assert_ok(shake(TLS1_3_VERSION, names + cases[i].first, cases[i].count));
        assert_true(tls_channel_secured(node));
        assert_true(bytes_equal(tls_channel_name(node), bytes_str(cases[i].name)));
    }
}

TEST(test_channel_old_version_is_refused)
{
    assert_int_equal(shake(TLS1_1_VERSION, NULL, 0), ERR_MALFORMED);
    assert_non_null(strstr(tls_channel_reason(node), "old TLS"));
}

TEST(test_channel_renegotiation_breaks_it)
{
    assert_ok(shake(TLS1_2_VERSION, NULL, 0));
    assert_int_equal(SSL_renegotiate(client), 1);
    SSL_do_handshake(client);
    assert_int_equal(carry(8192), ERR_MALFORMED);
    assert_non_null(strstr(tls_channel_reason(node), "renegotiate"));
}

TEST(test_channel_new_keys_are_taken_but_no_flood_of_them)
{
    assert_ok(shake(TLS1_3_VERSION, NULL, 0));
    for (size_t i = 0; i < 80; i++) {
        SSL_key_update(client, SSL_KEY_UPDATE_REQUESTED);
        SSL_write(client, "x", 1);
        if (i < 40) {
            assert_ok(carry(8192));
            assert_int_equal(plain.size, i + 1);
        }
    }
    assert_int_equal(carry(8192), ERR_MALFORMED);
    assert_non_null(strstr(tls_channel_reason(node), "too often"));
}

TEST_FIXTURE(NULL, close_both)

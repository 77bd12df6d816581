/*
 * tls.c - the encrypted stream between two nodes, by OpenSSL.
 *
 * OpenSSL reads and writes through a BIO of ours that takes from the caller's input and appends to
 * its output: no memory of its own, no copy more than OpenSSL makes anyway.
 */

#include "net/tls/tls.h"

#include <stdio.h>
#include <string.h>

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/tls/tls_internal.h"

/* ---- Bytes in and out */

static int bio_read(BIO *bio, char *to, int size)
{
    struct tls *s = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (s->rushed) {
        return -1;
    }
    if (s->in.size == 0) {
        BIO_set_retry_read(bio);
        return -1;
    }
    size_t n = (size_t) u64_min((uint64_t) size, s->in.size);
    memcpy(to, s->in.data, n);
    s->in = bytes_of(s->in.data + n, s->in.size - n);
    return (int) n;
}

static int bio_write(BIO *bio, const char *data, int size)
{
    struct tls *s = BIO_get_data(bio);
    int err = buf_append(s->out, data, (size_t) size);
    ASSERT(err == OK); /* it has no limit */
    return size;
}

static long bio_control(BIO *bio, int command, long number, void *pointer)
{
    (void) bio;
    (void) number;
    (void) pointer;
    return command == BIO_CTRL_FLUSH ? 1 : 0;
}

static BIO_METHOD *method_new(void)
{
    BIO_METHOD *method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "synod");
    bool good = method != NULL && BIO_meth_set_read(method, bio_read) == 1 &&
                BIO_meth_set_write(method, bio_write) == 1 &&
                BIO_meth_set_ctrl(method, bio_control) == 1;
    ASSERT(good);
    return method;
}

/*
 * To renew a key is as much work as many records, and a stranger could ask for it 2,000 times in
 * one read. Nodes do it after about TLS_KEY_RECORDS_MAX records, and never send a ticket, which
 * costs as much.
 */
void tls_on_message(int writing, int version, int type, const void *data, size_t size, SSL *ssl,
                    void *ctx)
{
    struct tls *s = ctx;
    (void) version;
    (void) ssl;
    if (writing != 0 || type != SSL3_RT_HANDSHAKE || size == 0) {
        return;
    }
    uint8_t message = *(const uint8_t *) data;
    if (message == SSL3_MT_KEY_UPDATE || message == SSL3_MT_NEWSESSION_TICKET) {
        s->rushed = s->received < TLS_KEY_RECORDS_MAX / 2;
        s->received = 0;
    }
}

/* ---- Lifetime */

void tls_init(struct tls *s, const struct tls_identity *identity, bool accepted, struct buf *out)
{
    tls_attach(s, identity->context, accepted, out);
}

void tls_attach(struct tls *s, SSL_CTX *context, bool accepted, struct buf *out)
{
    *s = (struct tls){.method = method_new(), .out = out, .accepted = accepted};
    s->ssl = SSL_new(context);
    BIO *bio = BIO_new(s->method);
    ASSERT(s->ssl != NULL);
    ASSERT(bio != NULL);
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    SSL_set_msg_callback_arg(s->ssl, s);
    if (accepted) {
        SSL_set_accept_state(s->ssl);
    } else {
        SSL_set_connect_state(s->ssl);
    }
}

void tls_release(struct tls *s)
{
    SSL_free(s->ssl);
    BIO_meth_free(s->method);
    s->ssl = NULL;
    s->method = NULL;
}

/* ---- What can go wrong */

static int broke(struct tls *s, const char *reason)
{
    s->broken = true;
    (void) snprintf(s->reason, sizeof s->reason, "%s", reason); /* cut: it is only for people */
    return ERR_MALFORMED;
}

/* Says what OpenSSL has found. */
static int broke_tls(struct tls *s)
{
    if (s->rushed) {
        return broke(s, "it renews its TLS key too often for a node");
    }
    unsigned long error = ERR_peek_error();
    int reason = ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0;
    if (reason == SSL_R_UNSUPPORTED_PROTOCOL) {
        return broke(s, "it uses an old TLS version; nodes use TLS 1.3");
    }
    if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) {
        return broke(s, "it presents no node key");
    }
    char line[TLS_REASON_SIZE];
    (void) snprintf(line, sizeof line, "TLS failed: %s", tls_error_text());
    return broke(s, line);
}

enum {
    RECORD_HEAD_SIZE = 5,
    RECORD_TYPE_FIRST = 20,
    RECORD_TYPE_HANDSHAKE = 22,
    RECORD_TYPE_LAST = 23,
    HANDSHAKE_HEAD_SIZE = 4,
};

/*
 * Looks at the records of a handshake before OpenSSL does. It would take 175 kB for a first message
 * that only announces its size; so that message has to be whole in one record, as nodes send it.
 * And the log should say of a stranger that it does not speak TLS at all.
 */
static int check_handshake(struct tls *s, struct bytes in)
{
    while (in.size > 0) {
        size_t n = s->record_left > 0 ? (size_t) u64_min(s->record_left, in.size) : 1;
        if (s->record_left > 0) {
            s->record_left -= (uint32_t) n;
        } else {
            s->head[s->head_size++] = in.data[0];
        }
        in = bytes_of(in.data + n, in.size - n);
        const uint8_t *head = s->head;
        uint32_t size = (uint32_t) head[3] << 8 | head[4];
        bool hello = s->accepted && head[0] == RECORD_TYPE_HANDSHAKE;
        if (s->head_size == RECORD_HEAD_SIZE) {
            if (head[0] < RECORD_TYPE_FIRST || head[0] > RECORD_TYPE_LAST || head[1] != 3) {
                return broke(s, "it does not speak TLS, so it is not a node of this version");
            }
            if (!hello) {
                s->record_left = size;
                s->head_size = 0;
            }
        } else if (s->head_size == RECORD_HEAD_SIZE + HANDSHAKE_HEAD_SIZE) {
            uint32_t announced = (uint32_t) head[6] << 16 | (uint32_t) head[7] << 8 | head[8];
            if (announced + HANDSHAKE_HEAD_SIZE != size) {
                return broke(s, "it does not start TLS as a node does");
            }
            s->record_left = announced;
            s->head_size = 0;
        }
    }
    return OK;
}

/* ---- The stream */

static int take_key(struct tls *s)
{
    size_t size = sizeof s->key;
    EVP_PKEY *key = X509_get0_pubkey(SSL_get0_peer_certificate(s->ssl));
    if (EVP_PKEY_get_raw_public_key(key, s->key, &size) != 1 || size != TLS_KEY_SIZE) {
        return broke(s, "its key is not a node key");
    }
    s->secured = true;
    /* Strangers hold little; between nodes it would be two allocations a record. */
    (void) SSL_clear_mode(s->ssl, SSL_MODE_RELEASE_BUFFERS); /* returns the modes */
    return OK;
}

int tls_receive(struct tls *s, struct bytes *in, uint8_t *to, size_t size, size_t *ret_size)
{
    int err = s->broken ? ERR_MALFORMED : OK;
    if (err == OK && !s->secured) {
        err = check_handshake(s, *in);
    } else if (err == OK && in->size == 0 && SSL_pending(s->ssl) == 0) {
        return ERR_AGAIN; /* as OpenSSL would say, but cheaper */
    }
    if (err != OK) {
        return err;
    }
    if (ERR_peek_error() != 0) {
        ERR_clear_error(); /* SSL_get_error looks there */
    }
    s->in = *in;
    int good = SSL_read_ex(s->ssl, to, size, ret_size);
    *in = s->in;
    int kind = SSL_get_error(s->ssl, good);
    if (kind != SSL_ERROR_NONE && kind != SSL_ERROR_WANT_READ && kind != SSL_ERROR_ZERO_RETURN) {
        return broke_tls(s);
    }
    if (!s->secured && SSL_is_init_finished(s->ssl) == 1) {
        err = take_key(s);
    }
    if (err != OK || kind == SSL_ERROR_NONE) {
        s->received += err == OK ? 1 : 0;
        return err;
    }
    return kind == SSL_ERROR_WANT_READ ? ERR_AGAIN : ERR_EOF;
}

int tls_send(struct tls *s, struct bytes data)
{
    ASSERT(s->secured);
    if (s->broken) {
        return ERR_MALFORMED;
    }
    if (data.size == 0) {
        return OK;
    }
    size_t sent = 0;
    s->records += (uint32_t) ((data.size + TLS_RECORD_SIZE - 1) / TLS_RECORD_SIZE);
    if (s->records > TLS_KEY_RECORDS_MAX && SSL_version(s->ssl) == TLS1_3_VERSION) {
        s->records = 0;
        if (SSL_key_update(s->ssl, SSL_KEY_UPDATE_NOT_REQUESTED) != 1) {
            return broke_tls(s);
        }
    }
    if (SSL_write_ex(s->ssl, data.data, data.size, &sent) != 1) {
        return broke_tls(s);
    }
    ASSERT(sent == data.size);
    return OK;
}

const uint8_t *tls_key(const struct tls *s)
{
    return s->secured ? s->key : NULL;
}

const char *tls_reason(const struct tls *s)
{
    return s->reason;
}

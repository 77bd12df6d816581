/*
 * tls_channel.c - one end of a client's connection, and the words for what goes wrong with it.
 */
#include "net/tls/tls_channel.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "base/assert.h"
#include "base/mem.h"
#include "net/tls/tls_internal.h"

/* New keys and tickets in one input. Each is as much work as many records, and 2,000 would fit. */
enum { RENEWALS_MAX = 16 };

enum { PREFACE_SIZE = 24, FRAME_HEAD_SIZE = 9, FRAME_HEADERS = 1 };

struct tls_channel {
    struct tls stream;
    struct buf out;
    struct buf sending; /* the last output, which must not move */
    struct buf early;   /* waits for the handshake */
    struct buf name;
    uint32_t renewals;
    bool heard;
    bool plain; /* the client speaks HTTP/2 without TLS */
    bool offers_http1;
    bool ended;
    char reason[256];
};

/* ---- What can go wrong */

/* The first reason counts. */
__attribute__((format(printf, 2, 3))) static int broke(struct tls_channel *c, const char *format,
                                                       ...)
{
    va_list args;

    if (!c->stream.broken) {
        va_start(args, format);
        (void) vsnprintf(c->reason, sizeof c->reason, format, args); /* a longer line is cut */
        va_end(args);
    }
    c->stream.broken = true;
    ERR_clear_error();
    return ERR_MALFORMED;
}

static int on_verify(int good, X509_STORE_CTX *store)
{
    SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls_channel *c = SSL_get_app_data(ssl);
    const X509 *x = X509_STORE_CTX_get_current_cert(store);
    int error = X509_STORE_CTX_get_error(store);
    char who[80] = "";
    if (good == 1 || x == NULL) {
        return good;
    }
    (void) X509_NAME_oneline(X509_get_subject_name(x), who, sizeof who); /* cuts and escapes */
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        (void) broke(c, "its certificate (%s) expired at %s; renew it ('synod cert --renew')", who,
                     tls_date_of(X509_get0_notAfter(x)).text);
        break;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        (void) broke(c, "its certificate (%s) is not valid before %s; check both clocks", who,
                     tls_date_of(X509_get0_notBefore(x)).text);
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
        (void) broke(c, "its certificate (%s) is from an unknown authority; %s", who,
                     c->stream.accepted ? "this node trusts only those in tls.ca"
                     : who[0] == '\0'   ? "a node's peer port presents such a certificate: use its "
                                          "client port"
                                        : "give the cluster's ca.crt with --cacert");
        break;
    case X509_V_ERR_CERT_REJECTED:
        (void) broke(c, "its certificate (%s) is not allowed by %s", who,
                     c->stream.accepted ? "tls.client_names or tls.client_hosts" : "this system");
        break;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        (void) broke(c,
                     "its certificate (%s) is not valid for this host; use a name or address that "
                     "it lists, or add this one (--hosts in 'synod help cert')",
                     who);
        break;
    default:
        (void) broke(c, "its certificate (%s) is refused: %s", who,
                     X509_verify_cert_error_string(error));
    }
    return 0;
}

/* What the other end has said before it left. An alert is one number, and libraries differ in
 * which one they choose. */
static int alerted(struct tls_channel *c, int alert)
{
    bool node = c->stream.accepted;
    const char *whose = node ? "this node's" : "this client's";
    if (!node && SSL_get_certificate(c->stream.ssl) == NULL &&
        (alert == SSL_AD_CERTIFICATE_REQUIRED || alert == SSL_AD_HANDSHAKE_FAILURE)) {
        return broke(c, "it requires a client certificate; give --cert and --key");
    }
    switch (alert) {
    case SSL_AD_CERTIFICATE_EXPIRED:
        return broke(c, "it says that %s certificate has expired; renew it ('synod cert --renew')",
                     whose);
    case SSL_AD_CERTIFICATE_REVOKED:
        return broke(c, "it says that %s certificate is revoked; get a new one", whose);
    case SSL_AD_UNKNOWN_CA:
        return broke(c, "it does not trust the CA of %s certificate; %s", whose,
                     node ? "give it the cluster's ca.crt" : "get one from the cluster's CA");
    case SSL_AD_BAD_CERTIFICATE:
    case SSL_AD_CERTIFICATE_UNKNOWN:
    case SSL_AD_CERTIFICATE_REQUIRED:
    case SSL_AD_UNSUPPORTED_CERTIFICATE:
        return broke(c, "it does not accept %s certificate; check the %s, authority and dates",
                     whose, node ? "host name" : "purpose");
    default:
        return broke(c, "it aborted TLS: %s", SSL_alert_desc_string_long(alert));
    }
}

static int failed(struct tls_channel *c)
{
    unsigned long error = ERR_peek_error();
    int reason = ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0;
    if (reason >= SSL_AD_REASON_OFFSET && reason <= SSL_AD_REASON_OFFSET + UINT8_MAX) {
        return alerted(c, reason - SSL_AD_REASON_OFFSET);
    }
    if (reason == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE) {
        return broke(c,
                     "it presents no certificate, and this node requires one from a CA in tls.ca; "
                     "create one with 'synod cert --user NAME'");
    }
    if (reason == SSL_R_UNSUPPORTED_PROTOCOL) {
        return broke(c, "it uses an old TLS version; 1.2 or later is required");
    }
    return broke(c, "TLS failed: %s", tls_error_text());
}

/* OpenSSL would answer each new hello with a warning, and go on. */
static void on_message(int writing, int version, int type, const void *data, size_t size, SSL *ssl,
                       void *ctx)
{
    struct tls_channel *c = SSL_get_app_data(ssl);
    (void) version;
    (void) ctx;
    if (writing != 0 || type != SSL3_RT_HANDSHAKE || size == 0 || !c->stream.secured) {
        return;
    }
    uint8_t message = *(const uint8_t *) data;
    bool hello = message == SSL3_MT_CLIENT_HELLO || message == SSL3_MT_HELLO_REQUEST;
    if (hello || ++c->renewals > RENEWALS_MAX) {
        c->stream.rushed = true; /* no more is read */
        (void) broke(c, hello ? "it wants to renegotiate TLS, which is not allowed"
                              : "it renews its TLS key too often");
    }
}

/* ---- A client of plain text is told in its own protocol (RFC 9113), but meets no parser */

#define PLAIN_REASON "it does not speak TLS; its endpoint must start with https://"

static void frame_append(struct tls_channel *c, const char type_flags[2], const uint8_t stream[4],
                         struct bytes payload)
{
    const uint8_t size[3] = {0, 0, (uint8_t) payload.size};
    ERR_IGNORE(buf_append(&c->out, size, sizeof size)); /* it has no limit */
    ERR_IGNORE(buf_append(&c->out, type_flags, 2));
    ERR_IGNORE(buf_append(&c->out, stream, 4));
    ERR_IGNORE(buf_append_bytes(&c->out, payload));
}

/* gRPC's libraries show only the status of a call. So this skips frames until a call begins. */
static int refuse_call(struct tls_channel *c, struct bytes in)
{
    static const char status[] = "\x88\x0f\x10\x10"
                                 "application/grpc" /* 200, content-type */
                                 "\0\x0bgrpc-status\x01"
                                 "9"
                                 "\0\x0cgrpc-message\x22" TLS_ONLY;
    STATIC_ASSERT(sizeof TLS_ONLY - 1 == 0x22, "the size before it");
    struct tls *s = &c->stream;
    for (size_t i = 0; i < in.size; i++) {
        if (s->record_left > 0) {
            s->record_left--;
            continue;
        }
        s->head[s->head_size] = in.data[i];
        s->head_size = (s->head_size + 1) % FRAME_HEAD_SIZE;
        if (s->head_size == 0 && s->head[3] == FRAME_HEADERS) {
            frame_append(c, "\x01\x05", s->head + 5, bytes_of(status, sizeof status - 1));
            return broke(c, PLAIN_REASON);
        }
        if (s->head_size == 0) {
            s->record_left = (uint32_t) s->head[0] << 16 | (uint32_t) s->head[1] << 8 | s->head[2];
        }
    }
    return OK;
}

static int refuse_plain(struct tls_channel *c, struct bytes in)
{
    static const uint8_t none[4] = {0};
    if (!c->stream.accepted) {
        return broke(c, "it does not speak TLS; use http://, or turn on TLS there");
    }
    if (!bytes_has_prefix(in, bytes_str("PRI "))) {
        ERR_IGNORE(buf_printf(&c->out,
                              "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n"
                              "Content-Length: %zu\r\n\r\n" TLS_ONLY "\n",
                              sizeof TLS_ONLY));
        return broke(c, PLAIN_REASON);
    }
    /* SETTINGS, their answer, and a frame of a private type that only tools/client looks at. */
    frame_append(c, "\x04\x00", none, bytes_str(""));
    frame_append(c, "\x04\x01", none, bytes_str(""));
    frame_append(c, "\xf0\x00", none, bytes_str(TLS_ONLY));
    (void) snprintf(c->reason, sizeof c->reason, PLAIN_REASON);
    c->plain = true;
    c->stream.record_left = PREFACE_SIZE;
    return refuse_call(c, in);
}

/* ---- The application protocol (RFC 7301) */

/* `name` has its length in front. Sets the results if the client offers it. */
static bool offers(struct bytes offered, const char *name, const uint8_t **ret_name,
                   uint8_t *ret_size)
{
    for (; offered.size > 0 && offered.data[0] < offered.size;
         offered = bytes_after(offered, 1U + offered.data[0])) {
        if (bytes_has_prefix(offered, bytes_str(name))) {
            *ret_name = offered.data + 1;
            *ret_size = offered.data[0];
            return true;
        }
    }
    return false;
}

/* Proxies offer h2 and http/1.1, and forward gRPC in the one that is chosen, so h2 comes first. It
 * forbids the ciphers with CBC (RFC 9113, 9.2.2). */
int tls_choose_protocol(SSL *ssl, const uint8_t **ret_name, uint8_t *ret_size,
                        const uint8_t *offered, unsigned size, void *ctx)
{
    struct tls_channel *c = SSL_get_app_data(ssl);
    const struct bytes list = bytes_of(offered, size);
    const SSL_CIPHER *cipher = SSL_get_pending_cipher(ssl);
    (void) ctx;
    c->offers_http1 = offers(list, "\x08http/1.1", ret_name, ret_size);
    const bool found = ((cipher == NULL || SSL_CIPHER_is_aead(cipher) == 1) &&
                        offers(list, "\x02h2", ret_name, ret_size)) ||
                       c->offers_http1 || offers(list, "\x08http/1.0", ret_name, ret_size);
    return found ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

bool tls_channel_offers_http1(const struct tls_channel *c)
{
    return c->offers_http1;
}

/* ---- Lifetime */

static void expect_host(SSL *ssl, const char *host)
{
    X509_VERIFY_PARAM *wanted = SSL_get0_param(ssl);
    X509_VERIFY_PARAM_set_hostflags(wanted, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT |
                                                X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    if (X509_VERIFY_PARAM_set1_ip_asc(wanted, host) != 1) {
        int good = X509_VERIFY_PARAM_set1_host(wanted, host[0] == '\0' ? "?" : host, 0);
        ASSERT(good == 1);
        (void) SSL_set_tlsext_host_name(ssl, host); /* only a hint; a very long one is left out */
    }
    ERR_clear_error();
}

struct tls_channel *tls_channel_new(const struct tls_context *context, const char *host)
{
    struct tls_channel *c = xcalloc(1, sizeof *c);
    buf_init(&c->out, SIZE_MAX);
    buf_init(&c->early, SIZE_MAX);
    buf_init(&c->name, SIZE_MAX);
    tls_attach(&c->stream, context->context, host == NULL, &c->out);
    SSL *ssl = c->stream.ssl;
    int good = SSL_set_app_data(ssl, c);
    ASSERT(good == 1);
    SSL_set_verify(ssl, SSL_get_verify_mode(ssl), on_verify);
    SSL_set_msg_callback(ssl, on_message);
    if (host != NULL) {
        expect_host(ssl, host);
        (void) SSL_do_handshake(ssl); /* says hello, and wants to read */
    }
    return c;
}

void tls_channel_free(struct tls_channel *c)
{
    if (c != NULL) {
        tls_release(&c->stream);
        buf_release(&c->out);
        buf_release(&c->sending);
        buf_release(&c->early);
        buf_release(&c->name);
        free(c);
    }
}

/* ---- Bytes */

/* Libraries disagree about which of several names counts, and where a name with a NUL ends. */
void tls_common_name(const X509 *x, struct buf *out)
{
    const X509_NAME *subject = x == NULL ? NULL : X509_get_subject_name(x);
    int at = x == NULL ? -1 : X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, at) >= 0) {
        return;
    }
    uint8_t *text = NULL;
    int size =
        ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    if (size > 0 && memchr(text, '\0', (size_t) size) == NULL) {
        ERR_IGNORE(buf_append(out, text, (size_t) size)); /* it has no limit */
    }
    OPENSSL_free(text);
    ERR_clear_error();
}

bool tls_is_hello(struct bytes first)
{
    return first.size > 0 && first.data[0] == SSL3_RT_HANDSHAKE;
}

int tls_channel_feed(struct tls_channel *c, struct bytes in, struct buf *plain)
{
    struct tls *s = &c->stream;
    if (s->broken) {
        return ERR_MALFORMED;
    }
    if (c->plain) {
        return refuse_call(c, in);
    }
    if (!c->heard && in.size > 0 && !tls_is_hello(in) && in.data[0] != SSL3_RT_ALERT) {
        return refuse_plain(c, in);
    }
    c->heard = c->heard || in.size > 0;
    c->renewals = 0;
    s->in = in;
    if (ERR_peek_error() != 0) {
        ERR_clear_error(); /* SSL_get_error looks there */
    }
    int good = s->secured ? 1 : SSL_do_handshake(s->ssl);
    if (good == 1 && !s->secured) {
        s->secured = true;
        tls_common_name(SSL_get0_peer_certificate(s->ssl), &c->name);
    }
    while (good == 1 && s->in.size > 0) {
        size_t size = 0;
        int err = buf_reserve(plain, TLS_RECORD_SIZE);
        ASSERT(err == OK);
        good = SSL_read_ex(s->ssl, plain->data + plain->size, TLS_RECORD_SIZE, &size);
        buf_advance(plain, good == 1 ? size : 0);
    }
    int kind = SSL_get_error(s->ssl, good);
    if (kind == SSL_ERROR_ZERO_RETURN && s->secured && !s->broken) {
        return ERR_EOF;
    }
    bool fine = !s->broken && (kind == SSL_ERROR_NONE || kind == SSL_ERROR_WANT_READ);
    return fine ? OK : failed(c);
}

struct bytes tls_channel_output(struct tls_channel *c, struct bytes plain)
{
    if (!c->stream.secured) {
        ERR_IGNORE(buf_append_bytes(&c->early, plain)); /* it has no limit */
    } else if (!c->ended) {
        /* A stream that breaks takes no more, and the next input reports it. */
        ERR_IGNORE(tls_send(&c->stream, buf_bytes(&c->early)));
        ERR_IGNORE(tls_send(&c->stream, plain));
        buf_release(&c->early);
    }
    buf_release(&c->sending);
    c->sending = c->out;
    buf_init(&c->out, SIZE_MAX);
    return buf_bytes(&c->sending);
}

void tls_channel_end(struct tls_channel *c)
{
    if (!c->ended && c->stream.secured && !c->stream.broken) {
        (void) SSL_shutdown(c->stream.ssl); /* says whether the other end has done so, too */
    }
    c->ended = true;
}

bool tls_channel_secured(const struct tls_channel *c)
{
    return c->stream.secured;
}

struct bytes tls_channel_name(const struct tls_channel *c)
{
    return buf_bytes(&c->name);
}

bool tls_channel_withdrawn(const struct tls_channel *c, const struct tls_context *context)
{
    ASSERT(c->stream.accepted && c->stream.secured);
    X509 *leaf = SSL_get0_peer_certificate(c->stream.ssl);
    if (leaf == NULL) {
        return false;
    }
    /* At a server, OpenSSL's chain lacks the leaf. */
    STACK_OF(X509) *shown = sk_X509_dup(SSL_get_peer_cert_chain(c->stream.ssl));
    const int count = sk_X509_unshift(shown, leaf);
    ASSERT(count > 0); /* It fails only without memory. */
    const int reason = tls_chain_check(context, shown, true, TLS_IGNORE_DATES);
    sk_X509_free(shown);
    return reason != X509_V_OK;
}

const char *tls_channel_reason(const struct tls_channel *c)
{
    return c->reason[0] != '\0' ? c->reason : tls_reason(&c->stream);
}

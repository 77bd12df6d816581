/*
 * tls_expiry.c - the certificates whose dates matter, in a CA file and in a node's own chain.
 *
 * Any CA in the file may have signed a client or a peer, so all count, with two exceptions. One is
 * a CA that the file also holds in a longer-lived edition. The other is a leftover that had expired
 * before the file was read, unless it has signed the node's own certificate, or all CAs are such.
 */
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "net/tls/tls_internal.h"

static int64_t expiry_of(const X509 *x)
{
    return tls_date_of(X509_get0_notAfter(x)).s;
}

bool tls_same_authority(const X509 *a, const X509 *b)
{
    return X509_subject_name_cmp(a, b) == 0 &&
           X509_PUBKEY_eq(X509_get_X509_PUBKEY(a), X509_get_X509_PUBKEY(b)) == 1;
}

static bool is_reissued(const X509 *ca, STACK_OF(X509) * trusted)
{
    for (int i = 0; i < sk_X509_num(trusted); i++) {
        const X509 *other = sk_X509_value(trusted, i);
        if (tls_same_authority(ca, other) && expiry_of(other) > expiry_of(ca)) {
            return true;
        }
    }
    return false;
}

bool tls_has_expired(const X509 *x)
{
    int days = 0;
    int seconds = 0;
    return ASN1_TIME_diff(&days, &seconds, NULL, X509_get0_notAfter(x)) != 1 ||
           (days <= 0 && seconds <= 0);
}

/* Returns the longest-lived of these certificates that has signed `x`, or NULL. */
static X509 *issuer_among(const STACK_OF(X509) * all, X509 *x)
{
    X509 *best = NULL;
    for (int i = 0; i < sk_X509_num(all); i++) {
        X509 *ca = sk_X509_value(all, i);
        if ((best == NULL || expiry_of(ca) > expiry_of(best)) &&
            X509_NAME_cmp(X509_get_issuer_name(x), X509_get_subject_name(ca)) == 0 &&
            X509_verify(x, X509_get0_pubkey(ca)) == 1) {
            best = ca;
        }
    }
    return best;
}

static bool is_anchored(const STACK_OF(X509) * trusted, X509 *x)
{
    const X509 *ca = issuer_among(trusted, x);
    return ca != NULL && !tls_has_expired(ca);
}

/* A chain file may end with a cross-signed root that has expired, and that nobody needs. So the
 * chain counts only up to a CA of the node's own CA file. If the chain is from another CA, an
 * expired certificate above the leaf's issuer is taken for such a leftover. */
void tls_dates_narrow(struct tls_context *c, SSL_CTX *shown)
{
    STACK_OF(X509) *trusted = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(c->context));
    STACK_OF(X509) *chain = NULL;
    (void) SSL_CTX_get0_chain_certs(shown, &chain); /* It never fails. */
    X509 *x = SSL_CTX_get0_certificate(shown);
    for (int depth = 0; x != NULL; depth++) {
        const bool anchored = is_anchored(trusted, x);
        if (depth <= 1 || anchored || !tls_has_expired(x)) {
            const struct tls_date begin = tls_date_of(X509_get0_notBefore(x));
            const struct tls_date end = tls_date_of(X509_get0_notAfter(x));
            c->begin = begin.s > c->begin.s ? begin : c->begin;
            c->end = end.s < c->end.s ? end : c->end;
        }
        x = anchored || depth >= sk_X509_num(chain) ? NULL : issuer_among(chain, x);
    }
    sk_X509_pop_free(trusted, X509_free);
    ERR_clear_error(); /* Otherwise the next stream would take a failed check for its own error. */
}

int tls_context_check_renewal(const struct tls_context *next, int64_t now_s,
                              const struct tls_context *current, struct buf *error)
{
    const X509 *leaf = SSL_CTX_get0_certificate(next->context);
    const bool no_worse =
        now_s >= current->end.s && now_s < expiry_of(leaf) && now_s >= next->begin.s;
    return no_worse ? OK : tls_context_check_dates(next, now_s, error);
}

static bool has_signed_own(const X509 *ca, SSL_CTX *context)
{
    STACK_OF(X509) *chain = NULL;
    (void) SSL_CTX_get0_chain_certs(context, &chain); /* It never fails. */
    X509 *x = SSL_CTX_get0_certificate(context);
    for (int i = 0; x != NULL; x = sk_X509_value(chain, i++)) {
        if ((i == 0 || !tls_has_expired(x)) && X509_verify(x, X509_get0_pubkey(ca)) == 1) {
            return true;
        }
    }
    return false;
}

int64_t tls_trust_expiry_s(SSL_CTX *context, STACK_OF(X509) * trusted)
{
    int64_t first_s = INT64_MAX;
    int64_t last_s = 0;
    for (int i = 0; i < sk_X509_num(trusted); i++) {
        const X509 *ca = sk_X509_value(trusted, i);
        const int64_t expiry_s = expiry_of(ca);
        last_s = expiry_s > last_s ? expiry_s : last_s;
        if (expiry_s < first_s && !is_reissued(ca, trusted) &&
            (!tls_has_expired(ca) || has_signed_own(ca, context))) {
            first_s = expiry_s;
        }
    }
    ERR_clear_error(); /* Otherwise the next stream would take a failed check for its own error. */
    return first_s < last_s ? first_s : last_s;
}

int64_t tls_context_ca_expiry_s(const struct tls_context *c)
{
    return c->ca_expiry_s;
}

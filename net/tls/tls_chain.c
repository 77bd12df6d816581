/*
 * tls_chain.c - proposes the chains that may lead to the other end's certificate.
 *
 * OpenSSL takes the first issuer whose name and key identifier fit, and never goes back. So it
 * misses two authorities of one name, and a reissued or cross-signed authority, all of which Go
 * finds. This file searches all paths (RFC 4158), and only tls_judge can accept one.
 *
 * The search goes from a trusted certificate down to the other end's own. So it computes only with
 * keys that an authority has signed, and never with one that a stranger has made expensive.
 */
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "base/assert.h"
#include "net/tls/tls_internal.h"
#include "net/tls/tls_policy.h"

enum {
    SIGNATURES_MAX = 32, /* A search ends after checking this many, which also bounds a path. */
    NAMES_SIZE_MAX = 16 * 1024, /* Java refuses a message of the handshake beyond 32 KiB */
};

struct search {
    X509 *leaf;
    STACK_OF(X509) * shown; /* all certificates of the other end, with `leaf` */
    const X509_VERIFY_PARAM *wanted;
    uint32_t purpose; /* XKU_SSL_CLIENT or XKU_SSL_SERVER */
    int signatures;   /* checked so far */
    bool ignores_ids; /* An issuer may have another key identifier than the one named. */
    bool skipped;     /* An issuer was left out because of its key identifier. */
    X509 *path[SIGNATURES_MAX + 1]; /* The leaf's authorities, beginning with a trusted one. */
    int length;
    struct tls_verdict verdict;
};

static bool is_over(const struct search *s)
{
    return s->verdict.reason == X509_V_OK || s->signatures >= SIGNATURES_MAX;
}

/* Has the path and the leaf judged. A wrong signature only means that the guess was wrong. */
static void propose(struct search *s)
{
    STACK_OF(X509) *chain = sk_X509_new_null();
    for (int i = s->length; i >= 0; i--) {
        const int count = sk_X509_push(chain, i == s->length ? s->leaf : s->path[i]);
        ASSERT(count > 0); /* It fails only without memory. */
    }
    const struct tls_verdict verdict = tls_judge(chain, s->wanted, s->purpose);
    s->verdict = verdict.reason == X509_V_ERR_CERT_SIGNATURE_FAILURE ? s->verdict : verdict;
    s->signatures += s->length;
    sk_X509_free(chain);
}

/* Whether `x` names the last certificate of the path as its issuer. */
static bool names_issuer(struct search *s, X509 *x)
{
    X509 *issuer = s->path[s->length - 1];
    if (X509_NAME_cmp(X509_get_issuer_name(x), X509_get_subject_name(issuer)) != 0) {
        return false;
    }
    const ASN1_OCTET_STRING *named = X509_get0_authority_key_id(x);
    const ASN1_OCTET_STRING *id = X509_get0_subject_key_id(issuer);
    const bool differs = named != NULL && id != NULL && ASN1_OCTET_STRING_cmp(named, id) != 0;
    s->skipped = s->skipped || differs;
    return s->ignores_ids || !differs;
}

/* Whether `x` is an authority that is new to the path, and that the last one there has signed. */
static bool extends(struct search *s, X509 *x)
{
    for (int i = 0; i < s->length; i++) {
        if (tls_same_authority(s->path[i], x)) {
            return false;
        }
    }
    s->signatures++;
    return X509_check_ca(x) != 0 && X509_verify(x, X509_get0_pubkey(s->path[s->length - 1])) == 1;
}

/* Searches depth first for paths from the trusted certificate to the leaf. */
static void search_from(struct search *s, X509 *trusted)
{
    int next[SIGNATURES_MAX + 1] = {0}; /* for each place in the path, what to try after it */
    s->path[0] = trusted;
    s->length = X509_cmp(trusted, s->leaf) == 0 ? 0 : 1;
    if (s->length == 0) {
        propose(s);
    }
    while (s->length > 0 && !is_over(s)) {
        X509 *x = sk_X509_value(s->shown, next[s->length - 1]++);
        const bool named = x != NULL && names_issuer(s, x);
        if (x == NULL) {
            s->length--;
        } else if (named && x == s->leaf) {
            propose(s);
        } else if (named && extends(s, x)) {
            next[s->length] = 0;
            s->path[s->length++] = x;
        }
    }
}

static void search_all(struct search *s, const STACK_OF(X509) * trusted)
{
    for (int i = 0; i < sk_X509_num(trusted) && !is_over(s); i++) {
        search_from(s, sk_X509_value(trusted, i));
    }
}

/* Tells the store, and its owner's callback, why `x` is refused. Returns false. */
static bool refuse(X509_STORE_CTX *store, X509 *x, int reason)
{
    X509_STORE_CTX_set_current_cert(store, x);
    X509_STORE_CTX_set_error(store, reason);
    (void) X509_STORE_CTX_get_verify_cb(store)(0, store); /* It cannot overrule the verdict. */
    return false;
}

bool tls_chain_verify(X509_STORE_CTX *store, uint32_t purpose)
{
    struct search s = {
        .leaf = X509_STORE_CTX_get0_cert(store),
        .shown = X509_STORE_CTX_get0_untrusted(store),
        .wanted = X509_STORE_CTX_get0_param(store),
        .purpose = purpose,
        .verdict = {X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, X509_STORE_CTX_get0_cert(store)},
    };
    STACK_OF(X509) *trusted = X509_STORE_get1_all_certs(X509_STORE_CTX_get0_store(store));
    (void) ERR_set_mark(); /* The errors of wrong guesses must not outlast the search. */
    search_all(&s, trusted);
    if (s.skipped) { /* As in Go, key identifiers only decide what is tried first. */
        s.ignores_ids = true;
        search_all(&s, trusted);
    }
    (void) ERR_pop_to_mark();
    sk_X509_pop_free(trusted, X509_free); /* The store still holds each of them. */
    if (s.verdict.reason != X509_V_OK) {
        return refuse(store, s.verdict.culprit, s.verdict.reason);
    }
    X509 *revoked = tls_first_revoked(X509_STORE_CTX_get0_store(store), s.shown);
    return revoked == NULL || refuse(store, revoked, X509_V_ERR_CERT_REVOKED);
}

int tls_chain_check(const struct tls_context *c, STACK_OF(X509) * shown, bool client,
                    enum tls_dates dates)
{
    X509_STORE_CTX *store = X509_STORE_CTX_new();
    const bool ready =
        store != NULL && X509_STORE_CTX_init(store, SSL_CTX_get_cert_store(c->context),
                                             sk_X509_value(shown, 0), shown) == 1;
    ASSERT(ready); /* only memory can lack */
    X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(store),
                                     SSL_CTX_get_security_level(c->context));
    if (dates == TLS_IGNORE_DATES) {
        X509_STORE_CTX_set_flags(store, X509_V_FLAG_NO_CHECK_TIME);
    }
    const bool valid = tls_chain_verify(store, client ? XKU_SSL_CLIENT : XKU_SSL_SERVER);
    const int reason = X509_STORE_CTX_get_error(store);
    X509_STORE_CTX_free(store);
    if (valid) {
        return X509_V_OK;
    }
    return reason != X509_V_OK ? reason : X509_V_ERR_UNSPECIFIED;
}

static int verify(X509_STORE_CTX *store, void *ctx)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    const struct tls_policy *policy = ctx;
    X509 *leaf = X509_STORE_CTX_get0_cert(store);
    if (!tls_chain_verify(store, SSL_is_server(ssl) == 1 ? XKU_SSL_CLIENT : XKU_SSL_SERVER)) {
        return 0;
    }
    const bool allowed = policy == NULL || (tls_has_any_name(leaf, policy->client_names) &&
                                            tls_covers_any(leaf, policy->client_hosts));
    return allowed || refuse(store, leaf, X509_V_ERR_CERT_REJECTED);
}

void tls_chain_restrict(SSL_CTX *context, const struct tls_policy *policy)
{
    SSL_CTX_set_cert_verify_callback(context, verify, (void *) (uintptr_t) policy);
}

/* Go and Java choose among their certificates by these names, and show none whose issuer is not
 * listed. So the list has the issuer of a client's certificate that is itself trusted. An empty
 * list allows any. */
static void names_tell(SSL_CTX *context, STACK_OF(X509) * trusted)
{
    STACK_OF(X509_NAME) *names = sk_X509_NAME_new_null();
    int size = 0;
    for (int i = 0; i < sk_X509_num(trusted); i++) {
        X509 *x = sk_X509_value(trusted, i);
        X509_NAME *name = X509_NAME_dup(X509_check_ca(x) != 0 ? X509_get_subject_name(x)
                                                              : X509_get_issuer_name(x));
        const int count = sk_X509_NAME_push(names, name);
        ASSERT(name != NULL && count > 0); /* only memory can lack */
        size += 2 + i2d_X509_NAME(name, NULL);
    }
    if (size > NAMES_SIZE_MAX) {
        sk_X509_NAME_pop_free(names, X509_NAME_free);
    } else {
        SSL_CTX_set_client_CA_list(context, names);
    }
}

void tls_chain_setup(SSL_CTX *context, STACK_OF(X509) * trusted)
{
    SSL_CTX_set_cert_verify_callback(context, verify, NULL);
    names_tell(context, trusted);
}

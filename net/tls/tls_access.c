/*
 * tls_access.c - keeps out certificates whose chains are valid: by revocation lists, and by lists
 * of allowed names.
 *
 * As in etcd, a revocation list is the operator's list of serial numbers. Its issuer, signature and
 * dates do not count, so a list that has expired neither locks everybody out nor lets anybody in.
 */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "net/tls/tls_internal.h"

enum { HOST_SIZE = 256 };

/* Hands the list over to the store. Returns false if `list` is NULL. */
static bool list_take(X509_STORE *store, X509_CRL *list)
{
    if (list == NULL) {
        return false;
    }
    const int added = X509_STORE_add_crl(store, list);
    ASSERT(added == 1); /* It fails only without memory. */
    X509_CRL_free(list);
    return true;
}

int tls_revocations_add(X509_STORE *store, const char *path, const struct buf *text,
                        struct buf *error)
{
    struct bytes rest = buf_bytes(text);
    const uint8_t *at = rest.data;
    while (rest.size > 0 && list_take(store, d2i_X509_CRL(NULL, &at, (long) rest.size))) {
        rest = bytes_after(rest, (size_t) (at - rest.data));
    }
    bool found = rest.size < text->size;
    bool whole = rest.size == 0;
    if (!found) {
        BIO *pem = tls_pem_reader_new(text);
        while (list_take(store, PEM_read_bio_X509_CRL(pem, NULL, tls_no_password, NULL))) {
            found = true;
        }
        whole = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
        BIO_free(pem);
    }
    ERR_clear_error();
    return found && whole
               ? OK
               : tls_fail(error, "%s is not a complete revocation list in DER or PEM format", path);
}

static bool is_listed(X509_CRL *list, const X509 *x)
{
    const STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(list);
    for (int i = 0; i < sk_X509_REVOKED_num(entries); i++) {
        if (ASN1_INTEGER_cmp(X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(entries, i)),
                             X509_get0_serialNumber(x)) == 0) {
            return true;
        }
    }
    return false;
}

static X509 *first_listed(const STACK_OF(X509_OBJECT) * objects, const STACK_OF(X509) * shown)
{
    for (int i = 0; i < sk_X509_OBJECT_num(objects); i++) {
        X509_CRL *list = X509_OBJECT_get0_X509_CRL(sk_X509_OBJECT_value(objects, i));
        for (int k = 0; list != NULL && k < sk_X509_num(shown); k++) {
            if (is_listed(list, sk_X509_value(shown, k))) {
                return sk_X509_value(shown, k);
            }
        }
    }
    return NULL;
}

X509 *tls_first_revoked(X509_STORE *store, const STACK_OF(X509) * shown)
{
#if OPENSSL_VERSION_MAJOR < 4
    return first_listed(X509_STORE_get0_objects(store), shown);
#else
    STACK_OF(X509_OBJECT) *objects = X509_STORE_get1_objects(store);
    ASSERT(objects != NULL); /* Otherwise a revoked certificate would pass. */
    X509 *revoked = first_listed(objects, shown);
    sk_X509_OBJECT_pop_free(objects, X509_OBJECT_free);
    return revoked;
#endif
}

bool tls_covers_any(X509 *x, const char *hosts)
{
    struct bytes rest = bytes_str(hosts == NULL ? "" : hosts);
    bool found = rest.size == 0;
    while (!found && rest.size > 0) {
        const struct bytes next = tls_list_next(&rest);
        char host[HOST_SIZE];
        (void) snprintf(host, sizeof host, "%.*s", (int) next.size, (const char *) next.data);
        host[strcspn(host, "%")] = '\0'; /* a certificate names no zone of IPv6 */
        found = tls_certificate_covers(x, host);
    }
    return found;
}

bool tls_has_any_name(const X509 *x, const char *names)
{
    struct bytes rest = bytes_str(names == NULL ? "" : names);
    bool found = rest.size == 0;
    struct buf name;
    buf_init(&name, SIZE_MAX);
    tls_common_name(x, &name);
    while (!found && name.size > 0 && rest.size > 0) {
        found = bytes_equal(tls_list_next(&rest), buf_bytes(&name));
    }
    buf_release(&name);
    return found;
}

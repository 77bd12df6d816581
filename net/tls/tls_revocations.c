/*
 * tls_revocations.c - keeps out the certificates that a revocation list names.
 *
 * As in etcd, a revocation list is the operator's list of serial numbers. Its issuer, signature and
 * dates do not count, so a list that has expired neither locks everybody out nor lets anybody in.
 *
 * A store keeps only the sorted 64-bit hashes of those numbers. OpenSSL's own form takes ten times
 * the size of the file, and each open connection holds on to the store of its handshake. A list of
 * a million numbers shuts out one in 10^13 other certificates.
 */
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "net/tls/tls_internal.h"

enum { DER_SEQUENCE = V_ASN1_CONSTRUCTED | V_ASN1_SEQUENCE };
enum { DER_EXTENSIONS = V_ASN1_CONSTRUCTED | V_ASN1_CONTEXT_SPECIFIC };

static int slot; /* The index of the struct buf with the hashes, in the ex_data of each store. */

static void hashes_free(void *, void *hashes, CRYPTO_EX_DATA *, int, long, void *)
{
    if (hashes != NULL) {
        buf_release(hashes);
        free(hashes);
    }
}

static void slot_reserve(void)
{
    slot = X509_STORE_get_ex_new_index(0, NULL, NULL, NULL, hashes_free);
    ASSERT(slot >= 0); /* It fails only without memory. */
}

static int hashes_slot(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void) pthread_once(&once, slot_reserve); /* It cannot fail. */
    return slot;
}

static uint64_t hash_of(const ASN1_INTEGER *serial)
{
    return hash64_bytes((uint64_t) ASN1_STRING_type(serial), /* The type holds the sign. */
                        bytes_of(ASN1_STRING_get0_data(serial),
                                 (size_t) ASN1_STRING_length(serial)));
}

static int compare_hashes(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

/* If `rest` begins with a whole DER element that has this first byte, cuts that element off. */
static bool take(struct bytes *rest, uint8_t first, struct bytes *ret_contents)
{
    const uint8_t *at = rest->data;
    long size;
    int ignored;
    if (rest->size == 0 || at[0] != first ||
        (ASN1_get_object(&at, &size, &ignored, &ignored, (long) rest->size) &
         ~V_ASN1_CONSTRUCTED) != 0) {
        return false;
    }
    *rest = bytes_after(*rest, (size_t) (at + size - rest->data));
    *ret_contents = bytes_of(at, (size_t) size);
    return true;
}

static bool skip(struct bytes *rest, uint8_t first)
{
    return take(rest, first, &(struct bytes) {0});
}

static bool skip_time(struct bytes *rest)
{
    return skip(rest, V_ASN1_UTCTIME) || skip(rest, V_ASN1_GENERALIZEDTIME);
}

/* Cuts a CertificateList (RFC 5280 5.1) off `rest`, and gives its revokedCertificates. */
static bool take_list(struct bytes *rest, struct bytes *ret_entries)
{
    struct bytes list;
    struct bytes body;
    if (!take(rest, DER_SEQUENCE, &list) || !take(&list, DER_SEQUENCE, &body)) {
        return false;
    }
    /* The fields whose results are dropped are optional. */
    (void) skip(&body, V_ASN1_INTEGER);
    const bool has_algorithm = skip(&body, DER_SEQUENCE);
    const bool has_issuer = skip(&body, DER_SEQUENCE);
    const bool has_date = skip_time(&body);
    (void) skip_time(&body);
    *ret_entries = bytes_of(NULL, 0);
    (void) take(&body, DER_SEQUENCE, ret_entries);
    (void) skip(&body, DER_EXTENSIONS);
    return has_algorithm && has_issuer && has_date && body.size == 0;
}

/* Returns whether `der` consists of one or more whole lists. */
static bool add_lists(struct buf *hashes, struct bytes der)
{
    bool whole = der.size > 0;
    while (whole && der.size > 0) {
        struct bytes entries;
        whole = take_list(&der, &entries);
        while (whole && entries.size > 0) {
            struct bytes entry;
            ASN1_INTEGER *serial = take(&entries, DER_SEQUENCE, &entry)
                                       ? d2i_ASN1_INTEGER(NULL, &entry.data, (long) entry.size)
                                       : NULL;
            whole = serial != NULL &&
                    buf_append(hashes, &(uint64_t) {hash_of(serial)}, sizeof(uint64_t)) == OK;
            ASN1_INTEGER_free(serial);
        }
    }
    return whole;
}

/* Works like add_lists for a text in PEM format. */
static bool add_pem_lists(struct buf *hashes, const struct buf *text)
{
    BIO *pem = tls_pem_reader_new(text);
    bool found = false;
    bool whole = true;
    uint8_t *der;
    long size;
    while (whole &&
           PEM_bytes_read_bio(&der, &size, NULL, PEM_STRING_X509_CRL, pem, tls_no_password, NULL)) {
        found = true;
        whole = add_lists(hashes, bytes_of(der, (size_t) size));
        OPENSSL_free(der);
    }
    BIO_free(pem);
    return found && whole && ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
}

int tls_revocations_add(X509_STORE *store, const char *path, const struct buf *text,
                        struct buf *error)
{
    struct buf *hashes = xmalloc(sizeof *hashes);
    buf_init(hashes, SIZE_MAX); /* The size of the file is limited. */
    const int kept = X509_STORE_set_ex_data(store, hashes_slot(), hashes);
    ASSERT(kept == 1); /* It fails only without memory. */
    if (!add_lists(hashes, buf_bytes(text)) && (hashes->size > 0 || !add_pem_lists(hashes, text))) {
        return tls_fail(error, "%s is not a complete revocation list in DER or PEM format", path);
    }
    ERR_clear_error();
    if (hashes->size > 0) {
        qsort(hashes->data, hashes->size / sizeof(uint64_t), sizeof(uint64_t), compare_hashes);
    }
    return OK;
}

X509 *tls_first_revoked(X509_STORE *store, const STACK_OF(X509) * shown)
{
    const struct buf *hashes = X509_STORE_get_ex_data(store, hashes_slot());
    const size_t count = hashes == NULL ? 0 : hashes->size / sizeof(uint64_t);
    for (int i = 0; count > 0 && i < sk_X509_num(shown); i++) {
        X509 *x = sk_X509_value(shown, i);
        const uint64_t hash = hash_of(X509_get0_serialNumber(x));
        if (bsearch(&hash, hashes->data, count, sizeof hash, compare_hashes) != NULL) {
            return x;
        }
    }
    return NULL;
}

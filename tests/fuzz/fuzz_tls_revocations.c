/*
 * fuzz_tls_revocations.c - each pair of bytes overwrites one byte of a revocation list in DER.
 */
#include "tests/fuzz/fuzz.h"

#include <openssl/x509.h>

#include "base/assert.h"
#include "net/tls/tls_internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t list[] = "\x30\x2b\x30\x24\x02\x01\x01\x30\x00\x30\x00\x17\x01Z\x18\x01Z"
                     "\x30\x11\x30\x06\x02\x01\x07\x17\x01Z\x30\x07\x02\x02\x00\x80\x17\x01Z"
                     "\xa0\x02\x30\x00\x30\x00\x03\x01\x00";
    struct buf text = {.data = list, .size = sizeof list - 1};
    X509_STORE *store = X509_STORE_new();
    ASSERT(tls_revocations_add(store, "list", &text, NULL) == OK);
    X509_STORE_free(store);

    for (size_t i = 0; i + 1 < size && i < 8; i += 2) {
        list[data[i] % text.size] = data[i + 1];
    }
    store = X509_STORE_new();
    ERR_IGNORE(tls_revocations_add(store, "list", &text, NULL));
    X509_STORE_free(store);
    return 0;
}

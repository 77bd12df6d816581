/*
 * test_signer.c - see test_signer.h.
 */
#include "lab/support/test_signer.h"

#include <string.h>

#include "base/enc.h"
#include "base/hash/hash.h"

static uint64_t digest(const struct node_key *key, struct bytes text)
{
    return hash64_bytes(hash64_bytes(0, bytes_of(key->bytes, NODE_KEY_SIZE)), text);
}

static void sign(void *key, struct bytes text, uint8_t ret_signature[SIGNATURE_SIZE])
{
    memset(ret_signature, 0, SIGNATURE_SIZE);
    enc_put_u64(ret_signature, digest(key, text));
}

static bool verify(const struct node_key *key, struct bytes text,
                   const uint8_t signature[SIGNATURE_SIZE])
{
    return enc_get_u64(signature) == digest(key, text);
}

struct signer test_signer(struct node_key *key)
{
    return (struct signer){.sign = sign, .verify = verify, .ctx = key};
}

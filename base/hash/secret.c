/*
 * secret.c - see secret.h.
 */
#include "base/hash/secret.h"

#include "base/enc.h"
#include "base/hash/hash.h"

uint64_t process_secret;

/* Each word is mixed in fully, so that the next word cannot undo its effect. */
uint64_t secret_hash(struct bytes key)
{
    uint64_t hash = hash64_mix(process_secret, key.size);
    while (key.size >= sizeof hash) {
        hash = hash64_mix(hash, enc_get_u64(key.data));
        key = bytes_of(key.data + sizeof hash, key.size - sizeof hash);
    }
    return hash64_bytes(hash, key);
}

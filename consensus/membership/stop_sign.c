/*
 * stop_sign.c - the bytes and the signature of a stop-sign.
 *
 * The keys also sign TLS handshakes. Those texts begin with 64 spaces, and ours hold a 1 in their
 * 17th byte (`begun`), so one cannot pass for the other.
 */
#include "consensus/stop_sign.h"

#include <string.h>

#include "base/enc.h"

enum {
    SIGNER_AT = 8,
    SIGNATURE_AT = SIGNER_AT + 4,
    INDEX_AT = SIGNATURE_AT + SIGNATURE_SIZE,
    CONFIGURATION_AT = INDEX_AT + 8,
};

size_t stop_sign_encode(const struct stop_sign *s, uint8_t out[STOP_SIGN_SIZE_MAX])
{
    const struct bytes next = s->value->bytes;
    ASSERT(next.size <= CONFIGURATION_SIZE_MAX);
    enc_put_u64(out, s->epoch);
    enc_put_u32(out + SIGNER_AT, s->signer);
    memcpy(out + SIGNATURE_AT, s->signature, SIGNATURE_SIZE);
    enc_put_u64(out + INDEX_AT, s->index);
    memcpy(out + CONFIGURATION_AT, next.data, next.size);
    return CONFIGURATION_AT + next.size;
}

int stop_sign_decode(struct bytes in, struct stop_sign *ret_sign)
{
    if (in.size < CONFIGURATION_AT) {
        return ERR_MALFORMED;
    }
    const struct bytes bytes = bytes_of(in.data + CONFIGURATION_AT, in.size - CONFIGURATION_AT);
    struct configuration next;
    if (configuration_decode(bytes, &next) != OK ||
        next.number != epoch_configuration(enc_get_u64(in.data)) + 1) {
        return ERR_MALFORMED;
    }
    *ret_sign = (struct stop_sign){
        .index = enc_get_u64(in.data + INDEX_AT),
        .epoch = enc_get_u64(in.data),
        .value = value_new_config(bytes),
        .signer = enc_get_u32(in.data + SIGNER_AT),
    };
    memcpy(ret_sign->signature, in.data + SIGNATURE_AT, SIGNATURE_SIZE);
    return OK;
}

void stop_sign_configuration(const struct stop_sign *s, struct configuration *ret_configuration)
{
    int err = configuration_decode(s->value->bytes, ret_configuration);
    ASSERT(err == OK); /* checked where it came in */
}

static struct bytes signed_text(const struct stop_sign *s, uint8_t room[STOP_SIGN_SIZE_MAX])
{
    return bytes_of(room + INDEX_AT, stop_sign_encode(s, room) - INDEX_AT);
}

void stop_sign_sign(struct stop_sign *s, const struct signer *signer)
{
    uint8_t room[STOP_SIGN_SIZE_MAX];
    if (signer->sign != NULL) {
        signer->sign(signer->ctx, signed_text(s, room), s->signature);
    }
}

bool stop_sign_verify(const struct stop_sign *s, const struct configuration *old,
                      const struct signer *signer)
{
    uint8_t room[STOP_SIGN_SIZE_MAX];
    const struct node_key *key = configuration_key(old, s->signer);
    return configuration_votes(old, s->signer) && key != NULL &&
           (signer->verify == NULL || signer->verify(key, signed_text(s, room), s->signature));
}

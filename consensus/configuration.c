/*
 * configuration.c - members and their keys.
 */

#include "consensus/configuration.h"

#include <string.h>

#include "base/enc.h"
#include "base/hash.h"

bool node_key_equal(const struct node_key *a, const struct node_key *b)
{
    return memcmp(a->bytes, b->bytes, NODE_KEY_SIZE) == 0;
}

bool node_key_none(const struct node_key *key)
{
    static const struct node_key none;
    return node_key_equal(key, &none);
}

const struct node_key *configuration_key(const struct configuration *c, uint32_t node)
{
    int rank = membership_rank(&c->members, node);
    return rank < 0 ? NULL : &c->keys[rank];
}

bool configuration_equal(const struct configuration *a, const struct configuration *b)
{
    return membership_equal(&a->members, &b->members) &&
           memcmp(a->keys, b->keys, a->members.count * sizeof a->keys[0]) == 0;
}

uint64_t configuration_id(const struct configuration *c, const char *name)
{
    uint64_t hash = hash64_bytes(0, bytes_str(name));
    for (uint32_t i = 0; i < c->members.count; i++) {
        hash = hash64_mix(hash, c->members.ids[i]);
        hash = hash64_bytes(hash, bytes_of(c->keys[i].bytes, NODE_KEY_SIZE));
    }
    return hash == 0 ? 1 : hash;
}

size_t configuration_encode(const struct configuration *c, uint8_t out[CONFIGURATION_SIZE_MAX])
{
    ASSERT(c->members.count == 0 || membership_valid(&c->members));
    enc_put_u64(out, c->cluster_id);
    enc_put_u8(out + 8, c->begun ? 1 : 0);
    enc_put_u32(out + 9, c->number);
    enc_put_u8(out + 13, c->engine);
    enc_put_u32(out + 14, c->first_leader);
    enc_put_u64(out + 18, c->change);
    enc_put_u32(out + 26, c->members.count);
    uint8_t *at = out + CONFIGURATION_HEAD_SIZE;
    for (uint32_t i = 0; i < c->members.count; i++, at += CONFIGURATION_MEMBER_SIZE) {
        enc_put_u32(at, c->members.ids[i]);
        memcpy(at + 4, c->keys[i].bytes, NODE_KEY_SIZE);
    }
    return (size_t) (at - out);
}

int configuration_decode(struct bytes in, struct configuration *ret_configuration)
{
    if (in.size < CONFIGURATION_HEAD_SIZE) {
        return ERR_MALFORMED;
    }
    struct configuration c = {
        .cluster_id = enc_get_u64(in.data),
        .begun = enc_get_u8(in.data + 8) == 1,
        .number = enc_get_u32(in.data + 9),
        .engine = enc_get_u8(in.data + 13),
        .first_leader = enc_get_u32(in.data + 14),
        .change = enc_get_u64(in.data + 18),
        .members = {.count = enc_get_u32(in.data + 26)},
    };
    if (c.number > CONFIGURATION_NUMBER_MAX || c.members.count > NODES_MAX ||
        in.size != CONFIGURATION_HEAD_SIZE + (size_t) c.members.count * CONFIGURATION_MEMBER_SIZE) {
        return ERR_MALFORMED;
    }
    const uint8_t *at = in.data + CONFIGURATION_HEAD_SIZE;
    for (uint32_t i = 0; i < c.members.count; i++, at += CONFIGURATION_MEMBER_SIZE) {
        c.members.ids[i] = enc_get_u32(at);
        memcpy(c.keys[i].bytes, at + 4, NODE_KEY_SIZE);
    }
    if (c.members.count > 0 && !membership_valid(&c.members)) {
        return ERR_MALFORMED;
    }
    *ret_configuration = c;
    return OK;
}

/*
 * stop_signs.c - see stop_signs.h.
 */
#include "tests/support/stop_signs.h"

#include "lab/support/test_signer.h"
#include "tests/support/test_replica.h"

static struct value *kept_value(struct bytes bytes)
{
    static struct value *kept[64];
    static size_t count;
    struct value **place = &kept[count++ % ARRAY_SIZE(kept)];
    value_unref(*place);
    *place = value_new_config(bytes);
    return *place;
}

void member_append(struct configuration *c, uint32_t id, enum suffrage suffrage)
{
    uint32_t rank = c->members.count++;
    c->members.ids[rank] = id;
    c->keys[rank] = node_key_of(id);
    c->attributes[rank] = (struct member_attributes) {.suffrage = (uint8_t) suffrage};
}

struct configuration three_founders(void)
{
    struct configuration c = {.begun = true, .engine = ENGINE_RAFT};
    for (uint32_t id = 1; id <= 3; id++) {
        member_append(&c, id, SUFFRAGE_VOTER);
    }
    c.cluster_id = configuration_id(&c, NODE_CLUSTER);
    return c;
}

struct configuration successor_of(const struct configuration *now)
{
    struct configuration next = *now;
    next.number++;
    next.first_leader = 2;
    return next;
}

struct configuration repair_of(const struct configuration *now, uint32_t survivor)
{
    struct configuration next = successor_of(now);
    next.retired = configuration_id_max(now);
    next.members.count = 0;
    member_append(&next, survivor, SUFFRAGE_VOTER);
    next.first_leader = survivor;
    next.repair = epoch_first(next.number) + 1;
    next.checksums = bytes_of("", 0);
    return next;
}

struct stop_sign signed_by(uint32_t signer, const struct configuration *next, uint64_t index)
{
    uint8_t bytes[CONFIGURATION_SIZE_MAX];
    struct node_key key = node_key_of(signer);
    const struct signer with = test_signer(&key);
    struct stop_sign sign = {
        .index = index,
        .epoch = epoch_first(next->number - 1) + 1,
        .value = kept_value(bytes_of(bytes, configuration_encode(next, bytes))),
        .signer = signer,
    };
    stop_sign_sign(&sign, &with);
    return sign;
}

struct entry stop_sign_entry(const struct stop_sign *sign)
{
    uint8_t bytes[STOP_SIGN_SIZE_MAX];
    return (struct entry) {sign->index, sign->epoch,
                           kept_value(bytes_of(bytes, stop_sign_encode(sign, bytes)))};
}

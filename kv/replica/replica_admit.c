/*
 * replica_admit.c - what a member does with the claim of a node that has no id (join.h).
 *
 * It keeps nothing. The node repeats its claim, and each time the member asks for the change anew,
 * until the node's key stands in the configuration.
 */
#include <string.h>

#include "kv/membership/join.h"
#include "kv/replica/replica_internal.h"

/* The member whose place the claim is good for; 0: none. */
static uint32_t claimed(const struct replica *r, const struct node_key *key,
                        const struct peer_claim *claim)
{
    const struct configuration *c = &r->roster.newest;
    if (!node_key_none(&claim->proof)) {
        uint32_t id = configuration_find(c, &claim->proof);
        return id != 0 && join_proven(claim, key, &r->options.consensus.signer) ? id : 0;
    }
    for (uint32_t i = 0; i < c->members.count; i++) {
        const struct member_attributes *a = &c->attributes[i];
        if (a->invited && node_key_none(&c->keys[i]) && strcmp(a->peer, claim->peer) == 0) {
            return c->members.ids[i];
        }
    }
    return 0;
}

/* Names and addresses appear in commands that nodes print for people to run. */
static bool is_plain(const char *text)
{
    return text[strspn(text, NAME_CHARACTERS ":%[]")] == '\0';
}

enum claim_verdict replica_admit(struct replica *r, const struct node_key *key,
                                 const struct peer_claim *claim)
{
    const struct configuration *c = &r->roster.newest;
    uint32_t id = configuration_find(c, key);
    if (!r->started) {
        return CLAIM_PENDING;
    }
    if (id != 0) {
        /* C12: a key that has served has had a disk. */
        const struct peer *peer = replica_peer(r, id);
        bool new =
            peer != NULL && peer->heard_us == 0 && id != r->self && !configuration_votes(c, id);
        replica_mark(r, new ? MARK_MEMBER_WELCOMED : MARK_MEMBER_CLAIM_REFUSED);
        return new ? CLAIM_WELCOME : CLAIM_IN_USE;
    }
    /* C6: the old member may still run unheard, and help to choose voters that have no quorum. */
    struct change change = {.kind = CHANGE_JOIN,
                            .rules = RULES_ROOM,
                            .member = claimed(r, key, claim),
                            .key = *key};
    if (change.member == 0) {
        replica_mark(r, MARK_MEMBER_CLAIM_REFUSED);
        return CLAIM_UNKNOWN;
    }
    const struct peer *old = replica_peer(r, change.member);
    if (old != NULL && !replica_silent(r, old)) {
        return CLAIM_IN_USE; /* the claim may come from a copy of its directory */
    }
    if (node_key_none(&claim->proof)) {
        if (!is_plain(claim->name) || !is_plain(claim->client) ||
            strcmp(claim->client, claim->peer) == 0) {
            return CLAIM_IN_USE;
        }
        change.attributes =
            (struct member_attributes){.name = claim->name, .client = claim->client};
    }
    int err = replica_change_own(r, &change);
    if (err == OK && old != NULL) {
        replica_mark(r, MARK_MEMBER_HEALS);
    }
    return err == ERR_MEMBER_NAME || err == ERR_MEMBER_ADDRESS ? CLAIM_IN_USE : CLAIM_PENDING;
}

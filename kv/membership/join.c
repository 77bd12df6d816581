/*
 * join.c - see join.h. The members' side is in kv/replica/cluster/reconfig.c.
 */
#include "kv/membership/join.h"

#include <stdio.h>
#include <string.h>

/* The keys also sign stop-signs and TLS handshakes, and no text of those begins like this. */
#define CLAIM_PREFIX "synod: this key takes my place"

enum { CLAIM_SIZE = sizeof CLAIM_PREFIX + NODE_KEY_SIZE };

static struct bytes claim_text(const struct node_key *key, uint8_t room[CLAIM_SIZE])
{
    memcpy(room, CLAIM_PREFIX, sizeof CLAIM_PREFIX);
    memcpy(room + sizeof CLAIM_PREFIX, key->bytes, NODE_KEY_SIZE);
    return bytes_of(room, CLAIM_SIZE);
}

static void text_copy(char to[MEMBER_TEXT_SIZE], const char *text)
{
    (void) snprintf(to, MEMBER_TEXT_SIZE, "%s", text == NULL ? "" : text); /* a longer one is cut */
}

void join_hello(const struct applicant *a, struct peer_hello *ret_hello)
{
    uint8_t room[CLAIM_SIZE];
    /* A member that is too old to be a peer refuses this format, and so spends no join token. */
    *ret_hello = (struct peer_hello){.format = PEER_FORMAT_MIN,
                                     .format_max = a->format_max,
                                     .protocol = PEER_PROTOCOL,
                                     .client_security = a->client_security,
                                     .claim = {.proof = a->proof}};
    if (!node_key_none(&a->proof)) {
        a->signer.sign(a->signer.ctx, claim_text(&a->key, room), ret_hello->claim.signature);
    }
    text_copy(ret_hello->claim.name, a->attributes.name);
    text_copy(ret_hello->claim.peer, a->attributes.peer);
    text_copy(ret_hello->claim.client, a->attributes.client);
}

static int welcome_take(const struct applicant *a, const struct peer_hello *answer,
                        struct welcome *ret_welcome)
{
    const struct configuration *founders = &answer->configuration;
    struct welcome welcome;
    struct configuration newest;
    uint32_t cursor = 0;
    if (!wire_chain_next(answer, &cursor, &welcome.sign)) {
        return ERR_MALFORMED;
    }
    stop_sign_configuration(&welcome.sign, &newest);
    welcome.id = configuration_find(&newest, &a->key);
    if (configuration_key(&newest, welcome.id) == NULL || !founders->begun ||
        configuration_member(founders, welcome.id) != NULL ||
        newest.cluster_id != founders->cluster_id ||
        founders->cluster_id != configuration_id(founders, answer->name)) {
        value_unref(welcome.sign.value);
        return ERR_MALFORMED;
    }
    *ret_welcome = welcome;
    return OK;
}

int join_hear(const struct applicant *a, const struct peer_hello *answer,
              struct welcome *ret_welcome)
{
    if (answer->format > a->format_max) {
        return ERR_VERSION;
    }
    if (!join_secure(a->client_security, answer->client_security)) {
        return ERR_INVALID;
    }
    switch (answer->verdict) {
    case CLAIM_WELCOME:
        return welcome_take(a, answer, ret_welcome);
    case CLAIM_UNKNOWN:
        return ERR_MEMBER_UNKNOWN;
    case CLAIM_IN_USE:
        return ERR_EXISTS;
    default:
        return ERR_AGAIN;
    }
}

bool join_secure(uint8_t joiner, uint8_t member)
{
    return joiner == CLIENT_SECURITY_UNKNOWN || joiner >= member;
}

uint32_t join_invited_at(const struct configuration *c, const char *peer)
{
    for (uint32_t i = 0; i < c->members.count; i++) {
        const struct member_attributes *a = &c->attributes[i];
        if (a->invited && node_key_none(&c->keys[i]) && strcmp(a->peer, peer) == 0) {
            return c->members.ids[i];
        }
    }
    return 0;
}

bool join_proven(const struct peer_claim *claim, const struct node_key *key,
                 const struct signer *signer)
{
    uint8_t room[CLAIM_SIZE];
    return signer->verify(&claim->proof, claim_text(key, room), claim->signature);
}

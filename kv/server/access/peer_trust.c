/*
 * peer_trust.c - see peer_trust.h.
 */
#include "kv/server/access/peer_trust.h"

#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "consensus/member_urls.h"
#include "kv/membership/join.h"
#include "kv/server/server_tls.h"

bool peer_trust_uses_client_ca(const struct server_options *o)
{
    return !o->as_etcd && o->peer_tls.ca == NULL && o->tls.ca != NULL;
}

void peer_trust_prove(const struct server_context *context, const uint8_t *key, bool dials,
                      struct peer_hello *hello)
{
    const struct server_options *o = context->options;
    const bool separate = o->as_etcd || o->peer_tls.cert != NULL;
    server_tls_prove(separate ? context->peer_tls : context->client_tls, key, dials, hello);
}

/* ---- Newcomers */

/* Returns "" if the text is not HOST:PORT. */
static struct address_text host_of(const char *address)
{
    struct address_text host = {""};
    uint16_t port;
    ERR_IGNORE(address_split(address, &host, &port));
    return host;
}

struct host_list {
    char text[2 * ADDRESS_TEXT_SIZE];
};

/* Lists the hosts of a member's two addresses. The list is empty for an id that is no member's. */
static struct host_list hosts_of(const struct server_context *context, uint32_t id)
{
    const struct member_attributes *m = configuration_member(replica_members(context->replica), id);
    struct host_list list = {""};
    if (m == NULL) {
        return list;
    }
    const struct address_text peer = host_of(m->peer);
    const struct address_text client = host_of(member_urls_of(m->client).address);
    const bool differs = client.text[0] != '\0' && strcmp(peer.text, client.text) != 0;
    (void) snprintf(list.text, sizeof list.text, differs ? "%s,%s" : "%s", peer.text,
                    client.text); /* Both fit. */
    return list;
}

/* Whether the replica might make the sender of this hello a member, without any proof. */
static bool is_newcomer(const struct server_context *context, const struct peer_hello *hello)
{
    if (hello->from == 0) {
        /* The replica itself turns away a node with less TLS, and has better advice for it. */
        return node_key_none(&hello->claim.proof) && hello->claim.peer[0] != '\0' &&
               join_secure(hello->client_security, context->options->replica.client_security);
    }
    if (replica_phase(context->replica) == FORMATION_BEGUN) {
        return false;
    }
    /* C13: an empty node must always hear that its cluster has begun without it. That stops the
     * node, and makes nobody a member. */
    struct node_key own;
    memcpy(own.bytes, tls_identity_key(context->dir->key), NODE_KEY_SIZE);
    return !hello->configuration.begun || configuration_find(&hello->configuration, &own) != 0;
}

static bool own_would_pass(const struct server_context *context)
{
    struct peer_hello own;
    peer_trust_prove(context, tls_identity_key(context->dir->key), false, &own);
    return server_tls_would_pass(context->client_tls, own.certificate,
                                 hosts_of(context, context->dir->data.id).text);
}

int peer_trust_check_newcomer(const struct server_context *context, const uint8_t *key,
                              const struct peer_hello *hello, struct buf *why)
{
    ASSERT(context->replica != NULL);
    if (!peer_trust_uses_client_ca(context->options) || !is_newcomer(context, hello) ||
        !own_would_pass(context)) {
        return OK;
    }
    /* The replica refuses an id that is no member's, and a peer address without an invitation. */
    const struct host_list listed = hosts_of(context, hello->from);
    const struct address_text invited = host_of(hello->claim.peer);
    const struct address_text claimed = host_of(member_urls_of(hello->claim.client).address);
    struct tls_demands demands = {.host = listed.text, .ca_setting = "tls.ca"};
    if (hello->from == 0) {
        demands.host = invited.text;
        demands.claimed_host = claimed.text;
    }
    return server_tls_check(context->client_tls, key, hello->certificate, &demands, why);
}

/* ---- Connected peers */

void peer_proofs_keep(struct peer_proofs *p, const struct peer_hello *hello)
{
    peer_proofs_clear(p);
    p->server = blob_copy(hello->certificate);
    if (!bytes_empty(hello->client_certificate)) {
        p->client = blob_copy(hello->client_certificate);
    }
}

void peer_proofs_clear(struct peer_proofs *p)
{
    blob_unref(p->server);
    blob_unref(p->client);
    *p = (struct peer_proofs) {0};
}

bool peer_proofs_withdrawn(const struct peer_proofs *p, const struct server_context *context)
{
    struct server_tls *t = context->peer_tls;
    if (p->server != NULL && server_tls_peer_withdrawn(t, blob_bytes(p->server), false)) {
        return true;
    }
    return p->client != NULL && server_tls_peer_withdrawn(t, blob_bytes(p->client), true);
}

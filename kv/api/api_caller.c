/*
 * api_caller.c - who makes a call, and whether its method is for that user (docs/guide/auth.md).
 *
 * A token is the base64 of
 *
 *     caller.user u64 | caller.login u64 | when it was made, u64 microseconds since 1970 |
 *     24 bytes of the HMAC-SHA-256 of these, the cluster's id and its last repair, under auth_key
 *
 * Every node can check one. The token_cache spares it the HMAC of a token that is in use.
 */
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <string.h>

#include "base/enc.h"
#include "kv/api/api_internal.h"
#include "kv/state/auth/auth.h"

enum { LOGIN_AT = 8, MADE_AT = 16, SIGNED_SIZE = TOKEN_SIGNED_SIZE };

STATIC_ASSERT(TOKEN_SIZE == API_TOKEN_TEXT_SIZE / 4 * 3, "the text of a token is its base64");

#define USER_UNKNOWN (CALLER_NODE - 1) /* no user has this number */

/* Fills in what follows the signed bytes. */
static void sign(const struct api *a, uint8_t token[TOKEN_SIZE])
{
    const struct bytes key = auth_key(replica_state(a->replica));
    uint8_t mac[EVP_MAX_MD_SIZE];
    uint8_t text[SIGNED_SIZE + 8];
    memcpy(text, token, SIGNED_SIZE);
    /* A restored or repaired cluster has the same key, and gives lost users' numbers to others. */
    enc_put_u64(text + SIGNED_SIZE, a->node.cluster_id ^ replica_members(a->replica)->repair);
    const uint8_t *done =
        HMAC(EVP_sha256(), key.data, (int) key.size, text, sizeof text, mac, NULL);
    ASSERT(done != NULL); /* only memory can lack */
    memcpy(token + SIGNED_SIZE, mac, TOKEN_SIZE - SIGNED_SIZE);
}

void api_token_make(const struct api *a, struct caller caller,
                    char ret_text[API_TOKEN_TEXT_SIZE + 1])
{
    uint8_t token[TOKEN_SIZE];
    enc_put_u64(token, caller.user);
    enc_put_u64(token + LOGIN_AT, caller.login);
    enc_put_u64(token + MADE_AT, a->options.wall_us());
    sign(a, token);
    (void) EVP_EncodeBlock((uint8_t *) ret_text, token, TOKEN_SIZE); /* its size is known */
}

static bool token_is_fresh(const struct api *a, const uint8_t *token)
{
    return a->options.wall_us() <= enc_get_u64(token + MADE_AT) + a->options.token_ttl_us;
}

/* Whether it is ours and has not run out. The state knows whether its login has ended. */
static bool token_is_good(struct api *a, const uint8_t *token)
{
    /* An import from etcd derives the key from rows that others may know, and older releases did
     * not mark it. So even a signed token must be one that a login could have made. That also rules
     * out CALLER_NODE. */
    const struct state *s = replica_state(a->replica);
    const uint64_t login = enc_get_u64(token + LOGIN_AT);
    if (auth_key_is_weak(s, false) || login == 0 ||
        !auth_user_has_password(s, enc_get_u64(token))) {
        return false;
    }
    if (token_cache_renew(&a->tokens, a->options.token_ttl_us, token, a->node.clock_us)) {
        return !a->options.without_token_renewal || token_is_fresh(a, token);
    }
    uint8_t ours[TOKEN_SIZE];
    memcpy(ours, token, SIGNED_SIZE);
    sign(a, ours);
    if (CRYPTO_memcmp(ours, token, TOKEN_SIZE) != 0 || !token_is_fresh(a, token)) {
        return false;
    }
    if (login <= auth_changes(s)) { /* Otherwise the cache would let it outlive a new key. */
        token_cache_add(&a->tokens, token, a->node.clock_us);
    }
    return true;
}

void api_token_keep(struct api_call *call, struct bytes text)
{
    const struct bytes bearer = bytes_str("Bearer ");
    struct blob *token = blob_new(TOKEN_SIZE);
    text = bytes_after(text, bytes_has_prefix(text, bearer) ? bearer.size : 0);
    if (text.size != API_TOKEN_TEXT_SIZE ||
        EVP_DecodeBlock(token->data, text.data, API_TOKEN_TEXT_SIZE) != TOKEN_SIZE) {
        memset(token->data, 0, TOKEN_SIZE); /* as bad as any other that we have not signed */
    }
    api_retain(call, &call->token, token);
}

/* A certificate does not count in JSON: a proxy that shows one would lend it to all its clients. */
static struct caller caller_of(struct api_call *call, const struct state *s)
{
    const struct api_connection *c = call->connection;
    if (call->token != NULL && auth_enabled(s)) {
        const uint8_t *token = call->token->data;
        return token_is_good(call->api, token)
                   ? (struct caller){enc_get_u64(token), enc_get_u64(token + LOGIN_AT)}
                   : (struct caller){.login = 1};
    }
    if (call->token != NULL || c->common_name == NULL || (call->grpc_call & API_CALL_JSON) != 0) {
        return (struct caller){0};
    }
    struct bytes hash;
    uint64_t user = auth_login(s, blob_bytes(c->common_name), &hash).user;
    return (struct caller){.user = user == 0 && auth_enabled(s) ? USER_UNKNOWN : user};
}

/* A linearizable read brings this node's state up to date. Errors: those of replica_read. */
static int catch_up(struct api_call *call)
{
    call->share.syncing = true;
    const int err = api_submit(call);
    call->share.syncing = err == OK;
    return err;
}

int api_admit(struct api_call *call,
              void (*caught_up)(struct api_call *, const struct replica_reply *))
{
    const struct state *s = replica_state(call->api->replica);
    const enum api_access access = call->method->access;
    int err = OK;
    if (access == API_OPEN) {
        return OK;
    }
    if (access != API_LOGIN) {
        call->caller = caller_of(call, s);
        err = access == API_ROOT || access == API_ROOT_HERE ? api_check_root(call)
                                                            : auth_check_user(s, call->caller);
    }
    err = access == API_GUEST && call->token == NULL ? OK : err;
    uint64_t login = call->token == NULL ? 0 : enc_get_u64(call->token->data + LOGIN_AT);
    /* A token says how new a state it needs. A certificate does not, and would stay nobody's. */
    bool unnamed = call->connection->common_name != NULL && call->caller.user == 0 &&
                   replica_may_lack_auth(call->api->replica);
    bool behind = access != API_USER_HERE && access != API_GUEST &&
                  (login > auth_changes(s) || replica_lacks_auth(call->api->replica) || unnamed);
    if (!call->caught_up && (err != OK || behind || access == API_ROOT || access == API_LOGIN)) {
        err = catch_up(call);
        call->answer = err == OK ? caught_up : NULL;
        return err != OK ? err : ERR_AGAIN;
    }
    return access == API_WATCHER ? OK : err;
}

bool api_shut_out(struct api_call *call)
{
    const struct replica *r = call->api->replica;
    const enum api_account account = call->connection->account;
    if (account == API_ACCOUNT_OWNER || call->method->access == API_OPEN ||
        auth_enabled(replica_state(r))) {
        return false;
    }
    if (replica_lacks_auth(r) || replica_may_lack_auth(r)) {
        (void) api_refuse(call, GRPC_UNAVAILABLE, /* Clients then try another node. */
                          "this node does not know yet whether users are on, and until then serves "
                          "only its owner");
    } else if (account == API_ACCOUNT_UNKNOWN) {
        (void) api_refuse(call, GRPC_FAILED_PRECONDITION,
                          "this node serves only its owner, but Linux does not show the other end "
                          "of this connection, as when Windows connects to WSL; connect from "
                          "inside Linux, turn on users, or let every account in by restarting the "
                          "node with SYNOD_ALLOW_LOCAL=1");
    } else {
        (void) api_refuse(call, GRPC_FAILED_PRECONDITION,
                          "this node belongs to another account of this machine; start your own "
                          "with 'synod cluster up --base-port PORT', or ask its owner to turn on "
                          "users, or to let every account in by restarting it with "
                          "SYNOD_ALLOW_LOCAL=1");
    }
    return true;
}

int api_check_root(const struct api_call *call)
{
    const struct replica *r = call->api->replica;
    /* An empty state says that auth is off, which would make everybody root. */
    if (replica_lacks_auth(r) || replica_may_lack_auth(r)) {
        return ERR_NO_LEADER;
    }
    return auth_check_root(replica_state(r), call->caller);
}

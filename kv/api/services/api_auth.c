/*
 * api_auth.c - etcdserverpb.Auth. Most methods are plain requests to the state machine.
 *
 * Three have a password, which waits in the password_queue. Only its hash goes into the log.
 */
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "kv/api/api_call.h"
#include "kv/state/auth/auth.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { HASH_SIZE = PASSWORD_HASH_SIZE, COST_MAX = 14 };

/* The three requests begin alike. */
struct credentials {
    const char *name;
    const char *password;
};

static struct credentials credentials_of(const struct api_call *call, const void *request)
{
    const Api__AuthUserAddRequest *add = request;
    const Api__AuthUserChangePasswordRequest *change = request;
    const Api__AuthenticateRequest *login = request;
    return call->tag == TAG_USER_ADD        ? (struct credentials){add->name, add->password}
           : call->tag == TAG_USER_PASSWORD ? (struct credentials){change->name, change->password}
                                            : (struct credentials){login->name, login->password};
}

/* Of a call that waits; in the arena. */
static struct credentials credentials_kept(const struct api_call *call)
{
    struct ProtobufCMessage *request;
    arena_reset(api_arena(call->api));
    int err =
        pb_unpack(call->method->request, blob_bytes(call->message), api_arena(call->api), &request);
    ASSERT(err == OK); /* as it did before */
    return credentials_of(call, request);
}

/* Goes on with this request in place of the client's. */
static int execute_instead(struct api_call *call, const struct ProtobufCMessage *request)
{
    api_retain(call, &call->message, pb_blob(request));
    return api_execute(call, NULL);
}

static int password_set(struct api_call *call, const char *name, const char *hash)
{
    Api__AuthUserAddRequest add = API__AUTH_USER_ADD_REQUEST__INIT;
    Api__AuthUserChangePasswordRequest change = API__AUTH_USER_CHANGE_PASSWORD_REQUEST__INIT;
    struct bytes old;
    if (call->tag == TAG_USER_PASSWORD &&
        auth_login(replica_state(api_replica(call->api)), bytes_str(name), &old).user != 0 &&
        bytes_empty(old)) { /* the state machine would change nothing, and say OK */
        return api_refuse(call, GRPC_FAILED_PRECONDITION,
                          "this user was added with --no-password and cannot have a password; "
                          "nothing was changed; give its roles to a new user, created with 'synod "
                          "user add NAME'");
    }
    add.name = change.name = PB_TEXT(name);
    add.hashedpassword = change.hashedpassword = PB_TEXT(hash);
    return execute_instead(call, call->tag == TAG_USER_ADD ? &add.base : &change.base);
}

/* ---- The queue */

static bool is_login(const struct api_call *call)
{
    return call->method->access == API_LOGIN;
}

static void turn_away(struct api_call *call)
{
    fair_count(&call->share.flow->account, FAIR_REFUSED, 1);
    api_fail(call, ERR_TOO_MANY_REQUESTS);
}

/* A login without a user is hashed like any other, so its time does not tell which names exist. */
void api_hash_next(struct api *a)
{
    struct password_queue *queue = &api_services(a)->passwords;
    struct list expired;
    if (queue->job != NULL || list_empty(&queue->waiting)) {
        return;
    }
    list_init(&expired);
    password_queue_take_expired(queue, api_node(a)->clock_us, &expired);
    for (struct list_node *node; (node = list_pop_front(&expired)) != NULL;) {
        turn_away(list_entry(node, struct api_call, node));
    }
    if (auth_key_is_weak(replica_state(api_replica(a)), false)) {
        return; /* Logins wait until the cluster has replaced the key, which takes a moment. */
    }
    struct api_call *call = password_queue_begin_job(queue, api_node(a)->clock_us);
    if (call == NULL) {
        return;
    }
    const struct credentials given = credentials_kept(call);
    struct api_password *p = queue->job;
    p->cost = api_options(a)->bcrypt_cost;
    bool fits = snprintf(p->text, sizeof p->text, "%s", given.password) <= PASSWORD_SIZE_MAX;
    /* An empty password matches no hash, even if the user was added with one. */
    if (is_login(call) && fits && given.password[0] != '\0') {
        struct bytes known;
        struct caller caller =
            auth_login(replica_state(api_replica(a)), bytes_str(given.name), &known);
        if (known.size == HASH_SIZE) {
            memcpy(p->known, known.data, HASH_SIZE);
            p->caller = caller;
        }
    }
    api_options(a)->hash(api_options(a)->ctx, p);
}

static int hash_later(struct api_call *call, const void *request)
{
    struct api *a = call->api;
    struct password_queue *queue = &api_services(a)->passwords;
    fair_count(&call->share.flow->account, FAIR_DELAYED,
               password_queue_has_backlog(queue, api_node(a)->clock_us));
    struct api_call *excess = password_queue_add(queue, call, credentials_of(call, request).name);
    if (excess != NULL) {
        turn_away(excess);
    }
    api_hash_next(a);
    return OK;
}

/* The token is as old as this node's state, whose token key may be newer than the login. So a
 * change of the password ends the token, even a change that this node has not seen yet. */
static int login_answer(struct api_call *call, const struct api_password *p)
{
    const struct state *s = replica_state(api_replica(call->api));
    char token[API_TOKEN_TEXT_SIZE + 1];
    struct list equal;
    if (!auth_enabled(s)) {
        return ERR_AUTH_OFF;
    }
    if (CRYPTO_memcmp(p->hash, p->known, HASH_SIZE) != 0 ||
        !auth_password_is_unchanged(s, p->caller)) {
        return ERR_AUTH_FAILED;
    }
    Api__ResponseHeader header = API__RESPONSE_HEADER__INIT;
    Api__AuthenticateResponse response = API__AUTHENTICATE_RESPONSE__INIT;
    api_token_make(call->api, (struct caller) {p->caller.user, auth_changes(s)}, token);
    header.revision = state_revision(s);
    response.header = &header;
    response.token = token;
    /* etcd's Go client logs in before each stream, so a thousand equal logins may wait. */
    list_init(&equal);
    password_queue_take_equal(&api_services(call->api)->passwords, call, &equal);
    list_push_front(&equal, &call->node);
    for (struct list_node *node; (node = list_pop_front(&equal)) != NULL;) {
        api_answer(list_entry(node, struct api_call, node), &header, &response.base);
    }
    return OK;
}

void api_password_done(struct api *a)
{
    struct password_queue *queue = &api_services(a)->passwords;
    const struct api_password *p = queue->job;
    struct api_call *call = api_find_call(a, p->call);
    int err = OK;
    if (call != NULL && is_login(call)) {
        err = login_answer(call, p);
    } else if (call != NULL && p->hash[0] == '\0') {
        api_refuse(call, GRPC_INTERNAL, "the libcrypt of this node cannot hash with bcrypt");
    } else if (call != NULL) {
        err = password_set(call, credentials_kept(call).name, p->hash);
    }
    if (err != OK) {
        api_fail(call, err);
    }
    password_queue_end_job(queue, api_node(a)->clock_us);
    api_hash_next(a);
}

/* ---- Methods */

/* After ERR_AUTH_OFF, a client that was given a user name goes on without a token. */
static int authenticate(struct api_call *call, const struct ProtobufCMessage *request)
{
    const bool enabled = auth_enabled(replica_state(api_replica(call->api)));
    return enabled ? hash_later(call, request) : ERR_AUTH_OFF;
}

/* Whether this is the base64 of a hash such as "$2b$10$" and 53 characters. */
static bool hash_decode(const char *text, int cost_max, char ret_hash[HASH_SIZE + 1])
{
    char kind[2];
    char cost[3];
    int head = 0;
    ret_hash[HASH_SIZE] = '\0';
    return strlen(text) == HASH_SIZE / 3 * 4 &&
           EVP_DecodeBlock((uint8_t *) ret_hash, (const uint8_t *) text, HASH_SIZE / 3 * 4) ==
               HASH_SIZE &&
           sscanf(ret_hash, "$2%1[aby]$%2[0-9]$%n", kind, cost, &head) == 2 && head == 7 &&
           strspn(ret_hash + head, BCRYPT_DIGITS) == HASH_SIZE - 7 && strtol(cost, NULL, 10) >= 4 &&
           strtol(cost, NULL, 10) <= cost_max;
}

static int password_take(struct api_call *call, const void *request, const char *hashed)
{
    const struct credentials given = credentials_of(call, request);
    const int cost_max = (int) u64_max(COST_MAX, api_options(call->api)->bcrypt_cost);
    char hash[HASH_SIZE + 1];
    if (strlen(given.password) > PASSWORD_SIZE_MAX) {
        return api_refuse(call, GRPC_INVALID_ARGUMENT, "a password may have at most %d bytes",
                          PASSWORD_SIZE_MAX);
    }
    if (given.password[0] != '\0' || hashed[0] == '\0') {
        return hash_later(call, request);
    }
    if (!hash_decode(hashed, cost_max, hash)) {
        return api_refuse(call, GRPC_INVALID_ARGUMENT,
                          "hashedPassword must be the base64 of a bcrypt hash of cost 4 to %d",
                          cost_max);
    }
    return password_set(call, given.name, hash);
}

static int user_add(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__AuthUserAddRequest *r = (const Api__AuthUserAddRequest *) message;
    bool none = r->options != NULL && r->options->no_password;
    return none ? password_set(call, r->name, "") : password_take(call, r, r->hashedpassword);
}

static int user_change_password(struct api_call *call, const struct ProtobufCMessage *message)
{
    const Api__AuthUserChangePasswordRequest *r =
        (const Api__AuthUserChangePasswordRequest *) message;
    return password_take(call, r, r->hashedpassword);
}

static int auth_enable(struct api_call *call, const struct ProtobufCMessage *none)
{
    Api__AuthEnableRequest request = API__AUTH_ENABLE_REQUEST__INIT;
    uint8_t key[AUTH_KEY_SIZE];
    (void) none;
    if (RAND_bytes(key, sizeof key) != 1) {
        return api_refuse(call, GRPC_INTERNAL,
                          "this node cannot get random bytes from the operating system");
    }
    request.synod_key = PB_DATA(bytes_of(key, sizeof key));
    return execute_instead(call, &request.base);
}

static int auth_disable(struct api_call *call, const struct ProtobufCMessage *none)
{
    const struct api_options *options = api_options(call->api);
    struct api_figures figures;
    options->figures(options->ctx, &figures);
    if (figures.needs_users) {
        return api_refuse(call, GRPC_FAILED_PRECONDITION,
                          "only users keep strangers out of this node; to serve everybody, set "
                          "SYNOD_ALLOW_OPEN=1 on every node (on loopback, SYNOD_ALLOW_LOCAL=1), "
                          "restart them, and repeat this call");
    }
    return api_execute(call, none);
}

const struct api_method api_auth_methods[] = {
    {"/etcdserverpb.Auth/AuthEnable", auth_enable, NULL, TAG_AUTH_ENABLE, NULL, API_ROOT_HERE},
    {"/etcdserverpb.Auth/AuthDisable", auth_disable, NULL, TAG_AUTH_DISABLE, NULL, API_ROOT_HERE},
    {"/etcdserverpb.Auth/AuthStatus", api_execute, NULL, TAG_AUTH_STATUS, NULL, API_OPEN},
    {"/etcdserverpb.Auth/Authenticate", authenticate, &api__authenticate_request__descriptor, 0,
     NULL, API_LOGIN},
    {"/etcdserverpb.Auth/UserAdd", user_add, &api__auth_user_add_request__descriptor, TAG_USER_ADD,
     NULL, API_ROOT_HERE},
    {"/etcdserverpb.Auth/UserChangePassword", user_change_password,
     &api__auth_user_change_password_request__descriptor, TAG_USER_PASSWORD, NULL, API_ROOT_HERE},
    {"/etcdserverpb.Auth/UserDelete", api_execute, NULL, TAG_USER_DELETE, NULL, API_ROOT_HERE},
    {"/etcdserverpb.Auth/UserGrantRole", api_execute, NULL, TAG_USER_GRANT, NULL, API_ROOT_HERE},
    {"/etcdserverpb.Auth/UserRevokeRole", api_execute, NULL, TAG_USER_REVOKE, NULL, API_ROOT_HERE},
    {"/etcdserverpb.Auth/UserGet", api_execute, NULL, TAG_USER_GET, NULL, API_USER},
    {"/etcdserverpb.Auth/UserList", api_execute, NULL, TAG_USER_LIST, NULL, API_ROOT_HERE},
    {"/etcdserverpb.Auth/RoleAdd", api_execute, NULL, TAG_ROLE_ADD, NULL, API_ROOT_HERE},
    {"/etcdserverpb.Auth/RoleDelete", api_execute, NULL, TAG_ROLE_DELETE, NULL, API_ROOT_HERE},
    {"/etcdserverpb.Auth/RoleGrantPermission", api_execute, NULL, TAG_ROLE_GRANT, NULL,
     API_ROOT_HERE},
    {"/etcdserverpb.Auth/RoleRevokePermission", api_execute, NULL, TAG_ROLE_REVOKE, NULL,
     API_ROOT_HERE},
    {"/etcdserverpb.Auth/RoleGet", api_execute, NULL, TAG_ROLE_GET, NULL, API_USER},
    {"/etcdserverpb.Auth/RoleList", api_execute, NULL, TAG_ROLE_LIST, NULL, API_ROOT_HERE},
    {0},
};

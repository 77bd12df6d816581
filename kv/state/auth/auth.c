/*
 * auth.c - users and roles as a part of the state: etcd's requests that show and change them.
 */

#include "kv/state/auth/auth.h"

#include <string.h>

#include "base/mem.h"
#include "kv/state/auth/auth_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    HASH_SIZE_MAX = 128,
    FACT_BYTES = 32, /* in the row, beside its texts; at most */
};

/* What a command asks for, whatever its message calls the fields. */
struct order {
    uint8_t tag;
    struct fact fact; /* to be put or removed */
    bool invalid;     /* no node makes such a command */
    struct bytes key; /* of tokens */
};

static struct fact named(enum fact_kind kind, const char *name, const char *key)
{
    return (struct fact){.kind = (uint8_t) kind, .name = bytes_str(name), .key = bytes_str(key)};
}

static struct order password_order(uint8_t tag, const char *name, const char *password,
                                   const char *hash)
{
    struct order o = {.tag = tag, .fact = named(FACT_USER, name, NULL)};
    o.fact.hash = bytes_str(hash);
    o.invalid = password[0] != '\0' || o.fact.hash.size > HASH_SIZE_MAX;
    return o;
}

static struct order permit_order(uint8_t tag, const char *role, const Api__Permission *p)
{
    struct order o = {.tag = tag, .fact = named(FACT_PERMIT, role, NULL), .invalid = p == NULL};
    if (p != NULL) {
        o.fact.key = PB_BYTES(p->key);
        o.fact.end = PB_BYTES(p->range_end);
        o.fact.number = (uint32_t) p->permtype;
    }
    return o;
}

static uint8_t tag_of(const ProtobufCMessage *message)
{
    const struct request_type *type = auth_part.requests;
    while (type->request != message->descriptor) {
        type++;
    }
    return type->tag;
}

static struct order order_of(const ProtobufCMessage *message)
{
    const union {
        const ProtobufCMessage *message;
        const Api__AuthEnableRequest *enable;
        const Api__AuthUserAddRequest *user_add;
        const Api__AuthUserDeleteRequest *user_delete;
        const Api__AuthUserChangePasswordRequest *password;
        const Api__AuthUserGrantRoleRequest *user_grant;
        const Api__AuthUserRevokeRoleRequest *user_revoke;
        const Api__AuthUserGetRequest *user_get;
        const Api__AuthRoleAddRequest *role_add;
        const Api__AuthRoleDeleteRequest *role_delete;
        const Api__AuthRoleGrantPermissionRequest *role_grant;
        const Api__AuthRoleRevokePermissionRequest *role_revoke;
        const Api__AuthRoleGetRequest *role_get;
    } r = {message};
    struct order o = {.tag = tag_of(message)};
    switch (o.tag) {
    case TAG_AUTH_ENABLE:
        o.key = PB_BYTES(r.enable->synod_key);
        o.invalid = o.key.size != AUTH_KEY_SIZE;
        break;
    case TAG_USER_ADD:
        return password_order(o.tag, r.user_add->name, r.user_add->password,
                              r.user_add->hashedpassword);
    case TAG_USER_PASSWORD:
        return password_order(o.tag, r.password->name, r.password->password,
                              r.password->hashedpassword);
    case TAG_USER_DELETE:
    case TAG_USER_GET:
        o.fact =
            named(FACT_USER, o.tag == TAG_USER_GET ? r.user_get->name : r.user_delete->name, NULL);
        break;
    case TAG_USER_GRANT:
        o.fact = named(FACT_GRANT, r.user_grant->user, r.user_grant->role);
        break;
    case TAG_USER_REVOKE:
        o.fact = named(FACT_GRANT, r.user_revoke->name, r.user_revoke->role);
        break;
    case TAG_ROLE_ADD:
        o.fact = named(FACT_ROLE, r.role_add->name, NULL);
        break;
    case TAG_ROLE_DELETE:
    case TAG_ROLE_GET:
        o.fact =
            named(FACT_ROLE, o.tag == TAG_ROLE_GET ? r.role_get->role : r.role_delete->role, NULL);
        break;
    case TAG_ROLE_GRANT:
        return permit_order(o.tag, r.role_grant->name, r.role_grant->perm);
    case TAG_ROLE_REVOKE:
        return permit_order(o.tag, r.role_revoke->role,
                            &(Api__Permission){.key = r.role_revoke->key,
                                               .range_end = r.role_revoke->range_end});
    default:
        break;
    }
    return o;
}

/* ---- whether a request may run: etcd's errors, in its order ---- */

static bool exists(const struct auth *t, enum fact_kind kind, struct bytes name)
{
    return fact_find(t, &(struct fact){.kind = (uint8_t) kind, .name = name}) != NULL;
}

static int plan_user(const struct auth *t, const struct order *o)
{
    const struct fact *f = &o->fact;
    bool root = t->enabled && bytes_equal(f->name, AUTH_ROOT);
    bool root_role = bytes_equal(f->key, AUTH_ROOT); /* it can be granted without being added */
    bool known = exists(t, FACT_USER, f->name);
    if (o->tag == TAG_USER_ADD) {
        return bytes_empty(f->name) ? ERR_USER_EMPTY : known ? ERR_USER_EXISTS : OK;
    }
    if (root && (o->tag == TAG_USER_DELETE || (o->tag == TAG_USER_REVOKE && root_role))) {
        return ERR_AUTH_MANAGEMENT;
    }
    if (!known) {
        return ERR_USER_UNKNOWN;
    }
    if (o->tag == TAG_USER_GRANT && !root_role && !exists(t, FACT_ROLE, f->key)) {
        return ERR_ROLE_UNKNOWN;
    }
    return o->tag == TAG_USER_REVOKE && fact_find(t, f) == NULL ? ERR_ROLE_NOT_GRANTED : OK;
}

static int plan_role(const struct auth *t, const struct order *o)
{
    const struct fact *f = &o->fact;
    bool known = exists(t, FACT_ROLE, f->name);
    if (o->tag == TAG_ROLE_ADD) {
        return bytes_empty(f->name) ? ERR_ROLE_EMPTY : known ? ERR_ROLE_EXISTS : OK;
    }
    if ((o->tag == TAG_ROLE_GRANT && !permit_has_range(f)) ||
        (o->tag == TAG_ROLE_DELETE && t->enabled && bytes_equal(f->name, AUTH_ROOT))) {
        return ERR_AUTH_MANAGEMENT;
    }
    if (!known) {
        return ERR_ROLE_UNKNOWN;
    }
    return o->tag == TAG_ROLE_REVOKE && fact_find(t, f) == NULL ? ERR_PERMISSION_NOT_GRANTED : OK;
}

static bool adds(uint8_t tag)
{
    return tag == TAG_USER_ADD || tag == TAG_USER_GRANT || tag == TAG_ROLE_ADD ||
           tag == TAG_ROLE_GRANT;
}

static int plan(struct state *s, const ProtobufCMessage *message, bool in_txn)
{
    const struct auth *t = s->auth;
    const struct order o = order_of(message);
    const struct fact *f = &o.fact;
    int err = OK;
    (void) in_txn;
    if (o.invalid) {
        err = o.tag == TAG_ROLE_GRANT ? ERR_PERMISSION_EMPTY : ERR_INVALID;
    } else if (f->kind == FACT_USER || f->kind == FACT_GRANT) {
        err = plan_user(t, &o);
    } else if (f->kind == FACT_ROLE || f->kind == FACT_PERMIT) {
        err = plan_role(t, &o);
    } else if (o.tag == TAG_AUTH_ENABLE && !auth_has_role(t, AUTH_ROOT, AUTH_ROOT)) {
        err = exists(t, FACT_USER, AUTH_ROOT) ? ERR_ROOT_ROLE : ERR_ROOT_USER;
    }
    /* A full table still lets root take rights away. */
    size_t size = FACT_BYTES + f->name.size + f->key.size + f->end.size + f->hash.size;
    bool full = adds(o.tag) && fact_find(t, f) == NULL && t->row.size + size > AUTH_BYTES_MAX;
    return err == OK && (full || t->changes == INT32_MAX) ? ERR_AUTH_FULL : err;
}

/* ---- commands ---- */

/* False: all is as the order wants it. */
static bool change(struct auth *t, struct order o)
{
    const struct fact *old = fact_find(t, &o.fact);
    const uint64_t now = t->changes + 1;
    switch (o.tag) {
    case TAG_AUTH_ENABLE:
    case TAG_AUTH_DISABLE:
        if (t->enabled == (o.tag == TAG_AUTH_ENABLE)) {
            return false;
        }
        t->enabled = !t->enabled;
        if (t->enabled) {
            memcpy(t->key, o.key.data, AUTH_KEY_SIZE);
            t->enables++;
            t->since = now;
        }
        return true;
    case TAG_USER_ADD:
    case TAG_USER_PASSWORD:
        o.fact.number = old == NULL ? now : old->number;
        o.fact.since = now;
        o.fact.hash = old != NULL && bytes_empty(old->hash) ? old->hash : o.fact.hash;
        break;
    case TAG_USER_GRANT:
        if (old != NULL) {
            return false;
        }
        break;
    case TAG_USER_DELETE:
        facts_remove(t, &(struct fact){.kind = FACT_GRANT, .name = o.fact.name});
        break;
    case TAG_ROLE_DELETE:
        facts_remove(t, &(struct fact){.kind = FACT_GRANT, .key = o.fact.name});
        facts_remove(t, &(struct fact){.kind = FACT_PERMIT, .name = o.fact.name});
        break;
    default:
        break;
    }
    if (adds(o.tag) || o.tag == TAG_USER_PASSWORD) {
        fact_put(t, &o.fact);
    } else {
        fact_remove(t, &o.fact);
    }
    return true;
}

static void count_change(struct state *s)
{
    struct auth *t = s->auth;
    t->changes++;
    auth_settle(t);
    state_mix(s, hash64_bytes(0, buf_bytes(&t->row)));
    s->task.work += t->count;
}

static ProtobufCMessage *apply(struct run *run, const ProtobufCMessage *message)
{
    const struct order o = order_of(message);
    if (change(run->state->auth, o)) {
        count_change(run->state);
    }
    return run_response(run, request_type_find(o.tag)->response);
}

/* A restore counts as the first enable. A user without a password never gets one, so none of those
 * that are older than such a key has a password. */
bool auth_key_is_weak(const struct state *s, bool unmarked)
{
    const struct auth *t = s->auth;
    if (!t->enabled || t->enables != 1 || (t->since != 0 && !unmarked)) {
        return false;
    }
    for (uint32_t i = 0; i < t->count && t->facts[i]->kind == FACT_USER; i++) {
        const struct fact *user = t->facts[i];
        if (!bytes_empty(user->hash) && user->number < t->since) {
            return false;
        }
    }
    return true;
}

struct blob *auth_replace_key_new(const uint8_t key[AUTH_KEY_SIZE])
{
    Api__AuthEnableRequest request = API__AUTH_ENABLE_REQUEST__INIT;
    request.synod_key = PB_DATA(bytes_of(key, AUTH_KEY_SIZE));
    return pb_blob(&request.base);
}

/* It has the effect of a disable and an enable, without a moment in which the store is open. */
static ProtobufCMessage *replace_key(struct run *run, const ProtobufCMessage *message)
{
    struct auth *t = run->state->auth;
    if (auth_key_is_weak(run->state, true)) {
        t->enabled = false;
        (void) change(t, order_of(message)); /* An enable always changes a disabled table. */
        count_change(run->state);
    }
    return run_response(run, &api__auth_enable_response__descriptor);
}

/* ---- reads; each has a result ---- */

static ProtobufCMessage *read_status(struct run *run, const ProtobufCMessage *message)
{
    const struct auth *t = run->state->auth;
    Api__AuthStatusResponse *response = run_response(run, &api__auth_status_response__descriptor);
    (void) message;
    response->enabled = t->enabled;
    response->authrevision = 1 + t->changes - t->enables; /* as etcd counts */
    return &response->base;
}

/* Where the facts of this kind begin, and how many there are; with a name, only its own. */
static struct fact *const *facts_of(const struct auth *t, struct fact like, size_t *ret_count)
{
    uint32_t first = facts_before(t, &like);
    uint32_t end = first;
    while (end < t->count && t->facts[end]->kind == like.kind &&
           (bytes_empty(like.name) || fact_at(t, end, &like) != NULL)) {
        end++;
    }
    *ret_count = end - first;
    return end == first ? NULL : t->facts + first;
}

/* The names of all users or roles, or the roles of one user. */
static char **names_of(struct run *run, struct fact like, size_t *ret_count)
{
    struct fact *const *facts = facts_of(run->state->auth, like, ret_count);
    char **names = arena_alloc(&run->res->arena, *ret_count * sizeof *names);
    for (size_t i = 0; i < *ret_count; i++) {
        const struct bytes name = like.kind == FACT_GRANT ? facts[i]->key : facts[i]->name;
        names[i] = PB_TEXT(arena_strdup(&run->res->arena, (const char *) name.data));
    }
    run->res->pub.work += *ret_count;
    return names;
}

static ProtobufCMessage *read_user(struct run *run, const ProtobufCMessage *message)
{
    const char *name = ((const Api__AuthUserGetRequest *) message)->name;
    Api__AuthUserGetResponse *r = run_response(run, &api__auth_user_get_response__descriptor);
    r->roles = names_of(run, named(FACT_GRANT, name, NULL), &r->n_roles);
    return &r->base;
}

static ProtobufCMessage *read_users(struct run *run, const ProtobufCMessage *message)
{
    Api__AuthUserListResponse *r = run_response(run, &api__auth_user_list_response__descriptor);
    (void) message;
    r->users = names_of(run, named(FACT_USER, NULL, NULL), &r->n_users);
    return &r->base;
}

static ProtobufCMessage *read_roles(struct run *run, const ProtobufCMessage *message)
{
    Api__AuthRoleListResponse *r = run_response(run, &api__auth_role_list_response__descriptor);
    (void) message;
    r->roles = names_of(run, named(FACT_ROLE, NULL, NULL), &r->n_roles);
    return &r->base;
}

static ProtobufCMessage *read_role(struct run *run, const ProtobufCMessage *message)
{
    const char *name = ((const Api__AuthRoleGetRequest *) message)->role;
    struct arena *arena = &run->res->arena;
    const struct fact all = {.end = bytes_of("", 1), .number = API__PERMISSION__TYPE__READWRITE};
    bool root = bytes_equal(bytes_str(name), AUTH_ROOT);
    Api__AuthRoleGetResponse *r = run_response(run, &api__auth_role_get_response__descriptor);
    struct fact *const *facts =
        facts_of(run->state->auth, named(FACT_PERMIT, name, NULL), &r->n_perm);
    r->n_perm = root ? 1 : r->n_perm;
    r->perm = arena_alloc(arena, r->n_perm * sizeof *r->perm);
    for (size_t i = 0; i < r->n_perm; i++) {
        const struct fact *f = root ? &all : facts[i];
        const struct bytes key = arena_copy(arena, f->key);
        const struct bytes end = arena_copy(arena, f->end);
        r->perm[i] = arena_alloc(arena, sizeof *r->perm[i]);
        api__permission__init(r->perm[i]);
        r->perm[i]->permtype = (Api__Permission__Type) f->number;
        r->perm[i]->key = PB_DATA(key);
        r->perm[i]->range_end = PB_DATA(end);
    }
    run->res->pub.work += r->n_perm;
    return &r->base;
}

/* ---- the part ---- */

#define MESSAGES(name)                                                                             \
    &api__auth_##name##_request__descriptor, &api__auth_##name##_response__descriptor

static const struct request_type requests[] = {
    {TAG_AUTH_ENABLE, false, MESSAGES(enable), NULL, plan, apply},
    {TAG_AUTH_DISABLE, false, MESSAGES(disable), NULL, plan, apply},
    {TAG_AUTH_STATUS, true, MESSAGES(status), NULL, NULL, read_status},
    {TAG_USER_ADD, false, MESSAGES(user_add), NULL, plan, apply},
    {TAG_USER_DELETE, false, MESSAGES(user_delete), NULL, plan, apply},
    {TAG_USER_PASSWORD, false, MESSAGES(user_change_password), NULL, plan, apply},
    {TAG_USER_GRANT, false, MESSAGES(user_grant_role), NULL, plan, apply},
    {TAG_USER_REVOKE, false, MESSAGES(user_revoke_role), NULL, plan, apply},
    {TAG_USER_GET, true, MESSAGES(user_get), NULL, plan, read_user},
    {TAG_USER_LIST, true, MESSAGES(user_list), NULL, NULL, read_users},
    {TAG_ROLE_ADD, false, MESSAGES(role_add), NULL, plan, apply},
    {TAG_ROLE_DELETE, false, MESSAGES(role_delete), NULL, plan, apply},
    {TAG_ROLE_GRANT, false, MESSAGES(role_grant_permission), NULL, plan, apply},
    {TAG_ROLE_REVOKE, false, MESSAGES(role_revoke_permission), NULL, plan, apply},
    {TAG_ROLE_GET, true, MESSAGES(role_get), NULL, plan, read_role},
    {TAG_ROLE_LIST, true, MESSAGES(role_list), NULL, NULL, read_roles},
    /* tag_of finds TAG_AUTH_ENABLE for this message, so it is planned like that. */
    {TAG_AUTH_REPLACE_KEY, false, MESSAGES(enable), NULL, plan, replace_key},
};

const struct part auth_part = {
    .letter = ROW_AUTH,
    .requests = requests,
    .requests_count = ARRAY_SIZE(requests),
    .open = auth_open,
    .close = auth_close,
    .restore_meta = auth_restore_meta,
    .restore = auth_restore,
    .restore_done = auth_restore_done,
    .pending = auth_pending,
    .rows = auth_rows,
};

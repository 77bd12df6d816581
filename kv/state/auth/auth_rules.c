/*
 * auth_rules.c - who may do what (docs/guide/auth.md). A request without a rule here is root's.
 *
 * A rule looks at the request, and at no key but those of a lease. So a refusal tells nothing about
 * which keys exist, or which way a transaction would have gone.
 */

#include "kv/state/auth/auth_internal.h"
#include "kv/state/lease/lease_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { LEASE_UNITS = 4 }; /* of work, to check the keys of a lease */

/* A caller that has been identified. */
struct asker {
    const struct state *state;
    const struct fact *user; /* NULL: it may do everything */
};

bool auth_enabled(const struct state *s)
{
    return s->auth->enabled;
}

uint64_t auth_changes(const struct state *s)
{
    return s->auth->changes;
}

struct bytes auth_key(const struct state *s)
{
    return bytes_of(s->auth->key, s->auth->enabled ? AUTH_KEY_SIZE : 0);
}

struct caller auth_login(const struct state *s, struct bytes name, struct bytes *ret_hash)
{
    const struct fact *user = fact_find(s->auth, &(struct fact){.kind = FACT_USER, .name = name});
    *ret_hash = user == NULL ? bytes_of(NULL, 0) : user->hash;
    return (struct caller){user == NULL ? 0 : user->number, s->auth->changes};
}

/* Errors: those of auth_check_user. */
static int identify(const struct state *s, struct caller caller, struct asker *ret_asker)
{
    const struct auth *t = s->auth;
    const struct fact *user = NULL;
    if (t->enabled && caller.user != CALLER_NODE) {
        if (caller.user == 0) {
            return caller.login == 0 ? ERR_USER_EMPTY : ERR_AUTH_TOKEN;
        }
        user = map_get(&t->users, caller.user);
        if (caller.login != 0 &&
            (user == NULL || caller.login < user->since || caller.login < t->since)) {
            return ERR_AUTH_TOKEN;
        }
        if (user == NULL) {
            return ERR_PERMISSION;
        }
    }
    bool root = user == NULL || auth_has_role(t, user->name, AUTH_ROOT);
    *ret_asker = (struct asker){s, root ? NULL : user};
    return OK;
}

/* ---- keys ---- */

/* Of the user's permits that begin at this key or before it, or go on from those in the same role
 * without a gap, the one that ends last; or NULL. */
static const struct fact *furthest(const struct asker *a, enum access access, struct bytes key)
{
    const struct auth *t = a->state->auth;
    const struct fact grants = {.kind = FACT_GRANT, .name = a->user->name};
    const struct fact *best = NULL;
    const struct fact *grant;
    for (uint32_t i = facts_before(t, &grants); (grant = fact_at(t, i, &grants)) != NULL; i++) {
        const struct fact like = {.kind = FACT_PERMIT, .name = grant->key, .key = key};
        const struct fact *permit = fact_at(t, facts_up_to_key(t, &like) - 1, &like);
        best = permit == NULL ? best : permit_further(permit->furthest[access], best);
    }
    return best;
}

/* Whether the user's permits together cover the range. An empty range counts as its first key. */
static bool may(const struct asker *a, enum access access, struct bytes key, struct bytes end)
{
    bool endless = bytes_equal(end, bytes_of("", 1));
    do {
        const struct fact *permit = furthest(a, access, key);
        if (permit == NULL || bytes_empty(permit_limit(permit))) {
            return permit != NULL;
        }
        if (bytes_compare(permit_limit(permit), key) <= 0) {
            return false;
        }
        key = permit_limit(permit);
    } while (endless || bytes_compare(key, end) < 0);
    return true;
}

static bool may_write(const struct asker *a, struct bytes key, struct bytes end, bool prev_kv)
{
    return may(a, ACCESS_WRITE, key, end) && (!prev_kv || may(a, ACCESS_READ, key, end));
}

/* Names a user with its present permissions. Users and changes are numbered below 2^31. */
static uint64_t writer_of(const struct state *s, uint64_t user)
{
    return s->auth->changes << 31 | user;
}

uint64_t auth_writer(const struct state *s)
{
    return writer_of(s, s->caller.user);
}

/* All keys of the lease, which may be NULL. Each round skips the keys that one permit covers, so a
 * lease below a few prefixes takes a few rounds, however many keys it has. For roles that list the
 * keys one by one, the lease remembers its last writer: else n puts would cost n * n. */
static bool may_lease(const struct asker *a, enum access access, struct lease *lease)
{
    const uint64_t writer = writer_of(a->state, a->user->number);
    if (lease == NULL || (access == ACCESS_WRITE && lease->writer == writer)) {
        return true;
    }
    struct bytes key = lease_keys_from(&lease->keys, bytes_of(NULL, 0));
    while (!bytes_empty(key)) {
        const struct fact *permit = furthest(a, access, key);
        if (permit == NULL) {
            return false;
        }
        if (bytes_empty(permit_limit(permit))) {
            break;
        }
        if (bytes_compare(permit_limit(permit), key) <= 0) {
            return false;
        }
        key = lease_keys_from(&lease->keys, permit_limit(permit));
    }
    lease->writer = access == ACCESS_WRITE ? writer : lease->writer;
    return true;
}

/* Whether the user may read the keys of all leases. Errors: ERR_PERMISSION, ERR_BUSY. */
static int admit_lease_list(struct state *s, const struct asker *a)
{
    struct leases *t = s->leases;
    const struct list_node *node = task_resumes(&s->task) ? t->admitted : list_first(&t->all);
    for (; node != NULL; node = list_next(&t->all, node)) {
        if (task_budget(&s->task) == 0) {
            t->admitted = node;
            return ERR_BUSY;
        }
        if (!may_lease(a, ACCESS_READ, list_entry(node, struct lease, all))) {
            return ERR_PERMISSION;
        }
        s->task.work += LEASE_UNITS;
    }
    return OK;
}

/* ---- requests ---- */

static bool may_range(const struct asker *a, const Api__RangeRequest *r)
{
    return may(a, ACCESS_READ, PB_BYTES(r->key), PB_BYTES(r->range_end));
}

static bool may_put(const struct asker *a, const Api__PutRequest *r)
{
    return may_write(a, PB_BYTES(r->key), bytes_of(NULL, 0), r->prev_kv) &&
           may_lease(a, ACCESS_WRITE, lease_find(a->state->leases, r->lease));
}

static bool may_delete(const struct asker *a, const Api__DeleteRangeRequest *r)
{
    return may_write(a, PB_BYTES(r->key), PB_BYTES(r->range_end), r->prev_kv);
}

/* The recursion is as deep as transactions nest, which mvcc_check_txn bounds. */
static bool may_txn(const struct asker *a, const Api__TxnRequest *txn)
{
    bool all = true;
    for (size_t i = 0; all && i < txn->n_compare; i++) {
        const Api__Compare *c = txn->compare[i];
        all = may(a, ACCESS_READ, PB_BYTES(c->key), PB_BYTES(c->range_end));
    }
    for (size_t i = 0; all && i < txn->n_success + txn->n_failure; i++) {
        const Api__RequestOp *op =
            i < txn->n_success ? txn->success[i] : txn->failure[i - txn->n_success];
        switch (op->request_case) {
        case API__REQUEST_OP__REQUEST_REQUEST_RANGE:
            all = may_range(a, op->request_range);
            break;
        case API__REQUEST_OP__REQUEST_REQUEST_PUT:
            all = may_put(a, op->request_put);
            break;
        case API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
            all = may_delete(a, op->request_delete_range);
            break;
        case API__REQUEST_OP__REQUEST_REQUEST_TXN:
            all = may_txn(a, op->request_txn);
            break;
        default:
            all = false;
        }
    }
    return all;
}

static bool may_request(const struct asker *a, const struct request *request)
{
    const void *m = request->message;
    const struct leases *leases = a->state->leases;
    const Api__LeaseTimeToLiveRequest *ttl = m;
    switch (request->type->tag) {
    case TAG_RANGE:
    case TAG_RANGE_PAGE:
        return may_range(a, m);
    case TAG_PUT:
        return may_put(a, m);
    case TAG_DELETE:
        return may_delete(a, m);
    case TAG_TXN:
        return may_txn(a, m);
    case TAG_LEASE_GRANT:
    case TAG_LEASE_RENEW: /* it leaves out the leases that auth_check_lease refuses */
        return true;
    case TAG_LEASE_REVOKE:
        return may_lease(a, ACCESS_WRITE,
                         lease_find(leases, ((const Api__LeaseRevokeRequest *) m)->id));
    case TAG_LEASE_TTL:
        return !ttl->keys || may_lease(a, ACCESS_READ, lease_find(leases, ttl->id));
    case TAG_ALARM:
        return request->read;
    case TAG_USER_GET:
        return bytes_equal(a->user->name, bytes_str(((const Api__AuthUserGetRequest *) m)->name));
    case TAG_ROLE_GET:
        return auth_has_role(a->state->auth, a->user->name,
                             bytes_str(((const Api__AuthRoleGetRequest *) m)->role));
    default:
        return false;
    }
}

int auth_admit(struct state *s, struct caller caller, const struct request *request)
{
    struct asker a;
    uint8_t tag = request->type->tag;
    /* The first is open to all. No client can send the others. */
    if (tag == TAG_AUTH_STATUS || tag == TAG_LEASE_EXPIRE || tag == TAG_ALARM_CAUSES ||
        tag == TAG_TICK || tag == TAG_RAISE || tag == TAG_LEAP || tag == TAG_AUTH_REPLACE_KEY) {
        return OK;
    }
    int err = identify(s, caller, &a);
    if (err == OK && a.user != NULL && tag == TAG_LEASE_LIST) {
        return admit_lease_list(s, &a);
    }
    return err != OK || a.user == NULL || may_request(&a, request) ? err : ERR_PERMISSION;
}

int auth_check_user(const struct state *s, struct caller caller)
{
    struct asker a;
    return identify(s, caller, &a);
}

int auth_check_root(const struct state *s, struct caller caller)
{
    struct asker a;
    int err = identify(s, caller, &a);
    return err != OK || a.user == NULL ? err : ERR_PERMISSION;
}

int auth_check_read(const struct state *s, struct caller caller, struct bytes key,
                    struct bytes range_end)
{
    struct asker a;
    int err = identify(s, caller, &a);
    return err != OK || a.user == NULL || may(&a, ACCESS_READ, key, range_end) ? err
                                                                               : ERR_PERMISSION;
}

int auth_check_lease(const struct state *s, struct caller caller, int64_t lease)
{
    struct asker a;
    int err = identify(s, caller, &a);
    return err != OK || a.user == NULL || may_lease(&a, ACCESS_WRITE, lease_find(s->leases, lease))
               ? err
               : ERR_PERMISSION;
}

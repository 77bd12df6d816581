/*
 * rights.c - see rights.h.
 */
#include "lab/check/rights.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { READ = 1, WRITE = 2, NO_END = RIGHTS_PROBES };

const char *rights_name(uint32_t number)
{
    static const char *const names[RIGHTS_NAMES] = {"root", "a", "ab", "z"};
    return names[number];
}

struct bytes rights_probe(uint32_t number)
{
    static const char *const keys[RIGHTS_KEYS] = {"u0", "u1", "u2", "u3"};
    return number == 0 ? bytes_of("", 1) : bytes_of(keys[(number - 1) / 2], 3 - number % 2);
}

static uint32_t named(const char *name)
{
    uint32_t number = RIGHTS_NAMES - 1;
    while (number > 0 && strcmp(rights_name(number), name) != 0) {
        number--;
    }
    return number;
}

static uint32_t probe_of(ProtobufCBinaryData key)
{
    uint32_t number = RIGHTS_PROBES - 1;
    while (number > 0 && !bytes_equal(rights_probe(number), PB_BYTES(key))) {
        number--;
    }
    return key.len == 0 ? NO_END : number;
}

static uint32_t probes(uint32_t key, uint32_t end)
{
    uint32_t set = 1U << key;
    for (uint32_t i = key; i < RIGHTS_PROBES && end != NO_END; i++) {
        set |= end == 0 || i < end ? 1U << i : 0;
    }
    return set;
}

/* Changes. */

void rights_init(struct rights *r)
{
    *r = (struct rights){xcalloc(1, sizeof *r->moments), 1, 1};
}

void rights_release(struct rights *r)
{
    free(r->moments);
}

const struct rights_moment *rights_now(const struct rights *r)
{
    return &r->moments[r->count - 1];
}

static void add(struct rights *r, uint64_t index, int64_t revision, struct rights_moment *m)
{
    m->index = index;
    m->revision = revision;
    ARRAY_GROW(r->moments, r->count, r->capacity);
    r->moments[r->count++] = *m;
}

#define AS(Type) ((const Api__##Type##Request *) ask->message)

/* Returns whether it counts as a change. */
static bool change(struct rights_moment *m, const struct rights_ask *ask)
{
    bool on = m->enabled_at != 0;
    const Api__Permission *p;
    bool *granted;
    switch (ask->tag) {
    case TAG_AUTH_ENABLE:
        m->enabled_at = m->changes;
        return !on;
    case TAG_AUTH_DISABLE:
        m->enabled_at = 0;
        return on;
    case TAG_USER_ADD:
        m->users[named(AS(AuthUserAdd)->name)] = (struct rights_user){.id = m->changes};
        return true;
    case TAG_USER_DELETE:
        m->users[named(AS(AuthUserDelete)->name)].id = 0;
        return true;
    case TAG_USER_PASSWORD:
        m->users[named(AS(AuthUserChangePassword)->name)].password_at = m->changes;
        return true;
    case TAG_USER_GRANT:
        granted =
            &m->users[named(AS(AuthUserGrantRole)->user)].roles[named(AS(AuthUserGrantRole)->role)];
        if (*granted) {
            return false;
        }
        *granted = true;
        return true;
    case TAG_USER_REVOKE:
        m->users[named(AS(AuthUserRevokeRole)->name)].roles[named(AS(AuthUserRevokeRole)->role)] =
            false;
        return true;
    case TAG_ROLE_DELETE:
        memset(m->grants[named(AS(AuthRoleDelete)->role)], 0, sizeof m->grants[0]);
        for (uint32_t i = 0; i < RIGHTS_NAMES; i++) {
            m->users[i].roles[named(AS(AuthRoleDelete)->role)] = false;
        }
        return true;
    case TAG_ROLE_GRANT:
        p = AS(AuthRoleGrantPermission)->perm;
        m->grants[named(AS(AuthRoleGrantPermission)->name)][probe_of(p->key)]
                 [probe_of(p->range_end)] = (uint8_t) (p->permtype + 1); /* READ, WRITE, both */
        return true;
    case TAG_ROLE_REVOKE:
        m->grants[named(AS(AuthRoleRevokePermission)->role)][probe_of(
            AS(AuthRoleRevokePermission)->key)][probe_of(AS(AuthRoleRevokePermission)->range_end)] =
            0;
        return true;
    default:
        return ask->tag == TAG_ROLE_ADD;
    }
}

void rights_command(struct rights *r, uint64_t index, int64_t revision,
                    const struct rights_ask *ask)
{
    struct rights_moment m = *rights_now(r);
    m.changes++;
    if (change(&m, ask)) {
        add(r, index, revision, &m);
    }
}

void rights_keys(struct rights *r, uint64_t index, int64_t revision, const Api__RangeResponse *all)
{
    struct rights_moment m = *rights_now(r);
    memset(m.leased, 0, sizeof m.leased);
    for (size_t i = 0; i < all->n_kvs; i++) {
        int64_t lease = all->kvs[i]->lease;
        uint32_t probe = lease == 0 ? 0 : 1U << probe_of(all->kvs[i]->key);
        m.leased[0] |= probe;
        m.leased[lease <= RIGHTS_LEASES ? lease : 0] |= probe;
    }
    if (memcmp(m.leased, rights_now(r)->leased, sizeof m.leased) != 0) {
        add(r, index, revision, &m);
    }
}

/* Verdicts. */

static bool may(const struct rights_moment *m, const struct rights_user *u, uint8_t what,
                uint32_t set)
{
    for (uint32_t role = 0; role < RIGHTS_NAMES; role++) {
        for (uint32_t key = 0; key < RIGHTS_PROBES && u->roles[role]; key++) {
            for (uint32_t end = 0; end <= NO_END; end++) {
                set &= (m->grants[role][key][end] & what) != 0 ? ~probes(key, end) : UINT32_MAX;
            }
        }
    }
    return set == 0;
}

#define RANGE_OF(x) probes(probe_of((x)->key), probe_of((x)->range_end))

/* The recursion is as deep as transactions nest. */
static bool allows(const struct rights_moment *m, const struct rights_user *u,
                   const struct rights_ask *ask)
{
    static const uint8_t op_tags[] = {0, TAG_RANGE, TAG_PUT, TAG_DELETE, TAG_TXN};
    const Api__TxnRequest *txn = ask->message;
    bool all = true;
    switch (ask->tag) {
    case TAG_RANGE:
        return may(m, u, READ, RANGE_OF(AS(Range)));
    case TAG_PUT:
        return may(m, u, WRITE, 1U << probe_of(AS(Put)->key)) &&
               (!AS(Put)->prev_kv || may(m, u, READ, 1U << probe_of(AS(Put)->key))) &&
               (AS(Put)->lease == 0 || may(m, u, WRITE, m->leased[AS(Put)->lease]));
    case TAG_DELETE:
        return may(m, u, WRITE, RANGE_OF(AS(DeleteRange))) &&
               (!AS(DeleteRange)->prev_kv || may(m, u, READ, RANGE_OF(AS(DeleteRange))));
    case TAG_TXN:
        for (size_t i = 0; i < txn->n_compare; i++) {
            all = all && may(m, u, READ, RANGE_OF(txn->compare[i]));
        }
        for (size_t i = 0; i < txn->n_success + txn->n_failure; i++) {
            const Api__RequestOp *op =
                i < txn->n_success ? txn->success[i] : txn->failure[i - txn->n_success];
            all = all && allows(m, u,
                                &(struct rights_ask){.tag = op_tags[op->request_case],
                                                     .message = op->request_txn});
        }
        return all;
    case TAG_LEASE_REVOKE:
        return may(m, u, WRITE, m->leased[AS(LeaseRevoke)->id]);
    case TAG_LEASE_TTL:
        return !AS(LeaseTimeToLive)->keys || may(m, u, READ, m->leased[AS(LeaseTimeToLive)->id]);
    case TAG_LEASE_LIST:
        return may(m, u, READ, m->leased[0]);
    default:
        return ask->tag == TAG_LEASE_GRANT;
    }
}

int rights_verdict(const struct rights_moment *m, const struct rights_ask *ask)
{
    struct caller c = ask->caller;
    if (m->enabled_at == 0) {
        return OK;
    }
    if (c.user == 0) {
        return ERR_USER_EMPTY;
    }
    for (const struct rights_user *u = m->users; u < m->users + RIGHTS_NAMES; u++) {
        if (u->id == c.user &&
            (c.login == 0 || c.login >= u64_max(m->enabled_at, u->password_at))) {
            return u->roles[0] || allows(m, u, ask) ? OK : ERR_PERMISSION;
        }
    }
    return c.login == 0 ? ERR_PERMISSION : ERR_AUTH_TOKEN;
}

bool rights_is_refusal(int err)
{
    return err == ERR_USER_EMPTY || err == ERR_AUTH_TOKEN || err == ERR_PERMISSION;
}

bool rights_sometime(const struct rights *r, struct rights_window window,
                     const struct rights_ask *ask, int verdict)
{
    for (uint32_t i = r->count; i-- > 0;) {
        const struct rights_moment *m = &r->moments[i];
        if (m->revision <= window.revision_max && rights_verdict(m, ask) == verdict) {
            return true;
        }
        if (m->index <= window.index || m->revision < window.revision_min) {
            break;
        }
    }
    return false;
}

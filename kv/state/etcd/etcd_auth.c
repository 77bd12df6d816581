/*
 * etcd_auth.c - see etcd_auth.h. etcd stores these protobuf messages:
 *
 *     user         1 name, 2 bcrypt hash, 3 a role (repeated, sorted), 4 options: 1 no password
 *     role         1 name, 2 a permission (repeated, sorted by key)
 *     permission   1 type, 2 key, 3 range end
 */
#include "kv/state/etcd/etcd_auth.h"

#include "base/mem.h"
#include "kv/state/auth/auth_internal.h"
#include "kv/state/etcd/etcd_rows.h"
#include "kv/state/put.h"
#include "proto/auth.pb-c.h"

enum { FIELD_NAME = 1 };
enum { USER_HASH = 2, USER_ROLE, USER_OPTIONS };
enum { OPTION_NO_PASSWORD = 1 };
enum { ROLE_PERMISSION = 2 };
enum { PERMISSION_TYPE = 1, PERMISSION_KEY, PERMISSION_END };

enum {
    FACT_BYTES_MIN = 7,          /* in Synod's row, beside its texts */
    CHANGES_MAX = INT32_MAX / 2, /* leaves room for further changes */
};

static struct state *empty_state_new(void)
{
    return state_new(&(struct state_options) {.sessions_max = 1});
}

/* ---- To etcd */

static void put_permission(const struct fact *permit, struct buf *out)
{
    struct buf message;
    buf_init(&message, SIZE_MAX / 2);
    etcd_put_number(&message, PERMISSION_TYPE, (int32_t) permit->number);
    etcd_put_bytes(&message, PERMISSION_KEY, permit->key);
    etcd_put_bytes(&message, PERMISSION_END, permit->end);
    etcd_put_bytes(out, ROLE_PERMISSION, buf_bytes(&message));
    buf_release(&message);
}

/* Encodes a user with its roles, or a role with its permissions. */
static void encode(const struct auth *t, const struct fact *owner, struct buf *out)
{
    const bool user = owner->kind == FACT_USER;
    const struct fact like = {.kind = user ? FACT_GRANT : FACT_PERMIT, .name = owner->name};
    etcd_put_bytes(out, FIELD_NAME, owner->name);
    etcd_put_bytes(out, USER_HASH, user ? owner->hash : bytes_str(""));
    for (uint32_t i = facts_before(t, &like); fact_at(t, i, &like) != NULL; i++) {
        if (user) {
            etcd_put_bytes(out, USER_ROLE, t->facts[i]->key);
        } else {
            put_permission(t->facts[i], out);
        }
    }
    if (user) {
        const uint8_t options[] = {OPTION_NO_PASSWORD << 3, bytes_empty(owner->hash)};
        etcd_put_bytes(out, USER_OPTIONS, bytes_of(options, sizeof options));
    }
}

static uint64_t write_tree(const struct auth *t, enum fact_kind kind, struct bolt_writer *w)
{
    struct buf value;
    buf_init(&value, SIZE_MAX / 2);
    for (uint32_t i = 0; i < t->count; i++) {
        if (t->facts[i]->kind == kind) {
            buf_clear(&value);
            encode(t, t->facts[i], &value);
            bolt_writer_add(w, t->facts[i]->name, buf_bytes(&value));
        }
    }
    buf_release(&value);
    return bolt_writer_end_tree(w);
}

int etcd_auth_export(struct bytes row, struct bolt_writer *w, struct etcd_auth_roots *ret_roots)
{
    struct state *s = empty_state_new();
    const struct auth *t = s->auth;
    int err = bytes_empty(row) ? OK : auth_restore(s, bytes_of((uint8_t[]) {ROW_AUTH}, 1), row);
    if (err == OK) {
        uint8_t revision[8];
        enc_put_be64(revision, 1 + t->changes - t->enables);
        bolt_writer_add(w, bytes_str(ETCD_AUTH_ENABLED), bytes_of((uint8_t[]) {t->enabled}, 1));
        bolt_writer_add(w, bytes_str(ETCD_AUTH_REVISION), bytes_of(revision, sizeof revision));
        ret_roots->auth = bolt_writer_end_tree(w);
        ret_roots->users = write_tree(t, FACT_USER, w);
        ret_roots->roles = write_tree(t, FACT_ROLE, w);
    }
    state_free(s);
    return err;
}

/* ---- From etcd */

void etcd_auth_import_init(struct etcd_auth_import *import)
{
    *import = (struct etcd_auth_import) {.state = empty_state_new()};
}

void etcd_auth_import_release(struct etcd_auth_import *import)
{
    state_free(import->state);
}

/* Synod's API passes names as C strings. */
static bool is_name(struct bytes name)
{
    return name.size > 0 && memchr(name.data, '\0', name.size) == NULL;
}

static int add_fact(struct etcd_auth_import *import, const struct fact *f)
{
    if (!is_name(f->name) || (f->kind == FACT_GRANT && !is_name(f->key))) {
        return ERR_MALFORMED;
    }
    import->size += FACT_BYTES_MIN + f->name.size + f->key.size + f->end.size + f->hash.size;
    if (import->size > AUTH_BYTES_MAX) {
        return ERR_AUTH_FULL;
    }
    fact_put(import->state->auth, f);
    return OK;
}

int etcd_auth_import_setting(struct etcd_auth_import *import, struct bytes key, struct bytes value)
{
    if (bytes_equal(key, bytes_str(ETCD_AUTH_ENABLED))) {
        if (value.size != 1 || value.data[0] > 1) {
            return ERR_MALFORMED;
        }
        import->state->auth->enabled = value.data[0] == 1;
    } else if (bytes_equal(key, bytes_str(ETCD_AUTH_REVISION))) {
        if (value.size != 8) {
            return ERR_MALFORMED;
        }
        import->revision = enc_get_be64(value.data);
    } else {
        return ERR_MALFORMED; /* a damaged name must not turn auth off */
    }
    return OK;
}

int etcd_auth_import_user(struct etcd_auth_import *import, struct bytes name, struct bytes value)
{
    struct etcd_field user[ETCD_FIELDS];
    struct etcd_field options[ETCD_FIELDS];
    if (!etcd_fields_parse(value, user) || !bytes_equal(user[FIELD_NAME].bytes, name) ||
        !etcd_fields_parse(user[USER_OPTIONS].bytes, options)) {
        return ERR_MALFORMED;
    }
    struct fact f = {.kind = FACT_USER, .name = name, .number = ++import->users};
    f.since = f.number;
    f.hash = options[OPTION_NO_PASSWORD].number != 0 ? bytes_str("") : user[USER_HASH].bytes;
    int err = add_fact(import, &f);
    struct reader in;
    struct etcd_field field;
    for (reader_init(&in, value); err == OK && etcd_field_next(&in, &field);) {
        const struct fact grant = {.kind = FACT_GRANT, .name = name, .key = field.bytes};
        err = field.id == USER_ROLE ? add_fact(import, &grant) : OK;
    }
    return err;
}

static int import_permission(struct etcd_auth_import *import, struct bytes role,
                             struct bytes message)
{
    struct etcd_field p[ETCD_FIELDS];
    if (!etcd_fields_parse(message, p)) {
        return ERR_MALFORMED;
    }
    struct fact f = {.kind = FACT_PERMIT,
                     .name = role,
                     .key = p[PERMISSION_KEY].bytes,
                     .end = p[PERMISSION_END].bytes,
                     .number = p[PERMISSION_TYPE].number};
    if (!permit_has_range(&f) || f.number > API__PERMISSION__TYPE__READWRITE) {
        import->dropped++;
        return OK;
    }
    /* etcd can list one range twice, and then allows what either entry does. */
    const struct fact *twin = fact_find(import->state->auth, &f);
    if (twin != NULL && twin->number != f.number) {
        f.number = API__PERMISSION__TYPE__READWRITE;
    }
    return add_fact(import, &f);
}

int etcd_auth_import_role(struct etcd_auth_import *import, struct bytes name, struct bytes value)
{
    struct etcd_field role[ETCD_FIELDS];
    if (!etcd_fields_parse(value, role) || !bytes_equal(role[FIELD_NAME].bytes, name)) {
        return ERR_MALFORMED;
    }
    import->roles++;
    int err = add_fact(import, &(struct fact) {.kind = FACT_ROLE, .name = name});
    struct reader in;
    struct etcd_field field;
    for (reader_init(&in, value); err == OK && etcd_field_next(&in, &field);) {
        err = field.id == ROLE_PERMISSION ? import_permission(import, name, field.bytes) : OK;
    }
    return err;
}

int etcd_auth_import_finish(struct etcd_auth_import *import, const uint8_t token_key[AUTH_KEY_SIZE],
                            struct rows *rows, struct row_meta *meta)
{
    struct auth *t = import->state->auth;
    if (t->count == 0 && !t->enabled) {
        return OK;
    }
    /* With one enable, AuthStatus shows `changes` as the revision. Later users are numbered by
     * `changes`, so it must not be below the number of an imported one. */
    t->changes = u64_max(u64_min(import->revision, CHANGES_MAX), import->users + 1);
    t->enables = 1;
    t->since = t->enabled ? 0 : t->changes; /* See auth_key_is_weak. */
    memcpy(t->key, token_key, AUTH_KEY_SIZE);
    auth_settle(t);
    auth_rows(import->state, rows, meta);
    return t->row.size > AUTH_BYTES_MAX ? ERR_AUTH_FULL : OK;
}

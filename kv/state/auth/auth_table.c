/*
 * auth_table.c - users, roles and permissions as one sorted table. They change rarely, so a change
 * computes anew all that follows from the table. Its one row has behind the frame (rows.h), in
 * varints and in texts that follow their sizes:
 *
 *     changes | enables | since | key (empty: auth is off) |
 *     for each fact, in order: kind | name | key | end | hash | number | since
 */

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "kv/state/auth/auth_internal.h"
#include "kv/state/put.h"
#include "proto/auth.pb-c.h"

static int fact_compare_keys(const struct fact *a, const struct fact *b)
{
    int order = a->kind - b->kind;
    order = order != 0 ? order : bytes_compare(a->name, b->name);
    return order != 0 ? order : bytes_compare(a->key, b->key);
}

static int fact_compare(const struct fact *a, const struct fact *b)
{
    int order = fact_compare_keys(a, b);
    return order != 0 ? order : bytes_compare(a->end, b->end);
}

uint32_t facts_before(const struct auth *t, const struct fact *like)
{
    uint32_t at;
    LOWER_BOUND(at, t->count, fact_compare(t->facts[at], like) < 0);
    return at;
}

uint32_t facts_up_to_key(const struct auth *t, const struct fact *like)
{
    uint32_t at;
    LOWER_BOUND(at, t->count, fact_compare_keys(t->facts[at], like) <= 0);
    return at;
}

const struct fact *fact_at(const struct auth *t, uint32_t at, const struct fact *like)
{
    const struct fact *f = at < t->count ? t->facts[at] : NULL;
    return f != NULL && f->kind == like->kind && bytes_equal(f->name, like->name) ? f : NULL;
}

const struct fact *fact_find(const struct auth *t, const struct fact *like)
{
    uint32_t at = facts_before(t, like);
    return at < t->count && fact_compare(t->facts[at], like) == 0 ? t->facts[at] : NULL;
}

bool auth_has_role(const struct auth *t, struct bytes user, struct bytes role)
{
    return fact_find(t, &(struct fact){.kind = FACT_GRANT, .name = user, .key = role}) != NULL;
}

bool permit_has_range(const struct fact *permit)
{
    bool bounded = !bytes_empty(permit->end) && !bytes_equal(permit->end, bytes_of("", 1));
    return !bytes_empty(permit->key) && (!bounded || bytes_compare(permit->key, permit->end) < 0);
}

struct bytes permit_limit(const struct fact *permit)
{
    if (bytes_empty(permit->end)) {
        return bytes_of(permit->key.data, permit->key.size + 1);
    }
    return bytes_equal(permit->end, bytes_of("", 1)) ? bytes_of(NULL, 0) : permit->end;
}

const struct fact *permit_further(const struct fact *a, const struct fact *b)
{
    if (a == NULL || b == NULL) {
        return a == NULL ? b : a;
    }
    const struct bytes x = permit_limit(a);
    const struct bytes y = permit_limit(b);
    return bytes_empty(x) || (!bytes_empty(y) && bytes_compare(x, y) > 0) ? a : b;
}

/* ---- changes ---- */

static struct fact *fact_copy(const struct fact *from)
{
    size_t size = from->name.size + from->key.size + from->end.size + from->hash.size + 4;
    struct fact *f = xcalloc(1, sizeof *f + size);
    struct bytes *texts[] = {&f->name, &f->key, &f->end, &f->hash};
    uint8_t *at = (uint8_t *) (f + 1);
    *f = *from;
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        if (texts[i]->size > 0) {
            memcpy(at, texts[i]->data, texts[i]->size);
        }
        texts[i]->data = at;
        at += texts[i]->size + 1;
    }
    return f;
}

void fact_put(struct auth *t, const struct fact *fact)
{
    struct fact *f = fact_copy(fact);
    if (fact_find(t, f) != NULL) {
        fact_remove(t, f);
    }
    uint32_t at = facts_before(t, f);
    ARRAY_GROW(t->facts, t->count, t->capacity);
    memmove(t->facts + at + 1, t->facts + at, (t->count++ - at) * sizeof f);
    t->facts[at] = f;
}

void facts_remove(struct auth *t, const struct fact *like)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < t->count; i++) {
        struct fact *f = t->facts[i];
        if (f->kind == like->kind &&
            (bytes_empty(like->name) || bytes_equal(f->name, like->name)) &&
            (bytes_empty(like->key) || bytes_equal(f->key, like->key))) {
            free(f);
        } else {
            t->facts[kept++] = f;
        }
    }
    t->count = kept;
}

void fact_remove(struct auth *t, const struct fact *like)
{
    uint32_t at = facts_before(t, like);
    free(t->facts[at]);
    memmove(t->facts + at, t->facts + at + 1, (--t->count - at) * sizeof *t->facts);
}

/* `before`: the role's permit before this one, or NULL. */
static void permit_settle(struct fact *f, const struct fact *before)
{
    static const uint64_t types[] = {
        [ACCESS_READ] = API__PERMISSION__TYPE__READ,
        [ACCESS_WRITE] = API__PERMISSION__TYPE__WRITE,
    };
    for (uint32_t i = 0; i < ACCESSES; i++) {
        const struct fact *other = before == NULL ? NULL : before->furthest[i];
        bool gives = f->number == types[i] || f->number == API__PERMISSION__TYPE__READWRITE;
        f->furthest[i] = gives ? permit_further(f, other) : other;
    }
}

/* Lets each permit reach as far as the next one of its role, unless there is a gap between them. So
 * a check takes one search for a range, however many permits the range spans. */
static void permits_join(struct auth *t)
{
    for (uint32_t at = t->count; at-- > 0 && t->facts[at]->kind == FACT_PERMIT;) {
        struct fact *f = t->facts[at];
        const struct fact *next = fact_at(t, at + 1, f);
        for (uint32_t i = 0; next != NULL && i < ACCESSES; i++) {
            if (f->furthest[i] != NULL &&
                bytes_compare(next->key, permit_limit(f->furthest[i])) <= 0) {
                f->furthest[i] = next->furthest[i];
            }
        }
    }
}

void auth_settle(struct auth *t)
{
    map_release(&t->users);
    buf_clear(&t->row);
    put_varint(&t->row, t->changes);
    put_varint(&t->row, t->enables);
    put_varint(&t->row, t->since);
    put_sized(&t->row, bytes_of(t->key, t->enabled ? AUTH_KEY_SIZE : 0));
    for (uint32_t i = 0; i < t->count; i++) {
        struct fact *f = t->facts[i];
        if (f->kind == FACT_USER) {
            ERR_IGNORE(map_put(&t->users, f->number, f)); /* no two have one number */
        } else if (f->kind == FACT_PERMIT) {
            permit_settle(f, fact_at(t, i - 1, f));
        }
        put_varint(&t->row, f->kind);
        put_sized(&t->row, f->name);
        put_sized(&t->row, f->key);
        put_sized(&t->row, f->end);
        put_sized(&t->row, f->hash);
        put_varint(&t->row, f->number);
        put_varint(&t->row, f->since);
    }
    permits_join(t);
}

/* ---- the row ---- */

void auth_open(struct state *s)
{
    s->auth = xcalloc(1, sizeof *s->auth);
    map_init(&s->auth->users, UINT32_MAX);
    buf_init(&s->auth->row, SIZE_MAX / 2);
}

void auth_close(struct state *s)
{
    struct auth *t = s->auth;
    while (t->count > 0) {
        free(t->facts[--t->count]);
    }
    free(t->facts);
    map_release(&t->users);
    buf_release(&t->row);
    free(t);
}

void auth_restore_meta(struct state *s, const struct row_meta *meta)
{
    s->auth->flushed = meta->auth_changes;
}

static struct bytes get_text(struct reader *in)
{
    return reader_bytes(in, (size_t) reader_varint(in));
}

int auth_restore(struct state *s, struct bytes key, struct bytes row)
{
    struct auth *t = s->auth;
    struct reader in;
    int err = row_open_single(key, row, &in);
    if (err != OK) {
        return err;
    }
    t->changes = reader_varint(&in);
    t->enables = reader_varint(&in);
    t->since = reader_varint(&in);
    const struct bytes secret = get_text(&in);
    t->enabled = secret.size == AUTH_KEY_SIZE;
    if (t->enabled) {
        memcpy(t->key, secret.data, AUTH_KEY_SIZE);
    }
    while (reader_left(&in) > 0) {
        struct fact f = {.kind = reader_u8(&in)};
        f.name = get_text(&in);
        f.key = get_text(&in);
        f.end = get_text(&in);
        f.hash = get_text(&in);
        f.number = reader_varint(&in);
        f.since = reader_varint(&in);
        if (f.kind < FACT_USER || f.kind > FACT_PERMIT || facts_before(t, &f) != t->count) {
            return ERR_CORRUPT;
        }
        fact_put(t, &f);
    }
    auth_settle(t);
    return in.failed || (!t->enabled && secret.size != 0) ? ERR_CORRUPT : OK;
}

/* A row that is lost, or an older one, must not open the store to everybody. */
int auth_restore_done(struct state *s)
{
    return s->auth->changes == s->auth->flushed ? OK : ERR_CORRUPT;
}

void auth_pending(const struct state *s, struct state_pending *pending)
{
    if (s->auth->changes != s->auth->flushed) {
        pending->operations++;
        pending->bytes += s->auth->row.size;
    }
}

void auth_rows(struct state *s, struct rows *rows, struct row_meta *meta)
{
    struct auth *t = s->auth;
    meta->auth_changes = (uint32_t) t->changes;
    if (t->changes != t->flushed) {
        struct blob *row = blob_new(ROW_CHECK_SIZE + t->row.size);
        memcpy(row->data + ROW_CHECK_SIZE, t->row.data, t->row.size);
        rows_add_single_take(rows, ROW_AUTH, row);
        t->flushed = t->changes;
    }
}

/*
 * test_index.c - the key index, against a naive model under random operations. K4.
 */

#include "kv/index/index.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/rng.h"
#include "tests/support/test.h"

/* The model: every key that may ever occur, in order, with all its revisions. */
struct model_rev {
    struct revision mod;
    int64_t create;
    int64_t version; /* 0: tombstone */
    int64_t lease;
    bool swept;
};

struct model_key {
    struct bytes key;
    struct model_rev *revs;
    uint32_t count;
};

struct model {
    struct model_key *keys;
    uint32_t count;
    int64_t main;
    int64_t compacted;
    struct index *x;
    struct buf cursor;
    struct rng rng;
};

static int compare_keys(const void *a, const void *b)
{
    return bytes_compare(((const struct model_key *) a)->key, ((const struct model_key *) b)->key);
}

static size_t make_key(struct rng *r, uint8_t *out)
{
    switch (rng_below(r, 5)) {
    case 0:
        return (size_t) snprintf((char *) out, 64, "/registry/pods/ns%d/%d", (int) rng_below(r, 3),
                                 (int) rng_below(r, 1000));
    case 1:
        return (size_t) snprintf((char *) out, 64, "k%08d", (int) rng_below(r, 1000));
    case 2: { /* short keys of few letters, zero bytes and 0xff among them */
        size_t size = 1 + (size_t) rng_below(r, 8);
        for (size_t i = 0; i < size; i++) {
            out[i] = (uint8_t) (rng_below(r, 3) == 0 ? 0xff : rng_below(r, 2));
        }
        return size;
    }
    case 3: /* the same long beginning, keys that are prefixes of others */
        memset(out, 'z', 300);
        return 1 + (size_t) rng_below(r, 300);
    default:
        memset(out, 'p', 20);
        out[20] = (uint8_t) rng_below(r, 256);
        out[21] = (uint8_t) rng_below(r, 256);
        return 22;
    }
}

static void model_init(struct model *m, uint64_t seed, uint32_t keys)
{
    memset(m, 0, sizeof *m);
    rng_init(&m->rng, seed);
    m->keys = xcalloc(keys, sizeof m->keys[0]);
    for (uint32_t i = 0; i < keys; i++) {
        uint8_t key[400];
        size_t size = seed % 3 == 0 && i % 100 != 0 ? strlen("/registry/") : 0;
        memcpy(key, "/registry/", size); /* with some seeds, nearly all keys begin alike */
        size += make_key(&m->rng, key + size);
        m->keys[i].key = bytes_of(xmemdup(key, size), size);
    }
    qsort(m->keys, keys, sizeof m->keys[0], compare_keys);
    for (uint32_t i = 0; i < keys; i++) {
        if (m->count > 0 && bytes_equal(m->keys[m->count - 1].key, m->keys[i].key)) {
            free((void *) (uintptr_t) m->keys[i].key.data);
            continue;
        }
        m->keys[m->count++] = m->keys[i];
    }
    m->main = 1;
    m->x = index_new();
    buf_init(&m->cursor, 1 << 20);
}

static void model_release(struct model *m)
{
    for (uint32_t i = 0; i < m->count; i++) {
        free((void *) (uintptr_t) m->keys[i].key.data);
        free(m->keys[i].revs);
    }
    free(m->keys);
    index_free(m->x);
    buf_release(&m->cursor);
}

static struct model_rev *model_last(struct model_key *k)
{
    return k->count == 0 ? NULL : &k->revs[k->count - 1];
}

static const struct model_rev *model_at(const struct model_key *k, int64_t at)
{
    const struct model_rev *r = NULL;
    for (uint32_t i = 0; i < k->count && k->revs[i].mod.main <= at; i++) {
        r = &k->revs[i];
    }
    return r == NULL || r->version == 0 ? NULL : r;
}

static struct model_rev *model_push(struct model_key *k)
{
    k->revs = xrealloc(k->revs, (k->count + 1) * sizeof k->revs[0]);
    memset(&k->revs[k->count], 0, sizeof k->revs[0]);
    return &k->revs[k->count++];
}

/* Whether this is the newest state, or the key has only been overwritten with its first lease. */
static bool must_be_known(const struct model_key *k, const struct model_rev *r)
{
    const struct model_rev *last = &k->revs[k->count - 1];
    bool overwritten = last->create == r->create && last->version - r->version == last - r;
    for (int64_t i = 0; overwritten && i < last->version; i++) {
        overwritten = last[-i].lease == last->lease;
    }
    return r == last || overwritten;
}

static void check_item(const struct model_key *k, const struct model_rev *r,
                       const struct index_item *item)
{
    assert_true(bytes_equal(k->key, item->key));
    assert_int_equal(revision_compare(r->mod, item->mod), 0);
    assert_true(item->known || !must_be_known(k, r));
    assert_int_equal(item->create, item->known ? r->create : 0);
    assert_int_equal(item->version, item->known ? r->version : 0);
    assert_int_equal(item->lease, item->known ? r->lease : 0);
}

/* Whether a sweep may have removed the key, because only this tombstone is left of it. */
static bool is_orphan(const struct model_rev *r)
{
    return r->version == 0 && r[-1].swept;
}

static void check_old(const struct model_rev *r, const struct index_old *old)
{
    assert_int_equal(old->live, r != NULL && r->version > 0);
    if (r != NULL && !r->swept && !(is_orphan(r) && old->mod.main == 0)) {
        assert_int_equal(revision_compare(r->mod, old->mod), 0);
        assert_int_equal(old->create, r->create);
        assert_int_equal(old->version, r->version);
        assert_int_equal(old->lease, r->lease);
    } else {
        assert_int_equal(old->mod.main, 0);
    }
}

/* It finds each key that is there, and leaves hints that no later step may be misled by. */
static void step_look_ahead(struct model *m)
{
    struct model_key *chosen[INDEX_AHEAD_MAX];
    struct bytes keys[INDEX_AHEAD_MAX];
    struct revision mods[INDEX_AHEAD_MAX];
    uint32_t count = (uint32_t) rng_below(&m->rng, INDEX_AHEAD_MAX + 1);
    for (uint32_t i = 0; i < count; i++) {
        chosen[i] = &m->keys[rng_below(&m->rng, m->count)];
        keys[i] = chosen[i]->key;
    }
    index_look_ahead(m->x, keys, count, mods);
    for (uint32_t i = 0; i < count; i++) {
        const struct model_rev *last = model_last(chosen[i]);
        assert_true(last == NULL || last->swept || is_orphan(last) ||
                    revision_compare(last->mod, mods[i]) == 0);
    }
}

static void step_put(struct model *m, int64_t sub)
{
    struct model_key *k = &m->keys[rng_below(&m->rng, m->count)];
    struct model_rev *last = model_last(k);
    struct revision mod = {m->main, sub};
    int64_t lease = rng_chance(&m->rng, 1, 10) ? 77 + (int64_t) rng_below(&m->rng, 2) : 0;
    if (last != NULL && rng_chance(&m->rng, 1, 2)) {
        lease = last->lease;
    }
    struct index_old old;
    struct index_item item;
    if (rng_chance(&m->rng, 1, 8)) {
        step_look_ahead(m);
    }
    index_put(m->x, k->key, mod, lease, &old, &item);
    check_old(last, &old);
    bool live = last != NULL && last->version > 0;
    struct model_rev r = {.mod = mod, .lease = lease, .create = mod.main, .version = 1};
    if (live) {
        r.create = last->create;
        r.version = last->version + 1;
    }
    *model_push(k) = r;
    check_item(k, model_last(k), &item);
}

static void step_delete(struct model *m, int64_t sub)
{
    struct model_key *k = &m->keys[rng_below(&m->rng, m->count)];
    struct model_rev *last = model_last(k);
    struct revision mod = {m->main, sub};
    struct index_old old;
    bool live = last != NULL && last->version > 0;
    assert_int_equal(index_delete(m->x, k->key, mod, &old), live);
    if (live) {
        check_old(last, &old);
        model_push(k)->mod = mod;
    }
}

static int64_t random_at(struct model *m)
{
    if (rng_chance(&m->rng, 1, 3)) {
        return INDEX_LATEST;
    }
    int64_t low = m->compacted < 0 ? 0 : m->compacted;
    return low + (int64_t) rng_below(&m->rng, (uint64_t) (m->main - low + 2));
}

static struct index_range random_range(struct model *m)
{
    struct index_range r = {m->keys[rng_below(&m->rng, m->count)].key, {NULL, 0}};
    switch (rng_below(&m->rng, 4)) {
    case 0:
        break;
    case 1:
        r.end = bytes_of("", 1);
        break;
    default:
        r.end = m->keys[rng_below(&m->rng, m->count)].key;
        break;
    }
    return r;
}

static bool in_range(const struct index_range *r, struct bytes key)
{
    if (r->end.size == 0) {
        return bytes_equal(r->key, key);
    }
    return bytes_compare(r->key, key) <= 0 &&
           ((r->end.size == 1 && r->end.data[0] == 0) || bytes_compare(key, r->end) < 0);
}

/* Goes on in tiny steps until it has a key; false: the range has ended. */
static bool scan_next(struct model *m, struct index_scan *s, bool *ended, struct index_item *item)
{
    s->items = item;
    s->take = 1;
    while (!*ended && s->take > 0) {
        s->budget = 1 + rng_below(&m->rng, 100);
        *ended = index_scan(m->x, s);
    }
    return s->take == 0;
}

static void step_range(struct model *m)
{
    struct index_range range = random_range(m);
    int64_t at = random_at(m);
    struct index_cursor c;
    struct index_item item;
    uint64_t skip = rng_below(&m->rng, 2 * (uint64_t) m->count);
    struct index_scan scan = {range, {at == INDEX_LATEST ? at : at + 1, 0}, .skip = skip};
    bool ended = bytes_empty(range.end);
    uint64_t count = 0;
    index_seek(m->x, &range, at, &c);
    for (uint32_t i = 0; i < m->count; i++) {
        const struct model_rev *r = model_at(&m->keys[i], at);
        if (r == NULL || !in_range(&range, m->keys[i].key)) {
            continue;
        }
        assert_true(index_next(&c, &item));
        check_item(&m->keys[i], r, &item);
        if (!bytes_empty(range.end) && ++count > skip) {
            assert_true(scan_next(m, &scan, &ended, &item));
            check_item(&m->keys[i], r, &item);
        }
    }
    assert_false(index_next(&c, &item));
    assert_false(scan_next(m, &scan, &ended, &item));
    assert_int_equal(scan.skip, skip - u64_min(skip, count));
}

/* It may look at a few leaves only. */
static uint64_t count_quickly(const struct index *x, const struct index_range *range, int64_t at)
{
    struct index_scan scan = {*range, {at, INT64_MAX}, .skip = UINT64_MAX, .budget = 200};
    assert_true(index_scan(x, &scan));
    return UINT64_MAX - scan.skip;
}

static void step_get(struct model *m)
{
    const struct model_key *k = &m->keys[rng_below(&m->rng, m->count)];
    int64_t at = random_at(m);
    struct index_item item;
    const struct model_rev *r = model_at(k, at);
    assert_int_equal(index_get(m->x, k->key, at, &item), r != NULL);
    if (r != NULL) {
        check_item(k, r, &item);
    }
}

/* Marks a swept revision in the model: it must exist, be named once, and be the oldest of its
 * key. */
static void on_swept(void *ctx, struct revision revision, uint32_t weight, bool tombstone)
{
    (void) weight;
    (void) tombstone;
    struct model *m = ctx;
    for (uint32_t i = 0; i < m->count; i++) {
        bool older = false;
        for (uint32_t j = 0; j < m->keys[i].count; j++) {
            struct model_rev *r = &m->keys[i].revs[j];
            if (revision_compare(r->mod, revision) == 0) {
                assert_false(r->swept);
                assert_false(older);
                r->swept = true;
                return;
            }
            older = older || !r->swept;
        }
    }
    fail_msg("a revision that never was: %lld", (long long) revision.main);
}

/* After a whole sweep exactly the invisible revisions are gone. */
static void check_swept(struct model *m, int64_t at)
{
    for (uint32_t i = 0; i < m->count; i++) {
        struct model_key *k = &m->keys[i];
        const struct model_rev *seen = model_at(k, at);
        for (uint32_t j = 0; j < k->count; j++) {
            bool want = k->revs[j].mod.main < at && &k->revs[j] != seen;
            assert_int_equal(k->revs[j].swept, want);
        }
    }
}

static void model_run(struct model *m, uint32_t steps)
{
    int64_t sweeping = 0;
    for (uint32_t step = 0; step < steps; step++) {
        uint32_t what = (uint32_t) rng_below(&m->rng, 100);
        if (what < 45) {
            m->main++;
            int64_t subs = 1 + (int64_t) rng_below(&m->rng, 3);
            for (int64_t sub = 0; sub < subs; sub++) {
                if (rng_chance(&m->rng, 1, 3)) {
                    step_delete(m, sub);
                } else {
                    step_put(m, sub);
                }
            }
        } else if (what < 70) {
            step_get(m);
        } else if (what < 90) {
            step_range(m);
        } else if (sweeping == 0 && rng_chance(&m->rng, 1, 20)) {
            sweeping = m->compacted +
                       (int64_t) rng_below(&m->rng, (uint64_t) (m->main + 1 - m->compacted));
            m->compacted = sweeping;
            buf_clear(&m->cursor);
        } else if (sweeping > 0) {
            uint32_t keys = 1 + (uint32_t) rng_below(&m->rng, 200);
            if (!index_sweep(m->x, &m->cursor, sweeping, keys, on_swept, m)) {
                buf_clear(&m->cursor); /* a second, quiet pass finds what was added behind */
                while (index_sweep(m->x, &m->cursor, sweeping, 7, on_swept, m)) {
                }
                check_swept(m, sweeping);
                sweeping = 0;
            }
            index_verify(m->x);
        }
    }
    index_verify(m->x);
}

TEST(test_index_random_operations_match_model)
{
    static const uint32_t sizes[] = {5, 70, 400, 3000};
    for (uint64_t seed = 0; seed < 24; seed++) {
        struct model m;
        model_init(&m, seed, sizes[seed % ARRAY_SIZE(sizes)]);
        model_run(&m, 3000);
        model_release(&m);
    }
}

static void ignore_swept(void *ctx, struct revision revision, uint32_t weight, bool tombstone)
{
    (void) weight;
    (void) tombstone;
    (void) ctx;
    (void) revision;
}

/* Everything is deleted and swept away: the tree shrinks to nothing, and grows again. */
TEST(test_index_sweep_of_all_keys_empties_tree)
{
    struct model m;
    model_init(&m, 99, 6000);
    size_t empty = index_memory(m.x);
    for (int round = 0; round < 3; round++) {
        struct index_old old;
        struct index_item item;
        for (uint32_t i = 0; i < m.count; i++) {
            struct revision mod = {++m.main, 0};
            index_put(m.x, m.keys[(uint64_t) i * 7919 % m.count].key, mod, 0, &old, &item);
        }
        index_verify(m.x);
        for (uint32_t i = 0; i < m.count; i++) {
            struct revision mod = {m.main + 1, i};
            assert_true(index_delete(m.x, m.keys[i].key, mod, &old));
        }
        m.main++;
        assert_int_equal(index_live(m.x), 0);
        index_verify(m.x);
        buf_clear(&m.cursor);
        for (uint32_t i = 0; i < m.count; i++) {
            m.keys[i].count = 0;
        }
        bool more = true;
        uint64_t size = index_size(m.x);
        while (more) {
            uint64_t before = index_size(m.x);
            more = index_sweep(m.x, &m.cursor, ++m.main, 100, ignore_swept, NULL);
            assert_true(before - index_size(m.x) <= 100);
            index_verify(m.x);
        }
        assert_true(size > 0);
        assert_int_equal(index_size(m.x), 0);
    }
    assert_int_equal(index_memory(m.x), empty);
    model_release(&m);
}

/* Most keys go: nodes are merged around those that stay, and counts stay right. */
TEST(test_index_sweep_of_most_keys_merges_nodes)
{
    struct model m;
    struct index_old old;
    struct index_item item;
    model_init(&m, 7, 6000);
    for (uint32_t i = 0; i < m.count; i++) {
        struct revision mod = {++m.main, 0};
        index_put(m.x, m.keys[i].key, mod, 0, &old, &item);
    }
    size_t full = index_memory(m.x);
    uint64_t kept = 0;
    for (uint32_t i = 0; i < m.count; i++) {
        struct revision mod = {++m.main, 0};
        if (rng_chance(&m.rng, 1, 20)) {
            kept++;
        } else {
            assert_true(index_delete(m.x, m.keys[i].key, mod, &old));
        }
    }
    while (index_sweep(m.x, &m.cursor, m.main + 1, 64, ignore_swept, NULL)) {
        index_verify(m.x);
        assert_int_equal(index_live(m.x), kept);
    }
    assert_int_equal(index_size(m.x), kept);
    struct index_range all = {bytes_of("", 1), bytes_of("", 1)};
    assert_int_equal(count_quickly(m.x, &all, INDEX_LATEST), kept);
    size_t nodes = full - index_memory(m.x);
    assert_true(nodes > 50000); /* given back */
    model_release(&m);
}

/* A walk survives tombstones made under it, as a range delete does. */
TEST(test_index_delete_keeps_cursors)
{
    struct index *x = index_new();
    struct index_old old;
    struct index_item item;
    char key[16];
    for (int i = 0; i < 1000; i++) {
        int size = snprintf(key, sizeof key, "%06d", i);
        struct revision mod = {2 + i, 0};
        index_put(x, bytes_of(key, (size_t) size), mod, 0, &old, &item);
    }
    struct index_range all = {bytes_str("0"), bytes_of("", 1)};
    index_put(x, bytes_str("000500x"), (struct revision){4000, 0}, 0, &old, &item);
    assert_int_equal(count_quickly(x, &all, 3999), 1000);
    struct index_cursor c;
    index_seek(x, &all, INDEX_LATEST, &c);
    int64_t sub = 0;
    while (index_next(&c, &item)) {
        struct revision mod = {5000, sub++};
        assert_true(index_delete(x, item.key, mod, &old));
    }
    assert_int_equal(sub, 1001);
    assert_int_equal(index_live(x), 0);
    index_verify(x);
    index_free(x);
}

TEST(test_index_memory_beside_the_key_is_bounded)
{
    struct index *x = index_new();
    struct index_old old;
    struct index_item item;
    struct rng r;
    rng_init(&r, 1);
    uint64_t bytes = 0;
    for (int64_t i = 0; i < 200000; i++) {
        char key[64];
        int size = snprintf(key, sizeof key, "/bench/%016llx", (unsigned long long) rng_u64(&r));
        bytes += (uint64_t) size;
        struct revision mod = {2 + i, 0};
        index_put(x, bytes_of(key, (size_t) size), mod, 0, &old, &item);
    }
    size_t beside = (index_memory(x) - bytes) / index_size(x);
    assert_true(beside <= 64 + 17); /* malloc adds 17 bytes to an entry with such a key */
    index_free(x);
}

TEST(test_index_sweep_of_half_the_history_frees_half_of_its_memory)
{
    struct model m;
    struct index_old old;
    struct index_item item;
    model_init(&m, 1, 1);
    for (int64_t revision = 1; revision <= 10000; revision++) {
        index_put(m.x, bytes_str("a"), (struct revision) {revision, 0}, 0, &old, &item);
    }
    const size_t full = index_memory(m.x);
    while (index_sweep(m.x, &m.cursor, 5000, 64, ignore_swept, NULL)) {
    }
    assert_true(index_memory(m.x) < full * 55 / 100);
    model_release(&m);
}

TEST(test_index_delete_takes_no_memory)
{
    struct index *x = index_new();
    struct index_old old;
    struct index_item item;
    for (int64_t revision = 2; revision < 20; revision += 2) {
        index_put(x, bytes_str("a"), (struct revision){revision, UINT32_MAX}, 0, &old, &item);
        index_weigh(x, item.key, 65000);
        const size_t before = index_memory(x);
        assert_true(index_delete(x, item.key, (struct revision){revision + 1, 0}, &old));
        assert_int_equal(index_memory(x), before);
        assert_true(index_get(x, bytes_str("a"), revision, &item));
        assert_int_equal(item.mod.sub, UINT32_MAX);
        assert_int_equal(item.weight, 65000);
    }
    index_free(x);
}

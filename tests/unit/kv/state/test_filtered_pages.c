/*
 * test_filtered_pages.c - pages with a revision filter are exact, and in key order they are cheap.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/rng.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_state.h"

enum { KEYS_MAX = 20000 };
enum filter { MIN_MOD, MAX_MOD, MIN_CREATE, MAX_CREATE, FILTERS };
enum place { NEWEST, OLD_REVISION, TRANSACTION, PLACES };

/* The value of a key is its name, so the order of the values is that of the keys. */
struct record {
    uint32_t key;
    int64_t create;
    int64_t mod;
    int64_t version;
};

/* A request for the keys from `first` up to `end`. */
struct page {
    uint32_t first;
    uint32_t end;
    int64_t limit;
    Api__RangeRequest__SortTarget target;
    bool descend;
    int64_t filters[FILTERS];
    enum place place;
};

static char names[KEYS_MAX + 1][8];
static struct record model[KEYS_MAX]; /* the store at model_revision; version 0 is a deleted key */
static int64_t model_revision;
static struct rng rng;
static const struct page *sorting;

TEST_FIXTURE(test_state_setup, test_state_teardown)

static void put_key(uint32_t key)
{
    struct record *r = &model[key];
    model_revision = put(names[key], names[key]);
    *r = (struct record) {key, r->version > 0 ? r->create : model_revision, model_revision,
                          r->version + 1};
}

/* The stride scatters the revisions over the keys. With 1, they ascend with the keys. */
static void fill(uint32_t keys, uint32_t stride, size_t cache_bytes)
{
    test_state_begin(cache_bytes);
    for (uint32_t i = 0; i <= keys; i++) {
        (void) snprintf(names[i], sizeof names[i], "k%05u", i % 100000);
    }
    memset(model, 0, sizeof model);
    for (uint32_t i = 0; i < keys; i++) {
        put_key(i * stride % keys);
    }
}

static int64_t sort_number(const struct record *r)
{
    switch (sorting->target) {
    case API__RANGE_REQUEST__SORT_TARGET__VERSION:
        return r->version;
    case API__RANGE_REQUEST__SORT_TARGET__CREATE:
        return r->create;
    case API__RANGE_REQUEST__SORT_TARGET__MOD:
        return r->mod;
    default:
        return r->key;
    }
}

static int compare_records(const void *a, const void *b)
{
    const struct record *x = a;
    const struct record *y = b;
    const int order = (int) (sort_number(x) - sort_number(y));
    if (order == 0) {
        return (int) x->key - (int) y->key;
    }
    return sorting->descend ? -order : order;
}

static bool within(int64_t revision, const int64_t bounds[2])
{
    return revision >= bounds[0] && (bounds[1] == 0 || revision <= bounds[1]);
}

/* Compares a response with the model, and makes `p` the next page. Returns `more`. */
static bool check_response(struct page *p, const Api__RangeResponse *response)
{
    static struct record passed[KEYS_MAX];
    int64_t count = 0;
    size_t passed_count = 0;
    for (const struct record *r = model + p->first; r < model + p->end; r++) {
        count += r->version > 0;
        if (r->version > 0 && within(r->mod, p->filters + MIN_MOD) &&
            within(r->create, p->filters + MIN_CREATE)) {
            passed[passed_count++] = *r;
        }
    }
    sorting = p;
    qsort(passed, passed_count, sizeof *passed, compare_records);
    assert_int_equal(response->count, count);
    assert_int_equal(response->more, passed_count > (size_t) p->limit);
    assert_int_equal(response->n_kvs, u64_min(passed_count, (uint64_t) p->limit));
    for (size_t i = 0; i < response->n_kvs; i++) {
        assert_memory_equal(response->kvs[i]->key.data, names[passed[i].key], 6);
        assert_int_equal(response->kvs[i]->mod_revision, passed[i].mod);
        p->first = p->descend ? p->first : passed[i].key + 1;
        p->end = p->descend ? passed[i].key : p->end;
    }
    return response->more;
}

/* Checks one page, adds its work to *work, and makes `p` the next page. Returns `more`. */
static bool read_page(struct page *p, uint64_t *work)
{
    Api__RangeRequest *range =
        API_RANGE(names[p->first], API_TO(names[p->end]), .limit = p->limit,
                  .sort_target = p->target,
                  .sort_order = p->descend ? API__RANGE_REQUEST__SORT_ORDER__DESCEND
                                           : API__RANGE_REQUEST__SORT_ORDER__ASCEND,
                  .revision = p->place == OLD_REVISION ? model_revision : 0,
                  .min_mod_revision = p->filters[MIN_MOD], .max_mod_revision = p->filters[MAX_MOD],
                  .min_create_revision = p->filters[MIN_CREATE],
                  .max_create_revision = p->filters[MAX_CREATE]);
    struct state_result *res = NULL;
    const Api__RangeResponse *response = NULL;
    if (p->place == TRANSACTION) { /* The last range counts, and it follows a write. */
        const struct command txn = command_of(API_TXN(
            API_THEN(API_OP(range), API_OP(range), API_OP(API_PUT("other", "v")), API_OP(range))));
        res = apply(&txn);
        assert_ok(res->err);
        response = ((const Api__TxnResponse *) res->response)->responses[3]->response_range;
    } else {
        res = complete(look(range));
        assert_ok(res->err);
        response = (const Api__RangeResponse *) res->response;
    }
    const bool more = check_response(p, response);
    *work += res->work;
    state_result_free(res);
    return more;
}

static void read_random_pages(uint32_t keys, enum place place)
{
    for (int i = 0; i < 150; i++) {
        struct page p = {.first = (uint32_t) rng_below(&rng, keys / 4), .place = place};
        uint64_t work = 0;
        p.end = keys - (uint32_t) rng_below(&rng, keys / 4);
        p.limit = 1 + (int64_t) rng_below(&rng, UINT64_C(1) << rng_below(&rng, 10));
        p.target = rng_chance(&rng, 2, 3) ? 0 : (Api__RangeRequest__SortTarget) rng_below(&rng, 5);
        p.descend = rng_chance(&rng, 1, 2);
        const uint64_t filter = rng_chance(&rng, 1, 2) ? MIN_MOD : MIN_CREATE;
        p.filters[filter] = 1 + (int64_t) rng_below(&rng, (uint64_t) model_revision);
        p.filters[filter + 1] = p.filters[filter] + (INT64_C(1) << rng_below(&rng, 12));
        for (int pages = 0; pages < 3 && read_page(&p, &work); pages++) {
            assert_true(p.first <= p.end);
        }
    }
}

TEST(test_filtered_pages_match_a_model_in_every_order_and_place)
{
    enum { KEYS = 1500 };
    for (uint64_t seed = 1; seed <= 4; seed++) {
        rng_init(&rng, seed);
        fill(KEYS, seed <= 2 ? 1 : 7, seed % 2 == 0 ? 0 : 1 << 24);
        for (uint32_t i = 0; i < KEYS / 4; i++) {
            put_key((uint32_t) rng_below(&rng, KEYS));
            const uint64_t deleted = rng_below(&rng, KEYS);
            model_revision = del(names[deleted], "");
            model[deleted].version = 0;
        }
        settle();
        test.options.step = (uint32_t) rng_between(&rng, 20, 300);
        restart();
        read_random_pages(KEYS, NEWEST);
        read_random_pages(KEYS, TRANSACTION);
        for (uint32_t i = 0; i < KEYS; i++) { /* Now only the rows have the create revisions. */
            (void) (rng_chance(&rng, 1, 2) ? del(names[i], "") : put(names[i], "later"));
        }
        settle();
        read_random_pages(KEYS, OLD_REVISION);
    }
}

/* Returns the work for the first page of a range with this many keys. Half of them pass. */
static uint64_t page_work(struct page p, enum filter filter, uint32_t keys)
{
    uint64_t work = 0;
    p.end = keys;
    p.filters[filter] = model_revision / 2;
    assert_true(read_page(&p, &work));
    return work;
}

TEST(test_filtered_page_in_key_order_costs_the_same_in_a_longer_range)
{
    for (enum place place = NEWEST; place < PLACES; place++) {
        fill(KEYS_MAX, 7919, 1 << 24);
        for (uint32_t i = 0; i < KEYS_MAX && place == OLD_REVISION; i++) {
            (void) put(names[i], "later");
        }
        for (uint32_t i = 0; i < 2 * FILTERS; i++) {
            const struct page p = {.limit = 20, .descend = i % 2 == 1, .place = place};
            const uint64_t work = page_work(p, i / 2, KEYS_MAX / 10);
            assert_in_range(page_work(p, i / 2, KEYS_MAX), work / 3, 3 * work);
        }
    }
}

/* Skipping is slow where keys have come or gone, so there must be few windows. */
TEST(test_filtered_page_that_finds_nothing_costs_the_same_in_both_directions)
{
    uint64_t works[2] = {0};
    fill(KEYS_MAX, 1, 0);
    for (uint32_t i = 0; i < KEYS_MAX; i += 10) {
        (void) del(names[i], "");
    }
    for (size_t i = 0; i < ARRAY_SIZE(works); i++) {
        struct page p = {.end = KEYS_MAX, .limit = 1, .descend = i == 1, .place = OLD_REVISION};
        p.filters[MAX_MOD] = 1;
        assert_false(read_page(&p, &works[i]));
    }
    assert_in_range(works[1], KEYS_MAX, works[0] + works[0] / 10);
}

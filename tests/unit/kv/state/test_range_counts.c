/*
 * test_range_counts.c - the counts of pages at old revisions are exact, and cheap.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/rng.h"
#include "kv/state/range_counts.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_state.h"

enum { KEYS = 4000, LISTS_MAX = 2 * RANGE_COUNTS_MAX };

/* A client that pages, with the model of the store at its revision. */
struct pager {
    int64_t revision;
    uint64_t at;
    uint64_t end; /* KEYS stands for a range without an end. */
    bool live[KEYS];
    struct state_result *open;
};

static char names[KEYS + 1][8];
static bool live[KEYS];
static struct pager pagers[LISTS_MAX];

TEST_FIXTURE(test_state_setup, test_state_teardown)

static void fill(void)
{
    test_state_begin(1 << 24);
    for (int i = 0; i <= KEYS; i++) {
        (void) snprintf(names[i], sizeof names[i], "k%04d", i);
    }
    for (int i = 0; i < KEYS; i++) {
        (void) put(names[i], "v");
        live[i] = true;
    }
}

/* Creates or deletes a key in about every leaf of the index. */
static void churn(uint64_t first)
{
    for (uint64_t i = first; i < KEYS; i += 23) {
        (void) (live[i] ? del(names[i], "") : put(names[i], "v"));
        live[i] = !live[i];
    }
}

static void pager_begin(struct pager *p, uint64_t end)
{
    *p = (struct pager) {.revision = state_revision(test.s), .end = end};
    memcpy(p->live, live, sizeof live);
}

static void page_ask(struct pager *p)
{
    const struct bytes zero = bytes_of("", 1);
    const struct bytes key = p->at == 0 ? zero : bytes_str(names[p->at]);
    const struct bytes end = p->end == KEYS ? zero : bytes_str(names[p->end]);
    p->open = look(API_RANGE(key, API_TO(end), .limit = 5, .revision = p->revision));
}

/* Completes the open page, compares it with the model, and returns its work. */
static uint64_t page_check(struct pager *p)
{
    int64_t count = 0;
    for (uint64_t i = p->at; i < p->end; i++) {
        count += p->live[i];
    }
    assert_ok(complete(p->open)->err);
    const Api__RangeResponse *response = (const Api__RangeResponse *) p->open->response;
    assert_int_equal(response->count, count);
    assert_int_equal(response->n_kvs, u64_min((uint64_t) count, 5));
    assert_int_equal(response->more, count > 5);
    const uint64_t work = p->open->work;
    state_result_free(p->open);
    p->open = NULL;
    return work;
}

static void check_open_pages(void)
{
    for (struct pager *p = pagers; p < pagers + LISTS_MAX; p++) {
        if (p->open != NULL) {
            (void) page_check(p);
        }
    }
}

/* Pages mostly go forward, but also repeat, go back, and start beyond the end. */
static void pager_step(struct pager *p, struct rng *rng, int64_t compacted)
{
    if (p->open != NULL) {
        (void) page_check(p);
        p->at = rng_chance(rng, 1, 8) ? rng_below(rng, KEYS) : p->at + 100 * rng_below(rng, 3);
        p->at %= KEYS;
        return;
    }
    page_ask(p);
    if (p->revision < compacted) {
        assert_int_equal(complete(p->open)->err, ERR_COMPACTED);
        state_result_free(p->open);
        pager_begin(p, p->end);
    }
}

static void run_seed(uint64_t seed)
{
    const uint64_t count = seed % 2 == 0 ? 6 : LISTS_MAX;
    int64_t compacted = 0;
    struct rng rng;
    rng_init(&rng, seed);
    fill();
    test.options.step = (uint32_t) rng_between(&rng, 20, 300);
    restart();
    for (uint64_t i = 0; i < count; i++) {
        pager_begin(&pagers[i], KEYS - 10 * rng_below(&rng, count / 2));
    }
    for (int step = 0; step < 4000; step++) {
        struct pager *p = &pagers[rng_below(&rng, count)];
        const uint64_t draw = rng_below(&rng, 1000);
        if (draw < 10) {
            churn(rng_below(&rng, 23));
        } else if (draw < 15) {
            const uint64_t first = rng_below(&rng, KEYS - 100);
            (void) del(names[first], names[first + 100]);
            memset(live + first, 0, 100 * sizeof *live);
        } else if (draw < 20 && p->revision > compacted) {
            compacted = p->revision;
            assert_ok(compact(compacted));
        } else if (draw == 20) {
            check_open_pages();
            settle();
            restart(); /* A snapshot builds its state from the rows in the same way. */
        } else if (draw < 40 && p->open == NULL) {
            pager_begin(p, p->end);
        } else if (draw < 100) {
            (void) state_work(test.s, 500);
        } else {
            pager_step(p, &rng, compacted);
        }
    }
    check_open_pages();
}

TEST(test_range_counts_match_a_model_across_deletes_compactions_and_snapshots)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        run_seed(seed);
    }
}

TEST(test_range_counts_make_lists_linear_also_side_by_side)
{
    enum { LISTS = 20, STRIDE = 100 };
    uint64_t work = 0;
    fill();
    for (uint64_t i = 0; i < LISTS; i++) {
        pager_begin(&pagers[i], KEYS - i % 5);
    }
    churn(0);
    for (uint64_t round = 0; round < KEYS / STRIDE + LISTS; round++) {
        for (struct pager *p = pagers; p < pagers + u64_min(round, LISTS); p++) {
            if (p->at < p->end) {
                page_ask(p);
                work += page_check(p);
                p->at += STRIDE;
            }
        }
    }
    assert_in_range(work, KEYS, 4 * KEYS * LISTS);
}

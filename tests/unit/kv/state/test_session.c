/*
 * test_session.c - the exactly-once table. K2.
 */

#include "kv/state/session/session.h"

#include <string.h>

#include "base/mem.h"
#include "base/rng.h"
#include "kv/state/rows.h"
#include "tests/support/hex.h"
#include "tests/support/test.h"

#define NODE(node, incarnation) ((uint64_t) (node) << 32 | (incarnation))
#define CLIENT(n) (SESSION_CLIENT_BIT | (n))

static enum session_verdict check(const struct session_table *t, uint64_t id, uint64_t sequence)
{
    const struct session_answer *answer = NULL;
    return session_check(t, id, sequence, &answer);
}

static void apply(struct session_table *t, uint64_t id, uint64_t sequence)
{
    const struct session_answer a = {.err = OK};
    assert_int_equal(check(t, id, sequence), SESSION_APPLY);
    session_applied(t, id, sequence, &a);
    assert_int_equal(check(t, id, sequence), SESSION_DUPLICATE);
}

TEST(test_session_node_applies_each_once_in_any_order)
{
    struct session_table *t = session_table_new(10);
    static const uint64_t order[] = {3, 1, 2, 7, 5, 4, 6, 8};
    for (size_t i = 0; i < ARRAY_SIZE(order); i++) {
        apply(t, NODE(1, 5), order[i]);
    }
    for (uint64_t s = 1; s <= 8; s++) {
        assert_int_equal(check(t, NODE(1, 5), s), SESSION_DUPLICATE);
    }
    assert_int_equal(check(t, NODE(1, 5), 0), SESSION_DUPLICATE);
    assert_int_equal(check(t, NODE(1, 5), 9), SESSION_APPLY);
    assert_int_equal(check(t, NODE(2, 5), 1), SESSION_APPLY); /* another node */
    session_table_free(t);
}

TEST(test_session_node_window_bounds_what_is_above_the_mark)
{
    struct session_table *t = session_table_new(10);
    uint64_t id = NODE(9, 1);
    apply(t, id, 1);
    assert_int_equal(check(t, id, 2 + SESSION_WINDOW), SESSION_DUPLICATE);
    apply(t, id, 1 + SESSION_WINDOW);
    for (uint64_t s = 2; s <= SESSION_WINDOW; s++) {
        assert_int_equal(check(t, id, s), SESSION_APPLY);
        session_applied(t, id, s, NULL);
    }
    assert_int_equal(check(t, id, 1 + SESSION_WINDOW), SESSION_DUPLICATE);
    apply(t, id, 2 + SESSION_WINDOW); /* the mark went on */
    session_table_free(t);
}

TEST(test_session_newer_incarnation_ends_the_older)
{
    struct session_table *t = session_table_new(10);
    apply(t, NODE(1, 5), 1);
    apply(t, NODE(1, 5), 4);
    apply(t, NODE(1, 6), 1);
    assert_int_equal(check(t, NODE(1, 5), 2), SESSION_DUPLICATE);
    assert_int_equal(check(t, NODE(1, 5), 9), SESSION_DUPLICATE);
    assert_int_equal(check(t, NODE(1, 6), 4), SESSION_APPLY); /* the new one has its own */
    assert_int_equal(check(t, NODE(1, 6), 1), SESSION_DUPLICATE);
    session_table_free(t);
}

TEST(test_session_unknown_client_begins_at_one)
{
    struct session_table *t = session_table_new(10);
    assert_int_equal(check(t, CLIENT(1), 2), SESSION_EXPIRED);
    assert_int_equal(check(t, CLIENT(1), 0), SESSION_EXPIRED);
    apply(t, CLIENT(1), 1);
    apply(t, CLIENT(1), 2);
    assert_int_equal(session_clients(t), 1);
    session_table_free(t);
}

/* K3: "expired" does not say "never applied". A batch can be in the log twice, and what was
 * overtaken by the first sequence comes again behind it. */
TEST(test_session_client_expired_command_may_apply_later)
{
    struct session_table *t = session_table_new(10);
    assert_int_equal(check(t, CLIENT(7), 2), SESSION_EXPIRED);
    apply(t, CLIENT(7), 1);
    assert_int_equal(check(t, CLIENT(7), 2), SESSION_APPLY);
    session_table_free(t);
}

TEST(test_session_client_keeps_sixteen_answers)
{
    struct session_table *t = session_table_new(10);
    const struct session_answer *a = NULL;
    for (uint64_t s = 1; s <= 20; s++) {
        struct session_answer answer = {.err = -(int) s, .tag = (uint8_t) s};
        answer.detail = bytes_of(&s, 1 + s % 8);
        assert_int_equal(check(t, CLIENT(7), s), SESSION_APPLY);
        session_applied(t, CLIENT(7), s, &answer);
    }
    for (uint64_t s = 1; s <= 20; s++) {
        if (s <= 20 - SESSION_ANSWERS) {
            assert_int_equal(check(t, CLIENT(7), s), SESSION_EXPIRED);
            continue;
        }
        assert_int_equal(session_check(t, CLIENT(7), s, &a), SESSION_DUPLICATE);
        assert_int_equal(a->tag, s);
        assert_int_equal(a->err, -(int) s);
        assert_true(a->kept);
        assert_true(bytes_equal(a->detail, bytes_of(&s, 1 + s % 8)));
    }
    session_table_free(t);
}

/* A client has several under way and they may overtake each other: none is lost for that. */
TEST(test_session_overtaken_client_command_is_applied)
{
    struct session_table *t = session_table_new(10);
    apply(t, CLIENT(7), 1);
    apply(t, CLIENT(7), 5);
    apply(t, CLIENT(7), 3);
    apply(t, CLIENT(7), 2);
    apply(t, CLIENT(7), 21);
    assert_int_equal(check(t, CLIENT(7), 4), SESSION_EXPIRED);
    assert_int_equal(check(t, CLIENT(7), 5), SESSION_EXPIRED);
    assert_int_equal(check(t, CLIENT(7), 6), SESSION_APPLY);
    session_table_free(t);
}

TEST(test_session_large_answer_is_not_kept)
{
    struct session_table *t = session_table_new(10);
    static uint8_t bytes[SESSION_DETAIL_MAX + 1];
    const struct session_answer *a = NULL;
    struct session_answer answer = {.detail = bytes_of(bytes, SESSION_DETAIL_MAX)};
    session_applied(t, CLIENT(7), 1, &answer);
    assert_int_equal(session_check(t, CLIENT(7), 1, &a), SESSION_DUPLICATE);
    assert_true(a->kept);
    answer.detail.size++;
    session_applied(t, CLIENT(7), 2, &answer);
    assert_int_equal(session_check(t, CLIENT(7), 2, &a), SESSION_DUPLICATE);
    assert_false(a->kept);
    assert_int_equal(a->detail.size, 0);
    session_table_free(t);
}

TEST(test_session_least_recently_used_client_goes)
{
    struct session_table *t = session_table_new(3);
    apply(t, NODE(1, 1), 1);
    apply(t, CLIENT(1), 1);
    apply(t, CLIENT(2), 1);
    apply(t, CLIENT(3), 1);
    session_used(t, CLIENT(1)); /* a retry counts as use */
    apply(t, CLIENT(4), 1);
    assert_int_equal(session_clients(t), 3);
    assert_int_equal(check(t, CLIENT(2), 2), SESSION_EXPIRED);
    assert_int_equal(check(t, CLIENT(1), 2), SESSION_APPLY);
    assert_int_equal(check(t, NODE(1, 1), 1), SESSION_DUPLICATE); /* nodes never go */
    session_table_free(t);
}

/* ---- rows ---- */

struct disk {
    struct row rows[64];
    uint32_t count;
};

static void disk_write(struct disk *d, struct session_table *t)
{
    struct rows rows = {0};
    uint32_t dirty = session_dirty(t);
    session_rows(t, &rows);
    assert_true(rows.count <= dirty);
    assert_int_equal(session_dirty(t), 0);
    for (uint32_t i = 0; i < rows.count; i++) {
        uint32_t j = 0;
        while (j < d->count &&
               memcmp(d->rows[j].key, rows.list[i].key, ROW_SESSION_KEY_SIZE) != 0) {
            j++;
        }
        if (j < d->count) {
            blob_unref(d->rows[j].value);
        } else {
            d->count++;
            assert_true(d->count < ARRAY_SIZE(d->rows));
        }
        d->rows[j] = rows.list[i];
        if (blob_ref(rows.list[i].value) == NULL) {
            d->rows[j] = d->rows[--d->count];
        }
    }
    rows_release(&rows);
}

static void disk_release(struct disk *d)
{
    for (uint32_t i = 0; i < d->count; i++) {
        blob_unref(d->rows[i].value);
    }
}

static int row_read(struct session_table *t, const struct row *row)
{
    uint64_t id;
    assert_int_equal(row_session_key_parse(bytes_of(row->key, row->key_size), &id), OK);
    return session_restore_row(t, id, blob_bytes(row->value));
}

static struct session_table *disk_read(const struct disk *d, uint32_t clients_max, uint64_t clock)
{
    struct session_table *t = session_table_new(clients_max);
    session_restore_clock(t, clock);
    for (uint32_t i = 0; i < d->count; i++) {
        assert_int_equal(row_read(t, &d->rows[i]), OK);
    }
    assert_int_equal(session_restore_done(t), OK);
    return t;
}

static void expect_same(const struct session_table *a, const struct session_table *b, uint64_t id,
                        uint64_t sequence)
{
    const struct session_answer *x = NULL;
    const struct session_answer *y = NULL;
    assert_int_equal(session_check(a, id, sequence, &x), session_check(b, id, sequence, &y));
    assert_int_equal(x == NULL, y == NULL);
    if (x != NULL) {
        assert_int_equal(x->err, y->err);
        assert_int_equal(x->tag, y->tag);
        assert_int_equal(x->kept, y->kept);
        assert_true(bytes_equal(x->detail, y->detail));
    }
}

static enum session_verdict check_dated(const struct session_table *t, uint64_t id, uint64_t date)
{
    const struct session_answer *answer = NULL;
    return session_check_dated(t, id, date, &answer);
}

static void apply_dated(struct session_table *t, uint64_t id, uint64_t date)
{
    assert_int_equal(check_dated(t, id, date), SESSION_APPLY);
    session_applied(t, id, date, &(struct session_answer) {.err = OK});
    session_set_dated(t, id);
    assert_int_equal(check_dated(t, id, date), SESSION_DUPLICATE);
}

static struct session_table *restarted(struct session_table *t, struct disk *d)
{
    disk_write(d, t);
    assert_int_equal(d->count, session_count(t));
    struct session_table *again = disk_read(d, 1, session_clock(t));
    session_table_free(t);
    return again;
}

TEST(test_session_dated_command_is_refused_after_its_eviction_and_a_reopening)
{
    struct disk d = {0};
    struct session_table *t = session_table_new(1);
    apply_dated(t, CLIENT(1), 1);
    t = restarted(t, &d);
    apply(t, CLIENT(2), 1); /* A session without a date evicts it. */
    t = restarted(t, &d);
    assert_int_equal(check_dated(t, CLIENT(1), 1), SESSION_EXPIRED);
    apply_dated(t, CLIENT(1), 2);
    t = restarted(t, &d);
    assert_int_equal(check_dated(t, CLIENT(1), 1), SESSION_EXPIRED);
    assert_int_equal(check(t, CLIENT(1), 1), SESSION_EXPIRED);
    apply_dated(t, CLIENT(3), session_date(t));
    session_table_free(t);
    disk_release(&d);
}

/* A repair has replaced the entries with the dates from 2 to 9 by one that was never chosen. */
TEST(test_session_date_ahead_of_the_clock_is_applied_once)
{
    struct disk d = {0};
    struct session_table *t = session_table_new(1);
    apply_dated(t, CLIENT(1), 1);
    for (uint64_t date = 10; date < 20; date++) {
        apply_dated(t, CLIENT(date), date);
        t = restarted(t, &d);
    }
    for (uint64_t date = 10; date < 19; date++) {
        assert_int_equal(check_dated(t, CLIENT(date), date), SESSION_EXPIRED);
    }
    session_table_free(t);
    disk_release(&d);
}

TEST(test_session_wrong_date_cannot_use_up_the_clock)
{
    struct session_table *t = session_table_new(1);
    assert_int_equal(check_dated(t, CLIENT(1), UINT64_MAX), SESSION_EXPIRED);
    apply_dated(t, CLIENT(1), UINT64_C(1) << 48);
    assert_int_equal(check_dated(t, CLIENT(2), session_date(t) + 1), SESSION_EXPIRED);
    apply_dated(t, CLIENT(2), session_date(t));
    session_table_free(t);
}

/* Older formats have no row that could remember it. */
TEST(test_session_eviction_without_a_date_leaves_no_trace)
{
    struct session_table *t = session_table_new(1);
    apply(t, CLIENT(1), 1);
    apply(t, CLIENT(2), 1);
    assert_int_equal(session_count(t), 1);
    apply_dated(t, CLIENT(3), 1);
    session_table_free(t);
}

/* One table is written and restored at random points, the other never: they decide the same. */
TEST(test_session_restored_table_decides_the_same)
{
    struct rng rng;
    rng_init(&rng, 11);
    struct session_table *a = session_table_new(4);
    struct session_table *b = session_table_new(4);
    struct disk d = {.count = 0};
    uint64_t low[3] = {0, 0, 0};
    for (uint32_t i = 0; i < 20000; i++) {
        uint64_t id;
        uint64_t sequence;
        uint32_t what = (uint32_t) rng_below(&rng, 100);
        if (what < 60) {
            uint32_t node = (uint32_t) rng_below(&rng, 3);
            id = NODE(node + 1, 1 + i / 5000);
            low[node] += rng_below(&rng, 2);
            sequence = 1 + low[node] % 1500 + rng_below(&rng, 60);
        } else {
            id = CLIENT(rng_below(&rng, 6));
            sequence = 1 + rng_below(&rng, 1 + i / 200 % 30);
        }
        expect_same(a, b, id, sequence);
        if (check(a, id, sequence) == SESSION_APPLY) {
            struct session_answer answer = {.err = i % 3 == 0 ? -7 : 0, .tag = i % 8};
            answer.detail = bytes_of(&i, i % 5);
            session_applied(a, id, sequence, &answer);
            session_applied(b, id, sequence, &answer);
        } else {
            session_used(a, id);
            session_used(b, id);
        }
        if (rng_chance(&rng, 1, 50)) {
            disk_write(&d, b);
        }
        if (rng_chance(&rng, 1, 200)) {
            disk_write(&d, b);
            uint64_t clock = session_clock(b);
            assert_true(clock == session_clock(a));
            session_table_free(b);
            b = disk_read(&d, 4, clock);
        }
    }
    assert_int_equal(session_clients(a), session_clients(b));
    session_table_free(a);
    session_table_free(b);
    disk_release(&d);
}

TEST(test_session_damaged_rows_are_refused)
{
    struct session_table *t = session_table_new(4);
    struct disk d = {.count = 0};
    const struct session_answer answer = {.tag = 2, .detail = bytes_str("detail")};
    apply(t, NODE(1, 1), 1);
    apply(t, NODE(1, 1), 3);
    session_applied(t, CLIENT(1), 1, &answer);
    disk_write(&d, t);
    assert_int_equal(d.count, 2);
    for (uint32_t i = 0; i < d.count; i++) {
        struct row row = d.rows[i];
        struct blob *whole = row.value;
        for (size_t bit = 0; bit < whole->size * 8; bit++) {
            struct session_table *other = session_table_new(4);
            whole->data[bit / 8] ^= (uint8_t) (1 << bit % 8);
            assert_int_equal(row_read(other, &row), ERR_CORRUPT);
            whole->data[bit / 8] ^= (uint8_t) (1 << bit % 8);
            session_table_free(other);
        }
        /* Shorter and longer ones, with a right checksum. */
        for (size_t size = ROW_CHECK_SIZE; size <= whole->size + 1; size++) {
            struct session_table *other = session_table_new(4);
            row.value = blob_new(size);
            memset(row.value->data, 0, size);
            memcpy(row.value->data, whole->data, u64_min(size, whole->size));
            row_seal(bytes_of(row.key, row.key_size), row.value->data, size);
            assert_int_equal(row_read(other, &row), size == whole->size ? OK : ERR_CORRUPT);
            blob_unref(row.value);
            session_table_free(other);
        }
    }
    /* A use that the clock does not know of. */
    struct session_table *other = session_table_new(4);
    session_restore_clock(other, session_clock(t) - 1);
    for (uint32_t i = 0; i < d.count; i++) {
        assert_int_equal(row_read(other, &d.rows[i]), OK);
        assert_int_equal(row_read(other, &d.rows[i]), ERR_CORRUPT); /* twice */
    }
    assert_int_equal(session_restore_done(other), ERR_CORRUPT);
    session_table_free(other);
    session_table_free(t);
    disk_release(&d);
}

/* What an earlier version answered cannot be read any more; that it failed can. */
TEST(test_session_answers_of_an_earlier_version_are_expired)
{
    static const char earlier[] = "00 00000000 02 0100000000000000 0200000000000000 02"
                                  "01 00 ac02 02 01 03 010203"
                                  "00 65 ac02 00 01 00";
    struct row row = {.key_size = ROW_SESSION_KEY_SIZE};
    const struct session_answer *a = NULL;
    struct buf bytes;
    buf_init(&bytes, 1024);
    row.value = blob_copy(hex_parse(earlier, &bytes));
    row_session_key(CLIENT(7), row.key);
    row_seal(bytes_of(row.key, row.key_size), row.value->data, row.value->size);
    struct session_table *t = session_table_new(4);
    assert_int_equal(row_read(t, &row), OK);
    assert_int_equal(session_check(t, CLIENT(7), 1, &a), SESSION_DUPLICATE);
    assert_false(a->kept);
    assert_int_equal(session_check(t, CLIENT(7), 2, &a), SESSION_DUPLICATE);
    assert_true(a->kept);
    assert_int_equal(a->err, ERR_KEY_NOT_FOUND);
    session_table_free(t);
    blob_unref(row.value);
    buf_release(&bytes);
}

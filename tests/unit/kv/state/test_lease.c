/*
 * test_lease.c - leases in the state machine: requests, keys, rows and timers.
 */
#include <string.h>

#include "base/rng.h"
#include "kv/state/lease/lease_internal.h"
#include "kv/state/session/session.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_state.h"

TEST_FIXTURE(test_state_setup, test_state_teardown)

#define SECOND UINT64_C(1000000)
#define LIST API_NEW(LeaseLeasesRequest, lease_leases_request)

static void apply_take(uint8_t tag, struct blob *payload)
{
    apply_quiet(
        &(struct command){.tag = tag, .payload = arena_copy(&test.arena, blob_bytes(payload))});
    blob_unref(payload);
}

static void renew(int64_t id)
{
    apply_take(TAG_LEASE_RENEW, lease_renew_new(&id, 1));
}

/* Leases 1 to `count` for 10 s. */
static void grant(int64_t count)
{
    for (int64_t id = 1; id <= count; id++) {
        answer(API_GRANT(id, 10));
    }
}

static struct blob *expiry_after_11_s(void)
{
    leases_tick(test.s, 0);
    leases_tick(test.s, 11 * SECOND);
    return lease_expire_new(test.s);
}

TEST(test_lease_requests_answer_as_etcd_does)
{
    assert_string_equal(answer(API_GRANT(7, 60)), "grant id=7 ttl=60 rev=1\n");
    assert_string_equal(answer(API_GRANT(7, 60)), "ERR_LEASE_EXISTS");
    assert_string_equal(answer(API_GRANT(7, LEASE_TTL_MAX + 1)), "ERR_LEASE_TTL");
    assert_string_equal(answer(API_GRANT(8, -5, .ttl_min = 2)), "grant id=8 ttl=2 rev=1\n");
    answer(API_GRANT(-1, LEASE_TTL_MAX));
    leases_tick(test.s, SECOND);
    leases_tick(test.s, 5 * SECOND + 1);
    assert_string_equal(found(API_TTL(-1)), "ttl=8999999995 of 9000000000 rev=1\n");
    assert_string_equal(found(API_TTL(8)), "ttl=0 of 2 rev=1\n");
    assert_string_equal(found(LIST), "leases 8 7 -1 rev=1\n");
    assert_string_equal(answer(API_REVOKE(7)), "revoke rev=1\n");
    assert_string_equal(answer(API_REVOKE(7)), "ERR_LEASE_NOT_FOUND");
    assert_string_equal(answer(API_PUT("a", "", .lease = 7)), "ERR_LEASE_NOT_FOUND");
    assert_string_equal(found(API_TTL(7)), "ttl=-1 of 0 rev=1\n");
}

/* K1, whichever step the changes meet. */
TEST(test_lease_answers_in_steps_are_those_of_their_moment)
{
    for (uint32_t steps = 0; steps < 12; steps++) {
        test_state_begin(0);
        test.options.step = 1;
        restart();
        grant(5);
        for (char key[] = "e"; key[0] >= 'a'; key[0]--) {
            answer(API_PUT(key, "", .lease = key[0] == 'c' ? 1 : 2));
        }
        settle();
        const char *keys = found(API_TTL(2, .keys = true));
        assert_non_null(strstr(keys, "a b d e"));
        struct state_result *results[] = {look(LIST), look(API_TTL(2, .keys = true))};
        for (uint32_t i = 0; i < 2 * steps; i++) {
            if (!results[i % 2]->done) {
                result_advance(results[i % 2], 1);
            }
        }
        answer(API_PUT("c", "", .lease = 2));
        answer(API_GRANT(6, 10));
        answer(API_GRANT(7, 10));
        for (int64_t id = 2; id <= 6; id += 2) {
            answer(API_REVOKE(id));
        }
        assert_ok(compact(state_revision(test.s)));
        settle();
        assert_string_equal(text_of(complete(results[0])), "leases 1 2 3 4 5 rev=6\n");
        assert_string_equal(text_of(complete(results[1])), keys);
    }
}

TEST(test_lease_retried_grant_gets_the_same_id)
{
    struct command command = command_of(API_GRANT(0, 10));
    command.session = SESSION_CLIENT_BIT | 5;
    const char *first = text_of(apply(&command));
    assert_in_range(first[strlen("grant id=")], '1', '9');
    settle();
    restart();
    assert_string_equal(text_of(apply(&command)), first);
    assert_int_equal(leases_count(test.s), 1);
}

TEST(test_lease_revoke_deletes_its_present_keys_in_order)
{
    grant(2);
    for (const char *key = "fedcba"; *key != 0; key++) {
        answer(API_PUT(bytes_of(key, 1), "", .lease = 1));
    }
    put("b", "");
    del("c", "");
    answer(API_TXN(API_THEN(API_OP(API_PUT("d", "", .lease = 2)),
                            API_OP(API_PUT("e", "", .ignore_lease = true)))));
    assert_ok(compact(10));
    settle();
    assert_string_equal(found(API_TTL(1, .keys = true)), "ttl=9 of 10 a e f rev=10\n");
    assert_string_equal(answer(API_REVOKE(1)), "revoke rev=11\n");
    uint64_t hash = state_hash(test.s);
    restart(); /* attaches the keys in another order, and revokes again */
    assert_int_equal(state_hash(test.s), hash);
    assert_int_equal(state_keys(test.s), 2);
    assert_string_equal(found(API_TTL(2, .keys = true)), "ttl=9 of 10 d rev=11\n");
}

TEST(test_lease_expiry_spares_what_was_renewed_or_granted_again)
{
    grant(4);
    answer(API_PUT("a", "", .lease = 3));
    answer(API_PUT("b", "", .lease = 4));
    struct blob *expiry = expiry_after_11_s();
    renew(1);
    answer(API_REVOKE(2));
    settle();
    restart();
    answer(API_GRANT(2, 10));
    apply_take(TAG_LEASE_EXPIRE, expiry);
    assert_string_equal(found(LIST), "leases 1 2 rev=5\n");
}

TEST(test_lease_expiry_is_bounded_by_leases_and_by_keys)
{
    grant(300);
    for (uint32_t i = 0; i < 1024; i++) {
        answer(API_PUT(bytes_of(&i, sizeof i), "", .lease = 1));
    }
    apply_take(TAG_LEASE_EXPIRE, expiry_after_11_s());
    assert_int_equal(leases_count(test.s), 299);
    apply_take(TAG_LEASE_EXPIRE, lease_expire_new(test.s));
    assert_int_equal(leases_count(test.s), 299 - 256);
}

TEST(test_lease_pause_before_the_renewal_does_not_count)
{
    leases_tick(test.s, SECOND);
    grant(1);
    leases_tick(test.s, 100 * SECOND);
    leases_tick(test.s, 110 * SECOND - 1);
    assert_int_equal(leases_due_us(test.s), UINT64_MAX);
    leases_tick(test.s, 111 * SECOND);
    assert_in_range(leases_due_us(test.s), 110 * SECOND, 111 * SECOND);
}

TEST(test_lease_sample_of_ages_corrects_older_timers_only)
{
    grant(200);
    leases_tick(test.s, 0);
    leases_tick(test.s, 7 * SECOND);
    struct value *ages = leases_ages_new(test.s);
    for (int64_t id = 101; id <= 200; id++) {
        renew(id);
    }
    settle();
    restart();
    leases_ages_hear(test.s, ages->bytes);
    value_unref(ages);
    leases_tick(test.s, SECOND);
    for (int64_t id = 1; id <= 80; id++) {
        assert_string_equal(found(API_TTL(id)), "ttl=2 of 10 rev=1\n");
        assert_string_equal(found(API_TTL(id + 100)), "ttl=9 of 10 rev=1\n");
    }
}

TEST(test_lease_steady_renewals_write_no_row_of_a_lease)
{
    int64_t ids[] = {1, 2, 3, 4, 5, 6, 7, 8};
    grant(ARRAY_SIZE(ids));
    for (uint32_t i = 0; i < 20; i++) {
        settle();
        apply_take(TAG_LEASE_RENEW, lease_renew_new(ids, ARRAY_SIZE(ids)));
        assert_in_range(test.s->leases->unwritten.count, 1, 2);
    }
    assert_in_range(test.rows_count, 8, 16);
}

TEST(test_lease_rows_always_give_back_the_renewal_numbers)
{
    enum { IDS = 6 };
    struct rng rng;
    rng_init(&rng, 1);
    for (uint32_t step = 0; step < 2000; step++) {
        int64_t id = 1 + (int64_t) rng_below(&rng, IDS);
        uint64_t what = rng_below(&rng, 8);
        if (what < 3) {
            answer(what == 0 ? (void *) API_REVOKE(id) : (void *) API_GRANT(id, 10));
        } else {
            apply_take(TAG_LEASE_RENEW, lease_renew_new((int64_t[]){1, id}, 2));
        }
        if (step % 3 != 0) {
            continue;
        }
        struct state *other;
        settle();
        assert_ok(restore(&other));
        for (id = 1; id <= IDS; id++) {
            const struct lease *a = lease_find(test.s->leases, id);
            const struct lease *b = lease_find(other->leases, id);
            assert_int_equal(a == NULL ? 0 : a->renewal, b == NULL ? 0 : b->renewal);
        }
        state_free(other);
    }
}

TEST(test_lease_missing_rows_are_noticed)
{
    grant(2);
    answer(API_PUT("a", "", .lease = 1));
    renew(1);
    settle();
    uint32_t count = test.rows_count;
    while (test.rows[--test.rows_count].key.data[0] == ROW_LEASE) {
        struct state *other;
        assert_int_equal(restore(&other), ERR_CORRUPT);
    }
    assert_int_equal(count - test.rows_count, 5);
    test.rows_count = count;
}

/*
 * test_auth.c - users and roles in the state machine: the rules, the row, and sessions.
 */
#include "base/rng.h"
#include "kv/state/auth/auth.h"
#include "kv/state/session/session.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/auth_make.h"
#include "tests/support/test.h"
#include "tests/support/test_state.h"

static const struct caller nobody;
static struct caller root, alice;

static struct caller login(const char *name)
{
    struct bytes hash;
    return auth_login(test.s, bytes_str(name), &hash);
}

static int send(struct caller caller, struct command command)
{
    struct blob *payload = command_payload_new(command.payload, caller);
    command.tag |= TAG_WITH_CALLER;
    command.payload = arena_copy(&test.arena, blob_bytes(payload));
    blob_unref(payload);
    struct state_result *res = apply(&command);
    int err = res->err;
    state_result_free(res);
    return err;
}

static int as(struct caller caller, const void *message)
{
    return send(caller, command_of(message));
}

/* Alice may read [a, c) and write [b, d). The key "x" has the lease 9. */
static int setup(void **state)
{
    test_state_setup(state);
    int err = as(nobody, USER_ADD("root", .hashedpassword = "h"));
    err |= as(nobody, USER_GRANT("root", "root"));
    err |= as(nobody, USER_ADD("alice", .hashedpassword = "h"));
    err |= as(nobody, ROLE_ADD("r"));
    err |= as(nobody, USER_GRANT("alice", "r"));
    err |= as(nobody, ROLE_GRANT("r", READ, "a", API_TO("c")));
    err |= as(nobody, ROLE_GRANT("r", WRITE, "b", API_TO("d")));
    err |= as(nobody, API_GRANT(9, 60));
    err |= as(nobody, API_PUT("x", "secret", .lease = 9));
    err |= as(nobody, AUTH_ENABLE);
    root = login("root");
    alice = login("alice");
    return err;
}

TEST_FIXTURE(setup, test_state_teardown)

#define assert_denied(message) assert_int_equal(as(alice, message), ERR_PERMISSION)

TEST(test_auth_every_part_of_a_request_needs_its_permission)
{
    assert_int_equal(as(nobody, API_PUT("b", "")), ERR_USER_EMPTY);
    assert_ok(as(alice, API_PUT("b", "", .prev_kv = true)));
    assert_ok(as(alice, API_PUT("c", "")));
    assert_denied(API_PUT("c", "", .prev_kv = true));
    assert_denied(API_PUT("y", "", .ignore_value = true));
    assert_denied(API_RANGE("c", .revision = 99));
    assert_denied(API_DELETE("b", API_TO("d"), .prev_kv = true));
    assert_denied(API_DELETE("b", API_TO_LAST));
    assert_ok(as(alice, API_DELETE("b", API_TO("d"))));
    assert_denied(API_TXN(API_IF(API_COMPARE("a", MOD, EQUAL, 0, API_TO("z")))));
    assert_denied(API_TXN(API_ELSE(API_OP(API_TXN(API_ELSE(API_OP(API_RANGE("x"))))))));
    assert_denied(API_TXN(API_THEN(API_OP(API_PUT("b", "")), API_OP(API_DELETE("a")))));
    assert_denied(API_COMPACT(2));
    assert_denied(API_ALARM(ACTIVATE, NOSPACE, 1));
    assert_denied(USER_GRANT("alice", "root"));
}

TEST(test_auth_a_lease_needs_the_permission_of_all_its_keys)
{
    assert_denied(API_PUT("b", "", .lease = 9));
    assert_denied(API_REVOKE(9));
    assert_denied(API_TTL(9, .keys = true));
    assert_denied(API_NEW(LeaseLeasesRequest, lease_leases_request));
    assert_ok(as(alice, API_TTL(9)));

    /* What was found for a lease holds neither for other keys, nor for other rights. */
    assert_ok(as(alice, API_GRANT(1, 60)));
    assert_ok(as(alice, API_PUT("c", "", .lease = 1)));
    assert_ok(auth_check_lease(test.s, alice, 1));
    assert_denied(API_TTL(1, .keys = true));
    assert_ok(as(root, API_PUT("y", "", .lease = 1)));
    assert_denied(API_REVOKE(1));
    assert_ok(as(root, API_DELETE("y")));
    assert_ok(as(root, USER_REVOKE("alice", "r")));
    assert_denied(API_REVOKE(1));

    int64_t ids[] = {1, 9};
    assert_ok(as(alice, API_NEW(LeaseBatch, lease_batch, .n_ids = 2, .ids = ids)));
    assert_int_equal(state_counts(test.s).renewed, 0);
}

TEST(test_auth_ranges_are_covered_by_the_union_of_all_roles)
{
    enum { KEYS = 8 }; /* "k" to "r"; between each and the next lie others */
    struct rng rng;
    rng_init(&rng, 1);
    for (uint32_t round = 0; round < 100; round++) {
        bool permitted[2 * KEYS] = {0};
        for (char role[] = "1"; role[0] < '4'; role[0]++) {
            (void) as(root, ROLE_DELETE(role));
            assert_ok(as(root, ROLE_ADD(role)));
            assert_ok(as(root, USER_GRANT("alice", role)));
            for (uint32_t i = 0; i < 2; i++) {
                uint64_t from = rng_u64(&rng) % KEYS;
                uint64_t to = from + rng_u64(&rng) % (KEYS - from + 1);
                const char key[] = {(char) ('k' + from), 0};
                const char end = to == KEYS ? 0 : (char) ('k' + to);
                assert_ok(as(root, ROLE_GRANT(role, READ, key, API_TO(bytes_of(&end, to > from)))));
                memset(permitted + 2 * from, true, to > from ? 2 * (to - from) : 1);
            }
        }
        for (uint32_t from = 0; from < KEYS; from++) {
            for (uint32_t to = from; to <= KEYS; to++) {
                const char key = (char) ('k' + from);
                const char end = to == KEYS ? 0 : (char) ('k' + to);
                bool all = !memchr(permitted + 2 * from, false, to > from ? 2 * (to - from) : 1);
                assert_int_equal(auth_check_read(test.s, alice, bytes_of(&key, 1),
                                                 bytes_of(&end, to > from)),
                                 all ? OK : ERR_PERMISSION);
            }
        }
    }
}

TEST(test_auth_a_login_ends_with_its_password_its_user_and_the_switch)
{
    const struct caller certified = {.user = alice.user};
    assert_ok(as(root, USER_PASSWORD("alice", .hashedpassword = "other")));
    assert_int_equal(as(alice, API_PUT("b", "")), ERR_AUTH_TOKEN);
    assert_ok(as(certified, API_PUT("b", "")));
    alice = login("alice");
    assert_ok(as(root, USER_DELETE("alice")));
    assert_ok(as(root, USER_ADD("alice")));
    assert_int_equal(auth_check_user(test.s, alice), ERR_AUTH_TOKEN);
    assert_int_equal(as(login("alice"), API_PUT("b", "")), ERR_PERMISSION);
    assert_ok(as(root, AUTH_DISABLE));
    assert_ok(as(root, AUTH_ENABLE));
    assert_int_equal(auth_check_user(test.s, root), ERR_AUTH_TOKEN);
}

static int in_session(struct caller caller, uint64_t sequence, const void *message)
{
    struct command command = command_of(message);
    command.session = SESSION_CLIENT_BIT | 7;
    command.sequence = sequence;
    return send(caller, command);
}

TEST(test_auth_a_session_gives_nothing_to_another_user)
{
    assert_ok(in_session(root, 1, API_PUT("x", "new", .prev_kv = true)));
    settle();
    restart();
    assert_int_equal(in_session(alice, 1, API_PUT("b", "")), ERR_SESSION_EXPIRED);
    assert_int_equal(in_session(alice, 99, API_PUT("b", "")), ERR_SESSION_EXPIRED);
    assert_ok(in_session(root, 1, API_PUT("x", "new", .prev_kv = true)));
    assert_int_equal(state_revision(test.s), 3);
    assert_ok(as(root, USER_PASSWORD("root", .hashedpassword = "other")));
    assert_int_equal(in_session(root, 1, API_PUT("x", "new")), ERR_SESSION_EXPIRED);
}

TEST(test_auth_row_comes_back_and_its_loss_is_noticed)
{
    struct state *s;
    uint64_t hash = state_hash(test.s);
    assert_ok(as(root, ROLE_GRANT("r", READ, "x")));
    assert_int_not_equal(state_hash(test.s), hash);
    settle();
    restart();
    assert_ok(as(alice, API_RANGE("x")));
    assert_denied(API_PUT("x", ""));
    assert_int_equal(auth_key(test.s).data[0], 'a');
    remove_row(bytes_str("u"));
    assert_int_equal(restore(&s), ERR_CORRUPT);
}

TEST(test_auth_a_full_table_still_takes_rights_away)
{
    static char key[AUTH_BYTES_MAX / 2];
    assert_ok(as(root, ROLE_GRANT("r", READWRITE, bytes_of(key, sizeof key))));
    assert_int_equal(as(root, ROLE_GRANT("r", READ, bytes_of(key, sizeof key - 1))), ERR_AUTH_FULL);
    assert_ok(as(root, ROLE_GRANT("r", READ, bytes_of(key, sizeof key))));
    assert_ok(as(root, ROLE_REVOKE("r", bytes_of(key, sizeof key))));
}

TEST(test_auth_lease_is_judged_by_all_keys_whoever_has_added_them)
{
    assert_ok(as(root, ROLE_GRANT("r", WRITE, "d", API_TO("e"))));
    assert_ok(as(root, ROLE_GRANT("r", WRITE, "f")));
    assert_ok(as(root, API_GRANT(5, 60)));
    assert_ok(as(alice, API_PUT("b", "", .lease = 5)));
    assert_ok(as(alice, API_PUT("f", "", .lease = 5)));
    assert_ok(as(root, API_PUT("d1", "", .lease = 5)));
    assert_ok(auth_check_lease(test.s, alice, 5));
    assert_ok(as(root, API_PUT("e", "", .lease = 5))); /* in the gap between two permissions */
    assert_int_equal(auth_check_lease(test.s, alice, 5), ERR_PERMISSION);
    assert_ok(as(root, API_DELETE("e")));
    assert_ok(as(alice, API_REVOKE(5)));
}

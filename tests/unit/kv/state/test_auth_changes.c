/*
 * test_auth_changes.c - what changes of users and roles must take away, and what they must leave
 * (docs/guide/auth.md).
 */
#include "kv/state/auth/auth.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/auth_make.h"
#include "tests/support/test.h"
#include "tests/support/test_state.h"

/* Returns the caller that a login of this user gives now. */
static struct caller login(const char *name)
{
    return auth_login(test.s, bytes_str(name), &(struct bytes) {0});
}

/* Applies the request in the name of root, and returns its error. */
static int as_root(const void *message)
{
    struct command command = command_of(message);
    struct blob *signed_payload = command_payload_new(command.payload, login("root"));
    command.payload = arena_copy(&test.arena, blob_bytes(signed_payload));
    command.tag |= TAG_WITH_CALLER;
    blob_unref(signed_payload);
    struct state_result *result = apply(&command);
    int err = result->err;
    state_result_free(result);
    return err;
}

/* Auth is on. Ada may read and write the key "a", and Bob has no role and no password. */
static int setup(void **state)
{
    test_state_setup(state);
    const void *requests[] = {
        USER_ADD("root", .hashedpassword = "hash"),
        USER_ADD("ada", .hashedpassword = "hash"),
        USER_ADD("bob"),
        ROLE_ADD("root"),
        ROLE_ADD("app"),
        ROLE_GRANT("app", READWRITE, "a"),
        USER_GRANT("root", "root"),
        USER_GRANT("ada", "app"),
        AUTH_ENABLE,
    };
    for (size_t i = 0; i < ARRAY_SIZE(requests); i++) {
        assert_ok(as_root(requests[i]));
    }
    return 0;
}

TEST_FIXTURE(setup, test_state_teardown)

TEST(test_auth_root_cannot_lose_its_role)
{
    assert_int_equal(as_root(USER_REVOKE("root", "root")), ERR_AUTH_MANAGEMENT);
    assert_int_equal(as_root(ROLE_DELETE("root")), ERR_AUTH_MANAGEMENT);
}

TEST(test_auth_new_role_does_not_inherit_the_users_of_a_deleted_one)
{
    const struct bytes key = bytes_str("a");
    assert_ok(auth_check_read(test.s, login("ada"), key, bytes_str("")));
    assert_ok(as_root(ROLE_DELETE("app")));
    assert_ok(as_root(ROLE_ADD("app")));
    assert_ok(as_root(ROLE_GRANT("app", READ, "a")));
    assert_int_equal(auth_check_read(test.s, login("ada"), key, bytes_str("")), ERR_PERMISSION);
}

TEST(test_auth_user_without_a_password_never_gets_one)
{
    struct bytes hash;
    assert_ok(as_root(USER_PASSWORD("bob", .hashedpassword = "hash")));
    assert_int_not_equal(auth_login(test.s, bytes_str("bob"), &hash).user, 0);
    assert_int_equal(hash.size, 0);
}

TEST(test_auth_verdict_on_a_lease_does_not_hold_for_another_user)
{
    assert_ok(as_root(API_GRANT(1, 60)));
    assert_ok(as_root(API_PUT("a", "", .lease = 1)));
    assert_ok(auth_check_lease(test.s, login("ada"), 1));
    assert_int_equal(auth_check_lease(test.s, login("bob"), 1), ERR_PERMISSION);
}

static void assert_login_ended_after_restart(struct caller caller)
{
    settle();
    restart();
    assert_int_equal(auth_check_user(test.s, caller), ERR_AUTH_TOKEN);
    assert_ok(auth_check_user(test.s, login("ada")));
}

TEST(test_auth_restart_does_not_revive_a_login_that_has_ended)
{
    struct caller ada = login("ada");
    assert_ok(as_root(USER_PASSWORD("ada", .hashedpassword = "other")));
    assert_login_ended_after_restart(ada);
    ada = login("ada");
    assert_ok(as_root(AUTH_DISABLE));
    assert_ok(as_root(AUTH_ENABLE));
    assert_login_ended_after_restart(ada);
}

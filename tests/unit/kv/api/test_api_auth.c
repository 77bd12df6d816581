/*
 * test_api_auth.c - tokens, passwords, certificates, and whom each method is for.
 */
#include <stdio.h>

#include "kv/api/api_internal.h"
#include "tools/client/client.h"
#include "kv/state/auth/auth_internal.h"
#include "kv/watch/watch.h"
#include "proto/election.pb-c.h"
#include "proto/health.pb-c.h"
#include "proto/lock.pb-c.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/auth_make.h"
#include "tests/support/test.h"
#include "tests/support/test_api.h"

#define AUTH "/etcdserverpb.Auth/"
#define SECOND UINT64_C(1000000)
/* Of "pw" at cost 4, so that these tests are quick. */
#define HASH "JDJhJDA0JGFiY2RlZmdoaWprbG1ub3BxcnN0dXV5dlBYSWJ1N3hlNi9DRUQyRHpYOHo2U2kwOU1semxX"

static const char *root, *alice;

static void use(const char *token)
{
    front.metadata = (struct grpc_metadata){.name = bytes_str(token == NULL ? NULL : "token"),
                                            .value = bytes_str(token)};
}

static struct front_call *ask(const char *token, const char *path, const void *request)
{
    use(token);
    struct front_call *call = front_unary(path, request);
    front_settle();
    return call;
}

static struct front_call *authenticate(const char *name, const char *password)
{
    return ask(NULL, AUTH "Authenticate",
               API_NEW(AuthenticateRequest, authenticate_request, .name = PB_TEXT(name),
                       .password = PB_TEXT(password)));
}

static const char *token_of(struct front_call *call)
{
    const Api__AuthenticateResponse *r = front_take(call, &api__authenticate_response__descriptor);
    return r == NULL ? NULL : r->token;
}

static int get(const char *token)
{
    return ask(token, CLIENT_RANGE, API_RANGE("a", .serializable = true))->status;
}

/* Alice may read and write "a". */
static int setup(void **state)
{
    (void) state;
    front_make(1);
    front_start();
    ask(NULL, AUTH "UserAdd", USER_ADD("root", .hashedpassword = HASH));
    ask(NULL, AUTH "UserAdd", USER_ADD("alice", .hashedpassword = HASH));
    ask(NULL, AUTH "UserGrantRole", USER_GRANT("root", "root"));
    ask(NULL, AUTH "RoleAdd", ROLE_ADD("r"));
    ask(NULL, AUTH "RoleGrantPermission", ROLE_GRANT("r", READWRITE, "a"));
    ask(NULL, AUTH "UserGrantRole", USER_GRANT("alice", "r"));
    ask(NULL, AUTH "AuthEnable", AUTH_ENABLE);
    root = token_of(authenticate("root", "pw"));
    alice = token_of(authenticate("alice", "pw"));
    return get(alice);
}

TEST_FIXTURE(setup, front_teardown)

TEST(test_api_auth_every_method_refuses_nobody_but_the_few_that_are_open)
{
    static const char open[] = "/Authenticate /AuthStatus /Status /Get /Check /List /Watch /Look "
                               "/Why";
    static const char roots[] = "/Compact /Defragment /Hash /HashKV /Snapshot /MoveLeader /Change "
                                "/Lead /MemberAdd /MemberUpdate /MemberRemove /MemberPromote "
                                "/Process";
    for (uint32_t i = 0; i < front.api->tallies_count; i++) {
        const char *path = front.api->tallies[i].method->path;
        const struct front_call *call = ask(NULL, path, AUTH_DISABLE);
        bool refused = strcmp(call->text, "etcdserver: user name is empty") == 0;
        assert_int_equal(refused, strstr(open, strrchr(path, '/')) == NULL);
        if (strstr(roots, strrchr(path, '/')) != NULL) {
            assert_int_equal(ask(alice, path, AUTH_DISABLE)->status, GRPC_PERMISSION_DENIED);
        }
    }
    const Api__StatusResponse *status =
        front_take(ask(alice, CLIENT_STATUS, AUTH_DISABLE), &api__status_response__descriptor);
    assert_int_equal(status->synod_state_hash, 0);
}

TEST(test_api_auth_no_character_of_a_token_can_be_changed)
{
    char forged[API_TOKEN_TEXT_SIZE + 1];
    for (size_t i = 0; i < API_TOKEN_TEXT_SIZE; i++) {
        memcpy(forged, alice, sizeof forged);
        forged[i] = forged[i] == 'A' ? 'B' : 'A';
        assert_int_equal(get(forged), GRPC_UNAUTHENTICATED);
    }
    assert_int_equal(get("short"), GRPC_UNAUTHENTICATED);
}

TEST(test_api_auth_a_token_lives_while_it_is_used)
{
    for (uint32_t i = 0; i < 2; i++) {
        front_pass(299 * SECOND);
        assert_int_equal(get(alice), GRPC_OK);
    }
    assert_int_equal(get(root), GRPC_UNAUTHENTICATED);
    front_pass(301 * SECOND);
    assert_int_equal(get(alice), GRPC_UNAUTHENTICATED);
}

TEST(test_api_auth_a_token_without_renewal_expires_while_it_is_used)
{
    front.api->options.token_ttl_us = 10 * SECOND;
    front.api->options.without_token_renewal = true;
    front_pass(6 * SECOND);
    assert_int_equal(get(alice), GRPC_OK);
    front_pass(6 * SECOND);
    assert_int_equal(get(alice), GRPC_UNAUTHENTICATED);
}

TEST(test_api_auth_a_node_catches_up_before_it_refuses)
{
    front.reads_stalled = true;
    struct front_call *put = ask(NULL, CLIENT_PUT, API_PUT("b", "1"));
    struct front_call *keep = ask(NULL, CLIENT_LEASE_KEEP_ALIVE, API_KEEP_ALIVE(5));
    assert_int_equal(put->status, FRONT_OPEN);
    assert_int_equal(ask(root, AUTH "AuthDisable", AUTH_DISABLE)->status, GRPC_OK);
    front.reads_stalled = false;
    front_settle();
    front_pass(SECOND);
    assert_int_equal(put->status, GRPC_OK);
    assert_int_equal(keep->status, GRPC_OK);
    assert_int_equal(keep->count, 1);
}

TEST(test_api_auth_a_password_that_changes_while_it_is_checked_gives_no_token)
{
    front.hashes_stalled = true;
    struct front_call *login = authenticate("alice", "pw");
    ask(root, AUTH "UserChangePassword", USER_PASSWORD("alice", .hashedpassword = HASH));
    front.hashes_stalled = false;
    front_settle();
    assert_int_equal(login->status, GRPC_INVALID_ARGUMENT);
    assert_int_equal(get(alice), GRPC_UNAUTHENTICATED);
}

TEST(test_api_auth_a_login_outlasts_a_new_token_key)
{
    front.hashes_stalled = true;
    struct front_call *login = authenticate("alice", "pw");
    ask(root, AUTH "AuthDisable", AUTH_DISABLE);
    ask(NULL, AUTH "AuthEnable", AUTH_ENABLE);
    front.hashes_stalled = false;
    front_settle();
    assert_int_equal(get(token_of(login)), GRPC_OK);
    assert_int_equal(get(alice), GRPC_UNAUTHENTICATED);
}

TEST(test_api_auth_disable_ends_every_stream_of_another_account_but_its_probe)
{
    const struct {
        const char *path;
        const void *request;
        int status;
    } streams[] = {
        {CLIENT_WATCH, API_WATCH("a"), GRPC_FAILED_PRECONDITION},
        {"/etcdserverpb.Lease/LeaseKeepAlive", API_KEEP_ALIVE(1), GRPC_FAILED_PRECONDITION},
        {CLIENT_OBSERVE, API_NEW(LeaderRequest, leader_request, .name = API_DATA("e")),
         GRPC_FAILED_PRECONDITION},
        {"/v3lockpb.Lock/Lock",
         API_NEW(LockRequest, lock_request, .name = API_DATA("l"), .lease = 1),
         GRPC_FAILED_PRECONDITION},
        {"/grpc.health.v1.Health/Watch", API_NEW(HealthCheckRequest, health_check_request),
         FRONT_OPEN},
    };
    struct front_call *calls[ARRAY_SIZE(streams)];
    front.connection.account = API_ACCOUNT_OTHER;
    ask(root, "/etcdserverpb.Lease/LeaseGrant", API_GRANT(1, 60));
    ask(root, CLIENT_PUT, API_PUT("l/held", "1"));
    for (size_t i = 0; i < ARRAY_SIZE(streams); i++) {
        calls[i] = front_open(streams[i].path);
        front_send(calls[i], streams[i].request);
        if (i >= 2) { /* These take only one request. */
            front_send(calls[i], NULL);
        }
        front_settle();
        assert_int_equal(calls[i]->status, FRONT_OPEN);
    }
    const uint32_t answers = calls[0]->count;
    struct front_call *disable = front_unary(AUTH "AuthDisable", AUTH_DISABLE);
    struct front_call *put = front_unary(CLIENT_PUT, API_PUT("a", "private"));
    front_settle();
    assert_int_equal(disable->status, GRPC_OK);
    assert_int_equal(put->status, GRPC_OK);
    assert_int_equal(calls[0]->count, answers);
    for (size_t i = 0; i < ARRAY_SIZE(streams); i++) {
        assert_int_equal(calls[i]->status, streams[i].status);
    }
}

TEST(test_api_auth_a_marked_key_signs_no_token_and_logins_wait_for_the_next)
{
    replica_state(node.replica)->auth->since = 0; /* A restore from etcd leaves this mark. */
    assert_int_equal(get(alice), GRPC_UNAUTHENTICATED);
    struct front_call *login = authenticate("alice", "pw");
    assert_int_equal(login->status, FRONT_OPEN);
    replica_state(node.replica)->auth->since = auth_changes(replica_state(node.replica));
    (void) front_turn(); /* This turn starts the hash. */
    front_settle();
    assert_int_equal(get(token_of(login)), GRPC_OK);
}

TEST(test_api_auth_only_the_right_password_logs_in)
{
    ask(root, AUTH "UserChangePassword", USER_PASSWORD("alice", .password = "new"));
    assert_non_null(token_of(authenticate("alice", "new")));
    assert_string_equal(authenticate("root", "new")->text, authenticate("bob", "")->text);
    assert_int_equal(ask(root, AUTH "UserAdd", USER_ADD("bob", .hashedpassword = "x"))->status,
                     GRPC_INVALID_ARGUMENT);
}

/* Lets the hash that is in flight end, and no other. */
static void hash_one(void)
{
    front.hashes_stalled = false;
    (void) front_turn();
    front.hashes_stalled = true;
    front_settle();
}

TEST(test_api_auth_logins_that_wait_are_bounded)
{
    front.hashes_stalled = true;
    struct front_call *first = authenticate("root", "pw");
    struct front_call *second = authenticate("alice", "pw");
    struct front_call *third = authenticate("alice", "pw");
    /* These stand for other connections, which this fixture lacks. */
    static struct api_call others[PASSWORD_WAITING_MAX - 2];
    struct api_connection polite = {.address = 1};
    for (size_t i = 0; i < ARRAY_SIZE(others); i++) {
        others[i].connection = &polite;
        assert_null(password_queue_add(&api_services(front.api)->passwords, &others[i], ""));
    }
    assert_int_equal(authenticate("alice", "pw")->status, FRONT_OPEN);
    assert_int_equal(second->status, GRPC_RESOURCE_EXHAUSTED); /* its address has had a turn */
    for (size_t i = 0; i < ARRAY_SIZE(others); i++) {
        list_remove(&others[i].node);
    }
    front_pass(6 * SECOND);
    front.hashes_stalled = false;
    front_settle();
    assert_int_equal(first->status, GRPC_OK);
    assert_int_equal(third->status, GRPC_RESOURCE_EXHAUSTED);
}

TEST(test_api_auth_equal_logins_of_a_connection_share_one_hash)
{
    struct front_call *logins[1000];
    front.hashes_stalled = true;
    for (size_t i = 0; i < ARRAY_SIZE(logins); i++) {
        logins[i] = authenticate("alice", i == 500 ? "wrong" : "pw");
    }
    hash_one();
    for (size_t i = 0; i < ARRAY_SIZE(logins); i++) {
        assert_int_equal(logins[i]->status, i == 500 ? FRONT_OPEN : GRPC_OK);
    }
    hash_one();
    assert_int_equal(logins[500]->status, GRPC_INVALID_ARGUMENT);
    assert_int_equal(get(token_of(logins[999])), GRPC_OK);
}

/* Ten logins come in the time of one hash, and each client waits for twenty hashes. */
TEST(test_api_auth_a_storm_of_logins_spends_its_hashes_on_clients_that_still_wait)
{
    enum { HASHES = 60, EACH = 10, PATIENCE = 20 };
    struct front_call *logins[HASHES][EACH];
    uint32_t answered = 0;
    front.hashes_stalled = true;
    for (uint32_t t = 0; t < HASHES; t++) {
        for (uint32_t i = 0; i < EACH; i++) {
            char password[16];
            (void) snprintf(password, sizeof password, "%u", t * EACH + i); /* it fits */
            logins[t][i] = authenticate("alice", password);
            if (t >= PATIENCE && logins[t - PATIENCE][i]->status == FRONT_OPEN) {
                grpc_cancel(front.client, logins[t - PATIENCE][i]->id);
            }
        }
        front_pass(SECOND / 20);
        hash_one();
    }
    for (uint32_t i = 0; i < HASHES * EACH; i++) {
        answered += logins[i / EACH][i % EACH]->status == GRPC_INVALID_ARGUMENT;
    }
    assert_in_range(answered, HASHES * 3 / 4, HASHES);
}

/* etcd's Go client logs in before it renews a lease, and may share its address with a storm. */
TEST(test_api_auth_users_at_one_address_take_turns_at_logging_in)
{
    front.hashes_stalled = true;
    struct front_call *polite = NULL;
    for (uint32_t i = 0; i < 20; i++) {
        char password[16];
        (void) snprintf(password, sizeof password, "%u", i); /* it fits */
        authenticate("alice", password);
        polite = i == 10 ? authenticate("root", "pw") : polite;
    }
    hash_one();
    hash_one();
    assert_int_equal(polite->status, GRPC_OK);
}

TEST(test_api_auth_a_certificate_names_a_user_unless_a_token_does)
{
    api_connection_certify(&front.connection, bytes_str("alice"));
    assert_int_equal(get(NULL), GRPC_OK);
    assert_int_equal(ask(NULL, CLIENT_PUT, API_PUT("b", ""))->status, GRPC_PERMISSION_DENIED);
    assert_int_equal(ask(root, AUTH "UserDelete", USER_DELETE("alice"))->status, GRPC_OK);
    assert_int_equal(get(NULL), GRPC_PERMISSION_DENIED);
}

TEST(test_api_auth_a_certificate_waits_at_a_node_that_lacks_the_users)
{
    front_end();
    front_make(3);
    front_start();
    api_connection_certify(&front.connection, bytes_str("alice"));
    assert_ok(node_hear(2, REPLICA_GOSSIP, .applied = 99, .commit = 99, .hash_index = 99));
    const uint32_t proposed = node.engine.proposed_count;
    ask(NULL, CLIENT_PUT, API_PUT("a", "1"));
    assert_int_equal(node.engine.proposed_count, proposed); /* it would be nobody's */
}

/* As at a new member: it knows of a later configuration, and no peer has told of auth yet. */
TEST(test_api_auth_a_certificate_waits_at_a_node_whose_state_is_still_empty)
{
    front_end();
    front_make(3);
    front_start();
    api_connection_certify(&front.connection, bytes_str("alice"));
    const struct peer_hello hello = node_hello_of_heir(3, node_key_of(2));
    assert_ok(node_greet(&hello, 0));
    front.reads_stalled = true;
    ask(NULL, CLIENT_WATCH, API_WATCH("a"));
    assert_int_equal(watch_hub_figures(replica_watch_hub(node.replica)).streams, 0); /* not yet */
}

TEST(test_api_auth_nobody_holds_no_place_of_a_watcher)
{
    use(NULL);
    struct front_call *watch = front_open(CLIENT_WATCH);
    grpc_hold(front.client, watch->id, true); /* it does not read */
    for (uint32_t i = 0; i < 3000; i++) {
        front_send(watch, API_WATCH("a"));
    }
    front_settle();
    assert_int_equal(watch_hub_figures(replica_watch_hub(node.replica)).watchers, 0);
}

TEST(test_api_auth_a_watcher_gets_nothing_behind_a_revocation)
{
    const ProtobufCMessageDescriptor *type = &api__watch_response__descriptor;
    struct front_call *refused = ask(alice, CLIENT_WATCH, API_WATCH("a", API_TO("b")));
    const Api__WatchResponse *r = front_take(refused, type);
    assert_true(r->created && r->canceled && r->watch_id == -1);

    struct front_call *watch = ask(alice, CLIENT_WATCH, API_WATCH("a"));
    ask(root, CLIENT_PUT, API_PUT("a", "1"));
    front.stalled = true;
    ask(root, AUTH "UserRevokeRole", USER_REVOKE("alice", "r"));
    ask(root, CLIENT_PUT, API_PUT("a", "2"));
    front.stalled = false;
    front_settle();
    assert_int_equal(watch->count, 3); /* created, one event, canceled */
    for (uint32_t i = 0; i < 3; i++) {
        r = front_take(watch, type);
    }
    assert_true(r->canceled && r->watch_id == 0);
    assert_string_equal(r->cancel_reason,
                        "rpc error: code = PermissionDenied desc = etcdserver: permission denied");
}

TEST(test_api_auth_a_watch_that_needs_a_new_login_ends_so_that_its_client_resumes)
{
    const ProtobufCMessageDescriptor *type = &api__watch_response__descriptor;
    const struct front_call *watch = ask(alice, CLIENT_WATCH, API_WATCH("a"));
    ask(root, AUTH "UserChangePassword", USER_PASSWORD("alice", .hashedpassword = HASH));
    ask(root, CLIENT_PUT, API_PUT("a", "1"));
    assert_int_equal(watch->status, GRPC_UNAVAILABLE);
    assert_int_equal(watch->count, 1); /* created, and neither an event nor a cancellation */

    /* A client that comes back with the old token is refused, and does not try forever. */
    const Api__WatchResponse *r = front_take(ask(alice, CLIENT_WATCH, API_WATCH("a")), type);
    assert_true(r->created && r->canceled);

    ask(root, AUTH "AuthDisable", AUTH_DISABLE);
    watch = ask(NULL, CLIENT_WATCH, API_WATCH("a"));
    ask(NULL, AUTH "AuthEnable", AUTH_ENABLE);
    assert_int_equal(watch->status, GRPC_UNAVAILABLE);
}

/*
 * held_calls.h - a client, and fake servers that hold each call until the test answers it.
 *
 * The client's clock is `rig.now_us`. The sockets are real, but deliver at once, so
 * `rig_settle` can turn the loop until nothing happens any more.
 */
#ifndef SYNOD_TESTS_SUPPORT_HELD_CALLS_H
#define SYNOD_TESTS_SUPPORT_HELD_CALLS_H

#include "tools/client/client.h"
#include "net/http/grpc.h"
#include "proto/refusal.h"
#include "tests/support/fake_etcd.h"

enum { SERVERS = 3, TIMEOUT_MS = 5000, ATTEMPT_MS = TIMEOUT_MS / (SERVERS + 1), GREETING_MS = 250 };
enum { TICK_MS = 5 }; /* A timer fires up to one tick late. */

struct rig {
    uint64_t now_us;
    struct fake_etcd *servers[SERVERS]; /* NULL: stopped */
    struct client *client;
    uint64_t call; /* the latest one */
    bool done;
    struct client_result result;
    char text[CLIENT_TEXT_MAX];
};

extern struct rig rig;

static const struct fake_answer fine = {.action = FAKE_OK};
static const struct fake_answer drop = {.action = FAKE_DROP};
static const struct fake_answer no_leader = {FAKE_STATUS, GRPC_UNAVAILABLE, REFUSAL_NO_LEADER};
static const struct fake_answer timed_out = {FAKE_STATUS, GRPC_UNAVAILABLE, REFUSAL_TIMEOUT};
static const struct fake_answer invalid = {FAKE_STATUS, GRPC_INVALID_ARGUMENT, REFUSAL_ETCD "no"};
static const struct fake_answer bad_token = {FAKE_STATUS, GRPC_UNAUTHENTICATED, REFUSAL_TOKEN};
static const struct fake_answer expired = {FAKE_STATUS, GRPC_FAILED_PRECONDITION, REFUSAL_SESSION};

/* Starts the servers and the client. `user` may be NULL. */
void rig_start(bool synod, const char *user, uint64_t seed);
void rig_stop_server(uint32_t i);
/* Closes everything, and asserts that nothing stays in the loop. */
void rig_stop(void);

void rig_settle(void);
/* Moves the clock, and settles. */
void pass(uint64_t ms);

/* These begin a call with a message of this size, and settle. */
void begin_call(struct client_request request, size_t size);
void begin_write(size_t size);

/* Returns how many calls a server holds, without logins. */
uint32_t held(uint32_t server);

#endif

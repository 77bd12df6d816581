/*
 * fuzz_token.c - a client that has root's token, and sends anything like it.
 *
 * Byte 0 says how long the text is, and whether the node has seen the true token. The rest flips
 * bits of it. Only the true token opens the store.
 *
 * run-tests: 2000 inputs
 */
#include "tests/fuzz/fuzz.h"

#include "kv/api/api_call.h"
#include "tools/client/client.h"
#include "kv/state/auth/auth.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/auth_make.h"
#include "tests/support/test_api.h"

/* Else the node would hash an empty password, which takes long. */
#define HASH "JDJhJDA0JGFiY2RlZmdoaWprbG1ub3BxcnN0dXV5dlBYSWJ1N3hlNi9DRUQyRHpYOHo2U2kwOU1semxX"

static int ask(const char *path, const void *request)
{
    const struct front_call *call = front_unary(path, request);
    front_settle();
    return call->status;
}

static int get(struct bytes token)
{
    front.metadata = (struct grpc_metadata){bytes_str("token"), token, false};
    return ask(CLIENT_RANGE, API_RANGE("a"));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = {data, size};
    const uint8_t how = fuzz_next(&in);
    char token[2 * API_TOKEN_TEXT_SIZE] = "";
    uint8_t text[sizeof token];
    struct bytes hash;
    front_make(1);
    front_start();
    ASSERT(ask("/etcdserverpb.Auth/UserAdd", USER_ADD("root", .hashedpassword = HASH)) == GRPC_OK);
    ASSERT(ask("/etcdserverpb.Auth/UserGrantRole", USER_GRANT("root", "root")) == GRPC_OK);
    ASSERT(ask("/etcdserverpb.Auth/AuthEnable", AUTH_ENABLE) == GRPC_OK);
    api_token_make(front.api, auth_login(replica_state(node.replica), bytes_str("root"), &hash),
                   token);
    ASSERT(how < 128 || get(bytes_str(token)) == GRPC_OK);
    const size_t length = (API_TOKEN_TEXT_SIZE + (size_t) how) % sizeof text;
    bool same = length == API_TOKEN_TEXT_SIZE;
    for (size_t i = 0; i < length; i++) {
        text[i] = (uint8_t) token[i] ^ fuzz_next(&in);
        /* For OpenSSL, "=" is the digit of "A" in any place. */
        same = same && (text[i] == token[i] || (text[i] == '=' && token[i] == 'A'));
    }
    ASSERT((get(bytes_of(text, length)) == GRPC_OK) == same);
    front_end();
    return 0;
}

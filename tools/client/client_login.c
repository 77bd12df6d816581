/*
 * client_login.c - the rules of "Login" in client.h. See client_internal.h.
 *
 * A call that needs a newer token waits at its endpoint, and the client logs in there: the node
 * that has refused a token accepts the one that it gives out. The other endpoints get it, too.
 */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/unicode.h"
#include "tools/client/client_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { LOGIN_TIMEOUT_MS = 10000, REFUSALS_MAX = 5, TOKEN_MAX = 16 * 1024 };

/* For a cluster whose auth is off. If somebody turns it on, the cluster refuses this token; a call
 * without one would run as the user of the client's certificate. */
#define NO_TOKEN "none"

void client_login_init(struct client *c)
{
    struct Api__AuthenticateRequest request = API__AUTHENTICATE_REQUEST__INIT;
    if (c->options.user == NULL) {
        return;
    }
    request.name = PB_TEXT(c->options.user);
    request.password = PB_TEXT(c->options.password);
    c->login = pb_blob(&request.base);
    const struct bytes given = bytes_str(c->options.password);
    const struct bytes clean = unicode_trim(given);
    if (clean.size > 0 && !bytes_equal(clean, given)) {
        request.password = memcpy(xcalloc(1, clean.size + 1), clean.data, clean.size);
        c->clean_login = pb_blob(&request.base);
        free(request.password);
    }
}

/* False: the result has none. */
static bool take_token(struct client *c, const struct client_result *result)
{
    const char *token = NULL;
    struct ProtobufCMessage *answer;
    struct arena arena;
    arena_init(&arena, 1024, TOKEN_MAX);
    if (result->cause == ERR_AUTH_OFF) {
        token = NO_TOKEN;
    } else if (result->outcome == CLIENT_OK &&
               pb_unpack(&api__authenticate_response__descriptor, blob_bytes(result->message),
                         &arena, &answer) == OK) {
        token = ((struct Api__AuthenticateResponse *) answer)->token;
    }
    if (token != NULL) {
        free(c->token);
        c->token = xstrdup(token);
        c->logins++;
    }
    arena_release(&arena);
    return token != NULL;
}

/* If the login has failed, so have the calls that wait for it: here, or everywhere. */
static void on_login(void *ctx, const struct client_result *result)
{
    struct client_server *e = ctx;
    struct client *c = e->client;
    e->logging_in = false;
    if (take_token(c, result)) {
        client_server_send(e); /* A call may also wait at a node that hangs, so begin here. */
        return;
    }
    if (c->clean_login != NULL && result->cause == ERR_AUTH_FAILED) {
        e->tries_clean = !e->tries_clean;
        if (e->tries_clean) {
            client_server_login(e);
            return;
        }
    }
    LIST_FOR_EACH_SAFE(&e->waiting, node, after) {
        struct client_attempt *a = list_entry(node, struct client_attempt, node);
        if (!client_op_needs_login(a->op)) {
            continue;
        }
        bool malformed = result->outcome == CLIENT_OK;
        client_attempt_explain(
            a, malformed ? GRPC_INTERNAL : result->status, result->failure,
            bytes_str(malformed ? "the login response is malformed" : result->text));
        if (result->status == GRPC_INVALID_ARGUMENT || result->status == GRPC_UNIMPLEMENTED ||
            malformed) {
            client_op_finish(a, CLIENT_REFUSED);
        } else if (!client_op_skip_login(a->op)) {
            client_attempt_failed(a);
        }
    }
}

void client_server_login(struct client_server *e)
{
    if (e->logging_in) {
        return;
    }
    const struct client_request request = {
        .path = "/etcdserverpb.Auth/Authenticate",
        .message = e->tries_clean ? e->client->clean_login : e->client->login,
        .timeout_ms = u64_max(LOGIN_TIMEOUT_MS, e->client->options.step_ms),
        .on_done = on_login,
    };
    e->logging_in = true;
    (void) client_server_call(e, request);
}

bool client_op_skip_login(struct client_op *op)
{
    if (!op->request.public || op->refusals > 0 || !client_op_needs_login(op)) {
        return false;
    }
    op->login = 0;
    return true;
}

void client_attempt_token_refused(struct client_attempt *a)
{
    struct client_op *op = a->op;
    if (a->login >= op->login) { /* Otherwise another node has refused this token already. */
        op->login = a->login + 1;
        op->refusals++;
    }
    if (op->client->login == NULL || op->own || op->request.guest || op->overdue ||
        op->refusals == REFUSALS_MAX) {
        client_op_finish(a, CLIENT_REFUSED);
        return;
    }
    if (!client_op_in_doubt(op)) {
        client_op_rename(op); /* the session may keep the refusal as its answer */
    }
    client_op_go_on(a);
}

/*
 * client_result.c - what a call reports if no server has settled it: each endpoint that it has
 * tried, with its own cause. See client_internal.h.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "tools/client/client_internal.h"

/* How far an attempt has come. Each copy that was sent ranks above the copy before it. */
enum { RANK_NOWHERE = 0, RANK_TLS = 1, RANK_CONNECTED = 2 };

static uint32_t rank(const struct client_attempt *a)
{
    const bool connected = (a->op->connected & client_attempt_bit(a)) != 0;
    if (a->copy > 0 || connected || client_conn_grpc(a->server->conn) != NULL) {
        return RANK_CONNECTED + a->copy;
    }
    return a->failure == CLIENT_FAILURE_TLS ? RANK_TLS : RANK_NOWHERE;
}

struct client_attempt *client_op_furthest(struct client_op *op)
{
    struct client_attempt *best = NULL;
    for (struct client_attempt *a = &op->first; a != NULL; a = a->next) {
        if (a->text != NULL && (best == NULL || rank(a) > rank(best))) {
            best = a;
        }
    }
    ASSERT(best != NULL);
    return best;
}

/* Gives the attempt a cause that says what it has waited for. An earlier failure says more, so that
 * is kept. An attempt that was closed before its node had a fair chance gets none. */
static void explain_silence(struct client_attempt *a)
{
    const struct client_op *op = a->op;
    const bool up = client_conn_grpc(a->server->conn) != NULL;
    const bool open = a->state != ATTEMPT_CLOSED;
    char both[CLIENT_TEXT_MAX];
    const char *text = "no answer";
    if (a->text != NULL && !client_wants_login(a->text)) { /* A login cures that refusal. */
        if (a->state != ATTEMPT_SENT && !(open && up)) {
            return;
        }
        (void) snprintf(both, sizeof both, "an earlier attempt: %.400s; the last: no response",
                        a->text); /* It fits. */
        text = both;
    } else if (a->state == ATTEMPT_SENT || (up && !client_server_takes(a->server, op))) {
        text = "no answer";
    } else if (!up) {
        client_attempt_explain(a, GRPC_UNAVAILABLE, a->failure, bytes_str("no connection"));
        return;
    } else if (client_op_needs_login(op)) {
        text = "no response to the login";
    } else if (!open && a->copy == 0) {
        return;
    } else if (open && !client_op_in_doubt(op) && !client_attempt_awaits_date(a)) {
        text = "not sent: the connection was busy with earlier calls";
    }
    client_attempt_explain(a, GRPC_DEADLINE_EXCEEDED, a->failure, bytes_str(text));
}

/* Adds an attempt to the result of its call, beside the one that came furthest. */
static void list_cause(const struct client_attempt *a, const struct client_attempt *furthest)
{
    struct client_result *result = &a->op->result;
    if (strcmp(a->text, furthest->text) == 0) {
        result->alike |= client_attempt_bit(a);
        return;
    }
    char *end = result->others + strlen(result->others);
    const size_t room = (size_t) (result->others + sizeof result->others - end);
    const int size = snprintf(end, room, ", %s (%s)", a->text, client_conn_name(a->server->conn));
    if (size < 0 || (size_t) size >= room) {
        *end = '\0';
    }
}

void client_op_give_up(struct client_op *op, enum client_outcome outcome)
{
    for (struct client_attempt *a = &op->first; a != NULL; a = a->next) {
        explain_silence(a);
    }
    struct client_attempt *furthest = client_op_furthest(op);
    for (const struct client_attempt *a = &op->first; a != NULL; a = a->next) {
        if (a != furthest && a->text != NULL) {
            list_cause(a, furthest);
        }
    }
    const bool reached = op->result.attempts > 0 || rank(furthest) >= RANK_CONNECTED;
    client_op_finish(furthest, reached ? outcome : CLIENT_UNREACHABLE);
}

/*
 * lease_outlook.c - which renewals are certain to succeed, although a command before them in the
 * log has paused.
 *
 * The caller shows it the committed commands in order. A lease is in doubt once one of them may end
 * it, or may attach a key that its holder cannot write. All leases are in doubt after a command
 * that is not known to be harmless, such as a change of permissions. A doubt is marked with the
 * number of the paused command, and so ends with it. No command reads any of this.
 */
#include "base/mem.h"
#include "kv/state/auth/auth.h"
#include "kv/state/lease/lease_internal.h"
#include "proto/rpc.pb-c.h"

static void doubt(struct state *s, int64_t id)
{
    struct lease *lease = lease_find(s->leases, id);
    if (lease != NULL) {
        lease->doubted = state_paused_command(s);
    }
}

/* The recursion is as deep as transactions nest, which mvcc_check_txn bounds. */
static void doubt_txn(struct state *s, const Api__TxnRequest *txn)
{
    for (size_t i = 0; i < txn->n_success + txn->n_failure; i++) {
        const Api__RequestOp *op =
            i < txn->n_success ? txn->success[i] : txn->failure[i - txn->n_success];
        if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_PUT) {
            doubt(s, op->request_put->lease);
        } else if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_TXN) {
            doubt_txn(s, op->request_txn);
        }
    }
}

static void doubt_named(struct state *s, const struct command *command)
{
    struct request request;
    arena_reset(&s->arena); /* a command that has paused keeps nothing there */
    if (request_decode(command->tag, command->payload, UINT32_MAX, &s->arena, &request) != OK) {
        return; /* it will fail */
    }
    const void *message = request.message;
    if (command->tag == TAG_PUT) {
        doubt(s, ((const Api__PutRequest *) message)->lease);
    } else if (command->tag == TAG_TXN) {
        doubt_txn(s, message);
    } else if (command->tag == TAG_LEASE_REVOKE) {
        doubt(s, ((const Api__LeaseRevokeRequest *) message)->id);
    } else {
        const Api__LeaseBatch *batch = message;
        for (size_t i = 0; i < batch->n_ids; i++) {
            doubt(s, batch->ids[i]);
        }
    }
}

void leases_foresee(struct state *s, const struct command *command)
{
    struct command plain = *command;
    ASSERT(state_paused_command(s) != 0);
    (void) command_open(&plain);
    switch (plain.tag) {
    case TAG_PUT:
    case TAG_TXN:
        if (auth_enabled(s)) {
            doubt_named(s, &plain);
        }
        break;
    case TAG_LEASE_REVOKE:
    case TAG_LEASE_EXPIRE:
        doubt_named(s, &plain);
        break;
    case TAG_DELETE:
    case TAG_COMPACT:
    case TAG_LEASE_GRANT:
    case TAG_LEASE_RENEW:
    case TAG_ALARM: /* no alarm refuses a renewal */
    case TAG_ALARM_CAUSES:
    case TAG_REFUSED:
    case TAG_TICK:
        break;
    default:
        s->leases->all_doubted = state_paused_command(s);
    }
}

bool leases_will_renew(const struct state *s, struct caller caller, int64_t id)
{
    const uint64_t paused = state_paused_command(s);
    const struct lease *lease = lease_find(s->leases, id);
    ASSERT(paused != 0);
    return lease != NULL && lease->doubted != paused && s->leases->all_doubted != paused &&
           auth_check_lease(s, caller, id) == OK;
}

/*
 * replica_change.c - calls that change the configuration (docs/configurations.md: C8).
 *
 * A call waits until the configuration that it names has ended, whoever ended it. Meanwhile this
 * node asks the proposer for the change again and again; the proposer makes the stop-sign. Then the
 * call waits for a read point like any read, which shows that a quorum runs the new configuration.
 */
#include "kv/replica/replica_internal.h"

int replica_change(struct replica *r, const struct replica_change_args *args)
{
    const struct change *change = &args->change;
    if (change->engine != 0 && (engine_by_id(change->engine) == NULL || change->id == 0)) {
        return ERR_INVALID;
    }
    if (change->engine != 0 && change->from >= CONFIGURATION_NUMBER_MAX) {
        return ERR_LIMIT;
    }
    int err = replica_call_admit(r, args->call, 0);
    if (err != OK) {
        return err;
    }
    struct call *call = replica_call_open(r, args->call, args->deadline_us);
    call->kind = CALL_CHANGE;
    call->change = *change;
    list_push_back(change->engine != 0 ? &r->changes : &r->reads_new, &call->node);
    r->changes_retry_us = 0;
    return OK;
}

void replica_change_receive(struct replica *r, const struct message *m)
{
    if (m->last <= UINT8_MAX) {
        r->change =
            (struct change){.id = m->ctx, .from = m->stamp.number, .engine = (uint8_t) m->last};
    }
}

static void ask(struct replica *r, const struct change *change)
{
    if (r->leader == r->self) {
        r->change = *change;
    } else if (r->leader != 0) {
        struct message *m = replica_message(r, MSG_REPLICA_CHANGE, r->leader);
        m->ctx = change->id;
        m->last = change->engine;
        replica_send(r, m);
    }
}

bool replica_changes_run(struct replica *r)
{
    if (!list_empty(&r->changes) && r->now_us >= r->changes_retry_us) {
        bool asked = false;
        r->changes_retry_us = r->now_us + r->options.consensus.resend_us;
        LIST_FOR_EACH_SAFE(&r->changes, node, after) {
            const struct change *change = &list_entry(node, struct call, node)->change;
            if (change->from < r->configuration) {
                list_remove(node);
                list_push_back(&r->reads_new, node);
            } else if (change->from == r->configuration && !asked) {
                ask(r, change);
                asked = true;
            }
        }
    }
    if (r->change.engine == 0) {
        return false;
    }
    int err = consensus_propose_change(r->consensus, &r->change);
    if (err != ERR_BUSY) {
        r->change.engine = 0; /* after an error its caller asks again */
    }
    return err == OK;
}

void replica_change_answer(struct replica *r, struct call *call)
{
    bool reads = call->change.engine == 0;
    struct configuration next;
    uint64_t index =
        consensus_configuration(r->consensus, reads ? r->configuration : call->change.from + 1,
                                &next);
    bool won = reads || (next.change == call->change.id && next.engine == call->change.engine);
    if (!won) {
        replica_mark(r, MARK_REPLICA_CHANGE_SUPERSEDED);
    }
    struct replica_reply *reply = replica_reply(r, call, won ? OK : ERR_SUPERSEDED, NULL);
    reply->configuration.index = index;
    reply->configuration.number = next.number;
    reply->configuration.engine = next.engine;
}

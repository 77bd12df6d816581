/*
 * run_answer.c - what an answer means, and what goes into the history at the end of an operation.
 *
 * At a revision a key has one value, for everybody and for ever; revisions rise. Whether all
 * answers together make sense is for the linearizability checker at the end.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "lab/run/core/run_outage.h"
#include "lab/run/workloads/client_internal.h"
#include "lab/support/ask.h"
#include "proto/rpc.pb-c.h"

/* Does it have the parts that were asked for? */
static bool is_whole(const struct run_op *op, const struct told *told)
{
    switch (op->kind) {
    case SCENARIO_OP_TXN:
        return told->succeeded && told->parts == (op->variant == TXN_SWAP ? 4 : 2) &&
               told->reads == (op->variant == TXN_WRITE ? 0 : 2);
    case SCENARIO_OP_CAS:
    case SCENARIO_OP_APPEND:
        return told->parts == 1 && told->reads == (told->succeeded ? 0 : 1);
    default:
        return true;
    }
}

/* What was seen. */

/* Keeps what a client saw of a list. Lists are compared as text by the checker. */
static void saw_list(struct run *r, struct run_client *c, struct run_key key,
                     const struct told_key *told)
{
    char *text = xmalloc(told->value.size + 1);
    if (told->value.size > 0) {
        memcpy(text, told->value.data, told->value.size);
    }
    text[told->value.size] = '\0';
    free(c->list_text[key.number]);
    c->list_text[key.number] = text;
    c->list_mod[key.number] = told->mod;
    if (told->there) {
        (void) run_saw(r, key, told->mod, told->value, c->heard);
    }
}

/* A key was read; for the history. */
static struct history_value saw(struct run *r, struct run_client *c, struct run_key key,
                                const struct told_key *told)
{
    uint64_t value = 0;
    if (key.space == KEY_LIST) {
        saw_list(r, c, key, told);
        return told->there ? history_value(r->history, told->value.data, told->value.size)
                           : (struct history_value){NULL, 0};
    }
    if (told->there) {
        value = run_saw(r, key, told->mod, told->value, c->heard);
    }
    if (key.space == KEY_REGISTER) {
        c->known[key.number] = value;
    }
    return run_value(r, value);
}

static void wrote(struct run *r, struct run_client *c, int64_t revision)
{
    const struct run_op *op = &c->op;
    char text[LIST_SIZE];
    if (op->kind == SCENARIO_OP_APPEND) {
        saw_list(r, c, op->key,
                 &(struct told_key){true, run_list_extended(c, text), revision, NULL});
    } else if (op->kind == SCENARIO_OP_DEL && op->key.space == KEY_LIST) {
        saw_list(r, c, op->key, &(struct told_key) {.there = false});
    } else if (op->kind == SCENARIO_OP_TXN) {
        run_saw_number(r, op->key, revision, op->value, c->heard);
        run_saw_number(r, run_pair_of(op->key), revision, op->value + 1, c->heard);
    } else if (op->kind != SCENARIO_OP_DEL) {
        run_saw_number(r, op->key, revision, op->value, c->heard);
    }
    if (op->key.space == KEY_REGISTER) {
        c->known[op->key.number] = op->value; /* 0 for a delete */
    }
}

static struct observation said_revision(struct witness who, int64_t revision)
{
    return observed(who, "the store is at revision %" PRId64, revision);
}

static void check_counts(struct run *r, const struct run_client *c, const struct told *told)
{
    const Api__RangeResponse *range = told->miscounted;
    if (range == NULL && (told->deleted == 0 || told->deleted == 1)) {
        return;
    }
    const struct observation answer =
        range == NULL
            ? observed(c->heard, "`deleted` is %" PRId64, told->deleted)
            : observed(c->heard,
                       "`count` is %" PRId64 " and `more` is %s, while `kvs` has length %zu",
                       range->count, range->more ? "true" : "false", range->n_kvs);
    run_violate(r, VIOLATION("K1", VIOLATION_MISCOUNT, answer,
                             observed((struct witness) {0}, "The request named a single key")));
}

/* K7: a node does not go back before what it showed this client in this life. */
static void check_local(struct run *r, struct run_client *c, int64_t revision)
{
    if (c->life != r->nodes[c->node].life) {
        return; /* which life answered is not known */
    }
    if (c->local_node == c->node && c->local_life == c->life && revision < c->local_revision) {
        run_violate(r, VIOLATION("K7", "A node went back to an older state without a restart",
                                 said_revision(c->local_by, c->local_revision),
                                 said_revision(c->heard, revision)));
    }
    c->local_node = c->node;
    c->local_life = c->life;
    c->local_revision = revision;
    c->local_by = c->heard;
}

static void check_order(struct run *r, struct run_client *c, int64_t revision, bool changed)
{
    int64_t floor = c->op.floor_revision;
    if (changed ? revision <= floor : revision < floor) {
        const char *what = changed ? "A write got a revision that was used already, so writes were "
                                     "lost or nodes have diverged"
                                   : "The store went back in time, so an answer was stale or "
                                     "acknowledged writes were lost";
        run_violate(r, VIOLATION(changed ? "K4" : "R9", what, said_revision(c->op.floor_by, floor),
                                 observed(c->heard,
                                          "%s revision %" PRId64 " (the call began at %.6f s)",
                                          changed ? "this write makes" : "the store is at",
                                          revision, (double) c->op.floor_us / 1e6)));
    }
    c->all->revisions += changed ? 1 : 0;
    if (revision > r->values->revision_floor) {
        r->values->revision_floor = revision;
        r->values->floor_by = c->heard;
    }
}

/* Ends. */

static void answer_txn(struct run *r, struct run_client *c, const struct told *told)
{
    if (c->op.variant == TXN_WRITE) {
        return;
    }
    struct history_pair *reads = history_pairs(r->history, 2);
    for (uint32_t i = 0; i < 2; i++) {
        struct run_key key = i == 0 ? c->op.key : run_pair_of(c->op.key);
        reads[i] =
            (struct history_pair){run_key_number(c->all, key), saw(r, c, key, &told->keys[i])};
    }
    struct history_op *h = history_at(r->history, c->op.number);
    h->reads = reads;
    h->reads_count = 2;
}

/* Returns whether the store was changed. */
static bool answer_op(struct run *r, struct run_client *c, const struct told *told)
{
    const struct run_op *op = &c->op;
    bool recorded = op->number != NEVER_RECORDED;
    struct history_op *h = recorded ? history_at(r->history, op->number) : NULL;
    switch (op->kind) {
    case SCENARIO_OP_GET:
        h->value = saw(r, c, op->key, &told->keys[0]);
        h->ok = h->value.data != NULL;
        return false;
    case SCENARIO_OP_CAS:
    case SCENARIO_OP_APPEND:
        h->ok = told->succeeded;
        if (!told->succeeded) {
            ERR_IGNORE((int) saw(r, c, op->key, &told->keys[0]).size);
            return false;
        }
        break;
    case SCENARIO_OP_DEL:
        h->ok = told->deleted > 0;
        break;
    case SCENARIO_OP_TXN:
        answer_txn(r, c, told);
        if (op->variant == TXN_READ) {
            return false;
        }
        break;
    case SCENARIO_OP_COMPACT:
        return false;
    default:
        break;
    }
    wrote(r, c, told->revision);
    return op->kind != SCENARIO_OP_DEL || told->deleted > 0;
}

static void run_ledger_answer(struct run *r, const struct run_client *c, const struct told *told,
                              bool changed)
{
    const struct run_op *op = &c->op;
    struct ledger *l = r->ledger->checker;
    const struct witness who = c->heard;
    if (l == NULL || op->kind == SCENARIO_OP_COMPACT) {
        return;
    }
    if (!run_ledger_has(r, told->revision, who)) {
        return;
    }
    const struct ledger_cell at = {told->revision, run_ledger_key(r, op->key)};
    for (uint32_t i = 0; i < told->reads; i++) { /* A transaction reads before it writes. */
        const struct Api__KeyValue *kv = told->keys[i].kv;
        uint32_t key = i == 0 ? at.key : run_ledger_key(r, run_pair_of(op->key));
        if (kv != NULL && run_ledger_find(r, kv, who).key != key) {
            run_violate(r, VIOLATION("K4", VIOLATION_UNFIT,
                                     observed(who, "it shows key %.*s instead of key %s",
                                              (int) kv->key.len,
                                              kv->key.len == 0 ? "" : (const char *) kv->key.data,
                                              r->ledger->keys[key].text)));
        }
        run_ledger_show(r, (struct ledger_cell){at.revision - changed, key}, kv, who);
    }
    if (changed) {
        ledger_acknowledge(l, at, op->value, who);
    } else if (op->kind == SCENARIO_OP_DEL) {
        run_ledger_show(r, at, NULL, who);
    } else if (run_op_writes(op)) {
        const struct ledger_record found = {.put = run_value_put(told->keys[0].value)};
        ledger_compare_failed(l, op->value, told->keys[0].there ? &found : NULL, who);
    }
}

static void run_ledger_refuse(struct run *r, const struct run_op *op, struct witness who)
{
    if (r->ledger->checker != NULL && op->kind == SCENARIO_OP_DEL) {
        ledger_refuse_delete(r->ledger->checker, run_ledger_key(r, op->key));
    } else if (r->ledger->checker != NULL && run_op_writes(op)) {
        ledger_refuse_put(r->ledger->checker, op->value, who);
    }
}

enum op_end run_op_answer(struct run *r, struct run_client *c,
                          const struct ProtobufCMessage *response, bool current)
{
    struct told told;
    told_of(response, &told);
    if (!is_whole(&c->op, &told)) {
        return OP_NO_ANSWER;
    }
    check_counts(r, c, &told);
    if (c->op.kind == SCENARIO_OP_LOCAL) {
        ERR_IGNORE((int) saw(r, c, c->op.key, &told.keys[0]).size);
        check_local(r, c, told.revision);
        run_ledger_answer(r, c, &told, false);
        run_count(r, COUNT_READS_OK);
        return OP_DONE;
    }
    bool changed = answer_op(r, c, &told);
    /* What was read without a quorum is left to the checker of histories. */
    if (current) {
        check_order(r, c, told.revision, changed);
    }
    run_ledger_answer(r, c, &told, changed);
    if (c->op.kind == SCENARIO_OP_APPEND && !changed) {
        return OP_LOST_A_RACE;
    }
    run_count(r, run_op_writes(&c->op) ? COUNT_WRITES_OK : COUNT_READS_OK);
    if (run_op_writes(&c->op) && c->preloads == 0) {
        run_write_answered(r);
    }
    run_op_end(r, c, HIST_OK);
    return OP_DONE;
}

void run_op_end(struct run *r, struct run_client *c, uint8_t result)
{
    if (c->op.number != NEVER_RECORDED) {
        struct history_op *h = history_at(r->history, c->op.number);
        h->result = result;
        h->node = c->heard.node;
        h->serializable = c->heard.kind == WITNESS_LOCAL_READ;
        h->return_ns = run_tick_ns(c->all);
        if (result == HIST_FAIL || (result == HIST_OK && !h->ok)) {
            run_ledger_refuse(r, &c->op, c->heard);
        }
    }
}

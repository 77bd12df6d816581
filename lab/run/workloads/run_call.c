/*
 * run_call.c - what clients ask.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "kv/state/request.h"
#include "lab/run/workloads/client_internal.h"
#include "lab/support/ask.h"

enum { COMPACT_BEHIND_MAX = 50 }; /* revisions */

/* Keys and values. */

uint32_t run_key_number(struct key_clients *all, struct run_key key)
{
    char text[KEY_SIZE];
    uint32_t number = history_key_bytes(all->workload.run->history, run_key_text(text, key));
    run_keys_called(&all->keys, key, number);
    return number;
}

struct run_key run_pair_of(struct run_key key)
{
    key.space = KEY_PAIR_B;
    return key;
}

struct history_value run_value(struct run *r, uint64_t value)
{
    char text[24];
    if (value == 0) {
        return (struct history_value){NULL, 0};
    }
    int size = snprintf(text, sizeof text, "%" PRIu64, value);
    return history_value(r->history, text, (size_t) size);
}

bool run_list_fits(const struct run_client *c)
{
    const char *had = c->list_text[c->op.key.number];
    return had == NULL || strlen(had) < LIST_MAX;
}

struct bytes run_list_extended(const struct run_client *c, char text[LIST_SIZE])
{
    const char *had = c->list_text[c->op.key.number];
    bool empty = had == NULL || had[0] == '\0';
    int size =
        snprintf(text, LIST_SIZE, "%s%s%" PRIu64, empty ? "" : had, empty ? "" : ",", c->op.value);
    ASSERT(size < LIST_SIZE);
    return bytes_of(text, (size_t) size);
}

/* Requests. */

bool run_op_writes(const struct run_op *op)
{
    switch (op->kind) {
    case SCENARIO_OP_GET:
    case SCENARIO_OP_LOCAL:
        return false;
    case SCENARIO_OP_TXN:
        return op->variant != TXN_READ;
    default:
        return true;
    }
}

static void ask_cas(struct run *r, const struct run_op *op, struct bytes key)
{
    struct ask_put_if ask = {key, run_value_text(r, &r->values->texts[0], op->key, op->value),
                             .mod = 0};
    if (op->expected != 0) {
        ask.expected = run_value_text(r, &r->values->texts[1], op->key, op->expected);
    }
    ask_put_if(&r->request, &ask);
}

static void ask_txn(struct run *r, const struct run_op *op, struct bytes key)
{
    char text[STORED_KEY_SIZE];
    struct buf *texts = r->values->texts;
    struct run_key pair = run_pair_of(op->key);
    ask_pair(&r->request,
             &(struct ask_pair){.keys = {key, run_stored_key(r, text, pair)},
                                .values = {run_value_text(r, &texts[0], op->key, op->value),
                                           run_value_text(r, &texts[1], pair, op->value + 1)},
                                .reads = op->variant != TXN_WRITE,
                                .writes = op->variant != TXN_READ});
}

static void run_ledger_send(struct run *r, const struct run_client *c)
{
    const struct run_op *op = &c->op;
    struct ledger *l = r->ledger->checker;
    if (l == NULL || op->number == NEVER_RECORDED || !run_op_writes(op)) {
        return;
    }
    struct ledger_request request = {.key = run_ledger_key(r, op->key),
                                     .conditional = op->kind == SCENARIO_OP_CAS,
                                     .expected = op->expected};
    if (op->kind == SCENARIO_OP_APPEND) {
        const char *list = c->list_text[op->key.number];
        request.conditional = true;
        request.expected = list == NULL ? 0 : run_value_put(bytes_str(list));
    } else if (op->kind == SCENARIO_OP_TXN) {
        request.partner = op->value + 1;
        ledger_send_put(l, request.partner,
                        &(struct ledger_request){.key = run_ledger_key(r, run_pair_of(op->key)),
                                                 .partner = op->value});
    }
    if (op->kind != SCENARIO_OP_DEL) {
        ledger_send_put(l, op->value, &request);
    } else if (op->attempts == 1) {
        ledger_send_delete(l, request.key);
    }
}

uint8_t run_op_encode(struct run *r, const struct run_client *c, bool local)
{
    const struct run_op *op = &c->op;
    struct buf *out = &r->request;
    char name[STORED_KEY_SIZE];
    char text[LIST_SIZE];
    struct bytes key = run_stored_key(r, name, op->key);
    run_ledger_send(r, c);
    buf_clear(out);
    switch (op->kind) {
    case SCENARIO_OP_PUT:
        ask_put(out, key, run_value_text(r, &r->values->texts[0], op->key, op->value));
        return TAG_PUT;
    case SCENARIO_OP_DEL:
        ask_delete(out, key);
        return TAG_DELETE;
    case SCENARIO_OP_COMPACT:
        ask_compact(out, (int64_t) op->value, false);
        return TAG_COMPACT;
    case SCENARIO_OP_TXN:
        ask_txn(r, op, key);
        return TAG_TXN;
    case SCENARIO_OP_CAS:
        ask_cas(r, op, key);
        return TAG_TXN;
    case SCENARIO_OP_APPEND:
        ask_put_if(out, &(struct ask_put_if){.key = key,
                                             .value = run_list_extended(c, text),
                                             .mod = c->list_mod[op->key.number]});
        return TAG_TXN;
    default:
        ask_get(out, key, local);
        return TAG_RANGE;
    }
}

/* The begin of an operation in the history. */

/* What happens in one microsecond still has an order, and the checker is to know it. */
uint64_t run_tick_ns(struct key_clients *all)
{
    all->last_ns = u64_max(all->last_ns + 1, run_now(all->workload.run) * 1000);
    return all->last_ns;
}

static void begin_compact(struct run *r, struct run_client *c)
{
    /* Often nothing is left but what is there now: of a key deleted last, nothing at all. */
    uint64_t behind = rng_chance(&c->rng, 1, 2) ? 0 : rng_below(&c->rng, COMPACT_BEHIND_MAX);
    uint64_t revision = (uint64_t) r->values->revision_floor;
    c->op.value = revision > behind ? revision - behind : 1;
    if (!r->world->shows_log) {
        run_log_compacted(r, (int64_t) c->op.value);
    }
}

static void record(struct run *r, struct run_client *c)
{
    static const uint8_t kinds[SCENARIO_OPS] = {
        [SCENARIO_OP_PUT] = HIST_PUT, [SCENARIO_OP_GET] = HIST_GET,
        [SCENARIO_OP_CAS] = HIST_CAS, [SCENARIO_OP_DEL] = HIST_DEL,
        [SCENARIO_OP_TXN] = HIST_TXN, [SCENARIO_OP_APPEND] = HIST_APPEND,
    };
    struct run_op *op = &c->op;
    struct history_op h = {.client = c->name,
                           .kind = kinds[op->kind],
                           .result = HIST_UNKNOWN,
                           .ok = true,
                           .key = run_key_number(c->all, op->key),
                           .value = run_value(r, op->value),
                           .expected = run_value(r, op->expected),
                           .call_ns = run_tick_ns(c->all)};
    if (op->kind == SCENARIO_OP_TXN && op->variant != TXN_READ) {
        h.writes = history_pairs(r->history, 2);
        h.writes_count = 2;
        h.writes[0] = (struct history_pair){h.key, h.value};
        h.writes[1] = (struct history_pair){run_key_number(c->all, run_pair_of(op->key)),
                                            run_value(r, op->value + 1)};
    }
    op->number = history_add(r->history, &h);
}

void run_op_begin(struct run *r, struct run_client *c)
{
    struct run_op *op = &c->op;
    op->number = NEVER_RECORDED;
    if (op->kind == SCENARIO_OP_LOCAL) {
        return;
    }
    if (op->kind == SCENARIO_OP_COMPACT) {
        begin_compact(r, c);
        return;
    }
    if (op->kind == SCENARIO_OP_APPEND && !run_list_fits(c)) {
        op->kind = SCENARIO_OP_DEL;
    }
    if (run_op_writes(op) && op->kind != SCENARIO_OP_DEL) {
        op->value = ++r->values->last;
        r->values->last += op->kind == SCENARIO_OP_TXN ? 1 : 0;
    }
    op->expected = op->kind == SCENARIO_OP_CAS ? c->known[op->key.number] : 0;
    record(r, c);
}

/*
 * run_call.c - keys and values, and what clients ask.
 *
 * Every value is a number that is written once, so that a reader knows who wrote it. It
 * travels as the number, a colon and some bytes that follow from it; lists are numbers joined by
 * commas.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "kv/state/request.h"
#include "lab/run/run_internal.h"
#include "lab/support/ask.h"

enum {
    VALUE_SPREAD = 176,      /* bytes behind the number, unless the scenario has sizes of values */
    COMPACT_BEHIND_MAX = 50, /* revisions */
};

/* Keys and values. */

struct bytes run_key_text(char text[KEY_SIZE], struct run_key key)
{
    static const char *const forms[KEY_SPACES] = {"r%u", "l%u", "t%ua", "t%ub", "e%02u", "u%u"};
    int size = snprintf(text, KEY_SIZE, forms[key.space], key.number);
    return bytes_of(text, (size_t) size);
}

uint32_t run_key_number(struct run *r, struct run_key key)
{
    char text[KEY_SIZE];
    uint32_t number = history_key_bytes(r->history, run_key_text(text, key));
    run_keys_called(&r->keys, key, number);
    return number;
}

struct run_key run_pair_of(struct run_key key)
{
    key.space = KEY_PAIR_B;
    return key;
}

/* How long a value is follows from the value: whoever reads it knows how it must look. `digits`
 * bytes are its number. */
static uint64_t value_size(const struct run *r, struct run_key key, uint64_t value, uint64_t digits)
{
    struct scenario_span span = r->scenario->value;
    if (span.max == 0 || key.space != KEY_REGISTER) {
        return digits + value * 7 % VALUE_SPREAD;
    }
    uint64_t drawn = hash64_mix(value, r->scenario->seed) % (span.max - span.min + 1);
    return u64_max(span.min + drawn, digits);
}

struct bytes run_value_text(const struct run *r, struct buf *out, struct run_key key,
                            uint64_t value)
{
    buf_clear(out);
    int err = buf_printf(out, "%" PRIu64 ":", value);
    ASSERT(err == OK);
    size_t digits = out->size;
    size_t size = (size_t) value_size(r, key, value, digits);
    err = buf_reserve(out, size - digits);
    ASSERT(err == OK);
    for (size_t i = digits; i < size; i++) {
        out->data[i] = (uint8_t) ('a' + (value + i) % 26);
    }
    buf_advance(out, size - digits);
    return buf_bytes(out);
}

uint64_t run_value_number(struct run *r, struct run_key key, struct bytes bytes)
{
    uint64_t value = 0;
    for (size_t i = 0; i < bytes.size && bytes.data[i] != ':'; i++) {
        if (bytes.data[i] < '0' || bytes.data[i] > '9' || value > r->value_number) {
            return 0;
        }
        value = value * 10 + (uint64_t) (bytes.data[i] - '0');
    }
    bool ours = value <= r->value_number &&
                bytes_equal(run_value_text(r, &r->values[0], key, value), bytes);
    return ours ? value : 0;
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

struct bytes run_stored_key(const struct run *r, char text[STORED_KEY_SIZE], struct run_key key)
{
    const char *prefix = r->world->prefix == NULL ? "" : r->world->prefix;
    size_t size = strlen(prefix);
    ASSERT(size <= RUN_PREFIX_MAX);
    memcpy(text, prefix, size + 1);
    return bytes_of(text, size + run_key_text(text + size, key).size);
}

static void ask_cas(struct run *r, const struct run_op *op, struct bytes key)
{
    struct ask_put_if ask = {key, run_value_text(r, &r->values[0], op->key, op->value), .mod = 0};
    if (op->expected != 0) {
        ask.expected = run_value_text(r, &r->values[1], op->key, op->expected);
    }
    ask_put_if(&r->request, &ask);
}

static void ask_txn(struct run *r, const struct run_op *op, struct bytes key)
{
    char text[STORED_KEY_SIZE];
    struct run_key pair = run_pair_of(op->key);
    ask_pair(&r->request,
             &(struct ask_pair){.keys = {key, run_stored_key(r, text, pair)},
                                .values = {run_value_text(r, &r->values[0], op->key, op->value),
                                           run_value_text(r, &r->values[1], pair, op->value + 1)},
                                .reads = op->variant != TXN_WRITE,
                                .writes = op->variant != TXN_READ});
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
        ask_put(out, key, run_value_text(r, &r->values[0], op->key, op->value));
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
uint64_t run_tick_ns(struct run *r)
{
    r->last_ns = u64_max(r->last_ns + 1, run_now(r) * 1000);
    return r->last_ns;
}

static void begin_compact(struct run *r, struct run_client *c)
{
    /* Often nothing is left but what is there now: of a key deleted last, nothing at all. */
    uint64_t behind = rng_chance(&c->rng, 1, 2) ? 0 : rng_below(&c->rng, COMPACT_BEHIND_MAX);
    uint64_t revision = (uint64_t) r->revision_floor;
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
                           .key = run_key_number(r, op->key),
                           .value = run_value(r, op->value),
                           .expected = run_value(r, op->expected),
                           .call_ns = run_tick_ns(r)};
    if (op->kind == SCENARIO_OP_TXN && op->variant != TXN_READ) {
        h.writes = history_pairs(r->history, 2);
        h.writes_count = 2;
        h.writes[0] = (struct history_pair){h.key, h.value};
        h.writes[1] = (struct history_pair){run_key_number(r, run_pair_of(op->key)),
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
        op->value = ++r->value_number;
        r->value_number += op->kind == SCENARIO_OP_TXN ? 1 : 0;
    }
    op->expected = op->kind == SCENARIO_OP_CAS ? c->known[op->key.number] : 0;
    op->expected = op->futile ? op->value : op->expected;
    record(r, c);
}

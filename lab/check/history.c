/*
 * history.c - operations, names and values in memory, and whether they can be a history at all. See
 * history.h; history_json.c has the lines.
 */
#include "lab/check/history.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/map.h"
#include "base/mem.h"

enum { CHUNK_SIZE = 1 << 16, FIRST_CAPACITY = 64, COUNT_MAX = INT32_MAX };

/* Names and their numbers. */
struct names {
    struct bytes *texts; /* by number; in the arena */
    uint32_t count;
    uint32_t capacity;
    struct map numbers; /* by hash, or the next free one behind it: number + 1, as a pointer */
};

struct history {
    struct history_op *ops;
    uint32_t count;
    uint32_t capacity;
    struct names keys;
    struct names clients;
    struct arena arena;
};

/* ---- Names ---- */

static uint32_t number_of(struct names *n, struct arena *arena, struct bytes text)
{
    uint64_t hash = hash64_bytes(0, text);
    uintptr_t found;
    while ((found = (uintptr_t) map_get(&n->numbers, hash)) != 0) {
        if (bytes_equal(n->texts[found - 1], text)) {
            return (uint32_t) found - 1;
        }
        hash++;
    }
    if (n->count == n->capacity) {
        n->capacity = n->capacity == 0 ? FIRST_CAPACITY : 2 * n->capacity;
        n->texts = xrealloc(n->texts, n->capacity * sizeof n->texts[0]);
    }
    n->texts[n->count++] = arena_copy(arena, text);
    int err = map_put(&n->numbers, hash, (void *) (uintptr_t) n->count);
    ASSERT(err == OK); /* it was not there, and the map has no limit */
    return n->count - 1;
}

uint32_t history_key_bytes(struct history *h, struct bytes name)
{
    return number_of(&h->keys, &h->arena, name);
}

uint32_t history_key(struct history *h, const char *name)
{
    return history_key_bytes(h, bytes_str(name));
}

struct bytes history_key_text(const struct history *h, uint32_t key)
{
    ASSERT(key < h->keys.count);
    return h->keys.texts[key];
}

uint32_t history_keys(const struct history *h)
{
    return h->keys.count;
}

uint64_t history_client(struct history *h, struct bytes name)
{
    return HISTORY_CLIENT_NAMED + number_of(&h->clients, &h->arena, name);
}

void history_print_client(const struct history *h, uint64_t client, struct buf *text)
{
    uint64_t number = client - HISTORY_CLIENT_NAMED;
    if (client < HISTORY_CLIENT_NAMED || number >= h->clients.count) {
        ERR_IGNORE(buf_printf(text, "%" PRIu64, client)); /* the caller's limit */
    } else {
        ERR_IGNORE(buf_append_bytes(text, h->clients.texts[number])); /* as above */
    }
}

/* ---- Operations ---- */

struct history *history_new(void)
{
    struct history *h = xcalloc(1, sizeof *h);
    arena_init(&h->arena, CHUNK_SIZE, SIZE_MAX);
    map_init(&h->keys.numbers, COUNT_MAX);
    map_init(&h->clients.numbers, COUNT_MAX);
    return h;
}

void history_free(struct history *h)
{
    if (h == NULL) {
        return;
    }
    map_release(&h->keys.numbers);
    map_release(&h->clients.numbers);
    free(h->keys.texts);
    free(h->clients.texts);
    arena_release(&h->arena);
    free(h->ops);
    free(h);
}

struct history_value history_value(struct history *h, const void *data, size_t size)
{
    struct history_value value = {NULL, 0};
    ASSERT(size <= UINT32_MAX);
    if (data != NULL) {
        value.data = (const char *) arena_copy(&h->arena, bytes_of(data, size)).data;
        value.size = (uint32_t) size;
    }
    return value;
}

struct history_pair *history_pairs(struct history *h, uint32_t count)
{
    struct history_pair *pairs = arena_alloc(&h->arena, count * sizeof *pairs);
    memset(pairs, 0, count * sizeof *pairs);
    return pairs;
}

uint32_t history_add(struct history *h, const struct history_op *op)
{
    ASSERT(h->count < COUNT_MAX);
    if (h->count == h->capacity) {
        h->capacity = h->capacity == 0 ? FIRST_CAPACITY : 2 * h->capacity;
        h->ops = xrealloc(h->ops, h->capacity * sizeof h->ops[0]);
    }
    h->ops[h->count] = *op;
    return h->count++;
}

struct history_op *history_at(struct history *h, uint32_t number)
{
    ASSERT(number < h->count);
    return &h->ops[number];
}

const struct history_op *history_get(const struct history *h, uint32_t number)
{
    ASSERT(number < h->count);
    return &h->ops[number];
}

uint32_t history_count(const struct history *h)
{
    return h->count;
}

const char *history_kind_name(uint8_t kind)
{
    static const char *const names[] = {"put", "get", "cas", "del", "append", "txn"};
    return kind < ARRAY_SIZE(names) ? names[kind] : "?";
}

const char *history_result_name(uint8_t result)
{
    static const char *const names[] = {"ok", "fail", "unknown"};
    return result < ARRAY_SIZE(names) ? names[result] : "?";
}

/* ---- Validity ---- */

/* "line 7: client 3: put", or without a line "operation 6: ...". */
static void print_op(const struct history *h, uint32_t number, struct buf *error)
{
    const struct history_op *op = &h->ops[number];
    /* The line of an error lacks what is too long for its buffer. */
    ERR_IGNORE(buf_printf(error, "%s %u: client ", op->line > 0 ? "line" : "operation",
                          op->line > 0 ? op->line : number));
    history_print_client(h, op->client, error);
    ERR_IGNORE(buf_printf(error, ": %s", history_kind_name(op->kind)));
}

/* What is wrong with this operation alone, or NULL. */
static const char *op_contradiction(const struct history_op *op)
{
    bool answered = op->result == HIST_OK;
    if (op->result > HIST_UNKNOWN || op->kind > HIST_TXN) {
        return "has a kind or result that does not exist";
    }
    if (op->result != HIST_UNKNOWN && op->return_ns < op->call_ns) {
        return "returns before its call: return_ns must be at least call_ns";
    }
    if ((op->kind == HIST_PUT || op->kind == HIST_APPEND || op->kind == HIST_CAS) &&
        op->value.data == NULL) {
        return "has no value to write: value must be a string";
    }
    if (op->kind == HIST_GET && answered && op->ok != (op->value.data != NULL)) {
        return op->ok ? "found a value that is not there: value must be a string when ok is true"
                      : "has a value that was not found: value must be null when ok is false";
    }
    return NULL;
}

struct turn {
    uint64_t client;
    uint64_t call_ns;
    uint64_t return_ns;
    uint32_t number;
};

static int compare_turns(const void *a, const void *b)
{
    const struct turn *x = a;
    const struct turn *y = b;
    if (x->client != y->client) {
        return x->client < y->client ? -1 : 1;
    }
    if (x->call_ns != y->call_ns) {
        return x->call_ns < y->call_ns ? -1 : 1;
    }
    if (x->return_ns != y->return_ns) {
        return x->return_ns < y->return_ns ? -1 : 1;
    }
    return x->number < y->number ? -1 : 1;
}

/* In the order of their calls no client may call before the return of the call before. */
static int check_turns(const struct history *h, const struct turn *turns, struct buf *error)
{
    for (uint32_t i = 1; i < h->count; i++) {
        const struct turn *a = &turns[i - 1];
        const struct turn *b = &turns[i];
        const struct history_op *before = &h->ops[a->number];
        if (a->client != b->client ||
            (before->result != HIST_UNKNOWN && a->return_ns <= b->call_ns)) {
            continue;
        }
        print_op(h, b->number, error);
        ERR_IGNORE(buf_printf(error, " is called while the call of this client at %s %u is open: ",
                              before->line > 0 ? "line" : "operation",
                              before->line > 0 ? before->line : a->number));
        ERR_IGNORE(buf_printf(error, "%s",
                              before->result == HIST_UNKNOWN
                                  ? "after an unknown outcome a client needs a new name"
                                  : "a client can have only one call in flight"));
        return ERR_INVALID;
    }
    return OK;
}

int history_validate(const struct history *h, struct buf *error)
{
    struct turn *turns = xcalloc(h->count == 0 ? 1 : h->count, sizeof *turns);
    int err = OK;
    for (uint32_t i = 0; i < h->count; i++) {
        const struct history_op *op = &h->ops[i];
        const char *what = op_contradiction(op);
        if (what != NULL) {
            print_op(h, i, error);
            ERR_IGNORE(buf_printf(error, " %s", what));
            err = ERR_INVALID;
            goto out;
        }
        turns[i] = (struct turn){op->client, op->call_ns,
                                 op->result == HIST_UNKNOWN ? UINT64_MAX : op->return_ns, i};
    }
    qsort(turns, h->count, sizeof *turns, compare_turns);
    err = check_turns(h, turns, error);
out:
    free(turns);
    return err;
}

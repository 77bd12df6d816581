/*
 * lincheck_problem.c - what operations need and do, as numbers, and which values are still needed.
 * See lincheck_internal.h.
 *
 * Left out are optional operations without which every order is as good: those that change nothing,
 * and those that blindly write values nobody must find. The slots are the exception where somebody
 * asks for "not that value" (a cas that did not swap) or "something" (a del that found a key): they
 * are *sensitive*.
 */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "lab/check/lincheck_internal.h"

/* An appended piece that more values end in is not followed: they count as made by somebody. */
enum { SAME_END_MAX = 16 };

/* Maps hold numbers above 0 as pointers. */
static void *pointer_of(uint32_t number)
{
    return (void *) (uintptr_t) number;
}

static uint32_t number_in(const struct map *m, uint64_t key)
{
    return (uint32_t) (uintptr_t) map_get(m, key);
}

/* Returns what was there before, or 0. */
static uint32_t replace(struct map *m, uint64_t key, uint32_t number)
{
    uint32_t before = (uint32_t) (uintptr_t) map_remove(m, key);
    int err = map_put(m, key, pointer_of(number));
    ASSERT(err == OK); /* the map has no limit of its own */
    return before;
}

/* ---- Values ---- */

/* The pieces of a text one by one: start with *at = 0. Absence has none, the empty text has one. */
static bool next_piece(struct history_value text, size_t *at, uint64_t *ret_hash)
{
    if (text.data == NULL || *at > text.size) {
        return false;
    }
    const char *from = text.data + *at;
    const char *comma = memchr(from, ',', text.size - *at);
    size_t size = comma == NULL ? text.size - *at : (size_t) (comma - from);
    *ret_hash = hash64_bytes(0, bytes_of(from, size));
    *at += size + 1;
    return true;
}

static uint32_t add_value(struct lin_problem *p, struct lin_value value)
{
    if (p->values_count == p->values_capacity) {
        p->values_capacity = 2 * p->values_capacity + 64;
        p->values = xrealloc(p->values, p->values_capacity * sizeof p->values[0]);
    }
    p->values[p->values_count] = value;
    return p->values_count++;
}

/* The value that somebody must find, with its beginnings. */
static uint32_t insert_value(struct lin_problem *p, uint32_t slot, struct history_value text)
{
    uint32_t value = lin_absent(slot);
    uint64_t piece = 0;
    for (size_t at = 0; next_piece(text, &at, &piece);) {
        uint64_t hash = hash64_mix(p->values[value].hash, piece);
        uint32_t child = number_in(&p->by_hash, hash);
        if (child == 0) {
            child = add_value(p, (struct lin_value){.hash = hash,
                                                    .slot = slot,
                                                    .parent = value,
                                                    .depth = p->values[value].depth + 1});
            uint32_t before = replace(&p->by_end, hash64_mix(slot, piece), child);
            p->values[child].same_end = before == 0 ? LIN_NONE : before;
            (void) replace(&p->by_hash, hash, child); /* it was not there */
        }
        value = child;
    }
    return value;
}

static uint32_t append(const struct lin_problem *p, uint32_t value, struct history_value text)
{
    uint64_t piece = 0;
    for (size_t at = 0; value != LIN_OTHER && next_piece(text, &at, &piece);) {
        value = number_in(&p->by_hash, hash64_mix(p->values[value].hash, piece));
    }
    return value;
}

uint32_t lin_result(const struct lin_problem *p, const struct lin_effect *e, uint32_t value)
{
    return e->act == ACT_KEEP  ? value
           : e->act == ACT_SET ? e->act_value
                               : append(p, value, e->text);
}

/* ---- Effects ---- */

static const struct history_value absent;

static struct lin_effect *add_effect(struct lin_problem *p, uint32_t slot, enum lin_need need,
                                     struct history_value needed)
{
    if (p->effects_count == p->effects_capacity) {
        p->effects_capacity = 2 * p->effects_capacity + 64;
        p->effects = xrealloc(p->effects, p->effects_capacity * sizeof p->effects[0]);
    }
    struct lin_effect *e = &p->effects[p->effects_count++];
    *e = (struct lin_effect){.slot = slot, .need = (uint8_t) need, .makes = LIN_NONE};
    if (need == NEED_SAME || need == NEED_DIFFERENT) {
        e->need_value = insert_value(p, slot, needed);
    }
    return e;
}

static void act(struct lin_effect *e, enum lin_act act, struct history_value text)
{
    e->act = (uint8_t) act;
    e->text = text;
}

static void add_txn(struct lin_problem *p, const struct lin_part *part, const struct history_op *op)
{
    bool answered = op->result == HIST_OK;
    uint32_t from = p->effects_count;

    /* What an unanswered one read is not known; that it wrote, not either, but it is optional. */
    for (uint32_t i = 0; answered && i < op->reads_count; i++) {
        (void) add_effect(p, part->slot_of_key[op->reads[i].key], NEED_SAME, op->reads[i].value);
    }
    for (uint32_t i = 0; (!answered || op->ok) && i < op->writes_count; i++) {
        uint32_t slot = part->slot_of_key[op->writes[i].key];
        uint32_t at = from;
        while (at < p->effects_count && p->effects[at].slot != slot) {
            at++;
        }
        act(at < p->effects_count ? &p->effects[at] : add_effect(p, slot, NEED_ANY, absent),
            ACT_SET, op->writes[i].value);
    }
}

static void add_effects(struct lin_problem *p, const struct lin_part *part,
                        const struct history_op *op)
{
    bool answered = op->result == HIST_OK;
    bool refused = answered && !op->ok;
    if (op->kind == HIST_TXN) {
        add_txn(p, part, op);
        return;
    }
    uint32_t slot = part->slot_of_key[op->key];
    switch (op->kind) {
    case HIST_GET:
        (void) add_effect(p, slot, NEED_SAME, op->value);
        break;
    case HIST_CAS:
        /* Without an answer: swapped here, or it changed nothing and need not be there. */
        act(add_effect(p, slot, refused ? NEED_DIFFERENT : NEED_SAME, op->expected),
            refused ? ACT_KEEP : ACT_SET, op->value);
        break;
    case HIST_DEL:
        act(add_effect(p, slot,
                       !answered ? NEED_ANY
                       : refused ? NEED_SAME
                                 : NEED_PRESENT,
                       absent),
            refused ? ACT_KEEP : ACT_SET, absent);
        break;
    default:
        act(add_effect(p, slot, NEED_ANY, absent), op->kind == HIST_PUT ? ACT_SET : ACT_APPEND,
            op->value);
        break;
    }
}

/* ---- Operations ---- */

bool lin_returns_by(const struct history *h, uint32_t a, uint32_t b)
{
    uint64_t a_ns = history_get(h, a)->return_ns;
    uint64_t b_ns = history_get(h, b)->return_ns;
    return a_ns != b_ns ? a_ns < b_ns : a <= b;
}

/* Adds the operations that are required, or those that are not. */
static void add_ops(struct lin_problem *p, const struct lin_part *part, uint32_t horizon,
                    bool required)
{
    for (uint32_t i = 0; i < part->count; i++) {
        uint32_t number = part->numbers[i];
        const struct history_op *op = history_get(part->h, number);
        bool answered = op->result == HIST_OK &&
                        (horizon == LIN_NONE || lin_returns_by(part->h, number, horizon));
        if (answered != required ||
            (horizon != LIN_NONE && op->call_ns > history_get(part->h, horizon)->return_ns)) {
            continue;
        }
        struct lin_op o = {.number = number,
                           .effects = p->effects_count,
                           .call_ns = op->call_ns,
                           .return_ns = op->return_ns,
                           .twin = LIN_NONE,
                           .required = required,
                           .pure = true};
        add_effects(p, part, op);
        o.effects_count = p->effects_count - o.effects;
        for (uint32_t k = o.effects; k < p->effects_count; k++) {
            o.pure = o.pure && p->effects[k].act == ACT_KEEP;
            o.slots |= UINT64_C(1) << (p->effects[k].slot % 64);
        }
        /* A transaction that read nothing and wrote nothing fits anywhere. */
        if (o.effects_count > 0 && (required || !o.pure)) {
            p->ops[p->ops_count++] = o;
        }
    }
}

/* What an effect may leave, when all values are known. */
static void find_made(struct lin_problem *p, struct lin_effect *e)
{
    uint64_t piece = 0;
    uint32_t pieces = 0;
    if (e->act == ACT_SET) {
        e->act_value = append(p, lin_absent(e->slot), e->text);
        e->makes = e->act_value == LIN_OTHER ? LIN_NONE : e->act_value;
        p->values[e->act_value].set = true;
    }
    for (size_t at = 0; e->act == ACT_APPEND && next_piece(e->text, &at, &piece);) {
        uint32_t newest = number_in(&p->by_end, hash64_mix(e->slot, piece));
        if (newest == 0) {
            /* No value that anybody asks for has this piece, so the append leaves LIN_OTHER
             * whatever the slot held. As plain writes, all such appends are interchangeable. */
            e->act = ACT_SET;
            e->act_value = LIN_OTHER;
            return;
        }
        uint32_t count = 0;
        for (uint32_t v = newest; v != LIN_NONE; v = p->values[v].same_end) {
            count++;
        }
        e->makes = newest;
        if (++pieces == 1 && at > e->text.size && count <= SAME_END_MAX) {
            return;
        }
        for (uint32_t v = e->makes; v != LIN_NONE; v = p->values[v].same_end) {
            p->values[v].makers++; /* for good */
        }
        e->makes = LIN_NONE;
    }
}

static bool is_unseen(const struct lin_problem *p, const struct lin_op *op)
{
    for (uint32_t i = op->effects; i < op->effects + op->effects_count; i++) {
        const struct lin_effect *e = &p->effects[i];
        if (e->need != NEED_ANY || e->act != ACT_SET || e->act_value != LIN_OTHER ||
            p->sensitive[e->slot]) {
            return false;
        }
    }
    return true;
}

static uint64_t hash_effects(const struct lin_problem *p, const struct lin_op *op)
{
    uint64_t hash = op->effects_count;
    for (uint32_t i = op->effects; i < op->effects + op->effects_count; i++) {
        const struct lin_effect *e = &p->effects[i];
        hash = hash64_mix(hash, (uint64_t) e->slot << 16 | (uint64_t) e->need << 8 | e->act);
        hash = hash64_mix(hash, (uint64_t) e->need_value << 32 | e->act_value);
        if (e->act == ACT_APPEND) {
            hash = hash64_bytes(hash, bytes_of(e->text.data, e->text.size));
        }
    }
    return hash;
}

/* Drops the optional operations that nobody sees, and finds the twins of the others. */
static void sift_optionals(struct lin_problem *p)
{
    uint32_t kept = p->required;
    struct map newest; /* by what it does: number + 1 */
    map_init(&newest, UINT32_MAX);
    for (uint32_t i = p->required; i < p->ops_count; i++) {
        struct lin_op *op = &p->ops[i];
        if (is_unseen(p, op)) {
            continue;
        }
        uint32_t twin = replace(&newest, hash_effects(p, op), kept + 1);
        op->twin = twin == 0 ? LIN_NONE : twin - 1;
        p->ops[kept++] = *op;
    }
    p->ops_count = kept;
    map_release(&newest);
}

void lin_problem_init(struct lin_problem *p, const struct lin_part *part, uint32_t horizon)
{
    *p = (struct lin_problem){.slots = part->slots};
    map_init(&p->by_hash, UINT32_MAX);
    map_init(&p->by_end, UINT32_MAX);
    p->ops = xcalloc((size_t) part->count + 1, sizeof p->ops[0]);
    p->sensitive = xcalloc(part->slots, sizeof(bool));
    (void) add_value(p, (struct lin_value){.parent = LIN_NONE, .same_end = LIN_NONE}); /* OTHER */
    for (uint32_t i = 0; i < part->slots; i++) {
        (void) add_value(p, (struct lin_value){.hash = hash64_mix(0, i),
                                               .slot = i,
                                               .parent = LIN_NONE,
                                               .same_end = LIN_NONE}); /* lin_absent(i) */
    }
    add_ops(p, part, horizon, true);
    p->required = p->ops_count;
    add_ops(p, part, horizon, false);
    for (uint32_t i = 0; i < p->effects_count; i++) {
        struct lin_effect *e = &p->effects[i];
        find_made(p, e);
        p->sensitive[e->slot] |= e->need == NEED_DIFFERENT || e->need == NEED_PRESENT;
    }
    sift_optionals(p);
    for (uint32_t i = 0; i < p->ops_count; i++) {
        p->ops[i].unseen = p->ops[i].effects_count == 1 && is_unseen(p, &p->ops[i]);
        lin_count(p, &p->ops[i], 1);
    }
}

void lin_problem_release(struct lin_problem *p)
{
    map_release(&p->by_hash);
    map_release(&p->by_end);
    free(p->ops);
    free(p->effects);
    free(p->values);
    free(p->sensitive);
}

/* ---- What is still needed ---- */

static void count_reader(struct lin_value *values, uint32_t at, int32_t by)
{
    bool turned = true; /* from not wanted to wanted, or back */
    values[at].readers += by;
    while (turned && at != LIN_NONE) {
        int32_t before = values[at].wanted;
        values[at].wanted += by;
        turned = (before == 0 || values[at].wanted == 0) && !values[at].set;
        at = values[at].parent;
    }
}

void lin_count(struct lin_problem *p, const struct lin_op *op, int32_t by)
{
    for (uint32_t i = op->effects; i < op->effects + op->effects_count; i++) {
        const struct lin_effect *e = &p->effects[i];
        if (op->required && e->need == NEED_SAME) {
            count_reader(p->values, e->need_value, by);
        }
        for (uint32_t v = e->makes; v != LIN_NONE;
             v = e->act == ACT_APPEND ? p->values[v].same_end : LIN_NONE) {
            p->values[v].makers += by;
        }
    }
}

/* Does `below` begin with this value, or equal it? */
static bool begins(const struct lin_value *values, uint32_t value, uint32_t below)
{
    while (values[below].depth > values[value].depth) {
        below = values[below].parent;
    }
    return below == value;
}

/* Nobody can make this value any more, and the slot holds another one: is that too early? */
static bool is_missed(const struct lin_problem *p, uint32_t value, uint32_t held)
{
    const struct lin_value *v = &p->values[value];
    return v->makers == 0 && ((v->readers > 0 && value != held) ||
                              (v->wanted > 0 && !begins(p->values, value, held)));
}

bool lin_is_hopeless(const struct lin_problem *p, const struct lin_effect *e, uint32_t before,
                     uint32_t after)
{
    if (e->act == ACT_KEEP) {
        return false;
    }
    for (uint32_t v = e->makes; v != LIN_NONE;
         v = e->act == ACT_APPEND ? p->values[v].same_end : LIN_NONE) {
        if (is_missed(p, v, after)) {
            return true;
        }
    }
    for (uint32_t v = before; v != LIN_NONE && v != LIN_OTHER; v = p->values[v].parent) {
        if (is_missed(p, v, after)) {
            return true;
        }
        if (begins(p->values, v, after)) {
            break;
        }
    }
    return false;
}

bool lin_is_hopeless_at_start(const struct lin_problem *p)
{
    for (uint32_t i = 1; i < p->values_count; i++) {
        if (is_missed(p, i, lin_absent(p->values[i].slot))) {
            return true;
        }
    }
    return false;
}

/*
 * crash_points.c - workloads, what a store must hold after each step of one, and the judgement of
 * what a crash left.
 */

#include "tests/crash/crash_points.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/mem.h"

/* ---- workloads ---- */

static const char *const op_words[] = {
#define X(name, word) [CRASH_OP_##name] = (word),
    CRASH_OP_MAP(X)
#undef X
};

/* What numbered workloads are made of. */
struct alphabet {
    uint32_t count;
    uint8_t ops[CRASH_OPS];
};

static const struct alphabet log_alphabet = {
    .count = 10,
    .ops = {CRASH_OP_BUMP, CRASH_OP_APPEND, CRASH_OP_REPLACE, CRASH_OP_TRUNCATE, CRASH_OP_HARD,
            CRASH_OP_PROMISES, CRASH_OP_GROUP, CRASH_OP_TRIM, CRASH_OP_REOPEN, CRASH_OP_POWER},
};
static const struct alphabet state_alphabet = {
    .count = 5,
    .ops = {CRASH_OP_PUT, CRASH_OP_MIX, CRASH_OP_LARGE, CRASH_OP_REOPEN, CRASH_OP_POWER},
};

const char *crash_target_name(const struct crash_target *t)
{
    return t->is_node ? "." : t->is_log ? "log" : "state";
}

uint32_t crash_workloads(const struct crash_target *t, uint32_t length)
{
    const struct alphabet *a = t->is_log ? &log_alphabet : &state_alphabet;
    uint32_t all = 0;
    uint32_t of_length = 1;
    for (uint32_t i = 0; i <= length; i++) {
        all += of_length;
        of_length *= a->count;
    }
    return all;
}

void crash_workload_at(const struct crash_target *t, uint32_t number,
                       struct crash_workload *ret_workload)
{
    const struct alphabet *a = t->is_log ? &log_alphabet : &state_alphabet;
    struct crash_workload w = {.count = 0};
    uint32_t of_length = 1;
    while (number >= of_length) {
        number -= of_length;
        of_length *= a->count;
        w.count++;
        ASSERT(w.count <= CRASH_OPS_MAX);
    }
    for (uint32_t i = w.count; i > 0; i--) {
        w.ops[i - 1] = a->ops[number % a->count];
        number /= a->count;
    }
    *ret_workload = w;
}

/* The operation of the word at `text`; CRASH_OPS when this kind of store has none. */
static uint32_t op_of_word(const struct crash_target *t, const char *text, size_t size)
{
    uint32_t op = 0;
    while (op < CRASH_OPS &&
           (strlen(op_words[op]) != size || strncmp(op_words[op], text, size) != 0)) {
        op++;
    }
    if (op < CRASH_OP_BUMP && !t->is_node) {
        return CRASH_OPS;
    }
    return op >= CRASH_OP_REOPEN || (op < CRASH_OP_PUT) == t->is_log ? op : (uint32_t) CRASH_OPS;
}

bool crash_workload_parse(const struct crash_target *t, const char *text,
                          struct crash_workload *ret_workload)
{
    struct crash_workload w = {.count = 0};
    for (text += strspn(text, " "); *text != '\0'; text += strspn(text, " ")) {
        size_t size = strcspn(text, " ");
        uint32_t op = op_of_word(t, text, size);
        if (op == CRASH_OPS || w.count == CRASH_OPS_MAX) {
            return false;
        }
        w.ops[w.count] = (uint8_t) op;
        w.count++;
        text += size;
    }
    *ret_workload = w;
    return true;
}

/* ---- what is expected ---- */

struct crash_expected *crash_expected_new(const struct crash_target *t,
                                          const struct crash_workload *w)
{
    struct crash_expected *e = xcalloc(1, sizeof *e);
    struct crash_target memory = *t;
    struct crash_store s;
    struct crash_place at = crash_place_new(t);
    e->target = *t;
    e->workload = *w;
    memory.rows = store_by_name("memory");
    int rc = crash_store_open(&memory, "memory", true, &s, NULL);
    for (uint32_t step = 0; step <= w->count; step++) {
        uint32_t op = step == 0 ? CRASH_OP_REOPEN : w->ops[step - 1];
        if (op < CRASH_OP_REOPEN) {
            rc = crash_store_apply(&memory, &s, op, &at);
        }
        ASSERT(rc == OK);
        e->at[step] = at;
        buf_init(&e->text[step], CRASH_TEXT_MAX);
        if (op == CRASH_OP_CONDEMN) {
            rc = buf_append_bytes(&e->text[step], bytes_str("stale"));
        } else {
            rc = crash_store_text(&s, step, &e->text[step], NULL);
        }
        ASSERT(rc == OK);
        e->hash[step] = hash64_bytes(step, buf_bytes(&e->text[step]));
    }
    crash_store_close(&s);
    return e;
}

void crash_expected_free(struct crash_expected *e)
{
    for (uint32_t i = 0; i <= e->workload.count; i++) {
        buf_release(&e->text[i]);
    }
    free(e);
}

int crash_step(const struct crash_expected *e, uint32_t step, const char *path,
               struct crash_store *s)
{
    uint32_t op = step == 0 ? CRASH_OP_REOPEN : e->workload.ops[step - 1];
    if (op >= CRASH_OP_REOPEN) {
        crash_store_close(s);
        return crash_store_open(&e->target, path, step == 0, s, NULL);
    }
    struct crash_place at = e->at[step - 1];
    return crash_store_apply(&e->target, s, op, &at);
}

static uint32_t usual_write(const struct crash_target *t)
{
    return t->is_log ? CRASH_OP_APPEND : CRASH_OP_MIX;
}

int crash_write(const struct crash_expected *e, uint32_t step, struct crash_store *s)
{
    struct crash_place at = e->at[step];
    return crash_store_apply(&e->target, s, usual_write(&e->target), &at);
}

bool crash_repeats(const struct crash_expected *e, uint32_t step, struct crash_store *s, int rc)
{
    static const uint8_t log_ops[] = {CRASH_OP_HARD, CRASH_OP_APPEND, CRASH_OP_BUMP, CRASH_OP_TRIM};
    static const uint8_t state_ops[] = {CRASH_OP_PUT, CRASH_OP_MIX};
    const bool is_log = e->target.is_log;
    const uint8_t *ops = is_log ? log_ops : state_ops;
    const char *error = is_log ? logstore_last_error(s->log) : store_last_error(s->state);
    bool same = error[0] != '\0';
    for (size_t i = 0; i < (is_log ? sizeof log_ops : sizeof state_ops); i++) {
        struct crash_place at = e->at[step];
        same = same && crash_store_apply(&e->target, s, ops[i], &at) == rc;
    }
    return same;
}

/* ---- judgement ---- */

void crash_red(struct crash_tally *t, const struct crash_workload *w, const char *where,
               struct bytes what)
{
    struct buf words;
    if (t->red) {
        return;
    }
    buf_init(&words, 1024);
    for (uint32_t i = 0; i < w->count; i++) {
        ERR_IGNORE(buf_printf(&words, "%s%s", i == 0 ? "" : " ", op_words[w->ops[i]]));
    }
    t->red = true;
    (void) snprintf(t->text, sizeof t->text, "workload \"%.*s\", %s: %.*s", (int) words.size,
                    words.size == 0 ? "" : (const char *) words.data, where, (int) what.size,
                    (const char *) what.data);
    buf_release(&words);
}

/* The first allowed step after which the store held this; CRASH_STEPS_MAX: none. */
static uint32_t find_step(const struct crash_expected *e, const struct crash_allowed *allowed,
                          struct bytes content)
{
    for (uint32_t step = allowed->first; step <= allowed->last; step++) {
        if (bytes_equal(buf_bytes(&e->text[step]), content)) {
            return step;
        }
    }
    return CRASH_STEPS_MAX;
}

static void say_error(struct buf *why, const char *what, int rc, const struct error *error)
{
    ERR_IGNORE(buf_printf(why, "%s: %s: %s", what, err_name(rc), error_line(error).text));
}

/* Reads the store and finds the step; CRASH_STEPS_MAX: wrong, and said so. */
static uint32_t read_and_find(const struct crash_expected *e, struct crash_store *s, uint64_t reads,
                              const struct crash_allowed *allowed, struct buf *why)
{
    uint32_t step = CRASH_STEPS_MAX;
    struct buf content;
    struct error error = {0};
    buf_init(&content, CRASH_TEXT_MAX);
    int rc = crash_store_text(s, reads, &content, &error);
    if (rc != OK) {
        say_error(why, "cannot be read", rc, &error);
    } else {
        step = find_step(e, allowed, buf_bytes(&content));
    }
    if (rc == OK && step == CRASH_STEPS_MAX) {
        ERR_IGNORE(buf_printf(why, "holds {%.*s}; allowed", (int) u64_min(content.size, 500),
                              (const char *) content.data));
        for (uint32_t i = allowed->first; i <= allowed->last; i++) {
            ERR_IGNORE(buf_printf(why, " {%.*s}", (int) u64_min(e->text[i].size, 500),
                                  (const char *) e->text[i].data));
        }
    }
    buf_release(&content);
    return step;
}

/* The store goes on from where it was after `step`: a write, and it is there when opened again. */
static bool goes_on(const struct crash_expected *e, const char *path, struct crash_store *s,
                    uint32_t step, struct buf *why)
{
    struct crash_workload w = e->workload;
    w.count = step + 1;
    w.ops[step] = (uint8_t) usual_write(&e->target);
    struct crash_expected *after = crash_expected_new(&e->target, &w);
    const struct crash_allowed allowed = {.first = w.count, .last = w.count};
    struct error error = {0};
    int rc = crash_write(e, step, s);
    crash_store_close(s);
    if (rc == OK) {
        rc = crash_store_open(&e->target, path, false, s, &error);
    }
    if (rc != OK) {
        say_error(why, "takes no write, or does not open after it", rc, &error);
    }
    bool good = rc == OK && read_and_find(after, s, 1, &allowed, why) < CRASH_STEPS_MAX;
    crash_expected_free(after);
    return good;
}

/* What a step that was found means. */
static uint32_t outcome_of(const struct crash_allowed *allowed, uint32_t step)
{
    return step == allowed->first && !allowed->absent ? CRASH_BEFORE : CRASH_AFTER;
}

uint32_t crash_check(const struct crash_expected *e, const char *path,
                     const struct crash_allowed *allowed, bool go_on, struct buf *why)
{
    struct crash_store s = {.log = NULL};
    uint32_t outcome = 0;
    struct error error = {0};
    int rc = crash_store_open(&e->target, path, false, &s, &error);
    bool absent = rc == ERR_NOT_FOUND && allowed->absent;
    if (absent) {
        error_clear(&error);
        rc = crash_store_open(&e->target, path, true, &s, &error);
    }
    if (rc == OK) {
        uint32_t step = read_and_find(e, &s, 0, allowed, why);
        if (step < CRASH_STEPS_MAX && (!go_on || goes_on(e, path, &s, step, why))) {
            outcome = absent ? CRASH_ABSENT : outcome_of(allowed, step);
        }
    } else if (rc == ERR_STALE) {
        uint32_t step = find_step(e, allowed, bytes_str("stale"));
        outcome = step < CRASH_STEPS_MAX ? outcome_of(allowed, step) : 0;
    }
    if (rc != OK && outcome == 0) {
        say_error(why, absent ? "cannot be created" : "does not open", rc, &error);
    }
    crash_store_close(&s);
    return outcome;
}

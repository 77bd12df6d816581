/*
 * test_ledger.c - which statements about a store fit one history. Each case must have the same
 * outcome when its witnesses speak in reverse order.
 */
#include "lab/check/ledger.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "tests/support/test.h"

#define ORIGIN (INT64_C(1) << 60) /* The cases count their revisions from here. */

enum { A, B, LEASED_A, LEASED_B };
enum { A1 = 1, A2, A_IF_ABSENT, TXN_A, TXN_B, ATTACH_A, ATTACH_B, UNSENT };
enum { STATEMENTS_MAX = 6, TEXT_SIZE = 768 };

static const struct ledger_request requests[] = {
    [A1] = {.key = A},
    [A2] = {.key = A},
    [A_IF_ABSENT] = {.key = A, .conditional = true},
    [TXN_A] = {.key = A, .partner = TXN_B},
    [TXN_B] = {.key = B, .partner = TXN_A},
    [ATTACH_A] = {.key = LEASED_A, .lease = 7},
    [ATTACH_B] = {.key = LEASED_B, .lease = 7},
};

struct statement {
    enum { NONE, ACK, SHOW, ABSENT, DELETE, QUIET, REFUSE, MISMATCH } kind;
    uint32_t key;
    int64_t revision, end;
    struct ledger_record record;
};

#define ACKS(key, at, number) {ACK, key, at, .record.put = (number)}
#define SHOWS(key, at, number, mod, create, version)                                               \
    {SHOW, key, at, .record = {number, 0, ORIGIN + (mod), ORIGIN + (create), version, 0}}
#define SAYS(kind, key, at) {kind, key, .revision = (at)}
#define NO_EVENT(key, from, to) {QUIET, key, from, .end = (to) + 1}

static void on_violation(void *ctx, const struct violation *v)
{
    struct buf text;
    buf_init(&text, TEXT_SIZE);
    violation_text(v, &text);
    (void) snprintf(ctx, TEXT_SIZE, "%s %.*s", v->property, (int) text.size,
                    (const char *) text.data);
    buf_release(&text);
}

/* Statement n comes from node n, at second n. */
static void state(struct ledger *l, const struct statement *statements, size_t index)
{
    const struct statement *s = &statements[index];
    const struct witness who = {(index + 1) * 1000000,
                                s->kind == ACK ? WITNESS_WRITE : WITNESS_WATCH,
                                .node = (uint8_t) (index + 1)};
    const struct ledger_cell at = {ORIGIN + s->revision, s->key};
    if (s->kind == ACK) {
        ledger_acknowledge(l, at, s->record.put, who);
    } else if (s->kind == SHOW || s->kind == ABSENT) {
        (void) ledger_show(l, at, s->kind == SHOW ? &s->record : NULL, who);
    } else if (s->kind == DELETE) {
        ledger_show_delete(l, at, who);
    } else if (s->kind == QUIET) {
        ledger_exclude(l, DEED_PUT | DEED_DELETE, at, ORIGIN + s->end, who);
    } else if (s->kind == REFUSE) {
        ledger_refuse_put(l, s->record.put, who);
    } else if (s->kind == MISMATCH) {
        ledger_compare_failed(l, s->record.put, NULL, who);
    }
}

/* All puts and one delete of A have been sent. */
static struct ledger_totals judge(const struct statement *statements, bool reversed, char *text)
{
    static const char *const names[] = {"a", "b", "ea", "eb"};
    struct ledger *l = ledger_new(ORIGIN, text, on_violation);
    for (uint32_t key = A; key <= LEASED_B; key++) {
        ledger_add_key(l, names[key], key < LEASED_A ? LEDGER_PLAIN : LEDGER_LEASED);
    }
    for (uint64_t put = A1; put < UNSENT; put++) {
        ledger_send_put(l, put, &requests[put]);
    }
    ledger_send_delete(l, A);
    for (size_t i = 0; i < STATEMENTS_MAX; i++) {
        state(l, statements, reversed ? STATEMENTS_MAX - 1 - i : i);
    }
    struct ledger_totals totals = ledger_audit(l);
    ledger_free(l);
    return totals;
}

TEST(test_ledger_contradiction_is_named)
{
    static const struct {
        const char *text;
        struct statement statements[STATEMENTS_MAX];
    } cases[] = {
        {"put of key a", {ACKS(A, 5, A1), NO_EVENT(A, 1, 1000000000)}},
        {"delete of key a", {ACKS(A, 5, 0), NO_EVENT(A, 5, 5)}},
        {"put of key a", {ACKS(A, 5, A2), SHOWS(A, 5, A1, 2, 2, 1)}},
        {"not atomic", {SHOWS(A, 2, TXN_A, 2, 2, 1), NO_EVENT(B, 2, 2)}},
        {"put of key b", {SHOWS(A, 2, TXN_A, 2, 2, 1), NO_EVENT(B, 2, 2)}},
        {"have diverged", {ACKS(A, 2, A2), SHOWS(A, 2, A1, 2, 2, 1)}},
        {"applied twice", {ACKS(A, 3, A1), SHOWS(A, 2, A1, 2, 2, 1)}},
        {"nobody wrote", {SHOWS(B, 2, A1, 2, 2, 1)}},
        {"nobody wrote", {SHOWS(A, 2, UNSENT, 2, 2, 1)}},
        {"mod revision", {SHOWS(A, 2, A1, 3, 3, 1)}},
        {"refused write", {{REFUSE, .record.put = A1}, SHOWS(A, 2, A1, 2, 2, 1)}},
        {"shows the expected value", {{MISMATCH, .record.put = A_IF_ABSENT}}},
        {"comparison was false", {ACKS(A, 1, A1), NO_EVENT(A, 2, 3), ACKS(A, 4, A_IF_ABSENT)}},
        {"another version", {SHOWS(A, 2, A1, 2, 2, 1), SHOWS(A, 3, A1, 2, 2, 2)}},
        {"wrong version", {SHOWS(A, 4, A1, 2, 2, 1), SHOWS(A, 5, A2, 5, 2, 3)}},
        {"wrong create revision", {SAYS(DELETE, A, 3), SHOWS(A, 4, A2, 4, 1, 1)}},
        {"wrong lease", {SHOWS(LEASED_A, 1, ATTACH_A, 1, 1, 1)}},
        {"is gone", {ACKS(A, 2, A1), SAYS(ABSENT, A, 2)}},
        {"is gone", {ACKS(A, 2, A1), NO_EVENT(A, 3, 9), SAYS(ABSENT, A, 6)}},
        {"was absent", {SAYS(DELETE, A, 1)}},
        {"more often than requested", {ACKS(A, 3, 0), SAYS(DELETE, A, 6)}},
        {"of the same lease",
         {ACKS(LEASED_A, 1, ATTACH_A), ACKS(LEASED_B, 2, ATTACH_B), NO_EVENT(LEASED_A, 2, 3),
          SAYS(DELETE, LEASED_B, 3)}},
    };
    for (size_t i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
        char text[TEXT_SIZE] = "";
        (void) judge(cases[i / 2].statements, i % 2 == 1, text);
        if (strstr(text, cases[i / 2].text) == NULL) {
            fail_msg("case %zu gives \"%s\"", i / 2, text);
        }
    }
}

TEST(test_ledger_contradiction_names_its_two_witnesses_and_no_bystander)
{
    static const struct statement cases[][STATEMENTS_MAX] = {
        {NO_EVENT(A, 1, 3), NO_EVENT(A, 4, 6), NO_EVENT(A, 7, 9), ACKS(A, 5, A1)},
        {NO_EVENT(B, 1, 9), ACKS(A, 2, A2), ACKS(A, 5, 0), ACKS(A, 2, A1)},
        {NO_EVENT(B, 1, 9), ACKS(A, 2, A1), ACKS(A, 3, A2), ACKS(A, 4, A1)},
        {NO_EVENT(A, 3, 9), ACKS(A, 2, A1), SAYS(ABSENT, A, 7), SAYS(ABSENT, A, 6)},
        {ACKS(A, 2, A1), SHOWS(A, 2, A1, 2, 2, 1), NO_EVENT(A, 3, 9), SHOWS(A, 3, A1, 2, 2, 2)},
    };
    for (size_t i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
        char text[TEXT_SIZE] = "";
        (void) judge(cases[i / 2], i % 2 == 1, text);
        const char *first = strstr(text, "At 2.000000 s, node 2 ");
        if (first == NULL || strstr(first, "At 4.000000 s, node 4 ") == NULL) {
            fail_msg("case %zu gives \"%s\"", i / 2, text);
        }
    }
}

TEST(test_ledger_what_nobody_saw_stays_open_and_is_counted)
{
    static const struct {
        struct {
            uint64_t unconfirmed, leases;
        } totals;
        struct statement statements[STATEMENTS_MAX];
    } cases[] = {
        {{0, 0}, {ACKS(A, 1, A1), SHOWS(A, 4, A1, 1, 1, 1), SHOWS(A, 5, A2, 5, 1, 2)}},
        {{0, 0}, {SHOWS(A, 3, A1, 1, 1, 1), SHOWS(A, 5, A2, 5, 1, 3)}},
        {{1, 0}, {ACKS(A, 1, A1), NO_EVENT(A, 3, 9), SAYS(ABSENT, A, 6)}},
        {{2, 0}, {ACKS(A, 1, A1), ACKS(A, 2, 0)}},
        {{1, 0}, {ACKS(A, 1, TXN_A), SHOWS(A, 1, TXN_A, 1, 1, 1)}},
        {{0, 1},
         {ACKS(LEASED_A, 1, ATTACH_A), ACKS(LEASED_B, 2, ATTACH_B), NO_EVENT(LEASED_A, 2, 2),
          SAYS(DELETE, LEASED_A, 3), SAYS(DELETE, LEASED_B, 3)}},
    };
    for (size_t i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
        char text[TEXT_SIZE] = "";
        struct ledger_totals totals = judge(cases[i / 2].statements, i % 2 == 1, text);
        assert_string_equal(text, "");
        assert_int_equal(totals.unconfirmed, cases[i / 2].totals.unconfirmed);
        assert_int_equal(totals.leases, cases[i / 2].totals.leases);
    }
}

/*
 * test_violation.c - which two answers explain a history that is not linearizable.
 */
#include <string.h>

#include "base/mem.h"
#include "lab/check/lincheck.h"
#include "tests/support/test.h"

enum { OPS_MAX = 4, SECOND_NS = 1000000000 };

#define OP(name, text, ...) {.kind = HIST_##name, .value = {text, sizeof(text) - 1}, __VA_ARGS__}
#define DONE(name, text) OP(name, text, .ok = true)

/* Operation n runs at node n, from second 2n to second 2n + 1, unless it has a time of its call. */
static void explain(const struct history_op ops[OPS_MAX], struct buf *text)
{
    struct history *h = history_new();
    for (uint8_t n = 1; n <= OPS_MAX && (ops[n - 1].kind != HIST_PUT || ops[n - 1].ok); n++) {
        struct history_op op = ops[n - 1];
        op.key = history_key(h, "k");
        op.client = op.node = n;
        op.return_ns = (UINT64_C(2) * n + 1) * SECOND_NS;
        op.call_ns = op.call_ns != 0 ? op.call_ns : op.return_ns - SECOND_NS;
        (void) history_add(h, &op);
    }
    struct lincheck_report report;
    assert_int_equal(lincheck_run(h, NULL, &report), LINCHECK_WRONG);
    const struct violation v = lincheck_violation(h, &report);
    violation_text(&v, text);
    assert_int_equal(buf_append(text, "", 1), OK);
    history_free(h);
}

TEST(test_violation_of_linearizability_names_both_answers_in_order)
{
    static const struct {
        struct history_op ops[OPS_MAX];
        const char *parts[3];
    } cases[] = {
        {{DONE(PUT, "1"), DONE(PUT, "2"), DONE(GET, "2"), DONE(GET, "1")},
         {"was stale", "At 5.000000 s, node 2 answered a write: key k gets value 2",
          "At 9.000000 s, node 4 answered a read: key k has value 1 (the call began at 8.0"}},
        {{DONE(PUT, "1"), {.kind = HIST_GET}},
         {"write was lost", "node 1 answered a write", "node 2 answered a read: key k does not"}},
        {{DONE(PUT, "1"), {.kind = HIST_DEL}},
         {"a delete ignored", "gets value 1", "node 2 answered a delete: key k does not exist"}},
        {{DONE(PUT, "1"), {.kind = HIST_DEL, .ok = true}, DONE(GET, "1")},
         {"older state", "node 2 answered a delete: key k exists, and then is deleted", "node 3"}},
        {{OP(PUT, "1", .ok = true, .result = HIST_FAIL), DONE(GET, "1")},
         {"refused write", "node 1 answered a write: key k does not get value 1", "node 2"}},
        {{DONE(APPEND, "12"), DONE(APPEND, "2"), DONE(APPEND, "3"), DONE(GET, "12,3")},
         {"not linearizable", "node 2 answered a transaction: key k gets the element 2", "12,3"}},
        {{DONE(CAS, "1"), OP(CAS, "2", .ok = true, .call_ns = 1)},
         {"no order", "key k does not exist, and then gets value 1",
          "key k does not exist, and then gets value 2"}},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct buf text;
        buf_init(&text, 1024);
        explain(cases[i].ops, &text);
        const char *rest = (const char *) text.data;
        for (size_t k = 0; k < ARRAY_SIZE(cases[i].parts) && rest != NULL; k++) {
            rest = strstr(rest, cases[i].parts[k]);
        }
        if (rest == NULL) {
            fail_msg("case %zu gives \"%s\"", i, (const char *) text.data);
        }
        buf_release(&text);
    }
}

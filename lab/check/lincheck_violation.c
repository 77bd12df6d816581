/*
 * lincheck_violation.c - finds the answer that a history's first wrong answer contradicts.
 *
 * The search has given the verdict already. Its proof may need many operations, so this picks the
 * one that a person would look at first. It relies on each value being written only once.
 */
#include <string.h>

#include "base/mem.h"
#include "lab/check/lincheck.h"

#define WRONG "The history is not linearizable: "

enum { SHOWN_MAX = 24 };

/* What an operation says about a key. */
struct claim {
    enum { CLAIM_NONE, CLAIM_IS, CLAIM_IS_NOT, CLAIM_CONTAINS } kind;
    struct history_value value;
    bool written;
};

static struct claim claim_among(uint32_t key, const struct history_pair *pairs, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (pairs[i].key == key) {
            return (struct claim) {CLAIM_IS, .value = pairs[i].value};
        }
    }
    return (struct claim) {0};
}

static struct claim found_by(const struct history_op *op, uint32_t key)
{
    if (op->kind == HIST_TXN) {
        return claim_among(key, op->reads, op->reads_count);
    }
    if (op->key != key || op->kind == HIST_PUT || op->kind == HIST_APPEND) {
        return (struct claim) {0};
    }
    if (op->kind == HIST_DEL) {
        return (struct claim) {.kind = op->ok ? CLAIM_IS_NOT : CLAIM_IS};
    }
    return op->kind == HIST_GET
               ? (struct claim) {CLAIM_IS, .value = op->value}
               : (struct claim) {op->ok ? CLAIM_IS : CLAIM_IS_NOT, .value = op->expected};
}

static struct claim written_by(const struct history_op *op, uint32_t key)
{
    struct claim c = claim_among(key, op->writes, op->writes_count);
    if (op->kind != HIST_TXN && op->kind != HIST_GET && op->key == key) {
        c = (struct claim) {op->kind == HIST_APPEND ? CLAIM_CONTAINS : CLAIM_IS,
                            .value = op->value};
    }
    c.written = c.kind != CLAIM_NONE;
    return c;
}

static struct claim left_by(const struct history_op *op, uint32_t key)
{
    struct claim c = written_by(op, key);
    return c.written && op->ok ? c : found_by(op, key);
}

static bool contains(struct history_value list, struct history_value element)
{
    for (uint32_t at = 0, end = element.size; end <= list.size; at++, end++) {
        if ((at == 0 || list.data[at - 1] == ',') && (end == list.size || list.data[end] == ',') &&
            memcmp(list.data + at, element.data, element.size) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_definite(struct claim c)
{
    return c.kind == CLAIM_IS || c.kind == CLAIM_CONTAINS;
}

/* `left` must be definite. */
static bool fits(struct claim left, struct claim found)
{
    bool same = left.kind == CLAIM_CONTAINS
                    ? contains(found.value, left.value)
                    : bytes_equal(bytes_of(left.value.data, left.value.size),
                                  bytes_of(found.value.data, found.value.size));
    return found.kind == CLAIM_NONE || same == (found.kind == CLAIM_IS);
}

static struct observation in_words(struct claim c, bool refused)
{
    bool absent = c.value.data == NULL;
    uint32_t shown = (uint32_t) u64_min(c.value.size, SHOWN_MAX); /* Lists differ at their ends. */
    const char *verb = absent ? "does not exist" : "has value ";
    if (c.kind == CLAIM_NONE) {
        verb = "";
    } else if (c.kind == CLAIM_IS_NOT) {
        verb = absent ? "exists" : "does not have value ";
    } else if (c.written && refused) {
        verb = "does not get value ";
    } else if (c.written) {
        verb = absent ? "is deleted" : c.kind == CLAIM_IS ? "gets value " : "gets the element ";
    }
    return observed((struct witness) {0}, "%s%s%.*s", verb, shown < c.value.size ? "..." : "",
                    (int) shown, absent ? "" : c.value.data + c.value.size - shown);
}

static struct observation describe(const struct history *h, const struct history_op *op,
                                   uint32_t key)
{
    static const uint8_t kinds[] = {[HIST_PUT] = WITNESS_WRITE,  [HIST_GET] = WITNESS_READ,
                                    [HIST_CAS] = WITNESS_TXN,    [HIST_DEL] = WITNESS_DELETE,
                                    [HIST_APPEND] = WITNESS_TXN, [HIST_TXN] = WITNESS_TXN};
    static const struct claim none;
    const struct witness by = {op->return_ns / 1000,
                               op->serializable ? WITNESS_LOCAL_READ : kinds[op->kind],
                               .node = op->node};
    const struct bytes name = history_key_text(h, key);
    const struct claim found = op->result == HIST_OK ? found_by(op, key) : none;
    const struct claim written = op->kind != HIST_DEL || op->ok ? written_by(op, key) : none;
    return observed(by, "key %.*s %s%s%s (the call began at %.6f s)", (int) name.size,
                    (const char *) name.data, in_words(found, false).text,
                    found.kind != CLAIM_NONE && written.written ? ", and then " : "",
                    in_words(written, op->result == HIST_FAIL || !op->ok).text,
                    (double) op->call_ns / 1e9);
}

/* The operations that bear on what the wrong one has found in a key. Each may be NULL. */
struct suspects {
    const struct history_op *refused; /* It would have written that. */
    const struct history_op *source;  /* It is the last acknowledged write of that. */
    const struct history_op *before;  /* It left something else, before the wrong call began. */
    const struct history_op *during;  /* It did so while that call was open. */
};

static struct suspects suspects_of(const struct history *h, const struct history_op *wrong,
                                   uint32_t key)
{
    struct suspects s = {0};
    const struct claim found = found_by(wrong, key);
    for (uint32_t i = 0; i < history_count(h); i++) {
        const struct history_op *op = history_get(h, i);
        const struct claim written = written_by(op, key);
        const struct claim left = left_by(op, key);
        bool wrote_it = written.written && found.kind == CLAIM_IS && fits(written, found);
        if (op == wrong || op->result == HIST_UNKNOWN || op->call_ns > wrong->return_ns) {
            continue;
        }
        if (wrote_it && op->result == HIST_OK && op->ok) {
            s.source = op;
        } else if (wrote_it && op->kind != HIST_DEL) {
            s.refused = op;
        } else if (op->result == HIST_OK && is_definite(left) && !fits(left, found) &&
                   op->return_ns <= wrong->return_ns) {
            const struct history_op **kept = op->return_ns < wrong->call_ns ? &s.before : &s.during;
            /* A write says more than the reads that repeat its value. */
            bool repeats = *kept != NULL && !left.written && fits(left_by(*kept, key), left) &&
                           (s.source == NULL || s.source->return_ns < (*kept)->call_ns);
            *kept = repeats ? *kept : op;
        }
    }
    bool lacks_element =
        s.before != NULL && s.before->kind == HIST_APPEND && found.value.data != NULL;
    if (s.before != NULL && s.source != NULL && !lacks_element &&
        s.before->return_ns < s.source->call_ns) {
        s.before = NULL; /* That value was rightly overwritten. */
    }
    return s;
}

static const char *diagnosis(const struct history_op *wrong, const struct suspects *s)
{
    if (s->before != NULL && wrong->kind == HIST_DEL && !wrong->ok) {
        return WRONG "a delete ignored an existing key, or the key was lost";
    }
    if (s->before != NULL && (s->source != NULL ? s->source->return_ns < s->before->call_ns
                                                : wrong->kind == HIST_GET && !wrong->ok)) {
        return WRONG "an older state came back, so the answer was stale or a write was lost";
    }
    return LINCHECK_NO_ORDER;
}

struct violation lincheck_violation(const struct history *h, const struct lincheck_report *report)
{
    const struct history_op *wrong = history_get(h, report->op);
    uint32_t key = wrong->key;
    struct suspects s = suspects_of(h, wrong, key);
    for (uint32_t i = 0; i < wrong->reads_count && s.refused == NULL && s.before == NULL; i++) {
        key = wrong->reads[i].key;
        s = suspects_of(h, wrong, key);
    }
    const struct history_op *other = s.before != NULL ? s.before : s.during;
    struct violation v = {"K1",
                          report->exact ? diagnosis(wrong, &s)
                                        : WRONG "one of these answers or a later one is wrong",
                          {describe(h, wrong, key)}};
    if (s.refused != NULL) {
        v.what = WRONG "a refused write took effect";
        v.seen[1] = describe(h, s.refused, key);
    } else if (other != NULL) {
        v.seen[1] = describe(h, other, key);
    } else {
        v.seen[1] = observed((struct witness) {0}, "The checker says: %s", report->text);
    }
    return v;
}

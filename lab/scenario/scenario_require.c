/*
 * scenario_require.c - the lines that begin with `require`. See scenario_require.h.
 */
#include "lab/scenario/scenario_require.h"

#include <inttypes.h>
#include <stddef.h>

#include "base/mem.h"
#include "consensus/mark.h"

#define AT(member)                                                                                 \
    sizeof((struct scenario_requirement *) 0)->member, offsetof(struct scenario_requirement, member)

enum { FIELD_FROM, FIELD_TO, FIELD_TIMES, FIELD_AT, FIELD_LEADER, FIELD_LEAST };

static const struct field FIELDS[] = {
    [FIELD_FROM] = {"span", "from", UNIT_TIME, AT(from_us), 0, UINT64_MAX, true},
    [FIELD_TO] = {"span", "to", UNIT_TIME, AT(to_us), 1, UINT64_MAX, true},
    [FIELD_TIMES] = {"often", "times", UNIT_COUNT, AT(when.times), 1, UINT32_MAX, true},
    [FIELD_AT] = {"require", "at", UNIT_TIME, AT(from_us), 1, UINT64_MAX, false},
    [FIELD_LEADER] = {"require", "leader", UNIT_COUNT, AT(when.node), 1, SCENARIO_NODES_MAX, false},
    [FIELD_LEAST] = {"require", "count", UNIT_COUNT, AT(when.times), 1, UINT32_MAX, false},
    {.line = NULL},
};

static const char *const COUNT_WORDS[] = {
#define X(name, word, simulated) word,
    REQUIRED_COUNT_MAP(X)
#undef X
};

/* ---- Reading ---- */

static int read_count(struct reader *r, struct scenario_requirement *q)
{
    char list[SCENARIO_ERROR_MAX / 2] = "";
    struct bytes word;
    int err = reader_next(r, "the name of a count", &word);
    for (uint32_t i = 0; i < ARRAY_SIZE(COUNT_WORDS) && err == OK; i++) {
        if (word_is(word, COUNT_WORDS[i])) {
            q->what = i;
            return reader_field(r, &FIELDS[FIELD_LEAST], q);
        }
        list_add(list, sizeof list, bytes_str(COUNT_WORDS[i]));
    }
    return err != OK ? err : reader_bad(r, word, "unknown count; one of %s", list);
}

static int read_mark(struct reader *r, struct scenario_requirement *q)
{
    struct bytes word;
    int err = reader_next(r, "the name of a path", &word);
    for (uint32_t i = 0; i < MARKS && err == OK; i++) {
        if (word_is(word, mark_name(i))) {
            q->what = i;
            return OK;
        }
    }
    return err != OK ? err
                     : reader_bad(r, word,
                                  "unknown path; `run --counts` lists the paths that a run "
                                  "reaches");
}

static int read_leader_at(struct reader *r, struct scenario_requirement *q)
{
    int err = reader_field(r, &FIELDS[FIELD_LEADER], q);
    err = err == OK ? reader_keyword(r, "at") : err;
    return err == OK ? reader_field(r, &FIELDS[FIELD_AT], q) : err;
}

/* `times` may stand before or after the span. */
static int read_condition(struct reader *r, struct scenario_requirement *q)
{
    struct fields_seen seen = {0};
    uint32_t first = r->at;
    int err = scenario_read_condition(r, &q->when);
    if (err != OK && r->at == first && !q->never) {
        return scenario_error(r->error,
                              "; or faults, leader stays, leader N at, count, reached, never");
    }
    err = err == OK ? reader_fields(r, FIELDS, "often", q, &seen) : err;
    err = err == OK ? reader_fields(r, FIELDS, "span", q, &seen) : err;
    return err == OK && reader_peek(r, "times") ? reader_fields(r, FIELDS, "often", q, &seen) : err;
}

static int read_requirement(struct reader *r, struct scenario_requirement *q)
{
    uint32_t first = r->at;
    if (reader_skip(r, "faults")) {
        q->kind = REQUIRE_FAULTS;
        return OK;
    }
    if (reader_skip(r, "count")) {
        q->kind = REQUIRE_COUNT;
        return read_count(r, q);
    }
    if (reader_skip(r, "reached")) {
        q->kind = REQUIRE_MARK;
        return read_mark(r, q);
    }
    if (reader_skip(r, "leader") && reader_more(r)) {
        if (reader_skip(r, "stays")) {
            q->kind = REQUIRE_LEADER_STAYS;
            return reader_fields(r, FIELDS, "span", q, &(struct fields_seen) {0});
        }
        if (r->words[r->at].data[0] >= '0' && r->words[r->at].data[0] <= '9') {
            q->kind = REQUIRE_LEADER_AT;
            return read_leader_at(r, q);
        }
    }
    r->at = first;
    q->kind = REQUIRE_CONDITION;
    q->never = reader_skip(r, "never");
    return read_condition(r, q);
}

int scenario_read_requirement(struct reader *r, struct scenario *s)
{
    struct scenario_requirement q = {0};
    if (s->requirements_count == SCENARIO_REQUIREMENTS_MAX) {
        return scenario_error(r->error, "more than %d requirements", SCENARIO_REQUIREMENTS_MAX);
    }
    int err = read_requirement(r, &q);
    if (err == OK) {
        s->requirements[s->requirements_count++] = q;
    }
    return err;
}

/* ---- Printing ---- */

void scenario_put_requirement(struct printer *p, const struct scenario_requirement *q)
{
    char time[FIELD_TEXT_MAX];
    printer_put(p, "require");
    switch (q->kind) {
    case REQUIRE_FAULTS:
        printer_put(p, " faults");
        break;
    case REQUIRE_COUNT:
        printer_put(p, " count %s %" PRIu32, COUNT_WORDS[q->what], q->when.times);
        break;
    case REQUIRE_MARK:
        printer_put(p, " reached %s", mark_name(q->what));
        break;
    case REQUIRE_LEADER_AT:
        field_number_text(UNIT_TIME, q->from_us, time);
        printer_put(p, " leader %" PRIu32 " at %s", q->when.node, time);
        break;
    case REQUIRE_LEADER_STAYS:
        printer_put(p, " leader stays");
        printer_fields(p, FIELDS, "span", q);
        break;
    default:
        printer_put(p, "%s", q->never ? " never" : "");
        scenario_put_condition(p, &q->when);
        printer_fields(p, FIELDS, "span", q);
        printer_fields(p, FIELDS, "often", q);
        break;
    }
}

void scenario_list_requirement(const struct scenario_requirement *q,
                               char list[SCENARIO_UNCHECKED_MAX])
{
    struct buf line;
    buf_init(&line, SCENARIO_UNCHECKED_MAX);
    struct printer p = {.out = &line};
    printer_put(&p, "`");
    scenario_put_requirement(&p, q);
    printer_put(&p, "`");
    list_add(list, SCENARIO_UNCHECKED_MAX, buf_bytes(&line));
    buf_release(&line);
}

/* ---- Checking ---- */

static const char *why_impossible(const struct scenario *s, const struct scenario_requirement *q)
{
    if (q->never && q->when.times != 0) {
        return "`never` takes no `times`";
    }
    if (q->never && (q->from_us >= s->length_us || q->to_us > s->length_us)) {
        return "its span must lie within `length`";
    }
    return q->when.node > s->nodes                            ? "there is no such node"
           : q->from_us > s->length_us                        ? "its time is after `length`"
           : q->to_us != 0 && q->to_us <= q->from_us          ? "`to` must be later than `from`"
           : q->kind == REQUIRE_FAULTS && s->steps_count == 0 ? "the script has no faults"
                                                              : NULL;
}

int scenario_check_requirements(const struct scenario *s, struct buf *error)
{
    for (uint32_t i = 0; i < s->requirements_count; i++) {
        const char *why = why_impossible(s, &s->requirements[i]);
        if (why != NULL) {
            struct buf line;
            buf_init(&line, SCENARIO_ERROR_MAX / 2);
            scenario_put_requirement(&(struct printer) {.out = &line}, &s->requirements[i]);
            int err = scenario_error(error, "`%.*s`: %s", (int) line.size, (char *) line.data, why);
            buf_release(&line);
            return err;
        }
    }
    return OK;
}

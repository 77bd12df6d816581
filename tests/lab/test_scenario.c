/*
 * test_scenario.c - scenarios as text: exact both ways, errors that name line and word, nothing
 * impossible is let in. A red run is kept as such a text (S5), so it must say the same for ever.
 */
#include "lab/scenario/scenario.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/rng.h"
#include "kv/replica/replica.h"
#include "lab/scenario/scenario_field.h"
#include "tests/support/guard.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"

enum { TEXT_MAX = 1 << 20 };

static bool fields_equal(const struct field *table, const void *a, const void *b)
{
    for (const struct field *f = table; f->line != NULL; f++) {
        if (memcmp((const uint8_t *) a + f->offset, (const uint8_t *) b + f->offset, f->size) !=
            0) {
            return false;
        }
    }
    return true;
}

static bool scenarios_equal(const struct scenario *a, const struct scenario *b)
{
    bool equal = fields_equal(scenario_fields, a, b) && a->engine == b->engine &&
                 a->version == b->version && a->mode == b->mode &&
                 strcmp(a->about, b->about) == 0 &&
                 a->expect_red == b->expect_red &&
                 strcmp(a->expect_property, b->expect_property) == 0 &&
                 memcmp(a->core, b->core, sizeof a->core) == 0 && a->steps_count == b->steps_count;
    for (uint32_t i = 0; equal && i < a->steps_count; i++) {
        const struct scenario_step *x = &a->steps[i];
        const struct scenario_step *y = &b->steps[i];
        equal = fields_equal(step_fields, x, y) && x->when.kind == y->when.kind &&
                x->kind == y->kind && x->both == y->both && x->a == y->a && x->b == y->b &&
                x->omitted == y->omitted &&
                memcmp(x->group, y->group, sizeof x->group) == 0;
    }
    return equal;
}

/* A number of any magnitude, often a round one. */
static uint64_t any_number(struct rng *rng, uint64_t min, uint64_t max)
{
    uint64_t number = rng_u64(rng) >> rng_below(rng, 64);
    uint64_t unit = 1;
    for (uint64_t i = rng_below(rng, 7); i > 0; i--) {
        unit *= 10;
    }
    number = rng_chance(rng, 1, 2) ? number : number / unit * unit;
    return number >= min && number <= max ? number : rng_between(rng, min, max);
}

/* Sets a field to any value that it may have. */
static void any_value(struct rng *rng, const struct field *f, void *base)
{
    uint8_t *at = (uint8_t *) base + f->offset;
    uint64_t number = any_number(rng, f->min, f->max);
    struct scenario_span span = {number, any_number(rng, number, f->max)};
    if (f->optional && rng_chance(rng, 1, 2)) {
        span = (struct scenario_span){0, 0};
    }
    if (f->size == sizeof span) {
        memcpy(at, &span, sizeof span);
    } else {
        bool minus = f->unit == UNIT_PPM && rng_chance(rng, 1, 2);
        field_set_number(at, f->size, minus ? -span.min : span.min);
    }
}

/* The operands of a form in a script, with any values. */
static void put_operands(struct rng *rng, const char *form, struct buf *text)
{
    struct scenario_step step = {0};
    uint32_t node = (uint32_t) rng_between(rng, 1, SCENARIO_NODES_MAX);
    while (*form != '\0') {
        size_t size = strcspn(form, " ");
        char word[FIELD_TEXT_MAX];
        char operand[FIELD_TEXT_MAX];
        (void) snprintf(word, sizeof word, "%.*s", (int) size, form);
        (void) snprintf(operand, sizeof operand, "%s", word);
        if (strcmp(word, "NODE") == 0) {
            (void) snprintf(operand, sizeof operand,
                            node > 5   ? "leader"
                            : node > 4 ? "all"
                                       : "%u",
                            node);
        } else if (strcmp(word, "LINK") == 0) {
            (void) snprintf(operand, sizeof operand, node > 3 ? "%u->%u" : "%u<->%u", node,
                            8 - node);
        } else if (strcmp(word, "GROUPS") == 0) {
            (void) snprintf(operand, sizeof operand, node > 3 ? "1 %u | 2" : "4 | 5 %u | 6", node);
        } else if (strcmp(word, "HOW") == 0) {
            (void) snprintf(operand, sizeof operand, node > 3 ? "via %u" : "rules etcd via %u",
                            node);
        } else if (strcmp(word, "QUALITY") == 0) {
            (void) snprintf(operand, sizeof operand, "rate %u", node);
        }
        for (const struct field *f = step_fields; f->line != NULL; f++) {
            if (f->line[0] == '\0' && strcmp(f->word, word) == 0) {
                any_value(rng, f, &step);
                field_text(f, &step, operand);
            }
        }
        assert_int_equal(buf_printf(text, " %s", operand), OK);
        form += size + (form[size] == ' ' ? 1 : 0);
    }
}

static void any_step(struct rng *rng, struct buf *text)
{
    static const char *const steps[] = {
#define X(name, form, ...) form,
        SCENARIO_STEP_MAP(X)
#undef X
    };
    static const char *const conditions[] = {
#define X(name, form) form,
        SCENARIO_WHEN_MAP(X)
#undef X
    };
    uint64_t when = rng_below(rng, WHEN_KINDS);
    ERR_IGNORE(buf_printf(text, when == WHEN_TIME ? "at %us" : "when", (unsigned) when));
    if (when != WHEN_TIME) {
        put_operands(rng, conditions[when], text);
        ERR_IGNORE(buf_printf(text, when % 2 == 0 ? " times 3 from 2s" : " after 1ms"));
    }
    put_operands(rng, steps[rng_below(rng, STEP_KINDS)], text);
    ERR_IGNORE(buf_printf(text, "\n"));
}

/* Words of printable characters with one blank between them. */
static void any_about(struct rng *rng, char about[SCENARIO_ABOUT_MAX])
{
    size_t size = (size_t) rng_below(rng, SCENARIO_ABOUT_MAX);
    for (size_t i = 0; i < size; i++) {
        bool blank = i > 0 && i + 1 < size && about[i - 1] != ' ' && rng_chance(rng, 1, 7);
        about[i] = blank ? ' ' : (char) rng_between(rng, '!', '~');
    }
    about[size] = '\0';
}

/* Every field has any value that it may have; together they need not make sense. */
static void any_scenario(struct rng *rng, struct scenario *s)
{
    scenario_init(s, engine_at((uint32_t) rng_below(rng, 4)), 1);
    for (const struct field *f = scenario_fields; f->line != NULL; f++) {
        any_value(rng, f, s);
    }
    s->version = (uint32_t) rng_between(rng, 2, 3);
    s->mode = rng_chance(rng, 1, 2) ? SCENARIO_SAFETY : SCENARIO_LIVENESS;
    for (uint32_t i = 1; s->mode == SCENARIO_LIVENESS && i <= SCENARIO_NODES_MAX; i++) {
        s->core[i] = i == 3 || rng_chance(rng, 1, 2);
    }
    s->hub = s->mode == SCENARIO_LIVENESS ? s->hub : 0;
    any_about(rng, s->about);
    s->expect_red = rng_chance(rng, 1, 8);
    for (const struct field *f = scenario_fields; s->expect_red && f->line != NULL; f++) {
        if (strcmp(f->line, "expect") == 0) { /* a red run has no other expectation */
            field_set_number((uint8_t *) s + f->offset, f->size, 0);
        }
    }
    if (s->gap_elections != 0) { /* `expect available` has one limit, in either unit. */
        s->available_us = 0;
    }
    if (s->expect_red && rng_chance(rng, 1, 2)) {
        (void) snprintf(s->expect_property, sizeof s->expect_property, "%c%u",
                        (char) rng_between(rng, 'A', 'Z'), (unsigned) rng_below(rng, 1000000));
    }
}

static void assert_parses(struct bytes text, struct scenario *ret)
{
    struct buf error;
    buf_init(&error, 1024);
    if (scenario_parse(text, ret, &error) != OK) {
        fail_msg("%.*s, of:\n%.*s", (int) error.size, (char *) error.data, (int) text.size,
                 (const char *) text.data);
    }
    buf_release(&error);
}

/* S5: print -> parse -> print is the identity, whatever is in the fields and steps. */
TEST(test_scenario_text_gives_back_every_field)
{
    struct rng rng;
    rng_init(&rng, 11);
    for (uint32_t round = 0; round < 1000; round++) {
        struct scenario before;
        struct scenario after;
        struct scenario again;
        struct buf text;
        buf_init(&text, TEXT_MAX);
        any_scenario(&rng, &before);
        assert_int_equal(scenario_print(&before, &text), OK);
        assert_parses(buf_bytes(&text), &after);
        assert_true(scenarios_equal(&before, &after));
        scenario_release(&after);
        for (uint64_t i = rng_below(&rng, 40); i > 0; i--) {
            any_step(&rng, &text);
        }
        assert_parses(buf_bytes(&text), &after);
        buf_clear(&text);
        assert_int_equal(scenario_print(&after, &text), OK);
        assert_parses(buf_bytes(&text), &again);
        assert_true(scenarios_equal(&after, &again));
        scenario_release(&before);
        scenario_release(&after);
        scenario_release(&again);
        buf_release(&text);
    }
}

TEST(test_scenario_durations_are_short_and_exact)
{
    static const struct {
        uint64_t us;
        const char *text;
    } cases[] = {
        {0, "0"},
        {1, "1us"},
        {250, "250us"},
        {1000, "1ms"},
        {1500, "1.5ms"},
        {12345, "12345us"},
        {50000, "50ms"},
        {500000, "500ms"},
        {1000000, "1s"},
        {1500000, "1.5s"},
        {1234567, "1.234567s"},
        {20000000, "20s"},
        {20001000, "20.001s"},
        {3600000000, "3600s"},
        {UINT64_MAX, "18446744073709.551615s"},
    };
    for (uint32_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char text[FIELD_TEXT_MAX];
        field_number_text(UNIT_TIME, cases[i].us, text);
        assert_string_equal(text, cases[i].text);
    }
}

TEST(test_scenario_defaults_are_those_of_production)
{
    struct replica_options r;
    struct scenario s;
    struct buf text;
    buf_init(&text, TEXT_MAX);
    replica_options_init(&r);
    scenario_init(&s, engine_by_name("raft"), 7);
    assert_int_equal(scenario_check(&s, NULL), OK);
    assert_int_equal(s.options[OPTION_ELECTION], r.consensus.election_us);
    assert_int_equal(s.options[OPTION_BATCH_COMMANDS], r.batch_commands_max);
    assert_int_equal(s.options[OPTION_PRE_VOTE], 1);
    assert_int_equal(s.nodes, 3);
    /* What is as always is not said. */
    assert_int_equal(scenario_print(&s, &text), OK);
    assert_int_equal(buf_append(&text, "", 1), OK);
    assert_null(strstr((char *) text.data, "option"));
    s.options[OPTION_ELECTION] = 1000000;
    s.options[OPTION_LOG_MEMORY] = 65536;
    s.options[OPTION_WIRE] = 1;
    buf_clear(&text);
    assert_int_equal(scenario_print(&s, &text), OK);
    assert_int_equal(buf_append(&text, "", 1), OK);
    assert_non_null(strstr((char *) text.data,
                           "option election 1s\noption log-memory 64KiB\noption wire on\nclients"));
    buf_release(&text);
    scenario_release(&s);
}

static const char *const EXAMPLE = "# all there is\n"
                                   "\n"
                                   "scenario 2\n"
                                   "  engine multipaxos   # a comment\r\n"
                                   "nodes 5\n"
                                   "seed 42\n"
                                   "length 20s\n"
                                   "mode liveness core 1 3 5 hub 3\n"
                                   "option election 1s\n"
                                   "option cache-bytes 0\n"
                                   "option pre-vote off\n"
                                   "clients 8 keys 3 think 0..200ms timeout 5s retry 25%\n"
                                   "mix put 3 local 1\n"
                                   "network delay 100us..3ms loss 0.5% duplicate 0.05%\n"
                                   "disk log 2ms\n"
                                   "at 6s heal\n"
                                   "at 1.5s power-loss leader\n"
                                   "at 1.5s restart all\n"
                                   "at 2s partition 1 2 | 3 4\n"
                                   "at 2s clog 1<->3 for 3s\n"
                                   "at 3s link 2->1 delay 20ms..40ms loss 5%\n"
                                   "at 3s slow 2 turn 5ms for 1s\n"
                                   "at 4s disk leader eio sync\n"
                                   "at 4s disk 2 slow 100\n"
                                   "at 4s clock 2 drift -200ppm\n"
                                   "at 5s clock all jump 5s\n"
                                   "at 5s power-loss 4\n"
                                   "at 5s disk 4 flip state\n"
                                   "at 7s pause 1 1.5 election-timeouts\n"
                                   "at 7s link 1->2 rate 1MiB for 2 elections\n"
                                   "when no leader from 2s times 3 crash 2 3 for 1s\n"
                                   "when leader changes after 50ms disk leader slow 200ms\n"
                                   "expect safe\n"
                                   "expect gap 4";

TEST(test_scenario_example_is_read_as_written)
{
    static const char *const printed =
        "# all there is\n"
        "scenario 2\n"
        "engine multipaxos\n"
        "mode liveness core 1 3 5 hub 3\n"
        "nodes 5\n"
        "seed 42\n"
        "length 20s\n"
        "option election 1s\n"
        "option cache-bytes 0\n"
        "option pre-vote off\n"
        "clients 8 keys 3 think 0..200ms timeout 5s retry 25%\n"
        "mix put 3 local 1\n"
        "network delay 100us..3ms loss 0.5% duplicate 0.05%\n"
        "disk log 2ms state 500us..5ms read 50us..2ms\n"
        "when leader changes after 50ms disk leader delay 200ms\n"
        "at 1.5s power-loss leader\n"
        "at 1.5s restart all\n"
        "at 2s partition 1 2 | 3 4\n"
        "at 2s clog 1<->3 for 3s\n"
        "when no leader from 2s times 3 crash 2 for 1s\n"
        "when no leader from 2s times 3 crash 3 for 1s\n"
        "at 3s link 2->1 delay 20ms..40ms loss 5% duplicate 0.05%\n"
        "at 3s slow 2 turn 5ms for 1s\n"
        "at 4s disk leader eio sync\n"
        "at 4s disk 2 slow 100\n"
        "at 4s clock 2 drift -200ppm\n"
        "at 5s clock all jump 5s\n"
        "at 5s power-loss 4\n"
        "at 5s disk 4 flip state\n"
        "at 6s heal\n"
        "at 7s pause 1 for 1.5s\n"
        "at 7s link 1->2 delay 100us..3ms loss 0.5% duplicate 0.05% rate 1MiB for 2s\n"
        "expect available within 4 election-timeouts\n";
    struct scenario s;
    struct buf text;
    buf_init(&text, TEXT_MAX);
    assert_parses(bytes_str(EXAMPLE), &s);
    assert_int_equal(scenario_check(&s, NULL), OK);
    assert_int_equal(scenario_print(&s, &text), OK);
    assert_int_equal(buf_append(&text, "", 1), OK);
    assert_string_equal((char *) text.data, printed);
    /* What the text says, in the units of the fields. */
    assert_int_equal(s.options[OPTION_ELECTION], 1000000);
    assert_int_equal(s.retry_percent, 25);
    assert_int_equal(s.loss_permyriad, 50);
    assert_int_equal(s.steps[3].group[4], 2);
    assert_int_equal(s.steps[3].group[5], 0);
    assert_int_equal(s.steps[11].amount, -200);
    buf_release(&text);
    scenario_release(&s);
}

TEST(test_scenario_damage_of_a_node_that_is_down_is_possible)
{
    struct scenario s;
    assert_parses(bytes_str("scenario 2\n"
                            "mode liveness core 1 3\n"
                            "at 1s disk 2 save\n"
                            "at 2s power-loss all\n"
                            "at 2s disk 2 restore\n"
                            "at 2s restart all\n"
                            "at 10s crash 2 for 1s\n"
                            "at 10500ms disk 2 flip log\n"
                            "when stops 2 from 12s disk 2 flip state\n"
                            "at 20s crash 2\n"
                            "at 20s disk 2 wipe\n"),
                  &s);
    assert_int_equal(scenario_check(&s, NULL), OK);
    scenario_release(&s);
}

TEST(test_scenario_error_is_cut_to_the_room_there_is)
{
    struct scenario s;
    struct buf error;
    struct buf out;
    buf_init(&error, 10);
    buf_init(&out, 30);
    assert_int_equal(scenario_parse(bytes_str("scenario 2\nnodes x"), &s, &error), ERR_INVALID);
    assert_true(bytes_equal(buf_bytes(&error), bytes_str("line 2: `x")));
    scenario_release(&s);
    assert_int_equal(scenario_parse(bytes_str("nodes x"), &s, NULL), ERR_INVALID);
    scenario_release(&s);
    scenario_init(&s, NULL, 1);
    assert_int_equal(scenario_print(&s, &out), ERR_LIMIT);
    scenario_release(&s);
    buf_release(&error);
    buf_release(&out);
}

TEST(test_scenario_too_many_steps_are_refused)
{
    struct buf text;
    struct buf error;
    struct scenario s;
    buf_init(&text, TEXT_MAX);
    buf_init(&error, 256);
    assert_int_equal(buf_printf(&text, "scenario 2\n"), OK);
    for (uint32_t i = 0; i <= SCENARIO_STEPS_MAX; i++) {
        assert_int_equal(buf_printf(&text, "at 1s heal\n"), OK);
    }
    assert_int_equal(scenario_parse(buf_bytes(&text), &s, &error), ERR_INVALID);
    assert_true(bytes_equal(buf_bytes(&error), bytes_str("line 4098: more than 4096 steps")));
    scenario_release(&s);
    buf_release(&text);
    buf_release(&error);
}

/* Bytes changed, dropped, doubled: never a crash, and what is taken is printed and taken again. */
TEST(test_scenario_parse_survives_any_bytes)
{
    static const char alphabet[] = "0123456789.%|<->\n # usmKiB\r\t";
    struct guard guard;
    struct rng rng;
    uint8_t text[4096];
    rng_init(&rng, 5);
    guard_init(&guard, sizeof text);
    uint32_t taken = 0;
    for (uint32_t round = 0; round < 5000; round++) {
        size_t size = strlen(EXAMPLE);
        memcpy(text, EXAMPLE, size);
        for (uint64_t i = rng_between(&rng, 1, 4); i > 0; i--) {
            size_t at = (size_t) rng_below(&rng, size);
            switch (rng_below(&rng, 4)) {
            case 0:
                text[at] = (uint8_t) rng_below(&rng, 256);
                break;
            case 1:
                text[at] = (uint8_t) alphabet[rng_below(&rng, sizeof alphabet - 1)];
                break;
            case 2:
                memmove(text + at, text + at + 1, size - at - 1);
                size--;
                break;
            default:
                memmove(text + at + 1, text + at, size - at);
                size++;
                break;
            }
        }
        if (rng_chance(&rng, 1, 4)) {
            size = (size_t) rng_below(&rng, size) + 1;
        }
        struct scenario s;
        struct scenario again;
        struct buf error;
        struct buf out;
        buf_init(&error, 1024);
        buf_init(&out, TEXT_MAX);
        int err = scenario_parse(guard_place(&guard, bytes_of(text, size)), &s, &error);
        if (err == OK) {
            taken++;
            ERR_IGNORE(scenario_check(&s, &error)); /* it need only survive */
            assert_int_equal(scenario_print(&s, &out), OK);
            assert_parses(buf_bytes(&out), &again);
            assert_true(scenarios_equal(&s, &again));
            scenario_release(&again);
        } else {
            assert_int_equal(err, ERR_INVALID);
            assert_true(error.size > 0);
            assert_null(memchr(error.data, '\n', error.size));
        }
        scenario_release(&s);
        buf_release(&error);
        buf_release(&out);
    }
    assert_true(taken > 250);
    guard_release(&guard);
}

TEST(test_scenario_add_keeps_the_order_of_time)
{
    struct scenario s;
    struct scenario copy;
    scenario_init(&s, NULL, 1);
    for (uint32_t i = 0; i < 300; i++) {
        const struct scenario_step step = {.at_us = i * 7919 % 10, .kind = STEP_POWER_LOSS, .a = i};
        scenario_add(&s, &step);
    }
    for (uint32_t i = 1; i < s.steps_count; i++) {
        assert_true(s.steps[i - 1].at_us <= s.steps[i].at_us);
        assert_true(s.steps[i - 1].at_us < s.steps[i].at_us || s.steps[i - 1].a < s.steps[i].a);
    }
    scenario_copy(&copy, &s);
    assert_true(scenarios_equal(&copy, &s));
    const struct scenario_step step = {.kind = STEP_HEAL};
    scenario_add(&copy, &step);
    assert_int_equal(s.steps_count, 300);
    scenario_release(&copy);
    scenario_release(&s);
}

TEST(test_scenario_load_names_the_file)
{
    char dir[TEMPDIR_PATH_MAX];
    char path[TEMPDIR_PATH_MAX + 16];
    char expected[2 * TEMPDIR_PATH_MAX];
    struct scenario s;
    struct buf error;
    buf_init(&error, 2048);
    tempdir_make(dir);
    (void) snprintf(path, sizeof path, "%s/a.scenario", dir);
    assert_int_equal(scenario_load(path, &s, &error), ERR_NOT_FOUND);
    scenario_release(&s);
    file_write(path, EXAMPLE);
    assert_int_equal(scenario_load(path, &s, NULL), OK);
    assert_int_equal(s.nodes, 5);
    scenario_release(&s);
    file_write(path, "scenario 2\nat 1s power-loss 5\n");
    buf_clear(&error);
    assert_int_equal(scenario_load(path, &s, &error), ERR_INVALID);
    (void) snprintf(expected, sizeof expected,
                    "%s: `at 1s power-loss 5`: node 5 does not exist; the nodes are 1 to 3", path);
    assert_true(bytes_equal(buf_bytes(&error), bytes_str(expected)));
    scenario_release(&s);
    tempdir_remove(dir);
    buf_release(&error);
}

/* A script with steps must require that they happen. One without must require something else. */
static bool says_when_it_counts(const struct scenario *s)
{
    for (uint32_t i = 0; i < s->requirements_count; i++) {
        if (s->steps_count == 0 || s->requirements[i].kind == REQUIRE_FAULTS) {
            return true;
        }
    }
    return false;
}

/* What is kept can be run, and says by itself what it is about and when a run of it counts. */
TEST(test_scenario_kept_files_are_possible)
{
    uint32_t count = 0;
    DIR *dir = opendir("lab/faults");
    assert_non_null(dir);
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        char path[TEMPDIR_PATH_MAX];
        struct scenario s;
        struct buf error;
        if (strstr(entry->d_name, ".fault") == NULL) {
            continue;
        }
        buf_init(&error, 2048);
        (void) snprintf(path, sizeof path, "lab/faults/%s", entry->d_name);
        if (scenario_load(path, &s, &error) != OK) {
            fail_msg("%.*s", (int) error.size, (char *) error.data);
        }
        assert_null(s.engine);
        assert_true(strlen(s.about) > 20);
        if (!says_when_it_counts(&s)) {
            fail_msg("%s lacks `require faults`, or without steps any `require` line", path);
        }
        count++;
        scenario_release(&s);
        buf_release(&error);
    }
    (void) closedir(dir); /* it was read only */
    assert_true(count >= 34);
}

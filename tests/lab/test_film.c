/*
 * test_film.c - a film holds the simulator's own state at any time, and a reel keeps to its limit.
 */
#include "lab/film/film.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lab/play/play_words.h"
#include "lab/sim/sim_internal.h"
#include "tests/support/test.h"

enum { TAPE_MAX = 40 << 20 };

/* ---- Reading a tape, as film.js does ---- */

/* Not strchr and strtoull: under ASan each call of them would measure all the rest of the tape. */
static const char *next_line(const char *line)
{
    return (const char *) memchr(line, '\n', TAPE_MAX) + 1;
}

static uint64_t time_of(const char *line)
{
    uint64_t time_us = 0;
    while (*++line != ',') {
        time_us = 10 * time_us + (uint64_t) (*line - '0');
    }
    return time_us;
}

static void name_row(char name[32], const char *table, const json_t *key)
{
    if (json_is_string(key)) {
        (void) snprintf(name, 32, "%s%s", table, json_string_value(key));
    } else {
        (void) snprintf(name, 32, "%s%lld", table, json_integer_value(key));
    }
}

/* The rows at that time, by names like "n3", from the last key frame on. */
static json_t *rows_at(const struct tape *tape, uint64_t time_us)
{
    const char *begin = tape->text;
    const char *end = begin;
    for (; end < tape->text + tape->size && time_of(end) <= time_us; end = next_line(end)) {
        begin = ((const char *) memchr(end, ',', TAPE_MAX))[3] == '1' ? end : begin;
    }
    json_t *rows = json_object();
    for (const char *at = begin; at < end; at = next_line(at)) {
        json_t *line = json_loadb(at, (size_t) (next_line(at) - at), 0, NULL);
        assert_non_null(line);
        for (size_t i = 3; i < json_array_size(line); i++) {
            json_t *row = json_array_get(line, i);
            char name[32];
            name_row(name, json_string_value(json_array_get(row, 0)), json_array_get(row, 1));
            assert_int_equal(json_array_size(row) == 2 ? json_object_del(rows, name)
                                                       : json_object_set(rows, name, row),
                             0);
        }
        json_decref(line);
    }
    return rows;
}

struct row {
    const json_t *names;
    const json_t *values; /* NULL: there is no such row */
};

static struct row row_of(const json_t *rows, char table, uint64_t key)
{
    char name[32];
    (void) snprintf(name, sizeof name, "%c%llu", table, (unsigned long long) key);
    return (struct row){json_object_get(rows, (char[]){'#', table, '\0'}),
                        json_object_get(rows, name)};
}

static const json_t *value_of(struct row row, const char *name)
{
    size_t i = 2;
    assert_non_null(row.values);
    while (strcmp(json_string_value(json_array_get(row.names, i)), name) != 0) {
        i++;
    }
    return json_array_get(row.values, i);
}

#define NUMBER(row, name) ((uint64_t) json_integer_value(value_of(row, name)))
#define TEXT(row, name) json_string_value(value_of(row, name))
#define IS(row, name) json_is_true(value_of(row, name))

/* ---- The film against a second run that stands at the same time ---- */

/* What the comparisons have met, so that none is empty. */
static struct {
    uint32_t down, cut, held, lacking, unchosen, trimmed, renamed, configured, messages;
} met;

/* The film takes what is durable from the observer; the node's log knows it, too. */
static void compare_slots(const json_t *rows, const struct node *n, uint8_t engine)
{
    static const char *const states[] = {"empty", "accepted", "chosen"};
    const struct log *log = replica_log(n->replica);
    uint64_t shown = NUMBER(row_of(rows, 'f', 1), "shown");
    assert_true(shown >= log_commit(log));
    for (uint64_t index = shown; index > 0 && index + FILM_SLOTS > shown; index--) {
        const struct row row = row_of(rows, 's', film_slot_key(n->number, index));
        const struct slot *s = log_slot(log, index);
        char epoch[PLAY_EPOCH_SIZE];
        assert_int_equal(NUMBER(row, "index"), index);
        assert_string_equal(TEXT(row, "state"), index <= log_applied(log) ? "applied"
                                                : index <= log_commit(log)
                                                    ? "chosen"
                                                    : states[s ? s->state : 0]);
        assert_int_equal(strcmp(TEXT(row, "kind"), "trimmed") == 0, index < log_first(log));
        met.trimmed += index < log_first(log);
        if (s != NULL && s->value != NULL && index > log_commit(log)) {
            play_epoch_text(engine, s->epoch, epoch);
            assert_string_equal(TEXT(row, "epoch"), epoch);
            assert_true(TEXT(row, "value")[0] != '\0');
            met.unchosen++;
        }
        if (s != NULL && s->value != NULL && engine != ENGINE_PAXOS) { /* promises count there */
            assert_int_equal(IS(row, "durable"), s->stable);
            met.lacking += !s->stable;
        }
    }
}

static void compare_node(const json_t *rows, const struct sim *sim, const struct node *n)
{
    const struct row row = row_of(rows, 'n', n->number);
    struct replica_status status;
    char epoch[PLAY_EPOCH_SIZE];
    assert_int_equal(IS(row, "up"), n->replica != NULL || n->applies);
    assert_int_equal(IS(row, "held"), n->hung_until_us > sim->now_us);
    met.held += IS(row, "held");
    met.down += strcmp(TEXT(row, "role"), "down") == 0;
    if (n->replica == NULL || !n->table.begun) {
        return;
    }
    replica_status(n->replica, &status);
    const struct consensus_status *s = &status.consensus;
    assert_non_null(strstr(TEXT(row, "role"), consensus_role_name(s->role)));
    assert_string_equal(TEXT(row, "engine"), engine_name(engine_by_id(s->engine)));
    play_epoch_text(s->engine, s->epoch, epoch);
    assert_string_equal(TEXT(row, "epoch"), epoch);
    assert_int_equal(NUMBER(row, "configuration"), s->configuration);
    assert_int_equal(NUMBER(row, "leader"), sim->homes[s->leader]);
    assert_int_equal(NUMBER(row, "commit"), s->commit);
    assert_int_equal(NUMBER(row, "applied"), s->applied);
    assert_int_equal(NUMBER(row, "last"), s->last);
    assert_int_equal(strstr(TEXT(row, "notes"), "member") != NULL, n->id != n->number);
    met.renamed += n->id != n->number;
    met.configured += s->engine != engine_number(sim->scenario->engine);
    compare_slots(rows, n, s->engine);
}

static void compare_network(json_t *rows, const struct sim *sim)
{
    const char *name;
    json_t *values;
    uint32_t flying = 0;
    for (uint32_t from = 1; from <= sim->scenario->nodes; from++) {
        for (uint32_t to = 1; to <= sim->scenario->nodes; to++) {
            assert_int_equal(row_of(rows, 'l', 8 * from + to).values != NULL,
                             sim->links[from][to].state.cut);
            met.cut += sim->links[from][to].state.cut;
        }
    }
    for (const struct event *e = sim->heap; e < sim->heap + sim->heap_count; e++) {
        if (e->kind == EVENT_MESSAGE) {
            const struct row row = row_of(rows, 'm', ((const struct flight *) e->object)->number);
            assert_int_equal(NUMBER(row, "to"), e->node);
            assert_in_range(NUMBER(row, "due"), sim->now_us + 1, e->time_us);
            flying++;
        }
    }
    met.messages += flying;
    json_object_foreach(rows, name, values)
    {
        if (name[0] == 'm' && !IS(((struct row){json_object_get(rows, "#m"), values}), "doomed")) {
            assert_true(flying-- > 0);
        }
    }
}

static const char eventful[] = "scenario 2\nnodes 3\nlength 2s\n"
                               "option election 100ms\noption heartbeat 20ms\noption gossip 50ms\n"
                               "option flush 10ms\noption trim-keep 4\n"
                               "clients 4 keys 2 rate 100 timeout 300ms\n"
                               "network delay 1ms..4ms loss 1% duplicate 1%\ndisk log 1ms..6ms\n"
                               "at 300ms power-loss leader for 300ms\n"
                               "at 700ms cut 1->2 for 100ms\nat 850ms disk 2 hang for 50ms\n"
                               "at 950ms pause 1 for 40ms\nat 1s change 1 to next\n"
                               "at 1.3s crash 3\nat 1.5s replace 3 via 1\n";

TEST(test_film_holds_the_state_of_the_simulator_at_any_time)
{
    for (uint8_t engine = ENGINE_PAXOS; engine <= ENGINE_RAFT; engine++) {
        struct scenario s;
        struct run_result filmed, plain;
        struct tape *tape = tape_new(TAPE_MAX, false);
        assert_int_equal(scenario_parse(bytes_str(eventful), &s, NULL), OK);
        s.engine = engine_by_id(engine);
        film_record(&s, (struct film_window){0, UINT64_MAX}, tape, &filmed);
        struct sim *sim = sim_new(&s, NULL, &plain);
        for (uint64_t us = 1000; !run_over(sim->run); us += 19997) {
            sim_run_until(sim, us);
            json_t *rows = rows_at(tape, us);
            for (uint32_t i = 1; i <= s.nodes; i++) {
                compare_node(rows, sim, &sim->nodes[i]);
            }
            compare_network(rows, sim);
            json_decref(rows);
        }
        sim_free(sim);
        assert_false(plain.red);
        assert_int_equal(filmed.trace_hash, plain.trace_hash); /* to look changes nothing */
        assert_int_equal(tape->to_us, plain.virtual_us);
        tape_free(tape);
        scenario_release(&s);
    }
    assert_true(met.down > 0 && met.cut > 0 && met.held > 0 && met.messages > 0);
    assert_true(met.lacking > 0 && met.unchosen > 0 && met.trimmed > 0);
    assert_true(met.renamed > 0 && met.configured > 0);
}

TEST(test_film_of_a_window_shows_the_same_as_the_whole)
{
    const struct film_window window = {450001, 720001};
    struct tape *tapes[] = {tape_new(TAPE_MAX, false), tape_new(TAPE_MAX, false)};
    struct scenario s;
    struct run_result result;
    assert_int_equal(scenario_parse(bytes_str(eventful), &s, NULL), OK);
    s.engine = engine_by_id(ENGINE_RAFT);
    film_record(&s, (struct film_window){0, window.to_us}, tapes[0], &result);
    film_record(&s, window, tapes[1], &result);
    assert_int_equal(tapes[1]->from_us, window.from_us);
    assert_int_equal(tapes[1]->to_us, window.to_us);
    json_t *rows[] = {rows_at(tapes[0], window.to_us), rows_at(tapes[1], window.to_us)};
    for (uint32_t i = 0; i < 2; i++) {
        (void) json_object_del(rows[i], "e0"); /* an event of whichever moment had one last */
    }
    assert_true(json_equal(rows[0], rows[1]));
    for (uint32_t i = 0; i < 2; i++) {
        json_decref(rows[i]);
        tape_free(tapes[i]);
    }
    scenario_release(&s);
}

/* ---- The reel ---- */

/* At time t, row 1 says t, and row 2 says 7. Returns the first time that the tape refuses. */
static uint64_t count_onto(struct tape *tape, uint64_t end_us)
{
    struct reel r;
    uint64_t us = 0;
    reel_init(&r, tape);
    do {
        us++;
        for (uint64_t key = 1; key <= 2; key++) {
            reel_begin(&r, 'x', key);
            reel_number(&r, "says", key == 1 ? us : 7);
            reel_end(&r);
        }
    } while (us < end_us && reel_moment(&r, us, REEL_IDLE));
    reel_release(&r);
    return us;
}

TEST(test_reel_that_is_full_keeps_its_beginning_or_its_end)
{
    static const size_t sizes[] = {100, 3000, 20000}; /* no key frame in a half, one, several */
    for (uint32_t i = 0; i < 2 * ARRAY_SIZE(sizes); i++) {
        struct tape *tape = tape_new(sizes[i / 2], i % 2 == 1);
        uint64_t refused_us = count_onto(tape, 5000);
        assert_int_equal(tape->to_us, refused_us - 1);
        assert_true(tape->cut);
        assert_true(tape->size <= tape->size_max);
        assert_int_equal(tape->from_us > 1, tape->keeps_end);
        assert_int_equal(tape->to_us == 4999, tape->keeps_end);
        for (uint64_t us = tape->from_us; us <= tape->to_us; us += 37) {
            json_t *rows = rows_at(tape, us);
            assert_int_equal(NUMBER(row_of(rows, 'x', 1), "says"), us);
            assert_int_equal(NUMBER(row_of(rows, 'x', 2), "says"), 7);
            json_decref(rows);
        }
        tape_free(tape);
    }
}

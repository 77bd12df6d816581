/*
 * test_formation.c - how clusters begin, in random walks: hellos of several connections arrive in
 * any order, nodes lose their memory and their disks. What must hold: no two clusters begin,
 * nothing that a quorum has acknowledged is forgotten by another, and a quorum begins when the
 * faults end.
 */

#include "base/assert.h"
#include "base/rng.h"
#include "base/version.h"
#include "kv/membership/formation.h"
#include "tests/support/test.h"

enum { NODES = 5, FLIGHTS = 4096, STEPS = 20 };

struct node {
    bool up;
    uint32_t lives;
    uint32_t disks;    /* the newest one's number is in the key */
    uint64_t proposal; /* of the first revision, by the restore of this disk */
    struct configuration disk;
    struct configuration next; /* of a write under way */
    bool writing;
    bool holds; /* a value that a quorum has acknowledged */
    struct formation formation;
};

/* A hello on its way. */
struct flight {
    uint32_t from, to;
    uint32_t life;       /* of `to`: each has connections of its own */
    uint32_t connection; /* answer: the one it is on */
    bool answer;
    bool slow; /* others overtake it */
    struct node_key key;
    struct configuration shown;
};

struct walk {
    struct rng rng;
    struct membership members;
    struct node nodes[NODES + 1];               /* by id */
    uint32_t connections[NODES + 1][NODES + 1]; /* from, to: number of the newest */
    struct flight flights[FLIGHTS];
    uint32_t flights_count;
    bool slow; /* some hellos take long */
    bool restored;
    uint32_t wipes;
    uint32_t wipes_acknowledged; /* when the value was */
    bool acknowledged;
    uint32_t empty; /* nodes refused, in all walks */
};

static struct walk w;

static struct node_key key_of(uint32_t id)
{
    return (struct node_key){{(uint8_t) id, (uint8_t) w.nodes[id].disks}};
}

static void say(uint32_t from, uint32_t to, uint32_t connection, bool answer)
{
    static const struct configuration none; /* a hello has no table without members */
    const struct configuration *table = &w.nodes[from].formation.table;
    if (w.nodes[to].up) {
        ASSERT(w.flights_count < FLIGHTS);
        w.flights[w.flights_count++] =
            (struct flight){.from = from,
                            .to = to,
                            .life = w.nodes[to].lives,
                            .connection = connection,
                            .answer = answer,
                            .slow = w.slow && rng_chance(&w.rng, 1, 4),
                            .key = key_of(from),
                            .shown = table->members.count > 0 ? *table : none};
    }
}

static void dial(uint32_t from, uint32_t to)
{
    if (from != to && w.nodes[from].up) {
        say(from, to, ++w.connections[from][to], false);
    }
}

/* Carries out what the node wants. */
static void carry_out(uint32_t id)
{
    struct node *n = &w.nodes[id];
    const struct configuration *next = formation_write(&n->formation);
    if (next != NULL) {
        n->next = *next;
        n->writing = true;
    }
    for (uint32_t i = 1; i <= w.members.count && n->formation.greet; i++) {
        dial(id, i);
    }
    (void) formation_greet(&n->formation);
}

static void start(uint32_t id)
{
    struct node *n = &w.nodes[id];
    const struct node_key key = key_of(id);
    n->up = true;
    n->lives++;
    n->writing = false;
    formation_init(&n->formation, "walk", id, &key, &w.members, 0, &n->disk, w.restored,
                   FORMAT_FIRST, (struct formation_gate){0});
    carry_out(id);
    for (uint32_t i = 1; i <= w.members.count; i++) {
        dial(id, i);
        dial(i, id); /* the old connection broke */
    }
}

/* The process dies; a write under way may have reached the disk. */
static void crash(uint32_t id)
{
    struct node *n = &w.nodes[id];
    if (n->up && n->writing && rng_chance(&w.rng, 1, 2)) {
        n->disk = n->next;
    }
    n->up = false;
}

static void disk_new(struct node *n)
{
    n->proposal = w.restored ? rng_between(&w.rng, 2, 9) : 0;
    n->disk = (struct configuration){.first_revision = n->proposal};
}

static void wipe(uint32_t id)
{
    struct node *n = &w.nodes[id];
    crash(id);
    disk_new(n);
    n->disks++;
    n->holds = false;
    w.wipes++;
}

static void written(uint32_t id)
{
    struct node *n = &w.nodes[id];
    n->disk = n->next;
    n->writing = false;
    formation_written(&n->formation);
    carry_out(id);
}

/* One hello arrives, whichever. */
static void arrive(void)
{
    uint32_t at = (uint32_t) rng_below(&w.rng, w.flights_count);
    if (w.flights[at].slow && !rng_chance(&w.rng, 1, 20)) {
        return;
    }
    struct flight f = w.flights[at];
    struct node *n = &w.nodes[f.to];
    w.flights[at] = w.flights[--w.flights_count];
    if (!n->up || n->lives != f.life || (f.answer && f.connection != w.connections[f.to][f.from])) {
        return; /* the connection is gone */
    }
    if (!f.answer) {
        say(f.to, f.from, f.connection, true);
    }
    if (formation_hear(&n->formation, f.from, &f.key, &f.shown, f.answer) == ERR_EMPTY) {
        ASSERT(n->disks > 0);
        w.empty++;
        crash(f.to);
        return;
    }
    carry_out(f.to);
}

static bool takes_part(uint32_t id)
{
    return w.nodes[id].up && w.nodes[id].formation.table.begun;
}

/* Any quorum of nodes that have begun may acknowledge. */
static void acknowledge(void)
{
    uint32_t quorum = quorum_size(&w.members);
    uint32_t begun = 0;
    for (uint32_t i = 1; i <= w.members.count; i++) {
        begun += takes_part(i) ? 1 : 0;
    }
    if (w.acknowledged || begun < quorum) {
        return;
    }
    w.acknowledged = true;
    w.wipes_acknowledged = w.wipes;
    for (uint32_t i = 1; i <= w.members.count && quorum > 0; i++) {
        if (takes_part(i)) {
            w.nodes[i].holds = true;
            quorum--;
        }
    }
}

/* What is wrong, or NULL. */
static const char *judge(void)
{
    const struct configuration *table = NULL;
    uint32_t ignorant = 0;
    for (uint32_t i = 1; i <= w.members.count; i++) {
        const struct node *n = &w.nodes[i];
        if (n->disk.begun && table != NULL && !configuration_equal(&n->disk, table)) {
            return "two clusters have begun";
        }
        if (n->disk.begun && n->disk.first_revision < n->proposal) {
            return "it has begun below a founder's first revision";
        }
        table = n->disk.begun ? &n->disk : table;
        ignorant += n->disk.begun && !n->holds ? 1 : 0;
    }
    bool minority = w.wipes - w.wipes_acknowledged <= (w.members.count - 1) / 2;
    if (w.acknowledged && minority && ignorant >= quorum_size(&w.members)) {
        return "a quorum does not know what was acknowledged";
    }
    return NULL;
}

static void step(uint32_t wipes_max, bool calm)
{
    uint32_t id = (uint32_t) rng_between(&w.rng, 1, w.members.count);
    struct node *n = &w.nodes[id];
    uint64_t draw = rng_below(&w.rng, 100);
    if (draw < 4 && !calm && w.wipes < wipes_max) {
        wipe(id);
    } else if (draw < 6 && !calm) {
        crash(id);
    } else if (draw < 30 && !n->up) {
        start(id);
    } else if (draw < 50 && n->up && n->writing) {
        written(id);
    } else if (draw < 52) {
        acknowledge();
    } else if (w.flights_count > 0) {
        arrive();
    }
}

static uint32_t writes(void)
{
    uint32_t count = 0;
    for (uint32_t i = 1; i <= w.members.count; i++) {
        count += w.nodes[i].up && w.nodes[i].writing ? 1 : 0;
    }
    return count;
}

/* No more faults, until nothing moves. */
static const char *settle(void)
{
    const char *wrong = NULL;
    for (uint32_t i = 1; i <= w.members.count; i++) {
        if (!w.nodes[i].up) {
            start(i);
        }
    }
    while (wrong == NULL && (w.flights_count > 0 || writes() > 0)) {
        if (w.flights_count > 0) {
            arrive();
        }
        for (uint32_t i = 1; i <= w.members.count; i++) {
            if (w.nodes[i].up && w.nodes[i].writing && rng_chance(&w.rng, 1, 3)) {
                written(i);
            }
        }
        acknowledge();
        wrong = judge();
    }
    return wrong;
}

static const char *walk(uint32_t nodes, uint32_t wipes_max, uint64_t seed, bool restored)
{
    const char *wrong = NULL;
    w.flights_count = 0;
    w.wipes = 0;
    w.acknowledged = false;
    w.members.count = nodes;
    rng_init(&w.rng, seed);
    w.slow = rng_chance(&w.rng, 1, 2);
    w.restored = restored;
    for (uint32_t i = 1; i <= nodes; i++) {
        w.members.ids[i - 1] = i;
        w.nodes[i] = (struct node){0};
        disk_new(&w.nodes[i]);
    }
    for (uint32_t i = 1; i <= nodes; i++) {
        start(i);
    }
    uint32_t steps = STEPS * nodes * nodes;
    /* Faults come before it begins, or after. */
    uint64_t calm = rng_chance(&w.rng, 1, 2) ? 0 : rng_below(&w.rng, steps);
    for (uint32_t i = 0; i < steps && wrong == NULL; i++) {
        step(wipes_max, i < calm);
        wrong = judge();
    }
    if (wrong == NULL) {
        wrong = settle();
    }
    uint32_t begun = 0;
    for (uint32_t i = 1; i <= nodes; i++) {
        begun += takes_part(i) ? 1 : 0;
    }
    if (wrong == NULL && begun < quorum_size(&w.members) && w.wipes <= (nodes - 1) / 2) {
        wrong = "no quorum begins";
    }
    return wrong;
}

TEST(test_formation_random_walks_begin_one_cluster)
{
    const struct {
        uint32_t nodes, wipes, walks;
    } kinds[] = {{1, 0, 1}, {3, 1, 1500}, {3, 2, 1000}, {5, 2, 100}, {5, 4, 100}};
    w.empty = 0;
    for (size_t k = 0; k < ARRAY_SIZE(kinds); k++) {
        for (uint32_t seed = 1; seed <= kinds[k].walks; seed++) {
            const char *wrong = walk(kinds[k].nodes, kinds[k].wipes, seed, false);
            wrong = wrong != NULL ? wrong : walk(kinds[k].nodes, kinds[k].wipes, seed, true);
            if (wrong != NULL) {
                fail_msg("%u nodes, %u wipes, seed %u: %s", kinds[k].nodes, kinds[k].wipes, seed,
                         wrong);
            }
        }
    }
    assert_true(w.empty > 100); /* so often a cluster had begun before a disk was lost */
}

/* Node 1 of three, which has agreed with nobody yet. */
static void begin(struct formation *f, const struct configuration *table)
{
    static const struct configuration none;
    const struct membership members = {3, {1, 2, 3}};
    const struct node_key key = {{1}};
    formation_init(f, "three", 1, &key, &members, 0, table == NULL ? &none : table, false,
                   FORMAT_FIRST, (struct formation_gate){0});
}

/* What `from` says, with the key of its first or second disk, and this table. */
static int say_to(struct formation *f, uint32_t from, uint8_t disk,
                  const struct configuration *shown, bool answer)
{
    static const struct configuration none;
    const struct node_key key = {{(uint8_t) from, disk}};
    return formation_hear(f, from, &key, shown == NULL ? &none : shown, answer);
}

static struct configuration write_down_of(struct formation *f)
{
    const struct configuration *next = formation_write(f);
    ASSERT(next != NULL);
    const struct configuration written = *next;
    /* Shown before, it could be taken back by a crash. */
    ASSERT(f->table.begun != written.begun || !configuration_equal(&f->table, &written));
    formation_written(f);
    return written;
}

TEST(test_formation_begins_when_all_show_the_table)
{
    struct formation f;
    begin(&f, NULL);
    assert_int_equal(formation_awaited(&f), 6);
    assert_int_equal(say_to(&f, 2, 0, NULL, true), OK);
    assert_null(formation_write(&f));
    assert_int_equal(formation_awaited(&f), 4);
    assert_int_equal(say_to(&f, 3, 0, NULL, true), OK);
    const struct configuration table = write_down_of(&f);
    assert_false(table.begun);
    assert_true(table.cluster_id != 0);
    assert_true(formation_greet(&f)); /* it has something new to show */
    assert_false(formation_greet(&f));
    assert_int_equal(say_to(&f, 2, 0, &table, true), OK);
    assert_int_equal(say_to(&f, 3, 0, NULL, true), OK);
    assert_null(formation_write(&f));
    assert_int_equal(formation_awaited(&f), 4);
    assert_int_equal(say_to(&f, 3, 0, &table, true), OK);
    const struct configuration begun = write_down_of(&f);
    assert_true(begun.begun);
    assert_true(configuration_equal(&begun, &table));
    assert_int_equal(say_to(&f, 3, 1, NULL, true), OK); /* a new disk changes nothing any more */
    assert_null(formation_write(&f));
    assert_int_equal(formation_awaited(&f), 0);
}

TEST(test_formation_another_key_leads_back)
{
    struct formation f;
    begin(&f, NULL);
    assert_int_equal(say_to(&f, 2, 0, NULL, true), OK);
    assert_int_equal(say_to(&f, 3, 0, NULL, true), OK);
    const struct configuration first = write_down_of(&f);
    assert_int_equal(say_to(&f, 2, 0, &first, true), OK);
    assert_int_equal(say_to(&f, 3, 1, NULL, true), OK);
    const struct configuration second = write_down_of(&f);
    assert_false(configuration_equal(&first, &second));
    assert_true(first.cluster_id != second.cluster_id);
    assert_int_equal(formation_awaited(&f), 6); /* who agreed with the first did not with this */
    assert_int_equal(say_to(&f, 3, 1, &second, true), OK);
    assert_int_equal(say_to(&f, 2, 0, &first, true), OK);
    assert_null(formation_write(&f));
}

/* What comes on a connection that the other end dialled may be of a disk that is gone. */
TEST(test_formation_old_connections_are_a_reason_to_ask)
{
    struct formation f;
    begin(&f, NULL);
    assert_int_equal(say_to(&f, 2, 0, NULL, true), OK);
    assert_int_equal(say_to(&f, 3, 1, NULL, true), OK);
    const struct configuration table = write_down_of(&f);
    assert_true(formation_greet(&f));
    assert_int_equal(say_to(&f, 3, 0, NULL, false), OK);
    assert_false(formation_greet(&f)); /* it was dialled just now, and will answer */
    assert_int_equal(say_to(&f, 3, 1, NULL, true), OK);
    assert_true(formation_greet(&f)); /* that may have been said before */
    assert_int_equal(say_to(&f, 2, 0, &table, true), OK);
    assert_int_equal(say_to(&f, 3, 1, NULL, true), OK);
    assert_int_equal(say_to(&f, 3, 1, &table, false), OK);
    assert_true(formation_greet(&f));
    assert_null(formation_write(&f));
    assert_int_equal(formation_awaited(&f), 4);
}

TEST(test_formation_table_of_a_cluster_that_has_begun_is_taken_over)
{
    struct formation f;
    struct configuration table = {.cluster_id = 9,
                                  .begun = true,
                                  .members = {3, {1, 2, 3}},
                                  .keys = {{{1}}, {{2}}, {{3}}}};
    begin(&f, NULL);
    assert_int_equal(say_to(&f, 2, 0, &table, false), OK);
    assert_null(formation_write(&f));
    assert_int_equal(say_to(&f, 2, 0, &table, true), OK);
    const struct configuration taken = write_down_of(&f);
    assert_true(taken.begun && taken.cluster_id == 9);
    /* After a restart it has begun, and hears nobody to know it. */
    begin(&f, &taken);
    assert_null(formation_write(&f));
    assert_int_equal(formation_awaited(&f), 0);
    /* Another disk was there when it began (D3). */
    table.keys[0].bytes[1] = 1;
    begin(&f, NULL);
    assert_int_equal(say_to(&f, 2, 0, &table, true), ERR_EMPTY);
}

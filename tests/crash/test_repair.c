/*
 * test_repair.c - C9 on the disks of simulated clusters.
 *
 * It stops runs of the swarm again and again, copies some disks as a power loss would leave them,
 * and takes a few of the copies for the survivors. The observer knows what was really chosen. The
 * run itself goes on: its nodes are the lost ones, and meet a repaired node at the end.
 * SEEDS=N runs more seeds.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "kv/membership/repair.h"
#include "lab/scenario/swarm.h"
#include "lab/sim/sim_internal.h"
#include "lab/support/entries.h"
#include "lab/support/test_signer.h"
#include "tests/support/test.h"

enum { STOPS = 40, TRIES = 8, SEEDS = 6 };

struct copy {
    struct sim_disk *disk; /* NULL: there is none */
    struct node_key key;
    struct node_data data;
    struct survivor survivor; /* with all entries */
};

static struct {
    struct sim *sim;
    struct rng rng;
    struct replica_options options;
    struct copy copies[SCENARIO_NODES_MAX + 1];
    struct copy heir; /* of the one repair that is carried out */
    struct replica *repaired;
    struct buf error;
} t;

/* What the seeds have come across. */
static struct {
    uint64_t plans, holes, saved, borders, observers, gaps, quorums, ahead, contained, salvaged;
} seen;

#define HOLDS(condition)                                                                           \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fail_msg("C9: %s:%" PRIu64 " at %" PRIu64 " us: not " #condition,                      \
                     engine_name(t.sim->scenario->engine), t.sim->scenario->seed, t.sim->now_us);  \
        }                                                                                          \
    } while (0)

static bool exists(void *ctx, const char *path)
{
    const struct copy *c = ctx;
    return strcmp(path, "disk/key") == 0 || sim_disk_has(c->disk, path);
}

static int open_key(void *ctx, const char *path, bool create, struct node_key *ret_key,
                    struct error *error)
{
    (void) path;
    (void) create;
    (void) error;
    *ret_key = ((const struct copy *) ctx)->key;
    return OK;
}

static int copy_open(struct copy *c)
{
    const struct node_data_options options = {
        .dir = "disk",
        .log_store = &sim_store_ops,
        .state_store = &sim_store_ops,
        .identity = &(struct identity){0},
        .machine = &t.options.state,
        .open_key = open_key,
        .device = c->disk,
        .exists = exists,
        .ctx = c,
    };
    struct error error = {0};
    logstore_recovery_release(&c->survivor.log);
    node_data_close(&c->data);
    int err = node_data_open(&options, &c->data, &error);
    if (err == OK) {
        c->survivor.identity = *logstore_identity(c->data.log);
        c->survivor.applied = state_applied(c->data.machine);
        err = logstore_recover(c->data.log, 1, &c->survivor.log, NULL);
    }
    return err;
}

static void copy_drop(struct copy *c)
{
    logstore_recovery_release(&c->survivor.log);
    node_data_close(&c->data);
    sim_disk_free(c->disk);
    c->disk = NULL;
}

static void copy_make(struct copy *c, const struct node *n)
{
    struct sim_disk_image *image = sim_disk_save(n->disk);
    copy_drop(c);
    c->disk = sim_disk_new(&(struct sim_disk_options){.seed = 1});
    c->key = n->key;
    sim_disk_restore(c->disk, image);
    sim_disk_image_free(image);
    if (copy_open(c) != OK || !c->survivor.log.configuration.begun) {
        copy_drop(c);
    }
}

/* ---- The merged log */

/* The checksums of the heir's log after the repair, by index. The caller frees them. */
static uint32_t *log_after(const struct survivor *heir, const struct repair *r, uint64_t *ret_last)
{
    const struct log_write *last = r->writes[r->writes_count - 1];
    uint32_t *crcs = xcalloc(last->stop_sign->index + 1, sizeof *crcs);
    uint64_t index = 0;
    for (uint32_t i = 0; i < heir->log.entries_count; i++) {
        const struct entry *e = &heir->log.entries[i];
        if (e->index < r->writes[0]->truncate_from) {
            crcs[e->index] = e->value->crc;
        }
    }
    for (uint32_t w = 0; w < r->writes_count; w++) {
        for (uint32_t i = 0; i < r->writes[w]->entries_count; i++) {
            index = r->writes[w]->entries[i].index;
            crcs[index] = r->writes[w]->entries[i].value->crc;
        }
    }
    *ret_last = index;
    return crcs;
}

static void check_log(const struct survivor *survivors, uint32_t count, const struct repair *r)
{
    const struct observer *o = t.sim->observer;
    uint64_t committed = observer_committed(o);
    uint64_t last;
    uint32_t *crcs = log_after(survivors, r, &last);
    for (uint64_t i = survivors->log.trimmed.index + 1; i <= r->chosen; i++) {
        HOLDS(i <= committed && crcs[i] == observer_chosen_crc(o, i));
    }
    for (const struct survivor *s = survivors; s < survivors + count; s++) {
        HOLDS(s->applied <= r->chosen);
        HOLDS(s->damaged || u64_min(s->log.hard.commit, s->log.last) <= r->chosen);
        for (const struct entry *e = s->log.entries; e < s->log.entries + s->log.entries_count;
             e++) {
            if (e->index <= r->chosen || e->index > committed || e->value->kind != VALUE_COMMANDS ||
                e->value->crc != observer_chosen_crc(o, e->index)) {
                continue;
            }
            uint64_t at = u64_min(e->index, r->held + 1);
            while (at <= last && crcs[at] != e->value->crc) {
                at++;
            }
            HOLDS(at <= last); /* it was chosen, a survivor holds it, and so it is kept */
            seen.saved += at > r->held;
        }
    }
    free(crcs);
}

/* If a quorum has survived after all, the merge must lose nothing, and move nothing. */
static void check_as_quorum(struct survivor *survivors, uint32_t count,
                            const struct repair_options *options)
{
    struct repair r;
    for (uint32_t i = 0; i < count; i++) {
        survivors[i].log.condemned = true; /* so they do not count */
    }
    if (repair_plan(survivors, count, options, &r) == OK && r.last.number == t.sim->newest.number) {
        uint64_t last;
        uint32_t *crcs = log_after(survivors, &r, &last);
        for (uint64_t i = r.chosen + 1; i <= observer_committed(t.sim->observer); i++) {
            HOLDS(i <= r.held && crcs[i] == observer_chosen_crc(t.sim->observer, i));
        }
        free(crcs);
        seen.quorums++;
    }
    repair_release(&r);
}

/* Leaves of a log what logstore_salvage_trim leaves, if the damage is below the state. */
static void damage_log(struct survivor *s)
{
    struct logstore_recovery *log = &s->log;
    s->damaged = true;
    while (log->entries_count > 0 && log->entries->index <= s->applied) {
        log->trimmed = (struct log_pos){log->entries->index, log->entries->epoch};
        log->entries++;
        log->entries_count--;
    }
}

/* D14: with damaged logs no quorum is left, some survivor can go on, and it keeps every entry. */
static void check_as_damaged(const struct survivor *sound, uint32_t count,
                             const struct repair_options *options)
{
    struct survivor survivors[SCENARIO_NODES_MAX];
    struct repair r;
    for (uint32_t i = 0; i < count; i++) {
        survivors[i] = sound[i];
        damage_log(&survivors[i]);
    }
    int err = repair_plan(survivors, count, options, &r);
    if (err == ERR_COMPACTED) {
        const struct survivor heir = survivors[r.culprit];
        survivors[r.culprit] = survivors[0];
        survivors[0] = heir;
        repair_release(&r);
        err = repair_plan(survivors, count, options, &r);
    }
    HOLDS(err == OK || err == ERR_MEMBER_BEHIND);
    if (err == OK) {
        check_log(survivors, count, &r);
        seen.salvaged += r.held > r.chosen;
    }
    repair_release(&r);
}

/* ---- The repaired node */

static void turn(struct replica *replica, const struct node_data *data)
{
    struct replica_output out;
    struct list_node *node;
    assert_ok(replica_take(replica, &out));
    HOLDS(list_empty(&out.messages));
    while ((node = list_pop_front(&out.writes)) != NULL) {
        struct log_write *w = list_entry(node, struct log_write, node);
        assert_ok(logstore_write(data->log, (const struct log_write *const *) &w, 1));
        replica_log_stored(replica, w->id);
        log_write_free(w);
    }
    for (uint32_t i = 0; i < out.loads_count; i++) {
        const struct load *load = &out.loads[i];
        struct entry_list list = {0};
        int err = logstore_read(data->log, load->first, load->last, load->bytes_max, &list);
        assert_ok(replica_log_loaded(replica, load->id, err, &list));
    }
    for (uint32_t i = 0; i < out.fetches_count; i++) {
        struct replica_fetch fetch = out.fetches[i];
        struct blob **rows = xcalloc(fetch.count, sizeof *rows);
        assert_ok(node_fetch_rows(data->state, &fetch, rows));
        assert_ok(replica_rows_fetched(replica, fetch.id, rows, fetch.count));
        for (uint32_t k = 0; k < fetch.count; k++) {
            blob_unref(rows[k]);
        }
        free(rows);
    }
}

static void carry_out(struct copy *heir, const struct repair *r)
{
    struct replica_options o = t.options;
    struct replica_status status = {0};
    assert_ok(logstore_write(heir->data.log, (const struct log_write *const *) r->writes,
                             r->writes_count));
    t.heir = *heir;
    *heir = (struct copy){0};
    assert_ok(copy_open(&t.heir));
    o.engine = t.sim->scenario->engine;
    o.name = logstore_identity(t.heir.data.log)->name;
    o.incarnation = t.heir.data.incarnation;
    o.key = t.heir.key;
    o.consensus.self = t.heir.data.id;
    o.consensus.signer = test_signer(&t.heir.key);
    assert_ok(replica_new(&o, &t.heir.data.recovery, t.heir.data.machine, &t.repaired));
    t.heir.data.machine = NULL;
    for (uint64_t i = 1; status.revision <= RAISE_REVISIONS || status.consensus.proposer == 0;
         i++) {
        HOLDS(i < 10000);
        replica_tick(t.repaired, i * 1000);
        turn(t.repaired, &t.heir.data);
        replica_status(t.repaired, &status);
    }
}

/* The same hello, from somebody who lacks the heir's key. */
static void forge(struct node *n, const struct peer_hello *hello)
{
    struct peer_hello forged = *hello;
    struct stop_sign sign;
    forged.chain_size = 0;
    for (uint32_t cursor = 0; wire_chain_next(hello, &cursor, &sign); value_unref(sign.value)) {
        sign.signature[0] ^= 1;
        assert_true(wire_chain_add(&forged, &sign));
    }
    HOLDS(replica_greet(n->replica, &n->key, &forged, 0, false, &t.error) != ERR_FORKED);
}

/* A lost node dials the repaired one. */
static void meet(struct node *n)
{
    struct peer_hello hello;
    struct entry_list own = {0};
    uint32_t heir = t.heir.data.id;
    uint32_t number = replica_members(t.repaired)->number;
    int err = OK;
    for (int i = 0; i < 8 && err != ERR_FORKED; i++) {
        buf_clear(&t.error);
        replica_hello(n->replica, heir, &hello);
        HOLDS(replica_greet(t.repaired, &n->key, &hello, 0, false, &t.error) == ERR_MISMATCH);
        HOLDS(replica_members(t.repaired)->number == number);
        seen.ahead += i == 0 && hello.known >= number;
        replica_hello(t.repaired, 0, &hello);
        forge(n, &hello);
        err = replica_greet(n->replica, &t.heir.key, &hello, heir, false, &t.error);
    }
    /* It stops, unless it has removed the heir: then that could be anybody with an old disk. */
    const struct configuration *known = replica_members(n->replica);
    HOLDS((err == ERR_FORKED) == (configuration_key(known, heir) != NULL));
    HOLDS((err == ERR_FORKED) == configuration_forced(known));
    if (err == ERR_FORKED &&
        logstore_read(n->data.log, known->shared + 1, LOG_INDEX_MAX, UINT64_MAX, &own) == OK) {
        const struct logstore_recovery *log = &t.heir.survivor.log;
        uint64_t parted = repair_parted_at(known, &own);
        for (uint32_t i = 0; i < own.count && own.entries[i].index <= parted; i++) {
            const struct entry *e = &log->entries[own.entries[i].index - log->entries[0].index];
            HOLDS(value_same(e->value, own.entries[i].value) == (e->index < parted));
        }
        seen.contained += parted > known->shared + 1;
    }
    entry_list_release(&own);
}

/* ---- A run */

static void try_repair(bool fresh, bool for_real)
{
    struct survivor survivors[SCENARIO_NODES_MAX];
    struct copy *chosen[SCENARIO_NODES_MAX];
    uint32_t nodes = t.sim->scenario->nodes;
    uint32_t count = 0;
    for (uint32_t i = 0, first = (uint32_t) rng_below(&t.rng, nodes); i < nodes; i++) {
        struct copy *c = &t.copies[1 + (first + i) % nodes];
        if (c->disk != NULL && rng_below(&t.rng, 2) == 0) {
            chosen[count] = c;
            survivors[count++] = c->survivor;
        }
    }
    if (count == 0) {
        return;
    }
    const struct repair_options options = {.signer = test_signer(&chosen[0]->key), .random = 7};
    struct repair r;
    check_as_damaged(survivors, count, &options);
    int err = repair_plan(survivors, count, &options, &r);
    HOLDS(err == OK || err == ERR_ROOM || err == ERR_MEMBER_BEHIND || err == ERR_COMPACTED);
    if (err == ERR_COMPACTED) {
        HOLDS(survivors[r.culprit].log.trimmed.index > survivors[0].applied);
        seen.gaps++;
    } else if (err == ERR_ROOM && fresh) {
        check_as_quorum(survivors, count, &options);
    } else if (err == OK) {
        check_log(survivors, count, &r);
        seen.plans++;
        seen.holes += r.holes > 0;
        seen.borders += r.writes_count > 1;
        seen.observers += !configuration_votes(&r.last, survivor_id(survivors));
        if (for_real && t.repaired == NULL) {
            carry_out(chosen[0], &r);
        }
    }
    repair_release(&r);
}

/* Whether a fault of the run may take back what a disk has said. */
static bool disks_forget(const struct sim *sim)
{
    bool forget = false;
    for (uint32_t i = 1; i <= sim->scenario->nodes; i++) {
        forget = forget || sim->nodes[i].restored || sim->nodes[i].lies_until_us != 0;
    }
    return forget;
}

static void run(const struct engine_ops *engine, uint64_t seed)
{
    struct scenario s;
    struct run_result result;
    swarm_scenario(engine, seed, &(struct swarm_options){.mode = -1}, &s);
    rng_init(&t.rng, seed);
    replica_options_init(&t.options);
    scenario_replica_options(&s, &t.options);
    t.sim = sim_new(&s, NULL, &result);
    t.options.consensus.members = t.sim->file.members;
    uint64_t real_from = rng_below(&t.rng, STOPS);
    for (uint64_t stop = 1; stop <= STOPS && !run_over(t.sim->run); stop++) {
        bool fresh = rng_below(&t.rng, 2) == 0; /* else some survivors have died earlier */
        sim_run_until(t.sim, s.length_us * stop / STOPS);
        for (uint32_t i = 1; i <= s.nodes; i++) {
            if (fresh || rng_below(&t.rng, 2) == 0) {
                copy_make(&t.copies[i], &t.sim->nodes[i]);
            }
        }
        for (int i = 0; i < TRIES; i++) {
            try_repair(fresh && !disks_forget(t.sim), stop > real_from);
        }
    }
    for (uint32_t i = 1; i <= s.nodes; i++) {
        struct node *n = &t.sim->nodes[i];
        if (t.repaired != NULL && n->replica != NULL && n->table.begun) {
            meet(n);
        }
        copy_drop(&t.copies[i]);
    }
    replica_free(t.repaired);
    t.repaired = NULL;
    copy_drop(&t.heir);
    sim_free(t.sim);
    scenario_release(&s);
}

TEST(test_repair_of_any_survivors_keeps_what_they_hold_and_shuts_out_the_rest)
{
    const char *more = getenv("SEEDS");
    buf_init(&t.error, 4096);
    for (uint64_t seed = 1; seed <= (more == NULL ? SEEDS : strtoull(more, NULL, 10)); seed++) {
        for (uint32_t e = 0; engine_at(e) != NULL; e++) {
            run(engine_at(e), seed);
        }
    }
    buf_release(&t.error);
    print_message("%" PRIu64 " plans: %" PRIu64 " with holes, %" PRIu64 " across a change; %" PRIu64
                  " chosen entries were rivals\n",
                  seen.plans, seen.holes, seen.borders, seen.saved);
    assert_true(seen.holes > 0 && seen.borders > 0 && seen.observers > 0 && seen.gaps > 0);
    assert_true(seen.quorums > 0 && seen.ahead > 0 && seen.contained > 0 && seen.salvaged > 0);
}

static bool is_raise(const struct entry *e)
{
    struct command command;
    return value_next(e->value, &(size_t){0}, &command) && command.tag == TAG_RAISE &&
           command.session == 0;
}

/* The heir's state is at revision 100, and its log has two more commands. */
TEST(test_repair_leaps_to_the_clock_only_in_format_6_and_if_that_is_ahead)
{
    static const struct {
        uint16_t format;
        uint64_t clock;
        uint8_t tag;
        uint64_t awaited;
    } cases[] = {
        {6, 5000000, TAG_LEAP, 5000000},
        {6, 103, TAG_LEAP, 102 + LEAP_REVISIONS},
        {6, 102, TAG_RAISE, 0},
        {5, 5000000, TAG_RAISE, 0},
    };
    struct value *value = value_numbered(1, 32);
    struct entry log[] = {{1, 1, value}, {2, 1, value}, {3, 1, value}};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct survivor heir = {
            .identity = {.node = 1, .engine = ENGINE_RAFT},
            .applied = 1,
            .log = {.configuration = {.members = {.ids = {1, 2, 3}, .count = 3},
                                      .format = cases[i].format,
                                      .begun = true},
                    .hard.commit = 2,
                    .last = 3,
                    .entries = log,
                    .entries_count = 3}};
        const struct repair_options options = {.revision = 100, .clock = cases[i].clock};
        struct repair r;
        struct command command;
        assert_ok(repair_plan(&heir, 1, &options, &r));
        assert_true(value_next(r.writes[0]->entries[1].value, &(size_t) {0}, &command));
        assert_int_equal(command.tag, cases[i].tag);
        assert_int_equal(r.clock_awaited, cases[i].awaited);
        repair_release(&r);
    }
    value_unref(value);
}

/* Raft's figure 8, which few seeds reach: the older entry 2 may be the chosen one. */
TEST(test_repair_keeps_the_value_that_loses_its_slot)
{
    struct value *older = value_numbered(1, 32);
    struct value *newer = value_numbered(2, 32);
    struct entry logs[2][3] = {{{1, 1, older}, {2, 2, older}, {3, 2, older}},
                               {{1, 1, older}, {2, 3, newer}, {3, 3, newer}}};
    for (uint32_t e = 0; engine_at(e) != NULL; e++) {
        for (uint64_t known = 1; known <= 2; known++) {
            struct survivor two[2];
            struct repair r;
            for (uint32_t i = 0; i < 2; i++) {
                two[i] = (struct survivor){
                    .identity = {.node = i + 1, .engine = engine_number(engine_at(e))},
                    .applied = i == 1 ? 1 : known,
                    .log = {.configuration = {.members = {.ids = {1, 2, 3, 4, 5}, .count = 5},
                                              .begun = true},
                            .last = 3,
                            .entries = logs[i],
                            .entries_count = 3}};
            }
            assert_ok(repair_plan(two, 2, &(struct repair_options){0}, &r));
            const struct entry *put = r.writes[0]->entries;
            assert_int_equal(put->index, known + 1);
            /* A log of Raft that contradicts a chosen entry wins no slot, however new it is. */
            bool wins = known == 1 || two->identity.engine != ENGINE_RAFT;
            assert_ptr_equal(put[0].value, wins ? newer : older);
            assert_int_equal(r.rivals, 1);
            assert_true(is_raise(&put[3 - known]));
            assert_ptr_equal(put[4 - known].value, wins ? older : newer);
            repair_release(&r);
        }
    }
    value_unref(older);
    value_unref(newer);
}

/* Nobody holds slot 4. The rival for slot 3 comes first, and twice. */
TEST(test_repair_raises_in_the_first_hole_and_keeps_rivals_in_order)
{
    struct value *v[] = {value_numbered(1, 32), value_numbered(2, 32), value_numbered(3, 32)};
    struct entry logs[3][3] = {{{2, 5, v[0]}, {3, 5, v[0]}, {5, 5, v[0]}},
                               {{3, 2, v[2]}, {5, 5, v[0]}, {7, 5, v[0]}},
                               {{2, 2, v[1]}, {3, 2, v[2]}, {5, 5, v[0]}}};
    struct survivor three[3];
    struct repair r;
    for (uint32_t i = 0; i < 3; i++) {
        three[i] =
            (struct survivor){.identity = {.node = i + 1, .engine = ENGINE_MULTIPAXOS},
                              .applied = 1,
                              .log = {.configuration = {.members = {.ids = {1, 2, 3, 4, 5, 6, 7},
                                                                    .count = 7},
                                                        .begun = true},
                                      .last = logs[i][2].index,
                                      .entries = logs[i],
                                      .entries_count = 3}};
    }
    assert_ok(repair_plan(three, 3, &(struct repair_options){0}, &r));
    const struct log_write *w = r.writes[0];
    for (uint32_t i = 0; i < w->entries_count; i++) {
        assert_int_equal(is_raise(&w->entries[i]), w->entries[i].index == 4);
    }
    assert_int_equal(r.rivals, 2);
    assert_ptr_equal(w->entries[6].value, v[1]);
    assert_ptr_equal(w->entries[7].value, v[2]);
    repair_release(&r);
    for (uint32_t i = 0; i < 3; i++) {
        value_unref(v[i]);
    }
}

/* D14: the heir's damaged log has lost entry 3, and its commit index proves nothing. */
TEST(test_repair_fills_a_hole_of_a_damaged_log_from_a_copy_or_raises_there)
{
    struct value *v[] = {value_numbered(2, 32), value_numbered(3, 32), value_numbered(4, 32)};
    struct entry logs[2][2] = {{{2, 1, v[0]}, {4, 1, v[2]}}, {{2, 1, v[0]}, {3, 1, v[1]}}};
    for (uint32_t e = 0; engine_at(e) != NULL; e++) {
        struct survivor two[2];
        for (uint32_t i = 0; i < 2; i++) {
            two[i] = (struct survivor){
                .identity = {.node = i + 1, .engine = engine_number(engine_at(e))},
                .applied = 1,
                .log = {.configuration = {.members = {.ids = {1, 2, 3}, .count = 3}, .begun = true},
                        .hard.commit = i == 0 ? 4 : 1,
                        .trimmed = {1, 1},
                        .last = logs[i][1].index,
                        .entries = logs[i],
                        .entries_count = 2},
                .damaged = i == 0};
        }
        for (uint32_t count = 1; count <= 2; count++) {
            struct repair r;
            assert_ok(repair_plan(two, count, &(struct repair_options){0}, &r));
            const struct entry *put = r.writes[0]->entries;
            assert_int_equal(r.chosen, 1);
            assert_int_equal(r.holes, 2 - count);
            assert_ptr_equal(put[0].value, v[0]);
            assert_true(count == 1 ? is_raise(&put[1]) : put[1].value == v[1]);
            assert_ptr_equal(put[2].value, v[2]);
            repair_release(&r);
        }
    }
    for (uint32_t i = 0; i < 3; i++) {
        value_unref(v[i]);
    }
}

/* The heir's key may have signed in the old history, too: from a copy of its directory. */
TEST(test_repair_is_followed_by_no_configuration_of_another_history)
{
    const struct configuration forced = {.members = {.ids = {1}, .count = 1},
                                         .begun = true,
                                         .number = 1,
                                         .first_leader = 1,
                                         .repair = epoch_first(1) | 7};
    struct configuration next = forced;
    next.number++;
    assert_true(configuration_follows(&next, &forced));
    next.repair = 0;
    assert_false(configuration_follows(&next, &forced));
}

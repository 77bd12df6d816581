/*
 * test_border_contract.c - the log goes on from every engine under every engine
 * (docs/internals/membership.md).
 */
#include "consensus/facade/consensus_internal.h"
#include "lab/support/test_signer.h"
#include "tests/support/one_cluster.h"

static const char *old;
static const struct engine_ops *new;

static const char *choose_pair(uint32_t i)
{
    static char name[32];
    static const uint8_t reserving[][2] = {{ENGINE_PAXOS, ENGINE_PAXOS},
                                           {ENGINE_PAXOS, ENGINE_MULTIPAXOS},
                                           {ENGINE_RAFT, ENGINE_PAXOS}};
    if (i >= 9 + ARRAY_SIZE(reserving)) {
        return NULL;
    }
    reserves = i >= 9;
    old = engine_name(reserves ? engine_by_id(reserving[i - 9][0]) : engine_at(i / 3));
    new = reserves ? engine_by_id(reserving[i - 9][1]) : engine_at(i % 3);
    (void) snprintf(name, sizeof name, "%s-%s%s", old, engine_name(new),
                    reserves ? "+reserve" : "");
    return name;
}
TEST_VARIANTS(choose_pair)

static int change(uint32_t node, uint32_t from)
{
    return test_cluster_change(
        t, node, &(struct change){.id = node, .from = from, .engine = engine_number(new)});
}

static bool has_ended(struct test_cluster *cluster, void *node)
{
    return test_cluster_status(cluster, *(uint32_t *) node).changing;
}

static void serve(void)
{
    make();
    test_cluster_start(t);
    assert_ok(submit(1));
    assert_true(applied(1, 3));
}

/* One node is down while the others change; returns it, started again. */
static uint32_t miss_changes(uint32_t count)
{
    uint32_t away = next(leader());
    test_cluster_crash(t, away);
    for (uint32_t from = 0; from < count; from++) {
        for (uint64_t command = 2 + 30 * from; command < 32 + 30 * from; command++) {
            assert_ok(submit(command));
            assert_true(applied(command, 2));
        }
        assert_ok(change(leader(), from));
        run(ELECTION_US);
    }
    test_cluster_start_node(t, away);
    return away;
}

/* C1, C4. */
TEST(test_border_first_leader_serves_at_once_and_what_stood_above_is_void)
{
    for (uint32_t nodes = 1; nodes <= 5; nodes++) {
        uint32_t first = start_serving(old, nodes, nodes);
        assert_ok(change(first, 0));
        assert_int_equal(change(first, 0), ERR_EXISTS);
        assert_ok(propose(first, 2));
        assert_true(test_cluster_run_until(t, ELECTION_US, has_ended, &first));
        uint64_t elections = status(first).elections;
        run(2 * o.disk_us);
        assert_int_equal(status(first).elections, elections);
        assert_int_equal(change(first, 0), ERR_MISMATCH);
        assert_ok(propose(first, 3));
        assert_true(applied_within(o.consensus.resend_us, 3, nodes));
        assert_int_equal(applied_on(2), 0);
        assert_int_equal(status(nodes).engine, engine_number(new));
    }
}

/* C2, C3: the others are ahead, and their messages wait. */
TEST(test_border_nothing_begins_before_its_write_is_durable)
{
    uint32_t first = start_serving(old, 3, 1);
    uint32_t slow = next(first);
    t->nodes[slow].engine.held = true;
    assert_ok(change(first, 0));
    run(ELECTION_US / 2);
    assert_ok(propose(first, 2));
    run(ELECTION_US / 4);
    assert_int_equal(applied_on(2), 2);
    assert_int_equal(status(slow).configuration, 0);
    test_cluster_isolate(t, slow);
    t->nodes[slow].engine.held = false;
    run(o.disk_us);
    assert_int_equal(status(slow).configuration, 1);
    assert_true(status(slow).last > t->nodes[slow].engine.signs[0].index);
}

/* C4: whether it restarts before its write of C2 is durable, or after. */
TEST(test_border_restarted_first_leader_is_not_appointed)
{
    for (uint32_t durable = 0; durable <= 1; durable++) {
        uint32_t first = start_serving(old, 3, 1);
        assert_ok(change(first, 0));
        assert_true(test_cluster_run_until(t, ELECTION_US, has_ended, &first));
        t->nodes[first].engine.held = durable == 0;
        run(2 * o.delay_max_us);
        test_cluster_restart(t, first);
        t->nodes[first].engine.held = false;
        run(ELECTION_US / 2);
        assert_int_equal(status(first).configuration, 1);
        assert_true(status(first).role != ROLE_LEADER || status(first).elections > 0);
        assert_ok(submit(2));
        expect_applied_once(1, 2);
    }
}

TEST(test_border_node_that_missed_changes_pulls_through_a_small_window)
{
    choose(old, 3, 1);
    o.memory_max = 1;
    o.slots_max = 8;
    serve();
    uint32_t away = miss_changes(3);
    run(2 * ELECTION_US);
    assert_int_equal(status(away).configuration, 3);
    expect_applied_once(1, 91);
}

TEST(test_border_stop_sign_of_a_foreign_key_is_not_believed)
{
    static struct node_key key; /* without founders all members have the key 0 */
    for (key.bytes[0] = 0; key.bytes[0] <= 1; key.bytes[0]++) {
        choose(old, 3, 1);
        o.consensus.signer = test_signer(&key);
        serve();
        uint32_t away = miss_changes(1);
        run(ELECTION_US);
        assert_int_equal(status(away).configuration, key.bytes[0] == 0 ? 1 : 0);
    }
}

TEST(test_border_stop_sign_among_pulled_entries_is_not_believed)
{
    (void) start_serving(old, 3, 1);
    uint32_t away = miss_changes(1);
    const struct test_engine *giver = &t->nodes[next(away)].engine;
    struct entry stop = {status(away).commit + 1, giver->signs[0].epoch + 1, giver->signs[0].value};
    struct message m = {.type = MSG_PULL_REPLY,
                        .to = away,
                        .epoch = stop.epoch,
                        .pos.index = stop.index - 1,
                        .entries = &stop,
                        .entries_count = 1};
    consensus_stamp(giver->consensus, &m);
    assert_ok(consensus_step(t->nodes[away].engine.consensus, &m));
    assert_int_equal(status(away).commit, m.pos.index);
}

/* Each pull brings full messages, so they must not pile up. */
TEST(test_border_pulls_do_not_pile_up_behind_a_stuck_disk)
{
    choose(old, 3, 1);
    o.consensus.message_bytes_max = 1;
    o.consensus.inflight_max = 2; /* so that one window does not bring everything */
    serve();
    uint32_t away = miss_changes(1);
    t->nodes[away].engine.held = true;
    run(20 * ELECTION_US);
    uint64_t pulls = t->traffic[MSG_PULL].sent;
    t->nodes[away].engine.held = false;
    run(2 * o.disk_us);
    assert_in_range(t->traffic[MSG_PULL].sent - pulls, 1, 3); /* one a peer, and the next */
    expect_applied_once(1, 31);
}

/* The node would keep that epoch for ever, and nobody would believe its answers to pulls. */
TEST(test_border_stop_sign_with_an_absurd_epoch_is_not_believed)
{
    uint32_t first = start_serving(old, 3, 1);
    uint32_t away = next(first);
    test_cluster_isolate(t, away);
    assert_ok(change(first, 0));
    run(ELECTION_US);
    for (uint32_t sane = 0; sane <= 1; sane++) {
        uint8_t bytes[STOP_SIGN_SIZE_MAX];
        struct stop_sign sign = t->nodes[first].engine.signs[0];
        sign.epoch = sane ? sign.epoch : epoch_first(1) - 1;
        struct entry entry = {sign.index, sign.epoch,
                              value_new_config(bytes_of(bytes, stop_sign_encode(&sign, bytes)))};
        struct message m = {.type = MSG_STOP_SIGN,
                            .to = away,
                            .entries = &entry,
                            .entries_count = 1};
        consensus_stamp(t->nodes[first].engine.consensus, &m);
        assert_ok(consensus_step(t->nodes[away].engine.consensus, &m));
        value_unref(entry.value);
        assert_int_equal(status(away).commit, sign.index - 1 + sane);
    }
}

/* C9: anybody can sign one, also a member that was removed. */
TEST(test_border_forced_stop_sign_moves_no_member)
{
    (void) start_serving(old, 3, 1);
    uint8_t bytes[STOP_SIGN_SIZE_MAX];
    struct configuration forced = {.members = {.ids = {1}, .count = 1},
                                   .begun = true,
                                   .number = 1,
                                   .engine = engine_number(new),
                                   .first_leader = 1,
                                   .repair = epoch_first(1),
                                   .checksums = bytes_of(bytes, 0)};
    uint8_t encoded[CONFIGURATION_SIZE_MAX];
    for (forced.retired = 0; forced.retired <= 3; forced.retired += 3) {
        const struct stop_sign sign = {
            .index = status(3).commit + 1,
            .value = value_new_config(bytes_of(encoded, configuration_encode(&forced, encoded))),
            .signer = 1};
        struct entry entry = {sign.index, 1,
                              value_new_config(bytes_of(bytes, stop_sign_encode(&sign, bytes)))};
        const struct message m = {.type = MSG_STOP_SIGN,
                                  .from = next(3),
                                  .to = 3,
                                  .stamp.number = 1,
                                  .entries = &entry,
                                  .entries_count = 1};
        assert_ok(consensus_step(t->nodes[3].engine.consensus, &m));
        value_unref(entry.value);
        value_unref(sign.value);
        assert_int_equal(status(3).commit, sign.index - 1);
    }
}

/* C3: nobody would believe a promise that shows such an entry, so its slot would stay open. */
TEST(test_border_accept_under_a_ballot_of_the_old_configuration_stops_nobody)
{
    assert_ok(change(start_serving(old, 3, 1), 0));
    run(ELECTION_US);
    struct entry entry = {status(1).last + 1, epoch_first(1) + 1, value_new_noop()};
    for (uint32_t to = 1; to <= 2; to++) {
        struct message *m = message_new(MSG_PAXOS_ACCEPT, to);
        m->epoch = ballot_make(1, 3);
        message_add_entry(m, &entry);
        consensus_stamp(t->nodes[3].engine.consensus, m);
        ERR_IGNORE(consensus_step(t->nodes[to].engine.consensus, m)); /* what follows counts */
        message_free(m);
    }
    value_unref(entry.value);
    test_cluster_crash(t, 3);
    assert_ok(submit(2));
    assert_true(applied(2, 2));
}

/* D9. */
TEST(test_border_released_node_leaps_over_the_epochs_that_it_forgot)
{
    (void) start_serving(old, 3, 1);
    t->options.consensus.lineage.forgotten = 1;
    uint32_t away = miss_changes(1);
    run(5 * ELECTION_US);
    assert_true(t->nodes[away].engine.hard.epoch >= epoch_first(1) + EPOCH_FORGOTTEN);
    assert_ok(submit(99));
    assert_true(applied(99, 3));
}

/* C3. */
TEST(test_border_same_number_with_another_checksum_is_fatal)
{
    assert_ok(change(start_serving(old, 3, 1), 0));
    run(ELECTION_US);
    struct message m = {.type = MSG_PULL, .to = 1};
    consensus_stamp(t->nodes[2].engine.consensus, &m);
    assert_ok(consensus_step(t->nodes[1].engine.consensus, &m));
    m.stamp.checksum++;
    assert_int_equal(consensus_step(t->nodes[1].engine.consensus, &m), ERR_FORKED);
}

/* C3. */
TEST(test_border_half_of_the_rounds_renews_the_configuration)
{
    choose(old, 3, 1);
    make();
    for (uint32_t i = 1; i <= 3; i++) {
        test_cluster_preload(t, i, &(struct hard_state){.epoch = EPOCH_LOCAL_RENEW}, NULL, 0);
    }
    test_cluster_start(t);
    run(10 * ELECTION_US);
    assert_int_equal(status(1).configuration, 1);
    assert_true(epoch_local(status(1).epoch) < EPOCH_LEAP);
}

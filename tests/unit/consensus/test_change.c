/*
 * test_change.c - which changes of the members are made, and which are refused (C6, C12).
 *
 * A cluster is a word with a letter for each member: Voter, standBy, staGing, Learner. Capitals are
 * ready. `i` is staging and only invited.
 */
#include <ctype.h>

#include "consensus/change.h"
#include "tests/support/test.h"

static const char LETTERS[] = "vbgl";
static struct configuration now;
static struct configuration next;
static struct change_report report;

static int plan(const char *cluster, struct change change)
{
    uint64_t ready = 0;
    now = (struct configuration){.begun = true, .number = 1};
    for (uint32_t i = 0; cluster[i] != '\0'; i++) {
        bool invited = cluster[i] == 'i';
        now.members.ids[now.members.count++] = i + 1;
        now.keys[i].bytes[0] = (uint8_t) (i + 1);
        now.attributes[i].invited = invited;
        now.attributes[i].suffrage =
            (uint8_t) (strchr(LETTERS, invited ? 'g' : tolower(cluster[i])) - LETTERS);
        ready |= (uint64_t) (isupper(cluster[i]) != 0) << i;
    }
    now.attributes[0].name = "a";
    now.attributes[0].peer = "a:1";
    now.attributes[0].client = "a:2";
    return change_plan(&now, &change, ready, &next, &report);
}

TEST(test_change_is_made_or_refused_by_its_rules)
{
    static const struct {
        const char *cluster;
        uint8_t kind;
        uint32_t member; /* ADD: the suffrage */
        uint8_t rules;
        const char *result;
    } cases[] = {
        {"VVv", CHANGE_REMOVE, 3, RULES_ROOM, "vv"},
        {"VVV", CHANGE_REMOVE, 3, RULES_ROOM, "ERR_ROOM"},
        {"VVV", CHANGE_REMOVE, 3, RULES_ETCD, "vv"},
        {"VVv", CHANGE_REMOVE, 1, RULES_ETCD, "ERR_ROOM"},
        {"VVv", CHANGE_REMOVE, 1, RULES_FORCE, "vv"},
        {"VVVV", CHANGE_REMOVE, 2, RULES_ROOM, "vvv"},
        {"VVVB", CHANGE_REMOVE, 2, RULES_ROOM, "vvv"},
        {"VB", CHANGE_REMOVE, 1, RULES_ROOM, "v"},
        {"VbL", CHANGE_REMOVE, 1, RULES_FORCE, "ERR_LAST_VOTER"},
        {"VVV", CHANGE_REMOVE, 4, RULES_ROOM, "ERR_MEMBER_UNKNOWN"},
        {"VVv", CHANGE_REPLACE, 3, RULES_ROOM, "vvb"},
        {"VVVv", CHANGE_REPLACE, 4, RULES_ROOM, "vvvg"},
        {"VVvB", CHANGE_REPLACE, 3, RULES_ROOM, "vvvb"},
        {"Vl", CHANGE_REPLACE, 2, RULES_ROOM, "vl"},
        {"VBbL", CHANGE_PROMOTE, 0, RULES_ROOM, "ERR_MEMBER_BEHIND"},
        {"VBBB", CHANGE_PROMOTE, 0, RULES_ROOM, "vvvb"},
        {"VGg", CHANGE_PROMOTE, 0, RULES_ROOM, "vvg"},
        {"VVVVVVBBB", CHANGE_PROMOTE, 0, RULES_ROOM, "vvvvvvvbb"},
        {"VVVVVVVL", CHANGE_PROMOTE, 8, RULES_FORCE, "ERR_TOO_MANY_MEMBERS"},
        {"VVVl", CHANGE_PROMOTE, 4, RULES_ETCD, "ERR_MEMBER_BEHIND"},
        {"VVVl", CHANGE_PROMOTE, 4, RULES_FORCE, "ERR_MEMBER_BEHIND"},
        {"VVVi", CHANGE_PROMOTE, 4, RULES_FORCE, "ERR_MEMBER_BEHIND"},
        {"VVV", CHANGE_PROMOTE, 1, RULES_ROOM, "ERR_MEMBER_VOTES"},
        {"VVv", CHANGE_ADD, SUFFRAGE_STANDBY, RULES_ROOM, "vvvb"},
        {"VVv", CHANGE_ADD, SUFFRAGE_STAGING, RULES_ETCD, "ERR_ROOM"},
        {"VVv", CHANGE_ADD, SUFFRAGE_LEARNER, RULES_ETCD, "ERR_ROOM"},
        {"VVVv", CHANGE_ADD, SUFFRAGE_STAGING, RULES_ETCD, "vvvvg"},
        {"VVVi", CHANGE_ADD, SUFFRAGE_STAGING, RULES_ETCD, "vvvgg"},
        {"V", CHANGE_ADD, SUFFRAGE_STAGING, RULES_ETCD, "vg"},
        {"Vi", CHANGE_ADD, SUFFRAGE_STAGING, RULES_ETCD, "ERR_TOO_FEW_STARTED"},
        {"VL", CHANGE_ADD, SUFFRAGE_LEARNER, RULES_ETCD, "ERR_TOO_MANY_LEARNERS"},
        {"V", CHANGE_ADD, SUFFRAGE_VOTER, RULES_FORCE, "ERR_INVALID"},
        {"Vlllllllllllllll", CHANGE_ADD, SUFFRAGE_STANDBY, RULES_ROOM, "ERR_TOO_MANY_MEMBERS"},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char result[NODES_MAX] = "";
        int err = plan(cases[i].cluster,
                       (struct change){.kind = cases[i].kind,
                                       .rules = cases[i].rules,
                                       .member = cases[i].member,
                                       .attributes.suffrage = (uint8_t) cases[i].member});
        for (uint32_t k = 0; err == OK && k < next.members.count; k++) {
            result[k] = LETTERS[next.attributes[k].suffrage];
        }
        if (strcmp(err == OK ? result : err_name(err), cases[i].result) != 0) {
            fail_msg("case %zu, %s: %s %s", i, cases[i].cluster, err_name(err), result);
        }
    }
}

TEST(test_change_heir_keeps_the_texts_and_nobody_shares_them)
{
    assert_ok(plan("vVV",
                   (struct change){.kind = CHANGE_REPLACE, .member = 1, .attributes.peer = "b:1"}));
    assert_string_equal(configuration_member(&next, 4)->name, "a");
    assert_string_equal(configuration_member(&next, 4)->peer, "b:1");
    assert_null(configuration_key(&next, 4));
    struct change update = {.kind = CHANGE_UPDATE, .member = 3, .attributes.peer = "a:2"};
    assert_int_equal(plan("VVv", update), ERR_MEMBER_ADDRESS);
    assert_int_equal(report.member, 1);
    update.attributes.peer = "c:1";
    assert_ok(plan("VVv", update));
    assert_int_equal(plan("VVV", update), ERR_ROOM);
    update.attributes.name = "a";
    assert_int_equal(plan("VVv", update), ERR_MEMBER_NAME);
    update.attributes.name = "two\nlines";
    assert_int_equal(plan("VVv", update), ERR_INVALID);
}

/* C12. */
TEST(test_change_id_names_one_disk)
{
    assert_ok(plan("VVv", (struct change){.kind = CHANGE_JOIN, .member = 3, .key = {{9}}}));
    assert_int_equal(report.member, 4);
    next.first_leader = 1;
    assert_true(configuration_follows(&next, &now));
    now.retired = 4;
    assert_false(configuration_follows(&next, &now));
    now.retired = 0;
    next.members.ids[2] = 3;
    assert_false(configuration_follows(&next, &now));
}

TEST(test_change_configuration_cut_short_does_not_decode)
{
    uint8_t bytes[CONFIGURATION_SIZE_MAX];
    assert_ok(plan("VLi", (struct change){.kind = CHANGE_UPDATE, .member = 2}));
    size_t size = configuration_encode(&next, bytes);
    for (size_t cut = 0; cut < size; cut++) {
        assert_int_equal(configuration_decode(bytes_of(bytes, cut), &now), ERR_MALFORMED);
    }
    assert_ok(configuration_decode(bytes_of(bytes, size), &now));
    assert_string_equal(now.attributes[0].client, "a:2");
    assert_true(now.attributes[1].moved && now.attributes[2].invited);
}

TEST(test_change_priority_is_stored_inherited_and_moves_no_address)
{
    struct change change = {.kind = CHANGE_UPDATE,
                            .member = 1,
                            .sets_priority = true,
                            .attributes = {.has_priority = true, .priority = PRIORITY_MAX + 1}};
    uint8_t bytes[CONFIGURATION_SIZE_MAX];
    assert_int_equal(plan("VVV", change), ERR_INVALID);
    change.attributes.priority = PRIORITY_MAX;
    assert_ok(plan("VVV", change));
    assert_ok(configuration_decode(bytes_of(bytes, configuration_encode(&next, bytes)), &now));
    assert_int_equal(now.attributes[0].priority, PRIORITY_MAX);
    assert_false(now.attributes[0].moved);
    assert_false(now.attributes[1].has_priority);

    const struct change heal = {.kind = CHANGE_JOIN, .member = 1, .key = {{9}}};
    assert_ok(change_plan(&now, &heal, 6, &next, &report));
    assert_true(configuration_member(&next, 4)->has_priority);
    assert_int_equal(configuration_member(&next, 4)->priority, PRIORITY_MAX);

    change.attributes.has_priority = false;
    assert_ok(change_plan(&now, &change, 7, &next, &report));
    assert_false(next.attributes[0].has_priority);
    assert_int_equal(next.attributes[0].priority, 0);
}

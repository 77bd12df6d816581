/*
 * test_heal.c - what a node decides when it cannot serve from its data directory.
 */
#include <string.h>

#include "base/err.h"
#include "base/mem.h"
#include "kv/membership/heal.h"
#include "tests/support/test.h"

static struct heal_facts healthy_cluster(int cause)
{
    return (struct heal_facts) {.cause = cause, .automatic = true, .voters = 3};
}

static void expect_ask(struct heal_facts facts, const char *words)
{
    const struct heal_decision decision = heal_decide(&facts);
    assert_int_equal(decision.action, HEAL_ASK);
    assert_non_null(strstr(decision.obstacle, words));
}

TEST(test_heal_each_cause_has_its_action)
{
    static const struct {
        int cause;
        enum heal_action action;
    } cases[] = {
        {ERR_CORRUPT, HEAL_REPLACE},       {ERR_STALE, HEAL_REPLACE}, {ERR_DIVERGED, HEAL_REPLACE},
        {ERR_STATE_DAMAGED, HEAL_REBUILD}, {ERR_EMPTY, HEAL_ASK},     {ERR_IO, HEAL_STOP},
        {ERR_NO_SPACE, HEAL_STOP},         {ERR_VERSION, HEAL_STOP},  {ERR_FORKED, HEAL_STOP},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct heal_facts facts = healthy_cluster(cases[i].cause);
        assert_int_equal(heal_decide(&facts).action, cases[i].action);
    }
}

TEST(test_heal_only_voter_keeps_its_data)
{
    struct heal_facts facts = healthy_cluster(ERR_CORRUPT);
    facts.voters = 1;
    assert_int_equal(heal_decide(&facts).action, HEAL_NEEDS_COPY);
    facts.voters = 0; /* an observer */
    assert_int_equal(heal_decide(&facts).action, HEAL_REPLACE);
}

TEST(test_heal_emptied_sole_founder_is_not_told_to_repair_the_cluster)
{
    struct heal_facts facts = healthy_cluster(ERR_EMPTY);
    facts.voters = 1;
    assert_int_equal(heal_decide(&facts).action, HEAL_ASK);
}

TEST(test_heal_each_obstacle_is_named)
{
    struct heal_facts facts = healthy_cluster(ERR_CORRUPT);
    facts.evidence_count = HEAL_EVIDENCE_MAX - 1;
    assert_int_equal(heal_decide(&facts).action, HEAL_REPLACE);
    facts.evidence_count++;
    expect_ask(facts, "too often");
    facts.log_foreign = true;
    expect_ask(facts, "the wrong one");
    facts.log_unmounted = true;
    expect_ask(facts, "mounting");
    facts.in_memory = true;
    expect_ask(facts, "in memory");
    facts.key_lost = true;
    expect_ask(facts, "key is lost");
    facts.member_file_lost = true;
    expect_ask(facts, "'members' file is missing");
    facts.automatic = false;
    expect_ask(facts, "node.heal is ask");
}

TEST(test_heal_rebuild_waits_for_a_person_if_told_to_or_after_repeated_damage)
{
    expect_ask((struct heal_facts) {.cause = ERR_STATE_DAMAGED}, "node.heal is ask");
    expect_ask((struct heal_facts) {.cause = ERR_STATE_DAMAGED,
                                    .automatic = true,
                                    .evidence_count = HEAL_EVIDENCE_MAX},
               "too often");
}

/* Each letter is an event, five seconds after the last: a read fails (f), or the peers are sound
 * (P) or not (p). */
TEST(test_heal_errno_is_damage_only_if_it_lasts_and_follows_sound_peers)
{
    static const struct {
        const char *events;
        bool is_damage;
    } cases[] = {
        {"", false},     {"PPP", false},  {"fffff", false}, {"Pff", false},
        {"Pfff", true},  {"fPf", true},   {"fPfP", true},   {"fffP", false},
        {"fPpf", false}, {"fPfp", false}, {"fPfpP", false}, {"fPfpPf", true},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct heal_doubt doubt = {0};
        uint64_t now_us = 0;
        for (const char *event = cases[i].events; *event != '\0'; event++) {
            now_us += HEAL_DOUBT_US / 2;
            if (*event == 'f') {
                heal_doubt_read_failed(&doubt, now_us);
            } else {
                heal_doubt_peers(&doubt, *event == 'P', now_us);
            }
        }
        assert_int_equal(heal_doubt_is_damage(&doubt), cases[i].is_damage);
    }
}

TEST(test_heal_pauses_grow_to_a_limit)
{
    struct heal_doubt doubt = {0};
    heal_doubt_read_failed(&doubt, 1);
    assert_int_equal(heal_doubt_pause_us(&doubt, 1), 1000000);
    assert_int_equal(heal_doubt_pause_us(&doubt, 10000001), 5000000);
    assert_int_equal(heal_doubt_pause_us(&doubt, UINT32_MAX), HEAL_PAUSE_MAX_US);
}

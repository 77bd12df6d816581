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

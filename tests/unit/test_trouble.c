/*
 * test_trouble.c - every cell of the table that turns findings about a store into its trouble.
 */
#include "kv/membership/trouble.h"
#include "tests/support/test.h"

enum { SECOND_US = 1000 * 1000 };

static const char kind_letters[] = "NUARB";

static struct trouble trouble_of(enum trouble_kind kind)
{
    static const enum finding first[TROUBLE_KINDS] = {
        FOUND_CLEAN_PASS, FOUND_ERRNO, FOUND_FILE_LOST, FOUND_BAD_BYTES, FOUND_BROKEN};
    struct trouble t = {0};
    assert_true(trouble_note(&t, first[kind], SECOND_US));
    assert_int_equal(t.kind, kind);
    return t;
}

TEST(test_trouble_each_finding_has_its_effect_on_each_kind)
{
    /* Each finding has the kinds that result from N, U, A, R and B. A dash is an ignored one. */
    static const char *const expected[FINDINGS] = {
        [FOUND_ERRNO] = "UU---",     [FOUND_FILE_LOST] = "AA---", [FOUND_BAD_BYTES] = "RR-R-",
        [FOUND_BROKEN] = "BBBBB",    [FOUND_ALL_FILES] = "--N--", [FOUND_CLEAN_PASS] = "NN-N-",
        [FOUND_NEW_STORE] = "NNNNN",
    };
    for (enum finding finding = 0; finding < FINDINGS; finding++) {
        char seen[TROUBLE_KINDS + 1] = {0};
        for (enum trouble_kind kind = 0; kind < TROUBLE_KINDS; kind++) {
            struct trouble t = trouble_of(kind);
            if (trouble_note(&t, finding, 2 * (uint64_t) SECOND_US)) {
                seen[kind] = kind_letters[t.kind];
            } else {
                seen[kind] = '-';
                assert_int_equal(t.kind, kind);
            }
            assert_int_equal(t.doubt.since_us != 0, t.kind == TROUBLE_UNREADABLE);
        }
        assert_string_equal(seen, expected[finding]);
    }
}

TEST(test_trouble_errno_is_final_only_if_it_lasts_beside_sound_peers)
{
    struct trouble t = trouble_of(TROUBLE_UNREADABLE);
    heal_doubt_peers(&t.doubt, true, SECOND_US);
    assert_true(trouble_note(&t, FOUND_ERRNO, HEAL_DOUBT_US));
    assert_false(trouble_is_final(&t, UINT64_MAX)); /* Time alone proves nothing. */
    assert_true(trouble_note(&t, FOUND_ERRNO, SECOND_US + HEAL_DOUBT_US));
    assert_true(trouble_is_final(&t, SECOND_US + HEAL_DOUBT_US));
}

TEST(test_trouble_clean_pass_starts_the_clock_over)
{
    struct trouble t = trouble_of(TROUBLE_UNREADABLE);
    assert_true(trouble_note(&t, FOUND_CLEAN_PASS, HEAL_DOUBT_US));
    assert_true(trouble_note(&t, FOUND_ERRNO, HEAL_DOUBT_US + 1));
    assert_int_equal(t.doubt.since_us, HEAL_DOUBT_US + 1);
}

TEST(test_trouble_of_another_kind_is_final_after_its_wait)
{
    for (enum trouble_kind kind = 0; kind < TROUBLE_KINDS; kind++) {
        struct trouble t = trouble_of(kind);
        t.wait_until_us = HEAL_DOUBT_US;
        assert_false(trouble_is_final(&t, HEAL_DOUBT_US - 1));
        assert_int_equal(trouble_is_final(&t, HEAL_DOUBT_US), kind > TROUBLE_UNREADABLE);
    }
}

/*
 * test_cut_space.c - sets of cuts up to symmetry, against numbers that are known.
 *
 * run-tests: long, but also in asan-test
 */
#include <stdlib.h>

#include "lab/compare/cut_space.h"
#include "tests/support/test.h"

static uint32_t count_of(uint32_t nodes, bool marked)
{
    struct cut_class *classes;
    uint32_t count = cut_space_classes(nodes, marked, &classes);
    free(classes);
    return count;
}

/* OEIS A000273: digraphs on n unlabelled nodes; and with a marked node, by Burnside's lemma. */
TEST(test_cut_space_orbits_are_as_many_as_digraphs)
{
    static const uint32_t digraphs[] = {0, 0, 3, 16, 218, 9608};
    static const uint32_t marked[] = {0, 0, 4, 36, 752, 45960};
    for (uint32_t nodes = 2; nodes <= CUT_NODES_MAX; nodes++) {
        assert_int_equal(count_of(nodes, false), digraphs[nodes]);
        assert_int_equal(count_of(nodes, true), marked[nodes]);
    }
}

TEST(test_cut_space_orbits_are_a_partition)
{
    for (uint32_t nodes = 2; nodes <= CUT_NODES_MAX; nodes++) {
        for (int marked = 0; marked <= 1; marked++) {
            struct cut_class *classes;
            uint32_t renamings = 1;
            uint64_t sum = 0;
            uint32_t count = cut_space_classes(nodes, marked != 0, &classes);
            for (uint32_t i = marked ? 1 : 0; i < nodes; i++) {
                renamings *= nodes - i;
            }
            for (uint32_t i = 0; i < count; i++) {
                sum += classes[i].size;
                assert_int_equal(renamings % classes[i].size, 0);
                assert_true(i == 0 || classes[i].cuts > classes[i - 1].cuts);
            }
            assert_int_equal(sum, UINT64_C(1) << cut_space_links(nodes));
            free(classes);
        }
    }
}

TEST(test_cut_space_bits_are_all_pairs_once)
{
    for (uint32_t nodes = 2; nodes <= CUT_NODES_MAX; nodes++) {
        uint32_t all = 0;
        for (uint32_t a = 1; a <= nodes; a++) {
            for (uint32_t b = 1; b <= nodes; b++) {
                if (a != b) {
                    uint32_t bit = UINT32_C(1) << cut_space_bit(nodes, a, b);
                    assert_int_equal(all & bit, 0);
                    all |= bit;
                }
            }
        }
        assert_int_equal(all, (UINT32_C(1) << cut_space_links(nodes)) - 1);
    }
}

TEST(test_cut_space_core_has_a_hub)
{
    for (uint32_t cuts = 0; cuts < UINT32_C(1) << 20; cuts += 77) {
        assert_true(!cut_space_has_core(5, cuts) || cut_space_has_hub(5, cuts));
    }
    for (uint32_t cuts = 0; cuts < 64; cuts++) { /* of three, a pair is both */
        assert_int_equal(cut_space_has_core(3, cuts), cut_space_has_hub(3, cuts));
    }
}

TEST(test_cut_space_core_needs_links_both_ways)
{
    assert_int_equal(cut_space_core(5, 0), 31);
    assert_true(cut_space_has_core(5, 0));
    /* One direction is enough to part two nodes; the other three are still a majority. */
    uint32_t cuts = UINT32_C(1) << cut_space_bit(5, 1, 2);
    assert_int_equal(cut_space_core(5, cuts), 29); /* all but node 2 */
    assert_true(cut_space_has_core(5, cuts));
    /* A ring has no three that are linked to each other. */
    uint32_t ring = 0;
    for (uint32_t a = 1; a <= 5; a++) {
        uint32_t b = (a + 1) % 5 + 1;
        ring |= UINT32_C(1) << cut_space_bit(5, a, b);
    }
    assert_false(cut_space_has_core(5, ring));
    assert_true(cut_space_has_hub(5, ring)); /* but each has two neighbours */
    assert_false(cut_space_has_hub(3, 63));
    assert_false(cut_space_has_core(3, 63));
    assert_true(cut_space_has_core(3, 63 & ~(UINT32_C(1) << cut_space_bit(3, 1, 2)) &
                                          ~(UINT32_C(1) << cut_space_bit(3, 2, 1))));
}

/*
 * test_etcd_revisions.c - when two answers to Status prove that members have diverged.
 */
#include "base/mem.h"
#include "lab/real/etcd/etcd_revisions.h"
#include "tests/support/test.h"

TEST(test_etcd_revisions_differ_only_between_repeated_answers_at_one_index)
{
    static const struct {
        uint32_t node;
        struct etcd_position position;
        uint32_t contradicts;
    } answers[] = {
        {1, {9, 9, 5, 0}, 0},   {1, {9, 9, 5, 0}, 0},   /* Index 9 has revision 5. */
        {2, {9, 9, 4, 0}, 0},   {2, {9, 9, 5, 0}, 0},   /* One answer may mix two moments. */
        {2, {10, 9, 6, 0}, 0},  {2, {10, 9, 6, 0}, 0},  /* Entry 10 is partly applied. */
        {2, {10, 10, 6, 0}, 0}, {2, {10, 10, 6, 0}, 0}, /* Node 2 is ahead. */
        {3, {9, 9, 4, 0}, 0},   {3, {9, 9, 4, 0}, 1},   /* Node 3 has skipped a write. */
    };
    struct etcd_revisions r = {0};
    for (size_t i = 0; i < ARRAY_SIZE(answers); i++) {
        assert_int_equal(etcd_revisions_take(&r, answers[i].node, answers[i].position),
                         answers[i].contradicts);
    }
}

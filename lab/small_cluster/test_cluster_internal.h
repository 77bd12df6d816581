/*
 * test_cluster_internal.h - what the loop of a test cluster shows to its checks.
 */
#ifndef SYNOD_LAB_SMALL_CLUSTER_TEST_CLUSTER_INTERNAL_H
#define SYNOD_LAB_SMALL_CLUSTER_TEST_CLUSTER_INTERNAL_H

#include "lab/small_cluster/test_cluster.h"

struct test_read {
    uint32_t node;
    uint64_t floor;     /* test_cluster_floor when it was asked for */
    int err;            /* ERR_AGAIN: pending */
    uint64_t index;
};

struct test_chosen {
    uint32_t crc;
    uint64_t command;
};

/* Records the first failure. */
void test_cluster_fail(struct test_cluster *t, const char *property, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* R6, P14: is what this message promises true of the sender's disk? */
void test_cluster_check_send(struct test_cluster *t, const struct test_node *n,
                             const struct message *m);

/* R1: has another node led this epoch? */
void test_cluster_check_leader(struct test_cluster *t, const struct consensus_status *status);

/* R5, P1: the node applies its log up to `commit`, and must find there what the others found. */
void test_cluster_apply(struct test_cluster *t, struct test_node *n, uint64_t commit);

/* R9: returns the end of the prefix in which each slot is known to be chosen by some node. */
uint64_t test_cluster_floor(const struct test_cluster *t);

/* R9: notes the read points, which must cover the floors of their reads. */
void test_cluster_take_reads(struct test_cluster *t, const struct ready *ready);

#endif

/*
 * seed.h - lets `make soak` give a random test other seeds.
 */
#ifndef SYNOD_TESTS_SUPPORT_SEED_H
#define SYNOD_TESTS_SUPPORT_SEED_H

#include <stdint.h>

/* Returns what SYNOD_SEED adds to the seeds of a test, or 0 if it is not set. */
uint64_t seed_offset(void);

#endif

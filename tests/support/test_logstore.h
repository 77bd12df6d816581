/*
 * test_logstore.h - a log under test: opened, filled, crashed, and what it holds as text.
 */
#ifndef SYNOD_TESTS_SUPPORT_TEST_LOGSTORE_H
#define SYNOD_TESTS_SUPPORT_TEST_LOGSTORE_H

#include <stdbool.h>
#include <stdint.h>

#include "kv/disk/log/logstore.h"
#include "tests/support/test_store.h"

struct test_logstore {
    struct test_store *rows;        /* where its rows are; closed while the log is open */
    struct logstore *log;           /* NULL: closed */
    uint8_t engine;                 /* raft; change it before the log is made */
    struct logstore_recovery found; /* by the last test_logstore_recover */
};

/* Of cmocka, for each test; and for TEST_VARIANTS: segments, LevelDB, the simulator's model disk.
 * The log is closed at the end. */
int test_logstore_setup(void **state);
int test_logstore_teardown(void **state);
const char *test_logstore_choose(uint32_t i);

/* Node 2, with the longest name there is. */
struct identity test_logstore_identity(const struct test_logstore *t);

/* Closes the log and opens it; test_logstore_open must succeed. */
MUST_USE int test_logstore_try_open(struct test_logstore *t, bool create);
void test_logstore_open(struct test_logstore *t, bool create);
void test_logstore_close(struct test_logstore *t);

/* Whether the last open or recovery failed with a line that has this text in it. */
bool test_logstore_says(const struct test_logstore *t, const char *text);

/* Recovers from index `from` on into `found`; must succeed. */
void test_logstore_recover(struct test_logstore *t, uint64_t from);

/* Writes one log_write and frees it. */
MUST_USE int test_logstore_write(struct test_logstore *t, struct log_write *w);

/* Appends the entries [first, last] of an epoch, each numbered epoch * 1000000 + index. */
void test_logstore_append(struct test_logstore *t, uint64_t epoch, uint64_t first, uint64_t last);

/* What the log holds as text, or the name of the error. "1@1 2@1": entries as index@epoch, with "!"
 * behind one that test_logstore_append did not make; then " |p3=9" for promises. Valid until the
 * next call. */
const char *test_logstore_contents(struct test_logstore *t, uint64_t from);

/* The same of logstore_read. */
const char *test_logstore_read(struct test_logstore *t, uint64_t first, uint64_t last,
                               uint64_t bytes_max);

static inline struct log_pos pos_of(uint64_t index, uint64_t epoch)
{
    return (struct log_pos){.index = index, .epoch = epoch};
}

#endif

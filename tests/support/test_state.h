/*
 * test_state.h - the state machine under test, with a disk and a log.
 *
 *     TEST_FIXTURE(test_state_setup, test_state_teardown)
 *     assert_int_equal(put("a", "1"), 2);                       the revision
 *     assert_string_equal(answer(API_PUT("a", "2")), "put rev=3\n");
 *     settle();                                                 all is on the disk
 *     restart();                                                from there; the log is played again
 *
 * There is one at a time, so the functions have plain names. They bring the rows that it waits for.
 * Everything that cannot fail in a right program ends the test by ASSERT. A message is a pointer to
 * a generated struct (lab/support/api_make.h).
 */
#ifndef SYNOD_TESTS_SUPPORT_TEST_STATE_H
#define SYNOD_TESTS_SUPPORT_TEST_STATE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buf.h"
#include "kv/state/state.h"

struct test_row {
    struct bytes key;
    struct bytes value;
};

struct test_state {
    struct state *s;
    struct state_options options;
    uint64_t expected_bytes; /* what a restart tells footprint_expect_rows */
    struct test_row *rows; /* the disk, in key order */
    uint32_t rows_count;
    struct command *log; /* entry i has index i + 1 and one command */
    uint32_t log_count;
    uint64_t sequence;  /* of the node's session */
    uint64_t fetched;   /* rows brought from the disk */
    uint64_t again;     /* times that ERR_AGAIN came */
    struct arena arena; /* of commands and texts; a test may reset it */

    /* For the test to set. */
    struct caller reader;        /* who makes the reads */
    void (*on_pause)(void *ctx); /* called between the steps of a command */
    void *on_pause_ctx;
};

extern struct test_state test;

/* A new one with an empty disk, in place of the one before. Set-up and tear-down of cmocka: one
 * without a cache. */
void test_state_begin(size_t cache_bytes_max);
int test_state_setup(void **state);
int test_state_teardown(void **state);

/* The message as the next command of the node's session; applied as the next entry. The result is
 * the caller's, and complete. Quiet: without asking for an answer. */
struct command command_of(const void *message);
struct state_result *apply(const struct command *command);
void apply_quiet(const struct command *command);
struct state_result *append(const struct command *command, bool want_result); /* may not be done */

/* Reads; the result may not be done, and complete sees to that. Returns res. */
struct state_result *look(const void *message);
struct state_result *complete(struct state_result *res);
/* One step, with at most so many of the missing rows. */
void result_advance(struct state_result *res, uint32_t rows);

/* What a complete result says (api_text), or the name of its error. Frees the result. */
const char *text_of(struct state_result *res);
/* That of a command and of a read. */
const char *answer(const void *message);
const char *found(const void *message);

/* Short forms. Put and del(end "": one key) return the revision of the header, compact the
 * error of the result. */
int64_t put(const char *key, const char *value);
int64_t del(const char *key, const char *end);
int compact(int64_t revision);

/* Brings the rows that a command waits for; returns how many. */
uint32_t provide(void);

/* The record's row on the disk; a new blob, or NULL. */
struct blob *row_of(struct revision revision);
void set_row(struct bytes key, struct bytes value);
void remove_row(struct bytes key);
/* The rows [first, end) of the disk as a chunk of a snapshot; a new value. */
struct value *chunk_of(uint32_t first, uint32_t end);
/* Records on the disk. */
uint32_t records(void);

/* Writes a flush if there is something to write; false: nothing. */
bool flush(void);
/* Writes the rows of a flush to the disk, without state_flush_done. */
void write_flush(const struct state_flush *f);
/* Sweeps to the end and flushes until nothing is left to do. */
void settle(void);

/* Makes a state machine from the disk. Errors: of the restore; *ret_s untouched then. */
int restore(struct state **ret_s);
/* Replaces the state machine by one restored from the disk, and plays the log from there. */
void restart(void);

#endif

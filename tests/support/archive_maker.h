/*
 * archive_maker.h - writes an archive as an archiver would, from commands that a test makes up.
 * Everything aborts on failure.
 */
#ifndef SYNOD_TESTS_SUPPORT_ARCHIVE_MAKER_H
#define SYNOD_TESTS_SUPPORT_ARCHIVE_MAKER_H

#include "consensus/value.h"
#include "tools/offline/archive/archive_writer.h"
#include "tools/offline/archive/past.h"
#include "tests/support/tempdir.h"

struct archive_maker {
    char dir[TEMPDIR_PATH_MAX];
    struct archive_writer writer;
    struct value_builder entry; /* the commands of the next entry */
    struct buf run;             /* the entries of the next block */
    uint32_t count;
    uint64_t now_us; /* the time of the next block or base */
};

/* Makes an archive of an empty cluster, with a base and a block at time 1000. */
void archive_maker_init(struct archive_maker *a, const struct archive_history *history);
void archive_maker_release(struct archive_maker *a);

/* Adds a command to the next entry. The payload of `command` is replaced by `message`. */
void archive_maker_command(struct archive_maker *a, struct command command, const void *message);
/* Ends the entry; without commands, it is a no-op. */
void archive_maker_entry(struct archive_maker *a);
/* Appends the entries as a block of the time now_us. The revision may be 0. */
void archive_maker_block(struct archive_maker *a, int64_t revision, uint64_t state_hash);

/* Adds a base with the state of `from`, which it frees, as of the entry `index`. NULL: with an
 * empty state. */
void archive_maker_base(struct archive_maker *a, struct past *from, uint64_t index);

/* Opens a moment, with the archive's own directory for the temporary file. */
MUST_USE int archive_maker_past(const struct archive_maker *a, struct archive_target target,
                                struct past **ret_past, struct error *error);

#endif

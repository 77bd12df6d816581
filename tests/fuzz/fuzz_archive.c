/*
 * fuzz_archive.c - an archive with any entries, blocks, gaps and bases, and then any damage.
 *
 * The input is a program for the writer, so the checksums are right unless it says otherwise. A
 * moment that is given has the revision that was asked for, and is a sound state. A refusal has one
 * line. An archiver can resume from whatever is there.
 *
 * run-tests: 1000 inputs
 */
#include "tests/fuzz/fuzz.h"

#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "kv/state/state.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/archive_maker.h"

enum { STEPS_MAX = 48 };

static const struct archive_history history = {.cluster = 7};

static void add_command(struct archive_maker *a, struct fuzz_input *in)
{
    struct command command = {.tag = fuzz_next(in)};
    command.session = fuzz_next(in) % 3;
    command.sequence = 1 + fuzz_next(in) % 8;
    command.payload = fuzz_bytes(in, fuzz_next(in) % 32);
    ASSERT(value_builder_add(&a->entry, &command) == OK);
}

static void add_base(struct archive_maker *a)
{
    struct past *past = NULL;
    if (archive_maker_past(a, (struct archive_target) {0}, &past, NULL) != OK) {
        past = NULL;
    }
    archive_maker_base(a, past, a->writer.tail.last);
}

static void write_step(struct archive_maker *a, struct fuzz_input *in)
{
    const uint8_t step = fuzz_next(in);
    const uint8_t number = step / 16;
    switch (step % 16) {
    case 0:
    case 1:
        add_command(a, in);
        break;
    case 2:
        ASSERT(archive_writer_finish(&a->writer, NULL) == OK);
        break;
    case 3:
        add_base(a);
        break;
    case 4:
        ASSERT(archive_writer_begin(&a->writer, &history, a->writer.tail.last + 1, NULL) == OK);
        break;
    case 5: /* a block whose entries and revision may be wrong */
        ASSERT(buf_append_bytes(&a->run, fuzz_bytes(in, number)) == OK);
        archive_maker_block(a, fuzz_next(in) % 8, 0);
        break;
    default:
        archive_maker_command(a, (struct command) {.tag = TAG_PUT},
                              API_PUT(bytes_of(&number, 1), "value"));
        archive_maker_entry(a);
        a->now_us = 1000 + 100 * (uint64_t) number;
        archive_maker_block(a, 0, 0);
    }
}

static void damage(const struct archive_maker *a, struct bytes how)
{
    char path[TEMPDIR_PATH_MAX];
    if (!tempdir_find(a->dir, "0", NULL, how.data[0] % 8, path)) {
        return;
    }
    const size_t at = (how.data[1] + 256U * how.data[2]) % file_size(path);
    if (how.data[3] == 0) {
        ASSERT(unlink(path) == 0);
    } else if (how.data[3] < 64) {
        file_cut(path, at);
    } else {
        file_flip(path, at, how.data[3]);
    }
}

static int restore_row(void *ctx, struct bytes key, struct bytes value)
{
    return state_restore_row(ctx, key, value);
}

static void read_moment(const struct archive_maker *a, struct archive_target target)
{
    struct past *past = NULL;
    struct error error = {0};
    if (archive_maker_past(a, target, &past, &error) != OK) {
        ASSERT(error.code != OK);
        ASSERT(strchr(error_line(&error).text, '\n') == NULL);
        return;
    }
    struct snapshot_file file = past_as_snapshot_take(past);
    struct state *s = state_new(&(struct state_options) {.sessions_max = 64});
    ASSERT(snapshot_file_rows(&file, restore_row, s, NULL) == OK);
    ASSERT(state_restore_done(s) == OK);
    ASSERT(target.revision == 0 || state_revision(s) == target.revision);
    state_free(s);
    snapshot_file_release(&file);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = {data, size};
    const struct bytes how = fuzz_bytes(&in, 5);
    if (how.size < 5) {
        return 0;
    }
    struct archive_maker a;
    archive_maker_init(&a, &history);
    for (uint32_t i = 0; i < STEPS_MAX && in.left > 0; i++) {
        write_step(&a, &in);
    }
    damage(&a, how);
    const uint8_t number = how.data[4] / 3;
    const struct archive_target targets[] = {{0},
                                             {.revision = 1 + number % 16},
                                             {.time_us = 900 + 20 * (uint64_t) number}};
    read_moment(&a, targets[how.data[4] % 3]);
    ASSERT(archive_writer_resume(&a.writer, NULL) == OK);
    archive_maker_release(&a);
    return 0;
}

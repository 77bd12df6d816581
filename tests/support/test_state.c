/*
 * test_state.c - see test_state.h.
 */
#include "tests/support/test_state.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "kv/disk/store.h"
#include "kv/state/footprint.h"
#include "kv/state/mvcc/key_table.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/api_text.h"

#define NODE_SESSION ((UINT64_C(7) << 32) | 3)

struct test_state test;

static void bytes_free(struct bytes b)
{
    free((void *) (uintptr_t) b.data);
}

static void end(void)
{
    if (test.options.sessions_max == 0) {
        return;
    }
    state_free(test.s);
    for (uint32_t i = 0; i < test.rows_count; i++) {
        bytes_free(test.rows[i].key);
        bytes_free(test.rows[i].value);
    }
    for (uint32_t i = 0; i < test.log_count; i++) {
        bytes_free(test.log[i].payload);
    }
    free(test.rows);
    free(test.log);
    arena_release(&test.arena);
    test = (struct test_state){0};
}

void test_state_begin(size_t cache_bytes_max)
{
    end();
    test = (struct test_state){.options = {.cache_bytes_max = cache_bytes_max, .sessions_max = 4}};
    test.s = state_new(&test.options);
    arena_init(&test.arena, 65536, SIZE_MAX);
}

static struct bytes bytes_dup(struct bytes b)
{
    return bytes_of(xmemdup(b.data, b.size), b.size);
}

int test_state_setup(void **state)
{
    (void) state;
    test_state_begin(0);
    return 0;
}

int test_state_teardown(void **state)
{
    (void) state;
    end();
    return 0;
}

/* ---- the disk ---- */

/* Where the row is, or would be. */
static uint32_t place_of(struct bytes key, bool *ret_there)
{
    uint32_t low = 0;
    uint32_t high = test.rows_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (bytes_compare(test.rows[middle].key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *ret_there = low < test.rows_count && bytes_equal(test.rows[low].key, key);
    return low;
}

struct value *chunk_of(uint32_t first, uint32_t end)
{
    struct buf b;
    buf_init(&b, SIZE_MAX);
    for (uint32_t i = first; i < end; i++) {
        ERR_IGNORE(buf_put_varint(&b, test.rows[i].key.size));
        ERR_IGNORE(buf_append_bytes(&b, test.rows[i].key));
        ERR_IGNORE(buf_put_varint(&b, test.rows[i].value.size));
        ERR_IGNORE(buf_append_bytes(&b, test.rows[i].value));
    }
    struct value *chunk = value_new_chunk(buf_bytes(&b));
    buf_release(&b);
    return chunk;
}

void set_row(struct bytes key, struct bytes value)
{
    bool there;
    uint32_t i = place_of(key, &there);
    if (there) {
        bytes_free(test.rows[i].value);
    } else {
        test.rows = xrealloc(test.rows, (test.rows_count + 1) * sizeof test.rows[0]);
        memmove(test.rows + i + 1, test.rows + i, (test.rows_count - i) * sizeof test.rows[0]);
        test.rows_count++;
        test.rows[i].key = bytes_dup(key);
    }
    test.rows[i].value = bytes_dup(value);
}

void remove_row(struct bytes key)
{
    bool there;
    uint32_t i = place_of(key, &there);
    if (there) {
        bytes_free(test.rows[i].key);
        bytes_free(test.rows[i].value);
        test.rows_count--;
        memmove(test.rows + i, test.rows + i + 1, (test.rows_count - i) * sizeof test.rows[0]);
    }
}

struct blob *row_of(struct revision revision)
{
    uint8_t key[STATE_ROW_KEY_SIZE];
    bool there;
    state_row_key(revision, key);
    uint32_t i = place_of(bytes_of(key, sizeof key), &there);
    test.fetched++;
    return there ? blob_copy(test.rows[i].value) : NULL;
}

uint32_t records(void)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < test.rows_count; i++) {
        count += test.rows[i].key.data[0] == 'r';
    }
    return count;
}

void write_flush(const struct state_flush *f)
{
    struct store_batch *batch = store_batch_new();
    struct bytes key;
    struct bytes value;
    size_t cursor = 0;
    bool removed;
    state_flush_fill(f, batch);
    while (store_batch_next(batch, &cursor, &key, &value, &removed)) {
        if (removed) {
            remove_row(key);
        } else {
            set_row(key, value);
        }
    }
    store_batch_free(batch);
}

bool flush(void)
{
    struct state_flush *f = state_flush_begin(test.s);
    if (f == NULL) {
        return false;
    }
    ASSERT(state_flush_index(f) == state_applied(test.s));
    write_flush(f);
    state_flush_done(test.s, f);
    return true;
}

void settle(void)
{
    bool more = true;
    while (more) {
        more = state_work(test.s, 3);
        more = flush() || more;
    }
}

static int restore_rows(struct state *s)
{
    int err = OK;
    for (uint32_t i = 0; i < test.rows_count && err == OK; i++) {
        err = state_restore_row(s, test.rows[i].key, test.rows[i].value);
    }
    return err == OK ? state_restore_done(s) : err;
}

/* The check of a backup has to judge all rows as a start does. */
int restore(struct state **ret_s)
{
    struct state *s = state_new(&test.options);
    struct state *check = state_new_for_check(test.options.sessions_max);
    footprint_expect_rows(s, test.expected_bytes);
    const int err = restore_rows(s);
    ASSERT(restore_rows(check) == err);
    ASSERT(state_keys(check) == state_keys(s));
    state_free(check);
    if (err != OK) {
        state_free(s);
        return err;
    }
    *ret_s = s;
    return OK;
}

/* ---- the log ---- */

uint32_t provide(void)
{
    const struct revision *wanted;
    uint32_t count = state_wanted(test.s, &wanted);
    struct revision *copy = xmemdup(wanted, count * sizeof copy[0]);
    for (uint32_t i = 0; i < count; i++) {
        ASSERT(i == 0 || revision_compare(copy[i - 1], copy[i]) < 0);
        struct blob *row = row_of(copy[i]);
        int err = state_provide(test.s, copy[i], row);
        ASSERT(err == OK);
        blob_unref(row);
    }
    free(copy);
    return count;
}

/* After ERR_AGAIN. */
static void provide_again(void)
{
    uint64_t hash = state_hash(test.s);
    uint32_t count = provide();
    ASSERT(count > 0);
    ASSERT(state_hash(test.s) == hash);
    test.again++;
}

/* Applies the entry at `index`, with the waits that it asks for. */
static struct state_result *play(uint64_t index, const struct command *command, bool want_result)
{
    struct state_result *res = NULL;
    int err = state_apply(test.s, index, command, want_result, &res);
    while (err == ERR_AGAIN || err == ERR_BUSY) {
        if (err == ERR_AGAIN) {
            provide_again();
        }
        if (test.on_pause != NULL && state_paused_command(test.s) != 0) {
            test.on_pause(test.on_pause_ctx);
        }
        err = state_apply(test.s, index, command, want_result, &res);
    }
    ASSERT(err == OK);
    ASSERT((res != NULL) == want_result);
    state_apply_done(test.s, index);
    return res;
}

struct state_result *append(const struct command *command, bool want_result)
{
    test.log = xrealloc(test.log, (test.log_count + 1) * sizeof test.log[0]);
    test.log[test.log_count] = *command;
    test.log[test.log_count].payload = bytes_dup(command->payload);
    test.log_count++;
    return play(test.log_count, command, want_result);
}

struct state_result *apply(const struct command *command)
{
    return complete(append(command, true));
}

void apply_quiet(const struct command *command)
{
    state_result_free(append(command, false));
}

void restart(void)
{
    struct state *s = NULL;
    int err = restore(&s);
    ASSERT(err == OK);
    state_free(test.s);
    test.s = s;
    for (uint64_t index = state_applied(s) + 1; index <= test.log_count; index++) {
        state_result_free(play(index, &test.log[index - 1], false));
    }
}

/* ---- requests ---- */

struct command command_of(const void *message)
{
    return (struct command){.tag = api_tag(message),
                            .session = NODE_SESSION,
                            .sequence = ++test.sequence,
                            .payload = api_bytes(message, &test.arena)};
}

struct state_result *look(const void *message)
{
    struct bytes request = api_bytes(message, &test.arena);
    struct state_result *res = NULL;
    int err = state_read(test.s, test.reader, api_tag(message), request, &res);
    while (err == ERR_AGAIN || err == ERR_BUSY) {
        if (err == ERR_AGAIN) {
            provide_again();
        }
        err = state_read(test.s, test.reader, api_tag(message), request, &res);
    }
    ASSERT(err == OK);
    return res;
}

void result_advance(struct state_result *res, uint32_t rows)
{
    for (uint32_t i = 0; i < res->missing && i < rows; i++) {
        struct blob *row = row_of(state_result_missing(res, i));
        state_result_provide(res, i, row);
        blob_unref(row);
    }
    state_result_step(test.s, res);
}

struct state_result *complete(struct state_result *res)
{
    while (!res->done) {
        result_advance(res, UINT32_MAX);
    }
    return res;
}

const char *answer(const void *message)
{
    const struct command command = command_of(message);
    return text_of(apply(&command));
}

const char *found(const void *message)
{
    return text_of(complete(look(message)));
}

/* Applies it; the revision that the answer says. */
static int64_t revision_of(const void *message)
{
    const struct command command = command_of(message);
    struct state_result *res = apply(&command);
    ASSERT(res->err == OK);
    int64_t revision = res->header->revision;
    state_result_free(res);
    return revision;
}

int64_t put(const char *key, const char *value)
{
    return revision_of(API_PUT(key, value));
}

int64_t del(const char *key, const char *end)
{
    return revision_of(API_DELETE(key, API_TO(end)));
}

int compact(int64_t revision)
{
    const struct command command = command_of(API_COMPACT(revision));
    struct state_result *res = apply(&command);
    int err = res->err;
    state_result_free(res);
    return err;
}

const char *text_of(struct state_result *res)
{
    ASSERT(res->done);
    const char *text = res->err == OK ? api_text(res->response, &test.arena) : err_name(res->err);
    state_result_free(res);
    return text;
}

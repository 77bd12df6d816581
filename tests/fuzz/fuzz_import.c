/*
 * fuzz_import.c - any bytes as the input of `synod import`.
 *
 * The input is refused with the number of a line, or each of its keys survives an export and
 * another import. The raw input has to survive that too, as a key and as a value.
 */
#include "tests/fuzz/fuzz.h"

#include "base/assert.h"
#include "tools/cli/transfer/key_lines.h"
#include "proto/rpc.pb-c.h"

static int import(struct bytes text, key_line_fn *fn, void *ctx)
{
    struct buf error;
    buf_init(&error, 4096);
    FILE *stream = fmemopen((void *) text.data, text.size, "r");
    ASSERT(stream != NULL);
    const int rc = key_lines_read(stream, fn, ctx, &error);
    if (rc != OK) {
        ASSERT(rc == ERR_INVALID);
        ASSERT(error.size > 5 && memcmp(error.data, "line ", 5) == 0);
    }
    ASSERT(fclose(stream) == 0);
    buf_release(&error);
    return rc;
}

static int expect_line(void *ctx, const struct key_line *line)
{
    struct key_line *expected = ctx;
    ASSERT(bytes_equal(line->key, expected->key));
    ASSERT(bytes_equal(line->value, expected->value));
    ASSERT(line->leased == expected->leased);
    expected->number = line->number;
    return OK;
}

static void expect_round_trip(struct key_line line)
{
    const Api__KeyValue kv = {.key = {line.key.size, (uint8_t *) line.key.data},
                              .value = {line.value.size, (uint8_t *) line.value.data},
                              .lease = line.leased};
    struct buf text;
    buf_init(&text, SIZE_MAX);
    key_lines_write(&text, &kv);
    line.number = 0;
    ASSERT(import(buf_bytes(&text), expect_line, &line) == OK);
    ASSERT(line.number == 1);
    buf_release(&text);
}

static int take_line(void *ctx, const struct key_line *line)
{
    uint64_t *last_number = ctx;
    ASSERT(line->number >= *last_number);
    *last_number = line->number;
    expect_round_trip(*line);
    return OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = bytes_of(data, size);
    uint64_t last_number = 1;
    if (size > 0) { /* Keys are never empty, and fmemopen may refuse an empty buffer. */
        ERR_IGNORE(import(input, take_line, &last_number));
        expect_round_trip((struct key_line) {.key = input, .value = input});
    }
    return 0;
}

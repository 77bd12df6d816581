/*
 * test_trace_read.c - what a node writes into its trace is what is read back.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "consensus/consensus.h"
#include "consensus/mark.h"
#include "consensus/message.h"
#include "kv/server/trace_json.h"
#include "lab/real/trace_read.h"
#include "tests/support/tempdir.h"
#include "tests/support/test.h"

enum { EVENTS_MAX = 64, ERROR_MAX = 1024 };

struct bench {
    char dir[TEMPDIR_PATH_MAX];
    char path[TEMPDIR_PATH_MAX + 16];
    struct trace_read *reader;
    struct trace_event events[EVENTS_MAX];
    uint32_t count;
    char text[ERROR_MAX];
};

static void emit(void *ctx, const struct trace_event *event)
{
    struct bench *b = ctx;
    if (b->count < EVENTS_MAX) {
        b->events[b->count] = *event;
    }
    b->count++;
}

static void bench_init(struct bench *b)
{
    memset(b, 0, sizeof *b);
    tempdir_make(b->dir);
    (void) snprintf(b->path, sizeof b->path, "%s/n1.trace", b->dir);
    b->reader = trace_read_new(b->path);
}

static void bench_release(struct bench *b)
{
    trace_read_free(b->reader);
    tempdir_remove(b->dir);
}

static int poll(struct bench *b)
{
    const struct trace_sink sink = {.emit = emit, .ctx = b};
    struct buf error;
    buf_init(&error, sizeof b->text - 1);
    int err = trace_read_poll(b->reader, &sink, &error);
    if (error.size > 0) {
        memcpy(b->text, error.data, error.size);
    }
    b->text[error.size] = '\0';
    return err;
}

static void assert_same(const struct trace_event *a, const struct trace_event *b)
{
    assert_int_equal(a->time_us, b->time_us);
    assert_int_equal(a->node, b->node);
    assert_int_equal(a->engine, b->engine);
    assert_int_equal(a->kind, b->kind);
    assert_int_equal(a->message, b->message);
    assert_int_equal(a->from, b->from);
    assert_int_equal(a->to, b->to);
    assert_int_equal(a->epoch, b->epoch);
    assert_int_equal(a->index, b->index);
    assert_int_equal(a->last, b->last);
    assert_int_equal(a->ctx, b->ctx);
    assert_int_equal(a->hash, b->hash);
    if (a->note == NULL) {
        assert_null(b->note);
    } else {
        assert_string_equal(a->note, b->note);
    }
}

static void assert_round_trip(const struct trace_event *event)
{
    struct trace_event back;
    struct buf line;
    buf_init(&line, 4096);
    assert_int_equal(trace_json_format(event, &line), OK);
    memset(&back, 0xaa, sizeof back);
    assert_int_equal(trace_read_line(bytes_of(line.data, line.size - 1), &back), OK);
    assert_same(event, &back);
    buf_release(&line);
}

/* Every kind, engine and message, with all fields and with none. */
TEST(test_trace_read_line_every_event_comes_back_equal)
{
    static const uint8_t messages[] = {0,
#define X(number, name, text) number,
                                       MESSAGE_MAP(X)
#undef X
    };
    for (uint8_t kind = 0; kind < TRACE_KINDS; kind++) {
        struct trace_event event = {.time_us = 1, .kind = kind};
        if (kind != TRACE_MARK) {
            assert_round_trip(&event);
        }
        event = (struct trace_event){.time_us = UINT64_MAX,
                                     .node = UINT32_MAX,
                                     .engine = engine_number(engine_at(kind % 3)),
                                     .kind = kind,
                                     .from = 1,
                                     .to = UINT32_MAX,
                                     .epoch = UINT64_MAX,
                                     .index = 1,
                                     .last = UINT64_MAX - 1,
                                     .ctx = UINT64_C(1) << 63,
                                     .hash = UINT64_C(0x00fedcba98765432),
                                     .note = mark_name(1)};
        for (size_t i = 0; i < ARRAY_SIZE(messages); i++) {
            event.message = messages[i];
            event.engine = messages[i] < MSG_PAXOS_PREPARE ? ENGINE_RAFT : ENGINE_MULTIPAXOS;
            assert_round_trip(&event);
        }
    }
    for (uint32_t mark = 0; mark < MARKS; mark++) {
        struct trace_event event = mark_event((enum mark) mark);
        event.time_us = mark + 1;
        assert_round_trip(&event);
    }
}

TEST(test_trace_read_poll_what_the_writer_flushes_is_read)
{
    struct bench b;
    struct trace_json *writer = NULL;
    struct error error = {0};
    bench_init(&b);
    for (uint32_t life = 0; life < 2; life++) {
        assert_int_equal(trace_json_new(b.path, &writer, &error), OK);
        struct trace_sink sink = trace_json_sink(writer);
        for (uint32_t i = 0; i < 10; i++) {
            const struct trace_event event = {.time_us = 100 + life * 10 + i,
                                              .node = 2,
                                              .engine = 1,
                                              .kind = TRACE_APPLY,
                                              .index = i,
                                              .hash = i};
            sink.emit(sink.ctx, &event);
        }
        trace_json_flush(writer);
        assert_int_equal(poll(&b), OK);
        assert_int_equal(b.count, (life + 1) * 10);
        trace_json_free(writer);
    }
    for (uint32_t i = 0; i < 20; i++) {
        assert_int_equal(b.events[i].time_us, 100 + i);
        assert_int_equal(b.events[i].index, i % 10);
    }
    bench_release(&b);
}

TEST(test_trace_read_message_of_the_engine_before_is_known)
{
    const char *line = "{\"t\":1,\"node\":1,\"engine\":\"raft\",\"event\":\"receive\","
                       "\"message\":\"accepted\",\"configuration\":2}";
    struct trace_event e;
    assert_int_equal(trace_read_line(bytes_str(line), &e), OK);
    assert_int_equal(e.message, MSG_PAXOS_ACCEPTED);
    assert_int_equal(e.configuration, 2);
}

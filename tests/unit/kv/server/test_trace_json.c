/*
 * test_trace_json.c - a trace into a pipe that is read late, or never.
 */
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "consensus/mark.h"
#include "kv/server/trace_json.h"
#include "tests/support/test.h"

/* Emits events while nobody reads the pipe. Returns how many lines a reader gets afterwards. */
static uint32_t lines_after_stall(uint32_t events)
{
    const struct trace_event event = mark_event(MARK_REPLICA_TRIMMED);
    struct trace_json *trace = NULL;
    struct error error;
    char text[4096];
    int ends[2];
    assert_int_equal(pipe2(ends, O_NONBLOCK), 0);
    (void) snprintf(text, sizeof text, "/proc/self/fd/%d", ends[1]);
    assert_ok(trace_json_new(text, &trace, &error));
    const struct trace_sink sink = trace_json_sink(trace);
    for (uint32_t i = 0; i < events; i++) {
        sink.emit(sink.ctx, &event);
    }
    uint32_t lines = 0;
    for (ssize_t size = 1; size > 0;) {
        trace_json_flush(trace);
        size = read(ends[0], text, sizeof text);
        for (ssize_t i = 0; i < size; i++) {
            lines += text[i] == '\n';
        }
    }
    trace_json_free(trace);
    assert_int_equal(close(ends[0]), 0);
    assert_int_equal(close(ends[1]), 0);
    return lines;
}

TEST(test_trace_json_late_reader_gets_every_line)
{
    assert_int_equal(lines_after_stall(30000), 30000);
}

TEST(test_trace_json_stalled_reader_ends_the_trace)
{
    assert_in_range(lines_after_stall(300000), 1, 30000);
}

/*
 * crash_cause.c - see crash_cause.h.
 */
#include "lab/real/evidence/crash_cause.h"

#include <string.h>

#include "base/mem.h"

/* The most telling sign comes first. For example, etcd logs a panic together with its error, and
 * Go's runtime then repeats only the message. */
static const char *const SIGNS[] = {
    "assertion failed: ",  "Sanitizer: ", "\"level\":\"panic\"",
    "\"level\":\"fatal\"", "panic: ",     "fatal error: ",
    "runtime error: ",     "SIGSEGV: ",   "SIGBUS: ",
    "SIGABRT: ",           "SIGILL: ",    "SIGQUIT: ",
};

/* Returns the offset of `word`, or the size of `text` if it has none. */
static size_t offset_of(struct bytes text, const char *word)
{
    const uint8_t *at = text.size == 0 ? NULL : memmem(text.data, text.size, word, strlen(word));
    return at == NULL ? text.size : (size_t) (at - text.data);
}

struct bytes crash_cause(struct bytes output)
{
    for (size_t i = 0; i < ARRAY_SIZE(SIGNS); i++) {
        size_t start = offset_of(output, SIGNS[i]);
        if (start == output.size) {
            continue;
        }
        while (start > 0 && output.data[start - 1] != '\n') {
            start--;
        }
        struct bytes line = bytes_of(output.data + start, output.size - start);
        line.size = offset_of(line, "\n");
        /* In a line of JSON, the message and its fields stand between the time and the stack. */
        line.size = offset_of(line, ",\"stacktrace\":");
        size_t message = offset_of(line, "\"msg\":");
        return message == line.size ? line : bytes_of(line.data + message, line.size - message);
    }
    return bytes_str("");
}

/*
 * excerpt.c - see excerpt.h.
 */
#include "tools/cli/revert/excerpt.h"

#include <ctype.h>
#include <stdio.h>

#include "base/mem.h"
#include "base/text/json.h"
#include "base/text/shell.h"
#include "base/text/text.h"

enum { SHOWN_MAX = 40, CONTEXT = 12 }; /* bytes of a value, and those before a difference */

void excerpt_key(struct buf *out, struct bytes key)
{
    json_text(&(struct json) {.out = out}, NULL, key);
}

/* Moves a cut in UTF-8 back to the start of its character. */
static size_t cut_at(struct bytes text, size_t at)
{
    while (at < text.size && (text.data[at] & 0xc0) == 0x80) {
        at--;
    }
    return u64_min(at, text.size);
}

static void quote_from(struct buf *out, struct bytes value, size_t offset)
{
    if (!json_is_utf8(value)) {
        text_add(out, "(binary, %zu bytes)", value.size);
        return;
    }
    const size_t first = cut_at(value, offset);
    const size_t end = cut_at(value, offset + SHOWN_MAX);
    text_add(out, "%s", first > 0 ? "..." : "");
    excerpt_key(out, bytes_after(bytes_of(value.data, end), first));
    if (end - first < value.size) {
        text_add(out, "%s (%zu bytes)", end < value.size ? "..." : "", value.size);
    }
}

void excerpt_value(struct buf *out, struct bytes value)
{
    quote_from(out, value, 0);
}

void excerpt_change(struct buf *out, struct bytes from, struct bytes to)
{
    size_t same = 0;
    while (same < from.size && same < to.size && from.data[same] == to.data[same]) {
        same++;
    }
    const size_t offset = same < SHOWN_MAX - CONTEXT ? 0 : same - CONTEXT;
    quote_from(out, from, offset);
    text_add(out, " -> ");
    quote_from(out, to, offset);
}

void excerpt_command(struct buf *out, const char *head, struct bytes key, const char *flags)
{
    char word[SHELL_WORD_SIZE / 8] = "KEY"; /* Quotes make it at most four times as long. */
    bool typable = key.size < sizeof word && json_is_utf8(key);
    for (size_t i = 0; typable && i < key.size; i++) {
        typable = !iscntrl(key.data[i]);
    }
    if (typable) {
        (void) snprintf(word, sizeof word, "%.*s", (int) key.size, (const char *) key.data);
    }
    if (word[0] == '-') {
        text_add(out, "'synod %s%s -- %s'", head, flags, shell_word(word).text);
    } else {
        text_add(out, "'synod %s %s%s'", head, shell_word(word).text, flags);
    }
}

/*
 * terminal.c - see terminal.h.
 */
#include "tools/cli/terminal.h"

#include <locale.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <wchar.h>

#include "base/mem.h"
#include "base/text/text.h"
#include "base/text/unicode.h"

uint32_t terminal_columns(int fd)
{
    struct winsize size;
    if (!isatty(fd)) {
        return 0;
    }
    return ioctl(fd, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : UINT16_MAX;
}

void terminal_escape(struct buf *out, struct bytes text, enum terminal_text kind)
{
    while (text.size > 0) {
        uint32_t code_point;
        const size_t size = unicode_get(text, &code_point);
        const uint8_t c = text.data[0];
        const bool layout = c == '\n' || c == '\t';
        if (layout && kind == TERMINAL_WORD) {
            text_add(out, "\\%c", c == '\n' ? 'n' : 't');
        } else if (size == 0 || c == 0x7f || (c < ' ' && !layout)) {
            text_add(out, kind == TERMINAL_JSON ? "\\u%04x" : "\\x%02x", c);
        } else if (size == 2 && code_point < 0xa0) { /* These are the C1 controls. */
            text_add(out, "\\u%04x", code_point);
        } else {
            ERR_IGNORE(buf_append(out, text.data, size));
        }
        text = bytes_after(text, size == 0 ? 1 : size);
    }
}

/* Takes a character off *text, and returns its width. The text is UTF-8 in any locale. */
static size_t take_character(struct bytes *text)
{
    static _Thread_local locale_t utf8;
    uint32_t code_point;
    const size_t size = u64_max(unicode_get(*text, &code_point), 1);
    *text = bytes_after(*text, size);
    if (size == 1) {
        return 1;
    }
    if (utf8 == NULL) {
        utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    }
    locale_t previous = uselocale(utf8); /* If that locale is missing, nothing changes. */
    const int width = wcwidth((wchar_t) code_point);
    (void) uselocale(previous);
    return width < 0 ? 1 : (size_t) width;
}

size_t terminal_width(struct bytes text)
{
    size_t width = 0;
    while (text.size > 0) {
        width += take_character(&text);
    }
    return width;
}

size_t terminal_fit(struct bytes text, size_t columns)
{
    struct bytes rest = text;
    size_t size = 0;
    for (size_t width = 0; rest.size > 0 && width <= columns;) {
        width += take_character(&rest);
        size = width <= columns ? text.size - rest.size : size;
    }
    return size;
}

/* Returns the size of the word at `at`. A command counts as one word: a quoted one up to the last
 * quote of its clause, because its arguments may have quotes too, and one after a colon up to the
 * end. */
static size_t word_size(const char *message, const char *at)
{
    if (at >= message + 2 && at[-2] == ':' &&
        (strncmp(at, "synod ", 6) == 0 || strncmp(at, "jq ", 3) == 0 ||
         strncmp(at, "make cluster", 12) == 0 || strncmp(at, "sudo ", 5) == 0)) {
        return strlen(at);
    }
    size_t size = 0;
    for (size_t i = 1;
         at[0] == '\'' && at[i] != '\0' && at[i] != ';' && strncmp(at + i, "'synod", 6) != 0; i++) {
        size = at[i] == '\'' ? i : size;
    }
    size = strncmp(at, "'synod", 6) == 0 ? size : 0;
    return size + strcspn(at + size, " ");
}

void terminal_wrap(struct buf *out, const char *message, uint32_t columns)
{
    size_t used = 0;
    for (const char *at = message; *at != '\0';) {
        const size_t gap = strspn(at, " ");
        const size_t size = word_size(message, at + gap);
        const size_t width = terminal_width(bytes_of(at + gap, size));
        const bool breaks = columns > 0 && used > 0 && used + gap + width > columns;
        const size_t spaces = breaks ? 2 : gap;
        text_add(out, "%s%*s%.*s", breaks ? "\n" : "", (int) spaces, "", (int) size, at + gap);
        used = (breaks ? 0 : used) + spaces + width;
        at += gap + size;
    }
    text_add(out, "\n");
}

/* Appends the words of a line, starting in column `at`, and returns the column after them. */
static size_t flow(struct buf *out, size_t at, struct bytes line, int indent, uint32_t columns)
{
    while (line.size > 0) {
        const uint8_t *space = memchr(line.data, ' ', line.size);
        const size_t size = space == NULL ? line.size : (size_t) (space - line.data);
        if (at > (size_t) indent && at + 1 + size > columns) {
            text_add(out, "\n%*s", indent, "");
            at = (size_t) indent;
        }
        const bool gap = at > (size_t) indent;
        text_add(out, "%s%.*s", gap ? " " : "", (int) size, (const char *) line.data);
        at += gap + size;
        line = bytes_after(line, size + (space != NULL));
    }
    return at;
}

/* Returns where the last column of a row begins, or 0 for a line that is not indented. */
static size_t last_column(struct bytes line)
{
    size_t start = 0;
    for (size_t i = 2; i < line.size && line.data[0] == ' '; i++) {
        start = line.data[i - 2] == ' ' && line.data[i - 1] == ' ' ? i : start;
    }
    return start;
}

void terminal_fold(struct buf *out, struct bytes text, uint32_t columns)
{
    size_t at = 0;
    bool examples = false;
    while (text.size > 0) {
        const struct bytes line = unicode_next_line(&text);
        examples = examples || bytes_equal(line, bytes_str("Examples:"));
        const size_t kept = examples ? line.size : last_column(line);
        const bool broken = kept == 0 && (at > 0 || line.size > columns);
        ERR_IGNORE(buf_append(out, line.data, kept));
        at = flow(out, at + kept, bytes_after(line, kept), (int) kept, columns);
        if (!broken || text.size == 0 || text.data[0] == ' ' || text.data[0] == '\n') {
            text_add(out, "\n");
            at = 0;
        }
    }
}

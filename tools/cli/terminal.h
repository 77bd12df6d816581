/*
 * terminal.h - text for a person at a terminal: it must not steer the terminal, and it should fit.
 *
 * The buffers that these functions append to have no limit of their own.
 */
#ifndef SYNOD_TOOLS_CLI_TERMINAL_H
#define SYNOD_TOOLS_CLI_TERMINAL_H

#include <stdint.h>

#include "base/buf.h"

/* Returns the terminal's width, UINT16_MAX if it reports none, or 0 if `fd` is not a terminal. */
uint32_t terminal_columns(int fd);

enum terminal_text {
    TERMINAL_LINES, /* Newlines and tabs stay. */
    TERMINAL_WORD,  /* Newlines and tabs are escaped, too. */
    TERMINAL_JSON,  /* Newlines and tabs stay, and the escapes are those of JSON. */
};

/* Appends the text, with escapes such as \x1b for control characters and invalid UTF-8. */
void terminal_escape(struct buf *out, struct bytes text, enum terminal_text kind);

/* Returns how many columns an escaped text takes. East Asian characters and emoji take two. */
size_t terminal_width(struct bytes text);

/* Returns how many bytes of an escaped text fit into these columns. */
size_t terminal_fit(struct bytes text, size_t columns);

/* Appends a message and a newline. Unless `columns` is 0, it breaks the message between words, and
 * indents the rest. Commands stay whole, so that they can be copied. */
void terminal_wrap(struct buf *out, const char *message, uint32_t columns);

/* Appends a help text, and breaks what is wider than `columns`. Lines without indentation flow into
 * paragraphs, and a row of a table continues in its last column. Commands stay whole. */
void terminal_fold(struct buf *out, struct bytes text, uint32_t columns);

#endif

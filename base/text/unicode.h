/*
 * unicode.h - text as editors and shells save it: with a byte order mark (BOM), in UTF-16, with the
 * line ends of any system, and with the no-break spaces that come from web pages.
 */
#ifndef SYNOD_BASE_TEXT_UNICODE_H
#define SYNOD_BASE_TEXT_UNICODE_H

#include "base/buf.h"
#include "base/bytes.h"
#include "base/err.h"

#define UNICODE_BOM "\xef\xbb\xbf"

enum unicode_encoding { UNICODE_UTF8, UNICODE_UTF16_LE, UNICODE_UTF16_BE };

/* Tells the encoding from the first two bytes of a text: they are a BOM, or an ASCII character in
 * UTF-16. Everything else counts as UTF-8. */
enum unicode_encoding unicode_detect(struct bytes text);

/* Reads the UTF-8 character that the text begins with, and returns its size, or 0 if it is invalid.
 */
size_t unicode_get(struct bytes text, uint32_t *ret_code_point);

/* Writes the code point as UTF-8 and returns the number of bytes, which is at most 4. */
size_t unicode_put(uint8_t *to, uint32_t code_point);

/*
 * Appends the characters of *raw to `out` as UTF-8, and takes them off *raw. Half a character at
 * the end stays there. Text in UTF-8 is copied without a check.
 * Errors: ERR_MALFORMED (a lone surrogate), ERR_LIMIT (`out` is full).
 */
MUST_USE int unicode_convert(enum unicode_encoding encoding, struct bytes *raw, struct buf *out);

/*
 * Gives a whole text as UTF-8 without a BOM. The result points into `raw`, or into the empty buffer
 * `storage` if the text had to be converted.
 * Errors: ERR_MALFORMED (it is not valid UTF-16), ERR_LIMIT (`storage` is full).
 */
MUST_USE int unicode_decode(struct bytes raw, struct buf *storage, struct bytes *ret_text);

/* What to tell the user when unicode_convert or unicode_decode finds the text malformed. */
#define UNICODE_MALFORMED "the text is neither UTF-8 nor valid UTF-16; save it as UTF-8"

/* Returns the text without the BOMs that it begins with. */
struct bytes unicode_skip_bom(struct bytes text);

/* Takes the next line off *text and returns it without its end, which is LF, CR LF or CR. Several
 * CRs before an LF are one line end, because they come from converting a file twice. */
struct bytes unicode_next_line(struct bytes *text);

/* Returns the size of the space that the text begins with, or 0. A space is white space in ASCII,
 * a no-break or other typographic space, a zero-width space, or a BOM. */
size_t unicode_space(struct bytes text);

/* Returns the text without the spaces at both of its ends. */
struct bytes unicode_trim(struct bytes text);

/* Returns the offset of the first space that is not ASCII, or the size of the text. */
size_t unicode_find_odd_space(struct bytes text);

/* Appends the text with a plain space for each one that is not ASCII, and without those that have
 * no width. Errors: ERR_LIMIT. */
MUST_USE int unicode_append_plain(struct buf *out, struct bytes text);

/* Returns whether the text begins with a typographic quotation mark, such as U+201C. */
bool unicode_is_curly_quote(struct bytes text);

#endif

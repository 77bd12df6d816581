/*
 * json.c - see json.h.
 */
#include "base/text/json.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"

static void put(struct json *j, const void *data, size_t size)
{
    int err = buf_append(j->out, data, size);
    ASSERT(err == OK); /* the buffer has no limit of its own */
}

static void put_str(struct json *j, const char *text)
{
    put(j, text, strlen(text));
}

/* Comma and key before a value. */
static void begin(struct json *j, const char *key)
{
    if (j->comma) {
        put(j, ",", 1);
    }
    j->comma = true;
    if (key != NULL) {
        put(j, "\"", 1);
        put_str(j, key);
        put(j, "\":", 2);
    }
}

void json_begin_object(struct json *j, const char *key)
{
    begin(j, key);
    put(j, "{", 1);
    j->comma = false;
}

void json_begin_array(struct json *j, const char *key)
{
    begin(j, key);
    put(j, "[", 1);
    j->comma = false;
}

void json_end_object(struct json *j)
{
    put(j, "}", 1);
    j->comma = true;
}

void json_end_array(struct json *j)
{
    put(j, "]", 1);
    j->comma = true;
}

void json_u64(struct json *j, const char *key, uint64_t value)
{
    char text[24];
    begin(j, key);
    (void) snprintf(text, sizeof text, "%" PRIu64, value); /* 20 digits at most */
    put_str(j, text);
}

void json_i64(struct json *j, const char *key, int64_t value)
{
    char text[24];
    begin(j, key);
    (void) snprintf(text, sizeof text, "%" PRId64, value); /* 20 characters at most */
    put_str(j, text);
}

void json_bool(struct json *j, const char *key, bool value)
{
    begin(j, key);
    put_str(j, value ? "true" : "false");
}

void json_none(struct json *j, const char *key)
{
    begin(j, key);
    put_str(j, "null");
}

void json_double(struct json *j, const char *key, double value)
{
    char text[32];
    begin(j, key);
    (void) snprintf(text, sizeof text, "%.9g", value); /* 16 characters at most */
    put_str(j, isfinite(value) ? text : "null");
}

/* Length of the UTF-8 character at the start of `in`, 0 when it is none (RFC 3629, 4). */
static size_t utf8_length(struct bytes in)
{
    static const struct {
        uint8_t mask, bits, length;
    } forms[] = {{0x80, 0x00, 1}, {0xe0, 0xc0, 2}, {0xf0, 0xe0, 3}, {0xf8, 0xf0, 4}};
    uint8_t first = in.data[0];
    size_t i = 0;
    uint8_t low = 0x80;
    uint8_t high = 0xbf;

    while (i < 4 && (first & forms[i].mask) != forms[i].bits) {
        i++;
    }
    if (i == 4 || first == 0xc0 || first == 0xc1 || first > 0xf4 || in.size < forms[i].length) {
        return 0;
    }
    low = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : low;
    high = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : high;
    for (size_t k = 1; k < forms[i].length; k++) {
        if (in.data[k] < (k == 1 ? low : 0x80) || in.data[k] > (k == 1 ? high : 0xbf)) {
            return 0;
        }
    }
    return forms[i].length;
}

/* Works like utf8_length, but takes a whole run of ASCII characters that need no escape as one. */
static size_t run_length(struct bytes in)
{
    size_t i = 0;
    while (i < in.size && in.data[i] >= 0x20 && in.data[i] < 0x7f && in.data[i] != '"' &&
           in.data[i] != '\\') {
        i++;
    }
    return i > 0 ? i : utf8_length(in);
}

bool json_is_utf8(struct bytes text)
{
    size_t length = 1;
    for (size_t i = 0; i < text.size && length > 0; i += length) {
        length = run_length(bytes_of(text.data + i, text.size - i));
    }
    return length > 0;
}

void json_text(struct json *j, const char *key, struct bytes text)
{
    begin(j, key);
    put(j, "\"", 1);
    for (size_t i = 0; i < text.size;) {
        size_t length = run_length(bytes_of(text.data + i, text.size - i));
        uint8_t c = text.data[i];
        char escape[8];
        if (length == 0) {
            put_str(j, "\\ufffd");
            length = 1;
        } else if (c == '"' || c == '\\') {
            const char both[2] = {'\\', (char) c};
            put(j, both, 2);
        } else if (c == '\n' || c == '\t') {
            put_str(j, c == '\n' ? "\\n" : "\\t");
        } else if (c < 0x20 || c == 0x7f) {
            (void) snprintf(escape, sizeof escape, "\\u%04x", c); /* always 6 characters */
            put_str(j, escape);
        } else {
            put(j, text.data + i, length);
        }
        i += length;
    }
    put(j, "\"", 1);
}

void json_name(struct json *j, struct bytes name)
{
    json_text(j, NULL, name);
    put(j, ":", 1);
    j->comma = false;
}

void json_base64(struct json *j, const char *key, struct bytes data)
{
    json_base64_begin(j, key);
    json_base64_add(j, data, true);
}

void json_base64_begin(struct json *j, const char *key)
{
    begin(j, key);
    put(j, "\"", 1);
}

void json_base64_add(struct json *j, struct bytes data, bool last)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    const size_t size = (data.size + 2) / 3 * 4;
    int err = buf_reserve(j->out, size);
    ASSERT(err == OK); /* as in put */
    char *to = (char *) j->out->data + j->out->size;
    for (size_t i = 0; i < data.size; i += 3) {
        uint32_t a = data.data[i];
        uint32_t b = i + 1 < data.size ? data.data[i + 1] : 0;
        uint32_t c = i + 2 < data.size ? data.data[i + 2] : 0;
        uint32_t bits = a << 16 | b << 8 | c;
        *to++ = digits[bits >> 18];
        *to++ = digits[bits >> 12 & 63];
        *to++ = i + 1 < data.size ? digits[bits >> 6 & 63] : '=';
        *to++ = i + 2 < data.size ? digits[bits & 63] : '=';
    }
    buf_advance(j->out, size);
    put(j, "\"", last ? 1 : 0);
}

void json_quoted_integer(struct json *j, const char *key, bool negative, uint64_t magnitude)
{
    char text[24];
    char *at = text + sizeof text;
    *--at = '"';
    do {
        *--at = (char) ('0' + magnitude % 10);
        magnitude /= 10;
    } while (magnitude > 0);
    if (negative) {
        *--at = '-';
    }
    *--at = '"';
    begin(j, key);
    put(j, at, (size_t) (text + sizeof text - at));
}

void json_exact(struct json *j, const char *key, uint64_t value)
{
    if (value >> 53 == 0) {
        json_u64(j, key, value);
    } else {
        json_quoted_integer(j, key, false, value);
    }
}

void json_hex(struct json *j, const char *key, struct bytes data)
{
    static const char digits[] = "0123456789abcdef";
    begin(j, key);
    put(j, "\"", 1);
    for (size_t i = 0; i < data.size; i++) {
        const char both[2] = {digits[data.data[i] >> 4], digits[data.data[i] & 15]};
        put(j, both, 2);
    }
    put(j, "\"", 1);
}

/*
 * json.h - writes JSON into a buffer, member by member.
 *
 * Not a tree: answers can be large, and jansson's integers are signed while etcd's ids are not.
 * proto/pb_json.h writes the messages of the client API with it.
 */
#ifndef SYNOD_BASE_TEXT_JSON_H
#define SYNOD_BASE_TEXT_JSON_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/bytes.h"

struct json {
    struct buf *out; /* unbounded: what is written is never refused */
    bool comma;      /* something precedes in this object or array */
};

/* key NULL: an element of an array, or the document itself. */
void json_begin_object(struct json *j, const char *key);
void json_begin_array(struct json *j, const char *key);
void json_end_object(struct json *j);
void json_end_array(struct json *j);

void json_u64(struct json *j, const char *key, uint64_t value);
void json_i64(struct json *j, const char *key, int64_t value);
void json_bool(struct json *j, const char *key, bool value);
void json_none(struct json *j, const char *key);                    /* null */
void json_double(struct json *j, const char *key, double value);    /* 9 digits; not finite: null */
void json_text(struct json *j, const char *key, struct bytes text); /* bad UTF-8: as \ufffd */
void json_base64(struct json *j, const char *key, struct bytes data);

/* The same in pieces. The size of each but the last is a multiple of 3. */
void json_base64_begin(struct json *j, const char *key);
void json_base64_add(struct json *j, struct bytes data, bool last);

/* In a string, for readers whose numbers have only 53 bits. */
void json_quoted_integer(struct json *j, const char *key, bool negative, uint64_t magnitude);

/* A number if those readers get it right, else such a string. */
void json_exact(struct json *j, const char *key, uint64_t value);

void json_hex(struct json *j, const char *key,
              struct bytes data); /* a string of two digits a byte */

/* A key that is not known to the program: escaped, for the value that comes next with key NULL. */
void json_name(struct json *j, struct bytes name);

/* Whether json_text would replace nothing. */
bool json_is_utf8(struct bytes text);

#endif

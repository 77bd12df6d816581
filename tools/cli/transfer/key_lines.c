/*
 * key_lines.c - see key_lines.h.
 */
#include "tools/cli/transfer/key_lines.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/json.h"
#include "base/text/text.h"
#include "base/text/unicode.h"
#include "tools/cli/terminal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

#define EXPECTED "each key must be an object like {\"key\":\"a\",\"value\":\"b\"}"
#define IS_BASE64                                                                                  \
    "this looks like the output of %s, which holds base64; convert it with: jq -c '%s'"
#define KEEP_LEASE                                                                                 \
    " + if (.lease // 0 | tostring) == \"0\" then {} else {lease: \"\\(.lease)\"} end"
#define FROM_CONSUL "{key, value_base64: .value}"
#define FROM_ETCDCTL "{key_base64: .key, value_base64: (.value // \"\")}" KEEP_LEASE
#define DECODE_VALUE ".value_base64 = .value | del(.value)"
#define BAD_LINE(r, ...)                                                                           \
    (text_add((r)->error, "line %" PRIu64 ": ", (r)->number),                                      \
     TEXT_FAIL((r)->error, ERR_INVALID, __VA_ARGS__))

enum { READ_STEP = 64 * 1024, LINE_MIB_MAX = 256, LINE_SIZE_MAX = LINE_MIB_MAX * 1024 * 1024 };

/* The name of each field of bytes is followed by that of its form in base64. */
enum field { FIELD_KEY, FIELD_VALUE = 2, FIELD_LEASE = 4 };
static const char *const fields[] = {"key", "key_base64", "value", "value_base64", "lease"};

/* What the reader has last seen outside an object. */
enum place { AT_TOP, AFTER_BRACKET, AFTER_ELEMENT, AFTER_COMMA };

/* The reader only finds where each object ends, and Jansson parses it. Left to find the end itself,
 * Jansson would build a tree of any nested value, which may be a whole dump. */
struct reader {
    key_line_fn *fn;
    void *ctx;
    struct buf *error;
    uint64_t number; /* the line where `text` begins */
    bool after_cr;   /* The byte before `text` was a CR, so an LF ends no other line. */
    enum place place;
    struct buf text; /* the input from the current object on */
    size_t searched; /* This many bytes of `text` belong to an object that has not ended. */
    bool in_string;  /* at `searched` */
    struct arena decoded;
};

static void write_field(struct json *j, enum field field, struct bytes data)
{
    if (json_is_utf8(data)) {
        json_text(j, fields[field], data);
    } else {
        json_base64(j, fields[field + 1], data);
    }
}

void key_lines_write(struct buf *out, const Api__KeyValue *kv)
{
    struct json j = {.out = out};
    json_begin_object(&j, NULL);
    write_field(&j, FIELD_KEY, PB_BYTES(kv->key));
    write_field(&j, FIELD_VALUE, PB_BYTES(kv->value));
    if (kv->lease != 0) {
        text_add(out, ",\"lease\":\"%016" PRIx64 "\"", kv->lease);
    }
    json_end_object(&j);
    ERR_IGNORE(buf_append(out, "\n", 1));
}

/* Decodes *data into the arena. Line ends are skipped, because base64(1) writes them. */
static bool decode_base64(struct arena *arena, struct bytes *data)
{
    static const char alphabet[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    uint8_t *to = arena_alloc(arena, data->size);
    size_t size = 0;
    size_t padding = 0;
    uint32_t bits = 0;
    uint32_t bits_count = 0;
    for (size_t i = 0; i < data->size; i++) {
        const uint8_t c = data->data[i];
        const char *digit = memchr(alphabet, c, sizeof alphabet - 1);
        if (digit != NULL && padding == 0) {
            bits = (bits & 0xff) << 6 | (uint32_t) (digit - alphabet);
            bits_count += 6;
        } else if (c == '=') {
            padding++;
        } else if (c != '\n' && c != '\r') {
            return false;
        }
        if (bits_count >= 8) {
            bits_count -= 8;
            to[size++] = (uint8_t) (bits >> bits_count);
        }
    }
    *data = bytes_of(to, size);
    return padding <= 2 && 2 * padding == bits_count;
}

/* Short numbers and words often decode to valid UTF-8 by chance, but seldom begin with ASCII. */
static bool looks_like_text(struct bytes data)
{
    enum { CONVINCING_SIZE = 8 };
    for (size_t i = 0; i < data.size; i++) {
        if (iscntrl(data.data[i]) && !isspace(data.data[i])) {
            return false;
        }
    }
    return data.size > 0 && json_is_utf8(data) &&
           (data.size >= CONVINCING_SIZE || data.data[0] < 0x80);
}

void base64_guess_add(struct base64_guess *g, const struct key_line *line, struct arena *scratch)
{
    struct bytes value = line->value;
    if (g->refuted || value.size == 0) {
        return;
    }
    arena_reset(scratch);
    g->refuted = line->decoded || !decode_base64(scratch, &value);
    g->in_array = line->in_array;
    g->values++;
    g->texts += !g->refuted && looks_like_text(value);
}

const char *base64_guess_filter(const struct base64_guess *g)
{
    if (g->refuted || g->values == 0 || 2 * g->texts < g->values) {
        return NULL;
    }
    return g->in_array ? ".[] | " DECODE_VALUE : DECODE_VALUE;
}

static int read_field(struct reader *r, const json_t *object, enum field field, struct bytes *data)
{
    const json_t *text = json_object_get(object, fields[field]);
    const json_t *base64 = json_object_get(object, fields[field + 1]);
    if ((text == NULL) == (base64 == NULL)) {
        return BAD_LINE(r, "it needs exactly one of \"%s\" and \"%s\"", fields[field],
                        fields[field + 1]);
    }
    const json_t *given = text != NULL ? text : base64;
    *data = bytes_of(json_string_value(given), json_string_length(given));
    return base64 == NULL || decode_base64(&r->decoded, data)
               ? OK
               : BAD_LINE(r, "\"%s\" is not standard base64 with padding", fields[field + 1]);
}

static int take_object(struct reader *r, json_t *object)
{
    if (json_object_get(object, "flags") != NULL && json_object_get(object, "key") != NULL) {
        return BAD_LINE(r, "unknown field \"flags\"; " IS_BASE64, "consul kv export",
                        r->place == AT_TOP ? FROM_CONSUL : ".[] | " FROM_CONSUL);
    }
    if (json_object_get(object, "header") != NULL || json_object_get(object, "kvs") != NULL) {
        return BAD_LINE(r, IS_BASE64, "get -w json", ".kvs[]? | " FROM_ETCDCTL);
    }
    if (json_object_get(object, "mod_revision") != NULL) {
        return BAD_LINE(r, IS_BASE64, "get -w json",
                        r->place == AT_TOP ? FROM_ETCDCTL : ".[] | " FROM_ETCDCTL);
    }
    for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at)) {
        const char *name = json_object_iter_key(at);
        size_t i = 0;
        while (i < ARRAY_SIZE(fields) && strcmp(name, fields[i]) != 0) {
            i++;
        }
        if (i == ARRAY_SIZE(fields)) {
            return BAD_LINE(r, "unknown field \"%.60s\"; " EXPECTED, name);
        }
        if (json_string_value(json_object_iter_value(at)) == NULL) {
            return BAD_LINE(r, "\"%s\" must be a string, in double quotes", name);
        }
    }
    struct key_line line = {.number = r->number,
                            .in_array = r->place != AT_TOP,
                            .decoded = json_object_get(object, fields[FIELD_VALUE]) == NULL,
                            .leased = json_object_get(object, fields[FIELD_LEASE]) != NULL};
    arena_reset(&r->decoded);
    int err = read_field(r, object, FIELD_KEY, &line.key);
    err = err != OK ? err : read_field(r, object, FIELD_VALUE, &line.value);
    if (err != OK) {
        return err;
    }
    return line.key.size == 0 ? BAD_LINE(r, "the key is empty") : r->fn(r->ctx, &line);
}

static int parse_object(struct reader *r, struct bytes text)
{
    json_error_t why;
    json_t *object =
        json_loadb((const char *) text.data, text.size,
                   JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &why);
    if (object == NULL) {
        return json_is_utf8(text) ? BAD_LINE(r, "%s; " EXPECTED, why.text)
                                  : BAD_LINE(r, UNICODE_MALFORMED);
    }
    const int err = json_object_size(object) == 1 && json_object_get(object, "error") != NULL
                        ? BAD_LINE(r, "the export failed here, so it is incomplete; export again")
                        : take_object(r, object);
    json_decref(object);
    return err;
}

/* Takes bytes off r->text, and counts their lines. */
static void consume(struct reader *r, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        const uint8_t c = r->text.data[i];
        r->number += c == '\r' || (c == '\n' && !r->after_cr);
        r->after_cr = c == '\r';
    }
    buf_consume(&r->text, size);
}

/* Advances r->searched past the end of the object, or past a byte that no valid one can hold, and
 * returns that byte. Returns 0 if the text ends first. */
static uint8_t search_end(struct reader *r)
{
    while (r->searched < r->text.size) {
        const uint8_t c = r->text.data[r->searched++];
        if (r->in_string ? c == '\n' || c == '\r'
                         : c == '}' || c == '[' || (c == '{' && r->searched > 1)) {
            return c;
        }
        r->searched += r->in_string && c == '\\';
        r->in_string = r->in_string != (c == '"');
    }
    return 0;
}

/* Takes the object that r->text begins with. Errors: also ERR_AGAIN (it has not ended yet). */
static int take_next(struct reader *r)
{
    const uint8_t end = search_end(r);
    if (end == 0) {
        return ERR_AGAIN;
    }
    const struct bytes before = unicode_trim(bytes_of(r->text.data, r->searched - 1));
    if ((end == '{' || end == '[') && before.data[before.size - 1] == ':') {
        /* A nested value is always an error, and may be a whole dump. A number in its place gets
         * the same message. */
        buf_truncate(&r->text, r->searched - 1);
        text_add(&r->text, "0}");
        return parse_object(r, buf_bytes(&r->text));
    }
    const int err = parse_object(r, bytes_of(r->text.data, r->searched));
    consume(r, r->searched);
    r->searched = 0;
    r->place = r->place == AT_TOP ? AT_TOP : AFTER_ELEMENT;
    return err;
}

/* Refuses text outside an object, and quotes its beginning. */
static int refuse_text(struct reader *r)
{
    enum { QUOTED_MAX = 30 };
    struct bytes rest = buf_bytes(&r->text);
    struct bytes line = unicode_next_line(&rest);
    struct buf quoted;
    line.size = terminal_fit(bytes_of(line.data, u64_min(line.size, 4 * QUOTED_MAX)), QUOTED_MAX);
    buf_init(&quoted, SIZE_MAX / 2);
    terminal_escape(&quoted, line, TERMINAL_WORD);
    const int err = BAD_LINE(r, "%s, but found '%.*s'",
                             r->place == AFTER_ELEMENT ? "',' or ']' expected" : EXPECTED,
                             (int) quoted.size, (const char *) quoted.data);
    buf_release(&quoted);
    return err;
}

/* Takes a bracket or a comma of an array. */
static int take_punctuation(struct reader *r, uint8_t c)
{
    if (c == '[' && r->place == AT_TOP) {
        r->place = AFTER_BRACKET;
    } else if (c == ',' && r->place == AFTER_ELEMENT) {
        r->place = AFTER_COMMA;
    } else if (c == ']' && (r->place == AFTER_BRACKET || r->place == AFTER_ELEMENT)) {
        r->place = AT_TOP;
    } else if (c == ']' && r->place == AFTER_COMMA) {
        return BAD_LINE(r, "JSON allows no comma before ']'");
    } else {
        return refuse_text(r);
    }
    consume(r, 1);
    return OK;
}

/* Takes all that is complete off r->text. `last` says that no more text will come. */
static int take_text(struct reader *r, bool last)
{
    const size_t kept = last ? 0 : 2; /* The last two bytes may be the start of a Unicode space. */
    int err = OK;
    while (err == OK && r->text.size > kept) {
        const size_t space = unicode_space(buf_bytes(&r->text));
        if (space > 0) {
            consume(r, space);
        } else if (r->text.data[0] == '{' && r->place != AFTER_ELEMENT) {
            err = take_next(r);
        } else {
            err = take_punctuation(r, r->text.data[0]);
        }
    }
    if (last && (err == ERR_AGAIN || (err == OK && r->place != AT_TOP))) {
        return BAD_LINE(
            r,
            "the input is incomplete: the end of this %s was expected; if an export was "
            "interrupted, export again",
            err == OK ? "array" : "object");
    }
    return err == ERR_AGAIN ? OK : err;
}

static int read_all(struct reader *r, FILE *stream)
{
    uint8_t chunk[READ_STEP];
    for (bool first = true; !feof(stream); first = false) {
        const struct bytes raw = bytes_of(chunk, fread(chunk, 1, sizeof chunk, stream));
        if (ferror(stream)) {
            return TEXT_FAIL(r->error, ERR_IO, "%s", strerror(errno));
        }
        if (first && unicode_is_wide(raw)) {
            return BAD_LINE(r, UNICODE_MALFORMED);
        }
        if (buf_append_bytes(&r->text, raw) != OK) {
            return BAD_LINE(r, "it is longer than %d MiB", LINE_MIB_MAX);
        }
        const int err = take_text(r, false);
        if (err != OK) {
            return err;
        }
    }
    return take_text(r, true);
}

int key_lines_read(FILE *stream, key_line_fn *fn, void *ctx, struct buf *error)
{
    struct reader r = {.fn = fn, .ctx = ctx, .error = error, .number = 1};
    json_set_alloc_funcs(xmalloc, free); /* Jansson's lexer does not survive a failed malloc. */
    buf_init(&r.text, LINE_SIZE_MAX + 2 * READ_STEP);
    arena_init(&r.decoded, READ_STEP, LINE_SIZE_MAX);
    const int err = read_all(&r, stream);
    arena_release(&r.decoded);
    buf_release(&r.text);
    return err;
}

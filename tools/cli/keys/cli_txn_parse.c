/*
 * cli_txn_parse.c - see cli_txn_parse.h. One line at a time: cut into words, then understood.
 */
#include "tools/cli/keys/cli_txn_parse.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/text/parse.h"
#include "base/text/text.h"
#include "base/text/unicode.h"
#include "tools/cli/cli_range.h"
#include "kv/config/cli_options.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    WORDS_MAX = 32, /* of one line */
};

struct word {
    struct bytes text;
    bool quoted; /* "--prefix" in quotes is a key */
};

struct parser {
    struct arena *arena;
    struct buf *error;
    struct bytes rest; /* lines not read yet */
    uint32_t line;     /* number of the current one, from 1 */
    struct word words[WORDS_MAX];
    uint32_t words_count;
    bool cr_ends_lines; /* the text has no LF between its lines; otherwise a CR is a blank */
    const char *oddity; /* the last typographic character outside of quotes, in words */
    uint32_t oddity_line;
};

static int fail(struct parser *p, const char *what, struct bytes detail)
{
    buf_clear(p->error); /* of the warnings about earlier lines */
    /* Only a text: what does not fit is left out. */
    ERR_IGNORE(buf_printf(p->error, "line %u: %s", p->line, what));
    if (detail.size > 0) {
        int size = detail.size > 60 ? 60 : (int) detail.size;
        ERR_IGNORE(buf_printf(p->error, ": %.*s", size, (const char *) detail.data));
    }
    if (p->oddity != NULL && p->oddity_line == p->line) {
        text_add(p->error, "; %s", p->oddity);
    }
    return ERR_INVALID;
}

/* ---- Words ---- */

/* `digits` hexadecimal digits, four at most, at the start of `in`; or -1. */
static int32_t hex_number(struct bytes in, size_t digits)
{
    char text[5] = "";
    memcpy(text, in.data, in.size < digits ? 0 : digits);
    return strspn(text, "0123456789abcdefABCDEF") == digits ? (int32_t) strtol(text, NULL, 16) : -1;
}

/* The escape whose backslash is gone: writes it, returns how much of `in` it took, 0 for none we
 * know. At most 3 bytes for 5 read, so the output fits where the input was. */
static size_t unescape(struct bytes in, uint8_t *to, size_t *ret_size)
{
    static const char names[] = "nrtabfv\\\"'";
    static const char values[] = "\n\r\t\a\b\f\v\\\"'";
    const char *name = in.size == 0 || in.data[0] == 0 ? NULL : strchr(names, in.data[0]);
    int32_t value;
    *ret_size = 1;
    if (name != NULL) {
        to[0] = (uint8_t) values[name - names];
        return 1;
    }
    if (in.size > 0 && in.data[0] == 'x') {
        value = hex_number(bytes_of(in.data + 1, in.size - 1), 2);
        to[0] = (uint8_t) value;
        return value < 0 ? 0 : 3;
    }
    if (in.size > 0 && in.data[0] == 'u') {
        value = hex_number(bytes_of(in.data + 1, in.size - 1), 4);
        if (value < 0 || (value >= 0xd800 && value < 0xe000)) {
            return 0;
        }
        *ret_size = unicode_put(to, (uint32_t) value);
        return 5;
    }
    return 0;
}

/* Notes a character that a word processor or a web page has put for a quote or a space. */
static void note_oddity(struct parser *p, struct bytes word)
{
    /* Within a word, U+2019 is an apostrophe. The last three bytes hold a closing quote. */
    bool curly = unicode_is_curly_quote(word) ||
                 (word.size > 3 && unicode_is_curly_quote(bytes_after(word, word.size - 3)));
    if (curly || unicode_find_odd_space(word) < word.size) {
        p->oddity = curly ? "curly quotes are not treated as quotes; write \" instead, or put the "
                            "word between \" and \" if the curly quote belongs to it"
                          : "a no-break space does not separate words; write a plain space, or put "
                            "the word between \" and \" if the space belongs to it";
        p->oddity_line = p->line;
    }
}

/* The word in quotes at the start of `in`; *ret_used counts the quotes. */
static int quoted_word(struct parser *p, struct bytes in, struct bytes *ret_word, size_t *ret_used)
{
    uint8_t quote = in.data[0];
    uint8_t *out = arena_alloc(p->arena, in.size);
    size_t size = 0;
    size_t i = 1;
    while (i < in.size && in.data[i] != quote) {
        if (in.data[i] == '\\' && quote == '"') {
            size_t made;
            size_t used = unescape(bytes_of(in.data + i + 1, in.size - i - 1), out + size, &made);
            if (used == 0) {
                return fail(p,
                            "unknown escape in quotes (\\n \\t \\\\ \\\" \\x00 \\u00e9 are "
                            "supported)",
                            in);
            }
            i += 1 + used;
            size += made;
        } else {
            out[size++] = in.data[i++];
        }
    }
    if (i == in.size) {
        note_oddity(p, in);
        return fail(p, "a quote is not closed", in);
    }
    *ret_word = bytes_of(out, size);
    *ret_used = i + 1;
    return OK;
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

/* Bare words also end before ( and after ) so that a compare falls into its parts. */
static size_t bare_length(struct bytes in, bool compare)
{
    size_t n = 0;
    if (compare && memchr("()", in.data[0], 2) != NULL) {
        return 1;
    }
    while (n < in.size && !is_blank(in.data[n]) &&
           !(compare && memchr("()\"", in.data[n], 3) != NULL)) {
        n++;
    }
    return n;
}

static int split_words(struct parser *p, struct bytes line, bool compare)
{
    p->words_count = 0;
    while (line.size > 0) {
        struct word word = {0};
        size_t used = 1;
        if (is_blank(line.data[0])) {
            line = bytes_of(line.data + 1, line.size - 1);
            continue;
        }
        if (p->words_count == WORDS_MAX) {
            return fail(p, "too many words", line);
        }
        if (line.data[0] == '"' || line.data[0] == '\'') {
            int err = quoted_word(p, line, &word.text, &used);
            if (err != OK) {
                return err;
            }
            word.quoted = true;
        } else {
            used = bare_length(line, compare);
            word.text = bytes_of(line.data, used);
            note_oddity(p, word.text);
        }
        p->words[p->words_count++] = word;
        line = bytes_of(line.data + used, line.size - used);
    }
    return OK;
}

static void take_line(struct parser *p, struct bytes *ret_line)
{
    p->line += p->rest.size > 0 ? 1 : 0;
    if (p->cr_ends_lines) {
        *ret_line = unicode_next_line(&p->rest);
    } else {
        const uint8_t *end = p->rest.size == 0 ? NULL : memchr(p->rest.data, '\n', p->rest.size);
        size_t size = end == NULL ? p->rest.size : (size_t) (end - p->rest.data);
        *ret_line = bytes_of(p->rest.data, size);
        p->rest = bytes_after(p->rest, ret_line->size + (end == NULL ? 0 : 1));
    }
}

/* The next line into words; false at the end of the part: an empty line or the end of input. */
static int next_line(struct parser *p, bool compare, struct bytes *ret_line, bool *ret_more)
{
    do {
        take_line(p, ret_line);
    } while (bytes_has_prefix(unicode_trim(*ret_line), bytes_str("#")));
    int err = split_words(p, *ret_line, compare);
    *ret_more = err == OK && p->words_count > 0;
    return err;
}

static void *message_new(struct parser *p, const ProtobufCMessageDescriptor *type)
{
    void *message = arena_alloc(p->arena, type->sizeof_message);
    protobuf_c_message_init(type, message);
    return message;
}

/* ---- Numbers ---- */

/* A count that may be negative, or with base 16 the id of a lease. */
static int parse_i64(struct bytes text, int base, int64_t *ret_number)
{
    char hex[40] = "0x";
    uint64_t number;
    const char *cause;
    size_t minus = text.size > 0 && text.data[0] == '-' ? 1 : 0;
    text = bytes_after(text, text.size > 0 && text.data[0] == '+' ? 1 : minus);
    if (base == 16 && !(text.size > 1 && tolower(text.data[1]) == 'x')) {
        if (text.size == 0 || text.size > sizeof hex - 2) {
            return ERR_INVALID;
        }
        memcpy(hex + 2, text.data, text.size);
        text = bytes_of(hex, 2 + text.size);
    }
    if (parse_count(text, &number, &cause) != OK || number > (uint64_t) INT64_MAX + minus) {
        return ERR_INVALID;
    }
    *ret_number = (int64_t) (minus == 1 ? -number : number);
    return OK;
}

/* ---- Compares ---- */

static bool word_is(const struct word *w, const char *text)
{
    return !w->quoted && bytes_equal(w->text, bytes_str(text));
}

/* Its place among the names, which end with NULL; or -1. */
static int word_index(const struct word *w, const char *const *names)
{
    int i = 0;
    while (names[i] != NULL && !word_is(w, names[i])) {
        i++;
    }
    return names[i] == NULL ? -1 : i;
}

/* TARGET ( key ) OP value */
static int parse_compare(struct parser *p, struct bytes line, void **ret_compare)
{
    /* Two for each CompareTarget, and one for each CompareResult, in their order. */
    static const char *const targets[] = {"version", "ver",   "create", "c",     "mod",
                                          "m",       "value", "val",    "lease", NULL};
    static const char *const operators[] = {"=", ">", "<", "!=", NULL};
    struct Api__Compare *c = message_new(p, &api__compare__descriptor);
    const struct word *w = p->words;
    if (word_is(w, "put") || word_is(w, "get") || word_is(w, "del")) {
        return fail(p,
                    "malformed compare; an empty line must come before the operations, even if "
                    "there are no compares",
                    line);
    }
    if (p->words_count != 6 || !word_is(&w[1], "(") || !word_is(&w[3], ")")) {
        return fail(p, "malformed compare; expected something like mod(\"key\") = \"3\"", line);
    }
    if (p->oddity_line == p->line) { /* it would compare something else, and run the wrong branch */
        return fail(p, "this compare is ambiguous", line);
    }
    const int target = word_index(&w[0], targets);
    const int result = word_index(&w[4], operators);
    if (target < 0) {
        return fail(p, "unknown compare; use mod, create, version, value and lease", line);
    }
    if (result < 0) {
        return fail(p, "unknown operator; use = != < and >", line);
    }
    c->result = (Api__Compare__CompareResult) result;
    c->target = (Api__Compare__CompareTarget) (target / 2);
    /* The members of the union are in the order of the targets, and all numbers in one place. */
    c->target_union_case =
        (Api__Compare__TargetUnionCase) (API__COMPARE__TARGET_UNION_VERSION + target / 2);
    c->key = PB_DATA(w[2].text);
    if (c->target == API__COMPARE__COMPARE_TARGET__VALUE) {
        c->value = PB_DATA(w[5].text);
    } else if (parse_i64(w[5].text, c->target == API__COMPARE__COMPARE_TARGET__LEASE ? 16 : 10,
                         &c->version) != OK) {
        return fail(p, "this compare needs a number", line);
    }
    *ret_compare = c;
    return OK;
}

/* ---- Operations ---- */

/* An operation's words without its name and its flags. */
struct op_words {
    struct bytes arguments[WORDS_MAX];
    uint32_t count;
    struct cli_range range; /* its flags */
    bool prev_kv, keys_only, count_only;
    int64_t limit;
    int64_t revision;
    int64_t lease;
};

/* Whether the word is this flag, alone or with "=VALUE". */
static bool is_flag(const struct word *w, const char *name)
{
    return bytes_has_prefix(w->text, bytes_str(name)) &&
           (w->text.size == strlen(name) || w->text.data[strlen(name)] == '=');
}

/* --limit, --rev and --lease. The number follows a '=', or is the next word: then *at moves on. */
static int number_flag(struct parser *p, uint32_t *at, int base, int64_t *ret_number)
{
    struct bytes flag = p->words[*at].text;
    struct bytes value = {NULL, 0};
    const uint8_t *equals = memchr(flag.data, '=', flag.size);
    if (equals != NULL) {
        value = bytes_after(flag, (size_t) (equals - flag.data) + 1);
    } else if (*at + 1 < p->words_count) {
        value = p->words[++*at].text;
    }
    if (parse_i64(value, base, ret_number) != OK || *ret_number < 0) {
        return fail(p, "a number is needed", flag);
    }
    return OK;
}

static int take_flag(struct parser *p, uint32_t *at, Api__RequestOp__RequestCase kind,
                     struct op_words *o)
{
    const struct word *w = &p->words[*at];
    bool get = kind == API__REQUEST_OP__REQUEST_REQUEST_RANGE;
    bool range = kind != API__REQUEST_OP__REQUEST_REQUEST_PUT;
    if (range && word_is(w, "--prefix")) {
        o->range.prefix = true;
    } else if (range && word_is(w, "--from-key")) {
        o->range.from_key = true;
    } else if (!get && word_is(w, "--prev-kv")) {
        o->prev_kv = true;
    } else if (range && !get && word_is(w, "--range")) {
        const bool bare_word_follows =
            *at + 1 < p->words_count && !w[1].quoted && !word_is(&w[1], "--");
        o->range.range = true;
        o->range.range_before_key = bare_word_follows && o->count == 0;
        o->range.range_before_end = bare_word_follows && o->count == 1;
    } else if (range && !get && word_is(w, "--all")) {
        o->range.all = true;
    } else if (get && word_is(w, "--keys-only")) {
        o->keys_only = true;
    } else if (get && word_is(w, "--count-only")) {
        o->count_only = true;
    } else if (get && is_flag(w, "--limit")) {
        return number_flag(p, at, 10, &o->limit);
    } else if (get && is_flag(w, "--rev")) {
        return number_flag(p, at, 10, &o->revision);
    } else if (!range && is_flag(w, "--lease")) {
        return number_flag(p, at, 16, &o->lease);
    } else {
        return fail(p, "unknown flag; quote it if it is a key or a value", w->text);
    }
    return OK;
}

static bool is_autocorrected_flag(const struct word *w)
{
    static const char *const names[] = {"prefix", "from-key", "prev-kv", "keys-only", "count-only",
                                        "limit",  "rev",      "lease",   "range",     NULL};
    return word_index(&(struct word) {cli_autocorrected_name(w->text), w->quoted}, names) >= 0;
}

static int sort_words(struct parser *p, Api__RequestOp__RequestCase kind,
                      struct op_words *ret_words)
{
    struct op_words o = {0};
    bool flags = true;
    for (uint32_t i = 1; i < p->words_count; i++) {
        const struct word *w = &p->words[i];
        if (flags && word_is(w, "--")) {
            flags = false;
        } else if (flags && !w->quoted && bytes_has_prefix(w->text, bytes_str("--"))) {
            int err = take_flag(p, &i, kind, &o);
            if (err != OK) {
                return err;
            }
        } else {
            if (flags && is_autocorrected_flag(w)) {
                p->oddity =
                    "a typographic dash does not start a flag; type two hyphens, or quote the word "
                    "if it is a key or a value";
                p->oddity_line = p->line;
                o.range.autocorrected = true;
            }
            o.arguments[o.count++] = w->text;
        }
    }
    *ret_words = o;
    return OK;
}

static int parse_put(struct parser *p, const struct op_words *o, struct bytes line,
                     struct Api__PutRequest **ret_put)
{
    struct Api__PutRequest *put = message_new(p, &api__put_request__descriptor);
    if (o->count != 2) {
        return fail(p, "malformed; expected put KEY VALUE, with quotes around spaces", line);
    }
    put->key = PB_DATA(o->arguments[0]);
    put->value = PB_DATA(o->arguments[1]);
    put->prev_kv = o->prev_kv;
    put->lease = o->lease;
    *ret_put = put;
    return OK;
}

static int parse_op(struct parser *p, struct bytes line, void **ret_op)
{
    struct Api__RequestOp *op = message_new(p, &api__request_op__descriptor);
    const struct word *name = &p->words[0];
    struct op_words o;
    op->request_case = word_is(name, "put")   ? API__REQUEST_OP__REQUEST_REQUEST_PUT
                       : word_is(name, "get") ? API__REQUEST_OP__REQUEST_REQUEST_RANGE
                       : word_is(name, "del") ? API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE
                                              : API__REQUEST_OP__REQUEST__NOT_SET;
    if (op->request_case == API__REQUEST_OP__REQUEST__NOT_SET) {
        return fail(p, "unknown operation; use put, get and del", line);
    }
    int err = sort_words(p, op->request_case, &o);
    if (err != OK) {
        return err;
    }
    *ret_op = op;
    if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_PUT) {
        return parse_put(p, &o, line, &op->request_put);
    }
    o.range.key = o.arguments[0];
    o.range.end = o.arguments[1];
    const char *objection = cli_range_objection(&o.range);
    if (o.count < 1 || o.count > 2 || cli_range_apply(&o.range, p->arena) != OK) {
        return fail(p,
                    "malformed; expected get KEY [RANGE_END], or KEY with --prefix or --from-key",
                    line);
    }
    if (op->request_case == API__REQUEST_OP__REQUEST_REQUEST_RANGE) {
        struct Api__RangeRequest *range = message_new(p, &api__range_request__descriptor);
        range->key = PB_DATA(o.range.key);
        range->range_end = PB_DATA(o.range.end);
        range->limit = o.limit;
        range->revision = o.revision;
        range->keys_only = o.keys_only;
        range->count_only = o.count_only;
        op->request_range = range;
    } else if (objection != NULL) {
        return fail(p, objection, line);
    } else {
        struct Api__DeleteRangeRequest *del =
            message_new(p, &api__delete_range_request__descriptor);

        del->key = PB_DATA(o.range.key);
        del->range_end = PB_DATA(o.range.end);
        del->prev_kv = o.prev_kv;
        op->request_delete_range = del;
    }
    return OK;
}

/* ---- Parts ---- */

/* One message of each line, in an array that doubles in the arena. */
static int parse_part(struct parser *p,
                      int (*parse)(struct parser *p, struct bytes line, void **ret_message),
                      void **ret_messages, size_t *ret_count)
{
    void **messages = arena_alloc(p->arena, sizeof *messages);
    size_t count = 0;
    for (;;) {
        struct bytes line;
        bool more;
        int err = next_line(p, parse == parse_compare, &line, &more);
        if (err != OK) {
            return err;
        }
        if (!more) {
            *ret_messages = messages;
            *ret_count = count;
            return OK;
        }
        if (count > 0 && (count & (count - 1)) == 0) {
            void **old = messages;
            messages = arena_alloc(p->arena, 2 * count * sizeof *messages);
            memcpy(messages, old, count * sizeof *messages);
        }
        err = parse(p, line, &messages[count++]);
        if (err != OK) {
            return err;
        }
        if (p->oddity_line == p->line) {
            text_add(p->error, "line %u: %s\n", p->line, p->oddity);
        }
    }
}

/* Sets the text that the parser reads. */
static int decode(struct parser *p, struct bytes raw)
{
    p->rest = unicode_skip_bom(raw);
    p->cr_ends_lines = p->rest.size > 0 && memchr(p->rest.data, '\n', p->rest.size - 1) == NULL;
    if (!unicode_is_utf8(raw)) {
        return TEXT_FAIL(p->error, ERR_INVALID,
                         UNICODE_MALFORMED "; write binary data in double quotes, as \"\\xe9\"");
    }
    return OK;
}

int cli_txn_parse(struct bytes text, struct arena *a, struct Api__TxnRequest *ret_txn,
                  struct buf *error)
{
    struct parser p = {.arena = a, .error = error};
    void *parts[3];
    size_t counts[3];
    int err = decode(&p, text);
    for (int i = 0; i < 3 && err == OK; i++) {
        err = parse_part(&p, i == 0 ? parse_compare : parse_op, &parts[i], &counts[i]);
    }
    while (err == OK && p.rest.size > 0) {
        struct bytes line;
        bool more;
        err = next_line(&p, false, &line, &more);
        if (err == OK && more) {
            err =
                fail(&p, "unexpected fourth part; a transaction has compares, success and failure",
                     line);
        }
    }
    if (err != OK) {
        return err;
    }
    api__txn_request__init(ret_txn);
    ret_txn->compare = parts[0];
    ret_txn->n_compare = counts[0];
    ret_txn->success = parts[1];
    ret_txn->n_success = counts[1];
    ret_txn->failure = parts[2];
    ret_txn->n_failure = counts[2];
    return OK;
}

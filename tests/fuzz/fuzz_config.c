/*
 * fuzz_config.c - any text as a configuration file. A byte 1 and the byte behind it stand for a
 * line with a key of the table, so that every key is a few mutations away.
 *
 * The file is refused with one line that names it, or has members in order. The text also goes to
 * each parser of values, since the file cannot hold every byte.
 */
#include "tests/fuzz/fuzz.h"

#include "base/assert.h"
#include "base/enc.h"
#include "base/text/parse.h"
#include "base/text/unicode.h"
#include "kv/config/config.h"

static void expect_line(const struct buf *error)
{
    ASSERT(error->size > 4 && memcmp(error->data, "file", 4) == 0);
    ASSERT(memchr(error->data, '\n', error->size) == NULL);
}

static void hear(void *ctx, enum config_fate fate, const char *what)
{
    (void) ctx;
    ASSERT(fate != CONFIG_FLAG && what[0] != '\0');
}

/* Every setting goes back to its default. */
static void reload(struct config *c, struct buf *error)
{
    const struct bytes text =
        bytes_str("cluster: {members: [{id: 1, peer: 'a:1', client: 'a:2'}]}");
    if (config_reload(c, text, &(struct config_listener){"", hear, NULL}, error) != OK) {
        expect_line(error);
    }
}

/* A count is also a size and a duration, and the ways to round a duration agree. */
static void parse_values(struct bytes text)
{
    uint64_t count;
    uint64_t size;
    uint64_t exact;
    uint64_t down;
    uint64_t nearest;
    struct bytes host;
    uint16_t port;
    const char *cause;
    bool is_size = parse_size(text, &size, &cause) == OK;
    bool is_exact =
        parse_duration(text, (struct duration_format) {1, 1, PARSE_EXACT}, &exact, &cause) == OK;
    if (parse_count(text, &count, &cause) == OK) {
        ASSERT(is_size && size == count && is_exact && exact == count);
    }
    if (parse_duration(text, (struct duration_format) {1, 1, PARSE_NEAREST}, &nearest, &cause) ==
        OK) {
        int err = parse_duration(text, (struct duration_format) {1, 1, PARSE_DOWN}, &down, &cause);
        ASSERT(err == OK && down <= nearest && (!is_exact || (down == exact && nearest == exact)));
    }
    if (parse_address(text, &host, &port, &cause) == OK) {
        ASSERT(port != 0 && host.size > 0 && bytes_equal(unicode_trim(host), host));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    parse_values(bytes_of(data, size));
    struct fuzz_input in = {data, size};
    struct buf text;
    struct buf error;
    buf_init(&text, SIZE_MAX);
    buf_init(&error, 4096);
    while (in.left > 0) {
        const uint8_t c = fuzz_next(&in);
        const uint8_t n = c == 1 ? fuzz_next(&in) : 0;
        const struct config_key *key = c == 1 ? config_key_at(n % 128) : NULL;
        ERR_IGNORE(key == NULL ? buf_put_u8(&text, c)
                   : n < 128   ? buf_printf(&text, "\n%s:\n  %s: ", key->section, key->key)
                               : buf_printf(&text, "\n  %s: ", key->key));
    }
    struct config *c = NULL;
    if (config_parse(buf_bytes(&text), "file", &c, &error) != OK) {
        expect_line(&error);
    }
    for (uint32_t i = 0; c != NULL && i < c->cluster.members_count; i++) {
        const struct config_member *m = &c->cluster.members[i];
        ASSERT(m->id > (i == 0 ? 0 : m[-1].id));
        ASSERT(configuration_name_valid(m->name));
        if (config_set_node(c, m->id, &error) == OK) {
            ASSERT(c->self == m);
            reload(c, &error);
        } else {
            expect_line(&error);
        }
    }
    config_free(c);
    buf_release(&text);
    buf_release(&error);
    return 0;
}

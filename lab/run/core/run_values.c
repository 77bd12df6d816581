/*
 * run_values.c - see run_values.h.
 */
#include "lab/run/core/run_values.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"

enum {
    SEEN_MAX = 1 << 22, /* values at revisions that clients are told about, in one run */
    SHOWN_MAX = 24,     /* bytes of a wrong value */
    VALUE_SPREAD = 176, /* bytes after the number, unless the scenario has sizes of values */
};

enum { KEY_BITS = 24, REVISION_BITS = 36 };
STATIC_ASSERT(SCENARIO_KEYS_MAX <= 1 << KEY_BITS && KEY_SPACES <= 8,
              "a key and a revision fit into 63 bits");

void run_values_init(struct run_values *v)
{
    *v = (struct run_values) {0};
    arena_init(&v->sightings, 1 << 14, SIZE_MAX / 4);
    map_init(&v->seen, SEEN_MAX);
    map_init(&v->repeated, SEEN_MAX);
    buf_init(&v->texts[0], SIZE_MAX / 4);
    buf_init(&v->texts[1], SIZE_MAX / 4);
}

void run_values_release(struct run_values *v)
{
    arena_release(&v->sightings);
    map_release(&v->seen);
    map_release(&v->repeated);
    free(v->writes);
    buf_release(&v->texts[0]);
    buf_release(&v->texts[1]);
}

uint32_t run_keys_of(const struct run *r, uint8_t space)
{
    uint32_t keys = r->scenario->keys;
    if (space == KEY_USER) {
        return r->scenario->users > 0 ? RIGHTS_KEYS : 0;
    }
    if (space == KEY_LEASED) {
        return HOLDER_KEYS * r->scenario->holders;
    }
    if (space == KEY_DELETED) {
        return r->world->unmanaged ? DELETED_KEYS : 0;
    }
    if (space == KEY_LIST) {
        return (uint32_t) u64_min((keys + 1) / 2, LISTS_MAX);
    }
    return space == KEY_REGISTER ? keys : (keys + 3) / 4;
}

struct bytes run_key_text(char text[KEY_SIZE], struct run_key key)
{
    static const char *const forms[KEY_SPACES] = {"r%u", "l%u",   "t%ua", "t%ub",
                                                  "d%u", "e%02u", "u%u"};
    int size = snprintf(text, KEY_SIZE, forms[key.space], key.number);
    return bytes_of(text, (size_t) size);
}

struct bytes run_stored_key(const struct run *r, char text[STORED_KEY_SIZE], struct run_key key)
{
    const char *prefix = r->world->prefix == NULL ? "" : r->world->prefix;
    size_t size = strlen(prefix);
    ASSERT(size <= RUN_PREFIX_MAX);
    memcpy(text, prefix, size + 1);
    return bytes_of(text, size + run_key_text(text + size, key).size);
}

/* How long a value is follows from the value: whoever reads it knows how it must look. `digits`
 * bytes are its number. */
static uint64_t value_size(const struct run *r, struct run_key key, uint64_t value, uint64_t digits)
{
    struct scenario_span span = r->scenario->value;
    if (span.max == 0 || key.space != KEY_REGISTER) {
        return digits + value * 7 % VALUE_SPREAD;
    }
    uint64_t drawn = hash64_mix(value, r->scenario->seed) % (span.max - span.min + 1);
    return u64_max(span.min + drawn, digits);
}

struct bytes run_value_text(const struct run *r, struct buf *out, struct run_key key,
                            uint64_t value)
{
    buf_clear(out);
    int err = buf_printf(out, "%" PRIu64 ":", value);
    ASSERT(err == OK);
    size_t digits = out->size;
    size_t size = (size_t) value_size(r, key, value, digits);
    err = buf_reserve(out, size - digits);
    ASSERT(err == OK);
    for (size_t i = digits; i < size; i++) {
        out->data[i] = (uint8_t) ('a' + (value + i) % 26);
    }
    buf_advance(out, size - digits);
    return buf_bytes(out);
}

uint64_t run_value_number(struct run *r, struct run_key key, struct bytes bytes)
{
    uint64_t value = 0;
    for (size_t i = 0; i < bytes.size && bytes.data[i] != ':'; i++) {
        if (bytes.data[i] < '0' || bytes.data[i] > '9' || value > r->values->last) {
            return 0;
        }
        value = value * 10 + (uint64_t) (bytes.data[i] - '0');
    }
    bool ours = value <= r->values->last &&
                bytes_equal(run_value_text(r, &r->values->texts[0], key, value), bytes);
    return ours ? value : 0;
}

/* A value begins with the number of its put, and a list ends with it. */
uint64_t run_value_put(struct bytes value)
{
    uint64_t put = 0;
    for (size_t i = 0; i < value.size && value.data[i] != ':'; i++) {
        put = value.data[i] == ',' ? 0 : put * 10 + (uint64_t) (value.data[i] - '0');
    }
    return put;
}

struct sighting {
    uint64_t value; /* A list is known by its hash. */
    uint64_t put;   /* This put has made the value. */
    int64_t revision;
    struct witness by;
};

static struct observation describe(struct run_key key, const struct sighting *s)
{
    char name[KEY_SIZE];
    (void) run_key_text(name, key);
    if (key.space == KEY_LIST) {
        return observed(s->by,
                        "revision %" PRId64 " puts a list that ends with %" PRIu64
                        " (checksum %04x) into key %s",
                        s->revision, s->put, (uint16_t) s->value, name);
    }
    return observed(s->by, "revision %" PRId64 " puts value %" PRIu64 " into key %s", s->revision,
                    s->value, name);
}

/* A value is written once, so whoever sees it sees it at one revision (K2), and what a key holds at
 * a revision is the same for everybody (K4). A full map learns no more. */
static void saw(struct run *r, struct run_key key, const struct sighting *now)
{
    struct run_values *v = r->values;
    uint64_t place = (uint64_t) key.space << KEY_BITS | key.number;
    uint64_t by_value = hash64_mix(now->value, place) | UINT64_C(1) << 63;
    uint64_t by_revision = place << REVISION_BITS ^ (uint64_t) now->revision;
    const struct sighting *of_value = map_get(&v->seen, by_value);
    const struct sighting *of_revision = map_get(&v->seen, by_revision);
    if (of_value != NULL && of_value->revision != now->revision &&
        map_get(&v->repeated, now->put) == NULL) {
        run_violate(r, VIOLATION("K2",
                                 now->by.kind == WITNESS_RETRY
                                     ? "A retry did not get its write's first answer"
                                     : VIOLATION_TWICE,
                                 describe(key, of_value), describe(key, now)));
    }
    if (of_revision != NULL && of_revision->value != now->value) {
        run_violate(r, VIOLATION("K4", violation_of_revision(of_revision->by, now->by),
                                 describe(key, of_revision), describe(key, now)));
    }
    if ((of_value == NULL || of_revision == NULL) && map_size(&v->seen) < SEEN_MAX) {
        struct sighting *kept = arena_alloc(&v->sightings, sizeof *kept);
        *kept = *now;
        ERR_IGNORE(map_put(&v->seen, by_value, kept)); /* An earlier one stays. */
        ERR_IGNORE(map_put(&v->seen, by_revision, kept));
    }
}

uint64_t run_saw(struct run *r, struct run_key key, int64_t revision, struct bytes value,
                 struct witness who)
{
    if (key.space == KEY_USER) {
        return 0; /* their values are all the same */
    }
    uint64_t number =
        key.space == KEY_LIST ? hash64_bytes(1, value) | 1 : run_value_number(r, key, value);
    if (number == 0) {
        char name[KEY_SIZE];
        (void) run_key_text(name, key);
        run_violate(r, VIOLATION("P2", VIOLATION_INVENTED,
                                 observed(who,
                                          "revision %" PRId64
                                          " puts %zu bytes into key %s, which begin with \"%.*s\"",
                                          revision, value.size, name,
                                          (int) u64_min(value.size, SHOWN_MAX),
                                          value.size == 0 ? "" : (const char *) value.data),
                                 observed((struct witness) {0}, "No client sent these bytes")));
    }
    saw(r, key, &(struct sighting) {number, run_value_put(value), revision, who});
    return number;
}

void run_saw_number(struct run *r, struct run_key key, int64_t revision, uint64_t value,
                    struct witness who)
{
    saw(r, key, &(struct sighting) {value, value, revision, who});
}

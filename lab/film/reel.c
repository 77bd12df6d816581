/*
 * reel.c - see reel.h.
 */
#include "lab/film/reel.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/assert.h"
#include "base/mem.h"

enum { ROWS_MAX = 1 << 16, NAMES = '#' };

#define UNBOUNDED (SIZE_MAX / 4) /* the rows of a moment are few; only the tape grows */

/* ---- The tape ---- */

struct tape *tape_new(size_t size_max, bool keeps_end)
{
    struct tape *t = mmap(NULL, sizeof *t + size_max, PROT_READ | PROT_WRITE,
                          MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (t == MAP_FAILED) {
        return NULL;
    }
    t->size_max = size_max; /* the rest is zero */
    t->keeps_end = keeps_end;
    return t;
}

void tape_free(struct tape *t)
{
    if (t != NULL) {
        (void) munmap(t, sizeof *t + t->size_max); /* fails only for a bad address */
    }
}

static bool is_key_frame(const char *line)
{
    return strchr(line, ',')[3] == '1';
}

/* Drops the lines before the first key frame of the newer half; all, if that has none. */
static void drop_older_half(struct tape *t)
{
    char *end = t->text + t->size;
    char *line = t->text + t->size / 2;
    do {
        line = (char *) memchr(line, '\n', (size_t) (end - line)) + 1;
    } while (line < end && !is_key_frame(line));
    t->size = (size_t) (end - line);
    memmove(t->text, line, t->size);
    t->from_us = strtoull(t->text + 1, NULL, 10);
}

/* ---- Rows ---- */

void reel_init(struct reel *r, struct tape *tape)
{
    *r = (struct reel){.tape = tape};
    map_init(&r->rows, ROWS_MAX);
    buf_init(&r->changed, UNBOUNDED);
    buf_init(&r->passing, UNBOUNDED);
    buf_init(&r->row, UNBOUNDED);
    buf_init(&r->names, UNBOUNDED);
}

static void row_free(struct buf *row)
{
    buf_release(row);
    free(row);
}

void reel_release(struct reel *r)
{
    uint64_t key;
    void *row;
    for (size_t cursor = 0; map_next(&r->rows, &cursor, &key, &row);) {
        row_free(row);
    }
    map_release(&r->rows);
    buf_release(&r->changed);
    buf_release(&r->passing);
    buf_release(&r->row);
    buf_release(&r->names);
}

static uint64_t place_of(char table, uint64_t key)
{
    return (uint64_t) table << 56 | key;
}

static void add(struct buf *to, struct bytes text)
{
    int err = buf_append_bytes(to, text);
    ASSERT(err == OK);
}

static void keep(struct reel *r, uint64_t place, struct bytes text)
{
    struct buf *row = map_get(&r->rows, place);
    if (row == NULL) {
        row = xmalloc(sizeof *row);
        buf_init(row, UNBOUNDED);
        int err = map_put(&r->rows, place, row);
        ASSERT(err == OK);
    }
    if (!bytes_equal(buf_bytes(row), text)) {
        buf_clear(row);
        add(row, text);
        add(&r->changed, text);
    }
}

void reel_begin(struct reel *r, char table, uint64_t key)
{
    r->table = table;
    r->key = key;
    buf_clear(&r->row);
    buf_clear(&r->names);
    r->json = (struct json){.out = &r->row, .comma = true};
    json_begin_array(&r->json, NULL);
    json_text(&r->json, NULL, bytes_of(&table, 1));
    json_u64(&r->json, NULL, key);
    if (map_get(&r->rows, place_of(NAMES, (uint64_t) table)) == NULL) {
        ERR_IGNORE(buf_printf(&r->names, ",[\"%c\",\"%c\"", NAMES, table));
    }
}

static struct json *value_of(struct reel *r, const char *name)
{
    if (r->names.size > 0) {
        ERR_IGNORE(buf_printf(&r->names, ",\"%s\"", name));
    }
    return &r->json;
}

void reel_number(struct reel *r, const char *name, uint64_t value)
{
    if (value == UINT64_MAX) {
        json_none(value_of(r, name), NULL);
    } else {
        json_u64(value_of(r, name), NULL, value);
    }
}

void reel_bool(struct reel *r, const char *name, bool value)
{
    json_bool(value_of(r, name), NULL, value);
}

void reel_text(struct reel *r, const char *name, const char *value)
{
    if (value == NULL) {
        json_none(value_of(r, name), NULL);
    } else {
        json_text(value_of(r, name), NULL, bytes_str(value));
    }
}

void reel_end(struct reel *r)
{
    json_end_array(&r->json);
    if (r->names.size > 0) {
        add(&r->names, bytes_str("]"));
        keep(r, place_of(NAMES, (uint64_t) r->table), buf_bytes(&r->names));
    }
    if (r->key == 0) {
        add(&r->passing, buf_bytes(&r->row));
    } else {
        keep(r, place_of(r->table, r->key), buf_bytes(&r->row));
    }
}

void reel_remove(struct reel *r, char table, uint64_t key)
{
    struct buf *row = map_remove(&r->rows, place_of(table, key));
    if (row != NULL) {
        row_free(row);
        ERR_IGNORE(buf_printf(&r->changed, ",[\"%c\",%" PRIu64 "]", table, key));
    }
}

/* ---- Lines ---- */

static struct bytes line_of(struct reel *r, uint64_t time_us, enum reel_weight weight, bool all)
{
    struct buf *line = &r->row;
    uint64_t key;
    void *row;
    buf_clear(line);
    ERR_IGNORE(buf_printf(line, "[%" PRIu64 ",%d,%d", time_us, (int) weight, all ? 1 : 0));
    for (size_t cursor = 0; all && map_next(&r->rows, &cursor, &key, &row);) {
        add(line, buf_bytes(row));
    }
    if (!all) {
        add(line, buf_bytes(&r->changed));
    }
    add(line, buf_bytes(&r->passing));
    add(line, bytes_str("]\n"));
    return buf_bytes(line);
}

bool reel_moment(struct reel *r, uint64_t time_us, enum reel_weight weight)
{
    struct tape *t = r->tape;
    if (r->changed.size + r->passing.size == 0 && weight == REEL_IDLE && r->lines > 0) {
        return true;
    }
    struct bytes line = line_of(r, time_us, weight, r->lines % REEL_KEY_FRAME_EVERY == 0);
    while (line.size > t->size_max - t->size) {
        t->cut = true;
        if (!t->keeps_end || t->size == 0) {
            return false;
        }
        drop_older_half(t);
        line = t->size == 0 ? line_of(r, time_us, weight, true) : line;
    }
    memcpy(t->text + t->size, line.data, line.size);
    t->from_us = t->size == 0 ? time_us : t->from_us;
    t->to_us = time_us;
    t->size += line.size; /* last: the process may die at any point */
    r->lines++;
    reel_skip(r);
    return true;
}

void reel_skip(struct reel *r)
{
    buf_clear(&r->changed);
    buf_clear(&r->passing);
}

/*
 * session_rows.c - sessions as a part of the state: to rows and back. The format is in session.h.
 */

#include <stdlib.h>
#include <string.h>

#include "base/enc.h"
#include "base/mem.h"
#include "kv/state/put.h"
#include "kv/state/session/session_internal.h"
#include "kv/state/state_internal.h"

enum { SESSION_NODE = 1, SESSION_CLIENT = 2, SESSION_DATED = 3, SESSION_EVICTED = 4 };
enum { KEPT = 3, ROW_BYTES = 128 /* about */ };

static void put_u64(struct buf *b, uint64_t v)
{
    uint8_t p[8];
    enc_put_u64(p, v);
    put(b, p, sizeof p);
}

/* The next sequence after `from` that is applied (or not), at most up to highest + 1. */
static uint64_t window_next(const struct node_session *s, uint64_t from, bool applied)
{
    while (from <= s->highest && node_session_has(s, from) != applied) {
        from++;
    }
    return from;
}

static void node_encode(const struct node_session *s, struct buf *b)
{
    uint32_t runs = 0;
    uint8_t incarnation[4];
    enc_put_u32(incarnation, s->incarnation);
    put_u8(b, SESSION_NODE);
    put(b, incarnation, sizeof incarnation);
    put_u64(b, s->mark);
    for (uint64_t at = window_next(s, s->mark + 1, true); at <= s->highest; runs++) {
        at = window_next(s, window_next(s, at, false), true);
    }
    put_varint(b, runs);
    uint64_t at = s->mark + 1;
    while (runs-- > 0) {
        uint64_t begin = window_next(s, at, true);
        uint64_t end = window_next(s, begin, false);
        put_varint(b, begin - at);
        put_varint(b, end - begin);
        at = end;
    }
}

static void client_encode(const struct client_session *c, struct buf *b)
{
    uint8_t count = 0;
    for (uint32_t i = 0; i < SESSION_ANSWERS; i++) {
        const struct session_answer *a = &c->answers[i];
        count =
            (uint8_t) (count + (a->sequence != 0 && c->highest - a->sequence < SESSION_ANSWERS));
    }
    put_u8(b, c->dated ? SESSION_DATED : SESSION_CLIENT);
    put_u64(b, c->last_use);
    put_u64(b, c->highest);
    put_u8(b, count);
    for (uint64_t back = SESSION_ANSWERS; back-- > 0;) {
        const struct session_answer *a = &c->answers[(c->highest - back) % SESSION_ANSWERS];
        if (a->sequence == 0 || a->sequence != c->highest - back) {
            continue;
        }
        put_u8(b, (uint8_t) back);
        put_varint(b, (uint64_t) - (int64_t) a->err);
        put_varint(b, a->user);
        put_u8(b, a->tag);
        put_u8(b, a->kept ? KEPT : 0);
        put_sized(b, a->detail);
    }
}

/* Makes the row of what follows its frame in `b`. */
static void add_row(struct rows *rows, uint64_t id, const struct buf *b)
{
    struct blob *row = blob_copy(buf_bytes(b));
    uint8_t *key = rows_add_take(rows, ROW_SESSION_KEY_SIZE, row);
    row_session_key(id, key);
    row_seal(bytes_of(key, ROW_SESSION_KEY_SIZE), row->data, row->size);
}

static void begin_row(struct buf *b)
{
    static const uint8_t frame[ROW_CHECK_SIZE] = {0};
    buf_clear(b);
    put(b, frame, sizeof frame);
}

struct blob *session_evicted_row_new(uint64_t clock)
{
    ASSERT(clock > 0);
    uint8_t key[ROW_SESSION_KEY_SIZE];
    struct blob *row = blob_new(ROW_CHECK_SIZE + 1 + 8);
    enc_put_u8(row->data + ROW_CHECK_SIZE, SESSION_EVICTED);
    enc_put_u64(row->data + ROW_CHECK_SIZE + 1, clock);
    row_session_key(0, key);
    row_seal(bytes_of(key, sizeof key), row->data, row->size);
    return row;
}

bool session_row_has_dates(struct bytes row)
{
    ASSERT(row.size > ROW_CHECK_SIZE);
    const uint8_t kind = row.data[ROW_CHECK_SIZE];
    return kind == SESSION_DATED || kind == SESSION_EVICTED;
}

void session_rows(struct session_table *t, struct rows *rows)
{
    struct buf b;
    buf_init(&b, SIZE_MAX / 2);
    if (t->evicted_use_dirty) {
        struct blob *row = session_evicted_row_new(t->evicted_use);
        row_session_key(0, rows_add_take(rows, ROW_SESSION_KEY_SIZE, row));
        t->evicted_use_dirty = false;
    }
    for (uint32_t i = 0; i < t->nodes_count; i++) {
        struct node_session *s = t->nodes[i];
        if (s->dirty) {
            begin_row(&b);
            node_encode(s, &b);
            add_row(rows, (uint64_t) s->node << 32, &b);
            s->dirty = false;
        }
    }
    for (struct list_node *n = list_pop_front(&t->dirty); n != NULL;
         n = list_pop_front(&t->dirty)) {
        const struct client_session *c = list_entry(n, struct client_session, dirty_node);
        begin_row(&b);
        client_encode(c, &b);
        add_row(rows, c->id, &b);
    }
    for (uint32_t i = 0; i < t->removed_count; i++) {
        if (map_get(&t->by_id, t->removed[i]) == NULL) { /* else it came again */
            row_session_key(t->removed[i], rows_add_take(rows, ROW_SESSION_KEY_SIZE, NULL));
        }
    }
    t->dirty_count = 0;
    t->removed_count = 0;
    buf_release(&b);
}

static int node_restore(struct session_table *t, uint64_t id, struct reader *r)
{
    uint32_t node = (uint32_t) (id >> 32);
    uint32_t position = session_node_position(t, node);
    if ((uint32_t) id != 0 || (position < t->nodes_count && t->nodes[position]->node == node)) {
        return ERR_CORRUPT;
    }
    struct node_session *s = session_node_insert(t, position, node);
    s->incarnation = reader_u32(r);
    s->mark = reader_u64(r);
    s->highest = s->mark;
    uint64_t runs = reader_varint(r);
    uint64_t at = s->mark + 1;
    for (uint64_t i = 0; i < runs && !r->failed; i++) {
        uint64_t gap = reader_varint(r);
        uint64_t run = reader_varint(r);
        if (gap == 0 || run == 0 || gap > SESSION_WINDOW || run > SESSION_WINDOW ||
            at + gap + run - 1 - s->mark > SESSION_WINDOW) {
            return ERR_CORRUPT;
        }
        for (uint64_t j = 0; j < run; j++) {
            node_session_set(s, at + gap + j);
        }
        at += gap + run;
        s->highest = at - 1;
    }
    return r->failed || s->mark >= ROW_COUNTER_END ? ERR_CORRUPT : OK;
}

static int client_restore(struct session_table *t, uint64_t id, bool dated, struct reader *r)
{
    if (map_get(&t->by_id, id) != NULL) {
        return ERR_CORRUPT;
    }
    struct client_session *c = session_client_insert(t, id);
    c->dated = dated;
    c->last_use = reader_u64(r);
    c->highest = reader_u64(r);
    uint8_t count = reader_u8(r);
    for (uint32_t i = 0; i < count && !r->failed; i++) {
        struct session_answer a = {.sequence = 0};
        uint8_t back = reader_u8(r);
        uint64_t err = reader_varint(r);
        a.user = reader_varint(r);
        a.tag = reader_u8(r);
        uint8_t kept = reader_u8(r);
        a.kept = kept == KEPT || (kept != 0 && err != 0); /* an error has no detail to be read */
        a.detail = reader_bytes(r, (size_t) reader_varint(r));
        if (r->failed || back >= SESSION_ANSWERS || back >= c->highest || err > INT32_MAX ||
            a.detail.size > SESSION_DETAIL_MAX) {
            return ERR_CORRUPT;
        }
        a.sequence = c->highest - back;
        a.err = -(int) err;
        session_answer_set(c, &a);
    }
    return r->failed || c->highest == 0 ? ERR_CORRUPT : OK;
}

int session_restore_row(struct session_table *t, uint64_t id, struct bytes row)
{
    uint8_t key[ROW_SESSION_KEY_SIZE];
    struct bytes rest;
    struct reader r;
    row_session_key(id, key);
    int err = row_open(bytes_of(key, sizeof key), row, &rest);
    if (err != OK) {
        return err;
    }
    reader_init(&r, rest);
    uint8_t kind = reader_u8(&r);
    bool client = (id & SESSION_CLIENT_BIT) != 0;
    if (client && (kind == SESSION_CLIENT || kind == SESSION_DATED)) {
        err = client_restore(t, id, kind == SESSION_DATED, &r);
    } else if (!client && kind == SESSION_NODE) {
        err = node_restore(t, id, &r);
    } else if (id == 0 && kind == SESSION_EVICTED) {
        t->evicted_use = reader_u64(&r);
        err = r.failed || t->evicted_use == 0 ? ERR_CORRUPT : OK;
    } else {
        err = ERR_CORRUPT;
    }
    if (err == OK && reader_left(&r) != 0) {
        err = ERR_CORRUPT;
    }
    return err;
}

static int compare_uses(const void *a, const void *b)
{
    uint64_t x = (*(struct client_session *const *) a)->last_use;
    uint64_t y = (*(struct client_session *const *) b)->last_use;
    return x < y ? -1 : x > y;
}

void session_restore_clock(struct session_table *t, uint64_t clock)
{
    t->clock = clock;
}

int session_restore_done(struct session_table *t)
{
    uint32_t count = session_clients(t);
    struct client_session **all = xcalloc((size_t) count + 1, sizeof all[0]);
    int err = t->evicted_use <= t->clock ? OK : ERR_CORRUPT;
    uint64_t last = t->evicted_use;
    for (uint32_t i = 0; i < count; i++) {
        all[i] = list_entry(list_pop_front(&t->clients), struct client_session, node);
    }
    qsort(all, count, sizeof all[0], compare_uses);
    for (uint32_t i = 0; i < count; i++) {
        if (all[i]->last_use <= last || all[i]->last_use > t->clock) {
            err = ERR_CORRUPT; /* two uses at once, or one after the last */
        }
        last = all[i]->last_use;
        list_push_back(&t->clients, &all[i]->node);
    }
    free(all);
    return err;
}

/* ---- the part ---- */

static void part_open(struct state *s)
{
    s->session_table = session_table_new(s->options.sessions_max);
}

static void part_close(struct state *s)
{
    session_table_free(s->session_table);
}

static void part_restore_meta(struct state *s, const struct row_meta *meta)
{
    session_restore_clock(s->session_table, meta->session_clock);
    s->session_table->rows_expected = meta->sessions;
}

static int part_restore(struct state *s, struct bytes key, struct bytes row)
{
    uint64_t id;
    int err = row_session_key_parse(key, &id);
    return err == OK ? session_restore_row(s->session_table, id, row) : err;
}

static int part_restore_done(struct state *s)
{
    struct session_table *t = s->session_table;
    return session_count(t) == t->rows_expected ? session_restore_done(t) : ERR_CORRUPT;
}

static void part_pending(const struct state *s, struct state_pending *pending)
{
    uint32_t dirty = session_dirty(s->session_table);
    pending->operations += dirty;
    pending->bytes += (size_t) dirty * ROW_BYTES;
}

static void part_rows(struct state *s, struct rows *rows, struct row_meta *meta)
{
    session_rows(s->session_table, rows);
    meta->session_clock = session_clock(s->session_table);
    meta->sessions = session_count(s->session_table);
}

const struct part session_table_part = {
    .letter = ROW_SESSION,
    .open = part_open,
    .close = part_close,
    .restore_meta = part_restore_meta,
    .restore = part_restore,
    .restore_done = part_restore_done,
    .pending = part_pending,
    .rows = part_rows,
};

/*
 * lease_rows.c - the leases on disk. Behind its frame (rows.h), each row is a list of u64:
 *
 *     't' 'h' 0 be64         head: last renewal number, counts of leases and of journal ids
 *     't' 'l' id be64        lease: TTL, renewal number
 *     't' 'r' number be64    journal: the ids that this renewal named
 *
 * A renewal of many leases writes one row of the journal and leaves their own rows alone. The
 * number of a lease is the highest that any row gives it. When the journal is too long, its oldest
 * row goes. Only the leases that were not renewed since then need their own rows rewritten.
 */

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "kv/state/lease/lease_internal.h"
#include "kv/state/mvcc/mvcc.h"

enum { KEY_SIZE = LEASE_KEY_SIZE, JOURNAL_IDS_PER_LEASE = 3 };

struct journal_row {
    struct list_node node; /* first, because leases_shed frees the row by it */
    uint64_t renewal;
    size_t count;
    int64_t ids[];
};

void lease_rows_add(struct rows *rows, enum row_kind kind, uint64_t name, const int64_t *numbers,
                    size_t count)
{
    struct blob *row = count == 0 ? NULL : blob_new(ROW_CHECK_SIZE + 8 * count);
    uint8_t *key = rows_add_take(rows, KEY_SIZE, row);
    key[0] = ROW_LEASE;
    key[1] = (uint8_t) kind;
    enc_put_be64(key + 2, name);
    if (row != NULL) {
        for (size_t i = 0; i < count; i++) {
            enc_put_u64(row->data + ROW_CHECK_SIZE + 8 * i, (uint64_t) numbers[i]);
        }
        row_seal(bytes_of(key, KEY_SIZE), row->data, row->size);
    }
}

/* Queues a row for the next flush; without numbers, its deletion. */
static void row_write(struct leases *t, enum row_kind kind, uint64_t name, const int64_t *numbers,
                      size_t count)
{
    lease_rows_add(&t->unwritten, kind, name, numbers, count);
    t->unwritten_bytes += KEY_SIZE + t->unwritten.list[t->unwritten.count - 1].bytes.size;
}

/* The caller fills in the number and the ids. */
static struct journal_row *journal_push(struct leases *t, size_t count)
{
    struct journal_row *row = xcalloc(1, sizeof *row + count * sizeof row->ids[0]);
    row->count = count;
    list_push_back(&t->journal, &row->node);
    t->journal_ids += count;
    return row;
}

static void journal_trim(struct leases *t)
{
    while (t->journal_ids > JOURNAL_IDS_PER_LEASE * map_size(&t->by_id)) {
        struct journal_row *row = list_entry(list_pop_front(&t->journal), struct journal_row, node);
        for (size_t i = 0; i < row->count; i++) {
            const struct lease *lease = lease_find(t, row->ids[i]);
            if (lease != NULL && lease->renewal == row->renewal) {
                lease_row_put(t, lease);
            }
        }
        row_write(t, KIND_JOURNAL, row->renewal, NULL, 0);
        t->journal_ids -= row->count;
        free(row);
    }
}

void lease_row_put(struct leases *t, const struct lease *lease)
{
    const int64_t numbers[] = {lease->ttl, (int64_t) lease->renewal};
    row_write(t, KIND_LEASE, (uint64_t) lease->id, numbers, ARRAY_SIZE(numbers));
}

void lease_row_delete(struct leases *t, int64_t id)
{
    row_write(t, KIND_LEASE, (uint64_t) id, NULL, 0);
    journal_trim(t);
}

void lease_journal_add(struct leases *t, const int64_t *ids, size_t count)
{
    ASSERT(count > 0);
    struct journal_row *row = journal_push(t, count);
    row->renewal = t->renewal;
    memcpy(row->ids, ids, count * sizeof *ids);
    row_write(t, KIND_JOURNAL, t->renewal, ids, count);
    journal_trim(t);
}

void leases_pending(const struct state *s, struct state_pending *pending)
{
    pending->operations += s->leases->unwritten.count;
    pending->bytes += s->leases->unwritten_bytes;
}

void leases_rows(struct state *s, struct rows *rows, struct row_meta *meta)
{
    (void) meta;
    struct leases *t = s->leases;
    if (t->unwritten.count == 0) {
        return;
    }
    const int64_t head[] = {(int64_t) t->renewal, (int64_t) leases_count(s),
                            (int64_t) t->journal_ids};
    row_write(t, KIND_HEAD, 0, head, ARRAY_SIZE(head));
    for (uint32_t i = 0; i < t->unwritten.count; i++) {
        const struct row *row = &t->unwritten.list[i];
        memcpy(rows_add_take(rows, KEY_SIZE, row->value), row->key, KEY_SIZE);
    }
    t->unwritten.count = 0;
    t->unwritten_bytes = 0;
}

/* ---- rows read at the start ---- */

static bool restore_lease(struct leases *t, int64_t id, struct reader *r)
{
    if (id == 0 || lease_find(t, id) != NULL) {
        return false;
    }
    struct lease *lease = lease_add(t, id);
    lease->ttl = (int64_t) reader_u64(r);
    lease->renewal = reader_u64(r);
    return lease->ttl > 0 && lease->ttl <= LEASE_TTL_MAX && lease->renewal <= t->renewal;
}

static bool restore_journal(struct leases *t, uint64_t renewal, struct reader *r)
{
    struct journal_row *row = journal_push(t, reader_left(r) / 8);
    row->renewal = renewal;
    for (size_t i = 0; i < row->count; i++) {
        row->ids[i] = (int64_t) reader_u64(r);
        struct lease *lease = lease_find(t, row->ids[i]);
        if (lease != NULL) {
            lease->renewal = u64_max(lease->renewal, renewal); /* it may be a later grant */
        }
    }
    return row->count > 0 && renewal <= t->renewal;
}

int leases_restore(struct state *s, struct bytes key, struct bytes row)
{
    struct leases *t = s->leases;
    struct bytes rest;
    int err = key.size == KEY_SIZE ? row_open(key, row, &rest) : ERR_CORRUPT;
    if (err != OK) {
        return err;
    }
    struct reader r;
    reader_init(&r, rest);
    uint64_t name = enc_get_be64(key.data + 2);
    bool good = false;
    if (key.data[1] == KIND_HEAD) {
        t->renewal = reader_u64(&r);
        t->restore_leases = reader_u64(&r);
        t->restore_journal_ids = reader_u64(&r);
        good = name == 0 && t->renewal < ROW_COUNTER_END;
    } else if (key.data[1] == KIND_LEASE) {
        good = restore_lease(t, (int64_t) name, &r);
    } else if (key.data[1] == KIND_JOURNAL) {
        good = restore_journal(t, name, &r);
    }
    return good && !r.failed && reader_left(&r) == 0 ? OK : ERR_CORRUPT;
}

static int compare_renewals(const void *a, const void *b)
{
    const struct lease *x = *(struct lease *const *) a;
    const struct lease *y = *(struct lease *const *) b;
    if (x->renewal != y->renewal) {
        return x->renewal < y->renewal ? -1 : 1;
    }
    return (x->id > y->id) - (x->id < y->id);
}

int leases_restore_done(struct state *s)
{
    struct leases *t = s->leases;
    if (leases_count(s) != t->restore_leases || t->journal_ids != t->restore_journal_ids) {
        return ERR_CORRUPT;
    }
    if (s->mvcc->key_table != NULL) {
        return key_table_leases_exist(s) ? OK : ERR_CORRUPT;
    }
    struct lease **all = xcalloc(t->restore_leases, sizeof *all);
    size_t count = 0;
    LIST_FOR_EACH(&t->all, node) {
        all[count++] = list_entry(node, struct lease, all);
    }
    qsort(all, count, sizeof *all, compare_renewals);
    for (size_t i = 0; i < t->restore_leases; i++) {
        lease_timer_restart(t, all[i]);
    }
    free(all);

    const struct index_range every_key = {bytes_of("", 1), bytes_of("", 1)};
    struct index_cursor cursor;
    struct index_item item;
    index_seek(s->mvcc->index, &every_key, INDEX_LATEST, &cursor);
    while (index_next(&cursor, &item)) {
        if (item.lease != 0 && lease_find(t, item.lease) == NULL) {
            return ERR_CORRUPT;
        }
        lease_attach(s, item.lease, item.key);
    }
    return OK;
}

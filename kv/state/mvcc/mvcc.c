/*
 * mvcc.c - the keys as a part of the state: its requests, its rows written and read back, and the
 * rows that a command or a read waits for.
 *
 * On restart nothing may lack: there are as many rows as meta says; above the compact revision
 * every revision is there, with all its subs, and each key's versions follow each other. Up to it
 * an interrupted sweep may have left garbage, which the sweep that begins anew finds again.
 */

#include "kv/state/mvcc/mvcc.h"

#include <protobuf-c/protobuf-c.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/state/lease/lease_internal.h"
#include "proto/rpc.pb-c.h"

enum {
    CURSOR_MAX = 1 << 30,
    DELETES_MAX = 16384,  /* garbage rows in one flush */
    STORED_ROW_SIZE = 32, /* in a store: a tombstone without its key, or the deletion of a row */
};

static void mvcc_open(struct state *s)
{
    struct mvcc *m = xcalloc(1, sizeof *m);
    m->index = index_new();
    records_init(&m->records, s->options.cache_bytes_max);
    buf_init(&m->path, CURSOR_MAX);
    buf_init(&m->guards.cursor, CURSOR_MAX);
    buf_init(&m->sweep_cursor, CURSOR_MAX);
    list_init(&m->results);
    m->revision = 1; /* of an empty store, as etcd counts */
    m->compact = -1;
    m->floor = -1;
    m->swept = -1;
    m->swept_flushed = -1;
    m->swept_durable = -1;
    m->compact_flushed = -1;
    s->mvcc = m;
}

static bool mvcc_shed(struct state *s, uint64_t units)
{
    return records_shed(&s->mvcc->records, units) && index_shed(s->mvcc->index, units);
}

static void mvcc_close(struct state *s)
{
    struct mvcc *m = s->mvcc;
    /* Results are their holders': those that are not done only leave the list. */
    while (list_pop_front(&m->results) != NULL) {
    }
    mvcc_provided_clear(m);
    read_ahead_clear(&m->ahead);
    index_free(m->index);
    key_table_free(m->key_table);
    records_release(&m->records);
    buf_release(&m->path);
    buf_release(&m->guards.cursor);
    buf_release(&m->sweep_cursor);
    free(m->garbage);
    free(m->wide);
    free(m->wanted);
    free(m->provided);
    free(m);
}

int64_t state_revision(const struct state *s)
{
    return s->mvcc->revision;
}

int64_t state_compact_revision(const struct state *s)
{
    return s->mvcc->compact;
}

uint64_t state_index_memory(const struct state *s)
{
    return index_memory(s->mvcc->index);
}

uint64_t state_keys(const struct state *s)
{
    if (s->mvcc->key_table != NULL) {
        return key_table_live(s->mvcc->key_table);
    }
    return s->mvcc->hiding ? s->mvcc->keys_before : index_live(s->mvcc->index);
}

size_t state_unwritten(const struct state *s)
{
    const struct records *r = &s->mvcc->records;
    return r->pending_bytes + r->flushing_bytes + s->leases->unwritten_bytes;
}

size_t state_backlog(const struct state *s)
{
    return state_unwritten(s) - s->mvcc->tombstones_pending - s->mvcc->tombstones_flushing;
}

uint64_t state_size_in_use(const struct state *s)
{
    return s->mvcc->rows_bytes;
}

uint64_t state_size_of_stored_records(const struct state *s)
{
    return s->mvcc->stored_bytes;
}

uint64_t state_size_of_puts(const struct state *s)
{
    return s->mvcc->puts_bytes;
}

uint64_t state_size_to_delete(const struct state *s)
{
    /* A tombstone for each key, and then the deletion of these and of all other rows. */
    return s->mvcc->keys_bytes + (2 * state_keys(s) + s->mvcc->rows_count) * STORED_ROW_SIZE;
}

STATIC_ASSERT((int) STATE_AHEAD_MAX <= (int) INDEX_AHEAD_MAX, "one key for each command");

/* Encoders begin a put or a range with its key: field 1, behind its size. */
void state_look_ahead(struct state *s, const struct command *commands, uint32_t count)
{
    enum { KEY_FIELD = 1 << 3 | 2, ROW_AHEAD_MAX = 512 };
    struct bytes keys[STATE_AHEAD_MAX];
    struct revision mods[STATE_AHEAD_MAX];
    uint32_t keys_count = 0;
    bool reads = false;
    ASSERT(count <= STATE_AHEAD_MAX);
    for (const struct command *c = commands; c < commands + count; c++) {
        struct reader r;
        reader_init(&r, c->payload);
        bool put = request_plain_tag(c->tag) == TAG_PUT;
        if ((put || c->tag == TAG_RANGE) && reader_u8(&r) == KEY_FIELD) {
            keys[keys_count] = reader_bytes(&r, (size_t) reader_varint(&r));
            keys_count += !r.failed;
            reads = c->tag == TAG_RANGE;
        }
    }
    if (keys_count < 2) {
        return; /* nothing to overlap */
    }
    index_look_ahead(s->mvcc->index, keys, keys_count, mods);
    for (uint32_t i = 0; reads && i < keys_count; i++) {
        struct bytes row = records_get(&s->mvcc->records, mods[i]);
        prefetch(row.data, u64_min(row.size, ROW_AHEAD_MAX));
    }
}

/* ---- rows that a command or a read waits for ---- */

/* Where a revision is among the provided rows, or belongs. */
static uint32_t provided_position(const struct mvcc *m, struct revision revision)
{
    uint32_t at;
    LOWER_BOUND(at, m->provided_count, revision_compare(m->provided[at].revision, revision) < 0);
    return at;
}

static bool provided_at(const struct mvcc *m, uint32_t i, struct revision revision)
{
    return i < m->provided_count && revision_compare(m->provided[i].revision, revision) == 0;
}

static void want(struct mvcc *m, struct revision revision)
{
    ARRAY_GROW(m->wanted, m->wanted_count, m->wanted_capacity);
    m->wanted[m->wanted_count++] = revision;
}

static void provided_add(struct mvcc *m, struct revision revision, struct blob *row)
{
    uint32_t i = provided_position(m, revision);
    if (provided_at(m, i, revision)) {
        return;
    }
    ARRAY_GROW(m->provided, m->provided_count, m->provided_capacity);
    memmove(m->provided + i + 1, m->provided + i, (m->provided_count - i) * sizeof m->provided[0]);
    m->provided_count++;
    m->provided[i].revision = revision;
    m->provided[i].row = blob_ref(row);
}

void mvcc_record_keep(struct mvcc *m, struct revision revision)
{
    struct blob *row = records_get_new(&m->records, revision);
    if (row != NULL) {
        provided_add(m, revision, row);
        blob_unref(row);
    }
}

int mvcc_record(struct mvcc *m, struct revision revision, struct row_record *ret_record)
{
    struct bytes row = records_get(&m->records, revision);
    if (bytes_empty(row)) {
        uint32_t i = provided_position(m, revision);
        if (!provided_at(m, i, revision)) {
            struct blob **ahead = read_ahead_find(&m->ahead, revision);
            if (ahead == NULL || *ahead == NULL) {
                want(m, revision);
                return ERR_AGAIN;
            }
            provided_add(m, revision, *ahead);
        }
        row = blob_bytes(m->provided[i].row);
    }
    if (bytes_empty(row)) {
        return ERR_CORRUPT; /* live in the index, not in the store */
    }
    int err = row_record_parse(row, ret_record);
    return err == OK && ret_record->tombstone ? ERR_CORRUPT : err;
}

static int compare_wanted(const void *a, const void *b)
{
    return revision_compare(*(const struct revision *) a, *(const struct revision *) b);
}

void mvcc_wanted_settle(struct mvcc *m)
{
    uint32_t kept = 0;
    if (m->wanted_count < 2) {
        return;
    }
    qsort(m->wanted, m->wanted_count, sizeof m->wanted[0], compare_wanted);
    for (uint32_t i = 1; i < m->wanted_count; i++) {
        if (revision_compare(m->wanted[kept], m->wanted[i]) != 0) {
            m->wanted[++kept] = m->wanted[i];
        }
    }
    m->wanted_count = kept + 1;
}

void mvcc_provided_clear(struct mvcc *m)
{
    m->wanted_count = 0;
    for (uint32_t i = 0; i < m->provided_count; i++) {
        blob_unref(m->provided[i].row);
    }
    m->provided_count = 0;
}

uint32_t state_wanted(const struct state *s, const struct revision **ret_revisions)
{
    *ret_revisions = s->mvcc->wanted;
    return s->mvcc->wanted_count;
}

int state_provide(struct state *s, struct revision revision, struct blob *row)
{
    struct mvcc *m = s->mvcc;
    struct row_record record;
    if (row == NULL && revision.main > m->compact) {
        return ERR_CORRUPT;
    }
    if (row != NULL) {
        int err = row_record_check(revision, blob_bytes(row), &record);
        if (err != OK) {
            return err;
        }
        records_cache(&m->records, revision, row);
    }
    struct blob **ahead = read_ahead_find(&m->ahead, revision);
    if (ahead != NULL && *ahead == NULL) {
        *ahead = blob_ref(row);
    }
    provided_add(m, revision, row);
    return OK;
}

/* ---- rows to be written ---- */

static uint32_t deletes_ready(const struct mvcc *m)
{
    return (uint32_t) u64_min(m->garbage_count, DELETES_MAX);
}

/* The revision that is swept once `deletes` more rows are deleted. */
static int64_t swept_after(const struct mvcc *m, uint32_t deletes)
{
    return m->garbage_taken + deletes >= m->garbage_swept ? m->swept : m->swept_flushed;
}

static void mvcc_pending(const struct state *s, struct state_pending *pending)
{
    const struct mvcc *m = s->mvcc;
    uint32_t deletes = deletes_ready(m);
    bool swept = swept_after(m, deletes) > m->swept_flushed;
    uint32_t made = (uint32_t) (m->records.end - m->records.flushed);
    pending->operations += made + deletes + (swept ? 1 : 0);
    pending->bytes += m->records.pending_bytes + (size_t) deletes * ROW_RECORD_KEY_SIZE;
}

static void take_garbage(struct mvcc *m, struct rows *rows)
{
    uint32_t count = deletes_ready(m);
    for (uint32_t i = 0; i < count; i++) {
        row_record_key(m->garbage[m->garbage_head + i],
                       rows_add_take(rows, ROW_RECORD_KEY_SIZE, NULL));
    }
    m->garbage_head += count;
    m->garbage_count -= count;
    m->garbage_taken += count;
    if (m->garbage_count == 0) {
        m->garbage_head = 0;
    }
    ASSERT(m->stored >= count);
    m->stored -= count;
}

static void mvcc_rows(struct state *s, struct rows *rows, struct row_meta *meta)
{
    struct mvcc *m = s->mvcc;
    m->stored += m->records.flushed - m->records.durable; /* state_flush_begin has taken them */
    m->tombstones_flushing = m->tombstones_pending;
    m->tombstone_rows_flushing = m->tombstone_rows_pending;
    m->tombstones_pending = m->tombstone_rows_pending = 0;
    take_garbage(m, rows); /* behind the puts: it may have been written by this very flush */
    m->swept_flushed = swept_after(m, 0);
    m->compact_flushed = m->compact;
    meta->revision = m->revision;
    meta->compact_revision = m->compact;
    meta->swept_revision = m->swept_flushed;
    meta->records = m->stored;
    m->stored_bytes = m->stored == m->rows_count ? m->rows_bytes + m->frames_bytes : 0;
    meta->raised = m->raised == m->revision;
}

static void mvcc_written(struct state *s)
{
    records_flush_done(&s->mvcc->records);
    s->mvcc->tombstones_flushing = s->mvcc->tombstone_rows_flushing = 0;
    s->mvcc->swept_durable = s->mvcc->swept_flushed;
}

/* ---- rows read at the start ---- */

static void mvcc_restore_meta(struct state *s, const struct row_meta *meta)
{
    struct mvcc *m = s->mvcc;
    m->restore_next = (meta->compact_revision > 1 ? meta->compact_revision : 1) + 1;
    m->revision = meta->revision;
    m->raised = meta->raised ? meta->revision : 0;
    m->compact = meta->compact_revision;
    m->floor = meta->compact_revision;
    m->swept = meta->swept_revision;
    m->swept_flushed = meta->swept_revision;
    m->swept_durable = meta->swept_revision;
    m->compact_flushed = meta->compact_revision;
    m->stored = meta->records;
    if (!records_can_hold(&m->records, (struct records_stored) {m->stored, m->restore_bytes})) {
        m->restore_bytes = 0;
    }
}

void state_begin_at(struct state *s, int64_t revision)
{
    struct mvcc *m = s->mvcc;
    ASSERT(revision > m->revision);
    if (s->applied == 0) {
        mvcc_restore_meta(s, &(struct row_meta){.revision = revision,
                                                .compact_revision = revision,
                                                .swept_revision = revision});
        return;
    }
    m->revision = revision;
    m->raised = revision;
    mvcc_compact_begin(m, revision);
    m->floor = revision;
    m->compact_flushed = revision; /* the rows are not these until the sweep is flushed */
}

/* Records come in order, and above the compact revision without a hole. */
static int restore_order(struct mvcc *m, struct revision revision)
{
    struct revision last = m->restore_last;
    if (revision.main > m->revision || revision_compare(revision, last) <= 0) {
        return ERR_CORRUPT;
    }
    if (revision.main > m->compact) {
        bool follows = revision.main == last.main
                           ? revision.sub == last.sub + 1
                           : revision.main == m->restore_next && revision.sub == 0;
        if (!follows) {
            return ERR_CORRUPT;
        }
        m->restore_next = revision.main + 1;
    }
    m->restore_last = revision;
    return OK;
}

/* Does the record follow from the key's state before it? */
static bool record_follows(const struct mvcc *m, struct revision revision,
                           const struct row_record *record, const struct index_old *old)
{
    if (!record->tombstone && (record->create > revision.main ||
                               (record->version == 1 && record->create != revision.main))) {
        return false;
    }
    if (revision.main <= m->compact) {
        return true;
    }
    if (record->tombstone || record->version > 1) {
        return old->live && (record->tombstone || (old->version + 1 == record->version &&
                                                   old->create == record->create));
    }
    return !old->live;
}

int state_restore_head(struct state *s, struct bytes key, struct bytes head, uint32_t size)
{
    struct mvcc *m = s->mvcc;
    struct revision revision;
    struct row_record record;
    struct index_old old;
    int err = s->restored && size >= head.size ? row_record_key_parse(key, &revision) : ERR_CORRUPT;
    if (err == OK) {
        err = restore_order(m, revision);
    }
    if (err == OK) {
        err = row_record_parse(head, &record);
    }
    if (err == OK && (bytes_empty(record.key) || (uint64_t) record.version >= ROW_COUNTER_END)) {
        err = ERR_CORRUPT;
    }
    if (err != OK) {
        return err;
    }
    struct index_state state = {revision, record.create, record.version, record.lease,
                                (uint32_t) key.size + size};
    if (m->key_table != NULL) {
        key_table_restore(m->key_table, record.key, &state, &old);
    } else {
        index_restore(m->index, record.key, &state, &old);
    }
    mvcc_history_add(m, revision);
    m->rows_count++;
    m->rows_bytes += state.weight;
    m->frames_bytes += row_record_frame_size(state.weight);
    m->puts_bytes += record.tombstone ? 0 : state.weight;
    m->keys_bytes += record.tombstone ? 0 : record.key.size;
    m->keys_bytes -= old.live ? record.key.size : 0;
    m->restore_leased += record.lease != 0 ? 1 : 0;
    m->restore_leased -= old.lease != 0 ? 1 : 0;
    return record_follows(m, revision, &record, &old) ? OK : ERR_CORRUPT;
}

static int mvcc_restore(struct state *s, struct bytes key, struct bytes row)
{
    struct bytes rest;
    int err = key.size == ROW_RECORD_KEY_SIZE ? row_open(key, row, &rest) : ERR_CORRUPT;
    if (err == OK) {
        err = state_restore_head(s, key, row, (uint32_t) row.size);
    }
    if (err == OK && s->mvcc->restore_bytes > 0) {
        struct blob *copy = blob_copy(row);
        records_cache(&s->mvcc->records, s->mvcc->restore_last, copy);
        blob_unref(copy);
    }
    return err;
}

static int mvcc_restore_done(struct state *s)
{
    struct mvcc *m = s->mvcc;
    bool newest = m->stored == 0 || m->raised != 0 ||
                  m->restore_last.main == m->revision; /* no sweep takes it */
    if (!newest || m->restore_next != m->revision + 1 || m->rows_count != m->stored) {
        return ERR_CORRUPT; /* the newest revisions are missing */
    }
    m->stored_bytes = m->rows_bytes + m->frames_bytes;
    if (m->swept < m->compact) {
        int64_t compact = m->compact;
        m->compact = m->swept;
        mvcc_compact_begin(m, compact);
    }
    return OK;
}

/* ---- the part ---- */

#define RAISE_CLOCK_END (INT64_C(1) << 53) /* the year 2255; JavaScript holds no more */

static struct ProtobufCMessage *skip_revisions(struct run *run,
                                               const struct ProtobufCMessage *message,
                                               int64_t count_min)
{
    int64_t asked = ((const Api__CompactionRequest *) message)->revision;
    int64_t least = state_revision(run->state) + count_min;
    state_begin_at(run->state, asked > least && asked < RAISE_CLOCK_END ? asked : least);
    state_mix(run->state, (uint64_t) state_revision(run->state));
    return run_response(run, &api__compaction_response__descriptor);
}

static struct ProtobufCMessage *apply_raise(struct run *run, const struct ProtobufCMessage *message)
{
    return skip_revisions(run, message, RAISE_REVISIONS);
}

static struct ProtobufCMessage *apply_leap(struct run *run, const struct ProtobufCMessage *message)
{
    return skip_revisions(run, message, LEAP_REVISIONS);
}

static const struct request_type requests[] = {
    {TAG_PUT, false, &api__put_request__descriptor, &api__put_response__descriptor, mvcc_check_put,
     mvcc_plan_put, mvcc_put},
    {TAG_RANGE, true, &api__range_request__descriptor, &api__range_response__descriptor,
     mvcc_check_range, mvcc_plan_range, mvcc_range},
    {TAG_RANGE_PAGE, true, &api__range_request__descriptor, &api__range_response__descriptor,
     mvcc_check_range, mvcc_plan_range, mvcc_page},
    {TAG_TXN, false, &api__txn_request__descriptor, &api__txn_response__descriptor, mvcc_check_txn,
     mvcc_plan_txn, mvcc_txn},
    {TAG_DELETE, false, &api__delete_range_request__descriptor,
     &api__delete_range_response__descriptor, mvcc_check_delete, NULL, mvcc_delete},
    {TAG_COMPACT, false, &api__compaction_request__descriptor,
     &api__compaction_response__descriptor, NULL, mvcc_plan_compact, mvcc_compact},
    {TAG_RAISE, false, &api__compaction_request__descriptor, &api__compaction_response__descriptor,
     NULL, NULL, apply_raise},
    {TAG_LEAP, false, &api__compaction_request__descriptor, &api__compaction_response__descriptor,
     NULL, NULL, apply_leap},
};

const struct part mvcc_part = {
    .letter = ROW_RECORD,
    .requests = requests,
    .requests_count = ARRAY_SIZE(requests),
    .open = mvcc_open,
    .shed = mvcc_shed,
    .close = mvcc_close,
    .restore_meta = mvcc_restore_meta,
    .restore = mvcc_restore,
    .restore_done = mvcc_restore_done,
    .pending = mvcc_pending,
    .rows = mvcc_rows,
    .written = mvcc_written,
};

/*
 * crash_store.c - the two kinds of store under crashes: their operations, and what they hold as
 * text.
 */

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "consensus/consensus.h"
#include "kv/datadir/node_data.h"
#include "tests/crash/crash_points.h"
#include "tests/support/test_store.h"
#include "tests/support/write_entry.h"

enum { VALUE_MAX = 4000 };

/* ---- the log ---- */

/* One log_write of an operation. */
struct part {
    bool from_last; /* begins at the last entry if there is one, else behind it */
    bool cut;       /* cuts the log where it begins */
    bool hard;
    uint16_t entries;
    uint16_t size; /* of each */
    uint16_t promises;
};

static const struct part op_parts[CRASH_OPS][2] = {
    [CRASH_OP_APPEND] = {{.entries = 2, .size = 400}},
    [CRASH_OP_REPLACE] = {{.from_last = true, .entries = 1, .size = 150}},
    [CRASH_OP_TRUNCATE] =
        {{.from_last = true, .cut = true, .hard = true, .entries = 1, .size = 200}},
    [CRASH_OP_HARD] = {{.hard = true}},
    [CRASH_OP_PROMISES] = {{.promises = 2}},
    [CRASH_OP_GROUP] = {{.entries = 2, .size = 60},
                        {.from_last = true, .cut = true, .hard = true, .entries = 1, .size = 90}},
    [CRASH_OP_BULK] = {{.entries = 6, .size = 6000}},
    [CRASH_OP_MANY] = {{.entries = 1200, .size = 8, .promises = 40}},
};

/* Where holes are legal an append leaves one. */
static struct log_write *make_write(const struct part *p, bool holes, struct crash_place *at)
{
    struct log_write *w = log_write_new();
    uint64_t first = p->from_last && at->last > at->trimmed ? at->last : at->last + 1;
    if (p->cut) {
        log_write_truncate(w, first);
    } else if (holes && !p->from_last) {
        first++;
    }
    for (uint64_t i = first; i < first + p->entries; i++) {
        write_entry(w, (struct log_pos){.index = i, .epoch = at->serial}, at->serial * 1000000 + i,
                    p->size);
        at->last = i;
    }
    for (uint64_t i = first; i < first + p->promises; i++) {
        log_write_promise(w, (struct slot_promise){.index = i, .ballot = at->serial * 100 + i});
    }
    w->hard_set = p->hard;
    w->hard = (struct hard_state){
        .epoch = at->serial,
        .vote = (uint32_t) (at->serial % 3 + 1),
        .commit = at->trimmed + at->serial,
    };
    return w;
}

static int log_write_op(const struct crash_target *t, struct logstore *log, uint32_t op,
                        struct crash_place *at)
{
    bool holes = t->engine != ENGINE_RAFT;
    uint32_t count = op_parts[op][1].entries > 0 ? 2 : 1;
    struct log_write *writes[2] = {NULL};
    for (uint32_t i = 0; i < count; i++) {
        writes[i] = make_write(&op_parts[op][i], holes, at);
    }
    int rc = logstore_write(log, (const struct log_write *const *) writes, count);
    log_write_free(writes[0]);
    log_write_free(writes[1]);
    return rc;
}

static int trim_to(struct logstore *log, uint64_t index, struct crash_place *at)
{
    at->trimmed = index;
    at->last = u64_max(at->last, index);
    return logstore_trim(log, (struct log_pos){.index = index, .epoch = at->serial});
}

static int sweep_and_reclaim(struct logstore *log)
{
    int rc = OK;
    while (rc == OK && logstore_leftovers(log, 1) == LEFTOVERS_TO_SWEEP) {
        rc = logstore_sweep(log);
    }
    return rc == OK ? logstore_reclaim(log, 1) : rc;
}

static int log_apply(const struct crash_target *t, struct logstore *log, uint32_t op,
                     struct crash_place *at)
{
    const struct configuration configuration = {
        .cluster_id = at->serial,
        .members = {.count = 2, .ids = {1, (uint32_t) at->serial + 2}},
    };
    uint64_t incarnation = 0;
    uint64_t entries = at->last - at->trimmed;
    switch ((enum crash_op) op) {
    case CRASH_OP_BUMP:
        return logstore_bump_incarnation(log, &incarnation);
    case CRASH_OP_CONFIGURE:
        return logstore_configure(log, &configuration);
    case CRASH_OP_CONDEMN:
        return logstore_condemn(log, 1000, 0);
    case CRASH_OP_TRIM:
        return trim_to(log, at->trimmed + (entries > 0 ? (entries + 1) / 2 : 2), at);
    case CRASH_OP_RECLAIM:
        return sweep_and_reclaim(log);
    case CRASH_OP_JUMP:
        return trim_to(log, at->last + 5, at);
    case CRASH_OP_TRIM_MOST:
        return trim_to(log, entries > 1 ? at->last - 1 : at->last + 1, at);
    default:
        return log_write_op(t, log, op, at);
    }
}

static void text_entries(struct buf *out, const struct entry *entries, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        ERR_IGNORE(buf_printf(out, " %" PRIu64 "/%" PRIu64 ":%08x", entries[i].index,
                              entries[i].epoch, (unsigned) entries[i].value->crc));
    }
}

/* What a reader gets must be what recovery found. */
static int compare_read(struct logstore *log, const struct logstore_recovery *r,
                        struct error *error)
{
    struct entry_list list = {.count = 0};
    struct buf read;
    struct buf found;
    buf_init(&read, CRASH_TEXT_MAX);
    buf_init(&found, CRASH_TEXT_MAX);
    int rc = logstore_read(log, r->trimmed.index + 1, UINT64_MAX, UINT64_MAX, &list);
    text_entries(&read, list.entries, list.count);
    text_entries(&found, r->entries, r->entries_count);
    if (rc == OK && !bytes_equal(buf_bytes(&read), buf_bytes(&found))) {
        error_add(error, ERR_CORRUPT, "reading gives other entries than recovery");
        rc = ERR_MISMATCH;
    }
    buf_release(&read);
    buf_release(&found);
    entry_list_release(&list);
    return rc;
}

static int log_text(struct logstore *log, uint64_t reads, struct buf *out, struct error *error)
{
    const struct identity *identity = logstore_identity(log);
    struct logstore_recovery r;
    uint64_t incarnation = 0;
    int rc = logstore_bump_incarnation(log, &incarnation);
    if (rc != OK) {
        return rc;
    }
    rc = logstore_recover(log, 0, &r, error);
    if (rc != OK) {
        return rc;
    }
    ERR_IGNORE(buf_printf(out,
                          "cluster %s node %u engine %u id %" PRIu64 " of %u; starts %" PRIu64
                          "; written %" PRIu64 "; hard %" PRIu64 " %u %" PRIu64 "; trimmed %" PRIu64
                          "/%" PRIu64 ";",
                          identity->name, (unsigned) identity->node, (unsigned) identity->engine,
                          r.configuration.cluster_id, r.configuration.members.ids[1],
                          incarnation - reads - 1, r.written, r.hard.epoch, (unsigned) r.hard.vote,
                          r.hard.commit, r.trimmed.index, r.trimmed.epoch));
    text_entries(out, r.entries, r.entries_count);
    for (uint32_t i = 0; i < r.promises_count; i++) {
        ERR_IGNORE(
            buf_printf(out, " p%" PRIu64 ":%" PRIu64, r.promises[i].index, r.promises[i].ballot));
    }
    rc = compare_read(log, &r, error);
    logstore_recovery_release(&r);
    return rc;
}

/* ---- the state database ---- */

/* Puts the row of a number; `at` moves behind it if it is new. */
static void put_row(struct store_batch *batch, struct crash_place *at, uint64_t number, size_t size)
{
    uint8_t value[VALUE_MAX];
    char key[32];
    (void) snprintf(key, sizeof key, "row-%05" PRIu64, number);
    for (size_t i = 0; i < size; i++) {
        value[i] = (uint8_t) hash64_mix(at->serial * 1000 + number, i);
    }
    value[0] &= 127; /* See store_options.head_size. */
    store_batch_put(batch, bytes_str(key), bytes_of(value, size));
    at->last = u64_max(at->last, number + 1);
}

static void fill_batch(struct store_batch *batch, uint32_t op, struct crash_place *at)
{
    const uint64_t next = at->last;
    char key[32];
    switch ((enum crash_op) op) {
    case CRASH_OP_PUT:
        for (uint32_t i = 0; i < 4; i++) {
            put_row(batch, at, next + i, 20 + 90 * i);
        }
        break;
    case CRASH_OP_MIX:
        put_row(batch, at, next - 1, 120);
        (void) snprintf(key, sizeof key, "row-%05" PRIu64, next - 2);
        store_batch_delete(batch, bytes_str(key));
        put_row(batch, at, next, 60);
        put_row(batch, at, 0, 20); /* outside a series, as the meta row */
        break;
    case CRASH_OP_LARGE:
        put_row(batch, at, next, 2000);
        put_row(batch, at, 0, 20);
        break;
    case CRASH_OP_FLOOD:
        for (uint32_t i = 0; i < 10; i++) {
            put_row(batch, at, next + i - i % 3, VALUE_MAX);
        }
        break;
    case CRASH_OP_PIECES:
        for (uint32_t i = 0; i < 36; i++) {
            put_row(batch, at, next + i, VALUE_MAX);
        }
        break;
    case CRASH_OP_THIN:
        for (uint64_t i = 1; i < next; i++) {
            (void) snprintf(key, sizeof key, "row-%05" PRIu64, i);
            if (hash64_mix(at->serial, i) % 2 == 0) {
                store_batch_delete(batch, bytes_str(key));
            }
        }
        break;
    default:
        UNREACHABLE();
    }
}

static int defragment(struct store *state)
{
    struct store_place place = {0};
    int rc = ERR_AGAIN;
    while (rc == ERR_AGAIN) {
        rc = store_defragment(state, &place, 1 << 20);
    }
    return rc;
}

static int state_text(struct store *state, struct buf *out)
{
    struct store_iter *it = NULL;
    int rc = store_iter_new(state, &it);
    if (rc != OK) {
        return rc;
    }
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it)) {
        struct bytes key = store_iter_key(it);
        struct bytes value = store_iter_value(it);
        ERR_IGNORE(buf_printf(out, " %.*s=%zu:%" PRIx64, (int) key.size, (const char *) key.data,
                              value.size, hash64_bytes(1, value)));
    }
    rc = store_iter_error(it);
    store_iter_free(it);
    return rc;
}

/* ---- both ---- */

/* A new state has rows from its first moment. */
static const struct crash_place new_state = {.last = 4};

struct crash_place crash_place_new(const struct crash_target *t)
{
    return t->is_log ? (struct crash_place){.last = 0} : new_state;
}

int crash_store_open(const struct crash_target *t, const char *path, bool create,
                     struct crash_store *ret_store, struct error *error)
{
    struct crash_store s = {.log = NULL};
    int rc = OK;
    if (t->is_node) {
        rc = crash_node_open(t, path, create, &s, error);
    } else if (t->is_log) {
        const struct identity identity = {.node = 2, .engine = t->engine, .name = "crashes"};
        const struct logstore_options options = {
            .write_buffer_size = t->write_buffer_size,
            .create = create ? &identity : NULL,
            .device = t->device,
        };
        rc = logstore_open(t->rows, path, &options, &s.log, error);
    } else {
        struct crash_place at = {.last = 0};
        struct store_batch *initial = store_batch_new();
        fill_batch(initial, CRASH_OP_PUT, &at);
        ASSERT(at.last == new_state.last);
        const struct store_options options = {
            .write_buffer_size = t->write_buffer_size,
            .create = create,
            .series = t->series,
            .head_size = t->value_files ? test_store_head_size : NULL,
            .initial = create ? initial : NULL,
            .device = t->device,
        };
        rc = store_open(t->rows, path, &options, &s.state, error);
        store_batch_free(initial);
    }
    if (rc == OK) {
        *ret_store = s;
    }
    return rc;
}

void crash_store_close(struct crash_store *s)
{
    if (s->node != NULL) {
        node_data_close(s->node);
        free(s->node);
    } else {
        logstore_close(s->log);
    }
    store_close(s->state);
    *s = (struct crash_store){.log = NULL};
}

int crash_store_apply(const struct crash_target *t, struct crash_store *s, uint32_t op,
                      struct crash_place *at)
{
    at->serial++;
    if (op < CRASH_OP_BUMP) {
        return crash_node_apply(s, op, at);
    }
    if (t->is_log) {
        return log_apply(t, s->log, op, at);
    }
    store_separate(s->state, at->serial > 1); /* The first operation leaves rows to convert. */
    if (op == CRASH_OP_DEFRAG) {
        return defragment(s->state);
    }
    struct store_batch *batch = store_batch_new();
    fill_batch(batch, op, at);
    int rc = store_write(s->state, batch, true);
    store_batch_free(batch);
    return rc;
}

int crash_store_text(struct crash_store *s, uint64_t reads, struct buf *out, struct error *error)
{
    if (s->node != NULL) { /* each opening has counted as a start too, also one that crashed */
        int rc = log_text(s->log, s->node->incarnation++, out, error);
        return rc == OK ? state_text(s->node->state, out) : rc;
    }
    return s->log != NULL ? log_text(s->log, reads, out, error) : state_text(s->state, out);
}

/*
 * logstore.c - the durable log: creating, writing, trimming.
 *
 * Every change is one synced batch, so the rows are always those of some prefix of the writes (D4).
 * Trimming moves the trimmed row first. From then on nobody looks at the rows at or below it, and
 * later writes delete them, a few each: that costs no sync of its own and never holds up an append.
 * If too few writes come, logstore_sweep does the rest.
 * The trimmed row says how far this came, so that recovery neither walks over the remains of
 * deleted rows nor forgets some.
 */

#include "kv/disk/log/logstore.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/version.h"
#include "consensus/consensus.h"
#include "kv/disk/log/logstore_internal.h"
#include "kv/disk/store_guard.h"
#include "kv/disk/store_defaults.h"
#include "kv/disk/store_kind.h"

enum {
    CACHE_SIZE = 8 << 20, /* hardly anything is read twice */
    FRUGAL_BUFFER = 16 << 20, /* by default, only a lack of memory makes the buffer smaller */
    FRUGAL_BATCH = 1 << 20,   /* a frugal log does not keep the memory of a larger batch */
    /* More than a log can have written or a node can have started since any copy of it was made. */
    WRITTEN_LEAP_BITS = 40,
    STARTS_LEAP_BITS = 24,
    SWEEP_TRIM = 1024, /* indexes whose rows a trim deletes at once */
    SWEEP_WRITE = 16,  /* and a write: this many, and enough to delete twice the bytes that it
                          adds, however small the old entries are */
};

/* ---- rows ---- */

static void put_row(struct store_batch *batch, enum logrow_tag tag, uint64_t index,
                    const uint8_t *row, size_t size)
{
    struct logrow_key key = logrow_key(tag, index);
    store_batch_put(batch, logrow_key_bytes(&key), bytes_of(row, size));
}

static void put_number(struct store_batch *batch, enum logrow_tag tag, uint64_t index,
                       uint64_t number)
{
    uint8_t row[LOGROW_NUMBER_SIZE];
    logrow_put_number(row, tag, index, number);
    put_row(batch, tag, index, row, sizeof row);
}

static void delete_row(struct store_batch *batch, enum logrow_tag tag, uint64_t index)
{
    struct logrow_key key = logrow_key(tag, index);
    store_batch_delete(batch, logrow_key_bytes(&key));
}

static void put_trimmed(struct store_batch *batch, const struct logrow_trimmed *trimmed)
{
    uint8_t row[LOGROW_TRIMMED_SIZE];
    logrow_put_trimmed(row, trimmed);
    put_row(batch, LOGROW_TRIMMED, 0, row, sizeof row);
}

static void put_hard(struct store_batch *batch, const struct hard_state *hard)
{
    uint8_t row[LOGROW_HARD_SIZE];
    logrow_put_hard(row, hard);
    put_row(batch, LOGROW_HARD, 0, row, sizeof row);
}

static void put_configuration(struct store_batch *batch, const struct configuration *configuration)
{
    uint8_t row[LOGROW_CONFIGURATION_SIZE_MAX];
    size_t size = logrow_put_configuration(row, configuration);
    put_row(batch, LOGROW_CONFIGURATION, 0, row, size);
}

/* The rows of a new log: all that are there once, so that a missing one is always damage. */
static void put_initial(struct store_batch *batch, const struct logstore_options *options)
{
    const struct logrow_trimmed trimmed = {.swept = 0};
    const struct hard_state hard = {.epoch = 0};
    const struct configuration configuration = {.cluster_id = 0};
    uint8_t row[LOGROW_IDENTITY_SIZE_MAX];
    size_t size = logrow_put_identity(row, options->create);
    put_row(batch, LOGROW_IDENTITY, 0, row, size);
    put_number(batch, LOGROW_INCARNATION, 0, 0);
    put_hard(batch, &hard);
    put_trimmed(batch, &trimmed);
    put_number(batch, LOGROW_WRITTEN, 0, 0);
    put_number(batch, LOGROW_FORGOTTEN, 0, 0);
    put_configuration(batch, options->welcome != NULL ? options->founders : &configuration);
    if (options->welcome != NULL) {
        uint8_t welcome[LOGROW_WELCOME_SIZE_MAX];
        put_row(batch, LOGROW_WELCOME, 0, welcome, logrow_put_welcome(welcome, options->welcome));
    }
}

/* ---- opening ---- */

static void publish_sweep(struct logstore *s)
{
    s->swept = s->at.trimmed.swept;
    s->unswept = s->at.trimmed.swept < s->at.trimmed.sweep_to;
}

int logstore_open(const struct store_ops *rows, const char *path,
                  const struct logstore_options *options, struct logstore **ret_store,
                  struct error *error)
{
    struct logstore *s = xcalloc(1, sizeof *s);
    s->path = xstrdup(path);
    s->read_only = options->read_only;
    s->batch = store_batch_new();
    s->format_max = options->format_max == 0 ? FORMAT_NEWEST : options->format_max;
    s->sweep_step = options->sweep_step == 0 ? SWEEP_TRIM : options->sweep_step;
    size_t buffer = options->write_buffer_size;
    s->frugal = buffer != 0 && buffer < FRUGAL_BUFFER;
    const struct store_options store_options = {
        .write_buffer_size = buffer == 0 ? DEFAULT_WRITE_BUFFER_BYTES : buffer,
        .cache_size = CACHE_SIZE,
        .frugal = s->frugal,
        .create = options->create != NULL,
        .initial = options->create != NULL ? s->batch : NULL,
        .read_only = options->read_only,
        .unlocked = options->unlocked,
        .note = logstore_note,
        .device = options->device,
    };
    if (options->create != NULL) {
        put_initial(s->batch, options);
    }
    int rc = store_open(rows, path, &store_options, &s->store, error);
    if (rc == OK) {
        rc = logstore_load(s, options->condemned, error);
    }
    if (rc != OK) {
        logstore_close(s);
        return rc;
    }
    publish_sweep(s);
    *ret_store = s;
    return OK;
}

int logstore_open_existing(const char *path, const struct logstore_options *options,
                           struct logstore **ret_store, struct error *error)
{
    return logstore_open(store_of_log(path), path, options, ret_store, error);
}

void logstore_close(struct logstore *s)
{
    if (s != NULL) {
        if (s->witness != NULL) {
            close(s->witness_fd);
        }
        free(s->witness);
        store_close(s->store);
        store_batch_free(s->batch);
        free(s->path);
        free(s);
    }
}

const struct identity *logstore_identity(const struct logstore *s)
{
    return &s->identity;
}

uint64_t logstore_snapshots(const struct logstore *s)
{
    return s->at.snapshots;
}

uint16_t logstore_format(const struct logstore *s)
{
    return s->format;
}

int logstore_bump_incarnation(struct logstore *s, uint64_t *ret_incarnation)
{
    store_batch_clear(s->batch);
    put_number(s->batch, LOGROW_INCARNATION, 0, s->incarnation + 1);
    int rc = store_write(s->store, s->batch, true);
    if (rc == OK) {
        s->incarnation++;
        rc = logstore_tell_witness(s);
    }
    if (rc == OK) {
        *ret_incarnation = s->incarnation;
    }
    return rc;
}

/* ---- writing ---- */

/* Deletes the rows of up to `indexes_max` indexes that a trim left. */
static void add_sweep(struct store_batch *batch, struct log_cursors *at, uint64_t indexes_max)
{
    struct logrow_trimmed *t = &at->trimmed;
    uint64_t to = u64_min(t->sweep_to, t->swept + indexes_max);
    for (uint64_t index = t->swept + 1; index <= to; index++) {
        delete_row(batch, LOGROW_ENTRY, index);
        if (index <= at->promise_last) {
            delete_row(batch, LOGROW_PROMISE, index);
        }
    }
    t->swept = to;
}

static void add_truncate(struct store_batch *batch, struct log_cursors *at, uint64_t from)
{
    from = u64_max(from, at->trimmed.pos.index + 1);
    for (uint64_t index = from; index <= at->last; index++) {
        delete_row(batch, LOGROW_ENTRY, index);
    }
    at->last = u64_min(at->last, from - 1);
    for (; at->promise_last >= from; at->promise_last--) {
        delete_row(batch, LOGROW_PROMISE, at->promise_last);
    }
}

static void add_stop_sign(struct logstore *s, const struct stop_sign *sign)
{
    struct configuration next;
    uint8_t row[LOGROW_STOP_SIGN_SIZE_MAX];
    stop_sign_configuration(sign, &next);
    size_t size = logrow_put_stop_sign(row, next.number, sign);
    put_row(s->batch, LOGROW_STOP_SIGN, next.number, row, size);
    s->contiguous = next.engine == ENGINE_RAFT;
    s->format_signed = configuration_format(&next);
}

static void add_entries(struct logstore *s, struct log_cursors *at, const struct log_write *w)
{
    for (uint32_t i = 0; i < w->entries_count; i++) {
        const struct entry *entry = &w->entries[i];
        ASSERT(i == 0 || w->entries[i - 1].index < entry->index);
        if (entry->index <= at->trimmed.pos.index) {
            continue;
        }
        ASSERT(!s->contiguous || entry->index <= at->last + 1);
        uint8_t head[LOGROW_ENTRY_HEAD_SIZE];
        logrow_put_entry(head, entry);
        struct logrow_key key = logrow_key(LOGROW_ENTRY, entry->index);
        store_batch_put_parts(s->batch, logrow_key_bytes(&key), bytes_of(head, sizeof head),
                              entry->value->bytes);
        at->last = u64_max(at->last, entry->index);
    }
}

static void add_promises(struct store_batch *batch, struct log_cursors *at,
                         const struct log_write *w)
{
    for (uint32_t i = 0; i < w->promises_count; i++) {
        struct slot_promise promise = w->promises[i];
        if (promise.index <= at->trimmed.pos.index) {
            continue;
        }
        put_number(batch, LOGROW_PROMISE, promise.index, promise.ballot);
        at->promise_last = u64_max(at->promise_last, promise.index);
    }
}

static void add_trim(struct logstore *s, struct log_cursors *at, struct log_pos pos)
{
    struct logrow_trimmed *t = &at->trimmed;
    if (t->swept == t->sweep_to) {
        t->swept = t->pos.index;
        t->sweep_to = t->pos.index;
    }
    t->sweep_to = u64_max(t->sweep_to, u64_min(pos.index, u64_max(at->last, at->promise_last)));
    t->pos = pos;
    at->last = u64_max(at->last, pos.index);
    add_sweep(s->batch, at, s->sweep_step);
    put_trimmed(s->batch, t);
}

static void add_snapshot(struct logstore *s, struct log_cursors *at,
                         const struct snapshot_label *label)
{
    const struct logrow_trimmed *t = &at->trimmed;
    ASSERT(label->pos.index > t->pos.index);
    if (t->sweep_to < t->pos.index) { /* what the snapshot before left: see logstore_trim */
        add_sweep(s->batch, at, t->sweep_to - t->swept);
    }
    add_trim(s, at, label->pos);
    for (uint32_t i = 0; i < label->signs_count; i++) {
        add_stop_sign(s, &label->signs[i]);
    }
}

/* Makes the batch durable, and `at` true. */
static int commit_batch(struct logstore *s, const struct log_cursors *at)
{
    s->failure = store_write(s->store, s->batch, true);
    if (s->failure == OK) {
        s->at = *at;
        publish_sweep(s);
        s->format = (uint16_t) u64_max(s->format, s->format_signed);
    }
    if (s->frugal && store_batch_size(s->batch) > FRUGAL_BATCH) {
        store_batch_free(s->batch);
        s->batch = store_batch_new();
    }
    return s->failure;
}

int logstore_write(struct logstore *s, const struct log_write *const *writes, uint32_t count)
{
    struct log_cursors at = s->at;
    const struct hard_state *hard = NULL;
    uint64_t entries = 0;
    uint64_t bytes = 0;
    if (count == 0 || s->failure != OK) {
        return s->failure;
    }
    store_batch_clear(s->batch);
    /* Operations of a batch apply in order, so a later cut removes what an earlier write put. */
    for (uint32_t i = 0; i < count; i++) {
        const struct log_write *w = writes[i];
        if (w->truncate_from > 0) {
            add_truncate(s->batch, &at, w->truncate_from);
        }
        add_entries(s, &at, w);
        add_promises(s->batch, &at, w);
        if (w->stop_sign != NULL) {
            add_stop_sign(s, w->stop_sign);
        }
        if (w->snapshot != NULL) {
            add_snapshot(s, &at, w->snapshot);
        }
        if (w->snapshot != NULL || w->switches) {
            put_number(s->batch, LOGROW_SNAPSHOTS, 0, ++at.snapshots);
        }
        hard = w->hard_set ? &w->hard : hard;
        entries += w->entries_count;
        bytes += w->bytes;
    }
    if (hard != NULL) {
        put_hard(s->batch, hard); /* Only the last one can ever be read. */
        s->epoch = hard->epoch;
    }
    at.written += count;
    put_number(s->batch, LOGROW_WRITTEN, 0, at.written);
    if (at.trimmed.swept < at.trimmed.sweep_to) {
        add_sweep(s->batch, &at, SWEEP_WRITE + 2 * (entries + bytes / LOG_RULER_ENTRY_SIZE));
        put_trimmed(s->batch, &at.trimmed);
    }
    int rc = commit_batch(s, &at);
    return rc == OK ? logstore_tell_witness(s) : rc;
}

/* Deletes all that the trims so far left, in a time that the rows decide, not their indexes. */
static int sweep_all(struct logstore *s)
{
    while (s->at.trimmed.swept < s->at.trimmed.sweep_to) {
        struct log_cursors at = s->at;
        int rc = logstore_skip_holes(s, &at.trimmed);
        if (rc == OK) {
            store_batch_clear(s->batch);
            add_sweep(s->batch, &at, SWEEP_TRIM);
            put_trimmed(s->batch, &at.trimmed);
            rc = commit_batch(s, &at);
        }
        if (rc != OK) {
            return rc;
        }
    }
    return OK;
}

/* Unlike sweep_all, this skips no holes. That would read trimmed rows, which may be damaged. */
int logstore_sweep(struct logstore *s)
{
    struct log_cursors at = s->at;
    store_batch_clear(s->batch);
    if (s->unswept) {
        add_sweep(s->batch, &at, s->sweep_step);
        put_trimmed(s->batch, &at.trimmed);
    } else if (!store_shrinks(s->store)) {
        return OK;
    }
    return commit_batch(s, &at);
}

/* A compaction may be unable to drop some rows, so each deletion leads to at most one. */
enum log_leftovers logstore_leftovers(struct logstore *s, uint64_t size_min)
{
    if (s->unswept || store_shrinks(s->store)) {
        return LEFTOVERS_TO_SWEEP;
    }
    const uint64_t swept = s->swept;
    if (swept == s->reclaimed) {
        return LEFTOVERS_NONE;
    }
    const struct logrow_key first = logrow_key(LOGROW_ENTRY, 1);
    const struct logrow_key end = logrow_key(LOGROW_ENTRY, swept + 1);
    const uint64_t size =
        store_reclaimable(s->store, logrow_key_bytes(&first), logrow_key_bytes(&end));
    return size >= size_min ? LEFTOVERS_TO_RECLAIM : LEFTOVERS_NONE;
}

int logstore_trim(struct logstore *s, struct log_pos pos)
{
    if (pos.index <= s->at.trimmed.pos.index) {
        return OK;
    }
    /* After a jump (a snapshot) the rows that wait do not border on those that come now. */
    if (s->at.trimmed.sweep_to < s->at.trimmed.pos.index) {
        int rc = sweep_all(s);
        if (rc != OK) {
            return rc;
        }
    }
    struct log_cursors at = s->at;
    store_batch_clear(s->batch);
    add_trim(s, &at, pos);
    return commit_batch(s, &at);
}

int logstore_configure(struct logstore *s, const struct configuration *configuration)
{
    store_batch_clear(s->batch);
    put_configuration(s->batch, configuration);
    int rc = store_write(s->store, s->batch, true);
    if (rc == OK) {
        s->format = configuration_format(configuration); /* No stop-sign precedes the bootstrap. */
    }
    return rc;
}

int logstore_condemn(struct logstore *s, uint64_t seen, uint32_t configuration)
{
    uint64_t before = 0;
    ERR_IGNORE(logstore_load_forgotten(s, &before, NULL)); /* the mark matters more */
    store_batch_clear(s->batch);
    put_number(s->batch, LOGROW_STALE, 0, seen);
    put_number(s->batch, LOGROW_FORGOTTEN, 0, u64_max(before, configuration));
    return store_write(s->store, s->batch, true);
}

int logstore_release(struct logstore *s)
{
    struct hard_state hard;
    int rc = logstore_load_hard(s, &hard, NULL);
    /* What only the witness has said must be in the log before the witness is overwritten. */
    rc = rc != OK || s->forgotten == 0 ? rc : logstore_condemn(s, s->seen, s->forgotten);
    if (rc != OK) {
        return rc;
    }
    /* Beyond all epochs of which the log may have forgotten something. In one of them the node has
     * voted (R1), or proposed a value under its ballot (P5), and a leader counts what it has lost.
     */
    hard.epoch += EPOCH_FORGOTTEN;
    hard.vote = 0;
    struct log_cursors at = s->at;
    uint64_t incarnation = s->incarnation + (UINT64_C(1) << STARTS_LEAP_BITS);
    at.written = u64_max(at.written, s->seen) + (UINT64_C(1) << WRITTEN_LEAP_BITS);
    store_batch_clear(s->batch);
    delete_row(s->batch, LOGROW_STALE, 0);
    put_number(s->batch, LOGROW_WRITTEN, 0, at.written);
    put_number(s->batch, LOGROW_INCARNATION, 0, incarnation);
    put_hard(s->batch, &hard);
    rc = commit_batch(s, &at);
    if (rc == OK) {
        s->incarnation = incarnation;
        s->condemned = false;
        s->seen = 0;
    }
    return rc;
}

bool logstore_settled(struct logstore *s)
{
    return store_settled(s->store);
}

bool logstore_crowded(struct logstore *s)
{
    return s->frugal && store_crowded(s->store);
}

int logstore_scrub(struct logstore *s, uint64_t *bytes, struct error *error)
{
    return store_scrub(s->store, bytes, error);
}

uint64_t logstore_disk_size(struct logstore *s)
{
    return store_disk_size(s->store);
}

int logstore_check_files(struct logstore *s, struct error *error)
{
    return store_check_files(s->store, error);
}

const char *logstore_last_error(struct logstore *s)
{
    return store_last_error(s->store);
}

int logstore_last_errno(struct logstore *s)
{
    return store_last_errno(s->store);
}

/*
 * logstore_read.c - the durable log: what opening, recovery and readers find in its rows.
 *
 * Every row is checked when it is read, and damage is reported with the row it is in (D5).
 *
 * A reader works on one iterator, a consistent view with the trimmed row of the same moment, and
 * of what the writer changes it reads only `contiguous`.
 */

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "base/text/shell.h"
#include "base/version.h"
#include "consensus/consensus.h"
#include "kv/disk/log/logstore_internal.h"
#include "kv/disk/remedy.h"
#include "kv/disk/store_internal.h"

enum {
    ROW_SIZE_MAX = LOGROW_WELCOME_SIZE_MAX, /* of rows other than entries */
};

/* ---- lists ---- */

/* Appends an entry and takes over its reference. */
static void entry_list_take(struct entry_list *l, struct entry entry)
{
    ARRAY_GROW(l->entries, l->count, l->capacity);
    l->entries[l->count++] = entry;
    l->bytes += entry.value->bytes.size;
}

void entry_list_release(struct entry_list *l)
{
    for (uint32_t i = 0; i < l->count; i++) {
        value_unref(l->entries[i].value);
    }
    free(l->entries);
    memset(l, 0, sizeof *l);
}

void logstore_recovery_release(struct logstore_recovery *r)
{
    struct entry_list list = {.entries = r->entries, .count = r->entries_count};
    entry_list_release(&list);
    for (uint32_t i = 0; i < r->signs_count; i++) {
        value_unref(r->signs[i].value);
    }
    free(r->signs);
    free(r->promises);
    value_unref(r->welcome.sign.value);
    memset(r, 0, sizeof *r);
}

struct node_key logstore_own_key(const struct logstore_recovery *r, uint32_t id)
{
    struct configuration first = r->configuration;
    if (r->welcome.id != 0) {
        stop_sign_configuration(&r->welcome.sign, &first);
    }
    const struct node_key *key = configuration_key(&first, id);
    return key == NULL ? (struct node_key){{0}} : *key;
}

/* ---- what is wrong ---- */

/* Reports a damaged row: to the caller's buffer, and for logstore_last_error. */
static int corrupt(struct logstore *s, struct error *error, enum logrow_tag tag, uint64_t index,
                   const char *what)
{
    char number[32] = "";
    char line[STORE_ERROR_MAX];
    if (index > 0) {
        (void) snprintf(number, sizeof number, " %" PRIu64, index);
    }
    (void) snprintf(line, sizeof line, "%s: %s%s %s: the log is damaged", s->path, logrow_name(tag),
                    number, what);
    store_base_note(s->store, line);
    return STORE_FAIL(error, ERR_CORRUPT, "%s", line);
}

/* Passes on what decoding a row gave, and reports it when the row is not sound. */
static int decoded(struct logstore *s, struct error *error, enum logrow_tag tag, uint64_t index,
                   int rc)
{
    return rc == OK ? OK : corrupt(s, error, tag, index, "does not match its checksum");
}

/* Reports that the store below failed. */
static int failed(struct logstore *s, struct error *error, int rc)
{
    const char *text = store_last_error(s->store);
    error_add(error, rc, "%s: cannot read the log: %s", s->path,
              text[0] != '\0' ? text : err_text(rc));
    store_advise(error, store_last_errno(s->store), store_remedy(rc == ERR_CORRUPT ? rc : ERR_IO));
    return rc;
}

/* ---- rows that are there once ---- */

/* Reads a row. ERR_NOT_FOUND is for the caller to judge and not reported. */
static int find_row(struct logstore *s, enum logrow_tag tag, struct buf *ret_row,
                    struct error *error)
{
    struct logrow_key key = logrow_key(tag, 0);
    int rc = store_get(s->store, logrow_key_bytes(&key), ret_row);
    if (rc == ERR_LIMIT) {
        return corrupt(s, error, tag, 0, "is too large");
    }
    return rc == OK || rc == ERR_NOT_FOUND ? rc : failed(s, error, rc);
}

/* Reads a row that must be there. */
static int get_row(struct logstore *s, enum logrow_tag tag, struct buf *ret_row,
                   struct error *error)
{
    int rc = find_row(s, tag, ret_row, error);
    return rc == ERR_NOT_FOUND ? corrupt(s, error, tag, 0, "is missing") : rc;
}

static int load_number(struct logstore *s, enum logrow_tag tag, uint64_t *ret_number,
                       struct buf *row, struct error *error)
{
    int rc = get_row(s, tag, row, error);
    return rc != OK
               ? rc
               : decoded(s, error, tag, 0, logrow_get_number(tag, 0, buf_bytes(row), ret_number));
}

static int load_identity(struct logstore *s, struct buf *row, struct error *error)
{
    int rc = get_row(s, LOGROW_IDENTITY, row, error);
    if (rc != OK) {
        return rc;
    }
    rc = logrow_get_identity(buf_bytes(row), &s->identity);
    if (rc == ERR_VERSION && enc_get_u32(row->data + LOGROW_VERSION_AT) == LOGROW_VERSION_0_1_0) {
        const char *slash = strrchr(s->path, '/'); /* the log is in the data directory */
        char dir[SHELL_WORD_SIZE];
        (void) snprintf(dir, sizeof dir, "%.*s", slash == NULL ? 0 : (int) (slash - s->path),
                        s->path); /* a path fits */
        return FAIL_ADVISE(error, rc, CAUSE("%s was written by synod 0.1.0", s->path),
                           ADVICE("stop all nodes of its cluster, run 'synod migrate %s "
                                  "OTHER-DIR... -o FILE' with the data directory of each, and "
                                  "then 'synod snapshot restore FILE --keep-history'",
                                  shell_word(dir).text));
    }
    if (rc == ERR_VERSION) {
        return STORE_FAIL(error, rc, "%s: the log has " VERSION_LACKED, s->path,
                          enc_get_u32(row->data + LOGROW_VERSION_AT), LOGROW_VERSION);
    }
    s->contiguous = s->identity.engine == ENGINE_RAFT;
    return decoded(s, error, LOGROW_IDENTITY, 0, rc);
}

/* The first snapshot brings the row. */
static int load_snapshots(struct logstore *s, struct buf *row, struct error *error)
{
    int rc = find_row(s, LOGROW_SNAPSHOTS, row, error);
    if (rc != OK) {
        return rc == ERR_NOT_FOUND ? OK : rc;
    }
    return load_number(s, LOGROW_SNAPSHOTS, &s->at.snapshots, row, error);
}

int logstore_stale(const struct logstore *s, uint64_t seen, struct error *error)
{
    error_add(error, ERR_STALE,
              "%s is stale: it ends at write %" PRIu64 ", and lacks write %" PRIu64 " of this "
              "node",
              s->path, s->at.written, seen);
    error_advise(error,
                 "an old copy was restored, a file was truncated, or the disk lost synced writes");
    error_set_default_advice(error, REMEDY);
    return ERR_STALE;
}

/* D9: a log that was condemned once is never believed again. */
static int load_stale(struct logstore *s, bool condemned, struct buf *row, struct error *error)
{
    int rc = find_row(s, LOGROW_STALE, row, error);
    if (rc != OK) {
        return rc == ERR_NOT_FOUND ? OK : rc;
    }
    rc = decoded(s, error, LOGROW_STALE, 0,
                 logrow_get_number(LOGROW_STALE, 0, buf_bytes(row), &s->seen));
    if (rc != OK) {
        return rc;
    }
    s->condemned = true;
    return condemned ? OK : logstore_stale(s, s->seen, error);
}

int logstore_load_hard(struct logstore *s, struct hard_state *ret_hard, struct error *error)
{
    struct buf row;
    buf_init(&row, ROW_SIZE_MAX);
    int rc = get_row(s, LOGROW_HARD, &row, error);
    if (rc == OK) {
        rc = decoded(s, error, LOGROW_HARD, 0, logrow_get_hard(buf_bytes(&row), ret_hard));
    }
    buf_release(&row);
    return rc;
}

int logstore_load_forgotten(struct logstore *s, uint64_t *ret_configuration, struct error *error)
{
    struct buf row;
    buf_init(&row, ROW_SIZE_MAX);
    int rc = load_number(s, LOGROW_FORGOTTEN, ret_configuration, &row, error);
    buf_release(&row);
    return rc;
}

static int load_welcome(struct logstore *s, struct welcome *ret_welcome, struct buf *row,
                        struct error *error)
{
    int rc = find_row(s, LOGROW_WELCOME, row, error);
    if (rc != OK) {
        return rc == ERR_NOT_FOUND ? OK : rc;
    }
    return decoded(s, error, LOGROW_WELCOME, 0, logrow_get_welcome(buf_bytes(row), ret_welcome));
}

static int load_configuration(struct logstore *s, struct logstore_recovery *r, struct error *error)
{
    uint64_t forgotten = 0;
    struct buf row;
    buf_init(&row, ROW_SIZE_MAX);
    int rc = get_row(s, LOGROW_CONFIGURATION, &row, error);
    if (rc == OK) {
        rc = decoded(s, error, LOGROW_CONFIGURATION, 0,
                     logrow_get_configuration(buf_bytes(&row), &r->configuration));
    }
    if (rc == OK) {
        rc = logstore_load_forgotten(s, &forgotten, error);
        r->forgotten = (uint32_t) forgotten;
    }
    if (rc == OK) {
        rc = load_welcome(s, &r->welcome, &row, error);
    }
    buf_release(&row);
    return rc;
}

struct node_key logstore_read_own_key(struct logstore *s)
{
    struct logstore_recovery r = {0};
    struct node_key key = {{0}};
    if (load_configuration(s, &r, NULL) == OK) {
        key = logstore_own_key(&r, r.welcome.id != 0 ? r.welcome.id : s->identity.node);
    }
    logstore_recovery_release(&r);
    return key;
}

/* ---- scanning ---- */

static void scan_seek(struct store_iter *it, enum logrow_tag tag, uint64_t index)
{
    struct logrow_key key = logrow_key(tag, index);
    store_iter_seek(it, logrow_key_bytes(&key));
}

/* Whether the iterator is at a row of this tag. Not so at its end, which may be damage. */
static int scan_tag(struct logstore *s, const struct store_iter *it, enum logrow_tag tag,
                    bool *ret_there, struct error *error)
{
    if (!store_iter_valid(it)) {
        int rc = store_iter_error(it);
        *ret_there = false;
        return rc == OK ? OK : failed(s, error, rc);
    }
    struct bytes key = store_iter_key(it);
    *ret_there = key.size > 0 && key.data[0] == (uint8_t) tag;
    return OK;
}

/* The index of the row that the iterator is at; 0 when it is past the rows of this tag. */
static int scan_index(struct logstore *s, const struct store_iter *it, enum logrow_tag tag,
                      uint64_t *ret_index, struct error *error)
{
    bool there = false;
    int rc = scan_tag(s, it, tag, &there, error);
    *ret_index = 0;
    if (rc != OK || !there) {
        return rc;
    }
    struct bytes key = store_iter_key(it);
    if (key.size == LOGROW_KEY_SIZE_MAX) {
        *ret_index = enc_get_be64(key.data + 1);
    }
    const bool good = *ret_index > 0 && *ret_index <= LOG_INDEX_MAX;
    return good ? OK : corrupt(s, error, tag, 0, "has a key of the wrong form");
}

/* The trimmed row of the iterator's moment. */
static int scan_trimmed(struct logstore *s, struct store_iter *it,
                        struct logrow_trimmed *ret_trimmed, struct error *error)
{
    bool there = false;
    scan_seek(it, LOGROW_TRIMMED, 0);
    int rc = scan_tag(s, it, LOGROW_TRIMMED, &there, error);
    if (rc != OK) {
        return rc;
    }
    if (!there) {
        return corrupt(s, error, LOGROW_TRIMMED, 0, "is missing");
    }
    return decoded(s, error, LOGROW_TRIMMED, 0,
                   logrow_get_trimmed(store_iter_value(it), ret_trimmed));
}

/* The highest index with a row of this tag, or `floor` when there is none above it. A binary search
 * by seeks, which does not read what is between. */
static int find_last(struct logstore *s, struct store_iter *it, enum logrow_tag tag, uint64_t floor,
                     uint64_t *ret_last, struct error *error)
{
    uint64_t low = floor;       /* the highest one seen */
    uint64_t high = UINT64_MAX; /* none is at or above */
    while (high - low > 1) {
        /* The steps begin small, because each seek may read a block with a large entry. */
        uint64_t middle = low + u64_min((high - low) / 2, low - floor + 1);
        uint64_t index = 0;
        scan_seek(it, tag, middle);
        int rc = scan_index(s, it, tag, &index, error);
        if (rc != OK) {
            return rc;
        }
        if (index == 0) {
            high = middle;
        } else {
            low = index;
        }
    }
    *ret_last = low;
    return OK;
}

/* Collects all stop-signs. The last one says which engine runs. */
static int scan_signs(struct logstore *s, struct store_iter *it, struct logstore_recovery *r,
                      struct error *error)
{
    uint32_t capacity = 0;
    for (scan_seek(it, LOGROW_STOP_SIGN, 1);; store_iter_next(it)) {
        uint64_t number = 0;
        int rc = scan_index(s, it, LOGROW_STOP_SIGN, &number, error);
        if (rc != OK || (number == 0 && epoch_configuration(r->hard.epoch) <= r->signs_count)) {
            return rc;
        }
        if (number != r->signs_count + 1) {
            return corrupt(s, error, LOGROW_STOP_SIGN, r->signs_count + 1, "is missing");
        }
        ARRAY_GROW(r->signs, r->signs_count, capacity);
        rc = logrow_get_stop_sign(number, store_iter_value(it), &r->signs[r->signs_count]);
        if (rc != OK) {
            return decoded(s, error, LOGROW_STOP_SIGN, number, rc);
        }
        struct configuration next;
        stop_sign_configuration(&r->signs[r->signs_count++], &next);
        s->contiguous = next.engine == ENGINE_RAFT;
    }
}

static int load_cursors(struct logstore *s, struct error *error)
{
    struct store_iter *it = NULL;
    int rc = store_iter_new(s->store, &it);
    if (rc != OK) {
        return failed(s, error, rc);
    }
    rc = scan_trimmed(s, it, &s->at.trimmed, error);
    uint64_t floor = s->at.trimmed.pos.index;
    if (rc == OK) {
        rc = find_last(s, it, LOGROW_ENTRY, floor, &s->at.last, error);
    }
    if (rc == OK) {
        rc = find_last(s, it, LOGROW_PROMISE, floor, &s->at.promise_last, error);
    }
    if (rc == OK) {
        struct logstore_recovery signs = {0};
        rc = scan_signs(s, it, &signs, error);
        logstore_recovery_release(&signs);
    }
    store_iter_free(it);
    return rc;
}

/* U2. It comes first, because anything else of a newer format may look like damage. Real damage is
 * left to those that read the rows. */
static int check_format(struct logstore *s, struct error *error)
{
    static const enum logrow_tag tags[] = {LOGROW_STOP_SIGN, LOGROW_CONFIGURATION, LOGROW_WELCOME};
    struct store_iter *it = NULL;
    uint64_t format = 0;
    int rc = store_iter_new(s->store, &it);
    if (rc != OK) {
        return failed(s, error, rc);
    }
    for (size_t i = 0; i < ARRAY_SIZE(tags); i++) {
        for (scan_seek(it, tags[i], 1); store_iter_valid(it); store_iter_next(it)) {
            const struct bytes key = store_iter_key(it);
            if (key.size == 0 || key.data[0] != (uint8_t) tags[i]) {
                break;
            }
            uint64_t index = key.size == LOGROW_KEY_SIZE_MAX ? enc_get_be64(key.data + 1) : 0;
            format = u64_max(format, logrow_format(tags[i], index, store_iter_value(it)));
            if (index == 0) {
                break; /* the next step could pass all trimmed entries */
            }
        }
    }
    store_iter_free(it);
    if (format > s->format_max) {
        return FAIL(error, ERR_VERSION, "%s: " FORMAT_LACKED, s->path, (unsigned) format,
                    s->format_max);
    }
    s->format = (uint16_t) format;
    return OK;
}

int logstore_load(struct logstore *s, bool condemned, struct error *error)
{
    struct buf row;
    buf_init(&row, ROW_SIZE_MAX);
    int rc = load_identity(s, &row, error);
    if (rc == OK) {
        rc = check_format(s, error);
    }
    if (rc == OK) {
        rc = load_number(s, LOGROW_INCARNATION, &s->incarnation, &row, error);
    }
    if (rc == OK) {
        rc = load_number(s, LOGROW_WRITTEN, &s->at.written, &row, error);
    }
    if (rc == OK) {
        rc = load_snapshots(s, &row, error);
    }
    if (rc == OK) {
        rc = load_stale(s, condemned, &row, error);
    }
    if (rc == OK) {
        rc = load_cursors(s, error);
    }
    buf_release(&row);
    return rc;
}

/* ---- recovery ---- */

/* Decodes the entry under the iterator, with a value of its own. */
static int scan_entry(struct logstore *s, const struct store_iter *it, uint64_t index,
                      struct entry *ret_entry, struct error *error)
{
    struct logrow_entry row;
    struct value *value = NULL;
    int rc =
        decoded(s, error, LOGROW_ENTRY, index, logrow_get_entry(index, store_iter_value(it), &row));
    if (rc != OK) {
        return rc;
    }
    struct blob *owner = row.bytes.size == 0 ? NULL : blob_copy(row.bytes);
    if (value_new_adopt(&row.head, blob_bytes(owner), owner, &value) != OK) {
        blob_unref(owner);
        return corrupt(s, error, LOGROW_ENTRY, index, "has a damaged value");
    }
    *ret_entry = (struct entry){.index = index, .epoch = row.epoch, .value = value};
    return OK;
}

uint64_t logstore_note(struct bytes key, struct bytes value)
{
    struct logrow_entry row;
    bool sound = key.size == LOGROW_KEY_SIZE_MAX && key.data[0] == LOGROW_ENTRY &&
                 logrow_get_entry(enc_get_be64(key.data + 1), value, &row) == OK &&
                 row.head.crc == value_crc(row.head.kind, row.head.count, row.bytes);
    return sound ? 1 + row.epoch : 0;
}

/* An entry that is only measured is not read again if the store has had it checked. */
static int measure_entry(struct logstore *s, const struct store_iter *it, struct log_ruler *ruler,
                         uint64_t index, struct error *error)
{
    struct entry entry = {.epoch = store_iter_note(it) - 1};
    int rc = store_iter_note(it) != 0 ? OK : scan_entry(s, it, index, &entry, error);
    if (rc == OK) {
        log_ruler_add(ruler, (struct log_pos){.index = index, .epoch = entry.epoch},
                      store_iter_value(it).size - LOGROW_ENTRY_HEAD_SIZE);
        value_unref(entry.value);
    }
    return rc;
}

/* Checks all entries and collects those from `from` on. */
static int recover_entries(struct logstore *s, struct store_iter *it, uint64_t from,
                           uint64_t applied, struct logstore_recovery *r, struct error *error)
{
    struct entry_list list = {.count = 0};
    uint64_t expected = r->trimmed.index + 1;
    int rc = OK;
    store_iter_skim(it, true);
    scan_seek(it, LOGROW_ENTRY, expected);
    for (;;) {
        uint64_t index = 0;
        struct entry entry;
        rc = scan_index(s, it, LOGROW_ENTRY, &index, error);
        if (rc != OK || index == 0) {
            break;
        }
        const bool to_replay = index - 1 > applied && expected < from;
        if ((s->contiguous || to_replay) && !s->salvaged && index != expected) {
            rc = corrupt(s, error, LOGROW_ENTRY, expected, "is missing");
            break;
        }
        if (index >= from && store_iter_note(it) != 0) {
            store_iter_skim(it, false);
            scan_seek(it, LOGROW_ENTRY, index);
            continue;
        }
        rc = index >= from ? scan_entry(s, it, index, &entry, error)
                           : measure_entry(s, it, &r->ruler, index, error);
        if (rc != OK) {
            break;
        }
        if (index >= from) {
            entry_list_take(&list, entry);
        } else if (index == applied) {
            r->applied_epoch = r->ruler.end.pos.epoch;
        }
        r->last = index;
        expected = index + 1;
        store_iter_next(it);
    }
    r->entries = list.entries;
    r->entries_count = list.count;
    return rc;
}

static int recover_promises(struct logstore *s, struct store_iter *it, uint64_t from,
                            struct logstore_recovery *r, struct error *error)
{
    uint32_t capacity = 0;
    scan_seek(it, LOGROW_PROMISE, r->trimmed.index + 1);
    for (;; store_iter_next(it)) {
        struct slot_promise promise = {.index = 0};
        int rc = scan_index(s, it, LOGROW_PROMISE, &promise.index, error);
        if (rc != OK || promise.index == 0) {
            return rc;
        }
        rc = decoded(s, error, LOGROW_PROMISE, promise.index,
                     logrow_get_number(LOGROW_PROMISE, promise.index, store_iter_value(it),
                                       &promise.ballot));
        if (rc != OK) {
            return rc;
        }
        if (promise.index < from) {
            continue;
        }
        ARRAY_GROW(r->promises, r->promises_count, capacity);
        r->promises[r->promises_count++] = promise;
    }
}

static int recover(struct logstore *s, uint64_t from, uint64_t applied,
                   struct logstore_recovery *ret_recovery, struct error *error)
{
    struct logstore_recovery r = {
        .written = s->at.written,
        .condemned = s->condemned,
        .seen = s->seen,
    };
    struct logrow_trimmed trimmed = {.swept = 0};
    struct store_iter *it = NULL;
    int rc = store_iter_new(s->store, &it);
    if (rc != OK) {
        return failed(s, error, rc);
    }
    rc = load_configuration(s, &r, error);
    if (rc == OK) {
        rc = logstore_load_hard(s, &r.hard, error);
    }
    if (rc == OK) {
        rc = scan_signs(s, it, &r, error);
    }
    if (rc == OK) {
        rc = scan_trimmed(s, it, &trimmed, error);
        r.trimmed = trimmed.pos;
        r.last = trimmed.pos.index;
        log_ruler_init(&r.ruler, trimmed.pos);
    }
    if (rc == OK) {
        rc = recover_entries(s, it, from, applied, &r, error);
    }
    if (rc == OK) {
        rc = recover_promises(s, it, from, &r, error);
    }
    store_iter_free(it);
    if (rc != OK) {
        logstore_recovery_release(&r);
        return rc;
    }
    *ret_recovery = r;
    return OK;
}

int logstore_recover(struct logstore *s, uint64_t from, struct logstore_recovery *ret_recovery,
                     struct error *error)
{
    return recover(s, from, UINT64_MAX, ret_recovery, error);
}

int logstore_resume(struct logstore *s, uint64_t applied, struct logstore_recovery *ret_recovery,
                    struct error *error)
{
    struct hard_state hard = {0};
    int rc = logstore_load_hard(s, &hard, error);
    const uint64_t from = u64_max(applied, u64_min(hard.commit, s->at.last));
    return rc != OK ? rc : recover(s, from, applied, ret_recovery, error);
}

bool logstore_unchanged(struct logstore *s, const struct logstore_recovery *r)
{
    /* Only a trim, the bootstrap and a condemnation change the log without counting as a write. */
    struct logstore_recovery now = {0};
    const bool same = s->at.written == r->written && s->at.last == r->last &&
                      s->at.trimmed.pos.index == r->trimmed.index && !s->condemned &&
                      !r->condemned && load_configuration(s, &now, NULL) == OK &&
                      now.configuration.begun && r->configuration.begun &&
                      now.forgotten == r->forgotten;
    logstore_recovery_release(&now);
    return same;
}

/* ---- reading ---- */

/* Collects entries from `first` on, to which the iterator is moved. */
static int read_range(struct logstore *s, struct store_iter *it, uint64_t first, uint64_t last,
                      uint64_t bytes_max, struct entry_list *list)
{
    uint64_t expected = first;
    scan_seek(it, LOGROW_ENTRY, first);
    for (;;) {
        uint64_t index = 0;
        struct entry entry;
        int rc = scan_index(s, it, LOGROW_ENTRY, &index, NULL);
        if (rc != OK || index == 0) {
            return rc;
        }
        if (s->contiguous && index != expected && expected <= last) {
            return corrupt(s, NULL, LOGROW_ENTRY, expected, "is missing");
        }
        if (index > last) {
            return OK;
        }
        size_t size = store_iter_value(it).size;
        size -= u64_min(size, LOGROW_ENTRY_HEAD_SIZE);
        if (list->count > 0 && (list->bytes >= bytes_max || size > bytes_max - list->bytes)) {
            return OK;
        }
        rc = scan_entry(s, it, index, &entry, NULL);
        if (rc != OK) {
            return rc;
        }
        entry_list_take(list, entry);
        if (index == last) {
            return OK; /* Damage in the next row must not fail this read. */
        }
        expected = index + 1;
        store_iter_next(it);
    }
}

int logstore_read(struct logstore *s, uint64_t first, uint64_t last, uint64_t bytes_max,
                  struct entry_list *ret_entries)
{
    struct entry_list list = {.count = 0};
    struct logrow_trimmed trimmed;
    struct store_iter *it = NULL;
    ASSERT(first > 0);
    int rc = store_iter_new(s->store, &it);
    if (rc != OK) {
        return rc;
    }
    rc = scan_trimmed(s, it, &trimmed, NULL);
    if (rc == OK && first <= trimmed.pos.index) {
        rc = ERR_COMPACTED;
    }
    if (rc == OK) {
        rc = read_range(s, it, first, last, bytes_max, &list);
    }
    store_iter_free(it);
    if (rc != OK) {
        entry_list_release(&list);
        return rc;
    }
    *ret_entries = list;
    return OK;
}

/* ---- space ---- */

int logstore_skip_holes(struct logstore *s, struct logrow_trimmed *trimmed)
{
    static const enum logrow_tag tags[] = {LOGROW_ENTRY, LOGROW_PROMISE};
    uint64_t empty_to = trimmed->sweep_to;
    struct store_iter *it = NULL;
    int rc = store_iter_new(s->store, &it);
    for (size_t i = 0; rc == OK && i < ARRAY_SIZE(tags); i++) {
        uint64_t index = 0;
        scan_seek(it, tags[i], trimmed->swept + 1);
        while (store_iter_valid(it) && store_iter_key(it).size != LOGROW_KEY_SIZE_MAX) {
            store_iter_next(it); /* a damaged key does no harm among rows that nobody reads */
        }
        rc = scan_index(s, it, tags[i], &index, NULL);
        empty_to = index > trimmed->swept ? u64_min(empty_to, index - 1) : empty_to;
    }
    store_iter_free(it);
    trimmed->swept = rc == OK ? empty_to : trimmed->swept;
    return rc;
}

static bool reclaim_rows(struct logstore *s, uint64_t index, enum logrow_tag tag, uint64_t size_min)
{
    struct logrow_key first = logrow_key(tag, 1);
    struct logrow_key last = logrow_key(tag, u64_max(index, 1));
    return store_reclaim(s->store, logrow_key_bytes(&first), logrow_key_bytes(&last), size_min);
}

int logstore_reclaim(struct logstore *s, uint64_t size_min)
{
    struct logrow_trimmed trimmed;
    struct store_iter *it = NULL;
    int rc = store_iter_new(s->store, &it);
    if (rc == OK) {
        rc = scan_trimmed(s, it, &trimmed, NULL);
    }
    store_iter_free(it); /* it would keep the old files */
    if (rc == OK) {
        s->reclaimed = trimmed.swept;
        bool merged = reclaim_rows(s, trimmed.swept, LOGROW_ENTRY, size_min);
        /* The keys of promises lie between those of every write, also where there are none. */
        (void) reclaim_rows(s, trimmed.swept, LOGROW_PROMISE, merged ? size_min : 0);
    }
    return rc;
}

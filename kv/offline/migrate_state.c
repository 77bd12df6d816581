/*
 * migrate_state.c - see migrate_state.h.
 */
#include "kv/offline/migrate_state.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/enc.h"
#include "base/mem.h"
#include "kv/api/api.h"
#include "kv/offline/snapshot_file.h"
#include "kv/state/state.h"

enum {
    CACHE_BYTES = 4 << 20,
    FLUSH_BYTES = 1 << 20,
    /* The default and the highest value of limits.sessions_max in 0.1.0. */
    SESSIONS_DEFAULT = 65536,
    SESSIONS_MOST = 16777216,
    /* The meta row comes first, as key size, key, value size and value. */
    META_AT = SNAPSHOT_FILE_BLOCK,
    RECORDS_AT = META_AT + 1 + ROW_META_KEY_SIZE + 1 + ROW_META_SIZE,
};

STATIC_ASSERT(ROW_META_SIZE < 0x80, "its size is a varint of one byte");

/* Where the file has a record that the old state lacks. */
struct place {
    struct revision revision;
    uint64_t offset;
    size_t size;
};

struct migrate_state {
    const struct migrate_node *node;
    struct store *old;
    struct state *state;
    uint32_t sessions_max;
    struct row_meta meta; /* as of the last flush */
    struct error *error;

    FILE *out;
    uint64_t end;         /* of the rows in the file */
    struct place *places; /* in the order of revisions */
    uint32_t places_count;
    uint32_t places_capacity;
};

/* ---- The file ---- */

static int cannot_write(const struct migrate_state *m)
{
    return FAIL(m->error, ERR_IO, "cannot write the backup: %s", strerror(errno));
}

static bool write_field(struct migrate_state *m, struct bytes field)
{
    uint8_t size[ENC_VARINT_MAX];
    const size_t used = enc_put_varint(size, field.size);
    m->end += used + field.size;
    return fwrite(size, 1, used, m->out) == used &&
           fwrite(field.data, 1, field.size, m->out) == field.size;
}

static int write_row(struct migrate_state *m, struct bytes key, struct bytes value)
{
    return write_field(m, key) && write_field(m, value) ? OK : cannot_write(m);
}

static int seek(struct migrate_state *m, uint64_t offset)
{
    m->end = offset;
    return fseeko(m->out, (off_t) offset, SEEK_SET) == 0 ? OK : cannot_write(m);
}

/* ---- The old state ---- */

static int old_is_damaged(const struct migrate_state *m, int err)
{
    return migrate_node_damaged(m->node, "state", m->old, err, m->error);
}

static int copy_old(struct migrate_state *m)
{
    struct store_iter *it = NULL;
    int err = store_iter_new(m->old, &it);
    if (err != OK) {
        return old_is_damaged(m, err);
    }
    int written = seek(m, RECORDS_AT);
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it) && err == OK && written == OK;
         store_iter_next(it)) {
        err = state_restore_row(m->state, store_iter_key(it), store_iter_value(it));
        if (err == OK && store_iter_key(it).data[0] == ROW_RECORD) {
            written = write_row(m, store_iter_key(it), store_iter_value(it));
        }
    }
    err = err != OK ? err : store_iter_error(it);
    store_iter_free(it);
    if (written != OK) {
        return written;
    }
    err = err != OK ? err : state_restore_done(m->state);
    return err == OK ? OK : old_is_damaged(m, err);
}

/*
 * 0.1.0 did not store limits.sessions_max. A limit that is too low would expire sessions that the
 * cluster still knew, and so drop their acknowledged writes. Therefore no session expires here,
 * unless the table has exactly the default size. The count includes a session for each node.
 */
static uint32_t guess_sessions_max(const struct migrate_node *node)
{
    const uint32_t count = node->meta.sessions;
    bool full = count >= SESSIONS_DEFAULT && count <= SESSIONS_DEFAULT + node->members.count;
    return full ? SESSIONS_DEFAULT : SESSIONS_MOST;
}

int migrate_state_new(const struct migrate_node *node, uint32_t sessions_max, FILE *out,
                      struct error *error, struct migrate_state **ret_state)
{
    const struct state_options options = {
        .cache_bytes_max = CACHE_BYTES,
        .sessions_max = sessions_max != 0 ? sessions_max : guess_sessions_max(node),
    };
    struct migrate_state *m = xmalloc(sizeof *m);
    *m =
        (struct migrate_state) {.node = node,
                                .state = state_new(&options),
                                .sessions_max = sessions_max != 0 ? sessions_max : SESSIONS_DEFAULT,
                                .meta = node->meta,
                                .error = error,
                                .out = out};
    int err = migrate_node_open_state(node, &m->old, error);
    err = err != OK ? err : copy_old(m);
    if (err != OK) {
        migrate_state_free(m);
        return err;
    }
    *ret_state = m;
    return OK;
}

void migrate_state_free(struct migrate_state *m)
{
    if (m != NULL) {
        state_free(m->state);
        store_close(m->old);
        free(m->places);
        free(m);
    }
}

/* ---- Further entries ---- */

static int write_record(struct migrate_state *m, struct bytes key, struct bytes value)
{
    struct place place = {.size = value.size};
    int err = row_record_key_parse(key, &place.revision);
    ASSERT(err == OK); /* the state has made this key */
    err = write_row(m, key, value);
    place.offset = m->end - value.size;
    ARRAY_GROW(m->places, m->places_count, m->places_capacity);
    m->places[m->places_count++] = place;
    return err;
}

/* Writes the new records. None is ever deleted, because nobody calls state_work: the restored
 * cluster finishes the sweep of a compaction. */
static int flush(struct migrate_state *m)
{
    struct state_flush *changes = state_flush_begin(m->state);
    if (changes == NULL) {
        return OK;
    }
    struct store_batch *batch = store_batch_new();
    struct bytes key;
    struct bytes value;
    bool deletes = false;
    int err = OK;
    state_flush_fill(changes, batch);
    for (size_t at = 0; err == OK && store_batch_next(batch, &at, &key, &value, &deletes);) {
        if (key.data[0] == ROW_META) {
            err = row_meta_parse(value, &m->meta);
            ASSERT(err == OK); /* the state has made this row */
        } else if (key.data[0] == ROW_RECORD) {
            ASSERT(!deletes);
            err = write_record(m, key, value);
        }
    }
    store_batch_free(batch);
    state_flush_done(m->state, changes);
    return err;
}

static int read_new_record(const struct migrate_state *m, struct revision revision,
                           struct blob **ret_row)
{
    uint32_t at = 0;
    LOWER_BOUND(at, m->places_count, revision_compare(m->places[at].revision, revision) < 0);
    ASSERT(at < m->places_count);
    const struct place *place = &m->places[at];
    struct blob *row = blob_new(place->size);
    if (fflush(m->out) != 0 ||
        pread(fileno(m->out), row->data, row->size, (off_t) place->offset) != (ssize_t) row->size) {
        int err = cannot_write(m);
        blob_unref(row);
        return err;
    }
    *ret_row = row;
    return OK;
}

static int read_old_record(const struct migrate_state *m, struct revision revision,
                           struct blob **ret_row)
{
    uint8_t key[STATE_ROW_KEY_SIZE];
    struct buf row;
    buf_init(&row, SIZE_MAX / 4);
    state_row_key(revision, key);
    int err = store_get(m->old, bytes_of(key, sizeof key), &row);
    if (err == OK) {
        *ret_row = blob_copy(buf_bytes(&row));
    }
    buf_release(&row);
    return err == OK ? OK : old_is_damaged(m, err);
}

/* Gives the state the values that a command waits for. */
static int provide_wanted(struct migrate_state *m)
{
    const struct revision *wanted = NULL;
    const uint32_t count = state_wanted(m->state, &wanted);
    int err = OK;
    for (uint32_t i = 0; i < count && err == OK; i++) {
        struct blob *row = NULL;
        err = wanted[i].main > m->node->meta.revision ? read_new_record(m, wanted[i], &row)
                                                      : read_old_record(m, wanted[i], &row);
        if (err == OK && state_provide(m->state, wanted[i], row) != OK) {
            err = FAIL_ADVISE(m->error, ERR_CORRUPT,
                              CAUSE("the record of revision %" PRId64 " has changed since it was "
                                    "copied",
                                    wanted[i].main),
                              ADVICE("check the disks and the memory"));
        }
        blob_unref(row);
    }
    return err;
}

static int apply_command(struct migrate_state *m, uint64_t index, const struct command *command)
{
    struct state_result *none = NULL;
    /* 0.1.0 had only these commands. Today's state would understand others, too. */
    int err = command->tag >= TAG_PUT && command->tag <= TAG_COMPACT ? ERR_AGAIN : ERR_VERSION;
    while (err == ERR_AGAIN) {
        err = state_apply(m->state, index, command, false, &none);
        int provided = err == ERR_AGAIN ? provide_wanted(m) : OK;
        if (provided != OK) {
            return provided;
        }
    }
    if (err != OK) {
        return FAIL(m->error, ERR_CORRUPT,
                    "entry %" PRIu64 " of the log has a command that 0.1.0 cannot apply", index);
    }
    return OK;
}

int migrate_state_apply(struct migrate_state *m, const struct value *value)
{
    const uint64_t index = state_applied(m->state) + 1;
    struct command command;
    for (size_t cursor = 0; value != NULL && value_next(value, &cursor, &command);) {
        int err = apply_command(m, index, &command);
        if (err != OK) {
            return err;
        }
    }
    state_apply_done(m->state, index);
    return state_pending(m->state).bytes >= FLUSH_BYTES ? flush(m) : OK;
}

int migrate_state_finish(struct migrate_state *m)
{
    int err = flush(m);
    const struct snapshot_file head = {.stream = m->out,
                                       .cluster = m->node->cluster,
                                       .index = m->meta.applied,
                                       .revision = (uint64_t) state_revision(m->state),
                                       .state_hash = state_hash(m->state),
                                       .sessions_max = m->sessions_max,
                                       .rows_size = m->meta.applied == 0 ? 0 : m->end - META_AT};
    if (err == OK && head.rows_size > 0) {
        uint8_t row[ROW_META_SIZE];
        m->meta.sessions = 0;
        m->meta.session_clock = 0;
        row_meta_encode(&m->meta, row);
        err = seek(m, META_AT);
        err = err != OK
                  ? err
                  : write_row(m, bytes_of((uint8_t[]) {ROW_META}, 1), bytes_of(row, sizeof row));
    }
    if (err == OK && !snapshot_file_seal(&head, m->node->id, state_compact_revision(m->state))) {
        return cannot_write(m);
    }
    return err;
}

/*
 * replay.c - see replay.h.
 */
#include "tools/offline/archive/replay.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash/hash.h"
#include "base/mem.h"
#include "base/version.h"
#include "consensus/configuration.h"
#include "kv/disk/store.h"
#include "kv/state/lease/lease_expiry.h"
#include "kv/state/session/session.h"

enum {
    CACHE_BYTES = 4 << 20,
    SAVE_BYTES = 1 << 20,
    SWEEP_KEYS = 1 << 16,
};

/* ---- Saving ---- */

/* An empty value deletes the row. */
static int save_row(struct replay *r, struct bytes key, struct bytes value, struct error *error)
{
    struct revision revision;
    if (row_record_key_parse(key, &revision) == OK) {
        if (value.size > 0) {
            return record_file_add(r->records, revision, value, error);
        }
        record_file_delete(r->records, revision);
        return OK;
    }
    struct store_batch *batch = store_batch_new();
    if (value.size > 0) {
        store_batch_lend(batch, key, value);
    } else {
        store_batch_delete(batch, key);
    }
    int err = store_write(r->others, batch, false);
    store_batch_free(batch);
    err = err == OK && key.data[0] == ROW_META ? row_meta_parse(value, &r->meta) : err;
    ASSERT(err == OK); /* memory cannot fail, and the state has made or checked the row */
    return OK;
}

static int save_flush(struct replay *r, const struct state_flush *flush, struct error *error)
{
    struct store_batch *batch = store_batch_new();
    struct bytes key;
    struct bytes value;
    bool deletes = false;
    int err = OK;
    state_flush_fill(flush, batch);
    for (size_t at = 0; err == OK && store_batch_next(batch, &at, &key, &value, &deletes);) {
        err = save_row(r, key, value, error);
    }
    store_batch_free(batch);
    return err;
}

/* It sweeps after compactions as a node does, or else the index would grow with the whole log. */
static int save(struct replay *r, struct error *error)
{
    int err = OK;
    r->keys = state_keys(r->state);
    while (err == OK) {
        while (state_work(r->state, SWEEP_KEYS)) {
        }
        struct state_flush *flush = state_flush_begin(r->state);
        if (flush == NULL) {
            break;
        }
        err = save_flush(r, flush, error);
        state_flush_done(r->state, flush);
    }
    return err;
}

/* ---- The base ---- */

struct base_load {
    struct replay *replay;
    const char *name;
    struct error *error;
};

static int unsound(const struct base_load *load, int err)
{
    if (err == ERR_VERSION) {
        return FAIL_ADVISE(load->error, err,
                           CAUSE("%s has rows that this synod does not know", load->name),
                           ADVICE("use a newer synod"));
    }
    return FAIL(load->error, ERR_CORRUPT, "%s is damaged: its rows do not form a valid state",
                load->name);
}

static int load_row(void *ctx, struct bytes key, struct bytes value)
{
    const struct base_load *load = ctx;
    int err = state_restore_row(load->replay->state, key, value);
    return err != OK ? unsound(load, err) : save_row(load->replay, key, value, load->error);
}

int replay_begin(struct replay *r, const struct snapshot_file *base,
                 const struct replay_options *options, struct error *error)
{
    const struct state_options machine = {.cache_bytes_max = CACHE_BYTES,
                                          .sessions_max = (uint32_t) base->sessions_max};
    const struct store_options create = {.create = true};
    struct base_load load = {r, base->name, error};
    *r = (struct replay) {.state = state_new(&machine),
                          .target = options->target,
                          .format = base->cluster_format};
    int err = store_open(store_by_name("memory"), "replay", &create, &r->others, error);
    err = err != OK ? err : record_file_new(options->temporary_dir, &r->records, error);
    err = err != OK ? err : snapshot_file_rows(base, load_row, &load, error);
    if (err != OK) {
        return err;
    }
    err = state_restore_done(r->state);
    if (err != OK) {
        return unsound(&load, err);
    }
    /* A cluster leaps to its first revision without an entry, so the rows may not show it yet. */
    const int64_t first = (int64_t) u64_max(options->first_revision, base->revision);
    if (first > state_revision(r->state)) {
        state_begin_at(r->state, first);
    }
    state_apply_done(r->state, state_applied(r->state) + 1); /* even an empty state gets a row */
    return save(r, error);
}

void replay_release(struct replay *r)
{
    state_free(r->state);
    record_file_free(r->records);
    store_close(r->others);
    *r = (struct replay) {0};
}

/* ---- Entries ---- */

static int provide_wanted(struct replay *r, struct error *error)
{
    const struct revision *wanted = NULL;
    int err = OK;
    for (uint32_t i = 0, count = state_wanted(r->state, &wanted); i < count && err == OK; i++) {
        struct blob *row = NULL;
        err = record_file_get(r->records, wanted[i], &row, error);
        if (err == OK && state_provide(r->state, wanted[i], row) != OK) {
            err = FAIL(error, ERR_IO, "the temporary file has lost revision %" PRId64,
                       wanted[i].main);
        }
        blob_unref(row);
    }
    return err;
}

static int too_new(struct error *error)
{
    return FAIL_ADVISE(error, ERR_VERSION,
                       CAUSE("the archived cluster ran a newer format than this synod supports"),
                       ADVICE("use a newer synod"));
}

static int apply_command(struct replay *r, const struct command *command, struct error *error)
{
    const uint64_t index = state_applied(r->state) + 1;
    const bool due =
        state_revision(r->state) == r->target || state_pending(r->state).bytes >= SAVE_BYTES;
    struct state_result *none = NULL;
    int err = due ? save(r, error) : OK;
    while (err == OK) {
        err = state_apply(r->state, index, command, false, &none);
        if (err == OK) {
            state_apply_done(r->state, index);
            r->passed = r->target != 0 && state_revision(r->state) > r->target;
            return OK;
        }
        err = err == ERR_BUSY      ? OK
              : err == ERR_AGAIN   ? provide_wanted(r, error)
              : err == ERR_VERSION ? too_new(error)
                                   : FAIL(error, ERR_CORRUPT, "a command does not match the state");
    }
    return err;
}

/* An empty expiry takes the command's place in its session, and the leases follow one by one. */
static int apply_expiry(struct replay *r, const struct command *command, struct error *error)
{
    struct blob **payloads = NULL;
    const uint32_t count = lease_expiry_split(command, &payloads);
    int err = count == 0 ? apply_command(r, command, error) : OK;
    bool fresh = true;
    for (uint32_t i = 0; i < count; i++) {
        struct command part = i == 0 ? *command : (struct command) {.tag = command->tag};
        part.payload = blob_bytes(payloads[i]);
        if (err == OK && fresh && !r->passed) {
            err = apply_command(r, &part, error);
            fresh = state_verdict(r->state) == SESSION_APPLY;
        }
        blob_unref(payloads[i]);
    }
    free(payloads);
    return err;
}

int replay_apply(struct replay *r, const struct value *value, struct error *error)
{
    ASSERT(!r->passed);
    if (value->kind == VALUE_CONFIG) {
        r->format = u64_max(r->format, configuration_format_of(value->bytes));
        return r->format > FORMAT_NEWEST ? too_new(error) : OK;
    }
    struct command command;
    int err = OK;
    for (size_t cursor = 0; err == OK && !r->passed && value->kind == VALUE_COMMANDS &&
                            value_next(value, &cursor, &command);) {
        /* An expiry makes fewer revisions than it has bytes. */
        const bool may_pass = (command.tag & ~TAG_WITH_CALLER) == TAG_LEASE_EXPIRE &&
                              r->target != 0 &&
                              state_revision(r->state) + (int64_t) command.payload.size > r->target;
        err = may_pass ? apply_expiry(r, &command, error) : apply_command(r, &command, error);
    }
    return err;
}

int replay_end(struct replay *r, struct error *error)
{
    return r->passed ? OK : save(r, error);
}

/* The state hash leaves out the renewals of leases, so their rows count, too. */
uint64_t replay_fingerprint(const struct replay *r)
{
    uint64_t hash = hash64_mix(r->meta.hash, (uint64_t) r->meta.revision);
    if (r->format >= FORMAT_DATED_SESSIONS) { /* A restore keeps the clock of the sessions. */
        hash = hash64_mix(hash, r->meta.session_clock);
    }
    struct store_iter *it = NULL;
    int err = store_iter_new(r->others, &it);
    ASSERT(err == OK); /* memory cannot fail */
    for (store_iter_seek(it, bytes_of((uint8_t[]) {ROW_LEASE}, 1)); store_iter_valid(it);
         store_iter_next(it)) {
        hash = hash64_bytes(hash, store_iter_value(it));
    }
    store_iter_free(it);
    return hash;
}

int replay_rows(struct replay *r, snapshot_row_fn *fn, void *ctx, struct error *error)
{
    struct store_iter *it = NULL;
    int err = store_iter_new(r->others, &it);
    ASSERT(err == OK); /* memory cannot fail */
    for (store_iter_seek(it, bytes_str(""));
         err == OK && store_iter_valid(it) && store_iter_key(it).data[0] < ROW_RECORD;
         store_iter_next(it)) {
        err = fn(ctx, store_iter_key(it), store_iter_value(it));
    }
    err = err != OK ? err : record_file_rows(r->records, fn, ctx, error);
    for (; err == OK && store_iter_valid(it); store_iter_next(it)) {
        err = fn(ctx, store_iter_key(it), store_iter_value(it));
    }
    store_iter_free(it);
    return err;
}

/*
 * replica_apply.c - committed entries into the state machine, answers out of it, state to disk.
 *
 * Entries are applied in order, at most APPLY_COMMANDS_MAX commands in a turn. A command whose
 * compares need values that are not in memory stops everything until they are here: nothing later
 * may be applied before it, and nothing is evaluated meanwhile.
 *
 * State is flushed by batches of entries; never beyond what this node's own log holds durably, or a
 * power cut would leave a state that is ahead of its log.
 */
#include <stdlib.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

/* Rows from the state store. */

struct fetch *replica_fetch_new(struct replica *r, struct revision *revisions, uint32_t count)
{
    struct fetch *f = xcalloc(1, sizeof *f);
    f->id = ++r->fetch_id;
    f->count = count;
    f->revisions = revisions;
    int err = map_put(&r->fetches, f->id, f);
    ASSERT(err == OK);
    return f;
}

static void fetch_free(struct fetch *f)
{
    state_result_free(f->result);
    free(f->revisions);
    free(f);
}

void replica_fetch_free(struct replica *r, struct fetch *f)
{
    void *removed = map_remove(&r->fetches, f->id);
    ASSERT(removed == f);
    fetch_free(f);
}

void replica_want(struct replica *r, enum wanted_by by)
{
    const struct revision *revisions;
    uint32_t count = state_wanted(r->state, &revisions);
    ASSERT(r->wanted_by == WANTED_NONE);
    ASSERT(count > 0);
    struct fetch *f = replica_fetch_new(r, xmemdup(revisions, count * sizeof *revisions), count);
    r->wanted_by = (uint8_t) by;
    r->disk.read_since_us = r->now_us;
    replica_push_fetch(r, f);
}

static int wanted_fetched(struct replica *r, const struct fetch *f, struct blob *const *rows)
{
    bool read = r->wanted_by == WANTED_READ;
    ASSERT(r->wanted_by != WANTED_NONE);
    r->wanted_by = WANTED_NONE;
    for (uint32_t i = 0; i < f->count; i++) {
        int err = state_provide(r->state, f->revisions[i], rows[i]);
        if (err != OK) {
            DIAG_ERROR("node %u: the state database lacks the row of revision %lld/%lld",
                       (unsigned) r->self, (long long) f->revisions[i].main,
                       (long long) f->revisions[i].sub);
            return err;
        }
    }
    if (!read) {
        return OK;
    }
    /* At once: the state keeps the rows until the next command is applied only. */
    r->reads_budget = READS_MAX;
    return replica_reads_run(r);
}

int replica_rows_fetched(struct replica *r, uint64_t fetch_id, struct blob *const *rows,
                         uint32_t count)
{
    struct fetch *f = map_get(&r->fetches, fetch_id);
    int err;
    ASSERT(f != NULL);
    ASSERT(f->count - count <= f->optional);
    r->dirty = true;
    if (f->result != NULL) {
        err = replica_result_fetched(r, f, rows, count);
    } else {
        err = f->reader != NULL ? watch_fetched(f->reader, r->state, rows, count)
                                : wanted_fetched(r, f, rows);
        replica_fetch_free(r, f);
    }
    r->fatal = err != OK ? err : r->fatal;
    return err;
}

/* Gives the answers that waited until the space of a compaction was released. */
static void releases_check(struct replica *r)
{
    LIST_FOR_EACH_SAFE(&r->releases, node, after) {
        struct call *call = list_entry(node, struct call, node);
        if (state_released(r->state, call->result->released)) {
            struct state_result *result = call->result;
            call->result = NULL;
            replica_result(r, call, result);
        }
    }
}

const struct consensus *replica_consensus(const struct replica *r)
{
    return r->consensus;
}

const struct log *replica_log(const struct replica *r)
{
    return r->log;
}

const struct state *replica_state(const struct replica *r)
{
    return r->state;
}

/* Watchers. */

struct watch_hub *replica_watch_hub(const struct replica *r)
{
    return r->hub;
}

/* No event can be taken back, so watchers see only a state that a majority has confirmed. */
static bool watchable(const struct replica *r)
{
    return r->started && !replica_state_too_old(r) && !replica_switching(r) && r->contested == 0 &&
           replica_state_confirmed(r);
}

void replica_watches_run(struct replica *r)
{
    struct watch_fetch wanted;
    if (watchable(r)) {
        watch_hub_run(r->hub, r->state, r->now_us);
    }
    while (watch_hub_next_fetch(r->hub, &wanted)) {
        struct fetch *f = replica_fetch_new(r, wanted.revisions, wanted.count);
        f->reader = wanted.reader;
        f->optional = wanted.optional;
        replica_push_fetch(r, f);
    }
}

uint64_t replica_watches_deadline(const struct replica *r)
{
    uint64_t at = watch_hub_deadline(r->hub);
    return at != UINT64_MAX && watchable(r) ? at : UINT64_MAX;
}

/* Entries. */

static void load_entries(struct replica *r, uint64_t first)
{
    if (r->loading) {
        return;
    }
    /* What is in memory follows what is not. */
    uint64_t last = u64_min(log_commit(r->log), log_mem_first(r->log) - 1);
    ASSERT(first <= last);
    r->loading = true;
    r->disk.read_since_us = r->now_us;
    r->load_id += 2;
    replica_push_load(r, (struct load){.id = r->load_id | 1,
                                       .first = first,
                                       .last = last,
                                       .bytes_max = LOAD_BYTES_MAX});
}

int replica_log_loaded(struct replica *r, uint64_t load_id, int err, struct entry_list *entries)
{
    r->dirty = true;
    if (err_is_fatal(err)) {
        r->fatal = err;
        goto out;
    }
    if (load_id % 2 == 0) {
        consensus_loaded(r->consensus, load_id / 2, err, entries->entries, entries->count);
        err = OK;
        goto out;
    }
    ASSERT(r->loading);
    ASSERT(load_id == (r->load_id | 1));
    r->loading = false;
    if (err != OK || entries->count == 0) {
        DIAG_ERROR("node %u: entries after %llu are committed but not in the log (%s)",
                   (unsigned) r->self, (unsigned long long) state_applied(r->state), err_text(err));
        err = ERR_CORRUPT;
        r->fatal = err;
        goto out;
    }
    entry_list_release(&r->loaded);
    r->loaded = *entries;
    r->loaded_at = 0;
    *entries = (struct entry_list){0};
out:
    entry_list_release(entries);
    return err;
}

/* The entry at index, from memory or from what was loaded; its value is borrowed.
 * Errors: ERR_AGAIN (a load is under way), ERR_CORRUPT. */
static int entry_get(struct replica *r, uint64_t index, struct entry *ret_entry)
{
    while (r->loaded_at < r->loaded.count && r->loaded.entries[r->loaded_at].index < index) {
        r->loaded_at++;
    }
    if (r->loaded_at < r->loaded.count && r->loaded.entries[r->loaded_at].index == index) {
        *ret_entry = r->loaded.entries[r->loaded_at];
        return OK;
    }
    int err = log_entry(r->log, index, ret_entry);
    if (err == ERR_AGAIN) {
        load_entries(r, index);
    } else if (err != OK) {
        err = ERR_CORRUPT; /* committed, so it must be somewhere */
    }
    return err;
}

static int entry_begin(struct replica *r)
{
    struct entry entry;
    int err = entry_get(r, state_applied(r->state) + 1, &entry);
    if (err != OK) {
        return err;
    }
    log_ruler_add(&r->ruler, (struct log_pos){.index = entry.index, .epoch = entry.epoch},
                  entry.value->bytes.size);
    r->entry_open = true;
    r->entry_value = value_ref(entry.value);
    r->entry_epoch = entry.epoch;
    r->entry_batch = entry.value->count > 0 ? replica_batch_find(r, entry.value) : NULL;
    if (r->entry_batch != NULL) {
        replica_stage(r, &r->entry_batch->stages, STAGE_APPLY);
    }
    r->entry_cursor = 0;
    r->entry_position = 0;
    return OK;
}

static void command_reply(struct replica *r, struct state_result *result)
{
    struct batch *b = r->entry_batch;
    struct call *call = b == NULL ? NULL : b->calls[r->entry_position];
    if (call == NULL) {
        ASSERT(result == NULL);
        return;
    }
    ASSERT(result != NULL);
    replica_batch_forget(b, r->entry_position);
    call->stages = b->stages;
    r->writes_applied += !call->own;
    if (result->err == OK && result->released > 0) {
        call->result = result;
        replica_stage(r, &call->stages, STAGE_DISK);
        list_push_back(&r->releases, &call->node);
    } else {
        replica_result(r, call, result);
    }
}

/* A command that the sessions know already (K2). */
static void verdict_note(struct replica *r, const struct command *command)
{
    bool client = (command->session & SESSION_CLIENT_BIT) != 0;
    switch (state_verdict(r->state)) {
    case SESSION_DUPLICATE:
        if (!client && (command->sequence & PROBE_BIT) != 0) {
            replica_probe_applied(r, command);
        } else {
            replica_mark(r, client ? MARK_REPLICA_RETRY_ANSWERED : MARK_REPLICA_BATCH_APPLIED_ONCE);
        }
        break;
    case SESSION_EXPIRED:
        replica_mark(r, MARK_REPLICA_SESSION_EXPIRED);
        break;
    default:
        break;
    }
}

static void entry_look_ahead(struct replica *r)
{
    struct command commands[STATE_AHEAD_MAX];
    size_t cursor = r->entry_cursor;
    uint32_t count = 0;
    while (count < STATE_AHEAD_MAX && value_next(r->entry_value, &cursor, &commands[count])) {
        count++;
    }
    state_look_ahead(r->state, commands, count);
}

/* Errors: ERR_AGAIN (rows are wanted first), fatal ones. */
static int entry_commands(struct replica *r)
{
    struct command command;
    size_t cursor = r->entry_cursor;
    while (value_next(r->entry_value, &cursor, &command)) {
        const struct batch *b = r->entry_batch;
        bool want = b != NULL && b->calls[r->entry_position] != NULL;
        struct state_result *result = NULL;
        if (r->entry_position % STATE_AHEAD_MAX == 0) {
            entry_look_ahead(r);
        }
        int err = state_apply(r->state, state_applied(r->state) + 1, &command, want, &result);
        if (err == ERR_AGAIN) {
            replica_mark(r, MARK_REPLICA_APPLY_WANTS_ROWS);
            replica_want(r, WANTED_APPLY);
        }
        if (err != OK) {
            return err;
        }
        verdict_note(r, &command);
        command_reply(r, result);
        r->entry_cursor = cursor;
        r->entry_position++;
        r->apply_budget -= r->apply_budget > 0 ? 1 : 0;
    }
    return OK;
}

static int entry_end(struct replica *r)
{
    struct log_pos pos = {.index = state_applied(r->state) + 1, .epoch = r->entry_epoch};
    state_apply_done(r->state, pos.index);
    ASSERT(state_applied(r->state) == pos.index);
    if (r->entry_batch != NULL) {
        replica_batch_done(r, r->entry_batch);
        r->entry_batch = NULL;
    }
    value_unref(r->entry_value);
    r->entry_value = NULL;
    r->entry_open = false;
    r->apply_budget -= r->apply_budget > 0 ? 1 : 0; /* no-ops cost a little too */
    replica_trace(r, (struct trace_event){.kind = TRACE_APPLY,
                                          .index = pos.index,
                                          .hash = state_hash(r->state)});
    return replica_gossip_applied(r, pos);
}

static bool flush_due(const struct replica *r)
{
    const struct replica_options *o = &r->options;
    const struct state_pending pending = state_pending(r->state);
    return r->now_us >= r->flush_at_us || pending.operations >= o->flush_operations ||
           pending.bytes >= o->flush_bytes || !list_empty(&r->releases) || replica_views_wait(r);
}

/* A flush is long due and waits for our own log: applying must not run away from it any more. As a
 * rule a flush finds its moment right after a write of the log, so nothing waits. */
static bool flush_waits(const struct replica *r)
{
    const struct replica_options *o = &r->options;
    if (r->flushing || state_applied(r->state) <= log_stable(r->log)) {
        return false;
    }
    const struct state_pending pending = state_pending(r->state);
    return (r->flush_at_us != UINT64_MAX &&
            r->now_us >= r->flush_at_us + FLUSH_PATIENCE * o->flush_us) ||
           pending.operations / FLUSH_PATIENCE >= o->flush_operations ||
           pending.bytes / FLUSH_PATIENCE >= o->flush_bytes;
}

bool replica_apply_waits_for_disk(const struct replica *r)
{
    return r->wanted_by != WANTED_NONE || r->loading ||
           (state_applied(r->state) < log_commit(r->log) && flush_waits(r));
}

int replica_apply(struct replica *r, bool *ret_progress)
{
    uint64_t before = state_applied(r->state);
    int err = OK;
    if (r->stateless) {
        /* The engine's window must move on. The entries are loaded again behind the snapshot. */
        if (log_applied(r->log) < log_commit(r->log)) {
            consensus_applied(r->consensus, log_commit(r->log));
            *ret_progress = true;
        }
        return OK;
    }
    while (r->entry_open || state_applied(r->state) < log_commit(r->log)) {
        if (r->wanted_by != WANTED_NONE || replica_contest_waits(r) ||
            (!r->entry_open && (flush_waits(r) || replica_switching(r)))) {
            break;
        }
        if (r->apply_budget == 0) {
            r->busy = true;
            break;
        }
        err = r->entry_open ? OK : entry_begin(r);
        if (err == OK) {
            err = entry_commands(r);
        }
        if (err == OK) {
            err = entry_end(r);
        }
        if (err != OK) {
            break;
        }
    }
    if (state_applied(r->state) > before) {
        consensus_applied(r->consensus, state_applied(r->state));
        *ret_progress = true;
    }
    return err == ERR_AGAIN ? OK : err;
}

/* State to disk. */

void replica_flush(struct replica *r)
{
    releases_check(r);
    uint64_t applied = state_applied(r->state);
    bool pending = applied > r->flush_index || state_pending(r->state).operations > 0;
    if (!pending) {
        return;
    }
    if (r->flush_at_us == UINT64_MAX) {
        r->flush_at_us = r->now_us + r->options.flush_us;
    }
    if (r->flushing || r->entry_open || !flush_due(r) || applied > log_stable(r->log) ||
        r->sources_opening > 0 || replica_switching(r)) {
        return;
    }
    r->flush_at_us = UINT64_MAX;
    r->space.flushing_bytes = state_pending(r->state).bytes;
    r->out_flush = state_flush_begin(r->state);
    if (r->out_flush != NULL) {
        r->flushing = true;
        r->disk.flush_since_us = r->now_us;
        r->flush_epoch = r->entry_epoch;
        r->flush_index = state_flush_index(r->out_flush);
    }
}

void replica_state_flushed(struct replica *r, struct state_flush *flush, int err)
{
    ASSERT(r->flushing);
    uint64_t index = state_flush_index(flush);
    r->flushing = false;
    state_flush_done(r->state, flush);
    if (err != OK) {
        r->fatal = err; /* D6: nothing of it counts, and nothing goes on from here */
        return;
    }
    r->durable = index;
    r->disk.flush_took_us = r->now_us - r->disk.flush_since_us;
    r->space.flushed_bytes += r->space.flushing_bytes;
    r->dirty = true;
}

void replica_apply_release(struct replica *r)
{
    size_t cursor = 0;
    void *fetch;
    while (map_next(&r->fetches, &cursor, NULL, &fetch)) {
        fetch_free(fetch);
    }
    map_release(&r->fetches);
    for (struct list_node *node; (node = list_pop_front(&r->discarded)) != NULL;) {
        state_result_free(list_entry(node, struct state_result, node));
    }
    entry_list_release(&r->loaded);
    value_unref(r->entry_value);
}

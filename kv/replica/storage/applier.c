/* applier.c - committed entries go into the state machine, and answers come out. */
#include "kv/replica/storage/applier.h"

#include "base/diag.h"
#include "base/mem.h"
#include "kv/state/mvcc/read_ahead.h"

enum {
    COMMANDS_MAX = 1024, /* applied in one turn, give or take an entry */
    TURN_STEPS = 4,      /* of the state machine's work in one turn, give or take a step */
};

void applier_reset(struct applier *a, uint64_t epoch)
{
    ASSERT(!applier_entry_open(a));
    ASSERT(a->to_apply->loading == 0);
    a->epoch = epoch;
}

void applier_release(struct applier *a)
{
    value_unref(a->value);
}

int applier_loaded(struct applier *a, int err, struct entry_list *entries)
{
    if (!log_cursor_loaded(a->to_apply, entries)) {
        DIAG_ERROR("node %u: entries after %llu are committed but not in the log (%s)",
                   (unsigned) a->ctx->self, (unsigned long long) state_applied(a->ctx->state),
                   err_text(err));
        return ERR_CORRUPT;
    }
    return OK;
}

static int entry_begin(struct applier *a)
{
    struct entry entry;
    int err = log_cursor_get(a->to_apply, state_applied(a->ctx->state) + 1, &entry);
    if (err != OK) {
        return err == ERR_AGAIN ? err : ERR_CORRUPT; /* a committed entry must exist */
    }
    log_ruler_add(&a->trimmer->ruler, (struct log_pos) {.index = entry.index, .epoch = entry.epoch},
                  entry.value->bytes.size);
    a->value = value_ref(entry.value);
    a->epoch = entry.epoch;
    a->batch = write_queue_applying(a->writes, entry.value);
    a->cursor = 0;
    a->position = 0;
    return OK;
}

/* Notes if the sessions already knew the command that was just applied (K2). */
static void verdict_note(struct applier *a, const struct command *command)
{
    bool client = (command->session & SESSION_CLIENT_BIT) != 0;
    switch (state_verdict(a->ctx->state)) {
    case SESSION_DUPLICATE:
        if (!client && (command->sequence & PROBE_BIT) != 0) {
            write_queue_probe_applied(a->writes, command);
        } else {
            context_mark(a->ctx,
                         client ? MARK_REPLICA_RETRY_ANSWERED : MARK_REPLICA_BATCH_APPLIED_ONCE);
        }
        break;
    case SESSION_EXPIRED:
        context_mark(a->ctx, MARK_REPLICA_SESSION_EXPIRED);
        break;
    default:
        break;
    }
}

static void look_ahead(struct applier *a)
{
    struct command commands[STATE_AHEAD_MAX];
    size_t cursor = a->cursor;
    uint32_t count = 0;
    while (count < STATE_AHEAD_MAX && value_next(a->value, &cursor, &commands[count])) {
        count++;
    }
    state_look_ahead(a->ctx->state, commands, count);
}

/* Returns the value of a committed entry if it is in memory, or NULL. */
static const struct value *entry_peek(const struct applier *a, uint64_t index)
{
    struct entry entry;
    bool found =
        index <= log_commit(a->ctx->log) && log_cursor_peek(a->to_apply, index, &entry) == OK;
    return found ? entry.value : NULL;
}

/* Fetches the rows that the command before `cursor` waits for, and those of the next commands. */
static void fetch_wanted(struct applier *a, size_t cursor)
{
    struct command next[READ_AHEAD_MAX];
    const struct value *value = a->value;
    uint32_t count = 0;
    for (uint32_t entries = 1; value != NULL && u64_max(count, entries) < READ_AHEAD_MAX;) {
        if (value_next(value, &cursor, &next[count])) {
            count++;
        } else {
            value = entry_peek(a, state_applied(a->ctx->state) + ++entries);
            cursor = 0;
        }
    }
    read_ahead_plan(a->ctx->state, next, count);
    row_fetcher_want(a->fetcher, WANTED_APPLY);
}

/* Ends the turn inside an entry. */
static void entry_pause(struct applier *a)
{
    if (state_paused_command(a->ctx->state) != 0) {
        context_mark(a->ctx, MARK_REPLICA_APPLY_PAUSES);
    }
    a->budget = 0;
    a->paused = true;
    a->ctx->busy = true;
}

/* Errors: ERR_AGAIN (rows are being fetched, or the turn's work is done), fatal ones. */
static int entry_commands(struct applier *a)
{
    struct state *state = a->ctx->state;
    struct command command;
    size_t cursor = a->cursor;
    while (value_next(a->value, &cursor, &command)) {
        struct call *call = a->batch == NULL ? NULL : batch_call(a->batch, a->position);
        struct state_result *result = NULL;
        if (state_work_done(state) >= a->work_end) {
            entry_pause(a);
            return ERR_AGAIN;
        }
        if (a->position % STATE_AHEAD_MAX == 0) {
            look_ahead(a);
        }
        int err = state_apply(state, state_applied(state) + 1, &command, call != NULL, &result);
        if (err != OK && call != NULL && state_paused_command(state) != 0) {
            call_progresses(call, a->ctx);
        }
        if (err == ERR_BUSY) {
            cursor = a->cursor; /* the same command takes its next step */
            continue;
        }
        if (err == ERR_AGAIN) {
            context_mark(a->ctx, MARK_REPLICA_APPLY_WANTS_ROWS);
            fetch_wanted(a, cursor);
            /* If every entry waits for rows, one is always open, and no flush could begin. */
            a->paused = a->paused || flusher_is_due(a->flusher);
        }
        if (err != OK) {
            return err;
        }
        verdict_note(a, &command);
        ASSERT((call == NULL) == (result == NULL));
        if (call != NULL) {
            if (call->too_large && result->err == ERR_NO_SPACE_QUOTA) {
                result->err = ERR_TOO_LARGE; /* TAG_REFUSED does not say which space is lacking */
            }
            write_queue_detach(a->writes, call);
            result_queue_add_write(a->results, call, result);
        }
        a->cursor = cursor;
        a->position++;
        a->budget -= a->budget > 0 ? 1 : 0;
    }
    return OK;
}

static int entry_end(struct applier *a)
{
    const struct context *ctx = a->ctx;
    uint64_t index = state_applied(ctx->state) + 1;
    state_apply_done(ctx->state, index);
    ASSERT(state_applied(ctx->state) == index);
    if (a->batch != NULL) {
        write_queue_applied(a->writes, a->batch);
        a->batch = NULL;
    }
    value_unref(a->value);
    a->value = NULL;
    a->budget -= a->budget > 0 ? 1 : 0; /* an entry without commands costs a little, too */
    /* Flushes, sweeps and some reads wait for the end of an entry, so the turn must end here. */
    a->budget = a->paused ? 0 : a->budget;
    a->paused = false;
    context_trace(ctx, (struct trace_event) {.kind = TRACE_APPLY,
                                             .index = index,
                                             .hash = state_hash(ctx->state)});
    return state_check_applied(a->check, index);
}

/* Whether the next entry must wait until the changes before it are on the disk. */
static bool awaits_flush(const struct applier *a)
{
    if (!a->flusher->flushing) {
        return flusher_starves(a->flusher);
    }
    const bool backlogged = memory_monitor_backlogged(a->memory);
    if (backlogged) {
        context_mark(a->ctx, MARK_MEMORY_APPLY_WAITS);
    }
    return backlogged;
}

void applier_begin_turn(struct applier *a)
{
    const uint64_t step = a->ctx->options.state.step;
    a->budget = COMMANDS_MAX;
    a->work_end = step == 0 ? UINT64_MAX : state_work_done(a->ctx->state) + TURN_STEPS * step;
}

int applier_run(struct applier *a, bool *ret_progress)
{
    struct context *ctx = a->ctx;
    uint64_t before = state_applied(ctx->state);
    int err = OK;
    if (ctx->stateless) {
        /* The engine's window must move on. The entries after the snapshot will be loaded again. */
        if (log_applied(ctx->log) < log_commit(ctx->log)) {
            consensus_applied(ctx->consensus, log_commit(ctx->log));
            *ret_progress = true;
        }
        return OK;
    }
    while (err == OK &&
           (applier_entry_open(a) || state_applied(ctx->state) < log_commit(ctx->log))) {
        if (a->fetcher->wanted_by != WANTED_NONE || a->reads->paused ||
            state_check_waits(a->check) ||
            (!applier_entry_open(a) && (awaits_flush(a) || context_switching(ctx)))) {
            break;
        }
        if (a->budget == 0) {
            ctx->busy = true;
            break;
        }
        err = applier_entry_open(a) ? OK : entry_begin(a);
        if (err == OK) {
            err = entry_commands(a);
        }
        if (err == OK) {
            err = entry_end(a);
        }
    }
    if (state_applied(ctx->state) > before) {
        consensus_applied(ctx->consensus, state_applied(ctx->state));
        *ret_progress = true;
    }
    return err == ERR_AGAIN ? OK : err;
}

static bool reading(const struct applier *a)
{
    return a->fetcher->wanted_by != WANTED_NONE || a->to_apply->loading != 0;
}

bool applier_waits_for_disk(const struct applier *a)
{
    return reading(a) ||
           (state_applied(a->ctx->state) < log_commit(a->ctx->log) && awaits_flush(a));
}

uint64_t applier_read_wait_us(const struct applier *a)
{
    return reading(a) ? a->ctx->now_us - u64_max(a->fetcher->wanted_us, a->to_apply->load_us) : 0;
}

/*
 * log_cursor.h - reads committed entries in order, from memory or from the log store.
 *
 * A committed entry may leave memory before it is applied (M1). A cursor loads such entries again,
 * and holds about 1 MiB of them at a time, or one that is larger.
 */
#ifndef SYNOD_KV_REPLICA_CORE_LOG_CURSOR_H
#define SYNOD_KV_REPLICA_CORE_LOG_CURSOR_H

#include "kv/replica/core/context.h"
#include "kv/replica/core/output.h"

/* The ids of the replica's own loads. They are odd, and those of the engine are even. */
enum load_id { LOAD_APPLIER = 1, LOAD_LESSOR = 3, LOAD_LOG_READER = 5 };

struct log_cursor {
    const struct context *ctx;
    struct output *output;
    enum load_id load_id;

    struct entry_list loaded;
    uint64_t loading; /* the first index of the load in flight, or 0 */
    uint64_t load_us; /* when the last load began */
};

/* Drops the entries that it has loaded. The cursor can still be used. */
void log_cursor_release(struct log_cursor *c);

/* Finds a committed entry without a load. Its value is borrowed until the cursor or the log
 * changes. Errors: those of log_entry. */
MUST_USE int log_cursor_peek(const struct log_cursor *c, uint64_t index, struct entry *ret_entry);
/* The same, but with ERR_AGAIN a load is under way. */
MUST_USE int log_cursor_get(struct log_cursor *c, uint64_t index, struct entry *ret_entry);

/* The load has ended. Returns whether it has found its first entry, and then empties `entries`. */
bool log_cursor_loaded(struct log_cursor *c, struct entry_list *entries);

#endif

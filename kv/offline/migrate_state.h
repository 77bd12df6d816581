/*
 * migrate_state.h - copies the state of a 0.1.0 node into a snapshot file, and applies further
 * entries to it.
 *
 * Records are ordered by revision, so those of further entries go to the end of the file. No value
 * stays in memory: one that a command needs is read back from the old state or from the file. The
 * sessions decide which commands are duplicates, but are not written, because a restore drops them.
 *
 * All functions block. Those that can fail put one line into `error`.
 */
#ifndef SYNOD_KV_OFFLINE_MIGRATE_STATE_H
#define SYNOD_KV_OFFLINE_MIGRATE_STATE_H

#include <stdint.h>
#include <stdio.h>

#include "base/buf.h"
#include "base/error.h"
#include "kv/offline/migrate_node.h"

struct migrate_state;

/*
 * Copies the state of `node` to `out`, an empty file that is open for reading and writing. All
 * three pointers are borrowed until migrate_state_free. `sessions_max` is as in struct
 * migrate_options. Errors: ERR_CORRUPT, ERR_IO.
 */
MUST_USE int migrate_state_new(const struct migrate_node *node, uint32_t sessions_max, FILE *out,
                               struct error *error, struct migrate_state **ret_state);
void migrate_state_free(struct migrate_state *m); /* m may be NULL */

/* Applies the next entry of the log. A NULL value skips the slot. Errors: ERR_CORRUPT, ERR_IO. */
MUST_USE int migrate_state_apply(struct migrate_state *m, const struct value *value);

/* Completes the file. Errors: ERR_IO. */
MUST_USE int migrate_state_finish(struct migrate_state *m);

#endif

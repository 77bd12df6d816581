/*
 * history.h - the changes of keys in the order of their revisions, for watchers. Owner's thread.
 */
#ifndef SYNOD_KV_STATE_MVCC_HISTORY_H
#define SYNOD_KV_STATE_MVCC_HISTORY_H

#include "kv/state/state.h"

struct index;

/* The state has all changes from this revision on, and what those after it have replaced. It
 * follows the compact revision when state_work begins to sweep. */
int64_t history_floor(const struct state *s);

/* The keys and their revisions, for a reader that brings the rows itself. */
const struct index *history_index(const struct state *s);

/* How many keys a revision has changed; it lies between the floor and the present one. */
uint32_t history_changes(const struct state *s, int64_t revision);

/* How many changes of one revision a reader should take at a time; 1 at least. */
uint32_t history_step(const struct state *s);

/* Returns the mean size of a row, for estimates. */
uint64_t history_row_bytes_mean(const struct state *s);

/* The row of a change (rows.h): the caller's reference. NULL: it is not in memory. */
struct blob *history_row(struct state *s, struct revision change);

/* The change that a change of this key at `revision` has replaced. False: the key did not exist, or
 * that change may be compacted. */
bool history_previous(const struct state *s, struct bytes key, int64_t revision,
                      struct revision *ret_change);

#endif

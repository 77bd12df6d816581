/*
 * key_table.h - stands in for the index of a state that is restored only to check its rows.
 *
 * The rules of a restore look only at the newest record of each key. So a hash table is enough,
 * and it takes a fraction of the time that an ordered index with the history of all keys takes.
 */
#ifndef SYNOD_KV_STATE_MVCC_KEY_TABLE_H
#define SYNOD_KV_STATE_MVCC_KEY_TABLE_H

#include "kv/index/index.h"
#include "kv/state/state.h"

struct key_table;

/* Returns a state that accepts and refuses the same rows as any other. It may only be restored,
 * freed, and asked for its applied index, revision, hash and number of keys. */
struct state *state_new_for_check(uint32_t sessions_max);

void key_table_free(struct key_table *t); /* `t` may be NULL. */

/* Works like index_restore, but leaves the weight and the mod revision of *ret_old 0. */
void key_table_restore(struct key_table *t, struct bytes key, const struct index_state *state,
                       struct index_old *ret_old);

/* Returns the number of live keys. */
uint64_t key_table_live(const struct key_table *t);

/* Whether the state has the lease of each live key in its table. */
bool key_table_leases_exist(const struct state *s);

#endif

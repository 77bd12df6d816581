/*
 * damaged_rows.h - sound rows that a fuzzer's input changes, and that get right checksums again.
 *
 * The sound rows come from the code that writes them, so they need no corpus and never get old.
 */
#ifndef SYNOD_TESTS_SUPPORT_DAMAGED_ROWS_H
#define SYNOD_TESTS_SUPPORT_DAMAGED_ROWS_H

#include "kv/disk/store.h"
#include "tests/fuzz/fuzz.h"

struct state;

/* Repairs the checksums of a row of any size. */
typedef void row_sealer(struct bytes key, uint8_t *row, size_t size);

/* A new store in memory with the rows of `sound`, changed as all that is left of the input says. */
struct store *damaged_rows(struct store *sound, struct fuzz_input *in, row_sealer *seal);

/* The same of a state in which every part has rows. */
struct store *damaged_state_rows(struct fuzz_input *in);

/* Uses a state that was restored from `rows`: it reads all, repeats commands of its sessions,
 * writes, compacts and flushes. The state may report damage. If not, the rows restore it again. */
void damaged_state_use(struct state *s, struct store *rows);

/* Errors: those of state_restore_row. The caller frees the state, also then. */
int damaged_state_restore(struct store *rows, struct state **ret_state);

#endif

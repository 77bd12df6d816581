/*
 * leveldb_hooks.h - what LevelDB can do, but its C interface does not offer.
 *
 * The linker leads two of its calls here (LEVELDB_HOOKS in mk/flags.mk). That works only if LevelDB
 * is linked as an archive. With its shared library a store is slower, and otherwise the same.
 */
#ifndef SYNOD_KV_DISK_LEVELDB_LEVELDB_HOOKS_H
#define SYNOD_KV_DISK_LEVELDB_LEVELDB_HOOKS_H

#include <stdbool.h>

struct leveldb_t;

/* Whether leveldb_flush is there. */
bool leveldb_can_flush(void);

/* Begins a new write-ahead file, turns the write buffer into a table, and waits until that is
 * durable. On failure, *ret_error gets a text as from leveldb_write. */
void leveldb_flush(struct leveldb_t *db, char **ret_error);

/*
 * Keeps batches out of the write-ahead file: until leveldb_bypass_end, write() does nothing on this
 * thread, which must call only leveldb_write meanwhile.
 *
 * The file stays sound, and ends before these batches. But LevelDB must never append to it again,
 * because it has a wrong idea of its size. So before the next write, the caller needs a
 * leveldb_flush that succeeds.
 */
void leveldb_bypass_begin(void);
void leveldb_bypass_end(void);

/* Whether a write has been dropped since leveldb_bypass_begin. If not, the hook is missing. */
bool leveldb_bypass_works(void);

/* LevelDB merges a table into the next level once about 100 gets have searched it in vain. This
 * says whether the next gets of this thread count towards that, as they do at first. */
void leveldb_count_seeks(bool count);

#endif

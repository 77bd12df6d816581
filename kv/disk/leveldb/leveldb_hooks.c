/*
 * leveldb_hooks.c - see leveldb_hooks.h.
 */
#include "kv/disk/leveldb/leveldb_hooks.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/types.h>

#include "base/mem.h"

static _Thread_local bool bypassing;
static _Thread_local bool dropped;
static _Thread_local bool ignoring_seeks;

/* A leveldb::Status. C++ returns it through memory, as C does with a struct of this size. */
struct status {
    char *state; /* NULL: no error. Else the size of the text (4 bytes), a code (1), and the text */
    void *unused[3];
};

enum { STATUS_CODE = 4, STATUS_TEXT = 5, STATUS_CORRUPTION = 2 };

__attribute__((weak)) struct status compact_mem_table(void *db) __asm__(
    "_ZN7leveldb6DBImpl20TEST_CompactMemTableEv");
__attribute__((weak)) void delete_array(void *array) __asm__("_ZdaPv");

bool leveldb_can_flush(void)
{
    return compact_mem_table != NULL;
}

/* leveldb_compact_range flushes too, but it does not tell whether that has failed. */
void leveldb_flush(struct leveldb_t *db, char **ret_error)
{
    char *state = compact_mem_table(*(void **) db).state; /* a leveldb_t holds only that pointer */
    if (state == NULL) {
        return;
    }
    uint32_t size;
    memcpy(&size, state, sizeof size);
    const char *kind = state[STATUS_CODE] == STATUS_CORRUPTION ? "Corruption: " : "IO error: ";
    const size_t room = strlen(kind) + size + 1;
    *ret_error = xmalloc(room);
    (void) snprintf(*ret_error, room, "%s%.*s", kind, (int) size, state + STATUS_TEXT); /* fits */
    delete_array(state);
}

ssize_t real_write(int fd, const void *data, size_t size) __asm__("__real_write");
ssize_t wrapped_write(int fd, const void *data, size_t size) __asm__("__wrap_write");

ssize_t wrapped_write(int fd, const void *data, size_t size)
{
    if (!bypassing) {
        return real_write(fd, data, size);
    }
    dropped = true;
    return (ssize_t) size;
}

void leveldb_bypass_begin(void)
{
    bypassing = true;
    dropped = false;
}

void leveldb_bypass_end(void)
{
    bypassing = false;
}

bool leveldb_bypass_works(void)
{
    return dropped;
}

/* The C++ name of leveldb::Version::UpdateStats, which returns whether a compaction is due. */
#define UPDATE_STATS "_ZN7leveldb7Version11UpdateStatsERKNS0_8GetStatsE"

__attribute__((weak)) bool real_update_stats(void *version,
                                             const void *stats) __asm__("__real_" UPDATE_STATS);
bool wrapped_update_stats(void *version, const void *stats) __asm__("__wrap_" UPDATE_STATS);

bool wrapped_update_stats(void *version, const void *stats)
{
    if (ignoring_seeks) {
        return false;
    }
    return real_update_stats(version, stats);
}

void leveldb_count_seeks(bool count)
{
    ignoring_seeks = !count;
}

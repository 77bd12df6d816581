/*
 * state_folder.c - see state_folder.h.
 */
#include "kv/datadir/state_folder.h"

#include "kv/datadir/node_dir.h"

static bool second_is_current(const struct logstore *log)
{
    return log != NULL && logstore_snapshots(log) % 2 == 1;
}

const char *state_folder_current(const struct logstore *log)
{
    return second_is_current(log) ? STATE_SECOND : STATE_FIRST;
}

const char *state_folder_staging(const struct logstore *log)
{
    return second_is_current(log) ? STATE_FIRST : STATE_SECOND;
}

const char *state_folder_find(const char *dir, const struct logstore *log)
{
    if (node_dir_lacks(dir, state_folder_staging(log))) {
        return state_folder_current(log);
    }
    if (node_dir_lacks(dir, state_folder_current(log))) {
        return state_folder_staging(log);
    }
    return log != NULL ? state_folder_current(log) : NULL;
}

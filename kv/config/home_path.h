/*
 * home_path.h - "~" at the start of a path, in the configuration and in flags, where no shell has
 * replaced it.
 */
#ifndef SYNOD_KV_CONFIG_HOME_PATH_H
#define SYNOD_KV_CONFIG_HOME_PATH_H

#include <stddef.h>

#include "base/err.h"

/*
 * Replaces the "~" of a *path that is "~" or begins with "~/" by the home directory: $HOME, or else
 * that of the user database. The new path is written to `room`, and *path then points there.
 *
 * 1.0.0 took the "~" for the name of a folder, and may have put data there. So if the working
 * directory has a folder "~", the new path is "./~...", unless the path exists only in the home
 * directory. A process that is given the new path then does not decide again.
 *
 * Always sets *remark: to "", or to a static clause for a warning, or for the error.
 * Errors: ERR_INVALID (there is no home directory, or the path does not fit into `room`).
 */
MUST_USE int home_path_expand(const char **path, char *room, size_t room_size, const char **remark);

#endif

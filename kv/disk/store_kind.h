/*
 * store_kind.h - which kind of store a directory holds.
 */
#ifndef SYNOD_KV_DISK_STORE_KIND_H
#define SYNOD_KV_DISK_STORE_KIND_H

#include "kv/disk/store.h"

/* Returns the store whose marker is in this directory, or NULL. Afterwards, errno is 0 unless a
 * failed look has left the answer open. */
const struct store_ops *store_found_at(const char *path);

/* Returns the name of the store that store_open uses at `path` when it is asked for `wanted`, which
 * must be the name of a store. The result is static. */
const char *store_kind_at(const char *path, const char *wanted);

/* Returns the store with which to open an existing log. If the marker is lost, the other files
 * decide. The result is never NULL, so that store_open can say what is wrong. */
const struct store_ops *store_of_log(const char *path);

/* Returns the store that holds every state on disk. */
const struct store_ops *store_of_states(void);

/* Whether a log's directory has anything that no store makes, as a disk of its own may. */
bool store_has_other_files(const char *path);

#endif

/*
 * snapshot_head.h - the text at the beginning of a snapshot file
 * (docs/internals/storage-format.md).
 */
#ifndef SYNOD_KV_API_SNAPSHOT_HEAD_H
#define SYNOD_KV_API_SNAPSHOT_HEAD_H

#include <inttypes.h>

#include "kv/api/api.h"

/* A format for printf. Its first argument is SNAPSHOT_FILE_FORMAT. */
#define SNAPSHOT_FILE_HEAD                                                                         \
    SNAPSHOT_FILE_MAGIC "%d. This is no etcd database: etcdutl cannot read it.\n"                  \
                        "cluster: %016" PRIx64 "\n"                                                \
                        "member: %" PRIu32 "\n"                                                    \
                        "index: %" PRIu64 "\n"                                                     \
                        "revision: %" PRId64 "\n"                                                  \
                        "compact revision: %" PRId64 "\n"                                          \
                        "state hash: %016" PRIx64 "\n"                                             \
                        "sessions max: %" PRIu32 "\n"                                              \
                        "bytes of rows: %" PRIu64 "\n"                                             \
                        "cluster format: %u\n\n"

#endif

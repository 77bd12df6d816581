/*
 * retry_reasons.h - decides when a loop that keeps trying says why it fails.
 *
 * It does so whenever the reason changes. Each endpoint has its own reason, so nodes that fail in
 * different ways do not cause a line in every round. A loop zeroes the struct after a success.
 */
#ifndef SYNOD_TOOLS_CLI_RETRY_REASONS_H
#define SYNOD_TOOLS_CLI_RETRY_REASONS_H

#include "base/hash/hash.h"
#include "base/mem.h"
#include "tools/client/client.h"

struct retry_reasons {
    uint64_t hashes[CLIENT_ENDPOINTS_MAX];
};

/* Records why the endpoint, which may be CLIENT_ANY, has failed. Returns whether that is news. */
static inline bool retry_reasons_add(struct retry_reasons *r, int32_t endpoint, const char *reason)
{
    const uint64_t hash = hash64_bytes(1, bytes_str(reason));
    bool known = false;
    for (size_t i = 0; i < ARRAY_SIZE(r->hashes); i++) {
        known = known || r->hashes[i] == hash;
    }
    r->hashes[endpoint < 0 ? 0 : endpoint] = hash;
    return !known;
}

#endif

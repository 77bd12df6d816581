/*
 * lease_id.h - the ids that commands ask for. A server would choose 63 bits, of which jq 1.6 and
 * JavaScript keep only 53.
 */
#ifndef SYNOD_TOOLS_CLI_KEYS_LEASE_ID_H
#define SYNOD_TOOLS_CLI_KEYS_LEASE_ID_H

#include "base/hash/hash.h"

#define LEASE_ID_MIN (UINT64_C(1) << 52) /* All ids are below twice this. */

/* Returns the id for a process's nth lease. A server refuses an id that is in use. */
static inline int64_t lease_id_of(uint64_t seed, uint32_t nth)
{
    return (int64_t) (LEASE_ID_MIN + (hash64_mix(seed, nth) % LEASE_ID_MIN));
}

#endif

/*
 * server_limits.c - the settings that should be equal on all nodes, as a hello carries them.
 *
 * A node that joins without --config runs with the defaults. The cluster stays correct, but that
 * node would raise the alarm, compact or refuse requests at other points than its peers.
 */
#include <inttypes.h>

#include "base/diag.h"
#include "kv/server/peer_links.h"

static const char *const names[PEER_LIMITS] = {
    [PEER_LIMIT_QUOTA_BYTES] = "limits.quota_bytes",
    [PEER_LIMIT_HISTORY_KEEP_MS] = "limits.history_keep_ms",
    [PEER_LIMIT_HISTORY_KEEP_REVISIONS] = "limits.history_keep_revisions",
    [PEER_LIMIT_COMPACTION_MS] = "timing.compaction_ms",
    [PEER_LIMIT_REQUEST_BYTES] = "limits.request_bytes_max",
    [PEER_LIMIT_RESPONSE_BYTES] = "limits.response_bytes_max",
    [PEER_LIMIT_TXN_OPS] = "limits.txn_ops_max",
};

void server_limits_tell(const struct server_options *o, struct peer_hello *hello)
{
    const struct compaction_options *compaction = &o->replica.compaction;
    hello->limits_count = PEER_LIMITS;
    hello->limits[PEER_LIMIT_QUOTA_BYTES] = o->replica.space.quota_bytes;
    hello->limits[PEER_LIMIT_HISTORY_KEEP_MS] = compaction->keep_us / 1000;
    hello->limits[PEER_LIMIT_HISTORY_KEEP_REVISIONS] = compaction->keep_revisions;
    hello->limits[PEER_LIMIT_COMPACTION_MS] = compaction->interval_us / 1000;
    hello->limits[PEER_LIMIT_REQUEST_BYTES] = o->api.request_bytes_max;
    hello->limits[PEER_LIMIT_RESPONSE_BYTES] = o->api.response_bytes_max;
    hello->limits[PEER_LIMIT_TXN_OPS] = o->api.txn_ops_max;
}

void server_limits_compare(const struct server_options *o, const struct peer_hello *member)
{
    struct peer_hello own;
    server_limits_tell(o, &own);
    for (uint32_t i = 0; i < member->limits_count; i++) {
        if (own.limits[i] != member->limits[i]) {
            DIAG_WARN("%s differs: this node has %" PRIu64 ", node %u has %" PRIu64
                      "; give this node the cluster's settings with --config FILE",
                      names[i], own.limits[i], member->from, member->limits[i]);
        }
    }
}

/*
 * etcd_revisions.c - see etcd_revisions.h.
 */
#include "lab/real/etcd/etcd_revisions.h"

uint32_t etcd_revisions_take(struct etcd_revisions *r, uint32_t node, struct etcd_position now)
{
    const struct etcd_position last = r->last[node];
    r->last[node] = now;
    if (now.applied == 0 || now.applied != now.commit || now.applied != last.applied ||
        now.revision != last.revision) {
        return 0;
    }
    r->known[node] = now;
    for (uint32_t other = 1; other <= SCENARIO_NODES_MAX; other++) {
        if (r->known[other].applied == now.applied && r->known[other].revision != now.revision) {
            return other;
        }
    }
    return 0;
}

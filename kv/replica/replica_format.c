/*
 * replica_format.c - the format of the cluster (docs/upgrades.md: U1, U2).
 *
 * The configuration names the format, so it is in the log, on every disk and in every snapshot, and
 * all nodes change to it at one index. What the members know is only in their hellos: a program may
 * be exchanged at any start. So the count before a raise can be out of date, and safety does not
 * rest on it. It rests on this: a node learns of a configuration before it applies anything of it,
 * and ends if it lacks the format.
 */
#include "base/mem.h"
#include "base/text/text.h"
#include "base/version.h"
#include "kv/replica/replica_internal.h"

uint16_t replica_format(const struct replica *r)
{
    return r->formation.table.begun ? configuration_format(&r->roster.newest) : FORMAT_FIRST;
}

/* The roster may be ahead of this node's log. All slots before its beginning are chosen, so no
 * command that is proposed now can get there. */
bool replica_format_allows(const struct replica *r, uint8_t tag)
{
    uint16_t format = r->options.format_of(tag);
    return format != 0 && format <= replica_format(r);
}

/* U1. An invited member has no program yet; its claim shows that. */
uint32_t replica_format_lacking(const struct replica *r, uint16_t format)
{
    uint32_t silent = 0;
    if (r->options.format_max < format) {
        return r->self;
    }
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        if (peer->id == r->self || peer->leaving) {
            continue;
        }
        if (!replica_present(r, peer) || peer->resident != peer->incarnation) {
            silent = silent != 0 ? silent : peer->id; /* it may come back with any program */
        } else if (peer->format_max < format) {
            return peer->id;
        }
    }
    return silent;
}

/* U2. */
bool replica_format_follow(struct replica *r, struct bytes configuration)
{
    uint16_t format = configuration_format_of(configuration);
    if (format > r->options.format_max) {
        r->format_refused = format;
        r->fatal = ERR_VERSION;
        r->dirty = true;
    }
    return r->format_refused == 0;
}

/* Anybody can say a hello, so only a signed stop-sign in it ends this node. */
int replica_format_greet(const struct replica *r, const struct peer_hello *h, struct buf *why)
{
    if (r->format_refused != 0) {
        return TEXT_FAIL(why, ERR_VERSION, FORMAT_LACKED, r->format_refused, r->options.format_max);
    }
    /* A founder would write such a table down, and then never open its directory again. */
    uint16_t format =
        (uint16_t) u64_max(h->format, h->configuration.begun ? h->configuration.format : 0);
    if (format > r->options.format_max) {
        return TEXT_FAIL(why, ERR_MISMATCH,
                         "node %u runs format %u, and this node knows formats up to %u; "
                         "upgrade this node",
                         h->from, format, r->options.format_max);
    }
    if (h->format_max < replica_format(r)) {
        return TEXT_FAIL(why, ERR_MISMATCH,
                         "the cluster runs format %u, and the node there knows formats up to "
                         "%u; upgrade that node",
                         replica_format(r), h->format_max);
    }
    return OK;
}

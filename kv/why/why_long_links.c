/*
 * why_long_links.c - see why_long_links.h.
 */
#include "kv/why/why_long_links.h"

#include <inttypes.h>

#include "base/mem.h"
#include "base/text/text.h"
#include "consensus/consensus.h"
#include "proto/configuration.pb-c.h"

enum { ELECTION_ROUND_TRIPS = 2 }; /* One is for the pre-vote, and one for the vote. */

struct long_links {
    /* These are the ends of the first long link. An end becomes NULL once a long link lacks it. */
    const Api__ConfigurationMember *ends[2];
    uint64_t longest_us;  /* This is 0 if no link is too long. */
    uint64_t election_us; /* The node that has measured longest_us has this timeout. */
};

static void add_links_of(struct long_links *links, const struct why_view *view)
{
    const Api__ConfigurationResponse *known = view->known;
    const Api__ConfigurationMember *self = why_member(known, known->node);
    if (self == NULL || known->election_us == 0) {
        return;
    }
    for (size_t i = 0; i < u64_min(known->n_members, NODES_MAX); i++) {
        const Api__ConfigurationMember *m = known->members[i];
        const bool too_long = m->round_trip_us > known->election_us / ELECTION_ROUND_TRIPS;
        if (!too_long || !why_in_touch(view, m)) {
            continue;
        }
        if (links->longest_us == 0) {
            links->ends[0] = self;
            links->ends[1] = m;
        }
        for (size_t k = 0; k < ARRAY_SIZE(links->ends); k++) {
            const Api__ConfigurationMember *end = links->ends[k];
            if (end != NULL && end->id != self->id && end->id != m->id) {
                links->ends[k] = NULL;
            }
        }
        if (m->round_trip_us > links->longest_us) {
            links->longest_us = m->round_trip_us;
            links->election_us = known->election_us;
        }
    }
}

/* Keeps the first two digits of a number. */
static uint64_t rounded_down(uint64_t number)
{
    uint64_t unit = 1;
    while (number / unit >= 100) {
        unit *= 10;
    }
    return number / unit * unit;
}

void why_long_links(struct findings *list, const struct why_views *views,
                    const struct why_quorum *quorum)
{
    struct long_links links = {0};
    for (const struct why_view *v = views->at; v < views->at + views->count; v++) {
        if (v->known != NULL) {
            add_links_of(&links, v);
        }
    }
    if (links.longest_us == 0) {
        return;
    }
    struct arena *arena = list->arena;
    const char *who = "cluster";
    const char *which = "several links";
    if (links.ends[0] != NULL && links.ends[1] != NULL) {
        who = why_name(links.ends[0], arena);
        which = text_in(arena, "the link to %s", why_name(links.ends[1], arena));
    } else if (links.ends[0] != NULL || links.ends[1] != NULL) {
        who = why_name(links.ends[0] != NULL ? links.ends[0] : links.ends[1], arena);
        which = "its links";
    }
    findings_add(list, FINDING_WARNING, who,
                 "the timeouts are too short for %s: a round trip takes %s, and %s "
                 "timing.election_ms (%" PRIu64 " ms); raise that on all nodes, to ten round trips",
                 which, why_duration(rounded_down(links.longest_us), arena),
                 quorum->leaderless ? "a write needs two, which should fit into"
                                    : "an election needs two within",
                 links.election_us / 1000);
}

/*
 * why_far_leader.c - see why_far_leader.h.
 */
#include "kv/why/why_far_leader.h"

#include "base/mem.h"
#include "base/text/shell.h"
#include "base/text/text.h"
#include "consensus/consensus.h"
#include "kv/why/why_load.h"
#include "proto/configuration.pb-c.h"

enum {
    FAR_FACTOR = 2,
    NOISE_US = 10 * 1000,
    /* Traffic below this rate leaves no lasting queue on a link of 10 Mbit/s. */
    BUSY_BYTES_PER_SECOND = 500 * 1000,
};

#define UNKNOWN_US UINT64_MAX

static bool is_voter(const Api__ConfigurationMember *m)
{
    return m->suffrage == API__CONFIGURATION_MEMBER__SUFFRAGE__VOTER;
}

/* Load follows the leader, so queues can make its links look longer than those of its peers. */
static bool is_busy(const struct why_views *views)
{
    uint64_t bytes_per_second = 0;
    for (const struct why_view *v = views->at; v < views->at + views->count; v++) {
        if (v->known == NULL) {
            continue;
        }
        for (size_t i = 0; i < u64_min(v->known->n_members, NODES_MAX); i++) {
            if (v->known->members[i]->saturated) {
                return true;
            }
        }
        const Api__NodeLoad *load = v->known->load;
        for (size_t i = 0; load != NULL && i < u64_min(load->n_clients, WHY_CLIENTS_MAX); i++) {
            bytes_per_second += u64_min(load->clients[i]->bytes, BUSY_BYTES_PER_SECOND);
        }
    }
    return bytes_per_second >= BUSY_BYTES_PER_SECOND;
}

/* Returns the round trip from `node` to the member `to` of its view. Both ends measure it, and a
 * hiccup only ever adds time, so the shorter result counts. */
static uint64_t round_trip_us(const struct why_views *views, uint32_t node,
                              const Api__ConfigurationMember *to)
{
    const struct why_view *other = why_view_of(views, to->id);
    const Api__ConfigurationMember *back = other == NULL ? NULL : why_member(other->known, node);
    if (back == NULL || back->round_trip_us == 0) {
        return to->round_trip_us;
    }
    return u64_min(to->round_trip_us, back->round_trip_us);
}

/* Returns the time within which a quorum answers the node with this view, or UNKNOWN_US. */
static uint64_t quorum_round_trip_us(const struct why_views *views, const struct why_view *view,
                                     const struct why_quorum *quorum)
{
    const Api__ConfigurationResponse *known = view->known;
    uint64_t trips_us[NODES_MAX];
    size_t count = 0;
    for (size_t i = 0; i < u64_min(known->n_members, NODES_MAX); i++) {
        const Api__ConfigurationMember *m = known->members[i];
        if (m->id == known->node || !is_voter(m) || !why_hears(m)) {
            continue;
        }
        if (m->round_trip_us == 0) {
            return UNKNOWN_US; /* The link that is not measured yet may be the fastest. */
        }
        trips_us[count++] = round_trip_us(views, known->node, m);
    }
    uint64_t shortest_us = UNKNOWN_US;
    for (size_t i = 0; i < count; i++) {
        uint32_t answers = 1; /* the node's own */
        for (size_t k = 0; k < count; k++) {
            answers += trips_us[k] <= trips_us[i];
        }
        if (answers > quorum->voters / 2) {
            shortest_us = u64_min(shortest_us, trips_us[i]);
        }
    }
    return shortest_us;
}

/* Returns whether the operator's priorities already say who leads: they prefer the leader to
 * another voter, or they prefer a ready voter, which gets the lead without further help. */
static bool priorities_decide(const Api__ConfigurationMember *leader,
                              const Api__ConfigurationResponse *known)
{
    for (size_t i = 0; i < u64_min(known->n_members, NODES_MAX); i++) {
        const Api__ConfigurationMember *m = known->members[i];
        const bool takes_over = m->ready && m->priority > leader->priority;
        if (is_voter(m) && (m->priority < leader->priority || takes_over)) {
            return true;
        }
    }
    return false;
}

/* Returns the view of the voter that is nearest to a quorum among the ready ones with the leader's
 * priority, or NULL. */
static const struct why_view *nearest_rival(const struct why_views *views,
                                            const struct why_quorum *quorum)
{
    const Api__ConfigurationResponse *known = quorum->witness->known;
    const struct why_view *nearest = NULL;
    uint64_t nearest_us = UNKNOWN_US;
    for (size_t i = 0; i < u64_min(known->n_members, NODES_MAX); i++) {
        const Api__ConfigurationMember *m = known->members[i];
        const struct why_view *view = why_view_of(views, m->id);
        if (view == NULL || !is_voter(m) || !m->ready || m->priority != quorum->leader->priority) {
            continue;
        }
        const uint64_t trip_us = quorum_round_trip_us(views, view, quorum);
        if (trip_us < nearest_us) {
            nearest = view;
            nearest_us = trip_us;
        }
    }
    return nearest;
}

void why_far_leader(struct findings *list, const struct why_views *views,
                    const struct why_quorum *quorum)
{
    if (!quorum->serves || quorum->leaderless) {
        return;
    }
    const Api__ConfigurationMember *leader = quorum->leader;
    const Api__ConfigurationResponse *known = quorum->witness->known;
    const struct why_view *own = why_view_of(views, leader->id);
    const struct why_view *rival = nearest_rival(views, quorum);
    if (own == NULL || rival == NULL || priorities_decide(leader, known) || is_busy(views)) {
        return;
    }
    const uint64_t own_us = quorum_round_trip_us(views, own, quorum);
    const uint64_t rival_us = quorum_round_trip_us(views, rival, quorum);
    if (own_us == UNKNOWN_US || own_us < NOISE_US || (own_us - NOISE_US) / FAR_FACTOR <= rival_us) {
        return;
    }
    struct arena *arena = list->arena;
    const char *who = why_name(leader, arena);
    const char *rival_name = why_name(why_member(known, rival->known->node), arena);
    /* If all voters have a priority already, it may be the highest, so the leader's is lowered. */
    const bool raise = leader->priority == 0;
    findings_add(list, FINDING_WARNING, who,
                 "leads from far away, which slows every write and linearizable read: a round trip "
                 "to a quorum takes %s from there, and %s from %s; prefer a nearer voter with "
                 "'synod member update %s --priority %d'",
                 why_duration(own_us, arena), why_duration(rival_us, arena), rival_name,
                 shell_word(raise ? rival_name : who).text, raise ? 1 : 0);
}

/*
 * replica_priority.c - tells priority.h what this node sees of the members, and hands over when
 * that module says so.
 *
 * A priority in the cluster's configuration counts first. Without one, each member announces the
 * priority that its own file gives it. So all nodes rank the members alike even if their files
 * differ, and no two nodes pass the lead back and forth.
 */
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

/* A disk is worse than this node's if it takes this many times as long, */
enum { SLOWER_DISK_FACTOR = 2 };
/* and more than this fraction of an election timeout. Shorter times are noise. */
enum { SLOW_DISK_PARTS = 4 };

static uint8_t priority_of(const struct replica *r, const struct peer *peer)
{
    if (peer->attributes->has_priority) {
        return peer->attributes->priority;
    }
    return peer->id == r->self ? r->options.priority : peer->priority.report.priority;
}

/* A node of version 1.0.0 does not say whether it hears this one. */
static bool linked(const struct replica *r, const struct peer *peer)
{
    const struct priority_report *report = &peer->priority.report;
    return peer->id == r->self ||
           (!peer->leaving && replica_present(r, peer) && (report->hears_you || !report->present));
}

/* A link that has just come up, or is about to be missed, is not settled: two nodes notice a
 * restart or a crash of a third one at slightly different times. */
static struct priority_links count_links(const struct replica *r, bool settled_only)
{
    struct priority_links links = {0};
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        bool fresh = r->now_us <=
                     peer->heard_us + r->options.gossip_us + r->options.consensus.election_us / 2;
        bool settled =
            peer->id == r->self || (fresh && priority_link_settled(&r->priority, &peer->priority));
        if (linked(r, peer) && (settled || !settled_only)) {
            (*(peer->vote != 0 ? &links.voters : &links.observers))++;
        }
    }
    return links;
}

static bool disk_is_worse(const struct replica *r, const struct peer *peer)
{
    return peer->disk_flaws != 0 ||
           (peer->disk_lag_us > r->options.consensus.election_us / SLOW_DISK_PARTS &&
            peer->disk_lag_us / SLOWER_DISK_FACTOR > r->disk.lag_us);
}

/* A leader with fewer links would cut off the clients of some member, and the engine would soon
 * move the lead back (consensus/reach.h). A node of version 1.0.0 reports no links. */
static bool fit(const struct replica *r, const struct peer *peer, struct priority_links own)
{
    const struct priority_links *links = &peer->priority.report.links;
    return peer->id != r->self && peer->vote != 0 && linked(r, peer) && replica_ready(r, peer) &&
           !disk_is_worse(r, peer) && links->voters >= own.voters &&
           links->observers >= own.observers;
}

static void observe(struct replica *r)
{
    uint32_t leader = engine_has_leader(r->engine) ? r->leader : 0;
    enum priority_leader who = leader == 0 ? PRIORITY_LEADER_NONE : PRIORITY_LEADER_OTHER;
    priority_tick(&r->priority, r->now_us, r->role == ROLE_LEADER ? PRIORITY_LEADER_SELF : who);
    const struct priority_links own = count_links(r, true);
    for (uint32_t i = 0; i < r->peers_count; i++) {
        struct peer *peer = &r->peers[i];
        const struct priority_facts facts = {
            .priority = priority_of(r, peer),
            .incarnation = peer->incarnation,
            .linked = linked(r, peer),
            .fit = fit(r, peer, own),
            .leads = peer->id == leader,
            /* An engine without a leader ends the lead through no fault of the leader. */
            .resigns =
                peer->stopping || peer->priority.report.resigns || !engine_has_leader(r->engine),
        };
        priority_observe(&r->priority, &peer->priority, &facts);
    }
}

/* Returns the voter of the highest priority among those that outrank `rival` and whose logs are
 * nearly complete, or 0 if there is none. */
static uint32_t best_above(const struct replica *r, const struct peer *rival)
{
    const struct peer *best = NULL;
    struct consensus_status status;
    consensus_status(r->consensus, &status);
    for (uint32_t i = 0; i < r->roster.voters.count && rival != NULL; i++) {
        const struct peer *peer = replica_peer(r, r->roster.voters.ids[i]);
        if (peer != NULL && status.match[i] >= r->priority.last_commit && replica_ready(r, peer) &&
            priority_outranks(&r->priority, &peer->priority, &rival->priority) &&
            (best == NULL || peer->priority.priority > best->priority.priority)) {
            best = peer;
        }
    }
    return best == NULL ? 0 : best->id;
}

static uint64_t match_of(const struct replica *r, uint32_t voter)
{
    struct consensus_status status;
    consensus_status(r->consensus, &status);
    int rank = membership_rank(&r->roster.voters, voter);
    return rank < 0 ? 0 : status.match[rank];
}

/* Raft gives up a hand-over after an election timeout, but a saturated link may need longer for the
 * entries in flight. So the time starts again while the successor gains entries. That ends soon,
 * because the log does not grow during a hand-over. */
static void prolong_hand_over(struct replica *r)
{
    struct priority *p = &r->priority;
    if (p->successor == 0 || p->successor != r->successor || !replica_handing_over(r)) {
        p->successor = 0;
        return;
    }
    uint64_t match = match_of(r, p->successor);
    if (match > p->successor_match && replica_hand_over(r, p->successor)) {
        p->successor_match = match;
    }
}

void replica_priority_tick(struct replica *r)
{
    const struct priority_lead lead = {.epoch = r->epoch, .commit = log_commit(r->log)};
    observe(r);
    prolong_hand_over(r);
    if (!priority_due(&r->priority, lead) || r->stopping || replica_handing_over(r) ||
        r->change != NULL || r->roster.newest.number != r->configuration) {
        return;
    }
    uint32_t to = best_above(r, replica_peer(r, r->self));
    if (to != 0 && replica_hand_over(r, to)) {
        r->priority.hand_overs++;
        r->priority.successor = to;
        r->priority.successor_match = match_of(r, to);
        r->dirty = true;
        replica_mark(r, MARK_PRIORITY_HANDS_OVER);
    }
}

uint32_t replica_priority_prefer(const struct replica *r, uint32_t successor)
{
    uint32_t better = best_above(r, replica_peer(r, successor));
    return better != 0 ? better : successor;
}

void replica_priority_choose(struct replica *r, uint32_t leader)
{
    struct priority *p = &r->priority;
    observe(r); /* the choice overrides every priority that was set before it */
    if (leader != p->chosen || r->now_us > p->chosen_us + p->patience_us) {
        r->gossip_at_us = r->now_us;
    }
    p->chosen = leader;
    p->chosen_us = r->now_us;
    if (leader == r->self) {
        p->hold_since_us = p->now_us;
    }
}

uint32_t replica_priority_report(const struct replica *r, const struct peer *peer)
{
    const struct priority *p = &r->priority;
    bool handed_over = r->successor != 0 && r->now_us < r->successor_until_us + p->patience_us;
    uint32_t chosen = r->now_us <= p->chosen_us + p->patience_us ? p->chosen : 0;
    const struct priority_report report = {
        .present = true,
        .priority = r->options.priority,
        .links = count_links(r, false),
        .hears_you = peer->heard_us != 0 && !replica_silent(r, peer),
        .resigns = handed_over || (chosen != 0 && chosen != r->self),
        .chooses_you = chosen == peer->id,
    };
    return priority_report_encode(&report);
}

void replica_priority_hear(struct replica *r, struct peer *peer, uint32_t bits)
{
    bool chose = peer->priority.report.chooses_you;
    peer->priority.report = priority_report_decode(bits);
    if (peer->priority.report.chooses_you && !chose) {
        replica_priority_choose(r, r->self);
    }
}

uint32_t replica_priority_lacking(const struct replica *r)
{
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        if (!peer->leaving && peer->gossip_life != 0 && !peer->priority.report.present) {
            return peer->id;
        }
    }
    return 0;
}

int replica_priority(const struct replica *r, uint32_t member, uint8_t *ret_priority)
{
    const struct member_attributes *attributes = configuration_member(&r->roster.newest, member);
    const struct peer *peer = replica_peer(r, member);
    if (attributes != NULL && attributes->has_priority) {
        *ret_priority = attributes->priority;
    } else if (peer != NULL && (member == r->self || peer->priority.report.present)) {
        *ret_priority = priority_of(r, peer);
    } else {
        return ERR_NOT_FOUND;
    }
    return OK;
}

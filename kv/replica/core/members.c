/* members.c - the membership, the peers and the format of the cluster. */
#include "kv/replica/core/members.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/version.h"
#include "kv/replica/core/member_moves.h"

enum { FAREWELL = 20 }; /* election timeouts in which a removed node may finish its calls */

/* The membership. */

static const char *text_or_none(const char *text)
{
    return text == NULL ? "" : text;
}

/* Replaces names and addresses with those in this node's configuration file, which may be NULL. */
static void overlay(const struct context *ctx, struct configuration *c)
{
    const struct configuration *file = ctx->options.file;
    for (uint32_t i = 0; i < c->members.count; i++) {
        struct member_attributes *a = &c->attributes[i];
        const struct member_attributes *from =
            file == NULL ? NULL : configuration_member(file, c->members.ids[i]);
        const char *name = text_or_none(a->name);
        bool unnamed = name[0] == '\0' && !a->invited;
        if (from == NULL || (!unnamed && strcmp(name, text_or_none(from->name)) != 0) ||
            (a->moved && (strcmp(a->peer, text_or_none(from->peer)) == 0 ||
                          member_moved_by_operator(ctx->consensus, c, c->members.ids[i])))) {
            from = a;
        }
        a->name = text_or_none(from->name);
        a->peer = text_or_none(from->peer);
        /* Where members announce their client URLs, the member file must not undo that. */
        a->client =
            text_or_none(a->moved && ctx->options.own_client != NULL ? a->client : from->client);
    }
}

/* C7: whether a removed member is still worth a connection. */
static bool lingers(const struct members *ms, const struct member_attributes *old)
{
    const struct configuration *c = &ms->newest;
    for (uint32_t i = 0; i < c->members.count && old->peer[0] != '\0'; i++) {
        if (!c->attributes[i].invited && strcmp(c->attributes[i].peer, old->peer) == 0) {
            return false; /* its replacement has that address now */
        }
    }
    return ms->ctx->now_us < ms->farewell_us;
}

/* Sets what the membership says about a node. Returns whether the node is a peer. */
static bool describe(const struct members *ms, struct peer *peer)
{
    peer->leaving = configuration_member(&ms->newest, peer->id) == NULL;
    const struct configuration *c = peer->leaving ? &ms->former : &ms->newest;
    peer->key = configuration_key(c, peer->id);
    peer->attributes = configuration_member(c, peer->id);
    peer->vote = 0;
    if (configuration_votes(&ms->newest, peer->id)) {
        ASSERT(membership_rank(&ms->voters, peer->id) >= 0);
        peer->vote = UINT64_C(1) << membership_rank(&ms->voters, peer->id);
    }
    return peer->key != NULL && (!peer->leaving || lingers(ms, peer->attributes));
}

static uint32_t free_slot(const struct members *ms)
{
    uint64_t used = 0;
    for (uint32_t i = 0; i < ms->count; i++) {
        ASSERT((used >> ms->peers[i].slot & 1) == 0);
        used |= UINT64_C(1) << ms->peers[i].slot;
    }
    return (uint32_t) __builtin_ctzll(~used);
}

static void peers_add(struct members *ms, const struct membership *members)
{
    for (uint32_t i = 0; i < members->count; i++) {
        struct peer peer = {.id = members->ids[i], .since_us = ms->ctx->now_us};
        if (members_peer(ms, peer.id) == NULL && describe(ms, &peer)) {
            ASSERT(ms->count < NODES_MAX); /* configuration_follows has checked that */
            peer.slot = free_slot(ms);
            ms->peers[ms->count++] = peer;
        }
    }
}

static void peers_update(struct members *ms)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < ms->count; i++) {
        if (describe(ms, &ms->peers[i])) {
            ms->peers[kept++] = ms->peers[i];
        } else {
            ms->on_peer_removed(ms->owner, &ms->peers[i]);
        }
    }
    ms->count = kept;
    peers_add(ms, &ms->former.members);
    peers_add(ms, &ms->newest.members);
    ms->changed = true;
    ms->ctx->dirty = true;
}

void members_reset(struct members *ms, const struct welcome *welcome)
{
    const struct context *ctx = ms->ctx;
    ms->newest = ms->formation->table;
    ms->newest.members = ctx->options.consensus.members;
    ms->newest.engine = engine_number(ctx->options.engine);
    ms->voters = ms->newest.members;
    ms->level = state_applied(ctx->state);
    ms->level_next = ms->level;
    overlay(ctx, &ms->newest);
    peers_update(ms);
    if (welcome != NULL && welcome->id != 0) {
        members_advance(ms, &welcome->sign);
    }
}

void members_release(struct members *ms)
{
    value_unref(ms->sign.value);
    value_unref(ms->former_value);
}

void members_advance(struct members *ms, const struct stop_sign *sign)
{
    if (!members_format_follow(ms, sign->value->bytes)) {
        return;
    }
    ms->before_change(ms->owner);
    value_unref(ms->former_value);
    ms->former_value = ms->sign.value;
    ms->former = ms->newest;
    ms->sign = *sign;
    ms->sign.value = value_ref(sign->value);
    stop_sign_configuration(sign, &ms->newest);
    if (ms->former.number + 1 != ms->newest.number || configuration_forced(&ms->newest)) {
        ms->former.members.count = 0;
    }
    overlay(ms->ctx, &ms->newest);
    configuration_voters(&ms->newest, &ms->voters);
    ms->settled = (uint32_t) u64_max(ms->settled, ms->newest.number - 1);
    ms->farewell_us = UINT64_MAX;
    peers_update(ms);
}

void members_follow_engine(struct members *ms)
{
    const struct context *ctx = ms->ctx;
    uint32_t first = (uint32_t) u64_max(ms->newest.number + 2, ctx->configuration) - 2;
    for (uint32_t number = first; number < ctx->configuration; number++) {
        members_advance(ms, consensus_stop_sign(ctx->consensus, number));
    }
}

void members_hear_settled(struct members *ms, uint32_t number)
{
    if (number >= ms->newest.number) {
        ms->settled = ms->newest.number;
    }
}

/* Whether the peer, which may be this node, runs the newest configuration with a state that has
 * reached it. A node without a state can begin a configuration, too. */
static bool has_applied_change(const struct members *ms, const struct peer *peer)
{
    const struct context *ctx = ms->ctx;
    const bool own = peer->id == ctx->self;
    const uint32_t number = own ? ctx->configuration : peer->configuration;
    const uint64_t applied = own ? state_applied(ctx->state) : peer->applied;
    return number >= ms->newest.number && applied >= ms->sign.index;
}

/* C7: a removed member may hold the last state. So it stays until a quorum of the new voters has
 * applied the change, and a little longer. */
static void settle(struct members *ms)
{
    const struct context *ctx = ms->ctx;
    uint64_t votes = 0;
    bool leavers = false;
    for (uint32_t i = 0; i < ms->count; i++) {
        const struct peer *peer = &ms->peers[i];
        votes |= has_applied_change(ms, peer) ? peer->vote : 0;
        leavers = leavers || peer->leaving;
    }
    if (quorum_reached(&ms->voters, votes)) {
        ms->settled = ms->newest.number;
    }
    if (ms->settled == ms->newest.number && ms->farewell_us == UINT64_MAX) {
        ms->farewell_us = ctx->now_us + FAREWELL * ctx->options.consensus.election_us;
    }
    if (leavers && ctx->now_us >= ms->farewell_us) {
        context_mark(ctx, MARK_MEMBER_FAREWELL);
        peers_update(ms);
    }
}

void members_tick(struct members *ms)
{
    const struct context *ctx = ms->ctx;
    if (ctx->now_us >= ms->level_us) {
        ms->level_us = ctx->now_us + context_peer_timeout_us(ctx);
        ms->level = ms->level_next;
        ms->level_next = log_applied(ctx->log);
    }
    settle(ms);
}

bool members_take_changed(struct members *ms)
{
    bool changed = ms->changed;
    ms->changed = false;
    return changed;
}

/* Questions about one peer. */

bool members_silent(const struct members *ms, const struct peer *peer)
{
    const struct context *ctx = ms->ctx;
    uint64_t since_us = u64_max(peer->heard_us, u64_max(peer->since_us, ctx->started_us));
    return peer->id != ctx->self && ctx->now_us > since_us + context_peer_timeout_us(ctx);
}

bool members_present(const struct members *ms, const struct peer *peer)
{
    return peer->gossip_incarnation != 0 && peer->differs == 0 && !members_silent(ms, peer);
}

bool members_ready(const struct members *ms, const struct peer *peer)
{
    const struct context *ctx = ms->ctx;
    if (peer->id == ctx->self) {
        return !ctx->stopping && !ctx->stateless && !ctx->degraded;
    }
    /* In a young or idle cluster, the level alone would pass an empty observer. */
    bool current = peer->applied >= ms->level &&
                   (peer->vote != 0 || peer->configuration >= ctx->configuration);
    return members_present(ms, peer) && !peer->stopping &&
           (peer->disk_flaws & DISK_DEGRADED) == 0 && current;
}

bool members_may_send_snapshot(const struct members *ms, const struct peer *peer)
{
    const struct context *ctx = ms->ctx;
    return ctx->stateless ? peer->applied >= u64_max(log_trimmed(ctx->log).index, 1)
                          : peer->trimmed > log_commit(ctx->log) && peer->applied != 0;
}

static bool heard(const struct members *ms, const struct peer *peer)
{
    return peer->id == ms->ctx->self || (peer->heard_us != 0 && !members_silent(ms, peer));
}

/* Questions about this node's place in the cluster. */

bool members_removed(const struct members *ms)
{
    uint32_t self = ms->ctx->self;
    return configuration_member(&ms->newest, self) == NULL &&
           (ms->settled == ms->newest.number || configuration_member(&ms->former, self) == NULL);
}

bool members_may_plan_change(const struct members *ms)
{
    const bool stays = configuration_member(&ms->newest, ms->ctx->self) != NULL;
    return ms->settled == ms->newest.number || (stays && !ms->ctx->stateless);
}

bool members_stranded(const struct members *ms)
{
    bool stranded = ms->ctx->stateless && !context_switching(ms->ctx);
    for (uint32_t i = 0; stranded && i < ms->count; i++) {
        const struct peer *peer = &ms->peers[i];
        stranded = !members_present(ms, peer) || !members_may_send_snapshot(ms, peer);
    }
    return stranded;
}

bool members_quorum_heard(const struct members *ms)
{
    uint64_t votes = 0;
    for (uint32_t i = 0; i < ms->count; i++) {
        votes |= heard(ms, &ms->peers[i]) ? ms->peers[i].vote : 0;
    }
    return quorum_reached(&ms->voters, votes);
}

bool members_connected(const struct members *ms)
{
    if (ms->ctx->leader != ms->ctx->self) {
        const struct peer *leader = members_peer(ms, ms->ctx->leader);
        return leader != NULL && heard(ms, leader);
    }
    return members_quorum_heard(ms);
}

uint32_t members_proposer_heard(const struct members *ms)
{
    const struct context *ctx = ms->ctx;
    const struct peer *best = NULL;
    for (uint32_t i = 0; i < ms->count; i++) {
        const struct peer *peer = &ms->peers[i];
        if (peer->proposer != peer->id || epoch_configuration(peer->epoch) != ctx->configuration ||
            !members_present(ms, peer)) {
            continue;
        }
        /* N1: without a leader, the proposer in use stays, because a change resends all batches. */
        bool stays = peer->id == ctx->leader && !peer->stopping;
        if (best == NULL || (engine_has_leader(ctx->engine) ? peer->epoch > best->epoch
                                                            : best->stopping || stays)) {
            best = peer;
        }
    }
    return best == NULL ? 0 : best->id;
}

bool members_may_propose(const struct members *ms)
{
    return !ms->ctx->stopping && ms->ctx->role != ROLE_OBSERVER && members_connected(ms);
}

/* A node defers to the leader, and then to the voters with lower ids. */
uint64_t members_deference_us(const struct members *ms)
{
    const struct context *ctx = ms->ctx;
    uint32_t before = 0;
    for (uint32_t i = 0; i < ms->count; i++) {
        const struct peer *peer = &ms->peers[i];
        before += peer->vote != 0 && peer->id < ctx->self && heard(ms, peer) ? 1 : 0;
    }
    bool first = engine_has_leader(ctx->engine) ? ctx->role == ROLE_LEADER : before == 0;
    return first ? 0 : context_peer_timeout_us(ctx) + before * ctx->options.gossip_us;
}

/* The format. */

uint16_t members_format(const struct members *ms)
{
    return ms->formation->table.begun ? configuration_format(&ms->newest) : FORMAT_FIRST;
}

/* The membership may be ahead of this node's log. All slots before it began are chosen, so a
 * command that is proposed now cannot end up in one of them. */
bool members_format_allows(const struct members *ms, uint8_t tag)
{
    uint16_t format = ms->ctx->options.format_of(tag);
    return format != 0 && format <= members_format(ms);
}

/* U1. An invited member has no program yet, and is checked when it asks to join. */
uint32_t members_format_lacking(const struct members *ms, uint16_t format)
{
    const struct context *ctx = ms->ctx;
    uint32_t silent = 0;
    if (ctx->options.format_max < format) {
        return ctx->self;
    }
    for (uint32_t i = 0; i < ms->count; i++) {
        const struct peer *peer = &ms->peers[i];
        if (peer->id == ctx->self || peer->leaving) {
            continue;
        }
        if (!members_present(ms, peer) || peer->resident != peer->incarnation) {
            silent = silent != 0 ? silent : peer->id; /* it may come back with any program */
        } else if (peer->format_max < format) {
            return peer->id;
        }
    }
    return silent;
}

/* U2. */
bool members_format_follow(struct members *ms, struct bytes configuration)
{
    uint16_t format = configuration_format_of(configuration);
    if (format > ms->ctx->options.format_max) {
        ms->format_refused = format;
        ms->ctx->fatal = ERR_VERSION;
        ms->ctx->dirty = true;
    }
    return ms->format_refused == 0;
}

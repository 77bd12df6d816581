/*
 * replica_status.c - answers the driver's questions. Nothing here changes the replica.
 */
#include "base/mem.h"
#include "base/version.h"
#include "kv/replica/replica_internal.h"
#include "kv/state/lease/lease.h"

enum { SATURATED_ROUNDS = 12 }; /* of the last 16 */

void replica_hello(const struct replica *r, uint32_t to, struct peer_hello *ret_hello)
{
    handshake_hello(&r->handshake, to, ret_hello);
}

struct envelope replica_envelope(const struct replica *r, uint32_t to)
{
    return mailbox_envelope(&r->mailbox, to);
}

bool replica_resides(const struct replica *r, uint32_t peer, uint64_t incarnation)
{
    const struct peer *p = members_peer(&r->members, peer);
    return p != NULL && p->resident == incarnation;
}

bool replica_knows_key(const struct replica *r, uint32_t peer, const struct node_key *key)
{
    const struct peer *p = members_peer(&r->members, peer);
    return r->formation.table.begun && p != NULL && node_key_equal(p->key, key);
}

enum formation_phase replica_phase(const struct replica *r)
{
    return formation_phase(&r->formation);
}

const struct configuration *replica_members(const struct replica *r)
{
    return &r->members.newest;
}

uint32_t replica_format_lacking(const struct replica *r, uint16_t format)
{
    return members_format_lacking(&r->members, format);
}

int replica_priority(const struct replica *r, uint32_t member, uint8_t *ret_priority)
{
    return leadership_priority(&r->leadership, member, ret_priority);
}

const struct state *replica_state(const struct replica *r)
{
    return r->ctx.state;
}

bool replica_lacks_auth(const struct replica *r)
{
    return state_check_lacks_auth(&r->check);
}

bool replica_may_lack_auth(const struct replica *r)
{
    return state_check_may_lack_auth(&r->check);
}

const struct consensus *replica_consensus(const struct replica *r)
{
    return r->ctx.consensus;
}

const struct log *replica_log(const struct replica *r)
{
    return r->ctx.log;
}

struct watch_hub *replica_watch_hub(const struct replica *r)
{
    return r->watches.hub;
}

struct answer_feeder *replica_answer_feeder(struct replica *r)
{
    return &r->answers;
}

const struct damage_status *replica_damage(const struct replica *r)
{
    return &r->judge.status;
}

enum disk_order replica_disk_order(const struct replica *r)
{
    return damage_judge_order(&r->judge);
}

const struct disk_status *replica_disk_status(const struct replica *r)
{
    return &r->disk.status;
}

uint64_t replica_flushed_bytes(const struct replica *r)
{
    return r->flusher.flushed_bytes;
}

bool replica_disk_measure_due(const struct replica *r)
{
    return space_monitor_measure_due(&r->space);
}

bool replica_idle(const struct replica *r)
{
    return map_size(&r->calls.open) == 0;
}

bool replica_needed(const struct replica *r)
{
    return leadership_needed(&r->leadership);
}

static struct replica_peer_status peer_status(const struct replica *r, const struct peer *p)
{
    return (struct replica_peer_status) {
        .id = p->id,
        .name = p->attributes->name,
        .address = p->attributes->peer,
        .format_max = p->format_max,
        .voter = p->vote != 0,
        .leaving = p->leaving,
        .ready = members_ready(&r->members, p),
        .incarnation = p->incarnation,
        .applied = p->applied,
        .heard_us = p->gossip_incarnation != 0 ? p->heard_us : 0,
        .present = p->heard_us != 0 && !members_silent(&r->members, p),
        .stalled = r->links.stalls[p->slot].overdue,
        .snapshot = snapshot_sender_open(&r->sender, p),
        .saturated = __builtin_popcount(p->full_rounds) >= SATURATED_ROUNDS,
        .awaited = !r->formation.table.begun && (formation_awaited(&r->formation) & p->vote) != 0,
        .agreed = r->check.comparisons[p->slot].agreed,
        .differs = p->differs,
    };
}

static struct space_status space_status(const struct replica *r)
{
    struct space_status status = space_monitor_status(&r->space);
    status.snapshot_wait = r->reclaimer.wait;
    status.snapshot_missing =
        r->reclaimer.needed - u64_min(r->reclaimer.needed, r->space.disk.free);
    status.states_dropped = r->receiver.states_dropped;
    return status;
}

/* Adds the engine's status and the peers. */
static void add_cluster(const struct replica *r, struct replica_status *status)
{
    const struct context *ctx = &r->ctx;
    struct consensus_status *c = &status->consensus;
    consensus_status(ctx->consensus, c);
    if (c->role == ROLE_OBSERVER) { /* an observer's engine hears nobody */
        c->proposer = ctx->leader;
        c->leader = engine_has_leader(ctx->engine) ? ctx->leader : 0;
        c->changing = c->changing && ctx->leader == 0;
        c->heard = 0;
    }
    for (uint32_t i = 0; i < r->members.count; i++) {
        const struct peer *peer = &r->members.peers[i];
        c->heard |= c->role == ROLE_OBSERVER && members_present(&r->members, peer) ? peer->vote : 0;
        if (peer->id != ctx->self) {
            status->peers[status->peers_count++] = peer_status(r, peer);
        }
    }
}

void replica_status(const struct replica *r, struct replica_status *ret_status)
{
    const struct context *ctx = &r->ctx;
    const struct install *install = &r->receiver.install;
    *ret_status = (struct replica_status) {
        .begun = r->formation.table.begun,
        .removed = members_removed(&r->members),
        .cluster_id = r->formation.table.cluster_id,
        .format = (uint16_t) u64_max(members_format(&r->members), r->members.format_refused),
        .applied = state_applied(ctx->state),
        .durable_applied = r->flusher.durable,
        .revision = state_revision(ctx->state),
        .compact_revision = state_compact_revision(ctx->state),
        .first_revision = r->formation.table.first_revision,
        .hash = state_check_hash(&r->check),
        .keys = state_keys(ctx->state),
        .leases = leases_count(ctx->state),
        .size_in_use = state_size_in_use(ctx->state),
        .space = space_status(r),
        .disk = r->disk.status,
        .damage = r->judge.status,
        .incarnation = ctx->options.incarnation,
        .calls = (uint32_t) map_size(&r->calls.open),
        .caught_up = ctx->caught_up,
        .contested = r->check.contested != 0,
        .refusing = state_check_refuses(&r->check),
        .writes = r->writes.writes,
        .reads = r->reads.reads,
        .retries = r->writes.retries,
        .forwards = r->writes.forwards_sent,
        .strays = r->mailbox.strays,
        .writes_pending = r->writes.writes - r->writes.writes_applied - r->writes.writes_failed,
        .writes_failed = r->writes.writes_failed,
        .counts = state_counts(ctx->state),
        .refused = r->calls.refused,
        .refused_calls = r->calls.refused_calls,
        .refused_bytes = r->calls.refused_bytes,
        .call_bytes = r->calls.bytes,
        .log_first = log_first(ctx->log),
        .defragmenting = r->defragmenter.running,
        .stateless = ctx->stateless,
        .unloaded = snapshot_receiver_unloaded(&r->receiver),
        .snapshot_from = install->stage != INSTALL_IDLE && !install->drops ? install->from : 0,
        .snapshot_bytes = r->receiver.bytes,
        .snapshots = r->receiver.installed,
        .election_us = ctx->options.consensus.election_us,
        .link_hand_overs = r->leadership.link_hand_overs,
        .link_trouble = r->leadership.link_trouble,
        .stuck_us = r->monitor.stuck_us,
        .reconnected = write_monitor_reconnected(&r->monitor),
        .priority_hand_overs = r->leadership.priority.hand_overs,
    };
    if (members_format(&r->members) >= FORMAT_DATED_SESSIONS) {
        ret_status->date = state_date(ctx->state);
        ret_status->date_is_old = !link_meter_in_step(&r->meter) || r->disk.status.refusing;
    }
    ret_status->alarms_count = alarms_list(ctx->state, &ret_status->alarms);
    add_cluster(r, ret_status);
}

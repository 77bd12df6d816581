/*
 * replica_disk.c - a disk that hangs, and damage that nothing has needed yet (docs/disks.md).
 *
 * Gossip tells how long the sender's disks take, and their flaws. So a node knows whether the
 * others can do better than itself, or without it.
 */
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

/* How long jobs take at the best of the other voters; 0 if none is heard. One that has just started
 * does not know its disk yet. */
static uint64_t peers_lag(const struct replica *r)
{
    uint64_t best_us = UINT64_MAX;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        bool knows = peer->disk_lag_us != 0 || peer->applied >= r->roster.level;
        if (peer->id != r->self && peer->vote != 0 && replica_present(r, peer) && knows) {
            best_us = u64_min(best_us, peer->disk_lag_us);
        }
    }
    return best_us == UINT64_MAX ? 0 : best_us;
}

static void watch_waits(struct replica *r)
{
    struct disk_watch *d = &r->disk;
    uint64_t stuck_us = r->options.consensus.disk_stuck_us;
    uint64_t read_us = r->wanted_by != WANTED_NONE || r->loading ? r->now_us - d->read_since_us : 0;
    uint64_t state_us = u64_max(read_us, r->flushing ? r->now_us - d->flush_since_us : 0);
    /* A process that was paused has not seen yet what the disk has done meanwhile. */
    const struct disk_report report = {.own_us = d->suspect ? state_us : 0,
                                       .peers_us = peers_lag(r)};
    const struct disk_verdict verdict = consensus_disks(r->consensus, report);
    bool log = verdict.write_wait_us > stuck_us;
    bool hangs = d->suspect && (log || state_us > stuck_us);
    d->suspect = log || state_us > stuck_us;
    d->aside = hangs && verdict.aside;
    d->lag_us = u64_max(verdict.write_lag_us, u64_max(state_us, d->flush_took_us));

    /* A flush holds up no call until memory is full. */
    bool refusing = d->aside && (log || read_us > stuck_us || replica_overloaded(r));
    if (refusing && !d->status.refusing) {
        replica_calls_refuse(r, ERR_DISK_HANGS);
    }
    d->status = (struct disk_status){.log_wait_us = verdict.write_wait_us,
                                     .state_wait_us = state_us,
                                     .hangs = !hangs ? NULL
                                              : log  ? "log"
                                                     : "state",
                                     .refusing = refusing};
}

void replica_disk_damaged(struct replica *r, uint8_t damage)
{
    if (damage != r->disk.damage) {
        r->disk.damage = damage;
        r->disk.damage_us = r->now_us;
    }
}

/*
 * A node that gives up its log loses its vote, and only a quorum of others can replace it. One that
 * gives up its state needs a source for the next. Until then, the damaged copy in a running node is
 * worth more than none. Nodes go one by one, the lowest id first, when all have heard of each
 * other.
 */
static bool may_mend(const struct replica *r)
{
    const struct disk_watch *d = &r->disk;
    uint64_t sound_logs = 0;
    bool whole = log_trimmed(r->log).index == 0 && r->trim_under_way == 0;
    bool source = d->damage == DAMAGE_STATE && whole;
    if (d->damage == 0 || r->now_us < d->damage_us + replica_patience_us(r)) {
        return false;
    }
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        if (peer->id == r->self || !replica_ready(r, peer)) {
            continue;
        }
        if (peer->disk_flaws != 0 && peer->id < r->self) {
            return false;
        }
        sound_logs |= (peer->disk_flaws & DAMAGE_LOG) == 0 ? peer->vote : 0;
        source = source || (peer->disk_flaws & DAMAGE_STATE) == 0;
    }
    return source && (d->damage == DAMAGE_STATE || quorum_reached(&r->roster.voters, sound_logs));
}

void replica_disk_tick(struct replica *r)
{
    watch_waits(r);
    r->disk.status.may_mend = may_mend(r);
}

/*
 * replica_conditions.c - see replica_conditions.h.
 */
#include "kv/replica/replica_conditions.h"

static uint32_t when(bool holds, enum condition condition)
{
    return holds ? CONDITION_BIT(condition) : 0;
}

/* A proposer need not have noticed that it is cut off, so this goes by who is heard. */
static bool serves(const struct replica *r, const struct replica_status *status)
{
    const struct consensus_status *c = &status->consensus;
    if (status->refusing || status->disk.refusing) {
        return false;
    }
    struct membership voters;
    configuration_voters(replica_members(r), &voters);
    uint32_t voters_heard = membership_rank(&voters, c->self) >= 0;
    bool proposer_heard = false;
    for (uint32_t i = 0; i < status->peers_count; i++) {
        const struct replica_peer_status *peer = &status->peers[i];
        if (peer->present) {
            voters_heard += peer->voter;
            proposer_heard = proposer_heard || peer->id == c->proposer;
        }
    }
    if (c->proposer == c->self || c->changing) {
        return voters_heard > voters.count / 2;
    }
    return proposer_heard;
}

/* Jobs on deleted or damaged files never end either, but the disk is not to blame for that. */
static uint32_t of_disk(const struct disk_status *disk, const struct damage_status *damage)
{
    uint32_t set = when(damage_log_is_gone(damage), CONDITION_LOG_DELETED);
    set |=
        when(damage->blocked, damage_bits(damage) != 0 ? CONDITION_BLOCKED : CONDITION_CANNOT_READ);
    return set != 0 ? set : when(disk->hangs != NULL, CONDITION_DISK_HANGS);
}

static uint32_t of_state(const struct replica_status *status)
{
    if (status->snapshot_from != 0) {
        return CONDITION_BIT(CONDITION_SNAPSHOT);
    }
    switch (status->space.snapshot_wait) {
    case SNAPSHOT_WAIT_SPACE:
    case SNAPSHOT_WAIT_QUORUM:
        return CONDITION_BIT(CONDITION_LACKS_SPACE);
    case SNAPSHOT_WAIT_VOTERS:
        return CONDITION_BIT(CONDITION_AWAITS_VOTERS);
    case SNAPSHOT_WAIT_SCRUB:
        return CONDITION_BIT(CONDITION_AWAITS_SCRUB);
    case SNAPSHOT_WAIT_NONE:
        break;
    }
    return when(status->stateless, CONDITION_STATE_LOST);
}

uint32_t replica_conditions(const struct replica *r, const struct replica_status *status)
{
    const struct consensus_status *c = &status->consensus;
    const enum formation_phase phase = replica_phase(r);
    const bool elects = c->leader == 0 && engine_has_leader(engine_by_id(c->engine));
    uint32_t set = of_disk(&status->disk, &status->damage) | of_state(status);
    set |= when(phase == FORMATION_WAITING, CONDITION_AWAITS_INIT);
    set |= when(phase == FORMATION_LISTENING, CONDITION_SEEKS_CLUSTER);
    set |= when(phase == FORMATION_MEETING, CONDITION_AWAITS_MEMBERS);
    set |= when(status->refusing, CONDITION_STATE_MISMATCH);
    set |= when(configuration_member(replica_members(r), c->self) == NULL, CONDITION_REMOVED);
    set |= when(!serves(r, status), CONDITION_NOT_SERVING);
    set |= when(elects && !c->changing, CONDITION_NO_LEADER);
    set |= when(status->stuck_us != 0, status->reconnected ? CONDITION_RETRYING : CONDITION_STUCK);
    set |= when(!status->caught_up, CONDITION_BEHIND);
    set |= when(status->space.memory_full, CONDITION_MEMORY_FULL);
    set |= when(status->space.declines_vote, CONDITION_DECLINES_VOTE);
    set |= when(status->space.crowded, CONDITION_DISK_CROWDED);
    return set;
}

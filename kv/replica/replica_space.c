/*
 * replica_space.c - the quota and the end of the disk (docs/space.md).
 *
 * A voter judges only itself, and puts its verdict into the log as its NOSPACE alarm. The state
 * machine then refuses puts on all nodes alike. The node does not wait for that: it refuses its own
 * clients at once, so that their bytes stay out of the log.
 */
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

enum {
    QUOTA_CLEAR_PERCENT = 90,
    LOG_GROWTH_PERCENT = 70, /* of the disk, up to which the log grows for a snapshot's receiver */
    SILENCE_PATIENCE = 40, /* times replica_patience_us, until the alarm of a silent member goes */
    DEFRAGMENT_AGAIN_US = 30000000,
    EMPTY_STORE = 1 << 20, /* bytes that a store may take without any row */
    LOG_EXCESS = 16 << 20, /* bytes by which the log may exceed its plan: two default segments */
    LOG_RESERVE_MIN = 4 << 20,
};

/* The figures. */

static bool disk_watched(const struct replica *r)
{
    return r->options.space.log_bytes != 0 && r->space.measured;
}

/* A snapshot takes space only until it has replaced the old state, so the figures of that time say
 * nothing about what the cluster may write. The same holds while the evidence is being deleted, and
 * until the peers have had time to tell whether it may be. */
static bool disk_known(const struct replica *r)
{
    const struct space *s = &r->space;
    bool undecided = s->disk.evidence > 0 && r->now_us < r->started_us + replica_patience_us(r);
    return s->measured && !s->outdated && !s->discarding && r->install.stage == INSTALL_IDLE &&
           !r->reclaim.deleting && !undecided;
}

/* Whatever this node writes, each neighbour writes to the same disk. */
static uint64_t with_neighbours(const struct replica *r, uint64_t bytes)
{
    return bytes * (1 + r->options.space.neighbours);
}

uint64_t replica_space_unmeasured(const struct replica *r)
{
    return r->space.flushed_bytes - r->space.disk.flushed + state_unwritten(r->state);
}

/* As last measured, less the rows that have come since. */
static uint64_t disk_free(const struct replica *r)
{
    const struct space *s = &r->space;
    return s->disk.free - u64_min(s->disk.free, with_neighbours(r, replica_space_unmeasured(r)));
}

/* What the state may still write after the alarm: the puts that all members have let in, the
 * deletion of every key, and what the store copies at once. */
static uint64_t state_reserve(const struct replica *r)
{
    const struct replica_options *o = &r->options;
    return r->peers_count * o->call_bytes_max + state_size_to_delete(r->state) +
           o->space.buffer_bytes + u64_min(state_size_in_use(r->state), o->space.copy_bytes);
}

static uint64_t log_growth_max(const struct replica *r)
{
    uint64_t log_bytes = r->options.space.log_bytes;
    return log_bytes - u64_min(log_bytes, r->space.disk.log);
}

/* The log goes on under an alarm, so all that it may ever take is spoken for. Then its size, which
 * swings, does not move the verdict either. */
static uint64_t disk_reserve(const struct replica *r)
{
    return with_neighbours(r, state_reserve(r) + (r->space.disk.log_apart ? 0 : log_growth_max(r)));
}

/* Whether the log has a disk of its own that it may outgrow. Its segments keep the size that they
 * were created with, so a log that has moved to a small disk can exceed its planned size. */
static bool log_disk_may_fill(const struct replica *r)
{
    const struct disk_measure *disk = &r->space.disk;
    return disk->log_apart && disk->log + disk->log_free < r->options.space.log_bytes + LOG_EXCESS;
}

/* Every entry since the measurement counts as growth. The log may never reach its full size, so
 * the reserve holds only the puts in flight and the commands that follow the alarm. */
static struct space_status log_disk(const struct replica *r)
{
    const struct space *s = &r->space;
    uint64_t grown = u64_min(s->logged_bytes, s->disk.log_free);
    uint64_t reserve = u64_min(r->peers_count * r->options.call_bytes_max, log_growth_max(r));
    struct space_status disk = {.disk_free = s->disk.log_free - grown,
                                .disk_reserve = reserve + LOG_RESERVE_MIN};
    disk.disk_percent = (s->disk.log + grown + disk.disk_reserve) * 100 /
                        u64_max(s->disk.log + s->disk.log_free, 1);
    return disk;
}

static bool log_disk_short(const struct replica *r, bool alarm)
{
    const struct space_status disk = log_disk(r);
    return log_disk_may_fill(r) &&
           disk.disk_free < disk.disk_reserve + (alarm ? disk.disk_reserve / 4 : 0);
}

/* A log that reuses its files does not grow, and only a measurement can tell. */
bool replica_disk_measure_due(const struct replica *r)
{
    const struct space *s = &r->space;
    if (s->outdated || !disk_watched(r) || !log_disk_may_fill(r)) {
        return s->outdated;
    }
    uint64_t slack = s->disk.log_free - u64_min(s->disk.log_free, log_disk(r).disk_reserve);
    return slack > 0 && s->logged_bytes > slack / 4;
}

struct space_status replica_space_status(const struct replica *r)
{
    struct space_status status = {.quota = r->options.space.quota_bytes};
    if (status.quota != 0) {
        status.quota_percent = state_size_of_puts(r->state) * 100 / status.quota;
    }
    if (disk_watched(r)) {
        const struct disk_measure *disk = &r->space.disk;
        uint64_t used = with_neighbours(r, (disk->log_apart ? 0 : disk->log) + disk->state);
        status.disk_free = disk_free(r);
        status.disk_reserve = disk_reserve(r);
        status.disk_percent =
            (used + status.disk_reserve) * 100 / u64_max(used + status.disk_free, 1);
        const struct space_status log = log_disk(r);
        if (log_disk_may_fill(r) && log.disk_percent > status.disk_percent) {
            status.disk_free = log.disk_free;
            status.disk_reserve = log.disk_reserve;
            status.disk_percent = log.disk_percent;
            status.of_log_disk = true;
        }
    }
    status.declines_vote = r->caught_up && disk_known(r) && replica_space_declines_vote(r);
    status.snapshot_wait = r->reclaim.wait;
    status.snapshot_missing = r->reclaim.needed - u64_min(r->reclaim.needed, r->space.disk.free);
    status.states_dropped = r->reclaim.states_dropped;
    return status;
}

/* The verdict. */

/* What this member has said of itself, as far as it has applied the log. */
static uint8_t causes_logged(const struct replica *r)
{
    const struct alarm *alarms;
    uint8_t causes = 0;
    for (uint32_t i = alarms_list(r->state, &alarms); i-- > 0;) {
        causes |= alarms[i].member == r->self ? alarms[i].causes : 0;
    }
    return causes & ALARM_BY_MEMBER;
}

/* Bytes above the reserve, for the alarm to go. A defragmentation takes room before it gives any.
 */
static uint64_t disk_margin(const struct replica *r)
{
    bool copies = r->defragment.running || state_compact_revision(r->state) > r->space.defragmented;
    return copies ? disk_reserve(r) : with_neighbours(r, state_reserve(r) / 4);
}

/* D12: the node is about to delete its evidence (replica_reclaim.c), so that counts as free. It
 * stands in for at most half of the reserve, because the deletion may have to wait for a quorum. */
static bool disk_short(const struct replica *r, bool alarm)
{
    uint64_t evidence = u64_min(r->space.disk.evidence, disk_reserve(r) / 2);
    return disk_free(r) + evidence < disk_reserve(r) + (alarm ? disk_margin(r) : 0) ||
           log_disk_short(r, alarm);
}

bool replica_space_tight(const struct replica *r, uint64_t bytes)
{
    uint64_t reserve = disk_watched(r) ? disk_reserve(r) : 0;
    return disk_free(r) < reserve + reserve / 4 + bytes;
}

/* The log stops well before the warning, so that trimming it again prevents the alarm. */
bool replica_space_log_may_grow(const struct replica *r)
{
    const struct space *s = &r->space;
    if (!s->measured || s->disk.log == 0) {
        return false; /* nobody knows what is free, or the log is in memory */
    }
    if (s->disk.log_apart) {
        return log_disk(r).disk_percent < LOG_GROWTH_PERCENT;
    }
    uint64_t used = with_neighbours(r, s->disk.log + s->disk.state);
    uint64_t needed = used + with_neighbours(r, s->logged_bytes) + disk_reserve(r);
    return needed * 100 < (used + disk_free(r)) * LOG_GROWTH_PERCENT;
}

bool replica_space_declines_vote(const struct replica *r)
{
    const struct alarm *alarms;
    if (r->options.space.log_bytes == 0 || configuration_votes(&r->roster.newest, r->self)) {
        return false;
    }
    /* If the voters are short of space themselves, this node's alarm would change nothing. */
    for (uint32_t i = alarms_list(r->state, &alarms); i-- > 0;) {
        if ((alarms[i].causes & ALARM_BY_DISK) != 0) {
            return false;
        }
    }
    return !disk_known(r) || disk_free(r) < disk_reserve(r) || log_disk_short(r, false);
}

/* What it has to say. A cause goes only when there is clearly room again. While the node cannot
 * know, its word stands. The cluster does not need an observer, so none may stop it. */
static uint8_t causes_found(const struct replica *r)
{
    uint8_t logged = causes_logged(r);
    bool quota = (logged & ALARM_BY_QUOTA) != 0;
    bool disk = (logged & ALARM_BY_DISK) != 0;
    uint64_t quota_bytes = r->options.space.quota_bytes;
    if (r->caught_up) {
        uint64_t limit = quota ? quota_bytes * QUOTA_CLEAR_PERCENT / 100 : quota_bytes;
        quota = quota_bytes != 0 && state_size_of_puts(r->state) >= limit;
    }
    if (disk_known(r)) {
        disk = disk_watched(r) && disk_short(r, disk);
    }
    uint8_t causes = (uint8_t) ((quota ? ALARM_BY_QUOTA : 0) | (disk ? ALARM_BY_DISK : 0));
    return configuration_votes(&r->roster.newest, r->self) ? causes : 0;
}

/* The alarm of a client is left to the state machine: it says nothing about disks, and a put that
 * follows the disarming must find it gone. */
bool replica_space_refuses(const struct replica *r, const struct replica_write_args *args)
{
    const struct alarm *alarms;
    uint64_t quota_bytes = r->options.space.quota_bytes;
    uint8_t causes = causes_found(r);
    for (uint32_t i = alarms_list(r->state, &alarms); i-- > 0;) {
        causes |= alarms[i].causes & ALARM_BY_MEMBER;
    }
    bool full = causes != 0 || (quota_bytes != 0 && r->role != ROLE_OBSERVER &&
                                state_size_of_puts(r->state) + r->call_bytes >= quota_bytes);
    return full && r->caught_up && alarm_nospace_refuses(args->tag, args->request);
}

/* A member that cannot take its alarm back any more; 0: none. If it only seems so, it raises the
 * alarm again. */
static uint32_t member_gone(const struct replica *r)
{
    const struct alarm *alarms;
    for (uint32_t i = alarms_list(r->state, &alarms); i-- > 0;) {
        uint32_t id = (uint32_t) alarms[i].member;
        if ((alarms[i].causes & ALARM_BY_MEMBER) == 0 || id == r->self) {
            continue;
        }
        const struct peer *peer = replica_peer(r, id);
        if (peer == NULL || peer->vote == 0 ||
            r->now_us > u64_max(u64_max(peer->heard_us, r->started_us), r->space.dropped_us) +
                            SILENCE_PATIENCE * replica_patience_us(r)) {
            return id;
        }
    }
    return 0;
}

void replica_space_run(struct replica *r)
{
    struct space *s = &r->space;
    if (s->call != NULL || r->stopping || r->stateless) {
        return;
    }
    uint32_t member = r->self;
    uint8_t causes = causes_found(r);
    if (causes == causes_logged(r)) {
        member = member_gone(r);
        causes = 0;
        if (member == 0 || !r->caught_up || !replica_may_propose(r) ||
            replica_deference_us(r) > 0) {
            return;
        }
        s->dropped_us = r->now_us;
    }
    s->call = replica_call_own(r, UINT64_MAX);
    replica_propose_take(r, s->call, TAG_ALARM_CAUSES, alarm_causes_new(member, causes));
}

/* The disk. */

uint64_t replica_flushed_bytes(const struct replica *r)
{
    return r->space.flushed_bytes;
}

/* To get rid of garbage the store copies what is in use. So the more room there is, the more
 * garbage may gather first. */
static bool defragment_due(const struct replica *r)
{
    const struct space *s = &r->space;
    uint64_t in_use = state_size_in_use(r->state);
    bool alarm = (causes_found(r) & ALARM_BY_DISK) != 0;
    if (state_compact_revision(r->state) <= s->defragmented) {
        /* The last run may have failed, or a snapshot has kept its rows alive. */
        bool left = r->defragment.err != OK || s->disk.state > in_use + in_use / 2 + EMPTY_STORE;
        return alarm && left && r->now_us >= s->defragmented_us + DEFRAGMENT_AGAIN_US;
    }
    bool warning = replica_space_status(r).disk_percent >= SPACE_WARNING_PERCENT;
    uint64_t allowed = warning ? in_use / 4 : in_use + r->options.space.copy_bytes / 4;
    return alarm || s->disk.state > in_use + allowed + EMPTY_STORE;
}

void replica_disk_measured(struct replica *r, const struct disk_measure *disk)
{
    struct space *s = &r->space;
    s->disk = *disk;
    s->measured = true;
    s->outdated = false;
    s->received_bytes = 0;
    s->logged_bytes = 0;
    r->dirty = true;
    if (!r->defragment.running && defragment_due(r)) {
        s->defragmented = state_compact_revision(r->state);
        s->defragmented_us = r->now_us;
        replica_defragment_ask(r);
    }
}

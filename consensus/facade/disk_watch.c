/*
 * disk_watch.c - what follows from slow and hanging disks, for all engines.
 *
 * A node whose disk is much worse than another's stands aside. If the disks of a quorum are slow,
 * nobody can do better: then timers wait for them, or no election and no slot would ever finish.
 */
#include "base/mem.h"
#include "consensus/facade/consensus_internal.h"

enum {
    NOTABLE_PARTS = 16, /* of disk_stuck_us; the usual time-outs cover shorter writes */
    /* Raising disk_stuck_us lengthens no other timeout, so a write this long is always notable. */
    NOTABLE_US = 125000,
    /* On equal disks one job may take so many times as long as another: it waits for the one before
     * it, or is several syncs. Two writes in a row take as long. */
    SPREAD = 4,
};

/* Age of the oldest write that is not yet durable, 0 when none. */
static uint64_t write_age(const struct engine *e)
{
    const struct output *o = e->out;
    const struct list_node *node = list_first(&o->outstanding);
    if (node != NULL) {
        return e->now_us -
               list_entry((struct list_node *) node, struct outstanding, node)->since_us;
    }
    if (o->write != NULL) {
        return e->now_us - o->write_since_us;
    }
    return o->hard_due ? e->now_us - o->hard_since_us : 0;
}

/* For how long the disk has had a write to do, and has finished none. */
static uint64_t write_wait(const struct engine *e)
{
    return u64_min(write_age(e), e->now_us - e->out->stored_us);
}

void disk_note_stored(struct engine *e)
{
    struct output *o = e->out;
    o->took_us[1] = o->took_us[0];
    o->took_us[0] = write_wait(e);
    o->stored_us = e->now_us;
}

/* Other messages may have waited for the disk, and tell of the time before. */
void disk_note_peer(struct engine *e, int rank, const struct message *m)
{
    if (m->type == MSG_PAXOS_HEARTBEAT || m->type == MSG_RAFT_ALIVE ||
        m->type == MSG_RAFT_HEARTBEAT || m->type == MSG_RAFT_HEARTBEAT_REPLY) {
        e->lag_us[rank] = m->write_age_us;
    }
}

struct disk_verdict consensus_disks(struct consensus *c, struct disk_report report)
{
    c->out.disks = report;
    return (struct disk_verdict){.write_wait_us = write_wait(c->engine),
                                 .write_lag_us = engine_write_lag(c->engine),
                                 .aside = engine_stands_aside(c->engine)};
}

void consensus_abstain(struct consensus *c, uint64_t until_us)
{
    c->out.abstain_until_us = until_us;
}

bool engine_abstains(const struct engine *e)
{
    return e->now_us < e->out->abstain_until_us && e->options.members.count > 1;
}

bool engine_stands_aside(const struct engine *e)
{
    if (engine_abstains(e)) {
        return true;
    }
    uint64_t age_us = u64_max(write_wait(e), e->out->disks.own_us);
    return age_us > e->options.disk_stuck_us && age_us / SPREAD > e->out->disks.peers_us &&
           (e->self_rank < 0 || e->options.members.count > 1);
}

static uint64_t if_notable(const struct engine *e, uint64_t lag_us)
{
    return lag_us > u64_min(e->options.disk_stuck_us / NOTABLE_PARTS, NOTABLE_US) ? lag_us : 0;
}

/* One long write does not make a slow disk: it may have hung, and be well again. */
static uint64_t past_lag(const struct engine *e)
{
    return if_notable(e, u64_min(e->out->took_us[0], e->out->took_us[1]));
}

/* Only a write shows that a disk has recovered, and a cluster without a leader writes nothing. So a
 * disk that has been idle for a while does not count as slow. */
static bool is_idle(const struct engine *e)
{
    const struct output *o = e->out;
    const bool writing = list_first(&o->outstanding) != NULL || o->write != NULL || o->hard_due;
    return !writing && e->now_us - o->stored_us >= e->options.disk_stuck_us;
}

uint64_t engine_write_lag(const struct engine *e)
{
    return is_idle(e) ? 0 : u64_max(if_notable(e, write_age(e)), past_lag(e));
}

bool engine_awaits_disks(const struct engine *e, uint64_t since_us)
{
    const struct membership *members = &e->options.members;
    uint64_t heard = engine_heard(e, e->options.election_us);
    uint64_t done = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        uint64_t lag_us = (int) i == e->self_rank ? engine_write_lag(e) : e->lag_us[i];
        done |= (uint64_t) (lag_us <= (e->now_us - since_us) / SPREAD) << i;
    }
    return quorum_reached(members, heard) && !quorum_reached(members, heard & done);
}

bool engine_awaits_election(const struct engine *e)
{
    if (e->electing && is_idle(e) && past_lag(e) != 0) {
        engine_mark(e, MARK_ELECTION_DISK_IDLE);
    }
    return e->electing && engine_awaits_disks(e, e->out->hard_since_us);
}

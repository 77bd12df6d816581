/* memory_monitor.c - see memory_monitor.h. docs/guide/memory.md has the measurements. */
#include "kv/replica/storage/memory_monitor.h"

#include "base/mem.h"
#include "kv/state/footprint.h"

enum {
    PROGRAM_BYTES = 20 << 20,    /* a process is at least this much larger than its state */
    AMPLE_BYTES = 1 << 30,       /* with this much to spare, no transaction is too large */
    SMALL_SHARE = 10,            /* a state is small up to one part in this many of its maximum */
    SMALL_BYTES_MAX = 64 << 20,  /* the margin above that maximum does not grow with the limit */
    CHANGES_BYTES_MIN = 1 << 20, /* an overfull node must still be able to delete */
    BACKLOG_SHARE = 4,
    CLEAR_PERCENT = 95,
};

/* Returns how much a node with this limit has left for changes. */
static uint64_t changes_max(const struct memory_monitor *m, uint64_t limit)
{
    const uint64_t usable = memory_plan_state_and_changes_max(limit);
    return u64_max(usable, m->held_bytes + CHANGES_BYTES_MIN) - m->held_bytes;
}

/* Returns the lowest limit that a member has reported, or UINT64_MAX. A voter that is down counts,
 * because it applies the same entries later. */
static uint64_t lowest_limit(const struct memory_monitor *m)
{
    uint64_t lowest = UINT64_MAX;
    for (uint32_t i = 0; i < m->members->count; i++) {
        const struct peer *peer = &m->members->peers[i];
        const bool own = peer->id == m->ctx->self;
        const uint64_t limit =
            own ? m->ctx->options.memory_limit : m->meter->links[peer->slot].report.memory_limit;
        if (limit != 0 && (own || peer->vote != 0 || members_present(m->members, peer))) {
            lowest = u64_min(lowest, limit);
        }
    }
    return lowest;
}

void memory_monitor_run(struct memory_monitor *m)
{
    m->state_bytes = footprint_of_state(m->ctx->state);
    m->held_bytes = u64_max(m->held_bytes, m->state_bytes);
}

void memory_monitor_measured(struct memory_monitor *m, uint64_t resident_bytes)
{
    const uint64_t heap_bytes = resident_bytes - u64_min(resident_bytes, PROGRAM_BYTES);
    m->held_bytes = u64_max(u64_min(m->held_bytes, heap_bytes), m->state_bytes);
}

uint64_t memory_monitor_state_max(const struct memory_monitor *m)
{
    return memory_plan_state_max(m->ctx->options.memory_limit);
}

bool memory_monitor_full(const struct memory_monitor *m, bool alarm)
{
    const uint64_t max = memory_monitor_state_max(m);
    return max != 0 && m->state_bytes >= (alarm ? max / 100 * CLEAR_PERCENT : max);
}

/* Writes in flight may fail, or go to other leases, so they make a put wait but never refuse it. */
static int admit_growth(struct memory_monitor *m, const struct replica_write_args *args,
                        uint64_t max, uint64_t *ret_growth)
{
    const uint64_t in_flight = m->writes->lease_growth;
    /* Upper bounds take at most half of the room, so they never make a small lease wait. */
    const struct lease_growth growth = footprint_of_growth(m->ctx->state, args->tag, args->request,
                                                           max - u64_min(max, 2 * in_flight));
    if (growth.expiry > max) {
        context_mark(m->ctx, MARK_MEMORY_LEASE_FULL);
        return ERR_TOO_LARGE;
    }
    if (growth.added > 0 && growth.expiry + in_flight > max) {
        return ERR_AGAIN;
    }
    *ret_growth = growth.added;
    return OK;
}

static bool admit_changes(struct memory_monitor *m, const struct replica_write_args *args,
                          uint64_t limit)
{
    const bool is_put = args->tag == TAG_PUT;
    if (is_put && !footprint_may_rewrite(args->tag, args->request)) {
        return true;
    }
    const uint64_t max = changes_max(m, limit);
    if (!is_put && footprint_of_deleting_all(m->ctx->state) <= max &&
        (max >= AMPLE_BYTES || !footprint_may_rewrite(args->tag, args->request))) {
        return true; /* the usual case, which needs no decoding */
    }
    const uint64_t bytes = footprint_of_command(m->ctx->state, args->tag, args->request);
    if (bytes > max && !is_put) { /* One put needs no more than if it had brought its value. */
        return false;
    }
    m->batch_bytes += bytes;
    if (m->batch_bytes > max / BACKLOG_SHARE) {
        write_queue_end_batch(m->writes);
        m->batch_bytes = bytes;
    }
    return true;
}

int memory_monitor_admit(struct memory_monitor *m, const struct replica_write_args *args,
                         uint64_t *ret_growth)
{
    const uint64_t limit = lowest_limit(m);
    uint64_t growth = 0;
    if (limit != UINT64_MAX) {
        const int err = admit_growth(m, args, memory_plan_changes_max(limit), &growth);
        if (err != OK) {
            return err;
        }
    }
    if (!admit_changes(m, args, limit)) {
        return ERR_TOO_LARGE;
    }
    *ret_growth = growth;
    return OK;
}

/* Whether the slot has a value of this ballot, so that the sender's commit index will settle it. */
static bool holds(const struct log *log, uint64_t index, uint64_t ballot)
{
    const struct slot *slot = log_slot(log, index);
    return slot != NULL && slot->value != NULL && slot->epoch == ballot;
}

bool memory_monitor_drops(const struct memory_monitor *m, const struct peer *from,
                          const struct message *message)
{
    const struct context *ctx = m->ctx;
    /* A single leader with equal memory never has this much in flight. */
    if (ctx->unstored.bytes > ctx->pools.unstored + ctx->options.memory.request_bytes) {
        context_mark(ctx, MARK_MEMORY_ENTRIES_DROPPED);
        return true;
    }
    /* Paxos accepts entries after a gap, and they cannot leave memory until it is closed. Dropping
     * them blocks nothing if the sender knows what is chosen there. */
    const uint64_t bytes_max =
        ctx->options.log_memory_max + ctx->pools.unstored + ctx->pools.forwards;
    if (message->type != MSG_PAXOS_ACCEPT || log_memory(ctx->log) <= bytes_max) {
        return false;
    }
    const uint64_t next = log_commit(ctx->log) + 1;
    const bool gap = message->entries[0].index > next && !holds(ctx->log, next, message->epoch);
    if (gap && u64_max(from->applied, message->commit) >= next) {
        context_mark(ctx, MARK_MEMORY_ACCEPT_DROPPED);
        return true;
    }
    return false;
}

bool memory_monitor_backlogged(const struct memory_monitor *m)
{
    const uint64_t limit = m->ctx->options.memory_limit;
    const struct state *state = m->ctx->state;
    return footprint_of_backlog(state) > m->ctx->pools.backlog ||
           (limit != 0 && footprint_of_unwritten(state) > changes_max(m, limit) / BACKLOG_SHARE);
}

/* A small state is not worth dropping. The other state may have lost large values but no keys, so
 * it never counts as smaller. The limit is that of the plan, which also holds without the alarm. */
bool memory_monitor_fits_second_state(const struct memory_monitor *m, uint64_t percent)
{
    const uint64_t max = memory_plan_state_max(m->ctx->options.memory.limit);
    const uint64_t own = footprint_of_state(m->ctx->state);
    return max == 0 || own <= max / SMALL_SHARE || 100 + u64_max(percent, 100) <= max * 100 / own;
}

bool memory_monitor_fits_beside(const struct memory_monitor *m, uint64_t bytes)
{
    const uint64_t max = memory_plan_state_max(m->ctx->options.memory.limit);
    const uint64_t own = footprint_of_state(m->ctx->state);
    const bool small = own <= u64_min(max / SMALL_SHARE, SMALL_BYTES_MAX);
    return max == 0 || small || own + bytes <= max;
}

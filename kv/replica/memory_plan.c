/* memory_plan.c - see memory_plan.h. test_memory_mix.py tries the sum on real nodes. */
#include "kv/replica/memory_plan.h"

#include "base/mem.h"
#include "kv/admission/budget.h"
#include "kv/disk/log/log_ruler.h"
#include "kv/replica/replica_defaults.h"

#define KIB UINT64_C(1024)
#define MIB (1024 * KIB)
#define GIB (1024 * MIB)

enum {
    SCALE_MAX = 1 << 12, /* the scale at which every size has its usual value */
    ROWS_PER_ENTRY = 2,  /* Basic Paxos also stores a promise, and the engine can change */
    STATE_DATABASES = 2,
    EVENTS_OVERDRAFT = 4,  /* see watch_hub_overdrawn */
    READERS_CUT = 5 << 20, /* the part of the clients' minimum that gives readers no share */
    SLACK_SHARE = 8,       /* each disk's backlog may take one part in this many of what is spare */
    ROWS_FACTOR = 8,       /* leases, the worst case, take up to this many times their rows' size */
};

static const uint64_t MINIMUMS[MEMORY_SIZES] = {
    [MEMORY_LOG_BUFFER] = 512 * KIB,  [MEMORY_STATE_BUFFER] = 512 * KIB,
    [MEMORY_STATE_CACHE] = 128 * KIB, [MEMORY_LOG_CACHE] = MIB,
    [MEMORY_CLIENTS] = 8 * MIB,       [MEMORY_CALLS] = 2 * MIB,
    [MEMORY_WINDOW] = 512 * KIB,      [MEMORY_VALUES] = 512 * KIB,
    [MEMORY_UNWRITTEN] = MIB,         [MEMORY_LOG_ENTRIES] = 10000,
    [MEMORY_LOG_BYTES] = 2 * MIB,
};

/* The table of consumers. A pool that is not full takes one more request of any size, so the bounds
 * include that request. The log, the queues and the messages share a value without copying it. */
static uint64_t sum(const struct memory_request *r, const struct memory_plan *p)
{
    const uint64_t *size = p->sizes;
    const uint64_t one = r->request_bytes;
    const uint64_t log_write = p->unstored + one;
    const uint64_t entries =
        u64_min(size[MEMORY_LOG_ENTRIES], size[MEMORY_LOG_BYTES] / LOG_RULER_ENTRY_SIZE);
    const uint64_t consumers[] = {
        /* The program, its threads and its page tables. */
        5 * MIB + r->limit / 128,
        /* Requests and answers in connections: clients wait, and then the heaviest is refused. */
        size[MEMORY_CLIENTS],
        /* The results of writes: writers wait, and those that read nothing are disconnected. The
         * released mark of the alarm leaves no room for the minimum of this pool. */
        budget_plan(size[MEMORY_CLIENTS] - u64_min(size[MEMORY_CLIENTS], MINIMUMS[MEMORY_CLIENTS]))
            .writes,
        /* Rows being read, and pages of large answers: readers wait, and idle pages are evicted. */
        2 * p->results + one,
        /* Unread events: watchers fall behind, and then the slowest stream ends. */
        EVENTS_OVERDRAFT * p->events,
        /* This node's writes until they are applied, with or without a quorum: writers wait. */
        size[MEMORY_CALLS],
        /* The writes of other nodes: they are refused, and come again. */
        p->forwards,
        /* Entries and snapshots that a peer has not confirmed, in queues and sockets, and so all
         * undecided entries: the sender waits. */
        (r->members - 1) * (size[MEMORY_WINDOW] + one),
        /* Entries that are not durable, and their batch: writers wait, and peers resend. */
        2 * log_write,
        /* Entries that are committed and durable, applied or not: they are evicted. */
        size[MEMORY_LOG_CACHE],
        /* The buffers of the log's store: its thread waits. */
        r->log.write_buffers * size[MEMORY_LOG_BUFFER] + r->log.batch_copies * log_write,
        /* The rows of the log's store: the log is trimmed. */
        entries * ROWS_PER_ENTRY * r->log.row_bytes +
            (r->log.holds_values ? size[MEMORY_LOG_BYTES] : 0),
        /* Changes that the state's disk lacks: writers wait, and then applying does. */
        p->backlog + one,
        /* Values that the disk has: they are evicted. */
        size[MEMORY_VALUES],
        /* The state's store: its thread waits, and blocks are evicted. It gets a flush in pieces of
         * two buffers, and large values bypass it. */
        r->state.write_buffers * (STATE_DATABASES + 1) * size[MEMORY_STATE_BUFFER] +
            r->state.caches * STATE_DATABASES * size[MEMORY_STATE_CACHE],
    };
    uint64_t total = 0;
    for (size_t i = 0; i < ARRAY_SIZE(consumers); i++) {
        total += consumers[i];
    }
    return total;
}

/* Whether the size costs no memory with these stores. */
static bool is_free(const struct memory_request *r, enum memory_size size)
{
    return (size == MEMORY_LOG_BUFFER && r->log.write_buffers == 0) ||
           (size == MEMORY_LOG_ENTRIES && r->log.row_bytes == 0) ||
           (size == MEMORY_LOG_BYTES && !r->log.holds_values);
}

/* How far the sizes are from their minimums, up to SCALE_MAX. */
struct scales {
    uint64_t fixed;
    uint64_t following;
};

static struct memory_plan scaled(const struct memory_request *r, struct scales scales)
{
    struct memory_plan p = {0};
    for (enum memory_size i = 0; i < MEMORY_SIZES; i++) {
        const struct memory_range *range = &r->sizes[i];
        const uint64_t least = u64_max(range->min, MINIMUMS[i]);
        const uint64_t min = is_free(r, i) ? range->usual : u64_min(range->usual, least);
        const uint64_t scale = i < MEMORY_CLIENTS ? scales.fixed : scales.following;
        const uint64_t size = min + (range->usual - min) * scale / SCALE_MAX;
        const uint64_t unit = i == MEMORY_LOG_ENTRIES ? 1000 : 64 * KIB;
        p.sizes[i] = range->set ? range->given : u64_max(min, size - size % unit);
    }
    p.sizes[MEMORY_LOG_ENTRIES] = u64_max(p.sizes[MEMORY_LOG_ENTRIES], r->entries_needed);
    /* Readers can go on with less than one request, so their pools shrink further. */
    const bool set = r->sizes[MEMORY_CLIENTS].set;
    const uint64_t cut = READERS_CUT * (SCALE_MAX - scales.following) / SCALE_MAX;
    const struct budget readers = budget_plan(p.sizes[MEMORY_CLIENTS] - (set ? 0 : cut));
    p.results = readers.results;
    p.events = readers.events;
    /* A refused batch waits for its timer, so there is room for all that equal peers forward. */
    const uint64_t calls = p.sizes[MEMORY_CALLS];
    const uint64_t sent = (r->members - 1) * (p.sizes[MEMORY_WINDOW] + r->request_bytes);
    p.forwards = r->sizes[MEMORY_CALLS].set
                     ? calls
                     : u64_max(calls, u64_min(sent, r->sizes[MEMORY_CALLS].usual));
    p.unstored = p.sizes[MEMORY_WINDOW];
    p.backlog = 2 * p.sizes[MEMORY_UNWRITTEN];
    p.total = sum(r, &p);
    return p;
}

/* Raises `scale`, which is a field of `scales`, from 0 for as long as the sum fits into `room`. */
static void grow(const struct memory_request *r, const struct scales *scales, uint64_t *scale,
                 uint64_t room)
{
    for (uint64_t step = SCALE_MAX; step > 0 && *scale < SCALE_MAX; step /= 2) {
        *scale += step;
        *scale -= scaled(r, *scales).total > room ? step : 0;
    }
}

/* Returns the request as if the user had set nothing. */
static struct memory_request with_defaults(struct memory_request r)
{
    r.request_bytes = DEFAULT_REQUEST_BYTES;
    for (enum memory_size i = 0; i < MEMORY_SIZES; i++) {
        r.sizes[i] = (struct memory_range) {.usual = r.sizes[i].usual};
    }
    return r;
}

/* The fixed sizes get half of what a full node of three can spare. They depend on nothing that a
 * reload or a new member could change. */
static uint64_t fixed_scale(const struct memory_request *request)
{
    struct memory_request r = with_defaults(*request);
    struct scales scales = {0};
    r.members = 3;
    const uint64_t room = r.limit - memory_plan_state_max(r.limit);
    grow(&r, &scales, &scales.fixed, (room + scaled(&r, scales).total) / 2);
    return scales.fixed;
}

/* Returns how many entries the log can keep in `room`, if the other sizes are at these scales. */
static uint64_t entries_max(const struct memory_request *r, struct scales scales, uint64_t room)
{
    if (is_free(r, MEMORY_LOG_ENTRIES)) {
        return UINT64_MAX;
    }
    const struct memory_plan p = scaled(r, scales);
    const uint64_t spare = room - u64_min(room, p.total);
    return p.sizes[MEMORY_LOG_ENTRIES] + spare / (ROWS_PER_ENTRY * r->log.row_bytes);
}

uint64_t memory_plan_changes_max(uint64_t limit)
{
    return u64_min(limit, GIB) / 10;
}

uint64_t memory_plan_state_max(uint64_t limit)
{
    const uint64_t changes = memory_plan_changes_max(limit);
    return u64_max(memory_plan_state_and_changes_max(limit), changes + limit / 4) - changes;
}

uint64_t memory_plan_state_and_changes_max(uint64_t limit)
{
    return limit - u64_min(limit, 20 * MIB + u64_min(limit, GIB) / 10 + limit / 32);
}

struct memory_plan memory_plan_make(const struct memory_request *request, uint64_t state_bytes)
{
    const uint64_t room = request->limit - u64_min(request->limit, state_bytes);
    struct memory_request r = *request;
    r.entries_needed = 0;
    struct scales scales = {.fixed = fixed_scale(&r)};
    /* A size that not even an empty node could afford stands for "no limit". Shrinking the others
     * for its sake would only slow the node down. */
    const bool affordable = scaled(&r, scales).total <= r.limit;
    struct memory_request counted = affordable ? r : with_defaults(r);
    r.entries_needed = u64_min(request->entries_needed, entries_max(&counted, scales, room));
    counted.entries_needed = r.entries_needed;
    grow(&counted, &scales, &scales.following, room);
    const uint64_t slack = room - u64_min(room, scaled(&counted, scales).total);
    struct memory_plan plan = scaled(&r, scales);
    plan.unstored += slack / SLACK_SHARE;
    plan.backlog += slack / SLACK_SHARE;
    plan.total = state_bytes + sum(&r, &plan);
    return plan;
}

uint64_t memory_plan_values_at_start(const struct memory_request *request, uint64_t rows_bytes)
{
    if (request->limit == 0) {
        return UINT64_MAX;
    }
    return memory_plan_make(request, ROWS_FACTOR * rows_bytes).sizes[MEMORY_VALUES];
}

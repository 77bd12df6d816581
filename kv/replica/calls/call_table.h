/*
 * call_table.h - the calls in flight: admits them, times them out, answers them and frees them.
 *
 * The table does not know what a call waits for. A module lets a call wait by putting its `node`
 * into a list, which the call leaves when it ends. A module that keeps any other reference to a
 * call uses call_hold, and is then told when the call ends.
 */
#ifndef SYNOD_KV_REPLICA_CALLS_CALL_TABLE_H
#define SYNOD_KV_REPLICA_CALLS_CALL_TABLE_H

#include "base/map.h"
#include "kv/replica/calls/stage_clock.h"
#include "kv/replica/core/members.h"
#include "kv/replica/core/output.h"

enum call_kind : uint8_t {
    CALL_FREE,
    CALL_WRITE,
    CALL_READ,
    CALL_CHANGE,
    CALL_KEEP_ALIVE,
    CALL_DEFRAGMENT,
    CALL_HASH,
    CALL_SNAPSHOT,
};

/* What the writes of one batch have in common. */
struct call_group {
    struct stages stages;
    bool sent; /* their commands have been proposed or forwarded, so they may be applied */
};

struct call {
    struct list_node node;
    struct timer timer; /* its deadline */
    uint64_t id;        /* the driver's name for it; an internal call has none */
    enum call_kind kind;
    struct caller caller;
    struct stages stages; /* its stopwatch, unless it is in a group */

    /* Each of these is for one kind of call. */
    uint8_t tag;              /* the enum request_tag of a read */
    struct blob *request;     /* a read's request; the table frees it */
    struct call_group *group; /* a write's batch, until the command is applied */
    uint32_t position;        /* a write's place in that batch */
    bool too_large;           /* the write was refused, because it deletes too many keys */
    struct list riders;       /* the keep-alives that wait for a renewal */
    int64_t lease;            /* the lease of a keep-alive */
    int64_t revision;         /* the last revision that a hash covers */

    /* The module that has begun the call, if that needs a callback. */
    void *owner;
    void (*on_done)(void *owner, struct call *call, int err); /* only an internal call has one */
    void (*on_readable)(void *owner, struct call *call);      /* see read_queue_await */

    /* See call_hold. */
    void *holder;
    void (*on_end)(void *holder, struct call *call);
    void *held;
};

struct call_table {
    struct context *ctx;
    const struct members *members;
    struct output *output;
    const struct stage_clock *clock;

    struct map open; /* the calls of clients, by id */
    struct list free;
    struct call **chunks; /* the memory of all calls */
    uint32_t chunks_count;
    uint64_t bytes;         /* of all unfinished requests; the queues count theirs here */
    uint64_t refused;       /* how many calls were refused; other modules count theirs here, too */
    uint64_t refused_calls; /* those among them that exceeded calls_max */
    uint64_t refused_bytes; /* those among them that exceeded call_bytes_max */
};

void call_table_init(struct call_table *t);
/* Ends all calls without an answer. Call it before the modules that hold calls are released. */
void call_table_release(struct call_table *t);

/* Each kind has room beyond that of the kind before it. So a flood of writes costs no lease, and
 * nothing keeps an operator out. Only ordinary calls are subject to the limits on bytes and lag. */
enum call_room { ROOM_ORDINARY, ROOM_KEEP_ALIVE, ROOM_OPERATOR };

struct call_admission {
    uint64_t id;
    size_t bytes;
    enum call_room room;
    bool may_wait;  /* see struct replica_admission */
    int obstacle;   /* the error with which another module refuses all calls, or OK */
    size_t fetches; /* how many are in flight; they can outlast their calls */
};

/* Decides whether a call may be opened. Errors: those that replica.h lists for all client calls. */
MUST_USE int call_table_admit(struct call_table *t, const struct call_admission *a);
/* Opens a client's call that has been admitted. */
struct call *call_table_open(struct call_table *t, uint64_t id, enum call_kind kind,
                             uint64_t deadline_us);
/* Opens a write of the node itself. Its answer goes to `on_done` instead of the driver. */
struct call *call_table_open_internal(struct call_table *t, uint64_t deadline_us, void *owner,
                                      void (*on_done)(void *owner, struct call *call, int err));
/* Returns the open call of a client, or NULL. */
struct call *call_table_find(const struct call_table *t, uint64_t id);

/* Answers and ends the call, and takes over `result`, which may be NULL. Returns the reply, which
 * the caller may complete until the next one is made, or NULL for an internal call. */
struct replica_reply *call_table_reply(struct call_table *t, struct call *call, int err,
                                       struct state_result *result);
/* Fails a call as if its deadline had passed. The error says whether it may have been applied. */
void call_table_expire(struct call_table *t, struct call *call);
/* Fails all calls: with ERR_TIMEOUT if they may have had an effect, and otherwise with `err`. */
void call_table_refuse_all(struct call_table *t, int err);
/* Implements replica_cancel. */
struct stages call_table_cancel(struct call_table *t, uint64_t id);

/* If the call ends before call_unhold, the table calls `on_end`, which must drop the holder's
 * references to it. `held` is for the holder's own use. A call has at most one holder. */
static inline void call_hold(struct call *call, void *holder,
                             void (*on_end)(void *holder, struct call *call), void *held)
{
    ASSERT(call->on_end == NULL);
    call->holder = holder;
    call->on_end = on_end;
    call->held = held;
}

static inline void call_unhold(struct call *call)
{
    call->on_end = NULL;
}

/* A deadline is meant for a call that is stuck. This one makes progress, so it gets more time. */
static inline void call_progresses(struct call *call, struct context *ctx)
{
    uint64_t soon_us = ctx->now_us + ctx->options.retry_us;
    if (timer_is_set(&call->timer) && call->timer.tick < soon_us >> TIMER_TICK_SHIFT) {
        timer_set(&ctx->wheel, &call->timer, soon_us);
    }
}

static inline bool call_is_internal(const struct call *call)
{
    return call->on_done != NULL;
}

#endif

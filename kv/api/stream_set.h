/*
 * stream_set.h - the streaming calls of a node: how many there are, which of them have work to do,
 * and when each one times out. What a stream does is up to api_stream.c.
 */
#ifndef SYNOD_KV_API_STREAM_SET_H
#define SYNOD_KV_API_STREAM_SET_H

#include "base/list.h"
#include "base/timer_wheel.h"

/* Each stream embeds one of these, zeroed at first. */
struct stream_entry {
    struct list_node node;
    struct list_node woken;
    struct timer timeout;
    bool finite;                /* the stream ends by itself, so a node that stops waits for it */
    uint32_t *connection_count; /* the number of streams on its connection */
};

struct stream_set {
    struct list all;
    struct list woken; /* in the order in which they were woken */
    struct timer_wheel timeouts;
    uint32_t count;
    uint32_t finite_count;
    uint32_t connections_count; /* connections that have at least one stream */
};

void stream_set_init(struct stream_set *set);

/* Adds an entry whose `finite` and `connection_count` are set, and wakes it. */
void stream_set_add(struct stream_set *set, struct stream_entry *entry);
void stream_set_remove(struct stream_set *set, struct stream_entry *entry);

/* Queues streams for stream_set_pop_woken. A stream that is queued already keeps its place. */
void stream_set_wake(struct stream_set *set, struct stream_entry *entry);
void stream_set_wake_all(struct stream_set *set);

/* Sets the time at which a stream times out, unless it has one already. */
void stream_set_time_out_at(struct stream_set *set, struct stream_entry *entry, uint64_t at_us);

/* Tells the set the time, which decides what stream_set_pop_timed_out returns. */
void stream_set_tick(struct stream_set *set, uint64_t now_us);

/* These return the next such stream, which stays in the set, or NULL. */
struct stream_entry *stream_set_pop_woken(struct stream_set *set);
struct stream_entry *stream_set_pop_timed_out(struct stream_set *set);

/* Returns 0 if a stream is woken, and otherwise the time of the next timeout or UINT64_MAX. */
uint64_t stream_set_deadline(const struct stream_set *set);

#endif

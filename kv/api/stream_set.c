/*
 * stream_set.c - see stream_set.h.
 */
#include "kv/api/stream_set.h"

#include "base/assert.h"

static void assert_counts(const struct stream_set *set)
{
    ASSERT(set->finite_count <= set->count);
    ASSERT(set->connections_count <= set->count);
    ASSERT((set->connections_count == 0) == list_empty(&set->all));
}

void stream_set_init(struct stream_set *set)
{
    *set = (struct stream_set) {0};
    list_init(&set->all);
    list_init(&set->woken);
    timer_wheel_init(&set->timeouts);
}

void stream_set_add(struct stream_set *set, struct stream_entry *entry)
{
    list_push_back(&set->all, &entry->node);
    set->count++;
    set->finite_count += entry->finite ? 1 : 0;
    set->connections_count += (*entry->connection_count)++ == 0 ? 1 : 0;
    stream_set_wake(set, entry);
    assert_counts(set);
}

void stream_set_remove(struct stream_set *set, struct stream_entry *entry)
{
    ASSERT(*entry->connection_count > 0);
    timer_clear(&set->timeouts, &entry->timeout);
    if (list_node_linked(&entry->woken)) {
        list_remove(&entry->woken);
    }
    list_remove(&entry->node);
    set->count--;
    set->finite_count -= entry->finite ? 1 : 0;
    set->connections_count -= --*entry->connection_count == 0 ? 1 : 0;
    assert_counts(set);
}

void stream_set_wake(struct stream_set *set, struct stream_entry *entry)
{
    ASSERT(list_node_linked(&entry->node));
    if (!list_node_linked(&entry->woken)) {
        list_push_back(&set->woken, &entry->woken);
    }
}

void stream_set_wake_all(struct stream_set *set)
{
    LIST_FOR_EACH(&set->all, node) {
        stream_set_wake(set, container_of(node, struct stream_entry, node));
    }
}

void stream_set_time_out_at(struct stream_set *set, struct stream_entry *entry, uint64_t at_us)
{
    if (!timer_is_set(&entry->timeout)) {
        timer_set(&set->timeouts, &entry->timeout, at_us);
    }
}

void stream_set_tick(struct stream_set *set, uint64_t now_us)
{
    timer_wheel_advance(&set->timeouts, now_us);
}

struct stream_entry *stream_set_pop_woken(struct stream_set *set)
{
    struct list_node *node = list_pop_front(&set->woken);
    return node == NULL ? NULL : container_of(node, struct stream_entry, woken);
}

struct stream_entry *stream_set_pop_timed_out(struct stream_set *set)
{
    struct timer *timer = timer_wheel_pop(&set->timeouts);
    return timer == NULL ? NULL : container_of(timer, struct stream_entry, timeout);
}

uint64_t stream_set_deadline(const struct stream_set *set)
{
    return list_empty(&set->woken) ? timer_wheel_deadline(&set->timeouts) : 0;
}

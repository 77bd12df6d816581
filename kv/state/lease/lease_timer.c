/*
 * lease_timer.c - when the leases run out by this node's clock. No command reads any of this.
 *
 * A timer starts after the node has applied the renewal, so it is never early. It is late on a node
 * that restarted or lagged. Therefore peers tell each other the ages of a sample of their leases:
 *
 *     id u64 | renewal number u64 | microseconds since that renewal u64
 *
 * Renewals with lower numbers are at least as old, so a small sample corrects all timers roughly.
 * The samples go round, and in the end they have named every lease.
 *
 * A sample ends with the id 0, which no lease has, and the time since the last outage or start. The
 * longest time wins here too: a node that was only cut off or restarted learns that the cluster had
 * no outage.
 *
 * A tick touches only a step's worth of timers, and leaves the rest for the next ticks. A timer
 * that waits for its start or for a correction is late, which is safe. An outage changes no timer:
 * each is checked when it fires, and set again if its lease has got more time.
 */

#include "base/enc.h"
#include "base/mem.h"
#include "kv/state/lease/lease_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum {
    AGE_SIZE = 3 * 8,
    AGES_MAX = 32,           /* in one sample */
    AGE_SLACK_US = 50000,    /* a timer that is late by less stays as it is */
    EXPIRE_LEASES_MAX = 256, /* in one command, */
    EXPIRE_KEYS_MAX = 1024,  /* which takes no further lease once it deletes so many keys */
};

void lease_timer_stop(struct leases *t, struct lease *lease)
{
    if (t->correcting == &lease->node) {
        t->correcting = lease->node.prev;
    }
    timer_clear(&t->wheel, &lease->timer);
    if (list_node_linked(&lease->node)) {
        list_remove(&lease->node);
    }
}

void lease_timer_restart(struct leases *t, struct lease *lease)
{
    lease_timer_stop(t, lease);
    lease->renewed_us = t->now_us; /* for listings before the timer starts */
    list_push_back(&t->fresh, &lease->node);
}

static uint64_t timer_end_us(const struct leases *t, const struct lease *lease)
{
    int64_t end_us = lease_end_us(lease);
    if (t->resumed_us > lease->renewed_us) { /* K11, and at most one more TTL for K12 */
        end_us = (t->resumed_us < end_us ? t->resumed_us : end_us) + lease->ttl * LEASE_SECOND_US;
    }
    return end_us > 0 ? (uint64_t) end_us : 0;
}

static void timer_start(struct leases *t, struct lease *lease, int64_t renewed_us)
{
    lease->renewed_us = renewed_us;
    timer_set(&t->wheel, &lease->timer, timer_end_us(t, lease));
}

/* Begins a correction: this lease, and so all before it, had been renewed by that time. */
static void backdate(struct leases *t, struct lease *known, int64_t renewed_us)
{
    if (timer_is_set(&known->timer)) {
        t->correcting = &known->node;
        t->corrected_us = renewed_us;
    }
}

/* Begins a correction of all timers, because the last outage ended earlier than this node knew. */
static void resume_at(struct leases *t, int64_t resumed_us)
{
    t->resumed_us = resumed_us;
    t->correcting = t->timed.head.prev;
    t->corrected_us = INT64_MAX;
}

static bool correcting(const struct leases *t)
{
    return t->correcting != &t->timed.head;
}

static void correct_next(struct leases *t)
{
    struct lease *lease = list_entry(t->correcting, struct lease, node);
    t->correcting = lease->node.prev;
    if (t->corrected_us == INT64_MAX) {
        timer_start(t, lease, lease->renewed_us);
    } else if (lease->renewed_us > t->corrected_us + AGE_SLACK_US) {
        timer_start(t, lease, t->corrected_us);
    } else {
        t->correcting = &t->timed.head; /* those before it are old enough, too */
    }
}

static void take_age(struct leases *t, const uint8_t *age)
{
    int64_t id = (int64_t) enc_get_u64(age);
    uint64_t age_us = u64_min(enc_get_u64(age + 16), LEASE_TTL_MAX * LEASE_SECOND_US);
    int64_t then_us = t->now_us - (int64_t) age_us;
    struct lease *lease = lease_find(t, id);
    if (lease != NULL && lease->renewal == enc_get_u64(age + 8)) {
        backdate(t, lease, then_us);
    } else if (id == 0 && t->now_us > t->settled_us && then_us + AGE_SLACK_US < t->resumed_us) {
        resume_at(t, then_us);
    }
}

void leases_outage(struct state *s, uint64_t settle_us)
{
    struct leases *t = s->leases;
    t->settled_us = t->now_us + (int64_t) settle_us;
    if (t->resumed_us < t->now_us) {
        t->resumed_us = t->now_us;
        list_splice_back(&t->wheel.expired, &t->due);
    }
}

static void timers_start(struct leases *t, uint32_t count)
{
    for (; count > 0 && !list_empty(&t->fresh); count--) {
        struct lease *lease = list_entry(list_pop_front(&t->fresh), struct lease, node);
        list_push_back(&t->timed, &lease->node);
        timer_start(t, lease, t->now_us);
    }
}

static void timers_correct(struct leases *t, uint32_t count)
{
    while (count > 0 && (correcting(t) || t->ages_heard.size > 0)) {
        if (correcting(t)) {
            correct_next(t);
            count--;
        } else {
            take_age(t, t->ages_heard.data);
            buf_consume(&t->ages_heard, AGE_SIZE);
        }
    }
}

static void timers_check(struct leases *t, uint32_t count)
{
    for (; count > 0 && !list_empty(&t->wheel.expired); count--) {
        struct timer *timer = timer_wheel_pop(&t->wheel);
        uint64_t end_us = timer_end_us(t, container_of(timer, struct lease, timer));
        if (timer->tick <= t->wheel.tick && end_us <= timer->tick << TIMER_TICK_SHIFT) {
            list_push_back(&t->due, &timer->node);
        } else {
            timer_set(&t->wheel, timer, end_us);
        }
    }
}

void leases_tick(struct state *s, uint64_t now_us)
{
    struct leases *t = s->leases;
    t->now_us = (int64_t) now_us;
    t->resumed_us = t->resumed_us < t->now_us ? t->resumed_us : t->now_us;
    timers_start(t, s->options.step);
    timers_correct(t, s->options.step);
    timer_wheel_advance_unsorted(&t->wheel, now_us);
    timers_check(t, s->options.step);
    t->busy = !list_empty(&t->fresh) || correcting(t) || t->ages_heard.size > 0 ||
              !list_empty(&t->wheel.expired);
}

bool leases_busy(const struct state *s)
{
    return s->leases->busy;
}

/* A timer that has run out stays in `due` until its lease is renewed or removed. */
uint64_t leases_due_us(const struct state *s)
{
    const struct list_node *node = list_first(&s->leases->due);
    return node == NULL ? UINT64_MAX
                        : list_entry(node, const struct timer, node)->tick << TIMER_TICK_SHIFT;
}

struct blob *lease_expire_new(const struct state *s)
{
    int64_t ids[EXPIRE_LEASES_MAX];
    Api__LeaseBatch batch = API__LEASE_BATCH__INIT;
    batch.ids = ids;
    batch.renewal = s->leases->renewal;
    uint64_t keys = 0;
    LIST_FOR_EACH(&s->leases->due, node) {
        const struct lease *lease = list_entry(node, struct lease, timer.node);
        ids[batch.n_ids++] = lease->id;
        keys += lease->keys.count;
        if (batch.n_ids == EXPIRE_LEASES_MAX || keys >= EXPIRE_KEYS_MAX) {
            break;
        }
    }
    return pb_blob(&batch.base);
}

/* The order of the map is as good as random. A change of the map only disturbs one round. */
struct value *leases_ages_new(struct state *s)
{
    struct leases *t = s->leases;
    uint8_t ages[(AGES_MAX + 1) * AGE_SIZE] = {0};
    size_t size = AGE_SIZE * u64_min(leases_count(s), AGES_MAX);
    for (uint8_t *age = ages; age < ages + size; age += AGE_SIZE) {
        void *value;
        while (!map_next(&t->by_id, &t->ages_cursor, NULL, &value)) {
            t->ages_cursor = 0;
        }
        const struct lease *lease = value;
        enc_put_u64(age, (uint64_t) lease->id);
        enc_put_u64(age + 8, lease->renewal);
        enc_put_u64(age + 16, (uint64_t) lease_age_us(t, lease));
    }
    if (t->resumed_us < t->now_us) {
        enc_put_u64(ages + size + 16, (uint64_t) (t->now_us - t->resumed_us));
    }
    return size == 0 ? NULL : value_new_chunk(bytes_of(ages, size + AGE_SIZE));
}

void leases_ages_hear(struct state *s, struct bytes ages)
{
    if (ages.size % AGE_SIZE == 0) {
        ERR_IGNORE(buf_append_bytes(&s->leases->ages_heard, ages)); /* the peer tells them again */
    }
}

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
 * no outage. Nodes of release 1.0.0 skip this entry as that of an unknown lease.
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
    timer_clear(&t->wheel, &lease->timer);
    if (list_node_linked(&lease->node)) {
        list_remove(&lease->node);
    }
}

void lease_timer_restart(struct leases *t, struct lease *lease)
{
    lease_timer_stop(t, lease);
    lease->renewed_us = t->now_us; /* for reads before the next tick */
    list_push_back(&t->fresh, &lease->node);
}

static void timer_start(struct leases *t, struct lease *lease, int64_t renewed_us)
{
    lease->renewed_us = renewed_us;
    int64_t end_us = lease_end_us(lease);
    if (t->resumed_us > renewed_us) { /* K11, and at most one more TTL for K12 */
        end_us = (t->resumed_us < end_us ? t->resumed_us : end_us) + lease->ttl * LEASE_SECOND_US;
    }
    timer_set(&t->wheel, &lease->timer, end_us > 0 ? (uint64_t) end_us : 0);
}

/* This lease, and so all before it, had been renewed by that time. */
static void backdate(struct leases *t, struct lease *known, int64_t renewed_us)
{
    for (struct list_node *node = &known->node; node != &t->timed.head; node = node->prev) {
        struct lease *lease = list_entry(node, struct lease, node);
        if (lease->renewed_us <= renewed_us + AGE_SLACK_US) {
            break;
        }
        timer_start(t, lease, renewed_us);
    }
}

/* Moves the end of the last outage, and with it the timers of leases that were renewed before. */
static void resume_at(struct leases *t, int64_t resumed_us)
{
    int64_t later_us = resumed_us > t->resumed_us ? resumed_us : t->resumed_us;
    t->resumed_us = resumed_us;
    LIST_FOR_EACH(&t->timed, node) {
        struct lease *lease = list_entry(node, struct lease, node);
        if (lease->renewed_us - AGE_SLACK_US > later_us) {
            break;
        }
        timer_start(t, lease, lease->renewed_us);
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
        resume_at(t, t->now_us);
    }
}

void leases_tick(struct state *s, uint64_t now_us)
{
    struct leases *t = s->leases;
    t->now_us = (int64_t) now_us;
    t->resumed_us = t->resumed_us < t->now_us ? t->resumed_us : t->now_us;
    LIST_FOR_EACH(&t->fresh, node) {
        timer_start(t, list_entry(node, struct lease, node), t->now_us);
    }
    list_splice_back(&t->timed, &t->fresh);
    for (size_t at = 0; at < t->ages_heard.size; at += AGE_SIZE) {
        take_age(t, t->ages_heard.data + at);
    }
    buf_clear(&t->ages_heard);
    timer_wheel_advance(&t->wheel, now_us);
}

/* A timer that has run out stays in the wheel's list until its lease is renewed or removed. */
uint64_t leases_due_us(const struct state *s)
{
    const struct list_node *node = list_first(&s->leases->wheel.expired);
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
    LIST_FOR_EACH(&s->leases->wheel.expired, node) {
        const struct lease *lease = list_entry(node, struct lease, timer.node);
        ids[batch.n_ids++] = lease->id;
        keys += lease->keys_count;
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
        enc_put_u64(age + 16, (uint64_t) (t->now_us - lease->renewed_us));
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

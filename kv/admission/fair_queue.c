/*
 * fair_queue.c - see fair_queue.h.
 */
#include "kv/admission/fair_queue.h"

void fair_queue_init(struct fair_queue *q, struct fair_share *share)
{
    *q = (struct fair_queue) {.share = share};
    timer_wheel_init(&q->deadlines);
}

void fair_queue_add(struct fair_queue *q, struct fair_ticket *t, uint64_t deadline_us)
{
    round_robin_add(&t->item);
    timer_set(&q->deadlines, &t->timer, deadline_us);
    fair_hold(t->item.flow, FAIR_WAITING, 1);
    fair_hold(t->item.flow, FAIR_WAITING_BYTES, t->bytes);
    fair_count(t->item.flow, FAIR_DELAYED, 1);
    q->delayed++;
}

void fair_queue_remove(struct fair_queue *q, struct fair_ticket *t, bool served)
{
    round_robin_remove(&t->item, served ? 1 + t->bytes / FAIR_COST_BYTES : 0);
    q->lane_next = served ? t->item.lane + 1U : q->lane_next;
    timer_clear(&q->deadlines, &t->timer);
    fair_hold(t->item.flow, FAIR_WAITING, -1);
    fair_hold(t->item.flow, FAIR_WAITING_BYTES, -(int64_t) t->bytes);
}

struct fair_ticket *fair_queue_next(struct fair_queue *q, uint32_t blocked)
{
    for (uint32_t i = 0; i < FAIR_CALL_LANES; i++) {
        const enum fair_lane lane = (q->lane_next + i) % FAIR_CALL_LANES;
        if ((blocked >> lane & 1) == 0 && round_robin_waits(&q->share->root, lane)) {
            return container_of(round_robin_next(q->share, lane), struct fair_ticket, item);
        }
    }
    return NULL;
}

struct fair_ticket *fair_queue_expired(struct fair_queue *q, uint64_t now_us)
{
    timer_wheel_advance(&q->deadlines, now_us);
    struct timer *timer = timer_wheel_pop(&q->deadlines);
    return timer == NULL ? NULL : container_of(timer, struct fair_ticket, timer);
}

struct fair_ticket *fair_queue_excess(struct fair_queue *q)
{
    if (!fair_queue_overflows(q)) {
        return NULL;
    }
    const bool calls = q->share->root.held[FAIR_WAITING] > q->waiting_max;
    const struct fair_account *flow =
        fair_greediest(q->share, calls ? FAIR_WAITING : FAIR_WAITING_BYTES);
    enum fair_lane lane = FAIR_WRITE;
    while (!round_robin_waits(flow, lane)) {
        lane++;
    }
    return list_entry(list_last(&flow->turns[lane].waiting), struct fair_ticket, item.node);
}

bool fair_queue_overflows(const struct fair_queue *q)
{
    const uint64_t *held = q->share->root.held;
    return held[FAIR_WAITING] > q->waiting_max ||
           (held[FAIR_WAITING] > 1 &&
            held[FAIR_WAITING_BYTES] > q->waiting_bytes_max + q->overdraft);
}

/*
 * fair_queue.c - see fair_queue.h.
 */
#include "kv/api/share/fair_queue.h"

#include <string.h>

enum {
    QUANTUM = 4,
    REST_FACTOR = 7, /* times the duration of the call */
    STALL_MAX_US = 1000 * 1000,
    RESUME_US = 10 * 1000,
};

void fair_queue_init(struct fair_queue *q, struct fair_share *share)
{
    *q = (struct fair_queue) {.share = share, .lane_refused = FAIR_LANES};
    timer_wheel_init(&q->deadlines);
    for (size_t i = 0; i < FAIR_LANES; i++) {
        fair_window_init(&q->lanes[i].window);
    }
    q->lanes[FAIR_CONTROL].window.size = FAIR_CONTROL_WINDOW;
}

/* ---- Running calls */

static bool has_room(const struct fair_queue *q, uint32_t lane, enum fair_tier tier)
{
    const struct fair_lane_state *l = &q->lanes[lane];
    return l->loads[tier] < l->window.size || (!q->share->contended && lane != FAIR_CONTROL);
}

static void run(struct fair_queue *q, struct fair_ticket *t, enum fair_tier tier, uint64_t now_us)
{
    struct fair_lane_state *l = &q->lanes[t->lane];
    t->state = FAIR_RUNS;
    t->tier = (uint8_t) tier;
    t->generation = l->generation;
    t->began_us = now_us;
    l->loads[tier] += t->cost;
    l->moved_us = tier == FAIR_ORDINARY ? now_us : l->moved_us;
}

static inline void run_end(struct fair_queue *q, const struct fair_ticket *t)
{
    struct fair_lane_state *l = &q->lanes[t->lane];
    if (t->generation == l->generation) {
        ASSERT(l->loads[t->tier] >= t->cost);
        l->loads[t->tier] -= t->cost;
    }
}

/* ---- Waiting calls */

static void wait_begin(struct fair_queue *q, struct fair_ticket *t, bool first)
{
    struct list_node *node = &t->node;
    for (struct fair_account *a = t->flow; a != NULL; a = a->parent) {
        struct fair_turn *turn = &a->turns[t->lane];
        if (!list_node_linked(node)) {
            (first ? list_push_front : list_push_back)(&turn->waiting, node);
        }
        node = &turn->node;
    }
    t->state = FAIR_WAITS;
    q->lanes[t->lane].waiting++;
    timer_set(&q->deadlines, &t->timer, t->deadline_us);
    fair_hold(t->flow, FAIR_WAITING, 1);
    fair_hold(t->flow, FAIR_WAITING_BYTES, t->bytes);
}

/* An account keeps its credit or debt while nothing of it waits. Otherwise one with a single large
 * call at a time would never pay for it. */
static void wait_end(struct fair_queue *q, struct fair_ticket *t)
{
    list_remove(&t->node);
    for (struct fair_account *a = t->flow;
         a->parent != NULL && list_empty(&a->turns[t->lane].waiting); a = a->parent) {
        list_remove(&a->turns[t->lane].node);
    }
    q->lanes[t->lane].waiting--;
    timer_clear(&q->deadlines, &t->timer);
    fair_hold(t->flow, FAIR_WAITING, -1);
    fair_hold(t->flow, FAIR_WAITING_BYTES, -(int64_t) t->bytes);
}

static void charge(const struct fair_ticket *t, int64_t cost)
{
    t->flow->turns[t->lane].credit -= cost;
    t->flow->parent->turns[t->lane].credit -= cost;
}

/* Returns the child whose turn it is. */
static struct fair_turn *turn_next(struct fair_turn *parent)
{
    for (;;) {
        struct fair_turn *turn = list_entry(list_first(&parent->waiting), struct fair_turn, node);
        if (turn->credit > 0) {
            return turn;
        }
        turn->credit += QUANTUM;
        list_remove(&turn->node);
        list_push_back(&parent->waiting, &turn->node);
    }
}

static bool anybody_waits(const struct fair_account *account, uint8_t lane)
{
    return !list_empty(&account->turns[lane].waiting);
}

/* Returns the window that has room for a new call, or FAIR_TIERS. */
static enum fair_tier tier_for(const struct fair_queue *q, const struct fair_ticket *t)
{
    if (q->share->contended && !anybody_waits(t->flow, t->lane)) {
        if (fair_is_modest(t->flow->parent) && has_room(q, t->lane, FAIR_MODEST_PARTY)) {
            return FAIR_MODEST_PARTY;
        }
        if (fair_is_modest(t->flow) && has_room(q, t->lane, FAIR_MODEST_FLOW)) {
            return FAIR_MODEST_FLOW;
        }
    }
    return !anybody_waits(&q->share->root, t->lane) && has_room(q, t->lane, FAIR_ORDINARY)
               ? FAIR_ORDINARY
               : FAIR_TIERS;
}

/* An operator who only looks must not make the node contended. */
static uint64_t demand_of(const struct fair_ticket *t)
{
    return t->lane == FAIR_CONTROL ? 0 : t->cost;
}

bool fair_queue_enter(struct fair_queue *q, struct fair_ticket *t, uint64_t now_us)
{
    ASSERT(t->state == FAIR_OUTSIDE);
    fair_account_demand(t->flow, demand_of(t));
    fair_account_demand(t->flow->parent, demand_of(t));
    const enum fair_tier tier = tier_for(q, t);
    if (tier != FAIR_TIERS) {
        run(q, t, tier, now_us);
        return true;
    }
    q->delayed++;
    fair_count(t->flow, FAIR_DELAYED, 1);
    wait_begin(q, t, false);
    return false;
}

void fair_queue_put_back(struct fair_queue *q, struct fair_ticket *t)
{
    ASSERT(t->state == FAIR_RUNS);
    run_end(q, t);
    q->lanes[t->lane].blocked = true;
    q->lane_refused = q->lane_refused == FAIR_LANES ? t->lane : q->lane_refused;
    if (t->charged) {
        charge(t, -(int64_t) t->cost);
    } else {
        q->delayed++;
        fair_count(t->flow, FAIR_DELAYED, 1);
    }
    wait_begin(q, t, true);
}

/* It is not inlined, because its frame would make every call of an uncontended node dearer. */
__attribute__((noinline)) static void measure(struct fair_queue *q, const struct fair_ticket *t,
                                              uint64_t now_us)
{
    struct fair_lane_state *l = &q->lanes[t->lane];
    const struct fair_sample sample = {.began_us = t->began_us,
                                       .ended_us = now_us,
                                       .wall_us = now_us + q->wall_offset_us,
                                       .cost = t->cost,
                                       .load = l->loads[t->tier]};
    fair_window_measure(&l->window, &sample);
    if (t->cost > l->window.size && l->waiting > 1) {
        l->rests_until_us = now_us + u64_min(REST_FACTOR * (now_us - t->began_us), FAIR_STALL_US);
    }
}

void fair_queue_leave(struct fair_queue *q, struct fair_ticket *t, uint64_t now_us)
{
    if (t->state == FAIR_OUTSIDE) {
        return;
    }
    if (t->state == FAIR_WAITS) {
        wait_end(q, t);
    } else {
        if (q->share->contended && t->tier == FAIR_ORDINARY && t->lane != FAIR_CONTROL) {
            measure(q, t, now_us);
        }
        run_end(q, t);
    }
    t->flow->demand -= demand_of(t);
    t->flow->parent->demand -= demand_of(t);
    t->state = FAIR_OUTSIDE;
    t->charged = false;
}

/* A few calls that take very long must not keep all others of their lane waiting. */
static bool is_stalled(const struct fair_lane_state *l, uint64_t now_us)
{
    const uint64_t usual_us = u64_min(4 * l->window.base_us, STALL_MAX_US);
    return now_us >= l->moved_us + u64_max(FAIR_STALL_US, usual_us);
}

void fair_queue_resume(struct fair_queue *q, uint64_t now_us)
{
    timer_wheel_advance(&q->deadlines, now_us);
    q->lane_next = q->lane_refused == FAIR_LANES ? q->lane_next : q->lane_refused;
    q->lane_refused = FAIR_LANES;
    for (uint32_t lane = 0; lane < FAIR_LANES; lane++) {
        struct fair_lane_state *l = &q->lanes[lane];
        l->blocked = false;
        if (!has_room(q, lane, FAIR_ORDINARY) && is_stalled(l, now_us)) {
            l->generation++;
            memset(l->loads, 0, sizeof l->loads);
        }
    }
}

struct fair_ticket *fair_queue_next(struct fair_queue *q, uint64_t now_us)
{
    struct fair_account *root = &q->share->root;
    for (uint32_t i = 0; i < FAIR_LANES; i++) {
        const uint8_t lane = (uint8_t) ((q->lane_next + i) % FAIR_LANES);
        if (anybody_waits(root, lane) && !q->lanes[lane].blocked &&
            now_us >= q->lanes[lane].rests_until_us && has_room(q, lane, FAIR_ORDINARY)) {
            const struct fair_turn *flow = turn_next(turn_next(&root->turns[lane]));
            struct fair_ticket *t =
                list_entry(list_first(&flow->waiting), struct fair_ticket, node);
            wait_end(q, t);
            charge(t, t->cost);
            t->charged = true;
            run(q, t, FAIR_ORDINARY, now_us);
            q->lane_next = lane + 1U;
            return t;
        }
    }
    return NULL;
}

struct fair_ticket *fair_queue_expired(struct fair_queue *q)
{
    struct timer *timer = timer_wheel_pop(&q->deadlines);
    return timer == NULL ? NULL : container_of(timer, struct fair_ticket, timer);
}

struct fair_ticket *fair_queue_excess(struct fair_queue *q)
{
    const uint64_t *held = q->share->root.held;
    const bool calls = held[FAIR_WAITING] > q->waiting_max;
    if (!calls && (held[FAIR_WAITING_BYTES] <= q->waiting_bytes_max || held[FAIR_WAITING] == 1)) {
        return NULL;
    }
    const struct fair_account *flow =
        fair_greediest(q->share, calls ? FAIR_WAITING : FAIR_WAITING_BYTES);
    uint8_t lane = FAIR_LANES - 1; /* the control lane comes last */
    while (!anybody_waits(flow, lane)) {
        lane--;
    }
    return list_entry(list_last(&flow->turns[lane].waiting), struct fair_ticket, node);
}

uint64_t fair_queue_deadline(const struct fair_queue *q, uint64_t now_us)
{
    if (fair_queue_empty(q)) {
        return UINT64_MAX;
    }
    uint64_t at_us = now_us + RESUME_US;
    for (const struct fair_lane_state *l = q->lanes; l < q->lanes + FAIR_LANES; l++) {
        at_us = l->rests_until_us > now_us ? u64_min(at_us, l->rests_until_us) : at_us;
    }
    return at_us;
}

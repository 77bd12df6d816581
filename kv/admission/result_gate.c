/*
 * result_gate.c - see result_gate.h.
 */
#include "kv/admission/result_gate.h"

#include "base/mem.h"

enum {
    /* The pool is half of budget.writes, and the other half is its overdraft. */
    OVERDRAFT = 2,
    FREE_SHARE = 4,
    OVERDRAFT_SHARE = 16,
    /* A write reserves at most one part in this many of the pool, so it never blocks all others. A
     * result that outgrows this part is large enough for result_queue.h to limit it. */
    WRITE_SHARE = 8,
    SMALL_BYTES = 8 * 1024,
    CALL_BYTES = 1024, /* what a held write takes beside its request */
    CROWDED_BYTES = 16 * 1024,
};

static size_t pool(const struct result_gate *g)
{
    return g->budget->writes / OVERDRAFT;
}

static bool is_full(const struct result_gate *g)
{
    return g->reserved >= pool(g);
}

static bool has_share(const struct result_gate *g, struct result_account *account)
{
    const size_t free = is_full(g) ? 0 : pool(g) - g->reserved;
    return account->reserved <= free / FREE_SHARE && !g->backed_up(account);
}

static size_t reservation(const struct result_gate *g, const struct result_ticket *t)
{
    return u64_min(t->result_bytes, pool(g) / WRITE_SHARE);
}

/* The write's own size counts, so large results leave the end of the overdraft to small ones. */
static bool may_overdraw(const struct result_gate *g, const struct result_ticket *t)
{
    if (t->result_bytes > SMALL_BYTES && round_robin_waits(&g->share->root, FAIR_RESULT)) {
        return false;
    }
    const size_t own = t->account->reserved + reservation(g, t);
    return g->reserved + OVERDRAFT_SHARE * own <= g->budget->writes && !g->backed_up(t->account);
}

/* Whether holding the write would cost more memory than its result. */
static bool is_cheaper_to_pass(const struct result_gate *g, const struct result_ticket *t)
{
    return t->result_bytes <= t->request_bytes && t->account->stalled_s == 0 &&
           g->reserved < pool(g) + pool(g) / 2;
}

static void reserve(struct result_gate *g, struct result_ticket *t)
{
    t->reserved = reservation(g, t);
    t->account->reserved += t->reserved;
    g->reserved += t->reserved;
    g->count++;
}

static void unhold(struct result_gate *g, struct result_ticket *t, uint64_t cost)
{
    struct result_account *account = t->account;
    list_remove(&t->node);
    account->held_bytes -= CALL_BYTES + t->request_bytes;
    g->held_bytes -= CALL_BYTES + t->request_bytes;
    if (list_node_linked(&account->turn.node) && (cost > 0 || list_empty(&account->held))) {
        round_robin_remove(&account->turn, cost);
    }
}

bool result_gate_enter(struct result_gate *g, struct result_account *account,
                       struct result_ticket *t)
{
    ASSERT(t->account == NULL);
    t->account = account;
    const bool first =
        list_empty(&account->held) && !round_robin_waits(&g->share->root, FAIR_RESULT);
    if ((first && !is_full(g) && has_share(g, account)) || may_overdraw(g, t) ||
        is_cheaper_to_pass(g, t)) {
        reserve(g, t);
        return true;
    }
    list_push_back(&account->held, &t->node);
    account->held_bytes += CALL_BYTES + t->request_bytes;
    g->held_bytes += CALL_BYTES + t->request_bytes;
    result_gate_offer(g, account);
    return false;
}

void result_gate_leave(struct result_gate *g, struct result_ticket *t)
{
    if (list_node_linked(&t->node)) {
        unhold(g, t, 0);
    } else {
        ASSERT(t->account->reserved >= t->reserved);
        t->account->reserved -= t->reserved;
        g->reserved -= t->reserved;
        g->count--;
    }
    t->account = NULL;
}

void result_gate_offer(struct result_gate *g, struct result_account *account)
{
    if (!list_empty(&account->held) && !list_node_linked(&account->turn.node) &&
        has_share(g, account)) {
        account->turn.lane = FAIR_RESULT;
        round_robin_add(&account->turn);
    }
}

static struct result_ticket *oldest(const struct result_account *account)
{
    return list_entry(list_first(&account->held), struct result_ticket, node);
}

static struct result_ticket *release(struct result_gate *g, struct result_ticket *t, uint64_t cost)
{
    unhold(g, t, cost);
    reserve(g, t);
    return t;
}

struct result_ticket *result_gate_overdraw(struct result_gate *g, struct result_account *account)
{
    if (list_empty(&account->held) || !may_overdraw(g, oldest(account))) {
        return NULL;
    }
    return release(g, oldest(account), 0);
}

struct result_ticket *result_gate_next(struct result_gate *g)
{
    struct result_account *account =
        container_of(round_robin_next(g->share, FAIR_RESULT), struct result_account, turn);
    if (!has_share(g, account)) {
        round_robin_remove(&account->turn, 0);
        return NULL;
    }
    struct result_ticket *t = release(g, oldest(account), ROUND_ROBIN_QUANTUM);
    result_gate_offer(g, account);
    return t;
}

bool result_gate_due(const struct result_gate *g)
{
    return round_robin_waits(&g->share->root, FAIR_RESULT) && !is_full(g);
}

static bool is_congested(const struct result_gate *g)
{
    return g->held_bytes > g->budget->held / 4;
}

bool result_gate_crowded(const struct result_gate *g, const struct result_account *account)
{
    return account->held_bytes > CROWDED_BYTES && is_congested(g);
}

bool result_gate_evicts(const struct result_gate *g, const struct result_account *account)
{
    const bool blocks_results = account->reserved > 0 && g->reserved > pool(g) / 4 * 3;
    return account->stalled_s >= g->stalled_s_max &&
           (blocks_results || result_gate_crowded(g, account));
}

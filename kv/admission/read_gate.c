/*
 * read_gate.c - see read_gate.h.
 */
#include "kv/admission/read_gate.h"

void read_gate_init(struct read_gate *g)
{
    list_init(&g->inflating);
    list_init(&g->followed);
    list_init(&g->turns);
}

static struct grpc_partial partial_of(const struct gate_entry *e)
{
    struct grpc_partial p = e->grpc == NULL ? (struct grpc_partial) {0} : grpc_partial(e->grpc);
    p.bytes += e->json_bytes;
    p.granted += e->json_granted ? 1 : 0;
    p.waiting = p.waiting || (e->json_bytes > 0 && !e->json_granted);
    return p;
}

/* Whether the requests in the fair_queue take more than this many eighths of their limit. */
static bool queue_exceeds(const struct read_gate *g, uint64_t eighths)
{
    return g->queue->share->root.held[FAIR_WAITING_BYTES] * 8 >
           g->queue->waiting_bytes_max * eighths;
}

/* Ends the entry's turn, or its wait for one. */
static void leave(struct read_gate *g, struct gate_entry *e)
{
    if (list_node_linked(&e->wait.node)) {
        round_robin_remove(&e->wait, 0);
    }
    if (list_node_linked(&e->turn)) {
        list_remove(&e->turn);
        g->turns_count--;
    }
    e->turn_granted = 0;
}

/* One of the entry's requests has just been granted. */
static void turn_begin(struct read_gate *g, struct gate_entry *e, uint64_t now_us)
{
    list_push_back(&g->turns, &e->turn);
    g->turns_count++;
    e->turn_granted = partial_of(e).granted;
    e->turn_us = g->began_us = now_us;
    g->wake(e);
}

/* What the partial requests of a connection may take without a turn. Parties get equal parts, and
 * all parts together are too little to keep memory scarce. */
static size_t allowance(const struct read_gate *g, const struct gate_entry *e)
{
    return g->budget->partial / 2 / map_size(&g->queue->share->parties) /
           u64_max(1, e->flow->parent->held[FAIR_CONNECTIONS]);
}

/* Gives the entry the place that its requests call for while memory is scarce. */
static void follow(struct read_gate *g, struct gate_entry *e, uint64_t now_us)
{
    const struct grpc_partial p = partial_of(e);
    if (!list_node_linked(&e->followed)) {
        list_push_back(&g->followed, &e->followed);
    }
    if (p.granted < e->turn_granted) {
        leave(g, e);
        /* What was in flight when the windows shrank has to be completed too, or else each turn
         * would leave more behind. */
        if (e->grpc != NULL && grpc_grant(e->grpc, GRPC_RATION)) {
            turn_begin(g, e, now_us);
        }
    }
    if (e->turn_granted > 0) {
        return;
    }
    const bool waits = p.waiting && p.bytes > allowance(g, e);
    const bool changes = waits != list_node_linked(&e->wait.node);
    if (changes && waits) {
        e->wait = (struct round_robin_item) {.flow = e->flow, .lane = FAIR_UPLOAD};
        round_robin_add(&e->wait);
    } else if (changes) {
        leave(g, e);
    }
    if ((e->grpc != NULL && grpc_ration(e->grpc, waits)) || changes) {
        g->wake(e);
    }
}

void read_gate_count(struct read_gate *g, struct gate_entry *e, uint64_t now_us)
{
    const size_t bytes = partial_of(e).bytes;
    if (e->grpc != NULL && grpc_inflating(e->grpc) && !list_node_linked(&e->inflating)) {
        list_push_back(&g->inflating, &e->inflating);
    }
    g->bytes += bytes - e->bytes;
    e->bytes = bytes;
    g->scarce = g->scarce || g->bytes > g->budget->partial || queue_exceeds(g, 4);
    if (g->scarce) {
        follow(g, e, now_us);
    }
}

void read_gate_json(struct gate_entry *e, size_t before, size_t after)
{
    before = before >= GRPC_RATION ? before : 0;
    after = after >= GRPC_RATION ? after : 0;
    e->json_bytes += after - before;
    e->json_granted = e->json_granted && after >= before;
}

void read_gate_remove(struct read_gate *g, struct gate_entry *e)
{
    if (list_node_linked(&e->inflating)) {
        list_remove(&e->inflating);
    }
    if (list_node_linked(&e->followed)) {
        list_remove(&e->followed);
    }
    leave(g, e);
    g->bytes -= e->bytes;
}

/* The first entry keeps its place until its message is done, so no other is half inflated. */
struct gate_entry *read_gate_inflate(struct read_gate *g, int *ret_err)
{
    if (list_empty(&g->inflating) || g->inflate_budget == 0) {
        return NULL;
    }
    struct gate_entry *e = list_entry(list_first(&g->inflating), struct gate_entry, inflating);
    bool done = false;
    *ret_err = grpc_inflate(e->grpc, &done);
    if (done) {
        list_remove(&e->inflating);
    }
    return e;
}

bool read_gate_overdrawn(const struct read_gate *g)
{
    const struct fair_account *root = &g->queue->share->root;
    const bool large = root->held[FAIR_WAITING_BYTES] > root->held[FAIR_WAITING] * GRPC_RATION;
    return g->queue->overdraft > 0 && large && queue_exceeds(g, 8) &&
           round_robin_waits(root, FAIR_UPLOAD);
}

/* Small requests can keep the queue long forever, so a long queue only slows the turns down,
 * unless large requests have overdrawn it. */
static uint64_t next_turn_at_us(const struct read_gate *g)
{
    if (!round_robin_waits(&g->queue->share->root, FAIR_UPLOAD) || read_gate_overdrawn(g) ||
        g->turns_count >= u64_max(1, g->budget->turns / g->turn_bytes)) {
        return UINT64_MAX;
    }
    return queue_exceeds(g, 4) ? g->began_us + GATE_TURN_US : 0;
}

static uint64_t overdue_at_us(const struct read_gate *g)
{
    if (list_empty(&g->turns)) {
        return UINT64_MAX;
    }
    const uint64_t began_us = list_entry(list_first(&g->turns), struct gate_entry, turn)->turn_us;
    return u64_max(began_us, g->overdue_us) + GATE_TURN_US;
}

static bool scarcity_is_over(const struct read_gate *g)
{
    return g->scarce && g->bytes <= g->budget->partial / 2 && !queue_exceeds(g, 2);
}

void read_gate_work(struct read_gate *g, uint64_t now_us)
{
    struct gate_entry *e;
    g->scarce = g->scarce && !scarcity_is_over(g);
    while (!g->scarce && !list_empty(&g->followed)) {
        e = list_entry(list_pop_front(&g->followed), struct gate_entry, followed);
        leave(g, e);
        if (e->grpc != NULL) {
            (void) grpc_ration(e->grpc, false); /* it is woken anyway */
        }
        g->wake(e);
    }
    if (now_us >= overdue_at_us(g)) {
        e = list_entry(list_first(&g->turns), struct gate_entry, turn);
        g->overdue_us = now_us;
        leave(g, e);
        follow(g, e, now_us);
    }
    while (now_us >= next_turn_at_us(g)) {
        e = container_of(round_robin_next(g->queue->share, FAIR_UPLOAD), struct gate_entry, wait);
        round_robin_remove(&e->wait, ROUND_ROBIN_QUANTUM);
        e->json_granted = e->json_bytes > 0;
        if ((e->grpc != NULL && grpc_grant(e->grpc, 0)) || e->json_granted) {
            turn_begin(g, e, now_us);
        } else { /* its call has ended since it was counted */
            g->wake(e);
        }
    }
}

uint64_t read_gate_deadline(const struct read_gate *g)
{
    const bool due = !list_empty(&g->inflating) || scarcity_is_over(g);
    return due ? 0 : u64_min(next_turn_at_us(g), overdue_at_us(g));
}

bool read_gate_closed(const struct read_gate *g, const struct gate_entry *e)
{
    const uint64_t waiting = g->queue->share->root.held[FAIR_WAITING];
    const bool fills_queue = e->flow->held[FAIR_WAITING] > 0 &&
                             (waiting * 8 > g->queue->waiting_max * 7 || queue_exceeds(g, 7));
    const bool awaits_turn = list_node_linked(&e->wait.node) && partial_of(e).granted == 0;
    return list_node_linked(&e->inflating) || ((fills_queue || awaits_turn) && e->renewals == 0);
}

/* Each connection is read once before it is known to bring a large request. */
size_t read_gate_size(const struct read_gate *g, const struct gate_entry *e, size_t size)
{
    if (!g->scarce || partial_of(e).granted > 0) {
        return size;
    }
    return u64_min(size, u64_max(GRPC_RATION, allowance(g, e) / 4));
}

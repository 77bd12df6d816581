/*
 * api_intake.c - see api_intake.h.
 */
#include "kv/api/share/api_intake.h"

#include "kv/api/api_internal.h"

void api_intake_init(struct api *a)
{
    list_init(&a->intake.inflating);
    list_init(&a->intake.waiting);
    list_init(&a->intake.turns);
    a->options.grpc.inflate_budget = &a->intake.inflate_budget;
}

void api_intake_tick(struct api *a)
{
    a->intake.inflate_budget = INTAKE_INFLATE_BYTES;
}

/* ---- gzip */

void api_intake_fed(struct api_connection *c)
{
    if (c->grpc != NULL && grpc_inflating(c->grpc) && !list_node_linked(&c->intake.inflating)) {
        list_push_back(&c->api->intake.inflating, &c->intake.inflating);
    }
}

/* The first connection keeps its place until its message is done, so no other is half inflated. */
static void inflate_work(struct api_intake *in)
{
    while (!list_empty(&in->inflating) && in->inflate_budget > 0) {
        struct api_connection *c =
            list_entry(list_first(&in->inflating), struct api_connection, intake.inflating);
        bool done = false;
        api_connection_took(c, grpc_inflate(c->grpc, &done));
        if (done) {
            list_remove(&c->intake.inflating);
            api_intake_fed(c);
        }
    }
}

/* ---- Partial requests */

static struct api_connection *connection_of(struct list_node *node)
{
    return list_entry(node, struct api_connection, intake.node);
}

static struct grpc_partial partial_of(const struct api_connection *c)
{
    struct grpc_partial p = c->grpc == NULL ? (struct grpc_partial) {0} : grpc_partial(c->grpc);
    p.bytes += c->intake.json_bytes;
    p.granted += c->intake.json_granted ? 1 : 0;
    p.waiting = p.waiting || (c->intake.json_bytes > 0 && !c->intake.json_granted);
    return p;
}

void api_intake_json(struct api_connection *c, size_t before, size_t after)
{
    before = before >= GRPC_RATION ? before : 0;
    after = after >= GRPC_RATION ? after : 0;
    c->intake.json_bytes += after - before;
    c->intake.json_granted = c->intake.json_granted && after >= before;
}

/* Ends its turn, or its wait. */
static void leave(struct api_connection *c)
{
    if (list_node_linked(&c->intake.node)) {
        list_remove(&c->intake.node);
    }
    c->api->intake.turns_count -= c->intake.turn_granted > 0 ? 1 : 0;
    c->intake.turn_granted = 0;
}

/* One of its requests has just been granted. */
static void turn_begin(struct api_connection *c)
{
    struct api_intake *in = &c->api->intake;
    leave(c);
    list_push_back(&in->turns, &c->intake.node);
    in->turns_count++;
    c->intake.turn_granted = partial_of(c).granted;
    c->intake.turn_us = in->began_us = c->api->node.clock_us;
    api_mark_dirty(c);
}

/* What the partial requests of a connection may take without a turn. Parties get equal parts, and
 * all parts together are too little to keep memory scarce. */
static size_t allowance(const struct api_connection *c)
{
    const struct api *a = c->api;
    return a->options.bytes_max / 8 / map_size(&a->share.accounts.parties) /
           u64_max(1, api_party_connections(c));
}

/* Gives the connection the place that its requests call for while memory is scarce. */
static void follow(struct api_connection *c)
{
    const struct grpc_partial p = partial_of(c);
    if (p.granted < c->intake.turn_granted) {
        leave(c);
        /* What was in flight when the windows shrank has to be completed too, or else each turn
         * would leave more behind. */
        if (c->grpc != NULL && grpc_grant(c->grpc, GRPC_RATION)) {
            turn_begin(c);
        }
    }
    if (c->intake.turn_granted > 0) {
        return;
    }
    const bool waits = p.waiting && p.bytes > allowance(c);
    if (waits && !list_node_linked(&c->intake.node)) {
        list_push_back(&c->api->intake.waiting, &c->intake.node);
        api_mark_dirty(c);
    } else if (!waits && list_node_linked(&c->intake.node)) {
        leave(c);
        api_mark_dirty(c);
    }
    if (c->grpc != NULL && grpc_ration(c->grpc, waits)) {
        api_mark_dirty(c);
    }
}

/* Whether so many complete requests wait for the replica that more would soon be refused. */
static bool queue_is_long(const struct api *a)
{
    return a->share.accounts.root.held[FAIR_WAITING_BYTES] > a->share.queue.waiting_bytes_max / 2;
}

void api_intake_count(struct api_connection *c)
{
    struct api_intake *in = &c->api->intake;
    const size_t bytes = partial_of(c).bytes;
    in->bytes += bytes - c->intake.bytes;
    c->intake.bytes = bytes;
    in->scarce = in->scarce || in->bytes > c->api->options.bytes_max / 4 || queue_is_long(c->api);
    if (in->scarce) {
        follow(c);
    }
}

/* A client with many connections must not keep one with few waiting behind all of them. */
static struct api_connection *next_waiting(struct api_intake *in)
{
    struct api_connection *next = connection_of(list_first(&in->waiting));
    in->oldest_next = !in->oldest_next;
    if (!in->oldest_next) {
        LIST_FOR_EACH(&in->waiting, node) {
            struct api_connection *c = connection_of(node);
            next = api_party_connections(c) < api_party_connections(next) ? c : next;
        }
    }
    return next;
}

/* The turns together may add an eighth of bytes_max. Small requests can keep the queue long for
 * ever, so it only slows the turns down. */
static uint64_t next_turn_at_us(const struct api *a)
{
    const size_t turn_bytes = (size_t) a->options.grpc.message_max + a->options.grpc.window;
    if (list_empty(&a->intake.waiting) ||
        a->intake.turns_count >= u64_max(1, a->options.bytes_max / 8 / turn_bytes)) {
        return UINT64_MAX;
    }
    return queue_is_long(a) ? a->intake.began_us + INTAKE_TURN_US : 0;
}

static uint64_t overdue_at_us(const struct api_intake *in)
{
    if (list_empty(&in->turns)) {
        return UINT64_MAX;
    }
    const uint64_t began_us = connection_of(list_first(&in->turns))->intake.turn_us;
    return u64_max(began_us, in->overdue_us) + INTAKE_TURN_US;
}

static void turns_work(struct api *a)
{
    struct api_intake *in = &a->intake;
    if (a->node.clock_us >= overdue_at_us(in)) {
        struct api_connection *c = connection_of(list_first(&in->turns));
        in->overdue_us = a->node.clock_us;
        leave(c);
        follow(c);
    }
    while (a->node.clock_us >= next_turn_at_us(a)) {
        struct api_connection *c = next_waiting(in);
        const bool granted = c->grpc != NULL && grpc_grant(c->grpc, 0);
        c->intake.json_granted = c->intake.json_bytes > 0;
        if (granted || c->intake.json_granted) {
            turn_begin(c);
        } else { /* its call has ended since it was counted */
            leave(c);
            api_mark_dirty(c);
        }
    }
}

static bool scarcity_is_over(const struct api *a)
{
    return a->intake.scarce && a->intake.bytes <= a->options.bytes_max / 8 &&
           a->share.accounts.root.held[FAIR_WAITING_BYTES] <= a->share.queue.waiting_bytes_max / 4;
}

static void scarcity_end(struct api *a)
{
    a->intake.scarce = false;
    LIST_FOR_EACH(&a->connections, node) {
        struct api_connection *c = list_entry(node, struct api_connection, node);
        leave(c);
        if (c->grpc != NULL) {
            (void) grpc_ration(c->grpc, false); /* it becomes dirty anyway */
        }
        api_mark_dirty(c);
    }
}

/* ---- Both */

void api_intake_work(struct api *a)
{
    inflate_work(&a->intake);
    if (scarcity_is_over(a)) {
        scarcity_end(a);
    } else if (a->intake.scarce) {
        turns_work(a);
    }
}

uint64_t api_intake_deadline(const struct api *a)
{
    const bool due = !list_empty(&a->intake.inflating) || scarcity_is_over(a);
    return due ? 0 : u64_min(next_turn_at_us(a), overdue_at_us(&a->intake));
}

void api_intake_disconnect(struct api_connection *c)
{
    if (list_node_linked(&c->intake.inflating)) {
        list_remove(&c->intake.inflating);
    }
    leave(c);
    c->api->intake.bytes -= c->intake.bytes;
}

bool api_intake_paused(const struct api_connection *c)
{
    return list_node_linked(&c->intake.inflating) ||
           (list_node_linked(&c->intake.node) && partial_of(c).granted == 0 &&
            !c->flow->has_exempt);
}

/* Each connection is read once before it is known to bring a large request. */
size_t api_connection_read_size(const struct api_connection *c, size_t size)
{
    if (!c->api->intake.scarce || partial_of(c).granted > 0) {
        return size;
    }
    return u64_min(size, u64_max(GRPC_RATION, allowance(c) / 4));
}

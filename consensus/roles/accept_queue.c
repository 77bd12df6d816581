/*
 * accept_queue.c - proposals on their way to the other acceptors. See accept_queue.h.
 */
#include "consensus/roles/accept_queue.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "consensus/reach.h"

enum {
    ENTRIES_MAX = 4096,    /* in one message */
    TIMEOUTS_OLD_MAX = 16, /* the longest pause between two repetitions for a node of 1.0.0 */
};

static struct accept_item *item_of(struct list_node *node)
{
    /* NOLINTNEXTLINE(bugprone-casting-through-void): that is how list_entry works. */
    return node == NULL ? NULL : list_entry(node, struct accept_item, node);
}

static void item_free(const struct list *items, struct accept_item *item)
{
    list_remove(&item->node);
    ASSERT(items->head.next != &item->node); /* the static analyzer cannot work that out */
    value_unref(item->entry.value);
    free(item);
}

static void items_free(struct list *items)
{
    LIST_FOR_EACH_SAFE(items, node, after) {
        item_free(items, item_of(node));
    }
}

void accept_queue_init(struct accept_queue *q)
{
    for (uint32_t rank = 0; rank < NODES_MAX; rank++) {
        q->peers[rank] = (struct accept_peer) {0};
        list_init(&q->peers[rank].waiting);
        list_init(&q->peers[rank].flying);
    }
}

void accept_queue_clear(struct accept_queue *q)
{
    for (uint32_t rank = 0; rank < NODES_MAX; rank++) {
        items_free(&q->peers[rank].waiting);
        items_free(&q->peers[rank].flying);
    }
}

void accept_queue_add(struct accept_queue *q, struct engine *e, const struct entry *entry)
{
    for (uint32_t rank = 0; rank < e->options.members.count; rank++) {
        if ((int) rank != e->self_rank) {
            struct accept_item *item = xmalloc(sizeof *item);
            *item = (struct accept_item) {.entry = *entry, .added_us = e->now_us};
            item->entry.value = value_ref(entry->value);
            list_push_back(&q->peers[rank].waiting, &item->node);
        }
    }
}

static void items_withdraw(struct list *items, uint64_t index)
{
    LIST_FOR_EACH(items, node) {
        item_of(node)->withdrawn |= item_of(node)->entry.index == index;
    }
}

void accept_queue_withdraw(struct accept_queue *q, const struct engine *e, uint64_t index)
{
    for (uint32_t rank = 0; rank < e->options.members.count; rank++) {
        items_withdraw(&q->peers[rank].waiting, index);
        items_withdraw(&q->peers[rank].flying, index);
    }
}

static bool is_chosen(const struct log *l, uint64_t index)
{
    const struct slot *s = log_slot(l, index);
    return index <= log_commit(l) || (s != NULL && s->state == SLOT_CHOSEN);
}

/* Whether the proposal is useless: given up, or its slot is chosen under another ballot. */
static bool is_obsolete(const struct log *l, const struct accept_item *item)
{
    const struct slot *s = log_slot(l, item->entry.index);
    if (s == NULL) {
        return item->withdrawn || item->entry.index <= log_commit(l);
    }
    return item->withdrawn || (s->state == SLOT_CHOSEN && s->epoch != item->entry.epoch);
}

/* Drops the chosen proposals at the front of the queue. */
static void drop_chosen(struct accept_peer *peer, const struct log *l)
{
    LIST_FOR_EACH_SAFE(&peer->waiting, node, after) {
        if (!is_chosen(l, item_of(node)->entry.index) && !item_of(node)->withdrawn) {
            return;
        }
        item_free(&peer->waiting, item_of(node));
    }
}

/* An ACCEPT without entries under the ballot of this item, with the next serial number. */
static struct message *accept_new(struct accept_queue *q, const struct engine *e, uint32_t rank,
                                  const struct accept_item *item)
{
    struct message *m = message_new(MSG_PAXOS_ACCEPT, e->options.members.ids[rank]);
    m->epoch = item->entry.epoch;
    m->commit = log_commit(e->log);
    m->ctx = ++q->peers[rank].serial;
    return m;
}

static void accept_add(struct message *m, const struct entry *entry)
{
    m->pos.index = m->entries_count == 0 ? entry->index : m->pos.index;
    m->last = entry->index;
    message_add_entry(m, entry);
}

/* Moves proposals that were added by `added_us` from the front of the queue into one message. */
static struct message *take_waiting(struct accept_queue *q, struct engine *e, uint32_t rank,
                                    uint64_t added_us)
{
    struct accept_peer *peer = &q->peers[rank];
    struct flow *flow = &e->flows[rank];
    if (list_empty(&peer->flying)) {
        flow_reset(flow); /* accept_queue_clear leaves the flow alone */
    }
    uint64_t room = u64_min(flow_message_room(flow), e->options.message_bytes_max);
    struct message *m = NULL;
    LIST_FOR_EACH_SAFE(&peer->waiting, node, after) {
        struct accept_item *item = item_of(node);
        const struct entry *entry = &item->entry;
        if (is_obsolete(e->log, item)) {
            item_free(&peer->waiting, item);
            continue;
        }
        bool fits = m == NULL ? room > 0
                              : entry->epoch == m->epoch && entry->index > m->last &&
                                    m->entries_count < ENTRIES_MAX &&
                                    m->bytes + entry->value->bytes.size <= room;
        if (!fits || item->added_us > added_us) {
            break;
        }
        m = m != NULL ? m : accept_new(q, e, rank, item);
        accept_add(m, entry);
        item->serial = m->ctx;
        list_remove(node);
        list_push_back(&peer->flying, node);
    }
    if (m != NULL) {
        flow_sent(flow, e->now_us, (struct flow_message) {.position = m->ctx, .bytes = m->bytes});
    }
    return m;
}

/* Takes the oldest proposals out of flight while they are chosen. A node of 1.0.0 answers no probe,
 * and no accept for a slot that it has trimmed, so they would fill the window forever. */
static void forget_chosen(struct accept_peer *peer, const struct log *l, struct flow *flow)
{
    bool forgot = false;
    LIST_FOR_EACH_SAFE(&peer->flying, node, after) {
        if (!is_chosen(l, item_of(node)->entry.index)) {
            break;
        }
        item_free(&peer->flying, item_of(node));
        forgot = true;
    }
    if (forgot) {
        const struct accept_item *oldest = item_of(list_first(&peer->flying));
        flow_lost_to(flow, oldest == NULL ? peer->serial : oldest->serial - 1);
    }
}

static struct message *take_probe(struct accept_queue *q, struct engine *e, uint32_t rank)
{
    struct accept_peer *peer = &q->peers[rank];
    const struct accept_item *oldest = item_of(list_first(&peer->flying));
    if (oldest == NULL || !flow_probe(&e->flows[rank], e->now_us)) {
        return NULL;
    }
    struct message *m = accept_new(q, e, rank, oldest);
    if (peer->ignores_probes && reach_heard(e, rank)) {
        uint64_t count = ++peer->timeouts;
        if ((count & (count - 1)) == 0 || count % TIMEOUTS_OLD_MAX == 0) {
            accept_add(m, &oldest->entry);
        }
        forget_chosen(peer, e->log, &e->flows[rank]);
    }
    return m;
}

struct message *accept_queue_next(struct accept_queue *q, struct engine *e, uint32_t rank)
{
    struct accept_peer *peer = &q->peers[rank];
    const struct accept_item *first = item_of(list_first(&peer->waiting));
    if (first == NULL) {
        return take_probe(q, e, rank);
    }
    bool pulls = engine_pull_progress(e, e->options.members.ids[rank]).open;
    if (is_chosen(e->log, first->entry.index) &&
        (pulls || first->entry.index < log_mem_first(e->log) || !reach_heard(e, rank))) {
        drop_chosen(peer, e->log);
    }
    /* A peer that pulls gets each value that way, unless a quorum seems to need its vote. */
    uint64_t hold_us = pulls ? flow_timeout_us(&e->flows[rank]) + e->options.resend_us : 0;
    struct message *m = take_waiting(q, e, rank, e->now_us - u64_min(e->now_us, hold_us));
    return m != NULL ? m : take_probe(q, e, rank);
}

/* Takes the proposals that this ACCEPTED has overtaken out of flight, because they or their answers
 * are lost. Those that are still needed go back to the front of the queue. */
static void requeue_lost(struct accept_peer *peer, struct engine *e, struct flow *flow,
                         const struct message *accepted)
{
    /* An acceptor whose log is full answers only probes, and would ignore each copy as well. */
    bool takes_values = accepted->last != 0;
    struct list_node *front = peer->waiting.head.next;
    uint64_t lost = 0;
    bool kept = false;
    LIST_FOR_EACH_SAFE(&peer->flying, node, after) {
        struct accept_item *item = item_of(node);
        if (item->serial >= accepted->ctx) {
            break;
        }
        lost = item->serial;
        if (is_chosen(e->log, item->entry.index) && !takes_values) {
            item_free(&peer->flying, item); /* if the peer lacks the value, its learner asks */
        } else if (accepted->reject) {
            kept = true; /* N1: it stays in flight, so probes go on until the peer has room */
        } else {
            list_remove(node);
            list_insert_between(front->prev, node, front);
        }
    }
    if (lost != 0 && !kept) {
        flow_lost_to(flow, lost);
    }
}

static void on_answer(struct accept_peer *peer, struct engine *e, struct flow *flow,
                      const struct message *m)
{
    LIST_FOR_EACH_SAFE(&peer->flying, node, after) {
        struct accept_item *item = item_of(node);
        if (m->ctx != 0 && item->serial > m->ctx) {
            break;
        }
        /* An acceptor does not vote in a slot that it has committed. */
        if (item->entry.index <= m->commit ||
            (item->entry.epoch == m->epoch && item->entry.index >= m->pos.index &&
             item->entry.index <= m->last)) {
            item_free(&peer->flying, item);
        }
    }
    /* A refusal does not wait for the disk, so it may overtake earlier answers. */
    if (m->type == MSG_PAXOS_ACCEPTED && m->ctx <= peer->serial) {
        requeue_lost(peer, e, flow, m);
    }
    const struct accept_item *oldest = item_of(list_first(&peer->flying));
    uint64_t answered = oldest == NULL ? peer->serial : oldest->serial - 1;
    flow_acked(flow, (struct flow_ack) {.position = answered, .now_us = e->now_us});
    peer->timeouts = 0;
    e->flush_wanted |= !list_empty(&peer->waiting);
}

void accept_queue_hear(struct accept_queue *q, struct engine *e, const struct message *m)
{
    /* CHOSEN is an answer if it has the serial number of a request, and otherwise a notice. */
    bool answer = m->type == MSG_PAXOS_ACCEPTED || (m->type == MSG_PAXOS_NACK && !m->reject) ||
                  (m->type == MSG_PAXOS_CHOSEN && m->ctx != 0);
    bool values = m->type == MSG_PAXOS_CHOSEN && m->entries_count > 0;
    if (m->from == e->options.self || (!answer && !values && m->type != MSG_PAXOS_HEARTBEAT)) {
        return;
    }
    int rank = membership_rank(&e->options.members, m->from);
    ASSERT(rank >= 0);
    for (uint32_t k = 0; values && k < m->entries_count; k++) {
        items_withdraw(&q->peers[rank].flying, m->entries[k].index);
    }
    if (m->type == MSG_PAXOS_HEARTBEAT) {
        q->peers[rank].ignores_probes = m->hint.index == 0;
    } else if (answer && !list_empty(&q->peers[rank].flying)) {
        on_answer(&q->peers[rank], e, &e->flows[rank], m);
    }
}

/* The lowest slot on its way to the peer. A proposal that is sent again flies after later ones. */
static uint64_t first_index(const struct accept_peer *peer)
{
    const struct accept_item *next = item_of(list_first(&peer->waiting));
    uint64_t first = next == NULL ? LOG_INDEX_MAX : next->entry.index;
    LIST_FOR_EACH(&peer->flying, node) {
        first = u64_min(first, item_of(node)->entry.index);
    }
    return first;
}

void accept_queue_send_heartbeats(const struct accept_queue *q, struct engine *e,
                                  const struct message *heartbeat)
{
    for (uint32_t rank = 0; rank < e->options.members.count; rank++) {
        if ((int) rank == e->self_rank) {
            continue;
        }
        struct message *m = message_copy(heartbeat);
        m->to = e->options.members.ids[rank];
        m->hint.index = first_index(&q->peers[rank]);
        engine_send_now(e, m);
    }
}

void accept_queue_tick(const struct accept_queue *q, struct engine *e)
{
    for (uint32_t rank = 0; rank < e->options.members.count; rank++) {
        e->flush_wanted |= !list_empty(&q->peers[rank].waiting) && flow_room(&e->flows[rank]) > 0;
    }
    e->flush_wanted |= e->now_us >= accept_queue_deadline(q, e);
}

uint64_t accept_queue_deadline(const struct accept_queue *q, const struct engine *e)
{
    uint64_t due_us = UINT64_MAX;
    for (uint32_t rank = 0; rank < e->options.members.count; rank++) {
        if (!list_empty(&q->peers[rank].flying)) {
            due_us = u64_min(due_us, flow_deadline(&e->flows[rank]));
        }
    }
    return due_us;
}

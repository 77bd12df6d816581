/*
 * replica_write.c - commands into batches, batches to the engine or to the leader, and again.
 *
 * A batch goes at the end of the turn if there is room for one more value, so under light load a
 * command goes at once, and while the window is full batches grow. Once it was sent it is never
 * given up: nobody can know that it will not be applied, and a hole in our session's sequences
 * would narrow the session's window for ever. Memory is bounded because its bytes count against
 * call_bytes_max until it is applied.
 *
 * The node's own commands, lease renewals above all, form urgent batches. These overtake the
 * clients' writes in this node's queue, on the link to the leader and in the leader's queue.
 *
 * Forwarded batches share a window (consensus/flow.h), and a batch leaves it when it is applied
 * here. A batch is sent again if the leader changes or refuses it, or if it is overdue and
 * something that was forwarded after it has been applied. Otherwise its timer only forwards a
 * probe. That is a batch with one empty command, whose sequence lies beyond any session's window:
 * a leader of any version proposes it, and every node skips it as a duplicate
 * (kv/state/session/session.h).
 *
 * Not here: what a command means (kv/state/), and how a value gets chosen (consensus/).
 */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

enum {
    URGENT_BYTES_MAX = 64 * 1024, /* a larger batch waits like any other */
    URGENT_IN_A_ROW_MAX = 8,      /* then writes get a turn, so that renewals cannot starve them */
    URGENT_SEQUENCES = 2048,      /* beyond SEQUENCES_MAX, which writes cannot use up */
};

STATIC_ASSERT(SEQUENCES_MAX + URGENT_SEQUENCES < SESSION_WINDOW, "sessions know all duplicates");

void replica_writes_init(struct replica *r)
{
    for (uint32_t i = 0; i < ARRAY_SIZE(r->queues); i++) {
        struct write_queue *q = &r->queues[i];
        list_init(&q->batches);
        list_init(&q->due);
        list_init(&q->forwards);
        value_builder_init(&q->builder, r->options.batch_bytes_max, r->options.batch_commands_max);
    }
    list_init(&r->sent);
    list_init(&r->batches_free);
}

/* Batches. */

static struct batch *batch_new(struct replica *r)
{
    struct list_node *node = list_pop_front(&r->batches_free);
    struct batch *b;
    if (node == NULL) {
        b = xcalloc(1, sizeof *b);
    } else {
        b = list_entry(node, struct batch, node);
        *b = (struct batch){.calls = b->calls, .capacity = b->capacity};
    }
    b->id = ++r->batch_id;
    b->timer.kind = TIMER_BATCH;
    replica_stages_start(r, &b->stages, STAGE_QUEUE);
    b->first_sequence = r->sequence_next + r->sequence_queued;
    return b;
}

/* The batch is in no list or index any more. */
static void batch_recycle(struct replica *r, struct batch *b)
{
    ASSERT(!list_node_linked(&b->node));
    ASSERT(!timer_is_set(&b->timer));
    ASSERT(r->call_bytes >= b->bytes);
    r->call_bytes -= b->bytes;
    value_unref(b->value);
    b->value = NULL;
    list_push_front(&r->batches_free, &b->node);
}

/* No more commands: what was built becomes the value. */
static void batch_close(struct replica *r, struct batch *b)
{
    if (b->state != BATCH_OPEN) {
        return;
    }
    struct write_queue *q = &r->queues[b->urgent];
    ASSERT(q->open == b);
    b->value = value_builder_detach(&q->builder);
    ASSERT(b->value != NULL);
    b->state = BATCH_QUEUED;
    q->open = NULL;
}

/* A batch takes at most a quarter of the window. So a slow link stays evenly busy, and an urgent
 * batch does not wait long behind it. */
static bool batch_fits_window(const struct replica *r, uint64_t bytes)
{
    if (bytes <= FLOW_WINDOW_MIN / 4) {
        return true;
    }
    bool forwards = r->forwarding.to != 0 && r->forwarding.to != r->self;
    return bytes <= (forwards ? r->forwarding.flow.window : consensus_window(r->consensus)) / 4;
}

/* The batch that the next command goes into. */
static struct batch *batch_open(struct replica *r, size_t size, bool urgent)
{
    struct write_queue *q = &r->queues[urgent];
    if (q->open != NULL && (!value_builder_fits(&q->builder, size) ||
                            !batch_fits_window(r, q->builder.buf.size + size))) {
        batch_close(r, q->open);
    }
    if (q->open == NULL) {
        q->open = batch_new(r);
        q->open->urgent = urgent;
        list_push_back(&q->batches, &q->open->node);
    }
    return q->open;
}

static void batch_append(struct batch *b, struct call *call)
{
    ARRAY_GROW(b->calls, b->count, b->capacity);
    call->batch = b;
    call->position = b->count;
    b->calls[b->count++] = call;
}

void replica_batch_forget(struct batch *b, uint32_t position)
{
    ASSERT(position < b->count);
    ASSERT(b->calls[position] != NULL);
    b->calls[position]->batch = NULL;
    b->calls[position] = NULL;
    if (b->state != BATCH_SENT) {
        b->dead_count++;
    }
}

static uint64_t content_key(const struct value *v)
{
    return (uint64_t) v->count << 32 | v->crc;
}

/* By content, not by object: a forwarded value comes back as another object, and commands carry
 * their session and sequence, so equal bytes are the same commands. */
struct batch *replica_batch_find(struct replica *r, const struct value *value)
{
    struct batch *b = map_get(&r->batches_index, content_key(value));
    while (b != NULL && !value_same(b->value, value)) {
        b = b->same;
    }
    return b;
}

static void index_add(struct replica *r, struct batch *b)
{
    uint64_t key = content_key(b->value);
    b->same = map_remove(&r->batches_index, key);
    int err = map_put(&r->batches_index, key, b);
    ASSERT(err == OK);
    err = map_put(&r->batches, b->id, b);
    ASSERT(err == OK);
}

static void index_remove(struct replica *r, struct batch *b)
{
    uint64_t key = content_key(b->value);
    struct batch *first = map_remove(&r->batches_index, key);
    if (first == b) {
        first = b->same;
    } else {
        struct batch *before = first;
        while (before->same != b) {
            before = before->same;
        }
        before->same = b->same;
    }
    if (first != NULL) {
        int err = map_put(&r->batches_index, key, first);
        ASSERT(err == OK);
    }
    void *removed = map_remove(&r->batches, b->id);
    ASSERT(removed == b);
}

static void batch_due(struct replica *r, struct batch *b)
{
    if (!list_node_linked(&b->due)) {
        timer_clear(&r->wheel, &b->timer);
        list_push_back(&r->queues[b->urgent].due, &b->due);
        r->dirty = true;
    }
}

/* The forward with this serial number has been applied. Overdue ones before it count as lost. */
static void forwards_passed(struct replica *r, uint64_t serial)
{
    struct forwarding *f = &r->forwarding;
    f->passed = u64_max(f->passed, serial);
    if (!f->overdue) {
        return;
    }
    f->overdue = false;
    LIST_FOR_EACH(&r->sent, node) {
        struct batch *b = list_entry(node, struct batch, node);
        if (b->overdue && b->serial < f->passed) {
            batch_due(r, b);
        }
        f->overdue = f->overdue || (b->overdue && !list_node_linked(&b->due));
    }
}

void replica_probe_applied(struct replica *r, const struct command *probe)
{
    uint64_t serial = probe->sequence & ~PROBE_BIT;
    if (probe->session == r->session && serial <= r->forwarding.serial) {
        forwards_passed(r, serial);
    }
}

void replica_batch_done(struct replica *r, struct batch *b)
{
    ASSERT(b->state == BATCH_SENT);
    for (uint32_t i = 0; i < b->count; i++) {
        ASSERT(b->calls[i] == NULL); /* each was answered or gave up */
    }
    index_remove(r, b);
    list_remove(&b->node);
    if (list_node_linked(&b->due)) {
        list_remove(&b->due);
    }
    timer_clear(&r->wheel, &b->timer);
    if (b->sent_to != r->self) {
        r->forwarded--;
    }
    if (b->sent_to != r->self && !b->urgent) {
        flow_acked(&r->forwarding.flow,
                   (struct flow_ack){.position = b->serial, .now_us = r->now_us});
        /* An earlier copy may be the one that was applied. So may an equal batch of another node,
         * if all commands are in their clients' own sessions. */
        forwards_passed(r, b->repeated || b->own_count == 0 ? 0 : b->serial);
    }
    batch_recycle(r, b);
}

/* Takes out the commands whose calls ended before anything was sent (K3: they must never be
 * applied), and gives the others the next sequences of our session, so that there are no holes. */
static void batch_renumber(struct replica *r, struct batch *b)
{
    struct value_builder builder;
    if (b->dead_count > 0) {
        replica_mark(r, MARK_REPLICA_BATCH_RENUMBERED);
    }
    value_builder_init(&builder, r->options.batch_bytes_max, r->options.batch_commands_max);
    struct command command;
    size_t cursor = 0;
    uint32_t position = 0;
    uint32_t kept = 0;
    uint32_t own = 0;
    while (value_next(b->value, &cursor, &command)) {
        struct call *call = b->calls[position++];
        if (call == NULL) {
            continue;
        }
        if (command.session == r->session) {
            command.sequence = r->sequence_next + own;
            own++;
        }
        int err = value_builder_add(&builder, &command);
        ASSERT(err == OK); /* not more than what fitted before */
        call->position = kept;
        b->calls[kept++] = call;
    }
    ASSERT(position == b->count);
    ASSERT(r->sequence_queued >= b->own_count - own);
    r->sequence_queued -= b->own_count - own;
    b->first_sequence = r->sequence_next;
    b->own_count = own;
    b->count = kept;
    b->dead_count = 0;
    value_unref(b->value);
    b->value = value_builder_detach(&builder);
    value_builder_release(&builder);
}

/* A batch that waits for nobody any more and never left. */
static void batch_drop(struct replica *r, struct batch *b)
{
    batch_close(r, b);
    r->sequence_queued -= b->own_count;
    list_remove(&b->node);
    batch_recycle(r, b);
}

/* Sending. */

static uint64_t retry_interval(const struct replica *r, const struct batch *b)
{
    return r->options.retry_us << u64_min(b->tries, RETRY_DOUBLINGS_MAX);
}

/* Whom a batch can go to now: ourselves, the leader or who stands in for one, or nobody (0). */
static uint32_t target(const struct replica *r)
{
    if (consensus_can_propose(r->consensus)) {
        return r->self;
    }
    return r->leader != r->self ? r->leader : 0;
}

static void forward(struct replica *r, struct value *value, const struct batch *b, uint32_t to)
{
    struct message *m = replica_message(r, MSG_REPLICA_FORWARD, to);
    m->epoch = r->epoch;
    m->ctx = b != NULL ? b->id : PROBE_BIT;
    m->commit = b != NULL && b->urgent && value->bytes.size <= URGENT_BYTES_MAX ? 1 : 0;
    const struct entry entry = {.index = 1, .epoch = u64_max(r->epoch, 1), .value = value};
    message_add_entry(m, &entry);
    replica_send(r, m);
}

/* What was measured on the way to one leader says nothing about the next. */
static void forwarding_aim(struct replica *r, uint32_t to)
{
    struct forwarding *f = &r->forwarding;
    if (f->to != to) {
        f->to = to;
        flow_release(&f->flow);
        flow_init(&f->flow, (struct flow_limits){.messages_max = UINT32_MAX,
                                                 .timeout_min_us = r->options.retry_us});
    }
}

/* Urgent batches need no room in the window, and have as many places again. */
static bool forwarding_has_room(const struct replica *r, const struct batch *b, uint32_t to)
{
    const struct forwarding *f = &r->forwarding;
    uint32_t count_max = r->options.consensus.inflight_max;
    if (b->urgent) {
        return r->forwarded < 2 * count_max;
    }
    return r->forwarded < count_max && (f->to != to || flow_room(&f->flow) > 0);
}

/* Sends the value; false when the engine does not take it now. */
static bool batch_send(struct replica *r, struct batch *b, uint32_t to)
{
    struct forwarding *f = &r->forwarding;
    if (to == r->self && consensus_propose(r->consensus, b->value) != OK) {
        return false;
    }
    forwarding_aim(r, to);
    if (to != r->self) {
        b->serial = ++f->serial;
        forward(r, b->value, b, to);
        r->forwards_sent++;
    }
    if (to != r->self && !b->urgent) {
        flow_sent(&f->flow, r->now_us,
                  (struct flow_message){.position = b->serial, .bytes = b->value->bytes.size});
    }
    b->repeated = b->sent_to != 0;
    b->overdue = false;
    b->refused = false;
    b->sent_to = to;
    b->sent_epoch = r->epoch;
    timer_set(&r->wheel, &b->timer, r->now_us + retry_interval(r, b));
    b->tries++;
    return true;
}

static void probe_send(struct replica *r)
{
    struct forwarding *f = &r->forwarding;
    if (!f->probe_due || r->leader == 0) {
        return;
    }
    f->probe_due = false;
    if (r->leader == r->self || !f->overdue) {
        return;
    }
    struct value_builder builder;
    value_builder_init(&builder, 1, 1);
    int err = value_builder_add(&builder, &(struct command){.tag = TAG_LEASE_RENEW,
                                                            .session = r->session,
                                                            .sequence = PROBE_BIT | ++f->serial});
    ASSERT(err == OK); /* an empty builder takes any command */
    struct value *probe = value_builder_detach(&builder);
    forward(r, probe, NULL, r->leader);
    value_unref(probe);
    value_builder_release(&builder);
    f->probe_after_us = r->now_us + r->options.retry_us;
}

/* The first time a batch leaves: only now its sequences are final. */
static bool batch_send_first(struct replica *r, struct batch *b)
{
    uint32_t to = target(r);
    if (to == 0 || (to != r->self && !forwarding_has_room(r, b, to))) {
        return false;
    }
    batch_close(r, b);
    if (b->dead_count > 0 || b->first_sequence != r->sequence_next) {
        batch_renumber(r, b);
    }
    if (!batch_send(r, b, to)) {
        return false;
    }
    b->state = BATCH_SENT;
    replica_stage(r, &b->stages, STAGE_QUORUM);
    r->sequence_next += b->own_count;
    r->sequence_queued -= b->own_count;
    list_remove(&b->node);
    list_push_back(&r->sent, &b->node);
    index_add(r, b);
    if (to != r->self) {
        r->forwarded++;
    }
    return true;
}

/* A leader's log holds what it proposed as long as it leads: sending again would only add to it. */
static bool batch_is_safe(const struct replica *r, const struct batch *b)
{
    return engine_has_leader(r->engine) && r->role == ROLE_LEADER && r->leader == r->self &&
           b->sent_to == r->self && b->sent_epoch == r->epoch;
}

/* A leaderless engine keeps what it was given, and proposes it when it can. */
static bool batch_is_kept(const struct replica *r, const struct batch *b)
{
    return !engine_has_leader(r->engine) && r->leader == r->self && b->sent_to == r->self;
}

void replica_batch_retry(struct replica *r, struct batch *b)
{
    struct forwarding *f = &r->forwarding;
    ASSERT(b->state == BATCH_SENT);
    b->hinted = false;
    if (batch_is_safe(r, b) || batch_is_kept(r, b)) {
        timer_set(&r->wheel, &b->timer, r->now_us + retry_interval(r, b));
    } else if (b->sent_to == r->self || b->sent_to != r->leader || b->refused ||
               b->serial < f->passed) {
        batch_due(r, b);
    } else {
        /* One probe serves all batches that were sent before it, as this one was. */
        b->overdue = true;
        f->overdue = true;
        f->probe_due = f->probe_due || r->now_us >= f->probe_after_us;
        timer_set(&r->wheel, &b->timer, r->now_us + retry_interval(r, b));
        b->tries++;
    }
}

/* Most of what was forwarded may have arrived, so a probe finds out what has not. Urgent batches
 * are small, and must not wait for a probe that travels behind the others. */
void replica_forwards_link_lost(struct replica *r, uint32_t peer)
{
    LIST_FOR_EACH(&r->sent, node) {
        struct batch *b = list_entry(node, struct batch, node);
        if (b->sent_to != peer || peer == r->self) {
            continue;
        }
        if (b->urgent) {
            batch_due(r, b);
        } else {
            b->overdue = true;
            r->forwarding.overdue = true;
            r->forwarding.probe_due = true;
        }
    }
}

void replica_batches_hurry(struct replica *r)
{
    LIST_FOR_EACH(&r->sent, node) {
        struct batch *b = list_entry(node, struct batch, node);
        if (!batch_is_safe(r, b) && !batch_is_kept(r, b)) {
            b->tries = 0;
            batch_due(r, b);
        }
    }
}

void replica_batches_again(struct replica *r)
{
    LIST_FOR_EACH(&r->sent, node) {
        batch_due(r, list_entry(node, struct batch, node));
    }
}

/* The node will never see these applied. If it sent them again, they alone could move short logs on
 * until it needs the next snapshot. A batch without sequences of ours leaves no hole. */
void replica_batches_skipped(struct replica *r)
{
    LIST_FOR_EACH_SAFE(&r->sent, node, after) {
        struct batch *b = list_entry(node, struct batch, node);
        if (b->own_count > 0 && !state_has_applied(r->state, r->session, b->first_sequence)) {
            continue;
        }
        for (uint32_t i = 0; i < b->count; i++) {
            if (b->calls[i] != NULL) {
                replica_mark(r, MARK_SNAPSHOT_TOOK_ANSWER);
                replica_call_expire(r, b->calls[i]);
            }
        }
        replica_batch_done(r, b);
    }
}

static bool batch_send_again(struct replica *r, struct batch *b, uint32_t to)
{
    bool forwarded = b->sent_to != r->self;
    if (!batch_send(r, b, to)) {
        return false;
    }
    if (list_node_linked(&b->due)) {
        list_remove(&b->due);
    }
    r->forwarded += (b->sent_to != r->self ? 1u : 0u);
    r->forwarded -= (forwarded ? 1u : 0u);
    r->retries++;
    replica_mark(r, to == r->self ? MARK_REPLICA_BATCH_PROPOSED_AGAIN
                                  : MARK_REPLICA_BATCH_FORWARDED_AGAIN);
    return true;
}

static bool due_send(struct replica *r, const struct write_queue *q)
{
    struct list_node *node = list_first(&q->due);
    uint32_t to = target(r);
    return to != 0 && batch_send_again(r, list_entry(node, struct batch, due), to);
}

/* Values of other nodes. */

static void forward_reject(struct replica *r, uint32_t to, uint64_t ctx)
{
    replica_mark(r, MARK_REPLICA_FORWARD_REFUSED);
    struct message *m = replica_message(r, MSG_REPLICA_FORWARD_REPLY, to);
    m->reject = true;
    m->ctx = ctx;
    m->epoch = r->epoch;
    m->hint = (struct log_pos){.index = r->leader, .epoch = r->epoch};
    replica_send(r, m);
}

static void forward_drop(struct replica *r, struct forward *f)
{
    list_remove(&f->node);
    r->forwards_count--;
    r->forwards_bytes -= f->value->bytes.size;
    value_unref(f->value);
    free(f);
}

/* May others leave their commands here? What was forwarded once is never forwarded again. */
static bool leading(const struct replica *r)
{
    bool leaders = engine_has_leader(r->engine);
    return leaders ? r->role == ROLE_LEADER : r->leader == r->self;
}

/* Are the commands in the sender's own name of this life, or a client's? One in the name of a later
 * life of another node would make that node's commands old for ever (kv/state/session/session.h),
 * and one that the format lacks would stop nodes. */
static bool commands_are_good(const struct replica *r, const struct value *value, uint64_t session)
{
    struct command command;
    size_t cursor = 0;
    while (value_next(value, &cursor, &command)) {
        if ((command.session != session && (command.session & SESSION_CLIENT_BIT) == 0) ||
            !replica_format_allows(r, command.tag)) {
            return false;
        }
    }
    return true;
}

void replica_forward_receive(struct replica *r, const struct message *m, uint64_t session)
{
    if (m->entries_count != 1 || m->entries[0].value->kind != VALUE_COMMANDS) {
        replica_stray(r, m, "not one batch");
        return;
    }
    struct value *value = m->entries[0].value;
    if (!commands_are_good(r, value, session)) {
        replica_stray(r, m, "commands that are unknown or in the name of another node");
        return;
    }
    /* One batch always fits: its sender may have a higher limit, and would try it for ever. */
    bool urgent = m->commit != 0 && value->bytes.size <= URGENT_BYTES_MAX;
    bool full = !urgent && r->forwards_count > 0 &&
                r->forwards_bytes + value->bytes.size > r->options.call_bytes_max;
    if (!leading(r) || r->forwards_count >= (urgent ? 2 : 1) * FORWARDS_MAX || full) {
        forward_reject(r, m->from, m->ctx);
        return;
    }
    struct forward *f = xcalloc(1, sizeof *f);
    f->value = value_ref(value);
    f->ctx = m->ctx;
    f->from = m->from;
    list_push_back(&r->queues[urgent].forwards, &f->node);
    r->forwards_count++;
    r->forwards_bytes += value->bytes.size;
}

static void batch_refused(struct replica *r, struct batch *b, const struct message *m)
{
    b->refused = true;
    if (r->leader != 0 && r->leader != m->from) {
        batch_due(r, b);
        return;
    }
    /* We know no better; the other may. Once, so that two nodes that each name the other do not
     * keep us busy: after that, by time. */
    bool member = m->hint.index <= NODE_ID_MAX &&
                  configuration_votes(&r->roster.newest, (uint32_t) m->hint.index);
    if (!b->hinted && member && m->hint.index != m->from && m->hint.index != r->self) {
        b->hinted = true;
        (void) batch_send_again(r, b, (uint32_t) m->hint.index); /* forwarding does not fail */
    }
}

void replica_forward_reply_receive(struct replica *r, const struct message *m)
{
    struct batch *b = map_get(&r->batches, m->ctx);
    if (m->reject && b != NULL && b->sent_to == m->from) {
        batch_refused(r, b, m);
    } else if (m->reject && m->ctx == PROBE_BIT && m->hint.index != m->from) {
        /* The peer does not lead, so it will propose none of the batches before the probe. */
        LIST_FOR_EACH(&r->sent, node) {
            b = list_entry(node, struct batch, node);
            if (b->overdue && b->sent_to == m->from) {
                batch_refused(r, b, m);
            }
        }
    }
}

/* Gives the engine one value of another node; false when there is none or it takes none. */
static bool forward_propose(struct replica *r, const struct write_queue *q)
{
    struct list_node *node = list_first(&q->forwards);
    if (node == NULL) {
        return false;
    }
    struct forward *f = list_entry(node, struct forward, node);
    if (!leading(r)) {
        forward_reject(r, f->from, f->ctx);
        forward_drop(r, f);
        return true;
    }
    if (replica_overloaded(r) || !consensus_can_propose(r->consensus) ||
        consensus_propose(r->consensus, f->value) != OK) {
        return false;
    }
    forward_drop(r, f);
    return true;
}

/* Sends one batch of this node: first those that are due again. */
static bool queued_send(struct replica *r, const struct write_queue *q)
{
    if (r->install.stage == INSTALL_IDLE && !list_empty(&q->due) && due_send(r, q)) {
        return true;
    }
    struct list_node *node = list_first(&q->batches);
    if (node == NULL) {
        return false;
    }
    struct batch *b = list_entry(node, struct batch, node);
    if (b->dead_count == b->count) {
        batch_drop(r, b);
        return true;
    }
    if (replica_overloaded(r)) {
        replica_mark(r, MARK_REPLICA_UNWRITTEN_WAITS);
        return false;
    }
    /* It is answered from the state, when this node applies it. */
    return replica_state_confirmed(r) && r->install.stage == INSTALL_IDLE && batch_send_first(r, b);
}

/* Sends one value. This node and the others take turns, so that neither starves the other. */
static bool queue_send(struct replica *r, struct write_queue *q)
{
    if (q->forwards_turn && forward_propose(r, q)) {
        q->forwards_turn = false;
        return true;
    }
    if (queued_send(r, q)) {
        q->forwards_turn = true;
        return true;
    }
    return forward_propose(r, q);
}

bool replica_writes_send(struct replica *r)
{
    bool progress = false;
    for (;;) {
        bool urgent = r->urgent_in_a_row < URGENT_IN_A_ROW_MAX;
        if (!queue_send(r, &r->queues[urgent])) {
            urgent = !urgent;
            if (!queue_send(r, &r->queues[urgent])) {
                break;
            }
        }
        r->urgent_in_a_row = urgent ? r->urgent_in_a_row + 1 : 0;
        progress = true;
    }
    if (r->install.stage == INSTALL_IDLE) {
        probe_send(r);
    }
    return progress;
}

/* The call. */

/* Every unfinished sequence must stay inside the window in which sessions know duplicates (K2). */
static bool window_full(const struct replica *r, bool urgent)
{
    const struct list_node *oldest = list_first(&r->sent);
    uint64_t next = r->sequence_next + r->sequence_queued;
    uint64_t first = r->sequence_next;
    if (oldest != NULL) {
        first = list_entry(oldest, const struct batch, node)->first_sequence;
    }
    return next - first >= SEQUENCES_MAX + (urgent ? URGENT_SEQUENCES : 0);
}

static void command_add(struct replica *r, struct call *call, const struct replica_write_args *args)
{
    struct blob *payload = NULL;
    struct command command = {
        .tag = args->tag,
        .session = args->session,
        .sequence = args->sequence,
        .payload = args->request,
    };
    if (!caller_same(args->caller, (struct caller){0})) {
        payload = command_payload_new(args->request, args->caller);
        command.tag |= TAG_WITH_CALLER;
        command.payload = blob_bytes(payload);
    }
    struct batch *b = batch_open(r, command.payload.size, call->own);
    if (args->session == 0) {
        command.session = r->session;
        command.sequence = b->first_sequence + b->own_count;
    }
    int err = value_builder_add(&r->queues[b->urgent].builder, &command);
    ASSERT(err == OK); /* batch_open made room */
    blob_unref(payload);
    if (args->session == 0) {
        b->own_count++;
        r->sequence_queued++;
    }
    b->bytes += args->request.size;
    r->call_bytes += args->request.size;
    call->kind = CALL_WRITE;
    batch_append(b, call);
}

void replica_propose_take(struct replica *r, struct call *call, uint8_t tag, struct blob *payload)
{
    ASSERT(replica_format_allows(r, tag));
    if (window_full(r, true)) {
        replica_reply(r, call, ERR_TOO_MANY_REQUESTS, NULL);
    } else {
        command_add(r, call,
                    &(struct replica_write_args){.tag = tag,
                                                 .request = blob_bytes(payload),
                                                 .caller = call->caller});
    }
    blob_unref(payload);
}

int replica_write(struct replica *r, const struct replica_write_args *args)
{
    ASSERT(request_is_command(args->tag));
    if (args->session != 0 && ((args->session & SESSION_CLIENT_BIT) == 0 || args->sequence == 0)) {
        return ERR_INVALID; /* sessions without the top bit are those of nodes */
    }
    int err = replica_call_admit(r, args->call, args->request.size);
    if (err != OK) {
        return err;
    }
    if (args->session == 0 && window_full(r, false)) {
        r->refused++;
        return ERR_TOO_MANY_REQUESTS;
    }
    struct replica_write_args logged = *args;
    struct blob *grant = NULL;
    bool too_new = !replica_format_allows(r, args->tag);
    if (too_new || replica_space_refuses(r, args)) {
        if (args->session == 0) {
            return too_new ? ERR_FORMAT_OLD : ERR_NO_SPACE_QUOTA;
        }
        /* Another try of this command may be applied, or still be on its way. Only the log can
         * tell, so the name goes there without the bytes. What comes first counts (K2, K3). */
        logged.tag = TAG_REFUSED;
        logged.request = alarm_refused(too_new);
    } else if (args->tag == TAG_LEASE_GRANT) {
        grant = replica_grant_new(r, args->request);
        logged.request = blob_bytes(grant);
    }
    command_add(r, replica_call_open(r, args->call, args->deadline_us), &logged);
    blob_unref(grant);
    r->writes++;
    return OK;
}

static void batches_free(struct list *l)
{
    struct list_node *node;
    while ((node = list_pop_front(l)) != NULL) {
        struct batch *b = list_entry(node, struct batch, node);
        value_unref(b->value);
        free(b->calls);
        free(b);
    }
}

void replica_writes_release(struct replica *r)
{
    for (uint32_t i = 0; i < ARRAY_SIZE(r->queues); i++) {
        struct write_queue *q = &r->queues[i];
        batches_free(&q->batches);
        value_builder_release(&q->builder);
        while (!list_empty(&q->forwards)) {
            forward_drop(r, list_entry(list_first(&q->forwards), struct forward, node));
        }
    }
    batches_free(&r->sent);
    batches_free(&r->batches_free);
    flow_release(&r->forwarding.flow);
    map_release(&r->batches);
    map_release(&r->batches_index);
}

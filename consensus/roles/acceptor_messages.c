/* acceptor_messages.c - checks requests, and packs the answers. See acceptor_messages.h. */
#include "consensus/roles/acceptor_messages.h"

#include "base/mem.h"
#include "consensus/roles/acceptor.h"

enum { WINDOW_USUAL = 65536, SMALL_VALUE_BYTES = 1024 };

/* How far above its commit index an acceptor may have accepted anything: its window. Limits may
 * differ between nodes, so not less than the usual one. */
static uint64_t window(const struct engine *e)
{
    return u64_max(log_slots_max(e->log), WINDOW_USUAL);
}

bool acceptor_message_valid(const struct engine *e, const struct message *m)
{
    uint32_t count = m->entries_count;
    switch (m->type) {
    case MSG_PAXOS_PREPARE:
        return ballot_node(m->epoch) == m->from && m->pos.index != 0;
    case MSG_PAXOS_ACCEPT:
    case MSG_PAXOS_TIMEOUT_NOW:
        return ballot_node(m->epoch) == m->from && m->epoch > epoch_first(e->stamp.number);
    case MSG_PAXOS_HEARTBEAT:
        return m->epoch == 0 || ballot_node(m->epoch) == m->from;
    case MSG_PAXOS_PROMISE:
        return count == 0 || (m->entries[0].index > m->commit &&
                              m->entries[count - 1].index - m->commit <= window(e));
    case MSG_PAXOS_LEARN:
        return m->pos.index != 0 && m->pos.index <= m->last;
    default:
        return true;
    }
}

void acceptor_nack_all(const struct acceptor *a, struct engine *e, const struct message *m)
{
    struct message *nack = message_new(MSG_PAXOS_NACK, m->from);
    nack->epoch = m->epoch;
    nack->pos.index = m->pos.index;
    nack->last = m->last;
    nack->hint.epoch = a->promised_all;
    nack->ctx = m->ctx;
    engine_send_now(e, nack);
}

/* The answer to send: `reply`, or its substitute if it has values that a probe must not get. */
static struct message *withhold(const struct message *ask, struct message *reply)
{
    if (!ask->reject || reply->entries_count == 0) {
        return reply;
    }
    struct message *nack = message_new(MSG_PAXOS_NACK, ask->from);
    nack->reject = true;
    nack->epoch = ask->epoch;
    nack->pos.index = reply->pos.index;
    nack->last = reply->last;
    nack->ctx = ask->ctx;
    message_free(reply);
    return nack;
}

/* Fills a page with what is accepted from pos.index on and not below the commit index: that is
 * chosen, and `commit` says so. */
static void fill_promise(struct message *reply, const struct engine *e, uint64_t from)
{
    const struct log *l = e->log;
    uint64_t last = log_last(l);
    reply->last = last;
    for (uint64_t i = u64_max(from, log_commit(l) + 1); i <= last; i++) {
        const struct slot *s = log_slot(l, i);
        if (s == NULL || s->state == SLOT_EMPTY) {
            continue;
        }
        uint64_t bytes = reply->bytes + s->value->bytes.size;
        if (reply->entries_count > 0 && bytes > e->options.message_bytes_max) {
            reply->last = i - 1;
            reply->hint.index = i;
            engine_mark(e, MARK_MULTIPAXOS_PROMISE_PAGES);
            return;
        }
        const struct entry entry = {i, s->epoch, s->value};
        message_add_entry(reply, &entry);
    }
}

void acceptor_on_prepare_all(struct acceptor *a, struct engine *e, const struct message *m)
{
    bool raised = m->epoch > a->promised_all;
    if (acceptor_promise_all(a, e, m->epoch) != ACCEPTOR_YES) {
        acceptor_nack_all(a, e, m);
        return;
    }
    if (raised) {
        engine_trace(e, (struct trace_event) {.kind = TRACE_PROMISE,
                                              .epoch = m->epoch,
                                              .index = m->pos.index,
                                              .to = m->from});
    }
    struct message *reply = message_new(MSG_PAXOS_PROMISE, m->from);
    reply->epoch = m->epoch;
    reply->pos.index = m->pos.index;
    reply->commit = log_commit(e->log);
    reply->ctx = m->ctx;
    reply->last = log_last(e->log);
    if (m->from != e->options.self) { /* a candidate looks into its own log itself */
        fill_promise(reply, e, m->pos.index);
    }
    engine_send_after_write(e, withhold(m, reply));
}

/* Answers to neighbouring slots that are alike travel in one message. */
struct answer_run {
    struct engine *e;
    const struct message *ask;
    struct message *m; /* being collected, or NULL */
    bool for_leader;
};

static void run_send(struct answer_run *run)
{
    struct message *m = run->m;
    run->m = NULL;
    if (m == NULL) {
        return;
    }
    if (m->type == MSG_PAXOS_PROMISE || m->type == MSG_PAXOS_ACCEPTED) {
        engine_send_after_write(run->e, withhold(run->ask, m));
    } else {
        engine_send_now(run->e, withhold(run->ask, m));
    }
}

/* The message that the answer for this slot goes into; `bytes` of payload will be added. */
static struct message *run_at(struct answer_run *run, enum message_type type, uint64_t index,
                              uint64_t bytes)
{
    struct message *m = run->m;
    if (m != NULL && m->type == (uint8_t) type && m->last + 1 == index &&
        (bytes == 0 || m->bytes == 0 || m->bytes + bytes <= run->e->options.message_bytes_max)) {
        m->last = index;
        return m;
    }
    run_send(run);
    run->m = message_new(type, run->ask->from);
    run->m->epoch = run->ask->epoch;
    run->m->ctx = run->ask->ctx;
    run->m->commit = log_commit(run->e->log);
    run->m->pos.index = index;
    run->m->last = index;
    return run->m;
}

static void run_nack(struct answer_run *run, uint64_t index, uint64_t promised)
{
    struct message *m = run_at(run, MSG_PAXOS_NACK, index, 0);
    m->hint.epoch = u64_max(m->hint.epoch, promised);
}

/* N1: the proposer of a committed value has sent it to everybody. A slow proposer asks for many
 * such slots, perhaps under several ballots, so it gets only small values that others proposed. If
 * it lacks a value after all, its learner asks. An accept from the chosen ballot on has brought the
 * value itself (P6), but a leader gets it back even then, because all wait for the leader. */
static bool sent_already(const struct answer_run *run, const struct entry *entry)
{
    bool may_have = run->ask->type == MSG_PAXOS_PREPARE ||
                    (!run->for_leader && run->ask->epoch >= entry->epoch);
    return may_have && entry->index <= log_commit(run->e->log) &&
           (ballot_node(entry->epoch) == run->e->options.self ||
            entry->value->bytes.size > SMALL_VALUE_BYTES);
}

/* "Chosen": with the value if it is in memory and needed, else the commit index says it (P10). */
static void run_chosen(struct answer_run *run, uint64_t index)
{
    struct entry entry;
    bool in_memory = log_entry(run->e->log, index, &entry) == OK;
    if (!in_memory) {
        engine_mark(run->e, MARK_CHOSEN_NOT_IN_MEMORY);
    }
    if (!in_memory || sent_already(run, &entry)) {
        struct message *m = run_at(run, MSG_PAXOS_CHOSEN, index, 0);
        m->pos.index = 0;
        m->epoch = 0; /* nothing is said of ballots */
        return;
    }
    message_add_entry(run_at(run, MSG_PAXOS_CHOSEN, index, entry.value->bytes.size), &entry);
}

static void run_promise(struct answer_run *run, uint64_t index)
{
    const struct slot *s = log_slot(run->e->log, index);
    if (s == NULL || s->state == SLOT_EMPTY) {
        (void) run_at(run, MSG_PAXOS_PROMISE, index, 0);
        return;
    }
    const struct entry entry = {index, s->epoch, s->value};
    engine_mark(run->e, MARK_PAXOS_PROMISE_WITH_VALUE);
    message_add_entry(run_at(run, MSG_PAXOS_PROMISE, index, s->value->bytes.size), &entry);
}

void acceptor_on_prepare_slots(struct acceptor *a, struct engine *e, const struct message *m)
{
    struct answer_run run = {e, m, NULL, a->all_slots};
    uint64_t first = m->pos.index;
    if (first < log_mem_first(e->log) && first <= log_commit(e->log)) {
        /* All of them are chosen and gone from memory: one answer, whatever their number. */
        run_chosen(&run, first);
        first = u64_min(log_mem_first(e->log), log_commit(e->log) + 1);
    }
    for (uint64_t i = first; i <= m->last; i++) {
        const struct slot_promise promise = {i, m->epoch};
        switch (acceptor_promise_slot(a, e, promise)) {
        case ACCEPTOR_YES:
            run_promise(&run, i);
            break;
        case ACCEPTOR_HIGHER:
            run_nack(&run, i, acceptor_promised(a, e->log, i));
            break;
        case ACCEPTOR_CHOSEN:
            run_chosen(&run, i);
            break;
        case ACCEPTOR_FULL:
            run_send(&run);
            return; /* higher slots do not fit either */
        }
    }
    run_send(&run);
}

void acceptor_on_accept(struct acceptor *a, struct engine *e, const struct message *m)
{
    struct answer_run run = {e, m, NULL, a->all_slots};
    if (m->entries_count == 0) {
        run_at(&run, MSG_PAXOS_ACCEPTED, 1, 0)->last = 0; /* a probe: the range is empty */
        run.m->reject = m->commit >= log_commit(e->log) && !log_has_room(e->log, m->commit + 1);
    }
    for (uint32_t k = 0; k < m->entries_count; k++) {
        const struct entry entry = {m->entries[k].index, m->epoch, m->entries[k].value};
        switch (acceptor_accept(a, e, &entry)) {
        case ACCEPTOR_YES:
            (void) run_at(&run, MSG_PAXOS_ACCEPTED, entry.index, 0);
            break;
        case ACCEPTOR_HIGHER:
            run_nack(&run, entry.index, acceptor_promised(a, e->log, entry.index));
            break;
        case ACCEPTOR_CHOSEN:
            run_chosen(&run, entry.index);
            break;
        case ACCEPTOR_FULL:
            break;
        }
    }
    run_send(&run);
}

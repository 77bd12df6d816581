/*
 * replica_read.c - linearizable reads by shared read points, and the evaluation of all reads.
 *
 * A read waits for a round; a round asks the engine for a read point (an index that covers
 * everything acknowledged before the question, R9) and its reads are evaluated once that is
 * applied. All reads that come while no round can start share the next one, so their number costs
 * the cluster nothing. A round that fails is asked again, for the same reads: a later read point is
 * as good. An observer asks the proposer's engine in place of its own, for one round at a time.
 */
#include "base/assert.h"
#include "kv/replica/replica_internal.h"

void replica_reads_init(struct replica *r)
{
    list_init(&r->reads_new);
    list_init(&r->reads_ready);
    for (uint32_t i = 0; i < READ_ROUNDS_MAX; i++) {
        list_init(&r->rounds[i].calls);
        r->rounds[i].timer.kind = TIMER_ROUND;
    }
}

int replica_read(struct replica *r, const struct replica_read_args *args)
{
    int err = replica_call_admit(r, args->call, args->request.size);
    if (err != OK) {
        return err;
    }
    struct call *call = replica_call_open(r, args->call, args->deadline_us);
    call->kind = CALL_READ;
    call->tag = args->tag;
    call->caller = args->caller;
    call->request = blob_copy(args->request);
    r->call_bytes += args->request.size;
    replica_stages_start(r, &call->stages, args->serializable ? STAGE_APPLY : STAGE_QUEUE);
    list_push_back(args->serializable ? &r->reads_ready : &r->reads_new, &call->node);
    r->reads++;
    return OK;
}

/* Rounds. */

static struct read_round *round_in(struct replica *r, enum round_state state)
{
    for (uint32_t i = 0; i < READ_ROUNDS_MAX; i++) {
        if (r->rounds[i].state == state) {
            return &r->rounds[i];
        }
    }
    return NULL;
}

static uint64_t read_interval(const struct replica *r)
{
    return r->options.read_retry_us << u64_min(r->reads_failed, 3);
}

/* A round that is asked again loses its answer, so it waits longer where answers take long. */
static uint64_t round_timeout_us(const struct replica *r)
{
    uint64_t max_us = FLOW_TIMEOUT_FACTOR_MAX * r->options.read_retry_us;
    return u64_max(read_interval(r), u64_min(2 * r->read_round_us, max_us));
}

static bool round_ask(struct replica *r, uint64_t ctx)
{
    if (r->role != ROLE_OBSERVER || r->leader == 0) {
        return consensus_read(r->consensus, ctx) == OK;
    }
    struct message *m = replica_message(r, MSG_REPLICA_READ, r->leader);
    m->ctx = ctx;
    replica_send(r, m);
    return true;
}

bool replica_reads_start(struct replica *r)
{
    struct read_round *round = round_in(r, ROUND_FREE);
    if (list_empty(&r->reads_new) || round == NULL || r->now_us < r->reads_retry_us ||
        !replica_state_confirmed(r) ||
        (r->role == ROLE_OBSERVER && round_in(r, ROUND_ASKED) != NULL)) {
        return false;
    }
    uint64_t ctx = ++r->read_ctx;
    if (!round_ask(r, ctx)) {
        r->reads_retry_us = r->now_us + r->options.read_retry_us;
        return false;
    }
    round->ctx = ctx;
    round->state = ROUND_ASKED;
    round->committed = false;
    round->asked_us = r->now_us;
    list_splice_back(&round->calls, &r->reads_new);
    replica_calls_stage(r, &round->calls, STAGE_QUORUM);
    timer_set(&r->wheel, &round->timer, r->now_us + round_timeout_us(r));
    return true;
}

/* Its reads wait for the next round; the answer to this one is ignored if it still comes. */
static void round_fail(struct replica *r, struct read_round *round)
{
    list_splice_back(&r->reads_new, &round->calls);
    timer_clear(&r->wheel, &round->timer);
    round->state = ROUND_FREE;
    r->reads_failed++;
    r->dirty = true;
    replica_mark(r, MARK_REPLICA_READ_AGAIN);
}

void replica_round_retry(struct replica *r, struct read_round *round)
{
    ASSERT(round->state == ROUND_ASKED);
    round_fail(r, round); /* it had its time: the next one starts at once */
}

void replica_reads_hurry(struct replica *r, uint64_t void_from)
{
    r->reads_retry_us = 0;
    for (uint32_t i = 0; i < READ_ROUNDS_MAX; i++) {
        struct read_round *round = &r->rounds[i];
        if (round->state == ROUND_ASKED) {
            round_fail(r, round);
        } else if (round->state == ROUND_READY && round->index >= void_from) {
            replica_mark(r, MARK_REPLICA_READ_POINT_VOID);
            round_fail(r, round);
        }
    }
    r->reads_failed = 0;
    r->dirty = true;
}

void replica_read_receive(struct replica *r, struct peer *peer, const struct message *m)
{
    if (m->type == MSG_REPLICA_READ) {
        peer->read = (struct peer_read){++r->read_ctx, m->ctx, peer->incarnation};
        ERR_IGNORE(consensus_read(r->consensus, peer->read.ctx)); /* the observer asks again */
    } else if (r->role == ROLE_OBSERVER) {
        replica_mark(r, MARK_MEMBER_OBSERVER_READS);
        replica_read_answer(r, &(struct read_state){.ctx = m->ctx, .index = m->pos.index});
    }
}

static void answer_observer(struct replica *r, const struct read_state *state)
{
    for (uint32_t i = 0; i < r->peers_count && state->err == OK; i++) {
        const struct peer *peer = &r->peers[i];
        /* R9: a later life of the observer may have given the same name to a later question. */
        if (peer->read.ctx == state->ctx && peer->read.peer_life == peer->incarnation) {
            struct message *m = replica_message(r, MSG_REPLICA_READ_REPLY, peer->id);
            m->ctx = peer->read.peer_ctx;
            m->pos.index = state->index;
            replica_send(r, m);
        }
    }
}

void replica_read_answer(struct replica *r, const struct read_state *state)
{
    answer_observer(r, state);
    for (uint32_t i = 0; i < READ_ROUNDS_MAX; i++) {
        struct read_round *round = &r->rounds[i];
        if (round->state != ROUND_ASKED || round->ctx != state->ctx) {
            continue;
        }
        if (state->err != OK) {
            round_fail(r, round);
            r->reads_retry_us = r->now_us + read_interval(r);
            return;
        }
        timer_clear(&r->wheel, &round->timer);
        round->index = state->index;
        round->state = ROUND_READY;
        r->read_round_us = flow_smooth(r->read_round_us, r->now_us - round->asked_us);
        r->reads_failed = 0;
        return;
    }
}

/* Evaluation. */

/* Lets go the rounds whose index is applied (R9: not one entry earlier), and those whose calls have
 * all ended: an index that a peer got wrong may never come. */
static void rounds_release(struct replica *r)
{
    for (uint32_t i = 0; i < READ_ROUNDS_MAX; i++) {
        struct read_round *round = &r->rounds[i];
        if (round->state == ROUND_READY && !round->committed &&
            round->index <= log_commit(r->log)) {
            round->committed = true;
            replica_calls_stage(r, &round->calls, STAGE_APPLY);
        }
        if (round->state == ROUND_READY &&
            (round->index <= state_applied(r->state) || list_empty(&round->calls))) {
            list_splice_back(&r->reads_ready, &round->calls);
            round->state = ROUND_FREE;
        }
    }
}

static void reads_look_ahead(struct replica *r)
{
    struct command reads[STATE_AHEAD_MAX];
    uint32_t count = 0;
    for (struct list_node *node = list_first(&r->reads_ready);
         node != NULL && count < STATE_AHEAD_MAX; node = list_next(&r->reads_ready, node)) {
        const struct call *call = list_entry(node, struct call, node);
        reads[count++] = (struct command){.tag = call->tag, .payload = blob_bytes(call->request)};
    }
    state_look_ahead(r->state, reads, count);
}

int replica_reads_run(struct replica *r)
{
    rounds_release(r);
    if (replica_state_too_old(r)) {
        return OK;
    }
    struct list_node *node;
    uint32_t count = 0;
    while (r->wanted_by == WANTED_NONE && !replica_contest_waits(r) && !replica_switching(r) &&
           r->fetch_rows_waiting <= ROWS_WAITING * r->options.fetch_rows_max &&
           (node = list_first(&r->reads_ready)) != NULL) {
        if (r->reads_budget == 0) {
            r->busy = true;
            break;
        }
        struct call *call = list_entry(node, struct call, node);
        if (call->kind == CALL_CHANGE) {
            replica_change_read(r, call);
            continue;
        }
        if (call->kind == CALL_HASH || call->kind == CALL_SNAPSHOT) {
            replica_scan_read(r, call);
            continue;
        }
        if (count++ % STATE_AHEAD_MAX == 0) {
            reads_look_ahead(r);
        }
        struct state_result *result = NULL;
        int err = state_read(r->state, call->caller, call->tag, blob_bytes(call->request), &result);
        if (err_is_fatal(err)) {
            return err;
        }
        if (err == ERR_AGAIN) {
            replica_want(r, WANTED_READ); /* evaluated again when the rows are here */
            break;
        }
        uint64_t cost = 1 + (err == OK ? result->work / 16 : 0);
        r->reads_budget -= (uint32_t) u64_min(r->reads_budget, cost);
        list_remove(&call->node);
        if (err != OK) {
            replica_reply(r, call, err, NULL);
        } else {
            replica_result(r, call, result);
        }
    }
    return OK;
}

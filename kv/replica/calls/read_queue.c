/* read_queue.c - rounds of read indexes, and the evaluation of reads. */
#include "kv/replica/calls/read_queue.h"

#include "base/mem.h"
#include "kv/replica/core/replica_messages.h"
#include "kv/state/mvcc/read_ahead.h"
#include "consensus/flow.h"

enum {
    READS_MAX = 1024,  /* evaluated in one turn; 16 units of work count as one more */
    ROWS_WAITING = 64, /* evaluation pauses while this many times fetch_rows_max rows are wanted */
};

void read_queue_init(struct read_queue *q)
{
    list_init(&q->waiting);
    list_init(&q->ready);
    list_init(&q->held_up);
    for (uint32_t i = 0; i < READ_ROUNDS_MAX; i++) {
        list_init(&q->rounds[i].calls);
        q->rounds[i].timer.kind = TIMER_ROUND;
    }
}

void read_queue_forget(struct read_queue *q, const struct peer *peer)
{
    q->observers[peer->slot] = (struct observer_read) {0};
}

void read_queue_add(struct read_queue *q, struct call *call, const struct replica_read_args *args)
{
    call->tag = args->tag;
    call->caller = args->caller;
    call->request = blob_copy(args->request);
    q->calls->bytes += args->request.size;
    stage_clock_start(q->clock, &call->stages, args->serializable ? STAGE_APPLY : STAGE_QUEUE);
    list_push_back(args->serializable ? &q->ready : &q->waiting, &call->node);
    q->reads++;
}

void read_queue_await(struct read_queue *q, struct call *call, bool linearizable)
{
    ASSERT(call->on_readable != NULL);
    list_push_back(linearizable ? &q->waiting : &q->ready, &call->node);
}

/* Rounds. */

static struct read_round *round_in(struct read_queue *q, enum round_state state)
{
    for (uint32_t i = 0; i < READ_ROUNDS_MAX; i++) {
        if (q->rounds[i].state == state) {
            return &q->rounds[i];
        }
    }
    return NULL;
}

static void round_stage(const struct read_queue *q, struct read_round *round, enum stage stage)
{
    LIST_FOR_EACH(&round->calls, node) {
        stage_clock_enter(q->clock, &list_entry(node, struct call, node)->stages, stage);
    }
}

static uint64_t retry_interval_us(const struct read_queue *q)
{
    return q->ctx->options.read_retry_us << u64_min(q->failures, 3);
}

/* A round that is asked again loses its answer, so it waits longer where answers take long. */
static uint64_t round_timeout_us(const struct read_queue *q)
{
    uint64_t max_us = FLOW_TIMEOUT_FACTOR_MAX * q->ctx->options.read_retry_us;
    return u64_max(retry_interval_us(q), u64_min(2 * q->round_us, max_us));
}

static bool round_ask(struct read_queue *q, uint64_t id)
{
    if (q->ctx->role != ROLE_OBSERVER || q->ctx->leader == 0) {
        return consensus_read(q->ctx->consensus, id) == OK;
    }
    struct message *m = mailbox_message(q->mailbox, MSG_REPLICA_READ, q->ctx->leader);
    read_point_ask_pack((struct read_point_ask) {.id = id}, m);
    mailbox_send(q->mailbox, m);
    return true;
}

bool read_queue_start_round(struct read_queue *q)
{
    struct context *ctx = q->ctx;
    struct read_round *round = list_empty(&q->waiting) ? NULL : round_in(q, ROUND_FREE);
    if (round == NULL || ctx->now_us < q->retry_us || !state_check_confirmed(q->check) ||
        (ctx->role == ROLE_OBSERVER && round_in(q, ROUND_ASKED) != NULL)) {
        return false;
    }
    ASSERT(list_empty(&round->calls)); /* R9: every call came before the question */
    round->id = ++q->last_id;
    if (!round_ask(q, round->id)) {
        q->retry_us = ctx->now_us + ctx->options.read_retry_us;
        return false;
    }
    round->state = ROUND_ASKED;
    round->committed = false;
    round->asked_us = ctx->now_us;
    list_splice_back(&round->calls, &q->waiting);
    round_stage(q, round, STAGE_QUORUM);
    timer_set(&ctx->wheel, &round->timer, ctx->now_us + round_timeout_us(q));
    return true;
}

/* The round's calls wait for the next one, and a late answer to this one is ignored. */
static void round_fail(struct read_queue *q, struct read_round *round)
{
    list_splice_back(&q->waiting, &round->calls);
    timer_clear(&q->ctx->wheel, &round->timer);
    round->state = ROUND_FREE;
    q->failures++;
    q->ctx->dirty = true;
    context_mark(q->ctx, MARK_REPLICA_READ_AGAIN);
}

void read_queue_timer(struct read_queue *q, struct timer *timer)
{
    struct read_round *round = container_of(timer, struct read_round, timer);
    ASSERT(round->state == ROUND_ASKED);
    round_fail(q, round); /* the calls have waited long enough, so the next round starts at once */
}

void read_queue_ask_again(struct read_queue *q, uint64_t void_from)
{
    q->retry_us = 0;
    for (uint32_t i = 0; i < READ_ROUNDS_MAX; i++) {
        struct read_round *round = &q->rounds[i];
        if (round->state == ROUND_ASKED) {
            round_fail(q, round);
        } else if (round->state == ROUND_READY && round->index >= void_from) {
            context_mark(q->ctx, MARK_REPLICA_READ_POINT_VOID);
            round_fail(q, round);
        }
    }
    q->failures = 0;
    q->ctx->dirty = true;
}

static void answer_observer(struct read_queue *q, const struct read_state *answer)
{
    for (uint32_t i = 0; i < q->members->count && answer->err == OK; i++) {
        const struct peer *peer = &q->members->peers[i];
        const struct observer_read *read = &q->observers[peer->slot];
        /* R9: after a restart, the observer may have given the same name to a later question. */
        if (read->id == answer->ctx && read->peer_incarnation == peer->incarnation) {
            struct message *m = mailbox_message(q->mailbox, MSG_REPLICA_READ_REPLY, peer->id);
            read_point_pack((struct read_point) {.id = read->peer_id, .index = answer->index}, m);
            mailbox_send(q->mailbox, m);
        }
    }
}

void read_queue_answer(struct read_queue *q, const struct read_state *answer)
{
    struct context *ctx = q->ctx;
    answer_observer(q, answer);
    for (uint32_t i = 0; i < READ_ROUNDS_MAX; i++) {
        struct read_round *round = &q->rounds[i];
        if (round->state != ROUND_ASKED || round->id != answer->ctx) {
            continue;
        }
        if (answer->err != OK) {
            round_fail(q, round);
            q->retry_us = ctx->now_us + retry_interval_us(q);
            return;
        }
        timer_clear(&ctx->wheel, &round->timer);
        round->index = answer->index;
        round->state = ROUND_READY;
        q->round_us = flow_smooth(q->round_us, ctx->now_us - round->asked_us);
        q->failures = 0;
        return;
    }
}

void read_queue_receive(struct read_queue *q, const struct peer *peer, const struct message *m)
{
    if (m->type == MSG_REPLICA_READ) {
        const struct read_point_ask ask = read_point_ask_of(m);
        q->observers[peer->slot] = (struct observer_read) {++q->last_id, ask.id, peer->incarnation};
        ERR_IGNORE(consensus_read(q->ctx->consensus, q->last_id)); /* the observer asks again */
    } else if (q->ctx->role == ROLE_OBSERVER) {
        const struct read_point point = read_point_of(m);
        context_mark(q->ctx, MARK_MEMBER_OBSERVER_READS);
        read_queue_answer(q, &(struct read_state) {.ctx = point.id, .index = point.index});
    }
}

/* Evaluation. */

/* R9: a round ends when its index is applied, and not one entry earlier. It also ends when all its
 * calls have, because an index that a peer got wrong may never be reached. */
static void rounds_finish(struct read_queue *q)
{
    for (uint32_t i = 0; i < READ_ROUNDS_MAX; i++) {
        struct read_round *round = &q->rounds[i];
        if (round->state != ROUND_READY) {
            continue;
        }
        if (!round->committed && round->index <= log_commit(q->ctx->log)) {
            round->committed = true;
            round_stage(q, round, STAGE_APPLY);
        }
        if (round->index <= state_applied(q->ctx->state) || list_empty(&round->calls)) {
            list_splice_back(&q->ready, &round->calls);
            round->state = ROUND_FREE;
        }
    }
}

/* Lists up to `count_max` of the ready reads, and returns their number. */
static uint32_t list_ready(struct read_queue *q, uint32_t count_max, struct command *ret_reads)
{
    uint32_t count = 0;
    for (struct list_node *node = list_first(&q->ready); node != NULL && count < count_max;
         node = list_next(&q->ready, node)) {
        const struct call *call = list_entry(node, struct call, node);
        ret_reads[count++] =
            (struct command) {.tag = call->tag, .payload = blob_bytes(call->request)};
    }
    return count;
}

static void look_ahead(struct read_queue *q)
{
    struct command reads[STATE_AHEAD_MAX];
    state_look_ahead(q->ctx->state, reads, list_ready(q, STATE_AHEAD_MAX, reads));
}

/* Fetches the rows that the first ready read waits for, and those of the reads after it. */
static void fetch_wanted(struct read_queue *q)
{
    struct command reads[READ_AHEAD_MAX];
    read_ahead_plan(q->ctx->state, reads + 1, list_ready(q, READ_AHEAD_MAX, reads) - 1);
    row_fetcher_want(q->fetcher, WANTED_READ);
}

void read_queue_fetch_failed(struct read_queue *q, struct fetch *f)
{
    ASSERT(q->fetcher->wanted_by == WANTED_READ);
    q->fetcher->wanted_by = WANTED_NONE;
    row_fetcher_free(q->fetcher, f);
    struct list_node *first = list_first(&q->ready);
    if (first != NULL) {
        call_table_reply(q->calls, list_entry(first, struct call, node), ERR_UNREADABLE, NULL);
    }
}

static bool may_evaluate(const struct read_queue *q)
{
    const enum wanted_by by = q->fetcher->wanted_by;
    return (by == WANTED_NONE || by == WANTED_UNREADABLE) && !state_check_waits(q->check) &&
           !context_switching(q->ctx) &&
           q->results->rows_waiting <= ROWS_WAITING * q->ctx->options.fetch_rows_max;
}

void read_queue_begin_turn(struct read_queue *q)
{
    q->budget = READS_MAX;
}

/* The state has answered the first ready call with ERR_BUSY. */
static void read_pause(struct read_queue *q, struct call *call)
{
    if (state_paused_command(q->ctx->state) != 0) {
        list_remove(&call->node);
        list_push_back(&q->held_up, &call->node);
    } else {
        call_progresses(call, q->ctx);
        q->paused = true;
        q->budget = 0;
    }
}

int read_queue_run(struct read_queue *q)
{
    struct state *state = q->ctx->state;
    if (state_paused_command(state) == 0) {
        list_splice_back(&q->ready, &q->held_up);
    }
    rounds_finish(q);
    if (q->paused) {
        q->ctx->busy = true; /* either the read or the applier goes on in the next turn */
        q->paused = !list_empty(&q->ready) && !state_check_too_old(q->check) && may_evaluate(q);
    }
    if (list_empty(&q->ready) || state_check_too_old(q->check)) {
        return OK;
    }
    struct list_node *node;
    uint32_t count = 0;
    while ((node = list_first(&q->ready)) != NULL && may_evaluate(q)) {
        if (q->budget == 0) {
            q->ctx->busy = true;
            break;
        }
        struct call *call = list_entry(node, struct call, node);
        if (call->on_readable != NULL) {
            call->on_readable(call->owner, call);
            continue;
        }
        if (count++ % STATE_AHEAD_MAX == 0) {
            look_ahead(q);
        }
        struct state_result *result = NULL;
        uint64_t work = state_work_done(state);
        int err = state_read(state, call->caller, call->tag, blob_bytes(call->request), &result);
        if (err_is_fatal(err)) {
            return err;
        }
        if (err == ERR_BUSY) {
            read_pause(q, call);
            continue;
        }
        q->budget = q->paused ? 0 : q->budget; /* the commands that have waited come next */
        q->paused = false;
        if (err == ERR_AGAIN && q->fetcher->wanted_by == WANTED_UNREADABLE) {
            err = ERR_UNREADABLE;
        } else if (err == ERR_AGAIN) {
            fetch_wanted(q); /* the read is repeated with the rows */
            break;
        }
        work = state_work_done(state) - work + (err == OK ? result->work : 0);
        uint64_t cost = 1 + work / 16;
        q->budget -= (uint32_t) u64_min(q->budget, cost);
        list_remove(&call->node);
        if (err != OK) {
            call_table_reply(q->calls, call, err, NULL);
        } else {
            result_queue_add(q->results, call, result);
        }
    }
    return OK;
}

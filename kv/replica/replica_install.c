/*
 * replica_install.c - a snapshot that comes to this node (docs/state-transfer.md).
 *
 *     IDLE -> ASKING <-> WRITING -> COMPLETE -> LOGGING -> SWITCHING -> IDLE
 *
 * The node votes, accepts and applies as before until the snapshot is complete and durable in the
 * spare database. Then the work on the old state runs out, and one write of the log switches to the
 * new one. Before that write, the node may give the snapshot up at any moment.
 *
 * A stateless node takes any snapshot from which its log can go on, also one below its commit.
 *
 * A node whose disk cannot hold both states first installs an empty one, by the same steps from
 * WRITING on, and so becomes stateless. replica_reclaim.c decides that.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "kv/replica/replica_internal.h"

enum {
    PULL_PATIENCE = 4,   /* rounds of gossip in which a peer with a longer log may help */
    SENDER_PATIENCE = 4, /* election time-outs of silence; doubles with each sender that failed */
    DOUBLINGS_MAX = 4,
};

static uint64_t doubled(uint64_t number, uint32_t times)
{
    return number << u64_min(times, DOUBLINGS_MAX);
}

struct snapshot_job *replica_push_job(struct replica *r, enum snapshot_job_kind kind, uint32_t peer)
{
    struct snapshot_job *job = xcalloc(1, sizeof *job);
    job->kind = (uint8_t) kind;
    job->peer = peer;
    list_push_back(&r->out_jobs, &job->node);
    r->snapshot_jobs++;
    return job;
}

void snapshot_job_free(struct snapshot_job *job)
{
    value_unref(job->chunk);
    state_free(job->state);
    free(job);
}

bool replica_switching(const struct replica *r)
{
    return r->install.stage >= INSTALL_COMPLETE;
}

/* Whether to begin, and with whom. */

/* Has the peer a state that this node cannot get from logs? */
static bool may_send(const struct replica *r, const struct peer *peer)
{
    return r->stateless ? peer->applied >= u64_max(log_trimmed(r->log).index, 1)
                        : peer->trimmed > log_commit(r->log) && peer->applied != 0;
}

/* 0: none. At first not the leader, which has the most to do; then each in turn. */
static uint32_t next_sender(const struct replica *r)
{
    uint32_t count = r->peers_count;
    const struct peer *last = replica_peer(r, r->install.from != 0 ? r->install.from : r->leader);
    uint32_t first = last == NULL ? 0 : (uint32_t) (last - r->peers) + 1;
    for (uint32_t i = 0; i < count; i++) {
        const struct peer *peer = &r->peers[(first + i) % count];
        if (replica_present(r, peer) && may_send(r, peer)) {
            return peer->id;
        }
    }
    return 0;
}

bool replica_stranded(const struct replica *r)
{
    return r->stateless && !replica_switching(r) && next_sender(r) == 0;
}

/* Asks the peers whose logs still reach back to our commit; false: there is none. */
static bool pull(struct replica *r)
{
    bool asked = false;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        uint64_t commit = log_commit(r->log);
        if (replica_present(r, peer) && peer->trimmed <= commit && peer->applied > commit) {
            consensus_pull(r->consensus, peer->id);
            asked = true;
        }
    }
    return asked;
}

static void abandon(struct replica *r)
{
    struct install *in = &r->install;
    if (in->bytes > 0 || in->drops) {
        (void) replica_push_job(r, SNAPSHOT_DISCARD, 0);
        r->space.discarding = r->space.measured;
    }
    snapshot_label_release(&in->label);
    state_free(in->state);
    in->state = NULL;
    in->stage = INSTALL_IDLE;
    in->drops = false;
    r->dirty = true;
}

static void give_up(struct replica *r, enum mark why)
{
    replica_mark(r, why);
    abandon(r);
    r->install.failures += why == MARK_SNAPSHOT_SENDER_LOST ? 1 : 0;
}

static void ask_next(struct replica *r)
{
    r->install.stage = INSTALL_ASKING;
    r->install.asks = 0;
    r->install.silent_us = u64_max(r->now_us, r->install.ask_us);
    r->dirty = true;
}

static void begin(struct replica *r, uint32_t sender)
{
    struct install *in = &r->install;
    enum snapshot_plan plan = replica_snapshot_plan(r, replica_peer(r, sender));
    in->in_a_row = r->caught_up ? 0 : in->in_a_row;
    r->caught_up = false;
    if (plan == PLAN_DROP_STATE) {
        replica_push_job(r, SNAPSHOT_EMPTY, 0)->last = true;
        in->stage = INSTALL_WRITING;
        in->drops = true;
    } else if (plan == PLAN_RECEIVE) {
        in->id++;
        in->from = sender;
        in->chunk = 0;
        in->bytes = 0;
        in->ask_us = r->now_us;
        ask_next(r);
    }
}

void replica_install_consider(struct replica *r)
{
    struct install *in = &r->install;
    uint32_t sender = next_sender(r);
    bool moves = !r->stateless && in->commit != log_commit(r->log);
    in->commit = log_commit(r->log);
    in->stalls = moves || sender == 0 ? 0 : in->stalls + 1;
    if (in->stage == INSTALL_ASKING && replica_peer(r, in->from) == NULL) {
        give_up(r, MARK_SNAPSHOT_SENDER_LOST); /* it was removed */
    }
    if (in->stage == INSTALL_ASKING && replica_snapshot_overflows(r)) {
        abandon(r);
        return; /* the next plan needs a measurement without the unfinished snapshot */
    }
    if (in->stage == INSTALL_ASKING) {
        uint64_t patience_us =
            doubled(SENDER_PATIENCE * r->options.consensus.election_us, in->failures);
        if (sender == 0 && (moves || !may_send(r, replica_peer(r, in->from)))) {
            give_up(r, MARK_SNAPSHOT_OVERTAKEN);
        } else if (sender == 0 || sender == in->from || replica_snapshot_paused(r)) {
            in->silent_us =
                u64_max(in->silent_us, r->now_us); /* after a cut it goes on where it was */
        } else if (r->now_us > in->silent_us + patience_us) {
            give_up(r, MARK_SNAPSHOT_SENDER_LOST);
        }
    }
    bool needless =
        sender == 0 || (!r->stateless && pull(r) && in->stalls < PULL_PATIENCE) || moves;
    if (in->stage == INSTALL_IDLE && needless) {
        replica_snapshot_unneeded(r);
    } else if (in->stage == INSTALL_IDLE) {
        begin(r, sender);
    }
}

/* Chunks. */

/* On a slow link, copies of chunks would pile up faster than they travel. A chunk is not lost as
 * long as nothing else has come from its sender. */
uint64_t replica_install_deadline(const struct replica *r)
{
    const struct install *in = &r->install;
    const struct peer *sender = in->stage == INSTALL_ASKING ? replica_peer(r, in->from) : NULL;
    bool due = sender != NULL && (in->asks == 0 || sender->heard_us >= in->ask_us);
    return due && !replica_snapshot_paused(r) ? in->ask_us : UINT64_MAX;
}

static void ask(struct replica *r)
{
    struct install *in = &r->install;
    struct message *m = replica_message(r, MSG_REPLICA_CHUNK_ASK, in->from);
    m->ctx = in->id;
    m->last = in->chunk;
    replica_send(r, m);
    in->asked_us = in->asks == 0 ? r->now_us : in->asked_us;
    in->ask_us = r->now_us + (r->options.consensus.resend_us << u64_min(in->asks++, 2));
}

/* A snapshot is of use only while a log has the entries behind it. If the logs have outrun the last
 * one, the same rate would fail again. */
static uint64_t rate(const struct replica *r)
{
    const struct install *in = &r->install;
    bool hurry = replica_peer(r, in->from)->trimmed > u64_max(in->hurry_index, log_commit(r->log));
    return doubled(r->options.snapshot_rate, hurry ? DOUBLINGS_MAX : in->in_a_row);
}

/* They come before the rows, so no row of a newer format is written. */
static bool signs_take(struct replica *r, const struct message *m)
{
    struct snapshot_label *label = &r->install.label;
    for (uint32_t i = 0; i < m->entries_count; i++) {
        struct stop_sign sign;
        if (label->signs_count == CONFIGURATION_NUMBER_MAX ||
            stop_sign_decode(m->entries[i].value->bytes, &sign) != OK) {
            return false;
        }
        bool known = replica_format_follow(r, sign.value->bytes);
        snapshot_label_add(label, &sign);
        value_unref(sign.value);
        if (!known) {
            return false;
        }
    }
    return m->entries_count > 0;
}

void replica_chunk_receive(struct replica *r, const struct message *m)
{
    struct install *in = &r->install;
    if (in->stage == INSTALL_ASKING && in->asks > 0 && m->from == in->from && m->last < in->chunk) {
        /* A copy: the next chunk travels behind it. */
        in->ask_us = u64_max(in->ask_us, r->now_us + r->options.consensus.resend_us);
    }
    if (in->stage != INSTALL_ASKING || m->from != in->from || m->ctx != in->id ||
        m->last != in->chunk) {
        return;
    }
    /* A sender that has restarted may answer a late question with a new snapshot. */
    uint64_t life = replica_peer(r, m->from)->incarnation;
    if (in->chunk++ == 0) {
        in->life = life;
        in->label.pos = m->pos;
        in->label.epoch = m->epoch;
        in->hurry_index = (replica_peer(r, m->from)->trimmed + m->pos.index) / 2;
    }
    bool rows = m->entries_count == 1 && m->entries[0].value->kind == VALUE_CHUNK &&
                m->entries[0].value->bytes.size > 0;
    if (m->reject || life != in->life || (!rows && !signs_take(r, m)) ||
        (m->last == 0 && !consensus_label_believed(r->consensus, &in->label))) {
        give_up(r, MARK_SNAPSHOT_SENDER_LOST);
        return;
    }
    if (in->label.pos.index < (r->stateless ? log_trimmed(r->log).index : log_commit(r->log) + 1)) {
        give_up(r, MARK_SNAPSHOT_OVERTAKEN);
        return;
    }
    if (!rows) {
        in->ask_us = r->now_us;
        ask_next(r);
        return;
    }
    struct snapshot_job *job = replica_push_job(r, SNAPSHOT_WRITE, 0);
    job->chunk = value_ref(m->entries[0].value);
    job->last = m->commit != 0;
    in->stage = INSTALL_WRITING;
    in->bytes += job->chunk->bytes.size;
    in->ask_us = in->asked_us + job->chunk->bytes.size * 1000000 / rate(r);
}

/* The switch. */

static bool at_rest(const struct replica *r)
{
    return !r->flushing && !r->entry_open && !r->loading && map_size(&r->fetches) == 0 &&
           r->trim_under_way == 0 && r->snapshot_jobs == 0;
}

/* Asks for the write of the log that switches to the empty state. Returns whether it is made. */
static bool drop_state(struct replica *r)
{
    struct install *in = &r->install;
    /* D11: the quorum must still stand now, when the drop becomes final. */
    if (!replica_may_drop_state(r)) {
        abandon(r);
        return false;
    }
    if (consensus_switch_state(r->consensus, log_trimmed(r->log)) != OK) {
        return false; /* the engine is busy, and the next turn tries again */
    }
    in->stage = INSTALL_LOGGING;
    in->write = 0;
    return true;
}

bool replica_install_run(struct replica *r)
{
    struct install *in = &r->install;
    if (r->now_us >= replica_install_deadline(r)) {
        ask(r);
    } else if (in->stage == INSTALL_COMPLETE && in->drops) {
        return at_rest(r) && drop_state(r);
    } else if (in->stage == INSTALL_COMPLETE && at_rest(r)) {
        int err = r->stateless && in->label.pos.index <= log_commit(r->log)
                      ? consensus_switch_state(r->consensus, in->label.pos)
                      : consensus_install(r->consensus, &in->label);
        if (err == OK) {
            in->stage = INSTALL_LOGGING;
            in->write = 0;
        } else if (err != ERR_BUSY) {
            give_up(r, err == ERR_COMPACTED ? MARK_SNAPSHOT_OVERTAKEN : MARK_SNAPSHOT_SENDER_LOST);
        }
        return err == OK;
    } else if (in->stage == INSTALL_LOGGING && in->write != 0 && in->write <= r->stored) {
        (void) replica_push_job(r, SNAPSHOT_SWITCH, 0);
        in->stage = INSTALL_SWITCHING;
    }
    return false;
}

static void switched(struct replica *r)
{
    struct install *in = &r->install;
    r->replay_to = u64_max(r->replay_to, state_applied(r->state)); /* K7 */
    state_free(r->state);
    r->state = in->state;
    r->stateless = in->drops;
    replica_state_begin(r);
    r->flush_index = in->label.pos.index;
    r->flush_epoch = in->label.pos.epoch;
    r->entry_epoch = in->label.pos.epoch;
    r->flush_at_us = UINT64_MAX;
    r->gossip_at_us = r->now_us;
    replica_gossip_init(r);
    replica_batches_skipped(r);
    if (in->drops) {
        r->reclaim.states_dropped++;
        in->state = NULL;
        in->stage = INSTALL_IDLE;
        in->drops = false;
        return;
    }
    replica_snapshot_unneeded(r);
    if (in->label.pos.index == log_trimmed(r->log).index) {
        log_ruler_init(&r->ruler, in->label.pos);
    }
    replica_trace(r, (struct trace_event){.kind = TRACE_RESTORED,
                                          .from = in->from,
                                          .index = r->flush_index,
                                          .hash = state_hash(r->state)});
    snapshot_label_release(&in->label);
    *in = (struct install){.id = in->id,
                           .bytes = in->bytes,
                           .in_a_row = in->in_a_row + 1,
                           .count = in->count + 1};
}

void replica_snapshot_done(struct replica *r, struct snapshot_job *job)
{
    struct install *in = &r->install;
    ASSERT(!err_is_fatal(job->err));
    r->snapshot_jobs--;
    r->dirty = true;
    replica_reclaim_done(r, job);
    if (job->peer != 0) {
        replica_source_done(r, job);
    } else if (job->view != 0) {
        replica_view_done(r, job);
    } else if (job->kind == SNAPSHOT_DEFRAGMENT) {
        replica_defragment_done(r, job);
    } else if (job->kind == SNAPSHOT_SWITCH) {
        switched(r);
    } else if (job->kind == SNAPSHOT_WRITE || job->kind == SNAPSHOT_EMPTY) {
        if (job->err != OK || (job->last && state_applied(job->state) != in->label.pos.index)) {
            give_up(r, MARK_SNAPSHOT_SENDER_LOST);
        } else if (job->last) {
            in->state = job->state;
            job->state = NULL;
            in->stage = INSTALL_COMPLETE;
        } else {
            ask_next(r);
        }
    }
    snapshot_job_free(job);
}

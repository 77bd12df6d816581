/*
 * replica_install.c - a snapshot that comes to this node (docs/state-transfer.md).
 *
 *     IDLE -> ASKING <-> WRITING -> COMPLETE -> LOGGING -> SWITCHING -> IDLE
 *
 * Chunks arrive ahead of the disk, and wait in a ring. After each write, and after the pause that
 * the throttle demands, the node tells the sender how far it is; that opens the sender's window.
 * If the next chunk is late, the node sends a probe, whose answer shows which chunks are lost.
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

#include "base/buf.h"
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

enum {
    PULL_PATIENCE = 4,   /* rounds of gossip in which a peer with a longer log may help */
    SENDER_PATIENCE = 4, /* election time-outs of silence; doubles with each sender that failed */
    DOUBLINGS_MAX = 4,
    WRITE_BYTES_MAX = 1 << 20,  /* of the chunks that share one synced write */
    SPARE_RATE_MIN = 16 << 20,  /* bytes a second; the default throttle never slows down below it */
    SPARE_SHARE = 10,           /* above that rate, writes take one part in this many of the time */
    QUIET_ROUNDS = 3,           /* of gossip; a single one may bring no news because it is late */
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
    chunk_ring_release(&in->chunks);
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
    r->install.silent_us = r->now_us;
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
        in->life = 0;
        in->broken = false;
        in->bytes = 0;
        in->write_bytes = 0;
        in->wait_us = 0;
        ask_next(r);
    }
}

/* Whether the voters that this node hears are a quorum only with those that have to catch up. Just
 * after a start, a voter that has not had time to speak counts as up to date. */
static bool quorum_waits(const struct replica *r, const struct peer *sender)
{
    uint64_t own = 0;
    uint64_t heard = 0;
    uint64_t current = 0;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        if (peer->id == r->self) {
            own = peer->vote;
        } else if (replica_present(r, peer)) {
            heard |= peer->vote;
            current |= peer->applied >= sender->trimmed ? peer->vote : 0;
        } else if (peer->gossip_life == 0 && !replica_silent(r, peer)) {
            current |= peer->vote;
        }
    }
    return own != 0 && quorum_reached(&r->roster.voters, heard | own) &&
           !quorum_reached(&r->roster.voters, current);
}

/* Notes, once in a round of gossip, whom the throttle would protect and whom it would hold up. */
static void throttle_consider(struct replica *r)
{
    struct install *in = &r->install;
    const struct peer *sender = in->stage == INSTALL_IDLE ? NULL : replica_peer(r, in->from);
    if (sender != NULL) {
        in->quorum_waits = quorum_waits(r, sender);
        in->quiet_rounds = sender->applied == in->sender_applied ? in->quiet_rounds + 1 : 0;
        in->sender_applied = sender->applied;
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
        } else if (sender == 0 || sender == in->from || in->asks == 0 ||
                   replica_snapshot_paused(r)) {
            in->silent_us =
                u64_max(in->silent_us, r->now_us); /* after a cut it goes on where it was */
        } else if (r->now_us > in->silent_us + patience_us) {
            give_up(r, MARK_SNAPSHOT_SENDER_LOST);
        }
    }
    /* On a slow link a pull takes long, and one snapshot more would only delay it. */
    uint32_t pull_patience = in->in_a_row > 0 ? 4 * PULL_PATIENCE : PULL_PATIENCE;
    bool needless =
        sender == 0 || (!r->stateless && pull(r) && in->stalls < pull_patience) || moves;
    if (in->stage == INSTALL_IDLE && needless) {
        replica_snapshot_unneeded(r);
    } else if (in->stage == INSTALL_IDLE) {
        begin(r, sender);
    }
    throttle_consider(r);
}

/* Chunks. */

static bool clients_write(const struct install *in)
{
    return in->quiet_rounds < QUIET_ROUNDS;
}

/*
 * The throttle: how long the last write must take at least. Without a configured rate, the transfer
 * leaves the disk to the clients for most of the time, if they write at all.
 *
 * A snapshot is of use only while a log has the entries behind it. If the logs have outrun the last
 * one, the same rate would fail again.
 */
static uint64_t throttle_us(const struct replica *r, const struct peer *sender)
{
    const struct install *in = &r->install;
    bool hurry = sender->trimmed > u64_max(in->hurry_index, log_commit(r->log));
    uint32_t doublings = hurry ? DOUBLINGS_MAX : in->in_a_row;
    if (in->quorum_waits) {
        return 0;
    }
    if (r->options.snapshot_rate != 0) {
        return in->write_bytes * 1000000 / doubled(r->options.snapshot_rate, doublings);
    }
    if (!clients_write(in) || doublings > 0) {
        return 0;
    }
    return u64_min(SPARE_SHARE * in->write_took_us, in->write_bytes * 1000000 / SPARE_RATE_MIN);
}

/* A sender of version 1.0.0 answers a probe with a copy of the chunk. Its messages share one lane,
 * so the chunk is not lost as long as nothing else has come from it. */
uint64_t replica_install_deadline(const struct replica *r)
{
    const struct install *in = &r->install;
    const struct peer *sender = in->stage == INSTALL_ASKING ? replica_peer(r, in->from) : NULL;
    if (sender == NULL || replica_snapshot_paused(r)) {
        return UINT64_MAX;
    }
    if (in->asks == 0) {
        return u64_max(r->now_us, in->asked_us + throttle_us(r, sender));
    }
    return sender->heard_us >= in->probe_us ? in->probe_us : UINT64_MAX;
}

void replica_install_link_lost(struct replica *r, uint32_t peer)
{
    if (peer == r->install.from) {
        r->install.probe_us = u64_min(r->install.probe_us, r->now_us);
    }
}

static struct message *ask_new(const struct replica *r)
{
    struct message *m = replica_message(r, MSG_REPLICA_CHUNK_ASK, r->install.from);
    m->ctx = r->install.id;
    m->last = r->install.chunks.first;
    m->commit = 1; /* this node takes a window of chunks */
    return m;
}

/* The first question after a write acknowledges it. Each further one is a probe. */
static void ask(struct replica *r)
{
    struct install *in = &r->install;
    struct message *m = ask_new(r);
    m->hint.index = in->asks == 0 ? 0 : in->repairs + 1;
    replica_send(r, m);
    if (in->asks == 0) {
        in->asked_us = r->now_us;
        in->silent_us = r->now_us;
    }
    uint64_t resend_us = r->options.consensus.resend_us;
    uint64_t timeout_us = u64_max(2 * in->wait_us, resend_us << u64_min(in->asks++, 2));
    in->probe_us = r->now_us + u64_min(timeout_us, FLOW_TIMEOUT_FACTOR_MAX * resend_us);
}

/* The answer to a probe travels behind all chunks before answer->last, so those that have not
 * arrived are lost. A probe from before the last repair proves nothing about the copies. */
static void repair(struct replica *r, const struct message *answer)
{
    struct install *in = &r->install;
    uint64_t end = u64_min(answer->last, in->chunks.first + CHUNK_RING_SIZE);
    if (answer->hint.index != in->repairs + 1) {
        return;
    }
    for (uint64_t number = in->chunks.first; number < end; number++) {
        if (chunk_ring_get(&in->chunks, number) == NULL) {
            struct message *m = ask_new(r);
            m->reject = true;
            m->pos.index = number;
            replica_send(r, m);
            in->repairs = answer->hint.index;
        }
    }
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

static bool holds_rows(const struct message *m)
{
    return m != NULL && m->entries_count == 1 && m->entries[0].value->kind == VALUE_CHUNK &&
           m->entries[0].value->bytes.size > 0;
}

/* Writes the next chunk together with those that wait behind it, so that slow syncs do not limit
 * the rate. A write stays small if the configured rate is low, or if space is short. The default
 * throttle keeps it small, too, because a client's sync may have to wait for the whole write. */
static void rows_write(struct replica *r)
{
    struct install *in = &r->install;
    uint64_t bytes_max = u64_min(WRITE_BYTES_MAX, r->options.consensus.message_bytes_max);
    if (r->options.snapshot_rate != 0 && !in->quorum_waits) {
        bytes_max = u64_min(bytes_max, r->options.snapshot_rate / 8);
    } else if (throttle_us(r, replica_peer(r, in->from)) > 0) {
        /* The limit is rounded down to whole chunks, so it is twice what SPARE_RATE_MIN needs. */
        bytes_max = u64_min(bytes_max, 2 * in->write_took_us * SPARE_RATE_MIN / 1000000);
    }
    if (r->space.measured) {
        bytes_max = u64_min(bytes_max, r->reclaim.headroom / 4);
    }
    struct snapshot_job *job = replica_push_job(r, SNAPSHOT_WRITE, 0);
    const struct message *m = chunk_ring_get(&in->chunks, in->chunks.first);
    struct buf rows;
    buf_init(&rows, SIZE_MAX / 2);
    do {
        int err = buf_append_bytes(&rows, m->entries[0].value->bytes);
        ASSERT(err == OK);
        job->last = m->commit != 0;
        chunk_ring_pop(&in->chunks);
        m = chunk_ring_get(&in->chunks, in->chunks.first);
    } while (!job->last && holds_rows(m) && rows.size + m->bytes <= bytes_max);
    job->chunk = value_new_chunk(buf_bytes(&rows));
    in->stage = INSTALL_WRITING;
    in->bytes += rows.size;
    in->write_bytes = rows.size;
    in->write_since_us = r->now_us;
    buf_release(&rows);
}

/* Takes the next chunk out of the ring, if it has arrived. */
static void chunk_take(struct replica *r)
{
    struct install *in = &r->install;
    const struct message *m = chunk_ring_get(&in->chunks, in->chunks.first);
    if (m == NULL) {
        return;
    }
    in->wait_us = flow_smooth(in->wait_us, r->now_us - in->asked_us);
    if (m->last == 0) {
        in->label.pos = m->pos;
        in->label.epoch = m->epoch;
        in->hurry_index = (replica_peer(r, m->from)->trimmed + m->pos.index) / 2;
    }
    if ((!holds_rows(m) && !signs_take(r, m)) ||
        (m->last == 0 && !consensus_label_believed(r->consensus, &in->label))) {
        give_up(r, MARK_SNAPSHOT_SENDER_LOST);
        return;
    }
    if (in->label.pos.index < (r->stateless ? log_trimmed(r->log).index : log_commit(r->log) + 1)) {
        give_up(r, MARK_SNAPSHOT_OVERTAKEN);
        return;
    }
    if (holds_rows(m)) {
        rows_write(r);
    } else {
        chunk_ring_pop(&in->chunks);
        ask_next(r);
    }
}

static void chunks_run(struct replica *r)
{
    struct install *in = &r->install;
    if (in->broken) {
        give_up(r, MARK_SNAPSHOT_SENDER_LOST);
        return;
    }
    bool arrived = chunk_ring_get(&in->chunks, in->chunks.first) != NULL;
    if (r->now_us >= replica_install_deadline(r) && (in->asks == 0 || !arrived)) {
        ask(r);
    }
    if (in->asks > 0 && !replica_snapshot_paused(r) && replica_peer(r, in->from) != NULL) {
        chunk_take(r);
    }
}

void replica_chunk_receive(struct replica *r, const struct message *m)
{
    struct install *in = &r->install;
    bool receiving = in->stage == INSTALL_ASKING || (in->stage == INSTALL_WRITING && !in->drops);
    if (!receiving || m->from != in->from || m->ctx != in->id) {
        return;
    }
    if (m->hint.index != 0) {
        repair(r, m);
        return;
    }
    if (m->last < in->chunks.first) { /* a copy: the next chunk travels behind it */
        in->probe_us = u64_max(in->probe_us, r->now_us + r->options.consensus.resend_us);
        return;
    }
    /* A sender that has restarted may answer a late question with a new snapshot. */
    uint64_t life = replica_peer(r, m->from)->incarnation;
    in->life = in->life == 0 ? life : in->life;
    in->broken = in->broken || m->reject || life != in->life;
    if (m->last == in->chunks.first || in->chunks.bytes < 2 * (uint64_t) FLOW_WINDOW_MAX) {
        chunk_ring_put(&in->chunks, m);
    }
    if (in->stage == INSTALL_ASKING) {
        chunks_run(r);
    }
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
    if (in->stage == INSTALL_ASKING) {
        chunks_run(r);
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
    chunk_ring_release(&in->chunks);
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
            in->write_took_us = r->now_us - in->write_since_us;
            ask_next(r);
        }
    }
    snapshot_job_free(job);
}

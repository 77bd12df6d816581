/*
 * replica_source.c - snapshots that go to peers (docs/state-transfer.md).
 *
 * The sender keeps a window of chunks in flight (consensus/flow.h), and the receiver says how many
 * it has written. So the window follows the slowest of the link, the receiver's disk and its
 * throttle. A receiver of version 1.0.0 takes one chunk at a time. The sender has no timer for
 * messages: it sends a chunk again only if the receiver asks for that.
 *
 * The first chunks hold the stop-signs that the receiver lacks, the others rows of the state
 * database as it was at the first question.
 */
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

enum {
    CHUNK_BYTES_MIN = 32 * 1024,
    CHUNK_BYTES_MAX = 256 * 1024, /* appends share the lane, and wait behind a chunk */
    CHUNK_SIGNS_MAX = 256,
    SOURCE_PATIENCE = 120, /* election time-outs for which a receiver may be cut off */
};

static struct message *chunk_new(struct replica *r, struct peer *peer, uint64_t number)
{
    struct message *m = replica_message(r, MSG_REPLICA_CHUNK, peer->id);
    m->ctx = peer->source.id;
    m->last = number;
    m->pos = peer->source.pos;
    m->epoch = peer->source.epoch;
    return m;
}

/* Sends a chunk for the first time, and keeps a copy. Takes the message over. */
static void chunk_send(struct replica *r, struct source *s, struct message *m)
{
    s->chunks++;
    s->bytes += m->bytes;
    flow_sent(&s->flow, r->now_us, (struct flow_message){.position = s->chunks, .bytes = m->bytes});
    chunk_ring_put(&s->sent, m);
    replica_send(r, m);
}

static void chunk_send_again(struct replica *r, const struct source *s, uint64_t number)
{
    const struct message *kept = chunk_ring_get(&s->sent, number);
    if (kept != NULL) {
        struct message *m = message_copy(kept);
        replica_mark(r, MARK_SNAPSHOT_CHUNK_AGAIN);
        consensus_stamp(r->consensus, m);
        replica_send(r, m);
    }
}

/* A window holds several chunks, so that the link stays busy while one is acknowledged. The first
 * chunks are small, because the time that they take counts as the round time without a queue. */
static uint32_t chunk_bytes(const struct replica *r, const struct source *s)
{
    uint64_t bytes = u64_max(u64_min(s->flow.window / 4, s->bytes), CHUNK_BYTES_MIN);
    bytes = s->pipelined ? u64_min(bytes, CHUNK_BYTES_MAX) : CHUNK_BYTES_MAX;
    return (uint32_t) u64_min(bytes, r->options.consensus.message_bytes_max);
}

static void window_fill(struct replica *r, struct peer *peer)
{
    struct source *s = &peer->source;
    uint32_t last = epoch_configuration(s->pos.epoch);
    while (s->open && !s->busy && flow_room(&s->flow) > 0) {
        if (s->configuration >= last) {
            replica_push_job(r, SNAPSHOT_READ, peer->id)->bytes_max = chunk_bytes(r, s);
            s->busy = true;
            return;
        }
        struct message *m = chunk_new(r, peer, s->chunks);
        while (s->configuration < last && m->entries_count < CHUNK_SIGNS_MAX) {
            consensus_add_stop_sign(r->consensus, s->configuration++, m);
        }
        chunk_send(r, s, m);
    }
}

static void source_close(struct replica *r, struct peer *peer)
{
    if (peer->source.open) {
        (void) replica_push_job(r, SNAPSHOT_CLOSE, peer->id);
        peer->source.open = false;
        peer->source.busy = true;
    }
}

void replica_source_release(struct source *s)
{
    chunk_ring_release(&s->sent);
    flow_release(&s->flow);
    s->active = false;
    s->wanted = false;
}

static void source_begin(struct replica *r, struct peer *peer, const struct message *m)
{
    struct source *s = &peer->source;
    replica_source_drop(r, peer);
    *s = (struct source){.id = m->ctx,
                         .life = peer->incarnation,
                         .busy = s->busy,
                         .active = true,
                         .wanted = true,
                         .pipelined = m->commit != 0,
                         .progress_us = r->now_us,
                         .configuration = m->stamp.number};
    flow_init(&s->flow, (struct flow_limits){.messages_max = s->pipelined ? CHUNK_RING_SIZE : 1,
                                             .timeout_min_us = r->options.consensus.resend_us});
}

/* The receiver has written all chunks before m->last. It may also probe, or miss a chunk. */
static void source_answer(struct replica *r, struct peer *peer, const struct message *m)
{
    struct source *s = &peer->source;
    if (m->last > s->chunks) {
        return;
    }
    while (s->sent.first < m->last) {
        chunk_ring_pop(&s->sent);
        s->progress_us = r->now_us;
    }
    flow_acked(&s->flow, (struct flow_ack){.position = m->last, .now_us = r->now_us});
    if (!s->pipelined) {
        chunk_send_again(r, s, m->last); /* if it was sent, the question is a repeated one */
    } else if (m->reject) {
        chunk_send_again(r, s, m->pos.index);
    } else if (m->hint.index != 0) {
        struct message *answer = chunk_new(r, peer, s->chunks);
        answer->hint.index = m->hint.index;
        replica_send(r, answer);
    }
    window_fill(r, peer);
}

void replica_chunk_ask_receive(struct replica *r, struct peer *peer, const struct message *m)
{
    struct source *s = &peer->source;
    bool known = s->life == peer->incarnation && s->id == m->ctx;
    if ((s->busy && !known) || (s->life == peer->incarnation && m->ctx < s->id)) {
        return;
    }
    if (!known && m->last == 0) {
        source_begin(r, peer, m);
    } else if (known && s->active) {
        source_answer(r, peer, m);
    } else {
        struct message *reply = replica_message(r, MSG_REPLICA_CHUNK, peer->id);
        reply->ctx = m->ctx;
        reply->last = m->last;
        reply->reject = true;
        replica_send(r, reply);
    }
    s->asked_us = r->now_us;
}

/* Between two flushes the database is at flush_index. A contested state goes to nobody: the copy
 * would decide the contest. */
static void source_open(struct replica *r, struct peer *peer)
{
    struct source *s = &peer->source;
    s->pos = (struct log_pos){r->flush_index, r->flush_epoch};
    s->epoch = consensus_last_epoch(r->consensus, epoch_configuration(s->pos.epoch));
    if (r->flushing || r->contested != 0 || s->pos.epoch == 0 || s->epoch == UINT64_MAX) {
        return;
    }
    (void) replica_push_job(r, SNAPSHOT_OPEN, peer->id);
    r->sources_opening++;
    s->wanted = false;
    s->open = true;
    s->busy = true;
}

void replica_source_drop(struct replica *r, struct peer *peer)
{
    source_close(r, peer);
    replica_source_release(&peer->source);
}

/* After the last chunk, the receiver has yet to install the snapshot and to pull the rest. */
static void progress_follow(const struct replica *r, struct peer *peer)
{
    struct source *s = &peer->source;
    if (s->chunks > 0 && peer->applied >= s->pos.index && peer->applied > s->applied) {
        /* The level is where this node was a while ago, so the receiver gets time for the rest. */
        if (s->caught_up_us == 0 && s->applied != 0 && peer->applied >= r->roster.level) {
            s->caught_up_us = r->now_us + 2 * replica_patience_us(r);
        }
        s->applied = peer->applied;
        s->progress_us = r->now_us;
    }
}

void replica_sources_run(struct replica *r)
{
    uint64_t patience_us = SOURCE_PATIENCE * r->options.consensus.election_us;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        struct peer *peer = &r->peers[i];
        struct source *s = &peer->source;
        if (s->busy || s->id == 0) {
            continue;
        }
        progress_follow(r, peer);
        if (replica_switching(r) || s->life != peer->incarnation ||
            r->now_us - s->asked_us > patience_us ||
            (s->chunks > 0 && peer->applied >= s->pos.index)) {
            replica_source_drop(r, peer);
        } else if (s->wanted) {
            source_open(r, peer);
        }
    }
}

uint64_t replica_sources_need(const struct replica *r)
{
    uint64_t lowest = UINT64_MAX;
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        const struct source *s = &peer->source;
        if (!s->open &&
            (s->chunks == 0 || s->life != peer->incarnation || !replica_present(r, peer))) {
            continue;
        }
        if ((s->caught_up_us != 0 && r->now_us >= s->caught_up_us) ||
            r->now_us - s->progress_us > SOURCE_PATIENCE * r->options.consensus.election_us) {
            continue;
        }
        uint64_t index = u64_max(s->pos.index, peer->applied);
        if (index >= log_trimmed(r->log).index) { /* else it is too late */
            lowest = u64_min(lowest, index);
        }
    }
    return lowest;
}

void replica_source_done(struct replica *r, const struct snapshot_job *job)
{
    struct peer *peer = replica_peer(r, job->peer);
    r->sources_opening -= job->kind == SNAPSHOT_OPEN ? 1 : 0;
    if (peer == NULL || !peer->source.busy) {
        return; /* it was removed meanwhile */
    }
    peer->source.busy = false;
    if (job->kind == SNAPSHOT_READ) {
        struct message *m = chunk_new(r, peer, peer->source.chunks);
        m->commit = job->last ? 1 : 0;
        message_add_entry(m, &(struct entry){.index = 1, .value = job->chunk});
        chunk_send(r, &peer->source, m);
        if (job->last) {
            source_close(r, peer);
        }
    }
    window_fill(r, peer);
}

/*
 * replica.c - life of a replica, its turn, and its status.
 *
 * The turn: tick, then any inputs, then take. Take lets the engine, the state machine and the
 * calls work on each other until nothing moves (or a limit of the turn is reached) and hands over
 * what the world has to do. The other files: see replica_internal.h.
 */
#include "kv/replica/replica.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "base/version.h"
#include "kv/replica/replica_defaults.h"
#include "kv/replica/replica_internal.h"
#include "kv/state/lease/lease.h"

enum {
    SATURATED_ROUNDS = 12, /* of the last 16 */
};

void replica_options_init(struct replica_options *o)
{
    *o = (struct replica_options){
        .format_max = FORMAT_NEWEST,
        .format_of = request_format,
        .log_memory_max = DEFAULT_LOG_MEMORY_BYTES,
        .log_slots_max = DEFAULT_LOG_SLOTS,
        .batch_bytes_max = DEFAULT_BATCH_BYTES,
        .batch_commands_max = DEFAULT_BATCH_COMMANDS,
        .calls_max = DEFAULT_CALLS,
        .call_bytes_max = DEFAULT_CALL_BYTES,
        .apply_lag_max = DEFAULT_APPLY_LAG,
        .unwritten_max = DEFAULT_UNWRITTEN_BYTES,
        .fetch_rows_max = 4096,
        .results_bytes_max = REPLICA_CLIENTS_SHARE(DEFAULT_CLIENTS_BYTES),
        .retry_us = DEFAULT_RETRY_MS * 1000,
        .read_retry_us = DEFAULT_READ_RETRY_MS * 1000,
        .gossip_us = DEFAULT_GOSSIP_MS * 1000,
        .trim_keep = DEFAULT_LOG_KEEP_ENTRIES,
        .trim_keep_bytes = DEFAULT_LOG_KEEP_BYTES,
        .flush_us = DEFAULT_FLUSH_MS * 1000,
        .flush_operations = DEFAULT_FLUSH_OPERATIONS,
        .flush_bytes = DEFAULT_FLUSH_BYTES,
        .leases_max = DEFAULT_LEASES,
        .compaction = {.interval_us = DEFAULT_COMPACTION_MS * 1000},
        .state = {.cache_bytes_max = DEFAULT_VALUES_CACHE_BYTES,
                  .answer_bytes_max = DEFAULT_RESPONSE_BYTES,
                  .sessions_max = DEFAULT_SESSIONS,
                  .step = 4096},
        .watch = {.watchers_max = DEFAULT_WATCHERS,
                  .stream_bytes_max = DEFAULT_WATCH_BUFFER_BYTES,
                  .bytes_max = REPLICA_CLIENTS_SHARE(DEFAULT_CLIENTS_BYTES),
                  .fragment_bytes = REPLICA_FRAGMENT_BYTES(DEFAULT_REQUEST_BYTES),
                  .progress_us = DEFAULT_WATCH_PROGRESS_MS * 1000},
    };
    consensus_options_init(&o->consensus);
}

static bool options_valid(const struct replica_options *o)
{
    return o->engine != NULL && o->name != NULL && !node_key_none(&o->key) && o->incarnation != 0 &&
           o->log_memory_max > 0 && o->log_slots_max > 0 && o->batch_bytes_max > 0 &&
           o->batch_commands_max > 0 && o->batch_commands_max <= SEQUENCES_MAX / 2 &&
           o->calls_max > 0 && o->call_bytes_max > 0 && o->apply_lag_max > 0 &&
           o->unwritten_max > 0 && o->fetch_rows_max > 0 && o->retry_us > 0 &&
           o->read_retry_us > 0 && o->gossip_us > 0 &&
           o->flush_operations > 0 && o->flush_bytes > 0 && o->leases_max > 0 &&
           o->watch.progress_us > 0 && o->consensus.signer.sign != NULL &&
           o->consensus.signer.verify != NULL;
}

/* Is this node, as the options describe it, the one that the disk belongs to? */
static bool member_as_agreed(const struct replica_options *o,
                             const struct logstore_recovery *recovery)
{
    const struct configuration *agreed = &recovery->configuration;
    const struct node_key key = logstore_own_key(recovery, o->consensus.self);
    if (agreed->members.count == 0) {
        return membership_rank(&o->consensus.members, o->consensus.self) >= 0;
    }
    return node_key_equal(&key, &o->key) &&
           (agreed->begun || membership_equal(&agreed->members, &o->consensus.members));
}

/* Do the log and the state belong together, and is the last entry there? */
static int recovery_check(const struct logstore_recovery *recovery, const struct state *state)
{
    uint64_t applied = state_applied(state);
    if (applied > recovery->last || (applied != 0 && applied < recovery->trimmed.index)) {
        DIAG_ERROR("the state is at index %llu, but the log holds %llu to %llu: one of the two "
                   "databases was replaced or damaged",
                   (unsigned long long) applied, (unsigned long long) recovery->trimmed.index + 1,
                   (unsigned long long) recovery->last);
        return ERR_CORRUPT;
    }
    if (recovery->last > recovery->trimmed.index &&
        (recovery->entries_count == 0 ||
         recovery->entries[recovery->entries_count - 1].index != recovery->last)) {
        return ERR_INVALID;
    }
    return OK;
}

/* The log and the engine over it. What the state machine applied was chosen, whatever the commit
 * hint says. */
static int engine_start(struct replica *r, const struct logstore_recovery *recovery)
{
    uint64_t applied = state_applied(r->state);
    uint64_t chosen = u64_max(applied, u64_min(recovery->hard.commit, recovery->last));
    r->log = log_new(r->options.log_memory_max, r->options.log_slots_max, recovery->trimmed);
    int err = log_restore(r->log, recovery->entries, recovery->entries_count, recovery->promises,
                          recovery->promises_count, chosen);
    if (err != OK) {
        return ERR_CORRUPT;
    }
    log_apply_to(r->log, applied);
    r->stateless = applied < recovery->trimmed.index;
    /* K10: clients may have seen all that came before the join, also at this very address. */
    uint64_t joined = recovery->welcome.id != 0 ? recovery->welcome.sign.index : 0;
    r->replay_to = u64_max(log_commit(r->log), joined);
    r->reclaim.evidence_index = u64_max(recovery->last, joined);
    ERR_IGNORE(log_epoch_at(r->log, applied, &r->entry_epoch)); /* else the next flush knows it */
    r->flush_epoch = r->entry_epoch;
    struct consensus_options options = r->options.consensus;
    options.lineage = (struct lineage){
        .founders = &r->formation.table,
        .signs = recovery->signs,
        .count = recovery->signs_count,
        .forgotten = recovery->forgotten,
    };
    return consensus_new(r->options.engine, &options, &recovery->hard, r->log, &r->consensus);
}

static void lists_init(struct replica *r)
{
    list_init(&r->calls_free);
    list_init(&r->changes);
    list_init(&r->lessor.collected);
    list_init(&r->releases);
    list_init(&r->fetches_waiting);
    list_init(&r->hash_calls);
    list_init(&r->defragment.calls);
    list_init(&r->defragment.next_calls);
    list_init(&r->results);
    list_init(&r->results_parked);
    list_init(&r->discarded);
    list_init(&r->held);
    list_init(&r->loop);
    list_init(&r->out_messages);
    list_init(&r->out_writes);
    list_init(&r->out_jobs);
}

static struct replica *replica_alloc(const struct replica_options *options, struct state *state)
{
    struct replica *r = xcalloc(1, sizeof *r);
    r->options = *options;
    r->state = state;
    r->hub = watch_hub_new(&options->watch);
    r->self = options->consensus.self;
    r->engine = options->engine;
    r->session = session_of_node(r->self, options->incarnation);
    r->sequence_next = 1;
    r->install.id = options->incarnation << 32; /* no chunk for an earlier life fits */
    r->flush_at_us = UINT64_MAX;
    r->flush_index = state_durable(state);
    lists_init(r);
    timer_wheel_init(&r->wheel);
    map_init(&r->calls, replica_calls_max(r, true));
    map_init(&r->batches, SIZE_MAX / 64);       /* bounded by call_bytes_max and the window */
    map_init(&r->batches_index, SIZE_MAX / 64); /* the same */
    map_init(&r->fetches, SIZE_MAX / 64);       /* bounded by what replica_call_admit lets in */
    replica_writes_init(r);
    replica_reads_init(r);
    priority_init(&r->priority, replica_patience_us(r));
    return r;
}

/* Who leads, as far as the engine knows, or stands in for a leader. A change is the moment to send
 * everything again that may have been lost with the old one. */
static void leader_refresh(struct replica *r)
{
    struct consensus_status status;
    consensus_status(r->consensus, &status);
    if (status.configuration != r->configuration) {
        r->configuration = status.configuration;
        r->engine = engine_by_id(status.engine);
        replica_roster_follow(r);
    }
    if (status.role == ROLE_OBSERVER) {
        status.proposer = replica_proposer_heard(r);
    }
    bool leaders = engine_has_leader(r->engine); /* else an epoch is no change */
    bool changed = status.proposer != r->leader || (leaders && status.epoch != r->epoch);
    r->role = status.role;
    r->leader = status.proposer;
    r->epoch = status.epoch;
    if (changed && r->leader != 0) {
        replica_batches_hurry(r);
        replica_reads_hurry(r, UINT64_MAX);
        r->changes_retry_us = 0;
    }
    if (changed && r->leader == r->self && r->peers_count > r->roster.voters.count) {
        r->gossip_at_us = r->now_us; /* observers have no other way to learn it */
    }
}

int replica_new(const struct replica_options *options, struct logstore_recovery *recovery,
                struct state *state, struct replica **ret_replica)
{
    if (!options_valid(options) || !member_as_agreed(options, recovery)) {
        return ERR_INVALID;
    }
    int err = recovery_check(recovery, state);
    if (err != OK) {
        return err;
    }
    struct replica *r = replica_alloc(options, state);
    if (recovery->configuration.begun) {
        r->options.consensus.members = recovery->configuration.members;
    }
    err = engine_start(r, recovery);
    if (err != OK) {
        r->state = NULL; /* the caller keeps it on failure */
        replica_free(r);
        return err;
    }
    r->written = recovery->written;
    r->dirty = true;
    formation_init(&r->formation, options->name, r->self, &options->key,
                   &r->options.consensus.members, options->first_revision, &recovery->configuration,
                   !recovery->configuration.begun && recovery->trimmed.index > 0,
                   options->format_max, options->gate);
    replica_state_begin(r);
    replica_roster_init(r, &recovery->welcome);
    leader_refresh(r);
    replica_gossip_init(r);
    replica_trim_init(r, recovery);
    logstore_recovery_release(recovery);
    *ret_replica = r;
    return OK;
}

static void out_release(struct replica *r)
{
    message_list_free(&r->out_messages);
    message_list_free(&r->held);
    message_list_free(&r->loop);
    struct list_node *node;
    while ((node = list_pop_front(&r->out_writes)) != NULL) {
        log_write_free(list_entry(node, struct log_write, node));
    }
    for (uint32_t i = 0; i < 2; i++) {
        struct out_arrays *out = &r->out[i];
        for (uint32_t k = 0; i == r->out_now && k < out->replies_count; k++) {
            state_result_free(out->replies[k].result);
        }
        free(out->loads);
        free(out->fetches);
        free(out->replies);
    }
    while ((node = list_pop_front(&r->out_jobs)) != NULL) {
        snapshot_job_free(list_entry(node, struct snapshot_job, node));
    }
    for (uint32_t i = 0; i < r->peers_count; i++) {
        replica_source_release(&r->peers[i].source);
    }
    for (uint32_t i = 0; i < VIEWS_MAX; i++) {
        value_unref(r->views[i].chunk);
    }
    free(r->holds);
}

void replica_free(struct replica *r)
{
    if (r == NULL) {
        return;
    }
    replica_calls_close(r);
    replica_writes_release(r);
    replica_apply_release(r);
    if (r->state != NULL && r->out_flush != NULL) {
        state_flush_done(r->state, r->out_flush);
    }
    out_release(r);
    replica_calls_release(r);
    replica_roster_release(r);
    value_unref(r->change);
    consensus_free(r->consensus);
    log_free(r->log);
    watch_hub_free(r->hub);
    state_free(r->state);
    state_free(r->install.state);
    snapshot_label_release(&r->install.label);
    chunk_ring_release(&r->install.chunks);
    free(r);
}

/* Time. */

static void timer_fire(struct replica *r, struct timer *t)
{
    switch (t->kind) {
    case TIMER_CALL:
        replica_call_expire(r, container_of(t, struct call, timer));
        break;
    case TIMER_BATCH:
        replica_batch_retry(r, container_of(t, struct batch, timer));
        break;
    case TIMER_ROUND:
        replica_round_retry(r, container_of(t, struct read_round, timer));
        break;
    default:
        UNREACHABLE();
    }
}

void replica_reload(struct replica *r, const struct replica_options *options)
{
    r->options.call_bytes_max = options->call_bytes_max;
    r->options.apply_lag_max = options->apply_lag_max;
    r->options.snapshot_rate = options->snapshot_rate;
    r->options.space.quota_bytes = options->space.quota_bytes;
    r->options.compaction = options->compaction;
    r->options.priority = options->priority;
    r->compactor.pause_end_us =
        u64_min(r->compactor.pause_end_us, r->now_us + options->compaction.interval_us);
}

void replica_tick(struct replica *r, uint64_t now_us)
{
    ASSERT(now_us >= r->now_us);
    replica_stages_tick(r, now_us);
    r->now_us = now_us;
    if (!r->formation.table.begun) {
        r->dirty |= formation_tick(&r->formation, now_us);
        return;
    }
    timer_wheel_advance(&r->wheel, now_us);
    if (!r->started) {
        r->started = true;
        r->started_us = now_us;
        r->gossip_at_us = now_us;
        r->dirty = true; /* what was recovered may have to be applied */
        if (log_commit(r->log) > state_applied(r->state)) {
            replica_mark(r, r->stateless ? MARK_REPLICA_STATELESS : MARK_REPLICA_REPLAY);
        }
    }
    consensus_tick(r->consensus, now_us);
    leader_refresh(r);
    struct timer *t;
    while ((t = timer_wheel_pop(&r->wheel)) != NULL) {
        timer_fire(r, t);
        r->dirty = true;
    }
    replica_leases_tick(r);
    /* Gossip may be a little early or late, so that it can ride along with a heartbeat. The others
     * wait only an election time-out longer (replica_patience_us). */
    uint64_t slack_us = u64_min(r->options.gossip_us, r->options.consensus.election_us) / 8;
    if (now_us + 2 * slack_us >= r->gossip_at_us) {
        r->gossip_at_us = now_us + r->options.gossip_us + slack_us;
        replica_roster_tick(r);
        replica_disk_tick(r);
        replica_priority_tick(r);
        replica_gossip_send(r);
        replica_promote(r);
        replica_compact_tick(r);
        replica_install_consider(r);
    }
    if (now_us >= r->flush_at_us || now_us >= replica_install_deadline(r) ||
        (!list_empty(&r->reads_new) && now_us >= r->reads_retry_us) ||
        (!list_empty(&r->changes) && now_us >= r->changes_retry_us)) {
        r->dirty = true;
    }
}

uint64_t replica_deadline(const struct replica *r)
{
    if (!r->started) {
        return r->formation.table.begun ? 0 : formation_deadline(&r->formation);
    }
    uint64_t at = u64_min(consensus_deadline(r->consensus), timer_wheel_deadline(&r->wheel));
    at = u64_min(at, r->gossip_at_us);
    at = u64_min(at, replica_leases_deadline(r));
    if (r->flush_at_us > r->now_us) { /* else only a completion can help */
        at = u64_min(at, r->flush_at_us);
    }
    if (!list_empty(&r->reads_new) && r->reads_retry_us > r->now_us) {
        at = u64_min(at, r->reads_retry_us);
    }
    at = u64_min(at, replica_install_deadline(r));
    at = u64_min(at, u64_max(r->now_us, replica_watches_deadline(r)));
    return list_empty(&r->changes) ? at : u64_min(at, r->changes_retry_us);
}

/* The engine. */

static void send_all(struct replica *r, struct list *messages)
{
    struct list_node *node;
    while ((node = list_pop_front(messages)) != NULL) {
        replica_send(r, list_entry(node, struct message, node));
    }
}

/* Gives the engine its messages to itself. What it answers comes with the next ready. */
static bool loop_step(struct replica *r)
{
    bool progress = !list_empty(&r->loop);
    struct list_node *node;
    while ((node = list_pop_front(&r->loop)) != NULL) {
        struct message *m = list_entry(node, struct message, node);
        int err = consensus_step(r->consensus, m);
        ASSERT(err == OK); /* the engine made it for itself */
        message_free(m);
    }
    return progress;
}

static void collect(struct replica *r)
{
    struct ready ready;
    consensus_take(r->consensus, &ready);
    if (ready.write != NULL) {
        list_push_back(&r->out_writes, &ready.write->node);
        replica_stages_write(r, ready.write);
        r->space.logged_bytes += ready.write->bytes;
        if (ready.write->snapshot != NULL || ready.write->switches) {
            r->install.write = ready.write->id;
        }
    }
    for (uint32_t i = 0; i < ready.loads_count; i++) {
        struct load load = ready.loads[i];
        load.id *= 2; /* ours are odd */
        replica_push_load(r, load);
    }
    for (uint32_t i = 0; i < ready.reads_count; i++) {
        replica_read_answer(r, &ready.reads[i]);
    }
    if (ready.ended != 0) {
        message_list_free(&r->held);
        r->holds_count = 0;
        replica_batches_again(r);            /* C1 */
        replica_reads_hurry(r, ready.ended); /* C5 */
    }
    send_all(r, &ready.now);
    if (ready.after_write <= r->stored) {
        ASSERT(r->holds_count == 0); /* an older ready cannot wait for a newer write */
        send_all(r, &ready.after);
    } else {
        replica_hold(r, &ready.after, ready.after_write);
    }
    leader_refresh(r);
}

void replica_log_stored(struct replica *r, uint64_t write_id)
{
    if (write_id <= r->stored) {
        return;
    }
    r->stored = write_id;
    consensus_stored(r->consensus, write_id);
    leader_refresh(r); /* a configuration may have begun */
    replica_hold_release(r);
    r->dirty = true;
}

/* The end of a turn. */

void replica_push_load(struct replica *r, struct load load)
{
    struct out_arrays *out = &r->out[r->out_now];
    ARRAY_GROW(out->loads, out->loads_count, out->loads_capacity);
    out->loads[out->loads_count++] = load;
}

void replica_push_fetch(struct replica *r, const struct fetch *fetch)
{
    struct out_arrays *out = &r->out[r->out_now];
    ARRAY_GROW(out->fetches, out->fetches_count, out->fetches_capacity);
    out->fetches[out->fetches_count++] = (struct replica_fetch){.id = fetch->id,
                                                                .revisions = fetch->revisions,
                                                                .count = fetch->count,
                                                                .optional = fetch->optional};
}

bool replica_has_output(const struct replica *r)
{
    const struct out_arrays *out = &r->out[r->out_now];
    return r->dirty || replica_busy(r) || !list_empty(&r->out_messages) ||
           !list_empty(&r->out_writes) || !list_empty(&r->loop) || !list_empty(&r->out_jobs) ||
           r->out_trim.index != 0 || r->out_flush != NULL || out->loads_count > 0 ||
           out->fetches_count > 0 || out->replies_count > 0 || consensus_has_ready(r->consensus);
}

bool replica_busy(const struct replica *r)
{
    return r->busy || !list_empty(&r->results) || !list_empty(&r->discarded) ||
           replica_watches_deadline(r) <= r->now_us;
}

bool replica_overloaded(const struct replica *r)
{
    return state_unwritten(r->state) > r->options.unwritten_max;
}

/* Lets everything that can move, move. */
static int settle(struct replica *r)
{
    bool progress = true;
    for (uint32_t i = 0; progress; i++) {
        if (i == TAKE_ROUNDS_MAX) {
            r->busy = true;
            break;
        }
        progress = loop_step(r);
        replica_resign(r);
        progress |= replica_install_run(r);
        progress |= replica_changes_run(r); /* before writes fill the window again */
        replica_leases_run(r);
        replica_reclaim_run(r); /* before the lack of space becomes an alarm */
        replica_space_run(r);
        progress |= replica_writes_send(r);
        progress |= replica_reads_start(r);
        if (consensus_has_ready(r->consensus)) {
            collect(r);
            progress = true;
        }
        int err = replica_apply(r, &progress);
        if (err == OK) {
            err = replica_reads_run(r);
        }
        if (err != OK) {
            return err;
        }
    }
    return OK;
}

static void hand_over(struct replica *r, struct replica_output *ret)
{
    struct out_arrays *out = &r->out[r->out_now];
    list_init(&ret->messages);
    list_init(&ret->writes);
    list_splice_back(&ret->messages, &r->out_messages);
    list_splice_back(&ret->writes, &r->out_writes);
    list_init(&ret->snapshot_jobs);
    list_splice_back(&ret->snapshot_jobs, &r->out_jobs);
    ret->trim = r->out_trim;
    ret->configuration = formation_write(&r->formation);
    ret->greet = formation_greet(&r->formation);
    ret->peers = r->out_peers;
    r->out_peers = false;
    ret->flush = r->out_flush;
    ret->loads = out->loads;
    ret->loads_count = out->loads_count;
    ret->fetches = out->fetches;
    ret->fetches_count = out->fetches_count;
    ret->replies = out->replies;
    ret->replies_count = out->replies_count;
    r->out_trim = (struct log_pos){0};
    r->out_flush = NULL;
    r->out_now ^= 1;
    out = &r->out[r->out_now];
    out->loads_count = 0;
    out->fetches_count = 0;
    out->replies_count = 0;
}

int replica_take(struct replica *r, struct replica_output *ret_output)
{
    if (r->fatal != OK) {
        return r->fatal;
    }
    r->dirty = false;
    r->busy = false;
    if (!r->started) {
        hand_over(r, ret_output);
        return OK;
    }
    r->apply_budget = APPLY_COMMANDS_MAX;
    r->reads_budget = READS_MAX;
    replica_sources_run(r);
    replica_views_run(r);
    replica_flush(r); /* before applying runs ahead of our own log again */
    int err = settle(r);
    err = err != OK ? err : replica_results_run(r);
    if (err != OK) {
        r->fatal = err;
        return err;
    }
    replica_watches_run(r);
    if (!r->entry_open && !watch_hub_delays_sweep(r->hub, r->state) &&
        state_work(r->state, WORK_KEYS_MAX)) {
        r->busy = true;
    }
    replica_flush(r);
    replica_defragment_run(r);
    replica_trim(r);
    replica_stages_follow(r);
    replica_compact_note(r);
    r->caught_up = r->caught_up || replica_level_with_peers(r);
    hand_over(r, ret_output);
    return OK;
}

/* Leadership, status. */

int replica_transfer(struct replica *r, uint32_t to)
{
    int err = consensus_transfer(r->consensus, to);
    r->dirty = true;
    if (err == OK) {
        replica_priority_choose(r, to);
    }
    return err;
}

static struct replica_peer_status peer_status(const struct replica *r, const struct peer *p)
{
    return (struct replica_peer_status){
        .id = p->id,
        .name = p->attributes->name,
        .address = p->attributes->peer,
        .format_max = p->format_max,
        .voter = p->vote != 0,
        .leaving = p->leaving,
        .ready = replica_ready(r, p),
        .incarnation = p->incarnation,
        .applied = p->applied,
        .heard_us = p->gossip_life != 0 ? p->heard_us : 0,
        .present = p->heard_us != 0 && !replica_silent(r, p),
        .snapshot = p->source.open,
        .saturated = __builtin_popcount(p->full_rounds) >= SATURATED_ROUNDS,
        .awaited = !r->formation.table.begun && (formation_awaited(&r->formation) & p->vote) != 0,
        .agreed = p->agreed,
        .differs = p->differs,
    };
}

void replica_status(const struct replica *r, struct replica_status *ret_status)
{
    *ret_status = (struct replica_status){
        .begun = r->formation.table.begun,
        .removed = replica_removed(r),
        .cluster_id = r->formation.table.cluster_id,
        .format = (uint16_t) u64_max(replica_format(r), r->format_refused),
        .applied = state_applied(r->state),
        .durable_applied = r->durable,
        .revision = state_revision(r->state),
        .compact_revision = state_compact_revision(r->state),
        .first_revision = r->formation.table.first_revision,
        .hash = replica_state_hash(r),
        .keys = state_keys(r->state),
        .leases = leases_count(r->state),
        .size_in_use = state_size_in_use(r->state),
        .space = replica_space_status(r),
        .disk = r->disk.status,
        .incarnation = r->options.incarnation,
        .calls = (uint32_t) map_size(&r->calls),
        .caught_up = r->caught_up,
        .contested = r->contested != 0,
        .refusing = r->contested >= CONTEST_PATIENCE,
        .writes = r->writes,
        .reads = r->reads,
        .retries = r->retries,
        .forwards = r->forwards_sent,
        .strays = r->strays,
        .writes_pending = r->writes - r->writes_applied - r->writes_failed,
        .writes_failed = r->writes_failed,
        .counts = state_counts(r->state),
        .refused = r->refused,
        .refused_calls = r->refused_calls,
        .refused_bytes = r->refused_bytes,
        .call_bytes = r->call_bytes,
        .log_first = log_first(r->log),
        .defragmenting = r->defragment.running,
        .stateless = r->stateless,
        .snapshot_from =
            r->install.stage != INSTALL_IDLE && !r->install.drops ? r->install.from : 0,
        .snapshot_bytes = r->install.bytes,
        .snapshots = r->install.count,
        .election_us = r->options.consensus.election_us,
        .priority_hand_overs = r->priority.hand_overs,
    };
    ret_status->alarms_count = alarms_list(r->state, &ret_status->alarms);
    struct consensus_status *c = &ret_status->consensus;
    consensus_status(r->consensus, c);
    if (c->role == ROLE_OBSERVER) { /* its engine hears nobody */
        c->proposer = r->leader;
        c->leader = engine_has_leader(r->engine) ? r->leader : 0;
        c->changing = c->changing && r->leader == 0;
        c->heard = 0;
    }
    for (uint32_t i = 0; i < r->peers_count; i++) {
        const struct peer *peer = &r->peers[i];
        c->heard |= c->role == ROLE_OBSERVER && replica_present(r, peer) ? peer->vote : 0;
        if (peer->id != r->self) {
            ret_status->peers[ret_status->peers_count++] = peer_status(r, peer);
        }
    }
}

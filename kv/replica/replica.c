/*
 * replica.c - makes a replica from its modules, and runs its turns.
 *
 * The turn: tick, then any inputs, then take. Take lets the engine, the state machine and the
 * calls work on each other until nothing moves (or a limit of the turn is reached) and hands over
 * what the world has to do. The other files: see replica_internal.h.
 */
#include "kv/replica/replica.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/diag.h"
#include "base/mem.h"
#include "consensus/engine.h"
#include "base/version.h"
#include "kv/admission/budget.h"
#include "kv/replica/replica_damage.h"
#include "kv/replica/replica_defaults.h"
#include "kv/replica/replica_internal.h"
#include "kv/watch/watch_feed.h"

enum {
    TAKE_ROUNDS_MAX = 1000, /* between the engine and itself in one turn */
    WORK_KEYS_MAX = 128,    /* keys that a compaction looks at in one turn */
};

void replica_options_init(struct replica_options *o)
{
    *o = (struct replica_options) {
        .format_max = FORMAT_NEWEST,
        .format_of = request_format,
        .replace_slow_leader = DEFAULT_REPLACE_SLOW_LEADER,
        .reserve_promises = DEFAULT_RESERVE_PROMISES,
        .log_memory_max = DEFAULT_LOG_MEMORY_BYTES,
        .log_slots_max = DEFAULT_LOG_SLOTS,
        .batch_bytes_max = DEFAULT_BATCH_BYTES,
        .batch_commands_max = DEFAULT_BATCH_COMMANDS,
        .calls_max = DEFAULT_CALLS,
        .call_bytes_max = DEFAULT_CALL_BYTES,
        .apply_lag_max = DEFAULT_APPLY_LAG,
        .unwritten_max = DEFAULT_UNWRITTEN_BYTES,
        .fetch_rows_max = 4096,
        .results_bytes_max = budget_plan(DEFAULT_CLIENTS_BYTES).results,
        .retry_us = DEFAULT_RETRY_MS * 1000,
        .read_retry_us = DEFAULT_READ_RETRY_MS * 1000,
        .gossip_us = DEFAULT_GOSSIP_MS * 1000,
        .connect_timeout_us = DEFAULT_CONNECT_TIMEOUT_MS * 1000,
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
                  .bytes_max = budget_plan(DEFAULT_CLIENTS_BYTES).events,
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
           o->read_retry_us > 0 && o->gossip_us > 0 && o->flush_operations > 0 &&
           o->flush_bytes > 0 && o->leases_max > 0 && o->watch.progress_us > 0 &&
           o->consensus.signer.sign != NULL && o->consensus.signer.verify != NULL;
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
    struct context *ctx = &r->ctx;
    uint64_t applied = state_applied(ctx->state);
    uint64_t chosen = u64_max(applied, u64_min(recovery->hard.commit, recovery->last));
    ctx->log = log_new(ctx->options.log_memory_max, ctx->options.log_slots_max, recovery->trimmed);
    int err = log_restore(ctx->log, recovery->entries, recovery->entries_count, recovery->promises,
                          recovery->promises_count, chosen);
    if (err != OK) {
        return ERR_CORRUPT;
    }
    if (applied > 0) { /* a node that rebuilds its state from the log goes on voting meanwhile */
        log_resume_at(ctx->log, applied);
    }
    ctx->stateless = applied < recovery->trimmed.index;
    /* K10: clients may have seen all that came before the join, also at this very address. */
    uint64_t joined = recovery->welcome.id != 0 ? recovery->welcome.sign.index : 0;
    state_check_require(&r->check, u64_max(log_commit(ctx->log), joined));
    r->reclaimer.evidence_index = u64_max(recovery->last, joined);
    struct log_pos pos = {.index = state_durable(ctx->state), .epoch = recovery->applied_epoch};
    ERR_IGNORE(log_epoch_at(ctx->log, applied, &pos.epoch)); /* else the next flush knows it */
    flusher_reset(&r->flusher, pos);
    applier_reset(&r->applier, pos.epoch);
    struct consensus_options options = ctx->options.consensus;
    options.lineage = (struct lineage) {
        .founders = &r->formation.table,
        .signs = recovery->signs,
        .count = recovery->signs_count,
        .forgotten = recovery->forgotten,
    };
    err = consensus_new(ctx->options.engine, &options, &recovery->hard, ctx->log, &ctx->consensus);
    if (err == OK) {
        consensus_reserve_promises(ctx->consensus, ctx->options.reserve_promises);
    }
    return err;
}

/* The modules. */

static void before_members_change(void *owner)
{
    struct replica *r = owner;
    state_check_vouch(&r->check);
}

/* Every module that has an array by peer.slot must be named here. */
static void on_peer_removed(void *owner, const struct peer *peer)
{
    struct replica *r = owner;
    link_meter_forget(&r->meter, peer);
    state_check_forget(&r->check, peer);
    read_queue_forget(&r->reads, peer);
    verifier_forget(&r->verifier, peer);
    snapshot_sender_forget(&r->sender, peer);
    link_monitor_forget(&r->links, peer);
    leadership_forget(&r->leadership, peer);
}

/* A module's pointer to another has the same name as that module's field in struct replica. */
#define USES(name) .name = &r->name

static void modules_connect(struct replica *r)
{
    r->members = (struct members) {USES(ctx), USES(formation), .owner = r,
                                   .before_change = before_members_change,
                                   .on_peer_removed = on_peer_removed};
    r->mailbox = (struct mailbox) {USES(ctx), USES(members)};
    r->to_apply = (struct log_cursor) {USES(ctx), USES(output), .load_id = LOAD_APPLIER};
    r->to_foresee = (struct log_cursor) {USES(ctx), USES(output), .load_id = LOAD_LESSOR};
    r->meter = (struct link_meter) {USES(ctx), USES(members), USES(mailbox)};
    r->check = (struct state_check) {USES(ctx), USES(members)};

    r->clock = (struct stage_clock) {USES(ctx)};
    r->calls = (struct call_table) {USES(ctx), USES(members), USES(output), USES(clock)};
    r->forwards = (struct forward_queue) {USES(ctx), USES(members), USES(mailbox)};
    r->writes = (struct write_queue) {USES(ctx),   USES(members), USES(mailbox), USES(check),
                                      USES(clock), USES(calls),   USES(forwards)};
    r->fetcher = (struct row_fetcher) {USES(ctx), USES(output)};
    r->results = (struct result_queue) {USES(ctx), USES(clock), USES(calls), USES(fetcher)};
    r->answers = (struct answer_feeder) {USES(ctx), USES(fetcher), USES(results)};
    r->reads = (struct read_queue) {USES(ctx),   USES(members), USES(mailbox), USES(check),
                                    USES(clock), USES(calls),   USES(fetcher), USES(results)};
    r->watches = (struct watch_feeder) {USES(ctx), USES(check), USES(fetcher)};
    r->lessor =
        (struct lessor) {USES(ctx), USES(members), USES(to_foresee), USES(calls), USES(writes)};

    r->flusher = (struct flusher) {USES(ctx), USES(output)};
    r->trimmer = (struct trimmer) {USES(ctx), USES(output), USES(flusher)};
    r->memory = (struct memory_monitor) {USES(ctx), USES(members), USES(meter), USES(writes)};
    r->applier = (struct applier) {USES(ctx),    USES(check),
                                   USES(writes), USES(fetcher), USES(results),
                                   USES(reads),  USES(flusher), USES(trimmer),
                                   USES(memory), USES(to_apply)};
    r->compactor = (struct compactor) {USES(ctx), USES(members), USES(calls), USES(writes)};
    r->replacer = (struct key_replacer) {USES(ctx), USES(members), USES(calls), USES(writes)};
    r->verifier = (struct verifier) {USES(ctx)};
    r->others = (struct others) {USES(members), USES(trimmer), USES(verifier)};
    r->judge = (struct damage_judge) {USES(ctx), USES(members), USES(trimmer), USES(verifier),
                                      USES(others)};
    r->disk = (struct disk_monitor) {USES(ctx),     USES(calls),  USES(flusher),
                                     USES(applier), USES(others), USES(judge)};
    r->sender = (struct snapshot_sender) {USES(ctx),    USES(members), USES(mailbox),
                                          USES(output), USES(check),   USES(flusher), USES(judge)};
    r->views = (struct view_table) {USES(ctx),   USES(output),  USES(calls),
                                    USES(reads), USES(flusher), USES(applier)};
    r->log_reader = (struct log_reader) {USES(ctx), USES(output), USES(calls)};
    r->defragmenter = (struct defragmenter) {USES(ctx),   USES(members), USES(output),
                                             USES(calls), USES(sender),  USES(views)};
    r->space = (struct space_monitor) {USES(ctx),    USES(members), USES(output),      USES(calls),
                                       USES(writes), USES(flusher), USES(defragmenter),
                                       USES(memory), USES(others)};
    r->reclaimer = (struct reclaimer) {USES(ctx), USES(members), USES(verifier), USES(others),
                                       USES(space)};
    r->receiver = (struct snapshot_receiver) {USES(ctx),    USES(members), USES(mailbox),
                                              USES(output), USES(disk),    USES(space),
                                              USES(reclaimer)};
    r->sizer =
        (struct pool_sizer) {USES(ctx), USES(members), USES(watches), USES(memory), USES(receiver)};

    r->monitor = (struct write_monitor) {USES(ctx),    USES(members), USES(meter),
                                         USES(writes), USES(applier), USES(disk)};
    r->links = (struct link_monitor) {USES(ctx), USES(members), USES(meter)};
    r->review = (struct leader_review) {USES(ctx), USES(members), USES(meter)};
    r->leadership =
        (struct leadership) {USES(ctx), USES(members), USES(writes), USES(disk), USES(review)};
    r->reconfig = (struct reconfig) {USES(ctx),   USES(members), USES(mailbox),
                                     USES(calls), USES(reads),   USES(leadership)};
    r->gossip = (struct gossip) {USES(ctx),     USES(members), USES(mailbox), USES(check),
                                 USES(flusher), USES(disk),    USES(space),   USES(leadership),
                                 USES(verifier), USES(meter),   USES(review), USES(sender)};
    r->handshake =
        (struct handshake) {USES(ctx), USES(formation), USES(members), USES(check), USES(reconfig)};
}

static struct replica *replica_alloc(const struct replica_options *options,
                                     const struct logstore_recovery *recovery, struct state *state)
{
    struct replica *r = xcalloc(1, sizeof *r);
    r->ctx.options = *options;
    r->ctx.state = state;
    r->ctx.self = options->consensus.self;
    r->ctx.engine = options->engine;
    if (recovery->configuration.begun) {
        r->ctx.options.consensus.members = recovery->configuration.members;
    }
    timer_wheel_init(&r->ctx.wheel);
    modules_connect(r);
    memcpy(r->replacer.key, options->token_key, sizeof r->replacer.key);
    mailbox_init(&r->mailbox, recovery->written);
    output_init(&r->output);
    call_table_init(&r->calls);
    forward_queue_init(&r->forwards);
    write_queue_init(&r->writes);
    row_fetcher_init(&r->fetcher);
    result_queue_init(&r->results);
    answer_feeder_init(&r->answers);
    read_queue_init(&r->reads);
    r->watches.hub = watch_hub_new(&options->watch);
    lessor_init(&r->lessor);
    view_table_init(&r->views);
    log_reader_init(&r->log_reader);
    defragmenter_init(&r->defragmenter);
    snapshot_receiver_init(&r->receiver);
    leadership_init(&r->leadership);
    reconfig_init(&r->reconfig);
    return r;
}

/* Every node has the table of the initial members, even one that joins or has lost its state. Only
 * a state that is empty, or still as a restore has left it, is below the first revision. */
static void first_revision_set(struct replica *r)
{
    const struct configuration *table = &r->formation.table;
    if (table->begun && (int64_t) table->first_revision > state_revision(r->ctx.state)) {
        state_begin_at(r->ctx.state, (int64_t) table->first_revision);
    }
}

/* Who leads, as far as the engine knows, or stands in for a leader. A change is the moment to send
 * everything again that may have been lost with the old one. */
static void leader_refresh(struct replica *r)
{
    struct context *ctx = &r->ctx;
    struct consensus_status status;
    consensus_status(ctx->consensus, &status);
    if (status.configuration != ctx->configuration) {
        ctx->configuration = status.configuration;
        ctx->engine = engine_by_id(status.engine);
        members_follow_engine(&r->members);
    }
    if (status.role == ROLE_OBSERVER) {
        status.proposer = members_proposer_heard(&r->members);
    }
    bool leaders = engine_has_leader(ctx->engine); /* else an epoch is no change */
    bool changed = status.proposer != ctx->leader || (leaders && status.epoch != ctx->epoch);
    ctx->role = status.role;
    ctx->leader = status.proposer;
    ctx->epoch = status.epoch;
    if (changed && ctx->leader != 0) {
        write_queue_leader_changed(&r->writes);
        read_queue_ask_again(&r->reads, UINT64_MAX);
        reconfig_leader_changed(&r->reconfig);
    }
    if (changed && ctx->leader == ctx->self && r->members.count > r->members.voters.count) {
        context_gossip_now(ctx); /* observers have no other way to learn it */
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
    struct replica *r = replica_alloc(options, recovery, state);
    struct context *ctx = &r->ctx;
    err = engine_start(r, recovery);
    if (err != OK) {
        ctx->state = NULL; /* the caller keeps it on failure */
        replica_free(r);
        return err;
    }
    ctx->dirty = true;
    formation_init(&r->formation, options->name, ctx->self, &options->key,
                   &ctx->options.consensus.members, options->first_revision,
                   &recovery->configuration,
                   !recovery->configuration.begun && recovery->trimmed.index > 0,
                   options->format_max, options->gate);
    first_revision_set(r);
    members_reset(&r->members, &recovery->welcome);
    leader_refresh(r);
    state_check_reset(&r->check);
    trimmer_init(&r->trimmer, recovery);
    memory_monitor_run(&r->memory);
    pool_sizer_reload(&r->sizer);
    logstore_recovery_release(recovery);
    *ret_replica = r;
    return OK;
}

void replica_free(struct replica *r)
{
    if (r == NULL) {
        return;
    }
    call_table_release(&r->calls); /* first, because other modules hold calls */
    reconfig_release(&r->reconfig);
    snapshot_receiver_release(&r->receiver);
    log_reader_release(&r->log_reader);
    view_table_release(&r->views);
    snapshot_sender_release(&r->sender);
    applier_release(&r->applier);
    flusher_release(&r->flusher);
    result_queue_release(&r->results);
    row_fetcher_release(&r->fetcher);
    write_queue_release(&r->writes);
    forward_queue_release(&r->forwards);
    log_cursor_release(&r->to_foresee);
    log_cursor_release(&r->to_apply);
    output_release(&r->output);
    mailbox_release(&r->mailbox);
    members_release(&r->members);
    consensus_free(r->ctx.consensus);
    log_free(r->ctx.log);
    watch_hub_free(r->watches.hub);
    flow_release(&r->ctx.unstored);
    state_free(r->ctx.state);
    free(r);
}

void replica_set_trace(struct replica *r, struct trace_sink sink)
{
    r->ctx.options.consensus.trace = sink;
    if (r->ctx.consensus != NULL) {
        consensus_set_trace(r->ctx.consensus, sink);
    }
}

void replica_reload(struct replica *r, const struct replica_options *options)
{
    const struct consensus_options consensus = r->ctx.options.consensus;
    ASSERT(options->incarnation == r->ctx.options.incarnation);
    r->ctx.options = *options;
    r->ctx.options.consensus = consensus;
    compactor_reload(&r->compactor);
    pool_sizer_reload(&r->sizer);
}

const struct replica_options *replica_current_options(const struct replica *r)
{
    return &r->ctx.options;
}

void replica_stop(struct replica *r)
{
    r->ctx.stopping = true;
    r->ctx.dirty = true;
    context_gossip_now(&r->ctx);
}

/* Time. */

static void timer_fire(struct replica *r, struct timer *t)
{
    switch (t->kind) {
    case TIMER_CALL:
        call_table_expire(&r->calls, container_of(t, struct call, timer));
        break;
    case TIMER_BATCH:
        write_queue_timer(&r->writes, t);
        break;
    case TIMER_FORWARD:
        forward_queue_timer(&r->forwards, t);
        break;
    case TIMER_ROUND:
        read_queue_timer(&r->reads, t);
        break;
    default:
        UNREACHABLE();
    }
}

/* All periodic work happens in a round of gossip. */
static void gossip_round(struct replica *r)
{
    struct context *ctx = &r->ctx;
    ctx->round_us = u64_min(ctx->now_us - ctx->gossiped_us, 2 * ctx->options.gossip_us);
    ctx->gossiped_us = ctx->now_us;
    members_tick(&r->members);
    link_meter_tick(&r->meter);
    link_monitor_tick(&r->links);
    reconfig_announce(&r->reconfig);
    disk_monitor_tick(&r->disk);
    damage_judge_tick(&r->judge);
    write_monitor_tick(&r->monitor);
    leadership_tick(&r->leadership, r->reconfig.wanted != NULL);
    if (state_check_tick(&r->check)) {
        call_table_refuse_all(&r->calls, ERR_CONTESTED);
    }
    gossip_send(&r->gossip);
    reconfig_promote(&r->reconfig);
    compactor_tick(&r->compactor);
    key_replacer_tick(&r->replacer);
    snapshot_receiver_tick(&r->receiver);
}

void replica_tick(struct replica *r, uint64_t now_us)
{
    struct context *ctx = &r->ctx;
    stage_clock_tick(&r->clock, now_us);
    ctx->now_us = now_us;
    if (!r->formation.table.begun) {
        ctx->dirty |= formation_tick(&r->formation, now_us);
        return;
    }
    timer_wheel_advance(&ctx->wheel, now_us);
    if (!ctx->started) {
        ctx->started = true;
        ctx->started_us = now_us;
        ctx->dirty = true; /* what was recovered may have to be applied */
        context_gossip_now(ctx);
        if (log_commit(ctx->log) > state_applied(ctx->state)) {
            context_mark(ctx, ctx->stateless ? MARK_REPLICA_STATELESS : MARK_REPLICA_REPLAY);
        }
    }
    consensus_tick(ctx->consensus, now_us);
    leader_refresh(r);
    struct timer *t;
    while ((t = timer_wheel_pop(&ctx->wheel)) != NULL) {
        timer_fire(r, t);
        ctx->dirty = true;
    }
    lessor_tick(&r->lessor);
    /* Gossip may be a little early or late, so that it can ride along with a heartbeat. The others
     * wait only an election time-out longer (context_peer_timeout_us). */
    uint64_t slack_us = u64_min(ctx->options.gossip_us, ctx->options.consensus.election_us) / 8;
    if (now_us + 2 * slack_us >= ctx->gossip_at_us) {
        ctx->gossip_at_us = now_us + ctx->options.gossip_us + slack_us;
        gossip_round(r);
    }
    if (now_us >= r->flusher.due_us || now_us >= snapshot_receiver_deadline(&r->receiver) ||
        now_us >= read_queue_deadline(&r->reads) || now_us >= reconfig_deadline(&r->reconfig)) {
        ctx->dirty = true;
    }
}

uint64_t replica_deadline(const struct replica *r)
{
    const struct context *ctx = &r->ctx;
    if (!ctx->started) {
        return r->formation.table.begun ? 0 : formation_deadline(&r->formation);
    }
    uint64_t at = u64_min(consensus_deadline(ctx->consensus), timer_wheel_deadline(&ctx->wheel));
    at = u64_min(at, ctx->gossip_at_us);
    at = u64_min(at, lessor_deadline(&r->lessor));
    if (r->flusher.due_us > ctx->now_us) { /* else only a completion can help */
        at = u64_min(at, r->flusher.due_us);
    }
    if (read_queue_deadline(&r->reads) > ctx->now_us) {
        at = u64_min(at, read_queue_deadline(&r->reads));
    }
    at = u64_min(at, snapshot_receiver_deadline(&r->receiver));
    at = u64_min(at, u64_max(ctx->now_us, answer_feeder_deadline(&r->answers)));
    at = u64_min(at, u64_max(ctx->now_us, watch_feeder_deadline(&r->watches)));
    return u64_min(at, reconfig_deadline(&r->reconfig));
}

/* Completions. */

void replica_configured(struct replica *r)
{
    bool agreed = r->formation.table.members.count > 0;
    bool all = formation_awaited(&r->formation) == 0;
    formation_written(&r->formation);
    first_revision_set(r);
    members_reset(&r->members, NULL);
    if (r->formation.table.begun && !all) {
        context_mark(&r->ctx, MARK_REPLICA_TABLE_TAKEN);
    } else if (!r->formation.table.begun && agreed) {
        context_mark(&r->ctx, MARK_REPLICA_TABLE_AGAIN);
    }
    r->ctx.dirty = true;
}

void replica_log_stored(struct replica *r, uint64_t write_id)
{
    if (write_id <= r->ctx.stored || damage_log_is_gone(&r->judge.status)) {
        return;
    }
    r->ctx.stored = write_id;
    flow_acked(&r->ctx.unstored, (struct flow_ack) {.position = write_id});
    consensus_stored(r->ctx.consensus, write_id);
    leader_refresh(r); /* a configuration may have begun */
    mailbox_stored(&r->mailbox);
    r->ctx.dirty = true;
}

/* Records an error that stops the node, and returns it. */
static int fail_on(struct replica *r, int err)
{
    r->ctx.fatal = err != OK ? err : r->ctx.fatal;
    return err;
}

int replica_log_loaded(struct replica *r, uint64_t load_id, int err, struct entry_list *entries)
{
    r->ctx.dirty = true;
    if (load_id == LOAD_LOG_READER) {
        log_reader_loaded(&r->log_reader, err, entries);
        err = OK;
    } else if (load_id == LOAD_LESSOR) {
        (void) log_cursor_loaded(&r->to_foresee, entries); /* The lessor can do without them. */
        if (err_is_fatal(err)) {
            r->lessor.foresee_us = r->ctx.now_us + r->ctx.options.gossip_us;
        }
        err = OK;
    } else if (!err_is_fatal(err) && load_id % 2 == 0) {
        consensus_loaded(r->ctx.consensus, load_id / 2, err, entries->entries, entries->count);
        err = OK;
    } else if (!err_is_fatal(err)) {
        err = applier_loaded(&r->applier, err, entries);
    } else if (damage_log_is_gone(&r->judge.status)) {
        context_mark(&r->ctx, MARK_DAMAGE_LOAD_LOST);
        r->disk.load_lost = true; /* This process may hold the last copy, so it goes on. */
        err = OK;
    } else if (load_id % 2 == 0) {
        snapshot_sender_load_failed(&r->sender, load_id / 2);
        consensus_loaded(r->ctx.consensus, load_id / 2, ERR_COMPACTED, NULL, 0);
        err = OK;
    }
    entry_list_release(entries);
    return fail_on(r, err);
}

void replica_log_trimmed(struct replica *r, struct log_pos pos)
{
    trimmer_done(&r->trimmer, pos);
}

void replica_log_swept(struct replica *r, bool more)
{
    trimmer_swept(&r->trimmer, more);
}

void replica_state_flushed(struct replica *r, struct state_flush *flush, int err)
{
    flusher_done(&r->flusher, flush, err);
}

int replica_rows_fetched(struct replica *r, uint64_t fetch_id, struct blob *const *rows,
                         uint32_t count)
{
    struct fetch *f = row_fetcher_answered(&r->fetcher, fetch_id, count);
    r->ctx.dirty = true;
    if (f->result != NULL) {
        return fail_on(r, result_queue_fetched(&r->results, f, rows, count));
    }
    if (f->for_page) {
        answer_feeder_fetched(&r->answers, f, rows, count);
        return OK;
    }
    if (f->reader != NULL) {
        return fail_on(r, watch_feeder_fetched(&r->watches, f, rows, count));
    }
    if (r->judge.status.blocked && !r->judge.flush_failed) {
        /* The fetch has failed before. Its long wait must not pass for a hung disk now. */
        context_mark(&r->ctx, MARK_DAMAGE_FETCH_RECOVERED);
        r->judge.status.blocked = false;
        r->disk.status.hangs = NULL;
        r->disk.status.refusing = false;
    }
    bool for_read = r->fetcher.wanted_by == WANTED_READ;
    int err = row_fetcher_provide(&r->fetcher, f, rows);
    if (err == OK && for_read) {
        /* The read cannot wait, because the state keeps the rows only until the next command. */
        read_queue_begin_turn(&r->reads);
        err = read_queue_run(&r->reads);
    }
    return fail_on(r, err);
}

/* Applying cannot skip a row, so its fetch stays open. */
bool replica_fetch_failed(struct replica *r, uint64_t fetch_id)
{
    struct fetch *f = map_get(&r->fetcher.fetches, fetch_id);
    r->ctx.dirty = true;
    if (f->result != NULL) {
        result_queue_fetch_failed(&r->results, f);
    } else if (f->for_page) {
        answer_feeder_fetch_failed(&r->answers, f);
    } else if (f->reader != NULL) {
        watch_fetch_failed(f->reader);
        row_fetcher_free(&r->fetcher, f);
    } else if (r->fetcher.wanted_by == WANTED_READ) {
        read_queue_fetch_failed(&r->reads, f);
    } else {
        r->fetcher.wanted_by = WANTED_UNREADABLE;
        r->judge.status.blocked = true;
        return true;
    }
    return false;
}

void replica_flush_failed(struct replica *r)
{
    r->judge.flush_failed = true;
    r->judge.status.blocked = true;
}

/* A snapshot, an empty state or a reloaded one takes the place of the present state. */
static void state_switch(struct replica *r, struct snapshot_job *job)
{
    answer_feeder_leave_state(&r->answers);
    state_check_require(&r->check, state_applied(r->ctx.state)); /* K7 */
    const struct log_pos pos = snapshot_receiver_switch(&r->receiver, job);
    first_revision_set(r);
    state_check_reset(&r->check);
    flusher_reset(&r->flusher, pos);
    trimmer_state_replaced(&r->trimmer, pos);
    applier_reset(&r->applier, pos.epoch);
    write_queue_state_replaced(&r->writes);
    snapshot_receiver_finish(&r->receiver);
    r->sizer.state_bytes = 0; /* the new state has a cache of its own */
    context_gossip_now(&r->ctx);
}

void replica_snapshot_done(struct replica *r, struct snapshot_job *job)
{
    ASSERT(!err_is_fatal(job->err));
    r->ctx.dirty = true;
    output_job_done(&r->output, job);
    space_monitor_job_done(&r->space, job);
    if (job->peer != 0) {
        snapshot_sender_job_done(&r->sender, job);
    } else if (job->view != 0) {
        view_table_job_done(&r->views, job);
    } else if (job->kind == SNAPSHOT_DEFRAGMENT) {
        defragmenter_job_done(&r->defragmenter, job);
    } else if (job->kind == SNAPSHOT_SWITCH || job->kind == SNAPSHOT_UNLOAD ||
               job->kind == SNAPSHOT_RELOAD) {
        state_switch(r, job);
    } else if (job->kind == SNAPSHOT_WRITE || job->kind == SNAPSHOT_EMPTY) {
        snapshot_receiver_job_done(&r->receiver, job);
    }
    snapshot_job_free(job);
}

/* The end of a turn. */

bool replica_has_output(const struct replica *r)
{
    return r->ctx.dirty || replica_busy(r) || !list_empty(&r->mailbox.out) ||
           !list_empty(&r->mailbox.loop) || !output_empty(&r->output) ||
           (r->ctx.started && consensus_has_ready(r->ctx.consensus));
}

bool replica_busy(const struct replica *r)
{
    return r->ctx.busy || result_queue_busy(&r->results) ||
           answer_feeder_deadline(&r->answers) <= r->ctx.now_us ||
           watch_feeder_deadline(&r->watches) <= r->ctx.now_us;
}

/* Takes the engine's output, and gives each part of it to the module that it concerns. */
static void collect(struct replica *r)
{
    struct ready ready;
    consensus_take(r->ctx.consensus, &ready);
    if (ready.write != NULL) {
        list_push_back(&r->output.writes, &ready.write->node);
        write_queue_stage_write(&r->writes, &ready);
        r->space.logged_bytes += ready.write->bytes;
        flow_sent(&r->ctx.unstored, 0,
                  (struct flow_message) {.position = ready.write->id, .bytes = ready.write->bytes});
        snapshot_receiver_log_write(&r->receiver, ready.write);
    }
    for (uint32_t i = 0; i < ready.loads_count; i++) {
        struct load load = ready.loads[i];
        snapshot_sender_load_began(&r->sender, load);
        load.id *= 2; /* see enum load_id */
        output_add_load(&r->output, load);
    }
    for (uint32_t i = 0; i < ready.reads_count; i++) {
        read_queue_answer(&r->reads, &ready.reads[i]);
    }
    if (ready.ended != 0) {
        write_queue_configuration_ended(&r->writes);  /* C1 */
        read_queue_ask_again(&r->reads, ready.ended); /* C5 */
    }
    mailbox_send_ready(&r->mailbox, &ready);
    leader_refresh(r);
}

/* Whether nothing works on the state any more, so that a snapshot may replace it. */
static bool at_rest(const struct replica *r)
{
    return !r->flusher.flushing && !applier_entry_open(&r->applier) &&
           r->to_apply.loading == 0 && map_size(&r->fetcher.fetches) == 0 &&
           r->trimmer.in_flight == 0 && r->output.jobs_in_flight == 0;
}

/* Runs the engine, the state machine and the waiting calls until none makes progress, for at most
 * TAKE_ROUNDS_MAX rounds. */
static int settle(struct replica *r)
{
    struct context *ctx = &r->ctx;
    bool progress = true;
    for (uint32_t i = 0; progress; i++) {
        if (i == TAKE_ROUNDS_MAX) {
            ctx->busy = true;
            break;
        }
        progress = mailbox_deliver_own(&r->mailbox);
        if (ctx->stopping) {
            leadership_resign(&r->leadership);
        }
        progress |=
            ctx->transfer != TRANSFER_NONE && snapshot_receiver_run(&r->receiver, at_rest(r));
        progress |= reconfig_run(&r->reconfig); /* before writes fill the window again */
        lessor_run(&r->lessor);
        /* The reclaimer goes first, so that a lack of space which it can end raises no alarm. */
        reclaimer_run(&r->reclaimer, ctx->transfer != TRANSFER_NONE ? r->receiver.bytes : 0);
        memory_monitor_run(&r->memory);
        space_monitor_run(&r->space);
        progress |= write_queue_run(&r->writes);
        progress |= read_queue_start_round(&r->reads);
        if (consensus_has_ready(ctx->consensus)) {
            collect(r);
            progress = true;
        }
        int err = applier_run(&r->applier, &progress);
        if (err == OK) {
            err = read_queue_run(&r->reads);
        }
        if (err != OK) {
            return err;
        }
    }
    return OK;
}

static void flush(struct replica *r)
{
    result_queue_run_compactions(&r->results);
    const struct flush_facts facts = {
        .entry_open = applier_entry_open(&r->applier),
        .epoch = r->applier.epoch,
        .awaited = r->ctx.stopping || !list_empty(&r->results.compactions) ||
                   view_table_awaits_flush(&r->views),
    };
    flusher_run(&r->flusher, facts);
}

static void trim(struct replica *r)
{
    const uint64_t needed = snapshot_sender_needs(&r->sender);
    const bool grows = needed != UINT64_MAX && space_monitor_log_may_grow(&r->space);
    /* A sweep rewrites old rows, and a write that meets damage there would stop the node. */
    if (r->judge.status.log.kind == TROUBLE_NONE) {
        trimmer_sweep(&r->trimmer);
    }
    if (!r->judge.replaceable) {
        trimmer_run(&r->trimmer, needed, grows);
        return;
    }
    /* The node may give up its state at any moment, or only in an hour. It then counts on its log
     * for all that no verified peer has applied. */
    const struct peer *source = others_best_source(&r->others, 0, true);
    const uint64_t verified = source != NULL ? source->applied : 0;
    trimmer_run(&r->trimmer, grows ? u64_min(needed, verified) : verified, true);
}

static void evict(struct replica *r)
{
    const uint64_t first = log_mem_first(r->ctx.log);
    log_evict_committed(r->ctx.log); /* M1 */
    if (log_mem_first(r->ctx.log) > u64_max(first, log_applied(r->ctx.log) + 1)) {
        context_mark_planned(&r->ctx, MARK_MEMORY_ENTRIES_EVICTED);
    }
}

static int turn(struct replica *r)
{
    struct context *ctx = &r->ctx;
    applier_begin_turn(&r->applier);
    read_queue_begin_turn(&r->reads);
    snapshot_sender_run(&r->sender);
    view_table_run(&r->views);
    flush(r); /* before applying runs ahead of our own log again */
    int err = answer_feeder_run(&r->answers);
    err = err != OK ? err : settle(r);
    err = err != OK ? err : result_queue_run(&r->results);
    if (err != OK) {
        return err;
    }
    watch_feeder_run(&r->watches);
    if (!applier_entry_open(&r->applier) && !watch_hub_delays_sweep(r->watches.hub, ctx->state) &&
        state_work(ctx->state, WORK_KEYS_MAX)) {
        ctx->busy = true;
    }
    flush(r);
    pool_sizer_run(&r->sizer);
    defragmenter_run(&r->defragmenter);
    trim(r);
    write_queue_stage_turn(&r->writes);
    evict(r);
    link_meter_run(&r->meter);
    r->clock.hindered[STAGE_QUEUE] = ctx->leader == 0 || !state_check_confirmed(&r->check);
    r->clock.hindered[STAGE_APPLY] = applier_waits_for_disk(&r->applier);
    compactor_observe(&r->compactor);
    ctx->caught_up = ctx->caught_up || state_check_level_with_peers(&r->check);
    return OK;
}

int replica_take(struct replica *r, struct replica_output *ret_output)
{
    if (r->ctx.fatal != OK) {
        return r->ctx.fatal;
    }
    r->ctx.dirty = false;
    r->ctx.busy = false;
    int err = r->ctx.started ? turn(r) : OK;
    if (err != OK) {
        return fail_on(r, err);
    }
    output_take(&r->output, ret_output);
    damage_judge_spare_log(&r->judge, ret_output);
    list_init(&ret_output->messages);
    list_splice_back(&ret_output->messages, &r->mailbox.out);
    ret_output->configuration = formation_write(&r->formation);
    ret_output->greet = formation_greet(&r->formation);
    link_monitor_take(&r->links, ret_output);
    ret_output->peers = members_take_changed(&r->members);
    return OK;
}

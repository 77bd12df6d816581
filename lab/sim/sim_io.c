/*
 * sim_io.c - disk jobs of a simulated node: each is an event at the time when it is done.
 *
 * As the workers of disk_workers.c: the log writer makes all that is queued durable with one
 * batch, the state writer has one flush at a time, the jobs of snapshots keep their order, reads
 * are answered when they are done. What a crash finds under way reaches the disk whole, in part, or
 * not at all, and nobody gets an answer.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "kv/replica/replica_damage.h"
#include "lab/sim/sim_internal.h"

enum { LOAD_BYTES_MAX = 16 * 1024 * 1024, GROUP_MAX = 512 };

static struct sim_disk_counts counts_of(const struct node *n)
{
    struct sim_disk_counts counts;
    sim_disk_counts(n->disk, &counts);
    return counts;
}

static void report_if(struct sim *sim, const struct node *n, bool hit, enum run_disk_fault fault)
{
    if (hit) {
        run_fault_acts(sim->run, n->number, fault);
    }
}

/* When a job that begins now is done. */
static uint64_t done_at(struct sim *sim, struct node *n, struct scenario_span span)
{
    uint64_t begin = u64_max(sim->now_us, n->hung_until_us);
    return begin + rng_between(&n->rng, span.min, span.max) * n->factor;
}

static struct snapshot_job *snapshot_first(const struct node *n)
{
    return list_entry(list_first(&n->snapshot_jobs), struct snapshot_job, node);
}

/* The log's writes and the state's are synced; trims and reads are not. */
static bool syncs(const struct node *n, uint32_t kind)
{
    struct list_node *first = list_first(&n->log_group);
    return kind == EVENT_STATE || kind == EVENT_CONFIGURE ||
           (kind == EVENT_SNAPSHOT && snapshot_first(n)->kind == SNAPSHOT_WRITE) ||
           (kind == EVENT_LOG && list_entry(first, struct job, node)->write != NULL);
}

static void push(struct sim *sim, struct node *n, uint32_t kind, struct scenario_span span,
                 void *object)
{
    report_if(sim, n, n->hung_until_us > sim->now_us, DISK_FAULT_HANG);
    report_if(sim, n, n->factor > 1 || (n->delay_us > 0 && syncs(n, kind)), DISK_FAULT_SLOW);
    sim_push(sim,
             (struct event){.time_us = done_at(sim, n, span) + (syncs(n, kind) ? n->delay_us : 0),
                            .kind = kind,
                            .node = n->number,
                            .life = n->life,
                            .object = object});
}

/* The log. */

static void enqueue(struct node *n, struct log_write *write, struct log_pos trim)
{
    struct job *job = xcalloc(1, sizeof *job);
    job->write = write;
    job->trim = trim;
    list_push_back(&n->log_queue, &job->node);
}

void sim_io_write(struct node *n, struct log_write *write)
{
    enqueue(n, write, (struct log_pos){0});
}

void sim_io_trim(struct node *n, struct log_pos pos)
{
    enqueue(n, NULL, pos);
}

void sim_io_sweep(struct node *n)
{
    enqueue(n, NULL, (struct log_pos) {0});
}

/* A trim goes alone, writes mostly together: what was queued when the writer looked. */
void sim_io_start(struct sim *sim, struct node *n)
{
    struct list_node *node;
    uint32_t count = 0;
    uint32_t most = rng_chance(&n->rng, 1, 4) ? 1 : GROUP_MAX;
    if (!list_empty(&n->log_group) || list_empty(&n->log_queue)) {
        return;
    }
    while ((node = list_first(&n->log_queue)) != NULL && count < most) {
        bool trim = list_entry(node, struct job, node)->write == NULL;
        if (trim && count > 0) {
            break;
        }
        list_remove(node);
        list_push_back(&n->log_group, node);
        count++;
        if (trim) {
            break;
        }
    }
    n->log_since_us = sim->now_us;
    push(sim, n, EVENT_LOG, sim->scenario->log_disk, NULL);
}

static void jobs_free(struct list *jobs)
{
    struct list_node *node;
    while ((node = list_pop_front(jobs)) != NULL) {
        struct job *job = list_entry(node, struct job, node);
        log_write_free(job->write);
        free(job);
    }
}

static int log_perform(struct node *n)
{
    const struct log_write *writes[GROUP_MAX];
    struct job *first = list_entry(list_first(&n->log_group), struct job, node);
    uint32_t count = 0;
    if (first->write == NULL) {
        return first->trim.index == 0 ? logstore_sweep(n->data.log)
                                      : logstore_trim(n->data.log, first->trim);
    }
    LIST_FOR_EACH(&n->log_group, node) {
        writes[count++] = list_entry(node, struct job, node)->write;
    }
    return logstore_write(n->data.log, writes, count);
}

void sim_io_configure(struct sim *sim, struct node *n, const struct configuration *configuration)
{
    ASSERT(n->configuring == NULL);
    n->configuring = xmemdup(configuration, sizeof *configuration);
    push(sim, n, EVENT_CONFIGURE, sim->scenario->log_disk, NULL);
}

/* D6: a call of the disk failed, so the store must have said so. */
static int failed_call(struct sim *sim, struct node *n, const struct sim_disk_counts *before,
                       int err)
{
    struct sim_disk_counts after = counts_of(n);
    uint64_t writes = after.failed_writes - before->failed_writes;
    uint64_t full = after.no_space_writes - before->no_space_writes;
    uint64_t syncs = after.failed_syncs - before->failed_syncs;
    sim->result->counts[COUNT_EIO_WRITES] += writes - full;
    sim->result->counts[COUNT_EIO_SYNCS] += syncs;
    sim->result->counts[COUNT_ENOSPC] += full;
    if (writes + syncs > 0 && err == OK) {
        run_fail(sim->run, "D6", "node %u: a disk operation failed, but the store reports success",
                 n->number);
    }
    return err;
}

static void log_done(struct sim *sim, struct node *n)
{
    struct sim_disk_counts before = counts_of(n);
    sim_disk_lie(n->disk, sim->now_us < n->lies_until_us);
    int err = failed_call(sim, n, &before, log_perform(n));
    if (err != OK) {
        sim_node_fatal(sim, n, err, "a log write");
        return;
    }
    if (list_entry(list_first(&n->log_group), struct job, node)->write != NULL) {
        sim_count(sim, COUNT_LOG_SYNCS);
    }
    LIST_FOR_EACH(&n->log_group, node) {
        struct job *job = list_entry(node, struct job, node);
        if (job->write != NULL) {
            observer_synced(sim->observer, n->id, job->write);
        } else if (job->trim.index != 0) {
            observer_trimmed(sim->observer, n->id, job->trim);
            sim_count(sim, COUNT_TRIMS);
        }
    }
    sim_node_enter(sim, n);
    LIST_FOR_EACH(&n->log_group, node) {
        struct job *job = list_entry(node, struct job, node);
        if (job->write != NULL) {
            replica_log_stored(n->replica, job->write->id);
        } else if (damage_log_is_gone(replica_damage(n->replica))) {
            continue;
        } else if (job->trim.index != 0) {
            replica_log_trimmed(n->replica, job->trim);
        } else {
            replica_log_swept(n->replica, logstore_leftovers(n->data.log, 1) != LEFTOVERS_NONE);
        }
    }
    jobs_free(&n->log_group);
    sim_node_leave(sim, n);
    if (n->replica != NULL) {
        sim_io_start(sim, n);
    }
}

static void configure_done(struct sim *sim, struct node *n)
{
    struct sim_disk_counts before = counts_of(n);
    sim_disk_lie(n->disk, sim->now_us < n->lies_until_us);
    int err = failed_call(sim, n, &before, logstore_configure(n->data.log, n->configuring));
    if (err != OK) {
        sim_node_fatal(sim, n, err, "a configuration");
        return;
    }
    sim_greet_table(sim, n, n->configuring);
    free(n->configuring);
    n->configuring = NULL;
    sim_node_enter(sim, n);
    replica_configured(n->replica);
    n->tick_us = 0; /* the replica starts to serve with its next tick */
    sim_node_leave(sim, n);
}

/* The state. */

void sim_io_flush(struct sim *sim, struct node *n, struct state_flush *flush)
{
    ASSERT(n->flush == NULL);
    n->flush = flush;
    n->flush_since_us = sim->now_us;
    observer_flushing(sim->observer, n->id, state_flush_index(flush));
    push(sim, n, EVENT_STATE, sim->scenario->state_disk, NULL);
}

static int state_perform(struct node *n)
{
    struct store_batch *batch = store_batch_new();
    state_flush_fill(n->flush, batch);
    int err = store_write(n->data.state, batch, true);
    store_batch_free(batch);
    return err;
}

static void state_done(struct sim *sim, struct node *n)
{
    if (sim_rot_fails_flush(sim, n)) {
        sim_node_leave(sim, n);
        return;
    }
    struct sim_disk_counts before = counts_of(n);
    sim_disk_lie(n->disk, sim->now_us < n->lies_until_us);
    int err = failed_call(sim, n, &before, state_perform(n));
    if (err == ERR_CORRUPT && n->harmed[SCENARIO_FILE_STATE]) {
        sim_rot_flip_met(sim, n);
        replica_flush_failed(n->replica);
        sim_node_leave(sim, n);
        return;
    }
    if (err != OK) {
        sim_node_fatal(sim, n, err, "a state write");
        return;
    }
    struct state_flush *flush = n->flush;
    n->flush = NULL;
    observer_flushed(sim->observer, n->id, state_flush_index(flush));
    sim_count(sim, COUNT_FLUSHES);
    sim_count(sim, COUNT_STATE_SYNCS);
    sim_node_enter(sim, n);
    replica_state_flushed(n->replica, flush, OK);
    sim_node_leave(sim, n);
}

/* Snapshots. */

/* R10: a view must be of the index that its label says, and a switch closes the database. */
static void snapshot_check_alone(struct sim *sim, const struct node *n)
{
    uint8_t kind = snapshot_first(n)->kind;
    bool replaces = kind == SNAPSHOT_SWITCH || kind == SNAPSHOT_UNLOAD || kind == SNAPSHOT_RELOAD;
    if ((kind == SNAPSHOT_OPEN && n->flush != NULL) ||
        (replaces && (n->flush != NULL || n->fetches > 0))) {
        run_fail(sim->run, "R10", "node %u %s its state database while that is in use", n->number,
                 kind == SNAPSHOT_OPEN ? "takes a view of" : "replaces");
    }
}

static void snapshot_start(struct sim *sim, struct node *n)
{
    bool sends = snapshot_first(n)->peer != 0;
    snapshot_check_alone(sim, n);
    push(sim, n, EVENT_SNAPSHOT, sends ? sim->scenario->reads : sim->scenario->state_disk, NULL);
}

void sim_io_snapshot(struct sim *sim, struct node *n, struct snapshot_job *job)
{
    list_push_back(&n->snapshot_jobs, &job->node);
    if (snapshot_first(n) == job) {
        snapshot_start(sim, n);
    }
}

static void snapshot_jobs_free(struct node *n)
{
    struct list_node *node;
    while ((node = list_pop_front(&n->snapshot_jobs)) != NULL) {
        snapshot_job_free(list_entry(node, struct snapshot_job, node));
    }
}

static int snapshot_perform(struct node *n, struct snapshot_job *job)
{
    node_snapshot_run(&n->data, job, NULL);
    return job->err;
}

static void snapshot_done(struct sim *sim, struct node *n)
{
    struct sim_disk_counts before = counts_of(n);
    struct snapshot_job *job = snapshot_first(n);
    snapshot_check_alone(sim, n);
    list_remove(&job->node);
    sim_disk_lie(n->disk, sim->now_us < n->lies_until_us);
    int err = failed_call(sim, n, &before, snapshot_perform(n, job));
    if (err == ERR_MALFORMED) { /* no member sends wrong rows here */
        run_fail(sim->run, "R10", "node %u accepts chunks that do not form a valid state",
                 n->number);
    }
    if (err != OK) {
        snapshot_job_free(job);
        snapshot_jobs_free(n); /* D6: none of them begins */
        sim_node_fatal(sim, n, err, "a snapshot");
        return;
    }
    sim_space_job_done(sim, n, job);
    if (!list_empty(&n->snapshot_jobs)) {
        snapshot_start(sim, n);
    }
    sim_node_enter(sim, n);
    sim_rot_job_done(sim, n, job);
    replica_snapshot_done(n->replica, job);
    sim_node_leave(sim, n);
}

/* Reads. */

void sim_io_load(struct sim *sim, struct node *n, const struct load *load)
{
    push(sim, n, EVENT_LOAD, sim->scenario->reads, xmemdup(load, sizeof *load));
}

static void load_done(struct sim *sim, struct node *n, const struct load *load)
{
    struct entry_list entries = {0};
    int err = logstore_read(n->data.log, load->first, load->last,
                            u64_min(load->bytes_max, LOAD_BYTES_MAX), &entries);
    sim_count(sim, COUNT_LOADS);
    sim_node_enter(sim, n);
    if (err == OK && sim_rot_fails_load(sim, n, load)) {
        entry_list_release(&entries);
        err = ERR_IO;
    }
    err = replica_log_loaded(n->replica, load->id, err, &entries);
    entry_list_release(&entries);
    if (err == ERR_IO && n->rot.unreadable[SCENARIO_FILE_LOG]) { /* Applying needs the entries. */
        run_note(sim->run, n->number, "cannot read its log");
        sim_node_stop(sim, n, false);
        run_restart_soon(sim->run, n->number);
        return;
    }
    if (err != OK) {
        sim_node_fatal(sim, n, err, "a read of the log");
        return;
    }
    sim_node_leave(sim, n);
}

void sim_io_scrub(struct sim *sim, struct node *n)
{
    const struct scenario_span disk = sim->scenario->state_disk;
    push(sim, n, EVENT_SCRUB, (struct scenario_span){disk.min, 20 * disk.max}, NULL);
}

void sim_io_fetch(struct sim *sim, struct node *n, const struct replica_fetch *fetch)
{
    if (n->fetches == 0) {
        n->scrubber.fetched_us = sim_node_local(sim, n);
    }
    n->fetches++;
    push(sim, n, EVENT_FETCH, sim->scenario->reads, xmemdup(fetch, sizeof *fetch));
}

static void fetch_done(struct sim *sim, struct node *n, struct replica_fetch *f)
{
    n->scrubber.fetched_us = sim_node_local(sim, n);
    if (sim_rot_fails_fetch(sim, n, f)) {
        n->fetches--;
        sim_node_leave(sim, n);
        return;
    }
    struct blob **rows = xcalloc(f->count, sizeof *rows);
    int err = node_fetch_rows(n->data.state, f, rows);
    n->fetches--;
    sim_count(sim, COUNT_FETCHES);
    if (err != OK) {
        sim_node_fatal(sim, n, err, "a read of the state");
    } else {
        sim_node_enter(sim, n);
        err = replica_rows_fetched(n->replica, f->id, rows, f->count);
    }
    for (uint32_t i = 0; i < f->count; i++) {
        blob_unref(rows[i]);
    }
    free(rows);
    if (n->replica == NULL) {
        return;
    }
    if (err != OK) {
        sim_node_fatal(sim, n, err, "rows read back");
        return;
    }
    sim_node_leave(sim, n);
}

void sim_io_event(struct sim *sim, struct node *n, struct event *event)
{
    bool log =
        event->kind == EVENT_LOG || event->kind == EVENT_CONFIGURE || event->kind == EVENT_LOAD;
    uint64_t free_us = u64_max(n->hung_until_us, log ? 0 : n->state_hung_until_us);
    if (free_us > sim->now_us) {
        report_if(sim, n, n->hung_until_us > sim->now_us, DISK_FAULT_HANG);
        report_if(sim, n, !log && n->state_hung_until_us > sim->now_us, DISK_FAULT_STATE_HANG);
        event->time_us = free_us;
        sim_push(sim, *event);
        event->object = NULL;
        return;
    }
    report_if(sim, n, n->lies_until_us > sim->now_us && syncs(n, event->kind), DISK_FAULT_LIE);
    switch (event->kind) {
    case EVENT_LOG:
        log_done(sim, n);
        break;
    case EVENT_STATE:
        state_done(sim, n);
        break;
    case EVENT_CONFIGURE:
        configure_done(sim, n);
        break;
    case EVENT_SNAPSHOT:
        snapshot_done(sim, n);
        break;
    case EVENT_SCRUB:
        sim_rot_scrubbed(sim, n);
        break;
    case EVENT_LOOK:
        sim_rot_look(sim, n);
        break;
    case EVENT_LOAD:
        load_done(sim, n, event->object);
        break;
    default:
        fetch_done(sim, n, event->object);
        break;
    }
}

/* D10. It judges only while the other disks were always well, and this node's clock. */
void sim_io_judge(struct sim *sim, struct node *n)
{
    const struct scenario *s = sim->scenario;
    const uint64_t *o = s->options;
    struct replica_status status;
    struct membership voters;
    if (!n->disk_troubled || n->time_troubled) {
        return;
    }
    bool writes = !list_empty(&n->log_group) && syncs(n, EVENT_LOG);
    uint64_t since_us = u64_min(writes ? n->log_since_us : sim->now_us,
                                n->flush != NULL ? n->flush_since_us : sim->now_us);
    replica_status(n->replica, &status);
    bool stood = status.consensus.elections > n->elections;
    n->elections = status.consensus.elections;
    if (status.consensus.configuration != n->configuration) {
        n->configuration = status.consensus.configuration;
        n->configured_us = sim->now_us;
    }
    configuration_voters(replica_members(n->replica), &voters);
    /* Gossip notices it in two rounds, and a hand-over is given up after a time-out. */
    uint64_t hand_over_us = o[OPTION_ELECTION] + 2 * o[OPTION_HEARTBEAT];
    uint64_t limit_us = u64_max(o[OPTION_DISK_STUCK], 16 * (s->log_disk.max + s->state_disk.max)) +
                        3 * o[OPTION_GOSSIP] + hand_over_us;
    /* An older stop-sign may appoint the node again, and it then needs another hand-over. */
    bool stays =
        status.consensus.role == ROLE_LEADER && sim->now_us > n->configured_us + hand_over_us;
    bool judged = sim->now_us - since_us > limit_us && voters.count > 1 &&
                  status.consensus.configuration == replica_members(n->replica)->number &&
                  engine_has_leader(engine_by_id(status.consensus.engine));
    for (uint32_t i = 1; judged && i <= s->nodes; i++) {
        judged = i == n->number || !(sim->nodes[i].disk_troubled || sim->nodes[i].time_troubled);
    }
    if (judged && (stood || stays)) {
        run_fail(sim->run, "D10", "node %u %s, although only its disk hangs, since %" PRIu64 " ms",
                 n->number, stood ? "starts an election" : "leads",
                 (sim->now_us - since_us) / 1000);
    }
}

void sim_io_abandon(struct sim *sim, struct node *n, bool power)
{
    if (power) {
        sim_disk_hold_syncs(n->disk);
    }
    if (!list_empty(&n->log_group) && rng_chance(&sim->fault_rng, 1, 2)) {
        ERR_IGNORE(log_perform(n)); /* nobody is told */
    }
    if (n->configuring != NULL && rng_chance(&sim->fault_rng, 1, 2)) {
        ERR_IGNORE(logstore_configure(n->data.log, n->configuring));
    }
    if (n->flush != NULL && rng_chance(&sim->fault_rng, 1, 2)) {
        ERR_IGNORE(state_perform(n));
    }
    if (!list_empty(&n->snapshot_jobs) && rng_chance(&sim->fault_rng, 1, 2)) {
        ERR_IGNORE(snapshot_perform(n, snapshot_first(n)));
    }
    sim_io_release(n);
}

void sim_io_release(struct node *n)
{
    free(n->configuring);
    n->configuring = NULL;
    if (n->flush != NULL) {
        replica_state_flushed(n->replica, n->flush, ERR_IO); /* frees it */
        n->flush = NULL;
    }
    n->fetches = 0;
    n->scrubber = (struct sim_scrubber) {0};
    snapshot_jobs_free(n);
    jobs_free(&n->log_group);
    jobs_free(&n->log_queue);
}

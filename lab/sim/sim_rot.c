/*
 * sim_rot.c - damage to the files of a running node, and the driver's part in finding it. The
 * replica gets the findings, and decides what the node does (replica_damage.h).
 *
 * Latent damage lies in an old value. A scrub or a whole snapshot always notices it, and a fetch or
 * a flush sometimes does. An unreadable store fails every read, and sometimes a flush. A start
 * notices neither. Both end when the store is replaced, and at the latest with the faults. So they
 * may hit every node, and the final checks still apply.
 *
 * A log that is gone takes writes until a load or the next look notices it, as open files do. A
 * node that stops meanwhile starts only when the log is back. Moved logs return when the faults
 * end, and a node that still runs without its deleted log is then restarted.
 */
#include "base/assert.h"
#include "kv/replica/replica_damage.h"
#include "lab/sim/sim_internal.h"

enum { LOOK_US = 1000 * 1000 }; /* This is also the pause between the scrubs of a sound node. */

bool sim_rot_step(struct node *n, uint8_t kind)
{
    struct sim_rot *rot = &n->rot;
    const bool begins = scenario_step_has(kind, EFFECT_HIDES_FILES);
    if (begins && (n->replica == NULL || !n->table.begun)) {
        return false;
    }
    n->disk_troubled = n->disk_troubled || begins;
    switch (kind) {
    case STEP_LOG_UNREADABLE:
    case STEP_LOG_READABLE:
        rot->unreadable[SCENARIO_FILE_LOG] = begins;
        return true;
    case STEP_STATE_UNREADABLE:
    case STEP_STATE_READABLE:
        rot->unreadable[SCENARIO_FILE_STATE] = begins;
        rot->compacts = rng_chance(&n->rng, 1, 4);
        return true;
    case STEP_LOG_DELETE:
        rot->log = LOG_DELETED;
        n->harmed[SCENARIO_FILE_LOG] = true;
        return true;
    default:
        ASSERT(kind == STEP_LOG_MOVE || kind == STEP_LOG_RETURN);
        if (rot->log == LOG_DELETED) {
            return false;
        }
        rot->log = begins ? LOG_MOVED : LOG_THERE;
        return true;
    }
}

/* Findings. Each takes the time at which its scrub began, or 0 if no scrub has made it. */

static void report_state(struct node *n, enum disk_found what, uint64_t scrub_us)
{
    n->scrubber.found = what == FOUND_BAD_BYTES || (what == FOUND_ERRNO && n->scrubber.found);
    const struct disk_finding finding = {.store = DAMAGE_STATE, .what = what, .scrub_us = scrub_us};
    (void) replica_disk_found(n->replica, finding);
}

static void report_log(const struct sim *sim, struct node *n, uint64_t scrub_us)
{
    struct scenario_span *failed = &n->scrubber.log_failed;
    struct disk_finding finding = {DAMAGE_LOG, FOUND_CLEAN_PASS, .scrub_us = scrub_us};
    if (n->rot.log != LOG_THERE) {
        finding.what = FOUND_BROKEN;
        finding.for_good = n->rot.log == LOG_DELETED;
    } else if (n->rot.unreadable[SCENARIO_FILE_LOG]) {
        finding.what = FOUND_ERRNO;
    }
    if (failed->min == 0) {
        n->scrubber.log_reported_us = sim->now_us;
    }
    if (!damage_log_is_gone(replica_damage(n->replica))) {
        failed->max = finding.what == FOUND_CLEAN_PASS ? 0 : sim_node_local(sim, n);
        failed->min = finding.what == FOUND_ERRNO && failed->min != 0 ? failed->min : failed->max;
    }
    (void) replica_disk_found(n->replica, finding);
}

/* Jobs. */

static bool meets_rot(struct sim *sim, struct node *n, uint32_t one_in)
{
    if (!n->rot.present || !rng_chance(&n->rng, 1, one_in)) {
        return false;
    }
    sim_node_enter(sim, n);
    report_state(n, FOUND_BAD_BYTES, 0);
    return true;
}

static bool meets_errno(struct sim *sim, struct node *n, uint32_t one_in)
{
    if (!n->rot.unreadable[SCENARIO_FILE_STATE] || !rng_chance(&n->rng, 1, one_in)) {
        return false;
    }
    sim_node_enter(sim, n);
    report_state(n, FOUND_ERRNO, 0);
    n->scrubber.errno_met = true;
    return true;
}

/* Tight disks are spared: if a blocked node rebuilds while another needs a snapshot, D11 makes both
 * wait for an operator to free space. */
static bool rot_fails_job(struct sim *sim, struct node *n, uint32_t one_in)
{
    const bool fails = sim->scenario->options[OPTION_DISK_FILL] == 0 && meets_rot(sim, n, one_in);
    n->scrubber.job_failed = n->scrubber.job_failed || fails;
    return fails;
}

bool sim_rot_fails_flush(struct sim *sim, struct node *n)
{
    if (!(n->rot.compacts && meets_errno(sim, n, 10)) && !rot_fails_job(sim, n, 500)) {
        return false;
    }
    replica_flush_failed(n->replica);
    return true;
}

bool sim_rot_fails_fetch(struct sim *sim, struct node *n, const struct replica_fetch *fetch)
{
    const bool may_pass = meets_errno(sim, n, 1);
    if (!may_pass && !rot_fails_job(sim, n, 20)) {
        return false;
    }
    if (replica_fetch_failed(n->replica, fetch->id) && may_pass) {
        n->scrubber.failed_fetch = *fetch;
    }
    return true;
}

/* With latent damage, one entry stays unreadable after the faults have ended, so a peer may depend
 * on a snapshot. Tight disks are spared, because they may have no space for one. */
bool sim_rot_fails_load(struct sim *sim, struct node *n, const struct load *load)
{
    if (n->rot.log != LOG_THERE || n->rot.unreadable[SCENARIO_FILE_LOG]) {
        report_log(sim, n, 0);
        return true;
    }
    const bool for_peer = load->id % 2 == 0; /* See enum load_id. */
    if (!for_peer || sim->scenario->options[OPTION_DISK_FILL] != 0) {
        return false;
    }
    if (n->rot.present && n->rot.entry == 0) {
        n->rot.entry = load->first;
    }
    return load->first <= n->rot.entry && n->rot.entry <= load->last;
}

void sim_rot_flip_met(struct sim *sim, struct node *n)
{
    n->rot.present = n->scrubber.job_failed = n->disk_troubled = true;
    n->rot.rebuilds = true; /* This damage outlasts the faults. */
    sim_node_enter(sim, n);
    report_state(n, FOUND_BAD_BYTES, 0);
}

void sim_rot_job_done(struct sim *sim, struct node *n, struct snapshot_job *job)
{
    if (job->kind == SNAPSHOT_READ &&
        (meets_errno(sim, n, 1) || meets_rot(sim, n, job->last ? 1 : 4))) {
        job->err = ERR_UNREADABLE;
    } else if (job->kind == SNAPSHOT_SWITCH) {
        n->rot.present = n->rot.unreadable[SCENARIO_FILE_STATE] = false;
        n->rot.stateless = n->space.spare_is_empty;
        report_state(n, FOUND_NEW_STORE, 0);
    }
}

/* Scrubs and looks. */

void sim_rot_scrubbed(struct sim *sim, struct node *n)
{
    struct sim_scrubber *c = &n->scrubber;
    enum disk_found what = n->rot.present ? FOUND_BAD_BYTES : FOUND_CLEAN_PASS;
    if (n->rot.unreadable[SCENARIO_FILE_STATE]) {
        what = FOUND_ERRNO;
    }
    sim_node_enter(sim, n);
    report_log(sim, n, c->began_us);
    report_state(n, what, c->began_us);
    n->rot.verified = n->rot.verified || (what == FOUND_CLEAN_PASS && c->wanted != 0);
    replica_scrubbed(n->replica, c->wanted);
    const struct heal_doubt *doubt = damage_doubt(replica_damage(n->replica));
    const uint64_t now_us = sim_node_local(sim, n);
    c->due_us = now_us + (doubt->since_us != 0 ? heal_doubt_pause_us(doubt, now_us) : LOOK_US);
    c->began_us = 0;
    c->slowed = false;
    sim_node_leave(sim, n);
}

void sim_rot_look_later(struct sim *sim, struct node *n)
{
    if (sim->troubles) {
        sim_push(sim, (struct event) {.time_us = sim->now_us + LOOK_US,
                                      .kind = EVENT_LOOK,
                                      .node = n->number,
                                      .life = n->life});
    }
}

static void restart(struct sim *sim, struct node *n, const char *note, enum run_counter counter)
{
    run_note(sim->run, n->number, note);
    sim_count(sim, counter);
    sim_node_stop(sim, n, false);
    run_restart_soon(sim->run, n->number);
}

void sim_rot_look(struct sim *sim, struct node *n)
{
    struct sim_scrubber *c = &n->scrubber;
    const bool whole = n->rot.log == LOG_THERE && list_empty(&n->log_group);
    if (whole && replica_disk_order(n->replica) == DISK_REOPEN) {
        restart(sim, n, "opens its files again", COUNT_REOPENS);
        return;
    }
    if (whole && damage_log_is_gone(replica_damage(n->replica)) &&
        replica_disk_order(n->replica) == DISK_SERVE) {
        run_fail(sim->run, "D12", "node %u does not open its log, which is back", n->number);
    }
    sim_healing_judge_wait(sim, n);
    sim_rot_look_later(sim, n);
    sim_node_enter(sim, n);
    if (n->rot.log != LOG_THERE) {
        report_log(sim, n, 0);
    }
    if (c->failed_fetch.id != 0) {
        sim_io_fetch(sim, n, &c->failed_fetch);
        c->failed_fetch.id = 0;
    }
    sim_node_leave(sim, n);
}

/* Healing. */

static void give_up_state(struct sim *sim, struct node *n)
{
    struct replica_status status;
    replica_status(n->replica, &status);
    sim_healing_judge_state(sim, n);
    n->rot.stateless = status.log_first > 1;
    n->rot.present = n->rot.unreadable[SCENARIO_FILE_STATE] = false;
    n->rot.rebuilds = true;
    n->harmed[SCENARIO_FILE_STATE] = true;
    restart(sim, n, "sets its state aside", COUNT_REBUILDS);
}

static void give_up_log(struct sim *sim, struct node *n)
{
    sim_healing_judge_log(sim, n);
    sim_healing_judge_state(sim, n); /* The state goes with the log. */
    sim_space_losing(sim, n);
    n->harmed[SCENARIO_FILE_LOG] = true;
    sim_node_fatal(sim, n, ERR_CORRUPT, "the order to heal");
}

void sim_rot_turn(struct sim *sim, struct node *n)
{
    struct sim_scrubber *c = &n->scrubber;
    const uint64_t wanted = replica_scrub_wanted(n->replica);
    const uint64_t now_us = sim_node_local(sim, n);
    n->rot.applied = u64_max(n->rot.applied, state_applied(replica_state(n->replica)));
    if (c->began_us == 0 && (wanted != 0 || (sim->troubles && now_us >= c->due_us))) {
        c->began_us = now_us;
        c->wanted = wanted;
        c->slowed = n->factor > 1;
        sim_io_scrub(sim, n);
    }
    if (replica_disk_order(n->replica) != DISK_HEAL || n->shutdown.begun) {
        return;
    }
    if ((damage_bits(replica_damage(n->replica)) & DAMAGE_LOG) != 0) {
        give_up_log(sim, n);
    } else {
        give_up_state(sim, n);
    }
}

void sim_rot_mend(struct sim *sim, struct node *n)
{
    memset(n->rot.unreadable, 0, sizeof n->rot.unreadable);
    n->rot.present = false;
    if (n->rot.log == LOG_MOVED) {
        n->rot.log = LOG_THERE;
    }
    /* Only a restart repeats a job that has met the latent damage, or ends the wait for a log. */
    if (n->scrubber.job_failed || n->rot.log == LOG_DELETED) {
        sim_node_stop(sim, n, false);
    } else if (n->scrubber.found) {
        n->rot.verified = true; /* In a real node, a clean scrub withdraws the report. */
        report_state(n, FOUND_CLEAN_PASS, 0);
    }
}

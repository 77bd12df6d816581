/*
 * sim_rot.c - latent damage in the state of a running node, and the scrubs that find it (D15).
 *
 * The damage lies in an old value. A start does not notice it, a scrub or a whole snapshot always
 * does, and a fetch or a flush sometimes does. It disappears when the faults end, as if a
 * compaction had deleted that value. So it may hit every node, and the final checks still apply.
 */
#include "kv/replica/replica_damage.h"
#include "lab/sim/sim_internal.h"

static void set_found(struct node *n, bool found)
{
    n->rot.found = found;
    const enum disk_found what = found ? FOUND_BAD_BYTES : FOUND_CLEAN_PASS;
    replica_disk_found(n->replica, (struct disk_finding) {.store = DAMAGE_STATE, .what = what});
}

static bool is_met(struct sim *sim, struct node *n, uint32_t one_in)
{
    if (!n->rot.present || !rng_chance(&n->rng, 1, one_in)) {
        return false;
    }
    sim_node_enter(sim, n);
    set_found(n, true);
    return true;
}

/* Tight disks are spared: if a blocked node rebuilds while another needs a snapshot, D11 makes both
 * wait for an operator to free space. */
bool sim_rot_fails_job(struct sim *sim, struct node *n, uint32_t one_in)
{
    const bool fails = sim->scenario->options[OPTION_DISK_FILL] == 0 && is_met(sim, n, one_in);
    n->rot.job_failed = n->rot.job_failed || fails;
    return fails;
}

/* The entry stays unreadable after the faults have ended, so a peer may depend on a snapshot. Tight
 * disks are spared, because they may have no space for one. */
bool sim_rot_fails_load(struct sim *sim, struct node *n, const struct load *load)
{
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
    n->rot.present = n->rot.job_failed = n->disk_troubled = true;
    n->rot.rebuilds = true; /* This damage outlasts the faults. */
    sim_node_enter(sim, n);
    set_found(n, true);
}

void sim_rot_job_done(struct sim *sim, struct node *n, struct snapshot_job *job)
{
    if (job->kind == SNAPSHOT_READ && is_met(sim, n, job->last ? 1 : 4)) {
        job->err = ERR_UNREADABLE;
    } else if (job->kind == SNAPSHOT_SWITCH) {
        n->rot.present = false;
        n->rot.stateless = n->space.spare_is_empty;
        set_found(n, false);
    }
}

void sim_rot_scrubbed(struct sim *sim, struct node *n)
{
    sim_node_enter(sim, n);
    set_found(n, n->rot.present);
    n->rot.verified = n->rot.verified || !n->rot.present;
    replica_scrubbed(n->replica, n->rot.scrub);
    n->rot.scrub = 0;
    sim_node_leave(sim, n);
}

/* Damage that comes after a scrub is nobody's fault, so one clean scrub makes a source. */
static bool has_source(const struct sim *sim, const struct node *n)
{
    for (uint32_t i = 1; i <= sim->scenario->nodes; i++) {
        const struct sim_rot *other = &sim->nodes[i].rot;
        if (i != n->number && !other->stateless && (other->verified || n->rot.job_failed)) {
            return true;
        }
    }
    return sim->scenario->nodes == 1; /* The start of a single node moves nothing. */
}

void sim_rot_turn(struct sim *sim, struct node *n)
{
    struct replica_status status;
    if (n->rot.scrub == 0 && replica_scrub_wanted(n->replica) != 0) {
        n->rot.scrub = replica_scrub_wanted(n->replica);
        sim_io_scrub(sim, n);
    }
    if (replica_disk_order(n->replica) != DISK_HEAL) {
        return;
    }
    replica_status(n->replica, &status);
    n->rot.stateless = status.log_first > 1;
    if (n->rot.stateless && !has_source(sim, n)) {
        run_fail(sim->run, "D15", "node %u gives up its state, although no other was verified",
                 n->number);
    }
    run_note(sim->run, n->number, "sets its state aside");
    n->rot.present = false;
    n->rot.rebuilds = true;
    n->harmed[SCENARIO_FILE_STATE] = true;
    sim_node_stop(sim, n, false);
    run_restart_soon(sim->run, n->number);
}

void sim_rot_mend(struct sim *sim, struct node *n)
{
    n->rot.present = false;
    if (n->rot.job_failed) {
        sim_node_stop(sim, n, false); /* Only a restart repeats the job. */
    } else if (n->rot.found) {
        n->rot.verified = true; /* In a real node, a clean scrub withdraws the report. */
        set_found(n, false);
    }
}

/*
 * sim_format.c - programs of two formats in one cluster (U1, U2).
 *
 * The object code is the same. In a scenario with upgrades it is told that deletes belong to
 * FORMAT_NEWEST, and only some nodes are told that they know that format.
 */
#include <inttypes.h>

#include "base/version.h"
#include "lab/sim/sim_internal.h"

static uint16_t format_of(uint8_t tag)
{
    return (tag & ~TAG_DATED) == TAG_DELETE ? FORMAT_NEWEST : request_format(tag);
}

void sim_format_options(const struct sim *sim, const struct node *n, struct replica_options *o)
{
    o->format_max = n->program;
    o->format_of = sim->upgrades ? format_of : request_format;
}

void sim_format_install(struct sim *sim, struct node *n, bool newer)
{
    n->program = newer ? FORMAT_NEWEST : FORMAT_NEWEST - 1;
    n->upgraded = n->upgraded || newer;
    if (n->replica != NULL) {
        sim_node_stop(sim, n, false);
        sim_node_start(sim, n);
    }
}

void sim_format_chosen(struct sim *sim, const struct configuration *c, uint64_t index)
{
    if (index == 0) {
        observer_founded(sim->observer, c->format);
    }
    if (!sim->upgrades || c->format < FORMAT_NEWEST || sim->format == FORMAT_NEWEST) {
        return;
    }
    sim->format = FORMAT_NEWEST;
    sim->format_index = index;
    for (uint32_t i = 0; i < c->members.count; i++) {
        uint32_t id = c->members.ids[i];
        if (!c->attributes[i].invited && !sim->nodes[index == 0 ? id : sim->homes[id]].upgraded) {
            run_fail(sim->run, "U1", "configuration %u has a format that member %u never knew",
                     c->number, id);
        }
    }
}

void sim_format_handed(struct sim *sim, const struct node *n, const struct log_write *w)
{
    for (uint32_t i = 0; sim->upgrades && sim->format < FORMAT_NEWEST && i < w->entries_count;
         i++) {
        struct command command;
        for (size_t cursor = 0; value_next(w->entries[i].value, &cursor, &command);) {
            if (format_of(command.tag) == FORMAT_NEWEST) {
                run_fail(sim->run, "U1", "node %u writes a command that the cluster's format lacks",
                         n->number);
            }
        }
    }
}

void sim_format_turn(struct sim *sim, const struct node *n)
{
    if (n->program < sim->format && state_applied(replica_state(n->replica)) > sim->format_index) {
        run_fail(sim->run, "U2",
                 "node %u has applied more than slot %" PRIu64 ", but does not support the format "
                 "used after it",
                 n->number, sim->format_index);
    }
}

/* The founders may have written a table that never began. */
void sim_format_refused(struct sim *sim, struct node *n)
{
    if (n->program == FORMAT_NEWEST || (sim->format < FORMAT_NEWEST && n->table.begun)) {
        run_fail(sim->run, "U2", "node %u is refused, although it supports the cluster's format",
                 n->number);
        return;
    }
    run_note(sim->run, n->number, scenario_step_note(STEP_UPGRADE));
    sim_format_install(sim, n, true);
    sim_node_start(sim, n);
}

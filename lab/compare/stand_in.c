/*
 * stand_in.c - see stand_in.h.
 */
#include "lab/compare/stand_in.h"

#include "base/assert.h"
#include "base/hash/hash.h"
#include "lab/scenario/site.h"

/* Returns a hash of what a fault does to a node that it names by number, or 0 if it does not. */
static uint64_t hash_fault(const struct scenario_step *step, uint32_t node)
{
    uint64_t place = 0;
    if (step->a == node) {
        place = 1;
    } else if (step->b == node) {
        place = step->both ? 1 : 2;
    }
    for (uint32_t other = 1; other <= SCENARIO_NODES_MAX && step->group[node] != 0; other++) {
        place += step->group[other] == step->group[node]; /* the size of its side of a partition */
    }
    if (place == 0 || !scenario_step_harms(step->kind)) {
        return 0;
    }
    const uint64_t facts[] = {place,        step->kind,           step->at_us,
                              step->for_us, step->delay.min,      step->delay.max,
                              step->rate,   step->loss_permyriad, (uint64_t) step->amount};
    return hash64_bytes(0, bytes_of(facts, sizeof facts));
}

/* Alike nodes have the same hash. It is a sum, so the order of the other nodes does not matter. */
static uint64_t hash_node(const struct scenario *s, uint32_t node)
{
    uint64_t sum = 0;
    for (uint32_t other = 1; other <= s->nodes; other++) {
        sum += hash64_mix(sites_delay_us(&s->sites, node, other),
                          sites_delay_us(&s->sites, other, node));
    }
    for (uint32_t site = 0; site < s->sites.count; site++) {
        sum += s->sites.at[site].clients *
               hash64_mix(sites_round_trip_us(&s->sites, site, node), UINT64_MAX);
    }
    for (uint32_t i = 0; i < s->steps_count; i++) {
        sum += hash_fault(&s->steps[i], node);
    }
    return sum;
}

/* Adds to a set of nodes all that are like one of them. */
static uint32_t with_alike(const struct scenario *s, uint32_t nodes)
{
    uint32_t alike = 0;
    for (uint32_t node = 1; node <= s->nodes; node++) {
        for (uint32_t other = 1; other <= s->nodes && (nodes >> node & 1) != 0; other++) {
            alike |= (uint32_t) (hash_node(s, other) == hash_node(s, node)) << other;
        }
    }
    return alike;
}

bool stand_in_differs(const struct compare_cell *a, const struct compare_cell *b)
{
    ASSERT(a->script == b->script);
    for (uint32_t i = 0; i < SCENARIO_ROLES && a->holders.stand_in != b->holders.stand_in; i++) {
        const uint32_t in_a = with_alike(&a->script->scenario, a->holders.nodes[i]);
        const uint32_t in_b = with_alike(&a->script->scenario, b->holders.nodes[i]);
        /* A role that falls on several kinds of node may do so at other times in each engine. */
        const uint32_t like_first = with_alike(&a->script->scenario, in_a & -in_a);
        if (in_a != 0 && in_b != 0 && (in_a != in_b || in_a != like_first)) {
            return true;
        }
    }
    return false;
}

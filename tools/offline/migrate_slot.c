/*
 * migrate_slot.c - see migrate_slot.h.
 */
#include "tools/offline/migrate_slot.h"

#include "base/assert.h"

static bool has_value(const struct migrate_copy *copy, const struct value *value)
{
    return copy->value != NULL && value != NULL && value_same(copy->value, value);
}

/* Returns the only copy whose value can be committed. */
static uint32_t candidate(const struct migrate_slot *slot)
{
    uint32_t best = slot->raft ? slot->newest_log : 0;
    for (uint32_t i = 0; i < slot->count; i++) {
        const struct migrate_copy *copy = &slot->copies[i];
        if (copy->value != NULL && copy->committed) {
            return i;
        }
        if (copy->value != NULL && !slot->raft &&
            (slot->copies[best].value == NULL || copy->epoch > slot->copies[best].epoch)) {
            best = i;
        }
    }
    return best;
}

struct migrate_decision migrate_slot_decide(const struct migrate_slot *slot)
{
    ASSERT(slot->count > 0);
    ASSERT(slot->count <= slot->members);
    struct migrate_decision decision = {MIGRATE_UNCOMMITTED, .copy = candidate(slot)};
    const struct migrate_copy *best = &slot->copies[decision.copy];
    if (best->value == NULL) {
        return decision;
    }
    uint32_t holders = 0;
    for (uint32_t i = 0; i < slot->count; i++) {
        const struct migrate_copy *copy = &slot->copies[i];
        if (has_value(copy, best->value)) {
            /* Raft may have the same commands at one index twice, in entries of different terms. */
            holders += !slot->raft || copy->epoch == best->epoch ? 1 : 0;
        } else if (copy->value != NULL && (copy->committed || copy->epoch == best->epoch)) {
            decision.verdict = MIGRATE_CONFLICT;
            decision.other = i;
            return decision;
        }
    }
    const uint32_t quorum = (slot->members / 2) + 1;
    if (best->committed || holders >= quorum) {
        decision.verdict = MIGRATE_COMMITTED;
    } else if (holders + (slot->members - slot->count) >= quorum) {
        decision.verdict = MIGRATE_UNDECIDED;
    }
    return decision;
}

uint64_t migrate_slot_commands_except(const struct migrate_slot *slot, const struct value *applied)
{
    uint64_t commands = 0;
    for (uint32_t i = 0; i < slot->count; i++) {
        const struct migrate_copy *copy = &slot->copies[i];
        bool counts = copy->value != NULL && !has_value(copy, applied);
        for (uint32_t k = 0; k < i && counts; k++) {
            counts = !has_value(copy, slot->copies[k].value);
        }
        commands += counts ? copy->value->count : 0;
    }
    return commands;
}

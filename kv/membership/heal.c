/*
 * heal.c - see heal.h.
 */
#include "kv/membership/heal.h"

#include <stddef.h>

#include "base/assert.h"
#include "base/err.h"
#include "base/mem.h"

#define TOLD_TO_ASK "node.heal is ask"
#define KEY_LOST "its key is lost"
#define TOO_OFTEN "it was damaged too often (check the disk, then delete its damaged-*)"

static struct heal_decision unless(const char *obstacle, enum heal_action action)
{
    return (struct heal_decision) {.action = obstacle == NULL ? action : HEAL_ASK,
                                   .obstacle = obstacle};
}

static const char *rebuild_obstacle(const struct heal_facts *facts)
{
    if (!facts->automatic) {
        return TOLD_TO_ASK;
    }
    return facts->evidence_count >= HEAL_EVIDENCE_MAX ? TOO_OFTEN : NULL;
}

struct heal_decision heal_decide(const struct heal_facts *facts)
{
    if (facts->cause == ERR_STATE_DAMAGED) {
        return unless(rebuild_obstacle(facts), HEAL_REBUILD);
    }
    /* D12: after a full disk or an I/O error, the data is as good as after a crash. */
    if (!heal_is_damage(facts->cause) && facts->cause != ERR_EMPTY) {
        return (struct heal_decision) {.action = HEAL_STOP};
    }
    /* An emptied disk knows only the founders, and the cluster may have grown since. */
    if (facts->voters == 1 && facts->cause != ERR_EMPTY) {
        return (struct heal_decision) {.action = HEAL_NEEDS_COPY};
    }
    /* The key on an emptied disk is a new one, which proves nothing to the cluster. */
    return unless(facts->cause == ERR_EMPTY ? KEY_LOST : heal_obstacle(facts), HEAL_REPLACE);
}

bool heal_is_damage(int cause)
{
    return cause == ERR_CORRUPT || cause == ERR_STALE || cause == ERR_DIVERGED;
}

const char *heal_obstacle(const struct heal_facts *facts)
{
    if (!facts->automatic) {
        return TOLD_TO_ASK;
    }
    if (facts->member_file_lost) {
        return facts->member_file_unreadable ? "its 'members' file cannot be read"
                                             : "its 'members' file is missing";
    }
    if (facts->key_lost) {
        return KEY_LOST;
    }
    if (facts->in_memory) {
        return "it keeps its data in memory";
    }
    if (facts->log_unmounted) {
        return "its log seems to be on another disk, which may only need mounting";
    }
    if (facts->log_foreign) {
        return "the disk of its log seems to be the wrong one";
    }
    return rebuild_obstacle(facts);
}

uint32_t heal_voters(const struct configuration *members, uint32_t id)
{
    struct membership voters;
    configuration_voters(members, &voters);
    return configuration_votes(members, id) ? voters.count : 0;
}

void heal_doubt_read_failed(struct heal_doubt *d, uint64_t now_us)
{
    ASSERT(now_us != 0);
    if (d->since_us == 0) {
        d->since_us = now_us;
    }
    d->failed_us = now_us;
}

void heal_doubt_peers(struct heal_doubt *d, bool sound, uint64_t now_us)
{
    if (!sound) {
        d->peers_us = 0;
    } else if (d->peers_us == 0) {
        d->peers_us = now_us;
    }
}

bool heal_doubt_is_damage(const struct heal_doubt *d)
{
    const bool lasts = d->failed_us >= d->since_us + HEAL_DOUBT_US;
    return lasts && d->peers_us != 0 && d->failed_us > d->peers_us;
}

uint64_t heal_doubt_pause_us(const struct heal_doubt *d, uint64_t now_us)
{
    enum { PAUSE_MIN_US = 1000 * 1000 };
    ASSERT(d->since_us != 0);
    ASSERT(d->since_us <= now_us);
    return u64_min(u64_max((now_us - d->since_us) / 2, PAUSE_MIN_US), HEAL_PAUSE_MAX_US);
}

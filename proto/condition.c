/*
 * condition.c - see condition.h.
 */
#include "proto/condition.h"

#include "base/assert.h"
#include "base/mem.h"
#include "proto/refusal.h"

#define LOG_DELETED "the log of this node was deleted"
#define BLOCKED "damage in its state blocks this node"
#define CANNOT_READ "this node cannot read its state"
#define DISK_HANGS "the disk of this node hangs"

/* A probe or a service manager hears of the first row that has words for it, so causes come before
 * their symptoms. A condition fails the health checks if it has words for a probe. */
static const struct words {
    enum condition condition;
    const char *probe;
    const char *manager;
    const char *status;
} table[] = {
    {CONDITION_AWAITS_INIT, .probe = REFUSAL_WAITING, .manager = REFUSAL_WAITING},
    {CONDITION_SEEKS_CLUSTER,
     .manager = "checking for an existing cluster before bootstrapping a new one"},
    {CONDITION_AWAITS_MEMBERS,
     .manager = "waiting for the other members: bootstrap needs all of them"},
    {CONDITION_LOG_DELETED, .probe = LOG_DELETED, .manager = LOG_DELETED},
    {CONDITION_BLOCKED, .probe = BLOCKED, .manager = BLOCKED, .status = BLOCKED},
    {CONDITION_CANNOT_READ, .probe = CANNOT_READ, .manager = CANNOT_READ, .status = CANNOT_READ},
    {CONDITION_DISK_HANGS, .probe = DISK_HANGS, .manager = DISK_HANGS,
     .status = "the disk of the "},
    {CONDITION_STATE_MISMATCH, .manager = "the state of this node differs from that of another"},
    {CONDITION_SNAPSHOT, .probe = "this node is catching up by a snapshot",
     .manager = "catching up from a snapshot", .status = "catching up: "},
    {CONDITION_LACKS_SPACE, .probe = "this node needs a snapshot, and its disk lacks the space",
     .status = "a snapshot needs "},
    {CONDITION_AWAITS_VOTERS,
     .probe = "this node needs a snapshot, lacks the memory for two states, and waits for voters",
     .status = "catching up: two states do not fit into memory, so it waits for the other voters"},
    {CONDITION_AWAITS_SCRUB,
     .probe = "this node needs a snapshot, and the other voters verify their states first",
     .status = "catching up: the other voters verify their states first"},
    {CONDITION_STATE_LOST,
     .probe = "this node has lost its state, and waits for a peer that has one",
     .status = "state lost: waiting for a peer that has one"},
    {CONDITION_LEARNER, .probe = "this node is a learner"},
    {CONDITION_REMOVED, .probe = "this node was removed from the cluster"},
    /* The probe has etcd's words, in every engine. */
    {CONDITION_NOT_SERVING, .probe = "RAFT NO LEADER", .manager = "waiting for a quorum"},
    {CONDITION_NO_LEADER, .status = REFUSAL_NO_LEADER},
    {CONDITION_STUCK, .probe = REFUSAL_STUCK, .manager = REFUSAL_STUCK, .status = REFUSAL_STUCK},
    {CONDITION_RETRYING, .probe = REFUSAL_STUCK, .manager = REFUSAL_STUCK,
     .status = "catching up: retrying the writes that waited for a quorum"},
    {CONDITION_BEHIND, .manager = "catching up"},
    {CONDITION_LOG_DAMAGED, .status = REFUSAL_LOG_DAMAGED},
    {CONDITION_MEMORY_FULL, .status = REFUSAL_MEMORY},
    {CONDITION_DECLINES_VOTE, .status = "too little disk space to become a voter"},
    {CONDITION_DISK_CROWDED, .status = "other files fill the disk of this node"},
};

STATIC_ASSERT(ARRAY_SIZE(table) == CONDITIONS, "each condition has one row");
STATIC_ASSERT(CONDITIONS < 32, "a set has a bit for each condition, and one for none");

const char *conditions_probe_words(uint32_t set)
{
    for (const struct words *row = table; row < table + CONDITIONS; row++) {
        if (conditions_have(set, row->condition) && row->probe != NULL) {
            return row->probe;
        }
    }
    return NULL;
}

const char *conditions_manager_words(uint32_t set)
{
    for (const struct words *row = table; row < table + CONDITIONS; row++) {
        if (conditions_have(set, row->condition) && row->manager != NULL) {
            return row->manager;
        }
    }
    return conditions_probe_words(set); /* A node that fails its probes never claims to serve. */
}

const char *condition_status_words(enum condition condition)
{
    ASSERT(condition < CONDITIONS);
    const struct words *row = table;
    while (row->condition != condition) {
        row++;
    }
    return row->status;
}

/* The words of one condition may begin those of another, so the longest match counts. */
enum condition condition_in(const char *status_error)
{
    enum condition found = CONDITIONS;
    size_t longest = 0;
    for (const struct words *row = table; row < table + CONDITIONS; row++) {
        const bool matches = row->status != NULL && refusal_begins(status_error, row->status);
        if (matches && strlen(row->status) > longest) {
            found = row->condition;
            longest = strlen(row->status);
        }
    }
    return found;
}

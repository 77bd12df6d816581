/*
 * replica_stages.c - where the time of calls goes: see stages.h. No decision depends on it.
 *
 *     write:  QUEUE -sent-> QUORUM <-> DISK  -committed-> APPLY -> DISK, if the answer needs rows
 *     read:   QUEUE -asked-> QUORUM -read point committed-> APPLY -> DISK, the same
 *
 * The writes of a batch share its stopwatch. A batch is in DISK while a write of the log that it
 * depends on is under way here. Writes for other batches do not count, or under load a slow quorum
 * would look like a slow disk.
 *
 * Two hindrances hold up all calls in a stage at once: in QUEUE, that nobody could take them; in
 * APPLY, that the state machine waits for the disk. The replica adds up how long each has lasted,
 * and a stopwatch books what came to that sum meanwhile under QUORUM or DISK.
 */
#include "base/mem.h"
#include "kv/replica/replica_internal.h"

static uint8_t hindrance(uint8_t stage)
{
    return stage == STAGE_QUEUE ? STAGE_QUORUM : STAGE_DISK;
}

void replica_stages_start(const struct replica *r, struct stages *t, enum stage stage)
{
    t->stage = (uint8_t) stage;
    t->since_us = r->now_us;
    t->hindered_us = r->hindered_us[stage];
}

void replica_stage(const struct replica *r, struct stages *t, enum stage stage)
{
    uint64_t hindered_us = r->hindered_us[t->stage] - t->hindered_us;
    t->spent_us[hindrance(t->stage)] += hindered_us;
    t->spent_us[t->stage] += r->now_us - t->since_us - hindered_us;
    replica_stages_start(r, t, stage);
}

void replica_calls_stage(const struct replica *r, struct list *calls, enum stage stage)
{
    LIST_FOR_EACH(calls, node) {
        replica_stage(r, &list_entry(node, struct call, node)->stages, stage);
    }
}

struct stages replica_call_stages(const struct replica *r, const struct call *call)
{
    struct stages t = call->batch != NULL ? call->batch->stages : call->stages;
    replica_stage(r, &t, r->hindered[t.stage] ? hindrance(t.stage) : t.stage);
    return t;
}

void replica_stages_tick(struct replica *r, uint64_t now_us)
{
    for (uint32_t i = 0; i < STAGES_COUNT; i++) {
        r->hindered_us[i] += r->hindered[i] ? now_us - r->now_us : 0;
    }
}

static void batch_awaits(const struct replica *r, struct batch *b, const struct log_write *write)
{
    if (b->stages.stage != STAGE_APPLY) {
        b->write = write->id;
        replica_stage(r, &b->stages, STAGE_DISK);
    }
}

void replica_stages_write(struct replica *r, const struct log_write *write)
{
    for (uint32_t i = 0; i < write->entries_count && !list_empty(&r->sent); i++) {
        struct batch *b = replica_batch_find(r, write->entries[i].value);
        if (b != NULL) {
            batch_awaits(r, b, write);
        }
    }
    if (write->promises_count == 0) {
        return;
    }
    /* Basic Paxos: the first promises after a proposal are those of its own phase 1. */
    LIST_FOR_EACH(&r->sent, node) {
        struct batch *b = list_entry(node, struct batch, node);
        if (b->write == 0 && b->sent_to == r->self) {
            batch_awaits(r, b, write);
        }
    }
}

/* As a rule an entry is applied in the turn in which it is committed, and this finds none. */
static void follow_commit(struct replica *r)
{
    uint64_t index = u64_max(r->staged_commit, state_applied(r->state));
    r->staged_commit = log_commit(r->log);
    for (index = u64_max(index + 1, log_mem_first(r->log));
         index <= r->staged_commit && !list_empty(&r->sent); index++) {
        struct batch *b = replica_batch_find(r, log_slot(r->log, index)->value);
        if (b != NULL) {
            replica_stage(r, &b->stages, STAGE_APPLY);
        }
    }
}

void replica_stages_follow(struct replica *r)
{
    follow_commit(r);
    if (r->staged_stored != r->stored) {
        r->staged_stored = r->stored;
        LIST_FOR_EACH(&r->sent, node) {
            struct batch *b = list_entry(node, struct batch, node);
            if (b->stages.stage == STAGE_DISK && b->write <= r->stored) {
                replica_stage(r, &b->stages, STAGE_QUORUM);
            }
        }
    }
    r->hindered[STAGE_QUEUE] = r->leader == 0 || !replica_state_confirmed(r);
    r->hindered[STAGE_APPLY] = replica_apply_waits_for_disk(r);
}

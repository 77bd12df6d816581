/*
 * task.h - a request that takes several steps. Private to kv/state/.
 *
 * The work of a request may grow with the store: it may compare or delete a range of keys, or end
 * a large lease. Such a request pauses when it has used up a step, and goes on at the next call of
 * state_apply or state_read. There is one task at a time, and nothing else changes the keys until
 * it has ended. So the outcome, the rows and the hash do not depend on the size of a step.
 *
 * A plan changes nothing. Each of its steps decodes the request again, and skips what is settled.
 * A run keeps the decoded request, and hides the revision that it makes until that is complete.
 * In both cases the part that pauses remembers where it was.
 */
#ifndef SYNOD_KV_STATE_TASK_H
#define SYNOD_KV_STATE_TASK_H

#include "base/arena.h"
#include "base/buf.h"
#include "kv/index/revision.h"
#include "kv/state/request.h"

/* A request being run at a state. */
struct run {
    struct state *state;
    struct result *res;   /* NULL: no answer is wanted */
    struct revision next; /* of the next event; sub counts those made */
    bool paused;          /* the request has more to do, and has no response yet */
};

enum task_stage { TASK_NONE, TASK_READ_PLANS, TASK_COMMAND_PLANS, TASK_COMMAND_RUNS };

struct task {
    enum task_stage stage;
    uint64_t work;      /* all that requests have done on this state, in the units of a step */
    uint64_t step_end;  /* the value of `work` at which the current step ends */
    uint64_t commands;  /* how many commands have paused so far */
    bool worth_keeping; /* the plan is a long one, so it goes on after a wait for rows, too */

    /* A read has no place in the log, so it is recognized by these. */
    uint8_t tag;
    struct buf read;

    struct caller caller;
    struct request request; /* the command that runs */
    struct arena arena;     /* holds that command, so that reads can be decoded meanwhile */
    struct run run;
};

/* Whether the plan that is being made goes on from an earlier step. */
static inline bool task_resumes(const struct task *t)
{
    return t->stage != TASK_NONE;
}

/* Returns how much work the current step may still do. */
static inline uint64_t task_budget(const struct task *t)
{
    return t->work < t->step_end ? t->step_end - t->work : 0;
}

#endif

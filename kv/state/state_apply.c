/*
 * state_apply.c - commands of the log: exactly once (K2), in order, the same on every node; and
 * reads, which are requests that nothing is left of. task.h says how either takes several steps.
 */

#include "base/assert.h"
#include "kv/state/alarm.h"
#include "kv/state/auth/auth_internal.h"
#include "kv/state/mvcc/mvcc.h"
#include "kv/state/put.h"
#include "kv/state/session/session.h"

/* Decodes and plans. Errors: ERR_AGAIN (values are wanted), ERR_BUSY (the step is used up),
 * ERR_VERSION, ERR_CORRUPT; all others are the request's own outcome. */
static int request_plan(struct state *s, uint8_t tag, struct bytes in, struct request *request)
{
    struct mvcc *m = s->mvcc;
    arena_reset(&s->arena);
    int err = request_decode(tag, in, UINT32_MAX, &s->arena, request);
    if (err != OK) {
        return err;
    }
    m->wanted_count = 0;
    err = s->auth->enabled ? auth_admit(s, s->caller, request) : OK;
    err = err != OK ? err : alarms_admit(s, request);
    if (err == OK && request->type->plan != NULL) {
        err = request->type->plan(s, request->message, false);
    }
    if (err != OK) {
        m->wanted_count = 0; /* it fails, whatever the values are */
        return err;
    }
    mvcc_wanted_settle(m);
    return m->wanted_count > 0 ? ERR_AGAIN : OK;
}

/* Runs what was planned, until it is done or pauses; cannot fail. */
static inline void request_run(const struct request *request, struct run *run)
{
    struct ProtobufCMessage *response = request->type->apply(run, request->message);
    ASSERT(!request->read || (run->next.sub == 0 && !run->paused));
    if (run->res != NULL && !run->paused) {
        run->res->pub.wrote = run->next.sub > 0;
        result_respond(run->res, response);
    }
}

/* Ends the step of a plan. The task stays if the plan has more to do. */
static void plan_step_end(struct state *s, int err, enum task_stage stage)
{
    struct task *t = &s->task;
    if (err == ERR_BUSY || (err == ERR_AGAIN && t->worth_keeping)) {
        t->commands += stage == TASK_COMMAND_PLANS && t->stage == TASK_NONE;
        t->stage = stage;
        t->caller = s->caller;
    } else {
        t->stage = TASK_NONE;
        t->worth_keeping = false;
    }
}

/* Enters the command into its session; what it answered is kept for a client's. */
static inline void session_enter(struct state *s, const struct command *command,
                                 const struct result *res)
{
    struct session_answer answer = {.sequence = command->sequence};
    if ((command->session & SESSION_CLIENT_BIT) == 0) {
        session_applied(s->session_table, command->session, command->sequence, &answer);
        return;
    }
    struct buf detail;
    buf_init(&detail, SIZE_MAX / 2);
    answer.err = res->pub.err;
    answer.tag = command->tag;
    answer.user = s->caller.user;
    if (answer.err == OK) {
        answer_encode(res, &detail);
        answer.detail = buf_bytes(&detail);
    }
    session_applied(s->session_table, command->session, command->sequence, &answer);
    if (s->dated) {
        session_set_dated(s->session_table, command->session);
    }
    buf_release(&detail);
}

/* An entry may hold thousands of commands, so the first step of each answer is a short one. */
static void command_finish(struct state *s, struct result *res)
{
    result_finish(s, res, s->options.step / 32 + 1);
}

/* The answer to a command that is not applied (again). */
static struct state_result *not_applied(struct state *s, const struct session_answer *answer)
{
    struct result *res = result_new();
    res->replayed = true;
    res->pub.err = answer != NULL && answer->kept ? answer->err : ERR_SESSION_EXPIRED;
    if (res->pub.err == OK) {
        const struct request_type *type = request_type_find(answer->tag);
        res->pub.err =
            type == NULL ? ERR_CORRUPT : answer_decode(answer->detail, type->response, res);
    }
    if (res->pub.err == OK && res->oldest <= s->mvcc->compact) {
        res->pub.err = ERR_SESSION_EXPIRED;
    }
    command_finish(s, res);
    return &res->pub;
}

/* A client names its session itself. One that names another user's must neither get the answers
 * that are kept there, nor push them out. */
static bool session_is_foreign(const struct state *s, uint64_t session,
                               const struct session_answer *kept)
{
    if (!s->auth->enabled || (session & SESSION_CLIENT_BIT) == 0) {
        return false;
    }
    const struct session_answer *last = session_last(s->session_table, session);
    return (last != NULL && last->user != s->caller.user) ||
           (kept != NULL && (kept->user != s->caller.user || auth_check_user(s, s->caller) != OK));
}

static enum session_verdict verdict_on(const struct state *s, const struct command *command,
                                       const struct session_answer **ret_answer)
{
    const struct session_table *t = s->session_table;
    if (s->dated && (command->session & SESSION_CLIENT_BIT) != 0) {
        return session_check_dated(t, command->session, command->sequence, ret_answer);
    }
    return session_check(t, command->session, command->sequence, ret_answer);
}

/* The command has run or failed. Returns its result if that is wanted. */
static inline struct state_result *command_end(struct state *s, const struct command *command,
                                               struct result *res, bool want_result)
{
    mvcc_provided_clear(s->mvcc);
    if (command->session != 0) {
        session_enter(s, command, res);
    }
    if (want_result) {
        command_finish(s, res);
        return &res->pub;
    }
    if (res != NULL) {
        state_result_free(&res->pub);
    }
    return NULL;
}

/* The first step of a command's run has not been enough. */
static void command_pause(struct state *s, const struct request *request, const struct run *run)
{
    struct task *t = &s->task;
    const struct arena unused = t->arena;
    t->arena = s->arena;
    s->arena = unused;
    t->stage = TASK_COMMAND_RUNS;
    t->commands++;
    t->caller = s->caller;
    t->request = *request;
    t->run = *run;
}

/* Errors: ERR_BUSY. */
static int command_resume(struct state *s, const struct command *command, bool want_result,
                          struct state_result **ret_result)
{
    struct task *t = &s->task;
    ASSERT(t->run.res != NULL || !want_result);
    t->run.paused = false;
    mvcc_resume(s->mvcc);
    request_run(&t->request, &t->run);
    if (t->run.paused) {
        return ERR_BUSY;
    }
    t->stage = TASK_NONE;
    *ret_result = command_end(s, command, t->run.res, want_result);
    arena_reset(&t->arena);
    return OK;
}

int state_apply(struct state *s, uint64_t index, const struct command *command, bool want_result,
                struct state_result **ret_result)
{
    struct command opened;
    const struct session_answer *answer = NULL;
    struct request request;
    ASSERT(index == s->applied + 1);
    s->caller = (struct caller){0};
    s->dated = (command->tag & TAG_DATED) != 0;
    if (command->tag != request_plain_tag(command->tag)) {
        opened = *command;
        s->caller = command_open(&opened);
        command = &opened;
    }
    s->task.step_end = s->task.work + s->options.step;
    if (s->task.stage == TASK_COMMAND_RUNS) {
        return command_resume(s, command, want_result, ret_result);
    }
    if (s->task.stage == TASK_READ_PLANS) {
        s->task.stage = TASK_NONE; /* what the read has found out may change now */
    }
    s->verdict = SESSION_APPLY;
    if (command->session != 0) {
        s->verdict = (uint8_t) verdict_on(s, command, &answer);
        if (session_is_foreign(s, command->session, answer)) {
            s->verdict = SESSION_EXPIRED;
            answer = NULL;
        } else if (s->verdict != SESSION_APPLY) {
            session_used(s->session_table, command->session);
        }
        if (s->verdict != SESSION_APPLY) {
            s->entry_open = true;
            *ret_result = want_result ? not_applied(s, answer) : NULL;
            return OK;
        }
    }
    int err = request_plan(s, command->tag, command->payload, &request);
    plan_step_end(s, err, TASK_COMMAND_PLANS);
    if (err == ERR_AGAIN || err == ERR_BUSY || err_is_fatal(err)) {
        return err;
    }
    struct run run = {.state = s, .next = {s->mvcc->revision + 1, 0}};
    if (want_result || (command->session & SESSION_CLIENT_BIT) != 0) {
        run.res = result_new();
        run.res->pub.err = err;
    }
    s->entry_open = true;
    if (err == OK && (run.res != NULL || !request.read)) {
        request_run(&request, &run);
    }
    if (run.paused) {
        command_pause(s, &request, &run);
        return ERR_BUSY;
    }
    *ret_result = command_end(s, command, run.res, want_result);
    return OK;
}

uint64_t state_paused_command(const struct state *s)
{
    const struct task *t = &s->task;
    return t->stage == TASK_COMMAND_PLANS || t->stage == TASK_COMMAND_RUNS ? t->commands : 0;
}

uint64_t state_work_done(const struct state *s)
{
    return s->task.work;
}

uint64_t state_date(const struct state *s)
{
    return session_date(s->session_table);
}

bool state_has_applied(const struct state *s, uint64_t session, uint64_t sequence)
{
    const struct session_answer *answer;
    return session_check(s->session_table, session, sequence, &answer) == SESSION_DUPLICATE;
}

void state_apply_done(struct state *s, uint64_t index)
{
    ASSERT(index == s->applied + 1);
    s->applied = index;
    s->entry_open = false;
}

/* As request_plan, for a read that may take several steps. */
static int read_plan(struct state *s, uint8_t tag, struct bytes in, struct request *request)
{
    struct task *t = &s->task;
    if (state_paused_command(s) != 0) {
        return ERR_BUSY;
    }
    bool same = t->stage == TASK_READ_PLANS && t->tag == tag && caller_same(t->caller, s->caller) &&
                bytes_equal(buf_bytes(&t->read), in);
    t->stage = same ? TASK_READ_PLANS : TASK_NONE;
    t->step_end = t->work + s->options.step;
    int err = request_plan(s, tag, in, request);
    plan_step_end(s, err, TASK_READ_PLANS);
    if (t->stage == TASK_READ_PLANS && !same) {
        t->tag = tag;
        buf_clear(&t->read);
        put(&t->read, in.data, in.size);
    }
    return err;
}

int state_read(struct state *s, struct caller caller, uint8_t tag, struct bytes in,
               struct state_result **ret_result)
{
    struct request request;
    s->caller = caller;
    /* A range is read as of a revision, so it need not wait for a task, and does not disturb it. */
    bool range = tag == TAG_RANGE || tag == TAG_RANGE_PAGE;
    int err = range ? request_plan(s, tag, in, &request) : read_plan(s, tag, in, &request);
    if (err == ERR_AGAIN || err == ERR_BUSY || err_is_fatal(err)) {
        return err;
    }
    struct run run = {.state = s, .res = result_new(), .next = {s->mvcc->revision + 1, 0}};
    run.res->pub.err = err;
    if (err == OK) {
        ASSERT(request.read);
        request_run(&request, &run);
    }
    if (!request_type_find(tag)->only_read) { /* else a command may wait for the rows that came */
        mvcc_provided_clear(s->mvcc);
    }
    result_finish(s, run.res, s->options.step);
    *ret_result = &run.res->pub;
    return OK;
}

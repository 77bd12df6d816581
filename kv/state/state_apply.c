/*
 * state_apply.c - commands of the log: exactly once (K2), in order, the same on every node; and
 * reads, which are requests that nothing is left of.
 */

#include "base/assert.h"
#include "kv/state/alarm.h"
#include "kv/state/auth/auth_internal.h"
#include "kv/state/mvcc/mvcc.h"
#include "kv/state/session/session.h"

/* Decodes and plans. Errors: ERR_AGAIN (values are wanted), ERR_VERSION, ERR_CORRUPT; all others
 * are the request's own outcome. */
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

/* Runs what was planned; cannot fail. */
static void request_run(struct state *s, const struct request *request, struct result *res)
{
    struct run run = {.state = s, .res = res, .next = {s->mvcc->revision + 1, 0}};
    struct ProtobufCMessage *response = request->type->apply(&run, request->message);
    ASSERT(!request->read || run.next.sub == 0);
    if (res != NULL) {
        result_respond(res, response);
    }
}

/* Enters the command into its session; what it answered is kept for a client's. */
static void session_enter(struct state *s, const struct command *command, const struct result *res)
{
    struct session_answer answer = {.sequence = command->sequence};
    struct buf detail;
    buf_init(&detail, SIZE_MAX / 2);
    if ((command->session & SESSION_CLIENT_BIT) != 0) {
        answer.err = res->pub.err;
        answer.tag = command->tag;
        answer.user = s->caller.user;
        if (answer.err == OK) {
            answer_encode(res, &detail);
            answer.detail = buf_bytes(&detail);
        }
    }
    session_applied(s->session_table, command->session, command->sequence, &answer);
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

int state_apply(struct state *s, uint64_t index, const struct command *command, bool want_result,
                struct state_result **ret_result)
{
    struct command opened;
    const struct session_answer *answer = NULL;
    struct request request;
    ASSERT(index == s->applied + 1);
    s->caller = (struct caller){0};
    if ((command->tag & TAG_WITH_CALLER) != 0) {
        opened = *command;
        s->caller = command_open(&opened);
        command = &opened;
    }
    s->verdict = SESSION_APPLY;
    if (command->session != 0) {
        s->verdict =
            (uint8_t) session_check(s->session_table, command->session, command->sequence, &answer);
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
    if (err == ERR_AGAIN || err_is_fatal(err)) {
        return err;
    }
    bool client = (command->session & SESSION_CLIENT_BIT) != 0;
    struct result *res = want_result || client ? result_new() : NULL;
    if (res != NULL) {
        res->pub.err = err;
    }
    if (err == OK && (res != NULL || !request.read)) {
        request_run(s, &request, res);
    }
    s->entry_open = true;
    mvcc_provided_clear(s->mvcc);
    if (command->session != 0) {
        session_enter(s, command, res);
    }
    if (res != NULL && want_result) {
        command_finish(s, res);
    } else if (res != NULL) {
        state_result_free(&res->pub);
        res = NULL;
    }
    *ret_result = res == NULL ? NULL : &res->pub;
    return OK;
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

int state_read(struct state *s, struct caller caller, uint8_t tag, struct bytes in,
               struct state_result **ret_result)
{
    struct request request;
    s->caller = caller;
    int err = request_plan(s, tag, in, &request);
    if (err == ERR_AGAIN || err_is_fatal(err)) {
        return err;
    }
    struct result *res = result_new();
    res->pub.err = err;
    if (err == OK) {
        ASSERT(request.read);
        request_run(s, &request, res);
    }
    if (!request_type_find(tag)->only_read) { /* else a command may wait for the rows that came */
        mvcc_provided_clear(s->mvcc);
    }
    result_finish(s, res, s->options.step);
    *ret_result = &res->pub;
    return OK;
}

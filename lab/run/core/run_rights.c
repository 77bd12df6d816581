/*
 * run_rights.c - who may call, and what the users may be answered (K9).
 *
 * The chosen log shows where a command takes effect, so it is judged there. For an answer or an
 * event, some state that its node can have had meanwhile must justify it.
 */
#include <inttypes.h>

#include "lab/run/core/run_ledger.h"
#include "proto/rpc.pb-c.h"

struct caller run_root(const struct run *r)
{
    return (struct caller) {.user = r->scenario->users > 0 ? 1 : 0};
}

struct caller run_login(const struct run *r, struct rng *rng)
{
    const struct rights_moment *now = rights_now(&r->ledger->rights);
    uint64_t user = now->users[rng_between(rng, 1, RIGHTS_NAMES - 1)].id;
    return (struct caller) {user, user != 0 && rng_chance(rng, 2, 3) ? now->changes : 0};
}

void run_log_command(struct run *r, const struct run_command *c)
{
    int due = rights_verdict(rights_now(&r->ledger->rights), &c->ask);
    if (due == OK && c->err == OK) {
        rights_command(&r->ledger->rights, c->index, r->ledger->revision, &c->ask);
    }
    if (due != (rights_is_refusal(c->err) ? c->err : OK) || (due != OK && c->changed)) {
        run_fail(r, "K9",
                 "entry %" PRIu64 " answers the %s of user %" PRIu64 " with %s%s; expected %s",
                 c->index, ((const ProtobufCMessage *) c->ask.message)->descriptor->short_name,
                 c->ask.caller.user, err_name(c->err), c->changed ? " and changes the state" : "",
                 err_name(due));
    }
}

void run_user_judge(struct run *r, struct rights_window window, const struct rights_ask *ask,
                    int verdict, struct witness who)
{
    run_count(r, verdict == OK ? COUNT_PERMITTED : COUNT_DENIED);
    if (!rights_sometime(&r->ledger->rights, window, ask, verdict)) {
        const char *request = ((const ProtobufCMessage *) ask->message)->descriptor->short_name;
        run_violate(
            r,
            VIOLATION("K9", violation_of_property("K9"),
                      observed(who, "the %s of user %" PRIu64 " is %s (%s)",
                               who.kind == WITNESS_WATCH ? "watch" : request, ask->caller.user,
                               verdict == OK ? "permitted" : "denied", err_name(verdict)),
                      observed(run_witness(WITNESS_LOG, r, 0),
                               "the rights of that user (0 is nobody) demand another answer, "
                               "in each state since entry %" PRIu64 " that the node can have used",
                               window.index)));
    }
}

/*
 * own_engine_compat.c - keeps copies of the template up to release 1.8.0 working.
 *
 * Each function decodes a flat message, and calls the handler that takes its struct.
 */
#include "consensus/reach.h"
#include "consensus/roles/acceptor.h"
#include "consensus/roles/learner.h"
#include "consensus/roles/paxos_messages.h"
#include "lab/support/own_engine.h"

bool acceptor_message_valid(const struct engine *e, const struct message *m)
{
    return paxos_message_valid(e, m);
}

void acceptor_on_prepare_slots(struct acceptor *a, struct engine *e, const struct message *m)
{
    acceptor_answer_prepare(a, e, m->from, prepare_of(m));
}

void acceptor_on_accept(struct acceptor *a, struct engine *e, const struct message *m)
{
    acceptor_answer_accept(a, e, m->from, accept_of(m));
}

void learner_note_commit(struct learner *n, const struct engine *e, const struct message *m)
{
    if (m->type == MSG_PAXOS_HEARTBEAT) {
        learner_on_heartbeat(n, e, m->from, peer_report_of(m));
    } else if (m->type != MSG_PULL_REPLY) {
        learner_hear_commit(n, e, m->from, paxos_header_of(m).commit);
    }
}

void learner_on_chosen(struct learner *n, struct engine *e, const struct message *m)
{
    learner_note_commit(n, e, m);
    if (m->type == MSG_PAXOS_CHOSEN && chosen_form_of(m) == FORM_CHOSEN_SLOTS) {
        learner_on_chosen_slots(n, e, chosen_slots_of(m));
    } else {
        learner_choose_all(n, e, entry_run_of(m));
    }
}

void learner_on_learn(struct engine *e, const struct message *m)
{
    learner_on_request(e, m->from, learn_request_of(m));
}

void learner_on_learn_reply(struct learner *n, struct engine *e, const struct message *m)
{
    learner_on_reply(n, e, m->from, learn_reply_of(m));
}

void reach_note(struct reach *r, const struct engine *e, const struct message *m)
{
    reach_update(r, e, m->from, peer_report_of(m).seen);
}

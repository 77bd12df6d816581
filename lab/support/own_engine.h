/*
 * own_engine.h - makes a file of lab/engines an engine (docs/learn/own-engine.md).
 *
 * The Makefile links these files into synod-sim, the playground and the contract tests, and never
 * into synod. There engine_by_name and engine_by_id find them, but engine_at does not: "all
 * engines" stays the three of the server.
 */
#ifndef SYNOD_LAB_SUPPORT_OWN_ENGINE_H
#define SYNOD_LAB_SUPPORT_OWN_ENGINE_H

#include "consensus/engine.h"

/* Ends the file. Takes the initializer of a struct engine_ops, without name and id. */
#define OWN_ENGINE(...)                                                                            \
    __attribute__((constructor)) static void own_engine_registers(void)                            \
    {                                                                                              \
        own_engine_add(__FILE__, &(struct engine_ops) __VA_ARGS__);                                \
    }

/* Before main. Keeps a copy of `ops`, under the name of the file without folder and extension, and
 * with a free number. Aborts with a message if the name is taken or too long, if an operation is
 * missing, or if there are too many. */
void own_engine_add(const char *file, const struct engine_ops *ops);

/* Whether the engine came from there. */
bool own_engine_is(const struct engine_ops *ops);

/* The engine of the server as which this one is judged and drawn: itself, or a Paxos. */
uint8_t own_engine_kin(uint8_t id);

/* Copies of the template up to release 1.8.0 call these functions, which take the flat message. A
 * new engine calls what they call (own_engine_compat.c). */
struct acceptor;
struct learner;
struct reach;
bool acceptor_message_valid(const struct engine *e, const struct message *m);
void acceptor_on_prepare_slots(struct acceptor *a, struct engine *e, const struct message *m);
void acceptor_on_accept(struct acceptor *a, struct engine *e, const struct message *m);
void learner_note_commit(struct learner *n, const struct engine *e, const struct message *m);
void learner_on_chosen(struct learner *n, struct engine *e, const struct message *m);
void learner_on_learn(struct engine *e, const struct message *m);
void learner_on_learn_reply(struct learner *n, struct engine *e, const struct message *m);
void reach_note(struct reach *r, const struct engine *e, const struct message *m);

#endif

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

#endif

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

/* Returns how many of the voters have to promise (phase 1), or to accept (phase 2). */
typedef uint32_t own_quorum_fn(uint32_t voters, uint32_t phase);

/* One of these ends the file. It takes the initializer of a struct engine_ops, without name and id.
 * The checks expect majorities, unless a function `quorum` declares other sizes. */
#define OWN_ENGINE(...) OWN_ENGINE_WITH_QUORUMS(NULL, __VA_ARGS__)
#define OWN_ENGINE_WITH_QUORUMS(quorum, ...)                                                       \
    __attribute__((constructor)) static void own_engine_registers(void)                            \
    {                                                                                              \
        own_engine_add(__FILE__, &(struct engine_ops) __VA_ARGS__, quorum);                        \
    }

/* Before main. Keeps a copy of `ops`, under the name of the file without folder and extension, and
 * with a free number. Aborts with a message if the name is taken or too long, if an operation is
 * missing, or if there are too many. */
void own_engine_add(const char *file, const struct engine_ops *ops, own_quorum_fn *quorum);

/* Whether the engine came from there. */
bool own_engine_is(const struct engine_ops *ops);

/* Whether a run that begins with this engine is safe only while the clocks agree. */
bool own_engine_needs_clocks(const struct engine_ops *ops);

/* The engine of the server as which this one is judged and drawn: itself, or a Paxos. */
uint8_t own_engine_kin(uint8_t id);

/* Returns the size of a quorum of any engine, in phase 1 or 2. Aborts with a message if an own
 * engine declares an impossible one. */
uint32_t own_engine_quorum(uint8_t id, uint32_t voters, uint32_t phase);

/* Returns how many voters a cluster of any engine needs for progress: its larger quorum, and at
 * least the majority that the replica needs. `ops` may be NULL. */
uint32_t own_engine_needs(const struct engine_ops *ops, uint32_t voters);

#endif

/*
 * result_gate.h - when a write that may return data goes on to the replica. No I/O and no clock.
 *
 * The result of an applied write cannot be refused. So such a write reserves what its result may
 * take before it is proposed, and keeps that until its call ends. Otherwise it is held here.
 *
 * A connection may reserve a quarter of what is free in the pool, as in api_memory.c. So one
 * that reads slowly or not at all holds up its own writes, and leaves room for others. If the pool
 * is full, the connections take turns (round_robin.h), and those that have stopped reading are
 * closed. Slow readers can keep the pool full for long. So a connection that has reserved little
 * may overdraw the pool, and for a small result even while others wait for their turns.
 *
 * Held requests take memory, too. So a connection with many is crowded, and its further writes of
 * that kind have to stay at the client. A request that is larger than its result may also overdraw.
 */
#ifndef SYNOD_KV_ADMISSION_RESULT_GATE_H
#define SYNOD_KV_ADMISSION_RESULT_GATE_H

#include "kv/admission/budget.h"
#include "kv/admission/round_robin.h"

/* A connection embeds this, zeroed at first. The owner initializes `held` and sets turn.flow. */
struct result_account {
    struct list held; /* of struct result_ticket, the oldest first */
    struct round_robin_item turn;
    size_t held_bytes; /* the memory of the held writes */
    size_t reserved;
    uint32_t stalled_s; /* The owner counts for how long the client has left responses unread. */
};

/* A call embeds this, zeroed at first. The owner sets the sizes for result_gate_enter. */
struct result_ticket {
    struct list_node node;          /* linked while the write is held */
    struct result_account *account; /* NULL until result_gate_enter */
    uint32_t request_bytes;
    size_t result_bytes;
    size_t reserved;
};

/* The owner sets the first four fields, and zeroes the others. */
struct result_gate {
    const struct budget *budget;
    struct fair_share *share;
    /* Whether so many finished responses wait in the connection that it should get no more. */
    bool (*backed_up)(struct result_account *account);
    uint32_t stalled_s_max;

    size_t held_bytes;
    size_t reserved;
    uint32_t count; /* how many writes have passed, and not ended */
};

/* Returns true if the write passes, and false if it is held. */
bool result_gate_enter(struct result_gate *g, struct result_account *account,
                       struct result_ticket *t);

/* The call of a ticket with an account has ended. */
void result_gate_leave(struct result_gate *g, struct result_ticket *t);

/* Whenever a call of the connection has ended, or its output has been sent, take the writes that
 * pass without a turn until there is none. Then offer the others for a turn. */
struct result_ticket *result_gate_overdraw(struct result_gate *g, struct result_account *account);
void result_gate_offer(struct result_gate *g, struct result_account *account);

/* Returns a held write that passes now, or NULL. Call it while result_gate_due. */
struct result_ticket *result_gate_next(struct result_gate *g);
bool result_gate_due(const struct result_gate *g);

/* Whether further writes of the connection should stay at the client. */
bool result_gate_crowded(const struct result_gate *g, const struct result_account *account);

/* Whether the connection has stopped reading, and has to give its memory to others. */
bool result_gate_evicts(const struct result_gate *g, const struct result_account *account);

#endif

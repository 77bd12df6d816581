/*
 * budget.h - how limits.clients_bytes_max is divided up. No other file takes a fraction of it.
 */
#ifndef SYNOD_KV_ADMISSION_BUDGET_H
#define SYNOD_KV_ADMISSION_BUDGET_H

#include <stddef.h>
#include <stdint.h>

struct budget {
    size_t total; /* if the connections cost more, the heaviest client loses one */

    /* A full pool makes clients wait, and closes nothing. These five leave a part of the total
     * free, for what is already on its way when a pool fills. */
    size_t partial; /* half-sent requests; beyond it, large ones take turns (read_gate.h) */
    size_t turns;   /* the requests whose turn it is */
    size_t waiting; /* complete requests in the fair_queue */
    size_t answers; /* encoded answers; once the connections cost this much, most are streamed */
    size_t output;  /* the output buffers of connections with streams */

    /* Writes that wait for their results' memory borrow from those pools. From a quarter of this
     * size, further ones stay at their clients, and only beyond it is such a write refused. */
    size_t held;

    /* The replica keeps these three pools beside the total. */
    size_t writes;  /* the results of writes, at the most that they may take (result_gate.h) */
    size_t results; /* large answers that are being collected or streamed */
    size_t events;  /* unread events of watchers */
};

struct budget budget_plan(size_t total);

/* Returns how much of the usual flow control window a new connection gets, if the node then has
 * this many. A client may fill its window at any time, and all of that has to be read to reach the
 * WINDOW_UPDATEs behind it. So the windows shrink with the total, but less for the first few. */
uint32_t budget_window(const struct budget *b, uint32_t window, uint64_t connections);

#endif

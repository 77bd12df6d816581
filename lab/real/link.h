/*
 * link.h - the directed links between the nodes of a real cluster, and what can be wrong with them.
 *
 * Two implementations: proxy.h (user space) and netns.h (network namespaces). Node numbers from 1.
 * Loop thread only.
 *
 * Of a struct link_state that is zero, a link is as the machine has it. Connections break when a
 * cut ends. A delay is drawn for each chunk of bytes, in order. With fast_retransmit, a lost chunk
 * is repaired as in tcp_loss.h. Otherwise it is a stall of 200 ms (TCP's least time-out), doubling
 * when it is lost again, and a reset of the connection after the fifth in a row.
 * clog_until_us is uv_hrtime / 1000 here. Nothing is duplicated.
 */
#ifndef SYNOD_LAB_REAL_LINK_H
#define SYNOD_LAB_REAL_LINK_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "lab/run/run.h"

struct link_stats {
    uint64_t bytes; /* that were passed on, answers too */
};

struct link_layer;

struct link_ops {
    const char *name; /* "proxy" */
    /* Where node `from` has to dial to reach the peer port of node `to`. */
    void (*address)(struct link_layer *l, uint32_t from, uint32_t to, char host[64],
                    uint16_t *ret_port);
    /* From now on. Errors: ERR_UNSUPPORTED (this layer cannot), ERR_IO. */
    int (*set)(struct link_layer *l, uint32_t from, uint32_t to, const struct link_state *state);
    void (*stats)(struct link_layer *l, uint32_t from, uint32_t to, struct link_stats *ret_stats);
    /* Closes; on_closed from the loop when the last handle is gone and l is freed. */
    void (*close)(struct link_layer *l, void (*on_closed)(void *ctx), void *ctx);
};

struct link_layer {
    const struct link_ops *ops;
};

#endif

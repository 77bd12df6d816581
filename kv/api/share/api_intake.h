/*
 * api_intake.h - lets requests wait on their way in, when taking them at once would cost too much.
 *
 * All connections share what one turn may spend on inflating gzip. Beyond that they take turns, one
 * message each, and are not read meanwhile.
 *
 * Memory becomes scarce when partial requests take a quarter of bytes_max, or complete ones half of
 * the queue before the replica. That ends when both are below half of this. Meanwhile a connection
 * with more than its fair part of an eighth of bytes_max needs a grant for each large request. A
 * few connections at a time get one in turn, at the pace of the replica. A connection that waits
 * for its turn is not read, unless it renews leases. Within a connection of gRPC, flow control
 * holds back the requests without a grant (grpc_ration).
 *
 * A request may never be completed. So a turn that takes long ceases to count, although its request
 * keeps the grant. Then nobody waits for ever, and if the memory still grows, api_greediest acts.
 */
#ifndef SYNOD_KV_API_SHARE_API_INTAKE_H
#define SYNOD_KV_API_SHARE_API_INTAKE_H

#include "kv/api/api.h"

enum {
    INTAKE_INFLATE_BYTES = 256 * 1024, /* in each turn of the loop */
    INTAKE_TURN_US = 250 * 1000,       /* no two turns cease to count within this time either */
};

struct api_intake {
    size_t inflate_budget; /* what is left in this turn of the loop */
    struct list inflating; /* of struct api_connection, as the next two */
    struct list waiting;
    struct list turns; /* the oldest first */
    uint32_t turns_count;
    uint64_t began_us;   /* when the latest turn began */
    uint64_t overdue_us; /* when a turn last ceased to count */
    size_t bytes;        /* of all partial requests */
    bool scarce;
    bool oldest_next; /* the connection that has waited longest gets every second turn */
};

void api_intake_init(struct api *a);
void api_intake_tick(struct api *a); /* once in each turn of the loop */

/* Lets those go on whose turn it is. It is due at api_intake_deadline, which may be UINT64_MAX. */
void api_intake_work(struct api *a);
uint64_t api_intake_deadline(const struct api *a);

void api_intake_fed(struct api_connection *c);   /* bytes have come */
void api_intake_count(struct api_connection *c); /* after input and output, outside callbacks */

/* The memory of a partial request in JSON has changed. It is 0 before and after the request. */
void api_intake_json(struct api_connection *c, size_t before, size_t after);

void api_intake_disconnect(struct api_connection *c);

/* Whether the connection must not be read. It becomes dirty when that ends. */
bool api_intake_paused(const struct api_connection *c);

#endif

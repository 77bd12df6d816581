/*
 * read_gate.h - how much may be read from a connection now. What is not read waits at the client,
 * where it costs the node nothing and need not be refused. No I/O and no clock.
 *
 * All connections share what one iteration of the loop may spend on inflating gzip. Beyond that
 * they inflate one message each in turn, and are not read meanwhile.
 *
 * While the fair_queue is nearly full, a connection that has calls in it is not read.
 *
 * Memory becomes scarce when partial requests fill their pool, or complete ones half of the
 * fair_queue. That ends when both are below half of this. Meanwhile a connection with more than its
 * share needs a turn for each large request, and is not read while it waits for one. Within a
 * connection of gRPC, flow control holds back the other requests (grpc_ration). A request may never
 * be completed, so a turn that takes long ceases to count, although its request may go on.
 *
 * Only gzip can pause a connection that renews leases.
 */
#ifndef SYNOD_KV_ADMISSION_READ_GATE_H
#define SYNOD_KV_ADMISSION_READ_GATE_H

#include "kv/admission/budget.h"
#include "kv/admission/fair_queue.h"
#include "net/http/grpc.h"

enum {
    GATE_INFLATE_BYTES = 256 * 1024,
    GATE_TURN_US = 250 * 1000, /* no two turns cease to count within this time either */
};

/* A connection embeds this, zeroed at first, and keeps the first three fields up to date. */
struct gate_entry {
    struct fair_account *flow;
    struct grpc *grpc; /* NULL unless it speaks HTTP/2 */
    uint32_t renewals; /* how many streams of CLASS_RENEWAL it has */

    struct list_node inflating;
    struct list_node followed;
    struct list_node turn;
    struct round_robin_item wait; /* for a turn */
    uint64_t turn_us;             /* when its turn began */
    uint32_t turn_granted; /* how many requests had a grant when its turn began; 0: it has none */
    size_t bytes;          /* the size of its partial requests, as counted last */
    size_t json_bytes;     /* the size of its large partial requests in JSON */
    bool json_granted;
};

/* The owner sets the first four fields before read_gate_init. */
struct read_gate {
    const struct budget *budget;
    struct fair_queue *queue;
    size_t turn_bytes;                  /* the most that one turn can bring */
    void (*wake)(struct gate_entry *e); /* it may have output, or may be read again */

    size_t inflate_budget; /* the owner resets it to GATE_INFLATE_BYTES in each iteration */
    struct list inflating; /* the entries that wait for that budget */
    struct list followed;  /* the entries that were active since memory became scarce */
    struct list turns;     /* the entries that have a turn, the oldest first */
    uint32_t turns_count;
    uint64_t began_us;   /* when the latest turn began */
    uint64_t overdue_us; /* when a turn last ceased to count */
    size_t bytes;        /* the size of all partial requests */
    bool scarce;
};

void read_gate_init(struct read_gate *g);

/* Call this after the input and the output of a connection, outside the callbacks of gRPC. */
void read_gate_count(struct read_gate *g, struct gate_entry *e, uint64_t now_us);

/* The memory of a partial request in JSON has changed. It is 0 before and after the request. */
void read_gate_json(struct gate_entry *e, size_t before, size_t after);

void read_gate_remove(struct read_gate *g, struct gate_entry *e);

/* Inflates some input, and returns its entry and the result of grpc_inflate; then call
 * read_gate_count. Returns NULL when nothing more may be inflated now. */
struct gate_entry *read_gate_inflate(struct read_gate *g, int *ret_err);

/* Gives out turns. This and read_gate_inflate are due at the deadline, which may be UINT64_MAX. */
void read_gate_work(struct read_gate *g, uint64_t now_us);
uint64_t read_gate_deadline(const struct read_gate *g);

/* Whether an upload waits because large requests have overdrawn a queue that the plan has cut. */
bool read_gate_overdrawn(const struct read_gate *g);

/* Whether the connection must not be read. Ask again after `wake`, and when one of its calls has
 * left the fair_queue. */
bool read_gate_closed(const struct read_gate *g, const struct gate_entry *e);

/* Returns how much the next read should take, which is at most `size`. */
size_t read_gate_size(const struct read_gate *g, const struct gate_entry *e, size_t size);

#endif

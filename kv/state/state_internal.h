/*
 * state_internal.h - the state machine from the inside: what its files and its parts share.
 *
 *     state.c           making, figures, rows to be written, rows read at the start
 *     state_apply.c     commands of the log: decoded, exactly once, run; and reads
 *     state_result.c    results: records of an answer, missing rows, completion
 *     state_answer.c    results that a client session keeps
 */
#ifndef SYNOD_KV_STATE_STATE_INTERNAL_H
#define SYNOD_KV_STATE_STATE_INTERNAL_H

#include "base/arena.h"
#include "base/buf.h"
#include "base/hash.h"
#include "base/list.h"
#include "kv/state/part.h"

struct state {
#define STATE_MEMBER(name) struct name *name;
    STATE_PARTS(STATE_MEMBER)
    struct state_options options;
    struct arena arena; /* of the request being run */

    uint64_t applied;
    uint64_t flushed; /* reached by the last flush begun */
    uint64_t durable; /* reached by the last flush done */
    uint64_t hash;
    struct state_counts counts;
    uint8_t verdict; /* enum session_verdict, of the command applied last */
    bool entry_open; /* commands of applied + 1 were applied, state_apply_done is to come */
    bool restored;   /* the meta row came */
    struct state_flush *flush; /* the one that is out */
};

/* The table of parts. */
enum {
#define PART_ENUMERATOR(name) PART_##name,
    STATE_PARTS(PART_ENUMERATOR) PARTS_COUNT
};
extern const struct part *const state_parts[PARTS_COUNT];

/* The type with this tag, or NULL. */
const struct request_type *request_type_find(uint8_t tag);

/* Something changed that all nodes have to agree on. */
static inline void state_mix(struct state *s, uint64_t number)
{
    s->hash = hash64_mix(s->hash, number);
}

/* ---- results ---- */

/* A record of an answer: its row, or what the index knows of it. */
struct item {
    struct revision mod;
    bool row_needed;
    struct blob *row;
    struct bytes key; /* this and the rest: from the index, later from the row */
    struct bytes value;
    int64_t create;
    int64_t version;
    int64_t lease;
};

/* What filters, orders and cuts a range; numbers of the message. */
struct range_shape {
    int64_t limit;
    int64_t order; /* 0: as the index gives them */
    int64_t target;
    int64_t min_mod;
    int64_t max_mod;
    int64_t min_create;
    int64_t max_create;
};

/* The items that belong into one response, which is a message with a field for records. */
struct span {
    struct ProtobufCMessage *response;
    uint32_t first; /* of items */
    uint32_t count;
    bool keys_only;
    bool late; /* a range whose shape needs the rows: applied by completion */
    struct range_shape shape;
};

struct result {
    struct state_result pub;
    struct list_node waiting; /* in mvcc.waiting while rows are missing */
    uint64_t ticket;
    bool replayed; /* a kept answer: rows may have gone since */
    bool completed;
    struct arena arena; /* of this struct and of the response */
    struct item *items;
    uint32_t items_count;
    uint32_t items_capacity;
    struct span *spans;
    uint32_t spans_count;
    uint32_t spans_capacity;
    uint32_t *missing; /* items whose row is missing */
    uint32_t missing_count;
    struct item item_space; /* most have one of each */
    struct span span_space;
};

struct result *result_new(void);
/* This is the answer. */
void result_respond(struct result *res, struct ProtobufCMessage *response);
/* A new span for a response of the result. Valid until the next one. */
struct span *result_span(struct result *res, struct ProtobufCMessage *response);
/* A new item of the newest span, zeroed but for row_needed. */
struct item *result_item(struct result *res);
/* Everything is in: finds the rows in memory; completes when none is missing. */
void result_finish(struct state *s, struct result *res);

/* mvcc_range.c: filters, orders and cuts items whose rows are there; true: there are more. */
bool range_shape_late(const struct range_shape *shape, struct item *items, uint32_t *count);

/* ---- answers kept by sessions ---- */

/* Appends what `res` (not finished yet, with OK) answers, by reference to rows. */
void answer_encode(const struct result *res, struct buf *out);
/* The other way; `type` of the response. Errors: ERR_CORRUPT; then `res` has no records. */
MUST_USE int answer_decode(struct bytes in, const struct ProtobufCMessageDescriptor *type,
                           struct result *res);

/* ---- running ---- */

/* A request being run at a state. */
struct run {
    struct state *state;
    struct result *res;   /* NULL: no answer is wanted */
    struct revision next; /* of the next event; sub counts those made */
};

/* The response of a request that has done its work; its header says the revision that a reader sees
 * now. NULL when none is wanted. */
void *run_response(struct run *run, const struct ProtobufCMessageDescriptor *type);

#endif

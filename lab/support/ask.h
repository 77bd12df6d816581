/*
 * ask.h - what clients ask, as messages of the client API, and what an answer says, as plain
 * numbers and bytes.
 */
#ifndef SYNOD_LAB_SUPPORT_ASK_H
#define SYNOD_LAB_SUPPORT_ASK_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/bytes.h"

struct Api__KeyValue;
struct Api__RangeResponse;
struct ProtobufCMessage;

/* Each appends a request to `out`, which has no limit. */
void ask_get(struct buf *out, struct bytes key, bool serializable);
void ask_put(struct buf *out, struct bytes key, struct bytes value);
void ask_delete(struct buf *out, struct bytes key);
void ask_compact(struct buf *out, int64_t revision, bool physical);

/* In one transaction: reads both keys, writes both, or reads and then writes them. */
struct ask_pair {
    struct bytes keys[2];
    struct bytes values[2];
    bool reads;
    bool writes;
};
void ask_pair(struct buf *out, const struct ask_pair *ask);

/* Puts if the key is as expected: has this value or, without one, was modified last at `mod` (0: it
 * is not there). Else reads it. */
struct ask_put_if {
    struct bytes key;
    struct bytes value;
    struct bytes expected;
    int64_t mod;
};
void ask_put_if(struct buf *out, const struct ask_put_if *ask);

/* A key that was read. */
struct told_key {
    bool there;
    struct bytes value;
    int64_t mod;
    const struct Api__KeyValue *kv; /* NULL if the key is absent */
};

struct told {
    int64_t revision;
    int64_t deleted;
    bool succeeded;
    uint32_t parts; /* answers inside a transaction's */
    uint32_t reads; /* of them, or the answer itself, that are ranges */
    struct told_key keys[2];
    const struct Api__RangeResponse *miscounted; /* a range that cannot be that of one key */
};

/* Bytes are borrowed from the response. */
void told_of(const struct ProtobufCMessage *response, struct told *ret_told);

#endif

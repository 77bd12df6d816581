/*
 * lease_caller.h - the calls of one lease holder, and the keys that it attaches to its lease.
 *
 * A call without an answer may take effect at any later time, so a holder puts a key only if that
 * is as last seen.
 */
#ifndef SYNOD_LAB_RUN_WORKLOADS_LEASE_CALLER_H
#define SYNOD_LAB_RUN_WORKLOADS_LEASE_CALLER_H

#include "lab/run/core/run_ledger.h"

enum {
    SECOND_US = 1000000,
    TTL_MAX = 3,      /* A holder asks for at most this many seconds. */
    BEAT_US = 200000, /* Holders often call together, at one node, so renewals share a command. */
};

struct lease_caller {
    uint32_t number;
    uint64_t wake_us;
    int64_t mods[HOLDER_KEYS]; /* the mod revisions of its keys, as last seen */
    enum request_tag tag;      /* the tag of the open call; 0: there is none */
    struct run_key key;        /* the key that the call attaches */
    uint64_t put;              /* the number of the value that the call attaches */
    struct witness heard;      /* the answer to its last call, which the holder enters */
};

/* Sends a request, and sets wake_us to when the holder should give up on it. */
void lease_caller_send(struct run *r, struct lease_caller *c, uint8_t tag, const void *request);

/* Sends a transaction that attaches the holder's key number `k` to a lease. */
void lease_caller_attach(struct run *r, struct lease_caller *c, uint32_t k, int64_t lease);

/* Enters the answer to an attach into the ledger, and returns its revision, or 0 if the run is red.
 * If the key was put, that revision also goes into the key's element of `attached`. */
int64_t lease_caller_attached(struct run *r, struct lease_caller *c,
                              const struct ProtobufCMessage *response,
                              int64_t attached[HOLDER_KEYS]);

#endif

/*
 * host.h - a ready caller of consensus.h, for a program that replicates a state machine of its own
 * (docs/learn/library.md). The program brings a clock, datagrams and one file; the host does no
 * I/O.
 *
 * The members never change, and there are no snapshots: the whole log stays in memory and in the
 * file, and each start applies it again. The node `synod` does not use this; its caller of
 * consensus.h is kv/replica. A host belongs to one thread, on which it also calls back.
 */
#ifndef SYNOD_CONSENSUS_HOST_H
#define SYNOD_CONSENSUS_HOST_H

#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"

enum {
    HOST_NODES_MAX = 7,
    HOST_DATAGRAM_MAX = 1232, /* no path of IPv6, and no Ethernet, has to cut it */
    HOST_COMMAND_MAX = 8192,
    HOST_CALLER_MAX = 128, /* holds the address of any socket */
};

struct consensus_options; /* consensus/consensus.h */
struct consensus_status;

/* The callbacks borrow their bytes for the call. Of the functions below they may call host_propose
 * only. */
struct host_options {
    const char *engine; /* "paxos", "multipaxos" or "raft" */
    uint32_t self;      /* the ids of the nodes are 1 to `nodes` */
    uint32_t nodes;
    uint64_t cluster_id;       /* any number; nodes with different ones ignore each other */
    uint64_t journal_size_max; /* beyond it host_propose refuses; 0: 1 GiB */
    /* Timers and limits; NULL: defaults. The host sets self, members, seed and lineage, and lowers
     * message_bytes_max to HOST_COMMAND_MAX. */
    const struct consensus_options *tuning;

    /* Sends to another node. The network may lose, repeat, delay or damage the datagram. */
    void (*send)(void *ctx, uint32_t to, struct bytes datagram);
    /* Cuts the journal to `offset` bytes, appends the record, and returns when the whole journal is
     * durable. Errors: any negative number, which ends the host. */
    int (*store)(void *ctx, uint64_t offset, struct bytes record);
    /* Gets the same commands in the same order on all nodes, from the first one on after each
     * start. `caller` is empty, unless this host has proposed the command: then it answers. */
    void (*apply)(void *ctx, struct bytes command, struct bytes caller);
    void *ctx;
};

struct host;

/*
 * Starts a node from all bytes of its journal (borrowed; none at the very first start), and stores
 * one record. It drops a last record that is not whole, because a crash may have torn it.
 * Read those bytes from the disk: sync the file, and drop its cache with posix_fadvise. After a
 * failed write, Linux keeps the lost bytes in its cache.
 * Errors: ERR_INVALID (options), ERR_MISMATCH (the journal is of another node, engine, cluster or
 * format), ERR_CORRUPT (it is damaged, or no journal), ERR_STALE and ERR_IO (as host_run).
 */
MUST_USE int host_new(const struct host_options *options, struct bytes journal,
                      struct host **ret_host);

/* NULL is legal. */
void host_free(struct host *h);

/*
 * Copies a command. The host carries it to whichever node may propose, and repeats that until the
 * command is applied; it is applied once. If this process ends before, it is applied once or never.
 * `caller` stays on this node and comes back with the command: it says whom to answer.
 * Errors: ERR_TOO_LARGE, ERR_BUSY (HOST_COMMAND_MAX bytes wait already: try again after an apply),
 * ERR_LIMIT (journal_size_max).
 */
MUST_USE int host_propose(struct host *h, struct bytes command, struct bytes caller);

/* Takes a datagram (borrowed). Times are microseconds of one monotonic clock. Errors: ERR_MALFORMED
 * (it is damaged, or no other node of this cluster sent it to this one; nothing has changed). */
MUST_USE int host_receive(struct host *h, uint64_t now_us, struct bytes datagram);

/*
 * Stores, sends and applies what is due. Call it after proposals and datagrams, which then share
 * one store; and without those, after *ret_wait_ms.
 * Errors, all fatal: ERR_IO (store has failed), ERR_STALE (a peer has seen records that the journal
 * lacks; the node may have forgotten promises, so it never starts from this journal again).
 */
MUST_USE int host_run(struct host *h, uint64_t now_us, int *ret_wait_ms);

/* As consensus_status. */
void host_status(const struct host *h, struct consensus_status *ret_status);

#endif

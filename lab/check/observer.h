/*
 * observer.h - checks every property of the protocols while a simulated cluster runs, from outside.
 *
 * It sees what each node hands to its log, what is durable there, what it sends, what it traces and
 * what it recovers with, keeps shadows of its own (which outlive restarts), and compares. It never
 * looks into an engine. The first violation is given to `fail` with the property's id and stays;
 * the calls after it do nothing.
 *
 *     R1-R7                       elections, log, commit
 *     P1-P9 P12 P14, P10 (slots)  acceptors, proposers, learners
 *     R9 D1                       reads and answers
 *     R8 C1-C5 C8 C10 C11         the end of a configuration and the beginning of the next
 *     R8 C6 C7 C10 C12            members come and go
 *     K3 K13                      writes that were refused or abandoned
 *     R10                         trimming and snapshots
 *     D4 D8 D9                    what is recovered, and what a node with an old image says
 *
 * Each node is judged by the engine and the voters of the configuration that its disk holds.
 *
 * Two images of a node's log: `handed` (all that its engine decided to write) and `synced` (what a
 * power loss leaves). A restart resets both to what was recovered, after comparing: everything that
 * was synced must be there (D4), whole writes that were only handed may be, in their order (D8),
 * votes and promises must not have fallen (R1, P4).
 *
 * What a node counts of its own (its vote, promise, accept) is judged without its messages to
 * itself, which never leave the replica: at became_leader, propose and commit by the synced image.
 *
 * Order of calls within a turn of a node: first the writes of a replica_take (handed), then its
 * answers and messages; synced before the replica hears of it. A `node` is an id, never the number
 * of a machine. Times are virtual. One thread. O(1) an event but where said.
 */
#ifndef SYNOD_LAB_CHECK_OBSERVER_H
#define SYNOD_LAB_CHECK_OBSERVER_H

#include "consensus/consensus.h"
#include "kv/disk/log/logstore.h"

enum { OBSERVER_ID_MAX = 255 }; /* a run must not use more ids (asserted) */

struct observer;

struct observer_options {
    const struct engine_ops *engine; /* of configuration 0 */
    uint32_t nodes;    /* the founders are 1..nodes; other nodes begin with observer_recovered */
    uint32_t standbys; /* the last so many founders have no vote; only the explorer begins so */
    bool quota;        /* the nodes have one, so they raise alarms and refuse puts by the log */
    bool compacts;     /* the nodes compact by themselves */
    /* once, at the first violation: property is "R6", text one line naming node, index, epoch */
    void (*fail)(void *ctx, const char *property, const char *text);
    void *ctx;
};

struct observer *observer_new(const struct observer_options *options);
void observer_free(struct observer *o);

/* Configuration 0 has this format. Without this call, it has the first one. */
void observer_founded(struct observer *o, uint16_t format);

/* Every event of every node, in order, with time_us = virtual time. */
void observer_trace(struct observer *o, const struct trace_event *event);

/* A node handed out this write / it is durable there / the log up to here was dropped. */
void observer_handed(struct observer *o, uint32_t node, const struct log_write *w);
void observer_synced(struct observer *o, uint32_t node, const struct log_write *w);
void observer_trimmed(struct observer *o, uint32_t node, struct log_pos pos);

/* The node gets an input / has handed out the writes of all its inputs. In between, it may have
 * committed entries that no write shows yet. A driver that takes the output after each input need
 * not call these. */
void observer_turn_begins(struct observer *o, uint32_t node);
void observer_turn_ends(struct observer *o, uint32_t node);

/* The node begins to write its state as of this index (C2) / that is durable (R10). */
void observer_flushing(struct observer *o, uint32_t node, uint64_t index);
void observer_flushed(struct observer *o, uint32_t node, uint64_t index);

/* The node starts (again) from this; all kept entries are in it (recovered from index 1). `applied`
 * is what its state database holds. restored: an old image was put back, nothing is compared with
 * what was synced; what it then says against its earlier word is D9. A node whose disk is damaged
 * for good does not start, and observer_lost says so: it holds nothing from then on. O(log). */
void observer_recovered(struct observer *o, uint32_t node, const struct logstore_recovery *recovery,
                        uint64_t applied, bool restored);
void observer_lost(struct observer *o, uint32_t node);
void observer_crashed(struct observer *o, uint32_t node);

/* A fault has hit the node's state database: from now on it may start with an empty one. */
void observer_state_harmed(struct observer *o, uint32_t node);

/* The running node has replaced its state with an empty one. */
void observer_state_dropped(struct observer *o, uint32_t node);

/* A message that replica_take handed out, in the same turn, delivered or lost (R6, P14; P3 from
 * notices, P5 and P7 from accepts, P6 from promises). Messages of a node to itself may come too. */
void observer_send(struct observer *o, uint32_t node, const struct message *m);

/* A client's command is given to a node: from now on it may be chosen (P2). `request` is what
 * replica_write gets. Returns a hash that names the command. */
uint64_t observer_submit(struct observer *o, uint8_t tag, struct bytes request);

/* A caller begins to wait for this command at a node / gets its answer, or leaves with ERR_TIMEOUT
 * (K3, K13). The node must know of the end by then, and the driver must call observer_turn_ends.
 * The observer owns the write. */
struct observer_write *observer_write_begins(struct observer *o, uint32_t node, uint64_t command);
void observer_write_ends(struct observer *o, struct observer_write *w, int err);

/* Client calls: at the invocation, and when a node answers OK. Reads reflect the floor (R9), but of
 * local ones nothing is due: floor 0. Writes are held by a quorum (D1); the floor is not asked of
 * them, because the answer to one that is tried again may be that of its first try. applied: the
 * answering node's applied index at that moment. */
uint64_t observer_invoked(struct observer *o); /* a floor, to be given back */
void observer_answered(struct observer *o, uint32_t node, uint64_t floor, uint64_t applied,
                       bool write);

/* A node answers a linearizable read. It must have applied a read index that it got after the call
 * began, and that covers the call's floor (R9, C5). */
struct observer_call {
    uint64_t asked_us;
    uint64_t floor;
};
void observer_read(struct observer *o, uint32_t node, struct observer_call call);

/* An operator gives this change to a node. A change of the members that has an id must be one of
 * these, and do what it says (C6). */
void observer_asked(struct observer *o, const struct change *change);

/* A node answers that this change won, or that another one did: a quorum has moved on (C7, C8). */
void observer_changed(struct observer *o, uint32_t node, const struct change *change);

/* Somebody who really owns `proof` asks to join with `key`. The proof is a ticket, an old key, or
 * none. No other key may enter a configuration (C12), so do not tell of forged claims. */
struct observer_claim {
    struct node_key proof;
    struct node_key key;
};
void observer_claimed(struct observer *o, const struct observer_claim *claim);

/* After each turn of a node that has begun: the key of its disk (C12), and replica_members (C10).
 */
void observer_believes(struct observer *o, uint32_t node, const struct node_key *key,
                       const struct configuration *newest);

/* The node says that it was removed and is no longer needed (C7). Before observer_crashed. */
void observer_removed(struct observer *o, uint32_t node);

/* The highest index that any node knew to be committed so far, verified. */
uint64_t observer_committed(const struct observer *o);
uint32_t observer_chosen_crc(const struct observer *o, uint64_t index); /* of a value up to there */

/* What a node's disk has said to be durable. Valid until the next call that is not const. */
struct observer_disk {
    struct hard_state hard;
    uint64_t trimmed;
    uint64_t last;
    uint64_t flushed; /* the index of its durable state */
    uint32_t writes;  /* handed, and not synced yet */
    const struct obs_node *node;
};
struct observer_disk_slot {
    uint64_t epoch; /* 0: it has no value */
    uint64_t promised;
    uint32_t crc;
};

/* The disk of node 0, or of one that was never seen, is empty. */
struct observer_disk observer_disk(const struct observer *o, uint32_t node);
struct observer_disk_slot observer_disk_slot(const struct observer_disk *disk, uint64_t index);

#endif

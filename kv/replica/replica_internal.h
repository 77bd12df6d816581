/*
 * replica_internal.h - struct replica, which embeds the modules that make up a node.
 *
 * Each module has a header, a struct and functions that take that struct. The first fields of the
 * struct point to the modules that it uses, and are const where it only reads. A module may use
 * only those that stand above it in struct replica; scripts/check-modules enforces that. To reach
 * one further down, it returns a value, or takes a callback.
 *
 * Only these files know all modules:
 *
 *     replica.c         connects the modules, and runs a turn
 *     replica_input.c   passes calls and messages on to the module that handles them
 *     replica_status.c  answers the driver's questions
 */
#ifndef SYNOD_KV_REPLICA_REPLICA_INTERNAL_H
#define SYNOD_KV_REPLICA_REPLICA_INTERNAL_H

#include "kv/replica/calls/answer_feeder.h"
#include "kv/replica/calls/lessor.h"
#include "kv/replica/calls/watch_feeder.h"
#include "kv/replica/cluster/gossip.h"
#include "kv/replica/cluster/handshake.h"
#include "kv/replica/cluster/key_replacer.h"
#include "kv/replica/cluster/link_monitor.h"
#include "kv/replica/cluster/write_monitor.h"
#include "kv/replica/storage/compactor.h"
#include "kv/replica/storage/log_reader.h"
#include "kv/replica/storage/pool_sizer.h"
#include "kv/replica/storage/snapshot_receiver.h"

struct replica {
    struct formation formation; /* the bootstrap of a new cluster (kv/membership) */

    /* core/: what all other modules build on. */
    struct context ctx;
    struct members members;
    struct mailbox mailbox;
    struct link_meter meter;
    struct output output;
    struct log_cursor to_apply;
    struct log_cursor to_foresee;
    struct state_check check;

    /* calls/: the way of a client's request. */
    struct stage_clock clock;
    struct call_table calls;
    struct forward_queue forwards;
    struct write_queue writes;
    struct row_fetcher fetcher;
    struct result_queue results;
    struct answer_feeder answers;
    struct read_queue reads;
    struct watch_feeder watches;
    struct lessor lessor;

    /* storage/: the state and the log on the disk. */
    struct flusher flusher;
    struct memory_monitor memory;
    struct trimmer trimmer;
    struct applier applier;
    struct compactor compactor;
    struct verifier verifier;
    struct others others;
    struct damage_judge judge;
    struct disk_monitor disk;
    struct snapshot_sender sender;
    struct view_table views;
    struct log_reader log_reader;
    struct defragmenter defragmenter;
    struct space_monitor space;
    struct reclaimer reclaimer;
    struct snapshot_receiver receiver;
    struct pool_sizer sizer;

    /* cluster/: who leads, who is a member, and what nodes tell each other. */
    struct write_monitor monitor;
    struct link_monitor links;
    struct leader_review review;
    struct leadership leadership;
    struct reconfig reconfig;
    struct gossip gossip;
    struct handshake handshake;
    struct key_replacer replacer;
};

#endif

/*
 * snapshot_receiver.h - asks a peer for a snapshot, writes it, and switches to it
 * (docs/internals/state-transfer.md).
 *
 *     IDLE -> ASKING <-> WRITING -> COMPLETE -> LOGGING -> SWITCHING -> IDLE
 *
 * Chunks arrive ahead of the disk, and wait in a ring. After each write, and after the pause that
 * the throttle demands, the node tells the sender how far it is; that opens the sender's window.
 * If the next chunk is late, the node sends a probe, whose answer shows which chunks are lost.
 * The node turns to another peer if the chunk is very late. At the last peer, or from the fourth
 * on, it waits while the sender's bytes arrive, unless the answer to a probe shows that no chunk
 * was sent.
 *
 * The node votes, accepts and applies as before until the snapshot is complete and durable in the
 * staging database. Then the work on the old state runs out, and one write of the log switches to
 * the new one. Before that write, the node may give the snapshot up at any moment.
 *
 * A node that has lost its state takes any snapshot from which its log can go on, even one below
 * its commit index. A node whose disk cannot hold both states first installs an empty one, by the
 * same steps from WRITING on. The reclaimer decides that.
 *
 * A node whose memory cannot hold both, and which may not delete the old state, unloads it when the
 * first rows have arrived:
 *
 *     ASKING -> RESTING -> UNLOADING -> ASKING ..., and after a failure RELOADING -> IDLE
 *
 * An empty state stands in for the old one, whose files stay. The log still names those files, so
 * a crash at any step finds them. Until the switch or the reload, the node stays in
 * TRANSFER_SWITCHING: it reads, applies, flushes and trims nothing, but votes and accepts as
 * before. It takes only a snapshot beyond its commit index, as it would with its state.
 */
#ifndef SYNOD_KV_REPLICA_STORAGE_SNAPSHOT_RECEIVER_H
#define SYNOD_KV_REPLICA_STORAGE_SNAPSHOT_RECEIVER_H

#include "kv/replica/storage/disk_monitor.h"
#include "kv/replica/storage/reclaimer.h"

enum install_stage {
    INSTALL_IDLE,
    INSTALL_ASKING,    /* it waits for the next chunk */
    INSTALL_WRITING,   /* chunks are being written */
    INSTALL_RESTING,   /* it waits for the work on the old state to end, to unload that state */
    INSTALL_UNLOADING, /* the driver is making the empty state */
    INSTALL_RELOADING, /* the transfer has failed, and the driver is reading the old state */
    INSTALL_COMPLETE,  /* it waits for the work on the old state to end */
    INSTALL_LOGGING,   /* the write of the log that names the new state is in flight */
    INSTALL_SWITCHING, /* the driver is exchanging the databases */
};

/* The attempts to get one snapshot. All of it is forgotten when one has been installed. */
struct install {
    enum install_stage stage;
    uint32_t from;            /* the sender, or the last one that failed; 0 if there was none */
    uint64_t incarnation;     /* the sender's; 0 until a chunk has come */
    bool broken;              /* the sender has refused or restarted */
    struct chunk_ring chunks; /* those that have arrived, from the next one to be written on */
    uint64_t asked_us;        /* when the last write was acknowledged */
    uint32_t asks;            /* for the next chunk; 0 while the throttle holds the first back */
    uint64_t wait_us;         /* how long the next chunk takes after that, smoothed */
    uint64_t probe_us;        /* when a probe is due */
    uint64_t probes;          /* the number of the last probe */
    uint64_t timely;          /* the last probe that left before the sender's time was over */
    uint64_t fruitless;       /* the newest probe whose answer has shown that no chunk comes */
    uint64_t repaired;        /* `probes` when the answer to a probe last showed a loss */
    bool lost;                /* The next chunk has been lost before. */
    uint64_t write_bytes;     /* the size of the last write */
    uint64_t write_since_us;  /* when the last write began */
    uint64_t write_took_us;   /* how long the last write took */
    uint64_t sender_applied;  /* the sender's index at the last round of gossip */
    uint32_t quiet_rounds;    /* for how many rounds in a row that index has not moved */
    bool quorum_waits;        /* there is no quorum until this node has caught up */
    uint64_t silent_us;       /* since when the sender is silent while another could send */
    uint32_t failures;        /* how many senders have failed in a row */
    uint64_t commit;          /* the commit index at the last round of gossip */
    uint32_t stalls;          /* for how many rounds it has not moved */
    struct snapshot_label label;
    uint64_t hurry_index; /* halfway from the start of the sender's log to the label */
    struct state *state;  /* the new state, from INSTALL_COMPLETE on */
    uint64_t write;       /* in INSTALL_LOGGING, the write's id; 0 until the engine has made it */
    bool drops;           /* the new state is an empty one, which makes space for a snapshot */
    bool unloads;         /* the old state must leave the memory before any rows are written */
    struct log_pos unloaded; /* its last entry from INSTALL_UNLOADING on; otherwise index 0 */
};

struct snapshot_receiver {
    struct context *ctx;
    struct members *members;
    struct mailbox *mailbox;
    struct output *output;
    const struct disk_monitor *disk;
    struct space_monitor *space;
    struct reclaimer *reclaimer;

    struct install install;
    uint64_t id;             /* this node's name for the current transfer */
    uint64_t bytes;          /* how much of the current or last snapshot has gone to the disk */
    uint32_t in_a_row;       /* how many snapshots it has installed without catching up */
    uint64_t installed;      /* how many snapshots it has installed since the start */
    uint64_t states_dropped; /* how many states it has dropped since the start */
};

void snapshot_receiver_init(struct snapshot_receiver *rx);
void snapshot_receiver_release(struct snapshot_receiver *rx);

/* Decides whether to begin, go on or give up. Call it once in each round of gossip. */
void snapshot_receiver_tick(struct snapshot_receiver *rx);
/* Takes the next step. `at_rest` says that nothing works on the old state any more. Returns whether
 * the engine was given something. */
bool snapshot_receiver_run(struct snapshot_receiver *rx, bool at_rest);
/* Returns when the next request to the sender is due, or UINT64_MAX. */
uint64_t snapshot_receiver_deadline(const struct snapshot_receiver *rx);

/* Handles a MSG_REPLICA_CHUNK. */
void snapshot_receiver_receive(struct snapshot_receiver *rx, const struct peer *peer,
                               const struct message *m);
void snapshot_receiver_link_lost(struct snapshot_receiver *rx, uint32_t peer);
/* Call it for each write that the engine makes. */
void snapshot_receiver_log_write(struct snapshot_receiver *rx, const struct log_write *write);
/* A SNAPSHOT_WRITE or a SNAPSHOT_EMPTY is done. */
void snapshot_receiver_job_done(struct snapshot_receiver *rx, struct snapshot_job *job);

/* A SNAPSHOT_SWITCH, SNAPSHOT_UNLOAD or SNAPSHOT_RELOAD is done. Replaces context.state, and
 * returns the new state's last entry. The caller then resets the modules that depend on the state,
 * and calls snapshot_receiver_finish. */
struct log_pos snapshot_receiver_switch(struct snapshot_receiver *rx, struct snapshot_job *job);
void snapshot_receiver_finish(struct snapshot_receiver *rx);

/* Whether the node's state is only on the disk. */
static inline bool snapshot_receiver_unloaded(const struct snapshot_receiver *rx)
{
    return rx->install.unloaded.index != 0;
}

#endif

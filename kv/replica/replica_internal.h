/*
 * replica_internal.h - what the files of the replica share; nobody else includes it.
 *
 *     replica.c         life, the turn (tick, take), the engine's output, status
 *     replica_message.c messages out, held for a write, and in
 *     replica_call.c    client calls: let in, timed, answered
 *     replica_write.c   batches: built, proposed, forwarded, tried again
 *     replica_read.c    read rounds and the evaluation of reads
 *     replica_change.c  calls that change the configuration
 *     replica_lease.c   keep-alives collected, expiries proposed
 *     replica_space.c   the quota and the end of the disk: this node's alarm
 *     replica_disk.c    a disk that hangs, or has damage that nothing has needed yet
 *     replica_compact.c compaction by time and by revisions
 *     replica_apply.c   entries into the state machine, rows fetched, flush, loads
 *     replica_result.c  answers that take several steps
 *     replica_greet.c   hellos: who may connect, and how the cluster begins
 *     replica_roster.c  the members and peers: who is ready, who has left
 *     replica_format.c  the cluster's format: who knows it, and what it allows
 *     replica_admit.c   claims of nodes that want to join
 *     replica_gossip.c  what peers tell about themselves: divergence
 *     replica_trim.c    how far the log is dropped
 *     replica_install.c a snapshot comes: asked for, written, switched to
 *     replica_reclaim.c space for a new state on a disk that cannot hold two
 *     replica_source.c  snapshots go to peers
 *     replica_view.c    hashes and snapshots for clients
 *     replica_defragment.c the disk gets the space of deleted rows back
 *     replica_stop.c    a graceful stop: the hand-over, and when the node may go
 *     replica_priority.c the lead goes to the voter with the highest priority
 *     replica_stages.c  where the time of calls goes
 *
 * Life of a batch: OPEN (commands are added) -> QUEUED (closed, nothing left this node) -> SENT
 * (proposed or forwarded at least once) -> gone when its value was applied here. Sequences are
 * final when it is SENT: a command whose call ends before that is taken out, so that the session's
 * sequences have no holes and "certainly not applied" is true.
 */
#ifndef SYNOD_KV_REPLICA_REPLICA_INTERNAL_H
#define SYNOD_KV_REPLICA_REPLICA_INTERNAL_H

#include "base/map.h"
#include "base/timer_wheel.h"
#include "consensus/flow.h"
#include "consensus/mark.h"
#include "kv/membership/formation.h"
#include "kv/replica/chunk_ring.h"
#include "kv/replica/priority.h"
#include "kv/replica/replica.h"
#include "kv/state/session/session.h"
#include "kv/watch/watch_feed.h"

enum {
    TAKE_ROUNDS_MAX = 1000,    /* engine <-> itself in one turn; the rest waits for the next */
    APPLY_COMMANDS_MAX = 1024, /* applied in one turn, give or take an entry */
    READS_MAX = 1024,          /* evaluated in one turn; 16 units of work count as one more */
    ROWS_WAITING = 64,         /* times fetch_rows_max, that evaluated reads may wait for */
    WORK_KEYS_MAX = 128,       /* keys looked at by compaction in one turn */
    READ_ROUNDS_MAX = 8,       /* read points asked for at a time */
    FORWARDS_MAX = 1024,       /* values of other nodes that wait for a place in the window */
    RETRY_DOUBLINGS_MAX = 5,   /* retry intervals grow to 32 times the first */
    HASH_RING_SIZE = 4096,     /* state hashes kept, of the last entries applied */
    FLUSH_PATIENCE = 4,        /* times what makes a flush due, until applying waits for it */
    CONTEST_PATIENCE = 4,      /* rounds of gossip, until clients are refused */
    LOAD_BYTES_MAX = 1 << 20,  /* payload bytes asked back from the log at once */
    SEQUENCES_MAX = SESSION_WINDOW - 4096, /* unfinished at a time, inside what sessions know */
};

STATIC_ASSERT((HASH_RING_SIZE & (HASH_RING_SIZE - 1)) == 0, "the ring is indexed by a mask");

/* Marks the sequence of a probe's command, and the forward that carries it (replica_write.c). */
#define PROBE_BIT (UINT64_C(1) << 63)

enum timer_kind { TIMER_CALL = 1, TIMER_BATCH = 2, TIMER_ROUND = 3 };

enum call_kind {
    CALL_WRITE = 1,
    CALL_READ = 2,
    CALL_CHANGE = 3,
    CALL_KEEP_ALIVE = 4,
    CALL_DEFRAGMENT = 5,
    CALL_HASH = 6,
    CALL_SNAPSHOT = 7,
};

/* A client call under way. From a pool; named by `id` towards the pump. */
struct call {
    struct list_node node; /* the one list it waits in, or the free list */
    struct timer timer;    /* its deadline */
    uint64_t id;
    uint8_t kind;        /* enum call_kind */
    uint8_t tag;         /* read: what the request is */
    bool own;            /* write: the replica made it; it has no id, and the pump gets no answer */
    uint32_t position;   /* write: in its batch */
    struct batch *batch; /* write: not yet applied */
    struct blob *request;        /* read */
    struct change_call *change;  /* change */
    struct fetch *fetch;         /* its result is not done */
    struct state_result *result; /* write: waits until the space is released */
    struct list riders;          /* own: the keep-alives that wait for it */
    int64_t lease;               /* keep-alive */
    struct caller caller;        /* read, keep-alive, own */
    struct stages stages;        /* unless it is in a batch */
    int64_t revision;            /* hash */
};

enum batch_state { BATCH_OPEN = 0, BATCH_QUEUED = 1, BATCH_SENT = 2 };

/* Commands that travel as one value. From a pool. */
struct batch {
    struct list_node node; /* queued or sent, oldest first; or the free list */
    struct list_node due;  /* SENT: to be sent again as soon as somebody takes it */
    struct timer timer;    /* SENT and not due: when it will be */
    struct value *value;   /* NULL while OPEN */
    struct batch *same;    /* next with the same key in the index of sent batches */
    uint64_t id;
    uint64_t first_sequence; /* of our own session; provisional before SENT */
    uint64_t sent_epoch;     /* in which it was sent last */
    uint32_t sent_to;        /* whom it was forwarded to last; self when proposed here */
    uint32_t tries;
    uint64_t serial;     /* of the forward that carried it last */
    bool urgent;         /* it holds commands of the node itself, and overtakes the clients' */
    bool repeated;       /* it was sent more than once */
    bool overdue;        /* since it was forwarded, its timer has fired or a loss was reported */
    bool refused;        /* by the node that it was forwarded to last */
    bool hinted;         /* a hint was followed since the last try by time */
    uint32_t own_count;  /* commands named by our own session */
    uint32_t dead_count; /* OPEN, QUEUED: commands to be taken out */
    uint32_t count;
    uint32_t capacity;
    uint64_t bytes;
    struct call **calls; /* by position; NULL: nobody waits */
    uint8_t state;       /* enum batch_state */
    struct stages stages;
    uint64_t write; /* id of the last write of the log that it has waited for; 0: none */
};

/* A value of another node, waiting until the engine takes it. */
struct forward {
    struct list_node node;
    struct value *value;
    uint64_t ctx;
    uint32_t from;
};

/* The values of one priority that wait to be proposed or forwarded. */
struct write_queue {
    struct value_builder builder;
    struct batch *open;   /* the last of `batches` while it is being built, or NULL */
    struct list batches;  /* that were never sent */
    struct list due;      /* the batches that must be sent again */
    struct list forwards; /* the values of other nodes */
    bool forwards_turn;   /* one of `forwards` goes before the next batch of this node */
};

/* The way from this node to the one that proposes its batches. See replica_write.c. */
struct forwarding {
    uint32_t to;      /* where the last batch went; may be this node */
    struct flow flow; /* of the batches that are not urgent; its positions are serial numbers */
    uint64_t serial;  /* of the last forward, probes included */
    uint64_t passed;  /* the highest serial number that is known to be applied */
    bool overdue;     /* a batch may be overdue */
    bool probe_due;
    uint64_t probe_after_us; /* timers cause no probe before this time */
};

enum round_state { ROUND_FREE = 0, ROUND_ASKED = 1, ROUND_READY = 2 };

/* Reads that share one read point. */
struct read_round {
    struct list calls;
    struct timer timer;
    uint64_t ctx;
    uint64_t asked_us;
    uint64_t index; /* READY: served once applied */
    uint8_t state;  /* enum round_state */
    bool committed; /* READY: the index is, and the stages of its calls say so */
};

/* Rows from the state store; for a reader of the watch hub, or for what the state wants. Or a
 * result until it is done, with the rows of its next step. No state is replaced while there is one.
 */
struct fetch {
    struct list_node node; /* a result: while it waits for its step, or its rows for theirs */
    uint64_t id;
    struct state_result *result;
    struct call *call; /* NULL: nobody waits any more */
    struct watch_reader *reader;
    struct revision *revisions;
    uint32_t count;
    uint32_t optional;
};

/* Who asked the state for the rows that are under way: nothing is evaluated meanwhile. */
enum wanted_by { WANTED_NONE = 0, WANTED_APPLY = 1, WANTED_READ = 2 };

/* Messages of one ready, waiting for a write: the next `count` of the list of held ones. */
struct hold {
    uint64_t write;
    uint64_t count;
};

/* A snapshot that this node sends. */
struct source {
    uint64_t id;   /* the receiver's name for the transfer; the newest one */
    uint64_t life; /* the receiver's incarnation */
    bool open;     /* the disk holds a view of the state for it */
    bool busy;     /* a job is under way */
    bool wanted;   /* asked for and not yet opened */
    bool active;   /* it has begun, and was not dropped */
    bool pipelined; /* the receiver takes a window of chunks; one of version 1.0.0 does not */
    uint64_t caught_up_us; /* from then on the receiver counts as caught up; 0: not known yet */
    uint64_t applied;     /* the receiver's index as last seen after the installation, or 0 */
    uint64_t progress_us; /* when the receiver last wrote a chunk or applied an entry */
    uint64_t asked_us;
    struct log_pos pos; /* of the label, as the next one */
    uint64_t epoch;
    uint32_t configuration; /* whose stop-sign goes next */
    uint64_t chunks;        /* made so far */
    uint64_t bytes;         /* of those chunks */
    struct chunk_ring sent; /* those that the receiver has not written yet */
    struct flow flow;       /* its positions are numbers of chunks, plus 1 */
};

enum install_stage {
    INSTALL_IDLE,
    INSTALL_ASKING,   /* for the next chunk */
    INSTALL_WRITING,  /* a chunk */
    INSTALL_COMPLETE, /* from here on no new work on the old state begins */
    INSTALL_LOGGING,  /* the write of the log is under way */
    INSTALL_SWITCHING,
};

/* A snapshot that this node receives. */
struct install {
    uint8_t stage; /* enum install_stage */
    uint64_t id;
    uint32_t from;  /* the sender, or the last one that failed; 0 none */
    uint64_t life;  /* its incarnation; 0 until a chunk has come */
    bool broken;    /* the sender has refused or restarted */
    struct chunk_ring chunks; /* that have arrived; it begins at the next one to be written */
    uint64_t bytes;           /* handed to the disk */
    uint64_t asked_us;        /* when the last write was acknowledged */
    uint32_t asks;            /* for the next chunk; 0 while the throttle holds the first back */
    uint64_t wait_us;         /* how long the next chunk takes after that, smoothed */
    uint64_t probe_us;        /* when a probe is due */
    uint64_t repairs;         /* how many times the answer to a probe has shown a loss */
    uint64_t write_bytes;     /* the size of the last write */
    uint64_t write_since_us;  /* when the last write began */
    uint64_t write_took_us;   /* how long the last write took */
    uint64_t sender_applied;  /* at the last round of gossip */
    uint32_t quiet_rounds;    /* in a row in which that index has not moved */
    bool quorum_waits;        /* there is no quorum until this node has caught up */
    uint64_t silent_us; /* since when the sender is silent while another could send */
    uint32_t failures;  /* of senders, in a row */
    uint32_t in_a_row;  /* snapshots without catching up in between */
    uint64_t commit;    /* at the last round of gossip */
    uint32_t stalls;    /* rounds for which it has not moved */
    struct snapshot_label label;
    uint64_t hurry_index; /* half the way from the start of the sender's log to the label */
    struct state *state;  /* from COMPLETE on */
    uint64_t write;       /* LOGGING: its id; 0 until the engine hands it over */
    uint64_t count;
    bool drops; /* the new state is an empty one, which makes space for a snapshot */
};

/* See replica_reclaim.c. */
struct reclaim {
    enum snapshot_wait wait;
    uint64_t needed;            /* the free bytes that the wanted snapshot needs, or 0 */
    uint64_t headroom;          /* the bytes that a transfer leaves free */
    uint64_t free_before;       /* the free bytes when the last transfer began */
    uint64_t overflow_until_us; /* until then, the snapshot is known to need more than that */
    uint64_t evidence_index;    /* no state that this node has set aside is newer than this */
    bool deleting;              /* a SNAPSHOT_DROP_EVIDENCE is in flight */
    uint64_t states_dropped;
};

enum view_stage { VIEW_FREE, VIEW_WAITING, VIEW_SCANNING, VIEW_READING };

/* See replica_view.c. */
struct view {
    uint8_t stage; /* enum view_stage */
    bool busy;     /* a job is under way */
    uint64_t call;
    uint64_t index;    /* WAITING: until the disk has this entry */
    uint64_t until_us; /* READING: given up then */
    struct scan scan;
    uint64_t bytes;
    struct value *chunk;        /* of the last job */
    struct replica_view answer; /* what the last reply points to */
};

/* See replica_defragment.c. */
struct defragment {
    bool running;
    bool wanted;     /* another run */
    bool busy;       /* a job is under way */
    int err;         /* of the last run */
    int64_t compact; /* the run waits until this compaction has deleted its rows */
    struct store_place place;
    struct list calls;      /* that wait for this run */
    struct list next_calls; /* and for the next */
};

/* See replica_roster.c. */
struct roster {
    struct configuration newest;
    struct membership voters;    /* of it */
    struct stop_sign sign;       /* that began it, and holds its texts; none for the founders' */
    struct configuration former; /* the one before it; no members if unknown */
    struct value *former_value;
    uint32_t settled;     /* a quorum has begun this configuration */
    uint64_t farewell_us; /* until then removed members are peers */
    uint64_t level;       /* who has applied this has caught up */
    uint64_t level_next;
    uint64_t level_us; /* when that takes its place */
};

/* See replica_lease.c. */
struct lessor {
    struct list collected;          /* keep-alives for the next renewal */
    uint32_t collected_count;       /* those that have ended meanwhile included */
    uint64_t collected_deadline_us; /* the latest of theirs */
    uint64_t renew_at_us;           /* no renewal before */
    struct call *expiry;            /* the one under way; NULL none */
    uint64_t expire_at_us;          /* no expiry before */
    uint64_t expiries;              /* leases_expiries, as far as accounted for */
    uint64_t grace_us;              /* what is left of it */
    uint64_t graced_us;             /* when it began, by the lease clock */
    uint64_t stopped_us;            /* how far outages have left the lease clock behind now_us */
    uint64_t connected_us;          /* the last tick at which replica_connected held; 0: none */
    bool outage;                    /* the lease clock stood still at the last tick */
    uint64_t tick_us;               /* of the last tick, */
    uint32_t leader;                /* and who led then */
};

/* See replica_space.c. */
struct space {
    struct disk_measure disk; /* the last one, */
    bool measured;            /* if there is any */
    bool outdated;            /* a whole state was deleted after that measurement */
    bool discarding;          /* an unfinished snapshot is being deleted */
    uint64_t received_bytes;  /* of a snapshot, written after that measurement */
    uint64_t logged_bytes;    /* of entries, handed to the log after that measurement */
    uint64_t flushed_bytes;   /* by the flushes that are done, in this life */
    uint64_t flushing_bytes;  /* of the last one begun */
    struct call *call;        /* the command under way; NULL none */
    uint64_t dropped_us;      /* when this node last dropped the alarm of another */
    int64_t defragmented;     /* the compact revision when it last asked for that, */
    uint64_t defragmented_us; /* and the time */
};

/* See replica_disk.c. */
enum { DISK_ASIDE = 4 }; /* in gossip, beside the bits of enum disk_damage */
struct disk_watch {
    struct disk_status status;
    uint64_t flush_since_us; /* of the last flush */
    uint64_t flush_took_us;  /* of the last one that is done */
    uint64_t read_since_us;  /* of the last read that applying has waited for */
    uint64_t lag_us;         /* for gossip: how long the slower disk takes */
    bool suspect;            /* a job was too old in the last round */
    bool aside;
    uint8_t damage;
    uint64_t damage_us; /* when that changed */
};

/* See replica_compact.c. */
struct compactor {
    struct call *call;     /* the command under way; NULL none */
    uint64_t ticks;        /* of the timeline, */
    uint64_t tick_us;      /* since then */
    int64_t compact;       /* the compact revision, as last seen */
    uint64_t pause_end_us; /* no compaction by revisions before */
    uint64_t again_us;     /* none at all before */
    uint64_t idle_us;      /* when nothing was due last, or any node has acted */
};

/* A read point that this node gets for an observer. */
struct peer_read {
    uint64_t ctx; /* ours, towards the engine */
    uint64_t peer_ctx;
    uint64_t peer_life;
};

struct peer {
    uint32_t id;
    const struct node_key *key; /* in the roster, as the next one */
    const struct member_attributes *attributes;
    uint64_t vote;          /* its bit among the roster's voters; 0: it is none */
    bool leaving;           /* the roster's last change has removed it */
    uint64_t since_us;      /* when it became a peer */
    uint32_t known;         /* the roster that it had when it answered last (start) */
    uint32_t configuration; /* the newest that it has spoken under */
    uint64_t incarnation;
    uint64_t start;      /* of the process that answered at its address last; 0: none did */
    uint64_t resident;   /* and the incarnation of that one, */
    uint16_t format_max; /* and the newest format that it knows */
    uint64_t applied;
    uint64_t seen; /* writes of its log that it said were durable, in any of its lives */
    uint64_t heard_us;
    uint64_t gossip_life;   /* its incarnation when gossip came last; 0: none in this life */
    uint64_t pending_index; /* a hash of the peer to compare when we get there; 0 none */
    uint64_t pending_hash;
    uint64_t agreed;       /* highest index at which it had our state */
    uint64_t confirmed;    /* up to here a majority had its state, it says (gossip_life) */
    uint64_t differs;      /* lowest index at which it had another one since; 0 none */
    uint64_t differs_life; /* its incarnation then */
    bool stopping;         /* as its last gossip said */
    uint8_t disk_flaws;    /* the same: DISK_ASIDE, enum disk_damage */
    uint64_t disk_lag_us;  /* the same */
    uint64_t trimmed;      /* the same: its log begins behind this index */
    uint64_t durable;      /* the index of its durable state, by gossip; 0: it does not say */
    uint64_t state_bytes;  /* the size of its snapshot, by gossip; 0: it does not say */
    bool proposes;         /* the same: it takes the commands of others, */
    uint64_t epoch;        /* in this epoch */
    uint16_t full_rounds;   /* a bit for each recent round of gossip: its window was full */
    struct priority_record priority;
    struct peer_read read;
    struct source source;
};

/* Arrays handed out: one is filled while the pump looks at the other. */
struct out_arrays {
    struct load *loads;
    uint32_t loads_count, loads_capacity;
    struct replica_fetch *fetches;
    uint32_t fetches_count, fetches_capacity;
    struct replica_reply *replies;
    uint32_t replies_count, replies_capacity;
};

/*
 * Here trimmed, stable and commit are the log's, and applied is that of the state machine.
 *
 * Invariant: trimmed <= durable <= flush_index <= applied <= commit; if stateless, applied = 0
 * Invariant: flush_index <= stable: the disk has no state whose entries it lacks
 * Invariant: trim_under_way <= durable
 * Invariant: found <= applied
 */
struct replica {
    struct replica_options options;
    struct log *log;
    struct consensus *consensus;
    struct state *state;
    struct watch_hub *hub;
    uint64_t now_us;
    uint64_t started_us;
    uint32_t self;
    bool started;   /* the cluster has begun, and time came: the engine runs */
    bool caught_up; /* see replica_status */
    bool dirty;     /* input came since the last take */
    bool busy;      /* a limit of the last turn was reached */
    int fatal;      /* what take returns from now on */

    /* As consensus_status said last. */
    uint32_t configuration;
    const struct engine_ops *engine;
    uint8_t role;
    uint32_t leader; /* consensus_status.proposer: with a leaderless engine mostly ourselves */
    uint64_t epoch;

    /* Calls. */
    struct list calls_free;
    struct call **call_chunks;
    uint32_t call_chunks_count;
    struct map calls; /* id -> call */
    uint64_t call_bytes;
    struct timer_wheel wheel;

    /* Writes. */
    uint64_t session;
    uint64_t sequence_next;   /* first not yet final */
    uint64_t sequence_queued; /* own commands in batches before SENT */
    struct write_queue queues[2]; /* indexed by batch.urgent */
    uint64_t urgent_in_a_row;     /* urgent values that were sent since the last other one */
    struct forwarding forwarding;
    struct list sent;
    uint32_t forwarded; /* batches whose last try was a forward */
    uint64_t batch_id;
    struct map batches;       /* id -> SENT batch */
    struct map batches_index; /* content -> chain of SENT batches */
    struct list batches_free;
    uint32_t forwards_count; /* in both queues */
    uint64_t forwards_bytes;

    /* Reads. */
    struct list reads_new;   /* waiting for a round */
    struct list reads_ready; /* waiting to be evaluated */
    struct read_round rounds[READ_ROUNDS_MAX];
    uint64_t read_ctx;
    uint64_t read_round_us;  /* how long a read point takes, smoothed */
    uint64_t reads_retry_us; /* no round before */
    uint32_t reads_failed;   /* rounds in a row */
    uint32_t reads_budget;

    /* Changes of the configuration. */
    struct list changes;       /* calls whose configuration has not ended here */
    uint64_t changes_retry_us; /* when to ask for them again */
    struct value *change;      /* what any node has asked for, until the engine has room for it */

    struct lessor lessor;
    struct space space;
    struct disk_watch disk;
    struct compactor compactor;
    struct priority priority;

    /* Applying. */
    struct entry_list loaded; /* entries brought from the store, next one at loaded_at */
    uint32_t loaded_at;
    uint64_t load_id; /* of our own; odd towards the pump */
    bool loading;
    bool entry_open;           /* in the middle of an entry */
    struct value *entry_value; /* a reference while open */
    uint64_t entry_epoch;
    struct batch *entry_batch;
    size_t entry_cursor;
    uint32_t entry_position;
    uint32_t apply_budget;
    uint8_t wanted_by;  /* enum wanted_by */
    struct map fetches; /* id -> fetch */
    uint64_t fetch_id;
    struct list fetches_waiting; /* whose turn has not come */
    uint64_t fetch_rows;         /* of results, under way */
    uint64_t fetch_rows_waiting; /* of those whose turn has not come */
    struct list releases;        /* calls that wait until the space of a compaction is released */
    struct list results;         /* of struct fetch: they can take a step */
    struct list results_parked;  /* when there is memory again */
    struct fetch *result_first;  /* goes on without that; NULL none */
    uint64_t results_bytes;      /* of all that are not done */
    uint64_t results_work;       /* in this turn */
    struct list discarded;       /* of struct state_result */
    bool flushing;
    uint64_t durable;     /* reached by the last flush that succeeded */
    uint64_t flush_index; /* reached by the last flush begun */
    uint64_t flush_epoch; /* of the entry there */
    uint64_t flush_at_us; /* when the first unflushed change is old enough; UINT64_MAX none */

    /* Messages. */
    struct list held;
    struct hold *holds; /* oldest first */
    uint32_t holds_count, holds_capacity;
    uint64_t stored;
    uint64_t written; /* writes of earlier lives, as recovered */
    struct list loop; /* to ourselves, may be stepped now */

    /* Hellos and gossip. */
    struct formation formation;
    struct peer peers[NODES_MAX]; /* this node too; replica_peer finds one by its id */
    uint32_t peers_count;
    struct roster roster;
    uint16_t format_refused; /* the cluster runs this one, which this program lacks; 0: none */
    uint32_t dialler_known;  /* of the hello that is answered next: its roster, */
    uint8_t verdict;         /* and the enum claim_verdict on its claim */
    uint32_t contested;      /* for how many rounds of gossip; 0: it is not */
    uint64_t gossip_at_us;
    uint64_t hash_first; /* lowest index in the ring */
    uint64_t found;      /* applied, at the start */
    uint64_t vouched;    /* up to here a peer of the same state knew a majority that had it */
    uint64_t hashes[HASH_RING_SIZE];

    /* Trimming. */
    struct log_ruler ruler;  /* has seen all that is applied */
    uint64_t trim_under_way; /* index; 0 none */

    /* State transfer. */
    bool stateless;      /* the state is empty and the log trimmed: only a snapshot can help */
    uint64_t replay_to;  /* nothing is read from a state below this index (K7, K10) */
    uint64_t guarded_at; /* the highest index at which a peer has told that auth is on */
    struct install install;
    struct reclaim reclaim;
    uint32_t snapshot_jobs;   /* under way */
    uint32_t sources_opening; /* no flush begins meanwhile, so that their labels are true */

    /* Maintenance. */
    struct view views[VIEWS_MAX];
    struct list hash_calls; /* that wait for the first view */
    struct defragment defragment;

    /* Stopping. */
    bool stopping;
    uint32_t successor;       /* whom the lead was handed to last; 0 nobody */
    uint64_t successor_epoch; /* in which epoch */
    uint64_t successor_until_us;
    uint32_t handed_over_for; /* the configuration that was to remove this node then */

    /* Stages of calls. */
    bool hindered[STAGES_COUNT]; /* since the last take */
    uint64_t hindered_us[STAGES_COUNT];
    uint64_t staged_commit; /* as the stages of the batches have followed them */
    uint64_t staged_stored;

    /* Output. */
    struct list out_messages;
    struct list out_writes;
    struct list out_jobs;
    bool out_peers;
    struct log_pos out_trim;
    struct state_flush *out_flush;
    struct out_arrays out[2];
    uint32_t out_now; /* which of the two is being filled */

    uint64_t writes, reads, retries, forwards_sent, strays, refused, refused_calls, refused_bytes;
    uint64_t writes_applied, writes_failed; /* of `writes` */
};

/* replica.c */
void replica_push_load(struct replica *r, struct load load);
void replica_push_fetch(struct replica *r, const struct fetch *fetch);
bool replica_overloaded(const struct replica *r); /* state rows pile up: nothing new is sent */

/* replica_message.c */
struct peer *replica_peer(const struct replica *r, uint32_t id); /* NULL: unknown */
void replica_send(struct replica *r, struct message *m);         /* takes m over */
void replica_trace(const struct replica *r, struct trace_event event);
void replica_mark(const struct replica *r, enum mark mark); /* a rare branch was taken */
/* For our own messages: fills in who, and which engine and configuration. */
struct message *replica_message(const struct replica *r, enum message_type type, uint32_t to);

void replica_stray(struct replica *r, const struct message *m, const char *why);
/* Holds the messages until the write with this id is durable; empties the list. */
void replica_hold(struct replica *r, struct list *messages, uint64_t write);
void replica_hold_release(struct replica *r); /* after `stored` moved */

/* replica_call.c */
MUST_USE int replica_call_admit(struct replica *r, uint64_t id, size_t bytes);
/* Keep-alives have room of their own, so that a flood of writes costs no lease. */
MUST_USE int replica_keep_alive_admit(struct replica *r, uint64_t id);
uint32_t replica_calls_max(const struct replica *r, bool keep_alive);
struct call *replica_call_open(struct replica *r, uint64_t id, uint64_t deadline_us);
/* For a command of this node itself. Its owner learns of its end in replica_reply. */
struct call *replica_call_own(struct replica *r, uint64_t deadline_us);
void replica_call_expire(struct replica *r, struct call *call);
/* Answers and forgets the call; the result is handed over. The reply is valid until the next;
 * an own call has none. */
struct replica_reply *replica_reply(struct replica *r, struct call *call, int err,
                                    struct state_result *result);
void replica_calls_refuse(struct replica *r, int err); /* ends all; ERR_TIMEOUT if it was sent */
void replica_calls_close(struct replica *r);
void replica_calls_release(struct replica *r);

/* replica_write.c */
void replica_writes_init(struct replica *r);
/* Queues the command of an own call, or ends the call at once if there is no room. */
void replica_propose_take(struct replica *r, struct call *call, uint8_t tag, struct blob *payload);
void replica_batch_forget(struct batch *b, uint32_t position); /* nobody waits for this command */
bool replica_writes_send(struct replica *r); /* true when the engine was given something */
void replica_batch_retry(struct replica *r, struct batch *b); /* its timer fired */
void replica_batches_hurry(struct replica *r);   /* the leader changed: what was sent, again */
void replica_batches_again(struct replica *r);   /* the configuration ended: all that was sent */
void replica_batches_skipped(struct replica *r); /* ends those that a new snapshot may hold */
struct batch *replica_batch_find(struct replica *r, const struct value *value);
void replica_batch_done(struct replica *r, struct batch *b);
/* session: under which the sender names its own commands. */
void replica_forward_receive(struct replica *r, const struct message *m, uint64_t session);
void replica_forward_reply_receive(struct replica *r, const struct message *m);
void replica_forwards_link_lost(struct replica *r, uint32_t peer);
void replica_probe_applied(struct replica *r, const struct command *probe); /* of any node */
void replica_writes_release(struct replica *r);

/* replica_read.c */
void replica_reads_init(struct replica *r);
bool replica_reads_start(struct replica *r);
void replica_read_answer(struct replica *r, const struct read_state *state);
void replica_read_receive(struct replica *r, struct peer *peer, const struct message *m);
void replica_round_retry(struct replica *r, struct read_round *round); /* its timer fired */
/* Asks again for the read points that have not come, and for those from this index on. */
void replica_reads_hurry(struct replica *r, uint64_t void_from);
MUST_USE int replica_reads_run(struct replica *r);

/* replica_change.c */
void replica_change_receive(struct replica *r, const struct message *m);
bool replica_changes_run(struct replica *r); /* true when the engine was given something */
void replica_change_read(struct replica *r, struct call *call); /* its read point is applied */
void replica_change_free(struct change_call *c);
/* Asks once for a change that no client awaits. Errors: those of change_plan, ERR_AGAIN. */
MUST_USE int replica_change_own(struct replica *r, const struct change *change);
void replica_promote(struct replica *r); /* once in a round of gossip */

/* replica_roster.c. The first four may move the peers. */
void replica_roster_init(struct replica *r, const struct welcome *welcome); /* also: a new table */
void replica_roster_follow(struct replica *r); /* a configuration has begun here */
void replica_roster_tick(struct replica *r);   /* once in a round of gossip */
void replica_chain_hear(struct replica *r, const struct peer_hello *hello);
void replica_chain_tell(const struct replica *r, uint32_t known, struct peer_hello *hello);
void replica_settled_hear(struct replica *r, uint32_t number); /* a peer says so */
void replica_roster_release(struct replica *r);
uint64_t replica_patience_us(const struct replica *r); /* until a peer counts as silent */
bool replica_removed(const struct replica *r);         /* as in replica_status */
bool replica_silent(const struct replica *r, const struct peer *peer);  /* it had time to speak */
bool replica_present(const struct replica *r, const struct peer *peer); /* its gossip counts */
bool replica_ready(const struct replica *r, const struct peer *peer);   /* C6 */
uint32_t replica_proposer_heard(const struct replica *r); /* for an observer; 0: none */

/* replica_lease.c */
struct blob *replica_grant_new(const struct replica *r, struct bytes request); /* for the log */
void replica_lease_done(struct replica *r, struct call *call, int err); /* an own call ends */
void replica_leases_tick(struct replica *r);
uint64_t replica_leases_deadline(const struct replica *r);
void replica_leases_run(struct replica *r);
/* Whether a command of this node would be chosen now, as far as it can tell. */
bool replica_connected(const struct replica *r);
/* For commands that any node may propose, and one should. */
bool replica_may_propose(const struct replica *r);      /* it votes, stays, and would be heard */
uint64_t replica_deference_us(const struct replica *r); /* how long it leaves one to others */

/* replica_compact.c */
void replica_compact_note(struct replica *r); /* after applying */
void replica_compact_tick(struct replica *r); /* once in a round of gossip */

/* replica_disk.c */
void replica_disk_tick(struct replica *r); /* once in a round of gossip */

/* replica_space.c */
void replica_space_run(struct replica *r);
bool replica_space_refuses(const struct replica *r, const struct replica_write_args *args);
struct space_status replica_space_status(const struct replica *r);
/* Whether the disk would be near or below its reserve after this many more bytes. */
bool replica_space_tight(const struct replica *r, uint64_t bytes);
/* The bytes of the rows that have come since the disk was last measured. */
uint64_t replica_space_unmeasured(const struct replica *r);
/* Whether the disk has room for a log that is longer than trim_keep_bytes. */
bool replica_space_log_may_grow(const struct replica *r);
/* Whether this observer must not be promoted: as a voter it might raise NOSPACE at once (D12). */
bool replica_space_declines_vote(const struct replica *r);

/* replica_reclaim.c */
enum snapshot_plan { PLAN_RECEIVE, PLAN_DROP_STATE, PLAN_WAIT };
/* Decides what a node does that needs this peer's snapshot, and notes why it waits. */
enum snapshot_plan replica_snapshot_plan(struct replica *r, const struct peer *sender);
void replica_snapshot_unneeded(struct replica *r);
uint64_t replica_snapshot_size(const struct replica *r); /* of this node's own, a low estimate */
bool replica_snapshot_paused(const struct replica *r);   /* until the disk is measured again */
/* Whether the transfer must end for lack of space. The next plan then takes that into account. */
bool replica_snapshot_overflows(struct replica *r);
bool replica_may_drop_state(const struct replica *r); /* D11 */
void replica_reclaim_run(struct replica *r);          /* deletes the evidence, if that is due */
void replica_reclaim_done(struct replica *r, const struct snapshot_job *job);

/* replica_greet.c. Once the cluster has begun, gives an empty state its first revision. */
void replica_state_begin(struct replica *r);

/* replica_format.c */
uint16_t replica_format(const struct replica *r); /* send and propose nothing of a later one */
bool replica_format_allows(const struct replica *r, uint8_t tag);
/* The cluster has chosen this configuration. False: the program lacks its format, and ends. */
bool replica_format_follow(struct replica *r, struct bytes configuration);
/* Errors: ERR_VERSION (fatal), ERR_MISMATCH (the two have no format in common). */
MUST_USE int replica_format_greet(const struct replica *r, const struct peer_hello *h,
                                  struct buf *why);

/* replica_admit.c */
enum claim_verdict replica_admit(struct replica *r, const struct node_key *key,
                                 const struct peer_claim *claim);

/* replica_apply.c */
MUST_USE int replica_apply(struct replica *r, bool *ret_progress);
struct fetch *replica_fetch_new(struct replica *r, struct revision *revisions_take, uint32_t count);
void replica_fetch_free(struct replica *r, struct fetch *f);
void replica_want(struct replica *r, enum wanted_by by); /* after ERR_AGAIN */
void replica_watches_run(struct replica *r);
uint64_t replica_watches_deadline(const struct replica *r);
void replica_flush(struct replica *r);
bool replica_apply_waits_for_disk(const struct replica *r);
void replica_apply_release(struct replica *r);

/* replica_result.c. Errors: ERR_CORRUPT. */
/* Gives a result to the call, now or when it is done. Takes the result over. */
void replica_result(struct replica *r, struct call *call, struct state_result *result);
void replica_result_forget(struct replica *r, struct fetch *f); /* nobody waits for it any more */
MUST_USE int replica_result_fetched(struct replica *r, struct fetch *f, struct blob *const *rows,
                                    uint32_t count);
MUST_USE int replica_results_run(struct replica *r); /* once in a turn */

/* replica_gossip.c */
void replica_gossip_init(struct replica *r); /* at the start, and with the state of a snapshot */
/* At state_applied(): the state's own is ahead while part of an entry is applied. */
uint64_t replica_state_hash(const struct replica *r);
void replica_gossip_send(struct replica *r);
void replica_gossip_vouch(struct replica *r); /* what is confirmed stays so under other voters */
/* The peer had this state at this index. What follows is judged with its next gossip. */
void replica_state_compare(struct replica *r, struct peer *peer, uint64_t index, uint64_t hash);
MUST_USE int replica_gossip_receive(struct replica *r, struct peer *peer, const struct message *m);
/* An entry was applied: remembers its hash. */
MUST_USE int replica_gossip_applied(struct replica *r, struct log_pos pos);
/* The state is contested, for a moment as a rule: nothing is applied or read until it is over. */
bool replica_contest_waits(const struct replica *r);
/* A majority had the state that was on this node's disk at the start. */
bool replica_state_confirmed(const struct replica *r);
/* The state is confirmed, and no peer has told of a later one. */
bool replica_level_with_peers(const struct replica *r);
/* Whether reads and watchers must wait: this node has had a newer state, or it lacks auth. */
bool replica_state_too_old(const struct replica *r);

/* replica_trim.c */
void replica_trim_init(struct replica *r, const struct logstore_recovery *recovery);
void replica_trim(struct replica *r);

/* replica_install.c */
struct snapshot_job *replica_push_job(struct replica *r, enum snapshot_job_kind kind,
                                      uint32_t peer);
void replica_install_consider(struct replica *r); /* once in a round of gossip */
bool replica_install_run(struct replica *r);      /* true when the engine was given something */
uint64_t replica_install_deadline(const struct replica *r); /* of the next question */
void replica_install_link_lost(struct replica *r, uint32_t peer);
void replica_chunk_receive(struct replica *r, const struct message *m);
bool replica_switching(const struct replica *r); /* the old state must come to rest */
bool replica_stranded(const struct replica *r);  /* stateless, and no peer at hand can help */

/* replica_source.c */
void replica_chunk_ask_receive(struct replica *r, struct peer *peer, const struct message *m);
void replica_sources_run(struct replica *r);
/* The receivers of this node's snapshots need its log behind this index; UINT64_MAX: none does. */
uint64_t replica_sources_need(const struct replica *r);
void replica_source_drop(struct replica *r, struct peer *peer);
void replica_source_release(struct source *s); /* frees its memory, and closes no view */
void replica_source_done(struct replica *r, const struct snapshot_job *job);

/* replica_view.c */
void replica_scan_read(struct replica *r, struct call *call); /* it may be evaluated, as a read */
void replica_views_run(struct replica *r);
bool replica_views_wait(const struct replica *r); /* for a flush */
void replica_view_done(struct replica *r, struct snapshot_job *job);

/* replica_defragment.c */
void replica_defragment_ask(struct replica *r); /* for a run that begins now or later */
void replica_defragment_run(struct replica *r);
void replica_defragment_done(struct replica *r, const struct snapshot_job *job);

/* replica_stages.c */
void replica_stages_start(const struct replica *r, struct stages *t, enum stage stage);
void replica_stage(const struct replica *r, struct stages *t, enum stage stage); /* from now on */
void replica_calls_stage(const struct replica *r, struct list *calls, enum stage stage);
struct stages replica_call_stages(const struct replica *r, const struct call *call);
void replica_stages_tick(struct replica *r, uint64_t now_us); /* before r->now_us moves */
void replica_stages_write(struct replica *r, const struct log_write *write); /* it is handed out */
void replica_stages_follow(struct replica *r); /* at the end of a turn */

/* replica_stop.c */
void replica_resign(struct replica *r); /* hands over, if this node stops and leads */
bool replica_hand_over(struct replica *r, uint32_t to); /* false: the engine refuses */
bool replica_handing_over(const struct replica *r);     /* one is in flight */

/* replica_priority.c */
void replica_priority_tick(struct replica *r); /* once in a round of gossip */
/* Returns a proven peer of higher priority than this successor, or else the successor. */
uint32_t replica_priority_prefer(const struct replica *r, uint32_t successor);
void replica_priority_choose(struct replica *r, uint32_t leader); /* an operator wants this one */
/* The encoded struct priority_report for a peer, and from one. */
uint32_t replica_priority_report(const struct replica *r, const struct peer *peer);
void replica_priority_hear(struct replica *r, struct peer *peer, uint32_t bits);
/* Returns a member that ran version 1.0.0 when it was last heard, or 0. Such a node would drop the
 * priorities from the next configuration that it plans or proposes. */
uint32_t replica_priority_lacking(const struct replica *r);

#endif

/*
 * run.h - one run of a scenario, from its begin to its verdict, and the world that it takes place
 * in: the simulator (lab/sim) or real processes (lab/real).
 *
 *     run_new          before the first node starts, as the run listens to their traces
 *     run_begin        time 0: clients begin to call, faults become due
 *     run_turn         whenever the run asked to be woken, until run_over
 *     run_free         counts what is left to count
 *
 * The run decides what clients ask and what an answer means, which faults come and when, how the
 * run ends and what must be true then. It has no clock and does no I/O: it asks a world to carry
 * things out (struct world_ops), and the world reports what happened (the run_... functions below).
 * What only one world has stays in that world.
 *
 * Times are microseconds since the run began, on one clock for nodes, clients and faults. Nodes
 * are machines and count from 1; only what is called an id is one of the cluster. One thread; a
 * world may report while it carries out what it was asked.
 */
#ifndef SYNOD_LAB_RUN_RUN_H
#define SYNOD_LAB_RUN_RUN_H

#include "base/bytes.h"
#include "lab/check/ledger.h"
#include "lab/check/rights.h"
#include "lab/run/result.h"

struct Api__RangeResponse;
struct Api__WatchRequest;
struct Api__WatchResponse;
struct ProtobufCMessage;
struct run;
struct workload;
struct world;

/* What one direction between two nodes does to what is sent. */
struct link_state {
    bool cut;                   /* nothing arrives */
    struct scenario_span delay; /* drawn for each message (real processes: chunk of bytes) */
    bool reorder;               /* datagrams instead of TCP; only in the simulator */
    bool blackhole;             /* Open connections lose everything. Only the simulator has it. */
    bool fast_retransmit;       /* the proxy repairs losses as in tcp_loss.h */
    uint32_t loss_permyriad;
    uint32_t duplicate_permyriad;
    uint64_t rate;          /* bytes a second; 0: any */
    uint64_t mtu;           /* larger messages are lost; 0: none is. Only in the simulator */
    uint64_t clog_until_us; /* what is sent before then arrives after it */
};

/* Returns `state` with the distance between the sites of two nodes added to its delay. The run
 * passes every link to its world in this form, and a world sets up its links in it. */
struct link_state run_link_between(const struct scenario *s, const struct link_state *state,
                                   uint32_t from, uint32_t to);

/* Operators change the configuration, holders have leases, and users have rights. To a world they
 * are clients, numbered behind the others. */
enum {
    RUN_OPERATORS_MAX = 8,
    RUN_HOLDERS_FIRST = SCENARIO_CLIENTS_MAX + RUN_OPERATORS_MAX,
    RUN_USERS_FIRST = RUN_HOLDERS_FIRST + SCENARIO_HOLDERS_MAX,
    RUN_PROBES_FIRST = RUN_USERS_FIRST + SCENARIO_USERS_MAX,
    RUN_PROBES_MAX = 256, /* Each open probe has a number; a further one replaces the oldest. */
    RUN_CALLERS_MAX = RUN_PROBES_FIRST + RUN_PROBES_MAX,
};

/* The member that has a node's address. */
struct run_member {
    uint32_t id;      /* 0: there is none */
    uint8_t suffrage; /* enum suffrage */
    bool invited;
};

/* Is it there, and a voter? */
bool run_votes(const struct run_member *m);

/* What a node says of a configuration. A world lists the members at least when it answers a
 * change that only reads, and through run_configuration before each run_status. */
struct run_configuration {
    uint32_t number;
    uint8_t engine;  /* enum engine_id */
    uint64_t index;  /* it began behind this slot; 0: not said */
    uint64_t change; /* the id of the change that made it; 0: not said */
    bool listed;     /* the members are said */
    struct run_member members[SCENARIO_NODES_MAX + 1]; /* by node */
};

/* A client's call. Each client has one at a time. */
struct run_call {
    uint32_t client; /* from 0 */
    uint32_t node;   /* to ask */
    bool bound;      /* no other node may answer */
    bool writes;
    bool again;   /* the same write as in the client's last call */
    bool local;   /* a read that the node answers from its own state, without a quorum */
    bool current; /* the answer must show all that was answered before the call */
    uint8_t tag;  /* enum request_tag; TAG_LEASE_RENEW: one LeaseKeepAliveRequest */
    struct bytes request;
    struct caller caller;
    const struct change *change; /* not NULL: in place of a request, as for replica_change */
    /* ADD, REPLACE: the world adds this node's name and addresses to the change. Unless the rules
     * are etcd's it adds a ticket, too: the same one for the same change->id. */
    uint32_t newcomer;
    uint64_t timeout_us;
    uint64_t session; /* 0: none; see struct world */
    uint64_t sequence;
    bool dated; /* The sequence is a date. */
};

struct run_answer {
    uint32_t node; /* that answered or was asked last */
    /* OK; ERR_TIMEOUT: a write may have been applied, or may yet be; others: certainly not */
    int err;
    const char *text;                        /* what else was said; NULL: nothing */
    const struct ProtobufCMessage *response; /* OK: the message that answers `tag`; borrowed */
    struct run_configuration configuration;  /* answers `change`, also with ERR_SUPERSEDED */
};

/* What a node says of itself. */
struct run_status {
    bool busy;     /* it has work under way, or is about to stop */
    bool stranded; /* no member runs at any address that it knows: it cannot learn its fate */
    uint64_t commit, applied, durable, hash;
};

struct world_ops {
    uint64_t (*now)(const struct world *w);
    /* run_turn is to be called then. Takes the place of the time asked for before. */
    void (*wake)(struct world *w, uint64_t at_us);

    /* run_answered comes once, now or later, unless the call is cancelled first. */
    void (*call)(struct world *w, const struct run_call *call);
    void (*cancel)(struct world *w, uint32_t client);
    /* run_status comes if the node answers. */
    void (*ask)(struct world *w, uint32_t node);
    /* Returns why the node is not ready, or NULL if it is. A world may leave this out. */
    const char *(*finding)(struct world *w, uint32_t node);
    /* Only with users: the index that the node has applied; for node 0, the one that is chosen. */
    uint64_t (*applied)(struct world *w, uint32_t node);
    /* Only with names: the date that the node has for sessions, however old, or 0 if it is down. */
    uint64_t (*date)(struct world *w, uint32_t node);

    /* Opens a Watch stream in place of the last one of that number. run_watched comes for each
     * response, until run_stream_ended. After that the next two do nothing. */
    void (*watch)(struct world *w, uint32_t stream, uint32_t node, struct caller caller);
    void (*send)(struct world *w, uint32_t stream, const struct Api__WatchRequest *request);
    /* The client stalls after about so many more responses; at first UINT64_MAX. */
    void (*read)(struct world *w, uint32_t stream, uint64_t responses);

    /* The node is down, and up: run_node_up, run_node_down come when its process begins, ends. */
    void (*start)(struct world *w, uint32_t node);
    void (*stop)(struct world *w, uint32_t node, bool power); /* power loss or kill -9 */
    /* The node is down, and this change has invited it. It gets an empty disk, and from now on
     * `start` runs the command that joins. It is up while it waits for its welcome. */
    void (*invite)(struct world *w, uint32_t node, const struct change *change);
    /* Every other step about a node, its disk or its clock, see SCENARIO_STEP_MAP; those that last
     * do so until until_us. False: there was nothing to do it to. */
    bool (*fault)(struct world *w, uint32_t node, const struct scenario_step *step,
                  uint64_t until_us);
    void (*mend)(struct world *w, uint32_t node); /* ends the faults of node and disk that last */
    void (*link)(struct world *w, uint32_t from, uint32_t to, const struct link_state *state);

    /* Adds what only the world counts; at the end of the faults and at the end of the run. */
    void (*count)(struct world *w, uint64_t counts[RUN_COUNTS]);
    /* Returns the node at which an open call waits now, or 0. NULL if calls never move. */
    uint32_t (*waits_at)(struct world *w, uint32_t client);
};

enum { RUN_PREFIX_MAX = 256 };

/* A world begins with this. Times are in the longest time-out of an election. */
struct world {
    const struct world_ops *ops;
    struct link_state link; /* as every link is without faults */
    /* Calls carry names (session, sequence), under which a client repeats them. False: the world
     * repeats them at other nodes, as `retry` has it, and names them itself. */
    bool names;
    bool real;                      /* it counts less than the simulator */
    bool shows_log;                 /* by run_log_revision and run_log_compacted */
    uint32_t settle;                /* to agree, above what calls may take */
    uint32_t quiet;                 /* how long a minority is watched doing nothing */
    uint32_t grace;                 /* liveness: until every call must be answered */
    uint32_t strict;                /* how long that is watched */
    uint64_t strict_timeout_min_us; /* of a call then */
    uint64_t slack_us;              /* added to waits that only a hang may use up */
    uint64_t ask_us;                /* between two looks at how nodes are */
    /* The store may not be Synod, so watchers rely only on what every etcd does (run_watcher.h). */
    bool foreign;
    /* Somebody else runs and uses the foreign store, so the world needs only now, wake, call,
     * cancel, watch and send. The run neither heals nor compares the nodes, and reads its keys back
     * even after a violation. The world adds its own watchers and lease holders. */
    bool unmanaged;
    const char *prefix; /* Unless NULL, this precedes the clients' keys; see RUN_PREFIX_MAX. */
    int64_t origin;     /* If unmanaged, the prefix was empty at this revision. */
};

/* All is borrowed until run_free. hooks NULL: none. */
struct run *run_new(const struct scenario *scenario, struct world *world,
                    const struct run_hooks *hooks, struct run_result *ret_result);
/* Before run_begin, a world may add workloads of its own (workloads/workload.h). */
void run_take_workload(struct run *r, struct workload *w);
void run_begin(struct run *r);
void run_turn(struct run *r);
bool run_over(const struct run *r); /* finished, or red */
const char *run_phase_name(const struct run *r);
void run_free(struct run *r); /* NULL is legal */
/* Carries out a step now. Returns false if it has not happened, because nobody has its role or
 * there was nothing to break. */
bool run_step(struct run *r, const struct scenario_step *step);

/* Reports of the world. */

/* An event of a node or of the world, in order. The world has put nodes in the place of ids. */
void run_take_event(struct run *r, const struct trace_event *event);
void run_note(struct run *r, uint32_t node, const char *note); /* TRACE_FAULT; static */
void run_answered(struct run *r, uint32_t client, const struct run_answer *answer);
void run_status(struct run *r, uint32_t node, const struct run_status *status);
/* refusal: the error for which the node refuses or ends a watcher, else OK. */
void run_watched(struct run *r, uint32_t stream, const struct Api__WatchResponse *response,
                 int refusal);
void run_stream_ended(struct run *r, uint32_t stream);
/* If scenario_coordinates: what the chosen log does, before any client hears of it. All keys at
 * the next revision; and how far the history is compacted. */
void run_log_revision(struct run *r, uint64_t index, const struct Api__RangeResponse *all);
void run_log_compacted(struct run *r, int64_t revision);
/* If run_evicts_sessions: the chosen log applies the write of this name again after its session was
 * evicted, which K2 allows. */
void run_log_repeated(struct run *r, uint64_t name);
uint64_t run_write_name(uint64_t session, uint64_t sequence);
bool run_evicts_sessions(const struct scenario *s);
/* With users: each command of a client that the chosen log applies, before its revisions. */
struct run_command {
    uint64_t index;
    struct rights_ask ask;
    int err;
    bool changed; /* keys, leases or rights */
};
void run_log_command(struct run *r, const struct run_command *command);
/* Fails the run if anybody has said something else of that number (C8). */
void run_configuration(struct run *r, uint32_t node, const struct run_configuration *told);
void run_node_up(struct run *r, uint32_t node);
void run_node_down(struct run *r, uint32_t node);
/* A world notes this before run_node_down, if the node has completed a graceful stop. */
#define RUN_NOTE_EXITS "exits"
/* The node runs under this id. Founders need not say so. */
void run_node_is(struct run *r, uint32_t node, uint32_t id);
/* It has ended because the cluster has removed it (C7), or has no place for it. It stays out
 * until it is added again. */
void run_node_removed(struct run *r, uint32_t node);
/* It has put its data aside and asks for a new id. Fails the run if no fault gave it a reason. */
void run_node_heals(struct run *r, uint32_t node);
void run_begun(struct run *r); /* the cluster has: until then nobody promises anything */

/* A fault has hit a call to the node's disk. Only then does its step count. */
enum run_disk_fault { DISK_FAULT_SLOW = 1, DISK_FAULT_HANG, DISK_FAULT_STATE_HANG, DISK_FAULT_LIE };
void run_fault_acts(struct run *r, uint32_t node, enum run_disk_fault fault);

/* What may end a node that nobody ended. A fault gives it to the node. */
enum run_reason {
    REASON_DISK_FAILS = 1, /* the next call of its disk */
    REASON_DAMAGED = 2,
    REASON_WIPED = 4,
    REASON_OLD_IMAGE = 8, /* was put back */
};

/* A node ended by itself, or did not start, for one of `reasons` (enum run_reason). Returns the one
 * that it had; 0: none, and the caller fails the run. */
enum run_reason run_node_ended(struct run *r, uint32_t node, uint32_t reasons);
/* Its operator gave it an empty disk, so that it can start. */
void run_node_wiped(struct run *r, uint32_t node);

/* Starts a node that has ended by itself again, after a moment. */
void run_restart_soon(struct run *r, uint32_t node);
void run_reason_gone(struct run *r, uint32_t node, enum run_reason reason);

/* A violation, of a property of docs/internals/properties.md or ""; the first one stays. */
void run_fail(struct run *r, const char *property, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The script's line `expect WORD` is missed. The run goes on, and at its end it fails on `property`
 * unless it has violated another one. Only the first report about each line counts. */
void run_miss(struct run *r, const char *word, const char *property, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* By node: those of this known configuration, or of the last one before it that is listed. */
const struct run_member *run_members(const struct run *r, uint32_t number);

/* The engine of the newest configuration. */
const struct engine_ops *run_engine(const struct run *r);

/* Returns whether a client's call can reach the node. Ask this, and not whether the node is up: a
 * node that stops gracefully is up, and still votes, but has closed its port. */
bool run_takes_calls(const struct run *r, uint32_t node);
/* Returns whether the node has been told to stop gracefully, and has not exited yet. */
bool run_is_stopping(const struct run *r, uint32_t node);

/* Who leads as the traces show it; without leaders the first member that takes calls; 0: none. */
uint32_t run_leader(const struct run *r);

#endif

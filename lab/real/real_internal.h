/*
 * real_internal.h - what the files of a run on real processes share.
 *
 *     real.c          the world: its folder, its loop, its clock, the traces
 *     real_cluster.c  nodes, links and clients: bringing them up, asking nodes how they are
 *     real_call.c     calls of clients
 *     real_watch.c    their Watch streams
 *     real_member.c   members that come and go
 *     real_fault.c    what can break
 *     real_supports.c which steps can be carried out here
 *     real_files.c    what is done to directories: removed, copied, damaged
 */
#ifndef SYNOD_LAB_REAL_REAL_INTERNAL_H
#define SYNOD_LAB_REAL_REAL_INTERNAL_H

#include "base/arena.h"
#include "base/rng.h"
#include "tools/client/client.h"
#include "kv/server/ticket.h"
#include "lab/real/etcd/etcd.h"
#include "lab/real/etcd/etcd_revisions.h"
#include "lab/real/etcd/etcd_roles.h"
#include "lab/real/link.h"
#include "lab/real/process.h"
#include "lab/real/real.h"
#include "lab/real/real_call.h"
#include "lab/real/trace_read.h"

struct uv_loop_s;

enum { TLS_PATHS = 6 }; /* certificate and key of the authority, of the nodes and of the clients */

struct real_node {
    struct real *real;
    uint32_t id;            /* of the machine */
    uint32_t member;        /* the highest id that has run on it */
    uint32_t configuration; /* of its last event */
    bool applies;           /* for a new id */
    char name[16];
    char host[64];
    struct address_text peer;
    struct address_text client;
    struct trace_read *trace;
    bool answers;            /* a linearizable read, before the run begins */
    bool asked;              /* an answer is under way */
    uint32_t defrags;        /* The run does not settle while such calls are open. */
    bool failing;            /* a call to its disk is to fail: then it must stop */
    uint64_t failed_base;    /* calls that had failed before */
    uint64_t failed_us;      /* when the call was seen to have failed; 0: not yet */
    char *saved;             /* path of the copy of its data; NULL: none */
    uint64_t pause_until_us; /* 0: not paused */
    uint64_t slow_until_us;  /* it is held back by being stopped and continued in turn */
    uint64_t slow_turn_us;   /* so long of each turn it stands still */
    uint64_t slow_switch_us; /* when it is stopped or continued next */
    uint64_t lie_until_us;   /* 0: its disk is honest */
    uint64_t cpu_base_us;    /* at time 0 */
    uint64_t cpu_sample_us;  /* at the last sample */
    uint64_t sync_base;      /* counts of the shim at time 0 */
    uint64_t state_sync_base;
    struct trace_event role; /* before time 0: the last event about its role */
    bool role_known;
};

struct real_operator {
    uint64_t change; /* the id in its last call; 0: that only reads */
    struct ticket ticket;
    struct node_key key; /* of the ticket */
};

struct real {
    struct world world; /* first: the run has a pointer to it */
    const struct scenario *scenario;
    const struct real_options *options;
    struct evidence evidence; /* It has the hooks of the run. */
    struct run_result *result;
    struct buf *error; /* of the caller */
    int err;           /* not OK: no verdict */
    bool closing;
    bool cut_short; /* The run failed because a node lacked memory, or something else killed it. */
    bool etcd; /* The nodes run etcd, and `roles` takes the place of their traces. */
    struct etcd_roles roles;
    struct etcd_revisions revisions;
    char folder[PROCESS_PATH_MAX];
    uint16_t peer_ports[SCENARIO_NODES_MAX];
    uint16_t client_ports[SCENARIO_NODES_MAX];
    int reserved[2 * SCENARIO_NODES_MAX]; /* by processes_port_reserve */
    uint32_t reserved_count;
    const char *endpoints[SCENARIO_NODES_MAX];
    struct tls_files tls; /* of all clients */
    char *tls_paths[TLS_PATHS];
    uint32_t auth_calls; /* made so far, to turn auth on */
    bool auth_on;

    struct uv_loop_s *loop;
    struct real_handles *handles; /* of libuv */
    struct link_layer *links;
    struct processes *processes;
    struct run *run; /* NULL: the nodes are starting */
    struct real_calls *calls;
    struct real_stream *streams[SCENARIO_STREAMS_MAX];
    struct client *asker;  /* of statuses */
    struct keeper *keeper; /* of the folder */
    struct rng rng;        /* of damage */
    struct arena arena;
    struct real_node nodes[SCENARIO_NODES_MAX + 1]; /* by id */
    struct trace_event *events;                     /* read by this poll */
    size_t events_count, events_capacity;
    struct real_operator operators[RUN_OPERATORS_MAX];
    uint8_t homes[UINT16_MAX + 1]; /* by the id of a member: its machine; 0: not known yet */
    uint32_t listed;               /* the newest configuration whose members the run knows */

    uint64_t start_us;  /* uv_hrtime / 1000 at time 0 */
    uint64_t up_us;     /* by the same clock: when the nodes must answer */
    uint64_t ask_us;    /* the same: when they are asked next */
    uint64_t run_us;    /* when the run wants its next turn */
    uint64_t tick_us;   /* when traces are read next */
    uint64_t sample_us; /* of CPU times, next */
    uint32_t sample_leader;
    uint64_t progress_us; /* next; by the clock of start_us */
    uint64_t bytes_base;  /* of links, at time 0 */
};

/* real.c */
uint64_t real_now_us(const struct real *r); /* since time 0 */
/* Adds the entry to the timeline, with the current time. */
void real_note(struct real *r, struct timeline_entry entry);
/* It cannot go on: the error line is what `format` makes of it; the first one stays. */
void real_abort(struct real *r, int err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* OK, or the error line is there already. */
void real_check(struct real *r, int err);
/* Takes an event of a node, whose time is uv_hrtime / 1000. */
void real_take_event(struct real *r, uint32_t node, const struct trace_event *event);
void real_events(struct real *r); /* reads what was traced */
void real_begin(struct real *r);  /* time 0: all nodes answer */

/* real_cluster.c */
MUST_USE int real_cluster_new(struct real *r);
void real_ready(struct real *r); /* looks whether all nodes answer, and begins */
void real_count_begin(struct real *r);
void real_count(struct world *w, uint64_t counts[RUN_COUNTS]);
void real_start(struct world *w, uint32_t node);
void real_stop(struct world *w, uint32_t node, bool power);
void real_ask(struct world *w, uint32_t node);
void real_ask_members(struct real *r, uint32_t node); /* raises `listed` if the node answers */
/* Asks the leader to hand over. False: nobody leads, or `to` does. */
bool real_transfer(struct real *r, uint32_t to);
void real_defragment(struct real *r, uint32_t node); /* does not wait for the answer */
bool real_disk_failed(struct real *r, uint32_t node); /* as it was told to: the node is to stop */

/* real_member.c */
/* An operator's change, with the ticket and the addresses of its newcomer. */
struct change real_member_change(struct real *r, const struct run_call *call);
/* Its answer is OK: completes that, or the ticket. */
void real_member_answered(struct real *r, uint32_t client, struct run_answer *answer);
void real_invite(struct world *w, uint32_t node, const struct change *change);
/* What a ConfigurationResponse says, with the members. */
struct run_configuration real_member_list(struct real *r, const struct ProtobufCMessage *response);
/* The node has traced this: tells the run of a new id, and puts machines in the place of ids. */
void real_member_event(struct real *r, uint32_t node, struct trace_event *e);
void real_member_turn(struct real *r); /* looks for nodes that heal, and for other members */
/* Has the process ended, with these last words, because the cluster has no place for it? */
bool real_member_removed(const struct real *r, uint32_t node, const char *said);

/* real_watch.c */
void real_watch(struct world *w, uint32_t stream, uint32_t node, struct caller caller);
void real_send(struct world *w, uint32_t stream, const struct Api__WatchRequest *request);
void real_read(struct world *w, uint32_t stream, uint64_t responses);
void real_streams_turn(struct real *r);
void real_stream_free(struct real_stream *s); /* NULL is legal */

/* real_supports.c */
bool real_loses_power(const struct scenario *s);

/* real_fault.c */
bool real_fault(struct world *w, uint32_t node, const struct scenario_step *step,
                uint64_t until_us);
void real_mend(struct world *w, uint32_t node);
void real_link(struct world *w, uint32_t from, uint32_t to, const struct link_state *state);
void real_faults_end(struct real *r); /* pauses and the like that are over */
struct link_state real_link_default(const struct scenario *s);

/* real_files.c */
MUST_USE int real_files_remove(const char *path, struct buf *error);
MUST_USE int real_files_copy(const char *from, const char *to, struct buf *error);
/* A file below `folder`, chosen by `rng`, is gone, or has one bit less right. False: there is none.
 */
bool real_files_lose(const char *folder, struct rng *rng);
bool real_files_flip(const char *folder, struct rng *rng);

#endif

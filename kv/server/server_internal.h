/*
 * server_internal.h - the parts of a running node that server*.c share.
 */
#ifndef SYNOD_KV_SERVER_SERVER_INTERNAL_H
#define SYNOD_KV_SERVER_SERVER_INTERNAL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/buf.h"
#include "base/list.h"
#include "kv/server/server.h"
#include "kv/server/server_tls.h"
#include "kv/server/trace_json.h"
#include "kv/server/worker.h"
#include "net/address.h"
#include "net/metrics.h"

struct uv_loop_s;
struct uv_timer_s;
struct server_loop;    /* server.c: libuv handles */
struct server_clients; /* server_conn.c */
struct server_notify;
struct server_reload;

enum { REASON_SIZE = 1024, SERVER_NEWS_STRANGERS = 8 };

/* What the log said last about a peer that is not connected. */
struct server_news {
    char reason[REASON_SIZE];
    uint64_t logged_ms; /* on the loop's clock */
};

/* A node that the transport dials. */
struct server_peer {
    uint32_t id; /* 0: the place is free */
    char name[MEMBER_TEXT_SIZE];
    struct address_text address;
    bool leaving;
    bool urgent_lane; /* its latest answer to a hello offered one */
    bool dropped;     /* this node dropped a message from it, and has not told the replica yet */
    bool linked;     /* as last logged, like the rest */
    bool sending;    /* it gets a snapshot */
    bool beyond_log; /* it is silent, and will need one */
    bool odd;        /* it has a wrong state */
    struct server_news news;
    uint64_t sent_bytes; /* since it has this address, as the next four */
    uint64_t received_bytes;
    uint64_t send_failures;
    uint64_t disconnects;
    struct metric_histogram round_trips;
    uint64_t last_sample_us; /* the latest round trip that was measured; 0: none was */
    uint64_t round_trip_us; /* of late: it falls at once, and rises slowly */
    uint64_t ping_us;       /* its oldest ping that has no echo yet; 0: none */
    uint64_t ping_came_us;  /* on this node's clock */
};

/* Where the node listens. */
struct server_place {
    struct address_text host; /* numeric */
    uint16_t port;
};

/* What lasts from one life of a node to the next in the same process. */
struct server_process {
    bool signalled;
    bool restored;     /* the directory holds a founder that was restored, and has not begun */
    bool join_ignored; /* no cluster has taken the token of --join for that founder */
    int lock_fd;       /* of the data directory; -1: it is not locked yet */
    uint64_t started_s; /* since 1970 */
    struct server_tls *tls;
    struct server_notify *notify; /* NULL without a service manager */
    struct server_reload *reload;
    bool reloading;
    bool reload_failed; /* the last one */
};

/* Rounds in which the log's space is given back. The atomic ones are shared with the log writer. */
struct server_space {
    struct job job;
    int err;                   /* of the job */
    bool ever;                 /* there was a round in this life */
    _Atomic uint64_t written;  /* bytes, since the last round began */
    _Atomic uint64_t began_us; /* 0: no round is under way */
};

/* See server_scrub.c. */
struct server_scrub {
    uint64_t due_us; /* of the next step; UINT64_MAX: one is under way, or there will be none */
    bool stepping;   /* a step is under way */
    uint64_t rounds;
    uint64_t bytes;              /* since the start */
    uint64_t round_begin;        /* that, when the round began */
    uint8_t part;                /* whose turn it is */
    char damage[2][REASON_SIZE]; /* of log and state, as their last passes found it; "": none */
    uint8_t key[REASON_SIZE];    /* DIR/key, as it was at the start */
    size_t key_size;

    /* The worker's, during a step. */
    int err;
    bool rebuilds; /* server_heal_rebuilds, when the round began */
    uint64_t step_bytes;
    struct buf error;
};

/* As last logged. */
struct server_alarm {
    bool quota_warned;
    bool disk_warned;
    bool hangs;
    bool declines_vote;
    uint8_t snapshot_wait; /* enum snapshot_wait */
    uint64_t states_dropped;
    uint32_t count; /* of the alarms */
};

/* One life: the node serves, or it gets an id. */
struct server {
    const struct server_options *options;
    struct uv_loop_s *loop;
    struct server_loop *handles;
    struct uv_timer_s *timer; /* one of them; free for any wait before the node serves */
    struct server_process *process;
    struct datadir dir;           /* its machine and recovery are handed to the replica */
    char name[MEMBER_TEXT_SIZE];  /* of this member */
    bool restored_founder;        /* a founder of a cluster that began above the first revision */
    bool serving;                 /* `replica` and `api` may be used */
    const char *doing;            /* else what it waits for, in words; NULL: nothing */
    bool card_pending;            /* a worker writes one */
    struct server_place peer_place;
    struct server_place client_place;
    struct replica *replica;
    struct api *api;
    struct trace_json *trace;
    uint32_t clients_max; /* connections, as configured or as the limit of open files allows */
    uint32_t clients_count;
    uint64_t clients_refused; /* since the start, as the next two */
    uint64_t clients_idle;    /* closed to make room */
    uint64_t clients_greedy;  /* closed because all together cost too much */
    struct transport *transport;
    struct server_clients *clients;
    struct server_space space;
    struct server_scrub scrub;
    struct worker *space_worker;
    struct worker *log_worker;
    struct worker *state_worker;
    struct worker *read_worker;
    struct worker *snapshot_worker;
    struct worker *defragment_worker;
    struct worker *password_worker;
    struct job password_job;
    struct arena peer_arena;  /* decoding of peer messages */
    struct buf peer_head;     /* encoding of peer messages */
    struct server_peer peers[NODES_MAX];
    struct server_news strangers[SERVER_NEWS_STRANGERS];
    uint64_t refused_ms;          /* when the log named a stranger last */
    uint32_t refused_next;        /* the slot for the next one */
    uint64_t await_ms;            /* when to log which members are missing */
    uint64_t peer_frames_refused; /* disk too far behind: dropped, peers repeat */
    uint64_t disk_size;           /* of the state database; a worker measures it each second */
    uint64_t log_size;            /* the same of the log */
    uint64_t disk_size_due_us;
    bool disk_size_pending;
    uint64_t log_moved_us; /* when the log writer ended a job, or got one while it had none */
    struct metric_histogram log_syncs;
    struct metric_histogram state_syncs;
    uint64_t files; /* open, as counted last */
    uint64_t files_due_ms;
    struct api_usage usage; /* as measured last */
    struct server_alarm alarm;
    int fatal;                    /* first fatal error; stops the loop */
    uint64_t stale_seen;          /* with ERR_STALE: the writes that a peer has seen */
    uint32_t stale_configuration; /* and that peer's configuration */
    struct buf error;             /* its line */
};

/* Microseconds of the monotonic clock. Any thread. */
uint64_t server_now_us(void);
/* Tells the replica the time if the loop has slept. Else a follower would count its time-out from
 * the heartbeat before the one that it hears. */
void server_wake(struct server *s);

/* Stops the node with one line. Only the first call counts. */
void server_fail(struct server *s, int err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The same, for a fatal error of the replica's. */
void server_fail_replica(struct server *s, int err);

/* Gives the running node what a reload has changed in its options. */
void server_take_options(struct server *s);

/* server_notify.c and server_reload.c last as long as the process, and do not keep the loop
 * running. After a stop, the loop must run once more. A socket that fails gets a warning. */
void server_notify_start(struct server *s);
void server_notify_stop(struct server *s);
void server_notify(struct server *s);         /* tells at once what has changed */
void server_notify_opening(struct server *s); /* the loop will stand still for a while */
MUST_USE int server_reload_start(struct server *s, struct buf *error); /* Errors: ERR_IO */
void server_reload_stop(struct server *s);

/* server_open.c. Opens the prepared directory, makes the replica, and finds where to listen. */
MUST_USE int server_open(struct server *s, struct buf *error);

/* Functions that wait before the node serves run the loop. A signal ends them with ERR_CLOSED. */

/* server_listen.c. Sets both places, from the options or else from `self`; waits until the
 * machine has them. */
MUST_USE int server_listen_find(struct server *s, const struct member_attributes *self,
                                struct buf *error);
/* Whether the node could listen now, as far as its addresses are known. */
MUST_USE int server_listen_try(struct server *s, const struct member_attributes *self,
                               struct buf *error);

/* server_heal.c. `cause` has ended the last life, and `error` has its line. ERR_MEMBER_UNKNOWN
 * stands for a removed member. OK: there is new data to serve from. */
MUST_USE int server_heal(struct server *s, int cause, struct buf *error);
bool server_heal_may(const struct server *s, int cause); /* whether to call it */
bool server_ticket_unspent(const struct server *s); /* the command has a secret that is new here */

/* server_claim.c. Asks the members of the ticket, or (NULL) of the card, until they give a final
 * answer. `proof`: NULL after etcd's MemberAdd. More errors: ERR_MEMBER_UNKNOWN, ERR_EXISTS (as in
 * join_hear), ERR_MISMATCH (another cluster), ERR_INVALID (the cluster demands more of its
 * clients), and those of listening and of the disk. If the directory was restored and no cluster
 * takes the ticket, it sets server_process.join_ignored and returns OK. */
MUST_USE int server_claim(struct server *s, const struct ticket *ticket, struct tls_identity *proof,
                          const struct member_attributes *self, struct buf *error);

/* server_limits.c. Puts into a hello the limits that should be equal on all nodes. */
void server_limits_tell(const struct server_options *o, struct peer_hello *hello);
/* Logs a warning for each of this node's limits that differs from that in a member's hello. */
void server_limits_compare(const struct server_options *o, const struct peer_hello *member);

/* server_members.c. */
struct server_peer *server_peer(struct server *s, uint32_t id); /* NULL: there is none */
const char *server_node_name(struct server *s, uint32_t id);
void server_dial(struct transport *t, uint32_t id, const char *address);
void server_members_dial(struct server *s); /* the replica's peers, and no others */
void server_members_note(struct server *s); /* once the cluster has begun: for log and card */

/* server_disk.c: the workers. */
MUST_USE int server_disk_start(struct server *s, struct buf *error);
void server_hash_password(void *ctx);    /* api_options.hash */
void server_disk_stop(struct server *s); /* runs what is queued to its end */
void server_disk_carry_out(struct server *s, struct replica_output *output);
bool server_disk_behind(const struct server *s); /* too many writes wait: take no more from peers */
void server_disk_save_card(struct server *s);    /* if it is due */
void server_disk_ask_scrub(struct server *s, uint64_t now_us); /* a step, if one is due */
void server_disk_ask_size(struct server *s, uint64_t now_us);

/* server_peer.c: the other nodes. */
MUST_USE int server_peer_start(struct server *s, struct buf *error);
/* Logs now and then that there is no quorum, or which members a new cluster waits for, and why. */
void server_peer_await(struct server *s, const struct replica_status *status);
void server_peer_send(struct server *s, struct list *messages); /* frees them */

/* server_conn.c: client connections. */
MUST_USE int server_clients_start(struct server *s, struct buf *error);
void server_clients_flush(struct server *s);    /* writes what calls have produced in this turn */
void server_clients_bound(struct server *s);    /* closes the greediest while all cost too much */
void server_clients_shutdown(struct server *s); /* no new connections; GOAWAY on the open ones */
void server_clients_dismiss(struct server *s);  /* closes all, after a last GOAWAY */
void server_clients_close(struct server *s);    /* closes all at once */
void server_clients_free(struct server *s); /* after the loop has run all close callbacks */

/* server_metrics.c. */
extern const struct metric_bounds server_sync_bounds;
extern const struct metric_bounds server_round_trip_bounds;
void server_metrics(void *ctx, struct buf *out); /* for api_options, as the next one */
const struct api_usage *server_usage(void *ctx);

/* server_alarm.c. Logs what has changed about space, alarms and a disk that hangs. */
void server_alarm_note(struct server *s, const struct replica_status *status);

/* server_scrub.c. A step runs on the thread that switches the state, and is done on the loop. */
void server_scrub_start(struct server *s);
void server_scrub_plan(struct server *s); /* after its options have changed */
void server_scrub_run(struct server *s);
void server_scrub_done(struct server *s);
void server_scrub_mend(struct server *s); /* ends this life, if there is damage */
void server_scrub_figures(const struct server *s, struct api_figures *figures);

/* server_space.c. Run and done are those of its worker. */
void server_space_run(void *ctx, struct list *jobs);
void server_space_done(void *ctx, struct job *job);
void server_space_consider(struct server *s, bool trimming); /* begins a round if one is due */
/* Log writer's thread, before these writes: counts them, and may wait. */
void server_space_pace(struct server *s, const struct log_write *const *writes, uint32_t count);

#endif

/*
 * server_internal.h - `struct server`, which holds the modules of a running node. Only server*.c
 * see it; the modules share `struct server_context`.
 */
#ifndef SYNOD_KV_SERVER_SERVER_INTERNAL_H
#define SYNOD_KV_SERVER_SERVER_INTERNAL_H

#include "base/error.h"
#include "kv/server/client_port.h"
#include "kv/server/status_log.h"
#include "kv/server/trace/trace_tap.h"

struct uv_timer_s;
struct server_loop; /* server.c: libuv handles */
struct server_notify;
struct server_reload;

/* What lasts from one run of a node to the next in the same process. */
struct server_process {
    bool signalled;
    bool has_served;
    struct heal_doubt doubt; /* It is zero unless the last run has ended over an unreadable file. */
    int cause;               /* That run has ended with this error. */
    bool log_is_whole;       /* This is datadir.log_is_whole of that run. */
    bool restored;     /* the directory holds a founder that was restored, and has not begun */
    bool join_ignored; /* no cluster has taken the token of --join for that founder */
    int lock_fd;       /* of the data directory; -1: it is not locked yet */
    uint64_t started_s; /* since 1970 */
    struct server_tls *tls;
    struct server_tls *peer_tls;
    struct server_notify *notify; /* NULL without a service manager */
    struct server_reload *reload;
    bool reloading;
    bool reload_failed; /* the last one */
};

/* One run: the node opens its directory, and then serves or gets an id. */
struct password_job {
    struct job job;
    struct api_password *password;
};

struct server {
    /* These outlast the run. */
    const struct server_options *options;
    struct uv_loop_s *loop;
    struct server_process *process;

    struct server_loop *handles;
    struct uv_timer_s *timer; /* one of the handles; free for any wait before the node serves */
    bool restored_founder;    /* a founder of a cluster that began above the first revision */
    const char *log_store; /* the name of the store that the open log is on */
    bool started;             /* all modules have been started, and not yet closed */
    const char *doing;        /* until then, what the node waits for, in words; may be NULL */
    struct client_addresses peer_addresses;

    /* Each of these modules may call only those above it. */
    struct datadir dir; /* its machine and recovery are handed to the replica */
    struct server_context context;
    struct api *api;
    struct trace_tap trace;
    struct damage_report report;
    struct scrubber scrubber;
    struct disk_workers disk;
    struct peer_links links;
    struct status_log status_log;
    struct client_port clients;

    struct worker *password_worker;
    struct password_job password_job;

    /* What server_metrics.c has measured last. */
    uint64_t files;
    uint64_t files_due_ms;
    struct api_usage usage;
};

/* Whether the replica and the API may be used. */
static inline bool server_serving(const struct server *s)
{
    return s->started && s->context.error.code == OK;
}

/* Gives the running node what a reload has changed in its options. */
void server_take_options(struct server *s);

/* server_notify.c and server_reload.c last as long as the process, and do not keep the loop
 * running. After a stop, the loop must run once more. A socket that fails gets a warning. */
void server_notify_start(struct server *s);
void server_notify_stop(struct server *s, int err);
void server_notify(struct server *s);         /* tells at once what has changed */
void server_notify_opening(struct server *s); /* the loop will stand still for a while */
MUST_USE int server_reload_start(struct server *s, struct error *error); /* Errors: ERR_IO */
void server_reload_stop(struct server *s);

/* server_open.c. Opens the prepared directory, makes the replica, and finds where to listen. */
MUST_USE int server_open(struct server *s, struct error *error);
/* Returns the replica's options, completed from the open directory. */
struct replica_options server_replica_options(struct server *s);

/* Functions that wait before the node serves run the loop. A signal ends them with ERR_CLOSED. */

/* server_listen.c. Sets all places, from the options or else from `self`; waits until the
 * machine has them. */
MUST_USE int server_listen_find(struct server *s, const struct member_attributes *self,
                                struct error *error);
/* Whether the node could listen now, as far as its addresses are known. */
MUST_USE int server_listen_try(struct server *s, const struct member_attributes *self,
                               struct error *error);
void server_listen_log(const struct server *s); /* says where it listens, and warns of plain text */

/* server_heal.c. `cause` has ended the last run, and `error` has its line. ERR_MEMBER_UNKNOWN
 * stands for a removed member. OK: there is new data to serve from. ERR_AGAIN: the old data may be
 * readable by now. */
MUST_USE int server_heal(struct server *s, int cause, struct error *error);
bool server_heal_may(const struct server *s, int cause); /* whether to call it */
/* Whether a run has ended with a verdict of damage that rests on an error of the medium. */
bool server_is_unreadable(int err, const struct error *error);
bool server_ticket_unspent(const struct server *s); /* the command has a secret that is new here */

/* server_claim.c. Asks the members of the ticket, or (NULL) of the card, until they give a final
 * answer. `proof`: NULL after etcd's MemberAdd. More errors: ERR_MEMBER_UNKNOWN, ERR_EXISTS (as in
 * join_hear), ERR_MISMATCH (another cluster), ERR_INVALID (the cluster demands more of its
 * clients), and those of listening and of the disk. If the directory was restored and no cluster
 * takes the ticket, it sets server_process.join_ignored and returns OK. A node whose files may
 * only be unreadable gives up after a minute, with ERR_TIMEOUT. */
MUST_USE int server_claim(struct server *s, const struct ticket *ticket, struct tls_identity *proof,
                          const struct member_attributes *self, struct error *error);

/* Looks for the running peers without damage that healing from `cause` needs. It changes nothing,
 * here or there. */
bool server_find_peers(struct server *s, int cause, uint64_t timeout_ms);

/* server_metrics.c: functions for api_options, whose ctx is the server. */
void server_figures(void *ctx, struct api_figures *ret_figures);
void server_metrics(void *ctx, struct buf *out);
const struct api_usage *server_usage(void *ctx);

#endif

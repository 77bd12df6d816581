/*
 * cluster.h - a cluster of processes on this machine, in one directory.
 *
 *     DIR/cluster.yaml    its configuration
 *     DIR/cluster.engine  the engine at the last `cluster up`, unless it is the configuration's
 *     DIR/cluster.faults  the active faults, if there are any (net/peer/fault_list.h)
 *     DIR/cluster.local   exists if a node was started with SYNOD_ALLOW_LOCAL=1
 *     DIR/cluster.open    exists if a node was started with SYNOD_ALLOW_OPEN=1
 *     DIR/cluster.stopped exists while `cluster stop` has stopped all nodes
 *     DIR/NAME/           data of a node
 *     DIR/NAME.log        what it logs
 *     DIR/certs/          the files of `synod cert`, if its clients speak TLS
 *
 * A node runs while the file `lock` in its data directory is locked, whoever started it.
 */
#ifndef SYNOD_TOOLS_CLI_CLUSTER_CLUSTER_H
#define SYNOD_TOOLS_CLI_CLUSTER_CLUSTER_H

#include <stdbool.h>
#include <stdint.h>

#include "tools/cli/cli_internal.h"
#include "kv/config/config.h"
#include "kv/config/config_keys.h"

#define CLUSTER_DIR_DEFAULT DEFAULT_DATA_ROOT
#define CLUSTER_DIR_VARIABLE "SYNOD_CLUSTER_DIR"
#define CLUSTER_WAIT_S 30

#define CLUSTER_FLAG_DIR                                                                           \
    {"dir", 0, FLAG_TEXT, "DIR",                                                                   \
     "the cluster's directory ($" CLUSTER_DIR_VARIABLE ", or ./" CLUSTER_DIR_DEFAULT ")", NULL}

#define CLUSTER_NODE_HELP                                                                          \
    "Give a node by name, id or role: leader, follower, follower2 and so on, or all.\n"

struct api_process;
struct fault_list;

enum { CLUSTER_TEXT_MAX = 2 * 1024 * 1024 }; /* more than a configuration may have */

enum { CLUSTER_PID_UNKNOWN = -2 };

/* The bits of cli_command.local. */
enum {
    LOCAL_HARMLESS = 1, /* The command only reads or heals. */
    LOCAL_CHANGES = 2,  /* The command starts, stops or breaks nodes. */
    LOCAL_STARTS = 4,   /* It needs data that this release can open. */
    LOCAL_WARNS = 8,    /* If $SYNOD_ENDPOINTS names another cluster, it warns and goes on. */
    LOCAL_READS = 16,  /* It also works on the cluster of another user. */
};

struct cluster {
    struct cli *cli;       /* NULL for the resolver, which uses only cluster_dir.c */
    struct arena *arena;   /* holds all texts */
    const char *dir;       /* as the user wrote it */
    struct config *config; /* NULL: there is none yet */
    const char *engine;    /* that --engine asked for; NULL: none */
    bool switches;         /* An existing cluster is switched to that engine. */
    bool supervises;       /* cluster_start will wait for Ctrl-C. */
    bool tls;              /* --tls */
    bool stops;            /* The command only stops the nodes, so cluster.yaml may be invalid. */
    bool invalid;          /* cluster.yaml is invalid, and `config` has only the defaults. */
    const char *certs;     /* DIR/certs if it counts, else NULL */
    bool changed;          /* a node knows a later configuration than the first */
    uint32_t elsewhere;    /* how many members have joined with their data outside DIR */
    uint64_t outsiders; /* a bit for each node that was added to the file after the bootstrap */
    bool interrupted;      /* a signal has ended the wait for a node */
    uint64_t port_wait_ms; /* how long a connection may block a port; 0: the default */
};

/* Returns the directory that commands use without --dir. */
const char *cluster_default_dir(const struct cli *cli);

/* Chooses c->dir as resolver.h says, and loads the cluster that must be there. The caller frees
 * c->config in any case. Gives an enum cli_exit. */
int cluster_open(struct cluster *c, const struct cli_value *dir);

/* For a command without --dir that deletes the data of the loaded cluster. Fails if
 * $SYNOD_ENDPOINTS is empty or names another cluster. Returns an exit code. */
int cluster_check_deletion(const struct cluster *c);

/* Reads DIR/cluster.yaml, if there is one. Returns an exit code. */
int cluster_load(struct cluster *c);

/* Fails if this user cannot tell which nodes run. Returns an exit code. */
int cluster_check_access(const struct cluster *c);

/* Refuses the data of 0.1.0 before anything in DIR changes, so that 0.1.0 can still start it. */
int cluster_check_release(const struct cluster *c);

/* Returns " --dir DIR" for a shell, or "" if a command finds this cluster without it. */
const char *cluster_dir_flag(const struct cluster *c);

/* DIR/NAME + suffix; lives as long as the command. */
const char *cluster_path(const struct cluster *c, const char *name, const char *suffix);

/* The NAME of each node that the file lists or that has joined in DIR/NAME, removed ones too. Gives
 * how many there are. */
uint32_t cluster_directories(const struct cluster *c, const char *ret_names[NODES_MAX]);

/* Replaces the members of c->config by those that DIR has now, each named as its directory.
 * Returns a line for each member whose data is elsewhere, or NULL. */
const char *cluster_read_members(struct cluster *c);

/* These record and return the engine that the last `cluster up` has seen. */
void cluster_note_engine(const struct cluster *c, const char *engine);
const char *cluster_last_engine(const struct cluster *c);

/* Returns the scheme of the endpoints, and sets c->certs. *tls becomes root's files in DIR/certs,
 * or empty without TLS. It stays if the cluster's file names its own certificates. */
const char *cluster_choose_tls(struct cluster *c, struct tls_files *tls);

/* Returns the endpoint at which a client on this machine reaches the member. */
const char *cluster_endpoint(const struct cluster *c, const char *scheme,
                             const struct config_member *m);

/* Returns how many nodes run. */
uint32_t cluster_running(const struct cluster *c);

/* Reads the members, and sets cli->endpoints, cli->tls and c->certs. Returns an exit code. */
int cluster_use_endpoints(struct cluster *c);

/* After cluster_use_endpoints, fails if one of this set of nodes is only in the file. */
int cluster_check_members(const struct cluster *c, uint64_t set);

/* Whether no node has data yet. */
bool cluster_is_new(const struct cluster *c);

/* The last line of a node's log; "" when there is none. Lives as long as the command. */
const char *cluster_last_log(const struct cluster *c, const char *name);

/* The process of a node; 0 when it does not run, -1 when it does and this process cannot see it: in
 * another container, or on another machine that has mounted the directory. It is
 * CLUSTER_PID_UNKNOWN, with errno set, if this process cannot examine the lock. */
int64_t cluster_pid(const struct cluster *c, const char *name);

/* After cluster_use_endpoints, starts the nodes that do not run, waits at most wait_ms until all
 * serve, and calls `ready`. Unless `detach`, it then watches those that it started until they end
 * or a signal stops them. Returns an exit code, and has explained any failure. */
int cluster_start(struct cluster *c, bool detach, uint64_t wait_ms,
                  int (*ready)(const struct cluster *c, uint32_t running));

/* Stops all nodes. Gives an enum cli_exit. */
int cluster_stop(struct cluster *c);

/* After cluster_use_endpoints, these start the member with this index and wait until it responds,
 * which needs no quorum, or stop those whose index has a bit in `set`. They give an exit code. */
int cluster_start_one(struct cluster *c, uint32_t index);
int cluster_stop_some(struct cluster *c, uint32_t set, bool kill);

/* Switches the engine if c->switches, and prints the greeting. Returns an exit code. */
int cluster_welcome(const struct cluster *c, uint32_t running);

/* These read, replace or forget the active faults, and give an enum cli_exit. */
int cluster_load_faults(const struct cluster *c, struct fault_list *list);
int cluster_save_faults(const struct cluster *c, const struct fault_list *list);
int cluster_clear_faults(const struct cluster *c);

void cluster_print_faults(const struct cluster *c, const struct fault_list *list);

/* Whether a result of cluster_pid is a process that a signal has stopped. */
bool cluster_is_paused(int64_t pid);

/* Runs this program with these arguments, which end with NULL, in a session of its own. Its output
 * is appended to `log`, or (NULL) to ours. Gives 0, or the errno. */
int cluster_spawn(const struct cli_env *env, const char *const *args, const char *log,
                  int64_t *ret_pid);

/* In a node: what the buttons of the live page run. */
struct cluster_buttons {
    const struct cli_env *env; /* borrowed, as the next one */
    const char *dir;
    int64_t commands[4]; /* processes that may still run; 0: none */
};

/* From then on the process cannot learn how a child has ended. */
void cluster_buttons_init(struct cluster_buttons *b, const struct cli_env *env, const char *dir);
int cluster_buttons_press(void *buttons, const struct api_process *order); /* api_options.process */

/* Deletes the members' data and logs. `restored` is NULL, or the cluster that a restore will put in
 * their place; if that restore would be refused, nothing is deleted. Returns an exit code. */
int cluster_delete_data(const struct cluster *c, const struct config *restored);

#endif

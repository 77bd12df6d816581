/*
 * cluster_run.c - the processes of a local cluster: start, wait until ready, watch, stop.
 *
 * One loop of waiting for signals, SIGCHLD among them: this command does nothing else. Nodes get a
 * session of their own, so that a Ctrl-C in the terminal reaches only us and they are stopped once.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "tools/cli/cluster/cluster.h"
#include "tools/cli/cluster/cluster_access.h"
#include "tools/cli/cluster/cluster_ports.h"
#include "kv/datadir/node_dir.h"
#include "net/peer/fault_list.h"

enum {
    STOP_MS = 10000, /* longer than a node's own patience with open requests, timing.grace_ms */
    KILL_MS = 5000,
    POLL_MS = 50,
    ASK_MS = 500,
    ADOPT_MS = 1000,
};

#define STOPPED_FILE "cluster.stopped"

struct node {
    const char *name;
    uint32_t id;
    int64_t pid; /* 0: it does not run */
    bool ours;   /* this command has started the node, and also stops its later processes */
    bool child;  /* the process is a child of this one */
    bool ready;
    char answer[256];          /* why not */
    const char *listen_client; /* a node that was moved while it was down must be told */
    const char *listen_peer;
};

struct run {
    struct cluster *cluster;
    struct node nodes[NODES_MAX];
    uint32_t count;
    uint32_t first; /* the endpoint of nodes[0] */
    sigset_t signals;
    const char *question; /* the path of the call that a node answers when it is ready */
    bool is_new;          /* no node of the folder has data */
    bool stopping;
    bool waits;       /* All nodes are down, and a start is expected. */
    bool failed;      /* a node ended that should not */
    bool last_failed; /* the node that ended last was one of those */
};

/* ---- Waiting ---- */

/* The next signal to this process, or 0 when none comes in time. */
static int wait_signal(const struct run *r, uint64_t ms)
{
    const struct timespec t = {(time_t) (ms / 1000), (long) (ms % 1000) * 1000000};
    int number = sigtimedwait(&r->signals, NULL, &t);
    return number > 0 ? number : 0;
}

static void tell_end(const struct run *r, const struct node *n, int status)
{
    const char *line = cluster_last_log(r->cluster, n->name);
    if (r->stopping) {
        cli_note("%s (process %" PRId64 ") stopped", n->name, n->pid);
    } else if (!n->child) {
        cli_note("%s (node %u) has ended; the last line of its log: %.1000s", n->name, n->id, line);
    } else if (WIFSIGNALED(status)) {
        cli_note("%s (node %u) was killed by signal %d (%s); the last line of its log: %.1000s",
                 n->name, n->id, WTERMSIG(status), strsignal(WTERMSIG(status)), line);
    } else {
        cli_note("%s (node %u) exited with code %d; the last line of its log: %.1000s", n->name,
                 n->id, WEXITSTATUS(status), line);
    }
}

/* Notices nodes that have ended; gives how many run, of all or of ours. */
static uint32_t look(struct run *r, bool ours)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < r->count; i++) {
        struct node *n = &r->nodes[i];
        int status = 0;
        bool ended = n->child ? waitpid((pid_t) n->pid, &status, WNOHANG) != 0
                              : cluster_pid(r->cluster, n->name) != n->pid;
        if (n->pid != 0 && ended) {
            tell_end(r, n, status);
            r->last_failed = !r->stopping && status != 0;
            r->failed = r->failed || r->last_failed;
            n->pid = 0;
            n->child = false;
        }
        count += n->pid != 0 && (n->ours || !ours);
    }
    return count;
}

/* ---- Stopping ---- */

static void signal_nodes(const struct run *r, bool ours, int number)
{
    for (uint32_t i = 0; i < r->count; i++) {
        const struct node *n = &r->nodes[i];
        if (n->pid != 0 && (n->ours || !ours)) {
            (void) kill((pid_t) n->pid, number); /* gone: the next look notices it */
            if (cluster_is_paused(n->pid)) {
                (void) kill((pid_t) n->pid, SIGCONT); /* otherwise it could not handle the signal */
            }
        }
    }
}

/* Stops all nodes, or only ours, first by this signal. Gives an enum cli_exit. */
static int stop(struct run *r, bool ours, int number)
{
    uint64_t began = cli_now_ms();
    bool killed = false;
    for (const struct node *n = r->nodes; !ours && n < r->nodes + r->count; n++) {
        if (n->pid != 0 && kill((pid_t) n->pid, 0) != 0 && errno == EPERM) {
            const char *process = cli_format(r->cluster->cli, "/proc/%" PRId64, n->pid);
            return cli_fail(r->cluster->cli, CLI_LOCAL, "this user may not stop %s%s", n->name,
                            cluster_access_advice(r->cluster, process));
        }
    }
    r->stopping = true;
    signal_nodes(r, ours, number);
    while (look(r, ours) > 0) {
        /* A script that was interrupted with us may send its SIGTERM after the terminal's SIGINT:
         * only who presses Ctrl-C again means it. */
        bool again = wait_signal(r, POLL_MS) == SIGINT;
        if (!killed && (again || cli_now_ms() - began >= STOP_MS)) {
            cli_note("some nodes are still running: killing them");
            killed = true;
            signal_nodes(r, ours, SIGKILL);
        } else if (cli_now_ms() - began >= STOP_MS + KILL_MS) {
            return cli_fail(r->cluster->cli, CLI_LOCAL, "some nodes cannot be killed");
        }
    }
    return CLI_OK;
}

/* ---- Starting ---- */

/* Finds the processes of the named nodes. Gives an enum cli_exit. */
static int run_begin(struct run *r)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGCHLD};
    const struct cluster *c = r->cluster;
    for (uint32_t i = 0; i < r->count; i++) {
        r->nodes[i].pid = cluster_pid(c, r->nodes[i].name);
        if (r->nodes[i].pid < 0) {
            return cli_fail(c->cli, CLI_LOCAL,
                            "%s runs in another container or on another machine: use 'synod "
                            "cluster' there",
                            r->nodes[i].name);
        }
    }
    (void) sigemptyset(&r->signals); /* these fail only for a signal that does not exist */
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++) {
        (void) sigaddset(&r->signals, numbers[i]);
    }
    /* nohup ignores SIGHUP. An ignored SIGINT still counts, because a shell ignores it in every
     * background job of a script, which may then send it on purpose. */
    struct sigaction hangup;
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler == SIG_IGN) {
        (void) sigdelset(&r->signals, SIGHUP);
    }
    (void) sigprocmask(SIG_BLOCK, &r->signals, NULL);
    return CLI_OK;
}

/* Whoever listens where a node should would answer in its place, and look like this cluster. */
static int check_addresses(struct run *r, struct node *n)
{
    struct cli *cli = r->cluster->cli;
    struct config *config = r->cluster->config;
    if (config_set_node(config, n->id, &cli->error) != OK) {
        return cli_fail_error(cli, CLI_LOCAL);
    }
    n->listen_client = config->node.listen_client[0] != '\0'
                           ? config->node.listen_client
                           : cli_address(cli, "", &config->listen_client);
    n->listen_peer = cli_address(cli, "", &config->listen_peer);
    return cluster_await_ports(r->cluster, &r->signals);
}

/* A node that inherited a lock or a pipe of our caller would keep it open. musl's posix_spawn
 * cannot close a range of descriptors, and Linux can mark one only since 5.11. */
static void close_descriptors_on_exec(void)
{
    DIR *list = opendir("/proc/self/fd");
    if (list == NULL) {
        return; /* Without /proc, this program cannot start itself either. */
    }
    for (const struct dirent *e = readdir(list); e != NULL; e = readdir(list)) {
        int64_t fd = 0;
        if (cli_parse_number(e->d_name, &fd) == OK && fd > STDERR_FILENO) {
            (void) fcntl((int) fd, F_SETFD, FD_CLOEXEC); /* It fails only for a closed one. */
        }
    }
    (void) closedir(list); /* Nothing was written. */
}

int cluster_spawn(const struct cli_env *env, const char *const *args, const char *log,
                  int64_t *ret_pid)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none;
    sigset_t all;
    pid_t pid = 0;
    (void) sigemptyset(&none);
    (void) sigfillset(&all);
    (void) posix_spawn_file_actions_init(&files); /* all of these fail only without memory */
    (void) posix_spawn_file_actions_addopen(&files, 0, "/dev/null", O_RDONLY, 0);
    if (log != NULL) {
        (void) posix_spawn_file_actions_addopen(&files, 1, log, O_WRONLY | O_CREAT | O_APPEND,
                                                0600);
        (void) posix_spawn_file_actions_adddup2(&files, 1, 2);
    }
    (void) posix_spawnattr_init(&attributes);
    (void) posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK |
                                                     POSIX_SPAWN_SETSIGDEF);
    (void) posix_spawnattr_setsigdefault(&attributes, &all);
    (void) posix_spawnattr_setsigmask(&attributes, &none);
    int err =
        posix_spawn(&pid, env->program, &files, &attributes, (char **) (uintptr_t) args, environ);
    (void) posix_spawn_file_actions_destroy(&files);
    (void) posix_spawnattr_destroy(&attributes);
    if (err == 0) {
        *ret_pid = pid;
    }
    return err;
}

static int spawn(struct run *r, struct node *n)
{
    struct cluster *c = r->cluster;
    const char *args[] = {
        "synod",
        "serve",
        "--config",
        cluster_path(c, "cluster", ".yaml"),
        "--node",
        n->name,
        "--data-dir",
        cluster_path(c, n->name, ""),
        "--listen-client",
        n->listen_client,
        "--listen-peer",
        n->listen_peer,
        "--local-cluster",
        c->dir,
        NULL,
        NULL,
        NULL,
        NULL,
        NULL,
    };
    const char **more = &args[ARRAY_SIZE(args) - 5];
    if (r->is_new) {
        *more++ = "--init-delay=0"; /* there is no member that could dial in */
    }
    if (c->certs != NULL) {
        *more++ = "--tls-dir";
        *more++ = c->certs;
    }
    /* Founders that lost their data would begin a second cluster beside the later members. */
    *more = c->changed ? NULL : "--init";
    close_descriptors_on_exec();
    int err = cluster_spawn(c->cli->env, args, cluster_path(c, n->name, ".log"), &n->pid);
    if (err != 0) {
        return cli_fail(c->cli, CLI_LOCAL, "cannot start %s: %s", n->name, strerror(err));
    }
    n->ours = true;
    n->child = true;
    return CLI_OK;
}

/* Asks each node that has not answered yet. Gives whether all that run are ready. */
static bool ask(struct run *r, struct blob *question)
{
    struct client_request requests[CLIENT_ENDPOINTS_MAX];
    struct client_result results[CLIENT_ENDPOINTS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->nodes[i].pid != 0 && !r->nodes[i].ready) {
            requests[count++] = (struct client_request){.path = r->question,
                                                        .message = question,
                                                        .timeout_ms = ASK_MS,
                                                        .endpoint = (int32_t) (r->first + i)};
        }
    }
    uint32_t ready = 0;
    if (count > 0) {
        client_blocking_call(r->cluster->cli->client, requests, count, results);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct node *n = &r->nodes[(uint32_t) requests[i].endpoint - r->first];
        (void) snprintf(n->answer, sizeof n->answer, "%s", results[i].text); /* it may be cut */
        n->ready = results[i].outcome == CLIENT_OK;
        ready += results[i].outcome == CLIENT_OK;
    }
    return ready == count;
}

/* Waits until all nodes serve. One that ends instead is reported; a majority goes on without it,
 * unless the cluster is new, which begins with all its members. Gives an enum cli_exit.
 *
 * A node that lives and does not listen yet can be mistaken for one that serves: when another
 * cluster took its address after check_addresses, and is ready before this node tries to listen. */
static int wait_ready(struct run *r, bool is_new_cluster, uint64_t wait_ms)
{
    uint64_t began = cli_now_ms();
    int code = cli_connect(r->cluster->cli);
    struct blob *question = blob_new(0); /* it has no fields */
    bool ready = false;
    while (code == CLI_OK && !ready) {
        ready = ask(r, question);
        int number = ready ? 0 : wait_signal(r, POLL_MS);
        uint32_t running = look(r, false); /* an answer counts only if the node lives */
        if (number != 0 && number != SIGCHLD) {
            r->cluster->interrupted = true;
            code = CLI_LOCAL;
        } else if (running < r->count && (is_new_cluster || running <= r->count / 2)) {
            code = CLI_LOCAL;
        } else if (!ready && cli_now_ms() - began >= wait_ms) {
            code = CLI_TIMED_OUT;
        }
    }
    for (uint32_t i = 0; i < r->count && code == CLI_TIMED_OUT; i++) {
        if (!r->nodes[i].ready) {
            cli_note("%s does not respond (%s); the last line of its log: %.1000s",
                     r->nodes[i].name, r->nodes[i].answer,
                     cluster_last_log(r->cluster, r->nodes[i].name));
        }
    }
    blob_unref(question);
    return code;
}

/* Nodes that another command started. */
static void tell_left(const struct run *r)
{
    for (uint32_t i = 0; i < r->count; i++) {
        int64_t pid = cluster_pid(r->cluster, r->nodes[i].name);
        if (pid > 0) {
            cli_note("%s (process %" PRId64 ") is still running; 'synod cluster down%s' stops it",
                     r->nodes[i].name, pid, cluster_dir_flag(r->cluster));
        }
    }
}

/* A node that one of ours has started for the live page becomes our child (cluster_start), and so
 * does the command that did it, if its node ends first. Gives how many of ours run. */
static uint32_t adopt(struct run *r)
{
    siginfo_t ended = {0};
    bool stranger = waitid(P_ALL, 0, &ended, WEXITED | WNOHANG | WNOWAIT) == 0 && ended.si_pid != 0;
    for (struct node *n = r->nodes; n < r->nodes + r->count; n++) {
        stranger = stranger && n->pid != ended.si_pid;
    }
    if (stranger) {
        (void) waitpid(ended.si_pid, NULL, 0); /* it has ended */
    }
    (void) look(r, true); /* frees the places of those that have ended */
    for (struct node *n = r->nodes; n < r->nodes + r->count; n++) {
        int64_t pid = n->pid == 0 ? cluster_pid(r->cluster, n->name) : 0;
        bool child = pid > 0 && waitpid((pid_t) pid, NULL, WNOHANG) == 0;
        if (child || (pid > 0 && n->ours)) {
            cli_note("%s is running again as process %" PRId64, n->name, pid);
            n->pid = pid;
            n->ours = true;
            n->child = child;
        }
    }
    return look(r, true);
}

static void forget_stop(const struct cluster *c)
{
    (void) unlink(cluster_path(c, STOPPED_FILE, "")); /* Usually there is none. */
}

/* Returns whether `cluster stop` has stopped all nodes. Scripts may end `cluster up` with a plain
 * `cluster stop all`, so without a terminal only --kill counts. */
static bool expects_start(const struct cluster *c)
{
    uint8_t killed;
    return c->cli->columns > 0 ? node_dir_has(c->dir, STOPPED_FILE)
                               : node_dir_read(c->dir, STOPPED_FILE, &killed, 1) > 0;
}

static bool goes_on(struct run *r)
{
    const bool waited = r->waits;
    const bool expected = expects_start(r->cluster);
    const bool runs = adopt(r) > 0;
    /* The file appears before a stop and disappears after a start, so one of the checks sees it. */
    r->waits = !runs && (expected || expects_start(r->cluster));
    if (r->waits && !waited) {
        cli_note("all nodes are down; 'synod cluster start all%s' starts them, and Ctrl-C exits",
                 cluster_dir_flag(r->cluster));
        r->last_failed = false;
    }
    return runs || r->waits;
}

/* Waits until the nodes that this process started have ended or a signal comes. A requested stop
 * is a success, even if a node has crashed or was killed earlier. Gives an enum cli_exit. */
static int watch(struct run *r)
{
    int number = SIGCHLD;
    int code = CLI_OK;
    cli_flush(r->cluster->cli);
    while (goes_on(r) && (number == 0 || number == SIGCHLD)) {
        number = wait_signal(r, ADOPT_MS);
    }
    if (number != 0 && number != SIGCHLD) {
        cli_note("\n"
                 "stopping the nodes; press Ctrl-C again to kill them");
        code = stop(r, true, SIGTERM);
    } else {
        cli_note("all nodes that were started here have exited");
        code = r->last_failed ? CLI_LOCAL : CLI_OK;
    }
    tell_left(r);
    return code;
}

/* A cluster that was down starts without faults. With faults, a node may lack a quorum. */
static int heed_faults(struct run *r)
{
    struct fault_list faults;
    if (look(r, false) == 0) {
        return cluster_clear_faults(r->cluster);
    }
    int code = cluster_load_faults(r->cluster, &faults);
    for (uint32_t i = 0; faults.count > 0 && i < r->count; i++) {
        r->question = CLIENT_STATUS;
        r->nodes[i].ready = cluster_is_paused(r->nodes[i].pid);
    }
    cluster_print_faults(r->cluster, &faults);
    return code;
}

int cluster_start(struct cluster *c, bool detach, uint64_t wait_ms,
                  int (*ready)(const struct cluster *c, uint32_t running))
{
    /* A linearizable read that needs no login: a node that answers also reaches a quorum. */
    struct run r = {.cluster = c, .question = CLIENT_AUTH_STATUS};
    for (; r.count < c->config->cluster.members_count; r.count++) {
        const struct config_member *m = &c->config->cluster.members[r.count];
        r.nodes[r.count] = (struct node){.name = m->name, .id = m->id};
    }
    int code = run_begin(&r);
    code = code != CLI_OK ? code : heed_faults(&r);
    if (code != CLI_OK) {
        return code;
    }
    r.is_new = cluster_is_new(c);
    const bool was_down = look(&r, false) == 0;
    uint32_t started = 0;
    forget_stop(c);
    (void) prctl(PR_SET_CHILD_SUBREAPER, detach ? 0UL : 1UL); /* for adopt; else see tell_left */
    for (uint32_t i = 0; i < r.count && code == CLI_OK; i++) {
        code = r.nodes[i].pid == 0 ? check_addresses(&r, &r.nodes[i]) : CLI_OK;
    }
    for (uint32_t i = 0; i < r.count && code == CLI_OK; i++) {
        if (r.nodes[i].pid != 0) {
            cli_note("%s is already running as process %" PRId64, r.nodes[i].name, r.nodes[i].pid);
        } else {
            if (!was_down) {
                cli_note("starting %s", r.nodes[i].name);
            }
            code = spawn(&r, &r.nodes[i]);
            started++;
        }
    }
    if (code == CLI_OK) {
        code = wait_ready(&r, r.is_new, wait_ms);
    }
    if (code != CLI_OK) {
        (void) stop(&r, true, SIGTERM); /* that it failed is said already */
        return code;
    }
    c->supervises = !detach && started > 0;
    code = ready(c, look(&r, false));
    /* A connection that does not react would delay the nodes' stop. */
    client_blocking_free(c->cli->client);
    c->cli->client = NULL;
    if (c->supervises) {
        return watch(&r);
    }
    return r.failed ? CLI_LOCAL : code;
}

int cluster_stop(struct cluster *c)
{
    const char *names[NODES_MAX];
    struct run r = {.cluster = c, .count = cluster_directories(c, names)};
    for (uint32_t i = 0; i < r.count; i++) {
        r.nodes[i].name = names[i];
    }
    int code = run_begin(&r);
    if (code == CLI_OK && look(&r, false) == 0) {
        cli_note("no node of %s is running", c->dir);
    }
    forget_stop(c);
    code = code != CLI_OK ? code : stop(&r, false, SIGTERM);
    return code != CLI_OK ? code : cluster_clear_faults(c);
}

/* ---- Single nodes ---- */

int cluster_start_one(struct cluster *c, uint32_t index)
{
    const uint64_t wait_ms = CLUSTER_WAIT_S * 1000;
    const struct config_member *m = &c->config->cluster.members[index];
    struct run r = {.cluster = c, .question = CLIENT_STATUS, .count = 1, .first = index};
    struct node *n = r.nodes;
    *n = (struct node){.name = m->name, .id = m->id};
    int code = run_begin(&r);
    if (code == CLI_OK && n->pid == 0) {
        code = check_addresses(&r, n);
        code = code != CLI_OK ? code : spawn(&r, n);
    }
    code = code != CLI_OK ? code : wait_ready(&r, false, n->ours ? wait_ms : c->cli->timeout_ms);
    client_blocking_free(c->cli->client); /* an idle connection would delay the next stop */
    c->cli->client = NULL;
    if (code == CLI_OK) {
        forget_stop(c);
        cli_note("%s runs as process %" PRId64, n->name, n->pid);
    } else if (code == CLI_TIMED_OUT) {
        cli_note("%s has process %" PRId64 "; if that hangs, 'synod cluster stop %s --kill%s' "
                 "kills it, and 'synod cluster heal%s' ends a pause",
                 n->name, n->pid, n->name, cluster_dir_flag(c), cluster_dir_flag(c));
    }
    return code;
}

int cluster_stop_some(struct cluster *c, uint32_t set, bool kill)
{
    struct run r = {.cluster = c};
    for (uint32_t i = 0; i < c->config->cluster.members_count; i++) {
        const struct config_member *m = &c->config->cluster.members[i];
        if ((set >> i & 1) != 0) {
            r.nodes[r.count++] = (struct node){.name = m->name, .id = m->id};
        }
    }
    int code = run_begin(&r);
    for (uint32_t i = 0; code == CLI_OK && i < r.count; i++) {
        if (r.nodes[i].pid == 0) {
            cli_note("%s is not running", r.nodes[i].name);
        }
    }
    const uint32_t running = code == CLI_OK ? look(&r, false) : 0;
    FILE *file = running > 0 && running == cluster_running(c)
                     ? fopen(cluster_path(c, STOPPED_FILE, ""), "we")
                     : NULL;
    if (file != NULL) { /* If this fails, `cluster up` merely ends with its nodes. */
        (void) fputs(kill ? "killed\n" : "", file);
        (void) fclose(file);
    }
    return code == CLI_OK ? stop(&r, false, kill ? SIGKILL : SIGTERM) : code;
}

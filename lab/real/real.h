/*
 * real.h - runs a scenario on real processes: `synod serve` on loopback, faults between and below
 * them, clients over gRPC. What drives and judges the run is lab/run, as in the simulator.
 *
 *     nodes     process.h: processes of the synod program, each with a directory, started by fork
 *               and exec, ended by their pid; trace_read.h: their traces, while they are written
 *     links     link.h: by a user-space proxy (proxy.h), or in network namespaces (netns.h; root)
 *     disks     shim.h: a preloaded library that delays, fails and fakes fsync and write; power
 *               loss: loop_disk.h, a file system of its own for each node (root)
 *     clients   real_call.h: the client library, on the same loop
 *
 * What the scenario does not say of network and disks is as the machine has it: its `network` and
 * `disk` lines count where they differ from what scenario_init sets. `disk log 4ms..6ms` makes each
 * sync take 5 ms more, `disk 3 slow 10` nine times that (half way between the two numbers, also of
 * the simulator's) on top. `slow 3 turn 5ms` stops the process for 5 ms out of every 7.
 *
 * One thread, one libuv loop, monotonic time in microseconds since the cluster was up. Everything
 * is in a directory of its own below TMPDIR, removed at the end. Loopback only.
 */
#ifndef SYNOD_LAB_REAL_REAL_H
#define SYNOD_LAB_REAL_REAL_H

#include "base/buf.h"
#include "lab/real/evidence/evidence.h"
#include "lab/run/result.h"

struct real_options {
    const char *synod; /* the program; path */
    const char *shim;  /* the library; path */
    const char *etcd;  /* This program runs the scenarios of etcd_engine (etcd/etcd.h). */
    const char *store; /* storage.log of the nodes; NULL: the default */
    bool netns;        /* links by network namespaces instead of the proxy */
    bool tls;          /* clients speak TLS; auth is on, and their certificate makes them root */
    /* A node whose disk has failed must be gone after this time (D6). 0: a minute. */
    uint64_t stop_limit_us;
    /* about once a second: what is going on; false stops the run. NULL: none */
    bool (*progress)(void *ctx, uint64_t now_us, const char *what);
    void *ctx;
    struct evidence_place evidence; /* where a red run is kept */
    int announce_fd; /* if above 0, the address of the live page is written there at time 0 */
};

/* Defaults: synod and the shim beside the running program or in its build tree. */
void real_options_init(struct real_options *o);

/* Moves each option to the nearest value that a configuration file takes. This is for generated
 * scenarios, whose exact values nobody has asked for. */
void real_fit_options(struct scenario *scenario);

/* Can this scenario be carried out here? Errors: ERR_UNSUPPORTED with a line: which step, and why
 * (no root, no clock to change, ...). */
MUST_USE int real_supports(const struct scenario *scenario, const struct real_options *options,
                           struct buf *error);

/*
 * Runs it, as sim_execute does; hooks.message is not called. Verdicts of this world alone: D6 when
 * a node did not stop at a failed disk, "" for a node that ended without reason. Errors (no verdict
 * then), with a line: ERR_NOT_FOUND (program, shim), ERR_IO, ERR_ADDRESS_IN_USE, ERR_UNSUPPORTED,
 * ERR_MALFORMED (a trace), ERR_CANCELED.
 */
MUST_USE int real_execute(const struct scenario *scenario, const struct real_options *options,
                          const struct run_hooks *hooks, struct run_result *ret_result,
                          struct buf *error);

#endif

/*
 * resolver.h - decides which cluster a command line means, for synod, synod-bench and synod-sim.
 *
 * Flags come first, then the environment, and then the default. For a client, that order is
 * --endpoints and --dir, $SYNOD_ENDPOINTS, and the default endpoint (default_endpoint.h).
 * For a command that handles processes (cluster_open), it is --dir, $SYNOD_CLUSTER_DIR, and
 * ./synod-data. If no cluster is there, such a command suggests resolver_reached. A harmless one
 * uses it, unless the user has named a directory.
 */
#ifndef SYNOD_TOOLS_CLI_CLUSTER_RESOLVER_H
#define SYNOD_TOOLS_CLI_CLUSTER_RESOLVER_H

#include "base/arena.h"
#include "tools/client/endpoints.h"

#define RESOLVER_ENDPOINTS_HELP                                                                    \
    "HOST:PORT,... or names of local nodes (default $SYNOD_ENDPOINTS, or " ENDPOINT_DEFAULT ")"
#define RESOLVER_FLAG_DIR                                                                          \
    {"dir", 0, FLAG_TEXT, "DIR", .help = "use the local cluster in this directory"}

struct resolver {
    const char *who;        /* This begins the notes on stderr: "synod get". */
    const char *retyped;    /* the command line for the advice in an error, or NULL */
    char *const *variables; /* the environment */
    struct arena *arena;    /* holds the results */
    /* The values of the flags, which are NULL unless they were given. */
    const char *endpoints;
    const char *dir;
    struct tls_files tls;
    bool no_failover;  /* The default endpoint stands for its node alone. */
    bool running_only; /* The caller needs every endpoint to respond. */
    bool offline;      /* The command will ask no endpoint, so it gets no default. */
};

/* Returns a variable of the environment, or NULL if it is missing or empty. */
const char *resolver_variable(char *const *variables, const char *name);

/* Refuses a variable that is set but empty, as after a failed look-up in a script.
 * Errors: ERR_INVALID, with a line. */
MUST_USE int resolver_check_variable(char *const *variables, const char *name, struct buf *error);

/* Takes the TLS files from the flags or the environment. Errors: ERR_INVALID, with a line. */
MUST_USE int resolver_find_tls(const struct resolver *r, struct tls_files *tls, struct buf *error);

/* Finds a client's endpoints and TLS files. Errors, each with a line: ERR_INVALID (wrong usage),
 * ERR_IO (the directory has no valid cluster), ERR_NOT_FOUND (none of the chosen nodes runs). */
MUST_USE int resolver_find(const struct resolver *r, const char *endpoints[CLIENT_ENDPOINTS_MAX],
                           uint32_t *count, struct tls_files *tls, struct buf *error);

/* Returns the directory of the local cluster that a client reaches without flags, or NULL. */
const char *resolver_reached(struct arena *a, char *const *variables);

#endif

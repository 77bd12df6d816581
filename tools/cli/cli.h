/*
 * cli.h - the command line of the program `synod`, as a function: everything but what only a main
 * may do (environment, entropy, exit).
 *
 * Exit codes are a contract with scripts; `synod help --all` prints them.
 */
#ifndef SYNOD_TOOLS_CLI_CLI_H
#define SYNOD_TOOLS_CLI_CLI_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum cli_exit {
    CLI_OK = 0,          /* also a get of a key that is not there */
    CLI_REFUSED = 1,     /* the server said no; status, cluster: something is not as it should be */
    CLI_USAGE = 2,       /* unknown command or flag, missing argument, malformed input */
    CLI_UNREACHABLE = 3, /* no endpoint could be reached: nothing was done */
    CLI_TIMED_OUT = 4,   /* no answer in time: of a write the outcome is unknown */
    CLI_LOCAL = 5,       /* configuration, data directory, local files and processes */
    CLI_PORT_IN_USE = 6, /* unlike CLI_LOCAL, a later try may work */
    /* 7 is taken: our systemd units set SYNOD_DISK_EXIT_CODE to it. */
    CLI_NOT_MET = 8, /* the condition of a write, or a compare of `txn --fail`, did not hold */
};

/* What the main knows and nobody below it asks for. Borrowed. */
struct cli_env {
    const char *user;          /* SYNOD_USER, or NULL */
    const char *password;      /* SYNOD_PASSWORD, or NULL */
    const char *notify_socket; /* NOTIFY_SOCKET, or NULL */
    uint64_t watchdog_us;      /* WATCHDOG_USEC, or 0 */
    int disk_exit_code;        /* SYNOD_DISK_EXIT_CODE, or CLI_LOCAL */
    const char *init_delay;    /* SYNOD_INIT_DELAY, or NULL */
    char *const *variables;    /* the whole environment; ends with NULL, and may be NULL */
    int32_t utc_offset_s;      /* of the local time zone, now */
    const char *program;       /* path to run this program again */
    const char *name;          /* how the user called it, for hints */
    char *line;                /* the memory of all arguments, which `ps` shows */
    size_t line_size;
    uint64_t seed;
    int32_t (*utc_offset_at)(int64_t seconds); /* the local time zone: see parse_time.h */
    void (*stop_syncing)(void); /* makes fsync do nothing; call it before any thread starts */
};

/* Whether the program was started through a link named etcd. It then acts as `synod etcd`. */
bool cli_is_named_etcd(const char *program);

/* Returns the advice for a node whose sync has failed with this errno. Any thread may call it. */
const char *cli_advice_after_sync(int number);

/* Runs one command; the result is an enum cli_exit, or the status of what `lock` ran. Reorders
 * argv. */
int cli_main(const struct cli_env *env, int argc, char **argv);

#endif

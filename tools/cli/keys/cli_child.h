/*
 * cli_child.h - runs a command of the user: for an event, or while a lock is held.
 *
 * The command stays in our process group, so the terminal treats it like any other. Its status is
 * that of a shell: the exit code, 128 plus a signal, 127 if it is not found, 126 if it cannot run.
 */
#ifndef SYNOD_TOOLS_CLI_KEYS_CLI_CHILD_H
#define SYNOD_TOOLS_CLI_KEYS_CLI_CHILD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/err.h"

struct cli_env;

enum { CLI_SIGNALED = 128 };

struct cli_variable {
    const char *name;
    struct bytes value;
};

/* Returns false if the value has a zero byte or more than 64 KiB. Such a variable stays unset. */
bool cli_variable_fits(const struct cli_variable *v);

struct cli_child {
    char *const *argv;                    /* ends with NULL; the program is looked up in PATH */
    const struct cli_variable *variables; /* on top of our environment */
    uint32_t variables_count;
};

/* Runs the command to its end, with `input` on its stdin. Gives its status. */
int cli_child_run(const struct cli_child *child, struct bytes input);

/*
 * A guard is a process between us and a command that must end in time even if we are killed or
 * stopped. At the deadline it sends the command SIGTERM, and SIGKILL after a grace period. When we
 * die it sends SIGKILL at once. If a signal was involved, it also kills all that the command leaves
 * behind. It has its own session, so it survives a SIGKILL or SIGSTOP for our process group.
 */
struct cli_guard;

/* Returns the time of a clock that keeps running while the machine is suspended, as a lease does.
 * Timeouts stand still meanwhile, so wait at most CLI_NAP_MS before you read it again. */
uint64_t cli_boot_ms(void);
enum { CLI_NAP_MS = 100 };

struct cli_deadline {
    uint64_t at_ms; /* of cli_boot_ms */
    uint64_t grace_ms;
};

/* Starts the command. We get SIGCHLD when it has ended. Errors: ERR_IO (see errno). */
MUST_USE int cli_guard_new(const struct cli_env *env, const struct cli_child *child,
                           struct cli_deadline deadline, struct cli_guard **ret_guard);

/* Moves the deadline, unless the guard has acted on it. */
void cli_guard_move(struct cli_guard *g, uint64_t at_ms);

/* Sends the command a signal. */
void cli_guard_signal(const struct cli_guard *g, int number);

/* Whether the command is still in our process group, and thus gets the terminal's signals, too. */
bool cli_guard_shares_group(const struct cli_guard *g);

/* Call this often: it also notes which of our children to spare if the guard is killed. */
bool cli_guard_ended(struct cli_guard *g);

/* Waits for the command and frees the guard. False if the deadline came first. `signaled` says
 * whether we have received a signal to end, so take the pending ones first. */
bool cli_guard_finish(struct cli_guard *g, bool signaled, int *ret_status);

#endif

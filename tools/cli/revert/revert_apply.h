/*
 * revert_apply.h - carries out a revert or an undo, and prints what happens to each key.
 *
 * The steps go out in batches, each of which is one revision. In a batch, each step is a nested
 * transaction that writes only if its key has not changed since the plan was made. A dry run sends
 * them without values and with a condition that never holds, so the cluster checks the permissions.
 */
#ifndef SYNOD_TOOLS_CLI_REVERT_REVERT_APPLY_H
#define SYNOD_TOOLS_CLI_REVERT_REVERT_APPLY_H

#include "tools/cli/revert/revert_plan.h"

#define REVERT_FLAG_PREFIX {"prefix", 0, FLAG_SWITCH, NULL, "all keys that start with KEY", NULL}
#define REVERT_FLAG_DETACH                                                                         \
    {"detach", 0, FLAG_SWITCH, NULL, "restore keys whose lease has ended, without a lease", NULL}
#define REVERT_FLAG_YES                                                                            \
    {"yes", 0, FLAG_SWITCH, NULL, "write the changes instead of only showing them", NULL}

/* Makes the plan, carries it out, and returns an exit code. That is CLI_REFUSED if the cluster has
 * refused a key, or if a key has changed during a revert. If a key was skipped for another
 * reason, it is CLI_NOT_MET. */
int revert_apply(struct cli *cli, const struct revert_request *request);

#endif

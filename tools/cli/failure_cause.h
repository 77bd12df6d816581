/*
 * failure_cause.h - asks the nodes why a call has failed.
 *
 * etcd's API says only "no leader" or "request timed out", and clients match those texts. So the
 * command line finds the cause itself, after the failure. It first asks the node that got the call
 * and then the other members, and waits for a quarter of a second at most each time. It uses
 * connections of its own, so the failed result stays valid, and it sends no password.
 */
#ifndef SYNOD_TOOLS_CLI_FAILURE_CAUSE_H
#define SYNOD_TOOLS_CLI_FAILURE_CAUSE_H

#include "tools/client/client.h"

struct failure_cause {
    const char *text; /* a clause from the arena, or NULL if no cause was found */
    bool leaderless;  /* The node has responded, and its engine has no leader. */
    bool old_data;    /* The node cannot bootstrap, because a member has an older cluster's data. */
};

/* `options` are those of the client whose call has failed at the endpoint with this index. */
struct failure_cause failure_cause_find(struct client_options options, uint32_t endpoint,
                                        struct arena *arena);

#endif

/*
 * node_ring.h - the nodes that an archiver may ask, and the client that reaches them.
 *
 * It has the endpoints that the user gave, and those that the cluster names for its members. So the
 * archiver goes on even after all of the first members have been replaced. Loop thread only.
 *
 * The file `synod-members` in the archive keeps the learned endpoints for the next start, one on
 * each line. Its first line has the flags under which cli_trusts has accepted them.
 */
#ifndef SYNOD_TOOLS_CLI_ARCHIVE_NODE_RING_H
#define SYNOD_TOOLS_CLI_ARCHIVE_NODE_RING_H

#include "tools/cli/cli_internal.h"

struct node_ring {
    struct cli *cli; /* cli->endpoints lists the nodes, the given ones first */
    struct uv_loop_s *loop;
    struct client *client; /* NULL until node_ring_connect */
    bool stale;            /* the next node_ring_connect makes a new client */
    uint32_t given;
    uint32_t current;
    char *learned[CLIENT_ENDPOINTS_MAX]; /* owned; the texts of cli->endpoints from `given` on */
    const char *dir;                     /* borrowed; NULL until node_ring_recall */
    bool unsaved;                        /* the last write of the file has failed */

    uint64_t call;          /* the question for the members, or 0 */
    uint32_t asked;         /* the endpoint that it went to */
    uint32_t configuration; /* the number at the last question */
    uint64_t asked_ms;
};

void node_ring_init(struct node_ring *ring, struct cli *cli, struct uv_loop_s *loop);
/* The loop must run on. */
void node_ring_close(struct node_ring *ring);

/* Takes over the endpoints that an earlier run with the same flags has learned, and from now on
 * keeps the learned ones in `dir`, which the caller has locked. */
void node_ring_recall(struct node_ring *ring, const char *dir);

/* Makes sure that there is a client. A new one ends all calls of the old one, and reads the files
 * of TLS again. If that fails, the old one stays. Errors: those of client_new, in cli->error. */
MUST_USE int node_ring_connect(struct node_ring *ring);

/* The current node has just answered for the right cluster, under this configuration. Asks it for
 * the members if that is due. */
void node_ring_learn(struct node_ring *ring, uint32_t configuration);

static inline const char *node_ring_endpoint(const struct node_ring *ring)
{
    return ring->cli->endpoints[ring->current];
}

#endif

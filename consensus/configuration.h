/*
 * configuration.h - who the cluster is: its members, the public key that each is known by, and
 * the engine that they run (docs/configurations.md).
 *
 * The founding members agree on number 0 before anything else (formation.h), and it is on the disk
 * of each (kv/disk/logstore.h). From then on a message counts only if it came from the key that
 * stands beside its sender's id.
 */
#ifndef SYNOD_CONSENSUS_CONFIGURATION_H
#define SYNOD_CONSENSUS_CONFIGURATION_H

#include <stdbool.h>
#include <stdint.h>

#include "consensus/quorum.h"

enum {
    NODE_KEY_SIZE = 32,
    CLUSTER_NAME_SIZE = 64,               /* with the 0 at its end */
    CONFIGURATION_NUMBER_MAX = INT16_MAX, /* epochs fit the signed integers of clients */
    CONFIGURATION_HEAD_SIZE = 8 + 1 + 4 + 1 + 4 + 8 + 4,
    CONFIGURATION_MEMBER_SIZE = 4 + NODE_KEY_SIZE,
    CONFIGURATION_SIZE_MAX = CONFIGURATION_HEAD_SIZE + NODES_MAX * CONFIGURATION_MEMBER_SIZE,
};

/* The public half of a node's key pair; all zero: none. */
struct node_key {
    uint8_t bytes[NODE_KEY_SIZE];
};

struct configuration {
    uint64_t cluster_id;             /* configuration_id of the founding members, for ever */
    struct membership members;       /* count 0: nothing is agreed yet, and the rest is zero */
    struct node_key keys[NODES_MAX]; /* by rank */
    bool begun; /* all founding members have it on disk: it holds for ever, and the node takes part
                 */
    /* The rest is zero in the founders' table; their engine is in the identity of each disk. */
    uint32_t number;
    uint8_t engine;        /* enum engine_id */
    uint32_t first_leader; /* C4: who proposed it */
    uint64_t change;       /* C8: the id that the caller gave its change; 0: nobody asked */
};

bool node_key_equal(const struct node_key *a, const struct node_key *b);
bool node_key_none(const struct node_key *key);

/* The key of a member; NULL when the node is none. */
const struct node_key *configuration_key(const struct configuration *c, uint32_t node);

/* Whether both name the same members with the same keys. */
bool configuration_equal(const struct configuration *a, const struct configuration *b);

/* The id of a cluster of this name (at most CLUSTER_NAME_SIZE - 1 characters) that these members
 * found: never 0. Two clusters have different ids even if all that people wrote down is equal. */
uint64_t configuration_id(const struct configuration *c, const char *name);

/* Fills `out` and returns how many bytes that took. docs/storage-format.md shows them. */
size_t configuration_encode(const struct configuration *c, uint8_t out[CONFIGURATION_SIZE_MAX]);

/* Errors: ERR_MALFORMED (a wrong size or number, ids that do not ascend). */
MUST_USE int configuration_decode(struct bytes in, struct configuration *ret_configuration);

#endif

/*
 * formation.h - how a new cluster begins: its founding members agree on who they are, before one of
 * them votes, promises, accepts or answers.
 *
 *     (a) Members tell each other their keys and which ids they list.
 *     (b) A node that has all keys writes the table {id, key} down, synced, and then shows it.
 *     (c) A node that has seen the same table at every member writes "begun" down, and takes part.
 *
 * So a disk that is lost, or a node that stops, does no harm until (c): a member that comes with
 * another key leads back to (a). A node that has begun never goes back. It shows its table, and a
 * node that finds its own key in it takes the table over and has begun, too. A node that does not
 * find it has lost its promises, and must not take part (D3). With a single round, (c) at once with
 * (b), two clusters can begin out of the same members.
 *
 * What nodes say is in the hello of every connection, which goes both ways. Only the answer on the
 * connection that this node dialled last counts: it was given after the node dialled, and so after
 * every answer before it. What comes on a connection that the other end dialled may have been said
 * by a disk that is long gone; it is a reason to dial, and no more.
 *
 * An empty disk does not prove that the cluster is new, because it may only be unmounted (C13). So
 * two things can hold a founder before (b). It listens for a while, so that the members of a
 * cluster that exists can dial it (handshake.c believes them). And it may have to wait for an
 * order. One founder gets that from the operator. The others get it from that founder's table,
 * which has the keys of their disks, so that an order never counts for a later, empty disk.
 *
 * Founders that were restored from a backup each propose a first revision, by the clock of their
 * restore. A node that is shown a higher one goes back to (b) with it, so all take the highest.
 *
 * A state machine without I/O, time or chance: the replica (handshake.c) brings what was
 * said and has carried out what follows.
 */
#ifndef SYNOD_KV_MEMBERSHIP_FORMATION_H
#define SYNOD_KV_MEMBERSHIP_FORMATION_H

#include "base/err.h"
#include "consensus/configuration.h"

/* What holds a founder back. Neither counts for a founder that was restored from a backup. */
struct formation_gate {
    uint64_t listen_us; /* it listens this long, from its first tick */
    bool waits;         /* it needs formation_order, here or at another founder */
};

enum formation_phase {
    FORMATION_BEGUN,
    FORMATION_WAITING,   /* for the order */
    FORMATION_LISTENING, /* it needs no order, and its time to listen is not over */
    FORMATION_MEETING,   /* it needs only the other founders */
};

/* Embedded by its owner, who reads `table` and calls the functions below for everything else. */
struct formation {
    uint32_t self;
    char name[CLUSTER_NAME_SIZE];
    struct configuration heard;  /* members as this node lists them, keys by their newest answers */
    struct configuration table;  /* as it is on the disk, and as hellos show it */
    uint16_t formats[NODES_MAX]; /* by rank: the newest that each member knows */
    uint64_t agreed;             /* by rank: members whose newest answer shows `table` */
    struct configuration next;   /* what the disk is to hold */
    uint8_t write;               /* of `next`: enum formation_write */
    bool greet;
    bool restored;
    uint64_t asked; /* by rank: members dialled who have not answered yet */
    uint64_t news;  /* and who said something new meanwhile, which the answer may be older than */
    struct formation_gate gate; /* what still holds this node back */
    uint64_t listen_end_us;     /* 0 until the first tick */
};

enum formation_write { FORMATION_IDLE, FORMATION_DUE, FORMATION_WRITING };

/* `members`: as this node lists them, itself included unless the table has begun. first_revision:
 * what it would begin with. `table`: what its disk holds, whose members are the same, if it has
 * any. restored: the first revision of `table` counts if it is higher, even without members, and so
 * does its format. */
void formation_init(struct formation *f, const char *name, uint32_t self,
                    const struct node_key *key, const struct membership *members,
                    uint64_t first_revision, const struct configuration *table, bool restored,
                    uint16_t format_max, struct formation_gate gate);

/* Tells the time. Returns true if that has ended the listening, so a write may be due. */
bool formation_tick(struct formation *f, uint64_t now_us);

/* When formation_tick is due next; UINT64_MAX: never. */
uint64_t formation_deadline(const struct formation *f);

/* The operator's order to begin. It is taken only if it can be carried out at once, so that none
 * lies in wait. Errors: ERR_EXISTS (the cluster has begun), ERR_AGAIN (this node still listens, or
 * a founder has not answered). */
MUST_USE int formation_order(struct formation *f);

enum formation_phase formation_phase(const struct formation *f);

/* Before formation_hear of an answer: the newest format that this member's program knows. The table
 * gets the newest one that all members know. */
void formation_knows(struct formation *f, uint32_t from, uint16_t format_max);

/*
 * A member, who lists the same ids and first revision, showed this key and this table. `answer`: on
 * the connection that this node dialled last; else on one that the member dialled. Errors:
 * ERR_EMPTY (fatal: the cluster has begun, and with another disk under this node's id).
 */
MUST_USE int formation_hear(struct formation *f, uint32_t from, const struct node_key *key,
                            const struct configuration *shown, bool answer);

/* A founder has signed a later configuration, so the cluster has begun with this node's table. */
void formation_overtaken(struct formation *f);

/* What must become durable now, once; NULL: nothing. Valid until formation_written, which says that
 * it is. */
const struct configuration *formation_write(struct formation *f);
void formation_written(struct formation *f);

/* Whether to dial every member again now, because this node or a member shows something new. At the
 * start the caller dials them anyway, and it retries those that it cannot reach. */
bool formation_greet(struct formation *f);

/* Whose word is missing, by rank: keys first, then who has not shown the table. 0: nobody's. */
uint64_t formation_awaited(const struct formation *f);

#endif

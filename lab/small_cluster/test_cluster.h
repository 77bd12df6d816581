/*
 * test_cluster.h - several engines with their disks over a network, under virtual time.
 *
 * For any engine: nothing here knows Raft from Paxos except the checks. Everything is a function of
 * the options and the calls made. No I/O, and no need of cmocka; the words in which tests speak of
 * a cluster are in one_cluster.h.
 *
 *     struct test_cluster_options o;
 *     test_cluster_options_init(&o, engine_by_name("raft"), 3, seed);
 *     o.loss = 10;                                           percent of messages
 *     struct test_cluster *t = test_cluster_new(&o);
 *     test_cluster_start(t);                                 all nodes, from empty disks
 *     ... test_cluster_submit(t, 500000, 42) == OK           a value with the one command 42
 *     ... test_cluster_run_to_applied(t, 500000, 42, 3)      until three nodes have applied it
 *     ... t->failure[0] == '\0'                              always last
 *     test_cluster_free(t);
 *
 * Nodes are 1..N. Messages to or from an earlier life of a node are dropped, as the replica does.
 * `failure` is the time, the id of the first broken rule (of Raft/of Paxos, or a function of
 * consensus.h), and what happened. The rules are: agreement (R5, P1: one value an index, over all
 * nodes and lives), write before send (R6, P14: a vote, promise, accepted or append success is true
 * of what the sender's disk holds when it leaves), a read point below a slot that was known to be
 * chosen when it was asked for (R9), a commit index that moves back, two leaders of an epoch (R1).
 */
#ifndef SYNOD_LAB_SMALL_CLUSTER_TEST_CLUSTER_H
#define SYNOD_LAB_SMALL_CLUSTER_TEST_CLUSTER_H

#include "base/rng.h"
#include "lab/small_cluster/test_engine.h"

enum { TEST_NODES_MAX = 9 };

struct test_cluster;

struct test_cluster_options {
    const struct engine_ops *engine;
    uint32_t nodes;
    uint64_t seed;
    struct consensus_options consensus; /* self, members and seed are filled in per node */
    uint32_t loss;                      /* percent of messages lost */
    uint32_t duplicate;                 /* percent delivered twice */
    uint64_t delay_min_us;              /* of a message; what lies between reorders */
    uint64_t delay_max_us;
    uint64_t disk_us; /* these five as in struct test_engine */
    uint64_t disk_rate;
    uint64_t load_us;
    size_t memory_max;
    uint64_t slots_max;

    /* What follows is 0 or NULL unless a test needs it. */

    /* Bytes a second that leave, and that reach, a node: a message holds up those behind it to the
     * same destination; destinations take turns, as connections do. 0: any number at once. */
    uint64_t link_rate;
    /* The delay of this message, in place of one between delay_min_us and delay_max_us. */
    uint64_t (*delay)(void *ctx, const struct message *m, struct rng *rng);
    /* The last word on a node's options. */
    void (*tune)(void *ctx, uint32_t node, struct consensus_options *o);
    void *ctx; /* of both */
    /* The cluster runs the newest format, and its nodes reserve promises. */
    bool reserves;
    /* What a node has sent still arrives after its crash, until it starts again. */
    bool last_words;
    /* A node collects inputs for up to this long, then ticks, and only then gives its output, as a
     * busy server does. 0: it gives its output after each input. */
    uint64_t group_us;
};

/* A message under way. */
struct test_packet {
    struct list_node node;
    struct message *message;
    uint64_t sent_us;
    uint64_t at_us;
    uint64_t delay_us;
    uint32_t from_life;
    uint32_t to_life;
    bool held;   /* it does not arrive by itself */
    bool lost;   /* it is dropped when it arrives */
    bool idle;   /* for the hooks */
    uint32_t id; /* likewise */

    uint64_t tag; /* The hooks may keep anything here. */
};

/* For a caller that plays the rest of a node. All are set, or none. No engine is in a call then. */
struct test_hooks {
    /* A packet for another node enters the network; false drops it. */
    bool (*sent)(void *ctx, struct test_packet *p);
    /* It arrives, or is lost there. False: the engine does not get it. May give inputs. */
    bool (*arrives)(void *ctx, const struct test_packet *p, bool lost);
    void (*ended)(void *ctx, uint32_t node, uint64_t index); /* as in struct ready */
    void (*applied)(void *ctx, uint32_t node, const struct entry *entry);
    void (*settled)(void *ctx,
                    const struct consensus_status *status); /* its engine has no more output */
    void *ctx;
};

/* What went between different nodes, by type of message. */
struct test_traffic {
    uint64_t sent;
    uint64_t delivered;
    uint64_t bytes; /* of those sent, as test_cluster_message_size counts */
};

struct test_node {
    struct test_engine engine; /* .consensus NULL: it is down; .held: its disk completes nothing */
    uint32_t life;
    uint64_t applied;
    /* link_rate: packets that wait to leave, by destination, and when the next one can; likewise
     * when the next one can arrive. */
    struct list out[TEST_NODES_MAX + 1];
    uint32_t out_count;
    uint32_t out_last; /* whose turn it was */
    uint64_t out_free_us;
    uint64_t in_free_us;
    uint64_t turn_us;        /* group_us: when it gives its output next; 0: no input waits */
    uint64_t again_until_us; /* just after the last tick that left its deadline due */
};

/* To read; a test may also write what it is said of. */
struct test_cluster {
    struct test_cluster_options options; /* loss and duplicate may change at any time */
    uint64_t now_us;
    uint64_t committed;                         /* highest index that any node has ever committed */
    char failure[160];                          /* the first broken rule, or "" */
    struct test_node nodes[TEST_NODES_MAX + 1]; /* by id */
    bool cut[TEST_NODES_MAX + 1][TEST_NODES_MAX + 1]; /* from, to: what arrives is dropped */
    struct test_traffic traffic[256];
    /* For the test to set. Looks at each message that enters the network; false drops it. */
    bool (*filter)(void *ctx, const struct message *m);
    void *filter_ctx;
    /* For the test to set, the time to 0: when some node first applied this command. */
    uint64_t watched;
    uint64_t watched_us;
    struct test_hooks hooks; /* for the test to set */
    struct list packets;     /* of struct test_packet, oldest first */
    /* The parts of `failure`: when, which id of docs/internals/properties.md or which call, and the
     * sentence.
     */
    uint64_t failure_us;
    const char *failure_property;
    const char *failure_text;

    struct rng rng;
    struct test_read *reads;
    uint64_t reads_count;
    struct test_chosen *chosen; /* by index */
    uint64_t chosen_count;
    uint32_t stop_signs;     /* how many of the committed values end a configuration */
    struct log_pos *leaders; /* node as index, epoch */
    uint32_t leaders_count;
};

/* A network without faults: 3 ms messages, 1 ms disk; time-outs as test_engine_init has them. */
void test_cluster_options_init(struct test_cluster_options *o, const struct engine_ops *engine,
                               uint32_t nodes, uint64_t seed);
struct test_cluster *test_cluster_new(const struct test_cluster_options *options);
void test_cluster_free(struct test_cluster *t);

/* Before the start: what the node's disk holds. The entry at index i has epochs[i - 1] and the
 * command `i * 1000 + epoch`, so that equal (index, epoch) means an equal value. */
void test_cluster_preload(struct test_cluster *t, uint32_t node, const struct hard_state *hard,
                          const uint64_t *epochs, uint32_t count);

/* Starts a node; all that are down. */
void test_cluster_start_node(struct test_cluster *t, uint32_t node);
void test_cluster_start(struct test_cluster *t);

/* Runs for so long, or until the condition holds (then true). */
void test_cluster_run(struct test_cluster *t, uint64_t us);
bool test_cluster_run_until(struct test_cluster *t, uint64_t us,
                            bool (*condition)(struct test_cluster *t, void *ctx), void *ctx);
bool test_cluster_run_to_leader(struct test_cluster *t, uint64_t us);
/* Until the command is applied on so many nodes. */
bool test_cluster_run_to_applied(struct test_cluster *t, uint64_t us, uint64_t command,
                                 uint32_t nodes);

/* For callers with events of their own. Step lets the next event happen, if it is due by `end_us`;
 * else time moves there, and it returns false. Next is when that event is due; UINT64_MAX: never.
 */
bool test_cluster_step(struct test_cluster *t, uint64_t end_us);
uint64_t test_cluster_next_us(struct test_cluster *t);

/* The packet arrives now; it is lost now. Both free it. */
void test_cluster_deliver(struct test_cluster *t, struct test_packet *p);
void test_cluster_drop(struct test_packet *p);
/* Whether it would be lost if it arrived now. */
bool test_cluster_doomed(const struct test_cluster *t, const struct test_packet *p);

/* The node, which runs, looks at its clock and does what is due. */
void test_cluster_wake(struct test_cluster *t, uint32_t node);

/* The live leader of the highest epoch; 0 when none. Leaderless engines: the lowest live node. */
uint32_t test_cluster_leader(const struct test_cluster *t);
/* All zero of a node that is down. */
struct consensus_status test_cluster_status(const struct test_cluster *t, uint32_t node);
/* How many live nodes have applied the command; how many times this node has. */
uint32_t test_cluster_applied_on(const struct test_cluster *t, uint64_t command);
uint32_t test_cluster_applied_times(const struct test_cluster *t, uint32_t node, uint64_t command);

/* What all disks have written since the cluster was made. */
struct test_written test_cluster_written(const struct test_cluster *t);

/* Inputs. Errors: ERR_CLOSED when the node is down, else those of consensus.h. */
MUST_USE int test_cluster_propose(struct test_cluster *t, uint32_t node, uint64_t command);
MUST_USE int test_cluster_read(struct test_cluster *t, uint32_t node, uint64_t *ret_ctx);
MUST_USE int test_cluster_change(struct test_cluster *t, uint32_t node,
                                 const struct change *change);
MUST_USE int test_cluster_transfer(struct test_cluster *t, uint32_t node, uint32_t to);
/* Proposes through whichever node takes it (the leader first), waiting up to `us` for one. */
MUST_USE int test_cluster_submit(struct test_cluster *t, uint64_t us, uint64_t command);
/* ERR_AGAIN while the read is pending; else its error, or OK and the index. */
int test_cluster_read_result(const struct test_cluster *t, uint64_t ctx, uint64_t *ret_index);

/* A message as if `from` had sent it, who may be down or never have run: so a test plays a node.
 * Loss and delay are those of any message. Taken over. */
void test_cluster_inject(struct test_cluster *t, struct message *m_take);

/* A message of a node that runs, but not of its engine. Taken over. */
void test_cluster_send(struct test_cluster *t, uint32_t from, struct message *m_take);

/* Faults. Cut is both ways, isolate from everybody; heal ends all cuts. */
void test_cluster_cut(struct test_cluster *t, uint32_t a, uint32_t b);
void test_cluster_isolate(struct test_cluster *t, uint32_t node);
void test_cluster_heal(struct test_cluster *t);
void test_cluster_crash(struct test_cluster *t, uint32_t node);
void test_cluster_restart(struct test_cluster *t, uint32_t node);

/* About what a message takes on the wire. */
uint64_t test_cluster_message_size(const struct message *m);

#endif

/*
 * test_engine.h - one engine with its log and its disk, whose peers are the test.
 *
 * The other members do not exist: the test writes the messages that they send, and looks at those
 * sent to them. Several engines over a network are in test_cluster.h, the words in which most tests
 * speak in one_engine.h. No I/O, and no need of cmocka.
 */
#ifndef SYNOD_LAB_SMALL_CLUSTER_TEST_ENGINE_H
#define SYNOD_LAB_SMALL_CLUSTER_TEST_ENGINE_H

#include "consensus/consensus.h"

enum { TEST_SIGNS_MAX = 16 };

struct logstore_recovery;

/* What the disk holds of a slot. entry.value NULL: no entry. */
struct test_slot {
    struct entry entry;
    uint64_t promised;
};

/* What the disk has written. */
struct test_written {
    uint64_t writes;
    uint64_t entries;
    uint64_t rewritten; /* entries whose value the slot held before, under another epoch */
};

struct test_engine {
    /* Defaults of test_engine_init, for the test to change before the start. */
    const struct engine_ops *ops;
    struct consensus_options options;
    size_t memory_max;  /* of the log */
    uint64_t slots_max; /* of the log */
    uint64_t disk_us;   /* how long a write takes */
    uint64_t disk_rate; /* and its bytes a second; then the disk does one write at a time, and all
                           that it got meanwhile as the next one (group commit). 0: any */
    uint16_t format;    /* of configuration 0, unless the options have founders; 0: the first */
    bool reserves;      /* see consensus_reserve_promises */
    uint64_t load_us;   /* how long reading entries back takes */

    struct consensus *consensus; /* NULL: it does not run */
    struct log *log;
    uint64_t now_us;
    bool held;              /* the disk completes no write */
    struct list writes;     /* on the way to the disk */
    struct list loads;      /* on the way back */
    struct list sent;       /* messages, to itself too, oldest first */
    struct list seen;       /* those that the test has looked at */
    struct read_state read; /* test_engine_settle: the newest answer to a read */

    /* The disk. */
    struct hard_state hard;
    struct stop_sign signs[TEST_SIGNS_MAX];
    uint32_t signs_count;
    struct test_slot *slots; /* by index */
    uint64_t slots_count;
    uint64_t last;  /* highest entry */
    uint64_t whole; /* no gap up to here */
    struct log_pos state;   /* what the durable state has applied; the caller may raise it */
    struct log_pos trimmed; /* the slots up to here count as gone; the caller may raise it */
    struct test_written written;
};

/* Member `self` of 1..nodes, with an empty disk that takes no time. Time-outs of 100 ms, heartbeats
 * of 10 ms, unanswered messages are repeated after 30 ms. */
void test_engine_init(struct test_engine *e, const struct engine_ops *ops, uint32_t self,
                      uint32_t nodes);
/* Legal when all is zero, as it is afterwards. */
void test_engine_release(struct test_engine *e);

/* Puts an entry on the disk (a reference to the value is taken); what stands in a slot there. */
void test_engine_put(struct test_engine *e, const struct entry *entry);
struct test_slot test_engine_slot(const struct test_engine *e, uint64_t index);

/* What a start would find. The caller frees `entries` and `promises`; all else is borrowed. */
void test_engine_recover(struct test_engine *e, struct logstore_recovery *ret_found);

/* Starts from what the disk holds. A crash loses what is not durable, and all messages. */
void test_engine_start(struct test_engine *e);
void test_engine_crash(struct test_engine *e);

/* For callers that decide the order of events, as test_cluster does. Take fetches one output: it
 * keeps the write, the loads and the messages, and leaves reads and the commit index to the caller.
 * Due is when the disk completes something next (UINT64_MAX: never), done completes that. */
void test_engine_take(struct test_engine *e, struct ready *ret_ready);
uint64_t test_engine_disk_due(const struct test_engine *e);
void test_engine_disk_done(struct test_engine *e);

/* The write that test_engine_disk_done would complete, or NULL if it would complete a load. */
const struct log_write *test_engine_due_write(const struct test_engine *e);

/* How many writes are on their way to the disk. */
uint32_t test_engine_writes(const struct test_engine *e);

/* For tests with one engine: works until nothing moves. Its messages to itself come back, what is
 * chosen is applied, and the disk completes all that it may. */
void test_engine_settle(struct test_engine *e);

/* Lets time pass, ticking at each deadline, and settles. */
void test_engine_pass(struct test_engine *e, uint64_t us);

/* The engine gets a copy of this message, addressed to it, and settles. Errors: of
 * consensus_step. */
MUST_USE int test_engine_hear(struct test_engine *e, const struct message *m);

/* The oldest message of this type to this node (0: to any) that the test has not seen, or NULL.
 * Valid until the engine crashes or is released. */
const struct message *test_engine_sent(struct test_engine *e, enum message_type type, uint32_t to);

#endif

/*
 * one_engine.h - the words of tests that play the peers of one engine: node 1 of a few members.
 *
 *     start("raft", 3);
 *     hear(2, RAFT_HEARTBEAT, .epoch = 6);              node 2 says this
 *     assert_int_equal(status().leader, 2);
 *     const struct message *m = sent(RAFT_VOTE, 3);     what node 3 was sent; NULL: nothing
 *
 * Its disk completes each write at once, or while `e.held` is set with make_durable() only.
 */
#ifndef SYNOD_TESTS_SUPPORT_ONE_ENGINE_H
#define SYNOD_TESTS_SUPPORT_ONE_ENGINE_H

#include <stdlib.h>

#include "lab/support/entries.h"
#include "lab/small_cluster/test_engine.h"
#include "tests/support/test.h"

static struct test_engine e;

static inline int release(void **state)
{
    (void) state;
    test_engine_release(&e);
    return 0;
}
TEST_FIXTURE(NULL, release)

/* Makes the engine, not yet started, so that options can be changed. With SYNOD_TRACE in the
 * environment, it prints the engine's name, which tells scripts/contract whom a test judges. */
static inline void make(const char *engine, uint32_t nodes)
{
    if (getenv("SYNOD_TRACE") != NULL) {
        print_message("engine %s\n", engine);
    }
    test_engine_release(&e);
    test_engine_init(&e, engine_by_name(engine), 1, nodes);
}

/* Starts it from its disk; what it says first is forgotten. */
static inline void begin(void)
{
    test_engine_start(&e);
    test_engine_settle(&e);
    message_list_free(&e.sent);
}

static inline void start(const char *engine, uint32_t nodes)
{
    make(engine, nodes);
    begin();
}

/* A crash: what is not durable is lost. Then a new life. */
static inline void restart(void)
{
    test_engine_crash(&e);
    e.held = false;
    begin();
}

/* The message with these fields. WITH adds entries: WITH({index, epoch, command(42)}).
 * The other fields are 0, so a Paxos heartbeat is that of a peer without an accept queue, like the
 * template, and an answer counts as late unless the test echoes the number of the request. */
#define hear(node, name, ...)                                                                      \
    assert_ok(                                                                                     \
        test_engine_hear(&e, &(struct message){.from = (node), .type = MSG_##name, __VA_ARGS__}))
#define WITH(...)                                                                                  \
    .entries = (struct entry[]){__VA_ARGS__},                                                      \
    .entries_count = sizeof((struct entry[]){__VA_ARGS__}) / sizeof(struct entry)

/* The value of a command below 1000, the same one each time; 0: a no-op. */
static inline struct value *command(uint64_t number)
{
    static struct value *made[1000];
    made[number] = made[number] == NULL ? value_numbered(number, 8) : made[number];
    return made[number];
}

/* The oldest such message to this node (0: to any) that was not looked at yet, or NULL; how many
 * there are. */
#define sent(name, to) test_engine_sent(&e, MSG_##name, (to))
#define sent_count(name) count_of(MSG_##name)

static inline uint32_t count_of(enum message_type type)
{
    uint32_t count = 0;
    LIST_FOR_EACH(&e.sent, node) {
        count += list_entry(node, struct message, node)->type == (uint8_t) type ? 1 : 0;
    }
    return count;
}

static inline void forget_sent(void)
{
    message_list_free(&e.sent);
}

static inline struct consensus_status status(void)
{
    struct consensus_status status;
    consensus_status(e.consensus, &status);
    return status;
}

static inline void pass(uint64_t us)
{
    test_engine_pass(&e, us);
}

/* All that was written so far becomes durable. */
static inline void make_durable(void)
{
    bool held = e.held;
    e.held = false;
    test_engine_settle(&e);
    e.held = held;
}

/* `count` commands from this one on, within one turn. */
static inline int propose_many(uint64_t first, uint32_t count)
{
    int err = OK;
    for (uint32_t i = 0; i < count && err == OK; i++) {
        err = consensus_propose(e.consensus, command(first + i));
    }
    test_engine_settle(&e);
    return err;
}

static inline int propose(uint64_t number)
{
    return propose_many(number, 1);
}

/* The answer comes to e.read. */
static inline int ask_read(uint64_t ctx)
{
    int err = consensus_read(e.consensus, ctx);
    test_engine_settle(&e);
    return err;
}

/* The command in a slot of the log, 0 for a no-op; UINT64_MAX when there is none. */
static inline uint64_t command_at(uint64_t index)
{
    const struct slot *s = log_slot(e.log, index);
    return s == NULL || s->state == SLOT_EMPTY ? UINT64_MAX : value_number(s->value);
}

#endif

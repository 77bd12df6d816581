/*
 * fuzz_replica.c - a replica whose peers send anything of its own messages: forwarded commands, the
 * answers to them, gossip.
 *
 * The input is a program: such messages, client calls, changes of the leader, values chosen, time.
 * The replica may stop with one of the errors that are meant for it, and must not die.
 *
 * run-tests: 8000 inputs
 */

#include "tests/fuzz/fuzz.h"

#include "base/assert.h"
#include "kv/state/session/session.h"
#include "tests/support/test_replica.h"

enum { STEPS_MAX = 100 };

/* A small number, or one of the largest that proto/wire_peer lets through. */
static uint64_t index_of(struct fuzz_input *in)
{
    uint8_t b = fuzz_next(in);
    return b < 128 ? b : LOG_INDEX_MAX - (b - 128u);
}

static uint64_t number(struct fuzz_input *in)
{
    uint8_t b = fuzz_next(in);
    return b < 128 ? b : UINT64_MAX - (b - 128u);
}

/* A batch of one command of this node: a put, or what is none. */
static struct value *batch(struct fuzz_input *in, uint32_t from)
{
    uint8_t shape = fuzz_next(in);
    const struct command command = {
        .tag = (shape & 1) != 0 ? fuzz_next(in) : TAG_PUT,
        .session = (shape & 2) != 0 ? number(in) : session_of_node(from, 1),
        .sequence = number(in),
        .payload = (shape & 4) != 0 ? bytes_str("\xff") : bytes_str("\x0a\x01k"),
    };
    struct value_builder b;
    value_builder_init(&b, 100, 1);
    int err = value_builder_add(&b, &command);
    ASSERT(err == OK);
    struct value *value = (shape & 8) != 0 ? value_new_noop() : value_builder_detach(&b);
    value_builder_release(&b);
    return value;
}

static int receive(struct fuzz_input *in)
{
    uint8_t kind = fuzz_next(in);
    struct message m = {.type = (uint8_t) (MSG_REPLICA_FORWARD + kind % 3),
                        .from = 2 + kind / 4 % 2,
                        .reject = (kind & 16) != 0};
    struct entry entry = {.index = 1, .epoch = 1};
    m.epoch = number(in);
    m.ctx = number(in);
    m.hint.index = index_of(in);
    m.applied = index_of(in);
    m.hash_index = index_of(in);
    m.hash = number(in);
    if (m.type == MSG_REPLICA_FORWARD) {
        entry.value = batch(in, m.from);
        m.entries = &entry;
        m.entries_count = 1;
    }
    int err = node_hear_in((struct envelope){.from_incarnation = 1}, &m);
    value_unref(entry.value);
    return err;
}

/* What ended the replica; OK: nothing. */
static int step(struct fuzz_input *in, uint64_t call)
{
    uint8_t op = fuzz_next(in);
    switch (op % 8) {
    case 0:
        node_pass((uint64_t) (op / 8 + 1) * node.options.retry_us);
        break;
    case 1:
        ERR_IGNORE(node_put_until(call, "k", node.now_us + 10 * node.options.retry_us));
        node_turn();
        break;
    case 2:
        node_lead(op < 128 ? NODE_SELF : 2 + op / 8 % 2);
        node_turn();
        break;
    case 3:
        if (node.engine.chosen < node.engine.proposed_count) {
            node_choose_next();
        }
        break;
    case 4:
        ERR_IGNORE((int) node_store_write()); /* 0: there was none */
        break;
    default:
        return receive(in);
    }
    return node.take_err;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = {data, size};
    node_make(&scripted_leader_ops, 3);
    node_start();
    int err = OK;
    for (uint64_t i = 1; i <= STEPS_MAX && in.left > 0 && err == OK; i++) {
        err = step(&in, i);
        if (node.engine.proposed_count > NODE_MAX / 2) {
            break; /* each step may propose all batches again */
        }
    }
    ASSERT(err == OK || err == ERR_DIVERGED); /* no command that a peer sends stops a node */
    node_end();
    return 0;
}

/*
 * fuzz_consensus.c - an engine among peers that send anything, and afterwards the truth.
 *
 * The first byte chooses the engine, its options, the size of the group and its history. The rest
 * is a program: messages in the name of the other members, with numbers that are right, nearly
 * right or absurd, as far as proto/wire_peer lets them through; time, proposals, reads, restarts, a
 * stuck disk, a new configuration. No assertion may fail meanwhile. Then the other members run and
 * send what their engines do, and the group must serve again, the node under test included.
 *
 * run-tests: 4000 inputs
 */

#include "tests/fuzz/fuzz.h"

#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/support/entries.h"
#include "lab/small_cluster/test_cluster.h"
#include "proto/wire_peer.h"

enum {
    TESTED = 1, /* the node under test; all others are played by the input */
    WINDOW = 64,
    ARENA_MAX = 1 << 20,
    ELECTION_US = 100000,
    LIES_US = 20 * ELECTION_US,      /* for so long the program runs at most */
    PATIENCE_US = 100 * ELECTION_US, /* until then the group must serve again */
};

struct forge {
    struct fuzz_input in;
    struct test_cluster *net;
    const struct engine_ops *engine;
    uint32_t nodes;
    uint64_t command;
    struct arena arena;
    /* by node: what the tested one said to it last; without values */
    struct message said[TEST_NODES_MAX + 1];
};

/* A byte names one of the numbers, and a step beside it. */
static uint64_t beside(uint8_t byte, const uint64_t *numbers, size_t count)
{
    static const uint64_t steps[] = {0, 1, 2, UINT64_MAX};
    return numbers[byte / 4 % count] + steps[byte % 4];
}

static uint64_t index_of(struct forge *f, uint32_t from)
{
    struct consensus_status status = test_cluster_status(f->net, TESTED);
    const struct message *said = &f->said[from];
    const uint64_t numbers[] = {
        0,
        status.commit,
        status.last,
        said->pos.index,
        said->last,
        status.commit + WINDOW / 2,
        status.commit + WINDOW,
        UINT64_C(1) << 32,
        UINT64_C(1) << 60,
        UINT64_C(1) << 62,
        UINT64_C(1) << 63,
        UINT64_MAX,
    };
    return beside(fuzz_next(&f->in), numbers, ARRAY_SIZE(numbers));
}

static uint64_t epoch_of(struct forge *f, uint32_t from)
{
    struct consensus_status status = test_cluster_status(f->net, TESTED);
    const struct message *said = &f->said[from];
    uint64_t round = ballot_round(status.epoch);
    const uint64_t numbers[] = {
        0,
        status.epoch,
        said->epoch,
        said->hint.epoch,
        round << BALLOT_NODE_BITS | from,
        (round + 1) << BALLOT_NODE_BITS | from,
        (round + 2) << BALLOT_NODE_BITS | TESTED,
        UINT64_C(1) << 32 | from,
        UINT64_C(1) << 48 | from,
        UINT64_C(1) << 63,
        UINT64_MAX - NODE_ID_MAX + from,
        UINT64_MAX,
    };
    return beside(fuzz_next(&f->in), numbers, ARRAY_SIZE(numbers));
}

static void add_entries(struct forge *f, struct message *m)
{
    uint8_t shape = fuzz_next(&f->in);
    uint32_t count = shape % 8 == 7 ? 2 * WINDOW : shape % 8;
    uint64_t index = index_of(f, m->from);
    uint64_t epoch = epoch_of(f, m->from);
    for (uint32_t i = 0; i < count && index != 0; i++) {
        struct value *v = (shape & 8) != 0 ? value_new_noop() : value_numbered(index, 8);
        const struct entry entry = {index, epoch, v};
        message_add_entry(m, &entry);
        value_unref(v);
        index = index > UINT64_MAX - 3 ? 0 : index + ((shape & 16) != 0 && i % 2 == 1 ? 3 : 1);
        epoch += (shape & 32) != 0 ? 1 : 0;
    }
}

/* The message as it comes out of the other end; NULL when proto/wire_peer refuses it. Takes m. */
static struct message *through_wire(struct forge *f, struct message *m)
{
    const struct envelope envelope = {.from_incarnation = 1};
    struct envelope same;
    struct message *out = NULL;
    struct buf body;
    buf_init(&body, ARENA_MAX);
    int err = wire_peer_encode(m, &envelope, &body);
    ASSERT(err == OK);
    for (uint32_t i = 0; i < m->entries_count; i++) {
        err = buf_append_bytes(&body, m->entries[i].value->bytes);
        ASSERT(err == OK);
    }
    message_free(m);
    struct blob *blob = blob_copy(buf_bytes(&body));
    arena_reset(&f->arena);
    err = wire_peer_decode(blob, &f->arena, &out, &same);
    blob_unref(blob);
    buf_release(&body);
    return err == OK ? out : NULL;
}

/* A message in the name of another member; `across`: of one under the other of two configurations.
 */
static void forge(struct forge *f, bool across)
{
    uint32_t drawn = fuzz_next(&f->in);
    uint8_t who = fuzz_next(&f->in);
    bool raft = engine_number(f->engine) == ENGINE_RAFT;
    uint32_t first = raft ? MSG_RAFT_PREVOTE : MSG_PAXOS_PREPARE;
    uint32_t last = raft ? MSG_RAFT_COMMIT : MSG_PAXOS_TIMEOUT_NOW;
    uint32_t from = TESTED + 1 + who % (f->nodes - 1);
    uint8_t type =
        (uint8_t) (across ? MSG_STOP_SIGN + drawn % 3 : first + drawn % (last + 1 - first));
    if (strcmp(message_name(type), "unknown") == 0) {
        return; /* the numbers have gaps; proto/wire_peer refuses what is in them */
    }
    struct message *m = message_new((enum message_type) type, TESTED);
    consensus_stamp(f->net->nodes[TESTED].engine.consensus, m);
    if (across) {
        m->stamp = (struct stamp){.number = m->stamp.number == 0 ? 1 : 0};
    }
    m->from = from;
    m->reject = (who & 128) != 0;
    m->epoch = epoch_of(f, from);
    m->pos.index = index_of(f, from);
    m->pos.epoch = epoch_of(f, from);
    m->last = index_of(f, from);
    m->commit = index_of(f, from);
    m->hint.index = index_of(f, from);
    m->hint.epoch = epoch_of(f, from);
    uint8_t ctx = fuzz_next(&f->in);
    m->ctx = ctx < 128 ? f->said[from].ctx : ctx == 255 ? UINT64_MAX : ctx - 128u;
    uint8_t seen = fuzz_next(&f->in);
    m->seen = seen < 128 ? seen : UINT64_MAX << (seen & 7);
    m->write_age_us = (who & 64) != 0 ? UINT64_MAX : 0;
    add_entries(f, m);
    m = through_wire(f, m);
    if (m != NULL) {
        test_cluster_inject(f->net, m);
        test_cluster_run(f->net, 1000); /* it arrives */
    }
}

static bool listen(void *ctx, const struct message *m)
{
    struct forge *f = ctx;
    if (m->from == TESTED) {
        f->said[m->to] = *m;
    }
    return true;
}

static void others_crash(struct forge *f)
{
    for (uint32_t i = 1; i <= f->nodes; i++) {
        if (i != TESTED) {
            test_cluster_crash(f->net, i);
        }
    }
}

/* The other members live for a while, with the tested node or without it. */
static void others_run(struct forge *f, uint64_t us, bool apart)
{
    if (apart) {
        test_cluster_isolate(f->net, TESTED);
    }
    test_cluster_start(f->net);
    if (apart) {
        ERR_IGNORE(
            test_cluster_submit(f->net, us, ++f->command)); /* if there is a leader by then */
    }
    test_cluster_run(f->net, us);
    others_crash(f);
    test_cluster_heal(f->net);
}

static void step(struct forge *f)
{
    uint64_t ctx;
    uint8_t op = fuzz_next(&f->in);
    switch (op % 16) {
    case 0:
        test_cluster_run(f->net, (uint64_t) (op / 16 + 1) * ELECTION_US / 8);
        break;
    case 1:
        ERR_IGNORE(test_cluster_propose(f->net, TESTED, ++f->command)); /* busy, perhaps */
        break;
    case 2:
        ERR_IGNORE(test_cluster_read(f->net, TESTED, &ctx));
        break;
    case 3:
        f->net->nodes[TESTED].engine.held = op >= 128;
        break;
    case 4:
        test_cluster_restart(f->net, TESTED);
        break;
    case 5:
        if (op >= 128) {
            const struct change renew = {.engine = engine_number(f->engine)};
            ERR_IGNORE(test_cluster_change(f->net, TESTED, &renew)); /* once at most */
        }
        consensus_loaded(f->net->nodes[TESTED].engine.consensus, op / 16, ERR_COMPACTED, NULL, 0);
        break;
    case 6:
    case 7:
        others_run(f, (uint64_t) (op / 16 + 1) * ELECTION_US / 4, op % 16 == 7);
        break;
    default:
        forge(f, op >= 224);
        break;
    }
}

/* Is a read of the tested node answered, with an index that it reaches? */
static bool reads(struct forge *f)
{
    uint64_t ctx;
    uint64_t index = 0;
    int err = test_cluster_read(f->net, TESTED, &ctx);
    test_cluster_run(f->net, ELECTION_US);
    return err == OK && test_cluster_read_result(f->net, ctx, &index) == OK &&
           index <= test_cluster_status(f->net, TESTED).applied;
}

/* Is a new command applied on all nodes that run, and read at the tested one, within so long? */
static bool serves(struct forge *f, uint32_t running)
{
    uint64_t end_us = f->net->now_us + PATIENCE_US;
    while (f->net->now_us < end_us) {
        f->command++;
        if (test_cluster_submit(f->net, ELECTION_US, f->command) == OK &&
            test_cluster_run_to_applied(f->net, 5 * ELECTION_US, f->command, running) && reads(f)) {
            return true;
        }
    }
    return false;
}

/* Was the tested node told that something is chosen which no quorum has on disk? Then its log is
 * wrong for ever and may hold up the others; that the replicas find out by comparing their states.
 */
static bool deceived(struct forge *f)
{
    struct consensus_status status = test_cluster_status(f->net, TESTED);
    for (uint64_t i = 1; i <= status.commit; i++) {
        const struct entry own = test_engine_slot(&f->net->nodes[TESTED].engine, i).entry;
        uint32_t have = 0;
        for (uint32_t node = 1; node <= f->nodes; node++) {
            const struct entry other = test_engine_slot(&f->net->nodes[node].engine, i).entry;
            have += own.value != NULL && other.value != NULL && own.value->crc == other.value->crc;
        }
        if (have <= f->nodes / 2) {
            return true;
        }
    }
    return false;
}

static struct test_cluster *cluster_new(const struct forge *f, bool textbook)
{
    struct test_cluster_options o;
    test_cluster_options_init(&o, f->engine, f->nodes, 1);
    o.consensus.election_us = ELECTION_US;
    o.consensus.heartbeat_us = ELECTION_US / 3;
    o.consensus.pre_vote = !textbook;
    o.consensus.check_quorum = !textbook;
    o.consensus.quorum_connected = !textbook;
    o.consensus.inflight_max = 8;
    o.consensus.reads_max = 8;
    o.consensus.message_bytes_max = 256;
    o.delay_min_us = 1000;
    o.delay_max_us = 1000;
    o.memory_max = 1024;
    o.slots_max = WINDOW;
    return test_cluster_new(&o);
}

/* The group has served before, or the tested node begins alone. */
static void begin(struct forge *f, bool history)
{
    f->net->filter = listen;
    f->net->filter_ctx = f;
    if (!history) {
        test_cluster_start_node(f->net, TESTED);
        return;
    }
    test_cluster_start(f->net);
    bool served = serves(f, f->nodes);
    ASSERT(served);
    others_crash(f);
}

/* All tell the truth from now on; one of them may be down. */
static void end(struct forge *f, bool one_down)
{
    f->net->nodes[TESTED].engine.held = false;
    test_cluster_run(f->net, ELECTION_US / 10); /* what it was told is on disk */
    bool excused = deceived(f);
    test_cluster_start(f->net);
    if (one_down) {
        test_cluster_crash(f->net, f->nodes);
    }
    bool served = serves(f, one_down ? f->nodes - 1 : f->nodes);
    ASSERT(served || excused);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct forge f = {.in = {data, size}};
    uint8_t kind = fuzz_next(&f.in);
    f.engine = engine_at(kind % 4 % 3);
    f.nodes = (kind & 8) == 0 ? 3 : 5;
    f.net = cluster_new(&f, (kind & 64) != 0);
    arena_init(&f.arena, 4096, ARENA_MAX);
    begin(&f, (kind & 16) != 0);
    uint64_t end_us = f.net->now_us + LIES_US;
    while (f.in.left > 0 && f.net->now_us < end_us) {
        step(&f);
    }
    end(&f, (kind & 32) != 0);
    test_cluster_free(f.net);
    arena_release(&f.arena);
    return 0;
}

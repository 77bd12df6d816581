/*
 * read_ahead.c - see read_ahead.h.
 */
#include "kv/state/mvcc/read_ahead.h"

#include "kv/state/mvcc/mvcc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

/* These bound the work of one guess. */
enum { DECODED_BYTES_MAX = 4 << 20, STEPS_MAX = 16 * READ_AHEAD_MAX };

static void want_value(struct mvcc *m, struct bytes key)
{
    struct read_ahead *a = &m->ahead;
    struct index_item item;
    struct row_record record;
    if (a->count < READ_AHEAD_MAX && index_get(m->index, key, INDEX_LATEST, &item) &&
        a->bytes + item.weight <= READ_AHEAD_BYTES_MAX && read_ahead_find(a, item.mod) == NULL &&
        mvcc_record(m, item.mod, &record) == ERR_AGAIN) {
        a->revisions[a->count] = item.mod;
        a->rows[a->count++] = NULL;
        a->bytes += item.weight;
    }
}

static void want_for_put(struct mvcc *m, const Api__PutRequest *put)
{
    if (put->ignore_value) {
        want_value(m, PB_BYTES(put->key));
    }
}

/* Assumes that the transaction succeeds, and leaves out ranges and nested transactions. */
static void want_for_txn(struct mvcc *m, const Api__TxnRequest *txn)
{
    for (size_t i = 0; i < txn->n_compare; i++) {
        const Api__Compare *c = txn->compare[i];
        if (c->target == API__COMPARE__COMPARE_TARGET__VALUE && c->range_end.len == 0) {
            want_value(m, PB_BYTES(c->key));
        }
    }
    for (size_t i = 0; i < txn->n_success; i++) {
        if (txn->success[i]->request_case == API__REQUEST_OP__REQUEST_REQUEST_PUT) {
            want_for_put(m, txn->success[i]->request_put);
        }
    }
}

void read_ahead_plan(struct state *s, const struct command *next, uint32_t count)
{
    struct mvcc *m = s->mvcc;
    size_t bytes = 0;
    size_t steps = 0;
    if (s->task.stage != TASK_NONE) {
        return; /* A request that takes many steps would repeat the guess in each of them. */
    }
    read_ahead_clear(&m->ahead);
    for (uint32_t i = 0; i < count && bytes < DECODED_BYTES_MAX && steps < STEPS_MAX; i++) {
        struct command c = next[i];
        struct request request;
        (void) command_open(&c); /* Permissions are checked when the request runs. */
        arena_reset(&s->arena);
        bytes += c.payload.size;
        if ((c.tag != TAG_TXN && c.tag != TAG_PUT) ||
            request_decode(c.tag, c.payload, UINT32_MAX, &s->arena, &request) != OK) {
            continue;
        }
        if (c.tag == TAG_PUT) {
            want_for_put(m, (const Api__PutRequest *) request.message);
        } else {
            const Api__TxnRequest *txn = (const Api__TxnRequest *) request.message;
            want_for_txn(m, txn);
            steps += txn->n_compare + txn->n_success + txn->n_failure;
        }
    }
    mvcc_wanted_settle(m);
}

struct blob **read_ahead_find(struct read_ahead *a, struct revision revision)
{
    for (uint32_t i = 0; i < a->count; i++) {
        if (revision_compare(a->revisions[i], revision) == 0) {
            return &a->rows[i];
        }
    }
    return NULL;
}

void read_ahead_clear(struct read_ahead *a)
{
    for (; a->count > 0; a->count--) {
        blob_unref(a->rows[a->count - 1]);
    }
    a->bytes = 0;
}

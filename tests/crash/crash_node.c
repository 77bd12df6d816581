/*
 * crash_node.c - a whole data directory under crashes, while snapshots come to it.
 */

#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/mem.h"
#include "consensus/consensus.h"
#include "kv/datadir/node_data.h"
#include "kv/disk/store_kind.h"
#include "tests/crash/crash_points.h"
#include "tests/support/test_state.h"

static const struct membership members = {.count = 2, .ids = {1, 2}};

static int open_key(void *ctx, const char *path, bool create, struct node_key *ret_key,
                    struct error *error)
{
    (void) ctx;
    (void) path;
    (void) create;
    (void) error;
    *ret_key = (struct node_key){{1}};
    return OK;
}

int crash_node_open(const struct crash_target *t, const char *path, bool create,
                    struct crash_store *ret_store, struct error *error)
{
    struct node_data data;
    const struct node_data_options options = {
        .dir = path,
        .log_store = t->rows,
        .state_store = store_persists(t->rows) ? store_of_states() : t->rows,
        .log_write_buffer = t->write_buffer_size,
        .identity = &(struct identity) {.node = 2, .engine = t->engine, .name = "crashes"},
        .members = &members,
        .machine = &(struct state_options) {.sessions_max = 4},
        .create = create,
        .open_key = open_key,
    };
    struct error unread = {0};
    int rc = node_data_open(&options, &data, error != NULL ? error : &unread);
    if (rc == OK) {
        ASSERT(access(data.spare_path, F_OK) != 0);
        *ret_store = (struct crash_store){.log = data.log, .node = xmemdup(&data, sizeof data)};
    }
    return rc;
}

static int run(struct node_data *data, struct snapshot_job job)
{
    struct error error = {0};
    node_snapshot_run(data, &job, &error);
    ASSERT(job.err == OK || (err_is_fatal(job.err) && error.code != OK));
    value_unref(job.chunk);
    state_free(job.state);
    return job.err;
}

/* The state at this index, in two chunks. */
static int receive(struct node_data *data, uint64_t index)
{
    struct snapshot_job job = {.kind = SNAPSHOT_WRITE};
    test_state_begin(0);
    while (state_applied(test.s) < index) {
        (void) put("key", "value");
    }
    settle();
    job.chunk = chunk_of(0, 2);
    int rc = run(data, job);
    if (rc == OK) {
        job.chunk = chunk_of(2, test.rows_count);
        job.last = true;
        rc = run(data, job);
    }
    return rc;
}

static int install(struct node_data *data, struct log_pos pos, bool across)
{
    struct log_write *w = log_write_new();
    w->snapshot = xcalloc(1, sizeof *w->snapshot);
    w->snapshot->pos = pos;
    w->hard_set = true;
    w->hard = (struct hard_state){.epoch = pos.epoch, .commit = pos.index};
    for (uint32_t number = 1; across && number <= 2; number++) {
        const struct configuration next = {.number = number,
                                           .engine = ENGINE_PAXOS,
                                           .members = members};
        uint8_t bytes[CONFIGURATION_SIZE_MAX];
        struct value *value = value_new_config(bytes_of(bytes, configuration_encode(&next, bytes)));
        const struct stop_sign sign = {.index = number, .epoch = w->hard.epoch, .value = value};
        snapshot_label_add(w->snapshot, &sign);
        value_unref(value);
        w->hard.epoch = epoch_first(number); /* recovery now misses a stop-sign that is not there */
        w->truncate_from = pos.index + 1;
    }
    int rc = logstore_write(data->log, (const struct log_write *const *) &w, 1);
    log_write_free(w);
    return rc == OK ? run(data, (struct snapshot_job){.kind = SNAPSHOT_SWITCH}) : rc;
}

int crash_node_apply(struct crash_store *s, uint32_t op, struct crash_place *at)
{
    const struct log_pos pos = {.index = at->trimmed + 3, .epoch = at->serial};
    int rc = receive(s->node, pos.index);
    if (rc == OK && op == CRASH_OP_DISCARD) {
        rc = run(s->node, (struct snapshot_job){.kind = SNAPSHOT_DISCARD});
    } else if (rc == OK && op != CRASH_OP_RECEIVE) {
        rc = install(s->node, pos, op == CRASH_OP_ACROSS);
        at->trimmed = pos.index;
        at->last = op == CRASH_OP_ACROSS ? pos.index : u64_max(at->last, pos.index);
    }
    if (rc != OK) { /* as the server stops */
        node_snapshot_abandon(s->node);
        crash_store_close(s);
    }
    return rc;
}

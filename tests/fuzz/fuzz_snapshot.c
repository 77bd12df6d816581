/*
 * fuzz_snapshot.c - a peer that sends any chunks as its snapshot.
 *
 * Byte 0 says how many rows a chunk has. Bytes 1 to 4 change the framing of one chunk, and the rest
 * changes the rows. The snapshot is refused, or the node can start on it and pass it on.
 */
#include "tests/fuzz/fuzz.h"

#include "base/assert.h"
#include "base/mem.h"
#include "kv/datadir/node_data.h"
#include "tests/support/damaged_rows.h"

static struct snapshot_job run(struct node_data *node, struct snapshot_job job)
{
    node_snapshot_run(node, &job, NULL);
    return job;
}

/* Gives the receiver's state; NULL: it has refused. */
static struct state *transfer(struct node_data *from, struct node_data *to, struct bytes how)
{
    struct snapshot_job read = {.kind = SNAPSHOT_READ, .peer = 1, .bytes_max = how.data[0] * 8u};
    struct snapshot_job written = {0};
    ASSERT(run(from, (struct snapshot_job){.kind = SNAPSHOT_OPEN, .peer = 1}).err == OK);
    for (uint8_t i = 1; !read.last && written.err == OK; i++) {
        read = run(from, read);
        if (read.err != OK) {
            break; /* no row is left */
        }
        struct blob *bytes = blob_copy(read.chunk->bytes);
        if (i == how.data[1]) {
            bytes->data[how.data[2] % bytes->size] ^= how.data[3];
            bytes->size -= how.data[4] % bytes->size;
        }
        struct value *chunk = value_new_chunk(blob_bytes(bytes));
        written =
            run(to,
                (struct snapshot_job){.kind = SNAPSHOT_WRITE, .chunk = chunk, .last = read.last});
        ASSERT(written.err == OK || written.err == ERR_MALFORMED);
        value_unref(chunk);
        value_unref(read.chunk);
        blob_unref(bytes);
    }
    return written.state;
}

static void scan(struct node_data *node, const struct state *s)
{
    struct snapshot_job job = {.kind = SNAPSHOT_SCAN, .view = 1, .scan = scan_begin(s, 0)};
    ASSERT(run(node, (struct snapshot_job){.kind = SNAPSHOT_OPEN, .view = 1}).err == OK);
    while (!job.last) {
        job = run(node, job);
        ASSERT(job.err == OK);
    }
    ASSERT(job.scan.state_hash == state_hash(s));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = {data, size};
    const struct bytes how = fuzz_bytes(&in, 5);
    if (how.size < 5) {
        return 0;
    }
    struct node_data from = {.state = damaged_state_rows(&in)};
    struct node_data to = {.state_store = store_by_name("memory"),
                           .machine_options = {.sessions_max = 4},
                           .state_path = xstrdup("state"),
                           .spare_path = xstrdup("state2")};
    struct state *s = transfer(&from, &to, how);
    ASSERT(s != NULL || size > how.size || how.data[1] != 0);
    if (s != NULL) {
        struct state *again = NULL;
        ASSERT(run(&to, (struct snapshot_job){.kind = SNAPSHOT_SWITCH}).err == OK);
        ASSERT(damaged_state_restore(to.state, &again) == OK);
        ASSERT(state_hash(again) == state_hash(s));
        scan(&to, s);
        state_free(again);
    }
    state_free(s);
    node_data_close(&from);
    node_data_close(&to);
    return 0;
}

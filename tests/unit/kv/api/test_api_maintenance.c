/*
 * test_api_maintenance.c - HashKV and Snapshot as a gRPC client sees them, over real rows.
 */
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

#include "tools/client/client.h"
#include "kv/datadir/node_data.h"
#include "kv/state/rows.h"
#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_api.h"

#define SNAPSHOT "/etcdserverpb.Maintenance/Snapshot"

enum { LARGE = 300000, TXNS = 250 };

static struct node_data data;
static struct buf file;

static int setup(void **state)
{
    (void) state;
    front_make(1);
    node.options.flush_us = 60000000;
    node.options.flush_operations = UINT32_MAX;
    front_start();
    data = (struct node_data){.state = node.state};
    buf_init(&file, SIZE_MAX);
    return 0;
}

static int teardown(void **state)
{
    (void) state;
    node_snapshot_close(&data);
    buf_release(&file);
    front_end();
    return 0;
}

TEST_FIXTURE(setup, teardown)

/* Returns the job's error; a fatal one ends a node. */
static int job_do(void)
{
    struct snapshot_job *job = list_entry(list_pop_front(&node.jobs), struct snapshot_job, node);
    node_snapshot_run(&data, job, NULL);
    int err = job->err;
    if (err == OK) {
        replica_snapshot_done(node.replica, job);
    } else {
        snapshot_job_free(job);
    }
    return err;
}

static void settle(void)
{
    for (front_settle(); !list_empty(&node.jobs); front_settle()) {
        assert_ok(job_do());
    }
}

static uint32_t views_open(void)
{
    uint32_t count = 0;
    for (size_t i = 0; i < ARRAY_SIZE(data.views); i++) {
        count += data.views[i].rows != NULL;
    }
    return count;
}

static void call(const char *path, const void *request)
{
    struct front_call *c = front_unary(path, request);
    front_settle();
    assert_int_equal(c->status, GRPC_OK);
}

static struct front_call *hash_ask(int64_t revision)
{
    return front_unary(CLIENT_HASH_KV,
                       API_NEW(HashKVRequest, hash_kvrequest, .revision = revision));
}

static const Api__HashKVResponse *hash_of(struct front_call *c)
{
    settle();
    assert_int_equal(c->status, GRPC_OK);
    assert_int_equal(views_open(), 0);
    return front_take(c, &api__hash_kvresponse__descriptor);
}

static uint32_t hash(int64_t revision)
{
    return hash_of(hash_ask(revision))->hash;
}

/* Up to revision 6. */
static void write_history(void)
{
    call(CLIENT_PUT, API_PUT("a", "1"));
    call(CLIENT_PUT, API_PUT("b", ""));
    call(CLIENT_PUT, API_PUT("a", "2"));
    call(CLIENT_DELETE, API_DELETE("a", API_TO("c")));
    call(CLIENT_PUT, API_PUT("c", "3"));
}

/* The numbers are those of etcd 3.7.4. */
TEST(test_api_unknown_path_is_named)
{
    struct front_call *call = front_open("/a.B/C");
    front_settle();
    assert_int_equal(call->status, GRPC_UNIMPLEMENTED);
    assert_string_equal(call->text, "unknown service or method /a.B/C");
}

TEST(test_api_hash_is_that_of_etcd_until_a_compaction)
{
    assert_int_equal(hash(0), 1084519789);
    write_history();
    const Api__HashKVResponse *r = hash_of(hash_ask(0));
    assert_int_equal(r->hash, 3270705889);
    assert_int_equal(r->hash_revision, 6);
    assert_int_equal(r->compact_revision, -1);
    r = hash_of(hash_ask(3));
    assert_int_equal(r->hash, 2496657716);
    assert_int_equal(r->hash_revision, 3);
    assert_int_equal(r->header->revision, 6);
}

TEST(test_api_hash_refuses_compacted_and_future_revisions)
{
    write_history();
    call(CLIENT_COMPACT, API_COMPACT(4));
    struct front_call *old = hash_ask(3);
    struct front_call *future = hash_ask(7);
    assert_int_equal(hash_of(hash_ask(4))->compact_revision, 4);
    assert_string_equal(old->text, "etcdserver: mvcc: required revision has been compacted");
    assert_string_equal(future->text, "etcdserver: mvcc: required revision is a future revision");
}

TEST(test_api_hash_does_not_depend_on_how_far_the_sweep_is)
{
    for (uint16_t i = 0; i < 2 * TXNS; i++) {
        uint16_t keys[4][2] = {{i % TXNS, 0}, {i % TXNS, 1}, {i % TXNS, 2}, {i % TXNS, 3}};
        call(CLIENT_TXN, API_TXN(API_THEN(API_OP(API_PUT(bytes_of(keys[0], 4), "v")),
                                          API_OP(API_PUT(bytes_of(keys[1], 4), "v")),
                                          API_OP(API_PUT(bytes_of(keys[2], 4), "v")),
                                          API_OP(API_PUT(bytes_of(keys[3], 4), "v")))));
    }
    (void) front_unary(CLIENT_COMPACT, API_COMPACT(2 * TXNS));
    (void) front_turn();
    struct front_call *early = hash_ask(0);
    while (list_empty(&node.jobs)) {
        (void) front_turn();
    }
    assert_ok(job_do());
    uint32_t first = hash_of(early)->hash;
    front_pass(node.options.flush_us);
    assert_int_equal(first, hash(0));
}

static void overwrite(struct revision revision, struct blob *row)
{
    uint8_t key[STATE_ROW_KEY_SIZE];
    struct store_batch *batch = store_batch_new();
    state_row_key(revision, key);
    store_batch_put(batch, bytes_of(key, sizeof key), blob_bytes(row));
    assert_ok(store_write(node.state, batch, true));
    store_batch_free(batch);
}

TEST(test_api_hash_reads_the_disk_and_not_the_cache)
{
    const struct revision first = {2, 0};
    const struct row_record other = {.key = bytes_str("a"),
                                     .create = 2,
                                     .version = 1,
                                     .value = bytes_str("7")};
    write_history();
    uint32_t sound = hash(0);
    struct blob *row = blob_new(row_record_size(&other));
    (void) row_record_write(first, &other, row->data);
    overwrite(first, row);
    assert_int_not_equal(hash(0), sound);
    row->data[row->size - 1] ^= 1;
    overwrite(first, row);
    blob_unref(row);
    (void) hash_ask(0);
    front_settle();
    assert_ok(job_do());
    front_settle();
    assert_int_equal(job_do(), ERR_UNREADABLE);
}

static void write_large(void)
{
    static const uint8_t value[LARGE];
    for (uint32_t i = 0; i < 5; i++) {
        call(CLIENT_PUT, API_PUT("large", bytes_of(value, LARGE - i)));
    }
}

static struct front_call *snapshot_ask(void)
{
    return front_unary(SNAPSHOT, API_NEW(SnapshotRequest, snapshot_request));
}

/* Of a client that has stopped reading. */
static struct front_call *snapshot_stalled(void)
{
    struct front_call *c = snapshot_ask();
    grpc_hold(front.client, c->id, true);
    settle();
    return c;
}

/* Into `file`, without the checksum. */
static void download(struct front_call *c)
{
    uint8_t sum[SHA256_DIGEST_LENGTH];
    const Api__SnapshotResponse *r;
    uint64_t size = 0;
    grpc_hold(front.client, c->id, false);
    settle();
    assert_int_equal(c->status, GRPC_OK);
    do {
        r = front_take(c, &api__snapshot_response__descriptor);
        assert_ok(buf_append_bytes(&file, PB_BYTES(r->blob)));
        size = size != 0 ? size : file.size + r->remaining_bytes;
        assert_int_equal(file.size + r->remaining_bytes, size);
        assert_true(r->blob.len == 32768 || r->remaining_bytes == 0);
    } while (r->remaining_bytes > 0);
    assert_int_equal(size % 512, 0);
    r = front_take(c, &api__snapshot_response__descriptor);
    assert_true(bytes_equal(PB_BYTES(r->blob), bytes_of(SHA256(file.data, size, sum), sizeof sum)));
    assert_null(front_take(c, &api__snapshot_response__descriptor));
    assert_int_equal(views_open(), 0);
}

static uint64_t head_number(const char *name, int base)
{
    const char *line = strstr((const char *) file.data, name);
    assert_non_null(line);
    return strtoull(line + strlen(name), NULL, base);
}

/* As docs/internals/storage-format.md says. */
static void expect_restored(const struct replica_status *status)
{
    struct node_data other = {
        .state_store = store_by_name("memory"),
        .machine_options.sessions_max = (uint32_t) head_number("\nsessions max: ", 10),
    };
    struct snapshot_job job = {
        .kind = SNAPSHOT_WRITE,
        .chunk = value_new_chunk(bytes_of(file.data + 512, head_number("\nbytes of rows: ", 10))),
        .last = true,
    };
    other.spare_path = xstrdup("restored");
    node_snapshot_run(&other, &job, NULL);
    assert_ok(job.err);
    assert_int_equal(state_hash(job.state), status->hash);
    assert_int_equal(head_number("\nstate hash: ", 16), status->hash);
    assert_int_equal(head_number("\nindex: ", 10), status->applied);
    assert_int_equal(state_revision(job.state), status->revision);
    assert_int_equal(state_keys(job.state), status->keys);
    state_free(job.state);
    value_unref(job.chunk);
    node_data_close(&other);
}

TEST(test_api_snapshot_restores_the_state_of_its_beginning)
{
    write_large();
    write_history();
    call(CLIENT_LEASE_GRANT, API_GRANT(7, 1000));
    call(CLIENT_PUT, API_PUT("leased", "1", .lease = 7));
    call(CLIENT_COMPACT, API_COMPACT(3));
    const struct replica_status status = node_status();
    struct front_call *c = snapshot_stalled();
    assert_int_equal(c->status, FRONT_OPEN);
    call(CLIENT_PUT, API_PUT("later", "1"));
    call(CLIENT_COMPACT, API_COMPACT(status.revision, .physical = true));
    download(c);
    expect_restored(&status);
}

TEST(test_api_snapshot_of_a_database_that_has_lost_a_delete_reports_damage)
{
    static const uint8_t value[LARGE];
    const struct revision gone = {1, 0};
    const struct row_record record = {.key = bytes_str("a"),
                                      .create = 1,
                                      .version = 1,
                                      .value = bytes_of(value, LARGE)};
    struct blob *row = blob_new(row_record_size(&record));
    (void) row_record_write(gone, &record, row->data);
    write_history();
    (void) hash(0); /* it waits for a flush */
    overwrite(gone, row);
    blob_unref(row);
    (void) snapshot_ask();
    while (node.take_err == OK) {
        front_settle();
        assert_ok(job_do());
        node_turn();
    }
    assert_int_equal(node.take_err, ERR_CORRUPT);
}

TEST(test_api_snapshot_of_an_empty_state_is_its_head)
{
    const struct replica_status status = node_status();
    download(snapshot_ask());
    assert_int_equal(file.size, 512);
    expect_restored(&status);
}

TEST(test_api_snapshot_has_etcds_format_by_option_unless_the_client_objects)
{
    front_end();
    front_make(1);
    front.options.etcd_snapshots = true;
    front_start();
    data.state = node.state;
    download(snapshot_ask());
    assert_memory_equal(file.data + 16, "\xed\xda\x0c\xed", 4);
    buf_clear(&file);
    download(front_unary(SNAPSHOT, API_NEW(SnapshotRequest, snapshot_request,
                                           .synod_format = PB_TEXT("synod"))));
    assert_memory_equal(file.data, "Synod snapshot", 14);
}

TEST(test_api_snapshot_waits_for_a_read_point)
{
    front.reads_stalled = true;
    struct front_call *c = snapshot_ask();
    settle();
    assert_int_equal(c->count, 0);
    front_pass(2 * front.options.request_timeout_us);
    assert_string_equal(c->text, "etcdserver: request timed out");
}

static int status_after_timeout(const struct front_call *c)
{
    settle();
    front_pass(2 * front.options.request_timeout_us);
    return c->status;
}

/* The node has been alone for a minute. */
static void start_cut_off(uint64_t request_timeout_us)
{
    front_end();
    front_make(3);
    front.options.request_timeout_us = request_timeout_us;
    front_start();
    front.reads_stalled = true;
    node_lead(0);
    front_pass(1);
    assert_false(api_serving(front.api));
    front_pass(60000000);
}

/* With a request timeout of 1 s, each call takes 2 s. */
static void assert_snapshots_unavailable(int count)
{
    for (int i = 0; i < count; i++) {
        assert_int_equal(status_after_timeout(snapshot_ask()), GRPC_UNAVAILABLE);
    }
}

TEST(test_api_snapshot_long_without_a_quorum_fails_for_good_only_for_clients_of_etcd)
{
    start_cut_off(1000000);
    assert_snapshots_unavailable(9);
    const struct front_call *c = snapshot_ask();
    assert_int_equal(status_after_timeout(c), GRPC_FAILED_PRECONDITION);
    assert_non_null(strstr(c->text, "try another member"));
    assert_snapshots_unavailable(9); /* The next backup starts over. */
    for (int i = 0; i < 11; i++) {
        c = front_unary(SNAPSHOT,
                        API_NEW(SnapshotRequest, snapshot_request, .synod_format = "synod"));
        assert_int_equal(status_after_timeout(c), GRPC_UNAVAILABLE);
    }
    for (int i = 0; i < 11; i++) {
        c = front_unary("/etcdserverpb.Auth/UserList",
                        API_NEW(AuthUserListRequest, auth_user_list_request));
        assert_int_equal(status_after_timeout(c), GRPC_UNAVAILABLE);
    }
}

TEST(test_api_snapshot_without_a_quorum_starts_over_after_a_pause)
{
    start_cut_off(1000000);
    assert_snapshots_unavailable(9);
    front_pass(1000000);
    assert_snapshots_unavailable(9);
    assert_int_equal(status_after_timeout(snapshot_ask()), GRPC_FAILED_PRECONDITION);
}

TEST(test_api_snapshot_without_a_quorum_lets_even_a_long_first_call_move_on)
{
    start_cut_off(30000000);
    assert_snapshots_unavailable(1);
    assert_int_equal(status_after_timeout(snapshot_ask()), GRPC_FAILED_PRECONDITION);
}

TEST(test_api_snapshots_are_limited_and_hold_nothing_for_ever)
{
    write_large();
    struct front_call *gone = snapshot_stalled();
    struct front_call *slow = snapshot_stalled();
    assert_int_equal(snapshot_stalled()->status, GRPC_RESOURCE_EXHAUSTED);
    assert_true(front.connection.requests < 5 * LARGE); /* two downloads hold two rows each */
    grpc_cancel(front.client, gone->id);
    front_pass(2 * front.options.request_timeout_us);
    settle();
    assert_int_equal(views_open(), 1);
    front_pass(60 * node.options.consensus.election_us);
    settle();
    assert_int_equal(views_open(), 0);
    grpc_hold(front.client, slow->id, false);
    settle();
    assert_int_equal(slow->status, GRPC_UNAVAILABLE);
    download(snapshot_ask());
}

TEST(test_api_snapshot_does_not_hold_up_a_stop)
{
    write_large();
    (void) snapshot_stalled();
    api_shutdown(front.api);
    settle();
    assert_true(replica_idle(node.replica));
    assert_false(api_calls_open(front.api));
}

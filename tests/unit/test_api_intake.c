/*
 * test_api_intake.c - requests that wait on their way in, on many connections.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <zlib.h>

#include "base/enc.h"
#include "base/mem.h"
#include "kv/api/api_internal.h"
#include "kv/client/client.h"
#include "lab/support/api_make.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test.h"
#include "tests/support/test_api.h"

enum { KIB = 1024, MIB = 1024 * KIB, READ_BYTES = 64 * KIB, SENDERS_MAX = 64 };

/* A client, and its connection as a server treats it. */
static struct sender {
    struct api_connection connection;
    struct grpc *client; /* NULL: it sends only `wire` */
    struct buf wire;     /* sent, and not read yet */
    bool full;
    uint32_t answered;
} senders[SENDERS_MAX];

static uint32_t senders_count;
static size_t bytes_peak;

static int setup(void **state)
{
    (void) state;
    front_make(1);
    front.options.bytes_max = (size_t) 8 * MIB;
    senders_count = 0;
    bytes_peak = 0;
    return 0;
}

static int teardown(void **state)
{
    for (struct sender *s = senders; s < senders + senders_count; s++) {
        grpc_free(s->client);
        api_connection_release(&s->connection);
        buf_release(&s->wire);
    }
    return front_teardown(state);
}

TEST_FIXTURE(setup, teardown)

static struct sender *sender_new(uint64_t address)
{
    struct sender *s = &senders[senders_count++];
    *s = (struct sender) {0};
    buf_init(&s->wire, SIZE_MAX);
    api_connection_init(front.api, &s->connection);
    api_connection_locate(&s->connection, address, "test");
    return s;
}

static void wire_add(struct sender *s, struct bytes bytes)
{
    assert_int_equal(buf_append_bytes(&s->wire, bytes), OK);
}

static void sender_turn(struct sender *s)
{
    struct bytes out;
    while ((out = api_connection_output(&s->connection)).size > 0) {
        assert_true(s->client == NULL || grpc_feed(s->client, out) == OK);
        api_connection_sent(&s->connection, out.size);
    }
    while (s->client != NULL && (out = grpc_output(s->client)).size > 0) {
        wire_add(s, out);
        grpc_sent(s->client, out.size);
    }
    s->full = s->full && api_connection_full(&s->connection);
    if (!s->full && s->wire.size > 0) {
        const size_t size = u64_min(s->wire.size, READ_BYTES);
        assert_int_equal(api_connection_feed(&s->connection, bytes_of(s->wire.data, size)), OK);
        buf_consume(&s->wire, size);
        s->full = api_connection_full(&s->connection);
    }
    bytes_peak = u64_max(bytes_peak, front.api->bytes);
}

static void turn(void)
{
    front_turn();
    for (uint32_t i = 0; i < senders_count; i++) {
        sender_turn(&senders[i]);
    }
}

/* A request of about this size, which changes nothing. */
static struct blob *large_request(size_t size)
{
    char *key = xcalloc(1, size + 1);
    memset(key, 'k', size);
    struct blob *request = pb_blob(&API_RANGE(key, .serializable = true)->base);
    free(key);
    return request;
}

/* Adds a call whose request is compressed. */
static void gzip_call(struct sender *s, uint8_t stream, const struct blob *request)
{
    static const char headers[] = "\203\206\4\26" CLIENT_RANGE "\17\20\20application/grpc"
                                  "\0\15grpc-encoding\4gzip";
    uint8_t data[4096] = {1};
    z_stream z = {.next_in = (uint8_t *) (uintptr_t) request->data,
                  .avail_in = (uInt) request->size,
                  .next_out = data + GRPC_PREFIX_SIZE,
                  .avail_out = sizeof data - GRPC_PREFIX_SIZE};
    assert_int_equal(deflateInit2(&z, 6, Z_DEFLATED, 16 + MAX_WBITS, 8, Z_DEFAULT_STRATEGY), Z_OK);
    assert_int_equal(deflate(&z, Z_FINISH), Z_STREAM_END);
    enc_put_be32(data + 1, (uint32_t) z.total_out);
    const size_t size = GRPC_PREFIX_SIZE + z.total_out;
    assert_int_equal(deflateEnd(&z), Z_OK);
    wire_add(s, bytes_of((uint8_t[]) {0, 0, sizeof headers - 1, 1, 4, 0, 0, 0, stream}, 9));
    wire_add(s, bytes_of(headers, sizeof headers - 1));
    wire_add(s,
             bytes_of((uint8_t[]) {0, (uint8_t) (size >> 8), (uint8_t) size, 0, 1, 0, 0, 0, stream},
                      9));
    wire_add(s, bytes_of(data, size));
}

static uint64_t ranges_answered(void)
{
    uint32_t count = 0;
    const struct api_tally *tally = api_tallies(front.api, &count);
    while (!bytes_equal(tally->path, bytes_str(CLIENT_RANGE))) {
        tally++;
    }
    return tally->handled[GRPC_OK];
}

TEST(test_api_intake_connections_share_what_a_turn_may_inflate)
{
    static const char hello[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0";
    enum { CONNECTIONS = 4, CALLS = 4, TURNS = CONNECTIONS * CALLS * MIB / INTAKE_INFLATE_BYTES };
    front_start();
    struct blob *request = large_request(MIB);
    for (int i = 0; i < CONNECTIONS; i++) {
        struct sender *s = sender_new(1);
        wire_add(s, bytes_of(hello, sizeof hello - 1));
        for (int j = 0; j < CALLS; j++) {
            gzip_call(s, (uint8_t) (2 * j + 1), request);
        }
    }
    blob_unref(request);
    int turns = 0;
    for (; ranges_answered() < (uint64_t) CONNECTIONS * CALLS && turns <= 2 * TURNS; turns++) {
        turn();
        if (turns == TURNS / 2) { /* none has been served ahead of the others */
            assert_true(senders[0].full && senders[CONNECTIONS - 1].full);
            assert_int_equal(api_deadline(front.api), 0);
        }
    }
    assert_in_range(turns, TURNS * 3 / 4, 2 * TURNS);
    assert_in_range(bytes_peak, MIB / 2, 3 * MIB);
    assert_false(senders[0].full);
}

/*
 * fuzz_gateway.c - a client of the JSON gateway that sends anything, stops reading, closes its side
 * and vanishes at any moment, while the node writes, loses its leader and stops.
 *
 * A byte from 0x80 on is a step; the text between steps is one chunk of a body. The loop must come
 * to rest, and nothing may be left behind.
 *
 * run-tests: 8000 inputs
 */
#include "tests/fuzz/fuzz.h"

#include <stdio.h>

#include "base/mem.h"
#include "kv/client/client.h"
#include "lab/support/api_make.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/test_api.h"

enum { STEPS_MAX = 64 };

static const char *const paths[] = {
    "kv/put",      "kv/range",        "kv/txn",    "watch",
    "lease/grant", "lease/keepalive", "lock/lock", "election/observe",
};

struct client {
    struct api_connection connection;
    bool deaf;   /* it does not read */
    bool closed; /* it does not write */
};

static void send_bytes(struct client *c, struct bytes bytes)
{
    if (!c->closed && !api_connection_full(&c->connection)) {
        ASSERT(api_connection_feed(&c->connection, bytes) == OK);
    }
}

static void settle(struct client *c)
{
    bool moved = true;
    for (uint32_t turns = 0; moved; turns++) {
        ASSERT(turns < 100000); /* a server would spin */
        moved = front_turn();
        const size_t size = c->deaf ? 0 : api_connection_output(&c->connection).size;
        if (size > 0) {
            api_connection_sent(&c->connection, size);
        }
        moved = moved || size > 0 || replica_has_output(node.replica) ||
                api_deadline(front.api) <= node.now_us;
    }
}

static void step(struct client *c, uint8_t op)
{
    static const uint8_t zeros[10000];
    const uint8_t n = op % 8;
    char head[160];
    switch (op / 8 % 16) {
    case 0:
    case 1:
        (void) snprintf(head, sizeof head,
                        "POST /v3/%s HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n%s\r\n",
                        paths[n],
                        op & 8 ? "Grpc-Timeout: 1S\r\nGrpc-Metadata-hasleader: true\r\n" : "");
        send_bytes(c, bytes_str(head));
        break;
    case 2:
    case 3:
        send_bytes(c, bytes_str("0\r\n\r\n"));
        break;
    case 4:
        c->deaf = n & 1;
        break;
    case 5:
        front_unary(CLIENT_PUT, API_PUT("a", bytes_of(zeros, n == 0 ? sizeof zeros : n)));
        break;
    case 6:
        node.now_us += n * UINT64_C(400000);
        break;
    case 7:
        node_lead(n & 1 ? NODE_SELF : 0);
        front.stalled = n & 2;
        break;
    case 8:
        c->closed = true;
        (void) api_connection_feed_end(&c->connection);
        break;
    case 9:
        api_connection_release(&c->connection);
        ASSERT(c->connection.requests == 0);
        *c = (struct client){0};
        api_connection_init(front.api, &c->connection);
        break;
    case 10:
        api_shutdown(front.api);
        break;
    case 11: /* one piece is read */
        api_connection_sent(&c->connection, api_connection_output(&c->connection).size);
        break;
    default:
        settle(c);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = {data, size};
    struct client c = {0};
    front_make(1);
    front.options.renewals_max = 3;
    front.options.bytes_max = 1 << 18; /* so a large event takes two outputs */
    front_start();
    api_connection_init(front.api, &c.connection);
    for (uint32_t i = 0; i < STEPS_MAX && in.left > 0 && node.engine.proposed_count < NODE_MAX / 2;
         i++) {
        struct bytes text = bytes_of(in.at, 0);
        for (; in.left > 0 && *in.at < 0x80; text.size++) {
            fuzz_next(&in);
        }
        if (text.size > 0) {
            char frame[24];
            (void) snprintf(frame, sizeof frame, "%zx\r\n", text.size);
            send_bytes(&c, bytes_str(frame));
            send_bytes(&c, text);
            send_bytes(&c, bytes_str("\r\n"));
        } else {
            step(&c, fuzz_next(&in));
        }
    }
    settle(&c);
    api_connection_release(&c.connection);
    ASSERT(c.connection.requests == 0);
    front_end();
    return 0;
}

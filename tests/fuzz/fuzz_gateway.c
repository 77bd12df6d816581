/*
 * fuzz_gateway.c - a client of the JSON gateway that sends anything, stops reading, closes its side
 * and vanishes at any moment, while the node writes, loses its leader and stops.
 *
 * A byte from 0x80 on is a step; the text between steps is one chunk of a body. Each input runs
 * over HTTP/1.1 and over HTTP/2, where its requests overlap. The loop must come to rest, and
 * nothing may be left behind.
 *
 * run-tests: 4000 inputs
 */
#include "tests/fuzz/fuzz.h"

#include <stdio.h>
#include <string.h>

#include "base/enc.h"
#include "base/mem.h"
#include "tools/client/client.h"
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
    bool http2;
    uint32_t stream; /* the latest one of HTTP/2 */
    bool deaf;   /* it does not read */
    bool closed; /* it does not write */
};

static void send_bytes(struct client *c, struct bytes bytes)
{
    if (!c->closed && !api_connection_full(&c->connection)) {
        c->closed = api_connection_feed(&c->connection, bytes) != OK;
        ASSERT(!c->closed || c->http2);
    }
}

enum { DATA = 0, HEADERS = 1, RST_STREAM = 3, WINDOW_UPDATE = 8, END_STREAM = 1, END_HEADERS = 4 };

static void send_frame(struct client *c, uint8_t type, uint8_t flags, struct bytes payload)
{
    uint8_t head[9];
    enc_put_be32(head, (uint32_t) payload.size << 8 | type);
    head[4] = flags;
    enc_put_be32(head + 5, c->stream);
    if (c->stream > 0) {
        send_bytes(c, bytes_of(head, sizeof head));
        send_bytes(c, payload);
    }
}

/* In HTTP/2, the window of each stream is 300 bytes at first. */
static void client_connect(struct client *c, bool http2)
{
    static const char hello[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\6\4\0\0\0\0\0\0\4\0\0\1\x2c";
    *c = (struct client){.http2 = http2};
    api_connection_init(front.api, &c->connection);
    send_bytes(c, bytes_of(hello, http2 ? sizeof hello - 1 : 0));
}

/* The steps that differ in HTTP/2. Returns false for the others. */
static bool step_http2(struct client *c, uint8_t op)
{
    const int kind = op / 8 % 16;
    char path[64];
    char block[160];
    if (kind < 2) {
        (void) snprintf(path, sizeof path, "/v3/%s", paths[op % 8]);
        (void) snprintf(block, sizeof block, "\x83\x86\x04%c%s", (int) strlen(path), path);
        c->stream += c->stream == 0 ? 1 : 2;
        send_frame(c, HEADERS, END_HEADERS, bytes_str(block));
    } else if (kind < 4) {
        send_frame(c, DATA, END_STREAM, bytes_str(""));
    } else if (kind == 8) {
        send_frame(c, op & 1 ? RST_STREAM : WINDOW_UPDATE, 0, bytes_of("\0\0\x20\0", 4));
    } else if (kind == 12) {
        c->stream += c->stream == 0 ? 1 : 2;
        send_frame(c, HEADERS, END_HEADERS | (op & END_STREAM),
                   bytes_str(op & 2 ? "\x82\x86\x04\x0b/a/..//%6c?" : "\x82\x86\x04\x06/livez"));
    }
    return kind < 4 || kind == 8 || kind == 12;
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
    if (c->http2 && step_http2(c, op)) {
        return;
    }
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
        client_connect(c, c->http2);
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

static void run(struct fuzz_input in, bool http2)
{
    struct client c;
    front_make(1);
    front.options.renewals_max = 3;
    front.options.bytes_max = 1 << 18; /* so a large event takes two outputs */
    front_start();
    client_connect(&c, http2);
    for (uint32_t i = 0; i < STEPS_MAX && in.left > 0 && node.engine.proposed_count < NODE_MAX / 2;
         i++) {
        struct bytes text = bytes_of(in.at, 0);
        for (; in.left > 0 && *in.at < 0x80; text.size++) {
            fuzz_next(&in);
        }
        if (text.size > 0 && http2) {
            send_frame(&c, DATA, 0, text);
        } else if (text.size > 0) {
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
    ASSERT(c.connection.requests == 0 && c.connection.answers == 0);
    front_end();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    run((struct fuzz_input){data, size}, false);
    run((struct fuzz_input){data, size}, true);
    return 0;
}

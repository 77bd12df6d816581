/*
 * api_slow.c - one line in the log for a read or write that was slow (docs/guide/monitoring.md).
 *
 * What makes one request slow makes thousands slow, so a period has few lines and then a count.
 * A line shows no value, and no byte of a key that could pass for a part of the log.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/diag.h"
#include "base/mem.h"
#include "base/text/escape.h"
#include "kv/api/api_error.h"
#include "kv/api/api_internal.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { PERIOD_S = 10, PERIOD_LINES = 10 };

static struct bytes operation_key(const Api__RequestOp *op)
{
    switch (op->request_case) {
    case API__REQUEST_OP__REQUEST_REQUEST_RANGE:
        return PB_BYTES(op->request_range->key);
    case API__REQUEST_OP__REQUEST_REQUEST_PUT:
        return PB_BYTES(op->request_put->key);
    case API__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        return PB_BYTES(op->request_delete_range->key);
    default:
        return bytes_of(NULL, 0);
    }
}

static struct bytes first_key(uint8_t tag, const void *request)
{
    const Api__TxnRequest *txn = request;
    switch (tag) {
    case TAG_RANGE:
        return PB_BYTES(((const Api__RangeRequest *) request)->key);
    case TAG_PUT:
        return PB_BYTES(((const Api__PutRequest *) request)->key);
    case TAG_DELETE:
        return PB_BYTES(((const Api__DeleteRangeRequest *) request)->key);
    case TAG_TXN:
        return txn->n_compare > 0   ? PB_BYTES(txn->compare[0]->key)
               : txn->n_success > 0 ? operation_key(txn->success[0])
                                    : bytes_of(NULL, 0);
    default:
        return bytes_of(NULL, 0);
    }
}

void api_slow_begin(struct api_call *call, const struct ProtobufCMessage *request)
{
    struct api_request_note *n = &call->note;
    const struct bytes key = first_key(call->tag, request);
    n->came_us = call->api->node.clock_us;
    n->size = (uint32_t) call->message->size;
    n->key_size = (uint32_t) key.size;
    if (key.size > 0) {
        memcpy(n->key, key.data, u64_min(key.size, sizeof n->key));
    }
}

/* ` key="..."`, with three dots behind it if it is cut; nothing without a key. */
static void write_key(const struct api_request_note *n, char *to)
{
    if (n->key_size == 0) {
        return;
    }
    char key[ESCAPED_SIZE(sizeof n->key)];
    const struct bytes kept = bytes_of(n->key, u64_min(n->key_size, sizeof n->key));
    (void) sprintf(to, " key=\"%s\"%s", escape_bytes(key, kept, " \""),
                   kept.size < n->key_size ? "..." : "");
}

/*
 * Stops the stopwatch, and gives milliseconds that add up to the total. It may have begun before
 * the replica had the call: with the last turn, or with the first command of its batch. That time
 * is in the first stage that has any. What no other stage has is the queue's.
 */
static uint64_t stop(const struct api_call *call, struct stages t, uint64_t ret_ms[STAGES_COUNT])
{
    static const uint8_t last_first[] = {STAGE_DISK, STAGE_APPLY, STAGE_QUORUM};
    uint64_t now_us = call->api->node.clock_us;
    uint64_t total_ms = (now_us - call->note.came_us) / 1000;
    uint64_t left_us = now_us - call->note.submitted_us;
    t.spent_us[t.stage] += now_us - t.since_us;
    ret_ms[STAGE_QUEUE] = total_ms;
    for (size_t i = 0; i < ARRAY_SIZE(last_first); i++) {
        uint64_t us = u64_min(t.spent_us[last_first[i]], left_us);
        left_us -= us;
        ret_ms[last_first[i]] = us / 1000;
        ret_ms[STAGE_QUEUE] -= us / 1000;
    }
    return total_ms;
}

static void write_line(const struct api_call *call, const struct stages *stages, const char *result)
{
    static const char *const names[STAGES_COUNT] = {"queue", "disk", "quorum", "apply"};
    char key[sizeof " key=\"\"..." + 4 * sizeof call->note.key] = "";
    uint64_t ms[STAGES_COUNT];
    uint64_t total_ms = stop(call, *stages, ms);
    write_key(&call->note, key);
    DIAG_WARN("slow request: %s%s bytes=%u total=%" PRIu64 "ms queue=%" PRIu64 "ms disk=%" PRIu64
              "ms quorum=%" PRIu64 "ms apply=%" PRIu64 "ms last=%s result=\"%s\"",
              strrchr(call->method->path, '/') + 1, key, call->note.size, total_ms, ms[STAGE_QUEUE],
              ms[STAGE_DISK], ms[STAGE_QUORUM], ms[STAGE_APPLY], names[stages->stage], result);
}

void api_slow_end(struct api_call *call, const struct stages *stages, int err)
{
    struct api *a = call->api;
    uint64_t total_us = a->node.clock_us - call->note.came_us;
    if (call->note.came_us == 0 || a->options.slow_us == 0 || total_us < a->options.slow_us) {
        return;
    }
    api_slow_work(a);
    a->slow.count++;
    if (a->slow.lines == 0) {
        a->slow.until_us = a->node.clock_us + (uint64_t) PERIOD_S * 1000 * 1000;
    }
    if (a->slow.lines < PERIOD_LINES) {
        a->slow.lines++;
        write_line(call, stages,
                   err == OK           ? "OK"
                   : err == ERR_CLOSED ? "the client gave up"
                                       : api_error_of(err).text);
    } else {
        a->slow.left_out++;
        a->slow.left_out_max_us = u64_max(a->slow.left_out_max_us, total_us);
    }
}

void api_slow_work(struct api *a)
{
    if (a->node.clock_us < a->slow.until_us) {
        return;
    }
    if (a->slow.left_out > 0) {
        DIAG_WARN("%" PRIu64 " more slow requests within %d s were not logged; the slowest took "
                  "%" PRIu64 " ms",
                  a->slow.left_out, PERIOD_S, a->slow.left_out_max_us / 1000);
    }
    a->slow = (struct api_slow){.count = a->slow.count};
}

/*
 * bench_state.c - what the state machine costs in CPU time: puts, gets, ranges, restore, no disk.
 * Requests come as bytes, and answers are left as messages.
 *
 *     make benches && build/release/tests/bench/bench_state [keys]
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rng.h"
#include "kv/disk/store.h"
#include "kv/state/state.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { VALUE_SIZE = 256, FLUSH_EVERY = 4000, ENTRY_COMMANDS = 64 };

#define SESSION ((UINT64_C(1) << 32) | 1)

struct bench {
    struct state *s;
    uint32_t keys;
    uint32_t *order; /* a random permutation of the keys */
    struct buf payload;
    uint64_t sequence;
    double flush_s; /* time in flushes, not counted as apply */
    struct store_batch *batch;
};

static double now_s(void)
{
    struct timespec t;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (double) t.tv_sec + (double) t.tv_nsec * 1e-9;
}

static struct bytes make_key(uint32_t i)
{
    static char key[32];
    return bytes_of(key, (size_t) snprintf(key, sizeof key, "/bench/key/%010u", i));
}

/* Appends the message to b->payload. */
static void add(struct bench *b, const ProtobufCMessage *message)
{
    int err = pb_pack(message, &b->payload);
    ASSERT(err == OK);
}

static void add_put(struct bench *b, uint32_t i, struct bytes value, bool prev_kv)
{
    Api__PutRequest r = API__PUT_REQUEST__INIT;
    struct bytes key = make_key(i);
    r.key = PB_DATA(key);
    r.value = PB_DATA(value);
    r.prev_kv = prev_kv;
    add(b, &r.base);
}

static struct state_result *read_range(struct bench *b, const Api__RangeRequest *r)
{
    struct state_result *res = NULL;
    buf_clear(&b->payload);
    add(b, &r->base);
    int err = state_read(b->s, (struct caller){0}, TAG_RANGE, buf_bytes(&b->payload), &res);
    ASSERT(err == OK);
    ASSERT(res->err == OK);
    return res;
}

static void flush(struct bench *b)
{
    double begin = now_s();
    struct state_flush *f = state_flush_begin(b->s);
    if (f == NULL) {
        return;
    }
    store_batch_clear(b->batch);
    state_flush_fill(f, b->batch);
    state_flush_done(b->s, f);
    b->flush_s += now_s() - begin;
}

/* One entry of commands, encoded before the clock runs. Returns the time to apply it. */
static double entry_run(struct bench *b, uint32_t from, struct command *c, bool want_result,
                        bool prev_kv)
{
    static uint8_t value[VALUE_SIZE];
    size_t ends[ENTRY_COMMANDS];
    struct command commands[ENTRY_COMMANDS];
    buf_clear(&b->payload);
    for (uint32_t i = 0; i < ENTRY_COMMANDS; i++) {
        memcpy(value, &i, sizeof i);
        add_put(b, b->order[from + i], bytes_of(value, sizeof value), prev_kv);
        ends[i] = b->payload.size;
    }
    for (uint32_t i = 0; i < ENTRY_COMMANDS; i++) {
        size_t at = i == 0 ? 0 : ends[i - 1];
        c->payload = bytes_of(b->payload.data + at, ends[i] - at);
        c->sequence++;
        commands[i] = *c;
    }
    double begin = now_s();
    for (uint32_t i = 0; i < ENTRY_COMMANDS; i++) {
        struct state_result *res = NULL;
        if (i % STATE_AHEAD_MAX == 0) {
            state_look_ahead(b->s, commands + i, STATE_AHEAD_MAX);
        }
        int err = state_apply(b->s, state_applied(b->s) + 1, &commands[i], want_result, &res);
        ASSERT(err == OK);
        state_result_free(res);
    }
    state_apply_done(b->s, state_applied(b->s) + 1);
    return now_s() - begin;
}

static void puts_run(struct bench *b, const char *name, bool want_result, bool prev_kv,
                     uint64_t session)
{
    struct command c = {.tag = TAG_PUT, .session = session};
    double apply_s = 0;
    b->flush_s = 0;
    c.sequence = session == SESSION ? b->sequence : 0;
    for (uint32_t i = 0; i + ENTRY_COMMANDS <= b->keys; i += ENTRY_COMMANDS) {
        apply_s += entry_run(b, i, &c, want_result, prev_kv);
        if (i % FLUSH_EVERY < ENTRY_COMMANDS) {
            flush(b);
        }
    }
    flush(b);
    if (session == SESSION) {
        b->sequence = c.sequence;
    }
    printf("%-34s %6.0f ns apply, %6.0f ns flush\n", name, apply_s * 1e9 / b->keys,
           b->flush_s * 1e9 / b->keys);
}

static void gets_run(struct bench *b)
{
    double begin = now_s();
    uint32_t missing = 0;
    for (uint32_t i = 0; i < b->keys; i++) {
        Api__RangeRequest r = API__RANGE_REQUEST__INIT;
        struct bytes key = make_key(b->order[i]);
        r.key = PB_DATA(key);
        struct state_result *res = read_range(b, &r);
        missing += res->missing;
        state_result_free(res);
    }
    printf("%-34s %6.0f ns (%u %% not in memory)\n", "get, random",
           (now_s() - begin) * 1e9 / b->keys, (unsigned) ((uint64_t) missing * 100 / b->keys));
}

static void ranges_run(struct bench *b, const char *name, Api__RangeRequest r, uint32_t times)
{
    double begin = now_s();
    uint64_t kvs = 0;
    for (uint32_t i = 0; i < times; i++) {
        struct bytes key = make_key(b->order[i % b->keys]);
        if (times > 1) {
            r.key = PB_DATA(key);
        }
        struct state_result *res = read_range(b, &r);
        kvs +=
            res->missing > 0 ? res->missing : ((const Api__RangeResponse *) res->response)->n_kvs;
        state_result_free(res);
    }
    double s = now_s() - begin;
    printf("%-34s %9.1f us, %6.0f ns a record (%llu)\n", name, s * 1e6 / times,
           kvs == 0 ? 0 : s * 1e9 / (double) kvs, (unsigned long long) (kvs / times));
}

static void restore_run(struct bench *b)
{
    struct state_options o = {.cache_bytes_max = 64 << 20, .sessions_max = 100};
    struct store_batch *rows = store_batch_new();
    /* All rows in one batch. */
    struct state *m = state_new(&o);
    uint64_t index = 0;
    static const uint8_t value[VALUE_SIZE];
    for (uint32_t i = 0; i < b->keys; i++) {
        buf_clear(&b->payload);
        add_put(b, b->order[i], bytes_of(value, sizeof value), false);
        struct command c = {TAG_PUT, 0, 0, buf_bytes(&b->payload)};
        struct state_result *res = NULL;
        int err = state_apply(m, ++index, &c, false, &res);
        ASSERT(err == OK);
        state_apply_done(m, index);
    }
    struct state_flush *f = state_flush_begin(m);
    state_flush_fill(f, rows);
    struct state *again = state_new(&o);
    double begin = now_s();
    struct bytes k;
    struct bytes v;
    size_t cursor = 0;
    bool removed;
    while (store_batch_next(rows, &cursor, &k, &v, &removed)) {
        int err = state_restore_row(again, k, v);
        ASSERT(err == OK);
    }
    int err = state_restore_done(again);
    ASSERT(err == OK);
    ASSERT(state_hash(again) == state_hash(m));
    printf("%-34s %6.0f ns a row\n", "restore, random keys", (now_s() - begin) * 1e9 / b->keys);
    state_free(again);
    state_free(m);
    store_batch_free(rows);
}

static void compact_run(struct bench *b)
{
    Api__CompactionRequest r = API__COMPACTION_REQUEST__INIT;
    r.revision = state_revision(b->s);
    buf_clear(&b->payload);
    add(b, &r.base);
    struct command c = {TAG_COMPACT, SESSION, ++b->sequence, buf_bytes(&b->payload)};
    struct state_result *res = NULL;
    int err = state_apply(b->s, state_applied(b->s) + 1, &c, false, &res);
    ASSERT(err == OK);
    state_apply_done(b->s, state_applied(b->s) + 1);
    double begin = now_s();
    double worst = 0;
    while (!state_released(b->s, r.revision)) {
        double step = now_s();
        bool more = state_work(b->s, 1000);
        worst = now_s() - step > worst ? now_s() - step : worst;
        if (!more) {
            flush(b);
        }
    }
    printf("%-34s %6.0f ns a key, worst step of 1000 keys %.0f us\n",
           "compaction sweep and deletes", (now_s() - begin) * 1e9 / b->keys, worst * 1e6);
}

int main(int argc, char **argv)
{
    struct bench b = {.keys = argc > 1 ? (uint32_t) strtoul(argv[1], NULL, 10) : 1000000};
    struct state_options o = {.cache_bytes_max = 64 << 20, .sessions_max = 100};
    struct rng rng;
    b.s = state_new(&o);
    b.batch = store_batch_new();
    b.order = xcalloc(b.keys, sizeof b.order[0]);
    buf_init(&b.payload, 1 << 20);
    rng_init(&rng, 1);
    for (uint32_t i = 0; i < b.keys; i++) {
        uint32_t j = (uint32_t) rng_below(&rng, i + 1);
        b.order[i] = b.order[j];
        b.order[j] = i;
    }
    printf("%u keys, %u B values, 64 MB cache, %u commands an entry\n", b.keys,
           (unsigned) VALUE_SIZE, (unsigned) ENTRY_COMMANDS);
    puts_run(&b, "put, new keys", false, false, SESSION);
    puts_run(&b, "put, old keys", false, false, SESSION);
    puts_run(&b, "put, old keys, answered", true, false, SESSION);
    puts_run(&b, "put, old keys, prev_kv", true, true, SESSION);
    puts_run(&b, "put, old keys, client session", true, false, (UINT64_C(1) << 63) + 5);
    gets_run(&b);
    Api__RangeRequest all = API__RANGE_REQUEST__INIT;
    all.key = PB_DATA(bytes_str("/"));
    all.range_end = PB_DATA(bytes_of("", 1));
    Api__RangeRequest count = all;
    count.count_only = true;
    ranges_run(&b, "count from a random key", count, 10000);
    Api__RangeRequest ten = all;
    ten.limit = 10;
    ranges_run(&b, "range, limit 10", ten, 10000);
    ten.sort_order = API__RANGE_REQUEST__SORT_ORDER__DESCEND;
    ranges_run(&b, "range, limit 10, descending", ten, 10000);
    Api__RangeRequest scan = all;
    scan.limit = 10000;
    scan.keys_only = true;
    ranges_run(&b, "range, limit 10,000, keys only", scan, 100);
    Api__RangeRequest by_mod = all;
    by_mod.sort_target = API__RANGE_REQUEST__SORT_TARGET__MOD;
    by_mod.sort_order = API__RANGE_REQUEST__SORT_ORDER__DESCEND;
    by_mod.limit = 1;
    ranges_run(&b, "all by mod revision, limit 1", by_mod, 1);
    Api__RangeRequest old = all;
    old.revision = b.keys + b.keys / 2;
    old.count_only = true;
    ranges_run(&b, "count all at an old revision", old, 1);
    compact_run(&b);
    restore_run(&b);
    state_free(b.s);
    store_batch_free(b.batch);
    buf_release(&b.payload);
    free(b.order);
    return 0;
}

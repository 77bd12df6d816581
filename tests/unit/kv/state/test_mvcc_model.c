/*
 * test_mvcc_model.c - random requests against a naive model that keeps every change for ever; with
 * flushes, crashes and compactions in between, and a cache so small that rows must be brought.
 * Results take tiny steps, between which all of that happens. K1, K2, K4.
 *
 * Commands take tiny steps too, between which reads are answered and flushes end. The model knows
 * no leases or users. With those, a twin that takes no steps says what is expected.
 */

#include "kv/state/state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/rng.h"
#include "kv/state/auth/auth.h"
#include "proto/pb_packer.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/auth_make.h"
#include "tests/support/mvcc_model.h"
#include "tests/support/test_state.h"
#include "tests/support/test.h"

enum { LATE_MAX = 3, CLIENTS = 3, LEASES = 3 };

enum scope { KEYS_ONLY, WITH_LEASES, WITH_USERS };

struct late { /* a result that takes its steps later */
    struct state_result *res;
    char *want;
    int64_t compact;
};

struct client {
    struct command last; /* payload malloc'ed; NULL: none */
    char *want;
    int64_t compact; /* of the model when it was answered */
};

struct model {
    enum scope scope;
    struct kv_model k; /* beyond KEYS_ONLY, it has only the two revisions */
    struct caller user;
    struct rng rng;
    struct state *twin;        /* everything in memory, no steps, never restarted */
    struct state_flush *flush; /* out */
    struct late late[LATE_MAX];
    struct client clients[CLIENTS];
    struct {
        const void *range;
        const char *want;
        int64_t revision;
        uint64_t keys;
    } before; /* the command that is being applied */
    uint32_t pauses;
    uint32_t commands;
    uint32_t refused;
    uint32_t failed;
    uint32_t retries;
    uint32_t overtaken; /* steps of results older than the last compaction */
};

static uint32_t pick(struct model *m, uint32_t bound)
{
    return (uint32_t) rng_below(&m->rng, bound);
}

static bool chance(struct model *m, uint32_t percent)
{
    return rng_chance(&m->rng, percent, 100);
}

/* ---- random requests ---- */

static const char *random_key(struct model *m)
{
    return kv_model_keys[pick(m, KV_MODEL_KEYS)];
}

static struct bytes random_end(struct model *m)
{
    uint32_t what = pick(m, 4);
    return what < 2 ? bytes_of("", what) : bytes_str(random_key(m));
}

static int64_t random_revision(struct model *m)
{
    if (chance(m, 50)) {
        return 0;
    }
    if (chance(m, 15)) {
        return m->k.revision + (int64_t) pick(m, 2);
    }
    int64_t low = m->k.compact < 1 ? -1 : m->k.compact - (int64_t) pick(m, 2);
    return low + (int64_t) rng_below(&m->rng, (uint64_t) (m->k.revision - low + 1));
}

static Api__RangeRequest *random_range(struct model *m)
{
    Api__RangeRequest *r = api_keep(API_RANGE(random_key(m), API_TO(random_end(m))), &test.arena);
    r->revision = random_revision(m);
    r->limit = chance(m, 40) ? (int64_t) pick(m, 6) - 1 : 0;
    r->keys_only = chance(m, 20);
    r->count_only = chance(m, 10);
    if (chance(m, 40)) {
        r->sort_order = pick(m, 3);
        r->sort_target = pick(m, 5);
    }
    int64_t *filters[] = {&r->min_mod_revision, &r->max_mod_revision, &r->min_create_revision,
                          &r->max_create_revision};
    for (uint32_t i = 0; i < 4; i++) {
        if (chance(m, 7)) {
            *filters[i] = 1 + (int64_t) rng_below(&m->rng, (uint64_t) m->k.revision);
        }
    }
    return r;
}

static Api__PutRequest *random_put(struct model *m)
{
    uint8_t *p = arena_alloc(&test.arena, 400);
    size_t size = chance(m, 10) ? pick(m, 400) : pick(m, 6);
    for (size_t i = 0; i < size; i++) {
        p[i] = (uint8_t) ('0' + pick(m, 3));
    }
    Api__PutRequest *r = api_keep(API_PUT(random_key(m), bytes_of(p, size)), &test.arena);
    r->prev_kv = chance(m, 30);
    r->ignore_value = chance(m, 10);
    r->ignore_lease = chance(m, 10);
    bool leased = !r->ignore_lease && chance(m, m->scope == KEYS_ONLY ? 4 : 50);
    r->lease = leased ? 1 + pick(m, LEASES) : 0;
    r->value.len = r->ignore_value ? 0 : size;
    return r;
}

static Api__DeleteRangeRequest *random_delete(struct model *m)
{
    struct bytes end = chance(m, 30)  ? bytes_str(random_key(m))
                       : chance(m, 4) ? bytes_of("", 1)
                                      : bytes_of("", 0);
    return api_keep(API_DELETE(random_key(m), API_TO(end), .prev_kv = chance(m, 30)), &test.arena);
}

static Api__TxnRequest *random_txn(struct model *m, uint32_t depth, bool read);

static Api__RequestOp **random_ops(struct model *m, size_t count, uint32_t depth, bool read)
{
    Api__RequestOp **ops = arena_alloc(&test.arena, count * sizeof ops[0]);
    for (size_t i = 0; i < count; i++) {
        uint32_t what = pick(m, 100);
        void *message;
        if (what < 20 && depth < 4) {
            message = random_txn(m, depth + 1, read);
        } else if (what < 50 || read) {
            Api__RangeRequest *range = message = random_range(m);
            range->revision = chance(m, 70) ? 0 : range->revision;
        } else {
            message = what < 85 ? (void *) random_put(m) : random_delete(m);
        }
        ops[i] = api_keep(API_OP(message), &test.arena);
    }
    return ops;
}

static Api__Compare *random_compare(struct model *m)
{
    uint32_t key = pick(m, KV_MODEL_KEYS);
    const struct kv_change *now = kv_model_at(&m->k, key, INT64_MAX, m->k.count);
    Api__Compare *c =
        api_keep(API_COMPARE(kv_model_keys[key], VERSION, EQUAL, pick(m, 3)), &test.arena);
    uint32_t target = pick(m, 5);
    c->result = pick(m, 4);
    c->target = target;
    c->target_union_case = 4 + target; /* the number of its member */
    if (chance(m, 20)) {
        c->range_end = api_data(random_end(m));
    }
    if (target == API__COMPARE__COMPARE_TARGET__VALUE) {
        c->value = api_data(now != NULL && chance(m, 70) ? now->value : bytes_str("1"));
    } else if (target == API__COMPARE__COMPARE_TARGET__LEASE) {
        c->lease = m->scope == KEYS_ONLY ? 0 : pick(m, LEASES + 1);
    } else if (target != API__COMPARE__COMPARE_TARGET__VERSION) {
        c->mod_revision = (int64_t) rng_below(&m->rng, (uint64_t) m->k.revision + 1);
    }
    return c;
}

static Api__TxnRequest *random_txn(struct model *m, uint32_t depth, bool read)
{
    Api__TxnRequest *t = api_keep(API_TXN(), &test.arena);
    t->compare = arena_alloc(&test.arena, 3 * sizeof t->compare[0]);
    t->n_compare = pick(m, 4);
    for (size_t i = 0; i < t->n_compare; i++) {
        t->compare[i] = random_compare(m);
    }
    t->n_success = pick(m, 4);
    t->n_failure = pick(m, 4);
    t->success = random_ops(m, t->n_success, depth, read);
    t->failure = random_ops(m, t->n_failure, depth, read);
    return t;
}

/* A delete that is likely to pause, among other operations. */
static Api__TxnRequest *random_wide_txn(struct model *m)
{
    Api__TxnRequest *t = api_keep(API_TXN(.n_success = 4), &test.arena);
    t->success = random_ops(m, t->n_success, 1, false);
    Api__PutRequest *last = api_keep(API_PUT("z", "", .ignore_value = true), &test.arena);
    void *wide = api_keep(API_DELETE("b", API_TO("k2"), .prev_kv = chance(m, 50)), &test.arena);
    t->success[pick(m, 3)] = api_keep(API_OP(wide), &test.arena);
    t->success[3] = chance(m, 50) ? api_keep(API_OP(last), &test.arena) : t->success[3];
    return t;
}

static void *random_lease_write(struct model *m)
{
    static int64_t ids[LEASES] = {2, 1, 3};
    const int64_t id = 1 + pick(m, LEASES);
    const uint32_t what = pick(m, 10);
    if (what < 8) {
        return what < 7 ? api_keep(API_GRANT(id, 10 + id), &test.arena)
                        : api_keep(API_REVOKE(id), &test.arena);
    }
    return api_keep(API_NEW(LeaseBatch, lease_batch, .ids = ids, .n_ids = (size_t) id,
                            .renewal = pick(m, 1 + m->commands / 4)),
                    &test.arena);
}

static void *random_write(struct model *m)
{
    if (m->scope != KEYS_ONLY && chance(m, 15)) {
        return random_lease_write(m);
    }
    if (chance(m, 10)) {
        return random_wide_txn(m);
    }
    uint32_t what = pick(m, 100);
    if (what < 97) {
        return what < 40   ? (void *) random_put(m)
               : what < 50 ? (void *) random_delete(m)
                           : random_txn(m, 1, false);
    }
    uint64_t span = (uint64_t) (m->k.revision - m->k.compact + 2);
    return api_keep(API_COMPACT(m->k.compact + (int64_t) rng_below(&m->rng, span)), &test.arena);
}

/* ---- steps ---- */

/* What the answer must say; the model changes as the state must. */
static const char *expected(struct model *m, const void *message)
{
    struct arena *a = &test.arena;
    struct request request;
    struct buf text;
    int err = request_decode(api_tag(message), api_bytes(message, a), UINT32_MAX, a, &request);
    if (err != OK) {
        m->refused++;
        return err_name(err);
    }
    if (m->scope != KEYS_ONLY) {
        struct state_result *res = NULL;
        if (!request.read) {
            return NULL; /* twin_apply tells */
        }
        assert_ok(state_read(m->twin, test.reader, api_tag(message), api_bytes(message, a), &res));
        return text_of(res);
    }
    buf_init(&text, 1 << 24);
    kv_model_run(&m->k, message, &text);
    assert_ok(buf_append(&text, "", 1));
    const char *want = (const char *) arena_copy(a, buf_bytes(&text)).data;
    buf_release(&text);
    return want;
}

/* The other state machine applies it, too. Returns its answer, unless the model gives those. */
static const char *twin_apply(struct model *m, const struct command *c)
{
    struct state_result *res = NULL;
    uint64_t index = state_applied(m->twin) + 1;
    assert_ok(state_apply(m->twin, index, c, m->scope != KEYS_ONLY, &res));
    state_apply_done(m->twin, index);
    if (m->scope == KEYS_ONLY) {
        assert_null(res);
        return NULL;
    }
    m->k.revision = state_revision(m->twin);
    m->k.compact = state_compact_revision(m->twin);
    return text_of(res);
}

static struct caller random_caller(struct model *m)
{
    return chance(m, 40) ? m->user : (struct caller){.user = CALLER_NODE};
}

static struct command command_for(struct model *m, const void *message)
{
    struct command c = command_of(message);
    c.tag = c.tag == TAG_LEASE_RENEW && chance(m, 50) ? TAG_LEASE_EXPIRE : c.tag;
    if (m->scope == WITH_USERS) {
        struct blob *payload = command_payload_new(c.payload, random_caller(m));
        c.tag |= TAG_WITH_CALLER;
        c.payload = arena_copy(&test.arena, blob_bytes(payload));
        blob_unref(payload);
    }
    return c;
}

static void on_pause(void *ctx);

/* As text_of. An answer that is encoded in pieces has the bytes of one that is not. */
static const char *text_checked(struct model *m, struct state_result *res)
{
    if (res->err == OK && res->response->descriptor != &api__lease_grant_response__descriptor) {
        struct pb_packer packer;
        struct buf out;
        buf_init(&out, SIZE_MAX);
        pb_packer_init(&packer, res->response);
        while (!pb_packer_measure(&packer, 1 + pick(m, 5))) {
        }
        while (!pb_packer_write(&packer, &out, out.size + 1)) {
        }
        assert_int_equal(packer.size, out.size);
        assert_true(bytes_equal(buf_bytes(&out), api_bytes(res->response, &test.arena)));
        pb_packer_release(&packer);
        buf_release(&out);
    }
    return text_of(res);
}

/* Checks the result, now or when it is done. */
static void check_result(struct model *m, struct state_result *res, const char *want)
{
    struct late *late = &m->late[pick(m, LATE_MAX)];
    if (!res->done && late->res == NULL && chance(m, 50)) {
        *late = (struct late){res, xstrdup(want), m->k.compact};
    } else {
        assert_string_equal(text_checked(m, complete(res)), want);
    }
}

static void step_write(struct model *m)
{
    const void *message = random_write(m);
    struct command c = command_for(m, message);
    bool session = m->scope != WITH_USERS && chance(m, 30); /* a session belongs to one user */
    struct client *client = session ? &m->clients[pick(m, CLIENTS)] : NULL;
    m->before.range = random_range(m);
    m->before.want = expected(m, m->before.range);
    m->before.revision = m->k.revision;
    m->before.keys = state_keys(m->twin);
    const char *want = expected(m, message);
    uint64_t hash = state_hash(test.s);
    if (client != NULL) {
        test.sequence--;
        c.session = client->last.session;
        c.sequence = client->last.sequence + 1;
    }
    const char *twin_says = twin_apply(m, &c);
    want = twin_says != NULL ? twin_says : want;
    test.on_pause = on_pause;
    if (client == NULL && chance(m, 20)) {
        apply_quiet(&c);
    } else {
        check_result(m, append(&c, true), want);
    }
    test.on_pause = NULL;
    assert_true(state_hash(m->twin) == state_hash(test.s));
    assert_int_equal(state_revision(test.s), m->k.revision);
    m->commands++;
    if (strncmp(want, "ERR_", 4) == 0) {
        m->failed++;
        assert_true(state_hash(test.s) == hash);
    }
    if (client != NULL) {
        free((void *) (uintptr_t) client->last.payload.data);
        free(client->want);
        client->last = c;
        client->last.payload.data = xmemdup(c.payload.data, c.payload.size);
        client->want = xstrdup(want);
        client->compact = m->k.compact;
    }
}

/* K2: the same command again, answered the same, nothing changed. */
static void step_retry(struct model *m)
{
    const struct client *c = &m->clients[pick(m, CLIENTS)];
    if (c->want == NULL) {
        return;
    }
    uint64_t hash = state_hash(test.s);
    const char *got = text_of(apply(&c->last));
    (void) twin_apply(m, &c->last);
    assert_true(state_hash(m->twin) == hash);
    assert_true(state_hash(test.s) == hash);
    if (strcmp(got, "ERR_SESSION_EXPIRED") != 0 || m->k.compact == c->compact) {
        assert_string_equal(got, c->want);
    }
    m->retries++;
}

static void step_read(struct model *m)
{
    const void *message = chance(m, 30) ? (void *) random_txn(m, 1, true) : random_range(m);
    const void *of_leases[] = {API_TTL(1 + pick(m, LEASES), .keys = true),
                               API_NEW(LeaseLeasesRequest, lease_leases_request)};
    message = m->scope != KEYS_ONLY && chance(m, 20) ? of_leases[pick(m, 2)] : message;
    test.reader = random_caller(m);
    const char *want = expected(m, message);
    check_result(m, look(message), want);
}

static void late_drop(struct late *late)
{
    state_result_free(late->res);
    free(late->want);
    *late = (struct late){0};
}

/* The twin asks an index, too. So this compares old keys with the rows that a full read returns. */
static void check_old_keys(struct model *m)
{
    test.reader = (struct caller) {.user = CALLER_NODE};
    const int64_t newest = m->k.revision;
    for (int64_t at = newest; at >= m->k.compact && at > 0; at -= 1 + (newest - at) / 2) {
        struct state_result *rows = complete(look(API_RANGE("\1", API_TO_LAST, .revision = at)));
        struct state_result *keys =
            complete(look(API_RANGE("\1", API_TO_LAST, .revision = at, .keys_only = true)));
        const Api__RangeResponse *stored = (const Api__RangeResponse *) rows->response;
        const Api__RangeResponse *listed = (const Api__RangeResponse *) keys->response;
        assert_ok(rows->err);
        assert_int_equal(listed->n_kvs, stored->n_kvs);
        for (size_t i = 0; i < stored->n_kvs; i++) {
            assert_int_equal(listed->kvs[i]->create_revision, stored->kvs[i]->create_revision);
            assert_int_equal(listed->kvs[i]->version, stored->kvs[i]->version);
            assert_int_equal(listed->kvs[i]->lease, stored->kvs[i]->lease);
        }
        state_result_free(keys);
        state_result_free(rows);
    }
}

/* A result says what was when it began, whatever was written or compacted in between. */
static void step_late(struct model *m)
{
    struct late *late = &m->late[pick(m, LATE_MAX)];
    if (late->res == NULL) {
        return;
    }
    m->overtaken += m->k.compact > late->compact;
    for (uint32_t steps = 1 + pick(m, 12); steps > 0 && !late->res->done; steps--) {
        result_advance(late->res, 1 + pick(m, 3));
    }
    if (late->res->done) {
        assert_string_equal(text_of(late->res), late->want);
    } else if (chance(m, 97)) {
        return;
    } else {
        for (size_t budget = 1; !state_result_shed(late->res, &budget);) {
            budget = 1;
        }
    }
    late->res = NULL;
    late_drop(late);
}

static void flush_end(struct model *m)
{
    write_flush(m->flush);
    state_flush_done(test.s, m->flush);
    m->flush = NULL;
}

static void step_flush(struct model *m)
{
    if (m->flush == NULL) {
        m->flush = state_flush_begin(test.s);
        return;
    }
    assert_null(state_flush_begin(test.s));
    flush_end(m);
}

/* What a node does between two steps of a command. An expiry shows a revision for each lease. */
static void on_pause(void *ctx)
{
    struct model *m = ctx;
    m->pauses++;
    if (state_revision(test.s) == m->before.revision) {
        assert_int_equal(state_keys(test.s), m->before.keys);
        check_result(m, look(m->before.range), m->before.want);
    } else {
        assert_int_not_equal(m->scope, KEYS_ONLY);
    }
    if (m->flush != NULL && chance(m, 50)) {
        flush_end(m);
    }
    step_late(m);
}

static void step_crash(struct model *m)
{
    uint64_t hash = state_hash(test.s);
    for (uint32_t i = 0; i < LATE_MAX; i++) {
        late_drop(&m->late[i]);
    }
    if (m->flush != NULL && chance(m, 50)) {
        write_flush(m->flush); /* durable, but nobody was told */
    }
    m->flush = NULL;
    test.expected_bytes = test.log_count % 2; /* Half of the starts fill a cache that has room. */
    restart();
    assert_true(state_hash(test.s) == hash);
    assert_int_equal(state_revision(test.s), m->k.revision);
    assert_int_equal(state_compact_revision(test.s), m->k.compact);
    assert_int_equal(state_keys(test.s), state_keys(m->twin));
}

/* The user may read and write most of the keys. */
static void users_add(struct model *m)
{
    struct bytes hash;
    const void *const setting[] = {
        USER_ADD("root", .hashedpassword = "h"),
        USER_GRANT("root", "root"),
        USER_ADD("alice", .hashedpassword = "h"),
        ROLE_ADD("most"),
        ROLE_GRANT("most", READWRITE, "a/", API_TO_LAST),
        USER_GRANT("alice", "most"),
        AUTH_ENABLE,
    };
    for (size_t i = 0; i < ARRAY_SIZE(setting); i++) {
        const struct command c = command_of(setting[i]);
        apply_quiet(&c);
        (void) twin_apply(m, &c);
    }
    m->user = auth_login(test.s, bytes_str("alice"), &hash);
}

static void model_init(struct model *m, uint64_t seed, size_t cache, enum scope scope)
{
    memset(m, 0, sizeof *m);
    rng_init(&m->rng, seed);
    test_state_begin(cache);
    test.options.step = seed % 4 == 0 ? 0 : 1 + pick(m, 20);
    restart();
    struct state_options o = test.options;
    o.cache_bytes_max = 1 << 30;
    o.step = 0; /* the hash must not depend on where a command pauses */
    m->twin = state_new(&o);
    kv_model_init(&m->k);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        m->clients[i].last.session = (UINT64_C(1) << 63) + 1000 * i;
    }
    test.on_pause_ctx = m;
    if (scope == WITH_USERS) {
        users_add(m);
    }
    m->scope = scope;
}

static void model_release(struct model *m)
{
    for (uint32_t i = 0; i < CLIENTS; i++) {
        free((void *) (uintptr_t) m->clients[i].last.payload.data);
        free(m->clients[i].want);
    }
    kv_model_release(&m->k);
    state_free(m->twin);
}

/* All garbage goes, and no more: as many rows remain as the model says can be seen. */
static void check_rows(struct model *m)
{
    if (m->flush != NULL) {
        step_flush(m);
    }
    for (uint32_t i = 0; i < LATE_MAX; i++) {
        late_drop(&m->late[i]);
    }
    settle();
    uint32_t visible = 0;
    for (uint32_t i = 0; i < m->k.count; i++) {
        const struct kv_change *c = &m->k.changes[i];
        visible +=
            c->main >= m->k.compact || kv_model_at(&m->k, c->key, m->k.compact, m->k.count) == c;
    }
    assert_true(m->scope != KEYS_ONLY || records() == visible);
    assert_true(m->k.compact < 0 || state_released(test.s, m->k.compact));
    assert_int_equal(state_durable(test.s), state_applied(test.s));
}

static void run(uint64_t seed, size_t cache, uint32_t steps, enum scope scope)
{
    struct model m;
    model_init(&m, seed, cache, scope);
    for (uint32_t i = 0; i < steps; i++) {
        uint32_t what = pick(&m, 1000);
        if (what < 500) {
            step_write(&m);
        } else if (what < 740) {
            step_read(&m);
        } else if (what < 850) {
            step_late(&m);
        } else if (what < 900) {
            step_flush(&m);
        } else if (what < 950) {
            (void) state_work(test.s, 1 + pick(&m, 5));
        } else if (what < 985) {
            step_retry(&m);
        } else if (what < 995) {
            check_old_keys(&m);
            step_crash(&m);
            check_old_keys(&m);
        } else {
            check_rows(&m);
        }
        arena_reset(&test.arena);
    }
    check_rows(&m);
    step_crash(&m);
    /* The run went through what it is for. */
    assert_true(m.commands > steps / 5);
    assert_true(m.failed > 0);
    assert_true(m.refused > 0);
    assert_true(m.retries > 0 || scope == WITH_USERS);
    assert_true(m.pauses > 0 || test.options.step == 0);
    if (cache < 1000) {
        assert_true(test.fetched > 10);
        assert_true(test.again > 0);
        assert_true(test.options.step == 0 || m.overtaken > 0);
    }
    model_release(&m);
}

TEST(test_mvcc_model_with_no_cache)
{
    for (uint64_t seed = 0; seed < 25; seed++) {
        run(seed, 0, 1500, KEYS_ONLY);
    }
}

TEST(test_mvcc_model_with_small_cache)
{
    for (uint64_t seed = 100; seed < 125; seed++) {
        run(seed, 700, 1500, KEYS_ONLY);
    }
}

TEST(test_mvcc_model_with_large_cache)
{
    for (uint64_t seed = 200; seed < 210; seed++) {
        run(seed, 1 << 20, 1500, KEYS_ONLY);
    }
}

TEST(test_mvcc_model_steps_change_nothing_for_leases_and_users)
{
    for (uint64_t seed = 301; seed < 325; seed++) {
        run(seed, seed % 3 * 700, 1500, seed < 313 ? WITH_LEASES : WITH_USERS);
    }
}

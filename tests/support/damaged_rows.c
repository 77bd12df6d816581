/*
 * damaged_rows.c - see damaged_rows.h. A change is `how | row | place | size | bytes`.
 */
#include "tests/support/damaged_rows.h"

#include "base/assert.h"
#include "kv/state/alarm.h"
#include "kv/state/auth/auth.h"
#include "kv/state/lease/lease.h"
#include "kv/state/mvcc/history.h"
#include "kv/state/mvcc/key_table.h"
#include "kv/state/rows.h"
#include "kv/state/session/session.h"
#include "kv/state/timeline.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/auth_make.h"

enum { ROWS_MAX = 64, CHANGES_MAX = 32, FIELD_MAX = 1024 };
enum { CHANGE_KEY = 1, CHANGE_INSERT = 2, CHANGE_CUT = 4, CHANGE_COPY = 8, CHANGE_UNSEALED = 255 };

struct field {
    uint8_t data[FIELD_MAX];
    size_t size;
};

static struct store *store_in_memory(const struct store_batch *rows)
{
    const struct store_options options = {.create = true, .initial = rows};
    struct store *store = NULL;
    ASSERT(store_open(store_by_name("memory"), "rows", &options, &store, NULL) == OK);
    return store;
}

/* Puts `bytes` in place of `gone` bytes from `at` on, as far as there is room. */
static void field_replace(struct field *f, size_t at, size_t gone, struct bytes bytes)
{
    gone = u64_min(gone, f->size - at);
    if (f->size - gone + bytes.size <= FIELD_MAX) {
        memmove(f->data + at + bytes.size, f->data + at + gone, f->size - at - gone);
        memcpy(f->data + at, bytes.data, bytes.size);
        f->size += bytes.size - gone;
    }
}

struct store *damaged_rows(struct store *sound, struct fuzz_input *in, row_sealer *seal)
{
    static struct field rows[ROWS_MAX + CHANGES_MAX][2]; /* value, key */
    struct store_iter *it = NULL;
    size_t count = 0;
    ASSERT(store_iter_new(sound, &it) == OK);
    for (store_iter_seek(it, bytes_str("")); store_iter_valid(it); store_iter_next(it), count++) {
        ASSERT(count < ROWS_MAX);
        rows[count][0].size = rows[count][CHANGE_KEY].size = 0;
        field_replace(&rows[count][0], 0, 0, store_iter_value(it));
        field_replace(&rows[count][CHANGE_KEY], 0, 0, store_iter_key(it));
    }
    store_iter_free(it);
    for (uint32_t i = 0; i < CHANGES_MAX && in->left > 0; i++) {
        const uint8_t how = fuzz_next(in);
        struct field *row = rows[fuzz_next(in) % count];
        if (how & CHANGE_COPY) {
            row = memcpy(rows[count++], row, sizeof rows[0]);
        }
        struct field *f = &row[how & CHANGE_KEY];
        const size_t at = (fuzz_next(in) + 256u * (how >> 6)) % (f->size + 1);
        const size_t size = fuzz_next(in);
        const struct bytes bytes = fuzz_bytes(in, how & CHANGE_CUT ? 0 : size % 32);
        field_replace(f, at, how & CHANGE_CUT ? size : how & CHANGE_INSERT ? 0 : bytes.size, bytes);
        if (size != CHANGE_UNSEALED) {
            seal(bytes_of(row[CHANGE_KEY].data, row[CHANGE_KEY].size), row->data, row->size);
        }
    }
    struct store_batch *batch = store_batch_new();
    for (size_t i = 0; i < count; i++) {
        const struct field *key = &rows[i][CHANGE_KEY];
        if (key->size > 0) {
            store_batch_put(batch, bytes_of(key->data, key->size),
                            bytes_of(rows[i]->data, rows[i]->size));
        }
    }
    struct store *store = store_in_memory(batch);
    store_batch_free(batch);
    return store;
}

/* ---- the state ---- */

static const struct state_options state_options = {.sessions_max = 4};

/* A state and its disk. After the first report of damage nothing happens any more. */
struct use {
    struct state *s;
    struct store *rows;
    uint64_t sequence;
    bool damaged;
};

static struct blob *record_of(const struct use *u, struct revision revision)
{
    uint8_t key[STATE_ROW_KEY_SIZE];
    struct buf value;
    buf_init(&value, SIZE_MAX);
    state_row_key(revision, key);
    const int err = store_get(u->rows, bytes_of(key, sizeof key), &value);
    struct blob *row = err == OK ? blob_copy(buf_bytes(&value)) : NULL;
    buf_release(&value);
    return row;
}

static int provide_wanted(const struct use *u)
{
    const struct revision *wanted = NULL;
    ASSERT(state_wanted(u->s, &wanted) > 0);
    struct blob *row = record_of(u, wanted[0]);
    const int err = state_provide(u->s, wanted[0], row);
    blob_unref(row);
    return err;
}

/* The commands go round three sessions: of a node, and of two clients. */
static void run(struct use *u, uint8_t tag, struct blob *payload)
{
    const uint64_t sessions[] = {session_of_node(1, 1), SESSION_CLIENT_BIT, SESSION_CLIENT_BIT + 1};
    const uint64_t n = u->sequence;
    const bool writes = request_is_command(tag & (TAG_WITH_CALLER - 1));
    u->sequence += writes;
    const uint64_t index = state_applied(u->s) + 1;
    const struct command c = {tag, sessions[n % 3], n % 3 == 0 ? n + 1 : n / 3 + 1,
                              blob_bytes(payload)};
    struct state_result *res = NULL;
    int err = u->damaged ? ERR_CORRUPT : ERR_AGAIN;
    while (err == ERR_AGAIN) {
        err = writes ? state_apply(u->s, index, &c, true, &res)
                     : state_read(u->s, (struct caller){0}, tag, c.payload, &res);
        err = err == ERR_AGAIN && provide_wanted(u) != OK ? ERR_CORRUPT : err;
    }
    ASSERT(err == OK || err == ERR_CORRUPT);
    if (err == OK && writes) {
        state_apply_done(u->s, index);
    }
    while (err == OK && !res->done) {
        for (uint32_t i = 0; i < res->missing; i++) {
            struct blob *row = record_of(u, state_result_missing(res, i));
            state_result_provide(res, i, row);
            blob_unref(row);
        }
        state_result_step(u->s, res);
    }
    u->damaged = err != OK;
    state_result_free(res);
    blob_unref(payload);
}

static void ask(struct use *u, const void *message)
{
    struct blob *payload = blob_new(protobuf_c_message_get_packed_size(message));
    protobuf_c_message_pack(message, payload->data);
    run(u, api_tag(message), payload);
}

static void flush_rows(struct use *u)
{
    struct state_flush *f = u->damaged ? NULL : state_flush_begin(u->s);
    if (f != NULL) {
        struct store_batch *batch = store_batch_new();
        state_flush_fill(f, batch);
        ASSERT(store_write(u->rows, batch, true) == OK);
        store_batch_free(batch);
        state_flush_done(u->s, f);
    }
}

static void grant(struct use *u, const char *request)
{
    run(u, TAG_LEASE_GRANT, lease_grant_new(bytes_str(request), (struct lease_terms){1, 9, 1}));
}

static void history(struct use *u)
{
    grant(u, "\x08\x05\x10\x01"); /* TTL and id */
    grant(u, "\x08\x07\x10\x02");
    ask(u, API_PUT("a", "1", .lease = 1));
    ask(u, API_PUT("b", "2"));
    ask(u, API_PUT("a", "3", .lease = 2, .prev_kv = true));
    ask(u, API_TXN(API_IF(API_COMPARE_VALUE("b", EQUAL, "2")),
                   API_THEN(API_OP(API_PUT("c", "4", .lease = 1)), API_OP(API_PUT("d", "5")),
                            API_OP(API_RANGE("a", API_TO_LAST, .limit = 3)))));
    run(u, TAG_LEASE_RENEW, lease_renew_new((int64_t[]){1, 2}, 2));
    ask(u, API_DELETE("b", API_TO("d"), .prev_kv = true));
    ask(u, API_COMPACT(state_revision(u->s) - 2));
    ask(u, API_PUT("d", "", .ignore_value = true));
    for (int i = 0; i < 2; i++) {
        run(u, TAG_TICK, timeline_tick_new(u->s, (struct timeline_tick){10, 5}));
        ask(u, API_PUT("e", "6"));
    }
    ask(u, API_ALARM(ACTIVATE, NOSPACE, 7));
    run(u, TAG_ALARM_CAUSES, alarm_causes_new(1, ALARM_BY_DISK));
    ask(u, USER_ADD("root", .hashedpassword = "hash"));
    ask(u, USER_GRANT("root", "root"));
    ask(u, ROLE_ADD("r"));
    ask(u, ROLE_GRANT("r", READ, "a", API_TO("c")));
    ask(u, ROLE_GRANT("r", READWRITE, "b"));
    ask(u, USER_ADD("u"));
    ask(u, USER_GRANT("u", "r"));
    ask(u, AUTH_ENABLE);
}

static void seal_state_row(struct bytes key, uint8_t *row, size_t size)
{
    /* A counter just below ROW_COUNTER_END would be taken, and refused after the next write. */
    if (size >= ROW_CHECK_SIZE && memmem(row, size, "\xff\xff\xff\xff\xff\x5f", 6) == NULL) {
        row_seal(key, row, size);
    }
}

struct store *damaged_state_rows(struct fuzz_input *in)
{
    static struct store *sound;
    if (sound == NULL) {
        struct use u = {state_new(&state_options), sound = store_in_memory(NULL), 0, false};
        history(&u);
        flush_rows(&u);
        state_free(u.s);
    }
    return damaged_rows(sound, in, seal_state_row);
}

static int restore_rows(struct store *rows, struct state *s)
{
    struct store_iter *it = NULL;
    int err = OK;
    ASSERT(store_iter_new(rows, &it) == OK);
    for (store_iter_seek(it, bytes_str("")); err == OK && store_iter_valid(it);
         store_iter_next(it)) {
        err = state_restore_row(s, store_iter_key(it), store_iter_value(it));
    }
    store_iter_free(it);
    return err == OK ? state_restore_done(s) : err;
}

int damaged_state_restore(struct store *rows, struct state **ret_state)
{
    struct state *check = state_new_for_check(state_options.sessions_max);
    *ret_state = state_new(&state_options);
    const int err = restore_rows(rows, *ret_state);
    ASSERT(restore_rows(rows, check) == err);
    state_free(check);
    return err;
}

void damaged_state_use(struct state *s, struct store *rows)
{
    struct use u = {s, rows, 0, false};
    struct bytes hash;
    const struct caller user = auth_login(s, bytes_str("u"), &hash);
    ERR_IGNORE(auth_check_read(s, user, bytes_str("a"), bytes_str("d")));
    ERR_IGNORE(auth_check_lease(s, user, 1));
    u.sequence = 300; /* in the session of the node, and new */
    run(&u, TAG_AUTH_DISABLE | TAG_WITH_CALLER,
        command_payload_new(bytes_str(""), (struct caller){.user = CALLER_NODE}));
    u.sequence = 0;
    history(&u); /* repetitions, which get the kept answers */
    leases_tick(s, 1);
    value_unref(leases_ages_new(s));
    (void) timeline_revision(s, 10);
    for (int64_t back = 0; back < 12 && state_revision(s) - back > history_floor(s); back++) {
        (void) history_changes(s, state_revision(s) - back);
        ask(&u, API_RANGE("a", API_TO_LAST, .revision = state_revision(s) - back));
    }
    ask(&u, API_NEW(AuthRoleGetRequest, auth_role_get_request, .role = "r"));
    ask(&u, API_NEW(AuthUserGetRequest, auth_user_get_request, .name = "u"));
    ask(&u, ROLE_DELETE("r"));
    ask(&u, API_TTL(1, .keys = true));
    ask(&u, API_REVOKE(2));
    ask(&u, API_ALARM(DEACTIVATE, NOSPACE, 7));
    run(&u, TAG_ALARM_CAUSES, alarm_causes_new(1, 0));
    history(&u);
    do {
        flush_rows(&u);
    } while (!u.damaged && state_work(s, 3));
    flush_rows(&u);
    if (!u.damaged) {
        struct state *again = NULL;
        ASSERT(damaged_state_restore(rows, &again) == OK);
        ASSERT(state_hash(again) == state_hash(s));
        ASSERT(state_keys(again) == state_keys(s));
        state_free(again);
    }
}

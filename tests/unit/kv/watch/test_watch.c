/*
 * test_watch.c - the watch hub over a state without a cache. The simulator judges K5 as a whole.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/rng.h"
#include "kv/index/index.h"
#include "kv/state/auth/auth.h"
#include "kv/watch/interval_tree.h"
#include "kv/watch/watch_feed.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"
#include "tests/support/auth_make.h"
#include "tests/support/test.h"
#include "tests/support/test_state.h"

enum { PROGRESS_US = 1000 };

static struct watch_hub *hub;
static struct watch_stream *stream; /* the one that the helpers use */
static struct watch_stream *other;
static uint64_t now_us;
static uint64_t rows_brought;
static struct revision unreadable;

#define REQUEST(of, ...)                                                                           \
    API_NEW(WatchCreateRequest, watch_create_request, .key = API_DATA(of), __VA_ARGS__)
#define WATCH(...) assert_ok(watch_create(stream, REQUEST(__VA_ARGS__)))
#define EXPECT(text) (run(), assert_string_equal(taken(stream), text))
#define SAY(...) (at += sprintf(at, __VA_ARGS__))
#define TEXT(field) (int) (field).len, (const char *) (field).data

static void hub_open(size_t bytes_max)
{
    hub = watch_hub_new(&(struct watch_options){.watchers_max = 100,
                                                .stream_bytes_max = 1000,
                                                .bytes_max = bytes_max,
                                                .fragment_bytes = 20,
                                                .progress_us = PROGRESS_US});
    stream = watch_stream_new(hub, &stream);
    other = watch_stream_new(hub, &other);
}

static void hub_close(void)
{
    watch_stream_free(stream);
    watch_stream_free(other);
    watch_hub_free(hub);
}

static int setup(void **state)
{
    hub_open(5000);
    now_us = 0;
    unreadable = (struct revision){0};
    return test_state_setup(state);
}

static int teardown(void **state)
{
    hub_close();
    return test_state_teardown(state);
}

TEST_FIXTURE(setup, teardown)

/* Brings the rows that are needed, and half of the others. */
static int bring(struct watch_fetch f)
{
    struct blob *rows[256] = {0};
    uint32_t count = f.count - f.optional / 2;
    for (uint32_t i = 0; i < count; i++) {
        if (revision_compare(f.revisions[i], unreadable) == 0) {
            watch_fetch_failed(f.reader);
            free(f.revisions);
            return OK;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        rows[i] = row_of(f.revisions[i]);
    }
    rows_brought += count;
    int err = watch_fetched(f.reader, test.s, rows, count);
    for (uint32_t i = 0; i < count; i++) {
        blob_unref(rows[i]);
    }
    free(f.revisions);
    return err;
}

static void run(void)
{
    do {
        watch_hub_run(hub, test.s, now_us);
        for (struct watch_fetch f; watch_hub_next_fetch(hub, &f);) {
            assert_ok(bring(f));
        }
    } while (watch_hub_deadline(hub) <= now_us);
}

static struct watch_fetch run_until_fetch(void)
{
    struct watch_fetch f;
    watch_hub_run(hub, test.s, now_us);
    assert_true(watch_hub_next_fetch(hub, &f));
    return f;
}

/* All responses, each as [ID@REVISION flags events]; an event is KEY+REVISION or KEY-REVISION, and
 * then <PREVIOUS VALUE. */
static const char *taken(struct watch_stream *from)
{
    static char text[65536];
    char *at = text;
    *at = 0;
    for (struct watch_response r; watch_stream_next(from, &r); SAY("]")) {
        SAY("[%d@%d%s%s%s", (int) r.id, (int) r.revision, r.created ? " created" : "",
            r.canceled ? " canceled" : "", r.fragment ? " fragment" : "");
        SAY(r.refusal != OK ? " %s" : "%.0s", err_name(r.refusal));
        SAY(r.compact_revision != 0 ? " %d" : "%.0d", (int) r.compact_revision);
        for (uint32_t i = 0; i < r.pieces_count; i++) {
            ProtobufCMessage *m;
            assert_ok(pb_unpack(&api__watch_response__descriptor, r.pieces[i], &test.arena, &m));
            const Api__WatchResponse *piece = (const Api__WatchResponse *) m;
            for (size_t k = 0; k < piece->n_events; k++) {
                const Api__Event *e = piece->events[k];
                SAY(" %.*s%c%d", TEXT(e->kv->key), "+-"[e->type], (int) e -> kv -> mod_revision);
                if (e->prev_kv != NULL) {
                    SAY("<%.*s", TEXT(e->prev_kv->value));
                }
            }
        }
    }
    return text;
}

static void put_abc(void)
{
    (void) answer(API_TXN(
        API_THEN(API_OP(API_PUT("c", "3")), API_OP(API_PUT("a", "1")), API_OP(API_PUT("b", "2")))));
}

static const char *filler(size_t size)
{
    static char text[32768];
    memset(text, 'x', sizeof text - 1);
    return text + sizeof text - 1 - size;
}

TEST(test_watch_unreadable_row_cancels_only_those_that_need_it)
{
    (void) answer(API_PUT("a", "1"));
    (void) answer(API_PUT("b", "2"));
    (void) answer(API_PUT("a", "3"));
    (void) answer(API_PUT("b", "4"));
    flush();
    unreadable.main = 3;
    WATCH("a", API_TO("c"), .start_revision = 2);
    WATCH("a", .start_revision = 2);
    EXPECT("[0@5 created][0@2 a+2][0@5 canceled ERR_UNREADABLE][1@5 created][1@5 a+2 a+4]");
    WATCH("b", .start_revision = 4, .prev_kv = true);
    WATCH("b", .start_revision = 4);
    EXPECT("[2@5 created][2@5 canceled ERR_UNREADABLE][3@5 created][3@5 b+5]");
}

TEST(test_watch_unreadable_change_of_a_deleted_key_is_not_skipped)
{
    (void) answer(API_PUT("a", "1"));
    (void) answer(API_DELETE("a"));
    (void) answer(API_PUT("a", "2"));
    (void) answer(API_DELETE("a"));
    flush();
    for (unreadable.main = 2; unreadable.main <= 5; unreadable.main++) {
        WATCH("a", .start_revision = unreadable.main, .watch_id = 1);
        EXPECT("[1@5 created][1@5 canceled ERR_UNREADABLE]");
    }
}

TEST(test_watch_creates_are_answered_in_order)
{
    WATCH("a", .watch_id = 1);
    WATCH("a");
    WATCH("a", .watch_id = 1);
    WATCH("a");
    watch_cancel(stream, 2);
    watch_cancel(stream, 77);
    WATCH("a", .watch_id = 2);
    WATCH("a", API_TO("a"));
    WATCH("a", .start_revision = -1);
    WATCH(filler(13000));
    EXPECT("[1@1 created][0@1 created][-1@1 created canceled ERR_EXISTS][2@1 created][2@1 canceled]"
           "[2@1 created][-1@1 created canceled ERR_INVALID][-1@1 created canceled ERR_COMPACTED]"
           "[-1@1 created canceled ERR_TOO_MANY_REQUESTS]");
    for (uint32_t i = 0; watch_create(stream, REQUEST("a")) == OK; i++) {
        assert_true(i < 5000);
    }
}

TEST(test_watch_unread_refusals_of_all_streams_are_bounded)
{
    struct watch_stream *streams[64];
    const Api__WatchCreateRequest *empty = REQUEST("a", API_TO("a"));
    uint32_t unread = 0;
    for (uint32_t i = 0; i < 64; i++) {
        streams[i] = watch_stream_new(hub, &streams[i]);
        while (watch_create(streams[i], empty) == OK) {
            unread++;
        }
    }
    for (uint32_t i = 0; i < 64; i++) {
        watch_stream_free(streams[i]);
    }
    assert_true(unread < 100000);
    for (uint32_t i = 0; i < 100; i++) {
        assert_ok(watch_create(stream, empty));
    }
}

/* Writes to a key that nobody watches, up to this revision. All rows are then on the disk only. */
static void others_write_until(int64_t revision)
{
    while (put("other", "") < revision) {
    }
    settle();
    test.options.step = 4096; /* as in a server */
    restart();
    run();
    rows_brought = 0;
}

TEST(test_watch_that_resumes_reads_only_its_own_rows)
{
    others_write_until(299);
    (void) put("a", "1");
    others_write_until(599);
    (void) del("a", "");
    others_write_until(900);
    WATCH("a", .start_revision = 2, .prev_kv = true);
    EXPECT("[0@900 created][0@900 a+300 a-600<1]");
    assert_in_range(rows_brought, 1, 3);
    (void) put("a", "2");
    EXPECT("[0@901 a+901]");
}

TEST(test_watch_progress_stops_before_the_event_that_a_watcher_has_leapt_to)
{
    others_write_until(299);
    (void) put("a", "1");
    others_write_until(600);
    WATCH("a", .start_revision = 2, .progress_notify = true);
    const struct watch_fetch fetch = run_until_fetch();
    assert_string_equal(taken(stream), "[0@600 created]");
    watch_request_progress(stream);
    now_us += 2 * PROGRESS_US;
    EXPECT("[0@299]");
    assert_ok(bring(fetch));
    EXPECT("[0@600 a+300][-1@600]");
}

TEST(test_watch_that_has_leapt_is_canceled_only_if_its_event_is_compacted)
{
    others_write_until(299);
    (void) put("a", "1");
    (void) del("a", "");
    others_write_until(600);
    WATCH("a", .start_revision = 2);
    WATCH("b", .start_revision = 2);
    const struct watch_fetch fetch = run_until_fetch();
    assert_string_equal(taken(stream), "[0@600 created][1@600 created]");
    assert_ok(compact(500));
    settle();
    assert_ok(bring(fetch));
    EXPECT("[0@0 canceled 500]");
}

TEST(test_watch_that_is_live_or_wants_every_row_does_not_leap)
{
    WATCH("a");
    run();
    while (put("other", "") < 599) {
    }
    run();
    others_write_until(600);
    WATCH("other", .start_revision = 2);
    do {
        run();
    } while (*taken(stream) != 0);
    assert_int_equal(watch_hub_figures(hub).events, 599);
    assert_int_equal(watch_hub_leaps(hub), 0);
}

/* A store from etcd, too, may hold a delete without the put before it. */
TEST(test_watch_leap_does_not_pass_a_delete_whose_key_the_index_has_forgotten)
{
    struct index *x = index_new();
    struct index_old old;
    struct index_changes changes;
    index_restore(x, bytes_str("a"), &(struct index_state){.mod = {7, 0}}, &old);
    index_changes_begin(x, &(struct index_range){.key = bytes_str("a")}, 5, &changes);
    assert_false(index_changes_next(&changes));
    assert_int_equal(changes.first, 7);
    index_free(x);
}

enum { MODEL_KEYS = 20, MODEL_STEPS = 2000 };

/* For each revision and key, this has '+' for a put, '-' for a delete, or 0. */
static char model[MODEL_STEPS + 2][MODEL_KEYS + 3];

/* Resumes a watch of `count` keys, and compares its events with the model's. */
static void expect_events_of_model(uint32_t first, uint32_t count, int64_t from)
{
    char expected[8192] = "";
    char got[8192] = "";
    char *at = expected;
    for (int64_t revision = from; revision <= state_revision(test.s); revision++) {
        for (uint32_t k = first; k < first + count; k++) {
            if (model[revision][k] != 0) {
                SAY("%c%c%d", 'A' + k, model[revision][k], (int) revision);
            }
        }
    }
    const char key[] = {(char) ('A' + first), 0};
    const char end[] = {(char) (count > 1 ? 'A' + first + count : 0), 0};
    WATCH(key, API_TO(end), .start_revision = from, .watch_id = 1);
    at = got;
    for (const char *text; run(), *(text = taken(stream)) != 0;) {
        for (; *text != 0; text++) {
            if (*text >= 'A' && *text <= 'Z') {
                SAY("%.*s", (int) strcspn(text, " ]"), text);
            }
        }
    }
    assert_string_equal(got, expected);
    watch_cancel(stream, 1);
}

TEST(test_watch_leaps_miss_no_event_of_a_random_history)
{
    bool live[MODEL_KEYS + 3] = {0};
    int64_t floor = 1;
    struct rng rng;
    rng_init(&rng, 1);
    test.options.step = 2; /* A delete of three keys is then read in parts. */
    restart();
    for (uint32_t i = 1; i <= MODEL_STEPS; i++) {
        const uint32_t k = (uint32_t) rng_below(&rng, MODEL_KEYS);
        const char key[] = {(char) ('A' + k), 0};
        if (rng_chance(&rng, 3, 4)) {
            model[put(key, "")][k] = '+';
            live[k] = true;
        } else {
            const int64_t revision = del(key, (const char[]){(char) (key[0] + 3), 0});
            for (uint32_t gone = k; gone < k + 3; gone++) {
                if (live[gone]) {
                    model[revision][gone] = '-';
                    live[gone] = false;
                }
            }
        }
        const int64_t now = state_revision(test.s);
        if (i % 90 == 0) {
            floor = now - 50;
            assert_ok(compact(floor));
        } else if (i % 35 == 0) {
            settle();
        } else if (i % 97 == 0) {
            restart();
        }
        const int64_t from = (int64_t) rng_between(&rng, (uint64_t) floor, (uint64_t) now);
        expect_events_of_model(k, 1 + i % 3, i % 10 == 1 ? floor : from);
    }
    assert_true(watch_hub_leaps(hub) > MODEL_STEPS);
}

TEST(test_watch_gets_its_slice_of_a_revision_from_disk)
{
    put_abc();
    (void) answer(API_TXN(API_THEN(API_OP(API_DELETE("b", API_TO("d"))), API_OP(API_DELETE("a")))));
    settle();
    restart();
    WATCH("", API_TO_LAST, .start_revision = 1);
    WATCH("a", API_TO("c"), .start_revision = 3, .prev_kv = true);
    WATCH("c", .start_revision = 2, .n_filters = 1,
          .filters = &(Api__WatchCreateRequest__FilterType){0});
    WATCH("bb", .start_revision = 2);
    EXPECT("[0@3 created][1@3 created][2@3 created][3@3 created]"
           "[0@3 c+2 a+2 b+2 b-3 c-3 a-3][1@3 b-3<2 a-3<1][2@3 c-3]");
}

TEST(test_watch_fragments_follow_each_other)
{
    put_abc();
    WATCH("a", API_TO("c"), .start_revision = 2, .fragment = true);
    WATCH("a", API_TO("c"), .start_revision = 2);
    EXPECT("[0@2 created][1@2 created][0@2 fragment a+2][0@2 b+2][1@2 a+2 b+2]");
}

TEST(test_watch_from_the_compact_revision_sees_its_deletes)
{
    put_abc();
    del("a", "c");
    put("b", "again");
    assert_ok(compact(3));
    settle();
    restart();
    WATCH("a", .start_revision = 2);
    WATCH("a", API_TO("z"), .start_revision = 3, .prev_kv = true);
    EXPECT("[0@4 created][0@0 canceled 3][1@4 created][1@4 a-3 b-3 b+4]");
}

TEST(test_watch_that_waits_for_the_disk_delays_the_sweep)
{
    put("a", "1");
    settle();
    WATCH("a", .prev_kv = true);
    EXPECT("[0@2 created]");
    put("a", "2");
    put("a", "3");
    assert_ok(compact(4));
    const struct watch_fetch f = run_until_fetch();
    assert_true(watch_hub_delays_sweep(hub, test.s));
    assert_ok(bring(f));
    EXPECT("[0@4 a+3<1 a+4<2]");
    assert_false(watch_hub_delays_sweep(hub, test.s));
}

TEST(test_watch_overtaken_by_a_sweep_is_canceled)
{
    put("a", "1");
    put("a", "2");
    settle();
    WATCH("a", .start_revision = 2);
    const struct watch_fetch f = run_until_fetch();
    assert_ok(compact(3));
    settle();
    assert_ok(bring(f));
    EXPECT("[0@3 created][0@0 canceled 3]");
}

TEST(test_watch_lost_row_is_damage)
{
    put("a", "1");
    settle();
    WATCH("a", .start_revision = 2);
    const struct watch_fetch f = run_until_fetch();
    f.revisions[0].main = 99;
    assert_int_equal(bring(f), ERR_CORRUPT);
}

TEST(test_watch_full_stream_holds_back_only_itself)
{
    WATCH("a");
    assert_ok(watch_create(other, REQUEST("a")));
    for (uint32_t i = 0; i < 4; i++) {
        run();
        (void) taken(other);
        put("a", filler(600));
    }
    run();
    assert_string_equal(taken(other), "[0@5 a+5]");
    assert_int_equal(watch_hub_figures(hub).behind, 1);
    watch_request_progress(stream);
    EXPECT("[0@1 created][0@3 a+2 a+3]");
    assert_int_equal(watch_hub_deadline(hub), 0);
    EXPECT("[0@5 a+4 a+5][-1@5]");
}

TEST(test_watch_stream_with_room_takes_a_whole_turn_while_memory_is_plentiful)
{
    hub_close();
    hub_open(80000);
    WATCH("a");
    EXPECT("[0@1 created]");
    for (uint32_t i = 0; i < 3; i++) {
        put("a", filler(2000));
    }
    run();
    for (uint32_t i = 0; i < 6; i++) {
        put("a", filler(2000));
    }
    EXPECT("[0@4 a+2 a+3 a+4]");         /* In the second turn, it had no room to begin with. */
    EXPECT("[0@9 a+5 a+6 a+7 a+8 a+9]"); /* These fill an eighth of the hub's memory. */
    EXPECT("[0@10 a+10]");
}

TEST(test_watch_full_stream_wastes_few_reads)
{
    for (uint32_t i = 0; i < 200; i++) {
        put("a", filler(600));
    }
    settle();
    WATCH("a", .start_revision = 2);
    run();
    assert_in_range(test.fetched, 2, 16);
}

TEST(test_watch_wide_revision_for_many_takes_several_turns)
{
    enum { PUTS = 4000, WATCHERS = 100 };
    static struct {
        Api__RequestOp op;
        Api__PutRequest put;
        char key[8];
    } puts[PUTS];
    static Api__RequestOp *ops[PUTS];
    for (uint32_t i = 0; i < PUTS; i++) {
        (void) sprintf(puts[i].key, "%u", i);
        puts[i].put = *API_PUT(puts[i].key, "");
        puts[i].op = *API_OP(&puts[i].put);
        ops[i] = &puts[i].op;
    }
    const struct command txn = command_of(API_TXN(.n_success = PUTS, .success = ops));
    apply_quiet(&txn);
    for (uint32_t i = 0; i < WATCHERS; i++) {
        WATCH("", API_TO_LAST, .start_revision = 2);
    }
    uint32_t turns = 0;
    for (; watch_hub_deadline(hub) == 0; turns++) {
        watch_hub_run(hub, test.s, now_us);
        for (struct watch_response r; watch_stream_next(stream, &r);) {
            assert_int_equal(r.pieces_count, r.created ? 0 : PUTS);
        }
    }
    assert_int_equal(turns, 2);
    assert_int_equal(watch_hub_figures(hub).events, PUTS * WATCHERS);
}

/* What a response holds for each event, no limit counts. */
TEST(test_watch_delete_of_many_keys_is_one_shared_piece)
{
    struct watch_response ours;
    struct watch_response theirs;
    put_abc();
    del("a", "d");
    WATCH("", API_TO_LAST, .start_revision = 3);
    assert_ok(watch_create(other, REQUEST("", API_TO_LAST, .start_revision = 3)));
    run();
    for (uint32_t i = 0; i < 2; i++) { /* the first is `created` */
        assert_true(watch_stream_next(stream, &ours));
        assert_true(watch_stream_next(other, &theirs));
    }
    assert_int_equal(watch_hub_figures(hub).events, 2 * 3);
    assert_int_equal(ours.pieces_count, 1);
    assert_ptr_equal(ours.pieces[0].data, theirs.pieces[0].data);
}

TEST(test_watch_streams_get_less_while_all_have_much)
{
    put("big", filler(6000));
    put("a", "1");
    put("a", "2");
    assert_ok(watch_create(other, REQUEST("big", .start_revision = 2)));
    WATCH("a", .start_revision = 2);
    EXPECT("[0@4 created][0@3 a+3]");
}

TEST(test_watch_old_events_delay_progress_but_not_new_events)
{
    put("a", "1");
    settle();
    WATCH("a");
    WATCH("a", .start_revision = 2);
    watch_request_progress(stream);
    const struct watch_fetch f = run_until_fetch();
    put("a", "2");
    EXPECT("[0@2 created][1@2 created][0@3 a+3]");
    assert_ok(bring(f));
    EXPECT("[1@3 a+2 a+3][-1@3]");
}

TEST(test_watch_progress_is_for_quiet_watchers_that_have_begun)
{
    WATCH("a", .progress_notify = true);
    WATCH("b", .progress_notify = true);
    WATCH("a", .progress_notify = true, .start_revision = 3);
    WATCH("b");
    run();
    (void) taken(stream);
    put("a", "1");
    watch_request_progress(stream);
    EXPECT("[0@2 a+2]");
    now_us += PROGRESS_US;
    EXPECT("[1@2]");
    now_us += PROGRESS_US;
    EXPECT("[0@2][1@2]");
}

/* Else each of thousands of requests would walk all watchers, in one turn of the loop. */
TEST(test_watch_requests_for_progress_share_one_check)
{
    struct watch_response first;
    WATCH("a");
    EXPECT("[0@1 created]");
    for (uint32_t i = 0; i < 3; i++) {
        watch_request_progress(stream);
    }
    assert_true(watch_stream_next(stream, &first));
    put("a", "1");
    run();
    watch_request_progress(stream);
    EXPECT("[-1@1][-1@1][0@2 a+2][-1@2]");
}

TEST(test_interval_tree_finds_what_a_search_of_all_finds)
{
    static const char keys[] = "abcdefghijklmnopqrstuvwxyz";
    struct interval all[64] = {0};
    struct interval *tree = NULL;
    struct rng rng;
    rng_init(&rng, 1);
    for (uint32_t round = 0; round < 5000; round++) {
        struct interval *i = &all[rng_below(&rng, ARRAY_SIZE(all))];
        const char *key = keys + rng_below(&rng, 20);
        if (i->begin.size > 0) {
            interval_remove(&tree, i);
            *i = (struct interval){0};
        } else {
            i->begin = bytes_of(key, 1);
            i->end = bytes_of(key + 1 + rng_below(&rng, 5), round % 16 != 0);
            i->priority = rng_u64(&rng);
            interval_insert(&tree, i);
        }
        const struct bytes first = bytes_of(key, 1);
        const struct bytes last = bytes_of(key + round % 3, 1);
        uint64_t differ = 0;
        for (i = NULL; (i = interval_next(tree, first, last, i)) != NULL;) {
            differ ^= UINT64_C(1) << (i - all);
        }
        for (i = all; i < all + ARRAY_SIZE(all); i++) {
            bool covers = i->begin.size > 0 && bytes_compare(i->begin, last) <= 0 &&
                          interval_ends_after(i, first);
            differ ^= (uint64_t) covers << (i - all);
        }
        assert_int_equal(differ, 0);
    }
}

/* Revision 2 puts a to f, and revision 3 deletes them. The hub reads two changes at a time. */
static void put_and_delete_in_parts(void)
{
    test.options.step = 2;
    restart();
    (void) answer(API_TXN(API_THEN(API_OP(API_PUT("f", "6")), API_OP(API_PUT("a", "1")),
                                   API_OP(API_PUT("b", "2")), API_OP(API_PUT("c", "3")),
                                   API_OP(API_PUT("d", "4")), API_OP(API_PUT("e", "5")))));
    (void) del("a", "z");
    settle();
}

TEST(test_watch_revision_that_is_read_in_parts_comes_whole)
{
    put_and_delete_in_parts();
    WATCH("a", API_TO("z"), .start_revision = 2);
    WATCH("b", API_TO("f"), .start_revision = 3, .prev_kv = true);
    WATCH("d", .start_revision = 2);
    EXPECT("[0@3 created][1@3 created][2@3 created]"
           "[0@3 f+2 a+2 b+2 c+2 d+2 e+2 a-3 b-3 c-3 d-3 e-3 f-3]"
           "[1@3 b-3<2 c-3<3 d-3<4 e-3<5][2@3 d+2 d-3]");
}

TEST(test_watch_watchers_come_and_go_between_the_parts_of_a_revision)
{
    put_and_delete_in_parts();
    WATCH("a", API_TO("z"), .start_revision = 3);
    WATCH("a", API_TO("z"), .start_revision = 3);
    for (uint32_t part = 0; part < 2; part++) {
        struct watch_fetch f = run_until_fetch();
        assert_int_equal(f.count, 2);
        assert_ok(bring(f));
    }
    assert_string_equal(taken(stream), "[0@3 created][1@3 created]");
    watch_cancel(stream, 1);
    assert_ok(watch_create(other, REQUEST("a", API_TO("d"), .start_revision = 3)));
    assert_ok(watch_create(other, REQUEST("a", .start_revision = 2)));
    EXPECT("[1@3 canceled][0@3 a-3 b-3 c-3 d-3 e-3 f-3]");
    assert_string_equal(taken(other), "[0@3 created][1@3 created][0@3 a-3 b-3 c-3][1@3 a+2 a-3]");
}

/* A turn judges or moves two watchers, and all rows are in memory. */
static void begin_in_steps(void)
{
    test.options.step = 2;
    restart();
}

static uint32_t occurrences(const char *text, const char *word)
{
    uint32_t count = 0;
    for (; (text = strstr(text, word)) != NULL; text++) {
        count++;
    }
    return count;
}

/* Puts a key in each of this many turns, and returns how many watchers are behind then. */
static uint32_t behind_after(uint32_t turns)
{
    for (; turns > 0; turns--) {
        (void) put("z", "");
        watch_hub_run(hub, test.s, now_us);
    }
    return watch_hub_figures(hub).behind;
}

TEST(test_watch_cohorts_merge_in_steps_and_lose_no_event)
{
    begin_in_steps();
    (void) put("a", "1");
    for (uint32_t i = 0; i < 10; i++) {
        WATCH("a", .start_revision = 2);
        assert_ok(watch_create(other, REQUEST("a")));
    }
    watch_hub_run(hub, test.s, now_us);
    assert_int_equal(watch_hub_figures(hub).behind, 8);
    assert_ok(compact(put("a", "2")));
    assert_int_equal(behind_after(1), 6);
    assert_true(watch_hub_delays_sweep(hub, test.s));
    assert_int_equal(behind_after(3), 0);
    assert_int_equal(occurrences(taken(stream), " a+2 a+3]"), 10);
    assert_int_equal(occurrences(taken(other), "@7 a+3]"), 10);
}

TEST(test_watch_overtaken_cohort_is_canceled_in_steps)
{
    begin_in_steps();
    for (uint32_t i = 0; i < 5; i++) {
        WATCH("a");
    }
    run();
    (void) put("a", "1");
    assert_ok(compact(put("a", "2")));
    settle();
    watch_hub_run(hub, test.s, now_us);
    assert_int_equal(occurrences(taken(stream), "canceled 3]"), 2);
    run();
    assert_int_equal(occurrences(taken(stream), "canceled 3]"), 3);
}

static void apply_as_node(const void *message)
{
    struct command command = command_of(message);
    struct blob *payload = command_payload_new(command.payload, (struct caller){CALLER_NODE, 0});
    command.tag |= TAG_WITH_CALLER;
    command.payload = blob_bytes(payload);
    struct state_result *result = apply(&command);
    assert_ok(result->err);
    state_result_free(result);
    blob_unref(payload);
}

TEST(test_watch_watchers_are_judged_in_steps_before_any_later_event)
{
    struct bytes hash;
    begin_in_steps();
    apply_as_node(USER_ADD("root", .hashedpassword = "h"));
    apply_as_node(USER_GRANT("root", "root"));
    const struct caller root = auth_login(test.s, bytes_str("root"), &hash);
    watch_stream_set_caller(other, (struct caller){.user = root.user}); /* by certificate */
    for (uint32_t i = 0; i < 5; i++) {
        WATCH("a");
        assert_ok(watch_create(other, REQUEST("a")));
    }
    run();
    apply_as_node(AUTH_ENABLE);
    apply_as_node(API_PUT("a", "secret"));
    for (uint32_t turn = 0; turn < 5; turn++) {
        assert_null(strstr(taken(other), "a+"));
        watch_hub_run(hub, test.s, now_us);
        assert_int_equal(watch_hub_deadline(hub), 0);
        const char *text = taken(stream);
        assert_int_equal(occurrences(text, "canceled ERR_USER_EMPTY"), 1);
        assert_null(strstr(text, "a+"));
        apply_as_node(ROLE_ADD(filler(1 + turn))); /* such changes do not prolong the round */
        apply_as_node(API_PUT("a", "later"));
    }
    assert_int_equal(occurrences(taken(other), " a+2]"), 5);
    run();
    assert_int_equal(occurrences(taken(other), " a+3 a+4 a+5 a+6 a+7]"), 5);
}

/* Revision 28 deletes a to z, whose values are five times bytes_max. A part holds 16 KiB. */
static void delete_large_values(enum pressure pressure)
{
    test.options.step = 62;
    restart();
    for (char key[] = "a"; key[0] <= 'z'; key[0]++) {
        (void) put(key, filler(1000));
    }
    assert_int_equal(del("a", "~"), 28);
    settle();
    watch_hub_set_pressure(hub, pressure);
}

/* Runs the hub with a disk that brings only the rows that it must. */
static void run_slowly(void)
{
    do {
        watch_hub_run(hub, test.s, now_us);
        for (struct watch_fetch f; watch_hub_next_fetch(hub, &f);) {
            assert_int_equal(f.count - f.optional, 1);
            assert_ok(bring((struct watch_fetch){f.reader, f.revisions, 1, 0}));
        }
    } while (watch_hub_deadline(hub) <= now_us);
}

TEST(test_watch_large_revision_comes_whole_while_there_is_memory)
{
    delete_large_values(PRESSURE_NONE);
    for (uint32_t i = 0; i < 4; i++) {
        WATCH("a", API_TO("~"), .start_revision = 28, .prev_kv = i % 2 == 0);
    }
    run_slowly();
    assert_true(watch_hub_borrows_memory(hub));
    watch_hub_set_pressure(hub, PRESSURE_HIGH);
    assert_null(watch_hub_overdrawn(hub));
    watch_hub_set_pressure(hub, PRESSURE_CRITICAL);
    assert_ptr_equal(watch_hub_overdrawn(hub), &stream);
    const char *text = taken(stream);
    assert_int_equal(occurrences(text, "-28"), 4 * 26);
    assert_int_equal(occurrences(text, "-28<x"), 2 * 26);
    assert_int_equal(occurrences(text, "]"), 2 * 4);
    assert_false(watch_hub_borrows_memory(hub));
}

TEST(test_watch_shrunken_pool_ends_no_stream_while_there_is_memory)
{
    watch_hub_set_bytes_max(hub, 100);
    WATCH("a");
    assert_ok(watch_create(other, REQUEST("b")));
    run();
    (void) taken(stream);
    (void) taken(other);
    (void) put("a", filler(1000));
    (void) put("b", filler(1000));
    run();
    assert_null(watch_hub_overdrawn(hub));
    watch_hub_set_pressure(hub, PRESSURE_HIGH);
    assert_non_null(watch_hub_overdrawn(hub));
}

/* Each cohort encodes the large event again, and no stream can be emptied within a turn. */
TEST(test_watch_readers_that_have_filled_the_pool_go_on_in_the_next_turn)
{
    enum { STREAMS = 30 };
    struct watch_stream *streams[STREAMS];
    for (uint32_t i = 0; i < STREAMS; i++) {
        streams[i] = watch_stream_new(hub, &streams[i]);
        assert_ok(watch_create(streams[i], REQUEST("big", .start_revision = put("a", "1"))));
    }
    (void) put("big", filler(6000));
    uint32_t events = 0;
    bool overdrawn = false;
    do {
        watch_hub_run(hub, test.s, now_us);
        overdrawn = overdrawn || watch_hub_overdrawn(hub) != NULL;
        for (uint32_t i = 0; i < STREAMS; i++) {
            events += occurrences(taken(streams[i]), "big+");
        }
    } while (watch_hub_deadline(hub) == 0);
    for (uint32_t i = 0; i < STREAMS; i++) {
        watch_stream_free(streams[i]);
    }
    assert_int_equal(events, STREAMS);
    assert_false(overdrawn);
}

TEST(test_watch_pressure_cancels_only_the_watcher_that_needs_the_memory)
{
    delete_large_values(PRESSURE_HIGH);
    WATCH("a", API_TO("~"), .start_revision = 28, .prev_kv = true);
    WATCH("a", API_TO("~"), .start_revision = 28);
    WATCH("b", .start_revision = 28, .prev_kv = true);
    run_slowly();
    const char *text = taken(stream);
    assert_non_null(strstr(text, "[0@0 canceled ERR_LIMIT 29]"));
    assert_non_null(strstr(text, "[2@28 b-28<x"));
    assert_int_equal(occurrences(text, "-28"), 26 + 1);
}

TEST(test_watch_watchers_that_fit_only_one_by_one_take_turns)
{
    delete_large_values(PRESSURE_HIGH);
    for (char key[] = "a"; key[0] <= 'z'; key[0]++) {
        WATCH(key, .start_revision = 28, .prev_kv = true);
    }
    uint32_t events = 0;
    uint32_t rounds = 0;
    for (; watch_hub_deadline(hub) == 0; rounds++) {
        run_slowly();
        events += occurrences(taken(stream), "-28<x");
    }
    assert_true(rounds > 1);
    assert_int_equal(events, 26);
    assert_int_equal(watch_hub_figures(hub).watchers, 26);
}

/*
 * test_real_call.c - what an answer of a real node, and what no answer, means to a run: K3 (what
 * certainly was not applied, and what may have been).
 */
#include <string.h>
#include <uv.h>

#include "kv/state/request.h"
#include "lab/real/real_call.h"
#include "net/http/grpc.h"
#include "tests/support/fake_etcd.h"
#include "tests/support/test.h"

enum { HANG_US = 120000000, SHORT_US = 50000, NO_ANSWER = 1 };

struct fixture {
    uv_loop_t loop;
    uv_timer_t tick; /* an answer may come without an event that ends a turn of the loop */
    struct fake_etcd *server; /* NULL: nobody listens */
    struct scenario scenario;
    struct real_calls *calls;
    int err; /* of the last answer; NO_ANSWER: none came yet */
    bool message;
};

static void on_answer(void *ctx, uint32_t client, const struct run_answer *answer)
{
    struct fixture *f = ctx;
    assert_int_equal(client, 0);
    f->err = answer->err;
    f->message = answer->response != NULL;
}

static void on_tick(uv_timer_t *tick)
{
    (void) tick;
}

static void fixture_init(struct fixture *f)
{
    memset(f, 0, sizeof *f);
    assert_int_equal(uv_loop_init(&f->loop), 0);
    assert_int_equal(uv_timer_init(&f->loop, &f->tick), 0);
    assert_int_equal(uv_timer_start(&f->tick, on_tick, 1, 1), 0);
    f->server = fake_etcd_new(&f->loop, true);
    scenario_init(&f->scenario, NULL, 3);
    f->scenario.nodes = 1;
    f->scenario.clients = 1;
    f->scenario.retry_percent = 0;
    f->scenario.timeout_us = HANG_US;
    const char *endpoint = fake_etcd_endpoint(f->server);
    const struct real_calls_options o = {.scenario = &f->scenario,
                                         .endpoints = &endpoint,
                                         .on_answer = on_answer,
                                         .ctx = f};
    assert_int_equal(real_calls_new(&f->loop, &o, &f->calls, NULL), OK);
}

static void fixture_release(struct fixture *f)
{
    real_calls_close(f->calls);
    uv_close((uv_handle_t *) &f->tick, NULL);
    if (f->server != NULL) {
        fake_etcd_close(f->server);
    }
    assert_int_equal(uv_run(&f->loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&f->loop), 0);
    scenario_release(&f->scenario);
}

static void begin(struct fixture *f, uint8_t tag)
{
    f->err = NO_ANSWER;
    real_calls_begin(f->calls, &(struct run_call){.node = 1,
                                                  .writes = tag != TAG_RANGE,
                                                  .tag = tag,
                                                  .timeout_us = f->scenario.timeout_us});
}

static int call(struct fixture *f, uint8_t tag)
{
    begin(f, tag);
    for (uint64_t end_ms = uv_now(&f->loop) + 2 * HANG_US / 1000;
         f->err == NO_ANSWER && uv_now(&f->loop) < end_ms;) {
        (void) uv_run(&f->loop, UV_RUN_ONCE);
    }
    return f->err;
}

/* A put that the server never answers. On a slow machine the call may time out before it is sent,
 * and is then certainly not applied; the next one gets twice the time. */
static int put_in_vain(struct fixture *f)
{
    int err = ERR_UNREACHABLE;
    for (uint64_t us = SHORT_US; us < HANG_US && err == ERR_UNREACHABLE; us *= 2) {
        f->scenario.timeout_us = us;
        err = call(f, TAG_PUT);
    }
    f->scenario.timeout_us = HANG_US;
    return err;
}

TEST(test_real_call_end_says_whether_a_write_may_be_applied)
{
    static const struct {
        struct fake_answer answer;
        int err;
    } cases[] = {
        {{FAKE_OK, 0, NULL}, OK},
        {{FAKE_STATUS, GRPC_UNAVAILABLE, "etcdserver: no leader"}, ERR_NO_LEADER},
        {{FAKE_STATUS, GRPC_RESOURCE_EXHAUSTED, "etcdserver: too many requests"}, ERR_NO_LEADER},
        {{FAKE_STATUS, GRPC_UNAVAILABLE, "etcdserver: request timed out"}, ERR_TIMEOUT},
        {{FAKE_STATUS, GRPC_DEADLINE_EXCEEDED, "late"}, ERR_TIMEOUT},
        {{FAKE_STATUS, GRPC_FAILED_PRECONDITION, "synod: session expired: start a new one"},
         ERR_SESSION_EXPIRED},
        {{FAKE_STATUS, GRPC_INVALID_ARGUMENT, "no key"}, ERR_INVALID},
        {{FAKE_DROP, 0, NULL}, ERR_TIMEOUT},
        {{FAKE_SILENCE, 0, NULL}, ERR_TIMEOUT},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct fixture f;
        fixture_init(&f);
        fake_etcd_then(f.server, cases[i].answer);
        int err = cases[i].answer.action == FAKE_SILENCE ? put_in_vain(&f) : call(&f, TAG_PUT);
        if (err != cases[i].err) {
            fail_msg("case %zu: %s", i, err_name(err));
        }
        assert_int_equal(f.message, err == OK);
        /* A session whose write did not end well is not used again. */
        assert_int_equal(call(&f, TAG_PUT), OK);
        uint64_t first = fake_etcd_call(f.server, 0).session;
        assert_true(first != 0);
        assert_int_equal(fake_etcd_call(f.server, 1).session == first, err == OK);
        fixture_release(&f);
    }
}

TEST(test_real_call_nobody_listens_is_certainly_not_applied)
{
    struct fixture f;
    fixture_init(&f);
    fake_etcd_close(f.server);
    f.server = NULL;
    assert_int_equal(call(&f, TAG_PUT), ERR_UNREACHABLE);
    fixture_release(&f);
}

TEST(test_real_call_canceled_is_not_answered)
{
    struct fixture f;
    fixture_init(&f);
    begin(&f, TAG_RANGE);
    real_calls_cancel(f.calls, 0);
    for (uint32_t i = 0; i < 100; i++) {
        (void) uv_run(&f.loop, UV_RUN_NOWAIT);
    }
    assert_int_equal(f.err, NO_ANSWER);
    assert_int_equal(call(&f, TAG_RANGE), OK);
    fixture_release(&f);
}

/*
 * bench_load.c - see bench_load.h. A connection is a client that sends each call once; a request is
 * a copy of a template with another key.
 */
#include "tools/bench/bench_load.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>
#include <uv.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/rng.h"
#include "base/text/text.h"
#include "tools/bench/bench_update.h"
#include "tools/bench/bench_watch.h"
#include "tools/client/client.h"
#include "net/http/grpc.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"

enum { GRID_US = 100 }; /* open loop: calls are due at multiples of this, to bound the wake-ups */

/* The keep-alives of a connection. A server answers them in order. */
struct stream {
    uint64_t call;
    bool open;
    struct list unsent; /* of struct caller: they wait for the first answer */
    struct list sent;
};

/* One call under way at most. */
struct caller {
    struct load *load;
    struct client *connection;
    struct stream *stream;
    uint64_t key;     /* its number */
    int32_t endpoint; /* the connection's own */
    uint64_t due_us;
    bool gets; /* Its call is a Range. */
    struct bench_update update;
    struct list_node node; /* free (open loop), or in its stream */
};

struct load {
    const struct bench_options *options;
    struct bench_result *result;
    uv_loop_t loop;
    uv_prepare_t prepare;
    uv_timer_t timer;
    int alarm_fd; /* open loop: libuv's timers would begin a call up to a millisecond late */
    uv_poll_t alarm;
    uint64_t alarm_us;
    uv_signal_t signal;
    bool interrupted;
    struct client **connections;
    struct caller *callers;
    struct stream *streams;
    struct arena arena;
    struct list free;
    struct rng rng;
    struct blob *request; /* template; the key is at key_offset */
    size_t key_offset;
    struct bytes value; /* in the template of a put */
    const char *path;
    uint32_t under_way;
    uint64_t begun;
    uint64_t answered;
    uint64_t start_us;
    uint64_t measure_us; /* when measuring began, 0 not yet */
    uint64_t last_us;
    uint64_t starved_us; /* open loop: until then, no caller was free */
    int err;
    struct buf *error;
};

static const struct client_result timed_out = {.outcome = CLIENT_TIMED_OUT,
                                               .status = GRPC_DEADLINE_EXCEEDED,
                                               .text = "no response within --timeout"};

static uint64_t now_us(void)
{
    return uv_hrtime() / 1000;
}

void bench_key(const struct bench_options *options, uint64_t number, uint8_t *ret_key)
{
    memset(ret_key, '0', options->key_size);
    ret_key[0] = 'k';
    for (uint32_t i = options->key_size; i > 0 && number > 0; i--) {
        ret_key[i - 1] = (uint8_t) ('0' + number % 10);
        number /= 10;
    }
}

/* The request for the key with this number. */
static struct blob *make_request(struct load *l, uint64_t key)
{
    const struct bench_options *o = l->options;
    int64_t lease = o->lease_first + (int64_t) key;
    if (o->kind == BENCH_GRANT) {
        Api__LeaseGrantRequest grant = API__LEASE_GRANT_REQUEST__INIT;
        grant.id = lease;
        grant.ttl = o->ttl;
        return pb_blob(&grant.base);
    }
    if (o->kind == BENCH_LEASE) {
        Api__LeaseKeepAliveRequest keep_alive = API__LEASE_KEEP_ALIVE_REQUEST__INIT;
        keep_alive.id = lease;
        return pb_blob(&keep_alive.base);
    }
    struct blob *blob = blob_copy(blob_bytes(l->request));
    bench_key(o, key, blob->data + l->key_offset);
    if (o->lease_first != 0) { /* protobuf merges two messages in a row */
        Api__PutRequest put = API__PUT_REQUEST__INIT;
        put.lease = lease;
        blob = blob_resize(blob, blob->size + protobuf_c_message_get_packed_size(&put.base));
        (void) protobuf_c_message_pack(&put.base, blob->data + l->request->size);
    }
    return blob;
}

/* When the next call is due. */
static uint64_t next_due_us(const struct load *l, uint64_t now)
{
    uint64_t rate = l->options->rate;
    return rate == 0 ? now : l->start_us + l->begun * (1000000 / GRID_US) / rate * GRID_US;
}

static bool load_over(const struct load *l, uint64_t now)
{
    const struct bench_options *o = l->options;
    return l->err != OK || l->interrupted ||
           (o->total > 0 ? l->begun >= o->total
                         : next_due_us(l, now) >= l->start_us + o->warmup_us + o->duration_us);
}

/* 0: never. Setting it also silences it. */
static void set_alarm(struct load *l, uint64_t at_us)
{
    const struct itimerspec at = {.it_value = {.tv_sec = (time_t) (at_us / 1000000),
                                               .tv_nsec = (int32_t) (at_us % 1000000 * 1000)}};
    if (at_us != l->alarm_us) {
        ERR_IGNORE(timerfd_settime(l->alarm_fd, TFD_TIMER_ABSTIME, &at, NULL)); /* it is valid */
        l->alarm_us = at_us;
    }
}

/* Whether the warm-up is over. */
static bool measuring(struct load *l, uint64_t now)
{
    if (l->measure_us == 0 && now >= l->start_us + l->options->warmup_us) {
        l->measure_us = l->start_us + l->options->warmup_us;
        l->options->on_measure(l->options->ctx);
    }
    return l->measure_us != 0;
}

static void begin_call(struct caller *c, uint64_t due_us);

/* Only a response that is small enough to be a bare header is decoded, to spare the CPU. */
static bool lacks_keys(struct load *l, struct bytes response)
{
    enum { HEADER_SIZE_MAX = 128 };
    ProtobufCMessage *message;
    arena_reset(&l->arena);
    return response.size <= HEADER_SIZE_MAX &&
           pb_unpack(&api__range_response__descriptor, response, &l->arena, &message) == OK &&
           ((Api__RangeResponse *) message)->n_kvs == 0;
}

static void count(struct load *l, const struct caller *c, const struct client_result *r,
                  uint64_t now)
{
    histogram_add(&l->result->latency_us, now - c->due_us);
    l->result->timed_out += r->status == GRPC_DEADLINE_EXCEEDED ||
                            (r->outcome != CLIENT_OK && (r->failure == CLIENT_FAILURE_TIMEOUT ||
                                                         r->cause == ERR_TIMEOUT));
    if (r->outcome == CLIENT_OK) {
        l->result->done++;
        l->result->gets += c->gets;
        l->result->missing += c->gets && lacks_keys(l, blob_bytes(r->message));
        l->result->moved += r->endpoint != c->endpoint;
    } else if (l->result->failed++ == 0) {
        (void) snprintf(l->result->first_error, sizeof l->result->first_error, "%s: %s",
                        grpc_status_name(r->status), r->text); /* cut */
    }
    l->last_us = now;
}

static void fail_unreachable(struct load *l, const char *endpoint, const char *why)
{
    l->err = ERR_UNREACHABLE;
    text_add(l->error, "cannot reach %s: %s; choose servers with --endpoints", endpoint, why);
}

static void on_done(void *ctx, const struct client_result *r)
{
    struct caller *c = ctx;
    struct load *l = c->load;
    uint64_t now = now_us();
    l->under_way--;
    l->answered += r->outcome == CLIENT_OK;
    if (l->options->kind == BENCH_UPDATE) {
        bench_update_answered(&c->update, r, &l->arena);
    }
    if (r->outcome == CLIENT_UNREACHABLE && l->err == OK) {
        fail_unreachable(l, client_endpoint(c->connection, (uint32_t) r->endpoint), r->text);
    } else if (r->status == GRPC_INVALID_ARGUMENT && l->err == OK && l->answered == 0 &&
               (r->attempts == 0 || client_wants_login(r->text))) {
        l->err = ERR_INVALID;
        text_add(l->error, "%s; log in with --user NAME and its password", r->text);
    } else if (measuring(l, now)) {
        count(l, c, r, now);
    }
    if (load_over(l, now)) {
        if (l->under_way == 0) {
            uv_stop(&l->loop);
        }
    } else if (l->options->rate > 0) {
        if (list_empty(&l->free)) {
            l->starved_us = now;
            set_alarm(l, next_due_us(l, now)); /* this turn may be over */
        }
        list_push_back(&l->free, &c->node);
    } else {
        begin_call(c, now);
    }
}

static void stream_send(struct stream *s)
{
    LIST_FOR_EACH_SAFE(&s->unsent, node, after) {
        struct caller *c = container_of(node, struct caller, node);
        struct blob *message = make_request(c->load, c->key);
        int err = client_send(c->connection, s->call, message);
        blob_unref(message);
        if (err != OK) {
            return; /* until the next answer, or the end */
        }
        list_remove(node);
        list_push_back(&s->sent, node);
    }
}

static void on_renewed(void *ctx, const struct client_result *r)
{
    static const struct client_result gone = {
        .outcome = CLIENT_REFUSED,
        .status = GRPC_NOT_FOUND,
        .text = "a lease has expired; raise --ttl, --rate or --clients"};
    struct stream *s = ctx;
    if (list_empty(&s->sent)) {
        return;
    }
    struct caller *c = container_of(list_pop_front(&s->sent), struct caller, node);
    ProtobufCMessage *answer;
    arena_reset(&c->load->arena);
    int err = pb_unpack(&api__lease_keep_alive_response__descriptor, blob_bytes(r->message),
                        &c->load->arena, &answer);
    stream_send(s);
    on_done(c, err == OK && ((Api__LeaseKeepAliveResponse *) answer)->ttl > 0 ? r : &gone);
}

/* Its keep-alives have failed. The next one opens it again. */
static void on_stream_end(void *ctx, const struct client_result *r)
{
    struct stream *s = ctx;
    struct client_result failure = *r;
    failure.outcome = r->outcome == CLIENT_OK ? CLIENT_REFUSED : r->outcome;
    struct list callers;
    list_init(&callers);
    list_splice_back(&callers, &s->sent);
    list_splice_back(&callers, &s->unsent);
    s->open = false;
    while (!list_empty(&callers)) {
        on_done(container_of(list_pop_front(&callers), struct caller, node), &failure);
    }
}

/* The client gives an open stream no deadline. */
static void streams_expire(struct load *l, uint64_t now)
{
    for (uint32_t i = 0; i < l->options->connections; i++) {
        struct stream *s = &l->streams[i];
        struct list_node *oldest = s->open ? list_first(&s->sent) : NULL;
        if (oldest != NULL && now > container_of(oldest, struct caller, node)->due_us +
                                        l->options->timeout_ms * 1000) {
            client_cancel(l->connections[i], s->call);
            on_stream_end(s, &timed_out);
        }
    }
}

/* `request` opens the stream if need be. */
static void keep_alive(struct caller *c, struct client_request *request)
{
    struct stream *s = c->stream;
    if (s->open) {
        list_push_back(&s->unsent, &c->node);
        stream_send(s);
        return;
    }
    request->path = CLIENT_LEASE_KEEP_ALIVE;
    request->on_message = on_renewed;
    request->on_done = on_stream_end;
    request->ctx = s;
    *s = (struct stream){.call = client_call(c->connection, request), .open = true};
    list_init(&s->unsent);
    list_init(&s->sent);
    list_push_back(&s->sent, &c->node);
}

static void begin_call(struct caller *c, uint64_t due_us)
{
    struct load *l = c->load;
    const struct bench_options *o = l->options;
    c->key = o->sequential ? l->begun % o->key_space : rng_below(&l->rng, o->key_space);
    struct client_request request = {
        .path = l->path,
        .message = o->kind == BENCH_UPDATE ? NULL : make_request(l, c->key),
        .timeout_ms = l->options->timeout_ms,
        /* The first call of each connection finds a wrong address. */
        .endpoint = l->begun < l->options->connections ? c->endpoint : CLIENT_ANY,
        .on_done = on_done,
        .ctx = c,
    };
    if (o->kind == BENCH_UPDATE) {
        const struct bench_turn turn = {o, .call = l->begun, .key = c->key, .value = l->value};
        bench_update_next(&c->update, &turn, &request);
    }
    c->gets = strcmp(request.path, CLIENT_RANGE) == 0;
    c->due_us = due_us;
    l->begun++;
    l->under_way++;
    l->result->late += measuring(l, due_us) && due_us <= l->starved_us;
    if (l->starved_us > due_us + o->timeout_ms * 1000) {
        on_done(c, &timed_out); /* else an overloaded run would not end */
    } else if (o->kind == BENCH_LEASE) {
        keep_alive(c, &request);
    } else {
        (void) client_call(c->connection, &request); /* never canceled: its name is not needed */
    }
    blob_unref(request.message);
}

static void on_timer(uv_timer_t *timer)
{
    const struct load *l = timer->data;
    const struct bench_options *o = l->options;
    if (l->start_us == 0) {
        return; /* watchers are being created */
    }
    uint64_t us = now_us() - l->start_us;
    uint64_t percent = o->total > 0 ? 100 * l->begun / o->total
                                    : 100 * us / u64_max(o->warmup_us + o->duration_us, 1);
    o->on_progress(o->ctx, &(struct bench_progress){.elapsed_us = us,
                                                    .answered = l->answered,
                                                    .percent = (uint32_t) u64_min(percent, 100),
                                                    .failed = l->result->failed,
                                                    .measuring = l->measure_us != 0});
}

static void on_alarm(uv_poll_t *alarm, int status, int events)
{
    (void) alarm, (void) status, (void) events; /* wakes the loop; the turn does the work */
}

static void begin_due_calls(struct load *l, uint64_t now)
{
    while (!load_over(l, now) && next_due_us(l, now) <= now) {
        struct list_node *node = list_pop_front(&l->free);
        if (node == NULL) {
            break; /* it begins with the next free caller, measured from its moment */
        }
        begin_call(container_of(node, struct caller, node), next_due_us(l, now));
    }
    set_alarm(l, load_over(l, now) || list_empty(&l->free) ? 0 : next_due_us(l, now));
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct load *l = handle->data;
    (void) number;
    l->interrupted = true;
}

/* Open loop: begins every call that is due. Runs before the clients send what was begun. */
static void turn(uv_prepare_t *prepare)
{
    struct load *l = prepare->data;
    uint64_t now = now_us();
    if (l->options->kind == BENCH_LEASE) {
        streams_expire(l, now);
    }
    if (l->options->rate > 0) {
        begin_due_calls(l, now);
    }
    if (l->under_way == 0 && load_over(l, now)) {
        uv_stop(&l->loop);
    }
}

static void make_template(struct load *l)
{
    const struct bench_options *o = l->options;
    uint8_t key[BENCH_KEY_SIZE_MAX];
    uint8_t *value = xmalloc(o->value_size + 1);
    bench_key(o, 0, key);
    for (uint32_t i = 0; i < o->value_size; i++) {
        value[i] = (uint8_t) rng_below(&l->rng, 256);
    }
    Api__PutRequest put = API__PUT_REQUEST__INIT;
    Api__RangeRequest range = API__RANGE_REQUEST__INIT;
    put.key = range.key = PB_DATA(bytes_of(key, o->key_size));
    put.value = PB_DATA(bytes_of(value, o->value_size));
    range.serializable = o->serializable;
    l->request = pb_blob(o->kind == BENCH_GET ? &range.base : &put.base);
    l->path = o->kind == BENCH_GET     ? CLIENT_RANGE
              : o->kind == BENCH_GRANT ? CLIENT_LEASE_GRANT
                                       : CLIENT_PUT;
    free(value);
    if (o->kind == BENCH_UPDATE) {
        l->value = bytes_of(l->request->data + l->request->size - o->value_size, o->value_size);
    }
    /* Field 1 is the key in both: a tag byte, its length, its bytes. */
    l->key_offset = o->key_size < 128 ? 2 : 3;
}

static int connect_all(struct load *l)
{
    const struct bench_options *o = l->options;
    struct client_options options;
    int err = OK;
    client_options_init(&options);
    options.endpoints = o->endpoints;
    options.endpoints_count = o->endpoints_count;
    options.tls = o->tls;
    options.retry = false;
    options.user = o->user;
    options.password = o->password;
    for (uint32_t i = 0; i < o->connections && err == OK; i++) {
        options.first = i % o->endpoints_count;
        options.seed = o->seed + i;
        options.twin = i == 0 ? NULL : l->connections[0];
        err = client_new(&l->loop, &options, &l->connections[i], l->error);
    }
    return err;
}

static void run(struct load *l)
{
    const struct bench_options *o = l->options;
    ERR_IGNORE(uv_prepare_init(&l->loop, &l->prepare)); /* these two make no system call */
    l->prepare.data = l;
    ERR_IGNORE(uv_prepare_start(&l->prepare, turn));  /* the last one that is started runs first */
    ERR_IGNORE(uv_signal_init(&l->loop, &l->signal)); /* the loop has made what it needs */
    l->signal.data = l;
    ERR_IGNORE(uv_signal_start_oneshot(&l->signal, on_signal, SIGINT)); /* the second one kills */
    ERR_IGNORE(uv_poll_init(&l->loop, &l->alarm, l->alarm_fd)); /* a timerfd can be polled */
    ERR_IGNORE(uv_poll_start(&l->alarm, UV_READABLE, on_alarm));
    l->start_us = now_us();
    for (uint32_t i = 0; i < o->clients; i++) {
        struct caller *c = &l->callers[i];
        *c = (struct caller){.load = l,
                             .connection = l->connections[i % o->connections],
                             .stream = &l->streams[i % o->connections],
                             .endpoint = (int32_t) (i % o->connections % o->endpoints_count)};
        if (o->rate > 0) {
            list_push_back(&l->free, &c->node);
        } else if (!load_over(l, l->start_us)) {
            begin_call(c, l->start_us);
        }
    }
    ERR_IGNORE(uv_run(&l->loop, UV_RUN_DEFAULT)); /* until the load is over */
    uv_close((uv_handle_t *) &l->prepare, NULL);
    uv_close((uv_handle_t *) &l->signal, NULL);
    uv_close((uv_handle_t *) &l->alarm, NULL);
}

/* Runs the loop until a count of the watchers is reached, or stands still for the time-out. */
static void await_count(struct load *l, struct bench_watch *w, const uint64_t *count, uint64_t goal)
{
    uint64_t moved_us = now_us();
    while (*count < goal && w->failure[0] == '\0' &&
           now_us() - moved_us < l->options->timeout_ms * 1000) {
        uint64_t before = *count;
        ERR_IGNORE(uv_run(&l->loop, UV_RUN_ONCE)); /* the timer ends it */
        moved_us = *count > before ? now_us() : moved_us;
    }
    if (*count != goal && l->result->failed++ == 0) {
        (void) snprintf(l->result->first_error, sizeof l->result->first_error,
                        "watchers received %" PRIu64 " of %" PRIu64 " responses. %.150s", *count,
                        goal, w->failure); /* it fits */
    }
}

/* The puts begin when all watchers are there, and the load ends when each has all its events. */
static void run_watched(struct load *l)
{
    const struct bench_options *o = l->options;
    struct bench_watch w;
    bench_watch_init(&w, o, l->connections);
    await_count(l, &w, &w.created, o->key_space * o->watchers);
    if (w.unreachable != NULL) {
        fail_unreachable(l, w.unreachable, w.failure);
    } else if (l->result->failed == 0) {
        run(l);
        await_count(l, &w, &w.events, l->begun * o->watchers);
        l->last_us = now_us();
    }
    bench_watch_release(&w);
}

static int run_load(const struct bench_options *options, struct bench_result *ret_result,
                    struct buf *error)
{
    struct load l = {.options = options, .result = ret_result, .error = error};
    ASSERT(options->key_size >= 2 && options->key_size <= BENCH_KEY_SIZE_MAX);
    l.alarm_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    if (l.alarm_fd < 0 || uv_loop_init(&l.loop) != 0) {
        (void) close(l.alarm_fd); /* if it is open */
        return TEXT_FAIL(error, ERR_IO,
                         "cannot create an event loop: raise the open file limit (ulimit -n)");
    }
    rng_init(&l.rng, options->seed);
    list_init(&l.free);
    l.connections = xcalloc(options->connections, sizeof(struct client *));
    l.streams = xcalloc(options->connections, sizeof *l.streams);
    arena_init(&l.arena, 1024, options->kind == BENCH_UPDATE ? 1 << 30 : 65536);
    l.callers = xcalloc(options->clients, sizeof *l.callers);
    make_template(&l);
    l.err = connect_all(&l);
    if (l.err == OK) {
        ERR_IGNORE(uv_timer_init(&l.loop, &l.timer)); /* these two make no system call */
        ERR_IGNORE(uv_timer_start(&l.timer, on_timer, 100, 100));
        l.timer.data = &l;
        (options->kind == BENCH_WATCH ? run_watched : run)(&l);
        uv_close((uv_handle_t *) &l.timer, NULL);
        ret_result->elapsed_us = l.last_us > l.measure_us ? l.last_us - l.measure_us : 0;
    }
    for (uint32_t i = 0; i < options->connections && l.connections[i] != NULL; i++) {
        client_close(l.connections[i]);
    }
    ERR_IGNORE(uv_run(&l.loop, UV_RUN_DEFAULT)); /* until all is closed */
    ERR_IGNORE(uv_loop_close(&l.loop));          /* nothing is left in it */
    (void) close(l.alarm_fd);                    /* nothing was written */
    blob_unref(l.request);
    free(l.connections);
    free(l.callers);
    free(l.streams);
    arena_release(&l.arena);
    return l.err;
}

int bench_run(const struct bench_options *options, struct bench_result *ret_result,
              struct buf *error)
{
    static const uint8_t setup[] = {BENCH_GRANT, BENCH_PUT};
    if (options->kind != BENCH_LEASE) {
        return run_load(options, ret_result, error);
    }
    struct bench_options leased = *options;
    leased.sequential = true;
    leased.lease_first = (int64_t) uv_hrtime(); /* apart from those of an earlier run */
    for (size_t i = 0; i < ARRAY_SIZE(setup); i++) {
        struct bench_options step = leased;
        step.kind = setup[i];
        step.total = step.key_space;
        step.rate = 0;
        step.warmup_us = 0;
        int err = run_load(&step, ret_result, error);
        if (err != OK || ret_result->done < step.total) {
            return err;
        }
        memset(ret_result, 0, sizeof *ret_result);
    }
    return run_load(&leased, ret_result, error);
}

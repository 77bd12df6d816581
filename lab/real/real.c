/*
 * real.c - real processes as a world: a folder, a loop, the clock, the traces.
 */
#include "lab/real/real.h"

#include <errno.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/real/keeper.h"
#include "lab/real/real_internal.h"

enum {
    TICK_US = 2000, /* between two looks at traces */
    SAMPLE_US = 100 * 1000,
    PROGRESS_US = 1000 * 1000,
    HANG_US = 60 * 1000 * 1000, /* not even an overloaded machine needs this long for anything */
    ATTEMPTS_MAX = 3,           /* ports that are free may be taken a moment later */
    REMOVE_TRIES = 100,
    REMOVE_AGAIN_NS = 100 * 1000 * 1000,
};

struct real_handles {
    uv_loop_t loop;
    uv_timer_t timer;
};

void real_options_init(struct real_options *o)
{
    static char synod[PROCESS_PATH_MAX];
    static char shim[PROCESS_PATH_MAX];
    struct buf error;
    buf_init(&error, 1024);
    *o = (struct real_options){.synod = NULL};
    if (process_find("synod", synod, &error) == OK) {
        o->synod = synod;
    }
    if (process_find("shim_preload.so", shim, &error) == OK) {
        o->shim = shim;
    }
    buf_release(&error);
}

/* What cannot be judged. */

/* Does it go on? Not when it is over or cannot. */
static bool goes_on(const struct real *r)
{
    return r->err == OK && (r->run == NULL || !run_over(r->run));
}

void real_check(struct real *r, int err)
{
    if (r->err == OK) {
        r->err = err;
    }
}

void real_abort(struct real *r, int err, const char *format, ...)
{
    char text[512];
    va_list args;
    if (r->err != OK) {
        return;
    }
    va_start(args, format);
    (void) vsnprintf(text, sizeof text, format, args); /* a longer line is cut */
    va_end(args);
    ERR_IGNORE(buf_printf(r->error, "%s", text)); /* only a text */
    r->err = err;
}

/* Time. */

static void on_tick(uv_timer_t *timer);

/* The next turn: of the run, or to read traces. */
static void plan(struct real *r)
{
    uint64_t now = uv_hrtime() / 1000;
    bool due = r->run_us != UINT64_MAX && goes_on(r);
    uint64_t at_us = due ? u64_min(r->tick_us, r->run_us + r->start_us) : r->tick_us;
    uint64_t wait_us = at_us > now ? at_us - now : 0;
    uv_update_time(r->loop);
    ERR_IGNORE(
        uv_timer_start(&r->handles->timer, on_tick, (wait_us + 999) / 1000, 0)); /* it is
                                                                                    not closing */
}

uint64_t real_now_us(const struct real *r)
{
    return uv_hrtime() / 1000 - r->start_us;
}

static uint64_t now_of(const struct world *w)
{
    return real_now_us((const struct real *) w);
}

static void wake(struct world *w, uint64_t at_us)
{
    struct real *r = (struct real *) w;
    r->run_us = at_us;
    if (!r->closing) {
        plan(r);
    }
}

/* Traces. */

static bool is_role(const struct trace_event *e)
{
    return e->kind == TRACE_BECAME_LEADER || e->kind == TRACE_BECAME_FOLLOWER;
}

void real_take_event(struct real *r, uint32_t node, const struct trace_event *event)
{
    struct trace_event e = *event;
    struct real_node *n = &r->nodes[node];
    if (r->run == NULL || e.time_us < r->start_us) {
        if (is_role(&e)) {
            n->role = e;
            n->role_known = true;
        }
        return;
    }
    e.time_us -= r->start_us;
    real_member_event(r, node, &e);
    run_take_event(r->run, &e);
}

/* At time 0: who leads and who follows already; the leader last. */
static void tell_roles(struct real *r)
{
    for (uint32_t leaders = 0; leaders < 2; leaders++) {
        for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
            struct real_node *n = &r->nodes[i];
            if (n->role_known && (n->role.kind == TRACE_BECAME_LEADER) == (leaders == 1)) {
                n->role.time_us = 0;
                run_take_event(r->run, &n->role);
            }
        }
    }
}

static void collect(void *ctx, const struct trace_event *event)
{
    struct real *r = ctx;
    if (r->events_count == r->events_capacity) {
        r->events_capacity = r->events_capacity == 0 ? 1024 : 2 * r->events_capacity;
        r->events = xrealloc(r->events, r->events_capacity * sizeof *r->events);
    }
    r->events[r->events_count++] = *event;
}

/* What each node wrote since the last time, merged by time. */
void real_events(struct real *r)
{
    const struct trace_sink sink = {.emit = collect, .ctx = r};
    size_t at[SCENARIO_NODES_MAX + 1] = {0};
    size_t end[SCENARIO_NODES_MAX + 1] = {0};
    r->events_count = 0;
    for (uint32_t i = 1; i <= r->scenario->nodes && r->err == OK; i++) {
        at[i] = r->events_count;
        real_check(r, trace_read_poll(r->nodes[i].trace, &sink, r->error));
        end[i] = r->events_count;
    }
    for (;;) {
        uint32_t first = 0;
        for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
            bool earlier = at[i] < end[i] &&
                           (first == 0 || r->events[at[i]].time_us < r->events[at[first]].time_us);
            first = earlier ? i : first;
        }
        if (first == 0) {
            return;
        }
        real_take_event(r, first, &r->events[at[first]++]);
    }
}

static void poll_etcd(struct real *r)
{
    uint64_t now = uv_hrtime() / 1000;
    if (!r->etcd || now < r->roles.poll_us) {
        return;
    }
    r->roles.poll_us = now + ETCD_POLL_US;
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        if (r->nodes[i].answers && processes_up(r->processes, i)) {
            real_ask(&r->world, i);
        }
    }
}

/* The turn. */

/* CPU times to the end of the faults: of all, and of the leader if it led all the while. */
static void sample(struct real *r, uint64_t now)
{
    uint32_t leader = run_leader(r->run);
    if (now < r->sample_us || now > r->scenario->length_us) {
        return;
    }
    r->sample_us = now + SAMPLE_US;
    r->result->cpu_us = 0;
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        struct real_node *n = &r->nodes[i];
        uint64_t cpu = processes_cpu_us(r->processes, i);
        if (i == leader && i == r->sample_leader) {
            r->result->cpu_leader_us += cpu - n->cpu_sample_us;
        }
        r->result->cpu_us += cpu - n->cpu_base_us;
        n->cpu_sample_us = cpu;
    }
    r->sample_leader = leader;
}

/* D6: a node whose disk failed stops. Returns whether one that runs has yet to do so. */
static bool watch_disks(struct real *r, uint64_t now)
{
    uint64_t limit_us = r->options->stop_limit_us != 0 ? r->options->stop_limit_us : HANG_US;
    bool waits = false;
    for (uint32_t i = 1; i <= r->scenario->nodes; i++) {
        struct real_node *n = &r->nodes[i];
        const struct shim_page *page = processes_shim(r->processes, i);
        bool runs = processes_up(r->processes, i) && !processes_paused(r->processes, i) &&
                    atomic_load(&page->hang_until_us) < uv_hrtime() / 1000;
        if (!real_disk_failed(r, i)) {
            continue;
        }
        waits = waits || runs;
        if (n->failed_us == 0 || !runs) {
            n->failed_us = u64_max(now, 1);
        } else if (now > n->failed_us + limit_us) {
            run_fail(r->run, "D6", "node %u is still running %u s after a call to its disk failed",
                     i,
                     (unsigned) (limit_us / 1000000));
        }
    }
    return waits;
}

static void tell(struct real *r)
{
    uint64_t now = uv_hrtime() / 1000;
    if (r->options->progress == NULL || now < r->progress_us) {
        return;
    }
    r->progress_us = now + PROGRESS_US;
    if (!r->options->progress(r->options->ctx, r->run == NULL ? 0 : real_now_us(r),
                              r->run == NULL ? "nodes start" : run_phase_name(r->run))) {
        real_abort(r, ERR_CANCELED, "stopped");
    }
}

/* The world. */

void real_note(struct real *r, struct timeline_entry entry)
{
    entry.time_us = real_now_us(r);
    timeline_add(&r->evidence.timeline, entry);
}

static void on_message(void *ctx, struct timeline_entry entry)
{
    real_note(ctx, entry);
}

static void call(struct world *w, const struct run_call *call)
{
    struct real *r = (struct real *) w;
    struct run_call whole = *call;
    struct change change;
    if (call->change != NULL) {
        change = real_member_change(r, call);
        whole.change = &change;
    }
    real_calls_begin(r->calls, &whole);
}

static void cancel(struct world *w, uint32_t client)
{
    real_calls_cancel(((struct real *) w)->calls, client);
}

static uint32_t waits_at(struct world *w, uint32_t client)
{
    return real_calls_node(((struct real *) w)->calls, client);
}

static void on_answer(void *ctx, uint32_t client, const struct run_answer *answer)
{
    struct real *r = ctx;
    struct run_answer whole = *answer;
    if (client >= SCENARIO_CLIENTS_MAX && client < RUN_HOLDERS_FIRST && answer->err == OK) {
        real_member_answered(r, client, &whole);
    }
    if (goes_on(r)) {
        run_answered(r->run, client, &whole);
    }
}

static const struct world_ops ops = {
    .now = now_of,
    .wake = wake,
    .call = call,
    .cancel = cancel,
    .ask = real_ask,
    .watch = real_watch,
    .send = real_send,
    .read = real_read,
    .start = real_start,
    .stop = real_stop,
    .invite = real_invite,
    .fault = real_fault,
    .mend = real_mend,
    .link = real_link,
    .count = real_count,
    .waits_at = waits_at,
};

void real_begin(struct real *r)
{
    const struct real_calls_options o = {.scenario = r->scenario,
                                         .endpoints = r->endpoints,
                                         .tls = r->tls,
                                         .foreign = r->etcd,
                                         .on_answer = on_answer,
                                         .on_message = on_message,
                                         .ctx = r};
    int err = real_calls_new(r->loop, &o, &r->calls, r->error);
    if (err != OK) {
        real_check(r, err);
        return;
    }
    real_events(r); /* what is known now began before time 0 */
    real_count_begin(r);
    r->start_us = uv_hrtime() / 1000;
    evidence_begin(&r->evidence);
    r->run = run_new(r->scenario, &r->world, &r->evidence.hooks, r->result);
    run_begun(r->run);
    for (uint32_t i = 1; i <= scenario_founders(r->scenario); i++) {
        r->nodes[i].member = i;
        r->homes[i] = (uint8_t) i;
        run_node_up(r->run, i);
    }
    tell_roles(r);
    run_begin(r->run);
}

static void on_closed(void *ctx)
{
    struct real *r = ctx;
    if (r->links != NULL) {
        r->links->ops->close(r->links, NULL, NULL);
        r->links = NULL;
    }
}

/* Links outlive the processes. */
static void close_all(struct real *r)
{
    r->closing = true;
    for (uint32_t i = 0; i < r->scenario->streams; i++) {
        real_stream_free(r->streams[i]);
    }
    run_free(r->run);
    uv_close((uv_handle_t *) &r->handles->timer, NULL);
    if (r->calls != NULL) {
        real_calls_close(r->calls);
    }
    if (r->asker != NULL) {
        client_close(r->asker);
    }
    if (r->processes != NULL) {
        processes_close(r->processes, on_closed, r);
    } else {
        on_closed(r);
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct real *r = timer->data;
    r->tick_us = uv_hrtime() / 1000 + TICK_US;
    real_events(r);
    poll_etcd(r);
    tell(r);
    if (r->run == NULL && r->err == OK) {
        real_ready(r);
    } else if (goes_on(r)) {
        uint64_t now = real_now_us(r);
        real_faults_end(r);
        real_member_turn(r);
        real_streams_turn(r);
        sample(r, now);
        if (now >= r->run_us) {
            r->run_us = UINT64_MAX;
            run_turn(r->run);
        }
    }
    /* A green verdict waits for a node that has yet to stop, also one outside of the core. */
    bool waits = r->run != NULL && watch_disks(r, real_now_us(r));
    if (goes_on(r) || (waits && r->err == OK && !run_is_violated(r->result))) {
        plan(r);
    } else {
        close_all(r);
    }
}

/* The run. */

/* What a keeper does: nodes are about to end, and disks to be taken off. */
static void remove_folder(void *ctx)
{
    const struct timespec pause = {.tv_nsec = REMOVE_AGAIN_NS};
    struct buf error;
    buf_init(&error, 1024);
    for (uint32_t i = 0; i < REMOVE_TRIES && real_files_remove(ctx, &error) != OK; i++) {
        buf_clear(&error);
        (void) nanosleep(&pause, NULL);
    }
    buf_release(&error);
}

static int make_folder(struct real *r)
{
    const char *tmp = getenv("TMPDIR");
    (void) snprintf(r->folder, sizeof r->folder, "%.4000s/synod-real-XXXXXX",
                    tmp == NULL || *tmp == '\0' ? "/tmp" : tmp);
    if (mkdtemp(r->folder) == NULL) {
        ERR_IGNORE(buf_printf(r->error, "cannot create %s: %s", r->folder, strerror(errno)));
        r->folder[0] = '\0';
        return ERR_IO;
    }
    if (keeper_new(remove_folder, r->folder, &r->keeper) != OK) {
        ERR_IGNORE(buf_printf(r->error, "cannot supervise %s: %s", r->folder, strerror(errno)));
        return ERR_IO;
    }
    return OK;
}

static void release(struct real *r)
{
    if (r->folder[0] != '\0') {
        struct buf error;
        buf_init(&error, 1024);
        ERR_IGNORE(real_files_remove(r->folder, &error)); /* it is below TMPDIR */
        buf_release(&error);
    }
    keeper_free(r->keeper);
    for (uint32_t i = 0; i <= SCENARIO_NODES_MAX; i++) {
        trace_read_free(r->nodes[i].trace);
        free(r->nodes[i].saved);
    }
    for (uint32_t i = 0; i < TLS_PATHS; i++) {
        free(r->tls_paths[i]);
    }
    for (uint32_t i = 0; i < r->reserved_count; i++) {
        (void) close(r->reserved[i]); /* -1 does no harm */
    }
    evidence_release(&r->evidence);
    arena_release(&r->arena);
    free(r->events);
    free(r->handles);
    free(r);
}

static struct real *real_new(const struct scenario *scenario)
{
    struct real *r = xcalloc(1, sizeof *r);
    r->world = (struct world) {.ops = &ops,
                               .link = real_link_default(scenario),
                               .real = true,
                               .settle = 40,
                               .quiet = 3,
                               .grace = 10,
                               .strict = 10,
                               .strict_timeout_min_us = 5000000,
                               .slack_us = HANG_US,
                               .ask_us = 50000};
    r->scenario = scenario;
    r->etcd = scenario->engine == &etcd_engine;
    r->world.foreign = r->etcd;
    r->run_us = UINT64_MAX;
    r->up_us = uv_hrtime() / 1000 + HANG_US;
    arena_init(&r->arena, 4096, 1 << 20);
    rng_init(&r->rng, scenario->seed ^ UINT64_C(0x6661756c74));
    for (uint32_t i = 1; i <= scenario->nodes; i++) {
        r->nodes[i].real = r;
        r->nodes[i].id = i;
    }
    r->handles = xcalloc(1, sizeof *r->handles);
    r->loop = &r->handles->loop;
    int err = uv_loop_init(r->loop);
    ASSERT(err == 0);
    err = uv_timer_init(r->loop, &r->handles->timer);
    ASSERT(err == 0);
    r->handles->timer.data = r;
    return r;
}

static int execute(const struct scenario *scenario, const struct real_options *options,
                   const struct run_hooks *hooks, struct run_result *result, struct buf *error)
{
    struct real *r = real_new(scenario);
    r->options = options;
    evidence_init(&r->evidence, hooks);
    r->result = result;
    r->error = error;
    int err = make_folder(r);
    if (err == OK) {
        err = real_cluster_new(r);
    }
    if (err == OK) {
        plan(r);
    } else {
        real_check(r, err);
        close_all(r);
    }
    ERR_IGNORE(uv_run(r->loop, UV_RUN_DEFAULT)); /* until all is closed */
    err = uv_loop_close(r->loop);
    ASSERT(err == 0);
    err = r->err;
    result->unfinished = r->cut_short && result->property[0] == '\0';
    evidence_keep(&r->evidence, options->evidence, scenario, r->folder, result);
    release(r);
    return err;
}

int real_execute(const struct scenario *scenario, const struct real_options *options,
                 const struct run_hooks *hooks, struct run_result *ret_result, struct buf *error)
{
    const struct sigaction ignore = {.sa_handler = SIG_IGN};
    struct sigaction before;
    size_t size = error->size;
    ASSERT(scenario->engine != NULL);
    *ret_result = (struct run_result){0};
    int err = real_supports(scenario, options, error);
    if (err != OK) {
        return err;
    }
    ERR_IGNORE(sigaction(SIGPIPE, &ignore, &before)); /* a connection that breaks is an error */
    err = ERR_ADDRESS_IN_USE;
    for (uint32_t i = 0; i < ATTEMPTS_MAX && err == ERR_ADDRESS_IN_USE; i++) {
        buf_truncate(error, size);
        err = execute(scenario, options, hooks, ret_result, error);
    }
    ERR_IGNORE(sigaction(SIGPIPE, &before, NULL));
    return err;
}

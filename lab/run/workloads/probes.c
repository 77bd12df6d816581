/*
 * probes.c - writes that show whether any node can serve, whatever the clients do.
 *
 * With `probes on`, they begin when no write has been answered for half a heartbeat interval. The
 * first goes to the node that answered last. If that one is overdue, the other nodes follow within
 * the interval, and then each node gets one in every interval. A slow cluster gets fewer, because
 * proposals that overlap get in each other's way in Basic Paxos.
 *
 * Otherwise, probes only stand in for the clients of a script with faults and `expect available`,
 * from half its limit on (availability.h).
 *
 * After disk troubles, probes also show that the cluster takes puts again (D18).
 *
 * A probe is a compare-and-swap that always fails, on a key that never exists. It passes through
 * the log and is refused by a full quota, but makes no revision. It is not in the history.
 */
#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "kv/state/request.h"
#include "lab/run/core/availability.h"
#include "lab/run/core/run_ledger.h"
#include "lab/run/workloads/workload.h"
#include "lab/scenario/timing/timing.h"
#include "lab/support/ask.h"

enum { LATENCIES = 4, TIMEOUT_ELECTIONS = 10, INTERVAL_MIN_US = 2000 };

STATIC_ASSERT((int) RUN_PROBES_MAX <= SCENARIO_CLIENTS_MAX, "a call log has room for each probe");

struct probes {
    struct workload workload;
    bool in_faults;       /* The script needs probes while its faults last. */
    bool measure;         /* The script says `probes on`. */
    uint64_t from_us;     /* Such probes begin then, shortly before the warm-up ends. */
    uint64_t interval_us; /* A fast cluster's nodes are all tried within this time. */
    uint64_t due_us;
    uint32_t node;                    /* This node gets the next probe. */
    uint32_t tried;                   /* This many nodes had their turn since the last answer. */
    uint64_t samples;                 /* This many latencies were sampled. */
    uint64_t sampled_us;              /* The last one was sampled then. */
    uint64_t latencies_us[LATENCIES]; /* These are the last samples. */
    uint64_t sent_us[RUN_PROBES_MAX]; /* This is 0 unless that probe is open. */
    bool recovered;                   /* A probe was answered in PHASE_DRAIN, or none is needed. */
    int err;                          /* A running node last answered with this there. */
};

/* Returns the least recent latency. Samples do not overlap, so an outage spoils only one. */
static uint64_t latency_us(const struct probes *p)
{
    uint64_t least_us = p->latencies_us[0];
    for (uint32_t i = 1; i < u64_min(p->samples, LATENCIES); i++) {
        least_us = u64_min(least_us, p->latencies_us[i]);
    }
    return least_us;
}

/* Plans the first probe of a gap that begins at from_us. */
static void rest(struct probes *p, uint64_t from_us, bool stands_in)
{
    uint64_t limit_us = scenario_available_us(p->workload.run->scenario);
    uint64_t quiet_us = p->interval_us / 2 + 1;
    p->tried = 0;
    p->due_us = limit_us == 0 ? UINT64_MAX : from_us + (stands_in ? quiet_us : limit_us / 2 + 1);
    /* Gaps count from the first answer, so there has to be one before the first fault. */
    if (p->measure || p->samples == 0) {
        p->due_us = u64_min(p->due_us, u64_max(from_us, p->from_us) + quiet_us);
    }
}

static void take_answer(struct probes *p, uint32_t node, uint64_t sent_us, bool is_probe)
{
    struct run *r = p->workload.run;
    uint32_t doubted = r->availability->doubted;
    if (sent_us >= p->sampled_us) {
        p->sampled_us = run_now(r);
        p->latencies_us[p->samples++ % LATENCIES] = p->sampled_us - sent_us;
    }
    p->node = doubted != 0 ? (uint32_t) __builtin_ctz(doubted) : node;
    /* An old write may be answered in an outage, which only a prompt probe can show. */
    rest(p, run_now(r), is_probe || old_writes_await_new(&r->availability->old_writes));
    run_wake(r, p->due_us);
}

static void on_write(void *ctx, uint32_t node, uint64_t sent_us)
{
    take_answer(ctx, node, sent_us, false);
}

static void answered(struct workload *w, uint32_t index, const struct run_answer *answer)
{
    struct probes *p = (struct probes *) w;
    struct run *r = w->run;
    uint64_t sent_us = p->sent_us[index];
    p->sent_us[index] = 0;
    if (r->phase != PHASE_FAULTS) {
        p->err = answer->err == ERR_UNREACHABLE ? p->err : answer->err;
        p->recovered = p->recovered || answer->err == OK;
        return;
    }
    if (r->hooks->probes != NULL) {
        struct logged_call *call = call_log_newest(r->hooks->probes, index);
        const uint8_t failure = answer->err == ERR_TIMEOUT ? CALL_TIMED_OUT : CALL_REFUSED;
        call->end_us = run_now(r);
        call->outcome = answer->err == OK ? CALL_ANSWERED : failure;
    }
    if (answer->err != OK) {
        return;
    }
    availability_probe_answered(r->availability, answer->node, sent_us);
    take_answer(p, answer->node, sent_us, true);
}

static void cancel(struct probes *p, uint32_t index)
{
    struct world *world = p->workload.run->world;
    if (p->sent_us[index] != 0) {
        p->sent_us[index] = 0;
        world->ops->cancel(world, RUN_PROBES_FIRST + index);
    }
}

static void send_probe(struct probes *p, uint32_t node)
{
    struct run *r = p->workload.run;
    uint32_t index = (uint32_t) (r->result->probes++ % RUN_PROBES_MAX);
    char text[32]; /* The invariant checker tells commands apart by their bytes. */
    (void) snprintf(text, sizeof text, "probe%" PRIu64, r->result->probes);
    const struct bytes key = bytes_str(text);
    cancel(p, index);
    buf_clear(&r->request);
    ask_put_if(&r->request, &(struct ask_put_if) {.key = key, .value = key, .expected = key});
    p->sent_us[index] = run_now(r);
    if (r->hooks->probes != NULL && r->phase == PHASE_FAULTS) {
        const struct logged_call logged = {
            .start_us = p->sent_us[index],
            .end_us = UINT64_MAX,
            .client = index,
            .node = (uint8_t) node,
            .kind = SCENARIO_OP_CAS,
            .writes = true,
            .had_majority = availability_reaches(r->availability, node),
        };
        call_log_add(r->hooks->probes, &logged);
    }
    const struct run_call call = {
        .client = RUN_PROBES_FIRST + index,
        .node = node,
        .bound = true,
        .writes = true,
        .current = true,
        .tag = TAG_TXN,
        .request = buf_bytes(&r->request),
        .caller = run_root(r),
        .timeout_us =
            u64_max(r->scenario->timeout_us, TIMEOUT_ELECTIONS * timing_of(r->scenario).wait_us),
    };
    r->world->ops->call(r->world, &call);
}

static uint64_t due(const struct workload *w)
{
    const struct probes *p = (const struct probes *) w;
    if (w->run->phase == PHASE_DRAIN && !p->recovered) {
        return p->due_us;
    }
    return w->run->phase == PHASE_FAULTS && p->in_faults ? p->due_us : UINT64_MAX;
}

/* Returns how long the probe that goes out now has the cluster to itself. */
static uint64_t pause_us(const struct probes *p, uint32_t nodes)
{
    if (p->tried == 1) {
        return u64_max(p->interval_us / 4, latency_us(p) * 3 / 2);
    }
    return p->tried < nodes ? p->interval_us / 4 / nodes
                            : u64_max(p->interval_us / nodes, latency_us(p));
}

static void turn(struct workload *w, uint64_t now)
{
    struct probes *p = (struct probes *) w;
    struct run *r = w->run;
    struct availability *a = r->availability;
    uint32_t node = p->node;
    if (now < due(w) || run_over(r)) {
        return;
    }
    p->node = node % r->scenario->nodes + 1;
    if (r->phase == PHASE_DRAIN) {
        p->due_us = now + r->scenario->options[OPTION_ELECTION];
        send_probe(p, node);
        return;
    }
    p->tried++;
    old_writes_tried(&a->old_writes, now);
    p->due_us = now + u64_max(pause_us(p, r->scenario->nodes), 1);
    if (p->measure ? run_takes_calls(r, node)
                   : !availability_is_owed(a) && (a->connected & 1U << node) != 0) {
        send_probe(p, node);
    }
}

static void phase_ends(struct workload *w)
{
    for (uint32_t index = 0; index < RUN_PROBES_MAX; index++) {
        cancel((struct probes *) w, index);
    }
}

static void phase_begins(struct workload *w)
{
    if (w->run->phase == PHASE_DRAIN) {
        ((struct probes *) w)->due_us = run_now(w->run);
    }
}

static bool drained(struct workload *w, bool late)
{
    const struct probes *p = (const struct probes *) w;
    if (!p->recovered && late) {
        run_fail(w->run, "D18", "the cluster takes no put after the troubles of its disks: %s",
                 run_error_name(w->run, p->err));
    }
    return p->recovered;
}

static const struct workload_ops OPS = {
    .name = "probes",
    .first_client = RUN_PROBES_FIRST,
    .clients_max = RUN_PROBES_MAX,
    .due = due,
    .turn = turn,
    .answered = answered,
    .phase_begins = phase_begins,
    .phase_ends = phase_ends,
    .drained = drained,
};

struct workload *probes_new(struct run *r)
{
    const struct scenario *s = r->scenario;
    uint64_t limit_us = scenario_available_us(s);
    const bool stand_in = s->probes != SWITCH_OFF && s->steps_count > 0 && limit_us != 0;
    const bool in_faults = s->probes == SWITCH_ON || stand_in;
    /* A full quota, or a node outside the core, may refuse puts for good. */
    const bool at_end =
        scenario_troubles_disks(s) && s->mode == SCENARIO_SAFETY && s->options[OPTION_QUOTA] == 0;
    if (!in_faults && !at_end) {
        return NULL;
    }
    struct probes *p = workload_new(r, &OPS, sizeof *p);
    p->in_faults = in_faults;
    p->recovered = !at_end;
    p->err = ERR_TIMEOUT;
    p->measure = s->probes == SWITCH_ON;
    uint64_t warm_up_us = scenario_warm_up_min_us(s);
    p->from_us = warm_up_us - u64_min(warm_up_us, timing_of(r->scenario).wait_us);
    p->interval_us = u64_min(timing_of(s).heartbeat_us, limit_us != 0 ? limit_us / 2 : UINT64_MAX);
    p->interval_us = u64_max(p->interval_us, INTERVAL_MIN_US);
    p->node = 1;
    rest(p, scenario_workload_us(s), false);
    r->availability->on_write = on_write;
    r->availability->ctx = p;
    return &p->workload;
}

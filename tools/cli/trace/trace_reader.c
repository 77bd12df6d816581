/*
 * trace_reader.c - see trace_reader.h.
 */
#include "tools/cli/trace/trace_reader.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "consensus/consensus.h"
#include "tools/cli/member_finder.h"
#include "tools/cli/one_cluster.h"
#include "tools/cli/trace/beats.h"
#include "kv/why/why.h"
#include "net/http/grpc.h"
#include "proto/configuration.pb-c.h"
#include "proto/pb.h"
#include "proto/rpc.pb-c.h"
#include "proto/trace.pb-c.h"

#define TRACE_READ "/synod.Trace/Read"

enum {
    POLL_MS = 10,
    KEPT_MAX = 10 * DIAGRAM_EVENTS_MAX, /* The reader keeps this many events of each node. */
    LOOK_BACK = 4096,                   /* It searches this many events for a related one. */
    LOST_US = 500 * 1000,               /* A message that has not arrived by then counts as lost. */
};

static struct traced_node *node_of(struct trace_reader *r, uint32_t id)
{
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->nodes[i].id == id) {
            return &r->nodes[i];
        }
    }
    return NULL;
}

static bool is_hidden(const struct trace_reader *r, const struct diagram_event *e)
{
    return !r->all && (!diagram_shows(e) || message_is_beat(e->message));
}

/* Whether this is an append or accept without entries, which a node repeats until its peer replies.
 * One that does not arrive counts as a heartbeat. One that does is drawn, to explain the reply. */
static bool trace_is_probe(const struct diagram_event *e)
{
    const bool replicates = e->message == MSG_RAFT_APPEND || e->message == MSG_PAXOS_ACCEPT;
    return replicates && e->last == 0 && e->kind != TRACE_DROP;
}

static bool is_shown(const struct trace_reader *r, const struct diagram_event *e)
{
    if (!r->all && e->kind == DIAGRAM_MESSAGE && trace_is_probe(e) && e->end_us == 0) {
        return false;
    }
    return e->time_us >= r->begin_us && !is_hidden(r, e);
}

/* ---- Events ---- */

static void keep(struct traced_node *n, struct diagram_event e)
{
    e.node = n->id;
    if (e.kind != TRACE_RECEIVE && is_shown(n->reader, &e)) {
        n->reader->shown++;
    }
    if (n->count < KEPT_MAX && (e.kind == TRACE_WRITE || !is_hidden(n->reader, &e))) {
        e.note = e.note == NULL ? NULL : arena_strdup(&n->reader->cli->arena, e.note);
        ARRAY_GROW(n->events, n->count, n->capacity);
        n->events[n->count++] = e;
    }
}

static struct diagram_event convert(const struct traced_node *n, const Api__TraceEvent *from)
{
    struct diagram_event e = {
        .time_us = from->time_us,
        .epoch = from->epoch,
        .index = from->index,
        .last = from->last,
        .ctx = from->ctx,
        .note = from->note[0] == '\0' ? NULL : from->note,
        .node = n->id,
        .to = from->kind == TRACE_RECEIVE ? from->from : from->to,
        .configuration = from->configuration,
        .engine = (uint8_t) from->engine,
        .kind = from->kind == TRACE_SEND ? DIAGRAM_MESSAGE : (uint8_t) from->kind,
        .message = (uint8_t) from->message,
    };
    if (e.kind == TRACE_DURABLE && n->count < KEPT_MAX) {
        diagram_find_write(n->events, n->count, &e);
    }
    return e;
}

static void count_event(struct traced_node *n, const struct diagram_event *e)
{
    struct trace_reader *r = n->reader;
    if (message_is_beat(e->message) || trace_is_probe(e)) {
        r->beats += e->kind == DIAGRAM_MESSAGE;
        return;
    }
    r->changes += diagram_shows(e);
    if (e->kind == DIAGRAM_MESSAGE) {
        struct traced_node *receiver = node_of(r, e->to);
        r->messages++;
        if (receiver != NULL) {
            receiver->in_flight++;
        }
    } else if (e->kind == TRACE_WRITE) {
        n->in_flight++;
    } else if (e->kind == TRACE_RECEIVE || e->kind == TRACE_DURABLE) {
        n->in_flight--;
        r->syncs += e->kind == TRACE_DURABLE;
    } else if (e->kind == TRACE_READ_READY && e->engine != ENGINE_PAXOS) {
        r->hides_reads = !r->all;
    }
}

/* ---- Calls ---- */

static void note_gap(struct traced_node *n, const char *why)
{
    if (n->gap == NULL) {
        n->gap = arena_strdup(&n->reader->cli->arena, why);
    }
}

/* The node has answered for the first time, or has not been recording since its last answer. */
static void begin_recording(struct traced_node *n, const Api__TraceResponse *response)
{
    if (n->down || n->recording != 0) {
        note_gap(n, "it was not recording all the time");
    }
    n->in_flight = 0;
    if (n->down) {
        keep(n, (struct diagram_event) {.time_us = response->clock_us, .kind = TRACE_START});
    }
    if (response->leads && n->count == 0) {
        keep(n, (struct diagram_event) {.kind = TRACE_BECAME_LEADER}); /* before the window */
    }
}

static void take_response(struct traced_node *n, const Api__TraceResponse *response)
{
    if (response->recording != n->recording) {
        begin_recording(n, response);
    } else {
        n->reader->disk_syncs += response->log_syncs - n->log_syncs;
    }
    for (size_t i = 0; i < response->n_events; i++) {
        const struct diagram_event e = convert(n, response->events[i]);
        if (e.time_us >= n->reader->begin_us) {
            count_event(n, &e);
        }
        keep(n, e);
    }
    n->recording = response->recording;
    n->next = response->next;
    n->log_syncs = response->log_syncs;
    n->known_us = response->clock_us;
    n->dropped += response->dropped;
    n->down = false;
}

static void take_failure(struct traced_node *n, const struct client_result *result)
{
    const bool gone = result->outcome == CLIENT_UNREACHABLE || result->status == GRPC_UNAVAILABLE;
    if (!gone) {
        note_gap(n, result->text);
    } else if (n->recording != 0) {
        note_gap(n, "it became unreachable");
    }
    n->refused = cli_is_final(result);
    if (gone && !n->down) {
        /* Its peers notice first, so the time of its last response keeps cause before effect. */
        keep(n, (struct diagram_event) {.time_us = n->known_us, .kind = TRACE_FAULT});
        n->down = true;
        n->recording = 0;
    }
    if (gone) {
        n->known_us = cli_now_ms() * 1000;
    }
}

static void on_done(void *node, const struct client_result *result)
{
    struct traced_node *n = node;
    const Api__TraceResponse *response =
        cli_decode(n->reader->cli, result, &api__trace_response__descriptor);
    n->asking = false;
    n->answer_at = n->asked_at;
    if (response != NULL) {
        take_response(n, response);
    } else {
        take_failure(n, result);
    }
}

static void ask(struct traced_node *n)
{
    const struct cli *cli = n->reader->cli;
    Api__TraceRequest request = API__TRACE_REQUEST__INIT;
    request.recording = n->recording;
    request.next = n->next;
    request.keep_ms = 2 * cli->timeout_ms;
    const struct client_request call = {.path = TRACE_READ,
                                        .message = pb_blob(&request.base),
                                        .timeout_ms = cli->timeout_ms,
                                        .endpoint = n->endpoint,
                                        .once = true,
                                        .guest = (cli->guests >> n->endpoint & 1) != 0,
                                        .on_done = on_done,
                                        .ctx = n};
    n->asking = true;
    n->asked_at = n->reader->changes;
    (void) client_call(client_blocking_client(cli->client), &call); /* It is never canceled. */
    blob_unref(call.message);
}

void trace_reader_poll(struct trace_reader *r)
{
    for (struct traced_node *n = r->nodes; n < r->nodes + r->count; n++) {
        if (!n->asking && !n->refused) {
            ask(n);
        }
    }
    client_blocking_wait(r->cli->client, POLL_MS, -1);
}

/* Whether each node that can respond has done so since `changes` had this value. */
static bool all_answered(const struct trace_reader *r, uint64_t changes)
{
    for (const struct traced_node *n = r->nodes; n < r->nodes + r->count; n++) {
        if (!n->down && !n->refused && n->answer_at < changes) {
            return false;
        }
    }
    return true;
}

/* A node may respond between an event and what follows from it, so each has to be asked once more
 * after the last change. */
static bool is_quiet(const struct trace_reader *r)
{
    for (const struct traced_node *n = r->nodes; n < r->nodes + r->count; n++) {
        if (!n->down && !n->refused && n->in_flight > 0) {
            return false;
        }
    }
    return all_answered(r, r->changes);
}

void trace_reader_finish(struct trace_reader *r, uint64_t wait_ms, bool until_quiet)
{
    const uint64_t end_ms = cli_now_ms() + wait_ms;
    const uint64_t end = ++r->changes;
    while (!(until_quiet ? is_quiet(r) : all_answered(r, end)) && cli_now_ms() < end_ms) {
        trace_reader_poll(r);
    }
    for (struct traced_node *n = r->nodes; n < r->nodes + r->count; n++) {
        if (!n->down && n->answer_at < end) {
            note_gap(n, "it did not respond at the end");
        }
    }
}

/* ---- The start ---- */

static void add_member(struct trace_reader *r, const struct cli_node_status *rows, uint64_t cluster,
                       const Api__ConfigurationMember *m)
{
    const struct found_member found =
        member_finder_find(r->cli, rows, (struct sought_member) {cluster, m->id, m->client, false});
    if (found.endpoint < 0 || r->count == ARRAY_SIZE(r->nodes)) {
        return;
    }
    struct traced_node *n = &r->nodes[r->count++];
    *n = (struct traced_node) {.reader = r,
                               .id = m->id,
                               .name = m->name,
                               .endpoint = found.endpoint};
    if (found.is.responder !=
        RESPONDER_EXPECTED) { /* A node that is merely down may start later. */
        n->refused = true;
        note_gap(n, found.is.error);
    }
}

int trace_reader_start(struct trace_reader *r)
{
    struct cli *cli = r->cli;
    struct cli_node_status rows[CLIENT_ENDPOINTS_MAX];
    const Api__TraceRequest request = API__TRACE_REQUEST__INIT;
    struct ProtobufCMessage *response;
    const uint32_t given = cli->endpoints_count;
    /* A first call finds out whether this user may trace this cluster. */
    const struct cli_question question = {.path = TRACE_READ,
                                          .request = &request.base,
                                          .answer = &api__trace_response__descriptor};
    int code = cli_ask(cli, &question, &response);
    if (code == CLI_OK) {
        code = cli_ask_members(cli, rows);
    }
    if (code == CLI_OK) {
        code = one_cluster_check(cli, rows, given);
    }
    if (code != CLI_OK) {
        return code;
    }
    const struct why_views views = cli_views(cli, rows);
    const struct why_view *witness = why_quorum(&views).witness;
    for (size_t i = 0; witness != NULL && i < witness->known->n_members; i++) {
        add_member(r, rows, witness->status->header->cluster_id, witness->known->members[i]);
    }
    if (r->count == 0) {
        return cli_fail(cli, CLI_REFUSED, "no node lists the members; see 'synod status'");
    }
    r->begin_us = UINT64_MAX;
    for (struct traced_node *n = r->nodes; n < r->nodes + r->count; n++) {
        if (!n->refused) {
            ask(n);
        }
    }
    uint64_t begin_us = 1;
    for (struct traced_node *n = r->nodes; n < r->nodes + r->count; n++) {
        /* A node that has just let a call time out would only do so again. */
        while (n->asking && rows[n->endpoint].outcome != CLIENT_TIMED_OUT) {
            client_blocking_wait(cli->client, 1, -1);
        }
        begin_us = u64_max(begin_us, n->known_us);
    }
    r->begin_us = begin_us;
    return CLI_OK;
}

void trace_reader_release(struct trace_reader *r)
{
    client_blocking_free(r->cli->client); /* Its open calls point to the nodes. */
    r->cli->client = NULL;
    for (uint32_t i = 0; i < r->count; i++) {
        free(r->nodes[i].events);
    }
}

/* ---- The diagram ---- */

/* Returns the oldest event that has not been taken yet, or NULL. */
static struct diagram_event *take_oldest(struct trace_reader *r)
{
    struct traced_node *oldest = NULL;
    uint64_t oldest_us = UINT64_MAX;
    for (struct traced_node *n = r->nodes; n < r->nodes + r->count; n++) {
        if (n->merged < n->count && n->events[n->merged].time_us < oldest_us) {
            oldest = n;
            oldest_us = n->events[n->merged].time_us;
        }
    }
    return oldest == NULL ? NULL : &oldest->events[oldest->merged++];
}

/* Finds the newest message in flight that fits an arrival, and sets the `end_us` of both. */
static void match_arrival(struct trace_reader *r, struct diagram_event *arrival)
{
    struct traced_node *sender = node_of(r, arrival->to);
    for (uint32_t back = 1; sender != NULL && back <= u64_min(sender->merged, LOOK_BACK); back++) {
        struct diagram_event *e = &sender->events[sender->merged - back];
        const bool in_flight = e->kind == DIAGRAM_MESSAGE && e->end_us == 0;
        const bool same_slots = e->index == arrival->index && e->last == arrival->last;
        const bool same = e->message == arrival->message && e->epoch == arrival->epoch;
        if (in_flight && e->to == arrival->node && same && same_slots) {
            e->end_us = arrival->time_us;
            arrival->end_us = arrival->time_us;
            if (trace_is_probe(e) && e->time_us >= r->begin_us) {
                r->beats--;
                r->messages++;
                r->shown += !r->all;
            }
            return;
        }
    }
}

static void match_arrivals(struct trace_reader *r)
{
    for (struct diagram_event *e; (e = take_oldest(r)) != NULL;) {
        if (e->kind == TRACE_RECEIVE) {
            match_arrival(r, e);
        }
    }
    for (uint32_t i = 0; i < r->count; i++) {
        r->nodes[i].merged = 0;
    }
}

/* Whether the receiver's record would show the message if it had arrived in time. */
static bool is_lost(struct trace_reader *r, const struct diagram_event *message)
{
    const struct traced_node *n = node_of(r, message->to);
    if (n == NULL || n->dropped > 0 || n->count == KEPT_MAX) {
        return false;
    }
    return n->down || message->time_us + LOST_US < n->known_us;
}

struct diagram_view trace_reader_view(struct trace_reader *r, uint32_t max)
{
    struct diagram_view v = {.events = xmalloc(max * sizeof *v.events), .to_us = UINT64_MAX - 1};
    match_arrivals(r);
    for (struct diagram_event *e; (e = take_oldest(r)) != NULL;) {
        if (e->kind == TRACE_RECEIVE && e->end_us != 0) {
            continue;
        }
        r->shown += e->kind == TRACE_RECEIVE && is_shown(r, e);
        if (v.count == max) {
            v.to_us = is_shown(r, e) ? v.events[max - 1]->time_us : v.to_us;
            continue;
        }
        if (e->kind == TRACE_FAULT) {
            diagram_add_span(&v, e, SPAN_DOWN, 0);
        }
        diagram_follow(&v, e);
        if (is_shown(r, e)) {
            v.events[v.count++] = e;
        }
    }
    for (struct traced_node *n = r->nodes; n < r->nodes + r->count; n++) {
        for (struct diagram_event *e = n->events; e < n->events + n->count; e++) {
            if (e->kind == DIAGRAM_MESSAGE && e->end_us == 0 && !is_lost(r, e)) {
                e->end_us = UINT64_MAX; /* It is drawn without an arrival. */
            }
        }
    }
    v.from_us = v.count == 0 ? r->begin_us : v.events[0]->time_us;
    diagram_clip(&v);
    return v;
}

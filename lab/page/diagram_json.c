/*
 * diagram_json.c - a diagram as data. See diagram.h; run.js draws it, and describes the data.
 */
#include <string.h>

#include "lab/page/diagram.h"

enum { SCRIPT_MAX = 1024 * 1024, BEGIN_US = 1000 /* of every run */ };

static const char *message_kind(const struct diagram_event *e)
{
    const char *name = message_name(e->message);
    size_t size = strlen(name);
    if (e->reject) {
        return "refuse";
    }
    switch (e->message) {
    case MSG_RAFT_PREVOTE:
    case MSG_RAFT_VOTE:
    case MSG_RAFT_TIMEOUT_NOW:
    case MSG_PAXOS_PREPARE:
    case MSG_PAXOS_PREPREPARE:
    case MSG_PAXOS_TIMEOUT_NOW:
        return "elect";
    case MSG_RAFT_ALIVE:
    case MSG_RAFT_HEARTBEAT:
    case MSG_RAFT_HEARTBEAT_REPLY:
    case MSG_PAXOS_HEARTBEAT:
    case MSG_PAXOS_HEARTBEAT_REPLY:
    case MSG_REPLICA_GOSSIP:
        return "back";
    case MSG_PULL:
    case MSG_PULL_OFFER:
    case MSG_REPLICA_CHUNK_ASK:
    case MSG_REPLICA_CHANGE:
    case MSG_REPLICA_FORWARD:
    case MSG_RAFT_READ_INDEX:
    case MSG_PAXOS_READ:
        return "ask";
    case MSG_RAFT_VOTE_REPLY: /* its name is "vote" */
    case MSG_PAXOS_PROMISE:
    case MSG_PAXOS_ACCEPTED:
        return "answer";
    default:
        return size > 6 && strcmp(name + size - 6, "_reply") == 0 ? "answer" : "log";
    }
}

static const char *event_kind(const struct diagram_event *e)
{
    switch (e->kind) {
    case DIAGRAM_MESSAGE:
        return message_kind(e);
    case TRACE_BECAME_LEADER:
        return "leader";
    case TRACE_COMMIT:
    case TRACE_CHOSEN:
        return "commit";
    case TRACE_VOTE:
    case TRACE_PROMISE:
    case TRACE_BECAME_CANDIDATE:
    case TRACE_TAKE_OVER:
        return "vote";
    case TRACE_FAULT:
        /* A clock that drifts from the first moment on is how the cluster begins, and no fault. */
        return e->time_us <= BEGIN_US && e->note != NULL && strcmp(e->note, "clock drift") == 0
                   ? "start"
                   : "fault";
    case TRACE_TRUNCATE:
    case TRACE_STEP_DOWN:
        return "fault";
    case TRACE_END:
    case TRACE_BEGIN:
    case TRACE_INSTALL:
    case TRACE_RESTORED:
    case TRACE_START:
        return "start";
    case TRACE_DURABLE:
        return "durable";
    case TRACE_REQUEST:
        return "call";
    case TRACE_REPLY:
        return "reply";
    default:
        return "dot";
    }
}

static void put_event(struct json *j, const struct diagram *d, const struct diagram_event *e)
{
    char label[DIAGRAM_TEXT_MAX];
    char epoch[32];
    bool call = e->kind == TRACE_REQUEST || e->kind == TRACE_REPLY;
    diagram_label(d, e, label);
    diagram_epoch(e, epoch);
    json_begin_object(j, NULL);
    json_u64(j, "at", e->time_us);
    json_u64(j, "node", call ? 0 : e->node);
    if (call) {
        json_u64(j, "with", e->node);
    }
    if (e->end_us != 0) {
        json_u64(j, "end", e->end_us);
    }
    if (e->kind == DIAGRAM_MESSAGE) {
        json_u64(j, "to", e->to);
    }
    if (e->kind == DIAGRAM_MESSAGE && e->end_us != 0 && !diagram_arrives(&d->view, e)) {
        json_bool(j, "missed", true);
    }
    if (e->epoch != 0) {
        json_text(j, "epoch", bytes_str(epoch));
    }
    if (e->commit != 0) {
        json_u64(j, "commit", e->commit);
    }
    json_text(j, "kind", bytes_str(event_kind(e)));
    json_text(j, "label", bytes_str(label));
    json_end_object(j);
}

static void put_span(struct json *j, const struct diagram_span *s)
{
    static const char *const kinds[] = {"leader", "down", "paused", "disk"};
    static const char *const words[] = {"leader of ", "down", "paused", "its disk hangs"};
    char epoch[32] = "";
    char text[64];
    if (s->kind == SPAN_LEADER) {
        diagram_epoch(s->cause, epoch);
    }
    (void) snprintf(text, sizeof text, "node %u: %s%s", s->cause->node, words[s->kind], epoch);
    json_begin_object(j, NULL);
    json_u64(j, "node", s->cause->node);
    json_u64(j, "from", s->from_us);
    json_u64(j, "to", s->to_us);
    json_text(j, "kind", bytes_str(kinds[s->kind]));
    json_text(j, "text", bytes_str(text));
    json_end_object(j);
}

static void put_violation(struct json *j, const struct run_result *r)
{
    char label[sizeof r->property + 32];
    (void) snprintf(label, sizeof label, "%s violated here",
                    r->property[0] == '\0' ? "a rule" : r->property);
    json_begin_object(j, "violation");
    json_u64(j, "at", r->at_us);
    json_text(j, "label", bytes_str(r->only_missed ? "expectation missed here" : label));
    json_end_object(j);
}

void diagram_json(const struct diagram *d, struct json *j)
{
    json_begin_object(j, "diagram");
    json_u64(j, "nodes", d->options->scenario->nodes);
    json_u64(j, "from", d->view.from_us);
    json_u64(j, "to", d->view.to_us);
    json_text(j, "why", bytes_str(d->why));
    json_bool(j, "all", d->options->all);
    json_u64(j, "total", d->total);
    json_u64(j, "unrecorded", d->beyond);
    json_begin_array(j, "events");
    for (size_t i = 0; i < d->view.count; i++) {
        put_event(j, d, d->view.events[i]);
    }
    json_end_array(j);
    json_begin_array(j, "spans");
    for (size_t i = 0; i < d->view.spans_count; i++) {
        put_span(j, &d->view.spans[i]);
    }
    json_end_array(j);
    if (d->red && !d->options->result->unfinished) {
        put_violation(j, d->options->result);
    }
    json_end_object(j);
}

void diagram_script_json(const struct scenario *s, struct json *j)
{
    struct buf text;
    buf_init(&text, SCRIPT_MAX);
    if (scenario_print(s, &text) == OK) {
        json_text(j, "script", bytes_of(text.data, text.size));
    }
    buf_release(&text);
}

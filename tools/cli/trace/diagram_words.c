/*
 * diagram_words.c - what a diagram says of an event, in a few words.
 */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "consensus/consensus.h"
#include "tools/cli/trace/diagram_view.h"

/* Text that grows up to a limit; what is beyond is cut. */
struct words {
    char *text;
    size_t size;
    size_t max;
};

static void say(struct words *w, const char *format, ...) __attribute__((format(printf, 2, 3)));

static void say(struct words *w, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    int n = vsnprintf(w->text + w->size, w->max - w->size, format, args);
    va_end(args);
    w->size = n < 0 || (size_t) n >= w->max - w->size ? w->max - 1 : w->size + (size_t) n;
}

/* An end that is 0 is open. */
static void say_slots(struct words *w, uint64_t first, uint64_t last)
{
    if (first == 0 && last == 0) {
        return;
    }
    if (first == 0) {
        say(w, " up to slot %" PRIu64, last);
    } else if (last == 0) {
        say(w, " from slot %" PRIu64, first);
    } else if (last > first) {
        say(w, " slots %" PRIu64 "..%" PRIu64, first, last);
    } else {
        say(w, " slot %" PRIu64, first);
    }
}

/* Spells a term or a ballot as `synod log` does. */
static void say_epoch(struct words *w, bool is_term, uint64_t epoch)
{
    const uint64_t local = epoch_local(epoch);
    if (is_term) {
        say(w, "t%" PRIu64, local);
    } else {
        say(w, "b%" PRIu64 ".%u", ballot_round(local), ballot_node(local));
    }
}

void diagram_epoch(const struct diagram_event *e, char text[32])
{
    struct words w = {text, 0, 32};
    uint64_t local = epoch_local(e->epoch);
    if (epoch_configuration(e->epoch) != 0) {
        say(&w, "%u/", epoch_configuration(e->epoch));
    }
    if (e->engine == ENGINE_RAFT) {
        say(&w, "%" PRIu64, local);
    } else {
        say(&w, "%" PRIu64 ".%u", ballot_round(local), ballot_node(local));
    }
}

static void say_message(const struct diagram_event *e, struct words *w)
{
    const bool replicates = e->message == MSG_RAFT_APPEND || e->message == MSG_PAXOS_ACCEPT ||
                            e->message == MSG_PAXOS_ACCEPTED;
    say(w, "%s%s", replicates && e->last == 0 ? "empty " : "", message_name(e->message));
    if (e->message < MSG_STOP_SIGN && epoch_local(e->epoch) != 0) {
        say(w, " ");
        say_epoch(w, e->message < MSG_PAXOS_PREPARE, e->epoch);
    }
    say_slots(w, e->index, e->last);
    if (e->note != NULL) {
        say(w, " %s", e->note);
    }
}

void diagram_words(const struct diagram_event *e, char text[DIAGRAM_TEXT_MAX])
{
    struct words w = {text, 0, DIAGRAM_TEXT_MAX};
    char epoch[32];
    text[0] = '\0';
    say_epoch(&(struct words) {epoch, 0, sizeof epoch}, e->engine == ENGINE_RAFT, e->epoch);
    switch (e->kind) {
    case DIAGRAM_MESSAGE:
    case TRACE_RECEIVE:
        say_message(e, &w);
        break;
    case TRACE_BECAME_LEADER:
        say(&w, "leader of %s", epoch);
        break;
    case TRACE_BECAME_FOLLOWER:
        say(&w, "follower in %s", epoch);
        break;
    case TRACE_BECAME_CANDIDATE:
        if (e->engine != ENGINE_RAFT) {
            say(&w, "candidate"); /* it has no ballot of its own yet */
        } else {
            bool pre = e->note != NULL && strcmp(e->note, "pre-vote") == 0;
            say(&w, "%scandidate for %s", pre ? "pre-" : "", epoch);
        }
        break;
    case TRACE_VOTE:
        say(&w, "votes for %u in %s", e->to, epoch);
        break;
    case TRACE_PROMISE:
        say(&w, "promises %s", epoch);
        say_slots(&w, e->index, e->engine == ENGINE_MULTIPAXOS ? 0 : e->index);
        if (e->note != NULL) {
            say(&w, " (reserved)");
        }
        break;
    case TRACE_ACCEPT:
        say(&w, "accepts %s slot %" PRIu64, epoch, e->index);
        break;
    case TRACE_PROPOSE:
        say(&w, "proposes %s slot %" PRIu64, epoch, e->index);
        break;
    case TRACE_TAKE_OVER:
        say(&w, "takes over");
        say_slots(&w, e->index, e->last);
        break;
    case TRACE_DURABLE:
        say(&w, "durable");
        say_slots(&w, e->index, e->index == 0 ? 0 : e->last);
        break;
    case TRACE_REQUEST:
        say(&w, "call");
        break;
    case TRACE_REPLY:
        if (e->engine == ENGINE_PAXOS && e->note != NULL &&
            strcmp(e->note, err_name(ERR_NO_LEADER)) == 0) {
            say(&w, "no quorum"); /* Basic Paxos uses the error that etcd's clients know. */
        } else {
            say(&w, "%s", e->note == NULL ? "answer" : e->note);
        }
        break;
    case TRACE_STEP_DOWN:
        say(&w, "steps down%s%s", e->note == NULL ? "" : ": ", e->note == NULL ? "" : e->note);
        break;
    case TRACE_FAULT:
        say(&w, "%s", e->note == NULL ? "fault" : e->note);
        break;
    case TRACE_MARK:
        say(&w, "%s", e->note == NULL ? "mark" : e->note);
        break;
    case TRACE_DROP:
        say(&w, "drops %s%s%s", message_name(e->message), e->note == NULL ? "" : ": ",
            e->note == NULL ? "" : e->note);
        break;
    case TRACE_END:
        say(&w, "ends #%u at slot %" PRIu64, e->configuration, e->index);
        break;
    case TRACE_BEGIN:
        say(&w, "begins #%u: %s", e->configuration, engine_name(engine_by_id(e->engine)));
        break;
    case TRACE_START:
        say(&w, "starts at slot %" PRIu64, e->index);
        break;
    default:
        say(&w, "%s", trace_kind_name(e->kind));
        say_slots(&w, e->index, e->last == 0 ? e->index : e->last);
        break;
    }
}

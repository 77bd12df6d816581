/*
 * diagram.c - what of a run is shown: recording, choosing the window, who led and who was down. See
 * diagram.h; drawing is in diagram_json.c and diagram_text.c, words in diagram_words.c.
 */
#include "lab/page/diagram.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/play/play_tally.h"
#include "lab/support/own_engine.h"

/* ---- Recording ---- */

static size_t log_bytes(uint64_t max)
{
    return sizeof(struct diagram_log) + max * sizeof(struct diagram_event);
}

struct diagram_log *diagram_log_new(uint64_t max)
{
    struct diagram_log *log = mmap(NULL, log_bytes(max), PROT_READ | PROT_WRITE,
                                   MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

    if (log == MAP_FAILED) {
        return NULL;
    }
    log->max = max; /* the rest is zero */
    return log;
}

void diagram_log_free(struct diagram_log *log)
{
    if (log != NULL) {
        (void) munmap(log, log_bytes(log->max)); /* fails only for a bad address */
    }
}

/* A write that became durable tells what was in it, and since when it was under way. */
static void find_write(const struct diagram_log *log, struct diagram_event *event)
{
    enum { LOOK_BACK = 4096 };
    uint64_t end = log->count > LOOK_BACK ? log->count - LOOK_BACK : 0;
    for (uint64_t i = log->count; i > end; i--) {
        const struct diagram_event *e = &log->events[i - 1];
        if (e->kind == TRACE_WRITE && e->node == event->node && e->ctx == event->ctx) {
            event->end_us = e->time_us;
            event->index = e->index;
            event->last = e->last;
            return;
        }
    }
}

/* Both ends of a link tell of its fault; it is one of the network. */
static bool is_link_fault(const struct trace_event *e)
{
    static const char *const notes[] = {"cut", "join", "clog", "link"};
    for (size_t i = 0; e->kind == TRACE_FAULT && e->note != NULL && i < ARRAY_SIZE(notes); i++) {
        if (strcmp(e->note, notes[i]) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_known(const struct diagram_log *log, const struct diagram_event *event)
{
    const struct diagram_event *last = log->count == 0 ? NULL : &log->events[log->count - 1];
    return last != NULL && last->kind == TRACE_FAULT && last->node == 0 && event->node == 0 &&
           last->time_us == event->time_us && last->note == event->note;
}

/* The event is complete before it counts: the process may die at any point. */
static void record(struct diagram_log *log, const struct diagram_event *event)
{
    if (event->kind == TRACE_FAULT && is_known(log, event)) {
        return;
    }
    if (log->count == log->max) {
        log->dropped++;
        return;
    }
    log->events[log->count] = *event;
    log->count++;
}

static void record_trace(void *ctx, const struct trace_event *e)
{
    struct diagram_event event = {
        .time_us = e->time_us,
        .epoch = e->epoch,
        .index = e->index,
        .last = e->last,
        .ctx = e->ctx,
        .note = e->note,
        .node = is_link_fault(e) ? 0 : e->node,
        .to = e->to,
        .configuration = e->configuration,
        .engine = e->engine,
        .kind = e->kind,
        .message = e->message,
    };

    if (e->kind == TRACE_DURABLE) {
        find_write(ctx, &event);
    }
    /* Messages come by themselves, and a read is shown by its call. */
    if (e->kind != TRACE_SEND && e->kind != TRACE_RECEIVE && e->kind != TRACE_READ_ASKED) {
        record(ctx, &event);
    }
}

static void record_message(void *ctx, const struct message *m, uint64_t send_us, uint64_t arrive_us)
{
    struct diagram_event event = {
        .time_us = send_us,
        .end_us = arrive_us,
        .epoch = m->epoch,
        .index = m->entries_count > 0 ? m->entries[0].index : m->pos.index,
        .last = m->entries_count > 0 ? m->entries[m->entries_count - 1].index : m->last,
        .commit = m->commit,
        .ctx = m->ctx,
        .node = m->from,
        .to = m->to,
        .entries = m->entries_count,
        .engine = m->engine,
        .kind = DIAGRAM_MESSAGE,
        .message = m->type,
        .reject = m->reject,
    };

    if (m->from != m->to) {
        record(ctx, &event);
    }
}

struct run_hooks diagram_hooks(struct diagram_log *log)
{
    return (struct run_hooks){
        .trace = {record_trace, log},
        .message = record_message,
        .message_ctx = log,
    };
}

/* ---- What is shown ---- */

uint32_t diagram_lane(const struct diagram_event *e)
{
    return e->node <= SCENARIO_NODES_MAX ? e->node : 0;
}

static bool is_shown(const struct diagram_options *o, const struct diagram_event *e)
{
    switch (e->kind) {
    case DIAGRAM_MESSAGE:
        return o->all || !play_is_beat(e->message);
    case TRACE_WRITE: /* seen by the bar that ends in DURABLE */
    case TRACE_APPLY:
    case TRACE_CHOSEN: /* COMMIT follows, the messages say the rest */
    case TRACE_PROPOSE:
    case TRACE_READ_READY:
    case TRACE_MARK:
    case TRACE_DROP:
        return o->all;
    default:
        return true;
    }
}

/* ---- The window ---- */

/* Numbers of the shown events: all of them, and those a choice goes by. */
struct choice {
    const struct diagram_event **events;
    size_t count;
};

/* How many events are not later than `us`. */
static size_t count_until(const struct choice *c, uint64_t us)
{
    size_t count = 0;
    while (count < c->count && c->events[count]->time_us <= us) {
        count++;
    }
    return count;
}

/*
 * Where to begin: shortly before the last commit ahead of a change of leader by a fault, the first
 * that fits into the window, else the shortest. Without one, before the first fault that hits work,
 * the first end of a configuration, or the first leader.
 */
static size_t find_interesting(const struct choice *c, uint32_t max, const char **why)
{
    const size_t before = max / 8;
    size_t commit = SIZE_MAX; /* the last one */
    size_t first_fault = SIZE_MAX;
    size_t first_leader = SIZE_MAX;
    size_t first_end = SIZE_MAX;
    size_t begin = SIZE_MAX;
    size_t shortest = SIZE_MAX;
    size_t fault = SIZE_MAX; /* the last one */
    for (size_t i = 0; i < c->count && (begin == SIZE_MAX || shortest > max / 2); i++) {
        uint8_t kind = c->events[i]->kind;
        if (kind == TRACE_COMMIT) {
            commit = i;
        } else if (kind == TRACE_FAULT && commit != SIZE_MAX &&
                   scenario_note_harms(c->events[i]->note)) {
            first_fault = first_fault == SIZE_MAX ? i : first_fault;
            fault = i;
        } else if (kind == TRACE_END) {
            first_end = first_end == SIZE_MAX ? i : first_end;
        } else if (kind == TRACE_BECAME_LEADER) {
            if (fault != SIZE_MAX && fault + before > commit && i - commit < shortest) {
                begin = commit;
                shortest = i - commit;
            }
            first_leader = first_leader == SIZE_MAX ? i : first_leader;
        }
    }
    if (begin != SIZE_MAX) {
        *why = "around a leader change after a fault";
    } else if (first_fault != SIZE_MAX) {
        *why = "around the first fault";
        begin = first_fault;
    } else if (first_end != SIZE_MAX) {
        *why = "around the first reconfiguration";
        begin = first_end;
    } else {
        *why = first_leader == SIZE_MAX ? "the beginning" : "around the first leader";
        begin = first_leader == SIZE_MAX ? 0 : first_leader;
    }
    return begin > before ? begin - before : 0;
}

static bool opens(const struct diagram_event *e)
{
    return e->kind == TRACE_BECAME_LEADER ||
           (e->kind == DIAGRAM_MESSAGE && own_engine_kin(e->engine) == ENGINE_PAXOS &&
            e->message == MSG_PAXOS_PREPARE);
}

/* Where the first leader stands for election, or Basic Paxos first proposes. Attempts in vain are
 * left out if they lie half a window back, or before a fault. */
static size_t find_opening(const struct choice *c, uint32_t max, const char **why)
{
    size_t first = 0;
    while (first < c->count && !opens(c->events[first])) {
        first++;
    }
    if (first == c->count) {
        *why = "the beginning";
        return 0;
    }
    *why = c->events[first]->kind == DIAGRAM_MESSAGE ? "from the first proposal on"
                                                     : "from the first election on";
    size_t begin = first;
    for (size_t i = first; i > 0 && first - i < max / 2; i--) {
        const struct diagram_event *e = c->events[i - 1];
        if (e->kind == TRACE_FAULT && begin != first) {
            break;
        }
        if (e->kind == TRACE_BECAME_CANDIDATE && e->node == c->events[first]->node) {
            begin = i - 1;
        }
    }
    return begin;
}

/* Sets d->events, count, from_us, to_us, why from all shown events. */
static void choose_window(struct diagram *d, const struct choice *c)
{
    const struct diagram_options *o = d->options;
    size_t begin;
    size_t end;
    if (o->from_us != 0 || o->to_us != 0) {
        begin = o->from_us == 0 ? 0 : count_until(c, o->from_us - 1);
        end = o->to_us == 0 ? c->count : count_until(c, o->to_us);
        end = end < begin ? begin : end;
        d->why = "as requested";
        if (end - begin > o->max) {
            d->why = "as requested, up to --max";
            end = begin + o->max;
        }
    } else if (o->result->red) {
        bool died = o->result->at_us == 0;
        end = died ? c->count : count_until(c, o->result->at_us);
        begin = end > o->max ? end - o->max : 0;
        d->why = died ? "the last events before the process died" : "up to the violation";
    } else {
        begin = (o->opening ? find_opening : find_interesting)(c, o->max, &d->why);
        begin = c->count > o->max ? u64_min(begin, c->count - o->max) : 0;
        end = c->count - begin > o->max ? begin + o->max : c->count;
    }
    d->count = end - begin;
    memmove(d->events, c->events + begin, d->count * sizeof(const struct diagram_event *));
    d->from_us = o->from_us != 0 || d->count == 0 ? o->from_us : d->events[0]->time_us;
    d->to_us = d->count == 0 ? d->from_us : d->events[d->count - 1]->time_us;
    d->red = o->result->red && o->result->at_us >= d->from_us &&
             (end == c->count || o->result->at_us <= c->events[end]->time_us) &&
             (o->to_us == 0 || o->result->at_us <= o->to_us);
    if (d->red && o->result->at_us > d->to_us) {
        d->to_us = o->result->at_us;
    }
}

/* ---- Spans ---- */

enum { ALL_SPANS = 0xff, UNTIL_ENDED = 0 };

/* A span of 0 us lasts until end_spans. */
static void add_span(struct diagram *d, const struct diagram_event *e, uint8_t kind,
                     uint64_t lasts_us)
{
    if ((d->spans_count & (d->spans_count + 1)) == 0) { /* doubles */
        d->spans = xrealloc(d->spans, 2 * (d->spans_count + 1) * sizeof *d->spans);
    }
    d->spans[d->spans_count++] = (struct diagram_span){
        .from_us = e->time_us,
        .to_us = lasts_us == UNTIL_ENDED ? UINT64_MAX : e->time_us + lasts_us,
        .cause = e,
        .lane = diagram_lane(e),
        .kind = kind,
    };
}

/* Of its lane, those of these kinds: a bit for each. */
static void end_spans(struct diagram *d, const struct diagram_event *e, uint32_t kinds)
{
    for (size_t i = 0; i < d->spans_count; i++) {
        struct diagram_span *s = &d->spans[i];
        if (s->lane == diagram_lane(e) && (kinds & 1u << s->kind) != 0) {
            s->to_us = u64_min(s->to_us, e->time_us);
        }
    }
}

/* How long the step that did this lasts, for faults that end by themselves: the one at that time,
 * else one with a condition. */
static uint64_t step_lasts(const struct scenario *s, uint64_t time_us, uint8_t kind)
{
    uint64_t lasts = 0;
    for (uint32_t i = 0; i < s->steps_count && s->steps[i].at_us <= time_us; i++) {
        const struct scenario_step *step = &s->steps[i];
        if (step->kind == kind && step->when.kind != WHEN_TIME) {
            lasts = step->for_us;
        } else if (step->kind == kind && step->at_us == time_us) {
            return step->for_us;
        }
    }
    return lasts;
}

/* Returns whether the note says that a node has stopped without a step of the script. */
static bool is_failure(const char *note)
{
    return strncmp(note, "ERR_", 4) == 0 || strcmp(note, "does not start") == 0;
}

static void note_fault(struct diagram *d, const struct diagram_event *e)
{
    const struct scenario *s = d->options->scenario;
    const char *note = e->note == NULL ? "" : e->note;
    uint8_t kind = scenario_note_kind(note);
    enum step_span span = kind == STEP_NONE ? STEP_SPAN_NONE : scenario_step_span(kind);
    if (span == STEP_SPAN_DOWN || is_failure(note)) {
        end_spans(d, e, ALL_SPANS);
        add_span(d, e, SPAN_DOWN, UNTIL_ENDED);
    } else if (span == STEP_SPAN_PAUSED) {
        add_span(d, e, SPAN_PAUSED, step_lasts(s, e->time_us, kind));
    } else if (span == STEP_SPAN_HUNG) {
        add_span(d, e, SPAN_DISK, step_lasts(s, e->time_us, kind));
    }
}

static void find_spans(struct diagram *d, const struct diagram_log *log)
{
    size_t kept = 0;
    for (uint64_t i = 0; i < log->count && log->events[i].time_us <= d->to_us; i++) {
        const struct diagram_event *e = &log->events[i];
        switch (e->kind) {
        case TRACE_BECAME_LEADER:
            end_spans(d, e, 1u << SPAN_LEADER);
            add_span(d, e, SPAN_LEADER, UNTIL_ENDED);
            break;
        case TRACE_END:
        case TRACE_STEP_DOWN:
        case TRACE_BECAME_FOLLOWER:
        case TRACE_BECAME_CANDIDATE:
            end_spans(d, e, 1u << SPAN_LEADER);
            break;
        case TRACE_START:
            end_spans(d, e, 1u << SPAN_DOWN);
            break;
        case TRACE_FAULT:
            note_fault(d, e);
            break;
        default:
            break;
        }
    }
    for (size_t i = 0; i < d->spans_count; i++) {
        struct diagram_span s = d->spans[i];
        if (s.to_us >= d->from_us) {
            s.from_us = u64_max(s.from_us, d->from_us);
            s.to_us = u64_min(s.to_us, d->to_us);
            d->spans[kept++] = s;
        }
    }
    d->spans_count = kept;
}

bool diagram_arrives(const struct diagram *d, const struct diagram_event *e)
{
    if (e->end_us == 0) {
        return false;
    }
    for (size_t i = 0; i < d->spans_count; i++) {
        const struct diagram_span *s = &d->spans[i];

        /* A span that ends with the window ends for no other reason. */
        if (s->kind == SPAN_DOWN && s->lane == e->to && e->end_us >= s->from_us &&
            (e->end_us < s->to_us || (e->end_us == s->to_us && s->to_us == d->to_us))) {
            return false;
        }
    }
    return true;
}

/* ---- All together ---- */

struct diagram *diagram_new(const struct diagram_log *log, const struct diagram_options *options)
{
    struct diagram *d = xcalloc(1, sizeof *d);
    struct choice c = {0};
    ASSERT(options->max > 0 && options->max <= DIAGRAM_EVENTS_MAX);
    d->options = options;
    d->beyond = log->dropped;
    c.events = xmalloc(log->count * sizeof *c.events);
    for (uint64_t i = 0; i < log->count; i++) {
        if (is_shown(options, &log->events[i])) {
            c.events[c.count++] = &log->events[i];
        }
    }
    d->total = c.count;
    d->events = xmalloc(options->max * sizeof(const struct diagram_event *));
    choose_window(d, &c);
    free(c.events);
    find_spans(d, log);
    return d;
}

void diagram_free(struct diagram *d)
{
    if (d == NULL) {
        return;
    }
    free(d->events);
    free(d->spans);
    free(d);
}

/*
 * verify_show.c - see verify_show.h.
 */
#include "lab/verify/verify_show.h"

#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "lab/check/violation.h"
#include "lab/page/plot.h"

#define RED_TEXT "Linearizable: NO. "

enum { LINES_MAX = 24, LINE_SIZE = 1024, POINTS_MAX = 600, MARKS_MAX = 40, NAME_SIZE = 96 };

/* A shorter time without writes can be the ordinary wait between two of them. */
enum { OUTAGE_MIN_US = 1000000 };

static const struct {
    const char *word, *tone;
} verdicts[] = {[VERIFY_GREEN] = {"green", "good"},
                [VERIFY_RED] = {"red", "bad"},
                [VERIFY_UNDECIDED] = {"undecided", "warn"}};

struct summary {
    char lines[LINES_MAX][LINE_SIZE]; /* The verdict comes last. */
    uint32_t count;
};

__attribute__((format(printf, 2, 3))) static void say(struct summary *s, const char *format, ...)
{
    va_list args;
    ASSERT(s->count < LINES_MAX);
    va_start(args, format);
    (void) vsnprintf(s->lines[s->count++], LINE_SIZE, format, args);
    va_end(args);
}

/* Adds a line that ends with a set of nodes, unless the set is empty. */
static void say_nodes(struct summary *s, const char *text, const struct target *t, uint32_t nodes)
{
    char names[LINE_SIZE];
    size_t size = 0;
    for (uint32_t i = 0; i < t->options->count; i++) {
        if ((nodes >> i & 1) != 0) {
            size += (size_t) snprintf(names + size, sizeof names - size, "%s node %u (%.100s)",
                                      size == 0 ? "" : ",", i + 1, client_endpoint(t->client, i));
        }
    }
    if (size > 0) {
        say(s, "%s%s.", text, names);
    }
}

static void say_leases(struct summary *s, const struct ledger_totals *totals)
{
    char unknown[NAME_SIZE] = "";
    if (totals->ends[LEASE_END_UNKNOWN] > 0) {
        (void) snprintf(unknown, sizeof unknown,
                        ", and %" PRIu64 " by either, after a revoke without an answer",
                        totals->ends[LEASE_END_UNKNOWN]);
    }
    say(s,
        "Leases: %" PRIu64 " ended, each with all its keys at once; %" PRIu64
        " by a revoke and %" PRIu64 " by expiry%s.",
        totals->leases, totals->ends[LEASE_END_REVOKE], totals->ends[LEASE_END_EXPIRY], unknown);
}

static void say_coverage(struct summary *s, const struct verify_result *r, const struct target *t)
{
    const struct run_coverage *c = &r->coverage;
    uint64_t events = r->run.counts[COUNT_WATCHED];
    if (events > 0) {
        say(s,
            "Watches: %" PRIu64 " events came in order and matched the answers; %" PRIu64
            " %s resumed.",
            events, c->resumes, c->resumes == 1 ? "watch" : "watches");
    }
    if (events > 0 && c->resumes == 0) {
        say(s, "Not checked: resuming, because no resumed watch delivered an event.");
    }
    if (!c->revoked) {
        say(s, "Not checked: revokes, because none was answered.");
    }
    if (c->totals.leases > 0) {
        say_leases(s, &c->totals);
    } else {
        say(s, "Not checked: leases, because no watch saw one end.");
    }
    if (c->totals.leases > 0 && c->totals.ends[LEASE_END_EXPIRY] == 0) {
        say(s, "Not checked: expiry, because no watch saw a lease expire.");
    }
    if (r->deletes > 0) {
        say(s, "Deletes: %" PRIu64 " removed a key.", r->deletes);
    } else {
        say(s, "Not checked: deletes, because none removed a key.");
    }
    say_nodes(s, "Not checked: watches, which were refused or silent at", t, c->unwatched);
    say_nodes(s, "Not checked: the last events, which did not arrive from", t, c->behind);
    say_nodes(s, "Not checked: events that a compaction had removed from", t, c->compacted);
    for (enum verify_kind kind = 0; kind < VERIFY_KINDS; kind++) {
        if (!r->answered[kind]) {
            say(s, "Not checked: any %s, because %s.", verify_kind_name(kind),
                r->tried[kind] ? "none was answered" : "the run was too short");
        }
    }
}

static void say_losses(struct summary *s, const struct verify_result *r)
{
    uint64_t unconfirmed = r->coverage.totals.unconfirmed;
    if (r->lost > 0) {
        say(s, "Lost writes: at least %" PRIu64 " of %" PRIu64 " acknowledged.", r->lost,
            r->writes);
    } else if (r->verdict != VERIFY_GREEN) {
        say(s, "Lost writes: not %s, of %" PRIu64 " acknowledged.",
            r->coverage.read_back ? "ruled out" : "checked", r->writes);
    } else if (unconfirmed > 0) {
        say(s,
            "Lost writes: not checked for %" PRIu64 " of %" PRIu64
            " acknowledged, which no watch or read showed. The others were found.",
            unconfirmed, r->writes);
    } else {
        say(s, "Lost writes: none of %" PRIu64 " acknowledged.", r->writes);
    }
}

static void summarize(struct summary *s, const struct verify_result *r, const struct target *t)
{
    const uint64_t *counts = r->run.counts;
    s->count = 0;
    say(s,
        "Operations: %" PRIu64 " answered, %" PRIu64 " failed, and %" PRIu64
        " with an unknown outcome, in %.1f s.",
        counts[COUNT_WRITES_OK] + counts[COUNT_READS_OK], counts[COUNT_FAILED],
        counts[COUNT_UNKNOWN], (double) r->stop_us / 1e6);
    say_nodes(s, "Never answered:", t, r->silent);
    if (r->failed_since && r->stop_us - r->written_us >= OUTAGE_MIN_US) {
        say(s, "Outage: no write succeeded from %.1f s to the end, so that time checked little.",
            (double) r->written_us / 1e6);
    }
    if (r->verdict != VERIFY_RED) {
        say_coverage(s, r, t);
    }
    say_losses(s, r);
    if (r->verdict == VERIFY_GREEN) {
        say(s, "Linearizable: yes. No read was stale.");
    } else if (r->verdict == VERIFY_RED) {
        say(s, RED_TEXT "At %.3f s: %s", (double) run_shown_us(&r->run) / 1e6, r->run.text);
    } else {
        say(s, "No verdict: %s", r->run.text);
    }
}

void verify_show_text(const struct verify_result *r, const struct target *t, FILE *out)
{
    struct summary summary;
    summarize(&summary, r, t);
    for (uint32_t i = 0; i < summary.count; i++) {
        if (r->verdict == VERIFY_RED && i + 1 == summary.count) {
            (void) fputs(RED_TEXT, out);
            violation_print(summary.lines[i] + strlen(RED_TEXT), 2, out);
        } else {
            (void) fprintf(out, "%s\n", summary.lines[i]);
        }
    }
}

/* The curves of the endpoints come first, and these follow. */
enum { CURVE_ANSWERED = SCENARIO_NODES_MAX, CURVE_FAILED, CURVE_SLOWEST, CURVES };

struct timeline {
    struct plot_point points[CURVES][POINTS_MAX];
    struct plot_series series[CURVES];
    char names[SCENARIO_NODES_MAX][NAME_SIZE];
    struct plot_mark marks[MARKS_MAX];
    char notes[MARKS_MAX][NAME_SIZE];
    uint32_t marks_count;
};

/* In a long run, each point stands for several samples. */
static void add_points(struct timeline *t, const struct verify_result *r)
{
    uint32_t step = r->samples_count / POINTS_MAX + 1;
    uint64_t end_us = 0;
    for (uint32_t first = 0; first < r->samples_count; first += step) {
        double sums[CURVES] = {0};
        uint64_t start_us = end_us;
        for (uint32_t i = first; i < first + step && i < r->samples_count; i++) {
            const struct verify_sample *s = &r->samples[i];
            for (uint32_t e = 0; e < SCENARIO_NODES_MAX; e++) {
                sums[e] += s->answered[e];
            }
            sums[CURVE_ANSWERED] += s->reads + s->writes;
            sums[CURVE_FAILED] += s->failed;
            sums[CURVE_SLOWEST] = fmax(sums[CURVE_SLOWEST], (double) s->slowest_us);
            end_us = s->end_us;
        }
        double slowest = sums[CURVE_ANSWERED] > 0 ? sums[CURVE_SLOWEST] : (double) NAN;
        for (uint32_t c = 0; c < CURVES; c++) {
            double y = c == CURVE_SLOWEST ? slowest : sums[c] * 1e6 / (double) (end_us - start_us);
            t->points[c][t->series[c].count++] = (struct plot_point) {(double) end_us, y, NAN, NAN};
        }
    }
}

static void add_marks(struct timeline *t, const struct verify_result *r)
{
    uint32_t leader = 0;
    if (r->verdict == VERIFY_RED) {
        double at_us = (double) run_shown_us(&r->run);
        t->marks[t->marks_count++] = (struct plot_mark) {at_us, at_us, "wrong answer"};
    }
    for (uint32_t i = 0; i < r->samples_count && t->marks_count < MARKS_MAX; i++) {
        const struct verify_sample *s = &r->samples[i];
        if (s->leader != 0 && s->leader != leader) {
            char *note = t->notes[t->marks_count];
            leader = s->leader;
            (void) snprintf(note, NAME_SIZE, "node %u leads", leader);
            t->marks[t->marks_count++] =
                (struct plot_mark) {(double) s->end_us, (double) s->end_us, note};
        }
    }
}

static void put_timeline(const struct verify_result *r, const struct target *target, struct json *j)
{
    struct timeline *t = xcalloc(1, sizeof *t);
    const struct {
        const char *title;
        uint32_t first, count;
    } charts[] = {{"Calls over time", CURVE_ANSWERED, 2},
                  {"Answers by node", 0, target->options->count},
                  {"The slowest answer", CURVE_SLOWEST, 1}};
    for (uint32_t c = 0; c < CURVES; c++) {
        t->series[c] = (struct plot_series) {.colour = c % CURVE_ANSWERED, .points = t->points[c]};
    }
    for (uint32_t e = 0; e < target->options->count; e++) {
        (void) snprintf(t->names[e], NAME_SIZE, "node %u (%s)", e + 1,
                        client_endpoint(target->client, e));
        t->series[e].name = t->names[e];
    }
    t->series[CURVE_ANSWERED].name = "answered";
    t->series[CURVE_FAILED].name = "failed";
    t->series[CURVE_SLOWEST].name = "slowest answer";
    add_points(t, r);
    add_marks(t, r);
    for (size_t i = 0; i < ARRAY_SIZE(charts); i++) {
        bool latency = charts[i].first == CURVE_SLOWEST;
        plot_json(&(struct plot) {.title = charts[i].title,
                                  .x_title = "time",
                                  .y_title = latency ? "latency" : "calls per second",
                                  .series = &t->series[charts[i].first],
                                  .series_count = charts[i].count,
                                  .marks = t->marks,
                                  .marks_count = t->marks_count,
                                  .x_max = (double) u64_max(r->stop_us, run_shown_us(&r->run)),
                                  .y_max = NAN,
                                  .x_time = true,
                                  .y_time = latency},
                  j);
    }
    free(t);
}

static void begin_items(struct json *j, const char *kind)
{
    json_begin_object(j, NULL);
    json_text(j, "kind", bytes_str(kind));
    json_begin_array(j, "items");
}

static void end_items(struct json *j)
{
    json_end_array(j);
    json_end_object(j);
}

void verify_show_json(const struct verify_result *r, const struct target *t, struct json *j)
{
    struct summary summary;
    char lead[LINE_SIZE];
    summarize(&summary, r, t);
    (void) snprintf(lead, sizeof lead, "Checked %s. Stopped: %s.",
                    t->product[0] == '\0' ? "a store with etcd's API" : t->product, r->stop_reason);
    json_text(j, "verdict", bytes_str(verdicts[r->verdict].word));
    json_text(j, "lead", bytes_str(lead));
    json_begin_array(j, "parts");
    begin_items(j, "badges");
    json_begin_array(j, NULL);
    json_text(j, NULL, bytes_str(verdicts[r->verdict].word));
    json_text(j, NULL, bytes_str(verdicts[r->verdict].tone));
    json_end_array(j);
    end_items(j);
    begin_items(j, "list");
    for (uint32_t i = summary.count; i > 0; i--) {
        json_text(j, NULL, bytes_str(summary.lines[i - 1]));
    }
    end_items(j);
    if (r->samples_count > 0) {
        put_timeline(r, t, j);
    }
    json_end_array(j);
}

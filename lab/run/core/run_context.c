/*
 * run_context.c - the time, the verdict and the counts of a run.
 */
#include "lab/run/core/run_context.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "lab/scenario/timing/timing.h"

enum { STRETCH_MAX = 20 }; /* Progress makes a phase at most this many times as long. */

uint64_t run_now(const struct run *r)
{
    return r->world->ops->now(r->world);
}

void run_wake(struct run *r, uint64_t at_us)
{
    if (at_us < r->due_us) {
        r->due_us = at_us;
        r->world->ops->wake(r->world, at_us);
    }
}

void run_progress(struct run *r)
{
    uint64_t latest_us = r->phase_us + STRETCH_MAX * r->patience_us;
    r->deadline_us = u64_max(r->deadline_us, u64_min(run_now(r) + r->patience_us / 2, latest_us));
}

uint64_t run_elections(const struct run *r, uint64_t count)
{
    return count * timing_longest_option_us(r->scenario);
}

uint64_t run_strict_timeout_us(const struct run *r)
{
    return u64_max(run_elections(r, r->world->strict) / 2, r->world->strict_timeout_min_us);
}

bool run_over(const struct run *r)
{
    return (r->result->red && !r->world->unmanaged) || r->phase == PHASE_OVER;
}

bool run_takes_calls(const struct run *r, uint32_t node)
{
    return r->nodes[node].up && !r->nodes[node].signalled;
}

bool run_is_stopping(const struct run *r, uint32_t node)
{
    return r->nodes[node].up && r->nodes[node].signalled;
}

bool run_has_sent_clients_away(const struct run *r, uint32_t node)
{
    return r->nodes[node].signalled;
}

/* These three lines name an outcome. All others are bounds on time or traffic. */
static bool is_bound(const char *word)
{
    return strcmp(word, "leader") != 0 && strcmp(word, "leaders") != 0 &&
           strcmp(word, "voters") != 0;
}

void run_miss(struct run *r, const char *word, const char *property, const char *format, ...)
{
    struct run_result *result = r->result;
    size_t used = strlen(result->missed);
    char start[FIELD_TEXT_MAX];
    (void) snprintf(start, sizeof start, "`expect %s ", word);
    if (result->red || strstr(result->missed, start) != NULL ||
        (r->hooks->unbounded && is_bound(word))) {
        return;
    }
    if (used == 0) {
        result->at_us = run_now(r);
        (void) snprintf(result->property, sizeof result->property, "%s", property);
    }
    char why[sizeof result->missed];
    va_list args;
    va_start(args, format);
    (void) vsnprintf(why, sizeof why, format, args);
    va_end(args);
    struct buf line;
    buf_init(&line, 2 * sizeof why);
    scenario_print_expectation(r->scenario, word, &line);
    ERR_IGNORE(buf_printf(&line, "`: %s", why)); /* It fits. */
    (void) snprintf(result->missed + used, sizeof result->missed - used, "%s`%.*s",
                    used == 0 ? "" : "; ", (int) line.size, (const char *) line.data);
    buf_release(&line);
}

struct run_time run_time(uint64_t us)
{
    struct run_time time;
    uint64_t unit_us = 1;
    while (us / unit_us >= 1000) {
        unit_us *= 10;
    }
    field_number_text(UNIT_TIME, (us + unit_us - 1) / unit_us * unit_us, time.text);
    return time;
}

void run_count_world(struct run *r, uint64_t counts[RUN_COUNTS])
{
    memmove(counts, r->result->counts, sizeof r->result->counts);
    counts[COUNT_LEADERS] = r->leaders;
    counts[COUNT_CHANGES] = r->newest;
    if (!r->world->unmanaged) {
        r->world->ops->count(r->world, counts);
    }
}

/* memory_gauge.c - see memory_gauge.h, and proc_pid_statm(5) for the file. */
#include "kv/server/memory/memory_gauge.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/libc.h"
#include "kv/replica/answer_feed.h"
#include "kv/server/server_context.h"
#include "kv/watch/watch_feed.h"

enum { TRIM_PAUSE_FACTOR = 50 }; /* times the duration of the last trim */
enum { TRIM_PAUSE_MIN_US = 1000 * 1000 };

/* Mapped files don't count, because the kernel can drop their pages. */
static enum pressure measure(uint64_t limit)
{
    char text[128] = "";
    FILE *file = fopen("/proc/self/statm", "re");
    if (file == NULL) {
        return PRESSURE_NONE;
    }
    char *at = fgets(text, sizeof text, file);
    (void) fclose(file); /* nothing was written */
    enum { MAPPED, RESIDENT, SHARED, FIELDS };
    uint64_t pages[FIELDS] = {0};
    for (size_t i = 0; at != NULL && i < FIELDS; i++) {
        pages[i] = strtoull(at, &at, 10);
    }
    const uint64_t used = (pages[RESIDENT] - pages[SHARED]) * (uint64_t) sysconf(_SC_PAGESIZE);
    return pressure_of((struct memory_use) {.used = used, .limit = limit});
}

static void trim(struct memory_gauge *g)
{
    const uint64_t began_us = server_now_us();
    libc_return_memory();
    const uint64_t now_us = server_now_us();
    g->trim_due_us = now_us + u64_max((now_us - began_us) * TRIM_PAUSE_FACTOR, TRIM_PAUSE_MIN_US);
}

void memory_gauge_run(struct memory_gauge *g, const struct server_context *context)
{
    struct watch_hub *hub = replica_watch_hub(context->replica);
    struct answer_feeder *answers = replica_answer_feeder(context->replica);
    const uint64_t limit = context->options->memory_limit;
    const bool returning = answer_feeder_returns_memory(answers);
    const bool borrowed =
        returning || watch_hub_borrows_memory(hub) || answer_feeder_borrows_memory(answers);
    if (limit == 0 || (!borrowed && !g->active)) {
        return;
    }
    enum pressure pressure = measure(limit);
    const bool due = !returning && context->tick_us >= g->trim_due_us;
    const bool trims = borrowed ? pressure > g->pressure || (due && pressure != PRESSURE_NONE)
                                : due || pressure != PRESSURE_NONE;
    if (trims) {
        trim(g);
        pressure = measure(limit);
    }
    if (returning && pressure != PRESSURE_NONE) {
        g->trim_due_us = 0;
    }
    g->active = borrowed || !trims;
    g->pressure = borrowed ? pressure : PRESSURE_NONE;
    watch_hub_set_pressure(hub, g->pressure);
    answer_feeder_set_pressure(answers, g->pressure);
}

/*
 * bench_show.c - see bench_show.h.
 */
#include "tools/bench/bench_show.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

enum { TERMINAL_US = 500 * 1000, PIPE_US = 5 * 1000 * 1000, PROGRESS_WIDTH = 20, BAR_WIDTH = 40 };

static const char bar[BAR_WIDTH + 1] = "########################################";

void bench_show_progress(struct bench_progress *shown, const struct bench_progress *now)
{
    bool terminal = isatty(STDERR_FILENO);
    if (now->elapsed_us < shown->elapsed_us || now->answered < shown->answered) {
        *shown = (struct bench_progress){0}; /* the next step of `lease` */
    }
    uint64_t us = now->elapsed_us - shown->elapsed_us;
    if (us < (terminal ? TERMINAL_US : PIPE_US)) {
        return;
    }
    if (terminal) { /* without wrapping, so that the next line covers this one */
        (void) fprintf(stderr, "\r\033[K\033[?7l[%-*.*s] ", PROGRESS_WIDTH,
                       (int) (now->percent * PROGRESS_WIDTH / 100), bar);
    }
    (void) fprintf(stderr, "%3u %%, %.0f s: %" PRIu64 "/s, %" PRIu64 " failed%s%s",
                   now->percent, (double) now->elapsed_us / 1e6,
                   (now->answered - shown->answered) * 1000000 / us, now->failed,
                   now->measuring ? "" : ", warming up", terminal ? "\033[?7h" : "\n");
    *shown = *now;
}

void bench_show_progress_end(void)
{
    if (isatty(STDERR_FILENO)) {
        (void) fputs("\r\033[K", stderr);
    }
}

void bench_show_histogram(const struct histogram *h)
{
    uint64_t below = 0;
    uint64_t bound = 1;
    for (uint32_t step = 0; below < h->count; step++) {
        uint64_t upto = histogram_count_upto(h, bound);
        if (upto > 0) {
            (void) printf("  <= %5g ms %10" PRIu64 " %7.3f %%  %.*s\n", (double) bound / 1e3,
                          upto - below, 100 * (double) upto / (double) h->count,
                          (int) (((upto - below) * BAR_WIDTH + h->count - 1) / h->count), bar);
        }
        below = upto;
        bound = step % 3 == 1 ? bound * 5 / 2 : bound * 2;
    }
}

/*
 * fair_window.h - how much work greedy clients may have in flight without making calls slow.
 *
 * No constant would do: a link of 80 ms needs thousands of calls in flight, and a local disk is
 * busy with fifty. So the window follows the time that calls take, as in TCP Vegas. It shrinks
 * while they take more than one and a half times their base time, and otherwise it grows. A flood
 * never shows that base time by itself. So a probe now and then cuts the window to a quarter, and
 * goes on cutting for as long as calls get faster, as in BBR (Cardwell et al., 2016).
 *
 * While other nodes keep the log full, a probe finds too long a time. So all nodes probe when the
 * wall clock reaches a whole second, and the lowest of the last few results counts.
 */
#ifndef SYNOD_KV_API_SHARE_FAIR_WINDOW_H
#define SYNOD_KV_API_SHARE_FAIR_WINDOW_H

#include <stdbool.h>
#include <stdint.h>

/* Sizes are in the cost units of fair_queue.h. */
enum {
    FAIR_WINDOW_MIN = 16,
    FAIR_WINDOW_START = 1024,
    FAIR_PROBE_ROUNDS = 3,
    FAIR_PROBES_KEPT = 4
};

struct fair_window {
    uint64_t size;
    uint64_t base_us; /* 0 until the first probe has ended */
    uint64_t results_us[FAIR_PROBES_KEPT];
    uint64_t probes; /* how many have ended */

    /* A round measures calls that have begun since the size last changed. */
    struct fair_round {
        uint64_t began_us;
        uint64_t sum_us;
        uint64_t count;
        uint64_t cost;
        uint64_t load; /* the most that was in flight */
    } round;

    struct fair_probe {
        bool running;
        uint64_t at_us;     /* when it began, or else when the next one is due */
        uint64_t size;      /* the window to return to */
        uint64_t before_us; /* what calls took with that window */
        uint32_t rounds;
        uint64_t rounds_us[FAIR_PROBE_ROUNDS];
    } probe;
};

/* A call that has ended. */
struct fair_sample {
    uint64_t began_us;
    uint64_t ended_us;
    uint64_t wall_us; /* when it ended, by the clock that all nodes share */
    uint64_t cost;
    uint64_t load; /* what was in flight, with this call */
};

void fair_window_init(struct fair_window *w);
void fair_window_measure(struct fair_window *w, const struct fair_sample *sample);

#endif

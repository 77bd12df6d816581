/*
 * fair_window.c - see fair_window.h.
 */
#include "kv/api/share/fair_window.h"

#include "base/mem.h"

enum {
    SLACK_US = 100, /* a read from memory takes next to no time, which is no target */
    ROUND_CALLS = 8,
    PROBE_PAUSE_US = 1000 * 1000,
    PROBE_PAUSE_MAX_US = 32 * PROBE_PAUSE_US,
    PROBE_PAUSE_FACTOR = 16, /* times the length of the last probe */
};

void fair_window_init(struct fair_window *w)
{
    *w = (struct fair_window) {.size = FAIR_WINDOW_START};
}

static void probe_cut(struct fair_window *w, uint64_t mean_us)
{
    w->probe.size = u64_max(FAIR_WINDOW_MIN, u64_min(w->size, w->round.load));
    w->probe.before_us = mean_us;
    w->probe.rounds = 0;
    w->size = u64_max(FAIR_WINDOW_MIN, w->probe.size / 4);
}

static uint64_t median_us(const uint64_t us[FAIR_PROBE_ROUNDS])
{
    return u64_max(u64_min(us[0], us[1]), u64_min(u64_max(us[0], us[1]), us[2]));
}

static void probe_end(struct fair_window *w, uint64_t result_us, const struct fair_sample *last)
{
    w->results_us[w->probes++ % FAIR_PROBES_KEPT] = result_us;
    w->base_us = result_us;
    for (uint64_t i = 0; i < u64_min(w->probes, FAIR_PROBES_KEPT); i++) {
        w->base_us = u64_min(w->base_us, w->results_us[i]);
    }
    /* Powers of two, so that nodes with different pauses still meet. */
    uint64_t pause_us = PROBE_PAUSE_US;
    while (pause_us < PROBE_PAUSE_MAX_US &&
           pause_us < PROBE_PAUSE_FACTOR * (last->ended_us - w->probe.at_us)) {
        pause_us *= 2;
    }
    w->probe.running = false;
    w->probe.at_us = last->ended_us + pause_us - last->wall_us % pause_us;
}

static void probe_go_on(struct fair_window *w, uint64_t mean_us, const struct fair_sample *last)
{
    struct fair_probe *p = &w->probe;
    p->rounds_us[p->rounds++] = mean_us;
    if (p->rounds < FAIR_PROBE_ROUNDS) {
        return;
    }
    const uint64_t median = median_us(p->rounds_us);
    const bool faster = median < p->before_us - p->before_us / 3;
    if (faster && w->size > FAIR_WINDOW_MIN) {
        probe_cut(w, median);
        return;
    }
    w->size = faster ? w->size : p->size;
    probe_end(w, median, last);
}

static void round_end(struct fair_window *w, uint64_t mean_us, const struct fair_sample *last)
{
    const uint64_t now_us = last->ended_us;
    const uint64_t load = w->round.load;
    const bool loaded = load >= FAIR_WINDOW_MIN;
    if (w->probe.running) {
        probe_go_on(w, mean_us, last);
    } else if (loaded && now_us >= w->probe.at_us) {
        w->probe.running = true;
        w->probe.at_us = now_us;
        probe_cut(w, mean_us);
    } else if (loaded && mean_us > w->base_us + w->base_us / 2 + SLACK_US) {
        const uint64_t used = u64_min(w->size, load);
        w->size = u64_max(FAIR_WINDOW_MIN, used - used / 4);
    } else if (load >= w->size || w->size < FAIR_WINDOW_START) {
        w->size += w->size / 8;
    }
}

void fair_window_measure(struct fair_window *w, const struct fair_sample *sample)
{
    struct fair_round *r = &w->round;
    if (sample->began_us < r->began_us) {
        return;
    }
    r->sum_us += sample->ended_us - sample->began_us;
    r->count++;
    r->cost += sample->cost;
    r->load = u64_max(r->load, sample->load);
    /* The round ends when all that was in flight has been replaced once. */
    if (r->cost >= u64_min(w->size, r->load) && r->cost >= ROUND_CALLS) {
        round_end(w, r->sum_us / r->count, sample);
        *r = (struct fair_round) {.began_us = sample->ended_us};
    }
}

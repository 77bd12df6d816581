/*
 * timing.c - see timing.h.
 */
#include "lab/scenario/timing/timing.h"

#include "base/mem.h"
#include "lab/scenario/scenario_step.h"

uint64_t timing_longest_option_us(const struct scenario *s)
{
    static const enum scenario_option waits[] = {OPTION_RETRY, OPTION_ELECTION_SPREAD,
                                                 OPTION_CANDIDATE, OPTION_CANDIDATE_SPREAD};
    uint64_t longest = s->options[OPTION_ELECTION];
    for (uint32_t i = 0; i < ARRAY_SIZE(waits); i++) {
        longest = u64_max(longest, s->options[waits[i]]);
    }
    return longest;
}

struct scenario_timing timing_of(const struct scenario *s)
{
    const struct scenario_timing *said = &s->timing;
    return (struct scenario_timing) {
        .election_us = said->election_us != 0 ? said->election_us : s->options[OPTION_ELECTION],
        .heartbeat_us = said->heartbeat_us != 0 ? said->heartbeat_us : s->options[OPTION_HEARTBEAT],
        .wait_us = said->wait_us != 0 ? said->wait_us : timing_longest_option_us(s),
    };
}

void timing_print(const struct scenario *s, struct buf *out)
{
    const struct scenario full = {.timing = timing_of(s)};
    text_add(out, "timing");
    printer_fields(&(struct printer) {.out = out}, scenario_fields, "timing", &full);
}

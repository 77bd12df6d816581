/*
 * classic.c - see classic.h.
 */
#include "lab/scenario/classic.h"

enum { START_ELECTIONS = 4 };

/* The first election now waits for a whole timeout, which a short warm-up does not cover. */
static void await_first_leader(struct scenario *s)
{
    uint64_t wait_us = START_ELECTIONS * s->options[OPTION_ELECTION];
    uint64_t warm_up_us = scenario_warm_up_us(s);
    if (s->steps_count == 0 && scenario_workload_us(s) == 0 && warm_up_us < wait_us) {
        s->answers_us = wait_us;
        s->warm_up_us = wait_us + warm_up_us;
        s->length_us += wait_us;
    }
}

void scenario_make_classic(struct scenario *s)
{
    s->classic = true;
    scenario_list_expectation(s, NULL, s->unchecked);
    s->options[OPTION_PRE_VOTE] = 0;
    s->options[OPTION_CHECK_QUORUM] = 0;
    s->options[OPTION_QUORUM_CONNECTED] = 0;
    s->options[OPTION_REPLACE_SLOW_LEADER] = 0;
    s->mode = SCENARIO_SAFETY;
    s->hub = 0;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < s->requirements_count; i++) {
        if (s->requirements[i].kind == REQUIRE_LEADER_AT) { /* It aims the faults. */
            s->requirements[kept++] = s->requirements[i];
        }
    }
    s->requirements_count = kept;
    await_first_leader(s);
}

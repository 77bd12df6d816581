/*
 * classic.c - see classic.h.
 */
#include "lab/scenario/classic.h"

#include <stdio.h>

#include "base/mem.h"
#include "lab/scenario/scenario_field.h"
#include "lab/scenario/scenario_hint.h"
#include "lab/scenario/timing/timing.h"

enum { START_ELECTIONS = 4 };

static bool forbids_something(const struct scenario *s)
{
    for (uint32_t i = 0; i < s->requirements_count; i++) {
        if (s->requirements[i].never) {
            return true;
        }
    }
    return false;
}

/* The first election now waits for a whole timeout, which a short warm-up does not cover. The
 * clients start later only if no step or `never` depends on their times. */
static void await_first_leader(struct scenario *s)
{
    uint64_t wait_us = START_ELECTIONS * timing_of(s).election_us;
    uint64_t warm_up_us = scenario_warm_up_us(s);
    bool may_move = s->steps_count == 0 && !forbids_something(s);
    if (may_move && scenario_workload_us(s) == 0 && warm_up_us < wait_us) {
        s->answers_us = wait_us;
        s->warm_up_us = wait_us + warm_up_us;
        s->length_us += wait_us;
    }
}

/* A mere line cannot keep an extension on, or a script that spells out its options would never be
 * classic. */
static void turn_extensions_off(struct scenario *s)
{
    static const enum scenario_option extensions[] = {OPTION_PRE_VOTE, OPTION_CHECK_QUORUM,
                                                      OPTION_QUORUM_CONNECTED,
                                                      OPTION_REPLACE_SLOW_LEADER,
                                                      OPTION_RESERVE_PROMISES};
    for (size_t i = 0; i < ARRAY_SIZE(extensions); i++) {
        enum scenario_option option = extensions[i];
        if (s->point.varies[option]) {
            continue;
        }
        if (s->options_said[option] && s->options[option] != 0) {
            char line[FIELD_TEXT_MAX];
            (void) snprintf(line, sizeof line, "`option %s on`", scenario_option_words[option]);
            list_add(s->overruled, sizeof s->overruled, bytes_str(line));
        }
        s->options[option] = 0;
    }
}

void scenario_make_classic(struct scenario *s)
{
    s->classic = true;
    scenario_list_expectation(s, NULL, s->unchecked);
    turn_extensions_off(s);
    s->mode = SCENARIO_SAFETY;
    s->hub = 0;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < s->requirements_count; i++) {
        /* `leader N at` aims the faults, and `never` is what a script sets out to show. */
        if (s->requirements[i].kind == REQUIRE_LEADER_AT || s->requirements[i].never) {
            s->requirements[kept++] = s->requirements[i];
        }
    }
    s->requirements_count = kept;
    await_first_leader(s);
}

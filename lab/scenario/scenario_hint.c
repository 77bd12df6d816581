/*
 * scenario_hint.c - see scenario_hint.h.
 */
#include "lab/scenario/scenario_hint.h"

#include "base/mem.h"
#include "lab/scenario/scenario_field.h"

enum { HINT_WORDS_MAX = 6 };

static const struct {
    uint32_t places; /* This is a set of enum hint_place. */
    const char *words[HINT_WORDS_MAX];
    const char *advice;
} HINTS[] = {
    {HINT_LINE | HINT_FAULT,
     {"put", "get", "del", "cas", "write", "read"},
     "clients call by themselves throughout the run; choose their calls with a line such as "
     "`mix put 1 get 1`"},
    {HINT_LINE | HINT_FAULT,
     {"every", "repeat", "loop"},
     "write one `at` line for each time, or repeat a fault with "
     "`when writes 500 times 5 crash leader for 1s`"},
    {HINT_LINE | HINT_FAULT,
     {"drop", "loss", "lose"},
     "to lose packets, write `network loss 10%`, or `at 4s link all<->all loss 10% for 5s`"},
    {HINT_LINE | HINT_FAULT,
     {"delay", "latency"},
     "to delay messages, write `network delay 50ms`, or `at 4s link all<->all delay 50ms for 5s`"},
    {HINT_FAULT, {"kill", "stop"}, "unknown fault; to kill a node, write `crash`"},
    {HINT_NODE,
     {"random", "any"},
     "name a role, `leader` or `follower`; which node has it depends on the seed"},
    {HINT_NODE,
     {"majority", "minority", "followers"},
     "name each node, by its number or by its role, as in `crash follower1 follower2`"},
    {HINT_EXPECTATION,
     {"unavailable", "down", "downtime"},
     "leave this line out; a simulated run is red if a write succeeds without a majority, and its "
     "report shows the downtime"},
    {HINT_EXPECTATION,
     {"linearizable", "consistent"},
     "leave this line out; every run checks that its history is linearizable"},
    {HINT_REST,
     {"add"},
     "write `add 4 as staging` for a new voter, or `as standby` or `as learner`; node 4 comes "
     "from `nodes 4 spare 1`"},
    {HINT_REST, {"change"}, "name the new engine, as in `change leader to raft`"},
    {HINT_REST, {"prioritize"}, "name the priority, as in `prioritize 2 as 3`"},
};

const char *scenario_hint(enum hint_place place, struct bytes word)
{
    for (size_t i = 0; i < ARRAY_SIZE(HINTS); i++) {
        for (size_t k = 0; k < HINT_WORDS_MAX && HINTS[i].words[k] != NULL; k++) {
            if ((HINTS[i].places & place) != 0 && word_is(word, HINTS[i].words[k])) {
                return HINTS[i].advice;
            }
        }
    }
    return NULL;
}

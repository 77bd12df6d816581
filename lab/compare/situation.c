/*
 * situation.c - see situation.h.
 */
#include "lab/compare/situation.h"

#include <string.h>

#include "base/mem.h"

#define KILLED "Leader is killed"

/* `make compare` has the BRIEF rows, and `make compare ALL=1` the others too. */
enum extent { BRIEF, FULL };

/* Rows of one script stand together, its BRIEF ones first. Each row widens the intervals of all
 * others. */
static const struct {
    const char *script;
    const char *title;
    uint32_t measure;
    enum extent extent;
    const char *purpose;
} STANDARD[] = {
    {"no-faults", "No faults", MEASURE_PUT_P50, BRIEF, "fast writes on a LAN"},
    {"no-faults", "No faults", MEASURE_MESSAGES, BRIEF, "fewer messages per operation"},
    {"no-faults", "No faults", MEASURE_PUT_P99, FULL, "a low p99 on a LAN"},
    {"no-faults", "No faults", MEASURE_GET_P50, FULL, "fast reads on a LAN"},
    {"busy-writers", "64 busy writers", MEASURE_THROUGHPUT, BRIEF, "throughput"},
    {"busy-writers", "64 busy writers", MEASURE_PUT_P99, FULL, "a low p99 under load"},
    {"power-loss-of-the-leader", "Leader loses power", MEASURE_DOWN, BRIEF,
     "less downtime when the leader loses power"},
    {"power-loss-of-a-follower", "Busy follower loses power", MEASURE_DOWN, BRIEF,
     "less downtime when a busy follower loses power"},
    {"slow-leader", "Leader is slow", MEASURE_SLOW, BRIEF, "quick recovery from a slow leader"},
    {"five-regions-fixed-leader", "Five regions", MEASURE_PUT_P50, BRIEF,
     "fast writes across regions"},
    {"crash-leader", KILLED, MEASURE_FIRST_COMMIT, FULL, "quick recovery from a killed leader"},
    {"isolate-leader", "Leader is cut off twice", MEASURE_DOWN, FULL,
     "less downtime when the leader is cut off"},
    {"crash-follower", "Followers crash", MEASURE_DOWN, FULL, "less downtime when followers crash"},
    {"e8-quorum-loss", "Only a hub has a quorum", MEASURE_DOWN, FULL,
     "less downtime when only a hub has a quorum"},
    {"e8-constrained-election", "The hub's log is stale", MEASURE_DOWN, FULL,
     "less downtime when the hub's log is stale"},
    {"packet-loss", "Links lose packets", MEASURE_PUT_P99, FULL, "a low p99 on lossy links"},
    {"slow-disk-of-the-leader", "Disks are slow", MEASURE_PUT_P99, FULL, "a low p99 on slow disks"},
};

const char *const situation_loads[SITUATION_LOADS] = {"busy-writers-1", "busy-writers-4",
                                                      "busy-writers-16", "busy-writers"};

uint32_t situation_scripts(const char *ret_names[COMPARE_SCRIPTS_MAX])
{
    uint32_t count = 0;
    for (size_t i = 0; i < ARRAY_SIZE(STANDARD); i++) {
        if (STANDARD[i].extent == BRIEF &&
            (i == 0 || strcmp(STANDARD[i].script, STANDARD[i - 1].script) != 0)) {
            ret_names[count++] = STANDARD[i].script;
        }
    }
    ret_names[count++] = SITUATION_PICTURE;
    for (uint32_t i = 0; i + 1 < SITUATION_LOADS; i++) { /* The highest load has a row. */
        ret_names[count++] = situation_loads[i];
    }
    return count;
}

const char *situation_title(const struct compare_options *o, const struct compare_script *script)
{
    for (size_t i = 0; i < ARRAY_SIZE(STANDARD) && !o->named; i++) {
        if (strcmp(script->name, STANDARD[i].script) == 0) {
            return STANDARD[i].title;
        }
    }
    return !o->named && strcmp(script->name, SITUATION_PICTURE) == 0 ? "A crash and a partition"
                                                                     : script->name;
}

const char *situation_mark(const struct scenario_step *step)
{
    if (step->a == SCENARIO_NODE_LEADER &&
        (step->kind == STEP_CRASH || step->kind == STEP_ISOLATE)) {
        return step->kind == STEP_CRASH ? KILLED : "Leader is cut off";
    }
    return scenario_step_note(step->kind);
}

uint32_t situation_list(const struct compare_options *o, struct situation ret_list[SITUATIONS_MAX])
{
    uint32_t count = 0;
    for (size_t i = 0; i < ARRAY_SIZE(STANDARD) && !o->named; i++) {
        for (uint32_t s = 0; s < o->scripts_count; s++) {
            if (strcmp(o->scripts[s].name, STANDARD[i].script) == 0 &&
                (STANDARD[i].extent == BRIEF || !o->brief)) {
                ret_list[count++] = (struct situation) {STANDARD[i].title, s, STANDARD[i].measure,
                                                        STANDARD[i].purpose};
            }
        }
    }
    if (count > 0) {
        return count;
    }
    for (uint32_t s = 0; s < o->scripts_count; s++) {
        const struct compare_script *script = &o->scripts[s];
        bool puts = script->scenario.mix[SCENARIO_OP_PUT] > 0;
        ret_list[count++] = (struct situation) {script->name, s, MEASURE_DOWN, NULL};
        ret_list[count++] = (struct situation) {script->name, s,
                                                puts ? MEASURE_PUT_P50 : MEASURE_LATENCY_P50, NULL};
    }
    return count;
}

/*
 * situation.c - see situation.h.
 */
#include "lab/compare/situation.h"

#include <string.h>

#include "base/mem.h"
#include "lab/support/stats.h"

#define KILLED "Leader is killed"
#define PICTURE "standard-leader-cut-off"
#define OTHER_PICTURE "crash-and-partition"

/* Each row widens the intervals of all others. */
static const struct row {
    const char *script;
    const char *title;
    uint32_t measure; /* The kinds up to SITUATION_ELECTION also have their downtime. */
    enum situation_kind kind;
    const char *noun;
} ROWS[] = {
    {"standard-no-fault", "No fault", MEASURE_PUT_P50, SITUATION_HEALTHY, "no fault"},
    {"standard-leader-killed", "Leader killed", MEASURE_FAULT_PUT, SITUATION_FAULT,
     "a killed leader"},
    {PICTURE, "Leader cut off", MEASURE_FAULT_PUT, SITUATION_ELECTION, "a cut-off leader"},
    {"standard-follower-cut-off", "Follower cut off", MEASURE_FAULT_PUT, SITUATION_FAULT,
     "a cut-off follower"},
    {"standard-no-majority", "No majority for 2 s", MEASURE_DOWN, SITUATION_FAULT,
     "a lost majority"},
    {"standard-slow-node", "Leader slow for 10 s", MEASURE_FAULT_PUT, SITUATION_FAULT,
     "a slow leader"},
    {"standard-packet-loss", "0.1 % packet loss", MEASURE_FAULT_PUT, SITUATION_FAULT,
     "packet loss"},
    {"busy-writers", "64 busy writers", MEASURE_THROUGHPUT, SITUATION_BUSY, NULL},
    {"five-regions-fixed-leader", "Five regions", MEASURE_PUT_P50, SITUATION_REGIONS,
     "five regions"},
    {"standard-at-the-leader", "Clients call the leader", MEASURE_PUT_P50, SITUATION_AT_LEADER,
     NULL},
    {"standard-short-timeout", "Cut off, 150 ms timeout", MEASURE_DOWN, SITUATION_SHORT_TIMEOUT,
     NULL},
    {"no-faults", "No faults", MEASURE_PUT_P50, SITUATION_OTHER, NULL},
    {"no-faults", "No faults", MEASURE_MESSAGES, SITUATION_OTHER, NULL},
    {"no-faults", "No faults", MEASURE_PUT_P99, SITUATION_OTHER, NULL},
    {"no-faults", "No faults", MEASURE_GET_P50, SITUATION_OTHER, NULL},
    {"busy-writers", "64 busy writers", MEASURE_PUT_P99, SITUATION_OTHER, NULL},
    {"power-loss-of-the-leader", "Leader loses power", MEASURE_DOWN, SITUATION_OTHER, NULL},
    {"power-loss-of-a-follower", "Busy follower loses power", MEASURE_DOWN, SITUATION_OTHER, NULL},
    {"slow-leader", "Leader is slow", MEASURE_SLOW, SITUATION_OTHER, NULL},
    {"crash-leader", KILLED, MEASURE_FIRST_COMMIT, SITUATION_OTHER, NULL},
    {"isolate-leader", "Leader is cut off twice", MEASURE_DOWN, SITUATION_OTHER, NULL},
    {"crash-follower", "Followers crash", MEASURE_DOWN, SITUATION_OTHER, NULL},
    {"e8-quorum-loss", "Only a hub has a quorum", MEASURE_DOWN, SITUATION_OTHER, NULL},
    {"e8-constrained-election", "The hub's log is stale", MEASURE_DOWN, SITUATION_OTHER, NULL},
    {"packet-loss", "Links lose packets", MEASURE_PUT_P99, SITUATION_OTHER, NULL},
    {"slow-disk-of-the-leader", "Disks are slow", MEASURE_PUT_P99, SITUATION_OTHER, NULL},
};

enum { BRIEF_LOADS = 3 }; /* These come before the load that has a row. */
const char *const situation_loads[] = {"busy-writers-1",
                                       "busy-writers-4",
                                       "busy-writers-16",
                                       "busy-writers",
                                       "busy-writers-256",
                                       "busy-writers-1024",
                                       NULL};
const char *const situation_narrow_loads[] = {"narrow-links-16", "narrow-links-64",
                                              "narrow-links-256", "narrow-links-1024", NULL};

static const char *script_of(const struct row *row, bool real)
{
    return real && row->kind == SITUATION_BUSY ? "busy-writers-long" : row->script;
}

uint32_t situation_find(const struct compare_options *o, const char *name)
{
    uint32_t s = 0;
    while (s < o->scripts_count && strcmp(o->scripts[s].name, name) != 0) {
        s++;
    }
    return s;
}

uint32_t situation_pictured(const struct compare_options *o)
{
    uint32_t s = situation_find(o, PICTURE);
    return s < o->scripts_count ? s : situation_find(o, OTHER_PICTURE);
}

bool situation_is_standard(const struct compare_options *o)
{
    return !o->named && situation_find(o, ROWS[0].script) < o->scripts_count;
}

uint32_t situation_scripts(const struct compare_options *o,
                           const char *ret_names[COMPARE_SCRIPTS_MAX])
{
    /* Real processes take real time, so they leave out what no advice will use. */
    bool hurried = o->run.real && o->run.trials < STATS_PAIRS_MIN;
    uint32_t count = 0;
    for (; ROWS[count].kind < (hurried ? SITUATION_AT_LEADER : SITUATION_OTHER); count++) {
        ret_names[count] = script_of(&ROWS[count], o->run.real);
    }
    for (uint32_t i = 0; i < BRIEF_LOADS && !o->run.real; i++) {
        ret_names[count++] = situation_loads[i];
    }
    return count;
}

const char *situation_title(const struct compare_options *o, const struct compare_script *script)
{
    for (size_t i = 0; i < ARRAY_SIZE(ROWS) && !o->named; i++) {
        if (strcmp(script->name, script_of(&ROWS[i], o->run.real)) == 0) {
            return ROWS[i].title;
        }
    }
    return !o->named && strcmp(script->name, OTHER_PICTURE) == 0 ? "A crash and a partition"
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
    for (const struct row *row = ROWS; row < ROWS + ARRAY_SIZE(ROWS) && !o->named; row++) {
        uint32_t s = situation_find(o, script_of(row, o->run.real));
        if (s == o->scripts_count || (row->kind == SITUATION_OTHER && o->brief)) {
            continue;
        }
        if (row->kind <= SITUATION_ELECTION && row->measure != MEASURE_DOWN) {
            ret_list[count++] =
                (struct situation) {row->title, s, MEASURE_DOWN, row->kind, row->noun};
        }
        ret_list[count++] = (struct situation) {row->title, s, row->measure, row->kind, row->noun};
    }
    if (count > 0) {
        return count;
    }
    for (uint32_t s = 0; s < o->scripts_count; s++) {
        const struct compare_script *script = &o->scripts[s];
        bool puts = script->scenario.mix[SCENARIO_OP_PUT] > 0;
        ret_list[count++] =
            (struct situation) {script->name, s, MEASURE_DOWN, SITUATION_OTHER, NULL};
        ret_list[count++] =
            (struct situation) {script->name, s, puts ? MEASURE_PUT_P50 : MEASURE_LATENCY_P50,
                                SITUATION_OTHER, NULL};
    }
    return count;
}

/*
 * situation.h - the questions that a comparison answers: a script, and the measure that decides.
 *
 * The questions depend only on which scripts are run, never on the results. To pick the largest of
 * many differences afterwards would make any confidence interval meaningless. In each of these
 * measures except throughput, less is better.
 */
#ifndef SYNOD_LAB_COMPARE_SITUATION_H
#define SYNOD_LAB_COMPARE_SITUATION_H

#include "lab/compare/compare.h"

enum { SITUATIONS_MAX = 2 * COMPARE_SCRIPTS_MAX };

/* The scripts of the pictures of latency against throughput, by rising load. NULL ends each. */
extern const char *const situation_loads[];
extern const char *const situation_narrow_loads[];

enum situation_kind {
    SITUATION_HEALTHY, /* The first five make the summary's table. */
    SITUATION_FAULT,
    SITUATION_ELECTION, /* a fault whose downtime depends on the election timeout */
    SITUATION_BUSY,
    SITUATION_REGIONS,
    SITUATION_AT_LEADER,     /* qualifies the advice on SITUATION_HEALTHY */
    SITUATION_SHORT_TIMEOUT, /* qualifies the advice on SITUATION_ELECTION */
    SITUATION_OTHER,         /* is left out by --situations */
};

struct situation {
    const char *title; /* static, or the name of the script */
    uint32_t script;   /* an index into the scripts of the options */
    uint32_t measure;
    enum situation_kind kind;
    const char *noun; /* completes "less downtime with ..."; may be NULL */
};

/* Returns the index of a script, or the number of scripts if it is not run. */
uint32_t situation_find(const struct compare_options *o, const char *name);
/* Does the same for the script whose throughput over time the page shows. */
uint32_t situation_pictured(const struct compare_options *o);

/* Returns whether the standard situations are run, which have a summary and advice. */
bool situation_is_standard(const struct compare_options *o);

/* Writes the names of the scripts of the standard situations, each once, and returns how many. */
uint32_t situation_scripts(const struct compare_options *o,
                           const char *ret_names[COMPARE_SCRIPTS_MAX]);

/* What tables and charts call a script, and a step of the picture. */
const char *situation_title(const struct compare_options *o, const struct compare_script *script);
const char *situation_mark(const struct scenario_step *step);

/* Writes the situations of a comparison, and returns how many. If the user has named the scripts,
 * or no standard situation is among them, each script has two: its down-time and its latency. */
uint32_t situation_list(const struct compare_options *o, struct situation ret_list[SITUATIONS_MAX]);

#endif
